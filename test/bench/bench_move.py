"""make bench, the rows of moves: how long a guest is silent when it moves or is drained, beside the baseline.

The guest has the memory of a real one of 512 MiB (test/bench/guest_images.py) and was never hibernated. Its light work
is done just before it is stopped, so all of it comes after a pre-copy. The target has nothing, and the link 1 Gbit/s.
The silence is the time between two responses to a client that polls the guest. Figures are medians of BENCH_RUNS."""
import os
import pathlib
import shlex
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from typing import NamedTuple

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import bench
from bench import row
from bench_checkpoints import PATIENCE, guest_images, load_memory
from bench_incremental import gigabit_link
from cases import Case, SharedCluster, cocoonset
from cluster import Node, enter_namespace, wait

RUNS = int(os.environ.get("BENCH_RUNS", "3"))
# Times three verbs of the CLI, and holds `vm hibernate` back until the guest has done its work.
TIMED_CLI = """#!/bin/bash
case "$*" in *--help*) exec {cli} "$@" ;; "vm hibernate "* | "vm clone "* | "snapshot save "*) ;; *) exec {cli} "$@" ;; esac
if [ "$2" = hibernate ]; then
    touch "$COCOON_ROOT_DIR/held"
    while [ -e "$COCOON_ROOT_DIR/held" ]; do sleep 0.02; done
fi
begin=$EPOCHREALTIME
{cli} "$@" || exit
echo "$begin $EPOCHREALTIME" > "$COCOON_ROOT_DIR/$2.time"
"""


class Seconds(NamedTuple):
    silence: float
    without_cli: float
    pause: float  # for the save of a pre-copy
    whole: float  # from the request to the guest's first response on the target


def cli_seconds(node: Node, verb: str) -> float:
    begin, end = (node.root / f"{verb}.time").read_text().replace(",", ".").split()
    return float(end) - float(begin)


def move_once(case: Case, images: pathlib.Path, is_drain: bool) -> Seconds:
    settings = {"VK_COCOON_BIN": str(case.cluster.build / "timed-cli")}
    home = case.add_node(**settings)
    guests = case.start(cocoonset())
    away = case.add_node(**settings)
    load_memory(case, "demo", images / "warm")
    guest = case.watch.history(case.vm_name())
    os.sync()
    with gigabit_link():
        begin = time.monotonic()
        if is_drain:
            case.api.merge(f"/api/v1/nodes/{home.name}", {"spec": {"unschedulable": True}})
            case.api.must("POST", f"{case.core}/pods/demo-0/eviction",
                          {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "demo-0"}})
        else:
            case.api.merge(f"{case.sets}/demo", {"spec": {"nodeName": away.name}})
        wait("the guest is about to stop", PATIENCE, (home.root / "held").exists, 0.02)
        held = time.monotonic()
        load_memory(case, "demo", images / "light")
        (home.root / "held").unlink()
        begin += time.monotonic() - held
        silence = wait("the guest responds again", PATIENCE, lambda: guest.resume, 0.02).silent_seconds
        whole = time.monotonic() - begin
    case.await_running_on(away)
    case.expect_kept(guests)
    pause = cli_seconds(home, "save") if (home.root / "save.time").exists() else 0.0
    result = Seconds(max(silence, pause), silence - cli_seconds(home, "hibernate") - cli_seconds(away, "clone"), pause, whole)
    case.delete()
    for node in (home, away):
        case.nodes.remove(node)
        node.vk.stop()
        subprocess.run(["ip", "link", "del", node.bridge], check=True)  # the next cluster uses the same names
        shutil.rmtree(node.root / "snapshot", ignore_errors=True)
    return result


def measure(images: pathlib.Path, release: pathlib.Path | None) -> dict[str, Seconds]:
    """By "move" or "drain". release: the folder of its daemons; None = this build."""
    cluster = SharedCluster(tempfile.mkdtemp(prefix="cocoon-bench-", dir=os.environ.get("BENCH_DIRECTORY", "/var/tmp")))
    own, cluster.build = cluster.build, cluster.dir / "bin"
    cluster.build.mkdir()
    if release:
        cluster.env.update(SNAPSHOT_FORMAT="v3")
    for name, folder in (("cocoon-sim", own), ("vk-cocoon", release or own), ("cocoon-operator", release or own)):
        (cluster.build / name).symlink_to(folder / name)
    (cluster.build / "timed-cli").write_text(TIMED_CLI.format(cli=shlex.quote(str(own / "cocoon-sim"))))
    (cluster.build / "timed-cli").chmod(0o755)
    runs: dict[str, list[Seconds]] = {"move": [], "drain": []}
    try:
        cluster.start_servers()
        cluster.start_daemons()
        for number in range(RUNS):
            for kind, results in runs.items():
                with Case(cluster, f"{kind}-{number}", interval=0.02) as case:
                    results.append(move_once(case, images, kind == "drain"))
                print(f"  {kind}: silent for {results[-1].silence:.2f} s,"
                      f" {results[-1].without_cli:.2f} s without the CLI", flush=True)
    finally:
        cluster.stop()
    return {key: Seconds(*map(statistics.median, zip(*results, strict=True))) for key, results in runs.items()}


def main() -> None:
    images = guest_images.images()
    release = bench.baseline()
    enter_namespace()
    print(f"load average {os.getloadavg()[0]:.1f} on {len(os.sched_getaffinity(0))} cores", flush=True)
    now = measure(images, None)
    for kind, old in measure(images, release).items():
        new = now[kind]
        print(f"a {kind}, against {bench.BASELINE}")
        for what, ours, theirs, bar in (("silence without the CLI", new.without_cli, old.without_cli, bench.REGRESSION),
                                        ("with its save and clone", new.silence, old.silence, None),
                                        ("from the request", new.whole, old.whole, None)):
            row(f"  {what}: {ours:.2f} s, before {theirs:.2f} s", ours / theirs, "ratio", bar)
    row("earlier pause for the pre-copy, in the simulated CLI's save", now["move"].pause, "s")
    print(f"bench_move: {bench.missed} bars missed")
    sys.exit(1 if bench.missed else 0)


if __name__ == "__main__":
    main()
