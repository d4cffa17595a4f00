"""An MCP server over stdio that gives a model one sandbox. No tool reaches another sandbox, or this machine's files."""
import argparse
import asyncio
import contextlib
import dataclasses
import functools
import inspect
import os
import signal
import stat
import time
from collections.abc import AsyncIterator, Callable
from typing import Any

from mcp.server.mcpserver import Context, Image, MCPServer
from mcp.server.mcpserver.exceptions import ToolError

from .. import Display, Error, OutputTooLarge, SandboxGone, Snapshot, Timeout, aio
from .._specs import resources
from ._output import with_memory_note

CALL_SECONDS = 50  # many clients cancel a call after 60, and then discard its output
WORK_SECONDS_MIN = 10  # the least part of CALL_SECONDS that remains after the wait for a new sandbox
GRACE_SECONDS = 5  # the time for ending a command that has timed out
PROGRESS_SECONDS = 5
RESPONSE_BYTES = 64 << 10
FILE_BYTES = 16 << 20
PICTURES_MAX, PICTURE_BYTES = 8, 3 << 20
SNAPSHOTS_MAX, SNAPSHOT_SECONDS = 20, 24 * 3600
SNAPSHOT_LABEL = "cocoon-sandbox-mcp"  # its value is the sandbox's UID, because a name may be that of an earlier sandbox
SIGNATURES = {"png": b"\x89PNG\r\n\x1a\n", "jpeg": b"\xff\xd8\xff"}


@dataclasses.dataclass
class CommandResult:
    """`exit_code` is null after a timeout."""
    exit_code: int | None
    stdout: str
    stderr: str
    truncated: bool


class CellOutput:
    """What a model is shown of a cell. A model's API may refuse a whole conversation that has an invalid picture."""

    def __init__(self) -> None:
        self._text, self._is_truncated = bytearray(), False
        self._pictures: list[Image] = []

    def add_text(self, text: str) -> None:
        data, space = text.encode(errors="replace"), RESPONSE_BYTES - len(self._text)
        self._text += data[:space]
        self._is_truncated |= len(data) > space

    def add_result(self, result: Display) -> None:
        kind, data = ("png", result.png) if result.png else ("jpeg", result.jpeg)
        if not data:
            self.add_text(f"{result.text or result.markdown or result.html or ''}\n")
        elif len(self._pictures) < PICTURES_MAX and len(data) <= PICTURE_BYTES and data.startswith(SIGNATURES[kind]):
            self._pictures.append(Image(data=data, format=kind))
        else:
            self.add_text(f"[a picture was left out: a cell returns {PICTURES_MAX} of up to {PICTURE_BYTES} bytes]\n")

    def content(self, problem: str) -> list[str | Image]:
        text = self._text.decode(errors="replace") + ("\n[the output was truncated]\n" if self._is_truncated else "")
        text += problem.encode(errors="replace")[-RESPONSE_BYTES:].decode(errors="replace")
        return [text or "[no text]", *self._pictures]


class _Limit:
    """The time limit of one call. The wait for the sandbox counts towards it, but does not shorten a `timeout` that
    still fits."""

    def __init__(self, timeout: float = CALL_SECONDS) -> None:
        self._timeout, self._end = timeout, time.monotonic() + max(CALL_SECONDS, timeout)

    def left(self) -> float:
        return self._end - time.monotonic()

    def for_work(self) -> float:
        return min(self._timeout, round(self.left(), 1))


class _Server(MCPServer):
    async def call_tool(self, name: str, arguments: dict[str, Any], context: Context[Any, Any] | None = None) -> Any:
        """Reports progress, and returns in time even if the guest does not respond."""
        limit, began = _Limit(), time.monotonic()
        with contextlib.suppress(KeyError, TypeError, ValueError, OverflowError):  # the tool validates its arguments
            limit = _Limit(float(arguments["timeout"]))
        call = asyncio.create_task(super().call_tool(name, arguments, context))
        try:
            while (left := limit.left() + GRACE_SECONDS) > 0:
                await asyncio.wait([call], timeout=min(left, PROGRESS_SECONDS))
                if call.done():
                    return call.result()
                if context:
                    await context.report_progress(time.monotonic() - began)
        finally:
            call.cancel()
        raise ToolError(f"the sandbox has not finished {name} in {time.monotonic() - began:.0f} s. "
                        "It may have had an effect, so check that before you repeat it")


def _snapshot_labels(box: aio.Sandbox) -> dict[str, str]:
    return {SNAPSHOT_LABEL: box._objects.uid}


async def _snapshots_of(box: aio.Sandbox) -> list[Snapshot]:
    """Only those that a server has taken of this sandbox, so that a model reaches no other state."""
    return await aio.snapshots(labels=_snapshot_labels(box), namespace=box.namespace)


async def _own_snapshot(box: aio.Sandbox, name: str) -> Snapshot:
    for snapshot in await _snapshots_of(box):
        if snapshot.name == name:
            return snapshot
    raise ToolError(f"this sandbox has no snapshot {name!r:.300}; list_snapshots shows those that it has")


