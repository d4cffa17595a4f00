#!/usr/bin/env python3
"""What a guest reaches and admits without any policy, the administrator's exceptions, and the events of denials.
Every machine is a namespace of the test (network_lab.py), also those with private and metadata addresses."""
import functools
import pathlib
import sys

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, cocoonset, run_suite  # noqa: E402
from claims import await_claim, cocoonclaim, cocoonpool, fill_pool  # noqa: E402
from cluster import enter_namespace, wait  # noqa: E402
from network_lab import INTERNET, LabCluster, add_machine  # noqa: E402
from old_releases import OLDEST_SUPPORTED, run_by  # noqa: E402
from scenario import expect  # noqa: E402
from test_network import add_host, expect_no_failed_update, expect_paths, guests, listen, other_namespace, set_policy  # noqa: E402

PRIVATE = ("10.1.2.3", "172.20.0.9", "192.168.5.5", "100.64.0.9")
METADATA = ("169.254.169.254", "100.100.100.200", "168.63.129.16", "192.0.0.192")
PORT, SERVED = 9000, 9001
SERVICE = {"ports": [{"port": 80, "targetPort": SERVED}]}


@functools.cache
def get_company():
    """One machine has all these addresses."""
    others = (*PRIVATE[1:], *METADATA)
    machine = add_machine(PRIVATE[0], *others)
    machine.ip(*(f"address add {address} dev lo" for address in others))
    for port in (53, PORT, SERVED):
        machine.listen(port)
    return machine


class CompanyCluster(LabCluster):
    def start_servers(self):
        super().start_servers()
        get_company()


def serve(case, *machines):
    for machine in machines:
        for port in (PORT, SERVED):
            listen(case, machine, port)


def add_services(host, endpoints):
    """As kube-proxy would, whoever has written the endpoints. Returns each Service's address."""
    addresses = [f"10.96.0.{number}" for number, _ in enumerate(endpoints, 1)]
    rules = "".join(f"ip daddr {address} dnat to {endpoint}; " for address, endpoint in zip(addresses, endpoints, strict=True))
    host.machine.run("nft", "-f", "-", input=f"table ip services {{ chain c {{ type nat hook prerouting priority -100; {rules}}}; }}\n")
    return addresses


def await_event(case, reason, *parts):
    wait(f"{reason} with {parts}", PATIENCE,
         lambda: any(all(part in message for part in parts) for message in case.warnings(reason)), 0.5)


def restart(host, **environment):
    expect("exit status of vk-cocoon", host.vk.stop(), 0)
    host.vk.env.update(environment)
    host.vk.start()


