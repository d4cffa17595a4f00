"""A command's input, and the bounded collection of its output."""
import contextlib
import inspect
import io
from collections.abc import Callable, Iterator
from typing import IO

from ._errors import CommandError, CommandLost, Error, OutputTooLarge, Timeout, excerpt
from ._results import Result

Input = bytes | bytearray | memoryview | str | IO[bytes]
Sink = Callable[[bytes], object]
STDIN, STDOUT, STDERR = 0, 1, 2
CHUNK_BYTES = 1 << 16
MESSAGE_BYTES_MAX = 1 << 16


class Source:
    """Input whose size is known in advance. A file is read from its current position."""

    def __init__(self, data: Input) -> None:
        if isinstance(data, str):
            data = data.encode()
        self._file = io.BytesIO(data) if isinstance(data, (bytes, bytearray, memoryview)) else data
        if not hasattr(self._file, "seek") or self._file.read(0) != b"":
            raise TypeError("the input must be bytes, str or a seekable binary file")
        self._start = self._file.tell()
        self.size = max(self._file.seek(0, io.SEEK_END) - self._start, 0)
        self._file.seek(self._start)

    def chunks(self) -> Iterator[bytes]:
        """Each call starts at the beginning."""
        self._file.seek(self._start)
        left = self.size
        while left:
            data = self._file.read(min(left, CHUNK_BYTES))
            if not data:
                raise Error(f"the input file ended {left} bytes early")
            left -= len(data)
            yield data


class Collector:
    """Passes each stream to its callback, or else keeps it up to `limit` bytes."""

    def __init__(self, what: str, limit: int = MESSAGE_BYTES_MAX, truncate: bool = False, on_stdout: Sink | None = None,
                 on_stderr: Sink | None = None, stderr_limit: int | None = None) -> None:
        if limit < 0:
            raise ValueError(f"limit must not be negative, but is {limit}")
        self._what, self._truncate, self.truncated = what, truncate, False
        self._limits = {STDOUT: limit, STDERR: limit if stderr_limit is None else stderr_limit}
        self._sinks = {STDOUT: on_stdout, STDERR: on_stderr}
        self._kept = {STDOUT: io.BytesIO(), STDERR: io.BytesIO()}

    async def take(self, chunk: tuple[int, bytes]) -> None:
        stream, data = chunk
        if sink := self._sinks[stream]:
            if inspect.iscoroutine(pending := sink(data)):
                await pending
        elif self._kept[stream].write(data[:self._limits[stream] - self._kept[stream].tell()]) < len(data):
            self.truncated = True
            if not self._truncate:
                raise OutputTooLarge(f"{self._what}: the output exceeds the limit of {self._limits[stream]} bytes")

    def kept(self) -> tuple[bytes, bytes]:
        return self._kept[STDOUT].getvalue(), self._kept[STDERR].getvalue()

    @contextlib.contextmanager
    def added_to_errors(self) -> Iterator[None]:
        try:
            yield
        except (Timeout, OutputTooLarge, CommandLost) as error:
            error.stdout, error.stderr = self.kept()
            raise

    def result(self, exit_code: int, errno: int = 0, check: bool = False) -> Result:
        if check and exit_code:
            error = CommandError(f"{self._what}: exit code {exit_code}: {excerpt(self.kept()[1])}", exit_code)
            error.stdout, error.stderr = self.kept()
            raise error
        return Result(exit_code, *self.kept(), self.truncated, errno)
