#!/usr/bin/env python3
"""`vm clone --boot` of cocoon-qemu, and the guest that extends its file system."""
import contextlib
import hashlib
import json
import os
import pathlib
import signal
import subprocess
import sys

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import plain_images
import qemu_bundles
from cluster import enter_namespace, wait
from qemu_runtime import (MIB, PATIENCE, address, boot, clear, folder, is_intact, main, nearly_full, processes, released, says,
                          set_up, shell, snapshots)
from qemu_sharing import MAPPED, change, form, has, layered
from scenario import expect

GIB = 1024 * MIB


def size(host, vm):
    """(vCPUs, memory in units of 512 MiB, GiB of the file system with its tables), as the guest sees them."""
    cpus, memory, blocks = shell(host, vm, "nproc; awk '/MemTotal/ {print $2}' /proc/meminfo; stat -fc %b /").split()
    return int(cpus), round(int(memory) / (512 << 10)), round(int(blocks) * 4096 / GIB / 0.984)


def digests(directory):
    """Returns the digests of a snapshot's disk files, without the hashes that only a push reads."""
    found = {}
    for path in directory.glob("cow.raw*"):
        if not path.name.endswith("hashes"):
            archive = subprocess.check_output(["tar", "--sparse", "--mtime=@0", "--owner=0", "--group=0", "--mode=0", "-cC", directory, path.name])
            found[path.name] = hashlib.sha256(archive).hexdigest()
    return found


def boot_copy(host, snapshot, *flags, vm="copy"):
    host.cocoon("vm", "clone", "--boot", "--name", vm, *flags, snapshot)


def expect_files_of_main(host, vm="copy"):
    expect(f"the file of {vm}, and its files in memory", shell(host, vm, "md5sum /data; ls /dev/shm"), host.ask("main", "md5sum", "/data"))


def cut_power(host, vm):
    os.kill(host.record(vm)["pid"], signal.SIGKILL)
    wait("stale", PATIENCE, lambda: host.record(vm).get("stale"))


def expect_sound_disk(host, vm):
    """The VM must be stopped, and have a flat disk."""
    subprocess.run(["e2fsck", "-pE", "journal_only", folder(host, vm) / "cow.raw"], capture_output=True, check=False)
    done = subprocess.run(["e2fsck", "-fn", folder(host, vm) / "cow.raw"], capture_output=True, text=True, check=False)
    expect(f"the status of e2fsck ({done.stdout[-2000:]})", done.returncode, 0)


def doubles_a_guest_which_then_hibernates_and_forks(one, _two):
    one.cocoon("snapshot", "save", "--name", "small", "main")
    before = digests(snapshots(one)["small"])
    boot_copy(one, "small", "--cpu", "4", "--memory", "1G", "--storage", "20G")
    expect("sizes", (size(one, "main"), size(one, "copy")), ((2, 1, 10), (4, 2, 20)))
    expect_files_of_main(one)
    expect("its name", one.ask("copy", "hostname"), "copy")
    stamp = change(one, "copy")
    one.cocoon("vm", "hibernate", "--share", "--name", "large", "copy")
    one.cocoon("vm", "restore", *MAPPED, "copy", "large")
    one.cocoon("vm", "clone", *MAPPED, "--name", "fork", "large")
    for vm in ("copy", "fork"):
        has(one, stamp, vm)
        expect(f"the size of {vm}", size(one, vm), (4, 2, 20))
    expect("the first snapshot", digests(snapshots(one)["small"]), before)
    is_intact(one)


def boots_with_its_own_mac_at_the_same_address(one, _two):
    """The guests' firewall drops what comes from another MAC."""
    one.cocoon("snapshot", "save", "--name", "first", "main")
    boot_copy(one, "first")
    set_up(one, "copy")
    shell(one, "copy", "sync")
    before = address(one, "copy")
    one.cocoon("vm", "hibernate", "--name", "second", "copy")
    one.cocoon("vm", "rm", "--force", "copy")
    boot_copy(one, "second")
    expect("its address and MAC", (address(one, "copy"), one.ask("copy", "cat", "/sys/class/net/eth0/address")),
           (before, one.record("copy")["network_configs"][0]["mac"]))


