#!/usr/bin/env python3
"""Snapshots that not every node can resume: too many layers, another runtime or CPU. Nodes with an unsupported agent.
Words on the command line choose cases."""
import contextlib
import json
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "cluster"))
from case_runner import Skipped
from cases import PATIENCE, SET, VM, Suite, cocoonset, cocoonsnapshot, expect, expect_in, run_suites
from cluster import REPO, enter_namespace, wait
from described_qemu import write_described_qemu  # noqa: E402
from tenants import TenantCluster

IDLE = {"suspendAfter": "10s", "networkThreshold": "1Ki"}  # without one, every reading of a guest would be use
TOO_MANY = "its image has too many layers"


@contextlib.contextmanager
def agent_stopped(node):
    expect("exit status of the agent", node.vk.stop(), 0)
    yield
    node.vk.start()


def add_layers(node):
    for path in (node.root / "sim/vms").glob("*.json"):
        record = json.loads(path.read_text())
        record["storage_configs"] = [{"role": "layer"}] * 24 + [{"role": "cow"}]
        path.with_suffix(".new").write_text(json.dumps(record))
        path.with_suffix(".new").replace(path)


def many_layers(case):
    node = case.add_node()
    guests, uids = case.start(cocoonset(hibernatePolicy="release")), case.uids()
    with agent_stopped(node):
        add_layers(node)
    expect_in("the Warning", TOO_MANY, case.await_warning("HibernateUnsupported"))
    for request, withdrawal in (({"suspend": True}, {"suspend": False}), ({"nodeName": "elsewhere"}, {"nodeName": None}),
                                ({"nodePool": "other"}, {"nodePool": case.pool})):
        case.edit(**request)
        case.await_condition(TOO_MANY)
        case.edit(**withdrawal)
        case.await_running()
    case.apply({"apiVersion": SET + "v1", "kind": "CocoonHibernation", "metadata": {"name": "demo-0"},
                "spec": {"podRef": {"name": "demo-0"}, "desire": "Hibernate"}})
    case.await_condition(TOO_MANY)
    case.kubectl("delete", "cocoonhibernation", "demo-0")
    case.await_running()
    case.expect_kept(guests)
    case.api.must("POST", f"{case.core}/pods/demo-0/eviction",
                  {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "demo-0"}})
    case.await_condition("Evicting", TOO_MANY, "disruptionPolicy")
    expect("pods, guests and saves", (case.uids(), len(node.guest_pids()), node.calls("vm.hibernate")), (uids, 1, 0))
    case.delete()
    expect("VMs", node.vms(), {})


def many_layers_idle(case):
    """The report of an earlier release is withdrawn."""
    def activity():
        return case.pods()["demo-0"]["metadata"]["annotations"].get(VM + "activity")

    case.watch.interval = 3
    node = case.add_node()
    guests = case.start(cocoonset(idle=IDLE), stay_awake=True)
    report = wait("the guest is reported idle", PATIENCE, activity, 0.3)
    with agent_stopped(node):
        case.keep_awake(None)
        case.await_phase("Suspending")
        add_layers(node)
    wait("the report changes", PATIENCE, lambda: activity() != report, 0.3)
    case.await_running()
    case.expect_kept(guests)
    expect("saves", node.calls("vm.hibernate"), 0)


def other_runtime(case):
    node = case.add_node()
    guests = case.start(cocoonset())
    case.suspend()
    cocoon, wrapper = node.vk.env["VK_COCOON_BIN"], node.dir / "cocoon-qemu"
    write_described_qemu(wrapper, cocoon, "qemu-tcg")
    with agent_stopped(node):
        node.vk.env.update(VK_COCOON_BIN=str(wrapper), VK_REQUIRE_KVM="false")
    case.edit(suspend=False)
    case.await_condition("Its snapshot needs a host with cocoon-cli")
    expect("boots and clones", (node.calls("vm.run"), node.calls("vm.clone")), (1, 0))
    with agent_stopped(node):
        node.vk.env["VK_COCOON_BIN"] = cocoon
    case.await_running()
    case.expect_kept(guests)


