"""Directories as streams in GNU tar's format. `tarfile` only codes the headers: its reader blocks, remembers every entry
and takes extensions of any size."""
import contextlib
import errno
import itertools
import logging
import operator
import os
import pathlib
import re
import shutil
import stat
import tarfile
import time
from collections.abc import Generator, Iterator
from secrets import token_hex

from ._errors import Error, OutputTooLarge
from ._streams import CHUNK_BYTES, Sink, Source

BLOCK = tarfile.BLOCKSIZE
NAME_BYTES_MAX = 4096
ENTRY_BYTES = 4096  # what each entry counts towards the limit, so that empty files cannot fill a disk
WINDOWS_SPECIAL = re.compile(r"[\\:]|[. ]$|^(con|prn|aux|nul|com.|lpt.|conin\$|conout\$) *(\.|$)", re.IGNORECASE)
WINDOWS_JUNCTION = 0xA0000003  # IO_REPARSE_TAG_MOUNT_POINT
log = logging.getLogger(__package__)


def _pack_children(directory: str, prefix: str) -> Iterator[bytes]:
    for name in sorted(os.listdir(directory)):
        path, info = os.path.join(directory, name), tarfile.TarInfo(prefix + name)
        status = os.lstat(path)
        info.mode, info.mtime = status.st_mode & 0o777, int(time.time())
        if stat.S_ISDIR(status.st_mode):
            info.type = tarfile.DIRTYPE
            yield info.tobuf(tarfile.GNU_FORMAT, "utf-8")
            yield from _pack_children(path, info.name + "/")
        elif stat.S_ISLNK(status.st_mode):
            info.type, info.linkname = tarfile.SYMTYPE, os.readlink(path)
            yield info.tobuf(tarfile.GNU_FORMAT, "utf-8")
        elif stat.S_ISREG(status.st_mode):
            with open(path, "rb") as file:
                source = Source(file)
                info.size = source.size
                yield info.tobuf(tarfile.GNU_FORMAT, "utf-8")
                yield from source.chunks()
            yield bytes(-info.size % BLOCK)


def pack(directory: str) -> Iterator[bytes]:
    """Links are copied as links. Devices, sockets and pipes are left out. Each entry has the present time."""
    pending = bytearray()  # small files share a chunk, since each chunk is a frame with its own cost
    for part in itertools.chain(_pack_children(directory, ""), [bytes(2 * BLOCK)]):
        pending += part
        if len(pending) >= CHUNK_BYTES:
            yield bytes(pending[:CHUNK_BYTES])
            del pending[:CHUNK_BYTES]
    if pending:
        yield bytes(pending)


def is_file_name(name: str) -> bool:
    return name not in ("", ".", "..") and "/" not in name


def _is_local_name(name: str) -> bool:
    return is_file_name(name) and not (os.name == "nt" and WINDOWS_SPECIAL.search(name))


def _status_of(path: pathlib.Path) -> os.stat_result | None:
    """None for a link, which is never followed, and for a missing path. A junction of Windows counts as a link."""
    try:
        status = os.lstat(path)
    except OSError:
        return None
    is_link = stat.S_ISLNK(status.st_mode) or getattr(status, "st_reparse_tag", 0) == WINDOWS_JUNCTION
    return None if is_link else status


def _is_link(path: pathlib.Path) -> bool:
    return not _status_of(path) and os.path.lexists(path)


def _take_owner(draft: pathlib.Path, old: os.stat_result) -> bool:
    """Returns whether the draft now has the owner and group of the old file."""
    status = draft.stat()
    try:
        if status.st_gid != old.st_gid:
            os.chown(draft, -1, old.st_gid)
        if status.st_uid != old.st_uid:
            os.chown(draft, old.st_uid, -1)
    except OSError:
        return False
    return True


def _outdate_bytecode(path: pathlib.Path, old: os.stat_result) -> None:
    """Python takes its bytecode for current while the source has the same size and the same time in whole seconds."""
    new = path.stat()
    if (path.suffix == ".py" and new.st_size == old.st_size and int(new.st_mtime) <= int(old.st_mtime)
            and path.with_name("__pycache__").exists()):
        os.utime(path, (new.st_atime, int(old.st_mtime) + 1))


