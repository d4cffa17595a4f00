"""The machine that `make up` runs on: network, mount and PID namespaces with a /run of their own. The test's own network
namespace stands in for all that is outside it. Run as a program, this file is the machine's process 1."""
import contextlib
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cluster import REPO, Mismatch  # noqa: E402
from lab_dns import DnsServer  # noqa: E402
from lab_https import Authority  # noqa: E402

ROUTER, ADDRESS, PUBLIC_ADDRESS, STUB_RESOLVER = "192.168.50.1", "192.168.50.2", "198.51.100.2", "127.0.0.53"
INTERNET, PRIVATE = "203.0.113.10", [ROUTER, "10.1.2.3", "172.20.0.9", "100.64.0.9", "169.254.7.7"]
NAME, PORT = "www.example.test", 8080
SITES = ["example.com", "example.org"]  # as in docs/security.md
OWNER, STRANGER = 54321, 54322


def outside(script):
    subprocess.run(["sh", "-ec", script], check=True)


def serve(resolver):
    DnsServer(resolver, {name: [INTERNET] for name in (NAME, *SITES)})
    return socket.create_server(("", PORT), backlog=1024)


def create_outside():
    outside("ip link set lo up\n" + "".join(f"ip address add {address}/32 dev lo\n" for address in (INTERNET, *PRIVATE)))
    return serve(ROUTER)


class Machine:
    def __init__(self, folder, build):
        self.folder, self.data, self.build = folder, folder / "data", REPO / build
        self.env = {name: os.environ[name] for name in ("PATH", "HOME", "XDG_CACHE_HOME", "VARIANT", "KUBE_VERSION", "KUBEBUILDER_ASSETS")
                    if name in os.environ} | {"COCOON_DATA": str(self.data), "SUDO_UID": str(OWNER)}
        self.authority = Authority(folder / "authority")
        self.env["SSL_CERT_FILE"] = str(self.authority.roots)
        self.holder = self.init = None
        self.enter = []  # words before nsenter
        self.cleanup = contextlib.ExitStack()  # closed after the last power_off()

    def boot(self, resolver=STUB_RESOLVER):
        self.holder = subprocess.Popen(["setpriv", "--pdeathsig=KILL", "unshare", "--net", "--mount", "--pid", "--uts",
                                        "--ipc", "--kill-child", "--mount-proc", sys.executable, __file__],
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True)
        if not self.holder.stdout.readline():
            raise Mismatch("create the machine's namespaces")
        self.init = int(subprocess.check_output(["ps", "-o", "pid=", "--ppid", str(self.holder.pid)]))
        outside(f"""ip link add wire type veth peer name eth0 netns {self.init}
                    ip address add {ROUTER}/24 dev wire; ip link set wire up""")
        self.run(f"""mount -t tmpfs -o mode=755 run /run; mount -t sysfs sys /sys
                     mount -t tmpfs -o mode=755 programs /usr/local/sbin
                     echo nameserver {resolver} > /run/resolver
                     file=$(readlink -m /etc/resolv.conf)
                     [[ $file != /run/* ]] || install -D /dev/null "$file"
                     mount --bind /run/resolver "$file"
                     echo 0 > /proc/sys/net/ipv4/ip_forward
                     ip address add {ADDRESS}/24 dev eth0; ip address add {PUBLIC_ADDRESS}/32 dev eth0; ip link set eth0 up
                     ip route add default via {ROUTER}; ip route add 10.213.0.0/23 via {ROUTER}""")

    def power_off(self):
        """The kernel kills every process of a PID namespace whose process 1 ends."""
        if self.holder:
            outside("ip link delete wire 2> /dev/null || true")
            if self.enter and self.holder.poll() is None:
                os.kill(self.init, signal.SIGKILL)
            self.holder.communicate()
            self.holder, self.enter = None, []

    def replace_init(self, words, cgroup):
        """Process 1 runs that command instead. Later commands start in the folder `cgroup`, which it must create."""
        self.holder.stdin.write(json.dumps(words).encode() + b"\n")
        self.holder.stdin.flush()
        self.enter = ["sh", "-ec", 'echo $$ > "$0/cgroup.procs"; exec "$@"', cgroup]

    def start(self, script):
        return subprocess.Popen([*self.enter, "nsenter", f"--target={self.init}", "--net", "--mount", "--pid",
                                 "--uts", "--ipc", "--cgroup", "env", "-C", REPO, "--default-signal=INT",
                                 "bash", "-ec", script], env=self.env, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, text=True, start_new_session=True)

    def run(self, script, stdin="", fails=False):
        process = self.start(script)
        output = process.communicate(stdin, timeout=2400)[0]
        if bool(process.returncode) != fails:
            raise Mismatch(f"{script}: exit {process.returncode}:\n{output}")
        return output.strip()

    def shell(self, script, **options):
        """With the variables of `make env`."""
        return self.run(f'eval "$(PYTHONPATH=packaging {sys.executable} -B -m local env)"; export KUBECACHEDIR=/run/kubectl\n{script}', **options)

    def get(self, words):
        return json.loads(self.shell(f"kubectl get {words} -o json"))

    def state(self):
        return json.loads((self.data / "cocoon-local.json").read_text())

    def network(self):
        return self.run("ls /sys/class/net; ip -4 route show table all; nft --stateless list ruleset 2> /dev/null; ss -Hltun | awk '{print $5}' | sort;"
                        "grep -r . /proc/sys/net/ipv4/conf").splitlines()

    def processes(self):
        """Pids by command line, of all that belongs to the installation."""
        rows = (line.split(None, 1) for line in self.run("ps -ww -eo pid=,args=").splitlines())
        return {words: int(pid) for pid, words in rows if str(self.data) in words or "qemu-system" in words}

    def servers(self):
        # The collector stands for the registry, whose pid changes with each collection.
        prefix = f"{self.data}/bin/"
        names = {"docker-registry" if "local.collector" in words else words.split()[0].removeprefix(prefix):
                 pid for words, pid in self.processes().items() if "docker-registry serve" not in words}
        return {name: pid for name, pid in names.items() if (self.data / f"logs/{name}.log").exists()}


if __name__ == "__main__" and os.getpid() == 1:
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # reaps orphans
    with serve(STUB_RESOLVER):
        print("ready", flush=True)
        successor = json.loads(sys.stdin.readline() or "[]")
    if successor:
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        os.execvp(successor[0], successor)
