"""Forks that start from a capture on their source's host, on real VMs, as a user with the role `edit`."""
import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import sys
import threading

os.environ.setdefault("PATIENCE", "300")  # for an emulated boot on a busy machine
sys.path.extend(str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("cluster", "integration"))
import client_pipeline
from client_cases import PATIENCE, Tenant, expect, wait
from qemu_client import Cluster
from cocoon_sandbox import attach, create

import plain_images
from cases import run_suite
from claims import cocoonpool
from cluster import enter_namespace
from plain_guests import agent_of

FILL = "head -c 8000000 /dev/urandom | tee /dev/shm/data > /data; sync"
CHECKSUM = "cat /proc/sys/kernel/random/boot_id /dev/shm/data /data /dev/shm/stamp | md5sum"


def start_source(case, user):
    box = create(case.cluster.image_of(plain_images.busybox), cpu=1, memory="512Mi",
                 spec={"nodePool": case.pool, "hibernatePolicy": "release"}, **user.access)
    box.shell(f"{FILL}; echo 0 > /dev/shm/stamp", check=True)
    return box


def checksum(box):
    return box.shell(CHECKSUM, check=True).text


def node_of(case, box):
    return case.pods(box.name)[box.pod_name]["spec"]["nodeName"]


def blobs(case):
    return set((case.cluster.dir / "registry").glob("docker/registry/v2/blobs/sha256/*/*"))


@contextlib.contextmanager
def changing(box):
    """So that two captures of it differ."""
    has_ended = threading.Event()

    def change():
        for stamp in itertools.takewhile(lambda _: not has_ended.wait(0.3), itertools.count(1)):
            box.write("/dev/shm/stamp", str(stamp))
    with concurrent.futures.ThreadPoolExecutor() as threads:
        writer = threads.submit(change)
        try:
            yield
        finally:
            has_ended.set()
        writer.result()


def no_blob_is_sent(case):
    node, user = case.add_node(), Tenant(case)
    with start_source(case, user) as box:
        before, wanted = blobs(case), checksum(box)
        with box.fork() as fork, fork.fork() as second:
            expect("the plugin's exit status", user.run("kubectl", "cocoon", "fork", box.name, "third")[0], 0)
            third = case.kubectl("exec", "third-0", "--", "sh", "-c", CHECKSUM)
            expect("their checksums", [checksum(fork), checksum(second), third, checksum(box)], [wanted] * 4)
            expect("new blobs", blobs(case) - before, set())
            wait("the captures are gone", PATIENCE, lambda: not node.snapshots(), 1)
        expect("losses", case.losses(), {})


def more_forks_than_fit(case):
    first, user = case.add_node(VK_NODE_MEM="2Gi"), Tenant(case)
    with start_source(case, user) as box:
        second = case.add_node()
        with changing(box):
            forks = box.fork(count=4)
    places, sums = [node_of(case, fork) for fork in forks], {checksum(fork) for fork in forks}
    expect("their hosts", sorted(places), sorted([first.name] * 2 + [second.name] * 2))
    expect("different checksums", len(sums), 1)
    case.await_deleted(box.name)

    moved = forks[places.index(first.name)]
    moved.pause()
    for fork in forks:
        if fork is not moved:
            fork.delete()
            case.await_deleted(fork.name)
    empty = case.add_node()
    for node in (first, second):
        case.kubectl("cordon", node.name)
        expect(f"exit status of {node.name}", node.vk.stop(), 0)
    with attach(moved.name, **user.access) as same:
        same.resume()
        expect("its host and checksum", (node_of(case, same), {checksum(same)}), (empty.name, sums))
        expect("losses", case.losses(), {})
    print(f"     2 forks on each host, and one resumed on a third, have the checksum {sums.pop().split()[0]}")


def a_killed_pipeline_leaves_nothing(case):
    case.add_node()
    image = case.cluster.image_of(plain_images.busybox)
    pool = cocoonpool(case, template={"agent": agent_of(image), "snapshotPolicy": "never"}, replicas=0)
    client_pipeline.kill_and_clean_up(case, Tenant(case), pool, {"image": image, "cpu": 0.1, "memory": "512Mi", "spec": {"nodePool": case.pool}})


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([], [no_blob_is_sent, more_forks_than_fit, a_killed_pipeline_leaves_nothing], cluster_class=Cluster))