def _install(draft: pathlib.Path, path: pathlib.Path) -> None:
    """As `cp -f`: an existing file keeps its owner and mode, though without set-id bits, and becomes executable if the
    draft is. A link is replaced, and a file with other names is never written in place, since they may lie outside."""
    if not (old := _status_of(path)):
        os.replace(draft, path)
        return
    mode = old.st_mode & 0o777
    if draft.stat().st_mode & ~mode & stat.S_IXUSR:
        mode |= (mode & 0o444) >> 2
    may_overwrite = old.st_nlink == 1 and not old.st_mode & (stat.S_ISUID | stat.S_ISGID) and os.access(path, os.W_OK)
    with contextlib.suppress(PermissionError):  # some file systems have no modes
        draft.chmod(mode)
    overwrites = not _take_owner(draft, old) and may_overwrite
    try:
        if not overwrites:
            draft.replace(path)
    except OSError as error:
        overwrites = error.errno == errno.EBUSY and may_overwrite  # a mount point
        if not overwrites:
            raise
    if overwrites:
        shutil.copyfile(draft, path)
        draft.unlink()
    _outdate_bytecode(path, old)


class _Links:
    """Admits a link only if no path through it leaves `top`, also by way of the links that are there already.

    Resolving the link is not enough: a later link, even of another download, can change what its components mean.
    So the whole directory that it names must be confined, and admitted links keep it so."""

    def __init__(self, top: pathlib.Path) -> None:
        self._top = top
        self._is_confined: dict[int, bool] = {}  # by the hash of the path, whose length the guest chooses

    def admits(self, link: pathlib.Path, target: str) -> bool:
        start = self._destination(link, target)
        if start is None:
            return False
        if hash(start) not in self._is_confined:
            try:
                self._is_confined[hash(start)] = self._explore(start)
            except OSError:
                self._is_confined[hash(start)] = False
        return self._is_confined[hash(start)]

    def _destination(self, link: pathlib.Path, target: str) -> pathlib.Path | None:
        """The target, or the first link on the way. None unless all ".." come first and stay inside the top."""
        parts = [part for part in target.rstrip("/").split("/") if part != "."]
        ups = parts.count("..")
        if ups >= len(link.relative_to(self._top).parts) or not all(map(_is_local_name, parts[ups:])):
            return None
        path = link.parents[ups]
        for part in parts[ups:]:
            path /= part
            if _is_link(path) or not os.path.isdir(path):
                break
        return path

    def _explore(self, start: pathlib.Path) -> bool:
        pending: list[pathlib.Path | None] = [start]
        seen: set[int] = set()
        while pending:
            if (path := pending.pop()) is None:
                return False
            if hash(path) in seen or self._is_confined.get(hash(path)):
                continue
            seen.add(hash(path))
            if _is_link(path):
                pending.append(self._destination(path, os.readlink(path)))
            elif path.is_dir():
                with os.scandir(path) as entries:
                    pending += (path / entry.name for entry in entries if not entry.is_file(follow_symlinks=False))
        self._is_confined.update(dict.fromkeys(seen, True))
        return True


