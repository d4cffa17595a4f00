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
from tenants import TenantCluster, User, attempt, render  # noqa: E402

TAINT = "node.kubernetes.io/out-of-service"
LOST, SILENT = "cocoonstack.io/host-lost", "cocoonstack.io/host-silent"
REMOVAL_SECONDS = 150


class CloudCluster(TenantCluster):
    def start_servers(self):
        super().start_servers()
        self.apply(render(["operator-rbac"], "operator.failOverDeletedHosts=true"))
        self.env["FAIL_OVER_DELETED_HOSTS"] = "true"


def ready(status):
    return {"status": {"conditions": [{"type": "Ready", "status": status}]}}


def set_ready(case, path, status):
    case.api.must("PATCH", f"{path}/status", ready(status), "application/strategic-merge-patch+json")


def add_host(case):
    """Returns its virtual Node. The host's own Node has the name of the case's namespace."""
    case.api.must("POST", NODE_PATH, {"metadata": {"name": case.namespace}, "spec": {"providerID": f"aws:///{case.namespace}"}})
    return case.add_node(VK_HOST_NODE_NAME=case.namespace)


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


def attempt_as_kubelet(case, host, path, patch, method="PATCH"):
    """Returns the status of a dry run."""
    with contextlib.closing(case.api.connect(PATIENCE)) as connection:
        connection.request(method, f"{path}?dryRun=All", patch and json.dumps(patch), {
            "Authorization": "Bearer " + case.api.token, "Content-Type": "application/merge-patch+json",
            "Impersonate-User": f"system:node:{host}", "Impersonate-Group": "system:nodes"})
        return connection.getresponse().status


def other_hosts(case):
    """A host's agent and kubelet, and a namespace's user, can write nothing that the decision on another host rests on."""
    agent, user = agent_on(case, "first"), User(case.cluster, case.namespace)
    agent.api.must("POST", NODE_PATH, virtual_node("first-cocoon"))
    agent_on(case, "second").api.must("POST", NODE_PATH, virtual_node("second-cocoon"))
    lease = case.api.must("POST", LEASES, {"metadata": {"name": "second-cocoon"}})
    records = [{"metadata": {"annotations": {key: "second"}}} for key in (LOST, SILENT, "cocoonstack.io/host-node")]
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
    sys.exit(run_suite([tainted, pool_and_claim, deleted_by_a_cloud, only_copy, other_hosts], cluster_class=CloudCluster))
