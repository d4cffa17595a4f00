"""The story. `boot` creates the set, and each later stage up to `delete` finds it running and leaves it so."""
import json
import os
import re
import signal
import socket
import subprocess

import cli_compare
import guest_state
import manual
from activators import endpoints_of
from boot_time import startup
from cluster import REPO, Mismatch, wait
from demo_pool import claim_from_pool
from guest_egress import egress
from guest_files import files
from guest_images import GREETINGS, LOG_LINE, PLAIN, PORT, REPOSITORY
from node_agent import NODE
from scenario import expect
from session import GUEST_MIB, MAIN, SET, Session, say
from vm_host import PATIENCE

MIB = 1 << 20


def node(s: Session) -> None:
    """the Node is Ready, and names what this CLI lacks"""
    wait("the Node is Ready", 60, lambda: s.cluster.node_is_ready(NODE), 2)
    condition = next(c for c in s.cluster.get("node", NODE)["status"]["conditions"] if c["type"] == "CLIFeaturesAvailable")
    doctor = s.try_kubectl("cocoon", "doctor").stdout
    for command, word in (("vm", "hibernate"), ("vm", "reconcile-stale-create"), ("vm run", "--cpu-weight"),
                          ("vm clone", "--restore-mode")):
        if word not in s.host.cocoon(*command.split(), "--help").split():
            expect(f"the Node and doctor name {word}", (word in condition["message"], word in doctor), (True, True))
            s.not_shown.append(f"`{command} {word}`, which this CLI lacks")
    say(f"  CLIFeaturesAvailable={condition['status']}: {condition['message']}")


def boot(s: Session) -> None:
    """the reference's first CocoonSet, with smaller guests; each takes a command as soon as it is Ready"""
    text = manual.blocks("docs/reference/sets.md", "Pods of a set", "yaml")[0]
    manifest = json.loads(s.cluster.kubectl("create", "--dry-run=client", "-o", "json", "-f", "-", input=text))
    agent, toolboxes = manifest["spec"]["agent"], manifest["spec"]["toolboxes"]
    for guest in (agent, *toolboxes):
        guest.update(s.guest_spec(s.kind), lockRootPassword=guest is agent)
    manifest["spec"]["snapshotPolicy"] = "never"  # the default keeps a tag of each deleted guest
    needs_pull = not s.host.records("image")
    s.cluster.apply(manifest)
    agents = [f"{SET}-{slot}" for slot in range(agent["replicas"] + 1)]
    found = {}
    for pod in agents + [f"{SET}-{toolbox['name']}" for toolbox in toolboxes]:
        s.wait_until_ready(pod)
        found[pod] = guest_state.identity(s, pod)
        say(f"  {pod} is Ready, and exec works")
    for pod in found:
        guest_state.plant(s, pod)
        expect(f"root's password in {pod}", s.in_guest(pod, "passwd -S root").split()[1], "L" if pod in agents else "P")
    guest_state.expect_forks([found[pod] for pod in agents])
    if s.kind == PLAIN:
        loads = "test -e /sys/module/tun || echo absent; : <> /dev/net/tun; cat /sys/module/tun/initstate"
        expect("the module tun, before and after its first use", s.in_guest(MAIN, loads).split(), ["absent", "live"])
        say("  the module tun loads on demand")
    reasons = s.event_reasons(MAIN)
    say(f"  events of {MAIN}: {' '.join(sorted(reasons))}")
    if needs_pull:
        expect("missing events of the pull", {"Pulling", "Pulled"} - reasons, set())
    expect("a Warning about the CPU limit", "CPULimitNotEnforced" in reasons,
           "--cpu-quota-us" not in s.host.cocoon("vm", "run", "--help"))


def expect_metrics(s: Session, pod: str) -> None:
    def figures() -> list[float]:
        text = s.kubectl("get", "--raw", f"/api/v1/nodes/{NODE}/proxy/metrics/resource")
        found = [float(value) for name in ("pod_cpu_usage_seconds_total", "pod_memory_working_set_bytes")
                 for value in re.findall(rf'^{name}{{.*pod="{pod}".*}} (\S+)', text, re.M)]
        return found if len(found) == 2 and all(found) else []
    seconds, memory = wait(f"CPU and memory of {pod} in /metrics/resource", 60, figures, 2)
    say(f"  metrics of {pod}: {seconds:.0f} CPU seconds, {memory / MIB:.0f} MiB")


