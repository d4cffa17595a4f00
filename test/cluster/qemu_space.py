#!/usr/bin/env python3
"""Part of make qemu-check: runs test/integration/client_space.py with the Python client. Words on the command line choose cases."""
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "integration"))
from test_client import HERE, run_with_client

sys.exit(run_with_client(HERE / "client_space.py"))
