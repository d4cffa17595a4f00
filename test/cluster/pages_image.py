"""An image with busybox, test/bench/pages.c and test/vm/reread.c, for guests that hold known pages."""
import pathlib
import subprocess
import tempfile

from cluster import REPO, Cluster
from oci_layout import entry, push, tar_of, write_layout
from plain_images import busybox_entries


def pages_layout(folder: pathlib.Path) -> pathlib.Path:
    """Writes the image's OCI layout into the folder."""
    programs = []
    for source in (REPO / "test/bench/pages.c", REPO / "test/vm/reread.c"):
        subprocess.run(["gcc", "-D_GNU_SOURCE", "-O2", "-static", "-s", "-o", folder / source.stem, source], check=True)
        programs.append(entry(f"bin/{source.stem}", (folder / source.stem).read_bytes(), mode=0o755))
    layer = tar_of([*busybox_entries(), *programs])
    return pathlib.Path(write_layout(folder / "layout", [layer], {"Cmd": ["sh"]}))


def push_pages_image(cluster: Cluster) -> str:
    """Returns its reference."""
    layout = pages_layout(pathlib.Path(tempfile.mkdtemp(dir=cluster.dir)))
    return str(push(layout, f"{cluster.oci_registry}/pages:latest"))
