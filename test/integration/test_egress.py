#!/usr/bin/env python3
"""Egress by name and cluster DNS, with real packets and nftables. All servers are the test's own (network_lab.py)."""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import signal
import socket
import struct
import subprocess
import sys
import threading
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import lab_dns as dns  # noqa: E402
from cases import PATIENCE, VM, cocoonset, cocoonsnapshot, run_suite  # noqa: E402
from cluster import enter_namespace, wait  # noqa: E402
from lab_machine import RESOLVER  # noqa: E402
from network_lab import METADATA, LabCluster, add_machine  # noqa: E402
from old_releases import OLDEST_SUPPORTED, run_by  # noqa: E402
from scenario import expect  # noqa: E402

API, DOCS, OTHER = "203.0.113.10", "203.0.113.11", "203.0.113.12"
ZONE = {"api.example.com": "edge.example.net", "edge.example.net": [API], "a.docs.example.org": [DOCS],
        "example.org": [OTHER], "other.example.com": [OTHER],
        "many.example.org": [f"203.0.113.{number}" for number in range(100, 160)],
        "six.example.org": {dns.AAAA: bytes(16), dns.TXT: b"\x02hi"}}
ECHO = 7  # a port on which no name is checked
LISTED = [{"name": "api.example.com", "ports": [443, ECHO]}, {"name": "*.example.org", "ports": [80, ECHO]}]


def add_host(case, port, **environment):
    """(host, its upstream DNS server)"""
    upstream = dns.DnsServer(RESOLVER, ZONE, port, case.cluster.internet.socket)
    return case.add_node(**{"VK_GUEST_DNS_UPSTREAMS": f"{RESOLVER}:{port}", **environment}), upstream


def await_message(case, reason, part):
    wait(f"a Warning {reason} with {part}", PATIENCE, lambda: any(part in message for message in case.warnings(reason)), 0.2)


def await_code(guest, name, code):
    wait(f"response code {code} for {name}", PATIENCE, lambda: guest.resolve(name, timeout=1).code == code)


def echoes(connection):
    with contextlib.suppress(OSError):
        connection.sendall(b"ping")
        return connection.recv(16) == b"ping"
    return False


def allow_egress(case, *rules):
    case.apply({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "egress"},
                "spec": {"podSelector": {}, "policyTypes": ["Egress"], "egress": list(rules)}})


def standbys(host):
    """The pids of the host's processes cocoon-dns."""
    network, found = os.readlink(f"/proc/{host.machine.pid}/ns/net"), []
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (process / "comm").read_text() == "cocoon-dns\n" and os.readlink(process / "ns/net") == network:
                found.append(int(process.name))
    return found


def await_new_standby(host, old=None):
    return wait("one new standby", PATIENCE, lambda: len(found := standbys(host)) == 1 and found[0] != old and found[0])


def listed_names_only(case):
    """In Audit mode, which enforces the list too."""
    host, upstream = add_host(case, 5301, VK_GUEST_NETWORK="Audit")
    case.start(cocoonset(egress={"domains": LISTED}), cocoonset("closed", egress={}), cocoonset("open"))
    guest, closed, unrestricted = (case.cluster.guest(case.namespace, name) for name in ("demo-0", "closed-0", "open-0"))
    pod = case.cluster.add_pod(case.namespace, "inside")
    pod.listen(80)
    expect("an address before its name is resolved", guest.reaches(DOCS, 80), False)
    expect("listed names", [guest.fetch("API.example.com"), guest.fetch("a.docs.example.org", 80)], ["hello"] * 2)
    expect("a CNAME, over TCP", guest.resolve("api.example.com", protocol="TCP").records, [("api.example.com", dns.A, 10, API)])
    for target in ((API, 80), (DOCS, 443), (OTHER, 443), (pod.address, 80)):
        expect(f"{target} with and without the list", (guest.reaches(*target), unrestricted.reaches(*target, timeout=5)), (False, True))
    expect("a neighbour's name and address", (closed.resolve("api.example.com").code, closed.reaches(API, 443)), (dns.NXDOMAIN, False))

    expect("a large response over UDP is truncated", guest.resolve("many.example.org").is_truncated, True)
    many = guest.resolve("many.example.org", protocol="TCP").addresses
    expect("addresses over TCP, all open", [guest.reaches(address, 80, timeout=0.9) for address in many], [True] * 32)
    expect("AAAA", guest.resolve("six.example.org", dns.AAAA), dns.Response(dns.NOERROR, False, []))
    expect("TXT", guest.resolve("six.example.org", dns.TXT).records[0][3], b"\x02hi")
    expect("a listed name that does not exist", guest.resolve("none.example.org").code, dns.NXDOMAIN)

    upstream.zone["rebind.example.org"] = inward = [pod.address, host.address, METADATA]
    expect("a name that points inward", guest.resolve("rebind.example.org").code, dns.NXDOMAIN)
    upstream.zone["rebind.example.org"] = [*inward, DOCS]
    expect("a name that points both ways", guest.resolve("rebind.example.org").addresses, [DOCS])
    expect("its other addresses", [guest.reaches(address, 80) for address in (pod.address, METADATA)], [False, False])
    await_message(case, "EgressDenied", '"rebind.example.org": it has no public address')


