#!/usr/bin/env python3
"""One feature after another: a clone after a drain, a rollback after a bad one, a backup during a claim, encryption after
plain snapshots. Words on the command line choose cases."""
import json
import os
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, VM, cocoonset, expect, expect_in, is_ready, run_suite
from claims import await_claim, cocoonclaim, cocoonpool, fill_pool
from claims import take as claim
from cluster import TOOLBOX_IMAGE, enter_namespace, wait
from encryption import ENCRYPT, KEYS, ClusterWithKeys
from test_manual import example, user_shell
from test_named_snapshots import await_restore, roll_back, steps, tags, take, work


def clone_after_a_drain(case):
    first = case.add_node()
    case.start(cocoonset(snapshotPolicy="always"))
    second = case.add_node()
    case.drain(first)
    case.await_running_on(second)
    case.kubectl("uncordon", first.name)
    for name, done in (("early", 1), ("late", 2)):
        for _ in range(done):
            work(case)
        case.delete()
        case.start(cocoonset(name, nodeName=first.name, agent={"mode": "clone", "image": f"{case.vm_name()}:latest"}))
        expect("work in the clone", steps(case, name), {f"{name}-0": done})
        case.watch.forget(case.vm_name())
        case.start(cocoonset(snapshotPolicy="always", nodeName=second.name))


def undo_a_bad_rollback(case, spoil, **spec):
    """The first rollback is refused, or the second one works."""
    guests = case.start(cocoonset(**spec))
    spoil(take(case, "old")["tag"])
    work(case)
    case.edit(restore={"snapshotName": "old"})
    status = wait("the first rollback ends", PATIENCE, lambda: (
        found := case.cocoonset()["status"].get("restore", {})).get("phase") in ("Completed", "Pending", "Failed") and found)
    if status["phase"] == "Completed":
        case.await_warning("RestoreFailed")
        roll_back(case, status["replacedSnapshotName"])
    case.await_running()
    expect("work", steps(case), {"demo-0": 1})
    case.expect_kept(guests)


def retire_key(case):
    key = case.api.get(f"{KEYS}/configmaps/{case.namespace}")["data"]["current"]
    for path in (f"configmaps/{case.namespace}", f"secrets/{key}"):
        case.api.must("DELETE", f"{KEYS}/{path}")


def corrupt(case, tag, choose):
    digest = choose(case.cluster.manifest(case.vm_name(), tag)[0])["digest"].removeprefix("sha256:")
    path = case.cluster.dir / f"registry/docker/registry/v2/blobs/sha256/{digest[:2]}/{digest}/data"
    path.write_bytes(b"x" * path.stat().st_size)


def retired_key(case):
    case.add_node(**ENCRYPT)
    undo_a_bad_rollback(case, lambda tag: retire_key(case))


def retired_key_released(case):
    case.add_node(**ENCRYPT)
    undo_a_bad_rollback(case, lambda tag: retire_key(case), hibernatePolicy="release")


def corrupt_memory(case):
    """The base has the same pack. With a deferred check, the rollback would wait ten minutes for the repair."""
    node = case.add_node(SNAPSHOT_BASE_CHECK="content")

    def spoil(tag):
        corrupt(case, tag, lambda manifest: manifest["layers"][2])
        for name in node.snapshots():  # the rollback would succeed from the node's cache
            node.cocoon("snapshot", "rm", name)
        for cached in (node.dir / "staging/packs").glob("*"):
            cached.unlink()
    undo_a_bad_rollback(case, spoil)


def corrupt_config(case):
    case.add_node()
    undo_a_bad_rollback(case, lambda tag: corrupt(case, tag, lambda manifest: manifest["config"]))


def requests_without_a_host(case):
    node = case.add_node()
    guests = case.start(cocoonset(hibernatePolicy="release"), cocoonset("retained"))
    take(case, "old", "retained")
    case.suspend()
    case.drain(node)
    case.edit(suspend=False)
    for name in ("demo", "retained"):
        case.await_condition("PodUnschedulable", name=name)
        case.suspend(name)
    with case.watch.may_go_back(case.vm_name("retained-0")):
        case.edit("retained", restore={"snapshotName": "old"})
        await_restore(case, "old", name="retained")
        case.kubectl("uncordon", node.name)
        for name in ("demo", "retained"):
            case.edit(name, suspend=False)
            case.await_running(name)
        case.expect_kept(guests)
    expect("Warnings", case.warnings("ResumeRepeated"), [])


def back_up_a_claim(case, between=""):
    """between: shell lines that run after the script has suspended the sets."""
    case.add_node()
    fill_pool(case, cocoonpool(case, replicas=0))
    name, backup = claim(case, "one")["setName"], case.cluster.dir / f"backup-{case.namespace}"
    guests, shell = case.boot_ids(), user_shell(case, backup)
    shell(example("backup.sh").replace("--timeout=1h\n", f"--timeout=1h\n{between}\n"))
    return name, guests, backup, shell


def claim_during_a_backup(case):
    name, _, backup, _ = back_up_a_claim(case, f"""
        kubectl create -f - <<< '{json.dumps(cocoonclaim("late"))}'
        kubectl wait cocoonclaim/late --for=condition=Ready --timeout={5 * PATIENCE}s""")
    expect("objects", {item["metadata"]["name"] for item in json.loads((backup / "objects.json").read_text())["items"]},
           {name, "one", "pool"})