async def _delete(box: aio.Sandbox) -> None:
    await box.delete()
    with contextlib.suppress(Error):  # they expire anyway, and a user of claims may have no right to snapshots
        for snapshot in await _snapshots_of(box):
            await aio.delete_snapshot(snapshot, namespace=box.namespace)


class Tools:
    """The docstrings of the tools are what the model reads."""

    def __init__(self, options: argparse.Namespace) -> None:
        self._options, self._editing, self._saving = options, asyncio.Lock(), asyncio.Lock()
        self._opening: asyncio.Task[aio.Sandbox] | None = None

    async def _open(self) -> aio.Sandbox:
        options = self._options
        if options.attach:
            return await aio.attach(options.attach, namespace=options.namespace)
        if options.pool:
            return await aio.claim(options.pool, namespace=options.namespace)
        return await aio.create(options.image, cpu=options.cpu, memory=options.memory, namespace=options.namespace)

    @contextlib.asynccontextmanager
    async def _sandbox(self, limit: _Limit) -> AsyncIterator[aio.Sandbox]:
        """The first call starts the VM, since hosts start every server early and give it little time."""
        if self._opening is None or (self._opening.done() and self._opening.exception()):
            self._opening = asyncio.create_task(self._open())
        opening = self._opening
        await asyncio.wait([opening], timeout=limit.left() - WORK_SECONDS_MIN)
        if not opening.done():
            raise ToolError("the sandbox is still starting, so nothing was done; repeat this call")
        try:
            box = opening.result()
            try:
                yield box
            except SandboxGone as error:
                raise ToolError(await self._forget(opening, box)) from error
        except OutputTooLarge as error:
            raise ToolError("that exceeds this tool's size limit; use run_command, as with head or grep") from error
        except (Error, ValueError) as error:
            raise ToolError(str(error)) from error

    async def _forget(self, opening: asyncio.Task[aio.Sandbox], box: aio.Sandbox) -> str:
        """Returns what the model is told. The failed call is not repeated, since it may depend on the lost files."""
        news = f"The sandbox {box.name} was deleted or has reached its time limit. Its files and processes are gone."
        if self._options.attach:
            return f"{news} This server cannot create another: ask the user to restart it with a new sandbox."
        # A concurrent call may have started the next sandbox already.
        if self._opening is opening:
            self._opening = None
            with contextlib.suppress(Error):
                await _delete(box)  # a claim outlives a set that was deleted alone
        return f"{news} The next call gets a new, empty sandbox: create there again what you need."

    async def close(self) -> None:
        if self._opening is not None:
            self._opening.cancel()
            box, = await asyncio.gather(self._opening, return_exceptions=True)
            if isinstance(box, aio.Sandbox) and not self._options.attach:
                await _delete(box)

    async def run_command(self, command: str, cwd: str = ".", timeout: float = 120) -> CommandResult:
        """Runs a shell command in a Linux VM, and kills it after `timeout` seconds. Returns the first 64 KiB of each stream.
        Files persist between calls; variables and the directory do not. Many clients cancel a call after 60 seconds,
        so start a server or longer work with: setsid -f COMMAND > LOG 2>&1"""
        async with self._sandbox(limit := _Limit(timeout)) as box:
            try:
                done = await box.shell(command, cwd=cwd, timeout=limit.for_work(), limit=RESPONSE_BYTES, truncate=True)
            except Timeout as error:
                return CommandResult(None, error.stdout.decode(errors="replace"), f"{error.stderr.decode(errors='replace')}\n{error}", True)
            return CommandResult(done.exit_code, done.text, with_memory_note(done.stderr, done), done.truncated)

    async def run_code(self, code: str, language: str = "python", timeout: float = 120) -> list[str | Image]:
        """Runs a notebook cell in the VM, and interrupts it after `timeout` seconds. Variables persist between calls.
        Returns the first 64 KiB of its output and last value, its error, and its pictures, such as matplotlib's charts."""
        output = CellOutput()
        async with self._sandbox(limit := _Limit(timeout)) as box:
            try:
                cell = await box.run_code(code, language=language, timeout=limit.for_work(), on_stdout=output.add_text,
                                          on_stderr=output.add_text, on_result=output.add_result)
            except Timeout as error:
                return output.content(f"\n{error}")
        return output.content(f"\n{cell.error.traceback or f'{cell.error.name}: {cell.error.value}'}" if cell.error else "")

    async def read_file(self, path: str) -> str:
        """Returns a UTF-8 file of up to 64 KiB from the VM. Read parts of a larger one with run_command."""
        async with self._sandbox(_Limit()) as box:
            content = await box.read(path, limit=RESPONSE_BYTES)
        try:
            return content.decode()
        except UnicodeDecodeError:
            raise ToolError(f"{path} is not UTF-8 text; use run_command, as with od or base64") from None

    async def write_file(self, path: str, content: str) -> str:
        """Creates or overwrites a file in the VM, with its directories."""
        async with self._sandbox(_Limit()) as box, self._editing:
            await box.write(path, content, in_place=True)
        return f"Wrote {path}"

    async def edit_file(self, path: str, old_text: str, new_text: str) -> str:
        """Replaces `old_text`, which must occur exactly once, in a file in the VM."""
        async with self._sandbox(_Limit()) as box, self._editing:
            content, old = await box.read(path, limit=FILE_BYTES), old_text.encode()
            if (count := content.count(old)) != 1:
                raise ToolError(f"edit {path}: old_text occurs {count} times; quote a passage that occurs once")
            await box.write(path, content.replace(old, new_text.encode()), in_place=True)
        return f"Edited {path}"

    async def list_directory(self, path: str = ".") -> str:
        """Lists the mode, size and name of each entry of a directory in the VM."""
        async with self._sandbox(_Limit()) as box:
            lines = [f"{stat.filemode(entry.mode)} {entry.size} {entry.name}\n" for entry in await box.list(path, limit=RESPONSE_BYTES)]
        return "".join(lines).encode(errors="replace").decode()

    async def take_snapshot(self, timeout: float = 600) -> str:
        """Saves the VM's files and running processes for 24 hours, and returns a name for restore_snapshot.
        Use it before a step that may break something. A sandbox can have 20 snapshots."""
        async with self._sandbox(limit := _Limit(timeout)) as box, self._saving:
            if len(await _snapshots_of(box)) >= SNAPSHOTS_MAX:
                raise ToolError(f"the sandbox has {SNAPSHOTS_MAX} snapshots, which is the limit; call delete_snapshot first")
            try:
                return await box.snapshot(ttl=SNAPSHOT_SECONDS, labels=_snapshot_labels(box), timeout=limit.for_work())
            except Timeout:
                raise ToolError("the snapshot is still being taken, and may include what you do from now on; wait until "
                                "list_snapshots shows it as Ready") from None

    async def list_snapshots(self) -> str:
        """Lists the name, state and time of each snapshot from take_snapshot, oldest first."""
        async with self._sandbox(_Limit()) as box:
            await box.refresh()
            return "".join(f"{each.name} {each.state} {each.created}\n" for each in await _snapshots_of(box)) or "[no snapshots]"

    async def restore_snapshot(self, name: str, timeout: float = 600) -> str:
        """Rolls the VM's files and processes back to a snapshot from take_snapshot. All later changes in the VM are lost,
        so take another snapshot first if you may need them. It does not undo what the VM did over the network."""
        async with self._sandbox(limit := _Limit(timeout)) as box, self._editing:
            await box.restore(await _own_snapshot(box, name), timeout=limit.for_work())
        return f"Rolled back to {name}"

    async def delete_snapshot(self, name: str) -> str:
        """Deletes a snapshot from take_snapshot. The VM is not changed."""
        async with self._sandbox(_Limit()) as box:
            await aio.delete_snapshot(await _own_snapshot(box, name), namespace=box.namespace)
        return f"Deleted {name}"


