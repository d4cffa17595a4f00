#!/usr/bin/env python3
"""CocoonSnapshots on real servers: rollback, forks, bad input, the undo for discards, checkpoints and failover. Words on the
command line choose cases."""
import contextlib
import os
import pathlib
import re
import signal
import struct
import sys
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, Suite, cocoonset, cocoonsnapshot, expect, expect_in, run_suites  # noqa: E402
from cluster import IMAGE, TOOLBOX_IMAGE, enter_namespace, pin_of, wait  # noqa: E402
from old_releases import STOPS, folder_of, run_by

STEP = 1_000_000  # more than a guest counts in five hours
EVERY_10S = {"interval": "10s", "keep": 2}


def steps(case, name="demo"):
    """{pod name: how often work() was done in the state that its guest has}"""
    return {pod_name: case.watch.read(*case.vm_of(pod)) // STEP for pod_name, pod in case.pods(name).items()}


def work(case, name="demo"):
    """Advances each guest's counter so far that its states can be told apart without a clock."""
    def advance(node, record, wanted):
        if case.watch.read(node, record) >= wanted:
            return True
        with open(node.root / "run/cloudhypervisor" / record["id"] / "memory-ranges", "r+b") as memory:
            memory.write(struct.pack("=Q", wanted))  # the guest's own increment may overwrite it
        return False

    for pod_name, done in steps(case, name).items():
        place = case.vm_of(case.pods(name)[pod_name])
        wait(f"{pod_name} has worked", PATIENCE, lambda place=place, done=done: advance(*place, (done + 1) * STEP))


def snapshots(case, kind=None):
    query = f"?labelSelector={SET}snapshot-kind%3D{kind}" if kind else ""
    return {found["metadata"]["name"]: found for found in case.api.must("GET", case.snapshots + query)["items"]}


def await_snapshot(case, name, phase="Ready", reason="Captured"):
    """Returns its status."""
    def is_reached():
        status = (case.api.get(f"{case.snapshots}/{name}") or {}).get("status", {})
        expect("phase, readyToUse and conditions",
               (status.get("phase"), status.get("readyToUse", False),
                [(c["type"], c["status"], c["reason"]) for c in status.get("conditions", [])]),
               (phase, phase == "Ready", [("Ready", str(phase == "Ready"), reason), *[("Failed", "True", reason)] * (phase == "Failed")]))
        return status
    return wait(f"CocoonSnapshot {name}", PATIENCE, is_reached, 0.2)


def take(case, name, *source, **spec):
    case.api.must("POST", case.snapshots, cocoonsnapshot(name, *source, **spec))
    return await_snapshot(case, name)


def await_gone(case, *names):
    wait(f"{names} are gone", PATIENCE, lambda: not snapshots(case).keys() & names, 0.2)


def delete_snapshots(case):
    names = list(snapshots(case))
    case.api.must("DELETE", case.snapshots)
    await_gone(case, *names)


def end_undo(case):
    """Deletes the CocoonSnapshots that deleted sets have left, as their expiry does."""
    names = list(snapshots(case, "deleted"))
    for name in names:
        case.api.must("DELETE", f"{case.snapshots}/{name}")
    await_gone(case, *names)


def tags(case):
    """{VM name: tags} of the case's namespace."""
    return {vm: found for vm, found in case.cluster.tags().items() if vm.startswith(case.watch.prefix)}


def await_restore(case, snapshot, phase="Completed", field="restore", name="demo"):
    """Returns that field of the set's status."""
    def is_reached():
        status = case.set_history.latest.get(name, {}).get("status", {}).get(field, {})
        expect(f"status.{field}", (status.get("snapshotName"), status.get("phase")), (snapshot, phase))
        return status
    return wait(f"{name} has dealt with {snapshot}", PATIENCE, is_reached)


def roll_back(case, snapshot):
    """Returns the name of the snapshot with the state from before."""
    with case.watch.may_go_back(*map(case.vm_name, case.pods("demo"))):
        case.edit(restore={"snapshotName": snapshot})
        status = await_restore(case, snapshot)
        case.await_running()
        case.boot_ids()
    return status["replacedSnapshotName"]


def await_event(case, reason, part):
    wait(f"an event {reason} with {part!r}", PATIENCE, lambda: any(
        part in event["message"]
        for event in case.api.must("GET", f"{case.core}/events?fieldSelector=reason%3D{reason}")["items"]), 0.2)


def await_metric(case, node, series):
    """node None: the operator."""
    wait(series, PATIENCE, lambda: re.search(rf"^{re.escape(series)} [1-9]", case.cluster.metrics(node), re.M), 0.2)


def delete_layer(case, vm, tag):
    digest = case.cluster.manifest(vm, tag)[0]["layers"][-1]["digest"]
    url = f"{case.cluster.registry_url}/v2/{case.cluster.oci_registry.split('/', 1)[1]}/{vm}/blobs/{digest}"
    urllib.request.urlopen(urllib.request.Request(url, method="DELETE"), timeout=60).close()


# --- snapshots, rollback and forks ------------------------------------------------------------------------------------
def written_as(case, node, version):
    """0.7.0 is the last release that writes the formats v1 and v2."""
    variables = {"SNAPSHOT_ZSTD_LEVEL": "1", "SNAPSHOT_CHUNK_SIZE_MIB": "1"} if version == "v2" else {}
    return contextlib.nullcontext() if version == "v3" else run_by(case, node, "0.7.0", **variables)


def rollback(case, version):
    node = case.add_node()
    with written_as(case, node, version):
        guests = case.start(cocoonset(replicas=1))
        work(case)
        pids = node.guest_pids()
        status = take(case, "before")
        expect("processes of the guests", node.guest_pids(), pids)
        expect("members", [member["podName"] for member in status["members"]], ["demo-0", "demo-1"])
        expect("storedBytes", status["storedBytes"], sum(member["storedBytes"] for member in status["members"]))
        for member in status["members"]:
            manifest, digest = case.cluster.manifest(case.vm_name(member["podName"]), status["tag"])
            expect("digest and size", (member["digest"], member["storedBytes"]),
                   (digest, sum(layer["size"] for layer in manifest["layers"])))
            expect_in("artifactType", f"snapshot.{version}+json", manifest["artifactType"])
        await_metric(case, node, 'cocoon_vk_capture_total{kind="snapshot",result="ok"}')
        await_metric(case, node, "cocoon_vk_capture_pause_seconds_count")
        await_metric(case, None, 'cocoon_operator_snapshot_total{kind="snapshot",result="ready"}')

    work(case)
    replaced = roll_back(case, "before")
    expect("states after the rollback", steps(case), {"demo-0": 1, "demo-1": 1})
    case.expect_kept(guests)
    case.await_condition("Restored: ", "rolled back to CocoonSnapshot before")
    await_event(case, "SnapshotRestored", replaced)

    # The edit beside the request shows when the operator has reconciled the manifest.
    pids = node.guest_pids()
    case.apply(cocoonset(replicas=1, restore={"snapshotName": "before"}, podMetadata={"labels": {"applied": "again"}}))
    case.await_running(where=lambda pod: "applied" in pod["metadata"]["labels"])
    expect("processes and snapshots after the same request", (node.guest_pids(), sorted(snapshots(case))), (pids, ["before", replaced]))

    roll_back(case, replaced)
    expect("states after the rollback was undone", steps(case), {"demo-0": 2, "demo-1": 2})
    case.edit(restore={"snapshotName": "before"})
    await_restore(case, "before", "Skipped")
    expect("states after an earlier request was applied again", steps(case), {"demo-0": 2, "demo-1": 2})
    case.expect_kept(guests)
    case.delete()
    delete_snapshots(case)
    expect("tags", tags(case), {})


def rollback_v1(case):
    rollback(case, "v1")


def rollback_v3(case):
    rollback(case, "v3")


def fork(case, version):
    home = case.add_node()
    with written_as(case, home, version):
        guests = case.start(cocoonset(nodeName=home.name))
        work(case)
        tag = take(case, "template")["tag"]
    away = case.add_node()
    work(case)
    case.delete()
    expect("tags without the set", tags(case), {case.vm_name(): [tag]})
    case.apply({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "source-only"},
                "spec": {"podSelector": {"matchLabels": {"cocoonset.cocoonstack.io/name": "demo"}}, "policyTypes": ["Egress"]}})
    case.apply(cocoonset("copy", fromSnapshot="template", nodeName=away.name))
    expect_in("the warning about the source's policy", "source-only", case.await_warning("SnapshotRestoreRefused"))
    expect("pods while the policy would miss them", list(case.pods()), [])
    expect("boot id of the fork", case.start(cocoonset("copy", fromSnapshot="template", nodeName=away.name, acceptMissingPolicies=True)),
           {"copy-0": guests["demo-0"]})
    expect("state and node of the fork", (steps(case, "copy"), case.placement()), ({"copy-0": 1}, {"copy-0": away.name}))
    delete_snapshots(case)
    expect("tags of the deleted snapshot", tags(case).get(case.vm_name()), None)
    case.edit("copy", nodeName=home.name)
    case.await_running_on(home, "copy")
    case.expect_kept({"copy-0": guests["demo-0"]})
    case.delete(name="copy")
    expect("tags", tags(case), {})


