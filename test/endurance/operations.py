"""What the endurance test does to a running guest, while that guest and others may be working."""
import concurrent.futures
import contextlib
import dataclasses
import time
import urllib.error

import cocoon_sandbox
from cluster import Mismatch, StateLost, wait
from guest import Guest
from installation import PATIENCE, PODS, SETS, SNAPSHOTS, condition, run
from laboratory import AMPLE_MIB, SERVERS_MIB


def boot(lab, memory_mib, is_heavy):
    """The guest runs its program from a mount of its image, so each check needs that mount."""
    guest = Guest(f"guest-{next(lab.numbers)}", memory_mib, program="/mounted/churn", is_heavy=is_heavy)
    lab.guests.append(guest)
    lab.set_level(AMPLE_MIB)
    agent = {"mode": "run", "image": lab.image, "resources": {"requests": {"cpu": "100m", "memory": f"{memory_mib}Mi"}},
             "mounts": [{"image": lab.image, "mountPath": "/mounted", "subPath": "bin"}]}
    metadata = {"name": guest.name, "labels": {"app.kubernetes.io/managed-by": "cocoon-sandbox"}}
    lab.host.call("POST", SETS, {"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet", "metadata": metadata,
                                 "spec": {"agent": agent, "snapshotPolicy": "until-deleted"}})
    lab.await_phase(guest, "Running", insists=True)
    lab.start_work([(guest, ["memory", "large", 99 if is_heavy else 10])])


def delete(lab, guest):
    lab.guests.remove(guest)
    lab.host.call("DELETE", f"{SETS}/{guest.name}")
    wait(f"{guest.name} is deleted", PATIENCE, lambda: f"{guest.name}-0" not in lab.host.items(PODS), 0.3)


def _suspend(lab, guest):
    """False if it is refused."""
    lab.host.edit(guest.name, suspend=True)
    if lab.await_phase(guest, "Suspended"):
        lab.host.edit(guest.name, suspend=False)
        lab.await_phase(guest, "Running", insists=True)
        return False
    guest.left_by_pause_mib = lab.host.free_mib()
    return True


def resume(lab, guest, must_fit):
    lab.host.edit(guest.name, suspend=False)
    if refusal := lab.await_phase(guest, "Running"):
        if must_fit:
            raise Mismatch(f"{guest.name} cannot resume with the {guest.left_by_pause_mib} MiB that its pause left: {refusal}")
        lab.await_phase(guest, "Running", insists=True)
    guest.left_by_pause_mib = None


def work(_lab, _guest):
    """Only the work of the step."""


def pause(lab, guest):
    """The other guests finish their work first, or they could take the space that the pause leaves."""
    lab.start_work([(other, []) for other in lab.running() if other is not guest])
    if _suspend(lab, guest):
        resume(lab, guest, must_fit=True)


def pause_for_long(lab, guest):
    """It stays paused until the end of the next step."""
    if len(lab.running()) > 1:
        _suspend(lab, guest)


def pull(lab, guest):
    """The host loses its copy of the paused guest."""
    vm = lab.host.items(PODS)[f"{guest.name}-0"]["metadata"]["annotations"]["vm.cocoonstack.io/name"]

    def remove_copies():
        copies = [found["id"] for found in lab.host.records("snapshot") if found.get("name") == vm]
        for copy in copies:
            lab.host.runtime("snapshot", "rm", copy)
        return not copies
    if _suspend(lab, guest):
        wait("the local snapshot is removed", PATIENCE, remove_copies, 0.3)
        before = lab.host.pulls()
        resume(lab, guest, must_fit=False)
        if lab.host.pulls() == before:
            raise Mismatch(f"{guest.name} has resumed without a download")


def fork(lab, guest):
    """Then the source or the fork is deleted, if there would be too many guests, or two heavy ones."""
    keeps_source = lab.random.random() < 0.5
    try:
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            call = pool.submit(lambda: cocoon_sandbox.attach(guest.name).fork(timeout=6 * PATIENCE))
            while concurrent.futures.wait([call], 10).not_done:
                if lab.host.stopped_for_space():
                    lab.relieve("the fork")
        fork = dataclasses.replace(guest, name=call.result().name, losses=())
    except cocoon_sandbox.ConditionError as error:
        if error.reason != "DiskFull":
            raise
        lab.note_refusal(error)
        known = {f"{other.name}-0" for other in lab.guests}
        wait("the refused fork is deleted", PATIENCE, lambda: set(lab.host.items(PODS)) <= known, 0.3)
        return
    lab.guests.append(fork)
    lab.touched.add(fork.name)
    lab.notes.append(f"its fork is {fork.name}")
    if len(lab.guests) > 3 or guest.is_heavy:
        lab.check()
        delete(lab, fork if keeps_source else guest)


