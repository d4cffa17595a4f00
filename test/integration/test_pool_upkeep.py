#!/usr/bin/env python3
"""A guest that somebody holds comes before an unclaimed one, and a claim gets a guest that is fit for use.
Words on the command line choose cases."""
import pathlib
import sys
import urllib.parse

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, Case, Suite, cocoonset, expect, expect_in, run_suites
from claims import await_claim, await_pool, claims_of, cocoonpool, fill_pool, pools_of, take, warm_sets
from cluster import TOOLBOX_IMAGE, enter_namespace, wait
from real_guests import allow_kubelet_access
from tenants import TenantCluster, User, attempt, refusal
from test_claims import add_secret, expect_file, from_secrets, grant_secrets
from test_environment import MARK, execute
from test_named_snapshots import take as take_snapshot


def pause_and_resume(case):
    fill_pool(case, cocoonpool(case, template={"hibernatePolicy": "release"}))
    guests = case.boot_ids()
    name = take(case, "one")["setName"]
    case.suspend(name)
    wait("the refill has taken its place", PATIENCE, case.boot_ids, 0.5)
    case.edit(name, suspend=False)
    case.await_running(name)
    expect("its boot id, and losses", (case.boot_ids()[f"{name}-0"], case.losses()), (guests[f"{name}-0"], {}))
    case.api.must("DELETE", f"{claims_of(case)}/one")
    await_pool(case, "Full", 1)


def resume_at_a_full_quota(case):
    case.add_node()
    case.limit_pods(1)
    pause_and_resume(case)


def resume_on_full_hosts(case):
    case.add_node(VK_NODE_PODS="1")
    pause_and_resume(case)


def claim_beside_another_pool(case):
    case.add_node()
    case.limit_pods(1)
    fill_pool(case, cocoonpool(case, "idle"))
    (idle,) = warm_sets(case)
    case.apply(cocoonpool(case, whenEmpty="Wait"))
    case.stack.callback(case.api.call, "DELETE", f"{pools_of(case)}/pool")
    take(case, "one")
    case.await_deleted(idle)


def another_namespace_cannot_empty_a_pool(case):
    """The first set of the other namespace gets the place of its own pool, and the second gets none."""
    case.add_node(VK_NODE_PODS="2")
    fill_pool(case, cocoonpool(case))
    before = case.uids()
    with Case(case.cluster, "greedy") as other:
        other.pool, other.nodes = case.pool, case.nodes
        other.stack.callback(case.api.must, "DELETE", other.sets)
        fill_pool(other, cocoonpool(other))
        user = User(case.cluster, other.namespace)
        for name in ("first", "second"):
            user.api.must("POST", other.sets, cocoonset(name, nodePool=case.pool))
        wait("one of them runs", PATIENCE, lambda: {"first-0", "second-0"} & set(other.boot_ids()), 0.5)
        wait("its pool has stopped giving way", PATIENCE, lambda: warm_sets(other), 0.5)
    expect("the pool's pods", case.uids(), before)


def gave_way_for(case):
    """The sets for which the pools have given way, by their events."""
    events = case.api.get(f"{case.core}/events")["items"]
    return {event["message"].split("CocoonSet ")[1].split()[0] for event in events if event["reason"] == "GaveWay"}


def keeps_its_guest_for_a_set_that_cannot_fit(case, too_much):
    """There is room for one guest of 1 GiB. The large set has waited longer when the pool gives way to the small one."""
    def sized(memory):
        return {"resources": {"limits": {"memory": memory}}}
    fill_pool(case, cocoonpool(case, template={"agent": sized("1Gi")}))
    (warm,) = warm_sets(case)
    case.apply(cocoonset("large", agent=sized(too_much), nodePool=case.pool))
    wait("it waits", PATIENCE, lambda: any(condition["reason"] in ("PodUnschedulable", "ReconcileFailed")
                                           for condition in case.cocoonset("large").get("status", {}).get("conditions", [])))
    case.start(cocoonset("small", agent=sized("1Gi")))
    case.await_deleted(warm)
    expect("the sets that the pool gave way for", wait("the event", PATIENCE, lambda: gave_way_for(case)), {"small"})


def too_large_for_the_hosts(case):
    case.add_node(VK_NODE_PODS="1")
    keeps_its_guest_for_a_set_that_cannot_fit(case, "4Ti")


def too_large_for_the_quota(case):
    case.add_node()
    hard = {"limits.memory": "1Gi"}
    case.apply({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "memory"}, "spec": {"hard": hard}})
    wait("the quota", PATIENCE, lambda: case.api.get(f"{case.core}/resourcequotas/memory")["status"].get("hard"))
    keeps_its_guest_for_a_set_that_cannot_fit(case, "2Gi")


def drain_saves_only_the_claimed(case):
    first = case.add_node()
    fill_pool(case, cocoonpool(case, replicas=3))
    status = take(case, "one")
    wait("the refill", PATIENCE, lambda: len(case.boot_ids()) == 4, 0.5)
    guest = case.boot_ids()[status["podName"]]
    evicted = warm_sets(case)[0]
    case.api.must("POST", f"{case.core}/pods/{evicted}-0/eviction", {"apiVersion": "policy/v1", "kind": "Eviction",
                                                                     "metadata": {"name": f"{evicted}-0"}})
    case.await_deleted(evicted)
    second = case.add_node()
    case.drain(first)
    case.await_running_on(second, status["setName"])
    await_pool(case, "Full", 3)
    expect("the claimed guest", case.boot_ids()[status["podName"]], guest)
    expect("pre-copies and hibernates", (first.calls("snapshot.save"), first.calls("vm.hibernate")), (1, 1))
    expect("Warnings", case.warnings("WarmSetFailed"), [])


