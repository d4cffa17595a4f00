#!/usr/bin/env python3
"""Runs client_faults.py with the Python client. Words on the command line choose cases."""
import sys

from test_client import HERE, run_with_client

sys.exit(run_with_client(HERE / "client_faults.py"))
