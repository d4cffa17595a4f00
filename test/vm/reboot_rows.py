"""A reboot tells the truth, on real VMs: no confirmed write is missing where `synced` is true, and it completes only once the
guest has booted.

SEED fixes the delays of the saves, and REBOOTS is their number."""
import collections
import os
import pathlib
import random
import sys

os.environ.setdefault("PATIENCE", "300")  # for an emulated boot on a busy machine
sys.path.extend(str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("cluster", "integration"))
from client_cases import PATIENCE, Tenant, expect, raised, wait
from client_tools import begin
from cocoon_sandbox import CommandLost, ConditionError, create
from qemu_client import Cluster, booted

import plain_images
from cases import run_suite
from cluster import enter_namespace
from old_releases import run_by

SEED = int(os.environ.get("SEED") or random.randrange(1, 10**6))
REBOOTS = int(os.environ.get("REBOOTS", "20"))
DELAY_SECONDS_MAX = 90
FREEZE_SECONDS = 30  # CG_FROZEN_MS
WRITER = 'n=$(tail -n1 /rows); while :; do n=$((n + 1)); echo $n >> /rows; echo $n; sleep 0.1; done'
# While the file `deaf` exists, no sync reaches the guest during a save. That save removes the file. A save whose name is
# taken fails at once and is repeated, so it is not delayed.
RUNTIME = """#!/bin/sh
case "$*" in
"vm hibernate "*--name*)
    name=$(echo "$*" | sed 's/.*--name[ =]\\([^ ]*\\).*/\\1/')
    {real} snapshot inspect "$name" > /dev/null 2>&1 && exec {real} "$@"
    touch {folder}/saving; echo >> {folder}/saves; sleep "$(cat {folder}/delay)"; {real} "$@"; code=$?
    rm -f {folder}/saving {folder}/deaf; exit $code;;
"vm exec "*" sync") [ -e {folder}/saving ] && [ -e {folder}/deaf ] && exec sleep {longest};;
esac
exec {real} "$@"
"""


class SlowRuntime:
    """cocoon-qemu, whose `vm hibernate` waits before it stops the guest."""

    def __init__(self, case):
        self.folder = case.cluster.dir / f"slow-{case.namespace}"
        self.folder.mkdir()
        self.path = self.folder / "cocoon-qemu"
        self.path.write_text(RUNTIME.format(folder=self.folder, real=case.cluster.build / "cocoon-qemu", longest=DELAY_SECONDS_MAX))
        self.path.chmod(0o755)
        self.delay(0)

    def delay(self, seconds):
        (self.folder / "delay").write_text(str(seconds))
        (self.folder / "saves").write_text("")

    def saves(self):
        return (self.folder / "saves").read_text().count("\n")


def reboot_while_writing(box):
    """Returns `synced`, after it has compared the disk with the rows that the guest had confirmed."""
    output = bytearray()
    box.shell("touch /rows", check=True)
    writer = begin(box, WRITER, on_stdout=output.extend, timeout=None)
    wait("ten rows", PATIENCE, lambda: output.count(b"\n") >= 10)
    synced = box.reboot(timeout=5 * PATIENCE).synced
    raised(CommandLost, "is not started again", writer.result, PATIENCE)
    confirmed, rows = int(output.split(b"\n")[-2]), box.read("/rows").split()
    print(f"     synced {synced}: {confirmed} rows confirmed, {len(rows)} on the disk", flush=True)
    if synced:
        expect("confirmed rows that are missing", sorted(set(range(1, confirmed + 1)) - set(map(int, rows))), [])
    else:
        box.write("/rows", "")
    return synced


def confirmed_rows_outlast_slow_saves(case):
    runtime, chance, results = SlowRuntime(case), random.Random(SEED), collections.Counter()
    with booted(case, VK_COCOON_BIN=str(runtime.path)) as (_, box):
        for number in range(1, REBOOTS + 1):
            runtime.delay(seconds := chance.randint(0, DELAY_SECONDS_MAX))
            print(f"     SEED={SEED}, reboot {number}, with a delay of {seconds} s", flush=True)
            results[reboot_while_writing(box)] += 1
            expect("whether the save was delayed", runtime.saves() > 0, True)
    print(f"     SEED={SEED}: synced was true {results[True]} times, and false {results[False]} times")
    expect("whether most reboots were synced", results[True] > results[False], True)


def guest_of_0_7_is_saved_again_if_it_has_thawed(case):
    runtime = SlowRuntime(case)
    node, user = case.add_node(VK_COCOON_BIN=str(runtime.path)), Tenant(case)
    with run_by(case, node, "0.7.0"):
        box = create(case.cluster.image_of(plain_images.busybox), cpu=1, memory="512Mi", spec={"nodePool": case.pool}, **user.access)
    with box:
        runtime.delay(FREEZE_SECONDS + 5)
        (runtime.folder / "deaf").touch()
        expect("synced, and the number of saves", (reboot_while_writing(box), runtime.saves()), (True, 2))


def guest_that_does_not_boot_resumes(case):
    """Process 1 powers off if it cannot read the image's description, which it reads only at a boot."""
    with booted(case) as (_, box):
        boot_id = box.read("/proc/sys/kernel/random/boot_id")
        box.shell("echo kept > /file; rm /.cocoon/image; mkdir /.cocoon/image", check=True)
        print("    ", error := raised(ConditionError, "the VM stopped before its guest responded", box.reboot))
        expect("the reason", error.reason, "NotBooted")
        expect("the guest, its file, and losses", (box.read("/proc/sys/kernel/random/boot_id"), box.read("/file"), case.losses()),
               (boot_id, b"kept\n", {}))


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([], [confirmed_rows_outlast_slow_saves, guest_of_0_7_is_saved_again_if_it_has_thawed,
                            guest_that_does_not_boot_resumes], cluster_class=Cluster))
