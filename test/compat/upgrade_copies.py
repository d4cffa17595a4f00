"""The states that the release has saved without being asked."""
import re

from cases import PATIENCE, cocoonset, expect
from cluster import wait
from test_copies import COPYING, await_next_copy
from test_incremental import expect_data, start_with_data
from test_lost_hosts import NODE_PATH, add_host, set_ready, taint
from test_named_snapshots import await_restore, await_snapshot
from upgrade_daemons import upgrade_node


def periodic_copy(case):
    """The host dies before the upgrade. Its guest was never paused, so only the copy has its data."""
    home = add_host(case, **COPYING)
    guests, data = start_with_data(case, cocoonset())
    for _ in range(2):  # the first may have begun before the data were written
        await_next_copy(case)
    away = case.add_node(**COPYING)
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
    await_next_copy(case)
    case.watch.ignore(case.vm_name())  # the returning host has the old VM
    home.vk.start()
    upgrade_node(home)


def discarded_guest(case):
    """A deleted pod is undone after the upgrade, from the registry alone."""
    node = case.add_node()
    guests, data = start_with_data(case, cocoonset(snapshotPolicy="until-deleted"))
    case.watch.ignore(case.vm_name())
    case.kubectl("delete", "pod", "demo-0")
    name = re.search(r"`kubectl cocoon restore .*? demo (\S+)`", case.await_loss("demo-0", "PodReplaced")["message"])[1]
    await_snapshot(case, name)
    wait("the new pod has another guest", PATIENCE, lambda: case.boot_ids() not in ({}, guests))
    for snapshot in node.snapshots():
        node.cocoon("snapshot", "rm", snapshot)
    yield

    upgrade_node(node)
    case.edit(restore={"snapshotName": name})
    await_restore(case, name)
    case.await_running()
    expect("the boot id after the rollback", case.boot_ids(), guests)
    expect_data(case, data)
