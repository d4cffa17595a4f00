"""The image of the pool that `make up` creates."""
import subprocess

from cluster import REPO


def default_layout() -> str:
    """Its cached OCI layout. The first call needs the machine's own network."""
    return subprocess.check_output([REPO / "hack/default-image"], text=True).strip()
