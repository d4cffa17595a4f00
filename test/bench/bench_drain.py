"""make bench, the drain's rows: all guests of a node move to an empty one, first few and then many (BENCH_DRAIN_GUESTS).

It cordons and evicts as `kubectl drain` does, but through the API: kubectl's own rate limit and its polling of each pod
would set the pace. Progress comes from a watch, and each guest is read once before and once after."""
import collections
import os
import pathlib
import sys
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from api import Api
from bench import cpu_ms, memory, roomy_cluster, row, run
from cases import SET, cocoonset, is_ready
from cluster import Mismatch, enter_namespace, wait
from guest_watch import ask
from server_cost import GO_DEFAULTS, server_cost, server_pids

FEW, MANY = map(int, os.environ.get("BENCH_DRAIN_GUESTS", "20,200").split(","))
PATIENCE = 1200
TIME = "time, s"


def await_ready(api, pods, node, count):
    """{pod name: address} once that many pods are ready on the node."""
    ready = {}
    deadline = time.monotonic() + PATIENCE
    query = f"watch=true&resourceVersion=0&timeoutSeconds=30&fieldSelector=spec.nodeName%3D{node.name}"
    # The API server ends a watch that falls behind; the next one begins with the present pods.
    while time.monotonic() < deadline:
        for frame in api.watch(f"{pods}?{query}"):
            if frame["type"] != "ERROR" and is_ready(frame["object"]):
                ready[frame["object"]["metadata"]["name"]] = frame["object"]["status"]["podIP"]
            if len(ready) == count:
                return ready
    raise Mismatch(f"{len(ready)} of {count} pods were ready on {node.name} after {PATIENCE} s")


def read_guests(addresses):
    """{pod name: (counter, boot id)}"""
    return {pod: wait(f"the guest of {pod} responds", 30, lambda address=address: ask(address, 10))
            for pod, address in addresses.items()}


def children_cpu_ms(pid):
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[13]) + int(fields[14])) * 1000 / os.sysconf("SC_CLK_TCK")


def costs(cluster, api, source, target):
    """Totals so far, by who has spent them."""
    pids = {"cocoon-operator": cluster.operator.pid, "vk-cocoon, drained": source.vk.pid, "vk-cocoon, receiving": target.vk.pid,
            "registry": cluster.registry.pid, **server_pids(cluster)}
    found = collections.Counter({f"{name}: CPU, ms": cpu_ms(pid) for name, pid in pids.items()})
    for node in (source, target):
        found["simulated CLI: CPU, ms"] += children_cpu_ms(node.vk.pid)
        found["simulated CLI: calls"] += sum(path.stat().st_size for path in (node.root / "sim/calls").iterdir())
    return {**found, "registry: requests": cluster.registry.log.read_text(errors="replace").count(' HTTP/1.1" '),
            **{f"kube-apiserver: {key}": value for key, value in server_cost(cluster, api).items()}}


def drain(cluster, api, name, count):
    """Returns the costs for each guest. Each run has new nodes, so that peak memory is its own."""
    core, sets = f"/api/v1/namespaces/{name}", f"/apis/{SET}v1/namespaces/{name}/cocoonsets"
    api.must("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
    wait("the service account", 30, lambda: api.get(f"{core}/serviceaccounts/default"))
    source = cluster.add_node(VK_NODE_POOL=name)
    for number in range(count):
        api.must("POST", sets, cocoonset(f"set-{number}", nodePool=name))
    before = read_guests(await_ready(api, f"{core}/pods", source, count))
    target = cluster.add_node(VK_NODE_POOL=name)
    wait(f"{target.name} takes pods", 30, lambda: not any(
        taint["key"].startswith("node.kubernetes.io/") for taint in api.get(f"/api/v1/nodes/{target.name}")["spec"].get("taints", [])))

    earlier, begin = costs(cluster, api, source, target), time.monotonic()
    api.merge(f"/api/v1/nodes/{source.name}", {"spec": {"unschedulable": True}})
    for pod in before:
        api.must("POST", f"{core}/pods/{pod}/eviction", {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}})
    addresses = await_ready(api, f"{core}/pods", target, count)
    seconds = time.monotonic() - begin
    each = {key: (value - earlier[key]) / count for key, value in costs(cluster, api, source, target).items()}

    row(f"drain of {count} guests, until all are Ready on another node", seconds, "s")
    for what, node in (("drained", source), ("receiving", target)):
        row(f"  vk-cocoon, {what}: peak memory", memory(node.vk.pid, "VmHWM"), "MiB", 40)
    row("  guests with another boot id or a lower counter", sum(
        boot_id != before[pod][1] or counter < before[pod][0] for pod, (counter, boot_id) in read_guests(addresses).items()), "", 0)
    row("  entries in status.stateLosses", sum(
        len(found.get("status", {}).get("stateLosses", [])) for found in api.must("GET", sets)["items"]), "", 0)
    api.must("DELETE", sets)
    wait("the sets are gone", PATIENCE, lambda: not api.must("GET", f"{sets}?limit=1")["items"], 1)
    return {TIME: seconds / count, **each}


def measure(cluster):
    api = Api(cluster.dir / "kube")
    # Few before and after many, so that a change in the machine's load cancels out.
    first, many, last = (drain(cluster, api, name, count) for name, count in (("first", FEW), ("many", MANY), ("last", FEW)))
    print(f"for each guest, at {FEW} -> at {MANY}")
    for key, value in many.items():
        few = (first[key] + last[key]) / 2
        row(f"  {key}: {few:.3g} -> {value:.3g}", value / few if few else "-", "ratio", 1.3 if key == TIME else None)


if __name__ == "__main__":
    enter_namespace()
    os.environ["COCOON_SIM_MEMORY_MIB"] = "1"  # the daemons are measured here, and transfers in bench_calls
    # At the usual 50 ticks a second, the guests that wait for their turn would take the CPU from those that move.
    os.environ.setdefault("COCOON_SIM_TICK_MS", "500")
    os.environ.update(GO_DEFAULTS)
    run("bench_drain", measure, roomy_cluster())
