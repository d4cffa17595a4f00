"""The Python client and kubectl on real VMs of cocoon-qemu, as a user with the role `edit`."""
import contextlib
import hashlib
import json
import pathlib
import random
import re
import shutil
import sys
import tempfile
import time

sys.path.extend(str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("cluster", "integration"))
from client_cases import PATIENCE, Tenant, expect, expect_in, processes, raised, sh, wait
from client_tools import Proxy, append_through_cuts, begin, check_kubectl_terminal, in_background, make_tree, read_until, tree_of
from cocoon_sandbox import CommandError, CommandLost, ConditionError, Paused, Result, Timeout, attach, create

import plain_images
from cases import cocoonset, run_suite
from cluster import enter_namespace, http_get
from old_releases import OLDEST_SUPPORTED, run_by
from plain_guests import ImageCluster, agent_of
from small_disk import MIB, leave_free, small_disk
from tenants import TenantCluster

AWAIT_GO = "until [ -e /go ]; do sleep 0.5; done"
GUEST_MIB = 512


class Cluster(TenantCluster, ImageCluster):
    def __init__(self, directory):
        super().__init__(directory)
        self.images = {}

    def image_of(self, build):
        if build not in self.images:
            self.images[build] = self.publish(build)[0]
        return self.images[build]


@contextlib.contextmanager
def booted(case, build=plain_images.busybox, **node_environment):
    case.add_node(**node_environment)
    user = Tenant(case)
    with create(case.cluster.image_of(build), cpu=1, memory="512Mi", spec={"nodePool": case.pool}, **user.access) as box:
        yield user, box


def command_outlasts_everything(case):
    with booted(case) as (_, box):
        script = 'n=0; while [ $n -lt 300 ] || [ ! -e /go ]; do n=$((n + 1)); echo $n; sleep 0.2; done; echo $n > /last; exit 42'
        output, watch = bytearray(), box.watch("/tmp")
        running = begin(box, script, on_stdout=output.extend, timeout=None)

        def continues(after):
            before = output.count(b"\n")
            wait(f"output after {after}", 5 * PATIENCE, lambda: output.count(b"\n") > before + 10 or running.done())
            expect("its result", running.done() and running.result(), False)
            box.mkdir(f"/tmp/{after}")
            expect("the watch's events", [event.path for event in watch.read(wait=False)], [after])
        continues("the start")
        box.pause()
        box.resume()
        continues("a pause")
        second = case.add_node()
        draining, count = in_background(lambda: case.drain(case.nodes[0])), 0
        while not draining.done():
            box.run(sh(f"echo {(count := count + 1)} >> /during"), check=True)
        draining.result()
        case.await_running_on(second, box.name)
        continues("a drain")
        second.vk.kill()
        second.vk.start()
        continues("a kill -9")
        box.write("/go", "")
        code, last = running.result().exit_code, int(box.read("/last"))
        expect("exit code and lines", (code, output.decode()), (42, "".join(f"{n + 1}\n" for n in range(last))))
        expect("the commands during the drain", list(map(int, box.read("/during").split())), list(range(1, count + 1)))
        expect("losses", case.losses(), {})
        print(f"     {last} lines, each once, and exit code {code}; {count} more commands during the drain, each once")


def connections_are_cut(case):
    with booted(case) as (user, box):
        proxy = Proxy(user)
        append_through_cuts(attach(box.name, **proxy.access), proxy)


