"""make bench, hibernates in parallel: eight guests of 128 MiB are suspended at once, beside the baseline.
Half of each page is random and new in each round, so the registry has none of it."""
import os
import pathlib
import sys
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from bench import BASELINE, cpu_ms, in_turns, memory, row
from bench_scale import SET_PATH
from cases import History, cocoonset
from cluster import enter_namespace, wait
from contenders import ROUNDS, BuildCluster, both_builds, finish, ratio_rows, spread_row

GUESTS, GUEST_MIB, PAGE = 8, 128, 4096


def busy_seconds() -> float:
    """Of all processors."""
    user, nice, system, _, _, irq, softirq = map(int, pathlib.Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + irq + softirq) / os.sysconf("SC_CLK_TCK")


class Hibernates:
    def __init__(self, cluster: BuildCluster) -> None:
        self.cluster, self.sets, self.rounds = cluster, History(cluster.api, SET_PATH), 0
        self.node = cluster.add_node(COCOON_SIM_MEMORY_MIB="1")
        self.pages = bytearray(b"".join(os.urandom(PAGE // 2) + bytes(PAGE // 2) for _ in range((GUEST_MIB << 20) // PAGE - 1)))

    def await_phase(self, names: list[str], phase: str) -> None:
        wait(f"the sets are {phase}", 300, lambda: all(self.sets.latest.get(name, {}).get("status", {}).get("phase") == phase for name in names), 0.01)

    def fill_memory(self, path: pathlib.Path) -> None:
        """The first page has the guest's own state."""
        for offset in range(8):
            self.pages[offset::PAGE] = os.urandom(len(self.pages) // PAGE)
        with path.open("r+b") as file:
            file.seek(PAGE)
            file.write(self.pages)

    def measure(self) -> dict[str, float]:
        self.rounds += 1
        api, node, names = self.cluster.api, self.node, [f"round{self.rounds}-{number}" for number in range(GUESTS)]
        for name in names:
            api.must("POST", SET_PATH, cocoonset(name))
        self.await_phase(names, "Running")
        for vm in node.records("vms"):
            self.fill_memory(node.root / "run/cloudhypervisor" / vm["id"] / "memory-ranges")
        begin, busy, cpu = time.monotonic(), busy_seconds(), cpu_ms(node.vk.pid)
        for name in names:
            api.merge(f"{SET_PATH}/{name}", {"spec": {"suspend": True}})
        self.await_phase(names, "Suspended")
        seconds = time.monotonic() - begin
        figures = {"time": seconds, "busy": (busy_seconds() - busy) / seconds, "cpu": (cpu_ms(node.vk.pid) - cpu) / 1000, "memory": memory(node.vk.pid, "VmHWM")}
        api.must("DELETE", SET_PATH)
        wait("the sets are gone", 120, lambda: not self.sets.latest)
        # Otherwise the rounds would fill the disk, and its writes would slow the later ones.
        blobs = [blob for blob in (self.cluster.dir / "registry").glob("docker/registry/v2/blobs/*/*/*/data") if blob.stat().st_size > 1 << 20]
        figures["uploaded"] = sum(blob.stat().st_size for blob in blobs) / (1 << 20)
        for blob in blobs:
            blob.unlink()
        return figures


def main() -> None:
    with both_builds(Hibernates) as both:
        runs = {contender: [] for contender in both}
        for contender in in_turns(ROUNDS, both):
            runs[contender].append(contender.call("measure"))
        before, after = ({key: [run[key] for run in each] for key in each[0]} for each in runs.values())
        ratio_rows(f"{GUESTS} guests of {GUEST_MIB} MiB hibernate", before["time"], after["time"], "s")
        for label, figures in (("", after), (f", {BASELINE}", before)):
            spread_row(f"  busy cores{label}", figures["busy"], "")
            spread_row(f"  CPU of vk-cocoon{label}", figures["cpu"], "s")
        row("  uploaded in a round", round(min(after["uploaded"])), "MiB")
        row("  peak memory of vk-cocoon", max(after["memory"]), "MiB", 48)
    finish("bench_hibernates")


if __name__ == "__main__":
    enter_namespace()
    main()
