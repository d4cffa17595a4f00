"""test/run bench-calls [GROUP...]: the calls of the client, the plugin and E2B's SDKs on real VMs, the worst ratio first.

A call is compared with a floor, which is a plain operation that does the same work, or else with the last release.
Each build has a cluster of its own, and they take turns. A call has regressed if it is slower than in the release in each of
three rounds, so a further round repeats only the parts of a group in which a call has been slower so far.

BENCH_ROUNDS (1) is the number of whole rounds, and BENCH_LARGE_MIB (500) the size of the largest guest. BENCH_TRACE=1 prints
the requests and the runtime's commands of each call. The group `unusual` runs only when it is named."""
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
from calls.mbedtls import seconds_for_a_mib
from calls.report import Comparison
from cluster import enter_namespace
from contenders import THIS_BUILD, Contender, builds_of
from default_image import default_layout

RELEASE = bench.last_release()
WHOLE_ROUNDS, ROUNDS_TO_FAIL = int(os.environ.get("BENCH_ROUNDS", "1")), 3
GROUPS = {"commands": commands.commands, "bytes": data.bytes_, "files": data.files, "lifecycle": lifecycle.lifecycle,
          "claims": lifecycle.claims, "builds": builds.builds, "e2b": e2b_sdks.e2b, "cells": e2b_sdks.cells,
          "large": large.large, "unusual": large.unusual, "moves": lifecycle.moves}
DOWNLOADS = {"e2b": (harness.base_layout, e2b_sdks.node_modules), "cells": (interpreter.layout,)}
USUAL_GROUPS = [name for name in GROUPS if name != "unusual"]  # with that one, make bench would exceed its 30 minutes


def measure(name: str, hosts: list[Contender], comparison: Comparison) -> None:
    for number in range(max(WHOLE_ROUNDS, ROUNDS_TO_FAIL)):
        begin, suspects = time.monotonic(), None if number < WHOLE_ROUNDS else comparison.slower(name)
        if suspects == set():
            return
        samples = {host: host.call("measure", GROUPS[name], number, suspects) for host in hosts[::-1 if number % 2 else 1]}
        comparison.add(name, *(samples[host] for host in hosts))
        print(f"{name}, round {number + 1}: {time.monotonic() - begin:.0f} s", *sorted(suspects or ()), sep="\n  for ", flush=True)


def main() -> None:
    if not set(sys.argv[1:]) <= set(GROUPS):
        sys.exit(f"{__doc__}\nThe groups are: {', '.join(GROUPS)}.")
    names = sys.argv[1:] or USUAL_GROUPS
    for download in (default_layout, *(each for name in names for each in DOWNLOADS.get(name, ()))):  # the namespace has no way out
        download()
    folders = [THIS_BUILD, bench.previous_release(RELEASE)]
    enter_namespace()
    comparison = Comparison(seconds_for_a_mib(), ROUNDS_TO_FAIL)
    with builds_of(folders, Host) as hosts:
        try:
            for name in names:
                measure(name, hosts, comparison)
        finally:  # a group that fails leaves the figures of those before it
            comparison.report(RELEASE)
    bench.finish("bench_calls")


if __name__ == "__main__":
    main()
