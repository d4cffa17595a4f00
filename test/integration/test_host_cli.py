#!/usr/bin/env python3
"""cocoon-sim does and refuses what the real cocoon CLI does and refuses. Every other test on real servers relies on that.
No cluster; each case has a host of its own. Ends with `N passed, M failed`."""
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cluster import REPO, Mismatch, enter_namespace, http_get, wait  # noqa: E402
from host import IMAGE, Host  # noqa: E402
from scenario import expect  # noqa: E402

PATIENCE = 20


def contains(what, text, part):
    if part not in text:
        raise Mismatch(f"{what}: {part!r} is not in {text!r}")


def counter_at(address):
    return wait(f"an answer from {address}", PATIENCE, lambda: int(http_get(f"http://{address}:8080/", timeout=2)), 0.02)


def boot(host, *flags):
    """Boots the VM `main` and lets it count; returns its boot id."""
    host.cocoon("vm", "run", "--name", "main", *flags, IMAGE)
    wait("the guest counts", PATIENCE, lambda: host.counter("main") > 3, 0.02)
    return host.ask("main", "boot-id")


def saved_counter(host, snapshot):
    folder = json.loads(host.cocoon("snapshot", "inspect", snapshot))["id"]
    return int.from_bytes((host.root / "snapshot/localfile" / folder / "memory-ranges").read_bytes()[:8], sys.byteorder)


def is_paused(host):
    return pathlib.Path(f"/proc/{host.record('main')['pid']}/stat").read_text().rsplit(") ", 1)[1].startswith("T")


def hibernate_stops_the_guest_and_restore_resumes_it(host):
    boot_id, before, last = boot(host), host.record("main"), counter_at(f"{host.subnet}.10")
    contains("console_path", before["console_path"], "/")
    expect("nanoseconds in started_at", bool(re.fullmatch(r"[-\d]{10}T[:\d]{8}\.\d{9}Z", before["started_at"])), True)
    expect("output", host.cocoon("vm", "hibernate", "--name", "s", "--description", "two words", "main"), "")
    stopped = host.record("main")
    expect("record", (stopped["state"], stopped["pid"], stopped["started_at"], stopped.get("console_path")),
           ("stopped", 0, before["started_at"], None))
    expect("description", json.loads(host.cocoon("snapshot", "inspect", "s"))["description"], "two words")
    expect("the snapshot has the last answer", saved_counter(host, "s") >= last, True)
    restored = json.loads(host.cocoon("vm", "restore", "--output", "json", "--restore-mode", "mmap", "main", "s"))
    expect("record", (restored["state"], restored["id"], restored["network_configs"]),
           ("running", before["id"], before["network_configs"]))
    expect("started_at is later", restored["started_at"] > before["started_at"], True)
    expect("boot id", host.ask("main", "boot-id"), boot_id)
    expect("it resumes at its address", counter_at(f"{host.subnet}.10") >= saved_counter(host, "s"), True)


def start_cold_boots_a_hibernated_vm(host):
    boot_id = boot(host)
    host.cocoon("vm", "hibernate", "--name", "s", "main")
    host.cocoon("vm", "start", "main")
    expect("the boot id is kept", host.ask("main", "boot-id") == boot_id, False)
    host.cocoon("vm", "restore", "main", "s")
    expect("boot id after a restore of the running VM", host.ask("main", "boot-id"), boot_id)


def a_taken_name_fails_before_the_pause(host):
    boot(host)
    host.cocoon("snapshot", "save", "--name", "s", "--description", "saved", "main")
    expect("description", json.loads(host.cocoon("snapshot", "inspect", "s"))["description"], "saved")
    host.faults("vm.hibernate * die\n")  # would strike in the pause
    expect("message", host.refusal("vm", "hibernate", "--name", "s", "main"), 'snapshot name "s" already exists')
    expect("paused", is_paused(host), False)


