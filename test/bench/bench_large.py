"""What it costs to pause and fork real VMs, as ratios to the baseline.

Arguments choose the guests (all): `memory` and `disk` hold distinct, incompressible pages there, and `default` is the
guest of `make up`. They also choose the parts (all), for the first two:
  pause       the first pause, idle pauses and resumes; the next three parts include it
  share       four forks that read everything and change 5 %, and a job in one of them
  fork        forks after a change of 5 %, also through the registry, which the baseline's client asks for
  further     a named snapshot, a refill, a pause after a change of 5 %, the deferred check, and a resume from the registry
  first-fork  a fork of another guest, which was never pushed

The guest `pool` is compared with 0.6.0, the first release with overlays, and has no parts. It starts from a snapshot, as
a pool's guest does, and writes the data of `disk` to its overlay. One such guest is paused, resumed and then forked, and
another is forked without a pause.

Each build has its own client, runtime and registry, format v3, and the deferred base check. Each round has new guests.
BENCH_LARGE_MIB (2000) and BENCH_DISK_MIB (1000) are the sizes, BENCH_ROUNDS (3) the number of rounds, and
BENCH_RELEASE_ROUNDS how many of them the baseline takes part in (all). A round repeats idle pauses, resumes and later
forks BENCH_REPEATS (1) times, and takes their medians."""
import concurrent.futures
import contextlib
import functools
import os
import pathlib
import resource
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import bench
from cases import expect
from cluster import REPO, enter_namespace, wait
from contenders import THIS_BUILD, BuildCluster, Contender, builds_of, finish, spread_row
from default_image import default_layout
from large_guests import DATA, FULL_MIB, MIB, PATIENCE, LargeGuests, load_client, medians, size_of
from node_meter import Cost
from oci_layout import push

