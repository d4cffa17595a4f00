#!/usr/bin/env python3
"""The scheduler and quotas count the real size of new guests, and the pods of older guests do not grow.

usage: test/integration/test_guest_sizes.py [CASE...]"""
import contextlib
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))

from cases import PATIENCE, SET, all_roles, cocoonset, cocoonsnapshot, run_suite  # noqa: E402
from cluster import REPO, enter_namespace, wait  # noqa: E402
from scenario import expect  # noqa: E402
from tenants import TenantCluster  # noqa: E402


def memory(limit, **agent):
    return {"resources": {"limits": {"memory": limit}}, **agent}


def sizes(case, name="demo-0"):
    """The memory limits of the pod and of its container, and the MiB of its VM."""
    pod = case.pods()[name]
    places = pod["spec"], pod["spec"]["containers"][0]
    return (*(place.get("resources", {}).get("limits", {}).get("memory") for place in places),
            case.vm_of(pod)[1]["config"]["memory"] >> 20)


def set_quota(case, hard):
    case.apply({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "q"}, "spec": {"hard": hard}})
    wait("the quota", PATIENCE, lambda: case.api.get(f"{case.core}/resourcequotas/q")["status"].get("hard") == hard)


def take_snapshot(case, name, source):
    case.apply(cocoonsnapshot(name, source))
    wait("the snapshot", PATIENCE, lambda: case.api.get(f"{case.snapshots}/{name}").get("status", {}).get("readyToUse"))


def resume(case, name="demo"):
    case.edit(name, suspend=False)
    case.await_running(name)


@contextlib.contextmanager
def operator_of(cluster, release):
    folder = subprocess.check_output([REPO / "hack/previous-release", release], text=True).strip()
    usual = cluster.operator.argv[0]
    with cluster.operator_stopped():
        cluster.operator.argv[0] = f"{folder}/cocoon-operator"
    try:
        yield
    finally:
        with cluster.operator_stopped():
            cluster.operator.argv[0] = usual


def operator_of_0_4(cluster):
    return operator_of(cluster, "0.4.0")


def full_node(case):
    case.add_node(VK_NODE_MEM="4Gi", VK_NODE_CPU="1")
    case.start(all_roles())
    expect("sizes", {sizes(case, name) for name in case.pods()}, {("1Gi", None, 1024)})
    expect("the spec", case.cocoonset()["spec"]["agent"].get("resources"), None)
    case.apply(cocoonset("fourth"))
    case.await_condition("Insufficient memory", name="fourth")


def quota(case):
    case.add_node()
    set_quota(case, {"limits.memory": "1536Mi", "limits.cpu": "8"})
    guests = case.start(cocoonset(hibernatePolicy="release"))
    expect("used", case.api.get(f"{case.core}/resourcequotas/q")["status"]["used"],
           {"limits.memory": "1Gi", "limits.cpu": "2"})
    case.suspend()
    resume(case)
    case.expect_kept(guests)
    expect("sizes in the next pod", sizes(case), ("1Gi", None, 1024))
    case.apply(cocoonset("zero", agent=memory("0")))
    case.await_condition("exceeded quota", name="zero")
    case.start(cocoonset("no-cpu", agent={"resources": {"limits": {"cpu": "0", "memory": "512Mi"}}}))
    wait("its vCPUs count", PATIENCE,
         lambda: case.api.get(f"{case.core}/resourcequotas/q")["status"]["used"]["limits.cpu"] == "4")


def forks(case):
    case.add_node()
    case.start(cocoonset(agent=memory("2Gi")), cocoonset("small", agent=memory("512Mi")))
    take_snapshot(case, "large", "demo")
    shared = {"resources": {"requests": {"memory": "512Mi"}, "limits": {"memory": "1Gi"}}}
    guests = case.start(cocoonset("fork", 1, fromSnapshot="large", agent=shared))
    expect("sizes", {sizes(case, name) for name in ("fork-0", "fork-1")}, {("2Gi", "1Gi", 2048)})
    expect("the request", case.pods()["fork-0"]["spec"]["resources"]["requests"]["memory"], "512Mi")
    set_quota(case, {"limits.memory": "7Gi"})  # 512Mi are left
    case.apply(cocoonset("over", fromSnapshot="large", agent=memory("512Mi")))
    case.await_condition("exceeded quota", name="over")
    case.edit("small", restore={"snapshotName": "large"})
    case.await_condition("SizeMismatch", "2Gi", name="small")
    case.expect_kept(guests)


