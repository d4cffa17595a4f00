#!/usr/bin/env python3
"""The standard tools against a CocoonSet, on real servers: kubectl wait, kubectl scale, a HorizontalPodAutoscaler and
helm --wait; and conditions that name what a set waits for.

usage: test/integration/test_conventions.py [WORD...]     only the cases whose name contains one of the words

VARIANT chooses the build (default release)."""
import json
import os
import pathlib
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "test/cluster"))
sys.dont_write_bytecode = True
from api import ApiCluster  # noqa: E402
from case_runner import choose, run_on  # noqa: E402
from cluster import IMAGE, Mismatch, enter_namespace, pin_of, wait  # noqa: E402

PATIENCE = 90
BOOTS = {"image": IMAGE, "mode": "run"}
NO_SOURCE = {"image": "no-such-template:v1", "mode": "clone"}


def manifest(name, agent, **spec):
    return {"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet", "metadata": {"name": name},
            "spec": {"snapshotPolicy": "never", "agent": agent, **spec}}


def conditions(cluster, name):
    found = cluster.cocoonset(name)
    return {c["type"]: c for c in found["status"].get("conditions", ())
            if c["observedGeneration"] == found["metadata"]["generation"]}


def await_condition(cluster, name, kind, reason, *words):
    def probe():
        present = conditions(cluster, name)
        condition = present.get(kind, {})
        if condition.get("status") != "True" or condition["reason"] != reason or \
                not all(word in condition["message"] for word in words):
            raise Mismatch(str(present))
        return present
    return wait(f"{name} has {kind} with reason {reason}", PATIENCE, probe, 0.2)


def await_ready(cluster, name):
    present = await_condition(cluster, name, "Ready", "AllAgentsReady")
    assert set(present) == {"Ready", "Progressing", "Suspended"}, present


def kubectl_wait(cluster, name, condition):
    cluster.kubectl("wait", f"--for=condition={condition}", "--timeout=240s", f"cocoonset/{name}")


def kubectl_scale_and_an_autoscaler(cluster):
    def sub_agents():
        scale = json.loads(cluster.kubectl("get", "cocoonset", "scaled", "--subresource=scale", "-o", "json"))["status"]
        names = [pod["metadata"]["name"] for pod in cluster.get("pods", "-l", scale["selector"])["items"]]
        assert scale["replicas"] == len(names), (scale, names)
        return names
    cluster.apply(manifest("scaled", BOOTS))
    cluster.kubectl("scale", "cocoonset/scaled", "--replicas=1")
    await_ready(cluster, "scaled")
    assert sub_agents() == ["scaled-1"]
    # It needs no metrics to raise the number to its minimum.
    cluster.apply({"apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": {"name": "scaled"},
                   "spec": {"minReplicas": 2, "maxReplicas": 3, "scaleTargetRef": {
                       "apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet", "name": "scaled"}}})
    wait("the autoscaler's edit", PATIENCE, lambda: cluster.cocoonset("scaled")["spec"]["agent"]["replicas"] == 2, 0.3)
    await_ready(cluster, "scaled")
    assert sub_agents() == ["scaled-1", "scaled-2"]


def kubectl_waits_for_suspended(cluster):
    cluster.apply(manifest("waited", BOOTS))
    kubectl_wait(cluster, "waited", "Ready")
    cluster.patch("cocoonset", "waited", {"spec": {"suspend": True}})
    kubectl_wait(cluster, "waited", "Suspended")
    vm_name = cluster.cocoonset("waited")["status"]["agents"][0]["vmName"]
    assert vm_name not in cluster.nodes[0].vms()
    assert cluster.tags()[vm_name] == ["base", "hibernate", pin_of(cluster.manifest(vm_name, "hibernate")[1])]
    assert conditions(cluster, "waited")["Ready"]["status"] == "False"


def helm_waits_for_a_running_and_a_suspended_set(cluster):
    """Helm 4 reads the status with kstatus. Helm 3 does not wait for custom resources, so there the test waits."""
    helm = subprocess.run([ROOT / "hack/kube", "helm"], check=True, capture_output=True, text=True).stdout.strip()
    is_helm_3 = subprocess.run([helm, "version", "--short"], check=True, capture_output=True, text=True).stdout.startswith("v3")
    chart = cluster.dir / "chart"
    (chart / "templates").mkdir(parents=True)
    (chart / "Chart.yaml").write_text("{apiVersion: v2, name: guest, version: 1.0.0}")
    for suspend, phase in ((False, "Running"), (True, "Suspended"), (False, "Running")):
        (chart / "templates/set.yaml").write_text(json.dumps(manifest("helmed", BOOTS, suspend=suspend)))
        subprocess.run([helm, "upgrade", "--install", "--wait", "--timeout=240s", "guest", chart], check=True, env=cluster.env,
                       stdout=subprocess.DEVNULL)
        if is_helm_3:
            kubectl_wait(cluster, "helmed", "Suspended" if suspend else "Ready")
        status = cluster.cocoonset("helmed")["status"]
        assert status.get("phase") == phase, status


def an_unschedulable_pod_is_named(cluster):
    cluster.apply(manifest("homeless", BOOTS, nodePool="nowhere"))
    await_condition(cluster, "homeless", "Reconciling", "PodUnschedulable", "pod homeless-0", "nodes are available")
    cluster.patch("cocoonset", "homeless", {"spec": {"suspend": True}})
    await_condition(cluster, "homeless", "Suspended", "Suspended")


def a_set_without_its_source_suspends_and_resumes(cluster):
    sets = {"retained": "retain", "released": "release"}
    for name, policy in sets.items():
        cluster.apply(manifest(name, NO_SOURCE, hibernatePolicy=policy))
    for name in sets:
        await_condition(cluster, name, "Stalled", "PodFailed", f"pod {name}-0", "no-such-template")
        cluster.patch("cocoonset", name, {"spec": {"suspend": True}})
    for name in sets:
        await_condition(cluster, name, "Suspended", "Suspended")
    wait("the released pod is gone", PATIENCE, lambda: "released-0" not in cluster.pods(), 0.3)
    for name in sets:
        cluster.patch("cocoonset", name, {"spec": {"suspend": False, "agent": BOOTS}})
    for name in sets:
        await_ready(cluster, name)
        assert "stateLosses" not in cluster.cocoonset(name)["status"], cluster.cocoonset(name)


CASES = [kubectl_scale_and_an_autoscaler, kubectl_waits_for_suspended, helm_waits_for_a_running_and_a_suspended_set,
         an_unschedulable_pod_is_named, a_set_without_its_source_suspends_and_resumes]


def main():
    chosen = choose(CASES)
    enter_namespace()
    cluster = ApiCluster(tempfile.mkdtemp(prefix="cocoon-conventions-"), os.environ.get("VARIANT") or "release")
    cluster.env["KUBE_CONTROLLER_FLAGS"] = "--horizontal-pod-autoscaler-sync-period=2s"
    return run_on(cluster, chosen)


if __name__ == "__main__":
    sys.exit(main())
