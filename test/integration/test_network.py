#!/usr/bin/env python3
"""The guests' firewall, with real packets and nftables. Every machine is a namespace of the test (network_lab.py)."""
import concurrent.futures
import contextlib
import json
import pathlib
import re
import socket
import struct
import sys

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, VM, Case, cocoonset, cocoonsnapshot, expect_in, run_suite  # noqa: E402
from claims import await_claim, cocoonclaim, cocoonpool, fill_pool  # noqa: E402
from cluster import enter_namespace, families, log_observed, wait  # noqa: E402
from lab_machine import BROADCAST, Machine, mac_bytes, udp_packet  # noqa: E402
from network_lab import INTERNET, METADATA, LabCluster  # noqa: E402
from nft_faults import BROKEN, NftFaults  # noqa: E402
from scenario import expect  # noqa: E402

KUBELET, PEER = 10250, 12501
FORGED_MAC = "02:00:00:00:99:99"


def add_host(case, **environment):
    return case.add_node(VK_KUBELET_PORT=str(KUBELET), **environment)


def other_namespace(case):
    """With one guest, on the same hosts."""
    other = case.stack.enter_context(Case(case.cluster, case.namespace + "-other"))
    case.stack.callback(case.api.must, "DELETE", other.sets)
    other.pool, other.nodes = case.pool, case.nodes
    other.start(cocoonset(nodeName=case.nodes[0].name))
    return other


def guests(case, *sets):
    return [case.cluster.guest(case.namespace, name + "-0") for name in sets]


def set_policy(case, selector=None, **rules):
    case.apply({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "policy"},
                "spec": {"podSelector": selector or {}, "policyTypes": [name.title() for name in rules], **rules}})


def of_set(name):
    return {"matchLabels": {"cocoonset.cocoonstack.io/name": name}}


def condition(found, kind):
    return next(((c["status"], c["reason"]) for c in found["status"]["conditions"] if c["type"] == kind), None)


def await_enforcement(case, wanted, pod="demo-0"):
    wait(f"{pod} reports {wanted}", PATIENCE,
         lambda: condition(case.pod_history.latest[pod], VM + "NetworkPolicyEnforced") == wanted)


def node_report(case, host):
    node = case.api.must("GET", f"/api/v1/nodes/{host.name}")
    return (*condition(node, "GuestFirewallReady"), node["metadata"]["labels"].get("cocoonstack.io/guest-firewall"))


def denied(case, host, direction, action="drop", pod="demo-0"):
    labels = [f'namespace="{case.namespace}"', f'pod="{pod}"', f'direction="{direction}"', f'action="{action}"']
    metrics = case.cluster.metrics(host)
    log_observed(f"metric node {family}" for family in families(metrics))  # this series goes with its pod
    return sum(float(line.split()[-1]) for line in metrics.splitlines()
               if line.startswith("cocoon_vk_guest_denied_packets_total") and all(label in line for label in labels))


def expect_paths(opened=(), closed=()):
    """A path is (machine, address, port)."""
    for source, *target in opened:
        wait(f"{source.address} reaches {target}", PATIENCE, lambda source=source, target=target: source.reaches(*target))
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        reached = pool.map(lambda path: path[0].reaches(*path[1:]), closed)
    expect("paths that should be closed", [(path[0].address, *path[1:]) for path, is_open in zip(closed, reached, strict=True) if is_open], [])


def expect_no_failed_update(*hosts):
    for host in hosts:
        expect("rejected transactions", re.findall(".*(?:nftables refused|encode nftables|send to nftables).*", host.vk.log.read_text()), [])


def listen(case, machine, port, protocol="TCP", address=""):
    return case.stack.enter_context(machine.listen(port, protocol, address))


def arrives(sender, receiver):
    sender.send(b"data")
    receiver.settimeout(0.3)
    with contextlib.suppress(TimeoutError):
        return receiver.recv(4) == b"data"
    return False


def program(case, name, script):
    path = case.cluster.dir / f"{case.namespace}-{name}"
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)
    return str(path)


def add_ipv6(machine, address, device="eth0"):
    machine.ip(f"address add {address}/64 dev {device} nodad")


def ipv6_of(machine, prefix="fd77::"):
    """The address that derives from its MAC."""
    mac = mac_bytes(machine.mac)
    return socket.inet_ntop(socket.AF_INET6, socket.inet_pton(socket.AF_INET6, prefix)[:8]
                            + bytes([mac[0] ^ 2]) + mac[1:3] + b"\xff\xfe" + mac[3:])


def plug(host, machine):
    """Puts a machine that is no guest on the guests' bridge."""
    host.machine.ip(f"link add p{machine.pid} type veth peer name eth0 netns {machine.pid}",
                    f"link set p{machine.pid} master {host.bridge} up")
    machine.ip(f"address add {machine.address}/24 dev eth0", "link set eth0 up", f"route add default via {host.gateway}")


