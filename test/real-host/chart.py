#!/usr/bin/env python3
"""The chart prepares the test's host for the real CLI: a sandbox, policies under IPVS, an upgrade, a reboot and the removal.

The operator runs outside of the host, to spare its processor. KEEP=1 waits for Ctrl-C after a failure."""
import contextlib
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import host_disk  # noqa: E402
import kubelet_host  # noqa: E402
from case_runner import Results  # noqa: E402
from cases import SET, expect_in  # noqa: E402
from cluster import REPO, Daemon, enter_namespace, wait  # noqa: E402
from control_plane import SYSTEM, ControlPlane  # noqa: E402
from kubelet_host import NAME  # noqa: E402
from oci_layout import allow_plain_pushes, push, tar_of, write_layout  # noqa: E402
from plain_images import busybox_entries  # noqa: E402
from real_host import VARIANT, check_inputs  # noqa: E402
from scenario import expect  # noqa: E402
from session import say  # noqa: E402
from signing import verify_kubelets  # noqa: E402
from tunnel_lab import FLEET_FLAGS  # noqa: E402
from vm_host import CLUSTER_ADDRESS, PATIENCE, Host, create_link, has_nested_kvm  # noqa: E402

PROGRAMS, VIRTUAL = "/var/lib/cocoon-host", f"{NAME}-cocoon"
SERVER = ["sh", "-c", "echo hello > /tmp/index.html; trap exit TERM; httpd -f -h /tmp & wait"]


def output_of(*words, **options):
    return subprocess.check_output(words, text=True, **options).strip()


