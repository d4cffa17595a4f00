"""Bare systems with git, make, sudo and micromamba, and a user who may call sudo.

Each session has mount, PID and network namespaces and a /run of its own, so its mounts and processes end with it. Its network
either leads through slirp4netns to the caller's, or has no way out."""
import contextlib
import dataclasses
import os
import pathlib
import shutil
import signal
import subprocess
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "local"))
import under_systemd  # noqa: E402

from cluster import REPO, Mismatch, wait  # noqa: E402

USER, UID, CHECKOUT = "user", 54320, "/home/user/cocoon"
# The PATH is Debian's for a user, without /usr/sbin.
LOGIN = {"PATH": "/usr/local/bin:/usr/bin:/bin", "HOME": f"/home/{USER}", "USER": USER, "LANG": "C.UTF-8"}
# How the caller reaches package registries.
INHERITED_FILES = ("etc/hosts", "etc/pip.conf", "etc/conda/.condarc",
                   "usr/local/share/ca-certificates/*.crt")
INHERITED_VARIABLES = ("http_proxy", "https_proxy", "no_proxy", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY",
                       "PIP_INDEX_URL", "PIP_DEFAULT_TIMEOUT", "CONDA_CHANNEL_ALIAS")
INHERITED_APT = ("Acquire::http", "Acquire::https", "Acquire::Check-Valid-Until", "Acquire::Check-Date")

SLIRP_RESOLVER = "10.0.2.3"


@dataclasses.dataclass(frozen=True)
class System:
    name: str
    suite: str
    packages: str = ""
    changes: str = ""  # a script that runs in it once


