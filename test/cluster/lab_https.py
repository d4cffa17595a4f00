"""HTTPS servers that stand in for an API, a git host and a package index.

A response names the credentials of its request by fingerprint(), so that a client learns no key. Only /echo has them."""
import base64
import collections
import contextlib
import hashlib
import http.server
import io
import socket
import ssl
import subprocess
import threading
import time
import zipfile

from lab_dns import in_background

Request = collections.namedtuple("Request", "time path credentials")
WHEEL = "probe-1.0-py3-none-any.whl"
WEBSOCKET_GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"


def fingerprint(*values):
    return hashlib.sha256("\n".join(values).encode()).hexdigest()[:12] if values else "none"


class Authority:
    """Stands in for the public CAs. `roots` is its certificate's file."""

    def __init__(self, folder):
        folder.mkdir()
        self.folder, self.roots, self.lock = folder, folder / "ca.crt", threading.Lock()
        self._issue("ca", "-addext", "basicConstraints=critical,CA:TRUE", "-addext", "keyUsage=critical,keyCertSign")

    def _issue(self, name, *flags):
        subprocess.run(["openssl", "req", "-config", "/dev/null", "-x509", "-newkey", "ec", "-pkeyopt",
                        "ec_paramgen_curve:P-256", "-noenc", "-subj", f"/O=lab/CN={name}", "-keyout", f"{name}.key",
                        "-out", f"{name}.crt", "-addext", "subjectKeyIdentifier=hash", *flags],
                       cwd=self.folder, check=True, capture_output=True)

    def server_context(self, *names):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        with self.lock:
            self._issue("server", "-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "authorityKeyIdentifier=keyid",
                        "-addext", "subjectAltName=" + ",".join(f"DNS:{name}" for name in names))
            context.load_cert_chain(self.folder / "server.crt", self.folder / "server.key")
        return context


def wheel():
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        archive.writestr("probe.py", "installed")
        for name, text in (("METADATA", "Metadata-Version: 2.1\nName: probe\nVersion: 1.0\n"), ("RECORD", ""),
                           ("WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")):
            archive.writestr(f"probe-1.0.dist-info/{name}", text)
    return content.getvalue()


class Handler(http.server.BaseHTTPRequestHandler):
    """The path /NAME/REST is served by serve_NAME(REST). Any method and any Host are accepted."""
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def respond(self, body=b"", status=200, **headers):
        lines = "".join(f"{name.replace('_', '-')}: {value}\r\n" for name, value in headers.items())
        self.wfile.write(f"HTTP/1.1 {status} -\r\n{lines}Content-Length: {len(body)}\r\n\r\n".encode() + body)

    def body_parts(self):
        if self.headers["Transfer-Encoding"] != "chunked":
            yield self.rfile.read(int(self.headers.get("Content-Length", 0)))
            return
        while size := int(self.rfile.readline(), 16):
            yield self.rfile.read(size + 2)[:-2]
        self.rfile.readline()

    def serve(self):
        self.credentials = tuple(self.headers.get_all("Authorization", []) + self.headers.get_all("X-Api-Key", []))
        self.fingerprint = fingerprint(*self.credentials).encode()
        self.server.requests.append(Request(time.monotonic(), self.path, self.credentials))
        name, _, rest = self.path[1:].partition("/")
        if name in ("git", "simple") and self.credentials != (self.server.login,):
            self.respond(status=401, WWW_Authenticate='Basic realm="lab"')
        elif serve := getattr(self, f"serve_{name}", None):
            serve(rest)
        else:
            self.respond(self.fingerprint)

    do_GET = do_POST = do_PUT = do_TRACE = serve

    def serve_echo(self, _):
        self.respond(" ".join(self.credentials).encode())

    def serve_redirect(self, name):
        self.respond(status=302, Location=f"https://{name}/")

    def serve_upload(self, _):
        self.respond(b"%s %d" % (self.fingerprint, sum(map(len, self.body_parts()))))

    def serve_late(self, seconds):
        time.sleep(int(seconds))
        self.respond(self.fingerprint)

    def serve_sized(self, size):
        self.respond(bytes(int(size)), Connection="close")
        self.close_connection = True

    def serve_unsized(self, size):
        self.wfile.write(b"HTTP/1.1 200 -\r\nConnection: close\r\n\r\n" + bytes(int(size)))
        self.connection.unwrap()
        self.close_connection = True

    def serve_events(self, stream):
        """The second event waits for /next/STREAM, so a proxy that buffers the response would deliver neither."""
        self.server.streams[stream] = threading.Event()
        self.wfile.write(b"HTTP/1.1 200 -\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n")
        for chunk in (b"data: %s\n\n" % self.fingerprint, b"data: last\n\n", b""):
            self.wfile.write(b"%x\r\n%s\r\n" % (len(chunk), chunk))
            self.server.streams[stream].wait()

    def serve_next(self, stream):
        self.server.streams[stream].set()
        self.respond()

    def serve_websocket(self, _):
        """Returns one short message, after the fingerprint."""
        accept = base64.b64encode(hashlib.sha1((self.headers["Sec-WebSocket-Key"] + WEBSOCKET_GUID).encode()).digest())
        self.wfile.write(b"HTTP/1.1 101 -\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
                         b"Sec-WebSocket-Accept: %s\r\n\r\n" % accept)
        _, size, *mask = self.rfile.read(6)
        message = bytes(byte ^ mask[at % 4] for at, byte in enumerate(self.rfile.read(size & 127)))
        self.wfile.write(b"\x81%c%s %s" % (len(self.fingerprint + message) + 1, self.fingerprint, message))
        self.rfile.read(1)
        self.close_connection = True

    def serve_simple(self, rest):
        if rest.endswith(WHEEL):
            self.respond(wheel())
        else:
            self.respond(f'<!DOCTYPE html><a href="{WHEEL}">{WHEEL}</a>'.encode(), Content_Type="text/html")

    def serve_git(self, rest):
        service = "receive-pack" if rest.endswith("receive-pack") else "upload-pack"
        words = ["git", service, "--stateless-rpc", self.server.repository]
        if self.command == "GET":
            title = f"# service=git-{service}\n".encode()
            self.respond(b"%04x%s0000" % (len(title) + 4, title) + subprocess.check_output([*words, "--advertise-refs"]),
                         Content_Type=f"application/x-git-{service}-advertisement")
        else:
            self.respond(subprocess.check_output(words, input=b"".join(self.body_parts())),
                         Content_Type=f"application/x-git-{service}-result")

    def log_message(self, *_):
        pass


class Site:
    """Listens in the calling thread's network namespace. `requests` has every request that arrived."""
    handler = Handler
    login = None  # the header's value that /git and /simple demand
    repository = None  # the folder that /git serves

    def __init__(self, context, address, port=443):
        self.context, self.requests, self.streams = context, [], {}
        self.socket = socket.create_server((address, port), backlog=1024)
        in_background(self._accept)

    def _accept(self):
        while True:
            accepted = self.socket.accept()
            in_background(lambda accepted=accepted: self._serve(*accepted))

    def _serve(self, connection, client):
        with self.context.wrap_socket(connection, server_side=True) as secured:
            self.handler(secured, client, self)

    def __enter__(self):
        return self

    def __exit__(self, *problem):
        with self.socket, contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)  # wakes the thread
