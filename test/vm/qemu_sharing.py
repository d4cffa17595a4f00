#!/usr/bin/env python3
"""Guests of cocoon-qemu that share a base: mapped memory, overlays and rebases.

strace kills a verb at each step."""
import contextlib
import fcntl
import io
import itertools
import json
import os
import pathlib
import signal
import subprocess
import sys
import tarfile
import tempfile

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import mapped_memory
import qemu_bundles
from case_runner import Skipped
from cluster import enter_namespace, wait
from host import QemuHost
from qemu_runtime import (MIB, PATIENCE, boot, bundled, clear, executes, folder, interrupted, is_intact,
                          kill_hibernate_before_its_guest_ends, main, nearly_full, processes, released, running, says, session, shell, snapshots, traced)
from scenario import expect
from small_disk import leave_free, small_disk

MAPPED = ("--share", "--restore-mode", "mmap")
CASES, COUNTER = [], itertools.count()


def case(function):
    """Each case starts with a guest that has just booted."""
    def check(one, two):
        function(one, two)
        clear([one, two])  # after a failure, the caller first prints the guests' consoles
    check.__name__ = function.__name__
    CASES.append(check)
    return check


def mapped_inodes(host, vm):
    lines = pathlib.Path(f"/proc/{host.record(vm)['pid']}/maps").read_text().splitlines()
    return {int(line.split()[4]) for line in lines if "/memory-ranges" in line}


def form(host, vm="main"):
    """(whether its memory is mapped, whether its disk is an overlay)"""
    return bool(mapped_inodes(host, vm)), not (folder(host, vm) / "cow.raw").exists()


def layered(host, snapshot):
    return sorted(path.stem for path in snapshots(host)[snapshot].glob("*.extents"))


def deleted_files(host, vm="main"):
    """What QEMU keeps on the disk although it has no name."""
    descriptors = pathlib.Path(f"/proc/{host.record(vm)['pid']}/fd").iterdir()
    return [os.readlink(one) for one in descriptors if str(host.root) in os.readlink(one) and one.stat().st_nlink == 0]


def change(host, vm="main"):
    """Writes new files to the memory and the disk, which is_intact then expects. Returns what /data starts with."""
    stamp = f"change {next(COUNTER)}"
    shell(host, vm, f"(echo {stamp}; head -c 300000 /dev/urandom) | tee /dev/shm/data > /data; md5sum /dev/shm/data /data > /dev/shm/sums; sync")
    return stamp


def has(host, stamp, vm="main"):
    is_intact(host, vm)
    expect("the last change", shell(host, vm, "head -n1 /data").strip(), stamp)


def forcing_new_bases(host):
    return running(host, host.sim, COCOON_QEMU_TEST="new-base")


def crash(host):
    os.kill(host.record("main")["pid"], signal.SIGKILL)
    wait("stale", PATIENCE, lambda: host.record("main").get("stale"))


def forks_and_resumes(host):
    host.cocoon("snapshot", "save", "--share", "--name", "first", "main")
    host.cocoon("vm", "clone", *MAPPED, "--name", "fork", "first")
    base = {(snapshots(host)["first"] / "memory-ranges").stat().st_ino}
    expect("what both map", (mapped_inodes(host, "main"), mapped_inodes(host, "fork")), (base, base))
    expect("one base of the disk", os.path.samefile(folder(host) / "cow.base", folder(host, "fork") / "cow.base"), True)
    wait("the source has freed its own copy", PATIENCE, lambda: os.stat(f"/proc/{host.record('main')['pid']}/fd/3").st_blocks == 0)
    host.cocoon("snapshot", "rm", "first")
    stamps = {vm: change(host, vm) for vm in ("main", "fork")}
    host.cocoon("snapshot", "save", "--share", "--name", "second", "main")
    host.cocoon("vm", "hibernate", "--name", "paused", "fork")
    for name in ("second", "paused"):
        expect(f"layered files of {name}", layered(host, name), ["cow.raw", "memory-ranges"])
        own = sum(path.stat().st_blocks * 512 for path in snapshots(host)[name].glob("*.delta"))
        expect(f"{name} has {own // MIB} MiB of its own", own < 40 * MIB, True)
    host.cocoon("vm", "restore", *MAPPED, "fork", "paused")
    has(host, stamps["fork"], "fork")
    host.cocoon("vm", "rm", "--force", "fork")
    for flags, wanted in ((MAPPED, (True, True)), ((), (False, False))):
        host.cocoon("vm", "clone", *flags, "--name", "fork", "second")
        expect(f"a clone with {flags}", form(host, "fork"), wanted)
        has(host, stamps["main"], "fork")
        host.cocoon("vm", "rm", "--force", "fork")
    host.cocoon("snapshot", "rm", "second")
    host.cocoon("snapshot", "rm", "paused")
    forcing_new_bases(host).cocoon("snapshot", "save", "--share", "--name", "third", "main")
    expect("what the source maps", mapped_inodes(host, "main"), {(snapshots(host)["third"] / "memory-ranges").stat().st_ino})
    has(host, stamps["main"])
    expect("old files that QEMU keeps", deleted_files(host), [])
    stamp = change(host)
    crash(host)
    host.cocoon("vm", "start", "main")
    expect("the disk after a cold boot", shell(host, "main", "head -n1 /data").strip(), stamp)


