#!/usr/bin/env python3
"""test_e2b.py [CASE...]: a short selection of the cases in test/e2b, with the newest SDK.
test/e2b/run.py runs all of them."""
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2b"))
import harness  # noqa: E402
from run import cases  # noqa: E402

if __name__ == "__main__":
    harness.enter()
    harness.run(cases("QUICK"))
