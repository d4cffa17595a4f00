"""Traffic from and to a network namespace: that of a simulated guest, a host or a server. A socket belongs to the
namespace in which it was created, so the test itself can act as any program that runs there."""
import atexit
import contextlib
import ctypes
import json
import os
import socket
import ssl
import struct
import subprocess

import lab_dns
from cluster import Mismatch

CLONE_NEWNET = 0x40000000
LIBC = ctypes.CDLL(None, use_errno=True)
BROADCAST = "ff:ff:ff:ff:ff:ff"
RESOLVER = "198.51.100.53"  # stands for the public DNS server that the CLI gives to guests


def set_namespace(file):
    if LIBC.setns(file.fileno(), CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), "setns")


def mac_bytes(mac):
    return bytes.fromhex(mac.replace(":", ""))


def udp_packet(source, destination, payload, protocol=socket.IPPROTO_UDP):
    """An IPv4 packet between two (address, port). Only a raw socket accepts one that claims another protocol."""
    header = struct.pack("!BBHIBBH4s4s", 0x45, 0, 28 + len(payload), 0, 64, protocol, 0, socket.inet_aton(source[0]),
                         socket.inet_aton(destination[0]))
    checksum = -sum(struct.unpack("!10H", header)) % 0xFFFF
    return (header[:10] + struct.pack("!H", checksum) + header[12:]
            + struct.pack("!4H", source[1], destination[1], 8 + len(payload), 0) + payload)


def client_hello(name):
    """The first TLS record of a real client. name may be None."""
    context, sent = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), ssl.MemoryBIO()
    context.check_hostname = False
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), sent, server_hostname=name).do_handshake()
    return sent.read()


class Listener:
    """Echoes datagrams and streams, and responds to an HTTP GET or a TLS hello with "hello". `received` has (source address, data).
    It keeps its namespace alive, so close it before its guest hibernates or ends."""

    def __init__(self, bound):
        self.socket, self.received = bound, []
        lab_dns.in_background(self.accept if bound.type == socket.SOCK_STREAM else self.echo_datagrams)

    def echo_datagrams(self):
        while (got := self.socket.recvfrom(65536))[1]:
            self.received.append((got[1][0], got[0]))
            with contextlib.suppress(OSError):  # no route to a forged source
                self.socket.sendto(*got)

    def accept(self):
        while True:
            accepted = self.socket.accept()
            lab_dns.in_background(lambda accepted=accepted: self.echo_stream(*accepted))

    def echo_stream(self, connection, client):
        with connection:
            while data := connection.recv(65536):
                self.received.append((client[0], data))
                if data.startswith((b"GET ", b"\x16\x03")):
                    return connection.sendall(b"HTTP/1.0 200 OK\r\n\r\nhello")
                connection.sendall(data)

    def close(self):
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)  # wakes the thread
        self.socket.close()

    def __enter__(self):
        return self

    def __exit__(self, *problem):
        self.close()


