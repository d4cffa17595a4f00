#!/usr/bin/env python3
"""Encrypted snapshots on real servers: what the registry sees, what is shared, and what it costs. Words on the command line
choose cases."""
import base64
import hashlib
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import decrypt_snapshot
from cases import PATIENCE, SET, Case, cocoonset, expect, expect_in, run_suite
from cluster import IMAGE, TOOLBOX_IMAGE, enter_namespace, wait
from encryption import KEYS, EncryptingCluster
from tenants import User
from test_incremental import (DATA, DELTA, expect_data, forks_share_their_baseline, listed, moved, peer_sends_its_copy, resume,
                              start_with_data, write_data)
from test_manual import bash, block
from test_named_snapshots import end_undo, snapshots, take


def blob(case, digest):
    return (case.cluster.dir / "registry/docker/registry/v2/blobs/sha256" / digest[7:9] / digest[7:] / "data").read_bytes()


def is_in_registry(case, data):
    """Compression leaves random bytes as they are."""
    page = data[DATA // 2:][:4096]
    files = (path.read_bytes() for path in (case.cluster.dir / "registry/docker/registry/v2/blobs").rglob("data"))
    return any(page[:32] in content or hashlib.sha256(page).digest() in content for content in files)


def expect_hidden(case, data):
    expect("a page or its hash is in the registry", is_in_registry(case, data), False)
    for repository, tags in case.cluster.tags().items():
        for tag in tags if case.namespace in repository else ():
            manifest, digest = case.cluster.manifest(repository, tag)
            text = (blob(case, digest) + blob(case, manifest["config"]["digest"])).decode()
            expect(f"settings in {repository}:{tag}", [word for word in (IMAGE, "hypervisor", "memory-ranges") if word in text], [])


def expect_readable(case, data, pod="demo-0"):
    manifest = case.cluster.manifest(case.vm_name(pod), "hibernate")[0]
    secret = case.api.must("GET", f"{KEYS}/secrets/{manifest['annotations']['cocoonstack.snapshot.key']}")
    config, files = decrypt_snapshot.read(manifest, lambda digest: blob(case, digest), base64.b64decode(secret["data"]["key"]))
    found = b"".join(files["memory-ranges"][256 + page] for page in range(DATA // 4096))
    expect("image and data, decrypted in Python", (config["image"], found == data), (IMAGE, True))


def doctor(case):
    return subprocess.run([case.cluster.build / "kubectl-cocoon", "doctor", "--keys=cocoon-keys", "--skip=operator,kubelet",
                           f"--registry={case.cluster.oci_registry}"], env=case.cluster.env, text=True, check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout


def restart(node, program=None, **environment):
    expect("exit status of the agent", node.vk.stop(), 0)
    node.vk.argv = [str(program or node.cluster.build / "vk-cocoon")]
    node.vk.env.update(environment)
    node.vk.start()


def await_message(case, part):
    def has_it():
        events = case.api.must("GET", f"{case.core}/events")["items"]
        expect_in("the Warnings", part, "\n".join(event["message"] for event in events if event["type"] == "Warning"))
        return True
    wait("a Warning", PATIENCE, has_it, 0.3)


def rotation_uploads_no_page(case):
    home, away = case.add_node(), case.add_node()
    guests, data = start_with_data(case, cocoonset(hibernatePolicy="release", nodeName=home.name))
    expect("selector", case.pods()["demo-0"]["spec"]["nodeSelector"]["cocoonstack.io/snapshot-encryption"], "true")
    case.suspend()
    old = listed(case)["key"]
    bash(block("reference/snapshots.md", "Rotate a key"), case.cluster.dir, dict(case.cluster.env, NAMESPACE=case.namespace))
    expect_in("doctor", f"{case.vm_name()}:hibernate needs the old key {old}", doctor(case))
    resume(case, away)
    case.suspend()
    second = listed(case)
    assert second["key"] != old and 0 < second["uploadedBytes"] < DELTA, second
    case.api.must("DELETE", f"{KEYS}/secrets/{old}")
    expect_readable(case, data)
    expect_hidden(case, data)
    resume(case, home)
    assert 0 < moved(case, home, "downloaded") < DELTA
    case.expect_kept(guests)
    expect_data(case, data)
    expect("Warnings", case.warnings("SnapshotNotEncrypted"), [])


def every_tag_is_encrypted(case):
    home, away = case.add_node(), case.add_node()
    _, data = start_with_data(case, cocoonset(snapshotPolicy="always", nodeName=home.name))
    case.edit(agent={"replicas": 1})
    case.await_running()
    expect("image", take(case, "named", "demo-0", "Pod")["members"][0]["image"], IMAGE)
    expect_hidden(case, data)
    case.delete()
    case.start(cocoonset("fork", fromSnapshot="named", nodeName=away.name, snapshotPolicy="always"),
               cocoonset("clone", agent={"mode": "clone", "image": case.vm_name()}, nodeName=away.name))
    for name in ("fork", "clone"):
        expect_data(case, data, f"{name}-0")
        case.suspend(name)
    assert moved(case, away, "uploaded") < 2 * DELTA
    case.delete(name="fork")
    expect_hidden(case, data)
    end_undo(case)
    expect("tags", case.cluster.tags()[case.vm_name("fork-0")], ["latest"])


def other_image_can_be_undone(case):
    case.add_node()
    _, data = start_with_data(case, cocoonset(hibernatePolicy="release"))
    case.suspend()
    case.watch.prefix = "none"  # it would report the loss
    case.edit(suspend=False, agent={"image": TOOLBOX_IMAGE})
    case.await_loss("demo-0", "ImageChanged")
    [kept] = snapshots(case, "discarded")
    case.apply(cocoonset("again", fromSnapshot=kept))
    case.await_running("again")
    expect_data(case, data, "again-0")


def sharing_is_refused(case):
    node = case.add_node()
    case.start(cocoonset())
    case.kubectl("annotate", "cocoonset", "demo", f"{SET}share-snapshots=*")
    expect_in("the Warning", "cannot be shared", case.await_warning("SnapshotNotShared"))
    case.suspend()
    with Case(case.cluster, "stranger") as other:
        for name, tag in (("local", ""), ("pulled", ":hibernate")):
            other.apply(cocoonset(name, agent={"mode": "clone", "image": case.vm_name() + tag}, nodePool=case.pool))
            other.await_condition("encrypted snapshots cannot be shared", name=name)
        expect("VMs", node.vms(), {})
        other.api.must("DELETE", other.sets)


def rights_to_keys(case):
    user = User(case.cluster, case.namespace)
    for account, wanted in ((user, []), (case.cluster.as_operator, []), (case.cluster.agent, ["get", "create"])):
        for path in (f"{KEYS}/secrets", f"{KEYS}/configmaps"):
            body = {"metadata": {"name": "x"}}
            calls = {"get": ("GET", f"{path}/x"), "list": ("GET", path), "create": ("POST", f"{path}?dryRun=All", body),
                     "update": ("PUT", f"{path}/x", body), "delete": ("DELETE", f"{path}/x"),
                     "patch": ("PATCH", f"{path}/x", body, "application/merge-patch+json")}
            expect(path, [verb for verb, call in calls.items() if account.api.call(*call)[0] != 403], wanted)


def turning_it_on(case):
    node = case.add_node(SNAPSHOT_ENCRYPTION="DecryptOnly")
    case.start(cocoonset("template", snapshotPolicy="always"))
    case.delete(name="template")
    guests, plain = start_with_data(case, cocoonset(agent={"mode": "clone", "image": case.vm_name("template-0")}))
    case.suspend()
    expect("the search finds a plain snapshot", is_in_registry(case, plain), True)
    expect_in("the Warning", node.name, case.await_warning("SnapshotNotEncrypted"))
    for finding in (f"{node.name} saves snapshots in plain text", f"{case.vm_name()}:hibernate is not encrypted"):
        expect_in("doctor", finding, doctor(case))
    restart(node, SNAPSHOT_ENCRYPTION="Encrypt")
    resume(case, node)
    case.suspend()
    assert listed(case)["uploadedBytes"] > DATA, "the plain base was used"
    resume(case, node)
    case.expect_kept(guests)
    data = write_data(case)
    case.suspend()
    expect("a new page is in the registry", is_in_registry(case, data), False)
    expect_readable(case, data)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([rotation_uploads_no_page, every_tag_is_encrypted, forks_share_their_baseline, other_image_can_be_undone,
                        sharing_is_refused, rights_to_keys, turning_it_on, peer_sends_its_copy], cluster_class=EncryptingCluster))
