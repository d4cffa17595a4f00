#!/usr/bin/env python3
"""Capacity on a real control plane with the chart's roles and policies: a host's other pods, and autoscaling.

CLUSTER_AUTOSCALER is the path of a cluster-autoscaler with the provider kwok, which only creates and deletes Node objects.
The test starts a simulated host for each such Node, and cuts its power when the Node is deleted. No kubelet runs.
Words on the command line choose cases. Prints `N passed, M failed`."""
import contextlib
import json
import os
import pathlib
import re
import sys

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from case_runner import Skipped
from cases import PATIENCE, cocoonset, expect_in, is_ready, run_suite
from cluster import Daemon, Mismatch, enter_namespace, free_ports, wait
from scenario import expect
from tenants import SYSTEM, TenantCluster, User, attempt, helm_program, refusal, render

AUTOSCALER = os.environ.get("CLUSTER_AUTOSCALER")
NODES, VM_HOST, PLACEHOLDER = "/api/v1/nodes", "cocoonstack.io/vm-host", "cocoonstack.io/placeholder-for"
GROUP = "example.com/node-group"


class CapacityCluster(TenantCluster):
    operator_flags = (f"--guard-namespace={SYSTEM}", "--autoscaling")

    def start_servers(self):
        self.env["KUBE_CONTROLLER_FLAGS"] = "--node-monitor-grace-period=1h"  # no kubelet renews the hosts' Leases
        super().start_servers()
        self.api.merge(f"/api/v1/namespaces/{SYSTEM}", {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        self.apply(render(["host-guard", "autoscaling"], "registry.url=x.example", "node.pool=autoscaler",
                          "autoscaling.nodePools[0].name=autoscaler"))


def host_node(name, labels=None, taints=()):
    size = {"cpu": "256", "memory": "1Ti", "pods": "110"}
    return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels or {}}, "spec": {"taints": list(taints)},
            "status": {"capacity": size, "allocatable": size, "conditions": [{"type": "Ready", "status": "True"}]}}


def guest(name, memory="1Gi"):
    return cocoonset(name, agent={"resources": {"requests": {"memory": memory}}}, hibernatePolicy="release")


def ordinary_pod(name, memory, **metadata):
    return {"metadata": {"name": name, **metadata},
            "spec": {"containers": [{"name": "c", "image": "x", "resources": {"requests": {"memory": memory}}}]}}


def placeholders(case):
    return [pod for pod in case.cluster.pods(SYSTEM).values() if PLACEHOLDER in pod["metadata"]["labels"]]


def other_pods(case):
    """A user's pod fills the host: its guest runs on, and the next one waits. That user cannot request a host."""
    case.api.must("POST", NODES, host_node("shared"))
    node, user = case.add_node(VK_HOST_NODE_NAME="shared"), User(case.cluster, case.namespace)
    guests = case.start(guest("first"))
    user.api.must("POST", f"{case.core}/pods", ordinary_pod("web", "1000Gi"))
    events = wait("the Warning", PATIENCE, lambda: case.api.must("GET", "/api/v1/events?fieldSelector=reason=HostOvercommitted")["items"], 1)
    expect("its object", events[0]["involvedObject"]["name"], node.name)
    case.apply(guest("second"))
    case.await_condition("Insufficient memory", name="second")
    case.expect_kept(guests)

    for kind in ("pods", "podtemplates"):
        expect(f"the user's request to create {kind} beside the operator", attempt(user, "POST", f"/api/v1/namespaces/{SYSTEM}/{kind}", {})[0], 403)
    forged = ordinary_pod("forged", "2Ti", annotations={"vm.cocoonstack.io/name": "x"}, labels={"cocoonstack.io/pool": "autoscaler"})
    expect_in("the refusal of a forged guest", "cocoon", refusal(attempt(user, "POST", f"{case.core}/pods", forged)))
    only_copy = {"metadata": {"annotations": {"cocoonstack.io/only-copy": "true"}}}
    expect("who may keep the host", [attempt(account, "PATCH", f"{NODES}/{node.name}", only_copy)[0] for account in (user, case.cluster.agent)], [403, 200])

    user.api.must("DELETE", f"{case.core}/pods/web?gracePeriodSeconds=0")
    case.await_running("second")
    expect("a pool that is not autoscaled had a placeholder", "placeholder created" in case.cluster.operator.log.read_text(), False)


