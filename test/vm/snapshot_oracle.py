#!/usr/bin/env python3
"""Seeded rounds of writes, frees, pauses, forks, new bases, kills of the node agent and damaged local files, on a small
real guest. Each snapshot, pulled by release 0.8.0 without a cache, must equal a full dump of the stopped guest page by
page. The last third of the rounds is encrypted. Further cases use the runtime alone.

ORACLE_ROUNDS (100) and ORACLE_SEED (1) choose the rounds; the drafts get half as many. The seed fixes each choice, but not the timing.
ORACLE_READER names a later release than 0.8.0 to pull with."""
import collections
import contextlib
import os
import pathlib
import random
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import guest_writes
import qemu_bundles
from bench import previous_release
from case_runner import Skipped
from cases import SET, Case, cocoonset, cocoonsnapshot, expect, run_suite
from cluster import REPO, Mismatch, QemuNode, enter_namespace, http_get, wait
from draft_oracle import COMPARED, MUTANTS, REREAD, TRACKED, DraftOracle, build_draft_mutant
from encryption import ENCRYPT, ClusterWithKeys
from guest_dumps import FORMS, RELEASE, Dumps, WrongPages, install_tools
from host import QemuHost
from pages_image import pages_layout, push_pages_image
from runtime_oracle import IMAGE, OPERATIONS, build_mutant

ROUNDS, SEED = int(os.environ.get("ORACLE_ROUNDS", "100")), int(os.environ.get("ORACLE_SEED", "1"))
PATIENCE = 300
BUILD = REPO / "build/release"
FOR_FORK = "client.cocoonstack.io/for-fork"
TAGS_SOURCE = "libcocoon-common/oci/pages/page_tags.c"
TAG_MATCHES = "CRYPTO_memcmp(tags[i], stored[i], CC_PAGE_TAG_BYTES) == 0"
TAG_EXISTS = "memcmp(stored[i], (uint8_t[CC_PAGE_TAG_BYTES]){0}, CC_PAGE_TAG_BYTES) != 0"


class OracleCluster(ClusterWithKeys):
    def new_node(self, number: int) -> QemuNode:
        return QemuNode(self, number)


