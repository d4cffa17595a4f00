"""The program that runs the VMs: cocoon-qemu, or on request the cocoon CLI."""
import json
import os
import pathlib
import re
import shutil
import subprocess
from typing import Any

from . import network, root
from .commands import SYSTEM_PATH, Failure, run, say
from .data import Data

Record = dict[str, Any]
# Settings of cocoon-qemu that an installation remembers, with the pattern of their values. An empty value forgets one.
SETTINGS = {"COCOON_QEMU_ACCELERATOR": "kvm|tcg", "COCOON_QEMU_CPU_MODEL": r"host|[\w-]+-v\d+", "COCOON_QEMU_TRACK_WRITES": "true|false"}


def _cni_plugins() -> str:
    return next((folder for folder in ("/opt/cni/bin", "/usr/lib/cni")
                 if all(os.path.exists(f"{folder}/{name}") for name in ("bridge", "host-local"))), "")


def _has_flag(flag: str, *words: str) -> bool:
    done = subprocess.run([*words, "--help"], env={"PATH": SYSTEM_PATH}, stdin=subprocess.DEVNULL, capture_output=True, check=False)
    return flag.encode() in done.stdout + done.stderr


def _cli_obstacle() -> str:
    """Why the cocoon CLI is not usable; empty if it is."""
    if root.is_inside():
        return "the Debian 13 root cannot run it"
    for name in ("cocoon", "cloud-hypervisor", "mkfs.erofs", "mkfs.ext4"):
        if not shutil.which(name, path=SYSTEM_PATH):
            return f"{name} is not installed"
    if not os.path.exists("/dev/kvm"):
        return "this machine has no KVM"
    if not _cni_plugins():
        return "the CNI plugins bridge and host-local are not installed"
    if not _has_flag("--tar", "mkfs.erofs"):
        return "mkfs.erofs lacks --tar"
    if not _has_flag("--description", "cocoon", "vm", "hibernate"):
        return "cocoon lacks `vm hibernate`, which make down needs"
    return ""


def wanted(data: Data, requested: str) -> str:
    """qemu or cli. An installation keeps its runtime, since a snapshot resumes only on the one that took it."""
    recorded = "cli" if data.state.cli else "qemu" if data.state.accelerator else ""
    if requested not in ("", "qemu", "cli"):
        raise Failure(f"HOST_RUNTIME={requested}: must be qemu or cli")
    if recorded and requested not in ("", recorded):
        raise Failure(f"HOST_RUNTIME={requested}: the guests in {data.root} have the runtime {recorded}; set another COCOON_DATA")
    return recorded or requested or "qemu"


def program(data: Data) -> str:
    return data.state.cli or str(data.bin / "cocoon-qemu")


def environment(data: Data) -> dict[str, str]:
    return {"PATH": SYSTEM_PATH, "COCOON_ROOT_DIR": str(data.vms), "COCOON_RUN_DIR": f"{data.vms}/run",
            "COCOON_LOG_DIR": f"{data.vms}/log", "COCOON_CNI_CONF_DIR": f"{data.private}/cni", "COCOON_DNS": network.gateway(data),
            **({"COCOON_CNI_BIN_DIR": _cni_plugins()} if data.state.cli else
               data.state.qemu_settings | {"COCOON_QEMU_ACCELERATOR": data.state.accelerator})}


def given_settings() -> dict[str, str]:
    """Those of SETTINGS that the user's environment has."""
    given = {name: os.environ[name] for name in SETTINGS if name in os.environ}
    for name, value in given.items():
        if value and not re.fullmatch(SETTINGS[name], value):
            raise Failure(f"{name}={value}: this value is not valid; see docs/reference/hosts.md#cocoon-qemu")
    return given


