#!/usr/bin/env python3
"""run.py [--real] [CASE...]: the cases of the E2B-compatible server, on simulated or real guests.

Each module cases_*.py may have these lists: CASES run side by side on simulated guests, ALONE after them one by one,
and REAL on real guests. QUICK has those of CASES that test/integration/test_e2b.py runs."""
import functools
import importlib
import pathlib
import sys
import threading

import harness
import systemd_image

TURNS = threading.Semaphore(4)  # each case has its own node, and all of them together overload a small machine


def in_turn(function):
    @functools.wraps(function)
    def limited(case):
        with TURNS:
            function(case)
    return limited


def cases(kind):
    files = sorted(pathlib.Path(__file__).parent.glob("cases_*.py"))
    return [case for file in files for case in getattr(importlib.import_module(file.stem), kind, [])]


if __name__ == "__main__":
    is_real = "--real" in sys.argv
    if is_real and (sys.argv[1:] == ["--real"] or "builds_end_with_systemd" in sys.argv):
        systemd_image.layout()
    harness.enter(["2.31", "2.45"], is_real)
    if is_real:
        sys.argv.remove("--real")
        harness.run(cases("REAL"), real=True)
    harness.run([in_turn(case) for case in cases("CASES")], cases("ALONE"))
