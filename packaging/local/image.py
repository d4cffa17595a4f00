"""What IMAGE names. An archive or a local image is read as the invoking user, whose Docker or Podman has it."""
import os
import pathlib
import re
import subprocess
import tempfile

from . import pool, registry
from .commands import Failure, say
from .data import Data

# Under its own name, the copy would replace a pushed image, or hide Docker Hub's from every set.
LOADED_NAME = f"pools/{pool.NAME}"
NOT_LOCAL = 3  # the plugin's exit status


def _archive(image: str) -> str:
    """The absolute path, if it is one. Other folders do not count: the checkout has one named python."""
    path = pathlib.Path(os.path.expanduser(image))
    return str(path.absolute()) if os.path.isfile(path) or os.path.isfile(path / "oci-layout") else ""


def check(image: str) -> None:
    is_name = re.fullmatch(r"\w[\w.:/@-]{0,511}", image, re.ASCII) and "://" not in image
    if image and not is_name and not _archive(image):
        raise Failure(f"IMAGE={image}: expected a container image such as python:3.13-slim, an existing archive, "
                      f"or {pool.DEFAULT}")


def may_be_local(image: str) -> bool:
    """A name with a digest, or with a registry on loopback, means what that registry has."""
    if image in ("", pool.DEFAULT):
        return False
    return bool(_archive(image)) or not ("@" in image or re.match(r"(localhost:\d+|127\.[\d.:]+)/", image))


def load(data: Data, image: str) -> str:
    """Returns the name for the pool: that of the copy, with its digest, or `image` if this machine does not have it."""
    archive = _archive(image)
    variables = {"KUBECONFIG": f"{data.user}/kubeconfig", "OCI_REGISTRY": registry.snapshots(data),
                 "DOCKER_AUTH_CONFIG": (data.user / "registry.json").read_text()}
    say(f"Loading {image}" if archive else f"Looking for {image} in Docker and Podman")
    name = f"{registry.snapshots(data)}/{LOADED_NAME}"
    with tempfile.TemporaryDirectory() as empty:
        done = subprocess.run([data.bin / "kubectl-cocoon", "image", "load", archive or image, name], cwd=empty,
                              env=os.environ | variables, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              errors="replace", check=False)
    if not done.returncode:
        return done.stdout.strip()
    reason = done.stderr.strip()[-2000:]
    if archive or done.returncode != NOT_LOCAL:
        raise Failure(f"load {image}: {reason}\nCocoon is up, and the pool is unchanged.")
    # The last line is the plugin's error. Those before it warn of an engine that does not respond.
    say("\n".join([*reason.splitlines()[:-1], f"  It was not found there, so the pool takes {image} from its registry."]))
    return image
