#!/usr/bin/env python3
"""A later namespace of the same name gets nothing of a deleted one, unless it has a backup or an administrator's word. On real
servers, as users with the role `edit`. Words on the command line choose cases."""
import contextlib
import json
import pathlib
import re
import sys
import urllib.error

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, Case, Suite, cocoonset, cocoonsnapshot, expect, expect_in, run_suites
from cluster import as_documents, enter_namespace, http_get, wait
from encryption import ENCRYPT, KEYS, ClusterWithKeys
from oci_layout import entry, push, tar_of, write_layout
from tenants import SYSTEM, User, account_with_rules, attempt, refusal
from test_manual import bash, example
from test_named_snapshots import await_snapshot, steps, tags, take, work
from test_ownership import back_up

TOKENS, ADOPT = "owner.cocoonstack.io/tokens", "owner.cocoonstack.io/adopt-namespaces"
KEEPING = cocoonset(snapshotPolicy="always", hibernatePolicy="release")
EARLIER = "belongs to an earlier namespace of this name"


@contextlib.contextmanager
def namesake(case):
    """Deletes the namespace. Yields the case of a new one, whose kubectl has the role `edit`."""
    case.stack.close()
    case.api.must("DELETE", case.core)
    wait("the namespace is gone", 2 * PATIENCE, lambda: not case.api.get(case.core), 0.5)
    with Case(case.cluster, case.namespace) as later:
        later.nodes, later.pool, later.kubectl = case.nodes, case.pool, User(case.cluster, case.namespace).kubectl
        yield later


def administrator(case, script, **variables):
    home = case.cluster.dir / f"administrator-{case.namespace}"
    (home / ".config/containers").mkdir(parents=True, exist_ok=True)
    (home / ".config/containers/registries.conf").write_text(f'[[registry]]\nlocation = "{case.cluster.oci_registry}"\ninsecure = true\n')
    bash(example(script), home,
         dict(case.cluster.env, HOME=str(home), NAMESPACE=case.namespace, REGISTRY_URL=case.cluster.oci_registry, **variables))


def clone(name, image, **spec):
    return cocoonset(name, agent={"mode": "clone", "image": image}, **spec)


def expect_untold(case, *secrets):
    readable = case.kubectl("get", "cocoonsets,cocoonsnapshots,pods,events", "-o", "json")
    expect("secrets that the later namespace can read", [secret for secret in secrets if secret in readable], [])


def clone_of_latest(case):
    """The host still has its local copy of that snapshot. Knowing the old namespace's UID gives no access to it."""
    node = case.add_node()
    old = case.start(KEEPING)["demo-0"]
    case.suspend()
    vm_name, token, uid = case.vm_name(), case.cocoonset()["metadata"]["annotations"][TOKENS], case.api.get(case.core)["metadata"]["uid"]
    with namesake(case) as later:
        expect("the host has a copy", vm_name in node.snapshots(), True)
        forged = clone("forged", f"{vm_name}:latest")
        forged["metadata"]["annotations"] = {TOKENS: f"{uid},*", SET + "adopt-snapshots": "*"}
        later.apply(clone("plain", vm_name), forged)
        for name in ("plain", "forged"):
            later.await_condition(EARLIER, ADOPT, name=name)
            later.delete(name=name)
        expect("clones", node.calls("vm.clone"), 0)
        expect_untold(later, token, case.snapshot_digest(tag="latest")[7:23])

        creator = account_with_rules(later, "creator", {"apiGroups": [""], "resources": ["namespaces", "namespaces/status"], "verbs": ["*"]},
                                     is_cluster_wide=True)
        metadata = {"annotations": {ADOPT: uid}}
        for request in (("PATCH", later.core, {"metadata": metadata}), ("PATCH", later.core + "/status", {"metadata": metadata}),
                        ("POST", "/api/v1/namespaces", {"metadata": {"name": "own", **metadata}})):
            expect_in("refusal", "only a cluster administrator", refusal(attempt(creator, *request)))
        administrator(later, "hand-over-snapshots.sh", SNAPSHOT=f"{vm_name}:latest")
        expect("boot id of the clone", later.start(clone("heir", f"{vm_name}:latest")), {"heir-0": old})


