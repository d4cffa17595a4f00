"""A routed network without NAT. Each machine is a network namespace; the test's own is the router, and has no way out.

    10.77.0.N         host N, with its guests in 10.88.N.0/24
    10.244.0.N        ordinary pods
    203.0.113.0/24    the internet, with its DNS server at RESOLVER
    METADATA          a stand-in for a cloud's metadata service, on the internet's machine
"""
import functools
import itertools
import json
import os
import socket

from cases import SharedCluster
from cluster import Daemon, Node, wait
from lab_dns import DnsServer
from lab_machine import RESOLVER, Machine

ROUTER, INTERNET, METADATA = "10.77.255.254", "203.0.113.1", "198.51.100.254"


@functools.cache
def get_router():
    """Not by this program's pid, whose namespace changes whenever the main thread enters a machine."""
    return Machine.create(ROUTER, is_new=False)


def add_machine(address, *ranges):
    """A new machine, to which the router also sends the ranges."""
    router, machine = get_router(), Machine.create(address)
    link = "lab" + socket.inet_aton(address).hex()
    router.sysctl("ipv4/ip_forward", 1)
    router.ip(f"link add {link} type veth peer name eth0 netns {machine.pid}", f"address add {ROUTER} peer {address} dev {link}",
              f"link set {link} up", *(f"route add {each} via {address}" for each in ranges))
    machine.ip("link set lo up", f"address add {address} peer {ROUTER} dev eth0", "link set eth0 up", f"route add default via {ROUTER}")
    return machine


def add_internet():
    """(machine, DNS server). Every address of its ranges serves HTTP on ports 80 and 443."""
    ranges = ("203.0.113.0/24", "198.51.100.0/24")
    machine = add_machine(INTERNET, *ranges)
    machine.ip(*(f"route add local {each} dev lo" for each in ranges))
    for port in (80, 443):
        machine.listen(port)
    return machine, DnsServer(RESOLVER, new_socket=machine.socket)


class HostDaemon(Daemon):
    def __init__(self, machine, daemon):
        super().__init__(daemon.name, daemon.argv, daemon.env, daemon.log)
        self.machine = machine

    def start(self):
        with self.machine.entered():
            return super().start()


class Host(Node):
    """A node with a network namespace, and so nftables, of its own."""

    def __init__(self, cluster, number):
        super().__init__(cluster, number)
        self.address, self.gateway = f"10.77.0.{number}", f"{self.subnet}.1"
        self.gateway_mac = f"02:00:00:00:00:{number:02x}"
        self.machine = add_machine(self.address, f"{self.subnet}.0/24")
        self.vk = HostDaemon(self.machine, self.vk)
        self.vk.env.update(VK_NODE_IP=self.address, VK_PEER_ADDR=":12501", VK_METRICS_ADDR=f":{self.metrics_port}",
                           VK_GUEST_NETWORK="Enforce", VK_GUEST_METADATA_CIDRS=f"{METADATA}/32", VK_GUEST_DNS_UPSTREAMS=RESOLVER)
        self.vk.env.setdefault("COCOON_CNI_CONF_DIR", str(self.root))  # a host with cocoon-qemu has its own
        (self.root / "30-guests.conflist").write_text(json.dumps({"name": "cocoon-dhcp", "plugins": [{"type": "bridge", "bridge": self.bridge}]}))

    def forward(self, source, target, port):
        """Makes a port on the target's loopback interface available on the source's."""
        with source.entered(), socket.create_server(("127.0.0.1", port)) as listener, target.entered():
            self.cluster.forward_port(listener.fileno(), port)

    def start(self):
        router = get_router()
        self.machine.sysctl("ipv4/ip_forward", 1)
        if os.path.exists("/proc/sys/net/bridge"):  # the agent must not depend on it
            self.machine.sysctl("bridge/bridge-nf-call-iptables", 0)
        self.forward(self.machine, router, int((self.cluster.dir / "kube/apiserver.port").read_text()))
        self.forward(self.machine, router, int(self.cluster.registry_url.rsplit(":", 1)[1]))
        self.forward(router, self.machine, self.metrics_port)
        with self.machine.entered():
            super().start()
        self.machine.ip(f"link set {self.bridge} address {self.gateway_mac}")  # otherwise it changes with the ports
        return self

    def cocoon(self, *words, check=True):
        with self.machine.entered():
            return super().cocoon(*words, check=check)

    def send_from_boot(self, destination):
        """Guests that boot from now on send as after Guest.keep_sending()."""
        (self.root / "sim").mkdir(exist_ok=True)
        (self.root / "sim/send").write_text(destination)


def add_host(cluster, number=None, host_class=Host, **environment):
    host = host_class(cluster, number or len(cluster.nodes) + 1)
    host.vk.env.update(environment)
    host.name = host.vk.env["VK_NODE_NAME"]
    cluster.nodes.append(host)
    host.start()
    wait(f"node {host.name} Ready", 30, lambda: cluster.node_is_ready(host.name))
    return host


class Guest(Machine):
    """The running guest of a pod. A resumed guest is another process, and needs a new Guest."""

    def __init__(self, cluster, pod):
        self.host = next(node for node in cluster.nodes if node.name == pod["spec"]["nodeName"])
        self.vm_name = pod["metadata"]["annotations"]["vm.cocoonstack.io/name"]
        record = next(vm for vm in self.host.records("vms") if vm["config"]["name"] == self.vm_name)
        super().__init__(record["pid"], pod["status"]["podIP"])

    def keep_sending(self, destination):
        """destination: "ADDRESS:PORT" or "off". A datagram every 2 ms, also from forks and after a resume."""
        self.host.cocoon("vm", "exec", self.vm_name, "--", "send", destination)


class LabCluster(SharedCluster):
    """For run_suite(cluster_class=LabCluster): every node that a case adds is a Host."""

    def start_servers(self):
        self.internet, self.dns = add_internet()
        self.pod_numbers = itertools.count(1)
        super().start_servers()

    def add_node(self, **environment):
        with self.node_lock:
            return add_host(self, **environment)

    def guest(self, namespace, name="demo-0"):
        return Guest(self, self.api.must("GET", f"/api/v1/namespaces/{namespace}/pods/{name}"))

    def add_pod(self, namespace, name, labels=None, ports=()):
        """The machine of an ordinary pod. The pod has no node: the test reports its status."""
        machine, path = add_machine(f"10.244.0.{next(self.pod_numbers)}"), f"/api/v1/namespaces/{namespace}/pods"
        self.api.must("POST", path, {"metadata": {"name": name, "labels": labels or {}}, "spec": {
            "schedulerName": "none", "containers": [{"name": "main", "image": "none", "ports": list(ports)}]}})
        self.api.merge(f"{path}/{name}/status", {"status": {
            "phase": "Running", "podIP": machine.address, "podIPs": [{"ip": machine.address}]}})
        return machine
