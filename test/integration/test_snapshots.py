#!/usr/bin/env python3
"""What moves when a guest sleeps and wakes, on real servers with two simulated hosts: the registry's own access log tells
which blobs were fetched, and the boot id inside the guest that nothing was lost. The packs of a
snapshot, or all its layers in v1 and v2, are guest data: a warm wake and a wake from a peer need none of it."""
import http.client
import json
import os
import pathlib
import re
import ssl
import subprocess
import sys
import tempfile
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from api import ApiCluster  # noqa: E402
from cluster import Mismatch, enter_namespace, wait  # noqa: E402
from old_agents import old_agent, run_current_agent, run_old_agent  # noqa: E402
from test_hibernation import NS, PATIENCE, Test, expect  # noqa: E402

MANIFEST = "application/vnd.oci.image.manifest.v1+json"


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


class Snapshots(Test):
    def manifest(self, vm):
        url = f"{self.cluster.registry_url}/v2/cocoon/{vm}/manifests/hibernate"
        request = urllib.request.Request(url, headers={"Accept": MANIFEST})
        with urllib.request.urlopen(request, timeout=10) as answer:
            return json.load(answer)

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

    def node_metric(self, node, name):
        text = self.cluster.metrics(node)
        return sum(float(line.rsplit(" ", 1)[1]) for line in text.splitlines() if line.startswith(name))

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
        return vm, self.where(vm), self.suspend(name, vm), self.manifest(vm)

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
        expect("peer restores", self.node_metric(target, 'cocoon_vk_snapshot_peer_restore_total{result="ok"}'), 1)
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
        restores = self.node_metric(target, "cocoon_vk_snapshot_peer_restore_total")
        self.cluster.patch("cocoonset", "travel", {"spec": {"nodeName": target.name}}, NS)
        wait("the guest is on the target", PATIENCE, lambda: vm in target.vms())
        self.wait_set("travel", "Running")
        self.expect_gone_on(vm, before, self.counter(vm))
        expect("bytes from the cache", self.node_metric(target, 'cocoon_vk_incremental_bytes_total{kind="cached"}') > 0, True)
        expect("peer restores", self.node_metric(target, "cocoon_vk_snapshot_peer_restore_total"), restores)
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
        expect("peer restores that failed", self.node_metric(target, failed), 1)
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


def main():
    old_agent()
    enter_namespace()
    directory = tempfile.mkdtemp(prefix="cocoon-snapshots-")
    cluster = ApiCluster(directory, os.environ.get("VARIANT") or "release", nodes=2)
    failed, passed = None, 0
    try:
        cluster.start_servers()
        cluster.start_daemons()
        test = Snapshots(cluster)
        for case in (test.warm, test.peer, test.migration, test.peer_without_the_files, test.host_address_alone_gets_nothing,
                     test.peer_with_a_new_key, test.beside_the_last_release):
            print(case.__name__, flush=True)
            case()
            passed += 1
    except (Mismatch, KeyError) as problem:
        failed = problem
        print(f"FAILED: {problem!r}\n{cluster.logs_tail()}", file=sys.stderr)
    finally:
        statuses = cluster.stop(remove=not failed)
    if not failed and any(statuses.values()):
        failed = f"exit statuses {statuses}"
        print(failed, file=sys.stderr)
    if failed and os.path.isdir(directory) and not os.environ.get("KEEP"):
        print(f"logs: {directory}", file=sys.stderr)
    print(f"{passed} passed, {1 if failed else 0} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
