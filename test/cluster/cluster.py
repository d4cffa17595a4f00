"""A whole cluster on this machine for the demo and the integration tests.

Real etcd, kube-apiserver, controller-manager, scheduler and OCI registry; the two daemons under test; the VM host is
cocoon-sim. Everything lives in a network namespace of its own (enter_namespace), so that guests, bridge and servers never
meet the machine's own network. Processes are ended by pid, and only those that were started here.
"""
import contextlib
import itertools
import json
import os
import pathlib
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request

import rights

REPO = pathlib.Path(__file__).resolve().parents[2]
# Images with a kernel: a plain container image does not boot.
IMAGE = "ghcr.io/cocoonstack/cocoon/ubuntu:24.04"
TOOLBOX_IMAGE = "ghcr.io/cocoonstack/cocoon/ubuntu:22.04"


class Mismatch(Exception):
    """Something that was read back is not what it must be."""


class StateLost(Mismatch):
    """A guest has lost memory. No waiting makes up for that."""


def enter_namespace():
    """Runs this program again in a new network namespace. Two listening sockets of the outer namespace come along as
    the descriptors $CLUSTER_OUTER_FDS, so that a shell outside can reach API server and registry (Cluster.forward)."""
    if os.environ.get("CLUSTER_NAMESPACE"):
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        signal.signal(signal.SIGTERM, signal.default_int_handler)  # ends clean as Ctrl-C does
        return
    outer = [socket.create_server(("127.0.0.1", 0)) for _ in range(2)]
    for listener in outer:
        listener.set_inheritable(True)
    os.environ["CLUSTER_NAMESPACE"] = "1"
    os.environ["PATH"] += ":/usr/sbin:/sbin"  # Debian gives these only to root
    os.environ["CLUSTER_OUTER_FDS"] = " ".join(str(listener.fileno()) for listener in outer)
    flags = subprocess.run([REPO / "hack/preflight", "namespaces"], stdout=subprocess.PIPE, text=True, check=False)
    if flags.returncode:
        sys.exit(1)
    os.execvp("unshare", ["unshare", "--net", *flags.stdout.split(), sys.executable, *sys.argv])


def crowding():
    """How many threads want each of our processors now, from 1 to 6."""
    runnable = int(pathlib.Path("/proc/loadavg").read_text().split()[3].split("/")[0])
    return min(max(runnable / len(os.sched_getaffinity(0)), 1), 6)


def wait(what, seconds, probe, interval=0.1):
    """Repeats probe() until it gives something true and returns that; Mismatch with the last state after `seconds`.

    They are seconds of a machine with a processor to spare: time that the servers spend queueing for one is not theirs.
    That holds for the interval too, or the probes of many waiting cases would take the processor from what they wait for."""
    begun = counted = time.monotonic()
    spent = 0
    while True:
        last = None
        try:
            value = probe()
            if value:
                return value
            last = value
        except StateLost:
            raise
        except (Mismatch, subprocess.SubprocessError, OSError) as error:
            last = error
        now = time.monotonic()
        slowdown = crowding()
        spent, counted = spent + (now - counted) / slowdown, now
        if spent > seconds:
            raise Mismatch(f"{what}: not so within {now - begun:.0f} s (last: {last})")
        time.sleep(interval * max(slowdown / 2, 1))


# Above the daemons' default ports, and below those of the activator and of outgoing connections.
UNUSED_PORTS = random.SystemRandom().sample(range(13000, 20000), 7000)


def free_ports(count):
    """No port is returned twice, so it stays free until its server binds it, and while that restarts."""
    found = []
    while len(found) < count:
        port = UNUSED_PORTS.pop()
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port))
            found.append(port)
    return found


def as_documents(manifests):
    """Input for kubectl. For a List it would download the server's whole OpenAPI v2 schema, which a busy server
    cannot build within kubectl's timeout. Single objects are validated by the server."""
    return "\n".join(manifest if isinstance(manifest, str) else json.dumps(manifest) for manifest in manifests)


def http_get(url, timeout=30):
    with urllib.request.urlopen(url, timeout=timeout) as answer:
        return answer.read().decode()