def forks_clone_the_capture(case):
    home = case.add_node()
    guests = case.start(cocoonset())
    away = case.add_node()
    take(case, "first")
    work(case)
    marked = cocoonsnapshot("template")
    marked["metadata"]["annotations"] = {"client.cocoonstack.io/for-fork": "true"}
    case.api.must("POST", case.snapshots, marked)
    manifest, _ = case.cluster.manifest(case.vm_name(), await_snapshot(case, "template")["tag"])
    expect("the read-back is deferred", "cocoonstack.snapshot.deferred-check" in manifest["annotations"], True)
    work(case)
    near, far = ("a", "b"), ("c", "d")
    forks = case.start(*(cocoonset(name, fromSnapshot="template") for name in near),
                       *(cocoonset(name, fromSnapshot="template", nodeName=away.name) for name in far))
    for name in near + far:
        expect(f"boot id, state and node of {name}", (forks[f"{name}-0"], steps(case, name), case.placement()[f"{name}-0"]),
               (guests["demo-0"], {f"{name}-0": 1}, (home if name in near else away).name))
    expect("imports", (home.calls("snapshot.import"), away.calls("snapshot.import")), (0, 1))
    await_metric(case, home, 'cocoon_vk_snapshot_cache_total{result="hit"}')
    delete_snapshots(case)
    case.api.must("DELETE", case.sets)
    wait("the caches are empty", PATIENCE, lambda: not home.snapshots() and not away.snapshots(), 0.5)


