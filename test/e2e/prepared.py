#!/usr/bin/env python3
"""The short form of fleet.py, for CI: the README's installation on one kubeadm node, which also runs the control plane."""
import sys

from rig import runner
from stages import guests, installation, maintenance, names

if __name__ == "__main__":
    sys.exit(runner.main(__doc__, 1, installation.download, installation.install, [
        guests.egress, names.cluster_names, guests.hibernate, maintenance.new_values, guests.credential, installation.uninstall]))
