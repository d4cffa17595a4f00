#!/usr/bin/env python3
"""Whose snapshot it is, on real servers: orphaned and restored sets get their guests back, and other sets, namespaces and
clusters do not get them. The operator plays a second cluster with another CLUSTER_ID. Words on the command line choose
cases."""
import json
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, Case, Suite, all_roles, cocoonset, expect, run_suites  # noqa: E402
from cluster import as_documents, enter_namespace, wait  # noqa: E402

RELEASING = cocoonset(hibernatePolicy="release")


def start_and_release(case):
    """(guests, digest of the snapshot)"""
    case.add_node()
    guests = case.start(RELEASING)
    case.suspend()
    return guests, case.cluster.manifest(case.vm_name(), "hibernate")[1]


def apply_again(case, manifest, guests):
    case.apply(manifest)
    case.await_running()
    case.expect_kept(guests)


def back_up(case):
    """The sets as a backup tool restores them: without status, and without what the API server assigns."""
    return [{"apiVersion": found["apiVersion"], "kind": found["kind"], "spec": found["spec"],
             "metadata": {key: value for key, value in found["metadata"].items()
                          if key in ("name", "labels", "annotations", "finalizers")}}
            for found in json.loads(case.kubectl("get", "cocoonsets", "-o", "json"))["items"]]


def restore(case, backup):
    case.kubectl("create", "-f", "-", input=as_documents(backup))


def lose_objects(case):
    """As if etcd had lost the sets and their pods: the operator sees no deletion."""
    with case.cluster.operator_stopped():
        for found in case.api.must("GET", case.sets)["items"]:
            case.api.merge(f"{case.sets}/{found['metadata']['name']}", {"metadata": {"finalizers": None}})
        case.kubectl("delete", "cocoonsets,pods", "--all")


def orphan_running(case):
    case.add_node()
    guests, uids = case.start(all_roles()), case.uids()
    case.delete("--cascade=orphan")
    case.expect_kept(guests)
    case.apply(all_roles())
    owner = case.cocoonset()["metadata"]["uid"]
    case.await_running(where=lambda pod: [r["uid"] for r in pod["metadata"].get("ownerReferences", [])] == [owner])
    expect("pods", case.uids(), uids)
    case.expect_kept(guests)


def orphan_suspended(case):
    case.add_node()
    guests = case.start(all_roles())
    case.suspend()
    case.delete("--cascade=orphan")
    apply_again(case, all_roles(), guests)


def orphan_released(case):
    guests, digest = start_and_release(case)
    case.delete("--cascade=orphan")
    expect("snapshot", case.snapshot_digest(), digest)
    apply_again(case, RELEASING, guests)


def orphan_without_operator(case):
    guests, digest = start_and_release(case)
    with case.cluster.operator_stopped():
        case.kubectl("delete", "cocoonset", "demo", "--cascade=orphan", "--wait=false")
        wait("the garbage collector is done", PATIENCE + 30, lambda: "orphan" not in case.cocoonset()["metadata"]["finalizers"], 0.2)
    case.await_deleted()
    expect("snapshot", case.snapshot_digest(), digest)
    apply_again(case, RELEASING, guests)


def clone_from_another_namespace(case):
    guests, _ = start_and_release(case)
    home, away = case.nodes[0], case.add_node()
    with Case(case.cluster, "neighbour") as neighbour:
        neighbour.nodes, neighbour.pool = case.nodes, case.pool
        # One node has a local copy of the snapshot, and the other has to pull it.
        clones = [cocoonset(name, nodeName=node.name, agent={"mode": "clone", "image": f"{case.vm_name()}:hibernate"})
                  for name, node in (("home", home), ("away", away))]
        neighbour.apply(*clones)
        for name in ("home", "away"):
            neighbour.await_condition("no snapshot of that name belongs to namespace neighbour", SET + "share-snapshots", name=name)
            neighbour.delete(name=name)
        expect("clones", home.calls("vm.clone") + away.calls("vm.clone"), 0)

        case.kubectl("annotate", "cocoonset", "demo", f"{SET}share-snapshots={neighbour.namespace}")
        case.edit(suspend=False)
        case.await_running()
        case.suspend()  # sharing applies to later snapshots
        expect("boot ids of the clones", neighbour.start(*clones), dict.fromkeys(["away-0", "home-0"], guests["demo-0"]))
        for name in ("home", "away"):
            neighbour.delete(name=name)
    case.edit(suspend=False)
    case.await_running()
    case.expect_kept(guests)


