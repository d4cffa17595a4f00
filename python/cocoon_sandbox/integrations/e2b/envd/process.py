"""The service process.Process. The guest keeps each command's StartRequest as its note, so any replica finds it."""
import asyncio
import base64
import contextlib
import weakref
from collections.abc import AsyncIterator
from typing import Annotated, Literal

from pydantic import Field

from ...._call import repeating
from ...._errors import OUT_OF_MEMORY, CommandError, CommandLost
from ...._execute import request
from ...._process import Process, terminal_size
from ...._protocol import Fields
from ...._relay import NOTE_BYTES, NOTES_BYTES, Noted, Relay, parse_notes
from ...._streams import STDERR, STDOUT
from ..errors import Refusal
from ..tasks import parsed
from .caller import Caller
from .rpc import Bytes, Json, Message, Number, Stream, Text, parse, server_stream, streams, unary
from .shell import TimeLimit, keeping_path

SIGNAL_PATH = "/process.Process/SendSignal"
ITEMS_MAX = 10_000  # arguments, and variables
Tag = Annotated[str, Field(max_length=128)]
_writers: weakref.WeakValueDictionary[object, asyncio.Lock] = weakref.WeakValueDictionary()


class Size(Message):
    cols: int = Field(default=80, ge=1, le=65535)
    rows: int = Field(default=24, ge=1, le=65535)


class Terminal(Message):
    size: Size = Size()


class Config(Message):
    cmd: Text
    args: list[Text] = Field(default=[], max_length=ITEMS_MAX, fail_fast=True)
    envs: dict[Text, Text] = Field(default={}, max_length=ITEMS_MAX, fail_fast=True)
    cwd: Text | None = None


class StartRequest(Message):
    process: Config
    pty: Terminal | None = None
    tag: Tag | None = None
    stdin: bool = True

    @property
    def has_input(self) -> bool:
        return self.stdin or self.pty is not None

    def note(self) -> str:
        """One that is too long keeps only the start of the command line."""
        if len((whole := self.model_dump_json(exclude_none=True)).encode()) <= NOTE_BYTES:
            return whole
        short = Config(cmd=self.process.cmd[:100], args=[word[:100] for word in self.process.args[:4]])
        return self.model_copy(update={"process": short}).model_dump_json(exclude_none=True)


class Selector(Message):
    pid: Number | None = None
    tag: Tag | None = None


class Selection(Message):
    process: Selector


class UpdateRequest(Selection):
    pty: Terminal | None = None


class Input(Message):
    stdin: Bytes = b""
    pty: Bytes = b""


class Data(Message):
    input: Input = Input()


class InputRequest(Selection, Data):
    pass


class StreamInputRequest(Message):
    start: Selection | None = None
    data: Data | None = None


class SignalRequest(Selection):
    signal: Literal["SIGNAL_SIGKILL", 9, "SIGNAL_SIGTERM", 15]


async def _commands(caller: Caller, pid: int | None) -> list[tuple[Noted, StartRequest]]:
    """Those with that pid, or else those that are running. Newest first."""
    def commands_of(output: bytes) -> list[tuple[Noted, StartRequest]]:
        found = []
        for noted in parse_notes(caller.deadline.what, output):
            with contextlib.suppress(Refusal):  # the note of another program
                found.append((noted, parse(StartRequest, noted.note)))
        return found
    words = [] if pid is None else [pid]
    notes = await repeating(lambda: caller.tool("notes", None, *words, rights=[], limit=NOTES_BYTES))
    return await parsed(commands_of, notes)


async def _find(caller: Caller, selector: Selector, may_have_ended: bool = False) -> tuple[Noted, StartRequest]:
    if (selector.pid is None) == (selector.tag is None):
        raise Refusal(400, "a process must be selected by either its pid or its tag")
    for noted, started in await _commands(caller, selector.pid):
        if selector.tag in (None, started.tag) and (may_have_ended or not noted.has_ended):
            return noted, started
    raise Refusal(404, f"process {selector.tag or selector.pid} is not running; see commands.list()")


async def _running(caller: Caller, selector: Selector) -> tuple[Process, StartRequest]:
    noted, started = await _find(caller, selector)
    return Process(caller.guest, noted.id, noted.pid, started.process.cmd), started


def _writer(caller: Caller, selector: Selector) -> asyncio.Lock:
    """A process takes one writer at a time. The guest refuses a write that overlaps another replica's."""
    return _writers.setdefault((caller.target.uid, selector.pid, selector.tag), asyncio.Lock())


