#!/usr/bin/env python3
"""Maintenance of a host on a real control plane, with the chart's roles and policies: cordon, drain, refused evictions, a
reboot, and the uninstall. No kubelet runs here: the hosts' Nodes are plain objects, and the test reports their guard pods
as running. `test/run e2e` drains a real one. Words on the command line choose cases. Prints `N passed, M failed`."""
import contextlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from case_runner import choose, run_on  # noqa: E402
from cluster import IMAGE, Node, enter_namespace, wait  # noqa: E402
from host_state import HostState  # noqa: E402
from scenario import Scenario, expect  # noqa: E402
from test_chart import CHART, OPERATOR, USED_FOR_HOSTS, ChartCluster, audit_flags, helm  # noqa: E402

PATIENCE = int(os.environ.get("PATIENCE", "60"))
SYSTEM = "cocoon-system"
PROTECTIONS = ("karpenter.sh/do-not-disrupt", "cluster-autoscaler.kubernetes.io/scale-down-disabled")


def host_of(node):
    return f"host-{node.number}"


class HostsCluster(ChartCluster):
    def new_node(self, number):
        node = Node(self, number)
        node.state = HostState(node.dir)
        node.vk.env.update(VK_HOST_NODE_NAME=host_of(node), VK_HIBERNATE_ON_SHUTDOWN="true",
                           PATH=f"{node.state.folder}:{node.vk.env['PATH']}")
        self.api.must("POST", "/api/v1/nodes", {"metadata": {"name": host_of(node)},
                                                "spec": {"providerID": f"gce://project/zone/{host_of(node)}"}})
        return node

    def node(self, name):
        return self.api.must("GET", f"/api/v1/nodes/{name}")

    def guards(self, node=None):
        return {name: pod for name, pod in self.pods(SYSTEM).items()
                if "cocoonstack.io/host-guard" in pod["metadata"]["labels"]
                and (not node or pod["spec"]["nodeName"] == host_of(node))}

    def budgets(self):
        return [b for b in self.api.must("GET", f"/apis/policy/v1/namespaces/{SYSTEM}/poddisruptionbudgets")["items"]
                if b["metadata"]["name"].startswith("cocoon-guard-")]


