"""What a set and `kubectl cocoon doctor` report about the guests' network."""
import subprocess

from cases import PATIENCE, expect
from cluster import wait

DEFAULT_DENY = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "default-deny"},
                "spec": {"podSelector": {}, "policyTypes": ["Ingress", "Egress"]}}


def await_enforcement(case, wanted, name="demo"):
    """wanted: (status, reason) of the set's condition, or None for no condition."""
    def is_reported():
        conditions = case.cocoonset(name).get("status", {}).get("conditions", [])
        expect("the condition", next(((c["status"], c["reason"]) for c in conditions if c["type"] == "NetworkPolicyEnforced"), None),
               wanted)
        return True
    wait(f"NetworkPolicyEnforced of {name}", PATIENCE, is_reported, 0.2)


def doctor_report(cluster):
    return subprocess.check_output([cluster.build / "kubectl-cocoon", "doctor", "--skip=crds,operator,cli,kubelet,registry"],
                                   env=cluster.env, text=True)
