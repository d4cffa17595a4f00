"""The memory of the node agent, the image merger and the Python client does not grow with the data that they move.
The agent also needs little for a session. SHRINK=n divides the sizes and the numbers of guests, but not the limits."""
import contextlib
import filecmp
import os
import pathlib
import socket
import ssl
import sys
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from client_cases import MIB, PATIENCE, expect, prepare, start, wait

import oci_layout
from bench import memory
from cases import cocoonset, is_ready, run_suite
from cluster import enter_namespace
from tenants import TenantCluster

SHRINK = int(os.environ.get("SHRINK", "1"))
PAGE = 4096
STREAM = """if True:
    import cocoon_sandbox, re, sys
    def kib(name):
        return int(re.search(name + r":\\s*(\\d+)", open("/proc/self/status").read())[1])
    box = cocoon_sandbox.attach(sys.argv[1])
    before = kib("VmRSS")
    box.upload(sys.argv[2], "/large")
    box.download("/large", sys.argv[3])
    print(kib("VmHWM") - before)"""


def expect_at_most(what, mib, limit):
    print(f"     {what}: {mib:.0f} MiB of {limit}", flush=True)
    expect(f"{what} is at most {limit} MiB", mib <= limit, True)


def expect_agents_within(case, limit):
    expect_at_most("the node agent's peak memory", max(memory(node.vk.pid, "VmHWM") for node in case.nodes), limit)


def start_guests(case, count):
    names = [f"guest-{number}" for number in range(count)]
    case.apply(*map(cocoonset, names))
    wait("the guests run", 5 * PATIENCE, lambda: sum(map(is_ready, case.pod_history.latest.values())) == count, 0.5)
    return names


def fill_memory(case, name, mib, size_mib=None):
    """Half of each page is random. The first page has the guest's own state."""
    node, record = case.vm_of(case.pods()[f"{name}-0"])
    with (node.root / "run/cloudhypervisor" / record["id"] / "memory-ranges").open("r+b") as file:
        file.truncate((size_mib or mib) * MIB)
        file.seek(PAGE)
        file.writelines(os.urandom(PAGE // 2) + bytes(PAGE // 2) for _ in range(mib * MIB // PAGE - 1))


def eight_hibernates_at_once(case):
    case.add_node(COCOON_SIM_MEMORY_MIB="1")
    names = start_guests(case, 8)
    for name in names:
        fill_memory(case, name, 128 // SHRINK)
    for name in names:
        case.edit(name, suspend=True)
    for name in names:
        case.await_phase("Suspended", name)
    expect_agents_within(case, 48)


def move_twice(case, size_mib, data_mib, limit):
    """A full push, a cold wake, an incremental push and a wake from the cache."""
    home, away = case.add_node(), case.add_node()
    guests = case.start(cocoonset(nodeName=home.name))
    for target, mib in ((away, data_mib), (home, data_mib // 4)):
        fill_memory(case, "demo", mib // SHRINK, size_mib // SHRINK)
        case.edit(nodeName=target.name)
        wait("the move", 10 * PATIENCE, lambda target=target: case.placement() == {"demo-0": target.name} and target.vms(), 1)
        case.await_running_on(target)
    case.expect_kept(guests)
    expect_agents_within(case, limit)


def a_full_guest_moves(case):
    move_twice(case, 4 << 10, 4 << 10, 64)


def a_large_guest_moves(case):
    move_twice(case, 40 << 10, 2 << 10, 128)


def many_guests_take_checkpoints(case):
    def sources():
        return {found["status"]["setName"] for found in case.api.must("GET", case.snapshots)["items"]
                if found.get("status", {}).get("readyToUse")}
    case.add_node(COCOON_SIM_MEMORY_MIB="16")
    names = start_guests(case, 50 // SHRINK)
    fill_memory(case, names[0], 512 // SHRINK)
    for name in names:
        case.edit(name, checkpoints={"interval": "60s"})
    wait("each guest has a checkpoint", 10 * PATIENCE, lambda: sources() == set(names), 1)
    expect_agents_within(case, 96)


def merger_memory(agent):
    for pid in pathlib.Path(f"/proc/{agent}/task/{agent}/children").read_text().split():
        with contextlib.suppress(OSError, AttributeError):  # it has ended
            if pathlib.Path(f"/proc/{pid}/comm").read_text() == "cocoon-image\n":
                return memory(pid, "VmHWM")
    return 0


def an_image_of_many_files_is_merged(case):
    def is_importing():
        samples.append(merger_memory(node.vk.pid))
        return node.calls("image.import")
    layers = (oci_layout.tar_of(oci_layout.entry(f"opt/layer-{layer}/package-{n // 10}/module-{n}.js", os.urandom(500) * 7)
                                for n in range(38_400 // SHRINK)) for layer in range(8))
    image = oci_layout.push(oci_layout.write_layout(case.cluster.dir / "layout", layers), f"{case.cluster.oci_registry}/files:latest")
    node = case.add_node(VK_BOOT_LAYER=str(case.cluster.build / "boot-layer.tar"))
    samples, idle = [], memory(node.vk.pid, "VmRSS")
    case.apply(cocoonset(agent={"image": image}))
    wait("the import", 15 * PATIENCE, is_importing, 0.05)
    wait("the VM", 15 * PATIENCE, lambda: node.calls("vm.run"))
    expect("the merger was seen", any(samples), True)
    expect_at_most("the merger's peak memory plus the agent's growth", max(samples) + memory(node.vk.pid, "VmHWM") - idle, 64)


def the_client_moves_a_large_file(case):
    user, source, copy = start(case), case.cluster.dir / "large", case.cluster.dir / "copy"
    with source.open("wb") as file:
        file.writelines(os.urandom(1024) * 1024 for _ in range(1024 // SHRINK))
    with user.claim() as box:
        code, out, errors = user.run(sys.executable, "-c", STREAM, box.name, source, copy)
    expect("the round trip", (code, errors, code or filecmp.cmp(source, copy, shallow=False)), (0, "", True))
    expect_at_most("the growth of the client's memory", int(out) / 1024, 64)


def idle_exec_sessions(case):
    def open_session():
        session = tls.wrap_socket(socket.create_connection((f"{node.subnet}.1", node.kubelet_port), PATIENCE))
        session.sendall(f"GET /exec/{case.namespace}/demo-0/agent?input=1&output=1&error=1&command=cat HTTP/1.1\r\nHost: x\r\n"
                        "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
                        f"Sec-WebSocket-Key: {'A' * 22}==\r\nSec-WebSocket-Protocol: v4.channel.k8s.io\r\n\r\n".encode())
        expect("the status", session.recv(PAGE).split()[1], b"101")
        return session
    node, tls = case.add_node(), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    tls.load_cert_chain(*(case.cluster.dir / f"pki/apiserver.{kind}" for kind in ("crt", "key")))
    case.start(cocoonset())
    case.stack.enter_context(open_session())  # the first one loads code
    before = memory(node.vk.pid, "VmRSS")
    for _ in range(100):
        case.stack.enter_context(open_session())
    time.sleep(2)
    expect_at_most("the agent's growth with 100 sessions", memory(node.vk.pid, "VmRSS") - before, 100 * 192 / 1024)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([], [eight_hibernates_at_once, a_full_guest_moves, a_large_guest_moves, many_guests_take_checkpoints,
                            an_image_of_many_files_is_merged, the_client_moves_a_large_file, idle_exec_sessions], prepare, TenantCluster))
