#!/usr/bin/env python3
"""Runs the commands of the demo's page and compares their output, and runs the README's installation up to the point that needs
a kubelet. Every other command of the two is run by another suite. Prints `N passed, M failed`.

usage: test/integration/test_readme.py [STEP...]
VARIANT=release|asan; README_UPDATE_DOCS=1 rewrites the outputs in examples/demo.md."""
import json
import os
import pathlib
import re
import shlex
import socket
import subprocess
import sys
import tarfile
import tempfile
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "local"))
import documented  # noqa: E402
from cluster import Daemon, free_ports, http_get, wait  # noqa: E402
from host_images import files_of  # noqa: E402

ROOT = pathlib.Path(__file__).resolve().parents[2]
README, DEMO = ROOT / "README.md", ROOT / "examples/demo.md"
RUN_BLOCK = re.compile(r"(<!-- run -->\n```sh\n)(.*?)(```\n```\n)(.*?)(```)", re.S)
# Commands that are not run here -> the file that runs them, and the text in it that does.
ELSEWHERE = {
    "make down DELETE_DATA=1": ("test/local/stages.py", "make down DELETE_DATA=1"),
    "make up IMAGE=app:dev": ("test/local/images.py", "make up IMAGE=app:dev"),
    "kubectl cocoon shell dev": ("test/vm/workspace.py", '["shell", "dev"]'),
    "kubectl cocoon port-forward dev :8000": ("test/vm/workspace.py", '"port-forward", "dev", ":8000"'),
    "make demo": ("test/suites.py", "test/cluster/demo.py"),
    "make check": (".ci/run", "make check"),
    "helm test cocoon -n cocoon-system": ("test/e2e/e2e.py", '"test", "cocoon", "-n", "cocoon-system"'),
}
PROGRAMS = {"cocoon-operator": ["usr/bin/cocoon-operator", "usr/local/bin/kubectl-cocoon"], "vk-cocoon": ["usr/bin/vk-cocoon", "usr/bin/cocoon-image"]}
TOOLS = {"vk-cocoon": ["usr/sbin/nft"]}
PASSED, FAILED = [], []


def check(name, problems):
    (FAILED if problems else PASSED).append(name)
    print(f"{'FAIL' if problems else 'ok  '} {name}" + "".join(f"\n  {p}" for p in problems))


def normal(text):
    """Without what differs from run to run: ages, ids, digests, ports, counts of blanks."""
    text = re.sub(r"(?<=counter )\d+|\S+(?= is the leader)|\b[\d.]+ ?[KMG]iB?\b|\b[A-Z2-7]{26}\b", " ", text)
    text = re.sub(r"/tmp/\S+|\b[0-9a-f]{7,40}(-dirty)?\b|\b\d+[smhd](\d+[smh])?\b|sha256:\w+|\b\d{1,3}(\.\d{1,3}){3}(:\d+)?\b|v?[0-9.]*-?\w*-g?[0-9a-f]{7}\S*", " ", text)
    return [" ".join(line.split()) for line in text.strip().splitlines()]


def run_block(text, environment):
    """As a shell that goes on from block to block would: variables are handed on."""
    marker = "=== environment"
    done = subprocess.run(["bash", "-e", "-c", text + f"\necho '{marker}'; env -0"], cwd=ROOT, env=environment, capture_output=True,
                          timeout=20 * 60)  # a block may build the images
    out, found, rest = done.stdout.decode().partition(marker + "\n")
    if not found:
        return out + done.stderr.decode(), environment, f"exit {done.returncode}: {done.stderr.decode().strip()}"
    environment = dict(item.split("=", 1) for item in rest.split("\0") if "=" in item)
    return out + done.stderr.decode(), environment, None


def installation_with_kubectl(environment):
    """The README's other steps are run by images()."""
    script = "\n".join(line.replace("$HOST", "cocoon-node-1") for line in install_commands() if line.startswith("kubectl "))
    text, _, problem = run_block(script, environment)
    check("README: the kubectl commands of the installation", [problem or text] if problem or "labeled" not in text else [])


