"""Port URLs: who reaches them, what passes, and the limits on visitors and connections."""
import contextlib
import http.client
import json
import os
import pathlib
import random
import select
import socket
import time
from urllib.parse import quote

import cocoon_sandbox
import harness
import kubernetes
from cases_envd import MIB, memory_mib, raised
from checks import create, expect_response, own_replica, with_limits
from websocket import WebSocketBadStatusException, WebSocketConnectionClosedException, create_connection

from cases import PATIENCE, Case, expect, expect_in
from cluster import wait

RECORD, PRIVATE = "e2b.cocoonstack.io/record", {"allow_public_traffic": False}
OK = "HTTP/1.1 200 OK\r\n"


def token_of(sandbox):
    return {"E2B-Traffic-Access-Token": sandbox.traffic_access_token}


def visit(replica, sandbox, path="/", headers=None, body=None, port=8000):
    return replica.request("POST" if body else "GET", path, {"Host": sandbox.get_host(port), **(headers or {})}, body)


def websocket(sandbox, scheme="wss"):
    return contextlib.closing(create_connection(f"{scheme}://{sandbox.get_host(8000)}/socket", PATIENCE))


def start_server(sandbox):
    sandbox.files.write("/tmp/server.py", pathlib.Path(__file__).with_name("guest_server.py").read_text())
    sandbox.commands.run("python3 /tmp/server.py 2> /dev/null", background=True, timeout=0).disconnect()


def serving(tenant, **options):
    start_server(sandbox := create(tenant, **options))
    wait("its server", PATIENCE, lambda: visit(tenant.server, sandbox, "/", token_of(sandbox)).status == 200, 0.3)
    return sandbox


def port_urls(case):
    tenant = harness.start(case)
    server, sandbox = tenant.server, serving(tenant, network={"mask_request_host": "localhost:${PORT}"})
    expect_response(visit(server, sandbox), 403, "cocoon-e2b-ports")
    raised(WebSocketBadStatusException, "403", websocket, sandbox)
    tenant.allow_ports()
    credentials = {**token_of(sandbox), **harness.guest_headers(sandbox), "X-API-Key": tenant.key,
                   "Authorization": f"Bearer {tenant.key}", "Cookie": "own=1"}
    response = expect_response(visit(server, sandbox, "/sandboxes?a=%2F+b", credentials), 200)
    seen = json.loads(response.text)
    expect("what the guest sees", (seen["path"], seen["host"], seen["cookie"], "e2b_" in response.text),
           ("/sandboxes?a=%2F+b", "localhost:8000", "own=1", False))
    expect_response(visit(server, sandbox, f"/?key={tenant.key}"), 400)
    data = os.urandom(3 * MIB)
    for body in (data, iter([data[:5], data[5:]])):
        expect("the body returns", visit(server, sandbox, body=body).data == data, True)
    with websocket(sandbox) as connection:
        connection.send_binary(data)
        expect("messages", (connection.recv(), connection.recv() == data), ("hello", True))
    expect_response(visit(server, sandbox, port=8001), 502, "port is not open")
    sandbox.kill()
    expect_response(visit(server, sandbox), 502, "was not found")


def only_a_get_waits_for_its_port(case):
    sandbox, replica = create(harness.start(case)), own_replica(case, program=with_limits(PORT_SECONDS=3600))
    with contextlib.closing(replica.connect()) as early:
        early.request("GET", "/", headers={"Host": sandbox.get_host(8000), **token_of(sandbox)})
        expect_response(visit(replica, sandbox, "/", token_of(sandbox), b"body"), 502, "port is not open")
        start_server(sandbox)
        expect("the request from before the server's start", early.getresponse().status, 200)


