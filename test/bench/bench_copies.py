"""What periodic copies cost. Arguments choose the parts (both).

  idle   a real VM holds BENCH_LARGE_MIB (2000) of incompressible pages, and only sends a datagram every 20 ms. The rows
         are the largest upload and the longest stop of its copies after the first
  full   a host has BENCH_COPIED_GUESTS (200) simulated guests of 16 MiB. Their interval is so short that the host copies
         all the time. Another guest is paused and forked, in turns with the copies on and off"""
import os
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import bench
from cases import Case, SharedCluster, cocoonset, is_ready
from cluster import Node, enter_namespace, http_get, wait
from contenders import THIS_BUILD, builds_of, finish
from guest_pulse import Pulse, longest_gap
from large_guests import FULL_MIB, MIB, PATIENCE, LargeGuests
from small_disk import small_disk

GUESTS = int(os.environ.get("BENCH_COPIED_GUESTS", "200"))
ROUNDS, SAMPLES, LATER_COPIES = int(os.environ.get("BENCH_ROUNDS", "3")), 5, 3
IDLE_INTERVAL_SECONDS, FULL_INTERVAL_SECONDS = 20, 60
COPIES = 'capture_total{kind="copy",result="ok"}'
UPLOADED = 'incremental_bytes_total{kind="uploaded"}'


def counter(node: Node, series: str) -> float:
    found = re.search(rf"^cocoon_vk_{re.escape(series)} (\S+)", http_get(f"http://127.0.0.1:{node.metrics_port}/metrics"), re.M)
    return float(found[1]) if found else 0


def await_copies(node: Node, count: float) -> None:
    wait(f"{count:.0f} copies", PATIENCE, lambda: counter(node, COPIES) >= count, 0.5)


def restart(node: Node, interval_seconds: int) -> None:
    node.vk.stop()
    node.vk.env["VK_COPY_INTERVAL_SECONDS"] = str(interval_seconds)
    node.vk.start()
    wait("the agent is ready", PATIENCE, lambda: http_get(f"http://127.0.0.1:{node.metrics_port}/readyz"))


class IdleGuest(LargeGuests):
    def copies(self) -> list[tuple[float, float]]:
        """The bytes and the stop of each copy."""
        results = []
        with self.filled("memory") as box:
            pulse = Pulse(box, f"{self.node.subnet}.1")
            restart(self.node, IDLE_INTERVAL_SECONDS)
            for number in range(1, LATER_COPIES + 2):
                before = counter(self.node, UPLOADED)
                with pulse.recording() as beats:
                    await_copies(self.node, number)
                last, first = longest_gap(beats)
                results.append((counter(self.node, UPLOADED) - before, first.at - last.at))
            self.verify(box)
        return results


def idle() -> None:
    with builds_of([THIS_BUILD], IdleGuest) as (build,):
        (first_bytes, first_stop), *later = build.call("copies")
    mib, has_bars = MIB["memory"], MIB["memory"] >= FULL_MIB["memory"]
    uploads, stops = zip(*later, strict=True)
    bench.row(f"first copy of an idle guest of {mib} MiB", round(first_bytes / 2**20), "MiB")
    bench.row("  its stop", first_stop, "s")
    bench.row(f"a later copy: {', '.join(f'{size / 2**20:.2f}' for size in uploads)} MiB", 100 * max(uploads) / 2**20 / mib, "%",
              1 if has_bars else None)
    bench.row(f"  its stop: {', '.join(f'{stop:.2f}' for stop in stops)} s", max(stops), "s", 0.5 if has_bars else None)


def pause_seconds(case: Case) -> float:
    def await_phase(phase: str, suspend: bool) -> None:
        generation = case.api.merge(f"{case.sets}/subject", {"spec": {"suspend": suspend}})["metadata"]["generation"]
        wait(f"the set is {phase}", PATIENCE, lambda: (
            status := case.set_history.latest["subject"]["status"])["phase"] == phase and status["observedGeneration"] == generation, 0.005)

    begin = time.monotonic()
    await_phase("Suspended", True)
    seconds = time.monotonic() - begin
    await_phase("Running", False)
    wait("the tag is reclaimed", PATIENCE, lambda: not case.snapshot_digest("subject-0"))
    return seconds


def fork_seconds(case: Case) -> float:
    begin = time.monotonic()
    subprocess.run([case.cluster.build / "kubectl-cocoon", "-n", case.namespace, "fork", "subject", "fork", "--wait"],
                   env=case.cluster.env, check=True, capture_output=True)
    seconds = time.monotonic() - begin
    case.delete(name="fork")
    return seconds


def measure_full_host(case: Case) -> None:
    node = case.add_node(COCOON_SIM_PROFILE="cocoon-qemu", COCOON_SIM_MEMORY_MIB="16", COCOON_SIM_TICK_MS="2000", VK_NODE_PODS="250",
                         VK_NODE_CPU="1000", VK_COPY_INTERVAL_SECONDS=str(FULL_INTERVAL_SECONDS))
    for name in ["subject", *(f"guest-{number}" for number in range(GUESTS))]:
        case.api.must("POST", case.sets, cocoonset(name, nodePool=case.pool))
    wait("the guests run", PATIENCE, lambda: sum(map(is_ready, case.pod_history.latest.values())) == GUESTS + 1, 0.5)
    await_copies(node, GUESTS)
    pause_seconds(case)
    seconds: dict[tuple[str, int], list[float]] = {}
    copies = 0.0
    for interval in bench.in_turns(ROUNDS, [0, FULL_INTERVAL_SECONDS]):
        restart(node, interval)
        if interval:
            await_copies(node, GUESTS // 10)
        pause_seconds(case)  # the first after a restart reads its base back
        before = counter(node, COPIES)
        for _ in range(SAMPLES):
            for what, measure in (("pause", pause_seconds), ("fork", fork_seconds)):
                time.sleep(0.5)  # so that a copy is under way
                seconds.setdefault((what, interval), []).append(measure(case))
        copies += counter(node, COPIES) - before
    for what in ("pause", "fork"):
        off, on = (statistics.median(seconds[what, interval]) for interval in (0, FULL_INTERVAL_SECONDS))
        bench.row(f"{what} beside the copies of {GUESTS} guests: {on:.2f} s, without {off:.2f} s", on / off, "ratio", 1.2)
    bench.row("  copies meanwhile", int(copies), "", least=2 * ROUNDS * SAMPLES)


def full() -> None:
    """A host keeps disk space free for the save of each guest, which here states 1 GiB. A sparse file provides that."""
    with (tempfile.TemporaryDirectory(prefix="cocoon-bench-", dir=os.environ.get("BENCH_DIRECTORY", "/var/tmp")) as folder,
          small_disk(pathlib.Path(folder, "disk"), (GUESTS + 20) * 2048) as disk):
        cluster = SharedCluster(tempfile.mkdtemp(dir=disk))
        try:
            cluster.start_servers()
            cluster.start_daemons()
            with Case(cluster, "copies", interval=60) as case:
                measure_full_host(case)
        finally:
            cluster.stop()


def main() -> None:
    parts = {"idle": idle, "full": full}
    if not set(sys.argv[1:]) <= set(parts):
        sys.exit(__doc__)
    enter_namespace()
    for name, part in parts.items():
        if name in (sys.argv[1:] or parts):
            part()
    finish("bench_copies")


if __name__ == "__main__":
    main()