def forgery(case):
    """In Audit mode, and without a policy."""
    host = add_host(case, VK_GUEST_NETWORK="Audit")
    case.start(cocoonset(), cocoonset("victim"))
    guest, victim = guests(case, "demo", "victim")
    at_host, at_victim = listen(case, host.machine, 7000, "UDP"), listen(case, victim, 7000, "UDP")
    for mac, address, listener in ((host.gateway_mac, host.gateway, at_host), (victim.mac, victim.address, at_victim)):
        guest.send_udp(mac, (address, 7000), b"address", source=(f"{host.subnet}.200", 1))
        guest.send_udp(mac, (address, 7000), b"mac", from_mac=FORGED_MAC)
        guest.send_udp("01:80:c2:00:00:0e", (address, 7000), b"link-local", source=(f"{host.subnet}.200", 1), from_mac=FORGED_MAC)
        guest.send_frame(mac, 0x8100, struct.pack("!HH", 0, 0x0800) + udp_packet((guest.address, 1), (address, 7000), b"vlan"))
        guest.send_udp(mac, (address, 7000), b"honest")
        wait("the honest datagram", PATIENCE, lambda listener=listener: (guest.address, b"honest") in listener.received)
        expect(f"datagrams at {address}", listener.received, [(guest.address, b"honest")])
    with victim.socket(socket.SOCK_RAW, protocol=socket.IPPROTO_TCP) as capture:  # TCP has a shorter way through the rules
        capture.settimeout(PATIENCE)
        syn = struct.pack("!4xBB6x", 5 << 4, 2)  # what follows the first eight bytes of a header
        for source in (f"{host.subnet}.200", guest.address):
            guest.send_frame(victim.mac, 0x0800, udp_packet((source, 1), (victim.address, 7000), syn, socket.IPPROTO_TCP))
        senders = (sender for data, (sender, _) in iter(lambda: capture.recvfrom(100), None) if data.endswith(syn))
        expect("the sender of the first segment", next(senders), guest.address)

    expect("the bridge has learned the forged MAC", FORGED_MAC in host.machine.run("bridge", "fdb", "show"), False)
    guest.claim_address(victim.address)
    expect_in("the host's ARP entry", victim.mac, host.machine.run("ip", "neigh", "show", victim.address))
    server, client = listen(case, host.machine, 67, "UDP"), listen(case, victim, 68, "UDP")
    guest.send_dhcp(victim.mac, is_offer=True)
    guest.send_dhcp(victim.mac)
    guest.send_dhcp(guest.mac)
    wait("a DHCP request", PATIENCE, lambda: server.received)
    expect("DHCP requests and offers", ([data[28:34].hex(":") for _, data in server.received], client.received), ([guest.mac], []))
    wait("forged packets are counted", PATIENCE, lambda: denied(case, host, "egress") >= 9)
    expect("the victim's count", denied(case, host, "egress", pod="victim-0"), 0)


def ipv6_forgery(case):
    """In Audit, where guests have IPv6. Frames are captured at the victim's interface, so they need no checksum."""
    def packet(source, kind=None, target="::"):
        source, everyone, target = (socket.inet_pton(socket.AF_INET6, address) for address in (source, "ff02::1", target))
        body = (struct.pack("!B7x", kind) if kind else struct.pack("!4H", 1, 7000, 24, 0)) + target
        return struct.pack("!IHBB", 6 << 28, len(body), socket.IPPROTO_ICMPV6 if kind else socket.IPPROTO_UDP, 255) + source + everyone + body

    solicit, advertise = 135, 136
    host = add_host(case, VK_GUEST_NETWORK="Audit")
    case.start(cocoonset())
    (guest,), victim = guests(case, "demo"), Machine.create(f"{host.subnet}.201")
    plug(host, victim)
    expect_paths([(victim, INTERNET, 80)])
    own = ipv6_of(guest)
    forged, static, honest = ([packet(address), packet(own, advertise, address), packet("::", solicit, address)]
                              for address in (ipv6_of(victim), "fd77::1", own))
    forged += [packet("::"), packet(ipv6_of(victim, "fe80::"))]
    honest += [packet(own, solicit, "fd77::1"), packet(ipv6_of(guest, "fe80::"))]
    sent, arrived = forged + static + honest, set()
    with victim.socket(socket.SOCK_DGRAM, socket.AF_PACKET, socket.htons(0x86DD)) as capture:
        capture.settimeout(PATIENCE)
        for each in sent:
            guest.send_frame(victim.mac, 0x86DD, each)
        while not arrived.issuperset(honest):
            arrived.add(capture.recv(2000))
    expect("packets that arrived", [each for each in sent if each in arrived], static + honest)
    expect_no_failed_update(host)