def check_bulk_data(case, user, box):
    """The data has the bytes that delimit the serial port's frames, the agent's lines and its chunks."""
    data = random.randbytes(9 * MIB) + b"\xff" * MIB + b"\xff\x00\xff\x01\xff\x02\n{\x01" * 100_000
    box.write("/bulk", data)
    expect("the guest's digest", box.run(["md5sum", "/bulk"]).stdout[:32].decode(), hashlib.md5(data).hexdigest())
    expect("read() returns it", box.read("/bulk") == data, True)
    echoed = box.run(["tee", "/dev/stderr"], stdin=data, limit=len(data))
    expect("both outputs return the input", (echoed.stdout == data, echoed.stderr == data), (True, True))
    with tempfile.TemporaryDirectory(dir=case.cluster.dir) as folder:
        sent, received = pathlib.Path(folder, "sent"), pathlib.Path(folder, "received")
        sent.write_bytes(data)
        user.kubectl("cp", str(sent), f"{box.pod_name}:/copied")
        user.kubectl("cp", f"{box.pod_name}:/copied", str(received))
        expect("kubectl cp returns it", received.read_bytes() == data, True)


def bulk_data_with_the_last_release(case):
    """Each release's guest program is reached through each release's relay and `vm exec`."""
    node, user = case.add_node(), Tenant(case)

    def boot():
        return create(case.cluster.image_of(plain_images.busybox), cpu=1, memory="512Mi", spec={"nodePool": case.pool}, **user.access)

    with contextlib.ExitStack() as stack:
        new = stack.enter_context(boot())
        check_bulk_data(case, user, new)
        with run_by(case, node, OLDEST_SUPPORTED):
            check_bulk_data(case, user, new)
            new.pause()
            new.resume()
            check_bulk_data(case, user, new)
        with run_by(case, node, "0.7.0"):  # its guests know only base64
            old = stack.enter_context(boot())
        expect("the guests have the same program", old.read("/.cocoon/cocoon-guest") == new.read("/.cocoon/cocoon-guest"), False)
        check_bulk_data(case, user, new)
        check_bulk_data(case, user, old)
        old.pause()
        old.resume()
        check_bulk_data(case, user, old)
        expect("losses", case.losses(), {})


def forks_and_rollbacks(case):
    with booted(case) as (user, box):
        process, running = box.start(["tee"]), begin(box, f"{AWAIT_GO}; cat /go; touch /done")
        with box.fork() as fork:
            raised(CommandLost, "does not know", fork.process, process.id)
            fork.write("/go", "fork")
            wait("the fork's copy of the command has ended", PATIENCE, lambda: fork.stat("/done"), 0.5)
            expect("the fork's copy of the process, and the source's call", (processes(fork, "tee"), running.done()), (1, False))
        box.write("/go", "source")
        process.write("still here")
        expect("the source", (running.result().text, read_until(process, b"here")), ("source", b"still here"))

        # The snapshot knows the session, and the client never hears that the command ran: only the set's status shows it.
        proxy = Proxy(user)
        other = attach(box.name, **proxy.access)
        sleeping = begin(other, "sleep 9999")
        snapshot = box.snapshot()
        other.run(["true"])
        proxy.lose(responses=True)
        unconfirmed = in_background(lambda: other.shell("echo x >> /once"))
        wait("it has run", PATIENCE, lambda: box.read("/once"))
        case.edit(box.name, restore={"snapshotName": snapshot})
        wait("the rollback", 5 * PATIENCE, lambda: case.cocoonset(box.name)["status"].get("restore", {}).get("phase") == "Completed", 0.5)
        proxy.restore()
        for call in (unconfirmed, sleeping):
            raised(CommandLost, "rolled back", call.result)
        raised(FileNotFoundError, "/once", box.read, "/once")
        expect("the copy of a lost command", processes(box, "sleep"), 0)
        raised(CommandLost, "not started again", box.shell, "echo x >> /once; sync; reboot -f; sleep 999")
        expect("its runs", box.read("/once"), b"x\n")


def clocks_are_right_after_a_fork(case):
    def await_clock(sandbox):
        wait(f"the clock of {sandbox.name} is right", PATIENCE, lambda: time.time() - 3 < int(sandbox.run(["date", "+%s"]).text))

    with booted(case) as (_, box), contextlib.ExitStack() as stack:
        # As if the capture had stopped the guest for an hour.
        box.run(["date", "-u", "-s", f"@{int(time.time()) - 3600}"], check=True)
        expect("the clock is behind", int(box.run(["date", "+%s"]).text) < time.time() - 3000, True)
        forks = [stack.enter_context(fork) for fork in box.fork(count=2)]
        for sandbox in (box, *forks):
            await_clock(sandbox)


