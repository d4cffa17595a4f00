"""A host with KVM: an emulated machine without a network, which runs the commands that arrive on a serial port.

The suite `kvm` can hang through a fault of the emulator. When QEMU 7.2 emulates AMD's virtualization, its `helper_vmrun`
leaves an injected interrupt pending after it has delivered it. The nested guest may then get it again while its interrupts
are disabled, and spins or ends with a dump of its registers. With two vCPUs, most boots do. The case fails after ten
minutes, or after `KVM_COMMAND_SECONDS`. To avoid that, put a `qemu-system-x86_64` without this fault first on the `PATH`."""
import base64
import contextlib
import os
import pathlib
import re
import select
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator

import host_root
import initramfs
from cluster import Mismatch

# QEMU emulates AMD's virtualization extensions. For this family Linux turns on few mitigations, which are slow.
PROCESSOR = "EPYC,family=18,+svm,+npt"
# Named models need VME, which QEMU does not emulate and 64-bit guests do not use. No other feature may be forced.
WITH_MODELS = f"{PROCESSOR},+vme,x-force-features=on,-rdseed,-sha-ni,-fxsr-opt,-misalignsse,-3dnowprefetch,-osvw,-topoext,-nrip-save,-xsavec"
# These do not count the time that the emulator waits for a processor.
COMMAND_SECONDS, DIAGNOSIS_SECONDS = int(os.environ.get("KVM_COMMAND_SECONDS", "600")), 60
END = "end-of-command "
MOUNT_DISKS = """#!/busybox sh
for module in /*.ko; do /busybox insmod $module; done
/busybox mount -t devtmpfs none /dev
/busybox mount -t ext4 /dev/vda /host
/busybox mount -t ext4 -o noinit_itable /dev/vdb /host/home
"""
SERVE = f"""serve() {{
    exec < $1 > $1 2>&1
    busybox stty raw -echo
    while echo "{END}$?"; read -r line; do busybox sh -ec "$(echo $line | base64 -d)" < /dev/null; done
}}
serve /dev/ttyS2 &
serve /dev/ttyS1
"""
INIT = f"""{MOUNT_DISKS}/busybox mount -t devtmpfs none /host/dev
/busybox mount -t proc none /host/proc
/busybox mount -t sysfs none /host/sys
/busybox mount -t cgroup2 none /host/sys/fs/cgroup
export PATH=/home:/home/tools/bin:/usr/sbin:/usr/bin COCOON_ROOT_DIR=/home/host-1 COCOON_CNI_CONF_DIR=/home/cni
exec /busybox switch_root /host /bin/busybox sh -c '{SERVE}'
"""
DIAGNOSIS = """set +e; busybox free; busybox ps -o pid,stat,args | busybox grep -v ']$' | cut -c -200
for task in /proc/[0-9]*/task/*; do
    [ ! -e $task/exe ] || echo $task $(cat $task/comm; cut -d ' ' -f 2 $task/stack | head -n 6)
done
tail -v -n 40 $COCOON_ROOT_DIR/run/qemu/*/console.log; busybox dmesg | tail -n 20"""


