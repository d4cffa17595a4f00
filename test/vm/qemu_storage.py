#!/usr/bin/env python3
"""A guest of cocoon-qemu can use all of its storage, and sees no error of its host's disk.

FULL_SIZE=1 adds the cases with a disk of 10 GiB, each of which writes 26 to 96 GiB."""
import contextlib
import json
import os
import pathlib
import socket
import sys

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import qemu_bundles
from case_runner import Skipped
from cluster import enter_namespace, wait
from host_disk_faults import age, excess, failing_writes, is_frozen, top_in
from qemu_runtime import (MIB, PATIENCE, boot, bundled, clear, executes, folder, is_intact, main, nearly_full, running, says, session, shell,
                          snapshots)
from scenario import expect
from small_disk import leave_free

MAPPED = ("--share", "--restore-mode", "mmap")
SMALL, SLACK, MEMORY = 512 * MIB, 256 * MIB, 512 * MIB
CASES = []


def on_both_versions(function, **variables):
    """The function gets a host whose guest has just booted."""
    def run(host):
        clear([host])
        boot(host)
        function(host)
        clear([host])

    def on_the_distribution(one, _two):
        run(running(one, one.sim, **variables))

    def on_the_bundle(one, _two):
        with bundled(running(one, one.sim, **variables)) as host:
            run(host)
    for check in (on_the_distribution, on_the_bundle):
        check.__name__ = f"{function.__name__}_{check.__name__}"
        CASES.append(check)
    return function


def with_a_small_disk(function):
    return on_both_versions(function, COCOON_QEMU_TEST="small-disk")


def resume(host):
    """Leaves the guest on an overlay."""
    host.cocoon("vm", "hibernate", "--name", "saved", "main")
    host.cocoon("vm", "restore", *MAPPED, "main", "saved")
    host.run("snapshot", "rm", "saved")
    return folder(host) / "cow.qcow2"


def allocated(path):
    return path.stat().st_blocks * 512


def used(host):
    return int(shell(host, "main", "df -k / | tail -n1").split()[2]) * 1024


def has_seen_no_error(host, vm="main"):
    expect("errors in the guest's log", shell(host, vm, "dmesg | grep -E 'I/O error|EXT4-fs error|filesystem read-only' || true"), "")
    is_intact(host, vm)


def stop_of(host):
    return json.loads(host.cocoon("vm", "check", "main"))["stopped_by"]


def write_large(host, name, mib):
    """With direct I/O, in requests of 1 MiB."""
    shell(host, "main", f"""set -e; [ -e /dev/shm/chunk ] || for i in $(seq 21); do cat /dev/shm/data; done > /dev/shm/chunk
        for at in $(seq 0 20 {mib - 1}); do dd if=/dev/shm/chunk of={name} bs=1M count=20 seek=$at oflag=direct conv=notrunc 2>&1; done; sync""")


def has_large(host, vm, name, mib, step=20):
    shell(host, vm, f"""set -e; wanted=$(head -c {20 * MIB} /dev/shm/chunk | md5sum)
        for at in $(seq 0 {step} {mib - 1}); do [ "$(dd if={name} bs=1M count=20 skip=$at iflag=direct | md5sum)" = "$wanted" ]; done""")


def allocates_what_the_guest_has(host, overlay):
    """The guest's file system does not count its journal and inodes as used, so the limit allows for them."""
    most = used(host) + (used(host) + overlay.stat().st_size) // 100 + 48 * MIB
    wait(f"the overlay has at most {most // MIB} MiB", PATIENCE, lambda: allocated(overlay) <= most)
    print(f"     the guest has {used(host) // MIB} MiB; its overlay has {allocated(overlay) // MIB} MiB, and is {overlay.stat().st_size // MIB} MiB long",
          flush=True)


