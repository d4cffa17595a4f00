#!/usr/bin/env python3
"""The scripts that meet a new machine first: hack/python, hack/preflight on described systems, and the downloads of hack/kube from a
server on loopback. Also hack/debian_packages.py, with a stand-in for mmdebstrap, and the times and settings that `make up` reads. They need no cluster. Arguments are those of unittest.

`make first-machine` tests hack/deps, with the real apt."""
import functools
import gzip
import hashlib
import http.server
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from case_runner import run_unittests  # noqa: E402
from cluster import REPO  # noqa: E402
from oci_layout import entry, tar_of  # noqa: E402

JAMMY = 'PRETTY_NAME="Ubuntu 22.04.5 LTS"\nID=ubuntu\nVERSION_ID="22.04"\n'
CONFIG = "".join(f"CONFIG_{name}=y\n" for name in """TUN BRIDGE BRIDGE_NETFILTER NF_CT_NETLINK NF_TABLES NF_TABLES_INET
                 NF_TABLES_BRIDGE NFT_CT NFT_FIB_INET NFT_NAT NFT_MASQ NFT_REDIR NFT_REJECT_INET
                 NF_CONNTRACK_LABELS NFT_LIMIT NETFILTER_NETLINK_QUEUE NFT_QUEUE""".split())


class Scratch(unittest.TestCase):
    """The PATH has only these tools, and the stand-ins of a test."""
    TOOLS = """bash sed tr sort grep gzip awk cat tail dirname basename mkdir mktemp rm mv chmod flock sha256sum tar
               date nproc tee sleep wc env"""

    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="cocoon-tooling-")))
        self.env = {"PATH": f"{self.root}/bin", "HOME": str(self.root), "TMPDIR": str(self.root)}
        self.uname()
        for name in self.TOOLS.split():
            (self.root / "bin" / name).symlink_to(shutil.which(name))

    def write(self, name, content=""):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        path.write_bytes(content if isinstance(content, bytes) else content.encode())
        return path

    def program(self, name, script=""):
        self.write(name, f"#!/bin/sh\n{script}\n").chmod(0o755)

    def uname(self, machine="x86_64", release="6.8.0"):
        self.program("bin/uname",
                     f"case $1 in -r) echo {release};; -m) echo {machine};; *) echo Linux {machine};; esac")

    def call(self, words, status, *parts):
        done = subprocess.run(words, env=self.env, cwd=self.root, capture_output=True, text=True, timeout=300)
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        for part in parts:
            self.assertIn(part, done.stdout + done.stderr)
        return done


class ProjectPython(Scratch):
    TOOLS = Scratch.TOOLS + " find ln"
    REAL, VERSION = os.path.realpath(sys.executable), (REPO / ".python-version").read_text().strip()

    def find(self, status, *parts):
        return self.call([REPO / "hack/python"], status, *parts).stdout.strip()

    def test_the_path_or_the_machine_has_it(self):
        self.program("bin/python3", "exit 1")
        self.find(1, f"Python {self.VERSION} is missing", "install uv")
        self.env["COCOON_MACHINE_PYTHON"] = self.REAL
        self.assertEqual(self.find(0), self.REAL)
        self.env["COCOON_MACHINE_PYTHON"] = "/nonexistent"
        (self.root / f"bin/python{self.VERSION}").symlink_to(self.REAL)
        self.assertEqual(self.find(0), self.REAL)

    def test_it_is_fetched_once(self):
        for name, folder in (("uv", "$6/cpython"), ("conda", "$5")):
            self.env["XDG_CACHE_HOME"] = f"{self.root}/{name}"
            self.program(f"bin/{name}", "exit 1")
            self.find(1, f"{name} cannot fetch")
            self.program(f"bin/{name}", f"mkdir -p {folder}/bin; ln -s {self.REAL} {folder}/bin/python{self.VERSION}")
            self.assertEqual(self.find(0, "fetching"), self.REAL)
            self.program(f"bin/{name}", "exit 1")
            self.assertEqual(self.find(0), self.REAL)


