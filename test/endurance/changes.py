"""The steps of the endurance test that reboot, edit or remove a guest. A refusal for lack of space would take minutes, so the
host has ample space for them."""
import concurrent.futures
import dataclasses
import re
import time

import cocoon_sandbox
from cluster import Mismatch, StateLost, wait
from installation import PATIENCE, PODS, SETS, condition
from laboratory import AMPLE_MIB
from operations import delete, delete_old_snapshots, pause, restore

RESIZE_MIB = 64
REBOOTED, REMOVED = ("Rebooted",), ("PodReplaced", "ImageChanged")


def _prepare(lab, guest):
    """Returns a copy of the guest, which has ended its work and has one write that it has not synced."""
    lab.set_level(AMPLE_MIB)
    lab.start_work([(guest, [])])
    return dataclasses.replace(guest)


def _read(lab, guest):
    return lab.host.call("GET", f"{SETS}/{guest.name}")


def _edit_memory(lab, guest, memory):
    lab.host.edit(guest.name, agent={"resources": {"requests": {"memory": memory}}})


def _expect_rebooted(lab, guest, is_synced):
    if not is_synced:
        raise StateLost(f"the reboot of {guest.name} was not synced: {_read(lab, guest)['status']['reboot']}")
    guest.note_reboot()
    lab.await_phase(guest, "Running", REBOOTED, insists=True)


def _await_kept(lab, guest, known):
    """Returns the CocoonSnapshot that a loss names which is not among those that are known."""
    def named():
        losses = [loss for loss in _read(lab, guest)["status"].get("stateLosses", []) if loss not in known]
        return losses and re.search(r"[\w.-]+-discarded-\w+", losses[0]["message"])
    return wait("a loss that names a snapshot", PATIENCE, named, 0.3)[0]


def _reboot(lab, guest):
    _expect_rebooted(lab, guest, cocoon_sandbox.attach(guest.name).reboot(timeout=3 * PATIENCE).synced)


def reboot(lab, guest):
    _prepare(lab, guest)
    _reboot(lab, guest)
    delete_old_snapshots(lab)


def resize(lab, guest):
    """By an edit, to a little more memory or back. An earlier checkpoint has the other size, and is not used again."""
    def has_ended(found):
        status = found["status"].get("reboot", {})
        return status.get("id") != earlier and status.get("phase") != "Rebooting"
    guest.memory_mib += -RESIZE_MIB if guest.memory_mib % 512 else RESIZE_MIB
    _prepare(lab, guest)
    earlier, lab.snapshot = _read(lab, guest)["status"].get("reboot", {}).get("id"), None
    _edit_memory(lab, guest, f"{guest.memory_mib}Mi")
    lab.await_outcome("the reboot", f"{SETS}/{guest.name}", has_ended, insists=True)
    if (status := _read(lab, guest)["status"]["reboot"])["phase"] != "Completed":
        raise Mismatch(f"the edit of the size has not rebooted {guest.name}: {status}")
    _expect_rebooted(lab, guest, status.get("synced"))
    vm = lab.host.items(PODS)[f"{guest.name}-0"]["metadata"]["annotations"]["vm.cocoonstack.io/id"]
    if (have := next(found["config"]["memory"] for found in lab.host.records("vm") if found["id"] == vm) >> 20) != guest.memory_mib:
        raise Mismatch(f"{guest.name} has {have} MiB of memory instead of {guest.memory_mib}")
    delete_old_snapshots(lab)


def refused_edit(lab, guest):
    """No host has that size. The guest must stay as it is, also through a refused reboot and a pause."""
    def refused_reboot(_lab, _guest):
        try:
            cocoon_sandbox.attach(guest.name).reboot(timeout=PATIENCE)
        except cocoon_sandbox.ConditionError as error:
            if error.reason != "NoHost":
                raise
        else:
            raise Mismatch(f"{guest.name} was rebooted with a size that no host has")
    lab.set_level(AMPLE_MIB)
    _edit_memory(lab, guest, "500Gi")
    wait("the edit is refused", PATIENCE, lambda: condition(_read(lab, guest), "Progressing").get("reason") == "EditNotApplied", 0.3)
    for act in lab.random.sample([refused_reboot, pause], lab.random.randrange(3)):
        lab.notes.append(f"then {act.__name__}")
        act(lab, guest)
    _edit_memory(lab, guest, f"{guest.memory_mib}Mi")
    lab.await_phase(guest, "Running", insists=True)


def undo(lab, guest):
    """The guest is rebooted or removed by mistake, and returns with its memory from the snapshot that its loss names."""
    saved, slip = _prepare(lab, guest), lab.random.choice(["a reboot", "a deleted pod", "a mistyped image"])
    lab.notes.append(slip)
    if slip == "a reboot":
        _reboot(lab, guest)
    elif slip == "a deleted pod":
        lab.host.call("DELETE", f"{PODS}/{guest.name}-0")
    else:
        lab.host.edit(guest.name, agent={"image": f"{lab.image.partition('/')[0]}/mistyped:1"})
    name = _await_kept(lab, guest, saved.losses)
    lab.host.edit(guest.name, agent={"image": lab.image})
    restore(lab, guest, name, saved, REMOVED)


def _call(name, verb, delay):
    """Returns the call's result, or the error with which it may end because of another caller."""
    box, limit = cocoon_sandbox.attach(name), {"timeout": 3 * PATIENCE}
    time.sleep(delay)
    try:
        if verb == "pause":
            box.pause(**limit)
            return box.resume(**limit)
        return getattr(box, verb)(**limit)
    except cocoon_sandbox.ConditionError as error:
        if error.reason in ("Superseded", "NoGuest", "NotBooted"):
            raise
        return error
    except cocoon_sandbox.Error as error:
        if "another client changed spec.suspend" not in str(error):
            raise
        return error


def callers(lab, guest):
    """Three clients use the guest at once. Each call ends without a timeout, and the guest and any fork have all files."""
    saved = _prepare(lab, guest)
    calls = [(lab.random.choice(["reboot", "reboot", "pause", "snapshot", "fork"]), lab.random.uniform(0, 4)) for _ in range(3)]
    with concurrent.futures.ThreadPoolExecutor(len(calls)) as pool:
        results = list(pool.map(lambda call: _call(guest.name, *call), calls))
    lab.notes += [f"{verb} after {delay:.1f} s: {result!r}" for (verb, delay), result in zip(calls, results, strict=True)]
    wait("the last reboot has ended", PATIENCE, lambda: _read(lab, guest)["status"].get("reboot", {}).get("phase") != "Rebooting", 0.3)
    lab.host.edit(guest.name, suspend=False)
    lab.await_phase(guest, "Running", REBOOTED, insists=True)
    reboots = [result for result in results if isinstance(result, cocoon_sandbox.Reboot)]
    if reboots or guest.losses != saved.losses:
        _expect_rebooted(lab, guest, all(result.synced for result in reboots))
    # A fork is from before or after the reboot.
    forks = [dataclasses.replace(saved, name=result.name, boot_id="", former_boot_id="", losses=())
             for result in results if isinstance(result, cocoon_sandbox.Sandbox)]
    lab.guests += forks
    lab.touched.update(fork.name for fork in forks)
    if forks:
        lab.check()
    for fork in forks:
        delete(lab, fork)
    delete_old_snapshots(lab)
