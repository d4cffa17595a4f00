"""make bench, the rows of checkpoints: 50 guests on one node (BENCH_CHECKPOINT_GUESTS) in format v3, every 60 s.

One of them has the memory of a real guest of 512 MiB (test/bench/guest_images.py) and does that guest's light work between
two checkpoints. The others have 16 MiB and only count. Bytes are counted in the registry's storage. One more guest of
512 MiB, without checkpoints, is suspended: first on a quiet node, then each time just as a checkpoint has begun."""
import os
import pathlib
import re
import statistics
import sys
import tempfile
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import bench
from bench import memory, row
from cases import SET, Case, SharedCluster, cocoonset, cocoonsnapshot, is_ready
from cluster import Node, enter_namespace, wait

import guest_images  # noqa: E402

MIB, PAGE = 1 << 20, guest_images.PAGE_BYTES
GUESTS = int(os.environ.get("BENCH_CHECKPOINT_GUESTS", "50"))
SMALL_MIB, INTERVAL_SECONDS, SUSPENDS, PATIENCE = 16, 60, 3, 600


def load_memory(case: Case, name: str, image: pathlib.Path) -> None:
    """Writes what differs. The first page has the guest's counter and boot id."""
    node, record = case.vm_of(case.pods(name)[f"{name}-0"])
    with image.open("rb") as source, (node.root / "run/cloudhypervisor" / record["id"] / "memory-ranges").open("r+b") as target:
        target.truncate(guest_images.RAM_BYTES)
        for offset in range(PAGE, guest_images.RAM_BYTES, MIB):
            wanted = os.pread(source.fileno(), MIB, offset)
            if wanted != os.pread(target.fileno(), MIB, offset):
                os.pwrite(target.fileno(), wanted, offset)


def stored_bytes(case: Case, name: str) -> int:
    """Of all blobs that were ever uploaded to the VM's repository, and of its manifests."""
    root = case.cluster.dir / "registry/docker/registry/v2"
    links = (root / "repositories/cocoon" / case.vm_name(f"{name}-0")).rglob("link")
    digests = {link.read_text().removeprefix("sha256:") for link in links}
    return sum((root / "blobs/sha256" / digest[:2] / digest / "data").stat().st_size for digest in digests)


def checkpoints(case: Case, must_be_ready: bool) -> dict[str, int]:
    """{set name: number of its newest checkpoint}"""
    newest: dict[str, int] = {}
    for found in case.api.must("GET", f"{case.snapshots}?labelSelector={SET}snapshot-kind%3Dcheckpoint")["items"]:
        if not must_be_ready or found.get("status", {}).get("readyToUse"):
            name, number = found["metadata"]["labels"][SET + "name"], int(found["metadata"]["name"].rsplit("-", 1)[1])
            newest[name] = max(newest.get(name, 0), number)
    return newest


def pauses(case: Case, node: Node) -> tuple[float, float]:
    """(seconds, count) of all captures so far."""
    found = dict(re.findall(r"^cocoon_vk_capture_pause_seconds_(sum|count) (\S+)", case.cluster.metrics(node), re.M))
    return float(found.get("sum", 0)), float(found.get("count", 0))


def suspend_seconds(case: Case, node: Node, beside_a_checkpoint: bool) -> float:
    """Of the set `suspended`, which then resumes."""
    def await_phase(phase: str, generation: int) -> None:
        wait(f"the set is {phase}", PATIENCE, lambda: (
            status := case.set_history.latest["suspended"]["status"])["phase"] == phase and status["observedGeneration"] == generation, 0.005)

    def request(suspend: bool) -> int:
        return case.api.merge(f"{case.sets}/suspended", {"spec": {"suspend": suspend}})["metadata"]["generation"]

    saves = node.calls("snapshot.save")
    if beside_a_checkpoint:
        wait("a checkpoint begins", PATIENCE, lambda: node.calls("snapshot.save") > saves, 0.005)
    begin = time.monotonic()
    await_phase("Suspended", request(True))
    seconds = time.monotonic() - begin
    await_phase("Running", request(False))
    wait("the tag is reclaimed", PATIENCE, lambda: not case.snapshot_digest("suspended-0"))
    return seconds


