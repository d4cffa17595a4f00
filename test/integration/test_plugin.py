#!/usr/bin/env python3
"""kubectl cocoon on real servers: kubectl's flags, --wait with hibernated pods, and doctor on one cluster that is broken and
repaired in turn. There is no kubelet here, so the command of the `helm test` pod runs beside the cluster, with the token of
that pod's account. Prints `N passed, M failed`.

usage: test/integration/test_plugin.py [NAME]     VARIANT=release|asan"""
import base64
import contextlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from api import ApiCluster
from case_runner import Results, choose
from cluster import IMAGE, REPO, Daemon, Mismatch, enter_namespace, free_ports, http_get, wait
from kubelet_suite import Certificates
from network_lab import add_host  # noqa: E402
from scenario import describe_failure, expect
from tenants import render

CHART = REPO / "charts/cocoon"
SYSTEM = "cocoon-system"
SET = "cocoonset.cocoonset.cocoonstack.io/demo"
CHECKS = ("crds", "operator", "nodes", "cli", "kubelet", "registry", "network", "drain")
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
BINDINGS = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"
KUBELET_BINDING = {"metadata": {"name": "kubelet-client"}, "subjects": [{"kind": "User", "name": "kubelet-client"}],
                   "roleRef": {"kind": "ClusterRole", "name": "system:kubelet-api-admin"}}
# Leader election reads its namespace from the file that a pod has. The file exists only in the operator's mount namespace.
AS_IF_IN_A_POD = ["unshare", "-m", "sh", "-c",
                  "d=/var/run/secrets/kubernetes.io/serviceaccount && mount -n -t tmpfs tmpfs /var/run && mkdir -p $d && "
                  f'echo {SYSTEM} > $d/namespace && exec "$@"', "sh"]


def contains(what, text, *parts):
    for part in parts:
        if part not in text:
            raise Mismatch(f"{what}: {part!r} is not in {text!r}")


