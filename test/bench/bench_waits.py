"""What a user of the Python client waits for, with format v3, Enforce and the chart's admission policies.

Emulation would hide a regression, so the ratios to the baseline are of process guests, each build with its own client. This build then runs real VMs
with the image and the snapshot settings of `make up`.
BENCH_PARTS=ratios,vms selects; BENCH_TRACE=1 prints the requests and calls of each operation."""
import collections
import contextlib
import importlib
import os
import pathlib
import statistics
import sys
import time
import types

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from bench import in_turns
from bench_scale import SET_PATH
from cases import expect
from claims import DEFAULT, cocoonpool, pools_of, warm_sets
from cluster import QemuNode, enter_namespace, wait
from contenders import ENFORCE, ROUNDS, both_builds, finish, ratio_rows, spread_row
from default_image import default_layout
from oci_layout import push
from plain_guests import agent_of
from tenants import User
from timeline import Timeline

PARTS = os.environ.get("BENCH_PARTS", "ratios,vms").split(",")
CLAIM, PAUSE, RESUME, FORK = "claim to first output", "pause()", "resume() to first output", "fork()"
CLAIMS_IN_A_ROUND = 3


def greet(box):
    expect("the output", box.run(["echo", "hello"]).stdout, b"hello\n")


class Waits:
    def __init__(self, cluster):
        sys.dont_write_bytecode = True
        sys.path.insert(0, str(cluster.source / "python"))
        self.cluster, self.api, self.client = cluster, cluster.api, importlib.import_module("cocoon_sandbox")
        os.environ["KUBECONFIG"] = str(User(cluster, "default").kubeconfig)
        self.timeline, self.times, self.has_vms = Timeline(cluster), {}, False
        self.claimed = set()
        self.add_pool("processes")
        self.measure(False)  # opens the connections

    def add_pool(self, name, template=None, **environment):
        self.pool, self.node = name, self.cluster.add_node(VK_NODE_POOL=name, **ENFORCE, **environment)
        self.api.must("POST", pools_of(DEFAULT), cocoonpool(types.SimpleNamespace(pool=name), name, template))
        self.await_only_warm_guest()

    def await_only_warm_guest(self, others=0):
        def is_quiet():
            sets = self.api.must("GET", SET_PATH)["items"]
            # The pool still owns a claimed set for a moment.
            self.warm = set(warm_sets(types.SimpleNamespace(api=self.api, sets=SET_PATH))) - self.claimed
            return (len(sets) == 1 + others and sum(found["metadata"]["name"] in self.warm for found in sets) == 1
                    and all(found.get("status", {}).get("phase") == "Running" for found in sets))
        wait("the pool is full", 600, is_quiet)

    def use_vms(self):
        """Returns whether they are emulated."""
        self.api.merge(f"{pools_of(DEFAULT)}/{self.pool}", {"spec": {"replicas": 0}})
        wait("no guest is left", 60, lambda: not self.cluster.pods())
        self.node.vk.stop()
        self.timeline.time_registry()
        image = push(default_layout(), f"{self.cluster.oci_registry}/default:latest")
        self.cluster.node_class, self.has_vms = QemuNode, True
        self.add_pool("vms", {"agent": agent_of(image)},
                      VK_COCOON_BIN=self.timeline.timed_cli(self.cluster.build / "cocoon-qemu"))
        return b"kvm" not in pathlib.Path(f"/proc/{self.node.records('vms')[0]['pid']}/cmdline").read_bytes()

    @contextlib.contextmanager
    def timed(self, name):
        time.sleep(0.2)
        begin = time.time()
        yield
        self.times[name] = begin, time.time()

    def measure(self, does_all):
        """{operation: {part: ms}}. The pool is refilled during the claim, as it is for a user."""
        self.times, self.claimed = {}, self.warm
        if not self.has_vms:  # cocoon-sim makes a guest's namespaces at its first program
            self.node.cocoon("vm", "exec", self.node.records("vms")[0]["id"], "--", "uname")
        with self.timed(CLAIM):
            box = self.client.claim(self.pool)
            greet(box)
        with box:
            if does_all:
                self.await_only_warm_guest(others=1)
                with self.timed(PAUSE):
                    box.pause()
                with self.timed(RESUME):
                    box.resume()
                    greet(box)
            if self.has_vms:
                with self.timed(FORK):
                    copy = box.fork()
                with copy:
                    greet(copy)
        self.await_only_warm_guest()
        for name, span in self.times.items() if os.environ.get("BENCH_TRACE") else ():
            self.timeline.show(f"{self.cluster.build}: {name}", *span)
        return {name: self.timeline.split_ms(begin, end) if self.has_vms else {"all": (end - begin) * 1000} for name, (begin, end) in self.times.items()}


def compare(both):
    rounds = collections.defaultdict(list)
    for contender in in_turns(ROUNDS, both):
        runs = [contender.call("measure", number == 0) for number in range(CLAIMS_IN_A_ROUND)]
        for name in runs[0]:
            rounds[contender, name].append(statistics.median(run[name]["all"] for run in runs if name in run))
    for name in (CLAIM, PAUSE, RESUME):
        ratio_rows(f"process guest: {name}", *(rounds[contender, name] for contender in both), "ms")


def split(contender):
    label = "emulated VM" if contender.call("use_vms") else "VM"
    runs = [contender.call("measure", True) for _ in range(ROUNDS)]
    for name, parts in runs[0].items():
        spread_row(f"{label}: {name}", [sum(run[name].values()) for run in runs], "ms")
        for part in parts:
            spread_row(f"  {part}", [run[name][part] for run in runs], "ms")


if __name__ == "__main__":
    default_layout()
    enter_namespace()
    with both_builds(Waits) as builds:
        if "ratios" in PARTS:
            compare(builds)
        if "vms" in PARTS:
            split(builds[1])
    finish("bench_waits")
