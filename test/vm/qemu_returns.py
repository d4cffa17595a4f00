#!/usr/bin/env python3
"""Hosts with cocoon-qemu return after a power cut and after a partition, and the files of their old VMs come back."""
import os
import pathlib
import sys

os.environ.setdefault("PATIENCE", "300")  # for an emulated boot on a busy machine
sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import network_lab  # noqa: E402
import plain_images  # noqa: E402
from cases import PATIENCE, cocoonset, expect, run_suite  # noqa: E402
from cluster import enter_namespace, wait  # noqa: E402
from oci_layout import push  # noqa: E402
from plain_guests import agent_of  # noqa: E402
from qemu_node import Lab  # noqa: E402
from returning_hosts import annotations_of, await_advice, lost, run_plugin, states  # noqa: E402

# Holds the save of a VM that was set aside, so that the test can inspect it while it runs.
CLI = """#!/bin/sh
case "$*" in "vm hibernate"*-capture*) touch {held}; while [ -e {held} ]; do sleep 1; done;; esac
exec {cli} "$@"
"""
IS_CONNECTED = f"ping -c2 -W3 {network_lab.INTERNET} >/dev/null && echo connected || echo disconnected"


def files_come_back(case):
    def shell(pod):
        node, vm = case.vm_of(case.pods()[pod])
        return vm["id"], lambda script: node.cocoon("vm", "exec", vm["id"], "--", "sh", "-c", script).strip()

    def lose_and_return(home, other, cuts_power, path):
        vm_id, old = shell("demo-0")
        wait("the command has run", PATIENCE, lambda: old("cat /starts || true") == "started", 1)
        checksum = old(f"head -c 1000000 /dev/urandom > {path}; sync; md5sum {path}")
        expect("the guest", old(IS_CONNECTED), "connected")
        with lost(case, home, cuts_power):
            case.await_running_on(other)
        wait("the save of the old VM", PATIENCE, held.exists, 1)
        expect("the old VM, and the starts of its command", (old(IS_CONNECTED), old("cat /starts")), ("disconnected", "started"))
        wait("the Node lists it, and holds a drain", PATIENCE, lambda: states(case, home) == {vm_id: "Saving"}
             and "cocoonstack.io/only-copy" in annotations_of(case, home), 1)
        held.unlink()
        fork, delete = await_advice(case, home)
        expect("VMs and snapshots on the host", (home.vms(), home.snapshots()), ({}, {}))
        done = run_plugin(case, fork, case.cluster.kubeconfig)
        expect(f"exit status of the fork ({done.stderr})", done.returncode, 0)
        case.await_running("old")
        _, copy = shell("old-0")
        expect("the fork's file and network", (copy(f"md5sum {path}"), copy(IS_CONNECTED)), (checksum, "connected"))
        case.delete(name="old")
        case.kubectl(*delete)
        wait("the Node has forgotten it", PATIENCE, lambda: not states(case, home), 1)

    held, cli = case.cluster.dir / "held", case.cluster.dir / "cocoon-qemu"
    cli.write_text(CLI.format(held=held, cli=case.cluster.build / "cocoon-qemu"))
    cli.chmod(0o755)
    settings = {"VK_COCOON_BIN": str(cli), "VK_GUEST_NETWORK": "Audit"}
    image = push(plain_images.busybox(case.cluster.dir / "layout"), f"{case.cluster.oci_registry}/busybox:latest")
    first = case.add_node(**settings)
    case.apply(cocoonset(agent=agent_of(image, command=["sh", "-c", "echo started >> /starts; exec sleep 9999"]), snapshotPolicy="never"))
    case.await_running()
    second = case.add_node(**settings)
    lose_and_return(first, second, True, "/data")
    lose_and_return(second, first, False, "/dev/shm/data")


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([], alone=[files_come_back], cluster_class=Lab))
