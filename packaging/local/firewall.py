"""NAT for the guests, and the rules that keep them from this machine and from private networks."""
import pathlib
import re
from collections.abc import Iterator

from . import network
from .commands import RUN, SYSTEM_PATH, Failure, run, say, succeeds
from .data import Data, read, write
from .processes import Process, Spec

# 168.63.129.16 is Azure's host service.
PRIVATE = ("10.0.0.0/8", "100.64.0.0/10", "168.63.129.16/32", "169.254.0.0/16", "172.16.0.0/12", "192.0.0.0/24", "192.168.0.0/16",
           "198.18.0.0/15")
CREDENTIAL_PROXY_PORT = 843  # fixed in the node agent
# Reloading nftables.service flushes all tables.
RESTORE = 'while sleep 2; do nft list chain inet "$1" forward > /dev/null 2>&1 || nft -f "$2"; done'


def _table(data: Data) -> str:
    return f"cocoon_local_{data.state.id}"


def _tables() -> list[str]:
    """As "FAMILY NAME". nft 1.0.6 prints invalid JSON for a table that a process owns, as the node agent does."""
    return re.findall(r"^table (\S+ \S+)", run("nft", "list", "tables"), re.M)


def _blocking_tables() -> Iterator[str]:
    """Those of other programs, apart from iptables, that drop by default."""
    for name, chains in re.findall(r"^table \S+ (\S+) (.*?)^}", run("nft", "list", "chains"), re.M | re.S):
        if name == "firewalld" or re.search(r"chain (?!INPUT |FORWARD )[^}]*hook (input|forward) [^}]*policy drop", chains):
            yield name


def is_ours(data: Data) -> bool:
    """Whether the node agent's tables, which have fixed names, belong to this installation."""
    return network.bridge(data) in network.links() or f"inet {_table(data)}" in _tables()


def check_unused(data: Data) -> None:
    others = [table for table in _tables() if re.fullmatch(r"inet cocoon(_local_\w+)?", table)]
    if others and not is_ours(data):
        raise Failure(f"another installation or vk-cocoon runs on this machine, with the nftables table {others[0]}; "
                      "stop it first, for example by make down with its COCOON_DATA")


def _strangers(interfaces: list[str]) -> Iterator[str]:
    for name, link in network.links().items():
        if name in interfaces:
            # With br_netfilter, frames that a bridge merely switches pass the same hook.
            is_bridge = link.get("linkinfo", {}).get("info_kind") == "bridge"
            yield f'iifname "{name}" {"ether daddr " + link["address"] if is_bridge else ""} drop'


