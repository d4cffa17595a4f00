#!/usr/bin/env python3
"""Part of make bench: the memory of the E2B-compatible server, on simulated guests.
SANDBOXES (200) and UPLOAD_MIB (1024) set the sizes."""
import concurrent.futures
import os
import pathlib
import sys
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "e2b"))
import harness

harness.enter()
from cases_envd import MIB, create, memory_mib  # noqa: E402

import bench  # noqa: E402
from cases import expect, run_suite  # noqa: E402

SANDBOXES = int(os.environ.get("SANDBOXES", 200))
UPLOAD_MIB = int(os.environ.get("UPLOAD_MIB", 1024))
SANDBOXES_PER_NODE = 50


def memory(case):
    """Each sandbox has a command whose stream stays open during the upload."""
    tenant = harness.start(case, nodes=SANDBOXES // SANDBOXES_PER_NODE + 1)
    replica, source = harness.Replica(case.cluster).start(), case.cluster.dir / "upload"
    bench.row("the server's memory at its start", memory_mib(replica), "MiB")

    def occupy(_):
        sandbox = create(tenant, replica)
        return sandbox, sandbox.commands.run("head -c 2", background=True, stdin=True, timeout=0)
    with concurrent.futures.ThreadPoolExecutor(4) as threads:
        sandboxes, commands = zip(*threads.map(occupy, range(SANDBOXES)), strict=True)
    bench.row(f"  with {SANDBOXES} sandboxes that each run a command", memory_mib(replica), "MiB")
    with source.open("w+b") as file:
        file.truncate(UPLOAD_MIB * MIB)
        begun = time.perf_counter()
        sandboxes[0].files.write("/upload", file)
    speed = UPLOAD_MIB / (time.perf_counter() - begun)
    expect("the file's size", sandboxes[0].files.get_info("/upload").size, UPLOAD_MIB * MIB)
    sandboxes[0].files.remove("/upload")
    for each in commands:
        each.send_stdin("ok")
        expect("a command's output", each.wait().stdout, "ok")
    bench.row(f"  its peak, with an upload of {UPLOAD_MIB} MiB", memory_mib(replica, "VmHWM"), "MiB", bar=300)
    bench.row("the upload's speed", speed, "MiB/s")


bench.finish("bench_e2b", run_suite([], [memory], cluster_class=harness.SimulatedCluster))
