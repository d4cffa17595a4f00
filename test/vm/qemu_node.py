#!/usr/bin/env python3
"""What vk-cocoon does beside the CLI, with guests of cocoon-qemu: firewall, metrics, idle detection, peers and snapshot formats."""
import contextlib
import pathlib
import re
import sys

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import network_lab
import plain_images
from cases import PATIENCE, cocoonset, expect, expect_in, run_suite
from cluster import Mismatch, QemuNode, enter_namespace, wait
from oci_layout import push
from real_guests import answers_ping


class Host(network_lab.Host, QemuNode):
    pass


class Lab(network_lab.LabCluster):
    def add_node(self, **environment):
        return network_lab.add_host(self, host_class=Host, **environment)


def metric(node, name, label=""):
    return sum(map(float, re.findall(rf"^cocoon_vk_{name}{{.*{label}.*}} (\S+)$", node.cluster.metrics(node), re.M)))


def moves_between_hosts_that_enforce(case):
    def run(script):
        node, vm = case.vm_of(case.pods()["demo-0"])
        return node.cocoon("vm", "exec", vm["id"], "--", "sh", "-c", script)

    def reaches(address):
        with contextlib.suppress(Mismatch):
            return bool(run(f"ping -c1 -W3 {address}"))
        return False

    def check(node):
        case.await_running_on(node)
        run("echo 1 > /proc/sys/vm/drop_caches; cmp /data /dev/shm/data")
        wait("the lab's internet is reachable", PATIENCE, lambda: reaches(network_lab.INTERNET))
        expect("the lab's blocked address, from the router and the guest",
               (answers_ping(network_lab.METADATA), reaches(network_lab.METADATA)), (True, False))

    image = push(plain_images.busybox(case.cluster.dir / "layout"), f"{case.cluster.oci_registry}/busybox:latest")
    nodes = [case.add_node() for _ in range(3)]
    case.kubectl("cordon", nodes[1].name, nodes[2].name)
    case.apply(cocoonset(agent={"image": image, "resources": {"limits": {"cpu": "1", "memory": "512Mi"}}}, hibernatePolicy="release"))
    case.await_running()
    run("head -c 1000000 /dev/urandom | tee /dev/shm/data > /data; sync")
    check(nodes[0])
    for name in ("cpu_seconds_total", "memory_rss_bytes", "disk_cow_bytes", "network_rx_bytes_total"):
        wait(name, PATIENCE, lambda name=name: metric(nodes[0], f"vm_{name}") > 0)

    for step in range(2):
        source, target, from_peer = nodes[step], nodes[step + 1], step == 1
        case.suspend()
        expect_in("artifactType", "snapshot.v3+json", case.cluster.manifest(case.vm_name(), "hibernate")[0]["artifactType"])
        for snapshot in [] if from_peer else source.snapshots():
            source.cocoon("snapshot", "rm", snapshot)
        case.kubectl("cordon", source.name)
        case.kubectl("uncordon", target.name)
        case.edit(suspend=False)
        check(target)
        expect("fetches from a peer", metric(target, "snapshot_peer_restore_total", '"ok"'), int(from_peer))
        expect("disks over 100 MiB", [disk for disk in target.root.rglob("cow.raw") if disk.stat().st_blocks > 204800], [])

    case.edit(idle={"suspendAfter": "10s"})
    expect("reason", case.await_phase("Suspended")["status"]["suspendReason"], "Idle")
    expect("hosts that could not watch the tap", [node.name for node in nodes if "cannot watch a vm" in node.vk.log.read_text()], [])
    expect("losses", case.losses(), {})


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([], alone=[moves_between_hosts_that_enforce], cluster_class=Lab))
