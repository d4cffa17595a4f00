#!/usr/bin/env python3
"""Runs client_forks.py with a wheel of the Python client. Words on the command line choose cases."""
import sys

from test_client import HERE, install_wheel, main

sys.exit(main(HERE / "client_forks.py", [install_wheel]))
