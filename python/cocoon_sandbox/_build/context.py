"""The files that COPY takes from a build's directory on this machine. Nothing outside that directory is read.

Unlike in Docker, a wildcard in the middle of a path also enters links to directories."""
import contextlib
import fnmatch
import functools
import hashlib
import os
import pathlib
import posixpath
import re
import shutil
import stat
import sys
import tarfile
import tempfile
from collections.abc import Callable, Iterator, Sequence
from typing import IO, BinaryIO, cast

from e2b_dockerfile_utils import PatternMatcher

from .._streams import CHUNK_BYTES
from . import budget, unpacking
from .plan import Omit
from .steps import path_in_archive

BYTES_MAX = 32 << 30  # the most that one instruction copies from a stage, or unpacks
_PARENTS_KEPT = 256


def space_in(folder: pathlib.Path) -> int:
    """Returns how many bytes a stage or an archive may put into the folder. They need twice that space for a while."""
    return min(BYTES_MAX, shutil.disk_usage(folder).free // 3)


def has_wildcard(pattern: str) -> bool:
    return bool(re.search(r"[*?[]", pattern))


def matcher(pattern: str) -> Callable[[str], object]:
    """For one component of a path. As in Go, only ^ negates a class."""
    return re.compile(fnmatch.translate(pattern.replace("[!", "[\0!").replace("[^", "[!"))).match


def chunks_of(path: pathlib.Path) -> Iterator[bytes]:
    with open(path, "rb") as file:
        yield from iter(lambda: file.read(CHUNK_BYTES), b"")


class _Ignored(PatternMatcher):
    """The library tries each pattern on every parent of each path, which would use up the budget of a large tree."""

    def __init__(self, lines: list[str]) -> None:
        super().__init__(lines)
        self._state = functools.lru_cache(_PARENTS_KEPT)(self._evaluate)

    def _evaluate(self, path: str) -> tuple[bool, set[int]]:
        """Whether it is ignored, and the numbers of the patterns that match it or a parent. The last one wins."""
        parent = posixpath.dirname(path)
        is_ignored, numbers = False, set(self._state(parent)[1] if parent else ())
        for number, pattern in enumerate(self._patterns):
            if number in numbers or (pattern.exclusion == is_ignored and pattern.match(path)):
                numbers.add(number)
                is_ignored = not pattern.exclusion
        return is_ignored, numbers

    def matches(self, path: str) -> bool:
        return self._state(path)[0]


class Context:
    """Names are relative to `root`, with slashes. Errors are ValueError and OSError."""

    def __init__(self, root: pathlib.Path, dockerfile: pathlib.Path) -> None:
        self._root = root.resolve()
        lists = [path for path in (pathlib.Path(f"{dockerfile}.dockerignore"), root / ".dockerignore") if path.is_file()]
        self._ignored = _Ignored(lists[0].read_text("utf-8-sig").splitlines() if lists else [])

    def _resolved(self, name: str) -> str:
        path = pathlib.Path(os.path.realpath(self._root / name))
        if not path.is_relative_to(self._root):
            raise ValueError(f"{name} leads outside {self._root}; copy it into that directory")
        return path.relative_to(self._root).as_posix()

    def _tree(self, name: str) -> Iterator[str]:
        """It and all below it, without what is ignored. An ignored directory stays if something in it does."""
        try:
            budget.note_entry(status := os.lstat(path := os.path.join(self._root, name)))
        except (FileNotFoundError, NotADirectoryError):
            return
        if not (is_hidden := name != "." and self._ignored.matches(name)):
            yield name
        if stat.S_ISDIR(status.st_mode) and (not is_hidden or self._ignored.may_match_under(name)):
            for child in sorted(os.listdir(path)):
                for below in self._tree(child if name == "." else f"{name}/{child}"):
                    if is_hidden:
                        is_hidden = False
                        yield name
                    yield below

    def _matches(self, pattern: str) -> list[str]:
        if posixpath.normpath(pattern).split("/")[0] == "..":
            raise ValueError(f"{pattern} is outside {self._root}; copy it into that directory")
        names = ["."]
        for part in filter(None, posixpath.normpath(pattern).split("/")):
            if has_wildcard(part):
                is_match = matcher(part)
                names = [f"{name}/{child}" for name in names if (self._root / name).is_dir()
                         for child in sorted(os.listdir(self._root / self._resolved(name))) if is_match(child)]
            else:
                names = [f"{name}/{part}" for name in names]
        return [name for name in map(posixpath.normpath, names) if any(self._tree(name)) and any(self._tree(self._resolved(name)))]

    def sources(self, patterns: Sequence[str]) -> list[str]:
        """As in Docker, a wildcard may match nothing."""
        found = []
        for pattern in patterns:
            found += (names := self._matches(pattern))
            if not names and not has_wildcard(pattern):
                raise ValueError(f"{pattern} is not in {self._root}, or .dockerignore excludes it")
        return found

    def pack(self, sources: Sequence[str], unpacks: bool, target: pathlib.Path, omit: Omit) -> str:
        """Writes an archive for steps.from_archive(). A source that is a link is followed. `omit` is called for each
        file that is left out, or loses its extended attributes.

        Returns a digest of the archive's names, modes and contents, without the times."""
        with open(target, "wb") as file:
            archive = _Writer(file)
            for number, source in enumerate(sources):
                place = path_in_archive(number, source)
                if unpacks and unpacking.is_archive(path := self._root / source):
                    _add_for_unpacking(archive, path, place, target.parent, omit)
                    continue
                top = self._resolved(source)
                linked: dict[tuple[int, int], str] = {}
                for name in self._tree(top):
                    inner = place if name == top else f"{place}/{name.removeprefix(f'{top}/')}"
                    if not _add(archive, path := self._root / name, inner, linked):
                        omit(name, False)
                    elif _has_capabilities(path):
                        omit(name, True)
            return archive.end()


class _Writer:
    """Unlike a TarFile, it keeps no entry in memory, and it computes the digest in the same pass."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file, self._size, self._headers, self._contents = file, 0, hashlib.sha256(), hashlib.sha256()

    @contextlib.contextmanager
    def entry(self, entry: tarfile.TarInfo) -> Iterator[None]:
        """The block writes the content, which decides the size."""
        start = self._file.tell()
        self._file.write(entry.tobuf(tarfile.GNU_FORMAT))
        self._size = 0
        yield
        if self._size != entry.size:
            entry.size = self._size
            self._file.seek(start)
            self._file.write(entry.tobuf(tarfile.GNU_FORMAT))
            self._file.seek(0, os.SEEK_END)
        self._file.write(bytes(-entry.size % tarfile.BLOCKSIZE))
        self._headers.update(ascii((entry.name, entry.type, entry.mode, entry.linkname, entry.size)).encode())

    def write(self, data: bytes) -> None:
        self._contents.update(data)
        self._size += self._file.write(data)

    def tell(self) -> int:
        return self._size

    def end(self) -> str:
        self._file.write(bytes(2 * tarfile.BLOCKSIZE))
        return self._headers.hexdigest() + self._contents.hexdigest()


def _has_capabilities(path: pathlib.Path) -> bool:
    with contextlib.suppress(OSError):  # the file system may have no extended attributes
        return sys.platform == "linux" and "security.capability" in os.listxattr(path, follow_symlinks=False)
    return False


def _add_for_unpacking(archive: _Writer, path: pathlib.Path, name: str, folder: pathlib.Path, omit: Omit) -> None:
    with tempfile.TemporaryFile(dir=folder) as script:
        with archive.entry(tarfile.TarInfo(name)):
            unpacking.rewrite(path, cast(BinaryIO, archive), script, space_in(folder), omit)
        script.seek(0)
        with archive.entry(tarfile.TarInfo(f"{posixpath.dirname(name)}.unpack")):
            shutil.copyfileobj(script, archive, CHUNK_BYTES)


def _add(archive: _Writer, path: pathlib.Path, name: str, linked: dict[tuple[int, int], str]) -> bool:
    """`linked` has the first name of each file with several hard links. Returns False for a socket, pipe or device,
    which is not added."""
    status, entry = path.lstat(), tarfile.TarInfo(name)
    entry.mode, entry.mtime = stat.S_IMODE(status.st_mode), max(int(status.st_mtime), 0)
    if stat.S_ISDIR(status.st_mode):
        entry.type = tarfile.DIRTYPE
    elif stat.S_ISLNK(status.st_mode):
        entry.type, entry.linkname = tarfile.SYMTYPE, os.readlink(path)
    elif not stat.S_ISREG(status.st_mode):
        return False
    elif status.st_nlink > 1 and (first := linked.setdefault((status.st_dev, status.st_ino), name)) != name:
        entry.type, entry.linkname = tarfile.LNKTYPE, first
    else:
        entry.size = status.st_size
        with archive.entry(entry), budget.open_for_copy(path) as file:
            shutil.copyfileobj(file, archive, CHUNK_BYTES)
        return True
    with archive.entry(entry):
        return True
