"""The stage for `make up E2B=1` and the examples of docs/e2b.md."""
import contextlib
import functools
import json
import subprocess
import textwrap
import time

import documented
from isolation import as_user, gateway, reached
from machine import OWNER, STRANGER
from steps import PATIENCE, contains, ensure_up, scale_pool

from cluster import REPO
from scenario import expect

PAGE = "docs/e2b.md"
SERVER_USER = 65529
INTERPRETER = "code-interpreter-v1"
SERVE_A_MARK = """sandbox = Sandbox.create(timeout=3600)
sandbox.files.write("/dev/shm/mark", "only in memory")
sandbox.commands.run("python3 -m http.server -d /dev/shm 8000", background=True, timeout=0).disconnect()
print(sandbox.sandbox_id, sandbox.get_host(8000))"""


@functools.cache
def sdk_folder(language):
    return subprocess.check_output([REPO / f"hack/{language}-e2b"], text=True).strip()


def _python(m, code):
    """Without the variables, the SDK would call E2B's service."""
    return m.shell(f': "${{E2B_API_URL:?}}"; {sdk_folder("python")}/python -', stdin=f"from e2b import Sandbox\n{code}")


def _examples(m):
    python, typescript = (block for block in documented.blocks(PAGE) if block.language != "sh")
    expect(python.place, _python(m, python.code), python.output.strip())
    output = m.shell(f"""cd "$(mktemp -dp /run)"; ln -s {sdk_folder("node")}/node_modules; cat > example.mts
                         node --import=tsx example.mts""", stdin=typescript.code)
    expect(typescript.place, output, typescript.output.strip())


def _servers(m):
    return [pid for words, pid in m.processes().items() if "/e2b/server serve" in words]


def _expect_off(m):
    expect("servers, and variables for them", (_servers(m), "E2B" in m.run("make -s env")), ([], False))


def _check_rights(m, sandbox):
    [pid], port, key = _servers(m), m.state()["ports"]["e2b"], m.data / "user/e2b-key"
    status = dict(line.split(":", 1) for line in m.run(f"cat /proc/{pid}/status").splitlines())
    expect("the server's user and capabilities", (set(status["Uid"].split()), int(status["CapPrm"], 16)),
           ({str(SERVER_USER)}, 0))
    expect("its addresses", m.run(f"ss -Hltn sport = {port} | awk '{{print $4}}'"), f"127.0.0.1:{port}")
    files = f"{m.data}/{{private,user/kubeconfig,user/e2b-key,e2b/secret,e2b/kubeconfig}}"
    for user, readable in ((STRANGER, []), (OWNER, ["user/kubeconfig", "user/e2b-key"]),
                           (SERVER_USER, ["e2b/secret", "e2b/kubeconfig"])):
        expect(f"what user {user} can read", m.run(f"{as_user(user)} find {files} -maxdepth 0 -readable").split(),
               [f"{m.data}/{name}" for name in readable])
    for action in ("get secrets", "create cocoonclaims", "create pods --subresource=exec"):
        expect(action, m.shell(f"kubectl --kubeconfig={m.data}/e2b/kubeconfig auth can-i {action}", fails=True), "no")
    contains(m.run(f"{as_user(STRANGER)} curl -si http://127.0.0.1:{port}/v2/sandboxes"), "HTTP/1.1 401")
    expect("the key in logs and in make env", m.run(f"make -s env | grep -rlFf {key} - {m.data}/logs", fails=True), "")
    [found] = m.get(f"cocoonsets -l e2b.cocoonstack.io/id={sandbox}")["items"]
    contains(found["spec"]["fromSnapshot"], "base-boot-")
    expect("warm guests are closed", m.get("cocoonpool base")["spec"]["template"]["spec"].get("denyIngress"), True)
    guest = f"kubectl exec {found['metadata']['name']}-0 --"
    expect("what a guest reaches of it", reached(m, guest, [f"{gateway(m)}:{port}"]), [])


def _expect_kept(m, sandbox, host):
    expect("the mark", _python(m, f"print(Sandbox.connect({sandbox!r}).files.read('/dev/shm/mark'))"), "only in memory")
    expect("the port's URL", m.run(f"curl -fs --retry {PATIENCE // 10} --retry-delay 1 http://{host}/mark"),
           "only in memory")


@contextlib.contextmanager
def sandbox_kept(m):
    """A sandbox keeps its memory and its port's URL meanwhile, and the key stays the same."""
    key = m.shell("printenv E2B_API_KEY")
    sandbox, host = _python(m, SERVE_A_MARK).split()
    m.shell("kubectl scale cocoonpool base --replicas=0")  # or each make up would cost a boot
    yield
    expect("the key is the same", m.shell("printenv E2B_API_KEY") == key, True)
    _expect_kept(m, sandbox, host)
    _python(m, f"Sandbox.kill({sandbox!r})")


@contextlib.contextmanager
def _limits_stand_still(m, sandbox):
    """For a running sandbox's timeout, and for the deadline of a paused fork. The block returns after its make up."""
    def ends():
        return [float(_python(m, f"print(Sandbox.get_info({each!r}).end_at.timestamp())")) for each in (sandbox, fork)]
    m.shell("""kubectl patch cocoonpool base --type=merge -p '{"spec": {"maxClaimDuration": "2h"}}'""")
    fork = _python(m, "with Sandbox.create(allow_internet_access=False) as source:\n"
                      "    fork, = source.fork(); fork.pause(); print(fork.sandbox_id)")
    before, began = ends(), time.time()
    yield
    moves = [after - end for after, end in zip(ends(), before, strict=True)]
    expect(f"both ends have moved, by at most the stop: {moves}", all(0 < move <= time.time() - began for move in moves), True)
    _python(m, f"Sandbox.connect({fork!r}).kill()")


