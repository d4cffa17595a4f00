#!/usr/bin/env python3
"""The previous release with its chart's own defaults, on one kubeadm node that was prepared by hand, upgraded as the changelog says."""
import sys

from rig import runner
from stages import defaults, upgrades

if __name__ == "__main__":
    sys.exit(runner.main(__doc__, 1, upgrades.download, upgrades.install_on_own_host, [
        defaults.unsafe, upgrades.upgrade_own_host, defaults.safe, upgrades.dropped_from_own_host]))
