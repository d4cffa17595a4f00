"""The rig as the machine sees it: one cgroup, and namespaces that hold all its files, mounts and network devices.

It lives as long as a pipe from the process that started it, so it also ends when that process is killed."""
import contextlib
import os
import pathlib
import shutil
import subprocess
import sys

from cluster import REPO, Mismatch

from . import downloads, services
from .shell import FOLDER, SCRIPTS

INHERITED = ("LANG", "SUDO_UID", "E2E_PATIENCE", "IMAGE_MIB_MAX", "KUBE_VERSION", "KUBEBUILDER_ASSETS")
# What a kubelet, kube-proxy or a network plugin may write. The last three show a write in the wrong network namespace.
SETTINGS = ("vm/overcommit_*", "vm/panic_on_oom", "kernel/panic*", "kernel/keys/*", "kernel/hostname", "fs/inotify/*",
            "net/netfilter/nf_conntrack_max", "net/netfilter/nf_conntrack_buckets",
            "net/ipv4/ip_forward", "net/ipv4/conf/all/*", "net/bridge/*")


def cgroup_root():
    return next((path for path in map(pathlib.Path, ("/sys/fs/cgroup", "/sys/fs/cgroup/unified"))
                 if os.access(path / "cgroup.subtree_control", os.W_OK)), None)


def why_not():
    """What keeps the rig from running on this machine, or None."""
    if os.geteuid():
        return "it needs root"
    if not cgroup_root():
        return "it needs a writable cgroup v2 hierarchy"
    if not os.path.exists("/proc/sys/net/bridge"):
        return "it loads no kernel module, so run modprobe br_netfilter"
    for program in ("buildah", "skopeo", "mmdebstrap", "etcd", "docker-registry"):
        if not shutil.which(program):
            return f"{program} is missing (hack/deps e2e)"
    probe = subprocess.run(["unshare", "--net", "--mount", "--pid", "--fork", "ip", "link", "add", "type", "veth"],
                           capture_output=True, text=True, check=False)
    return f"it needs namespaces and veth devices: {probe.stderr.strip()}" if probe.returncode else None


def kernel_settings():
    return {(str(file), file.read_text()) for pattern in SETTINGS for file in pathlib.Path("/proc/sys").glob(pattern)}


def environment():
    """That of an administrator who has done what the README asks for. It has none of the caller's logins and proxies."""
    venv = downloads.virtual_environment()
    return {name: os.environ[name] for name in INHERITED if name in os.environ} | {
        "PATH": f"{venv}/bin:{downloads.kubernetes()}:{downloads.helm()}:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        "HOME": f"{FOLDER}/home", "TMPDIR": f"{FOLDER}/tmp", "KUBECONFIG": f"{FOLDER}/kubeconfig",
        "XDG_CACHE_HOME": str(downloads.CACHE.parent), "GIT_CONFIG_GLOBAL": str(pathlib.Path.home() / ".gitconfig"),
        "VIRTUAL_ENV": str(venv), "PIP_NO_INDEX": "1", "PIP_NO_CACHE_DIR": "1", "PIP_FIND_LINKS": f"{venv}/wheels",
        "PYTHONDONTWRITEBYTECODE": "1", "GOGC": "400",
        "REGISTRY": f"{services.REGISTRY}/acme", "LOGIN": services.LOGIN, "NODES": f"{services.LAN}.0/24"}


class Rig:
    def __init__(self, pid):
        """pid: that of the rig's first process."""
        self.pid, self.cgroup = pid, pathlib.Path(f"/proc/{pid}/root/sys/fs/cgroup")
        if not os.path.exists(f"/proc/{pid}/root{FOLDER}"):
            raise Mismatch(f"process {pid} is not part of a running rig")

    def call(self, *words):
        """Runs a program inside, and returns its exit status."""
        return subprocess.call(["sh", "-ec", 'echo 0 > "$0"; exec "$@"', self.cgroup / "cgroup.procs",
                                "nsenter", f"--target={self.pid}", "--net", "--mount", "--pid", "--uts", "--ipc", "--cgroup",
                                "env", f"--chdir={REPO}", *words], env=environment(), umask=0o022)


def cgroup_of(owner):
    """Of the rig that the process with this pid has started."""
    return cgroup_root() / f"cocoon-rig-{owner}"


@contextlib.contextmanager
def running():
    """Yields a new Rig without hosts. Its session is its own, so a signal to the caller's group does not stop the cleanup."""
    downloads.host_root()
    words = ["unshare", "--net", SCRIPTS / "confine", cgroup_of(os.getpid()), sys.executable, "-m", "rig.services"]
    keeper = subprocess.Popen(words, cwd=SCRIPTS.parent, env=environment(), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              start_new_session=True, umask=0o022)
    try:
        if not (pid := keeper.stdout.readline()):
            raise Mismatch("the rig's services did not start")
        yield Rig(int(pid))
    finally:
        keeper.communicate()