def egress(case):
    host, far_host = add_host(case, COCOON_DNS=PRIVATE[1]), add_host(case)
    case.start(cocoonset(nodeName=host.name))
    other = other_namespace(case)
    (guest,), (stranger,) = guests(case, "demo"), guests(other, "demo")
    own, foreign = (case.cluster.add_pod(tenant.namespace, "server") for tenant in (case, other))
    cluster_dns = case.cluster.add_pod("kube-system", "dns")
    serve(case, own, foreign, cluster_dns, stranger, host.machine, far_host.machine)
    for machine in (cluster_dns, foreign):
        listen(case, machine, 53)
    named_only = [*METADATA, host.address, far_host.address, stranger.address]
    by_range = [*PRIVATE, foreign.address, cluster_dns.address]
    own_service, *services = add_services(host, [own.address, *named_only, *by_range])
    named_only, by_range = named_only + services[:len(named_only)], by_range + services[len(named_only):]

    def paths(addresses, port=PORT):
        return [(guest, address, port) for address in addresses]
    usual = paths([own.address, own_service]) + paths([INTERNET], 80) + paths([PRIVATE[1], cluster_dns.address], 53)
    expect_paths(usual + [(host.machine, address, PORT) for address in named_only + by_range if address not in services],
                 paths([PRIVATE[0], METADATA[1], far_host.address, stranger.address]))
    await_event(case, "OutboundDenied", f"denied TCP to {PRIVATE[0]}:{PORT}", f"add {PRIVATE[0]}:{PORT}", "node.guestNetwork.allow")
    await_event(case, "OutboundDenied", f"{METADATA[1]}:{PORT}", "metadata address")
    await_event(case, "OutboundDenied", f"{far_host.address}:{PORT}", "VM host")
    await_event(case, "OutboundDenied", f"{stranger.address}:{PORT}", f"{case.namespace}=namespace/NAME:{PORT}")
    set_policy(case, egress=[{}])
    expect_paths(usual, paths(named_only + by_range) + paths([PRIVATE[0], foreign.address], 53))

    restart(host, VK_GUEST_ALLOW="0.0.0.0/0")
    expect_paths(usual + paths(by_range), paths(named_only))

    restart(host, VK_GUEST_ALLOW=f"{case.namespace}={METADATA[0]}:{PORT},{case.namespace}=10.0.0.0/15:{PORT},{far_host.address},"
                                 f"{other.namespace}=hosts,{other.namespace}={PRIVATE[2]}")
    wait("the narrower rules", PATIENCE, lambda: not guest.reaches(PRIVATE[2], PORT))
    expect_paths([*paths([METADATA[0], PRIVATE[0], far_host.address]), (stranger, host.address, PORT), (stranger, PRIVATE[2], PORT)],
                 [*paths([host.address, PRIVATE[2]]), *paths([METADATA[0], PRIVATE[0]], SERVED),
                  (stranger, METADATA[0], PORT), (stranger, PRIVATE[0], PORT)])
    set_policy(case, egress=[{"ports": [{"port": 80}]}])
    wait("a policy narrows an exception", PATIENCE, lambda: not guest.reaches(PRIVATE[0], PORT))
    expect_no_failed_update(host, far_host)


def public_cluster_ranges(case):
    """The lab's internet stands for a node, and then for a pod, with a public address."""
    host = add_host(case, VK_GUEST_NODE_CIDRS=f"{INTERNET}/31")
    case.start(cocoonset())
    paths = [(guest, INTERNET, 80) for guest in guests(case, "demo")]
    expect_paths([(host.machine, INTERNET, 80)], paths)
    await_event(case, "OutboundDenied", f"add {INTERNET}:80")
    restart(host, VK_GUEST_NODE_CIDRS="", VK_GUEST_POD_CIDRS=f"{INTERNET}/31", VK_GUEST_ALLOW=f"{INTERNET}:80")
    expect_paths(paths)
    restart(host, VK_GUEST_ALLOW="")
    wait("the pods' range is closed", PATIENCE, lambda: not paths[0][0].reaches(INTERNET, 80))