def checkpoint(lab, guest):
    name = f"checkpoint-{next(lab.numbers)}"
    lab.host.call("POST", SNAPSHOTS, {"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSnapshot", "metadata": {"name": name},
                                      "spec": {"source": {"kind": "CocoonSet", "name": guest.name}}})
    if not lab.await_outcome(f"{name} is ready", f"{SNAPSHOTS}/{name}", lambda found: condition(found).get("status") == "True"):
        lab.snapshot = name, dataclasses.replace(guest)
    delete_old_snapshots(lab)


def delete_old_snapshots(lab):
    for name in lab.host.items(SNAPSHOTS):
        if not name.startswith("fork-") and name != (lab.snapshot or [""])[0]:
            with contextlib.suppress(urllib.error.HTTPError):  # that of a reboot may have gone by itself
                lab.host.call("DELETE", f"{SNAPSHOTS}/{name}")


def restore(lab, guest, name, saved, causes=()):
    """Rolls the guest back to the CocoonSnapshot of that name, which has the Guest `saved`."""
    request = str(next(lab.numbers))

    def is_completed(found):
        status = found["status"].get("restore", {})
        if status.get("requestID") == request and status["phase"] in ("Failed", "Skipped"):
            raise StateLost(f"the rollback has failed: {status}")
        return status.get("requestID") == request and status["phase"] == "Completed"
    lab.notes.append(f"{guest.name} returns to {name}")
    lab.host.edit(guest.name, restore={"snapshotName": name, "requestID": request})
    lab.await_outcome("the rollback", f"{SETS}/{guest.name}", is_completed, insists=True)
    lab.await_phase(guest, "Running", causes, insists=True)
    guest.return_to(saved)
    delete_old_snapshots(lab)


def roll_back(lab, guest):
    """The guest of the last checkpoint, or else this one after a new checkpoint."""
    if not (lab.snapshot and any(other.name == lab.snapshot[1].name for other in lab.running())):
        lab.snapshot = None
        checkpoint(lab, guest)
    if not lab.snapshot:
        return
    name, saved = lab.snapshot
    guest = next(other for other in lab.guests if other.name == saved.name)
    lab.start_work([(guest, [])])
    restore(lab, guest, name, saved)


def restart(lab, _guest):
    lab.touched.update(guest.name for guest in lab.guests)
    run("make", "down")
    output = run("make", "up")
    if "lost its memory" in output or "has not resumed" in output:
        raise Mismatch(f"make up:\n{output}")


def replace(lab, guest):
    """By a guest that boots, and so has no base."""
    delete(lab, guest)
    boot(lab, guest.memory_mib, guest.is_heavy)


def delete_all(lab):
    """Other steps add free space, which would hide a leak."""
    def is_empty():
        if left := run("find", lab.host.data / "vms/run/qemu", lab.host.data / "vms/snapshot/localfile", "-type", "f", "-size", "+1M"):
            raise Mismatch(left)
        return True
    for guest in list(lab.guests):
        delete(lab, guest)
    for name in lab.host.items(SNAPSHOTS):
        with contextlib.suppress(urllib.error.HTTPError):  # that of a fork goes by itself
            lab.host.call("DELETE", f"{SNAPSHOTS}/{name}")
    lab.set_level(SERVERS_MIB)  # the cache gives way
    wait("no guest's file is left", PATIENCE, is_empty, 0.3)


def crowd(lab, guest):
    """For a while, another program takes most of the reserve from a guest that writes."""
    lab.start_work([(guest, ["disk", "delete", 50, "disk", "large", 99])])
    left = lab.random.choice([300, 600, 1000])
    taken = lab.host.free_mib() - left
    lab.host.leave_free(left)
    time.sleep(8)
    lab.host.leave_free(lab.host.free_mib() + taken)
