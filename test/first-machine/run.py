#!/usr/bin/env python3
"""usage: [RIG=FOLDER] test/first-machine/run.py [STAGE...]

What a first user types, on the bare Debian 13 of rig.py, in a checkout of HEAD. Uncommitted changes are not tested.
With RIG, that system stays in FOLDER, and the next run continues with its packages and its build."""
import contextlib
import fcntl
import os
import pathlib
import subprocess
import sys
import tempfile
import time

import first_steps
from rig import Mismatch, Rig


def run_stage(stage, rig):
    begun = time.monotonic()
    try:
        stage(rig)
    except (Mismatch, subprocess.SubprocessError) as error:
        print(f"FAIL {stage.__name__}: {error}", flush=True)
        return False
    print(f"ok   {stage.__name__}: {stage.__doc__} ({time.monotonic() - begun:.0f} s)", flush=True)
    return True


def main():
    known = {stage.__name__: stage for stage in first_steps.ALL}
    if set(sys.argv[1:]) - set(known) or os.geteuid():
        sys.exit(f"{__doc__}\nIt needs root. Stages: {' '.join(known)}")
    os.umask(0o022)
    with contextlib.ExitStack() as stack:
        name = os.environ.get("RIG") or stack.enter_context(tempfile.TemporaryDirectory(prefix="rig-", dir="/var/tmp"))
        folder = pathlib.Path(name).resolve()
        folder.mkdir(0o700, parents=True, exist_ok=True)
        if folder.stat().st_uid or folder.stat().st_mode & 0o077:
            sys.exit(f"RIG={folder}: it will hold setuid programs; use a new folder, or one that only root can enter")
        fcntl.flock(stack.enter_context(open(folder / "lock", "w")), fcntl.LOCK_EX)
        rig = Rig(folder)
        rig.create()
        rig.inherit_configuration()
        rig.check_out()
        results = [run_stage(known[name], rig) for name in sys.argv[1:] or known]
    print(f"first-machine: {results.count(True)} passed, {results.count(False)} failed")
    return int(not all(results))


sys.exit(main())
