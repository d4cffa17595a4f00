#!/usr/bin/env python3
"""test/run soak [MINUTES=30]: three nodes on real servers under constant churn, with faults.

One set lives throughout, and is suspended, resumed and migrated again and again. Beside it the stories of
test/integration/test_faults.py create and delete sets in random order. Proxies break requests to the API server and the
registry, and a call of the cocoon CLI fails every few seconds. The daemons are never restarted, so a leak adds up.

No guest may return less than before or change its boot id. The first quarter is warm-up; the second is compared with the
last. Descriptors and fibers are compared by their minimum, which a leak raises and a busy moment does not.
FAULT_SEED=n draws the same stories and faults."""
import collections
import concurrent.futures
import os
import pathlib
import random
import re
import statistics
import sys
import tempfile
import threading
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from api import Api
from cluster import Mismatch, enter_namespace
from outside_machine import start_machine

from test_faults import STATIC_IP, STORIES, Story, Supervisor, World  # noqa: E402

STORY_LANES = 2
REQUEST_FAULT_RATE = 0.02  # a push is some twenty requests, and most pushes are to succeed
CLI_FAULT_PAUSE_S = 8
CLI_FAULTS = ("vm.hibernate fail", "vm.hibernate lie", "vm.hibernate die 2", "vm.clone fail", "vm.rm fail", "vm.rm lie",
              "vm.inspect garbage", "snapshot.export fail", "snapshot.inspect fail", "snapshot.rm fail")
SAMPLE_PAUSE_S = 3
GROWTH_SECONDS_MIN = 120  # a shorter run is all warm-up
# name -> (metric, summary of a quarter, unit of the metric, what the last quarter may have at most). The slack of the
# counts is the long-lived set, which may be on a node in one quarter and not in the other.
MEASURES = {"resident MiB": ("process_resident_memory_bytes", statistics.median, 1 << 20, lambda early: early * 1.1),
            "descriptors": ("process_open_fds", min, 1, lambda early: early + 3),
            "fibers": ("process_fibers", min, 1, lambda early: early + 3)}


