"""The pool code-interpreter-v1 for cases. Simulated guests get its service and packages, for this machine's Python."""
import atexit
import functools
import json
import pathlib
import shutil
import subprocess
import sys
import tempfile

from cases import PATIENCE
from claims import cocoonpool, pools_of
from cluster import REPO, wait
from oci_layout import push

sys.path.append(str(REPO / "packaging"))
from local import pool  # noqa: E402
from local.data import Data  # noqa: E402

SOURCE = REPO / "packaging/interpreter"
POOL = pool.interpreter(Data("/nonexistent"))
START = "mkdir -p /opt /home/user; ln -sfn /usr/local/cocoon-cells /opt/cocoon-cells; cd /home/user; exec /opt/cocoon-cells/serve"


@functools.cache
def layout():
    """The first call needs the machine's own network, as does that of packages()."""
    return pathlib.Path(subprocess.check_output([REPO / "hack/default-image", "interpreter"], text=True).strip())


def packages():
    folder = subprocess.check_output([REPO / "hack/python-env", "interpreter", "--python", "/usr/bin/python3", "--no-deps",
                                      "-r", SOURCE / "requirements.txt"], text=True).strip()
    return next(pathlib.Path(folder).parent.glob("lib/*/site-packages"))


def extend_usr():
    """Simulated guests see /usr. The caller must have its own mount namespace."""
    found = packages()
    layer = pathlib.Path(tempfile.mkdtemp(dir=found.parents[3]))
    atexit.register(shutil.rmtree, layer)
    layer.chmod(0o755)
    service, libraries, bash = (layer / "local" / name for name in (
        "cocoon-cells", f"lib/{found.parent.name}", "share/jupyter/kernels/bash"))
    shutil.copytree(SOURCE, service)
    libraries.mkdir(parents=True)
    bash.mkdir(parents=True)
    (bash / "kernel.json").write_text(json.dumps({
        "argv": ["python3", "-m", "bash_kernel", "-f", "{connection_file}"], "display_name": "Bash", "language": "bash"}))
    for words in (["cp", "-al", found, libraries / "dist-packages"],
                  ["cc", "-D_GNU_SOURCE", "-o", service / "relay", SOURCE / "relay.c"],
                  ["mount", "-t", "overlay", "-o", f"lowerdir={layer}:/usr", "overlay", "/usr"]):
        subprocess.run(words, check=True)


def create_pool(case, replicas=0):
    """Returns its path when it is full."""
    cluster, path = case.cluster, f"{pools_of(case)}/{POOL.name}"
    agent = ({"image": push(layout(), f"{cluster.source_address}/code-interpreter:latest"), **POOL.agent} if cluster.is_real
             else {"command": ["sh", "-c", START], "readinessProbe": POOL.agent["readinessProbe"]})
    case.api.must("POST", pools_of(case), cocoonpool(case, POOL.name, {"agent": agent}, replicas=replicas))
    case.stack.callback(case.api.call, "DELETE", path)
    wait("the pool is full", 15 * PATIENCE, lambda: case.api.get(path).get("status", {}).get("readyReplicas", 0) == replicas)
    return path
