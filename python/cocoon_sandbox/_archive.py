"""Extracts a stream in GNU tar's format. `tarfile` only decodes the headers: its reader blocks, remembers every entry
and takes extensions of any size."""
import contextlib
import dataclasses
import errno
import itertools
import operator
import os
import pathlib
import re
import shutil
import stat
import tarfile
from collections.abc import Generator
from secrets import token_hex
from typing import BinaryIO

from ._errors import Error, OutputTooLarge
from ._omissions import SPECIAL, Omissions
from ._streams import CHUNK_BYTES, Sink

BLOCK = tarfile.BLOCKSIZE
NAME_BYTES_MAX = 4096
OMISSION = b"O"  # the type of an entry
ENTRY_BYTES = 4096  # what each entry counts towards the limit, so that empty files cannot fill a disk
PATH_BYTES_MAX = 256 << 20  # of the paths of new directories and late links, which stay in memory
WINDOWS_SPECIAL = re.compile(r"[\\:]|[. ]$|^(con|prn|aux|nul|com.|lpt.|conin\$|conout\$) *(\.|$)", re.IGNORECASE)
WINDOWS_JUNCTION = 0xA0000003  # IO_REPARSE_TAG_MOUNT_POINT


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


def _set_mode(path: str | pathlib.Path, mode: int) -> None:
    try:
        os.chmod(path, mode)
    except OSError as error:
        if error.errno not in (errno.EPERM, errno.ENOTSUP, errno.ENOSYS):  # some file systems have no modes
            raise


def _create_private(path: pathlib.Path) -> BinaryIO:
    return open(path, "xb", opener=lambda name, flags: os.open(name, flags, 0o600))


def _overwrite(draft: pathlib.Path, path: pathlib.Path, old_size: int) -> None:
    """What is beyond the old end is written first, so that a full disk leaves the old content."""
    with draft.open("rb") as source:
        size = os.fstat(source.fileno()).st_size
        source.seek(old_size)
        try:
            with path.open("ab") as file:
                shutil.copyfileobj(source, file)
        except BaseException:
            os.truncate(path, old_size)
            raise
        source.seek(0)
        with open(os.open(path, os.O_WRONLY | getattr(os, "O_BINARY", 0)), "wb") as file:
            while file.tell() < old_size and (data := source.read(CHUNK_BYTES)):
                file.write(data)
            file.truncate(size)


def _install(draft: pathlib.Path, path: pathlib.Path, new_mode: int) -> None:
    """As `cp -f`: an existing file keeps its owner and mode, though without set-id bits, and becomes executable if the
    new one is. A link is replaced, and a file with other names is never written in place, since they may lie outside."""
    if not (old := _status_of(path)):
        _set_mode(draft, new_mode)
        os.replace(draft, path)
        return
    mode = old.st_mode & 0o777
    if new_mode & ~mode & stat.S_IXUSR:
        mode |= (mode & 0o444) >> 2
    may_overwrite = old.st_nlink == 1 and not old.st_mode & (stat.S_ISUID | stat.S_ISGID) and os.access(path, os.W_OK)
    _set_mode(draft, mode)
    overwrites = not _take_owner(draft, old) and may_overwrite
    try:
        if not overwrites:
            draft.replace(path)
    except OSError as error:
        overwrites = error.errno == errno.EBUSY and may_overwrite  # a mount point
        if not overwrites:
            raise
    if overwrites:
        _set_mode(draft, 0o600)
        _overwrite(draft, path, old.st_size)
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
        """The target, or the first entry on the way that is not a directory. None unless each ".." stays inside the top
        and leaves a real directory. No entry replaces a directory, but anything else can become a link to elsewhere."""
        if target.startswith("/"):
            return None
        path, has_arrived = link.parent, False
        for part in (part for part in target.split("/") if part not in ("", ".")):
            if part == ".." and not has_arrived and path != self._top:
                path = path.parent
            elif not _is_local_name(part):
                return None
            elif not has_arrived:
                path /= part
                has_arrived = _is_link(path) or not os.path.isdir(path)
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