def port_forward(environment):
    with subprocess.Popen(["kubectl", "port-forward", "demo-0", ":8080"], env=environment, stdout=subprocess.PIPE, text=True) as client:
        try:
            address = re.search(r"127\.0\.0\.1:\d+", client.stdout.readline())
            response = http_get(f"http://{address[0]}/") if address else "kubectl does not listen"
        finally:
            client.terminate()
    check("demo: port-forward", [] if response.strip().isdigit() else [response])


def guest_continues(outputs):
    readings = re.findall(r"^counter (\d+), boot id (\w+)$", "".join(outputs), re.M)
    continues = len(readings) == 2 and int(readings[0][0]) <= int(readings[1][0]) and readings[0][1] == readings[1][1]
    check("demo: the guest continues after the suspend", [] if continues else [readings])


def demo():
    document = DEMO.read_text()
    environment = {k: v for k, v in os.environ.items() if k not in ("KUBECONFIG", "OCI_REGISTRY")}
    started = subprocess.run(["make", "-s", "demo", "KEEP=1", *([f"VARIANT={os.environ['VARIANT']}"] if os.environ.get("VARIANT") else [])],
                             cwd=ROOT, env=environment, capture_output=True, text=True, timeout=900)
    if started.returncode:
        check("make demo KEEP=1", [started.stdout[-2000:] + started.stderr[-2000:]])
        return
    check("make demo KEEP=1", [])
    outputs = []
    try:
        for match in RUN_BLOCK.finditer(document):
            if "demo-stop" in match.group(2):
                guest_continues(outputs)
                port_forward(environment)
                installation_with_kubectl(environment)
            text, environment, problem = run_block(match.group(2), environment)
            outputs.append(text)
            name = "demo: " + match.group(2).strip().splitlines()[-1][:70]
            if problem:
                check(name, [problem])
            elif os.environ.get("README_UPDATE_DOCS"):
                check(name, [])
            else:
                have, want = normal(text), normal(match.group(4))
                check(name, [] if have == want else [f"have {have}", f"want {want}"])
    finally:
        subprocess.run(["make", "-s", "demo-stop"], cwd=ROOT, capture_output=True)
    if os.environ.get("README_UPDATE_DOCS") and not FAILED:
        rest = iter(outputs)
        DEMO.write_text(RUN_BLOCK.sub(lambda m: m.group(1) + m.group(2) + m.group(3) + next(rest) + m.group(5), document))


def lines_of(block):
    """The commands of a block, without comments and redirections of stderr."""
    lines = (re.sub(r" +#.*| 2> /dev/null", "", line).strip() for line in block.splitlines())
    return [line for line in lines if line]


def commands_of(document):
    """Those in blocks of either kind, and those quoted in a sentence."""
    prose = re.sub(r"```.*?```", "", document, flags=re.S)
    for block in re.findall(r"```sh\n(.*?)```", document, re.S) + re.findall(r"^    (\S.*)$", prose, re.M):
        yield from lines_of(block)
    yield from re.findall(r"`((?:(?:make|kubectl|helm|git|eval) |hack/)[^`]+)`", prose)


def install_commands():
    return lines_of(re.search(r"^## Install\n.*?```sh\n(.*?)```", README.read_text(), re.S | re.M).group(1))


def readme_commands():
    done = subprocess.run(["hack/help", "--all"], cwd=ROOT, capture_output=True, text=True)
    listed = re.findall(r"^  (\S+)", done.stdout, re.M)
    described = re.findall(r"^([\w-]+):.*## ", (ROOT / "Makefile").read_text(), re.M)
    check("make help", [] if listed[:5] == ["up", "down", "quick", "check", "lint"] and sorted(listed) == sorted(described)
          else [done.stdout + done.stderr])
    run = {line for match in RUN_BLOCK.finditer(DEMO.read_text()) for line in lines_of(match.group(2))}
    on_make_up = [block.code for page in documented.PAGES[:2] for block in documented.blocks(page) if not block.exemption]
    run |= {"make demo KEEP=1", "make help"} | {line for line in install_commands() if not line.startswith("helm test ")}
    run |= {command for command, (file, text) in ELSEWHERE.items() if text in (ROOT / file).read_text()}
    run |= {line for block in (documented.FIRST, documented.HASHES, *on_make_up) for line in lines_of(block)}
    check("commands of the README and the quick start", [f"{document.name}: no test runs: {line}"
                                                         for document in (README, DEMO, ROOT / "docs/quick-start.md")
                                                         for line in commands_of(document.read_text()) if line not in run])


