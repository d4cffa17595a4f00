"""One build's cluster with a host of real VMs, as `make up` configures it, and a user with the role `edit`."""
import contextlib
import functools
import os
import subprocess
import types
from collections.abc import Callable, Iterator
from typing import Any

from claims import DEFAULT, cocoonpool, pools_of
from cluster import REPO, Node, wait
from contenders import ENFORCE, BuildCluster
from default_image import default_layout
from large_guests import PATIENCE, LargeGuests
from oci_layout import push
from plain_guests import agent_of
from timeline import Timeline

from .stopwatch import Sample, Stopwatch, median_of

SIZE = {"cpu": 1, "memory": "512Mi"}


class Host(LargeGuests):
    def __init__(self, cluster: BuildCluster) -> None:
        self.timeline = Timeline(cluster) if os.environ.get("BENCH_TRACE") else None
        super().__init__(cluster)
        self.calls_of_parts: dict[tuple[object, object], set[str]] = {}
        # An installed package has its bytecode, so the programs that a call starts must not compile it each time.
        bytecode = {"PYTHONPYCACHEPREFIX": str(cluster.dir / "bytecode"), "PYTHONDONTWRITEBYTECODE": ""}
        os.environ.update(bytecode)
        self.environment = dict(cluster.env | bytecode, KUBECONFIG=os.environ["KUBECONFIG"], OCI_REGISTRY=cluster.oci_registry,
                                PYTHONPATH=str(cluster.source / "python"))
        # Both builds prepare the image at once, and store that result in their registries.
        self.default_image = str(push(default_layout(), f"{cluster.oci_registry}/default:latest"))
        with self.create() as box:
            box.pause()
        self.await_vms(0)

    def add_node(self) -> Node:
        runtime = self.cluster.build / ("cocoon-qemu-static" if self.cluster.source == REPO else "cocoon-qemu")
        if self.timeline:
            self.timeline.time_registry()
        return self.cluster.add_node(**ENFORCE, VK_COCOON_BIN=self.timeline.timed_cli(runtime) if self.timeline else str(runtime))

    def measure(self, group: Callable[[Host], None], number: int, suspects: set[str] | None) -> dict[str, Sample]:
        """suspects: the calls for which the round is repeated. None asks for a whole round."""
        self.group, self.round, self.suspects = group, number, suspects
        self.has_floors = self.cluster.source == REPO and suspects is None  # and the calls that are compared only with those
        self.time = Stopwatch(self.cluster.cpu, self.timeline, self.has_floors)
        group(self)
        self.await_vms(0)
        return {name: median_of(samples) for name, samples in self.time.samples.items()}

    def parts[Part](self, *parts: Part) -> Iterator[Part]:
        """Yields the parts of the group that this round needs. None of them may depend on another."""
        for part in parts:
            if self.suspects is None:
                before = set(self.time.samples)
                yield part
                self.calls_of_parts[self.group, part] = set(self.time.samples) - before
            elif self.suspects & self.calls_of_parts[self.group, part]:
                yield part

    @functools.cached_property
    def _second(self) -> Node:
        return self.add_node()

    @contextlib.contextmanager
    def second_node(self) -> Iterator[Node]:
        """It is cordoned afterwards, so that the other groups' guests stay on the first."""
        self.cluster.kubectl("uncordon", self._second.name)
        yield self._second
        self.cluster.kubectl("cordon", self._second.name)

    def create(self, **options: Any) -> Any:
        return self.client.create(self.default_image, **SIZE, **options)

    def program(self, *words: object, **options: Any) -> bytes:
        """Its standard output."""
        done = subprocess.run(list(map(str, words)), env=self.environment, capture_output=True, check=False, **options)
        if done.returncode:
            raise RuntimeError(f"{words}: exit status {done.returncode}: {done.stderr.decode()}")
        return bytes(done.stdout)

    def plugin(self, *words: object, **options: Any) -> bytes:
        return self.program(self.cluster.build / "kubectl-cocoon", *words, **options)

    def await_pool(self, name: str) -> None:
        def is_full() -> bool:
            status = self.cluster.api.get(f"{pools_of(DEFAULT)}/{name}").get("status", {})
            return bool(status.get("readyReplicas") == 1)
        self.cluster.cpu.await_quiet()  # the status follows a claim
        wait("the pool is full", PATIENCE, is_full)

    @contextlib.contextmanager
    def pool(self, name: str, image: str, **agent: Any) -> Iterator[None]:
        """With one warm guest."""
        manifest = cocoonpool(types.SimpleNamespace(pool="default"), name, {"agent": agent_of(image, **agent)})
        self.cluster.api.must("POST", pools_of(DEFAULT), manifest)
        self.await_pool(name)
        yield
        self.cluster.api.must("DELETE", f"{pools_of(DEFAULT)}/{name}")
