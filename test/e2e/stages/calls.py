"""Guests that call a server outside the cluster every second. It sees their hosts' addresses, and so any guest that runs twice."""
import contextlib
import itertools
import socket
import time

from lab_machine import Listener
from rig.host import hosts
from rig.services import SITE_ADDRESS
from rig.shell import say, until
from scenario import expect

from .common import set_spec


def calling_spec(name, **fields):
    spec = set_spec(**fields)
    spec["agent"]["command"] = ["sh", "-c", f"while :; do timeout 2 wget -qO /dev/null http://{SITE_ADDRESS}/{name}; sleep 1; done"]
    return spec


class Calls(Listener):
    """Times are those of time.monotonic()."""

    def __init__(self):
        super().__init__(socket.create_server((SITE_ADDRESS, 80)))

    def echo_stream(self, connection, client):
        with connection, contextlib.suppress(OSError):
            self.received.append((time.monotonic(), client[0], connection.recv(65536)))
            connection.sendall(b"HTTP/1.0 200 OK\r\n\r\n")

    def of(self, name):
        """Returns the time and the host of each call that the set's guest has made."""
        by_address = {host.address: host for host in hosts()}
        return [(moment, by_address[address]) for moment, address, request in sorted(self.received)
                if request.startswith(f"GET /{name} ".encode())]

    def times(self, name, host):
        return [moment for moment, source in self.of(name) if source == host]

    def await_next(self, name, host):
        now = time.monotonic()
        until(f"a call of {name} from {host.name}", lambda: max(self.times(name, host), default=0) > now)

    def expect_route(self, name, *route):
        """Expects that the set's calls came from these hosts, one after the other, and still come from the last."""
        self.await_next(name, route[-1])
        expect(f"the hosts from which {name} called", [host for host, _ in itertools.groupby(host for _, host in self.of(name))], [*route])
        say(f"  {len(self.of(name))} calls of {name} came from {', then '.join(host.name for host in route)}, and never from two hosts")