def kvm_node(case, traits):
    """The simulated CLI, with the version of a cocoon-qemu."""
    wrapper = case.cluster.dir / f"cocoon-{case.namespace}-{len(case.nodes)}"
    write_described_qemu(wrapper, case.cluster.build / "cocoon-sim", "qemu-kvm", "vendor.V", traits)
    return case.add_node(VK_COCOON_BIN=str(wrapper))


def unlike_hosts(case):
    """A fork and a pool wait for the kind of host that took their snapshot."""
    def offers_emulation():
        return "platform.cocoonstack.io/qemu-tcg" in case.api.get(f"/api/v1/nodes/{newer.name}")["metadata"]["labels"]

    home = case.add_node()
    case.start(cocoonset(snapshotPolicy="never"))
    case.apply(cocoonsnapshot("kept"))
    case.kubectl("wait", "--for=condition=Ready", "cocoonsnapshot/kept", f"--timeout={PATIENCE}s")
    case.kubectl("cordon", home.name)
    shared = "model.Westmere-v2,model.Haswell-v1,model.Haswell-v4"
    newer = kvm_node(case, f"cpu.V-6-85,{shared},model.Skylake-Server-v5")
    expect("a host with KVM attracts emulated guests", offers_emulation(), False)
    case.kubectl("label", "node", newer.name, "cocoonstack.io/allow-emulation=true")
    kvm_node(case, f"cpu.V-6-63,{shared},boot-model.Skylake-Server-v5")
    report = subprocess.run([case.cluster.build / "kubectl-cocoon", "doctor", "--skip=crds,operator,kubelet,registry,network"],
                            env=case.cluster.env, capture_output=True, text=True, check=False)
    for part in ("node.cpuModel=Haswell-v4", "cannot provide the CPU model Skylake-Server-v5"):
        expect_in("doctor", part, " ".join(report.stdout.split()))

    fork = cocoonset("fork", fromSnapshot="kept", snapshotPolicy="never", nodePool=case.pool)
    case.apply(fork, {"apiVersion": SET + "v1", "kind": "CocoonPool", "metadata": {"name": "warm"},
                      "spec": {"replicas": 1, "template": {"spec": fork["spec"]}}})
    case.await_condition("cannot be scheduled", "needs a host with cocoon-cli", name="fork")
    case.kubectl("uncordon", home.name)
    case.await_running_on(home, "fork")
    case.kubectl("wait", "--for=condition=Ready", "cocoonpool/warm", f"--timeout={PATIENCE}s")
    expect("refusals", case.warnings("CreateBringUpFailed"), [])
    wait("the label allows emulated guests", PATIENCE, offers_emulation, 1)


def unsupported_agent_returns(case):
    built = subprocess.run([REPO / "hack/previous-release", "0.7.0"], stdout=subprocess.PIPE, text=True, check=False)
    if built.returncode == 77:
        raise Skipped("the history lacks 0.7.0")
    built.check_returncode()
    node = case.add_node()
    guests, current = case.start(cocoonset()), node.vk.argv[0]

    def is_tainted():
        return any(taint["key"] == "cocoonstack.io/unsupported-agent" for taint in case.api.get(f"/api/v1/nodes/{node.name}")["spec"]["taints"])
    with agent_stopped(node):
        node.vk.argv[0] = built.stdout.strip() + "/vk-cocoon"
    wait("the Node is tainted", PATIENCE, is_tainted)
    case.edit(suspend=True)
    case.apply(cocoonset("new"))
    expect_in("the Warning", "run vk-cocoon 0.8.0 or later there", case.await_warning("ReconcileFailed"))
    wait("the new pod is refused", PATIENCE, lambda: "untolerated taint" in str(case.pods().get("new-0", {}).get("status")))
    expect("a request to hibernate", "vm.cocoonstack.io/hibernate" in case.pods()["demo-0"]["metadata"]["annotations"], False)

    with agent_stopped(node):
        node.vk.argv[0] = current
    wait("the set is suspended", PATIENCE, lambda: case.cocoonset()["status"]["phase"] == "Suspended")
    case.await_running("new")
    guests["new-0"] = case.boot_ids()["new-0"]
    case.edit(suspend=False)
    case.await_running()
    expect("the guest", case.boot_ids()["demo-0"], guests["demo-0"])


SUITE = Suite([many_layers, many_layers_idle, other_runtime, unlike_hosts, unsupported_agent_returns], cluster_class=TenantCluster)

if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(SUITE))