def users_and_limits(case):
    with booted(case) as (user, box):
        box.write("/etc/passwd", "root:x:0:0::/root:\napp:x:7:8::/tmp:\n")
        expect("a user", box.shell("echo $(id -u) $(id -G) $HOME > /dev/stdout", user="app"), Result(0, b"7 8 /tmp\n", b""))
        box.write("/tmp/own", "old", user="app")
        box.write("/tmp/own", "new", in_place=True)
        expect("another user's file", (box.stat("/tmp/own").uid, box.read("/tmp/own", user=7)), (7, b"new"))
        box.write("/secret", "kept", mode=0o600)
        for call in (box.read, box.remove, lambda path, user: box.write(path, "", in_place=True, user=user)):
            raised(PermissionError, "/secret", call, "/secret", user="app")
        for script in ("/.cocoon/cocoon-guest hosted session", "ls /proc/$PPID/fd", "/.cocoon/cocoon-guest session"):
            expect(f"{script} as that user fails", box.shell(script, user="app").exit_code in (1, 2), True)
        expect_in("a verb of process 1", b"unknown verb", box.shell("/.cocoon/cocoon-guest hosted setup").stderr)

        def interrupt(_):
            raise Timeout("now")
        raised(Timeout, "now", box.shell, "env -i /bin/setsid /bin/sh -c 'echo; exec /bin/sleep 999' & wait", on_stdout=interrupt)
        wait("a child without session and variables has ended", PATIENCE, lambda: not processes(box, "sleep"))
        server = box.start(["httpd", "-f", "-p", "127.0.0.1:8000", "-h", "/tmp"])
        greedy = box.run(words := ["dd", "if=/dev/zero", "of=/dev/null", "bs=450M", "count=1"])
        expect("a greedy command, and its neighbour", (greedy.exit_code, greedy.out_of_memory, server.poll()),
               (137, True, None))
        raised(CommandError, "ran out of memory", box.start(words).wait, check=True)
        expect("another SIGKILL", box.shell("kill -9 $$").out_of_memory, False)
        box.write("~/note", "", user="app")
        expect("the user's home", box.stat("/tmp/note").uid, 7)
        with box.forward(8000) as port:
            expect("a server on loopback", wait("the page", PATIENCE, lambda: http_get(f"http://127.0.0.1:{port}/own")), "new")
        check_kubectl_terminal(user, box.pod_name)


def image_without_tar_or_shell(case):
    with booted(case, plain_images.server) as (user, box):
        source = make_tree(case.cluster.dir / "tree")
        user.kubectl("cp", str(source), f"{box.pod_name}:/srv")
        user.kubectl("cp", "--no-preserve", str(source / "large"), f"{box.pod_name}:one")
        user.kubectl("cp", f"{box.pod_name}:/srv/tree", str(case.cluster.dir / "back"))
        user.kubectl("cp", f"{box.pod_name}:one", str(case.cluster.dir / "one"))
        box.download("tree", case.cluster.dir / "downloaded")
        expect("the copies", [tree_of(case.cluster.dir / name) for name in ("back", "downloaded")], [tree_of(source)] * 2)
        expect("one file, and its owner", ((case.cluster.dir / "one").read_bytes() == (source / "large").read_bytes(), box.stat("one").uid), (True, 1234))
        expect_in("a copy beyond the USER's rights", "Permission denied", user.run("kubectl", "cp", source / "none", f"{box.pod_name}:/etc/x")[2])
        expect("the home of the USER", box.list("~"), box.list("/srv"))
        expect("the home of a user without an account", box.list("~/etc", user="4242"), box.list("/etc"))
        expect_in("the image's defaults", "user 1234:4321\ndirectory /srv\n", box.run([plain_images.WITNESS, "self"]).text)


