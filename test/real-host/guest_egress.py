"""Egress by name from a real guest, to servers in the test's network namespace."""
import socket
import subprocess

from cluster import wait
from demo_sandbox import ALLOWED, DENIED, ZONE
from lab_dns import DnsServer
from lab_machine import Listener
from scenario import expect
from session import MAIN, SET, Session, say
from vm_host import CLUSTER_ADDRESS, PATIENCE

INTERNET = "203.0.113.0/24"
PORT = 8000  # on 80 and 443, the host would expect a name


def reaches(s: Session, destination: str) -> bool:
    """With the guest's own resolver. Images need not have curl."""
    script = f'exec 3<>/dev/tcp/{destination}/{PORT} && echo ping >&3 && read -r line <&3 && echo "$line"'
    return s.in_guest(MAIN, f"timeout 30 bash -c '{script}' || true") == "ping"


def expect_locked_down(s: Session) -> None:
    expect("the allowed name, the denied name, and its address",
           [reaches(s, destination) for destination in (ALLOWED, DENIED, ZONE[DENIED][0])], [True, False, False])


def egress(s: Session) -> None:
    """with a domain list, the guest reaches an allowed name and not a denied one, also after a resume"""
    subprocess.run(["ip", "route", "replace", "local", INTERNET, "dev", "lo"], check=True)
    s.host.run(f"ip route replace {INTERNET} via {CLUSTER_ADDRESS}")
    server = DnsServer(CLUSTER_ADDRESS, ZONE)
    with Listener(socket.create_server((ZONE[ALLOWED][0], PORT))), Listener(socket.create_server((ZONE[DENIED][0], PORT))):
        expect("the denied name's address, without a list", reaches(s, ZONE[DENIED][0]), True)
        s.edit(egress={"domains": [{"name": ALLOWED, "ports": [PORT]}]})
        s.kubectl("wait", "--for=condition=NetworkPolicyEnforced", f"cocoonset/{SET}", f"--timeout={PATIENCE}s")
        expect_locked_down(s)
        wait("a Warning EgressDenied", 60, lambda: "EgressDenied" in s.event_reasons(MAIN), 2)
        s.suspend()
        s.plugin("wake", SET)
        expect_locked_down(s)
        expect("names that left the host", set(server.names), {ALLOWED})
        say(f"  {MAIN} reaches {ALLOWED}, and neither {DENIED} nor its address")
        s.edit(egress=None)
        wait("the list is lifted", PATIENCE, lambda: reaches(s, ZONE[DENIED][0]), 2)