@case
def shares_a_base_with_its_forks(one, _two):
    forks_and_resumes(one)


@case
def shares_a_base_on_the_bundle(one, _two):
    clear([one])
    with bundled(one) as host:
        boot(host)
        forks_and_resumes(host)
        clear([host])


@case
def shares_nothing_unless_it_is_told_to(one, _two):
    one.cocoon("snapshot", "save", "--name", "golden", "main")
    expect("the source", form(one), (False, False))
    for flags in (["--restore-mode", "mmap"], ["--share"], ["--share", "--restore-mode", "copy"]):
        one.cocoon("vm", "clone", *flags, "--name", "clone", "golden")
        expect(f"a clone with {flags}", form(one, "clone"), (False, False))
        one.cocoon("vm", "rm", "--force", "clone")
    says(one.refusal("vm", "clone", "--restore-mode", "fast", "golden"), "must be copy, ondemand or mmap")


@case
def copies_the_memory_if_the_mapping_cannot_be_verified(one, _two):
    one.cocoon("snapshot", "save", "--name", "saved", "main")
    done = traced(one, ["-o", os.devnull, "--trace=process_vm_writev", "--inject=process_vm_writev:error=EPERM"],
                  "vm", "clone", *MAPPED, "--name", "clone", "saved")
    says(done.stderr, "could not be mapped")
    expect("status, form and processes", (done.returncode, form(one, "clone"), len(processes(one, "qemu"))), (0, (False, True), 2))
    is_intact(one, "clone")


@case
def keeps_a_base_from_its_guests(one, _two):
    one.cocoon("vm", "hibernate", "--name", "saved", "main")
    one.cocoon("vm", "restore", *MAPPED, "main", "saved")
    for name in ("cow.base", "memory.base"):
        status = (folder(one) / name).stat()
        expect(f"owner and mode of {name}", (status.st_uid, status.st_mode & 0o777), (os.geteuid(), 0o600))
    process = pathlib.Path(f"/proc/{one.record('main')['pid']}")
    for descriptor in (process / "fd").iterdir():
        if os.path.samefile(descriptor, folder(one) / "cow.base"):
            expect("the access to the base", descriptor.lstat().st_mode & 0o200, 0)
    for task in (process / "task").iterdir():  # the library's thread too
        with contextlib.suppress(FileNotFoundError):
            says((task / "status").read_text(), "Seccomp:\t2")


@case
def returns_what_a_mapped_guest_frees(one, _two):
    shell(one, "main", "head -c 100000000 /dev/zero | tr '\\0' x > /dev/shm/large")
    one.cocoon("snapshot", "save", "--share", "--name", "large", "main")
    shell(one, "main", "rm /dev/shm/large")

    def base_bytes():
        lines = pathlib.Path(f"/proc/{one.record('main')['pid']}/maps").read_text().splitlines()
        ranges = [line.split()[0].split("-") for line in lines if "/memory-ranges" in line]
        return sum(int(end, 16) - int(begin, 16) for begin, end in ranges)
    before = (snapshots(one)["large"] / "memory-ranges").stat().st_blocks * 512
    wait("less of the base is mapped", PATIENCE, lambda: base_bytes() < before - 50 * MIB)
    is_intact(one)


