"""Each function returns a folder in the cache. The first call downloads it, so make that one outside the rig."""
import fcntl
import functools
import hashlib
import os
import pathlib
import tempfile

from .shell import run

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "cocoon-dev"
# What a kubelet and kube-proxy need. It has no modprobe, ip, nft or Python.
HOST_RECIPE = ["--mode=chrootless", "--skip=check/chrootless", "--variant=extract",
               "--include=containerd,runc,containernetworking-plugins,iptables,mount,bash,coreutils", "bookworm"]


def host_root():
    """The packages are only unpacked, so this makes the links that their scripts would."""
    folder = CACHE / f"rig-host-{hashlib.sha256(repr(HOST_RECIPE).encode()).hexdigest()[:12]}"
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(f"{folder}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            with tempfile.TemporaryDirectory(dir=CACHE) as work:
                root = pathlib.Path(work, "root")
                run("mmdebstrap", *HOST_RECIPE, root)
                (root / "bin/sh").symlink_to("bash")
                for name in ("iptables", "iptables-save", "iptables-restore"):
                    (root / "usr/sbin" / name).symlink_to("xtables-nft-multi")
                root.rename(folder)
    return folder


@functools.cache
def kubernetes():
    return pathlib.Path(run("hack/kube", "build", "kubeadm", "kubelet", "kube-proxy"))


def helm():
    return pathlib.Path(run("hack/kube", "helm")).parent


@functools.cache
def virtual_environment():
    """It has the client's dependencies, and in wheels/ what pip needs to build the client."""
    folder = pathlib.Path(run("hack/python-client")).parents[1]
    if not any(folder.glob("wheels/flit_core*")):
        run(folder / "bin/pip", "-q", "download", "-d", folder / "wheels", "flit_core>=4.2,<5")
    return folder
