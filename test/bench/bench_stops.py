"""How long a fork and a drain stop a real VM, and what bulk data costs `vm exec`, as ratios to release 0.6.0.

Arguments choose the guests (all) and the parts (all). The guest `memory` holds BENCH_LARGE_MIB (2000) of distinct,
incompressible pages in memory, and `disk` holds BENCH_DISK_MIB (1000) on its disk.
  fork       the first fork of a guest that was never saved
  untracked  the same on a host whose kernel cannot track writes; it includes the part `fork`
  drain      a drain between two hosts, of a guest that was never saved and keeps rewriting 1 % of its data
  exec       reading and writing 50 MiB; only for the guest `memory`

A program in the guest sends a datagram every 20 ms, and the stop is the longest time without one. A drained guest is
unreachable from its last datagram until a command has run in it on the other host. Both hosts have the image.
Figures are medians of BENCH_ROUNDS (3) rounds, each with new guests. The limits hold for the full size of `memory`."""
import concurrent.futures
import contextlib
import os
import pathlib
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import bench
from cases import expect
from cluster import Node, enter_namespace, wait
from contenders import THIS_BUILD, BuildCluster, builds_of
from guest_pulse import Pulse, longest_gap
from large_guests import DATA, FULL_MIB, MIB, PATIENCE, LargeGuests, medians
from node_meter import Cost

RELEASE = "0.6.0"
ALL_GUESTS, ALL_PARTS = ("memory", "disk"), ("fork", "untracked", "drain", "exec")
ROUNDS = int(os.environ.get("BENCH_ROUNDS", "3"))
BULK_BYTES = 50 * 2**20
CHANGED_STEP = 100
FIGURES = {"stopped": "the guest is stopped", "stop_cpu": "CPU meanwhile", "unreachable": "the guest is unreachable",
           "wall": "the whole call", "cpu": "its CPU", "read": "CPU to read 50 MiB", "write": "CPU to write 50 MiB"}
BARS = {("fork", "stopped"): 0.25, ("fork", "cpu"): 1.3, ("untracked", "stop_cpu"): 0.8, ("drain", "unreachable"): 0.35,
        ("exec", "read"): 0.3}


def cpu_of_tree(pid: int) -> float:
    """Seconds, with those of its present and former children."""
    try:
        fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        children = pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    except OSError:  # it has just ended
        return 0
    return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK") + sum(cpu_of_tree(int(child)) for child in children)


