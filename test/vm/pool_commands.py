#!/usr/bin/env python3
"""spec.agent.command and pools, on real guests, since only those keep their processes across a snapshot."""
import contextlib
import json
import os
import pathlib
import re
import secrets
import subprocess
import sys

os.environ.setdefault("PATIENCE", "300")
sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import plain_images  # noqa: E402
from cases import PATIENCE, SET, VM, cocoonset, cocoonsnapshot, expect  # noqa: E402
from claims import await_pool, cocoonpool, fill_pool, pools_of, take  # noqa: E402
from cluster import wait  # noqa: E402
from plain_guests import Guest, agent_of, run_on_qemu  # noqa: E402

COMMAND = ["sh", "-c", 'echo "$KEY" >> /starts; exec sleep 99999']
PROBED = {"command": ["sh", "-c", 'echo "$$ key=$KEY" | tee -a /dev/shm/starts; exec tail -f /dev/null'],
          "readinessProbe": {"exec": {"command": ["pidof", "tail"]}, "timeoutSeconds": 20}}
CLAIMS = 3


def shell(case, pod, script):
    return Guest(case, pod).run("sh", "-c", script).strip()


def start_probed(case):
    """Returns the set's agent."""
    agent = agent_of(case.cluster.publish(plain_images.busybox)[0], **PROBED)
    case.add_node()
    case.apply(cocoonset(agent=agent))
    case.await_running()
    return agent


def one_start_for_each_boot(case):
    def expect_one_start(pod="demo-0"):
        case.await_running()
        first, *others = shell(case, pod, "cat /dev/shm/starts; pidof tail").splitlines()
        expect(f"further starts and the processes in {pod}", others, first.split()[:1])
        expect("its log", case.kubectl("logs", pod), first + "\n")
    start_probed(case)
    expect_one_start()
    case.suspend()
    case.edit(suspend=False)
    expect_one_start()
    case.add_node()
    case.drain(case.nodes[0])
    expect_one_start()
    case.edit(agent={"replicas": 1})
    expect_one_start("demo-1")
    os.kill(case.vm_of(case.pods()["demo-0"])[1]["pid"], 9)
    case.await_running(where=lambda pod: pod["metadata"]["name"] != "demo-0" or pod["status"]["containerStatuses"][0]["restartCount"])
    expect_one_start()


def found_in_memory(pid, texts):
    """Those of the texts that a QEMU has in its writable mappings, among which is the guest's memory."""
    found = set()
    with open(f"/proc/{pid}/mem", "rb", buffering=0) as memory:
        for begin, end in re.findall(r"^(\w+)-(\w+) rw-", pathlib.Path(f"/proc/{pid}/maps").read_text(), re.M):
            with contextlib.suppress(OSError):  # it has just been unmapped
                data = os.pread(memory.fileno(), int(end, 16) - int(begin, 16), int(begin, 16))
                found |= {text for text in texts if text.encode() in data}
    return found


def guests_of_one_template_differ(case):
    agent, keys = start_probed(case), {}
    identity = "cat /etc/machine-id /proc/sys/kernel/hostname; head -c 16 /dev/urandom | xxd -p"
    seen = [shell(case, "demo-0", identity).split()]
    case.apply(cocoonsnapshot("template"))
    case.kubectl("wait", "--for=condition=Ready", "cocoonsnapshot/template", f"--timeout={PATIENCE}s")
    case.delete()
    fill_pool(case, cocoonpool(case, replicas=CLAIMS, commandStart="OnClaim", template={"fromSnapshot": "template", "agent": agent}))
    for name in (f"claim-{number}" for number in range(CLAIMS)):
        key = secrets.token_hex(12)
        case.api.must("POST", f"{case.core}/secrets", {"metadata": {"name": name}, "stringData": {"KEY": key}})
        status = take(case, name, envFrom=[{"secretRef": {"name": name}}])
        expect("warm", status["warm"], True)
        keys[status["podName"]] = key
    case.api.merge(f"{pools_of(case)}/pool", {"spec": {"replicas": 0}})
    for pod, key in keys.items():
        # A fork confirms its identity only if its kernel has been reseeded.
        versions = (version["metadata"]["annotations"] for version in case.pod_history.versions(pod))
        expect(f"the identity of {pod} when it was first ready",
               next(each for each in versions if each.get(VM + "lifecycle-state") == "ready").get(VM + "identity"), "confirmed")
        expect(f"the only program of {pod}", case.kubectl("logs", pod), f"{shell(case, pod, 'pidof tail')} key={key}\n")
        expect(f"secrets in the memory of {pod}", found_in_memory(case.vm_of(case.pods()[pod])[1]["pid"], keys.values()), {key})
        seen.append(shell(case, pod, identity).split())
    expect("different machine ids, host names and random values", [len(set(values)) for values in zip(*seen, strict=True)], [CLAIMS + 1] * 3)


def boot_snapshot_with_a_rotated_secret(case):
    def starts(name):
        return Guest(case, f"{name}-0").run("cat", "/starts").split()

    def expect_restarted(name):
        wait(f"the command of {name} has the new value", PATIENCE // 10, lambda: starts(name) != ["old"], 0.5)
        subprocess.run([case.cluster.build / "kubectl-cocoon", "-n", case.namespace, "fork", name, f"{name}-fork"],
                       env=case.cluster.env, check=True, capture_output=True)
        case.suspend(name)
        case.edit(name, suspend=False)
        case.await_running(name)
        expect("the starts, after a resume and in a fork", [starts(name), starts(f"{name}-fork")], [["old", "new"]] * 2)
    image, _ = case.cluster.publish(plain_images.busybox)
    template = {"agent": agent_of(image, command=COMMAND, envFrom=[{"secretRef": {"name": "key"}}]), "hibernatePolicy": "release"}
    case.add_node()
    case.api.must("POST", f"{case.core}/secrets", {"metadata": {"name": "key"}, "stringData": {"KEY": "old"}})
    case.apply(cocoonset(**template))
    case.await_running()
    wait("the first start", PATIENCE, lambda: starts("demo"))
    case.apply(cocoonsnapshot("boot"))
    case.kubectl("wait", "--for=condition=Ready", "cocoonsnapshot/boot", f"--timeout={PATIENCE}s")
    case.delete()
    case.api.merge(f"{case.core}/secrets/key", {"stringData": {"KEY": "new"}})

    fill_pool(case, cocoonpool(case, replicas=0, template=template))
    pool = f"{pools_of(case)}/pool"
    record = {"name": "boot", "spec": case.api.get(pool)["spec"]["template"]["spec"]}
    case.api.merge(pool, {"metadata": {"annotations": {SET + "boot-snapshot": json.dumps(record)}}, "spec": {"replicas": 1}})
    await_pool(case, "Full", 1)
    warm = take(case, "warm")
    case.api.merge(pool, {"spec": {"replicas": 0}})
    await_pool(case, "Full", 0)
    cold = take(case, "cold")
    expect("which guests were warm", (warm["warm"], cold["warm"]), (True, False))
    for status in (warm, cold):
        expect_restarted(status["setName"])
    expect("losses", case.losses(), {})


if __name__ == "__main__":
    run_on_qemu([one_start_for_each_boot, guests_of_one_template_differ, boot_snapshot_with_a_rotated_secret])
