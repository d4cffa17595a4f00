#!/usr/bin/env python3
"""What a claim brings reaches its own guest and no other place, and no user can forge a hand-over. On real servers, with the
chart's roles and policies. Words on the command line choose cases."""
import contextlib
import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from agent_rights import agent_on, owner_reference
from cases import PATIENCE, SET, VM, History, cocoonset, cocoonsnapshot, expect, expect_in, run_suite
from claims import await_claim, claims_of, cocoonclaim, cocoonpool, fill_pool, pools_of, take
from cluster import enter_namespace, free_ports, wait
from tenants import SYSTEM, Account, TenantCluster, User, account_with_rules, allowed, attempt, refusal, render
from test_environment import MARK, execute, prepare, secret_is_nowhere_else

RECORD = SET + "claim-record"


def grant_secrets(case):
    case.cluster.apply(render(["node-environment-rbac"], f"node.environmentNamespaces={{{case.namespace}}}"))


def add_secret(case, name):
    case.api.must("POST", f"{case.core}/secrets", {"metadata": {"name": name}, "stringData": {"KEY": MARK + name}})


def from_secrets(*names):
    return [{"secretRef": {"name": name}} for name in names]


def rule(resource, *verbs, **rest):
    return {"apiGroups": ["*"], "resources": [resource], "verbs": verbs, **rest}


def expect_file(case, pod, **variables):
    expect(f"the variables of {pod}", execute(case, pod, "cat", "/run/cocoon/env")[1].decode(),
           "".join(f"export {name}='{value}'\n" for name, value in variables.items()))


def secrets_follow_their_guests(case):
    """Of a warm guest, of one that is created for its claim, and through a new pod. A fork gets none."""
    grant_secrets(case)
    case.add_node()
    fill_pool(case, cocoonpool(case, claimLabels=["tier"], template={
        "hibernatePolicy": "release", "podMetadata": {"labels": {"tier": "warm"}},
        "agent": {"env": [{"name": "A", "value": "template"}, {"name": "KEY", "value": "template"}]}}))
    warm = case.uids()
    for name in ("one", "two"):
        add_secret(case, name)
    one = take(case, "one", envFrom=from_secrets("one"), podLabels={"tier": "one"})
    expect_file(case, one["podName"], A="template", KEY=MARK + "one")
    case.api.merge(f"{pools_of(case)}/pool", {"spec": {"replicas": 0}})
    wait("the pool is empty", PATIENCE, lambda: case.uids() == warm)
    two = take(case, "two", envFrom=from_secrets("two"))
    expect_file(case, two["podName"], A="template", KEY=MARK + "two")
    guests = case.boot_ids()
    case.suspend(one["setName"])
    case.api.merge(f"{case.core}/secrets/one", {"stringData": {"KEY": MARK + "rotated"}})
    case.edit(one["setName"], suspend=False)
    case.await_running(one["setName"])
    await_claim(case, "one")
    expect_file(case, one["podName"], A="template", KEY=MARK + "rotated")
    case.expect_kept(guests)
    expect("labels of the pods before and after the claim", {
        (RECORD in pod["metadata"]["annotations"], pod["metadata"]["labels"]["tier"])
        for pod in case.pod_history.versions(one["podName"])}, {(False, "warm"), (True, "one")})
    case.apply(cocoonsnapshot("copy", one["setName"]), cocoonset("fork", fromSnapshot="copy"))
    case.await_running("fork")
    expect("the file of a fork", execute(case, "fork-0", "cat", "/run/cocoon/env"), (1, b""))


def missing_right_secret_and_key(case):
    case.cluster.expected_refusals.append(f"vk-cocoon get {case.core}/secrets/late")
    case.add_node()
    fill_pool(case, cocoonpool(case))
    guests = case.boot_ids()
    case.apply(cocoonclaim("one", env=[{"name": "A", "valueFrom": {"secretKeyRef": {"name": "late", "key": "OTHER"}}}]))
    await_claim(case, "one", "Forbidden", "node.environmentNamespaces")
    grant_secrets(case)
    await_claim(case, "one", "SourceNotFound", "late: not found")
    add_secret(case, "late")
    await_claim(case, "one", "SourceNotFound", "no key OTHER")
    case.api.merge(f"{case.core}/secrets/late", {"stringData": {"OTHER": MARK}})
    pod = await_claim(case, "one")["podName"]
    expect_file(case, pod, A=MARK)
    expect("the guest", {pod: case.boot_ids()[pod]}, guests)


def guest_without_an_agent(case):
    case.add_node().faults("vm.exec * fail dial agent: read CONNECT reply: EOF\n")
    case.apply(cocoonpool(case, replicas=0, template={"agent": {"guestAgentTimeoutSeconds": 1}}), cocoonclaim("one"))
    await_claim(case, "one", "IdentityNotConfirmed", "cocoon-agent")
    expect_in("the Warning", "its own identity", case.await_warning("IdentityNotConfirmed"))


