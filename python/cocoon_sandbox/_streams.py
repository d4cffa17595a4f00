"""A command's input, and the bounded collection of its output."""
import contextlib
import inspect
import io
import os
import stat
from collections.abc import Callable, Iterator
from typing import IO

from ._errors import OUT_OF_MEMORY, CommandError, CommandLost, Error, OutputTooLarge, Timeout, excerpt
from ._results import Result
from ._values import SIGNALS, Size, byte_limit

Input = bytes | bytearray | memoryview | str | io.StringIO | IO[bytes]
Sink = Callable[[bytes], object]
STDIN, STDOUT, STDERR = 0, 1, 2
CHUNK_BYTES = 1 << 16
MESSAGE_BYTES_MAX = 1 << 16
UNSIZED_BYTES_MAX = 64 << 20


def _content_of(file: IO[bytes]) -> io.BytesIO:
    content = io.BytesIO()
    while data := file.read(CHUNK_BYTES):
        content.write(data)
        if content.tell() > UNSIZED_BYTES_MAX:
            raise Error(f"the input file {file.name!r} reports no size, and has more than {UNSIZED_BYTES_MAX} bytes; "
                        "copy it to a regular file first")
    content.seek(0)
    return content


class Source:
    """Input whose size is known in advance. A file is read from its current position."""

    def __init__(self, data: Input) -> None:
        if isinstance(data, io.StringIO):
            data = data.read()
        if isinstance(data, str):
            data = data.encode()
        self._file = io.BytesIO(data) if isinstance(data, (bytes, bytearray, memoryview)) else data
        if isinstance(data, os.PathLike):
            raise TypeError('the input is a path; pass its content, as with open(path, "rb"), or use upload()')
        is_seekable = hasattr(self._file, "seek") and getattr(self._file, "seekable", lambda: True)()
        if not is_seekable or self._file.read(0) != b"":
            raise TypeError('the input must be bytes, str or a seekable binary file such as open(path, "rb"); '
                            f"read or convert this {type(data).__name__} first")
        # Files in /proc and /sys report a size of 0 or of one page, so a small file is read first.
        raw = getattr(data, "raw", data)
        if isinstance(raw, io.FileIO) and (status := os.fstat(raw.fileno())).st_size <= CHUNK_BYTES \
                and not stat.S_ISBLK(status.st_mode):
            self._file = _content_of(self._file)
        self.taken = 0  # bytes, by the latest chunks()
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
            self.taken = self.size - left
            yield data


class Collector:
    """Passes each stream to its callback, or else keeps it up to `limit` bytes."""

    def __init__(self, what: str, limit: Size | None = MESSAGE_BYTES_MAX, truncate: bool = False,
                 on_stdout: Sink | None = None, on_stderr: Sink | None = None, stderr_limit: int | None = None) -> None:
        if any(sink and not callable(sink) for sink in (on_stdout, on_stderr)):
            raise TypeError("on_stdout and on_stderr must be functions of bytes, such as sys.stdout.buffer.write")
        limit, self.received = byte_limit(limit), 0
        self._what, self._truncate, self.truncated = what, truncate, False
        self._limits = {STDOUT: limit, STDERR: limit if stderr_limit is None else stderr_limit}
        self._sinks = {STDOUT: on_stdout, STDERR: on_stderr}
        self._kept = {STDOUT: io.BytesIO(), STDERR: io.BytesIO()}

    async def take(self, chunk: tuple[int, bytes]) -> None:
        stream, data = chunk
        self.received += len(data)
        if sink := self._sinks[stream]:
            if inspect.iscoroutine(pending := sink(data)):
                await pending
        elif self._kept[stream].write(data[:self._limits[stream] - self._kept[stream].tell()]) < len(data):
            self.truncated = True
            if not self._truncate:
                raise OutputTooLarge(f"{self._what}: the output exceeds the limit of {self._limits[stream]} bytes; "
                                     "pass a larger limit")

    def kept(self) -> tuple[bytes, bytes]:
        return self._kept[STDOUT].getvalue(), self._kept[STDERR].getvalue()

    @contextlib.contextmanager
    def added_to_errors(self) -> Iterator[None]:
        try:
            yield
        except (Timeout, OutputTooLarge, CommandLost) as error:
            error.stdout, error.stderr = self.kept()
            raise

    def result(self, exit_code: int, errno: int = 0, check: bool = False, out_of_memory: bool = False) -> Result:
        if check and exit_code:
            causes = [f"exit code {exit_code}", excerpt(self.kept()[1])]
            if out_of_memory:
                causes.insert(1, f"{OUT_OF_MEMORY}; raise `memory` in create() or in the pool's template")
            elif 0 < exit_code - 128 <= len(SIGNALS):
                causes[0] += f", as after SIG{SIGNALS[exit_code - 129]}"
            error = CommandError(": ".join([self._what, *filter(None, causes)]), exit_code)
            error.stdout, error.stderr = self.kept()
            error.out_of_memory = out_of_memory
            raise error
        return Result(exit_code, *self.kept(), self.truncated, errno, out_of_memory)
