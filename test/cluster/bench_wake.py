"""make bench, waking on a connection: the time to the first byte beside 0.2.0, and what 1,000
idle-suspended sets cost with played nodes. BENCH_WAKE_SETS and BENCH_IDLE_SETS change the numbers of sets."""
import concurrent.futures
import contextlib
import hashlib
import json
import os
import sys
import tempfile
import time

import bench
from activators import SYSTEM, ActivatorCluster, endpoints_of, send_request, slices_path
from bench import idle, in_turns, memory, previous_release, row
from bench_scale import SET_PATH, percentile
from cases import cocoonset
from cluster import REPO, Mismatch, Node, enter_namespace, wait
from played_nodes import PODS, STARTED, PlayedNodes, follow

WAKE_SETS = int(os.environ.get("BENCH_WAKE_SETS", "50"))
IDLE_SETS = int(os.environ.get("BENCH_IDLE_SETS", "1000"))
MODEL = "idle-model"


class BenchCluster(ActivatorCluster):
    """Only the API server: no controller removes the pods of the played nodes."""

    def __init__(self, number, release=None):
        super().__init__(tempfile.mkdtemp(prefix="cocoon-wake-"))
        self.number, self.activator_subnet = number, f"10.98.{number}"
        self.env.update(KUBE_PARTS="apiserver", KUBE_APISERVER_FLAGS="--disable-admission-plugins=ServiceAccount")
        if release:
            programs = (release / "cocoon-operator", release / "vk-cocoon", self.build / "cocoon-sim")
            self.crds, self.build = release / "crds", self.dir / "bin"
            self.build.mkdir()
            for program in programs:
                (self.build / program.name).symlink_to(program)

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
        cluster.api.must("POST", SET_PATH, cocoonset(name, idle={"suspendAfter": "10s"},
                                                     service={"ports": [{"port": 80, "targetPort": 8080}]}))
    wait(f"{len(names)} sets are suspended", 600, lambda: all(phases.get(name) == "Suspended" for name in names), 0.5)


class Wakes:
    """Idle sets on one node, woken one after the other."""

    def __init__(self, cluster):
        self.api, self.node, self.times = cluster.api, Node(cluster, cluster.number), cluster.dir / "cli-times"
        self.totals, self.calls = [], []
        self.node.vk.env["COCOON_SIM_TIMES"] = str(self.times)
        cluster.nodes.append(self.node.start())
        wait(f"node {self.node.name} Ready", 30, lambda: cluster.node_is_ready(self.node.name))
        follow(self.api, PODS, self.bind)
        create_idle_sets(cluster, [f"wake-{number}" for number in range(WAKE_SETS)])

    def bind(self, kind, pod):
        if kind == "ADDED" and pod["metadata"]["name"].startswith("wake-"):
            self.api.must("POST", f"{PODS}/{pod['metadata']['name']}/binding", {
                "metadata": {"name": pod["metadata"]["name"]}, "target": {"kind": "Node", "name": self.node.name}})

    def wake_next(self):
        name = f"wake-{len(self.totals)}"
        endpoint = endpoints_of(self.api.must("GET", f"{slices_path('default')}/{name}-cocoon"))[0]
        self.times.write_text("")
        begin = time.monotonic()
        with send_request(endpoint) as connection:
            if connection.recv(1) != b"H":
                raise Mismatch(f"{name}: no response")
            self.totals.append((time.monotonic() - begin) * 1000)
            self.calls.append([line.split() for line in self.times.read_text().splitlines()])
        if sum(verb == "vm.clone" for verb, _ in self.calls[-1]) != 1:
            raise Mismatch(f"{name}: not one clone, but {self.calls[-1]}")
        # Or it would go idle again during a later measurement.
        self.api.merge(f"{SET_PATH}/{name}", {"spec": {"idle": None}})
        time.sleep(0.15)

    def cli_ms(self, is_clone):
        return [sum(float(ms) for verb, ms in calls if (verb == "vm.clone") == is_clone) for calls in self.calls]

    def added_ms(self, share):
        return percentile([total - clone for total, clone in zip(self.totals, self.cli_ms(True), strict=True)], share)

    def remove(self):
        self.api.must("DELETE", SET_PATH)
        wait("the sets are gone", 120, lambda: not self.api.must("GET", SET_PATH)["items"], 0.5)
        self.node.vk.stop()


def first_bytes(cluster):
    """0.2.0 has a cluster of its own, so that the two can alternate wake by wake."""
    with BenchCluster(2, previous_release("0.2.0")).running() as previous, concurrent.futures.ThreadPoolExecutor() as pool:
        before, after = pool.map(Wakes, (previous, cluster))
        for wakes in in_turns(WAKE_SETS, (before, after)):
            wakes.wake_next()
    row(f"{WAKE_SETS} wakes from the local copy: load average meanwhile", os.getloadavg()[0], "")
    for name, wakes, bars in (("0.2.0", before, (None, None)), ("this build", after, (150, 500))):
        row(f"{name}: the CLI's clone: median", percentile(wakes.cli_ms(True), 0.5), "ms")
        row("  connection to first byte, without the clone: median", wakes.added_ms(0.5), "ms", bars[0])
        row("  the same: p99", wakes.added_ms(0.99), "ms", bars[1])
        row("  of that in other calls of the CLI: median", percentile(wakes.cli_ms(False), 0.5), "ms")
    row("time added to a wake, against 0.2.0", after.added_ms(0.5) / before.added_ms(0.5), "ratio", 0.4)
    if IDLE_SETS:
        after.remove()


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
    try:
        with BenchCluster(1).running() as cluster:
            if WAKE_SETS:
                first_bytes(cluster)
            if IDLE_SETS:
                idle_sets(cluster)
    except Mismatch as mismatch:
        sys.exit(f"MISMATCH: {mismatch}")
    (REPO / "build/bench_wake.json").write_text(json.dumps(bench.rows))
    print(f"bench_wake: {bench.missed} bars missed")
    sys.exit(int(bench.missed > 0))


if __name__ == "__main__":
    enter_namespace()
    main()
