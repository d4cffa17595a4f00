#!/usr/bin/env python3
"""Periodic copies on real servers, with a simulated host that introduces itself as cocoon-qemu. Words on the command
line choose cases."""
import contextlib
import json
import pathlib
import secrets
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, VM, cocoonset, cocoonsnapshot, expect, expect_in, is_ready, run_suite  # noqa: E402
from cluster import enter_namespace, wait  # noqa: E402
from tenants import SYSTEM, TenantCluster, User, attempt, refusal, render  # noqa: E402
from test_incremental import DATA, DELTA, blob_path, memory_of, moved, plugin, start_with_data, write_data  # noqa: E402
from test_lost_hosts import TAINT, add_host, powered_off, taint  # noqa: E402

COPYING = {"COCOON_SIM_PROFILE": "cocoon-qemu", "VK_COPY_INTERVAL_SECONDS": "2"}
UNCOPIED = "VMGuestsUncopied"


class RecordingCluster(TenantCluster):
    """As with the chart, the operator keeps records in ConfigMaps."""

    def start_servers(self):
        super().start_servers()
        self.apply(render(["retention-rbac"]))
        self.env["RETENTION_NAMESPACE"] = SYSTEM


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
    # On a busy machine the copy is overdue before its first attempt has failed.
    wait("the cause names the export", PATIENCE,
         lambda: "export" in json.loads(plugin(case, "status", "-o", "json"))["sets"][0]["pods"][0].get("copyOverdue", ""))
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


def chain_of_forks(case):
    """Each source is deleted as soon as its fork runs. The last fork cannot be copied, so it has only what it inherits."""
    home = add_host(case, **{**COPYING, "VK_COPY_INTERVAL_SECONDS": "6"})
    case.start(cocoonset("link0"))
    data, number = secrets.token_bytes(DELTA), 0
    with memory_of(case, "link0-0").open("r+b") as memory:
        memory.seek(1 << 20)
        memory.write(data)

    def fork():
        """Returns whether the source had a copy."""
        nonlocal number
        source, number = f"link{number}", number + 1
        had_copy = case.snapshot_digest(f"{source}-0", "base") is not None
        plugin(case, "fork", source, f"link{number}", "--wait")
        expect("the fork is local", VM + "from-capture" in case.pods()[f"link{number}-0"]["metadata"]["annotations"], True)
        case.delete(name=source)
        return had_copy

    wait("a guest of the chain has a copy", PATIENCE, fork)
    home.faults("snapshot.export * fail\n")
    fork()
    last, away = f"link{number}", case.add_node(**COPYING)
    with powered_off(case, home):
        taint(case)
        case.await_running_on(away, last)
        expect("the loss", case.losses()[f"{last}-0"]["cause"], "OlderSnapshot")
        record = away.vms()[case.vm_name(f"{last}-0")]
        expect("the first guest's data", data in (away.root / "run/cloudhypervisor" / record["id"] / "memory-ranges").read_bytes(), True)
        case.kubectl("taint", "node", case.namespace, f"{TAINT}-")
        home.faults("")


def damaged_state(case):
    """The node's pull finds the damage, and the failover goes on to the snapshot before."""
    home = add_host(case)
    case.start(cocoonset())

    def take(name):
        case.apply(cocoonsnapshot(name))
        return wait(f"snapshot {name}", PATIENCE, lambda: (status := case.api.get(f"{case.snapshots}/{name}").get("status", {})).get("readyToUse") and status)

    take("older")
    write_data(case)
    layers = case.cluster.manifest(case.vm_name(), take("newer")["tag"])[0]["layers"]
    pack = blob_path(case, max(layers, key=lambda layer: layer["size"])["digest"])
    pack.write_bytes(bytes(pack.stat().st_size))
    away = case.add_node()
    with powered_off(case, home):
        taint(case)
        case.await_running_on(away)
        expect_in("the Warning", "skips CocoonSnapshot newer", case.await_warning("SavedStateDamaged"))
        expect_in("the loss", "resumes from CocoonSnapshot older", case.losses()["demo-0"]["message"])
        expect("the pods, of which the second has failed", len({pod["metadata"]["uid"] for pod in case.pod_history.versions("demo-0")}), 3)
        case.kubectl("taint", "node", case.namespace, f"{TAINT}-")


