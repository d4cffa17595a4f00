"""Reboots from the disk on real VMs, through the Python client and the plugin, as a user with the role `edit`."""
import asyncio
import json
import os
import pathlib
import re
import sys

os.environ.setdefault("PATIENCE", "300")  # for an emulated boot on a busy machine
sys.path.extend(str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("cluster", "integration"))
from client_cases import PATIENCE, Tenant, expect, raised, wait
from client_tools import begin, in_background, warnings_about
from cocoon_sandbox import CommandLost, ConditionError, Reboot, create
from qemu_client import Cluster, booted
from qemu_placement import TRAIT, traits

import plain_images
import qemu_bundles
from case_runner import Skipped
from cases import SET, VM, is_ready, run_suite
from claims import cocoonpool, fill_pool
from cluster import enter_namespace
from old_releases import run_by
from plain_guests import agent_of

SMALL, DOUBLE = (1, 512, 10), (2, 1024, 20)
DOUBLED = {"cpu": 2, "memory": "1Gi", "storage": "20Gi"}
WRITER = """exec python3 -uc '
import os, sqlite3
database = sqlite3.connect("/rows.db")
database.execute("create table if not exists rows (number integer primary key, data blob)")
while True:
    with database:
        number = database.execute("insert into rows (data) values (?)", [os.urandom(3000)]).lastrowid
    print(number)'"""
CHECKER = """
import sqlite3
database = sqlite3.connect("/rows.db", timeout=300)
print(*database.execute("pragma integrity_check").fetchone(), *database.execute("select count(*), max(number) from rows").fetchone())"""

# It has /value only in its memory, and needs two seconds to write it.
LAST_WRITE = """trap 'sleep 2; echo $value >> /last; exit' TERM; echo $$ > /pid
while :; do [ ! -e /value ] || { read value < /value; rm /value; }; sleep 0.1; done"""
SLOW_END = "trap 'sleep 5; echo end >> /lines; exit' TERM; echo start >> /lines; while :; do sleep 0.1; done"


def size(box):
    """(CPUs, MiB of memory, GiB of storage), rounded to what the guest was given."""
    cpus, memory, blocks = box.shell("nproc; grep MemTotal /proc/meminfo | tr -dc '0-9\\n'; stat -fc %b /", check=True).text.split()
    return int(cpus), round(int(memory) / (256 << 10)) * 256, round(int(blocks) * 4096 / (1 << 30) / 0.984)


def boot_id(box):
    return box.read("/proc/sys/kernel/random/boot_id")


def write_unsynced(box, text):
    """Without a sync, the guest's kernel would keep this file in memory for an hour."""
    box.shell(f"echo 360000 | tee /proc/sys/vm/dirty_expire_centisecs > /proc/sys/vm/dirty_writeback_centisecs; echo {text} > /late", check=True)


class Writer:
    """SQLite commits rows, and reports each one."""

    def __init__(self, box):
        self.output = bytearray()
        self.running = begin(box, WRITER, on_stdout=self.output.extend, timeout=None)
        self.await_more()

    def committed(self):
        return int(([b"0", *bytes(self.output).split(b"\n")])[-2])

    def await_more(self):
        before = self.committed()
        wait("SQLite commits", PATIENCE, lambda: self.committed() > before + 20 or (self.running.done() and self.running.result()))

    def expect_lost_with_rows_kept(self, box):
        raised(CommandLost, "is not started again", self.running.result, PATIENCE)
        expect_rows(box, self.committed())


def expect_rows(box, committed):
    verdict, count, last = box.run(["python3", "-c", CHECKER], check=True).text.split()
    expect(f"integrity_check, and whether rows 1 to {committed} are among {count}", (verdict, count == last, int(last) >= committed),
           ("ok", True, True))
    print(f"     {box.name}: integrity_check {verdict}, {committed} rows reported, {count} present", flush=True)


def grows_while_sqlite_writes(case):
    with booted(case, plain_images.debian) as (_, box):
        process, writer = box.start(["sleep", "1000"]), Writer(box)
        write_unsynced(box, "kept")
        expect("the sizes and the result", (size(box), box.reboot(**DOUBLED), size(box)), (SMALL, Reboot(synced=True), DOUBLE))
        writer.expect_lost_with_rows_kept(box)
        raised(CommandLost, "", process.poll)
        expect("the file, and the summary", (box.read("/late"), box.refresh().memory), (b"kept\n", "1Gi"))
        expect("the loss", case.losses()[box.pod_name]["cause"], "Rebooted")

        before = boot_id(box)
        raised(ConditionError, "Nothing was changed", box.reboot, storage="10Gi")
        box.pause()
        box.resume()
        with box.fork() as fork:
            expect("the guest and its fork", [(boot_id(each), size(each)) for each in (box, fork)], [(before, DOUBLE)] * 2)