def expect_console(s: Session, pod: str) -> None:
    output = s.cluster.dir / "attach.log"
    with output.open("wb") as log:
        attach = subprocess.Popen(["kubectl", "attach", pod], env=s.cluster.env, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def has_arrived() -> bool:
        s.in_guest(pod, "echo written-to-the-console > /dev/console")
        if b"written-to-the-console" not in output.read_bytes():
            raise Mismatch(output.read_text(errors="replace")[-300:])
        return True
    try:
        wait(f"kubectl attach shows the console of {pod}", 30, has_arrived, 2)
    finally:
        attach.kill()
        attach.wait()
    say(f"  attach shows the console of {pod}")


def expect_logs(s: Session) -> None:
    if s.kind == PLAIN:
        expect("kubectl logs", wait("output of the image's program", PATIENCE, lambda: s.kubectl("logs", MAIN), 3), LOG_LINE)
        say("  logs shows the output of the image's program")
        return
    lines = s.kubectl("logs", "--tail=5", MAIN).splitlines()
    expect("kubectl logs", lines, s.host.cocoon("vm", "logs", s.vm_name(MAIN)).splitlines()[-5:])
    say(f"  logs shows the last {len(lines)} lines of the hypervisor")
    if not lines:
        s.not_shown.append("the content of kubectl logs: the hypervisor logged nothing")


def kubelet(s: Session) -> None:
    """exec, logs, attach and pod metrics"""
    done = s.try_kubectl("exec", "-i", MAIN, "--", "sh", "-c", "cat; echo problem >&2; exit 7", data="input\n")
    expect("exec", (done.stdout, done.stderr.splitlines()[:1], done.returncode), ("input\n", ["problem"], 7))
    say("  exec passes stdin, stderr and the exit code")
    expect_logs(s)
    for pod in sorted(s.cluster.pods())[:2]:  # a booted guest and a clone
        expect_metrics(s, pod)
        expect_console(s, pod)


def expect_greeting(s: Session, where: str, endpoint: tuple[str, int]) -> None:
    with socket.create_connection(endpoint, timeout=PATIENCE) as connection, connection.makefile("rb") as response:
        expect(f"greeting {where}", response.read(len(GREETINGS[s.kind])), GREETINGS[s.kind])


def image_disks(s: Session) -> list[str]:
    return sorted(s.host.run("find /var/lib/cocoon -name '*.erofs' -exec cksum {} +").splitlines())


def remove_images(s: Session) -> None:
    for image in s.host.records("image"):
        s.host.cocoon("image", "rm", image["name"])
    s.host.cocoon("gc")
    expect("images and their disks", (s.host.records("image"), image_disks(s)), ([], []))


def resume_from_registry(s: Session, loses_image: bool = False) -> None:
    before = {pod: guest_state.read(s, pod) for pod in s.cluster.pods()}
    s.suspend()
    for pod in before:
        manifest = s.cluster.manifest(s.vm_name(pod), "hibernate")[0]
        expect(f"snapshot of {pod}", manifest["artifactType"], "application/vnd.cocoonstack.snapshot.v3+json")
        say(f"  {pod} is hibernated: {sum(layer['size'] for layer in manifest['layers']) / MIB:.0f} MiB in the registry")
    for name in s.host.snapshots():
        s.host.cocoon("snapshot", "rm", name)
    if loses_image:
        remove_images(s)
    s.agent.restart(meanwhile="rm -r /var/lib/cocoon/vk-staging")
    expect("local snapshots", s.host.snapshots(), [])
    s.plugin("wake", SET)
    for pod, state in before.items():
        guest_state.expect_resumed(s, pod, state)
        address = s.cluster.get("pod", pod)["status"]["podIP"]
        expect_greeting(s, f"at the new address of {pod}", (address, PORT))
    expect_metrics(s, MAIN)


def resume(s: Session) -> None:
    """suspend, remove the local copies, resume from the registry"""
    resume_from_registry(s)


def shrink(s: Session) -> None:
    """remove all guests but the main agent"""
    s.edit(agent={"replicas": 0}, toolboxes=None)
    wait("one pod is left", PATIENCE, lambda: list(s.cluster.pods()) == [MAIN], 3)
    name = s.vm_name(MAIN)
    wait("one VM is left", PATIENCE, lambda: s.host.vms() == [name], 3)


def v3(s: Session) -> None:
    """suspend, remove the local copies and the image, resume from the registry"""
    before = image_disks(s)
    resume_from_registry(s, loses_image=True)
    # The guest has them mounted, so the same files at other offsets would not do.
    after = image_disks(s)
    expect("the image's disks are back, and those that differ", (bool(after), set(after) - set(before)), (True, set()))
    say("  the host has the image again, with the same checksum")


def incremental(s: Session) -> None:
    """what further v3 hibernates of the idle guest add to the registry"""
    def stored() -> int:
        return sum(path.stat().st_size for path in s.cluster.dir.glob("registry/docker/registry/v2/blobs/*/*/*/data"))

    before = guest_state.read(s, MAIN)
    for since in ("a resume, two commands and a connection", "a resume alone"):
        size = stored()
        s.suspend()
        added = (stored() - size) / MIB
        say(f"  after {since}: {added:.2f} MiB, {added / GUEST_MIB:.2%} of {GUEST_MIB} MiB of memory")
        s.plugin("wake", SET)
    guest_state.expect_resumed(s, MAIN, before)
    expect("the hibernate of a guest that did nothing is below 1 % of its memory", added < GUEST_MIB / 100, True)


def rollback(s: Session) -> None:
    """a named snapshot, a rollback to it, and a new set from it"""
    saved = guest_state.read(s, MAIN)
    s.plugin("snapshot", SET, "saved")
    guest_state.expect_resumed(s, MAIN, saved)
    s.in_guest(MAIN, "touch /var/after-snapshot; sync")
    s.plugin("restore", SET, "saved")
    guest_state.expect_resumed(s, MAIN, saved)
    s.in_guest(MAIN, "test ! -e /var/after-snapshot")
    s.plugin("fork", "saved", "copy")
    fork = guest_state.read(s, "copy-0")
    guest_state.expect_continued("copy-0", saved, fork)
    guest_state.expect_forks([saved, fork])
    s.kubectl("delete", "cocoonset/copy", "cocoonsnapshot/saved", f"--timeout={PATIENCE}s")
    wait("the VM of the fork is gone", PATIENCE, lambda: len(s.host.vms()) == 1, 3)


def idle(s: Session) -> None:
    """idle suspend, twice: a connection wakes the set, then kubectl exec"""
    for cause in ("connection", "exec"):
        before = guest_state.read(s, MAIN)
        # An emulated guest needs more than the default threshold for its timer interrupts.
        s.edit(idle={"suspendAfter": "30s", "cpuThreshold": "300m"}, service={"ports": [{"port": PORT}]})
        s.wait_until_suspended()
        expect("status.suspendReason", s.cluster.cocoonset(SET)["status"].get("suspendReason"), "Idle")
        if cause == "connection":
            endpoint = endpoints_of(s.cluster.get("endpointslice", f"{SET}-cocoon"), f"tcp-{PORT}")[0]
            expect_greeting(s, "through the activator", endpoint)
        guest_state.expect_resumed(s, MAIN, before)
    s.edit(idle=None, service=None)


def kill(s: Session) -> None:
    """kill -9 of vk-cocoon during a push"""
    name = s.vm_name(MAIN)
    uploads = s.cluster.dir / f"registry/docker/registry/v2/repositories/cocoon/{name}/_uploads"
    earlier = set(uploads.glob("*/data"))
    digest = s.in_guest(MAIN, "head -c 24M /dev/urandom > /dev/shm/new; cksum /dev/shm/new")
    before = guest_state.read(s, MAIN)
    s.edit(suspend=True)
    wait("an upload is under way", PATIENCE, lambda: any(p.stat().st_size > MIB for p in set(uploads.glob("*/data")) - earlier), 0.01)
    os.kill(s.registry_pid, signal.SIGSTOP)  # so that the push cannot finish first
    try:
        s.agent.kill()
    finally:
        os.kill(s.registry_pid, signal.SIGCONT)
    expect("the interrupted push left a tag", "hibernate" in s.cluster.tags().get(name, []), False)
    expect("VMs after the kill", s.host.vms(), [name])
    s.agent.wait_until_ready()
    s.wait_until_suspended()
    s.plugin("wake", SET)
    guest_state.expect_resumed(s, MAIN, before)
    expect("new data in the guest's memory", s.in_guest(MAIN, "cksum /dev/shm/new; rm /dev/shm/new"), digest)


def pool(s: Session) -> None:
    """a template, a pool, a claim and its fork, from the Python client"""
    claim_from_pool(s.cluster, say, 2 * PATIENCE, s.guest_spec(s.kind) | {"lockRootPassword": True}, "fork")


def delete(s: Session) -> None:
    """delete everything; nothing is left"""
    for kind in ("cocoonsets", "cocoonsnapshots"):
        s.kubectl("delete", kind, "--all", f"--timeout={PATIENCE}s")

    def is_clean() -> bool:
        left = {"pods": list(s.cluster.pods()), "VMs": s.host.vms(), "snapshots": s.host.snapshots(),
                "tags": {name: tags for name, tags in s.cluster.tags().items() if name not in (REPOSITORY, "prepared-images")},
                "hypervisors": s.host.run("pidof cloud-hypervisor || true"),
                "network": s.host.run("ip netns list; ip -o link show type veth; find /var/lib/cni -name '10.*'"),
                "files": s.host.run("find /var/lib/cocoon/{run,snapshot,vk-staging} -name packs -prune -o -size +1M -print")}
        expect("left over", {kind: found for kind, found in left.items() if found}, {})
        return True
    wait("nothing is left", 60, is_clean, 3)
    say("  no pod, VM, hypervisor, local snapshot, tag, network namespace or address is left")


def compare(s: Session) -> None:
    """the cases that cocoon-sim is held to, on this CLI"""
    image = s.images.publish_pullable(s.cluster.build / "boot-layer.tar") if s.kind == PLAIN else s.images.name(s.kind)
    output = s.host.run(f"python3 - --image {image} --network cocoon-bridge --patience {PATIENCE} -- /usr/local/bin/cocoon",
                        (REPO / "test/cluster/cli_conformance.py").read_bytes())
    (REPO / "build/real-host-cli.json").write_text(output + "\n")
    observed = json.loads(output)
    expect("differences from the recorded CLI", cli_compare.differences(observed), [])
    say(f"  {len(observed)} cases, no unexplained difference")


STAGES = {stage.__name__: stage for stage in (
    node, boot, kubelet, resume, shrink, v3, incremental, files, rollback, idle, egress, kill, pool, delete, startup, compare)}
