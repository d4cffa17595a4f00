#!/usr/bin/env python3
"""Concurrent claims on a pool of a tenth of their number, while the operator is killed ten times. The API server and the
garbage collector are real, and the nodes are played. CLAIMS=500 is the full size. Words on the command line choose cases."""
import collections
import concurrent.futures
import os
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, VM, expect, run_suite
from claims import DEFAULT, claims_of, cocoonclaim, cocoonpool, is_claim_ready, pools_of
from cluster import enter_namespace, wait
from played_nodes import PODS, PlayedNodes, follow

COUNT, KILLS, CLIENTS = int(os.environ.get("CLAIMS", "50")), 10, 50
LIMIT = PATIENCE + COUNT
CLAIMS, POOLS, SETS = claims_of(DEFAULT), pools_of(DEFAULT), f"/apis/{SET}v1/namespaces/default/cocoonsets"


class Witness:
    """Sees every version of the claims and sets."""

    def __init__(self, api):
        self.sets_of, self.claims_of = collections.defaultdict(set), collections.defaultdict(set)
        self.ready = set()
        follow(api, CLAIMS, self.on_claim)
        follow(api, SETS, self.on_set)

    def on_claim(self, _, claim):
        if uid := claim.get("status", {}).get("setUID"):
            self.sets_of[claim["metadata"]["uid"]].add(uid)
        if is_claim_ready(claim):
            self.ready.add(claim["metadata"]["uid"])

    def on_set(self, _, found):
        for owner in found["metadata"].get("ownerReferences", []):
            if owner["kind"] == "CocoonClaim":
                self.claims_of[found["metadata"]["uid"]].add(owner["uid"])


def kill_amid_hand_overs(cluster, witness):
    """Each operator hands out at least one set while any claim lacks one. Returns how many were not Ready at each kill."""
    waiting = []
    for kill in range(KILLS):
        due = min(max(len(witness.claims_of) + 1, kill * COUNT // (KILLS + 2)), COUNT)
        wait(f"{due} sets are claimed", LIMIT, lambda due=due: len(witness.claims_of) >= due, 0.002)
        expect("the operator runs", cluster.operator.alive(), True)
        cluster.operator.kill()
        waiting.append(COUNT - len(witness.ready))
        cluster.start_operator()
    return waiting


def claim_under_kills(case, when_empty):
    api, cluster, size = case.api, case.cluster, COUNT // 10
    cluster.played = getattr(cluster, "played", None) or PlayedNodes(cluster)
    witness = Witness(api)

    def items(path):
        return api.must("GET", path)["items"]
    api.must("POST", POOLS, cocoonpool(DEFAULT, replicas=size, whenEmpty=when_empty))
    wait("the pool is full", LIMIT, lambda: items(POOLS)[0].get("status", {}).get("readyReplicas") == size)
    with concurrent.futures.ThreadPoolExecutor(CLIENTS) as clients:
        posts = clients.map(lambda number: api.must("POST", CLAIMS, cocoonclaim(f"c{number}")), range(COUNT))
        waiting = kill_amid_hand_overs(cluster, witness)
        uids = {claim["metadata"]["uid"] for claim in posts}
    wait("every claim is Ready", LIMIT, lambda: witness.ready == uids)
    wait("only the claims' sets and a full pool exist", LIMIT, lambda: len(items(SETS)) == COUNT + size, 1)
    claims, pods = items(CLAIMS), cluster.pods()
    for claim in claims:
        uid, status = claim["metadata"]["uid"], claim["status"]
        expect(f"all sets of claim {uid}", witness.sets_of[uid], {pods[status["podName"]]["metadata"]["ownerReferences"][0]["uid"]})
        expect(f"all claims of set {status['setName']}", witness.claims_of[status["setUID"]], {uid})
    guests = {pods[claim["status"]["podName"]]["metadata"]["annotations"][VM + "id"] for claim in claims if is_claim_ready(claim)}
    expect("different guests", len(guests), COUNT)
    print(f"{len(guests)} guests, {sum(claim['status']['warm'] for claim in claims)} of them warm, "
          f"{len(witness.claims_of) - COUNT} surplus sets; claims that were not Ready at each kill: {waiting}", flush=True)
    with concurrent.futures.ThreadPoolExecutor(4) as clients:  # one request for all would time out on a busy machine
        list(clients.map(lambda number: api.must("DELETE", f"{CLAIMS}/c{number}"), range(COUNT)))
    api.must("DELETE", POOLS)
    wait("nothing is left", LIMIT, lambda: not any(items(path + "?limit=1") for path in (CLAIMS, POOLS, SETS, PODS)), 0.5)
    expect("tags", cluster.tags(), {})


def empty_pool_waits(case):
    claim_under_kills(case, "Wait")


def empty_pool_creates(case):
    claim_under_kills(case, "Create")


def prepare(cluster):
    """No controller may remove the pods of the played nodes."""
    cluster.env["KUBE_CONTROLLER_FLAGS"] = "--controllers=garbage-collector-controller,serviceaccount-controller --kube-api-qps=200"


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([], [empty_pool_waits, empty_pool_creates], prepare))
