#!/usr/bin/env python3
"""Admission enforces libcocoon-common/meta/writers.txt, on real servers. Prints `N passed, M failed`.

usage: test/integration/test_writers.py [CASE...]     VARIANT=release|asan"""
import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from agent_rights import (CONTAINERS, add_pod, agent_leases, agent_nodes, agent_on, agent_other_rights,  # noqa: E402
                          agent_pods, kubelet_keys)
from cases import PATIENCE, SET, VM, Suite, cocoonset, cocoonsnapshot, expect_in, run_suites  # noqa: E402
from claims import cocoonclaim  # noqa: E402
from cluster import enter_namespace, wait  # noqa: E402
from scenario import expect  # noqa: E402
from tenants import TenantCluster, User, account_with_rules, allowed, attempt, refusal  # noqa: E402
from writers import ROWS, keys_of, setting  # noqa: E402

MANIFESTS = {
    "Pod": {"apiVersion": "v1", "kind": "Pod", "spec": {"containers": CONTAINERS}},
    "CocoonSet": cocoonset(),
    "CocoonHibernation": {"apiVersion": SET + "v1", "kind": "CocoonHibernation",
                          "spec": {"podRef": {"name": "x"}, "desire": "Wake"}},
    "CocoonSnapshot": cocoonsnapshot("x"),
    "CocoonPool": {"apiVersion": SET + "v1", "kind": "CocoonPool", "spec": {"replicas": 0, "template": {"spec": cocoonset()["spec"]}}},
    "CocoonClaim": cocoonclaim("x"),
}


def path_of(case, kind):
    return f"{case.core}/pods" if kind == "Pod" else case.sets.replace("cocoonsets", kind.lower() + "s")


def add_object(case, kind):
    """Returns the path of a new object with the name x."""
    if kind == "Pod":
        return add_pod(case, "x", "", is_guest=True, is_started=False)
    wait(f"a {kind}", PATIENCE, lambda: case.api.must("POST", path_of(case, kind), {**MANIFESTS[kind], "metadata": {"name": "x"}}))
    return path_of(case, kind) + "/x"


def account_with(case, name, verbs, resources, is_cluster_wide):
    return account_with_rules(case, name, {"apiGroups": ["*"], "resources": resources, "verbs": verbs}, is_cluster_wide=is_cluster_wide)


def expect_verdict(row, action, response):
    is_open = row.writer == "user" or action in {"remove": ["remove"], "restore": ["create", "remove"]}.get(row.users, [])
    expect(f"a user may {action} {row} ({response[1].get('message')})", response[0] < 300, is_open)
    if is_open:
        return
    message = refusal(response)
    # Two policies refuse a pod that gains a VM name, and the server reports either.
    if not (row.key == VM + "name" and message.startswith("cocoon pods must be")):
        expect_in("refusal", f"{row.place} {row.key}", message)
        expect_in("refusal", "only the node agent" if row.writer == "node" else "only the operator", message)


def every_key(case):
    user = User(case.cluster, case.namespace)
    with case.cluster.operator_stopped():
        for kind, manifest in MANIFESTS.items():
            for row in keys_of(kind):
                metadata = {"name": "x", **setting(row, "a")["metadata"]}
                expect_verdict(row, "create", attempt(user, "POST", path_of(case, kind), {**manifest, "metadata": metadata}))
            path = add_object(case, kind)
            operator = case if kind == "CocoonPool" else case.cluster.as_operator  # it may write only the status of a pool
            for row in keys_of(kind):
                operator.api.merge(path, setting(row, None))
                expect_verdict(row, "add", attempt(user, "PATCH", path, setting(row, "")))
                operator.api.merge(path, setting(row, "a"))
                expect_verdict(row, "change", attempt(user, "PATCH", path, setting(row, "b")))
                expect_verdict(row, "remove", attempt(user, "PATCH", path, setting(row, None)))
                if row.users.startswith("="):
                    allowed(attempt(user, "PATCH", path, setting(row, row.users[1:])))
            others = {"team": "a", "example.com/team": "a", "notcocoonstack.io/name": "a"}
            allowed(attempt(user, "PATCH", path, {"metadata": {"labels": others, "annotations": others}}))
            (refusal if kind == "Pod" else allowed)(attempt(user, "PATCH", path, {"metadata": {"labels": None, "annotations": None}}))
            case.api.must("DELETE", path)


