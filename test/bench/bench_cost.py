"""make bench-cost: CPU, API requests and memory of this build beside the baseline, and the cost of a set in a small and in a
large namespace. Each operator has an API server of its own, with the CRDs and admission policies of its release.

BENCH_COST_PARTS=operator,node,unhashed,scale selects; BENCH_COST_SETS=100 is the number of sets of `operator`; BENCH_COST_SIZES=20,200,2000
are those of `scale`, which compares the last two; BENCH_COST_ROUNDS=5 of each build give a median; BENCH_PROFILE=folder records
this build with perf."""
import collections
import concurrent.futures
import contextlib
import hashlib
import os
import pathlib
import signal
import statistics
import subprocess
import sys
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import bench
from api import Api
from bench import cpu_ms, in_turns, memory, requests_by_verb, row
from cases import VM, is_ready
from cluster import IMAGE, REPO, Daemon, Mismatch, Node, enter_namespace, free_ports, http_get, wait
from contenders import ratio_rows, regression_row
from played_nodes import PODS, SET, PlayedNodes, follow
from release_cluster import THIS_BUILD, ReleaseCluster
from server_cost import server_cost

SETS_PATH = "/apis/cocoonset.cocoonstack.io/v1/namespaces/default/cocoonsets"
STEPS = ("create", "suspend", "unsuspend", "delete")
VMS_OF_A_SET, NODE_PODS, STARTS, WARM_UP_SETS = 3, 30, 7, 5
SETS = int(os.environ.get("BENCH_COST_SETS", "100"))
PARTS = os.environ.get("BENCH_COST_PARTS", "operator,node,unhashed,scale").split(",")
SIZES = [int(size) for size in os.environ.get("BENCH_COST_SIZES", "20,200,2000").split(",")]
ROUNDS = int(os.environ.get("BENCH_COST_ROUNDS", "5"))
MAX_GROWTH = 1.1  # of CPU, memory and requests, against the baseline
TAIL_S = 1.2  # covers the reconcile that follows a write after one second


@contextlib.contextmanager
def bare_pod(number, node):
    """It comes bound and belongs to no set, so neither the operator nor the scheduler sets the pace."""
    return {"apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": f"burst-{number}", "annotations": {
                SET + "image": IMAGE, SET + "managed": "true", SET + "mode": "run", SET + "os": "linux",
                SET + "snapshot-policy": "never", VM + "name": f"vk-default-burst-{number}"}},
            "spec": {"nodeName": node.name, "tolerations": [{"operator": "Exists"}],
                     "containers": [{"name": "agent", "image": IMAGE}]}}


def profiled(daemon, folder, name):
    if folder != THIS_BUILD or not os.environ.get("BENCH_PROFILE"):
        yield
        return
    pathlib.Path(os.environ["BENCH_PROFILE"]).mkdir(parents=True, exist_ok=True)
    recorder = subprocess.Popen(["perf", "record", "-q", "-e", "cpu-clock", "-F", "4999", "-g", "--no-inherit", "-p", str(daemon.pid),
                                 "-o", f"{os.environ['BENCH_PROFILE']}/{name}.perf"], stderr=subprocess.DEVNULL)
    time.sleep(1)
    try:
        yield
    finally:
        recorder.send_signal(signal.SIGINT)
        recorder.wait()


def start_cpu_ms(daemon, port):
    """From exec to ready, the median of several starts. The daemon is left running."""
    costs = []
    for _ in range(STARTS):
        daemon.stop()
        daemon.start()
        wait(f"{daemon.name} is ready", 30, lambda: http_get(f"http://127.0.0.1:{port}/readyz"), 0.1)
        costs.append(cpu_ms(daemon.pid))
    return statistics.median(costs)


