"""The node agent of 0.7.0 on a simulated host. It still writes the formats v1 and v2, which this tree only reads."""
import functools

from bench import previous_release
from cluster import Mismatch, wait

V1, V2, V3 = {}, {"SNAPSHOT_ZSTD_LEVEL": "1", "SNAPSHOT_CHUNK_SIZE_MIB": "1"}, {"SNAPSHOT_FORMAT": "v3"}
PEER_KEY = "cocoonstack.io/peer-key"


@functools.cache
def old_agent():
    """Call it before enter_namespace: the build may need the machine's network."""
    return previous_release("0.7.0") / "vk-cocoon"


def replace_agent(node, program, settings):
    def key():
        return node.cluster.get("node", node.name)["metadata"]["annotations"][PEER_KEY]
    before = key()
    if status := node.vk.stop():
        raise Mismatch(f"vk-cocoon of {node.name} exited with {status}")
    for name in V2 | V3:
        node.vk.env.pop(name, None)
    node.vk.env.update(settings)
    node.vk.argv[0] = str(program)
    node.vk.start()
    wait(f"{node.name} is ready with its new key", 60, lambda: key() != before and node.cluster.node_is_ready(node.name))


def run_old_agent(node, settings):
    """settings: V1, V2 or V3."""
    replace_agent(node, old_agent(), settings)


def run_current_agent(node):
    replace_agent(node, node.cluster.build / "vk-cocoon", {})
