#!/usr/bin/env python3
"""Hosts that die, or only seem to, on a real control plane with the chart's roles and policies. No kubelet runs: the hosts'
Nodes are plain objects. Words on the command line choose cases. Prints `N passed, M failed`."""
import contextlib
import json
import os
import pathlib
import sys
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from agent_rights import LEASES, NODE_PATH, agent_on, virtual_node  # noqa: E402
from cases import PATIENCE, SET, all_roles, cocoonset, expect_in, is_ready, run_suite  # noqa: E402
from claims import cocoonpool  # noqa: E402
from cluster import enter_namespace, wait  # noqa: E402
from scenario import expect  # noqa: E402
from tenants import OPERATOR, TenantCluster, User, attempt, render  # noqa: E402

TAINT = "node.kubernetes.io/out-of-service"
LOST, SILENT, UNUSED = "cocoonstack.io/host-lost", "cocoonstack.io/host-silent", "cocoonstack.io/unused-in-outage"
REMOVAL_SECONDS = 150
ACCOUNT = "system:serviceaccount:"
# The first is that of Kubernetes' node lifecycle controller, and of cloud controllers with --use-service-account-credentials.
CONTROLLERS = [ACCOUNT + name for name in (
    "kube-system:node-controller", "kube-system:cloud-controller-manager", "kube-system:generic-garbage-collector",
    "d8-cloud-provider-yandex:cloud-controller-manager", "kube-system:cluster-autoscaler", "karpenter:karpenter")] + [
    "system:kube-controller-manager", "system:cloud-controller-manager", "eks:cloud-controller-manager", "aksService",
    "k3s-cloud-controller-manager"]
PEOPLE = ["kubernetes-admin", "system:admin", "controller@example.com", ACCOUNT + "kube-system:lke-admin"]


class CloudCluster(TenantCluster):
    def start_servers(self):
        super().start_servers()
        self.apply(render(["operator-rbac"], "operator.failOverDeletedHosts=true"))
        self.env["FAIL_OVER_DELETED_HOSTS"] = "true"


def ready(status):
    return {"status": {"conditions": [{"type": "Ready", "status": status}]}}


def set_ready(case, path, status):
    case.api.must("PATCH", f"{path}/status", ready(status), "application/strategic-merge-patch+json")


def add_host(case, **environment):
    """Returns its virtual Node. The host's own Node has the name of the case's namespace."""
    case.api.must("POST", NODE_PATH, {"metadata": {"name": case.namespace}, "spec": {"providerID": f"aws:///{case.namespace}"}})
    return case.add_node(VK_HOST_NODE_NAME=case.namespace, **environment)


def record(case, node, key):
    return case.api.get(f"{NODE_PATH}/{node.name}")["metadata"]["annotations"].get(key)


def await_node_warning(case, name, reason, seconds=PATIENCE):
    path = f"/api/v1/events?fieldSelector=reason={reason},involvedObject.name={name}"
    return wait(f"the Warning {reason}", seconds, lambda: case.api.must("GET", path)["items"], 2)[0]["message"]


@contextlib.contextmanager
def powered_off(case, node):
    """It also does what the node lifecycle controller would after its grace period."""
    for pod in filter(is_ready, case.pods().values()):
        case.watch.ignore(case.vm_name(pod["metadata"]["name"]))
    node.power_off()
    for name in (case.namespace, node.name):
        set_ready(case, f"{NODE_PATH}/{name}", "Unknown")
    for pod in case.pods():
        set_ready(case, f"{case.core}/pods/{pod}", "False")
    try:
        yield
    finally:
        node.vk.start()
        wait(f"{node.name} is back", PATIENCE, lambda: case.cluster.node_is_ready(node.name), 1)


def taint(case):
    case.kubectl("taint", "node", case.namespace, f"{TAINT}=nodeshutdown:NoExecute")


