#!/usr/bin/env python3
"""Which memory a guest resumes with when its :hibernate tag, its set or its node is not as it was left, on real servers.
Words on the command line choose cases."""
import contextlib
import json
import pathlib
import sys
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, VM, all_roles, cocoonset, cocoonsnapshot, expect, expect_in, run_suite  # noqa: E402
from cluster import enter_namespace, wait  # noqa: E402

MANIFEST = "application/vnd.oci.image.manifest.v1+json"


def registry(case, method, vm, path, body=None):
    url = f"{case.cluster.registry_url}/v2/cocoon/{vm}/{path}"
    request = urllib.request.Request(url, body, {"Accept": MANIFEST, "Content-Type": MANIFEST}, method=method)
    with urllib.request.urlopen(request, timeout=PATIENCE) as response:
        return response.read()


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
def late_write(case):
    """Hibernates twice; then the PUT of the first arrives once more. The guest resumes inside the block."""
    guests, vm = case.boot_ids(), case.vm_name()
    case.suspend()
    first = registry(case, "GET", vm, "manifests/hibernate")
    resume(case)
    work(case)
    case.suspend()
    second = case.cluster.manifest(vm, "hibernate")[0]
    registry(case, "PUT", vm, "manifests/hibernate", first)
    expect("layers of a CocoonSnapshot taken now", case.cluster.manifest(vm, take(case, "now"))[0]["layers"], second["layers"])
    yield
    case.expect_kept(guests)


def late_write_released(case):
    case.add_node()
    case.start(cocoonset(hibernatePolicy="release"))
    with late_write(case):
        resume(case, nodeName=case.add_node().name)
    expect_in("the Warning", "was set back to", case.await_warning("SnapshotTagOutdated"))


def late_write_retained(case):
    node = case.add_node(SNAPSHOT_FORMAT="v3")
    case.start(cocoonset())
    with late_write(case):
        node.cocoon("snapshot", "rm", case.vm_name())
        resume(case)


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
    case.add_node(SNAPSHOT_FORMAT="v3")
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
    case.add_node(SNAPSHOT_FORMAT="v3")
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
    manifest, no reclaim record and no status.guests."""
    node = case.add_node()
    guests = case.start(cocoonset(hibernatePolicy="release"))
    case.suspend()
    vm, older = case.vm_name(), f"vk-{case.namespace}-demo-0"
    with case.cluster.operator_stopped():
        manifest, digest = case.cluster.manifest(vm, "hibernate")
        for blob in (manifest["config"], *manifest["layers"]):
            registry(case, "POST", older, f"blobs/uploads/?mount={blob['digest']}&from=cocoon/{vm}")
        manifest["annotations"] = {key: value for key, value in manifest["annotations"].items()
                                   if key.endswith((".baseimage", ".created"))}
        registry(case, "PUT", older, "manifests/hibernate", json.dumps(manifest).encode())
        registry(case, "DELETE", vm, f"manifests/{digest}")
        case.api.merge(f"{case.sets}/demo", {"metadata": {"annotations": {
            **dict.fromkeys(case.cocoonset()["metadata"]["annotations"]),
            SET + "delete-vm-names": older, SET + "hibernated-on-node": node.name}}})
        case.api.merge(f"{case.sets}/demo/status", {"status": {"guests": None, "selector": None}})
    resume(case)
    expect("VM name", case.pods()["demo-0"]["metadata"]["annotations"][VM + "name"], older)
    case.expect_kept(guests)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([host_is_down, backup_retained, backup_released, late_write_released, late_write_retained,
                        clone_leaves_no_base], alone=[released_by_go]))
