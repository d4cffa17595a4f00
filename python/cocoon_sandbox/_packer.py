"""A local directory as a stream in GNU tar's format."""
import errno
import os
import stat
import tarfile
import time
from collections.abc import Iterator

from ._archive import BLOCK, NAME_BYTES_MAX
from ._errors import Error
from ._omissions import SPECIAL, Omissions
from ._streams import CHUNK_BYTES, Source


class Packer:
    """The directory is called `name` in the archive. Each entry has the present time, and no set-id bits.

    A file that fails after its header cannot be taken back, so the archive breaks off there, with `has_broken_off`.
    The next archive has all other files."""

    def __init__(self, directory: str, name: str, omissions: Omissions) -> None:
        self._directory, self._name, self._omissions = directory, name, omissions
        self._left_out: set[str] = set()
        self._first_names: dict[tuple[int, int], str] = {}
        self.has_broken_off = False

    def chunks(self) -> Iterator[bytes]:
        self._first_names, self.has_broken_off = {}, False
        return self._gathered()

    def _gathered(self) -> Iterator[bytes]:
        pending = bytearray()  # small files share a chunk, since each chunk is a frame with its own cost
        for part in self._parts():
            pending += part
            if len(pending) >= CHUNK_BYTES:
                yield bytes(pending[:CHUNK_BYTES])
                del pending[:CHUNK_BYTES]
        if pending:
            yield bytes(pending)

    def _parts(self) -> Iterator[bytes]:
        # The separator makes a link at the top count as its directory.
        waiting = [(top := os.path.join(self._directory, ""), self._name)]
        while waiting and not self.has_broken_off:
            path, name = waiting.pop()
            if path in self._left_out:
                continue
            try:
                yield from self._entry(path, tarfile.TarInfo(name), waiting)
            except (OSError, Error) as error:
                # What was removed after its directory was listed is not missing from the copy.
                if self.has_broken_off or path == top or not isinstance(error, FileNotFoundError):
                    self._left_out.add(path)
                    self._omissions.fail(OSError(error.errno, error.strerror, path) if isinstance(error, OSError)
                                         else Error(f"{path}: {error}"))
        if not self.has_broken_off:
            yield bytes(2 * BLOCK)

    def _entry(self, path: str, info: tarfile.TarInfo, waiting: list[tuple[str, str]]) -> Iterator[bytes]:
        status = os.lstat(path)
        info.mode, info.mtime = _mode_of(status), int(time.time())
        if len(os.fsencode(f"./{info.name}/")) >= NAME_BYTES_MAX:
            raise OSError(errno.ENAMETOOLONG, os.strerror(errno.ENAMETOOLONG))
        if stat.S_ISDIR(status.st_mode):
            info.type = tarfile.DIRTYPE
            yield _header(info)
            waiting += ((os.path.join(path, name), f"{info.name}/{name}") for name in sorted(os.listdir(path), reverse=True))
        elif stat.S_ISLNK(status.st_mode):
            info.type, info.linkname = tarfile.SYMTYPE, os.readlink(path)
            yield _header(info)
        elif not stat.S_ISREG(status.st_mode):
            self._left_out.add(path)
            self._omissions.skip(path, SPECIAL)
        elif first := self._first_names.get((status.st_dev, status.st_ino)):
            info.type, info.linkname = tarfile.LNKTYPE, first
            yield _header(info)
        else:
            yield from self._file(path, info)
            if status.st_nlink > 1 and status.st_ino:
                self._first_names[status.st_dev, status.st_ino] = info.name

    def _file(self, path: str, info: tarfile.TarInfo) -> Iterator[bytes]:
        with open(path, "rb") as file:
            source = Source(file)
            info.size = source.size
            yield _header(info)
            try:
                yield from source.chunks()
            except (OSError, Error):
                self.has_broken_off = True
                raise
        yield bytes(-info.size % BLOCK)


def _mode_of(status: os.stat_result) -> int:
    if not stat.S_ISDIR(status.st_mode):
        return status.st_mode & 0o777
    # Windows reports every directory as writable by all.
    return 0o755 if os.name == "nt" else status.st_mode & 0o1777


def _header(info: tarfile.TarInfo) -> bytes:
    return info.tobuf(tarfile.GNU_FORMAT, "utf-8")
