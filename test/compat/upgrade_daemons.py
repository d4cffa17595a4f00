"""Replaces the daemons of the release in FROM_RELEASE, whose folder is PREVIOUS_RELEASE, with later ones."""
import os
import pathlib
import subprocess

from cases import PATIENCE, expect
from cluster import REPO, http_get, wait
from old_releases import OLDEST_SUPPORTED, folder_of, stops_after

BUILD = REPO / "build" / (os.environ.get("VARIANT") or "release")
REMOVED_VARIABLES = ("SNAPSHOT_FORMAT", "SNAPSHOT_ZSTD_LEVEL")  # which the tests set for releases before 0.8.0


def is_from_before(version):
    def numbers(text):
        return tuple(map(int, text.split(".")))
    return numbers(os.environ["FROM_RELEASE"]) < numbers(version)


def previous_folder():
    return pathlib.Path(os.environ["PREVIOUS_RELEASE"])


def supported_folder():
    """Of the release that runs just before this tree."""
    return folder_of(OLDEST_SUPPORTED)


def install(cluster, program, folder):
    (cluster.build / program).unlink(missing_ok=True)
    (cluster.build / program).symlink_to(folder / program)


def expect_program(daemon, folder):
    expect(f"folder of {daemon.name}", pathlib.Path(f"/proc/{daemon.pid}/exe").resolve().parent, folder.resolve())


def expect_daemons(case, folder):
    for daemon in (case.cluster.operator, *(node.vk for node in case.nodes)):
        expect_program(daemon, folder)


def upgrade_operator(cluster, folder=BUILD):
    """With its CRDs, which come first."""
    crds = REPO / "charts/cocoon/crds" if folder == BUILD else folder / "crds"
    subprocess.run([folder / "cocoon-operator", "apply-crds", crds], env=cluster.env, check=True, stdout=subprocess.DEVNULL)
    switch_operator(cluster, folder)


def switch_operator(cluster, folder):
    with cluster.operator_stopped():
        install(cluster, "cocoon-operator", folder)
    expect_program(cluster.operator, folder)
    wait("the operator is ready", PATIENCE, lambda: http_get(f"http://127.0.0.1:{cluster.health_port}/readyz"))


def upgrade_node(node, folder=BUILD):
    expect("exit status of the previous vk-cocoon", node.vk.stop(), 0)
    node.vk.argv[0] = str(folder / "vk-cocoon")
    for name in REMOVED_VARIABLES if folder in (supported_folder(), BUILD) else ():
        node.vk.env.pop(name, None)
    expect_program(node.vk.start(), folder)
    wait(f"{node.name} is ready", PATIENCE, lambda: http_get(f"http://127.0.0.1:{node.metrics_port}/readyz"))


def take_over(cluster):
    """The steps that the changelog asks of earlier installations."""
    def version(node):
        return cluster.api.must("GET", f"/api/v1/nodes/{node.name}")["status"]["nodeInfo"]["kubeletVersion"]
    for stop in stops_after(os.environ["FROM_RELEASE"]):
        folder = folder_of(stop)
        upgrade_operator(cluster, folder)
        install(cluster, "vk-cocoon", folder)
        for node in cluster.nodes:
            upgrade_node(node, folder)
        wait(f"the Nodes report {stop}", PATIENCE, lambda stop=stop: all(stop in version(node) for node in cluster.nodes))
