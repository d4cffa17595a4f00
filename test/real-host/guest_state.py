"""What a guest must keep across a resume, read with `kubectl exec`."""
import time

from cluster import Mismatch
from guest_images import PLAIN, SYSTEMD
from scenario import expect
from session import Session, say

CLOCK_TOLERANCE_S = 5
# The counter is a variable of one process, and goes up by one with each reading. So it can be compared exactly, and the
# guest is idle in between. The other lines are changes that a user makes, and that a resume must not undo.
PLANT = """
mkfifo /run/request /run/response
echo 'n=0; while read _ < /run/request; do n=$((n + 1)); echo $n > /run/response; done' > /run/counter.sh
echo "own-$(hostname)" > /etc/hostname
hostname -F /etc/hostname
"""
PLANT_BY_KIND = {
    PLAIN: """
setsid -f sh /run/counter.sh < /dev/null > /dev/null 2>&1
echo '192.0.2.1 own.test' >> /etc/hosts
""",
    SYSTEMD: """
systemd-run --quiet --unit=counter sh /run/counter.sh
printf '[Match]\\nName=own0\\n' > /etc/systemd/network/10-own.network
"""}
OWN_FILES = {PLAIN: "cat /etc/hostname && grep -F own.test /etc/hosts",
             SYSTEMD: "sha256sum /etc/hostname /etc/systemd/network/10-own.network /etc/ssh/ssh_host_*_key"}
IDENTITY = """
echo clock=$(date +%s)
read value < /proc/sys/kernel/random/boot_id; echo boot_id=$value
read value < /proc/sys/kernel/random/uuid; echo random=$value
read value < /proc/sys/kernel/hostname; echo host_name=$value
read value < /etc/machine-id; echo machine_id=$value
cd /sys/class/net; echo interfaces= *
"""
# Direct I/O, because the page cache comes back with the memory and would hide a disk that did not.
PROGRESS = """
echo > /run/request; read n < /run/response; echo counter=$n
echo disk=$(test $n = 1 || dd if=/var/counted-$((n - 1)) iflag=direct bs=4096 status=none)
echo $n | dd of=/var/counted-$n conv=fsync status=none
"""


def plant(session: Session, pod: str) -> None:
    session.in_guest(pod, PLANT + PLANT_BY_KIND[session.kind])


def identity(session: Session, pod: str, more: str = "") -> dict[str, str]:
    """Also checks the guest's clock, and that the node reported no failed part of its setup, such as the reseed."""
    begun = time.time()
    found = dict(line.split("=", 1) for line in session.in_guest(pod, IDENTITY + more).splitlines())
    if not begun - CLOCK_TOLERANCE_S <= int(found["clock"]) <= time.time() + CLOCK_TOLERANCE_S:
        raise Mismatch(f"the clock of {pod} showed {found['clock']} between {begun:.0f} and {time.time():.0f}")
    expect(f"Warnings of {pod}", session.event_reasons(pod) & {"GuestSetupIncomplete", "GuestAgentUnavailable"}, set())
    return found


def read(session: Session, pod: str) -> dict[str, str]:
    return identity(session, pod, f"value=$({OWN_FILES[session.kind]}); echo files=$value{PROGRESS}")


def expect_continued(pod: str, before: dict[str, str], after: dict[str, str]) -> None:
    expect(f"boot id of {pod}", after["boot_id"], before["boot_id"])
    expect(f"counter in the memory of {pod}", int(after["counter"]), int(before["counter"]) + 1)
    expect(f"file on the disk of {pod}", after["disk"], before["counter"])


def expect_resumed(session: Session, pod: str, before: dict[str, str]) -> None:
    after = read(session, pod)
    expect_continued(pod, before, after)
    for key in ("host_name", "machine_id", "interfaces", "files"):
        expect(f"{key} of {pod}", after[key], before[key])
    say(f"  {pod} is the same machine: boot id {after['boot_id'][:8]}, counter {before['counter']} -> {after['counter']}, "
        f"on disk {after['disk']}")


def expect_forks(guests: list[dict[str, str]]) -> None:
    expect("boot ids of a guest and its forks", len({guest["boot_id"] for guest in guests}), 1)
    for key in ("machine_id", "host_name", "random"):
        values = sorted(guest[key] for guest in guests)
        expect(f"{key} of a guest and its forks", values, sorted(set(values) - {""}))
    say(f"  forked: boot id {guests[0]['boot_id'][:8]}, machine ids {' '.join(g['machine_id'][:8] for g in guests)}")
