"""Prepares an archive of ADD for the guest's tar. Nothing of it is extracted on this machine."""
import bz2
import contextlib
import gzip
import importlib
import lzma
import pathlib
import posixpath
import shlex
import tarfile
import zlib
from collections.abc import Callable, Iterator
from typing import IO, Any, BinaryIO, cast

from .steps import own_link

HEADER_BYTES_MAX = 128 << 10  # of one entry, with its extensions
_ZSTANDARD = b"\x28\xb5\x2f\xfd"
_NAMES_AT_ONCE = 20  # so many names fit into one command line
_DAMAGE: tuple[type[Exception], ...] = (tarfile.TarError, EOFError, zlib.error, lzma.LZMAError, OSError)
_OPENERS: dict[bytes, Callable[[pathlib.Path], Any]] = {b"\x1f\x8b\x08": gzip.open, b"BZh": bz2.open, b"\xfd7zXZ\0": lzma.open}
with contextlib.suppress(ImportError):  # before Python 3.14
    _zstd = importlib.import_module("compression.zstd")
    _OPENERS[_ZSTANDARD], _DAMAGE = _zstd.open, (*_DAMAGE, _zstd.ZstdError)


class _Limited:
    """A file of which only `left` bytes can be read. tarfile would keep extensions of any size in memory."""

    def __init__(self, file: BinaryIO) -> None:
        self.left, self.seek, self.tell, self._read = HEADER_BYTES_MAX, file.seek, file.tell, file.read

    def read(self, size: int) -> bytes:
        if not 0 <= size <= self.left:
            raise ValueError(f"the header of an entry in the archive exceeds {HEADER_BYTES_MAX} bytes")
        self.left -= size
        return self._read(size)


def _start_of(path: pathlib.Path) -> bytes:
    if not path.is_file():
        return b""
    with open(path, "rb") as file:
        return file.read(8)


def _entries(path: pathlib.Path) -> Iterator[tuple[tarfile.TarInfo, IO[bytes] | None]]:
    start = _start_of(path)
    opener = next((opener for magic, opener in _OPENERS.items() if start.startswith(magic)), lambda path: open(path, "rb"))
    with opener(path) as file, tarfile.TarFile(fileobj=cast(BinaryIO, limited := _Limited(file))) as archive:
        while entry := archive.next():
            limited.left = entry.size
            yield entry, archive.extractfile(entry) if entry.isfile() else None
            limited.left = HEADER_BYTES_MAX
            cast(Any, archive).members.clear()
            archive.pax_headers = {}


def is_archive(path: pathlib.Path) -> bool:
    """As in Docker, the content decides, and not the file's name. Raises ValueError."""
    try:
        return path.is_file() and any(_entries(path))
    except _DAMAGE:
        return False


def is_unreadable(path: pathlib.Path) -> bool:
    return _start_of(path).startswith(_ZSTANDARD) and _ZSTANDARD not in _OPENERS


def _confined(name: str) -> str:
    return "." + posixpath.normpath("/" + name.partition("\0")[0].lstrip("/"))


def rewrite(path: pathlib.Path, plain: BinaryIO, script: BinaryIO, limit: int, omit: Callable[[str], None]) -> None:
    """Writes the archive to `plain` without compression, which the guest's tar may not support. `script` gets commands
    that give the entries to $owner, if that is set. As in Docker, owners are numbers, no name leaves the destination,
    and the destination keeps its own mode and owner. `omit` gets the entries that lose extended attributes. Raises
    ValueError."""
    def write_commands() -> None:
        commands = [f'[ -z "$owner" ] || chown -h "$owner" {shlex.join(name for name, _ in batch)}',
                    *(f"[ -L {shlex.quote(name)} ] || chmod {mode:o} {shlex.quote(name)}" for name, mode in batch if mode & 0o6000), ""]
        script.write("\n".join(commands if batch else []).encode(errors="surrogateescape"))
        batch.clear()
    batch: list[tuple[str, int]] = []
    try:
        with tarfile.open(fileobj=plain, mode="w", format=tarfile.GNU_FORMAT, encoding="utf-8") as written:
            for entry, content in _entries(path):
                entry.name, entry.uname, entry.gname = _confined(entry.name), "", ""
                entry.linkname = _confined(entry.linkname) if entry.islnk() else entry.linkname
                entry.type, entry.size = (tarfile.REGTYPE, entry.size) if content else (entry.type, 0)
                if not 0 <= entry.size <= limit - plain.tell() - script.tell():
                    raise ValueError(f"{path.name} unpacks to more than {limit} bytes; free space in the temporary "
                                     "directory, or use COPY and RUN tar")
                if entry.name == "./":
                    continue
                if any(key.startswith(("SCHILY.xattr.security.capability", "SCHILY.xattr.user.")) for key in entry.pax_headers):
                    omit(entry.name)
                written.addfile(entry, content)
                cast(Any, written).members.clear()
                script.write(own_link(entry.name, entry.uid, entry.gid) if entry.issym() else b"")
                batch.append((entry.name, entry.mode & 0o7777))
                if len(batch) == _NAMES_AT_ONCE:
                    write_commands()
    except _DAMAGE as error:
        raise ValueError(f"{path.name} cannot be unpacked: {error}") from None
    write_commands()
