#!/usr/bin/env python3
"""Edits of a set, admission and everyday mishaps on real servers: only an edit that names another guest replaces one, and a loss is
reported. Words on the command line choose cases."""
import base64
import contextlib
import http.server
import json
import pathlib
import ssl
import subprocess
import sys
import threading
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, VM, all_roles, cocoonset, cocoonsnapshot, expect, expect_in, run_suite  # noqa: E402
from cluster import IMAGE, enter_namespace, wait  # noqa: E402
from host import write_conflists  # noqa: E402
from kubelet_suite import Certificates  # noqa: E402
from real_guests import kubelet_access  # noqa: E402


class LowerCpuRequest(http.server.BaseHTTPRequestHandler):
    """A mutating webhook, as a vertical autoscaler has one."""

    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        resources = review["request"]["object"]["spec"]["containers"][0].get("resources", {})
        patch = [{"op": "add", "path": "/spec/containers/0/resources",
                  "value": {**resources, "requests": {**resources.get("requests", {}), "cpu": "250m"}}}]
        review["response"] = {"uid": review.pop("request")["uid"], "allowed": True, "patchType": "JSONPatch",
                              "patch": base64.b64encode(json.dumps(patch).encode()).decode()}
        body = json.dumps(review).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def webhook(case):
    """In force for the pods of the case's namespace."""
    certificates = Certificates(case.cluster.dir / "webhook")
    certificates.serving("webhook", "webhook", "127.0.0.1", authority="ca")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificates.path("webhook.crt"), certificates.path("webhook.key"))
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), LowerCpuRequest) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            case.apply({"apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration",
                        "metadata": {"name": "lower-cpu-request"},
                        "webhooks": [{
                            "name": "cpu.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None",
                            "timeoutSeconds": 30,
                            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": case.namespace}},
                            "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
                            "clientConfig": {
                                "url": f"https://127.0.0.1:{server.server_port}/",
                                "caBundle": base64.b64encode(pathlib.Path(certificates.path("ca.crt")).read_bytes()).decode()}}]})
            wait("the webhook is called", PATIENCE, lambda: "250m" in str(try_plain_pod(case)[1]))
            yield
        finally:
            server.shutdown()


def try_plain_pod(case):
    return case.api.call("POST", f"{case.core}/pods?dryRun=All",
                         {"metadata": {"name": "plain"}, "spec": {"containers": [{"name": "plain", "image": IMAGE}]}})


def pods_created(case, name):
    return len({pod["metadata"]["uid"] for pod in case.pod_history.versions(name)})


def edit_in_place(case, where=lambda pod: True, **spec):
    """The edit reaches every pod and replaces none."""
    uids = case.uids()
    case.edit(**spec)
    generation = str(case.cocoonset()["metadata"]["generation"])
    case.await_running(where=lambda pod: pod["metadata"]["annotations"][SET + "generation"] == generation and where(pod))
    expect("pods", case.uids(), uids)


def is_toolbox(pod):
    return pod["metadata"]["labels"][SET + "role"] == "toolbox"


def mutating_admission(case):
    case.add_node()
    agent = {"resources": {"requests": {"cpu": "1"}, "limits": {"cpu": "1", "memory": "1Gi"}}}
    guests = case.start(cocoonset(agent=agent, hibernatePolicy="release"))
    case.suspend()
    with webhook(case):
        case.edit(suspend=False)
        case.await_running(where=lambda pod: pod["spec"]["containers"][0]["resources"]["requests"]["cpu"] == "250m")
        edit_in_place(case, snapshotPolicy="main-only")
    case.expect_kept(guests)
    expect("pods before and after the resume", pods_created(case, "demo-0"), 2)


def restricted_namespace(case):
    case.add_node()
    case.kubectl("label", "namespace", case.namespace, "pod-security.kubernetes.io/enforce=restricted")
    wait("Pod Security refuses a plain pod", PATIENCE, lambda: "PodSecurity" in try_plain_pod(case)[1].get("message", ""))
    expect("guests", sorted(case.start(all_roles())), ["demo-0", "demo-1", "demo-shell"])


def snapshot_policy(case):
    case.add_node()
    guests = case.start(all_roles())
    edit_in_place(case, snapshotPolicy="always")
    case.expect_kept(guests)
    case.delete()
    expect("guests that the new policy saved", [pod for pod in guests if case.snapshot_digest(pod, "latest")], list(guests))


def same_quantity(case):
    node = case.add_node()
    guests = case.start(cocoonset(replicas=1, agent={"storage": "20Gi", "resources": {"limits": {"cpu": "1", "memory": "1Gi"}}}))
    edit_in_place(case, agent={"storage": "21474836480", "resources": {"limits": {"cpu": "1000m", "memory": "1024Mi"}}})
    case.expect_kept(guests)
    expect("hibernations", node.calls("vm.hibernate"), 0)