def dns_is_no_way_out(case):
    host, upstream = add_host(case, 5302)
    own_server = dns.DnsServer(API, ZONE, new_socket=case.cluster.internet.socket)
    case.start(cocoonset(egress={"domains": [{"name": "api.example.com", "ports": [53, 443]}]}),
               cocoonset("neighbour", egress={"domains": LISTED}))
    guest, neighbour = (case.cluster.guest(case.namespace, name) for name in ("demo-0", "neighbour-0"))
    option = b"\0" + struct.pack("!HHIHHH", 41, 4096, 0, 10, 65001, 6) + b"secret"
    expect("a query with an option", guest.ask(dns.query("aPi.ExAmple.com", additional=option)).addresses, [API])
    for server in (RESOLVER, API, host.gateway, neighbour.address):
        for protocol in ("UDP", "TCP"):
            expect(f"{server} over {protocol}", guest.resolve("secret.api.example.com", server=server, protocol=protocol).code, dns.NXDOMAIN)
    await_message(case, "EgressDenied", '"secret.api.example.com": it is not in spec.egress.domains')
    expect("the forwarder's port from outside", case.cluster.internet.reaches(host.address, 12553), False)

    begun = time.monotonic()
    for number in range(40):
        expect("another denied name", guest.resolve(f"n{number}.example.net").code, dns.NXDOMAIN)
    with contextlib.ExitStack() as held, guest.connect(API, 53, "UDP") as raw:
        for message in (b"", b"secret", dns.query("api.example.com") + b"secret", bytes(5) + b"\1" + bytes(6) + b"\xc0\x0c\0\1\0\1"):
            raw.send(message)
        last = [held.enter_context(guest.connect(RESOLVER, 53)) for _ in range(65)][-1]
        expect("a connection over the limit is closed", last.recv(1), b"")
        expect("the neighbour meanwhile", neighbour.fetch("api.example.com"), "hello")
    neighbour.resolve("last.example.net")
    await_message(case, "EgressDenied", "last.example.net")
    reported = host.vk.log.read_text().count("denied the name") - 1
    expect(f"{reported} reported names are within the limit", 9 <= reported <= 10 + (time.monotonic() - begun) / 60, True)
    expect("queries at the guest's own server", own_server.messages, [])
    expect("queries upstream, but for the ID", {message[2:] for message in upstream.messages}, {dns.query("api.example.com")[2:]})