def metrics_at(port, cluster=None):
    """A daemon's exposition, read as the administrator of its cluster: by default, of the one that started last."""
    token = ((cluster or Cluster.latest).dir / "kube/tokens.csv").read_text().split(",")[0]
    return http_get(urllib.request.Request(f"http://127.0.0.1:{port}/metrics", headers={"Authorization": f"Bearer {token}"}))


def log_observed(lines):
    if os.environ.get("CC_OBSERVED_LOG"):
        with open(os.environ["CC_OBSERVED_LOG"], "a", encoding="utf-8") as log:
            log.write("".join(line + "\n" for line in sorted(lines)))


def families(exposition):
    """family{label,names} of an exposition's gauges, and of what has counted something; the buckets' `le` is the format's."""
    found, family, kind = {}, None, None
    for line in exposition.splitlines():
        if line.startswith("# TYPE "):
            family, kind = line.split()[2:4]
        elif line and not line.startswith("#") and family not in found and (kind == "gauge" or not line.endswith(" 0")):
            labels = re.findall(r'([A-Za-z_]+)="(?:[^"\\]|\\.)*"', line)
            found[family] = ",".join(label for label in labels if label != "le")
    return {f"{name}{{{labels}}}" for name, labels in found.items()}


def signal_all(pids, number):
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


def pin_of(digest):
    """The tag under which the operator pins that snapshot."""
    return "hibernate-" + digest.removeprefix("sha256:")[:16]


class Daemon:
    """A program under test or a server: started in the background, log in a file, ended by pid."""

    def __init__(self, name, argv, env, log):
        self.name, self.argv, self.env, self.log = name, [str(a) for a in argv], env, log
        self.process, self.started = None, 0

    @property
    def pid(self):
        return self.process.pid if self.process else None

    def start(self):
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(self.argv, env=self.env, stdout=log, stderr=log,
                                            stdin=subprocess.DEVNULL, start_new_session=True)
        self.started = time.monotonic()
        return self

    @contextlib.contextmanager
    def held(self):
        """It stands still meanwhile, so that what would pass in a moment can be seen."""
        self.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def alive(self):
        return self.process is not None and self.process.poll() is None

    def kill(self, how=signal.SIGKILL):
        if self.alive():
            self.process.send_signal(how)
        if self.process:
            self.process.wait(timeout=60)

    def handles_sigterm(self):
        masks = re.findall(r"^Sig(?:Blk|Cgt):\s+(\w+)", pathlib.Path(f"/proc/{self.pid}/status").read_text(), re.M)
        return any(int(mask, 16) >> (signal.SIGTERM - 1) & 1 for mask in masks)

    def stop(self, seconds=35):
        """SIGTERM; returns the exit status. SIGKILL when that takes too long."""
        if not self.process:
            return None
        # The signal kills a program that has only just started, because it has no handler yet.
        while self.alive() and time.monotonic() < self.started + 5 and not self.handles_sigterm():
            time.sleep(0.01)
        if self.alive():
            self.process.terminate()
        try:
            return self.process.wait(timeout=seconds)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
            raise Mismatch(f"{self.name} did not stop within {seconds} s of SIGTERM; log: {self.log}")

    def log_tail(self, lines=15):
        try:
            return "\n".join(pathlib.Path(self.log).read_text(errors="replace").splitlines()[-lines:])
        except OSError as error:
            return str(error)


