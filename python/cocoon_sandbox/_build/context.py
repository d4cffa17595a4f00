"""The files that COPY takes from a build's directory on this machine. Nothing outside that directory is read."""
import fnmatch
import hashlib
import os
import pathlib
import posixpath
import re
import shlex
import stat
import tarfile
import tempfile
from collections.abc import Iterator, Sequence

from e2b_dockerfile_utils import PatternMatcher

from .._streams import CHUNK_BYTES
from .steps import path_in_archive

_ZSTANDARD = b"\x28\xb5\x2f\xfd"


def has_wildcard(pattern: str) -> bool:
    return bool(re.search(r"[*?[]", pattern))


def is_match(name: str, pattern: str) -> bool:
    """For one component of a path."""
    return fnmatch.fnmatchcase(name, pattern.replace("[^", "[!"))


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

    def is_archive(self, name: str) -> bool:
        try:
            with tarfile.open(self._root / name) as archive:
                return archive.next() is not None
        except (tarfile.TarError, OSError, EOFError):
            return False

    def is_unreadable_archive(self, name: str) -> bool:
        """Python reads Zstandard only since 3.14."""
        return (self._root / name).is_file() and next(chunks_of(self._root / name), b"")[:4] == _ZSTANDARD and not self.is_archive(name)

    def pack(self, sources: Sequence[str], unpacks: bool, target: pathlib.Path) -> str:
        """Writes an archive for steps.from_archive(). A source that is a link is followed.
        Returns a digest of its names, modes and contents, without the times."""
        with tarfile.open(target, "w", format=tarfile.GNU_FORMAT) as archive:
            for number, source in enumerate(sources):
                if unpacks and (self._root / source).is_file() and self.is_archive(source):
                    _add_for_unpacking(archive, self._root / source, path_in_archive(number, source))
                    continue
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


def _add_for_unpacking(archive: tarfile.TarFile, path: pathlib.Path, name: str) -> None:
    """Without compression, which the guest's tar may lack. As in Docker, owners are numbers, and no name leaves the
    destination, whose own mode and owner stay."""
    names, modes = [], []
    with tempfile.TemporaryDirectory() as folder:
        plain, script = pathlib.Path(folder, "plain"), pathlib.Path(folder, "script")
        with tarfile.open(path) as given, tarfile.open(plain, "w", format=tarfile.GNU_FORMAT) as written:
            for entry in given:
                content = given.extractfile(entry) if entry.isfile() else None
                entry.name, entry.uname, entry.gname = _confined(entry.name), "", ""
                entry.linkname = _confined(entry.linkname) if entry.islnk() else entry.linkname
                entry.type = tarfile.REGTYPE if content else entry.type
                if entry.name != "./":
                    written.addfile(entry, content)
                    names.append(entry.name)
                    modes += [f"chmod {entry.mode & 0o7777:o} {shlex.quote(entry.name)}"] if entry.mode & 0o6000 else []
        owners = [f'chown -h "$owner" {shlex.join(names[start:start + 100])}' for start in range(0, len(names), 100)]
        script.write_bytes(os.fsencode("\n".join([*owners, *modes])))
        _add(archive, plain, name)
        _add(archive, script, f"{posixpath.dirname(name)}.unpack")


def _confined(name: str) -> str:
    return "." + posixpath.normpath("/" + name.lstrip("/"))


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
