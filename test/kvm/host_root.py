"""The files of the test's KVM host: Debian 13's QEMU and what cocoon-qemu needs. They are unpacked once and cached."""
import hashlib
import os
import pathlib
import subprocess
import sys
import tempfile

SUITE = "trixie"
PACKAGES = ["base-files", "busybox-static", "coreutils", "dash", "e2fsprogs", "iproute2", "libcurl4t64", "libev4t64",
            "libjansson4", "libyaml-0-2", "qemu-system-x86", "squashfs-tools-ng"]


def kernel() -> pathlib.Path:
    """The folder with Debian's kernel and its modules."""
    program = pathlib.Path(__file__).resolve().parents[2] / "hack/boot-layer"
    return pathlib.Path(subprocess.check_output([program, "--kernel"], text=True).strip())


def cached(more_packages: tuple[str, ...] = ()) -> pathlib.Path:
    packages = [*PACKAGES, *more_packages]
    digest = hashlib.sha256(repr((SUITE, packages)).encode()).hexdigest()[:12]
    cache = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "cocoon-dev"
    folder = cache / f"kvm-host-{digest}"
    if not folder.exists():
        print(f"unpacking the host's packages into {folder}, once", flush=True)
        cache.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=cache) as work:
            root = pathlib.Path(work, "root")
            # No script of a package runs, so this needs no root.
            done = subprocess.run(["mmdebstrap", "--mode=chrootless", "--skip=check/chrootless", "--variant=extract",
                                   "--arch=amd64", "--include=" + ",".join(packages), SUITE, root],
                                  stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
            if done.returncode:
                sys.exit(f"unpack the host's packages:\n{done.stderr[-2000:]}")
            root.rename(folder)
    return folder
