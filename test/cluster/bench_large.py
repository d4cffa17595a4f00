#!/usr/bin/env python3
"""Part of make bench: runs test/integration/client_large.py with the Python client's dependencies."""
import os
import subprocess
import sys

from cluster import REPO

python = subprocess.check_output([REPO / "hack/python-client"], text=True).strip()
os.execv(python, [python, "-B", str(REPO / "test/integration/client_large.py"), *sys.argv[1:]])
