#!/usr/bin/env python3
"""Which memory a guest resumes with when its :hibernate tag, its set or its node is not as it was left, on real servers.
Words on the command line choose cases. many_layers moves 4 GiB several times, and runs only when it is named."""
import contextlib
import hashlib
import json
import os
import pathlib
import sys
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, VM, Suite, all_roles, cocoonset, cocoonsnapshot, expect, expect_in, run_suites  # noqa: E402
from cluster import REPO, Daemon, enter_namespace, free_ports, http_get, wait  # noqa: E402

MANIFEST = "application/vnd.oci.image.manifest.v1+json"


def registry(case, method, vm, path, body=None, content_type=MANIFEST):
    url = f"{case.cluster.registry_url}/v2/cocoon/{vm}/{path}"
    request = urllib.request.Request(url, body, {"Accept": MANIFEST, "Content-Type": content_type}, method=method)
    with urllib.request.urlopen(request, timeout=PATIENCE) as response:
        return response.read()


def upload(case, vm, document):
    """Returns digest and size of the new blob."""
    body = json.dumps(document).encode()
    digest = "sha256:" + hashlib.sha256(body).hexdigest()
    with urllib.request.urlopen(f"{case.cluster.registry_url}/v2/cocoon/{vm}/blobs/uploads/", b"", PATIENCE) as response:
        path = response.headers["Location"].split(f"/{vm}/", 1)[1]
    registry(case, "PUT", vm, f"{path}&digest={digest}", body, "application/octet-stream")
    return {"digest": digest, "size": len(body)}


def resume(case, **spec):
    case.edit(suspend=False, **spec)
    case.await_running()
    wait("the tag is deleted", PATIENCE, lambda: not case.snapshot_digest())


def work(case):
    """Until the watch has seen a counter that no earlier snapshot has."""
    case.boot_ids()
    history = case.watch.history(case.vm_name())
    before = history.highest
    wait("the guest works", PATIENCE, lambda: case.boot_ids() and history.highest > before, 0.3)


def take(case, name):
    case.api.must("POST", case.snapshots, cocoonsnapshot(name))
    wait("the snapshot", PATIENCE, lambda: case.api.get(f"{case.snapshots}/{name}").get("status", {}).get("readyToUse"), 0.2)
    return case.api.get(f"{case.snapshots}/{name}")["status"]["tag"]


@contextlib.contextmanager
def gateway(case, **faults):
    """Yields the address of a fault_proxy.py in front of the registry."""
    cluster, name = case.cluster, f"gateway-{case.namespace}"
    with contextlib.ExitStack() as stack:
        with cluster.node_lock:  # the port is taken only once it listens
            port, = free_ports(1)
            options = {"name": "registry", "host": "127.0.0.1", "port": port, "upstream": int(cluster.registry_url.rsplit(":", 1)[1]),
                       "seed": 0, "rate": 0, "report": str(cluster.dir / f"{name}.json"), **faults}
            proxy = Daemon(name, [sys.executable, REPO / "test/cluster/fault_proxy.py", json.dumps(options)], cluster.env,
                           cluster.dir / f"{name}.log")
            stack.callback(proxy.start().stop)
            wait("the gateway", PATIENCE, lambda: http_get(f"http://127.0.0.1:{port}/v2/"))
        yield f"127.0.0.1:{port}"


@contextlib.contextmanager
def late_write(case, manifest, **environment):
    """A gateway times out on the first PUT of :hibernate, and delivers it after the second hibernate. The guest resumes
    inside the block, which gets its node."""
    with gateway(case, hold="/manifests/hibernate") as address:
        node = case.add_node(OCI_REGISTRY=f"{address}/cocoon", **environment)
        guests, vm = case.start(manifest), case.vm_name()
        case.suspend()
        resume(case)
        work(case)
        case.suspend()
        second = case.cluster.manifest(vm, "hibernate")[0]
        http_get(f"http://{address}/deliver")
        expect("epoch of the tag", case.cluster.manifest(vm, "hibernate")[0]["annotations"]["cocoonstack.snapshot.epoch"], "1.1")
        expect("layers of a CocoonSnapshot taken now", case.cluster.manifest(vm, take(case, "now"))[0]["layers"], second["layers"])
        yield node
        case.expect_kept(guests)


