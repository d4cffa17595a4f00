#!/usr/bin/env python3
"""Pools and claims on real servers, with the chart's roles and policies. Words on the command line choose cases."""
import concurrent.futures
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import FAR_FUTURE, PATIENCE, Suite, cocoonset, expect, expect_in, run_suites
from claims import (
    await_claim,
    claims_of,
    cocoonclaim,
    cocoonpool,
    fill_pool,
    pools_of,
    take,
)
from cluster import enter_namespace, wait
from tenants import TenantCluster, User, attempt, render
from test_manual import example, user_shell
from test_named_snapshots import tags
from test_named_snapshots import take as take_snapshot

COLLECTOR = PATIENCE + 30  # the garbage collector learns of new CRDs only every 30 s


def sets_of(case, kind):
    return {found["metadata"]["name"]: found for found in case.api.must("GET", case.sets)["items"]
            if any(owner["kind"] == kind for owner in found["metadata"].get("ownerReferences", []))}


def edit_pool(case, **spec):
    case.api.merge(f"{pools_of(case)}/pool", {"spec": spec})


def await_pool(case, reason, words="", **counts):
    def find():
        pool = case.api.get(f"{pools_of(case)}/pool")
        status = pool.get("status", {})
        expect("observedGeneration", status.get("observedGeneration"), pool["metadata"]["generation"])
        expect(f"the status {status}", (status["conditions"][0]["reason"], {key: status[key] for key in counts}), (reason, counts))
        expect_in("its message", words, status["conditions"][0]["message"])
        return True
    wait(f"the pool is {reason}", PATIENCE, find, 0.2)


def claim(case, name, reason, words="", **spec):
    case.api.must("POST", claims_of(case), cocoonclaim(name, **spec))
    return await_claim(case, name, reason, words)


def guest_of(case, status):
    return {status["podName"]: wait("the boot ids", PATIENCE, case.boot_ids)[status["podName"]]}


def await_no_warm_set(case):
    wait("the unclaimed sets are gone", COLLECTOR, lambda: not sets_of(case, "CocoonPool"), 0.5)


def hand_over(case):
    node = case.add_node()
    added = {"idle": {"suspendAfter": "1h"}, "service": {"ports": [{"port": 80}]}, "checkpoints": {"interval": "1h", "keep": 1}}
    fill_pool(case, cocoonpool(case, template=added))
    [(name, warm)], guests, pods = sets_of(case, "CocoonPool").items(), case.boot_ids(), case.uids()
    expect("what a claim adds, on an unclaimed set", added.keys() & warm["spec"].keys(), set())
    status = take(case, "one")
    expect("the status", (status["setName"], status["warm"], status["podIP"]), (name, True, case.pods()[name + "-0"]["status"]["podIP"]))
    expect("on the claimed set", {key: case.cocoonset(name)["spec"][key] for key in added},
           {**added, "service": {"exclusive": True, **added["service"]}})
    wait("its Service", PATIENCE, lambda: case.api.get(f"{case.core}/services/{name}"))
    wait("the refill", PATIENCE, lambda: sets_of(case, "CocoonPool"))
    case.edit(name, suspend=True)
    await_claim(case, "one", "Suspended")
    case.await_phase("Suspended", name)
    case.kubectl("delete", "cocoonpool", "pool", "--cascade=foreground", "--wait=false")
    case.edit(name, suspend=False)
    await_claim(case, "one")
    await_no_warm_set(case)
    case.expect_kept(guests)
    expect("pods", case.uids(), pods)
    case.api.must("DELETE", f"{claims_of(case)}/one")
    case.await_deleted(name)
    wait("no VM is left", PATIENCE, lambda: not node.vms())


def burst(case):
    case.add_node()
    fill_pool(case, cocoonpool(case, replicas=3))
    warm = set(sets_of(case, "CocoonPool"))
    with concurrent.futures.ThreadPoolExecutor(6) as threads:
        names = [status["setName"] for status in threads.map(lambda i: take(case, f"c{i}"), range(6))]
    expect("sets of the claims", sorted(sets_of(case, "CocoonClaim")), sorted(names))
    expect("ready sets that were passed over", warm - set(names), set())
    User(case.cluster, case.namespace).kubectl("scale", "cocoonpool/pool", "--replicas=0")
    case.delete(name=names[0])
    expect("the set of a claim that has lost it", await_claim(case, "c0", "SetDeleted")["setName"], names[0])
    await_no_warm_set(case)
    cold = take(case, "cold")
    expect("warm, of an empty pool", cold["warm"], False)
    expect("sets of the claims", set(sets_of(case, "CocoonClaim")), {*names[1:], cold["setName"]})


