"""The node agent of the last release on a simulated host, beside this tree's operator."""
import functools

from bench import previous_release
from cluster import Mismatch, wait
from old_releases import OLDEST_SUPPORTED

PEER_KEY = "cocoonstack.io/peer-key"


@functools.cache
def old_agent():
    """Call it before enter_namespace: the build may need the machine's network."""
    return previous_release(OLDEST_SUPPORTED) / "vk-cocoon"


def replace_agent(node, program):
    def key():
        return node.cluster.get("node", node.name)["metadata"]["annotations"][PEER_KEY]
    before = key()
    if status := node.vk.stop():
        raise Mismatch(f"vk-cocoon of {node.name} exited with {status}")
    node.vk.argv[0] = str(program)
    node.vk.start()
    wait(f"{node.name} is ready with its new key", 60, lambda: key() != before and node.cluster.node_is_ready(node.name))


def run_old_agent(node):
    replace_agent(node, old_agent())


def run_current_agent(node):
    replace_agent(node, node.cluster.build / "vk-cocoon")