def _with_short_timeout(method: Callable[..., Any]) -> Callable[..., Any]:
    """Gives the tool a default timeout that suits MCP clients. Callers in Python keep the method's own default."""
    tool = functools.partial(method, timeout=CALL_SECONDS)
    vars(tool)["__signature__"] = inspect.signature(tool)
    return functools.update_wrapper(tool, method)


async def _serve(options: argparse.Namespace) -> None:
    server, tools, is_over = _Server("cocoon-sandbox", log_level="WARNING"), Tools(options), asyncio.Event()
    for tool in (_with_short_timeout(tools.run_command), tools.read_file, tools.write_file, tools.edit_file,
                 tools.list_directory, _with_short_timeout(tools.take_snapshot), tools.list_snapshots,
                 _with_short_timeout(tools.restore_snapshot), tools.delete_snapshot):
        server.add_tool(tool)
    server.add_tool(_with_short_timeout(tools.run_code), structured_output=False)
    if os.name == "posix":
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            asyncio.get_running_loop().add_signal_handler(number, is_over.set)
    serving = asyncio.create_task(server.run_stdio_async())
    serving.add_done_callback(lambda _: is_over.set())
    try:
        await is_over.wait()
    finally:
        await tools.close()
    if not serving.done():
        os._exit(0)  # the thread that reads standard input cannot be interrupted
    serving.result()


def main() -> None:
    parser = argparse.ArgumentParser(prog="cocoon-sandbox-mcp", description=__doc__)
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument("--pool", help="claim a sandbox from this CocoonPool, and delete it at the end")
    source.add_argument("--image", help="boot this container image, and delete the sandbox at the end")
    source.add_argument("--attach", metavar="NAME", help="use this sandbox, keep it, and never create another")
    parser.add_argument("--cpu", help="with --image: a number of CPUs such as 2")
    parser.add_argument("--memory", help="with --image: a size such as 4Gi or 4GB")
    parser.add_argument("-n", "--namespace", help="by default that of the kubeconfig")
    options = parser.parse_args()
    if (options.cpu or options.memory) and not options.image:
        parser.error("--cpu and --memory need --image")
    try:
        resources(options.cpu, options.memory)
    except ValueError as error:
        parser.error(str(error))
    asyncio.run(_serve(options))
