#!/usr/bin/env python3
"""Wake on a connection under enforced NetworkPolicies and the baseline, with the chart's flags and rights for the
activator. Words on the command line choose cases. Prints `N passed, M failed`."""
import pathlib
import socket
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from activators import POLICY_FLAGS, SYSTEM, ActivatorCluster, read_boot_id  # noqa: E402
from case_runner import Skipped  # noqa: E402
from cases import PATIENCE, Case, cocoonset, expect_in, run_suite  # noqa: E402
from cluster import enter_namespace, wait  # noqa: E402
from network_lab import LabCluster, add_machine  # noqa: E402
from scenario import expect  # noqa: E402
from test_activator import IDLE, expect_reset, holding_port, served, stay_awake, wake_requests  # noqa: E402

GUESTS = "10.88.0.0/16"
ALLOWED = "visitor=namespace/shared:8080"
TRUSTED, WEB = {"trusted": "yes"}, {"app": "web"}


class EnforcingCluster(LabCluster, ActivatorCluster):
    chart_values = ("node.guestNetwork.mode=Enforce", f"node.guestNetwork.cidrs={{{GUESTS}}}", f"node.guestNetwork.allow={{{ALLOWED}}}")

    def add_node(self, **environment):
        host = super().add_node(VK_ACTIVATOR_NAMESPACE=SYSTEM, VK_GUEST_CIDRS=GUESTS, **environment)
        # The activator runs on the router, and must connect from its pod's address.
        subprocess.run(["ip", "route", "replace", f"{host.subnet}.0/24", "via", host.address, "src", self.activators[0].address], check=True)
        return host


def policy(name, labels, **rules):
    return {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": name},
            "spec": {"podSelector": {"matchLabels": labels}, "policyTypes": [direction.title() for direction in rules], **rules}}


def expect_denied(what, client, activator, port):
    before = activator.count("denied")
    try:
        expect_reset(what, client.connect(activator.address, port, timeout=PATIENCE))
    except ConnectionResetError:
        pass  # the reset came before connect() returned
    expect(f"denials counted for {what}", activator.count("denied"), before + 1)


def boot_id_through(client, activator, port):
    connection = client.connect(activator.address, port, timeout=PATIENCE)
    connection.sendall(b"GET /state HTTP/1.0\r\n\r\n")
    return read_boot_id(connection)


def only_allowed_clients_wake(case):
    cluster, activator = case.cluster, case.cluster.activators[0]
    case.add_node()
    other = case.stack.enter_context(Case(cluster, "other"))
    other.apply(cocoonset(nodePool=case.pool, podMetadata={"labels": TRUSTED}))
    trusted = cluster.add_pod(other.namespace, "trusted", TRUSTED)
    denied = {"a pod that no ingress rule selects": cluster.add_pod(case.namespace, "stranger"),
              "a pod without egress": cluster.add_pod(case.namespace, "confined", {**TRUSTED, "app": "confined"}),
              "a guest whose pod is not known": add_machine("10.88.200.1"),
              "the internet": cluster.internet}
    peers = [{"namespaceSelector": {}, "podSelector": {"matchLabels": TRUSTED}}, {"ipBlock": {"cidr": GUESTS}}]
    case.apply(policy("web", WEB, ingress=[{"from": peers, "ports": [{"port": "http"}, {"port": 7}]}]),
               policy("confined", {"app": "confined"}, egress=[]),
               policy("client", {"app": "client"}, egress=[{"to": [{"podSelector": {"matchLabels": WEB}}], "ports": [{"port": "http"}]}]))
    guests = case.start(served(ports=[{"name": "http", "port": 80, "targetPort": 8080}, {"name": "echo", "port": 7}], idle=IDLE,
                               hibernatePolicy="release", podMetadata={"labels": WEB},
                               agent={"ports": [{"name": "http", "containerPort": 8080}]}),
                        cocoonset("client", podMetadata={"labels": {"app": "client"}}))
    other.await_running()
    client, http = cluster.guest(case.namespace, "client-0"), holding_port(case)
    echo = case.await_phase("Suspended")["status"]["service"]["ports"][1]["holdingPort"]
    wait("the pod is released", PATIENCE, lambda: not case.pods("demo"))

    for what, machine in denied.items():
        expect_denied(what, machine, activator, http)
    expect("a guest of another namespace connects", cluster.guest(other.namespace).reaches(activator.address, http), False)
    expect("a guest connects to a port that its egress rule lacks", client.reaches(activator.address, echo), False)
    expect("connections that came as far as the activator", activator.count("denied"), len(denied))
    expect("wake requests by denied clients", wake_requests(case), set())

    expect("the guest behind the activator", boot_id_through(client, activator, http), guests["demo-0"])
    stay_awake(case)
    case.await_running()
    for what, machine in denied.items():
        expect_denied(what, machine, activator, http)

    with cluster.guest(case.namespace).listen(7), trusted.connect(activator.address, echo, timeout=PATIENCE) as connection:
        connection.sendall(b"x")
        expect("the echo", connection.recv(1), b"x")
        case.apply(policy("web", WEB, ingress=[{"from": peers[1:]}]))
        expect_reset("an open connection that the changed policy denies", connection)
    expect("the guest for a client that is still allowed", boot_id_through(client, activator, http), guests["demo-0"])
    case.expect_kept(guests)