def _rules(data: Data, interfaces: list[str]) -> str:
    table, bridge, gateway, ports = _table(data), f'"{network.bridge(data)}"', network.gateway(data), data.state.ports
    return f"""table inet {table}
delete table inet {table}
table inet {table} {{
    set held {{
        # With `type`, Debian 13's nft creates a set on which the machine's nft 1.0.6 or older crashes.
        typeof tcp dport
        timeout 5m
    }}
    chain dns {{
        type nat hook prerouting priority -105
        iifname {bridge} ip daddr {gateway} meta l4proto {{ tcp, udp }} th dport 53 redirect to :{ports["dns"]}
    }}
    chain input {{
        type filter hook input priority -20
        ip daddr 127.0.0.1 tcp dport @held tcp flags & (syn | ack) == syn drop
        ct direction reply accept
        iifname {bridge} meta l4proto {{ tcp, udp }} th dport {ports["dns"]} ct status dnat accept
        iifname {bridge} tcp dport {CREDENTIAL_PROXY_PORT} ct status dnat accept
        iifname {bridge} reject with icmpx admin-prohibited
        meta l4proto {{ tcp, udp }} th dport {ports["dns"]} drop
        iifname != "lo" ip daddr {gateway} drop
    }}
    chain from_guests {{
        meta nfproto ipv6 drop
        ip saddr != {data.state.subnet} drop
        ct state invalid drop
        # A port of this machine that leads elsewhere, as those that Docker publishes.
        ct status dnat reject with icmpx admin-prohibited
        accept
    }}
    # The node agent denies these first, and reports them. After a flush, only this table returns while the agent is down.
    chain private {{
        type filter hook forward priority 0
        iifname {bridge} oifname != {bridge} ct direction original ip daddr {{ {", ".join(PRIVATE)}, 0.0.0.0/8, 224.0.0.0/3 }} drop
    }}
    chain forward {{
        type filter hook forward priority -20
        iifname {bridge} oifname {bridge} accept
        # An uplink with a smaller MTU than the guests' may drop larger packets without a message.
        iifname {bridge} tcp flags syn tcp option maxseg size set rt mtu
        oifname {bridge} tcp flags syn tcp option maxseg size set rt mtu
        iifname {bridge} goto from_guests
        ct direction reply accept
        oifname {bridge} drop
        ct status dnat accept
        {"; ".join(_strangers(interfaces))}
    }}
    chain outgoing {{
        type nat hook postrouting priority 100
        ip saddr {data.state.subnet} ip daddr != {{ {data.state.subnet}, 127.0.0.0/8, 224.0.0.0/3 }} masquerade
    }}
    # The API server does not proxy to a Node that has a loopback address.
    chain kubelet {{
        type nat hook output priority -100
        ip daddr {gateway} tcp dport {ports["kubelet"]} redirect
    }}
    chain users {{
        type filter hook output priority 0
        ip daddr 127.0.0.1 tcp dport {{ {ports["kubelet"]}, {ports["metrics"]}, {ports["peer"]} }} meta skuid != 0 reject with tcp reset
    }}
}}
"""


def _exceptions(data: Data) -> Iterator[tuple[str, list[str]]]:
    """For iptables' chains, which Docker and ufw make drop by default. An accept there overrides no drop of ours."""
    in_use = {"iptables-nft": "ip filter" in _tables(),
              "iptables-legacy": "filter" in read(pathlib.Path("/proc/net/ip_tables_names")).split()}
    for program, is_used in in_use.items():
        if is_used and succeeds(program, "-w", "-S", "FORWARD"):
            for chain, direction in (("FORWARD", "-i"), ("FORWARD", "-o"), ("INPUT", "-i")):
                yield program, [chain, direction, network.bridge(data), "-j", "ACCEPT"]


def install(data: Data, interfaces: list[str]) -> None:
    """`interfaces` forward nothing but replies."""
    file = RUN / f"{data.state.id}.nft"
    write(file, _rules(data, interfaces))
    run("nft", "-f", file)
    Process(data, "firewall").start(Spec(["sh", "-c", "trap exit TERM; " + RESTORE, "sh", _table(data), str(file)], {"PATH": SYSTEM_PATH}))
    for program, rule in _exceptions(data):
        if not succeeds(program, "-w", "-C", *rule):
            run(program, "-w", "-I", *rule)
    for table in _blocking_tables():
        say(f"warning: the nftables table {table} may block the guests' DNS and internet; accept the interface {network.bridge(data)} there")


def hold_registry(data: Data, is_held: bool) -> None:
    """While it is held, a new connection is not refused: its SYN is dropped, and TCP sends it again."""
    held = f"inet {_table(data)} held"
    run("nft", f"add element {held} {{ {data.state.ports['registry']} }}" if is_held else f"flush set {held}")


def remove(data: Data) -> None:
    """With the tables that the node agent leaves behind."""
    Process(data, "firewall").stop()
    for program, rule in _exceptions(data):
        if succeeds(program, "-w", "-C", *rule):
            run(program, "-w", "-D", *rule)
    if is_ours(data):
        run("nft", "-f", "-", stdin="".join(f"table {table}\ndelete table {table}\n"
                                            for table in ("inet cocoon", "bridge cocoon", f"inet {_table(data)}")))