class Suite:
    def __init__(self, cluster):
        self.cluster = cluster
        self.env = dict(cluster.env, PATH=f"{cluster.build}:{REPO}/packaging/completions:{cluster.env['PATH']}")
        self.env.pop("OCI_REGISTRY", None)

    def plugin(self, *words, code=0, env=None, program=("kubectl-cocoon",)):
        """code: the expected exit status, or None for any."""
        done = subprocess.run([*program, *words], env={**self.env, **(env or {})}, capture_output=True, text=True, timeout=300,
                              check=False)
        if code is not None and done.returncode != code:
            raise Mismatch(f"kubectl cocoon {' '.join(words)}: exit {done.returncode}, want {code}\n{done.stdout}{done.stderr}")
        return done

    def diagnosis(self, check, status, message, remedy, *words):
        """Waits until the check has one finding of this status, and returns True if it has these words."""
        def found():
            done = self.plugin("doctor", "-ojson", "--skip=" + ",".join(c for c in CHECKS if c != check), *words, code=None)
            report = json.loads(done.stdout)
            expect("exit status", done.returncode, 0 if report["healthy"] else 1)
            findings = [f for f in report["checks"] if f["check"] == check]
            if not any(f["status"] == status and message in f["message"] and remedy in f.get("remedy", "") for f in findings):
                raise Mismatch(str(findings))
            expect(f"healthy with {findings}", report["healthy"], status != "failed")
            return True
        wait(f"doctor says {check} {status}: {message}", 60, found, 0.3)

    def set_up(self):
        c = self.cluster
        c.kubectl("create", "namespace", SYSTEM)
        c.kubectl("create", "namespace", "cocoon-node")
        c.kubectl("create", "serviceaccount", "cocoon-operator", "-n", SYSTEM)
        c.kubectl("label", "namespace", SYSTEM, "pod-security.kubernetes.io/enforce=restricted")
        c.api.must("POST", BINDINGS, KUBELET_BINDING)
        self.empty_report = self.plugin("doctor", code=1).stdout
        helm = subprocess.run([REPO / "hack/kube", "helm"], check=True, capture_output=True, text=True).stdout.strip()
        shown = [f"--show-only=templates/{name}.yaml"
                 for name in ("operator-deployment", "tests/rbac", "tests/test-crds", "tests/test-doctor")]
        rendered = subprocess.run([helm, "template", "cocoon", CHART, "-n", SYSTEM, "-f", CHART / "examples/minimal.yaml", *shown,
                                   "--set", f"registry.url={c.oci_registry},registry.open=true,registry.existingSecret=registry,test.image="],
                                  check=True, stdout=subprocess.PIPE, text=True).stdout
        # Helm orders hooks by weight; here the account must exist before its pods.
        c.apply("\n---\n".join(sorted(rendered.split("\n---\n"), key=lambda document: "\nkind: Pod\n" in document)))
        self.hook_token = "--token=" + c.kubectl("create", "token", "cocoon-test", "-n", SYSTEM).strip()
        c.metrics_port, c.health_port = free_ports(2)
        c.operator = Daemon("cocoon-operator",
                            [*AS_IF_IN_A_POD, c.build / "cocoon-operator", f"--metrics-bind-address=127.0.0.1:{c.metrics_port}",
                             f"--health-probe-bind-address=127.0.0.1:{c.health_port}"],
                            dict(c.env, OCI_REGISTRY=c.oci_registry), c.dir / "cocoon-operator.log").start()
        add_host(c)
        self.spare = add_host(c)
        c.kubectl("wait", "nodes", "--all", "--for=condition=GuestFirewallReady", "--timeout=2m")

    def run_hook(self, *words, code=0):
        """The command of the pod cocoon-doctor, with its account and its registry."""
        container = self.cluster.pods(SYSTEM)["cocoon-doctor"]["spec"]["containers"][0]
        registry = next(variable["value"] for variable in container["env"] if variable["name"] == "OCI_REGISTRY")
        return self.plugin(*container["args"], self.hook_token, *words, env={"OCI_REGISTRY": registry}, code=code)

    def restart_spare_node(self, faults=""):
        self.spare.vk.stop()
        self.spare.faults(faults)
        self.spare.vk.start()

    @contextlib.contextmanager
    def other_registry(self, settings):
        """A second registry with more lines in its configuration; gives the flag that names it."""
        c, port = self.cluster, free_ports(1)[0]
        config = c.dir / f"registry-{port}.yml"
        config.write_text(f'version: 0.1\nhttp: {{addr: "127.0.0.1:{port}"}}\nstorage:\n'
                          f"  filesystem: {{rootdirectory: {c.dir}/registry-{port}}}\n{settings}")
        registry = Daemon("registry", [*c.registry.argv[:-1], config], c.registry.env, c.dir / f"registry-{port}.log").start()
        try:
            wait("the second registry", 20, lambda: http_get(f"http://127.0.0.1:{port}/") is not None)
            yield f"--registry=127.0.0.1:{port}/cocoon"
        finally:
            registry.kill()

    # --- doctor -----------------------------------------------------------------------------------------------------------
    def test_doctor_before_the_installation(self):
        contains("report", self.empty_report, "operator   failed    namespace cocoon-system has no operator",
                 "Remedy: install the chart", "nodes      failed    no virtual Node is registered", "Remedy: label the VM hosts",
                 "Remedy: name it with --registry")

    def test_doctor_on_a_healthy_cluster(self):
        """It finds the registry in the operator's Deployment, and prints what the manual shows."""
        have = self.plugin("doctor", "--wait", "--timeout=2m", program=("kubectl", "cocoon")).stdout
        want = re.search(r"<!-- doctor -->\n```\n(.*?)```", (REPO / "docs/reference/troubleshooting.md").read_text(), re.S).group(1)
        have, want = (re.sub(r"\S+ is the leader|\S+: pushed", "", text) for text in (have, want))
        expect("docs/reference/troubleshooting.md, block doctor", want, have)
        expect("tags left", self.cluster.tags(), {})

    def test_the_helm_test_pod(self):
        c = self.cluster
        pod = c.pods(SYSTEM)["cocoon-doctor"]["spec"]
        container = pod["containers"][0]
        expect("account", pod["serviceAccountName"], "cocoon-test")
        operator = c.get("deployment", "cocoon-operator", "-n", SYSTEM)["spec"]["template"]["spec"]
        manager = operator["containers"][0]
        expect("image", container["image"], manager["image"])
        expect("variables that the operator lacks", [variable for variable in container["env"] if variable not in manager["env"]], [])
        contains("variables", [variable["name"] for variable in container["env"]], "OCI_REGISTRY", "DOCKER_CONFIG")
        expect("the operator's mounts", [mount for mount in manager["volumeMounts"] if mount not in container["volumeMounts"]], [])
        expect("the operator's volumes", [volume for volume in operator["volumes"] if volume not in pod["volumes"]], [])
        done = self.run_hook("-v=6", "-ojson")
        expect("findings", [(f["check"], f["status"]) for f in json.loads(done.stdout)["checks"]],
               [(name, "skipped" if name == "drain" else "ok") for name in CHECKS])
        expect("denied requests", re.findall(r".* 40[13] in .*", done.stderr), [])
        self.diagnosis("kubelet", "failed", 'cannot get resource "nodes/proxy"', "--direct-kubelet", self.hook_token)

    def test_the_helm_test_pod_finds_refusals(self):
        """Pod Security refuses the pod of a DaemonSet. test_hosts.py has the operator write the host's condition."""
        c, labels = self.cluster, {"app.kubernetes.io/part-of": "cocoon"}
        c.kubectl("label", "namespace", "cocoon-node", "pod-security.kubernetes.io/enforce=baseline")
        c.api.must("POST", "/api/v1/nodes", {"metadata": {"name": "host", "labels": labels}, "status": {
            "conditions": [{"type": "VMHostUnprotected", "status": "True", "message": "not here"}]}})
        c.apply({"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "agent", "namespace": "cocoon-node", "labels": labels},
                 "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": {
                     "hostPID": True, "nodeSelector": labels, "tolerations": [{"operator": "Exists"}],
                     "containers": [{"name": "c", "image": "x"}]}}}})
        try:
            self.diagnosis("nodes", "failed", "DaemonSet cocoon-node/agent has only 0 of its 1 pods", "kubectl describe")
            contains("report", self.run_hook("--timeout=1s", code=1).stdout, "host host is not protected: not here", "has only 0")
        finally:
            c.kubectl("delete", "-n", "cocoon-node", "daemonset/agent", "node/host")

    def test_doctor_without_an_operator(self):
        expect("exit status", self.cluster.operator.stop(), 0)
        try:
            self.diagnosis("operator", "failed", "has 0 of 2 replicas ready", "kubectl describe pods -n cocoon-system")
            contains("helm test", self.run_hook("--wait=false", code=1).stdout, "has 0 of 2 replicas ready")
        finally:
            self.cluster.operator.start()
        self.diagnosis("operator", "ok", "is the leader", "")

    def test_doctor_with_a_stopped_registry(self):
        self.cluster.registry.kill()
        try:
            self.diagnosis("registry", "failed", "cannot look up a tag", "that the registry runs")
        finally:
            self.cluster.registry.start()
        wait("the registry", 20, lambda: http_get(self.cluster.registry_url + "/v2/") is not None)
        self.diagnosis("registry", "ok", "pushed, read and deleted", "")

    def test_doctor_with_unsuitable_registries(self):
        with self.other_registry("  maintenance: {readonly: {enabled: true}}\n") as flag:
            self.diagnosis("registry", "failed", "cannot push", "must be writable", flag)
        (self.cluster.dir / "htpasswd").write_text("")
        with self.other_registry(f"auth: {{htpasswd: {{realm: test, path: {self.cluster.dir}/htpasswd}}}}\n") as flag:
            self.diagnosis("registry", "failed", "401", "registry.existingSecret", flag)
        with self.other_registry("  delete: {enabled: false}\n") as flag:
            self.diagnosis("registry", "warning", "storage is not freed", "enable deletes", flag)

    def test_doctor_with_an_old_cli(self):
        try:
            self.restart_spare_node("vm.hibernate * absent\n")
            self.diagnosis("cli", "warning", "Node cocoon-node-2: cocoon lacks `vm hibernate`", "install a cocoon CLI")
            self.restart_spare_node("vm.run * lacks --network\n")
            self.diagnosis("cli", "failed", "--network", "install a newer cocoon CLI")
            self.diagnosis("nodes", "failed", "Node cocoon-node-2 is not Ready (CocoonTooOld)", "install a newer cocoon CLI")
        finally:
            self.restart_spare_node()
        self.diagnosis("nodes", "ok", "2 of 2", "")

    def test_doctor_with_a_closed_kubelet_port(self):
        self.spare.vk.stop()
        endpoint = f"{self.spare.address}:{self.spare.kubelet_port}"
        try:
            self.diagnosis("kubelet", "failed", f"Node cocoon-node-2: the API server cannot use {endpoint}", "that vk-cocoon runs")
            self.diagnosis("kubelet", "failed", f"Node cocoon-node-2: cannot use {endpoint}", "that vk-cocoon runs", "--direct-kubelet")
        finally:
            self.spare.vk.start()

    def test_doctor_when_the_api_server_may_not_use_the_kubelet(self):
        """The node caches its decisions, so it is restarted after each change."""
        c = self.cluster

        def bound(is_wanted):
            review = {"spec": {"user": "kubelet-client", "resourceAttributes": {"verb": "get", "resource": "nodes", "subresource": "proxy"}}}
            wait("the authorizer has seen the change", 30, lambda: is_wanted == c.api.must(
                "POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", review)["status"]["allowed"])
            self.restart_spare_node()
        c.api.must("DELETE", f"{BINDINGS}/kubelet-client")
        try:
            bound(False)
            self.diagnosis("kubelet", "failed", "HTTP 403", "system:kubelet-api-admin")
        finally:
            c.api.must("POST", BINDINGS, KUBELET_BINDING)
            bound(True)
        self.diagnosis("kubelet", "ok", "2 of 2", "")

    # --- kubectl's habits -------------------------------------------------------------------------------------------------
    def test_output_formats_and_dry_run(self):
        c = self.cluster
        c.apply({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet", "metadata": {"name": "demo", "labels": {"team": "true"}},
                 "spec": {"snapshotPolicy": "never", "agent": {"mode": "run", "image": IMAGE, "replicas": 1}}})
        self.plugin("wake", "cocoonset/demo", "-w", "--timeout=1m30s", "--request-timeout=20")
        expect("-o name", self.plugin("status", "-l", "team=true", "-o", "name").stdout, SET + "\n")
        expect("another label", self.plugin("status", "-l", "team=b", "-o", "name").stdout, "")
        contains("-o wide", self.plugin("status", SET, "-owide").stdout, "VM ID", c.pods()["demo-0"]["status"]["podIP"])
        expect("dry run", self.plugin("suspend", "--all", "--dry-run=server").stdout, f"{SET} is being suspended (server dry run)\n")
        self.plugin("hibernate", "pod/demo-1", "--dry-run")
        text = self.plugin("suspend", "cs", "demo", "--dry-run=client", "-o", "yaml").stdout
        read = json.loads(c.kubectl("create", "--dry-run=client", "--validate=false", "-f", "-", "-o", "json", input=text))
        stored = c.cocoonset("demo")
        expect("YAML as kubectl reads it", (read["metadata"]["labels"], read["spec"]), ({"team": "true"}, {**stored["spec"], "suspend": True}))
        expect("stored by a dry run", (stored["spec"].get("suspend", False), c.get("cocoonhibernations")["items"]), (False, []))

    def test_connection_flags(self):
        c = self.cluster
        contains("--as", self.plugin("status", "--as", "jane", code=1).stderr, "Error from server (Forbidden)", 'User "jane"')
        self.plugin("status", "--as=jane", "--as-group=staff", "--as-group=system:masters")
        contains("--as-group", self.plugin("status", "--as-group=staff", code=1).stderr, "add --as")
        contains("--token", self.plugin("status", "--token=wrong", code=1).stderr, "Unauthorized")
        contains("doctor", self.plugin("doctor", "--token=wrong", code=1).stderr, "rejects the credentials")
        bare, server = {"KUBECONFIG": str(c.dir / "no-such-file")}, f"--server=127.0.0.1:{c.api.port}"
        contains("an unknown CA", self.plugin("status", server, "--token", c.api.token, env=bare, code=1).stderr, "certificate")
        for trust in ("--insecure-skip-tls-verify", f"--certificate-authority={c.dir}/kube/certs/apiserver.crt"):
            contains(trust, self.plugin("status", server, trust, "--token", c.api.token, env=bare).stdout, "demo-0")
        certificate = (f"--client-certificate={c.dir}/pki/nobody.crt", f"--client-key={c.dir}/pki/nobody.key")
        contains("--client-certificate", self.plugin("status", *certificate, code=1).stderr, 'User "nobody"')

    def test_completion(self):
        for words, want in ((("doc",), "doctor"), (("status", "-o", ""), "yaml"), (("doctor", "--"), "--direct-kubelet"),
                            (("doctor", "--skip", ""), "registry"), (("suspend", "--as-group", "system:masters", "--as", "a", ""), "demo"),
                            (("migrate", "demo", ""), "cocoon-node-2")):
            lines = self.plugin(*words, program=("kubectl_complete-cocoon",)).stdout.splitlines()
            contains(f"completion of {words}", [line.split("\t")[0] for line in lines], want)

    def test_watch_and_wait_with_a_hibernated_sub_agent(self):
        c = self.cluster
        before = {name: node.boot_id(name) for node in c.nodes for name in node.vms()}
        watch = Daemon("watch", ["kubectl-cocoon", "status", "-w"], self.env, c.dir / "watch.log").start()
        try:
            wait("the first table", 30, lambda: "demo-1" in watch.log.read_text())
            self.plugin("hibernate", "pod/demo-1", "--wait", "--timeout=2m")
            wait("the watch shows it", 30, lambda: "CocoonHibernation demo-1 to be woken" in watch.log.read_text())
        finally:
            watch.stop()
        expect("headers", watch.log.read_text().count("WAITS FOR"), 1)
        target = next(node.name for node in c.nodes if node.name != c.pods()["demo-0"]["spec"]["nodeName"])
        expect("migrate", self.plugin("migrate", "demo", f"node/{target}", "--wait", "--timeout=2m").stdout, f"{SET} migrated\n")
        expect("node", c.pods()["demo-0"]["spec"]["nodeName"], target)
        self.plugin("suspend", "demo", "--wait", "--timeout=2m")
        expect("wake", self.plugin("wake", "demo", "--wait", "--timeout=2m").stdout, f"{SET} woken\n")
        pods = json.loads(self.plugin("status", "-ojson").stdout)["sets"][0]["pods"]
        expect("ready pods", [pod["ready"] for pod in pods], [True, False])
        self.plugin("hibernate", "demo-1", "--wake", "--wait", "--timeout=2m")
        expect("boot ids", {name: node.boot_id(name) for node in c.nodes for name in node.vms()}, before)

    def test_migrate_of_a_hibernated_main_agent(self):
        c = self.cluster
        self.plugin("hibernate", "demo-0", "--wait", "--timeout=2m")
        target = next(node.name for node in c.nodes if node.name != c.pods()["demo-0"]["spec"]["nodeName"])
        expect("migrate", self.plugin("migrate", "demo", target, "--wait", "--timeout=2m").stdout, f"{SET} moves when it is woken\n")
        self.plugin("hibernate", "demo-0", "--wake")
        wait("it has moved", 120, lambda: c.pods().get("demo-0", {}).get("spec", {}).get("nodeName") == target, 0.3)
        self.plugin("wake", "demo", "--wait", "--timeout=2m")

    # --- named snapshots --------------------------------------------------------------------------------------------------
    def test_snapshot_restore_and_fork(self):
        c = self.cluster
        c.kubectl("create", "namespace", "lab")

        def cocoon(*words, code=0):
            return self.plugin(*words, "-n", "lab", "--timeout=1m", code=code, program=("kubectl", "cocoon"),
                               env={"OCI_REGISTRY": c.oci_registry})

        def guest(pod_name):
            pod = c.pods("lab")[pod_name]
            node = next(node for node in c.nodes if node.name == pod["spec"]["nodeName"])
            return node.name, node.boot_id(pod["metadata"]["annotations"]["vm.cocoonstack.io/name"])
        c.apply({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet", "metadata": {"name": "demo", "namespace": "lab"},
                 "spec": {"snapshotPolicy": "never", "agent": {"mode": "run", "image": IMAGE}}})
        cocoon("wake", "demo", "--wait")
        node, boot_id = guest("demo-0")
        expect("without CocoonSnapshots", json.loads(cocoon("snapshots", "demo", "-ojson").stdout), {"snapshots": []})
        contains("a missing snapshot", cocoon("restore", "demo", "before", code=1).stderr, "before does not exist in namespace lab")
        contains("snapshot", cocoon("snapshot", "demo", "before", "--ttl=24h", "--wait").stdout, "/before is ready to use")
        expect("completion", self.plugin("restore", "-n", "lab", "demo", "", program=("kubectl_complete-cocoon",)).stdout, "before\n:4\n")
        other = next(each.name for each in c.nodes if each.name != node)
        contains("fork", cocoon("fork", "before", "copy", "--node", other, "--wait").stdout, "/copy started from before")
        expect("the fork's guest", guest("copy-0"), (other, boot_id))
        contains("an existing set", cocoon("fork", "before", "copy", code=1).stderr, "CocoonSet copy already exists")
        restored = cocoon("restore", "demo", "before", "--wait").stdout
        kept = c.cocoonset("demo", "lab")["status"]["restore"]["replacedSnapshotName"]
        expect("restore", restored, f"{SET} restored from before; the replaced state is CocoonSnapshot {kept}\n")
        expect("the restored guest", guest("demo-0"), (node, boot_id))
        tags, have = cocoon("snapshots", "demo").stdout.split("\n\n")
        contains("the registry's table", tags, "REPOSITORY", c.get("cocoonsnapshot", "before", "-n", "lab")["status"]["tag"])
        want = re.search(r"```text\n(SNAPSHOT .*?)```", (REPO / "docs/reference/kubectl-cocoon.md").read_text(), re.S).group(1)
        have, want = (re.sub(r"-[0-9a-f]{6,}|\b\d+[smh]\b|[\d.]+[KMG]i", "", text).split() for text in (have, want))
        expect("docs/reference/kubectl-cocoon.md, block cocoonsnapshots", want, have)
        c.kubectl("delete", "cocoonsets", "--all", "-n", "lab", "--timeout=60s")
        done = cocoon("snapshots", "demo", "-oname")
        contains("without the set", done.stdout + done.stderr, "cocoonsnapshot.cocoonset.cocoonstack.io/before\n", "warning: ")
        contains("without the set or its snapshots", cocoon("snapshots", "other", code=1).stderr, "Error from server (NotFound)")

    def test_doctor_names_pending_and_denied_certificate_requests(self):
        c, agent = self.cluster, "system:serviceaccount:cocoon-node:vk-cocoon"
        pem = subprocess.run(["openssl", "req", "-new", "-newkey", "ed25519", "-nodes", "-keyout", c.dir / "request.key",
                              "-subj", "/O=system:nodes/CN=system:node:a"], check=True, capture_output=True).stdout
        for name, user in (("of-agent", agent), ("denied", agent), ("of-jane", "jane"), ("a; reboot", agent)):
            c.kubectl("create", "-f-", f"--as={user}", "--as-group=system:masters", input=json.dumps({
                "apiVersion": "certificates.k8s.io/v1", "kind": "CertificateSigningRequest", "metadata": {"name": name},
                "spec": {"request": base64.b64encode(pem).decode(), "signerName": "kubernetes.io/kubelet-serving",
                         "usages": ["digital signature", "server auth"]}}))

        def commands():
            report = self.plugin("doctor", "--skip=" + ",".join(check for check in CHECKS if check != "kubelet")).stdout
            return re.findall(r"run `kubectl (certificate approve .*)`", report)
        path = "/apis/certificates.k8s.io/v1/certificatesigningrequests/denied"
        denial = {"type": "Denied", "status": "True", "reason": "kubelet-serving cert denied", "message": "the user is not system:node:*"}
        c.api.must("PUT", f"{path}/approval", c.api.must("GET", path) | {"status": {"conditions": [denial]}})
        self.diagnosis("kubelet", "warning", f"request denied for a serving certificate was denied (1 of 1): {denial['message']}",
                       "ignoreNonSystemNode=true")
        c.api.must("DELETE", path)
        expect("doctor's commands", commands(), ["certificate approve of-agent"])
        c.kubectl(*commands()[0].split())
        expect("doctor's commands after the approval", commands(), [])

    def test_doctor_warns_of_whole_private_ranges(self):
        c = self.cluster

        def warnings(allow):
            agents = render(["node-daemonset"], "node.guestNetwork.cidrs={10.90.0.0/16}", f"node.guestNetwork.allow={{{allow}}}")
            c.apply(agents.replace("privileged: true", "privileged: false"))  # as this API server demands
            report = json.loads(self.run_hook("-ojson", "--skip=registry,drain,operator").stdout)
            return [f"{f['message']}; {f['remedy']}" for f in report["checks"] if f["check"] == "network" and f["status"] == "warning"]
        try:
            [warning] = warnings("10.20.0.5:5432,10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10")
            contains("the warning", warning, "all of 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, 100.64.0.0/10,", "replace these ranges")
            [warning] = warnings("10.0.0.0/9,192.0.0.0/8")
            contains("the warning", warning, "all of 192.168.0.0/16,")
            expect("warnings about a narrowed list", warnings("10.0.0.0/8:443,a=172.16.0.0/12,192.168.1.0/24,hosts"), [])
        finally:
            c.kubectl("delete", "-n", "cocoon-node", "daemonset/vk-cocoon")

    # Last, because the operator's watches do not survive it.
    def test_doctor_with_a_missing_crd(self):
        c = self.cluster
        c.kubectl("delete", "cocoonhibernations", "--all", "--timeout=120s")
        c.kubectl("delete", "cocoonsnapshots", "--all", "-A", "--timeout=120s")
        c.api.must("DELETE", f"{CRDS}/cocoonsnapshots.cocoonset.cocoonstack.io")
        self.diagnosis("crds", "failed", "cocoonsnapshots.cocoonset.cocoonstack.io is not installed", "install the chart")
        contains("snapshot", self.plugin("snapshot", "demo", code=1).stderr, "its CRD is not installed")
        contains("snapshots", json.loads(self.plugin("snapshots", "demo", "-ojson", "--registry", c.oci_registry).stdout), "snapshots")
        for plural in ("cocoonpools", "cocoonclaims"):
            c.api.must("DELETE", f"{CRDS}/{plural}.cocoonset.cocoonstack.io")
            self.diagnosis("crds", "failed", f"{plural}.cocoonset.cocoonstack.io is not installed", "install the chart")
        contains("claim", self.plugin("claim", "pool", code=1).stderr, "the CRD is missing")
        c.api.must("DELETE", f"{CRDS}/cocoonhibernations.cocoonset.cocoonstack.io")
        self.diagnosis("crds", "failed", "cocoonhibernations.cocoonset.cocoonstack.io is not installed", "install the chart")
        c.kubectl("apply", "--server-side", "--force-conflicts", "-f", str(CHART / "crds"))
        self.diagnosis("crds", "ok", "are served", "")