class Operators:
    """Takes sets of a main agent and two sub-agents through the four steps, with the operator of the cluster's release."""

    def __init__(self, cluster):
        cluster.install_policies()
        self.cluster, self.api, self.nodes = cluster, cluster.api, PlayedNodes(cluster, cluster.api_of("vk-cocoon"))
        self.api_server = int((cluster.dir / "kube/kube-apiserver.pid").read_text())
        self.states, self.runs = {}, 0
        follow(self.api, SETS_PATH, self.on_set)

    def on_set(self, kind, cocoonset):
        metadata, status = cocoonset["metadata"], cocoonset.get("status", {})
        is_reclaimed = SET + "hibernate-reclaim" not in metadata.get("annotations", {})
        is_done = status.get("observedGeneration") == metadata["generation"] and (
            status["phase"] == "Suspended" if cocoonset["spec"].get("suspend") else status["phase"] == "Running" and is_reclaimed)
        self.states[metadata["name"]] = "delete" if kind == "DELETED" else STEPS[min(metadata["generation"], 4) - 1] \
            if is_done and not metadata.get("deletionTimestamp") else None

    def request(self, step, name):
        if step == "create":
            self.api.must("POST", SETS_PATH, {
                "apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet", "metadata": {"name": name},
                "spec": {"snapshotPolicy": "never", "agent": {"replicas": VMS_OF_A_SET - 1, "image": IMAGE, "mode": "run",
                                                              "resources": {"limits": {"cpu": "1", "memory": "1Gi"}}}}})
        elif step == "delete":
            self.api.must("DELETE", f"{SETS_PATH}/{name}")
        else:
            self.api.merge(f"{SETS_PATH}/{name}", {"spec": {"suspend": step == "suspend"}})

    def take_step(self, step, names):
        for name in names:
            self.request(step, name)
        wait(f"{step} of {len(names)} sets", 60 + len(names),
             lambda: self.nodes.problems or all(self.states.get(name) == step for name in names))
        if self.nodes.problems:
            raise Mismatch(f"a played node failed: {self.nodes.problems[0]}")
        time.sleep(TAIL_S)

    def registry_requests(self):
        """Of operators, in the registry's access log."""
        return self.cluster.registry.log.read_text(errors="replace").count('"" "cocoon-operator')

    def measure(self, count):
        folder = self.cluster.folder
        metrics_port, health_port = free_ports(2)
        self.runs += 1
        names = [f"cost{self.runs}-{number}" for number in range(count)]
        operator = self.cluster.operator = Daemon("cocoon-operator", [
            folder / "cocoon-operator", "--leader-elect=false", f"--metrics-bind-address=127.0.0.1:{metrics_port}",
            f"--health-probe-bind-address=127.0.0.1:{health_port}"],
            dict(self.cluster.env, OCI_REGISTRY=self.cluster.oci_registry, KUBECONFIG=self.cluster.daemon_kubeconfig("cocoon-operator")),
            self.cluster.dir / "cocoon-operator.log")
        self.cluster.metrics_port = metrics_port
        figures = {"start": start_cpu_ms(operator, health_port), "server": 0}
        before = server_cost(self.cluster, self.api)
        for step in STEPS:
            sent, asked = sum(requests_by_verb(metrics_port).values()), self.registry_requests()
            with profiled(operator, folder, step):
                cpu, server = cpu_ms(operator.pid), cpu_ms(self.api_server)
                self.take_step(step, names)
                figures[step] = (cpu_ms(operator.pid) - cpu) / count
                figures["server"] += (cpu_ms(self.api_server) - server) / count
            figures[f"{step} requests"] = (sum(requests_by_verb(metrics_port).values()) - sent) / count
            figures[f"{step} registry"] = (self.registry_requests() - asked) / (count * VMS_OF_A_SET)
        figures |= {key: (value - before[key]) / count for key, value in server_cost(self.cluster, self.api).items()}
        figures["operator requests"] = sum(figures[f"{step} requests"] for step in STEPS)
        figures["operator"] = sum(figures[step] for step in STEPS)
        figures["memory"] = memory(operator.pid, "VmHWM")
        operator.stop()
        return figures


