#!/usr/bin/env python3
"""Drains, taints and preemption on real servers: guests move, or wait hibernated. Words on the command line choose cases."""
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, VM, Suite, all_roles, cocoonset, expect, expect_in, is_ready, run_suites  # noqa: E402
from cluster import IMAGE, Mismatch, enter_namespace, wait  # noqa: E402

SLOW_PUSH_SECONDS = 6


def start_beside_a_free_node(case, manifest, **environment):
    """(guests, their node, an empty node)"""
    source = case.add_node(**environment)
    return case.start(manifest), source, case.add_node()


def await_unschedulable(case):
    wait("the scheduler finds no node for demo-0", PATIENCE, lambda: any(
        c.get("reason") == "Unschedulable" for c in case.pods().get("demo-0", {}).get("status", {}).get("conditions", [])), 0.2)


def drain(case):
    guests, first, second = start_beside_a_free_node(case, all_roles())
    for source, target in ((first, second), (second, first)):
        case.drain(source)
        case.await_running_on(target)
        case.expect_kept(guests)
        case.kubectl("uncordon", source.name)
        wait("the tags are deleted", PATIENCE, lambda: not any(map(case.snapshot_digest, guests)), 0.2)
    expect_in("metrics of the second node", 'cocoon_vk_snapshot_peer_restore_total{result="ok"} 3\n', case.cluster.metrics(second))


def taint(case):
    guests, source, target = start_beside_a_free_node(case, all_roles())
    case.kubectl("taint", "node", source.name, "maintenance=yes:NoExecute")
    case.await_running_on(target)
    case.expect_kept(guests)


def preemption(case):
    resources = {"limits": {"cpu": "1", "memory": "1Gi"}}
    guests, source, target = start_beside_a_free_node(case, cocoonset(agent={"resources": resources}), VK_NODE_CPU="2",
                                                      VK_ALLOWED_VM_NAMES="vk-urgent")
    case.kubectl("create", "priorityclass", "urgent", "--value=1000")
    urgent = {"apiVersion": "v1", "kind": "Pod",
              "metadata": {"name": "urgent", "annotations": {
                  SET + "image": IMAGE, SET + "managed": "true", SET + "mode": "run", SET + "os": "linux",
                  SET + "snapshot-policy": "never", VM + "name": "vk-urgent"}},
              "spec": {"priorityClassName": "urgent", "nodeSelector": {"kubernetes.io/hostname": source.name},
                       "tolerations": [{"operator": "Exists"}],
                       "containers": [{"name": "agent", "image": IMAGE, "resources": resources}]}}
    wait("admission knows the priority class", PATIENCE, lambda: case.api.must("POST", f"{case.core}/pods", urgent))
    case.await_running_on(target)
    case.expect_kept(guests)
    wait("the preempting pod runs", PATIENCE, lambda: is_ready(case.cluster.pods(case.namespace)["urgent"]), 0.2)


def disruption_budget(case):
    guests, source, target = start_beside_a_free_node(case, all_roles())
    uids, budget = case.uids(), f"/apis/policy/v1/namespaces/{case.namespace}/poddisruptionbudgets/demo"
    case.kubectl("create", "poddisruptionbudget", "demo", f"--selector={SET}name=demo", "--min-available=3")
    wait("the budget counts the pods", PATIENCE, lambda: case.api.get(budget)["status"]["currentHealthy"] == 3)

    def is_refused():
        try:
            case.drain(source, seconds=2)
        except Mismatch as refusal:
            return "would violate the pod's disruption budget" in str(refusal)
        raise AssertionError("the drain went through a budget that allows no eviction")
    wait("the budget refuses the drain", PATIENCE, is_refused)
    expect("pods", case.uids(), uids)
    expect("guests that were hibernated", source.calls("vm.hibernate"), 0)

    since = len(case.pod_history.frames)
    case.api.merge(budget, {"spec": {"minAvailable": 2}})
    case.drain(source)
    case.await_running_on(target)
    case.expect_kept(guests)
    available, fewest = dict.fromkeys(guests, True), 3
    for pod in (frame["object"] for frame in case.pod_history.frames[since:]):
        available[pod["metadata"]["name"]] = "deletionTimestamp" not in pod["metadata"] and any(
            c["type"] == "Ready" and c["status"] == "True" for c in pod["status"].get("conditions", []))
        fewest = min(fewest, sum(available.values()))
    expect("fewest available pods during the drain", fewest, 2)


