"""Exports the files that COPY --from and RUN --mount take from the guest of another stage. This needs no program of
that stage's image."""
import contextlib
import hashlib
import pathlib
import posixpath
import re
import shutil
import tarfile
import tempfile
from collections.abc import Sequence
from typing import BinaryIO

from .._archive import BLOCK, NAME_BYTES_MAX
from .._deadline import Deadline
from .._streams import CHUNK_BYTES
from .._waiting import complete
from .builder import Builder
from .context import BYTES_MAX, has_wildcard, matcher, space_in
from .plan import Omit
from .steps import LINKS, own_link, path_in_archive

MATCHES_MAX = 10_000  # the most paths that one wildcard may match
_OMISSION = b"O"  # the type of an entry that only names what the guest has left out
# The link target of an omission that precedes a file with other extended attributes. A guest of 0.7.0 does not tell.
_NO_CAPABILITIES = "no-capabilities"
_TYPES = (tarfile.REGTYPE, tarfile.DIRTYPE, tarfile.SYMTYPE, tarfile.LNKTYPE, _OMISSION)
_MALFORMED = "the guest sent a malformed archive"
# The paths that a guest has in addition to those of its image.
_ADDED = re.compile(r"/(\.cocoon|dev|proc|sys|run/cocoon[^/]*|boot/[^/]+-cocoon|etc/(hostname|hosts|machine-id|resolv\.conf)"
                    r"|(usr/)?lib/modules/[^/]+-cloud-amd64)(/.*)?", re.DOTALL)


class _Digest:
    """Of an archive's entries, without their times. It is their sum, because a guest lists a directory in no fixed
    order, and so wide that nobody can find other entries with that sum."""
    _BYTES = 512

    def __init__(self) -> None:
        self._sum, self._entry = 0, hashlib.shake_256()

    def update(self, data: bytes) -> None:
        self._entry.update(data)

    def end_entry(self, entry: tarfile.TarInfo) -> None:
        content = self._entry.digest(32)
        described = ascii((content, entry.name, entry.type, entry.mode, entry.uid, entry.gid, entry.linkname))
        self._sum += int.from_bytes(hashlib.shake_256(described.encode()).digest(self._BYTES))
        self._entry = hashlib.shake_256()

    def text(self) -> str:
        return hashlib.sha256(hex(self._sum).encode()).hexdigest()


async def _matches(builder: Builder, pattern: str, deadline: Deadline) -> list[str]:
    paths = ["/"]
    for part in filter(None, pattern.split("/")):
        parents, paths, is_match = paths, [], has_wildcard(part) and matcher(part)
        for parent in parents:
            deadline.step()
            with contextlib.suppress(FileNotFoundError, NotADirectoryError):
                if is_match:
                    found = [posixpath.join(parent, entry.name) for entry in await builder.list(parent, user=0)
                             if is_match(entry.name)]
                    paths += [path for path in found if not _ADDED.fullmatch(path)]
                else:
                    await builder.stat(path := posixpath.join(parent, part), user=0)
                    paths.append(path)
            if len(paths) > MATCHES_MAX:
                raise ValueError(f"{pattern} has more than {MATCHES_MAX} matches; copy their directory")
    if not paths and not has_wildcard(pattern):
        raise ValueError(f"{pattern} was not found")
    return paths


def _inner(name: str) -> str:
    """A name in the guest's archive, without its first dot."""
    first, *parts = name.split("/")
    if first != "." or "\0" in name or {"", ".", ".."} & set(parts):
        raise ValueError(_MALFORMED)
    return name[1:]