def same_set_name(case):
    """The node writes :latest of a running guest, and the operator that of a hibernated one."""
    case.add_node()
    sets = [KEEPING, {**KEEPING, "metadata": {"name": "paused"}}]
    old = case.start(*sets)
    case.suspend("paused")
    with namesake(case) as later:
        earlier = {pod: case.snapshot_digest(pod, "latest") for pod in old}
        new = later.start(*sets)
        expect("guests that the later namespace has inherited", set(old.values()) & set(new.values()), set())
        later.suspend("paused")
        for name in ("demo", "paused"):
            later.delete(name=name)
        for pod, digest in earlier.items():
            expect(f"the earlier :latest of {pod}", case.snapshot_digest(pod, f"previous-{digest[7:23]}"), digest)
        expect_untold(later, *(digest[7:23] for digest in earlier.values()))
        expect("clones of its own :latest", later.start(*(clone(f"of-{pod[:-2]}", case.vm_name(pod)) for pod in new)),
               {f"of-{pod}": boot_id for pod, boot_id in new.items()})


def hibernate_that_was_left(case):
    """The backup is of a second set, which has taken over the snapshot of the first."""
    case.add_node()
    guests = case.start(KEEPING)
    case.suspend()
    digest, token = case.snapshot_digest(), case.cocoonset()["metadata"]["annotations"][TOKENS]
    case.delete("--cascade=orphan")
    case.apply(cocoonset(suspend=True, hibernatePolicy="release"))
    case.await_phase("Suspended")
    wait("the record", PATIENCE, lambda: digest in case.cocoonset()["metadata"]["annotations"].get(SET + "snapshots", ""))
    backup = back_up(case)
    case.delete("--cascade=orphan")
    with namesake(case) as later:
        stranger = cocoonset()
        stranger["metadata"]["annotations"] = {SET + "hibernate-reclaim": backup[0]["metadata"]["annotations"][SET + "hibernate-reclaim"]}
        later.apply(stranger)
        later.await_condition("SnapshotOwnerConflict", EARLIER)
        later.apply(cocoonsnapshot("copy"))
        await_snapshot(later, "copy", "Failed", "CaptureFailed")
        expect_untold(later, token, digest[7:17])
        later.delete()
        expect("the snapshot", case.snapshot_digest(), digest)

        later.kubectl("create", "-f", "-", input=as_documents(backup))
        later.await_phase("Suspended")
        take(later, "own")
        later.edit(suspend=False)
        later.await_running()
        later.expect_kept(guests)


def hibernate_that_is_handed_over(case):
    """The set has no backup and no :latest. The later namespace already adopts the snapshots of another namespace."""
    case.add_node()
    guests = case.start(KEEPING)
    case.suspend()
    case.delete("--cascade=orphan")
    with namesake(case) as later:
        later.api.merge(later.core, {"metadata": {"annotations": {ADOPT: "other"}}})
        later.apply(KEEPING)
        later.await_condition("SnapshotOwnerConflict", f"{case.vm_name()}:hibernate {EARLIER}")
        administrator(later, "hand-over-snapshots.sh", SNAPSHOT=f"{case.vm_name()}:hibernate")
        later.await_running()
        later.expect_kept(guests)
        expect_in("the annotation", "other,", later.api.get(later.core)["metadata"]["annotations"][ADOPT])


def objects_alone(case):
    """Only the objects are restored, as by Velero. The guest has kept working since the backup, so its :latest has
    another digest."""
    case.add_node()
    guests = case.start(KEEPING)
    case.suspend()
    backup = back_up(case)
    case.edit(suspend=False)
    case.await_running()
    work(case)
    with namesake(case) as later:
        later.kubectl("create", "-f", "-", input=as_documents(backup))
        later.edit(suspend=False)
        later.await_running()
        expect("the guest and its work", (later.boot_ids(), steps(later)), (guests, {"demo-0": 1}))


