"""The main promises in one story on real guests and two hosts, as a user with the role `edit`.

Each stage goes on with the guests of the earlier ones, so that few have to boot. The suites about a stage's subject have
its other cases."""
import os
import pathlib
import re
import sys

os.environ.setdefault("PATIENCE", "300")  # for an emulated boot on a busy machine
sys.path.extend(str(pathlib.Path(__file__).resolve().parents[2] / name) for name in ("python", "test/cluster", "test/integration", "test/e2b"))
import e2b
import harness
from client_cases import PATIENCE, Tenant, expect, expect_in, wait
from cocoon_sandbox import attach, build, create
from exports import load
from test_workspace import plugin
from workspace import forwarded_port, on_terminal

import plain_images
from case_runner import Results
from cases import run_suite
from claims import cocoonpool, fill_pool
from oci_layout import entry, tar_of, write_layout
from old_releases import OLDEST_SUPPORTED, folder_of, run_by
from plain_guests import agent_of

# The counter is only in the shell's memory, so the file has each number once only if no memory and no write was lost.
WRITER = "n=0; while :; do n=$((n + 1)); echo $n >> /rows; sleep 0.2; done"


def with_bash(folder):
    """E2B's SDKs run their commands with that program."""
    return write_layout(folder, [tar_of([*plain_images.busybox_entries(), entry("bin/bash", b'#!/bin/sh\nexec sh "$@"\n', mode=0o755),
                                         entry("etc/passwd", b"root:x:0:0::/:/bin/sh\n")])], {"Cmd": ["sh"]})


def shell(box, script):
    return box.shell(script, check=True).text.strip()


def boot_id(box):
    return shell(box, "cat /proc/sys/kernel/random/boot_id")


def start_writing(box):
    """Returns its boot id."""
    shell(box, f"setsid sh -c '{WRITER}' < /dev/null > /dev/null 2>&1 & until [ -s /rows ]; do sleep 0.2; done")
    return boot_id(box)


def count_rows(box):
    rows = shell(box, "cat /rows").split()
    expect(f"the rows of {box.name}", rows, [str(number + 1) for number in range(len(rows))])
    return len(rows)


def expect_writing(box, boot):
    expect(f"the boot id of {box.name}", boot_id(box), boot)
    before = count_rows(box)
    wait(f"a further row in {box.name}", PATIENCE, lambda: count_rows(box) > before, 0.3)


