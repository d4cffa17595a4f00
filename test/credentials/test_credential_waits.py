"""Connections that are silent for minutes, with the proxy's real timeouts. The guests are simulated."""
import concurrent.futures
import contextlib
import http.client
import socket
import time

from cases import expect
from credential_lab import served
from https_probe import API, RELAYED, exchange
from network_lab import add_machine, get_router
from test_credential_limits import start

FORGET_SECONDS, RESPONSE_SECONDS, PAUSE_SECONDS = 240, 330, 200
GATEWAY = "198.51.100.200"
# A response's size decides in which buffer its end waits. The smallest buffer of the proxy needs the fine steps.
COARSE, FINE = range(20_000, 800_000, 50_000), range(250_000, 550_000, 3_500)


def add_forgetful_server(lab):
    """Like a NAT gateway, its firewall drops the packets of a connection that was idle for too long."""
    machine = add_machine(GATEWAY)
    machine.run("nft", "-f", "-", input="".join(
        f"table ip gateway {{ chain {hook} {{ type filter hook {hook} priority 0; ct state invalid drop; }}; }}\n"
        for hook in ("input", "output")))
    machine.sysctl("netfilter/nf_conntrack_tcp_loose", 0)
    machine.sysctl("netfilter/nf_conntrack_tcp_timeout_established", FORGET_SECONDS)
    lab.serve(machine, context=lab.cluster.authority.server_context(API, RELAYED))
    lab.zone[API] = lab.zone[RELAYED] = [GATEWAY]


def long_calls_behind_nat(case):
    def call(client, name, has_keepalive):
        with client.open(name, timeout=RESPONSE_SECONDS + 30) as connection:
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, has_keepalive)
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 60)
            return exchange(connection, f"GET /late/{RESPONSE_SECONDS}")
    lab, _, key, guest = start(case)
    add_forgetful_server(lab)
    expect("the server's address", guest.resolve(API), GATEWAY)
    direct = lab.outsider(get_router())
    calls = {"with a key": (guest, API, True), "relayed": (guest, RELAYED, True),
             "direct": (direct, API, True), "direct, without keepalives": (direct, API, False)}
    with concurrent.futures.ThreadPoolExecutor(len(calls)) as pool:
        outcomes = dict(zip(calls, pool.map(lambda arguments: call(*arguments), calls.values()), strict=True))
    expect("the outcomes", outcomes,
           {"with a key": served(key), "relayed": served(), "direct": served(), "direct, without keepalives": "timeout"})


def begin_download(connection, path, header):
    connection.sendall(f"GET {path} HTTP/1.1\r\nHost: {connection.server_hostname}\r\nConnection: {header}\r\n\r\n".encode())
    response = http.client.HTTPResponse(connection)
    response.begin()
    return response


def count_bytes(response):
    count = 0
    with response, contextlib.suppress(OSError):
        while part := response.read1(65536):
            count += len(part)
    return count


def slow_readers(case):
    _, _, _, guest = start(case)
    kinds = [(API, "sized", "close", [*COARSE, *FINE]), (API, "unsized", "close", [*COARSE, *FINE]),
             (API, "sized", "keep-alive", COARSE), (RELAYED, "sized", "close", COARSE)]
    downloads = {(name, path, header, size): begin_download(case.stack.enter_context(guest.open(name)), f"/{path}/{size}", header)
                 for name, path, header, sizes in kinds for size in sizes}
    time.sleep(PAUSE_SECONDS)
    missing = {download: download[-1] - count_bytes(response) for download, response in downloads.items()}
    expect("missing bytes", {download: count for download, count in missing.items() if count}, {})


CASES = [long_calls_behind_nat, slow_readers]