@case
def gives_a_mapped_guest_huge_pages_only_where_it_has_written(one, _two):
    def owned(vm):
        return mapped_memory.owned(pathlib.Path(f"/proc/{one.record(vm)['pid']}/smaps").read_text())
    mode = pathlib.Path("/sys/kernel/mm/transparent_hugepage/enabled")
    if not mode.exists() or "[never]" in mode.read_text():
        raise Skipped("this machine has no transparent huge pages", optional=True)
    one.cocoon("snapshot", "save", "--share", "--name", "flat", "main")
    shell(one, "main", mapped_memory.ALLOCATE)
    expect(f"huge pages in {owned('main')}", owned("main").huge_mib > 0, True)
    sums = shell(one, "main", f"{mapped_memory.THIN_OUT}; md5sum large")
    one.cocoon("snapshot", "save", "--name", "thin", "main")
    delta_mib = (snapshots(one)["thin"] / "memory-ranges.delta").stat().st_size // MIB
    one.cocoon("vm", "clone", *MAPPED, "--name", "fork", "thin")
    expect(f"a delta of {delta_mib} MiB, and a fork with {owned('fork')}", (delta_mib < 32, owned("fork").mib < 40), (True, True))
    expect("the fork's data", shell(one, "fork", "cd /dev/shm; md5sum large"), sums)


@case
def saves_without_its_draft_if_that_cannot_be_written(one, _two):
    for fault in ("fdatasync:error=EIO", "ftruncate:error=ENOSPC:when=1..2", "pwrite64:error=ENOSPC", "ioctl:error=EINVAL:when=2+"):
        stamp = change(one)
        done = traced(one, [f"--trace={fault.partition(':')[0]}", f"--inject={fault}"], "snapshot", "save", "--name", "saved", "main")
        expect(f"the status with {fault}, and whether it happened ({done.stderr[-500:]})",
               (done.returncode, "(INJECTED)" in done.stderr or one.record("main")["hypervisor"] == "qemu-kvm"), (0, True))
        check_snapshot(one, "saved", stamp)
        remove_snapshots(one)


@case
def drafts_and_rebases_a_guest_of_0_6_0(one, _two):
    clear([one])
    boot(released(one, "0.6.0"))
    stamp = change(one)
    says(traced(one, ["--trace=fdatasync"], "snapshot", "save", "--share", "--name", "saved", "main").stderr, "/memory-ranges>")
    expect("its form", form(one), (True, True))
    has(one, stamp)
    check_snapshot(one, "saved", stamp)


@case
def tracks_no_writes_on_an_old_kernel(one, _two):
    stamp = change(one)
    done = subprocess.run(["setarch", "--uname-2.6", "strace", "-y", "--trace=ioctl,fdatasync", one.sim, "snapshot", "save", "--name", "saved", "main"],
                          env=one.env | {"ASAN_OPTIONS": "detect_leaks=0"},
                          capture_output=True, text=True, timeout=one.call_seconds, check=True)
    expect("a draft, and a scan for written pages", ("/memory-ranges>" in done.stderr, "/pagemap>" in done.stderr), (True, False))
    check_snapshot(one, "saved", stamp)


@contextlib.contextmanager
def held_in_its_draft(host, name):
    """Yields a save that is stopped after its first copy of the memory. After the block, it runs to its end."""
    words = ["strace", "-y", "--trace=fdatasync", "--inject=fdatasync:signal=STOP:when=3", host.sim, "snapshot", "save", "--share", "--name", name, "main"]
    with subprocess.Popen(words, env=host.env | {"ASAN_OPTIONS": "detect_leaks=0"}, stderr=subprocess.PIPE, text=True) as save:
        says("".join(itertools.takewhile(lambda line: "stopped by SIGSTOP" not in line, save.stderr)), "/memory-ranges>")
        try:
            yield save
        finally:
            os.kill(int(pathlib.Path(f"/proc/{save.pid}/task/{save.pid}/children").read_text()), signal.SIGCONT)
            save.communicate(timeout=host.call_seconds)


