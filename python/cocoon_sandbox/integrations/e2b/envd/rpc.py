"""The Connect protocol as the SDKs use it: JSON without compression, and in streams a prefix before each message.

The framing is our own because the library connectrpc notices a disconnect only at the next message, and enforces no
deadline."""
import asyncio
import base64
import contextlib
import json
import struct
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Annotated, Any, TypeVar

import pydantic
from pydantic.alias_generators import to_camel
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.routing import Route
from starlette.types import Receive, Scope, Send

from ...._errors import Error, SandboxGone
from ..errors import Refusal, not_running, not_supported, refusal_of
from ..limits import Allowance, parsed_bytes, read_body
from .caller import CALL_SECONDS, Caller

MESSAGE_BYTES = 2 << 20
SMALLER_INPUT = "send input in parts of at most 1,500,000 bytes, or write it to a file"  # base64 adds a third
KEEPALIVE_SECONDS = 20
PREFIX = struct.Struct("!BI")
END_OF_STREAM = 2
STREAM_TYPE = "application/connect+json"
STREAM_HEADERS = [(b"content-type", STREAM_TYPE.encode()), (b"x-accel-buffering", b"no")]
Json = dict[str, Any]


def _decode(text: object) -> bytes:
    """Either alphabet, with or without padding."""
    if not isinstance(text, str):
        raise ValueError("expected base64")
    return base64.b64decode(text + "=" * (-len(text) % 4), altchars=b"-_", validate=True)


Text = Annotated[str, pydantic.Field(pattern=r"^[^\x00]*$")]
Bytes = Annotated[bytes, pydantic.BeforeValidator(_decode)]
Number = Annotated[int, pydantic.Field(ge=0, lt=1 << 32)]


class Message(pydantic.BaseModel):
    model_config = pydantic.ConfigDict(alias_generator=to_camel, populate_by_name=True)


M = TypeVar("M", bound=Message)


def parse(kind: type[M], data: bytes | bytearray) -> M:
    try:
        return kind.model_validate_json(data)
    except pydantic.ValidationError as error:
        first = error.errors(include_input=False)[0]
        raise Refusal(400, f"{'.'.join(map(str, first['loc'])) or 'the message'}: {first['msg']}") from None


async def messages(kind: type[M], chunks: AsyncIterator[bytes], allowance: Allowance) -> AsyncIterator[M]:
    received = bytearray()
    async for chunk in chunks:
        received += chunk
        allowance.need("body", len(received))
        while len(received) >= PREFIX.size:
            flags, size = PREFIX.unpack_from(received)
            if flags or size > MESSAGE_BYTES:
                raise Refusal(400, f"a message is compressed, or exceeds {MESSAGE_BYTES} bytes")
            if len(received) < PREFIX.size + size:
                break
            allowance.need("message", parsed_bytes(received[:PREFIX.size + size]))
            message = parse(kind, received[PREFIX.size:PREFIX.size + size])
            del received[:PREFIX.size + size]
            yield message
    if received:
        raise Refusal(400, "the request ends inside a message")


def _encoded(message: Json | list[Json]) -> bytes:
    """As ASCII, because one wide character would make Python store the whole text with four bytes for each."""
    return json.dumps(message, separators=(",", ":")).encode()


def response_of(message: Json | list[Json]) -> Response:
    return Response(_encoded(message), media_type="application/json")


class Stream:
    """The messages of a response. Sending blocks while the client does not read.
    Each packet wakes the client, so the headers leave with the first message."""

    def __init__(self, send: Send, keepalive_seconds: float) -> None:
        self._send, self._keepalive_seconds = send, keepalive_seconds
        self._keeper: asyncio.Task[None] | None = None
        self._sending = asyncio.Lock()  # a long message takes several writes
        self._has_begun = self._has_ended = False

    async def send(self, message: Json, flags: int = 0) -> None:
        data = _encoded(message)
        data = PREFIX.pack(flags, len(data)) + data
        async with self._sending:
            if not self._has_begun:
                await self._send({"type": "http.response.start", "status": 200, "headers": STREAM_HEADERS})
                self._has_begun = True
            await self._send({"type": "http.response.body", "body": data, "more_body": flags != END_OF_STREAM})

    async def begin(self, first: Json, keepalive: Json) -> None:
        """The SDKs accept no keepalive before the first message."""
        async def keep_alive() -> None:
            while True:
                await asyncio.sleep(self._keepalive_seconds)
                await self.send(keepalive)
        await self.send(first)
        self._keeper = asyncio.create_task(keep_alive())

    async def serve(self, work: Callable[[], Awaitable[None]]) -> None:
        end: Json = {}
        try:
            await work()
        except (Error, Refusal) as error:
            refusal = refusal_of(error, is_guest_call=True)
            if isinstance(error, SandboxGone):
                refusal = not_running("the sandbox was killed or reached its end of life")
            end = {"error": {"code": refusal.connect_code, "message": str(refusal)}}
        finally:
            if self._keeper:
                self._keeper.cancel()
        await self.end(end)

    async def end(self, status: Json) -> None:
        """Only the first call has an effect."""
        if self._keeper:
            self._keeper.cancel()
        if not self._has_ended:
            self._has_ended = True
            await self.send(status, END_OF_STREAM)


class Endpoint:
    """An ASGI application that gives each request a Caller."""

    def __init__(self, serve: Callable[[Caller, Send], Awaitable[None]], seconds: float | None = None) -> None:
        self._serve, self._seconds = serve, seconds

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        with contextlib.suppress(ClientDisconnect):
            await self._serve(Caller(Request(scope, receive), self._seconds), send)


def _require_type(caller: Caller, wanted: str) -> None:
    if caller.request.headers.get("Content-Type", "").partition(";")[0].strip().lower() != wanted:
        raise not_supported("this Content-Type", f"send {wanted}", 415)


def unary(path: str, kind: type[M], handle: Callable[[Caller, M], Awaitable[Json]]) -> Route:
    async def serve(caller: Caller, send: Send) -> None:
        async def respond(message: M) -> None:
            await response_of(await handle(caller, message))(caller.request.scope, caller.request.receive, send)
        _require_type(caller, "application/json")
        message = parse(kind, await read_body(caller.request.stream(), caller.allowance, MESSAGE_BYTES, SMALLER_INPUT))
        await caller.while_connected(respond(message))
    return Route(path, Endpoint(serve, CALL_SECONDS), methods=["POST"])


def streams(path: str, kind: type[M], handle: Callable[[Caller, AsyncIterator[M], Stream], Awaitable[None]]) -> Route:
    """Both the request and the response are streams."""
    async def serve(caller: Caller, send: Send) -> None:
        _require_type(caller, STREAM_TYPE)
        stream = Stream(send, min(caller.number("Keepalive-Ping-Interval") or KEEPALIVE_SECONDS, KEEPALIVE_SECONDS))
        await stream.serve(lambda: handle(caller, messages(kind, caller.request.stream(), caller.allowance), stream))
    return Route(path, Endpoint(serve), methods=["POST"])


def server_stream(path: str, kind: type[M], handle: Callable[[Caller, M, Stream], Awaitable[None]]) -> Route:
    async def serve(caller: Caller, received: AsyncIterator[M], stream: Stream) -> None:
        message = await anext(received, None)
        if message is None or await anext(received, None) is not None:
            raise Refusal(400, "the request must have exactly one message")

        async def respond(request: M) -> None:
            await handle(caller, request, stream)
            await stream.end({})  # in one packet with the last message
        await caller.while_connected(respond(message))
    return streams(path, kind, serve)