@contextlib.contextmanager
def node_on_small_disk(case, size_mib, file_system="ext4", **node_environment):
    with small_disk(case.cluster.dir / f"small-{len(list(case.cluster.dir.glob('small-*')))}", size_mib, file_system=file_system) as disk:
        node = case.add_node(COCOON_ROOT_DIR=str(disk), VK_COCOON_SNAPSHOT_DIR=f"{disk}/snapshot/localfile", **node_environment)
        node.env["COCOON_ROOT_DIR"] = str(disk)
        try:
            yield node, disk
        finally:
            node.vk.kill()
            node.stop_guests()
            node.vk.start()


def full_disk_pauses_only_the_writer(case):
    image = case.cluster.image_of(plain_images.busybox)
    with node_on_small_disk(case, 4096, VK_HIBERNATE_ON_SHUTDOWN="always") as (node, disk):
        fill_and_recover(case, node, disk, image)


def fill_and_recover(case, node, disk, image):
    def in_other(script):
        return case.kubectl("exec", "demo-0", "--", *sh(script)).strip()

    def shows_pressure():
        found = json.loads(case.kubectl("get", "node", node.name, "-o", "json"))["status"]["conditions"]
        return {c["type"] for c in found if c["status"] == "True" and "Pressure" in c["type"]} == {"VMDiskPressure"}

    case.apply(cocoonset(agent=agent_of(image), snapshotPolicy="always"))
    access = Tenant(case).access
    box = create(image, cpu=1, memory="512Mi", spec={"nodePool": case.pool}, **access)
    case.await_running()
    in_other("echo kept > /dev/shm/memory")
    leave_free(disk, 700)
    wait("the Node reports it", PATIENCE, shows_pressure)
    write = f"head -c {4 * MIB} /dev/urandom > /dev/shm/a; for i in $(seq 40); do cat /dev/shm/a; sync; done > /large"
    running = begin(box, f"{write}; wc -c < /large", timeout=None)
    for stop in (node.vk.kill, lambda: node.vk.stop(PATIENCE), None):
        case.await_condition("DiskFull", "nearly full", name=box.set_name)
        # A call that still reaches the open session would wait, like the running one.
        raised(Paused, "DiskFull", attach(box.name, **access).run, ["true"], timeout=PATIENCE)
        wait("the other guest writes", PATIENCE, lambda: in_other("echo > /small; sync; cat /dev/shm/memory") == "kept")
        if stop:
            stop()
            node.vk.start()
    (disk / "filler").unlink()
    expect("the writer's result", int(running.result(5 * PATIENCE).text), 160 * MIB)
    wait("its clock is right", PATIENCE, lambda: time.time() - 3 < int(box.run(["date", "+%s"]).text))

    leave_free(disk, 0)  # as a writer would that no poll has caught
    wait("the servers have space again", PATIENCE, lambda: shutil.disk_usage(disk).free > 200 * MIB)
    in_other(f"({write}) > /dev/null 2>&1 &")
    case.await_condition("DiskFull")
    leave_free(disk, 40)
    case.kubectl("delete", "cocoonset", "demo", "--wait=false")
    wait("the remedy", PATIENCE, lambda: "snapshotPolicy: never" in case.kubectl("get", "events"))
    case.edit(snapshotPolicy="never")
    case.await_deleted("demo")

    leave_free(disk, 0)  # without a ballast, QEMU itself stops a guest that writes
    running = in_background(lambda: box.run(sh("cp /dev/shm/a /b; sync; cmp /dev/shm/a /b"), timeout=None))
    case.await_condition("DiskFull", name=box.set_name)
    leave_free(disk, 200)
    expect("the blocked write", running.result(5 * PATIENCE).exit_code, 0)
    box.delete()


