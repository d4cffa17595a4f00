"""What it costs to pause and fork a real VM that holds distinct, incompressible pages, beside the baseline.

CPU is that of the agent and the runtime, in copies: multiples of one `cp` and `sync` of as many cached bytes. Each
build has its own client and runtime, format v3, and the deferred base check. Each round has a new guest.
BENCH_LARGE_MIB (2000) is the size, BENCH_ROUNDS (3) the number of rounds, and BENCH_RELEASE_ROUNDS how many of them the
baseline takes part in (all). test/cluster/bench_large.py runs this."""
import contextlib
import importlib
import os
import pathlib
import resource
import statistics
import subprocess
import sys
import tempfile
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import bench
from bench_scale import SET_PATH
from cases import expect
from cluster import QemuNode, enter_namespace, wait
from contenders import THIS_BUILD, BuildCluster, builds_of, finish, spread_row
from node_meter import Cost, NodeMeter
from pages_image import push_pages_image
from tenants import User

MIB = int(os.environ.get("BENCH_LARGE_MIB", "2000"))
ROUNDS = int(os.environ.get("BENCH_ROUNDS", "3"))
RELEASE_ROUNDS = int(os.environ.get("BENCH_RELEASE_ROUNDS", ROUNDS))
PATIENCE = 600 + MIB
DATA, CHANGED_STEP, SAMPLE_STEP = "/tmp/held/data", 20, 101
FIRST, RESUME, IDLE, CHANGED = "first pause", "resume", "idle pause", "pause, 5 % changed"
CHECK, FORK, SNAPSHOT, REFILL = "deferred check", "fork, 5 % changed", "named snapshot", "further fork or refill"
# The bars hold for the full size: a small guest's kernel and a fixed cost for each call would outweigh its data.
HAS_BARS = MIB >= 2000
COPIES_MAX = {IDLE: 3.5, CHANGED: 4.5}
TRAFFIC_PERCENT_MAX = {IDLE: 3, CHANGED: 5 + 3, FORK: 5 + 3, REFILL: 3}
AGENT_MIB_MAX = 64
Round = dict[str, Cost]


class LargeGuest:
    def __init__(self, cluster: BuildCluster) -> None:
        sys.path.insert(0, str(cluster.source / "python"))
        self.cluster, self.client = cluster, importlib.import_module("cocoon_sandbox")
        os.environ["KUBECONFIG"] = str(User(cluster, "default").kubeconfig)
        self.image, cluster.node_class = push_pages_image(cluster), QemuNode
        self.node = cluster.add_node(SNAPSHOT_FORMAT="v3", SNAPSHOT_BASE_CHECK="deferred")
        self.meter = NodeMeter(self.node)
        self.costs: Round = {}

    def measuring(self, name: str, box: Any = None) -> contextlib.AbstractContextManager[None]:
        """box: the sandbox that the operation stops."""
        address = self.cluster.pods()[f"{box.name}-0"]["status"]["podIP"] if box else ""
        return self.meter.measuring(self.costs.setdefault(name, {}), address)

    def change(self, box: Any, first: int, step: int) -> None:
        box.run(["pages", "write", DATA, str(first), str(step), str(first + 1)], check=True, timeout=PATIENCE)
        self.sample = self.sample_of(box)

    def sample_of(self, box: Any) -> str:
        return str(box.run(["pages", "sum", DATA, "0", str(SAMPLE_STEP)], check=True, timeout=PATIENCE).text)

    def pause(self, name: str, box: Any) -> None:
        with self.measuring(name, box):
            box.pause(timeout=PATIENCE)

    def resume(self, box: Any) -> None:
        with self.measuring(RESUME):
            box.resume(timeout=PATIENCE)
            box.run(["true"], check=True)
        expect("the data after a resume", self.sample_of(box), self.sample)

    def check(self) -> None:
        """A cordon makes the pending check due. The wall time includes the wait until the agent notices that."""
        def count() -> int:
            return int(self.node.vk.log.read_text().count("snapshot read back"))
        before, path = count(), f"/api/v1/nodes/{self.node.name}"
        with self.measuring(CHECK):
            self.cluster.api.merge(path, {"spec": {"unschedulable": True}})
            wait("the deferred check", PATIENCE, lambda: count() > before)
        self.cluster.api.merge(path, {"spec": {"unschedulable": False}})

    def await_vms(self, count: int) -> None:
        wait(f"the host has {count} VMs", PATIENCE, lambda: len(self.node.records("vms")) == count
             and len(self.cluster.api.must("GET", SET_PATH)["items"]) == count, 0.3)

    def fork(self, box: Any, size: dict[str, Any]) -> None:
        with self.measuring(FORK, box):
            copy = box.fork(timeout=PATIENCE)
        with copy:
            expect("the fork's data", self.sample_of(copy), self.sample)
        self.await_vms(1)
        with self.measuring(SNAPSHOT, box):
            snapshot = box.snapshot(timeout=PATIENCE)
        with self.measuring(REFILL):
            copy = self.client.create(self.image, **size, spec={"fromSnapshot": snapshot}, timeout=PATIENCE)
        with copy:
            expect("the further fork's data", self.sample_of(copy), self.sample)
        self.cluster.kubectl("delete", "cocoonsnapshot", snapshot)

    def measure(self) -> Round:
        self.costs, size = {}, {"cpu": 1, "memory": f"{MIB + MIB // 16 + 448}Mi"}
        with self.client.create(self.image, **size, timeout=PATIENCE) as box:
            box.shell(f"mkdir /tmp/held && mount -t tmpfs -o size=100%,huge=always held /tmp/held && "
                      f"truncate -s {MIB}M {DATA}", check=True)
            self.change(box, 0, 1)
            self.pause(FIRST, box)
            expect("the first pause has uploaded the data in full", self.costs[FIRST]["up"] >= MIB, True)
            self.resume(box)
            self.pause(IDLE, box)
            self.resume(box)
            self.change(box, 1, CHANGED_STEP)
            self.pause(CHANGED, box)
            self.check()
            self.resume(box)
            self.change(box, 2, CHANGED_STEP)
            self.fork(box, size)
        self.await_vms(0)
        self.meter.await_quiet()
        return self.costs