class Preflight(Scratch):
    def setUp(self):
        super().setUp()
        self.env["COCOON_DATA"] = "~/data/new"
        self.write("etc/os-release", 'ID=debian\nVERSION_ID="13"\n')
        self.write("boot/config-6.8.0", CONFIG)
        self.write("proc/meminfo", "MemTotal: 1990000 kB\n")
        self.write("dev/net/tun")
        self.program("bin/id", "echo 1000")
        self.program("bin/sudo", "exit 1")
        self.program("bin/df", "echo 9000 /")
        self.program("bin/gcc")
        self.program("bin/python3", "echo /opt/bin/python3")

    def check(self, status, *parts, purpose="up"):
        return self.call([REPO / "hack/preflight", purpose, self.root], status, *parts).stderr

    def test_releases(self):
        for release in ("ID=debian\nVERSION_ID=12", "ID=debian\nVERSION_ID=13", "ID=ubuntu\nVERSION_ID=24.04"):
            self.write("etc/os-release", release)
            self.assertEqual(self.check(0), "")
        for release in (JAMMY, "ID=debian\nVERSION_ID=11", "ID=linuxmint\nVERSION_ID=21\nUBUNTU_CODENAME=jammy"):
            self.write("etc/os-release", release)
            self.check(1, "too old", "Debian 13 root")
            self.assertEqual(self.check(0, purpose="up-in-root"), "")
        for release in ("ID=fedora\nVERSION_ID=42", "ID=ubuntu\nVERSION_ID=26.04", "ID=debian", ""):
            self.write("etc/os-release", release)
            self.check(0, "continuing")

    def test_compiler(self):
        self.program("bin/gcc", '[ "$1" = -dumpversion ] && echo 12')
        for purpose in ("up", "check"):
            self.check(1, "gcc 12 is too old for C23", "GCC 16", purpose=purpose)
        self.check(0, purpose="up-in-root")
        (self.root / "bin/gcc").unlink()
        self.check(0)
        self.write("etc/os-release", "ID=debian\nVERSION_ID=12")
        self.check(1, "gcc is missing", "GCC 16")
        self.program("bin/gcc-16")
        self.env["CC"] = "gcc-16 -m64"
        self.check(0)

    def test_python(self):
        self.program("bin/python3", "echo /usr/bin/python3")
        self.check(0)
        self.check(1, "outside /usr", purpose="up-in-root")
        self.program("bin/python3", '[ "$1" = -V ] && echo Python 3.11.2')
        for purpose in ("up", "check"):
            self.check(1, "is missing, and python3 is 3.11.2", "install uv", purpose=purpose)
        self.program("bin/uv", "exit 1")
        self.check(0, purpose="up-in-root")

    def test_architecture(self):
        self.uname(machine="aarch64")
        self.check(1, "aarch64", "x86-64")

    def test_kernel_options(self):
        wsl = re.sub(r"(CONFIG_(NFT_FIB_INET|NF_TABLES_BRIDGE))=y", r"# \1 is not set", CONFIG)
        self.write("proc/config.gz", gzip.compress(wsl.encode()))
        self.check(1, "lacks CONFIG_NF_TABLES_BRIDGE CONFIG_NFT_FIB_INET,", "WSL2")

    def test_kernel_queue_or_its_iptables_target(self):
        without = CONFIG.replace("CONFIG_NFT_QUEUE=y\n", "")
        self.write("boot/config-6.8.0", without)
        self.check(1, "lacks CONFIG_NFT_QUEUE,")
        self.write("boot/config-6.8.0", f"{without}CONFIG_NETFILTER_XT_TARGET_NFQUEUE=y\n")
        self.check(1, "lacks CONFIG_NFT_COMPAT,")
        self.write("boot/config-6.8.0", f"{without}CONFIG_NETFILTER_XT_TARGET_NFQUEUE=y\nCONFIG_NFT_COMPAT=y\n")
        self.check(0)

    def test_kernel_modules(self):
        self.write("boot/config-6.8.0", re.sub(r"(NFT_FIB_INET|NF_TABLES_BRIDGE|TUN)=y", r"\1=m", CONFIG))
        self.check(0)
        self.write("lib/modules/6.8.0/modules.dep", "kernel/drivers/net/tun.ko.zst:\n")
        self.check(1, "not installed: nft_fib_inet.")
        self.write("sys/module/nft_fib_inet/refcnt")
        self.check(0)

    def test_older_kernel_without_a_configuration(self):
        self.uname(release="5.10.0-custom")
        self.check(1, "5.18 or later")
        self.env["HOST_RUNTIME"] = "cli"
        self.check(0)
        self.check(1, "5.18 or later", purpose="up-in-root")

    def test_wsl(self):
        self.uname(release="6.18.20.1-microsoft-standard-WSL2")
        self.check(0, "instanceIdleTimeout=-1")

    def test_memory_of_a_container(self):
        self.write("sys/fs/cgroup/memory.max", "max\n")
        self.check(0)
        self.write("sys/fs/cgroup/memory.max", f"{1 << 30}\n")
        self.check(1, "1024 MiB of memory")

    def test_folders_of_one_file_system_add_up(self):
        self.program("bin/df", "echo 4000 /")
        self.check(1, "4000 MiB free, and needs 6912 MiB")
        self.check(1, "needs 7424 MiB", "/var/lib/cocoon-root", purpose="up-in-root")
        (self.root / "data").mkdir()
        self.program("bin/df", 'case "$*" in */data) echo 4000 /data;; *) echo 4000 /;; esac')
        self.check(0)

    def test_only_a_new_installation_is_refused(self):
        self.uname(release="5.4.0")
        self.write("proc/meminfo", "MemTotal: 524288 kB\n")
        self.program("bin/df", "echo 0 /")
        (self.root / "dev/net/tun").unlink()
        (self.root / "bin/sudo").unlink()
        self.check(1, "5.18 or later", "512 MiB of memory", "0 MiB free", "modprobe tun", "Install sudo")
        self.write("data/new/cocoon-local.json")
        self.assertNotIn("MiB", self.check(0, "warning: /dev/net/tun"))

    def test_what_tests_need(self):
        self.program("bin/unshare", "echo Operation not permitted >&2; exit 1")
        self.write("proc/sys/kernel/apparmor_restrict_unprivileged_userns", "1\n")
        self.check(1, "not permitted", "unprivileged_userns=0", "modprobe br_netfilter", purpose="firewall")
        self.check(1, "need root", purpose="vms")
        self.check(0, purpose="check")
        self.env["PYTHONPATH"] = str(REPO / "test/cluster")
        self.call([sys.executable, "-Bc", "import cluster; cluster.enter_namespace()"], 1, "local.md")
        self.program("bin/unshare")
        (self.root / "proc/sys/net/bridge").mkdir(parents=True)
        self.check(0, purpose="firewall")

    def test_capabilities_of_a_container(self):
        default, net_admin, sys_admin = 0xa80425fb, 1 << 12, 1 << 21
        self.program("bin/unshare")
        for user in (1000, 0):
            self.program("bin/id", f"echo {user}")
            self.write("proc/self/status", f"CapBnd:\t{default:016x}\n")
            self.check(1, "lacks CAP_NET_ADMIN CAP_SYS_ADMIN here", "--privileged")
            self.check(0, "-rn", purpose="namespaces")
        self.write("proc/self/status", f"CapBnd:\t{default | net_admin:016x}\n")
        self.check(1, "lacks CAP_SYS_ADMIN here")
        self.env["IMAGE"] = "app:dev"
        self.check(1, "lacks CAP_SYS_ADMIN here")
        self.write("proc/self/status", f"CapBnd:\t{default | net_admin | sys_admin:016x}\n")
        self.check(0, "-n", purpose="namespaces")
        self.program("bin/findmnt", "echo ro,nosuid")
        self.check(1, "/proc/sys is read-only")

    def test_sudo_that_cannot_work(self):
        self.write("proc/self/status", "NoNewPrivs:\t1\n")
        self.check(1, "no_new_privs")

    def test_tools_of_a_distribution_without_apt(self):
        for name in "gcc make pkg-config git ip nft python3 curl openssl etcd docker-registry mmdebstrap".split():
            self.program(f"bin/{name}")
        self.call([REPO / "hack/deps", "up"], 1, "yourself: skopeo\n")
        self.program("bin/skopeo")
        self.call([REPO / "hack/deps", "up"], 0)