def removal_has_begun(case):
    """A guest is scheduled onto a host that an autoscaler has just tainted. It starts only when the removal is abandoned."""
    case.api.must("POST", NODES, host_node("leaving", taints=[{"key": VM_HOST, "effect": "NoSchedule"}]))
    node = case.add_node(VK_HOST_NODE_NAME="leaving", VK_AUTOSCALING="true")
    expect("exit status", node.vk.stop(), 0)
    case.apply(guest("late"))
    wait("the guard", PATIENCE, lambda: "cocoonstack.io/guarded-by" in case.api.get(f"{NODES}/leaving")["metadata"].get("annotations", {}))
    case.kubectl("taint", "node", "leaving", "ToBeDeletedByClusterAutoscaler:NoSchedule")
    node.vk.start()
    expect_in("the Warning", "is removing host leaving", case.await_warning("ProviderCreateFailed"))
    expect("VMs", node.vms(), {})
    case.kubectl("taint", "node", "leaving", "ToBeDeletedByClusterAutoscaler-")
    case.await_running("late")


@contextlib.contextmanager
def running_autoscaler(cluster):
    template = host_node("host", {GROUP: "hosts", VM_HOST: "true"}, [{"key": VM_HOST, "value": "true", "effect": "NoSchedule"}])
    template["metadata"]["annotations"] = {"cluster-autoscaler.kwok.nodegroup/max-count": "6"}
    config = {"readNodesFrom": "configmap", "configmap": {"name": "kwok-provider-config"}, "nodegroups": {"fromNodeLabelKey": GROUP},
              "nodes": {"skipTaint": True}}
    cluster.api.must("POST", "/api/v1/namespaces/kube-system/configmaps", {"metadata": config["configmap"], "data": {
        "config": json.dumps(config), "templates": json.dumps({"apiVersion": "v1", "kind": "List", "items": [template]})}})
    daemon = Daemon("cluster-autoscaler",
                    [AUTOSCALER, "--cloud-provider=kwok", f"--kubeconfig={cluster.kubeconfig}", f"--address=127.0.0.1:{free_ports(1)[0]}",
                     "--leader-elect=false", "--scan-interval=2s", "--scale-down-unneeded-time=10s", "--scale-down-delay-after-add=0s",
                     "--unremovable-node-recheck-timeout=2s", "--v=2"],
                    {"KUBECONFIG": str(cluster.kubeconfig), "KWOK_PROVIDER_MODE": "local", "POD_NAMESPACE": "kube-system"},
                    cluster.dir / "cluster-autoscaler.log").start()
    try:
        yield
    except Mismatch as problem:
        raise Mismatch(f"{problem}\n--- {daemon.log}\n{daemon.log_tail()}") from problem
    finally:
        daemon.kill()


class Cloud:
    """The machines behind the autoscaler's Nodes. Each has room for two guests."""

    def __init__(self, case):
        self.case, self.hosts, self.added = case, {}, 0

    def follow(self):
        case = self.case
        names = {node["metadata"]["name"] for node in case.api.must("GET", f"{NODES}?labelSelector={GROUP}")["items"]}
        for name in names - set(self.hosts):
            case.api.merge(f"{NODES}/{name}", {"metadata": {"labels": {"kubernetes.io/hostname": name}}})
            self.hosts[name] = case.add_node(VK_HOST_NODE_NAME=name, VK_NODE_NAME=f"{name}-cocoon", VK_NODE_MEM="3Gi",
                                             VK_AUTOSCALING="true")
            self.added += 1
        for name in set(self.hosts) - names:
            node = self.hosts.pop(name)
            case.nodes.remove(node)
            case.cluster.lose_node(node)

    def until(self, what, probe):
        def is_so():
            self.follow()
            return probe()
        return wait(what, 2 * PATIENCE, is_so, 1)

    def await_guests(self, count):
        """Returns the names of the sets on each host, the emptiest host first."""
        self.until(f"{count} guests run", lambda: sum(map(is_ready, self.case.pods().values())) == count)
        placement = self.case.placement()
        return sorted(([pod.removesuffix("-0") for pod in placement if placement[pod] == node.name] for node in self.hosts.values()), key=len)


