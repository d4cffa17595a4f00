#!/usr/bin/env python3
"""A host that is short of memory, on a real control plane with the admission plugin PodTolerationRestriction."""
import contextlib
import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import FAR_FUTURE, KEEP_AWAKE, PATIENCE, SET, VM, Case, cocoonset, cocoonsnapshot, expect, run_suite  # noqa: E402
from cluster import enter_namespace, wait  # noqa: E402
from scripted_memory import HOST_MIB, RESERVE_MIB, script_memory, write_meminfo  # noqa: E402
from tenants import TenantCluster, User, attempt, refusal  # noqa: E402

TAINT, REQUESTED = "cocoonstack.io/memory-pressure", "VMEvictionRequested"


class Cluster(TenantCluster):
    def __init__(self, directory):
        super().__init__(directory)
        self.env["KUBE_APISERVER_FLAGS"] = "--enable-admission-plugins=PodTolerationRestriction"

    def new_node(self, number):
        return script_memory(super().new_node(number))


def sized(request, name="demo", mode="run", **spec):
    return cocoonset(name, agent={"mode": mode, "resources": {"requests": {"memory": request}, "limits": {"memory": "1Gi"}}}, **spec)


def budget(name):
    return {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": name},
            "spec": {"minAvailable": 1, "selector": {"matchLabels": {SET + "name": "demo"}}}}


def condition_of(pod, kind):
    return next((c for c in pod["status"].get("conditions", []) if c["type"] == kind), {})


def start_above_request(case, **spec):
    """A fork has its source's size, whatever it requests, and a simulated guest uses more than 4 KiB."""
    case.start(sized("1Gi", "source"))
    case.apply(cocoonsnapshot("template", "source"))
    case.kubectl("wait", "--for=condition=Ready", f"--timeout={5 * PATIENCE}s", "cocoonsnapshot/template")
    case.delete(name="source")
    return case.start(sized("4Ki", mode="clone", fromSnapshot="template", **spec))


def budgets_keep_no_guest_above_its_request(case):
    """The Eviction API refuses a pod with two budgets in any case."""
    short = case.add_node()
    with Case(case.cluster, "neighbour") as other:
        guests = start_above_request(case)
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


@contextlib.contextmanager
def shortage_ends_with_own_guest(case, short):
    """The host runs short after the block. Only the case's guest may then be saved, and not another tenant's."""
    with Case(case.cluster, f"beside-{case.namespace}") as other:
        other.nodes.append(short)
        neighbours = other.start(sized("512Mi", nodePool=case.pool))
        before = other.uids()
        yield other
        write_meminfo(short, RESERVE_MIB - 1)
        wait("the guest has left its host", PATIENCE, lambda: case.vm_name() not in short.vms())
        expect("the registry has it", bool(case.snapshot_digest()), True)
        expect("the neighbour's pod, and the requests for its eviction", (other.uids(), [
            pod for pod in other.pod_history.versions("demo-0") if condition_of(pod, REQUESTED)]), (before, []))
        other.expect_kept(neighbours)
        other.delete()


def expect_closed(case, user, node):
    """All that the node and the operator read to choose and evict a guest."""
    pod, merge = f"{case.core}/pods/demo-0", "application/strategic-merge-patch+json"
    for place, key, value in (("labels", SET + "refuses-eviction", "true"), ("annotations", SET + "disruption-policy", "none"),
                              ("annotations", SET + "managed", "false"), ("annotations", SET + "os", "macos"),
                              ("annotations", VM + "name", "vk-other")):
        for written in (value, None) if key in case.pods()["demo-0"]["metadata"][place] else (value,):
            refusal(attempt(user, "PATCH", pod, {"metadata": {place: {key: written}}}))
        status = attempt(user, "PATCH", f"{case.sets}/demo", {"spec": {"podMetadata": {place: {key: value}}}})[0]
        expect(f"{key} through the set is refused", status in (403, 422), True)
    refusal(attempt(user, "PATCH", pod, {"metadata": {"ownerReferences": None}}))
    larger = {"spec": {"containers": [{"name": case.pods()["demo-0"]["spec"]["containers"][0]["name"],
                                       "resources": {"requests": {"memory": "512Mi"}}}]}}
    expect("a larger request is refused",
           [user.api.call("PATCH", f"{path}?dryRun=All", larger, merge)[0] in (403, 422) for path in (pod, f"{pod}/resize")], [True, True])
    for path in (pod, f"/api/v1/nodes/{node.name}"):
        expect(f"the conditions of {path}", attempt(user, "PATCH", f"{path}/status", {"status": {"conditions": []}})[0], 403)


def a_tenant_cannot_keep_its_guest(case):
    """The tenant has the role `edit`, and uses all that it may write."""
    short, user = case.add_node(), User(case.cluster, case.namespace)
    guests, pod = start_above_request(case, nodeName=short.name), f"{case.core}/pods/demo-0"
    with shortage_ends_with_own_guest(case, short) as other:
        expect_closed(case, user, short)
        expect("the neighbour's pod", attempt(user, "PATCH", f"{other.core}/pods/demo-0", {"metadata": {"annotations": {VM + "hibernate": "true"}}})[0], 403)
        budgets = f"/apis/policy/v1/namespaces/{case.namespace}/poddisruptionbudgets"
        user.api.must("POST", budgets, budget("all"))
        wait("the budget is in force", PATIENCE, lambda: case.api.get(f"{budgets}/all")["status"].get("currentHealthy") == 1)
        expect("an ordinary eviction", attempt(case, "POST", f"{pod}/eviction", {
            "apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "demo-0"}})[0], 429)
        user.api.merge(f"{case.sets}/demo", {"metadata": {"annotations": {KEEP_AWAKE: FAR_FUTURE}}})
        user.api.merge(pod, {
            "metadata": {"finalizers": ["example.com/keep"], "annotations": {
                VM + "hibernate": "false", "cluster-autoscaler.kubernetes.io/safe-to-evict": "false", "karpenter.sh/do-not-disrupt": "true"}},
            "spec": {"tolerations": [*case.api.get(pod)["spec"]["tolerations"], {"key": TAINT, "operator": "Exists"}],
                     "activeDeadlineSeconds": 86400}})
    user.api.merge(pod, {"metadata": {"finalizers": None}})
    write_meminfo(short, HOST_MIB)
    roomy = case.add_node()
    case.edit(nodeName=roomy.name)
    case.await_running_on(roomy)
    case.expect_kept(guests)


def a_tenant_cannot_keep_an_orphan(case):
    """It runs on request, since the garbage collector learns of the CRDs only after up to 30 s."""
    short, user = case.add_node(), User(case.cluster, case.namespace)
    start_above_request(case)
    with shortage_ends_with_own_guest(case, short):
        user.api.must("POST", f"/apis/policy/v1/namespaces/{case.namespace}/poddisruptionbudgets", budget("all"))
        user.kubectl("delete", "cocoonset", "demo", "--cascade=orphan", "--wait=false")
        case.await_deleted()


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
    sys.exit(run_suite([budgets_keep_no_guest_above_its_request, a_tenant_cannot_keep_its_guest, a_tenant_cannot_keep_an_orphan],
                       alone=[an_interrupted_eviction_resumes_its_guest], on_request=[a_tenant_cannot_keep_an_orphan], cluster_class=Cluster))
