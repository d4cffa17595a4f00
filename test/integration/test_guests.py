#!/usr/bin/env python3
"""Guests of every kind on real servers, with a simulated host that plays cocoon, cocoon-macos and the serial console of
Windows. Words on the command line choose cases.

A macOS guest is launched once, kept up, adopted over a restart of its node agent, refuses to hibernate without harm, and
goes with its set. A guest with a static NIC answers at its own address. A guest survives a reboot during its push. With an
older CLI guests still hibernate and the Node says so. Every manifest of docs/reference/sets.md and examples/ runs."""
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from api import ApiCluster  # noqa: E402
from case_runner import choose, run_on  # noqa: E402
from cases import PATIENCE, expect  # noqa: E402
from cluster import IMAGE, REPO, Mismatch, enter_namespace, wait  # noqa: E402
from example_manifests import for_simulated_hosts, simulated_example  # noqa: E402
from guest_watch import GuestWatch, ask  # noqa: E402
from host import write_conflists  # noqa: E402
from outside_machine import start_machine  # noqa: E402

NS = "default"
ID, VNC, STATE, MESSAGE = (f"vm.cocoonstack.io/{key}" for key in ("id", "vnc-port", "lifecycle-state",
                                                                  "lifecycle-state-message"))


class Test:
    def __init__(self, cluster, binary):
        self.cluster, self.binary = cluster, binary

    @property
    def node(self):
        return self.cluster.nodes[0]

    def macos(self, *words, check=True):
        done = subprocess.run([self.binary, *words], env=self.node.env, check=False, stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE, text=True, timeout=60)
        if check and done.returncode:
            raise Mismatch(f"cocoon-macos {' '.join(words)}: {done.stderr.strip()}")
        return done.stdout

    def guests(self):
        """name -> record of every macOS guest of the host."""
        records = (json.loads(path.read_text()) for path in (self.node.root / "sim/macos").glob("*.json"))
        return {record["name"]: record for record in records}

    def calls(self, verb):
        log = (self.node.root / "sim/call.log").read_text().splitlines()
        return [line for line in log if line.split()[2].split("#")[0] == verb]

    def pod(self, name):
        return self.cluster.pods(NS)[name]

    def annotation(self, pod, key):
        return self.pod(pod)["metadata"].get("annotations", {}).get(key)

    def is_ready(self, pod):
        return any(c["type"] == "Ready" and c["status"] == "True"
                   for c in self.pod(pod).get("status", {}).get("conditions", []))

    def set_phase(self, name):
        found = self.cluster.cocoonset(name, NS)
        status = found.get("status", {})
        return status.get("phase") if status.get("observedGeneration") == found["metadata"]["generation"] else None

    def apply_set(self, name, **agent):
        self.cluster.apply({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet",
                            "metadata": {"name": name, "namespace": NS},
                            "spec": {"snapshotPolicy": "never", "agent": {"replicas": 0, "mode": "run", **agent}}})

    def delete_set(self, name):
        self.cluster.kubectl("-n", NS, "delete", "cocoonset", name, "--wait=false")
        wait(f"{name} is gone", PATIENCE, lambda: name not in
             [s["metadata"]["name"] for s in self.cluster.get("cocoonsets", "-n", NS)["items"]], 0.2)

    def await_phase(self, name, phase):
        wait(f"{name} is {phase}", PATIENCE, lambda: self.set_phase(name) == phase, 0.1)

    def suspend(self, name, is_wanted):
        self.cluster.patch("cocoonset", name, {"spec": {"suspend": is_wanted}}, NS)

    def record(self, pod):
        return self.node.vms()[self.annotation(pod, "vm.cocoonstack.io/name")]

    def restart_agent(self, **environment):
        expect("exit status of vk-cocoon", self.node.vk.stop(), 0)
        self.node.vk.env.update(environment)
        self.node.vk.start()

    def hibernate_condition(self):
        conditions = self.cluster.get("node", self.node.name)["status"]["conditions"]
        return next((c for c in conditions if c["type"] == "VMHibernateAvailable"), {})

    # --- cases ------------------------------------------------------------------------------------------------------
    def launched_once(self):
        self.apply_set("mac", os="macos", image="macos:15",
                       resources={"requests": {"cpu": "3", "memory": "6000Mi"}, "limits": {"cpu": "3", "memory": "6000Mi"}})
        wait("mac is Running", PATIENCE, lambda: self.set_phase("mac") == "Running", 0.2)
        vm = self.annotation("mac-0", "vm.cocoonstack.io/name")
        expect("id", self.annotation("mac-0", ID), f"qemu-{vm}")
        expect("VNC port", self.annotation("mac-0", VNC), "5900")
        expect("podIP", self.pod("mac-0")["status"]["podIP"],
               next(lease["ip"] for lease in self.node.leases() if lease["mac"] == self.guests()[vm]["mac"]))
        run = self.calls("macos.vm.run")
        expect("launches", len(run), 1)
        expect("words", run[0].split(" ", 3)[3],
               f"--name {vm} --cpus 4 --memory 6000 --vnc 0 --vnc-password s3cret --exit-on-reboot --random-smbios "
               f"--net cni macos:15")
        for log in (self.node.vk.log,):
            if "s3cret" in pathlib.Path(log).read_text():
                raise Mismatch(f"the VNC password is in {log}")
        expect("VMs of cocoon", self.node.vms(), {})

    def repaired(self):
        vm = self.annotation("mac-0", "vm.cocoonstack.io/name")
        before = self.guests()[vm]["pid"]
        os.kill(before, signal.SIGKILL)
        wait("the guest was started again", PATIENCE, lambda: self.guests()[vm]["pid"] != before)
        wait("mac-0 is Ready", PATIENCE, lambda: self.is_ready("mac-0"), 0.2)
        expect("starts", len(self.calls("macos.vm.start")), 1)

    def adopted(self):
        vm = self.annotation("mac-0", "vm.cocoonstack.io/name")
        before = self.guests()[vm]["pid"]
        self.node.vk.kill()
        self.node.vk.start()
        wait("node Ready", PATIENCE, lambda: self.cluster.node_is_ready(self.node.name))
        wait("mac-0 is Ready", PATIENCE, lambda: self.is_ready("mac-0"), 0.2)
        expect("pid", self.guests()[vm]["pid"], before)
        expect("launches", len(self.calls("macos.vm.run")) + len(self.calls("macos.vm.start")), 2)

    def refuses_to_sleep(self):
        vm = self.annotation("mac-0", "vm.cocoonstack.io/name")
        before = self.guests()[vm]["pid"]
        self.cluster.patch("cocoonset", "mac", {"spec": {"suspend": True}}, NS)
        wait("the refusal is on the pod", PATIENCE, lambda: self.annotation("mac-0", STATE) == "failed", 0.2)
        expect("message", self.annotation("mac-0", MESSAGE), f"macOS guest {vm} does not support hibernate")
        wait("the event", PATIENCE, lambda: "HibernateUnsupported" in
             {e["reason"] for e in self.cluster.get("events", "-n", NS)["items"]}, 0.2)
        if self.set_phase("mac") == "Suspended":
            raise Mismatch("mac is called Suspended while its guest runs")
        self.cluster.patch("cocoonset", "mac", {"spec": {"suspend": False}}, NS)
        wait("mac-0 is Ready again", PATIENCE, lambda: self.is_ready("mac-0"), 0.2)
        wait("mac is Running", PATIENCE, lambda: self.set_phase("mac") == "Running", 0.2)
        expect("pid", self.guests()[vm]["pid"], before)
        expect("tags", self.cluster.tags().get(vm, []), [])

    def deleted(self):
        vm = self.annotation("mac-0", "vm.cocoonstack.io/name")
        pid = self.guests()[vm]["pid"]
        self.node.faults("macos.vm.rm 1 fail guest is busy\n")
        self.delete_set("mac")
        self.node.faults("")
        expect("guests", self.guests(), {})
        wait("its process is gone", PATIENCE, lambda: not os.path.exists(f"/proc/{pid}/fd"))
        wait("its lease is released", PATIENCE, lambda: not self.node.leases())

    def windows_static(self):
        self.apply_set("win", os="windows", image="https://images.example/windows-11.qcow2", network="static0",
                       resources={"limits": {"cpu": "2", "memory": "4Gi"}})
        wait("win is Running", PATIENCE, lambda: self.set_phase("win") == "Running", 0.2)
        vm = self.node.vms()[self.annotation("win-0", "vm.cocoonstack.io/name")]
        address = vm["network_configs"][0]["network"]["ip"]
        nets = (self.node.root / "run/cloudhypervisor" / vm["id"] / "sac.nets").read_text()
        expect("networks of the guest", nets, f"3 {address}\n")
        expect("podIP", self.pod("win-0")["status"]["podIP"], address)
        ask(address, PATIENCE)
        self.delete_set("win")
        expect("VMs", self.node.vms(), {})

    def static_fork(self):
        """Mode run is how the main agent starts. Its fork and every wake are clones, which have to be given their address."""
        def check_addresses(*pods):
            for pod in pods:
                address = self.record(pod)["network_configs"][0]["network"]["ip"]
                expect(f"podIP of {pod}", self.pod(pod)["status"]["podIP"], address)
                expect(f"boot id at {address}", ask(address, PATIENCE)[1], boot_id)

        self.apply_set("fixed", image=IMAGE, network="static0", replicas=1)
        self.await_phase("fixed", "Running")
        boot_id = self.node.boot_id(self.record("fixed-0")["id"])
        check_addresses("fixed-0", "fixed-1")
        self.suspend("fixed", True)
        self.await_phase("fixed", "Suspended")
        self.suspend("fixed", False)
        self.await_phase("fixed", "Running")
        check_addresses("fixed-0", "fixed-1")
        self.delete_set("fixed")

    def guest_agent(self):
        """A guest without an agent is Ready after one wait, unless its root password is to be locked."""
        def events(reason):
            return [e.get("count", 1) for e in self.cluster.get("events", "-n", NS)["items"] if e["reason"] == reason]

        self.node.faults("vm.exec * fail dial agent: read CONNECT reply: EOF\n")
        self.apply_set("locked", image=IMAGE, guestAgentTimeoutSeconds=1, lockRootPassword=True)
        self.apply_set("bare", image=IMAGE, guestAgentTimeoutSeconds=1)
        self.await_phase("bare", "Running")
        wait("the lock has failed", PATIENCE, lambda: events("RootPasswordLockFailed"), 0.2)
        expect("locked-0 is Ready", self.is_ready("locked-0"), False)
        self.delete_set("locked")
        before = self.pod("bare-0")["metadata"]["uid"]
        self.cluster.patch("cocoonset", "bare", {"spec": {"suspend": True, "hibernatePolicy": "release",
                                                          "agent": {"guestAgentTimeoutSeconds": 3600}}}, NS)
        self.await_phase("bare", "Suspended")
        wait("the pod is released", PATIENCE, lambda: "bare-0" not in self.cluster.pods(NS), 0.2)
        self.suspend("bare", False)
        self.await_phase("bare", "Running")
        expect("the pod is new", self.pod("bare-0")["metadata"]["uid"] != before, True)
        expect("warnings", events("GuestAgentUnavailable"), [1])
        self.node.faults("")
        self.delete_set("bare")

    def fork_of_a_snapshot(self):
        self.apply_set("source", image=IMAGE)
        self.cluster.apply({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSnapshot",
                            "metadata": {"name": "source", "namespace": NS},
                            "spec": {"source": {"kind": "CocoonSet", "name": "source"}}})
        self.cluster.apply({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet",
                            "metadata": {"name": "copy", "namespace": NS},
                            "spec": {"snapshotPolicy": "never", "fromSnapshot": "source",
                                     "agent": {"mode": "run", "image": IMAGE, "lockRootPassword": True}}})
        self.await_phase("copy", "Running")
        words = next(call for call in self.calls("vm.exec") if f"vm={self.annotation('copy-0', ID)}" in call).split()
        expect("missing words of the setup", {"origin=fork", "lock-root"} - set(words), set())
        self.delete_set("copy")
        self.delete_set("source")

    def reboot_during_the_push(self):
        self.apply_set("saved", image=IMAGE)
        self.await_phase("saved", "Running")
        with GuestWatch(self.cluster).running() as watch:
            wait("the guest has counted", PATIENCE, lambda: watch.read(self.node, self.record("saved-0")) >= 25)
            export = self.node.calls("snapshot.export") + 1
            self.node.faults(f"snapshot.export {export} stall\n")
            self.suspend("saved", True)
            wait("the export", PATIENCE, lambda: self.node.calls("snapshot.export") >= export)
            self.node.power_off()
            self.node.vk.start()
            self.await_phase("saved", "Suspended")
            self.suspend("saved", False)
            self.await_phase("saved", "Running")
            watch.read(self.node, self.record("saved-0"))
        expect("losses", self.cluster.cocoonset("saved", NS)["status"].get("stateLosses", []), [])
        self.delete_set("saved")

    def older_cli(self):
        """Without `vm hibernate`, and with the method `save`, a guest runs on during its push, and resumes at its snapshot."""
        wait("the Node has vm hibernate", PATIENCE, lambda: self.hibernate_condition().get("status") == "True")
        self.node.faults("vm.hibernate * absent\n")
        self.restart_agent()
        wait("the Node says that it has not", PATIENCE, lambda: self.hibernate_condition().get("status") == "False")
        expect("the message names the verb", "vm hibernate" in self.hibernate_condition()["message"], True)
        self.node.vk.env["VK_HIBERNATE_METHOD"] = "save"
        self.restart_agent()
        self.apply_set("old", image=IMAGE)
        self.await_phase("old", "Running")
        watch, saves = GuestWatch(self.cluster), self.node.calls("snapshot.save")
        wait("the guest has counted", PATIENCE, lambda: watch.read(self.node, self.record("old-0")) >= 25)
        self.suspend("old", True)
        self.await_phase("old", "Suspended")
        expect("VMs and saves", (self.node.vms(), self.node.calls("snapshot.save")), ({}, saves + 1))
        self.suspend("old", False)
        self.await_phase("old", "Running")
        watch.read(self.node, self.record("old-0"))
        self.delete_set("old")
        self.node.faults("")
        del self.node.vk.env["VK_HIBERNATE_METHOD"]
        self.restart_agent()

    def manifests(self):
        """Applied on hosts with the chart's default network and a kubelet's conflist beside cocoon-net's."""
        page = (REPO / "docs/reference/sets.md").read_text()
        texts = [for_simulated_hosts(block) for block in re.findall(r"```yaml\n(.*?)```", page, re.S) if "kind: CocoonSet" in block]
        expect("the page has a manifest", bool(texts), True)
        texts += [simulated_example(path.name) for path in sorted((REPO / "examples").glob("*.yaml"))
                  if path.name != "locked-down.yaml"]  # test_network_status.py runs it, on a host with a firewall
        objects = json.loads(self.cluster.kubectl("create", "--dry-run=client", "-o", "jsonpath={@},", "-f", "-",
                                                  input="\n---\n".join(texts)).rstrip(",").join("[]"))
        sets = [o for o in objects if o["kind"] == "CocoonSet"]
        hibernations = [o for o in objects if o["kind"] == "CocoonHibernation"]
        expect("manifests", len(sets) + len(hibernations), len(texts))
        self.prepare_for(sets)
        self.cluster.apply(*sets)
        for found in sets:
            self.await_phase(found["metadata"]["name"], "Running")
        networks = {vm["config"]["network"] for node in self.cluster.nodes for vm in node.vms().values()}
        expect("networks of the guests", networks, {"cocoon-dhcp"})
        for found in hibernations:
            self.cluster.apply(found)
            wait(f"{found['metadata']['name']} is Hibernated", PATIENCE, lambda found=found: self.cluster.get(
                "cocoonhibernation", found["metadata"]["name"]).get("status", {}).get("phase") == "Hibernated", 0.2)

    def prepare_for(self, sets):
        """What the manifests take for granted: a node of their pool, the snapshot that they clone, their static VMs."""
        network = re.search(r"^ +defaultNetwork: *(\S+)", (REPO / "charts/cocoon/values.yaml").read_text(), re.M).group(1)
        write_conflists(self.node.root)
        self.restart_agent(VK_DEFAULT_NETWORK=network)
        for spec in (found["spec"] for found in sets):
            for toolbox in spec.get("toolboxes", []):
                if toolbox.get("mode") == "static":
                    start_machine(toolbox["staticIP"])
            node = self.node
            if "nodePool" in spec:
                node = self.cluster.add_node(VK_NODE_POOL=spec["nodePool"], VK_DEFAULT_NETWORK=network,
                                             VK_SNAPSHOT_CPU_CLASS=spec.get("snapshotCompatibilityClass", ""))
            if spec["agent"].get("mode", "clone") == "clone":
                node.cocoon("image", "pull", IMAGE)
                node.cocoon("vm", "run", "--name", "template", "--network", "cocoon-dhcp", IMAGE)
                node.cocoon("snapshot", "save", "--name", spec["agent"]["image"], "template")
                node.cocoon("vm", "rm", "--force", "template")


