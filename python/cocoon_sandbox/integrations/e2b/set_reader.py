"""Reads a CocoonSet on the event loop. Every guest call begins with that, and a thread with urllib3 takes longer.

It handles only success. Proxies, retries and error messages are those of Api, with which the caller then reads."""
import asyncio
import ssl
from urllib.parse import urlsplit

import h11
from kubernetes import client

from ..._api import GROUP
from .tokens import Grant

USER_AGENT = "cocoon-sandbox-e2b"
_CONNECTIONS = 16
_SECONDS = 5  # to connect, and for a response
_SET_BYTES = 64 << 10
_Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class SetReader:
    """Its connections carry no credentials of their own, so all callers share them."""

    def __init__(self, settings: client.Configuration) -> None:
        self._server, self._tls_name = urlsplit(settings.host.rstrip("/")), settings.tls_server_name
        is_direct = settings.verify_ssl and not settings.proxy and not settings.assert_hostname
        self._tls = ssl.create_default_context(cafile=settings.ssl_ca_cert) if is_direct else None
        self._idle: list[_Connection] = []
        self._in_use = 0

    async def read(self, grant: Grant) -> bytes | None:
        """The JSON of the grant's set, if the API server has just returned it for the grant's token."""
        if not self._tls or self._in_use == _CONNECTIONS:
            return None
        self._in_use += 1
        try:
            return await self._exchange(self._idle.pop() if self._idle else await self._connect(), grant)
        except (OSError, asyncio.TimeoutError, h11.ProtocolError):
            return None
        finally:
            self._in_use -= 1

    async def _connect(self) -> _Connection:
        return await asyncio.wait_for(asyncio.open_connection(
            self._server.hostname, self._server.port or 443, ssl=self._tls, server_hostname=self._tls_name), _SECONDS)

    def _request(self, grant: Grant) -> h11.Request:
        path = f"{self._server.path}/apis/{GROUP}/v1/namespaces/{grant.namespace}/cocoonsets/{grant.set_name}"
        return h11.Request(method="GET", target=path, headers=[
            ("host", self._server.netloc), ("user-agent", USER_AGENT), ("authorization", f"Bearer {grant.token}")])

    async def _exchange(self, connection: _Connection, grant: Grant) -> bytes | None:
        """The connection is kept only after a whole response, so that no caller can get the response to another."""
        (reader, writer), http, status, body = connection, h11.Connection(h11.CLIENT), 0, b""
        timer = asyncio.get_running_loop().call_later(_SECONDS, writer.transport.abort)
        try:
            writer.write(http.send(self._request(grant)))
            while len(body) <= _SET_BYTES:
                event = http.next_event()
                if event is h11.NEED_DATA:
                    http.receive_data(await reader.read(_SET_BYTES))
                elif isinstance(event, h11.Response):
                    status = event.status_code
                elif isinstance(event, h11.Data):
                    body += event.data
                else:
                    break
            return body if status == 200 and http.their_state is h11.DONE else None
        finally:
            timer.cancel()
            if http.their_state is h11.DONE:
                self._idle.append(connection)
            else:
                writer.transport.abort()