def capture_locally(case, name):
    """Returns its status."""
    marked = cocoonsnapshot(name, allowLocalCapture=True)
    marked["metadata"]["annotations"] = {"client.cocoonstack.io/for-fork": "true"}
    case.api.must("POST", case.snapshots, marked)
    return await_snapshot(case, name, "Pending", "CapturedLocally")


def forks_of_a_local_capture(case):
    home = case.add_node(VK_NODE_PODS="2")
    guests = case.start(cocoonset())
    away = case.add_node()
    work(case)
    status = capture_locally(case, "template")
    expect("its node and template", (status["localCapture"]["nodeName"], "forkTemplate" in status), (home.name, True))
    work(case)
    forks = case.start(cocoonset("near", fromSnapshot="template"))
    expect("tags", {vm: found for vm, found in tags(case).items() if found}, {})
    forks |= case.start(cocoonset("far", fromSnapshot="template"))
    await_snapshot(case, "template")
    for name, node in (("near", home), ("far", away)):
        expect(f"boot id, state and node of {name}", (forks[f"{name}-0"], steps(case, name), case.placement()[f"{name}-0"]),
               (guests["demo-0"], {f"{name}-0": 1}, node.name))
    expect("saves and imports", (home.calls("snapshot.save"), home.calls("snapshot.import")), (1, 0))
    delete_snapshots(case)
    wait("the capture is gone", PATIENCE, lambda: not home.snapshots(), 0.5)


