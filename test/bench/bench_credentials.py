"""make bench, credentials: what the proxy adds to a request, and its memory with 100 simulated guests. It needs root."""
import contextlib
import os
import pathlib
import resource
import signal
import statistics
import sys
import tempfile
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import bench
from bench import in_turns, memory, row
from bench_scale import percentile
from cases import Case, cocoonset, expect, is_ready
from cluster import enter_namespace, signal_all, wait
from credential_lab import CredentialCluster, Lab, egress, proxy_pids, served
from https_probe import API, exchange

GUESTS, CONNECTIONS, REQUESTS, HANDSHAKES = 100, 4, 2000, 100


def times_ms(rounds, *contenders):
    """A list for each (function, its expected result)."""
    times = {contender: [] for contender in contenders}
    for function, wanted in in_turns(rounds, contenders):
        begun = time.perf_counter()
        outcome = function()
        times[function, wanted].append((time.perf_counter() - begun) * 1000)
        expect("the response", outcome, wanted)
    return times.values()


def measure(case):
    lab = Lab(case)
    host = lab.add_host(VK_NODE_PODS="256")
    keys = {name: lab.add_secret(name) for name in (f"guest-{number}" for number in range(GUESTS))}
    for name, domains in {"direct": egress({}, API), **{name: egress({API: name}) for name in keys}}.items():
        case.api.must("POST", case.sets, cocoonset(name, nodePool=case.pool, egress=domains))
    wait("the guests", 300, lambda: sum(map(is_ready, case.pod_history.latest.values())) == GUESTS + 1, 0.5)
    for name in keys:
        lab.await_reason("Ready", name)
    signal_all(host.guest_pids(), signal.SIGSTOP)  # their counters would keep the machine busy
    case.stack.callback(signal_all, host.guest_pids(), signal.SIGCONT)
    guests, direct = {name: lab.guest(name) for name in keys}, lab.guest("direct")
    [proxy] = proxy_pids(host)
    row(f"{GUESTS} guests with a key each: load average", os.getloadavg()[0], "")
    row("  the proxy's resident memory without connections", memory(proxy, "VmRSS"), "MiB")
    with contextlib.ExitStack() as held:
        connections = []
        for name in [*keys] * CONNECTIONS:
            connections.append((held.enter_context(guests[name].open()), served(keys[name])))
            expect("a guest's own key", exchange(connections[-1][0]), connections[-1][1])
        plain, (proxied, outcome) = held.enter_context(direct.open()), connections[0]
        without, through = times_ms(REQUESTS, (lambda: exchange(plain), served()), (lambda: exchange(proxied), outcome))
        for connection, wanted in connections:
            expect("a connection that has stayed open", exchange(connection), wanted)
        row(f"  its peak with {CONNECTIONS} open connections of each guest", memory(proxy, "VmHWM"), "MiB", 64)
    row("  vk-cocoon's peak", memory(host.vk.pid, "VmHWM"), "MiB")
    row("  a direct request on an open connection: median", statistics.median(without), "ms")
    row("  through the proxy: slower by", statistics.median(through) - statistics.median(without), "ms", 2)
    row("  the same at p99", percentile(through, 0.99) - percentile(without, 0.99), "ms")
    without, through = times_ms(HANDSHAKES, (lambda: direct.ask(API, lab.address), served()),
                                (lambda: guests["guest-0"].ask(API, lab.address), outcome))
    row("  a direct request on a new connection: median", statistics.median(without), "ms")
    row("  through the proxy: slower by", statistics.median(through) - statistics.median(without), "ms")


def in_a_case(cluster):
    case = Case(cluster, "bench")
    case.watch.running = contextlib.nullcontext  # stopped guests do not respond
    with case:
        measure(case)


if __name__ == "__main__":
    if os.geteuid():
        print("bench_credentials: skipped: it needs root")
        sys.exit(0)
    enter_namespace()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    bench.run("bench_credentials", in_a_case, CredentialCluster(tempfile.mkdtemp(prefix="cocoon-credentials-")))
