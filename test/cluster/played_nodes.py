"""A scheduler and nodes that exist only as API writes, for benchmarks of the operator with thousands of pods.

Each pod gets the writes that vk-cocoon 0.3.0 makes for it, in the same order, and each hibernate pushes a manifest to the registry."""
import hashlib
import http.client
import json
import queue
import threading
import time

from api import Api
from cluster import Mismatch

PODS = "/api/v1/namespaces/default/pods"
SET, VM = "cocoonset.cocoonstack.io/", "vm.cocoonstack.io/"
MANIFEST_TYPE = "application/vnd.oci.image.manifest.v1+json"
BLOB = b"{}"
BLOB_DIGEST = "sha256:" + hashlib.sha256(BLOB).hexdigest()
FILES = ("config.json", "state.json", "memory-ranges", "cow.raw")
STARTED = "2026-01-01T00:00:00Z"
THREADS = 6


def follow(api, path, on_event):
    """Calls on_event(type, object) for each change from now on, on a thread of its own."""
    def run(version):
        while True:
            try:
                for frame in api.watch(f"{path}?watch=true&timeoutSeconds=3600&resourceVersion={version}"):
                    if frame["type"] == "ERROR":  # the server's watch cache has not reached that version yet
                        break
                    version = frame["object"]["metadata"]["resourceVersion"]
                    on_event(frame["type"], frame["object"])
            except (OSError, ValueError):
                pass  # the server is stopping
            time.sleep(0.2)
    threading.Thread(target=run, args=[api.must("GET", path)["metadata"]["resourceVersion"]], daemon=True).start()


def goal_of(pod):
    metadata = pod["metadata"]
    if metadata.get("deletionTimestamp"):
        return "deleted"
    return "hibernated" if metadata["annotations"].get(VM + "hibernate") == "true" else "ready"


def status(address):
    is_running = bool(address)
    state = {"running": {"startedAt": STARTED}, "waiting": None} if is_running else \
        {"running": None, "waiting": {"reason": "Hibernated"}}
    conditions = [{"type": name, "status": str(is_running or name == "Initialized"), "lastTransitionTime": STARTED}
                  for name in ("Initialized", "ContainersReady", "Ready")]
    return {"status": {"phase": "Running", "startTime": STARTED, "hostIP": "10.0.0.1", "conditions": conditions,
                       "podIP": address, "podIPs": [{"ip": address}] if is_running else None,
                       "containerStatuses": [{"name": "agent", "ready": is_running, "restartCount": 0, "image": "image",
                                              "imageID": "", "state": {k: v for k, v in state.items() if v}}]}}


class PlayedNodes:
    def __init__(self, cluster, agent=None):
        """agent: the Api for the nodes' requests; by default an administrator's."""
        self.scheduler = Api(cluster.dir / "kube")
        self.api, self.registry = agent or self.scheduler, cluster.oci_registry.split("/", 1)
        self.work, self.local = queue.Queue(), threading.local()
        self.goals, self.problems = {}, []
        self.send("POST", f"{self.registry[1]}/blobs", "/blobs/uploads/")
        self.send("PUT", None, f"{self.local.location}&digest={BLOB_DIGEST}", BLOB)
        follow(self.api, PODS, self.on_pod)
        for _ in range(THREADS):
            threading.Thread(target=self.run, daemon=True).start()

    def on_pod(self, kind, pod):
        uid = pod["metadata"]["uid"]
        if kind == "DELETED":
            self.goals.pop(uid, None)
        elif self.goals.get(uid) != goal_of(pod):
            self.goals[uid] = goal_of(pod)
            self.work.put(pod)

    def run(self):
        while True:
            pod = self.work.get()
            try:
                {"ready": self.start, "hibernated": self.hibernate, "deleted": self.delete}[goal_of(pod)](pod)
            except (Mismatch, OSError) as problem:
                self.problems.append(f"{pod['metadata']['name']}: {problem}")

    def send(self, method, repository, path, body=None, content="application/octet-stream"):
        if not hasattr(self.local, "connection"):
            self.local.connection = http.client.HTTPConnection(self.registry[0], timeout=60)
        self.local.connection.request(method, f"/v2/{repository}{path}" if repository else path, body, {"Content-Type": content})
        response = self.local.connection.getresponse()
        text, self.local.location = response.read(), response.getheader("Location")
        if response.status >= 300:
            raise Mismatch(f"{method} {path}: {response.status} {text}")

    def annotate(self, pod, **annotations):
        self.api.merge(f"{PODS}/{pod['metadata']['name']}",
                       {"metadata": {"annotations": {VM + key.replace("_", "-"): value for key, value in annotations.items()}}})

    def report(self, pod, state, **annotations):
        self.annotate(pod, lifecycle_state=state, lifecycle_observed_generation=pod["metadata"]["annotations"][SET + "generation"], **annotations)

    def write_status(self, pod, address):
        self.api.must("PATCH", f"{PODS}/{pod['metadata']['name']}/status", status(address),
                      "application/strategic-merge-patch+json")

    def start(self, pod):
        name, number = pod["metadata"]["name"], int(pod["metadata"]["uid"][:8], 16)
        address = f"10.{number % 200 + 10}.{number // 200 % 250}.{number // 50000 % 250 + 1}"
        if not pod["spec"].get("nodeName"):
            self.scheduler.must("POST", f"{PODS}/{name}/binding", {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name},
                                                                   "target": {"apiVersion": "v1", "kind": "Node", "name": "played"}})
        self.report(pod, "creating")
        self.annotate(pod, id=f"{number:013d}{int(pod['metadata']['resourceVersion']):013d}", ip=address)
        self.write_status(pod, address)
        self.report(pod, "ready", **({"identity": "confirmed"} if SET + "pooled" in pod["metadata"]["annotations"] else {}))

    def hibernate(self, pod):
        annotations = pod["metadata"]["annotations"]
        repository = f"{self.registry[1]}/{annotations[VM + 'name']}"
        blob = {"mediaType": "application/octet-stream", "digest": BLOB_DIGEST, "size": len(BLOB)}
        manifest = {"schemaVersion": 2, "mediaType": MANIFEST_TYPE, "config": blob,
                    "layers": [dict(blob, annotations={"org.opencontainers.image.title": name}) for name in FILES],
                    "annotations": {"cocoonstack.snapshot.baseimage": annotations[SET + "image"],
                                    "cocoonstack.snapshot.id": pod["metadata"]["uid"],
                                    "org.opencontainers.image.created": STARTED}}
        begin, commit = {}, {}
        if VM + "epoch" in annotations:  # from an operator that keeps a record
            saves = int(annotations.get(VM + "snapshot", "0.0").split()[0].split(".")[1])
            epoch = manifest["annotations"]["cocoonstack.snapshot.epoch"] = f"{annotations[VM + 'epoch']}.{saves + 1}"
            begin, commit = {"snapshot": epoch}, {"snapshot": f"{epoch} sha256:{hashlib.sha256(json.dumps(manifest).encode()).hexdigest()}"}
        self.report(pod, "hibernating", **begin)
        self.send("POST", repository, f"/blobs/uploads/?mount={BLOB_DIGEST}&from={self.registry[1]}/blobs")
        self.send("PUT", repository, "/manifests/hibernate", json.dumps(manifest), MANIFEST_TYPE)
        self.annotate(pod, id=None, ip=None, **commit)
        self.report(pod, "hibernated")
        self.write_status(pod, None)

    def delete(self, pod):
        self.api.must("DELETE", f"{PODS}/{pod['metadata']['name']}", {"gracePeriodSeconds": 0})