def with_hashed_name(pod):
    """The VM name that the operator would give it. For one without a hash the node looks for other namespaces' claims."""
    metadata = pod["metadata"]
    metadata["annotations"]["vm.cocoonstack.io/name"] += "-" + hashlib.sha256(f"default/{metadata['name']}".encode()).hexdigest()[:6]
    return pod


class Nodes:
    """Creates pods that are bound to a node and belong to no set, on one new host after the other."""

    def __init__(self, cluster):
        self.cluster, self.api, self.ready = cluster, Api(cluster.dir / "kube"), set()
        follow(self.api, PODS, lambda kind, pod: self.ready.add(pod["metadata"]["name"]) if is_ready(pod) else None)

    def measure(self, folder, is_hashed):
        node = Node(self.cluster, len(self.cluster.nodes) + 1)
        node.vk.argv[0] = str(folder / "vk-cocoon")
        self.cluster.nodes.append(node.start())
        subprocess.run(["ip", "route", "add", "local", f"{node.subnet}.0/24", "dev", "lo"], check=True)  # answers the probes
        wait(f"node {node.name} Ready", 30, lambda: self.cluster.node_is_ready(node.name))
        figures = {"start": start_cpu_ms(node.vk, node.metrics_port)}
        pods = [bare_pod(f"{node.number}-{number}", node) for number in range(NODE_PODS)]
        pods = [with_hashed_name(pod) if is_hashed else pod for pod in pods]
        time.sleep(TAIL_S)
        sent = collections.Counter(requests_by_verb(node.metrics_port))
        with profiled(node.vk, folder, "node" if is_hashed else "node-unhashed"):
            cpu = cpu_ms(node.vk.pid)
            for pod in pods:
                self.api.must("POST", PODS, pod)
            wait("the pods are Ready", 120, lambda: self.ready >= {pod["metadata"]["name"] for pod in pods})
            time.sleep(TAIL_S)
            figures["cpu"] = (cpu_ms(node.vk.pid) - cpu) / NODE_PODS
        sent = collections.Counter(requests_by_verb(node.metrics_port)) - sent
        print(f"requests of {folder.name} for {NODE_PODS} pods: {dict(sent)}", flush=True)
        figures["requests"] = sent.total() / NODE_PODS
        figures["memory"] = memory(node.vk.pid, "VmHWM")
        node.vk.stop()
        node.stop_guests()
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda pod: self.api.must("DELETE", f"{PODS}/{pod['metadata']['name']}", {"gracePeriodSeconds": 0}), pods))
        return figures


def in_turn(baseline, measure):
    """{figure: its rounds} of (baseline, this build). Which of them goes first alternates."""
    results = {baseline: [], THIS_BUILD: []}
    for folder in in_turns(ROUNDS, results):
        results[folder].append(measure(folder))
    return [{key: [run[key] for run in runs] for key in runs[0]} for runs in results.values()]


def ratio(what, before, after, key, unit, bar=None):
    row(f"{what}: {before[key]:.3g} -> {after[key]:.3g} {unit}", after[key] / before[key], "ratio", bar)