@case
def is_checked_and_paused_during_its_draft(one, _two):
    with held_in_its_draft(one, "saved") as save:
        stamp = change(one)
        one.cocoon("vm", "check", "main")
        says(one.refusal("vm", "compact", "main"), "another operation")
        one.cocoon("vm", "pause", "main")
        expect("it runs after the pause", executes(one), False)
    expect("the save's status, the guest's form, and whether it runs", (save.returncode, form(one), executes(one)), (0, (True, True), False))
    one.cocoon("vm", "unpause", "main")
    has(one, stamp)
    check_snapshot(one, "saved", stamp)


@case
def leaves_no_draft_of_a_guest_that_reboots_meanwhile(one, _two):
    stamp = change(one)
    with held_in_its_draft(one, "saved") as save:
        one.run("vm", "exec", "main", "--", "reboot", "-f")
        wait("QEMU has ended", PATIENCE, lambda: not processes(one, "qemu-system"))
    expect("the save's status, and its files", (save.returncode, list((one.root / "snapshot/localfile").iterdir())), (1, []))
    one.cocoon("vm", "start", "main")
    expect("the last change", shell(one, "main", "head -n1 /data").strip(), stamp)


def write_changes(host, snapshot, archive):
    """What a node sends to patch a draft that equals the bases of this layered snapshot."""
    with tarfile.open(fileobj=archive, mode="w", format=tarfile.USTAR_FORMAT) as changes, tempfile.TemporaryFile() as whole:
        host.run("snapshot", "export", snapshot, stdout=whole)
        whole.seek(0)
        with tarfile.open(fileobj=whole) as exported:
            envelope = exported.next()
            content = json.dumps({"version": 1, "config": json.load(exported.extractfile(envelope))["config"]}).encode()
        envelope.size = len(content)
        changes.addfile(envelope, io.BytesIO(content))
        for path in sorted(snapshots(host)[snapshot].iterdir()):
            if path.suffix != ".base":
                changes.add(path, path.name)


@case
def keeps_nothing_wrong_or_hidden_of_a_killed_import_onto_a_draft(one, _two):
    one.cocoon("snapshot", "save", "--share", "--name", "base", "main")
    stamp, onto, outcomes = change(one), ("snapshot", "import", "--name", "patched", "--onto", "draft"), set()
    one.cocoon("snapshot", "save", "--name", "later", "main")
    with tempfile.TemporaryFile(buffering=0) as base, tempfile.TemporaryFile(buffering=0) as changes:
        def import_draft():
            remove_snapshots(one)
            base.seek(0)
            changes.seek(0)
            expect("the draft's import", one.run("snapshot", "import", "--name", "draft", "--draft", stdin=base).stderr, b"")
        one.run("snapshot", "export", "base", stdout=base)
        write_changes(one, "later", changes)
        import_draft()
        says(one.refusal("vm", "clone", "--name", "check", "draft"), "is a draft")
        for _ in interrupted(one, "fsync", "signal=KILL", *onto, stdin=changes):
            one.cocoon("gc")
            expect("the snapshots on the disk", set((one.root / "snapshot/localfile").iterdir()), set(snapshots(one).values()))
            changes.seek(0)
            refusal = b"" if "patched" in snapshots(one) else one.run(*onto, stdin=changes).stderr
            if refusal:
                says(refusal, b"of the draft is missing or has changed")
            else:
                check_snapshot(one, "patched", stamp)
            outcomes.add(bool(refusal))
            import_draft()
    expect("some kills left a usable draft or a snapshot, and others neither", outcomes, {False, True})


def kernel_bytes(host, vm):
    return os.stat(f"/proc/{host.record(vm)['pid']}/fd/6").st_size


