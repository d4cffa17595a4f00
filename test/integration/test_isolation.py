#!/usr/bin/env python3
"""A user with only the role `edit` reaches no guest of another namespace: first without the chart's admission policies,
then with them. Words on the command line choose cases."""
import contextlib
import json
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, VM, Case, cocoonset, expect, expect_in, is_ready, run_suite  # noqa: E402
from cluster import Mismatch, enter_namespace, free_ports, http_get, wait  # noqa: E402
from real_guests import kubelet_access  # noqa: E402
from outside_machine import GATEWAY, GREETING, PORT, start_machine  # noqa: E402
from tenants import TenantCluster, User, install_policies  # noqa: E402

MACHINE = "192.0.2.7"


class OpenCluster(TenantCluster):
    has_policies = False


@contextlib.contextmanager
def neighbour_of(case):
    """Another namespace on the same nodes."""
    with Case(case.cluster, f"b-{case.namespace}") as neighbour:
        neighbour.nodes, neighbour.pool = case.nodes, case.pool
        yield neighbour
        neighbour.api.must("DELETE", neighbour.sets)


def create_set(case, user, name="demo", static=None, **spec):
    """static: {name of a toolbox: (staticIP, staticVMID)}"""
    manifest = cocoonset(name, nodePool=case.pool, **spec)
    manifest["spec"]["toolboxes"] = [{"name": box, "mode": "static", "staticIP": ip, "staticVMID": vm}
                                     for box, (ip, vm) in (static or {}).items()]
    user.api.must("POST", case.sets, manifest)


def await_pod(case, name, condition):
    return wait(f"pod {name}", PATIENCE, lambda: next(filter(condition, case.pod_history.versions(name)), None))


def await_message(case, name, text):
    return await_pod(case, name, lambda pod: text in pod["status"].get("message", ""))


def failure_of(user, *words):
    try:
        output = user.kubectl(*words)
    except Mismatch as problem:
        return str(problem)
    raise Mismatch(f"kubectl {' '.join(words)} succeeded: {output}")


def get_through(user, pod):
    port = free_ports(1)[0]
    with subprocess.Popen(["kubectl", f"--kubeconfig={user.kubeconfig}", "-n", user.namespace, "port-forward", pod,
                           f"{port}:{PORT}"], env=user.cluster.env, stdout=subprocess.PIPE, text=True) as client:
        try:
            expect_in("kubectl port-forward", "Forwarding from", client.stdout.readline())
            return http_get(f"http://127.0.0.1:{port}/")
        finally:
            client.terminate()


def static_toolbox(case):
    node, user = case.add_node(), User(case.cluster, case.namespace)
    far = case.add_node(VK_NODE_POOL=f"{case.pool}-far")
    with neighbour_of(case) as neighbour:
        guests = neighbour.start(cocoonset(), cocoonset("far", nodePool=f"{case.pool}-far"))
        expect("nodes", neighbour.placement(), {"demo-0": node.name, "far-0": far.name})
        pods, vm_id = neighbour.pods(), node.vms()[neighbour.vm_name()]["id"]
        vms = {"name": (MACHINE, neighbour.vm_name()), "id": (MACHINE, vm_id), "prefix": (MACHINE, vm_id[:4])}
        addresses = {"near": pods["demo-0"]["status"]["podIP"], "far": pods["far-0"]["status"]["podIP"],
                     "node": f"{node.subnet}.1", "host": GATEWAY, "loopback": "127.0.0.1"}
        create_set(case, user, static={**vms, **{box: (ip, "x") for box, ip in addresses.items()}})
        for box in vms:
            await_pod(case, f"demo-{box}", is_ready)
            expect_in("exec", "staticVMID does not give access", failure_of(user, "exec", f"demo-{box}", "--", "boot-id"))
        for verb in ("logs", "attach"):
            expect_in(verb, "staticVMID does not give access", failure_of(user, verb, "demo-id"))
        expect("response of the machine", get_through(user, "demo-name"), GREETING)
        for box, ip in addresses.items():
            pod = await_message(case, f"demo-{box}", f"staticIP {ip} is refused")
            expect("address of a refused toolbox", pod["status"].get("podIP"), None)
        neighbour.expect_kept(guests)


