#!/usr/bin/env python3
"""Real forks outgrow a host whose /proc/meminfo is scripted, so this machine never runs short itself."""
import contextlib
import pathlib
import re
import sys
import threading

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import plain_images
from cases import PATIENCE, Case, cocoonset, cocoonsnapshot, expect, is_ready, run_suite
from cluster import StateLost, enter_namespace, wait
from plain_guests import ImageCluster, agent_of
from scripted_memory import HOST_MIB, RESERVE_MIB, script_memory, write_meminfo

FILL_MIB = 300
FORKS = ("fork-a", "fork-b")
FILL = (f"mkdir /large; mount -t tmpfs -o size={FILL_MIB + 1}m none /large; "
        f"setsid sh -c 'dd if=/dev/zero of=/large/file bs=1M count={FILL_MIB} && touch /dev/shm/done' > /dev/null 2>&1 &")


class Cluster(ImageCluster):
    def new_node(self, number):
        return script_memory(super().new_node(number))


def used_mib(node):
    used = 0
    for vm in node.records("vms"):
        with contextlib.suppress(OSError):
            status = pathlib.Path(f"/proc/{vm.get('pid', 0)}/status").read_text()
            used += sum(map(int, re.findall(r"Rss(?:Anon|Shmem):\s+(\d+)", status)))
    return used >> 10


@contextlib.contextmanager
def little_memory(node, spare_mib):
    """Other programs take all memory but spare_mib above the reserve. Yields the list of the available amounts over
    time."""
    budget, figures, ended = used_mib(node) + RESERVE_MIB + spare_mib, [], threading.Event()

    def follow():
        while not ended.wait(0.05):
            figures.append(budget - used_mib(node))
            write_meminfo(node, figures[-1])
    thread = threading.Thread(target=follow)
    thread.start()
    try:
        yield figures
    finally:
        ended.set()
        thread.join()
        write_meminfo(node, HOST_MIB)


def forks_outgrow_their_host(case):
    def shell(where, name, script):
        return where.kubectl("exec", f"{name}-0", "--", "sh", "-c", script).strip()

    def check():
        if lost := case.losses() | other.losses():
            raise StateLost(f"lost: {lost}")
        if not is_ready(other.pods()["demo-0"]) or shell(other, "demo", "cat /dev/shm/memory") != "kept":
            raise StateLost("the other namespace's guest does not respond")
        return True

    def waiting():
        return [name for name in FORKS if "MiB are missing" in str(case.cocoonset(name)["status"]["conditions"])]

    node, image = case.add_node(), case.cluster.publish(plain_images.busybox)[0]
    with Case(case.cluster, "neighbour") as other:
        other.apply(cocoonset(agent=agent_of(image), nodePool=case.pool))
        case.apply(cocoonset(agent=agent_of(image)))
        case.await_running()
        other.await_running()
        shell(other, "demo", "echo kept > /dev/shm/memory")
        case.apply(cocoonsnapshot("template"))
        case.kubectl("wait", "--for=condition=Ready", "--timeout=280s", "cocoonsnapshot/template")
        case.delete()
        small = {"requests": {"memory": "64Mi"}, "limits": {"cpu": "1", "memory": "512Mi"}}
        case.apply(*(cocoonset(name, agent=agent_of(image, resources=small), fromSnapshot="template") for name in FORKS))
        for name in FORKS:
            case.await_running(name)
        neighbour = other.uids()
        with little_memory(node, 100) as figures:
            with case.cluster.operator_stopped():
                for name in FORKS:
                    shell(case, name, f"echo {name} > /dev/shm/name; {FILL}")
                case.await_warning("MemoryPressure")
                node.vk.kill()
                node.vk.start()
                wait("the agent is back", PATIENCE, check)
            evicted = wait("an evicted fork waits for memory", 5 * PATIENCE, lambda: check() and waiting(), 1)
            second = case.add_node()
            wait("it resumes on a host that has memory", 5 * PATIENCE, lambda: check() and second.vms(), 1)
            case.await_running_on(second, evicted[0])
        expect(f"the host has kept some memory: {min(figures)} MiB", min(figures) > 0, True)
        for name in FORKS:
            script = "cat /dev/shm/done /dev/shm/name && wc -c < /large/file"
            expect(name, wait(f"{name} finishes", 5 * PATIENCE, lambda name=name, script=script: check() and shell(case, name, script), 1),
                   f"{name}\n{FILL_MIB << 20}")
        expect("the neighbour's pod", other.uids(), neighbour)
        print(f"     {evicted} waited for memory; at least {min(figures)} MiB were available")
        other.delete()


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([], alone=[forks_outgrow_their_host], cluster_class=Cluster))