class Soak:
    def __init__(self, world, seconds, seed):
        self.world, self.seconds, self.seed = world, seconds, seed
        self.began, self.is_over = time.monotonic(), threading.Event()
        self.done, self.samples = collections.Counter(), collections.defaultdict(list)

    def cycle_one_set(self):
        story, draw = Story(self.world, "lasting"), random.Random(self.seed)
        with story.watch.running():
            main_vm = story.create(replicas=1)
            while not self.is_over.is_set():
                story.spec(suspend=True)
                story.await_phase("Suspended")
                story.spec(suspend=False)
                story.running()
                self.done["resumes of the long-lived set"] += 1
                self.migrate(story, main_vm, draw)
                story.running()
                self.done["its migrations"] += 1
            self.done["readings of its guests"] = sum(guest.readings for guest in story.watch.guests.values())

    def migrate(self, story, vm_name, draw):
        source = story.where(vm_name)
        target = draw.choice([node for node in self.world.nodes if node is not source])
        story.spec(nodeName=target.name)
        story.wait("the VM runs on the other node", lambda: story.where(vm_name) is target)

    def play_stories(self, lane):
        draw = random.Random(f"{self.seed}/{lane}")
        while not self.is_over.is_set():
            play = draw.choice(STORIES)
            story = Story(self.world, f"{play.__name__.replace('_', '-')}-{lane}")
            with story.watch.running():
                play(story)
            self.done["stories"] += 1

    def break_cli_calls(self):
        """Only verbs that the stories do not call themselves, or whose failure they wait out."""
        draw = random.Random(f"{self.seed}/cli")
        while not self.is_over.wait(CLI_FAULT_PAUSE_S):
            node, (verb, action) = draw.choice(self.world.nodes), draw.choice(CLI_FAULTS).split(" ", 1)
            node.faults(f"{verb} {node.calls(verb) + 1} {action}\n")
            self.done["CLI faults set"] += 1
        for node in self.world.nodes:
            node.faults("")

    def sample(self):
        while not self.is_over.wait(SAMPLE_PAUSE_S):
            quarter = int(4 * (time.monotonic() - self.began) / self.seconds)
            for node in [None, *self.world.nodes]:
                text, daemon = self.world.metrics(node), node.vk if node else self.world.operator
                for name, (metric, _, unit, _) in MEASURES.items():
                    value = float(re.search(rf"^{metric} (\S+)", text, re.M).group(1))
                    self.samples[daemon.name, name, quarter].append(value / unit)

    def run(self):
        """Returns the problems. The first one ends the run."""
        with concurrent.futures.ThreadPoolExecutor(STORY_LANES + 3) as pool:
            jobs = [pool.submit(job) for job in (self.cycle_one_set, self.break_cli_calls, self.sample)]
            jobs += [pool.submit(self.play_stories, lane) for lane in "abcdefgh"[:STORY_LANES]]
            try:
                concurrent.futures.wait(jobs, self.seconds, concurrent.futures.FIRST_EXCEPTION)
            finally:
                self.is_over.set()
        return [repr(job.exception()) for job in jobs if job.exception()]

    def growth(self):
        """Prints each measure by quarter, and returns those that grew."""
        grown = []
        print(f"{'':30} warm-up       2       3       4")
        for daemon in self.world.daemons():
            for name, (_, summary, _, limit) in MEASURES.items():
                values = [summary(self.samples[daemon.name, name, quarter]) for quarter in range(4)]
                is_flat = values[3] <= limit(values[1])
                print(f"{daemon.name:16} {name:13}" + "".join(f"{value:8.3g}" for value in values),
                      " flat" if is_flat else " GROWS")
                if not is_flat:
                    grown.append(f"{daemon.name}: {name} grew")
        return grown


def soak(world, seconds, seed):
    world.start_servers()
    world.start_daemons()
    world.api = Api(world.dir / "kube")
    world.put_proxies(seed, REQUEST_FAULT_RATE)
    supervisor = Supervisor(world.daemons())  # a daemon whose first requests are broken gives up
    supervisor.start()
    time.sleep(10)
    problems, pids = supervisor.end(), [daemon.pid for daemon in world.daemons()]
    run = Soak(world, seconds, seed)
    problems += run.run()
    if not all(daemon.alive() for daemon in world.daemons()) or pids != [daemon.pid for daemon in world.daemons()]:
        problems.append("a daemon has ended")
    run.done["requests broken"] = sum(sum(verb["broken"].values())
                                      for report in world.reports().values() for verb in report.values())
    print(", ".join(f"{what}: {count}" for what, count in run.done.items()))
    return problems or (run.growth() if seconds >= GROWTH_SECONDS_MIN else [])


def main():
    seed = int(os.environ.get("FAULT_SEED") or time.time_ns() % 1000000)
    minutes = float(os.environ.get("MINUTES") or 30)
    print(f"{minutes:g} minutes, FAULT_SEED={seed}", flush=True)
    world = World(tempfile.mkdtemp(prefix="cocoon-soak-"), os.environ.get("VARIANT") or "release", nodes=3)
    problems = ["interrupted"]
    try:
        problems = soak(world, 60 * minutes, seed)
    except Mismatch as mismatch:
        problems = [str(mismatch)]
    finally:
        for proxy in getattr(world, "proxies", {}).values():
            proxy.stop()
        world.stop(remove=not problems)
    for problem in problems:
        print("FAILED:", problem)
    print(f"logs: {world.dir}" if problems else "no guest was lost")
    print(f"soak: {0 if problems else 1} passed, {1 if problems else 0} failed")
    sys.exit(bool(problems))


if __name__ == "__main__":
    enter_namespace()
    start_machine(STATIC_IP)
    main()