class Oracle:
    """`name` is the set of the guest that the rounds continue with, which may be a fork."""

    def __init__(self, case: Case, agent: pathlib.Path | None = None) -> None:
        self.case, self.random = case, random.Random(SEED)
        self.dumps = Dumps(case.cluster, case.namespace, BUILD / "cocoon-qemu")
        self.node = case.add_node(VK_COCOON_BIN=str(self.dumps.runtime))
        if agent:
            self.node.vk.argv = [str(agent)]
            self.restart_agent()
        self.name, self.done, self.earlier, self.earlier_hashes = "demo", collections.Counter(), {}, {}
        case.apply(cocoonset(agent={"image": push_pages_image(case.cluster),
                                    "resources": {"limits": {"cpu": "1", "memory": "512Mi"}}}))
        self.await_phase(self.name, "Running")
        self.shell(self.name, guest_writes.FILL)

    def await_phase(self, name: str, phase: str) -> None:
        def is_reached() -> bool:
            found = self.case.set_history.latest.get(name, {})
            return (found.get("status", {}).get("phase") == phase
                    and found["status"]["observedGeneration"] == self.case.cocoonset(name)["metadata"]["generation"])
        wait(f"{name} is {phase}", PATIENCE, is_reached)

    def shell(self, name: str, script: str) -> str:
        return str(self.node.cocoon("vm", "exec", self.case.vm_name(f"{name}-0"), "--", "sh", "-ec", script))

    def sums(self, name: str) -> str:
        return self.shell(name, guest_writes.SUMS_FROM_DISK)

    def damage_hashes(self) -> None:
        """In place, since guests and snapshots share these files."""
        chooser = random.Random(self.random.random())
        for file in sorted(self.node.root.glob("run/qemu/*/*.hashes")) + sorted(self.node.root.glob("snapshot/*/*/*.hashes")):
            with contextlib.suppress(FileNotFoundError), file.open("r+b") as damaged:
                content = damaged.read()
                if not content or chooser.random() < 0.5:
                    continue
                at, stale = chooser.randrange(len(content)), self.earlier_hashes.get(file.name, b"")
                self.earlier_hashes[file.name] = content
                damaged.seek(0)
                damaged.write(chooser.choice([content[:at] + chooser.randbytes(4096) + content[at + 4096:], content[:at],
                                              bytes(at) + content[at:], content[16:], stale]))
                damaged.truncate()
                self.done["damaged hash files"] += 1

    def damage(self) -> None:
        """Of the cache's packs, indexes and page tags. Every other time, the local snapshots vanish too."""
        files = {}
        for file in sorted((self.node.dir / "staging/packs").iterdir()):
            with contextlib.suppress(FileNotFoundError):  # the agent removes those of a deleted guest meanwhile
                files[file] = file.read_bytes()
        chooser = random.Random(self.random.random())  # the number of files must not shift the later rounds
        for file, content in files.items():
            at, stale = chooser.randrange(len(content) + 1), self.earlier.get(file, b"")
            other = chooser.choice([files[found] for found in files if found.name[16] == file.name[16]])
            if chooser.random() < 0.4:
                with contextlib.suppress(FileNotFoundError), file.open("r+b") as damaged:
                    damaged.write(chooser.choice([content[:at] + b"damage" + content[at + 6:], content[:at],
                                                  bytes(len(content)), stale, other]))
                    damaged.truncate()
                    self.done["damaged tag files" if file.name[16] == "." else "damaged blobs"] += 1
        self.earlier = files
        if self.random.random() < 0.5:
            for snapshot in self.node.snapshots():
                self.node.cocoon("snapshot", "rm", snapshot, check=False)

    def restart_agent(self) -> None:
        self.node.vk.kill()
        self.node.vk.start()
        wait("the node agent", PATIENCE, lambda: http_get(f"http://127.0.0.1:{self.node.metrics_port}/readyz"))

    def maybe_kill(self) -> None:
        if self.random.random() < 0.15:
            time.sleep(self.random.uniform(0, 1.5))
            self.restart_agent()
            self.done["kills"] += 1

    def maybe_damage(self) -> None:
        if self.random.random() < 0.3 and self.done["snapshots"]:
            self.damage_hashes()
            self.damage()

    def compare(self, tag: str) -> None:
        self.done += self.dumps.compare(self.case.vm_name(f"{self.name}-0"), tag)

    def pause(self, sums: str) -> None:
        self.case.edit(self.name, suspend=True)
        self.maybe_kill()
        self.await_phase(self.name, "Suspended")
        self.compare("hibernate")
        self.maybe_damage()
        self.case.edit(self.name, suspend=False)
        self.maybe_kill()
        self.await_phase(self.name, "Running")
        expect("the files after the resume", self.sums(self.name), sums)

    def fork(self, sums: str, fork: str) -> None:
        snapshot, path = cocoonsnapshot(fork, self.name), f"{self.case.snapshots}/{fork}"
        snapshot["metadata"]["annotations"] = {FOR_FORK: "true"} if self.random.random() < 0.7 else {}
        self.case.api.must("POST", self.case.snapshots, snapshot)
        self.maybe_kill()
        wait("the snapshot", PATIENCE, lambda: self.case.api.get(path).get("status", {}).get("phase") == "Ready")
        status = self.case.api.get(path)["status"]
        self.compare(status["tag"])
        self.maybe_damage()
        self.case.api.must("POST", self.case.sets, {"apiVersion": SET + "v1", "kind": "CocoonSet",
                                                    "metadata": {"name": fork}, "spec": status["forkTemplate"]["spec"]})
        self.maybe_kill()
        self.await_phase(fork, "Running")
        expect("the files of the source and of its fork", (self.sums(self.name), self.sums(fork)), (sums, sums))
        self.name, other = self.random.sample([self.name, fork], 2)
        self.case.api.must("DELETE", path)
        self.case.api.must("DELETE", f"{self.case.sets}/{other}")
        self.done["forks"] += 1

    def play_round(self, number: int) -> None:
        sums = self.shell(self.name, f"{guest_writes.writes(self.random)}; {guest_writes.SUMS}")
        new_base = self.random.random() < 0.15
        self.dumps.settings.write_text("export COCOON_QEMU_TEST=new-base\n" if new_base else "")
        self.done["forced new bases"] += new_base
        self.maybe_damage()
        if self.random.random() < 0.4:
            self.fork(sums, f"fork-{number}")
        else:
            self.pause(sums)

    def play(self, rounds: int) -> None:
        for number in range(rounds):
            if number == rounds * 2 // 3:
                self.node.vk.env.update(ENCRYPT)
                self.restart_agent()
            try:
                self.play_round(number)
            except Mismatch as mismatch:
                raise type(mismatch)(f"round {number} of seed {SEED}: {mismatch}") from mismatch
            if number % 10 == 9 or number == rounds - 1:
                print(f"     seed {SEED}:", ", ".join(f"{count} {what}" for what, count in sorted(self.done.items())), flush=True)
        expect("losses", self.case.losses(), {})


def build_agent_that_trusts_tags(folder: pathlib.Path) -> pathlib.Path:
    """It takes any stored tag for proof that its page is unchanged."""
    agent = folder / "vk-cocoon"
    build_mutant("NODE_AGENT", agent, TAGS_SOURCE, TAG_MATCHES, TAG_EXISTS)
    for program in ("cocoon-image", "cocoon-guest"):
        (folder / program).symlink_to(BUILD / program)
    return agent


