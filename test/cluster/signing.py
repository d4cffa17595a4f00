"""A control plane that signs kubelets' certificates and verifies them, as k3s and GKE do."""
import pathlib
import sys

from cluster import REPO

sys.path.insert(1, str(REPO / "test/integration"))
from kubelet_suite import Certificates  # noqa: E402


def verify_kubelets(cluster, host, address):
    """Before start_servers(). Returns the path of the real kubelet's certificate and key, which is an absolute link as after a rotation."""
    certificates = Certificates(cluster.dir / "kubelet-pki")
    certificates.serving("kubelet", host, address, "ca")
    path = certificates.path
    pair, current = pathlib.Path(path("kubelet.pem")), pathlib.Path(path("current.pem"))
    pair.write_text("".join(pathlib.Path(path(name)).read_text() for name in ("kubelet.crt", "kubelet.key")))
    current.symlink_to(pair)
    cluster.env["KUBE_APISERVER_FLAGS"] = (
        f"--client-ca-file={path('ca.crt')} --kubelet-certificate-authority={path('ca.crt')} --kubelet-preferred-address-types=InternalIP "
        f"--kubelet-client-certificate={path('apiserver.crt')} --kubelet-client-key={path('apiserver.key')}")
    cluster.env["KUBE_CONTROLLER_FLAGS"] = f"--cluster-signing-cert-file={path('ca.crt')} --cluster-signing-key-file={path('ca.key')}"
    return current