def deleted_set(case):
    node = case.add_node(**COPYING)
    case.start(cocoonset(), cocoonset("discardable", disruptionPolicy="discard"))
    await_next_copy(case)
    described = case.kubectl("get", "crd", f"cocoonsets.{SET[:-1]}", "-o=jsonpath={..openAPIV3Schema.properties.spec.properties.snapshotPolicy.description}")
    expect_in("the description of snapshotPolicy, which is never for this guest", "periodic copies under each policy", described)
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


def lost_without_operator(case):
    """Guests first run, are copied and lose their host and pods while no operator runs, so that no status lists them."""
    home = add_host(case, **COPYING)
    case.start(cocoonset())
    case.apply(cocoonsnapshot("origin"))
    wait("the snapshot", PATIENCE, lambda: case.api.get(f"{case.snapshots}/origin").get("status", {}).get("readyToUse"))
    copied, data = {"new-0": "new", "fork-0": "fork", "demo-1": "demo"}, {}
    pods = {**copied, "uncopied-0": "uncopied", "waiting-0": "waiting"}

    def listed():
        return {agent["podName"] for found in case.api.must("GET", case.sets)["items"] for agent in found.get("status", {}).get("agents", [])}

    def has_two_more_copies(seen):
        """The first may have begun before the write."""
        for pod in copied:
            seen[pod].add(case.snapshot_digest(pod, "base"))
        return min(map(len, seen.values())) >= 3

    with contextlib.ExitStack() as outage:
        with home.vk.held():
            case.apply(cocoonset(replicas=1), cocoonset("new"), cocoonset("fork", fromSnapshot="origin"),
                       cocoonset("uncopied", disruptionPolicy="discard"), cocoonset("waiting", nodePool="none"))
            wait("each status lists its pods", PATIENCE, lambda: listed() >= set(pods))
            outage.enter_context(case.cluster.operator_stopped())
        wait("the guests run", PATIENCE, lambda: sum(map(is_ready, case.pods().values())) == 5)
        for pod in copied:
            data[pod] = secrets.token_bytes(4096)
            with memory_of(case, pod).open("r+b") as memory:
                memory.seek(1 << 20)
                memory.write(data[pod])
        seen = {pod: {case.snapshot_digest(pod, "base")} for pod in copied}
        wait("two more copies of each", PATIENCE, lambda: has_two_more_copies(seen))
        away = case.add_node(**COPYING)
        with powered_off(case, home):
            case.api.must("DELETE", f"/api/v1/nodes/{home.name}")
            case.kubectl("delete", "pods", "--force", "--grace-period=0", f"--field-selector=spec.nodeName={home.name}")
            outage.close()
            for name in ("new", "fork", "demo", "uncopied"):
                case.await_running_on(away, name)
            for pod in copied:
                record = away.vms()[case.vm_name(pod)]
                expect(f"the data of {pod}", data[pod] in (away.root / "run/cloudhypervisor" / record["id"] / "memory-ranges").read_bytes(), True)
            expect("the losses", {pod: (loss["cause"], f"on node {home.name} was lost" in loss["message"]) for pod, loss in case.losses().items()},
                   dict.fromkeys([*copied, "demo-0"], ("OlderSnapshot", True)))
            case.await_warning("GuestMayBeLost")
            expect("the pods with a Warning", [message.split()[1] for message in case.warnings("GuestMayBeLost")], ["uncopied-0"])

            records = f"/api/v1/namespaces/{SYSTEM}/configmaps"
            sweep = f"{records}/sweep-{case.cocoonset('new')['metadata']['uid']}"
            case.delete(name="new")
            expect("the record of the sweep", list(json.loads(case.api.get(sweep)["data"]["repositories"])), [case.vm_name("new-0")])
            for account in (User(case.cluster, case.namespace), case.cluster.agent):
                expect("requests of a user and of a node", [account.api.call(*request)[0] for request in (
                    ("GET", sweep), ("DELETE", sweep), ("POST", records, {"metadata": {"name": "sweep-forged"}}))], [403] * 3)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([lost_host, chain_of_forks, damaged_state, deleted_set, guests_without_copies], [lost_without_operator],
                       cluster_class=RecordingCluster))
