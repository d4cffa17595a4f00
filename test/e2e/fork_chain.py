#!/usr/bin/env python3
"""On the README's installation, a guest is forked every minute and each source is deleted. Then its host loses power."""
import sys

from rig import runner
from stages import copies, installation

if __name__ == "__main__":
    sys.exit(runner.main(__doc__, 3, installation.download, installation.install, [copies.chain_of_forks]))
