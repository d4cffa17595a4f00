"""Lets an earlier release store the data that a test then opens with this tree."""
import contextlib
import functools
import pathlib
import subprocess

from case_runner import Skipped
from cases import PATIENCE
from cluster import REPO, wait

NO_HISTORY = 77  # exit status of hack/previous-release
# An upgrade stops at each of these releases. This tree runs beside no daemon before the last.
STOPS = ("0.7.0", "0.8.0")
OLDEST_SUPPORTED = STOPS[-1]


def stops_after(version):
    def numbers(text):
        return tuple(map(int, text.split(".")))
    return [stop for stop in STOPS if numbers(stop) > numbers(version)]


@functools.cache
def folder_of(version):
    built = subprocess.run([REPO / "hack/previous-release", version], stdout=subprocess.PIPE, text=True, check=False)
    if built.returncode == NO_HISTORY:
        raise Skipped(f"the history lacks {version}")
    built.check_returncode()
    return pathlib.Path(built.stdout.strip())


@contextlib.contextmanager
def run_by(case, node, version, **variables):
    """That release's operator and node programs run the body, the agent with these variables. The later STOPS then take
    over in turn, and this tree from them. It restarts the operator, so the case must run alone."""
    cluster, usual = case.cluster, dict(node.vk.env)

    def switch(folder, **variables):
        with cluster.operator_stopped():
            cluster.operator.argv[0] = str(folder / "cocoon-operator")
        node.vk.stop()
        node.vk.argv[0], node.vk.env = str(folder / "vk-cocoon"), usual | variables
        if node.cli == "cocoon-qemu" and folder != cluster.build:
            node.vk.env.update(VK_COCOON_BIN=str(folder / node.cli), VK_BOOT_LAYER=str(folder / "boot-layer.tar"))
        reported = agent_version()
        node.vk.start()
        wait("the Node shows the other agent", PATIENCE, lambda: agent_version() != reported and cluster.node_is_ready(node.name))

    def agent_version():
        return case.api.must("GET", f"/api/v1/nodes/{node.name}")["status"]["nodeInfo"]["kubeletVersion"]

    later = [*map(folder_of, stops_after(version)), cluster.build]
    switch(folder_of(version), **variables)
    try:
        yield
    finally:
        for folder in later:
            switch(folder)