def changes_and_restarts(case):
    host, _ = add_host(case, 5303)
    guests = case.start(cocoonset())
    guest = case.cluster.guest(case.namespace)
    case.stack.enter_context(case.cluster.internet.listen(ECHO))
    with guest.connect(OTHER, 443) as earlier, guest.connect(RESOLVER, 53, "UDP") as flow:
        flow.send(dns.query("before.example.net"))
        expect("a query without a list", dns.Response.decode(flow.recv(512)).code, dns.NXDOMAIN)
        case.edit(egress={"domains": LISTED[:1]})
        await_code(guest, "other.example.com", dns.NXDOMAIN)
        earlier.settimeout(1)
        wait("a connection from before the list is cut", PATIENCE, lambda: not echoes(earlier))
        flow.send(dns.query("after.example.net"))
        expect("a query from the same socket", dns.Response.decode(flow.recv(512)).code, dns.NXDOMAIN)
    wait("an address that the guest had cached", PATIENCE, lambda: guest.reaches(API, 443))
    with guest.connect(API, ECHO, timeout=15) as kept:
        case.edit(egress={"domains": LISTED})
        await_code(guest, "a.docs.example.org", dns.NOERROR)
        expect("a connection after another name was added", echoes(kept), True)

    expect("both names", [guest.fetch("api.example.com"), guest.fetch("a.docs.example.org", 80)], ["hello"] * 2)
    standby = await_new_standby(host)
    host.vk.kill()
    expect("without the agent", [guest.reaches(*to) for to in ((DOCS, ECHO), (OTHER, 443))], [True, False])
    host.vk.start()
    await_new_standby(host, standby)
    expect("a resolved address after the restart", guest.reaches(DOCS, 80, timeout=15), True)

    with guest.connect(DOCS, ECHO, timeout=1) as removed:
        expect("a connection before the removal", echoes(removed), True)
        case.edit(egress={"domains": LISTED[:1]})
        await_code(guest, "a.docs.example.org", dns.NXDOMAIN)
        wait("a removed name is closed", PATIENCE, lambda: not guest.reaches(DOCS, 80) and not echoes(removed))
    case.suspend()
    case.edit(suspend=False)
    case.await_running()
    guest = case.cluster.guest(case.namespace)
    expect("a denied address after a resume", guest.reaches(OTHER, 443), False)
    wait("a cached address after a resume", PATIENCE, lambda: guest.reaches(API, 443))
    case.edit(egress=None)
    wait("without the list", PATIENCE, lambda: guest.reaches(OTHER, 443))
    case.expect_kept(guests)


def wildcards(*domains):
    return {"domains": [{"name": f"*.{domain}", "ports": [80]} for domain in domains]}


def resolve_once(case, upstream):
    """Opens DOCS and OTHER. The names are then gone, so that no host can open them by resolving again."""
    upstream.zone = dict(ZONE)
    guest = case.cluster.guest(case.namespace)
    expect("both names", [guest.fetch(name, 80) for name in ("a.docs.example.org", "other.example.com")], ["hello"] * 2)
    upstream.zone = {}


def expect_open(case, when, wanted, pod="demo-0"):
    guest = case.cluster.guest(case.namespace, pod)
    expect(f"open addresses {when}", [to for to in (DOCS, OTHER, API) if guest.reaches(to, 80, timeout=15 if to in wanted else 0.5)], wanted)


def resume(case, **spec):
    case.edit(suspend=False, **spec)
    case.await_running()


def addresses_follow_their_guest(case):
    first, upstream = add_host(case, 5306)
    guests = case.start(cocoonset(egress=wildcards("example.org", "example.com", "example.net"), hibernatePolicy="release"))
    resolve_once(case, upstream)
    case.edit(egress=wildcards("example.org", "example.com"), confirmEgress=True)
    case.kubectl("wait", "cocoonset/demo", "--for=condition=EgressConfirmed", f"--timeout={PATIENCE}s")
    expect_open(case, "after the removal of another name", [DOCS, OTHER])
    case.suspend()
    first.vk.kill()
    first.vk.start()
    resume(case)
    expect_open(case, "after a pause and a restart of the agent", [DOCS, OTHER])
    second = case.add_node(VK_GUEST_DNS_UPSTREAMS=f"{RESOLVER}:5306")
    case.drain(first)
    case.await_running_on(second)
    expect_open(case, "on another host", [DOCS, OTHER])
    case.suspend()
    resume(case, egress=wildcards("docs.example.org"))
    expect_open(case, "after an edit during a pause", [DOCS])
    case.expect_kept(guests)


