"""Periodic copies: guests that were never paused lose their host's power, and resume elsewhere with their processes.

Each guest writes a numbered file every second, syncs it, and then reports the number to a server outside the cluster."""
import contextlib
import socket
import time

from cases import expect_in
from lab_machine import Listener
from rig.services import PRIVATE_REGISTRY, SITE_ADDRESS
from rig.shell import Command, apply, get, run, say, until
from scenario import expect

from .common import Guest, guests_on, helm_upgrade, other_than, set_spec
from .lost_hosts import await_old_vm, end_taint, fail_over, free_host, keep_operator_off, losses

INTERVAL_SECONDS = 30
UPLOAD_SECONDS = 30  # with the wait for the host's other guests, in emulation
CHAIN_INTERVAL_SECONDS, CHAIN_STEP_SECONDS = 300, 60
CHAIN_FORKS_MIN, CHAIN_FORKS_MAX = 6, 8  # the chain outlasts an interval, and fails once its first copy is overdue
LAST_COPY = "vm.cocoonstack.io/last-copy"
# The count is only in the shell's memory, so it continues only if the process does.
WRITER = ("mkdir -p /files; n=0; while :; do n=$((n + 1)); echo $n > /files/$n; sync; "
          f"timeout 2 wget -qO /dev/null http://{SITE_ADDRESS}/$(hostname)/$n; sleep 1; done")


def writing_spec():
    spec = set_spec()
    spec["agent"]["command"] = ["sh", "-c", WRITER]
    return spec


class Writer(Guest):
    def __init__(self, name):
        super().__init__(name)
        self.host_names = {self.sh("hostname")}  # under which it has reported


class Reports(Listener):
    def __init__(self):
        super().__init__(socket.create_server((SITE_ADDRESS, 80)))

    def echo_stream(self, connection, client):
        with connection, contextlib.suppress(OSError, IndexError, ValueError):
            _, name, number = connection.recv(65536).split()[1].decode().split("/")
            self.received.append((time.monotonic(), client[0], name, int(number)))
            connection.sendall(b"HTTP/1.0 200 OK\r\n\r\n")

    def of(self, names, host):
        """The time and number of each file that a guest with one of these host names has synced on that host."""
        return [(moment, number) for moment, address, sender, number in sorted(self.received) if sender in names and address == host.address]


@contextlib.contextmanager
def short_interval():
    helm_upgrade(f"--set=node.copyIntervalSeconds={INTERVAL_SECONDS}")
    with Reports() as reports:
        yield reports
    helm_upgrade("--set=node.copyIntervalSeconds=3600")


def last_copy(guest):
    """None while it has no copy. The pod of such a fork shows since when its work is at risk."""
    value = get("pod", guest.pod)["metadata"]["annotations"].get(LAST_COPY)
    return None if not value or value.startswith("claimed ") else value


def await_copies(guest, count):
    for _ in range(count):
        before = last_copy(guest)
        until(f"the next copy of {guest.pod}", lambda before=before: last_copy(guest) != before)


def cut_and_resume(reports, host, guests, lag_seconds, afterwards=lambda: None):
    """Cuts the power, and checks each guest on the other host."""
    host.cut_power()
    cut = time.monotonic()
    afterwards()
    for old, new in zip(guests, fail_over(host, guests), strict=True):
        expect(f"the boot id and losses of {old.name}", (new.boot_id, losses(old)), (old.boot_id, ["OlderSnapshot"]))
        resumed = until(f"a report of {old.name}", lambda old=old: [
            number for moment, number in reports.of(old.host_names, other_than(host)) if moment > cut])[0]
        before = reports.of(old.host_names, host)
        lost = [moment for moment, number in before if number >= resumed]
        lag = before[-1][0] - lost[0] if lost else 0
        say(f"  {old.name} continues at file {resumed} of {before[-1][1]}, and lacks {lag:.0f} s")
        expect(f"{old.name} has its process, and lacks at most {lag_seconds} s", resumed > 1 and lag <= lag_seconds, True)
        expect("its files", new.sh(f"cd /files; cat $(seq {resumed})").split(), [str(number + 1) for number in range(resumed)])


