"""A host of one build, with real VMs that hold known pages in their memory or on their disks."""
import contextlib
import importlib.util
import os
import pathlib
import statistics
import sys
from collections.abc import Iterator
from typing import Any

from bench_scale import SET_PATH
from cases import expect
from cluster import Node, QemuNode, http_get, wait
from contenders import BuildCluster
from node_meter import Cost, NodeMeter
from pages_image import push_pages_image
from tenants import User

FULL_MIB = {"memory": 2000, "disk": 1000}
SIZE_VARIABLES = {"memory": "BENCH_LARGE_MIB", "disk": "BENCH_DISK_MIB"}
MIB = FULL_MIB | {guest: int(os.environ[variable]) for guest, variable in SIZE_VARIABLES.items() if variable in os.environ}
PATIENCE = 600 + max(MIB.values())
DATA, SAMPLE_STEP = "/held/data", 101


def load_client(source: pathlib.Path, name: str) -> Any:
    """The Python client of a checkout, as the package `name`."""
    spec = importlib.util.spec_from_file_location(name, source / "python/cocoon_sandbox/__init__.py")
    assert spec and spec.loader
    sys.modules[name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(sys.modules[name])
    return sys.modules[name]


def memory_for(mib: int) -> str:
    """The size of a guest that holds so much in its memory."""
    return f"{max(512, mib + mib // 16 + 448)}Mi"


def size_of(guest: str) -> dict[str, Any]:
    return {"cpu": 1, "memory": memory_for(MIB[guest] if guest == "memory" else 0)}


def medians(costs: list[Cost]) -> Cost:
    return {part: statistics.median(cost[part] for cost in costs) for part in costs[0]}


class LargeGuests:
    def __init__(self, cluster: BuildCluster) -> None:
        self.cluster, self.client = cluster, load_client(cluster.source, "cocoon_sandbox")
        os.environ["KUBECONFIG"] = str(User(cluster, "default").kubeconfig)
        self.image, cluster.node_class = push_pages_image(cluster), QemuNode
        self.node = self.add_node()
        self.meter = NodeMeter(self.node)
        self.seed = 0

    def add_node(self) -> Node:
        return self.cluster.add_node()

    def start_agent(self) -> None:
        self.node.vk.start()
        wait("the agent is ready", PATIENCE, lambda: http_get(f"http://127.0.0.1:{self.node.metrics_port}/readyz"))

    def address_of(self, box: Any) -> str:
        return str(self.cluster.pods()[f"{box.name}-0"]["status"]["podIP"])

    def vm_of(self, box: Any) -> Any:
        return self.node.vms()[self.cluster.pods()[f"{box.name}-0"]["metadata"]["annotations"]["vm.cocoonstack.io/name"]]

    def shell(self, box: Any, script: str) -> str:
        return str(box.shell(script, check=True, timeout=PATIENCE).text)

    def change(self, box: Any, first: int, step: int) -> None:
        self.seed += 1
        self.shell(box, f"pages write {DATA} {first} {step} {self.seed} && sync")
        self.remember(box, f"pages sum {DATA} 0 {SAMPLE_STEP}")

    def remember(self, box: Any, script: str) -> None:
        """Resumed and forked guests must give the same output."""
        self.sample_script, self.sample = script, self.shell(box, script)

    def verify(self, box: Any) -> None:
        expect(f"the data of {box.name}", self.shell(box, self.sample_script), self.sample)

    def await_vms(self, count: int, interval: float = 0.3) -> None:
        wait(f"the host has {count} VMs", PATIENCE, lambda: len(self.node.records("vms")) == count
             and len(self.cluster.api.must("GET", SET_PATH)["items"]) == count, interval)

    @contextlib.contextmanager
    def filled(self, guest: str, **options: Any) -> Iterator[Any]:
        mount = "mount -t tmpfs -o size=100%,huge=always held /held" if guest == "memory" else "true"
        with self.client.create(self.image, **size_of(guest), **options, timeout=PATIENCE) as box:
            self.shell(box, f"mkdir /held && {mount} && truncate -s {MIB[guest]}M {DATA}")
            self.change(box, 0, 1)
            yield box
        self.await_vms(0)
