#!/usr/bin/env python3
"""What users and administrators set and see of the guests' network, with the chart's roles and admission policies.
Prints `N passed, M failed`.

usage: test/integration/test_network_status.py [CASE...]     VARIANT=release|asan"""
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, VM, cocoonset, expect, expect_in, is_ready, run_suite  # noqa: E402
from cluster import enter_namespace, wait  # noqa: E402
from example_manifests import simulated_example  # noqa: E402
from network_lab import INTERNET, LabCluster  # noqa: E402
from network_status import DEFAULT_DENY, await_enforcement, doctor_report  # noqa: E402
from nft_faults import NftFaults  # noqa: E402
from tenants import TenantCluster, User, attempt, refusal  # noqa: E402

EGRESS = {"domains": [{"name": "api.example.com"}]}


class TenantLab(TenantCluster, LabCluster):
    pass


def ready_with_its_annotation(case):
    """A simulated guest's agent often responds before the rules for its address are installed, and so before its first probe."""
    case.add_node()
    case.start(*(cocoonset(f"guest-{number}") for number in range(8)))
    annotated = [pod for name in case.pods() for pod in case.pod_history.versions(name)
                 if pod["metadata"]["annotations"].get(VM + "lifecycle-state") == "ready"]
    expect("Ready of the versions that have the annotation", {is_ready(pod) for pod in annotated}, {True})


def example(case):
    """examples/locked-down.yaml does what its comment says, and no edit of its pod lifts the rules."""
    cluster, name = case.cluster, "locked-down"
    case.add_node(VK_NODE_POOL="default")
    for domain in ("api.example.com", "a.example.org", "other.example.com"):
        cluster.dns.zone[domain] = ["203.0.113.10"]
    client, stranger = (cluster.add_pod(case.namespace, role, {"role": role}) for role in ("client", "stranger"))
    user = User(cluster, case.namespace)
    user.kubectl("apply", "-f", "-", input=simulated_example("locked-down.yaml"))
    case.await_running(name)
    await_enforcement(case, ("True", "Enforced"), name)
    guest, guests, uids = cluster.guest(case.namespace, f"{name}-0"), case.boot_ids(), case.uids()

    expect("the listed names", [guest.fetch("api.example.com"), guest.fetch("a.example.org")], ["hello"] * 2)
    expect("addresses of another name", list(guest.resolve("other.example.com").addresses), [])
    with stranger.listen(443):
        expect("it reaches another public address, and a pod", [guest.reaches(to, 443) for to in (INTERNET, stranger.address)], [False] * 2)
    wait("the client reaches the named port", PATIENCE, lambda: client.reaches(guest.address, 8080))
    expect("another pod reaches it", stranger.reaches(guest.address, 8080), False)

    for place, key in (("annotations", VM + "egress"), ("annotations", VM + "ports"), ("labels", SET + "name")):
        expect_in("refusal", key, refusal(attempt(user, "PATCH", f"{case.core}/pods/{name}-0", {"metadata": {place: {key: None}}})))

    with guest.listen(9090):
        case.edit(name, agent={"ports": [{"name": "http", "containerPort": 9090}]})
        wait("the name stands for the new port", PATIENCE, lambda: client.reaches(guest.address, 9090))
    expect("the client reaches the old port", client.reaches(guest.address, 8080), False)
    expect("pods", case.uids(), uids)
    case.expect_kept(guests)
    expect("Warnings", case.warnings("NetworkPolicyNotEnforced"), [])


def audit(case):
    case.add_node(VK_GUEST_NETWORK="Audit")
    case.start(cocoonset())
    await_enforcement(case, None)
    case.edit(egress=EGRESS)
    await_enforcement(case, ("True", "Enforced"))
    case.edit(egress=None)
    await_enforcement(case, None)
    expect("Warnings", case.warnings("NetworkPolicyNotEnforced"), [])

    case.apply(DEFAULT_DENY)
    await_enforcement(case, ("False", "Audit"))
    await_warning(case, "pod demo-0: ")
    expect_in("doctor", f"the rules of CocoonSet {case.namespace}/demo are not in force", doctor_report(case.cluster))
    case.kubectl("delete", "networkpolicy", "--all")
    await_enforcement(case, None)


def await_warning(case, part):
    wait(f"a Warning with {part!r}", PATIENCE, lambda: any(part in text for text in case.warnings("NetworkPolicyNotEnforced")), 0.2)


def host_without_nft(case):
    """It runs guests that need no rules, and gets no others."""
    faults = NftFaults(case)
    faults.broken.touch()
    node = case.add_node(VK_GUEST_NETWORK="Audit", **faults.variables)
    guests = case.start(cocoonset())
    case.apply(cocoonset("listed", egress=EGRESS))
    case.await_condition("PodUnschedulable", name="listed")
    case.edit(egress=EGRESS)
    await_warning(case, "pod demo-0: ")
    report = doctor_report(case.cluster)
    for part in (f"Node {node.name} cannot isolate its guests", "br_netfilter", f"CocoonSet {case.namespace}/demo"):
        expect_in("doctor", part, report)

    with case.cluster.operator_with(REQUIRE_GUEST_FIREWALL="true"):
        case.apply(cocoonset("plain"))
        case.await_condition("PodUnschedulable", name="plain")
    case.expect_kept(guests)

    expect("exit status of vk-cocoon", node.vk.stop(), 0)
    faults.broken.unlink()
    node.vk.env["VK_GUEST_NETWORK"] = "Enforce"
    node.vk.start()
    case.await_running("plain")
    for name in ("demo", "listed"):
        await_enforcement(case, ("True", "Enforced"), name)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([example, audit, ready_with_its_annotation], alone=[host_without_nft], cluster_class=TenantLab))