def lose(reports, host, guests, lag_seconds, afterwards=lambda: None, drain=None):
    """Also brings the host back, for the later stages."""
    cut_and_resume(reports, host, guests, lag_seconds, afterwards)
    host.power_on()
    kept = [await_old_vm(guest)["metadata"]["name"] for guest in guests]
    end_taint(host, drain)
    run("kubectl", "delete", "cocoonsnapshot", *kept)


def fork(source, name, host):
    run("kubectl", "cordon", other_than(host).virtual_node)
    run("kubectl", "cocoon", "fork", source.name, name, "--wait")
    run("kubectl", "uncordon", other_than(host).virtual_node)
    guest = Writer(name)
    expect(f"the host of {name}", guest.host(), host)
    return guest


def stall_registry(host, hook, direction):
    """Drops the host's full-sized packets to or from the registry. Returns a function that tells whether it has."""
    host.in_network(f"""nft add table ip stall; nft 'add chain ip stall packets {{ type filter hook {hook} priority 0; }}'
                        nft add rule ip stall packets ip {direction} {PRIVATE_REGISTRY} meta length ge 1400 counter drop""")
    return lambda: "packets 0 " not in host.in_network("nft list table ip stall")


def copied_guests():
    """A guest and its local fork are lost just after that guest was forked to the other host."""
    host = free_host()
    with short_interval() as reports, guests_on(host, {"writer": writing_spec()}):
        keep_operator_off(host)
        guest = Writer("writer")
        local = fork(guest, "local", host)
        await_copies(local, 2)
        expect_in("the status", "copied ", run("kubectl", "cocoon", "status", guest.name))
        fork(guest, "remote", other_than(host))
        run("kubectl", "delete", "cocoonset", "remote")
        lose(reports, host, [guest, local], INTERVAL_SECONDS + UPLOAD_SECONDS)
        run("kubectl", "delete", "cocoonset", "local")


def chain_of_forks():
    """No guest lives as long as the interval, and each has all the work of those before it. The host stays off."""
    host = free_host()
    helm_upgrade(f"--set=node.copyIntervalSeconds={CHAIN_INTERVAL_SECONDS}")
    with Reports() as reports:
        keep_operator_off(host)
        run("kubectl", "cordon", other_than(host).virtual_node)
        apply({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet", "metadata": {"name": "link0"}, "spec": writing_spec()})
        guest, begin = Writer("link0"), time.monotonic()
        for number in range(1, CHAIN_FORKS_MAX + 1):
            time.sleep(max(0, begin + number * CHAIN_STEP_SECONDS - time.monotonic()))
            copy = last_copy(guest)
            source, guest = guest, fork(guest, f"link{number}", host)
            guest.host_names |= source.host_names
            expect("the fork is local", "vm.cocoonstack.io/from-capture" in get("pod", guest.pod)["metadata"]["annotations"], True)
            run("kubectl", "delete", "cocoonset", source.name)
            say(f"  {guest.name} runs, and its source is deleted; the source's copy: {copy}")
            if copy and number >= CHAIN_FORKS_MIN:
                break
        expect("the last fork's source had a copy", bool(copy), True)
        cut_and_resume(reports, host, [guest], CHAIN_INTERVAL_SECONDS + UPLOAD_SECONDS)


def lost_during_a_copy():
    host = free_host()
    with short_interval() as reports, guests_on(host, {"midway": writing_spec()}):
        keep_operator_off(host)
        guest = Writer("midway")
        await_copies(guest, 2)
        until("the next upload stalls", stall_registry(host, "output", "daddr"))
        lose(reports, host, [guest], INTERVAL_SECONDS + UPLOAD_SECONDS)


def lost_during_a_first_drain():
    """The guest is too young for a periodic copy. The power is cut while the target downloads the drain's pre-copy."""
    host = free_host()
    target = other_than(host)
    with Reports() as reports, guests_on(host, {"drained": writing_spec()}):
        keep_operator_off(host)
        guest = Writer("drained")
        until("some files", lambda: len(reports.of(guest.host_names, host)) > 5)
        has_stalled = stall_registry(target, "input", "saddr")
        drain = Command("kubectl", "drain", host.name, "--ignore-daemonsets", "--timeout=15m")
        until("the target's download stalls", has_stalled)
        lose(reports, host, [guest], UPLOAD_SECONDS, lambda: target.in_network("nft delete table ip stall"), drain)