@with_a_small_disk
def fills_a_fragmented_disk(host):
    def write_small(prefix, mib):
        """Each file has 64 KiB, and begins with its number."""
        shell(host, "main", f"""set -e; mkdir /{prefix}; awk 'BEGIN {{
            for (text = "{prefix}"; length(text) < 65536;) text = text text
            for (i = 0; i < {mib * 16}; i++) {{ name = "/{prefix}/" i; printf "%s", substr(i text, 1, 65536) > name; close(name) }}
        }}'; sync; [ $(stat -c %s /{prefix}/* | grep -cx 65536) = {mib * 16} ]""")

    def digest(vm):
        return shell(host, vm, "echo 1 > /proc/sys/vm/drop_caches; cat /first/* /second/* /large | md5sum")
    overlay = resume(host)
    write_small("first", 260)
    shell(host, "main", "rm /first/*[02468]; sync")
    allocates_what_the_guest_has(host, overlay)
    write_large(host, "/large", 180)
    write_small("second", int(shell(host, "main", "df -k / | tail -n1").split()[3]) // 1024 - 2)
    expect("the overlay is longer than 17/16 of the disk", overlay.stat().st_size > SMALL * 17 // 16, True)
    allocates_what_the_guest_has(host, overlay)
    has_large(host, "main", "/large", 180)
    before = digest("main")
    host.cocoon("snapshot", "save", "--name", "full", "main")
    host.cocoon("vm", "clone", *MAPPED, "--name", "fork", "full")
    expect("the fork's files", digest("fork"), before)
    shell(host, "main", "rm -r /first /second /large; sync")
    allocates_what_the_guest_has(host, overlay)
    for vm in ("main", "fork"):
        has_seen_no_error(host, vm)


def rewrites_a_large_file_at_full_size(host):
    overlay = resume(host)
    for rounds in range(1, 11):
        shell(host, "main", "rm -f /large /rest; sync")
        write_large(host, "/large", 8000)
        if rounds >= 3:
            write_large(host, "/rest", rest := int(shell(host, "main", "df -k / | tail -n1").split()[3]) // 1024 // 20 * 20)
        allocates_what_the_guest_has(host, overlay)
        if is_long := rounds >= 3 and overlay.stat().st_size > 10240 * MIB * 17 // 16:
            break
    expect("the overlay is longer than 17/16 of the disk", is_long, True)
    resume(host)
    has_large(host, "main", "/large", 8000, step=400)
    has_large(host, "main", "/rest", rest, step=100)
    has_seen_no_error(host)


if os.environ.get("FULL_SIZE"):
    on_both_versions(rewrites_a_large_file_at_full_size)


@with_a_small_disk
def copies_and_exports_a_very_long_overlay(host):
    resume(host)
    host.cocoon("vm", "hibernate", "--name", "young", "main")
    age(snapshots(host)["young"] / "cow.raw.delta", 40 * SMALL)
    host.cocoon("vm", "restore", *MAPPED, "main", "young")
    write_large(host, "/large", 20)
    host.cocoon("snapshot", "save", "--name", "aged", "main")
    delta = snapshots(host)["aged"] / "cow.raw.delta"
    expect("the delta is long, and small", (delta.stat().st_size > 40 * SMALL, allocated(delta) < 48 * MIB), (True, True))
    expect("import", host.run("snapshot", "import", "--name", "flat", input=host.run("snapshot", "export", "aged").stdout).stderr, b"")
    for flags, snapshot in ((MAPPED, "aged"), ((), "aged"), ((), "flat")):
        host.cocoon("vm", "clone", *flags, "--name", "fork", snapshot)
        expect("the fork's disk is small", allocated(top_in(folder(host, "fork"))) < 48 * MIB, True)
        has_large(host, "fork", "/large", 20)
        has_seen_no_error(host, "fork")
        host.cocoon("vm", "rm", "--force", "fork")
    expect("what stops it", stop_of(host), "")


def outlasts(host, fault, stop):
    """The guest writes during the fault, and that write completes afterwards."""
    with session(host, "read go; cat /dev/shm/data /dev/shm/data > /written && sync /written; echo $?") as writer:
        with fault:
            writer.stdin.write(b"go\n")
            writer.stdin.flush()
            wait("the guest is stopped, or its write has ended", PATIENCE, lambda: not executes(host) or writer.poll() is not None)
            expect("the writer's exit status", writer.poll(), None)
            for _ in range(2):
                wait(f"a check reports {stop}", PATIENCE, lambda: stop_of(host) == stop)
                host.cocoon("vm", "unpause", "main")
        wait("the guest continues", PATIENCE, lambda: host.cocoon("vm", "unpause", "main") == "" and writer.poll() is not None)
        expect("the status of its write, and what stops it", (writer.stdout.read(), stop_of(host)), (b"0\n", ""))
    shell(host, "main", "echo 1 > /proc/sys/vm/drop_caches; cat /data /data | cmp - /written && rm /written")
    has_seen_no_error(host)


@with_a_small_disk
def waits_while_its_host_cannot_write(host):
    outlasts(host, failing_writes(top_in(folder(host))), "disk-error")
    host.cocoon("snapshot", "save", "--share", "--name", "rebased", "main")
    outlasts(host, failing_writes(folder(host) / "cow.qcow2"), "disk-error")
    outlasts(host, failing_writes(resume(host)), "disk-error")


@with_a_small_disk
def keeps_a_failed_write_over_a_hibernate(host):
    """The save fails if QEMU has tables that it cannot write. Either way the write must complete."""
    for _ in ("flat", "overlay"):
        shell(host, "main", """rm -f /dev/shm/status
            (sleep 3; cat /dev/shm/data /dev/shm/data > /written && sync /written; echo $? > /dev/shm/status) > /dev/null 2>&1 &""")
        with failing_writes(top_in(folder(host))):
            wait("a check reports the error", PATIENCE, lambda: stop_of(host) == "disk-error")
            is_saved = host.run("vm", "hibernate", "--name", "stopped", "main").returncode == 0
        print(f"     a hibernate during the fault {'succeeds' if is_saved else 'fails'}", flush=True)
        if is_saved:
            host.cocoon("vm", "restore", *MAPPED, "main", "stopped")
        else:
            host.cocoon("vm", "hibernate", "--name", "repaired", "main")
            host.cocoon("vm", "restore", *MAPPED, "main", "repaired")
        clear([host], kept="main")
        expect("the status of its write", shell(host, "main", "until [ -s /dev/shm/status ]; do sleep 0.2; done; cat /dev/shm/status"), "0")
        shell(host, "main", "echo 1 > /proc/sys/vm/drop_caches; cat /data /data | cmp - /written && rm /written && sync")
        expect("what stops it", stop_of(host), "")
        has_seen_no_error(host)


def tells_a_full_disk_from_an_error(one, _two):
    @contextlib.contextmanager
    def no_space(directory):
        leave_free(directory, 0)
        yield
        leave_free(directory, 200)
    if not os.access("/dev/loop-control", os.W_OK):
        raise Skipped("a small file system needs root and loop devices")
    with nearly_full(one) as host:
        outlasts(host, no_space(host.root.parent), "no-space")


CASES.append(tells_a_full_disk_from_an_error)


def hand_over(host, file):
    """QEMU then holds that file, as if it had created it."""
    with socket.socket(socket.AF_UNIX) as monitor, contextlib.chdir(folder(host)):
        monitor.connect("monitor.sock")
        lines = map(json.loads, monitor.makefile())
        monitor.sendall(b'{"execute":"qmp_capabilities","id":0}')
        next(line for line in lines if line.get("id") == 0)
        socket.send_fds(monitor, [b'{"execute":"getfd","arguments":{"fdname":"held"},"id":1}'], [file])
        expect("getfd", next(line for line in lines if line.get("id") == 1).get("return"), {})


def expect_frozen(host, is_so):
    expect("what stops it", stop_of(host), "frozen" if is_so else "")
    wait("the state of QEMU's threads", PATIENCE, lambda: is_frozen(host.record("main")["pid"]) == is_so)


@with_a_small_disk
def is_not_frozen_for_the_disks_that_it_has_left(host):
    """QEMU 7.2 closes the descriptors of a set only while its guest runs."""
    def held():
        files = pathlib.Path(f"/proc/{host.record('main')['pid']}/fd").iterdir()
        return sum({(each.st_dev, each.st_ino): each.st_blocks * 512 for each in map(os.stat, files)
                    if each.st_nlink == 0 and each.st_dev == folder(host).stat().st_dev}.values())
    for number in range(4):
        write_large(host, "/large", 400)
        host.cocoon("snapshot", "save", "--share", "--name", f"base-{number}", "main")
        host.cocoon("snapshot", "rm", f"base-{number}")
        expect("the new overlay is small", allocated(folder(host) / "cow.qcow2") < 48 * MIB, True)
        expect_frozen(host, False)
        expect("the bytes of the deleted files that QEMU holds", held(), 0)
    has_large(host, "main", "/large", 400, step=100)
    has_seen_no_error(host)


@with_a_small_disk
def is_thawed_without_its_mark(host):
    """A full disk may have prevented the creation of the file `frozen`."""
    for thaw in (stop_of, resume):
        with excess(top_in(folder(host)), 3 * SMALL):
            expect_frozen(host, True)
            (folder(host) / "frozen").unlink()
        thaw(host)
        has_seen_no_error(host)


@with_a_small_disk
def is_frozen_while_qemu_holds_too_much(host):
    overlay = resume(host)
    with excess(overlay, 2 * SMALL + SLACK - 16 * MIB):
        expect_frozen(host, False)
    with excess(overlay, 3 * SMALL + SLACK):
        expect_frozen(host, True)
        for words in (["vm", "unpause"], ["vm", "start"], ["snapshot", "save"]):
            says(host.refusal(*words, "main"), "it is frozen")
        says(host.refusal("vm", "hibernate", "main"), "more than three times")
        expect_frozen(host, True)
    expect_frozen(host, False)
    has_seen_no_error(host)
    for file, size in ((os.open(folder(host), os.O_TMPFILE | os.O_RDWR), SMALL), (os.memfd_create("held"), MEMORY)):
        hand_over(host, file)
        os.posix_fallocate(file, 0, 2 * size + SLACK + MIB)
        os.close(file)
        expect_frozen(host, True)
        resume(host)
        expect_frozen(host, False)
        has_seen_no_error(host)
    with excess(top_in(folder(host)), 3 * SMALL):
        expect_frozen(host, True)
        pid = host.record("main")["pid"]
        host.cocoon("vm", "rm", "--force", "main")
    expect("QEMU has ended", pathlib.Path(f"/proc/{pid}/exe").exists(), False)


if __name__ == "__main__":
    qemu_bundles.debian()
    enter_namespace()
    sys.exit(main(CASES))
