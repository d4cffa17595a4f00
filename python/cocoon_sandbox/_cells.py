"""The calls of a sandbox that run cells of code in Jupyter kernels, and what they return. All of that comes from the guest."""
import base64
import dataclasses
import inspect
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

from ._deadline import Deadline
from ._errors import CommandLost, OutputTooLarge, Timeout
from ._execute import execute
from ._guest import Guest
from ._kernels import Context, ask, malformed, parse_object
from ._objects import TIMEOUT
from ._paths import Path, guest_path
from ._values import Duration, Size, Variables, byte_limit, strings

T = TypeVar("T")
CELL_BYTES = 64 << 20


@dataclasses.dataclass(frozen=True)
class Display:
    """One value that a cell has shown, in each format that it has. `is_main`: it is that of the last expression.
    `table` has a DataFrame's columns by name, `chart` a figure's type, labels and points, and `extra` other MIME types."""
    is_main: bool = False
    text: str | None = None
    html: str | None = None
    markdown: str | None = None
    latex: str | None = None
    svg: str | None = None
    png: bytes | None = dataclasses.field(default=None, repr=False)
    jpeg: bytes | None = dataclasses.field(default=None, repr=False)
    pdf: bytes | None = dataclasses.field(default=None, repr=False)
    json: Any = None
    table: dict[str, Any] | None = None
    chart: dict[str, Any] | None = None
    extra: dict[str, Any] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass(frozen=True)
class CellFailure:
    """The exception that ended a cell. After the name DeadKernelError, the context has lost its variables."""
    name: str
    value: str
    traceback: str


@dataclasses.dataclass(frozen=True)
class Cell:
    """What a cell has produced, except for what went to a callback. `number` counts the cells of its kernel."""
    stdout: str
    stderr: str
    results: list[Display]
    error: CellFailure | None
    number: int | None

    @property
    def text(self) -> str | None:
        """The value of the last expression, as a notebook shows it."""
        return next((result.text for result in self.results if result.is_main), None)


def _field(event: dict[str, Any], name: str, kind: type[T]) -> T | None:
    """A cell can display any value under any type, so one that does not fit is left out."""
    value = event.get(name)
    return value if isinstance(value, kind) else None


def _binary(event: dict[str, Any], name: str) -> bytes | None:
    try:
        return base64.b64decode(_field(event, name, str) or "") or None
    except ValueError:
        return None


def _display(event: dict[str, Any]) -> Display:
    fields: dict[str, Any] = {name: _field(event, name, str) for name in ("text", "html", "markdown", "latex", "svg")}
    fields |= {name: _binary(event, name) for name in ("png", "jpeg", "pdf")}
    return Display(event.get("is_main_result") is True, json=event.get("json"), table=_field(event, "data", dict),
                   chart=_field(event, "chart", dict), extra=_field(event, "extra", dict) or {}, **fields)


class Events:
    """Passes each event to its callback, or else keeps it. What is kept and the unfinished line share `limit`."""

    def __init__(self, what: str, limit: Size | None, callbacks: dict[str, Callable[[Any], object] | None]) -> None:
        if any(callback and not callable(callback) for callback in callbacks.values()):
            raise TypeError("on_stdout, on_stderr and on_result must be functions, such as print")
        self._what, self._limit, self._callbacks = what, byte_limit(limit), callbacks
        self._line, self._kept_bytes = bytearray(), 0
        self._kept: dict[str, list[Any]] = {"stdout": [], "stderr": [], "result": []}
        self._error: CellFailure | None = None
        self._number: int | None = None

    def cell(self) -> Cell:
        kept = self._kept
        return Cell("".join(kept["stdout"]), "".join(kept["stderr"]), kept["result"], self._error, self._number)

    async def take(self, chunk: bytes) -> None:
        for index, part in enumerate(chunk.split(b"\n")):
            if index:
                await self._handle(parse_object(self._what, self._line))
                self._line.clear()
            self._line += part
            if self._kept_bytes + len(self._line) > self._limit:
                raise OutputTooLarge(f"{self._what}: the output exceeds the limit of {self._limit} bytes; "
                                     "pass a larger limit")

    async def _handle(self, event: dict[str, Any]) -> None:
        kind = _field(event, "type", str)
        if kind == "error":
            self._error = CellFailure(*(_field(event, name, str) or "" for name in ("name", "value", "traceback")))
        elif kind == "number_of_executions":
            self._number = _field(event, "execution_count", int)
        elif kind and kind in self._kept:
            value = _display(event) if kind == "result" else _field(event, "text", str) or ""
            if not (callback := self._callbacks.get(kind)):
                self._kept[kind].append(value)
                self._kept_bytes += len(self._line)
            elif inspect.iscoroutine(pending := callback(value)):
                await pending


