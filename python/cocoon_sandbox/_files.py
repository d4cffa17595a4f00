"""The calls of a sandbox that work on files. They have the rights of `user`, by default those of commands.
Repeating one does no harm, so one that the guest has lost is started again."""
import builtins
import contextlib
import dataclasses
import os
import posixpath
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import TypeVar

from ._archive import Extractor, is_file_name, pack
from ._call import Call, Feeder
from ._command import WRITE, Command
from ._deadline import Deadline
from ._errors import CommandLost, Error, Unsupported, excerpt, file_error, local_errno
from ._guest import Guest
from ._objects import TIMEOUT, random_name
from ._programs import Path, User, operand, user_field
from ._protocol import Fields
from ._results import FileInfo, parse_entries
from ._streams import MESSAGE_BYTES_MAX, Collector, Input, Sink, Source
from ._waiting import from_thread, offload

T = TypeVar("T")
ATTEMPTS = 5
ERRNO_MAX = 125


async def _repeating(attempt: Callable[[], Awaitable[T]]) -> T:
    for _ in range(ATTEMPTS - 1):
        with contextlib.suppress(CommandLost):
            return await attempt()
    return await attempt()


class _Operation:
    def __init__(self, guest: Guest, verb: str, path: Path, user: User, timeout: float | None, limit: int = MESSAGE_BYTES_MAX) -> None:
        self._guest, self._user, self._limit, self.path = guest, user, limit, os.fspath(path)
        self.deadline: Deadline = guest.objects.deadline(f"{verb} {self.path!r}", timeout)

    def _collector(self, sink: Sink | None = None) -> Collector:
        return Collector(self.deadline.what, self._limit, on_stdout=sink, stderr_limit=MESSAGE_BYTES_MAX)

    async def once(self, tool: str, *words: int | None, chunks: Iterator[bytes] | None = None, sink: Sink | None = None) -> bytes:
        collector = self._collector(sink)
        request: Fields = [("tool", 1), ("arg", tool), ("arg", self.path), *(("arg", word) for word in words), user_field(self._user)]
        with collector.added_to_errors():
            ended = await Call(self._guest, self.deadline, request, feeder=Feeder(chunks) if chunks else None, collector=collector).run()
        if 0 < ended.code <= ERRNO_MAX:
            cause = excerpt(collector.kept()[1]).removeprefix("cocoon-guest: ").removeprefix(f"{tool} {self.path}: ")
            raise file_error(f"{self.deadline.what}: {cause}", local_errno(ended.code), self.path)
        return collector.result(ended.code, check=True).stdout

    async def run(self, tool: str) -> bytes:
        return await _repeating(lambda: self.once(tool))

    async def without_session(self, words: Sequence[str], source: Source, draft: str = "") -> bytes:
        collector = self._collector()
        command = Command(self._guest.objects, self.deadline, from_thread(collector.take, self.deadline))
        with collector.added_to_errors():
            code = await offload(lambda: command.run(words, source, draft=draft), self.deadline, cleans_up=True)
        return collector.result(code, check=True).stdout


