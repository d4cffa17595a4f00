"""The time from `vm run` to the first command, for a plain guest and one with systemd."""
import json
import os
import statistics

from cluster import wait
from guest_images import PLAIN, SYSTEMD
from scenario import expect
from session import GUEST_MIB, Session, say
from vm_host import PATIENCE

NAME = "timed"
ROUNDS = 3
RATIO_MAX = 0.4


def name_on_host(s: Session, kind: str) -> str:
    """Has the node boot the image once, which prepares it if necessary."""
    s.cluster.apply({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet", "metadata": {"name": NAME},
                     "spec": {"snapshotPolicy": "never", "agent": s.guest_spec(kind)}})
    s.wait_until_ready(f"{NAME}-0")
    vm = s.vm_name(f"{NAME}-0")
    image = json.loads(s.host.cocoon("vm", "inspect", vm))["config"]["image"]
    s.kubectl("delete", f"cocoonset/{NAME}", f"--timeout={PATIENCE}s")
    wait("its VM is gone", PATIENCE, lambda: vm not in s.host.vms(), 3)
    return image


def seconds_to_first_command(s: Session, image: str) -> float:
    begun, ended = s.host.run(f"""
        trap 'cocoon vm rm --force {NAME} >&2' EXIT
        date +%s.%N
        cocoon vm run --name {NAME} --cpu 1 --memory {GUEST_MIB << 20} --network cocoon-bridge {image} >&2
        timeout {PATIENCE} sh -c 'until cocoon vm exec {NAME} -- true; do sleep 1; done' >&2
        date +%s.%N""").split()
    return float(ended) - float(begun)


def startup(s: Session) -> None:
    """from `vm run` to the first command, with both kinds of image"""
    if s.kind != SYSTEMD:
        s.not_shown.append("the time to the first command beside that of a systemd guest: it needs GUEST_IMAGE")
        return
    images = {kind: name_on_host(s, kind) for kind in (PLAIN, SYSTEMD)}
    times = {kind: [] for kind in images}
    for _ in range(ROUNDS):  # in turns, so that a change of this machine's load affects both
        for kind, image in images.items():
            times[kind].append(seconds_to_first_command(s, image))
            say(f"  {kind}: {times[kind][-1]:.1f} s, at a load of {os.getloadavg()[0]:.1f}")
    ratio = statistics.median(times[PLAIN]) / statistics.median(times[SYSTEMD])
    say(f"  the ratio of the medians is {ratio:.2f} (at most {RATIO_MAX})")
    expect("the ratio is within its limit", ratio <= RATIO_MAX, True)