class Node:
    """One VM host with its vk-cocoon."""
    store, call_seconds = "sim", 60
    cli = "cocoon-sim"

    def __init__(self, cluster, number):
        self.cluster, self.number, self.name = cluster, number, f"cocoon-node-{number}"
        self.dir = cluster.dir / self.name
        self.root = self.dir / "cocoon"
        self.subnet = f"10.88.{number}"
        self.bridge = f"cocoon{number}"
        (self.root / "net").mkdir(parents=True)
        self.socket = self.dir / "net.sock"
        self.metrics_port, self.kubelet_port = free_ports(2)
        self.env = dict(cluster.env, COCOON_ROOT_DIR=str(self.root), COCOON_SIM_BRIDGE=self.bridge,
                        COCOON_SIM_SUBNET=self.subnet)
        sim = cluster.build / "cocoon-sim"
        vk_env = dict(
            self.env, KUBECONFIG=cluster.daemon_kubeconfig("vk-cocoon"), OCI_REGISTRY=cluster.registry_setting, VK_NODE_NAME=self.name,
            VK_ALLOWED_STATIC_IPS="0.0.0.0/0",
            VK_ALLOWED_IMAGE_URLS="https://images.example", VK_ALLOWED_IMAGE_REGISTRIES=cluster.oci_registry,
            VK_GUEST_NETWORK="Off",  # these nodes share one network namespace, and would replace each other's tables
            VK_GUEST_CIDRS="10.88.0.0/16",
            VK_HIBERNATE_ON_SHUTDOWN="false",  # or each agent would ask this machine's systemd, and doctor would warn
            VK_LATE_WRITE_SECONDS="0",  # each injected timeout would take a minute; the simulator tests that wait
            SNAPSHOT_CACHE_FREE_PERCENT="1",  # results must not depend on how full the test machine's disk is
            VK_NODE_IP=f"{self.subnet}.1", VK_COCOON_BIN=str(sim), VK_LEASES_PATH=str(self.root / "net/leases.json"),
            VK_COCOON_NET_CONTROL_SOCKET=str(self.socket), VK_STAGING_DIR=str(self.dir / "staging"),
            VK_COCOON_SNAPSHOT_DIR=str(self.root / "snapshot/localfile"), VK_KUBELET_PORT=str(self.kubelet_port),
            VK_METRICS_ADDR=f"127.0.0.1:{self.metrics_port}", VK_PEER_ADDR=f"{self.subnet}.1:12501", VK_NODE_CPU="256", VK_NODE_MEM="1Ti",
            VK_NODE_STORAGE="10Ti", VK_LOG_LEVEL=os.environ.get("VK_LOG_LEVEL", "info"))
        self.net = Daemon(f"cocoon-net-{number}", [sim, "net-daemon", self.socket], self.env, self.dir / "cocoon-net.log")
        self.vk = Daemon(f"vk-cocoon-{number}", [cluster.build / "vk-cocoon"], vk_env, self.dir / "vk-cocoon.log")

    def start(self):
        for command in (["link", "add", self.bridge, "type", "bridge"],
                        ["addr", "add", f"{self.subnet}.1/24", "dev", self.bridge], ["link", "set", self.bridge, "up"]):
            subprocess.run(["ip", *command], check=True)
        self.start_network()
        self.vk.start()
        return self

    def start_network(self):
        self.net.start()
        wait("cocoon-net's socket", 5, self.socket.exists)

    def cocoon(self, *words, check=True):
        """The host's CLI, as an operator on the node would call it."""
        done = subprocess.run([self.cluster.build / self.cli, *words], env=self.env, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, timeout=self.call_seconds)
        if check and done.returncode:
            raise Mismatch(f"cocoon {' '.join(words)}: {done.stderr.strip()}")
        return done.stdout

    def vms(self):
        """name -> record of every VM that the host knows."""
        return {vm["config"]["name"]: vm for vm in json.loads(self.cocoon("vm", "list", "-o", "json"))}

    def records(self, kind):
        """The stored records of "vms" or "snapshots", without a call of the CLI: no fault applies, and a VM whose process
        is dead is still `running`."""
        found = []
        for path in (self.root / self.store / kind).glob("*.json"):
            with contextlib.suppress(FileNotFoundError):  # removed meanwhile
                found.append(json.loads(path.read_text()))
        return found

    def calls(self, verb):
        """How often the CLI was called with this verb: "vm.hibernate"."""
        path = self.root / "sim/calls" / verb
        return path.stat().st_size if path.exists() else 0

    def processes(self):
        """Pids of the node agent and of all that it started, detached calls and guests included: they have this host's
        root folder in their environment. Without cocoon-net and the test's own calls."""
        found, mark = set(), f"\0COCOON_ROOT_DIR={self.root}\0".encode()
        for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
            with contextlib.suppress(OSError):  # it has ended, or is another user's
                if mark in b"\0" + pathlib.Path(f"/proc/{pid}/environ").read_bytes():
                    parent = int(pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[1])
                    if parent != os.getpid() or pid == self.vk.pid:
                        found.add(pid)
        return found

    def power_off(self):
        """The host goes down: agent, CLI calls and guests end, files stay. All are frozen first, so that none sees
        another one end."""
        self.vk.process.send_signal(signal.SIGSTOP)
        frozen = set()
        while more := self.processes() - frozen:
            signal_all(more, signal.SIGSTOP)
            frozen |= more
        signal_all(frozen, signal.SIGKILL)
        self.vk.kill()

        def are_gone():
            left = self.processes()  # one that was in the middle of an exec had no environment to be found by
            signal_all(left, signal.SIGKILL)
            return not left
        wait(f"the processes of {self.name} have ended", 20, are_gone, 0.01)

    def guest_pids(self):
        """The simulated guests of this host as the kernel knows them, whatever the records say."""
        found, start = [], f"cocoon-sim\0guest\0{self.root}/".encode()
        for pid in filter(str.isdigit, os.listdir("/proc")):
            try:
                if pathlib.Path(f"/proc/{pid}/cmdline").read_bytes().startswith(start):
                    found.append(int(pid))
            except OSError:
                pass  # it ended under our eyes
        return sorted(found)

    def counter(self, vm_name):
        return int(self.cocoon("vm", "exec", vm_name, "--", "counter"))

    def boot_id(self, vm_name):
        """Drawn when the guest's memory was made by a boot: it comes back with the memory, and with nothing else."""
        return self.cocoon("vm", "exec", vm_name, "--", "boot-id").strip()

    def snapshots(self):
        return {s["name"]: s for s in json.loads(self.cocoon("snapshot", "list", "-o", "json"))}

    def leases(self):
        try:
            return json.loads((self.root / "net/leases.json").read_text()) or []
        except FileNotFoundError:
            return []

    def faults(self, text):
        (self.root / "sim").mkdir(exist_ok=True)
        (self.root / "sim/faults").write_text(text)

    def stop_guests(self):
        """Ends the guests of this host, by the pids in its records."""
        for name in list(self.vms()):
            self.cocoon("vm", "rm", "--force", name, check=False)


