"""make bench, waking on a connection: the time to the first byte with a real node agent, and what 1,000 idle-suspended
sets cost with played nodes. BENCH_WAKE_SETS and BENCH_IDLE_SETS change the numbers of sets."""
import concurrent.futures
import hashlib
import json
import os
import sys
import tempfile
import time

import bench
from activators import SYSTEM, ActivatorCluster, endpoints_of, send_request, slices_path
from bench import idle, memory, row
from bench_scale import SET_PATH, percentile
from cases import cocoonset
from cluster import REPO, Mismatch, enter_namespace, wait
from played_nodes import PODS, STARTED, PlayedNodes, follow

WAKE_SETS = int(os.environ.get("BENCH_WAKE_SETS", "50"))
IDLE_SETS = int(os.environ.get("BENCH_IDLE_SETS", "1000"))
MODEL = "idle-model"


class BenchCluster(ActivatorCluster):
    """Only the API server: no controller removes the pods of the played nodes."""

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
        cluster.api.must("POST", SET_PATH, cocoonset(name, idle={"suspendAfter": "10s"},
                                                     service={"ports": [{"port": 80, "targetPort": 8080}]}))
    wait(f"{len(names)} sets are suspended", 600, lambda: all(phases.get(name) == "Suspended" for name in names), 0.5)


def first_bytes(cluster):
    times, names = cluster.dir / "cli-times", [f"wake-{number}" for number in range(WAKE_SETS)]
    node = cluster.add_node(COCOON_SIM_TIMES=str(times))

    def bind(kind, pod):
        if kind == "ADDED" and pod["metadata"]["name"].startswith("wake-"):
            cluster.api.must("POST", f"{PODS}/{pod['metadata']['name']}/binding", {
                "metadata": {"name": pod["metadata"]["name"]}, "target": {"kind": "Node", "name": node.name}})
    follow(cluster.api, PODS, bind)
    create_idle_sets(cluster, names)
    totals = []
    for name in names:
        endpoint = endpoints_of(cluster.api.must("GET", f"{slices_path('default')}/{name}-cocoon"))[0]
        begin = time.monotonic()
        with send_request(endpoint) as connection:
            if connection.recv(1) != b"H":
                raise Mismatch(f"{name}: no response")
            totals.append((time.monotonic() - begin) * 1000)
        # Or it would go idle again during a later measurement.
        cluster.api.merge(f"{SET_PATH}/{name}", {"spec": {"idle": None}})
        time.sleep(0.15)
    clones = [float(line.split()[1]) for line in times.read_text().splitlines() if line.startswith("vm.clone ")]
    if len(clones) != len(totals):
        raise Mismatch(f"{len(clones)} clones for {len(totals)} wakes")
    own = [total - clone for total, clone in zip(totals, clones, strict=True)]
    row(f"{len(own)} wakes from the local copy: load average meanwhile", os.getloadavg()[0], "")
    row("  the CLI's clone: median", percentile(clones, 0.5), "ms")
    row("  connection to first byte, without the clone: median", percentile(own, 0.5), "ms", 150)
    row("  the same: p99", percentile(own, 0.99), "ms", 500)
    cluster.api.must("DELETE", SET_PATH)
    wait("the sets are gone", 120, lambda: not cluster.api.must("GET", SET_PATH)["items"], 0.5)
    node.vk.stop()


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
    [(cpu, requests)] = idle([cluster.operator], [cluster.metrics_port], 30)
    row(f"{IDLE_SETS} idle-suspended sets: API requests in 30 s (no lease here)", sum(requests.values()), "", 0)
    row("  cocoon-operator: CPU in 30 s", cpu, "s")
    row("  cocoon-operator: resident memory", memory(cluster.operator.pid, "VmRSS"), "MiB", 40)
    row("  an activator: resident memory", memory(activator.pid, "VmRSS"), "MiB")
    row("  an activator: open descriptors", len(os.listdir(f"/proc/{activator.pid}/fd")), "", least=IDLE_SETS)


def main():
    cluster = BenchCluster(tempfile.mkdtemp(prefix="cocoon-wake-"))
    cluster.env.update(KUBE_PARTS="apiserver", KUBE_APISERVER_FLAGS="--disable-admission-plugins=ServiceAccount")
    try:
        cluster.start_servers()
        cluster.start_daemons()
        if WAKE_SETS:
            first_bytes(cluster)
        if IDLE_SETS:
            idle_sets(cluster)
    except Mismatch as mismatch:
        sys.exit(f"MISMATCH: {mismatch}\n{cluster.logs_tail()}")
    finally:
        cluster.stop()
    (REPO / "build/bench_wake.json").write_text(json.dumps(bench.rows))
    print(f"bench_wake: {bench.missed} bars missed")
    sys.exit(int(bench.missed > 0))


if __name__ == "__main__":
    enter_namespace()
    main()
