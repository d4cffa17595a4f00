#!/usr/bin/env python3
"""What moves when a guest hibernates, resumes and migrates, on real servers with two simulated hosts: the registry's own access log tells
which blobs were fetched, and the boot id inside the guest that nothing was lost. The packs of a
snapshot, or all its layers in v1 and v2, are guest data: a warm wake and a wake from a peer need none of it."""
import http.client
import os
import pathlib
import re
import ssl
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from api import ApiCluster  # noqa: E402
from case_runner import choose, run_on  # noqa: E402
from cases import PATIENCE, expect  # noqa: E402
from cluster import Mismatch, enter_namespace, wait  # noqa: E402
from old_agents import old_agent, run_current_agent, run_old_agent  # noqa: E402

NS = "default"


def blobs_fetched(vm, log):
    """Without the reads of a single byte, which only show that a blob is there."""
    return re.findall(rf'"GET /v2/cocoon/{vm}/blobs/(sha256:[0-9a-f]+) (?!HTTP/1.1" 206 1 )', log)


def data_layers(manifest):
    return {layer["digest"] for layer in manifest["layers"] if not re.search(r"\.pages\.(map|index)\.", layer["mediaType"])}


def ask_peer(node, source, path, tls=None):
    """The status that a client with that source address gets from the node's peer port; None if it is disconnected."""
    where = {"host": f"{node.subnet}.1", "port": 12501, "timeout": 30, "source_address": (source, 0)}
    connection = http.client.HTTPSConnection(context=tls, **where) if tls else http.client.HTTPConnection(**where)
    try:
        connection.request("GET", path)
        return connection.getresponse().status
    except (ssl.SSLError, ConnectionResetError, BrokenPipeError):
        return None
    finally:
        connection.close()


def peer_paths(node, vm):
    snapshot = node.snapshots()[vm]["id"]
    memory = max((node.root / "snapshot/localfile" / snapshot).iterdir(), key=lambda path: path.stat().st_size)
    return f"/v1/snapshot-plan?name={vm}", f"/v1/snapshot-slice?id={snapshot}&file={memory.name}&offset=0&length=64"


