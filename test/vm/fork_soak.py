"""Three clients claim, write, pause, fork and delete real guests at random, while the daemons and the registry are killed.
No call may fail, each guest keeps a journal in memory and on disk, and nothing is left afterwards.

MINUTES (20) is its length. FAULT_SEED fixes the choices, but not the timing."""
import collections
import concurrent.futures
import contextlib
import os
import pathlib
import random
import sys
import threading
import time

os.environ.setdefault("PATIENCE", "300")  # for an emulated boot on a busy machine
sys.path.extend(str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("cluster", "integration"))
from client_cases import PATIENCE, Tenant, expect, wait
from qemu_client import Cluster

import plain_images
from cases import run_suite
from claims import cocoonpool, fill_pool, pools_of
from cluster import Mismatch, enter_namespace
from plain_guests import agent_of

MINUTES, SEED = float(os.environ.get("MINUTES") or 20), os.environ.get("FAULT_SEED", "1")
CLIENTS, GUESTS_EACH, FORKS_A_MINUTE = 3, 3, 1.5
KILL_PAUSE_S, DOWN_S = (10, 30), (0.2, 3)
# The copy on disk is read past the guest's page cache, which is part of its memory.
READ = "cat /dev/shm/journal; echo 1 > /proc/sys/vm/drop_caches; cat /journal"


class Client:
    def __init__(self, user, number, is_over):
        self.user, self.number, self.is_over = user, number, is_over
        self.draw, self.done = random.Random(f"{SEED}/{number}"), collections.Counter()
        self.journals = {}  # by sandbox

    def verify(self, box):
        expect(f"the journals of {box.name}", box.shell(READ, check=True).text, 2 * self.journals[box])

    def claim(self, _):
        box = self.user.claim()
        self.journals[box] = ""
        self.write(box)

    def write(self, box):
        line = f"{self.number}-{self.draw.getrandbits(48):x}"
        box.shell(f"echo {line} | tee -a /dev/shm/journal >> /journal; sync", check=True)
        self.journals[box] += line + "\n"

    def pause(self, box):
        box.pause()
        box.resume()
        self.verify(box)

    def fork(self, box):
        forks = box.fork(count=self.draw.randint(1, GUESTS_EACH - len(self.journals)))
        self.done["forks"] += len(forks)
        for fork in forks:
            self.journals[fork] = self.journals[box]
            self.verify(fork)
            self.write(fork)
        self.verify(box)

    def delete(self, box):
        self.verify(box)
        box.delete()
        del self.journals[box]

    def run(self):
        while not self.is_over.is_set():
            has_room = len(self.journals) < GUESTS_EACH
            weights = {self.claim: has_room * 0.5, self.write: 3, self.pause: 2, self.fork: has_room * 3, self.delete: 3}
            [step] = self.draw.choices(list(weights), list(weights.values())) if self.journals else [self.claim]
            step(self.draw.choice(list(self.journals) or [None]))
            self.done[f"{step.__name__}()"] += 1
        for box in list(self.journals):
            self.delete(box)
        return self.done


def kill_at_random(daemons, is_over):
    draw, done = random.Random(f"{SEED}/kills"), collections.Counter()
    while not is_over.wait(draw.uniform(*KILL_PAUSE_S)):
        daemon = draw.choice(daemons)
        daemon.kill()
        time.sleep(draw.uniform(*DOWN_S))
        daemon.start()
        done[f"kills of {daemon.name}"] += 1
    return done


def expect_nothing_left(case, node):
    registry = case.cluster.dir / "registry/docker/registry/v2/repositories"
    expect("objects", case.kubectl("get", "cocoonsets,cocoonsnapshots,pods", "-o=name"), "")
    expect("VMs and local snapshots", (list(node.vms()), list(node.snapshots())), ([], []))
    expect("their files", [*node.root.glob("snapshot/localfile/*/*"), *node.root.glob("run/qemu/*/*")], [])
    expect("tags", [str(tag.relative_to(registry)) for tag in registry.glob("cocoon/vk-*/_manifests/tags/*")], [])
    return True


def soak(case):
    node = case.add_node()
    agent = agent_of(case.cluster.image_of(plain_images.busybox))
    fill_pool(case, cocoonpool(case, template={"agent": agent, "snapshotPolicy": "never"}))
    user, is_over = Tenant(case), threading.Event()
    with concurrent.futures.ThreadPoolExecutor(CLIENTS + 1) as threads:
        clients = [Client(user, number, is_over) for number in range(CLIENTS)]
        work = [threads.submit(client.run) for client in clients]
        work.append(threads.submit(kill_at_random, [case.cluster.operator, node.vk, case.cluster.registry], is_over))
        concurrent.futures.wait(work, 60 * MINUTES, concurrent.futures.FIRST_EXCEPTION)
        with contextlib.suppress(Mismatch):  # a short run may need longer for its first one
            wait("a fork", PATIENCE, lambda: any(each.done() for each in work) or any(client.done["forks"] for client in clients))
        is_over.set()
    done = sum((each.result() for each in work), collections.Counter())
    print("     " + ", ".join(f"{count} {what}" for what, count in sorted(done.items())))
    expect("enough forks", done["forks"] >= FORKS_A_MINUTE * MINUTES, True)
    expect("reported losses", case.warnings("GuestStateLost") + case.warnings("GuestMemoryLost"), [])
    case.api.must("DELETE", f"{pools_of(case)}/pool")
    wait("nothing is left", PATIENCE, lambda: expect_nothing_left(case, node), 2)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([], [soak], cluster_class=Cluster))