def only_the_server_makes_public(case):
    tenant = harness.start(case)
    tenant.allow_ports()
    server, public, private = tenant.server, create(tenant), create(tenant, network=PRIVATE)

    def is_public(sandbox):
        response = visit(server, sandbox)
        expect_in("the response", "not public" if response.status == 403 else "port is not open", response.text)
        return response.status != 403
    for source in (private, public):
        fork, = source.fork(timeout=3600)
        with create(tenant, source.create_snapshot().snapshot_id, network={"allow_public_traffic": True}) as copy:
            expect("source, fork and copy", [is_public(each) for each in (source, fork, copy)], [source is public] * 3)
    record = tenant.set_of(public)["metadata"]["annotations"][RECORD]
    tenant.admin.kubectl("annotate", "--overwrite", "cocoonset", tenant.set_of(private)["metadata"]["name"],
                         f"{RECORD}={record}")
    expect("with a copied record", is_public(private), False)

    original = tenant.set_of(fork)
    name, client = original["metadata"]["name"], kubernetes.config.new_client_from_config(str(tenant.admin.kubeconfig))
    with cocoon_sandbox.attach(name, namespace=case.namespace, api_client=client).fork() as ours:
        expect("our own client's fork has a mark", "e2b.cocoonstack.io" in json.dumps(case.cocoonset(ours.name)), False)
    case.delete(name=name)
    case.apply({"apiVersion": original["apiVersion"], "kind": "CocoonSet", "spec": original["spec"], "metadata": {
        "name": name, "labels": original["metadata"]["labels"],
        "annotations": {RECORD: original["metadata"]["annotations"][RECORD]}}})
    expect("the server finds it", fork.get_info().sandbox_id, fork.sandbox_id)
    expect("a new set of that name, and the old token", (is_public(fork), fork.is_running()), (False, False))


def only_a_token_resumes(case):
    tenant = harness.start(case)
    tenant.allow_ports()
    sandbox = create(tenant, lifecycle={"on_timeout": "pause", "auto_resume": True})
    sandbox.pause()
    for headers, words, state in (({}, "paused", "paused"), (token_of(sandbox), "port is not open", "running")):
        expect_response(visit(tenant.server, sandbox, "/", headers), 502, words)
        expect("its state", sandbox.get_info().state, state)


def namespace_whose_name_does_not_fit_in_an_id(case):
    tenant = harness.start(case)
    tenant.allow_ports()
    expect_response(visit(tenant.server, serving(tenant)), 403, "not public")


def guests_keep_to_their_origin(case):
    tenant = harness.start(case)
    tenant.allow_ports()
    server, sandbox = tenant.server, serving(tenant)
    expect_response(server.request("GET", "/", {**harness.guest_headers(sandbox), "E2b-Sandbox-Port": "8000"}), 501)
    file = expect_response(server.request("GET", "/files?path=/tmp/server.py", harness.guest_headers(sandbox)), 200)
    expect_in("a file's policy", "sandbox", file.headers["Content-Security-Policy"])
    expect_response(visit(server, sandbox, "/files?path=/tmp/server.py", port=49983), 401)
    preflight = server.request("OPTIONS", "/sandboxes", {"Origin": f"https://{sandbox.get_host(8000)}"})
    expect("a preflight", (preflight.status, preflight.headers["Access-Control-Allow-Origin"]), (401, None))

    def raw(text, path="/raw"):
        return visit(server, sandbox, f"{path}?{quote(text)}")
    headers = raw(OK + "Set-Cookie: a=b; DOMAIN=e2b.test; Path=/\r\nX-Accel-Redirect: /keys\r\n\r\n").headers
    expect("a guest's headers", (headers["Set-Cookie"], headers["X-Accel-Redirect"]), ("a=b; Path=/", None))
    for text in ("", "SSH-2.0\r\n\r\n", "HTTP/1.1 999 x\r\n\r\n", "HTTP/1.1 101 x\r\n\r\n", OK + "a b: c\r\n\r\n"):
        expect_response(raw(text), 502)
    expect_response(raw(OK, "/endless"), 502)
    for text in ("Content-Length: 9\r\n\r\nshort", "Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n"):
        raised(http.client.IncompleteRead, "", raw, OK + text)
    chance = random.Random(1)
    lines = ["Content-Length: 1", "Content-Length: 0", "Transfer-Encoding: chunked", "Set-Cookie: ;domain=", " x", "\0",
             "Connection: close", "A: \x7fé", "", "", "1", "0", OK]
    for _ in range(100):
        status = chance.choice([100, 200, 204, 304, 404])
        with contextlib.suppress(http.client.IncompleteRead):
            found = raw("\r\n".join([f"HTTP/1.1 {status} x", *chance.choices(lines, k=3), "", "x"])).status
            expect(f"the status {found} is the guest's, or 502", found in (status, 200, 502), True)


