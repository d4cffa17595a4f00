"""test/run bench-claims: from the POST of a claim to its Ready event, beside the same API writes without the daemons.

BENCH_CLAIM_ROUNDS: rounds of 20 claims for each figure. BENCH_WARM_SETS: the large pool. Arguments choose among PARTS."""
import collections
import concurrent.futures
import contextlib
import json
import os
import pathlib
import queue
import sys
import tempfile
import time
import uuid
from statistics import median

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import bench
from bench import requests_by_verb, row
from cases import PATIENCE, SET, VM, SharedCluster, expect
from claims import DEFAULT, claims_of, cocoonclaim, cocoonpool, is_claim_ready, pools_of
from cluster import REPO, Mismatch, enter_namespace, wait
from played_nodes import PODS, PlayedNodes, follow
from real_guests import kubelet_access

ROUNDS, WARM_SETS = int(os.environ.get("BENCH_CLAIM_ROUNDS", "5")), int(os.environ.get("BENCH_WARM_SETS", "2000"))
PARTS = ("plain", "secret", "first-burst", "command", "large")
BATCH = 20
QUIET_S = 1.2  # the operator postpones some writes by a second
CLAIMS, POOLS, SETS = claims_of(DEFAULT), pools_of(DEFAULT), f"/apis/{SET}v1/namespaces/default/cocoonsets"
SECRET = {"envFrom": [{"secretRef": {"name": "key"}}]}
MANNERS = {"one at a time": False, f"{BATCH} at once": True}


def bare(value):
    """The same path, object or CRD in an API group and a namespace that the daemons ignore."""
    return json.loads(json.dumps(value).replace("cocoonstack.io", "cocoon.example").replace("/namespaces/default/", "/namespaces/bare/"))


def copy_of(found, name):
    metadata = {key: found["metadata"].get(key) for key in ("labels", "annotations")}
    return bare({**found, "metadata": {**metadata, "name": name}})


class Bench:
    def __init__(self, cluster):
        self.cluster, self.api, self.times = cluster, cluster.api, cluster.dir / "cli-times"
        self.clients = concurrent.futures.ThreadPoolExecutor(BATCH)
        self.events, self.served, self.pool, self.bodies = collections.defaultdict(queue.SimpleQueue), [], None, None
        self.api.must("POST", "/api/v1/namespaces", {"metadata": {"name": "bare"}})
        self.api.must("POST", "/api/v1/namespaces/default/secrets", {"metadata": {"name": "key"}, "stringData": {"KEY": "value"}})
        for plural in ("cocoonsets", "cocoonclaims"):
            cluster.apply(bare((cluster.crds / f"{plural}.yaml").read_text()))
        wait("the copies of the CRDs", PATIENCE, lambda: self.api.get(bare(SETS)) and self.api.get(bare(CLAIMS)))
        for path in (CLAIMS, bare(CLAIMS)):
            follow(self.api, path, self.on_claim)

    def on_claim(self, _, claim):
        if is_claim_ready(claim):
            self.events[claim["metadata"]["name"]].put((time.monotonic(), claim))

    def fill(self, name):
        self.pool = name
        self.api.must("POST", POOLS, cocoonpool(DEFAULT, name, replicas=BATCH))
        self.await_rest()

    def await_rest(self):
        """Removes the last round, as the garbage collector would, and waits for the refill."""
        def is_quiet():
            before = requests_by_verb(self.cluster.metrics_port)
            time.sleep(QUIET_S)
            pool = self.api.must("GET", f"{POOLS}/{self.pool}")
            return pool.get("status", {}).get("readyReplicas") == pool["spec"]["replicas"] and before == requests_by_verb(self.cluster.metrics_port)
        while self.served:
            claim = self.served.pop()
            self.api.must("DELETE", f"{CLAIMS}/{claim['metadata']['name']}")
            self.api.must("DELETE", f"{SETS}/{claim['status']['setName']}")
        wait("the pool is full and the operator idle", PATIENCE + WARM_SETS, is_quiet, 0)

    def claim(self, _, spec):
        name, begin = str(uuid.uuid4()), time.monotonic()
        self.api.must("POST", CLAIMS, cocoonclaim(name, self.pool, **spec))
        end, claim = self.events[name].get(timeout=PATIENCE)
        expect("the claim got a warm set", claim["status"]["warm"], True)
        self.served.append(claim)
        return (end - begin) * 1000

    def prepare_bare(self):
        """The bare side writes to copies of what one real claim has left."""
        self.claim(0, SECRET)
        status = self.served[0]["status"]
        found, pod = self.api.must("GET", f"{SETS}/{status['setName']}"), self.api.must("GET", f"{PODS}/{status['podName']}")
        pod["spec"]["nodeName"] = "bare"
        for number in range(BATCH):
            for path, model in ((bare(SETS), found), (bare(PODS), pod)):
                self.api.must("POST", path, copy_of(model, f"s{number}"))
                self.api.merge(f"{path}/s{number}/status", bare({"status": model["status"]}))
        patches = [(SETS, {key: found["metadata"][key] for key in ("ownerReferences", "labels", "annotations")}),
                   *((PODS, {"annotations": {key: pod["metadata"]["annotations"][key]}}) for key in (SET + "claim-record", VM + "environment"))]
        self.bodies = json.dumps(bare([patches, status])).replace(self.served[0]["metadata"]["uid"], "CLAIM-UID")
        self.round(self.bare_claim, SECRET, True)  # opens the clients' connections

    def bare_claim(self, number, spec):
        name, path = str(uuid.uuid4()), bare(CLAIMS)
        claim, (patches, status) = bare(cocoonclaim(name, self.pool, **spec)), json.loads(self.bodies.replace("CLAIM-UID", name))
        begin = time.monotonic()
        self.api.must("POST", path, claim)
        for target, metadata in patches if spec else patches[:1]:
            self.api.merge(f"{target}/s{number}", {"metadata": metadata})
        self.api.merge(f"{path}/{name}/status", {"status": status})
        return (self.events[name].get(timeout=PATIENCE)[0] - begin) * 1000

    def first_output(self, number, spec):
        """Through the API server, on a new connection."""
        begin = time.monotonic()
        self.claim(number, spec)
        with contextlib.closing(self.api.connect(PATIENCE)) as connection:
            connection.request("GET", f"{PODS}/{self.served[-1]['status']['podName']}/exec?stdout=1&command=echo&command=hello", headers={
                "Authorization": "Bearer " + self.api.token, "Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
                "Sec-WebSocket-Key": "A" * 22 + "==", "Sec-WebSocket-Protocol": "v4.channel.k8s.io"})
            received = b""
            while b"\1hello" not in received:
                if not (more := connection.sock.recv(4096)):
                    raise Mismatch(f"exec: {received!r}")
                received += more
            return (time.monotonic() - begin) * 1000

    def round(self, function, spec, is_burst):
        return list((self.clients.map if is_burst else map)(function, range(BATCH), [spec] * BATCH))

    def compare(self, what, spec, is_burst, restarts=False):
        """Returns the median, and its ratio to that of the bare writes."""
        real, writes, execs = [], [], []
        if is_burst and not restarts:
            self.await_rest()
            self.round(self.claim, spec, True)  # the first burst has its own figure
        for _ in range(ROUNDS):
            self.await_rest()
            if restarts:
                self.cluster.operator.stop()
                self.cluster.start_operator()
                self.await_rest()
            writes += self.round(self.bare_claim, spec, is_burst)
            self.times.write_text("")
            real += self.round(self.claim, spec, is_burst)
            execs += [float(line.split()[1]) for line in self.times.read_text().splitlines() if line.startswith("vm.exec ")][:BATCH]
        row(f"{what}: median", round(median(real)), "ms")
        if spec:
            row("  the CLI's exec, which the ratio leaves out", median(execs), "ms")
        ratio = (median(real) - (median(execs) if spec else 0)) / median(writes)
        row("  the bare writes", round(median(writes)), "ms")
        row("  ratio", ratio, "", 2 if is_burst else 1.5)
        return median(real), ratio


