#!/usr/bin/env python3
"""Memory images of a real Linux guest that runs Python and SQLite (guest_workload.py), to measure snapshot formats on.

  test/bench/guest_images.py   installs what is missing, makes the images once into the cache, prints their folder

An image is a dense file of 512 MiB whose offsets are guest addresses. The folder holds:

  warm                the guest with its database and its heap filled
  idle                warm, then 30 s without a request
  light               warm, then 200 requests, a few shell commands and a new interpreter
  heavy               light, then half of the heap replaced, the database rewritten and a backup packed
  fork                warm, restored in another QEMU, then light work with other requests
  cycles/001 ... 100  light, then one more round of 40 requests and a shell command each: only the pages that differ from
                      the state before, each as its number (8 bytes, little-endian) and its 4096 bytes

As a module it offers images() and apply_delta(). It needs a Debian machine and 3 GiB in the cache. QEMU emulates the guest,
so no KVM is needed. Clocks and the kernel's randomness differ, so two runs agree in proportions and not in bytes."""
import contextlib
import fcntl
import hashlib
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import stat
import subprocess
import sys
import time
import types
from collections.abc import Iterator
from typing import Any, BinaryIO

TOOL = pathlib.Path(__file__).resolve()
WORKLOAD = TOOL.with_name("guest_workload.py")
QEMU_GUEST = TOOL.parents[2] / "hack/qemu-guest"
RAM_BYTES = 512 << 20
PAGE_BYTES = 4096
NUMBER_BYTES = 8
BLOCK_BYTES = 64 * PAGE_BYTES
CYCLES = 100
IDLE_SECONDS = 30
SETTLE_SECONDS = 4  # Linux hands free pages to the balloon two seconds after they are freed, and in batches
PATIENCE_SECONDS = 900
INIT = """#!/busybox sh
set -e
/busybox mkdir -p /bin /proc /srv /tmp
/busybox --install -s /bin
mount -t devtmpfs none /dev
mount -t proc none /proc
for driver in /drivers/*; do insmod "$driver"; done
cd /srv
exec /usr/bin/{python} /workload.py
"""


def load_qemu_guest() -> Any:
    """hack/qemu-guest as a module; `import` does not find a file with such a name."""
    sys.path.append(str(QEMU_GUEST.parent))  # it imports its neighbours
    module = types.ModuleType("qemu_guest")
    module.__file__ = str(QEMU_GUEST)
    exec(compile(QEMU_GUEST.read_bytes(), QEMU_GUEST, "exec"), module.__dict__)
    return module


qemu_guest = load_qemu_guest()


# --- images and deltas ----------------------------------------------------------------------------------------------
def blocks(image: pathlib.Path) -> Iterator[bytes]:
    with image.open("rb") as file:
        while block := file.read(BLOCK_BYTES):
            yield block


def copy_dense(source: pathlib.Path, target: pathlib.Path) -> None:
    """shutil may keep holes, and a hypervisor writes its zeros."""
    with target.open("wb") as file:
        file.writelines(blocks(source))


def changed_pages(before: pathlib.Path, after: pathlib.Path) -> Iterator[tuple[int, bytes]]:
    for index, (old, new) in enumerate(zip(blocks(before), blocks(after), strict=True)):
        if old != new:
            for start in range(0, BLOCK_BYTES, PAGE_BYTES):
                page = new[start:start + PAGE_BYTES]
                if page != old[start:start + PAGE_BYTES]:
                    yield (index * BLOCK_BYTES + start) // PAGE_BYTES, page


def write_delta(before: pathlib.Path, after: pathlib.Path, delta: pathlib.Path) -> None:
    with delta.open("wb") as file:
        for number, page in changed_pages(before, after):
            file.write(number.to_bytes(NUMBER_BYTES, "little") + page)


def apply_delta(image: pathlib.Path, delta: pathlib.Path) -> None:
    """Changes the image in place: give it a copy of `light`, never the file in the cache, and the cycles in their order.
    A malformed delta raises ValueError before anything is written."""
    records, record_bytes = delta.read_bytes(), NUMBER_BYTES + PAGE_BYTES
    if len(records) % record_bytes:
        raise ValueError(f"{delta} ends in the middle of a record")
    pages = {int.from_bytes(records[at:at + NUMBER_BYTES], "little"): records[at + NUMBER_BYTES:at + record_bytes]
             for at in range(0, len(records), record_bytes)}
    if pages and max(pages) >= image.stat().st_size // PAGE_BYTES:
        raise ValueError(f"{delta} has page {max(pages)}, which is beyond the end of {image}")
    with image.open("r+b") as file:
        for number, page in pages.items():
            file.seek(number * PAGE_BYTES)
            file.write(page)