def shared_with_the_deleted(case):
    case.add_node()
    with Case(case.cluster, "reader") as reader:
        reader.nodes, reader.pool = case.nodes, case.pool
        source = cocoonset(hibernatePolicy="release")
        source["metadata"]["annotations"] = {SET + "share-snapshots": "reader"}
        boot_id = case.start(source)["demo-0"]
        case.suspend()
        copy = clone("copy", f"{case.vm_name()}:hibernate")
        expect("boot id of the clone", reader.start(copy), {"copy-0": boot_id})

        def push_again():
            case.edit(suspend=False)
            case.await_running()
            case.suspend()
        with namesake(reader) as later:
            for _ in ("the earlier snapshot", "a later one"):
                later.apply(copy)
                later.await_condition("no snapshot of that name belongs to namespace reader", name="copy")
                later.delete(name="copy")
                push_again()
            case.kubectl("annotate", "cocoonset", "demo", f"{SET}share-snapshots-")
            wait("the binding is gone", PATIENCE, lambda: "reader" not in case.cocoonset()["metadata"]["annotations"].get(
                "owner.cocoonstack.io/shared-with-uids", ""))
            case.kubectl("annotate", "cocoonset", "demo", f"{SET}share-snapshots=reader")
            push_again()
            expect("boot id of the clone", later.start(copy), {"copy-0": boot_id})
            later.delete(name="copy")


def erased(case):
    """The names of the neighbour's repositories begin like those of the tenant's. The set `running` has no repository
    until the script deletes its namespace."""
    node = case.add_node(**ENCRYPT)
    with Case(case.cluster, "erased-not") as neighbour:
        neighbour.nodes, neighbour.pool = case.nodes, case.pool
        guests = neighbour.start(KEEPING)
        neighbour.suspend()
        kept = tags(neighbour)
        layout = write_layout(case.cluster.dir / "erased-image", [tar_of([entry("secret")])])
        images = [f"namespaces/{name}" for name in ("erased/app", "erased.6f1c/team/app", "erased-not/app")] + ["namespaces_erased_app"]
        for image in images:
            push(layout, f"{case.cluster.oci_registry}/{image}:1")
        case.start(KEEPING, cocoonset("left", hibernatePolicy="release"), cocoonset("running", snapshotPolicy="always"))
        for name in ("demo", "left"):
            case.suspend(name)
        case.delete("--cascade=orphan", name="left")
        expect("the running guest has a repository", case.vm_name("running-0") in tags(case), False)
        catalog = f"curl -fsS '{case.cluster.registry_url}/v2/_catalog?n=1000' | jq -r '.repositories[]'"
        dangling = next(case.cluster.dir.glob(f"registry/**/{case.vm_name('left-0')}/_manifests/tags")) / "deleted/current/link"
        dangling.parent.mkdir(parents=True)
        dangling.write_text("sha256:" + "0" * 64)  # as a deletion leaves it that meets a write of another tag
        case.stack.close()
        administrator(case, "erase-tenant.sh", CATALOG=catalog, CLUSTER_ID="another")
        expect("tags that another cluster's administrator has left", [bool(case.snapshot_digest(*tag)) for tag in
                                                                      (("demo-0", "latest"), ("left-0", "hibernate"),
                                                                       ("running-0", "latest"))], [True, True, True])
        administrator(case, "erase-tenant.sh", CATALOG=catalog)
        expect("tags", {vm: found for vm, found in tags(case).items() if found}, kept)
        expect("images", [image for image in images if image in case.cluster.tags()], ["namespaces/erased-not/app"])
        expect("namespaces that have keys", {key["metadata"]["name"].split(".")[0] for key in case.api.get(f"{KEYS}/secrets")["items"]},
               {neighbour.namespace})
        expect("exit status of vk-cocoon", node.vk.stop(), 0)
        node.vk.start()  # its start collects local snapshots
        wait("the host has only the neighbour's copy", PATIENCE, lambda: list(node.snapshots()) == [neighbour.vm_name()])
        neighbour.edit(suspend=False)
        neighbour.await_running()
        neighbour.expect_kept(guests)
        neighbour.delete()


