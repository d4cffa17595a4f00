"""What child processes write to a Python kernel's descriptors 1 and 2. ipykernel's own thread may forward that after
the cell's end, and damages a character that two reads share."""
import codecs
import contextlib
import os
import select
import threading
from typing import Any

from ipykernel.iostream import OutStream  # type: ignore[import-not-found]

PIPE_BYTES = 1 << 16  # so that one read empties a pipe
_reading = threading.Lock()
_decoders: dict[Any, codecs.IncrementalDecoder] = {}


def forward() -> None:
    """When this returns, the streams have all that was written before the call."""
    with _reading:
        for stream, decoder in _decoders.items():
            with contextlib.suppress(OSError, ValueError):  # the pipe is empty, or the stream is closed
                data = os.read(stream._fid, PIPE_BYTES)
                stream.write(decoder.decode(data))
                os.write(stream._original_stdstream_copy, data)  # the service's log


def _watch(stream: Any) -> None:
    os.set_blocking(stream._fid, False)
    with _reading:
        _decoders[stream] = codecs.getincrementaldecoder("utf-8")("replace")
    waiting = select.poll()
    waiting.register(stream._fid, select.POLLIN)
    while stream._should_watch and waiting.poll()[0][1] & select.POLLIN:
        forward()


def install() -> None:
    """Before the kernel starts. With ipykernel's fileno(), a child that is given sys.stdout writes only to the log."""
    OutStream._watch_pipe_fd, unwatched = _watch, OutStream.fileno
    OutStream.fileno = lambda stream: stream._original_stdstream_fd if stream._should_watch else unwatched(stream)
