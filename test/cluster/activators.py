"""A cluster with the chart's activator, without a kubelet and kube-proxy. The Deployment's pods are never scheduled:
the test runs a process for each, on an address of its own network namespace, and reports the pod as ready."""
import pathlib
import re
import socket
import subprocess

from cases import PATIENCE, SharedCluster
from cluster import REPO, Daemon, Mismatch, free_ports, http_get, wait

SYSTEM = "cocoon-system"
TEMPLATES = ("operator-rbac", "activator-rbac", "activator", "admission-activator")
POLICY_FLAGS = ("--enforce-network-policy", "--guest-cidrs", "--guest-allow")
METRIC = "cocoon_operator_activator_"


def slices_path(namespace):
    return f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"


def endpoints_of(found, port_name="tcp-80"):
    """[(address, port)] to which kube-proxy would send a connection, given an EndpointSlice or None."""
    found = found or {}
    return [(endpoint["addresses"][0], port["port"]) for endpoint in found.get("endpoints") or []
            for port in found.get("ports") or [] if port["name"] == port_name]


def send_request(endpoint, seconds=PATIENCE * 3):
    connection = socket.create_connection(endpoint, timeout=seconds)
    connection.sendall(b"GET /state HTTP/1.0\r\n\r\n")
    return connection


def read_boot_id(connection):
    with connection, connection.makefile("rb") as response:
        return response.read().decode().split()[-1]


class Activator(Daemon):
    def __init__(self, cluster, address, kubeconfig, *flags):
        self.address, self.pod = address, None
        self.metrics_port, self.health_port = free_ports(2)
        subprocess.run(["ip", "addr", "add", f"{address}/32", "dev", "lo"], check=True)
        super().__init__(f"activator-{address}", [
            cluster.build / "cocoon-operator", "activator", f"--bind-address={address}", "--shutdown-delay=0s",
            "--drain-timeout=1s", f"--metrics-bind-address=127.0.0.1:{self.metrics_port}",
            f"--health-probe-bind-address=127.0.0.1:{self.health_port}", f"--kubeconfig={kubeconfig}",
            *flags], cluster.env, cluster.dir / f"activator-{address}.log")

    def start(self):
        super().start()
        wait(f"{self.name} is ready", PATIENCE, lambda: http_get(f"http://127.0.0.1:{self.health_port}/readyz"), 0.05)
        return self

    def report(self, api, is_ready):
        api.merge(f"/api/v1/namespaces/{SYSTEM}/pods/{self.pod}/status", {"status": {
            "podIP": self.address, "podIPs": [{"ip": self.address}],
            "conditions": [{"type": "Ready", "status": str(is_ready)}]}})

    def metrics(self):
        return http_get(f"http://127.0.0.1:{self.metrics_port}/metrics")

    def metric(self, series):
        found = re.search(rf"^{METRIC}{re.escape(series)} (\S+)", self.metrics(), re.M)
        return float(found.group(1)) if found else 0

    def count(self, result):
        return self.metric(f'connections_total{{result="{result}"}}')

    def await_held(self, count):
        wait(f"{self.name} holds {count}", PATIENCE, lambda: self.metric("held_connections") == count, 0.05)

    def await_port(self, port, is_open=True):
        """Looks at the kernel's table: a connection would wake the set."""
        local = f"{socket.inet_aton(self.address)[::-1].hex().upper()}:{port:04X} 00000000:0000 0A"
        wait(f"port {port} of {self.name} is {'open' if is_open else 'closed'}", PATIENCE,
             lambda: (local in pathlib.Path("/proc/net/tcp").read_text()) == is_open, 0.05)


class ActivatorCluster(SharedCluster):
    """The operator and the activators have the rights of the chart."""
    chart_values = ()
    activator_subnet = "10.99.0"

    def __init__(self, directory):
        super().__init__(directory)
        self.activators, self.extra_activators = [], []

    def token_of(self, account):
        return self.api.must("POST", f"/api/v1/namespaces/{SYSTEM}/serviceaccounts/{account}/token", {"spec": {}})["status"]["token"]

    def kubeconfig_of(self, account):
        path = self.dir / f"{account}.kubeconfig"
        path.touch(mode=0o600)
        path.write_text(re.sub(r'token: ".*?"', f'token: "{self.token_of(account)}"', self.kubeconfig.read_text()))
        return path

    def install(self):
        helm = subprocess.run([REPO / "hack/kube", "helm"], check=True, capture_output=True, text=True).stdout.strip()
        text = subprocess.run([helm, "template", "cocoon", REPO / "charts/cocoon", "-n", SYSTEM, "--set",
                               "registry.url=none,activator.enabled=true",
                               *(f"--set={value}" for value in self.chart_values),
                               *(f"--show-only=templates/{name}.yaml" for name in TEMPLATES)],
                              check=True, capture_output=True, text=True).stdout
        self.api.must("POST", "/api/v1/namespaces", {
            "metadata": {"name": SYSTEM, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        self.apply(text)

    def start_daemons(self):
        self.install()
        usual, self.activator_kubeconfig = self.env, self.kubeconfig_of("cocoon-activator")
        self.env = dict(usual, KUBECONFIG=str(self.kubeconfig_of("cocoon-operator")), ACTIVATOR_NAMESPACE=SYSTEM,
                        ENDPOINTS_DELAY="3s")
        try:
            super().start_daemons()
        finally:
            self.env = usual
        pods = wait("the activator's pods", PATIENCE, lambda: len(found := self.pods(SYSTEM)) == 2 and found)
        for number, name in enumerate(pods, 1):
            flags = [flag for flag in pods[name]["spec"]["containers"][0]["args"] if flag.startswith(POLICY_FLAGS)]
            activator = Activator(self, f"{self.activator_subnet}.{number}", self.activator_kubeconfig, *flags)
            self.activators.append(activator)
            activator.start().pod = name
            activator.report(self.api, is_ready=True)

    def add_activator(self, *flags):
        """One that has no pod, and so is in no EndpointSlice."""
        with self.node_lock:
            activator = Activator(self, f"10.99.1.{len(self.extra_activators) + 1}", self.activator_kubeconfig, *flags)
            self.extra_activators.append(activator)
            return activator.start()

    def stop(self, remove=True):
        statuses = {}
        for activator in self.activators + self.extra_activators:
            try:
                statuses[activator.name] = activator.stop()
            except Mismatch as problem:
                statuses[activator.name] = str(problem)
        return {**statuses, **super().stop(remove)}