def fork_beside_stalled_uploads(case):
    """The upload of another guest's named snapshot is stalled, and the source's own snapshot waits behind it. Pod
    deletions are stalled too, or wait to upload: as many as the node has workers for pods, with up to 16 processors."""
    node = case.add_node()
    guests = case.start(cocoonset(), cocoonset("other"), cocoonset("crowd", toolboxes=[f"t{i}" for i in range(15)], snapshotPolicy="always"))
    work(case)
    exports = node.calls("snapshot.export")
    node.faults("snapshot.export * hang\n")
    case.apply(cocoonsnapshot("stalled", "other"))
    wait("the upload has begun", PATIENCE, lambda: node.calls("snapshot.export") > exports, 0.2)
    case.apply(cocoonsnapshot("own"))
    await_snapshot(case, "own", "Pending", "Capturing")
    case.kubectl("delete", "cocoonset", "crowd", "--wait=false")
    wait("the crowd is being deleted", PATIENCE,
         lambda: all("deletionTimestamp" in pod["metadata"] for pod in case.pods("crowd").values()), 0.2)
    capture_locally(case, "template")
    forks = case.start(cocoonset("fork", fromSnapshot="template"))
    expect("the fork's boot id and state", (forks["fork-0"], steps(case, "fork")), (guests["demo-0"], {"fork-0": 1}))
    expect("pods that wait to be deleted", len(case.pods("crowd")), 16)
    expect("tags", {vm: found for vm, found in tags(case).items() if found}, {})
    node.faults("")
    with node.vk.held():  # its exports would hang for an hour
        for child in pathlib.Path(f"/proc/{node.vk.pid}/task/{node.vk.pid}/children").read_text().split():
            if b"export" in pathlib.Path(f"/proc/{child}/cmdline").read_bytes():
                os.kill(int(child), signal.SIGKILL)


def fork_v2(case):
    fork(case, "v2")


def fork_v3(case):
    fork(case, "v3")


def hibernated_source(case):
    node = case.add_node()
    guests = case.start(cocoonset())
    work(case)
    case.suspend()
    hibernated = case.snapshot_digest()
    expect("uploadedBytes", take(case, "asleep", "demo-0", "Pod").get("uploadedBytes", 0), 0)
    expect("resumes, and the hibernate tag", (node.calls("vm.clone") + node.calls("vm.restore"), case.snapshot_digest()), (0, hibernated))
    case.edit(suspend=False)
    case.await_running()
    work(case)
    roll_back(case, "asleep")
    expect("state", steps(case), {"demo-0": 1})
    case.expect_kept(guests)


def restored_from_a_backup(case):
    """As after the loss of a cluster: the object goes without its clean-up, and returns without its UID and status."""
    case.add_node()
    guests = case.start(cocoonset())
    work(case)
    first = take(case, "kept")
    backup = case.api.must("GET", f"{case.snapshots}/kept")
    with case.cluster.operator_stopped():
        case.api.merge(f"{case.snapshots}/kept", {"metadata": {"finalizers": None}})
        case.api.must("DELETE", f"{case.snapshots}/kept")
    work(case)
    del backup["status"]
    backup["metadata"] = {key: backup["metadata"][key] for key in ("name", "annotations", "finalizers")}
    case.api.must("POST", case.snapshots, backup)
    expect("creationTime", await_snapshot(case, "kept")["creationTime"], first["creationTime"])
    roll_back(case, "kept")
    expect("state", steps(case), {"demo-0": 1})
    case.expect_kept(guests)


def expiry(case):
    case.add_node()
    case.start(cocoonset())
    lasting, brief = take(case, "lasting", ttlSecondsAfterFinished=3600), take(case, "brief", ttlSecondsAfterFinished=3600)
    expect("tags", tags(case), {case.vm_name(): sorted(["base", lasting["tag"], brief["tag"]])})
    case.api.merge(f"{case.snapshots}/brief", {"spec": {"ttlSecondsAfterFinished": 3}})
    await_gone(case, "brief")
    expect("what is left", (list(snapshots(case)), tags(case)), (["lasting"], {case.vm_name(): ["base", lasting["tag"]]}))


def failed_capture_is_retried(case):
    node = case.add_node()
    guests = case.start(cocoonset())
    node.faults("snapshot.save 1 fail no space left on device\n")
    case.apply(cocoonsnapshot("late"))
    expect_in("the Warning", "no space left", case.await_warning("CaptureFailed"))
    await_metric(case, node, 'cocoon_vk_capture_total{kind="snapshot",result="failed"}')
    await_snapshot(case, "late")
    case.expect_kept(guests)