def oldest_first(case):
    case.add_node()
    claim(case, "c", "PoolNotFound", "CocoonPool pool does not exist")
    fill_pool(case, cocoonpool(case, replicas=0, whenEmpty="Wait"))
    await_claim(case, "c", "PoolEmpty")
    claim(case, "invalid", "InvalidClaim", "label tier", podLabels={"tier": "admin"})
    for name in "ba":
        claim(case, name, "PoolEmpty")
    await_pool(case, "Full", waitingClaims=3)
    edit_pool(case, replicas=1)
    served = [await_claim(case, name)["setName"] for name in "cba"]
    created = wait("the watch", PATIENCE, lambda: set(served) <= set(case.set_history.latest) and list(case.set_history.frames))
    names = {kind: [frame["object"]["metadata"]["name"] for frame in created if frame["type"] == kind] for kind in ("ADDED", "DELETED")}
    # A pool replaces an unclaimed set whose node does not respond in time.
    expect("the order", served, [name for name in names["ADDED"] if name not in names["DELETED"]][:3])


def template_changes(case):
    case.add_node()
    fill_pool(case, cocoonpool(case, replicas=2))
    old, status = set(sets_of(case, "CocoonPool")), take(case, "old")
    guest = guest_of(case, status)
    edit_pool(case, replicas=1, maxClaimDuration="1s", template={"spec": {"podMetadata": {"labels": {"v": "2"}}}})
    await_pool(case, "Full", replicas=1, readyReplicas=1)
    wait("the old sets are gone", PATIENCE, lambda: not old & set(sets_of(case, "CocoonPool")))
    edit_pool(case, maxClaimDuration=None)
    await_pool(case, "Full")
    expect("the new claim's label", case.cocoonset(take(case, "new")["setName"])["spec"]["podMetadata"], {"labels": {"v": "2"}})
    expect("the old claim", (await_claim(case, "old"), guest_of(case, status)), (status, guest))
    expect("the generation of its set", case.cocoonset(status["setName"])["metadata"]["generation"], 1)


def from_a_snapshot(case):
    source = case.add_node(VK_NODE_POOL="builders")
    node = case.add_node()
    boot_id = case.start(cocoonset(nodePool="builders", agent={"env": [{"name": "A", "value": "b"}]}))["demo-0"]
    take_snapshot(case, "template")
    fill_pool(case, cocoonpool(case, template={"fromSnapshot": "template"}))
    expect_in("the Warning", "CocoonSnapshot template", case.await_warning("TemplateHadVariables"))

    def downloaded():
        return float(case.cluster.metrics(node).split('incremental_bytes_total{kind="downloaded"}')[1].split()[0])
    first = downloaded()
    edit_pool(case, replicas=2)
    await_pool(case, "Full", readyReplicas=2)
    expect("a second set downloads less than 1 % of the first", downloaded() < 1.01 * first, True)
    old = set(sets_of(case, "CocoonPool"))
    case.kubectl("delete", "cocoonsnapshot", "template")
    await_pool(case, "TemplateFailed", "CocoonSnapshot template")
    status = take(case, "one")
    case.suspend(status["setName"])
    take_snapshot(case, "template")
    wait("the set of the earlier snapshot is gone", PATIENCE, lambda: not old & set(sets_of(case, "CocoonPool")))
    case.edit(status["setName"], suspend=False)
    case.await_running(status["setName"])
    expect("the claimed guest", guest_of(case, status), {status["podName"]: boot_id})
    case.kubectl("delete", "cocoonpool/pool", "cocoonclaim/one")
    wait("only the source has tags", COLLECTOR, lambda: not node.vms() and set(tags(case)) == set(source.vms()), 0.5)


def lost_memory(case):
    node = case.add_node()
    fill_pool(case, cocoonpool(case))
    [name] = sets_of(case, "CocoonPool")
    case.watch.ignore(case.vm_name(name + "-0"))
    node.power_off()
    node.vk.start()
    expect_in("the Warning", "lost its memory", case.await_warning("WarmSetFailed"))
    case.await_deleted(name)
    await_pool(case, "Full")


def never_ready(case):
    node = case.add_node()
    node.faults("vm.run * fail\n")
    fill_pool(case, cocoonpool(case, replicas=0))
    claim(case, "created", "GuestFailed", "vm run")
    edit_pool(case, replicas=1, whenEmpty="Wait")
    await_pool(case, "TemplateFailed", "vm run")
    claim(case, "waiting", "TemplateFailed", "vm run")
    node.faults("")
    await_claim(case, "waiting")


def missing_secret(case):
    case.cluster.apply(render(["node-environment-rbac"], f"node.environmentNamespaces={{{case.namespace}}}"))
    case.add_node()
    fill_pool(case, cocoonpool(case))
    before = claim(case, "one", "SourceNotFound", "token", envFrom=[{"secretRef": {"name": "token"}}])
    case.api.must("POST", f"{case.core}/secrets", {"metadata": {"name": "token"}, "stringData": {"KEY": "value"}})
    expect("its set", await_claim(case, "one")["setName"], before["setName"])


