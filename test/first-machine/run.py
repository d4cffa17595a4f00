#!/usr/bin/env python3
"""What a first user types, on the bare systems of rig.py, in a checkout of HEAD. Uncommitted changes are not tested.
With RIG=FOLDER, they stay in FOLDER, and the next run continues with their packages and builds."""
import contextlib
import fcntl
import os
import pathlib
import sys
import tempfile

import first_steps
import other_systems
from rig import DEBIAN_11, DEBIAN_13, WITHOUT_APT, Rig

from case_runner import Results, choose

STAGES = {stage.__name__: (DEBIAN_13, stage) for stage in first_steps.ALL} | {
    f"{system.name}-{stage.__name__}": (system, stage) for system in (DEBIAN_11, WITHOUT_APT) for stage in other_systems.ALL
    if system == DEBIAN_11 or stage not in other_systems.ONLY_ON_DEBIAN_11}


def prepare(stack, folder, system):
    folder.mkdir(exist_ok=True)
    fcntl.flock(stack.enter_context(open(folder / "lock", "w")), fcntl.LOCK_EX)
    rig = Rig(folder, system)
    rig.create()
    rig.inherit_configuration()
    rig.check_out()
    return rig


def main():
    chosen, results, rigs = choose(STAGES), Results(), {}
    if os.geteuid():
        sys.exit("the test of a first machine needs root")
    os.umask(0o022)
    with contextlib.ExitStack() as stack:
        name = os.environ.get("RIG") or stack.enter_context(tempfile.TemporaryDirectory(prefix="rig-", dir="/var/tmp"))
        folder = pathlib.Path(name).resolve()
        folder.mkdir(0o700, parents=True, exist_ok=True)
        if folder.stat().st_uid or folder.stat().st_mode & 0o077:
            sys.exit(f"RIG={folder}: it will hold setuid programs; use a new folder, or one that only root can enter")
        for name in chosen:
            system, stage = STAGES[name]
            if system not in rigs:
                rigs[system] = prepare(stack, folder / system.name, system)
            results.run(stage, rigs[system], name=name)
    return results.finish()


sys.exit(main())