def denied_ingress_wakes_nothing(case):
    """The set has no pod, so the activator alone enforces spec.denyIngress."""
    activator, client = case.cluster.activators[0], case.cluster.add_pod(case.namespace, "client")
    case.add_node()
    guests = case.start(served(idle=IDLE, hibernatePolicy="release", denyIngress=True, podMetadata={"labels": WEB}))
    port = holding_port(case)
    case.await_phase("Suspended")
    wait("the pod is released", PATIENCE, lambda: not case.pods("demo"))
    expect_denied("a pod of the namespace", client, activator, port)
    expect("wake requests", wake_requests(case), set())
    case.apply(policy("web", WEB, ingress=[{}]))
    wait("a policy admits that pod", PATIENCE, lambda: boot_id_through(client, activator, port) == guests["demo-0"], 0.5)


def an_allowed_namespace(case):
    """Its guest wakes the set, but only through the port that the administrator has named."""
    activator = case.cluster.activators[0]
    case.add_node(VK_GUEST_ALLOW=ALLOWED)
    shared, visitor = (case.stack.enter_context(Case(case.cluster, name)) for name in ("shared", "visitor"))
    shared.pool, shared.nodes = visitor.pool, visitor.nodes = case.pool, case.nodes
    guests = shared.start(served(ports=[{"port": 80, "targetPort": 8080}, {"port": 7}], idle=IDLE))
    visitor.start(cocoonset())
    case.start(cocoonset())
    allowed, stranger = (case.cluster.guest(tenant.namespace) for tenant in (visitor, case))
    http, echo = (port["holdingPort"] for port in shared.await_phase("Suspended")["status"]["service"]["ports"])
    expect("another port, and another namespace", (allowed.reaches(activator.address, echo), stranger.reaches(activator.address, http)),
           (False, False))
    expect_in("the event", "it is the activator", case.await_warning("OutboundDenied"))
    expect("wake requests", wake_requests(shared), set())
    expect("the guest behind the activator", boot_id_through(allowed, activator, http), guests["demo-0"])


def masqueraded_guests(case):
    """On a host that was prepared by hand. No host has seen the pod of the new activator, which is in an allowed range."""
    if pathlib.Path("/proc/self/uid_map").read_text().split()[2] == "1":
        raise Skipped("only root can be sure to mark packets")
    cluster, known = case.cluster, case.cluster.activators[1]
    host = case.add_node(VK_GUEST_ALLOW="10.0.0.0/8")
    other = case.stack.enter_context(Case(cluster, "masqueraded_other"))
    other.apply(cocoonset(nodePool=case.pool))
    guests = case.start(served(idle=IDLE), cocoonset("client"))
    other.await_running()
    host.machine.run("iptables", "-t", "nat", "-A", "POSTROUTING", "-s", GUESTS, "!", "-d", GUESTS, "-j", "MASQUERADE")
    new = cluster.add_activator(*(flag for flag in map(str, known.argv) if flag.startswith(POLICY_FLAGS)))
    http = holding_port(case)
    case.await_phase("Suspended")
    new.await_port(http)
    foreign = cluster.guest(other.namespace)
    expect_denied("a guest of another namespace", foreign, new, http)
    for denials, mtu in enumerate((1400, 68), 2):  # with 68, the SYN's window is in its second fragment
        foreign.ip(f"route replace {new.address} via {host.subnet}.1 mtu lock {mtu}")
        with foreign.socket() as connection:
            connection.settimeout(PATIENCE)
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_WINDOW_CLAMP, 4000)
            connection.setsockopt(socket.IPPROTO_IP, socket.IP_OPTIONS, b"\1" * 40)  # no-ops, as many as fit
            connection.connect_ex((new.address, http))
            wait(f"a SYN with IP options and its own window is denied, at the MTU {mtu}", PATIENCE,
                 lambda denials=denials: new.count("denied") == denials)
    expect("wake requests", wake_requests(case), set())
    expect("the guest for its own namespace, and for the host itself",
           [boot_id_through(cluster.guest(case.namespace, "client-0"), known, http),
            boot_id_through(host.machine, new, http)], [guests["demo-0"]] * 2)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([only_allowed_clients_wake, masqueraded_guests], [denied_ingress_wakes_nothing, an_allowed_namespace], cluster_class=EnforcingCluster))
