#!/usr/bin/env python3
"""usage: test/local/up_test.py BUILD [STAGE...]

Runs `make up` and `make down` with real VMs. Downloads and the build come first; all else happens in namespaces that have
no route to this machine's network. After a failure the servers' logs are in BUILD/up-test-logs."""
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time

import e2b_sdks
import stages
import upgrade
from machine import Machine, create_outside

from bench import BASELINE
from cluster import REPO, Mismatch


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
    if "ten_claims" in names:
        upgrade.fill_cache(BASELINE)
    if "from_0_4" in names:
        upgrade.fill_cache("0.4.0")
    if "from_0_5" in names:
        upgrade.fill_cache("0.5.0", wants_e2b=True)
    if "from_0_6" in names:
        upgrade.fill_cache("0.6.0")


def run(build, chosen):
    passed = 0
    with create_outside(), tempfile.TemporaryDirectory(prefix="up-", dir="/var/tmp") as folder:
        os.chmod(folder, 0o755)
        machine = Machine(pathlib.Path(folder), build)
        try:
            machine.boot()
            for stage in chosen:
                begun = time.monotonic()
                stage(machine)
                passed += 1
                print(f"ok   {stage.__name__}: {stage.__doc__} ({time.monotonic() - begun:.0f} s)", flush=True)
        except (Mismatch, subprocess.SubprocessError) as error:
            print(f"FAIL {chosen[passed].__name__}: {error}")
            if (machine.data / "logs").exists():
                print("logs:", shutil.copytree(machine.data / "logs", machine.build / "up-test-logs", dirs_exist_ok=True))
        finally:
            machine.power_off()
            machine.cleanup.close()
    print(f"up-test: {passed} passed, {int(passed < len(chosen))} failed")
    return int(passed < len(chosen))


def main():
    known = {stage.__name__: stage for stage in stages.ALL + stages.ON_REQUEST}
    if len(sys.argv) < 2 or set(sys.argv[2:]) - set(known) or os.geteuid():
        sys.exit(f"{__doc__}\nIt needs root. Stages: {' '.join(known)}")
    names = sys.argv[2:] or [stage.__name__ for stage in stages.ALL]
    if not os.environ.get("UP_TEST_NAMESPACE"):
        fill_caches(sys.argv[1], names)
        os.execvpe("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv],
                   dict(os.environ, UP_TEST_NAMESPACE="1"))
    os.umask(0o022)
    return run(sys.argv[1], [known[name] for name in names])


sys.exit(main())
