"""Hosts that die, or only seem to. Apart from the power and the cable, all is done with kubectl."""
import contextlib
import time

from cases import expect_in
from cluster import wait
from rig.shell import PATIENCE, apply, get, run, say, until
from scenario import expect

from .common import Guest, await_condition, await_one_vm, await_rollout, created, helm_upgrade, set_spec, vm_hosts

TAINT, SET = "node.kubernetes.io/out-of-service", "cocoonset.cocoonstack.io/"
SPECS = {"saved": set_spec(checkpoints={"interval": "1m"}), "plain": set_spec()}
OBSERVED_SECONDS = 40  # longer than any interval at which the operator polls a host


@contextlib.contextmanager
def two_guests():
    """Yields a host and its guests, of which the first has checkpoints. The README's guest is on the other host."""
    other = Guest.of_readme().host()
    host, = (host for host in vm_hosts() if host != other)
    with contextlib.ExitStack() as sets:
        run("kubectl", "cordon", other.virtual_node)
        for name, spec in SPECS.items():
            sets.enter_context(created("CocoonSet", name, spec))
        guests = [Guest(name) for name in SPECS]
        run("kubectl", "uncordon", other.virtual_node)
        yield host, guests
    await_one_vm()


def snapshots(guest, kind):
    """Those that are ready."""
    return [found for found in get("cocoonsnapshots", "-l", f"{SET}snapshot-kind={kind},{SET}name={guest.name}")["items"]
            if found.get("status", {}).get("phase") == "Ready"]


def stop_at_a_checkpoint(guest):
    until("a checkpoint", lambda: snapshots(guest, "checkpoint"))
    guest.edit(checkpoints={"interval": "24h"})


def losses(guest):
    return [loss["cause"] for loss in get("cocoonset", guest.name)["status"].get("stateLosses", [])]


def await_event(name, reason):
    selector = f"--field-selector=involvedObject.name={name},reason={reason}"
    return wait(f"the event {reason} of {name}", 2 * PATIENCE, lambda: get("events", "-A", selector)["items"], 5)[-1]["message"]


def await_return(host):
    await_condition(f"node/{host.virtual_node}", "Ready")
    await_rollout()
    await_condition(f"node/{host.virtual_node}", "VMHostReady")


@contextlib.contextmanager
def nothing_moves(host, guests):
    def state():
        return [(get("pod", guest.pod)["metadata"]["uid"], losses(guest)) for guest in guests], [each.vms() for each in vm_hosts()]
    before = state()
    yield
    await_return(host)
    for guest in guests:
        guest.expect_kept()
    expect("the pods, their losses and the VMs' processes", state(), before)


def keep_operator_off(host):
    """It is to see what happens to that host."""
    run("kubectl", "cordon", host.name)
    run("kubectl", "delete", "pods", "-n", "cocoon-system", f"--field-selector=spec.nodeName={host.name}",
        "-l", "app.kubernetes.io/name=cocoon-operator")
    run("kubectl", "rollout", "status", "-n", "cocoon-system", "deployment/cocoon-operator")
    run("kubectl", "uncordon", host.name)


def partition(host):
    run("ip", "link", "set", host.name, "down")
    for name in (host.name, host.virtual_node):
        await_condition(f"node/{name}", "Ready=Unknown")
    time.sleep(OBSERVED_SECONDS)
    run("ip", "link", "set", host.name, "up")


def delete_node(host):
    """The Node is then created again with its pod subnet, which the host's CNI configuration names."""
    node = get("node", host.name)
    run("kubectl", "delete", "node", host.name)
    await_condition(f"node/{host.virtual_node}", "Ready=Unknown")
    expect_in("why the virtual Node stays", "it has guests", await_event(host.virtual_node, "HostNodeMissing"))
    apply({"apiVersion": "v1", "kind": "Node", "metadata": {key: node["metadata"][key] for key in ("name", "labels")},
           "spec": {key: node["spec"][key] for key in ("podCIDR", "podCIDRs")}})


def live_host():
    """A partition and the deletion of the Node move nothing, even of a cloud's host with the option for deleted hosts."""
    helm_upgrade("--set=operator.failOverDeletedHosts=true")
    with two_guests() as (host, guests):
        keep_operator_off(host)
        stop_at_a_checkpoint(guests[0])
        run("kubectl", "patch", "node", host.name, "-p", '{"spec": {"providerID": "rig://host"}}')
        for disturb in (partition, delete_node):
            with nothing_moves(host, guests):
                disturb(host)
            say(f"  {disturb.__name__} has moved nothing")
    helm_upgrade("--set=operator.failOverDeletedHosts=false")


def expect_old_files(guest, has_booted):
    kept, = wait(f"the old disk of {guest.pod}", 3 * PATIENCE, lambda: snapshots(guest, "lost"), 5)
    name = kept["metadata"]["name"]
    if has_booted:
        expect("its expiry", kept["spec"].get("ttlSecondsAfterFinished"), None)
    expect_in("the event", f"kubectl cocoon fork -n default {name}", await_event(guest.name, "LostVMKept"))
    run("kubectl", "cocoon", "fork", name, "old", "--wait")
    expect("the old VM's file", Guest("old").sh("cat /note"), guest.name)
    run("kubectl", "patch", "cocoonset", "old", "--type=merge", "-p", '{"spec": {"snapshotPolicy": "never"}}')
    run("kubectl", "delete", "cocoonset/old", f"cocoonsnapshot/{name}")


def lost_host():
    """A host loses its power, is tainted, returns, and takes its guests back."""
    with two_guests() as (host, before):
        stop_at_a_checkpoint(before[0])
        for guest in before:
            guest.sh(f"echo {guest.name} > /note; sync")
        host.cut_power()
        run("kubectl", "taint", "node", host.name, f"{TAINT}=nodeshutdown:NoExecute")
        await_event(host.virtual_node, "HostLost")
        until("both pods are on the other host", lambda: all(
            get("pod", guest.pod)["spec"].get("nodeName") not in (None, host.virtual_node) for guest in before))
        guests = [Guest(name) for name in SPECS]
        expect("which guests have kept their boot ids", [new.boot_id == old.boot_id for new, old in zip(guests, before, strict=True)], [True, False])
        for guest, cause in zip(guests, ("ResumedFromCheckpoint", "PodReplaced"), strict=True):
            expect(f"the losses of {guest.name}", losses(guest), [cause])
            expect_in("the event", cause, await_event(guest.name, "GuestStateLost"))
        say("  both guests run on the other host")

        host.power_on()
        expect_in("the reminder", f"{host.name} {TAINT}-", await_event(host.virtual_node, "StaleOutOfServiceTaint"))
        run("kubectl", "taint", "node", host.name, f"{TAINT}-")
        await_return(host)
        other, bystander = guests[0].host(), Guest.of_readme()
        run("kubectl", "drain", other.name, "--ignore-daemonsets", "--timeout=15m")
        for guest in (*guests, bystander):
            guest.expect_kept()
            expect(f"the host of {guest.name}", guest.host(), host)
        run("kubectl", "uncordon", other.name)
        say("  both guests are back")
        for guest in guests:
            expect_old_files(guest, "checkpoints" not in SPECS[guest.name])
