"""Hosts that die, or only seem to. Apart from the power and the cable, all is done with kubectl."""
import contextlib
import time

from cases import expect_in
from cluster import wait
from rig import kubeadm
from rig.shell import PATIENCE, apply, get, run, say, sh, until
from scenario import expect

from .calls import Calls, calling_spec
from .common import Guest, await_condition, await_event, await_rollout, guests_on, helm_upgrade, other_than, set_spec, vm_hosts

TAINT, SET = "node.kubernetes.io/out-of-service", "cocoonset.cocoonstack.io/"
SPECS = {"saved": calling_spec("saved", checkpoints={"interval": "1m"}), "plain": calling_spec("plain")}
OBSERVED_SECONDS = 40  # longer than any interval at which the operator polls a host
DISCONNECT_SECONDS = 30


def free_host():
    """Returns the host that does not have the README's guest."""
    return other_than(Guest.of_readme().host())


def snapshots(guest, kind):
    """Those that are ready."""
    return [found for found in get("cocoonsnapshots", "-l", f"{SET}snapshot-kind={kind},{SET}name={guest.name}")["items"]
            if found.get("status", {}).get("phase") == "Ready"]


def stop_at_a_checkpoint(guest):
    until("a checkpoint", lambda: snapshots(guest, "checkpoint"))
    guest.edit(checkpoints={"interval": "24h"})


def losses(guest, field="cause"):
    return [loss[field] for loss in get("cocoonset", guest.name)["status"].get("stateLosses", [])]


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


@contextlib.contextmanager
def partitioned(host):
    """Partitions the host from the control plane only, so its guests still reach the outside. A cloud controller tries
    to delete its virtual Node."""
    rules = (("INPUT", "-s", host.address, "-j", "DROP"), ("OUTPUT", "-d", host.address, "-j", "DROP"))
    for rule in rules:
        kubeadm.CONTROL_PLANE.run("iptables", "-I", *rule)
    try:
        for name in (host.name, host.virtual_node):
            await_condition(f"node/{name}", "Ready=Unknown")
        expect_kept_from_controllers(host)
        yield
    finally:
        for rule in rules:
            kubeadm.CONTROL_PLANE.run("iptables", "-D", *rule)


def expect_kept_from_controllers(host):
    for user in ("system:serviceaccount:kube-system:node-controller", "eks:cloud-controller-manager --as-group=system:masters"):
        expect_in(f"the refusal of {user}", "a controller may not delete", sh(f"! kubectl delete node {host.virtual_node} --as={user} 2>&1"))
    run("kubectl", "delete", "node", host.virtual_node, "--dry-run=server")


def partition(host):
    with partitioned(host):
        time.sleep(OBSERVED_SECONDS)


def delete_node(host):
    """The Node is then created again with its pod subnet, which the host's CNI configuration names."""
    node = get("node", host.name)
    run("kubectl", "delete", "node", host.name)
    await_condition(f"node/{host.virtual_node}", "Ready=Unknown")
    expect_in("why the virtual Node stays", "it has guests", await_event(host.virtual_node, "HostNodeMissing"))
    expect_kept_from_controllers(host)
    apply({"apiVersion": "v1", "kind": "Node", "metadata": {key: node["metadata"][key] for key in ("name", "labels")},
           "spec": {key: node["spec"][key] for key in ("podCIDR", "podCIDRs")}})


def live_host():
    """A partition and the deletion of the Node move nothing, even of a cloud's host with the option for deleted hosts."""
    helm_upgrade("--set=operator.failOverDeletedHosts=true")
    host = free_host()
    with Calls() as calls, guests_on(host, SPECS) as guests:
        keep_operator_off(host)
        stop_at_a_checkpoint(guests[0])
        run("kubectl", "patch", "node", host.name, "-p", '{"spec": {"providerID": "rig://host"}}')
        for disturb in (partition, delete_node):
            with nothing_moves(host, guests):
                disturb(host)
            say(f"  {disturb.__name__} has moved nothing")
        for name in SPECS:
            calls.expect_route(name, host)
    helm_upgrade("--set=operator.failOverDeletedHosts=false")


def fail_over(host, guests):
    """Returns the guests as they run on the other host."""
    run("kubectl", "taint", "node", host.name, f"{TAINT}=nodeshutdown:NoExecute")
    until("the pods are on the other host", lambda: all(guest.node() == other_than(host).virtual_node for guest in guests))
    return [Guest(guest.name) for guest in guests]


def await_old_vm(guest):
    """Returns its CocoonSnapshot."""
    kept, = wait(f"the old disk of {guest.pod}", 3 * PATIENCE, lambda: snapshots(guest, "lost"), 5)
    return kept


def end_taint(host, drain=None):
    """Removes the taint. Until then, the agent must run, and the host must take no guests. drain: one that has cordoned the host."""
    await_return(host)
    expect_in("the reminder", f"{host.name} {TAINT}-", await_event(host.virtual_node, "StaleOutOfServiceTaint"))
    expect("the virtual Node is cordoned", get("node", host.virtual_node)["spec"].get("unschedulable"), True)
    run("kubectl", "taint", "node", host.name, f"{TAINT}-")
    if drain:
        drain.result()
        run("kubectl", "uncordon", host.name)
    until("the virtual Node takes guests", lambda: not get("node", host.virtual_node)["spec"].get("unschedulable"))