def pod_metadata(case):
    def has(labels, annotations):
        return lambda pod: all({key: value for key, value in pod["metadata"][field].items() if key.startswith("example.com/")} == wanted
                               for field, wanted in (("labels", labels), ("annotations", annotations)))
    case.add_node()
    guests = case.start(all_roles())
    team, note = {"example.com/team": "blue"}, {"example.com/note": "for the cost report"}
    edit_in_place(case, has(team, note), podMetadata={"labels": team, "annotations": note})
    edit_in_place(case, has(team, {}), podMetadata={"annotations": None})
    case.expect_kept(guests)

    case.edit(agent={"replicas": 0}, toolboxes=[], hibernatePolicy="release")
    wait("one pod is left", PATIENCE, lambda: len(case.pods()) == 1, 0.2)
    case.suspend()
    case.edit(suspend=False)
    case.await_running(where=has(team, {}))
    case.expect_kept({"demo-0": guests["demo-0"]})


def carry_agents_over(case, agent, where):
    """For a field that toolboxes do not have."""
    case.add_node()
    guests = case.start(all_roles())
    case.edit(agent=agent)
    case.await_running(where=lambda pod: is_toolbox(pod) or where(pod))
    case.expect_kept(guests)
    expect("pods created", {pod: pods_created(case, pod) for pod in guests}, {"demo-0": 2, "demo-1": 2, "demo-shell": 1})


def service_account(case):
    case.kubectl("create", "serviceaccount", "builder")
    carry_agents_over(case, {"serviceAccountName": "builder"}, lambda pod: pod["spec"]["serviceAccountName"] == "builder")


def env_from(case):
    case.kubectl("create", "configmap", "settings", "--from-literal=COLOR=blue")
    sources = [{"configMapRef": {"name": "settings"}}]
    carry_agents_over(case, {"envFrom": sources}, lambda pod: pod["spec"]["containers"][0].get("envFrom") == sources)


def node_pool(case):
    source, target = case.add_node(), case.add_node(VK_NODE_POOL="another-pool")
    guests = case.start(all_roles())
    case.edit(nodePool="another-pool")
    case.await_running_on(target)
    case.expect_kept(guests)
    expect("VMs in the old pool", source.vms(), {})


def snapshot_deleted_in_registry(case):
    node = case.add_node()
    case.start(cocoonset(hibernatePolicy="release"))
    case.suspend()
    repository = f"{case.cluster.oci_registry.split('/', 1)[1]}/{case.vm_name()}"
    urllib.request.urlopen(urllib.request.Request(
        f"{case.cluster.registry_url}/v2/{repository}/manifests/{case.snapshot_digest()}", method="DELETE"), timeout=60).close()
    case.watch.ignore(case.vm_name())
    case.edit(suspend=False)
    expect_in("message of the loss", node.name, case.await_loss("demo-0", "SnapshotGone")["message"])
    expect_in("Warning", node.name, case.await_warning("GuestStateLost"))


def force_pull(case):
    builder, user = case.add_node(), case.add_node()

    def publish_template():
        """Returns its boot id, which its clones have too."""
        boot_id = case.start(cocoonset("template", snapshotPolicy="always", nodeName=builder.name))["template-0"]
        case.delete(name="template")
        case.watch.forget(case.vm_name("template-0"))
        return boot_id

    def clone(name, **agent):
        agent.update(mode="clone", image=case.vm_name("template-0"))
        return case.start(cocoonset(name, nodeName=user.name, agent=agent))[f"{name}-0"]

    old = publish_template()
    expect("the first clone", clone("first"), old)
    new = publish_template()
    expect("the templates differ", new != old, True)
    expect("a clone of a guest's tag without forcePull", clone("unforced"), new)
    expect("a clone with forcePull", clone("forced", forcePull=True), new)


def host_crash(case):
    node = case.add_node()
    guests = case.start(cocoonset())
    case.watch.ignore(case.vm_name())
    node.power_off()
    node.vk.start()
    case.await_running(where=lambda pod: pod["status"]["containerStatuses"][0]["restartCount"] == 1)
    expect("the guest was booted fresh", case.boot_ids()["demo-0"] != guests["demo-0"], True)
    expect("last state", case.pods()["demo-0"]["status"]["containerStatuses"][0]["lastState"]["terminated"]["reason"], "GuestMemoryLost")
    case.await_warning("GuestMemoryLost")
    case.await_loss("demo-0", "VMStopped")


def has_memory(quantity):
    return lambda pod: pod["spec"]["containers"][0]["resources"]["limits"]["memory"] == quantity


def size_that_cannot_be_applied(case):
    """No host has that size, and the set cannot reboot."""
    def sized(memory):
        return {"resources": {"limits": {"memory": memory}}}

    first, manifest = case.add_node(), all_roles(agent=sized("1Gi"))
    toolbox = manifest["spec"]["toolboxes"][0]
    toolbox.update(sized("1Gi"))
    guests = case.start(manifest)
    edit_in_place(case, agent=sized("400Gi"), toolboxes=[{**toolbox, **sized("400Gi")}])
    case.await_condition("EditNotApplied", "a set with sub-agents cannot be rebooted")
    second = case.add_node()
    case.drain(first)
    case.await_running(where=lambda pod: pod["spec"]["nodeName"] == second.name and has_memory("1Gi")(pod))
    case.expect_kept(guests)
    case.edit(agent={"replicas": 2})
    case.await_running(where=has_memory("1Gi"))
    case.await_condition("EditNotApplied", "old size")
    case.apply(cocoonsnapshot("now"))
    recorded = wait("the snapshot has the spec", PATIENCE,
                    lambda: case.api.get(f"{case.sets.replace('cocoonsets', 'cocoonsnapshots')}/now").get("status", {}).get("setSpec"))
    expect("the memory of forks", [each["resources"]["limits"]["memory"] for each in (recorded["agent"], *recorded["toolboxes"])], ["1Gi"] * 2)


