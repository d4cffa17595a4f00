"""Access to guests: through the kubelet API, and by ping."""
import pathlib
import subprocess
import sys

from cluster import REPO


def kubelet_access(directory):
    """Flags with which kube-apiserver may ask the nodes for logs."""
    sys.path.insert(1, str(REPO / "test/integration"))
    from kubelet_suite import Certificates
    certificates = Certificates(pathlib.Path(directory) / "pki")
    return " ".join([f"--client-ca-file={certificates.path('ca.crt')}",
                     f"--kubelet-client-certificate={certificates.path('apiserver.crt')}",
                     f"--kubelet-client-key={certificates.path('apiserver.key')}",
                     "--kubelet-preferred-address-types=InternalIP"])


def allow_kubelet_access(cluster):
    cluster.env["KUBE_APISERVER_FLAGS"] = kubelet_access(cluster.dir)


def answers_ping(address):
    return subprocess.run(["ping", "-c1", "-W1", address], check=False, stdout=subprocess.DEVNULL,
                          stderr=subprocess.DEVNULL).returncode == 0