def late_write_released(case):
    with late_write(case, cocoonset(hibernatePolicy="release")):
        resume(case, nodeName=case.add_node().name)
    expect_in("the Warning", "was set back to", case.await_warning("SnapshotTagOutdated"))


def late_write_retained(case):
    with late_write(case, cocoonset()) as node:
        node.cocoon("snapshot", "rm", case.vm_name())
        resume(case)


def late_tombstone(case):
    """A user's tag shares the manifest, so the clean-up after a resume needs a tombstone. That arrives after the next
    hibernate, and another process of the operator has to tell it from a user's deletion."""
    case.add_node()
    guests, vm = case.start(cocoonset()), case.vm_name()
    case.suspend()
    registry(case, "PUT", vm, "manifests/mine", registry(case, "GET", vm, "manifests/hibernate"))
    with gateway(case, hold="/manifests/hibernate") as address, \
            case.cluster.operator_with(OCI_REGISTRY=f"{address}/cocoon", LATE_WRITE_WAIT="1h"):
        case.edit(suspend=False)
        wait("the set says why it waits", PATIENCE, lambda: "may still reach the registry" in json.dumps(case.cocoonset()["status"]), 0.2)
        work(case)
        case.api.merge(f"/api/v1/namespaces/{case.namespace}/pods/demo-0", {"metadata": {"annotations": {VM + "hibernate": "true"}}})
        wait("the guest is hibernated", PATIENCE,
             lambda: case.pods()["demo-0"]["metadata"]["annotations"][VM + "lifecycle-state"] == "hibernated", 0.2)
        http_get(f"http://{address}/deliver")
        expect_in("the tag", "tombstone", case.cluster.manifest(vm, "hibernate")[0]["artifactType"])
    expect_in("the Warning", "was set back to", case.await_warning("SnapshotTagOutdated"))
    resume(case)
    case.expect_kept(guests)


@contextlib.contextmanager
def free_memory(case):
    """The file of the main's memory, after the part that the simulated guest uses."""
    node, record = case.vm_of(case.pods()["demo-0"])
    with (node.root / "run/cloudhypervisor" / record["id"] / "memory-ranges").open("r+b") as memory:
        memory.seek(4 << 20)
        yield memory


def many_layers(case):
    """A guest has written more than fits into 500 layers of the smallest packs, and the registry takes no more."""
    written, mib = hashlib.sha256(), 4300
    with gateway(case, layers_max=500) as address:
        node = case.add_node(OCI_REGISTRY=f"{address}/cocoon", SNAPSHOT_CHUNK_SIZE_MIB="16")
        guests = case.start(cocoonset())
        with free_memory(case) as memory:
            for data in map(os.urandom, [1 << 20] * mib):
                written.update(data)
                memory.write(data)
        case.edit(suspend=True)
        wait("Suspended", 600, lambda: case.cocoonset()["status"]["phase"] == "Suspended", 1)
        expect_in("the first push", "500", case.await_warning("HibernatePushFailed"))
        manifest = case.cluster.manifest(case.vm_name(), "hibernate")[0]
        expect("format", manifest["annotations"]["cocoonstack.snapshot.format"], "v3")
        node.cocoon("snapshot", "rm", case.vm_name())
        case.edit(suspend=False)
        wait("Running", 600, lambda: case.cocoonset()["status"]["phase"] == "Running", 1)
        case.expect_kept(guests)
        with free_memory(case) as memory:
            expect("the guest's data", hashlib.file_digest(memory, "sha256").hexdigest(), written.hexdigest())


def restore_after_namespace_deletion(case):
    found = case.cocoonset()
    backup = {**{key: found[key] for key in ("apiVersion", "kind", "spec")},
              "metadata": {key: found["metadata"][key] for key in ("name", "annotations", "finalizers")}}
    case.api.must("DELETE", case.core)
    wait("the namespace is gone", 2 * PATIENCE, lambda: not case.api.get(case.core), 0.3)
    expect(":hibernate", case.snapshot_digest(), None)
    case.api.must("POST", "/api/v1/namespaces", {"metadata": {"name": case.namespace}})
    wait("the service account", PATIENCE, lambda: case.api.get(f"{case.core}/serviceaccounts/default"))
    case.api.must("POST", case.sets, backup)
    case.await_phase("Suspended")


def backup_retained(case):
    case.add_node()
    guests = case.start(all_roles(snapshotPolicy="always"))
    case.suspend()
    restore_after_namespace_deletion(case)
    resume(case)
    case.expect_kept(guests)


