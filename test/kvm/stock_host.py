"""An emulated VM host of the network lab, on Debian 13's own kernel with all its modules and none of them loaded.

Its one link leads to the lab's router, which has no way out. Its programs get the arguments and accounts of the chart's pods,
and its guests are the network namespaces of cocoon-sim. A boot keeps nothing of the one before."""
import contextlib
import json
import shlex
import shutil
import socket
import subprocess

import host_root
from cases import PATIENCE
from cluster import wait
from kvm_host import INIT, KvmHost
from lab_machine import RESOLVER
from network_lab import ROUTER, get_router
from tunnel_lab import AGENTS, BRIDGE

TAP, DIRECTORY = "stock-host", "/home/host"
PROGRAMS, SIMULATED_CLI = ("vk-cocoon", "cocoon-host"), "/home/new/cocoon-sim"
# A container with hostNetwork reaches the API server and the registry at the addresses in its settings, here on loopback.
SET_UP = f"""mkdir -p /usr/lib/modules; busybox mount --bind /home/lib/modules /usr/lib/modules
mkdir /dev/pts; busybox mount -t devpts none /dev/pts
cp /usr/share/base-passwd/passwd.master /etc/passwd; cp /usr/share/base-passwd/group.master /etc/group
echo nameserver {RESOLVER} > /etc/resolv.conf; printf 'icmp 1\\ntcp 6\\nudp 17\\n' > /etc/protocols
ip link set lo up; ip link set eth0 up; /usr/bin/ip address add {{address}} peer {ROUTER} dev eth0; ip route add default via {ROUTER}
for port in {{ports}}; do busybox nc -ll -p $port -e busybox nc {ROUTER} $port > /dev/null 2>&1 & done
"""


def with_variables(variables, words):
    return shlex.join(["/usr/bin/env", *(f"{name}={value}" for name, value in variables.items()), *words])