def leaves_a_layered_snapshot_and_its_guests_unchanged(one, _two):
    one.cocoon("snapshot", "save", "--share", "--name", "base", "main")
    one.cocoon("vm", "clone", *MAPPED, "--name", "fork", "base")
    inherited, stamp = shell(one, "fork", "md5sum /data"), change(one)
    one.cocoon("snapshot", "save", "--share", "--name", "delta", "main")
    expect("whether its disk is layered", "cow.raw" in layered(one, "delta"), True)
    before = digests(snapshots(one)["delta"])
    for flags, is_overlay, gib in (((), True, 10), (("--storage", "11G"), False, 11)):
        boot_copy(one, "delta", *MAPPED, *flags)
        expect_files_of_main(one)
        expect("its form and size", (form(one, "copy"), size(one, "copy")), ((False, is_overlay), (2, 1, gib)))
        own = change(one, "copy")
        one.cocoon("vm", "hibernate", "--share", "--name", "own", "copy")
        one.cocoon("vm", "restore", *MAPPED, "copy", "own")
        has(one, own, "copy")
        one.cocoon("vm", "rm", "--force", "copy")
        one.cocoon("snapshot", "rm", "own")
    expect("the snapshot", digests(snapshots(one)["delta"]), before)
    has(one, stamp)
    is_intact(one, "fork")
    expect("the fork's file", shell(one, "fork", "md5sum /data"), inherited)
    clear([one])


def replays_the_journal_of_a_full_disk(one, _two):
    shell(one, "main", "mkdir /many; for n in $(seq 50); do echo $n > /many/$n; done; sync /many/* /many; "
                       "for n in 8G 1G 512M 256M 128M 64M 32M 16M 8M 4M 2M 1M; do fallocate -l $n /fill-$n; done; "
                       "cat /dev/urandom > /rest; sync /rest; true")
    expect("free blocks", one.ask("main", "stat", "-fc", "%a", "/"), "0")
    one.cocoon("snapshot", "save", "--name", "unsynced", "main")
    boot_copy(one, "unsynced", "--storage", "12G")
    says(one.ask("copy", "dmesg"), "recovery complete")
    expect("the files", shell(one, "copy", "cat /many/* | sort -n").split(), [str(n) for n in range(1, 51)])
    shell(one, "copy", "fallocate -l 1800M /more; sync")
    cut_power(one, "copy")
    expect_sound_disk(one, "copy")
    clear([one])


def boots_without_a_free_inode(one, _two):
    def use_all_inodes():
        shell(one, "small", "mkdir -p /many; cd /many; seq 40000 | xargs touch 2> /dev/null; sync")
        expect("free inodes", one.ask("small", "stat", "-fc", "%d", "/"), "0")
    one.env["COCOON_QEMU_TEST"] = "small-disk"
    one.cocoon("vm", "run", "--name", "small", "--memory", "512M", "--storage", "512M", "busybox")
    shell(one, "small", "echo kept > /file")
    use_all_inodes()
    for _ in range(2):  # each boot keeps inodes for the next
        cut_power(one, "small")
        one.cocoon("vm", "start", "small")
        expect("the file after a crash", shell(one, "small", "cat /file; touch /many/a /many/b 2> /dev/null; sync"), "kept")
    one.ask("small", "/.cocoon/cocoon-guest", "sync")
    one.cocoon("vm", "hibernate", "--name", "full", "small")
    boot_copy(one, "full")
    expect("the file after a reboot, and a new one", shell(one, "copy", "rm /many/1 /many/2; echo new > /new; cat /file /new"), "kept\nnew")
    del one.env["COCOON_QEMU_TEST"]
    clear([one], kept="main")