def clone_of_latest(case):
    """The clone's download must not become the local copy of the hibernated guest."""
    node = case.add_node()
    older = case.start(cocoonset(toolboxes=["shell"], snapshotPolicy="always"))["demo-shell"]
    vm_name = case.vm_name("demo-shell")
    case.delete()
    for name in (vm_name, case.vm_name()):
        case.watch.forget(name)
    guests = case.start(cocoonset(toolboxes=["shell"]))
    case.suspend()
    suspended = int(time.time())
    case.kubectl("delete", "pod", "demo-shell")
    expect("local copy", vm_name in node.snapshots(), False)
    wait("a download would look newer than the tag", PATIENCE, lambda: int(time.time()) > suspended)
    clone = cocoonset("copy", agent={"mode": "clone", "image": f"{vm_name}:latest"})
    expect("boot id of the clone", case.start(clone), {"copy-0": older})
    case.edit(suspend=False)
    case.await_running()
    case.expect_kept({**guests, "copy-0": older})


def same_pod_name(case):
    case.add_node()
    guests = case.start(cocoonset("demo-db", hibernatePolicy="release"))
    case.suspend("demo-db")
    digest = case.cluster.manifest(case.vm_name("demo-db-0"), "hibernate")[1]
    case.apply(cocoonset(toolboxes=["db-0"]))
    case.await_condition("demo-db-0", f"belongs to CocoonSet {case.namespace}/demo-db")
    case.await_warning("SnapshotOwnerConflict")
    expect("pods", sorted(case.pods()), ["demo-0"])
    case.delete()
    expect("snapshot", case.snapshot_digest("demo-db-0"), digest)
    case.edit("demo-db", suspend=False)
    case.await_running("demo-db")
    case.expect_kept(guests)


def second_cluster(case):
    guests, digest = start_and_release(case)
    first = case.api.must("GET", "/api/v1/namespaces/kube-system")["metadata"]["uid"]
    backup = back_up(case)
    lose_objects(case)
    with case.cluster.operator_with(CLUSTER_ID="second"):
        case.apply(RELEASING)
        case.await_condition(f"belongs to cluster {first}", SET + "adopt-snapshots")
        expect("pods in the second cluster", case.pods(), {})
        case.delete()
    expect("snapshot", case.snapshot_digest(), digest)
    restore(case, backup)
    case.edit(suspend=False)
    case.await_running()
    case.expect_kept(guests)


def adopted_by_second_cluster(case):
    guests, _ = start_and_release(case)
    first = case.api.must("GET", "/api/v1/namespaces/kube-system")["metadata"]["uid"]
    lose_objects(case)
    with case.cluster.operator_with(CLUSTER_ID="second"):
        case.apply(RELEASING)
        case.await_condition(f"belongs to cluster {first}")
        case.kubectl("annotate", "cocoonset", "demo", f"{SET}adopt-snapshots={first}")
        case.await_running()
        case.expect_kept(guests)


def backup_and_restore(case):
    """Into another cluster, whose node has never seen the guests."""
    old = case.add_node()
    guests = case.start(all_roles(), cocoonset("released", hibernatePolicy="release"))
    for name in ("demo", "released"):
        case.suspend(name)
    backup = back_up(case)
    lose_objects(case)
    case.kubectl("cordon", old.name)
    expect("exit status of vk-cocoon", old.vk.stop(), 0)
    new = case.add_node()
    with case.cluster.operator_with(CLUSTER_ID="second"):
        restore(case, backup)
        for name in ("demo", "released"):
            case.await_phase("Suspended", name)
            case.edit(name, suspend=False)
            case.await_running_on(new, name)
        case.expect_kept(guests)


SUITE = Suite([clone_from_another_namespace, orphan_running, orphan_suspended, orphan_released, same_pod_name,
               clone_of_latest],
              alone=[orphan_without_operator, second_cluster, adopted_by_second_cluster, backup_and_restore])

if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(SUITE))
