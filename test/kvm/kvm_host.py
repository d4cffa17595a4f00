"""A host with KVM: an emulated machine without a network, which runs the commands that arrive on a serial port."""
import base64
import contextlib
import os
import pathlib
import socket
import subprocess
from collections.abc import Iterator

import host_root
import initramfs
from cluster import REPO, Mismatch

# QEMU emulates AMD's virtualization extensions. For this family Linux turns on few mitigations, which are slow.
PROCESSOR = "EPYC,family=18,+svm,+npt"
# Named models need VME, which QEMU does not emulate and 64-bit guests do not use. No other feature may be forced.
WITH_MODELS = f"{PROCESSOR},+vme,x-force-features=on,-rdseed,-sha-ni,-fxsr-opt,-misalignsse,-3dnowprefetch,-osvw,-topoext,-nrip-save,-xsavec"
COMMAND_SECONDS = 1800
END = "end-of-command "
INIT = f"""#!/busybox sh
for module in /*.ko; do /busybox insmod $module; done
/busybox mount -t devtmpfs none /dev
/busybox mount -t ext4 /dev/vda /host
/busybox mount -t ext4 -o noinit_itable /dev/vdb /host/home
/busybox mount -t devtmpfs none /host/dev
/busybox mount -t proc none /host/proc
/busybox mount -t sysfs none /host/sys
/busybox mount -t cgroup2 none /host/sys/fs/cgroup
export PATH=/home:/home/tools/bin:/usr/sbin:/usr/bin COCOON_ROOT_DIR=/home/host-1 COCOON_CNI_CONF_DIR=/home/cni
exec < /dev/ttyS1 > /dev/ttyS1 2>&1
/busybox stty raw -echo
exec /busybox switch_root /host /bin/busybox sh -c '
    while echo "{END}$?"; read -r line; do busybox sh -ec "$(echo $line | base64 -d)" < /dev/null; done'
"""


class KvmHost:
    def __init__(self, directory: pathlib.Path, home: pathlib.Path) -> None:
        """home: becomes /home, which is in the PATH and outlasts a reboot."""
        self.dir, root = directory, host_root.cached()
        self.kernel = pathlib.Path(subprocess.check_output([REPO / "hack/boot-layer", "--kernel"], text=True).strip())
        for name, tree in (("root", root), ("home", home)):
            subprocess.run(["mkfs.ext4", "-q", "-d", tree, directory / f"{name}.ext4", "8G"], check=True,
                           stdout=subprocess.DEVNULL)
        modules = initramfs.modules(self.kernel, ["virtio_pci", "virtio_blk", "kvm_amd", "tun", "bridge"])
        (directory / "initrd").write_bytes(initramfs.cpio([
            ("dev", 0o40755, b"", None), ("host", 0o40755, b"", None), ("init", 0o100755, INIT.encode(), None),
            ("busybox", 0o100755, (root / "usr/bin/busybox").read_bytes(), None),
            *((f"{number:02}-{name}", 0o100644, content, None) for number, (name, content) in enumerate(modules))]))

    @contextlib.contextmanager
    def booted(self, processor: str = PROCESSOR) -> Iterator[None]:
        """It ends with a power cut. Its clock counts instructions, or on a busy machine timers would starve a guest."""
        ours, theirs = socket.socketpair()
        with ours, subprocess.Popen([
                "qemu-system-x86_64", "-nodefaults", "-no-reboot", "-display", "none", "-M", "q35", "-m", "4G",
                "-accel", "tcg", "-icount", "shift=0", "-cpu", processor, "-serial", "file:console.log",
                "-chardev", f"socket,id=commands,fd={theirs.fileno()}", "-serial", "chardev:commands",
                "-drive", "file=root.ext4,format=raw,if=virtio", "-drive", "file=home.ext4,format=raw,if=virtio",
                "-kernel", os.fspath(next(self.kernel.glob("vmlinuz-*"))), "-initrd", "initrd",
                "-append", "console=ttyS0 quiet mitigations=off clearcpuid=cx16 cryptomgr.notests panic=-1",
        ], cwd=self.dir, pass_fds=[theirs.fileno()], stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as qemu:
            try:
                theirs.close()
                ours.settimeout(COMMAND_SECONDS)
                self.port = ours.makefile("rw", errors="replace")
                self._response("boot")
                yield
            finally:
                qemu.kill()

    def run(self, script: str) -> str:
        """Both output streams of a script, which must succeed."""
        print(base64.b64encode(script.encode()).decode(), file=self.port, flush=True)
        try:
            return self._response(script)
        except TimeoutError:
            raise Mismatch(f"{script}: no response within {COMMAND_SECONDS} s") from None

    def _response(self, what: str) -> str:
        output = ""
        while END not in output:
            if not (line := self.port.readline()):
                console = (self.dir / "console.log").read_text(errors="replace")
                raise Mismatch(f"{what}: the host has ended: {output}{console[:3000]}")
            output += line
        output, _, status = output.partition(END)
        if int(status):
            raise Mismatch(f"{what}: exit {int(status)}: {output}")
        return output.strip()