class Extractor:
    """Writes a hostile archive, whose top is called ".", to `target`. Close it to remove an unfinished file.
    With `file_name`, an archive of one file is written to that name in the directory `target`."""

    def __init__(self, what: str, target: str, limit: int, file_name: str = "") -> None:
        self._file_name = file_name
        self._what, self._target, self._limit = what, pathlib.Path(target).resolve(), limit
        self._used, self._links = 0, _Links(self._target)
        self._parent = "", self._target  # of the last entry: its name in the archive, and its path
        self._parser = self._parse()

    def restart(self) -> Sink:
        """Returns the sink for a new archive. What earlier ones have left on the disk still counts towards the limit."""
        self.close()
        self._received, self._skipped, self._is_complete = bytearray(), 0, False
        self._parser = self._parse()
        self._wanted = next(self._parser)
        return self._feed

    def _feed(self, data: bytes) -> None:
        self._received += data
        while len(self._received) >= self._wanted:
            chunk = self._received[:self._wanted]
            del self._received[:self._wanted]
            self._wanted = self._parser.send(chunk)

    def finish(self) -> None:
        if not self._is_complete:
            raise self._malformed("it ends early")
        if self._skipped:
            log.warning("%s: left out %d symbolic links that could lead outside the target", self._what, self._skipped)

    def close(self) -> None:
        self._parser.close()

    def _malformed(self, cause: str) -> Error:
        return Error(f"{self._what}: the guest's archive is refused: {cause}")

    def _parse(self) -> Generator[int, bytearray, None]:
        """Yields how many bytes it needs next."""
        long: dict[bytes, str] = {}
        while any(block := (yield BLOCK)):
            try:
                info = tarfile.TarInfo.frombuf(bytes(block), "utf-8", "surrogateescape")
            except tarfile.TarError as error:
                raise self._malformed(str(error)) from None
            self._used += abs(info.size) + (0 if info.name == "." and not long else ENTRY_BYTES)
            if self._used > self._limit:
                raise OutputTooLarge(f"{self._what}: the files exceed the limit of {self._limit} bytes; "
                                     "pass a larger limit")
            if info.type in (tarfile.GNUTYPE_LONGNAME, tarfile.GNUTYPE_LONGLINK) and 0 < info.size <= NAME_BYTES_MAX:
                long[info.type] = (yield info.size + -info.size % BLOCK).partition(b"\0")[0].decode(errors="surrogateescape")
            else:
                info.name, info.linkname = long.pop(tarfile.GNUTYPE_LONGNAME, info.name), long.pop(tarfile.GNUTYPE_LONGLINK, info.linkname)
                yield from self._create(info)
        self._is_complete = True
        yield tarfile.RECORDSIZE + BLOCK
        raise self._malformed("data follows its end")

    def _locate(self, name: str) -> pathlib.Path:
        """Asks the file system about each parent, since it may ignore case and may have had links before. No entry can
        replace a directory, so that answer holds for the next entries with the same parent."""
        top, *parts = name.split("/")
        if top != "." or not all(map(_is_local_name, parts)):
            raise self._malformed(f"the name {name!r} could lead outside the target")
        if not parts:
            return self._target
        if (parent := name.rpartition("/")[0]) != self._parent[0]:
            for path in itertools.accumulate(parts[:-1], operator.truediv, initial=self._target):
                if not ((status := _status_of(path)) and stat.S_ISDIR(status.st_mode)):
                    raise self._malformed(f"the parent of {name!r} is not a directory")
            self._parent = parent, path
        return self._parent[1] / parts[-1]

    def _locate_file(self) -> pathlib.Path:
        if not _is_local_name(self._file_name):
            raise Error(f"{self._what}: {self._file_name!r} cannot name a file here; give the target's full path")
        return self._target / self._file_name

    def _create(self, info: tarfile.TarInfo) -> Generator[int, bytearray, None]:
        path = self._locate(info.name)
        if info.type == tarfile.REGTYPE and info.size >= 0:
            if info.name == ".":
                path = self._locate_file() if self._file_name else path
                path.parent.mkdir(parents=True, exist_ok=True)
            yield from self._write(path, info)
        elif info.isdir():
            if path.is_symlink():
                path.unlink()
            path.mkdir(info.mode & 0o755 | 0o700, parents=True, exist_ok=True)
        elif not info.issym() or path == self._target:
            raise self._malformed(f"{info.name!r} is not a file or directory")
        elif self._links.admits(path, info.linkname):
            path.unlink(missing_ok=True)
            path.symlink_to(info.linkname)
        else:
            self._skipped += 1

    def _write(self, path: pathlib.Path, info: tarfile.TarInfo) -> Generator[int, bytearray, None]:
        if (old := _status_of(path)) and not stat.S_ISREG(old.st_mode):
            raise Error(f"{self._what}: {path} exists and is not a regular file; choose another target, or end it "
                        "with / to download into a directory")
        draft = path.with_name(f".cocoon-download-{token_hex(8)}")
        try:
            with open(draft, "xb", opener=lambda name, flags: os.open(name, flags, info.mode & 0o755 | 0o600)) as file:
                for start in range(0, info.size, CHUNK_BYTES):
                    file.write((yield min(CHUNK_BYTES, info.size - start)))
            yield -info.size % BLOCK
            _install(draft, path)
        except BaseException:
            self._used -= info.size
            draft.unlink(missing_ok=True)
            raise