def resumes_with_the_start_of_the_kernel(host):
    whole = kernel_bytes(host, "main")
    for _ in range(2):
        host.cocoon("vm", "hibernate", "--name", "saved", "main")
        host.cocoon("vm", "restore", *MAPPED, "main", "saved")
        remove_snapshots(host)
        is_intact(host)
        expect("the kernel after a resume", kernel_bytes(host, "main"), 64 << 10)
    crash(host)
    host.cocoon("vm", "start", "main")
    host.cocoon("vm", "hibernate", "--name", "booting", "main")
    has_booted = json.loads((snapshots(host)["booting"] / "machine.json").read_text())["has_booted"]
    host.cocoon("vm", "restore", *MAPPED, "main", "booting")
    expect("the kernel of a guest that may still load it", kernel_bytes(host, "main"), 64 << 10 if has_booted else whole)
    expect("its disk, after its boot", shell(host, "main", "wc -c < /data").strip(), "1000000")


@case
def keeps_the_whole_kernel_only_for_a_guest_that_boots(one, _two):
    resumes_with_the_start_of_the_kernel(one)
    clear([one])
    with bundled(one) as host:
        boot(host)
        resumes_with_the_start_of_the_kernel(host)
        clear([host])


def kills(host, *words):
    """Kills the verb at each step that changes a file's name, syncs one, or sends a request after the migration has begun."""
    for call in ("fsync", "rename", "linkat", "unlink"):
        yield from interrupted(host, call, "signal=KILL", *words)
    for number in itertools.count(70):
        yield (done := traced(host, ["-o", os.devnull, "--trace=sendmsg", f"--inject=sendmsg:signal=KILL:when={number}"], *words))
        if done.returncode == 0:
            return


def remove_snapshots(host):
    for name in snapshots(host):
        host.cocoon("snapshot", "rm", name)


def check_snapshot(host, name, stamp):
    host.cocoon("vm", "clone", *MAPPED, "--name", "check", name)
    has(host, stamp, "check")
    host.cocoon("vm", "rm", "--force", "check")


def make_flat(host):
    host.cocoon("vm", "hibernate", "--name", "flat", "main")
    host.cocoon("vm", "restore", "main", "flat")
    host.cocoon("snapshot", "rm", "flat")


def survives_killed_rebases(one, is_first):
    host, stamp, held = forcing_new_bases(one), change(one), 0
    if not is_first:
        host.cocoon("snapshot", "save", "--share", "--name", "start", "main")
    for _ in kills(host, "snapshot", "save", "--share", "--name", "saved", "main"):
        held += (folder(one) / "monitor.held").exists()
        one.cocoon("vm", "start", "main")
        has(one, stamp)
        expect("drafts", list(folder(one).glob("cow*.new")), [])
        remove_snapshots(one)
        stamp = change(one)
        if is_first and form(one) != (False, False):
            make_flat(one)  # this also proves that the next save has every change
    expect(f"{held} kills within the rebase", held > 15, True)
    one.cocoon("snapshot", "save", "--name", "last", "main")
    check_snapshot(one, "last", stamp)
    expect("old files that QEMU keeps", deleted_files(one), [])


@case
def survives_a_first_rebase_that_is_killed(one, _two):
    survives_killed_rebases(one, is_first=True)


@case
def survives_a_later_rebase_that_is_killed(one, _two):
    survives_killed_rebases(one, is_first=False)


@case
def boots_the_newest_disk_after_a_rebase_and_its_qemu_are_killed(one, _two):
    host = forcing_new_bases(one)
    for call, number in (("rename", 5), ("rename", 6), ("unlink", None), ("rename", 7), ("rename", 5), ("rename", 6)):
        stamp = change(one)
        where = ["-P", folder(one) / "cow.raw", "--inject=unlink:signal=KILL"] if call == "unlink" else [f"--inject=rename:signal=KILL:when={number}"]
        done = traced(host, ["-o", os.devnull, f"--trace={call}", *where], "snapshot", "save", "--share", "--name", "saved", "main")
        expect(f"killed in the rebase at {call} {number}", (done.returncode, (folder(one) / "monitor.held").exists()), (-signal.SIGKILL, True))
        crash(one)
        one.cocoon("vm", "start", "main")
        expect("the disk", shell(one, "main", "head -n1 /data").strip(), stamp)
        stamp = change(one)
        crash(one)
        one.cocoon("vm", "start", "main")
        expect("the disk after another boot", shell(one, "main", "head -n1 /data").strip(), stamp)
        remove_snapshots(one)


