#!/usr/bin/env python3
"""The Helm chart on a real control plane: its rules and defaults, its rights, and kubectl-cocoon. No kubelet here: the daemons
run beside the cluster with the tokens of the chart's own service accounts, and the audit log shows what they asked for.
Prints `N passed, M failed`.

usage: test/integration/test_chart.py [NAME]     VARIANT=release|asan; CHART_UPDATE_DOCS=1 writes test/integration/plugin_output.md anew"""
import base64
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import urllib.request
import ssl

import yaml

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from api import ApiCluster  # noqa: E402
from cluster import REPO, Daemon, Mismatch, Node, enter_namespace, free_ports, http_get, wait  # noqa: E402
from kubelet_suite import tools  # noqa: E402
from scenario import Scenario, describe_failure, expect  # noqa: E402
from writers import ROWS, TABLE  # noqa: E402

CHART = REPO / "charts/cocoon"
EXAMPLES = sorted((CHART / "examples").glob("*.yaml"))
OPERATOR, AGENT = "system:serviceaccount:cocoon-system:cocoon-operator", "system:serviceaccount:cocoon-node:vk-cocoon"
# The operator's permissions for drains of hosts. test_hosts.py shows that each is used.
USED_FOR_HOSTS = [("nodes", "get"), ("nodes", "patch"), ("pods/eviction", "create"), ("podtemplates", "get"),
                  ("poddisruptionbudgets", "create"), ("poddisruptionbudgets", "delete"),
                  ("poddisruptionbudgets", "list"), ("poddisruptionbudgets", "watch")]
# Its permissions for spec.service. test_activator.py shows that each is used.
USED_FOR_SERVICES = [(resource, verb) for resource, change in (("services", "patch"), ("endpointslices", "update"))
                     for verb in ("get", "list", "watch", "create", change, "delete")]
# Rights that the flows below do not use, each with the reason for granting it.
UNUSED = {
    **{(OPERATOR, *permission): "test_hosts" for permission in USED_FOR_HOSTS},
    (OPERATOR, "nodes/status", "patch"): "while a host is unprotected: test_hosts",
    (OPERATOR, "pods/status", "patch"): "a guest that must leave its host despite a budget: test_memory_pressure",
    (OPERATOR, "nodes", "delete"): "test_lost_hosts",
    (OPERATOR, "replicasets", "list"): "while one of the chart's pods is on a VM host: test_relocation",
    **{(OPERATOR, *permission): "test_activator" for permission in USED_FOR_SERVICES},
    (OPERATOR, "cocoonsets/finalizers", "update"): "asked by OwnerReferencesPermissionEnforcement inside the API server, which "
                                                   "is on here: without the right no pod is created",
    (OPERATOR, "cocoonpools/finalizers", "update"): "the same, for sets",
    (OPERATOR, "cocoonclaims/finalizers", "update"): "the same",
    (OPERATOR, "cocoonhibernations", "get"): "after a conflict: test_sequences",
    (OPERATOR, "cocoonsnapshots", "get"): "before a capture is requested again: test/sim",
    (OPERATOR, "resourcequotas", "list"): "before a pool gives way to a set that waits for quota: test_pool_upkeep",
    (OPERATOR, "leases", "create"): "leader election, which needs a Pod: test/run e2e",
    (OPERATOR, "leases", "get"): "the same",
    (OPERATOR, "leases", "update"): "the same",
    (OPERATOR, "events", "patch"): "repeats of an event; they come under load",
    (AGENT, "events", "patch"): "the same",
    (AGENT, "pods", "get"): "before a tracked pod that the cache lacks is torn down (decision 41): test/sim",
    (AGENT, "certificatesigningrequests", "create"): "VK_SERVING_CSR: test_kubelet_serving",
    (AGENT, "certificatesigningrequests", "get"): "the same",
    (AGENT, "cocoonsets", "list"): "a local snapshot that has had no tag for 24 hours: test_provider_saves.c",
    (AGENT, "cocoonsets", "get"): "deleting a sleeping pod without a registry: test/sim",
    (AGENT, "cocoonsnapshots", "get"): "a fork's local capture: test_named_snapshots, test/sim",
    (AGENT, "nodes", "list"): "peers",
    (AGENT, "nodes", "watch"): "the same",
}
# Only the daemons of 0.8.0 write these. Without their rows, the policies would refuse its agents during a rolling upgrade.
KEYS_OF_0_8 = {f"cocoonstack.io/{name}" for name in (
    "snapshot-v3", "plain-images", "host-node-agent", "peer-key-agent", "egress-confirming-agent", "host-guard-revision")}
# Strings in the source that look like a label or annotation and are neither: taints, conditions, and so on.
NOT_KEYS = {"node.kubernetes.io/",  # the prefix of Kubernetes' own taints
            # Of the operator's Deployment, which only administrators can write.
            "app.kubernetes.io/version", "cocoonstack.io/environment-namespaces",
            # Users write these on snapshots, and a row would close their prefix. They only take Secrets out of a copy's spec.
            "build.cocoonstack.io/digest", "build.cocoonstack.io/step",
            "controller.kubernetes.io/pod-deletion-cost",  # of the chart's own pods, and only Kubernetes reads it
            "cocoonstack.io/vm-host-not-ready", "cocoonstack.io/memory-pressure",
            "cocoonstack.io/unsupported-agent", "authentication.kubernetes.io/node-name",
            "virtual-kubelet.io/provider", "node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable",
            "node.kubernetes.io/out-of-service", "kubernetes.io/kubelet-serving", "client.authentication.k8s.io/exec",
            "karpenter.sh/disrupted", "karpenter.sh/disruption", "vm.cocoonstack.io/Managed", "vm.cocoonstack.io/Unmanaged",
            "vm.cocoonstack.io/EgressConfirmed",
            "vm.cocoonstack.io/NetworkPolicyEnforced", "cocoonstack.io/unreadable", "cocoonstack.io/", "cocoonset.cocoonstack.io/",
            "vm.cocoonstack.io/CredentialsReady", "cocoonstack.io/egress-credential", "cocoonstack.io/egress-ca",
            "cocoonstack.io/runtime"}


def helm(*words, check=True, env=None):
    program = subprocess.run([REPO / "hack/kube", "helm"], check=True, capture_output=True, text=True).stdout.strip()
    done = subprocess.run([program, *map(str, words)], env=env, capture_output=True, text=True, timeout=180)
    if check and done.returncode:
        raise Mismatch(f"helm {' '.join(map(str, words))}: {done.stderr.strip()}")
    return done


def manifests(*words):
    """The rendered objects, by kind and name."""
    text = helm("template", "c", CHART, "--set=registry.url=none", *words).stdout
    return {(found["kind"], found["metadata"]["name"]): found for found in yaml.load_all(text, yaml.CSafeLoader) if found}


class ChartCluster(ApiCluster):
    """The daemons run as who the chart says they are."""

    def daemon_kubeconfig(self, daemon):
        return str(self.kubeconfig_of("cocoon-node" if daemon == "vk-cocoon" else "cocoon-system", daemon))

    def start_daemons(self):
        self.metrics_port, self.health_port = free_ports(2)
        self.operator = Daemon("cocoon-operator",
                               [self.build / "cocoon-operator", "--leader-elect=false",
                                f"--metrics-bind-address=127.0.0.1:{self.metrics_port}",
                                f"--health-probe-bind-address=127.0.0.1:{self.health_port}"],
                               dict(self.env, OCI_REGISTRY=self.oci_registry,
                                    KUBECONFIG=self.daemon_kubeconfig("cocoon-operator")),
                               self.dir / "cocoon-operator.log").start()
        self.nodes = [self.new_node(number) for number in range(1, self.node_count + 1)]
        for node in self.nodes:
            node.start()
        wait("the operator's /readyz", 20, lambda: http_get(f"http://127.0.0.1:{self.health_port}/readyz"))
        for node in self.nodes:
            wait(f"node {node.name} Ready", 30, lambda node=node: self.node_is_ready(node.name))

    def new_node(self, number):
        node = Node(self, number)
        node.vk.env.update(VK_GUEST_NETWORK="Audit", VK_ACTIVATOR_NAMESPACE="cocoon-system", VK_GUEST_DNS_UPSTREAMS="127.0.0.1",
                           VK_EGRESS_CA_SECRET="cocoon-node/cocoon-egress-ca")
        return node

    def kubeconfig_of(self, namespace, account):
        token = self.kubectl("create", "token", account, "-n", namespace, "--duration=2h").strip()
        path = self.dir / f"{account}.kubeconfig"
        path.write_text(re.sub(r"token: \".*?\"", f'token: "{token}"', (self.dir / "kube/kubeconfig").read_text()))
        path.chmod(0o600)
        return path


