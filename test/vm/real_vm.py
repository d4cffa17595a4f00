#!/usr/bin/env python3
"""A plain container image as a real Linux guest of cocoon-qemu. The suites `qemu-*` have more images and operations."""
import os
import pathlib
import sys

os.environ.setdefault("PATIENCE", "300")  # for an emulated boot on a busy machine
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import plain_images  # noqa: E402
from cases import PATIENCE, cocoonset, expect, is_ready  # noqa: E402
from cluster import wait  # noqa: E402
from plain_guests import Guest, agent_of, run_on_qemu  # noqa: E402


def resumes_from_the_registry_alone(case):
    image, layout = case.cluster.publish(plain_images.static_binary)
    first = case.add_node()
    case.apply(cocoonset(agent=agent_of(image), hibernatePolicy="release"))
    case.await_running()
    guest = Guest(case)
    guest.count()
    case.suspend()
    expect("VMs after the hibernate", first.vms(), {})

    case.cluster.source.kill()
    expect("exit status of the first node agent", first.vk.stop(), 0)
    case.kubectl("delete", "node", first.name)
    second = case.add_node()
    case.edit(suspend=False)
    case.await_running_on(second)
    guest.count()
    (vm,) = second.vms().values()
    expect("whether its memory is mapped, without a setting", "/memory-ranges" in pathlib.Path(f"/proc/{vm['pid']}/maps").read_text(), True)
    guest.expect_files(layout)
    expect("a TUN interface", guest.run(plain_images.WITNESS, "tun"), "tun0, module loaded on demand\n")
    case.edit(agent={"command": ["/init", "pid"]})
    wait("/init is process 1", PATIENCE, lambda: case.kubectl("logs", "demo-0") == "pid 1\n", 0.5)
    expect("losses", case.losses(), {})


def is_ready_without_pings_but_not_without_routes(case):
    image, _ = case.cluster.publish(plain_images.busybox)
    case.add_node()
    case.apply(cocoonset(agent=agent_of(image), hibernatePolicy="release"))
    case.await_running()
    guest = Guest(case)
    guest.run("sh", "-c", "echo 1 > /proc/sys/net/ipv4/icmp_echo_ignore_all")
    case.suspend()
    case.edit(suspend=False)
    case.await_running()
    guest.run("ip", "route", "flush", "table", "main")
    wait("the pod is not Ready", PATIENCE, lambda: not is_ready(case.pods()["demo-0"]), 0.2)


if __name__ == "__main__":
    # The last one stops the images' registry.
    run_on_qemu([is_ready_without_pings_but_not_without_routes, resumes_from_the_registry_alone])
