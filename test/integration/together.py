#!/usr/bin/env python3
"""usage: together.py NAME...

Runs the SUITE of each test_NAME.py in turn, on one control plane. Each gets new daemons and an empty registry."""
import importlib
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import run_suites
from cluster import enter_namespace

if not sys.argv[1:]:
    sys.exit(__doc__)
enter_namespace()
names, sys.argv[1:] = sys.argv[1:], []
sys.exit(run_suites(*(importlib.import_module(f"test_{name}").SUITE for name in names)))