def pull(image, into):
    """Unpacks host/repository@digest from a registry on loopback."""
    host, repository, digest = re.fullmatch(r"([^/]+)/(.+)@(.+)", image).groups()
    base = f"http://{host}/v2/{repository}"
    request = urllib.request.Request(f"{base}/manifests/{digest}", headers={"Accept": "application/vnd.oci.image.manifest.v1+json"})
    with urllib.request.urlopen(request, timeout=60) as response:
        layers = json.load(response)["layers"]
    into.mkdir()
    for layer in layers:
        with urllib.request.urlopen(f"{base}/blobs/{layer['digest']}", timeout=60) as response, \
                tarfile.open(fileobj=response, mode="r|*") as archive:
            archive.extractall(into, filter="fully_trusted")  # an image has absolute links


def programs_start(root, programs):
    """With the image's own loader and libraries."""
    in_image = ["unshare", *([] if os.geteuid() == 0 else ["-r"]), f"--root={root}"]
    runs = [subprocess.run([*in_image, f"/{program}", "--help"], capture_output=True, text=True) for program in programs]
    return [f"{done.args[-2]}: exit {done.returncode}: {done.stderr}" for done in runs if done.returncode or not done.stdout]


def records_are_complete(root, wanted=("libc6", "uthash-dev", "llhttp"), files=None):
    """Each library belongs to a record, and each record has its licence texts and its line in the list of sources."""
    files, records = files or files_of(root), root / "var/lib/dpkg/status.d"
    recorded = dict(reversed(line.split("  ", 1)) for path in records.glob("*.md5sums") for line in path.read_text().splitlines())
    problems = [f"no record of {name}" for name, digest in files.items()
                if re.search(r"\.so(\.|$)|\.(crt|bin)$", name) and recorded.get(name) != digest]
    packages = {path.name.removesuffix(".md5sums") for path in records.iterdir()}
    problems += [f"no record of {name}" for name in wanted if not any(name in package for package in packages)]
    needed = ["etc/os-release", *["usr/share/doc/cocoon/copyright"] * ("uthash-dev" in wanted)]
    problems += [f"{name} is missing" for name in needed if not (root / name).exists()]
    sources = (root / "usr/share/doc/SOURCES").read_text()
    for package in sorted(packages):
        record, licence = (records / package).read_text(), root / "usr/share/doc" / package / "copyright"
        if not record.startswith(f"Package: {package}\n") or "\nVersion: " not in record or not licence.exists():
            problems.append(f"{package} lacks its name, version or licence")
            continue
        source = re.findall(r"^(?:Package|Source): (\S+)", record, re.M)[-1]
        problems += [] if f"\n{source}=" in sources else [f"the source of {package} is not listed"]
        named = set(re.findall(r"/(usr/share/common-licenses/[\w.-]*\w)", licence.read_text(errors="replace")))
        problems += [f"{package} refers to {name}" for name in named if not (root / name).exists() and pathlib.Path("/", name).exists()]
    return problems


def host_records_are_complete(root):
    """The image's own libraries, the tools and QEMU have separate records."""
    def without(folder, prefix):
        return {name: digest for name, digest in files_of(folder).items() if not name.startswith(prefix)}
    carried = root / "usr/lib/cocoon"
    return (records_are_complete(root, ("libc6-dev", "libssl-dev", "uthash-dev"), without(root, "usr/lib/cocoon/"))
            + records_are_complete(carried / "licences", ("iproute2", "nftables"), without(carried, "qemu/"))
            + records_are_complete(carried / "qemu", ("qemu-system-x86", "qemu-system-data", "seabios")))