# --- bad input --------------------------------------------------------------------------------------------------------
def unusable_snapshots(case):
    node = case.add_node()
    guests = case.start(cocoonset(), cocoonset("other", agent={"image": TOOLBOX_IMAGE}))
    pids = node.guest_pids()
    take(case, "of-other", "other")
    delete_layer(case, case.vm_name(), take(case, "damaged")["tag"])
    case.apply(cocoonsnapshot("of-nothing", "nothing"))
    await_snapshot(case, "of-nothing", "Pending", "SourceNotFound")
    case.api.must("POST", case.snapshots.replace(case.namespace, "default"), cocoonsnapshot("elsewhere"))
    for snapshot, reason in (("missing", "SnapshotNotFound"), ("elsewhere", "SnapshotNotFound"), ("of-nothing", "SnapshotNotReady"),
                             ("of-other", "ImageMismatch"), ("damaged", "SnapshotDamaged")):
        case.edit(restore={"snapshotName": snapshot})
        message = await_restore(case, snapshot, "Pending")["message"]
        case.await_condition(f"{reason}: {message}")
        await_event(case, "SnapshotRestoreRefused", message)
    case.await_running()
    expect("processes of the guests, and hibernates", (node.guest_pids(), node.calls("vm.hibernate")), (pids, 0))
    case.expect_kept(guests)


def other_kind_of_host(case):
    node = case.add_node(VK_SNAPSHOT_CPU_CLASS="old")
    guests = case.start(cocoonset(snapshotCompatibilityClass="old"))
    take(case, "template")
    case.apply(cocoonset("backend", fromSnapshot="template", snapshotCompatibilityClass="old", agent={"backend": "firecracker"}),
               cocoonset("class", fromSnapshot="template", snapshotCompatibilityClass="new"),
               cocoonset("early", fromSnapshot="later", snapshotCompatibilityClass="old"))
    case.await_condition("BackendMismatch", '"cloud-hypervisor"', '"firecracker"', name="backend")
    case.await_condition("CPUClassMismatch", '"old"', '"new"', name="class")
    case.await_condition("SnapshotNotFound", name="early")
    expect("pods and VMs", (list(case.pods()), list(node.vms())), (["demo-0"], [case.vm_name()]))
    take(case, "later")
    case.await_running("early")
    case.expect_kept({**guests, "early-0": guests["demo-0"]})


def macos_source(case):
    program = case.cluster.dir / "cocoon-macos"
    program.symlink_to(case.cluster.build / "cocoon-sim")
    node = case.add_node(VK_COCOON_MACOS_BIN=str(program), COCOON_MACOS_VNC_PASSWORD="s3cret")
    case.apply(cocoonset(agent={"os": "macos", "image": "macos:15"}))
    case.stack.callback(case.delete)  # the cluster's own clean-up knows no macOS guests
    case.await_running()
    [before] = node.records("macos")
    case.apply(cocoonsnapshot("mac"))
    expect_in("the condition", "macOS", await_snapshot(case, "mac", "Failed", "Unsupported")["conditions"][0]["message"])
    expect_in("the Warning", "macOS", case.await_warning("SnapshotFailed"))
    await_metric(case, None, 'cocoon_operator_snapshot_total{kind="snapshot",result="failed"}')
    case.await_running()
    expect("the guest's process", [guest["pid"] for guest in node.records("macos")], [before["pid"]])


# --- the undo for discards --------------------------------------------------------------------------------------------
def edit_image(case):
    """Of a suspended set. Returns the message of the loss."""
    case.watch.ignore(case.vm_name())
    case.edit(suspend=False, agent={"image": TOOLBOX_IMAGE})
    case.await_running(where=lambda pod: pod["metadata"]["annotations"][SET + "image"] == TOOLBOX_IMAGE)
    return case.await_loss("demo-0", "ImageChanged")["message"]


def undo_image_edit(case):
    case.add_node()
    guests = case.start(cocoonset())
    work(case)
    case.suspend()
    loss = edit_image(case)
    expect("the guest is new", (case.boot_ids() != guests, steps(case)), (True, {"demo-0": 0}))
    [(name, kept)] = snapshots(case, "discarded").items()
    expect("ttlSecondsAfterFinished", kept["spec"]["ttlSecondsAfterFinished"], 24 * 3600)
    expect_in("message of the loss", name, loss)
    await_event(case, "SnapshotKept", name)
    case.edit(agent={"image": IMAGE}, restore={"snapshotName": name})
    await_restore(case, name)
    case.await_running(where=lambda pod: pod["metadata"]["annotations"][SET + "image"] == IMAGE)
    expect("the guest from before the edit", (case.boot_ids(), steps(case)), (guests, {"demo-0": 1}))


