#!/usr/bin/env python3
"""A domain list opens its names, and not the other sites at their addresses. All servers are the test's own."""
import contextlib
import os
import pathlib
import socket
import ssl
import struct
import subprocess
import sys
import tempfile

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, Suite, cocoonset, expect, expect_in, run_suites
from cluster import enter_namespace, wait
from credential_lab import CredentialCluster, egress, served
from https_probe import API, GIT, REMOVED, UNLISTED, exchange
from lab_machine import RESOLVER, client_hello
from old_releases import OLDEST_SUPPORTED, run_by
from shared_address import LOGIN, SharedAddress, listed

TCP_REPAIR, TCP_REPAIR_QUEUE, TCP_QUEUE_SEQ, RECEIVED, SENT = 19, 20, 21, 1, 2
IP_MTU_DISCOVER, ACK = 10, 16
OK, DOWNLOAD_BYTES = served(), 32 << 20


def start(case, *names):
    lab = SharedAddress(case)
    lab.add_host()
    case.start(cocoonset(egress=listed(*names)), cocoonset("open"))
    guest = lab.guest()
    guest.resolve(API)
    return lab, guest


def await_denial(case, part):
    wait(f"a Warning with {part}", PATIENCE, lambda: any(part in message for message in case.warnings("EgressDenied")), 0.2)


def connect(lab, guest, port):
    connection = guest.machine.connect(lab.shared, port, timeout=PATIENCE)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def first_byte(lab, guest, port, *pieces):
    """Of the response, or "reset". A timeout raises, so a refusal has to be prompt."""
    with connect(lab, guest, port) as connection:
        try:
            for piece in pieces:
                connection.sendall(piece)
            return connection.recv(1)
        except (ConnectionResetError, BrokenPipeError):
            return "reset"


def cut(data, size):
    return [data[at:at + size] for at in range(0, len(data), size)]


def in_records(hello, size):
    return [hello[:3] + struct.pack("!H", len(piece)) + piece for piece in cut(hello[5:], size)]


def expect_retry_checked(lab, guest, name):
    lab.shared_context.set_ecdh_curve("prime256v1")  # of which a first hello has no key share
    expect("after a HelloRetryRequest", guest.ask(name), OK)
    with connect(lab, guest, 443) as connection:
        connection.sendall(client_hello(name))
        expect("a HelloRetryRequest", connection.recv(4096)[11:15], bytes.fromhex("cf21ad74"))
        connection.sendall(client_hello(UNLISTED))
        expect("a second hello for the neighbour", is_reset(connection), True)


def hellos(case):
    lab, guest = start(case)
    expect("the listed site", guest.ask(API), OK)
    for name, wanted in ((API, b"\x16"), (UNLISTED, "reset"), (None, "reset")):
        hello = client_hello(name)
        for how, pieces in (("whole", [hello]), ("in segments", cut(hello, 3)), ("in records", in_records(hello, 7))):
            expect(f"a hello for {name}, {how}", first_byte(lab, guest, 443, *pieces), wanted)
    expect("HTTP on port 443", first_byte(lab, guest, 443, f"GET / HTTP/1.1\r\nHost: {API}\r\n\r\n".encode()), "reset")
    expect_retry_checked(lab, guest, API)
    guest.context.maximum_version = ssl.TLSVersion.TLSv1_2
    expect("TLS 1.2", guest.ask(API), OK)
    with lab.cluster.servers.listen(443, "UDP", lab.shared) as server, guest.machine.connect(lab.shared, 443, "UDP", PATIENCE) as quic:
        quic.send(b"probe")
        with contextlib.suppress(ConnectionRefusedError):
            expect("a response over UDP", quic.recv(16), None)
        expect("datagrams at the server", server.received, [])
    expect("what the server saw", lab.seen(), {API})
    for part in (f'"{UNLISTED}": spec.egress.domains does not list it with port 443', "has no server name", "UDP"):
        await_denial(case, part)
    expect("the neighbour without a list", lab.guest("open").ask(UNLISTED, lab.shared), OK)


