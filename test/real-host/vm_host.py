"""The VM host of the test: a QEMU machine with KVM inside, whose only link is a TAP device in the test's network namespace.

It is a machine of its own also where this one has KVM, so that preparing it changes nothing here."""
import json
import os
import pathlib
import shlex
import subprocess

from cluster import Daemon, Mismatch, wait
from host_disk import ADDRESS

CLUSTER_ADDRESS = "10.91.0.1"
GUEST_SUBNET = "10.90.1.0/24"  # as in docs/reference/cocoon-cli.md
GUEST_GATEWAY = "10.90.1.1"
PATIENCE = 600


def has_nested_kvm() -> bool:
    switches = [pathlib.Path(f"/sys/module/{module}/parameters/nested") for module in ("kvm_intel", "kvm_amd")]
    return os.access("/dev/kvm", os.R_OK | os.W_OK) and any(s.exists() and s.read_text()[0] in "Y1" for s in switches)


def create_link() -> None:
    for command in ("tuntap add uplink mode tap", f"addr add {CLUSTER_ADDRESS}/24 dev uplink", "link set uplink up",
                    f"route add {GUEST_SUBNET} via {ADDRESS}"):
        subprocess.run(["ip", *command.split()], check=True)


class Host:
    def __init__(self, directory: pathlib.Path):
        self.dir = directory
        self.qemu = None

    def start(self, disk: pathlib.Path, is_emulated: bool, may_reboot: bool = False) -> None:
        (self.dir / "ssh_config").write_text(
            f'Host host\nHostName {ADDRESS}\nUser root\nIdentityFile "{disk}/key"\nIdentitiesOnly yes\nBatchMode yes\n'
            f'UserKnownHostsFile "{disk}/known_hosts"\nConnectTimeout 60\nServerAliveInterval 60\nLogLevel ERROR\n'
            f"ControlMaster auto\nControlPath {self.dir}/ssh\nControlPersist 600\n")
        # QEMU emulates AMD's virtualization extensions, but not Intel's. For this processor family Linux turns on few
        # mitigations of speculative execution, which are very slow to emulate. With two emulated processors, one
        # sometimes stops taking interrupts.
        processor = "-accel tcg -smp 1 -cpu EPYC,family=18,+svm,+npt" if is_emulated else "-accel kvm -smp 2 -cpu host"
        self.qemu = Daemon("qemu", [
            "qemu-system-x86_64", *processor.split(), "-M", "q35", "-m", "6G", "-nodefaults", *([] if may_reboot else ["-no-reboot"]),
            "-display", "none", "-serial", f"file:{self.dir}/console.log", "-device", "virtio-rng-pci",
            "-kernel", disk / "vmlinuz", "-initrd", disk / "initrd.img",
            "-append", "root=/dev/vda rw rootflags=noinit_itable console=ttyS0 net.ifnames=0 mitigations=off panic=1",
            "-drive", f"file={disk}/disk,format=raw,if=virtio,snapshot=on",
            "-netdev", "tap,id=uplink,ifname=uplink,script=no,downscript=no", "-device", "virtio-net-pci,netdev=uplink,romfile=",
        ], dict(os.environ, TMPDIR=str(self.dir)), self.dir / "qemu.log").start()
        wait("the host accepts SSH", PATIENCE, lambda: not self.qemu.alive() or self.run("echo up"), 2)
        if not self.qemu.alive():
            raise Mismatch(f"QEMU has ended; see {self.dir}/console.log\n{self.qemu.log_tail()}")
        wait("the host has /dev/kvm (EMULATE=1 does without this machine's KVM)", 60, lambda: self.run("ls /dev/kvm"), 1)

    def stop(self) -> None:
        if self.qemu:
            subprocess.run(["ssh", "-F", self.dir / "ssh_config", "-O", "exit", "host"], check=False, capture_output=True)
            self.qemu.kill()

    def argv(self, script: str) -> list[str]:
        return ["ssh", "-F", str(self.dir / "ssh_config"), "host", f"export COCOON_CNI_CONF_DIR=/etc/cocoon/cni COCOON_DNS={GUEST_GATEWAY}\n{script}"]

    def run(self, script: str, data: bytes = b"") -> str:
        done = subprocess.run(self.argv("set -e\n" + script), input=data, capture_output=True, timeout=3 * PATIENCE, check=False)
        if done.returncode:
            raise Mismatch(f"on the host: {script}: exit {done.returncode}: {done.stderr.decode(errors='replace').strip()}")
        return done.stdout.decode(errors="replace").strip()

    def write(self, path: str, data: bytes, mode: str = "600") -> None:
        self.run(shlex.join(["install", "-D", "-m", mode, "/dev/stdin", path]), data)

    def cocoon(self, *words: str) -> str:
        return self.run(shlex.join(["cocoon", *words]))

    def records(self, kind: str) -> list[dict]:
        text = self.cocoon(kind, "list", "-o", "json")
        return [] if text.startswith("No ") else json.loads(text)  # some lists are a sentence when they are empty

    def vms(self) -> list[str]:
        return sorted(vm["config"]["name"] for vm in self.records("vm"))

    def snapshots(self) -> list[str]:
        return sorted(snapshot["name"] for snapshot in self.records("snapshot"))
