"""The routes that E2B's code-interpreter SDKs call at port 49999. A cell's events pass through unparsed."""
import asyncio
import dataclasses
from collections.abc import Awaitable, Callable
from typing import Annotated

import pydantic
from starlette.routing import Route
from starlette.types import Send

from ...._call import Feeder, repeating
from ...._deadline import Deadline
from ...._execute import request
from ...._kernels import RELAY, Context, KernelError, ask, malformed
from ...._protocol import Exit
from ...._relay import NarrowCall
from ...._streams import Collector, Source
from ..errors import Refusal
from ..limits import read_body
from ..target import Target
from ..tasks import first_of
from .caller import CALL_SECONDS, TEXT_FACTOR, Caller
from .process import ITEMS_MAX
from .rpc import KEEPALIVE_SECONDS, MESSAGE_BYTES, Endpoint, Json, M, Message, Text, parse, response_of

HEADERS = [(b"content-type", b"application/json"), (b"x-accel-buffering", b"no")]
KEEPALIVE = b'{"type": "keepalive"}\n'  # the SDKs ignore types that they do not know
Name = Annotated[str, pydantic.Field(max_length=1024)]


class CellRequest(Message):
    code: str
    context_id: Name | None = None
    language: Name | None = None
    env_vars: dict[Text, Text] | None = pydantic.Field(default=None, max_length=ITEMS_MAX)


class ContextRequest(Message):
    language: Name | None = None
    cwd: Name | None = None


class Lines:
    """A response of JSON lines, which stays open through proxies while a cell is quiet or its guest moves."""

    def __init__(self, send: Send) -> None:
        self._send, self._sending = send, asyncio.Lock()
        self._has_begun = self._is_between_lines = False

    async def send(self, data: bytes) -> None:
        async with self._sending:
            if not self._has_begun:
                await self._send({"type": "http.response.start", "status": 200, "headers": HEADERS})
                self._has_begun = self._is_between_lines = True
            if data and (data is not KEEPALIVE or self._is_between_lines):
                self._is_between_lines = data.endswith(b"\n")
                await self._send({"type": "http.response.body", "body": data, "more_body": True})

    async def keep_alive(self) -> None:
        while True:
            await asyncio.sleep(KEEPALIVE_SECONDS)
            if self._has_begun:
                await self.send(KEEPALIVE)


async def has_kernels(target: Target) -> bool:
    """Whether the guest's image has the service for cells. Only a yes is remembered."""
    if not target.cache.get("has_kernels"):
        deadline = Deadline(f"sandbox {target.box.name}: look for its kernels", CALL_SECONDS, is_announced=False)
        fields = request(["/bin/sh", "-c", 'test -x "$0"', *RELAY], "/", {}, None)
        ended = await repeating(lambda: NarrowCall(target.box._guest, deadline, fields,
                                                   collector=Collector(deadline.what, 0, truncate=True)).run())
        target.cache["has_kernels"] = ended.code == 0
    return bool(target.cache["has_kernels"])


async def _body(caller: Caller, kind: type[M]) -> M:
    return parse(kind, await read_body(caller.request.stream(), caller.allowance, MESSAGE_BYTES, "write data to a file"))


async def _ask(caller: Caller, fields: Json,
               on_events: Callable[[bytes], Awaitable[None]] | None = None) -> list[Context]:
    """As the image's USER, whose service is the one that has started ahead."""
    async def execute(words: list[str], source: Source, collector: Collector) -> Exit:
        return await NarrowCall(caller.guest, caller.deadline, request(words, ".", caller.target.variables, None),
                                feeder=Feeder(source.chunks()), collector=collector).run()
    try:
        return await ask(execute, caller.deadline, fields, on_events)
    except KernelError as error:
        raise Refusal(error.status, str(error)) from None


async def run_cell(caller: Caller, send: Send) -> None:
    """After the response has begun, an error can only break the connection. A disconnect interrupts the cell."""
    cell, lines = await _body(caller, CellRequest), Lines(send)
    if cell.context_id and cell.language:
        raise Refusal(400, "a context has its own language; send only one of context_id and language")

    async def relay() -> None:
        await _ask(caller, {"operation": "run", "code": cell.code, "context": cell.context_id,
                            "language": cell.language, "env": cell.env_vars, "unquotes": True}, lines.send)

    async def respond() -> None:
        await first_of(relay(), lines.keep_alive())
        await send({"type": "http.response.body"})
    await caller.while_connected(respond())


def _context_route(method: str, path: str, operation: str) -> Route:
    async def serve(caller: Caller, send: Send) -> None:
        fields = (await _body(caller, ContextRequest)).model_dump() if operation == "create" else {}
        fields.update(operation=operation, context=caller.request.path_params.get("id"))

        async def respond() -> None:
            found = [dataclasses.asdict(context) for context in await _ask(caller, fields)]
            if operation != "list" and len(found) != 1:
                raise malformed(caller.deadline.what)
            caller.allowance.need("output", TEXT_FACTOR * sum(len(text) for each in found for text in each.values()))
            await response_of(found if operation == "list" else found[0])(caller.request.scope, caller.request.receive, send)
        await caller.while_connected(respond())
    return Route(path, Endpoint(serve, CALL_SECONDS), methods=[method])


ROUTES = [Route("/execute", Endpoint(run_cell), methods=["POST"]),
          _context_route("GET", "/contexts", "list"), _context_route("POST", "/contexts", "create"),
          _context_route("POST", "/contexts/{id}/restart", "restart"),
          _context_route("DELETE", "/contexts/{id}", "remove")]