def _append(packed: BinaryIO, path: str, name: str, archive: BinaryIO, links: BinaryIO, limit: int,
            omit: Omit, digest: _Digest) -> None:
    """Appends `packed`, the guest's archive of `path`, under `name`. The headers are parsed here, because tarfile's
    reader accepts extended headers of any size. Each entry must follow its directory, so that a hostile image cannot
    write elsewhere in the guest that gets the files."""
    packed.seek(0)
    long: dict[bytes, str] = {}
    directory = ""  # the innermost directory that may still get entries, with a final slash
    suspect = None  # the last omission, which is about capabilities if the file itself follows
    while (header := packed.read(BLOCK)).strip(b"\0"):
        entry = tarfile.TarInfo.frombuf(header, "utf-8", "surrogateescape")
        left = entry.size + -entry.size % BLOCK
        is_name = entry.type in (tarfile.GNUTYPE_LONGNAME, tarfile.GNUTYPE_LONGLINK)
        if not 0 <= entry.size <= (NAME_BYTES_MAX if is_name else BYTES_MAX if entry.type == tarfile.REGTYPE else 0):
            raise ValueError(_MALFORMED)
        if is_name:
            long[entry.type] = packed.read(left).rstrip(b"\0").decode(errors="surrogateescape")
            continue
        inner = _inner(long.pop(tarfile.GNUTYPE_LONGNAME, entry.name))
        parent, target = inner.rpartition("/")[0] + "/", long.pop(tarfile.GNUTYPE_LONGLINK, entry.linkname)
        if not (directory.startswith(parent) if inner else not directory) or entry.type not in _TYPES:
            raise ValueError(_MALFORMED)
        directory = inner + "/" if entry.isdir() else parent if inner else ""
        entry.name, entry.linkname = name + inner, name + _inner(target) if entry.islnk() else target
        if archive.tell() + links.tell() > limit:  # longer names take more space
            raise ValueError(f"the copy exceeds {limit} bytes; copy less, or free space in the temporary directory")
        is_wanted = _ADDED.fullmatch(path) or not _ADDED.fullmatch(path + inner)
        if is_wanted and entry.type == _OMISSION:
            omit(path + inner, False)
            suspect = None if target == _NO_CAPABILITIES else inner
        elif is_wanted:
            if inner == suspect:
                omit(path + inner, True)
            archive.write(entry.tobuf(tarfile.GNU_FORMAT, "utf-8"))
            links.write(own_link(entry.name, entry.uid, entry.gid) if entry.issym() else b"")
        while left:
            if not (data := packed.read(min(left, CHUNK_BYTES))):
                raise ValueError(_MALFORMED)
            left -= len(data)
            if is_wanted:
                archive.write(data)
                digest.update(data)
        if is_wanted:
            digest.end_entry(entry)


async def export(builder: Builder, patterns: Sequence[str], target: pathlib.Path, deadline: Deadline,
                 omit: Omit) -> str:
    """Writes an archive for steps.from_archive(), and returns its digest. The patterns are absolute. `omit` is as for
    Context.pack(). Raises ValueError, OSError and TarError."""
    async def add(path: str, name: str) -> None:
        await builder.pack(path, packed, limit - archive.tell() - links.tell(), deadline)
        await complete(lambda: _append(packed, path, name, archive, links, limit, omit, digest))
    limit, digest = space_in(target.parent), _Digest()
    paths = [path for pattern in patterns for path in await _matches(builder, pattern, deadline)]
    with (open(target, "wb") as archive, tempfile.TemporaryFile(dir=target.parent) as packed,
          tempfile.TemporaryFile(dir=target.parent) as links):
        for number, path in enumerate(paths):
            name = path_in_archive(number, path)
            if path != "/":
                await add(path, name)
                continue
            for child in await builder.list("/", user=0):  # one by one, so that /proc and /sys are not read
                if child.is_symlink:
                    link = tarfile.TarInfo(f"{name}/{child.name}")
                    link.type, link.linkname = tarfile.SYMTYPE, child.target
                    archive.write(link.tobuf(tarfile.GNU_FORMAT, "utf-8"))
                    links.write(own_link(link.name, child.uid, child.gid))
                    digest.end_entry(link.replace(uid=child.uid, gid=child.gid))
                elif not _ADDED.fullmatch(f"/{child.name}"):
                    await add(f"/{child.name}", f"{name}/{child.name}")
        script = tarfile.TarInfo(LINKS)
        script.size = links.tell()
        links.seek(0)
        archive.write(script.tobuf(tarfile.GNU_FORMAT))
        shutil.copyfileobj(links, archive)
        archive.write(bytes(-script.size % BLOCK + 2 * BLOCK))
    return digest.text()