def _selection(context: Context | str | None, language: str | None) -> dict[str, object]:
    if context is not None and language is not None:
        raise ValueError("a context has its own language; pass only one of context and language")
    chosen = {"context": context.id if isinstance(context, Context) else context, "language": language}
    if any(value is not None and not (isinstance(value, str) and value) for value in chosen.values()):
        raise TypeError('context must be a Context or its id, and language a name such as "bash"')
    return dict(chosen)


class Cells:
    _guest: Guest

    async def run_code(self, code: str, *, language: str | None = None, context: Context | str | None = None,
                       env: Variables | None = None, timeout: Duration | None = TIMEOUT,
                       limit: Size | None = CELL_BYTES, on_stdout: Callable[[str], object] | None = None,
                       on_stderr: Callable[[str], object] | None = None,
                       on_result: Callable[[Display], object] | None = None) -> Cell:
        """Runs a cell as a notebook does: at most once, also through a pause or a move. Its variables stay for the
        next cell of that context, or else of that language, by default Python. `env` is for this cell alone.

        Output is passed to its callback as it arrives, or else kept up to `limit` bytes. An exception in the code is
        the result's `error`. Any exception of this call interrupts the cell. The image needs a kernel.
        See docs/reference/client.md#cells."""
        if not isinstance(code, str):
            raise TypeError('the code must be a string such as "1 + 1"; read a file first')
        request = {"operation": "run", "code": code, "env": strings("env", env), **_selection(context, language)}
        deadline = self._guest.objects.deadline("run a cell", timeout)
        events = Events(deadline.what, limit, {"stdout": on_stdout, "stderr": on_stderr, "result": on_result})
        try:
            await self._ask(deadline, request, events.take)
        except (Timeout, OutputTooLarge, CommandLost) as error:
            cell = events.cell()
            error.stdout, error.stderr = cell.stdout.encode(errors="replace"), cell.stderr.encode(errors="replace")
            raise
        return events.cell()

    async def create_context(self, language: str | None = None, *, cwd: Path | None = None,
                             timeout: Duration | None = TIMEOUT) -> Context:
        """Starts another kernel, by default for Python. Cells of different contexts run concurrently."""
        request = {"operation": "create", "cwd": cwd and guest_path(cwd), **_selection(None, language)}
        deadline = self._guest.objects.deadline("create a context", timeout)
        if len(found := await self._ask(deadline, request)) != 1:
            raise malformed(deadline.what)
        return found[0]

    async def contexts(self, *, timeout: Duration | None = TIMEOUT) -> list[Context]:
        """Oldest first, with the default one of each language that has been used."""
        return await self._ask(self._guest.objects.deadline("list contexts", timeout), {"operation": "list"})

    async def interrupt(self, context: Context | str | None = None, *, timeout: Duration | None = TIMEOUT) -> None:
        """Has the effect of Ctrl-C on the cell that runs in that context, by default Python's. Variables stay."""
        await self._manage("interrupt", context, timeout)

    async def restart_context(self, context: Context | str | None = None, *,
                              timeout: Duration | None = TIMEOUT) -> None:
        """Replaces the kernel of that context, by default Python's. Its variables and its running cell are lost."""
        await self._manage("restart", context, timeout)

    async def remove_context(self, context: Context | str, *, timeout: Duration | None = TIMEOUT) -> None:
        """Ends its kernel."""
        await self._manage("remove", context, timeout)

    async def _manage(self, operation: str, context: Context | str | None, timeout: Duration | None) -> None:
        request = {"operation": operation, **_selection(context, None)}
        await self._ask(self._guest.objects.deadline(f"{operation} a context", timeout), request)

    async def _ask(self, deadline: Deadline, request: dict[str, Any],
                   on_events: Callable[[bytes], Awaitable[None]] | None = None) -> list[Context]:
        return await ask(lambda words, source, collector: execute(
            self._guest, deadline, collector, words, source, ".", {}, None), deadline, request, on_events)
