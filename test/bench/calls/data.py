"""Bulk data into and out of a guest."""
import contextlib
import functools
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from typing import Any

from cases import expect
from cluster import wait

from .host import Host

MIB = 1 << 20
PORT = 9000
# The reader gets a number of bytes, because a forwarded port cannot be closed in one direction.
READER, WRITER = ["dd", "of=/dev/null", "bs=128K", "iflag=fullblock,count_bytes"], ["cat", "/bulk"]
# Runs one of these commands on each connection, as its first 16 bytes say.
SERVER = f"""
import socket, subprocess
listener = socket.create_server(("", {PORT}))
while True:
    with listener.accept()[0] as peer:
        count = peer.recv(16, socket.MSG_WAITALL).strip()
        subprocess.run([*{READER}, count] if count else {WRITER}, stdin=peer, stdout=peer, stderr=peer)
"""


def bytes_read(report: bytes) -> int:
    """From what READER prints."""
    return int(report.splitlines()[-1].split()[0])


def send(address: tuple[str, int], data: bytes) -> None:
    with socket.create_connection(address) as peer, peer.makefile("rb") as stream:
        peer.sendall(b"count=%-10d" % len(data))
        peer.sendall(data)
        expect("the bytes that arrived", bytes_read(stream.read()), len(data))


def receive(address: tuple[str, int], size: int) -> bytes:
    with socket.create_connection(address) as peer, peer.makefile("rb") as stream:
        peer.sendall(b" " * 16)
        return stream.read(size)


@contextlib.contextmanager
def scratch(host: Host) -> Iterator[pathlib.Path]:
    with tempfile.TemporaryDirectory(dir=host.cluster.dir) as name:
        yield pathlib.Path(name)


def serve(host: Host, box: Any) -> tuple[str, int]:
    """Starts SERVER, and returns its address on the guest's NIC."""
    box.start(["python3", "-c", SERVER])
    address = host.address_of(box), PORT
    wait("the guest's server", 60, lambda: send(address, b"") or True)
    return address


def time_nic(host: Host, address: tuple[str, int], data: bytes) -> tuple[str, str]:
    """The floors into and out of a guest whose /bulk has this data."""
    size = f"{len(data) // MIB} MiB"
    return (host.time.floor(f"{size} into the guest's NIC", lambda: send(address, data)),
            host.time.floor(f"{size} from the guest's NIC", lambda: receive(address, len(data)), gives=data))


@contextlib.contextmanager
def plugin_forward(host: Host, box: Any) -> Iterator[tuple[str, int]]:
    """Yields the local address of PORT."""
    words = [host.cluster.build / "kubectl-cocoon", "port-forward", "--address=127.0.0.1", box.name, f":{PORT}"]
    with subprocess.Popen(words, env=host.environment, stdout=subprocess.PIPE, text=True) as plugin:
        try:
            assert plugin.stdout
            yield "127.0.0.1", int(plugin.stdout.readline().split(":")[1].split()[0])
        finally:
            plugin.terminate()


def python_plugin(host: Host, folder: pathlib.Path, command: str, *words: object) -> bytes:
    """Runs a command of the plugin that needs a script of the Python package. `folder` gets that script."""
    script = folder / f"kubectl-cocoon-{command}"
    script.write_text(f"#!{sys.executable}\nfrom cocoon_sandbox._cli.{command} import main\nraise SystemExit(main())\n")
    script.chmod(0o755)
    return host.program("env", f"PATH={folder}:{host.environment['PATH']}", host.cluster.build / "kubectl-cocoon", command, *words)