def expiry(case):
    fill_pool(case, cocoonpool(case, replicas=0))
    own = claim(case, "own", "Blocked", "nodes", lifecycle={"shutdownTime": FAR_FUTURE})
    edit_pool(case, maxClaimDuration="1s")
    await_pool(case, "Full")
    held = cocoonclaim("held", lifecycle={"shutdownTime": FAR_FUTURE})
    held["metadata"]["finalizers"] = ["example.com/hold"]
    case.api.must("POST", claims_of(case), held)
    wait("the claim expires", PATIENCE, lambda: "deletionTimestamp" in case.api.get(f"{claims_of(case)}/held")["metadata"])
    wait("only its set is gone", PATIENCE, lambda: list(sets_of(case, "CocoonClaim")) == [own["setName"]])
    case.api.merge(f"{claims_of(case)}/own", {"spec": {"lifecycle": {"shutdownTime": "2020-01-01T00:00:00+02:00"}}})
    case.await_deleted(own["setName"])


def quota(case):
    case.add_node()
    path, sets = f"{case.core}/resourcequotas", "count/cocoonsets.cocoonset.cocoonstack.io"
    case.api.must("POST", path, {"metadata": {"name": "no-sets"}, "spec": {"hard": {sets: "0"}}})
    case.api.must("POST", path, {"metadata": {"name": "no-pods"}, "spec": {"hard": {"pods": "0"}}})
    for name, resource in (("no-sets", sets), ("no-pods", "pods")):
        case.api.merge(f"{path}/{name}/status", {"status": {"hard": {resource: "0"}, "used": {resource: "0"}}})
    fill_pool(case, cocoonpool(case, replicas=0))
    claim(case, "one", "Blocked", "no-sets")
    edit_pool(case, replicas=1, whenEmpty="Wait")
    for name in ("no-sets", "no-pods"):
        await_pool(case, "Blocked", name, waitingClaims=1)
        await_claim(case, "one", "Blocked", name)
        case.api.must("DELETE", f"{path}/{name}")
    await_claim(case, "one")


def backup_and_restore(case):
    case.add_node()
    fill_pool(case, cocoonpool(case))
    before = take(case, "one", env=[{"name": "A", "value": "b"}])
    guest, shell = guest_of(case, before), user_shell(case, case.cluster.dir / "backup")
    wait("the refill", PATIENCE, lambda: sets_of(case, "CocoonPool"))
    shell(example("backup.sh"))
    case.kubectl("delete", "cocoonpool/pool", "cocoonclaim/one")
    wait("no set is left", PATIENCE, lambda: not case.api.must("DELETE", case.sets)["items"], 0.5)
    shell(example("restore.sh"))
    after = await_claim(case, "one")
    expect("the set and its guest", (list(sets_of(case, "CocoonClaim")), guest_of(case, after)), ([before["setName"]], guest))


def schema(case):
    def refused(words, *request):
        status, body = attempt(case, *request)
        expect(f"status of {request}", status, 422)
        expect_in("the refusal", words, body["message"])
    for words, spec in (("metadata.name", {"name": "a.b"}), ("replicas", {"replicas": 10001}), ("from 1s", {"maxClaimDuration": "0s"}),
                        ("maxClaimDuration", {"maxClaimDuration": "1.5h"}), ("requires template", {"commandStart": "OnClaim"}),
                        ("requires agent.replicas=0", {"template": {"replicas": 1, "hibernatePolicy": "release"}})):
        refused(words, "POST", pools_of(case), cocoonpool(case, **spec))
    pool = cocoonpool(case, replicas=0)
    del pool["spec"]["template"]["spec"]["snapshotPolicy"]
    fill_pool(case, pool)
    status, path = claim(case, "one", "Blocked", env=[{"name": "A"}]), f"{claims_of(case)}/one"
    expect("the default", case.cocoonset(status["setName"])["spec"]["snapshotPolicy"], "until-deleted")
    for spec in ({"poolRef": {"name": "b"}}, {"env": None}, {"env": [{"name": "B"}]}, {"envFrom": [{}]}, {"podLabels": {"a": "b"}}):
        refused("immutable", "PATCH", path, {"spec": spec})
    for change in (None, {"setName": "other"}, {"setUID": None}):
        refused("immutable", "PATCH", path + "/status", {"status": change})
    refused("shutdownTime", "PATCH", path, {"spec": {"lifecycle": {"shutdownTime": "2030-01-01T00:00:00+25:00"}}})


SUITE = Suite([hand_over, burst, oldest_first, template_changes, from_a_snapshot, lost_memory, never_ready, missing_secret,
               expiry, quota, backup_and_restore, schema], cluster_class=TenantCluster)

if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(SUITE))
