#!/usr/bin/env python3
"""Periodic copies on real servers, with a simulated host that introduces itself as cocoon-qemu. Words on the command
line choose cases."""
import json
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, VM, cocoonset, expect, expect_in, run_suite  # noqa: E402
from cluster import enter_namespace, wait  # noqa: E402
from tenants import TenantCluster, User, attempt, refusal  # noqa: E402
from test_incremental import DATA, DELTA, moved, plugin, start_with_data  # noqa: E402
from test_lost_hosts import TAINT, add_host, powered_off, taint  # noqa: E402

COPYING = {"COCOON_SIM_PROFILE": "cocoon-qemu", "VK_COPY_INTERVAL_SECONDS": "2"}
UNCOPIED = "VMGuestsUncopied"


def last_copy(case):
    return case.cocoonset()["status"]["agents"][0].get("lastCopyTime")


def await_next_copy(case):
    before = last_copy(case)
    wait("the status shows the next copy", PATIENCE, lambda: last_copy(case) != before)


def doctor(case, *flags):
    done = subprocess.run([case.cluster.build / "kubectl-cocoon", "doctor", "--skip=crds,operator,cli,kubelet,registry,network", *flags],
                          text=True, check=False, capture_output=True, env=dict(case.cluster.env, OCI_REGISTRY=case.cluster.oci_registry))
    return done.stdout


def lost_host(case):
    """The guest was never paused, and its later copies have failed."""
    home = add_host(case, **COPYING)
    guests, data = start_with_data(case, cocoonset())
    for _ in range(2):
        await_next_copy(case)
    uploaded = moved(case, home, "uploaded")
    await_next_copy(case)
    expect("only an early copy has uploaded the data", (uploaded > DATA, moved(case, home, "uploaded") - uploaded < DELTA), (True, True))
    expect("bytes that were read back", moved(case, home, "checked") < DELTA, True)
    wait("the plugin's status shows a copy that is not overdue", PATIENCE, lambda: "s ago)" in plugin(case, "status"))

    user = User(case.cluster, case.namespace)
    for key in ("last-copy", "copy-overdue"):
        expect_in(f"a user's {key}", key, refusal(attempt(user, "PATCH", f"{case.core}/pods/demo-0", {"metadata": {"annotations": {VM + key: "x"}}})))
        expect(f"{key} through the set", attempt(user, "PATCH", f"{case.sets}/demo", {"spec": {"podMetadata": {"annotations": {VM + key: "x"}}}})[0] in (403, 422), True)
    expect("a user's lastCopyTime", attempt(user, "PATCH", f"{case.sets}/demo/status", {"status": {"agents": []}})[0], 403)

    home.faults("snapshot.export * fail\n")
    wait("the metric", PATIENCE, lambda: "cocoon_vk_copies_overdue 1\n" in case.cluster.metrics(home))
    cause = wait("the cause", PATIENCE, lambda: json.loads(plugin(case, "status", "-o", "json"))["sets"][0]["pods"][0].get("copyOverdue"))
    expect_in("the cause", "export", cause)
    expect_in("the Warning", "periodic copy", case.await_warning("CaptureFailed"))
    expect_in("doctor", f"{home.name} has 1 guest whose copy is overdue, such as {case.namespace}/demo-0", doctor(case))

    away = case.add_node(**COPYING)
    with powered_off(case, home):
        taint(case)
        case.await_running_on(away)
        record = away.vms()[case.vm_name()]
        expect("the data", data in (away.root / "run/cloudhypervisor" / record["id"] / "memory-ranges").read_bytes(), True)
        case.watch.read(away, record)
        expect("the guest", case.watch.history(case.vm_name()).boot_id, guests["demo-0"])
        case.kubectl("taint", "node", case.namespace, f"{TAINT}-")
        home.faults("")


def deleted_set(case):
    node = case.add_node(**COPYING)
    case.start(cocoonset(), cocoonset("discardable", disruptionPolicy="discard"))
    await_next_copy(case)
    node.faults("snapshot.export * hang 600000\n")
    wait("an upload hangs", PATIENCE, lambda: "cocoon_vk_copies_overdue 1\n" in case.cluster.metrics(node))
    wait("doctor names no failure", PATIENCE, lambda: "none of these copies has failed" in doctor(case))
    expect("the discardable guest's tags", case.cluster.tags().get(case.vm_name("discardable-0")), None)
    case.delete()
    expect("what is left", (case.cluster.tags().get(case.vm_name()), node.snapshots()), (None, {}))


def guests_without_copies(case):
    """The simulated host is the cocoon CLI unless it has a profile."""
    def reasons(*wanted):
        for node, reason in zip(case.nodes, wanted, strict=True):
            wait(f"{node.name} reports {reason}", PATIENCE, lambda node=node, reason=reason: (UNCOPIED, reason) in [
                (found["type"], found["reason"]) for found in case.cluster.get("node", node.name)["status"]["conditions"]], 0.5)

    def findings():
        report = json.loads(doctor(case, "-ojson"))["checks"]
        return [(found["status"], node.name, found["remedy"]) for found in report for node in case.nodes
                if found["message"].startswith(f"Node {node.name}: ") and "periodic copies" in found["message"]]

    cli, off, qemu = case.add_node(), case.add_node(VK_COPY_INTERVAL_SECONDS="0"), case.add_node(COCOON_SIM_PROFILE="cocoon-qemu")
    case.start(cocoonset("off", nodeName=off.name), cocoonset("copied", nodeName=qemu.name), cocoonset(nodeName=cli.name),
               cocoonset("discardable", nodeName=cli.name, disruptionPolicy="discard"))
    reasons("RuntimeStopsGuests", "DisabledBySetting", "NoneSkipped")
    expect("doctor", findings(), [("warning", cli.name, "give their sets spec.checkpoints, or run them on hosts with the runtime cocoon-qemu")])
    expect("a user's condition", attempt(User(case.cluster, case.namespace), "PATCH", f"/api/v1/nodes/{cli.name}/status",
                                         {"status": {"conditions": [{"type": UNCOPIED, "status": "False"}]}})[0], 403)
    case.edit(checkpoints={"interval": "1h"})
    reasons("NoneSkipped", "DisabledBySetting", "NoneSkipped")
    expect("doctor after its remedy", findings(), [])


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([lost_host, deleted_set, guests_without_copies], cluster_class=TenantCluster))