def backup_released(case):
    case.add_node()
    guests = case.start(cocoonset(snapshotPolicy="always", hibernatePolicy="release"))
    case.suspend()
    restore_after_namespace_deletion(case)
    resume(case)
    case.expect_kept(guests)


def host_is_down(case):
    home = case.add_node()
    guests = case.start(all_roles())
    case.suspend()
    home.power_off()
    # What the node lifecycle controller does after its grace period.
    case.api.must("PATCH", f"/api/v1/nodes/{home.name}/status",
                  {"status": {"conditions": [{"type": "Ready", "status": "Unknown", "reason": "NodeStatusUnknown"}]}},
                  "application/strategic-merge-patch+json")
    case.edit(suspend=False)
    case.await_condition("NodeNotResponding", home.name, "after 30 seconds")
    away = case.add_node()
    expect_in("the Warning", home.name, case.await_warning("ResumingElsewhere"))
    case.await_running_on(away)
    home.vk.start()
    wait("the host is back", PATIENCE, lambda: case.cluster.node_is_ready(home.name))
    case.expect_kept(guests)


def clone_leaves_no_base(case):
    case.add_node()
    case.start(cocoonset())
    vm, tag = case.vm_name(), take(case, "template")
    case.start(cocoonset("clone", agent={"mode": "clone", "image": f"{vm}:{tag}"}))
    case.suspend("clone")
    expect_in("tags", f"base-of-{tag}", case.cluster.tags()[vm])
    case.api.must("DELETE", case.snapshots)
    case.api.must("DELETE", case.sets)
    wait("no tag is left", PATIENCE, lambda: not case.cluster.tags().keys() & {vm, case.vm_name("clone-0")}, 0.5)


def released_by_go(case):
    """The set and the tag are rewritten to the form of the Go operator v0.3.3: a VM name without a hash, no owner in the
    manifest, no description in its config, two annotations on the set, and a status that names no VM."""
    node = case.add_node()
    guests = case.start(cocoonset(hibernatePolicy="release"))
    case.suspend()
    vm, older = case.vm_name(), f"vk-{case.namespace}-demo-0"
    with case.cluster.operator_stopped():
        manifest, digest = case.cluster.manifest(vm, "hibernate")
        for blob in manifest["layers"]:
            registry(case, "POST", older, f"blobs/uploads/?mount={blob['digest']}&from=cocoon/{vm}")
        manifest["annotations"] = {key: value for key, value in manifest["annotations"].items()
                                   if key.endswith((".baseimage", ".created"))}
        config = json.loads(registry(case, "GET", vm, f"blobs/{manifest['config']['digest']}"))
        manifest["config"].update(upload(case, older, {key: value for key, value in config.items() if key not in ("description", "engine")}))
        registry(case, "PUT", older, "manifests/hibernate", json.dumps(manifest).encode())
        registry(case, "DELETE", vm, f"manifests/{digest}")
        case.api.merge(f"{case.sets}/demo", {"metadata": {"annotations": {
            **dict.fromkeys(case.cocoonset()["metadata"]["annotations"]),
            SET + "delete-vm-names": older, SET + "hibernated-on-node": node.name}}})
        found = case.cocoonset()
        common = {"observedGeneration": found["metadata"]["generation"]}
        conditions = [{"type": kind, "status": "False", "reason": reason, "message": message, **common,
                       "lastTransitionTime": found["metadata"]["creationTimestamp"]}
                      for kind, reason, message in (("Ready", "AgentsNotReady", "0/1 agents ready, 0/0 toolboxes ready"),
                                                    ("Progressing", "Stable", "Suspended"))]
        case.api.merge(f"{case.sets}/demo/status", {"status": {
            **dict.fromkeys(found["status"]), **common, "phase": "Suspended", "readyAgents": 0, "desiredAgents": 1, "conditions": conditions}})
    resume(case)
    expect("VM name", case.pods()["demo-0"]["metadata"]["annotations"][VM + "name"], older)
    case.expect_kept(guests)


SUITE = Suite([host_is_down, backup_retained, backup_released, late_write_released, late_write_retained,
               clone_leaves_no_base], alone=[late_tombstone, released_by_go, many_layers], on_request=[many_layers])

if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(SUITE))
