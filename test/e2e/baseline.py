#!/usr/bin/env python3
"""Who reaches whom on two kubeadm nodes: under the previous release's Audit, and after its upgrade to a plain installation."""
import sys

from rig import runner
from stages import paths, upgrades

if __name__ == "__main__":
    sys.exit(runner.main(__doc__, 2, upgrades.download, paths.install_release, [
        paths.populate, paths.open_before, paths.upgrade_to_plain, paths.closed, paths.closed_for_a_fork, paths.closed_after_a_move]))
