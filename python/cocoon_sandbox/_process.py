"""A background process. The guest keeps it, so this object holds no connection between calls."""
import contextlib
import dataclasses
from collections.abc import Iterator

from ._call import Call, Feeder
from ._deadline import Deadline
from ._errors import Error
from ._guest import Guest
from ._objects import TIMEOUT
from ._protocol import WINDOW_BYTES, Channel, Fields
from ._results import Output, Result, unfinished_character
from ._streams import STDERR, STDOUT, Collector, Input, Sink, Source
from ._values import Duration, Size, integer, signal_number

OUTPUT_BYTES = 16 << 20


def terminal_size(rows: int, columns: int) -> Fields:
    return [("rows", integer("rows", rows, 1, 65535)), ("columns", integer("columns", columns, 1, 65535))]


class Process:
    """From Sandbox.start(), process() or processes(). A timeout or an error of a call leaves it running.

    `command` is the start of its command line, and `exit_code` is None until a call has seen its end.
    Each object reads the output once, for one reader at a time. A process takes one writer at a time."""

    def __init__(self, guest: Guest, command_id: str, pid: int, command: str, exit_code: int | None = None) -> None:
        self._guest, self._positions = guest, {STDOUT: 0, STDERR: 0}
        self._unfinished = b""  # the start of a character, at the end of the standard output that has been read
        self.id, self.pid, self.command, self.exit_code = command_id, pid, command, exit_code

    def __repr__(self) -> str:
        return f"<Process {self.id} {self.command!r}>"

    async def wait(self, *, timeout: Duration | None = TIMEOUT, check: bool = False, limit: Size | None = OUTPUT_BYTES,
                   truncate: bool = False, on_stdout: Sink | None = None, on_stderr: Sink | None = None) -> Result:
        """Its exit code, with the output that this object has not read yet. The options are those of run()."""
        deadline = self._deadline("wait for", timeout)
        collector = Collector(deadline.what, limit, truncate, on_stdout, on_stderr)
        with self._reading(collector) as begun:
            ended = self._note(await self._reader(deadline, collector).follow(lambda _: False)).exit
        assert ended
        self._unfinished = b""
        return dataclasses.replace(collector.result(ended.code, ended.errno, check, ended.out_of_memory),
                                   _begun=b"" if on_stdout else begun)

    async def read(self, *, wait: bool = True, timeout: Duration | None = TIMEOUT) -> Output:
        """The output since the last read. With `wait`, it returns only when there is some or the process has ended."""
        deadline, before = self._deadline("read from", timeout), dict(self._positions)
        collector = Collector(deadline.what, 8 * WINDOW_BYTES)

        def has_caught_up(channel: Channel) -> bool:
            return (not channel.had_ended and all(position >= channel.ends[stream] for stream, position in self._positions.items())
                    and (not wait or self._positions != before))
        with self._reading(collector) as begun:
            ended = self._note(await self._reader(deadline, collector).follow(has_caught_up)).exit
        if ended:
            self._unfinished = b""
        return Output(ended.code if ended else None, *collector.kept(), collector.truncated,
                      bool(ended and ended.out_of_memory), begun)

    async def poll(self, *, timeout: Duration | None = TIMEOUT) -> int | None:
        """Its exit code, or None while it runs."""
        await self._control("poll", (), timeout)
        return self.exit_code

    async def write(self, data: Input, *, timeout: Duration | None = TIMEOUT) -> None:
        """Writes to its input, and returns when its pipe or terminal has taken the data."""
        deadline, source = self._deadline("write to", timeout), Source(data)
        feeder = Feeder(source.chunks(), closes=False, position=None)
        channel = self._note(await Call(self._guest, deadline, command_id=self.id, feeder=feeder).follow(
            lambda channel: channel.is_input_closed or feeder.taken(channel) >= source.size))
        if feeder.taken(channel) < source.size:
            raise Error(f"{deadline.what}: it has ended, or its input is closed")

    async def close_stdin(self, *, timeout: Duration | None = TIMEOUT) -> None:
        """Ends its input. A terminal gets Ctrl-D, which a line editor such as Bash's ignores in an unfinished line."""
        call = Call(self._guest, self._deadline("close the input of", timeout), command_id=self.id, feeder=Feeder(iter(()), position=None))
        self._note(await call.follow(lambda channel: channel.is_input_closed))

    async def resize(self, rows: int, columns: int, *, timeout: Duration | None = TIMEOUT) -> None:
        """Sets the size of its terminal, if it has one."""
        await self._control("resize", terminal_size(rows, columns), timeout)

    async def signal(self, number: int | str = "TERM", *, timeout: Duration | None = TIMEOUT) -> None:
        """Sends a signal to its process group: a name such as "INT", signal.SIGINT, or its number on Linux."""
        await self._control("signal", [("signal", signal_number(number))], timeout)

    async def kill(self, *, timeout: Duration | None = TIMEOUT) -> None:
        """Kills it and its descendants, and returns when it has ended."""
        self._note(await Call(self._guest, self._deadline("kill", timeout), [("kill", 1)], command_id=self.id).follow(lambda _: False))

    def _deadline(self, operation: str, seconds: Duration | None) -> Deadline:
        return self._guest.objects.deadline(f"{operation} process {self.id}", seconds)

    @contextlib.contextmanager
    def _reading(self, collector: Collector) -> Iterator[bytes]:
        """Yields the unfinished character that precedes the collector's output, and keeps the one that ends it."""
        begun, position = self._unfinished, self._positions[STDOUT]
        try:
            with collector.added_to_errors():
                yield begun
        finally:
            kept = collector.kept()[0]
            is_whole = self._positions[STDOUT] - position == len(kept)
            self._unfinished = unfinished_character((begun if is_whole else b"") + kept[-3:])

    def _reader(self, deadline: Deadline, collector: Collector) -> Call:
        return Call(self._guest, deadline, command_id=self.id, collector=collector, positions=self._positions)

    async def _control(self, operation: str, request: Fields, timeout: Duration | None) -> None:
        call = Call(self._guest, self._deadline(operation, timeout), request, command_id=self.id)
        self._note(await call.follow(lambda channel: not channel.had_ended))

    def _note(self, channel: Channel) -> Channel:
        if channel.exit:
            self.exit_code = channel.exit.code
        return channel