def addresses_of_forks(case):
    """A user chooses a fork's list, and the snapshot that a clone uses as its image."""
    first, upstream = add_host(case, 5307)
    both = wildcards("example.org", "example.com")
    case.start(cocoonset(egress=both))
    resolve_once(case, upstream)
    case.edit(agent={"replicas": 1})
    case.await_running()
    expect_open(case, "of a sub-agent", [DOCS, OTHER], "demo-1")
    second = case.add_node(VK_GUEST_DNS_UPSTREAMS=f"{RESOLVER}:5307")
    case.apply(cocoonsnapshot("template"))
    wait("the snapshot", PATIENCE, lambda: case.api.get(f"{case.snapshots}/template").get("status", {}).get("readyToUse"))
    case.suspend()
    case.start(cocoonset("near", fromSnapshot="template", egress=both, nodeName=first.name),
               cocoonset("far", fromSnapshot="template", egress=wildcards("example.com", "example.net"), nodeName=second.name),
               cocoonset("clone", egress=both, agent={"mode": "clone", "image": f"{case.vm_name()}:hibernate"}))
    for name, wanted in (("near", [DOCS, OTHER]), ("far", [OTHER]), ("clone", [])):
        expect_open(case, f"of the set {name}", wanted, f"{name}-0")


def addresses_without_their_names(case):
    """A new agent finds only the addresses. Then root on the host adds some that no response could open."""
    host, upstream = add_host(case, 5308)
    case.start(cocoonset(egress=wildcards("example.org", "example.com")))
    resolve_once(case, upstream)
    standby = await_new_standby(host)
    host.vk.kill()
    host.vk.start()
    await_new_standby(host, standby)
    case.suspend()
    pod = case.cluster.add_pod(case.namespace, "inside")
    pod.listen(80)
    stored = host.root / "vk-cocoon.addresses" / case.vm_name()
    document, inward = json.loads(stored.read_text()), [pod.address, host.address]
    expect("who may read them", (stored.stat().st_mode & 0o777, stored.parent.stat().st_mode & 0o777), (0o600, 0o700))
    document["open"] += [[int.from_bytes(socket.inet_aton(address)), 80, 300] for address in inward]
    stored.write_text(json.dumps(document))
    resume(case)
    expect_open(case, "after a restart of the agent and a pause", [DOCS, OTHER])
    with host.machine.listen(80):
        expect("the pod and the host", [case.cluster.guest(case.namespace).reaches(address, 80) for address in inward], [False, False])
    case.delete()
    wait("the file goes with its snapshot", PATIENCE, lambda: not stored.exists())


def addresses_and_the_last_release(case):
    """It resumes what this release has saved, and the other way round, without the addresses."""
    first, upstream = add_host(case, 5309)
    guests = case.start(cocoonset(egress=wildcards("example.org", "example.com"), hibernatePolicy="release"))
    resolve_once(case, upstream)
    case.suspend()
    case.kubectl("cordon", first.name)
    second = case.add_node(VK_GUEST_DNS_UPSTREAMS=f"{RESOLVER}:5309")
    with run_by(case, second, OLDEST_SUPPORTED):
        resume(case)
        expect_open(case, "with that release", [])
        resolve_once(case, upstream)
        case.suspend()
    resume(case)
    expect_open(case, "after its snapshot", [])
    case.expect_kept(guests)


