"""test/run bench-calls [GROUP...]: the calls of the client, the plugin and E2B's SDKs on real VMs, the worst ratio first.

A call is compared with a floor, which is a plain operation that does the same work, or else with the last release.
Each build has a cluster of its own, and they take turns. BENCH_ROUNDS (3) is the number of rounds, and BENCH_LARGE_MIB
(2000) the size of the largest guest. BENCH_TRACE=1 prints the requests and the runtime's commands of each call.
The group `unusual` runs only when it is named."""
import os
import pathlib
import sys
import time

sys.path.extend(str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("cluster", "e2b"))
import bench
import harness
import interpreter
from calls import builds, commands, data, e2b_sdks, large, lifecycle
from calls.host import Host
from calls.report import Round, report
from cluster import enter_namespace
from contenders import THIS_BUILD, builds_of, finish
from default_image import default_layout

RELEASE = bench.last_release()
ROUNDS = int(os.environ.get("BENCH_ROUNDS", "3"))
GROUPS = {"commands": commands.commands, "bytes": data.bytes_, "files": data.files, "lifecycle": lifecycle.lifecycle,
          "claims": lifecycle.claims, "builds": builds.builds, "e2b": e2b_sdks.e2b, "cells": e2b_sdks.cells,
          "large": large.large, "unusual": large.unusual, "moves": lifecycle.moves}
USUAL_GROUPS = [name for name in GROUPS if name != "unusual"]  # with that one, make bench would take more than an hour


def main() -> None:
    if not set(sys.argv[1:]) <= set(GROUPS):
        sys.exit(f"{__doc__}\nThe groups are: {', '.join(GROUPS)}.")
    for download in (default_layout, harness.base_layout, interpreter.layout, e2b_sdks.node_modules):  # the namespace has no way out
        download()
    folders = [THIS_BUILD, bench.previous_release(RELEASE)]
    enter_namespace()
    begin, rounds = time.monotonic(), [[Round() for _ in range(ROUNDS)] for _ in folders]
    with builds_of(folders, Host) as hosts:
        try:
            for name in sys.argv[1:] or USUAL_GROUPS:
                turns = list(enumerate(bench.in_turns(ROUNDS, hosts)))
                samples = [host.call("measure", GROUPS[name], turn // 2) for turn, host in turns]
                for (turn, host), of_turn in zip(turns, samples, strict=True):
                    rounds[hosts.index(host)][turn // 2] |= of_turn
                print(f"{name}: done after {time.monotonic() - begin:.0f} s", flush=True)
        finally:  # a group that fails leaves the figures of those before it
            report(*rounds, RELEASE)
    finish("bench_calls")


if __name__ == "__main__":
    main()
