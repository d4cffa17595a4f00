#!/usr/bin/env python3
"""The check before an upgrade, on a real control plane whose installed objects come from the chart of 0.8.0. There is no kubelet,
so the test writes the virtual Nodes, and runs the hook's command itself, with the hook's account and files."""
import base64
import contextlib
import hashlib
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

import yaml

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from api import ApiCluster  # noqa: E402
from case_runner import choose, run_on  # noqa: E402
from cases import expect_in  # noqa: E402
from cluster import REPO, enter_namespace, wait  # noqa: E402
from imitated_registries import Anonymous, Front, Registry  # noqa: E402
from scenario import expect  # noqa: E402

SYSTEM, AGENTS, HOOK = "cocoon-system", "cocoon-node", "cocoon-apply-crds"
CHART, COMMON = REPO / "charts/cocoon", ("-n", SYSTEM, "--set=registry.url=127.0.0.1:1/snapshots")
INSTALLED = {"Deployment": f"/apis/apps/v1/namespaces/{SYSTEM}/deployments", "DaemonSet": f"/apis/apps/v1/namespaces/{AGENTS}/daemonsets",
             "Secret": f"/api/v1/namespaces/{AGENTS}/secrets"}
NAMES = {"Deployment": "cocoon-operator", "DaemonSet": "vk-cocoon", "Secret": "cocoon-host-network"}
BY_HAND = "hosts.prepare=false,node.guestNetwork.cidrs={10.90.0.0/16}"
SETS = "/apis/cocoonset.cocoonstack.io/v1/namespaces/default/cocoonsets"
POLICY = "pods.validate.cocoonstack.io"


def output_of(*words):
    return subprocess.check_output(words, cwd=REPO, text=True).strip()