def a_hibernate_tells_whether_the_disk_was_frozen(one, _two):
    def is_frozen_when_hibernated(vm):
        one.cocoon("vm", "hibernate", "--name", "stopped", vm)
        is_frozen = json.loads(one.cocoon("snapshot", "inspect", "stopped")).get("disk_frozen", False)
        one.cocoon("vm", "restore", *(MAPPED if vm == "fork" else ()), vm, "stopped")
        one.cocoon("snapshot", "rm", "stopped")
        return is_frozen
    one.cocoon("snapshot", "save", "--name", "base", "main")
    one.cocoon("vm", "clone", *MAPPED, "--name", "fork", "base")
    for vm, is_overlay in (("main", False), ("fork", True)):
        expect(f"whether {vm} has an overlay", form(one, vm)[1], is_overlay)
        one.ask(vm, "sync")
        seen = [is_frozen_when_hibernated(vm)]
        one.ask(vm, "/.cocoon/cocoon-guest", "sync")
        seen.append(is_frozen_when_hibernated(vm))
        set_up(one, vm)
        one.ask(vm, "touch", "/thawed")
        expect(f"{vm} after a sync, a freeze, and a write", [*seen, is_frozen_when_hibernated(vm)], [False, True, False])
    clear([one])


def no_write_succeeds_between_the_sync_and_the_save(one, _two):
    def last_write(vm):
        return int(one.ask(vm, "cat", "/dev/shm/last"))
    shell(one, "main", "(n=0; while :; do n=$((n + 1)); echo $n >> /log; echo $n > /dev/shm/next; mv /dev/shm/next /dev/shm/last; done) > /dev/null 2>&1 &")
    wait("the first write", PATIENCE, lambda: last_write("main"))
    for _ in range(2):  # the node repeats it for each attempt to save
        one.ask("main", "/.cocoon/cocoon-guest", "sync")
    one.cocoon("snapshot", "save", "--name", "synced", "main")
    one.cocoon("vm", "clone", "--name", "resumed", "synced")
    last = last_write("resumed")
    set_up(one, "resumed")
    one.ask("resumed", "timeout", "10", "touch", "/thawed")
    one.cocoon("vm", "rm", "--force", "resumed")
    wait("the guest that was not stopped writes again", PATIENCE, lambda: last_write("main") > last + 10, 1)
    one.cocoon("vm", "rm", "--force", "main")
    boot_copy(one, "synced")
    expect(f"whether write {last} is on the disk", int(one.ask("copy", "tail", "-n1", "/log")) >= last, True)


def grows_to_the_largest_disk_through_power_cuts(one, _two):
    def has_data_beyond(gib):
        with disk.open("rb") as file, contextlib.suppress(OSError):
            return os.lseek(file.fileno(), gib * GIB, os.SEEK_DATA)
        return False
    one.cocoon("snapshot", "save", "--name", "small", "main")
    boot_copy(one, "small", "--storage", "1T")
    disk = folder(one, "copy") / "cow.raw"
    for gib in (10, 60, 300, 700):
        pid = one.record("copy")["pid"]
        wait(f"the file system reaches {gib} GiB", PATIENCE, lambda gib=gib: has_data_beyond(gib), 0.001)
        os.kill(pid, signal.SIGSTOP)
        cut_power(one, "copy")
        expect("whether the cut came too late", has_data_beyond(1000), False)
        one.cocoon("vm", "start", "copy")
    expect("size", size(one, "copy"), (2, 1, 1024))
    expect_files_of_main(one)
    shell(one, "copy", "fallocate -l 900G /large; sync")
    expect("whether the disk is still sparse", disk.stat().st_blocks * 512 < 300 * MIB, True)
    cut_power(one, "copy")
    expect_sound_disk(one, "copy")


def boots_and_says_so_if_it_cannot_extend(one, _two):
    shell(one, "main", "echo test > /sys/fs/ext4/vdb/trigger_fs_error; sync")  # ext4 does not resize a file system with errors
    one.cocoon("snapshot", "save", "--name", "damaged", "main")
    boot_copy(one, "damaged", "--storage", "20G")
    expect_files_of_main(one)
    expect("size", size(one, "copy"), (2, 1, 10))
    for log in (one.ask("copy", "dmesg"), one.cocoon("vm", "logs", "copy")):
        says(log, "cocoon-guest: extend the file system to the size of its disk: Operation not permitted")
    clear([one])


