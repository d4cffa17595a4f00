#!/usr/bin/env python3
"""Part of make bench: what the way into a guest adds to a cell, on simulated guests. ROUNDS (100) sets the size."""
import json
import os
import pathlib
import statistics
import sys
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "e2b"))
import harness
import interpreter

interpreter.packages()
harness.enter()
import cocoon_sandbox  # noqa: E402
from cases_cells import client_of  # noqa: E402
from e2b_code_interpreter import Sandbox  # noqa: E402

import bench  # noqa: E402
from cases import expect, run_suite  # noqa: E402

ROUNDS = int(os.environ.get("ROUNDS", 100))
# For each line of input, it sends a cell to the service's socket and prints the milliseconds.
INSIDE = r"""import os, socket, sys, time
variables = b"".join(name + b"=" + value + b"\0" for name, value in os.environb.items())
for _ in sys.stdin:
    begun = time.perf_counter()
    with socket.socket(socket.AF_UNIX) as service:
        service.connect("/dev/shm/cocoon-cells-0/socket")
        service.sendall(variables + b'\0{"operation": "run", "code": "1 + 1"}\n')
        assert b'"text": "2"' in service.makefile("rb").read()
    print((time.perf_counter() - begun) * 1000, flush=True)"""


def timed(call, wanted):
    def milliseconds():
        begun = time.perf_counter()
        expect("the result", call(), wanted)
        return (time.perf_counter() - begun) * 1000
    return milliseconds


def cell(case):
    """In turns on one guest."""
    case.add_node()
    interpreter.create_pool(case)
    tenant = harness.Tenant(case)
    sandbox = Sandbox.create(timeout=3600, **tenant.options)
    box, = cocoon_sandbox.sandboxes(**client_of(tenant))
    sender = box.start(["python3", "-c", INSIDE])

    def inside():
        sender.write("\n")
        text = ""
        while not text.endswith("\n"):
            expect("the sender's exit code", (output := sender.read()).exit_code, None)
            text += output.text
        return float(text)
    times = {measure: [] for measure in (
        inside, timed(lambda: box.run_code("1 + 1").text, "2"), timed(lambda: box.run(["true"]).exit_code, 0),
        timed(lambda: sandbox.run_code("1 + 1").text, "2"), timed(lambda: sandbox.commands.run("true").exit_code, 0))}
    for measure in bench.in_turns(ROUNDS, times):
        times[measure].append(measure())
    local, *others = map(statistics.median, times.values())
    bench.row(f"a cell sent from inside its guest, median of {ROUNDS}", local, "ms")
    for name, whole, command in (("the Python client", *others[:2]), ("E2B's SDK and the server", *others[2:])):
        bench.row(f"  through {name}", whole, "ms")
        bench.row("    a command that way", command, "ms")
        bench.row("    the cell's added time", (whole - local) / command, "commands", bar=2)


interpreter.extend_usr()
status = run_suite([], [cell], cluster_class=harness.SimulatedCluster)
(harness.REPO / "build/bench_cells.json").write_text(json.dumps(bench.rows))
print(f"bench_cells: {bench.missed} bars missed")
sys.exit(status or int(bench.missed > 0))
