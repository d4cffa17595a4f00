"""The Python client's names, labels, snapshots and rollbacks on real servers, as a user with only the role `edit`."""
import asyncio
import contextlib
import json
import sys
import threading
from unittest import mock

import client_pipeline
from client_cases import PATIENCE, Tenant, expect, expect_in, prepare, raised, start, wait
from client_tools import in_background, warnings_about
from cocoon_sandbox import (ApiError, ConditionError, Error, NameTaken, Paused, SandboxGone, Timeout, Unsupported, _api,
                            _specs, attach, build, create, delete_snapshot, sandboxes, snapshots)
from cocoon_sandbox._forward import port_session

from cases import cocoonsnapshot, run_suite
from claims import claims_of, cocoonclaim, cocoonpool
from cluster import IMAGE, TOOLBOX_IMAGE, enter_namespace
from tenants import TenantCluster

UNCHANGED = "was not rolled back, and no request remains"


def boot(user, image=IMAGE, **options):
    return create(image, spec={"nodePool": user.case.pool}, **user.access, **options)


def may_go_back(case, box):
    """Otherwise the case fails if the guest loses state."""
    case.watch.going_back.add(case.vm_name(box.pod_name))


def names(found):
    return sorted(each.name for each in found)


def uids(case):
    return {(found["kind"], found["metadata"]["name"]): found["metadata"]["uid"]
            for path in (case.sets, claims_of(case), case.snapshots) for found in case.api.must("GET", path)["items"]
            if "deletionTimestamp" not in found["metadata"] and "ownerReferences" not in found["metadata"]}


@contextlib.contextmanager
def intercepted(case, method, plural, handle):
    """`handle` gets a function that sends such a request of the case's clients, and returns the response."""
    real = _api.Api.call

    def call(api, verb, path, body=None):
        def send():
            return real(api, verb, path, body)
        return handle(send) if (api.namespace, verb, path.partition("/")[0]) == (case.namespace, method, plural) else send()
    with mock.patch.object(_api.Api, "call", call):
        yield


def defaults_and_options(_):
    """Builds hash this spec, so a change would make each earlier build unusable."""
    expect("the default spec", json.dumps(_specs.booting("i", None, None, {}, {}, None, None, None), sort_keys=True),
           '{"agent": {"image": "i", "lockRootPassword": true, "mode": "run"}, "denyIngress": true, "snapshotPolicy": "until-deleted"}')
    expect("idle times", [_specs.idle(time)["idle"]["suspendAfter"] for time in (10, "10m", 3661, "30d")], ["10s", "10m", "1h1m1s", "720h"])
    for words, options in (("not a Kubernetes name", {"name": "Dev"}), ("not a Kubernetes name", {"name": ""}), ("limit is 63", {"name": "a" * 64}),
                           ("not a label's key", {"labels": {"a b": "c"}}), ("must have up to 63", {"labels": {"a": "b,c"}}),
                           ("from 10 seconds", {"idle": 1}), ("give a unit", {"storage": 20})):
        expect("its status", raised(ValueError, words, create, IMAGE, **options).status, 422)
    for key in ("cocoonset.cocoonstack.io/claim-uid", "cocoonstack.io/pool", "name.build.cocoonstack.io/app", "e2b.cocoonstack.io/id",
                "app.kubernetes.io/managed-by", "kustomize.toolkit.fluxcd.io/name"):
        raised(ValueError, "is reserved", create, IMAGE, labels={key: "a"})
    for words, selector in (("is empty", {}), ("is empty", " "), ("is None", {"run": None, "a": "b"}), ("must have", {"run": "1,a"})):
        for call in (sandboxes, snapshots):
            raised(ValueError, words, call, labels=selector)
    raised(ValueError, "its own image, size and spec", create, snapshot="a", storage="20Gi")


