"""make bench, the simulator's row: seeds for each second of a core, always the same seeds; exit 1 when the bar is missed.
BENCH_SEEDS changes their number."""
import os
import re
import subprocess
import sys

import bench
from cluster import REPO

SEEDS = os.environ.get("BENCH_SEEDS", "200")
BAR = 5


def main():
    done = subprocess.run([REPO / "build/release/sim", "--runs", SEEDS, "--first", "1", "--brief", "--jobs", "1"],
                          cwd=REPO, check=False, stdout=subprocess.PIPE, text=True)
    found = re.search(r"([0-9.]+) virtual minutes a seed.* ([0-9.]+) for each second of a core", done.stdout)
    if done.returncode or not found:
        sys.exit(f"{done.stdout}the simulator gave no rate that counts (exit status {done.returncode})")
    what, rate = f"simulator, {SEEDS} seeds of {found[1]} virtual minutes", float(found[2])
    bench.row(what, rate, "1/s/core", least=BAR, released=2.3)
    sys.exit(bench.missed)


if __name__ == "__main__":
    main()