def undo_deleted_tag(case):
    case.add_node()
    guests = case.start(cocoonset(hibernatePolicy="release"))
    work(case)
    case.suspend()
    vm, digest = case.vm_name(), case.snapshot_digest()
    request = urllib.request.Request(f"{case.cluster.registry_url}/v2/cocoon/{vm}/manifests/{digest}", method="DELETE")
    urllib.request.urlopen(request, timeout=PATIENCE).close()
    expect("tags", tags(case), {vm: ["base", pin_of(digest)]})
    case.watch.ignore(vm)
    case.edit(suspend=False)
    case.await_running()
    expect("the guest is new", (case.boot_ids() != guests, steps(case)), (True, {"demo-0": 0}))
    [(name, kept)] = snapshots(case, "discarded").items()
    expect_in("message of the loss", name, case.await_loss("demo-0", "SnapshotGone")["message"])
    expect("tags", tags(case), {vm: ["base", kept["status"]["tag"]]})
    case.edit(restore={"snapshotName": name})
    await_restore(case, name)
    case.await_running()
    expect("the guest from before the deletion", (case.boot_ids(), steps(case)), (guests, {"demo-0": 1}))


def damaged_discard_is_not_kept(case):
    case.add_node()
    case.start(cocoonset(hibernatePolicy="release"))
    case.suspend()
    delete_layer(case, case.vm_name(), "hibernate")
    expect("the loss promises a snapshot", "CocoonSnapshot" in edit_image(case), False)
    expect_in("the Warning", "demo-0", case.await_warning("SnapshotNotKept"))
    expect("tags", tags(case), {case.vm_name(): ["base"]})


# --- checkpoints ------------------------------------------------------------------------------------------------------
def checkpoints(case):
    """{number: status}"""
    return {int(name.rsplit("-", 1)[1]): found.get("status", {}) for name, found in snapshots(case, "checkpoint").items()}


def await_checkpoint(case, least):
    wait(f"checkpoint {least} is ready", PATIENCE, lambda: any(
        number >= least and status.get("readyToUse") for number, status in checkpoints(case).items()), 0.3)


def await_new_checkpoint(case):
    """One that has the guest's present state."""
    await_checkpoint(case, max(checkpoints(case), default=0) + 1)


def checkpoints_rotate(case):
    node = case.add_node()
    guests = case.start(cocoonset(checkpoints=EVERY_10S))
    pids = node.guest_pids()
    await_checkpoint(case, 3)
    case.edit(checkpoints={"interval": "720h"})
    case.await_running()

    def two_are_kept():
        found = checkpoints(case)
        expect("checkpoints", {number: status.get("phase") for number, status in found.items()},
               {max(found) - 1: "Ready", max(found): "Ready"})
        expect("tags", tags(case), {case.vm_name(): sorted(["base", *(status["tag"] for status in found.values())])})
        return True
    wait("the newest two are kept", PATIENCE, two_are_kept, 0.3)
    await_metric(case, node, 'cocoon_vk_capture_total{kind="checkpoint",result="ok"}')
    deadline = f'cocoon_operator_checkpoint_deadline_timestamp_seconds{{namespace="{case.namespace}",cocoonset="demo"}}'
    await_metric(case, None, deadline)
    case.cluster.observe()  # the series goes with its set
    expect("processes of the guests", node.guest_pids(), pids)
    case.expect_kept(guests)
    case.delete()
    wait("checkpoints, tags and the deadline go with the set", PATIENCE,
         lambda: not checkpoints(case) and not tags(case) and deadline not in case.cluster.metrics(None), 0.3)


def mark_unreachable(case, node):
    """What the node lifecycle controller does after its grace period."""
    patch = "application/strategic-merge-patch+json"
    case.api.must("PATCH", f"/api/v1/nodes/{node.name}/status",
                  {"status": {"conditions": [{"type": "Ready", "status": "Unknown", "reason": "NodeStatusUnknown"}]}}, patch)
    for name in case.pods():
        case.api.must("PATCH", f"{case.core}/pods/{name}/status", {"status": {"conditions": [{"type": "Ready", "status": "False"}]}}, patch)