def cluster_names(case):
    web = case.cluster.add_pod(case.namespace, "web", {"app": "web"})
    web.listen(80)
    names = ["web", f"web.{case.namespace}", f"web.{case.namespace}.svc", f"web.{case.namespace}.svc.cluster.local"]
    server = dns.DnsServer("10.96.0.10", {names[-1]: [web.address]}, new_socket=add_machine("10.96.0.10").socket)
    host, upstream = add_host(case, 5304, VK_GUEST_CLUSTER_DNS=server.address)
    # As kube-proxy does for a Service.
    server.zone["db.other.svc.cluster.local"] = ["10.96.0.20"]
    host.machine.run("nft", "-f", "-", input="table ip proxy { chain services { type nat hook prerouting priority dstnat; "
                                             f"ip daddr 10.96.0.20 dnat to {web.address}; }}; }}\n")
    case.start(cocoonset(egress={"domains": LISTED}), cocoonset("open"))
    listed, plain = (case.cluster.guest(case.namespace, name) for name in ("demo-0", "open-0"))
    expect("names of a Service", [plain.resolve(name).addresses for name in names], [[web.address]] * 4)
    expect("a Service that does not exist", plain.resolve("none.other.svc.cluster.local").code, dns.NXDOMAIN)
    expect("those names with a list and no policy", [listed.resolve(name).code for name in names], [dns.NXDOMAIN] * 4)
    expect("a public name", [guest.fetch("api.example.com") for guest in (listed, plain)], ["hello"] * 2)
    expect("a Service without a policy", (plain.fetch("db.other", 80), listed.reaches("10.96.0.20", 80)), ("hello", False))

    to_web = {"to": [{"podSelector": {"matchLabels": {"app": "web"}}}]}
    allow_egress(case, to_web)
    for guest in (listed, plain):
        await_code(guest, "api.example.com", dns.NXDOMAIN)
        wait("the Service that the policy allows", PATIENCE, lambda guest=guest: guest.fetch("db.other", 80))
        expect("names of a Service with a policy", [guest.resolve(name).addresses for name in names], [[web.address]] * 4)
        wait("a listed name that it does not", PATIENCE, lambda guest=guest: not guest.reaches(API, 443))
        guest.resolve("secret.example.org")
        guest.resolve("1.113.0.203.in-addr.arpa", dns.PTR)
    await_message(case, "EgressDenied", "NetworkPolicies")
    expect("names that left the cluster", set(upstream.names), {"api.example.com"})
    expect("names that the cluster's DNS would forward", [name for name in server.names if not name.endswith(".cluster.local")], [])

    case.cluster.add_pod(case.namespace, "dns", {"app": "dns"})
    allow_egress(case, {"to": [{"podSelector": {"matchLabels": {"app": "dns"}}}], "ports": [{"protocol": "UDP", "port": 53}]})
    await_code(plain, "other.example.com", dns.NOERROR)
    allow_egress(case, to_web, {"to": [{"ipBlock": {"cidr": "0.0.0.0/0"}}]})
    wait("a name that both allow", PATIENCE, lambda: listed.fetch("api.example.com"))
    wait("any name without a list", PATIENCE, lambda: plain.fetch("other.example.com"))
    expect("a policy does not widen the list", listed.reaches(OTHER, 443), False)
    allow_egress(case)
    for guest in (listed, plain):
        await_code(guest, "web", dns.NXDOMAIN)


def sockets_given_to(host, user):
    """How many sockets the standby gives to a process of that user, which then ends without taking over."""
    with host.machine.entered():
        return subprocess.run([sys.executable, "-I", "-c", f"""
import array, os, socket
connection = socket.socket(socket.AF_UNIX)
os.setuid({user})
connection.connect("\\0cocoon-dns-12553")
print(len(socket.recv_fds(connection, 1, 3)[1]))"""], check=True, stdout=subprocess.PIPE, text=True, timeout=PATIENCE).stdout.strip()