def audit_and_fixed_rules(case):
    host = add_host(case, VK_GUEST_NETWORK="Audit", VK_GUEST_ALLOW=f"{METADATA}:443")
    other = add_host(case, VK_GUEST_NETWORK="Audit", VK_NODE_POOL="empty")
    case.start(cocoonset())
    (guest,), pod = guests(case, "demo"), case.cluster.add_pod(case.namespace, "client")
    expect("the Node", node_report(case, host), ("True", "Audit", "true"))
    add_ipv6(guest, "fd77::2")
    add_ipv6(host.machine, "fd77::1", host.bridge)
    for machine in (guest, host.machine, other.machine):
        listen(case, machine, 9080, address="::")
    agents = [(address, port) for address in (host.address, host.gateway, other.address, other.gateway, "fd77::1") for port in (KUBELET, PEER)]
    agents += [(host.gateway, host.metrics_port)]
    usual = [(guest, host.gateway, 9080), (guest, other.gateway, 9080), (guest, "fd77::1", 9080), (guest, INTERNET, 80),
             (guest, METADATA, 443), (pod, guest.address, 9080), (pod, host.address, KUBELET), (pod, METADATA, 80)]
    expect_paths(usual, [(guest, *target) for target in [*agents, (METADATA, 80)]])

    set_policy(case, ingress=[], egress=[])
    await_enforcement(case, ("False", "Audit"))
    expect_paths(usual)
    expect("audited packets", [denied(case, host, direction, "audit") > 0 for direction in ("ingress", "egress")], [True, True])

    for node in (host, other):
        expect("exit status of vk-cocoon", node.vk.stop(), 0)
        node.vk.env["VK_GUEST_NETWORK"] = "Off"
        node.vk.start()
    wait("the Node says Off", PATIENCE, lambda: node_report(case, host) == ("False", "Off", None))
    expect("tables", host.machine.run("nft", "list", "tables"), "")
    expect_paths([(guest, *target) for target in [*agents, (METADATA, 80)]])
    await_enforcement(case, None)
    expect_no_failed_update(host, other)


def policies(case):
    host, far_host = add_host(case, VK_GUEST_ALLOW="hosts:9080"), add_host(case)
    case.start(cocoonset(nodeName=host.name), cocoonset("near", nodeName=host.name), cocoonset("far", nodeName=far_host.name))
    guest, near, far, stranger = *guests(case, "demo", "near", "far"), *guests(other_namespace(case), "demo")
    pod = case.cluster.add_pod(case.namespace, "client", {"role": "client"})
    for machine, port in ((guest, 80), (guest, 81), (near, 80), (host.machine, 9080)):
        listen(case, machine, port, address="::")
    add_ipv6(guest, ipv6_of(guest))
    add_ipv6(stranger, ipv6_of(stranger))
    inward = [(client, guest.address, 80) for client in (near, far, pod)]
    strangers = [(stranger, guest.address, 80), (stranger, ipv6_of(guest), 80)]
    others = [(near, guest.address, 81), *strangers]
    expect_paths(inward + others[:1], strangers)

    set_policy(case, of_set("demo"), ingress=[])
    await_enforcement(case, ("True", "Enforced"))
    datagrams = listen(case, guest, 7000, "UDP")
    stranger.send_udp(BROADCAST, ("255.255.255.255", 7000), b"broadcast")
    expect_paths([(host.machine, guest.address, 80), (guest, near.address, 80)], inward + others)
    expect("broadcasts, and drops", (datagrams.received, denied(case, host, "ingress") >= 5), ([], True))

    set_policy(case, of_set("demo"), ingress=[{"from": [{"podSelector": {}}], "ports": [{"port": 70, "endPort": 80}]}],
               egress=[{"to": [{"ipBlock": {"cidr": "0.0.0.0/0", "except": [near.address + "/32"]}}]}])
    outward = [(guest, INTERNET, 80), (guest, host.gateway, 9080)]
    expect_paths(inward + outward, [*others, (guest, near.address, 80), (guest, METADATA, 80), (guest, far_host.address, PEER)])

    with guest.entered():
        server = socket.create_server(("", 70))
    with server, pod.connect(guest.address, 70) as client, server.accept()[0] as accepted:
        expect("an open connection", (arrives(client, accepted), arrives(accepted, client)), (True, True))
        set_policy(case, of_set("demo"), ingress=[{"from": [{"podSelector": {"matchLabels": {"friend": "yes"}}}]}], egress=[])
        wait("the new policy", PATIENCE, lambda: not guest.reaches(INTERNET, 80))
        expect("that connection, now denied", (arrives(client, accepted), arrives(accepted, client)), (False, False))
    case.kubectl("label", "pod", "near-0", "friend=yes")
    expect_paths(inward[:1], inward[1:] + outward + [(guest, host.gateway, KUBELET)])

    set_policy(case, of_set("demo"), ingress=[{"ports": [{"port": port} for port in range(80, 3000, 2)]}])
    case.await_warning("NetworkPolicyInvalid")
    expect_paths(outward, inward)
    expect_no_failed_update(host, far_host)
    host.machine.run("nft", "flush", "ruleset")
    wait("the rules are installed again", PATIENCE, lambda: guest.reaches(INTERNET, 80))
    expect_paths(closed=inward)
    case.kubectl("delete", "networkpolicy", "policy")
    await_enforcement(case, None)
    expect_paths(inward + others[:1], strangers)


