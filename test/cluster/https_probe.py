"""An HTTPS client for lab_https.py that sends exactly what a test asks for. It also runs in guests, so it imports nothing of ours.

An outcome is "200 BODY", another status, or one of NO_RESPONSE."""
import http.client
import socket
import ssl

# The first five share a server. Guests list all but UNLISTED, and have no credential for RELAYED, which has its own server.
API, GIT, ROTATED, REMOVED, UNLISTED, RELAYED = (
    f"{name}.example.com" for name in ("api", "git", "rotated", "removed", "unlisted", "relayed"))
NO_RESPONSE = ("untrusted", "refused", "timeout", "closed")


def outcome_of(error):
    kinds = (ssl.SSLCertVerificationError, ConnectionRefusedError, TimeoutError, Exception)
    return next(outcome for kind, outcome in zip(kinds, NO_RESPONSE, strict=True) if isinstance(error, kind))


def exchange(connection, line="GET /", host=None, headers=""):
    try:
        connection.sendall(f"{line} HTTP/1.1\r\nHost: {host or connection.server_hostname}\r\n{headers}\r\n".encode())
        with http.client.HTTPResponse(connection) as response:
            response.begin()
            body = response.read().decode()
        return f"200 {body}" if response.status == 200 else str(response.status)
    except (OSError, http.client.HTTPException) as error:
        return outcome_of(error)


def trusting_context():
    """Accepts every certificate, as a client that is after a key would."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


class Client:
    def __init__(self, context=None, new_socket=socket.socket, resolve=socket.gethostbyname):
        self.context, self.new_socket, self.resolve = context or trusting_context(), new_socket, resolve

    def open(self, name=API, address=None, port=443, timeout=60):
        """name: for SNI, or None."""
        with self.new_socket() as plain:
            plain.settimeout(timeout)
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            plain.connect((address or self.resolve(name), port))
            return (self.context if name else trusting_context()).wrap_socket(plain, server_hostname=name)

    def ask(self, name=API, address=None, port=443, timeout=60, **request):
        address = address or self.resolve(name)  # a failed lookup must not pass for a denied connection
        try:
            with self.open(name, address, port, timeout) as connection:
                return exchange(connection, **request)
        except OSError as error:
            return outcome_of(error)

    def is_from_the_lab(self, name):
        """Whether the certificate is the server's own."""
        with self.open(name) as connection:
            return (("organizationName", "lab"),) in connection.getpeercert()["issuer"]

    def unusual_requests(self, denied):
        """denied: the path of those that the proxy must not pass on."""
        line = f"GET {denied}"
        return {
            "two headers of the client": self.ask(headers="Authorization: one\r\nauthorization: two\r\n"),
            "Host differs from SNI": self.ask(line=line, host=RELAYED),
            "Host has another credential": self.ask(line=line, host=GIT),
            "absolute URL of another host": self.ask(line=f"GET https://{RELAYED}{denied}"),
            "TRACE": self.ask(line=f"TRACE {denied}"),
            "no SNI": self.ask(None, self.resolve(API), line=line, host=API),
            "unlisted SNI": self.ask(UNLISTED, self.resolve(API), line=line),
            "the address of another server": self.ask(API, self.resolve(RELAYED), line=line),
            "Host of a credential in a relayed connection": self.ask(RELAYED, host=API)}
