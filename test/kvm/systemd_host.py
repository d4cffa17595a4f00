"""An emulated host whose process 1 is systemd, with a read-only root. Its network leads only to the caller's namespace.

A stand-in for the kubelet and the container runtime keeps the agent running in a scope and in namespaces of its own."""
import pathlib
import re
import shlex

from cluster import Mismatch, wait
from kvm_host import COMMAND_SECONDS, MOUNT_DISKS, SERVE, KvmHost

# runc gives its scopes no default dependencies, so a shutdown ends their processes only with all others, at its very end.
LIKE_RUNC = "-p DefaultDependencies=no"
# A scope that systemd stops as soon as it may, and whose time limit no save can meet.
STOPPED_AT_ONCE = "-p TimeoutStopSec=1ms"

# It starts the agent again at once, also during a shutdown, when only a scope like runc's can still be created.
KUBELET = f"""set -a; . /home/agent.env; . /home/container.env
while :; do
    systemd-run --quiet --collect --scope --slice=-.slice --unit=container-$(cat /proc/sys/kernel/random/uuid) $SCOPE \\
        unshare --mount --cgroup $AGENT
    systemctl is-system-running > /dev/null || SCOPE='{LIKE_RUNC}'
    sleep 1
done
"""
SERVICE = "[Service]\nEnvironmentFile=/home/runtime.env\nExecStart=/bin/busybox sh /home/{}\n"
UNITS = {
    "default.target": "[Unit]\nRequires=basic.target\nWants=commands.service kubelet.service\nAllowIsolate=yes\n",
    "commands.service": "[Unit]\nAfter=network.service\n" + SERVICE.format("commands"),
    "network.service": "[Unit]\nWants=network.target\nBefore=network.target\n" + SERVICE.format("network")
                       + "Type=oneshot\nRemainAfterExit=yes\nExecStop=/bin/ip link set eth0 down\n",
    "kubelet.service": "[Unit]\nWants=network.service\nAfter=network.service\n" + SERVICE.format("kubelet") + "KillMode=process\n",
    "service.d/log.conf": "[Service]\nStandardOutput=append:/home/log\n",
}
INIT = MOUNT_DISKS + """cd /host
/busybox cp -r home/units/. etc/systemd/system
/busybox cp usr/share/base-passwd/passwd.master etc/passwd
/busybox cp usr/share/base-passwd/group.master etc/group
/busybox rm -rf usr/lib/systemd/system/sysinit.target.wants usr/lib/systemd/system-generators
echo 0123456789abcdef0123456789abcdef > etc/machine-id
/busybox mount -t tmpfs none tmp
/busybox mount -t ext4 -o remount,ro /dev/vda /host
exec /busybox switch_root /host /usr/lib/systemd/systemd --log-target=kmsg
"""
NETWORK = """ip link set lo up; ip link set eth0 up; ip address add 10.0.2.15/24 dev eth0
for port in {ports}; do busybox nc -ll -p $port -e busybox nc 10.0.2.2 $port & done
"""


def assignments(variables: dict[str, str]) -> str:
    return "".join(f"{name}={shlex.quote(value)}\n" for name, value in variables.items())


class SystemdHost(KvmHost):
    init, modules = INIT, (*KvmHost.modules, "virtio_net")
    more_packages = ("base-passwd", "ca-certificates", "grep", "haproxy", "mount", "systemd", "systemd-sysv", "util-linux")
    more_devices = ("-netdev", "user,id=uplink", "-device", "virtio-net-pci,netdev=uplink,romfile=")

    def __init__(self, directory: pathlib.Path, home: pathlib.Path, ports: list[int]) -> None:
        """home: has runtime.env, and for the agent also agent.env and container.env.
        ports: on the caller's loopback address, which the host then has on its own."""
        files = {"commands": SERVE, "kubelet": KUBELET, "network": NETWORK.format(ports=" ".join(map(str, ports))),
                 **{f"units/{name}": text for name, text in UNITS.items()}}
        for name, text in files.items():
            (home / name).parent.mkdir(parents=True, exist_ok=True)
            (home / name).write_text(text)
        self.add_libraries(home)
        super().__init__(directory, home)

    def shut_down(self, verb: str) -> None:
        """verb: reboot or poweroff. The emulator exits after either."""
        try:
            self.run(f": > /home/log; systemctl {verb}")
        except (Mismatch, ConnectionError) as error:
            if isinstance(error, Mismatch) and "the host has ended" not in str(error):
                raise
        wait(f"the {verb}", COMMAND_SECONDS, lambda: self.qemu.poll() is not None, 1)
        if not re.search(r"reboot: (Restarting system|Power down)", self._console()):
            raise Mismatch(f"the {verb} was not orderly: {self._console()[-3000:]}")
