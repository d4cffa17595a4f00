#!/usr/bin/env python3
"""Who can reach the old VM of a host that returns: with the simulated cocoon CLI, encryption, and the chart's roles and policies."""
import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, cocoonset, expect, expect_in, run_suite  # noqa: E402
from cluster import enter_namespace, wait  # noqa: E402
from encryption import EncryptingCluster  # noqa: E402
from returning_hosts import await_advice, lost, run_plugin, states  # noqa: E402
from tenants import User, attempt, refusal  # noqa: E402


def start(case):
    home = case.add_node()
    guests = case.start(cocoonset(snapshotPolicy="never"))
    case.watch.ignore(case.vm_name())
    return home, case.vm_of(case.pods()["demo-0"])[1]["id"], guests["demo-0"]


def snapshots(case):
    return json.loads(case.kubectl("get", "cocoonsnapshots", "-o", "json"))["items"]


def only_writers_of_sets_get_it(case):
    home, vm_id, boot_id = start(case)
    other = case.add_node()
    editor, viewer = User(case.cluster, case.namespace), User(case.cluster, case.namespace, "viewer", "view")
    node = f"/api/v1/nodes/{home.name}"
    expect("an editor's write of the guests", attempt(editor, "PATCH", f"{case.sets}/demo/status", {"status": {"guests": []}})[0], 403)
    for key in ("lost-vms", "save-vms", "discard-vms"):
        patch = {"metadata": {"annotations": {f"cocoonstack.io/{key}": vm_id}}}
        expect(f"an editor's write of {key}", attempt(editor, "PATCH", node, patch)[0], 403)
        if key != "lost-vms":
            expect_in("the refusal of an agent", key, refusal(attempt(case.cluster.agent, "PATCH", node, patch)))

    with lost(case, home, cuts_power=False):
        case.await_running_on(other)
    fork, delete = await_advice(case, home)
    tag = snapshots(case)[0]["status"]["tag"]
    expect_in("the manifest", "encrypted", json.dumps(case.cluster.manifest(case.vm_name(), tag)[0]))
    expect("forks by a viewer and an editor", [run_plugin(case, fork, user.kubeconfig).returncode == 0 for user in (viewer, editor)], [False, True])
    case.await_running("old")
    expect("the fork's boot id", case.boot_ids()["old-0"], boot_id)
    editor.kubectl(*delete)
    expect("tags that are left", [case.snapshot_digest(tag=each) for each in (tag, f"lost-{vm_id}")], [None, None])


def a_namesake_gets_nothing(case):
    home, vm_id, _ = start(case)
    stranger = User(case.cluster, case.namespace)
    with lost(case, home, cuts_power=True):
        case.delete()
        stranger.kubectl("apply", "-f", "-", input=json.dumps(cocoonset(nodePool=case.pool)))
    case.await_condition("PodFailed", "of an earlier CocoonSet", f"cocoonstack.io/save-vms={vm_id}")
    wait("the Node lists the VM", PATIENCE, lambda: states(case, home) == {vm_id: "Orphaned"}, 1)
    expect("starts of the old VM, and snapshots", (home.calls("vm.start"), snapshots(case)), (0, []))

    case.kubectl("annotate", "node", home.name, f"cocoonstack.io/save-vms={vm_id}")
    case.await_running_on(home)
    expect("the new set has the old VM", case.vm_of(case.pods()["demo-0"])[1]["id"] == vm_id, False)
    kept, = wait("the snapshot", PATIENCE, lambda: [each for each in snapshots(case) if each.get("status", {}).get("readyToUse")], 1)
    done = run_plugin(case, ["cocoon", "fork", "-n", case.namespace, kept["metadata"]["name"], "old"], case.cluster.kubeconfig)
    expect_in("a fork does not take the new set's spec", "its source's spec is unknown", done.stderr)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([only_writers_of_sets_get_it, a_namesake_gets_nothing], cluster_class=EncryptingCluster))