def around_the_forward_hook(case):
    """Imitates IPVS, which sends others' packets through the output hook, and an eBPF redirect to the bridge."""
    host = add_host(case)
    case.start(cocoonset())
    guest, stranger = *guests(case, "demo"), *guests(other_namespace(case), "demo")
    friend, pod = (case.cluster.add_pod(case.namespace, name, {"role": name}) for name in ("friend", "other"))
    peers = [{"podSelector": {"matchLabels": {"role": "friend"}}}, {"ipBlock": {"cidr": "10.88.0.0/16"}}]
    set_policy(case, of_set("demo"), ingress=[{"from": peers}], egress=[{"to": peers}])
    await_enforcement(case, ("True", "Enforced"))
    listeners = {machine: listen(case, machine, 7000, "UDP") for machine in (guest, stranger, friend, pod)}
    expect_paths([(friend, guest.address, 7000, "UDP"), (host.machine, guest.address, 7000, "UDP")])

    with host.machine.socket(socket.SOCK_RAW, protocol=socket.IPPROTO_RAW) as output:
        for source, target in ((pod, guest), (stranger, guest), (guest, pod), (guest, stranger), (friend, guest), (guest, friend)):
            with contextlib.suppress(PermissionError):
                output.sendto(udp_packet((source.address, 1), (target.address, 7000), b"relayed"), (target.address, 0))
    wait("only the allowed packets are relayed", PATIENCE, lambda: [
        (source, machine) for machine, listener in listeners.items() for source, data in listener.received if data == b"relayed"
    ] == [(friend.address, guest), (guest.address, friend)])

    def node_conditions():
        return str(case.api.must("GET", f"/api/v1/nodes/{host.name}")["status"]["conditions"])
    expect("a report without a cause", "bypassed" in node_conditions(), False)
    host.machine.run("nft", "-f", "-", input="table netdev shortcut { chain pods { type filter hook ingress device eth0 priority 0; "
                     f"ip saddr {pod.address} fwd ip to {guest.address} device {host.bridge}; }}; }}")
    with pod.connect(guest.address, 7000, "UDP") as sender:
        sender.setsockopt(socket.SOL_SOCKET, socket.SO_PRIORITY, 0x7cc00050)  # the stamp of a packet that has been checked
        sender.send(b"redirected")
    wait("the Node names the setting", PATIENCE, lambda: "bpf.hostLegacyRouting=true" in node_conditions(), 0.5)
    expect("the redirected packet arrived", (pod.address, b"redirected") in listeners[guest].received, False)
    expect("the Node", node_report(case, host), ("True", "Enforce", "true"))
    expect_no_failed_update(host)


def baseline(case):
    settings = {"VK_GUEST_ALLOW": "hosts:9081,10.77.0.0/16"}
    host, far_host = add_host(case, **settings), add_host(case, **settings)
    case.start(cocoonset(nodeName=host.name), cocoonset("far", nodeName=far_host.name))
    other = other_namespace(case)
    guest, far, stranger = *guests(case, "demo", "far"), *guests(other, "demo")
    pod = case.cluster.add_pod(other.namespace, "client")
    for namespace in (case, other):
        set_policy(namespace, ingress=[{}], egress=[{}])
        await_enforcement(namespace, ("True", "Enforced"))
    listeners = {machine: listen(case, machine, 9080) for machine in (guest, far, stranger, host.machine, far_host.machine)}
    listen(case, host.machine, 9081)
    expect_paths([(guest, far.address, 9080), (far, guest.address, 9080), (pod, guest.address, 9080), (guest, INTERNET, 80),
                  (guest, host.address, 9081), (far, host.address, 9081), (pod, host.address, 9080)],
                 [(stranger, guest.address, 9080), (stranger, far.address, 9080), (far, stranger.address, 9080),
                  *((guest, address, 9080) for address in (host.address, host.gateway, far_host.address, far_host.gateway))])

    # A host without the API server still takes a reused address for its own tenant's. The other host stops the traffic.
    api_port = int((case.cluster.dir / "kube/apiserver.port").read_text())
    host.machine.run("nft", "-f", "-", input="table ip outage { chain api { type filter hook input priority 0; "
                                             f"tcp sport {api_port} drop; }}; }}\n")
    case.stack.callback(host.machine.run, "nft", "delete", "table", "ip", "outage")
    listeners[far].close()
    case.delete(name="far")
    wait("the lease is released", PATIENCE, lambda: not far_host.leases())
    other.start(cocoonset("heir", nodeName=far_host.name))
    (heir,) = guests(other, "heir")
    listen(case, heir, 9080)
    expect("the address", heir.address, far.address)
    expect_paths([(pod, heir.address, 9080), (pod, guest.address, 9080), (heir, INTERNET, 80)],
                 [(heir, guest.address, 9080), (guest, heir.address, 9080), (heir, stranger.address, 9080)])
    expect_no_failed_update(host, far_host)


def await_sending(host):
    """Until every port of the host has received 20 more frames."""
    def counts():
        links = json.loads(host.machine.run("ip", "-s", "-j", "link", "show", "master", host.bridge))
        return {link["ifindex"]: link["stats64"]["rx"]["packets"] for link in links if link}
    before = wait("a port", PATIENCE, counts)
    wait("frames from the guests", PATIENCE, lambda: all(count >= before.get(port, 0) + 20 for port, count in counts().items()))


