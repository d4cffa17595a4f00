"""The files that COPY takes from a build's directory on this machine. Nothing outside that directory is read."""
import fnmatch
import hashlib
import os
import pathlib
import posixpath
import re
import stat
import tarfile
from collections.abc import Iterator, Sequence

from e2b_dockerfile_utils import PatternMatcher

from .._streams import CHUNK_BYTES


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
            if re.search(r"[*?[]", part):
                names = [f"{name}/{child}" for name in names if (self._root / name).is_dir()
                         for child in sorted(os.listdir(self._root / self._resolved(name)))
                         if fnmatch.fnmatchcase(child, part.replace("[^", "[!"))]
            else:
                names = [f"{name}/{part}" for name in names]
        return [name for name in map(posixpath.normpath, names) if self._tree(name) and self._tree(self._resolved(name))]

    def sources(self, patterns: Sequence[str]) -> list[str]:
        """As in Docker, a wildcard may match nothing if another pattern matches."""
        found = []
        for pattern in patterns:
            found += (names := self._matches(pattern))
            if not names and not re.search(r"[*?[]", pattern):
                raise ValueError(f"{pattern} is not in {self._root}, or .dockerignore excludes it")
        if not found:
            raise ValueError(f"nothing in {self._root} matches {' '.join(patterns)}, or .dockerignore excludes it")
        return found

    def is_archive(self, name: str) -> bool:
        return (self._root / name).is_file() and tarfile.is_tarfile(self._root / name)

    def pack(self, sources: Sequence[str], target: pathlib.Path) -> str:
        """Writes a tar archive in which each source is at path_in_archive(). A source that is a link is followed.
        Returns a digest of its names, modes and contents, without the times."""
        with tarfile.open(target, "w", format=tarfile.GNU_FORMAT) as archive:
            for number, source in enumerate(sources):
                top = self._resolved(source)
                for name in self._tree(top):
                    inner = posixpath.join(path_in_archive(number, source), posixpath.relpath(name, top))
                    _add(archive, self._root / name, posixpath.normpath(inner))
        digest = hashlib.sha256()
        with tarfile.open(target) as archive:
            for entry in archive:
                digest.update(ascii((entry.name, entry.type, entry.mode, entry.linkname, entry.size)).encode())
                content = archive.extractfile(entry) if entry.isfile() else None
                while content and (data := content.read(CHUNK_BYTES)):
                    digest.update(data)
        return digest.hexdigest()


def path_in_archive(number: int, source: str) -> str:
    return posixpath.normpath(f"{number}/{posixpath.basename(source)}")


def _add(archive: tarfile.TarFile, path: pathlib.Path, name: str) -> None:
    """Sockets, pipes and devices are left out."""
    status, entry = path.lstat(), tarfile.TarInfo(name)
    entry.mode, entry.mtime = stat.S_IMODE(status.st_mode), max(int(status.st_mtime), 0)
    if stat.S_ISREG(status.st_mode):
        entry.size = status.st_size
        with open(path, "rb") as file:
            archive.addfile(entry, file)
    elif stat.S_ISDIR(status.st_mode):
        entry.type = tarfile.DIRTYPE
        archive.addfile(entry)
    elif stat.S_ISLNK(status.st_mode):
        entry.type, entry.linkname = tarfile.SYMTYPE, os.readlink(path)
        archive.addfile(entry)
