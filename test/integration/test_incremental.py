#!/usr/bin/env python3
"""Snapshot format v3 on real servers: what moves, what is shared, and what damage costs. Words on the command line choose
cases."""
import contextlib
import json
import re
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, Suite, cocoonset, cocoonsnapshot, expect, expect_in, run_suites  # noqa: E402
from cluster import TOOLBOX_IMAGE, enter_namespace, wait  # noqa: E402
from test_named_snapshots import end_undo

PENDING = "cocoonstack.io/pending-checks"
DATA = 2 << 20
DELTA = DATA // 10
RELEASING = cocoonset(hibernatePolicy="release")


def add_nodes(case, count):
    return [case.add_node() for _ in range(count)]


def memory_of(case, pod="demo-0"):
    node, record = case.vm_of(case.pods()[pod])
    return node.root / "run/cloudhypervisor" / record["id"] / "memory-ranges"


def write_data(case):
    """Returns the incompressible bytes that the main now has in its memory."""
    with open("/dev/urandom", "rb") as source, memory_of(case).open("r+b") as memory:
        data = source.read(DATA)
        memory.seek(1 << 20)
        memory.write(data)
    return data


def start_with_data(case, manifest):
    return case.start(manifest), write_data(case)


def expect_data(case, data, pod="demo-0"):
    expect(f"the data of {pod} is unchanged", memory_of(case, pod).read_bytes()[1 << 20:(1 << 20) + DATA] == data, True)


def plugin(case, *words):
    done = subprocess.run([case.cluster.build / "kubectl-cocoon", "-n", case.namespace, *words], text=True, check=True,
                          capture_output=True, env=dict(case.cluster.env, OCI_REGISTRY=case.cluster.oci_registry))
    return done.stdout + done.stderr


def listed(case, pod="demo-0", tag="hibernate", name="demo"):
    rows = json.loads(plugin(case, "snapshots", name, "-o", "json"))["snapshots"]
    return next(row for row in rows if (row["pod"], row["tag"]) == (pod, tag))


def moved(case, node, kind):
    prefix = f'cocoon_vk_incremental_bytes_total{{kind="{kind}"}} '
    return sum(float(line.split()[1]) for line in case.cluster.metrics(node).splitlines() if line.startswith(prefix))


def peer_restores(case, node):
    """By result."""
    found = re.findall(r'cocoon_vk_snapshot_peer_restore_total\{result="(\w+)"\} (\d+)', case.cluster.metrics(node))
    return {result: int(count) for result, count in found if int(count)}


def resume(case, node):
    case.edit(suspend=False, nodeName=node.name)
    case.await_running_on(node)
    wait("the tag is reclaimed", PATIENCE, lambda: not case.snapshot_digest())


def blob_path(case, digest):
    return case.cluster.dir / "registry/docker/registry/v2/blobs/sha256" / digest[7:9] / digest[7:] / "data"


