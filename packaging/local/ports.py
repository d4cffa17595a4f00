"""The servers' ports. They are below 1024, so no other user can pose as a server that is restarting."""
import socket

from .commands import Failure, say
from .data import Data
from .processes import Process

CANDIDATES = range(920, 989)
OWNERS = {"api": "kube-apiserver", "registry": "docker-registry", "operator": "cocoon-operator",
          "kubelet": "vk-cocoon", "metrics": "vk-cocoon", "peer": "vk-cocoon", "dns": "vk-cocoon"}
OPTIONAL_OWNERS = {"e2b": "cocoon-sandbox-e2b"}


def is_free(port: int) -> bool:
    with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
        tcp.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            tcp.bind(("", port))
            udp.bind(("", port))
        except OSError:
            return False
    return True


def choose(data: Data, *added: str) -> None:
    """Keeps each port unless another program has taken it. An optional server has none until it is added."""
    ports = data.state.ports
    optional = {name: owner for name, owner in OPTIONAL_OWNERS.items() if name in ports or name in added}
    for name, owner in (OWNERS | optional).items():
        old = ports.get(name)
        if old and (Process(data, owner).is_running() or is_free(old)):
            continue
        if old and name == "registry" and (data.private / "registry/docker").exists():
            raise Failure(f"start the registry: port {old} is in use, and the names of the guests' images contain it; "
                          f"stop the program that `sudo ss -lptun sport = {old}` shows, and try again")
        new = next((port for port in CANDIDATES if port not in ports.values() and is_free(port)), None)
        if new is None:
            raise Failure(f"start {owner}: no port from {CANDIDATES[0]} to {CANDIDATES[-1]} is free")
        if old:
            say(f"  port {old} is in use; {owner} moves to {new}")
        ports[name] = new
        data.save()
