#!/usr/bin/env python3
"""test/run qemu-simulated-cli: cocoon-sim with real guests (test/cocoon-sim/qemu.c), without a cluster: two hosts, each a folder and a
bridge. Ends with `N passed, M failed`; no guest and no tap is left."""
import contextlib
import hashlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time

from cluster import IMAGE, REPO, Mismatch, enter_namespace, http_get, wait
from guest_watch import ask
from host import Host, setup_script
from real_guests import answers_ping, assets
from scenario import expect

PATIENCE = 60
RAM_BYTES = 128 << 20
PAGE_BYTES = 4096
CHANGED_PAGES_MAX = RAM_BYTES // PAGE_BYTES // 50


def snapshot_folder(host, name):
    return host.root / "snapshot/localfile" / json.loads(host.cocoon("snapshot", "inspect", name))["id"]


def pages(folder):
    memory = (folder / "memory-ranges").read_bytes()
    return [memory[at:at + PAGE_BYTES] for at in range(0, len(memory), PAGE_BYTES)]


def digests(folder):
    return {path.name: hashlib.sha256(path.read_bytes()).hexdigest() for path in folder.iterdir()}


def expect_dense(folder):
    with open(folder / "memory-ranges", "rb") as memory:
        expect("size of the memory file", os.fstat(memory.fileno()).st_size, RAM_BYTES)
        expect("its first hole", os.lseek(memory.fileno(), 0, os.SEEK_HOLE), RAM_BYTES)


