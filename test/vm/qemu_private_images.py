#!/usr/bin/env python3
"""A private image and its root password, with real guests and a registry that needs a login."""
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "integration"))
from cases import cocoonset, expect
from oci_layout import entry, tar_of, write_layout
from plain_guests import Guest, agent_of, run_on_qemu
from plain_images import busybox_entries
from private_registry import PrivateRegistry, Stranger
from tenants import install_roles
from test_named_snapshots import take

ADDRESS = "10.78.0.1"
ACCOUNTS = [entry("etc/"), entry("etc/passwd", b"root:x:0:0::/:/bin/sh\n"), entry("etc/shadow", b"root:public:1::::::\n")]


def password(case, pod):
    return Guest(case, pod).run("cut", "-d:", "-f2", "/etc/shadow").strip()


def only_its_namespace_boots_it(case):
    subprocess.run(["ip", "address", "add", ADDRESS, "dev", "lo"], check=True)
    install_roles(case.cluster)
    registry, stranger = PrivateRegistry(case.cluster, case.stack, ADDRESS), Stranger(case)
    layout = write_layout(registry.dir / "layout", [tar_of([*busybox_entries(), *ACCOUNTS])], {"Cmd": ["sh"]})
    digest, image = registry.push(layout, "team/app:1"), f"{registry.host}/team/app"
    first = case.add_node(DOCKER_CONFIG=str(registry.dir), VK_ALLOWED_IMAGE_REGISTRIES=f"{case.namespace}=http://{image}")
    case.apply(cocoonset(agent=agent_of(f"{image}:1")), cocoonset("open", agent=agent_of(f"{image}@{digest}", lockRootPassword=False)))
    case.await_running()
    case.await_running("open")
    expect("the passwords", (password(case, "demo-0"), password(case, "open-0")), ("*", "public"))
    case.delete(name="open")
    for name, wanted in (("tag", f"{image}:1"), ("digest", f"{image}@{digest}")):
        stranger.create(name, agent_of(wanted))
        print(stranger.await_refusal(name, f"add {stranger.namespace}={image} to node.allowed.imageRegistries"), flush=True)
    expect("VMs", list(first.vms()), [case.vm_name()])

    Guest(case).run("sh", "-c", "echo root:chosen:1:::::: > /etc/shadow")
    second = case.add_node()  # without the login or an item
    case.edit(nodeName=second.name)
    case.await_running_on(second)
    expect("the password after a move", password(case, "demo-0"), "chosen")
    subprocess.run([case.cluster.build / "kubectl-cocoon", "reboot", "-n", case.namespace, "demo"], env=case.cluster.env, check=True)
    expect("the password after a reboot", password(case, "demo-0"), "chosen")
    take(case, "kept", "demo")
    case.apply(cocoonset("fork", agent=agent_of(f"{image}:1"), fromSnapshot="kept", nodeName=second.name))
    case.await_running("fork")
    expect("the fork's password", password(case, "fork-0"), "chosen")


if __name__ == "__main__":
    run_on_qemu([only_its_namespace_boots_it])