def sources_need_the_right(case):
    own = [f"own{number}" for number in range(9)]
    author = account_with_rules(case, "author", rule("cocoonclaims", "create", "patch"), rule("secrets", "get", resourceNames=own))

    def create(account=author, **spec):
        return attempt(account, "POST", claims_of(case), cocoonclaim("x", **spec))

    def key(kind, name):
        return {"name": "A", "valueFrom": {kind + "KeyRef": {"name": name, "key": "KEY", "optional": True}}}

    def credentials(*names):
        return [{"domain": f"{name}.example", "secretName": name} for name in names]
    allowed(create(credentials=credentials(*own[:8])))
    allowed(create(env=[{"name": "A", "value": "literal"}]))
    allowed(create(envFrom=from_secrets(*own[:8]), env=[key("secret", own[7])] * 256))
    for spec, words in (({"envFrom": from_secrets(*own[:7], "foreign")}, "secrets/foreign"),
                        ({"env": [key("secret", "own0"), key("secret", "foreign")]}, "secrets/foreign"),
                        ({"env": [key("configMap", "own0")]}, "configmaps/own0"),
                        ({"envFrom": [{"configMapRef": {"name": "own0"}}]}, "configmaps/own0"),
                        ({"credentials": credentials("own0", "foreign")}, "secrets/foreign"),
                        ({"credentials": credentials(*own[:8]), "envFrom": from_secrets("foreign")}, "at most 8"),
                        ({"envFrom": from_secrets(*own)}, "at most 8")):
        expect_in("refusal", words, refusal(create(**spec)))
    allowed(create(User(case.cluster, case.namespace), envFrom=from_secrets(*own, "foreign")))
    author.api.must("POST", claims_of(case), cocoonclaim("x"))
    for spec in ({"envFrom": from_secrets("foreign")}, {"env": [key("secret", "foreign")]}, {"credentials": credentials("foreign")}, None):
        expect(f"status of a change to {spec}", attempt(author, "PATCH", f"{claims_of(case)}/x", {"spec": spec})[0], 422)


def claim_author(case):
    author = account_with_rules(case, "author", rule("cocoonclaims", "create"))
    case.apply(cocoonpool(case, replicas=0, claimLabels=["tier"]))
    created = author.api.must("POST", claims_of(case), {**cocoonclaim("x", podLabels={"admin": "true"}), "status": {"setName": "other"}})
    expect("the set that the author chose", created.get("status", {}).get("setName"), None)
    await_claim(case, "x", "InvalidClaim", "admin")
    expect("sets", case.api.get(case.sets)["items"], [])


def adopting_and_orphaning(case):
    author, editor = account_with_rules(case, "author", rule("cocoonclaims", "*")), User(case.cluster, case.namespace)
    author.api.must("POST", claims_of(case), cocoonclaim("x"))
    path, key = f"{claims_of(case)}/x", SET + "claimed-set"
    restored = {"annotations": {key: "other/x/uid", "kubectl.kubernetes.io/last-applied-configuration": json.dumps(key)}}
    for account, check in ((author, refusal), (editor, allowed)):
        for metadata in (restored, {"finalizers": ["orphan"]}):
            check(attempt(account, "POST", claims_of(case), {**cocoonclaim("y"), "metadata": {"name": "y", **metadata}}))
            check(attempt(account, "PATCH", path, {"metadata": metadata}))
        for options in ({"propagationPolicy": "Orphan"}, {"orphanDependents": True}):
            check(attempt(account, "DELETE", path, {"dryRun": ["All"], **options}))
    refusal(author.api.call("DELETE", claims_of(case), {"propagationPolicy": "Orphan"}))
    editor.api.merge(path, {"metadata": restored})
    author.api.merge(path, {"metadata": {"labels": {"team": "a"}}})
    author.api.must("DELETE", path)


def template_is_checked(case):
    user = User(case.cluster, case.namespace)
    user.api.must("POST", pools_of(case), cocoonpool(case, replicas=0))
    for agent, words in (({"os": "windows"}, "must be linux"), ({"mode": "clone", "image": "Not A Reference"}, "spec.agent.image"),
                         ({"resources": {"limits": {"memory": "1Mi"}}}, "memory")):
        pool = cocoonpool(case, template={"agent": agent})
        expect_in("refusal", words, refusal(attempt(user, "POST", pools_of(case), {**pool, "metadata": {"name": "new"}})))
        expect_in("refusal", words, refusal(attempt(user, "PATCH", f"{pools_of(case)}/pool", pool)))


