"""The ASGI application: finds what a request is for, authenticates it, and counts it against the limits.

Nothing about a caller's rights is cached. Each request reads from the API server with its own token first.
No route takes a cookie or allows other origins, and a guest's pages are served only under that guest's host names."""
import functools
import logging
import re

from starlette.requests import ClientDisconnect, Request
from starlette.responses import JSONResponse, Response
from starlette.types import Receive, Scope, Send

from ..._api import condition
from ..._errors import ApiError, Error, SandboxGone
from ..._forward import port_session
from ..._kernels import NO_KERNEL
from . import build_routes, envd, lifecycle, limits, ports, records, rest
from .build_driver import Drivers
from .build_store import Store
from .call import Call
from .clients import Clients
from .envd.interpreter import has_kernels
from .envd.process import SIGNAL_PATH
from .errors import Refusal, not_running, not_supported, refusal_of
from .exchange import Exchange
from .limits import Shares
from .records import Entry
from .target import ALLOWANCE_KEY, SCOPE_KEY
from .tasks import in_thread
from .tokens import Grant, Purpose, Sealer, grant_of

ENVD_PORT, INTERPRETER_PORT = 49983, 49999
_NOT_PUBLIC = ("this sandbox's ports are not public. Send its token in the header E2B-Traffic-Access-Token, or create "
               "it with public traffic in a namespace that binds the ClusterRole cocoon-e2b-ports to the server")
log = logging.getLogger(__package__)


