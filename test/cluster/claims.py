"""Pools and claims in the namespace of a Case (cases.py)."""
import types

from cases import PATIENCE, SET, cocoonset, expect_in
from cluster import wait
from scenario import expect

DEFAULT = types.SimpleNamespace(namespace="default", pool="default")  # in place of a Case, for paths and manifests


def pools_of(case):
    return f"/apis/{SET}v1/namespaces/{case.namespace}/cocoonpools"


def claims_of(case):
    return f"/apis/{SET}v1/namespaces/{case.namespace}/cocoonclaims"


def cocoonpool(case, name="pool", template=None, **spec):
    """On the case's nodes. template: arguments of cocoonset()."""
    return {"apiVersion": SET + "v1", "kind": "CocoonPool", "metadata": {"name": name},
            "spec": {"replicas": 1, "template": {"spec": cocoonset(nodePool=case.pool, **(template or {}))["spec"]}, **spec}}


def cocoonclaim(name, pool="pool", **spec):
    return {"apiVersion": SET + "v1", "kind": "CocoonClaim", "metadata": {"name": name}, "spec": {"poolRef": {"name": pool}, **spec}}


def is_claim_ready(claim):
    return any(c["type"] == "Ready" and c["status"] == "True" for c in claim.get("status", {}).get("conditions", []))


def fill_pool(case, pool):
    """The pool is deleted at the end of the case, or it would replace the sets that are deleted then."""
    path = f"{pools_of(case)}/{pool['metadata']['name']}"
    case.api.must("POST", pools_of(case), pool)
    case.stack.callback(case.api.call, "DELETE", path)
    wait("the pool is full", PATIENCE, lambda: case.api.get(path).get("status", {}).get("readyReplicas") == pool["spec"]["replicas"])


def await_pool(case, reason, ready, name="pool"):
    def is_reached():
        pool = case.api.get(f"{pools_of(case)}/{name}")
        status = pool.get("status", {})
        expect(f"the status {status}", (status.get("observedGeneration"), status.get("readyReplicas"), [
            c["reason"] for c in status.get("conditions", [])]), (pool["metadata"]["generation"], ready, [reason]))
        return True
    wait(f"pool {name} is {reason}", PATIENCE, is_reached, 0.3)


def warm_sets(case):
    return [found["metadata"]["name"] for found in case.api.get(case.sets)["items"] if "deletionTimestamp" not in found["metadata"]
            and any(owner["kind"] == "CocoonPool" for owner in found["metadata"].get("ownerReferences", []))]


def await_claim(case, name, reason=None, words=""):
    """Until it is Ready, or not Ready for that reason. Returns its status."""
    def find():
        status = case.api.get(f"{claims_of(case)}/{name}").get("status", {})
        ready = next((c for c in status.get("conditions", []) if c["type"] == "Ready"), {})
        expect(f"the condition {ready}", (ready.get("status"), reason and ready.get("reason")), ("False" if reason else "True", reason))
        expect_in("its message", words, ready["message"])
        return status
    return wait(f"claim {name} is {reason or 'Ready'}", PATIENCE, find)


def take(case, name, **spec):
    """Creates a claim, and returns its status once it is Ready."""
    case.api.must("POST", claims_of(case), cocoonclaim(name, **spec))
    return await_claim(case, name)
