"""A stage of make demo: a sandbox reaches an allowed name and not a denied one. Its host, the DNS server and the web
servers are network namespaces of the demo (network_lab.py)."""
from collections.abc import Callable

import lab_dns
from cases import cocoonset, is_ready
from cluster import Cluster, wait
from network_lab import Guest, Host, add_host, add_internet
from scenario import expect

NAME = "sandbox"
POD = f"{NAME}-0"
HOST_NUMBER = 200  # apart from the subnets of the hosts that later stages add
ALLOWED, DENIED = "api.example.com", "paste.example.net"
ZONE = {ALLOWED: ["203.0.113.10"], DENIED: ["203.0.113.66"]}


def show(cluster: Cluster, host: Host, server: lab_dns.DnsServer, say: Callable[[str], None], patience: int) -> None:
    def denials() -> list[str]:
        return [event["message"] for event in cluster.get("events", "--field-selector=reason=EgressDenied")["items"]]

    say(f"applying CocoonSet {NAME} with only {ALLOWED} in spec.egress.domains, on a simulated host in Enforce mode")
    cluster.apply(cocoonset(NAME, nodePool=NAME, egress={"domains": [{"name": ALLOWED}]}))
    wait(f"{POD} is ready", patience, lambda: is_ready(cluster.get("pod", POD)), 0.2)
    guest = Guest(cluster, cluster.get("pod", POD))
    expect(f"the response of {ALLOWED}", guest.fetch(ALLOWED), "hello")
    say(f"  the guest resolves {ALLOWED} and gets its page")
    expect(f"the query for {DENIED}", (guest.resolve(DENIED).code, DENIED in server.names), (lab_dns.NXDOMAIN, False))
    expect("its address, and the host's kubelet port",
           (guest.reaches(ZONE[DENIED][0], 443), guest.reaches(host.address, host.kubelet_port)), (False, False))
    say(f"  its query for {DENIED} does not leave the host, and it cannot connect to that address or to its host")
    say(f"  Warning EgressDenied: {wait('a Warning', patience, denials, 0.2)[0]}")
    cluster.patch("cocoonset", NAME, {"spec": {"egress": {"domains": [{"name": ALLOWED}, {"name": "*.example.net"}]}}})
    wait(f"{DENIED} is allowed", patience, lambda: guest.fetch(DENIED) == "hello")
    say("  with *.example.net added to the list, the same guest reaches it")

    cluster.kubectl("delete", "cocoonset", NAME, f"--timeout={patience}s")
    wait(f"the VM and pod of {NAME} are gone", patience, lambda: not host.vms() and POD not in cluster.pods())


def lock_down_sandbox(cluster: Cluster, say: Callable[[str], None], patience: int) -> None:
    """Adds a host and a set of its own, and removes both again."""
    _, server = add_internet()
    server.zone.update(ZONE)
    host = add_host(cluster, HOST_NUMBER, VK_NODE_POOL=NAME, VK_NODE_NAME="sandbox-host")
    support = wait("the host reports whether it can enforce rules", patience, lambda: [
        c for c in cluster.get("node", host.name)["status"]["conditions"]
        if c["type"] == "GuestFirewallReady" and (c["status"] == "True" or c["reason"].endswith("Unavailable"))], 0.2)[0]
    if support["status"] == "True":
        show(cluster, host, server, say, patience)
    else:
        print(f"skipped: the locked-down sandbox: {support['message']}", flush=True)
    expect(f"exit status of {host.vk.name}", host.vk.stop(), 0)
    host.net.kill()
    cluster.nodes.remove(host)
    cluster.kubectl("delete", "node", host.name)