class Story:
    def __init__(self, directory):
        self.dir, self.cluster, self.host = directory, ControlPlane(directory, VARIANT), Host(directory)
        self.network, self.identity, self.count = None, None, 0

    def kubectl(self, *words):
        return output_of("kubectl", *words, env=self.cluster.env, timeout=3 * PATIENCE, stderr=subprocess.DEVNULL)

    def helm(self, verb, hypervisor, cli):
        """With a new image of these programs."""
        images, env = self.dir / "images", dict(os.environ, PATH=f"{self.dir}:{os.environ['PATH']}")
        output_of(REPO / "hack/image", images, "cocoon-host", env=dict(env, HOST_RUNTIME="cli", CLOUD_HYPERVISOR=hypervisor, COCOON=cli))
        output_of(REPO / "hack/push-images", self.cluster.oci_registry, images, env=env)
        output_of(output_of(REPO / "hack/kube", "helm"), verb, "cocoon", REPO / "charts/cocoon", "-n", SYSTEM, "--create-namespace", "--skip-crds",
                  "--no-hooks", "-f", images / "values.yaml", "-f", "-",
                  env=self.cluster.env, input=json.dumps({
                      "registry": {"url": self.cluster.registry_setting, "open": True}, "operator": {"nodeSelector": {"outside": "yes"}},
                      "node": {"allowed": {"imageRegistries": [self.cluster.oci_registry]},
                               "hibernateMethod": "save", "extraEnv": [{"name": name, "value": value} for name, value in (
                          ("COCOON_DNS", CLUSTER_ADDRESS), ("VK_NODE_CPU", "16"), ("VK_NODE_STORAGE", "1Ti"))]}}))

    def create(self, namespace):
        spec = {"agent": {"guestAgentTimeoutSeconds": PATIENCE}, "podMetadata": {"labels": {"app": "guest"}}}
        script = (f"from cocoon_sandbox import create; box = create({self.image!r}, cpu=1, memory='512Mi', spec={spec}, namespace={namespace!r}, "
                  f"timeout={2 * PATIENCE}); print(box.run(['uname', '-sr']).text)")
        printed = output_of(output_of(REPO / "hack/python-client"), "-c", script, env=dict(self.cluster.env, PYTHONPATH=REPO / "python"))
        expect_in("what box.run() printed", "Linux", printed)
        say(f"  box.run(): {printed}")
        return next(name for name, pod in self.cluster.pods(namespace).items() if SET + "name" in pod["metadata"]["labels"])

    def expect_kept(self):
        identity, count = wait("the guest", 2 * PATIENCE, lambda: self.kubectl(
            "exec", self.pod, "--", "sh", "-c", "cat /proc/sys/kernel/random/boot_id; echo >> /dev/shm/count; wc -l < /dev/shm/count"), 5).split()
        expect("its boot id, and whether its counter went on", (identity, int(count) > self.count), (self.identity or identity, True))
        self.identity, self.count = identity, int(count)
        say(f"  boot id {identity}, counter {count}")

    def start(self):
        cluster = self.cluster
        self.host.start(host_disk.cached(kubelet_host.PACKAGES), bool(os.environ.get("EMULATE")) or not has_nested_kvm(), may_reboot=True)
        pair = verify_kubelets(cluster, NAME, host_disk.ADDRESS)
        cluster.env["KUBE_APISERVER_FLAGS"] += (f" --bind-address=0.0.0.0 --advertise-address={CLUSTER_ADDRESS} --allow-privileged=true "
                                                "--endpoint-reconciler-type=lease")
        cluster.env["KUBE_CONTROLLER_FLAGS"] += f" --root-ca-file={self.dir}/kube/certs/apiserver.crt --node-monitor-grace-period=10m"
        cluster.start_servers()
        allow_plain_pushes(self.dir)
        self.image, pause = (push(write_layout(self.dir / name, [tar_of(busybox_entries())], {"Cmd": command}), f"{cluster.oci_registry}/{name}:1")
                             for name, command in (("server", SERVER), ("pause", ["/bin/sleep", "9999999"])))
        kubelet_host.join(self.host, pathlib.Path(output_of(REPO / "hack/kube", "build", "kubelet", "kube-proxy")), cluster.kubeconfig, pair, pause)
        output_of(REPO / "hack/image", self.dir / "images")
        wait("the host's Node", PATIENCE, lambda: cluster.node_is_ready(NAME), 3)

    def install(self):
        cluster = self.cluster
        expect("programs of the host", self.host.run("command -v cocoon cloud-hypervisor mkfs.erofs mkfs.ext4 || true"), "")
        self.helm("install", os.environ["CLOUD_HYPERVISOR"], os.environ["COCOON"])
        flags = cluster.get("deployment", "cocoon-operator", "-n", SYSTEM)["spec"]["template"]["spec"]["containers"][0]["args"]
        cluster.operator_flags = [f"--kubeconfig={cluster.kubeconfig_of('cocoon-operator')}", *(f for f in flags if f.startswith(FLEET_FLAGS))]
        cluster.start_daemons()
        self.kubectl("label", "node", NAME, "cocoonstack.io/vm-host=true")
        wait("the virtual Node", PATIENCE, lambda: cluster.node_is_ready(VIRTUAL), 3)
        self.conditions = {each["type"]: each for each in cluster.get("node", VIRTUAL)["status"]["conditions"]}
        expect(f"VMHostReady ({self.conditions['VMHostReady']['message']})", self.conditions["VMHostReady"]["reason"], "HostReady")
        self.pod = self.create("default")
        self.expect_kept()

    def tunnel(self):
        """The test's own namespace is the other node."""
        if not self.network:
            self.cluster.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "outside"},
                                "status": {"addresses": [{"type": "InternalIP", "address": CLUSTER_ADDRESS}]}})
            output_of(REPO / "hack/host-files", files := self.dir / "outside")
            self.network = Daemon("network", [
                self.cluster.build / "cocoon-host", "network", f"--directory={files}", "--node=outside", "--namespace=cocoon-node", "--mtu=1400",
                "--range=10.92.0.0/14"], dict(self.cluster.env, PATH=files / "tools/net", COCOON_ROOT_DIR=files), self.dir / "network.log").start()
        wait("a connection to the guest", PATIENCE,
             lambda: socket.create_connection((self.cluster.get("pod", self.pod)["status"]["podIP"], 80), 5), 3).close()

    def ipvs(self):
        self.kubectl("run", "pod", f"--image={self.image}", "--labels=app=pod")
        self.kubectl("create", "namespace", "other")
        sources = {"guest": ("default", self.pod), "pod": ("default", "pod"), "stranger": ("other", self.create("other"))}
        services = {name: self.kubectl("create", "service", "clusterip", name, "--tcp=80", "-ojsonpath={.spec.clusterIP}") for name in ("guest", "pod")}

        def expect_open(*wanted):
            def is_open(source, target):
                return self.kubectl("exec", "-n", *sources[source], "--", "sh", "-c", f"timeout 15 wget -qO- {services[target]} || true") == "hello"
            paths = [(source, target) for source in sources for target in services if source != target]
            wait("the open paths", PATIENCE, lambda: expect("paths", [path for path in paths if is_open(*path)], list(wanted)) or True)
            say(f"  open: {wanted}; closed: {[path for path in paths if path not in wanted]}")
        expect_open(("guest", "pod"), ("pod", "guest"), ("stranger", "pod"))
        expect_in("the table of IPVS", socket.inet_aton(services["guest"]).hex().upper(), self.host.run("cat /proc/net/ip_vs"))
        self.cluster.apply({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "closed"},
                            "spec": {"podSelector": {"matchLabels": {"app": "guest"}}, "policyTypes": ["Ingress", "Egress"]}})
        expect_open(("stranger", "pod"))
        self.kubectl("delete", "networkpolicy/closed", "pod/pod")
        self.kubectl("delete", "cocoonsets", "-n", "other", "--all")

    def upgrade(self):
        """To an image whose hypervisor could resume nothing, and whose CLI is one byte longer."""
        state = f"pidof cloud-hypervisor; cksum {PROGRAMS}/hypervisor/cloud-hypervisor"
        before, cli = self.host.run(state), self.dir / "newer-cli"
        size = cli.write_bytes(pathlib.Path(os.environ["COCOON"]).read_bytes() + b"\0")
        self.helm("upgrade", "/bin/true", cli)
        self.kubectl("rollout", "status", "-n", "cocoon-node", "daemonset/vk-cocoon")
        expect("the CLI's size, the guest's process and the hypervisor",
               self.host.run(f"stat -c%s {PROGRAMS}/tools/bin/cocoon; {state}"), f"{size}\n{before}")
        self.expect_kept()

    def reboot(self):
        before = self.host.run("cat /proc/sys/kernel/random/boot_id")
        if self.conditions["VMHibernateAvailable"]["status"] != "True":
            say("  not shown: a hibernate during the shutdown. This CLI lacks `vm hibernate`, so the host is drained first")
            self.kubectl("drain", VIRTUAL)
        self.host.run("systemd-run --on-active=1 --timer-property=AccuracySec=1 systemctl reboot")
        wait("the next boot", 2 * PATIENCE, lambda: self.host.run("cat /proc/sys/kernel/random/boot_id") != before, 10)
        self.kubectl("uncordon", VIRTUAL)
        self.expect_kept()

    def removal(self):
        """The guest is hibernated, and the registry has its snapshot."""
        self.kubectl("drain", VIRTUAL)
        self.kubectl("label", "node", NAME, "--overwrite", "cocoonstack.io/vm-host=remove")
        wait("the removal", PATIENCE, lambda: "are removed" in self.kubectl("logs", "-n", "cocoon-node", "daemonset/cocoon-removal", "-c", "remove"), 5)
        expect("what is left", self.host.run(f"find {PROGRAMS} /var/lib/cocoon -mindepth 1; (ip link; iptables -S) | grep -E 'cocoon-(br|vx)' || true"), "")


def main():
    check_inputs()
    host_disk.cached(kubelet_host.PACKAGES)  # these need the machine's own network
    output_of(REPO / "hack/host-files", "--debian")
    output_of(REPO / "hack/python-client")
    output_of(REPO / "hack/kube", "build", "kubelet", "kube-proxy")
    enter_namespace()
    create_link()
    story, results = Story(pathlib.Path(tempfile.mkdtemp(prefix="cocoon-real-host-"))), Results()
    stages = (story.start, story.install, story.tunnel, story.ipvs, story.upgrade, story.reboot, story.tunnel, story.removal)
    try:
        if not results.run_stages(stages, describe=lambda: f"logs are in {story.dir}") and os.environ.get("KEEP"):
            with contextlib.suppress(KeyboardInterrupt):
                signal.pause()
    finally:
        if story.network:
            story.network.kill()
        story.host.stop()
        story.cluster.stop(remove=len(results.passed) == len(stages))
    return results.finish()


if __name__ == "__main__":
    sys.exit(main())