def move_bytes(host: Host, box: Any, address: tuple[str, int], folder: pathlib.Path, mib: int) -> None:
    time, data, size = functools.partial(host.time, tls_mib=mib), os.urandom(mib * MIB), f"{mib} MiB"
    source, copy = folder / "source", folder / "copy"
    source.write_bytes(data)
    box.write("/bulk", data)
    host.shell(box, "sync")
    inward, outward = time_nic(host, address, data)
    time(f"client: {size} to a command's input", lambda: bytes_read(box.run(READER, stdin=data).stderr), gives=len(data),
         floor=inward)
    time(f"client: {size} from a command's output", lambda: box.run(WRITER, limit=2 * len(data)).stdout, gives=data,
         floor=outward)
    time(f"client: read {size}", lambda: box.read("/bulk"), gives=data, floor=outward)
    # A file's pages cost an emulated guest more than its NIC does.
    within = host.time.floor(f"cp of {size} in the guest", lambda: host.shell(box, "cp --reflink=never /bulk /written"))
    host.shell(box, "rm -f /written")
    time(f"client: write {size}", lambda: box.write("/written", data), floor=within)
    if host.has_floors:
        with box.forward(PORT) as port:
            time(f"client: forward, {size} in", lambda: send(("127.0.0.1", port), data), floor=inward)
            time(f"client: forward, {size} out", lambda: receive(("127.0.0.1", port), len(data)), gives=data, floor=outward)
        with contextlib.ExitStack() as stack:
            local = time("plugin: port-forward, until it listens", lambda: stack.enter_context(plugin_forward(host, box)),
                         floor=host.time.floor("kubectl exec of true", lambda: host.program("kubectl", "exec", box.pod_name, "--", "true")),
                         tls_mib=0)
            time(f"plugin: port-forward, {size} in", lambda: send(local, data), floor=inward)
            time(f"plugin: port-forward, {size} out", lambda: receive(local, len(data)), gives=data, floor=outward)
        host.shell(box, "rm /written && sync")
        time(f"plugin: cp, {size} in", lambda: host.plugin("cp", source, f"{box.name}:/written"), floor=within)
        time(f"plugin: cp, {size} out", lambda: host.plugin("cp", f"{box.name}:/written", copy), floor=outward)
        expect("the copy is equal", copy.read_bytes() == data, True)
    host.shell(box, "rm /written")


def bytes_(host: Host) -> None:
    with host.create() as box, scratch(host) as folder:
        address = serve(host, box)
        for mib in host.parts(10, 100):
            move_bytes(host, box, address, folder, mib)


def move_files(host: Host, box: Any, folder: pathlib.Path, count: int, size: int) -> None:
    time, what, source, copy = host.time, f"{count:,} files of {size:,} bytes", folder / "source", folder / "copy"
    for number in range(count):
        (source / str(number // 100)).mkdir(parents=True, exist_ok=True)
        (source / f"{number // 100}/{number}").write_bytes(os.urandom(size))
    within = f"floor: cp -r of {what} in the guest"
    time(f"client: upload {what}", lambda: box.upload(source, "/tree"), floor=within)
    time(within, lambda: host.shell(box, "cp -r /tree /copied"))
    packed = time.floor(f"tar of {what} in the guest", lambda: host.shell(box, "tar -cf /dev/zero /tree"))
    time(f"client: download {what}", lambda: box.download("/tree", copy), floor=packed)
    host.program("diff", "-r", source, copy)
    removed = time.floor(f"rm -r of {what} in the guest", lambda: host.shell(box, "rm -r /copied"))
    time(f"plugin: cp, {what} in", lambda: host.plugin("cp", source, f"{box.name}:/copied"), floor=within)
    time(f"client: remove {what}", lambda: box.remove("/copied", recursive=True), floor=removed)
    found = time.floor(f"find of {what} in the guest", lambda: host.shell(box, "find /tree -size 0"))
    time(f"client: changes, {what}", lambda: len(box.changes()) > count, gives=True, floor=found)
    time(f"plugin: diff, {what}", lambda: python_plugin(host, folder, "diff", box.name).count(b"\n") > count, gives=True, floor=found)
    archived = time.floor(f"tar and gzip of {what}", lambda: host.program("tar", "-czf", folder / "archive", source))
    time(f"plugin: image load, {what}", lambda: host.plugin("image", "load", source, "data:v1"), floor=archived)
    host.shell(box, "rm -r /tree && sync")
    for each in (source, copy):
        shutil.rmtree(each)


def files(host: Host) -> None:
    if not host.has_floors:  # each call has a floor
        return
    with host.create() as box, scratch(host) as folder:
        for count, size in ((500, 3000), (5000, 3000), (5000, 30)):
            move_files(host, box, folder, count, size)
        packed = host.time.floor("tar of the guest's files", lambda: host.shell(box, "tar -cf /dev/zero /usr /etc /var"))
        host.time("client: export", lambda: box.export(folder / "image.tar"), floor=packed)
        host.time("plugin: export", lambda: python_plugin(host, folder, "export", box.name, folder / "plugin.tar"), floor=packed)