# --- the guest's system ---------------------------------------------------------------------------------------------
def unpack_programs(scratch: pathlib.Path) -> tuple[pathlib.Path, str]:
    """Debian's Python and BusyBox, unpacked and not installed. Returns the tree and the name of the interpreter."""
    def download() -> str:
        found = re.search(r"Depends: (python3\.\d+)-minimal", qemu_guest.run("apt-cache", "depends", "python3-minimal"))
        if not found:
            raise SystemExit("guest_images: the package sources of this machine have no python3-minimal")
        name = found.group(1)
        qemu_guest.run("apt-get", "download", f"{name}-minimal", f"lib{name}-minimal", f"lib{name}-stdlib", "libsqlite3-0",
                       "libexpat1", "zlib1g", "libc6", "busybox-static", cwd=scratch)
        return name

    try:
        python = download()
    except SystemExit:  # the list of packages is missing, or older than the mirror
        qemu_guest.as_root("apt-get", "update")
        python = download()
    tree = scratch / "tree"
    for package in scratch.glob("*.deb"):
        qemu_guest.run("dpkg", "-x", str(package), str(tree))
    shutil.rmtree(tree / "usr/share")
    next(tree.glob("**/bin/busybox")).rename(tree / "busybox")
    for name in ("lib", "lib64"):  # packages for a merged /usr leave these links to the base system
        if not (tree / name).exists():
            (tree / name).symlink_to(f"usr/{name}")
    return tree, python


def build_system(scratch: pathlib.Path) -> None:
    """Leaves vmlinuz and initramfs in the folder."""
    qemu_guest.install_qemu()
    kernel = qemu_guest.fetch_kernel(qemu_guest.CACHE / "qemu-kernel")
    shutil.copyfile(next(kernel.glob("boot/vmlinuz-*")), scratch / "vmlinuz")
    tree, python = unpack_programs(scratch)
    (tree / "init").write_text(INIT.format(python=python))
    (tree / "init").chmod(0o755)
    shutil.copyfile(WORKLOAD, tree / "workload.py")
    (tree / "drivers").mkdir()
    for place, (name, content) in enumerate(qemu_guest.modules(kernel, ["virtio_pci", "virtio_balloon"])):
        (tree / f"drivers/{place:02}-{name}").write_bytes(content)
    entries = [("dev", stat.S_IFDIR | 0o755, b"", None), ("dev/console", stat.S_IFCHR | 0o600, b"", (5, 1))]
    for path in sorted(tree.rglob("*")):
        content = bytes(path.readlink()) if path.is_symlink() else b"" if path.is_dir() else path.read_bytes()
        entries.append((str(path.relative_to(tree)), path.lstat().st_mode, content, None))
    (scratch / "initramfs").write_bytes(qemu_guest.cpio(entries))


# --- the running guest ----------------------------------------------------------------------------------------------
class Machine:
    """A QEMU that runs in the folder of build_system(); `ram` is the guest's live memory."""

    def __init__(self, ram: pathlib.Path, console: BinaryIO, monitor: BinaryIO) -> None:
        self.ram, self.console, self.monitor = ram, console, monitor
        self.call("qmp_capabilities")
        # A migration then leaves out the RAM, which is shared with us, and carries the devices alone.
        self.call("migrate-set-capabilities", {"capabilities": [{"capability": "x-ignore-shared", "state": True}]})

    def call(self, command: str, arguments: dict[str, Any] | None = None) -> Any:
        self.monitor.write(json.dumps({"execute": command, "arguments": arguments or {}}).encode() + b"\n")
        while line := self.monitor.readline():
            message = json.loads(line)
            if "return" in message:
                return message["return"]
            if "error" in message:
                raise RuntimeError(f"QEMU refuses {command}: {message['error']['desc']}")
        raise RuntimeError(f"QEMU ended during {command}")

    def move_devices(self, command: str, uri: str) -> None:
        self.call(command, {"uri": uri})
        deadline = time.monotonic() + PATIENCE_SECONDS
        while (progress := self.call("query-migrate")).get("status") != "completed":
            if progress.get("status") == "failed" or time.monotonic() > deadline:
                raise RuntimeError(f"{command} {uri}: {progress}")
            time.sleep(0.05)

    def await_step(self, step: str) -> None:
        said = b""
        while line := self.console.readline():
            if line.strip() == f"finished {step}".encode():
                return
            said += line
        raise RuntimeError(f"the guest ended during `{step}`:\n{said.decode(errors='replace')}")

    def perform(self, step: str, seed: str, settle_seconds: float = SETTLE_SECONDS) -> None:
        self.console.write(f"{step} {seed}\n".encode())
        self.await_step(step)
        time.sleep(settle_seconds)

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        self.call("stop")
        yield
        self.call("cont")

    def save(self, image: pathlib.Path) -> None:
        """The state of the devices stays in QEMU's folder, for a machine that starts from this image."""
        with self.paused():
            self.move_devices("migrate", f"exec:cat > {image.name}.devices")
            copy_dense(self.ram, image)
        qemu_guest.say(f"made {image.name}")


