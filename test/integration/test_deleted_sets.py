#!/usr/bin/env python3
"""What a deleted set keeps can be found, and what it does not keep is gone. On real servers, as users with the role `edit`.
Words on the command line choose cases."""
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, Suite, cocoonset, cocoonsnapshot, expect, expect_in, run_suites
from claims import claims_of, cocoonpool, fill_pool
from claims import take as claim
from cluster import enter_namespace, wait
from old_agents import old_agent, run_old_agent
from tenants import TenantCluster, User
from test_deleted_namespaces import EARLIER, expect_untold, namesake
from test_named_snapshots import (await_event, await_gone, await_snapshot, delete_snapshots, fill_quota, roll_back, snapshots,
                                  steps, tags, take, work)

DAY = 24 * 3600


def plugin(user, *words, status=0):
    """Returns all that it prints. The user has no access to the registry."""
    env = {name: value for name, value in user.cluster.env.items() if name != "OCI_REGISTRY"}
    done = subprocess.run([user.cluster.build / "kubectl-cocoon", f"--kubeconfig={user.kubeconfig}", "-n", user.namespace, *words],
                          env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=3 * PATIENCE)
    expect(f"exit status of {words}: {done.stdout}", done.returncode, status)
    return done.stdout


def delete(case, name="demo"):
    """A later set of that name has other guests."""
    for pod_name in case.pods(name):
        case.watch.ignore(case.vm_name(pod_name))
    case.delete(name=name)


def work_and_delete(case, **spec):
    """Returns the boot ids of a set that has worked once, and was saved by its deletion."""
    guests = case.start(cocoonset(snapshotPolicy="always", **spec))
    work(case)
    delete(case)
    return guests


def expect_guests(case, guests, name):
    """The set of that name runs the guests of work_and_delete."""
    case.await_running(name)
    wanted = {pod.replace("demo", name): boot_id for pod, boot_id in guests.items()}
    expect("the guests and their work", ({pod: case.boot_ids()[pod] for pod in wanted}, steps(case, name)), (wanted, dict.fromkeys(wanted, 1)))


def latest_is_found(case):
    case.add_node()
    user = User(case.cluster, case.namespace)
    guests = work_and_delete(case, replicas=1, toolboxes=["box"], podMetadata={"labels": {"team": "a"}})
    expect_in("snapshots", "demo-deleted-", plugin(user, "snapshots", "demo"))
    [(name, kept)] = snapshots(case, "deleted").items()
    expect("its time to live", kept["spec"]["ttlSecondsAfterFinished"], DAY)
    plugin(user, "fork", "demo:latest", "copy")
    expect_guests(case, guests, "copy")
    expect("the fork's labels", case.pods("copy")["copy-0"]["metadata"]["labels"]["team"], "a")

    case.start(cocoonset(replicas=1, toolboxes=["box"]))
    plugin(user, "restore", "demo", "latest")
    expect_guests(case, guests, "demo")
    delete(case)
    wait("only the first set's snapshot is left", PATIENCE, lambda: list(snapshots(case)) == [name], 0.2)
    expect(":latest stays after a deletion under `never`", case.snapshot_digest(tag="latest"), kept_digest(case, name))


def restore_creates_the_set_again(case):
    case.add_node()
    user = User(case.cluster, case.namespace)
    guests = work_and_delete(case)
    expect_in("a dry run", "--dry-run cannot", plugin(user, "restore", "demo", "latest", "--dry-run=server", status=1))
    expect_in("another set's :latest", "not found", plugin(user, "restore", "other", "demo:latest", status=1))
    plugin(user, "restore", "demo", "latest")
    expect_guests(case, guests, "demo")


def kept_digest(case, name):
    return await_snapshot(case, name)["members"][0]["sourceDigest"]


