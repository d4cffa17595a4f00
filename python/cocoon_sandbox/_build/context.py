"""The files that COPY takes from a build's directory on this machine. Nothing outside that directory is read."""
import fnmatch
import hashlib
import os
import pathlib
import posixpath
import re
import shutil
import stat
import tarfile
import tempfile
from collections.abc import Callable, Iterator, Sequence

from e2b_dockerfile_utils import PatternMatcher

from .._streams import CHUNK_BYTES
from . import unpacking
from .steps import path_in_archive

BYTES_MAX = 32 << 30  # the most that one instruction copies from a stage, or unpacks


def space_in(folder: pathlib.Path) -> int:
    """Returns how many bytes a stage or an archive may put into the folder. They need twice that space for a while."""
    return min(BYTES_MAX, shutil.disk_usage(folder).free // 3)


def has_wildcard(pattern: str) -> bool:
    return bool(re.search(r"[*?[]", pattern))


def is_match(name: str, pattern: str) -> bool:
    """For one component of a path. As in Go, only ^ negates a class."""
    return fnmatch.fnmatchcase(name, pattern.replace("[!", "[\0!").replace("[^", "[!"))


def chunks_of(path: pathlib.Path) -> Iterator[bytes]:
    with open(path, "rb") as file:
        yield from iter(lambda: file.read(CHUNK_BYTES), b"")


class Context:
    """Names are relative to `root`, with slashes. Errors are ValueError and OSError."""

    def __init__(self, root: pathlib.Path, dockerfile: pathlib.Path) -> None:
        self._root = root.resolve()
        lists = [path for path in (pathlib.Path(f"{dockerfile}.dockerignore"), root / ".dockerignore") if path.is_file()]
        self._ignored = PatternMatcher(lists[0].read_text("utf-8-sig").splitlines() if lists else [])

    def _resolved(self, name: str) -> str:
        path = pathlib.Path(os.path.realpath(self._root / name))
        if not path.is_relative_to(self._root):
            raise ValueError(f"{name} leads outside {self._root}; copy it into that directory")
        return path.relative_to(self._root).as_posix()

    def _tree(self, name: str) -> list[str]:
        """It and all below it, without what is ignored. An ignored directory stays if something in it does."""
        path, is_ignored = self._root / name, name != "." and self._ignored.matches(name)
        below = []
        if path.is_dir() and not path.is_symlink() and (not is_ignored or self._ignored.may_match_under(name)):
            for child in sorted(os.listdir(path)):
                below += self._tree(posixpath.normpath(f"{name}/{child}"))
        return [name, *below] if below or (not is_ignored and os.path.lexists(path)) else []

    def _matches(self, pattern: str) -> list[str]:
        if posixpath.normpath(pattern).split("/")[0] == "..":
            raise ValueError(f"{pattern} is outside {self._root}; copy it into that directory")
        names = ["."]
        for part in filter(None, posixpath.normpath(pattern).split("/")):
            if has_wildcard(part):
                names = [f"{name}/{child}" for name in names if (self._root / name).is_dir()
                         for child in sorted(os.listdir(self._root / self._resolved(name)))
                         if is_match(child, part)]
            else:
                names = [f"{name}/{part}" for name in names]
        return [name for name in map(posixpath.normpath, names) if self._tree(name) and self._tree(self._resolved(name))]

    def sources(self, patterns: Sequence[str]) -> list[str]:
        """As in Docker, a wildcard may match nothing."""
        found = []
        for pattern in patterns:
            found += (names := self._matches(pattern))
            if not names and not has_wildcard(pattern):
                raise ValueError(f"{pattern} is not in {self._root}, or .dockerignore excludes it")
        return found

    def is_unreadable_archive(self, name: str) -> bool:
        return unpacking.is_unreadable(self._root / name)

    def pack(self, sources: Sequence[str], unpacks: bool, target: pathlib.Path, omit: Callable[[str], None]) -> str:
        """Writes an archive for steps.from_archive(). A source that is a link is followed. `omit` is called with the
        name of each file that is left out, or loses its extended attributes.

        Returns a digest of the archive's names, modes and contents, without the times."""
        with tarfile.open(target, "w", format=tarfile.GNU_FORMAT) as archive:
            for number, source in enumerate(sources):
                place = path_in_archive(number, source)
                if unpacks and unpacking.is_archive(self._root / source):
                    _add_for_unpacking(archive, self._root / source, place, target.parent, omit)
                    continue
                top = self._resolved(source)
                linked: dict[tuple[int, int], str] = {}
                for name in self._tree(top):
                    inner = posixpath.normpath(posixpath.join(place, posixpath.relpath(name, top)))
                    if not _add(archive, self._root / name, inner, linked):
                        omit(name)
        digest = hashlib.sha256()
        with tarfile.open(target) as archive:
            for entry in archive:
                digest.update(ascii((entry.name, entry.type, entry.mode, entry.linkname, entry.size)).encode())
                content = archive.extractfile(entry) if entry.isfile() else None
                while content and (data := content.read(CHUNK_BYTES)):
                    digest.update(data)
        return digest.hexdigest()


def _add_for_unpacking(archive: tarfile.TarFile, path: pathlib.Path, name: str, folder: pathlib.Path,
                       omit: Callable[[str], None]) -> None:
    with tempfile.TemporaryFile(dir=folder) as plain, tempfile.TemporaryFile(dir=folder) as script:
        unpacking.rewrite(path, plain, script, space_in(folder), omit)
        for file, entry in ((plain, tarfile.TarInfo(name)), (script, tarfile.TarInfo(f"{posixpath.dirname(name)}.unpack"))):
            entry.size = file.tell()
            file.seek(0)
            archive.addfile(entry, file)


def _add(archive: tarfile.TarFile, path: pathlib.Path, name: str, linked: dict[tuple[int, int], str]) -> bool:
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
        with open(path, "rb") as file:
            archive.addfile(entry, file)
        return True
    archive.addfile(entry)
    return True
