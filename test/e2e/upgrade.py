#!/usr/bin/env python3
"""The README's installation of the previous release on one kubeadm node, upgraded as the changelog says."""
import sys

from rig import runner
from stages import upgrades

if __name__ == "__main__":
    sys.exit(runner.main(__doc__, 1, upgrades.download, upgrades.install_by_readme, [
        upgrades.upgrade_prepared, upgrades.dropped_from_prepared]))
