#!/usr/bin/env python3
"""What a user with the role `edit` can make the operator do to other namespaces: occupy its workers, fill its memory or
the registry, or touch their snapshots. Without admission policies. Words on the command line choose cases."""
import json
import pathlib
import sys
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, VM, Case, cocoonset, cocoonsnapshot, expect, expect_in, run_suite  # noqa: E402
from cluster import enter_namespace, pin_of, wait  # noqa: E402
from imitated_registries import MANIFEST, Front  # noqa: E402
from tenants import SYSTEM, TenantCluster, User, render  # noqa: E402
from test_named_snapshots import await_snapshot, end_undo  # noqa: E402


class SlowRegistry:
    """Mounts no blob, and holds the uploads to the repositories of forks until it is opened."""

    def __init__(self, front):
        self.front, self.is_open, self.held = front, threading.Event(), set()

    def handle(self, request):
        if "mount=" in request.path:
            request.path = request.path.split("?")[0]
        elif "-fork-" in request.path and "/blobs/uploads/" in request.path and request.command != "POST":
            self.held.add(request.path.split("/blobs/")[0])
            self.is_open.wait()
        return self.front.forward(request)


class Cluster(TenantCluster):
    has_policies = False

    def start_daemons(self):
        self.apply(render(["retention-rbac"]))
        self.env.update(LATEST_RETENTION="1s", RETENTION_NAMESPACE=SYSTEM)
        self.front = Front(self, "127.0.0.1")
        self.front.registry = SlowRegistry(self.front)
        direct, self.oci_registry = self.oci_registry, f"{self.front.host}/cocoon"
        super().start_daemons()
        self.oci_registry = direct
        with self.operator_stopped():
            self.operator.argv.append("--namespace-cache-mib=1")


def create(case, user, manifest, **metadata):
    manifest["metadata"].update(metadata)
    if manifest["kind"] == "CocoonSet":
        manifest["spec"].setdefault("nodePool", case.pool)
    user.api.must("POST", case.sets if manifest["kind"] == "CocoonSet" else case.snapshots, manifest)


def remove_owner(case, vm, tag):
    """As a Go node or a person would have pushed it. Returns the digest."""
    manifest = case.cluster.manifest(vm, tag)[0]
    manifest["annotations"] = {key: value for key, value in manifest["annotations"].items()
                               if ".owner." not in key and not key.endswith(".epoch")}
    reply = case.cluster.front.call("PUT", f"/v2/cocoon/{vm}/manifests/{tag}", json.dumps(manifest), {"Content-Type": MANIFEST})
    expect("status of the push", reply.status, 201)
    return case.cluster.manifest(vm, tag)[1]


def slow_forks(case):
    """Sets of both namespaces resume while no blob of five forks has arrived."""
    registry, user = case.cluster.front.registry, User(case.cluster, case.namespace)
    case.stack.callback(registry.is_open.set)
    other = case.stack.enter_context(Case(case.cluster, "bystander"))
    other.nodes, other.pool = [case.add_node()], case.pool
    guests = {each: each.start(cocoonset()) for each in (case, other)}
    for each in guests:
        each.suspend()
    create(case, user, cocoonsnapshot("source"))
    await_snapshot(case, "source")
    forks = [f"fork-{number}" for number in range(5)]
    for name in forks:
        create(case, user, cocoonset(name, fromSnapshot="source"))
    wait("four copies have begun", PATIENCE, lambda: len(registry.held) >= 4)
    for each, before in guests.items():
        each.edit(suspend=False)
        each.await_running()
        each.expect_kept(before)
    expect("copies at once", len(registry.held), 4)
    registry.is_open.set()
    for name in forks:
        case.await_running(name)
    expect("boot ids of the forks", set(case.boot_ids().values()), set(guests[case].values()))


