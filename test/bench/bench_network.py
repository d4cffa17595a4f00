"""make bench, the guests' firewall: from a policy's write to its effect, memory, throughput, and the cost to a wake.
BENCH_NETWORK_GUESTS changes the scale: there are 5 policies and 25 ordinary pods for each guest."""
import concurrent.futures
import os
import pathlib
import queue
import signal
import socket
import statistics
import sys
import tempfile
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import bench
from bench import idle, memory, row
from bench_scale import SET_PATH, percentile
from cases import SET, cocoonset, is_ready
from cluster import Mismatch, enter_namespace, signal_all, wait
from network_lab import INTERNET, LabCluster
from played_nodes import PODS, follow

GUESTS = int(os.environ.get("BENCH_NETWORK_GUESTS", "200"))
CHANGES, WAKES, ROUNDS, GROUPS, IDLE_S = 200, 10, 3, 100, 20
POLICIES = "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies"
PEERS = "/api/v1/namespaces/peers/pods"
STREAM_PORT, STREAM_MIB = 5001, 1024


def add_peer(api, number):
    address = f"10.245.{number // 250}.{number % 250 + 1}"
    api.must("POST", PEERS, {"metadata": {"name": f"peer-{number}", "labels": {"group": str(number % GROUPS)}},
                             "spec": {"containers": [{"name": "main", "image": "none"}]}})
    api.merge(f"{PEERS}/peer-{number}/status", {"status": {"phase": "Running", "podIP": address, "podIPs": [{"ip": address}]}})


def egress_to(udp_port):
    return [{"to": [{"ipBlock": {"cidr": INTERNET + "/32"}}], "ports": [{"port": STREAM_PORT}, {"port": udp_port, "protocol": "UDP"}]}]


def add_policy(api, number):
    peers = {"namespaceSelector": {}, "podSelector": {"matchLabels": {"group": str(number % GROUPS)}}}
    api.must("POST", POLICIES, {"metadata": {"name": f"policy-{number}"}, "spec": {
        "podSelector": {"matchLabels": {SET + "name": f"guest-{number // 5}"}}, "policyTypes": ["Ingress", "Egress"],
        "ingress": [{"from": [peers], "ports": [{"port": 1000 + number}]}], "egress": egress_to(1)}})


