"""Makes the test's host an ordinary node: containerd, a kubelet, and kube-proxy in IPVS mode. Nothing of cocoon is installed."""
import json
import pathlib

from host_disk import ADDRESS
from vm_host import CLUSTER_ADDRESS, Host

NAME, PODS = "real-host", "10.89.0.0/24"
PACKAGES = ["containerd", "runc", "mount", "containernetworking-plugins", "iptables", "ipset"]


def service(command: str) -> str:
    return (f"[Unit]\nAfter=containerd.service\n[Service]\nExecStart={command} --kubeconfig=/etc/kubernetes/kubeconfig\n"
            "Restart=always\nRestartSec=10\nEnvironment=GOGC=400\n[Install]\nWantedBy=multi-user.target\n")


def join(host: Host, programs: pathlib.Path, kubeconfig: pathlib.Path, pair: pathlib.Path, pause_image: str) -> None:
    registry, cri, api = pause_image.split("/")[0], 'plugins."io.containerd.grpc.v1.cri"', kubeconfig.parent / "certs/apiserver.crt"
    files = {
        "kubernetes/api.crt": api.read_text(), "kubernetes/kubelet.pem": pair.read_text(),
        "kubernetes/kubeconfig": kubeconfig.read_text().replace("127.0.0.1", CLUSTER_ADDRESS).replace(str(api), "/etc/kubernetes/api.crt"),
        "kubernetes/kubelet.json": json.dumps({
            "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "cgroupDriver": "systemd",
            "tlsCertFile": "kubelet.pem", "tlsPrivateKeyFile": "kubelet.pem", "runtimeRequestTimeout": "10m",
            "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}}, "authorization": {"mode": "AlwaysAllow"},
            "shutdownGracePeriod": "600s", "shutdownGracePeriodCriticalPods": "590s"}),
        "containerd/config.toml": (
            f'version = 2\n[{cri}]\nsandbox_image = "{pause_image}"\ndisable_apparmor = true\n[{cri}.cni]\nbin_dir = "/usr/lib/cni"\n'
            f'[{cri}.registry.mirrors."{registry}"]\nendpoint = ["http://{registry}"]\n[{cri}.containerd.runtimes.runc]\n'
            f'runtime_type = "io.containerd.runc.v2"\n[{cri}.containerd.runtimes.runc.options]\nSystemdCgroup = true\n'),
        "cni/net.d/10-pods.conflist": json.dumps({"cniVersion": "0.4.0", "name": "pods", "plugins": [
            {"type": "ptp", "ipMasq": True, "ipam": {"type": "host-local", "subnet": PODS, "routes": [{"dst": "0.0.0.0/0"}]}}]}),
        "systemd/system/kubelet.service": service(f"kubelet --config=/etc/kubernetes/kubelet.json --node-ip={ADDRESS} --housekeeping-interval=1m"),
        "systemd/system/kube-proxy.service": service(f"kube-proxy --proxy-mode=ipvs --cluster-cidr={PODS} --ipvs-sync-period=10m")
        + "[Service]\nExecStartPre=iptables -P FORWARD DROP\nExecStartPre=modprobe -a ip_vs ip_vs_rr nf_conntrack\n",
    }
    for name, text in files.items():
        host.write(f"/etc/{name}", text.encode())
    for name in ("kubelet", "kube-proxy"):
        host.write(f"/usr/local/bin/{name}", (programs / name).read_bytes(), "755")
    host.run("systemctl restart containerd; systemctl enable --now kubelet kube-proxy")
