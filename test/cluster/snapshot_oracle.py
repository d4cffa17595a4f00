#!/usr/bin/env python3
"""Seeded rounds of writes, pauses, forks, kills of the node agent and damaged local files, on a small real guest. Each
snapshot, pulled by release 0.4.0 without a cache, must equal a full dump of the stopped guest page by page.

ORACLE_ROUNDS (50) and ORACLE_SEED (1) choose the rounds. The seed fixes each choice, but not the timing."""
import collections
import contextlib
import os
import pathlib
import random
import subprocess
import sys
import time

from cases import SET, Case, SharedCluster, cocoonset, cocoonsnapshot, expect, run_suite
from cluster import REPO, Mismatch, QemuNode, enter_namespace, http_get, wait
from guest_dumps import Dumps, WrongPages
from pages_image import push_pages_image

ROUNDS, SEED = int(os.environ.get("ORACLE_ROUNDS", "50")), int(os.environ.get("ORACLE_SEED", "1"))
PATIENCE = 300
FILES, FILE_PAGES = ("/dev/shm/a", "/dev/shm/b", "/disk"), 2048
FOR_FORK = "client.cocoonstack.io/for-fork"
TAGS_SOURCE = "libcocoon-common/oci/pages/page_tags.c"
TAG_MATCHES = "CRYPTO_memcmp(tags[i], stored[i], CC_PAGE_TAG_BYTES) == 0"
TAG_EXISTS = "memcmp(stored[i], (uint8_t[CC_PAGE_TAG_BYTES]){0}, CC_PAGE_TAG_BYTES) != 0"


class OracleCluster(SharedCluster):
    def new_node(self, number: int) -> QemuNode:
        return QemuNode(self, number)


class Oracle:
    """`name` is the set of the guest that the rounds continue with, which may be a fork."""

    def __init__(self, case: Case, agent: pathlib.Path | None = None) -> None:
        self.case, self.random, self.dumps = case, random.Random(SEED), Dumps(case.cluster, case.namespace)
        self.node = case.add_node(SNAPSHOT_FORMAT="v3", SNAPSHOT_BASE_CHECK="deferred",
                                  VK_COCOON_BIN=str(self.dumps.runtime))
        if agent:
            self.node.vk.argv = [str(agent)]
            self.restart_agent()
        self.name, self.done, self.earlier = "demo", collections.Counter(), {}
        case.apply(cocoonset(agent={"image": push_pages_image(case.cluster),
                                    "resources": {"limits": {"cpu": "1", "memory": "512Mi"}}}))
        self.await_phase(self.name, "Running")
        self.shell(self.name, "; ".join(f"truncate -s {FILE_PAGES * 4}K {file}; pages write {file} 0 1 {number}"
                                        for number, file in enumerate(FILES)))

    def await_phase(self, name: str, phase: str) -> None:
        def is_reached() -> bool:
            found = self.case.set_history.latest.get(name, {})
            return (found.get("status", {}).get("phase") == phase
                    and found["status"]["observedGeneration"] == self.case.cocoonset(name)["metadata"]["generation"])
        wait(f"{name} is {phase}", PATIENCE, is_reached)

    def shell(self, name: str, script: str) -> str:
        return str(self.node.cocoon("vm", "exec", self.case.vm_name(f"{name}-0"), "--", "sh", "-ec", script))

    def sums(self, name: str) -> str:
        return self.shell(name, "; ".join(f"pages sum {file} 0 1" for file in FILES))

    def write(self) -> None:
        """Few seeds, so that a page often returns to bytes that an earlier snapshot had."""
        for _ in range(self.random.randrange(1, 4)):
            file, page = self.random.choice(FILES), self.random.randrange(FILE_PAGES - 64)
            byte, in_place = page * 4096 + self.random.randrange(4096), f"of={file} conv=notrunc 2> /dev/null"
            self.shell(self.name, self.random.choice([
                f"pages write {file} {page % 7} {self.random.choice([1, 2, 20, 300])} {self.random.randrange(3)}",
                f"printf {self.random.randrange(10)} | dd bs=1 seek={byte} {in_place}",
                f"dd if=/dev/zero bs=4096 count=64 seek={page} {in_place}",
                f"truncate -s {page * 4}K {file}; truncate -s {FILE_PAGES * 4}K {file}",
                "sync; echo 3 > /proc/sys/vm/drop_caches"]))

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
            self.damage()

    def compare(self, tag: str) -> None:
        self.done["pages"] += self.dumps.compare(self.case.vm_name(f"{self.name}-0"), tag)
        self.done["snapshots"] += 1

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

    def play(self, rounds: int) -> None:
        for number in range(rounds):
            try:
                self.write()
                self.maybe_damage()
                if self.random.random() < 0.4:
                    self.fork(self.sums(self.name), f"fork-{number}")
                else:
                    self.pause(self.sums(self.name))
            except Mismatch as mismatch:
                raise type(mismatch)(f"round {number} of seed {SEED}: {mismatch}") from mismatch
        expect("losses", self.case.losses(), {})
        print(f"     seed {SEED}:", ", ".join(f"{count} {what}" for what, count in sorted(self.done.items())))


def build_mutant(folder: pathlib.Path) -> pathlib.Path:
    """A node agent that takes any stored tag for proof that its page is unchanged."""
    text, source, agent = (REPO / TAGS_SOURCE).read_text(), folder / "page_tags.c", folder / "vk-cocoon"
    expect(f"occurrences of the comparison in {TAGS_SOURCE}", text.count(TAG_MATCHES), 1)
    source.write_text(text.replace(TAG_MATCHES, TAG_EXISTS))
    # The source comes first, so the linker leaves the original's object in the archive.
    subprocess.run(["make", "-s", f"NODE_AGENT={agent}", f"LDFLAGS=$(CPPFLAGS) {source}", agent], cwd=REPO, check=True,
                   stdout=subprocess.DEVNULL)
    for program in ("cocoon-image", "cocoon-guest"):
        (folder / program).symlink_to(REPO / "build/release" / program)
    return agent


def snapshots_equal_dumps(case: Case) -> None:
    Oracle(case).play(ROUNDS)


def stale_tags_are_caught(case: Case) -> None:
    oracle = Oracle(case, build_mutant(case.cluster.dir))
    try:
        oracle.play(5)
    except WrongPages as wrong:
        print(f"     the mutant is caught in {wrong}")
        return
    raise Mismatch("the mutant has survived")


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([], alone=[snapshots_equal_dumps, stale_tags_are_caught], cluster_class=OracleCluster))