@case
def survives_a_layered_save_or_hibernate_that_is_killed(one, _two):
    seen = set()
    one.cocoon("snapshot", "save", "--share", "--name", "start", "main")
    stamp = change(one)
    for words in (["snapshot", "save"], ["vm", "hibernate"]):
        for _ in itertools.chain(*(interrupted(one, call, "signal=KILL", *words, "--name", "saved", "main") for call in ("fsync", "rename", "linkat"))):
            state, is_saved = one.record("main")["state"], "saved" in snapshots(one)
            seen.add((state, is_saved))
            if is_saved and words[1] == "hibernate":
                expect("it runs on after its save", state == "running" and not (folder(one) / "monitor.held").exists(), False)
            one.cocoon("vm", *(["start", "main"] if state == "running" else ["restore", *MAPPED, "main", "saved"]))
            has(one, stamp)
            expect("links of the overlay, unless the snapshot is partial", is_saved and (folder(one) / "cow.qcow2").stat().st_nlink > 1, False)
            remove_snapshots(one)
            stamp = change(one)
    expect("states", seen, {("running", False), ("running", True), ("stopped", True)})


@case
def survives_a_mapped_restore_that_is_killed(one, _two):
    for wanted in ([], ["cow.raw", "memory-ranges"]):
        stamp = change(one)
        one.cocoon("vm", "hibernate", "--name", "saved", "main")
        expect("layered files", layered(one, "saved"), wanted)
        for _ in interrupted(one, "fsync", "signal=KILL", "vm", "restore", *MAPPED, "main", "saved"):
            expect("at most one QEMU", len(processes(one, "qemu")) <= 1, True)
        has(one, stamp)
        change(one)
        check_snapshot(one, "saved", stamp)
        remove_snapshots(one)


@case
def makes_no_base_of_a_disk_that_a_guest_may_still_write(one, _two):
    stamp = change(one)
    kill_hibernate_before_its_guest_ends(one)
    one.cocoon("vm", "clone", *MAPPED, "--name", "clone", "saved")
    one.cocoon("vm", "start", "main")
    change(one)
    expect("the clone", form(one, "clone"), (False, False))
    has(one, stamp, "clone")


@case
def stays_paused_through_a_rebase(one, _two):
    one.cocoon("vm", "pause", "main")
    one.cocoon("snapshot", "save", "--share", "--name", "saved", "main")
    expect("it runs, and its form", (executes(one), form(one)), (False, (True, True)))
    one.cocoon("vm", "unpause", "main")
    is_intact(one)


@case
def keeps_its_memory_if_its_relay_has_ended(one, _two):
    wait("one relay", PATIENCE, lambda: len(processes(one, "cocoon-relay")) == 1)
    os.kill(processes(one, "cocoon-relay")[0], signal.SIGKILL)
    wait("no relay", PATIENCE, lambda: not processes(one, "cocoon-relay"))
    one.cocoon("snapshot", "save", "--share", "--name", "saved", "main")
    expect("its form", form(one), (False, True))
    is_intact(one)
    one.cocoon("snapshot", "save", "--share", "--name", "again", "main")
    expect("its form after the next save", form(one), (True, True))
    is_intact(one)


@case
def saves_a_guest_of_0_5_0_without_a_rebase(one, _two):
    clear([one])
    boot(released(one, "0.5.0"))
    one.cocoon("snapshot", "save", "--share", "--name", "saved", "main")
    one.cocoon("vm", "clone", *MAPPED, "--name", "fork", "saved")
    expect("forms", (form(one), form(one, "fork")), ((False, False), (True, True)))
    for vm in ("main", "fork"):
        is_intact(one, vm)