def is_reset(connection):
    try:
        while connection.recv(65536):
            pass
    except ConnectionResetError:
        return True
    return False


def position(connection, queue):
    connection.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)
    connection.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR_QUEUE, queue)
    number = connection.getsockopt(socket.IPPROTO_TCP, TCP_QUEUE_SEQ) % 2**32
    connection.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, -1)
    return number


def send_segment(guest, connection, data, offset=0, ttl=64, is_damaged=False):
    """Past the guest's own TCP, whose numbers stay as they are. What exceeds the MTU leaves in fragments."""
    (source, source_port), (server, port) = connection.getsockname(), connection.getpeername()
    segment = struct.pack("!2H2I2B3H", source_port, port, (position(connection, SENT) + offset) % 2**32,
                          position(connection, RECEIVED), 0x50, ACK, 500, 0, 0) + data
    summed = socket.inet_aton(source) + socket.inet_aton(server) + struct.pack("!2H", 6, len(segment)) + segment + bytes(len(data) % 2)
    checksum = (is_damaged - int.from_bytes(summed, "big")) % 0xFFFF
    with guest.machine.socket(socket.SOCK_RAW, protocol=socket.IPPROTO_TCP) as raw:
        raw.setsockopt(socket.IPPROTO_IP, socket.IP_TTL, ttl)
        raw.setsockopt(socket.IPPROTO_IP, IP_MTU_DISCOVER, 0)
        raw.sendto(segment[:16] + struct.pack("!H", checksum) + segment[18:], (server, 0))


def crafted_segments(case):
    """The guest without a list shows that each trick reaches the server, and that the server has had time for it."""
    lab, guest = start(case)
    good, bad = (f"GET / HTTP/1.1\r\nHost: {name:30}\r\nX: {'.' * 2000}\r\n\r\n".encode() for name in (API, UNLISTED))
    tricks = {
        "fragments": [(bad, {})],
        "a first copy that expires": [(good, {"ttl": 2}), (bad, {})],
        "a first copy with a wrong checksum": [(good, {"is_damaged": True}), (bad, {})],
        "the end first": [(bad[16:], {"offset": 16}), (good[:16], {})],
        "an overlap": [(good[:20], {}), (good[20:], {"offset": 20, "ttl": 2}), (bad[10:], {"offset": 10})],
    }
    for number, (trick, segments) in enumerate(tricks.items(), 1):
        with connect(lab, guest, 80) as checked, connect(lab, lab.guest("open"), 80) as control:
            for sender, connection, name in ((guest, checked, UNLISTED), (lab.guest("open"), control, UNLISTED.upper())):
                for data, options in segments:
                    send_segment(sender, connection, data.replace(UNLISTED.encode(), name.encode()), **options)
            wait(f"{trick} without a list", PATIENCE, lambda number=number: sum(
                host.startswith(UNLISTED.upper()) for host in lab.http.hosts) == number)
            expect("a request after it", first_byte(lab, guest, 80, good), b"H")
            expect(f"{trick} at the server", [host for host in lab.http.hosts if host.startswith(UNLISTED)], [])
    with connect(lab, guest, 80) as connection:
        before = len(lab.http.hosts)
        send_segment(guest, connection, good)
        wait("a listed name in fragments", PATIENCE, lambda: len(lab.http.hosts) > before)
    with connect(lab, guest, 80) as connection:
        connection.send(b"G", socket.MSG_OOB)
        expect("urgent data", is_reset(connection), True)