def qemu_settings(root, bridge, subnet):
    """Writes the conflist of a host with cocoon-qemu, and returns its variables. The name server is the host."""
    folder = root / "cni/net.d"
    folder.mkdir(parents=True)
    (folder / "90-cocoon-bridge.conflist").write_text(json.dumps({"cniVersion": "1.0.0", "name": "cocoon-bridge", "plugins": [
        {"type": "bridge", "bridge": bridge, "isGateway": True, "ipam": {"type": "host-local", "subnet": f"{subnet}.0/24"}}]}))
    return {"COCOON_CNI_CONF_DIR": str(folder), "COCOON_DNS": f"{subnet}.1"}


class QemuNode(Node):
    """A host with cocoon-qemu, which boots plain images. Needs `make all boot-layer`. It has no faults or call counts."""
    cli, store, call_seconds = "cocoon-qemu", "qemu", 600

    def __init__(self, cluster, number):
        super().__init__(cluster, number)
        settings = qemu_settings(self.root, self.bridge, self.subnet)
        self.env.update(settings)
        self.vk.env.update(settings, VK_COCOON_BIN=str(cluster.build / self.cli), VK_DEFAULT_NETWORK="cocoon-bridge",
                           VK_BOOT_LAYER=str(cluster.build / "boot-layer.tar"))
        self.vk.env.setdefault("VK_REQUIRE_KVM", "false")

    def start_network(self):
        """Addresses are static, so there is no cocoon-net."""