def restore_with_owner_references(case):
    """As an administrator's tool would, after the objects were lost. Only the registry has the guest."""
    name, guests, backup, _ = back_up_a_claim(case)
    saved = case.cocoonset(name)
    case.delete("--cascade=orphan", name=name)
    case.kubectl("delete", "cocoonclaims,pods", "--all")
    case.api.must("POST", case.sets, {**saved, "metadata": {key: saved["metadata"][key] for key in (
        "name", "labels", "annotations", "finalizers", "ownerReferences")}})
    case.await_deleted(name)
    expect_in("tags", "hibernate", tags(case).get(case.vm_name(f"{name}-0"), []))
    expect_in("the Warning", "without ownerReferences", case.await_warning("SnapshotRestoreRefused"))
    case.apply(*json.loads((backup / "objects.json").read_text())["items"])
    case.edit(name, suspend=False)
    await_claim(case, "one")
    case.expect_kept(guests)


def hibernation_of_a_pod(case):
    """The suite fails if one of these requests is refused. An annotation after each edit makes status writes conflict."""
    case.add_node()
    guests, path = case.start(cocoonset()), f"/apis/{SET}v1/namespaces/{case.namespace}/cocoonhibernations"
    case.api.must("POST", path, {"apiVersion": SET + "v1", "kind": "CocoonHibernation", "metadata": {"name": "demo-0"},
                                 "spec": {"podRef": {"name": "demo-0"}, "desire": "Wake"}})
    numbers = iter(range(10 ** 6))
    for desire, phase in (("Hibernate", "Hibernated"), ("Wake", "Active")) * 2:
        for _ in range(10):
            case.api.merge(f"{path}/demo-0", {"spec": {"desire": desire}, "metadata": {"annotations": {"n": str(next(numbers))}}})
        wait(phase, PATIENCE, lambda phase=phase: case.api.get(f"{path}/demo-0").get("status", {}).get("phase") == phase)
    case.await_running()
    case.expect_kept(guests)


def ready_with_the_lifecycle(case):
    case.add_node()
    case.start(cocoonset(replicas=3))
    case.suspend()
    case.edit(suspend=False)
    case.await_running()
    for name in ("demo-1", "demo-2", "demo-3"):
        versions = case.pod_history.versions(name)
        states = [pod["metadata"]["annotations"].get(VM + "lifecycle-state") for pod in versions]
        expect(f"Ready of {name} when it was cloned and when it had resumed", [
            is_ready(versions[i]) for i in range(1, len(states)) if states[i] == "ready" != states[i - 1]], [True, True])


def pull_beside_a_running_guest(case):
    """The agent has a disk of 2 GiB, of which 1 GiB and the guest's 1,000 MiB have to stay free."""
    node = case.add_node()
    node.vk.stop()
    disk = node.dir / "disk"
    disk.mkdir()
    cli = node.dir / "cli"
    cli.write_text(f'#!/bin/sh\nCOCOON_ROOT_DIR={node.root} exec {node.vk.env["VK_COCOON_BIN"]} "$@"\n')
    cli.chmod(0o755)
    node.vk.env.update(COCOON_ROOT_DIR=str(disk), VK_COCOON_BIN=str(cli))
    node.vk.argv = ["unshare", "-m", "sh", "-ec", f'mount -t tmpfs -o size=2g none {disk}; exec "$0"', *node.vk.argv]
    node.vk.start()
    guests = case.start(cocoonset(agent={"resources": {"limits": {"memory": "1000Mi"}}}))
    node.faults("image.pull * hang\n")
    case.apply(cocoonset("large", agent={"image": TOOLBOX_IMAGE}))
    wait("the pull", PATIENCE, lambda: node.calls("image.pull") == 2)
    with open(f"/proc/{node.vk.pid}/root{disk}/download", "wb") as download:
        os.posix_fallocate(download.fileno(), 0, 32 << 20)
    case.await_condition("no space left", "2024 MiB", name="large")
    case.expect_kept(guests)


def encryption_turned_on(case):
    def plain_tags():
        return [f"{vm}:{tag}" for vm, found in tags(case).items() for tag in found
                if "encrypted" not in json.dumps(case.cluster.manifest(vm, tag)[0])]
    first = case.add_node()
    guests = case.start(cocoonset(replicas=1))
    second = case.add_node()
    case.drain(first)
    case.await_running_on(second)
    case.suspend()
    expect_in("plain tags", f"{case.vm_name()}:base-for-forks", plain_tags())
    second.vk.stop()
    second.vk.env.update(ENCRYPT)
    second.vk.start()
    with case.cluster.operator_with(REQUIRE_ENCRYPTION="true"):
        take(case, "old")
        wait("the snapshot's Warning", PATIENCE, lambda: any("replace this snapshot" in m for m in case.warnings("SnapshotNotEncrypted")))
        case.kubectl("delete", "cocoonsnapshot", "old")
        for _ in range(2):
            case.edit(suspend=False)
            case.await_running()
            case.expect_kept(guests)
            case.suspend()
            wait("no tag is plain", PATIENCE, lambda: expect("plain tags", plain_tags(), []) or True, 0.5)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([clone_after_a_drain, retired_key, retired_key_released, corrupt_memory, corrupt_config, requests_without_a_host,
                        claim_during_a_backup, restore_with_owner_references, hibernation_of_a_pod, ready_with_the_lifecycle,
                        pull_beside_a_running_guest],
                       alone=[encryption_turned_on], cluster_class=ClusterWithKeys))
