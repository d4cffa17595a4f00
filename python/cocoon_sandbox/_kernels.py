"""One request to the service that keeps a guest's Jupyter kernels. It is a command, so it has the sandbox's variables,
needs no port, and continues after a pause or a move. docs/internals/guest-program.md has the protocol."""
import dataclasses
import json
from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from ._deadline import Deadline
from ._errors import Error, Unsupported
from ._protocol import Exit
from ._streams import Collector, Source

RELAY, START = ["/opt/cocoon-cells/relay"], ["/opt/cocoon-cells/serve", "--detach"]
NO_SERVICE, NOT_FOUND = 75, 127  # exit codes of the relay
REQUEST_BYTES = 16 << 20
HEAD_BYTES = 128 << 10
END = b'{"type": "end_of_execution"}\n'
NO_KERNEL = ("the sandbox's image has no kernel for cells. Use the pool code-interpreter-v1: `make up E2B=1` creates it, "
             "and `make interpreter-image` gives a cluster its image. To run a script in any image, use a command")
Execute = Callable[[list[str], Source, Collector], Awaitable[Exit]]


class KernelError(Error):
    """A cell or context was refused. `status` is 404 for an unknown context, 400 for another mistake in the request,
    and 500 if the guest has failed. An exception in a cell's own code is not raised: see Cell.error."""

    def __init__(self, message: str, status: int = 500) -> None:
        super().__init__(message)
        self.status = status


@dataclasses.dataclass(frozen=True)
class Context:
    """A kernel with its own variables. `cwd` is the directory in which it starts."""
    id: str
    language: str
    cwd: str


def malformed(what: str) -> KernelError:
    return KernelError(f"{what}: the guest sent a malformed response")


def parse_object(what: str, line: bytes | bytearray) -> dict[str, Any]:
    try:
        found = json.loads(line)
    except (ValueError, RecursionError):
        found = None
    if not isinstance(found, dict):
        raise malformed(what)
    return found


def parse_head(what: str, line: bytes | bytearray) -> list[Context]:
    """Raises the guest's refusal."""
    head = parse_object(what, line)
    if (status := head.get("status")) != 200:
        raise KernelError(f"{what}: {head.get('message')}", int(status) if status in (400, 404) else 500)
    try:
        found = [(each["id"], each["language"], each["cwd"]) for each in head.get("contexts", [])]
    except (TypeError, KeyError):
        raise malformed(what) from None
    if not all(isinstance(field, str) for fields in found for field in fields):
        raise malformed(what)
    return [Context(*fields) for fields in found]


async def ask(execute: Execute, deadline: Deadline, request: Mapping[str, object],
              on_events: Callable[[bytes], Awaitable[None]] | None = None) -> list[Context]:
    """`on_events` is first called when the request is accepted, possibly without data. Its chunks are not whole lines."""
    what, data = deadline.what, json.dumps(request).encode() + b"\n"
    if len(data) > REQUEST_BYTES:
        raise ValueError(f"the code and variables exceed {REQUEST_BYTES} bytes as JSON; write data to a file instead")
    head, tail = bytearray(), b""
    contexts: list[Context] | None = None

    async def take(chunk: bytes) -> None:
        nonlocal contexts, tail
        if contexts is None:
            start, has_ended, chunk = chunk.partition(b"\n")
            if len(head) + len(start) > HEAD_BYTES:
                raise malformed(what)
            head.extend(start)
            if not has_ended:
                return
            contexts = parse_head(what, head)
        tail = (tail + chunk[-len(END):])[-len(END):]
        if on_events:
            await on_events(chunk)

    ended = await execute(RELAY, Source(data), collector := Collector(what, truncate=True, on_stdout=take))
    if ended.code == NO_SERVICE and not head:
        started = await execute(START, Source(b""), collector := Collector(what, truncate=True))
        collector.result(started.code, check=True)
        ended = await execute(RELAY, Source(data), collector := Collector(what, truncate=True, on_stdout=take))
    if ended.code == NOT_FOUND and not head:
        raise Unsupported(f"{what}: {NO_KERNEL}")
    if contexts is None or tail != END:
        raise KernelError(f"{what}: the guest's service for cells, or its relay, has ended early (exit code "
                          f"{ended.code}). The cell may have run, and the contexts may be lost; try again")
    return contexts
