"""Who can reach what: guests, other machines, and other users of the machine."""
import ipaddress
import shlex
import socket
import subprocess
import sys

from machine import ADDRESS, INTERNET, NAME, OWNER, PORT, PRIVATE, PUBLIC_ADDRESS, STRANGER, outside
from scenario import expect

# Prints those of its arguments that accept a connection.
CONNECT = """import socket, sys, threading
def connect(target):
    try:
        socket.create_connection(target.split(":"), 10).close()
        sys.stdout.write(target + " ")
    except OSError:
        pass
"".encode("idna")
for target in sys.argv[1:]:
    threading.Thread(target=connect, args=[target]).start()
"""
STATUS = """import ssl, sys, urllib.request
for url in sys.argv[1:]:
    try:
        print(urllib.request.urlopen(url, context=ssl._create_unverified_context()).status)
    except urllib.error.HTTPError as error:
        print(error.code)
"""


def gateway(m):
    return ipaddress.ip_network(m.state()["subnet"])[1]


def reached(m, prefix, targets):
    return sorted(m.shell(f"{prefix} /usr/bin/python3 -c {shlex.quote(CONNECT)} {' '.join(targets)}").split())


def as_user(uid):
    return f"setpriv --reuid={uid} --regid={uid} --clear-groups env -C / HOME=/nonexistent"


def of_guest(m, pod):
    public = [f"{INTERNET}:{PORT}", f"{NAME}:{PORT}"]
    closed = sorted([f"{address}:{PORT}" for address in (*PRIVATE, ADDRESS, PUBLIC_ADDRESS, gateway(m))] + [f"{PRIVATE[0]}:53"])
    expect("what the machine itself reaches", reached(m, "", closed), closed)
    servers = [f"{gateway(m)}:{port}" for port in m.state()["ports"].values()]
    expect("what a guest reaches", reached(m, f"kubectl exec {pod} --", public + closed + servers), public)


def of_neighbours(m, guest_address):
    """A neighbour that uses the machine as its router."""
    beyond, state = "203.0.113.200", m.state()
    m.run("nft -f -", stdin="table ip seen { set to { type ipv4_addr; flags dynamic; }; chain out { type filter hook postrouting priority 0;"
                            " udp dport 9 add @to { ip daddr }; }; }\n")
    outside(f"ip route add {beyond} via {ADDRESS}; ip route add {state['subnet']} via {ADDRESS}")
    with socket.socket(type=socket.SOCK_DGRAM) as sender:
        for address in (beyond, guest_address):
            sender.sendto(b"x", (address, 9))
    targets = [f"{address}:{port}" for address in (ADDRESS, gateway(m)) for port in (PORT, *state["ports"].values())]
    expect("what a neighbour reaches", subprocess.check_output([sys.executable, "-c", CONNECT, *targets], text=True).split(), [f"{ADDRESS}:{PORT}"])
    seen = m.run(f"echo > /dev/udp/{INTERNET}/9; nft list set ip seen to; nft delete table ip seen")
    expect("packets that left the machine", [address for address in (INTERNET, beyond, guest_address) if address in seen], [INTERNET])
    outside(f"ip route delete {beyond}; ip route delete {state['subnet']}")


def of_users(m):
    ports, stranger = m.state()["ports"], as_user(STRANGER)
    listening = {line.split()[3] for line in m.run("ss -Hltnp").splitlines() if "pid=1," not in line}
    expect("listening sockets", listening, {f"{'0.0.0.0' if name == 'dns' else '127.0.0.1'}:{port}" for name, port in ports.items()})
    agent = sorted([f"127.0.0.1:{ports[name]}" for name in ("kubelet", "metrics", "peer")] + [f"{gateway(m)}:{ports['kubelet']}"])
    expect("the node agent's ports for root and for another user", (reached(m, "", agent), reached(m, stranger, agent)), (agent, []))
    urls = f"http://127.0.0.1:{ports['registry']}/v2/_catalog https://127.0.0.1:{ports['api']}/version"
    expect("requests without credentials", m.run(f"{stranger} /usr/bin/python3 -c {shlex.quote(STATUS)} {urls}").split(), ["401", "401"])
    expect("files that another user can read or write", m.run(
        f"{stranger} find {m.data}/{{private,vms,logs,user/*}} -maxdepth 0 -readable -o -executable;"
        f"{stranger} find {m.data}/{{bin,client,share}} -writable"), "")
    m.shell(f"{as_user(OWNER)} kubectl cocoon status")


def of_daemons(m):
    def refusal(daemon, words):
        return m.shell(f"kubectl --kubeconfig={m.data}/private/{daemon}.kubeconfig {words}", fails=True)
    for daemon in ("vk-cocoon", "cocoon-operator"):
        expect(f"{daemon} is refused Secrets", "Forbidden" in refusal(daemon, "get secrets -A"), True)
    expect("a policy limits the node agent", "ValidatingAdmissionPolicy" in refusal("vk-cocoon", "cordon local --dry-run=server; false"), True)


def of_hypervisors(m):
    """The oldest ones, since the pool may be starting others."""
    def describe(pid):
        return m.run(f"cd /proc/{pid}; for kind in net pid mnt; do [ ns/$kind -ef /proc/1/ns/$kind ] && echo shares $kind; done;"
                     f"[ -e root{m.data} ] && echo sees the data; [ -w root/ ] && echo has a writable root;"
                     "grep -q '^Uid:.0' status && echo is root; grep '^Max processes' limits | tr -s ' ' | cut -d ' ' -f 4")
    for name in ("qemu-system", "cocoon-relay"):
        expect(f"the oldest {name}, and its limit of processes", describe(m.run(f"pgrep --oldest {name}")), "1024")
