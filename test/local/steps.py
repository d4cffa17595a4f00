"""What several stages do."""
import contextlib
import json
import os

from machine import Mismatch
from scenario import expect

PATIENCE = 600


def contains(output, text):
    if text not in output:
        raise Mismatch(f"expected {text!r} in:\n{output}")


def scale_pool(m, replicas):
    m.shell(f"kubectl scale cocoonpool python --replicas={replicas}")


def ensure_up(m):
    if "cocoon-operator" not in m.servers():
        m.run("make up")


def apply(m, kind, name, spec):
    m.shell("kubectl apply -f -", stdin=json.dumps({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": kind,
                                                    "metadata": {"name": name}, "spec": spec}))


def claim(m, name="kept"):
    """Returns the pod of that claim, which is created if it is missing."""
    ensure_up(m)
    apply(m, "CocoonClaim", name, {"poolRef": {"name": "python"}})
    m.shell(f"kubectl wait cocoonclaim/{name} --for=condition=Ready --timeout={PATIENCE}s")
    scale_pool(m, 0)  # or each make up would cost a boot
    return m.get(f"cocoonclaim {name}")["status"]["podName"]


@contextlib.contextmanager
def memory_kept(m, *pods):
    """The mark is new and only in memory, so neither a boot nor an older snapshot has it."""
    mark = os.urandom(8).hex()
    for pod in pods:
        m.shell(f"kubectl exec {pod} -- sh -c 'echo {pod} {mark} > /dev/shm/mark'")
    yield
    for pod in pods:
        expect("the mark in memory", m.shell(f"kubectl exec {pod} -- cat /dev/shm/mark"), f"{pod} {mark}")


def await_ready(m, *sets):
    m.shell(f"kubectl wait cocoonset {' '.join(sets)} --for=condition=Ready --timeout={PATIENCE}s")


def set_of(pod):
    return pod.removesuffix("-0")


def boot_id(m, pod):
    return m.shell(f"kubectl exec {pod} -- cat /proc/sys/kernel/random/boot_id")


def copy_default_image(m, destination):
    m.shell('skopeo copy --src-tls-verify=false --dest-tls-verify=false --authfile "${KUBECONFIG%/*}/registry.json" '
            f"docker://{m.state()['default_image']} {destination}")