def snapshots_equal_dumps(case: Case) -> None:
    oracle = Oracle(case)
    oracle.play(ROUNDS)
    expect("what no round has included", [what for what in (*FORMS.values(), "encrypted") if not oracle.done[what]], [])


def stale_tags_are_caught(case: Case) -> None:
    oracle = Oracle(case, build_agent_that_trusts_tags(case.cluster.dir))
    try:
        oracle.play(5)
    except WrongPages as wrong:
        print(f"     the mutant is caught in {wrong}")
        return
    raise Mismatch("the mutant has survived")


@contextlib.contextmanager
def runtime_alone(case: Case, uses_bundle: bool = False) -> Iterator[DraftOracle]:
    home = pathlib.Path(tempfile.mkdtemp(dir=case.cluster.dir))
    host, runtime = QemuHost(home, 1, BUILD), BUILD / "cocoon-qemu"
    if uses_bundle:  # the installed program is static, and could not load the hooks
        runtime = pathlib.Path(shutil.copy(runtime, qemu_bundles.install(home, BUILD, qemu_bundles.debian())))
    install_tools(home / "oracle", runtime)
    host.import_image(IMAGE, pages_layout(home))

    def run(script: str) -> str:
        done = subprocess.run(["sh", "-ec", script], env=host.env, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=PATIENCE, check=False)
        if done.returncode:
            raise Mismatch(f"{script}: exit {done.returncode}: {done.stdout}{done.stderr}")
        return done.stdout

    try:
        yield DraftOracle(run, home / "oracle", SEED)
    finally:
        for vm in host.vms():
            host.cocoon("vm", "rm", "--force", vm)


def on_the_bundled_qemu(case: Case) -> None:
    with runtime_alone(case, uses_bundle=True) as oracle:
        oracle.boot()
        oracle.play(10)
        oracle.report(*FORMS.values())


def with_memory_above_4_gib(case: Case) -> None:
    with runtime_alone(case) as oracle:
        oracle.boot("4608M")
        oracle.play(3)
        oracle.report(*FORMS.values(), "with pages above 4 GiB")


def case_of_kills(operation: str) -> Callable[[Case], None]:
    def kill_at_each_step(case: Case) -> None:
        with runtime_alone(case) as oracle:
            oracle.boot()
            oracle.kill_at_each_step(operation)
            oracle.report(f"kills of a {operation}")
    kill_at_each_step.__name__ = f"killed_{operation.replace(' ', '_')}"
    return kill_at_each_step


def require_tracking() -> None:
    if tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) < (6, 9):
        raise Skipped("tracking writes needs Linux 6.9", optional=True)


def drafts_equal_dumps(case: Case) -> None:
    with runtime_alone(case) as oracle:
        oracle.boot()
        oracle.play_drafts(max(ROUNDS // 2, 2))
        oracle.report(COMPARED, REREAD)
        require_tracking()
        expect("drafts with tracking", oracle.done[TRACKED] >= oracle.done[COMPARED], True)


def case_of_draft_mutant(name: str) -> Callable[[Case], None]:
    def is_caught(case: Case) -> None:
        require_tracking()
        with runtime_alone(case) as oracle:
            build_draft_mutant(name, oracle.tools / "mutant")
            oracle.boot()
            oracle.catches_mutant(oracle.tools / "mutant")
    is_caught.__name__ = "mutant_that_" + name.replace("'s", "").replace(" ", "_")
    return is_caught


def killed_draft_with_tracking(case: Case) -> None:
    require_tracking()
    with runtime_alone(case) as oracle:
        oracle.boot()
        oracle.kill_at_each_draft_step(tracks=True)
        oracle.report(TRACKED)


def killed_draft_without_tracking(case: Case) -> None:
    with runtime_alone(case) as oracle:
        oracle.boot()
        oracle.kill_at_each_draft_step(tracks=False)
        oracle.report(COMPARED)


if __name__ == "__main__":
    if not sys.argv[1:] or on_the_bundled_qemu.__name__ in sys.argv:
        qemu_bundles.debian()  # it may download, which the namespace would prevent
    if "--list" not in sys.argv:
        previous_release(RELEASE)  # its build may download too
    enter_namespace()
    sys.exit(run_suite([], alone=[snapshots_equal_dumps, stale_tags_are_caught, on_the_bundled_qemu, with_memory_above_4_gib,
                                  *map(case_of_kills, OPERATIONS), drafts_equal_dumps, *map(case_of_draft_mutant, MUTANTS),
                                  killed_draft_with_tracking, killed_draft_without_tracking], cluster_class=OracleCluster))
