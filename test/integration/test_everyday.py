#!/usr/bin/env python3
"""Generated names and GitOps on real servers. Words on the command line choose cases."""
import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, Case, cocoonset, expect_in, run_suite
from cluster import enter_namespace, wait
from scenario import expect
from test_idle import plugin

SANDBOX = "sb-0f8fad5b-d9cb-469f-a165-70867728950e"


def move_and_snapshot(case, name, **spec):
    """Uses each name that derives from a VM's: for a fork, a capture and an import. Returns the main's name and boot id."""
    case.watch.prefix, case.watch.interval = "vk-", 0.5
    first = case.add_node()
    guests = case.start(cocoonset(name, snapshotPolicy="main-only", **spec))
    plugin(case, "snapshot", name, "saved", "--wait")
    second = case.add_node()
    case.drain(first)
    case.await_running_on(second, name)
    case.expect_kept(guests)
    case.suspend(name)
    case.delete(name=name)
    expect("pods with :latest and with :hibernate",
           [[pod for pod in guests if case.snapshot_digest(pod, tag)] for tag in ("latest", "hibernate")], [[f"{name}-0"], []])
    return case.vm_name(f"{name}-0"), guests[f"{name}-0"]


def preview_checkout_service_pr_1234(case):
    expect_in("the VM's name", f"vk-{case.namespace}-demo-0-", move_and_snapshot(case, "demo")[0])


def a_namespace_with_the_sixty_three_characters_that_a_name_can_use(case):
    move_and_snapshot(case, "v1." + "x" * 60, replicas=1, toolboxes=["web-ui"])


def generated_names(case):
    vm_name, boot_id = move_and_snapshot(case, SANDBOX, service={"ports": [{"port": 80}]})
    tag = next(tag for tag in case.cluster.tags()[vm_name] if tag.startswith("snapshot-"))
    node = case.nodes[1]
    expect("boot id of a clone", case.start(cocoonset(agent={"mode": "clone", "image": f"{vm_name}:{tag}"})), {"demo-0": boot_id})
    copies = [record["name"] for record in node.records("snapshots")]
    expect("the host has a copy", bool(copies), True)
    with Case(case.cluster, "neighbour") as other:
        for i, image in enumerate(copies):
            other.apply(cocoonset(f"copy{i}", nodePool=case.pool, agent={"mode": "clone", "image": image}))
            wait(f"a clone of {image} is refused", PATIENCE, lambda image=image: any(
                image in event["message"] and "share-snapshots" in event["message"]
                for event in other.api.must("GET", f"{other.core}/events")["items"]), 0.2)
        expect("VMs", list(node.vms()), [case.vm_name()])
        other.api.must("DELETE", other.sets)


def flux_sync(case, manifest):
    """Flux takes over the fields of managers named kubectl..., so that its next apply removes those that Git lacks."""
    def merge(into, fields):
        for key, below in fields.items():
            merge(into.setdefault(key, {}), below)
    if found := case.api.get(f"{case.sets}/demo"):
        managers = found["metadata"]["managedFields"]
        flux = next(m for m in managers if m["manager"] == "kustomize-controller")
        for manager in [m for m in managers if m["manager"].startswith("kubectl")]:
            merge(flux["fieldsV1"], manager["fieldsV1"])
            managers.remove(manager)
        case.api.merge(f"{case.sets}/demo", {"metadata": {"managedFields": managers}})
    case.kubectl("apply", "--server-side", "--force-conflicts", "--field-manager=kustomize-controller", "-f", "-",
                 input=json.dumps(manifest))
    return case.cocoonset()["spec"]


def flux_keeps_changes(case):
    node, manifest = case.add_node(), cocoonset(nodePool=case.pool)
    flux_sync(case, manifest)
    case.await_running()
    plugin(case, "migrate", "demo", node.name, "--field-manager", "kubectl-by-hand")
    expect("a change under kubectl's name", flux_sync(case, manifest).get("nodeName"), None)
    plugin(case, "migrate", "demo", node.name)
    plugin(case, "suspend", "demo", "--wait")
    spec = flux_sync(case, manifest)
    expect("the plugin's changes", (spec.get("suspend"), spec.get("nodeName")), (True, node.name))
    plugin(case, "snapshot", "demo", "saved", "--field-manager=ops & dev")
    expect_in("managers", "ops & dev",
              [m["manager"] for m in case.api.get(f"{case.snapshots}/saved")["metadata"]["managedFields"]])


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([a_namespace_with_the_sixty_three_characters_that_a_name_can_use, generated_names,
                        preview_checkout_service_pr_1234, flux_keeps_changes]))
