#!/usr/bin/env python3
"""cocoon-qemu with real VMs on two hosts, without a cluster.

strace kills a verb, or fails one of its system calls, at each step."""
import concurrent.futures
import contextlib
import fcntl
import gzip
import hashlib
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from copy import copy as copy_of

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import cli_compare
import cli_conformance
import plain_images
import qemu_bundles
from case_runner import Results, Skipped, choose
from cluster import REPO, Mismatch, enter_namespace, wait
from host import QemuHost
from oci_layout import entry, tar_of
from real_guests import answers_ping
from scenario import expect
from small_disk import leave_free, small_disk

PATIENCE = 120
MIB = 1 << 20
NOT_LOADED = 65  # exit status
CASES = []


def case(function):
    CASES.append(function)
    return function


def says(text, part):
    if part not in text:
        raise Mismatch(f"{part!r} is not in {text!r}")


def shell(host, vm, script):
    return host.ask(vm, "sh", "-c", script)


def is_intact(host, vm="main"):
    """A file in memory and one on the disk, read past the page cache, are as `boot` wrote them."""
    shell(host, vm, "echo 1 > /proc/sys/vm/drop_caches; md5sum -c /dev/shm/sums")


def boot(host):
    host.cocoon("vm", "run", "--name", "main", "--memory", "512M", "busybox")
    shell(host, "main", "head -c 1000000 /dev/urandom | tee /dev/shm/data > /data; md5sum /dev/shm/data /data > /dev/shm/sums; sync")


def address(host, vm):
    return host.record(vm)["network_configs"][0]["network"]["ip"]


def set_up(host, vm):
    record = host.record(vm)
    done = host.run("vm", "exec", "-i", vm, "--", "/.cocoon/cocoon-guest", "setup", f"name={vm}", f"vm={record['id']}", "origin=fork",
                    "network", "keeps-nics", f"nic={record['network_configs'][0]['mac']},{address(host, vm)}/24,{host.subnet}.1",
                    f"time={time.time():.9f}", input=f"seed={os.urandom(32).hex()} new_id={os.urandom(16).hex()}\n".encode())
    expect(f"setup ({done.stdout + done.stderr})", done.returncode, 0)
    wait(f"{vm} responds to ping", PATIENCE, lambda: answers_ping(address(host, vm)))


def snapshots(host):
    """name -> directory"""
    return {one["name"]: host.root / "snapshot/localfile" / one["id"] for one in json.loads(host.cocoon("snapshot", "list"))}


def folder(host, vm="main"):
    return host.root / "run/qemu" / host.record(vm)["id"]


def processes(host, name):
    found = []
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (process / "comm").read_text().startswith(name) and f"={host.root}\0".encode() in (process / "environ").read_bytes():
                found.append(int(process.name))
    return found


