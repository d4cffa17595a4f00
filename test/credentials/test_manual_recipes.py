"""The blocks of docs/recipes.md, and so their programs, with real guests. Only arguments that name stand-ins are added."""
import base64
import pathlib
import secrets
import shlex
import socketserver
import struct
import subprocess
import sys
import zlib

import documented
import guest_image
from cases import expect
from client_cases import Tenant
from cluster import REPO, wait
from cocoon_sandbox import attach, create
from credential_lab import Lab
from https_probe import API, GIT
from key_search import Search
from lab_dns import in_background
from lab_forge import ForgeHandler
from lab_machine import RESOLVER
from lab_services import ImageHandler, ModelHandler, PageHandler
from oci_layout import push
from qemu_node import Host
from test_credential_programs import SLOW
from test_named_snapshots import fill_quota

IMAGES = "images.example.com"


class Reader:
    """A user with the role `edit`, and one host of the default pool. `folder` is the user's working directory."""

    def __init__(self, case, layout):
        self.case, self.lab, self.user, self.folder = case, Lab(case), Tenant(case), case.cluster.dir / f"reader-{case.namespace}"
        host = self.lab.add_host(host_class=Host, VK_NODE_POOL="default", COCOON_DNS=RESOLVER)
        case.stack.callback(case.kubectl, "cordon", host.name)  # the next case's guest needs its own lab
        self.image = push(guest_image.layout(self.folder / "layout", case.cluster.authority.roots, layout),
                          f"{case.cluster.oci_registry}/{case.namespace}:latest")
        (self.folder / "python").symlink_to(REPO / "python")

    def new_address(self, name):
        """Guests with a domain list ask the lab's name server, and others the cluster's."""
        address = self.lab.new_address()
        self.lab.zone[name] = self.case.cluster.dns.zone[name] = [address]
        return address

    def serve(self, name, handler, **attributes):
        cluster = self.case.cluster
        site = self.lab.serve(cluster.servers, self.new_address(name), context=cluster.authority.server_context(name))
        vars(site).update(handler=handler, responses=[], **attributes)
        return site

    def follow(self, program, *arguments, exit_code=0, kept=0, **variables):
        """Runs the block that ends with the program, and returns what it printed. kept: how many sandboxes stay."""
        script = f"{documented.block('docs/recipes.md', program).rstrip()} {shlex.join(['--image', self.image, *arguments])}"
        process = self.user.spawn("env", f"--chdir={self.folder}", f"PYTHONPATH={REPO / 'python'}",
                                  *(f"{name}={value}" for name, value in variables.items()),
                                  "bash", "-eo", "pipefail", "-c", f'PATH="$0:$PATH"\n{script}', pathlib.Path(sys.executable).parent)
        output, errors = process.communicate("", 3 * SLOW)
        expect(f"exit code of {program}, which printed {output}{errors}", process.returncode, exit_code)
        sets = self.case.api.must("GET", self.case.sets)["items"]
        expect("sandboxes that remain", sum("deletionTimestamp" not in each["metadata"] for each in sets), kept)
        return output