class KvmHost:
    init, more_packages, more_devices = INIT, (), ()
    modules = ("virtio_pci", "virtio_blk", "kvm_amd", "tun", "bridge")  # loaded at the boot
    clock = ("-icount", "shift=0")  # it counts instructions, or on a busy machine timers would starve a guest

    def __init__(self, directory: pathlib.Path, home: pathlib.Path) -> None:
        """home: becomes /home, which is in the PATH and outlasts a reboot."""
        self.dir, root = directory, host_root.cached(self.more_packages)
        self.kernel = host_root.kernel()
        for name, tree in (("root", root), ("home", home)):
            subprocess.run(["mkfs.ext4", "-q", "-d", tree, directory / f"{name}.ext4", "8G"], check=True,
                           stdout=subprocess.DEVNULL)
        modules = initramfs.modules(self.kernel, self.modules)
        (directory / "initrd").write_bytes(initramfs.cpio([
            ("dev", 0o40755, b"", None), ("host", 0o40755, b"", None), ("init", 0o100755, self.init.encode(), None),
            ("busybox", 0o100755, (root / "usr/bin/busybox").read_bytes(), None),
            *((f"{number:02}-{name}", 0o100644, content, None) for number, (name, content) in enumerate(modules))]))

    def add_libraries(self, home: pathlib.Path) -> None:
        """Those that our programs were built with, and that the host's release lacks."""
        present = {path.name for path in host_root.cached(self.more_packages).glob("usr/lib/*/*.so*")}
        needed = subprocess.run(["ldd", *home.glob("*/vk-cocoon"), *home.glob("*/cocoon-*")], capture_output=True, text=True,
                                check=False).stdout
        (home / "lib").mkdir()
        for name, path in set(re.findall(r"(\S+) => (/\S+)", needed)):
            if name not in present:
                shutil.copy(path, home / "lib" / name)

    @contextlib.contextmanager
    def booted(self, processor: str = PROCESSOR) -> Iterator[None]:
        """It ends with a power cut."""
        (self.commands, theirs), (self.spare, their_spare) = socket.socketpair(), socket.socketpair()
        with self.commands, self.spare, subprocess.Popen([
                "qemu-system-x86_64", "-nodefaults", "-no-reboot", "-display", "none", "-M", "q35", "-m", "4G",
                "-accel", "tcg", *self.clock, "-cpu", processor, "-serial", "file:console.log",
                "-chardev", f"socket,id=commands,fd={theirs.fileno()}", "-serial", "chardev:commands",
                "-chardev", f"socket,id=spare,fd={their_spare.fileno()}", "-serial", "chardev:spare",
                "-drive", "file=root.ext4,format=raw,if=virtio", "-drive", "file=home.ext4,format=raw,if=virtio", *self.more_devices,
                "-kernel", os.fspath(next(self.kernel.glob("vmlinuz-*"))), "-initrd", "initrd",
                "-append", "console=ttyS0 quiet mitigations=off clearcpuid=cx16 cryptomgr.notests panic=-1 "
                           "transparent_hugepage=madvise",
        ], cwd=self.dir, pass_fds=[theirs.fileno(), their_spare.fileno()], stdin=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL) as qemu:
            try:
                theirs.close()
                their_spare.close()
                self.qemu, self.pid, self.is_hung = qemu, qemu.pid, False
                for port in (self.commands, self.spare):
                    self._response(port, "boot", COMMAND_SECONDS)
                yield
            finally:
                qemu.kill()

    def run(self, script: str) -> str:
        """Both output streams of a script, which must succeed. If it hangs, the error shows what the host is doing."""
        if self.is_hung:
            raise Mismatch("an earlier command still hangs")
        try:
            return self._call(self.commands, script, COMMAND_SECONDS)
        except TimeoutError as hang:
            self.is_hung = True
            raise Mismatch(f"{hang}\n{self._diagnosis()}") from None

    def _diagnosis(self) -> str:
        try:
            return self._call(self.spare, DIAGNOSIS, DIAGNOSIS_SECONDS)
        except TimeoutError:
            return f"the host itself does not respond: {self._console()[-3000:]}"

    def _console(self) -> str:
        return (self.dir / "console.log").read_text(errors="replace")

    def _clock(self) -> float:
        """In seconds. It stands still while the emulator waits for a processor, so a busy machine is not a hang."""
        waits = [0]
        for file in pathlib.Path(f"/proc/{self.pid}/task").glob("*/schedstat"):
            with contextlib.suppress(OSError):  # the thread has ended
                waits.append(int(file.read_text().split()[1]))
        return time.monotonic() - max(waits) / 1e9

    def _call(self, port: socket.socket, script: str, seconds: float) -> str:
        port.sendall(base64.b64encode(script.encode()) + b"\n")
        return self._response(port, script, seconds)

    def _response(self, port: socket.socket, what: str, seconds: float) -> str:
        output, due = "", self._clock() + seconds
        while not (end := re.search(rf"{END}(\d+)\n\Z", output)):  # a list of processes also has END
            if self._clock() > due:
                raise TimeoutError(f"{what}: no response within {seconds} s: {output}")
            if select.select([port], [], [], 1)[0]:
                if not (chunk := port.recv(65536)):
                    raise Mismatch(f"{what}: the host has ended: {output}{self._console()[:3000]}")
                output += chunk.decode(errors="replace")
        output, status = output[:end.start()], end[1]
        if int(status):
            raise Mismatch(f"{what}: exit {int(status)}: {output}")
        return output.strip()