def labels_select_and_reach_no_pod(case):
    user = start(case, claimLabels=["tier"])
    labels = {"run": "17", "tier": "trusted"}
    alone = boot(user, name="dev", labels={**labels, "attempt": 1}, storage="20GB", idle="1h")
    claimed = user.claim(name="claimed", labels=labels)
    forks, heir = claimed.fork(2, name="try", labels={"run": "18", "tier": "trusted"}), alone.fork(name="plain")
    copy = create(snapshot=alone.snapshot("base", labels=labels), labels=labels, name="copy", idle="2h", **user.access)
    specs = [case.cocoonset(box.name)["spec"] for box in (alone, copy)]
    expect("storage and idle", [(spec["agent"]["storage"], spec["idle"]["suspendAfter"]) for spec in specs], [("20Gi", "1h"), ("20Gi", "2h")])
    expect("labels and sources", {box.name: (box.summary.labels, box.summary.source) for box in sandboxes(**user.access)}, {
        "dev": ({**labels, "attempt": "1"}, None), "plain": ({**labels, "attempt": "1"}, "dev"),
        "claimed": (labels, None), "copy": (labels, "snapshot/base"),
        **{name: ({"run": "18", "tier": "trusted"}, "claimed") for name in ("try-1", "try-2")}})
    expect("a summary is hashable", len({alone.summary, heir.summary}), 2)
    for selector, wanted in (({"run": 17}, ["claimed", "copy", "dev", "plain"]), ("run=17,!attempt", ["claimed", "copy"]), ("run in (18, 19)", names(forks)),
                             ({"run": "17", "attempt": 2}, [])):
        expect(f"selected by {selector}", names(sandboxes(labels=selector, **user.access)), wanted)
    expect("a bad selector", raised(ApiError, "", sandboxes, labels="run in", **user.access).status, 400)
    expect_in("the plugin's list", "dev", user.run("kubectl", "cocoon", "list", "-l", "attempt=1")[1])

    # The operator patches pods after an edit, and creates new ones after a resume.
    for box in (alone, claimed, forks[0]):
        case.edit(box.set_name, hibernatePolicy="release")
        box.pause()
        box.resume()
    pods = [frame["object"]["metadata"] for frame in list(case.pod_history.frames)]
    expect("the pods that were seen", {box.pod_name for box in (alone, claimed, copy, *forks)} - {pod["name"] for pod in pods}, set())
    expect("versions of pods with such a label", [pod["name"] for pod in pods if pod.get("labels", {}).keys() & {"run", "tier", "attempt"}], [])

    with case.cluster.operator_stopped():
        manifest = cocoonclaim("waiting")
        case.api.must("POST", claims_of(case), {**manifest, "metadata": {"name": "waiting", "labels": {"run": "19"}}})
        waiting, = sandboxes(labels={"run": 19}, **user.access)
        expect("a claim without a guest", (waiting.pod_name, waiting.refresh().state, "waiting" in names(sandboxes(**user.access))), ("", "Pending", False))
        for call in (lambda: waiting.run(["true"]), waiting.pause, waiting.snapshot, waiting.fork, lambda: waiting.restore("base")):
            expect("the reason", raised(ConditionError, "had no guest", call).reason, "NoGuest")
        waiting.delete()
        expect("the claims", [claim["metadata"]["name"] for claim in user.claims()], ["claimed"])


def taken_names_are_refused(case):
    user = start(case)
    alone, claimed = boot(user, name="try-2"), user.claim(name="claimed")
    alone.snapshot("base")
    before = uids(case)
    for name in ("try-2", "claimed"):
        for call in (lambda **more: boot(user, **more), user.claim, alone.fork, lambda **more: create(snapshot="base", **user.access, **more)):
            expect("its status", raised(NameTaken, f"{name} already exists", call, name=name).status, 409)
    raised(NameTaken, "CocoonSet try-2", claimed.fork, 3, name="try")
    raised(NameTaken, "delete_snapshot()", claimed.snapshot, "base")
    expect("the objects", uids(case), before)


