#!/usr/bin/env python3
"""The pods of the operator, the activator and the E2B server leave VM hosts. The scheduler and the controllers are real, and the
test plays the kubelets. The operator polls, so the cases restart it for its next pass. Words on the command line choose cases."""
import datetime
import json
import pathlib
import subprocess
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, expect, expect_in, run_suite
from cluster import enter_namespace, wait
from tenants import SYSTEM, TenantCluster, render

PODS, LEASES = f"/api/v1/namespaces/{SYSTEM}/pods", "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
NAME, COMPONENTS = "app.kubernetes.io/name", ("cocoon-operator", "cocoon-activator", "cocoon-e2b")
VALUES = ("node.guestNetwork.cidrs={10.90.0.0/16}", "e2b.enabled=true", "e2b.domain=e2b.example", "e2b.replicas=1")
CAPACITY = {"cpu": "8", "memory": "16Gi", "pods": "110", "ephemeral-storage": "100Gi"}


class Cluster(TenantCluster):
    operator_flags = (f"--release-namespace={SYSTEM}", "--host-labels=cocoonstack.io/vm-host=true")


def now():
    return datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def is_ready(pod):
    return any((found["type"], found["status"]) == ("Ready", "True") for found in pod["status"].get("conditions", []))


class Fleet:
    """The chart's pods run on `host`, which became a VM host after the installation."""

    def __init__(self, case):
        self.cluster, self.api = case.cluster, case.api
        self.nodes, self.stalled, self.fewest, self.is_over = [], set(), {}, threading.Event()
        kubelets = threading.Thread(target=self.play_kubelets)
        kubelets.start()
        case.stack.callback(self.remove, kubelets)
        self.add_node("host")
        self.cluster.apply(render(["operator-deployment", "activator*", "e2b", "e2b-rbac"], *VALUES))
        wait("the chart's pods", PATIENCE, lambda: self.ready_on() == ["host"] * 5)
        self.first = set(self.pods())
        self.fewest = dict.fromkeys(COMPONENTS, 2)
        self.add_node("host-cocoon", {"node-role.kubernetes.io/cocoon-vm": "", "type": "virtual-kubelet"},
                      annotations={"cocoonstack.io/host-node": "host"},
                      taints=[{"key": "virtual-kubelet.io/provider", "value": "cocoon", "effect": "NoSchedule"}])

    def remove(self, kubelets):
        self.is_over.set()
        kubelets.join()
        self.api.must("DELETE", f"/apis/apps/v1/namespaces/{SYSTEM}/deployments")
        self.api.must("DELETE", f"/apis/apps/v1/namespaces/{SYSTEM}/replicasets")
        wait("no pod is left", PATIENCE, lambda: not self.api.must("DELETE", f"{PODS}?gracePeriodSeconds=0")["items"])
        self.api.must("DELETE", "/api/v1/nodes")

    def add_node(self, name, labels=None, annotations=None, ready="True", **spec):
        labels = {"kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64", "kubernetes.io/hostname": name, **(labels or {})}
        self.api.must("POST", "/api/v1/nodes", {"metadata": {"name": name, "labels": labels, "annotations": annotations}, "status": {
            "capacity": CAPACITY, "allocatable": CAPACITY, "conditions": [{"type": "Ready", "status": ready}]}, "spec": spec})
        self.api.call("POST", LEASES, {"metadata": {"name": name}, "spec": {"renewTime": now()}})
        self.nodes.append(name)
        if ready == "True":  # the node controller would remove that taint only after some seconds
            self.api.merge(f"/api/v1/nodes/{name}", {"spec": {"taints": spec.get("taints")}})

    def add_pod(self, name, node, cpu="0", **spec):
        self.api.must("POST", PODS, {"metadata": {"name": name}, "spec": {
            "nodeName": node, "containers": [{"name": "c", "image": "x", "resources": {"requests": {"cpu": cpu}}}], **spec}})

    def pods(self):
        return {pod["metadata"]["name"]: pod for pod in self.api.must("GET", f"{PODS}?labelSelector={NAME}")["items"]}

    def ready_on(self):
        return sorted(pod["spec"]["nodeName"] if is_ready(pod) else "" for pod in self.pods().values())

    def play_kubelets(self):
        renewed = 0
        while not self.is_over.wait(0.1):
            pods = self.pods()
            for component in self.fewest:
                serving = [pod for pod in pods.values() if pod["metadata"]["labels"][NAME] == component and is_ready(pod)
                           and "deletionTimestamp" not in pod["metadata"]]
                self.fewest[component] = min(self.fewest[component], len(serving))
            for name, pod in pods.items():
                if "deletionTimestamp" in pod["metadata"]:
                    self.api.call("DELETE", f"{PODS}/{name}?gracePeriodSeconds=0")
                elif pod["spec"].get("nodeName") not in {None, *self.stalled} and not is_ready(pod):
                    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
                    self.api.call("PATCH", f"{PODS}/{name}/status", {"status": status}, "application/strategic-merge-patch+json")
            if time.monotonic() - renewed > 5:
                renewed = time.monotonic()
                for node in self.nodes:
                    self.api.merge(f"{LEASES}/{node}", {"spec": {"renewTime": now()}})

    def next_pass(self):
        with self.cluster.operator_stopped():
            pass

    def successors(self):
        return self.cluster.operator.log.read_text().count("starting a successor")

    def warnings(self):
        done = subprocess.run([self.cluster.build / "kubectl-cocoon", "doctor", "-ojson", "--skip=crds,nodes,cli,kubelet,registry"],
                              env=self.cluster.env, capture_output=True, text=True, check=False)
        return [found["message"] for found in json.loads(done.stdout)["checks"] if found["status"] == "warning"]

    def expect_no_outage(self):
        expect("the fewest pods that served", self.fewest, {"cocoon-operator": 2, "cocoon-activator": 2, "cocoon-e2b": 1})


