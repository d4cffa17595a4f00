#!/usr/bin/env python3
"""An installation with only a registry and the images, on one kubeadm node."""
import sys

from rig import runner
from stages import defaults, installation

if __name__ == "__main__":
    sys.exit(runner.main(__doc__, 1, installation.download, defaults.install, [installation.helm_test, defaults.safe]))
