"""The network lab with hosts that add credentials, and with HTTPS servers on its internet."""
import base64
import contextlib
import itertools
import os
import pathlib
import secrets
import signal
import ssl

import network_lab
from cases import PATIENCE, expect
from cluster import Mismatch, wait
from https_probe import API, GIT, RELAYED, REMOVED, ROTATED, UNLISTED, Client
from lab_dns import DnsServer
from lab_https import Authority, Site, fingerprint
from lab_machine import RESOLVER
from tenants import install_roles

CA_SECRET, PROXY_PORT = "cocoon-egress-ca", 843
SHARING_NAMES = (API, GIT, ROTATED, REMOVED, UNLISTED)


def add_https_servers(cluster):
    """Gives a LabCluster what a Lab needs."""
    cluster.authority, cluster.numbers = Authority(cluster.dir / "authority"), itertools.count(1)
    cluster.servers = network_lab.add_machine("203.0.113.128", "203.0.113.128/25")
    cluster.servers.ip("route add local 203.0.113.128/25 dev lo")


class CredentialCluster(network_lab.LabCluster):
    def start_servers(self):
        super().start_servers()
        install_roles(self)
        add_https_servers(self)


def egress(credentials, *others):
    """credentials: Secrets by domain."""
    return {"domains": [*({"name": name, "credential": {"secretName": secret}} for name, secret in credentials.items()),
                        *({"name": name} for name in others)]}


def served(*values):
    """The outcome of a request that arrived with these credentials."""
    return f"200 {fingerprint(*values)}"


def proxy_pids(host):
    """Of every HAProxy in the host's network namespace, whoever its parent is by now."""
    found, namespace = [], os.readlink(f"/proc/{host.machine.pid}/ns/net")
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # it has ended
            if (process / "comm").read_text() == "haproxy\n" and os.readlink(process / "ns/net") == namespace:
                found.append(int(process.name))
    return found


@contextlib.contextmanager
def proxy_killed(host):
    """The agent is stopped meanwhile, or it would start another at once."""
    with host.vk.held():
        [pid] = proxy_pids(host)
        os.kill(pid, signal.SIGKILL)
        wait("the proxy has ended", PATIENCE, lambda: not proxy_pids(host))
        yield


def eventually(what, probe, wanted, seconds=PATIENCE):
    wait(what, seconds, lambda: expect(what, probe(), wanted) or True, 0.5)


class Lab:
    """The servers, the DNS zone and the CA's Secret of one Case."""

    def __init__(self, case):
        self.case, self.cluster = case, case.cluster
        self.context = self.cluster.authority.server_context(*SHARING_NAMES)
        self.address, self.relayed_address = self.new_address(), self.new_address()
        self.site = self.serve(self.cluster.servers, self.address)
        self.relayed = self.serve(self.cluster.servers, self.relayed_address,
                                  context=self.cluster.authority.server_context(RELAYED))
        self.dns_port = 5300 + next(self.cluster.numbers)
        self.zone = DnsServer(RESOLVER, dict.fromkeys(SHARING_NAMES, [self.address]) | {RELAYED: [self.relayed_address]},
                              self.dns_port, self.cluster.internet.socket).zone
        case.api.must("POST", f"{case.core}/secrets", {"metadata": {"name": CA_SECRET}, "type": "cocoonstack.io/egress-ca"})

    def new_address(self):
        return f"203.0.113.{128 + next(self.cluster.numbers)}"

    def serve(self, machine, address="", port=443, context=None):
        """By default with a valid certificate for API."""
        with machine.entered():
            return self.case.stack.enter_context(Site(context or self.context, address, port))

    def add_host(self, **settings):
        return self.case.add_node(**{"VK_GUEST_DNS_UPSTREAMS": f"{RESOLVER}:{self.dns_port}",
                                     "VK_EGRESS_CA_SECRET": f"{self.case.namespace}/{CA_SECRET}",
                                     "SSL_CERT_FILE": str(self.cluster.authority.roots), **settings})

    def add_secret(self, name="key", case=None, kind="cocoonstack.io/egress-credential", **fields):
        """Returns its value."""
        data = {"domains": API, "value": f"Bearer {secrets.token_hex(16)}", **fields}
        self.case.api.must("POST", f"{(case or self.case).core}/secrets",
                           {"metadata": {"name": name}, "type": kind, "stringData": data})
        return data["value"]

    def ca(self):
        data = self.case.api.must("GET", f"{self.case.core}/secrets/{CA_SECRET}").get("data", {})
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def outsider(self, machine):
        """A client that knows the zone without asking."""
        return Client(None, machine.socket, lambda name: self.zone[name][0])

    def guest(self, name="demo", case=None):
        """A client in that set's simulated guest, which is its attribute `machine`."""
        def resolve(domain):
            if not (response := machine.resolve(domain)).addresses:
                raise Mismatch(f"{domain} does not resolve: {response}")
            return response.addresses[0]
        machine = self.cluster.guest((case or self.case).namespace, f"{name}-0")
        context = ssl.create_default_context(cafile=self.cluster.authority.roots, cadata=self.ca().get("tls.crt"))
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        client = Client(context, machine.socket, resolve)
        client.machine = machine
        return client

    def await_reason(self, reason, name="demo", case=None):
        """Of the set's condition CredentialsReady. Returns its message."""
        def condition():
            conditions = (case or self.case).set_history.latest.get(name, {}).get("status", {}).get("conditions", [])
            found = next((each for each in conditions if each["type"] == "CredentialsReady"), {})
            expect(str(found), (found.get("status"), found.get("reason") if reason else None), (str(reason == "Ready"), reason))
            return found
        return wait(f"the credentials of {name}", PATIENCE, condition).get("message")

    def expect_checked(self, unusual_requests, key):
        """unusual_requests: that method of a guest's Client."""
        direct = self.outsider(network_lab.get_router()).unusual_requests("/control")
        expect("the statuses without a proxy", {outcome[:3] for outcome in direct.values()}, {"200"})
        expect("the outcomes", unusual_requests("/denied"), {
            "two headers of the client": served(key), "Host differs from SNI": "421", "Host has another credential": "421",
            "absolute URL of another host": "400", "TRACE": "405", "no SNI": "closed", "unlisted SNI": "closed",
            "the address of another server": "503", "Host of a credential in a relayed connection": served()})
        expect("denied requests that arrived",
               [request for request in self.site.requests + self.relayed.requests if "/denied" in request.path], [])