def only_to_a_node_that_can_take_them(case):
    fleet = Fleet(case)
    before = fleet.successors()
    fleet.add_node("tainted", taints=[{"key": "gpu", "effect": "NoSchedule"}])
    fleet.add_node("arm", {"kubernetes.io/arch": "arm64"})
    fleet.add_node("windows", {"kubernetes.io/os": "windows"})
    fleet.add_node("cordoned", unschedulable=True)
    fleet.add_node("down", ready="False")
    fleet.add_node("next-host", {"cocoonstack.io/vm-host": "true"})
    fleet.stalled.add("full")
    fleet.add_pod("large", "full", cpu="8")
    fleet.add_node("full")
    fleet.next_pass()
    audit = case.cluster.dir / "audit.log"
    wait("a search for each component", PATIENCE, lambda: audit.read_text().count("spec.nodeName%3Dfull") >= len(COMPONENTS))
    [warning] = fleet.warnings()
    for name in fleet.first:
        expect_in("doctor's warning", f"{name} on host", warning)
    expect("the pods, and successors", (set(fleet.pods()), fleet.successors() - before), (fleet.first, 0))

    fleet.add_node("plain")
    fleet.next_pass()
    wait("all have moved", PATIENCE, lambda: fleet.ready_on() == ["plain"] * 5)
    fleet.expect_no_outage()
    expect("the pods' owners", {owner["kind"] for pod in fleet.pods().values() for owner in pod["metadata"]["ownerReferences"]}, {"ReplicaSet"})
    expect("doctor's warnings, and successors", (fleet.warnings(), fleet.successors() - before), ([], 5))


def a_successor_that_starts_late(case):
    """The old pod serves meanwhile, and a new leader continues the move."""
    fleet = Fleet(case)
    before = fleet.successors()
    fleet.stalled.add("slow")
    fleet.add_node("slow")
    fleet.next_pass()
    wait("a successor for each component", PATIENCE, lambda: fleet.ready_on() == [""] * 3 + ["host"] * 5)
    case.cluster.operator.kill()
    case.cluster.start_operator()
    time.sleep(3)  # two polls of a move
    expect("the pods while none starts", fleet.ready_on(), [""] * 3 + ["host"] * 5)
    fleet.stalled.clear()
    wait("all have moved", PATIENCE, lambda: fleet.ready_on() == ["slow"] * 5)
    fleet.expect_no_outage()
    expect("successors", fleet.successors() - before, 5)


def a_successor_that_the_scheduler_refuses(case):
    """The operator's estimate does not know the anti-affinity of another pod."""
    fleet = Fleet(case)
    before, log = fleet.successors(), case.cluster.operator.log
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchExpressions": [{"key": NAME, "operator": "Exists"}]}}
    fleet.add_pod("loner", "taken", affinity={"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}})
    fleet.add_node("taken")
    fleet.next_pass()
    wait("the successors are dropped", PATIENCE, lambda: log.read_text().count("the scheduler has refused") == len(COMPONENTS))
    time.sleep(5)  # a loop would show at the next poll, two seconds later
    expect("the pods, and successors", (set(fleet.pods()), fleet.successors() - before), (fleet.first, len(COMPONENTS)))
    fleet.expect_no_outage()


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([], [only_to_a_node_that_can_take_them, a_successor_that_starts_late, a_successor_that_the_scheduler_refuses],
                       cluster_class=Cluster))