def latest_outlasts_its_snapshot(case):
    """As a day later, or after a deletion under 0.7.0. Its spec is unknown, so a fork gets no network."""
    case.add_node()
    user = User(case.cluster, case.namespace)
    guests = work_and_delete(case)
    delete_snapshots(case)
    expect_in("snapshots", "demo:latest", plugin(user, "snapshots", "demo", status=1))
    expect_in("a misspelt name", "has no :latest", plugin(user, "fork", "dome:latest", "copy", status=1))
    plugin(user, "fork", "demo:latest", "copy", "--wait=false")
    expect("the fork's egress", case.await_spec("copy")["egress"], {"domains": []})
    expect_in("the warning", "no longer known", case.cocoonset("copy")["metadata"]["annotations"]["sandbox.cocoonstack.io/copy-warning"])
    case.edit("copy", nodePool=case.pool, egress=None, denyIngress=None)  # this node has no firewall
    expect_guests(case, guests, "copy")


def later_deletion_keeps_latest(case):
    case.add_node()
    user = User(case.cluster, case.namespace)
    guests = work_and_delete(case)
    [first] = snapshots(case)
    digest = kept_digest(case, first)
    case.api.merge(f"{case.snapshots}/{first}", {"spec": {"ttlSecondsAfterFinished": 3600}})
    case.start(cocoonset(snapshotPolicy="always"))
    delete(case)
    expect("the first snapshot has another day", snapshots(case)[first]["spec"]["ttlSecondsAfterFinished"] >= DAY, True)
    expect(":latest is the later set's", case.snapshot_digest(tag="latest") != digest, True)
    plugin(user, "fork", first, "copy")
    expect_guests(case, guests, "copy")

    # Without a CocoonSnapshot, and by the operator instead of the node.
    digest = case.snapshot_digest(tag="latest")
    delete_snapshots(case)
    case.start(cocoonset(snapshotPolicy="always", hibernatePolicy="release"))
    case.suspend()
    delete(case)
    expect("kept manifests", {kept_digest(case, name) for name in snapshots(case)}, {digest, case.snapshot_digest(tag="latest")})


def deleted_pod_keeps_latest(case):
    case.add_node()
    work_and_delete(case)
    digest = case.snapshot_digest(tag="latest")
    delete_snapshots(case)

    def kept_tags():
        return [tag for tag in case.cluster.tags()[case.vm_name()] if tag.startswith("previous")]
    case.start(cocoonset(snapshotPolicy="always"))
    case.kubectl("delete", "pod", "demo-0")
    case.await_loss("demo-0", "PodReplaced")
    case.await_running()
    expect(":latest is the later set's", case.snapshot_digest(tag="latest") != digest, True)
    expect("what the kept tags have", [case.snapshot_digest(tag=tag) for tag in kept_tags()], [digest])
    await_event(case, "SnapshotKept", kept_tags()[0])
    delete(case)
    expect("kept manifests", {kept_digest(case, name) for name in snapshots(case, "deleted")}, {digest, case.snapshot_digest(tag="latest")})
    expect("kept tags after the deletion", kept_tags(), [])


def full_quota(case):
    case.add_node()
    fill_quota(case)
    work_and_delete(case)
    digest = case.snapshot_digest(tag="latest")
    work_and_delete(case)
    expect("the earlier :latest", case.snapshot_digest(tag=f"previous-{digest[7:23]}"), digest)
    await_event(case, "SnapshotKept", f"previous-{digest[7:23]}")


def latest_of_strangers(case):
    case.add_node()
    work_and_delete(case)
    digest = case.snapshot_digest(tag="latest")
    with namesake(case) as later:
        user = User(case.cluster, case.namespace, "forker")
        expect_in("the fork", EARLIER, plugin(user, "fork", "demo:latest", "copy", status=1))
        user.api.must("POST", later.snapshots, cocoonsnapshot("by-hand", kind="Latest"))
        await_snapshot(later, "by-hand", "Failed", "SourceNotFound")
        for key in ("set-uid", "reboot-number"):
            patch = {"metadata": {"annotations": {SET + key: "1"}}}
            expect(f"a user writes {key}", user.api.call("PATCH", f"{later.snapshots}/by-hand", patch, "application/merge-patch+json")[0], 403)
        later.start(cocoonset(snapshotPolicy="always"))
        delete(later)
        expect("kept manifests", [kept_digest(later, name) for name in snapshots(later, "deleted")], [later.snapshot_digest(tag="latest")])
        expect_untold(later, digest[7:23])


