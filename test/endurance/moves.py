#!/usr/bin/env python3
"""A real guest fills, deletes and rewrites its disk and memory while it is moved and drained between two hosts, whose
drafts are used, damaged, orphaned and cancelled. `make up` has one host, so this part has a cluster of its own.

It plays each step once, and then more until MINUTES (0) have passed. SEED fixes each choice, but not the timing."""
import contextlib
import itertools
import json
import os
import pathlib
import random
import sys
import time

os.environ["COCOON_QEMU_TEST"] = "small-disk"
sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import cocoonset, expect
from cluster import Mismatch, wait
from guest import Guest, choose_work, write_image
from installation import PATIENCE
from oci_layout import push
from plain_guests import agent_of, run_on_qemu

SEED, MINUTES = int(os.environ.get("SEED") or random.randrange(1, 10**6)), float(os.environ.get("MINUTES", "0"))


def drafts_on(node):
    return [record for record in node.records("snapshots") if "draft_seal" in record]


class Moves:
    def __init__(self, case):
        self.case, self.random, self.marks = case, random.Random(SEED), itertools.count(SEED * 10**6 + 1)
        (folder := case.cluster.dir / "churn").mkdir()
        image = push(write_image(folder), f"{case.cluster.source_address}/churn:latest")
        self.source = case.add_node()
        case.apply(cocoonset(agent=agent_of(image), snapshotPolicy="never"))
        case.await_running()
        self.target, self.guest = case.add_node(), Guest("demo", 512)
        (folder / "kubeconfig").write_text(case.cluster.kubectl("config", "view", "--raw", "--flatten"))
        case.cluster.kubectl("config", f"--kubeconfig={folder}/kubeconfig", "set-context", "--current", f"--namespace={case.namespace}")
        os.environ.update(KUBECONFIG=f"{folder}/kubeconfig", PATH=case.cluster.env["PATH"], KUBECACHEDIR=f"{folder}/cache")

    def in_guest(self, call, *arguments):
        mark = next(self.marks)
        wait("the guest responds", PATIENCE, lambda: call(mark, *arguments) or True, 1)

    def uses(self, result):
        """How many resumes on the target have tried a draft with that result, since its agent's start."""
        prefix = f'cocoon_vk_incremental_draft_total{{result="{result}"}} '
        return sum(int(line.split()[1]) for line in self.case.cluster.metrics(self.target).splitlines() if line.startswith(prefix))

    @contextlib.contextmanager
    def arriving(self, used=0, failed=0):
        before = self.uses("ok"), self.uses("failed")
        yield
        self.case.await_running_on(self.target)
        if used or failed:
            expect("drafts that were used and that failed", (self.uses("ok") - before[0], self.uses("failed") - before[1]), (used, failed))
        self.source, self.target = self.target, self.source

    @contextlib.contextmanager
    def held_in_the_registry(self):
        """Yields the folder of the draft, while a quota keeps the next pod from being created."""
        self.case.limit_pods(0)
        self.case.edit(nodeName=self.target.name)
        wait("the old pod is gone", PATIENCE, lambda: not self.case.pods(), 0.3)
        (draft,) = drafts_on(self.target)
        yield self.target.root / "snapshot/localfile" / draft["id"]
        self.case.limit_pods(1)

    # --- steps ---

    def move(self):
        with self.arriving(used=1):
            self.case.edit(nodeName=self.target.name)

    def drain(self):
        self.case.edit(nodeName=None)
        self.case.await_running_on(self.source)
        with self.arriving(used=1):
            self.case.drain(self.source)
            self.case.kubectl("uncordon", self.source.name)

    def damage(self):
        """Both files, since one that has changed much is not taken from the draft. Their times are set back."""
        with self.arriving(failed=1), self.held_in_the_registry() as folder:
            for path in (folder / "memory-ranges", folder / "cow.raw"):
                before = path.stat()
                with path.open("r+b") as file:
                    file.write(self.random.randbytes(32 << 20))
                os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))

    def kill_target(self):
        with self.arriving(), self.held_in_the_registry():
            self.target.vk.kill()
            self.target.vk.start()
            wait("the next process removes the draft", PATIENCE, lambda: not drafts_on(self.target), 0.3)

    def kill_either(self):
        """At some moment after the import of the draft has begun."""
        with self.arriving():
            self.case.edit(nodeName=self.target.name)
            wait("the import", PATIENCE, lambda: self.target.records("snapshots") or self.target.records("vms"), 0.02)
            time.sleep(2 * self.random.random())
            node = self.random.choice([self.source, self.target])
            node.vk.kill()
            node.vk.start()

    def turn_back(self):
        with self.held_in_the_registry():
            self.case.edit(nodeName=self.source.name)
        self.case.await_running_on(self.source)

    def step(self, number, act):
        begun = time.monotonic()
        # A draft saves nothing of a file that is mostly rewritten, so a damaged one would go unnoticed.
        self.in_guest(self.guest.start, [] if act == self.damage else choose_work(self.random, self.random.random() < 0.7))
        act()
        self.in_guest(self.guest.check)
        expect("losses", self.case.losses(), {})
        wait("no draft is left", PATIENCE, lambda: not drafts_on(self.source) + drafts_on(self.target), 0.3)
        print(f"  seed {SEED}, step {number}: {act.__name__}; files on disk+in memory {self.guest.files} "
              f"({time.monotonic() - begun:.0f} s)", flush=True)


def moves_and_drains(case):
    moves, end = Moves(case), time.monotonic() + 60 * MINUTES
    steps = [moves.move, moves.drain, moves.damage, moves.kill_target, moves.kill_either, moves.turn_back]
    rounds = itertools.chain.from_iterable(moves.random.sample(steps, len(steps)) for _ in itertools.count())
    for number, act in enumerate(rounds):
        if number >= len(steps) and time.monotonic() > end:
            break
        try:
            moves.step(number, act)
        except Mismatch:
            print(f"seed {SEED}, step {number}, {act.__name__}: {json.dumps(case.set_history.latest['demo']['status'])}")
            raise
    case.delete()


if __name__ == "__main__":
    run_on_qemu([moves_and_drains])
