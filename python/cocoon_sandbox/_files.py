"""The calls of a sandbox that work on files. They have the rights of `user`, by default those of commands.
Except for a rename, repeating one does no harm, so one that the guest has lost is started again."""
import builtins
import contextlib
import dataclasses
import errno
import os
import posixpath
import re
import stat
from collections.abc import Iterator

from ._archive import Extractor, is_file_name
from ._call import repeating
from ._command import WRITE
from ._errors import CommandLost, Error, FileError, Unsupported
from ._execute import User, execute_alone, operand, run_tool, user_field
from ._guest import Guest
from ._notices import TRANSFER, Wait
from ._objects import TIMEOUT, random_name
from ._omissions import Omissions
from ._packer import Packer
from ._paths import Path, expand, guest_path, local_path, names_directory
from ._results import FileInfo, parse_entries
from ._streams import MESSAGE_BYTES_MAX, Collector, Input, Sink, Source
from ._values import Duration, Size, byte_limit, file_mode
from ._watch import Watch, start_watch

REPORT_BYTES_MAX = 4 << 20  # of the guest's messages about the entries of a directory
PROGRESS_BYTES = 1 << 20  # renew the default timeout of a copy; a guest cannot hold a call with a trickle
NO_WILDCARDS = "wildcards are not expanded, so name one file or a directory"


class _Operation:
    """One call. `path` is the guest's, and has no ~ once locate() has returned."""

    def __init__(self, guest: Guest, verb: str, path: Path, user: User, timeout: Duration | None,
                 limit: Size | None = MESSAGE_BYTES_MAX) -> None:
        self._guest, self._user, self._limit, self.path = guest, user, byte_limit(limit), guest_path(path)
        self.deadline = guest.objects.deadline(f"{verb} {self.path!r}", timeout)
        self._packed = self._unrenewed = 0

    def as_transfer(self) -> "_Operation":
        self.deadline.is_transfer = self.deadline.is_default
        return self

    def _note_progress(self, size: int) -> None:
        self._unrenewed += size
        if self.deadline.is_transfer and self._unrenewed >= PROGRESS_BYTES:
            self._unrenewed = 0
            self.deadline.renew()

    async def locate(self) -> "_Operation":
        self.path = await expand(self._guest, self.path, self._user, self.deadline)
        return self

    @contextlib.contextmanager
    def _collecting(self, sink: Sink | None, source: Source | None, is_tree: bool = False) -> Iterator[Collector]:
        collector = Collector(self.deadline.what, self._limit, truncate=is_tree, on_stdout=sink,
                              stderr_limit=REPORT_BYTES_MAX if is_tree else MESSAGE_BYTES_MAX)

        def progress() -> Wait | None:
            done = source.taken if source else self._packed or collector.received
            total = f" of {source.size / (1 << 20):.1f}" if source else ""
            return Wait("Transfer", f"{done / (1 << 20):.1f}{total} MiB", TRANSFER) if done else None
        with self.deadline.notices.about(progress), collector.added_to_errors():
            yield collector

    def _counting(self, chunks: Iterator[bytes]) -> Iterator[bytes]:
        self._packed = 0
        for chunk in chunks:
            self._packed += len(chunk)
            self._note_progress(len(chunk))
            yield chunk

    async def once(self, tool: str, *words: str | int | None, source: Source | None = None,
                   archive: Iterator[bytes] | None = None, sink: Sink | None = None, path: str = "") -> bytes:
        chunks = self._counting(source.chunks()) if source else archive and self._counting(archive)
        with self._collecting(sink, source, tool in ("pack", "unpack")) as collector:
            try:
                return await run_tool(self._guest, self.deadline, collector, tool, path or self.path, self._user,
                                      *words, chunks=chunks)
            except FileError as error:
                error.filename, error.stderr = self.path, collector.kept()[1]
                if error.errno == errno.ENOENT and re.search("[*?]", self.path):
                    error.args = (f"{error}; {NO_WILDCARDS}",)
                raise

    async def run(self, tool: str) -> bytes:
        return await repeating(lambda: self.once(tool))

    async def without_session(self, words: list[str], source: Source | None = None, draft: str = "") -> bytes:
        with self._collecting(None, source) as collector:
            ended = await execute_alone(self._guest, self.deadline, collector, words, source or Source(b""),
                                        draft=draft)
        return collector.result(ended.code, check=True).stdout

    async def write(self, source: Source, mode: int | None, in_place: bool = False, is_copy: bool = False) -> None:
        directory, name = posixpath.split(operand(self.path))
        if not is_file_name(name):
            raise ValueError(f"{self.path!r} does not name a file; add one, as in {directory + '/notes.txt'!r}")
        try:
            await repeating(lambda: self.once("overwrite" if in_place else "write", source.size, mode,
                                              "copy" if is_copy else None, source=source))
            return
        except Unsupported:
            if in_place or self._user is not None:
                raise
        draft = posixpath.join(directory, random_name(".cocoon-write"))
        words = [operand(self.path), draft, str(source.size), "" if mode is None else f"{mode:o}"]
        await self.without_session(["sh", "-c", WRITE, "sh", *words], source, draft)

    async def send_directory(self, origin: str) -> None:
        """The guest creates the directory from its entry, and so with its mode."""
        parent, name = posixpath.split(self.path.rstrip("/"))
        parent, name = (parent or ".", name) if is_file_name(name) else (self.path, ".")
        packer = Packer(origin, name, omissions := Omissions(self.deadline.what))
        while True:
            try:
                await repeating(lambda: self.once("unpack", archive=packer.chunks(), path=parent))
                break
            except FileError as error:
                if not packer.has_broken_off:
                    omissions.add_to(error)
                    raise
        omissions.check()

    async def receive(self, extractor: Extractor) -> None:
        async def attempt() -> None:
            extract = extractor.restart()

            def sink(data: bytes) -> None:
                self._note_progress(len(data))
                extract(data)
            # A guest that ignores the last word still keeps hard links, and names what it leaves out.
            await self.once("pack", "build", "copy", sink=sink)
        try:
            await repeating(attempt)
        except FileError as error:
            extractor.keep_rest()
            extractor.omissions.add_to(error)
            raise
        extractor.finish()


