#!/usr/bin/env python3
"""Only the stage of fleet.py for E2B's SDKs, on one kubeadm node."""
import sys

from fleet import download
from rig import runner
from stages import e2b_server, installation

if __name__ == "__main__":
    sys.exit(runner.main(__doc__, 1, download, installation.install, [e2b_server.e2b]))
