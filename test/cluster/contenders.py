"""For benchmarks in which this build and the baseline take turns. Each has a process, a network namespace and a cluster of
its own, with its CRDs and admission policies, so that both can enforce network rules."""
import contextlib
import ctypes
import json
import multiprocessing.connection
import pathlib
import re
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Sequence
from typing import Any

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