class Files:
    _guest: Guest

    async def read(self, path: Path, *, limit: Size | None = 256 << 20, user: User = None,
                   timeout: Duration | None = TIMEOUT) -> bytes:
        """The whole file. One of more than `limit` bytes raises OutputTooLarge."""
        operation = await _Operation(self._guest, "read", path, user, timeout, limit).locate()
        try:
            return await operation.run("read")
        except Unsupported:
            if user is not None:
                raise
        return await operation.without_session(["cat", operand(operation.path)])

    async def write(self, path: Path, data: Input, *, mode: int | str | None = None, in_place: bool = False,
                    user: User = None, timeout: Duration | None = TIMEOUT) -> None:
        """Replaces the file, or a symbolic link, atomically, and creates its directories. A mount point such as
        /etc/hosts is written in place. The file keeps its owner, and the mode defaults to that of the old file, or
        0o644. `in_place` writes as a shell's > does: through links, also to devices, and not atomically."""
        source, bits = Source(data), None if mode is None else file_mode(mode)
        operation = await _Operation(self._guest, "write", path, user, timeout).locate()
        try:
            await operation.write(source, bits, in_place)
        except FileError as error:
            if error.errno in (errno.EPERM, errno.EBUSY) and not in_place:
                error.args = (f"{error}; if the file cannot be replaced with its owner, pass in_place=True",)
            raise

    async def list(self, path: Path = ".", *, limit: Size | None = 16 << 20, user: User = None,
                   timeout: Duration | None = TIMEOUT) -> builtins.list[FileInfo]:
        """A directory's entries, by name. Links are not followed. An entry takes its name and about 40 bytes of
        `limit`."""
        operation = await _Operation(self._guest, "list", path, user, timeout, limit).locate()
        entries = parse_entries(operation.deadline.what, await operation.run("list"))
        if not all(is_file_name(entry.name) for entry in entries):
            raise Error(f"{operation.deadline.what}: the guest sent a path in place of a name")
        return sorted(entries, key=lambda entry: entry.name)

    async def stat(self, path: Path, *, follow_symlinks: bool = True, user: User = None,
                   timeout: Duration | None = TIMEOUT) -> FileInfo:
        """The type, size, mode, owner and time of a file. A missing one raises FileNotFoundError."""
        operation = await _Operation(self._guest, "stat", path, user, timeout).locate()
        output = await operation.run("stat" if follow_symlinks else "lstat")
        for entry in parse_entries(operation.deadline.what, output):
            return dataclasses.replace(entry, name=posixpath.basename(operation.path.rstrip("/")))
        raise Error(f"{operation.deadline.what}: the guest sent no entry")

    async def mkdir(self, path: Path, *, user: User = None, timeout: Duration | None = TIMEOUT) -> None:
        """Creates a directory with its parents. It may exist."""
        await (await _Operation(self._guest, "mkdir", path, user, timeout).locate()).run("mkdir")

    async def remove(self, path: Path, *, recursive: bool = False, user: User = None,
                     timeout: Duration | None = TIMEOUT) -> None:
        """Removes a file, a link or an empty directory; with `recursive`, any directory. Links are not followed."""
        name = guest_path(path).rstrip("/")
        if not is_file_name(posixpath.basename(name)):
            raise ValueError(f'{path!r} must end with the name of what is to be removed, as in "/work/old"')
        operation = await _Operation(self._guest, "remove", name, user, timeout).locate()
        if operation.path.endswith("/"):
            raise ValueError(f"{name!r} is a home directory; to remove it, pass {operation.path!r}, and for an entry "
                             f"of that name, {'./' + name!r}")
        tool = "remove-tree" if recursive else "remove"
        try:
            await operation.once(tool)
        except CommandLost:
            with contextlib.suppress(FileNotFoundError):
                await operation.run(tool)
        except FileError as error:
            if error.errno == errno.ENOTEMPTY and not recursive:
                error.args = (f"{error}; pass recursive=True",)
            raise

    async def rename(self, path: Path, destination: Path, *, user: User = None,
                     timeout: Duration | None = TIMEOUT) -> None:
        """Moves a file, link or directory to exactly `destination`, atomically, and creates the directories before it.
        It replaces a file or an empty directory there. Both paths must be on one file system."""
        target = guest_path(destination)
        if names_directory(target):
            raise ValueError(f'{target!r} must end with the new name, as in "/work/new"')
        operation = await _Operation(self._guest, "rename", path, user, timeout).locate()
        if operation.path.endswith("/") and "/" not in (name := guest_path(path)):
            raise ValueError(f"{name!r} is a home directory; to rename it, pass {operation.path!r}, and for an entry "
                             f"of that name, {'./' + name!r}")
        try:
            await operation.once("rename", await expand(self._guest, target, user, operation.deadline))
        except FileError as error:
            if error.errno == errno.EXDEV:
                error.args = (f'{error}; to copy it instead, use run(["mv", ...])',)
            raise

    async def watch(self, path: Path = ".", *, recursive: bool = False, user: User = None,
                    timeout: Duration | None = TIMEOUT) -> Watch:
        """Collects the changes in a directory from now on; with `recursive`, also in all directories below it.
        Links in it are not followed. `timeout` limits only the start."""
        operation = await _Operation(self._guest, "watch", path, user, timeout).locate()
        rights = [user_field(user)]
        return await repeating(lambda: start_watch(self._guest, operation.deadline, operation.path, recursive, rights))

    async def upload(self, local: Path, remote: Path, *, user: User = None, timeout: Duration | None = TIMEOUT) -> None:
        """Streams a file or a directory to the path `remote`. A directory is merged into an existing one.
        A file goes into `remote` if that ends with a slash, or is "." or "~".

        Links and modes are kept. Files get the present time, and existing ones keep their owner and mode. A single
        file is written through a symbolic link, and a file of a directory replaces it.

        If an entry cannot be copied, the others still are, and the call then raises an error that names it.
        The default `timeout` starts again after each MiB."""
        origin, operation = local_path(local), _Operation(self._guest, "upload to", remote, user, timeout).as_transfer()
        if os.path.isdir(origin):
            await operation.locate()
            await operation.send_directory(origin)
            return
        if re.search("[*?]", origin) and not os.path.lexists(origin):
            raise FileNotFoundError(errno.ENOENT, f"{os.strerror(errno.ENOENT)}; {NO_WILDCARDS}", origin)
        if stat.S_ISFIFO(os.stat(origin).st_mode):
            raise ValueError(f"{origin!r} is a pipe; read it, and pass its content to write()")
        with open(origin, "rb") as file:
            await operation.locate()
            if operation.path and names_directory(operation.path):
                operation.path = posixpath.join(operation.path, os.path.basename(origin))
            try:
                await operation.write(Source(file), os.fstat(file.fileno()).st_mode & 0o777, is_copy=True)
            except IsADirectoryError as error:
                error.args = (f"{error}; to upload into a directory, write {operation.path + '/'!r}",)
                raise

    async def download(self, remote: Path, local: Path, *, limit: Size | None = 4 << 30, user: User = None,
                       timeout: Duration | None = TIMEOUT) -> None:
        """Streams a file or a directory of up to `limit` bytes to the path `local`, and writes nowhere else.

        A directory is merged into an existing one, without the links that could lead outside it. A file goes into
        `local` if that ends with a slash, as "~/" does, or is ".".

        Links, modes, times and failures are treated as by upload(). Each entry counts 4 KiB more towards `limit`.
        See docs/reference/client.md#files."""
        target, operation = local_path(local), _Operation(self._guest, "download", remote, user, timeout).as_transfer()
        # Taken before locate(), because the guest must not choose a name on this machine.
        name = (posixpath.basename(operation.path) or ".") if target.endswith("/") else ""
        with contextlib.closing(Extractor(operation.deadline.what, target, byte_limit(limit), name)) as extractor:
            await operation.locate()
            await operation.receive(extractor)
