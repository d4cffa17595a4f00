"""A fork has its source's restrictions, whichever client makes it."""
import concurrent.futures
import contextlib
import datetime
import json
import sys

from client_cases import PATIENCE, expect, expect_in, prepare, raised, start, wait
from cocoon_sandbox import ApiError, ConditionError, Paused, Unsupported, attach, claim, create, sandboxes
from cocoon_sandbox._api import wait_of

from cases import SET, History, cocoonset, run_suite
from claims import claims_of, cocoonclaim, cocoonpool, fill_pool, take
from cluster import enter_namespace
from old_releases import folder_of
from tenants import TenantCluster, account_with_rules, attempt
from test_guest_sizes import operator_of_0_4

FAMILY = SET + "family"
POOL = {"claimLabels": ["tier"], "maxClaimDuration": "2h"}
CLAIM = {"secrets": ["keys"], "pod_labels": {"tier": "one"}}
TEMPLATE = {"agent": {"env": [{"name": "A", "value": "template"}]}}


def plugin(user, *words, status=0):
    """Returns its standard error."""
    process = user.spawn("kubectl", "cocoon", *words)
    errors = process.communicate(timeout=3 * PATIENCE)[1]
    expect(f"exit status of {words}: {errors}", process.returncode, status)
    return errors


def select(case, name, labels):
    case.apply({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": name},
                "spec": {"podSelector": {"matchLabels": labels}}})


def inherited(case, name):
    labels = case.pods()[f"{name}-0"]["metadata"]["labels"]
    return (labels.get("tier"), case.kubectl("exec", f"{name}-0", "--", "sh", "-c", "echo $A").strip(),
            labels.get(FAMILY), case.cocoonset(name)["spec"].get("fork", {}).get("deadline"))


def restrictions(case, box):
    return "one", "secret", box.set_name, case.api.get(f"{claims_of(case)}/{box.name}")["status"]["deadline"]


def by_the_client(case):
    user = start(case, template=TEMPLATE, **POOL)
    with user.claim(**CLAIM) as box, box.fork() as fork, fork.fork() as second:
        for copy in (fork, second):
            expect("what it inherits", inherited(case, copy.name), restrictions(case, box))
        copying = {**case.cocoonset(fork.name), "status": {}}
        expect("the wait for a fork without a status, before and after the operator has seen it",
               [wait_of(found).reason for found in ({**copying, "metadata": {}}, copying)], ["NoStatus", "Copying"])
        day = datetime.timedelta(days=1)
        expect("the end after extend()", second.extend(day), box.extend(day))
        for change in (None, {"deadline": "2099-01-01T00:00:00Z"}, {"family": "other"}):
            response = attempt(user, "PATCH", f"{case.sets}/{fork.name}", {"spec": {"fork": change}})
            expect_in("the refusal", "fork is immutable", response[1]["message"])
        case.edit(second.name, lifecycle={"shutdownTime": "2020-01-01T00:00:00Z", "shutdownPolicy": "Suspend"})
        case.await_phase("Suspended", second.name)
        raised(Paused, "call extend()", second.fork)
        case.api.must("DELETE", f"{case.core}/secrets/keys")
        raised(ConditionError, "SourceNotFound", box.fork)


def several_at_once(case):
    user = start(case, template=TEMPLATE, **POOL)
    with user.claim(**CLAIM) as box:
        box.write("/file", "source")
        history = case.stack.enter_context(contextlib.closing(History(case.api, case.snapshots)))
        forks = box.fork(count=3)
        taken, *_ = wait("the snapshot", PATIENCE, lambda: history.versions(forks[0].name))
        expect("its mark", taken["metadata"]["annotations"]["client.cocoonstack.io/for-fork"], "true")
        expect("its phases", {version.get("status", {}).get("phase") for version in history.versions(forks[0].name)}, {None, "Pending"})
        for number, fork in enumerate(forks):
            fork.shell(f"printf {number} >> /file")
            expect("what it inherits", inherited(case, fork.name), restrictions(case, box))
        expect("their files", [fork.read("/file") for fork in forks], [b"source0", b"source1", b"source2"])
        expect("snapshots", len({case.cocoonset(fork.name)["spec"]["fromSnapshot"] for fork in forks}), 1)
        for fork in forks:
            fork.delete()

        connections = user.access["api_client"].rest_client.pool_manager
        send, made = connections.request, []

        def spoil_the_third(method, url, **options):
            if method == "POST" and url.endswith("/cocoonsets"):
                made.append(json.loads(options["body"])["metadata"]["name"])
                if len(made) % 3 == 0:
                    options["body"] = options["body"].replace(*spoiled)
            return send(method, url, **options)
        connections.request = spoil_the_third
        spoiled = '"fork-', '"FORK-'
        raised(ApiError, "FORK-", box.fork, 4)
        spoiled = '"snapshotName"', '"envFrom": [{"secretRef": {"name": "no"}}], "snapshotName"'
        raised(ConditionError, "SourceNotFound", box.fork, 3)
        expect("what is left", (len(made), [left.name for left in sandboxes(**user.access)]), (6, [box.name]))
        wait("the snapshots are deleted", PATIENCE, lambda: not case.api.must("GET", case.snapshots)["items"])
        expect("the source", box.read("/file"), b"source")


