"""Lets an earlier release store the data that a test then opens with this tree."""
import contextlib
import pathlib
import subprocess

from case_runner import Skipped
from cases import PATIENCE
from cluster import REPO, wait

NO_HISTORY = 77  # exit status of hack/previous-release
OLDEST_SUPPORTED = "0.7.0"  # this tree runs beside no earlier daemon


def folder_of(version):
    built = subprocess.run([REPO / "hack/previous-release", version], stdout=subprocess.PIPE, text=True, check=False)
    if built.returncode == NO_HISTORY:
        raise Skipped(f"the history lacks {version}")
    built.check_returncode()
    return pathlib.Path(built.stdout.strip())


@contextlib.contextmanager
def run_by(case, node, version):
    """That release's operator and node programs run the body. 0.7.0 then takes over, and this tree from it.
    It restarts the operator, so the case must run alone."""
    cluster, usual = case.cluster, dict(node.vk.env)

    def switch(folder):
        with cluster.operator_stopped():
            cluster.operator.argv[0] = str(folder / "cocoon-operator")
        node.vk.stop()
        node.vk.argv[0], node.vk.env = str(folder / "vk-cocoon"), dict(usual)
        if node.cli == "cocoon-qemu" and folder != cluster.build:
            node.vk.env.update(VK_COCOON_BIN=str(folder / node.cli), VK_BOOT_LAYER=str(folder / "boot-layer.tar"))
        reported = agent_version()
        node.vk.start()
        wait("the Node shows the other agent", PATIENCE, lambda: agent_version() != reported and cluster.node_is_ready(node.name))

    def agent_version():
        return case.api.must("GET", f"/api/v1/nodes/{node.name}")["status"]["nodeInfo"]["kubeletVersion"]

    old, supported = folder_of(version), folder_of(OLDEST_SUPPORTED)
    switch(old)
    try:
        yield
    finally:
        for folder in (supported, cluster.build):
            if folder != old:
                switch(folder)
