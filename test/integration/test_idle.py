#!/usr/bin/env python3
"""spec.idle and spec.lifecycle on real servers, with kubectl. Words on the command line choose cases."""
import contextlib
import datetime
import json
import pathlib
import re
import socket
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, VM, Suite, cocoonset, expect_in, run_suites  # noqa: E402
from cluster import enter_namespace, free_ports, http_get, wait  # noqa: E402
from real_guests import allow_kubelet_access  # noqa: E402
from scenario import expect  # noqa: E402
from test_named_snapshots import end_undo

IDLE = {"suspendAfter": "10s", "networkThreshold": "1Ki"}  # without one, every reading of a guest would be use
BEYOND_IDLE_S = 17  # suspendAfter, two samples, and time for the operator
# Seconds between two readings of a guest over its network: below and above that networkThreshold.
QUIET, BUSY = 3, 0.1


def start(case, interval=QUIET, stay_awake=False, **spec):
    """Returns {pod name: boot id}."""
    case.watch.interval = interval
    case.add_node()
    return case.start(cocoonset(**spec), stay_awake=stay_awake)


def from_now(seconds):
    return (datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=seconds)).strftime("%Y-%m-%dT%H:%M:%SZ")


def attempt(case, program, *words):
    return subprocess.run([program, "-n", case.namespace, *words], env=case.cluster.env, stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, timeout=3 * PATIENCE, check=False)


def plugin(case, *words, status=0):
    done = attempt(case, case.cluster.build / "kubectl-cocoon", *words)
    expect(f"exit status of {words} ({done.stderr})", done.returncode, status)
    return done.stderr if status else done.stdout