def compare_operators(baseline, present):
    runs = {baseline: [], present: []}
    for operators in runs:
        operators.measure(WARM_UP_SETS)
    for operators in in_turns(ROUNDS, runs):
        runs[operators].append(operators.measure(SETS))
    before, after = ({key: statistics.median(run[key] for run in side) for key in side[0]} for side in runs.values())

    def by_round(what, key, unit, bar=None):
        ratios = [new[key] / old[key] for old, new in zip(*runs.values(), strict=True)]
        row(f"{what}: {before[key]:.3g} -> {after[key]:.3g} {unit} ({min(ratios):.2f} to {max(ratios):.2f})",
            statistics.median(ratios), "ratio", bar)
        if bar is None:
            regression_row(*([run[key] for run in side] for side in runs.values()))
    print(f"{SETS} sets; medians of {ROUNDS} rounds, with the lowest and highest ratio of a round")
    for step in STEPS:
        by_round(f"operator, CPU for a set, {step}", step, "ms")
    by_round("operator, peak memory", "memory", "MiB", MAX_GROWTH)
    by_round("operator, CPU of a start", "start", "ms", MAX_GROWTH)
    by_round("API server, CPU for a set", "server", "ms")
    by_round("API server, allocated for a set", "allocated, MiB", "MiB")
    for step in STEPS:
        by_round(f"operator, API requests for a set, {step}", f"{step} requests", "requests", MAX_GROWTH)
    for step, bar in zip(STEPS, (None, None, 4, None), strict=True):
        row(f"operator, registry requests for a VM, {step} (before: {before[f'{step} registry']:.3g})", after[f"{step} registry"], "", bar)


def compare_nodes(nodes, baseline, is_hashed):
    before, after = in_turn(baseline, lambda folder: nodes.measure(folder, is_hashed))
    pod = "a pod" if is_hashed else "a VM name without a hash"
    for what, key, unit in ((f"requests for {pod}", "requests", ""), (f"CPU for {pod}", "cpu", "ms"),
                            ("CPU of a start", "start", "ms"), ("peak memory", "memory", "MiB")):
        ratio_rows(f"vk-cocoon, {what}", before[key], after[key], unit, MAX_GROWTH)


def compare_sizes(operators):
    figures = {size: operators.measure(size) for size in SIZES}
    small, large = SIZES[-2:]
    # Before and after the large run, so that a change in the machine's load cancels out.
    again = operators.measure(small)
    ratio(f"API server, CPU for a set, two runs of {small} sets", figures[small], again, "server", "ms")
    figures[small] = {key: (value + again[key]) / 2 for key, value in figures[small].items()}
    lines = [f"{size},{cost['operator']:.2f},{cost['server']:.1f}\n" for size, cost in figures.items()]
    (REPO / "build/cost_by_size.csv").write_text("sets,operator,server\n" + "".join(lines))
    for key, who in (("operator", "operator"), ("server", "API server")):
        ratio(f"{who}, CPU for a set, {small} -> {large} sets", figures[small], figures[large], key, "ms", 1.3)
    for key in ("operator requests", "requests", "allocated, MiB"):
        ratio(f"  {key}", figures[small], figures[large], key, "", 1.3)
    row(f"  objects read for lists (before: {figures[small]['objects read for lists']:.3g})", figures[large]["objects read for lists"], "")


@contextlib.contextmanager
def servers(folder):
    cluster = ReleaseCluster(folder)
    cluster.env.update(COCOON_SIM_GUEST="idle")
    try:
        cluster.start_servers()
        yield cluster
    except Mismatch:
        print(cluster.logs_tail(), file=sys.stderr)
        raise
    finally:
        cluster.stop()


def main():
    baseline = bench.baseline()
    try:
        if node_parts := [part for part in PARTS if part in ("node", "unhashed")]:  # without the policies, which refuse a pod that belongs to no set
            with servers(THIS_BUILD) as cluster:
                nodes = Nodes(cluster)
                for part in node_parts:
                    compare_nodes(nodes, baseline, part == "node")
        if "operator" in PARTS:
            with servers(baseline) as old, servers(THIS_BUILD) as new:
                compare_operators(Operators(old), Operators(new))
        if "scale" in PARTS:
            with servers(THIS_BUILD) as cluster:
                compare_sizes(Operators(cluster))
    except Mismatch as mismatch:
        sys.exit(f"MISMATCH: {mismatch}")
    print(f"bench-cost: {bench.missed} bars missed")
    sys.exit(int(bench.missed > 0))


if __name__ == "__main__":
    enter_namespace()
    main()
