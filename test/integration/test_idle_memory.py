#!/usr/bin/env python3
"""1,000 sets that are suspended for idleness cost the operator no request and little memory. The nodes are played.
IDLE_SETS changes their number."""
import concurrent.futures
import contextlib
import hashlib
import json
import os
import pathlib
import sys
import tempfile
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from activators import SYSTEM, ActivatorCluster
from bench import idle, memory
from bench_scale import SET_PATH
from case_runner import Results
from cases import cocoonset, expect
from cluster import Mismatch, enter_namespace, wait
from played_nodes import PODS, STARTED, PlayedNodes, follow

IDLE_SETS = int(os.environ.get("IDLE_SETS", "1000"))
MODEL = "idle-model"


class PlayedCluster(ActivatorCluster):
    """Only the API server: no controller removes the pods of the played nodes."""

    def __init__(self):
        super().__init__(tempfile.mkdtemp(prefix="cocoon-idle-"))
        self.env.update(KUBE_PARTS="apiserver", KUBE_APISERVER_FLAGS="--disable-admission-plugins=ServiceAccount")

    @contextlib.contextmanager
    def running(self):
        try:
            self.start_servers()
            self.start_daemons()
            yield self
        except Mismatch:
            print(self.logs_tail())
            raise
        finally:
            self.stop()

    def install(self):
        super().install()
        template = self.api.must("GET", f"/apis/apps/v1/namespaces/{SYSTEM}/deployments/cocoon-activator")["spec"]["template"]
        template["metadata"]["generateName"] = "cocoon-activator-"
        for _ in range(2):
            self.api.must("POST", f"/api/v1/namespaces/{SYSTEM}/pods", template)


class IdleNodes(PlayedNodes):
    def start(self, pod):
        super().start(pod)
        stored = self.api.must("GET", f"{PODS}/{pod['metadata']['name']}")
        self.annotate(pod, activity=f"idle {STARTED} {stored['metadata']['annotations']['vm.cocoonstack.io/id']}")


def create_idle_sets(cluster, names):
    """Returns when they are all suspended."""
    phases = {}
    follow(cluster.api, SET_PATH, lambda _, found: phases.update({found["metadata"]["name"]: found.get("status", {}).get("phase")}))
    for name in names:
        cluster.api.must("POST", SET_PATH, cocoonset(name, nodePool="default", idle={"suspendAfter": "10s"},
                                                     service={"ports": [{"port": 80, "targetPort": 8080}]}))
    wait(f"{len(names)} sets are suspended", 600, lambda: all(phases.get(name) == "Suspended" for name in names), 0.5)


def vm_name(set_name):
    return f"vk-default-{set_name}-0-" + hashlib.sha256(f"default/{set_name}-0".encode()).hexdigest()[:6]


def copy_set(api, models, name):
    """Stores a suspended set and its pod under another name; the played nodes add the snapshot and the pod's status."""
    text = json.dumps(models).replace(vm_name(MODEL), vm_name(name)).replace(MODEL, name)
    stored_set, pod = json.loads(text)
    for found in (stored_set, pod):
        found["metadata"] = {key: value for key, value in found["metadata"].items()
                             if key in ("name", "labels", "annotations", "finalizers", "ownerReferences")}
    pod["metadata"]["ownerReferences"][0]["uid"] = api.must("POST", SET_PATH, stored_set)["metadata"]["uid"]
    api.merge(f"{SET_PATH}/{name}/status", {"status": {**stored_set["status"], "service": None}})
    api.must("POST", PODS, pod)


def idle_sets(cluster):
    """One set goes idle, and the others are copies: a thousand suspends would keep the API server busy for minutes."""
    api, nodes = cluster.api, IdleNodes(cluster)
    create_idle_sets(cluster, [MODEL])
    models = [api.must("GET", f"{SET_PATH}/{MODEL}"), api.must("GET", f"{PODS}/{MODEL}-0")]
    with cluster.operator_stopped(), concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda number: copy_set(api, models, f"idle-{number}"), range(1, IDLE_SETS)))
        wait("the pods are hibernated", 300, lambda: IDLE_SETS == sum(
            "containerStatuses" in pod["status"] for pod in cluster.pods().values()), 2)
    wait("every set is suspended and leads to the activator", 300, lambda: IDLE_SETS == sum(
        (found["status"]["phase"], found["status"].get("suspendReason")) == ("Suspended", "Idle")
        and {"holdingSince", "ports"} == set(found["status"].get("service", {})) for found in api.must("GET", SET_PATH)["items"]), 3)
    if nodes.problems:
        raise Mismatch(f"played nodes: {nodes.problems[:3]}")
    time.sleep(3)
    activator = cluster.activators[0]
    [(_, requests)] = idle([cluster.operator], [cluster.metrics_port], 30)
    expect("API requests in 30 s (no lease here)", sum(requests.values()), 0)
    mib = memory(cluster.operator.pid, "VmRSS")
    expect(f"the operator's {mib:.0f} MiB are at most 40", mib <= 40, True)
    expect("an activator has a descriptor for each set", len(os.listdir(f"/proc/{activator.pid}/fd")) >= IDLE_SETS, True)


if __name__ == "__main__":
    enter_namespace()
    results = Results()
    with PlayedCluster().running() as running:
        results.run(idle_sets, running, describe=running.logs_tail)
    sys.exit(results.finish())