def damage_first_pack(case, tag):
    """Returns its digest, and a function that repairs it."""
    digest = case.cluster.manifest(case.vm_name(), tag)[0]["layers"][2]["digest"]
    path = blob_path(case, digest)
    intact = path.read_bytes()
    path.write_bytes(intact[:DATA // 2] + bytes(16) + intact[DATA // 2 + 16:])
    return digest, lambda: path.write_bytes(intact)


def only_changes_move(case):
    home, away = add_nodes(case, 2)
    guests, data = start_with_data(case, cocoonset(hibernatePolicy="release", nodeName=home.name))
    case.suspend()
    first = listed(case)
    expect("format", first["format"], "v3")
    assert first["logicalBytes"] > first["storedBytes"] > first["uploadedBytes"] > DATA, first
    home.cocoon("snapshot", "rm", case.vm_name())
    resume(case, away)
    assert moved(case, away, "downloaded") > DATA
    case.suspend()
    assert 0 < listed(case)["uploadedBytes"] < DELTA
    assert moved(case, away, "checked") < DELTA, "the pull has verified these packs, so their read-back can wait"
    assert "cocoonstack.snapshot.deferred-check" in case.cluster.manifest(case.vm_name(), "hibernate")[0]["annotations"]
    resume(case, home)
    assert 0 < moved(case, home, "downloaded") < DELTA and moved(case, home, "cached") > DATA
    expect("transfers from a peer, although the packs were cached", peer_restores(case, home), {})
    case.expect_kept(guests)
    expect_data(case, data)
    case.delete()
    expect("tags", case.cluster.tags().get(case.vm_name()), None)


def outdated_packs_are_dropped(case):
    home, away = add_nodes(case, 2)
    guests, _ = start_with_data(case, cocoonset(hibernatePolicy="release", nodeName=home.name))
    case.suspend()
    full = listed(case)["storedBytes"]
    resume(case, home)
    data = write_data(case)
    case.suspend()
    assert listed(case)["storedBytes"] < 1.5 * full
    expect_in("metrics", "\ncocoon_vk_incremental_repacked_total 1\n", case.cluster.metrics(home))
    resume(case, away)
    case.expect_kept(guests)
    expect_data(case, data)


def damaged_base_is_not_used(case):
    home, away = case.add_node(SNAPSHOT_BASE_CHECK="content"), case.add_node()
    guests, data = start_with_data(case, cocoonset(hibernatePolicy="release", nodeName=home.name))
    case.suspend()
    resume(case, home)
    damage_first_pack(case, "base")
    case.suspend()
    assert listed(case)["uploadedBytes"] > DATA
    home.cocoon("snapshot", "rm", case.vm_name())
    resume(case, away)
    case.expect_kept(guests)
    expect_data(case, data)


def drain_waits_for_the_repair(case):
    home = case.add_node()
    guests, data = start_with_data(case, cocoonset())
    [away] = add_nodes(case, 1)

    def is_pending():
        return PENDING in case.api.must("GET", f"/api/v1/nodes/{home.name}")["metadata"]["annotations"]
    case.suspend()
    case.edit(suspend=False)
    case.await_running_on(home)
    wait("the tag is reclaimed", PATIENCE, lambda: not case.snapshot_digest())
    pack, _ = damage_first_pack(case, "base")

    def needs_the_damaged_pack():
        return pack in [layer["digest"] for layer in case.cluster.manifest(case.vm_name(), "hibernate")[0]["layers"]]
    case.suspend()
    expect("bytes read back, damage and mark", (moved(case, home, "checked") < DELTA, needs_the_damaged_pack(), is_pending()),
           (True, True, True))
    case.drain(home)
    expect("damage when the drain has returned", needs_the_damaged_pack(), False)
    expect_in("the Warning", pack, case.await_warning("SnapshotDamaged"))
    kinds = {event["involvedObject"]["kind"] for event in case.api.must("GET", f"{case.core}/events")["items"]
             if event["reason"] in ("SnapshotDamaged", "SnapshotRepaired")}
    expect("their objects, which the agent's admission policy must allow", kinds, {"Pod"})
    expect_in("metrics", 'cocoon_vk_snapshot_check_total{result="repaired"} 1\n', case.cluster.metrics(home))
    wait("the mark is gone", PATIENCE, lambda: not is_pending())
    case.cluster.lose_node(home)
    case.nodes.remove(home)
    case.edit(suspend=False)
    case.await_running_on(away)
    case.expect_kept(guests)
    expect_data(case, data)


def discard_waits_only_while_a_repair_can_come(case):
    home = case.add_node()
    start_with_data(case, RELEASING)
    case.suspend()
    resume(case, home)
    pack, _ = damage_first_pack(case, "base")
    case.suspend()
    case.watch.ignore(case.vm_name())
    home.cocoon("snapshot", "rm", case.vm_name())
    home.vk.kill()
    case.edit(suspend=False, agent={"image": TOOLBOX_IMAGE})
    case.await_condition("Repairing: ", f"is damaged in the registry, and waits for node {home.name} to repair it")
    expect("pods meanwhile", case.pods(), {})
    home.vk.start()
    case.await_running()
    expect_in("the loss", "it is kept as CocoonSnapshot", case.await_loss("demo-0", "ImageChanged")["message"])
    wait("the Warning", PATIENCE, lambda: any("no node repairs" in text and pack in text for text in case.warnings("SnapshotDamaged")))


def call_has_the_damage_repaired(case):
    """The node's own check would begin only after ten minutes."""
    home = case.add_node()
    start_with_data(case, cocoonset())
    case.suspend()
    resume(case, home)
    pack, _ = damage_first_pack(case, "base")
    case.suspend()
    case.api.must("POST", case.snapshots, cocoonsnapshot("kept"))
    status = wait("the snapshot is ready", PATIENCE, lambda: (
        found := case.api.must("GET", f"{case.snapshots}/kept").get("status", {})).get("readyToUse") and found)
    layers = case.cluster.manifest(case.vm_name(), status["tag"])[0]["layers"]
    expect("it needs the damaged pack", pack in [layer["digest"] for layer in layers], False)
    expect_in("metrics", 'cocoon_vk_snapshot_check_total{result="repaired"} 1\n', case.cluster.metrics(home))


def damaged_snapshot_is_kept(case):
    home, away = add_nodes(case, 2)
    guests, data = start_with_data(case, cocoonset(hibernatePolicy="release", nodeName=home.name))
    case.suspend()
    home.cocoon("snapshot", "rm", case.vm_name())
    snapshot = case.snapshot_digest()
    digest, repair = damage_first_pack(case, "hibernate")
    case.edit(suspend=False, nodeName=away.name)
    expect_in("the Warning", digest, case.await_warning("CreateBringUpFailed"))
    expect("VMs, and the tag", (sorted(away.vms()), case.snapshot_digest()), ([], snapshot))
    uids = case.uids()
    case.kubectl("delete", "pod", "demo-0", "--wait=false")
    wait("the next pod", PATIENCE, lambda: case.uids() not in ({}, uids), 0.2)
    expect("the tag after the pod's deletion", case.snapshot_digest(), snapshot)
    repair()
    case.await_running_on(away)
    case.expect_kept(guests)
    expect_data(case, data)


def peer_stands_in_for_a_damaged_snapshot(case):
    """`home` has cached most of the packs, so it pulls first."""
    home, away = add_nodes(case, 2)
    guests, data = start_with_data(case, cocoonset(hibernatePolicy="release", nodeName=home.name))
    case.suspend()
    resume(case, away)
    case.suspend()
    for layer in case.cluster.manifest(case.vm_name(), "hibernate")[0]["layers"][-2:]:
        blob_path(case, layer["digest"]).write_bytes(bytes(layer["size"]))
    resume(case, home)
    expect_in("metrics", 'cocoon_vk_snapshot_pull_total{result="failed"} 1\n', case.cluster.metrics(home))
    expect("transfers from a peer", peer_restores(case, home), {"ok": 1})
    case.expect_kept(guests)
    expect_data(case, data)


def resume_elsewhere(case, meanwhile=contextlib.nullcontext):
    """Suspends a guest on one host, and resumes it on another within meanwhile(first host).
    Returns whether a pack came from the registry, and the other host's transfers from a peer."""
    home, away = add_nodes(case, 2)
    guests, data = start_with_data(case, cocoonset(hibernatePolicy="release", nodeName=home.name))
    case.suspend()
    packs = case.cluster.manifest(case.vm_name(), "hibernate")[0]["layers"][2::2]
    with meanwhile(home):
        resume(case, away)
    log = pathlib.Path(case.cluster.registry.log).read_text(errors="replace")
    # A response of 206 is the check of a blob's first byte.
    downloaded = any(f'"GET /v2/cocoon/{case.vm_name()}/blobs/{pack["digest"]} HTTP/1.1" 200 ' in log for pack in packs)
    case.expect_kept(guests)
    expect_data(case, data)
    expect("staged directories", list((away.dir / "staging").glob("vk-*")), [])
    case.suspend()
    assert 0 < listed(case)["uploadedBytes"] < DELTA
    return downloaded, peer_restores(case, away)


def peer_sends_its_copy(case):
    expect("packs downloaded, and transfers", resume_elsewhere(case), (False, {"ok": 1}))


def peer_is_dead(case):
    @contextlib.contextmanager
    def dead(node):
        node.vk.kill()
        yield
        node.vk.start()
    expect("packs downloaded, and transfers", resume_elsewhere(case, dead), (True, {"failed": 1}))


def peer_does_not_respond(case):
    expect("packs downloaded, and transfers", resume_elsewhere(case, lambda node: node.vk.held()), (True, {"failed": 1}))


def peer_has_a_damaged_copy(case):
    def damage(node):
        snapshot = node.root / "snapshot/localfile" / node.snapshots()[case.vm_name()]["id"]
        with (snapshot / "memory-ranges").open("r+b") as memory:
            memory.seek(DATA)
            memory.write(bytes(16))
        return contextlib.nullcontext()
    expect("packs downloaded, and transfers", resume_elsewhere(case, damage), (True, {"failed": 1}))
    expect_in("the log", "file memory-ranges: its pages are not those", case.nodes[1].vk.log.read_text())


def forks_share_their_baseline(case):
    home, away = add_nodes(case, 2)
    _, data = start_with_data(case, cocoonset(nodeName=home.name))
    case.edit(agent={"replicas": 2}, nodeName=None)
    case.await_running()
    guests = case.mark_forks()
    case.drain(home)
    case.await_running_on(away)
    assert DATA < moved(case, home, "uploaded") < 2 * DATA  # once, with what the guest had of its own
    case.expect_kept(guests)
    expect_data(case, data, "demo-2")
    case.delete()
    expect("tags", [name for name in case.cluster.tags() if case.namespace in name], [])


def latest_is_a_template(case):
    home, away = add_nodes(case, 2)
    guests, data = start_with_data(case, cocoonset(hibernatePolicy="release", snapshotPolicy="always", nodeName=home.name))
    case.suspend()
    case.delete()
    end_undo(case)
    template = case.vm_name()
    expect("tags", case.cluster.tags()[template], ["latest"])
    expect_in("artifactType", "snapshot.v3+json", case.cluster.manifest(template, "latest")[0]["artifactType"])
    for name in ("one", "two"):
        case.apply(cocoonset(name, agent={"mode": "clone", "image": template}, nodeName=away.name))
        case.await_running(name)
        expect("boot id of the clone", case.boot_ids()[f"{name}-0"], guests["demo-0"])
        expect_data(case, data, f"{name}-0")
        case.suspend(name)
        assert listed(case, f"{name}-0", name=name)["uploadedBytes"] < DELTA
    assert DATA < moved(case, away, "uploaded") < 2 * DATA  # once, with what the guest had of its own
    expect("tags", case.cluster.tags()[template], ["base-of-latest", "latest"])


def wait_shows_progress(case):
    [node] = add_nodes(case, 1)
    start_with_data(case, cocoonset())
    # The export begins after the first report is due, and the remove keeps the report there for the plugin's next poll.
    node.faults("snapshot.export 1 hang 2500\nvm.rm 1 hang 8000\n")
    expect_in("progress", "demo-0: comparing and uploading, ", plugin(case, "suspend", "demo", "--wait"))


SUITE = Suite([only_changes_move, outdated_packs_are_dropped, damaged_base_is_not_used, damaged_snapshot_is_kept,
               peer_stands_in_for_a_damaged_snapshot, forks_share_their_baseline,
               latest_is_a_template, wait_shows_progress, drain_waits_for_the_repair,
               discard_waits_only_while_a_repair_can_come, call_has_the_damage_repaired, peer_sends_its_copy, peer_is_dead,
               peer_does_not_respond, peer_has_a_damaged_copy])

if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(SUITE))
