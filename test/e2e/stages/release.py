"""The stages of published.py. The rig's private registry takes a release and the snapshots, and its public one takes the
release that is installed."""
import base64
import functools
import http.server
import json
import re
import shlex
import threading

import documented
from cases import expect_in
from cluster import REPO
from rig.services import LOGIN, REGISTRY
from rig.shell import FOLDER, get, run, say, sh
from scenario import expect

from .common import vm_hosts
from .installation import ALLOW_EMULATION, publish_guest_images

CHECKOUT = FOLDER / "checkout"
FILES = CHECKOUT / "build/dist"
PRIVATE, PUBLIC = f"{REGISTRY}/Acme/Cocoon", "registry.k8s.io/Acme/Cocoon"


def version():
    return sh("sed -n 's/^version: //p' charts/cocoon/Chart.yaml")


def in_checkout(script):
    return sh(f"cd {CHECKOUT}; {script}")


def expect_refusal(script, text):
    expect_in(f"the refusal of {script}", text, in_checkout(f"! ({script}) 2>&1"))


def create_checkout():
    """Creates an overlay of this checkout and its build, with a new git history for the tag. Its changes stay in
    memory."""
    sh(f"""mkdir {CHECKOUT} {CHECKOUT}-upper {CHECKOUT}-work
           mount -t overlay -o lowerdir={REPO},upperdir={CHECKOUT}-upper,workdir={CHECKOUT}-work overlay {CHECKOUT}""")
    in_checkout("""rm -rf .git build/dist; git init -q; git add -A
                   git -c user.name=test -c user.email=test@example.com -c commit.gpgSign=false commit -qm release""")


def publish():
    tag, push = f"v{version()}", f"printf %s {LOGIN} | hack/publish {PRIVATE}"
    build = "make release PUBLISH_TO="
    create_checkout()
    expect_refusal(f"PUBLISH_TO={PRIVATE} hack/release", f"Check out the tag {tag}")
    in_checkout(f"git update-ref refs/tags/{tag} HEAD; hack/release --check {tag}")
    expect_refusal("hack/release --check v0.0.1", f"the chart's version is {version()}")

    in_checkout(build + PRIVATE)
    expect_refusal(f"hack/publish {PUBLIC}", "the chart does not name the images")
    expect_refusal(f"printf %s cocoon:wrong | hack/publish {PRIVATE}", "cannot push")
    in_checkout(push)
    expect("the files for the page of releases", {file.name for file in FILES.iterdir()},
           {"SHA256SUMS", *(FILES / "SHA256SUMS").read_text().split()[1::2]})
    expect_in("a second push", "already has this build", in_checkout(push))
    expect_refusal(f"hack/publish --check {PRIVATE}", "without a login: cocoon-e2b cocoon-host cocoon-operator vk-cocoon charts/cocoon")
    chart = f"cocoon-{version()}.tgz"
    expect_refusal(f"gzip < /dev/null >> {FILES}/{chart}; {push}", "differs from its SHA256SUMS")
    expect_refusal(f"(cd {FILES}; sha256sum {chart} > SHA256SUMS); {push}", "already has another build")

    in_checkout(f"{build}{PUBLIC}; hack/publish {PUBLIC}; hack/publish --check {PUBLIC}")
    values = run("helm", "show", "values", f"oci://{PUBLIC.lower()}/charts/cocoon", "--version", version())
    expect("the published chart's default images", sorted(re.findall(r"^ +repository: (.*)", values, re.M)),
           [f"{PUBLIC.lower()}/{name}" for name in ("cocoon-e2b", "cocoon-host", "cocoon-operator", "vk-cocoon")])


def without_checkout(script, **variables):
    """Runs the script in an empty folder, with both checkouts hidden."""
    hide = f'mount -t tmpfs none {REPO}; mount -t tmpfs none {CHECKOUT}; cd "$(mktemp -d)"'
    return run("unshare", "--mount", "env", *(f"{name}={value}" for name, value in variables.items()), "sh", "-ec", f"{hide}\n{script}")


def install():
    host, = vm_hosts()
    publish_guest_images()
    run("kubectl", "label", "node", host.name, ALLOW_EMULATION)
    (login := FOLDER / "login.json").write_text(json.dumps({"auths": {REGISTRY: {"auth": base64.b64encode(LOGIN.encode()).decode()}}}))
    block = documented.block("charts/cocoon/README.md", "oci://")
    expect("the block's commands", [line.split()[:2] for line in block.replace("\\\n", " ").splitlines()],
           [["helm", "install"], ["kubectl", "label"]])

    with http.server.HTTPServer(("127.0.0.1", 0), functools.partial(http.server.SimpleHTTPRequestHandler, directory=FILES)) as page:
        threading.Thread(target=page.serve_forever, daemon=True).start()
        files = f"http://127.0.0.1:{page.server_port}"
        without_checkout(block, HOST=host.name, AUTH=login, PUBLISHED=PUBLIC.lower(), FILES=files, VERSION=version())
        program = 'from cocoon_sandbox import create; box = create("python:3.12"); box.pause(); box.resume(); print(box.run(["uname", "-a"]).text)'
        printed = without_checkout(f"pip -q install {files}/cocoon_sandbox-{version()}-py3-none-any.whl; python3 -c {shlex.quote(program)}")
        page.shutdown()
    say(f"  {printed}")
    expect_in("the guest's kernel", "-cloud-amd64", printed)
    pods = [pod["spec"] for namespace in ("cocoon-system", "cocoon-node") for pod in get("pods", "-n", namespace)["items"]]
    expect("the images of the chart's pods", {each["image"] for pod in pods for each in pod["containers"] + pod.get("initContainers", [])},
           {f"{PUBLIC.lower()}/{name}:{version()}" for name in ("cocoon-host", "cocoon-operator", "vk-cocoon")})


def uninstall():
    without_checkout(documented.block("docs/install.md", "helm uninstall"))
    expect("the CRDs", get("crds")["items"], [])