class MacCluster(ApiCluster):
    def stop_daemons(self):
        for name in list(self.test.guests()) if self.nodes else []:
            self.test.macos("vm", "rm", name, check=False)
        return super().stop_daemons()


def main():
    chosen = choose([Test.launched_once, Test.repaired, Test.adopted, Test.refuses_to_sleep, Test.deleted, Test.windows_static,
                     Test.static_fork, Test.guest_agent, Test.fork_of_a_snapshot, Test.reboot_during_the_push, Test.older_cli, Test.manifests])
    enter_namespace()
    directory = tempfile.mkdtemp(prefix="cocoon-guests-")
    cluster = MacCluster(directory, os.environ.get("VARIANT") or "release")
    # The host's other CLI: the same program under its name.
    binary = pathlib.Path(directory) / "cocoon-macos"
    binary.symlink_to(cluster.build / "cocoon-sim")
    cluster.env.update(VK_COCOON_MACOS_BIN=str(binary), COCOON_MACOS_VNC_PASSWORD="s3cret", VK_ALLOWED_NETWORKS="static0")
    cluster.test = Test(cluster, binary)
    return run_on(cluster, chosen, lambda _: cluster.start_daemons() or cluster.test, are_stages=True)


if __name__ == "__main__":
    sys.exit(main())