def needs_neither_the_platform_nor_the_memory(one, _two):
    one.cocoon("snapshot", "save", "--name", "stranded", "main")
    files = snapshots(one)["stranded"]
    machine = json.loads((files / "machine.json").read_text())
    (files / "machine.json").write_text(json.dumps(machine | {"machine": "pc-q35-99.0", "devices": 99}))
    says(one.refusal("vm", "clone", "--name", "copy", "stranded"), "the snapshot is kept")
    (files / "memory-ranges").unlink()
    boot_copy(one, "stranded")
    expect_files_of_main(one)
    one.cocoon("snapshot", "save", "--name", "rescued", "copy")
    expect("the new snapshot's machine", json.loads((snapshots(one)["rescued"] / "machine.json").read_text()), machine)


def refuses_before_it_creates_anything(one, _two):
    def refuses(host, message, *flags):
        says(host.refusal("vm", "clone", "--name", "copy", *flags, "saved"), message)
        expect("what is left", (host.vms(), len(list((host.root / "run/qemu").iterdir())), len(processes(host, "qemu"))), (["main"], 1, 1))
    clear([one])
    one.cocoon("vm", "run", "--name", "main", "--memory", "512M", "--storage", "11G", "busybox")
    one.cocoon("snapshot", "save", "--name", "saved", "main")
    refuses(one, "a disk cannot shrink", "--boot", "--storage", "11263M")
    refuses(one, "at most 255 vCPUs, 512G of memory, 1T of storage", "--boot", "--storage", "1048577M")
    refuses(one, "at most 255 vCPUs", "--boot", "--cpu", "256")
    refuses(one, "--cpu must be at least 1", "--boot", "--cpu", "0")
    refuses(one, "--memory must be at least 512M", "--boot", "--memory", "0")
    refuses(one, "need --boot", "--memory", "1G")
    clear([one])
    with nearly_full(one) as host:
        host.cocoon("vm", "hibernate", "--name", "saved", "main")
        says(host.refusal("vm", "clone", "--boot", "--share", "--storage", "20G", "--name", "copy", "saved"), "No space left on device")
        expect("what is left", (host.vms(), len(list((host.root / "run/qemu").iterdir()))), (["main"], 1))
        host.cocoon("vm", "restore", "main", "saved")
        is_intact(host)


def gives_a_guest_of_0_6_more_memory_but_no_more_storage(one, two):
    old = released(two, "0.6.0")
    old.build = pathlib.Path(old.sim).parent
    tar = old.prepare(plain_images.busybox(two.root.parent / "old-layout"))
    expect("import", old.run("image", "import", "busybox", input=tar).stderr, b"")
    boot(old)
    old.cocoon("snapshot", "save", "--name", "old", "main")
    says(two.refusal("vm", "clone", "--boot", "--storage", "20G", "--name", "copy", "old"), "cannot extend its file system")
    boot_copy(two, "old", "--cpu", "1", "--memory", "1G")
    expect_files_of_main(two)
    expect("size", size(two, "copy"), (1, 2, 10))
    clear([two])
    is_intact(one)


if __name__ == "__main__":
    qemu_bundles.debian()
    enter_namespace()
    sys.exit(main([doubles_a_guest_which_then_hibernates_and_forks, boots_with_its_own_mac_at_the_same_address,
                   leaves_a_layered_snapshot_and_its_guests_unchanged,
                   replays_the_journal_of_a_full_disk, no_write_succeeds_between_the_sync_and_the_save,
                   boots_without_a_free_inode, a_hibernate_tells_whether_the_disk_was_frozen,
                   grows_to_the_largest_disk_through_power_cuts,
                   boots_and_says_so_if_it_cannot_extend, needs_neither_the_platform_nor_the_memory,
                   refuses_before_it_creates_anything, gives_a_guest_of_0_6_more_memory_but_no_more_storage]))
