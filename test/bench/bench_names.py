"""make bench, domain lists: what the check of names costs, against a guest without a list on the same host."""
import contextlib
import json
import os
import pathlib
import signal
import statistics
import sys
import tempfile
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import bench
from bench import in_turns, row
from cases import Case, cocoonset, expect
from cluster import REPO, Mismatch, enter_namespace, signal_all
from credential_lab import CredentialCluster, served
from https_probe import API, exchange
from shared_address import SharedAddress, listed

CONNECTIONS, TRANSFERS, TRANSFER_BYTES = 400, 15, 128 << 20


def medians_ms(rounds, guests, action, port):
    times = {guest: [] for guest in guests}
    for guest in in_turns(rounds, guests):
        begun = time.perf_counter()
        action(guest, port)
        times[guest].append((time.perf_counter() - begun) * 1000)
    return [statistics.median(each) for each in times.values()]


def measure(case):
    lab = SharedAddress(case)
    host = lab.add_host()
    case.start(cocoonset("direct"), cocoonset("listed", egress=listed()))
    guests, buffer, upload_body = [lab.guest("direct"), lab.guest("listed")], bytearray(1 << 20), bytes(TRANSFER_BYTES)
    signal_all(host.guest_pids(), signal.SIGSTOP)  # their counters would keep the machine busy

    def connect(guest, port):
        return guest.open(API, lab.shared) if port == 443 else guest.machine.connect(lab.shared, port, timeout=60)

    def request(guest, port):
        with connect(guest, port) as connection:
            expect("the response", exchange(connection, host=API), served())

    def download(guest, port):
        with connect(guest, port) as connection:
            connection.sendall(f"GET /sized/{TRANSFER_BYTES} HTTP/1.1\r\nHost: {API}\r\n\r\n".encode())
            expect("a whole download", sum(iter(lambda: connection.recv_into(buffer), 0)) > TRANSFER_BYTES, True)

    def upload(guest, port):
        with connect(guest, port) as connection:
            connection.sendall(f"POST /upload HTTP/1.1\r\nHost: {API}\r\nContent-Length: {TRANSFER_BYTES}\r\n\r\n".encode())
            connection.sendall(upload_body)
            expect("a whole upload", connection.recv(4096).endswith(b" %d" % TRANSFER_BYTES), True)

    row("a guest with a domain list: load average", os.getloadavg()[0], "")
    for protocol, port in (("HTTPS", 443), ("HTTP", 80)):
        guests[1].resolve(API)
        direct, checked = medians_ms(CONNECTIONS, guests, request, port)
        row(f"  {protocol}: a direct request on a new connection, median", direct, "ms")
        row("    with the check: slower by", checked - direct, "ms", 2)
        for action, least in ((download, 0.8), (upload, None)):
            direct, checked = medians_ms(TRANSFERS, guests, action, port)
            row(f"    a direct {action.__name__}", TRANSFER_BYTES / 2**20 / direct * 1000, "MiB/s")
            row("    with the check, against that", direct / checked, "", least=least)


def main():
    cluster = CredentialCluster(tempfile.mkdtemp(prefix="cocoon-names-"))
    try:
        cluster.start_servers()
        cluster.start_daemons()
        case = Case(cluster, "bench")
        case.watch.running = contextlib.nullcontext  # stopped guests do not respond
        with case:
            measure(case)
    except Mismatch as mismatch:
        sys.exit(f"MISMATCH: {mismatch}\n{cluster.logs_tail()}")
    finally:
        cluster.stop()
    (REPO / "build/bench_names.json").write_text(json.dumps(bench.rows))
    print(f"bench_names: {bench.missed} bars missed")
    sys.exit(int(bench.missed > 0))


if __name__ == "__main__":
    enter_namespace()
    main()
