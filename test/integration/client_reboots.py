"""What the Python client and the plugin do when a reboot does not succeed, and pause(wait=False).
client_features.py runs these cases. test/vm/reboot.py has the reboots of real guests."""
import asyncio
import functools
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


def accept(case, box, **status):
    """Responds to the next request in the place of the operator, and returns it."""
    path, request = f"{case.sets}/{box.set_name}", wait("the request", PATIENCE, lambda: request_of(case, box))
    case.api.merge(path, {"metadata": {"annotations": {_reboot.REQUEST: None}}})
    if status:
        case.api.merge(f"{path}/status", {"status": {"reboot": {"id": request["id"], **status}}})
    return request


def end_reboot(case, box):
    case.api.merge(f"{case.sets}/{box.set_name}/status", {"status": {"reboot": {"phase": "Completed", "synced": True}}})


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
    def responding(call, is_outdated=False, **status):
        running = in_background(call)
        if is_outdated:
            accept(case, box, phase="Refused", reason="Outdated")
        accept(case, box, **{"reason": None, **status} if status else {})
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
        end_reboot(case, box)
        expect_in("the plugin's timeout", "has begun, and continues", responding(plugin("--timeout=3s"), phase="Rebooting")[2])
        end_reboot(case, box)
        with mock.patch.object(_reboot, "RESPONSE_SECONDS", 3):
            expect("the reason", raised(ConditionError, "result is unknown", responding, box.reboot).reason, "Superseded")


def concurrent_reboots_take_turns(case):
    """The test responds in the place of the operator. Each caller has its own size, and must get its own result."""
    user = start(case)
    with user.claim() as box, case.cluster.operator_stopped():
        first = in_background(lambda: box.reboot(cpu=1))
        pending = wait("the first request", PATIENCE, lambda: request_of(case, box))
        raised(Timeout, "another client's reboot has not ended. Nothing was changed", box.reboot, cpu=9, timeout=1)
        status, _, errors = user.run("kubectl", "cocoon", "reboot", box.name, "--cpu=9", "--timeout=1s")
        expect(f"the exit status of {errors!r}", (status, "nothing was changed" in errors), (3, True))
        expect("the request after those calls", request_of(case, box), pending)
        second = in_background(lambda: asyncio.run(box.aio.reboot(cpu=2)))
        third = in_background(lambda: user.run("kubectl", "cocoon", "reboot", box.name, "--cpu=3"))
        sizes = []
        for _ in range(3):
            sizes.append(accept(case, box, phase="Rebooting")["cpu"])
            end_reboot(case, box)
        expect("the requests, and the results", (sorted(sizes), first.result(PATIENCE), second.result(PATIENCE), third.result(PATIENCE)[0]),
               (["1", "2", "3"], Reboot(True), Reboot(True), 0))


def pause_ends_the_wait_for_a_rebooted_guest(case):
    """The operator has completed the reboot, and another client pauses the guest before it is Ready."""
    def complete(box, call):
        running = in_background(call)
        request = wait("the request", PATIENCE, lambda: request_of(case, box))
        path = f"{case.sets}/{box.set_name}"
        case.api.merge(path, {"metadata": {"annotations": {_reboot.REQUEST: None}}})
        case.api.merge(f"{path}/status", {"status": {"reboot": {"id": request["id"], "phase": "Completed", "synced": True}}})
        return running.result(PATIENCE)

    user = start(case)
    with user.claim() as claimed, claimed.fork() as alone:
        for box in (claimed, alone):
            box.pause()
        with case.cluster.operator_stopped():
            for box in (claimed, alone):
                raised(Paused, "call resume(). The guest has been rebooted", complete, box, functools.partial(box.reboot, timeout=20))
            status, _, errors = complete(claimed, lambda: user.run("kubectl", "cocoon", "reboot", claimed.name))
            expect(f"the exit status of {errors!r}, and whether it names the pause", (status, "has suspended the set" in errors), (0, True))


CASES = [reboots_that_are_refused, pause_without_waiting]
ALONE = [unanswered_reboots_are_cancelled, results_of_reboots, concurrent_reboots_take_turns,
         pause_ends_the_wait_for_a_rebooted_guest]