def requests(case):
    lab, guest = start(case)
    with connect(lab, guest, 80) as kept:
        expect("two requests", [exchange(kept, host=API) for _ in range(2)], [OK] * 2)
        body = f"GET / HTTP/1.1\r\nHost: {UNLISTED}\r\n\r\n" * 100000
        for headers, content in ((f"Content-Length: {len(body)}", body), ("Transfer-Encoding: chunked", f"{len(body):x}\r\n{body}\r\n0\r\n\r\n")):
            kept.sendall(f"POST /upload HTTP/1.1\r\nHost: {API}\r\n{headers}\r\n\r\n{content}".encode())
            expect_in(f"an upload with {headers}", f"none {len(body)}", kept.recv(4096).decode())
        for line in ("LIST /v1/keys", "\r\nGET /", "GET /100%#a"):
            expect(repr(line), exchange(kept, line, API), OK)
        expect("a long head", exchange(kept, f"GET /{'a' * 60000}", API, f"Cookie: {'a' * 60000}\r\n"), OK)
        expect("a further request for the neighbour", exchange(kept, host=UNLISTED), "closed")
    for head in (f"GET http://{UNLISTED}/ HTTP/1.1\r\nHost: {API}", f"CONNECT {UNLISTED}:443 HTTP/1.1\r\nHost: {API}",
                 f"GET / HTTP/1.1\r\nHost: {lab.shared}", "GET / HTTP/1.0"):
        expect(head, first_byte(lab, guest, 80, *cut(f"{head}\r\n\r\n".encode(), 5)), "reset")
    with connect(lab, guest, 80) as websocket:
        websocket.sendall(f"GET /websocket HTTP/1.1\r\nHost: {API}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                          "Sec-WebSocket-Key: a\r\n\r\n".encode())
        expect_in("the upgrade", " 101 ", websocket.recv(4096).decode())
        websocket.sendall(b"\x81\x82\0\0\0\0hi")
        expect("a message", websocket.recv(4096)[2:], b"none hi")
    expect("what the server saw", lab.seen(), {API})
    await_denial(case, f'"{UNLISTED}": spec.egress.domains does not list it with port 80')


def open_both(case, lab, guest, name):
    connections = [case.stack.enter_context(each) for each in (guest.open(name, lab.shared, timeout=PATIENCE), connect(lab, guest, 80))]
    expect(f"new connections to {name}", ask(connections, name), [OK] * 2)
    return connections


def ask(connections, name):
    return [exchange(connection, host=name) for connection in connections]


def restarts_and_removals(case):
    lab, guest = start(case, API, REMOVED)
    staying, leaving, agent = open_both(case, lab, guest, API), open_both(case, lab, guest, REMOVED), guest.machine.host.vk
    with connect(lab, guest, 80) as download, download.makefile("rb") as stream:
        download.sendall(f"GET /sized/{DOWNLOAD_BYTES} HTTP/1.1\r\nHost: {API}\r\n\r\n".encode())
        stream.read(1000)
        agent.kill()
        expect("a download without the agent", len(stream.read()) > DOWNLOAD_BYTES - 1000, True)
    expect("HTTPS without the agent", exchange(staying[0]), OK)
    expect("a new connection without the agent", guest.machine.reaches(lab.shared, 443), False)
    agent.start()
    expect("after the restart", ask(staying, API) + ask(leaving, REMOVED), [OK] * 4)

    case.edit(egress=listed(API, GIT))
    wait("the removed name's connections end", PATIENCE, lambda: ask(leaving, REMOVED) == ["closed"] * 2)
    expect("those of the name that stays", ask(staying, API), [OK] * 2)
    guest.resolve(GIT)
    expect("new connections", [guest.ask(name, lab.shared) for name in (GIT, REMOVED)], [OK, "closed"])
    expect("the check after the restart", exchange(staying[1], host=UNLISTED), "closed")


def a_flood_stays_with_its_guest(case):
    lab, guest = start(case)
    case.start(cocoonset("neighbour", egress=listed()))
    neighbour = lab.guest("neighbour")
    with connect(lab, guest, 80) as flooded, connect(lab, neighbour, 80) as quiet, guest.machine.host.vk.held():
        for _ in range(1500):
            send_segment(guest, flooded, bytes(1400), offset=1)
        quiet.sendall(b"GET")
        with guest.machine.host.machine.entered():
            queues = [line.split() for line in pathlib.Path("/proc/thread-self/net/netfilter/nfnetlink_queue").read_text().splitlines()]
    expect("which of the queues have dropped packets", sorted(int(queue[5]) + int(queue[6]) > 0 for queue in queues), [False, True])
    expect("both afterwards", [guest.ask(API), neighbour.ask(API)], [OK] * 2)


def with_a_credential(case):
    """The check comes before the proxy. It needs root."""
    lab = SharedAddress(case)
    lab.add_host()
    key, domains = lab.add_secret(), egress({API: "key"}, GIT)
    domains["domains"][0]["ports"] = [80, 443]
    case.start(cocoonset(egress=domains))
    lab.await_reason("Ready")
    guest = lab.guest()
    expect("HTTPS", [guest.ask(API), guest.ask(UNLISTED, lab.shared)], [served(key), "closed"])
    await_denial(case, f'"{UNLISTED}": spec.egress.domains does not list it with port 443')
    with connect(lab, guest, 80) as connection:
        expect("HTTP", [exchange(connection, host=name) for name in (API, UNLISTED)], [OK, "closed"])
    expect_retry_checked(lab, guest, GIT)
    expect("what the server saw", lab.seen(), {API, GIT})


def connections_of_the_last_release(case):
    lab = SharedAddress(case)
    with run_by(case, lab.add_host(), OLDEST_SUPPORTED):
        case.start(cocoonset(egress=listed()))
        guest = lab.guest()
        guest.resolve(API)
        connections = open_both(case, lab, guest, API)
        expect("the neighbour before the upgrade", guest.ask(UNLISTED, lab.shared), "closed")
    expect("the neighbour after it", guest.ask(UNLISTED, lab.shared), "closed")
    expect("the earlier connections, and a new one", [*ask(connections, API), guest.ask(API)], [OK] * 3)


def real_clients(case):
    """With a hosts file that also has the neighbour's address. It needs `hack/deps browser`."""
    lab, guest = start(case)
    folder, roots = pathlib.Path(case.stack.enter_context(tempfile.TemporaryDirectory())), lab.cluster.authority.roots
    lab.add_repository(folder)
    lab.cluster.dns.zone[API] = [lab.shared]  # for the guest without a list
    (folder / "resolv.conf").write_text(f"nameserver {RESOLVER}\n")
    (folder / "hosts").write_text(f"{lab.shared} {UNLISTED}\n")

    def succeeds(machine, command):
        script = f"mount --bind {folder}/resolv.conf /etc/resolv.conf && mount --bind {folder}/hosts /etc/hosts && {command}"
        home = tempfile.mkdtemp(dir=folder)
        with machine.entered():
            return subprocess.run(["unshare", "--mount", "sh", "-c", script], cwd=home, capture_output=True, timeout=3 * PATIENCE, check=False,
                                  env={"PATH": os.environ["PATH"], "HOME": home, "PIP_CONFIG_FILE": os.devnull}).returncode == 0

    commands = {
        "curl": "curl -sf --insecure https://{}/page | grep 'page of'",
        "curl over HTTP": "curl -sf http://{}/page | grep 'page of'",
        "pip": f"{sys.executable} -m pip download --retries 0 --disable-pip-version-check --trusted-host {{0}} -i https://{LOGIN}@{{0}}/simple probe",
        "git": f"git -c http.sslVerify=false clone https://{LOGIN}@{{}}/git copy",
        "chromium": "chromium --headless --no-sandbox --disable-background-networking --ignore-certificate-errors "
                    "--dump-dom https://{}/page | grep 'page of'",
    }
    expect("curl, verifying the certificate", succeeds(guest.machine, f"curl -sf --cacert {roots} https://{API}/"), True)
    for machine, wanted in ((guest.machine, [True, False, False]), (lab.guest("open").machine, [True] * 3)):
        for client, command in commands.items():
            outcomes = [succeeds(machine, command.format(host)) for host in (API, UNLISTED, lab.shared)]
            expect(f"{client} to the listed name, the neighbour, and the address", outcomes, wanted)
        expect("the server saw only the listed name", lab.seen() == {API}, machine is guest.machine)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(Suite([hellos, crafted_segments, requests, restarts_and_removals, a_flood_stays_with_its_guest, real_clients, with_a_credential],
                              [connections_of_the_last_release], cluster_class=CredentialCluster,
                              on_request=[real_clients, with_a_credential, connections_of_the_last_release])))