class Bench:
    def __init__(self, cluster):
        self.cluster, self.api, self.host = cluster, cluster.api, cluster.add_node(VK_NODE_PODS="256")
        self.ready, self.woken = {}, queue.Queue()
        follow(self.api, PODS, self.notice)

    def notice(self, kind, pod):
        name = pod["metadata"]["name"]
        if kind == "ADDED":
            self.api.must("POST", f"{PODS}/{name}/binding", {"metadata": {"name": name}, "target": {"kind": "Node", "name": self.host.name}})
        if is_ready(pod) and not self.ready.get(name) and name == "guest-1-0":
            self.woken.put(time.monotonic())
        self.ready[name] = is_ready(pod)

    def populate(self):
        self.api.must("POST", "/api/v1/namespaces", {"metadata": {"name": "peers"}})
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda number: add_peer(self.api, number), range(25 * GUESTS)))
            list(pool.map(lambda number: add_policy(self.api, number), range(5 * GUESTS)))
        for number in range(GUESTS):
            self.api.must("POST", SET_PATH, cocoonset(f"guest-{number}"))
        wait("the guests", 600, lambda: sum(list(self.ready.values())) == GUESTS, 0.5)
        self.guest = self.cluster.guest("default", "guest-0-0")
        # Their counters would keep the machine busy. The kernel still responds to their probes.
        signal_all({vm["pid"] for vm in self.host.records("vms")} - {self.cluster.guest("default", "guest-1-0").pid}, signal.SIGSTOP)

    def change_ms(self, policy, port):
        """From before the write until the first datagram that it allows."""
        with self.cluster.internet.socket(socket.SOCK_DGRAM) as server, self.guest.connect(INTERNET, port, "UDP") as client:
            server.bind((INTERNET, port))
            server.settimeout(0.002)

            def arrives():
                client.send(b"x")
                try:
                    return server.recv(1)
                except TimeoutError:
                    return False
            if arrives():
                raise Mismatch(f"port {port} is open before its policy")
            begin = time.monotonic()
            self.api.merge(f"{POLICIES}/{policy}", {"spec": {"egress": egress_to(port)}})
            wait("the policy's effect", 30, arrives, 0)
            return (time.monotonic() - begin) * 1000

    def throughput(self):
        """MiB/s of one TCP stream out of the guest."""
        with self.cluster.internet.entered():
            server = socket.create_server((INTERNET, STREAM_PORT))
        with (server, self.guest.connect(INTERNET, STREAM_PORT) as client, server.accept()[0] as accepted,
              concurrent.futures.ThreadPoolExecutor(1) as pool):
            block, buffer, begin = bytes(1 << 20), bytearray(1 << 20), time.monotonic()
            received = pool.submit(lambda: sum(accepted.recv_into(buffer, 0, socket.MSG_WAITALL) for _ in range(STREAM_MIB)))
            client.setblocking(True)
            for _ in range(STREAM_MIB):
                client.sendall(block)
            return received.result() / (1 << 20) / (time.monotonic() - begin)

    def wake_ms(self):
        path = f"{SET_PATH}/guest-1"
        self.api.merge(path, {"spec": {"suspend": True}})
        wait("the suspend", 60, lambda: self.api.must("GET", path)["status"]["phase"] == "Suspended")
        time.sleep(3)  # the gate opens meanwhile, so that each wake has to close it
        self.woken, begin = queue.Queue(), time.monotonic()
        self.api.merge(path, {"spec": {"suspend": False}})
        return (self.woken.get(timeout=60) - begin) * 1000

    def set_mode(self, mode):
        def reason():
            conditions = self.api.must("GET", f"/api/v1/nodes/{self.host.name}")["status"]["conditions"]
            return next(each["reason"] for each in conditions if each["type"] == "GuestFirewallReady")
        self.host.vk.stop()
        self.host.vk.env["VK_GUEST_NETWORK"] = mode
        self.host.machine.ip(f"link set {self.host.bridge} type bridge nf_call_iptables 0")
        self.host.vk.start()
        wait(f"mode {mode}", 120, lambda: reason() == mode)

    def idle_requests(self):
        """Each 10 s the agent reads its Node and renews its Lease, with or without rules."""
        [(cpu, requests)] = idle([self.host.vk], [self.host.metrics_port], IDLE_S)
        return cpu, requests.get("GET", 0)

    def run(self):
        self.populate()
        row(f"{GUESTS} guests, {5 * GUESTS} policies, {25 * GUESTS} pods: load average", os.getloadavg()[0], "")
        times = [self.change_ms("policy-0", 10000 + number) for number in range(CHANGES)]
        row("  a policy's write to its effect: median", percentile(times, 0.5), "ms")
        row("  the same: p99", percentile(times, 0.99), "ms", 200)
        self.api.must("POST", POLICIES, {"metadata": {"name": "all"}, "spec": {"podSelector": {}, "policyTypes": ["Egress"]}})
        row("  a policy that selects every guest: slowest of 20", max(self.change_ms("all", 20000 + number) for number in range(20)), "ms", 200)
        row("  vk-cocoon: peak resident memory", memory(self.host.vk.pid, "VmHWM"), "MiB", 48)
        rates, wakes, idling = {"Off": [], "Enforce": []}, {"Off": [], "Enforce": []}, {}
        for mode in ["Off", "Enforce"] * ROUNDS:
            self.set_mode(mode)
            wakes[mode] += [self.wake_ms() for _ in range(WAKES)]
            rates[mode] += [self.throughput() for _ in range(3)]
            idling[mode] = idling.get(mode) or self.idle_requests()
        row(f"  idle for {IDLE_S} s: API reads beyond those without rules", idling["Enforce"][1] - idling["Off"][1], "", 0)
        row("  the same: CPU beyond that without rules", idling["Enforce"][0] - idling["Off"][0], "s")
        row("  throughput, against that without rules", statistics.median(rates["Enforce"]) / statistics.median(rates["Off"]), "", least=0.7)
        row("  a wake without rules: median", statistics.median(wakes["Off"]), "ms")
        row("  with rules: slower by", statistics.median(wakes["Enforce"]) - statistics.median(wakes["Off"]), "ms")
        row("  as a ratio", statistics.median(wakes["Enforce"]) / statistics.median(wakes["Off"]), "", 1.45)


def main():
    cluster = LabCluster(tempfile.mkdtemp(prefix="cocoon-network-"))
    cluster.env.update(KUBE_PARTS="apiserver", KUBE_APISERVER_FLAGS="--disable-admission-plugins=ServiceAccount")
    bench.run("bench_network", lambda started: Bench(started).run(), cluster)


if __name__ == "__main__":
    enter_namespace()
    main()
