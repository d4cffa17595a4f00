"""Nodes that the chart prepares, in the network lab. The chart is installed with its recommended values. There is no kubelet, so
processes with the arguments and accounts of its pods stand in for them.

The router imitates a cloud: it knows each node's address and pods, 10.244.N.0/24, and drops other source addresses. Each node
imitates flannel's masquerading and Docker's FORWARD policy, and has a strict reverse path filter."""
import base64
import contextlib
import itertools
import json
import os
import re
import signal
import socket
import subprocess

from activators import POLICY_FLAGS, SYSTEM, Activator
from cases import PATIENCE
from cluster import REPO, Daemon, Node, wait
from lab_machine import RESOLVER, Machine
from network_lab import HostDaemon, LabCluster, add_machine, get_router

AGENTS, PODS = "cocoon-node", "10.244.0.0/16"
TABLE = f"/api/v1/namespaces/{AGENTS}/secrets/cocoon-host-network"
FLEET_FLAGS = ("--node-namespace", "--guest-range", "--host-labels", "--approve-certificates", "--guest-mtu",
               "--node-cidrs")
BRIDGE = "cocoon-br"


def output_of(*words):
    return subprocess.check_output(words, text=True).strip()


def download():
    """Before enter_namespace(), which leaves no way out."""
    if not os.environ.get("CLUSTER_NAMESPACE"):
        output_of(REPO / "hack/host-files", "--debian")
        output_of(REPO / "hack/kube", "build", "kube-proxy")