def holding_cli(case, name="cocoon"):
    """Once a guest runs, this CLI creates the file `held` and does not end while the file `hold` exists."""
    hold, held = (case.cluster.dir / f"{case.namespace}-{name}-{word}" for word in ("hold", "held"))
    cli = program(case, name, f'''case "$*" in *--help*) ;; "vm run "* | "vm clone "* | "vm restore "* | "vm start "*)
        {case.cluster.build}/cocoon-sim "$@" || exit; : > {held}; while [ -e {hold} ]; do sleep 0.05; done; exit;; esac
        exec {case.cluster.build}/cocoon-sim "$@"''')
    case.stack.callback(hold.unlink, missing_ok=True)
    return cli, hold, held


def await_held_guests(host, held):
    """Until they have sent for a while, knowing their gateway's MAC."""
    wait("the guest runs", PATIENCE, held.exists)
    for vm in host.records("vms"):
        Machine(vm["pid"], "").ip(f"neigh replace {host.gateway} lladdr {host.gateway_mac} dev eth0")
    await_sending(host)


def no_gap(case):
    cli, hold, held = holding_cli(case)
    host = add_host(case, VK_COCOON_BIN=cli)
    target = listen(case, case.cluster.internet, 7001, "UDP", INTERNET)

    def launch(request, on=host, meanwhile=lambda: None):
        """The guest runs for a while before the agent has the CLI's response."""
        held.unlink(missing_ok=True)
        hold.touch()
        request()
        await_held_guests(on, held)
        meanwhile()
        hold.unlink()
        case.await_running_on(on)
        await_sending(on)
        expect("denied datagrams that arrived", target.received, [])

    def kill_agent():
        host.vk.kill()
        await_sending(host)
        host.vk.start()

    set_policy(case, egress=[{"ports": [{"port": 80}]}])
    host.send_from_boot(f"{INTERNET}:7001")
    launch(lambda: case.apply(cocoonset()))
    before = case.boot_ids()
    launch(lambda: case.edit(agent={"replicas": 1}))
    case.edit(agent={"replicas": 0})
    wait("the fork is removed", PATIENCE, lambda: len(host.records("vms")) == 1)

    def cancel_suspend():
        """The VM is restored in place."""
        host.faults("snapshot.export * fail")
        case.edit(suspend=True)
        wait("the VM stops", PATIENCE, lambda: host.calls("snapshot.export"))
        case.edit(suspend=False)
    launch(cancel_suspend)
    host.faults("")
    for meanwhile in (lambda: None, kill_agent):
        case.suspend()
        launch(lambda: case.edit(suspend=False), meanwhile=meanwhile)
    with guests(case, "demo")[0].connect(INTERNET, 80) as connection:
        kill_agent()
        wait("the new agent's rules", PATIENCE, lambda: denied(case, host, "egress") > 0)
        connection.send(b"still")
        expect("an allowed connection after the restart", connection.recv(5), b"still")
    cli, hold, held = holding_cli(case, "other")  # the source's pre-copy calls `vm start`, which must not be held
    other = add_host(case, VK_COCOON_BIN=cli)
    launch(lambda: case.edit(nodeName=other.name), on=other)
    case.expect_kept(before)
    case.kubectl("delete", "networkpolicy", "policy")
    wait("the same datagrams, once allowed", PATIENCE, lambda: target.received)
    expect_no_failed_update(host, other)


def rollback(case):
    """The snapshot is of a guest that was sending, and was allowed to at that time."""
    cli, hold, held = holding_cli(case)
    host = add_host(case, VK_COCOON_BIN=cli)
    host.send_from_boot(f"{INTERNET}:7004")
    with case.cluster.internet.listen(7004, "UDP", INTERNET) as target:
        case.start(cocoonset())
        wait("datagrams without a policy", PATIENCE, lambda: target.received)
        case.apply(cocoonsnapshot("open"))
        case.kubectl("wait", "cocoonsnapshot/open", "--for=condition=Ready", f"--timeout={PATIENCE}s")
        set_policy(case, egress=[{"ports": [{"port": 80}]}])
        await_enforcement(case, ("True", "Enforced"))
    target, (before,) = listen(case, case.cluster.internet, 7004, "UDP", INTERNET), guests(case, "demo")
    held.unlink()
    hold.touch()
    with case.watch.may_go_back(case.vm_name()):
        case.edit(restore={"snapshotName": "open", "requestID": "1"})
        await_held_guests(host, held)
        hold.unlink()
        wait("the rollback", PATIENCE, lambda: case.cocoonset()["status"]["restore"]["phase"] == "Completed")
        case.await_running()
        case.watch.read(*case.vm_of(case.pods()["demo-0"]))
    await_sending(host)
    (guest,) = guests(case, "demo")
    expect_paths([(guest, INTERNET, 80)], [(guest, INTERNET, 443)])
    expect("another VM, and denied datagrams that arrived", (guest.pid != before.pid, target.received), (True, []))
    case.kubectl("delete", "networkpolicy", "policy")
    wait("the same datagrams, once allowed", PATIENCE, lambda: target.received)
    expect_no_failed_update(host)