class Story:
    def __init__(self, case):
        case.pool = "default"
        self.case, self.first, self.user = case, case.add_node(), Tenant(case)
        self.image, _ = case.cluster.publish(with_bash)
        self.folder = case.cluster.dir / "story"
        self.folder.mkdir()

    def write(self, folder, **files):
        (self.folder / folder).mkdir()
        for name, text in files.items():
            (self.folder / folder / name).write_text(text)
        return self.folder / folder

    def a_guest_of_the_last_release_outlasts_the_upgrade(self):
        with run_by(self.case, self.first, OLDEST_SUPPORTED):
            self.old = create(self.image, cpu=1, memory="512Mi", **self.user.access)
            self.old_boot = start_writing(self.old)
        expect_writing(self.old, self.old_boot)

    def a_dockerfile_builds_with_a_read_only_mount(self):
        data = load(self.case, self.write("data", weights="shared"), "data:v1")
        context = self.write("context", Dockerfile=f"FROM {self.image}\nCOPY source /source\nRUN cat /source /data/weights > /built\n",
                             source="copied ")
        snapshot = build(context, cpu=1, memory="512Mi", mounts={"/data": data}, **self.user.access)
        plugin(self.user, "create", "dev", "--snapshot", snapshot)
        self.box = attach("dev", **self.user.access)
        expect("what the build has written", shell(self.box, "cat /built"), "copied shared")
        expect_in("root's write to the mount", "Read-only file system", shell(self.box, "touch /data/new 2>&1 || true"))

    def files_a_shell_and_a_port(self):
        plugin(self.user, "cp", self.write("project", notes="sent"), "dev:/project")
        expect("the shell's exit code", on_terminal(self.user, ["shell", "dev"], [("# ", "echo ' and typed' >> /project/notes; exit 9\n")]), 9)
        plugin(self.user, "cp", "dev:/project/notes", self.folder / "notes")
        expect("the file that came back", (self.folder / "notes").read_text(), "sent and typed\n")
        forwarded_port(self.user)

    def a_fork_has_the_memory_and_its_own_files(self):
        self.boot = start_writing(self.box)
        with self.box.fork() as fork:
            expect_writing(fork, self.boot)
            shell(fork, "rm /built")
        expect("the source's file", shell(self.box, "cat /built"), "copied shared")

    def a_drain_moves_guests_that_are_writing(self):
        second = self.case.add_node()
        self.case.drain(self.first)
        for box, boot in ((self.box, self.boot), (self.old, self.old_boot)):
            self.case.await_running_on(second, box.set_name)
            expect_writing(box, boot)
        expect("the mount", shell(self.box, "echo 3 > /proc/sys/vm/drop_caches; cat /data/weights"), "shared")
        expect("losses", self.case.losses(), {})
        self.old.delete()

    def a_reboot_keeps_confirmed_writes(self):
        confirmed = count_rows(self.box)
        expect("whether it has synced", self.box.reboot(timeout=PATIENCE).synced, True)
        expect("a new boot with all rows", (boot_id(self.box) != self.boot, count_rows(self.box) >= confirmed), (True, True))

    def the_reboot_can_be_undone(self):
        def named():
            return re.search(r"[\w.-]+-discarded-\w+", self.case.losses().get("dev-0", {}).get("message", ""))
        self.box.restore(wait("a loss that names a snapshot", PATIENCE, named, 0.3)[0], timeout=PATIENCE)
        expect_writing(self.box, self.boot)

    def an_export_boots_as_an_e2b_sandbox(self):
        self.box.export(archive := self.folder / "image.tar")
        self.box.delete()
        fill_pool(self.case, cocoonpool(self.case, "base", {"agent": agent_of(load(self.case, archive))}, replicas=0))
        self.sandbox = e2b.Sandbox.create(timeout=3600, **harness.Tenant(self.case).options)
        expect("its files", self.in_sandbox("cat /built /project/notes"), "copied sharedsent and typed\n")

    def the_e2b_sandbox_pauses_and_resumes(self):
        facts = "cat /proc/sys/kernel/random/boot_id /dev/shm/memory"
        before = self.in_sandbox(f"echo kept > /dev/shm/memory; {facts}")
        self.sandbox.pause()
        wait("no VM is left", PATIENCE, lambda: not any(node.vms() for node in self.case.nodes), 0.3)
        self.sandbox.connect(3600)
        expect("its boot id and memory", self.in_sandbox(facts), before)

    def in_sandbox(self, script):
        return self.sandbox.commands.run(script, user="root", timeout=PATIENCE).stdout


def story(case):
    told = Story(case)
    stages = [told.a_guest_of_the_last_release_outlasts_the_upgrade, told.a_dockerfile_builds_with_a_read_only_mount,
              told.files_a_shell_and_a_port, told.a_fork_has_the_memory_and_its_own_files, told.a_drain_moves_guests_that_are_writing,
              told.a_reboot_keeps_confirmed_writes, told.the_reboot_can_be_undone, told.an_export_boots_as_an_e2b_sandbox,
              told.the_e2b_sandbox_pauses_and_resumes]
    expect("whether all stages have passed", Results().run_stages(stages), True)


if __name__ == "__main__":
    folder_of(OLDEST_SUPPORTED)  # its build may download, which the namespace cannot
    harness.enter()
    sys.exit(run_suite([], [story], cluster_class=harness.RealCluster))
