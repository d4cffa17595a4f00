#!/usr/bin/env python3
"""The real scheduler keeps real guests off the hosts that cannot resume them."""
import os
import pathlib
import sys

os.environ["COCOON_QEMU_ACCELERATOR"] = "tcg"  # the cases name the traits of emulated guests
sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import plain_images
import qemu_bundles
from case_runner import Skipped
from cases import PATIENCE, VM, expect
from cluster import wait
from old_releases import run_by
from plain_guests import run_on_qemu
from qemu_disks import boot, expect_intact

TRAIT = "platform.cocoonstack.io/"


def traits(case, node):
    return [key for key in case.api.get(f"/api/v1/nodes/{node.name}")["metadata"]["labels"] if key.startswith(TRAIT)]


def pods_on(case, node):
    return len({pod["metadata"]["uid"] for pod in case.pod_history.versions("demo-0") if pod["spec"].get("nodeName") == node.name})


def expect_no_harm(case):
    events = case.api.must("GET", f"{case.core}/events")["items"]
    expect("losses, and advice to discard", (case.losses(), [e["message"] for e in events if "discard" in e["message"]]), ({}, []))


def drain_skips_an_older_qemu(case):
    image, _ = case.cluster.publish(plain_images.busybox)
    bundled = str(qemu_bundles.install(case.cluster.dir / "hosts", case.cluster.build, qemu_bundles.debian()))
    unlike = case.add_node()
    if TRAIT + "pc-q35-10.0" in traits(case, unlike):
        raise Skipped("this machine's QEMU is as new as the bundle's", optional=True)
    case.kubectl("cordon", unlike.name)
    first = case.add_node(VK_COCOON_BIN=bundled, COCOON_QEMU_MACHINE="pc-q35-10.0")
    guest, checksums = boot(case, image)
    case.kubectl("uncordon", unlike.name)
    case.drain(first)
    case.await_condition("cannot be scheduled", "needs a host with qemu-tcg, hardware.v2, pc-q35-10.0")
    case.await_running_on(case.add_node(VK_COCOON_BIN=bundled))
    expect_intact(guest, checksums)
    expect("pods on the unlike host", pods_on(case, unlike), 0)
    expect_no_harm(case)


def snapshot_of_0_5_0_is_refused_once(case):
    """By a host with the (simulated) cocoon CLI. The guest's next snapshot names its platform."""
    image, _ = case.cluster.publish(plain_images.busybox)
    first = case.add_node()
    with run_by(case, first, "0.5.0"):
        guest, checksums = boot(case, image, hibernatePolicy="release")
        case.suspend()
    case.kubectl("cordon", first.name)
    unlike = case.add_node(VK_COCOON_BIN=str(case.cluster.build / "cocoon-sim"))
    case.edit(suspend=False)
    case.await_condition("cannot be scheduled", "needs a host with qemu-tcg")
    like = case.add_node()
    case.await_running_on(like)
    expect_intact(guest, checksums)
    expect("pods on the unlike host", pods_on(case, unlike), 1)

    case.drain(like)
    wait("the next pod", PATIENCE, lambda: "demo-0" in case.pods())
    expect("its platform", case.pods()["demo-0"]["metadata"]["annotations"].get(VM + "platform"), "qemu-tcg,pc-q35-7.2")
    case.kubectl("uncordon", first.name)
    case.await_running_on(first)
    expect_intact(guest, checksums)
    expect("pods on the unlike host", pods_on(case, unlike), 1)
    expect_no_harm(case)


def leaves_a_host_that_does_not_load_it(case):
    """That host has every trait. Its clone ends as when QEMU refuses the devices' state."""
    image, _ = case.cluster.publish(plain_images.busybox)
    first = case.add_node()
    guest, checksums = boot(case, image)
    wrapper, runtime = case.cluster.dir / "other-kernel", case.cluster.build / "cocoon-qemu"
    wrapper.write_text(f"""#!/bin/sh
case "$*" in
"host describe") {runtime} "$@" | sed 's/,kind[.]/&other/' ;;
"vm clone"*--name*) echo "Error: Features 0x1c0010130afffa7 unsupported" >&2; exit 65 ;;
*) exec {runtime} "$@" ;;
esac
""")
    wrapper.chmod(0o755)
    unlike = case.add_node(VK_COCOON_BIN=str(wrapper))
    case.drain(first)
    wait("its failure", PATIENCE, lambda: "SnapshotNotLoaded" in str(case.pods().get("demo-0")))
    case.kubectl("uncordon", first.name)
    case.await_running_on(first)
    expect_intact(guest, checksums)
    expect("pods on the unlike host, and losses", (pods_on(case, unlike), case.losses()), (1, {}))


if __name__ == "__main__":
    qemu_bundles.debian()
    run_on_qemu([drain_skips_an_older_qemu, snapshot_of_0_5_0_is_refused_once,
                 leaves_a_host_that_does_not_load_it])