def fields(case):
    """Also with every right in the namespace, which reaches the subresources."""
    owner = account_with(case, "owner", ["*"], ["*"], is_cluster_wide=False)
    paths = {kind: add_object(case, kind) for kind in MANIFESTS}
    pod = paths["Pod"]
    changes = {"metadata.ownerReferences": {"metadata": {"ownerReferences": None}},
               "spec.containers": [{"op": "replace", "path": "/spec/containers/0/image", "value": "y"}],
               "spec.nodeName": {"spec": {"nodeName": "x"}}, "spec.nodeSelector": {"spec": {"nodeSelector": {"a": "b"}}},
               "spec.affinity": {"spec": {"affinity": {"nodeAffinity": {}}}}, "spec.restartPolicy": {"spec": {"restartPolicy": "Never"}},
               "spec.serviceAccountName": {"spec": {"serviceAccountName": "owner"}}, "status": {"status": {"phase": "Failed"}}}
    for row in ROWS:
        if row.kind in paths and row.place == "field" and row.writer != "user" and row.key != "spec.resources":  # see the resize
            response = attempt(owner, "PATCH", paths[row.kind] + ("/status" if row.key == "status" else ""), changes[row.key])
            if row.writer == "kubernetes":
                expect(f"the server's response to a change of {row.key}", response[0], 422)
            else:
                expect_in("refusal", f"{row.key}: reserved", refusal(response))
    forged = {"metadata": {"name": "x", "annotations": {VM + "fork-from": "x"}}}
    expect_in("refusal", "fork-from", refusal(attempt(owner, "PATCH", pod + "/status", forged)))
    for path in (pod + "/binding", f"{case.core}/bindings"):
        expect_in("refusal", "fork-from", refusal(attempt(owner, "POST", path, {**forged, "target": {"name": "x"}})))
    if case.api.get(pod + "/resize"):  # since Kubernetes 1.33
        sized = [{**CONTAINERS[0], "resources": {"requests": {"cpu": "1"}}}]
        metadata = {key: case.api.get(pod)["metadata"][key] for key in ("annotations", "ownerReferences")}
        case.cluster.as_operator.api.must("POST", f"{case.core}/pods", {"metadata": {"name": "y", **metadata}, "spec": {"containers": sized}})
        expect_in("refusal", "spec.containers", refusal(attempt(owner, "PATCH", f"{case.core}/pods/y/resize", [
            {"op": "replace", "path": "/spec/containers/0/resources/requests/cpu", "value": "2"}])))
        whole = {"containers": CONTAINERS, "resources": {"requests": {"memory": "2Gi"}}}
        case.cluster.as_operator.api.must("POST", f"{case.core}/pods",
                                          {"metadata": {"name": "z", **metadata}, "spec": whole})
        shrink = [{"op": "replace", "path": "/spec/resources/requests/memory", "value": "1Gi"}]
        if attempt(case.cluster, "PATCH", f"{case.core}/pods/z/resize", shrink)[0] == 200:  # since Kubernetes 1.36
            expect_in("refusal", "spec.resources", refusal(attempt(owner, "PATCH", f"{case.core}/pods/z/resize", shrink)))


def other_accounts(case):
    """Agents with accounts that the chart does not know. The Go agent writes its copy of the pod with the status."""
    pod = add_object(case, "Pod")
    ours = account_with(case, "our-agent", ["patch"], ["pods", "pods/status"], is_cluster_wide=True)
    go = account_with(case, "go-agent", ["patch", "update"], ["pods", "pods/status"], is_cluster_wide=True)
    for agent in (ours, go):
        allowed(attempt(agent, "PATCH", pod, {"metadata": {"annotations": {VM + "id": "1"}}}))
    refusal(attempt(ours, "PATCH", pod, {"metadata": {"annotations": {SET + "generation": "1"}}}))
    stale = case.api.get(pod)
    stale["metadata"]["annotations"][SET + "generation"] = "1"
    del stale["metadata"]["resourceVersion"]
    allowed(attempt(go, "PUT", pod + "/status", stale))


def foreign_source(case):
    """One patch takes a bound pod from its set and names another source for its VM."""
    node, user = case.add_node(), User(case.cluster, case.namespace)
    case.api.must("POST", "/api/v1/namespaces", {"metadata": {"name": "victim"}})
    case.api.must("POST", case.sets.replace(case.namespace, "victim"), cocoonset(nodePool=case.pool))
    victim = wait("the other namespace's VM", PATIENCE, lambda: node.records("vms"))[0]["config"]["name"]
    with node.vk.held():
        user.api.must("POST", case.sets, cocoonset(nodePool=case.pool))
        wait("the pod is bound", PATIENCE, lambda: case.placement().get("demo-0"))
        for key, existing in (("fork-from", victim), ("name", victim), ("id", victim), ("clone-from-dir", str(node.root))):
            messages = [refusal(user.api.call("PATCH", f"{case.core}/pods/demo-0", {"metadata": {
                "ownerReferences": None, "labels": {SET + "name": None}, "annotations": {VM + key: value}}},
                "application/merge-patch+json")) for value in (existing, "absent")]
            expect("the refusals for a source that exists and one that does not", *messages)
    case.await_running()
    expect("the guest has the other's memory", node.boot_id(case.vm_name()) == node.boot_id(victim), False)
    case.api.must("DELETE", case.sets.replace(case.namespace, "victim"))


