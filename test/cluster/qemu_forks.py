#!/usr/bin/env python3
"""Part of make qemu-check: runs test/integration/client_local_forks.py with the Python client. Words on the command line
choose cases. The word `soak` runs client_fork_soak.py instead."""
import os
import pathlib
import sys

os.environ.setdefault("PATIENCE", "300")  # for an emulated boot on a busy machine
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "integration"))
from test_client import HERE, run_with_client  # noqa: E402

sys.exit(run_with_client(HERE / ("client_fork_soak.py" if sys.argv[1:] == ["soak"] else "client_local_forks.py")))
