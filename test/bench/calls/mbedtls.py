"""The project requires mbedTLS for the kubelet API. It encrypts more slowly than OpenSSL, which 0.8.0 used."""
import os
import socket
import ssl
import subprocess

from cases import expect
from contenders import THIS_BUILD

MIB = 100


def seconds_for_a_mib() -> float:
    """The CPU time that the library alone needs on this machine."""
    ours, theirs = socket.socketpair()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with theirs:
        sender = subprocess.Popen([THIS_BUILD / "tls-bench", str(MIB)], stdin=theirs)
    with context.wrap_socket(ours) as connection:
        connection.sendall(b"GET")
        expect("the bytes", sum(map(len, iter(lambda: connection.recv(1 << 16), b""))), MIB << 20)
    return os.wait4(sender.pid, 0)[2].ru_utime / MIB