def flushed_tables(case):
    """Another program removes the tables. The agent's transaction is held back, so they stay missing."""
    cli, hold, held = holding_cli(case)
    faults = NftFaults(case)
    # Only the policy may deny the datagrams, so the baseline spares the host's port and the container.
    host = add_host(case, VK_COCOON_BIN=cli, VK_GUEST_ALLOW="hosts:7003,10.88.0.0/16:7003", VK_GUEST_CIDRS="10.99.0.0/16", **faults.variables)
    container, pod = Machine.create(f"{host.subnet}.201"), case.cluster.add_pod(case.namespace, "client")
    plug(host, container)
    set_policy(case, ingress=[], egress=[{"ports": [{"port": 80}]}])
    case.start(cocoonset())
    (guest,) = guests(case, "demo")
    listeners = [listen(case, machine, 7003, "UDP") for machine in (guest, pod, container, host.machine)]

    def flush(sender, *family):
        faults.hold.touch()
        host.machine.run("nft", "flush", "ruleset", *family)
        for mac, address in ((host.gateway_mac, pod.address), (host.gateway_mac, host.gateway), (container.mac, container.address),
                             ("01:80:c2:00:00:0e", host.gateway)):
            for source in (guest.address, f"{host.subnet}.200"):
                sender.send_udp(mac, (address, 7003), b"denied", source=(source, 1))
        expect_paths([(container, INTERNET, 80)], [(client, guest.address, 7003, "UDP") for client in (pod, container)])
        faults.hold.unlink()
        expect_paths([(guest, INTERNET, 80)])
        expect("denied datagrams that arrived", [listener.received for listener in listeners], [[]] * 4)

    with guest.connect(INTERNET, 80, timeout=PATIENCE) as connection:
        flush(guest)
        flush(guest, "inet")
        held.unlink()
        hold.touch()
        case.apply(cocoonset("starting"))
        wait("the second guest runs", PATIENCE, held.exists)
        flush(next(Machine(vm["pid"], "") for vm in host.records("vms") if vm["pid"] != guest.pid))
        hold.unlink()
        connection.send(b"still")
        expect("an allowed connection afterwards", connection.recv(5), b"still")
    case.await_running("starting")
    host.machine.run("nft", "--check", "-f", "-", input=host.machine.run("nft", "list", "ruleset").replace("cocoon", "copy"))
    case.kubectl("delete", "networkpolicy", "policy")
    expect_paths([(pod, guest.address, 7003, "UDP"),
                  *((guest, address, 7003, "UDP") for address in (pod.address, container.address, host.gateway))])


def gate_and_other_ports(case):
    cli, hold, held = holding_cli(case)
    host = add_host(case, VK_COCOON_BIN=cli, VK_GUEST_NETWORK="Audit")
    older, container, unknown = (Machine.create(f"{host.subnet}.{number}") for number in (201, 202, 203))

    def path_of(machine):
        plug(host, machine)
        return machine, host.gateway, 9080

    # In a /run of the agent's own, the namespace has a name like those that containerd gives.
    expect("exit status of vk-cocoon", host.vk.stop(), 0)
    host.vk.argv = ["unshare", "-m", "sh", "-ec", "mount -t tmpfs none /run; mkdir /run/netns; "
                    f'ln -s /proc/{container.pid}/ns/net /run/netns/cni-1-2-3-4-5; exec "$0"', *host.vk.argv]
    host.vk.start()
    listen(case, host.machine, 9080)
    path_of_older = path_of(older)
    hold.touch()
    case.apply(cocoonset())
    wait("the guest runs", PATIENCE, held.exists)
    path_of_unknown = path_of(unknown)
    expect_paths([path_of_older, path_of(container)], [path_of_unknown])
    hold.unlink()
    expect_paths([path_of_unknown])


def gate_after_the_agent(case):
    """The agent ends during a launch, and ports that it has never seen appear on two bridges."""
    cli, hold, held = holding_cli(case)
    host = add_host(case, VK_COCOON_BIN=cli, VK_GUEST_NETWORK="Audit")
    case.start(cocoonset("earlier"))
    (guest,) = guests(case, "earlier")
    held.unlink()
    hold.touch()
    case.apply(cocoonset())
    wait("the guest runs", PATIENCE, held.exists)
    host.vk.kill()
    late, unrelated, neighbour = map(Machine.create, (f"{host.subnet}.201", "10.99.0.2", "10.99.0.3"))
    plug(host, late)
    host.machine.ip("link add other type bridge", "address add 10.99.0.1/24 dev other", "link set other up")
    for machine in (unrelated, neighbour):
        host.machine.ip(f"link add v{machine.pid} type veth peer name eth0 netns {machine.pid}", f"link set v{machine.pid} master other up")
        machine.ip(f"address add {machine.address}/24 dev eth0", "link set eth0 up")
    for machine in (host.machine, neighbour, guest):
        listen(case, machine, 9080)
    late.claim_address(guest.address)
    late.send_udp(host.gateway_mac, (host.gateway, 9), b"", from_mac=guest.mac)
    expect_paths([(unrelated, "10.99.0.1", 9080), (unrelated, neighbour.address, 9080), (host.machine, guest.address, 9080)])
    # Single datagrams, with ARP out of the way.
    for peer, address, mac, device in ((host.machine, host.gateway, host.gateway_mac, host.bridge), (guest, guest.address, guest.mac, "eth0")):
        late.ip(f"neighbour replace {address} lladdr {mac} dev eth0")
        peer.ip(f"neighbour replace {late.address} lladdr {late.mac} dev {device}")
        with late.socket(socket.SOCK_DGRAM) as near, peer.socket(socket.SOCK_DGRAM) as far:
            for end, other in ((near, address), (far, late.address)):
                end.bind(("", 7003))
                end.connect((other, 7003))
            expect(f"datagrams to and from {address}", (arrives(near, far), arrives(far, near)), (False, False))
    hold.unlink()
    host.vk.start()
    case.await_running()