def network(case):
    """A name that no host has keeps the guest in its snapshot until the spec is corrected."""
    def is_on(name):
        return lambda pod: pod["metadata"]["annotations"].get(SET + "network") == name

    node = case.add_node(VK_ALLOWED_NETWORKS="second,secnod")
    write_conflists(node.root)
    conflist = json.loads((node.root / "cni/net.d/30-cocoon-dhcp.conflist").read_text())
    (node.root / "cni/net.d/40-second.conflist").write_text(json.dumps({**conflist, "name": "second"}))
    guests = case.start(cocoonset())
    case.edit(agent={"network": "static0"})
    case.await_warning("NetworkNotAllowed")
    case.await_running(where=is_on("static0"))
    expect("the VM's network is the refused one", case.vm_of(case.pods()["demo-0"])[1]["config"].get("network") == "static0", False)
    case.edit(agent={"network": "secnod"})
    case.await_warning("RestoreFailed")
    case.edit(agent={"network": "second", "noDirectIO": True})
    case.await_running(where=is_on("second"))
    expect("the VM's network", case.vm_of(case.pods()["demo-0"])[1]["config"]["network"], "second")
    edit_in_place(case, is_on("second"), agent={"network": None})
    case.await_condition("EditNotApplied", "old network")
    case.expect_kept(guests)


def resize_while_suspended(case, policy):
    case.add_node()
    guests = case.start(cocoonset(hibernatePolicy=policy, agent={"resources": {"limits": {"memory": "8Gi"}}}))
    case.suspend()
    case.edit(agent={"resources": {"limits": {"memory": "1Gi"}}})
    case.edit(suspend=False)
    case.await_running(where=has_memory("8Gi"))
    case.expect_kept(guests)
    case.await_condition("EditNotApplied", "old size")


def resize_released(case):
    resize_while_suspended(case, "release")


def resize_retained(case):
    resize_while_suspended(case, "retain")


def size_of_a_pod_without_a_set(case):
    """Only a cluster without the chart's admission policies has such pods."""
    node, name = case.add_node(), f"vk-{case.namespace}-own"
    annotations = {VM + "name": name, SET + "managed": "true", SET + "mode": "run", SET + "image": IMAGE}
    case.api.must("POST", f"{case.core}/pods", {"metadata": {"name": "own", "annotations": annotations}, "spec": {
        "nodeSelector": {"cocoonstack.io/pool": case.pool}, "tolerations": [{"operator": "Exists"}],
        "resources": {"limits": {"cpu": "1", "memory": "768Mi"}}, "containers": [{"name": "agent", "image": IMAGE}]}})
    case.kubectl("wait", "pod/own", "--for=condition=Ready", f"--timeout={PATIENCE}s")
    config = node.vms()[name]["config"]
    expect("the VM's vCPUs and MiB", (config["cpu"], config["memory"] >> 20), (1, 768))


def long_node_names(case):
    """The names differ only beyond the length of a label."""
    home, away = (case.add_node(VK_NODE_NAME="h" * 63 + end) for end in ("-cocoon", ".example" * 20))
    guests = case.start(cocoonset(nodeName=home.name, hibernatePolicy="release"))
    case.await_running_on(home)
    case.edit(nodeName=away.name)
    case.await_running_on(away)
    case.edit(nodeName="")
    case.suspend()
    case.edit(suspend=False)
    case.await_running()
    case.expect_kept(guests)


def kubectl_debug(case):
    case.add_node()
    guests = case.start(cocoonset())
    done = subprocess.run(["kubectl", "-n", case.namespace, "debug", "-i", "demo-0", "--image=busybox"], env=case.cluster.env,
                          stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=3 * PATIENCE, check=False)
    case.await_warning("EphemeralContainersUnsupported")
    case.await_running()
    case.expect_kept(guests)
    expect_in("output of kubectl debug", "ephemeral containers are not supported", done.stdout + done.stderr)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite(
        [force_pull, pod_metadata, mutating_admission, restricted_namespace, snapshot_policy, same_quantity, service_account,
         env_from, node_pool, snapshot_deleted_in_registry, host_crash, resize_released, resize_retained, kubectl_debug,
         size_of_a_pod_without_a_set, long_node_names, size_that_cannot_be_applied, network],
        prepare=lambda cluster: cluster.env.update(KUBE_APISERVER_FLAGS=kubelet_access(cluster.dir))))
