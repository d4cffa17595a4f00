"""The files that COPY --from and RUN --mount take from the guest of another stage. It needs no program of its image."""
import contextlib
import pathlib
import posixpath
import re
import tarfile
import tempfile
from collections.abc import Sequence
from typing import BinaryIO

from .._archive import BLOCK, NAME_BYTES_MAX
from .._deadline import Deadline
from .._streams import CHUNK_BYTES
from .._waiting import complete
from .builder import Builder
from .context import has_wildcard, is_match
from .steps import path_in_archive

BYTES_MAX = 32 << 30  # of one instruction
# What a guest has and its image has not.
_ADDED = re.compile(r"/(\.cocoon|dev|proc|sys|run/cocoon[^/]*|boot/[^/]+-cocoon|etc/(hostname|hosts|machine-id|resolv\.conf)"
                    r"|(usr/)?lib/modules/[^/]+-cloud-amd64)(/.*)?", re.DOTALL)


async def _matches(builder: Builder, pattern: str) -> list[str]:
    paths = ["/"]
    for part in filter(None, pattern.split("/")):
        parents, paths = paths, []
        for parent in parents:
            with contextlib.suppress(FileNotFoundError, NotADirectoryError):
                if has_wildcard(part):
                    found = [posixpath.join(parent, entry.name) for entry in await builder.list(parent, user=0)
                             if is_match(entry.name, part)]
                    paths += [path for path in found if not _ADDED.fullmatch(path)]
                else:
                    await builder.stat(path := posixpath.join(parent, part), user=0)
                    paths.append(path)
    if not paths and not has_wildcard(pattern):
        raise ValueError(f"{pattern} was not found")
    return paths


def _append(packed: BinaryIO, path: str, name: str, archive: BinaryIO) -> None:
    """`packed` has the guest's `path`, which becomes `name`. tarfile's reader would take extensions of any size."""
    packed.seek(0)
    long: dict[bytes, str] = {}
    while (header := packed.read(BLOCK)).strip(b"\0"):
        entry = tarfile.TarInfo.frombuf(header, "utf-8", "surrogateescape")
        left = entry.size + -entry.size % BLOCK
        is_name = entry.type in (tarfile.GNUTYPE_LONGNAME, tarfile.GNUTYPE_LONGLINK)
        if not 0 <= entry.size <= (NAME_BYTES_MAX if is_name else BYTES_MAX):
            raise ValueError("the guest sent a malformed archive")
        if is_name:
            long[entry.type] = packed.read(left).rstrip(b"\0").decode(errors="surrogateescape")
            continue
        inner = long.pop(tarfile.GNUTYPE_LONGNAME, entry.name).removeprefix(".")
        entry.name, entry.linkname = name + inner, long.pop(tarfile.GNUTYPE_LONGLINK, entry.linkname)
        is_wanted = _ADDED.fullmatch(path) or not _ADDED.fullmatch(path + inner)
        archive.write(entry.tobuf(tarfile.GNU_FORMAT, "utf-8") if is_wanted else b"")
        while data := packed.read(min(left, CHUNK_BYTES)):
            left -= len(data)
            archive.write(data if is_wanted else b"")


async def export(builder: Builder, patterns: Sequence[str], target: pathlib.Path, deadline: Deadline) -> None:
    """Writes an archive for steps.from_archive(). The patterns are absolute. Raises ValueError and TarError."""
    async def add(path: str, name: str) -> None:
        await builder.pack(path, packed, BYTES_MAX - archive.tell(), deadline)
        await complete(lambda: _append(packed, path, name, archive))
    paths = [path for pattern in patterns for path in await _matches(builder, pattern)]
    with open(target, "wb") as archive, tempfile.TemporaryFile(dir=target.parent) as packed:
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
                elif not _ADDED.fullmatch(f"/{child.name}"):
                    await add(f"/{child.name}", f"{name}/{child.name}")
        archive.write(bytes(2 * BLOCK))
