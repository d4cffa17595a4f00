"""Real guests on a small disk: what the node begins leaves a shutdown its space."""
import contextlib
import pathlib
import shutil
import sys

sys.path.extend(str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("cluster", "integration"))
from client_cases import PATIENCE, Tenant, expect, expect_in, sh, wait
from qemu_client import GUEST_MIB, Cluster, node_on_small_disk
from cocoon_sandbox import create

import plain_images
from cases import cocoonsnapshot, run_suite
from cluster import enter_namespace
from small_disk import MIB, leave_free

RESERVE_MIB = 1024 + GUEST_MIB


@contextlib.contextmanager
def guest(case, disk_mib=4096):
    image = case.cluster.image_of(plain_images.busybox)
    with (node_on_small_disk(case, disk_mib, VK_HIBERNATE_ON_SHUTDOWN="always") as (node, disk),
          create(image, cpu=1, memory=f"{GUEST_MIB}Mi", spec={"nodePool": case.pool}, **Tenant(case).access) as box):
        box.run(sh("mount -o remount,size=400m /dev/shm"))
        try:
            yield node, disk, box
        finally:
            (disk / "filler").unlink(missing_ok=True)


def write(box, path, mib):
    """Returns a check of the file's end. A file on the disk does not fill the guest's memory."""
    append = "cat /dev/shm/part; sync; echo 1 > /proc/sys/vm/drop_caches"
    box.run(sh(f"rm -f {path}; head -c {4 * MIB} /dev/urandom > /dev/shm/part; for i in $(seq {mib // 4}); do {append}; done > {path}"),
            timeout=10 * PATIENCE)
    script = sh(f"cat /proc/sys/kernel/random/boot_id; tail -c {4 * MIB} {path} | md5sum")
    wanted = box.run(script).text
    return lambda: expect("the boot id and the checksum", box.run(script, timeout=5 * PATIENCE).text, wanted)


def free_mib(disk):
    return shutil.disk_usage(disk).free // MIB


def shut_down_and_start(node):
    node.vk.stop(5 * PATIENCE)
    expect("VMs after the shutdown", [vm["state"] for vm in node.vms().values()], ["stopped"])
    node.vk.start()


def fork_once(box, disk):
    for fork in box.fork(1, timeout=5 * PATIENCE):
        fork.delete()
    wait("only the source is left", 2 * PATIENCE,
         lambda: len(list(disk.glob("run/qemu/*"))) == 1 and not list(disk.glob("snapshot/localfile/*/*")))


def restore_leaves_the_reserve(case):
    with guest(case) as (node, disk, box):
        is_intact = write(box, "/dev/shm/large", 280)
        wait("the ballast", PATIENCE, (disk / "qemu/ballast").exists)
        leave_free(disk, RESERVE_MIB + 50)
        for _ in range(2):
            shut_down_and_start(node)
            is_intact()
            wait("the reserve is free again", PATIENCE, lambda: free_mib(disk) >= RESERVE_MIB)
            is_intact = write(box, "/dev/shm/large", 280)


def shutdown_takes_the_space_of_a_rewritten_base(case):
    with guest(case) as (node, disk, box):
        write(box, "/dev/shm/large", 280)
        shut_down_and_start(node)
        is_intact = write(box, "/dev/shm/large", 280)
        expect("it maps its memory", len(list(disk.glob("run/qemu/*/memory.base"))), 1)
        leave_free(disk, 200)
        shut_down_and_start(node)
        is_intact()


def deleted_files_are_freed_and_block_no_pause(case):
    with guest(case) as (_, disk, box):
        write(box, "/large", 400)
        fork_once(box, disk)
        box.run(sh("rm /large; sync"))
        is_intact = write(box, "/small", 8)
        leave_free(disk, 1300)
        wait("the deleted file is freed", PATIENCE, lambda: free_mib(disk) > 1300 + 350)
        is_intact()
        box.pause(timeout=2 * PATIENCE)
        box.resume(timeout=2 * PATIENCE)
        is_intact()


def capture_is_kept_while_its_upload_does_not_fit(case):
    def status():
        return case.kubectl("get", "cocoonsnapshots", "-o", "jsonpath={.items[*].status}")

    with guest(case) as (_, disk, box):
        write(box, "/large", 100)
        snapshot = cocoonsnapshot("kept", box.set_name, allowLocalCapture=True)
        snapshot["metadata"]["annotations"] = {"client.cocoonstack.io/for-fork": "true"}
        case.apply(snapshot)
        wait("the local capture", PATIENCE, lambda: "localCapture" in status())
        leave_free(disk, 1100)
        wait("the upload is refused or done", 2 * PATIENCE, lambda: "MiB are missing" in status() or '"phase":"Ready"' in status())
        expect_in("the snapshot's status", "uploading the snapshot needs", status())
        leave_free(disk, 1500)
        wait("the upload", 3 * PATIENCE, lambda: '"phase":"Ready"' in status())


def resume_copies_no_large_overlay(case):
    with guest(case, 8192) as (_, disk, box):
        fork_once(box, disk)
        is_intact = write(box, "/large", GUEST_MIB + 40)
        box.pause(timeout=5 * PATIENCE)
        before = free_mib(disk)
        box.resume(timeout=2 * PATIENCE)
        expect(f"the resume wrote {before - free_mib(disk)} MiB", before - free_mib(disk) < 64, True)
        is_intact()


def unwritten_data_counts_on_btrfs(case):
    """Unlike ext4 and XFS, btrfs reports data that is still in the page cache as free space."""
    with node_on_small_disk(case, 4096, "btrfs") as (node, disk):
        def has_pressure():
            found = case.api.must("GET", f"/api/v1/nodes/{node.name}")["status"]["conditions"]
            return any(each["type"] == "VMDiskPressure" and each["status"] == "True" for each in found)
        leave_free(disk, 1024 + 128)
        expect("pressure above the reserve", has_pressure(), False)
        (disk / "unwritten").write_bytes(bytes(256 * MIB))
        wait("the Node reports pressure", PATIENCE, has_pressure, 0.2)
        expect("it does so before the data is written back", free_mib(disk) > 1024, True)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([], [restore_leaves_the_reserve, shutdown_takes_the_space_of_a_rewritten_base,
                            deleted_files_are_freed_and_block_no_pause, capture_is_kept_while_its_upload_does_not_fit,
                            resume_copies_no_large_overlay, unwritten_data_counts_on_btrfs], cluster_class=Cluster))
