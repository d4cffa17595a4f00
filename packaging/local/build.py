"""Compiles and downloads what the installation lacks, in parallel and as the invoking user."""
import concurrent.futures
import fcntl
import hashlib
import os
import pathlib
import shutil
import time
from collections.abc import Callable

from . import pool
from .commands import NETWORK_VARIABLES, REPO, Failure, run, say, succeeds
from .data import Data, read

OURS = ("vk-cocoon", "cocoon-operator", "kubectl-cocoon", "cocoon-image", "cocoon-guest", "cocoon-qemu")
KUBERNETES = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl")
DEBIAN = {"etcd": "etcd-server", "docker-registry": "docker-registry"}
SOURCES = ("vk-cocoon", "cocoon-operator", "kubectl-cocoon", "libcocoon-common", "charts", "python/cocoon_sandbox", "Makefile",
           "hack/boot-layer", "hack/initramfs.py", "hack/python-client", "packaging/local/chart.py", "packaging/local/programs.py",
           "packaging/local/portable.py", "packaging/completions",
           "hack/e2b-server", "hack/python-e2b", "hack/python-env", "python/e2b.lock", "python/pyproject.toml",
           ".python-version", "hack/default-image", "packaging/interpreter")
# Paths by the name of a program, "boot-layer", "python", "e2b", "image" or "POOL-image"; and the digest of the
# "sources". Absent means installed.
Parts = dict[str, str]


def as_root() -> list[str]:
    if not os.geteuid():
        return []
    if not shutil.which("sudo"):
        raise Failure("VMs and their network need root; install sudo, or run this as root")
    return ["sudo", f"--preserve-env={','.join(NETWORK_VARIABLES)}"]


def _sources_digest() -> str:
    digest = hashlib.sha256()
    for file in sorted(file for name in SOURCES for file in (REPO / name, *(REPO / name).rglob("*"))):
        if file.is_file() and file.suffix != ".pyc":
            digest.update(bytes(file.relative_to(REPO)) + hashlib.sha256(file.read_bytes()).digest())
    return digest.hexdigest()


def _compile(folder: str) -> Parts:
    # A pause starts cocoon-qemu a dozen times, and the static program, which hosts get too, starts three times as fast.
    targets = {name: f"{folder}/{name}" for name in OURS} | {"cocoon-qemu": f"{folder}/cocoon-qemu-static",
                                                            "boot-layer": f"{folder}/boot-layer.tar"}
    run("make", f"-j{len(os.sched_getaffinity(0))}", *targets.values(), cwd=REPO)
    return {name: str(REPO / target) for name, target in targets.items()}


def _kernel() -> Parts:
    run(REPO / "hack/boot-layer", "--kernel")
    return {}


def _kubernetes() -> Parts:
    folder = run(REPO / "hack/kube", "build")
    return {name: f"{folder}/{name}" for name in KUBERNETES} | {"helm": run(REPO / "hack/kube", "helm")}


def _e2b_server(folder: str) -> Parts:
    server = REPO / folder / "e2b-server"
    shutil.rmtree(server, ignore_errors=True)
    run(REPO / "hack/e2b-server", server)
    return {"e2b": str(server)}


def _e2b_images() -> Parts:
    return {f"{name}-image": run(*as_root(), REPO / "hack/default-image", recipe)
            for name, recipe in (("base", "base"), ("code-interpreter-v1", "interpreter"))}


def _unpack(program: str, folder: pathlib.Path) -> str:
    """Installing the package would enable a system service, and the registry's listens on all addresses."""
    path = folder / "usr/bin" / program
    if path.exists() and not any(folder.glob("*.deb")):
        return str(path)
    folder.mkdir(parents=True, exist_ok=True)
    if not succeeds("env", "-C", folder, "apt-get", "download", DEBIAN[program]):
        run(*as_root(), "apt-get", "update")
        run("apt-get", "download", DEBIAN[program], cwd=folder)
    for package in folder.glob("*.deb"):
        run("dpkg-deb", "--extract", package, folder)
        package.unlink()
    return str(path)


def _packages(data: Data, folder: str, runtime: str) -> Parts:
    run(REPO / "hack/deps", "up-qemu" if runtime == "qemu" else "up")
    return {name: shutil.which(name) or _unpack(name, REPO / folder / "packages") for name in DEBIAN if not (data.bin / name).exists()}


def _run_all(jobs: dict[str, Callable[[], Parts]]) -> Parts:
    parts: Parts = {}
    begun = time.monotonic()
    say(f"Preparing {', '.join(jobs)}")
    with concurrent.futures.ThreadPoolExecutor(len(jobs)) as executor:
        pending = {executor.submit(job): name for name, job in jobs.items()}
        while pending:
            done = concurrent.futures.wait(pending, 20, concurrent.futures.FIRST_COMPLETED).done
            for future in done:
                say(f"  {pending.pop(future)}: {'failed' if future.exception() else 'done'} ({time.monotonic() - begun:.0f} s)")
                parts |= future.result()
            if not done:
                say(f"  waiting for {', '.join(pending.values())} ({time.monotonic() - begun:.0f} s)")
    return parts


def missing_parts(data: Data, folder: str, image: str, wants_e2b: bool = False, runtime: str = "qemu") -> Parts:
    """`folder` is the Makefile's BUILD. Servers of other projects are never replaced, since their data depends on their version."""
    sources = _sources_digest()
    jobs: dict[str, Callable[[], Parts]] = {"packages": lambda: _packages(data, folder, runtime)}
    if sources != data.state.sources:
        jobs |= {"Cocoon's programs": lambda: _compile(folder), "the guests' kernel": _kernel}
    if sources != data.state.sources or not (data.client / "bin/python").exists():
        jobs["the Python client"] = lambda: {"python": run(REPO / "hack/python-client")}
    if not all((data.bin / name).exists() for name in (*KUBERNETES, "helm")):
        jobs["Kubernetes"] = _kubernetes
    if not data.state.default_image and (image == pool.DEFAULT or not (image or data.state.has_pool)):
        jobs["the default image"] = lambda: {"image": run(*as_root(), REPO / "hack/default-image")}
    if wants_e2b and read(data.e2b / "version") != sources:
        jobs["the server for E2B's SDKs"] = lambda: _e2b_server(folder)
        jobs["the images for E2B's SDKs"] = _e2b_images
    run(*as_root(), "true")  # asks for the password before several jobs do
    with open(REPO / "Makefile") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # two builds in one checkout would overwrite each other's files
        return _run_all(jobs) | {"sources": sources}