def fork_grows_and_spares_its_source(case):
    with booted(case, plain_images.debian) as (_, box):
        before, writer = boot_id(box), Writer(box)
        inherited = writer.committed()
        with box.fork() as fork:
            fork.shell("for pid in $(grep -l python3 /proc/[0-9]*/comm | cut -d/ -f3); do kill -9 $pid; done", check=True)
            own = Writer(fork)
            expect("the result and the size", (asyncio.run(fork.aio.reboot(**DOUBLED)), size(fork)), (Reboot(synced=True), DOUBLE))
            own.expect_lost_with_rows_kept(fork)
            expect("whether it has its source's rows too", own.committed() > inherited, True)
            expect("pods with a loss", list(case.losses()), [fork.pod_name])
        writer.await_more()
        box.shell("for pid in $(grep -l python3 /proc/[0-9]*/comm | cut -d/ -f3); do kill -9 $pid; done", check=True)
        expect("the source", (writer.running.result(PATIENCE).exit_code, boot_id(box), size(box)), (137, before, SMALL))
        expect_rows(box, writer.committed())


def reboot_through_kills(case, find_daemon):
    """The daemon is killed as soon as each step shows in the API server."""
    def has(key):
        return lambda found: key in found["metadata"].get("annotations", {})

    def await_version(step, history, name, shows):
        wait(step, PATIENCE, lambda: any(map(shows, history.versions(name))) or (rebooting.done() and not rebooting.result()), 0.005)

    with booted(case, plain_images.debian) as (_, box):
        writer, daemon = Writer(box), find_daemon()
        write_unsynced(box, "kept")
        rebooting = in_background(lambda: box.reboot(**DOUBLED, timeout=5 * PATIENCE))
        await_version("the request is accepted", case.set_history, box.name, has(SET + "reboot"))
        for step, shows in (
                ("the sync is requested", has(VM + "sync-request")),
                ("the guest has synced", has(VM + "sync-result")),
                ("it is saved", lambda pod: pod["metadata"]["annotations"].get(VM + "lifecycle-state") == "hibernated"),
                ("the new pod exists", has(VM + "boot-from")),
                ("the boot begins", has(VM + "booted-from")),
                ("the guest runs", lambda pod: has(VM + "booted-from")(pod) and is_ready(pod)),
                ("the end", lambda _: True)):
            daemon.kill()
            daemon.start()
            await_version(step, case.pod_history, box.pod_name, shows)
        expect("the result and the size", (rebooting.result(5 * PATIENCE), size(box)), (Reboot(synced=True), DOUBLE))
        writer.expect_lost_with_rows_kept(box)
        expect("the file, and VMs", (box.read("/late"), len(case.nodes[0].vms())), (b"kept\n", 1))


def operator_is_killed_at_each_step(case):
    reboot_through_kills(case, lambda: case.cluster.operator)


def node_is_killed_at_each_step(case):
    reboot_through_kills(case, lambda: case.nodes[0].vk)


def grows_by_an_edit(case):
    with booted(case, plain_images.debian) as (user, box):
        writer = Writer(box)
        write_unsynced(box, "kept")
        resources = '{"cpu": "2", "memory": "1Gi"}'
        user.kubectl("patch", "cocoonset", box.name, "--type=merge", "-p",
                     f'{{"spec": {{"agent": {{"storage": "20Gi", "resources": {{"limits": {resources}, "requests": {resources}}}}}}}}}')
        wait("the reboot", PATIENCE, lambda: case.cocoonset(box.name)["status"].get("reboot", {}).get("phase") == "Completed", 0.5)
        writer.expect_lost_with_rows_kept(box)
        expect("the size and the file", (size(box), box.read("/late")), (DOUBLE, b"kept\n"))


def expect_last_writes(case, box):
    """Through a resize, a reboot that fails, and the undo."""
    def tell(value):
        box.shell(f"echo {value} > /next; mv /next /value; while [ -e /value ]; do sleep 0.1; done", check=True)

    case.edit(box.name, agent={"command": ["sh", "-c", LAST_WRITE]})
    tell("first")
    before = boot_id(box), box.read("/pid")
    expect("the resize", (box.reboot(memory="1Gi"), size(box), box.read("/last")), (Reboot(synced=True), (1, 1024, 10), b"first\n"))
    undo = re.search(r"[\w.-]+-discarded-\w+", case.losses()[box.pod_name]["message"])[0]

    tell("second")
    rebooted = boot_id(box)
    box.shell("rm /.cocoon/image; mkdir /.cocoon/image", check=True)  # process 1 then powers off at the next boot
    raised(ConditionError, "the VM stopped before its guest responded", box.reboot)
    tell("third")
    expect("the guest after a failed reboot", (boot_id(box), box.read("/last")), (rebooted, b"first\nsecond\n"))

    box.restore(undo, timeout=PATIENCE)
    tell("fourth")
    expect("the undo's guest and program", (boot_id(box), box.read("/pid"), box.shell("cat /last").text), (*before, ""))