@contextlib.contextmanager
def started(scratch: pathlib.Path, origin: pathlib.Path | None = None) -> Iterator[Machine]:
    """Booted, or going on from a saved image."""
    with contextlib.ExitStack() as stack:
        # Not a file on the disk, which the host would write back all the time.
        memory = os.memfd_create("guest-ram")
        stack.callback(os.close, memory)
        os.ftruncate(memory, RAM_BYTES)
        ram = pathlib.Path(f"/proc/self/fd/{memory}")
        if origin:
            copy_dense(origin, ram)
        console, far_console = map(stack.enter_context, socket.socketpair())
        monitor, far_monitor = map(stack.enter_context, socket.socketpair())
        words = ["qemu-system-x86_64", "-nodefaults", "-no-user-config", "-no-reboot", "-display", "none", "-accel", "tcg",
                 "-object", f"memory-backend-file,id=memory,mem-path={ram},size={RAM_BYTES},share=on",
                 "-machine", "pc,memory-backend=memory", "-m", f"{RAM_BYTES}B",
                 "-kernel", "vmlinuz", "-initrd", "initramfs", "-append", "console=ttyS0 quiet panic=-1",
                 "-device", "virtio-balloon-pci,free-page-reporting=on,deflate-on-oom=on",
                 "-chardev", f"socket,id=console,fd={far_console.fileno()}", "-serial", "chardev:console",
                 "-chardev", f"socket,id=monitor,fd={far_monitor.fileno()}", "-mon", "chardev=monitor,mode=control",
                 *(["-incoming", "defer"] if origin else [])]
        qemu = stack.enter_context(subprocess.Popen(words, cwd=scratch, stdin=subprocess.DEVNULL,
                                                    pass_fds=[memory, far_console.fileno(), far_monitor.fileno()]))
        stack.callback(qemu.kill)
        streams: list[Any] = []
        for near, far in ((console, far_console), (monitor, far_monitor)):
            far.close()  # or the end of QEMU would not end our reads
            near.settimeout(PATIENCE_SECONDS)
            streams.append(stack.enter_context(near.makefile("rwb", buffering=0)))
        machine = Machine(ram, *streams)
        if origin:
            machine.move_devices("migrate-incoming", f"exec:cat {origin.name}.devices")
            machine.call("cont")
        else:
            machine.await_step("boot")
            machine.call("balloon", {"value": RAM_BYTES - RAM_BYTES // 4})  # cocoon's balloon takes a quarter
        yield machine


def record_cycles(scratch: pathlib.Path, light: pathlib.Path, folder: pathlib.Path) -> None:
    folder.mkdir()
    previous = scratch / "previous"
    copy_dense(light, previous)
    with started(scratch, light) as machine:
        for cycle in range(1, CYCLES + 1):
            delta = folder / f"{cycle:03}"
            machine.perform("round", delta.name, settle_seconds=0)
            with machine.paused():
                write_delta(previous, machine.ram, delta)
                apply_delta(previous, delta)
                if cycle == CYCLES and any(changed_pages(previous, machine.ram)):
                    raise RuntimeError("the deltas do not add up to the guest's memory")
    qemu_guest.say(f"made {CYCLES} cycles")


def record(scratch: pathlib.Path, folder: pathlib.Path) -> None:
    """Each branch starts from a restored image, so that it holds no activity but its own."""
    with started(scratch) as machine:
        for step in ("warm", "light", "heavy"):
            machine.perform(step, "source")
            machine.save(folder / step)
    with started(scratch, folder / "warm") as machine:
        machine.perform("light", "fork")
        machine.save(folder / "fork")
    with started(scratch, folder / "warm") as machine:
        time.sleep(IDLE_SECONDS)
        machine.save(folder / "idle")
    record_cycles(scratch, folder / "light", folder / "cycles")


def make(folder: pathlib.Path) -> None:
    if not shutil.which("apt-get"):
        raise SystemExit("guest_images: the guest is made of Debian's packages, and this is no Debian-like system")
    qemu_guest.say("making the memory images of a guest; this takes some minutes, once")
    scratch = folder.with_suffix(".partial")
    shutil.rmtree(scratch, ignore_errors=True)  # of a run that was killed
    made = scratch / "images"
    made.mkdir(parents=True)
    try:
        build_system(scratch)
        record(scratch, made)
        for path in made.rglob("*"):
            if path.is_file():
                with path.open("rb") as file:
                    os.fsync(file.fileno())
        made.rename(folder)
    finally:
        shutil.rmtree(scratch, ignore_errors=True)


def images() -> pathlib.Path:
    """The folder of the images, which are made first when the cache lacks them."""
    key = hashlib.sha256(b"".join(path.read_bytes() for path in (TOOL, WORKLOAD, QEMU_GUEST))).hexdigest()[:12]
    folder: pathlib.Path = qemu_guest.CACHE / f"guest-images-{key}"
    if not folder.exists():
        folder.parent.mkdir(parents=True, exist_ok=True)
        with folder.with_suffix(".lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not folder.exists():
                make(folder)
    return folder


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # ends QEMU and cleans up as Ctrl-C does
    print(images())