@contextlib.contextmanager
def kubectl_running(case, *words):
    with subprocess.Popen(["kubectl", "-n", case.namespace, *words], env=case.cluster.env, text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as client:
        try:
            yield client
        finally:
            client.kill()


def await_suspended(case, reason):
    """Returns the set."""
    found = case.await_phase("Suspended")
    expect("status.suspendReason and the reason of the condition",
           (found["status"].get("suspendReason"), [c["reason"] for c in found["status"]["conditions"] if c["type"] == "Suspended"]),
           (reason, [reason]))
    wait("no guest runs", PATIENCE, lambda: not case.nodes[0].guest_pids())
    return found


def await_event(case, reason, part):
    wait(f"a Normal event {reason} with {part!r}", PATIENCE, lambda: any(
        event["type"] == "Normal" and part in event["message"]
        for event in case.api.must("GET", f"{case.core}/events?fieldSelector=reason%3D{reason}")["items"]), 0.2)


def await_metric(case, series):
    wait(series, PATIENCE, lambda: re.search(rf"^{re.escape(series)} [1-9]", case.cluster.metrics(None), re.M), 0.2)


def expect_resumed(case, guests, cause):
    await_event(case, "ResumedFromIdle", f"cause: {cause}")
    case.keep_awake()  # the checks may take longer than the set takes to be idle again
    case.await_running()
    case.expect_kept(guests)
    await_metric(case, f'cocoon_operator_idle_wake_total{{cause="{cause}"}}')
    versions = case.set_history.versions("demo")
    expect("generations, and whether the spec is the first one",
           {(found["metadata"]["generation"], found["spec"] == versions[0]["spec"]) for found in versions}, {(1, True)})


def expect_exec_refused(case):
    expect_in("kubectl exec", "has no live VM", attempt(case, "kubectl", "exec", "demo-0", "--", "true").stderr)


def expect_never_suspended(case):
    expect("reasons and hibernates", ({found["status"].get("suspendReason") for found in case.set_history.versions("demo")},
                                      case.nodes[0].calls("vm.hibernate")), ({None}, 0))


# --- suspending and resuming ------------------------------------------------------------------------------------------------
def exec_resumes_a_retained_set(case):
    guests = start(case, idle=IDLE, replicas=1)
    uids = case.uids()
    status = await_suspended(case, "Idle")["status"]
    expect("lastActivityTime is at least suspendAfter ago", status["lastActivityTime"] <= from_now(-10), True)
    await_event(case, "SuspendedWhenIdle", status["lastActivityTime"])
    await_metric(case, "cocoon_operator_idle_suspend_total")
    expect("boot id through one exec", case.kubectl("exec", "demo-1", "--", "boot-id").strip(), guests["demo-1"])
    expect_resumed(case, guests, "activity")
    expect("pods", case.uids(), uids)


def port_forward_resumes_a_retained_set(case):
    guests = start(case, idle=IDLE)
    await_suspended(case, "Idle")
    last, port = case.watch.history(case.vm_name()).highest, free_ports(1)[0]
    with kubectl_running(case, "port-forward", "demo-0", f"{port}:8080") as client:
        expect_in("kubectl port-forward", "Forwarding from", client.stdout.readline())
        counter, boot_id = http_get(f"http://127.0.0.1:{port}/state", PATIENCE).split()
    expect("boot id, and the counter has not fallen", (boot_id, int(counter) >= last), (guests["demo-0"], True))
    expect_resumed(case, guests, "activity")


def plugin_resumes_a_released_set(case):
    guests = start(case, idle=IDLE, hibernatePolicy="release")
    await_suspended(case, "Idle")
    wait("the pod is released", PATIENCE, lambda: not case.pods())
    expect_in("status", "(idle for ", plugin(case, "status"))
    woken = json.loads(plugin(case, "wake", "demo", "--wait", "-o", "json"))
    expect("phase and request when --wait returns", (woken["status"]["phase"], woken["status"]["wakeRequest"]),
           ("Running", woken["metadata"]["annotations"][SET + "wake-request"]))
    expect_resumed(case, guests, "request")


def exec_does_not_resume_what_its_user_suspended(case):
    guests = start(case, idle=IDLE)
    await_suspended(case, "Idle")
    case.suspend()
    wait("the node has the unconditional request", PATIENCE,
         lambda: VM + "hibernate-if-idle" not in case.pods()["demo-0"]["metadata"]["annotations"])
    expect_exec_refused(case)
    case.kubectl("annotate", "cocoonset", "demo", SET + "wake-request=by-hand")
    wait("the operator has seen the request", PATIENCE, lambda: case.cocoonset()["status"].get("wakeRequest") == "by-hand")
    status = case.cocoonset()["status"]
    expect("phase, reason and clones", (status["phase"], status.get("suspendReason"), case.nodes[0].calls("vm.clone")),
           ("Suspended", None, 0))
    plugin(case, "wake", "demo", "--wait")
    case.expect_kept(guests)


# --- staying awake ----------------------------------------------------------------------------------------------------------
def open_session_keeps_the_whole_set_awake(case):
    start(case, stay_awake=True, idle=IDLE, replicas=1)
    execs = case.nodes[0].calls("vm.exec")
    with kubectl_running(case, "exec", "-i", "demo-1", "--", "cat") as client:
        wait("the session is open", PATIENCE, lambda: case.nodes[0].calls("vm.exec") > execs)
        wait("the sub-agent is not reported idle", PATIENCE,
             lambda: not case.pods()["demo-1"]["metadata"]["annotations"].get(VM + "activity", "").startswith("idle "))
        case.kubectl("annotate", "cocoonset", "demo", f"{SET}keep-awake-until-")
        time.sleep(BEYOND_IDLE_S)
        wait("the main agent is reported idle", PATIENCE,
             lambda: case.pods()["demo-0"]["metadata"]["annotations"].get(VM + "activity", "").startswith("idle "))
        expect_never_suspended(case)
        expect("the session still works", client.communicate("hello", timeout=PATIENCE)[0], "hello")
    await_suspended(case, "Idle")


def traffic_keeps_a_set_awake_without_writes(case):
    start(case, BUSY, idle=IDLE)

    def versions():
        return len(case.set_history.frames), len(case.pod_history.frames)
    for _ in range(3):  # the last writes of the start
        writes = versions()
        time.sleep(3)
        if versions() == writes:
            break
    time.sleep(BEYOND_IDLE_S)
    expect("versions of the set and of its pod", versions(), writes)
    expect_never_suspended(case)
    case.watch.interval = QUIET
    await_suspended(case, "Idle")


def small_requests_are_use(case):
    start(case, idle={"suspendAfter": "10s"}, agent={"probePort": 8080})
    time.sleep(BEYOND_IDLE_S)
    expect_never_suspended(case)
    case.watch.prefix = "no guest"
    with socket.create_connection((case.pods()["demo-0"]["status"]["podIP"], 8080), PATIENCE) as silent:
        silent.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        silent.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 1)
        await_suspended(case, "Idle")