DEBIAN_13 = System("debian-13", "trixie")
# Its libraries are too old for Cocoon and for Debian 13's programs. It has neither Python nor curl.
DEBIAN_11 = System("debian-11", "bullseye", ",ca-certificates,systemd,nftables,iptables")
# It has sqv instead of gpgv, and xz instead of dpkg-deb.
WITHOUT_APT = System("without-apt", "trixie", ",ca-certificates,curl,xz-utils", """
rm -r /usr/bin/apt* /usr/bin/dpkg* /usr/bin/perl* /usr/lib/apt /etc/apt /etc/dpkg /var/lib/apt /var/lib/dpkg /etc/debian_version
echo ID=other > /usr/lib/os-release""")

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
mount --make-rshared / # as systemd does
echo ready; read -r options || exit 0
"""
# This continues BOOT, after a line with the options for its cgroups. Its systemd has only the targets for a boot and a
# reboot, and cannot change the real machine.
SYSTEMD = r"""cd /lib/systemd; mkdir -p /run/lib/system/service.d; : > /var/tmp/units.log; ln -s /var/tmp/units.log /dev/console
find . -maxdepth 1 ! -type d ! -name systemd-shutdown -exec cp -at /run/lib {} +; cp /bin/true /run/lib/systemd-shutdown
cp system/{{sysinit,basic,local-fs,shutdown,umount,final,reboot}.target,systemd-reboot.service} /run/lib/system
printf '[Service]\nStandardOutput=append:/var/tmp/units.log\n' > /run/lib/system/service.d/log.conf
mount --bind /run/lib /lib/systemd; mount -t tmpfs empty /etc/systemd; cd /
mount --make-rprivate /proc; mount --bind /proc/sys/net /proc/sys/net; mount --rbind /proc/sys /proc/sys; mount -o remount,bind,ro /proc/sys
[ ! -w /proc/sys/kernel/core_pattern ]
exec unshare --cgroup sh -ec "$2" "$options"
"""


@contextlib.contextmanager
def uplink(pid):
    """slirp4netns ends when its standard input is closed."""
    with subprocess.Popen(["slirp4netns", "--configure", "--mtu=65520", "--disable-host-loopback", "--exit-fd=0", "--ready-fd=1",
                           str(pid), "eth0"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as slirp:
        if not slirp.stdout.read(1):
            raise Mismatch("connect the rig with slirp4netns")
        yield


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
    def __init__(self, folder, system):
        self.system, self.root, self.complete = system, folder / "root", folder / "complete"

    def create(self):
        """Unless an earlier run has."""
        if self.complete.exists():
            return
        if self.root.exists():
            raise Mismatch(f"{self.root} exists, but is not a complete rig; delete it, or choose another folder")
        subprocess.run(["unshare", "--mount", "mmdebstrap", "--variant=minbase", "--dpkgopt=force-unsafe-io",
                        f"--include=git,make,sudo{self.system.packages}", self.system.suite, self.root],
                       stdin=subprocess.DEVNULL, check=True)
        self.add_user()
        subprocess.run(["chroot", self.root, "sh", "-ec", self.system.changes], check=True)
        self.complete.touch()

    def add_user(self):
        subprocess.run(["chroot", self.root, "sh", "-ec", f"""useradd -m -u {UID} -s /bin/bash {USER}
                        echo '{USER} ALL=(ALL:ALL) NOPASSWD: ALL' > /etc/sudoers.d/{USER}
                        install -d -o {USER} -g {USER} {CHECKOUT}"""], check=True)
        if micromamba := shutil.which("micromamba"):
            shutil.copy(micromamba, self.root / "usr/local/bin")

    def inherit_configuration(self):
        for file in (file for pattern in INHERITED_FILES for file in pathlib.Path("/").glob(pattern)):
            copy = self.root / file.relative_to("/")
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.unlink(missing_ok=True)
            shutil.copyfile(file, copy)
        (self.root / "etc/resolv.conf").unlink()
        (self.root / "etc/resolv.conf").write_text(f"nameserver {SLIRP_RESOLVER}\n")
        if (self.root / "usr/sbin/update-ca-certificates").exists():
            subprocess.run(["chroot", self.root, "update-ca-certificates"], capture_output=True, check=True)
        if (self.root / "etc/apt").exists():
            (self.root / "etc/apt/apt.conf.d/90caller").write_bytes(
                subprocess.check_output(["apt-config", "dump", "--no-empty", *INHERITED_APT]))

    def check_out(self):
        """The caller's HEAD, with its history. What an earlier run has built stays."""
        subprocess.run(["git", "bundle", "create", "-q", self.root / "var/tmp/source", "HEAD"], cwd=REPO, check=True)
        with self.session(is_online=False) as session:
            session.output("git init -q -b main 2>&1; git fetch -q /var/tmp/source HEAD; git reset -q --hard FETCH_HEAD")

    @contextlib.contextmanager
    def session(self, is_online, has_systemd=False):
        """With systemd, the session ends with an orderly reboot, whose messages are in /var/tmp/units.log."""
        spaces = ["--mount", "--pid", "--uts", "--ipc", "--net"]
        script = ("" if is_online else DEAD_END) + BOOT + SYSTEMD
        with contextlib.ExitStack() as stack:
            cgroup, options = under_systemd.new_cgroup(stack) if has_systemd else (None, "")
            holder = stack.enter_context(subprocess.Popen(
                ["unshare", *spaces, "--kill-child", "bash", "-ec", script, "boot", self.root, under_systemd.INIT],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0))
            if not holder.stdout.readline():
                raise Mismatch("create the rig's namespaces")
            init = int(subprocess.check_output(["ps", "-o", "pid=", "--ppid", str(holder.pid)]))
            if is_online:
                stack.enter_context(uplink(init))
            inherited = {name: os.environ[name] for name in INHERITED_VARIABLES if is_online and name in os.environ}
            session = Session(["nsenter", f"--target={init}", *spaces, "--cgroup", "setpriv", f"--reuid={UID}", f"--regid={UID}",
                               "--init-groups"], LOGIN | inherited)
            if has_systemd:
                stack.callback(holder.kill)
                (cgroup / "cgroup.procs").write_text(str(init))
                holder.stdin.write(f"{options}\n".encode())
                session.enter[:0] = ["sh", "-ec", 'echo $$ > "$0/cgroup.procs"; exec "$@"', cgroup / "init.scope"]
                wait("systemd has started", 60, (cgroup / "init.scope").exists)
                wait("systemd has booted", 60, lambda: session.output("sudo systemctl is-active basic.target 2>&1"), 0.5)
            yield session
            if has_systemd:
                os.kill(init, signal.SIGRTMIN + 5)  # starts reboot.target
                holder.wait(600)