class Fleet(ApiCluster):
    def set_up(self):
        self.helm, self.old = output_of("hack/kube", "helm"), self.dir / "cocoon"
        commit = output_of("hack/previous-release", "--commit", "0.8.0")
        subprocess.run(["tar", "-xC", self.dir], input=subprocess.check_output(["git", "archive", f"{commit}:charts"], cwd=REPO), check=True)
        self.kubectl("create", "namespace", SYSTEM)

    def render(self, chart, *words):
        text = output_of(self.helm, "template", "cocoon", chart, *COMMON, *words)
        return text, {(each["kind"], each["metadata"]["name"]): each
                      for each in yaml.load_all(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader)) if each}

    def uninstall(self, *kinds):
        for kind in kinds:
            self.api.call("DELETE", f"{INSTALLED[kind]}/{NAMES[kind]}")

    def install(self, *words, **node):
        """Replaces the installed objects by those of 0.8.0, and the virtual Nodes by one."""
        self.api.call("POST", "/api/v1/namespaces", {"metadata": {"name": AGENTS}})
        self.uninstall(*INSTALLED)
        objects = self.render(self.old, *words)[1]
        for kind, path in INSTALLED.items():
            if (kind, NAMES[kind]) in objects:
                self.api.must("POST", path, objects[kind, NAMES[kind]])
        self.api.must("DELETE", "/api/v1/nodes")
        self.add_node("a-cocoon", **node)

    def add_node(self, name, version="v0.8.0-g84b05be", runtime=None, is_go=False, ready="True", firewall=("True", "Audit"), labels=None):
        own = {"type": "virtual-kubelet", "cocoonstack.io/pool": "default", "node-role.kubernetes.io/cocoon-vm": "", **(labels or {})}
        if not is_go:
            own["cocoonstack.io/local-captures"] = hashlib.sha256(version.encode()).hexdigest()[:16]
        self.api.must("POST", "/api/v1/nodes", {"metadata": {"name": name, "labels": own}, "status": {
            "nodeInfo": {"kubeletVersion": version, "containerRuntimeVersion": f"cocoon://{runtime or version}"},
            "conditions": [{"type": "Ready", "status": ready}, {"type": "GuestFirewallReady", "status": firewall[0], "reason": firewall[1]}]}})

    def run_hook(self, container, files):
        folder = pathlib.Path(tempfile.mkdtemp(dir=self.dir))
        for name, text in files.items():
            (folder / name).write_text(text)
        token = self.api.must("POST", f"/api/v1/namespaces/{SYSTEM}/serviceaccounts/{HOOK}/token", {"spec": {}})["status"]["token"]
        (folder / "kubeconfig").write_text(re.sub(r'token: ".*?"', f'token: "{token}"', self.kubeconfig.read_text()))
        return subprocess.run([self.build / "cocoon-operator", *(word.replace("/crds", str(folder)) for word in container["args"])],
                              env=dict(self.env, KUBECONFIG=str(folder / "kubeconfig")), capture_output=True, text=True)

    def upgrade(self, values, *remedies):
        """Runs the hook as Argo CD does, without lookup. It and doctor must refuse with exactly these remedies."""
        text, objects = self.render(CHART, "--set=crds.upgrade=false", *([f"--set={values}"] if values else []))
        if not self.api.get(f"/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/{HOOK}"):
            self.apply(*(objects[kind, HOOK] for kind in ("ServiceAccount", "ClusterRole", "ClusterRoleBinding")))
        hook = self.run_hook(objects["Job", HOOK]["spec"]["template"]["spec"]["containers"][0], objects["ConfigMap", HOOK]["data"])
        found = re.findall(r"Remedy: (.*)", hook.stderr)
        expect(f"the hook's status and refusals with {values!r}: {hook.stderr}", (hook.returncode, hook.stderr.count("Refused: ")),
               (3 if remedies else 0, len(remedies)))
        for remedy in remedies:
            expect_in("the hook's output", remedy, hook.stderr)
        doctor = self.doctor(text)
        expect(f"doctor's status and remedies: {doctor.stderr}", (doctor.returncode, re.findall(r"Remedy: (.*)", doctor.stdout)),
               (int(bool(remedies)), found))
        return hook.stderr

    def doctor(self, manifests, *words):
        (self.dir / "next.yaml").write_bytes(manifests.encode())
        return subprocess.run([self.build / "kubectl-cocoon", "doctor", "--upgrade", self.dir / "next.yaml", *words], env=self.env,
                              capture_output=True, text=True)

    def helm_with_hook(self, *words):
        """Runs Helm and plays the kubelet for one pod of its Job. Returns Helm's status, and the pod's output."""
        pods = f"/api/v1/namespaces/{SYSTEM}/pods"
        job, rest = ("cocoon-rollback-crds", ("-n", SYSTEM)) if words[0] == "rollback" else (HOOK, (CHART, *COMMON, "--disable-openapi-validation"))
        with subprocess.Popen([self.helm, *words, *rest, "--timeout=90s"], env=self.env,
                              stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as helm:
            pod = wait("the hook's pod", 90, lambda: next(iter(
                self.api.get(f"{pods}?labelSelector=job-name%3D{job}&fieldSelector=status.phase%3DPending")["items"]), None))
            container = pod["spec"]["containers"][0]
            hook = self.run_hook(container, self.api.get(f"/api/v1/namespaces/{SYSTEM}/configmaps/{HOOK}")["data"])
            self.api.merge(f"{pods}/{pod['metadata']['name']}/status", {"status": {
                "phase": "Failed" if hook.returncode else "Succeeded",
                "containerStatuses": [{"name": container["name"], "state": {"terminated": {"exitCode": hook.returncode}}}]}})
            errors = helm.communicate()[1]
        expect(f"Helm has waited for another pod: {errors}", "deadline" in errors, False)
        return helm.returncode, hook.stdout + hook.stderr


def with_helm(fleet):
    def state():
        crd = fleet.api.get("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/cocoonsets.cocoonset.cocoonstack.io")
        return [each["metadata"]["generation"] for each in (crd, fleet.api.get(f"{INSTALLED['Deployment']}/cocoon-operator"))]

    def helm(*words):
        subprocess.run([fleet.helm, *words], env=fleet.env, check=True, stdout=subprocess.DEVNULL)
    helm("install", "cocoon", fleet.old, *COMMON, "--skip-crds", "--disable-openapi-validation", f"--set={BY_HAND}")
    fleet.add_node("a-cocoon")
    before = state()
    status, output = fleet.helm_with_hook("upgrade", "cocoon", "--reset-values")
    expect("Helm's status, and the generations after a refusal", (status, state()), (1, before))
    expect_in("the refusal", "set hosts.prepare=false", output)
    helm("uninstall", "cocoon", "-n", SYSTEM)
    status, output = fleet.helm_with_hook("install", "cocoon", "--skip-crds")
    expect("Helm's status for an installation over the Node", status, 1)
    expect_in("the refusal", "set hosts.prepare=false", output)
    status, output = fleet.helm_with_hook("upgrade", "cocoon", f"--set={BY_HAND}")
    expect(f"Helm's status after the remedy: {output}", status, 0)
    expect_in("the hook's output", "cocoonsets.cocoonset.cocoonstack.io applied", output)
    expect("Helm's status without the values", fleet.helm_with_hook("upgrade", "cocoon", "--reset-values")[0], 1)
    expect("Helm's status for a mistake", fleet.helm_with_hook("upgrade", "cocoon", f"--set={BY_HAND},clusterId=typo")[0], 0)
    status, output = fleet.helm_with_hook("rollback", "cocoon")
    expect("Helm's status for a rollback to the refused revision", status, 1)
    expect_in("the refusal", "set hosts.prepare=false", output)
    expect("the hint for a missing record", "Flux" in output, False)
    status, output = fleet.helm_with_hook("rollback", "cocoon", "2")
    expect(f"Helm's status for the rollback that undoes it: {output}", status, 0)
    helm("uninstall", "cocoon", "-n", SYSTEM)


def old_agents(fleet):
    fleet.install()
    fleet.add_node("away", version="v0.7.0", ready="Unknown")
    fleet.api.must("POST", "/api/v1/nodes", {"metadata": {"name": "other-provider", "labels": {"type": "virtual-kubelet"}},
                                             "status": {"conditions": [{"type": "Ready", "status": "True"}]}})
    fleet.upgrade("")
    fleet.add_node("go", version="v1.35.0", is_go=True)
    fleet.add_node("old", version="v0.7.0-g4c5856f")
    expect_in("the Nodes", ": go, old.\n", fleet.upgrade("", "finish the upgrade to 0.8.0"))
    fleet.install()
    fleet.api.merge(f"{INSTALLED['Deployment']}/cocoon-operator", {"metadata": {"labels": {"app.kubernetes.io/version": "0.7.0"}}})
    fleet.upgrade("", "first upgrade to 0.8.0")


def preparation_and_runtime(fleet):
    fleet.install(f"--set={BY_HAND},node.cocoonBinary=/opt/cocoon")
    fleet.upgrade("node.guestNetwork.cidrs={10.90.0.0/16}", "set hosts.prepare=false")
    fleet.upgrade(BY_HAND, "set node.cocoonBinary=/opt/cocoon")
    fleet.upgrade(f"{BY_HAND},node.cocoonBinary=/opt/cocoon")
    fleet.add_node("qemu", runtime="v0.7.0", labels={"platform.cocoonstack.io/runtime": "qemu-kvm"})
    fleet.upgrade(f"{BY_HAND},node.cocoonBinary=/opt/cocoon", "install this release's cocoon-qemu")
    fleet.install("--set=hosts.runtime=cli")
    fleet.upgrade(BY_HAND, "set hosts.prepare=true")
    fleet.upgrade("", "set hosts.runtime=cli")
    fleet.upgrade("hosts.runtime=cli")


def range_encryption_and_id(fleet):
    kept = "node.guestNetwork.cidrs={10.60.0.0/16},encryption.mode=Encrypt,clusterId=east"
    fleet.install(f"--set={kept}", labels={"cocoonstack.io/snapshot-encryption": "true"})
    fleet.api.merge(f"{INSTALLED['Secret']}/cocoon-host-network", {"data": {"nodes": base64.b64encode(b"a 192.0.2.1 10.60.4.0/22\n").decode()}})
    fleet.upgrade("", "set node.guestNetwork.cidrs={10.60.0.0/16}", "set encryption.mode=Encrypt", "set clusterId=east")
    fleet.upgrade(kept)
    fleet.upgrade(kept.replace("10.60.0.0", "10.61.0.0"), "subnet 10.60.4.0/22")
    fleet.upgrade("node.guestNetwork.cidrs={10.60.0.0/14},encryption.mode=DecryptOnly,clusterId=west,node.guestNetwork.mode=Audit")
    fleet.uninstall("Deployment", "DaemonSet")
    fleet.upgrade("", "subnet 10.60.4.0/22", "set encryption.mode as before")
    fleet.upgrade(kept)
    fleet.install("--set=encryption.mode=DecryptOnly")
    fleet.upgrade("", "set encryption.mode=DecryptOnly")
    fleet.upgrade("encryption.mode=Off")


def confirmation(output):
    [value] = set(re.findall(r"upgrade\.confirm=\S+", output))
    return value


def dropped_ranges_and_approvals(fleet):
    nodes = "hosts.nodeCIDRs={192.0.2.0/24},node.approveCertificates=true"
    fleet.install(f"--set={nodes},node.guestNetwork.allow={{10.1.2.3,a=namespace/db}},node.allowed.networks={{lab}}")
    remedies = ("node.guestNetwork.allow={10.1.2.3,a=namespace/db}", "hosts.nodeCIDRs={192.0.2.0/24}", "node.approveCertificates=true",
                "node.allowed.networks={lab}")
    confirmed = confirmation(fleet.upgrade("", *(f"set {each}" for each in remedies)))
    expect("findings after the remedies", fleet.upgrade(",".join(remedies)), "")
    expect("warnings after the confirmation", fleet.upgrade(confirmed).count("Warning: "), len(remedies))
    fleet.install("--set=hosts.podCIDRs={198.18.0.0/16}")
    fleet.upgrade(confirmed, "set hosts.podCIDRs")  # Helm has stored the value


def dropped_environment_namespaces(fleet):
    both = "node.environmentNamespaces={a,b}"
    fleet.install(f"--set={both}")
    fleet.upgrade(both)
    fleet.upgrade("", "set node.environmentNamespaces as before")
    fleet.uninstall("Deployment")
    fleet.api.must("POST", INSTALLED["Deployment"], fleet.render(CHART, f"--set={both}")[1]["Deployment", "cocoon-operator"])
    fleet.upgrade("node.environmentNamespaces={c,b,a}")
    fleet.upgrade("", f"set {both}")
    refusal = fleet.upgrade("node.environmentNamespaces={a}", f"set {both}")
    fleet.upgrade(f"node.environmentNamespaces={{a}},{confirmation(refusal)}")


@contextlib.contextmanager
def paused_set(fleet, name, **agent):
    fleet.api.must("POST", SETS, {"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet", "metadata": {"name": name},
                                  "spec": {"suspend": True, "agent": agent or {"mode": "run", "image": "a"}}})
    try:
        fleet.api.merge(f"{SETS}/{name}/status", {"status": {"guests": [{"podName": f"{name}-0", "hibernated": True}]}})
        yield
    finally:
        fleet.api.must("DELETE", f"{SETS}/{name}")


def installation_over_paused_guests(fleet):
    """Their hosts may all have been removed."""
    def events():
        text = subprocess.check_output([fleet.helm, "template", "cocoon", CHART, *COMMON, "--dry-run=server",
                                        "--disable-openapi-validation", "--take-ownership", "-s", "templates/crd-upgrade.yaml"], env=fleet.env)
        return next(each for each in yaml.safe_load_all(text) if each["kind"] == "Job")["metadata"]["annotations"]["helm.sh/hook"]
    fleet.uninstall(*INSTALLED)
    fleet.api.must("DELETE", "/api/v1/nodes")
    expect("the hook's events in an empty cluster", events(), "pre-upgrade")
    fleet.upgrade("registry.url=none")
    with paused_set(fleet, "paused"):
        expect("the hook's events", events(), "pre-install,pre-upgrade")
        refusal = fleet.upgrade("registry.url=none", "set registry.url as before")
        fleet.upgrade(f"registry.url=none,{confirmation(refusal)}")
        fleet.install("--set=registry.url=none")
        fleet.upgrade("registry.url=none")


def failover_without_a_state(fleet):
    """Only a registry that is known to be another one is refused for it."""
    url = f"registry.open=true,registry.url={fleet.oci_registry}"
    fleet.install(f"--set={url}")
    with paused_set(fleet, "lost"):
        fleet.api.merge(f"{SETS}/lost/status", {"status": {"guests": [{"podName": "lost-0", "hostLost": True}]}})
        fleet.upgrade(url)
        expect_in("the refusal", "of CocoonSet default/lost", fleet.upgrade(f"{url}/typo", "Moving to another registry"))
        fleet.uninstall(*INSTALLED)
        fleet.api.must("DELETE", "/api/v1/nodes")
        fleet.upgrade(url)


def a_tenants_image_hides_no_loss(fleet):
    """Each name is too long for a repository: one by itself, and one below registry.url."""
    fleet.install()
    with paused_set(fleet, "long", mode="clone", image="a" * 253), paused_set(fleet, "longer", mode="clone", image="b" * 300):
        fleet.upgrade("")
        refusal = fleet.upgrade(f"registry.open=true,registry.url={fleet.oci_registry}/typo", "Moving to another registry")
        expect_in("the refusal", ":hibernate of CocoonSet default/longer", refusal)
        expect("the longer name is quoted", "b" * 20 in refusal, False)


def a_second_copy_after_the_move(fleet):
    """It would replace newer snapshots. Without the refusal, the script would run CATALOG."""
    fleet.install("--set=registry.url=http://127.0.0.1:2/new/")
    for new, output in (("127.0.0.1:2/new", "already uses"), ("127.0.0.1:2/newer", "the catalog")):
        done = subprocess.run([REPO / "examples/scripts/copy-registry.sh"], capture_output=True, text=True,
                              env=dict(fleet.env, OLD="127.0.0.1:1/old", NEW=new, CATALOG="echo the catalog >&2; false"))
        expect(f"the script's status and output: {done.stderr}", (done.returncode, output in done.stderr), (1, True))


def stored_snapshots(fleet):
    """test_manual.py has real guests, and moves them."""
    old, typo = (f"registry.open=true,registry.url={url}" for url in (fleet.oci_registry, f"{fleet.oci_registry}/typo"))
    fleet.install(f"--set={old}")
    fleet.upgrade(typo)
    with paused_set(fleet, "paused"), contextlib.ExitStack() as cleanup:
        cleanup.callback(fleet.api.call, "DELETE", f"/api/v1/namespaces/{SYSTEM}/secrets/sh.helm.release.v1.cocoon.v1")
        refusal = fleet.upgrade(typo, f"set registry.url={fleet.oci_registry},")
        expect_in("the refusal", ":hibernate of CocoonSet default/paused", refusal)
        fleet.upgrade(f"{typo},{confirmation(refusal)}")
        fleet.upgrade(f"registry.url=none,{confirmation(refusal)}", "Moving to another registry")
        fleet.upgrade(old.replace("url=", "url=http://") + "/")
        expect_in("the refusal", "could not be read", fleet.upgrade("registry.url=127.0.0.1:1", "doctor --upgrade"))
        fleet.api.must("POST", f"/api/v1/namespaces/{SYSTEM}/secrets", {
            "metadata": {"name": "sh.helm.release.v1.cocoon.v1", "labels": {"status": "superseded"}}})
        objects = fleet.render(CHART, f"--set=crds.upgrade=false,{typo}")[1]
        hook = fleet.run_hook(objects["Job", "cocoon-rollback-crds"]["spec"]["template"]["spec"]["containers"][0], objects["ConfigMap", HOOK]["data"])
        expect(f"the status of a rollback to that address: {hook.stderr}", (hook.returncode, "--no-hooks" in hook.stderr), (3, True))
        expect_in("the remedy, since a rollback takes no values", "helm upgrade", hook.stderr)


def enforcement(fleet):
    fleet.install(f"--set={BY_HAND},node.guestNetwork.mode=Off", firewall=("False", "Off"))
    fleet.upgrade(BY_HAND, "lack GuestFirewallReady: a-cocoon")
    fleet.upgrade(f"{BY_HAND},node.guestNetwork.mode=Audit")


def emulation(fleet):
    fleet.install(f"--set={BY_HAND}")
    fleet.api.must("POST", "/api/v1/nodes", {"metadata": {"name": "a"}})
    fleet.api.merge("/api/v1/nodes/a-cocoon", {"metadata": {"annotations": {"cocoonstack.io/host-node": "a"}}})
    fleet.api.must("PATCH", "/api/v1/nodes/a-cocoon/status", {"status": {"conditions": [
        {"type": "VMHostReady", "status": "True", "reason": "Emulated"}]}}, "application/strategic-merge-patch+json")
    fleet.upgrade(BY_HAND, "kubectl label node HOST cocoonstack.io/allow-emulation=true")
    fleet.kubectl("label", "node", "a", "cocoonstack.io/allow-emulation=true")
    fleet.upgrade(BY_HAND)


def registry_access(fleet):
    subprocess.run(["ip", "address", "add", "10.77.0.1", "dev", "lo"], check=True)
    front = Front(fleet, None)
    front.registry, url = Anonymous(front), f"10.77.0.1:{front.server_port}/snapshots"
    seen, handle = [], front.registry.handle
    front.registry.handle = lambda request: seen.append((request.path, request.headers.get("Authorization"))) or handle(request)
    fleet.install()
    fleet.upgrade(f"registry.url={url}", f"set registry.url=http://{url}")
    expect("requests in plain HTTP after HTTPS has failed", set(seen), {("/v2/", None)})
    fleet.upgrade(f"registry.url=http://{url}", "registry.open=true")
    fleet.upgrade(f"registry.url=http://{url},registry.open=true")
    fleet.upgrade(f"registry.url=http://{url},encryption.mode=Encrypt", "registry.open=true")
    front.registry = Registry(front)
    fleet.upgrade(f"registry.url=http://{url}")
    front.registry = Anonymous(front)
    fleet.uninstall("Deployment")
    fleet.api.must("POST", INSTALLED["Deployment"], fleet.render(CHART, f"--set=registry.url=http://{url}")[1]["Deployment", "cocoon-operator"])
    fleet.upgrade(f"registry.url=http://{url},registry.existingSecret=login")  # new guests are refused already
    encrypted = f"registry.url=http://{url},encryption.mode=Encrypt"
    fleet.install(f"--set={encrypted}")
    fleet.upgrade(encrypted, "registry.open=true")


def exempt_namespaces(fleet):
    def add_pod(namespace, name, **spec):
        wait("the pod", 30, lambda: fleet.api.call("POST", f"/api/v1/namespaces/{namespace}/pods", {
            "metadata": {"name": name}, "spec": {"containers": [{"name": "a", "image": "a"}], **spec}})[0] == 201)

    def exempt(policy):
        return set(policy["spec"]["matchConstraints"]["namespaceSelector"]["matchExpressions"][0]["values"])
    old, new = (fleet.render(chart)[1]["ValidatingAdmissionPolicy", POLICY] for chart in (fleet.old, CHART))
    expect("the default", exempt(new), {"kube-system", "kube-node-lease", "kube-public", SYSTEM, AGENTS})
    fleet.install()
    fleet.apply(old)
    try:
        for namespace in ("cert-manager", "sandbox-system"):
            fleet.kubectl("create", "namespace", namespace)
        expect("findings about empty namespaces", fleet.upgrade(""), "")
        add_pod("cert-manager", "ordinary")
        expect_in("the warning", "Warning: namespace cert-manager would no longer be exempt", fleet.upgrade(""))
        add_pod("sandbox-system", "by-hand", tolerations=[{"key": "virtual-kubelet.io/provider", "operator": "Exists"}])
        fleet.upgrade("", "set admission.excludedNamespaces={sandbox-system}")
        fleet.upgrade("admission.excludedNamespaces={sandbox-system}")
        text = fleet.render(CHART, "--set-json=admission.excludedNamespaces=[]")[0]
        expect("doctor's status after the other remedy", fleet.doctor(text).returncode, 0)
    finally:
        fleet.kubectl("delete", "validatingadmissionpolicy", POLICY)


def rollback_without_a_record(fleet):
    """Flux may keep Helm's records in another namespace."""
    fleet.install("--set=encryption.mode=Encrypt")
    expect("the hint in an upgrade", "Flux" in fleet.upgrade("", "set encryption.mode=Encrypt"), False)
    objects = fleet.render(CHART, "--set=crds.upgrade=false")[1]
    hook = fleet.run_hook(objects["Job", "cocoon-rollback-crds"]["spec"]["template"]["spec"]["containers"][0], objects["ConfigMap", HOOK]["data"])
    expect(f"the status of the rollback's hook: {hook.stderr}", hook.returncode, 3)
    expect_in("the hint", "storageNamespace", hook.stderr)


def tenants_and_rights(fleet):
    fleet.install()
    fleet.api.must("POST", "/api/v1/namespaces/default/secrets", {"metadata": {"name": "cocoon-host-network"}})
    fleet.upgrade("")
    for verb, resource, name in (("get", "secrets", "cocoon-registry"), ("list", "secrets", ""), ("patch", "nodes", "a-cocoon"),
                                 ("create", "customresourcedefinitions", "")):
        review = fleet.api.must("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", {"spec": {
            "user": f"system:serviceaccount:{SYSTEM}:{HOOK}",
            "resourceAttributes": {"verb": verb, "resource": resource, "name": name, "namespace": AGENTS,
                                   "group": "apiextensions.k8s.io" if verb == "create" else ""}}})
        expect(f"with crds.upgrade=false, the hook may {verb} {resource}", review["status"]["allowed"], False)
    text = fleet.render(CHART, "--include-crds")[0]
    expect("doctor's status for a file that was saved on Windows", fleet.doctor("\ufeff" + text.replace("\n", "\r\n")).returncode, 0)
    report = json.loads(fleet.doctor(text, "--as=jane", "-ojson").stdout)
    expect("a check without the rights", (report["healthy"], "not checked" in report["checks"][0]["message"]), (False, True))
    expect_in("manifests without hooks", "without --no-hooks", fleet.doctor(fleet.render(CHART, "--no-hooks")[0]).stderr)


def main():
    chosen = choose([with_helm, old_agents, preparation_and_runtime, range_encryption_and_id, dropped_ranges_and_approvals,
                     dropped_environment_namespaces, installation_over_paused_guests, a_tenants_image_hides_no_loss,
                     a_second_copy_after_the_move, stored_snapshots, enforcement, emulation, registry_access, exempt_namespaces,
                     failover_without_a_state, rollback_without_a_record, tenants_and_rights])
    enter_namespace()
    os.environ["KUBE_APISERVER_FLAGS"] = "--allow-privileged=true"
    os.environ["KUBE_CONTROLLER_FLAGS"] = "--controllers=*,-node-lifecycle-controller"  # no kubelet keeps the Nodes Ready
    fleet = Fleet(tempfile.mkdtemp(prefix="cocoon-upgrade-"), os.environ.get("VARIANT") or "release")
    return run_on(fleet, chosen, lambda _: fleet.set_up() or fleet)


if __name__ == "__main__":
    sys.exit(main())
