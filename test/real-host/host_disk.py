"""The disk of the test's VM host: Debian with the packages of docs/reference/cocoon-cli.md. It is built once and cached."""
import hashlib
import os
import pathlib
import shutil
import subprocess
import tempfile

from cluster import Mismatch

SUITE = "trixie"
BASE_PACKAGES = ["linux-image-cloud-amd64", "systemd-sysv", "udev", "dbus", "kmod", "iproute2", "procps", "openssh-server",
                 "libcurl4t64", "python3"]
ADDRESS = "10.91.0.2"
# No gateway and no name server: the host reaches only the test's network namespace.
NETWORK = f"[Match]\nName=eth0\n[Network]\nAddress={ADDRESS}/24\nLinkLocalAddressing=no\n"


def build(folder: pathlib.Path, packages: list[str]) -> None:
    def run(*words) -> None:
        done = subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        if done.returncode:
            raise Mismatch(f"build the host's disk: {' '.join(map(str, words))}:\n{done.stdout[-2000:]}")

    root = folder / "root"
    # In a mount namespace of its own, so that an interrupted build leaves no /dev mounted in a folder that is then deleted.
    run("unshare", "--mount", "mmdebstrap", "--variant=essential", "--dpkgopt=force-unsafe-io",
        "--include=" + ",".join(packages), SUITE, root)
    run("chroot", root, "systemctl", "enable", "systemd-networkd")
    (root / "etc/systemd/network/uplink.network").write_text(NETWORK)
    (root / "etc/hostname").write_text("real-host\n")
    (root / "etc/resolv.conf").write_text("")
    run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "key")
    run("install", "-D", "-m", "600", folder / "key.pub", root / "root/.ssh/authorized_keys")
    (folder / "known_hosts").write_text(f"{ADDRESS} " + (root / "etc/ssh/ssh_host_ed25519_key.pub").read_text())
    for name in ("vmlinuz", "initrd.img"):
        shutil.copy(next((root / "boot").glob(name + "-*")), folder / name)
    run("mkfs.ext4", "-q", "-d", root, folder / "disk", "100G")
    shutil.rmtree(root)


def cached(documented_packages: list[str]) -> pathlib.Path:
    """A folder with `disk` (sparse), `vmlinuz`, `initrd.img`, and `key` and `known_hosts` for SSH."""
    packages = sorted({*BASE_PACKAGES, *documented_packages})
    digest = hashlib.sha256(repr((SUITE, packages, NETWORK)).encode()).hexdigest()[:12]
    cache = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "cocoon-dev"
    folder = cache / f"real-host-{digest}"
    if not folder.exists():
        print(f"building the host's disk in {folder}: a few minutes, once", flush=True)
        cache.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=cache) as work:
            new = pathlib.Path(work) / "new"
            new.mkdir()
            build(new, packages)
            new.rename(folder)
    return folder