def tainted(case):
    home = add_host(case)
    guests = case.start(all_roles(), cocoonset("paused"), cocoonset("pinned", nodeName=home.name))
    case.suspend("paused")
    away = case.add_node()
    with powered_off(case, home):
        taint(case)
        case.await_running_on(away)
        expect_in("the Node's Warning", "is out of service", await_node_warning(case, home.name, "HostLost"))
        case.await_condition("spec.nodeName names that node", name="pinned")
        case.edit("pinned", nodeName=None)
        case.edit("paused", suspend=False)
        for name in ("pinned", "paused"):
            case.await_running_on(away, name)
        expect("losses", {pod: loss["cause"] for pod, loss in case.losses().items()},
               dict.fromkeys(set(guests) - {"paused-0"}, "PodReplaced"))
        case.watch.read(away, away.vms()[case.vm_name("paused-0")])
        expect("the hibernated guest", case.watch.history(case.vm_name("paused-0")).boot_id, guests["paused-0"])
    expect_in("the remedy", f"{case.namespace} {TAINT}-", await_node_warning(case, home.name, "StaleOutOfServiceTaint"))
    case.kubectl("taint", "node", case.namespace, f"{TAINT}-")
    wait("the record is gone", PATIENCE, lambda: not record(case, home, LOST), 1)


def drained_then_lost(case):
    """Without checkpoints, the guest returns to the snapshot of its drain. No user can choose another one."""
    first = case.add_node()
    guests = case.start(cocoonset())
    home = add_host(case)
    case.drain(first)
    case.await_running_on(home)
    wait("only the base is left", PATIENCE, lambda: not case.snapshot_digest())
    entry = case.cocoonset()["status"]["guests"][0]
    expect_in("the recorded snapshot", " sha256:", entry["snapshot"])
    user, forged = User(case.cluster, case.namespace), "9.9 sha256:" + 64 * "0"
    for path, patch in [(f"{case.sets}/demo/status", {"status": {"guests": [{**entry, "snapshot": forged, "hostLost": True}]}}),
                        *((f"{case.core}/pods/demo-0", {"metadata": {"annotations": {f"vm.cocoonstack.io/{key}": forged}}})
                          for key in ("resume-from", "snapshot"))]:
        expect(f"a user's {patch}", attempt(user, "PATCH", path, patch)[0], 403)
    case.kubectl("uncordon", first.name)
    with powered_off(case, home):
        taint(case)
        case.await_running_on(first)
        message = case.await_loss("demo-0", "OlderSnapshot")["message"]
        for part in (f"its VM on node {home.name} was lost", "seconds old"):
            expect_in("the loss", part, message)
        case.watch.read(first, first.vms()[case.vm_name()])
        expect("the guest", case.watch.history(case.vm_name()).boot_id, guests["demo-0"])
        case.kubectl("taint", "node", case.namespace, f"{TAINT}-")
    # These nodes have no firewall, so they boot a stopped VM only when an administrator asks.
    wait("the old VM is set aside", PATIENCE, lambda: "Saving" in (record(case, home, "cocoonstack.io/lost-vms") or ""), 1)
    case.kubectl("annotate", "node", home.name, f"cocoonstack.io/save-vms={entry['vmID']}")
    wait("the old VM is kept", 2 * PATIENCE, lambda: not home.vms() and [
        (found.get("status", {}).get("readyToUse"), found["spec"].get("ttlSecondsAfterFinished"))
        for found in case.api.must("GET", case.snapshots)["items"]] == [(True, None)], 1)
    expect("the guest's node", case.placement(), {"demo-0": first.name})


def captured_then_lost(case):
    """The guest has never been hibernated, and its CocoonSnapshot is deleted, as after a fork to another host."""
    home = add_host(case)
    guests = case.start(cocoonset())
    case.apply({"apiVersion": SET + "v1", "kind": "CocoonSnapshot", "metadata": {"name": "brief"},
                "spec": {"source": {"kind": "CocoonSet", "name": "demo"}}})
    case.kubectl("wait", "cocoonsnapshot/brief", "--for=condition=Ready", f"--timeout={PATIENCE}s")
    case.kubectl("delete", "cocoonsnapshot/brief")
    away = case.add_node()
    with powered_off(case, home):
        taint(case)
        case.await_running_on(away)
        case.await_loss("demo-0", "OlderSnapshot")
        case.watch.read(away, away.vms()[case.vm_name()])
        expect("the guest", case.watch.history(case.vm_name()).boot_id, guests["demo-0"])


