"""Fails a host over, and finds what it has kept when it is back."""
import contextlib
import json
import re
import signal
import subprocess

from cases import PATIENCE
from cluster import wait


@contextlib.contextmanager
def lost(case, node, cuts_power):
    """Its Node is deleted, and its pod too, as by the pod garbage collector. A frozen agent stands in for a partition."""
    journal = node.root / "vk-cocoon.owners"
    wait("the VM's owner is recorded", PATIENCE, lambda: journal.exists() and case.uids()["demo-0"] in journal.read_text())
    if cuts_power:
        node.power_off()
    else:
        node.vk.process.send_signal(signal.SIGSTOP)
    try:
        case.kubectl("delete", "node", node.name)
        case.kubectl("delete", "pod", "demo-0", "--force", "--wait=false")
        yield
    finally:
        if cuts_power:
            node.vk.start()
        else:
            node.vk.process.send_signal(signal.SIGCONT)


def annotations_of(case, node):
    return (case.api.get(f"/api/v1/nodes/{node.name}") or {}).get("metadata", {}).get("annotations", {})


def states(case, node):
    """{VM id: state}, as its Node lists them."""
    return {vm: entry["state"] for vm, entry in json.loads(annotations_of(case, node).get("cocoonstack.io/lost-vms", "{}")).items()}


def await_advice(case, node):
    """The words of the event's two commands: the one that starts the set `old` with the files, and the one that deletes them."""
    message, *_ = wait("the event LostVMKept", PATIENCE, lambda: [
        event["message"] for event in case.api.must("GET", f"{case.core}/events")["items"]
        if event["reason"] == "LostVMKept" and f"node {node.name} is kept until you delete it" in event["message"]], 1)
    return [command.replace("NEW-SET", "old").split() for command in re.findall("`kubectl (.*?)`", message)]


def run_plugin(case, words, kubeconfig):
    return subprocess.run([case.cluster.build / "kubectl-cocoon", *words[1:], f"--kubeconfig={kubeconfig}"],
                          capture_output=True, text=True, check=False)