def plugin_archive():
    """In a root directory that has nothing else, through a link, and with a request to a server that it finds by name."""
    with tempfile.TemporaryDirectory(prefix="cocoon-plugin-") as name, socket.socket() as closed:
        root = pathlib.Path(name)
        closed.bind(("127.0.0.1", 0))
        subprocess.run([ROOT / "hack/plugin-archive", root / "plugin.tar.gz"], check=True)
        subprocess.run("tar xf plugin.tar.gz; mkdir bin etc proc; ln -s /kubectl-cocoon/bin/kubectl-cocoon bin; "
                       "echo 127.0.0.1 api.test > etc/hosts", shell=True, cwd=root, check=True)
        done = subprocess.run(["unshare", *([] if os.geteuid() == 0 else ["-r"]), "-pf", "--mount-proc", f"--root={root}", "/bin/kubectl-cocoon",
                               "status", f"--server=https://api.test:{closed.getsockname()[1]}", "--insecure-skip-tls-verify"],
                              capture_output=True, text=True, env={"PATH": os.environ["PATH"]})
        check("the plugin's archive needs no library of the system", [] if "connect to api.test" in done.stderr else [done.stderr])
        files = {name: digest for name, digest in files_of(root / "kubectl-cocoon").items() if not (root / "kubectl-cocoon" / name).is_symlink()}
        check("the plugin's archive: licences and package records", records_are_complete(root / "kubectl-cocoon", files=files))


def dockerfile_agrees(name, root, scratch):
    """No Docker daemon here: its own command fills a folder, which must equal the image."""
    dockerfile = (ROOT / "Dockerfile").read_text()
    wanted = [f"hack/image --fill {name} /out/{name}", f"COPY --from=build /out/{name}/ /",
              *(f"build/release/{pathlib.Path(program).name} " for program in PROGRAMS[name])]
    subprocess.run([ROOT / "hack/image", "--fill", name, scratch], env=dict(os.environ, VARIANT="release"), check=True)
    return [f"the Dockerfile lacks: {text}" for text in wanted if text not in dockerfile] + \
        [f"differs: {file}" for file in sorted({file for file, _ in files_of(root).items() ^ files_of(scratch).items()})]


def wrong_registries():
    problems = []
    for registry, words in (("", "no registry given"), ("acme", "is not host"), ("http://localhost/acme", "is not host"),
                            ("docker.io/acme/team", "use docker.io/ACCOUNT")):
        with tempfile.TemporaryDirectory() as empty:
            done = subprocess.run([ROOT / "hack/push-images", registry, empty], capture_output=True, text=True)
        if done.returncode != 1 or words not in done.stderr:
            problems.append(f"{registry!r}: exit {done.returncode}: {done.stderr}")
    return problems


def images():
    """The README's installation with a registry on loopback. Helm only renders the chart: `test/run e2e` installs it."""
    check("hack/push-images refuses what is not a registry", wrong_registries())
    helm = subprocess.run([ROOT / "hack/kube", "helm"], check=True, capture_output=True, text=True).stdout.strip()
    host = f"127.0.0.1:{free_ports(1)[0]}"
    script = "\n".join(line for line in install_commands() if not line.startswith(("kubectl ", "pip ", "python3 ")))
    script = script.replace("helm install ", f"{shlex.quote(helm)} template ")
    with tempfile.TemporaryDirectory(prefix="cocoon-images-") as name:
        folder = pathlib.Path(name)
        (folder / "registry.yml").write_text(
            f"version: 0.1\nstorage: {{filesystem: {{rootdirectory: {folder}/registry}}}}\nhttp: {{addr: '{host}'}}\n")
        registry = Daemon("registry", ["docker-registry", "serve", folder / "registry.yml"], os.environ, folder / "registry.log").start()
        try:
            wait("the registry", 60, lambda: http_get(f"http://{host}/v2/"))
            text, _, problem = run_block(script, dict(os.environ, VARIANT="release", REGISTRY=f"{host}/acme", NODES="10.0.0.0/24",
                                                      LOGIN="", VIRTUAL_ENV=name))
            named = sorted(set(re.findall(r'^ +image: "?([^"\s]+)', text, re.M)))
            if not problem and [image.split("@")[0] for image in named] != [f"{host}/acme/{name}" for name in ("cocoon-host", *PROGRAMS)]:
                problem = f"the chart names {named}"
            if not problem and f"{host}/acme/snapshots" not in text:
                problem = "the chart does not name the registry for snapshots"
            check("README: build, push, render the chart", [problem] if problem else [])
            if problem:
                return
            pull(named[0], folder / "cocoon-host")
            check("cocoon-host image: licences and package records", host_records_are_complete(folder / "cocoon-host"))
            for name, image in zip(PROGRAMS, named[1:], strict=True):
                pull(image, folder / name)
                check(f"{name} image: its programs start", programs_start(folder / name, PROGRAMS[name] + TOOLS.get(name, [])))
                check(f"{name} image: licences and package records", records_are_complete(folder / name))
                check(f"{name} image: the Dockerfile agrees", dockerfile_agrees(name, folder / name, folder / f"{name}.filled"))
        finally:
            registry.kill()
            (ROOT / "build/images/values.yaml").unlink(missing_ok=True)  # it names the registry that has just ended
            (ROOT / "build/images/cocoon-host.tar").unlink(missing_ok=True)