def host_crashes_during_a_fork(case):
    user = start(case, replicas=0)
    node = case.nodes[0]
    with user.claim() as box, concurrent.futures.ThreadPoolExecutor() as threads:
        node.faults("vm.exec * hang\n")  # so the fork does not get ready
        forking = threads.submit(box.fork, timeout=3 * PATIENCE)
        wait("the fork's VM", PATIENCE, lambda: [vm["state"] for vm in node.records("vms")] == ["running"] * 2)
        for vm in node.records("vms"):
            case.watch.ignore(vm["config"]["name"])
        node.power_off()
        node.faults("")
        node.start_network()
        node.vk.start()
        expect("the reason", raised(ConditionError, "cold-booted", forking.result).reason, "VMStopped")
        expect("what is left", [left.name for left in sandboxes(**user.access)], [box.name])


def by_the_plugin(case):
    user = start(case, template={**TEMPLATE, "toolboxes": ["shell"]}, **POOL)
    with user.claim(**CLAIM) as box:
        wanted = restrictions(case, box)
        expect_in("the notice", f"live will be deleted at {wanted[3]}", plugin(user, "fork", box.set_name, "live"))
        expect("what a fork of the live set inherits", inherited(case, "live"), wanted)
        box.snapshot("saved")
    case.await_deleted(box.set_name)
    printed = plugin(user, "fork", "saved", "copy", "--wait")
    expect("a warning or a notice", "Warning" in printed or "deleted" in printed, False)
    expect("what it inherits", inherited(case, "copy"), (*wanted[:3], None))
    expect("the toolbox has the claim's label", "tier" in case.pods()["copy-shell"]["metadata"]["labels"], False)


def limit_and_labels(case):
    """Labels that no client gave may mean that a tool owns the sandbox."""
    user = start(case, replicas=0)
    plugin(user, "create", "job", "--pool=pool", "--ttl=2h", "--label=run=1")
    case.api.merge(f"{claims_of(case)}/job", {"metadata": {"labels": {"app.kubernetes.io/instance": "argo"}}})
    end = case.api.get(f"{claims_of(case)}/job")["spec"]["lifecycle"]
    expect_in("the notice", f"try will be deleted at {end['shutdownTime']}", plugin(user, "fork", "job", "try", "--label=try=1"))
    second = attach("try", **user.access).fork(name="second")
    for name in ("try", "second"):
        expect(f"the limit of {name}", case.cocoonset(name)["spec"]["lifecycle"], {**end, "shutdownPolicy": "Delete"})
    expect("its labels", second.refresh().labels, {"run": "1", "try": "1"})
    with create(snapshot=second.snapshot("saved"), **user.access) as copy:
        expect("a copy of a named snapshot", (copy.refresh().labels, case.cocoonset(copy.name)["spec"].get("lifecycle")), ({}, None))
    plugin(user, "delete", "-l", "run=1")
    expect("what is left", sandboxes(**user.access), [])