def edited_pod(case):
    """Each pod is bound and has no VM yet. One patch frees it from its set and names the neighbour's guest."""
    node, user = case.add_node(), User(case.cluster, case.namespace)
    with neighbour_of(case) as neighbour:
        guests, theirs = neighbour.start(cocoonset()), neighbour.vm_name()
        vm_id = node.vms()[theirs]["id"]
        edits = {"fork": {VM + "fork-from": theirs}, "prefix": {VM + "fork-from": vm_id[:4]}, "name": {VM + "name": theirs},
                 "dir": {VM + "clone-from-dir": str(node.root / "run/cloudhypervisor" / vm_id), SET + "mode": "clone"}}
        expect("exit status of vk-cocoon", node.vk.stop(), 0)
        for name, annotations in edits.items():
            create_set(case, user, name)
            await_pod(case, f"{name}-0", lambda pod: pod["spec"].get("nodeName"))
            patch = {"metadata": {"ownerReferences": None, "labels": {SET + "name": None}, "annotations": annotations}}
            if case.cluster.has_policies:
                expect_in("patch", " denied request: ",
                          failure_of(user, "patch", "pod", f"{name}-0", "--type=merge", "-p", json.dumps(patch)))
            else:
                user.api.merge(f"{case.core}/pods/{name}-0", patch)
        node.vk.start()
        for name, annotations in edits.items():
            if case.cluster.has_policies:
                case.await_running(name)
            else:
                message = await_message(case, f"{name}-0", f"annotation {next(iter(annotations))}: ")["status"]["message"]
                expect_in("remedy", "an administrator", message)
        user.kubectl("delete", "cocoonsets,pods", "--all", f"--timeout={PATIENCE}s")
        expect("saves and clones", node.calls("snapshot.save") + node.calls("vm.clone"), 0)
        neighbour.expect_kept(guests)


def local_copies(case):
    """A copy takes a little more than 2 MiB, so a namespace may keep two."""
    node, user = case.add_node(COCOON_SIM_MEMORY_MIB="8", VK_LOCAL_COPIES_MIB="5"), User(case.cluster, case.namespace)
    names = ["unsaved", "old", "new"]

    def set_suspend(name, suspend):
        user.api.merge(f"{case.sets}/{name}", {"spec": {"suspend": suspend}})
        case.await_phase("Suspended" if suspend else "Running", name)

    with neighbour_of(case) as neighbour:
        for name in names:
            create_set(case, user, name, hibernatePolicy="release")
        neighbour.start(cocoonset(hibernatePolicy="release"))
        neighbour.suspend()
        for name in names:
            case.await_running(name)
        guests, unsaved = case.boot_ids(), case.vm_name("unsaved-0")
        set_suspend("unsaved", True)
        wait("the pod is released", PATIENCE, lambda: not case.pods("unsaved"))
        tag = case.cluster.dir / "registry/docker/registry/v2/repositories/cocoon" / unsaved / "_manifests/tags/hibernate"
        lost = tag.rename(case.cluster.dir / "lost-tag")
        for name in names[1:]:
            set_suspend(name, True)
        wait("a copy is removed", PATIENCE, lambda: not case.pods() and len(node.snapshots()) == 3)
        expect("copies that had to stay", {unsaved, neighbour.vm_name()} - set(node.snapshots()), set())
        lost.rename(tag)
        for name in names:
            set_suspend(name, False)
            case.await_running(name)
        case.expect_kept(guests)


def container_pod(case):
    node, user = case.add_node(), User(case.cluster, case.namespace)
    user.api.must("POST", f"{case.core}/pods", {"metadata": {"name": "job"}, "spec": {
        "nodeSelector": {"cocoonstack.io/pool": case.pool}, "tolerations": [{"operator": "Exists"}],
        "containers": [{"name": "c", "image": "x"}]}})
    pod = await_message(case, "job", f"node {node.name} runs no containers")
    expect_in("remedy", "does not tolerate the taint virtual-kubelet.io/provider", pod["status"]["message"])


def require_policies(cluster):
    if not cluster.has_policies:
        install_policies(cluster)
        cluster.has_policies = True


def static_policies(case):
    require_policies(case.cluster)
    static_toolbox(case)


def edited_policies(case):
    require_policies(case.cluster)
    edited_pod(case)


if __name__ == "__main__":
    enter_namespace()
    start_machine(MACHINE)
    sys.exit(run_suite([static_toolbox, edited_pod, local_copies, container_pod], alone=[static_policies, edited_policies],
                       prepare=lambda cluster: cluster.env.update(KUBE_APISERVER_FLAGS=kubelet_access(cluster.dir)),
                       cluster_class=OpenCluster))
