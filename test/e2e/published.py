#!/usr/bin/env python3
"""A release is built and published as by the workflow, and installed on one kubeadm node without a checkout."""
import sys

from fleet import download
from rig import runner
from stages import release

if __name__ == "__main__":
    sys.exit(runner.main(__doc__, 1, download, release.publish, [release.install, release.uninstall]))
