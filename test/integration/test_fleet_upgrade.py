#!/usr/bin/env python3
"""A fleet of 0.8.0 with the simulated CLI keeps its runtime and its guests through `helm upgrade`; then its runtime is changed as
the chart's refusal says. The first chart, host image and daemons are those of the release, but the CRDs are this tree's. There is no
kubelet, so the test runs the installer with the DaemonSet's arguments, restarts the daemons, and leaves out Helm's hooks."""
import functools
import os
import pathlib
import re
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import cocoonset, expect_in, run_suite  # noqa: E402
from cluster import REPO, enter_namespace  # noqa: E402
from host_images import bundles, files_of  # noqa: E402
from scenario import expect  # noqa: E402
from tunnel_lab import AGENTS, SYSTEM, LabNode, TunnelCluster, download, output_of  # noqa: E402

CHART = REPO / "charts/cocoon"
DAEMONS = ("cocoon-operator", "vk-cocoon", "cocoon-host")
NODES = "--set=hosts.nodeCIDRs={10.64.0.0/12}"


@functools.cache
def release():
    return pathlib.Path(output_of(REPO / "hack/previous-release", "0.8.0"))


class ReleasedFleet(TunnelCluster):
    def start_daemons(self):
        self.source, self.new_build, self.build = release() / "source", self.build, self.dir / "programs"
        self.build.mkdir()
        self.use(self.new_build, "cocoon-sim", "cocoon-launcher")
        self.use(release(), *DAEMONS)
        super().start_daemons()

    def use(self, folder, *names):
        for name in names:
            (self.build / name).unlink(missing_ok=True)
            (self.build / name).symlink_to(folder / name)

    def helm(self, *words, status=0):
        done = subprocess.run([output_of(REPO / "hack/kube", "helm"), *words, "-n", SYSTEM, "--no-hooks"], env=self.env,
                              capture_output=True, text=True)
        expect(f"Helm's exit status ({done.stderr})", done.returncode, status)
        return done.stderr

    def upgrade(self, *words, status=0):
        return self.helm("upgrade", "cocoon", CHART, "--disable-openapi-validation", *words, status=status)

    def agent_pod(self):
        return self.api.must("GET", f"/apis/apps/v1/namespaces/{AGENTS}/daemonsets/vk-cocoon")["spec"]["template"]["spec"]

    def own_values(self):
        """They name no runtime. The operator's process keeps its flags, so it keeps its right to approve."""
        return "--set=node.approveCertificates=true", f"--set=registry.url={self.oci_registry}", NODES

    def install_on(self, node):
        verb, _, *flags = self.agent_pod()["initContainers"][0]["args"]
        done = node.cocoon_host(verb, flags=flags)
        expect(f"the installer's exit status ({done.stderr})", done.returncode, 0)

    def expect_cli(self, node):
        expect(f"{node.name} has the image's CLI and no QEMU",
               (files_of(node.dir / "tools") == files_of(self.files / "tools"), bundles(node.dir)), (True, []))


def old_values(case):
    cluster, node = case.cluster, LabNode(case.cluster, 11, is_vm_host=True).start()
    cluster.install_on(node)
    case.nodes.append(node.start_agent(VK_COCOON_BIN=str(node.dir / "tools/bin/cocoon")).agent)
    guests = case.start(cocoonset(nodePool=node.name), cocoonset("saved", nodePool=node.name))
    case.suspend("saved")
    cluster.files = cluster.dir / "new-image"
    subprocess.run([REPO / "hack/host-files", cluster.files], check=True,
                   env=dict(cluster.env, HOST_RUNTIME="cli", COCOON=cluster.build / "cocoon-sim", CLOUD_HYPERVISOR="/bin/true"))
    cluster.use(cluster.new_build, *DAEMONS)
    arguments = cluster.agent_pod()["initContainers"][0]["args"]
    old_variables = cluster.agent_variables()
    for values in (["--reset-then-reuse-values"], cluster.own_values()):
        expect_in("the refusal", "the hosts have the runtime cli", cluster.upgrade(*values, "--set=hosts.runtime=qemu", status=1))
        cluster.upgrade(*values)
        expect("the installer's arguments", cluster.agent_pod()["initContainers"][0]["args"], arguments)
    daemons = (cluster.operator, node.network, node.agent.vk)
    for daemon in daemons:
        daemon.stop()
    cluster.install_on(node)
    node.agent.vk.env = {name: value for name, value in node.agent.vk.env.items() if name not in old_variables} | cluster.agent_variables()
    for daemon in daemons:
        daemon.start()
    cluster.expect_cli(node)
    case.suspend()
    for name in ("demo", "saved"):
        case.edit(name, suspend=False)
        case.await_running(name)
    case.expect_kept(guests)
    cluster.install_on(replacement := LabNode(cluster, 12, is_vm_host=True).start())
    cluster.expect_cli(replacement)


def changed_runtime(case):
    cluster = case.cluster
    refusal = cluster.upgrade("--reuse-values", "--set=hosts.runtime=qemu", status=1)
    subprocess.run(re.search(r"kubectl annotate .*", refusal)[0].split(), env=cluster.env, check=True, capture_output=True)
    cluster.upgrade("--reuse-values", "--set=hosts.runtime=qemu")
    expect_in("the refusal", "the hosts have the runtime qemu", cluster.upgrade("--reuse-values", "--set=hosts.runtime=cli", status=1))
    cluster.upgrade(*cluster.own_values(), "--set=node.extraEnv[0].name=COCOON_QEMU_MACHINE,node.extraEnv[0].value=pc-q35-9.2")
    expect("the agent's variables, with values that name no runtime",
           [each["value"] for each in cluster.agent_pod()["containers"][0]["env"]
            if each["name"] == "COCOON_QEMU_MACHINE"], ["pc-q35-9.2"])
    cluster.files = cluster.dir / "qemu-image"
    subprocess.run([REPO / "hack/host-files", cluster.files], check=True, env=cluster.env)
    cluster.install_on(node := LabNode(cluster, 13, is_vm_host=True).start())
    expect("a new host has the image's QEMU", files_of(node.dir / "qemu/current") == files_of(cluster.files / "qemu"), True)


if __name__ == "__main__":
    download()
    if not os.environ.get("CLUSTER_NAMESPACE"):
        output_of(release() / "source/hack/host-files", "--debian")
    enter_namespace()
    sys.exit(run_suite([], [old_values, changed_runtime], cluster_class=ReleasedFleet))