class Application:
    def __init__(self, clients: Clients, sealer: Sealer, domain: str) -> None:
        self._clients, self._sealer, self._domain, self._envd = clients, sealer, domain, envd.application()
        suffix = re.escape(domain.partition(":")[0])
        self._guest_host = re.compile(rf"([0-9]{{1,5}})-([-a-z0-9]{{1,61}})\.{suffix}\.?(?::[0-9]{{1,5}})?")
        self._memory = Shares("bytes of memory for requests", limits.MEMORY_BYTES, limits.MEMORY_BYTES_PER_NAMESPACE)
        self._drivers = Drivers(self._memory, sealer)
        self._key_requests = Shares("requests for keys", limits.KEY_REQUESTS, limits.KEY_REQUESTS)
        self._namespace_ports = Shares("requests to ports", limits.PORT_REQUESTS, limits.PORT_REQUESTS_PER_NAMESPACE)
        self._sandbox_ports = Shares("requests to ports", limits.PORT_REQUESTS, limits.PORT_REQUESTS_PER_SANDBOX)
        self._namespace_visits = Shares("requests without a token", limits.VISITS, limits.VISITS_PER_NAMESPACE)
        self._sandbox_visits = Shares("requests without a token", limits.VISITS, limits.VISITS_PER_SANDBOX)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        exchange = Exchange(scope, receive, send)
        with exchange.held:
            await self._respond(exchange)
            await exchange.finish()

    async def _respond(self, exchange: Exchange) -> None:
        headers = exchange.request.headers
        host = self._guest_host.fullmatch(headers.get("host", "").lower())
        sandbox_id = host[2] if host else headers.get("e2b-sandbox-id", "")
        port = host[1] if host else headers.get("e2b-sandbox-port", str(ENVD_PORT))
        try:
            if not sandbox_id:
                await self._control(exchange)
            elif host and port == str(INTERPRETER_PORT):
                await self._interpreter_port(exchange, sandbox_id)
            elif port in (str(ENVD_PORT), str(INTERPRETER_PORT)):
                await self._guest_call(exchange, sandbox_id)
            elif host and 0 < int(port) < 1 << 16:
                await self._port(exchange, sandbox_id, int(port))
            else:
                raise not_supported("this way to name a port", f"use the host PORT-ID.{self._domain}")
        except ClientDisconnect:
            pass
        except (Error, Refusal) as error:
            if exchange.has_responded:
                exchange.connection.abort()
            else:
                refusal = refusal_of(error, is_guest_call=bool(sandbox_id))
                await exchange.respond(refusal.response(is_rpc="connect-protocol-version" in headers))

    def _open(self, request: Request, purpose: Purpose, sandbox_id: str = "") -> Grant:
        return self._sealer.open(request.headers.get(purpose.value, ""), purpose, sandbox_id)

    async def _control(self, exchange: Exchange) -> None:
        request = exchange.request
        route = request.method, request.scope["path"]
        if route == ("GET", "/healthz"):
            return await exchange.respond(JSONResponse({"server": "cocoon-sandbox-e2b"}))
        if route == ("POST", "/keys"):
            return await self._new_key(exchange)
        if request.method == "PUT" and (found := build_routes.UPLOAD_PATH.fullmatch(route[1])):
            return await self._upload(exchange, found[1], found["hash"])
        _refuse_signed_url(request)
        grant = self._open(request, Purpose.KEY)
        api = self._clients.api(grant)
        # A slow body would hold the memory that is reserved for kills.
        kills = request.method == "DELETE" and not limits.has_body(request.headers)
        allowance = exchange.admit(self._memory, grant.namespace, kills=kills)
        await in_thread(records.check_rights, api)
        body = await exchange.while_authorized(
            api, limits.read_body(request.stream(), allowance, limits.BODY_BYTES, "put large values into files"))
        call = Call(request, body, grant, api, self._sealer, self._domain, exchange.connection.is_open, allowance,
                    self._drivers)
        response = await in_thread(rest.respond, call)
        await exchange.while_authorized(api, exchange.respond(response))

    async def _upload(self, exchange: Exchange, build_id: str, files_hash: str) -> None:
        request = exchange.request
        grant = self._sealer.open(request.query_params.get(Purpose.UPLOAD.value, ""), Purpose.UPLOAD, request.scope["path"])
        store = Store(self._clients.api(grant), self._sealer, exchange.admit(self._memory, grant.namespace))
        await in_thread(records.check_rights, store.api)
        await exchange.while_authorized(store.api, build_routes.upload(request, store, build_id, files_hash))
        await exchange.respond(Response())

    async def _new_key(self, exchange: Exchange) -> None:
        grant = grant_of(exchange.request.headers.get("authorization", "").removeprefix("Bearer "))
        with self._key_requests.hold("the server"), exchange.connection.in_use():
            await in_thread(records.check_rights, self._clients.api(grant))
        await exchange.respond(JSONResponse({"key": self._sealer.seal(grant, Purpose.KEY)}, 201))

    async def _running(self, exchange: Exchange, grant: Grant, sandbox_id: str, allowance: limits.Allowance) -> Entry:
        api = self._clients.api(grant)
        entry = await in_thread(records.read, api, sandbox_id, grant.set_name, grant.set_uid, allowance)
        if entry.is_paused or entry.record.is_resuming:
            return await in_thread(lifecycle.running, entry, exchange.connection.is_open)
        return entry

    async def _guest_call(self, exchange: Exchange, sandbox_id: str) -> None:
        _refuse_signed_url(exchange.request)
        grant = self._open(exchange.request, _purpose_of_guest_call(exchange.request), sandbox_id)
        allowance = exchange.admit(self._memory, grant.namespace, kills=exchange.request.scope["path"] == SIGNAL_PATH)
        entry = await self._running(exchange, grant, sandbox_id, allowance)
        scope = {**exchange.request.scope, SCOPE_KEY: self._clients.target(grant, entry), ALLOWANCE_KEY: allowance}

        async def serve() -> None:
            if exchange.request.headers.get("content-type", "").startswith("application/connect+"):
                await exchange.await_body()  # only the response of a stream begins before the body is read
            await self._envd(scope, exchange.receive, exchange.send)
        await exchange.while_authorized(entry.api, serve())

    async def _interpreter_port(self, exchange: Exchange, sandbox_id: str) -> None:
        """A guest may have its own server there. Our kernels open no port, so a request without a token reaches none."""
        request = exchange.request
        has_token = Purpose.GUEST.value in request.headers or Purpose.TRAFFIC.value in request.headers
        if not has_token or request.scope["path"].split("/")[1:2] not in (["execute"], ["contexts"]):
            return await self._port(exchange, sandbox_id, INTERPRETER_PORT)
        grant = self._open(request, Purpose.GUEST if Purpose.GUEST.value in request.headers else Purpose.TRAFFIC, sandbox_id)
        entry = await self._running(exchange, grant, sandbox_id, exchange.admit(self._memory, grant.namespace))
        if await has_kernels(self._clients.target(grant, entry)):
            return await self._guest_call(exchange, sandbox_id)
        try:
            await self._port(exchange, sandbox_id, INTERPRETER_PORT)
        except Refusal as refusal:
            if refusal.status not in (403, 502):
                raise
            raise Refusal(501, f"{NO_KERNEL}. No server of its own has responded either: {refusal}") from None

    def _public(self, namespace: str, sandbox_id: str, allowance: limits.Allowance) -> Entry:
        """Blocks. A visitor wakes no guest."""
        entry = records.find(self._clients.own_api(namespace), sandbox_id)
        if not entry.is_public(self._sealer):
            raise Refusal(403, _NOT_PUBLIC)
        if entry.is_paused or condition(entry.set).get("status") != "True":
            raise not_running("it is paused, idle or moving, and a request without a token does not resume it")
        allowance.need("set", records.memory_of(entry.set))
        return entry

    async def _port(self, exchange: Exchange, sandbox_id: str, port: int) -> None:
        request = exchange.request
        grant = self._open(request, Purpose.TRAFFIC, sandbox_id) if Purpose.TRAFFIC.value in request.headers else None
        if not (namespace := grant.namespace if grant else self._sealer.namespace_of(sandbox_id)):
            raise Refusal(403, _NOT_PUBLIC)
        if not grant:
            exchange.held.enter_context(self._sandbox_visits.hold(sandbox_id))
            exchange.held.enter_context(self._namespace_visits.hold(namespace))
        exchange.held.enter_context(self._sandbox_ports.hold(sandbox_id))
        exchange.held.enter_context(self._namespace_ports.hold(namespace))
        allowance = exchange.admit(self._memory, namespace, is_visitor=not grant)
        try:
            entry = await (self._running(exchange, grant, sandbox_id, allowance) if grant
                           else in_thread(self._public, namespace, sandbox_id, allowance))
            host = entry.record.host_mask.replace("${PORT}", str(port)) or request.headers["host"]
            connect = functools.partial(port_session, entry.objects(), port, limits.STALL_SECONDS)
            await exchange.while_authorized(entry.api, ports.relay(request, exchange.send_unchanged, host, connect))
        except SandboxGone:
            body = {"code": 502, "message": "The sandbox was not found", "sandboxId": sandbox_id}
            await exchange.respond(JSONResponse(body, 502))
        except Error as error:
            if grant:
                raise
            # Visitors learn nothing about the cluster.
            if isinstance(error, ApiError) and error.status == 403:
                raise Refusal(403, _NOT_PUBLIC) from None
            log.warning("relay to a public port in namespace %s: %s", namespace, error)
            raise Refusal(503, "the sandbox cannot be reached at the moment; try again later") from None


def _purpose_of_guest_call(request: Request) -> Purpose:
    """The code-interpreter SDKs manage contexts with the traffic token alone. That token never runs code."""
    is_about_contexts = request.scope["path"].split("/")[1:2] == ["contexts"]
    return Purpose.TRAFFIC if is_about_contexts and Purpose.GUEST.value not in request.headers else Purpose.GUEST


def _refuse_signed_url(request: Request) -> None:
    if request.scope["path"] == "/files" and "signature" in request.query_params:
        raise not_supported("a signed URL", "read and write files with the SDK, or serve them from a port")
