"""Kubernetes on the rig's hosts. The API server verifies kubelets' certificates. Pods use a stand-in for the cluster's DNS, and
the rig routes each host's pod subnet, as a cloud does."""
import json
import os
import pathlib
import tempfile

from oci_layout import entry

from . import services
from .host import Host
from .shell import get, run, until

CONTROL_PLANE = Host(1)
TOKEN = "cocoon.0123456789abcdef"
PODS, SERVICES = "10.244.0.0/16", "10.96.0.0/12"
LOADER = "/lib64/ld-linux-x86-64.so.2"


def publish_images(version):
    """The control plane's pods mount their programs from the host, which saves packing and unpacking 220 MiB."""
    with tempfile.TemporaryDirectory() as folder:
        run("gcc", "-O2", "-static", "-s", "-o", f"{folder}/pause", "test/e2e/pause.c")
        files = [entry("pause", pathlib.Path(folder, "pause").read_bytes(), mode=0o755),
                 entry(LOADER[1:], pathlib.Path(LOADER).read_bytes(), mode=0o755)]
    config = {"Entrypoint": ["/pause"], "Env": ["PATH=/opt/kubernetes", "GOGC=400", "GOMEMLIMIT=1GiB"]}
    services.publish(files, config, "registry.k8s.io/pause:rig",
                     *(f"registry.k8s.io/kube-{name}:{version}" for name in ("apiserver", "controller-manager", "scheduler")))


def component(flags):
    return {"extraArgs": [{"name": name, "value": value} for name, value in flags.items()],
            "extraVolumes": [{"name": "programs", "hostPath": "/opt/kubernetes", "mountPath": "/opt/kubernetes", "readOnly": True}]}


def configuration(version):
    kubeadm = {"apiVersion": "kubeadm.k8s.io/v1beta4"}
    return [
        {**kubeadm, "kind": "InitConfiguration", "bootstrapTokens": [{"token": TOKEN}], "nodeRegistration": {"taints": []},
         "skipPhases": ["preflight", "addon"], "timeouts": {"controlPlaneComponentHealthCheck": "10m", "kubernetesAPICall": "5m"}},
        {**kubeadm, "kind": "ClusterConfiguration", "kubernetesVersion": version, "encryptionAlgorithm": "ECDSA-P256",
         "etcd": {"external": {"endpoints": [services.ETCD]}}, "networking": {"podSubnet": PODS, "serviceSubnet": SERVICES},
         "proxy": {"disabled": True}, "dns": {"disabled": True},
         "apiServer": component({"kubelet-certificate-authority": "/etc/kubernetes/pki/ca.crt",
                                 "enable-admission-plugins": "NodeRestriction,OwnerReferencesPermissionEnforcement"}),
         "controllerManager": component({"leader-elect": "false"}), "scheduler": component({"leader-elect": "false"})},
        {"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "serverTLSBootstrap": True,
         "clusterDNS": [services.CLUSTER_DNS], "cgroupDriver": "cgroupfs", "cgroupsPerQOS": False, "enforceNodeAllocatable": ["none"],
         "localStorageCapacityIsolation": False, "failSwapOn": False, "oomScoreAdj": 0,
         "evictionHard": {"memory.available": "0%"}, "imageGCHighThresholdPercent": 100,
         # Without cgroupsPerQOS the code that resizes pods crashes the kubelet. From 1.35 on it cannot be turned off.
         "featureGates": {"InPlacePodVerticalScaling": False} if int(version.split(".")[1]) < 35 else {}}]


def complete_node(host):
    """Does what kubeadm leaves to the administrator, and waits until the Node is Ready."""
    host.path("/etc/kubernetes/kube-proxy.conf").write_text(
        CONTROL_PLANE.run("kubeadm", "kubeconfig", "user", "--client-name=system:kube-proxy", "--config=/etc/kubeadm.yaml"))
    subnet = until(f"the pod subnet of {host.name}", lambda: get("node", host.name)["spec"].get("podCIDR"))
    run("ip", "route", "replace", subnet, "via", host.address)

    def has_certificate():
        for request in get("csr", "--field-selector=spec.signerName=kubernetes.io/kubelet-serving")["items"]:
            if request["spec"]["username"] == f"system:node:{host.name}" and not request["status"]:
                run("kubectl", "certificate", "approve", request["metadata"]["name"])
        return host.path("/var/lib/kubelet/pki/kubelet-server-current.pem").is_symlink()
    until(f"the serving certificate of {host.name}", has_certificate)
    until(f"{host.name} is Ready", lambda: run("kubectl", "wait", f"node/{host.name}", "--for=condition=Ready"))


def init():
    """Powers on the first host, which runs the control plane and takes other pods too."""
    version = run("kubeadm", "version", "-o", "short")
    publish_images(version)
    CONTROL_PLANE.power_on()
    CONTROL_PLANE.path("/etc/kubeadm.yaml").write_text("\n---\n".join(map(json.dumps, configuration(version))))
    CONTROL_PLANE.run("kubeadm", "init", "--config=/etc/kubeadm.yaml")
    kubeconfig = pathlib.Path(os.environ["KUBECONFIG"])
    kubeconfig.touch(0o600)
    kubeconfig.write_text(CONTROL_PLANE.path("/etc/kubernetes/admin.conf").read_text())
    run("ip", "route", "add", SERVICES, "via", CONTROL_PLANE.address)
    complete_node(CONTROL_PLANE)


def join(host):
    """Powers on a new host, and adds it to the cluster."""
    host.power_on()
    host.run("kubeadm", "join", f"{CONTROL_PLANE.address}:6443", f"--token={TOKEN}", "--skip-phases=preflight",
             "--discovery-token-unsafe-skip-ca-verification")
    complete_node(host)