@contextlib.contextmanager
def session(host, script, **streams):
    with subprocess.Popen([host.sim, "vm", "exec", "-i", "main", "--", "sh", "-c", script], env=host.env,
                          **{"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL} | streams) as process:
        try:
            yield process
        finally:
            process.kill()


def traced(host, options, *words, stdin=None):
    return subprocess.run(["strace", "-y", *options, host.sim, *words], env=host.env | {"ASAN_OPTIONS": "detect_leaks=0"},
                          stdin=stdin, capture_output=True, text=True, timeout=host.call_seconds, check=False)


def interrupted(host, call, fault, *words, step=1, stdin=None):
    """Runs the verb with the fault at the first such call, then at a later one, and so on until it succeeds. Yields after each run."""
    for number in itertools.count(1, step):
        done = traced(host, ["-o", os.devnull, f"--trace={call}", f"--inject={call}:{fault}:when={number}"], *words, stdin=stdin)
        if done.returncode and fault == "signal=KILL":
            expect(f"the end at {call} {number} ({done.stderr})", done.returncode, -signal.SIGKILL)
        expect(f"{call} is reached, and the verb succeeds in the end", (number > 1 or done.returncode != 0) and number < 100 * step, True)
        yield done
        if done.returncode == 0:
            return


def kill_hibernate_before_its_guest_ends(host):
    """The hibernate is killed at its second signal. The first thaws QEMU, and the second would kill QEMU."""
    done = traced(host, ["--trace=pidfd_send_signal", "--inject=pidfd_send_signal:error=EPERM:signal=KILL:when=2"],
                  "vm", "hibernate", "--name", "saved", "main")
    expect(f"the end of the hibernate ({done.stderr})", (done.returncode, "saved" in snapshots(host)), (-signal.SIGKILL, True))


@case
def runs_commands(one, _two):
    done = one.run("vm", "exec", "-i", "-e", "A=b=c", "main", "--", "sh", "-c", "cat; echo $A $(hostname) >&2; exit 7", input=b"\0\xff")
    expect("result", (done.returncode, done.stdout, done.stderr), (7, b"\0\xff", b"b=c main\n"))
    says(one.ask("main", "cat", "/etc/resolv.conf"), f"{one.subnet}.1")
    wait("ping", PATIENCE, lambda: answers_ping(address(one, "main")))


@case
def keeps_the_kernel_from_using_an_instruction_that_qemu_emulates_wrongly(one, _two):
    expect("cx16", "cx16" in one.ask("main", "cat", "/proc/cpuinfo").split(), one.record("main")["hypervisor"] == "qemu-kvm")


@case
def carries_sessions_beside_a_stalled_one(one, _two):
    with open("/dev/zero", "rb") as zeros, session(one, "cat /dev/zero", stdin=zeros) as stalled:
        stalled.stdout.read(1)
        with concurrent.futures.ThreadPoolExecutor(32) as pool:
            words = [str(number) for number in range(32)]
            expect("outputs", list(pool.map(lambda word: one.ask("main", "echo", word), words)), words)
        data = os.urandom(50 * MIB)
        expect("50 MiB in and out", one.run("vm", "exec", "-i", "main", "--", "cat", input=data).stdout == data, True)
    wait("the command of a killed client has ended", PATIENCE, lambda: "cat /dev/zero" not in one.ask("main", "ps"))


@case
def resumes_with_output_that_the_host_had_not_read(one, _two):
    with contextlib.ExitStack() as stack:
        for _ in range(4):
            stack.enter_context(session(one, "echo; until [ -e /tmp/go ]; do sleep 0.1; done; sleep 2; cat /dev/zero")).stdout.readline()
        one.ask("main", "touch", "/tmp/go")
        (relay,) = processes(one, "cocoon-relay")
        with next(one.root.rglob("port.lock")).open() as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)  # the relay must not stop while it has this
            os.kill(relay, signal.SIGSTOP)
            stack.callback(os.kill, relay, signal.SIGCONT)
            time.sleep(6)
        one.cocoon("snapshot", "save", "--name", "full", "main")
    one.cocoon("vm", "clone", "--name", "fork", "full")
    is_intact(one, "fork")


@case
def forks_in_the_middle_of_a_session(one, _two):
    with subprocess.Popen(["seq", "inf"], stdout=subprocess.PIPE) as numbers, tempfile.NamedTemporaryFile() as output:
        with session(one, "cat", stdin=numbers.stdout, stdout=output) as busy:
            for _ in range(5):
                size = os.path.getsize(output.name)
                wait("the source's session runs", PATIENCE, lambda size=size: os.path.getsize(output.name) > size + MIB)
                one.cocoon("snapshot", "save", "--name", "busy", "main")
                one.cocoon("vm", "clone", "--name", "fork", "busy")
                one.cocoon("snapshot", "rm", "busy")
                expect("the fork's first session", one.run("vm", "exec", "-i", "fork", "--", "cat", input=b"own").stdout, b"own")
                is_intact(one, "fork")
                one.cocoon("vm", "rm", "--force", "fork")
            numbers.kill()
            expect("exit status", busy.wait(one.call_seconds), 0)
        output.seek(0)
        expect("damaged lines", [line for number, line in enumerate(output, 1) if not (b"%d\n" % number).startswith(line)][:3], [])


@case
def a_fork_does_not_take_the_address_of_its_source(one, _two):
    one.cocoon("snapshot", "save", "--name", "source", "main")
    one.cocoon("vm", "clone", "--name", "fork", "source")
    expect("ping before the setup", one.run("vm", "exec", "fork", "--", "ping", "-c1", "-W1", f"{one.subnet}.1").returncode, 1)
    nic = one.record("main")["network_configs"][0]
    says(subprocess.check_output(["bridge", "fdb"], text=True), f"{nic['mac']} dev {nic['tap']}")
    set_up(one, "fork")
    one.ask("fork", "ping", "-c1", "-W60", address(one, "main"))
    shell(one, "fork", "echo changed | tee /data /dev/shm/data; sync")
    is_intact(one)


@case
def resumes_on_another_host(one, two):
    one.cocoon("snapshot", "save", "--name", "moved", "main")
    files = snapshots(one)["moved"]
    with open(files / "cow.raw", "r+b", buffering=0) as disk:  # more runs than a sparse map can hold
        for run in range(40000):
            os.pwrite(disk.fileno(), b"x", (9300 * MIB) + run * 8192)
    archive = one.run("snapshot", "export", "moved", "-o", "-").stdout
    expect("a truncated import", two.run("snapshot", "import", "--name", "moved", input=archive[:MIB]).returncode, 1)
    expect("import", two.run("snapshot", "import", "--name", "moved", input=archive).stderr, b"")
    for name, size, most in (("memory-ranges", 512, 400), ("cow.raw", 10240, 400)):
        status = (snapshots(two)["moved"] / name).stat()
        expect(f"{name} is flat and sparse", (status.st_size, status.st_blocks * 512 < most * MIB), (size * MIB, True))
    says(two.refusal("vm", "clone", "--name", "moved", "moved"), "is not on this host")
    two.run("image", "import", "other-name", input=gzip.compress(one.tar, 1))
    two.cocoon("vm", "clone", "--name", "moved", "moved")
    is_intact(two, "moved")
    set_up(two, "moved")


@case
def says_why_it_cannot_resume(one, _two):
    emulate_main(one)
    one.cocoon("snapshot", "save", "--name", "kept", "main")
    files, config = snapshots(one)["kept"], json.loads(one.cocoon("snapshot", "inspect", "kept"))
    machine, copy = json.loads((files / "machine.json").read_text()), one.root / "copy"

    def envelope(**changes):
        return json.dumps({"version": 1, "config": config | changes}).encode()

    def clone_with(name, content, status=1):
        shutil.rmtree(copy, ignore_errors=True)
        shutil.copytree(files, copy, copy_function=os.link)
        (copy / "snapshot.json").write_bytes(envelope())
        (copy / name).unlink()
        (copy / name).write_bytes(content) if content else (copy / name).symlink_to(files / name)
        done = one.run("vm", "clone", "--name", "clone", "--from-dir", copy)
        expect(f"exit status ({done.stderr})", done.returncode, status)
        return done.stderr.decode()
    for key in ("runtime", "accelerator", "machine", "cpu", "disk_digest", "devices"):
        says(clone_with("machine.json", json.dumps(machine | {key: "other"}).encode()), f'{key} is "other"')
    for hostile in ("pc-q35-7.2,firmware=/etc/mke2fs.conf", "pc-q35-7.2\n", "pc-q35-2.4", "pc-i440fx-7.2", "q35", "x" * 9999, 7, None):
        says(clone_with("machine.json", json.dumps(machine | {"machine": hostile}).encode()), "must be pc-q35-7.2 or a later")
    says(clone_with("machine.json", json.dumps(machine | {"machine": "pc-q35-99.0"}).encode()), "which this host's QEMU lacks")
    says(clone_with("snapshot.json", envelope(hypervisor="cloud-hypervisor")), "use a host with the cocoon CLI")
    says(clone_with("snapshot.json", envelope(image="../vms/x", image_digest="../vms/x")), "is not on this host")
    says(clone_with("memory-ranges", b"short"), "memory-ranges is damaged")
    says(clone_with("cow.raw", None), "symbolic links")
    says(clone_with("device-state", (files / "device-state").read_bytes()[:1000], NOT_LOADED), "the snapshot is kept")
    expect("what is left", (one.vms(), list(snapshots(one)), len(processes(one, "qemu"))), (["main"], ["kept"], 1))
    expect("the undamaged one", clone_with("snapshot.json", envelope(), 0), "")
    shutil.rmtree(copy)
    is_intact(one, "clone")


@case
def refuses_what_it_cannot_boot(one, _two):
    for words in (["image", "pull", "example.invalid/a"], ["vm", "run", "--windows", "busybox"], ["vm", "run", "--fc", "busybox"]):
        says(one.refusal(*words), "the cocoon CLI")
    for image, cause in ((b"QFI\xfb" + bytes(4096), "not a tar"), (tar_of([entry("a")]), "/.cocoon/cocoon-guest"),
                         (one.tar[:MIB + 1], "import bad: "), (gzip.compress(one.tar, 1)[:-4], "truncated")):
        says(one.run("image", "import", "bad", input=image).stderr.decode(), cause)
    says(one.refusal("image", "inspect", "bad"), "not found in any backend")
    expect("id", json.loads(one.cocoon("image", "inspect", "busybox"))["id"], "sha256:" + hashlib.sha256(one.tar).hexdigest())


@case
def syncs_the_snapshot_before_it_ends_the_guest(one, _two):
    calls = traced(one, ["--trace=fsync,rename,pidfd_send_signal"], "vm", "hibernate", "--name", "saved", "main").stderr
    files = snapshots(one)["saved"]
    completed = calls.rindex(f'{files.name}.json")')
    for path in (files.parent, files, *files.iterdir()):
        says(calls[:completed], f"<{path}>")
    says(calls[completed:calls.index("SIGKILL")], "/snapshots>")
    one.cocoon("vm", "restore", "main", "saved")


@case
def survives_a_hibernate_that_is_killed(one, _two):
    seen = set()
    for call, step in (("fsync", 1), ("ftruncate", 1), ("pidfd_send_signal", 1), ("sendmsg", 4), ("write", 201)):
        for _ in interrupted(one, call, "signal=KILL", "vm", "hibernate", "--name", "saved", "main", step=step):
            is_saved = "saved" in snapshots(one)
            seen.add((one.record("main")["state"], is_saved))
            one.cocoon("vm", *(["restore", "main", "saved"] if is_saved else ["start", "main"]))
            is_intact(one)
            if is_saved:
                one.cocoon("snapshot", "rm", "saved")
    expect("states", seen, {("running", False), ("running", True), ("stopped", True)})
    next(interrupted(one, "ftruncate", "signal=KILL", "vm", "hibernate", "--name", "saved", "main"))
    one.cocoon("vm", "hibernate", "--name", "saved", "main")  # of a guest that is still paused
    one.cocoon("vm", "restore", "main", "saved")
    is_intact(one)
    expect("directories", len(os.listdir(one.root / "snapshot/localfile")), 1)


@case
def keeps_running_when_the_disk_is_full(one, _two):
    for done in itertools.islice(interrupted(one, "write", "error=ENOSPC", "vm", "hibernate", "main", step=4), 8):
        says(done.stderr, "No space left")
        is_intact(one)
        expect("files", list(one.root.glob("snapshot/*/*")), [])


@case
def survives_a_restore_or_clone_that_is_killed(one, _two):
    one.cocoon("vm", "hibernate", "--name", "saved", "main")
    for _ in interrupted(one, "fsync", "signal=KILL", "vm", "restore", "main", "saved"):
        expect("at most one QEMU", len(processes(one, "qemu")) <= 1, True)
    is_intact(one)
    for _ in interrupted(one, "fsync", "signal=KILL", "vm", "clone", "--name", "clone", "saved"):
        if json.loads(one.cocoon("vm", "reconcile-stale-create", "clone"))["outcome"] == "not-creating":
            is_intact(one, "clone")
            one.cocoon("vm", "rm", "--force", "clone")
        expect("what is left", (one.vms(), len(processes(one, "qemu"))), (["main"], 1))


@contextlib.contextmanager
def nearly_full(one):
    """A host on a file system of its own, where the memory of its guest fits, but no second copy of its disk."""
    with small_disk(one.root.parent / "small", 1024) as directory:
        host = QemuHost(directory, 3, one.build)
        try:
            expect("import", host.run("image", "import", "busybox", input=one.tar).stderr, b"")
            boot(host)
            with open(folder(host) / "cow.raw", "r+b") as disk:  # where the guest's ext4 has nothing
                disk.seek(9300 * MIB)
                disk.write(b"x" * (300 * MIB))
            leave_free(directory, 250)
            yield host
        finally:
            clear([host])


@case
def saves_and_resumes_without_space_for_a_copy(one, _two):
    if not os.access("/dev/loop-control", os.W_OK):
        raise Skipped("a small file system needs root and loop devices")
    with nearly_full(one) as host:
        says(host.refusal("snapshot", "save", "main"), "No space left")
        seen = set()
        host.cocoon("vm", "hibernate", "--name", "saved", "main")
        says(host.refusal("vm", "clone", "--name", "fork", "saved"), "No space left")
        says(host.refusal("vm", "start", "main"), "No space left")
        for call, fault, step in (("fsync", "signal=KILL", 1), ("rename", "signal=KILL", 1), ("sendmsg", "error=EPIPE", 3)):
            for _ in interrupted(host, call, fault, "vm", "restore", "main", "saved", step=step):
                state = host.record("main")["state"]
                seen.add((state, "saved" in snapshots(host)))
                expect("drafts", list(host.root.rglob("*.new")), [])
                if state == "running":
                    host.cocoon("vm", "start", "main")
                    expect("snapshots whose disk the guest changes", snapshots(host), {})
                    is_intact(host)
                    host.cocoon("vm", "hibernate", "--name", "saved", "main")
                    expect("directories of snapshots", list(host.root.glob("snapshot/*/*")), [snapshots(host)["saved"]])
        expect("states", seen, {("stopped", True), ("running", True), ("running", False)})


@case
def frees_the_space_after_a_removal_that_is_killed(one, _two):
    one.cocoon("snapshot", "save", "--name", "old", "main")
    (unknown := one.root / "snapshot/localfile/unknown").mkdir()
    names = sorted(os.listdir(snapshots(one)["old"]))
    for call in ("rename", "fsync", "unlink"):
        for _ in interrupted(one, call, "signal=KILL", "snapshot", "rm", "old"):
            if not snapshots(one):
                one.cocoon("snapshot", "save", "--name", "old", "main")
            files = snapshots(one)["old"]
            expect("what is on the disk", (set(one.root.glob("snapshot/*/*")), sorted(os.listdir(files))), ({files, unknown}, names))
    unknown.rmdir()


@case
def removes_a_snapshot_without_space_for_a_rename(one, _two):
    one.cocoon("snapshot", "save", "--name", "unwanted", "main")
    others = {name: files for name, files in snapshots(one).items() if name != "unwanted"}
    done = traced(one, ["--trace=rename", "--inject=rename:error=ENOSPC"], "snapshot", "rm", "unwanted")
    expect("the status, and whether a rename failed", (done.returncode, "INJECTED" in str(done.stderr)), (0, True))
    expect("what is left", (snapshots(one), set(one.root.glob("snapshot/*/*"))), (others, set(others.values())))


@case
def never_changes_the_disk_of_a_snapshot(one, _two):
    for words in (["vm", "start"], ["vm", "unpause"], ["snapshot", "save", "--name", "later"]):
        kill_hibernate_before_its_guest_ends(one)
        one.cocoon(*words, "main")
        expect(f"links of the disk after {words}", (folder(one) / "cow.raw").stat().st_nlink, 1)
        is_intact(one)
    one.cocoon("vm", "hibernate", "--name", "saved", "main")
    next(interrupted(one, "write", "signal=KILL", "vm", "restore", "main", "saved"))
    expect("drafts", list(one.root.rglob("*.new")), [])
    for words in (["start", "main"], ["restore", "main", "saved"]):
        one.cocoon("vm", *words)
        shell(one, "main", "echo changed > /data; sync")
    one.cocoon("vm", "restore", "main", "saved")
    is_intact(one)


def executes(host):
    with socket.socket(socket.AF_UNIX) as monitor, contextlib.chdir(folder(host)):
        monitor.connect("monitor.sock")
        monitor.sendall(b'{"execute":"qmp_capabilities"}{"execute":"query-status","id":1}')
        return next(line for line in map(json.loads, monitor.makefile()) if line.get("id") == 1)["return"]["running"]


@case
def stays_paused_until_it_is_unpaused(one, _two):
    for words in (["vm", "pause"], ["vm", "start"], ["snapshot", "save", "--name", "live"]):
        one.cocoon(*words, "main")
        expect(f"it runs after {words}", executes(one), False)
    for name in ("saved", "again"):
        one.cocoon("vm", "hibernate", "--name", name, "main")
        says(one.refusal("vm", "unpause", "main"), "is not running")
        one.cocoon("vm", "restore", "main", name)
        expect("it runs after a restore", executes(one), False)
    one.cocoon("vm", "unpause", "main")
    is_intact(one)


@case
def returns_the_space_of_a_deleted_file(one, _two):
    disk = folder(one) / "cow.raw"
    shell(one, "main", "for i in $(seq 30); do cat /data; done > /large; sync")
    before = disk.stat().st_blocks * 512
    shell(one, "main", "rm /large; sync")
    wait("the disk has shrunk", PATIENCE, lambda: disk.stat().st_blocks * 512 < before - 25 * MIB)


def running(host, program, **variables):
    """The same host with another cocoon-qemu."""
    other = copy_of(host)
    other.sim, other.env = program, host.env | variables
    return other


def released(host, version):
    return running(host, subprocess.check_output([REPO / "hack/previous-release", version], text=True).strip() + "/cocoon-qemu")


@contextlib.contextmanager
def bundled(host):
    """The same host as the chart installs it, in the directory `home`."""
    with tempfile.TemporaryDirectory(dir=host.root.parent) as home:
        other = running(host, qemu_bundles.install(pathlib.Path(home), host.build, qemu_bundles.debian()), COCOON_QEMU_MACHINE="pc-q35-10.0")
        other.home = pathlib.Path(home)
        yield other


def machine_of(host, snapshot):
    """As the description has it, which must agree with QEMU's stream."""
    files = snapshots(host)[snapshot]
    saved = json.loads((files / "machine.json").read_text())
    machine = saved.get("pinned_machine", saved["machine"])
    says((files / "device-state").read_bytes()[:32], machine.encode())
    return machine


@case
def resumes_guests_of_0_5_0_on_the_bundle(one, _two):
    old = released(one, "0.5.0")
    clear([one])
    boot(old)
    old.cocoon("snapshot", "save", "--name", "old", "main")
    with bundled(one) as new:
        for name in ("unconfined", "confined"):
            new.cocoon("vm", "hibernate", "--name", name, "main")
            expect("machine type", machine_of(new, name), "pc-q35-7.2")
            new.cocoon("vm", "restore", "main", name)
            is_intact(new)
        new.cocoon("vm", "restore", "main", "old")
        is_intact(new)
        expect("bundles in use", qemu_bundles.in_use(new.home), ["first"])
        wait("ping", PATIENCE, lambda: answers_ping(address(new, "main")))
        clear([new])


def emulating(host):
    return running(host, host.sim, COCOON_QEMU_ACCELERATOR="tcg")


def emulate_main(host):
    if host.record("main")["hypervisor"] != "qemu-tcg":
        clear([host])
        boot(emulating(host))


def uso(host, vm="main"):
    return shell(host, vm, "cut -c 55-57 /sys/class/net/eth0/device/features").strip()


def platform(host, snapshot):
    return json.loads(host.cocoon("disk", "inspect", snapshot))["platform"]


@case
def pins_a_new_guest_but_none_of_0_6_0(one, _two):
    clear([one])
    with bundled(emulating(one)) as new:
        old = running(new, qemu_bundles.install_beside(new.home, released(one, "0.6.0").sim))
        boot(new)
        for name in ("first", "second"):
            new.cocoon("vm", "hibernate", "--name", name, "main")
            expect("its platform", platform(new, name), "qemu-tcg,hardware.v2,pc-q35-10.0")
            new.cocoon("vm", "restore", "main", name)
            says(pathlib.Path(f"/proc/{new.record('main')['pid']}/cmdline").read_text(), "host_uso=off")
        expect("USO", uso(new), "000")
        clear([new])
        boot(old)
        new.cocoon("vm", "hibernate", "--name", "again", "main")
        expect("a guest that 0.6.0 has started", platform(new, "again"), "qemu-tcg,pc-q35-10.0")
        clear([new])


@case
def pins_no_guest_that_cannot_have_uso(one, _two):
    clear([one])
    with bundled(emulating(one)) as new:
        for machine, nics in (("pc-q35-10.0", "0"), ("pc-q35-8.1", "1")):
            running(new, new.sim, COCOON_QEMU_MACHINE=machine).cocoon("vm", "run", "--name", "main", "--memory", "512M", "--nics", nics, "busybox")
            boot_id = shell(new, "main", "cat /proc/sys/kernel/random/boot_id")
            new.cocoon("vm", "hibernate", "--name", "saved", "main")
            expect("its platform", platform(new, "saved"), f"qemu-tcg,{machine}")
            new.cocoon("vm", "restore", "main", "saved")
            expect("the guest", shell(new, "main", "cat /proc/sys/kernel/random/boot_id"), boot_id)
            clear([new])


def survives_changes_by_one_vcpu(host):
    """One vCPU adds and removes a PCI device and patches the kernel's code, as a boot does, while the other takes interrupts."""
    script = """device=$(dirname $(grep -l 0x1005 /sys/bus/pci/devices/*/device))
        taskset 2 sh -c 'while usleep 100; do :; done' > /dev/null 2>&1 &
        taskset 1 sh -ec "for round in \\$(seq 30); do echo 1 > $device/remove; echo 1 > /sys/bus/pci/rescan; done
            for round in \\$(seq 200); do echo \\$((round % 2)) > /proc/sys/kernel/sched_schedstats; done" && echo survived
        kill $!"""
    host.cocoon("vm", "run", "--name", "pair", "--cpu", "2", "--memory", "512M", "busybox")
    expect("the booted guest", shell(host, "pair", script), "survived")
    host.cocoon("vm", "hibernate", "--name", "pair", "pair")
    host.cocoon("vm", "restore", "pair", "pair")
    expect("the resumed guest", shell(host, "pair", script), "survived")
    host.cocoon("vm", "rm", "--force", "pair")


@case
def survives_changes_of_its_memory_map_and_code(one, _two):
    survives_changes_by_one_vcpu(one)


@case
def survives_changes_of_its_memory_map_and_code_on_the_bundle(one, _two):
    with bundled(one) as host:
        survives_changes_by_one_vcpu(host)


@case
def keeps_its_bundle_and_machine_type_through_upgrades(one, _two):
    clear([one])
    with bundled(one) as host:
        says(host.cocoon("version"), "\nQEMU: 10.")
        boot(host)
        for name in ("second", "third", "fourth"):
            qemu_bundles.install(host.home, host.build, qemu_bundles.debian(), name)
        expect("bundles in use", qemu_bundles.in_use(host.home), ["first"])
        shutil.rmtree(host.home / "qemu/first")  # as an administrator might
        host.env["COCOON_QEMU_MACHINE"] = "pc-q35-9.2"
        for name in ("saved", "again"):
            host.cocoon("vm", "hibernate", "--name", name, "main")
            expect("machine type, and bundles in use", (machine_of(host, name), qemu_bundles.in_use(host.home)), ("pc-q35-10.0", []))
            host.cocoon("vm", "restore", "main", name)
            is_intact(host)
            expect("bundles in use", qemu_bundles.in_use(host.home), ["fourth"])
        for machine, cause in (("pc-q35-99.0", "lacks the machine type"), ("q35", "must be pc-q35-7.2 or")):
            says(running(host, host.sim, COCOON_QEMU_MACHINE=machine).refusal("version"), cause)
        clear([host])


@case
def is_saved_after_its_package_is_removed(one, _two):
    with tempfile.TemporaryDirectory(dir=one.root.parent) as prefix:
        program = pathlib.Path(shutil.which("qemu-system-x86_64")).resolve()
        os.mkdir(f"{prefix}/bin")
        copy = shutil.copy(program, f"{prefix}/bin")
        for name in ("lib", "share"):
            os.symlink(program.parents[1] / name, f"{prefix}/{name}")
        one.cocoon("vm", "hibernate", "--name", "before", "main")
        running(one, one.sim, PATH=f"{prefix}/bin").cocoon("vm", "restore", "main", "before")
        expect("it runs the copy", os.path.samefile(f"/proc/{one.record('main')['pid']}/exe", copy), True)
    one.cocoon("vm", "hibernate", "--name", "after", "main")
    one.cocoon("vm", "restore", "main", "after")
    is_intact(one)


@case
def resumes_a_snapshot_of_0_4_0(one, _two):
    old = released(one, "0.4.0")
    clear([one])
    boot(old)
    old.cocoon("vm", "hibernate", "--name", "old", "main")
    one.cocoon("vm", "restore", "main", "old")
    is_intact(one)
    clear([one])


@case
def keeps_a_snapshot_that_is_being_read(one, _two):
    one.cocoon("snapshot", "save", "--name", "read", "main")
    with subprocess.Popen([one.sim, "snapshot", "export", "read"], env=one.env, stdout=subprocess.PIPE) as export:
        export.stdout.read(1)
        says(one.refusal("snapshot", "rm", "read"), "is in use by an active")
        export.kill()


@case
def resumes_after_a_reboot_that_reuses_its_pid(one, _two):
    one.cocoon("vm", "hibernate", "--name", "saved", "main")
    shutil.rmtree(one.root / "run")
    subprocess.run(["ip", "link", "delete", "host1"], check=True)
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as other:
        path = one.root / f"qemu/vms/{one.record('main')['id']}.json"
        ticks = int(pathlib.Path(f"/proc/{other.pid}/stat").read_text().split()[21])
        path.write_text(json.dumps(json.loads(path.read_text()) | {
            "state": "running", "pid": other.pid, "qemu": {"start_ticks": ticks, "boot_id": "earlier"}}))
        expect("state", one.record("main")["state"], "stopped")
        one.cocoon("vm", "restore", "main", "saved")
        expect("the other process", other.poll(), None)
    is_intact(one)
    wait("ping", PATIENCE, lambda: answers_ping(address(one, "main")))


@case
def runs_qemu_and_the_relay_unprivileged(one, _two):
    qemu, users = one.record("main")["pid"], set()
    says(pathlib.Path(f"/proc/{qemu}/status").read_text(), "Seccomp:\t2")
    wait("one relay", PATIENCE, lambda: len(processes(one, "cocoon-relay")) == 1)
    (relay,) = processes(one, "cocoon-relay")
    expect("the relay's files", os.listdir(f"/proc/{relay}/root"), [])
    for kind in ("mnt", "net", "pid", "ipc", "uts"):
        expect(f"{kind} namespaces", len({os.readlink(f"/proc/{pid}/ns/{kind}") for pid in (qemu, relay, "self")}), 3)
    for pid in (qemu, relay):
        status = dict(re.findall(r"(\w+):\t(.*)", pathlib.Path(f"/proc/{pid}/status").read_text()))
        expect("privileges", (int(status["CapPrm"], 16), status["NoNewPrivs"]), (0, "1"))
        expect("mounts", {line.split()[5][:2] for line in pathlib.Path(f"/proc/{pid}/mountinfo").read_text().splitlines()}, {"ro"})
        says(" ".join(pathlib.Path(f"/proc/{pid}/limits").read_text().split()), "Max processes 1024 1024")
        users |= set(map(int, status["Uid"].split() + status["Gid"].split()))
    if pathlib.Path("/proc/self/uid_map").read_text().split()[2] == "1":  # the tests run without root
        return
    expect("two users, neither root", (len(users), 0 in users), (2, False))
    neighbour = max(users) + 1
    for path in (f"/proc/{qemu}/mem", f"/proc/{qemu}/fd/3", folder(one) / "cow.raw"):
        says(subprocess.run(["head", "-c1", path], user=neighbour, group=neighbour, extra_groups=[], env={}, capture_output=True,
                            text=True, check=False).stderr, "Permission denied")
    expect("modes", {path.stat().st_mode & 0o777 for path in (one.root / "qemu", one.root / "run")}, {0o700})


@case
def replaces_a_relay_that_died(one, _two):
    wait("one relay", PATIENCE, lambda: len(processes(one, "cocoon-relay")) == 1)
    with session(one, "cat /dev/zero") as busy:
        busy.stdout.read(MIB)
        os.kill(processes(one, "cocoon-relay")[0], signal.SIGKILL)
        busy.stdout.read()
        expect("exit status", busy.wait(), 1)
    with open(folder(one) / "relay.lock") as lock:  # as the dying relay holds it on a busy machine
        fcntl.flock(lock, fcntl.LOCK_EX)
        with session(one, "echo here") as early:
            time.sleep(1)
            lock.close()
            expect("the next command", early.stdout.read(), b"here\n")
    is_intact(one)


@case
def serves_the_console_and_bounds_its_log(one, _two):
    log = folder(one) / "console.log"
    log.write_bytes(b"earlier\n" * (2 * MIB // 8))
    with socket.socket(socket.AF_UNIX) as console, contextlib.chdir(folder(one)):
        console.settimeout(one.call_seconds)
        console.connect(os.path.relpath(one.record("main")["console_path"]))
        with session(one, "exec < /dev/ttyS0; echo; read line; echo got $line > /dev/ttyS0") as reader:
            reader.stdout.readline()
            console.sendall(b"typed\n")
            expect("the console responds", b"got typed\r\n" in console.makefile("rb"), True)
    says(one.cocoon("vm", "logs", "--tail", "5", "main"), "got typed\n")
    expect("the log is halved", MIB <= log.stat().st_size < 2 * MIB, True)


class Conformance(cli_conformance.Run):
    def call(self, *words, **streams):
        """Without the flags that the help does not list, as vk-cocoon calls it."""
        kept = [word for before, word in itertools.pairwise(("", *words)) if word != "--pull" and "--password" not in (before, word)]
        return super().call(*kept, **streams)

    def case(self, name, *words, **streams):
        return None if "password" in name else super().case(name, *words, **streams)

    def hypervisor(self, name, record):
        counted = pathlib.Path("/proc/self/net/dev").read_text()
        self.facts[name] = {f"counts its TAP={record['network_configs'][0]['tap'] + ':' in counted}"}


@case
def conforms_to_the_cocoon_cli(one, _two):
    observed = Conformance([one.sim], "busybox", "cocoon-bridge", one.call_seconds, one.env).observe()
    expect("differences", cli_compare.differences_of_qemu(observed), [])


@case
def collects_only_layers_that_nothing_needs(one, two):
    def keeps_a_layer():
        two.cocoon("gc")
        return any((two.root / "qemu/layers").glob("*.squashfs"))
    expect("import", two.run("image", "import", "busybox", input=one.tar).stderr, b"")
    expect("for an image", keeps_a_layer(), True)
    boot(two)
    two.cocoon("image", "rm", "busybox")
    two.run("image", "rm", "other-name")  # from an earlier case, if that has run
    expect("for a VM", keeps_a_layer(), True)
    two.cocoon("snapshot", "save", "--name", "saved", "main")
    two.cocoon("vm", "rm", "--force", "main")
    expect("for a snapshot", keeps_a_layer(), True)
    two.cocoon("vm", "clone", "--name", "copy", "saved")
    is_intact(two, "copy")
    clear([two])
    expect("for nothing", keeps_a_layer(), False)


@case
def keeps_its_disk_over_a_crash(one, _two):
    before = one.ask("main", "md5sum", "/data")
    os.kill(one.record("main")["pid"], signal.SIGKILL)
    wait("stale", PATIENCE, lambda: one.record("main").get("stale"))
    one.cocoon("vm", "start", "main")
    expect("the file", one.ask("main", "md5sum", "/data"), before)
    one.cocoon("vm", "rm", "--force", "main")
    wait("no process is left", PATIENCE, lambda: not processes(one, ""))
    expect("taps", [name for _, name in socket.if_nameindex() if name.startswith("tap")], [])


def clear(hosts, kept=None):
    for host in hosts:
        for vm in set(host.vms()) - {kept}:
            host.cocoon("vm", "rm", "--force", vm)
        for snapshot in snapshots(host):
            host.cocoon("snapshot", "rm", snapshot)


def consoles(hosts):
    return "".join(f"--- {vm}\n{host.run('vm', 'logs', '--tail', '80', vm).stdout.decode(errors='replace')}\n"
                   for host in hosts for vm in host.vms())


def main(cases):
    def run(case):
        if "main" not in hosts[0].vms():
            boot(hosts[0])
        case(*hosts)
    chosen, results = choose(cases), Results()
    with tempfile.TemporaryDirectory(prefix="cocoon-qemu-") as name:  # mode 0700, like a home
        hosts = [QemuHost(pathlib.Path(name), number, REPO / "build" / (os.environ.get("VARIANT") or "release")) for number in (1, 2)]
        hosts[0].tar = hosts[0].prepare(plain_images.busybox(pathlib.Path(name, "layout")))
        expect("import", hosts[0].run("image", "import", "busybox", input=hosts[0].tar).stderr, b"")
        try:
            for case in chosen:
                if results.run(run, case, name=case.__name__, describe=lambda: consoles(hosts)):
                    clear(hosts, kept="main")
                else:
                    clear(hosts)
        finally:
            clear(hosts)
    return results.finish()


if __name__ == "__main__":
    qemu_bundles.debian()
    enter_namespace()
    sys.exit(main(CASES))