class StockHost(KvmHost):
    init = INIT.replace("export PATH=", "export LD_LIBRARY_PATH=/home/lib PATH=")
    modules, clock = ("virtio_pci", "virtio_blk", "virtio_net"), ()  # certificates and tokens need the time outside
    more_packages = ("base-passwd", "ca-certificates", "curl", "haproxy", "kmod", "util-linux")
    more_devices = ("-snapshot", "-netdev", f"tap,id=uplink,ifname={TAP},script=no,downscript=no",
                    "-device", "virtio-net-pci,netdev=uplink,romfile=")

    def __init__(self, cluster, builds):
        """builds: folders with our programs, by the names that they get below /home. One is "new"."""
        self.cluster, self.number, home = cluster, 10, cluster.dir / "stock-host/home"
        for name, build in builds.items():
            (home / name).mkdir(parents=True)
            for program in PROGRAMS:
                shutil.copy(build / program, home / name)
        shutil.copy(cluster.build / "cocoon-sim", home / "new")
        self.add_libraries(home)
        shutil.copytree(cluster.files, home / "image", symlinks=True)
        shutil.copy(cluster.authority.roots, home / "roots.crt")
        modules, = (host_root.kernel() / "modules").iterdir()
        shutil.copytree(modules, home / "lib/modules" / modules.name)
        self.module_paths = {path.name.split(".")[0]: f"/usr/lib/modules/{path.relative_to(modules.parent)}".removesuffix(".ko.xz")
                             for path in modules.rglob("*.ko.xz")}
        subprocess.run(["depmod", "--basedir", home, "--config", "/dev/null", modules.name], check=True)
        super().__init__(home.parent, home)
        get_router().ip(f"tuntap add {TAP} mode tap", f"link set {TAP} up")
        self.ports = (cluster.api.port, int(cluster.registry_url.rsplit(":", 1)[1]))
        get_router().ip(f"address add {ROUTER}/32 dev {TAP}")
        for port in self.ports:
            with socket.create_server((ROUTER, port)) as listener:
                cluster.forward_port(listener.fileno(), port)

    @contextlib.contextmanager
    def fresh(self, programs="new", withheld=()):
        """Boots it as a new Node, without the files of the modules in `withheld`."""
        self.number += 1
        self.name, self.address, self.programs = f"node-{self.number}", f"10.77.0.{self.number}", f"/home/{programs}"
        self.agent_name = f"{self.name}-cocoon"
        get_router().ip(f"route add {self.address} dev {TAP}")
        with self.booted():
            self.run(SET_UP.format(address=self.address, ports=" ".join(map(str, self.ports))))
            self._rename(withheld, ".ko.xz", ".withheld")
            self.cluster.register(self.name, self.address, is_vm_host=True)
            yield self

    def restore(self, *modules):
        self._rename(modules, ".withheld", ".ko.xz")

    def _rename(self, modules, old, new):
        for name in modules:
            self.run(f"mv {self.module_paths[name]}{old} {self.module_paths[name]}{new}")

    def loaded_modules(self):
        return set(self.run("cut -d ' ' -f 1 /proc/modules").split())

    def write(self, path, text):
        self.run(f"printf %s {shlex.quote(text)} > {path}")

    def _command(self, words, account, node=None, **variables):
        kubeconfig = self.cluster.kubectl(f"--kubeconfig={self.cluster.kubeconfig_of(AGENTS, account, node)}",
                                          "config", "view", "--raw", "--flatten")
        self.write(f"/home/{account}.kubeconfig", kubeconfig)
        variables = {"KUBECONFIG": f"/home/{account}.kubeconfig", "OCI_REGISTRY": self.cluster.oci_registry, **variables}
        return with_variables(variables, words)

    def _start(self, name, command):
        self.run(f"/usr/bin/setsid {command} > /home/{name}.log 2>&1 &")

    def start_network(self):
        """As the DaemonSet cocoon-network."""
        words = [word.replace("$(NODE_NAME)", self.name) for word in self.cluster.container("daemonsets", AGENTS, "cocoon-network")["args"]]
        self.run(f"mkdir -p {DIRECTORY} $COCOON_ROOT_DIR/net")
        self._start("network", self._command([f"{self.programs}/cocoon-host", *words, f"--directory={DIRECTORY}"], "cocoon-host",
                                             PATH="/home/image/tools/net:/usr/bin"))

    def install(self):
        """As the container `install` of the agent's pod. Returns its log."""
        return self.run(f"mkdir -p {DIRECTORY}; {self.programs}/cocoon-host install --directory={DIRECTORY} --source=/home/image")

    def start_agent(self, **variables):
        conflist = json.loads(self.run(f"cat {DIRECTORY}/cni/cocoon-guests.conflist"))
        subnet = conflist["plugins"][0]["ipam"]["subnet"].rsplit(".", 1)[0]
        network = {"COCOON_SIM_BRIDGE": BRIDGE, "COCOON_SIM_SUBNET": subnet}
        root = self.run("echo $COCOON_ROOT_DIR")
        self._start("cocoon-net", with_variables(network, [SIMULATED_CLI, "net-daemon", "/home/net.sock"]))
        self._start("agent", self._command([f"{self.programs}/vk-cocoon"], "vk-cocoon", self.name, **{
            **self.cluster.agent_variables(), "VK_NODE_NAME": self.agent_name, "VK_NODE_IP": self.address, "VK_NODE_POOL": self.name,
            "VK_COCOON_BIN": SIMULATED_CLI, **network,
            "COCOON_CNI_CONF_DIR": f"{DIRECTORY}/cni", "VK_LEASES_PATH": f"{root}/net/leases.json",
            "VK_COCOON_NET_CONTROL_SOCKET": "/home/net.sock", "VK_STAGING_DIR": "/home/staging",
            "VK_COCOON_SNAPSHOT_DIR": f"{root}/snapshot/localfile", "VK_HIBERNATE_ON_SHUTDOWN": "false", "OCI_REGISTRY_OPEN": "true",
            "VK_NODE_CPU": "256", "VK_NODE_MEM": "1Ti", "VK_NODE_STORAGE": "10Ti", "SNAPSHOT_CACHE_FREE_PERCENT": "1",
            "COCOON_SIM_TICK_MS": "1000", "SSL_CERT_FILE": "/home/roots.crt", **variables}))
        wait(f"{self.agent_name} is Ready", 2 * PATIENCE, lambda: self.cluster.node_is_ready(self.agent_name), 0.5)

    def condition(self, kind):
        """(status, reason, message) of the agent's Node."""
        conditions = self.cluster.api.must("GET", f"/api/v1/nodes/{self.agent_name}")["status"]["conditions"]
        return next(((each["status"], each["reason"], each["message"]) for each in conditions if each["type"] == kind), (None, None, ""))

    def in_guest(self, pod, command):
        name = pod["metadata"]["annotations"]["vm.cocoonstack.io/name"]
        pid = next(vm["pid"] for vm in json.loads(self.run(f"{SIMULATED_CLI} vm list -o json")) if vm["config"]["name"] == name)
        return self.run(f"/usr/bin/nsenter --target {pid} --net {command}")

    def logs(self):
        return self.run("tail -v -n 15 /home/*.log $COCOON_ROOT_DIR/run/*/*/console.log || true")
