"""The images of real guests: Debian, with a layer for this machine's Node.js, PyPI's requests and the probes."""
import importlib.resources
import json
import pathlib
import re
import runpy
import shutil
import subprocess
import tarfile

import documented
from cluster import REPO
from oci_layout import Compressed, entry, tar_of, write_layout

BUNDLE = "etc/ssl/certs/ca-certificates.crt"
# Node.js runs with this machine's own loader and libraries.
NODE = "/opt/node/ld-linux-x86-64.so.2 --library-path /opt/node /opt/node/node"

PACKAGES = ["systemd", "systemd-sysv", "dbus", "libpam-systemd", "cron", "openssh-server", "libapparmor1", "curl", "iproute2",
            "default-jdk-headless", "chromium-headless-shell", "libnss3-tools", "docker.io", "docker-cli", "docker-buildx"]
HOOK = """chroot "$1" sh -ec 'useradd --create-home --shell /bin/bash user; cd /opt; apt-get download sudo
rm -rf /var/lib/docker /etc/systemd/system/*.wants'"""


def programs_layout():
    """Debian with PACKAGES, and no enabled service. sudo is not installed, and its package is in /opt."""
    default = runpy.run_path(str(REPO / "hack/default-image"))
    recipe = [f"--include={','.join(PACKAGES)}", f"--customize-hook={HOOK}", *default["RECIPE"],
              "--dpkgopt=path-include=/usr/share/man/man1"]  # Java's packages need that directory
    return default["cached"]("trust-image", recipe, default["CONFIG"])


def _debian_with(name, packages):
    """Only Debian's essential packages, these, and what they depend on."""
    default = runpy.run_path(str(REPO / "hack/default-image"))
    recipe = [f"--include={','.join(packages)}", *(word for word in default["RECIPE"] if not word.startswith("--include"))]
    return default["cached"](name, recipe, default["CONFIG"] | {"Cmd": ["bash"]})


def tools_layout():
    """Stands in for the image that docs/recipes.md builds."""
    dockerfile = documented.block("docs/recipes.md", "docker build")
    return _debian_with("tools-image", re.search(r"--no-install-recommends (.*)", dockerfile)[1].split())


def services_layout():
    """Stands in for Docker Hub's images `python` and `redis`, as containers in a guest."""
    return _debian_with("services-image", ["python3", "redis-server"])


def ssh_layout():
    """Stands in for the image that docs/reference/client.md#ssh builds."""
    dockerfile = documented.block("docs/reference/client.md", "docker build")
    return _debian_with("ssh-image", re.search(r"--no-install-recommends (.*)", dockerfile)[1].split())


def base_layout():
    """The image of the pool `base`, which has sudo, curl, git and pip."""
    return pathlib.Path(subprocess.check_output([REPO / "hack/default-image", "base"], text=True).strip())


def _node_entries():
    program = shutil.which("node")
    for path in map(pathlib.Path, [program, *re.findall(r"/\S+", subprocess.check_output(["ldd", program], text=True))]):
        yield entry(f"opt/node/{path.name}", path.read_bytes(), mode=0o755)
    for module in ("acorn*", "cjs-module-lexer", "minimatch", "undici"):  # Debian's build keeps these outside the program
        for path in filter(pathlib.Path.is_file, pathlib.Path("/usr/share/nodejs").glob(f"{module}/**/*")):
            yield entry(str(path)[1:], path.read_bytes())


def _requests_entries():
    for package in map(importlib.resources.files, ("requests", "certifi", "charset_normalizer", "idna", "urllib3")):
        for path in [*package.rglob("*.py"), *package.glob("*.pem")]:
            yield entry(f"opt/python/{path.relative_to(package.parent)}", path.read_bytes())


def layout(folder, roots, base=None):
    """roots: a file that is added to the image's own roots. base: one of the layouts above."""
    def blob(descriptor):
        return base / "blobs" / descriptor["digest"].replace(":", "/")
    base = base or base_layout()
    manifest = json.loads(blob(json.loads((base / "index.json").read_text())["manifests"][0]).read_text())
    image, system = json.loads(blob(manifest["config"]).read_text()), blob(manifest["layers"][0])
    with tarfile.open(system) as files:
        bundle = next(files.extractfile(file).read() for file in files if file.name == f"./{BUNDLE}") + roots.read_bytes()
    probes = [REPO / "test/cluster/https_probe.py", *(REPO / "test/credentials/guest").glob("*.*")]
    added = [entry(BUNDLE, bundle), *_node_entries(), *_requests_entries(),
             *(entry(f"opt/{path.name}", path.read_bytes()) for path in probes)]
    return write_layout(folder, [Compressed(system.read_bytes(), *image["rootfs"]["diff_ids"]), tar_of(added)], image["config"], level=0)
