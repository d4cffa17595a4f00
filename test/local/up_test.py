#!/usr/bin/env python3
"""Runs `make up` and `make down` with real VMs. Downloads and the build come first; all else happens in namespaces that have
no route to this machine's network. After a failure the servers' logs are in build/release/up-test-logs."""
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

import e2b_sdks
import stages
import upgrade
from machine import Machine, create_outside

from case_runner import Results, choose
from cluster import REPO


def fill_caches(build, names):
    """With only what the stages of these names need."""
    sys.path.append(str(REPO / "packaging"))
    from local.build import missing_parts
    from local.data import Data
    with tempfile.TemporaryDirectory(dir="/var/tmp") as empty:
        missing_parts(Data(empty), build, "", bool({"e2b", "cells", "from_0_5"} & set(names)))
    if "cells" in names:
        e2b_sdks.sdk_folder("python")
    if "e2b" in names:
        subprocess.run([REPO / "hack/deps", "node"], check=True)
        e2b_sdks.sdk_folder("python")
        e2b_sdks.sdk_folder("node")
    if "cli" in names:
        subprocess.run(["make", "-s", f"{build}/cocoon-sim"], cwd=REPO, check=True)
    for minor in range(4, 9):
        stage, version = f"from_0_{minor}", f"0.{minor}.0"
        if stage in names:
            for needed in (version, *upgrade.stops_after(version)):
                upgrade.fill_cache(needed, wants_e2b=stage == "from_0_5")


def run(build, chosen):
    results = Results()
    with create_outside(), tempfile.TemporaryDirectory(prefix="up-", dir="/var/tmp") as folder:
        os.chmod(folder, 0o755)
        machine = Machine(pathlib.Path(folder), build)
        try:
            machine.boot()
            if not results.run_stages(chosen, machine) and (machine.data / "logs").exists():
                print("logs:", shutil.copytree(machine.data / "logs", machine.build / "up-test-logs", dirs_exist_ok=True))
        finally:
            machine.power_off()
            machine.cleanup.close()
    return results.finish()


def main():
    chosen, build = choose(stages.ALL, stages.ON_REQUEST), f"build/{os.environ.get('VARIANT') or 'release'}"
    if os.geteuid():
        sys.exit("the test of make up needs root")
    if not os.environ.get("UP_TEST_NAMESPACE"):
        fill_caches(build, [stage.__name__ for stage in chosen])
        os.execvpe("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv],
                   dict(os.environ, UP_TEST_NAMESPACE="1"))
    os.umask(0o022)
    return run(build, chosen)


sys.exit(main())