def pool_and_claim(case):
    def await_guests_on(node):
        wait(f"a claimed and a warm guest on {node.name}", 2 * PATIENCE, lambda: [
            (pod["spec"].get("nodeName"), is_ready(pod)) for pod in case.pods().values()] == [(node.name, True)] * 2, 1)
        case.kubectl("wait", "cocoonclaim/mine", "--for=condition=Ready", f"--timeout={PATIENCE}s")
    home, pool = add_host(case), cocoonpool(case)
    case.apply(pool, {"apiVersion": SET + "v1", "kind": "CocoonClaim", "metadata": {"name": "mine"},
                      "spec": {"poolRef": {"name": pool["metadata"]["name"]}}})
    await_guests_on(home)
    away = case.add_node()
    with powered_off(case, home):
        taint(case)
        await_guests_on(away)
        expect("the claim's losses", case.kubectl("get", "cocoonclaim/mine", "-o=jsonpath={.status.stateLosses[*].cause}"), "PodReplaced")
    case.kubectl("delete", "cocoonpools,cocoonclaims", "--all", "--wait=false")


def deleted_by_a_cloud(case):
    home = add_host(case)
    case.start(cocoonset())
    away = case.add_node()
    with powered_off(case, home):
        wait("the operator has seen the silence", PATIENCE, lambda: record(case, home, SILENT), 1)
        expect("the record of a silent host", record(case, home, LOST), None)
        case.kubectl("delete", "node", case.namespace)
        case.await_running_on(away)
        case.await_loss("demo-0", "PodReplaced")
        wait("the virtual Node is gone", REMOVAL_SECONDS + PATIENCE, lambda: not case.api.get(f"{NODE_PATH}/{home.name}"), 2)


def only_copy(case):
    """The registry has lost the tag, so the pod and its Node wait for the host."""
    home = add_host(case)
    case.start(cocoonset())
    case.suspend()
    pods = case.uids()
    with powered_off(case, home):
        url = f"{case.cluster.registry_url}/v2/cocoon/{case.vm_name()}/manifests/{case.snapshot_digest()}"
        urllib.request.urlopen(urllib.request.Request(url, method="DELETE"), timeout=PATIENCE).close()
        taint(case)
        case.edit(suspend=False)
        case.await_condition("whose host is lost", "does not have its whole snapshot")
        case.kubectl("delete", "node", case.namespace)
        expect_in("the reason", "it has guests", await_node_warning(case, home.name, "HostNodeMissing", REMOVAL_SECONDS + PATIENCE))
        expect("pods", case.uids(), pods)


def attempt_as(case, user, group, method, path, body):
    """Returns the status of a dry run."""
    with contextlib.closing(case.api.connect(PATIENCE)) as connection:
        connection.request(method, f"{path}?dryRun=All", body and json.dumps(body), {
            "Authorization": "Bearer " + case.api.token, "Impersonate-User": user, "Impersonate-Group": group,
            "Content-Type": "application/json" if method == "DELETE" else "application/merge-patch+json"})
        return connection.getresponse().status


def attempt_as_kubelet(case, host, path, patch, method="PATCH"):
    return attempt_as(case, f"system:node:{host}", "system:nodes", method, path, patch)


def who_may_delete(case, name):
    """RBAC allows each of these users the deletion. A cloud controller sends no options, and kubectl sends a
    propagationPolicy."""
    def may(user, **options):
        status = attempt_as(case, user, "system:masters", "DELETE", f"{NODE_PATH}/{name}", {"dryRun": ["All"], **options})
        expect(f"the status for {user} is 200 or 403", status in (200, 403), True)
        return status == 200
    return {"controllers": {may(user, **options) for user in CONTROLLERS for options in ({}, {"propagationPolicy": "Background"})}
            | {may(ACCOUNT + "cloud:unknown-name")},
            "people": {may(user, propagationPolicy="Background") for user in PEOPLE} | {may(PEOPLE[0])}}


