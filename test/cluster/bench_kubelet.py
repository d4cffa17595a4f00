"""test/run bench-kubelet: what the kubelet API costs, each row with its bar and `ok` or `MISSED`; exit 1 when one is missed
(docs/reference/performance.md). The client speaks WebSocket to the node, with kube-apiserver's certificate. The machine is shared: bars
are on CPU and memory, and generous ones on time; what is compared runs in turns."""
import base64
import collections
import json
import math
import os
import pathlib
import socket
import statistics
import struct
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "integration"))
import kubelet_suite  # noqa: E402
from bench import REGRESSION, cpu_ms, finish, in_turns, memory, previous_release, row  # noqa: E402
from cases import cocoonset, is_ready  # noqa: E402
from cluster import Mismatch, enter_namespace, free_ports, wait  # noqa: E402

ROUNDS = int(os.environ.get("BENCH_EXECS", "200"))
MIB = int(os.environ.get("BENCH_FORWARD_MIB", "512"))
SESSIONS, FORWARD_ROUNDS, WARM_UPS = 100, 5, 5
RELEASE = "0.8.0"


class WebSocket:
    """A session that was upgraded; messages of the server are read whole."""

    def __init__(self, connection, path):
        self.socket = connection
        key = base64.b64encode(os.urandom(16)).decode()
        self.socket.sendall(f"GET {path} HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                            f"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {key}\r\n"
                            f"Sec-WebSocket-Protocol: v4.channel.k8s.io\r\n\r\n".encode())
        self.stream = self.socket.makefile("rb", buffering=1 << 18)
        if self.stream.readline().split()[1] != b"101":
            raise Mismatch(f"{path}: not upgraded")
        while self.stream.readline() != b"\r\n":
            pass

    def message(self):
        """None at the end."""
        header = self.stream.read(2)
        if len(header) < 2 or header[0] == 0x88:
            return None
        length = header[1]
        if length == 126:
            length = struct.unpack(">H", self.stream.read(2))[0]
        elif length == 127:
            length = struct.unpack(">Q", self.stream.read(8))[0]
        return self.stream.read(length)

    def send(self, payload):
        mask = b"\1\2\3\4"
        self.socket.sendall(bytes([0x82, 0x80 | len(payload)]) + mask + bytes(b ^ mask[i & 3] for i, b in enumerate(payload)))

    def close(self):
        self.stream.close()
        self.socket.close()


def secure(raw, context):
    raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return context.wrap_socket(raw)


class Guest:
    """A pod on the node of one build, and what was measured there."""

    def __init__(self, suite, node, pod):
        self.node, self.pod, self.context = node, pod, suite.context
        found = wait(f"{pod} is Ready", 60, lambda: is_ready(stored := suite.cluster.get("pod", pod)) and stored, 0.5)
        self.vm, self.address = node.vms()[found["metadata"]["annotations"]["vm.cocoonstack.io/name"]], found["status"]["podIP"]
        self.samples = collections.defaultdict(list)

    def median(self, what):
        return statistics.median(self.samples[what])

    def connect(self):
        return secure(socket.create_connection((f"{self.node.subnet}.1", self.node.kubelet_port), timeout=60), self.context)

    def exec(self, connection, *command, more=""):
        words = "".join(f"&command={word}" for word in command)
        return WebSocket(connection, f"/exec/default/{self.pod}/agent?output=1&error=1{words}{more}")

    def clocks(self):
        return time.monotonic() * 1000, cpu_ms(self.node.vk.pid)

    def note(self, what, begin):
        for name, before, after in zip((what, f"{what} CPU"), begin, self.clocks(), strict=True):
            self.samples[name].append(after - before)

    def one_exec(self):
        begin = self.clocks()
        connection = self.connect()
        self.note("handshake", begin)
        time.sleep(0.02)  # in TLS 1.3 the server finishes after the client
        self.samples["handshake CPU"][-1] = self.clocks()[1] - begin[1]
        begin = self.clocks()
        session, status = self.exec(connection, "counter"), None
        while (message := session.message()) is not None:
            if message[0] == 3 and len(message) > 1:
                status = message[1:]
                break
        self.note("exec", begin)
        session.close()
        if not status or json.loads(status)["status"] != "Success":
            raise Mismatch(f"exec: {status}")

    def one_call(self):
        """Without subprocess, whose own time would be subtracted from ours."""
        argv = [self.node.vk.env["VK_COCOON_BIN"], "vm", "exec", self.vm["id"], "--", "counter"]
        time.sleep(0.002)
        begin = self.clocks()
        pid = os.posix_spawn(argv[0], argv, self.node.env, file_actions=[(os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0)])
        if os.waitpid(pid, 0)[1] != 0:
            raise Mismatch(f"{argv} failed")
        self.note("call", begin)