def deleted_sandbox_is_gone(case):
    case.add_node()
    user = User(case.cluster, case.namespace)
    case.start(cocoonset(snapshotPolicy="until-deleted"))
    take(case, "own", ttlSecondsAfterFinished=DAY)
    gone, saved, forked, pooled, of_earlier_set = [], [], [], [], []
    for number, names in enumerate((gone, saved, forked, pooled, of_earlier_set)):
        take(case, f"own-{number}")
        names.append(roll_back(case, f"own-{number}"))
    expect("times to live", [snapshots(case)[name]["spec"].get("ttlSecondsAfterFinished") for name in gone], [DAY])
    user.api.merge(f"{case.snapshots}/{saved[0]}", {"spec": {"ttlSecondsAfterFinished": None}})
    case.api.merge(f"{case.snapshots}/{of_earlier_set[0]}", {"metadata": {"annotations": {SET + "set-uid": None}}})
    case.apply(cocoonset("fork", fromSnapshot=forked[0], agent={"image": "another"}))  # it waits
    case.apply(cocoonpool(case, template={"fromSnapshot": pooled[0]}, replicas=0))
    case.suspend()
    case.watch.ignore(case.vm_name())
    case.edit(suspend=False, agent={"image": "another"})
    case.await_loss("demo-0", "ImageChanged")
    gone += snapshots(case, "discarded")
    before = set(snapshots(case))
    delete(case)
    await_gone(case, *gone)
    expect("what stays", {name for name, found in snapshots(case).items() if "deletionTimestamp" not in found["metadata"]}, before - set(gone))
    expect("the discarded guest was among those that are gone", len(gone), 2)


def evicted_copy_is_removed(case):
    """The agent collects at its start, and every ten minutes."""
    node = case.add_node()
    case.start(cocoonset(snapshotPolicy="until-deleted"), cocoonset("stays", snapshotPolicy="until-deleted"))
    gone, stays = case.vm_name(), case.vm_name("stays-0")
    case.drain(node)
    expect("copies after the drain", {gone, stays} <= set(node.snapshots()), True)
    delete(case)
    expect("exit status", node.vk.stop(), 0)
    node.vk.start()
    wait("the copy is gone", PATIENCE, lambda: gone not in node.snapshots(), 0.2)
    expect("the other set's copy", stays in node.snapshots(), True)


def claims_upload_nothing(case):
    """With the pool's default policy, on this tree's node and on one of the last release."""
    nodes = [case.add_node(), case.add_node()]
    run_old_agent(nodes[1])
    for number, node in enumerate(nodes):
        pool = cocoonpool(case, f"pool-{number}", {"nodeName": node.name})
        del pool["spec"]["template"]["spec"]["snapshotPolicy"]
        fill_pool(case, pool)
        name = claim(case, "claim", pool=f"pool-{number}")["setName"]
        expect("the policy", case.cocoonset(name)["spec"]["snapshotPolicy"], "until-deleted")
        vm_name = case.vm_name(f"{name}-0")
        case.api.must("DELETE", f"{claims_of(case)}/claim")
        case.await_deleted(name)
        wait("the claim is gone", PATIENCE, lambda: not case.api.get(f"{claims_of(case)}/claim"))
        expect("its VM, and the node's saves", (vm_name in node.vms(), node.calls("snapshot.save") + node.calls("vm.hibernate")), (False, 0))
    expect("tags and CocoonSnapshots", (tags(case), snapshots(case)), ({}, {}))


SUITE = Suite([latest_is_found, restore_creates_the_set_again, latest_outlasts_its_snapshot, later_deletion_keeps_latest,
               deleted_pod_keeps_latest, full_quota, latest_of_strangers, deleted_sandbox_is_gone, evicted_copy_is_removed, claims_upload_nothing],
              cluster_class=TenantCluster)

if __name__ == "__main__":
    old_agent()
    enter_namespace()
    sys.exit(run_suites(SUITE))