RELEASES = dict.fromkeys(MIB, bench.BASELINE) | {"pool": "0.6.0"}  # with which each guest is compared
ALL_PARTS = ("pause", "share", "fork", "further", "first-fork")
GUESTS = [word for word in sys.argv[1:] if word in MIB] or list(MIB)
PARTS = {word for word in sys.argv[1:] if word in ALL_PARTS} or set(ALL_PARTS)
REPEATS = int(os.environ.get("BENCH_REPEATS", "1"))
ROUNDS = int(os.environ.get("BENCH_ROUNDS", "3"))
RELEASE_ROUNDS = int(os.environ.get("BENCH_RELEASE_ROUNDS", ROUNDS))
CHANGED_STEP, FORKS = 20, 4
PIECE_MIB = 8
PIECES = max(1, 128 * MIB["disk"] // FULL_MIB["disk"])
FIRST, RESUME, IDLE, CHANGED = "first pause", "resume", "idle pause", "pause, 5 % changed"
CHECK, FORK, SNAPSHOT, REFILL = "deferred check", "fork, 5 % changed", "named snapshot", "further fork or refill"
FIRST_FORK, REGISTRY_FORK = "first fork", "the same, through the registry"
DOWNLOAD = "resume from the registry"
FIRST_RESUME, LATER_RESUME, LATER_FORK, RESUMED_FORK = "first resume", "later resume", "later fork", "first fork after a resume"
CROWD = 8
OUTPUTS = [f"{which} output of {CROWD} forks" for which in ("first", "median", "last")]
PLAIN_FORK, OWN = "fork", f"each of {FORKS} forks"
READ, REWRITE, APPEND = "a fork reads all data", "a fork rewrites all data", f"a fork writes {PIECES * PIECE_MIB} MiB"
# A fork copies a page when it first writes it, and the baseline copies all pages before the fork starts.
FORK_AND_REWRITE = "first fork and that rewrite"

# The greatest ratios to the baseline. They and the two tables below hold for the full sizes: a small guest's kernel
# and a fixed cost for each call would outweigh its data.
LARGE_BARS = {(IDLE, "cpu"): 0.5, (RESUME, "cpu"): 0.35, (REGISTRY_FORK, "cpu"): 0.5, (REGISTRY_FORK, "requests"): 0.35,
              (FORK, "cpu"): 0.15, (FIRST_FORK, "cpu"): 0.2} | dict.fromkeys(
    [(FIRST, "cpu"), (FIRST, "wall"), (RESUME, "wall"), (CHANGED, "cpu"), (REFILL, "cpu")], bench.REGRESSION)
BARS = {"memory": LARGE_BARS | {(OWN, "memory"): 0.25, (READ, "wall"): bench.REGRESSION, (FORK_AND_REWRITE, "wall"): 1},
        "disk": LARGE_BARS | {(OWN, "disk"): 0.1},
        "default": {(name, part): bench.REGRESSION for name in (FIRST, RESUME, IDLE, PLAIN_FORK)
                    for part in ("cpu", "wall")},
        "pool": {(name, "cpu"): bench.REGRESSION
                 for name in (FIRST, IDLE, FIRST_RESUME, LATER_RESUME, FIRST_FORK, RESUMED_FORK, LATER_FORK)}}
COPIES_MAX = {IDLE: 3.5, CHANGED: 4.5}
TRAFFIC_PERCENT_MAX = {IDLE: 3, CHANGED: 5 + 3, REGISTRY_FORK: 5 + 3, REFILL: 3}
AGENT_MIB_MAX = 64
COLUMNS = {"wall": "wall s", "stopped": "stopped s", "cpu": "CPU s", "agent": "= agent", "runtime": "+ runtime",
           "registry": "+ registry", "requests": "requests", "up": "MiB up", "down": "MiB down", "qemu": "QEMU CPU s",
           "memory": "memory MiB", "disk": "disk MiB"}
Round = dict[str, Cost]


@functools.cache
def baseline_client() -> Any:
    return load_client(bench.baseline() / "source", "baseline")


class Host(LargeGuests):
    def __init__(self, cluster: BuildCluster) -> None:
        super().__init__(cluster)
        self.samples: dict[str, list[Cost]] = {}

    def measuring(self, name: str, box: Any = None) -> contextlib.AbstractContextManager[None]:
        """box: the sandbox that the operation stops."""
        address = self.address_of(box) if box else ""
        self.samples.setdefault(name, []).append({})
        return self.meter.measuring(self.samples[name][-1], address)

    def job(self, box: Any, script: str) -> Cost:
        pid = self.vm_of(box)["pid"]
        spent, begin = bench.cpu_seconds(pid), time.monotonic()
        self.shell(box, script)
        return {"wall": time.monotonic() - begin, "qemu": bench.cpu_seconds(pid) - spent}

    def pause(self, name: str, box: Any) -> None:
        with self.measuring(name, box):
            box.pause(timeout=PATIENCE)

    def resume(self, box: Any, name: str = RESUME) -> None:
        with self.measuring(name):
            box.resume(timeout=PATIENCE)
            box.run(["true"], check=True)

    def pause_repeatedly(self, box: Any) -> None:
        """No data is read in between, since that would change the page cache of a guest whose data is on its disk."""
        for name in (FIRST, *[IDLE] * REPEATS):
            self.pause(name, box)
            self.resume(box)
        self.verify(box)

    def check(self) -> None:
        """A cordon makes the pending check due. The wall time includes the wait until the agent notices that."""
        def count() -> int:
            return int(self.node.vk.log.read_text().count("snapshot read back"))
        before, path = count(), f"/api/v1/nodes/{self.node.name}"
        with self.measuring(CHECK):
            self.cluster.api.merge(path, {"spec": {"unschedulable": True}})
            wait("the deferred check", PATIENCE, lambda: count() > before)
        self.cluster.api.merge(path, {"spec": {"unschedulable": False}})

    def forget_snapshots(self) -> None:
        """The host is then like another one that has only the image."""
        self.node.vk.stop()
        for name in self.node.snapshots():
            self.node.cocoon("snapshot", "rm", name)
        shutil.rmtree(self.node.vk.env["VK_STAGING_DIR"])
        self.start_agent()

    def fork(self, name: str, box: Any) -> None:
        with self.measuring(name, box):
            copy = box.fork(timeout=PATIENCE)
        with copy:
            self.verify(copy)
        self.await_vms(1)

    def refill(self, box: Any, size: dict[str, Any]) -> None:
        with self.measuring(SNAPSHOT, box):
            snapshot = box.snapshot(timeout=PATIENCE)
        with self.measuring(REFILL):
            copy = self.client.create(self.image, **size, spec={"fromSnapshot": snapshot}, timeout=PATIENCE)
        with copy:
            self.verify(copy)
        self.cluster.kubectl("delete", "cocoonsnapshot", snapshot)
        self.await_vms(1)

    def work_in_forks(self, box: Any, guest: str) -> None:
        with contextlib.ExitStack() as stack:
            forks = [stack.enter_context(fork) for fork in box.fork(FORKS, timeout=PATIENCE)]
            self.meter.await_quiet()
            self.samples[READ] = [self.job(fork, f"pages sum {DATA} 0 1") for fork in forks]
            for number, fork in enumerate(forks, 3):
                self.verify(fork)
                self.shell(fork, f"pages write {DATA} {number} {CHANGED_STEP} {self.seed + number} && sync")
            own = [self.meter.footprint(self.vm_of(fork)) for fork in forks]
            self.samples[OWN] = [{part: statistics.mean(cost[part] for cost in own) for part in own[0]}]
            if guest == "memory":
                self.samples[REWRITE] = [self.job(forks[0], f"pages write {DATA} 0 1 0")]
            else:
                self.shell(forks[0], f"truncate -s {PIECE_MIB}M /dev/shm/piece && pages write /dev/shm/piece 0 1 99")
                self.samples[APPEND] = [self.job(forks[0], f"cat {'/dev/shm/piece ' * PIECES}> /held/new && sync")]
        self.await_vms(1)

    def fork_after_changes(self, box: Any) -> None:
        """The same pages change each time, so 5 % differ from the last push too."""
        for _ in range(REPEATS):
            self.change(box, 1, CHANGED_STEP)
            self.fork(FORK, box)
        if self.cluster.source != REPO:
            self.samples[REGISTRY_FORK] = self.samples[FORK]
            return
        for _ in range(REPEATS):
            self.change(box, 1, CHANGED_STEP)
            self.fork(REGISTRY_FORK, baseline_client().attach(box.name))

    def fork_a_crowd(self, box: Any) -> None:
        def first_output(fork: Any) -> float:
            self.verify(fork)
            return time.monotonic() - begin

        self.meter.await_quiet()
        with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(CROWD) as pool:
            begin = time.monotonic()
            seconds = list(pool.map(first_output, [stack.enter_context(fork) for fork in box.fork(CROWD, timeout=PATIENCE)]))
        for name, wall in zip(OUTPUTS, (min(seconds), statistics.median(seconds), max(seconds)), strict=True):
            self.samples[name] = [{"wall": wall}]
        self.await_vms(1)

    def measure_pushed(self, guest: str) -> None:
        with self.filled(guest) as box:
            self.pause_repeatedly(box)
            expect("the first pause has uploaded the data in full", self.samples[FIRST][0]["up"] >= MIB[guest], True)
            if "share" in PARTS:
                self.work_in_forks(box, guest)
            if "fork" in PARTS:
                self.fork_after_changes(box)
            if "further" in PARTS:
                self.refill(box, size_of(guest))
                self.change(box, 1, CHANGED_STEP)
                self.pause(CHANGED, box)
                self.check()
                self.forget_snapshots()
                self.resume(box, DOWNLOAD)
                expect("the resume has downloaded the data in full", self.samples[DOWNLOAD][0]["down"] >= MIB[guest], True)
                self.verify(box)

    def measure_large(self, guest: str) -> None:
        if PARTS != {"first-fork"}:
            self.measure_pushed(guest)
        if "first-fork" in PARTS:
            with self.filled(guest) as box:
                self.fork(FIRST_FORK, box)
            if REWRITE in self.samples:
                self.samples[FORK_AND_REWRITE] = [{"wall": sum(self.samples[name][0]["wall"] for name in (FIRST_FORK, REWRITE))}]

    @contextlib.contextmanager
    def filled_overlay(self, snapshot: str) -> Iterator[Any]:
        with self.filled("pool", spec={"fromSnapshot": snapshot}) as box:
            overlay = self.node.root / "run/qemu" / self.vm_of(box)["id"] / "cow.qcow2"
            expect("the data is in the overlay", overlay.stat().st_blocks // 2048 >= MIB["pool"], True)
            yield box

    def measure_pool(self) -> None:
        with self.client.create(self.image, **size_of("pool"), timeout=PATIENCE) as box:
            snapshot = box.snapshot(timeout=PATIENCE)
        self.await_vms(0)
        with self.filled_overlay(snapshot) as box:
            for pause, resume in ((FIRST, FIRST_RESUME), *[(IDLE, LATER_RESUME)] * REPEATS):
                self.pause(pause, box)
                self.resume(box, resume)
            self.fork(RESUMED_FORK, box)
        with self.filled_overlay(snapshot) as box:
            for name in (FIRST_FORK, *[LATER_FORK] * REPEATS):
                self.fork(name, box)
        self.cluster.kubectl("delete", "cocoonsnapshot", snapshot)

    def measure_default(self) -> None:
        image = push(default_layout(), f"{self.cluster.oci_registry}/default:latest")
        with self.client.create(image, cpu=1, memory="512Mi", timeout=PATIENCE) as box:
            self.shell(box, "echo kept > /dev/shm/mark")
            self.remember(box, "cat /dev/shm/mark")
            self.pause_repeatedly(box)
            for _ in range(REPEATS):
                self.fork(PLAIN_FORK, box)
            self.fork_a_crowd(box)
        self.await_vms(0)

    def measure(self, guest: str) -> Round:
        self.samples = {}
        if guest == "default":
            self.measure_default()
        elif guest == "pool":
            self.measure_pool()
        else:
            self.measure_large(guest)
        self.meter.await_quiet()
        return {name: medians(samples) for name, samples in self.samples.items()}


def copy_seconds(mib: int) -> list[float]:
    """The CPU time of one `cp` and `sync` of so many cached bytes, three times."""
    def spent() -> float:
        return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    seconds = []
    with tempfile.NamedTemporaryFile() as data:
        data.writelines([os.urandom(2**20)] * mib)
        data.flush()
        os.fsync(data.fileno())
        for _ in range(3):
            before, copy = spent(), pathlib.Path(f"{data.name}.copy")
            subprocess.run(["cp", "--reflink=never", data.name, copy], check=True)
            subprocess.run(["sync", copy], check=True)
            seconds.append(spent() - before)
            copy.unlink()
    return seconds


def median_round(rounds: list[Round]) -> Round:
    return {name: medians([costs[name] for costs in rounds]) for name in rounds[0]}


def print_table(title: str, costs: Round) -> None:
    print(f"\n{title:32}" + "".join(f"{heading:>11}" for heading in COLUMNS.values()))
    for name, cost in costs.items():
        print(f"{name:32}" + "".join(f"{cost[part]:11.2f}" if part in cost else " " * 11 for part in COLUMNS).rstrip())


def print_ratios(guest: str, costs: Round, released: Round) -> None:
    ratios = {name: {part: cost[part] / before for part, before in released[name].items() if before}
              for name, cost in costs.items()}
    print_table(f"ratios to {RELEASES[guest]}", ratios)
    print()
    for (name, part), most in BARS[guest].items():
        if name in ratios:
            bench.row(f"{guest} guest, {name}: {part}", ratios[name][part], "ratio",
                      most if MIB[guest] >= FULL_MIB[guest] else None)


def print_against_size(rounds: list[Round]) -> None:
    mib = MIB["memory"]
    has_bars, copies = mib >= FULL_MIB["memory"], copy_seconds(mib)
    spread_row("one copy: CPU", copies, "s")
    for name, most in TRAFFIC_PERCENT_MAX.items():
        if name not in rounds[0]:
            continue
        spread_row(f"{name}: agent and runtime",
                   [(costs[name]["agent"] + costs[name]["runtime"]) / statistics.median(copies) for costs in rounds],
                   "copies", COPIES_MAX.get(name) if has_bars else None)
        spread_row("  traffic", [(costs[name]["up"] + costs[name]["down"]) / mib * 100 for costs in rounds],
                   "% of data", most if has_bars else None)


def report(guest: str, rounds: list[Round], released: list[Round]) -> None:
    print(f"\nThe {guest} guest, with {MIB[guest]} MiB of data")
    print_table(f"this build, medians of {len(rounds)}", median_round(rounds))
    if released:
        print_table(f"{RELEASES[guest]}, medians of {len(released)}", median_round(released))
        print_ratios(guest, median_round(rounds), median_round(released))
    if guest == "memory" and "pause" in PARTS:
        print_against_size(rounds)
    bench.row(f"{guest} guest: the agent's peak memory",
              max(cost.get("peak", 0) for costs in rounds for cost in costs.values()), "MiB", AGENT_MIB_MAX)


def compare(guest: str, builds: list[Contender]) -> None:
    rounds: list[Round] = []
    released: list[Round] = []
    for number in range(ROUNDS):
        rounds.append(builds[0].call("measure", guest))
        if number < RELEASE_ROUNDS:
            released.append(builds[1].call("measure", guest))
    report(guest, rounds, released)


def main() -> None:
    if not set(sys.argv[1:]) <= {*MIB, *ALL_PARTS}:
        sys.exit(__doc__)
    if "default" in GUESTS:
        default_layout()
    enter_namespace()
    begin = time.monotonic()
    has_sha = " sha_ni" in pathlib.Path("/proc/cpuinfo").read_text()
    print(f"{len(os.sched_getaffinity(0))} processors {'with' if has_sha else 'without'} SHA instructions", flush=True)
    for release in dict.fromkeys(RELEASES[guest] for guest in GUESTS):
        with builds_of([THIS_BUILD, *([bench.previous_release(release)] if RELEASE_ROUNDS else [])], Host) as builds:
            for guest in (guest for guest in GUESTS if RELEASES[guest] == release):
                compare(guest, builds)
                print(f"{time.monotonic() - begin:.0f} s so far", flush=True)
    finish("bench_large")


if __name__ == "__main__":
    main()