def main():
    chosen, results = choose([method for name, method in vars(Suite).items() if name.startswith("test_")]), Results()
    directory = pathlib.Path(tempfile.mkdtemp(prefix="cocoon-plugin-"))
    certificates = Certificates(directory / "pki")
    certificates.client("ca", "kubelet-client", "/CN=kubelet-client")
    os.environ["KUBE_APISERVER_FLAGS"] = (
        f"--client-ca-file={certificates.path('ca.crt')} --kubelet-client-certificate={certificates.path('kubelet-client.crt')} "
        f"--kubelet-client-key={certificates.path('kubelet-client.key')} --kubelet-preferred-address-types=InternalIP")
    cluster = ApiCluster(directory, os.environ.get("VARIANT") or "release")
    try:
        cluster.start_servers()
        suite = Suite(cluster)
        suite.set_up()
        for method in chosen:
            results.run(method, suite)
        if results.failed:
            print(describe_failure(cluster))
    except (Mismatch, subprocess.SubprocessError) as problem:
        results.fail("set-up", f"{problem}\n{cluster.logs_tail()}")
    finally:
        try:
            results.check_exits(cluster.stop(remove=False))
        except Mismatch as problem:
            results.fail("the end", str(problem))
        shutil.rmtree(directory, ignore_errors=True)
    return results.finish()


if __name__ == "__main__":
    enter_namespace()
    sys.exit(main())