class Suite:
    def __init__(self, cluster):
        self.cluster, self.api = cluster, cluster.api
        self.scenario = Scenario(cluster, say=lambda text: None, patience=PATIENCE)
        self.scenario.replicas = 1
        self.home, self.other = cluster.nodes

    def set_up(self):
        """A main, its fork and a toolbox, all on the first host."""
        self.cluster.kubectl("cordon", self.other.name)
        self.scenario.create()
        self.cluster.kubectl("uncordon", self.other.name)
        self.run_guards(self.home)

    def run_guards(self, node):
        wait(f"{host_of(node)} is guarded", PATIENCE,
             lambda: "cocoonstack.io/guarded-by" in self.annotations(node) and len(self.cluster.guards(node)) == 2)
        for name in self.cluster.guards(node):
            self.api.merge(f"/api/v1/namespaces/{SYSTEM}/pods/{name}/status",
                           {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})

    def annotations(self, node):
        return self.cluster.node(host_of(node))["metadata"].get("annotations", {})

    def is_cordoned(self, node):
        return self.cluster.node(node.name)["spec"].get("unschedulable", False)

    def pod_uids(self):
        return {name: (pod["metadata"]["uid"], pod["metadata"].get("deletionTimestamp"))
                for name, pod in self.cluster.pods().items()}

    def requests(self):
        records = map(json.loads, (self.cluster.dir / "audit.log").read_text().split("\n")[:-1])
        return [record for record in records if record["user"]["username"] == OPERATOR]

    def test_a_host_with_guests_is_protected(self):
        expect("annotations", [self.annotations(self.home).get(key) for key in PROTECTIONS], ["true", "true"])
        expect("annotations of the empty host", [key for key in PROTECTIONS if key in self.annotations(self.other)], [])
        expect("guards of the empty host", self.cluster.guards(self.other), {})
        wait("the providerID is copied", PATIENCE,
             lambda: self.cluster.node(self.home.name)["spec"].get("providerID") == "gce://project/zone/host-1")

    @contextlib.contextmanager
    def refusing(self, resource, operation, expression):
        """A policy that refuses these requests of the operator unless the expression holds."""
        version = "admissionregistration.k8s.io/v1"
        rule = {"apiGroups": ["*"], "apiVersions": ["*"], "operations": [operation], "resources": [resource]}
        self.cluster.apply({"apiVersion": version, "kind": "ValidatingAdmissionPolicy", "metadata": {"name": "house-rule"}, "spec": {
            "matchConstraints": {"resourceRules": [rule]},
            "validations": [{"expression": f"request.userInfo.username != '{OPERATOR}' || {expression}", "message": "not here"}]}})
        self.cluster.apply({"apiVersion": version, "kind": "ValidatingAdmissionPolicyBinding", "metadata": {"name": "house-rule"},
                            "spec": {"policyName": "house-rule", "validationActions": ["Deny"]}})
        try:
            yield
        finally:
            self.cluster.kubectl("delete", "validatingadmissionpolicybinding,validatingadmissionpolicy", "house-rule")

    def doctor(self, check):
        """The check's warnings and failures."""
        done = subprocess.run([self.cluster.build / "kubectl-cocoon", "doctor", "-ojson", "--skip=crds,operator,cli,kubelet,registry"],
                              env=self.cluster.env, capture_output=True, text=True, check=False)
        return [f"{found['status']}: {found['message']}" for found in json.loads(done.stdout)["checks"]
                if found["check"] == check and found["status"] in ("warning", "failed")]

    def reports(self, node, reason):
        """Whether the Node's condition, doctor and the operator's gauge each report the refusal."""
        host = host_of(node)
        conditions = self.cluster.node(host)["status"].get("conditions", [])
        return [any(c["type"] == "VMHostUnprotected" and c["reason"] == reason and "not here" in c["message"] for c in conditions),
                any(line.startswith(f"failed: host {host} is not protected") for line in self.doctor("nodes")),
                f'cocoon_operator_host_unprotected{{host="{host}"}} 1' in self.cluster.metrics(None)]

    def await_refusal(self, node, reason, provoke):
        """A policy takes a moment to apply, so the request is provoked until it is refused."""
        wait(f"{host_of(node)} reports {reason}", PATIENCE, lambda: all(self.reports(node, reason)) or provoke() and False, 1)
        events = f"/api/v1/events?fieldSelector=reason={reason},involvedObject.name={host_of(node)}"
        wait("the Warning", PATIENCE, lambda: any("not here" in event["message"] for event in self.api.must("GET", events)["items"]))

    def await_recovery(self, node, reason):
        wait(f"{host_of(node)} is protected again", PATIENCE, lambda: not any(self.reports(node, reason)), 1)

    def test_a_refused_guard_is_reported(self):
        c, guard = self.cluster, f"/api/v1/namespaces/{SYSTEM}/pods/cocoon-guard-{host_of(self.home)}?gracePeriodSeconds=0"
        for resource, expression in (("pods", "!has(object.spec.nodeName)"), ("poddisruptionbudgets", "false")):
            with self.refusing(resource, "CREATE", expression):
                self.await_refusal(self.home, "HostGuardNotRunning", lambda: self.api.call("DELETE", guard))
                # The host without guests is tried with a dry run when its Node changes.
                self.await_refusal(self.other, "HostGuardNotRunning",
                                   lambda value=resource: c.kubectl("annotate", "node", host_of(self.other), "--overwrite", f"tried={value}"))
            self.run_guards(self.home)
            for node in c.nodes:
                self.await_recovery(node, "HostGuardNotRunning")
            expect("guards of the empty host, and budgets", (c.guards(self.other), len(c.budgets())), ({}, 1))

    def test_a_deleted_budget_comes_back(self):
        budget, = self.cluster.budgets()
        self.cluster.kubectl("delete", "poddisruptionbudget", "-n", SYSTEM, budget["metadata"]["name"], "--wait=false")
        wait("a new budget", PATIENCE, lambda: any(found["metadata"]["uid"] != budget["metadata"]["uid"] for found in self.cluster.budgets()))

    def test_a_refused_patch_of_a_node_is_reported(self):
        with self.refusing("nodes", "UPDATE", "false"):
            self.await_refusal(self.home, "ReconcileFailed",
                               lambda: self.cluster.kubectl("annotate", "node", host_of(self.home), f"{PROTECTIONS[0]}-"))
        self.await_recovery(self.home, "ReconcileFailed")
        expect("the autoscaler's annotation", self.annotations(self.home).get(PROTECTIONS[0]), "true")

    def test_doctor_names_the_guests_that_could_not_move(self):
        c = self.cluster

        def await_cause(cause):
            wait(f"doctor says {cause}", PATIENCE, lambda: [cause in line for line in self.doctor("drain")] == [True] * 3, 1)
        expect("findings", self.doctor("drain"), [])
        c.kubectl("create", "quota", "low", "--hard=pods=2")
        await_cause("ResourceQuota default/low is exceeded for pods")
        c.kubectl("delete", "quota", "low")
        c.kubectl("cordon", self.other.name)
        expect("the main", "pod default/demo-0 could not resume elsewhere: no other schedulable Node" in self.doctor("drain")[0], True)
        c.kubectl("uncordon", self.other.name)
        wait("doctor is content", PATIENCE, lambda: not self.doctor("drain"), 1)

    def test_a_cordon_is_passed_on_and_moves_nothing(self):
        c, before = self.cluster, self.pod_uids()
        c.kubectl("cordon", self.other.name)  # by an administrator
        c.kubectl("cordon", host_of(self.other), host_of(self.home))
        wait("the virtual Node is cordoned", PATIENCE, lambda: self.is_cordoned(self.home))
        c.kubectl("uncordon", host_of(self.other), host_of(self.home))
        wait("the virtual Node is uncordoned", PATIENCE, lambda: not self.is_cordoned(self.home))
        expect("the administrator's cordon", self.is_cordoned(self.other), True)
        c.kubectl("uncordon", self.other.name)
        expect("pods", self.pod_uids(), before)

    def test_the_eviction_of_a_labelled_pod_is_refused(self):
        pods = "/api/v1/namespaces/macs/pods"

        def evict(name, query=""):
            return self.api.call("POST", f"{pods}/{name}/eviction{query}",
                                 {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}})
        self.cluster.kubectl("create", "namespace", "macs")
        for name, value in (("mac-1", "true"), ("mac-2", "true"), ("other", "false")):
            pod = {"metadata": {"name": name, "labels": {"cocoonset.cocoonstack.io/refuses-eviction": value}},
                   "spec": {"containers": [{"name": "c", "image": "x"}]}}
            wait(f"pod {name} is created", PATIENCE, lambda pod=pod: self.api.must("POST", pods, pod))
        wait("the eviction is refused", PATIENCE, lambda: evict("mac-2", "?dryRun=All")[0] == 403)
        status, response = evict("mac-1")
        expect("refusal", (status, "spec.disruptionPolicy: discard" in response["message"]), (403, True))
        expect("eviction of another pod", evict("other")[0], 201)
        self.api.merge(f"{pods}/mac-1", {"metadata": {"labels": None}})
        wait("the eviction is allowed without the label", PATIENCE, lambda: evict("mac-1")[0] == 201)

    def test_a_restart_of_the_agent_touches_no_vm(self):
        before = self.home.guest_pids()
        expect("exit status", self.home.vk.stop(), 0)
        expect("guests", (self.home.guest_pids(), self.home.calls("vm.hibernate")), (before, 0))
        self.home.vk.start()
        wait("the agent runs", PATIENCE, lambda: self.home.vk.log.read_text().count('"running"') == 2)

    def test_guests_resume_after_a_reboot(self):
        before, pods = self.scenario.read_counters(), self.pod_uids()
        with self.home.state.shutting_down():
            self.home.faults(f"vm.hibernate {self.home.calls('vm.hibernate') + 1} hang 1000\n")
            self.home.vk.process.terminate()
            wait("a save has begun", PATIENCE, lambda: self.home.calls("vm.hibernate"), 0.02)
            expect("exit status after a second SIGTERM", self.home.vk.stop(PATIENCE), 0)
            self.home.faults("")
        expect("guests that a power-off would kill", self.home.guest_pids(), [])
        expect("registry", self.cluster.tags(), {})
        self.home.vk.start()
        wait("the guests run", PATIENCE, lambda: len(self.home.guest_pids()) == len(before))
        # This compares boot ids and counters with those from before.
        wait("the set runs", PATIENCE, self.scenario.check_running, 0.5)
        expect("pods", self.pod_uids(), pods)

    def test_a_drain_waits_for_the_guests_and_their_budget(self):
        c = self.cluster
        self.scenario.read_counters()
        c.kubectl("create", "poddisruptionbudget", "demo", "--min-available=3", "--selector=cocoonset.cocoonstack.io/name=demo")
        with subprocess.Popen(["kubectl", "drain", host_of(self.home), "--ignore-daemonsets"], env=c.env, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as drain:
            try:
                wait("an event names the budget", PATIENCE, lambda: any(
                    "disruption budget" in event["message"]
                    for event in self.api.must("GET", "/api/v1/events?fieldSelector=reason=DrainBlocked")["items"]))
                expect("the drain and the VMs", (drain.poll(), len(self.home.vms())), (None, 3))
                c.kubectl("delete", "poddisruptionbudget", "demo")
                wait("the drain returns", 2 * PATIENCE, lambda: drain.poll() is not None)
                expect("VMs when the drain returns", self.home.vms(), {})
            finally:
                drain.kill()
            expect(f"exit status after {drain.stdout.read()}", drain.wait(), 0)
        wait("the set runs", PATIENCE, self.scenario.check_running, 0.5)
        expect("VMs on the other host", len(self.other.vms()), 3)
        expect("guards", c.guards(self.home), {})
        expect("annotations", [key for key in PROTECTIONS if key in self.annotations(self.home)], [])
        c.kubectl("uncordon", host_of(self.home))
        self.home, self.other = self.other, self.home
        self.run_guards(self.home)

        used = set()
        for record in self.requests():
            reference = record.get("objectRef", {})
            used.add(("/".join(filter(None, (reference.get("resource"), reference.get("subresource")))), record["verb"]))
            expect(record["requestURI"], record.get("annotations", {}).get("authorization.k8s.io/decision"), "allow")
        expect("permissions that nothing needs", sorted(set(USED_FOR_HOSTS) - used), [])

    def test_a_drain_waits_for_a_deferred_check(self):
        """The guest has no pod, so only the check keeps the host."""
        c, node = self.cluster, self.other

        def is_pending():
            return "cocoonstack.io/pending-checks" in c.node(node.name)["metadata"]["annotations"]

        def change(suspend, phase):
            c.patch("cocoonset", "paused", {"spec": {"suspend": suspend}}, "default")
            wait(f"the set is {phase}", PATIENCE, lambda: c.cocoonset("paused").get("status", {}).get("phase") == phase)
        c.apply({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet",
                 "metadata": {"name": "paused", "namespace": "default"},
                 "spec": {"snapshotPolicy": "never", "hibernatePolicy": "release", "nodeName": node.name,
                          "agent": {"image": IMAGE, "mode": "run"}}})
        for _ in range(2):
            change(False, "Running")
            change(True, "Suspended")
            wait("the pod is released", PATIENCE, lambda: "paused-0" not in c.pods())
        expect("the mark", is_pending(), True)
        self.run_guards(node)
        c.kubectl("drain", host_of(node), "--ignore-daemonsets", f"--timeout={2 * PATIENCE}s")
        expect("the mark and the check when the drain has returned",
               (is_pending(), 'cocoon_vk_snapshot_check_total{result="intact"} 1\n' in c.metrics(node)), (False, True))
        c.kubectl("delete", "cocoonset", "paused")
        c.kubectl("uncordon", host_of(node))
        wait("the virtual Node is uncordoned", PATIENCE, lambda: not self.is_cordoned(node))

    def set_ready(self, name, status):
        self.api.merge(f"/api/v1/nodes/{name}/status", {"status": {"conditions": [{"type": "Ready", "status": status}]}})

    def test_a_virtual_node_outlasts_an_outage_of_its_agent(self):
        path = f"/api/v1/nodes/{self.home.name}"

        def await_deletion(status):
            wait(f"a deletion gets {status}", PATIENCE, lambda: self.api.call("DELETE", f"{path}?dryRun=All")[0] == status)
        self.scenario.read_counters()
        pods, taints = self.pod_uids(), self.cluster.node(self.home.name)["spec"]["taints"]
        expect("exit status", self.home.vk.stop(), 0)
        self.set_ready(host_of(self.home), "True")
        self.set_ready(self.home.name, "Unknown")
        await_deletion(403)
        expect("the cloud controller's request", "host is Ready" in self.api.call("DELETE", path)[1]["message"], True)
        self.api.merge(path, {"spec": {"taints": [*taints, {"key": "node.kubernetes.io/out-of-service", "effect": "NoSchedule"}]}})
        await_deletion(200)
        self.api.merge(path, {"spec": {"taints": taints}})
        await_deletion(403)
        self.set_ready(host_of(self.home), "Unknown")
        await_deletion(200)
        self.home.vk.start()
        wait("the set runs", PATIENCE, self.scenario.check_running, 0.5)
        expect("pods", self.pod_uids(), pods)

    def test_karpenter_waits_for_the_guests_of_an_expired_host(self):
        """It deletes the Node, taints it, and evicts the pods that do not tolerate the taint. It never cordons."""
        path, taint = f"/api/v1/nodes/{host_of(self.home)}", {"key": "karpenter.sh/disrupted", "effect": "NoSchedule"}

        def is_drained():
            waiting = [name for name, pod in self.cluster.guards(self.home).items() if not any(
                all(toleration.get(field, value) == value for field, value in taint.items())
                for toleration in pod["spec"]["tolerations"])]
            for name in waiting:
                self.api.call("POST", f"/api/v1/namespaces/{SYSTEM}/pods/{name}/eviction",
                              {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}})
            return not waiting
        self.scenario.read_counters()
        self.api.merge(path, {"metadata": {"finalizers": ["karpenter.sh/termination"]}})
        self.api.must("DELETE", path)
        self.api.merge(path, {"spec": {"taints": [taint]}})
        wait("the host is drained", 2 * PATIENCE, is_drained, 0.5)
        expect("VMs when the instance is terminated", self.home.vms(), {})
        self.api.merge(path, {"metadata": {"finalizers": None}})
        wait("the set runs", PATIENCE, self.scenario.check_running, 0.5)
        expect("VMs on the other host", len(self.other.vms()), 3)
        self.home, self.other = self.other, self.home
        self.run_guards(self.home)

    def test_an_uninstall_leaves_no_guard(self):
        c = self.cluster
        expect("guards before", len(c.guards(self.home)), 2)
        c.before_uninstall()
        helm("uninstall", "cocoon", "-n", SYSTEM, env=c.env)
        wait("guards and budgets are gone", PATIENCE, lambda: not c.guards() and not c.budgets())
        c.kubectl("drain", host_of(self.home), "--ignore-daemonsets", f"--timeout={PATIENCE}s")


def set_up(cluster):
    cluster.kubectl("create", "namespace", SYSTEM)
    cluster.kubectl("label", "namespace", SYSTEM, "pod-security.kubernetes.io/enforce=restricted")
    helm("install", "cocoon", CHART, "-n", SYSTEM, "--skip-crds", "--set", f"registry.url={cluster.oci_registry}", env=cluster.env)
    cluster.start_daemons()
    suite = Suite(cluster)
    suite.set_up()
    return suite


def main():
    chosen = choose([method for name, method in vars(Suite).items() if name.startswith("test_")])
    directory = pathlib.Path(tempfile.mkdtemp(prefix="cocoon-hosts-"))
    os.environ["KUBE_APISERVER_FLAGS"] = audit_flags(directory)
    cluster = HostsCluster(directory, os.environ.get("VARIANT") or "release", nodes=2)
    cluster.env["GUARD_NAMESPACE"] = SYSTEM
    return run_on(cluster, chosen, set_up, are_stages=True)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(main())