class LabNode:
    def __init__(self, cluster, number, is_vm_host, root_name="cocoon"):
        self.cluster, self.number, self.name, self.address = cluster, number, f"node-{number}", f"10.77.0.{number}"
        self.machine = add_machine(self.address, f"10.244.{number}.0/24")
        self.dir, self.root = cluster.dir / self.name, cluster.dir / f"cocoon-node-{number}/{root_name}"
        self.dir.mkdir()
        self.pod_numbers, self.proxy, self.agent = itertools.count(2), None, None
        self.env = dict(cluster.env, KUBECONFIG=str(cluster.kubeconfig_of(AGENTS, "cocoon-host")), COCOON_ROOT_DIR=str(self.root),
                        OCI_REGISTRY=cluster.oci_registry, PATH=f"{cluster.files}/tools/net:/usr/bin")
        for port in (cluster.api.port, int(cluster.registry_url.rsplit(":", 1)[1])):
            cluster.forward_into(self.machine, port)
        self.machine.sysctl("ipv4/conf/all/rp_filter", 1)
        self.machine.run("iptables-restore", input=(
            f"*filter\n:FORWARD DROP\n-A FORWARD -s {PODS} ! -d 10.92.0.0/14 -j ACCEPT\n-A FORWARD -s 203.0.113.0/24 -d {PODS} -j ACCEPT\n"
            f"COMMIT\n*nat\n-A POSTROUTING -s {PODS} ! -d {PODS} -j MASQUERADE\n-A POSTROUTING ! -s {PODS} -d {PODS} -j MASQUERADE\nCOMMIT\n"))
        cluster.register(self.name, self.address, is_vm_host)
        words = [word.replace("$(NODE_NAME)", self.name) for word in cluster.container("daemonsets", AGENTS, "cocoon-network")["args"]]
        self.network = self.daemon("network", [cluster.build / "cocoon-host", *words, f"--directory={self.dir}"], self.env)

    def daemon(self, name, argv, env):
        self.cluster.daemons.append(HostDaemon(self.machine, Daemon(name, argv, env, self.cluster.dir / f"{self.name}-{name}.log")))
        return self.cluster.daemons[-1]

    def cocoon_host(self, verb, source=None, under=(), flags=()):
        with self.machine.entered():
            return subprocess.run([*under, self.cluster.build / "cocoon-host", verb, f"--directory={self.dir}", "--host-root=/",
                                   f"--source={source or self.cluster.files}", *flags], env=self.env, capture_output=True, text=True,
                                  timeout=200)

    def await_status(self, part=""):
        def says_so():
            text = self.cocoon_host("status").stderr
            if part not in text or (text and not part):
                raise OSError(text)
            return True
        wait(f"the network of {self.name} says {part!r}", PATIENCE, says_so)

    def start(self):
        self.network.start()
        self.await_status()
        return self

    def subnet(self):
        return json.loads((self.dir / "cni/cocoon-guests.conflist").read_text())["plugins"][0]["ipam"]["subnet"]

    def start_agent(self, **variables):
        cluster = self.cluster
        self.agent = agent = Node(cluster, self.number)
        agent.name, agent.machine = f"{self.name}-cocoon", self.machine
        agent.env.update(COCOON_SIM_BRIDGE=BRIDGE, COCOON_SIM_SUBNET=self.subnet().rsplit(".", 1)[0])
        agent.vk.env.update(agent.env, **cluster.agent_variables(), KUBECONFIG=str(cluster.kubeconfig_of(AGENTS, "vk-cocoon", self.name)),
                            VK_NODE_NAME=agent.name, VK_NODE_IP=self.address, VK_NODE_POOL=self.name, VK_PEER_ADDR=":12501",
                            VK_GUEST_DNS_UPSTREAMS=RESOLVER, COCOON_CNI_CONF_DIR=str(self.dir / "cni"))
        agent.vk.env.update(variables)
        agent.start_network()
        agent.vk = HostDaemon(self.machine, agent.vk).start()
        cluster.nodes.append(agent)
        wait(f"{agent.name} is Ready", PATIENCE, lambda: cluster.node_is_ready(agent.name))
        return self

    def nft(self, command):
        return self.machine.run(f"{self.cluster.files}/tools/net/nft", command)

    def start_proxy(self, mode):
        """With the image's nft. Its sets crash the nft of Debian 12, and must not harm vk-cocoon."""
        program = output_of(REPO / "hack/kube", "build", "kube-proxy") + "/kube-proxy"
        if self.proxy:
            self.proxy.kill()
        self.proxy = self.daemon("kube-proxy", [
            program, f"--kubeconfig={self.cluster.kubeconfig}", f"--hostname-override={self.name}", f"--proxy-mode={mode}",
            f"--cluster-cidr={PODS}", "--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0s",
            "--conntrack-tcp-timeout-close-wait=0s"], dict(self.env, PATH=f"{self.cluster.files}/tools/net:{os.environ['PATH']}")).start()

    def add_pod_machine(self):
        number = next(self.pod_numbers)
        pod, link, gateway = Machine.create(f"10.244.{self.number}.{number}"), f"pod{number}", f"10.244.{self.number}.1"
        self.machine.ip(f"link add {link} type veth peer name eth0 netns {pod.pid}", f"address add {gateway} peer {pod.address} dev {link}",
                        f"link set {link} up")
        pod.ip("link set lo up", f"address add {pod.address} peer {gateway} dev eth0", "link set eth0 up", f"route add default via {gateway}")
        pod.gateway_mac = self.machine.link(link)["address"]
        return pod

    def add_pod(self, namespace, name):
        """With the label app=NAME."""
        pod = self.add_pod_machine()
        self.report_pod(namespace, name, pod.address)
        return pod

    def report_pod(self, namespace, name, address):
        path = f"/api/v1/namespaces/{namespace}/pods"
        self.cluster.api.must("POST", path, {"metadata": {"name": name, "labels": {"app": name}},
                                             "spec": {"nodeName": self.name, "containers": [{"name": "main", "image": "none"}]}})
        self.cluster.api.merge(f"{path}/{name}/status", {"status": {
            "phase": "Running", "podIP": address, "podIPs": [{"ip": address}], "conditions": [{"type": "Ready", "status": "True"}]}})

    def start_unreported_activator(self):
        cluster, machine = self.cluster, self.add_pod_machine()
        flags = [flag for flag in cluster.container("deployments", SYSTEM, "cocoon-activator")["args"] if flag.startswith(POLICY_FLAGS)]
        kubeconfig = cluster.kubeconfig_of(SYSTEM, "cocoon-activator")
        cluster.forward_into(machine, cluster.api.port)
        with machine.entered():
            activator = Activator(cluster, machine.address, kubeconfig, *flags)
            cluster.daemons.append(activator)
            return activator.start()

    def start_activator(self):
        cluster, activator = self.cluster, self.start_unreported_activator()
        name = wait("the activator's pod", PATIENCE, lambda: [name for name in cluster.pods(SYSTEM) if "activator" in name])[0]
        activator.pod = name
        cluster.api.must("POST", f"/api/v1/namespaces/{SYSTEM}/pods/{name}/binding", {"metadata": {"name": name}, "target": {"name": self.name}})
        activator.report(cluster.api, is_ready=True)