def unsupported_hosts(case):
    """Without nftables, and with a network that is no bridge."""
    faults = NftFaults(case)
    faults.broken.touch()
    bare = add_host(case, VK_GUEST_NETWORK="Audit", **faults.variables)
    set_policy(case, egress=[])
    case.start(cocoonset())
    expect("the Node", node_report(case, bare), ("False", "NftablesUnavailable", None))
    expect_paths([(*guests(case, "demo"), INTERNET, 80)])
    await_enforcement(case, ("False", "Audit"))

    (bare.dir / "10-routed.conflist").write_text(json.dumps({"name": "routed", "plugins": [{"type": "ptp"}]}))
    routed = add_host(case, COCOON_CNI_CONF_DIR=str(bare.dir))
    case.apply(cocoonset("routed", nodeName=routed.name))
    wait("the pod says why", PATIENCE,
         lambda: any("CNI plugin ptp" in message for message in case.warnings("NetworkPolicyNotEnforced")), 0.2)
    expect("VMs", routed.vms(), {})


def inherited_network(case):
    """The snapshot names a network that has no bridge by now, where the guest could forge its address."""
    directory = case.cluster.dir / "inherited-networks"
    directory.mkdir()
    host = add_host(case, COCOON_CNI_CONF_DIR=str(directory), VK_DEFAULT_NETWORK="static0")
    set_policy(case, egress=[])
    before = case.start(cocoonset())
    case.suspend()
    host.vk.stop()
    (directory / "10-routed.conflist").write_text(json.dumps({"name": "static0", "plugins": [{"type": "ptp"}]}))
    host.vk.env["VK_DEFAULT_NETWORK"] = "cocoon-dhcp"
    host.vk.start()
    case.edit(suspend=False)
    case.await_running()
    case.expect_kept(before)
    expect("networks", [vm["config"]["network"] for vm in host.records("vms")], ["cocoon-dhcp"])


def reused_address(case):
    host = add_host(case)
    server = case.stack.enter_context(case.cluster.internet.socket(socket.SOCK_DGRAM))
    server.bind((INTERNET, 7002))
    addresses = []
    for name, is_open in (("first", True), ("second", False), ("third", True)):
        set_policy(case, of_set(name), ingress=[{}] if is_open else [])
        case.start(cocoonset(name))
        (guest,) = guests(case, name)
        addresses.append(guest.address)
        with guest.socket(socket.SOCK_DGRAM) as client:
            client.bind(("", 7002))
            client.connect((INTERNET, 7002))
            server.connect((guest.address, 7002))
            if name == "first":
                host.machine.sysctl("netfilter/nf_conntrack_udp_timeout", 600)
                wait("the first guest's request", PATIENCE, lambda client=client: arrives(client, server))
            expect(f"the server's datagram reaches the {name} guest", arrives(server, client), is_open)
        case.delete(name=name)
        wait("the lease is released", PATIENCE, lambda: not host.leases())
    expect("addresses", len(set(addresses)), 1)
    wait("no rule names the address", PATIENCE, lambda: not any(
        addresses[0] in host.machine.run("nft", "list", "table", family, name)
        for family in ("inet", "bridge") for name in ("cocoon", "cocoon_failsafe")))
    expect_no_failed_update(host)


def pod_deleted_by_force(case):
    """The pod's successor may run on another host at once, however long this host takes to remove the VM."""
    host = add_host(case)
    case.start(cocoonset("gone", snapshotPolicy="never"), cocoonset("other"))
    gone, other = guests(case, "gone", "other")
    server = case.stack.enter_context(case.cluster.internet.socket(socket.SOCK_DGRAM))
    server.bind((INTERNET, 7003))
    client = case.stack.enter_context(gone.socket(socket.SOCK_DGRAM))
    client.connect((INTERNET, 7003))
    wait("the guest's datagram", PATIENCE, lambda: arrives(client, server))
    old = host.vms()[case.vm_name("gone-0")]["id"]
    host.faults("vm.rm * hang 15000")
    case.watch.ignore(case.vm_name("gone-0"))
    case.kubectl("delete", "pod", "gone-0", "--force", "--grace-period=0")
    wait("its open connection ends", PATIENCE, lambda: not arrives(client, server))
    expect_paths([(other, INTERNET, 80)], [(gone, INTERNET, 80)])
    expect("the old VM still exists", host.vms()[case.vm_name("gone-0")]["id"], old)
    host.faults("")
    wait("the new guest", PATIENCE, lambda: (pod := case.pod_history.latest.get("gone-0"))
         and pod["metadata"]["annotations"].get(VM + "id", old) != old)
    case.await_running("gone")
    expect_paths([(*guests(case, "gone"), INTERNET, 80)])
    expect_no_failed_update(host)


