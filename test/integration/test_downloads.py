#!/usr/bin/env python3
"""The admission of a download adds no request, by the access log of a real registry. Words on the command line choose cases."""
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import Suite, cocoonset, expect, run_suites  # noqa: E402
from cluster import enter_namespace  # noqa: E402
from test_cli_releases import copy_tag  # noqa: E402


def reads_by_nodes(case, repository, path):
    """Returns a function that counts the node agents' GETs of paths with that prefix, from now on."""
    def count():
        lines = pathlib.Path(case.cluster.registry.log).read_text(errors="replace").splitlines()
        return sum('"GET ' in line and f"/{repository}/{path}" in line and '"vk-cocoon/' in line for line in lines)
    before = count()
    return lambda: count() - before


def clones_share_the_reads_of_their_download(case):
    """Each pod also reads the manifest for itself, to check the owner of a template that was copied from a guest."""
    node, names = case.add_node(), "abcdef"
    case.start(cocoonset())
    case.suspend()
    copy_tag(case, case.vm_name(), "hibernate", "templates/shared", "v1")
    config = case.cluster.manifest("templates/shared", "v1")[0]["config"]["digest"]
    reads = [reads_by_nodes(case, "templates/shared", path) for path in ("manifests/", f"blobs/{config}")]
    node.faults("snapshot.import 1 hang 5000\n")
    case.apply(*(cocoonset(name, agent={"mode": "clone", "image": "templates/shared:v1"}) for name in names))
    for name in names:
        case.await_running(name)
    expect("reads of the manifest and the config", [count() for count in reads], [1 + len(names), 1])


def resume_from_a_peer_reads_the_config_once(case):
    home, away = case.add_node(), case.add_node()
    case.start(cocoonset(hibernatePolicy="release", nodeName=home.name))
    case.suspend()
    config = case.cluster.manifest(case.vm_name(), "hibernate")[0]["config"]["digest"]
    reads = [reads_by_nodes(case, case.vm_name(), path) for path in (f"blobs/{config}", "blobs/")]
    case.edit(suspend=False, nodeName=away.name)
    case.await_running_on(away)
    expect("reads of the config, and of it, the map and the index", [count() for count in reads], [1, 3])


SUITE = Suite([clones_share_the_reads_of_their_download, resume_from_a_peer_reads_the_config_once])

if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(SUITE))