class Mirror(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        self.server.paths.append(self.path)


class Downloads(Scratch):
    TOOLS = Scratch.TOOLS + " curl"
    PROGRAMS = ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl"]
    KUBE, FOLDER = REPO / "hack/kube", "v1.30.1/bin/linux/amd64"

    def setUp(self):
        super().setUp()
        self.server = self.enterContext(
            http.server.HTTPServer(("127.0.0.1", 0), functools.partial(Mirror, directory=self.root)))
        self.server.paths = []
        threading.Thread(target=self.server.serve_forever, args=(0.01,)).start()
        self.addCleanup(self.server.shutdown)
        url = f"http://127.0.0.1:{self.server.server_port}"
        self.env |= {"KUBE_RELEASES_URL": url, "HELM_RELEASES_URL": url, "KUBE_VERSION": "1.30.1"}
        self.program("bin/go", '[ "$1" = version ] && echo go1.27.0')  # it fails to compile
        for name in self.PROGRAMS:
            content = self.write(f"{self.FOLDER}/{name}", f"#!/bin/sh\necho {name}\n").read_bytes()
            self.write(f"{self.FOLDER}/{name}.sha256", hashlib.sha256(content).hexdigest())
        self.helm = f"helm-v{re.search('prebuilt_helm=([0-9.]+)', self.KUBE.read_text())[1]}-linux-amd64.tar.gz"
        self.publish_helm("linux-amd64/helm")

    def publish_helm(self, member):
        content = self.write(self.helm, gzip.compress(tar_of([entry(member, b"#!/bin/sh\necho helm\n")]))).read_bytes()
        self.write(f"{self.helm}.sha256sum", f"{hashlib.sha256(content).hexdigest()}  {self.helm}\n")

    def cached(self):
        return sorted(path.name for path in self.root.glob(".cache/cocoon-dev/*/bin/*"))

    def test_downloads_once(self):
        for _ in range(2):
            folder = self.call([self.KUBE, "build"], 0).stdout.strip()
            for name in self.PROGRAMS:
                self.call([f"{folder}/{name}"], 0, name)
            self.call([self.call([self.KUBE, "helm"], 0).stdout.strip()], 0, "helm")
            self.assertEqual(len(self.server.paths), 10)

    def test_follows_a_failing_conda(self):
        self.program("bin/conda", "exit 1")
        self.call([self.KUBE, "build"], 0)
        self.assertEqual(self.cached(), self.PROGRAMS)

    def test_wrong_content_is_discarded(self):
        self.write(f"{self.FOLDER}/kubectl", "truncated")
        self.write(self.helm, "truncated")
        self.call([self.KUBE, "build"], 1, "discarding", "from source")
        self.call([self.KUBE, "helm"], 1, "discarding", "from source")
        self.publish_helm("another/name")
        self.call([self.KUBE, "helm"], 1, "from source")
        self.assertEqual(self.cached(), self.PROGRAMS[:3])

    def test_needs_a_checksum(self):
        checksum = self.write(f"{self.FOLDER}/kube-apiserver.sha256")
        self.call([self.KUBE, "build"], 1, "discarding", "from source")
        checksum.unlink()
        self.call([self.KUBE, "build"], 1, "404", "from source")
        self.assertEqual(self.cached(), [])

    def test_needs_https_except_for_127_0_0_1(self):
        self.env["KUBE_RELEASES_URL"] = f"http://localhost:{self.server.server_port}"
        self.call([self.KUBE, "build"], 1, "cannot download")
        self.assertEqual(self.server.paths, [])


class DebianPackages(Scratch):
    TOOLS = "bash cp"

    def publish(self, version):
        files = {"usr/bin/tool": version, "etc/os-release": "", "etc/debian_version": ""}
        files["control/tool/md5sums"] = "".join(f"0  {name}\n" for name in files)
        files["control/tool/control"] = f"Package: tool\nSource: tools ({version})\nVersion: {version}+b1\nBuilt-Using: zlib (= 1:3)\n"
        for name, content in (files | {"usr/share/doc/tool/copyright": "licence", "usr/share/common-licenses/GPL": ""}).items():
            self.write(f"debian/{name}", content)
        self.program("bin/mmdebstrap", f"""for target; do :; done; echo "Inst tool ({version}+b1 trixie-security)"
                     [ "$target" = /dev/null ] || cp -r {self.root}/debian "$target" """)

    def build(self):
        """Returns the folder and the messages. The next call is as if much later."""
        self.write("recipe.py", "import debian_packages\n"
                   "print(debian_packages.cached('tool', ['tool'], lambda files: (files.copy('usr/bin/tool'), files.write_records())))")
        done = subprocess.run([sys.executable, "-B", self.root / "recipe.py"], env=self.env | {"PYTHONPATH": REPO / "hack"},
                              capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        os.utime(done.stdout.strip(), (0, 0))
        return pathlib.Path(done.stdout.strip()), done.stderr

    def test_a_rebuild_takes_up_an_update(self):
        for version in ("1", "2"):
            self.publish(version)
            folder, _ = self.build()
            self.assertEqual((folder / "usr/bin/tool").read_text(), version)
            self.assertEqual((folder / "usr/share/doc/SOURCES").read_text().splitlines()[1:], [f"tools={version}", "zlib=1:3"])
            self.assertIn(f"Version: {version}+b1", (folder / "var/lib/dpkg/status.d/tool").read_text())
            self.assertEqual((folder / "usr/share/doc/tool/copyright").read_text(), "licence")
        self.assertEqual(self.build(), (folder, ""))

    def test_warns_without_a_network(self):
        self.publish("1")
        first, _ = self.build()
        self.program("bin/mmdebstrap", "exit 1")
        second, messages = self.build()
        self.assertEqual(second, first)
        self.assertIn("lacks the security updates since", messages)


class Requests(unittest.TestCase):
    def test_make_up_repeats_a_throttled_request(self):
        statuses = [200, 429]

        class Server(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response_only(statuses.pop())
                self.end_headers()

        server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Server))
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        self.addCleanup(server.shutdown)
        script = f"from local import web; web.request('GET', 'http://127.0.0.1:{server.server_port}')"
        subprocess.run([sys.executable, "-B", "-c", script], cwd=REPO / "packaging", check=True)
        self.assertEqual(statuses, [])


class TimeLimits(unittest.TestCase):
    def test_make_up_reads_the_times_of_kubernetes(self):
        times = {"2027-01-03T10:00:00Z": 1798970400, "2027-01-03t10:00:00.123456789z": 1798970400,
                 "2027-01-03T12:00:00.5+02:00": 1798970400, "2027-01-03T10:00:00": 0, "9999-12-31T23:59:59Z": 0, "": 0}
        script = "import sys; from local import deadlines; print([deadlines._seconds(text) for text in sys.argv[1:]])"
        found = subprocess.check_output([sys.executable, "-B", "-c", script, *times], cwd=REPO / "packaging", text=True)
        self.assertEqual(found, f"{list(times.values())}\n")


class RefusedCpu(Scratch):
    """Each `make up` is a new process, which has only its environment and the data directory."""
    TOOLS = "setpriv"
    MODEL, ACCELERATOR = "COCOON_QEMU_CPU_MODEL", "COCOON_QEMU_ACCELERATOR"
    RUNTIME = """echo Platform: qemu-kvm,model.Westmere-v1
        [ "$COCOON_QEMU_ACCELERATOR" != tcg ] || { echo Hypervisor: qemu-tcg; echo KVM: it is turned off; exit; }
        echo Hypervisor: qemu-kvm
        [ "$COCOON_QEMU_CPU_MODEL" = Westmere-v1 ] || echo CPU: a test machine did not run"""
    UP = """if True:
        import json, os, pathlib, sys
        from local import data, runtime
        pathlib.Path.lstat = lambda path: os.stat_result([0] * 10)  # a directory of root, whoever runs the test
        here = data.Data(sys.argv[1])
        here.state.subnet = "10.88.0.0/24"
        runtime.choose(here, "", runtime.given_settings())
        print(json.dumps(runtime.environment(here)))"""

    def setUp(self):
        super().setUp()
        self.program("data/bin/cocoon-qemu", self.RUNTIME)
        self.write("data/cocoon-local.json", json.dumps({"path": str(self.root.resolve() / "data"), "format": 1}))
        self.env["PYTHONPATH"] = str(REPO / "packaging")

    def up(self, settings, status=0, *parts):
        """Returns the variables of cocoon-qemu that the node agent gets."""
        words = ["/usr/bin/env", *(f"{name}={value}" for name, value in settings.items()), sys.executable, "-B", "-c", self.UP, "data"]
        output = self.call(words, status, *parts).stdout
        return status or {name: value for name, value in json.loads(output.splitlines()[-1]).items() if "QEMU" in name}

    def test_a_model_is_remembered_only_if_it_works(self):
        self.up({}, 1, "a test machine did not run", f"{self.ACCELERATOR}=tcg", "one of: host, Westmere-v1")
        self.up({self.MODEL: "Westmere,vmx=on"}, 1, "this value is not valid")
        wanted = {self.MODEL: "Westmere-v1", self.ACCELERATOR: "kvm"}
        self.assertEqual(self.up({self.MODEL: "Westmere-v1"}), wanted)
        for refused in ("Icelake-Server-v1", ""):
            self.up({self.MODEL: refused}, 1, "a test machine did not run")
            self.assertEqual(self.up({}), wanted)
        self.up({self.ACCELERATOR: "tcg"}, 1, "need KVM")
        self.assertEqual(self.up({}), wanted)

    def test_emulation_is_remembered_until_an_empty_value(self):
        for settings in ({self.ACCELERATOR: "tcg"}, {}):
            self.assertEqual(self.up(settings, 0, "without KVM"), {self.ACCELERATOR: "tcg"})
        for settings in ({self.ACCELERATOR: "", self.MODEL: "Westmere-v1"}, {}):
            self.assertEqual(self.up(settings, 0, "with KVM"), {self.MODEL: "Westmere-v1", self.ACCELERATOR: "kvm"})


if __name__ == "__main__":
    sys.exit(run_unittests(__name__))
