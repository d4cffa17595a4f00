"""What the Python client and the plugin do when a reboot does not succeed, and pause(wait=False).
client_features.py runs these cases. test/vm/reboot.py has the reboots of real guests."""
import asyncio
import json
import signal
from unittest import mock

from client_cases import PATIENCE, expect, expect_in, raised, start, wait
from client_tools import in_background, warnings_about
from cocoon_sandbox import ConditionError, Paused, Reboot, SandboxGone, Timeout, Unsupported, _reboot


def request_of(case, box):
    return json.loads(case.cocoonset(box.set_name)["metadata"].get("annotations", {}).get(_reboot.REQUEST, "null"))


def expect_unchanged(case, box, before):
    expect("the request and the spec", (request_of(case, box), case.cocoonset(box.set_name)["spec"]), (None, before))


def reboots_that_are_refused(case):
    """The simulated host has the cocoon CLI, which cannot boot a snapshot's disk."""
    user = start(case)
    with user.claim() as box:
        guests, before = case.boot_ids(), case.cocoonset(box.set_name)["spec"]
        for words, sizes in (("give a unit", {"memory": 4}), ("storage must be a size", {"storage": "much"}), ("number of CPUs", {"cpu": -1})):
            raised(ValueError, words, box.reboot, **sizes)
        for words, flags in (("4Gi", ["--memory=4"]), ("20Gi", ["--storage=20Gigs"]), ("500m", ["--cpu=0"]), ("no dry run", ["--dry-run"])):
            status, _, errors = user.run("kubectl", "cocoon", "reboot", box.name, *flags)
            expect(f"the exit status of {errors!r}, and whether it says {words!r}", (status, words in errors), (2, True))
        expect_in("a size for another command", "belong to reboot", user.run("kubectl", "cocoon", "wake", box.name, "--cpu=2")[2])

        error = raised(ConditionError, "Nothing was changed", box.reboot, memory="2Gi")
        expect("its reason", error.reason, case.cocoonset(box.set_name)["status"]["reboot"]["reason"])
        status, output, errors = user.run("kubectl", "cocoon", "reboot", box.name, "--memory=2Gi")
        expect("the plugin's exit status and output", (status, output), (1, ""))
        expect_in("its error", f"was refused, and nothing was changed: {error.reason}", errors)
        expect_unchanged(case, box, before)
        expect("the guest", case.boot_ids()[box.pod_name], guests[box.pod_name])
    raised(SandboxGone, "was deleted", box.reboot)


def pause_without_waiting(case):
    user = start(case)
    with user.claim() as box:
        guest = case.boot_ids()[box.pod_name]
        with case.nodes[0].vk.held():
            box.pause(wait=False, timeout=PATIENCE)
            expect("its phase", case.cocoonset(box.set_name)["status"]["phase"], "Suspending")
        box.resume()
        box.run(["true"], check=True)
        box.pause(wait=False)
        case.await_phase("Suspended", box.set_name)
        raised(Paused, "call resume()", box.run, ["true"])
        box.pause(wait=False)
        box.resume()
        expect("the guest, and losses", (case.boot_ids()[box.pod_name], case.losses()), (guest, {}))


def unanswered_reboots_are_cancelled(case):
    async def cancel_task():
        task = asyncio.create_task(box.aio.reboot())
        await asyncio.to_thread(wait, "the request", PATIENCE, lambda: request_of(case, box))
        task.cancel()
        await asyncio.wait([task])

    user = start(case)
    with user.claim() as box, case.cluster.operator_stopped():
        before = case.cocoonset(box.set_name)["spec"]
        with mock.patch.object(_reboot, "RESPONSE_SECONDS", 0.5):
            raised(Unsupported, "check that it runs. Nothing was changed", box.reboot, cpu=2)
        expect_unchanged(case, box, before)
        raised(Timeout, "Nothing was changed", box.reboot, timeout=0.5)
        expect_unchanged(case, box, before)
        asyncio.run(cancel_task())
        expect_unchanged(case, box, before)

        status, _, errors = user.run("kubectl", "cocoon", "reboot", box.name, "--timeout=1s")
        expect(f"the exit status of {errors!r}", (status, "nothing was changed" in errors), (3, True))
        expect_unchanged(case, box, before)
        plugin = user.spawn("kubectl", "cocoon", "reboot", box.name, "--cpu=2", "--storage=20Gi")
        request, metadata = wait("the request", PATIENCE, lambda: request_of(case, box)), case.cocoonset(box.set_name)["metadata"]
        expect("the request", request, {"id": request["id"], "uid": metadata["uid"], "generation": metadata["generation"],
                                        "cpu": "2", "storage": "20Gi"})
        plugin.send_signal(signal.SIGINT)
        expect_in("after Ctrl-C", "nothing was changed", plugin.communicate(timeout=PATIENCE)[1])
        expect_unchanged(case, box, before)


def results_of_reboots(case):
    """The test responds in the place of the operator."""
    def respond(**status):
        path = f"{case.sets}/{box.set_name}"
        request = wait("the request", PATIENCE, lambda: request_of(case, box))
        case.api.merge(path, {"metadata": {"annotations": {_reboot.REQUEST: None}}})
        if status:
            case.api.merge(f"{path}/status", {"status": {"reboot": {"id": request["id"], **status}}})

    def responding(call, is_outdated=False, **status):
        running = in_background(call)
        if is_outdated:
            respond(phase="Refused", reason="Outdated")
        respond(**{"reason": None, **status} if status else {})
        return running.result(PATIENCE)

    def plugin(*flags):
        return lambda: user.run("kubectl", "cocoon", "reboot", box.name, *flags)

    user = start(case)
    with user.claim() as box, case.cluster.operator_stopped(), warnings_about("power cut") as warnings:
        for synced in (True, False):
            expect("the result and warnings", (responding(box.reboot, is_outdated=synced, phase="Completed", synced=synced), len(warnings())),
                   (Reboot(synced), not synced))
            status, output, errors = responding(plugin(), is_outdated=synced, phase="Completed", synced=synced)
            expect("the plugin's", (status, output.endswith(" rebooted\n"), "power cut" in errors), (0, True, not synced))
        failed = {"phase": "Failed", "reason": "Cause", "message": "details"}
        expect("the reason", raised(ConditionError, "Cause: details", responding, box.reboot, **failed).reason, "Cause")
        expect_in("the plugin's error", "has failed: Cause: details", responding(plugin(), **failed)[2])
        raised(Timeout, "has begun continues", responding, lambda: box.reboot(timeout=3), phase="Rebooting")
        expect_in("the plugin's timeout", "has begun, and continues", responding(plugin("--timeout=3s"), phase="Rebooting")[2])
        with mock.patch.object(_reboot, "RESPONSE_SECONDS", 3):
            expect("the reason", raised(ConditionError, "result is unknown", responding, box.reboot).reason, "Superseded")


CASES = [reboots_that_are_refused, pause_without_waiting]
ALONE = [unanswered_reboots_are_cancelled, results_of_reboots]
