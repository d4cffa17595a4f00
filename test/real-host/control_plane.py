"""What runs outside of the host: Kubernetes with the chart, the registry, the operator and an activator."""
import os
import pathlib
import re
import socket
import subprocess

import manual
from activators import SYSTEM, Activator
from api import Api
from cluster import REPO, Cluster, wait
from vm_host import CLUSTER_ADDRESS, PATIENCE
from real_guests import kubelet_access


class ControlPlane(Cluster):
    """There is no kubelet, so the chart's Deployments stay Pending, and processes with their service accounts stand in."""
    registry_host = CLUSTER_ADDRESS
    election_flag = f"--lease-namespace={SYSTEM}"

    def __init__(self, directory: pathlib.Path, variant: str):
        os.environ["KUBE_APISERVER_FLAGS"] = kubelet_access(directory)
        super().__init__(directory, variant, nodes=0)
        self.activator = None

    def start(self) -> None:
        self.start_servers()
        self.env["PATH"] = f"{self.build}:{self.env['PATH']}"
        helm = subprocess.check_output([REPO / "hack/kube", "helm"], text=True).strip()
        subprocess.check_output([helm, "install", "cocoon", REPO / "charts/cocoon", "-n", SYSTEM, "--create-namespace",
                                 "--skip-crds", "--no-hooks", "--set",
                                 f"registry.url={self.registry_setting},registry.open=true", "--set", "node.enabled=false,node.guestNetwork.cidrs={10.90.0.0/16}",
                                 "--set", "node.environmentNamespaces={default}"], env=self.env)
        admin = self.env
        self.env = dict(admin, KUBECONFIG=str(self.kubeconfig_of("cocoon-operator")), ACTIVATOR_NAMESPACE=SYSTEM)
        try:
            self.start_daemons()
        finally:
            self.env = admin
        self.activator = Activator(self, "10.91.0.3", self.kubeconfig_of("cocoon-activator"), f"--hold-timeout={PATIENCE}s")
        self.activator.start().pod = wait("the activator's pod", 60, lambda: [p for p in self.pods(SYSTEM) if "activator" in p])[0]
        self.activator.report(Api(self.dir / "kube"), is_ready=True)

    def kubeconfig_of(self, account: str) -> pathlib.Path:
        token = self.kubectl("-n", SYSTEM, "create", "token", account, "--duration=48h").strip()
        path = self.dir / f"{account}.kubeconfig"
        path.write_text(re.sub(r'token: ".*?"', f'token: "{token}"', self.kubeconfig.read_text()))
        return path

    def host_kubeconfig(self) -> bytes:
        """Made by the commands of docs/reference/cocoon-cli.md, with an address of the API server that the host reaches."""
        script = manual.blocks("docs/reference/cocoon-cli.md", "Hosts without the DaemonSet", "sh")[0]
        subprocess.check_output(["sh", "-ec", script], cwd=self.dir, env=self.env)
        port = int((self.dir / "kube/apiserver.port").read_text())
        with socket.create_server((CLUSTER_ADDRESS, port)) as listener:
            self.forward_port(listener.fileno(), port)
        return (self.dir / "kubeconfig").read_text().replace("127.0.0.1", CLUSTER_ADDRESS).encode()

    def stop(self, remove=True):
        if self.activator:
            self.activator.kill()
        return super().stop(remove)