def races_and_lost_responses(case):
    """Both clients have found the name free before either sends its request."""
    def race(*calls):
        barrier = threading.Barrier(len(calls))

        def together(send):
            barrier.wait(PATIENCE)
            return send()
        with intercepted(case, "POST", "cocoonsets", together), intercepted(case, "POST", "cocoonclaims", together):
            running = [in_background(call) for call in calls]
            errors = [future.exception(5 * PATIENCE) for future in running]
        expect(f"the errors {errors}", {type(error) for error in errors} - {type(None)}, {NameTaken})
        return [future.result() for future in running if not future.exception()]

    user = start(case)
    winner, = race(*[lambda: boot(user, name="same")] * 2)
    winner.run(["true"], check=True)
    winners = race(lambda: boot(user, name="kinds"), lambda: user.claim(name="kinds"))
    expect("objects of that name", len([name for _, name in uids(case) if name == "kinds"]), len(winners))

    def repeated(send):
        send()
        return send()

    def lost(send):
        with contextlib.suppress(ApiError):
            send()
        raise ApiError("no response", 504)
    with intercepted(case, "POST", "cocoonsets", repeated):
        boot(user, name="repeated").run(["true"], check=True)
    before = uids(case)
    with intercepted(case, "POST", "cocoonsets", lost):
        raised(ApiError, "no response", boot, user, name="lost")
        with mock.patch("cocoon_sandbox._objects.Objects.await_free_name"):  # as if the other had come just after that check
            raised(ApiError, "no response", boot, user, name="same")
    expect("the objects", uids(case), before)

    # Another client replaces the set for which this one waits.
    starting = in_background(lambda: create(IMAGE, name="replaced", spec={"nodePool": "no-hosts"}, **user.access))
    wait("the set", PATIENCE, lambda: case.api.get(f"{case.sets}/replaced"))
    undoes = threading.Event()
    with intercepted(case, "DELETE", "cocoonsets", lambda send: undoes.wait(5 * PATIENCE) and send()):
        case.delete(name="replaced")
        other = boot(user, name="replaced")
        undoes.set()
        raised(SandboxGone, "was deleted", starting.result, PATIENCE)
    other.run(["true"], check=True)


def a_namesake_is_another_sandbox(case):
    def forwarded(box):
        port_session(box.aio._objects, 80, PATIENCE)

    user = start(case)
    for name, make in (("alone", lambda: boot(user, name="alone", idle="1h")), ("claimed", lambda: user.claim(name="claimed"))):
        first = make()
        snapshot = first.snapshot()
        calls = [lambda box: box.run(["touch", "/touched"]), lambda box: box.read("/whose"), lambda box: box.write("/whose", "old"), forwarded,
                 lambda box: box.refresh(), lambda box: box.pause(), lambda box: box.resume(), lambda box: box.extend(1), lambda box: box.reboot(),
                 lambda box: box.set_domains([]), lambda box: box.snapshot(), lambda box: box.fork(), lambda box: box.snapshots(),
                 lambda box, snapshot=snapshot: box.restore(snapshot)]
        stale = [(call, attach(name, **user.access)) for call in calls] + [(calls[0], attach(name, sessions=False, **user.access))]
        just_read, deleter = attach(name, **user.access), attach(name, **user.access)
        case.watch.ignore(case.vm_name(first.pod_name))
        first.delete()
        new = make()  # waits for the deletion
        new.write("/whose", "new")
        before = uids(case), case.cocoonset(new.set_name)["metadata"]["generation"]
        for call, box in stale:
            raised(SandboxGone, "was deleted", call, box)
        just_read.aio._objects._seen = float("inf")  # so only the check after the opening of the session remains
        raised(SandboxGone, "was deleted", calls[0], just_read)
        deleter.delete()
        expect("the objects", (uids(case), case.cocoonset(new.set_name)["metadata"]["generation"]), before)
        expect("the new guest", (new.shell("cat /whose; ls /touched").text, new.refresh().end), ("new", None))


