"""A stage of make demo GUEST=qemu: a real guest goes idle and hibernates, and one connection wakes it. There is no kubelet
and no kube-proxy, so the stage reports its activator's pod as ready, and connects to what the EndpointSlice names."""
import contextlib
import time
from collections.abc import Callable, Iterator

from activators import SYSTEM, Activator, endpoints_of, read_boot_id, send_request, slices_path
from api import Api
from cluster import IMAGE, Cluster, wait
from scenario import NAMESPACE, expect

NAME = "sandbox"
IDLE = {"suspendAfter": "10s", "cpuThreshold": "500m"}  # emulation uses the processor while the guest does not


@contextlib.contextmanager
def running_activator(cluster: Cluster, api: Api, patience: int) -> Iterator[Activator]:
    pods = f"/api/v1/namespaces/{SYSTEM}/pods"
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": SYSTEM}})
    wait("the activator's pod is admitted", patience, lambda: api.must("POST", pods, {
        "metadata": {"name": "activator", "labels": {"app.kubernetes.io/name": "cocoon-activator"}},
        "spec": {"schedulerName": "none", "containers": [{"name": "activator", "image": "none"}]}}))
    activator = Activator(cluster, "10.99.0.1", cluster.kubeconfig)
    try:
        activator.start().pod = "activator"
        activator.report(api, is_ready=True)
        yield activator
    finally:
        status = activator.stop()
    expect("exit status of the activator", status, 0)
    api.must("DELETE", f"{pods}/activator")


def wake_on_connection(cluster: Cluster, say: Callable[[str], None], patience: int) -> None:
    """Creates a set of its own, and deletes it again. The operator must have been started with ACTIVATOR_NAMESPACE."""
    api = Api(cluster.dir / "kube")

    def endpoints() -> list[tuple[str, int]]:
        return endpoints_of(api.get(f"{slices_path(NAMESPACE)}/{NAME}-cocoon"))

    def status() -> dict:
        return cluster.cocoonset(NAME, NAMESPACE).get("status", {})

    def vms() -> list[str]:
        return [vm for node in cluster.nodes for vm in node.vms() if NAME in vm]

    with running_activator(cluster, api, patience) as activator:
        say(f"starting an activator, and applying CocoonSet {NAME} with a Service for port 8080 of its guest")
        cluster.apply({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet",
                       "metadata": {"name": NAME, "namespace": NAMESPACE},
                       "spec": {"snapshotPolicy": "never", "agent": {"image": IMAGE, "mode": "run"},
                                "service": {"ports": [{"port": 80, "targetPort": 8080}]}}})
        guest = wait("the Service leads to the guest", patience, lambda: [e for e in endpoints() if e[1] == 8080], 0.2)[0]
        boot_id = wait("the guest answers", patience, lambda: read_boot_id(send_request(guest)), 0.2)
        say(f"  the Service leads to the guest at {guest[0]}: boot id {boot_id}")

        say(f"spec.idle.suspendAfter: {IDLE['suspendAfter']}")
        cluster.patch("cocoonset", NAME, {"spec": {"idle": IDLE}}, NAMESPACE)
        wait(f"{NAME} is suspended", patience, lambda: status().get("phase") == "Suspended", 0.5)
        expect("status.suspendReason, and VMs on the hosts", (status().get("suspendReason"), vms()), ("Idle", []))
        held = endpoints()
        expect("endpoints of the idle set", [address for address, _ in held], [activator.address])
        say(f"  it went idle and hibernated; the Service leads to the activator at {held[0][0]}:{held[0][1]}")

        connected = time.monotonic()
        expect("boot id through the activator", read_boot_id(send_request(held[0], patience)), boot_id)
        say(f"  one connection woke it, and got the response after {time.monotonic() - connected:.1f} s: boot id {boot_id}")
    cluster.kubectl("-n", NAMESPACE, "delete", f"cocoonset/{NAME}", f"--timeout={patience}s")
    wait(f"the VM of {NAME} is gone", patience, lambda: not vms())