def restore_wants_the_own_snapshot_and_the_same_nics(host):
    boot(host)
    host.cocoon("snapshot", "save", "--name", "s", "main")
    archive = host.run("snapshot", "export", "s", "-o", "-").stdout
    expect("import", host.run("snapshot", "import", "--name", "imported", input=archive).returncode, 0)
    expect("message", host.refusal("vm", "restore", "main", "imported"), "snapshot imported does not belong to VM main")
    host.cocoon("vm", "net", "--nics", "0", "main")
    expect("message", host.refusal("vm", "restore", "main", "s"), "nic count mismatch: vm has 0, snapshot has 1")
    host.cocoon("vm", "net", "--nics", "1", "main")
    contains("message", host.refusal("vm", "restore", "main", "s"), "MAC drifted")
    counter_at(f"{host.subnet}.11")


def a_killed_hibernate_leaves_what_it_had_reached(host):
    boot_id = boot(host)
    for point, state, is_complete in ((1, "running", False), (2, "running", True), (3, "stopped (stale)", True)):
        host.faults(f"vm.hibernate * die {point}\n")
        expect("exit", host.run("vm", "hibernate", "--name", f"s{point}", "main").returncode, -signal.SIGKILL)
        expect(f"after point {point}", (host.record("main")["state"], host.run("snapshot", "inspect", f"s{point}").returncode == 0),
               (state, is_complete))
        if state == "running":
            expect("paused", is_paused(host), True)
            host.cocoon("vm", "start", "main")
            expect("paused after vm start", is_paused(host), False)
    host.cocoon("vm", "restore", "main", "s3")
    expect("boot id", host.ask("main", "boot-id"), boot_id)


def a_verb_waits_for_the_lock_of_its_vm(host):
    boot_id = boot(host)
    host.faults("vm.hibernate * stall 300\n")
    with subprocess.Popen([host.sim, "vm", "hibernate", "--name", "s", "main"], env=host.env) as hibernate:
        wait("the pause", PATIENCE, lambda: hibernate.poll() is not None or is_paused(host), 0.01)
        host.cocoon("vm", "restore", "main", "s")  # the snapshot is not there until the hibernate has ended
    expect("state and boot id", (host.record("main")["state"], host.ask("main", "boot-id")), ("running", boot_id))


def help_shows_what_an_older_cli_lacks(host):
    contains("version", host.cocoon("version"), "Version:        v")
    contains("root", host.cocoon("--help"), "\n  vm ")
    contains("group", host.cocoon("vm", "--help"), "\n  hibernate ")
    contains("verb", host.cocoon("vm", "run", "--help"), "\n      --cpu-weight int ")
    host.faults("vm.hibernate * absent\nvm.run * lacks --cpu-weight\n")
    expect("hibernate in the help", "hibernate" in host.cocoon("vm", "--help"), False)
    expect("help of an unknown verb", host.cocoon("vm", "hibernate", "--help"), host.cocoon("vm", "--help"))
    expect("message", host.refusal("vm", "hibernate", "--name", "s", "main"), "unknown flag: --name")
    expect("--cpu-weight in the help", "--cpu-weight" in host.cocoon("vm", "run", "--help"), False)
    expect("message", host.refusal("vm", "run", "--cpu-weight", "1", IMAGE), "unknown flag: --cpu-weight")


CASES = [hibernate_stops_the_guest_and_restore_resumes_it, start_cold_boots_a_hibernated_vm,
         a_taken_name_fails_before_the_pause, restore_wants_the_own_snapshot_and_the_same_nics,
         a_killed_hibernate_leaves_what_it_had_reached, a_verb_waits_for_the_lock_of_its_vm,
         help_shows_what_an_older_cli_lacks]


def main():
    sim, failed = REPO / "build" / (os.environ.get("VARIANT") or "release") / "cocoon-sim", 0
    with tempfile.TemporaryDirectory(prefix="cocoon-host-") as directory:
        for number, case in enumerate(CASES, 1):
            host = Host(pathlib.Path(directory), number, sim)
            try:
                host.cocoon("image", "pull", IMAGE)
                case(host)
                print(f"ok   {case.__name__}", flush=True)
            except (Mismatch, OSError, ValueError, LookupError, subprocess.SubprocessError) as problem:
                failed += 1
                print(f"FAIL {case.__name__}: {type(problem).__name__}: {problem}", flush=True)
            finally:
                host.faults("")
                for vm in host.vms():
                    host.run("vm", "rm", "--force", vm)
    print(f"{len(CASES) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    enter_namespace()
    sys.exit(main())
