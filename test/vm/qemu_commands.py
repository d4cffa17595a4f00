#!/usr/bin/env python3
"""spec.agent.command and a pool with real Linux guests, which keep their processes across a
snapshot. Words on the command line choose cases."""
import functools
import os
import pathlib
import secrets
import sys

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, VM, cocoonset, cocoonsnapshot, expect, expect_in, run_suite
from claims import cocoonpool, fill_pool, pools_of, take
from cluster import enter_namespace, wait
from real_guests import assets, kubelet_access

GUESTS = 5
RESEEDED = "guest: ioctl 0x5207"  # RNDRESEEDCRNG has succeeded
AGENT = {"command": ["sh", "-c", 'echo "$$ key=$KEY" | tee -a /tmp/starts; exec tail -f /dev/null'],
         "readinessProbe": {"exec": {"command": ["pidof", "tail"]}, "timeoutSeconds": 20}}


def prepare(cluster):
    cluster.env.update(KUBE_APISERVER_FLAGS=kubelet_access(cluster.dir))


def shell(case, pod, script):
    return case.kubectl("exec", pod, "--", "sh", "-c", script).strip()


def start(case):
    case.watch.interval = 1
    case.add_node()
    case.start(cocoonset(agent=AGENT))


def one_start_for_each_boot(case):
    def expect_one_start(pod="demo-0"):
        case.await_running()
        first, *others = shell(case, pod, "cat /tmp/starts; pidof tail").splitlines()
        expect(f"further starts and the processes in {pod}", others, first.split()[:1])
        expect("its log", case.kubectl("logs", pod), first + "\n")
    start(case)
    expect_one_start()
    case.suspend()
    case.edit(suspend=False)
    expect_one_start()
    case.add_node()
    case.drain(case.nodes[0])
    expect_one_start()
    case.edit(agent={"replicas": 1})
    expect_one_start("demo-1")
    case.watch.ignore(case.vm_name())
    os.kill(case.vm_of(case.pods()["demo-0"])[1]["pid"], 9)
    case.await_running(where=lambda pod: pod["metadata"]["name"] != "demo-0" or pod["status"]["containerStatuses"][0]["restartCount"])
    expect_one_start()


def guests_of_one_template_differ(case):
    start(case)
    identity = "cat /etc/machine-id /proc/sys/kernel/hostname; head -c 16 /dev/urandom | xxd -p"
    seen = [shell(case, "demo-0", identity).split()]
    case.apply(cocoonsnapshot("template"))
    case.kubectl("wait", "--for=condition=Ready", "cocoonsnapshot/template", f"--timeout={PATIENCE}s")
    case.delete()
    consoles, note = {}, case.pod_history.note

    def read_console_at_ready(frame):
        annotations = frame["object"].get("metadata", {}).get("annotations", {})
        if annotations.get(VM + "lifecycle-state") == "ready":
            console = case.nodes[0].root / "run/cloudhypervisor" / annotations[VM + "id"] / "console.log"
            consoles.setdefault(frame["object"]["metadata"]["name"], console.read_text())
        note(frame)
    case.pod_history.note = read_console_at_ready
    fill_pool(case, cocoonpool(case, replicas=GUESTS, commandStart="OnClaim", template={"fromSnapshot": "template", "agent": AGENT}))
    keys = {}
    for number in range(GUESTS):
        name, key = f"claim-{number}", secrets.token_hex(12)
        case.kubectl("create", "secret", "generic", name, f"--from-literal=KEY={key}")
        status = take(case, name, envFrom=[{"secretRef": {"name": name}}])
        expect("warm", status["warm"], True)
        keys[status["podName"]] = key
    case.api.merge(f"{pools_of(case)}/pool", {"spec": {"replicas": 0}})
    for pod, key in keys.items():
        # The lifecycle `ready` precedes the condition Ready of a pod with a command.
        expect_in(f"the console of {pod} before Ready", RESEEDED, wait("its console", PATIENCE, functools.partial(consoles.get, pod)))
        expect(f"the only program of {pod}", case.kubectl("logs", pod), f"{shell(case, pod, 'pidof tail')} key={key}\n")
        node, record = case.vm_of(case.pods()[pod])
        memory = (node.root / "run/cloudhypervisor" / record["id"] / "memory-ranges").read_bytes()
        expect(f"secrets in the memory of {pod}", [found for found in keys.values() if found.encode() in memory], [key])
        seen.append(shell(case, pod, identity).split())
        print(f"     {pod}: machine id {seen[-1][0]}, random {seen[-1][2]}, reseeded, only its own Secret")
    expect("different machine ids, host names and random values", [len(set(values)) for values in zip(*seen, strict=True)], [GUESTS + 1] * 3)


if __name__ == "__main__":
    if "COCOON_SIM_GUEST" not in os.environ:
        os.environ.update(assets())
    enter_namespace()
    sys.exit(run_suite([], alone=[one_start_for_each_boot, guests_of_one_template_differ], prepare=prepare))