class Hosts(LargeGuests):
    def __init__(self, cluster: BuildCluster) -> None:
        super().__init__(cluster)
        self.other = self.add_node()
        self.cluster.kubectl("cordon", self.node.name)
        with self.client.create(self.image, cpu=1, memory="512Mi", timeout=PATIENCE):
            expect("VMs on the second host, which now has the image", len(self.other.vms()), 1)
        self.use_only(self.node)

    def use_only(self, node: Node) -> None:
        for other in self.cluster.nodes:
            wait(f"{other.name} has no VM", PATIENCE, lambda other=other: not other.records("vms"), 0.3)
            self.cluster.kubectl("uncordon" if other is node else "cordon", other.name)

    def track_writes(self, is_on: bool) -> None:
        self.node.vk.stop()
        self.node.vk.env["COCOON_QEMU_TRACK_WRITES"] = str(is_on).lower()
        self.start_agent()

    def fork(self, guest: str) -> Cost:
        """CPU is that of the agent, the runtime, the registry and the source's QEMU."""
        cost: Cost = {}
        with self.filled(guest) as box:
            pulse, qemu = Pulse(box, f"{self.node.subnet}.1", self.address_of(box)), self.vm_of(box)["pid"]
            with self.meter.measuring(cost), pulse.recording(lambda: cpu_of_tree(self.node.vk.pid) + cpu_of_tree(qemu)) as beats:
                before, begin = cpu_of_tree(qemu), time.monotonic()
                copy = box.fork(timeout=PATIENCE)
                wall, qemu_cpu = time.monotonic() - begin, cpu_of_tree(qemu) - before
            with copy:
                self.verify(copy)
        last, first = longest_gap(beats)
        return {"stopped": first.at - last.at, "stop_cpu": first.cpu - last.cpu, "wall": wall, "cpu": cost["cpu"] + qemu_cpu}

    def untracked(self, guest: str) -> Cost:
        self.track_writes(False)
        cost = self.fork(guest)
        self.track_writes(True)
        return cost

    @contextlib.contextmanager
    def rewriting(self, box: Any) -> Iterator[None]:
        """One command does that throughout the block, and must return its result afterwards."""
        script = (f"n=0; until [ -e /done ]; do n=$((n + 1)); pages write {DATA} 1 {CHANGED_STEP} $n; touch /begun; sleep 1; done; "
                  "echo $n | tee /rewrites")
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            result = pool.submit(self.shell, box, script)
            try:
                self.shell(box, "until [ -e /begun ]; do sleep 0.1; done")
                yield
            finally:
                box.write("/done", "")
            expect("the result of the command", result.result(), box.read("/rewrites").decode())

    def drain(self, guest: str) -> Cost:
        with self.filled(guest) as box:
            self.remember(box, f"cat /proc/sys/kernel/random/boot_id && pages sum {DATA} 0 {CHANGED_STEP}")
            pulse = Pulse(box, f"{self.node.subnet}.1")
            self.cluster.kubectl("uncordon", self.other.name)
            self.meter.await_quiet()
            with self.rewriting(box), concurrent.futures.ThreadPoolExecutor(1) as pool:
                with pulse.recording() as beats:
                    begin = time.monotonic()
                    drained = pool.submit(self.cluster.kubectl, "drain", self.node.name, "--ignore-daemonsets", f"--timeout={PATIENCE}s")
                    wait("the VM is on the other host", PATIENCE, lambda: self.other.records("vms"), 0.02)
                    box.run(["true"], check=True, timeout=PATIENCE)
                    reached = time.monotonic()
                drained.result()
            self.verify(box)
        self.use_only(self.node)
        last, first = longest_gap(beats)
        return {"stopped": first.at - last.at, "unreachable": reached - last.at, "wall": reached - begin}

    def exec_cpu(self, box: Any, script: str, stdin: Any, stdout: Any) -> float:
        words = [self.cluster.build / self.node.cli, "vm", "exec", "--interactive", self.vm_of(box)["id"], "--", "sh", "-c", script]
        with subprocess.Popen(words, env=self.node.env, stdin=stdin, stdout=stdout) as process:
            _, status, usage = os.wait4(process.pid, 0)
        expect(f"the status of {script}", status, 0)
        return usage.ru_utime + usage.ru_stime

    def exec(self, _: str) -> Cost:
        data = os.urandom(BULK_BYTES)
        with self.client.create(self.image, cpu=1, memory="512Mi", timeout=PATIENCE) as box, \
                tempfile.TemporaryFile() as sent, tempfile.TemporaryFile() as received:
            sent.write(data)
            sent.seek(0)
            cost = {"write": self.exec_cpu(box, "cat > /bulk", sent, subprocess.DEVNULL),
                    "read": self.exec_cpu(box, "cat /bulk", subprocess.DEVNULL, received)}
            received.seek(0)
            expect("the data came back whole", received.read() == data, True)
        self.await_vms(0)
        return cost


def report(guest: str, part: str, cost: Cost, released: Cost) -> None:
    print(f"\n{part}, with {MIB[guest]} MiB in the guest's {guest}" if part != "exec" else "\nvm exec")
    has_bars = part == "exec" or (guest == "memory" and MIB[guest] >= FULL_MIB[guest])
    for figure, seconds in cost.items():
        bench.row(f"  {FIGURES[figure]}: {seconds:.2f} s, with {RELEASE} {released[figure]:.2f} s", seconds / released[figure], "ratio",
                  BARS.get((part, figure)) if has_bars else None)


def main() -> None:
    words = set(sys.argv[1:])
    if not words <= {*ALL_GUESTS, *ALL_PARTS}:
        sys.exit(__doc__)
    parts = [part for part in ALL_PARTS if part in words or (part == "fork" and "untracked" in words)] or ALL_PARTS
    enter_namespace()
    with builds_of([THIS_BUILD, bench.previous_release(RELEASE)], Hosts) as (this, release):
        for guest in [guest for guest in ALL_GUESTS if guest in words] or ALL_GUESTS:
            released: dict[str, Cost] = {}
            for part in (part for part in parts if part != "exec" or guest == "memory"):
                builds = [this] if part == "untracked" else [this, release]
                rounds: dict[object, list[Cost]] = {build: [] for build in builds}
                for build in bench.in_turns(ROUNDS, builds):
                    rounds[build].append(build.call(part, guest))
                released[part] = medians(rounds[release]) if release in rounds else released["fork"]
                report(guest, part, medians(rounds[this]), released[part])
    bench.finish("bench_stops")


if __name__ == "__main__":
    main()
