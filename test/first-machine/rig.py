"""A bare Debian 13 with git, make, sudo and micromamba, and a user who may call sudo.

Each session has mount and PID namespaces and a /run of its own, so its mounts and processes end with it. A session
either shares the caller's network and cannot configure it, or has a network without a way out."""
import contextlib
import os
import pathlib
import shutil
import subprocess
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cluster import REPO, Mismatch  # noqa: E402

USER, UID, CHECKOUT = "user", 54320, "/home/user/cocoon"
# The PATH is Debian's for a user, without /usr/sbin.
LOGIN = {"PATH": "/usr/local/bin:/usr/bin:/bin", "HOME": f"/home/{USER}", "USER": USER, "LANG": "C.UTF-8"}
# How the caller reaches package registries.
INHERITED_FILES = ("etc/resolv.conf", "etc/hosts", "etc/pip.conf", "etc/conda/.condarc",
                   "usr/local/share/ca-certificates/*.crt")
INHERITED_VARIABLES = ("http_proxy", "https_proxy", "no_proxy", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY",
                       "PIP_INDEX_URL", "PIP_DEFAULT_TIMEOUT", "CONDA_CHANNEL_ALIAS")
INHERITED_APT = ("Acquire::http", "Acquire::https", "Acquire::Check-Valid-Until", "Acquire::Check-Date")

# An uplink whose other end has no address, and drops everything.
DEAD_END = """ip link set lo up; ip link add eth0 type veth peer name nowhere; ip link set nowhere up
ip address add 192.168.50.2/24 dev eth0; ip link set eth0 up; ip route add default via 192.168.50.1
"""
# The kernel refuses user namespaces after a chroot, but not after pivot_root. As process 1, bash reaps orphans.
BOOT = """mount --bind "$1" "$1"; cd "$1"
mount -t proc proc proc; mount -t sysfs -o ro sys sys; mount -t tmpfs -o mode=755 run run
mount -t tmpfs -o mode=755 dev dev; mkdir -m 1777 dev/shm run/lock; mkdir dev/pts dev/net
for name in null zero full random urandom tty kvm net/tun fd stdin stdout stderr; do
    [ ! -e /dev/$name ] || cp -a /dev/$name dev/$name
done
chmod 666 dev/net/tun # as udev does
mount -t devpts -o newinstance,ptmxmode=666 pts dev/pts; ln -s pts/ptmx dev/ptmx
hostname localhost
pivot_root . mnt; hash -r; umount -l /mnt
echo ready; cat; exit
"""


class Session:
    def __init__(self, enter, env):
        self.enter, self.env = enter, env

    def words(self, script):
        return [*self.enter, "env", "-i", "-C", CHECKOUT, *(f"{name}={value}" for name, value in self.env.items()),
                "bash", "-e", "-o", "pipefail", "-c", script]

    def run(self, script):
        """As the user, in the checkout. The output goes to ours."""
        print(f"$ {script}", flush=True)
        if status := subprocess.call(self.words(script), stdin=subprocess.DEVNULL):
            raise Mismatch(f"{script}: exit {status}")

    def output(self, script):
        return subprocess.check_output(self.words(script), stdin=subprocess.DEVNULL, text=True).strip()


class Rig:
    def __init__(self, folder):
        self.root, self.complete = folder / "root", folder / "complete"

    def create(self):
        """Unless an earlier run has."""
        if self.complete.exists():
            return
        if self.root.exists():
            raise Mismatch(f"{self.root} exists, but is not a complete rig; delete it, or choose another folder")
        subprocess.run(["unshare", "--mount", "mmdebstrap", "--variant=minbase", "--include=git,make,sudo",
                        "--dpkgopt=force-unsafe-io", "trixie", self.root], stdin=subprocess.DEVNULL, check=True)
        self.add_user()

    def add_user(self):
        subprocess.run(["chroot", self.root, "sh", "-ec", f"""useradd -m -u {UID} -s /bin/bash {USER}
                        echo '{USER} ALL=(ALL:ALL) NOPASSWD: ALL' > /etc/sudoers.d/{USER}
                        install -d -o {USER} -g {USER} {CHECKOUT}"""], check=True)
        if micromamba := shutil.which("micromamba"):
            shutil.copy(micromamba, self.root / "usr/local/bin")
        self.complete.touch()

    def inherit_configuration(self):
        for file in (file for pattern in INHERITED_FILES for file in pathlib.Path("/").glob(pattern)):
            copy = self.root / file.relative_to("/")
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.unlink(missing_ok=True)
            shutil.copyfile(file, copy)
        (self.root / "etc/apt/apt.conf.d/90caller").write_bytes(
            subprocess.check_output(["apt-config", "dump", "--no-empty", *INHERITED_APT]))

    def check_out(self):
        """The caller's HEAD, with its history. What an earlier run has built stays."""
        subprocess.run(["git", "bundle", "create", "-q", self.root / "var/tmp/source", "HEAD"], cwd=REPO, check=True)
        with self.session(is_online=False) as session:
            session.output("git init -q -b main 2>&1; git fetch -q /var/tmp/source HEAD; git reset --hard FETCH_HEAD")

    @contextlib.contextmanager
    def session(self, is_online):
        spaces = ["--mount", "--pid", "--uts", "--ipc", *([] if is_online else ["--net"])]
        boot = ["unshare", *spaces, "--kill-child", "bash", "-ec", BOOT if is_online else DEAD_END + BOOT]
        with subprocess.Popen([*boot, "boot", self.root], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
            if not holder.stdout.readline():
                raise Mismatch("create the rig's namespaces")
            init = int(subprocess.check_output(["ps", "-o", "pid=", "--ppid", str(holder.pid)]))
            inherited = {name: os.environ[name] for name in INHERITED_VARIABLES if is_online and name in os.environ}
            yield Session(["nsenter", f"--target={init}", *spaces, "setpriv", f"--reuid={UID}", f"--regid={UID}",
                           "--init-groups", *(["--bounding-set=-net_admin"] if is_online else [])], LOGIN | inherited)
