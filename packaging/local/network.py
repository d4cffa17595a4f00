"""The guests' subnet and bridge, and IP forwarding for them.

Guests get a /24 that the machine does not route, NAT for IPv4, and DNS through the machine's IPv4 resolvers. Their TCP
segments are limited to the MTU of the route, as a VPN needs. Forwarding is turned on only for replies and DNAT, so the
machine does not become a router. The tables return within 2 seconds of a flush."""
import contextlib
import ipaddress
import json
import pathlib
import re
from typing import Any

from .commands import RUN, Failure, run
from .data import Data, read, write

NAME = "cocoon-bridge"
RANGES = ("10.213.0.0/16", "172.29.0.0/16", "192.168.224.0/19")
SYSCTL = pathlib.Path("/proc/sys/net")


def bridge(data: Data) -> str:
    return f"cocoon-{data.state.id}"


def gateway(data: Data) -> str:
    return str(ipaddress.IPv4Network(data.state.subnet)[1])


def links() -> dict[str, dict[str, Any]]:
    return {link["ifname"]: link for link in json.loads(run("ip", "-json", "-details", "link"))}


def resolvers() -> list[str]:
    return re.findall(r"^nameserver\s+(\d+\.\d+\.\d+\.\d+)", read(pathlib.Path("/etc/resolv.conf")), re.M)


def choose_subnet(data: Data) -> None:
    """Once, since saved guests keep their addresses."""
    routes = json.loads(run("ip", "-json", "-4", "route", "show", "table", "all"))
    used = [ipaddress.IPv4Network(route["dst"]) for route in routes if route["dst"] != "default" and route.get("dev") != bridge(data)]
    used += map(ipaddress.IPv4Network, resolvers())
    candidates = [subnet for text in ([data.state.subnet] if data.state.subnet else RANGES)
                  for subnet in ipaddress.IPv4Network(text).subnets(new_prefix=24)]

    def closest_route(subnet: ipaddress.IPv4Network) -> int:
        return max((other.prefixlen for other in used if other.overlaps(subnet)), default=0)

    # A VPN may route all private ranges, so a wider route is avoided but tolerated.
    best = min(candidates, key=closest_route)
    if closest_route(best) >= best.prefixlen:
        raise Failure(f"create the guests' network: this machine has another route into {best}; disconnect that network, and try again")
    data.state.subnet = str(best)
    data.save()


def create_bridge(data: Data) -> None:
    name = bridge(data)
    if name not in links():
        # A fixed MAC, because resumed guests remember it.
        run("ip", "link", "add", name, "address", bytes.fromhex("02c0c0" + data.state.id).hex(":"), "type", "bridge")
    with contextlib.suppress(FileNotFoundError):
        (SYSCTL / "ipv6/conf" / name / "disable_ipv6").write_text("1")
    run("ip", "address", "replace", f"{gateway(data)}/24", "dev", name)
    run("ip", "link", "set", name, "up")
    (data.private / "cni").mkdir(exist_ok=True)
    # With isGateway, the CNI plugin would turn on forwarding for the whole machine.
    write(data.private / f"cni/{NAME}.conflist", json.dumps({"cniVersion": "1.0.0", "name": NAME, "plugins": [{
        "type": "bridge", "bridge": name,
        "ipam": {"type": "host-local", "subnet": data.state.subnet, "gateway": gateway(data), "dataDir": f"{data.private}/addresses",
                 "routes": [{"dst": "0.0.0.0/0"}]}}]}))


def delete_bridge(data: Data) -> None:
    if bridge(data) in links():
        run("ip", "link", "delete", bridge(data))


def _switch(interface: str) -> pathlib.Path:
    return SYSCTL / "ipv4/conf" / interface / "forwarding"


def _journal(data: Data) -> pathlib.Path:
    return RUN / f"{data.state.id}-forwarding"


def plan_forwarding(data: Data) -> list[str]:
    """Records and returns the interfaces that forward only because of us. net.ipv4.ip_forward is never written, since that
    resets other settings of every interface."""
    names = set(read(_journal(data)).split()) if read(_switch("all")) == "0\n" else set()
    names |= {name for name, link in links().items()
              if name not in ("lo", bridge(data)) and "master" not in link and read(_switch(name)) == "0\n"}
    write(_journal(data), " ".join(sorted(names)))
    return sorted(names)


def set_forwarding(data: Data, is_on: bool) -> None:
    """It stays on if another program, such as Docker, has turned it on for the whole machine since."""
    if is_on or read(_switch("all")) == "0\n":
        for name in (bridge(data), *read(_journal(data)).split()):
            with contextlib.suppress(FileNotFoundError):
                _switch(name).write_text(str(int(is_on)))
    if not is_on:
        _journal(data).unlink(missing_ok=True)
