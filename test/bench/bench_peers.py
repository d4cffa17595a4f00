"""make bench, the rows for transfers between nodes.

It runs in a network namespace of their own: on loopback, then with that link limited to 1 Gbit/s and an MTU of 1500.
BENCH_PEER_MIB sets the size of the snapshot, BENCH_PEER_RUNS the number of rounds."""
import filecmp
import json
import os
import pathlib
import resource
import shutil
import statistics
import subprocess
import sys
import tempfile

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import bench
from cluster import REPO, enter_namespace

TOOL = pathlib.Path(os.environ.get("BUILD", REPO / "build/release")) / "peer-bench"
MIB = int(os.environ.get("BENCH_PEER_MIB", "512"))
RUNS = int(os.environ.get("BENCH_PEER_RUNS", "3"))


def children_cpu():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def transfer(store):
    """MiB/s, and the CPU seconds of both sides for each GiB."""
    staging, before = store / "staging", children_cpu()
    seconds = float(subprocess.run([TOOL, store, staging], check=True, stdout=subprocess.PIPE, timeout=300).stdout)
    cpu = children_cpu() - before
    if not filecmp.cmp(store / "snapshot/memory", next(staging.glob("*/memory")), shallow=False):
        sys.exit("the file that arrived differs from the one that was sent")
    shutil.rmtree(staging)
    return MIB / seconds, cpu * 1024 / MIB


def measure(store, link, least=None):
    rates, cpu = zip(*(transfer(store) for _ in range(RUNS)), strict=True)
    bench.row(f"between nodes, {link}", round(statistics.median(rates)), "MiB/s", least=least)
    bench.row("  CPU of both sides", statistics.median(cpu), "s/GiB")


def main():
    enter_namespace()
    with tempfile.TemporaryDirectory(prefix="cocoon-bench-", dir=os.environ.get("BENCH_DIRECTORY", "/var/tmp")) as directory:
        store = pathlib.Path(directory)
        (store / "snapshot").mkdir()
        with open(store / "snapshot/memory", "wb") as memory:
            for _ in range(MIB):
                memory.write(os.urandom(1 << 20))
            os.fsync(memory)
        measure(store, "loopback")
        subprocess.run(["ip", "link", "set", "lo", "mtu", "1500"], check=True)
        subprocess.run(["tc", "qdisc", "add", "dev", "lo", "root", "tbf", "rate", "1gbit", "burst", "1mb", "latency", "20ms"], check=True)
        measure(store, "1 Gbit/s", least=102)  # 90 % of what TCP carries on that link
    (REPO / "build/bench_peers.json").write_text(json.dumps(bench.rows))
    print(f"bench_peers: {bench.missed} bars missed")
    return int(bench.missed > 0)


if __name__ == "__main__":
    sys.exit(main())