class Bench(kubelet_suite.Suite):
    def __init__(self, cluster, certificates):
        super().__init__(cluster, certificates)
        self.context = certificates.context("apiserver")
        node = kubelet_suite.RealNode(cluster, len(cluster.nodes) + 1)
        node.vk.argv[0], node.vk.env["VK_NODE_POOL"] = str(previous_release(RELEASE) / "vk-cocoon"), "previous"
        cluster.nodes.append(node.start())
        cluster.apply(cocoonset("previous", nodePool="previous"))
        self.before, self.after = Guest(self, node, "previous-0"), Guest(self, self.node, kubelet_suite.POD)

    def compare(self, what, figure, unit, most=None):
        before, after = figure(self.before), figure(self.after)
        # On a busy machine a difference of two times can be negative, which must not pass.
        row(f"{what}: {before:.3g} -> {after:.3g} {unit}", after / before if min(before, after) > 0 else math.nan, "ratio", bar=most)

    # --- exec -----------------------------------------------------------------------------------------------------------
    def test_exec(self):
        for guest in in_turns(WARM_UPS, (self.before, self.after)):
            guest.one_exec()
            guest.samples.clear()
        for guest in in_turns(ROUNDS, (self.before, self.after)):
            guest.one_exec()
            guest.one_call()
        samples = self.after.samples
        through, own = sorted(map(sum, zip(samples["handshake"], samples["exec"], strict=True))), sorted(samples["call"])
        p99 = int(len(own) * 0.99) - 1
        row("load average", os.getloadavg()[0], "")
        row("the CLI's own exec: median", statistics.median(own), "ms")
        row("the CLI's own exec: p99", own[p99], "ms")
        self.compare("TLS handshake", lambda guest: guest.median("handshake"), "ms")
        self.compare("  vk-cocoon's CPU", lambda guest: guest.median("handshake CPU"), "ms")
        self.compare("added to an exec, without the handshake", lambda guest: guest.median("exec") - guest.median("call"), "ms",
                     1.5)  # about 1 ms, which varies by 0.2 ms between runs
        self.compare("  vk-cocoon's CPU", lambda guest: guest.median("exec CPU"), "ms")
        row("exec through the kubelet API adds, TLS handshake included: median",
            statistics.median(through) - statistics.median(own), "ms", bar=60)
        row("exec through the kubelet API adds, TLS handshake included: p99", through[p99] - own[p99], "ms", bar=400)
        row("vk-cocoon's CPU for one exec, TLS handshake included",
            sum(samples["handshake CPU"] + samples["exec CPU"]) / ROUNDS, "ms", bar=25)

    # --- port-forward ---------------------------------------------------------------------------------------------------
    def receive(self, connection):
        total, buffer = 0, bytearray(1 << 18)
        while count := connection.recv_into(buffer):
            total += count
        return total

    def rate(self, total, took):
        if total != MIB << 20:
            raise Mismatch(f"{total} bytes of {MIB} MiB came")
        return MIB / took

    def through_mbedtls(self):
        with socket.create_server(("127.0.0.1", 0)) as listener:
            raw = socket.create_connection(listener.getsockname(), timeout=60)
            with listener.accept()[0] as accepted:
                sender = subprocess.Popen([self.cluster.build / "tls-bench", str(MIB)], stdin=accepted, start_new_session=True)
        try:
            return self.download(WebSocket(secure(raw, self.context), "/")), cpu_ms(sender.pid)
        finally:
            sender.kill()
            sender.wait()

    def through_node(self, guest, port):
        connection = guest.connect()
        begin = guest.clocks()
        guest.samples["rate"].append(self.download(WebSocket(connection, f"/portForward/default/{guest.pod}?port={port}")))
        guest.note("forward", begin)

    def download(self, session):
        begin, total = time.monotonic(), 0
        while (message := session.message()) is not None:
            if message[0] == 0:
                total += len(message) - 1
        took = time.monotonic() - begin
        session.close()
        return self.rate(total - 2, took)

    def through_kubectl(self, port):
        local = free_ports(1)[0]
        client = subprocess.Popen(["kubectl", "port-forward", kubelet_suite.POD, f"{local}:{port}"], env=self.cluster.env,
                                  stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        try:
            client.stdout.readline()
            begin = time.monotonic()
            with socket.create_connection(("127.0.0.1", local), timeout=60) as connection:
                total = self.receive(connection)
            return self.rate(total, time.monotonic() - begin)
        finally:
            client.kill()
            client.wait()
            client.stdout.close()

    def test_forward(self):
        """A server in the guest sends so many bytes to each that connects."""
        port = 8100
        program = (f"import socket\ns = socket.create_server(('', {port}))\nb = bytes(1 << 20)\nwhile True:\n c, _ = s.accept()\n"
                   f" try:\n  for _ in range({MIB}): c.sendall(b)\n except OSError: pass\n c.close()")
        guests, alone = (self.before, self.after), []
        servers = [subprocess.Popen(["nsenter", "-t", str(guest.vm["pid"]), "-n", sys.executable, "-c", program]) for guest in guests]
        try:
            wait("the servers in the guests", 10, lambda: [
                socket.create_connection((guest.address, port), timeout=1).close() for guest in guests])
            for guest in in_turns(FORWARD_ROUNDS, (*guests, None)):
                if guest:
                    self.through_node(guest, port)
                else:
                    alone.append(self.through_mbedtls())
            rate, cpu = map(statistics.median, zip(*alone, strict=True))
            row(f"mbedTLS alone, {MIB} MiB from memory", rate, "MiB/s")
            row("  its CPU for a GiB", cpu * 1.024 / MIB, "s")
            self.compare("port-forward at the node", lambda guest: guest.median("rate"), "MiB/s")
            row("  of mbedTLS alone", self.after.median("rate") / rate, "ratio", least=0.8)
            self.compare("  vk-cocoon's CPU for a GiB", lambda guest: guest.median("forward CPU") * 1.024 / MIB, "s")
            # 0.8.0 encrypts with OpenSSL, whose share of its time is small.
            row("  without that of mbedTLS", (self.after.median("forward CPU") - cpu) / self.before.median("forward CPU"), "ratio",
                bar=REGRESSION)
            row("port-forward by kubectl through kube-apiserver", self.through_kubectl(port), "MiB/s")
        finally:
            for server in servers:
                server.kill()
                server.wait()

    # --- memory ---------------------------------------------------------------------------------------------------------
    def test_memory(self):
        def resident():
            return memory(self.node.vk.pid, "VmRSS") * 1024

        def open_all():
            return [self.after.exec(self.after.connect(), "guest", "sleep", "1000", more="&input=1") for _ in range(SESSIONS)]
        for session in open_all():  # what the allocator keeps is no session's
            session.close()
        time.sleep(3)
        before = resident()
        sessions = open_all()
        time.sleep(2)
        row("memory of an idle exec session (TLS, its fibers, its pipes)", (resident() - before) / SESSIONS, "KiB", bar=192)
        for session in sessions:
            session.close()


if __name__ == "__main__":
    enter_namespace()
    finish("bench_kubelet", kubelet_suite.run_suite(Bench))