class Snapshots:
    def __init__(self, cluster):
        self.cluster = cluster
        cluster.start_daemons()
        self.boot_ids = {}  # VM name -> what its guest drew at its first boot

    # --- reading ----------------------------------------------------------------------------------------------------
    def annotations(self, pod):
        return self.cluster.pods(NS)[pod]["metadata"].get("annotations", {})

    def vm_name(self, pod):
        return self.annotations(pod)["vm.cocoonstack.io/name"]

    def where(self, vm):
        """The node that runs the VM, None when none does; never two."""
        found = [node for node in self.cluster.nodes if node.vms().get(vm, {}).get("state") == "running"]
        if len(found) > 1:
            raise Mismatch(f"{vm} runs on {[n.name for n in found]}")
        return found[0] if found else None

    def counter(self, vm):
        node = wait(f"{vm} runs", PATIENCE, lambda: self.where(vm))
        return wait(f"{vm} counts", PATIENCE, lambda: node.counter(vm) + 1) - 1

    def boot_id(self, vm):
        node = wait(f"{vm} runs", PATIENCE, lambda: self.where(vm))
        return wait(f"{vm} tells its boot id", PATIENCE, lambda: node.boot_id(vm))

    def expect_gone_on(self, vm, before, after):
        """The counters alone prove little: a fresh boot overtakes the old one while we wait for a phase."""
        expect(f"boot id of {vm}", self.boot_id(vm), self.boot_ids[vm])
        if after < before:
            raise Mismatch(f"the guest of {vm} went back: {before} -> {after}")

    def set_phase(self, name):
        found = self.cluster.cocoonset(name, NS)
        status = found.get("status", {})
        return status.get("phase") if status.get("observedGeneration") == found["metadata"]["generation"] else None

    def wait_set(self, name, phase):
        wait(f"CocoonSet {name} is {phase}", PATIENCE, lambda: self.set_phase(name) == phase, 0.2)

    def cr(self, name):
        return self.cluster.get("cocoonhibernation", name, "-n", NS)

    def wait_cr(self, name, phase):
        def reached():
            found = self.cr(name)
            status = found.get("status", {})
            return status.get("phase") == phase and status.get("observedGeneration") == found["metadata"]["generation"]
        wait(f"CocoonHibernation {name} is {phase}", PATIENCE, reached, 0.2)

    def has_tag(self, vm):
        return "hibernate" in self.cluster.tags().get(vm, [])

    def events(self, name):
        return {e["reason"] for e in self.cluster.get("events", "-n", NS)["items"]
                if e["involvedObject"]["name"] == name}

    def metric(self, name, node=None):
        text = self.cluster.metrics(node)
        return sum(float(line.rsplit(" ", 1)[1]) for line in text.splitlines() if line.startswith(name))

    # --- acting -----------------------------------------------------------------------------------------------------
    def apply_set(self, name, **spec):
        self.cluster.apply({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet",
                            "metadata": {"name": name, "namespace": NS},
                            "spec": {"snapshotPolicy": "never",
                                     "agent": {"replicas": 0, "image": "ghcr.io/cocoonstack/cocoon/ubuntu:24.04", "mode": "run",
                                               "resources": {"limits": {"cpu": "1", "memory": "1Gi"}}}, **spec}})
        self.wait_set(name, "Running")
        vm = self.vm_name(name + "-0")
        self.boot_ids[vm] = self.boot_id(vm)
        wait(f"{vm} has counted for a while", PATIENCE, lambda: self.counter(vm) >= 5, 0.2)
        return vm

    def apply_cr(self, pod, desire):
        self.cluster.apply({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonHibernation",
                            "metadata": {"name": pod, "namespace": NS},
                            "spec": {"podRef": {"name": pod}, "desire": desire}})

    def delete_set(self, name, vm):
        self.cluster.kubectl("-n", NS, "delete", "cocoonset", name, "--wait=false")
        wait(f"{name} is gone", PATIENCE, lambda: not any(
            s["metadata"]["name"] == name for s in self.cluster.get("cocoonsets", "-n", NS)["items"]), 0.2)
        expect("tags of the deleted set", self.has_tag(vm), False)
        wait(f"{vm} is off all hosts", PATIENCE, lambda: not any(vm in n.vms() for n in self.cluster.nodes))

    def data_fetched(self, vm, manifest, since):
        """GETs of layers of the snapshot in the registry's access log from the position on."""
        log = pathlib.Path(self.cluster.registry.log).read_text(errors="replace")[since:]
        layers = data_layers(manifest)
        found = blobs_fetched(vm, log)
        if not re.search(rf'"GET /v2/cocoon/{vm}/manifests/hibernate ', log):
            raise Mismatch("the registry keeps no access log, or nobody read the manifest")
        return [digest for digest in found if digest in layers]

    def log_position(self):
        return len(pathlib.Path(self.cluster.registry.log).read_text(errors="replace"))

    def suspend(self, name, vm):
        """Returns the guest's counter."""
        before = self.counter(vm)
        self.cluster.patch("cocoonset", name, {"spec": {"suspend": True}}, NS)
        self.wait_set(name, "Suspended")
        wait("the pod is gone", PATIENCE, lambda: f"{name}-0" not in self.cluster.pods(NS), 0.2)
        return before

    def asleep(self, name, **spec):
        """A suspended set without pods; its VM, node, counter and manifest."""
        vm = self.apply_set(name, hibernatePolicy="release", **spec)
        return vm, self.where(vm), self.suspend(name, vm), self.cluster.manifest(vm, "hibernate")[0]

    def wake(self, name, vm, before, **spec):
        self.cluster.patch("cocoonset", name, {"spec": {"suspend": False, **spec}}, NS)
        self.wait_set(name, "Running")
        after = self.counter(vm)
        self.expect_gone_on(vm, before, after)
        print(f"  {name}: counter {before} -> {after} on {self.where(vm).name}", flush=True)
        return self.where(vm)

    # --- cases --------------------------------------------------------------------------------------------------------
    def warm(self):
        vm, node, before, manifest = self.asleep("warm")
        since = self.log_position()
        expect("node", self.wake("warm", vm, before).name, node.name)
        expect("layers fetched by a warm wake", self.data_fetched(vm, manifest, since), [])
        self.delete_set("warm", vm)

    def other(self, node):
        return next(n for n in self.cluster.nodes if n is not node)

    def peer(self):
        vm, node, before, manifest = self.asleep("peer")
        target, since = self.other(node), self.log_position()
        expect("node", self.wake("peer", vm, before, nodeName=target.name).name, target.name)
        expect("layers fetched by a wake from a peer", self.data_fetched(vm, manifest, since), [])
        expect("peer restores", self.metric('cocoon_vk_snapshot_peer_restore_total{result="ok"}', target), 1)
        expect("staging directory", {p.name for p in (target.dir / "staging").iterdir()} - {"packs"}, {"spool"})
        # It sleeps and wakes on as any other guest.
        before = self.counter(vm)
        self.cluster.patch("cocoonset", "peer", {"spec": {"suspend": True}}, NS)
        self.wait_set("peer", "Suspended")
        self.wake("peer", vm, before)
        self.delete_set("peer", vm)

    def migration(self):
        """The target of a move has cached the packs of the pre-copy, so it pulls the rest and does not ask the peer."""
        vm = self.apply_set("travel")
        source, before = self.where(vm), self.counter(vm)
        target = self.other(source)
        restores = self.metric("cocoon_vk_snapshot_peer_restore_total", target)
        self.cluster.patch("cocoonset", "travel", {"spec": {"nodeName": target.name}}, NS)
        wait("the guest is on the target", PATIENCE, lambda: vm in target.vms())
        self.wait_set("travel", "Running")
        self.expect_gone_on(vm, before, self.counter(vm))
        expect("bytes from the cache", self.metric('cocoon_vk_incremental_bytes_total{kind="cached"}', target) > 0, True)
        expect("peer restores", self.metric("cocoon_vk_snapshot_peer_restore_total", target), restores)
        self.delete_set("travel", vm)

    def peer_without_the_files(self):
        vm, node, before, manifest = self.asleep("lost")
        for name in list(node.snapshots()):
            node.cocoon("snapshot", "rm", name)
        target, since = self.other(node), self.log_position()
        expect("node", self.wake("lost", vm, before, nodeName=target.name).name, target.name)
        expect("every layer fetched", sorted(set(self.data_fetched(vm, manifest, since))),
               sorted(data_layers(manifest)))
        failed = 'cocoon_vk_snapshot_peer_restore_total{result="failed"}'
        expect("peer restores that failed", self.metric(failed, target), 1)
        expect("staging directory", {p.name for p in (target.dir / "staging").iterdir()} - {"packs"}, {"spool"})
        self.delete_set("lost", vm)

    def host_address_alone_gets_nothing(self):
        """NAT gives every guest its host's address."""
        vm, node, _, _ = self.asleep("private")
        source, pem = f"{self.other(node).subnet}.1", self.cluster.dir / "guest.pem"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=peer", "-keyout", pem, "-out", pem],
                       check=True, capture_output=True)
        anonymous, own_key = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        for tls in (anonymous, own_key):
            tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
        own_key.load_cert_chain(pem)
        for path in peer_paths(node, vm):
            expect(f"{path} without TLS, without a key, with an unknown key",
                   [ask_peer(node, source, path, tls) for tls in (None, anonymous, own_key)], [None, None, None])
        self.delete_set("private", vm)

    def peer_with_a_new_key(self):
        vm, node, before, manifest = self.asleep("rekeyed")
        run_current_agent(node)
        target, since = self.other(node), self.log_position()
        expect("node", self.wake("rekeyed", vm, before, nodeName=target.name).name, target.name)
        expect("layers fetched after the peer's key changed", self.data_fetched(vm, manifest, since), [])
        self.delete_set("rekeyed", vm)

    def single_pod(self):
        vm = self.apply_set("one")
        before = self.counter(vm)
        self.apply_cr("one-0", "Hibernate")
        self.wait_cr("one-0", "Hibernated")
        expect("tag", self.has_tag(vm), True)
        wait("the VM is off the host", PATIENCE, lambda: not any(vm in n.vms() for n in self.cluster.nodes))
        expect("vmName", self.cr("one-0")["status"]["vmName"], vm)
        self.apply_cr("one-0", "Wake")
        self.wait_cr("one-0", "Active")
        after = self.counter(vm)
        print(f"  CocoonHibernation: counter {before} -> {after}")
        self.expect_gone_on(vm, before, after)
        wait("the tag is dropped", PATIENCE, lambda: not self.has_tag(vm), 0.2)
        self.wait_set("one", "Running")
        wait("events", PATIENCE, lambda: {"Hibernated", "WokenActive"} <= self.events("one-0"))
        expect("durations", self.metric('cocoon_operator_hibernate_phase_duration_seconds_count{result="ok"}'), 1)
        # Deleting the CR of a sleeping pod gives the pod back to its set, which wakes it.
        self.apply_cr("one-0", "Hibernate")
        self.wait_cr("one-0", "Hibernated")
        self.cluster.kubectl("-n", NS, "delete", "cocoonhibernation", "one-0")
        again = self.counter(vm)
        print(f"  deletion of the CocoonHibernation: counter {after} -> {again}")
        self.expect_gone_on(vm, after, again)
        wait("the tag is reclaimed", PATIENCE, lambda: not self.has_tag(vm), 0.2)
        self.delete_set("one", vm)

    def release(self):
        wakes = self.metric("cocoon_operator_slot_release_wake_total")
        vm, node, before, _ = self.asleep("seat")
        expect("tag", self.has_tag(vm), True)
        annotations = self.cluster.cocoonset("seat", NS)["metadata"]["annotations"]
        hint = annotations["cocoonset.cocoonstack.io/hibernated-on-node"]
        expect("hint", hint, node.name)
        expect("node", self.wake("seat", vm, before).name, node.name)
        wait("tag and hint are gone", PATIENCE, lambda: not self.has_tag(vm) and "hibernated-on-node" not in str(
            self.cluster.cocoonset("seat", NS)["metadata"]["annotations"]), 0.2)
        expect("wakes", self.metric("cocoon_operator_slot_release_wake_total"), wakes + 1)
        self.delete_set("seat", vm)

    def migrate(self):
        vm = self.apply_set("move")
        first = self.where(vm)
        second = next(node for node in self.cluster.nodes if node is not first)
        before = self.counter(vm)
        for source, target in ((first, second), (second, first)):
            with target.vk.held():
                self.cluster.patch("cocoonset", "move", {"spec": {"nodeName": target.name}}, NS)
                self.wait_set("move", "Migrating")
            self.wait_set("move", "Running")
            after = self.counter(vm)
            print(f"  migration {source.name} -> {self.where(vm).name}: counter {before} -> {after}")
            self.expect_gone_on(vm, before, after)
            expect("node", self.where(vm).name, target.name)
            expect("VMs on the source", vm in source.vms(), False)
            expect("tag", self.has_tag(vm), False)
            before = after
        # A migration of a sleeping set: it wakes on the new node.
        self.cluster.patch("cocoonset", "move", {"spec": {"suspend": True}}, NS)
        self.wait_set("move", "Suspended")
        expect("node", self.wake("move", vm, before, nodeName=second.name).name, second.name)
        wait("the tag is reclaimed", PATIENCE, lambda: not self.has_tag(vm), 0.2)
        self.delete_set("move", vm)

    def beside_the_last_release(self):
        """A guest goes from a node of the last release to one of this tree and back, with and without a local copy."""
        current, old = self.cluster.nodes
        run_old_agent(old)
        for name, has_copy in (("old-peer", True), ("old-registry", False)):
            vm, _, before, manifest = self.asleep(name, nodeName=old.name)
            for snapshot in [] if has_copy else list(old.snapshots()):
                old.cocoon("snapshot", "rm", snapshot)
            since = self.log_position()
            expect("node", self.wake(name, vm, before, nodeName=current.name).name, current.name)
            expect(f"{name} came from the registry", bool(self.data_fetched(vm, manifest, since)), not has_copy)
            before = self.suspend(name, vm)
            expect("node", self.wake(name, vm, before, nodeName=old.name).name, old.name)
            self.delete_set(name, vm)


if __name__ == "__main__":
    chosen = choose([Snapshots.warm, Snapshots.peer, Snapshots.migration, Snapshots.peer_without_the_files,
                     Snapshots.host_address_alone_gets_nothing, Snapshots.peer_with_a_new_key, Snapshots.single_pod, Snapshots.release,
                     Snapshots.migrate, Snapshots.beside_the_last_release])
    old_agent()
    enter_namespace()
    sys.exit(run_on(ApiCluster(tempfile.mkdtemp(prefix="cocoon-snapshots-"), os.environ.get("VARIANT") or "release", nodes=2), chosen, Snapshots))