def command_keeps_its_last_write(case):
    with booted(case) as (_, box):
        expect_last_writes(case, box)


def command_of_0_8_keeps_its_last_write(case):
    node, user = case.add_node(), Tenant(case)
    with run_by(case, node, "0.8.0"):
        box = create(case.cluster.image_of(plain_images.busybox), cpu=1, memory="512Mi", spec={"nodePool": case.pool}, **user.access)
    with box:
        wait("its labels", PATIENCE, lambda: TRAIT + "prepares-mounts" in traits(case, node))
        expect_last_writes(case, box)


def reverted_edit_starts_the_command_again(case):
    def resize(memory):
        resources = {kind: {"memory": memory} for kind in ("limits", "requests")}
        user.kubectl("patch", "cocoonset", box.name, "--type=merge", "-p", json.dumps({"spec": {"agent": {"resources": resources}}}))

    def await_lines(*lines):
        wait(f"the lines {lines}", PATIENCE, lambda: tuple(box.shell("cat /lines").text.split()) == lines, 0.5)

    with booted(case) as (user, box):
        for key in ("prepare-request", "prepare-result", "boot-pending", "outdated"):
            status, _, errors = user.run("kubectl", "annotate", "pod", box.pod_name, f"{VM}{key}=true")
            expect(f"whether a user is refused {key} ({errors})", (status, key in errors), (1, True))
        case.edit(box.name, agent={"command": ["sh", "-c", SLOW_END]})
        await_lines("start")
        before = boot_id(box)
        resize("1Gi")
        wait("the stop", PATIENCE, lambda: any(pod["metadata"]["annotations"].get(VM + "hibernate") == "true" and not is_ready(pod)
                                               for pod in case.pod_history.versions(box.pod_name)), 0.05)
        resize("512Mi")
        wait("the end", PATIENCE, lambda: case.cocoonset(box.name)["status"]["reboot"]["reason"] == "Interrupted", 0.5)
        await_lines("start", "end", "start")
        expect("the guest, and losses", (boot_id(box), size(box), case.losses()), (before, SMALL, {}))

        status, output, errors = user.run("kubectl", "cocoon", "reboot", box.name, "--memory=1Gi")
        expect(f"the plugin's result ({errors})", (status, output.split()[-1:], "power cut" in errors), (0, ["rebooted"], False))
        await_lines("start", "end", "start", "end", "start")


def redis_keeps_its_last_write(case):
    def ask(*words):
        wait("Redis responds", PATIENCE, lambda: box.run(["redis-cli", "ping"]).text == "PONG\n", 0.5)
        return box.run(["redis-cli", *words], check=True).text.strip()

    with booted(case, plain_images.redis) as (_, box):
        expect("the write, and Redis's files", (ask("set", "key", "last"), box.shell("ls /data").text), ("OK", ""))
        expect("the resize", (box.reboot(memory="1Gi"), size(box), ask("get", "key")), (Reboot(synced=True), (1, 1024, 10), "last"))


def edits_that_keep_the_guest(case):
    with booted(case, VK_ALLOWED_NETWORKS="second") as (_, box):
        before, process = boot_id(box), box.start(["sleep", "1000"])
        case.edit(box.name, hibernatePolicy="release", agent={"resources": {kind: {"memory": "1Ti"} for kind in ("limits", "requests")}})
        case.await_condition("EditNotApplied", "512Gi of memory", name=box.name)
        raised(ConditionError, "Nothing was changed", box.reboot)
        box.pause()
        box.resume()
        case.await_condition("EditNotApplied", "512Gi of memory", name=box.name)

        plugin = {"type": "bridge", "bridge": "second0", "isGateway": True, "ipam": {"type": "host-local", "subnet": "10.99.7.0/24"}}
        (case.nodes[0].root / "cni/net.d/95-second.conflist").write_text(json.dumps({"cniVersion": "1.0.0", "name": "second", "plugins": [plugin]}))
        case.edit(box.name, agent={"network": "second", "noDirectIO": True})
        case.await_running(box.name, lambda pod: pod["status"].get("podIP", "").startswith("10.99.7."))
        box.shell("ping -c 1 -W 30 10.99.7.1 && ip address | grep 'inet 10.99.7.'", check=True)
        expect("the guest, its process and its losses", (boot_id(box), size(box), process.poll(), case.losses()), (before, SMALL, None, {}))

        box.pause()
        case.edit(box.name, agent={"resources": {kind: {"memory": "1Gi"} for kind in ("limits", "requests")}})
        box.resume()
        case.await_condition("EditNotApplied", "hibernated", name=box.name)
        expect("the guest after an edit during a pause", (boot_id(box), size(box)), (before, SMALL))
        write_unsynced(box, "kept")
        expect("the reboot that applies it", (box.reboot(), size(box), box.read("/late")), (Reboot(synced=True), (1, 1024, 10), b"kept\n"))