class Machine:
    """The network namespace of a process. Its interface is eth0."""

    def __init__(self, pid, address):
        if not os.environ.get("CLUSTER_NAMESPACE"):
            raise Mismatch("call enter_namespace() first")
        self.pid, self.address = pid, address

    @classmethod
    def create(cls, address, is_new=True):
        """An empty namespace, or the caller's, held by a process until this program ends."""
        holder = subprocess.Popen([*(["unshare", "-n"] if is_new else []), "sh", "-c", "echo; exec cat"],
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        atexit.register(holder.communicate)
        if not holder.stdout.readline():
            raise Mismatch(f"cannot create a network namespace for {address}")
        return cls(holder.pid, address)

    @contextlib.contextmanager
    def entered(self):
        """Sockets and processes that this thread creates meanwhile belong to the machine."""
        with open("/proc/thread-self/ns/net") as own, open(f"/proc/{self.pid}/ns/net") as other:
            set_namespace(other)
            try:
                yield
            finally:
                set_namespace(own)

    def run(self, *words, input=None):
        with self.entered():
            done = subprocess.run(words, input=input, text=True, capture_output=True, timeout=60)
        if done.returncode:
            raise Mismatch(f"{' '.join(words)} on {self.address}: {done.stderr.strip()}")
        return done.stdout

    def ip(self, *commands):
        self.run("ip", "-batch", "-", input="\n".join(commands) + "\n")

    def sysctl(self, name, value):
        with self.entered(), open("/proc/sys/net/" + name, "w") as file:
            file.write(str(value))

    def link(self, name="eth0"):
        return json.loads(self.run("ip", "-j", "link", "show", name))[0]

    @property
    def mac(self):
        return self.link()["address"]

    def socket(self, kind=socket.SOCK_STREAM, family=socket.AF_INET, protocol=0):
        with self.entered():
            return socket.socket(family, kind, protocol)

    def socket_for(self, address, protocol):
        return self.socket({"TCP": socket.SOCK_STREAM, "UDP": socket.SOCK_DGRAM}[protocol.upper()],
                           socket.AF_INET6 if ":" in address else socket.AF_INET)

    def listen(self, port, protocol="TCP", address=""):
        bound = self.socket_for(address, protocol)
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        bound.bind((address, port))
        if bound.type == socket.SOCK_STREAM:
            bound.listen(128)
        return Listener(bound)

    def connect(self, address, port, protocol="TCP", timeout=5):
        connection = self.socket_for(address, protocol)
        connection.settimeout(timeout)
        try:
            connection.connect((address, port))
        except OSError:
            connection.close()
            raise
        return connection

    def reaches(self, address, port, protocol="TCP", timeout=0.3):
        """TCP: the handshake completes, for which no process has to run. UDP: a Listener's echo arrives."""
        os.stat(f"/proc/{self.pid}/ns/net")  # a guest that has ended must not pass for one that is blocked
        try:
            with self.connect(address, port, protocol, timeout) as connection:
                return protocol.upper() == "TCP" or (connection.send(b"probe") > 0 and connection.recv(16) == b"probe")
        except OSError:
            return False

    def ask(self, message, server=RESOLVER, protocol="UDP", timeout=15):
        with self.connect(server, 53, protocol, timeout) as connection:
            connection.sendall(message if protocol == "UDP" else lab_dns.framed(message))
            response = connection.recv(65536) if protocol == "UDP" else lab_dns.read_frame(connection)
        if response[:2] != message[:2]:
            raise Mismatch("the DNS response has another ID than its query")
        return lab_dns.Response.decode(response)

    def resolve(self, name, kind=lab_dns.A, **options):
        return self.ask(lab_dns.query(name, kind), **options)

    def fetch(self, name, port=443):
        """What a Listener responds to a GET, or on port 443 to a hello. The timeout is below that of a SYN, so the first packet has to pass."""
        response = self.resolve(name)
        if not response.addresses:
            raise Mismatch(f"{name} does not resolve: {response}")
        with self.connect(response.addresses[0], port, timeout=0.9) as connection, connection.makefile("rb") as stream:
            connection.settimeout(15)
            connection.sendall(client_hello(name) if port == 443 else f"GET / HTTP/1.0\r\nHost: {name}\r\n\r\n".encode())
            return stream.read().decode().partition("\r\n\r\n")[2]

    def send_frame(self, to_mac, ether_type, payload, from_mac=None):
        link = self.link()
        with self.socket(socket.SOCK_RAW, socket.AF_PACKET) as raw:
            raw.bind((link["ifname"], 0))
            raw.send(mac_bytes(to_mac) + mac_bytes(from_mac or link["address"]) + struct.pack("!H", ether_type) + payload)

    def send_udp(self, to_mac, destination, payload, source=None, from_mac=None):
        """source and destination: (address, port)."""
        self.send_frame(to_mac, 0x0800, udp_packet(source or (self.address, 40000), destination, payload), from_mac)

    def claim_address(self, address, mac=None):
        """A gratuitous ARP request."""
        packed = socket.inet_aton(address)
        self.send_frame(BROADCAST, 0x0806, struct.pack("!HHBBH6s4s6x4s", 1, 0x0800, 6, 4, 1, mac_bytes(mac or self.mac), packed, packed))

    def send_dhcp(self, client_mac, is_offer=False):
        """Broadcasts a DISCOVER to port 67, or an OFFER to port 68."""
        kind = 2 if is_offer else 1
        message = struct.pack("!BBB25x16s192xI4B", kind, 1, 6, mac_bytes(client_mac), 0x63825363, 53, 1, kind, 255)
        self.send_udp(BROADCAST, ("255.255.255.255", 68 if is_offer else 67), message,
                      (self.address, 67) if is_offer else ("0.0.0.0", 68))
