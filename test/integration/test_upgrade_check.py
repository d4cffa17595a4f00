#!/usr/bin/env python3
"""The check before an upgrade, on a real control plane whose installed objects come from the chart of 0.7.0. There is no kubelet,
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
from case_runner import Results, choose  # noqa: E402
from cases import expect_in  # noqa: E402
from cluster import REPO, enter_namespace, wait  # noqa: E402
from imitated_registries import Anonymous, Front, Registry  # noqa: E402
from oci_layout import entry, tar_of, write_layout  # noqa: E402
from private_registry import PrivateRegistry  # noqa: E402
from scenario import expect  # noqa: E402

SYSTEM, AGENTS, HOOK = "cocoon-system", "cocoon-node", "cocoon-apply-crds"
CHART, COMMON = REPO / "charts/cocoon", ("-n", SYSTEM, "--set=registry.url=127.0.0.1:1/snapshots")
INSTALLED = {"Deployment": f"/apis/apps/v1/namespaces/{SYSTEM}/deployments", "DaemonSet": f"/apis/apps/v1/namespaces/{AGENTS}/daemonsets",
             "Secret": f"/api/v1/namespaces/{AGENTS}/secrets"}
NAMES = {"Deployment": "cocoon-operator", "DaemonSet": "vk-cocoon", "Secret": "cocoon-host-network"}
GROUP = "cocoonset.cocoonstack.io/v1"
BY_HAND = "hosts.prepare=false,node.guestNetwork.cidrs={10.90.0.0/16}"

RANGES = "10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10"
KEEP_RANGES = f"--set=node.guestNetwork.allow={{{RANGES}}}"


def output_of(*words):
    return subprocess.check_output(words, cwd=REPO, text=True).strip()


class Fleet(ApiCluster):
    def set_up(self):
        self.helm, self.old = output_of("hack/kube", "helm"), self.dir / "cocoon"
        commit = output_of("hack/previous-release", "--commit", "0.7.0")
        subprocess.run(["tar", "-xC", self.dir], input=subprocess.check_output(["git", "archive", f"{commit}:charts"], cwd=REPO), check=True)
        self.recommended = f"-f{self.old}/profiles/recommended.yaml"
        self.kubectl("create", "namespace", SYSTEM)

    def render(self, chart, *words):
        text = output_of(self.helm, "template", "cocoon", chart, *COMMON, *words)
        return text, {(each["kind"], each["metadata"]["name"]): each
                      for each in yaml.load_all(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader)) if each}

    def uninstall(self, *kinds):
        for kind in kinds:
            self.api.call("DELETE", f"{INSTALLED[kind]}/{NAMES[kind]}")

    def install(self, *words, **node):
        """Replaces the installed objects by those of 0.7.0, and the virtual Nodes by one."""
        self.api.call("POST", "/api/v1/namespaces", {"metadata": {"name": AGENTS}})
        self.uninstall(*INSTALLED)
        objects = self.render(self.old, *words)[1]
        for kind, path in INSTALLED.items():
            if (kind, NAMES[kind]) in objects:
                self.api.must("POST", path, objects[kind, NAMES[kind]])
        self.api.must("DELETE", "/api/v1/nodes")
        self.add_node("a-cocoon", **node)

    def add_node(self, name, version="v0.7.0-g4c5856f", is_go=False, ready="True", firewall=("True", "Audit"), labels=None):
        own = {"type": "virtual-kubelet", "cocoonstack.io/pool": "default", "node-role.kubernetes.io/cocoon-vm": "", **(labels or {})}
        if not is_go:
            own["cocoonstack.io/local-captures"] = hashlib.sha256(version.encode()).hexdigest()[:16]
        self.api.must("POST", "/api/v1/nodes", {"metadata": {"name": name, "labels": own}, "status": {
            "nodeInfo": {"kubeletVersion": version, "containerRuntimeVersion": f"cocoon://{version}"},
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
        text, objects = self.render(CHART, "--set=crds.upgrade=false", KEEP_RANGES, *([f"--set={values}"] if values else []))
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
        job, rest = ("cocoon-rollback-crds", ("-n", SYSTEM)) if words[0] == "rollback" else (HOOK, (CHART, *COMMON, KEEP_RANGES, "--disable-openapi-validation"))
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
    helm("install", "cocoon", fleet.old, *COMMON, "--skip-crds", "--disable-openapi-validation", "--set=admission.policies=off")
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
    status, output = fleet.helm_with_hook("rollback", "cocoon", "2")
    expect(f"Helm's status for the rollback that undoes it: {output}", status, 0)
    helm("uninstall", "cocoon", "-n", SYSTEM)


def old_agents(fleet):
    fleet.install(fleet.recommended, "--set=hosts.runtime=qemu")
    fleet.add_node("away", version="v0.6.0", ready="Unknown")
    fleet.api.must("POST", "/api/v1/nodes", {"metadata": {"name": "other-provider", "labels": {"type": "virtual-kubelet"}},
                                             "status": {"conditions": [{"type": "Ready", "status": "True"}]}})
    fleet.upgrade("")
    fleet.add_node("go", version="v1.35.0", is_go=True)
    fleet.add_node("old", version="v0.6.0-g1301802")
    expect_in("the Nodes", ": go, old.\n", fleet.upgrade("", "finish the upgrade to 0.7.0"))


def preparation_and_runtime(fleet):
    fleet.install("--set=node.cocoonBinary=/opt/cocoon")
    fleet.upgrade("", "set hosts.prepare=false")
    fleet.upgrade(BY_HAND, "set node.cocoonBinary=/opt/cocoon")
    fleet.upgrade(f"{BY_HAND},node.cocoonBinary=/opt/cocoon")
    fleet.add_node("qemu", labels={"platform.cocoonstack.io/runtime": "qemu-kvm"})
    fleet.upgrade(f"{BY_HAND},node.cocoonBinary=/opt/cocoon", "install this release's cocoon-qemu")
    fleet.install(fleet.recommended)
    fleet.upgrade(BY_HAND, "set hosts.prepare=true")
    fleet.upgrade("", "set hosts.runtime=cli")
    fleet.upgrade("hosts.runtime=cli")


def range_encryption_and_id(fleet):
    kept = "node.guestNetwork.cidrs={10.60.0.0/16},encryption.mode=Encrypt,clusterId=east"
    fleet.install(fleet.recommended, f"--set=hosts.runtime=qemu,{kept}", labels={"cocoonstack.io/snapshot-encryption": "true"})
    fleet.api.merge(f"{INSTALLED['Secret']}/cocoon-host-network", {"data": {"nodes": base64.b64encode(b"a 192.0.2.1 10.60.4.0/22\n").decode()}})
    fleet.upgrade("", "set node.guestNetwork.cidrs={10.60.0.0/16}", "set encryption.mode=Encrypt", "set clusterId=east")
    fleet.upgrade(kept)
    fleet.upgrade(kept.replace("10.60.0.0", "10.61.0.0"), "subnet 10.60.4.0/22")
    fleet.upgrade("node.guestNetwork.cidrs={10.60.0.0/14},encryption.mode=DecryptOnly,clusterId=west,node.guestNetwork.mode=Audit")
    fleet.uninstall("Deployment", "DaemonSet")
    fleet.upgrade("", "subnet 10.60.4.0/22", "set encryption.mode as before")
    fleet.upgrade(kept)
    fleet.install(fleet.recommended, "--set=hosts.runtime=qemu,encryption.mode=DecryptOnly")
    fleet.upgrade("", "set encryption.mode=DecryptOnly")
    fleet.upgrade("encryption.mode=Off")


def enforcement(fleet):
    fleet.install("--set=node.guestNetwork.mode=Off", firewall=("False", "Off"))
    fleet.upgrade(BY_HAND, "lack GuestFirewallReady: a-cocoon")
    fleet.upgrade(f"{BY_HAND},node.guestNetwork.mode=Audit")


def emulation(fleet):
    fleet.install()
    fleet.api.must("POST", "/api/v1/nodes", {"metadata": {"name": "a"}})
    fleet.api.merge("/api/v1/nodes/a-cocoon", {"metadata": {"annotations": {
        "cocoonstack.io/host-node": "a", "cocoonstack.io/host-node-agent": "v0.7.0-g4c5856f"}}})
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
    fleet.install(fleet.recommended, "--set=hosts.runtime=qemu")
    fleet.upgrade(f"registry.url={url}", f"set registry.url=http://{url}")
    expect("requests in plain HTTP after HTTPS has failed", set(seen), {("/v2/", None)})
    fleet.upgrade(f"registry.url=http://{url}", "registry.open=true")
    fleet.upgrade(f"registry.url=http://{url},registry.open=true")
    fleet.upgrade(f"registry.url=http://{url},encryption.mode=Encrypt")
    front.registry = Registry(front)
    fleet.upgrade(f"registry.url=http://{url}")
    front.registry = Anonymous(front)
    fleet.uninstall("Deployment")
    fleet.api.must("POST", INSTALLED["Deployment"], fleet.render(CHART, f"--set=registry.url=http://{url}")[1]["Deployment", "cocoon-operator"])
    fleet.upgrade(f"registry.url=http://{url},registry.existingSecret=login")  # new guests are refused already


def new_limits(fleet):
    def create(namespace, name, agent, kind="CocoonSet", **spec):
        fleet.api.call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
        spec["agent"] = {"mode": "run", **agent}
        fleet.api.must("POST", f"/apis/{GROUP}/namespaces/{namespace}/{kind.lower()}s", {
            "apiVersion": GROUP, "kind": kind, "metadata": {"name": name},
            "spec": spec if kind == "CocoonSet" else {"replicas": 0, "template": {"spec": spec}}})

    subprocess.run(["ip", "address", "add", "10.77.0.2", "dev", "lo"], check=True)
    with contextlib.ExitStack() as stack:
        own, other = PrivateRegistry(fleet, stack), PrivateRegistry(fleet, stack, "10.77.0.2")
        layout = write_layout(fleet.dir / "layout", [tar_of([entry("file")])])
        for registry, name in ((own, "c/app:1"), (own, "c/namespaces/a/mine:1"), (other, "team/tool:1")):
            registry.push(layout, name)
        fleet.env["DOCKER_AUTH_CONFIG"] = json.dumps({"auths": own.auths | other.auths})
        stack.callback(fleet.env.pop, "DOCKER_AUTH_CONFIG")
        stack.callback(fleet.kubectl, "delete", "cocoonsets,cocoonpools", "--all", "-A")
        create("a", "listed", {"image": "app:1", "network": "lab"}, toolboxes=[
            {"name": "box", "mode": "static", "staticIP": "192.0.2.7", "staticVMID": "x"}, {"name": "tool", "image": f"{other.host}/team/tool:1"}])
        create("b", "pool", {"image": f"{own.host}/c/app:1", "network": "cocoon-guests"}, "CocoonPool")
        create("a", "own", {"image": "mine:1"})
        for number, image in enumerate(("namespaces/a/mine:1", f"{other.host}/team", f"{own.host}/c/absent", "x}; rm -rf /")):
            create("c", f"hostile{number}", {"image": image, "network": "x},other=$(id)"})
        values = f"registry.url={own.host}/c"
        fleet.install(fleet.recommended, f"--set=hosts.runtime=qemu,{values}")
        images = f"b={own.host}/c/app,a={own.host}/c/app"
        remedies = ["node.allowed.staticIPs={a=192.0.2.7}", "node.allowed.networks={a=lab}", f"node.allowed.imageRegistries={{{images}}}"]
        fleet.upgrade(values, *remedies, f"only in plain HTTP: {other.host}")
        log = (other.dir / "log").read_text()
        expect("requests with the login, apart from the push", [line for line in log.splitlines() if "auth.user.name" in line and "skopeo" not in line], [])
        remedies[2] = f"node.allowed.imageRegistries={{{images},a=http://{other.host}/team/tool}}"
        fleet.upgrade(",".join([values, *remedies]))
        fleet.upgrade(f"{values},node.allowed.staticIPs={{192.0.2.0/24}},node.allowed.networks={{b=lab}},"
                      f"node.allowed.imageRegistries={{{own.host},z=http://{other.host}}}",
                      "networks={b=lab,a=lab}", f"{other.host},a={other.host}/team/tool}}")
        fleet.upgrade(f"{values},upgrade.acceptNewLimits=true")
        fleet.env["DOCKER_AUTH_CONFIG"] = "{}"
        doctor = fleet.doctor(fleet.render(CHART, KEEP_RANGES, f"--set={values},{remedies[0]},{remedies[1]}",
                                           f"--set=node.allowed.imageRegistries={{z=http://{other.host}}}")[0])
        expect_in("the images of which doctor knows nothing", f"a {other.host}/team/tool:1", doctor.stdout)
        expect("doctor without a login", (doctor.returncode, "had no login" in doctor.stdout), (0, True))
        fleet.uninstall("DaemonSet")
        fleet.api.must("POST", INSTALLED["DaemonSet"], fleet.render(CHART, f"--set={values}")[1]["DaemonSet", "vk-cocoon"])
        fleet.upgrade(values)  # a later upgrade
    allow = "node.guestNetwork.allow={192.0.2.0/24:53"
    fleet.install(fleet.recommended, f"--set=hosts.runtime=qemu,{allow}}}")
    fleet.upgrade(f"{allow},{RANGES}}}", "add `hosts[:PORT]`")
    fleet.upgrade(f"{allow},{RANGES},192.0.2.1:53}}")


def baseline(fleet):
    fleet.install(fleet.recommended, "--set=hosts.runtime=qemu")
    fleet.upgrade("node.guestNetwork.allow={10.20.0.5:5432}", f"set node.guestNetwork.allow={{10.20.0.5:5432,{RANGES}}}")
    fleet.upgrade("node.guestNetwork.allow=null", f"set node.guestNetwork.allow={{{RANGES}}}")
    fleet.upgrade("node.guestNetwork.allow=null,upgrade.acceptNewLimits=true")
    fleet.upgrade("node.guestNetwork.allow=null,node.guestNetwork.mode=Audit")
    expect_in("the warning", "write a NetworkPolicy", fleet.upgrade(""))


def tenants_and_rights(fleet):
    fleet.install(fleet.recommended, "--set=hosts.runtime=qemu")
    fleet.api.must("POST", "/api/v1/namespaces/default/secrets", {"metadata": {"name": "cocoon-host-network"}})
    fleet.upgrade("")
    for verb, resource, name in (("get", "secrets", "cocoon-registry"), ("list", "secrets", ""), ("patch", "nodes", "a-cocoon"),
                                 ("create", "customresourcedefinitions", "")):
        review = fleet.api.must("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", {"spec": {
            "user": f"system:serviceaccount:{SYSTEM}:{HOOK}",
            "resourceAttributes": {"verb": verb, "resource": resource, "name": name, "namespace": AGENTS,
                                   "group": "apiextensions.k8s.io" if verb == "create" else ""}}})
        expect(f"with crds.upgrade=false, the hook may {verb} {resource}", review["status"]["allowed"], False)
    text = fleet.render(CHART, KEEP_RANGES, "--include-crds")[0]
    expect("doctor's status for a file that was saved on Windows", fleet.doctor("\ufeff" + text.replace("\n", "\r\n")).returncode, 0)
    report = json.loads(fleet.doctor(text, "--as=jane", "-ojson").stdout)
    expect("a check without the rights", (report["healthy"], "not checked" in report["checks"][0]["message"]), (False, True))
    expect_in("manifests without hooks", "without --no-hooks", fleet.doctor(fleet.render(CHART, "--no-hooks")[0]).stderr)


def main():
    chosen = choose([with_helm, old_agents, preparation_and_runtime, range_encryption_and_id, enforcement, emulation, registry_access,
                     new_limits, baseline, tenants_and_rights])
    enter_namespace()
    os.environ["KUBE_APISERVER_FLAGS"] = "--allow-privileged=true"
    os.environ["KUBE_CONTROLLER_FLAGS"] = "--controllers=*,-node-lifecycle-controller"  # no kubelet keeps the Nodes Ready
    fleet, results = Fleet(tempfile.mkdtemp(prefix="cocoon-upgrade-"), os.environ.get("VARIANT") or "release"), Results()
    try:
        fleet.start_servers()
        fleet.set_up()
        for case in chosen:
            results.run(case, fleet)
    finally:
        results.check_exits(fleet.stop())
    return results.finish()


if __name__ == "__main__":
    sys.exit(main())
