"""A host whose /proc/meminfo is a file of the test, so that this machine never runs short itself."""
import os

from cluster import Node

HOST_MIB, RESERVE_MIB = 1600, 400


def script_memory(node: Node) -> Node:
    """Before its agent starts."""
    write_meminfo(node, HOST_MIB)
    node.vk.argv = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /proc/meminfo && exec "$@"', str(node.dir / "meminfo"),
                    *node.vk.argv]
    node.vk.env["VK_NODE_MEM"] = ""
    return node


def write_meminfo(node: Node, available_mib: int) -> None:
    """The file is overwritten in place and at a fixed length, since it is bind-mounted."""
    with open(os.open(node.dir / "meminfo", os.O_WRONLY | os.O_CREAT), "w") as file:
        file.write(f"MemTotal: {HOST_MIB << 10} kB\nMemAvailable: {max(available_mib, 0) << 10:10} kB\n")