def failover(case):
    home = case.add_node()
    guests = case.start(cocoonset(checkpoints=EVERY_10S))
    away = case.add_node()
    work(case)
    await_new_checkpoint(case)
    uids = case.uids()
    home.power_off()
    try:
        mark_unreachable(case, home)
        case.await_condition(home.name)
        expect("pods, VMs elsewhere and losses while the node is only silent",
               (case.uids(), "deletionTimestamp" in case.pods()["demo-0"]["metadata"], away.vms(), case.losses()), (uids, False, {}, {}))
        with case.watch.may_go_back(case.vm_name()):
            # With NoExecute the pod garbage collector could delete the pod before the operator does.
            case.kubectl("taint", "node", home.name, "node.kubernetes.io/out-of-service=nodeshutdown:NoSchedule")
            case.await_running_on(away)
            state = case.watch.read(away, away.vms()[case.vm_name()]) // STEP
        expect("boot id and state", (case.watch.history(case.vm_name()).boot_id, state), (guests["demo-0"], 1))
    finally:
        home.vk.start()
        wait(f"{home.name} is back", PATIENCE, lambda: case.cluster.node_is_ready(home.name))
    expect_in("the Warning", home.name, case.await_warning("NodeOutOfService"))
    message = case.await_loss("demo-0", "ResumedFromCheckpoint")["message"]
    assert re.search(r"checkpoint demo-0-checkpoint-\d+ of \S+, which was \d+ seconds old", message), message
    expect("guests on the host that came back", home.guest_pids(), [])


def deleted_on_a_dead_host(case):
    """Its checkpoint stands in for :latest. That of a guest which its node does save goes with the set."""
    kept = {"snapshotPolicy": "always", "checkpoints": {"interval": "1h"}}
    home = case.add_node()
    guests = case.start(cocoonset(**kept))
    await_checkpoint(case, 1)
    case.add_node()
    home.power_off()
    try:
        case.kubectl("delete", "cocoonset", "demo", "--wait=false")
        wait("the pod is being deleted", PATIENCE, lambda: "deletionTimestamp" in case.pods()["demo-0"]["metadata"])
        case.api.must("DELETE", f"{case.core}/pods/demo-0?gracePeriodSeconds=0")
        case.await_deleted()
    finally:
        home.vk.start()
    expect_in("the Warning", "demo-0-checkpoint-1", case.await_warning("CheckpointKept"))
    expect("boot id of its fork", case.start(cocoonset("copy", fromSnapshot="demo-0-checkpoint-1", nodeName=case.nodes[1].name, **kept)),
           {"copy-0": guests["demo-0"]})
    await_checkpoint(case, 1)
    case.delete(name="copy")
    end_undo(case)
    wait("only the kept one is left", PATIENCE, lambda: list(snapshots(case)) == ["demo-0-checkpoint-1"], 0.3)


def refused_checkpoint_is_retried(case):
    case.add_node()
    guests = case.start(cocoonset())
    admission = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": "no-snapshots"}}
    rule = {"apiGroups": [SET[:-1]], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["cocoonsnapshots"]}
    case.apply({**admission, "kind": "ValidatingAdmissionPolicy", "spec": {
                    "matchConstraints": {"resourceRules": [rule],
                                         "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": case.namespace}}},
                    "validations": [{"expression": "false", "message": "no snapshots here"}]}},
               {**admission, "kind": "ValidatingAdmissionPolicyBinding",
                "spec": {"policyName": "no-snapshots", "validationActions": ["Deny"]}})
    wait("the policy is in force", PATIENCE, lambda: "no snapshots here" in case.api.call(
        "POST", f"{case.snapshots}?dryRun=All", cocoonsnapshot("probe"))[1].get("message", ""), 0.3)
    case.edit(checkpoints={"interval": "1h"})
    expect_in("the Warning", "no snapshots here", case.await_warning("CheckpointFailed"))
    case.await_running()
    case.kubectl("delete", "validatingadmissionpolicybinding", "no-snapshots")
    await_checkpoint(case, 1)
    case.expect_kept(guests)


def fill_quota(case):
    """The quota controller takes up to 30 s to learn of a CRD, so the test writes the status too."""
    limit, path = {f"count/cocoonsnapshots.{SET[:-1]}": str(len(snapshots(case)))}, f"{case.core}/resourcequotas"
    case.api.must("POST", path, {"metadata": {"name": "full"}, "spec": {"hard": limit}})

    def is_full():
        case.api.merge(f"{path}/full/status", {"status": {"hard": limit, "used": limit}})
        return "exceeded quota" in case.api.call("POST", f"{case.snapshots}?dryRun=All", cocoonsnapshot("probe"))[1].get("message", "")
    wait("the quota is full", PATIENCE, is_full, 0.3)


