"""make bench: the daemons' own cost. It fails if they exceed a limit on memory, or if they are clearly larger or start more
slowly than in the last release. The other benches use its helpers."""
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time

from cluster import IMAGE, TOOLBOX_IMAGE, REPO, Cluster, Mismatch, enter_namespace, http_get, metrics_at, wait

SETS = int(os.environ.get("BENCH_SETS", "100"))
REGRESSION = 1.2  # a time or cost that is this many times the last release's is clearly worse
rows, missed = [], 0


def row(what, value, unit, bar=None, least=None):
    """bar: the most that is accepted."""
    global missed
    limit = f"<= {bar}" if bar is not None else f">= {least}" if least is not None else ""
    holds = (bar is None or value <= bar) and (least is None or value >= least)
    verdict = "" if not limit else "ok" if holds else "MISSED"
    missed += verdict == "MISSED"
    rows.append((what, f"{value:.3g}" if isinstance(value, float) else str(value), unit, limit, verdict))
    print(f"{what:64} {rows[-1][1]:>9} {unit:8} {rows[-1][3]:10} {verdict}", flush=True)


def memory(pid, field):
    text = pathlib.Path(f"/proc/{pid}/status").read_text()
    return int(re.search(rf"^{field}:\s+(\d+) kB", text, re.M).group(1)) / 1024


def cpu_seconds(pid):
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def cpu_ms(pid):
    """Of all threads, without children. /proc counts in steps of 10 ms, so the process's CPU clock is read."""
    return time.clock_gettime((~pid << 3) | 2) * 1000


def previous_release(version):
    """The folder with its programs and CRDs, and its checkout in source/."""
    return pathlib.Path(subprocess.check_output([REPO / "hack/previous-release", version], text=True).strip())


def last_release():
    return subprocess.check_output([REPO / "hack/previous-release", "--list"], text=True).split()[-1]


def in_turns(rounds, contenders):
    """Each once a round. The order alternates, so that the machine's load cancels out."""
    for number in range(rounds):
        yield from list(contenders)[::-1 if number % 2 else 1]


def requests_by_verb(port):
    """rest_client_requests_total of a daemon, summed over codes and hosts."""
    verbs = {}
    for labels, value in re.findall(r"^rest_client_requests_total\{(.*?)\} (\d+)", metrics_at(port), re.M):
        method = re.search(r'method="(\w+)"', labels).group(1)
        verbs[method] = verbs.get(method, 0) + int(value)
    return verbs


def restart_to_ready(daemon, program, url):
    """Milliseconds from exec to the first 200."""
    daemon.stop()
    daemon.argv[0], begin = str(program), time.monotonic()
    daemon.start()
    while True:
        try:
            http_get(url, timeout=1)
            return (time.monotonic() - begin) * 1000
        except OSError:
            if time.monotonic() - begin > 10:
                raise Mismatch(f"{daemon.name} is not ready 10 s after its start") from None
            time.sleep(0.001)


def compare_starts(cluster):
    """The best start of each build, because the machine is shared. This build starts last, and keeps running."""
    ready, folders = f"http://127.0.0.1:{cluster.health_port}/readyz", (previous_release(last_release()), cluster.build)
    rounds = [[restart_to_ready(cluster.operator, folder / "cocoon-operator", ready) for folder in folders] for _ in range(15)]
    before, after = map(min, zip(*rounds, strict=True))
    row("cocoon-operator: start to first /readyz, API server up", after, "ms")
    row(f"  against {last_release()}", after / before, "ratio", REGRESSION)


def idle(daemons, ports, seconds):
    before = [(cpu_seconds(d.pid), requests_by_verb(p)) for d, p in zip(daemons, ports)]
    time.sleep(seconds)
    after = [(cpu_seconds(d.pid), requests_by_verb(p)) for d, p in zip(daemons, ports)]
    return [(a[0] - b[0], {v: a[1].get(v, 0) - b[1].get(v, 0) for v in a[1]}) for a, b in zip(after, before)]


def manifest(number):
    return {"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet",
            "metadata": {"name": f"bench-{number}", "namespace": "default"},
            "spec": {"agent": {"image": IMAGE, "mode": "run"},
                     "toolboxes": [{"name": "tb", "image": TOOLBOX_IMAGE, "mode": "run"}]}}


