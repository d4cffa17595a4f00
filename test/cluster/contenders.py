"""For benchmarks in which this build and the baseline take turns. Each has a process, a network namespace and a cluster of
its own, with its CRDs and admission policies, so that both can enforce network rules."""
import contextlib
import ctypes
import json
import multiprocessing.connection
import os
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import bench
import rights
from activators import SYSTEM, ActivatorCluster
from cluster import REPO, Mismatch, Node, wait
from cpu_account import CpuAccount
from real_guests import kubelet_access
from tenants import helm_program

THIS_BUILD = REPO / "build/release"
CLONE_NEWNET = 0x40000000
ENFORCE = {"VK_GUEST_NETWORK": "Enforce"}


class BuildCluster(ActivatorCluster):
    """`source` has the chart and the Python client of the build in `folder`."""

    def __init__(self, folder: pathlib.Path, cpu: CpuAccount) -> None:
        super().__init__(tempfile.mkdtemp(prefix="cocoon-bench-"))
        self.source, self.node_class, self.cpu = REPO, Node, cpu
        self.env.update(KUBE_APISERVER_FLAGS=kubelet_access(self.dir))
        if folder != THIS_BUILD:
            self.source, self.crds, self.build = folder / "source", folder / "crds", self.dir / "bin"
            self.build.mkdir()
            self.env.update(SNAPSHOT_FORMAT="v3", SNAPSHOT_BASE_CHECK="deferred")  # the defaults of this build
            own = ("cocoon-operator", "vk-cocoon", "cocoon-guest", "cocoon-qemu", "kubectl-cocoon", "boot-layer.tar")
            for program in (*(folder / name for name in own), THIS_BUILD / "cocoon-sim"):
                (self.build / program.name).symlink_to(program)

    def install(self) -> None:
        super().install()
        rendered = subprocess.check_output([helm_program(), "template", "cocoon", self.source / "charts/cocoon", "-n", SYSTEM,
                                            "--set", f"{rights.VALUES},activator.enabled=true"], text=True)
        self.apply("\n---\n".join(text for text in re.split(r"^---$", rendered, flags=re.M) if "\nkind: ValidatingAdmissionPolicy" in text))
        pod = {"metadata": {"name": "no-set", "annotations": {"vm.cocoonstack.io/name": "no-set"}},
               "spec": {"containers": [{"name": "agent", "image": "image"}]}}
        wait("the policies are enforced", 60, lambda: "denied request" in str(self.api.call("POST", "/api/v1/namespaces/default/pods?dryRun=All", pod)))

    def new_node(self, number: int) -> Node:
        node = self.node_class(self, number)
        node.vk.env.setdefault("COCOON_CNI_CONF_DIR", str(node.root))
        (node.root / "guests.conflist").write_text(json.dumps({"name": "cocoon-dhcp", "plugins": [{"type": "bridge", "bridge": node.bridge}]}))
        return node


def serve(pipe: multiprocessing.connection.Connection, folder: pathlib.Path, subject_of: Callable[[BuildCluster], object]) -> None:
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), "create a network namespace")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    cluster = BuildCluster(folder, CpuAccount())
    try:
        cluster.start_servers()
        cluster.start_daemons()
        subject = subject_of(cluster)
        pipe.send(None)
        for method, arguments in iter(pipe.recv, None):
            pipe.send(getattr(subject, method)(*arguments))
    except Exception:
        print(cluster.logs_tail())
        raise
    finally:
        cluster.stop()


class Contender:
    def __init__(self, folder: pathlib.Path, subject_of: Callable[[BuildCluster], object]) -> None:
        self.pipe, other_end = multiprocessing.Pipe()
        self.process = multiprocessing.get_context("fork").Process(target=serve, args=(other_end, folder, subject_of))
        self.process.start()
        other_end.close()

    def result(self) -> Any:
        try:
            return self.pipe.recv()
        except EOFError:
            raise Mismatch("a build has failed; see above") from None

    def call(self, method: str, *arguments: object) -> Any:
        """Calls the subject's method in its process."""
        self.pipe.send((method, arguments))
        return self.result()


@contextlib.contextmanager
def builds_of(folders: Sequence[pathlib.Path],
              subject_of: Callable[[BuildCluster], object]) -> Iterator[list[Contender]]:
    """It forks, so no thread may have been started."""
    contenders = [Contender(folder, subject_of) for folder in folders]
    try:
        for contender in contenders:
            contender.result()
        yield contenders
    finally:
        for contender in contenders:
            with contextlib.suppress(OSError):
                contender.pipe.send(None)
        for contender in contenders:
            contender.process.join()


def spread_row(what: str, rounds: Sequence[float], unit: str, bar: float | None = None) -> None:
    """The median, with the least and the greatest round."""
    digits = 0 if unit in ("ms", "%") else 2
    median = statistics.median(rounds)
    bench.row(f"{what} ({min(rounds):.{digits}f} to {max(rounds):.{digits}f})", round(median) if median >= 100 else median, unit, bar)


def regression_row(before: Sequence[float], after: Sequence[float]) -> None:
    """Rounds vary on a shared machine, so a regression is clear when three quarters of them show it."""
    ratios = sorted(new / old for old, new in zip(before, after, strict=True))
    bench.row("  lower quartile of the rounds' ratios", ratios[len(ratios) // 4], "ratio", bench.REGRESSION)


def ratio_rows(what: str, before: Sequence[float], after: Sequence[float], unit: str, bar: float | None = None) -> None:
    """bar: for the median ratio, in place of regression_row."""
    spread_row(what, after, unit)
    spread_row(f"  {bench.BASELINE}", before, unit)
    spread_row("  against that", [new / old for old, new in zip(before, after, strict=True)], "ratio", bar)
    if bar is None:
        regression_row(before, after)


def finish(name: str) -> None:
    (REPO / f"build/{name}.json").write_text(json.dumps(bench.rows))
    print(f"{name}: {bench.missed} bars missed; load average {os.getloadavg()[0]:.1f}")
    sys.exit(int(bench.missed > 0))