def sets_cannot_be_forged(case):
    case.add_node()
    writer = account_with_rules(case, "writer", rule("cocoonsets", "*"))
    fill_pool(case, cocoonpool(case))
    claimed = case.cocoonset(take(case, "one", env=[{"name": "A", "value": "claim"}])["setName"])
    warm = wait("the refill", PATIENCE, lambda: [found for found in case.api.get(case.sets)["items"]
                                                if RECORD not in found["metadata"]["annotations"]])[0]

    def patch(found, **change):
        return attempt(writer, "PATCH", f"{case.sets}/{found['metadata']['name']}", change)
    for name, found, other in (("forged", warm, claimed), ("restored", claimed, warm)):
        metadata, owners = found["metadata"], {"ownerReferences": found["metadata"]["ownerReferences"]}
        keys = {"name": name, "labels": metadata["labels"],
                "annotations": {key: value for key, value in metadata["annotations"].items() if key in (RECORD, SET + "pooled")}}
        expect_in("refusal", "ownerReferences", refusal(attempt(writer, "POST", case.sets, {**found, "metadata": {**keys, **owners}})))
        copy = writer.api.must("POST", case.sets, {**found, "metadata": keys})
        for target, change in ((copy, owners), (other, owners), (found, {"ownerReferences": None}),
                               (found, {"ownerReferences": [owner_reference(copy)]})):
            expect_in("refusal", "ownerReferences", refusal(patch(target, metadata=change)))
        applied = {RECORD: "{}", "kubectl.kubernetes.io/last-applied-configuration": json.dumps(RECORD)}
        for change in ({"labels": None}, {"annotations": {SET + "pooled": None}}, {"annotations": applied},
                       {"annotations": {SET + "claim-terms": "x", "kubectl.kubernetes.io/last-applied-configuration": json.dumps(SET + "claim-terms")}}):
            expect_in("refusal", "reserved on the set of a pool", refusal(patch(found, metadata=change)))
    for change in ({"spec": {"suspend": True}}, {"metadata": {"annotations": {SET + "share-snapshots": "*"}}}):
        refusal(patch(warm, **change))
        allowed(patch(claimed, **change))

    # The copies have every key but no owner, so the operator neither hands them out nor deletes them.
    for name in ("forged", "restored"):
        case.await_running(name)
    expect_file(case, "restored-0", A="claim")
    case.api.merge(f"{pools_of(case)}/pool", {"spec": {"replicas": 0}})
    case.await_deleted(warm["metadata"]["name"])
    expect("a claim got a copy", take(case, "two")["setName"] in ("forged", "restored"), False)
    expect("deleted copies", [name for name in ("forged", "restored") if "deletionTimestamp" in case.cocoonset(name)["metadata"]], [])


def other_accounts(case):
    case.add_node()
    case.cluster.apply(render(["activator-rbac"], "activator.enabled=true"))
    viewer, agent = User(case.cluster, case.namespace, role="view"), agent_on(case, "other-host")
    activator = Account(case.cluster, SYSTEM, "cocoon-activator")
    case.apply(cocoonpool(case, replicas=0))
    status = take(case, "one")
    for account in (viewer, agent, activator):
        for path, manifest in ((pools_of(case), cocoonpool(case)), (claims_of(case), cocoonclaim("one"))):
            named = f"{path}/{manifest['metadata']['name']}"
            expect("status of a read", account.api.call("GET", named)[0], 200 if account is viewer else 403)
            for request in (("POST", path, manifest), ("PATCH", named, manifest), ("PATCH", named + "/status", manifest), ("DELETE", named)):
                expect(f"status of {request[:2]}", attempt(account, *request)[0], 403)
        pod = f"{case.core}/pods/{status['podName']}"
        for path, key in ((f"{case.sets}/{status['setName']}", RECORD), (pod, RECORD), (pod, VM + "environment"), (pod, VM + "identity")):
            expect(f"status of a write of {key}", attempt(account, "PATCH", path, {"metadata": {"annotations": {key: "x"}}})[0], 403)


def claim_outlasts_the_registry(case):
    """Only the node cannot reach it. Clients give up at the first GuestFailed that they see."""
    node = case.add_node(OCI_REGISTRY=f"127.0.0.1:{free_ports(1)[0]}/cocoon")
    case.apply(cocoonpool(case, replicas=0))
    history = case.stack.enter_context(contextlib.closing(History(case.api, claims_of(case))))
    case.api.must("POST", claims_of(case), cocoonclaim("mine"))
    await_claim(case, "mine", "Blocked", "refusing fresh boot")
    node.vk.kill()
    node.vk.env["OCI_REGISTRY"] = case.cluster.oci_registry
    node.vk.start()
    await_claim(case, "mine")
    reasons = {c["reason"] for version in history.versions("mine") for c in version.get("status", {}).get("conditions", [])}
    expect(f"GuestFailed is among {reasons}", "GuestFailed" in reasons, False)
    case.kubectl("delete", "cocoonpools,cocoonclaims", "--all", "--wait=false")


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([secrets_follow_their_guests, missing_right_secret_and_key, guest_without_an_agent, sources_need_the_right,
                        claim_author, adopting_and_orphaning, template_is_checked, sets_cannot_be_forged, other_accounts,
                        claim_outlasts_the_registry],
                       alone=[secret_is_nowhere_else], prepare=prepare, cluster_class=TenantCluster))