@case
def resumes_on_an_overlay_without_space_for_a_copy(one, _two):
    if not os.access("/dev/loop-control", os.W_OK):
        raise Skipped("a small file system needs root and loop devices")
    with nearly_full(one) as host:
        says(host.refusal("snapshot", "save", "main"), "MiB are missing")
        host.cocoon("vm", "hibernate", "--name", "saved", "main")
        host.cocoon("vm", "rm", "main")
        says(host.refusal("vm", "clone", "--name", "main", "saved"), "MiB are missing")
        host.cocoon("vm", "clone", "--share", "--restore-mode", "copy", "--name", "main", "saved")
        expect("its form", form(host), (False, True))
        host.cocoon("snapshot", "rm", "saved")
        stamp = change(host)
        host.cocoon("vm", "hibernate", "--name", "saved", "main")
        host.cocoon("vm", "restore", "--share", "main", "saved")
        expect("snapshots whose overlay the guest changes", snapshots(host), {})
        has(host, stamp)


@case
def loses_no_write_to_an_overlay_on_a_full_disk(one, _two):
    if not os.access("/dev/loop-control", os.W_OK):
        raise Skipped("a small file system needs root and loop devices")
    with nearly_full(one) as host:
        host.cocoon("vm", "hibernate", "--name", "saved", "main")
        host.cocoon("vm", "restore", *MAPPED, "main", "saved")
        expect("its form, on a host that cannot afford a base for its memory", form(host), (False, True))
        shell(host, "main", "for i in $(seq 20); do cat /data; done > /dev/shm/large")
        filler = host.root / "filler"
        subprocess.run(["dd", "if=/dev/zero", f"of={filler}", "bs=64K", "count=16384"], capture_output=True, check=False)
        with session(host, "cp /dev/shm/large /large; sync") as writer:
            wait("QEMU has stopped the guest", PATIENCE, lambda: not executes(host))
            filler.unlink()
            host.cocoon("vm", "unpause", "main")
            expect("the writer's status", writer.wait(PATIENCE), 0)
        shell(host, "main", "echo 1 > /proc/sys/vm/drop_caches; cmp /large /dev/shm/large")


@case
def writes_a_base_only_for_its_guests_and_beside_the_reserve(one, _two):
    def has_new_base(*words):
        host.cocoon(*words, "--name", name := f"saved-{next(COUNTER)}", "main")
        return "cow.raw" not in layered(host, name), name

    if not os.access("/dev/loop-control", os.W_OK):
        raise Skipped("a small file system needs root and loop devices")
    clear([one])
    with small_disk(one.root.parent / "bases", 6000) as directory:
        host = QemuHost(directory, 3, one.build)
        try:
            expect("import", host.run("image", "import", "busybox", input=one.tar).stderr, b"")
            boot(host)
            with open(folder(host) / "cow.raw", "r+b") as disk:  # where the guest's ext4 has nothing
                disk.seek(9300 * MIB)
                disk.write(b"x" * (520 * MIB))
            host.cocoon("snapshot", "save", "--share", "--name", "first", "main")
            shell(host, "main", "head -c 1000000 /dev/urandom > /part; for i in $(seq 80); do cat /part; done > /large; sync")
            leave_free(directory, 2600)
            in_reserve, _ = has_new_base("snapshot", "save", "--share")
            (directory / "filler").unlink()
            turn = os.open(host.root / "qemu", os.O_RDONLY)
            fcntl.flock(turn, fcntl.LOCK_EX)
            beside_another, _ = has_new_base("snapshot", "save", "--share")
            os.close(turn)
            remove_snapshots(host)
            of_checkpoint, _ = has_new_base("snapshot", "save")
            of_shutdown, name = has_new_base("vm", "hibernate")
            overlay = (folder(host) / "cow.qcow2").stat().st_ino
            host.cocoon("vm", "restore", *MAPPED, "main", name)
            expect("the overlay after a restore", (folder(host) / "cow.qcow2").stat().st_ino, overlay)
            of_pause, name = has_new_base("vm", "hibernate", "--share")
            expect("a new base in the reserve, beside another, by a checkpoint, by a shutdown, and by a pause",
                   (in_reserve, beside_another, of_checkpoint, of_shutdown, of_pause), (False, False, False, False, True))
            host.cocoon("vm", "restore", *MAPPED, "main", name)
            is_intact(host)
        finally:
            clear([host])


if __name__ == "__main__":
    qemu_bundles.debian()
    enter_namespace()
    sys.exit(main(CASES))
