#!/usr/bin/env python3
"""Guests, pods and Services across two VM hosts and a node for pods, with the real kube-proxy (tunnel_lab.py)."""
import base64
import concurrent.futures
import contextlib
import pathlib
import signal
import socket
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, Case, cocoonset, run_suite  # noqa: E402
from cluster import enter_namespace, wait  # noqa: E402
from lab_machine import mac_bytes, udp_packet  # noqa: E402
from network_lab import INTERNET, add_machine  # noqa: E402
from scenario import expect  # noqa: E402
from tunnel_lab import TABLE, LabNode, TunnelCluster, download  # noqa: E402

HTTP, ECHO, TUNNEL_PORT = 8080, 7000, 8474


class ThreeNodes(TunnelCluster):
    def start_daemons(self):
        super().start_daemons()
        self.lab = [LabNode(self, number, is_vm_host=number < 3).start() for number in (1, 2, 3)]
        for node in self.lab[:2]:
            node.start_agent(VK_GUEST_ALLOW="10.77.0.0/24")  # the nodes, of which the VM hosts stay closed
        self.lab[2].start_activator()


def start(case, **sets):
    """sets: name=(node, further fields). Returns their guests."""
    case.nodes[:] = case.cluster.nodes
    case.start(*(cocoonset(name, nodePool=node.name, **spec) for name, (node, spec) in sets.items()), stay_awake=True)
    return [case.cluster.guest(case.namespace, f"{name}-0") for name in sets]


def service(case, name):
    return wait(f"Service {name}", PATIENCE, lambda: case.api.get(f"{case.core}/services/{name}"))["spec"]


def await_reach(source, address, port):
    wait(f"{source.address} reaches {address}:{port}", PATIENCE, lambda: source.reaches(address, port))


def reached(paths):
    with concurrent.futures.ThreadPoolExecutor(len(paths)) as pool:
        results = list(pool.map(lambda path: path[0].reaches(*path[1:], timeout=1.5), paths))
    return [(source.address, *target) for (source, *target), result in zip(paths, results, strict=True) if result]


def seen_as(source, listener, address, port=ECHO):
    """The address from which a transfer of several packets arrives."""
    await_reach(source, address, port)
    with source.connect(address, port, timeout=PATIENCE) as connection, connection.makefile("rb") as echo:
        connection.sendall(bytes(20000))
        expect("bytes echoed", len(echo.read(20000)), 20000)
    return listener.received[-1][0]


def boot_id(source, address, seconds, port=80):
    with contextlib.suppress(OSError), source.connect(address, port, timeout=seconds) as connection, connection.makefile("rb") as response:
        connection.sendall(b"GET /state HTTP/1.0\r\n\r\n")
        return (response.read().decode().split() or [None])[-1]
    return None


def policy(case, name, target, **spec):
    case.api.must("POST", f"/apis/networking.k8s.io/v1/namespaces/{case.namespace}/networkpolicies", {
        "metadata": {"name": name}, "spec": {"podSelector": {"matchLabels": {SET + "name": target}}, **spec}})


def peers(key, *values):
    return {"podSelector": {"matchExpressions": [{"key": key, "operator": "In", "values": values}]}}