def coding_agent(case):
    """The control of the search is the repository's text, which the guest has read."""
    def git(*words):
        return subprocess.check_output(["git", "-C", repository, *words], text=True).strip()

    reader, (token, key, text) = Reader(case, guest_image.base_layout()), (secrets.token_hex(24) for _ in range(3))
    repository = reader.folder / "app"
    repository.mkdir()
    (repository / "README.md").write_text(text)
    git("init", "-qb", "main")
    git("add", "README.md")
    git("-c", "user.name=a", "-c", "user.email=a@example.com", "commit", "-qm", "first")
    first = git("rev-parse", "main")
    git("tag", "on-no-branch", git("-c", "user.name=a", "-c", "user.email=a@example.com", "commit-tree", "-m", "old", "main^{tree}"))
    forge = reader.serve(GIT, ForgeHandler, repository=repository, login="Basic " + base64.b64encode(f"bot:{token}".encode()).decode())
    model = reader.serve(API, ModelHandler, login=f"Bearer {key}", last_command="", last_status=200)

    *_, answer, pushed = reader.follow("coding_agent.py", "--snapshot=result", GIT_TOKEN=token, API_KEY=key).splitlines()
    expect("the model's answer", answer, "Done: Add a changelog")
    branch = pushed.removeprefix("pushed the branch ")
    expect("branches", git("branch", "--format=%(refname:short)").split(), ["main", branch])
    expect("main", git("rev-parse", "main"), first)
    expect("the new commit", git("show", "--format=%P %s", "--name-only", branch), f"{first} Add a changelog\n\nCHANGELOG.md")
    expect("its file", git("show", f"{branch}:CHANGELOG.md"), text)

    search, status = Search(token=token, key=key, control=text), case.api.must("GET", f"{case.snapshots}/result")["status"]
    search.scan("responses", "the servers", forge.responses + model.responses)
    search.scan_snapshot("the guest's memory and disk", case.cluster, status["members"][0]["vmName"], status["tag"])
    search.scan_cluster(case)
    for name in ("token", "key"):
        expect(f"places with the {name}", set(search.places[name]), {"Secrets"})
    expect("places that lack the control", {"responses", "the guest's memory and disk"} - set(search.places["control"]), set())

    model.last_status = 400
    kept = reader.follow("coding_agent.py", exit_code=1, GIT_TOKEN=token, API_KEY=key).split()[-1]
    with create(snapshot=kept, timeout=SLOW, **reader.user.access) as box:
        expect("the work of a run that has failed", box.read("~/work/CHANGELOG.md").decode().strip(), text)

    model.last_status = 200
    model.last_command = "git init -q lib && mv CHANGELOG.md lib && cd lib && git add . && git -c user.name=a -c user.email=a@example.com commit -qm a"
    kept = reader.follow("coding_agent.py", exit_code=1, GIT_TOKEN=token, API_KEY=key).split()[-1]
    with create(snapshot=kept, timeout=SLOW, **reader.user.access) as box:
        expect("the work in a nested repository", box.read("~/work/lib/CHANGELOG.md").decode().strip(), text)

    model.last_command = "git stash --include-untracked"
    fill_quota(case)
    kept = reader.follow("coding_agent.py", exit_code=1, kept=1, GIT_TOKEN=token, API_KEY=key).split()[-1]
    case.api.merge(f"{case.sets}/{kept}", {"spec": {"lifecycle": {"shutdownTime": "2020-01-01T00:00:00Z", "durationSeconds": None}}})
    wait("the time limit suspends the sandbox", SLOW, lambda: case.api.must("GET", f"{case.sets}/{kept}")["status"]["phase"] == "Suspended")
    reader.user.kubectl("patch", "cocoonset", kept, "--type", "merge", "-p", '{"spec":{"lifecycle":null}}')
    with attach(kept, **reader.user.access) as box:
        box.resume(timeout=SLOW)
        stashed = box.shell("git stash pop >&2 && cat CHANGELOG.md", cwd="~/work", timeout=SLOW, check=True)
        expect("work that is neither pushed nor in a snapshot", stashed.text.strip(), text)


def size_and_first_pixel(png):
    """No filter of PNG changes the first pixel."""
    expect("the signature", png[:8], b"\x89PNG\r\n\x1a\n")
    width, height, depth, kind = struct.unpack_from("!IIBB", png, 16)
    expect("it is RGB or RGBA, with 8 bits", (depth, kind in (2, 6)), (8, True))
    at, data = 8, b""
    while at < len(png):
        size, name = struct.unpack_from("!I4s", png, at)
        data += png[at + 8:at + 8 + size] if name == b"IDAT" else b""
        at += 12 + size
    return width, height, zlib.decompress(data)[1:4].hex()


def browser(case):
    reader = Reader(case, guest_image.tools_layout())
    with case.cluster.servers.entered():
        server = case.stack.enter_context(socketserver.ThreadingTCPServer((reader.new_address("example.com"), 80), PageHandler))
    server.colour, server.daemon_threads = secrets.token_hex(3), True
    in_background(server.serve_forever)
    case.stack.callback(server.shutdown)
    expect("the output", reader.follow("browser.py"), "saved page.png\n")
    expect("the screenshot", size_and_first_pixel((reader.folder / "page.png").read_bytes()), (1280, 800, server.colour))


def docker_services(case):
    reader = Reader(case, guest_image.tools_layout())
    registry = reader.serve(IMAGES, ImageHandler, layout=guest_image.services_layout())
    output = reader.follow("docker_services.py", f"--python-image={IMAGES}/python", f"--redis-image={IMAGES}/redis")
    expect("the page", output, "Hello from Redis\n")
    expect("images that were pulled", {request.path.split("/")[2] for request in registry.requests if "/manifests/" in request.path},
           {"python", "redis"})


CASES = [coding_agent, browser, docker_services]
