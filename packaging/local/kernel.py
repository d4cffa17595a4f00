"""Tries each feature of the kernel that the guests' network needs, since a kernel's configuration may be unreadable.

Run as a program, by root and in a network namespace of its own, it prints the options that are missing."""
import errno
import os
import socket
import struct
import sys

from .commands import REPO, SYSTEM_PATH, Failure, run, succeeds

NAT = "add chain inet t c { type nat hook %s priority 0; }"
# These commands need the inet table t and its regular chain `rules`.
RULES = {"NFT_CT": "add rule inet t rules ct state new", "NFT_FIB_INET": "add rule inet t rules fib daddr type local",
         "NFT_NAT": NAT % "prerouting", "NFT_MASQ": "add rule inet t rules masquerade",
         "NFT_REDIR": "add rule inet t rules redirect", "NFT_REJECT_INET": "add rule inet t rules reject",
         "NF_CONNTRACK_LABELS": "add rule inet t rules ct label set 0"}
NETLINK_NETFILTER, GET_CONNTRACK_STATISTICS, REQUEST, ERROR = 12, 1 << 8 | 5, 1, 2


def _has_conntrack_netlink() -> bool:
    try:
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER) as link:
            link.send(struct.pack("=IHHII4x", 20, GET_CONNTRACK_STATISTICS, REQUEST, 0, 0))
            kind, code = struct.unpack_from("=4xH10xi", link.recv(4096))
    except OSError:
        return False
    return bool((kind, code) != (ERROR, -errno.EINVAL))


def _missing() -> list[str]:
    has = {"TUN": succeeds("ip", "tuntap", "add", "probe-tap", "mode", "tap"),
           "BRIDGE": succeeds("ip", "link", "add", "probe-bridge", "type", "bridge"),
           # Loading this module would apply the machine's firewall to its bridges.
           "BRIDGE_NETFILTER": os.path.exists("/proc/sys/net/bridge") or succeeds("modprobe", "--dry-run", "br_netfilter"),
           "NF_CT_NETLINK": _has_conntrack_netlink(),
           "NF_TABLES": succeeds("nft", "list tables")}
    # A kernel accepts a table of a family that it lacks, so the probe also adds a chain with a hook.
    for family in ("inet", "bridge") if has["NF_TABLES"] else ():
        has[f"NF_TABLES_{family.upper()}"] = succeeds(
            "nft", f"add table {family} t; add chain {family} t rules; add chain {family} t in {{ type filter hook input priority 0; }}")
    if has.get("NF_TABLES_INET"):
        has |= {option: succeeds("nft", rule) for option, rule in RULES.items()}
    return [f"CONFIG_{option}" for option, is_present in has.items() if not is_present]


def require(as_root: list[str]) -> None:
    if missing := run(*as_root, "unshare", "--net", os.path.realpath(sys.executable), "-B", "-m", "local.kernel", cwd=REPO / "packaging"):
        raise Failure(f"Linux {os.uname().release} lacks {missing}, which the guests' network needs. Boot a distribution's standard "
                      "kernel, with all its modules. On WSL2, use a VM, or a kernel built with these options")


if __name__ == "__main__":
    os.environ["PATH"] = SYSTEM_PATH
    print(*_missing())