def rollback_ends_early(case):
    """Cancelled; made again and refused while the set is hibernated; refused beforehand."""
    node = case.add_node()
    guests = case.start(cocoonset())
    take(case, "first")
    take(case, "second")
    work(case)
    with node.vk.held():
        case.edit(restore={"snapshotName": "first"})
        await_restore(case, "first", "Hibernating")
        case.edit(restore=None)
        expect("reason", await_restore(case, "first", "Skipped")["reason"], "Cancelled")
        case.edit(restore={"snapshotName": "first"})
        await_restore(case, "first", "Hibernating")
        fill_quota(case)
    await_event(case, "SnapshotRestoreSkipped", "was cancelled")
    expect_in("message", "quota", await_restore(case, "first", "Failed")["message"])
    case.await_running()
    pids = node.guest_pids()
    case.edit(restore={"snapshotName": "second"})
    expect_in("message", "quota", await_restore(case, "second", "Failed")["message"])
    case.await_running()
    expect("processes and state", (node.guest_pids(), steps(case)), (pids, {"demo-0": 1}))
    case.expect_kept(guests)


def checkpoints_with_a_full_quota(case):
    case.add_node()
    case.start(cocoonset(checkpoints={"interval": "10s", "keep": 9}))
    await_checkpoint(case, 2)
    fill_quota(case)
    expect_in("the Warning", "quota", case.await_warning("CheckpointFailed"))
    taken = len(snapshots(case))
    case.edit(checkpoints={"keep": 1})
    await_checkpoint(case, taken + 1)


def backup_repeats_no_rollback(case):
    case.add_node()
    guests = case.start(cocoonset(hibernatePolicy="release"))
    take(case, "old")
    roll_back(case, "old")
    work(case)
    case.suspend()
    with case.cluster.operator_stopped():
        backup = case.cocoonset()
        case.api.merge(f"{case.sets}/demo", {"metadata": {"finalizers": None}})
        case.api.must("DELETE", f"{case.sets}/demo")
        backup["metadata"] = {key: backup["metadata"][key] for key in ("name", "annotations")}
        case.api.must("POST", case.sets, backup)
        case.edit(suspend=False)
    await_restore(case, "old", "Skipped")
    case.await_running()
    expect("state", steps(case), {"demo-0": 1})
    case.expect_kept(guests)


def outdated_crd(case):
    """The API server would drop the field from every write, so the operator does not start. A field more is fine."""
    crd = f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/cocoonsnapshots.{SET[:-1]}"
    status = "/spec/versions/0/schema/openAPIV3Schema/properties/status/properties/"

    def edit(operation, source, target):
        case.api.must("PATCH", crd, [{"op": operation, "from": status + source, "path": status + target}], "application/json-patch+json")
    case.cluster.observe()  # the operator's counters start again
    with case.cluster.operator_stopped():
        edit("move", "tag", "novelty")
        expect("exit status", case.cluster.operator.start().process.wait(PATIENCE), 1)
        expect_in("the operator's log", "is outdated: it lacks the field status.tag; apply", case.cluster.operator.log.read_text())
        edit("copy", "novelty", "tag")
    case.add_node()
    case.start(cocoonset())


SUITE = Suite([failover, checkpoints_rotate, failed_capture_is_retried, rollback_v3, fork_v3,
               hibernated_source, expiry, unusable_snapshots, other_kind_of_host, macos_source, undo_image_edit,
               undo_deleted_tag, damaged_discard_is_not_kept, refused_checkpoint_is_retried, rollback_ends_early,
               checkpoints_with_a_full_quota, forks_clone_the_capture, forks_of_a_local_capture,
               fork_beside_stalled_uploads],
              alone=[rollback_v1, fork_v2, deleted_on_a_dead_host, restored_from_a_backup, backup_repeats_no_rollback, outdated_crd])

if __name__ == "__main__":
    for release in STOPS:
        folder_of(release)  # its build may need the machine's network
    enter_namespace()
    sys.exit(run_suites(SUITE))
