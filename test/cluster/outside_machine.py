"""A machine that cocoon does not manage, for static toolboxes: a network namespace beside that of the test."""
import atexit
import ipaddress
import subprocess
import sys

from cluster import Mismatch

GATEWAY, PORT, GREETING = "192.0.2.254", 8080, "outside"
SERVER = f"""
import socket, sys, threading
def serve(listener):
    while True:
        with listener.accept()[0] as client:
            if client.recv(4096):
                client.sendall(b"HTTP/1.0 200 OK\\r\\n\\r\\n{GREETING}")
threading.Thread(target=serve, args=[socket.create_server(("", {PORT}))], daemon=True).start()
print("listening", flush=True)
sys.stdin.read()
"""


def start_machine(address):
    """Call it after enter_namespace(). The machine responds to ping, and to HTTP on PORT, until this program ends."""
    server = subprocess.Popen(["unshare", "-n", sys.executable, "-c", SERVER], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    atexit.register(server.communicate)
    if not server.stdout.readline():
        raise Mismatch(f"the machine {address} did not start")
    link, inside = f"out{int(ipaddress.ip_address(address)):x}", f"nsenter -t {server.pid} -n"
    for command in (f"ip link add {link} type veth peer name eth0 netns {server.pid}",
                    f"ip address add {GATEWAY} peer {address} dev {link}", f"ip link set {link} up",
                    f"{inside} ip address add {address} peer {GATEWAY} dev eth0", f"{inside} ip link set eth0 up"):
        subprocess.run(command.split(), check=True)