def deleted_by_force_during_a_push(case):
    """The deletion interrupts the hibernate, so the node restores the old guest in place."""
    cli, hold, held = holding_cli(case)
    host = add_host(case, VK_COCOON_BIN=cli)
    host.send_from_boot(f"{INTERNET}:7005")
    with case.cluster.internet.listen(7005, "UDP", INTERNET) as target:
        case.start(cocoonset(snapshotPolicy="never"))
        wait("the guest's datagrams", PATIENCE, lambda: target.received)
        case.watch.ignore(case.vm_name())
        host.faults("snapshot.export * hang")
        case.edit(suspend=True)
        wait("the VM stops", PATIENCE, lambda: host.calls("snapshot.export"))
    target = listen(case, case.cluster.internet, 7005, "UDP", INTERNET)
    held.unlink()
    hold.touch()
    case.kubectl("delete", "pod", "demo-0", "--force", "--grace-period=0")
    await_held_guests(host, held)
    expect("datagrams of the old guest", len(target.received), 0)
    host.faults("")
    expect_no_failed_update(host)


def connection_while_unassigned(case):
    """Another machine uses the address between two guests. The second guest must not inherit its connection."""
    host = add_host(case)
    set_policy(case, ingress=[])
    case.start(cocoonset("first"))
    address = guests(case, "first")[0].address
    case.delete(name="first")
    wait("the address is free", PATIENCE, lambda: not host.leases() and address not in host.machine.run("nft", "list", "set", "inet", "cocoon", "guests"))
    host.machine.sysctl("netfilter/nf_conntrack_udp_timeout", 600)
    server = case.stack.enter_context(case.cluster.internet.socket(socket.SOCK_DGRAM))
    server.bind((INTERNET, 7012))
    server.connect((address, 7012))

    def client_on(machine):
        client = case.stack.enter_context(machine.socket(socket.SOCK_DGRAM))
        client.bind(("", 7012))
        client.connect((INTERNET, 7012))
        return client
    container = Machine.create(address)
    plug(host, container)
    client = client_on(container)
    wait("the container's request", PATIENCE, lambda: arrives(client, server))
    container.ip("link delete eth0")
    host.machine.ip(f"neighbour flush dev {host.bridge}")
    case.start(cocoonset("second"))
    (guest,) = guests(case, "second")
    client = client_on(guest)
    expect("the address, and whether the server reaches it", (guest.address, arrives(server, client)), (address, False))
    wait("a response to the guest's own request", PATIENCE, lambda: arrives(client, server) and arrives(server, client))


def add_breakable_host(case):
    """Its transactions fail while the returned file exists."""
    faults = NftFaults(case)
    return add_host(case, **faults.variables), faults.broken


def claim_labels(case):
    host, broken = add_breakable_host(case)
    set_policy(case, {"matchLabels": {"tier": "closed"}}, egress=[])
    fill_pool(case, cocoonpool(case, claimLabels=["tier"]))
    path = (*guests(case, *case.set_history.latest), INTERNET, 80)
    expect_paths([path])
    broken.touch()
    case.apply(cocoonclaim("one", podLabels={"tier": "closed"}, env=[{"name": "A", "value": "1"}]))
    await_claim(case, "one", "NetworkRulesFailed", BROKEN)
    expect("the variables were delivered", "cocoon-env-write" in (host.root / "sim/call.log").read_text(), False)
    broken.unlink()
    await_claim(case, "one")
    expect_paths(closed=[path])


def refusal(case):
    host, broken = add_breakable_host(case)
    set_policy(case, egress=[])
    before = case.start(cocoonset(), cocoonset("running"))
    case.suspend()
    digest = case.snapshot_digest()
    wait("the gate opens", PATIENCE, lambda: "drop" not in host.machine.run("nft", "list", "chain", "bridge", "cocoon", "gate_from"))
    broken.touch()
    case.edit(suspend=False)
    wait("the pod says why", PATIENCE, lambda: any(
        "not started" in message and BROKEN in message for message in case.warnings("NetworkPolicyNotEnforced")), 0.2)
    await_enforcement(case, ("False", "NotEnforced"), "running-0")
    expect("exit status of vk-cocoon", host.vk.stop(), 0)
    host.vk.start()
    wait("the Node says so", PATIENCE, lambda: node_report(case, host) == ("False", "NftablesUnavailable", None), 0.2)
    expect("VMs and the snapshot", (list(host.vms()), case.snapshot_digest()), ([case.vm_name("running-0")], digest))
    expect_paths(closed=[(*guests(case, "running"), INTERNET, 80)])
    broken.unlink()
    case.await_running()
    case.expect_kept(before)
    await_enforcement(case, ("True", "Enforced"))
    expect_paths(closed=[(*guests(case, "demo"), INTERNET, 80)])


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([refusal, no_gap, policies, audit_and_fixed_rules, baseline, reused_address, forgery, flushed_tables,
                        ipv6_forgery, rollback, gate_and_other_ports, gate_after_the_agent, unsupported_hosts,
                        inherited_network, claim_labels, around_the_forward_hook, connection_while_unassigned,
                        pod_deleted_by_force, deleted_by_force_during_a_push], cluster_class=LabCluster))
