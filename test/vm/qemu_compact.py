#!/usr/bin/env python3
"""`vm compact` of cocoon-qemu on real guests: a base loses only what nothing can read."""
import json
import os
import pathlib
import shutil
import subprocess
import sys

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import qemu_bundles
from case_runner import Skipped
from cluster import enter_namespace, wait
from host import QemuHost
from qemu_runtime import MIB, PATIENCE, boot, bundled, clear, folder, interrupted, is_intact, main, shell, snapshots, traced
from qemu_sharing import MAPPED, crash, forcing_new_bases, form
from scenario import expect
from small_disk import small_disk

BASES = ("memory.base", "cow.base")
FILES = "/dev/shm/kept /kept /dev/shm/changed /changed"


def write(host, name):
    """Writes 40 MiB to the guest's memory and to its disk. An existing file is overwritten in place."""
    shell(host, "main", f"""head -c {MIB} /dev/urandom > /dev/shm/part
        for file in /dev/shm/{name} /{name}; do for i in $(seq 40); do cat /dev/shm/part; done | dd of=$file bs=1M conv=notrunc,fsync; done""")


def checksums(host, vm="main", files=FILES):
    return shell(host, vm, f"echo 1 > /proc/sys/vm/drop_caches; md5sum {files}")


def outgrow_bases(host):
    """Leaves the snapshot `first`, which has the same bases. Returns the checksums of its files."""
    write(host, "kept")
    write(host, "changed")
    first = checksums(host)
    host.cocoon("snapshot", "save", "--share", "--name", "first", "main")
    write(host, "changed")
    return first


def base_mib(host):
    return [(folder(host) / name).stat().st_blocks * 512 // MIB for name in BASES]


def compact(host):
    """Compacts the VM, and returns how many MiB each base has lost."""
    before = base_mib(host)
    host.cocoon("vm", "compact", "main")
    return [old - new for old, new in zip(before, base_mib(host), strict=True)]


def expect_saved(host, wanted):
    host.cocoon("snapshot", "save", "--name", "last", "main")
    host.cocoon("vm", "clone", "--name", "check", "last")
    expect("the guest, and its next snapshot", (checksums(host), checksums(host, "check")), (wanted, wanted))
    is_intact(host, "check")


def frees(host):
    outgrow_bases(host)
    wanted = checksums(host)
    used = json.loads(host.cocoon("vm", "compact", "main"))["used_base_bytes"] // MIB
    expect(f"{used} MiB of shared bases with {base_mib(host)} are in use", 80 <= used <= sum(base_mib(host)) - 75, True)
    host.cocoon("snapshot", "rm", "first")
    freed = compact(host)
    expect(f"{freed} MiB are freed", min(freed) >= 38, True)
    expect_saved(host, wanted)
    shell(host, "main", "rm /kept; sync; echo > /other; sync")
    host.cocoon("snapshot", "rm", "last")
    wait("the deleted file is freed", PATIENCE, lambda: compact(host) and base_mib(host)[1] < 10)
    on_disk = checksums(host, files="/changed /data")
    crash(host)
    host.cocoon("vm", "start", "main")
    expect("the disk after a cold boot", checksums(host, files="/changed /data"), on_disk)


def frees_what_a_guest_has_overwritten_or_deleted(one, _two):
    frees(one)
    clear([one])


def frees_it_on_the_bundle(one, _two):
    clear([one])
    with bundled(one) as host:
        boot(host)
        frees(host)
        clear([host])


def keeps_a_base_that_anything_else_can_read(one, _two):
    first = outgrow_bases(one)
    expect("freed beside a snapshot", compact(one), [0, 0])
    one.cocoon("vm", "clone", *MAPPED, "--name", "fork", "first")
    files = snapshots(one)["first"]
    with open(files / "memory-ranges", "rb"), open(files / "cow.raw", "rb"):
        one.cocoon("snapshot", "rm", "first")
        expect("freed beside a fork", compact(one), [0, 0])
        # The fork takes the link of a new base, but its request to map that is lost.
        (folder(one, "fork") / "remap.sock").unlink()
        forcing_new_bases(one).cocoon("snapshot", "save", "--share", "--name", "failed", "fork")
        expect("links", [(folder(one) / name).stat().st_nlink for name in BASES], [1, 1])
        expect("freed beside a reader", compact(one), [0, 0])
    expect("memory freed beside a fork that still maps it", compact(one)[0], 0)
    expect("the fork", checksums(one, "fork"), first)
    one.cocoon("vm", "rm", "--force", "fork")
    expect("memory freed in the end", compact(one)[0] >= 38, True)
    clear([one])


def survives_a_compaction_that_is_killed(one, _two):
    outgrow_bases(one)
    one.cocoon("snapshot", "rm", "first")
    done = traced(one, ["--trace=fallocate,fsync"], "vm", "compact", "main")
    calls = [line.split("(")[0] + " " + os.path.basename(line.split(">")[0]) for line in done.stderr.splitlines() if "/cow." in line]
    expect("the overlay is synced before its base changes", calls[:2], ["fsync cow.qcow2", "fallocate cow.base"])
    shell(one, "main", "for file in /dev/shm/kept /kept; do dd if=/dev/shm/changed of=$file bs=1M conv=notrunc,fsync; done")
    wanted = checksums(one)
    for _ in interrupted(one, "fallocate", "signal=KILL", "vm", "compact", "main", step=5):
        is_intact(one)
    expect("its form", form(one), (True, True))
    expect_saved(one, wanted)
    clear([one])


def takes_no_space_for_rewrites_on_btrfs(one, _two):
    def rewrite(passes):
        """Each pass leaves a part of the one before, which would keep that pass's whole extent. Returns the free MiB."""
        shell(host, "main", f"for i in {passes}; do dd if=/dev/shm/source of=/file bs=1M seek=$i count=$((32 - i)) conv=notrunc,fsync; done")
        subprocess.run(["sync", "-f", directory], check=True)
        return shutil.disk_usage(directory).free // MIB
    if not os.access("/dev/loop-control", os.W_OK):
        raise Skipped("a file system of its own needs root and loop devices")
    with small_disk(one.root.parent / "btrfs", 2048, file_system="btrfs") as directory:
        host = QemuHost(directory, 3, one.build)
        try:
            expect("import", host.run("image", "import", "busybox", input=one.tar).stderr, b"")
            boot(host)
            shell(host, "main", "for i in $(seq 34); do cat /data; done > /dev/shm/source")
            for form_of_disk in ("flat", "overlay"):
                taken = rewrite("0") - rewrite("1 2 3 4")
                expect(f"rewrites of a {form_of_disk} disk take {taken} MiB", taken <= 8, True)
                host.cocoon("vm", "hibernate", "--name", form_of_disk, "main")
                host.cocoon("vm", "restore", *MAPPED, "main", form_of_disk)
                host.cocoon("snapshot", "rm", form_of_disk)
            is_intact(host)
        finally:
            clear([host])


if __name__ == "__main__":
    qemu_bundles.debian()
    enter_namespace()
    sys.exit(main([frees_what_a_guest_has_overwritten_or_deleted, frees_it_on_the_bundle, keeps_a_base_that_anything_else_can_read,
                   survives_a_compaction_that_is_killed, takes_no_space_for_rewrites_on_btrfs]))