@contextlib.contextmanager
def guest_with_files(case, files_mib, servers_mib, **node_environment):
    """On a disk whose reserve is servers_mib, and GUEST_MIB for each guest."""
    image = case.cluster.image_of(plain_images.busybox)
    with (node_on_small_disk(case, 4 * servers_mib, **node_environment) as (_, disk),
          create(image, cpu=1, memory=f"{GUEST_MIB}Mi", spec={"nodePool": case.pool}, **Tenant(case).access) as box):
        append = "cat /dev/shm/a; sync; echo 1 > /proc/sys/vm/drop_caches"  # the files must not fill the guest's memory too
        box.run(sh(f"head -c {4 * MIB} /dev/urandom > /dev/shm/a; for i in $(seq {files_mib // 4}); do {append}; done > /large"),
                timeout=10 * PATIENCE)
        yield disk, box
        (disk / "filler").unlink(missing_ok=True)


def expect_files(box):
    expect("the end of its file equals its memory", box.run(sh(f"tail -c {4 * MIB} /large | cmp - /dev/shm/a && echo same")).text, "same\n")


def paused_guest_resumes_on_a_small_disk(case, **node_environment):
    """The registry is on another file system here, so the filler takes all that a pause grants its push."""
    with guest_with_files(case, 560, 640, **node_environment) as (disk, box):
        box.pause()
        leave_free(disk, 640)
        box.resume(timeout=PATIENCE)
        expect_files(box)

        box.run(sh("for i in 1 2 3 4; do cat /dev/shm/a; done >> /large; sync"))
        raised(Timeout, "MiB are missing", box.pause, timeout=10)
        message = case.kubectl("get", "cocoonset", box.set_name, "-o", "jsonpath={.status.conditions}")
        needed, kept = map(int, re.search(r"needs (\d+) MiB, of which (\d+) must stay free", message).groups())
        leave_free(disk, needed + 16)
        box.pause(timeout=2 * PATIENCE)
        leave_free(disk, 100)
        raised(Timeout, "MiB are missing", box.resume, timeout=10)
        leave_free(disk, kept)
        box.resume(timeout=2 * PATIENCE)
        expect_files(box)


def paused_guest_resumes_without_the_mapping(case):
    paused_guest_resumes_on_a_small_disk(case, VK_RESTORE_MODE="copy")


def forks_leave_the_reserve(case, **node_environment):
    def fork_twice(free_mib):
        leave_free(disk, free_mib)
        try:
            forks = box.fork(2, timeout=2 * PATIENCE)
        except ConditionError as error:
            expect("the reason", error.reason, "DiskFull")
            expect_in("the refusal", "MiB are missing", str(error))
            forks = []
        left_mib = shutil.disk_usage(disk).free // MIB
        print(f"     with {free_mib} MiB free: {len(forks)} forks, and {left_mib} MiB left", flush=True)
        expect("the reserve is left", left_mib >= min(1024, shutil.disk_usage(disk).total // MIB // 4) + (1 + len(forks)) * GUEST_MIB, True)
        for fork in forks:
            expect_files(fork)
            fork.delete()
        wait("only the source is left", PATIENCE,
             lambda: len(list(disk.glob("run/qemu/*"))) == 1 and not list(disk.glob("snapshot/localfile/*/*")))
        return len(forks)

    with guest_with_files(case, 100, 1024, **node_environment) as (disk, box):
        expect("forks that do not fit", fork_twice(1900), 0)
        fork_twice(2900)  # depends on whether they share their disks
        expect("forks that fit", fork_twice(3300), 2)
        expect_files(box)


def forks_leave_the_reserve_without_the_mapping(case):
    forks_leave_the_reserve(case, VK_RESTORE_MODE="copy")


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([], [users_and_limits, image_without_tar_or_shell, forks_and_rollbacks, command_outlasts_everything, connections_are_cut,
                            clocks_are_right_after_a_fork, full_disk_pauses_only_the_writer, paused_guest_resumes_on_a_small_disk,
                            paused_guest_resumes_without_the_mapping, forks_leave_the_reserve, forks_leave_the_reserve_without_the_mapping,
                            bulk_data_with_the_last_release],
                       cluster_class=Cluster))