class Files:
    _guest: Guest

    async def read(self, path: Path, *, limit: int = 256 << 20, user: User = None, timeout: float | None = TIMEOUT) -> bytes:
        """The whole file. One of more than `limit` bytes raises OutputTooLarge."""
        operation = _Operation(self._guest, "read", path, user, timeout, limit)
        try:
            return await operation.run("read")
        except Unsupported:
            if user is not None:
                raise
        return await operation.without_session(["cat", operand(path)], Source(b""))

    async def write(self, path: Path, data: Input, *, mode: int | None = None, in_place: bool = False, user: User = None,
                    timeout: float | None = TIMEOUT) -> None:
        """Replaces the file, or a symbolic link, atomically, and creates its directories. The mode defaults to that of the old
        file, or 0o644. `in_place` writes as a shell's > does: through links, keeping the owner, and not atomically."""
        operation, source = _Operation(self._guest, "write", path, user, timeout), Source(data)
        directory, name = posixpath.split(operand(path))
        if not is_file_name(name):
            raise ValueError(f"{operation.path!r} does not name a file")
        if mode is not None and not 0 <= mode <= 0o7777:
            raise ValueError(f"mode must be from 0 to 0o7777, not {mode:#o}")
        try:
            await _repeating(lambda: operation.once("overwrite" if in_place else "write", source.size, mode, chunks=source.chunks()))
            return
        except Unsupported:
            if in_place or user is not None:
                raise
        draft = posixpath.join(directory, random_name(".cocoon-write"))
        await operation.without_session(
            ["sh", "-c", WRITE, "sh", operand(path), draft, str(source.size), "" if mode is None else f"{mode:o}"], source, draft)

    async def list(self, path: Path = ".", *, limit: int = 16 << 20, user: User = None,
                   timeout: float | None = TIMEOUT) -> builtins.list[FileInfo]:
        """A directory's entries, by name. Links are not followed. An entry takes its name and about 40 bytes of `limit`."""
        operation = _Operation(self._guest, "list", path, user, timeout, limit)
        entries = parse_entries(operation.deadline.what, await operation.run("list"))
        if not all(is_file_name(entry.name) for entry in entries):
            raise Error(f"{operation.deadline.what}: the guest sent a path in place of a name")
        return sorted(entries, key=lambda entry: entry.name)

    async def stat(self, path: Path, *, follow_symlinks: bool = True, user: User = None, timeout: float | None = TIMEOUT) -> FileInfo:
        operation = _Operation(self._guest, "stat", path, user, timeout)
        for entry in parse_entries(operation.deadline.what, await operation.run("stat" if follow_symlinks else "lstat")):
            return dataclasses.replace(entry, name=posixpath.basename(operation.path.rstrip("/")))
        raise Error(f"{operation.deadline.what}: the guest sent no entry")

    async def mkdir(self, path: Path, *, user: User = None, timeout: float | None = TIMEOUT) -> None:
        """With its parents. It may exist."""
        await _Operation(self._guest, "mkdir", path, user, timeout).run("mkdir")

    async def remove(self, path: Path, *, recursive: bool = False, user: User = None, timeout: float | None = TIMEOUT) -> None:
        """A file, a link or an empty directory; with `recursive`, any directory. Links are not followed."""
        name = os.fspath(path).rstrip("/")
        if not is_file_name(posixpath.basename(name)):
            raise ValueError(f"{path!r} must end with the name of what is to be removed")
        operation, tool = _Operation(self._guest, "remove", name, user, timeout), "remove-tree" if recursive else "remove"
        try:
            await operation.once(tool)
        except CommandLost:
            with contextlib.suppress(FileNotFoundError):
                await operation.run(tool)

    async def upload(self, local: Path, remote: Path, *, user: User = None, timeout: float | None = TIMEOUT) -> None:
        """Streams a file or a directory to the path `remote`. A directory is merged into an existing one."""
        if os.path.isdir(local):
            operation = _Operation(self._guest, "upload to", remote, user, timeout)
            await _repeating(lambda: operation.once("unpack", chunks=pack(os.fspath(local))))
        else:
            with open(local, "rb") as file:
                await self.write(remote, file, mode=os.stat(local).st_mode & 0o777, user=user, timeout=timeout)

    async def download(self, remote: Path, local: Path, *, limit: int = 4 << 30, user: User = None, timeout: float | None = TIMEOUT) -> None:
        """Streams a file or a directory of up to `limit` bytes to the path `local`, and writes nowhere else. A directory is
        merged into an existing one. Links that could lead outside it are left out."""
        operation = _Operation(self._guest, "download", remote, user, timeout)
        with contextlib.closing(Extractor(operation.deadline.what, os.fspath(local), limit)) as extractor:
            await _repeating(lambda: operation.once("pack", sink=extractor.restart()))
            extractor.finish()
