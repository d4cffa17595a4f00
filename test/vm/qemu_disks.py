#!/usr/bin/env python3
"""Guests of cocoon-qemu keep their read-only disk when a host's tools build other bytes."""
import json
import pathlib
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import plain_images
import qemu_bundles
from cases import PATIENCE, cocoonset, cocoonsnapshot, expect, expect_in
from old_releases import run_by
from plain_guests import Guest, agent_of, run_on_qemu

CHECKSUMS = "echo 3 > /proc/sys/vm/drop_caches; md5sum /dev/shm/data /bin/busybox /boot/vmlinuz-cocoon"


def upgraded_tools(case):
    """A cocoon-qemu whose tar2sqfs builds other bytes."""
    program = Path(case.stack.enter_context(tempfile.TemporaryDirectory()), "cocoon-qemu")
    program.write_bytes((case.cluster.build / program.name).read_bytes().replace(b"--block-size=131072", b"--block-size=262144"))
    program.chmod(0o755)
    return str(program)


def restart(node, programs, **environment):
    node.vk.stop()
    node.vk.argv[0] = f"{programs}/vk-cocoon"
    node.vk.env.update({"VK_COCOON_BIN": f"{programs}/cocoon-qemu"} | environment)
    node.vk.start()


def disks(node):
    return {json.loads(path.read_text())["digest"] for path in node.root.glob("qemu/layers/*.json")}


def boot(case, image, **spec):
    """Returns the guest and its checksums."""
    case.apply(cocoonset(agent=agent_of(image), snapshotPolicy="never", **spec))
    case.await_running()
    guest = Guest(case)
    guest.install_witness()
    guest.run(plain_images.WITNESS, "daemon")
    guest.count()
    return guest, guest.run("sh", "-c", f"head -c 4000000 /dev/urandom > /dev/shm/data; {CHECKSUMS}")


def expect_intact(guest, checksums):
    guest.count()
    expect("checksums of memory and files", guest.run("sh", "-c", CHECKSUMS), checksums)


def forks_after_an_upgrade_of_tools(case):
    image, layout = case.cluster.publish(plain_images.busybox)
    node = case.add_node()
    guest, checksums = boot(case, image)
    case.apply(cocoonsnapshot("kept"))
    case.kubectl("wait", "--for=condition=Ready", "cocoonsnapshot/kept", f"--timeout={5 * PATIENCE}s")
    (built,), prepared = disks(node), node.vms()[case.vm_name()]["config"]["image"]
    case.delete()
    case.await_deleted()
    for snapshot in node.snapshots():
        node.cocoon("snapshot", "rm", snapshot)
    node.cocoon("image", "rm", prepared)
    node.cocoon("gc")
    expect("disks on the host", disks(node), set())
    restart(node, case.cluster.build, VK_COCOON_BIN=upgraded_tools(case))

    case.apply(cocoonset("fork", agent=agent_of(image), fromSnapshot="kept", snapshotPolicy="never"))
    case.await_running("fork")
    fork = Guest(case, "fork-0", guest)
    expect_intact(fork, checksums)
    fork.expect_files(layout)
    expect("the host has the stored disk beside its own", (built in disks(node), len(disks(node))), (True, 2))
    tag = f"disk-{built[-64:]}"
    expect("the disk's image", case.cluster.manifest("prepared-images", tag)[0]["annotations"],
           {"cocoonstack.prepared.result": prepared})
    cut = subprocess.run([case.cluster.build / "cocoon-qemu", "image", "import", f"prepared-images:{tag}"],
                         env=node.env, input="hsqs", text=True, capture_output=True, check=False)
    expect_in("the import of a cut disk", "truncated or damaged", cut.stderr)
    print(checksums, end="")


def guest_of_0_4_0_moves(case):
    """To a host with other tools, and home again."""
    image, _ = case.cluster.publish(plain_images.sixty_layers)
    first = case.add_node()
    with run_by(case, first, "0.4.0"):
        guest, checksums = boot(case, image, nodeName=first.name)
    second = case.add_node(VK_COCOON_BIN=upgraded_tools(case))
    case.edit(nodeName=second.name)
    case.await_running_on(second)
    expect_intact(guest, checksums)
    expect("the second host has both disks", disks(first) < disks(second), True)
    case.edit(nodeName=first.name)
    case.await_running_on(first)
    expect_intact(guest, checksums)
    expect("losses", case.losses(), {})


def snapshot_of_0_5_0_resumes_on_the_bundle(case):
    """On a new host, from the registry alone."""
    image, _ = case.cluster.publish(plain_images.busybox)
    first, home = case.add_node(), case.cluster.dir / "hosts"
    with run_by(case, first, "0.5.0"):
        guest, checksums = boot(case, image, hibernatePolicy="release")
        case.suspend()
    first.vk.stop()
    case.kubectl("delete", "node", first.name)
    second = case.add_node(VK_COCOON_BIN=str(qemu_bundles.install(home, case.cluster.build, qemu_bundles.debian())),
                           COCOON_QEMU_MACHINE="pc-q35-10.0")
    case.edit(suspend=False)
    case.await_running_on(second)
    expect_intact(guest, checksums)
    expect("bundles in use, and losses", (qemu_bundles.in_use(home), case.losses()), (["first"], {}))


if __name__ == "__main__":
    qemu_bundles.debian()
    run_on_qemu([forks_after_an_upgrade_of_tools, guest_of_0_4_0_moves, snapshot_of_0_5_0_resumes_on_the_bundle])