def admission_judges_copies(case):
    user = start(case, replicas=0)
    with user.claim(secrets=["keys"]) as box:
        box.snapshot("saved")
    request = {**cocoonset("copy"), "spec": {"copyOf": {"snapshotName": "saved"}}}
    writer = account_with_rules(case, "writer", {"apiGroups": [SET[:-1]], "resources": ["cocoonsets"], "verbs": ["create"]})
    expect_in("without the right to get it", "may not get", attempt(writer, "POST", case.sets, request)[1]["message"])
    user.api.must("POST", case.sets, request)
    case.await_spec("copy")
    expect_in("the refusal", "agent cannot be removed", attempt(user, "PATCH", f"{case.sets}/copy", {"spec": {"agent": None}})[1]["message"])
    warning = {"metadata": {"annotations": {"sandbox.cocoonstack.io/copy-warning": "x"}}}
    expect("a user writes the warning", attempt(user, "PATCH", f"{case.sets}/copy", warning)[0], 403)
    invalid = {"snapshotName": "saved", "env": [{"name": "A=B"}]}
    user.api.must("POST", case.sets, {**cocoonset("bad"), "spec": {"copyOf": invalid}})
    case.await_condition("InvalidCopy", "spec.agent.env", name="bad")


def from_snapshot_alone(case):
    user = start(case, **POOL)
    select(case, "by-tier", {"tier": "one"})
    with user.claim(**CLAIM) as box:
        box.snapshot("saved")
    case.await_deleted(box.set_name)
    case.apply(cocoonpool(case, "held", {"fromSnapshot": "saved"}, replicas=0))
    raised(ConditionError, "by-tier; spec.fromSnapshot alone inherits no label and no family", claim, "held", **user.access)
    accepting = {"fromSnapshot": "saved", "acceptMissingPolicies": True}
    fill_pool(case, cocoonpool(case, "second", accepting))
    case.start(cocoonset("alone", **accepting))
    for name in ("alone", take(case, "other", pool="second")["setName"]):
        expect("what it inherits", inherited(case, name), (None, "", name, None))
    forged = cocoonclaim("forged", podLabels={FAMILY: box.set_name})
    expect("a claim that names a family", attempt(user, "POST", claims_of(case), forged)[0], 422)


def boot_snapshot_outside_a_policy(case):
    """It only saves the boot, so its pool works wherever one that boots would."""
    user = start(case, replicas=0)
    pool = f"/apis/{SET}v1/namespaces/{case.namespace}/cocoonpools/pool"
    case.start(cocoonset("booted"))
    attach("booted", **user.access).snapshot("boot")
    select(case, "by-family", {FAMILY: "booted"})
    record = {"name": "boot", "spec": case.api.get(pool)["spec"]["template"]["spec"]}
    case.api.merge(pool, {"metadata": {"annotations": {SET + "boot-snapshot": json.dumps(record)}}})
    with user.claim() as box:
        expect("what it started from", case.cocoonset(box.set_name)["spec"].get("fromSnapshot"), "boot")


def refusals(case):
    user = start(case, replicas=0, **POOL)
    with user.claim(**CLAIM) as box:
        expect_in("the refusal", "label tier=one", plugin(user, "fork", box.name, "copy", "--pod-label=tier=two", status=1))
        expect("what is left", [left.name for left in sandboxes(**user.access)], [box.name])
        case.edit(box.set_name, lifecycle={"shutdownTime": "2020-01-01T00:00:00Z", "shutdownPolicy": "Suspend"})
        case.await_phase("Suspended", box.set_name)
        expect_in("the refusal", "has expired", plugin(user, "fork", box.name, "late", status=1))

    def conditions():
        return {each["type"]: each for each in case.api.get(f"{claims_of(case)}/stored").get("status", {}).get("conditions", [])}
    user.api.must("POST", claims_of(case), {**cocoonclaim("stored"), "spec": {"poolRef": {"name": "none"}}})
    wait("the claim fails", PATIENCE, lambda: "Failed" in conditions())
    # As 0.8.0 has stored it.
    case.api.merge(f"{claims_of(case)}/stored/status", {"status": {"conditions": [conditions()["Ready"]]}})
    raised(ConditionError, "PoolNotFound", attach, "stored", **{**user.access, "timeout": 15})