class Suite:
    def __init__(self, cluster):
        self.cluster = cluster
        self.audit = cluster.dir / "audit.log"

    def helm(self, *words, check=True):
        return helm(*words, check=check, env=self.cluster.env)

    def rejected(self, what, *settings):
        done = helm("template", "c", CHART, *settings, check=False)
        if not done.returncode:
            raise Mismatch(f"{what}: accepted")
        return done.stderr

    # --- without a cluster --------------------------------------------------------------------------------------------
    def test_examples_lint_and_render(self):
        for example in EXAMPLES:
            done = helm("lint", CHART, "-f", example)
            if "0 chart(s) failed" not in done.stdout:
                raise Mismatch(done.stdout)
            text = helm("template", "c", CHART, "-f", example).stdout
            if "kind: Deployment" not in text or "<no value>" in text:
                raise Mismatch(f"{example}: {text}")

    def test_every_namespace_is_there_or_made(self):
        """Else nothing at all is installed: Helm ends at the first object that the server refuses."""
        there = {"cocoon-system", "kube-system", "kube-node-lease"}
        for example in EXAMPLES:
            text = helm("template", "cocoon", CHART, "-f", example, "-n", "cocoon-system").stdout
            made = set(re.findall(r"^kind: Namespace\nmetadata:\n  name: (\S+)", text, re.M))
            expect(f"namespaces that {example.name} lacks", sorted(set(re.findall(r"^  namespace: (\S+)", text, re.M)) - made - there), [])

    def test_wrong_values_fail_with_the_schemas_words(self):
        ok = ("--set", "registry.url=none")
        for setting, words in (("registry.url=", "/registry/url"), ("registry.url=https://x.example/y", "/registry/url"),
                               ("registry.url=x.example//y", "/registry/url"), ("registry.url=nodots/y", "/registry/url"),
                               ("registry.url=docker.io/acme/snapshots", "registry.url=docker.io/ACCOUNT"),
                               ("registry.url=index.docker.io", "registry.url=docker.io/ACCOUNT"),
                               ("hosts.podCIDRs={10.0.0.0}", "/hosts/podCIDRs"),
                               ("operator.replicas=0", "minimum: got 0, want 1"), ("operator.logLevel=loud", "/operator/logLevel"),
                               ("node.restoreMode=lazy", "'auto', 'mmap', 'copy'"), ("node.kubeletPort=70000", "/node/kubeletPort"),
                               ("node.nameSuffix=", "/node"), ("node.pool=a b", "/node/pool"), ("node.rootDirectory=x", "/node/rootDirectory"),
                               ("operator.replica=2", "additional properties 'replica'"),
                               ("hosts.prepare=false", "need node.guestNetwork.cidrs"), ("node.enabled=false", "need node.guestNetwork.cidrs"),
                               ("node.approveCertificates=true", "needs hosts.nodeCIDRs"),
                               ("node.guestNetwork.allow={10.0.0.256}", "/node/guestNetwork/allow"),
                               ("node.guestNetwork.allow={10.0.0.5:65536}", "/node/guestNetwork/allow"),
                               ("operator.image.digest=sha256:1", "/operator/image/digest")):
            error = self.rejected(setting, *ok, "--set", setting)
            if words not in error:
                raise Mismatch(f"{setting}: {words!r} is not in: {error}")
        for good in ("localhost:5000/a", "http://10.0.0.5:5000", "registry.example/a/b-c", "[fd00::1]:5000/x", "docker.io/a/"):
            helm("template", "c", CHART, "--set", f"registry.url={good}")
        text = helm("template", "c", CHART, "--set", "registry.url=oci://x.example/y/").stdout
        expect("every container gets the plain form", set(re.findall(r'name: OCI_REGISTRY, value: "(.*)"', text)), {"x.example/y"})

    def test_a_plain_installation_is_prepared_and_enforces(self):
        found = manifests()
        agent = found["DaemonSet", "vk-cocoon"]["spec"]["template"]["spec"]
        variables = {each["name"]: each.get("value") for each in agent["containers"][0]["env"]}
        expect("the agent's variables", [variables[name] for name in ("VK_GUEST_NETWORK", "VK_GUEST_CIDRS", "VK_SERVING_CSR")],
               ["Enforce", "10.92.0.0/14", "1"])
        expect("the installer's runtime, and the recorded one", (agent["initContainers"][0]["args"][-1],
               found["Secret", "cocoon-host-network"]["metadata"]["annotations"]["cocoonstack.io/runtime"]), ("--runtime=qemu", "qemu"))
        expect("the activator, the test's namespace, the right to approve", [key in found for key in (
            ("Deployment", "cocoon-activator"), ("Namespace", "cocoon-test"), ("ClusterRole", "cocoon-operator-certificates"))], [True, True, False])
        expect("the operator's root is read-only", found["Deployment", "cocoon-operator"]["spec"]["template"]["spec"]["containers"][0][
            "securityContext"]["readOnlyRootFilesystem"], True)

    def test_the_clusters_components_prefer_other_nodes(self):
        required = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "zone", "operator": "Exists"}]}]}
        found = manifests("--set=e2b.enabled=true,e2b.domain=a.example", "--set-json=operator.affinity=" + json.dumps(
            {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}))
        affinity = {name: found["Deployment", f"cocoon-{name}"]["spec"]["template"]["spec"]["affinity"]["nodeAffinity"]
                    for name in ("operator", "activator", "e2b")}
        for name, terms in affinity.items():
            expect(name, terms["preferredDuringSchedulingIgnoredDuringExecution"][0]["preference"]["matchExpressions"],
                   [{"key": "cocoonstack.io/vm-host", "operator": "NotIn", "values": ["true"]}])
        expect("the user's own term", affinity["operator"]["requiredDuringSchedulingIgnoredDuringExecution"], required)

    def test_stored_values_of_removed_settings(self):
        """The upgrade to 0.8.0 has left these in the release, and --reset-then-reuse-values passes them on."""
        removed = ("node.checkpointReadBack", "admission.policies", "operator.tmpVolume", "node.snapshotFormat", "node.peerAllowPlaintext",
                   "node.orphanPolicy", "node.cloudImagePassword", "node.guestNetwork.isolateNamespaces", "node.guestNetwork.protectHost",
                   "node.guestNetwork.nxdomain")
        stored = "--set=upgrade.acceptNewLimits=true," + ",".join(f"{name}=null" for name in removed)
        expect("the result is that of the defaults", manifests(stored) == manifests(), True)
        for setting in ("node.orphanPolicy=alert", "node.restoreMode=ondemand", "node.snapshotBaseCheck=size"):
            name = setting.split("=")[0].split(".")[1]
            expect(f"the refusal names {name}", name in self.rejected(setting, "--set=registry.url=none", f"--set={setting}"), True)

    def test_profiles(self):
        recommended = "--set=node.approveCertificates=true", "--set=registry.url=none,hosts.nodeCIDRs={10.0.0.0/24}"
        drained = "key: node.kubernetes.io/unschedulable\n        operator: Exists"
        for overlay, part in {"k3s": drained, "kind": drained, "gke": "kind: ResourceQuota", "eks": "/var/lib/kubelet/pki"}.items():
            with tempfile.NamedTemporaryFile("w") as values:  # an overlay overrides a file, but not --set
                print("node: {approveCertificates: true}", file=values, flush=True)
                text = helm("template", "c", CHART, recommended[1], f"-f{values.name}", f"-f{CHART}/profiles/{overlay}.yaml").stdout
            approves = overlay in ("k3s", "gke")
            expect(f"{overlay} has {part}, requests and the right to approve", (part in text, "name: VK_SERVING_CSR" in text, "/approval" in text),
                   (True, approves, approves))
        for setting, part in {"node.guestNetwork.cidrs={10.92.0.0/24}": "from /8 to /22",
                              "node.extraEnv[0].name=COCOON_CNI_CONF_DIR": "remove it from node.extraEnv",
                              "hosts.directory=/opt": "directory", "hosts.directory=/var/lib/cocoon": "must differ"}.items():
            expect(f"the refusal of {setting} says {part}", part in self.rejected(setting, *recommended, f"--set={setting}"), True)

    def test_hosts_that_were_prepared_by_hand_are_left_alone(self):
        for setting in ("hosts.prepare=false", "node.enabled=false"):
            text = helm("template", "c", CHART, "--no-hooks", f"--set=registry.url=none,{setting},node.guestNetwork.cidrs={{10.90.0.0/16}}").stdout
            expect(setting, re.findall("name: cocoon-host-network|name: cocoon-network|initContainers", text), [])

    def test_values_turn_the_handling_of_hosts_off(self):
        def present(*settings):
            text = helm("template", "c", CHART, "--no-hooks", "--set", ",".join(("registry.url=none", *settings))).stdout
            return [word for word in ("PodTemplate", "GUARD_NAMESPACE", "VK_HOST_NODE_NAME", 'VK_HIBERNATE_ON_SHUTDOWN, value: "false"',
                                      "VK_SNAPSHOT_OWNER_CHECK", "CLUSTER_ID") if word in text]
        defaults = ["PodTemplate", "GUARD_NAMESPACE", "VK_HOST_NODE_NAME"]
        names = ("followHost", "hibernateOnShutdown", "snapshotOwnerCheck")
        expect("by default", present(), defaults)
        expect("changed", present("clusterId=a", *(f"node.{name}=false" for name in names)),
               ['VK_HIBERNATE_ON_SHUTDOWN, value: "false"', "VK_SNAPSHOT_OWNER_CHECK", "CLUSTER_ID"])

    def test_only_controllers_are_kept_from_deleting_nodes_whose_hosts_are_not_followed(self):
        for follows in ("true", "false"):
            text = helm("template", "c", CHART, f"--set=registry.url=none,node.followHost={follows}",
                        "--show-only=templates/admission-nodes.yaml").stdout
            expect(f"the rules with followHost={follows}", ("kept-for-host" in text, "unused-in-outage" in text), (follows == "true", True))

    def test_the_agent_always_tolerates_autoscalers_and_a_failover(self):
        always = ["karpenter.sh/disrupted", "karpenter.sh/disruption", "ToBeDeletedByClusterAutoscaler", "node.kubernetes.io/out-of-service"]
        for value, own in (("null", []), ('[{"key": "mine", "operator": "Exists"}]', ["mine"])):
            text = helm("template", "c", CHART, "--set=registry.url=none", f"--set-json=node.tolerations={value}",
                        "--show-only=templates/node-daemonset.yaml").stdout
            tolerations = text.split("tolerations:\n")[1].split("affinity:")[0]
            expect(f"the tolerations with {value}", re.findall(r"key: ([\w./-]+),?\s+operator: Exists", tolerations), always + own)

    def test_one_value_turns_autoscaling_on(self):
        base, pools = "--set=registry.url=x.example", "--set-json=autoscaling.nodePools="
        text = helm("template", "c", CHART, base).stdout
        expect("by default", re.findall("AUTOSCALING|cocoon-placeholder", text), [])
        text = helm("template", "c", CHART, base, pools + '[{"name":"default"},{"name":"B_2","nodeSelector":{"size":"b"}}]',
                    "--no-hooks").stdout
        expect("pools and their hosts", re.findall(r'placeholder-for: "(\w+)".*?nodeSelector:\s+(.*?)\s+#', text, re.S),
               [("default", 'cocoonstack.io/vm-host: "true"'), ("B_2", "size: b")])
        expect("the daemons' variables", sorted(re.findall(r"\w*AUTOSCALING", text)), ["AUTOSCALING", "VK_AUTOSCALING"])
        on = pools + '[{"name":"default"}]'
        for part, *settings in (("node.followHost", on, "--set=node.followHost=false"), ("a registry", on, "--set=registry.url=none"),
                                ("nodeSelector", pools + '[{"name":"b"}]'), ("twice", pools + '[{"name":"default"},{"name":"default"}]')):
            expect(f"the refusal says {part}", part in self.rejected(part, base, *settings), True)

    def test_one_value_turns_encryption_on(self):
        def rendered(setting):
            text = helm("template", "c", CHART, "--set=registry.url=x.example", f"--set=encryption{setting}").stdout
            return dict(re.findall(r'name: (\w+_ENCRYPTION), value: "?(\w+)', text)), "cocoon-keys" in text
        for off in (".mode=Off", ".mode=false"):
            expect(off, rendered(off), ({}, False))
        expect("Encrypt", rendered(".mode=Encrypt"), ({"SNAPSHOT_ENCRYPTION": "Encrypt", "REQUIRE_ENCRYPTION": "true"}, True))
        expect("DecryptOnly", rendered(".mode=DecryptOnly"), ({"SNAPSHOT_ENCRYPTION": "DecryptOnly"}, True))
        for bad in ("registry.url=none", "encryption.keyNamespace=cocoon-node", "encryption.mode=on"):
            done = helm("template", "c", CHART, "--set=registry.url=x.example,encryption.mode=Encrypt", f"--set={bad}", check=False)
            expect(f"{bad} is refused", done.returncode != 0 and "encryption" in done.stderr, True)

    def test_one_value_turns_the_e2b_server_on(self):
        def rendered(*settings):
            text = helm("template", "c", CHART, "--set=registry.url=none", *settings).stdout
            return {re.search(r"^kind: (.*)", part, re.M)[1]: part for part in text.split("\n---") if "cocoon-e2b" in part}
        on = "--set=e2b.enabled=true,e2b.domain=sandboxes.example"
        expect("by default", rendered(), {})
        plain = rendered(on)
        own = rendered(on, "--set=e2b.existingSecret=own")
        expect("its objects, of which none grants it a right", sorted(own),
               ["ClusterRole", "Deployment", "PodDisruptionBudget", "Service", "ServiceAccount"])
        expect("those for the chart's Secret", sorted(plain.keys() - own.keys()), ["Job", "Role", "RoleBinding", "Secret"])
        secure = [rendered(on, f"--set=e2b.tlsSecret=tls,e2b.domain={domain}") for domain in ("a.example", "a.example:8443")]
        expect("ports", [re.search(r" port: (.*)", found["Service"])[1] for found in (plain, *secure)], ["80", "443", "8443"])
        for domain in ("", "https://a.example", "*.a.example"):
            error = self.rejected(domain, "--set=registry.url=none", on, f"--set=e2b.domain={domain}")
            expect(f"the refusal of {domain!r} names the value", bool(re.search("e2b.domain", error)), True)

    def test_no_render_lacks_the_policies(self):
        for words in ((), ("--api-versions=v1/Pod",), ("--kube-version=v1.30.0-eks-1",)):
            expect(f"policies with {words}", sum(kind == "ValidatingAdmissionPolicy" for kind, _ in manifests(*words)), 30)
        expect("the refusal of Kubernetes 1.29", ">=1.30.0" in self.rejected("1.29", "--set=registry.url=none", "--kube-version=1.29.0"), True)

    def test_a_render_without_a_cluster_suits_argo_cd(self):
        words = ("template", "c", CHART, "--include-crds", f"-f{CHART}/examples/e2b.yaml",
                 "--set=registry.url=x.example,encryption.mode=Encrypt,node.environmentNamespaces={a},registry.existingSecret=",
                 "--set=registry.dockerConfigJson=login,imagePullSecrets[0].name=cocoon-registry",
                 '--set-json=operator.resources={"limits":{"cpu":0.5}}')
        text = helm(*words).stdout
        expect("a second render is the same", helm(*words).stdout == text, True)
        objects = list(filter(None, yaml.safe_load_all(text)))

        def annotated(key, part):
            return {(found["kind"], found["metadata"]["name"]): found for found in objects
                    if part in found["metadata"].get("annotations", {}).get(key, "")}
        expect("objects that Argo CD may not prune", sorted(annotated("argocd.argoproj.io/sync-options", "Prune=false")),
               sorted(annotated("helm.sh/resource-policy", "keep")))
        hooks = annotated("helm.sh/hook", "pre-upgrade")
        first = hooks["Job", "cocoon-apply-crds"]["spec"]["template"]["spec"]["imagePullSecrets"][0]["name"]
        expect("the login that exists before the first sync", hooks["Secret", first]["stringData"], {".dockerconfigjson": "login"})

    def test_the_check_reaches_a_new_registry_as_the_operator_will(self):
        variables = [{"name": "HTTPS_PROXY", "value": "proxy:3128"},
                     {"name": "AWS_ACCESS_KEY_ID", "valueFrom": {"secretKeyRef": {"name": "aws", "key": "id"}}}]
        text = helm("template", "c", CHART, "--set=registry.url=x.example,registry.dockerConfigJson=new",
                    f"--set-json=operator.extraEnv={json.dumps(variables)}").stdout
        objects = {(found["kind"], found["metadata"]["name"]): found for found in yaml.safe_load_all(text) if found}
        hook, operator = (objects[key]["spec"]["template"]["spec"] for key in (("Job", "cocoon-apply-crds"), ("Deployment", "cocoon-operator")))
        login = objects["Secret", hook["volumes"][0]["secret"]["secretName"]]
        expect("the login, which Helm writes before the hook", (login["stringData"], "helm.sh/hook" in login["metadata"].get("annotations", {})),
               ({".dockerconfigjson": "new"}, True))
        expect("the operator's variables", operator["containers"][0]["env"][-2:], variables)
        variables[1]["valueFrom"]["secretKeyRef"]["optional"] = True
        expect("the hook's variables", hook["containers"][0]["env"][-2:], variables)

    def test_the_guest_network_values_reach_all_three_programs(self):
        def rendered(*settings):
            text = helm("template", "c", CHART, "--no-hooks", "--set=registry.url=none",
                        *(f"--set-json=node.guestNetwork{setting}" for setting in settings)).stdout
            return (dict(re.findall(r'name: (\w*GUEST_\w+), value: "(.*)"', text)),
                    re.findall(r"- (--(?:enforce|guest-cidrs)\S+)", text))
        expect("an unquoted Off", rendered(".mode=false")[0]["VK_GUEST_NETWORK"], "Off")
        variables, flags = rendered('.mode="Audit"')
        expect("Audit", (variables["REQUIRE_GUEST_FIREWALL"], flags), ("false", []))
        expect("Enforce", rendered('.cidrs=["10.1.0.0/16","10.2.0.0/16"]', '.metadataCIDRs=["192.0.2.0/24"]', '.clusterDNS="10.96.0.10"'), (
            {"REQUIRE_GUEST_FIREWALL": "true", "VK_GUEST_NETWORK": "Enforce", "VK_GUEST_CIDRS": "10.1.0.0/16,10.2.0.0/16",
             "VK_GUEST_METADATA_CIDRS": "192.0.2.0/24", "VK_GUEST_CLUSTER_DNS": "10.96.0.10",
             "VK_GUEST_DNS_PORT": "12553"}, ["--enforce-network-policy", "--guest-cidrs=10.1.0.0/16,10.2.0.0/16"]))

    def test_the_agent_gets_the_ranges_of_nodes_and_pods(self):
        def rendered(ranges):
            text = helm("template", "c", CHART, "--no-hooks", f"--set=registry.url=none,{ranges}").stdout
            return dict(re.findall(r'name: VK_GUEST_(NODE|POD)_CIDRS, value: "(.*)"', text))
        expect("both", rendered("hosts.nodeCIDRs={192.0.2.0/24,10.0.0.0/8},hosts.podCIDRs={198.51.100.0/24}"),
               {"NODE": "192.0.2.0/24,10.0.0.0/8", "POD": "198.51.100.0/24"})
        expect("all addresses", rendered("hosts.nodeCIDRs={0.0.0.0/0}"), {})

    def test_credentials_follow_the_environment_namespaces(self):
        def rendered(*settings):
            text = helm("template", "c", CHART, "-n", "own", "--set", ",".join(("registry.url=none", *settings))).stdout
            return (re.findall(r"^kind: (\w+)\nmetadata:\n  name: \S*egress-ca$", text, re.M),
                    re.findall(r'name: VK_(?:EGRESS_CA_SECRET|CREDENTIAL_HEADERS), value: "(.*)"', text))
        on, objects = "node.environmentNamespaces={a,b}", ["Secret", "Role", "RoleBinding"]
        expect("by default", rendered(), ([], []))
        expect("with namespaces", rendered(on), (objects, ["cocoon-node/cocoon-egress-ca"]))
        expect("for agents under systemd", rendered(on, "node.enabled=false", "activator.enabled=false"), (objects, []))
        expect("changed", rendered(on, "node.guestNetwork.credentialHeaders={A,B-c}", "node.namespace=")[1], ["A,B-c", "own/cocoon-egress-ca"])
        self.rejected("a header with a space", "--set=registry.url=none,node.guestNetwork.credentialHeaders={a b}")

    def test_the_table_of_writers_is_complete(self):
        expect("the chart's copy of the table is current", (CHART / "files/writers.txt").read_text() == TABLE.read_text(), True)
        expect("rows with the same key", len(ROWS) - len({row[:3] for row in ROWS}), 0)
        expect("malformed rows", [row for row in ROWS if not re.fullmatch(
            r"(field|label|annotation) (user|operator|node|admin|kubernetes) (|remove|restore|=\w+)",
            f"{row.place} {row.writer} {row.users}")], [])
        source = "".join(path.read_text() for top in ("libcocoon-common", "cocoon-operator", "vk-cocoon")
                         for path in (REPO / top).rglob("*.[ch]") if REPO / "vk-cocoon/programs" not in path.parents)
        named = {key for key in re.findall(r'"((?:[a-z0-9-]+\.)+(?:io|sh|com)/[\w.-]*)"', source)
                 if not re.search(r"/(v1\w*|finalizer)$", key)}
        keys = {row.key for row in ROWS if row.place != "field"}
        expect(f"keys in the source that {TABLE.name} lacks",
               sorted(key for key in named - keys - NOT_KEYS if f"{key.partition('/')[0]}/" not in keys), [])
        selectors = (CHART / "values.yaml").read_text()
        plugin = "".join(path.read_text() for path in (REPO / "kubectl-cocoon").rglob("*.[ch]"))
        expect("rows that nothing uses", {key for key in keys if f'"{key}"' not in source + plugin and key not in selectors}, KEYS_OF_0_8)
        decoded = {f"spec.{name}" for name in re.findall(r'\(spec, "(\w+)"', (REPO / "libcocoon-common/api/pod.c").read_text())}
        expect("fields of pods that the table lacks", sorted(decoded - {row.key for row in ROWS if row.kind == "Pod"}), [])
        offered = (REPO / "docs/reference/annotations.md").read_text().split("## Set by ")[1]
        expect("annotations that the reference offers to users", sorted(re.findall(r"^\| `(\S+)` \| (\w+) annotation", offered, re.M)),
               sorted((row.key, row.kind) for row in ROWS if (row.place, row.writer) == ("annotation", "user")))

    def test_agents_are_bound_to_the_name_that_they_use(self):
        def bound_to(setting):
            text = helm("template", "c", CHART, "--set", f"registry.url=none,{setting}",
                        "--show-only=templates/admission-node-agent.yaml").stdout
            return re.search(r'"(\S*)"\.replace', text).group(1) if "kubernetes.io/node-name" in text else None
        renamed = "node.extraEnv[0].name=VK_NODE_NAME,node.extraEnv[0].value="
        for setting, name in (("admission.bindAgentsToHosts=true", "$(HOST_NODE_NAME)-cocoon"), ("admission.bindAgentsToHosts=false", None),
                              ("node.namePrefix=vm-,node.nameSuffix=", "vm-$(HOST_NODE_NAME)"),
                              (renamed + "$(HOST_NODE_NAME).vm", "$(HOST_NODE_NAME).vm"), (renamed + "$(VK_NODE_IP)", None)):
            expect(setting, bound_to(setting), name)

    def test_alerts_and_dashboard_use_what_the_daemons_export(self):
        """Names, and the values of labels, by docs/reference/observability.md, which is held to the source."""
        rows = {}
        for line in (REPO / "docs/reference/observability.md").read_text().splitlines():
            if found := re.match(r"\| `([a-z_]+)`(?:, `([a-z_]+)`)* \|", line):
                rows[found.group(1)] = line
        problems = []
        for file in sorted((CHART / "files").iterdir()):
            text = file.read_text().replace('\\"', '"')
            for name, labels in re.findall(r'\b((?:cocoon|controller_runtime|leader_election|rest_client)_[a-z_]+)(\{[^}]*\})?', text):
                family = next((n for n in (name, re.sub("_(bucket|count|sum)$", "", name)) if n in rows), None)
                if not family:
                    problems.append(f"{file.name}: nobody exports {name}")
                    continue
                problems += [f"{file.name}: {name} has no label {label}" for label in re.findall(r'(\w+)=~?"', labels)
                             if label not in ("job", "instance") and f"`{label}`" not in rows[family]]
        expect("alerts and dashboard", problems, [])
        promtool = tools() / "promtool"
        subprocess.run([promtool, "check", "rules", CHART / "files/alerts.yaml"], check=True, stdout=subprocess.DEVNULL)
        subprocess.run([promtool, "test", "rules", REPO / "test/integration/alerts.yaml"], check=True, stdout=subprocess.DEVNULL)

    # --- rendered objects and the real API server -----------------------------------------------------------------------
    def test_all_objects_are_accepted_by_the_server(self):
        for example in EXAMPLES:
            monitoring = "monitoring.coreos.com" in example.read_text() or "serviceMonitor" in example.read_text()
            settings = ["--set", "monitoring.serviceMonitor.enabled=false,monitoring.podMonitor.enabled=false,"
                                 "monitoring.rules.enabled=false"] if monitoring else []
            text = helm("template", "cocoon", CHART, "-f", example, "-n", "cocoon-system", "--no-hooks", *settings).stdout
            out = self.cluster.kubectl("apply", "--dry-run=server", "--validate=strict", "-f", "-", input=text)
            if "unchanged" not in out and "created" not in out and "configured" not in out:
                raise Mismatch(out)

    def test_the_e2b_secret_of_a_render_is_filled_once(self):
        c, account = self.cluster, self.cluster.dir / "e2b-account"
        text = helm("template", "c", CHART, "-n", "cocoon-system", "--show-only=templates/e2b-secret.yaml",
                    "--set=registry.url=none,e2b.enabled=true,e2b.domain=a.example").stdout
        c.kubectl("apply", "-f", "-", input=text)
        [pod] = wait("the Job's pod", 30, lambda: c.get("pods", "-n", "cocoon-system", "-l", "job-name")["items"])
        account.mkdir()
        shutil.copy(c.dir / "kube/certs/apiserver.crt", account / "ca.crt")

        def run_job(name):
            (account / "token").write_text(c.kubectl("create", "token", name, "-n", "cocoon-system").strip())
            done = subprocess.run(pod["spec"]["containers"][0]["command"], cwd=account, capture_output=True, check=False,
                                  env={"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(c.api.port)})
            return done.returncode, c.get("secret", "cocoon-e2b", "-n", "cocoon-system").get("data", {}).get("secret", "")
        expect("without the right", run_job("default"), (1, ""))
        version, name = "admissionregistration.k8s.io/v1", {"name": "no-values"}
        rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": ["secrets"]}
        c.apply({"apiVersion": version, "kind": "ValidatingAdmissionPolicy", "metadata": name,
                 "spec": {"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "!has(object.data)"}]}})
        c.apply({"apiVersion": version, "kind": "ValidatingAdmissionPolicyBinding", "metadata": name,
                 "spec": {"policyName": "no-values", "validationActions": ["Deny"]}})

        def is_refused():
            return c.api.call("PATCH", "/api/v1/namespaces/cocoon-system/secrets/cocoon-e2b?dryRun=All", {"data": {"a": "YQ=="}},
                              "application/merge-patch+json")[0] == 422
        wait("the policy applies", 30, is_refused)
        expect("with a policy that refuses the value", run_job("cocoon-e2b-secret"), (1, ""))
        c.kubectl("delete", "validatingadmissionpolicybinding,validatingadmissionpolicy", "no-values")
        wait("the policy is gone", 30, lambda: not is_refused())
        status, value = run_job("cocoon-e2b-secret")
        expect("status, and length of the value", (status, len(value)), (0, 88))
        c.kubectl("apply", "-f", "-", input=text)
        expect("after another sync", run_job("cocoon-e2b-secret"), (0, value))
        c.kubectl("delete", "--cascade=foreground", "-f", "-", input=text)

    def test_pods_are_made_where_restricted_is_enforced(self):
        """The operator's in the release namespace, the agent's in its own."""
        c = self.cluster
        found = wait("two pods each of the operator and the activator", 30, lambda: len(p := c.get("pods", "-n", "cocoon-system")["items"]) == 4 and p)
        for pod in found:
            expect("run as", pod["spec"]["securityContext"]["runAsNonRoot"], True)
        c.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "host-1", "labels": {"cocoonstack.io/vm-host": "true"}}})
        agent = wait("the agent's pod", 30, lambda: c.get("pods", "-n", "cocoon-node")["items"])[0]
        env = {e["name"]: e.get("value") for e in agent["spec"]["containers"][0]["env"]}
        expect("node name", env["VK_NODE_NAME"], "$(HOST_NODE_NAME)-cocoon")
        c.kubectl("delete", "node", "host-1")
        policies = [p["metadata"]["name"] for p in c.get("validatingadmissionpolicies")["items"]]
        expect("policies", len([p for p in policies if "cocoonstack" in p]), 31)
        expect("warnings of the type checker", [p["metadata"]["name"] for p in c.get("validatingadmissionpolicies")["items"]
                                               if p.get("status", {}).get("typeChecking", {}).get("expressionWarnings")], [])

    # --- rights -----------------------------------------------------------------------------------------------------------
    def kubelet_api(self, path):
        node = self.cluster.nodes[0]
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        token = re.search(r'token: "(.*?)"', self.cluster.kubeconfig.read_text()).group(1)
        request = urllib.request.Request(f"https://{node.subnet}.1:{node.kubelet_port}{path}",
                                         headers={"Authorization": f"Bearer {token}"})
        with urllib.request.urlopen(request, timeout=10, context=context) as answer:
            return answer.read().decode()

    def scrape_as_the_monitors(self):
        c = self.cluster
        text = helm("template", "cocoon", CHART, "-n", "cocoon-system", "--set", "registry.url=none,"
                    "monitoring.serviceMonitor.enabled=true,monitoring.podMonitor.enabled=true",
                    "--show-only=templates/monitoring.yaml", "--show-only=templates/monitoring-rbac.yaml").stdout
        objects = [each for each in yaml.safe_load_all(text) if each]
        login = json.dumps({"apiVersion": "v1", "kind": "List",
                            "items": [each for each in objects if each["kind"] in ("ServiceAccount", "Secret", "ClusterRoleBinding")]})
        c.kubectl("create", "-f", "-", input=login)
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        for kind, field, port in (("ServiceMonitor", "endpoints", c.metrics_port), ("PodMonitor", "podMetricsEndpoints", c.nodes[0].metrics_port)):
            [monitor] = [each for each in objects if each["kind"] == kind]
            [endpoint] = monitor["spec"][field]
            name, key = (endpoint["authorization"]["credentials"][part] for part in ("name", "key"))
            place = ("secret", name, "-n", monitor["metadata"]["namespace"])
            token = base64.b64decode(wait("the token", 30, lambda place=place, key=key: c.get(*place).get("data", {}).get(key))).decode()
            request = urllib.request.Request(f"{endpoint['scheme']}://127.0.0.1:{port}{endpoint['path']}",
                                             headers={"Authorization": f"Bearer {token}"})
            with urllib.request.urlopen(request, timeout=10, context=context) as answer:
                expect(f"metrics for the {kind}", b"# TYPE" in answer.read(), True)
        c.kubectl("delete", "--ignore-not-found", "-f", "-", input=login)  # a token goes with its account

    def test_main_job_with_the_charts_rights(self):
        """The policies are on: only the operator's account may make these pods."""
        c = self.cluster
        scenario = Scenario(c, say=lambda text: None, patience=int(os.environ.get("DEMO_PATIENCE", "60")))
        scenario.create()
        self.kubelet_api("/pods")
        self.scrape_as_the_monitors()
        c.kubectl("label", "node", "cocoon-node-1", "cocoonstack.io/pool-")  # the agent puts it back
        self.plugin_flows(scenario)
        scenario.scale_up()
        scenario.scale_down()
        with scenario.watch.running():
            scenario.roll_back()
        self.snapshot_rights()
        scenario.expire_snapshots()
        scenario.delete()
        wait("the agent mended its label", 60, lambda: c.get("node", "cocoon-node-1")["metadata"]["labels"].get("cocoonstack.io/pool"))

    def snapshot_rights(self):
        """Of the roles `edit` and `view`. The status says which tags the operator copies and deletes."""
        c = self.cluster
        c.kubectl("create", "rolebinding", "viewer", "--clusterrole=view", "--serviceaccount=default:viewer", "-n", "default")

        def may(account, verb, subresource=""):
            review = {"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": {
                "user": f"system:serviceaccount:default:{account}",
                "resourceAttributes": {"namespace": "default", "group": "cocoonset.cocoonstack.io", "resource": "cocoonsnapshots",
                                       "subresource": subresource, "verb": verb}}}
            return json.loads(c.kubectl("create", "-o", "json", "-f", "-", input=json.dumps(review)))["status"]["allowed"]
        wait("the viewer may list snapshots", 20, lambda: may("viewer", "list"))
        expect("the editor may create, delete and write the status, the viewer may create",
               [may("editor", "create"), may("editor", "delete"), may("editor", "patch", "status"), may("viewer", "create")],
               [True, True, False, False])

    def test_environment_with_the_charts_rights(self):
        c = self.cluster
        c.kubectl("create", "secret", "generic", "keys", "--from-literal=KEY=value")
        c.kubectl("create", "configmap", "settings", "--from-literal=COLOR=blue")
        c.apply({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet", "metadata": {"name": "reader"},
                 "spec": {"snapshotPolicy": "never",
                          "agent": {"mode": "run", "image": "ghcr.io/cocoonstack/cocoon/ubuntu:24.04",
                                    "envFrom": [{"secretRef": {"name": "keys"}}, {"configMapRef": {"name": "settings"}}]}}})
        c.kubectl("wait", "cocoonset/reader", "--for=condition=EnvironmentDelivered", "--timeout=60s")
        c.kubectl("delete", "cocoonset", "reader", "--timeout=60s")

    def egress_ca(self):
        return self.cluster.get("secret", "cocoon-egress-ca", "-n", "cocoon-node").get("data")

    def test_credentials_with_the_charts_rights(self):
        """A node writes the CA once. Neither a node nor an upgrade replaces it."""
        def refusal(*words):
            return subprocess.run(["kubectl", f"--as={AGENT}", "-n", "cocoon-node", *words, "--dry-run=server"], env=c.env,
                                  capture_output=True, text=True, check=False).stderr

        def is_patch_refused(patch):
            return "only write the first CA" in refusal("patch", "secret", "cocoon-egress-ca", "--type=merge", "-p", json.dumps(patch))
        c, replacement = self.cluster, {"stringData": {"tls.key": "x"}}
        expect("the CA before its first use", self.egress_ca(), None)
        expect("refused: a first key, a finalizer", [is_patch_refused(p) for p in (replacement, {"metadata": {"finalizers": ["a.b/c"]}})], [False, True])
        expect("creating a Secret is refused", "forbidden" in refusal("create", "secret", "generic", "other"), True)
        c.kubectl("create", "secret", "generic", "site", "--type=cocoonstack.io/egress-credential",
                  "--from-literal=domains=api.example.com", "--from-literal=value=key")
        c.apply({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet", "metadata": {"name": "caller"},
                 "spec": {"snapshotPolicy": "never", "agent": {"mode": "run", "image": "ghcr.io/cocoonstack/cocoon/ubuntu:24.04"},
                          "egress": {"domains": [{"name": "api.example.com", "credential": {"secretName": "site"}}]}}})
        ca = wait("the node has written the CA", 60, self.egress_ca, 0.5)
        c.kubectl("delete", "cocoonset", "caller", "--timeout=60s")
        for patch in (replacement, {"stringData": {"ca.crt": "x"}}, {"data": None}):
            expect(f"{patch} is refused", is_patch_refused(patch), True)
        self.helm("upgrade", "cocoon", CHART, "-n", "cocoon-system", "--reuse-values", "--no-hooks")
        expect("the upgrade has kept the CA", self.egress_ca() == ca, True)

    def test_the_notes_warn_of_e2b_without_the_firewall(self):
        notes = [self.helm("upgrade", "cocoon", CHART, "-n", "cocoon-system", "--reuse-values", "--dry-run", "--disable-openapi-validation",
                           f"--set=e2b.enabled=true,e2b.domain=sandboxes.example,node.guestNetwork.mode={mode}").stdout
                 for mode in ("Off", "Enforce")]
        expect("the warning", ["E2B sandboxes are not isolated" in text for text in notes], [True, False])

    def test_pools_with_the_charts_rights(self):
        """The finalizer makes the operator delete the set itself."""
        c, version = self.cluster, "cocoonset.cocoonstack.io/v1"
        c.apply({"apiVersion": version, "kind": "CocoonPool", "metadata": {"name": "warm"},
                 "spec": {"template": {"spec": {"agent": {"mode": "run", "image": "ghcr.io/cocoonstack/cocoon/ubuntu:24.04"}}}}})
        c.kubectl("wait", "cocoonpool/warm", "--for=condition=Ready", "--timeout=60s")
        c.apply({"apiVersion": version, "kind": "CocoonClaim", "metadata": {"name": "one", "finalizers": ["example.com/hold"]},
                 "spec": {"poolRef": {"name": "warm"}}})
        wait("the claim names its set", 60, lambda: "/claimed-set" in str(c.get("cocoonclaim", "one")["metadata"]))
        c.kubectl("scale", "cocoonpool/warm", "--replicas=0")
        c.patch("cocoonclaim", "one", {"spec": {"lifecycle": {"shutdownTime": "2020-01-01T00:00:00Z"}}})
        wait("the sets are gone", 60, lambda: not c.get("cocoonsets", "-l", "cocoonset.cocoonstack.io/pool-name")["items"])
        c.patch("cocoonclaim", "one", {"metadata": {"finalizers": None}})
        c.observe()
        c.kubectl("delete", "cocoonpool", "warm")

    def test_policies_with_the_charts_rights(self):
        c = self.cluster
        c.apply({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "audited"},
                 "spec": {"podSelector": {}, "egress": [{"to": [{"namespaceSelector": {"matchLabels": {"team": "a"}}}]}]}})
        c.apply({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet", "metadata": {"name": "audited"},
                 "spec": {"snapshotPolicy": "never", "agent": {"mode": "run", "image": "ghcr.io/cocoonstack/cocoon/ubuntu:24.04"}}})
        c.kubectl("wait", "cocoonset/audited", "--for=condition=NetworkPolicyEnforced=False", "--timeout=60s")
        self.plugin("snapshot", "audited", "audited", "--wait", admin=True)
        expect("a fork within the policy is warned of",
               "Warning" in self.plugin("fork", "audited", "forked", "--wait", admin=True).stderr, False)
        c.kubectl("delete", "cocoonset/forked", "cocoonsnapshot/audited", "--timeout=60s")
        c.kubectl("delete", "cocoonset,networkpolicy", "audited", "--timeout=60s")

    # --- the plugin, as somebody with the role `edit` --------------------------------------------------------------------
    def plugin(self, *words, check=True, complete=False, admin=False):
        env = dict(self.cluster.env, KUBECONFIG=str(self.cluster.kubeconfig if admin else self.editor), OCI_REGISTRY=self.cluster.oci_registry,
                   PATH=f"{self.cluster.build}:{REPO}/packaging/completions:{self.cluster.env['PATH']}")
        program = ["kubectl", "__complete", "cocoon"] if complete else ["kubectl", "cocoon"]
        done = subprocess.run([*program, *words], env=env, capture_output=True, text=True, timeout=120)
        done.stderr = "".join(line for line in done.stderr.splitlines(True) if "ASan doesn't fully support makecontext" not in line)
        if check and done.returncode:
            raise Mismatch(f"kubectl cocoon {' '.join(words)}: {done.returncode} {done.stderr}")
        return done

    def plugin_flows(self, scenario):
        c = self.cluster
        c.kubectl("create", "serviceaccount", "editor", "-n", "default")
        c.kubectl("create", "rolebinding", "editor", "--clusterrole=edit", "--serviceaccount=default:editor", "-n", "default")
        self.editor = c.kubeconfig_of("default", "editor")
        wait("the roles are aggregated", 20, lambda: self.plugin("status").returncode == 0)
        texts = {"running": self.plugin("status").stdout}
        expect("errors as kubectl's", self.plugin("suspend", "nothing", check=False).stderr.strip(),
               'Error from server (NotFound): cocoonsets.cocoonset.cocoonstack.io "nothing" not found')
        expect("who may not", self.plugin("status", "-n", "kube-system", check=False).returncode, 1)
        for words, want in ((("su",), "suspend"), (("suspend", ""), "demo"), (("hibernate", "demo-"), "demo-shell"),
                            (("wake", "demo", "--"), "--wait=false"), (("status", "-o", ""), "json")):
            found = self.plugin(*words, complete=True).stdout
            if want not in [line.split("\t")[0] for line in found.splitlines()]:
                raise Mismatch(f"completion of {words}: {want} is not in {found!r}")
        expect("usage", self.plugin("suspend", check=False).returncode, 2)
        expect("out of time", self.plugin("suspend", "demo", "--wait", "--timeout=1s", check=False).returncode, 3)
        done = self.plugin("suspend", "demo", "--wait", "--timeout", "120s")
        if "demo: Suspended" not in done.stderr or "suspended" not in done.stdout:
            raise Mismatch(done.stderr + done.stdout)
        expect("phase", scenario.phase(), "Suspended")
        texts["suspended"] = self.plugin("status", "demo").stdout
        texts["snapshots"] = self.plugin("snapshots", "demo").stdout
        found = json.loads(self.plugin("snapshots", "demo", "-o", "json").stdout)["snapshots"]
        expect("snapshots", sorted((s["pod"], s["tag"]) for s in found if s["tag"] not in ("base", "base-for-forks")),
               [(p, "hibernate") for p in sorted(scenario.pod_names())])
        self.plugin("wake", "demo", "--wait", "--timeout", "120s")
        scenario.check_running()  # counters go on
        self.plugin("hibernate", "demo-1", "--wait", "--timeout", "120s")
        texts["napping"] = self.plugin("status").stdout
        status = json.loads(self.plugin("status", "-o", "json").stdout)["sets"][0]
        expect("state of demo-1", [p["state"] for p in status["pods"] if p["name"] == "demo-1"], ["hibernated"])
        self.plugin("hibernate", "demo-1", "--wake", "--wait", "--timeout", "120s")
        c.kubectl("delete", "cocoonhibernation", "demo-1", "--timeout=60s")
        scenario.check_running()
        texts["busy"] = self.busy_cluster()
        self.check_document(texts)

    def busy_cluster(self):
        """Sets in many states at once: what a person sees who looks after all of them."""
        c, namespace = self.cluster, "team-a"

        def phase(name):
            return c.cocoonset(name, namespace).get("status", {}).get("phase")
        c.kubectl("create", "namespace", namespace)
        for name, spec in (("web", {"agent": {"mode": "run", "image": "ghcr.io/cocoonstack/cocoon/ubuntu:24.04", "replicas": 1}}),
                           ("parked-seat", {"hibernatePolicy": "release", "agent": {"mode": "run", "image": "ghcr.io/cocoonstack/cocoon/ubuntu:24.04"}}),
                           ("gpu-job", {"nodePool": "gpu", "agent": {"mode": "run", "image": "ghcr.io/cocoonstack/cocoon/ubuntu:24.04"}})):
            c.apply({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet",
                     "metadata": {"name": name, "namespace": namespace}, "spec": {"snapshotPolicy": "never", **spec}})
        for name in ("web", "parked-seat"):
            wait(f"{name} runs", 60, lambda name=name: phase(name) == "Running", 0.2)
        for name in ("web", "parked-seat"):
            c.patch("cocoonset", name, {"spec": {"suspend": True}}, namespace)
        for name in ("web", "parked-seat"):
            wait(f"{name} sleeps", 60, lambda name=name: phase(name) == "Suspended", 0.2)
        # A released main's phase says Suspended from the moment its pod is asked to go.
        wait("the seat of parked-seat is free", 60, lambda: not c.get("pods", "-n", namespace, "--field-selector",
                                                                     "metadata.name=parked-seat-0")["items"], 0.2)
        wait("gpu-job has no seat", 30, lambda: all(
            part in self.plugin("status", "-A", admin=True).stdout for part in ("a node: ", "cannot be scheduled")), 0.5)
        text = self.plugin("status", "-A", admin=True).stdout
        c.kubectl("delete", "cocoonset", "--all", "-n", namespace, "--timeout=60s")
        # The local copy of a released main, whose tag is gone, is kept for a day (decision 49).
        for name in c.nodes[0].snapshots():
            if name.startswith(f"vk-{namespace}-"):
                c.nodes[0].cocoon("snapshot", "rm", name)
        return text

    def check_document(self, texts):
        """test/integration/plugin_output.md shows what these commands print; ids, digests, sizes and ages are those of its own run."""
        path = REPO / "test/integration/plugin_output.md"
        document = path.read_text()
        for name, text in texts.items():
            pattern = re.compile(rf"(<!-- {name} -->\n```\n)(.*?)(```)", re.S)
            found = pattern.search(document)
            if not found:
                raise Mismatch(f"{path} has no block {name}")
            if os.environ.get("CHART_UPDATE_DOCS"):
                document = pattern.sub(lambda m, text=text: m.group(1) + text + m.group(3), document)
                continue
            have, want = ([re.sub(r"\d+[smh]\S*|sha256:\S+|\s*[\d.]+[KMG]i|\s+", " ", line).strip() for line in t.splitlines()]
                          for t in (text, found.group(2)))
            expect(f"test/integration/plugin_output.md, block {name} (CHART_UPDATE_DOCS=1 writes it anew)", want, have)
        if os.environ.get("CHART_UPDATE_DOCS"):
            path.write_text(document)

    def test_an_expired_set_is_deleted(self):
        c = self.cluster
        c.apply({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet", "metadata": {"name": "expired"},
                 "spec": {"agent": {"image": "x", "mode": "run"},
                          "lifecycle": {"shutdownTime": "2020-01-01T00:00:00Z", "shutdownPolicy": "Delete"}}})
        wait("the set is gone", 60, lambda: not c.kubectl("get", "cocoonset", "expired", "--ignore-not-found"), 0.2)

    # --- what was asked for, and what was granted --------------------------------------------------------------------------
    def requests(self):
        for line in self.audit.read_text().splitlines():
            record = json.loads(line)
            user = record["user"]["username"]
            if user in (OPERATOR, AGENT):
                yield user, record

    def test_no_request_was_denied(self):
        denied = [(user, r["verb"], r.get("requestURI")) for user, r in self.requests()
                  if r.get("annotations", {}).get("authorization.k8s.io/decision") == "forbid"
                  or r.get("responseStatus", {}).get("code") in (401, 403)]
        expect("denied requests", denied, [])

    def test_every_right_is_used(self):
        used = set()
        for user, record in self.requests():
            reference = record.get("objectRef") or {}
            sub = reference.get("subresource")
            used.add((user, reference.get("resource", "") + (f"/{sub}" if sub else ""), record["verb"]))
        granted = set()
        for user, roles in ((OPERATOR, [("clusterrole", "cocoon-operator", None), ("role", "cocoon-operator-leader", "cocoon-system"),
                                        ("role", "cocoon-host-guard", "cocoon-system"),
                                        ("role", "cocoon-operator-relocation", "cocoon-system")]),
                            (AGENT, [("clusterrole", "vk-cocoon", None), ("role", "vk-cocoon", "kube-node-lease"),
                                     ("role", "vk-cocoon", "kube-system"), ("role", "vk-cocoon-environment", "default"),
                                     ("role", "vk-cocoon-egress-ca", "cocoon-node")])):
            for kind, name, namespace in roles:
                for rule in self.cluster.get(kind, name, *(["-n", namespace] if namespace else []))["rules"]:
                    granted |= {(user, resource, verb) for resource in rule["resources"] for verb in rule["verbs"]}
        expect("requests without a right of the chart", sorted(used - granted - {(u, "", v) for u, _, v in used}), [])
        expect("rights that nothing needs", sorted(granted - used - set(UNUSED)), [])
        for user, resource, verb in sorted(granted & set(UNUSED)):
            print(f"  not used here: {user.rsplit(':', 1)[1]} {verb} {resource}: {UNUSED[user, resource, verb]}")

    def test_uninstall_keeps_sets_and_definitions(self):
        c = self.cluster
        c.apply({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet", "metadata": {"name": "kept"},
                 "spec": {"agent": {"image": "x", "mode": "run"}}})
        c.before_uninstall()
        ca = self.egress_ca()
        self.helm("uninstall", "cocoon", "-n", "cocoon-system")
        expect("the CA is kept", self.egress_ca() == ca, True)
        expect("set", c.get("cocoonset", "kept")["metadata"].get("deletionTimestamp"), None)
        expect("definitions", len([d for d in c.get("crd")["items"] if "cocoonstack" in d["metadata"]["name"]]), 5)
        expect("namespace of the agents, with users' Secrets", c.get("namespace", "cocoon-node")["status"]["phase"], "Active")
        expect("roles left", [r["metadata"]["name"] for r in c.get("clusterroles")["items"] if "cocoon" in r["metadata"]["name"]], [])
        expect("policies left", c.get("validatingadmissionpolicies")["items"], [])


TESTS = [name for name in vars(Suite) if name.startswith("test_")]
OFFLINE = TESTS[:TESTS.index("test_all_objects_are_accepted_by_the_server")]


def audit_flags(directory, users=(OPERATOR, AGENT)):
    policy = directory / "audit-policy.json"
    policy.write_text(json.dumps({
        "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"],
        "rules": [{"level": "Metadata", "users": users}, {"level": "None"}]}))
    return (f"--allow-privileged=true --audit-policy-file={policy} --audit-log-path={directory}/audit.log "
            "--enable-admission-plugins=OwnerReferencesPermissionEnforcement")