def capture_request(case):
    """The annotation is no way around a quota on CocoonSnapshots."""
    node, user = case.add_node(), User(case.cluster, case.namespace)
    case.kubectl("create", "quota", "none", "--hard=count/cocoonsnapshots.cocoonset.cocoonstack.io=0")
    case.start(cocoonset())
    request = {"capture.cocoonstack.io/x": case.pods()["demo-0"]["metadata"]["annotations"][VM + "id"]}
    expect_in("refusal", "capture.cocoonstack.io/x", refusal(user.api.call(
        "PATCH", f"{case.core}/pods/demo-0", {"metadata": {"annotations": request}}, "application/merge-patch+json")))
    expect("the same through spec.podMetadata",
           attempt(user, "PATCH", f"{case.sets}/demo", {"spec": {"podMetadata": {"annotations": request}}})[0], 422)
    case.delete()
    expect("tags and local snapshots", (case.cluster.tags().get(case.vm_name()), node.snapshots()), (None, {}))


def e2b_label(case):
    """With it, an E2B key gets the Secrets that a snapshot names."""
    stranger = account_with(case, "stranger", ["create", "patch"], ["cocoonsnapshots"], False)
    labelled, path = {"labels": {"e2b.cocoonstack.io/id": "a"}}, add_object(case, "CocoonSnapshot")
    create = "POST", path_of(case, "CocoonSnapshot"), {**cocoonsnapshot("x"), "metadata": {"name": "y", **labelled}}
    user, other = User(case.cluster, case.namespace), {"metadata": {"labels": {"team": "a"}}}
    wait("the stranger's role applies", PATIENCE, lambda: attempt(stranger, "PATCH", path, other)[0] == 200)
    for request in (create, ("PATCH", path, {"metadata": labelled})):
        expect_in("refusal", "who may create CocoonSets", refusal(attempt(stranger, *request)))
        allowed(attempt(user, *request))
    case.api.merge(path, {"metadata": labelled})
    allowed(attempt(stranger, "PATCH", path, other))


def everyday_use(case):
    """As a user, on a node whose token names its host."""
    name = f"{case.namespace}-cocoon"
    node = case.add_node(KUBECONFIG=str(agent_on(case, case.namespace).kubeconfig), VK_NODE_NAME=name, VK_HOST_NODE_NAME=case.namespace)
    user, manifest = User(case.cluster, case.namespace), cocoonset(nodePool=case.pool)

    def send(*words, body=manifest, **spec):
        user.kubectl(*words, "-f", "-", input=json.dumps({**body, "spec": {**body["spec"], **spec}}))
    send("apply")
    case.await_running()
    guests = case.boot_ids()
    user.kubectl("scale", "cocoonset/demo", "--replicas=0")
    send("apply", "--server-side", "--force-conflicts", "--field-manager=kustomize-controller", suspend=True)
    backup = case.await_phase("Suspended")
    backup["metadata"] = {"name": "demo", "annotations": backup["metadata"]["annotations"]}
    expect_in("the backup", SET + "hibernate-reclaim", backup["metadata"]["annotations"])
    user.kubectl("delete", "cocoonset", "demo", "--cascade=orphan", "--wait=false")
    case.await_deleted()
    expect("owners of the pod", case.pods()["demo-0"]["metadata"].get("ownerReferences"), None)
    send("apply", body=backup)
    case.await_phase("Suspended")
    send("replace")
    case.await_running()
    send("apply", "--dry-run=server", body=backup)
    case.expect_kept(guests)
    wait("both kinds of the agent's events", PATIENCE, lambda: {"vk-cocoon", f"{name}/pod-controller"} <= {
        event["source"].get("component") for event in case.api.get(f"{case.core}/events")["items"]})
    case.delete()
    expect("refused requests", [line for daemon in (node.vk, case.cluster.operator)
                                for line in daemon.log.read_text().splitlines() if "denied request" in line], [])


def policies_compile(case):
    def checked():
        policies = case.api.get("/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies")["items"]
        return all("typeChecking" in policy["status"] for policy in policies) and policies
    expect("warnings of the type checker", {policy["metadata"]["name"]: policy["status"]["typeChecking"]
                                            for policy in wait("the type checker", PATIENCE, checked, 1)
                                            if policy["status"]["typeChecking"]}, {})


SUITE = Suite([everyday_use, foreign_source, capture_request, e2b_label, fields, other_accounts, agent_pods, agent_nodes,
               agent_leases, agent_other_rights, kubelet_keys], [every_key, policies_compile], cluster_class=TenantCluster)

if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(SUITE))