def _kvm_obstacle(data: Data) -> str:
    """Why cocoon-qemu cannot use KVM, with the remedy; empty if it can. Fails if KVM works, but no guest could start."""
    version = run(program(data), "version", env=environment(data) | {"COCOON_QEMU_ACCELERATOR": ""} | data.state.qemu_settings)
    fields = dict(re.findall(r"^(\w+):\s+(.*)$", version, re.M))
    if "CPU" in fields:
        models = [trait.removeprefix("model.") for trait in fields["Platform"].split(",") if trait.startswith("model.")]
        raise Failure(f"{fields['CPU']}. Run make up with COCOON_QEMU_ACCELERATOR=tcg to emulate guests, or with "
                      f"COCOON_QEMU_CPU_MODEL set to one of: {', '.join(['host', *models])}")
    return "" if fields.get("Hypervisor") == "qemu-kvm" else str(fields.get("KVM", "it does not work; enable it"))


def _choose_accelerator(data: Data) -> None:
    """Emulated guests also resume where KVM works, but not the other way round."""
    obstacle = _kvm_obstacle(data)
    if obstacle and data.state.accelerator == "kvm":
        raise Failure(f"the guests in {data.root} need KVM: {obstacle}. To emulate new guests, set another COCOON_DATA")
    if obstacle:
        say(f"Runtime: cocoon-qemu without KVM. Emulation is slow, and is no security boundary\n  KVM: {obstacle}")
    else:
        say("Runtime: cocoon-qemu with KVM")
        if data.state.accelerator == "tcg":
            say("warning: existing guests, also those in pools, and their snapshots and forks stay emulated")
    data.state.accelerator = "tcg" if obstacle else "kvm"


def check(data: Data, requested: str) -> None:
    """Fails before anything is built or created."""
    if wanted(data, requested) == "cli" and (obstacle := _cli_obstacle()):
        raise Failure(f"the guests in {data.root} need the cocoon CLI, but {obstacle}; correct that, "
                      f"or {'set another COCOON_DATA' if data.state.cli else 'leave out HOST_RUNTIME=cli'}")


def choose(data: Data, requested: str, settings: dict[str, str]) -> None:
    """The settings are remembered only if they work."""
    data.state.qemu_settings = {name: value for name, value in (data.state.qemu_settings | settings).items() if value}
    if wanted(data, requested) == "cli":
        data.state.cli = str(shutil.which("cocoon", path=SYSTEM_PATH))
        say(f"Runtime: the cocoon CLI, {data.state.cli}")
    else:
        _choose_accelerator(data)
    data.save()


def _list(data: Data, kind: str) -> list[Record]:
    if data.state.is_deleting or not (data.vms / "vk-cocoon.lock").exists():
        return []
    listed = run(program(data), kind, "list", "-o", "json", env=environment(data))
    try:
        return [] if listed in ("No VMs found.", "No snapshots found.") else json.loads(listed) or []
    except ValueError as error:
        raise Failure(f"{program(data)} {kind} list: expected JSON, got {listed[:200]!r}") from error


def vms(data: Data) -> dict[str, Record]:
    """By name."""
    return {vm["config"]["name"]: vm for vm in _list(data, "vm")}


def snapshots(data: Data) -> set[tuple[str, str]]:
    """Name and id of each."""
    return {(snapshot.get("name", ""), snapshot["id"]) for snapshot in _list(data, "snapshot")}


def running(data: Data) -> list[str]:
    """An unknown state counts as running."""
    return [name for name, vm in vms(data).items() if vm["state"].partition(" ")[0] not in ("stopped", "created")]


def release_networks(data: Data) -> None:
    """The CLI keeps the network namespace of a stopped VM, and connects it to a new bridge only if that is gone, as after a reboot."""
    for vm in vms(data).values():
        namespace = pathlib.Path("/run/netns", f"cocoon-{vm['id']}")
        if namespace.exists():
            run("ip", "netns", "delete", namespace.name)


def remove_vms(data: Data) -> None:
    for vm in vms(data).values():
        run(program(data), "vm", "rm", "--force", vm["id"], env=environment(data))