def main():
    only = sys.argv[1] if len(sys.argv) > 1 else ""
    directory = pathlib.Path(tempfile.mkdtemp(prefix="cocoon-chart-"))
    os.environ["KUBE_APISERVER_FLAGS"] = audit_flags(directory)
    cluster = ChartCluster(directory, os.environ.get("VARIANT") or "release")
    passed = failed = 0
    try:
        suite = Suite(cluster)
        names = [name for name in TESTS if only in name]
        if any(name not in OFFLINE for name in names):
            cluster.start_servers()
            cluster.kubectl("delete", "crd", "--all")  # the chart brings them
            cluster.kubectl("create", "namespace", "cocoon-system")
            cluster.kubectl("label", "namespace", "cocoon-system", "pod-security.kubernetes.io/enforce=restricted")
            suite.helm("install", "cocoon", CHART, "-n", "cocoon-system", "--set", f"registry.url={cluster.oci_registry}",
                       "--set", "node.environmentNamespaces={default}")
            cluster.start_daemons()
        for name in names:
            try:
                getattr(suite, name)()
                passed += 1
                print(f"ok   {name}", flush=True)
            except Exception as problem:
                failed += 1
                print(f"FAIL {name}: {problem}", flush=True)
                if name not in OFFLINE:
                    print(describe_failure(cluster))
    except Mismatch as problem:
        failed += 1
        print(f"FAIL set-up: {problem}\n{describe_failure(cluster)}", flush=True)
    finally:
        try:
            statuses = cluster.stop(remove=False) if cluster.operator else (
                subprocess.run([REPO / "hack/kube", "stop", directory / "kube"], check=False) and {})
            for name, status in statuses.items():
                if status:
                    failed += 1
                    print(f"FAIL {name} ended with status {status}")
        except Mismatch as problem:
            failed += 1
            print(f"FAIL end: {problem}")
        if cluster.registry:
            cluster.registry.kill()
        shutil.rmtree(directory, ignore_errors=True)
    print(f"test_chart: {passed} passed, {failed} failed")
    return 0 if failed == 0 and passed > 0 else 1


if __name__ == "__main__":
    tools()  # fetched here, where the package mirror can be reached
    enter_namespace()
    sys.exit(main())