def clones(case):
    node = case.add_node()
    case.start(cocoonset(agent=memory("2Gi"), snapshotPolicy="always"))
    node.cocoon("snapshot", "save", "--name", "on-this-host", case.vm_name())
    for name, limit in (("local", "512Mi"), ("zero", "0")):
        case.apply(cocoonset(name, agent=memory(limit, mode="clone", image="on-this-host")))
        case.await_condition("set resources.limits.memory to 2Gi", name=name)
    expect("VMs", sorted(node.vms()), [case.vm_name()])
    case.edit("local", agent=memory("2Gi"))
    case.await_running("local")
    case.delete()
    case.start(cocoonset("clone", agent=memory("512Mi", mode="clone", image=case.vm_name())))
    expect("sizes of a clone from the registry", sizes(case, "clone-0"), ("2Gi", "512Mi", 2048))


def limit_range(case):
    case.add_node()
    case.start(cocoonset("large", agent=memory("4Gi")), cocoonset("medium", agent=memory("2Gi")))
    for name in ("large", "medium"):
        take_snapshot(case, name, name)
    case.apply({"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "sizes"}, "spec": {
        "limits": [{"type": "Container", "default": {"memory": "512Mi"}, "max": {"memory": "2Gi"}}]}})
    guests = case.start(cocoonset(), cocoonset("fork", fromSnapshot="medium", agent=memory("1Gi")))
    expect("sizes", (sizes(case), sizes(case, "fork-0")), ((None, "512Mi", 512), (None, "2Gi", 2048)))
    case.apply(cocoonset("over", fromSnapshot="large"))
    case.await_condition("maximum memory usage per Container is 2Gi", name="over")
    case.edit("fork", agent=memory("2Gi"))
    case.await_running("fork")
    case.expect_kept(guests)


def sub_agent_of_an_older_guest(case):
    node = case.add_node()
    case.kubectl("label", "node", node.name, "cocoonstack.io/snapshot-v3=true")  # that operator's forks select it
    with operator_of_0_4(case.cluster):
        case.start(cocoonset(agent=memory("2Gi")))
        take_snapshot(case, "large", "demo")
        guests = case.start(cocoonset("fork", fromSnapshot="large", agent=memory("512Mi")))
    case.edit("fork", agent={"replicas": 1})
    wait("the refusal", PATIENCE, lambda: "resources.limits.memory to 2Gi" in str(case.pod_history.versions("fork-1")))
    expect("VMs", len(node.vms()), 2)
    case.edit("fork", agent=memory("2Gi"))
    case.await_condition("pod fork-0 keeps its old size and its guest", name="fork")
    case.edit("fork", agent={"replicas": 0})
    case.expect_kept(guests)


def guests_of_0_4(case):
    """The first two nodes have no memory for a request of 1Gi."""
    first, second = case.add_node(VK_NODE_MEM="512Mi"), case.add_node(VK_NODE_MEM="512Mi")
    with operator_of_0_4(case.cluster):
        guests = case.start(cocoonset(nodeName=first.name), cocoonset("released", hibernatePolicy="release"))
        take_snapshot(case, "old", "released")
        case.suspend("released")
        uid = case.uids()["demo-0"]
    wait("the label", PATIENCE, lambda: case.pods()["demo-0"]["metadata"]["labels"].get(SET + "family") == "demo")
    resume(case, "released")
    expect("the running pod", case.uids()["demo-0"], uid)
    case.edit(nodeName=second.name)
    case.await_running_on(second)
    case.watch.ignore(case.vm_name("released-0"))
    case.suspend("released")
    case.edit("released", restore={"snapshotName": "old"})
    case.await_condition("was rolled back", name="released")
    resume(case, "released")
    case.expect_kept(guests)
    expect("sizes", {sizes(case, name) for name in guests}, {(None, None, 1024)})
    case.add_node()
    case.start(cocoonset("new"), cocoonset("fork", fromSnapshot="old", agent=memory("512Mi")))
    expect("sizes of a fork of an old snapshot", sizes(case, "fork-0"), ("1Gi", "512Mi", 1024))
    case.apply({"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "sizes"},
                "spec": {"limits": [{"type": "Container", "max": {"memory": "2Gi"}}]}})
    case.start(cocoonset("limited", fromSnapshot="old", agent=memory("512Mi")))
    expect("sizes under a LimitRange", sizes(case, "limited-0"), (None, "1Gi", 1024))


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([full_node, quota, forks, clones, limit_range],
                       [guests_of_0_4, sub_agent_of_an_older_guest], cluster_class=TenantCluster))