class Cluster:
    registry_host = "127.0.0.1"
    election_flag = "--leader-elect=false"
    operator_flags = ()
    crds = REPO / "charts/cocoon/crds"

    def __init__(self, directory, variant="release", nodes=1):
        self.dir = pathlib.Path(directory)
        self.dir.mkdir(parents=True, exist_ok=True)
        self.build = REPO / "build" / variant
        self.env = dict(os.environ, KUBECACHEDIR=str(self.dir / "kubectl-cache"))  # kubectl tells clusters apart by port
        self.env["REQUIRE_GUEST_FIREWALL"] = "false"  # as the chart does for the mode Off, which most nodes here have
        self.env["OCI_REGISTRY_OPEN"] = "true"  # the registry needs no login
        self.env.setdefault("ASAN_OPTIONS", "detect_leaks=1:abort_on_error=0:exitcode=99")
        self.env.setdefault("UBSAN_OPTIONS", "print_stacktrace=1:halt_on_error=1")
        for proxy in ("http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY", "no_proxy", "NO_PROXY"):
            self.env.pop(proxy, None)
        self.kubeconfig = self.dir / "kube/kubeconfig"
        self.registry = self.operator = None
        self.nodes, self.node_count = [], nodes
        self.forwarders = []
        self.expected_refusals = []  # patterns for lines of rights.refusals(); any other fails stop()
        self.accounts_lock = threading.Lock()

    # --- start and stop ---------------------------------------------------------------------------------------------
    def new_node(self, number):
        return Node(self, number)

    @property
    def registry_setting(self):
        """For registry.url and OCI_REGISTRY. oci_registry is the same without a scheme, as images are named."""
        return self.oci_registry if self.oci_registry.startswith("127.0.0.1:") else f"http://{self.oci_registry}"

    def new_registry(self, name, address):
        config = self.dir / f"{name}.yml"
        config.write_text(
            f"version: 0.1\nlog: {{level: warn}}\nstorage:\n  filesystem: {{rootdirectory: {self.dir}/{name}}}\n"
            f"  delete: {{enabled: true}}\nhttp: {{addr: \"{address}\"}}\n")
        return Daemon(name, [shutil.which("docker-registry"), "serve", config],
                      {k: v for k, v in self.env.items() if not k.startswith("REGISTRY_")}, self.dir / f"{name}.log")

    def daemon_kubeconfig(self, daemon):
        """The path of one with the chart's roles for "cocoon-operator" or "vk-cocoon"."""
        with self.accounts_lock:
            if self.kubeconfig.exists() and not (self.dir / f"{daemon}.own.kubeconfig").exists():
                self.kubectl("create", "--validate=false", "-f", "-", input=rights.manifests(REPO))
                for name in rights.DAEMONS:
                    token = self.kubectl("-n", rights.NAMESPACE, "create", "token", name, "--duration=8760h").strip()
                    path = self.dir / f"{name}.own.kubeconfig"
                    path.touch(0o600)
                    path.write_text(re.sub(r'token: ".*?"', f'token: "{token}"', self.kubeconfig.read_text()))
        return str(self.dir / f"{daemon}.own.kubeconfig")

    def unexpected_refusals(self):
        return [f"the API server refused {request}" for request in rights.refusals(self.dir)
                if not any(re.search(pattern, request) for pattern in self.expected_refusals)]

    def before_uninstall(self):
        """No kubelet stops the daemons, so they outlive their roles. Refusals count only until then."""
        if problems := self.unexpected_refusals():
            raise Mismatch("; ".join(problems))
        self.expected_refusals.append(".")

    def start_servers(self):
        Cluster.latest = self
        flags = f"{rights.audit_flags(self.dir)} {self.env.get('KUBE_APISERVER_FLAGS', '')}"
        subprocess.run([REPO / "hack/kube", "start", self.dir / "kube"], check=True, env=dict(self.env, KUBE_APISERVER_FLAGS=flags))
        line = (self.dir / "kube/env").read_text().splitlines()[1]
        self.env["PATH"] = line.split("=", 1)[1].split(":$PATH")[0] + ":" + self.env["PATH"]
        self.env["KUBECONFIG"] = str(self.kubeconfig)
        port = free_ports(1)[0]
        self.registry_url, self.oci_registry = f"http://{self.registry_host}:{port}", f"{self.registry_host}:{port}/cocoon"
        self.registry = self.new_registry("registry", f"{self.registry_host}:{port}").start()
        wait("the registry", 10, lambda: http_get(self.registry_url + "/v2/") is not None)
        names = [line.split("/")[1] for line in self.kubectl("apply", "-o=name", "-f", str(self.crds)).split()]
        # kubectl wait gives up on an object that has no conditions yet, so ask it again.
        wait("the CRDs are established", 30, lambda: self.kubectl(
            "wait", "--for=condition=Established", "--timeout=10s", "-f", str(self.crds)))
        # kubectl's cache predates the CRDs. It looks again for an unknown resource, but not for an unknown category.
        wait("kubectl knows the CRDs", 30, lambda: set(self.kubectl("api-resources", "-o=name").split()).issuperset(names))

    def start_daemons(self):
        self.metrics_port, self.health_port = free_ports(2)
        env = dict(self.env, OCI_REGISTRY=self.registry_setting, LATE_WRITE_WAIT="1s",  # the simulator tests the full wait
                   OPERATOR_LOG_LEVEL=os.environ.get("OPERATOR_LOG_LEVEL", "info"))
        if env["KUBECONFIG"] == str(self.kubeconfig):
            env["KUBECONFIG"] = self.daemon_kubeconfig("cocoon-operator")
        self.operator = Daemon("cocoon-operator",
                               [self.build / "cocoon-operator", self.election_flag, *self.operator_flags,
                                f"--metrics-bind-address=127.0.0.1:{self.metrics_port}",
                                f"--health-probe-bind-address=127.0.0.1:{self.health_port}"],
                               env, self.dir / "cocoon-operator.log").start()
        for number in range(1, self.node_count + 1):
            self.nodes.append(self.new_node(number).start())
        wait("the operator's /readyz", 20, lambda: http_get(f"http://127.0.0.1:{self.health_port}/readyz"))
        for node in self.nodes:
            wait(f"node {node.name} Ready", 30, lambda node=node: self.node_is_ready(node.name))

    def add_node(self, **environment):
        # A node that is gone leaves its folder and its bridge.
        node = self.new_node(next(n for n in itertools.count(len(self.nodes) + 1) if not (self.dir / f"cocoon-node-{n}").exists()))
        node.vk.env.update(environment)
        node.name = node.vk.env["VK_NODE_NAME"]
        self.nodes.append(node)
        node.start()
        wait(f"node {node.name} Ready", 30, lambda: self.node_is_ready(node.name))
        return node

    def lose_node(self, node):
        """Its host goes down for good. The Node object stays."""
        node.power_off()
        node.net.kill()
        self.nodes.remove(node)

    def forward_port(self, outer, inner_port):
        """Returns the port outside of the namespace."""
        self.forwarders.append(subprocess.Popen(
            [sys.executable, REPO / "test/cluster/forward.py", str(outer), str(inner_port)], pass_fds=[outer],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True))
        with socket.socket(fileno=os.dup(outer)) as listener:
            return listener.getsockname()[1]

    def forward(self):
        """Makes API server and registry reachable on loopback outside of the namespace; returns the variables for that."""
        for_api, for_registry = map(int, os.environ["CLUSTER_OUTER_FDS"].split())
        inner_port = int((self.dir / "kube/apiserver.port").read_text())
        outer_port = self.forward_port(for_api, inner_port)
        outside = self.dir / "kubeconfig"
        outside.write_text(self.kubeconfig.read_text().replace(f"127.0.0.1:{inner_port}", f"127.0.0.1:{outer_port}"))
        outside.chmod(0o600)
        registry_port = self.forward_port(for_registry, self.registry_url.rsplit(":", 1)[1])
        return {"KUBECONFIG": str(outside), "OCI_REGISTRY": f"127.0.0.1:{registry_port}/cocoon", "OCI_REGISTRY_OPEN": "true"}

    def pids(self):
        daemons = [self.operator, self.registry] + [d for n in self.nodes for d in (n.vk, n.net)]
        pids = [d.pid for d in daemons if d and d.pid]
        pids += [int(p.read_text()) for p in (self.dir / "kube").glob("*.pid")]
        pids += [vm["pid"] for n in self.nodes for vm in n.vms().values() if vm["state"] == "running"]
        return pids + [forwarder.pid for forwarder in self.forwarders]

    def metrics(self, daemon):
        """The exposition of the operator (None) or of a node."""
        return metrics_at((daemon or self).metrics_port, self)

    def observe(self):
        """What docs/reference/observability.md is held to (hack/check-observability): lines "event <daemon> <type> <reason>" and
        "metric <daemon> <family>{<label names>}" for all that the daemons show by now. Best effort: one may be dead."""
        lines = set()
        for name, daemon in [("operator", None)] + [("node", node) for node in self.nodes]:
            try:
                lines |= {f"metric {name} {family}" for family in families(self.metrics(daemon))}
            except OSError:
                continue
        try:
            for event in self.get("events", "-A")["items"]:
                component = event.get("source", {}).get("component", "")
                name = {"cocoon-operator": "operator", "vk-cocoon": "node"}.get(component)
                if name or component.endswith("/pod-controller"):
                    lines.add(f"event {name or 'node'} {event['type']} {event['reason']}")
        except Mismatch:
            pass
        log_observed(lines)
        return lines

    def stop_daemons(self):
        """Ends the operator, the nodes and their guests. Returns {daemon: exit status}, and a list of problems."""
        statuses, problems = {}, []
        if self.operator:
            self.observe()
        for daemon in [self.operator] + [n.vk for n in self.nodes]:
            try:
                if daemon:
                    statuses[daemon.name] = daemon.stop()
            except Mismatch as problem:
                problems.append(str(problem))
        for node in self.nodes:
            try:
                node.stop_guests()
            except Exception as problem:  # the rest must still be ended
                problems.append(str(problem))
            node.net.kill()
        return statuses, problems

    def stop(self, remove=True):
        """Ends everything. Returns {daemon: exit status} of the two programs under test."""
        statuses, problems = self.stop_daemons()
        if self.registry:
            self.registry.kill()
        for forwarder in self.forwarders:
            forwarder.kill()
            forwarder.wait()
        subprocess.run([REPO / "hack/kube", "stop", self.dir / "kube"], check=False, env=self.env)
        problems += self.unexpected_refusals()
        if remove:
            shutil.rmtree(self.dir, ignore_errors=True)
        if problems:
            raise Mismatch("; ".join(problems))
        return statuses

    # --- reading ----------------------------------------------------------------------------------------------------
    def kubectl(self, *words, input=None):
        done = subprocess.run(["kubectl", *words], env=self.env, input=input, text=True, stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE, timeout=300)
        if done.returncode:
            raise Mismatch(f"kubectl {' '.join(words)}: {done.stderr.strip()}")
        return done.stdout

    def get(self, *words):
        return json.loads(self.kubectl("get", *words, "-o", "json"))

    def apply(self, *manifests):
        self.kubectl("apply", "-f", "-", input=as_documents(manifests))

    def patch(self, kind, name, patch, namespace="default"):
        self.kubectl("-n", namespace, "patch", kind, name, "--type=merge", "-p", json.dumps(patch))

    def node_is_ready(self, name):
        return any(c["type"] == "Ready" and c["status"] == "True" for c in self.get("node", name)["status"]["conditions"])

    def cocoonset(self, name, namespace="default"):
        return self.get("cocoonset", name, "-n", namespace)

    def pods(self, namespace="default"):
        return {p["metadata"]["name"]: p for p in self.get("pods", "-n", namespace)["items"]}

    def tags(self):
        """repository -> tags of everything in the registry under our base that still has a manifest."""
        base = self.oci_registry.split("/", 1)[1] + "/"
        found = {}
        for repository in json.loads(http_get(self.registry_url + "/v2/_catalog?n=1000"))["repositories"]:
            if repository.endswith("/cocoon-image-owners"):  # has a tag for every namespace
                continue
            try:
                listed = json.loads(http_get(f"{self.registry_url}/v2/{repository}/tags/list"))["tags"] or []
            except urllib.error.HTTPError as error:
                if error.code != 404:
                    raise
                listed = []
            if listed := [tag for tag in listed if not self.is_dangling(repository, tag)]:
                found[repository.removeprefix(base)] = sorted(listed)
        return found

    def is_dangling(self, repository, tag):
        """Distribution goes on listing a deleted tag if the deletion has met a half-written tag of its repository.
        Its files are read, because a request for each tag would show in the access log that tests count."""
        manifests = self.dir / "registry/docker/registry/v2/repositories" / repository / "_manifests"
        try:
            digest = (manifests / "tags" / tag / "current/link").read_text()
        except FileNotFoundError:
            return False
        return bool(digest) and not (manifests / "revisions" / digest.replace(":", "/") / "link").exists()

    def manifest(self, repository, tag):
        url = f"{self.registry_url}/v2/{self.oci_registry.split('/', 1)[1]}/{repository}/manifests/{tag}"
        request = urllib.request.Request(url, headers={"Accept": "application/vnd.oci.image.manifest.v1+json"})
        with urllib.request.urlopen(request, timeout=30) as answer:
            return json.loads(answer.read()), answer.headers.get("Docker-Content-Digest")

    def logs_tail(self):
        daemons = [self.operator] + [n.vk for n in self.nodes]
        return "\n".join(f"--- {d.name} ({d.log})\n{d.log_tail()}" for d in daemons if d)


class QemuCluster(Cluster):
    """Its guests are real VMs. Push their images below `oci_registry`."""

    def new_node(self, number):
        return QemuNode(self, number)