def copy_seconds(source: pathlib.Path) -> float:
    def spent() -> float:
        return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    before, copy = spent(), source.with_suffix(".copy")
    subprocess.run(["cp", "--reflink=never", source, copy], check=True)
    subprocess.run(["sync", copy], check=True)
    seconds = spent() - before
    copy.unlink()
    return seconds


def medians(rounds: list[Round], name: str) -> Cost:
    return {part: statistics.median(costs[name][part] for costs in rounds) for part in rounds[0][name]}


def print_table(title: str, rounds: list[Round], copy: float) -> None:
    print(f"\n{title + f', medians of {len(rounds)}':32}  wall s  stopped s  MiB up  MiB down  copies = agent + runtime"
          "  agent MiB")
    for name in rounds[0]:
        cost = medians(rounds, name)
        stopped = f"{cost['stopped']:.2f}" if "stopped" in cost else "-"
        agent, runtime = cost["agent"] / copy, cost["runtime"] / copy
        print(f"{name:32}{cost['wall']:8.2f}{stopped:>11}{cost['up']:8.1f}{cost['down']:10.1f}{agent + runtime:8.2f}"
              f"{agent:8.2f}{runtime:10.2f}{cost['peak']:11.0f}")


def print_bars(rounds: list[Round], released: list[Round], copy: float) -> None:
    def copies(of_build: list[Round], name: str) -> list[float]:
        return [(costs[name]["agent"] + costs[name]["runtime"]) / copy for costs in of_build]
    for name, most in TRAFFIC_PERCENT_MAX.items():
        spread_row(f"{name}: CPU", copies(rounds, name), "copies", COPIES_MAX.get(name) if HAS_BARS else None)
        if released:
            bench.row(f"  against {bench.BASELINE}", statistics.median(copies(rounds, name))
                      / statistics.median(copies(released, name)), "ratio", bench.REGRESSION)
        spread_row("  traffic", [(costs[name]["up"] + costs[name]["down"]) / MIB * 100 for costs in rounds],
                   "% of data", most if HAS_BARS else None)
    for name in (FIRST, RESUME) if released else ():
        bench.row(f"{name}: wall time against {bench.BASELINE}", medians(rounds, name)["wall"]
                  / medians(released, name)["wall"], "ratio", bench.REGRESSION)
    bench.row("the agent's peak memory", max(cost["peak"] for costs in rounds for cost in costs.values()), "MiB",
              AGENT_MIB_MAX)


def main() -> None:
    enter_namespace()
    folders = [THIS_BUILD, *([bench.baseline()] if RELEASE_ROUNDS else [])]
    rounds: list[Round] = []
    released: list[Round] = []
    with builds_of(folders, LargeGuest) as builds, tempfile.NamedTemporaryFile() as data:
        chunk = os.urandom(2**20)
        data.writelines(chunk for _ in range(MIB))
        data.flush()
        os.fsync(data.fileno())
        copies = [copy_seconds(pathlib.Path(data.name)) for _ in range(2)]
        for number in range(ROUNDS):
            for build, results in zip(builds, [rounds, released][:2 if number < RELEASE_ROUNDS else 1], strict=False):
                results.append(build.call("measure"))
                copies.append(copy_seconds(pathlib.Path(data.name)))
    has_sha = " sha_ni" in pathlib.Path("/proc/cpuinfo").read_text()
    print(f"{MIB} MiB; {len(os.sched_getaffinity(0))} processors {'with' if has_sha else 'without'} SHA instructions")
    spread_row("one copy: CPU", copies, "s")
    copy = statistics.median(copies)
    print_table("this build", rounds, copy)
    if released:
        print_table(bench.BASELINE, released, copy)
    print()
    print_bars(rounds, released, copy)
    finish("bench_large")


if __name__ == "__main__":
    main()
