#!/usr/bin/env python3
"""No guest is lost to a missing or wrong key or a changed byte. Words on the command line choose cases."""
import base64
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, cocoonset, expect, expect_in, run_suite
from cluster import enter_namespace, wait
from encryption import KEYS, EncryptingCluster
from test_encryption import await_message, doctor, expect_hidden, is_in_registry, restart
from test_incremental import (DATA, DELTA, damaged_base_is_not_used, damaged_snapshot_is_kept, expect_data, listed, moved,
                              peer_stands_in_for_a_damaged_snapshot, resume, start_with_data)
from test_named_snapshots import failover, take
from test_pools import from_a_snapshot
from test_pre_copy import Move


def break_key(case, is_wrong=False):
    """Returns a function that restores the current key."""
    name = case.api.must("GET", f"{KEYS}/configmaps/{case.namespace}")["data"]["current"]
    right = case.api.must("GET", f"{KEYS}/secrets/{name}")["data"]

    def replace(data):
        case.api.call("DELETE", f"{KEYS}/secrets/{name}")
        if data:
            case.api.must("POST", f"{KEYS}/secrets", {"metadata": {"name": name}, "data": data})
    replace({"key": base64.b64encode(bytes(32)).decode()} if is_wrong else None)
    return lambda: replace(right)


def hibernate_and_resume_wait(case, is_wrong, message):
    home, away = case.add_node(), case.add_node()
    guests, data = start_with_data(case, cocoonset(hibernatePolicy="release", nodeName=home.name))
    take(case, "first")
    repair = break_key(case, is_wrong)
    case.edit(suspend=True)
    expect_in("the Warning", message, case.await_warning("HibernatePushFailed"))
    expect("stops, and the tag", (home.calls("vm.hibernate"), case.snapshot_digest()), (0, None))
    repair()
    case.suspend()
    digest, repair = case.snapshot_digest(), break_key(case, is_wrong)
    expect_in("doctor", f":hibernate needs the key {listed(case)['key']}, which is missing", doctor(case))
    case.edit(suspend=False, nodeName=away.name)
    expect_in("the Warning", message, case.await_warning("CreateBringUpFailed"))
    expect("VMs, and the tag", (away.vms(), case.snapshot_digest()), ({}, digest))
    repair()
    case.await_running_on(away)
    case.expect_kept(guests)
    expect_data(case, data)


def missing_key(case):
    hibernate_and_resume_wait(case, False, "is missing; restore it")


def wrong_key(case):
    hibernate_and_resume_wait(case, True, "holds the wrong key")


def deletion_waits_for_the_key(case):
    node = case.add_node()
    case.start(cocoonset(snapshotPolicy="always"))
    take(case, "first")
    repair = break_key(case)
    case.kubectl("delete", "cocoonset", "demo", "--wait=false")
    await_message(case, "is missing; restore it")
    expect("stops and VMs", (node.calls("vm.hibernate"), list(node.vms())), (0, [case.vm_name()]))
    repair()
    case.await_deleted()
    assert case.snapshot_digest(tag="latest")


def pre_copy_needs_the_key(case):
    move = Move(case)
    move.request()
    move.expect_guest_on(move.away)
    move.await_result("ok")
    assert move.uploaded_while_stopped() < DELTA and moved(case, move.away, "downloaded") < DELTA
    assert moved(case, move.away, "prefetched") > DATA
    wait("the tag is reclaimed", PATIENCE, lambda: not case.snapshot_digest())
    expect_hidden(case, move.data)
    repair = break_key(case)
    case.edit(nodeName=move.home.name)
    await_message(case, "is missing; restore it")
    expect("pauses and stops", (move.away.calls("snapshot.save"), move.away.calls("vm.hibernate")), (0, 0))
    repair()
    move.expect_guest_on(move.home)


def superseded_guest(case):
    """Its node saves it only after a later pod has written :latest."""
    home = case.add_node()
    _, data = start_with_data(case, cocoonset(snapshotPolicy="always"))
    away = case.add_node()
    case.watch.prefix = "none"  # it would report the second guest
    case.kubectl("cordon", home.name)
    with home.vk.held():
        case.kubectl("delete", "pod", "demo-0", "--force", "--grace-period=0")
        case.await_running_on(away)
        case.delete()
    [tag] = wait("the kept tag", PATIENCE, lambda: [tag for tag in case.cluster.tags()[case.vm_name()] if tag.startswith("previous-")], 1)
    expect_hidden(case, data)
    case.apply(cocoonset("clone", agent={"mode": "clone", "image": f"{case.vm_name()}:{tag}"}))
    case.await_running_on(away, "clone")
    expect_data(case, data, "clone-0")


def turning_it_off(case):
    node = case.add_node()
    guests, data = start_with_data(case, cocoonset(hibernatePolicy="release"))
    take(case, "first")
    restart(node, SNAPSHOT_ENCRYPTION="Off")
    case.edit(suspend=True)
    await_message(case, "encryption is off on its node")
    expect("stops, and plain pages", (node.calls("vm.hibernate"), is_in_registry(case, data)), (0, False))
    restart(node, SNAPSHOT_ENCRYPTION="DecryptOnly")
    case.suspend()
    expect("key, and plain pages", (listed(case).get("key"), is_in_registry(case, data)), (None, True))
    resume(case, node)
    case.expect_kept(guests)
    case.start(cocoonset("fork", fromSnapshot="first"))
    expect_data(case, data, "fork-0")


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([missing_key, wrong_key, deletion_waits_for_the_key, turning_it_off, damaged_base_is_not_used,
                        damaged_snapshot_is_kept, peer_stands_in_for_a_damaged_snapshot, failover, from_a_snapshot,
                        pre_copy_needs_the_key, superseded_guest], cluster_class=EncryptingCluster))