async def _relay(caller: Caller, command: Fields | Noted, started: StartRequest, stream: Stream) -> None:
    limit, ended = TimeLimit(caller), None

    async def send_output(number: int, data: bytes) -> None:
        name = "pty" if started.pty else "stdout" if number == STDOUT else "stderr"
        await stream.send({"event": {"data": {name: base64.b64encode(data).decode()}}})

    async def send_start(pid: int, skipped: int) -> None:
        if not isinstance(command, Noted):
            limit.start(pid)
        await stream.begin({"event": {"start": {"pid": pid}}}, {"event": {"keepalive": {}}})
        if skipped:
            await send_output(STDERR, b"cocoon: %d bytes of output were discarded while no client read\n" % skipped)
    try:
        ended = await Relay(caller.guest, caller.deadline, command, send_start, send_output,
                            closes_input=not started.has_input).run()
    except CommandError as error:
        raise Refusal(400, str(error)) from None
    finally:
        await limit.finish(has_ended=ended is not None)
    status = f"exit status {ended.code}"
    end: Json = {"exitCode": ended.code, "exited": True, "status": status}
    if ended.code:
        end["error"] = f"{status}: {OUT_OF_MEMORY}" if ended.out_of_memory else status
    await stream.send({"event": {"end": end}})


async def start(caller: Caller, message: StartRequest, stream: Stream) -> None:
    account, config = await caller.account(), message.process
    directory = account.resolve(config.cwd) if config.cwd else account.directory
    variables = {**caller.target.variables, "USER": account.name, "LOGNAME": account.name, **config.envs}
    words, variables = await keeping_path(caller, [config.cmd, *config.args], variables)
    # The last record of a name counts, so this one turns off the guest's own time limit.
    fields = [*request(words, directory, variables, account.user), ("note", message.note()), ("timeout", 0)]
    if message.pty:
        fields += terminal_size(message.pty.size.rows, message.pty.size.cols)
    await _relay(caller, fields, message, stream)


async def connect(caller: Caller, message: Selection, stream: Stream) -> None:
    await _relay(caller, *await _find(caller, message.process, may_have_ended=True), stream)


async def list_processes(caller: Caller, _: Message) -> Json:
    found = reversed(await _commands(caller, None))
    return {"processes": [{"pid": noted.pid, "config": started.process.model_dump(exclude_none=True),
                           **started.model_dump(include={"tag"}, exclude_none=True)} for noted, started in found]}


async def update(caller: Caller, message: UpdateRequest) -> Json:
    process, _ = await _running(caller, message.process)
    if message.pty:
        await process.resize(message.pty.size.rows, message.pty.size.cols, timeout=caller.seconds_left())
    return {}


async def send_input(caller: Caller, message: InputRequest) -> Json:
    async with _writer(caller, message.process):
        process, started = await _running(caller, message.process)
        if not started.has_input:
            raise Refusal(400, f"process {process.pid} takes no input; start it with the option stdin")
        await process.write(message.input.stdin or message.input.pty, timeout=caller.seconds_left())
    return {}


async def stream_input(caller: Caller, received: AsyncIterator[StreamInputRequest], stream: Stream) -> None:
    selection = None
    async for message in received:
        if not (selection := message.start or selection):
            raise Refusal(400, "the first message must select a process")
        if message.data:
            await send_input(caller, InputRequest(process=selection.process, input=message.data.input))
    await stream.send({})


async def close_stdin(caller: Caller, message: Selection) -> Json:
    async with _writer(caller, message.process):
        process, started = await _running(caller, message.process)
        if started.pty:
            raise Refusal(400, f"process {process.pid} has a terminal; send Ctrl-D instead")
        if started.stdin:
            await process.close_stdin(timeout=caller.seconds_left())
    return {}


async def send_signal(caller: Caller, message: SignalRequest) -> Json:
    process, _ = await _running(caller, message.process)
    try:
        if message.signal in ("SIGNAL_SIGKILL", 9):
            await process.kill(timeout=caller.seconds_left())
        else:
            await process.signal("TERM", timeout=caller.seconds_left())
    except CommandLost:
        await _find(caller, message.process)  # it may just have ended
        raise
    return {}


ROUTES = [
    server_stream("/process.Process/Start", StartRequest, start),
    server_stream("/process.Process/Connect", Selection, connect),
    unary("/process.Process/List", Message, list_processes),
    unary("/process.Process/Update", UpdateRequest, update),
    unary("/process.Process/SendInput", InputRequest, send_input),
    streams("/process.Process/StreamInput", StreamInputRequest, stream_input),
    unary("/process.Process/CloseStdin", Selection, close_stdin),
    unary(SIGNAL_PATH, SignalRequest, send_signal)]
