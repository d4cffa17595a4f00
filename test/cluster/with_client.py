#!/usr/bin/env python3
"""usage: with_client.py SCRIPT [WORD...]

Runs a script outside the checkout, with the checkout's Python client and its cached dependencies."""
import os
import pathlib
import signal
import subprocess
import sys
import tempfile

from cluster import REPO

if not sys.argv[1:]:
    sys.exit(__doc__)
python = subprocess.check_output([REPO / "hack/python-client"], text=True).strip()
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # or each client would compile `kubernetes` again
signal.signal(signal.SIGINT, lambda *_: None)  # or call() would kill the script while it stops its servers
with tempfile.TemporaryDirectory(prefix="cocoon-client-") as directory:
    sys.exit(subprocess.call([python, pathlib.Path(sys.argv[1]).resolve(), *sys.argv[2:]], cwd=directory,
                             env=dict(os.environ, PYTHONPATH=str(REPO / "python"))))
