"""The installed Python client and `kubectl cocoon claim` on real servers, as a user with only the role `edit`.
client_features.py runs these cases."""
import asyncio
import concurrent.futures
import contextlib
import datetime
import importlib.metadata
import io
import json
import os
import pathlib
import re
import select
import signal
import socket
import subprocess
import sys
import time
import types
from unittest import mock

import cocoon_sandbox
import kubernetes
import urllib3
import yaml
from cocoon_sandbox import ApiError, CommandError, ConditionError, Error, OutputTooLarge, Paused, Result, Timeout, _session, attach, claim
from cocoon_sandbox._deadline import Deadline

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, expect, expect_in
from claims import claims_of, cocoonpool, fill_pool
from cluster import REPO, Mismatch, wait
from example_manifests import simulated_example
from real_guests import kubelet_access
from tenants import User
from test_claims import grant_secrets

MIB = 1 << 20
ODD = "-a b'\"$(touch x)`y`;*&%41+#?\\\né"


def prepare(cluster):
    cluster.env.update(KUBE_APISERVER_FLAGS=kubelet_access(cluster.dir))


def without_notices(errors):
    """On a busy machine, any call may take long enough to say what it waits for."""
    return re.sub(r"(?m)^.*: still waiting: .*\n", "", errors)


class Tenant(User):
    """`access` has the arguments that make the client act as this user."""

    def __init__(self, case, role="edit"):
        super().__init__(case.cluster, case.namespace, role, role)
        case.cluster.kubectl(f"--kubeconfig={self.kubeconfig}", "config", "set-context", "--current", f"--namespace={case.namespace}")
        self.case = case
        self.access = {"api_client": kubernetes.config.new_client_from_config(str(self.kubeconfig)), "namespace": case.namespace}

    def claim(self, pool="pool", **options):
        return claim(pool, **self.access, **options)

    def spawn(self, *words):
        environment = dict(self.cluster.env, KUBECONFIG=str(self.kubeconfig), PATH=f"{self.cluster.build}:{self.cluster.env['PATH']}")
        process = subprocess.Popen(words, env=environment, text=True, errors="replace",
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.case.stack.callback(process.kill)
        return process

    def run(self, *words, stdin=""):
        process = self.spawn(*words)
        out, errors = process.communicate(stdin, 5 * PATIENCE)
        return process.returncode, out, without_notices(errors)

    def claims(self):
        return self.api.must("GET", claims_of(self.case))["items"]


def start(case, node=None, **spec):
    case.add_node(**node or {})
    fill_pool(case, cocoonpool(case, **spec))
    grant_secrets(case)
    case.api.must("POST", f"{case.core}/secrets", {"metadata": {"name": "keys"}, "stringData": {"A": "secret", "B": "secret"}})
    case.api.must("POST", f"{case.core}/configmaps", {"metadata": {"name": "map"}, "data": {"B": "map", "C": "map"}})
    return Tenant(case)


def raised(kind, words, call, *arguments, **options):
    try:
        call(*arguments, **options)
    except kind as error:
        expect_in("the error", words, str(error))
        return error
    raise Mismatch(f"no {kind.__name__} with {words!r}")


def sh(script):
    return ["sh", "-c", script]


def processes(box, name):
    return box.run(sh("cat /proc/[0-9]*/comm")).text.split().count(name)


def readme(case):
    case.add_node()
    pool = yaml.safe_load(simulated_example("pools/ubuntu.yaml"))
    pool["metadata"]["name"] = "python"
    pool["spec"]["template"]["spec"]["nodePool"] = case.pool
    fill_pool(case, pool)
    user = Tenant(case)
    # The README's own example needs a real VM, since a simulated guest's processes end at a snapshot.
    lines = (REPO / "python/examples/hello.py").read_text()
    for python in (sys.executable, os.environ["OTHER_PYTHON"]):
        expect(f"the example of make up in {python}", user.run(python, "-I", "-c", lines), (0, f"Hello from Linux {os.uname().release}\n\n", ""))
        expect("claims", user.claims(), [])
    grant_secrets(case)
    user.kubectl("create", "secret", "generic", "api-keys", "--from-literal=KEY=value")
    lines = "".join(re.findall(r"```python\n(.*?)```", (REPO / "docs/reference/client.md").read_text().partition("\n## ")[0], re.S))
    expect("the lines of docs/reference/client.md", user.run(os.environ["OTHER_PYTHON"], "-I", "-c", lines), (0, "0 a\nb\n\nHELLO\n", ""))


def package(_):
    installed = pathlib.Path(cocoon_sandbox.__file__).parent
    expect("it is installed, and typed", (installed.is_relative_to(sys.prefix), (installed / "py.typed").exists()), (True, True))
    expect("it has the defaults of a sandbox", (installed / "sandbox.json").read_text(), (REPO / "python/cocoon_sandbox/sandbox.json").read_text())
    expect("its version", importlib.metadata.version("cocoon-sandbox"),
           yaml.safe_load((REPO / "charts/cocoon/Chart.yaml").read_text())["appVersion"])
    needed = next(item for item in importlib.metadata.requires("cocoon-sandbox") if item.startswith("kubernetes"))
    expect("it excludes 32.0.0 and 36.0.0, which send no token", int(re.search(r">=(\d+)", needed)[1]) > 36, True)
    expect_in("its README", 'with claim("python")', importlib.metadata.metadata("cocoon-sandbox")["Description"])
    expect("the blocking calls are those of aio", subprocess.call([REPO / "hack/python-blocking", "--check"]), 0)
    rows = re.findall(r"^\| (.*) \| fail \|", (REPO / "docs/reference/conditions.md").read_text(), re.M)
    source = "".join((REPO / f"libcocoon-common/api/cocoonclaim.{kind}").read_text() for kind in "hc")
    macros = dict(re.findall(r'#define (\w+) "(\w+)"', source))
    errors = {macros.get(word, word) for word in re.findall(r"\w+", re.search(r"errors\[\] = \{(.*?)\}", source, re.S)[1])}
    expect("the reasons for which a claim has the condition Failed", errors, set(re.findall(r"\w+", " ".join(rows))))


def commands(case, sessions=True):
    user = start(case, claimLabels=["tier"])
    with user.claim(env={"A": ODD}, secrets=["keys"], config_maps=["map"], pod_labels={"tier": "one"}, sessions=sessions) as box:
        expect("variables", box.run(["printenv", "A", "B", "C"]).text, f"{ODD}\nsecret\nmap\n")
        expect("the label", case.pods()[box.pod_name]["metadata"]["labels"]["tier"], "one")
        expect("streams", box.run(sh("cat; pwd >&2; exit 7"), stdin=b"\0\xff\n", cwd="/tmp"), Result(7, b"\0\xff\n", b"/tmp\n"))
        expect("arguments", box.run(["printf", "[%s]", ODD, ""]).text, f"[{ODD}][]")
        expect("without input", box.run(["cat"]), Result(0, b"", b""))
        expect("a signal", box.run(sh("kill -9 $$")), Result(137, b"", b""))
        expect("a missing program and directory", (box.run(["none"]).exit_code, box.run(["true"], cwd="-").exit_code), (127, 126))
        data, chunks = os.urandom(20 * MIB), []
        expect("input that is not read", box.run(["echo", "x"], stdin=data), Result(0, b"x\n", b""))
        box.run(["cat"], stdin=data, on_stdout=chunks.append)
        expect("input and output at once", b"".join(chunks) == data, True)
        error = raised(CommandError, r"\x1b[2J\nforged", box.run, sh(r"printf '\033[2J\nforged' >&2; exit 3"), check=True)
        expect("the exit code", error.exit_code, 3)
        raised(TypeError, "list of arguments", box.run, "ls -l")
        raised(ValueError, "NUL", box.run, ["echo", "a\0b"])
        expect("env", box.run(["printenv", "A", "D"], env={"A": "own", "D": ODD}).text, f"own\n{ODD}\n")
        expect("a script", box.shell("-x 2>&-; [[ -n $BASH ]] && printenv PWD", cwd="tmp").text, "/tmp\n")
        expect("kept output", raised(OutputTooLarge, "5 bytes", box.run, ["seq", "99999"], limit=5).stdout, b"1\n2\n3")
        expect("truncated", box.shell("seq 999999; echo end >&2; exit 3", limit=5, truncate=True), Result(3, b"1\n2\n3", b"end\n", True))
        expect("the node's log names commands", "printenv" in case.nodes[0].vk.log.read_text(), not sessions)
        case.nodes[0].faults("vm.exec * fail dial agent: EOF\n")
        other = attach(box.name, sessions=sessions, **user.access)
        wait("a timeout names the cause", PATIENCE, lambda: raised(Timeout, "dial agent: EOF", other.run, ["true"], timeout=2))
    case.await_deleted(box.set_name)
    box.delete()


def commands_are_ended(case, sessions=True):
    with start(case).claim(sessions=sessions) as box:
        box.run(sh("setsid tail -f /dev/null >/dev/null 2>&1 &"))
        script = sh("trap '' TERM; (setsid sleep 999 &); env -i sleep 999 & echo started; exec env -i sleep 999")
        # On a busy machine, the time may be over before the command has started.
        limits = (0.001 * 4 ** step for step in range(9))
        wait("a timeout of the running command", 5 * PATIENCE, lambda: raised(
            Timeout, "timed out", box.run, script, stdin=bytes(20 * MIB), timeout=next(limits)).stdout == b"started\n")
        expect("processes after the timeout", processes(box, "sleep"), 0)

        def interrupt(_):
            wait("its children run", PATIENCE, lambda: processes(box, "sleep") == 3)
            raise KeyboardInterrupt
        raised(KeyboardInterrupt, "", box.run, script, on_stdout=interrupt)
        raised(Timeout, "timed out", box.run, ["yes"], on_stdout=len, timeout=1)
        for flood in ("yes", "yes >&2"):
            raised(OutputTooLarge, "1000 bytes", box.run, sh(flood), limit=1000)
        expect("processes, with that of an earlier command", [processes(box, name) for name in ("sleep", "yes", "tail")], [0, 0, 1])

        def pause(_):
            box.pause()
            raise Timeout("late")
        raised(Error, "may still be running", box.run, script, on_stdout=pause)


def files(case, sessions=True):
    with start(case).claim(sessions=sessions) as box:
        for path, data in (("/tmp/large", os.urandom(100 * MIB)), (f"{ODD}/{ODD}", b"\0\r\n"), ("-", b"dash"), ("/empty", b"")):
            box.write(path, io.BytesIO(data))
            expect(f"{path!r} comes back unchanged", box.read(path) == data, True)
        box.write("/tmp/private", "old", mode=0o600)
        box.write(pathlib.PurePosixPath("/tmp/private"), "new")
        expect("modes", box.run(["stat", "-c", "%a", "/tmp/private", "/empty"]).text, "600\n644\n")
        raised(CommandError, "No such file", box.read, "/none")
        raised(OutputTooLarge, "limit", box.read, "/dev/zero", limit=MIB)
        for path, words in (("/tmp", "not a regular file"), ("/dev/null", "not a regular file"), ("/empty/x", "mkdir")):
            raised(CommandError, words, box.write, path, bytes(MIB))


def interrupted_writes_without_sessions(case):
    user = start(case)
    with user.claim() as box:
        box.write("/tmp/d/file", "old")
        for end in (subprocess.Popen.kill, subprocess.Popen.communicate):
            writer = user.spawn(sys.executable, "-c", f"""if True:
                import cocoon_sandbox, io, sys
                class Stalls(io.BytesIO):
                    def read(self, count):
                        return super().read(count) if self.tell() < {MIB} else sys.stdin.buffer.read()
                cocoon_sandbox.attach("{box.name}", sessions=False).write("/tmp/d/file", Stalls(bytes({2 * MIB})))""")
            wait("a part has arrived", PATIENCE, lambda: box.run(["find", "/tmp/d", "-size", "+60k"]).stdout, 0.5)
            end(writer)
            expect("the writer has failed", writer.wait() != 0, True)
            wait("the part is removed", PATIENCE, lambda: box.run(["ls", "-A", "/tmp/d"]).text == "file\n", 0.5)
            expect("the file", box.read("/tmp/d/file"), b"old")


def ports(case):
    agent = {"command": ["python3", "-m", "http.server", "8000"], "readinessProbe": {"tcpSocket": {"port": 8000}}}
    with start(case, template={"agent": agent}).claim() as box, concurrent.futures.ThreadPoolExecutor() as threads:
        data = os.urandom(3 * MIB)
        box.write("/page", data)

        def fetch(port):
            with socket.create_connection(("127.0.0.1", port), 5 * PATIENCE) as connection, connection.makefile("rb") as response:
                connection.sendall(b"GET /page HTTP/1.0\r\n\r\n")
                return response.read().endswith(b"\r\n\r\n" + data)
        with box.forward(8000) as port:
            idle = socket.create_connection(("127.0.0.1", port), PATIENCE)
            expect("pages", list(threads.map(fetch, [port] * 4)), [True] * 4)
        with idle:
            expect("an open connection after the block", idle.recv(1), b"")
        raised(ConnectionRefusedError, "", fetch, port)

        async def fetch_with_aio():
            async with box.aio.forward("8000") as chosen:
                return await asyncio.to_thread(fetch, chosen)
        expect("the page through aio", asyncio.run(fetch_with_aio()), True)
        with box.forward(8001) as port:
            raised(ConnectionResetError, "", fetch, port)


def pings(_case):
    """The peer may have closed once it has sent everything, and a ping would then reset the rest of a download."""
    near, far = socket.socketpair()
    api, deadline = types.SimpleNamespace(server="http://peer", namespace="default"), Deadline("ping", PATIENCE)
    with near, far, mock.patch.object(_session, "_connect", return_value=(near, True)), mock.patch.object(_session, "PING_SECONDS", 0):
        session = _session.Session(api, "pod", "portforward", [], deadline)
        far.sendall(b"\x82\x02\x00x")
        session.wait(0)
        expect("whether it pings while data is unread", select.select([far], [], [], 0)[0], [])
        expect("the data", list(session.exchange()), [(0, b"x")])
        session.wait(0)
        expect("the frame on a quiet connection", far.recv(1, socket.MSG_DONTWAIT), b"\x89")


def pause_and_snapshot(case):
    user = start(case, template={"hibernatePolicy": "release", "idle": {"suspendAfter": "1h"}})
    with user.claim(secrets=["keys"]) as box:
        guest = case.boot_ids()[box.pod_name]
        box.write("/root/file", "kept")
        box.pause()
        expect("it is in the registry", bool(case.snapshot_digest(box.pod_name)), True)
        raised(Paused, box.name, box.run, ["true"])
        attach(box.name, **user.access).resume()
        expect("file and Secret", box.run(sh('cat /root/file; echo " $A"')).text, "kept secret\n")
        expect("the boot id", case.boot_ids()[box.pod_name], guest)
        box.resume()
        name = box.snapshot(ttl=3600)
        expect("a name that is taken", raised(ApiError, "already exists", box.snapshot, name).status, 409)
        box.pause()
        user.kubectl("delete", "secret", "keys")
        raised(ConditionError, "SourceNotFound", box.resume, timeout=3 * PATIENCE)
    case.await_deleted(box.set_name)
    case.apply(cocoonpool(case, "copies", {"fromSnapshot": name}, replicas=0))
    with user.claim("copies") as copy:
        expect("the file in a guest of the snapshot", copy.read("/root/file"), b"kept")


def failed_claims(case):
    case.apply(cocoonpool(case, "empty", replicas=0, whenEmpty="Wait"), cocoonpool(case, "broken", {"fromSnapshot": "none"}, replicas=0))
    user = start(case)
    past = datetime.datetime(2020, 1, 1, tzinfo=datetime.timezone.utc)
    for reason, words, options in (("PoolNotFound", "none", {"pool": "none"}), ("TemplateFailed", "none", {"pool": "broken"}),
                                   ("SourceNotFound", "absent", {"secrets": ["absent"]}),
                                   ("InvalidClaim", "admin", {"pod_labels": {"admin": "true"}}),
                                   ("Deleted", "was deleted", {"pool": "empty", "shutdown_time": past})):
        expect("the reason", raised(ConditionError, words, user.claim, **options).reason, reason)
    wait("a timeout names the cause", PATIENCE, lambda: raised(Timeout, "PoolEmpty", user.claim, "empty", timeout=1))
    expect("status for a viewer", raised(ApiError, "forbidden", Tenant(case, "view").claim).status, 403)
    raised(ValueError, "not a Kubernetes name", attach, "../cocoonsets/x", **user.access)
    with contextlib.suppress(ZeroDivisionError), user.claim():
        raise ZeroDivisionError
    expect("claims", user.claims(), [])
    waiting = user.spawn(sys.executable, "-c", "import cocoon_sandbox, signal; signal.signal(signal.SIGINT, signal.default_int_handler);"
                                               "cocoon_sandbox.claim('empty')")
    wait("its claim", PATIENCE, user.claims)
    waiting.send_signal(signal.SIGINT)
    expect_in("its output", "KeyboardInterrupt", waiting.communicate(timeout=PATIENCE)[1])
    expect("claims", user.claims(), [])


def bad_connection(case):
    """Each create is late and is sent twice, as after a lost response. The first watch breaks."""
    user = start(case)
    connections = user.access["api_client"].rest_client.pool_manager
    send, sent = connections.request, []

    def request(method, url, **options):
        if method == "POST":
            time.sleep(0.3)
            send(method, url, **options)
        sent.append("WATCH" if "fields" in options else method)
        if sent[-1] == "WATCH" and sent.count("WATCH") == 1:
            raise urllib3.exceptions.ProtocolError("broken")
        return send(method, url, **options)
    connections.request = request
    raised(Timeout, "no response", user.claim, timeout=0.01)
    expect("requests and claims", (sent, user.claims()), (["POST", "GET", "DELETE"], []))
    with user.claim() as box:
        box.pause()
        expect("claims, and a broken watch", (len(user.claims()), "WATCH" in sent), (1, True))


def plugin(case):
    case.apply(cocoonpool(case, "empty", replicas=0, whenEmpty="Wait"))
    user, words = start(case, claimLabels=["tier"]), ["kubectl", "cocoon", "claim"]
    expect("a command", user.run(*words, "pool", "-i", "--env", f"A=={ODD}", "--secret=keys", "--configmap=map", "--",
                                 *sh('cat; printenv A B C; printf %s "$0" "$1"; exit 7'), ODD, "--help", stdin="input\n")[:2],
           (7, f"input\n={ODD}\nsecret\nmap\n{ODD}--help"))
    # Only the flags name this user and namespace, so the stream must use them too.
    expect("with another kubeconfig", Tenant(case, "view").run(*words, f"--kubeconfig={user.kubeconfig}", "pool", "--", "echo", "x")[:2],
           (0, "x\n"))
    for arguments, code, text in ((["none"], 1, "PoolNotFound"), (["pool", "--secret=absent", "--", "true"], 1, "SourceNotFound"),
                                  (["empty", "--timeout=1s"], 3, "timed out"), (["pool", "--dry-run", "--", "false"], 0, "dry run")):
        status, out, errors = user.run(*words, *arguments)
        expect_in(f"output of {arguments}", text, out + errors)
        expect("exit code and claims", (status, user.claims()), (code, []))
    command = ["pool", "--", *sh("echo started; sleep 999")]
    for arguments, stream, number in ((["empty"], "stderr", signal.SIGTERM), (command, "stdout", signal.SIGTERM), (command, "stdout", signal.SIGHUP)):
        process = user.spawn("env", "--default-signal=HUP", *words, *arguments)
        getattr(process, stream).readline()
        expect("claims before the signal", len(user.claims()), 1)
        process.send_signal(number)
        expect_in("its output", "interrupted", process.communicate(timeout=PATIENCE)[1])
        expect("exit code and claims", (process.returncode, user.claims()), (1, []))
    pod = json.loads(user.run(*words, "cpool/pool", "--pod-label=tier=one", "-ojson")[1])["status"]["podName"]
    expect("a claim that is kept", (user.kubectl("exec", pod, "--", "echo", "x"), case.pods()[pod]["metadata"]["labels"]["tier"]), ("x\n", "one"))
    expect("completion", user.run(REPO / "packaging/completions/kubectl_complete-cocoon", "claim", "")[1], "empty\npool\n:4\n")


CASES = [readme, package, commands, commands_are_ended, files, ports, pings, pause_and_snapshot, failed_claims, bad_connection, plugin]