def pictures_of_values():
    """Each value of the chart that the documents name exists."""
    values = (ROOT / "charts/cocoon/values.yaml").read_text()
    top = re.findall(r"^(\w+):", values, re.M)
    problems = []
    for document in [ROOT / "README.md", *(ROOT / "docs").rglob("*.md")]:
        for name in re.findall(rf"`((?:{'|'.join(top)})\.[a-zA-Z.]+)`", document.read_text()):
            leaf = name.rsplit(".", 1)[1]
            if leaf != "yaml" and not re.search(rf"^ +{leaf}:|[{{ ]{leaf}:", values, re.M):
                problems.append(f"{document.relative_to(ROOT)}: {name}")
    check("values of the chart", problems)


def man_pages():
    """The options in the man pages of the daemons are those of the programs."""
    problems = []
    build = ROOT / "build" / (os.environ.get("VARIANT") or "release")
    for page, words in (("cocoon-operator.8", [build / "cocoon-operator", "--help"]), ("vk-cocoon.8", [build / "vk-cocoon", "--help"])):
        text = (ROOT / "packaging/man" / page).read_text().replace("\\-", "-")
        printed = subprocess.run(words, capture_output=True, text=True, check=True).stdout
        if page == "cocoon-operator.8":
            printed += subprocess.run([words[0], "activator", "--help"], capture_output=True, text=True, check=True).stdout
        problems += [f"{page} lacks {flag}" for flag in sorted(set(re.findall(r"--[a-z][a-z-]+", printed))) if flag not in text]
        problems += [f"{page} has {flag}, which the program does not know" for flag in sorted(set(re.findall(r"--[a-z][a-z-]+", text)))
                     if flag not in printed]
    check("man pages", problems)


def make_install():
    folder = ROOT / "build/install-test"
    subprocess.run(["rm", "-rf", folder], check=True)
    done = subprocess.run(["make", "-s", "install", f"DESTDIR={folder}", "PREFIX=/opt/cocoon",
                           f"VARIANT={os.environ.get('VARIANT') or 'release'}"], cwd=ROOT, capture_output=True, text=True)
    wanted = ["bin/cocoon-operator", "bin/vk-cocoon", "bin/kubectl-cocoon", "bin/kubectl_complete-cocoon", "share/man/man1/kubectl-cocoon.1",
              "share/man/man8/vk-cocoon.8", "lib/systemd/system/vk-cocoon.service", "share/cocoon/crds/cocoonsets.yaml",
              "bin/cocoon-image", "bin/cocoon-guest", "bin/cocoon-qemu", "share/cocoon/boot-layer.tar",
              "share/bash-completion/completions/kubectl-cocoon", "share/doc/cocoon/vk-cocoon.env.example"]
    problems = [done.stderr] if done.returncode else [f"missing: {w}" for w in wanted if not (folder / "opt/cocoon" / w).exists()]
    if not problems and "/opt/cocoon/bin/vk-cocoon" not in (folder / "opt/cocoon/lib/systemd/system/vk-cocoon.service").read_text():
        problems = ["the unit starts another program"]
    subprocess.run(["rm", "-rf", folder], check=True)
    check("make install puts all in place", problems)


def main():
    steps = {"values": pictures_of_values, "man": man_pages, "install": make_install, "commands": readme_commands,
             "images": images, "plugin": plugin_archive, "demo": demo}
    for name in sys.argv[1:] or steps:
        steps[name]()
    print(f"test_readme: {len(PASSED)} passed, {len(FAILED)} failed")
    return 0 if PASSED and not FAILED else 1


sys.exit(main())
