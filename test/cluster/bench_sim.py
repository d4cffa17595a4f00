"""make bench, the simulator's rows: its CPU time for a seed, in turns with the baseline's simulator on the same seeds.
BENCH_SEEDS changes their number, and BENCH_ROUNDS the number of turns among which they are divided."""
import os
import pathlib
import resource
import subprocess
import sys

import bench
from cluster import REPO
from contenders import ROUNDS, finish, ratio_rows

SEEDS_IN_A_ROUND = max(int(os.environ.get("BENCH_SEEDS", "200")) // ROUNDS, 1)
SIMULATOR = "build/release/sim"


def build_baseline() -> pathlib.Path:
    """In a copy, because tests share the checkout in the cache. The simulator reads the chart of that copy."""
    checkout = REPO / f"build/baseline-{bench.BASELINE}"
    if not (checkout / SIMULATOR).exists():
        subprocess.run(["cp", "-aT", bench.baseline() / "source", checkout], check=True)
        subprocess.run(["make", "-s", f"-j{len(os.sched_getaffinity(0))}", "VARIANT=release", SIMULATOR], cwd=checkout,
                       env=dict(os.environ, MAKEFLAGS=""), stdout=subprocess.DEVNULL, check=True)
    return checkout


def children_cpu_ms() -> float:
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) * 1000


def cpu_ms_for_a_seed(checkout: pathlib.Path, round_number: int) -> float:
    before = children_cpu_ms()
    done = subprocess.run([checkout / SIMULATOR, "--runs", str(SEEDS_IN_A_ROUND), "--brief", "--jobs", "1",
                           "--first", str(1 + round_number * SEEDS_IN_A_ROUND)],
                          cwd=checkout, check=False, stdout=subprocess.PIPE, text=True)
    if done.returncode:
        sys.exit(f"{done.stdout}{checkout / SIMULATOR} failed with exit status {done.returncode}")
    return (children_cpu_ms() - before) / SEEDS_IN_A_ROUND


def main() -> None:
    costs: dict[pathlib.Path, list[float]] = {build_baseline(): [], REPO: []}
    for checkout in bench.in_turns(ROUNDS, costs):
        costs[checkout].append(cpu_ms_for_a_seed(checkout, len(costs[checkout])))
    ratio_rows(f"simulator, CPU for each of {ROUNDS * SEEDS_IN_A_ROUND} seeds", *costs.values(), "ms")
    finish("bench_sim")


if __name__ == "__main__":
    main()
