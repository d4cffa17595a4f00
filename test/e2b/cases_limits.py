"""Slow readers, the budget of memory, the share of visitors, and what a caller is told at a limit."""
import base64
import contextlib
import json
import socket
import time

import e2b
import harness
from cases_envd import MIB, STREAM_TYPE, enveloped, memory_mib, raised
from cases_ports import serving, token_of, visit
from checks import create, expect_response, own_replica, with_limits

from cases import PATIENCE, Case, expect, expect_in
from claims import cocoonpool
from cluster import wait


def unread(case, replica, method, path, headers, body=None):
    """The connection of a request whose response stays in the server, except for about 128 KiB."""
    connection = case.stack.enter_context(contextlib.closing(replica.connect()))
    connection.connect()
    connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
    connection.request(method, path, body, headers)
    return connection


def unread_command(case, replica, sandbox, script, **headers):
    return unread(case, replica, "POST", "/process.Process/Start",
                  {**harness.guest_headers(sandbox), "Content-Type": STREAM_TYPE, **headers},
                  enveloped({"process": {"cmd": "sh", "args": ["-c", script]}}))


def slow_readers_get_the_end(case):
    """Some of the sizes end in each buffer. The wait outlasts the 30 s that asyncio gives TLS to close."""
    sandbox, replica = create(harness.start(case)), own_replica(case, program=with_limits(IDLE_SECONDS=6))
    readers = [unread_command(case, replica, sandbox, f"head -c {size}K /dev/zero; exit 3", Connection=mode)
               for size in range(80, 320, 12) for mode in ("keep-alive", "close")]
    time.sleep(36)
    for reader in readers:
        expect_in("the end of the response", b'"exitCode":3', reader.getresponse().read()[-200:])


def memory_has_a_budget(case):
    tenant = harness.start(case)
    replica = own_replica(case, program=with_limits(MEMORY_BYTES_PER_NAMESPACE=64 * MIB))
    sandbox = create(tenant, replica=replica)
    neighbor = harness.Tenant(case.stack.enter_context(Case(case.cluster, "neighbor")))
    sandbox.commands.run("mkdir /tmp/many; cd /tmp/many; seq -f %0200.0f 2000 | xargs touch", timeout=0)
    sleeper, before = sandbox.commands.run("sleep 999", background=True, stdin=True, timeout=0), memory_mib(replica)
    readers = [unread_command(case, replica, sandbox, "cat /dev/zero >&2 & cat /dev/zero") for _ in range(16)]
    time.sleep(5)
    for_readers = memory_mib(replica) - before
    headers = {**harness.guest_headers(sandbox), "Content-Type": "application/json"}
    body = json.dumps({"process": {"pid": sleeper.pid}, "input": {"stdin": base64.b64encode(bytes(MIB)).decode()}})
    writers = [unread(case, replica, "POST", "/process.Process/SendInput", headers, body) for _ in range(32)]
    raised(e2b.RateLimitException, "bytes of memory", sandbox.files.list, "/tmp/many")
    expect_response(replica.request("GET", "/sandboxes", {"X-API-Key": neighbor.key}), 200)
    growth = memory_mib(replica, "VmHWM") - before
    print(f"     16 unread commands took {for_readers:.1f} MiB, and with 32 writers {growth:.1f} MiB")
    expect("both are within their reservations", (for_readers < 16, growth < 64), (True, True))
    for connection in readers + writers:
        connection.close()
    wait("the memory is free again", PATIENCE, lambda: replica.request(
        "POST", "/filesystem.Filesystem/ListDir", headers, {"path": "/tmp/many"}).text.count('"name"') == 2000, 1)

    create(tenant, metadata={"a": "b" * 16000})
    small = own_replica(case, program=with_limits(MEMORY_BYTES_PER_NAMESPACE=3 * MIB))
    expect_response(small.request("GET", "/sandboxes", {"X-API-Key": tenant.key}), 429, "bytes of memory")
    expect("a list that fits", len(e2b.Sandbox.list(**tenant.options).next_items()), 2)

    expect("a guest call that fits", small.request("GET", "/health", headers).status, 204)
    case.api.merge(f"{case.sets}/{tenant.set_of(sandbox)['metadata']['name']}",
                   {"metadata": {"annotations": {"large": "x" * 200_000}}})
    expect_response(small.request("GET", "/health", headers), 429, "bytes of memory")


