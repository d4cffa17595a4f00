"""Operations that the release has begun, and that this tree finishes."""
from cases import PATIENCE, cocoonset, expect, expect_in
from cluster import wait
from test_incremental import PENDING, damage_first_pack, expect_data, start_with_data, write_data
from test_lost_hosts import NODE_PATH, add_host, set_ready, taint
from upgrade_daemons import upgrade_node


def pending_read_back(case):
    """It repairs a damaged snapshot."""
    def state():
        layers = case.cluster.manifest(case.vm_name(), "hibernate")[0]["layers"]
        return {"pending": PENDING in case.api.must("GET", f"/api/v1/nodes/{node.name}")["metadata"]["annotations"],
                "damaged": pack in [layer["digest"] for layer in layers]}

    node = case.add_node(SNAPSHOT_BASE_CHECK="deferred")
    guests, data = start_with_data(case, cocoonset())
    case.suspend()
    case.edit(suspend=False)
    case.await_running()
    wait("the tag is reclaimed", PATIENCE, lambda: not case.snapshot_digest())
    pack, _ = damage_first_pack(case, "base")
    case.expect_kept(guests)
    case.suspend()
    yield

    node.vk.stop()
    expect("what the earlier release has left", state(), {"pending": True, "damaged": True})
    upgrade_node(node)
    expect_in("the Warning", pack, case.await_warning("SnapshotDamaged"))
    wait("the read-back has ended", PATIENCE, lambda: not state()["pending"], 0.3)
    expect("the snapshot needs the damaged pack", state()["damaged"], False)
    expect_in("metrics", 'cocoon_vk_snapshot_check_total{result="repaired"} 1\n', case.cluster.metrics(node))
    for name in node.snapshots():  # the guest must come from the repaired snapshot alone
        node.cocoon("snapshot", "rm", name)
    case.edit(suspend=False)
    case.await_running()
    case.expect_kept(guests)
    expect_data(case, data)


def pre_copy_of_a_lost_host(case):
    """The host dies in a move, between the pre-copy and the hibernate. Only the pre-copy has the guest's data."""
    home = add_host(case)
    guests = case.start(cocoonset())
    case.suspend()
    case.edit(suspend=False)
    case.await_running()
    wait("the tag is reclaimed", PATIENCE, lambda: not case.snapshot_digest())
    data, away, hibernates = write_data(case), case.add_node(), home.calls("vm.hibernate")
    home.faults(f"vm.hibernate {hibernates + 1} hang 600000\n")
    case.edit(nodeName=away.name)
    wait("the pre-copy has ended", PATIENCE, lambda: home.calls("vm.hibernate") > hibernates)
    home.power_off()
    case.nodes.remove(home)
    yield

    upgrade_node(away)
    with case.watch.may_go_back(case.vm_name()):
        for name in (case.namespace, home.name):
            set_ready(case, f"{NODE_PATH}/{name}", "Unknown")
        taint(case)
        case.await_running_on(away)
        expect("boot ids", case.boot_ids(), guests)
    expect_data(case, data)
    case.await_loss("demo-0", "OlderSnapshot")
    case.watch.ignore(case.vm_name())  # the returning host has the old VM
    home.vk.start()
    upgrade_node(home)


def half_finished_suspend(case):
    """The release's node finishes it for this tree's operator."""
    node = case.add_node()
    guests = case.start(cocoonset())
    with node.vk.held():
        case.edit(suspend=True)
        case.await_phase("Suspending")
        yield
    case.await_phase("Suspended")
    expect("processes of the guests", node.guest_pids(), [])
    upgrade_node(node)
    case.edit(suspend=False)
    case.await_running()
    case.expect_kept(guests)