def with_a_real_node(run, parts):
    node = run.cluster.add_node(COCOON_SIM_TIMES=str(run.times))

    def bind(kind, pod):
        if kind == "ADDED" and (name := pod["metadata"]["name"]).startswith("real-"):
            run.api.call("POST", f"{PODS}/{name}/binding", {"metadata": {"name": name}, "target": {"kind": "Node", "name": node.name}})
    follow(run.api, PODS, bind)
    run.fill("real")
    run.prepare_bare()
    for part, what, spec in (("plain", "a claim", {}), ("secret", "a claim with a Secret", SECRET)):
        for manner, is_burst in MANNERS.items() if part in parts else ():
            run.compare(f"{what}, {manner}", spec, is_burst)
        if "command" in parts:
            run.await_rest()
            row(f"{what}, to the first command's output: median", round(median(run.round(run.first_output, spec, False))), "ms")
    if "first-burst" in parts:
        run.compare(f"an operator's first {BATCH} at once", {}, True, restarts=True)
    run.api.merge(f"{POOLS}/real", {"spec": {"replicas": 0}})
    run.await_rest()
    wait("the sets are gone", PATIENCE, lambda: not run.api.must("GET", SETS)["items"], 0.5)
    node.vk.stop()


def with_played_nodes(run):
    nodes = PlayedNodes(run.cluster)
    run.fill("played")
    small = run.compare(f"{BATCH} warm sets on played nodes, one at a time", {}, False)
    run.api.merge(f"{POOLS}/played", {"spec": {"replicas": WARM_SETS}})
    large = run.compare(f"{WARM_SETS} warm sets, one at a time", {}, False)
    row(f"  as a multiple of the time with {BATCH}", large[0] / small[0], "", 1.2)
    row("  the same, each relative to its bare writes", large[1] / small[1], "", 1.2)
    expect("failed requests of the played nodes", nodes.problems[:3], [])


def main():
    parts = sys.argv[1:] or PARTS
    if not set(parts) <= set(PARTS):
        sys.exit(f"the parts are: {', '.join(PARTS)}")
    cluster = SharedCluster(tempfile.mkdtemp(prefix="cocoon-claims-"))
    cluster.env.update(KUBE_PARTS="apiserver", KUBE_APISERVER_FLAGS=f"--disable-admission-plugins=ServiceAccount {kubelet_access(cluster.dir)}")
    try:
        cluster.start_servers()
        cluster.start_daemons()
        run = Bench(cluster)
        with_a_real_node(run, parts)
        if "large" in parts:
            with_played_nodes(run)
        row("load average of the last five minutes", os.getloadavg()[1], "")
    except Mismatch as mismatch:
        sys.exit(f"MISMATCH: {mismatch}\n{cluster.logs_tail()}")
    finally:
        cluster.stop()
    (REPO / "build/bench_claims.json").write_text(json.dumps(bench.rows))
    print(f"bench_claims: {bench.missed} bars missed")
    sys.exit(int(bench.missed > 0))


if __name__ == "__main__":
    enter_namespace()
    main()
