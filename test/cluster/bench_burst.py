"""make bench, the node agent's rows: 200 pods created at once on one node whose host answers at once, then 30 s idle with
probes. The pods come bound and belong to no set, and the guests are cocoon-sim's idle ones, so that neither operator,
scheduler nor boots set the pace."""
import concurrent.futures
import os
import subprocess
import time

from api import Api
from bench import cpu_seconds, memory, row, run
from cluster import IMAGE, Mismatch, enter_namespace, wait

PODS = 200
PATH = "/api/v1/namespaces/default/pods"
SET, VM = "cocoonset.cocoonstack.io/", "vm.cocoonstack.io/"
PATIENCE = 300


def manifest(number, node):
    return {"apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": f"burst-{number}", "annotations": {
                SET + "image": IMAGE, SET + "managed": "true", SET + "mode": "run", SET + "os": "linux",
                SET + "snapshot-policy": "never", VM + "name": f"vk-default-burst-{number}"}},
            "spec": {"nodeName": node.name, "tolerations": [{"operator": "Exists"}],
                     "containers": [{"name": "agent", "image": IMAGE}]}}


def open_files(pid):
    return len(os.listdir(f"/proc/{pid}/fd"))


def is_ready(pod):
    return pod["metadata"]["annotations"].get(VM + "lifecycle-state") == "ready" and any(
        c["type"] == "Ready" and c["status"] == "True" for c in pod["status"].get("conditions", []))


def await_ready(api):
    """By a watch: lists of all pods would take the cores from what is measured."""
    ready = set()
    for frame in api.watch(f"{PATH}?watch=true&resourceVersion=0&timeoutSeconds={PATIENCE}"):
        if frame["type"] != "ERROR" and is_ready(frame["object"]):
            ready.add(frame["object"]["metadata"]["name"])
        if len(ready) == PODS:
            return
    raise Mismatch(f"{len(ready)} of {PODS} pods were ready when the watch ended")


def measure(cluster):
    node, api = cluster.nodes[0], Api(cluster.dir / "kube")
    pid = node.vk.pid
    subprocess.run(["ip", "route", "add", "local", f"{node.subnet}.0/24", "dev", "lo"], check=True)  # answers the probes
    wait("the service account", 30, lambda: api.get("/api/v1/namespaces/default/serviceaccounts/default"))
    # The API server takes them one by one; the node agent is to meet them all in one moment.
    with node.vk.held():
        for number in range(PODS):
            api.must("POST", PATH, manifest(number, node))
        begin, cpu, files = time.monotonic(), cpu_seconds(pid), open_files(pid)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        ready = pool.submit(await_ready, api)
        while not ready.done():  # the kernel keeps no high-water mark of descriptors
            files = max(files, open_files(pid))
            time.sleep(0.01)
        ready.result()
    row(f"{PODS} pods at once on a host that answers at once: to Ready", time.monotonic() - begin, "s")
    row("  vk-cocoon: CPU", cpu_seconds(pid) - cpu, "s")
    row("  vk-cocoon: peak memory", memory(pid, "VmHWM"), "MiB")
    row("  vk-cocoon: most open files, sampled every 10 ms", files, "")
    time.sleep(5)  # the last events are written
    cpu = cpu_seconds(pid)
    time.sleep(30)
    row("  then 30 s idle with probes: CPU", cpu_seconds(pid) - cpu, "s", 0.5)
    row("  the same: resident memory", memory(pid, "VmRSS"), "MiB", 24)
    row("  the same: of that its own, not pages of libraries", memory(pid, "RssAnon"), "MiB")
    row("  the same: open files", open_files(pid), "")
    row("  the same: pods that are not ready", PODS - sum(map(is_ready, api.must("GET", PATH)["items"])), "", 0)


if __name__ == "__main__":
    enter_namespace()
    os.environ["COCOON_SIM_GUEST"] = "idle"
    run("bench_burst", measure)