def left_policies(case):
    user = start(case)
    with user.claim() as box:
        select(case, "by-family", {FAMILY: box.set_name})
        select(case, "by-name", {SET + "name": box.set_name})
        select(case, "of-another", {SET + "name": "another"})
        words = f"select its source: by-name; select on the label {FAMILY}={box.set_name}"
        expect("the reason", raised(ConditionError, words, box.fork).reason, "NetworkPolicyNotInherited")
        with box.fork(accept_missing_policies=True) as fork:
            select(case, "of-the-fork", {SET + "name": fork.name})
            raised(ConditionError, "of-the-fork", fork.fork)
        box.snapshot("saved")
    case.await_deleted(box.set_name)
    printed = plugin(user, "fork", "saved", "held", status=1)
    for part in (words, "CocoonSet held starts once its error is fixed"):
        expect_in("the plugin's error", part, printed)
    expect("it has a pod", "held-0" in case.pods(), False)
    plugin(user, "fork", "saved", "accepted", "--accept-missing-policies")
    case.api.must("DELETE", f"/apis/networking.k8s.io/v1/namespaces/{case.namespace}/networkpolicies/by-name")
    case.await_phase("Running", "held")


def clients_of_0_8(case):
    """They write the whole spec from status.forkTemplate."""
    user, release = start(case, template=TEMPLATE, **POOL), folder_of("0.8.0")
    with user.claim(**CLAIM, labels={"run": "1"}, shutdown_time="1h") as box:
        script = f"import cocoon_sandbox; cocoon_sandbox.attach({box.name!r}).fork(name='of-client')"
        for words in ((str(release / "kubectl-cocoon"), "fork", box.name, "of-plugin"),
                      ("env", f"PYTHONPATH={release}/source/python", sys.executable, "-c", script)):
            process = user.spawn(*words)
            errors = process.communicate(timeout=3 * PATIENCE)[1]
            expect(f"exit status and warning of {words}: {errors}", (process.returncode, "Warning" in errors), (0, False))
        for name in ("of-plugin", "of-client"):
            expect(f"what {name} inherits", (inherited(case, name), "copyOf" in case.cocoonset(name)["spec"]), (restrictions(case, box), False))


def deadline(case):
    later = {"shutdownTime": "2099-01-01T00:00:00Z"}
    case.apply(cocoonset(fork={"family": "app", "deadline": "2020-01-01T00:00:00Z"}, lifecycle=later))
    case.await_deleted()


def older_operator(case):
    with operator_of_0_4(case.cluster):
        user = start(case, template=TEMPLATE, **POOL)
        box = user.claim(**CLAIM)
        raised(Unsupported, "after 0.8.0", box.fork)
        box.snapshot("old")
    plugin(user, "fork", "old", "late", "--wait")
    expect("a fork of the old snapshot", inherited(case, "late"), (*restrictions(case, box)[:3], None))
    box.delete()
    case.await_deleted(box.set_name)
    expect_in("the plugin's warning", "its set is gone", plugin(user, "fork", "old", "last", "--wait"))


def older_schema(case):
    """Only the field that the API server names shows that the CRD is too old."""
    @contextlib.contextmanager
    def schema_with(key, value):
        def replace(new, status):
            case.api.must("PATCH", crd, [{"op": "replace", "path": path, "value": new}], "application/json-patch+json")
            wait("the schema is in force", PATIENCE, lambda: attempt(user, "POST", case.sets, request)[0] == status)
        crd = f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/cocoonsets.{SET[:-1]}"
        path = "/spec/versions/0/schema/openAPIV3Schema/properties/spec"
        schema = case.api.get(crd)["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
        replace({**schema, key: value}, 422)
        try:
            yield
        finally:
            replace(schema, 201)

    user = start(case, replicas=0)
    request = {**cocoonset("copy"), "spec": {"copyOf": {"snapshotName": "saved"}}}
    with user.claim() as box:
        box.snapshot("saved")
        with schema_with("required", ["agent"]):
            raised(Unsupported, "CRDs after 0.8.0", box.fork)
            expect_in("the plugin's refusal", "CRDs after 0.8.0", plugin(user, "fork", "saved", "copy", status=1))
        with schema_with("x-kubernetes-validations", [{"rule": "!has(self.copyOf)", "message": "we want spec.agent"}]):
            raised(ApiError, "we want spec.agent", box.fork)
            expect_in("the plugin's refusal", "we want spec.agent", plugin(user, "fork", "saved", "copy", status=1))


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([by_the_client, several_at_once, by_the_plugin, from_snapshot_alone, left_policies, deadline,
                        boot_snapshot_outside_a_policy, refusals,
                        host_crashes_during_a_fork, limit_and_labels, admission_judges_copies, clients_of_0_8],
                       [older_operator, older_schema], prepare=prepare, cluster_class=TenantCluster))
