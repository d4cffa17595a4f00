"""A stage of make demo GUEST=qemu: a real guest reads a Secret's value, from its file and in an exec session."""
import secrets
from collections.abc import Callable

from cluster import IMAGE, Cluster, wait
from scenario import NAMESPACE, expect

NAME = "reader"
POD = f"{NAME}-0"


def read_secret(cluster: Cluster, say: Callable[[str], None], patience: int) -> None:
    """Creates a Secret and a set of its own, and deletes both again."""
    def kubectl(*words: str) -> str:
        return str(cluster.kubectl("-n", NAMESPACE, *words))

    def is_delivered() -> bool:
        conditions = cluster.cocoonset(NAME, NAMESPACE).get("status", {}).get("conditions", [])
        return {"Ready", "EnvironmentDelivered"} <= {c["type"] for c in conditions if c["status"] == "True"}

    value = f"it's $(not a command) {secrets.token_hex(4)}"
    say(f"applying a Secret, and CocoonSet {NAME} with that Secret in spec.agent.envFrom")
    cluster.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": NAME, "namespace": NAMESPACE},
                   "stringData": {"API_KEY": value}})
    cluster.apply({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet",
                   "metadata": {"name": NAME, "namespace": NAMESPACE},
                   "spec": {"snapshotPolicy": "never",
                            "agent": {"image": IMAGE, "mode": "run", "envFrom": [{"secretRef": {"name": NAME}}]}}})
    wait(f"{NAME} is ready and has its variables", patience, is_delivered, 0.2)
    expect("API_KEY in the guest", kubectl("exec", POD, "--", "sh", "-c", 'printf %s "$API_KEY"'), value)
    say(f"  kubectl exec {POD}: the guest's shell has API_KEY={value!r}")
    expect("owner, mode and file system of /run/cocoon/env",
           kubectl("exec", POD, "--", "sh", "-c", "cd /run/cocoon; stat -c '%u %a' env; stat -f -c %T env").split(),
           ["0", "600", "tmpfs"])
    say("  it comes from /run/cocoon/env, on a tmpfs, which only root can read")
    kubectl("delete", f"cocoonset/{NAME}", f"secret/{NAME}", f"--timeout={patience}s")
    wait(f"the VM of {NAME} is gone", patience, lambda: not any(NAME in vm for node in cluster.nodes for vm in node.vms()))