def annotation_keeps_a_set_awake(case):
    guests = start(case, stay_awake=True, idle=IDLE)
    wait("the guest is reported idle", PATIENCE,
         lambda: case.pods()["demo-0"]["metadata"]["annotations"].get(VM + "activity", "").startswith("idle "), 0.5)
    case.kubectl("annotate", "--overwrite", "cocoonset", "demo", f"{SET}keep-awake-until=tomorrow")
    expect_in("the Warning", "keep-awake-until is not a time", case.await_warning("MalformedAnnotation"))
    expect_never_suspended(case)
    until = from_now(4)
    case.kubectl("annotate", "--overwrite", "cocoonset", "demo", f"{SET}keep-awake-until={until}")
    wait("the suspend begins", PATIENCE, lambda: case.set_history.latest["demo"]["status"].get("suspendReason"))
    expect("the time has passed by then", from_now(0) >= until, True)
    await_suspended(case, "Idle")
    case.kubectl("annotate", "--overwrite", "cocoonset", "demo", f"{SET}keep-awake-until={from_now(3600)}")
    expect_resumed(case, guests, "edit")


# --- expiry -----------------------------------------------------------------------------------------------------------------
def expiry_suspends(case):
    guests = start(case, BUSY)
    shutdown = from_now(4)
    case.edit(lifecycle={"shutdownTime": shutdown})
    wait("the suspend begins", PATIENCE, lambda: case.set_history.latest["demo"]["status"].get("suspendReason"))
    expect("the time has passed by then", from_now(0) >= shutdown, True)
    expect("generation", await_suspended(case, "Expired")["metadata"]["generation"], 2)
    await_event(case, "Expired", "the set is suspended")
    expect_exec_refused(case)
    expect_in("wake", "move or remove spec.lifecycle.shutdownTime", plugin(case, "wake", "demo", status=1))
    expect("clones", case.nodes[0].calls("vm.clone"), 0)
    case.edit(lifecycle={"shutdownTime": from_now(3600)})
    case.await_running()
    case.expect_kept(guests)
    expect_in("status", "(expires in 59m)", plugin(case, "status"))


def expiry_deletes(case):
    start(case, snapshotPolicy="always", lifecycle={"shutdownTime": from_now(3600), "shutdownPolicy": "Delete"})
    shutdown = from_now(4)
    case.edit(lifecycle={"shutdownTime": shutdown})
    case.await_deleted()
    expect("not before its time", case.set_history.versions("demo")[-1]["metadata"]["deletionTimestamp"] >= shutdown, True)
    await_event(case, "Expired", "the set is deleted")
    expect("pods and VMs", (case.pods(), case.nodes[0].vms()), ({}, {}))
    end_undo(case)
    expect("tags that snapshotPolicy keeps", case.cluster.tags().get(case.vm_name()), ["latest"])


def odd_values_count(case):
    guests = start(case)
    case.edit(lifecycle={"shutdownTime": "1970-01-01T00:00:00Z", "shutdownPolicy": "Delete"})
    await_suspended(case, "Expired")
    case.await_warning("DeletionWithheld")
    case.edit(lifecycle={"shutdownTime": "2099-01-01T00:00:00+25:00"}, agent={"storage": "1e10.5"},
              idle={"suspendAfter": "1h", "cpuThreshold": "0." + "1" * 200})
    wait("a Warning for each", PATIENCE, lambda: {"shutdownTime", "storage", "cpuThreshold"} <= {
        message.split()[0] for message in case.warnings("UnreadableValue")}, 0.2)
    case.await_running()
    case.expect_kept(guests)
    case.edit(lifecycle={"shutdownTime": from_now(2).replace("Z", ",123456789+00:00")})
    case.await_deleted()


SUITE = Suite([open_session_keeps_the_whole_set_awake, traffic_keeps_a_set_awake_without_writes,
               annotation_keeps_a_set_awake, exec_resumes_a_retained_set, port_forward_resumes_a_retained_set,
               plugin_resumes_a_released_set, exec_does_not_resume_what_its_user_suspended, expiry_suspends,
               expiry_deletes, odd_values_count, small_requests_are_use],
              prepare=allow_kubelet_access)

if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(SUITE))
