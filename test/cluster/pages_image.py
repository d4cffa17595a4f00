"""An image with busybox and test/bench/pages.c, for guests that hold known pages."""
import pathlib
import subprocess
import tempfile

from cluster import REPO, Cluster
from oci_layout import entry, push, tar_of, write_layout
from plain_images import busybox_entries


def push_pages_image(cluster: Cluster) -> str:
    """Returns its reference."""
    folder = pathlib.Path(tempfile.mkdtemp(dir=cluster.dir))
    program = folder / "pages"
    subprocess.run(["gcc", "-D_GNU_SOURCE", "-O2", "-static", "-s", "-o", program, REPO / "test/bench/pages.c"],
                   check=True)
    layer = tar_of([*busybox_entries(), entry("bin/pages", program.read_bytes(), mode=0o755)])
    layout = write_layout(folder / "layout", [layer], {"Cmd": ["sh"]})
    return str(push(layout, f"{cluster.oci_registry}/pages:latest"))
