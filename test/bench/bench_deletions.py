"""test/run bench-deletions: from the deletion of ten claims until their VMs are gone, beside 0.7.0. Each build's pool has
that build's default snapshotPolicy."""
import pathlib
import sys
import time
import types

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from bench import in_turns, previous_release, row
from bench_scale import SET_PATH
from cases import PATIENCE, VM, History
from claims import claims_of, cocoonclaim, cocoonpool, is_claim_ready, pools_of
from cluster import enter_namespace, wait
from contenders import ROUNDS, THIS_BUILD, BuildCluster, builds_of, finish, spread_row

CLAIMS, RELEASE = 10, "0.7.0"
PLACE = types.SimpleNamespace(namespace="default", pool="default")


class Deletions:
    def __init__(self, cluster: BuildCluster) -> None:
        self.cluster, self.api, self.rounds = cluster, cluster.api, 0
        self.node, self.claims = cluster.add_node(COCOON_SIM_MEMORY_MIB="1"), History(cluster.api, claims_of(PLACE))
        self.sets = History(cluster.api, SET_PATH)
        pool = cocoonpool(PLACE, replicas=0)
        del pool["spec"]["template"]["spec"]["snapshotPolicy"]
        self.api.must("POST", pools_of(PLACE), pool)

    def measure(self) -> float:
        """The pool has no warm guests, so that no refill runs meanwhile."""
        self.rounds += 1
        names = [f"round{self.rounds}-{number}" for number in range(CLAIMS)]
        for name in names:
            self.api.must("POST", claims_of(PLACE), cocoonclaim(name))
        wait("the claims are ready", 3 * PATIENCE, lambda: all(is_claim_ready(self.claims.latest.get(name, {})) for name in names), 0.1)
        vms = {pod["metadata"]["annotations"][VM + "name"] for pod in self.api.must("GET", "/api/v1/namespaces/default/pods")["items"]}
        assert len(vms) == CLAIMS and vms <= set(self.node.vms())
        begin = time.monotonic()
        for name in names:
            self.api.must("DELETE", f"{claims_of(PLACE)}/{name}")
        wait("the VMs are gone", PATIENCE, lambda: not vms & set(self.node.vms()), 0.01)
        seconds = time.monotonic() - begin
        wait("the sets and claims are gone", 2 * PATIENCE, lambda: not self.sets.latest and not self.claims.latest, 0.1)
        return seconds

    def tags(self) -> int:
        return sum(map(len, self.cluster.tags().values()))


def main() -> None:
    with builds_of((previous_release(RELEASE), THIS_BUILD), Deletions) as both:
        runs: dict[object, list[float]] = {contender: [] for contender in both}
        for contender in both:
            contender.call("measure")  # the garbage collector learns of the CRDs meanwhile
        for contender in in_turns(ROUNDS, both):
            runs[contender].append(contender.call("measure") * 1000)
        before, after = runs.values()
        spread_row(f"{CLAIMS} claims are deleted, until their VMs are gone", after, "ms")
        spread_row(f"  {RELEASE}", before, "ms")
        spread_row("  against that", [new / old for old, new in zip(before, after, strict=True)], "ratio", 1.2)
        row("  tags in the registry", both[1].call("tags"), "", 0)
    finish("bench_deletions")


if __name__ == "__main__":
    previous_release(RELEASE)  # its build may need the machine's network
    enter_namespace()
    main()
