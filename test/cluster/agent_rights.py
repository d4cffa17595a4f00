"""Cases of test_writers.py: what the credentials on one host may write."""
import base64
import contextlib
import json
import subprocess

from cases import PATIENCE, VM, cocoonset, expect_in
from cluster import wait
from scenario import expect
from tenants import NODES, Account, allowed, attempt, refusal
from writers import keys_of, setting

NODE_PATH, LEASES = "/api/v1/nodes", "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
CONTAINERS = [{"name": "agent", "image": "x"}]
NOTE, REPORT = {"metadata": {"annotations": {"note": "x"}}}, {"status": {"message": "x"}}


def agent_on(case, host):
    """Creates the host's Node, and returns the account as a pod of the DaemonSet there has it."""
    case.api.must("POST", NODE_PATH, {"metadata": {"name": host}})
    case.api.must("POST", f"/api/v1/namespaces/{NODES}/pods", {"metadata": {"name": host}, "spec": {
        "nodeName": host, "serviceAccountName": "vk-cocoon", "containers": CONTAINERS, "tolerations": [{"operator": "Exists"}]}})
    return Account(case.cluster, NODES, "vk-cocoon", pod=host)


def virtual_node(name, provider="cocoon"):
    return {"metadata": {"name": name, "labels": {"type": "virtual-kubelet"}},
            "spec": {"taints": [{"key": "virtual-kubelet.io/provider", "value": provider, "effect": "NoSchedule"}]}}


def add_pod(case, name, node, is_guest=False, is_started=True, namespace=None):
    """Returns its path."""
    pods, metadata = f"/api/v1/namespaces/{namespace or case.namespace}/pods", {"name": name}
    if is_guest:
        case.api.call("POST", case.sets, cocoonset())
        metadata.update(annotations={VM + "name": name}, ownerReferences=[owner_reference(case.cocoonset())])
    wait(f"pod {name}", PATIENCE, lambda: case.cluster.as_operator.api.must(
        "POST", pods, {"metadata": metadata, "spec": {"nodeName": node, "containers": CONTAINERS}}))
    if is_started:
        case.api.merge(f"{pods}/{name}/status", {"status": {"startTime": "2020-01-01T00:00:00Z"}})
    return f"{pods}/{name}"


def owner_reference(owner):
    return {"apiVersion": owner["apiVersion"], "kind": owner["kind"], **{key: owner["metadata"][key] for key in ("name", "uid")}}


def agent_pods(case):
    bound, unbound = agent_on(case, "a"), case.cluster.agent
    for name in ("a-cocoon", "b-cocoon"):
        case.api.must("POST", NODE_PATH, virtual_node(name))
    own = add_pod(case, "own", "a-cocoon", is_guest=True)
    for path, writers in ((own, [bound, unbound]),
                          (add_pod(case, "misplaced", "a-cocoon", is_started=False), [bound, unbound]),
                          (add_pod(case, "neighbour", "b-cocoon", is_guest=True), [unbound]),
                          (add_pod(case, "unscheduled", "", is_guest=True, is_started=False), []),
                          (add_pod(case, "ordinary", "a"), []),
                          (add_pod(case, "system", "a", namespace="kube-system"), [])):
        for agent in (bound, unbound):
            for response in (attempt(agent, "PATCH", path, NOTE), attempt(agent, "PATCH", path + "/status", REPORT),
                             attempt(agent, "DELETE", path)):
                if agent in writers:
                    allowed(response)
                else:
                    expect_in(path, "may write only the pods of", refusal(response))
            refusal(attempt(agent, "PATCH", path, [{"op": "replace", "path": "/spec/containers/0/image", "value": "y"}]))
    for row in keys_of("Pod"):
        for path in (own, own + "/status"):
            response = attempt(bound, "PATCH", path, setting(row, "x"))
            if row.writer == "node":
                allowed(response)
            else:
                expect_in(path, row.key, refusal(response))
    for field, value in (("ownerReferences", None), ("finalizers", ["example.com/hold"])):
        expect_in("refusal", field, refusal(attempt(bound, "PATCH", own, {"metadata": {field: value}})))
    # The policies skip their validations for a report, so nothing else may pass together with one.
    for notes in ({}, {f"note-{number}": "x" for number in range(300)}):
        case.api.merge(own, {"metadata": {"annotations": {VM + "hibernate": "true", VM + "id": "x", **notes}}})
        for path in (own, own + "/status"):
            report = {VM + "id": None, VM + "ip": "10.0.0.1"}
            allowed(attempt(bound, "PATCH", path, {"metadata": {"annotations": report}}))
            refusal(attempt(bound, "PATCH", path, {"metadata": {"annotations": report, "labels": {"app": "x"}}}))
            for key, value in (("hibernate", None), ("hibernate", "false"), ("unknown", "")):
                patch = {"metadata": {"annotations": {**report, VM + key: value}}}
                expect_in(path, VM + key, refusal(attempt(bound, "PATCH", path, patch)))