def await_reconciles(case, placeholder):
    """Two, so that one has begun after this call."""
    def count():
        return sum(map(float, re.findall(r'^controller_runtime_reconcile_total\{controller="placeholder".* (\S+)$', case.cluster.metrics(None), re.M)))
    for turn in "12":
        before = count()
        case.api.merge(f"/api/v1/namespaces/{SYSTEM}/pods/{placeholder['metadata']['name']}", {"metadata": {"annotations": {"turn": turn}}})
        wait("a reconcile", PATIENCE, lambda before=before: count() > before, 1)


def from_zero_and_back(case, cloud):
    """Returns the set that has a host to itself."""
    case.apply(*map(guest, "abc"))
    (single,), pair = cloud.await_guests(3)
    guests = case.boot_ids()
    cloud.until("the placeholder is deleted", lambda: not placeholders(case))
    print("     three waiting guests brought two hosts", flush=True)

    case.suspend(single)
    cloud.until("the empty host is removed", lambda: len(cloud.hosts) == 1)
    case.expect_kept({f"{name}-0": guests[f"{name}-0"] for name in pair})
    for name in pair:
        case.suspend(name)
    cloud.until("the last host is removed", lambda: not cloud.hosts)
    print("     each host stayed until its guests were suspended", flush=True)

    for name in "abc":
        case.edit(name, suspend=False)
    (single,), _ = cloud.await_guests(3)
    case.expect_kept(guests)
    cloud.until("the placeholder is deleted", lambda: not placeholders(case))
    expect("hosts added", cloud.added, 4)
    print("     the guests resumed on two new hosts", flush=True)
    return single


def with_an_oversized_guest(case, cloud):
    case.apply(guest("huge", "64Gi"))
    cloud.until("a third host has the placeholder", lambda: len(cloud.hosts) == 3 and any(p["spec"].get("nodeName") for p in placeholders(case)))
    held, = placeholders(case)
    case.apply(guest("large", "2Gi"))
    case.await_running_on(cloud.hosts[held["spec"]["nodeName"]], "large")
    await_reconciles(case, held)
    expect("the placeholder once its host has a guest", [p["metadata"]["uid"] for p in placeholders(case)], [held["metadata"]["uid"]])
    print("     a guest that fits no host brought one", flush=True)


def with_a_pending_read_back(case, cloud, name):
    """The third host is emptied later than that set's, so its removal shows that the autoscaler has had time for both."""
    guests = case.boot_ids()
    # An agent defers only the read-back of what it has pushed or checked before. The pod keeps the host meanwhile.
    case.edit(name, hibernatePolicy="retain")
    case.suspend(name)
    case.edit(name, suspend=False)
    case.await_running(name)
    case.edit(name, hibernatePolicy="release")
    virtual_node = case.placement()[f"{name}-0"]
    case.suspend(name)
    expect_in("the Node's annotations", "cocoonstack.io/pending-checks", case.api.get(f"{NODES}/{virtual_node}")["metadata"]["annotations"])
    case.delete(name="huge")
    case.delete(name="large")
    del guests["large-0"]
    cloud.until("a host is removed", lambda: len(cloud.hosts) < 3)
    expect_in("the remaining hosts", virtual_node, [node.name for node in cloud.hosts.values()])
    case.kubectl("cordon", virtual_node)  # the agent then reads back at once
    cloud.until("the host is removed after its read-back", lambda: len(cloud.hosts) == 1)
    case.edit(name, suspend=False)
    cloud.await_guests(3)
    case.expect_kept(guests)
    expect("hosts added", cloud.added, 6)
    print("     a host stayed until its read-back had ended", flush=True)


def autoscaler(case):
    if not AUTOSCALER:
        raise Skipped("CLUSTER_AUTOSCALER is not set to the path of a cluster-autoscaler", optional=True)
    cloud = Cloud(case)
    with running_autoscaler(case.cluster):
        single = from_zero_and_back(case, cloud)
        with_an_oversized_guest(case, cloud)
        with_a_pending_read_back(case, cloud, single)


if __name__ == "__main__":
    helm_program()  # fetched here, where the network can be reached
    enter_namespace()
    sys.exit(run_suite([other_pods, removal_has_begun], [autoscaler], cluster_class=CapacityCluster))