def policies_hold(case, mode):
    one, two, three = case.cluster.lab
    for node in case.cluster.lab:
        node.start_proxy(mode)
    served = {"service": {"ports": [{"name": "http", "port": 80, "targetPort": HTTP}, {"name": "echo", "port": ECHO}]},
              "idle": {"suspendAfter": "10s"}}
    web, friend, near, stranger = start(case, web=(two, served), friend=(one, {}), near=(two, {}), stranger=(one, {}))
    client, local, other = (node.add_pod(case.namespace, name) for node, name in ((three, "client"), (two, "local"), (three, "other")))
    case.api.must("POST", f"{case.core}/services", {"metadata": {"name": "client"}, "spec": {"selector": {"app": "client"}, "ports": [{"port": ECHO}]}})
    address, pod_service, before = service(case, "web")["clusterIP"], service(case, "client")["clusterIP"], case.boot_ids()["web-0"]
    with web.listen(ECHO) as at_web, client.listen(ECHO) as at_client, local.listen(ECHO) as at_local:
        denied = [(source, target, ECHO) for source in (stranger, other) for target in (web.address, address)]
        denied += [(near, client.address, ECHO), (near, pod_service, ECHO)]
        for path in denied:
            await_reach(*path)
        expect("a node's address", seen_as(three.machine, at_web, address), three.address)
        with Case(case.cluster, f"{mode}_tenant") as tenant:
            foreign, = start(tenant, demo=(one, {}))
            await_reach(foreign, INTERNET, 80)
            expect("what another namespace's guest reaches",
                   reached([(foreign, target, ECHO) for target in (web.address, address, pod_service)]), [])
            tenant.api.must("DELETE", tenant.sets)
        policy(case, "web", "web", ingress=[{"from": [peers(SET + "name", "friend", "near"), peers("app", "client", "local")]}])
        policy(case, "near", "near", policyTypes=["Egress"], egress=[{"to": [peers(SET + "name", "web")]}])
        wait("the denied paths are closed", PATIENCE, lambda: expect("open", reached(denied), []) or True)
        for source in (friend, near, client, local):
            for target in (web.address, address):
                expect(f"the source at {target}", seen_as(source, at_web, target), source.address)
        for source, listener, target in ((friend, at_client, client.address), (friend, at_client, pod_service), (web, at_local, local.address)):
            expect(f"the source at {target}", seen_as(source, listener, target), source.address)
    case.keep_awake(None, "web")
    for waker in (friend, client):
        case.await_phase("Suspended", "web")
        expect("responses to denied clients", [boot_id(source, address, 1.5) for source in (stranger, other)], [None, None])
        expect("the phase after their connections", case.cocoonset("web")["status"]["phase"], "Suspended")
        expect(f"the boot id after a wake by {waker.address}", boot_id(waker, address, 3 * PATIENCE), before)
        case.await_phase("Running", "web")


def iptables(case):
    policies_hold(case, "iptables")


def nftables(case):
    policies_hold(case, "nftables")


def outside(case):
    """Guests reach other machines with their host's address, and those reach guests only through a Service."""
    one, two, three = case.cluster.lab
    for node in case.cluster.lab:
        if not node.proxy:
            node.start_proxy("iptables")
    guest, listed = start(case, demo=(one, {}), listed=(one, {"egress": {}}))
    with case.cluster.internet.listen(ECHO) as far, three.machine.listen(ECHO) as near, two.machine.listen(ECHO):
        expect("the source at the internet and at a node", [seen_as(guest, far, INTERNET), seen_as(guest, near, three.address)], [one.address] * 2)
        gateway = two.subnet().replace("0/22", "1")
        expect("ways into a VM host", reached([(guest, two.address, ECHO), (guest, gateway, ECHO), (three.machine, gateway, ECHO)]), [])
    expect("the response code for a denied name is NXDOMAIN", listed.resolve("denied.example").code, 3)
    case.api.must("POST", f"{case.core}/services", {"metadata": {"name": "public"}, "spec": {
        "type": "NodePort", "selector": {SET + "name": "demo"}, "ports": [{"port": HTTP}]}})
    paths = [(case.cluster.internet, node.address, service(case, "public")["ports"][0]["nodePort"]) for node in case.cluster.lab]
    policy(case, "public", "demo", ingress=[{"ports": [{"port": HTTP}]}])
    for path in paths:
        await_reach(*path)


