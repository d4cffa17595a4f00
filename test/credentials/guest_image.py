"""The image of the pool `base`, which has curl, git and pip, with a layer for this machine's Node.js and the probes."""
import gzip
import io
import json
import pathlib
import re
import shutil
import subprocess
import tarfile

from cluster import REPO
from oci_layout import entry, tar_of, write_layout

BUNDLE = "etc/ssl/certs/ca-certificates.crt"
# Node.js runs with this machine's own loader and libraries.
NODE = "/opt/node/ld-linux-x86-64.so.2 --library-path /opt/node /opt/node/node"


def base_layout():
    return pathlib.Path(subprocess.check_output([REPO / "hack/default-image", "base"], text=True).strip())


def _node_entries():
    program = shutil.which("node")
    for path in map(pathlib.Path, [program, *re.findall(r"/\S+", subprocess.check_output(["ldd", program], text=True))]):
        yield entry(f"opt/node/{path.name}", path.read_bytes(), mode=0o755)
    for module in ("acorn*", "cjs-module-lexer", "minimatch", "undici"):  # Debian's build keeps these outside the program
        for path in filter(pathlib.Path.is_file, pathlib.Path("/usr/share/nodejs").glob(f"{module}/**/*")):
            yield entry(str(path)[1:], path.read_bytes())


def layout(folder, roots):
    """roots: a file that is added to the image's own roots."""
    def blob(descriptor):
        return (base / "blobs" / descriptor["digest"].replace(":", "/")).read_bytes()
    base = base_layout()
    manifest = json.loads(blob(json.loads((base / "index.json").read_text())["manifests"][0]))
    system = gzip.decompress(blob(manifest["layers"][0]))
    with tarfile.open(fileobj=io.BytesIO(system)) as files:
        bundle = files.extractfile(f"./{BUNDLE}").read() + roots.read_bytes()
    probes = [REPO / "test/cluster/https_probe.py", *(REPO / "test/credentials/guest").glob("*.*")]
    added = [entry(BUNDLE, bundle), *_node_entries(), *(entry(f"opt/{path.name}", path.read_bytes()) for path in probes)]
    return write_layout(folder, [system, tar_of(added)], json.loads(blob(manifest["config"]))["config"], level=0)
