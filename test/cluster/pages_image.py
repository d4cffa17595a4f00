"""An image with busybox and test/bench/pages.c, for guests that hold known pages."""
import pathlib
import subprocess
import tempfile

from cluster import REPO, Cluster
from oci_layout import entry, push, tar_of, write_layout
from plain_images import busybox_entries


def pages_layout(folder: pathlib.Path) -> pathlib.Path:
    """Writes the image's OCI layout into the folder."""
    program = folder / "pages"
    subprocess.run(["gcc", "-D_GNU_SOURCE", "-O2", "-static", "-s", "-o", program, REPO / "test/bench/pages.c"],
                   check=True)
    layer = tar_of([*busybox_entries(), entry("bin/pages", program.read_bytes(), mode=0o755)])
    return pathlib.Path(write_layout(folder / "layout", [layer], {"Cmd": ["sh"]}))


def push_pages_image(cluster: Cluster) -> str:
    """Returns its reference."""
    layout = pages_layout(pathlib.Path(tempfile.mkdtemp(dir=cluster.dir)))
    return str(push(layout, f"{cluster.oci_registry}/pages:latest"))