def wrong_taint():
    """A partition alone moves nothing. After a taint the guest runs twice, until its agent reaches the API server."""
    host = free_host()
    other = other_than(host)
    with Calls() as calls, guests_on(host, {"twice": calling_spec("twice")}) as (guest,):
        keep_operator_off(host)
        with partitioned(host):
            time.sleep(OBSERVED_SECONDS)
            calls.expect_route(guest.name, host)
            fail_over(host, [guest])
            for source in (other, host):
                calls.await_next(guest.name, source)
        ended = time.monotonic()
        kept = await_old_vm(guest)
        until("the old VM has ended", lambda: not host.vms())
        last = calls.times(guest.name, host)[-1]
        say(f"  the guest called from two hosts for {last - calls.times(guest.name, other)[0]:.1f} s, until {last - ended:.1f} s after the partition")
        expect(f"the old VM was silent {DISCONNECT_SECONDS} s after the partition", last - ended < DISCONNECT_SECONDS, True)
        end_taint(host)
        calls.await_next(guest.name, other)
        run("kubectl", "delete", "cocoonsnapshot", kept["metadata"]["name"])


def lost_after_a_drain():
    """A set without checkpoints resumes from the hibernate of its last move. The README's guest is suspended on the lost host."""
    paused = Guest.of_readme()
    second, first = paused.host(), free_host()
    paused.suspend()
    with Calls() as calls, guests_on(first, {"moved": calling_spec("moved")}) as (guest,):
        keep_operator_off(second)
        guest.sh("echo before the drain > /note")
        calls.await_next(guest.name, first)
        run("kubectl", "drain", first.name, "--ignore-daemonsets", "--timeout=15m")
        run("kubectl", "uncordon", first.name)
        guest.expect_kept()
        calls.await_next(guest.name, second)
        until("the set has recorded its snapshot", lambda: "sha256:" in get("cocoonset", guest.name)["status"]["guests"][0].get("snapshot", ""))
        guest.sh("echo after the drain > /note; sync")
        second.cut_power()
        resumed, = fail_over(second, [guest])
        expect("its boot id and file", (resumed.boot_id, resumed.sh("cat /note")), (guest.boot_id, "before the drain"))
        expect("its losses", losses(guest), ["OlderSnapshot"])
        message, = losses(guest, "message")
        say(f"  {message}")
        for part in (f"its VM on node {second.virtual_node} was lost", "seconds old"):
            expect_in("the report", part, message)
        second.power_on()
        kept = await_old_vm(guest)
        end_taint(second)
        calls.expect_route(guest.name, first, second, first)
        run("kubectl", "delete", "cocoonsnapshot", kept["metadata"]["name"])
        paused.resume()


def wiped_host():
    """A host loses its disk, and joins again under its old name. Its virtual Node and its pods have stayed."""
    paused = Guest.of_readme()
    host = paused.host()
    paused.sh("echo paused > /note")
    known = losses(paused)
    paused.suspend()
    with Calls() as calls, guests_on(host, SPECS) as before:
        keep_operator_off(host)
        stop_at_a_checkpoint(before[0])
        for name in SPECS:
            calls.await_next(name, host)
        labels = [f"{key}={value}" for key, value in get("node", host.name)["metadata"]["labels"].items()
                  if key in ("cocoonstack.io/vm-host", "cocoonstack.io/allow-emulation")]
        host.cut_power()
        host.wipe()
        run("kubectl", "delete", "node", host.name)
        kubeadm.join(host)
        run("kubectl", "label", "node", host.name, *labels)
        await_return(host)
        for guest in before:
            until(f"{guest.name} reports its loss", lambda guest=guest: losses(guest))
        for old, new in ((guest, Guest(guest.name)) for guest in before):
            say(f"  {old.name}: {losses(old)} {losses(old, 'message')}")
            expect(f"{old.name} has kept its boot id", new.boot_id == old.boot_id, "checkpoints" in SPECS[old.name])
            calls.expect_route(old.name, host, *([] if new.host() == host else [new.host()]))
        paused.resume()
        expect("the paused guest's file and losses", (paused.sh("cat /note; rm /note"), losses(paused)), ("paused", known))
    with guests_on(host, {"later": set_spec()}) as (guest,):
        expect("the host of a new guest", guest.host(), host)


def expect_old_files(guest, has_booted):
    kept = await_old_vm(guest)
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
    host = free_host()
    with Calls() as calls, guests_on(host, SPECS) as before:
        stop_at_a_checkpoint(before[0])
        for guest in before:
            guest.sh(f"echo {guest.name} > /note; sync")
            calls.await_next(guest.name, host)
        host.cut_power()
        guests = fail_over(host, before)
        await_event(host.virtual_node, "HostLost")
        expect("which guests have kept their boot ids", [new.boot_id == old.boot_id for new, old in zip(guests, before, strict=True)], [True, False])
        for guest, cause in zip(guests, ("ResumedFromCheckpoint", "PodReplaced"), strict=True):
            expect(f"the losses of {guest.name}", losses(guest), [cause])
            expect_in("the event", cause, await_event(guest.name, "GuestStateLost"))
            calls.await_next(guest.name, other_than(host))
        say("  both guests run on the other host")

        host.power_on()
        end_taint(host)
        other, bystander = guests[0].host(), Guest.of_readme()
        run("kubectl", "drain", other.name, "--ignore-daemonsets", "--timeout=15m")
        for guest in (*guests, bystander):
            guest.expect_kept()
            expect(f"the host of {guest.name}", guest.host(), host)
        run("kubectl", "uncordon", other.name)
        for name in SPECS:
            calls.expect_route(name, host, other, host)
        for guest in guests:
            expect_old_files(guest, "checkpoints" not in SPECS[guest.name])
