#!/usr/bin/env python3
"""A host that is short of memory, on a real control plane with the admission plugin PodTolerationRestriction."""
import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, Case, SharedCluster, cocoonset, cocoonsnapshot, expect, run_suite  # noqa: E402
from cluster import enter_namespace, wait  # noqa: E402
from scripted_memory import RESERVE_MIB, script_memory, write_meminfo  # noqa: E402

TAINT = "cocoonstack.io/memory-pressure"


class Cluster(SharedCluster):
    def __init__(self, directory):
        super().__init__(directory)
        self.env["KUBE_APISERVER_FLAGS"] = "--enable-admission-plugins=PodTolerationRestriction"

    def new_node(self, number):
        return script_memory(super().new_node(number))


def sized(request, name="demo", **spec):
    return cocoonset(name, agent={"resources": {"requests": {"memory": request}, "limits": {"memory": "1Gi"}}}, **spec)


def budget(name):
    return {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": name},
            "spec": {"minAvailable": 1, "selector": {"matchLabels": {SET + "name": "demo"}}}}


def condition_of(pod, kind):
    return next((c for c in pod["status"].get("conditions", []) if c["type"] == kind), {})


def budgets_keep_no_guest_above_its_request(case):
    """The Eviction API refuses a pod with two budgets in any case. A fork has its source's size, whatever it
    requests, and a simulated guest uses more than 4 KiB."""
    short = case.add_node()
    with Case(case.cluster, "neighbour") as other:
        case.start(sized("1Gi", "source"))
        case.apply(cocoonsnapshot("template", "source"))
        case.kubectl("wait", "--for=condition=Ready", f"--timeout={5 * PATIENCE}s", "cocoonsnapshot/template")
        case.delete(name="source")
        guests = case.start(sized("4Ki", fromSnapshot="template"))
        other.apply(sized("512Mi", nodePool=case.pool))
        other.await_running()
        before, neighbour = case.uids(), other.uids()
        case.apply(budget("first"), budget("second"))
        write_meminfo(short, RESERVE_MIB - 1)
        wait("the taint", PATIENCE, lambda: TAINT in [t["key"] for t in case.cluster.get("node", short.name)["spec"]["taints"]])
        wait("the pod is replaced", PATIENCE, lambda: case.uids() not in ({}, before))
        roomy = case.add_node()
        case.await_running_on(roomy)
        case.expect_kept(guests)
        expect("the neighbour's pod", other.uids(), neighbour)

        case.kubectl("cordon", roomy.name)
        case.apply(sized("512Mi", "late"))
        wait("the scheduler refuses a new pod", PATIENCE,
             lambda: condition_of(case.pods().get("late-0", {"status": {}}), "PodScheduled").get("status") == "False")
        expect("it tolerates the taint of Kubernetes", "node.kubernetes.io/memory-pressure" in
               [toleration.get("key") for toleration in case.pods()["late-0"]["spec"]["tolerations"]], True)
        other.delete()


def an_interrupted_eviction_resumes_its_guest(case):
    """The operator has died between its two requests long ago. Kubernetes resets the mark of any other eviction."""
    def mark(pod, reason):
        case.kubectl("patch", "pod", pod, "--subresource=status", "-p", json.dumps({"status": {"conditions": [
            {"type": "DisruptionTarget", "status": "True", "reason": reason, "lastTransitionTime": "2020-01-01T00:00:00Z"}]}}))

    case.add_node()
    guests = case.start(sized("512Mi"), sized("512Mi", "other"))
    before = case.uids()
    with case.cluster.operator_stopped():
        mark("demo-0", "TerminationByKubelet")
        mark("other-0", "EvictionByEvictionAPI")
        wait("the other mark is reset", PATIENCE, lambda: condition_of(case.pods()["other-0"], "DisruptionTarget")["status"] == "False")
        expect("our mark", condition_of(case.pods()["demo-0"], "DisruptionTarget")["status"], "True")
    wait("the pod is replaced", PATIENCE, lambda: case.uids().get("demo-0", before["demo-0"]) != before["demo-0"])
    case.await_running()
    case.expect_kept(guests)
    expect("the other pod", case.uids()["other-0"], before["other-0"])


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([budgets_keep_no_guest_above_its_request], alone=[an_interrupted_eviction_resumes_its_guest],
                       cluster_class=Cluster))
