"""Two sites that share an address on the lab's internet, as on a CDN, for HTTP and HTTPS."""
import socket
import subprocess

from credential_lab import Lab
from https_probe import API
from lab_https import Handler, Site

LOGIN = "lab:lab"


class HostHandler(Handler):
    def serve(self):
        self.server.hosts.append(self.headers["Host"])
        super().serve()

    do_GET = do_POST = do_PUT = do_LIST = serve

    def parse_request(self):
        """Python's server would close the connection at an empty line."""
        return self.raw_requestline != b"\r\n" and super().parse_request()

    def serve_page(self, _):
        self.respond(f"<p>page of {self.headers['Host']}</p>".encode(), Content_Type="text/html")


class SharedSite(Site):
    """Without a context, it serves plain HTTP. `hosts` has the Host header of every request."""
    handler, login = HostHandler, "Basic bGFiOmxhYg=="

    def __init__(self, *arguments):
        self.hosts = []
        super().__init__(*arguments)

    def _serve(self, connection, client):
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)  # for the handshake too
        if self.context:
            super()._serve(connection, client)
        else:
            with connection:
                self.handler(connection, client, self)


class SharedAddress(Lab):
    """API and UNLISTED are at `shared`. `names` has the server name of every hello that arrived there, or None."""

    def __init__(self, case):
        super().__init__(case)
        self.shared, self.names = self.new_address(), []
        self.zone.update(dict.fromkeys(self.zone, [self.shared]))
        self.shared_context = self.cluster.authority.server_context(*self.zone)
        self.shared_context.sni_callback = lambda _, name, __: self.names.append(name)
        with self.cluster.servers.entered():
            self.https = case.stack.enter_context(SharedSite(self.shared_context, self.shared, 443))
            self.http = case.stack.enter_context(SharedSite(None, self.shared, 80))

    def add_repository(self, folder):
        for words in (["init", "-q"], ["-c", "user.name=lab", "-c", "user.email=lab@example.com", "commit", "-qm", "first", "--allow-empty"]):
            subprocess.run(["git", *words], cwd=folder, check=True)
        self.https.repository = str(folder)

    def seen(self):
        return {*self.names, *self.https.hosts, *self.http.hosts}


def listed(*names):
    return {"domains": [{"name": name, "ports": [80, 443]} for name in names or [API]]}