def limits_spare_the_others(case):
    tenant = harness.start(case)
    tenant.allow_ports()
    replica = own_replica(case, tls=False, program=with_limits(
        PORT_REQUESTS_PER_SANDBOX=2, MEMORY_BYTES_PER_NAMESPACE=6 * MIB, IDLE_CONNECTIONS=20, RECHECK_SECONDS=1))
    sandbox, key = serving(tenant, replica=replica), {"X-API-Key": tenant.key}
    bystander = harness.Tenant(case.stack.enter_context(Case(case.cluster, "bystander")))

    def begin(*request):
        connection = case.stack.enter_context(contextlib.closing(replica.connect()))
        connection.request(*request)
        return connection
    before, open_socket = memory_mib(replica), case.stack.enter_context(websocket(sandbox, "ws"))
    unread = begin("GET", "/endless?" + quote(OK + "\r\n"), None, {"Host": sandbox.get_host(8000)}).getresponse()
    expect_response(visit(replica, sandbox), 429, "limit of 2")
    time.sleep(5)
    expect("a slow reader holds little", (memory_mib(replica) - before < 16, len(unread.read(20 * MIB))),
           (True, 20 * MIB))
    silent = [case.stack.enter_context(socket.create_connection(("127.0.0.1", replica.port))) for _ in range(60)]
    closed = select.poll()
    for connection in silent:
        closed.register(connection, select.POLLIN)
    wait("the oldest silent connections are closed", PATIENCE, lambda: len(closed.poll(0)) >= 40)
    expect("a command meanwhile", sandbox.commands.run("echo x").stdout, "x\n")
    expect_response(replica.request("POST", f"/sandboxes/{sandbox.sandbox_id}/fork", key, {"count": 20}), 429)
    for _ in range(3):
        begin("POST", "/sandboxes", None, {**key, "Content-Length": 9})
    expect_response(replica.request("GET", "/sandboxes", key), 429, case.namespace)
    expect_response(replica.request("GET", "/sandboxes", {"X-API-Key": bystander.key}), 200)
    open_socket.send("still")
    expect("the WebSocket", [open_socket.recv() for _ in range(2)], ["hello", "still"])
    tenant.admin.kubectl("delete", "rolebinding", "e2b-ports")
    raised(WebSocketConnectionClosedException, "", open_socket.recv)
    wait("both requests have ended", PATIENCE, lambda: visit(replica, sandbox).status == 403)


def stalled_requests_end(case):
    key = {"X-API-Key": harness.Tenant(case).key}
    replica = own_replica(case, program=with_limits(STALL_SECONDS=1, IDLE_SECONDS=5))
    expect_response(replica.request("POST", "/sandboxes", {**key, "Content-Length": 9}), 408, "stalled")
    with socket.create_connection(("127.0.0.1", replica.port), 40) as silent:
        expect("a connection without a handshake", silent.recv(1), b"")
    with contextlib.closing(replica.connect()) as connection:
        connection.send(b"GET / HTTP/1.1\r\nA: ".ljust((64 << 10) + 1, b"a"))
        expect_in("the response to endless headers", b" 400 ", connection.sock.recv(100))


QUICK = REAL = [port_urls]
CASES = [*QUICK, only_the_server_makes_public, only_a_token_resumes, namespace_whose_name_does_not_fit_in_an_id,
         guests_keep_to_their_origin, limits_spare_the_others, stalled_requests_end, only_a_get_waits_for_its_port]