def e2b(m):
    """E2B=1 runs the manual's examples without root; a sandbox, its URL and the key outlast a reboot and E2B=0"""
    ensure_up(m)
    scale_pool(m, 0)
    _expect_off(m)
    contains(m.run("make up E2B=yes", fails=True), "use 1")
    m.run(documented.block(PAGE, "E2B=1"))
    _examples(m)
    m.shell(f"kubectl scale cocoonpool {INTERPRETER} --replicas=0")
    sandbox, host = _python(m, SERVE_A_MARK).split()
    _check_rights(m, sandbox)
    servers = _servers(m)
    m.shell("cocoon-sandbox-e2b revoke-key local")
    m.run("make up")
    expect("the server after another make up", _servers(m), servers)
    _expect_kept(m, sandbox, host)

    key = m.shell("printenv E2B_API_KEY")
    with _limits_stand_still(m, sandbox):
        expect("make down warns of a limit", "shutdownTime" in m.run("make down"), False)
        expect("processes after make down", m.processes(), {})
        m.power_off()
        m.boot()
        m.run("make up")
    _expect_kept(m, sandbox, host)
    m.run("make up E2B=0")
    _expect_off(m)
    expect("the pool's size", m.get("cocoonpool base")["spec"]["replicas"], 0)
    m.run("make up E2B=1")
    _expect_kept(m, sandbox, host)
    expect("the key is the same", m.shell("printenv E2B_API_KEY") == key, True)
    _python(m, f"Sandbox.kill({sandbox!r})")
    _remove(m)


def _remove(m):
    m.shell(f"""make up E2B=0; kubectl delete cocoonpool base {INTERPRETER}
                kubectl get cocoonsnapshots -o name | grep -E '/(base|{INTERPRETER})-boot-' | xargs kubectl delete""")


def _follow_the_reference(m):
    """The examples to which the manual sends its readers. The build starts from the pool's image, as its page allows."""
    def run(page, text):
        return m.shell(f"cd {folder}\n{documented.script(page, text)}")

    folder = m.folder / "reference"
    context = folder / "my-environment"
    context.mkdir(parents=True)
    expect("the cell's value", run("docs/reference/client.md", "sales.png").splitlines()[-1], "12")
    expect("the chart's signature", (folder / "sales.png").read_bytes()[:4], b"\x89PNG")
    dockerfile = (REPO / "docs/reference/builds.md").read_text().partition("```dockerfile\n")[2].partition("```")[0]
    image = m.get("cocoonpool python")["spec"]["template"]["spec"]["agent"]["image"]
    (context / "Dockerfile").write_text(dockerfile.replace("python:3.12", image))
    (context / "hello.py").write_text("print('hello')\n")
    expect("the built sandbox", run("docs/reference/builds.md", "import build").split()[-4:], ["root", "/app", "built", "hello.py"])


def _create_the_pool_as_on_a_cluster(m):
    page = "docs/reference/client.md"
    m.shell(documented.block(page, "make interpreter-image"))
    m.shell(f"kubectl wait cocoonpool/{INTERPRETER} --for=jsonpath={{.status.readyReplicas}}=1 --timeout={2 * PATIENCE}s")
    expect("the cell's value on that pool", m.shell(f"cd {m.folder}\n{documented.script(page, 'sales.png')}").splitlines()[-1], "12")
    m.shell(f"kubectl delete cocoonpool {INTERPRETER}")


def cells(m):
    """run_code says what to do without a kernel; with E2B=1, cells outlast a pause and a fork, with own random state"""
    ensure_up(m)
    contains(m.shell("python3 -c 'import cocoon_sandbox\nwith cocoon_sandbox.claim(\"python\") as box: box.run_code(\"1\")' 2>&1",
                     fails=True), "make up E2B=1")
    contains(m.shell("python3 -c 'import cocoon_sandbox; cocoon_sandbox.build(dockerfile=\"Makefile\")' 2>&1", fails=True),
             "BuildError")  # and so the client has its parser
    scale_pool(m, 0)
    m.run("make up E2B=1")
    pools = {name: m.get(f"cocoonpool {name}") for name in ("base", INTERPRETER)}
    contains(pools["base"]["metadata"]["annotations"]["e2b.cocoonstack.io/builds"], "docker.io/")
    contains(pools[INTERPRETER]["metadata"]["annotations"]["cocoonset.cocoonstack.io/boot-snapshot"], f"{INTERPRETER}-boot-")
    example = json.loads(m.shell("kubectl create --dry-run=server -o json -f -", stdin=(
        REPO / "packaging/interpreter/pool.yaml").read_text().replace(INTERPRETER, "example")))["spec"]
    example["template"]["spec"]["agent"]["image"] = pools[INTERPRETER]["spec"]["template"]["spec"]["agent"]["image"]
    expect("the manifest for clusters", example, pools[INTERPRETER]["spec"])
    output = m.shell(f': "${{E2B_API_URL:?}}"; PYTHONPATH=python {sdk_folder("python")}/python -B test/e2b/programs/cells_in_vms.py')
    print(textwrap.indent(output, "     "))
    expect("the program's last line", output.splitlines()[-1], "ok")
    _follow_the_reference(m)
    m.shell("kubectl annotate cocoonpool base e2b.cocoonstack.io/builds-; make up")
    expect("builds are allowed again", "e2b.cocoonstack.io/builds" in m.get("cocoonpool base")["metadata"]["annotations"], False)
    _remove(m)
    _create_the_pool_as_on_a_cluster(m)
