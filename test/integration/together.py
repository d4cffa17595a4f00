#!/usr/bin/env python3
"""usage: together.py NAME[:CASE...]...

Runs the SUITE of each test_NAME.py, or those of its cases, in turn on one control plane. Each gets new daemons and an empty
registry."""
import dataclasses
import importlib
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from case_runner import choose
from cases import run_suites
from cluster import enter_namespace


def suite_of(name, *cases):
    suite = importlib.import_module(f"test_{name}").SUITE
    if not cases:
        return suite
    chosen = choose([*suite.side_by_side, *suite.alone], words=cases)
    return dataclasses.replace(suite, side_by_side=[case for case in suite.side_by_side if case in chosen],
                               alone=[case for case in suite.alone if case in chosen], on_request=())


if not sys.argv[1:]:
    sys.exit(__doc__)
enter_namespace()
words, sys.argv[1:] = sys.argv[1:], []
sys.exit(run_suites(*(suite_of(*word.split(":")) for word in words)))