@dataclasses.dataclass(frozen=True)
class _Received:
    """A complete file that is not in its place yet, because the next entry may withdraw it."""
    info: tarfile.TarInfo
    draft: pathlib.Path
    path: pathlib.Path


class Extractor:
    """Writes a hostile archive, whose top is called ".", to `target`. It continues after an entry that it cannot create.
    With `file_name`, an archive of one file is written to that name in the directory `target`.
    Close it, which removes an unfinished file and gives the new directories their modes."""

    def __init__(self, what: str, target: str, limit: int, file_name: str = "") -> None:
        self._file_name, self.omissions = file_name, Omissions(what)
        self._what, self._target, self._limit = what, pathlib.Path(target).resolve(), limit
        self._used, self._links = 0, _Links(self._target)
        self._parent = "", self._target  # of the last entry: its name in the archive, and its path
        self._blocked: tuple[str, ...] = ()  # the name of the last directory if it has failed, with a final slash
        self._written: set[int] = set()  # hashes of names, so that none of the user's own files gets another name
        self._modes: list[tuple[str, int]] = []  # the final ones of directories, which are private until then
        self._late_links: list[tuple[str, str]] = []  # paths and targets
        self._path_bytes = 0
        self._pending: _Received | None = None
        self._parser = self._parse()

    def restart(self) -> Sink:
        """Returns the sink for a new archive. What earlier ones have left on the disk still counts towards the limit."""
        self._stop()
        self._received, self._is_complete, self._is_file = bytearray(), False, False
        self._blocked, self.omissions = (), Omissions(self._what)
        self._parser = self._parse()
        self._wanted = next(self._parser)
        return self._feed

    def _feed(self, data: bytes) -> None:
        self._received += data
        while len(self._received) >= self._wanted:
            chunk = self._received[:self._wanted]
            del self._received[:self._wanted]
            self._wanted = self._parser.send(chunk)

    def keep_rest(self) -> None:
        """Call it for an archive that has no end because the guest has reported a failure."""
        self._keep_last_file()
        for path, target in self._late_links:
            with self.omissions.of(path):
                self._make_symlink(pathlib.Path(path), target)
        self._late_links.clear()

    def _keep_last_file(self) -> None:
        received, self._pending = self._pending, None
        if received:
            with self.omissions.of(received.path):
                try:
                    _install(received.draft, received.path, received.info.mode & 0o777)
                except BaseException:
                    received.draft.unlink(missing_ok=True)
                    raise
                self._written.add(hash(received.info.name))

    def finish(self) -> None:
        """Raises the error of the first entry that has failed."""
        if not self._is_complete:
            raise self._malformed("it ends early")
        self.close()
        self.omissions.check()

    def close(self) -> None:
        self._stop()
        while self._modes:  # children first, so that no other user can replace one with a link before its turn
            path, mode = self._modes.pop()
            with self.omissions.of(path):
                if status := _status_of(pathlib.Path(path)):
                    _set_mode(path, mode | status.st_mode & stat.S_ISGID)

    def _stop(self) -> None:
        self._parser.close()
        self._late_links.clear()
        self._discard_last_file()

    def _discard_last_file(self) -> None:
        if self._pending:
            self._used -= self._pending.info.size
            self._pending.draft.unlink(missing_ok=True)
        self._pending = None

    def _malformed(self, cause: str) -> Error:
        return Error(f"{self._what}: the guest's archive is refused: {cause}")

    def _count(self, size: int) -> None:
        self._used += size
        if self._used > self._limit:
            raise OutputTooLarge(f"{self._what}: the files exceed the limit of {self._limit} bytes; pass a larger limit")

    def _parse(self) -> Generator[int, bytearray]:
        """Yields how many bytes it needs next."""
        long: dict[bytes, str] = {}
        noted: str | None = None
        has_free_entry = has_free_note = True  # so that a file of exactly the limit fits
        while any(block := (yield BLOCK)):
            try:
                info = tarfile.TarInfo.frombuf(bytes(block), "utf-8", "surrogateescape")
            except tarfile.TarError as error:
                raise self._malformed(str(error)) from None
            is_extension = info.type in (tarfile.GNUTYPE_LONGNAME, tarfile.GNUTYPE_LONGLINK)
            if not is_extension:
                info.name, info.linkname = long.pop(tarfile.GNUTYPE_LONGNAME, info.name), long.pop(tarfile.GNUTYPE_LONGLINK, info.linkname)
                if info.isfifo() and self._pending and info.name == self._pending.info.name:
                    self.omissions.fail(Error(f"{self._what}: the guest could not read all of {self._pending.path}"))
                    self._used += self._pending.info.size  # it still counts, or a guest could send files without end
                    self._discard_last_file()
                    continue
                self._keep_last_file()
                if self._is_file:
                    raise self._malformed("an entry follows its only file")
                self._report_noted(noted, info.name)
                noted = info.name if info.type == OMISSION else None
            is_free = has_free_entry and info.name == "." and info.type in (tarfile.REGTYPE, tarfile.DIRTYPE)
            has_free_entry &= not is_free
            self._count(abs(info.size) + (0 if is_free or (has_free_note and info.type == OMISSION) else ENTRY_BYTES))
            has_free_note = False
            if is_extension and 0 < info.size <= NAME_BYTES_MAX:
                long[info.type] = (yield info.size + -info.size % BLOCK).partition(b"\0")[0].decode(errors="surrogateescape")
            elif info.type == tarfile.REGTYPE and info.size >= 0:
                yield from self._receive(info)
            elif info.type != OMISSION and not info.name.startswith(self._blocked):
                self._create(info)
        self.keep_rest()
        self._report_noted(noted, None)
        self._is_complete = True
        yield tarfile.RECORDSIZE + BLOCK
        raise self._malformed("data follows its end")

    def _report_noted(self, name: str | None, next_name: str | None) -> None:
        """A guest of 0.7.0 or 0.8.0 writes OMISSION for a socket, pipe or device. Before a file of the same name, it only
        means that the file has extended attributes, which no copy keeps."""
        if name is not None and name != next_name:
            self.omissions.skip(self._target / name, SPECIAL)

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
        if self._file_name and not _is_local_name(self._file_name):
            raise Error(f"{self._what}: {self._file_name!r} cannot name a file here; give the target's full path")
        path = self._target / self._file_name
        path.parent.mkdir(parents=True, exist_ok=True)
        return path

    def _create(self, info: tarfile.TarInfo) -> None:
        path = self._locate(info.name)
        if path == self._target:
            if not info.isdir():
                raise self._malformed(f"{info.name!r} is not a file or directory")
            path.parent.mkdir(parents=True, exist_ok=True)
            self._make_directory(path, info.mode & 0o1777)
        elif info.isdir():
            self._blocked = (info.name + "/",)
            with self.omissions.of(path):
                self._make_directory(path, info.mode & 0o1777)
                self._blocked = ()
        elif info.isdev():
            self.omissions.skip(path, SPECIAL)
        elif info.issym() and "/.." in re.sub(r"^(\.\./)+", "", info.linkname):
            # A target such as s/../x is safe only if s is a directory, which may come later in the archive.
            self._count_paths(str(path), info.linkname)
            self._late_links.append((str(path), info.linkname))
        elif info.issym():
            with self.omissions.of(path):
                self._make_symlink(path, info.linkname)
        elif not info.islnk():
            raise self._malformed(f"{info.name!r} is not a file or directory")
        elif hash(info.linkname) in self._written and info.linkname != ".":
            with self.omissions.of(path):
                self._make_hard_link(path, self._locate(info.linkname), info.mode & 0o777)
        else:
            self.omissions.fail(Error(f"{self._what}: {path} is a hard link to a file that was not copied"))

    def _make_directory(self, path: pathlib.Path, mode: int) -> None:
        if (old := _status_of(path)) and stat.S_ISDIR(old.st_mode):
            # An earlier copy of a read-only directory can be updated.
            if mode & 0o700 == 0o700 or old.st_mode & 0o1777 != mode:
                return
            _set_mode(path, stat.S_IMODE(old.st_mode) | 0o700)
        else:
            if path.is_symlink():
                path.unlink()
            # With 0o700, a directory on Windows would not inherit the rights of its parent.
            path.mkdir(0o777 if os.name == "nt" else 0o700)
        self._modes.append((str(path), mode))
        self._count_paths(str(path))

    def _count_paths(self, *paths: str) -> None:
        self._path_bytes += sum(map(len, paths))
        if self._path_bytes > PATH_BYTES_MAX:
            raise OutputTooLarge(f"{self._what}: the paths of the directories and links exceed {PATH_BYTES_MAX} bytes; "
                                 "download it in parts")

    def _make_symlink(self, path: pathlib.Path, target: str) -> None:
        if path.is_symlink() and os.readlink(path) == target:
            return
        if not self._links.admits(path, target):
            self.omissions.skip(path, "it is a symbolic link that could lead outside the target")
        elif draft := self._draft_for(path):
            try:
                draft.symlink_to(target)
                draft.replace(path)
            finally:
                draft.unlink(missing_ok=True)

    def _draft_for(self, path: pathlib.Path) -> pathlib.Path | None:
        if (old := _status_of(path)) and not stat.S_ISREG(old.st_mode):
            self.omissions.fail(Error(f"{self._what}: {path} exists and is not a regular file; choose another target, "
                                      "or end it with / to download into a directory"))
            return None
        return path.with_name(f".cocoon-download-{token_hex(8)}")

    def _make_hard_link(self, path: pathlib.Path, first: pathlib.Path, mode: int) -> None:
        """If an existing file would lose its mode or owner, or the file system refuses the link, `path` gets a copy."""
        file, old = _status_of(first), _status_of(path)
        if not (file and stat.S_ISREG(file.st_mode)):  # a relative symbolic link would lead elsewhere from here
            raise self._malformed(f"{path} is a hard link to what is not a file")
        if (old and os.path.samestat(file, old)) or not (draft := self._draft_for(path)):
            return
        try:
            if not old or (old.st_mode, old.st_uid, old.st_gid) == (file.st_mode, file.st_uid, file.st_gid):
                with contextlib.suppress(OSError):
                    draft.hardlink_to(first)
                    draft.replace(path)
                    return
                draft.unlink(missing_ok=True)
            self._count(file.st_size)
            with first.open("rb") as source, _create_private(draft) as copy:
                shutil.copyfileobj(source, copy)
            _install(draft, path, mode)
        finally:
            draft.unlink(missing_ok=True)

    def _receive(self, info: tarfile.TarInfo) -> Generator[int, bytearray]:
        left, self._is_file = info.size, info.name == "."
        if not info.name.startswith(self._blocked):
            path = self._locate_file() if info.name == "." else self._locate(info.name)
            if draft := self._draft_for(path):
                with self.omissions.of(path):
                    try:
                        with _create_private(draft) as file:
                            while left:
                                left -= len(chunk := (yield min(CHUNK_BYTES, left)))
                                file.write(chunk)
                        self._pending = _Received(info, draft, path)
                    except BaseException as error:
                        self._used -= 0 if isinstance(error, OSError) else info.size
                        draft.unlink(missing_ok=True)
                        raise
        while left:
            left -= len((yield min(CHUNK_BYTES, left)))
        yield -info.size % BLOCK