class TunnelCluster(LabCluster):
    chart_values = ("hosts.runtime=cli", "hosts.nodeCIDRs={10.64.0.0/12}")
    source = REPO  # of the chart and the host image

    def __init__(self, directory):
        super().__init__(directory)
        self.daemons, self.files = [], self.dir / "image"
        self.env["KUBE_CONTROLLER_FLAGS"] = "--node-monitor-grace-period=1h --node-startup-grace-period=1h"
        self.env["KUBE_APISERVER_FLAGS"] = "--allow-privileged=true"

    def token_of(self, namespace, account, node=None):
        bound = {"boundObjectRef": {"apiVersion": "v1", "kind": "Node", "name": node}} if node else {}
        return self.api.must("POST", f"/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token", {"spec": bound})["status"]["token"]

    def kubeconfig_of(self, namespace, account, node=None):
        path = self.dir / f"{account}-{node}.kubeconfig"
        with self.accounts_lock:
            if not path.exists():
                path.write_text(re.sub(r'token: ".*?"', f'token: "{self.token_of(namespace, account, node)}"', self.kubeconfig.read_text()))
        return path

    def daemon_kubeconfig(self, daemon):
        return str(self.kubeconfig_of(SYSTEM if daemon == "cocoon-operator" else AGENTS, daemon))

    def container(self, kind, namespace, name):
        return self.api.must("GET", f"/apis/apps/v1/namespaces/{namespace}/{kind}/{name}")["spec"]["template"]["spec"]["containers"][0]

    def agent_variables(self):
        """Those of the DaemonSet that also apply outside a pod."""
        return {each["name"]: each["value"] for each in self.container("daemonsets", AGENTS, "vk-cocoon")["env"]
                if re.match("VK_GUEST|VK_ACTIVATOR|VK_SERVING|SNAPSHOT", each["name"])}

    def forward_into(self, machine, port):
        with machine.entered(), socket.create_server(("127.0.0.1", port)) as listener, get_router().entered():
            self.forward_port(listener.fileno(), port)

    def register(self, name, address, is_vm_host):
        self.api.must("POST", "/api/v1/nodes", {
            "metadata": {"name": name, "labels": {"cocoonstack.io/vm-host": "true"} if is_vm_host else {}},
            "status": {"addresses": [{"type": "InternalIP", "address": address}], "conditions": [{"type": "Ready", "status": "True"}]}})

    def table(self):
        """{name: (address, subnet)}"""
        text = base64.b64decode(self.api.must("GET", TABLE).get("data", {}).get("nodes", "")).decode()
        return {name: tuple(rest) for name, *rest in map(str.split, text.splitlines())}

    def start_daemons(self):
        get_router().sysctl("ipv4/conf/all/rp_filter", 1)
        chart = self.source / "charts/cocoon"
        subprocess.run([self.source / "hack/host-files", self.files], check=True,
                       env=dict(self.env, HOST_RUNTIME="cli", COCOON=self.build / "cocoon-sim", CLOUD_HYPERVISOR="/bin/true", BUILD=self.build))
        subprocess.check_output([output_of(REPO / "hack/kube", "helm"), "install", "cocoon", chart, "-n", SYSTEM, "--create-namespace",
                                 "--skip-crds", "--disable-openapi-validation", "--set=node.approveCertificates=true",
                                 f"--set=registry.url={self.oci_registry},activator.replicas=1",
                                 *(f"--set={value}" for value in self.chart_values)], env=self.env)
        self.env.update(ACTIVATOR_NAMESPACE=SYSTEM, ENDPOINTS_DELAY="3s")
        self.operator_flags = [flag for flag in self.container("deployments", SYSTEM, "cocoon-operator")["args"] if flag.startswith(FLEET_FLAGS)]
        super().start_daemons()

    def stop(self, remove=True):
        statuses = {}
        for daemon in self.daemons:
            with contextlib.suppress(ProcessLookupError):
                daemon.kill(signal.SIGTERM)
            if daemon.process and daemon.name == "network":
                statuses[daemon.log.stem] = daemon.process.returncode
        return {**statuses, **super().stop(remove)}