def stripped_mib(program, scratch):
    subprocess.run(["strip", "-o", scratch / "stripped", program], check=True)
    return (scratch / "stripped").stat().st_size / 2**20


def measure(cluster):
    node = cluster.nodes[0]
    for name in ("cocoon-operator", "vk-cocoon"):
        before, after = (stripped_mib(folder / name, cluster.dir) for folder in (previous_release(last_release()), cluster.build))
        row(f"{name}: binary, stripped", after, "MiB")
        row(f"  against {last_release()}", after / before, "ratio", REGRESSION)
    compare_starts(cluster)
    time.sleep(2)
    row("cocoon-operator, empty cluster: resident memory", memory(cluster.operator.pid, "VmRSS"), "MiB", 16)
    row("vk-cocoon, no pods: resident memory", memory(node.vk.pid, "VmRSS"), "MiB", 16)

    daemons, ports = [cluster.operator, node.vk], [cluster.metrics_port, node.metrics_port]
    before = [cpu_seconds(d.pid) for d in daemons]
    requests = [requests_by_verb(p) for p in ports]
    begin = time.monotonic()
    cluster.apply(*(manifest(i) for i in range(SETS)))
    applied = time.monotonic() - begin

    def running():
        phases = [s.get("status", {}).get("phase") for s in cluster.get("cocoonsets")["items"]]
        return phases.count("Running") == SETS or None
    wait(f"{SETS} sets Running", 600, running, 0.5)
    took = time.monotonic() - begin
    row(f"{SETS} sets of main + toolbox, create to Running", took, "s")
    row("  of these kubectl apply", applied, "s")
    row("  sets per second", SETS / took, "1/s")
    for daemon, port, cpu, had in zip(daemons, ports, before, requests):
        row(f"  {daemon.name}: CPU", cpu_seconds(daemon.pid) - cpu, "s")
        row(f"  {daemon.name}: peak memory", memory(daemon.pid, "VmHWM"), "MiB")
        for verb, count in sorted(requests_by_verb(port).items()):
            row(f"  {daemon.name}: {verb} requests", count - had.get(verb, 0), "")
    time.sleep(35)  # probes, heartbeats and the first drift passes come to rest
    (cpu, sent), (node_cpu, _) = idle(daemons, ports, 30)
    row("cocoon-operator, settled: CPU in 30 s idle", cpu, "s")
    row("cocoon-operator, settled: API requests in 30 s (no lease here)", sum(sent.values()), "")
    row("cocoon-operator, settled: resident memory", memory(cluster.operator.pid, "VmRSS"), "MiB", 40)
    row(f"vk-cocoon, {2 * SETS} ready pods: CPU in 30 s idle with probes", node_cpu, "s")
    row(f"vk-cocoon, {2 * SETS} ready pods: resident memory", memory(node.vk.pid, "VmRSS"), "MiB", 24)


def finish(name, status=0):
    (REPO / f"build/{name}.json").write_text(json.dumps(rows))
    print(f"{name}: {missed} bars missed; load average {os.getloadavg()[0]:.1f}")
    sys.exit(status or int(missed > 0))


def roomy_cluster():
    """A host keeps as much of its disk free as its guests have memory, so hundreds need more than most machines have.
    Simulated guests hardly use it, and this file system takes memory only for what is written. Call before any thread starts."""
    directory = tempfile.mkdtemp(prefix="cocoon-bench-")
    os.unshare(os.CLONE_NEWNS)
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=2T", "tmpfs", directory], check=True)
    return Cluster(directory)


def run(name, measure, cluster=None):
    cluster = cluster or Cluster(tempfile.mkdtemp(prefix="cocoon-bench-"))
    try:
        cluster.start_servers()
        cluster.start_daemons()
        measure(cluster)
    except Mismatch as mismatch:
        sys.exit(f"MISMATCH: {mismatch}\n{cluster.logs_tail()}")
    finally:
        cluster.stop()
    finish(name)


if __name__ == "__main__":
    previous_release(last_release())  # its build may download, which the namespace cannot
    enter_namespace()
    run("bench", measure, roomy_cluster())
