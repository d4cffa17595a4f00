"""What one operation costs a node. The registry must be on loopback, in a network namespace of its own."""
import contextlib
import itertools
import json
import os
import pathlib
import socket
import subprocess
import threading
import time
from collections.abc import Iterator

from bench import cpu_seconds, memory
from cluster import Node, wait

PING_SECONDS = 0.02
ECHO_REQUEST = b"\x08\x00\xf7\xff\x00\x00\x00\x00"
QUIET_SECONDS, QUIET_CPU_SECONDS = 0.4, 0.02
CPU_PARTS = ("agent", "runtime", "registry")
Cost = dict[str, float]


@contextlib.contextmanager
def _pinging(address: str, replies: list[float]) -> Iterator[None]:
    """Appends the time of each reply."""
    def ping() -> None:
        while not is_over.wait(PING_SECONDS):
            with contextlib.suppress(OSError):  # no route, or no further reply
                probe.send(ECHO_REQUEST)
                while packet := probe.recv(128):
                    if packet[20] == 0:
                        replies.append(time.monotonic())

    is_over, thread = threading.Event(), threading.Thread(target=ping)
    with socket.socket(socket.AF_INET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_ICMP) as probe:
        probe.connect((address, 0))
        thread.start()
        try:
            yield
        finally:
            is_over.set()
            thread.join()


class NodeMeter:
    def __init__(self, node: Node) -> None:
        self.node, port = node, node.cluster.registry_url.rpartition(":")[2]
        subprocess.run(["nft", "-f", "-"], text=True, check=True, input=(
            "table inet traffic {\nchain output {\ntype filter hook output priority 0\n"
            f"tcp dport {port} counter\ntcp sport {port} counter\n}}\n}}\n"))

    def _counters(self) -> Cost:
        fields = pathlib.Path(f"/proc/{self.node.vk.pid}/stat").read_text().rpartition(")")[2].split()
        own_user, own_system, user, system = (int(field) / os.sysconf("SC_CLK_TCK") for field in fields[11:15])
        listed = json.loads(subprocess.check_output(["nft", "-j", "list", "table", "inet", "traffic"]))["nftables"]
        up, down = (entry["rule"]["expr"][-1]["counter"]["bytes"] / 2**20 for entry in listed if "rule" in entry)
        registry = self.node.cluster.registry
        return {"agent": own_user + own_system, "runtime": user + system, "registry": cpu_seconds(registry.pid),
                "requests": registry.log.read_bytes().count(b' HTTP/1.1" '), "up": up, "down": down}

    def await_quiet(self) -> Cost:
        """Until agent and registry are idle, and the agent has no child but the event stream. Returns the counters."""
        def counters_if_quiet() -> Cost | None:
            before = self._counters()
            time.sleep(QUIET_SECONDS)
            children = subprocess.run(["ps", "-o", "args=", "--ppid", str(self.node.vk.pid)], capture_output=True,
                                      text=True, check=False).stdout.splitlines()
            after = self._counters()
            spent = sum(after[part] - before[part] for part in CPU_PARTS)
            return after if spent <= QUIET_CPU_SECONDS and all(" vm status" in child for child in children) else None
        return dict(wait("the node is idle", 600, counters_if_quiet, 0))

    @contextlib.contextmanager
    def measuring(self, cost: Cost, address: str = "") -> Iterator[None]:
        """Fills `cost`. All but `wall` and `stopped` include what the node cleans up after the operation.

        wall: seconds. stopped: the longest time in it without a reply to a ping of `address`, if that is given.
        agent, runtime: CPU seconds of vk-cocoon and of its children, which QEMU is not.
        registry, requests: its CPU seconds, and the lines of its access log. cpu: the three together.
        up, down: MiB to and from the registry, of all its clients. peak: the agent's resident MiB."""
        before, replies = self.await_quiet(), []
        pathlib.Path(f"/proc/{self.node.vk.pid}/clear_refs").write_text("5")  # resets VmHWM
        with _pinging(address, replies) if address else contextlib.nullcontext():
            begin = time.monotonic()
            yield
            end = time.monotonic()
        cost |= {name: value - before[name] for name, value in self.await_quiet().items()}
        cost |= {"wall": end - begin, "peak": memory(self.node.vk.pid, "VmHWM")}
        cost["cpu"] = sum(cost[part] for part in CPU_PARTS)
        if address:
            cost["stopped"] = max(last - first for first, last in itertools.pairwise([begin, *replies, end]))