def bytes_of_next_checkpoints(case: Case, images: pathlib.Path) -> dict[str, int]:
    """{set name: bytes}. A checkpoint that is under way at the start counts towards the next one."""
    before = {name: stored_bytes(case, name) for name in checkpoints(case, True)}
    load_memory(case, "working", images / "light")
    begun, grown = checkpoints(case, False), {}

    def all_are_taken() -> bool:
        for name, number in checkpoints(case, True).items():
            if number > begun[name] and name not in grown:
                grown[name] = stored_bytes(case, name) - before[name]
        return len(grown) == len(before)
    wait("each guest has another checkpoint", PATIENCE, all_are_taken, 1)
    return grown


def measure(case: Case, images: pathlib.Path) -> None:
    node = case.add_node()
    names = ["working", *(f"counting-{number}" for number in range(1, GUESTS))]
    for name in [*names, "suspended"]:
        case.api.must("POST", case.sets, cocoonset(name, nodePool=case.pool))
    wait("the guests run", PATIENCE, lambda: sum(map(is_ready, case.pod_history.latest.values())) == GUESTS + 1, 0.5)
    guests = case.boot_ids()
    for name in ("working", "suspended"):
        load_memory(case, name, images / "warm")
    suspend_seconds(case, node, False)  # the only one that uploads the whole guest
    alone = statistics.median(suspend_seconds(case, node, False) for _ in range(SUSPENDS))
    case.api.must("POST", case.snapshots, cocoonsnapshot("pause", "suspended"))
    wait("the snapshot is ready", PATIENCE, lambda: case.api.get(f"{case.snapshots}/pause").get("status", {}).get("readyToUse"), 0.2)
    large_pause, _ = pauses(case, node)

    begin = time.monotonic()
    for name in names:
        case.api.merge(f"{case.sets}/{name}", {"spec": {"checkpoints": {"interval": f"{INTERVAL_SECONDS}s"}}})
    wait("each guest has a checkpoint", PATIENCE, lambda: len(checkpoints(case, True)) == GUESTS, 1)
    row(f"first checkpoints of {GUESTS} guests, until all are ready", time.monotonic() - begin, "s")
    grown = bytes_of_next_checkpoints(case, images)
    working = grown.pop("working")
    row(f"checkpoint after light work, guest of 512 MiB: {working / MIB:.2f} MiB", 100 * working / guest_images.RAM_BYTES, "%", 2)
    most = max(grown.values())
    row(f"largest of a guest of {SMALL_MIB} MiB that only counts: {most / 1024:.0f} KiB", 100 * most / (SMALL_MIB * MIB), "%", 2)
    seconds, count = pauses(case, node)
    row("pause of a guest of 512 MiB, in the simulated CLI's save", large_pause, "s")
    row(f"  mean of {count - 1:.0f} checkpoints", (seconds - large_pause) / (count - 1), "s")

    beside = statistics.median(suspend_seconds(case, node, True) for _ in range(SUSPENDS))
    row(f"suspend beside checkpoints: {beside:.2f} s, without {alone:.2f} s", beside / alone, "ratio", 1.5)
    row("vk-cocoon's peak memory", memory(node.vk.pid, "VmHWM"), "MiB", 96)
    case.expect_kept(guests)


def main() -> None:
    images = guest_images.images()
    enter_namespace()
    os.environ["COCOON_SIM_MEMORY_MIB"] = str(SMALL_MIB)
    print(f"load average {os.getloadavg()[0]:.1f} on {len(os.sched_getaffinity(0))} cores", flush=True)
    cluster = SharedCluster(tempfile.mkdtemp(prefix="cocoon-bench-", dir=os.environ.get("BENCH_DIRECTORY", "/var/tmp")))
    try:
        cluster.start_servers()
        cluster.start_daemons()
        with Case(cluster, "checkpoints", interval=5) as case:
            measure(case, images)
    finally:
        cluster.stop()
    print(f"bench_checkpoints: {bench.missed} bars missed")
    sys.exit(1 if bench.missed else 0)


if __name__ == "__main__":
    main()
