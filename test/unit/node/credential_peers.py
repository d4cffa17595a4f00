"""The guest and the server of test_credentials_proxy.c, each in its own network namespace.

`server` echoes requests. `guest` evaluates one expression for each line of its input, and prints the result.
"""
import base64
import contextlib
import functools
import hashlib
import http.client
import http.server
import re
import socket
import ssl
import subprocess
import sys
import time

API = "api.example.com"
SERVER = ("203.0.113.2", 443)
TIMEOUT_S, SILENCE_S = 30, 12
CLOSED = (ConnectionError, ssl.SSLEOFError, ssl.SSLZeroReturnError)
FLOOD_BYTES, UPLOAD_BYTES = 1 << 20, 80_000
STALL_ROUNDS, STALL_ROUNDS_MAX = 20, 1000
NONCE = base64.b64encode(bytes(16))
WEBSOCKET = ("Connection: upgrade", "Upgrade: websocket", f"Sec-WebSocket-Key: {NONCE.decode()}")
PATH_HEADERS = ("X-Original-URL", "x_original_url", "X-Rewrite-URL", "X-Forwarded-Uri", "X-Forwarded-Prefix",
                "X-Envoy-Original-Path", "SCRIPT_NAME", "Destination")
ACCEPT = base64.b64encode(hashlib.sha1(NONCE + b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11").digest())


class Echo(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        body = "".join(sorted(f"[{name.lower()}={value}]" for name, value in self.headers.items())).encode()
        if "upgrade" in self.headers:
            self.wfile.write(b"HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: websocket\r\n"
                             b"Sec-WebSocket-Accept: %s\r\n\r\n" % ACCEPT)
            if self.path == "/flood":
                self.wfile.write(bytes(FLOOD_BYTES))
            return
        if self.path == "/quiet":
            self.wfile.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
            return
        if self.path == "/slow":
            for part in (b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n6\r\nfirst,\r\n", b"4\r\nlast\r\n0\r\n\r\n"):
                time.sleep(SILENCE_S)
                self.wfile.write(part)
            return
        self.close_connection = self.path == "/close"
        self.wfile.write(b"HTTP/1.1 200 OK\r\nConnection: %s\r\nContent-Length: %d\r\n\r\n%s"
                         % (b"close" if self.close_connection else b"keep-alive", len(body), body))

    do_LIST = do_OPTIONS = do_GET

    def do_PATCH(self):
        """Responds with the target."""
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(self.path), self.path.encode()))

    def do_DELETE(self):
        """Reads a chunked body up to its empty line."""
        while self.rfile.readline().strip():
            pass
        self.do_PATCH()

    def do_POST(self):
        """Responds without reading the body."""
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (FLOOD_BYTES, bytes(FLOOD_BYTES)))

    def do_PUT(self):
        """Reads late, so that the end of the body still waits in the proxy when the guest closes its side."""
        time.sleep(0.3)
        self.wfile.write(b"%d" % len(self.rfile.read(UPLOAD_BYTES)))


def serve():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("/run/server.pem")
    server = http.server.socketserver.ThreadingTCPServer(("", 443), Echo)
    server.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    for option in (socket.SO_SNDBUF, socket.SO_RCVBUF):
        server.socket.setsockopt(socket.SOL_SOCKET, option, 16384)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    print("listening", flush=True)
    server.serve_forever()


@functools.cache
def client_context(verify):
    context = ssl.create_default_context(cafile="/run/ca.pem")
    context.set_alpn_protocols(["h2", "http/1.1"])
    if not verify:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


def connect(name=API, verify=True):
    connection = socket.socket()
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16384)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connection.settimeout(TIMEOUT_S)
    connection.connect(SERVER)
    return client_context(verify).wrap_socket(connection, server_hostname=name)


def request(*headers, on=None, host=API, line="GET /"):
    connection = on or connect()
    connection.sendall("\r\n".join([f"{line} HTTP/1.1", f"Host: {host}", *headers, "", ""]).encode())
    response = http.client.HTTPResponse(connection)
    response.begin()
    return response.status, response.read().decode()


def get(*headers, **options):
    status, body = request(*headers, **options)
    return body if status == 200 else status


def successes(stream):
    """How many of the stream's requests succeed. The last one must close the connection."""
    connection = connect()
    connection.sendall(stream.replace("\n", "\r\n").replace("HOST", f"Host: {API}").encode())
    return connection.makefile("rb").read().count(b" 200 OK")


def refusal(**options):
    return request(**options)[1]


def haproxy_version():
    text = subprocess.check_output("PATH=$PATH:/usr/sbin haproxy -v", shell=True, text=True)
    return tuple(map(int, re.search(r"(\d+)\.(\d+)", text).groups()))


def with_key(connection, targets, *headers):
    """Those of the space-separated targets that arrive with a key. All must arrive."""
    return " ".join(target for target in targets.split() if "[authorization=" in get(*headers, on=connection, line=f"GET {target}"))


def upload_and_half_close(connection):
    connection.sendall(b"PUT / HTTP/1.1\r\n\r\n" + bytes(UPLOAD_BYTES))
    socket.socket.shutdown(connection, socket.SHUT_WR)
    return connection.recv(100).decode()


def cancel_quiet_stream():
    with connect() as connection:
        connection.sendall(f"GET /quiet HTTP/1.1\r\nHost: {API}\r\n\r\n".encode())
        return connection.recv(1000).split()[1].decode()


def is_dropped(address):
    with contextlib.suppress(TimeoutError), socket.create_connection(address, 0.2):
        return False
    return True


def hold(count):
    return [socket.create_connection(SERVER, TIMEOUT_S) for _ in range(count)]


def connect_up_to(count, *args):
    connections = []
    with contextlib.suppress(*CLOSED):
        while len(connections) < count:
            get(on=(connection := connect(*args)))
            connections.append(connection)
    return connections


def takes_data(connection):
    """False if it is full, or the proxy has reset it for holding too much."""
    try:
        return connection.send(bytes(65536)) > 0
    except (ssl.SSLWantWriteError, *CLOSED):
        return False


def stall(count, is_tunnel=True):
    """Connections that are full in both directions, because neither end reads."""
    connections = connect_up_to(count)
    for connection in connections:
        if is_tunnel:
            get(*WEBSOCKET, on=connection, line="GET /flood")
        else:
            connection.sendall(f"POST / HTTP/1.1\r\nHost: {API}\r\nContent-Length: {1 << 30}\r\n\r\n".encode())
        connection.setblocking(False)
    blocked_rounds = 0
    for _ in range(STALL_ROUNDS_MAX):
        blocked_rounds = 0 if sum(map(takes_data, connections)) else blocked_rounds + 1
        if blocked_rounds == STALL_ROUNDS or not connections:
            return connections
        time.sleep(0.01)
    raise OSError("the connections keep taking data")


def evaluate():
    for line in sys.stdin:
        try:
            print(eval(line, globals()), flush=True)
        except CLOSED:
            print("closed", flush=True)
        except OSError as error:
            print(repr(error), flush=True)


if __name__ == "__main__":
    {"server": serve, "guest": evaluate}[sys.argv[1]]()
