"""Prepares an archive of ADD for the guest's tar. Nothing of it is extracted on this machine.

As in versions after Docker 26, `--chown` applies to the entries."""
import bz2
import contextlib
import gzip
import lzma
import pathlib
import posixpath
import shlex
import tarfile
import zlib
from collections.abc import Callable, Iterator
from compression import zstd
from typing import IO, Any, BinaryIO, cast

from . import budget
from .plan import Omit
from .steps import own_link

_NAMES_AT_ONCE = 20  # so many names fit into one command line
_DAMAGE: tuple[type[Exception], ...] = (tarfile.TarError, EOFError, zlib.error, lzma.LZMAError, zstd.ZstdError, OSError)
_OPENERS: dict[bytes, Callable[[BinaryIO], Any]] = {
    b"\x1f\x8b\x08": gzip.open, b"BZh": bz2.open, b"\xfd7zXZ\0": lzma.open, b"\x28\xb5\x2f\xfd": zstd.open}


class _SmallReads:
    """A decompressor reads ahead. Damage that it found with the first entry would make an archive pass for another file."""

    def __init__(self, file: BinaryIO) -> None:
        self._file, self.seek, self.seekable = file, file.seek, file.seekable

    def read(self, size: int) -> bytes:
        return self._file.read(min(size, 8192))


def _entries(packed: BinaryIO) -> Iterator[tuple[tarfile.TarInfo, IO[bytes] | None]]:
    start = packed.read(8)
    packed.seek(0)
    opener = next((opener for magic, opener in _OPENERS.items() if start.startswith(magic)), None)
    opened = opener(cast(BinaryIO, _SmallReads(packed))) if opener else contextlib.nullcontext(packed)
    with opened as file, tarfile.TarFile(fileobj=file) as archive:
        while entry := archive.next():
            yield entry, archive.extractfile(entry) if entry.isfile() else None
            cast(Any, archive).members.clear()
            archive.pax_headers = {}


def is_archive(path: pathlib.Path) -> bool:
    """As in Docker, the content decides, and not the file's name."""
    if not path.is_file():
        return False
    try:
        with open(path, "rb") as packed:
            return any(_entries(packed))
    except _DAMAGE:
        return False


def _confined(name: str) -> str:
    return "." + posixpath.normpath("/" + name.partition("\0")[0].lstrip("/"))


def rewrite(path: pathlib.Path, plain: BinaryIO, script: BinaryIO, limit: int, omit: Omit) -> None:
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
        with (budget.open_for_copy(path) as packed,
              tarfile.open(fileobj=plain, mode="w", format=tarfile.GNU_FORMAT, encoding="utf-8") as written):
            for entry, content in _entries(packed):
                entry.name, entry.uname, entry.gname = _confined(entry.name), "", ""
                entry.linkname = _confined(entry.linkname) if entry.islnk() else entry.linkname
                entry.type, entry.size = (tarfile.REGTYPE, entry.size) if content else (entry.type, 0)
                if not 0 <= entry.size <= limit - plain.tell() - script.tell():
                    raise ValueError(f"{path.name} unpacks to more than {limit} bytes; free space in the temporary "
                                     "directory, or use COPY and RUN tar")
                if entry.name == "./":
                    continue
                has_capabilities = "SCHILY.xattr.security.capability" in entry.pax_headers
                if has_capabilities or any(key.startswith("SCHILY.xattr.user.") for key in entry.pax_headers):
                    omit(entry.name, has_capabilities)
                written.addfile(entry, content)
                cast(Any, written).members.clear()
                script.write(own_link(entry.name, entry.uid, entry.gid) if entry.issym() else b"")
                batch.append((entry.name, entry.mode & 0o7777))
                if len(batch) == _NAMES_AT_ONCE:
                    write_commands()
    except _DAMAGE as error:
        raise ValueError(f"{path.name} cannot be unpacked: {error}") from None
    write_commands()
