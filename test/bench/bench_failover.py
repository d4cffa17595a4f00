"""make bench, the failover's rows: a host with many guests (BENCH_FAILOVER_GUESTS) is lost, and they resume their periodic
copies on another. Meanwhile a guest of the same namespace, on a third host, is paused and resumed again and again.

Real hosts have processors of their own. So the hosts of the failover get half of this machine's, and the control plane
and the third host share the other half. If the bar is missed although reconciles hardly wait, that half was too busy."""
import concurrent.futures
import contextlib
import os
import pathlib
import re
import statistics
import sys
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from api import Api
from bench import roomy_cluster, row, run
from bench_drain import PATIENCE, await_ready, read_guests
from cases import SET, VM, cocoonset
from cluster import Mismatch, enter_namespace, wait
from server_cost import GO_DEFAULTS

GUESTS = int(os.environ.get("BENCH_FAILOVER_GUESTS", "200"))
USUAL_PAUSES = 10
NAMESPACE = "failover"
PODS, SETS = f"/api/v1/namespaces/{NAMESPACE}/pods", f"/apis/{SET}v1/namespaces/{NAMESPACE}/cocoonsets"
PROCESSORS = sorted(os.sched_getaffinity(0))


@contextlib.contextmanager
def on_processors(numbers):
    """For the processes that are started meanwhile, and all that those start later."""
    before = os.sched_getaffinity(0)
    os.sched_setaffinity(0, numbers or before)
    try:
        yield
    finally:
        os.sched_setaffinity(0, before)


def add_busy_host(cluster, **settings):
    with on_processors(PROCESSORS[len(PROCESSORS) // 2:]):
        return cluster.add_node(VK_NODE_POOL=NAMESPACE, COCOON_SIM_PROFILE="cocoon-qemu", **settings)


def seconds_until(api, suspend):
    """Suspends or resumes the bystander."""
    begin, phase = time.monotonic(), "Suspended" if suspend else "Running"
    edited = api.merge(f"{SETS}/bystander", {"spec": {"suspend": suspend}})["metadata"]
    query = f"watch=true&resourceVersion={edited['resourceVersion']}&timeoutSeconds={PATIENCE}&fieldSelector=metadata.name%3Dbystander"
    for frame in api.watch(f"{SETS}?{query}"):
        status = frame["object"].get("status", {})
        if frame["type"] != "ERROR" and (status["phase"], status["observedGeneration"]) == (phase, edited["generation"]):
            return time.monotonic() - begin
    raise Mismatch(f"the bystander is not {phase}")


def pause(api):
    """Returns its seconds."""
    seconds = seconds_until(api, True)
    seconds_until(api, False)
    time.sleep(0.5)  # for the clean-up after the resume
    return seconds


def fill(cluster, api):
    """Returns the host that will be lost, and its guests."""
    node = add_busy_host(cluster, VK_COPY_INTERVAL_SECONDS="20")
    for number in range(GUESTS):
        api.must("POST", SETS, cocoonset(f"set-{number}", nodePool=NAMESPACE))
    guests = read_guests(await_ready(api, PODS, node, GUESTS))
    wait("each guest has a copy", PATIENCE, lambda: all(
        VM + "last-copy" in pod["metadata"]["annotations"] for pod in api.must("GET", PODS)["items"]), 2)
    return node, guests


def declare_lost(api, node):
    """As the node lifecycle controller and then an administrator would."""
    path = f"/api/v1/nodes/{node.name}"
    api.must("PATCH", f"{path}/status", {"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}},
             "application/strategic-merge-patch+json")
    api.merge(path, {"spec": {"taints": [{"key": "node.kubernetes.io/out-of-service", "effect": "NoSchedule"}]}})


def queue_totals(cluster):
    """The number of the operator's reconciles of sets so far, and the seconds that they have waited for a worker."""
    text = cluster.metrics(None)
    return [float(re.search(rf'workqueue_queue_duration_seconds_{part}{{[^}}]*"cocoonset"[^}}]*}} (\S+)', text)[1])
            for part in ("count", "sum")]


def measure(cluster):
    api = Api(cluster.dir / "kube")
    api.must("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE}})
    wait("the service account", 30, lambda: api.get(f"/api/v1/namespaces/{NAMESPACE}/serviceaccounts/default"))
    lost, before = fill(cluster, api)
    cluster.lose_node(lost)
    target, third = add_busy_host(cluster), cluster.add_node(VK_NODE_POOL="bystander")
    api.must("POST", SETS, cocoonset("bystander", nodePool="bystander"))
    await_ready(api, PODS, third, 1)
    usual = statistics.median(pause(api) for _ in range(USUAL_PAUSES))

    earlier, begin, pauses = queue_totals(cluster), time.monotonic(), []
    declare_lost(api, lost)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        resumed = pool.submit(await_ready, Api(cluster.dir / "kube"), PODS, target, GUESTS)
        while not resumed.done():
            pauses.append(pause(api))
    row(f"failover of {GUESTS} guests, until all are Ready on another node", time.monotonic() - begin, "s")
    row("  guests with another boot id", sum(
        boot_id != before[pod][1] for pod, (_, boot_id) in read_guests(resumed.result()).items()), "", 0)
    row("  a pause in their namespace, before: median", usual, "s")
    row(f"  the same meanwhile: median of {len(pauses)}", statistics.median(pauses), "s")
    row("  the same meanwhile: longest", max(pauses), "s")
    row("  ratio of the medians", statistics.median(pauses) / usual, "ratio", 2)
    reconciles, waited = (now - then for now, then in zip(queue_totals(cluster), earlier, strict=True))
    row("  a reconcile's wait for a worker of the operator: mean", waited / reconciles, "s")
    row("  load average", os.getloadavg()[0], "")


if __name__ == "__main__":
    enter_namespace()
    os.environ["COCOON_SIM_MEMORY_MIB"] = "1"  # the daemons are measured here, and transfers in bench_calls
    os.environ.setdefault("COCOON_SIM_TICK_MS", "500")
    os.environ.update(GO_DEFAULTS)
    with on_processors(PROCESSORS[:len(PROCESSORS) // 2]):
        run("bench_failover", measure, roomy_cluster())