class Check:
    """The cases build on each other, in this order."""

    def __init__(self, directory, sim):
        self.one, self.two = Host(directory, 1, sim), Host(directory, 2, sim)
        self.boot_id, self.seen = "", 0

    def goes_on(self, host, vm):
        expect(f"boot id of {vm}", host.ask(vm, "boot-id"), self.boot_id)
        counter = host.counter(vm)
        if counter < self.seen:
            raise Mismatch(f"{vm} went back: {counter} after {self.seen}")
        return counter

    def hibernate(self, snapshot):
        """Reads the guest for as long as it answers."""
        self.seen = self.one.counter("main")
        with subprocess.Popen([self.one.sim, "vm", "hibernate", "--name", snapshot, "main"], env=self.one.env) as call:
            while call.poll() is None:
                with contextlib.suppress(OSError, ValueError):
                    self.seen = ask("10.88.1.10", 0.5)[0]
                time.sleep(0.02)
        expect("exit status of vm hibernate", call.returncode, 0)

    def boots_and_answers(self):
        self.one.cocoon("image", "pull", IMAGE)
        self.one.cocoon("vm", "run", "--name", "main", IMAGE)
        wait("an answer to a ping", PATIENCE, lambda: answers_ping("10.88.1.10"))
        self.boot_id, self.seen = self.one.ask("main", "boot-id"), self.one.counter("main")
        if int(http_get("http://10.88.1.10:8080/")) < self.seen:
            raise Mismatch("HTTP tells an older count than the agent")

    def runs_commands_in_the_guest(self):
        expect("echo", self.one.ask("main", "echo", "a", "b"), "a b")
        expect("address", self.one.ask("main", "address"), "10.88.1.10")
        expect("exit status", self.one.run("vm", "exec", "main", "--", "exit", "7").returncode, 7)
        done = self.one.run("vm", "exec", "main", "--", "frobnicate")
        expect("unknown command", (done.returncode, done.stderr), (127, b"frobnicate: command not found\n"))

    def tells_its_console(self):
        expect("first line", self.one.cocoon("vm", "logs", "main").split("boot id ")[1].split()[0], self.boot_id)
        expect("lines of --tail 1", len(self.one.cocoon("vm", "logs", "--tail", "1", "main").splitlines()), 1)
        expect("lines of --tail 0", self.one.cocoon("vm", "logs", "--tail", "0", "main"), "")

    def is_saved_and_runs_on(self):
        self.one.cocoon("snapshot", "save", "--name", "saved", "main")
        self.seen = self.goes_on(self.one, "main")
        folder = snapshot_folder(self.one, "saved")
        expect("files of the snapshot", sorted(path.name for path in folder.iterdir()),
               ["cocoon.json", "config.json", "cow.raw", "device-state", "memory-ranges", "state.json"])
        if (size := (folder / "device-state").stat().st_size) > 2 << 20:
            raise Mismatch(f"the state of the devices has {size} bytes: the RAM is in it")
        again = self.one.run("snapshot", "save", "--name", "saved", "main")
        expect("a name twice", (again.returncode, b"already exists" in again.stderr), (1, True))

    def saves_a_flat_memory(self):
        self.one.cocoon("snapshot", "save", "--name", "later", "main")
        folders = [snapshot_folder(self.one, name) for name in ("saved", "later")]
        for folder in folders:
            expect_dense(folder)
        before, after = map(pages, folders)
        # The BIOS keeps the port of the first serial line at the address 0x400.
        expect("the word at 0x400", int.from_bytes(before[0][0x400:0x402], "little"), 0x3F8)
        used = len(before) - before.count(bytes(PAGE_BYTES))
        if used * PAGE_BYTES < 32 << 20:
            raise Mismatch(f"{used} pages are not zero, a Linux that has booted has more")
        changed = sum(old != new for old, new in zip(before, after, strict=True))
        print(f"     {changed} of {len(before)} pages differ between two saves, {used} are not zero")
        if not 0 < changed <= CHANGED_PAGES_MAX:
            raise Mismatch(f"{changed} pages differ, want 1 to {CHANGED_PAGES_MAX}")
        self.one.cocoon("snapshot", "rm", "later")

    def forks_beside_its_source(self):
        self.seen = 0  # of an earlier moment than what the source has counted since
        saved = digests(snapshot_folder(self.one, "saved"))
        self.one.cocoon("vm", "clone", "--name", "fork", "saved")
        self.goes_on(self.one, "fork")
        for vm, address in (("main", "10.88.1.10"), ("fork", "10.88.1.11")):
            expect(f"address of {vm}", self.one.ask(vm, "address"), address)
            wait(f"{vm} answers", PATIENCE, lambda address=address: answers_ping(address))
            http_get(f"http://{address}:8080/")
        expect("the snapshot under a running clone", digests(snapshot_folder(self.one, "saved")), saved)

    def is_cloned_from_a_folder_with_holes(self):
        folder = self.one.root / "unpacked"
        subprocess.run(["cp", "-r", "--sparse=always", snapshot_folder(self.one, "saved"), folder], check=True)
        config = json.loads(self.one.cocoon("snapshot", "inspect", "saved"))
        (folder / "snapshot.json").write_text(json.dumps({"version": 1, "config": config}))
        expect("the memory has holes", (folder / "memory-ranges").stat().st_blocks * 512 < RAM_BYTES, True)
        given = digests(folder)
        self.one.cocoon("vm", "clone", "--name", "unpacked", "--from-dir", folder.as_posix())
        self.goes_on(self.one, "unpacked")
        self.one.cocoon("snapshot", "save", "--name", "refilled", "unpacked")
        expect_dense(snapshot_folder(self.one, "refilled"))
        expect("the folder under a running clone", digests(folder), given)
        self.one.cocoon("vm", "rm", "--force", "unpacked")

    def hibernates_and_is_restored(self):
        self.hibernate("stopped")
        expect("state", self.one.record("main")["state"], "stopped")
        expect("a hibernated guest answers", answers_ping("10.88.1.10"), False)
        saved = digests(snapshot_folder(self.one, "stopped"))
        self.one.cocoon("vm", "restore", "main", "stopped")
        self.goes_on(self.one, "main")
        expect("the snapshot under the restored guest", digests(snapshot_folder(self.one, "stopped")), saved)
        wait("it answers at its old address", PATIENCE, lambda: answers_ping("10.88.1.10"))

    def goes_on_elsewhere(self):
        self.hibernate("moved")
        self.one.cocoon("vm", "rm", "--force", "main")
        expect("the old address answers", answers_ping("10.88.1.10"), False)
        archive = self.one.root / "archive"
        with open(archive, "wb") as out:
            expect("export", self.one.run("snapshot", "export", "moved", "-o", "-", stdout=out).returncode, 0)
        with open(archive, "rb") as source:
            expect("import", self.two.run("snapshot", "import", "--name", "moved", stdin=source).returncode, 0)
        self.two.cocoon("vm", "clone", "--pull", "--name", "main", "moved")
        self.seen = self.goes_on(self.two, "main")
        wait("the new address answers", PATIENCE, lambda: answers_ping("10.88.2.10"))
        expect("console after the wake", bool(re.search(r"guest: address 10\.88\.2\.10, counter \d+",
                                                        self.two.cocoon("vm", "logs", "main"))), True)

    def refuses_a_damaged_memory(self):
        folder = snapshot_folder(self.two, "moved")
        for damage, reason in ((lambda: os.truncate(folder / "device-state", 1 << 10), "cannot be restored"),
                               ((folder / "device-state").unlink, "device-state is missing"),
                               (lambda: os.truncate(folder / "memory-ranges", 1 << 20), "memory-ranges is not a file of")):
            damage()
            refusal = self.two.refusal("vm", "clone", "--name", "damaged", "moved")
            expect(f"{reason!r} in {refusal!r}", reason in refusal, True)
            outcome = self.two.cocoon("vm", "reconcile-stale-create", self.record_id("damaged"), "-o", "json")
            expect("outcome", json.loads(outcome)["outcome"], "collected")
        self.goes_on(self.two, "main")

    def record_id(self, vm):
        return self.two.record(vm)["id"]

    def keeps_a_static_address_until_it_is_set_up(self):
        self.two.cocoon("snapshot", "save", "--name", "source", "main")
        self.two.cocoon("vm", "clone", "--network", "static0", "--name", "static", "source")
        nic = self.two.record("static")["network_configs"][0]
        expect("address of the clone", self.two.ask("static", "address"), "10.88.2.10")
        self.two.ask("static", "sh", "-c", setup_script(nic))
        expect("address after the setup", self.two.ask("static", "address"), nic["network"]["ip"])
        wait("it answers there", PATIENCE, lambda: answers_ping(nic["network"]["ip"]))
        self.two.cocoon("vm", "rm", "--force", "static")

    def is_silent_when_it_dies(self):
        os.kill(self.two.record("main")["pid"], 9)
        wait("the VM is stale", PATIENCE, lambda: self.two.record("main").get("stale"))
        expect("a dead guest answers", answers_ping("10.88.2.10"), False)
        self.two.cocoon("vm", "start", "main")
        wait("it boots anew", PATIENCE, lambda: answers_ping("10.88.2.10"))
        expect("the boot id is another", self.two.ask("main", "boot-id") == self.boot_id, False)

    def leaves_nothing(self):
        for host in (self.one, self.two):
            for vm in host.vms():
                host.cocoon("vm", "rm", "--force", vm)
        links = subprocess.run(["ip", "-br", "link"], check=True, stdout=subprocess.PIPE, text=True).stdout
        expect("taps", re.findall(r"^tap\S+", links, re.M), [])

    cases = [boots_and_answers, runs_commands_in_the_guest, tells_its_console, is_saved_and_runs_on, saves_a_flat_memory,
             forks_beside_its_source, is_cloned_from_a_folder_with_holes, hibernates_and_is_restored, goes_on_elsewhere,
             refuses_a_damaged_memory, keeps_a_static_address_until_it_is_set_up, is_silent_when_it_dies, leaves_nothing]


def main():
    directory = pathlib.Path(tempfile.mkdtemp(prefix="cocoon-qemu-"))
    check = Check(directory, REPO / "build" / (os.environ.get("VARIANT") or "release") / "cocoon-sim")
    passed = failed = 0
    try:
        for case in check.cases:
            try:
                case(check)
                passed += 1
                print(f"ok   {case.__name__}", flush=True)
            except (Mismatch, OSError, ValueError, LookupError, subprocess.SubprocessError) as problem:
                failed += 1
                print(f"FAIL {case.__name__}: {type(problem).__name__}: {problem}", flush=True)
                break  # the rest builds on it
    finally:
        for host in (check.one, check.two):
            for vm in host.vms():
                host.run("vm", "rm", "--force", vm)
        shutil.rmtree(directory, ignore_errors=True)
    print(f"{passed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    if "COCOON_SIM_GUEST" not in os.environ:
        os.environ.update(assets())
    enter_namespace()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # ends clean as Ctrl-C does
    sys.exit(main())