def forgeries(case):
    """Each sender pretends to be `friend`, the only guest that the victim admits, or a pod of another node."""
    one, two, three = case.cluster.lab
    victim, friend, hostile = start(case, victim=(two, {}), friend=(one, {}), hostile=(one, {}))
    pods = [node.add_pod(case.namespace, f"hostile-{node.number}") for node in case.cluster.lab]
    trusted = one.add_pod(case.namespace, "trusted")
    policy(case, "victim", "victim", ingress=[{"from": [peers(SET + "name", "friend"), peers("app", "trusted")]}])
    key = base64.b64decode(case.api.must("GET", TABLE)["data"]["key"])
    secret_mac = bytes([key[0] & 0xFC | 2, key[1], *(a ^ b for a, b in zip(key[2:6], socket.inet_aton(two.address), strict=True))])

    def tunnel(source, text, mac=secret_mac):
        inner = mac + mac_bytes("02:00:00:00:00:01") + b"\x08\x00" + udp_packet((friend.address, 9), (victim.address, ECHO), text.encode())
        packet = b"\x88\0\0\x20" + key[6:] + b"\0" + inner
        with source.socket(socket.SOCK_DGRAM) as sender:
            sender.sendto(packet, (two.address, TUNNEL_PORT))
        return packet
    with victim.listen(ECHO, "UDP") as listener, contextlib.ExitStack() as stack:
        for node in case.cluster.lab:  # so that only our rules stop a forged source
            node.machine.sysctl("ipv4/conf/all/rp_filter", 0)
            stack.callback(node.machine.sysctl, "ipv4/conf/all/rp_filter", 1)
        wait("the policy", PATIENCE, lambda: not hostile.reaches(victim.address, ECHO, "UDP") and trusted.reaches(victim.address, ECHO, "UDP"))
        listener.received.clear()
        for source in (hostile, *pods, add_machine("10.77.0.99")):
            packet = tunnel(source, f"with the key, from {source.address}")
        for pod in pods:
            pod.send_udp(pod.gateway_mac, (two.address, TUNNEL_PORT), packet, (one.address, 9))
            for claimed in (friend, trusted) if pod is not pods[0] else (friend,):
                pod.send_udp(pod.gateway_mac, (victim.address, ECHO), f"plain, from {pod.address}".encode(), (claimed.address, 9))
        with three.network.held():
            three.nft("delete table ip cocoon_host")
            for mac in (two.machine.link("cocoon-vx")["address"], "ff:ff:ff:ff:ff:ff"):
                tunnel(pods[2], f"to {mac}, from a node without rules", mac_bytes(mac))
            pods[2].send_udp(pods[2].gateway_mac, (victim.address, ECHO), b"plain, from a node without rules", (friend.address, 10))
        tunnel(one.machine, "from root on a node")
        wait("the control packet", PATIENCE, lambda: listener.received)
        time.sleep(0.5)
        expect("what arrived", [data for _, data in listener.received], [b"from root on a node"])
    wait("the rules are back", PATIENCE, lambda: "ip cocoon_host" in three.nft("list tables"), 0.5)


def new_activator(case):
    """A host that has not seen the activator's pod masquerades its guests, and the pod network does so again."""
    one, two, three = case.cluster.lab
    served = {"service": {"ports": [{"port": 80, "targetPort": HTTP}]}, "idle": {"suspendAfter": "1h"}}
    with Case(case.cluster, "new_activator_tenant") as tenant, contextlib.ExitStack() as stack:
        start(case, web=(two, served))
        foreign, = start(tenant, demo=(one, {}))
        port = wait("the holding port", PATIENCE,
                    lambda: case.cocoonset("web")["status"]["service"]["ports"][0]["holdingPort"])
        stack.enter_context(one.network.held())
        activator = three.start_unreported_activator()
        stack.callback(activator.stop)
        three.report_pod(case.namespace, "activator", activator.address)
        three.machine.run("iptables", "-I", "FORWARD", "-d", activator.address, "-j", "ACCEPT")
        wait("the host itself passes", PATIENCE, lambda: boot_id(one.machine, activator.address, 3, port))
        expect("the response to its guest", boot_id(foreign, activator.address, PATIENCE, port), None)
        with one.agent.vk.held():
            one.nft("flush map inet cocoon egress_baseline")
            expect("and without the baseline's rules", boot_id(foreign, activator.address, PATIENCE, port), None)
        tenant.api.must("DELETE", tenant.sets)


def restarts(case):
    one, two, three = case.cluster.lab
    web, = start(case, web=(two, {}))
    pod = three.add_pod(case.namespace, "client")
    await_reach(pod, web.address, HTTP)
    with web.listen(ECHO), pod.connect(web.address, ECHO, timeout=PATIENCE) as connection:
        for step in (lambda node: node.network.kill(signal.SIGKILL), lambda node: node.start()):
            step(two)
            step(three)
            connection.sendall(b"x")
            expect("the echo on an open connection", connection.recv(1), b"x")
    two.machine.ip("link delete cocoon-vx", "rule flush table 8474")
    two.machine.run("iptables", "-F", "FORWARD")
    case.cluster.register("passing", "10.77.0.77", is_vm_host=False)
    await_reach(pod, web.address, HTTP)

    def known():
        return ["10.77.0.77" in one.machine.run(*words) for words in (["ip", "route", "show", "table", "all"], ["ip", "neighbor"], ["bridge", "fdb"])]
    wait("the new node is known", PATIENCE, lambda: all(known()))
    case.api.must("DELETE", "/api/v1/nodes/passing")
    wait("it is forgotten", PATIENCE, lambda: not any(known()))


if __name__ == "__main__":
    download()
    enter_namespace()
    sys.exit(run_suite([], [iptables, outside, nftables, forgeries, restarts, new_activator],
                       cluster_class=ThreeNodes))