def agent_nodes(case):
    bound, unbound, own = agent_on(case, "c"), case.cluster.agent, f"{NODE_PATH}/c-cocoon"
    refusal(attempt(bound, "POST", NODE_PATH, virtual_node("d-cocoon")))
    for agent in (bound, unbound):
        refusal(attempt(agent, "POST", NODE_PATH, {**virtual_node("c-cocoon"), "spec": {}}))
    bound.api.must("POST", NODE_PATH, virtual_node("c-cocoon"))
    unbound.api.must("POST", NODE_PATH, virtual_node("d-cocoon"))
    case.api.must("POST", NODE_PATH, virtual_node("elsewhere", provider="elsewhere"))
    disguise = {"metadata": {"labels": {"type": "virtual-kubelet", "node-role.kubernetes.io/cocoon-vm": ""}}}
    for name, writers in (("c-cocoon", [bound, unbound]), ("d-cocoon", [unbound]), ("c", []), ("elsewhere", [])):
        for agent in (bound, unbound):
            for path in (f"{NODE_PATH}/{name}", f"{NODE_PATH}/{name}/status"):
                for patch in (NOTE, disguise):
                    (allowed if agent in writers else refusal)(attempt(agent, "PATCH", path, patch))
    only_value = {"type": "virtual-kubelet", "kubernetes.io/hostname": "c-cocoon", "cocoonstack.io/host-node": "c"}
    for row in keys_of("Node"):
        for path in (own, own + "/status"):
            if row.writer == "node":
                allowed(attempt(bound, "PATCH", path, setting(row, only_value.get(row.key, "d"))))
            if row.writer != "node" or row.key in only_value:
                expect_in(path, row.key, refusal(attempt(bound, "PATCH", path, setting(row, "d"))))
    for patch in ({"spec": {"taints": None}}, {"spec": {"unschedulable": True}},
                  {"metadata": {"labels": {"node-restriction.kubernetes.io/trusted": "true"}}}):
        refusal(attempt(bound, "PATCH", own, patch))


def agent_leases(case):
    bound, unbound = agent_on(case, "e"), case.cluster.agent
    for name, manager, writers in (("e-cocoon", "vk-cocoon", [bound, unbound]), ("f-cocoon", "vk-cocoon", [unbound]),
                                   ("e", "kubelet", [])):
        lease = {"metadata": {"name": name}, "spec": {"holderIdentity": name}}
        (allowed if bound in writers else refusal)(attempt(bound, "POST", LEASES, lease))
        lease = case.api.must("POST", f"{LEASES}?fieldManager={manager}", lease)
        for agent in (bound, unbound):
            (allowed if agent in writers else refusal)(attempt(agent, "PUT", f"{LEASES}/{name}", {**lease, "spec": {}}))


def agent_other_rights(case):
    bound, unbound, events = agent_on(case, "g"), case.cluster.agent, f"{case.core}/events"
    own = {"component": "vk-cocoon", "host": "g-cocoon"}
    for number, (kind, source, writers) in enumerate((
            ("Pod", own, [bound, unbound]), ("Pod", {"component": "g-cocoon/pod-controller"}, [bound, unbound]),
            ("Pod", {**own, "host": "h-cocoon"}, [unbound]), ("Pod", {"component": "cocoon-operator"}, []), ("CocoonSet", own, []))):
        event = {"metadata": {"name": f"e{number}"}, "source": source, "type": "Normal", "reason": "Test",
                 "involvedObject": {"kind": kind, "namespace": case.namespace, "name": "x"}}
        for agent in (bound, unbound):
            (allowed if agent in writers else refusal)(attempt(agent, "POST", events, event))
        case.api.must("POST", events, event)
        (allowed if bound in writers else refusal)(attempt(bound, "PATCH", f"{events}/e{number}", {"source": own, "count": 2}))
    case.api.must("DELETE", events)  # or they would count as events of the daemons, which must be documented

    request = subprocess.run(["openssl", "req", "-new", "-newkey", "ed25519", "-nodes", "-keyout", case.cluster.dir / "request.key",
                              "-subj", "/O=system:nodes/CN=system:node:g-cocoon"], check=True, capture_output=True).stdout
    for signer, check in (("kubelet-serving", allowed), ("kube-apiserver-client-kubelet", refusal), ("kube-apiserver-client", refusal)):
        check(attempt(bound, "POST", "/apis/certificates.k8s.io/v1/certificatesigningrequests", {"metadata": {"name": "x"}, "spec": {
            "signerName": f"kubernetes.io/{signer}", "request": base64.b64encode(request).decode(), "usages": ["server auth"]}}))

    # A right that the chart grants later needs a policy, and a case here.
    def writable(account):
        return {(resource, verb) for namespace in (case.namespace, "kube-node-lease", "kube-system", NODES)
                for rule in account.api.must("POST", "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews",
                                             {"spec": {"namespace": namespace}})["status"]["resourceRules"]
                for resource in rule["resources"] for verb in rule["verbs"]
                if verb not in ("get", "list", "watch") and not resource.endswith("reviews")}
    expect("rights to write", sorted(writable(bound)), [
        ("certificatesigningrequests", "create"), ("events", "create"), ("events", "patch"), ("leases", "create"),
        ("leases", "update"), ("nodes", "create"), ("nodes", "patch"), ("nodes/status", "patch"), ("pods", "delete"),
        ("pods", "patch"), ("pods/status", "patch")])
    expect("reading a Secret", bound.api.call("GET", f"{case.core}/secrets/x")[0], 403)


def kubelet_keys(case):
    def annotate(path, key):
        with contextlib.closing(case.api.connect(PATIENCE)) as connection:
            connection.request("PATCH", path + "/status", json.dumps({"metadata": {"annotations": {key: "x"}}}), {
                "Authorization": "Bearer " + case.api.token, "Content-Type": "application/merge-patch+json",
                "Impersonate-User": "system:node:i", "Impersonate-Group": "system:nodes"})
            response = connection.getresponse()
            return response.status, json.load(response)
    case.api.must("POST", NODE_PATH, {"metadata": {"name": "i", "annotations": {"cocoonstack.io/guarded-by": "x"}}})
    node, pod = f"{NODE_PATH}/i", add_pod(case, "ordinary", "i")
    for path, key in ((node, "cocoonstack.io/host-node"), (node, "cocoonstack.io/peer-key"), (pod, VM + "ip"), (pod, VM + "fork-from")):
        allowed(annotate(path, "note"))
        expect_in("refusal", f"annotation {key}: reserved", refusal(annotate(path, key)))
