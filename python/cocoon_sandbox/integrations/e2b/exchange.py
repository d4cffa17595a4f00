"""One request and its response: what it holds, its time limits, and the checks that end it when its key is revoked."""
import asyncio
import contextlib
import time
from collections.abc import Awaitable
from typing import NoReturn

import anyio
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.types import Message, Receive, Scope, Send

from ..._api import Api
from ..._errors import ApiError, Error
from . import limits, records
from .errors import Refusal
from .listener import connection_of
from .tasks import T, first_of, in_thread

# A browser must neither run nor keep what the server itself sends, which includes guests' files.
_INERT = [(b"content-security-policy", b"sandbox; default-src 'none'"), (b"x-content-type-options", b"nosniff"),
          (b"cache-control", b"no-store")]
_WRITE_BYTES = 48 << 10  # the buffer of TLS keeps the size of its largest write
_INPUT_SECONDS = 2  # input that arrives later after a check needs another, since it may be a command


class Exchange:
    def __init__(self, scope: Scope, receive: Receive, send: Send) -> None:
        self._receive, self._send = receive, send
        self._is_body_complete = self.has_responded = False
        self._api: Api | None = None
        self._checked = 0.0
        self._unread: list[Message] = []
        self.request, self.connection = Request(scope, self.receive), connection_of(scope)
        self.held = contextlib.ExitStack()  # its shares, until the response has been sent
        self._is_admitted = self._is_visitor = False

    def admit(self, memory: limits.Shares, namespace: str, is_visitor: bool = False,
              kills: bool = False) -> limits.Allowance:
        allowance = self.held.enter_context(contextlib.closing(limits.Allowance(memory, namespace, kills)))
        allowance.need("request", limits.REQUEST_BYTES)
        self.held.enter_context(self.connection.in_use())
        self._is_admitted, self._is_visitor = True, is_visitor
        return allowance

    async def finish(self) -> None:
        """Waits until the response has left the buffers. A caller with valid credentials may take any time."""
        if not self._is_admitted or self.connection.flush():
            return
        try:
            with anyio.fail_after(limits.VISITOR_SECONDS if self._is_visitor or not self._api else None):
                await first_of(self.connection.await_flushed(), self._await_revocation())
        except (TimeoutError, ClientDisconnect, Error):
            self.connection.abort()

    async def await_body(self) -> None:
        """Until its first part has arrived. The Python SDK discards a body that it has not begun to send when the
        response begins."""
        self._unread.append(await self.receive())

    async def receive(self) -> Message:
        if self._unread:
            return self._unread.pop()
        try:
            with contextlib.nullcontext() if self._is_body_complete else anyio.fail_after(limits.STALL_SECONDS):
                message = await self._receive()
        except TimeoutError:
            raise Refusal(408, f"the request's body has stalled for {limits.STALL_SECONDS} s") from None
        self._is_body_complete = not message.get("more_body")
        if message["type"] == "http.request" and time.monotonic() > self._checked + _INPUT_SECONDS:
            await self._recheck()
        return message

    async def send_unchanged(self, message: Message) -> None:
        self.has_responded = True
        body, start = message.get("body", b""), 0
        while len(body) - start > _WRITE_BYTES:
            await self._send({**message, "body": body[start:start + _WRITE_BYTES], "more_body": True})
            start += _WRITE_BYTES
        await self._send({**message, "body": body[start:]} if start else message)

    async def send(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            message = {**message, "headers": [*message.get("headers", []), *_INERT]}
        await self.send_unchanged(message)

    async def respond(self, response: Response) -> None:
        await response(self.request.scope, self.receive, self.send)

    async def _recheck(self) -> None:
        """An outage of the API server ends no request."""
        try:
            if self._api:
                await in_thread(records.check_rights, self._api)
        except Error as error:
            if isinstance(error, ApiError) and error.status in (401, 403):
                raise
        self._checked = time.monotonic()

    async def while_authorized(self, api: Api, work: Awaitable[T]) -> T:
        """The API server has just accepted `api`. Cancels `work` and raises when it no longer does, or the
        client has gone."""
        self._api, self._checked = api, time.monotonic()
        return await first_of(work, self._await_revocation())

    async def _await_revocation(self) -> NoReturn:
        while True:
            await asyncio.sleep(self._checked + limits.RECHECK_SECONDS - time.monotonic())
            if self.connection.is_broken():
                self.connection.abort()
                raise ClientDisconnect
            await self._recheck()