def push_outlasts_grace_period(case):
    source = case.add_node()
    guests = case.start(cocoonset())
    if case.pods()["demo-0"]["spec"]["terminationGracePeriodSeconds"] * 2 > SLOW_PUSH_SECONDS:
        raise Mismatch("the push is not slow enough to outlast the grace period")
    source.faults(f"snapshot.export * hang {SLOW_PUSH_SECONDS * 1000}\n")
    begun = time.monotonic()
    case.drain(source)
    expect("the drain waited for the push", time.monotonic() - begun >= SLOW_PUSH_SECONDS, True)
    expect("the snapshot is in the registry when the drain returns", bool(case.snapshot_digest()), True)
    said = [c["message"] for found in case.set_history.versions("demo") for c in found.get("status", {}).get("conditions", [])]
    expect_in("conditions of the set meanwhile", f"demo-0 is being evicted from node {source.name}", "\n".join(said))
    source.power_off()  # the registry alone must be enough
    source.vk.process = None
    case.await_running_on(case.add_node())
    case.expect_kept(guests)


def no_capacity(case):
    node = case.add_node()
    guests = case.start(all_roles())
    case.drain(node)
    case.await_condition("demo-0", "cannot be scheduled", "waits in the registry")
    expect("guests in the registry", [pod for pod in guests if case.snapshot_digest(pod)], list(guests))
    case.kubectl("uncordon", node.name)
    case.await_running_on(node)
    case.expect_kept(guests)


def pinned_main(case):
    source, other = case.add_node(), case.add_node()
    guests = case.start(cocoonset(nodeName=source.name))
    case.drain(source)
    case.await_condition("demo-0", "cannot be scheduled", "waits in the registry")
    expect("VMs on the other node", other.vms(), {})
    case.kubectl("uncordon", source.name)
    case.await_running_on(source)
    case.expect_kept(guests)

    case.drain(source)
    await_unschedulable(case)
    case.edit(nodeName=other.name)
    case.await_running_on(other)
    case.expect_kept(guests)


def discard(case):
    guests, source, target = start_beside_a_free_node(case, cocoonset(disruptionPolicy="discard"))
    case.watch.ignore(case.vm_name())
    case.drain(source)
    case.await_running_on(target)
    expect("the guest was booted fresh", case.boot_ids()["demo-0"] != guests["demo-0"], True)
    expect("pushes", source.calls("snapshot.export"), 0)
    case.await_loss("demo-0", "PodReplaced")


def without_registry(case):
    with case.cluster.operator_with(OCI_REGISTRY="none"):
        source = case.add_node(OCI_REGISTRY="none")
        guests = case.start(all_roles())
        other = case.add_node(OCI_REGISTRY="none")
        case.drain(source)
        await_unschedulable(case)
        case.await_condition("demo-0", "cannot be scheduled")
        expect("guests in local snapshots", [pod for pod in guests if case.vm_name(pod) in source.snapshots()], list(guests))
        case.kubectl("uncordon", source.name)
        case.await_running_on(source)
        case.expect_kept(guests)
        expect("VMs that the other node started", other.calls("vm.run") + other.calls("vm.clone"), 0)


SUITE = Suite([disruption_budget, drain, taint, preemption, push_outlasts_grace_period, no_capacity, pinned_main, discard],
              alone=[without_registry])

if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(SUITE))