def names_while_the_agent_restarts(case):
    """No query goes to the public server that the guest asks, and none is lost when one process replaces another."""
    public = dns.DnsServer("203.0.113.53", ZONE, new_socket=case.cluster.internet.socket)
    zone = {**ZONE, f"web.{case.namespace}.svc.cluster.local": ["10.96.0.21"], "late.example.org": ["203.0.113.13"],
            "inward.example.org": ["10.96.0.21"]}
    cluster = dns.DnsServer("10.96.0.11", zone, new_socket=add_machine("10.96.0.11").socket)
    host = case.add_node(VK_GUEST_DNS_UPSTREAMS="", VK_GUEST_CLUSTER_DNS=cluster.address)
    case.stack.enter_context(case.cluster.internet.listen(ECHO + 1))
    case.start(cocoonset(egress={"domains": [{"name": "*.example.org", "ports": [ECHO + 1]}]}), cocoonset("open"))
    listed, plain = (case.cluster.guest(case.namespace, name) for name in ("demo-0", "open-0"))
    is_done, standby = threading.Event(), await_new_standby(host)

    def keep_resolving():
        found = []
        while not is_done.wait(0.02):
            found += [plain.resolve("web", server=public.address).addresses, listed.resolve("a.docs.example.org").addresses]
        return {tuple(addresses) for addresses in found}

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        try:
            results = pool.submit(keep_resolving)
            for _ in range(2):
                host.vk.stop()
                host.vk.start()
                standby = await_new_standby(host, standby)
        finally:
            is_done.set()
        expect("the responses during two restarts", results.result(), {("10.96.0.21",), (DOCS,)})

    os.kill(standby, signal.SIGKILL)
    standby = await_new_standby(host, standby)
    host.vk.kill()
    expect("the sockets that an agent gets", sockets_given_to(host, 0), "3")
    if pathlib.Path("/proc/self/uid_map").read_text().split()[2] != "1":  # otherwise there is no other user
        expect("the sockets that another user gets", sockets_given_to(host, 65534), "0")
    expect("a Service after a crash, over TCP", plain.resolve("web", server=public.address, protocol="TCP").addresses, ["10.96.0.21"])
    expect("names that the list denies", [listed.resolve(name).code for name in ("web", "other.example.com", "inward.example.org")],
           [dns.NXDOMAIN] * 3)
    expect("an address before and after its name", [listed.reaches("203.0.113.13", ECHO + 1), listed.resolve("late.example.org").code,
                                                    listed.reaches("203.0.113.13", ECHO + 1)], [False, dns.NOERROR, True])
    host.vk.start()
    await_new_standby(host, standby)
    expect("that address with the next agent", listed.reaches("203.0.113.13", ECHO + 1), True)
    expect("unlisted names at the cluster's DNS", [name for name in cluster.names if "other.example" in name], [])

    host.vk.kill()
    host.vk.env["VK_GUEST_DNS_PORT"] = "12554"
    with host.machine.socket(socket.SOCK_DGRAM) as other_program:
        other_program.bind(("0.0.0.0", 12554))
        host.vk.start()
        wait("the standby of the last port exits", PATIENCE, lambda: not standbys(host))
        expect("a public server while the new port is in use", plain.reaches(public.address, 53), False)
    await_new_standby(host)
    wait("a Service once the port is free", PATIENCE, lambda: plain.resolve("web", server=public.address, timeout=1).addresses)
    expect("queries at the public server", public.messages, [])


def failures(case):
    _, upstream = add_host(case, 5305, VK_GUEST_DNS_UPSTREAMS=f"{RESOLVER}:5399,{RESOLVER}:5305")
    case.start(cocoonset(egress={"domains": LISTED}))
    guest = case.cluster.guest(case.namespace)
    expect("with the first server down", guest.fetch("api.example.com"), "hello")
    upstream.zone["broken.example.org"] = {dns.A: b"short"}
    expect("a malformed response", guest.resolve("broken.example.org").code, dns.SERVFAIL)
    await_message(case, "DNSLookupFailed", f'"broken.example.org": DNS server {RESOLVER}')
    with case.cluster.operator.held():  # it would restore the annotation
        case.api.merge(f"{case.core}/pods/demo-0", {"metadata": {"annotations": {VM + "egress": '{"domains":[{"name":"*"}]}'}}})
        await_message(case, "EgressInvalid", "egress.domains[0]")
        expect("an invalid list", (guest.resolve("api.example.com").code, guest.reaches(OTHER, 443)), (dns.NXDOMAIN, False))
    await_code(guest, "api.example.com", dns.NOERROR)


if __name__ == "__main__":
    enter_namespace()
    ADDRESSES = [addresses_follow_their_guest, addresses_of_forks, addresses_without_their_names]
    sys.exit(run_suite([listed_names_only, dns_is_no_way_out, changes_and_restarts, cluster_names, names_while_the_agent_restarts, *ADDRESSES],
                       [failures, addresses_and_the_last_release], cluster_class=LabCluster,
                       on_request=[*ADDRESSES, addresses_and_the_last_release]))