def snapshots_and_builds_by_name(case):
    user = start(case)
    box, other = boot(user, name="dev"), user.claim()
    for name, labels in (("built-a", {"name.build.cocoonstack.io/app": "9"}), ("built-b", {"name.build.cocoonstack.io/app": "10"}),
                         ("built-c", {"name.build.cocoonstack.io/app": "10"}), ("step-a", {"build.cocoonstack.io/step": "1"})):
        box.write("/whose", name)
        case.api.merge(f"{case.snapshots}/{box.snapshot(name)}", {"metadata": {"labels": labels}})
    other.snapshot("own", ttl="1h", labels={"run": 17})
    expect("all", names(snapshots(**user.access)), ["built-a", "built-b", "built-c", "own"])
    own, = snapshots(labels={"run": 17}, **user.access)
    expect("a record", (own.kind, own.state, own.set_name, own.labels, own.build_names, own.expires > own.created, own.stored_bytes > 0),
           ("named", "Ready", other.set_name, {"run": "17"}, (), True, True))
    expect("those of each", (other.snapshots(), [each.build_names for each in box.snapshots()], box.snapshots(labels="run")), ([own], [("app",)] * 3, []))
    with create(snapshot="app", **user.access) as copy:
        expect("the latest build", (copy.read("/whose"), copy.summary.source), (b"built-c", "snapshot/built-c"))
    raised(NameTaken, "that of a build", box.snapshot, "app")
    case.api.must("POST", case.snapshots, cocoonsnapshot("app", box.set_name))
    may_go_back(case, box)
    case.api.merge(f"{case.snapshots}/built-b", {"metadata": {"labels": {"name.build.cocoonstack.io/other": "1"}}})
    for wanted in (b"step-a", b"built-c"):  # the exact name, and then the greater of two names with 10, which is above 9
        box.restore("app")
        expect("the guest, and the deletion", (box.read("/whose"), delete_snapshot("app", **user.access)), (wanted, True))
        wait("the exact name is gone", PATIENCE, lambda: not case.api.get(f"{case.snapshots}/app"))
    expect("the builds that stay", [(each.name, each.build_names) for each in box.snapshots() if each.kind == "named"], [("built-b", ("other",))])
    expect("deletions", [delete_snapshot(name, **user.access) for name in (own, "own", "absent")], [True, False, False])
    other.snapshot("own")  # waits for the deletion
    for call in (box.restore, lambda name: create(snapshot=name, **user.access)):
        expect("its status", raised(ApiError, "no build has that name", call, "absent.v1").status, 404)


def rollbacks(case):
    user = start(case)
    for box in (user.claim(), boot(user), boot(user, idle="1h")):
        may_go_back(case, box)
        box.write("/work", "clean")
        clean = box.snapshot()
        box.write("/work", "broken")
        replaced = box.restore(clean)
        expect("after the rollback", (box.summary.state, box.read("/work")), ("Running", b"clean"))
        box.pause()
        box.restore(replaced)
        expect("after its undo, from a pause", box.read("/work"), b"broken")
        box.restore(clean)
        expect("the same again, and the kinds", (box.read("/work"), {each.kind for each in box.snapshots()}), (b"clean", {"named", "replaced"}))
    both = [in_background(lambda: box.restore(clean)) for _ in range(2)]
    expect("concurrent rollbacks take turns", [future.exception(5 * PATIENCE) for future in both], [None, None])

    twin = boot(user)
    case.watch.ignore(case.vm_name(twin.pod_name))
    twin.restore(clean)
    expect("another sandbox's snapshot", twin.read("/work"), b"clean")

    other = boot(user, TOOLBOX_IMAGE)
    other.write("/work", "own")
    error = raised(ConditionError, UNCHANGED, other.restore, clean)
    expect("a refusal", (error.reason, case.cocoonset(other.name)["spec"].get("restore"), other.read("/work")), ("ImageMismatch", None, b"own"))
    other.pause()
    raised(ConditionError, UNCHANGED, other.restore, clean)
    raised(Paused, "call resume()", other.read, "/work")
    case.apply(cocoonsnapshot("pending", "absent"))
    raised(Timeout, UNCHANGED, box.restore, "pending", timeout=1)
    expect_in("the request", clean, case.cocoonset(box.name)["spec"]["restore"]["snapshotName"])