def cordoned_host(case):
    first = case.add_node()
    fill_pool(case, cocoonpool(case, whenEmpty="Wait"))
    second = case.add_node()
    case.kubectl("cordon", first.name)
    wait("the unclaimed guest leaves", PATIENCE, lambda: not first.records("vms"))
    pod = take(case, "one")["podName"]
    expect("its host", case.placement()[pod], second.name)


def probe_that_begins_to_fail(case):
    case.add_node()
    probe = {"exec": {"command": ["sh", "-c", "test ! -e /tmp/sick"]}, "periodSeconds": 1, "timeoutSeconds": 10}
    fill_pool(case, cocoonpool(case, whenEmpty="Wait", template={"agent": {"readinessProbe": probe}}))
    (sick,) = warm_sets(case)
    execute(case, f"{sick}-0", "sh", "-c", "touch /tmp/sick")
    await_pool(case, "ProbeFailed", 0)
    expect("the claim has the sick guest", take(case, "one")["setName"] == sick, False)
    expect_in("the Warning", sick, case.await_warning("WarmSetFailed"))


def rotated_secret(case):
    grant_secrets(case)
    case.add_node()
    add_secret(case, "token")
    agents = {"all": {"envFrom": from_secrets("token")},
              "key": {"env": [{"name": "KEY", "valueFrom": {"secretKeyRef": {"name": "token", "key": "KEY"}}}]}}
    for name, agent in agents.items():
        fill_pool(case, cocoonpool(case, name, template={"agent": agent}))
    case.api.merge(f"{case.core}/secrets/token", {"stringData": {"KEY": MARK + "new"}})
    for name in agents:
        status = take(case, name, pool=name)
        expect("it was warm", status["warm"], True)
        expect_file(case, status["podName"], KEY=MARK + "new")


def claim_shows_a_loss(case):
    node = case.add_node()
    fill_pool(case, cocoonpool(case, replicas=0))
    pod = take(case, "one")["podName"]
    case.watch.ignore(case.vm_name(pod))
    node.power_off()
    node.vk.start()
    loss = case.await_loss(pod, "VMStopped")
    expect("the claim's losses", await_claim(case, "one", words="lost memory")["stateLosses"], [loss])


def rolling_update(case):
    def edit(image):
        case.api.merge(f"{pools_of(case)}/pool", {"spec": {"template": {"spec": {"agent": {"image": image}}}}})
    case.add_node()
    fill_pool(case, cocoonpool(case, replicas=3, whenEmpty="Wait", updateStrategy="Rolling"))
    good = set(warm_sets(case))
    edit("registry.example/missing:1")
    await_pool(case, "TemplateFailed", 3)
    expect_in("the claim's set", take(case, "one")["setName"], good)
    edit(TOOLBOX_IMAGE)
    await_pool(case, "Full", 3)
    expect("sets of the first template", good & set(warm_sets(case)), set())


def selector_of_the_scale(case):
    def selected():
        selector = urllib.parse.quote(case.api.get(f"{pools_of(case)}/pool/scale")["status"]["selector"])
        return [pod["metadata"]["name"] for pod in case.api.get(f"{case.core}/pods?labelSelector={selector}")["items"]]
    case.add_node()
    fill_pool(case, cocoonpool(case))
    expect("selected pods", selected(), list(case.pods()))
    take(case, "one")
    user, labels = User(case.cluster, case.namespace), {"labels": {SET + "pool-name": "pool"}}
    user.api.must("POST", case.sets, {**cocoonset(nodePool=case.pool), "metadata": {"name": "demo", **labels}})
    case.await_running()
    refusal(attempt(user, "PATCH", f"{case.core}/pods/demo-0", {"metadata": labels}))
    wait("only the refill is selected", PATIENCE, lambda: selected() == [f"{name}-0" for name in warm_sets(case)] != [])


def template_of_a_deleted_claim(case):
    case.add_node()
    fill_pool(case, cocoonpool(case, replicas=0))
    name = take(case, "builder", env=[{"name": "KEY", "value": "x"}])["setName"]
    take_snapshot(case, "tools", name)
    case.api.must("DELETE", f"{claims_of(case)}/builder")
    case.await_deleted(name)
    fill_pool(case, cocoonpool(case, "tools", replicas=0, template={"fromSnapshot": "tools"}))
    case.await_warning("TemplateHadVariables")


SUITE = Suite([resume_at_a_full_quota, resume_on_full_hosts, claim_beside_another_pool, another_namespace_cannot_empty_a_pool,
               too_large_for_the_hosts, too_large_for_the_quota,
               drain_saves_only_the_claimed, cordoned_host, probe_that_begins_to_fail, rotated_secret, claim_shows_a_loss,
               rolling_update, selector_of_the_scale, template_of_a_deleted_claim], cluster_class=TenantCluster,
              prepare=allow_kubelet_access)

if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(SUITE))