def a_full_namespace_can_kill(case):
    tenant = harness.start(case)
    sandbox, replica = create(tenant), own_replica(case, program=with_limits(MEMORY_BYTES_PER_NAMESPACE=3 * MIB))
    limited = e2b.Sandbox.connect(sandbox.sandbox_id, **tenant.options_for(replica))
    other, *_readers = (each.commands.run("sleep 999", background=True, timeout=0)
                        for each in (sandbox, limited, limited))
    expect_response(replica.request("GET", "/health", harness.guest_headers(sandbox)), 429, "bytes of memory")
    with_body = replica.request("DELETE", f"/sandboxes/{sandbox.sandbox_id}", {"X-API-Key": tenant.key}, {"a": "b"})
    expect_response(with_body, 429, "bytes of memory")
    expect("killing a command and the sandbox", (limited.commands.kill(other.pid), limited.kill()), (True, True))


def many_commands_and_an_upload_fit(case):
    tenant = harness.start(case)
    sandbox = create(tenant)
    for _ in range(200):
        response = unread_command(case, tenant.server, sandbox, "exec sleep 999").getresponse()
        expect_in("the first event", b'"start"', response.read(24))
    sandbox.files.write("/tmp/large", bytes(8 * MIB))
    expect("the commands and the file", (len(sandbox.commands.list()), sandbox.files.get_info("/tmp/large").size),
           (200, 8 * MIB))


def exit_codes_outlast_their_delivery(case):
    tenant = harness.start(case)
    commands = (sandbox := create(tenant)).commands
    undelivered = commands.run("read x; echo kept", background=True, stdin=True, timeout=0)
    undelivered.disconnect()
    delivered = commands.run("echo sent; exit 3", background=True)
    raised(e2b.CommandExitException, "code 3", delivered.wait)
    for _ in range(2):
        again = raised(e2b.CommandExitException, "code 3", commands.connect(delivered.pid).wait)
        expect("repeated output", (again.stdout, again.stderr), ("", ""))
    commands.send_stdin(undelivered.pid, "\n")
    with contextlib.closing(tenant.server.connect()) as connection:
        for _ in range(260):
            connection.request("POST", "/process.Process/Start", enveloped({"process": {"cmd": "true"}}),
                               {**harness.guest_headers(sandbox), "Content-Type": STREAM_TYPE})
            expect_in("the response", b'"exitCode":0', connection.getresponse().read())
    raised(e2b.NotFoundException, "not running", commands.connect, delivered.pid)
    expect("the result that no client had", commands.connect(undelivered.pid).wait().stdout, "kept\n")


def visitors_leave_room_for_tokens(case):
    tenant = harness.start(case)
    tenant.allow_ports()
    replica = own_replica(case, tls=False, program=with_limits(VISITS_PER_NAMESPACE=1, VISITOR_SECONDS=15))
    sandbox = serving(tenant, replica=replica)
    unread(case, replica, "POST", "/", {"Host": sandbox.get_host(8000)}, bytes(150_000)).getresponse()
    expect_response(visit(replica, sandbox), 429, "without a token")
    expect_response(visit(replica, sandbox, "/", token_of(sandbox)), 200)
    wait("a visitor who does not read has lost its place", 15 + PATIENCE,
         lambda: visit(replica, sandbox).status == 200, 1)


def refusals_name_their_cause(case):
    tenant = harness.start(case)
    network = {"denyOut": ["0.0.0.0/0", "203.0.113.10"], "allowOut": ["a.example.com"]}
    expect_response(tenant.rest("POST", "/sandboxes", {"templateID": "base", "network": network}), 400, "denyOut")
    raised(e2b.SandboxException, "guest networking", lambda: create(tenant, allow_internet_access=False))
    sandbox = create(tenant)
    counter = sandbox.commands.run("wc -c", background=True, stdin=True, timeout=0)
    raised(e2b.InvalidArgumentException, "1,500,000 bytes", counter.send_stdin, "x" * 2 * MIB)
    counter.send_stdin("x" * 1_500_000)
    counter.close_stdin()
    expect("the input", counter.wait().stdout, "1500000\n")

    case.apply(cocoonpool(case, "short", replicas=0, maxClaimDuration="60s"))
    source = create(tenant, "short")
    snapshot, end = source.create_snapshot().snapshot_id, source.get_info().end_at
    wait("the source's deadline", 60 + PATIENCE, lambda: not source.is_running(), 1)
    expect("its snapshot outlives it", create(tenant, snapshot).get_info().end_at > end, True)


QUICK = [refusals_name_their_cause]
CASES = [*QUICK, slow_readers_get_the_end, memory_has_a_budget, a_full_namespace_can_kill, many_commands_and_an_upload_fit,
         exit_codes_outlast_their_delivery, visitors_leave_room_for_tokens]
