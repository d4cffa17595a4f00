"""A DNS server and client for tests, written apart from the node agent's so that each checks the other."""
import contextlib
import dataclasses
import secrets
import socket
import struct
import threading

A, CNAME, PTR, TXT, AAAA, SRV = 1, 5, 12, 16, 28, 33
NOERROR, FORMERR, SERVFAIL, NXDOMAIN, NOTIMP, REFUSED = range(6)
TRUNCATED = 0x0200


def encode_name(name):
    return b"".join(bytes([len(label)]) + label.encode() for label in name.split(".") if label) + b"\0"


def decode_name(message, at):
    """(name, offset after it)"""
    labels = []
    while length := message[at]:
        if length >= 0xC0:
            return ".".join([*labels, decode_name(message, (length & 0x3F) << 8 | message[at + 1])[0]]), at + 2
        labels.append(message[at + 1:at + 1 + length].decode("latin-1"))
        at += 1 + length
    return ".".join(labels), at + 1


def query(name, kind=A, additional=b""):
    return (secrets.token_bytes(2) + struct.pack("!5H", 0x0100, 1, 0, 0, bool(additional)) + encode_name(name)
            + struct.pack("!HH", kind, 1) + additional)


def framed(message):
    return struct.pack("!H", len(message)) + message


def read_frame(connection):
    def read(count):
        data = b""
        while len(data) < count:
            if not (more := connection.recv(count - len(data))):
                raise ConnectionResetError("the DNS connection was closed")
            data += more
        return data
    return read(int.from_bytes(read(2), "big"))


@dataclasses.dataclass
class Response:
    code: int
    is_truncated: bool
    records: list  # (owner, type, TTL, value)

    @property
    def addresses(self):
        return [value for _, kind, _, value in self.records if kind == A]

    @classmethod
    def decode(cls, message):
        flags, questions, answers = struct.unpack_from("!3H", message, 2)
        at, records = decode_name(message, 12)[1] + 4 if questions else 12, []
        for _ in range(answers):
            owner, at = decode_name(message, at)
            kind, _, ttl, length = struct.unpack_from("!HHIH", message, at)
            data = message[at + 10:at + 10 + length]
            records.append((owner, kind, ttl, socket.inet_ntoa(data) if kind == A else
                            decode_name(message, at + 10)[0] if kind in (CNAME, PTR) else data))
            at += 10 + length
        return cls(flags & 15, bool(flags & TRUNCATED), records)


def in_background(function):
    def run():
        with contextlib.suppress(OSError):  # its socket was closed
            function()
    threading.Thread(target=run, daemon=True).start()


class DnsServer:
    """zone: name -> a list of addresses, a name (CNAME), or {type: data}. `messages` has every query as it arrived."""

    def __init__(self, address, zone=None, port=53, new_socket=lambda kind: socket.socket(type=kind)):
        self.address, self.zone, self.messages = address, dict(zone or {}), []
        self.udp, self.tcp = new_socket(socket.SOCK_DGRAM), new_socket(socket.SOCK_STREAM)
        for listener in (self.udp, self.tcp):
            listener.settimeout(None)
            listener.bind((address, port))
        self.tcp.listen()
        in_background(self.serve_udp)
        in_background(self.serve_tcp)

    @property
    def names(self):
        return [decode_name(message, 12)[0] for message in self.messages]

    def respond(self, message, limit):
        self.messages.append(message)
        name, end = decode_name(message, 12)
        kind, owner, records = struct.unpack_from("!H", message, end)[0], b"\xc0\x0c", []
        while isinstance(entry := self.zone.get(name.lower()), str):
            records.append((owner, CNAME, encode_name(entry)))
            name, owner = entry, encode_name(entry)
        if isinstance(entry, list) and kind == A:
            records += [(owner, A, socket.inet_aton(address)) for address in entry]
        elif isinstance(entry, dict) and kind in entry:
            records.append((owner, kind, entry[kind]))
        flags = 0x8180 | (NXDOMAIN if entry is None else NOERROR)
        body = b"".join(o + struct.pack("!HHIH", k, 1, 3600, len(data)) + data for o, k, data in records)
        if end + 4 + len(body) > limit:
            flags, records, body = flags | TRUNCATED, [], b""
        return message[:2] + struct.pack("!5H", flags, 1, len(records), 0, 0) + message[12:end + 4] + body

    def serve_udp(self):
        while True:
            message, client = self.udp.recvfrom(4096)
            self.udp.sendto(self.respond(message, 512), client)

    def serve_tcp(self):
        while True:
            with self.tcp.accept()[0] as connection, contextlib.suppress(OSError):
                connection.settimeout(5)
                connection.sendall(framed(self.respond(read_frame(connection), 65535)))
