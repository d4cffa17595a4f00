#!/usr/bin/env python3
"""Real guests under `make up`, on a small file system, fill, delete and rewrite their disks and memory. Meanwhile they are
paused, forked, checkpointed, rolled back, pulled, rebooted, edited, removed and brought back, also by several callers at once, and
the installation goes down and up. It needs root.

The seed fixes each choice, but not the timing. Each run has its own namespaces, so several can run side by side.

  ENDURANCE_SEEDS="7 8" MINUTES=30 test/run endurance # side by side; by default one new seed for ten minutes
  ENDURANCE_FILE_SYSTEM=btrfs test/run endurance      # or xfs; by default the host's data is on ext4

The host's free space varies from 4 GiB above its reserve to 48 MiB above it, and another program sometimes takes the
reserve. With an even seed, saves do not track writes. The short form does not fill its guests."""
import argparse
import os
import pathlib
import random
import shlex
import shutil
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path += [str(HERE.parent / "local"), str(HERE.parent / "cluster")]
from cluster import REPO, Mismatch  # noqa: E402
from guest import write_image  # noqa: E402
from machine import Machine, create_outside  # noqa: E402
from small_disk import FILE_SYSTEMS, small_disk  # noqa: E402

DISK_MIB = 40 << 10  # a file of the test takes what a step does not want free
BUILD = "build/release"
PREPARE = f"""import sys
from local import build, data
build.missing_parts(data.Data(sys.argv[1]), "{BUILD}", "an image")"""


def parse():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=random.randrange(1, 10**6), help="by default a new one")
    parser.add_argument("--minutes", type=float, default=10, help="only a last restart begins after this time (default: 10)")
    parser.add_argument("--short", action="store_true", help="one round of the main steps instead, with little data")
    parser.add_argument("--only", metavar="STEP,...", default="", help="these steps in turn, instead of random ones")
    parser.add_argument("--file-system", choices=FILE_SYSTEMS, default=os.environ.get("ENDURANCE_FILE_SYSTEM", "ext4"),
                        help="of the host's data (default: $ENDURANCE_FILE_SYSTEM, or ext4)")
    parser.add_argument("--tree", type=pathlib.Path, default=REPO, help="the checkout whose `make up` is tested")
    return parser.parse_args()


def fill_caches(tree):
    """Downloads and builds, since the machine has no network."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as empty:
        subprocess.run([sys.executable, "-B", "-c", PREPARE, empty], cwd=tree / "packaging", check=True, stdout=subprocess.DEVNULL)


def play(machine, options, image):
    """rounds.py runs on the machine, where the servers listen."""
    words = [HERE / "rounds.py", options.seed, "short" if options.short else options.minutes, options.only]
    machine.env["COCOON_QEMU_TEST"] = "small-disk"
    machine.env["COCOON_QEMU_TRACK_WRITES"] = "true" if options.seed % 2 else "false"
    machine.env.pop("VARIANT", None)
    machine.boot()
    machine.run(f"make -C {shlex.quote(str(options.tree))} up IMAGE={image}")
    with machine.start(f"""cd {shlex.quote(str(options.tree))}; eval "$(make -s env)"; export KUBECACHEDIR=/run/kubectl
                           exec python3 -Bu {shlex.join(map(str, words))}""") as rounds:
        for line in rounds.stdout:
            print(line, end="", flush=True)
    return rounds.returncode == 0


def run(options):
    has_passed = False
    with create_outside(), tempfile.TemporaryDirectory(prefix="up-", dir="/var/tmp") as name:
        folder = pathlib.Path(name)
        folder.chmod(0o755)
        with small_disk(folder / "disk", DISK_MIB, "discard", file_system=options.file_system) as disk:
            machine = Machine(disk, BUILD)
            try:
                has_passed = play(machine, options, write_image(folder))
            except (Mismatch, subprocess.SubprocessError) as error:
                print(f"FAIL seed {options.seed}, before its first step: {error}")
            finally:
                machine.power_off()
            if not has_passed and (machine.data / "logs").exists():
                print("logs:", shutil.copytree(machine.data / "logs", machine.build / f"endurance-logs/{options.seed}", dirs_exist_ok=True))
    print(f"endurance, seed {options.seed}: {int(has_passed)} passed, {int(not has_passed)} failed")
    return int(not has_passed)


def main():
    options = parse()
    options.tree = options.tree.resolve()
    if os.geteuid():
        sys.exit("the endurance test needs root")
    if not os.environ.get("UP_TEST_NAMESPACE"):
        fill_caches(options.tree)
        os.execvpe("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv], dict(os.environ, UP_TEST_NAMESPACE="1"))
    os.umask(0o022)
    return run(options)


sys.exit(main())