def cloud_controllers(case):
    """Cloud controllers can delete a virtual Node only after an administrator's taint, or once it has neither a host
    nor guests."""
    def await_rights(what, controllers):
        def check():
            expect(what, who_may_delete(case, home.name), {"controllers": {controllers}, "people": {True}})
            return True
        wait(what, PATIENCE, check, 1)
    home = case.add_node(VK_HOST_NODE_NAME=case.namespace)
    case.api.must("POST", NODE_PATH, {"metadata": {"name": case.namespace}})
    case.start(cocoonset())
    await_rights("while it is Ready", False)
    with powered_off(case, home):
        await_rights("in a partition", False)
        case.kubectl("delete", "node", home.name, "--dry-run=server", f"--as={PEOPLE[-1]}", "--as-group=system:masters")
        case.kubectl("delete", "node", case.namespace)
        await_rights("without its host's Node", False)
        case.kubectl("annotate", "node", home.name, f"{UNUSED}=2020-01-01T00:00:00Z")
        expect("with the mark of another outage", who_may_delete(case, home.name)["controllers"], {False})
        expect("an operator of 0.6.0, which sets no mark", attempt_as(
            case, OPERATOR, "system:masters", "DELETE", f"{NODE_PATH}/{home.name}", {"dryRun": ["All"]}), 200)
        case.kubectl("taint", "node", home.name, f"{TAINT}=nodeshutdown:NoSchedule")
        await_rights("with a taint", True)
        wait("the pod has left", PATIENCE, lambda: all(pod["spec"].get("nodeName") != home.name for pod in case.pods().values()), 1)
        case.kubectl("taint", "node", home.name, f"{TAINT}-")
        await_rights("without a host and guests", True)
    await_rights("after the agent's return", False)
    case.kubectl("taint", "node", home.name, f"{TAINT}=nodeshutdown:NoSchedule")
    case.kubectl("annotate", "--overwrite", "node", home.name, f"{LOST}=stale-taint")
    await_rights("with a stale taint", False)


def other_hosts(case):
    """A host's agent and kubelet, and a namespace's user, can write nothing that the decision on another host rests on."""
    agent, user = agent_on(case, "first"), User(case.cluster, case.namespace)
    agent.api.must("POST", NODE_PATH, virtual_node("first-cocoon"))
    agent_on(case, "second").api.must("POST", NODE_PATH, virtual_node("second-cocoon"))
    lease = case.api.must("POST", LEASES, {"metadata": {"name": "second-cocoon"}})
    records = [{"metadata": {"annotations": {key: "second"}}} for key in (LOST, SILENT, UNUSED, "cocoonstack.io/host-node")]
    requests = [("PUT", f"{LEASES}/second-cocoon", lease), ("DELETE", f"{LEASES}/second-cocoon", None)]
    for name in ("first", "first-cocoon", "second", "second-cocoon"):
        path = f"{NODE_PATH}/{name}"
        requests += [("DELETE", path, None), ("PATCH", path, {"spec": {"taints": [{"key": TAINT, "effect": "NoExecute"}]}})]
        requests += [("PATCH", path + part, patch) for patch in records for part in ("", "/status")]
        if name.startswith("second"):
            requests += [("PATCH", f"{path}/status", ready("Unknown")), ("PATCH", path, {"spec": {"providerID": "aws:///x"}})]
    for method, path, body in requests:
        expect(f"{method} {path} {body} by the agent, the user and the kubelet",
               [attempt(agent, method, path, body)[0], attempt(user, method, path, body)[0],
                attempt_as_kubelet(case, "first", path, body, method)], [403] * 3)
    expect("their own reports", [attempt(agent, "PATCH", f"{NODE_PATH}/first-cocoon/status", ready("True"))[0],
                                 attempt_as_kubelet(case, "first", f"{NODE_PATH}/first/status", ready("True"))], [200] * 2)


if __name__ == "__main__":
    enter_namespace()
    os.environ["KUBE_APISERVER_FLAGS"] = "--enable-admission-plugins=NodeRestriction"
    sys.exit(run_suite([tainted, drained_then_lost, captured_then_lost, pool_and_claim, deleted_by_a_cloud, only_copy,
                        cloud_controllers, other_hosts], cluster_class=CloudCluster))
