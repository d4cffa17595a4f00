"""The parts of an initramfs: its archive format, and kernel modules in the order in which they load."""
import lzma
import pathlib
import re
import sys
from collections.abc import Iterable

# Name, mode, content, and (major, minor) of a device.
Entry = tuple[str, int, bytes, tuple[int, int] | None]


def cpio(entries: Iterable[Entry]) -> bytes:
    archive = bytearray()
    for number, (name, mode, content, device) in enumerate([*entries, ("TRAILER!!!", 0, b"", None)], 1):
        major, minor = device or (0, 0)
        fields = (number, mode, 0, 0, 1, 0, len(content), 0, 0, major, minor, len(name) + 1, 0)
        archive += b"070701" + b"".join(b"%08X" % field for field in fields) + name.encode() + b"\0"
        archive += b"\0" * (-len(archive) % 4) + content
        archive += b"\0" * (-len(archive) % 4)
    return bytes(archive)


def modules(kernel: pathlib.Path, wanted: Iterable[str]) -> list[tuple[str, bytes]]:
    """(file name, uncompressed content) from an unpacked kernel package, each after its dependencies."""
    def name_of(path: str) -> str:
        return path.rpartition("/")[2].split(".ko")[0].replace("-", "_")

    files = {name_of(path.name): path for path in kernel.rglob("*.ko*")}
    built_in = {name_of(line) for path in kernel.rglob("modules.builtin") for line in path.read_text().split()}
    loaded: dict[str, bytes] = {}

    def load(name: str) -> None:
        if name in loaded or name in built_in:
            return
        if name not in files:
            sys.exit(f"build the initramfs: the kernel in {kernel} has no module {name}")
        content = files[name].read_bytes()
        if files[name].suffix == ".xz":
            content = lzma.decompress(content)
        needs = re.search(rb"\0depends=([^\0]+)\0", content)
        for need in needs.group(1).decode().split(",") if needs else []:
            load(name_of(need))
        loaded[name] = content

    for name in wanted:
        load(name)
    return [(f"{name}.ko", content) for name, content in loaded.items()]