def operator_without_the_right(case):
    """Without it, a new namespace could resume the guests of a deleted one, so the operator does not start."""
    path = "/apis/rbac.authorization.k8s.io/v1/clusterroles/cocoon-operator"
    rules = case.api.get(path)["rules"]
    with case.cluster.operator_stopped():
        try:
            case.api.merge(path, {"rules": [rule for rule in rules if rule["resources"] != ["namespaces"] or "list" not in rule["verbs"]]})
            wait("the right is gone", PATIENCE, lambda: case.cluster.as_operator.api.call("GET", "/api/v1/namespaces")[0] == 403)
            expect("exit status", case.cluster.operator.start().process.wait(PATIENCE), 1)
            expect_in("the operator's log", "which allow: list namespaces, watch namespaces", case.cluster.operator.log.read_text())
        finally:
            case.api.merge(path, {"rules": rules})
            wait("the right is back", PATIENCE, lambda: case.cluster.as_operator.api.call("GET", "/api/v1/namespaces")[0] == 200)


def takeover(case):
    """A standby's watch could stall while a namespace is replaced, so it must not bring a cache of Namespaces into its term."""
    def watches():
        metrics = case.cluster.kubectl("get", "--raw", "/metrics")
        return sum(map(int, re.findall(r'^apiserver_longrunning_requests{.*resource="namespaces".*verb="WATCH".*} (\d+)', metrics, re.M)))

    def is_unready():
        try:
            return not http_get(f"http://127.0.0.1:{case.cluster.health_port}/readyz")
        except urllib.error.HTTPError as error:
            return b"Namespace" in error.read()
    role = "/apis/rbac.authorization.k8s.io/v1/clusterroles/cocoon-operator"
    rules = case.api.get(role)["rules"]
    case.cluster.expected_refusals.append("^cocoon-operator list /api/v1/namespaces")
    case.add_node()
    case.start(KEEPING)  # so the leader's watch is open
    operator, with_leader = case.cluster.operator, watches()
    leases, name = f"/apis/coordination.k8s.io/v1/namespaces/{SYSTEM}/leases", "cocoon-operator.cocoonset.cocoonstack.io"
    usual = operator.argv
    case.api.must("POST", leases, {"metadata": {"name": name}, "spec": {"holderIdentity": "another", "leaseDurationSeconds": 3600}})
    try:
        with case.cluster.operator_stopped():
            wait("the leader's watch ends", PATIENCE, lambda: watches() == with_leader - 1)
            operator.argv = [f"--lease-namespace={SYSTEM}" if word == case.cluster.election_flag else word for word in usual]
            starts = operator.log.read_text().count("caches synced")
        wait("the standby's caches", PATIENCE, lambda: operator.log.read_text().count("caches synced") > starts)
        expect("watches of Namespaces beside a standby", watches(), with_leader - 1)
        case.api.merge(role, {"rules": [rule for rule in rules if rule["resources"] != ["namespaces"] or "list" not in rule["verbs"]]})
        wait("the right is gone", PATIENCE, lambda: case.cluster.as_operator.api.call("GET", "/api/v1/namespaces")[0] == 403)
        case.api.merge(f"{leases}/{name}", {"spec": {"holderIdentity": ""}})
        wait("a leader that cannot list Namespaces is not ready", PATIENCE, is_unready)
        case.api.merge(role, {"rules": rules})
        case.suspend()
        expect("watches of Namespaces after the takeover", watches(), with_leader)
        expect_in("the snapshot's owner", case.api.get(case.core)["metadata"]["uid"],
                  json.dumps(case.cluster.manifest(case.vm_name(), "hibernate")[0]))
    finally:
        case.api.merge(role, {"rules": rules})
        with case.cluster.operator_stopped():
            operator.argv = usual


SUITE = Suite([clone_of_latest, same_set_name, hibernate_that_was_left, hibernate_that_is_handed_over, objects_alone,
               shared_with_the_deleted, erased],
              alone=[operator_without_the_right, takeover], cluster_class=ClusterWithKeys)

if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(SUITE))