def ingress(case):
    host, far_host = add_host(case), add_host(case)
    case.start(cocoonset(nodeName=host.name, service=SERVICE), cocoonset("plain", nodeName=far_host.name))
    other = other_namespace(case)
    served, plain, stranger = *guests(case, "demo", "plain"), *guests(other, "demo")
    own, foreign = (case.cluster.add_pod(tenant.namespace, "client") for tenant in (case, other))
    serve(case, served, plain)
    outsiders = (foreign, get_company())
    always = [(host.machine, served.address, PORT)]
    neighbours = [(own, served.address, PORT), (own, plain.address, PORT), (plain, served.address, PORT)]
    to_service = [(client, served.address, SERVED) for client in outsiders]
    to_others = [(client, *target) for client in outsiders for target in ((served.address, PORT), (plain.address, SERVED))]
    strangers = [(stranger, guest.address, port) for guest in (served, plain) for port in (SERVED, PORT)]
    expect_paths(always + neighbours + to_service, to_others + strangers)
    await_event(case, "InboundDenied", f"denied TCP from {foreign.address} to port {PORT}", "NetworkPolicy", "all other clients", "spec.service")

    def allow(node):
        restart(node, VK_GUEST_ALLOW=f"{other.namespace}=namespace/{case.namespace}")
    allow(host)
    expect_paths(strangers[:1], strangers[1:])
    await_event(case, "InboundDenied", f"from {stranger.address}", f"NAME=namespace/{case.namespace}:{PORT}")
    allow(far_host)
    set_policy(case, ingress=[{"from": [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": other.namespace}}}]}])
    expect_paths(always + strangers + to_others[:2], neighbours + to_others[2:] + to_service[1:])
    await_event(case, "InboundDenied", f"from {own.address}", "add an ingress rule")
    serve(case, stranger)
    expect_paths([(foreign, stranger.address, PORT)], [(served, stranger.address, PORT)])
    expect_no_failed_update(host, far_host)


def pools(case):
    host = add_host(case)
    fill_pool(case, cocoonpool(case))
    (guest,), pod = guests(case, *case.set_history.latest), case.cluster.add_pod(case.namespace, "client")
    serve(case, guest, pod)
    opened, closed = [(host.machine, guest.address, PORT), (guest, pod.address, PORT)], [(pod, guest.address, PORT)]
    expect_paths(opened, closed)
    case.apply(cocoonclaim("one"))
    await_claim(case, "one")
    expect_paths(opened, closed)
    await_event(case, "InboundDenied", pod.address, "spec.denyIngress")
    set_policy(case, ingress=[{"from": [{"podSelector": {}}]}])
    expect_paths(closed)


def a_warm_guest_of_the_last_release(case):
    with run_by(case, add_host(case), OLDEST_SUPPORTED):
        fill_pool(case, cocoonpool(case))
        (name,), pod = case.set_history.latest, case.cluster.add_pod(case.namespace, "client")
        (guest,), before = guests(case, name), case.boot_ids()
        serve(case, guest)
        expect("the warm guest is open", pod.reaches(guest.address, PORT), False)
    expect("it is open after the upgrade", pod.reaches(guest.address, PORT), False)
    case.apply(cocoonclaim("one"))
    await_claim(case, "one")
    expect("the claim has that guest", (case.cocoonset(name)["spec"].get("denyIngress"), case.boot_ids()[f"{name}-0"]), (True, before[f"{name}-0"]))


def a_pool_with_a_service(case):
    """A set without the field has the same port on the same host, and must not share the claimed guest's rules."""
    add_host(case)
    pool = cocoonpool(case)
    pool["spec"]["template"]["spec"]["service"] = SERVICE
    fill_pool(case, pool)
    (guest,), pod = guests(case, *case.set_history.latest), case.cluster.add_pod(case.namespace, "client")
    case.start(cocoonset(service=SERVICE))
    (plain,) = guests(case, "demo")
    serve(case, guest, plain)
    case.apply(cocoonclaim("one"))
    await_claim(case, "one")
    expect_paths([(pod, guest.address, SERVED), (plain, guest.address, SERVED), (pod, plain.address, PORT), (guest, plain.address, PORT)],
                 [(pod, guest.address, PORT), (plain, guest.address, PORT)])
    await_event(case, "InboundDenied", pod.address, "spec.service.exclusive")


def a_scan_is_bounded(case):
    """In Audit, where the events come before any denial. Another guest's event is not crowded out."""
    host = add_host(case, VK_GUEST_NETWORK="Audit")
    case.start(cocoonset())
    other = other_namespace(case)
    (guest,), (quiet,) = guests(case, "demo"), guests(other, "demo")
    with guest.socket_for(PRIVATE[0], "UDP") as scanner:
        for port in range(1000, 4000):
            scanner.sendto(b"x", (PRIVATE[0], port))
    expect_paths([(quiet, PRIVATE[0], PORT)])
    noted = host.machine.run("nft", "list", "set", "inet", "cocoon", "audited_outbound").count(guest.address + " ")
    expect(f"the kernel has noted few of the 3000 flows: {noted}", noted <= 20, True)
    await_event(other, "OutboundDenied", f"Enforce would deny TCP to {PRIVATE[0]}:{PORT}")
    await_event(case, "OutboundDenied", f"Enforce would deny UDP to {PRIVATE[0]}:")
    expect("the scanner has at most ten events", len(case.warnings("OutboundDenied")) <= 10, True)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([egress, public_cluster_ranges, ingress, pools, a_pool_with_a_service, a_scan_is_bounded],
                       [a_warm_guest_of_the_last_release], cluster_class=CompanyCluster, on_request=[a_warm_guest_of_the_last_release]))