def padded_objects(case):
    """Annotations that nothing reads cost nothing, so 2 MB of them stay below the limit. Other padding meets it."""
    user = User(case.cluster, case.namespace)

    def pad(prefix, key):
        for number in range(8):
            create(case, user, cocoonsnapshot(f"{prefix}-{number}", "absent"), annotations={key: "x" * 250_000})
        create(case, user, cocoonsnapshot(f"after-{prefix}", "absent"))
        await_snapshot(case, f"after-{prefix}", "Pending", "SourceNotFound")

    pad("unread", "example.com/padding")
    await_snapshot(case, "unread-7", "Pending", "SourceNotFound")
    pad("kept", SET + "padding")
    expect_in("the Warning", "exceed 1 MiB", case.await_warning("ObjectTooLarge"))
    expect("status beyond the limit", case.api.must("GET", f"{case.snapshots}/kept-7").get("status"), None)
    with Case(case.cluster, "large") as other:
        create(other, User(case.cluster, other.namespace), cocoonsnapshot("large", "absent"), annotations={SET + "padding": "x" * 250_000})
        await_snapshot(other, "large", "Pending", "SourceNotFound")


def latest_expires(case):
    user, names = User(case.cluster, case.namespace), ["template", "by-hand", "unused"]
    case.add_node()
    guests = case.start(*(cocoonset(name, snapshotPolicy="always") for name in names))
    template, by_hand, unused = (case.vm_name(f"{name}-0") for name in names)

    def delete(name):
        user.api.must("DELETE", f"{case.sets}/{name}")
        case.await_deleted(name)
        end_undo(case)

    def recorded():
        return {found["data"]["vmName"] for found in case.api.must(
            "GET", f"/api/v1/namespaces/{SYSTEM}/configmaps?labelSelector={SET}retained-latest")["items"]}

    for name, vm in (("clone", template), ("holder", by_hand)):
        create(case, user, cocoonset(name, agent={"mode": "clone", "image": f"{vm}:latest"}, nodePool="none"))
    delete("template")
    delete("by-hand")
    remove_owner(case, by_hand, "latest")
    delete("holder")
    delete("unused")
    wait("only the tag in use has a record", PATIENCE, lambda: recorded() == {template}, 0.2)
    expect("tags", [case.cluster.tags().get(vm) for vm in (template, by_hand, unused)], [["latest"], ["latest"], None])
    expect("a user's request for the records", user.api.call("DELETE", f"/api/v1/namespaces/{SYSTEM}/configmaps")[0], 403)
    case.edit("clone", nodePool=case.pool)
    case.await_running("clone")
    expect("boot id of the clone", case.boot_ids(), {"clone-0": guests["template-0"]})
    delete("clone")
    wait("the template expires", PATIENCE, lambda: template not in case.cluster.tags(), 0.2)


def foreign_names(case):
    """The namespace `foreign` can derive this one's VM name in the older form. The snapshot names no owner."""
    case.add_node()
    guests = case.start(cocoonset(hibernatePolicy="release"))
    case.suspend()
    vm = case.vm_name()
    pin = pin_of(case.snapshot_digest())
    digest = remove_owner(case, vm, "hibernate")
    with Case(case.cluster, "foreign") as other:
        user = User(case.cluster, other.namespace)
        create(other, user, cocoonsnapshot("restored"), annotations={SET + "captured": json.dumps({
            "name": "restored", "members": [{"podName": vm.removeprefix("vk-foreign-"), "vmName": vm, "digest": digest}]})})
        create(other, user, cocoonset("names"), annotations={
            SET + "delete-vm-names": vm, SET + "hibernate-reclaim": json.dumps({"vms": [vm], "discard": [vm]})})
        user.api.must("POST", f"{other.core}/pods", {
            "metadata": {"name": "renamed", "annotations": {VM + "name": vm, SET + "managed": "true"}},
            "spec": {"containers": [{"name": "agent", "image": "none"}]}})
        create(other, user, cocoonsnapshot("of-pod", "renamed", "Pod"))
        for name in ("restored", "of-pod"):
            expect_in("message", "is not the name of this VM", await_snapshot(other, name, "Failed", "Unsupported")["conditions"][0]["message"])
        wait("the set has a pod", PATIENCE, other.pods)
        user.api.must("DELETE", f"{other.sets}/names")
        other.await_deleted("names")
    expect("tags and digest", (case.cluster.tags()[vm], case.snapshot_digest()), (["base", "hibernate", pin], digest))
    case.edit(suspend=False)
    case.await_running()
    case.expect_kept(guests)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([slow_forks, latest_expires, foreign_names, padded_objects], cluster_class=Cluster))