def interrupted_rollbacks(case):
    def status():
        return case.cocoonset(box.name)["status"].get("restore", {})

    def request():
        return case.cocoonset(box.name)["spec"].get("restore")

    async def cancel_task():
        task = asyncio.create_task(box.aio.restore(clean))
        await asyncio.to_thread(wait, "the request", PATIENCE, request)
        task.cancel()
        await asyncio.wait([task])

    def delayed(send):
        if late:
            return send()
        late.append(send)
        raise KeyboardInterrupt

    user, late = start(case), []
    box = boot(user)
    clean = box.snapshot()
    box.write("/work", "new")
    with case.cluster.operator_stopped(), warnings_about(UNCHANGED) as warnings:
        expect_in("the cause", "check that it runs", str(raised(Timeout, UNCHANGED, box.restore, clean, timeout=1)))
        asyncio.run(cancel_task())
        with intercepted(case, "PATCH", "cocoonsets", delayed):
            raised(KeyboardInterrupt, "", box.restore, clean)
        expect("a write that arrives after Ctrl-C", raised(ApiError, "", late[0]).status, 409)
        expect("the request, and the warnings", (request(), len(warnings())), (None, 2))
    with case.nodes[0].vk.held():
        raised(Timeout, UNCHANGED, box.restore, clean, timeout=3)
    wait("the operator has cancelled it", PATIENCE, lambda: status().get("reason") == "Cancelled")
    expect("the guest", (request(), box.read("/work")), (None, b"new"))

    with case.cluster.operator_stopped():  # the test responds in the place of the operator
        for phase, words in (("Failed", "has failed after it had begun"), ("Replacing", "too late to cancel the rollback, which continues")):
            running = in_background(lambda: box.restore(clean, timeout=3))
            fields = {**wait("the request", PATIENCE, request), "phase": phase, "reason": phase, "replacedSnapshotName": "old"}
            case.api.merge(f"{case.sets}/{box.name}/status", {"status": {"restore": fields}})
            raised(Error, f"{words}; restore('old')", running.result, PATIENCE)
            expect("whether the request remains", bool(request()), phase == "Replacing")


def mounts_are_sent_or_refused(case):
    """The requests lose the field, as with a CRD that lacks it."""
    real, sent, user = _api.Api.call, [], Tenant(case)

    def call(api, method, path, body=None):
        if method == "POST":
            agent = dict(body["spec"]["agent"])
            sent.append((agent.pop("mounts"), agent.get("storage")))
            body = {**body, "spec": {**body["spec"], "agent": agent}}
        return real(api, method, path, body)
    options = {"mounts": {"/data/": "weights:v1"}, "storage": "20GB", **user.access}
    folder = case.cluster.dir / case.namespace
    folder.mkdir()
    (folder / "Dockerfile").write_text(f"FROM {IMAGE}\nRUN true\n")
    with mock.patch.object(_api.Api, "call", call):
        raised(Unsupported, "CRDs of 0.8.0", create, IMAGE, name="dev", **options)
        raised(Unsupported, "CRDs of 0.8.0", build, folder, on_log=len, **options)
    expect("what was sent, and what is left", (sent, uids(case)), ([([{"image": "weights:v1", "mountPath": "/data"}], "20Gi")] * 2, {}))
    raised(ValueError, "its own mounts", create, snapshot="a", mounts={"/data": "weights:v1"})
    raised(TypeError, "must map", create, IMAGE, mounts=["/data=weights:v1"])
    for words, mounts in (("absolute paths", {"weights:v1": "/data"}), ("container image", {"/data": ""}),
                          ("limit is 16", {f"/{number}": "a" for number in range(17)})):
        raised(ValueError, words, create, IMAGE, mounts=mounts)


def a_killed_pipeline_leaves_nothing(case):
    case.add_node()
    client_pipeline.kill_and_clean_up(case, Tenant(case), cocoonpool(case, template={"snapshotPolicy": "never"}, replicas=0),
                                      {"image": IMAGE, "spec": {"nodePool": case.pool}})


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([defaults_and_options, taken_names_are_refused, a_namesake_is_another_sandbox, snapshots_and_builds_by_name, rollbacks],
                       [labels_select_and_reach_no_pod, races_and_lost_responses, interrupted_rollbacks, mounts_are_sent_or_refused,
                        a_killed_pipeline_leaves_nothing],
                       prepare=prepare, cluster_class=TenantCluster))