def paused_claim_keeps_its_last_file(case):
    case.add_node()
    fill_pool(case, cocoonpool(case, template={"agent": agent_of(case.cluster.image_of(plain_images.busybox))}, replicas=0))
    user = Tenant(case)
    with user.claim(env={"OWN": "value"}) as box:
        before = boot_id(box)
        write_unsynced(box, "kept")
        box.pause()
        status, output, errors = user.run("kubectl", "cocoon", "reboot", box.name, "--cpu=2", "--memory=1Gi", "--storage=20Gi")
        expect(f"the plugin's result ({errors})", (status, output.split()[-1:], "power cut" in errors), (0, ["rebooted"], False))
        expect("the guest", (boot_id(box) != before, size(box), box.shell("cat /late; echo $OWN").text), (True, DOUBLE, "kept\nvalue\n"))
        write_unsynced(box, "again")
        expect("a reboot with the same size", (box.reboot(), size(box), box.shell("cat /late; echo $OWN").text),
               (Reboot(synced=True), DOUBLE, "again\nvalue\n"))


def wedged_guest_boots_as_after_a_power_cut(case):
    with booted(case) as (_, box), warnings_about("power cut") as warnings:
        box.shell("echo kept > /file; sync; echo 0 > /proc/sys/kernel/panic; (sleep 1; echo c > /proc/sysrq-trigger) > /dev/null 2>&1 &", check=True)
        wait("the kernel has stopped", PATIENCE, lambda: "Kernel panic" in case.nodes[0].cocoon("vm", "logs", case.vm_name(box.pod_name)), 0.5)
        expect("the result, and warnings", (box.reboot(memory="1Gi"), len(warnings())), (Reboot(synced=False), 1))
        expect("the size and the file", (size(box), box.read("/file")), ((1, 1024, 10), b"kept\n"))


def stranded_snapshot_gives_back_its_files(case):
    bundled = str(qemu_bundles.install(case.cluster.dir / "hosts", case.cluster.build, qemu_bundles.debian()))
    unlike = case.add_node()
    if TRAIT + "pc-q35-10.0" in traits(case, unlike):
        raise Skipped("this machine's QEMU is as new as the bundle's", optional=True)
    case.kubectl("cordon", unlike.name)
    with booted(case, VK_COCOON_BIN=bundled, COCOON_QEMU_MACHINE="pc-q35-10.0") as (_, box):
        box.shell("echo kept > /file; sync", check=True)
        case.drain(case.nodes[1])
        expect("exit status of its agent", case.nodes[1].vk.stop(), 0)
        case.kubectl("delete", "node", case.nodes[1].name)
        case.kubectl("uncordon", unlike.name)
        case.await_condition("cannot be scheduled", "pc-q35-10.0", name=box.name)
        expect("the result and the file", (box.reboot(), box.read("/file")), (Reboot(synced=False), b"kept\n"))
        box.pause()
        box.resume()
        expect("the file after a pause", box.read("/file"), b"kept\n")


def guest_of_0_6_gets_no_larger_disk(case):
    node, user = case.add_node(), Tenant(case)
    with run_by(case, node, "0.6.0"):
        box = create(case.cluster.image_of(plain_images.busybox), cpu=1, memory="512Mi", spec={"nodePool": case.pool}, **user.access)
    with box:
        wait("its labels", PATIENCE, lambda: TRAIT + "boots-disks" in traits(case, node))
        before = boot_id(box)
        print("    ", raised(ConditionError, "cannot extend its file system", box.reboot, **DOUBLED))
        expect("the guest of 0.6.0 after the upgrade", (boot_id(box), size(box)), (before, SMALL))
        write_unsynced(box, "again")
        expect("more memory for it", (box.reboot(memory="1Gi"), size(box), box.read("/late")), (Reboot(synced=False), (1, 1024, 10), b"again\n"))


if __name__ == "__main__":
    qemu_bundles.debian()
    plain_images.redis_packages()
    enter_namespace()
    sys.exit(run_suite([], [grows_while_sqlite_writes, fork_grows_and_spares_its_source, operator_is_killed_at_each_step,
                            node_is_killed_at_each_step, grows_by_an_edit, edits_that_keep_the_guest, paused_claim_keeps_its_last_file,
                            wedged_guest_boots_as_after_a_power_cut, stranded_snapshot_gives_back_its_files,
                            command_keeps_its_last_write, command_of_0_8_keeps_its_last_write, redis_keeps_its_last_write,
                            reverted_edit_starts_the_command_again, guest_of_0_6_gets_no_larger_disk], cluster_class=Cluster))
