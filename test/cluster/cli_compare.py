"""Compares what cli_conformance.py observed with cli_v0.4.1.json, its output for the real cocoon.

A difference is a line `CASE: +FACT` or `CASE: -FACT`. Each must match a pattern below, and each pattern must match one."""
import json
import pathlib
import re

RECORDING = pathlib.Path(__file__).with_name("cli_v0.4.1.json")

SIMULATED = {
    "vk-cocoon does not read these fields, and cocoon-sim has no such objects": [
        r".*: -\.(vsock_socket|net_backend|netns_path):str",
        r".*: -\.network_configs\[\]\.(backend|netns_path):str",
        r".*: -\.storage_configs\[\]\..*",
        r".*: -(\.config)?\.image_blob_ids:dict"],
}

# Taken from the source of later releases, which have not been run.
NEWER = {
    "added commands and flags": [
        r"help vm (run|clone): \+--cpu-(weight|quota-us|period-us)",
        r"help vm (clone|restore): \+--restore-mode",
        r"help vm hibernate: \+(exists|--name|--description)",
        r"help vm reconcile-stale-create: \+(exists|-o)",
        r"absent: vm hibernate --name x: (-says unknown flag|\+says vm not found)",
        r"absent: vm reconcile-stale-create -o json: (-says unknown shorthand|-exit=1|\+exit=0)"],
    "exec forwards its input only with -i": [
        r"help vm exec: \+-i",
        r"input without -i: (-output=text|\+output=)",
        r"input with -i: (-says unknown shorthand|-exit=1|\+exit=0|-output=|\+output=text)"],
    "records name the console, and a clone prints its sockets": [
        r"(run|clone|inspect.*|list.*): \+\.console_path:str",
        r"clone: \+\.(socket_path|vsock_socket):str"],
    "a dead hypervisor is `stopped` with the field `stale`, also in the list": [
        r"(event of|inspect after) a crash: (-\.state=stopped \(stale\)|\+\.state=stopped)",
        r"list after a crash: (-\.state=running|\+\.state=stopped)",
        r"(inspect|list) after a crash: \+\.stale=True"],
    "snapshots record their MTUs and files, and may be named like an image": [
        r"(snapshot|snapshot list|imported snapshot|export): \+(\.config)?\.nic_mtus\[\]:int",
        r"export: \+\.files\[\]:str",
        r"import with a tag: (-says is invalid|-exit=1|\+exit=0)"],
}

QEMU = {
    "no pull, cloud images, Windows, Firecracker or NIC hotplug": [
        r"pull: (-exit=0|\+exit=1)",
        r"run with a quote in the password: -.*",
        r"help (vm run|vm clone|image pull): -(--fc|--windows|--password|--pull|--nics|--force)",
        r"help vm net: -(exists|--nics)",
        r"absent: vm net --nics 0: (-says vm not found|\+says unknown flag)"],
    "another hypervisor, with its own files": [
        r".*: (-(\.config)?\.hypervisor=cloud-hypervisor|\+(\.config)?\.hypervisor=qemu-(kvm|tcg))",
        r".*: -\.socket_path:str",
        r".*: (-\.network_configs\[\]\.(num_queues|queue_size):int|\+\.network_configs\[\]\.bridge:str)",
        r"hypervisor.*: -(vm.info names its PTY=True|console.sock=False)",
        r"export: (-file (cocoon|config|state).json|\+file (device-state|machine.json))"],
    "a clone prints its pid, which saves an inspect": [r"clone: (-\.pid=0|\+\.pid>0)"],
}
# The patterns of NEWER that do not apply to cocoon-qemu.
QEMU_LACKS = re.compile("--cpu-|socket_path|nic_mtus")


def is_newer(observed):
    return "exists" in observed["help vm hibernate"]


def differences(observed, is_simulated=False):
    return unexplained(observed, (SIMULATED if is_simulated else {}) | (NEWER if is_newer(observed) else {}))


def differences_of_qemu(observed):
    newer = {reason: [pattern for pattern in group if not QEMU_LACKS.search(pattern)] for reason, group in NEWER.items()}
    return unexplained(observed, SIMULATED | newer | QEMU)


def unexplained(observed, explained):
    """The differences without an explanation, and the explanations without a difference."""
    recorded, found = json.loads(RECORDING.read_text()), []
    for case in recorded | observed:
        have, want = set(observed.get(case, ())), set(recorded.get(case, ()))
        found += [f"{case}: {'+' if fact in have else '-'}{fact}" for fact in sorted(have ^ want)]
    patterns = {re.compile(pattern): reason for reason, group in explained.items() for pattern in group}
    return ([line for line in found if not any(pattern.fullmatch(line) for pattern in patterns)]
            + [f"expected, but not seen: {pattern.pattern} ({reason})" for pattern, reason in patterns.items()
               if not any(map(pattern.fullmatch, found))])
