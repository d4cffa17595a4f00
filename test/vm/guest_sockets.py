"""Runs in a guest of guest_changes.py. `serve` is the server outside, and `hold ADDRESS` its client.

The client opens one connection of each kind, and a thread reads from each. It appends what happens to /events as
lines of JSON, and sends a word on all connections at each SIGUSR1."""
import contextlib
import http.server
import json
import os
import signal
import socket
import socketserver
import subprocess
import sys
import threading
import time

import redis
import urllib3

ECHO, HTTP = 7000, 8000
CONTAINER = """ip netns add box; ip link add outer type veth peer name inner netns box
ip address add 172.30.0.1/24 dev outer; ip link set outer up
ip -n box address add 172.30.0.2/24 dev inner; ip -n box link set inner up; ip -n box route add default via 172.30.0.1
echo 1 > /proc/sys/net/ipv4/ip_forward
nft 'add table ip nat; add chain ip nat out { type nat hook postrouting priority 100; }
add rule ip nat out ip saddr 172.30.0.0/24 oifname "eth0" masquerade'"""


def in_background(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        while data := self.request.recv(100):
            self.request.sendall(socket.gethostname().encode() if data == b"name" else data)


class EchoServer(socketserver.ThreadingTCPServer):
    address_family, daemon_threads, request_queue_size = socket.AF_INET6, True, 100

    def handle_error(self, *_):
        """Connections are aborted on purpose."""


class Page(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()


def serve_echo():
    datagrams = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    datagrams.bind(("", ECHO))

    def respond():
        while True:
            datagrams.sendto(*datagrams.recvfrom(100))
    in_background(respond)
    in_background(EchoServer(("::", ECHO), Echo).serve_forever)


def serve():
    serve_echo()
    in_background(http.server.ThreadingHTTPServer(("", HTTP), Page).serve_forever)
    subprocess.run(["redis-server", "--protected-mode", "no", "--save", ""], check=True)


def note(name, event):
    with open("/events", "a") as file:
        file.write(json.dumps([name, event]) + "\n")


def read(name, connection):
    try:
        while data := connection.recv(100):
            note(name, data.decode())
        note(name, "closed")
    except OSError as error:
        note(name, type(error).__name__)


def connect(host, family=socket.AF_INET, kind=socket.SOCK_STREAM, port=ECHO):
    connection = socket.socket(family, kind)
    connection.connect((host, port))
    return connection


def in_container(host):
    with open("/proc/self/ns/net") as own, open("/run/netns/box") as container:
        os.setns(container)
        connection = connect(host)
        os.setns(own)
    return connection


def hold(server):
    subprocess.run(["sh", "-ec", CONTAINER], check=True)
    serve_echo()
    name, address = socket.gethostname(), socket.gethostbyname(socket.gethostname())
    connections = {
        "outside": connect(server), "outside mapped": connect(f"::ffff:{server}", socket.AF_INET6),
        "outside udp": connect(server, kind=socket.SOCK_DGRAM),
        "name": connect(name), "name mapped": connect(f"::ffff:{address}", socket.AF_INET6),
        "name udp": connect(name, kind=socket.SOCK_DGRAM),
        "localhost": connect("localhost"), "localhost ipv6": connect("::1", socket.AF_INET6),
        "outside container": in_container(server), "container gateway": in_container("172.30.0.1"),
        "container name": in_container(address)}
    for item in connections.items():
        in_background(read, *item)
    pool, database = urllib3.PoolManager(), redis.Redis(server)
    while True:
        for connection in connections.values():
            with contextlib.suppress(OSError):
                connection.send(b"word")
        began = time.monotonic()
        pool.request("GET", f"http://{server}:{HTTP}/")
        note("clients", {"database": database.client_id(), "http": pool.connection_from_host(server, HTTP).num_connections,
                         "seconds": time.monotonic() - began})
        signal.sigwait([signal.SIGUSR1])


if __name__ == "__main__":
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    {"serve": serve, "hold": hold}[sys.argv[1]](*sys.argv[2:])
