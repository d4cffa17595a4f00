#!/usr/bin/env python3
"""The README's installation on a machine that has a kubelet and nothing of ours, up to a command in a real VM; then `helm test`, an
upgrade, a credential, a reboot and the removal. The API server verifies kubelets, and FORWARD drops by default. The CLI is cocoon-qemu.
The registry needs a password.

A wrapper of helm adds what only this machine needs, and one of pip keeps it offline."""
import atexit
import base64
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import urllib.error

from e2e import PATIENCE, run_stages, say
from machine import ADDRESS, HOST, Machine

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import oci_layout  # noqa: E402
import plain_images  # noqa: E402
from cases import expect_in  # noqa: E402
from cluster import REPO, Mismatch, http_get, wait  # noqa: E402
from host_state import HostState  # noqa: E402
from lab_dns import DnsServer  # noqa: E402
from lab_https import Authority, Site, fingerprint  # noqa: E402
from lab_machine import Machine as Namespace  # noqa: E402
from scenario import expect  # noqa: E402
from signing import verify_kubelets  # noqa: E402

PROGRAMS, DATA = pathlib.Path("/var/lib/cocoon-host"), pathlib.Path("/var/lib/cocoon")
OUTSIDE, SITE = "203.0.113.1", "api.example.com"
LOGIN, HTPASSWD = "cocoon:secret", "cocoon:$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW\n"


def output_of(*words):
    return subprocess.check_output(words, text=True).strip()


def client_python():
    return pathlib.Path(output_of(REPO / "hack/python-client"))


def download():
    output_of(REPO / "hack/host-files", "--debian")
    if not list((wheels := client_python().parents[1] / "wheels").glob("flit_core*")):
        output_of(client_python(), "-m", "pip", "-q", "download", "--disable-pip-version-check", "-d", wheels, "flit_core>=3.11,<5")


def block(page, heading):
    return re.search(rf"^#+ {heading}\n.*?```sh\n(.*?)```", (REPO / page).read_text(), re.S | re.M).group(1)


class BareMachine(Machine):
    labels = ""

    def require_password(self):
        self.registry.kill()
        (self.dir / "htpasswd").write_text(HTPASSWD)
        with (self.dir / "registry.yml").open("a") as config:
            config.write(f"auth: {{htpasswd: {{realm: test, path: {self.dir}/htpasswd}}}}\n")
        self.registry.start()

        def refuses():
            try:
                http_get(self.registry_url + "/v2/")
            except urllib.error.HTTPError as error:
                return error.code == 401
            return False
        wait("the registry asks for a password", PATIENCE, refuses)


class Story:
    stages = ("readme", "a_guest_reaches_out", "helm_test", "upgrade", "a_credential", "reboot", "removal")

    def __init__(self, machine):
        self.machine, self.folder, self.identity, self.count = machine, machine.dir / "bin", None, 0
        self.pair = verify_kubelets(machine, HOST, ADDRESS)
        self.authority = Authority(self.pair.parent / "authority")  # the agent's pod mounts that folder after the upgrade
        machine.start_control_plane(["system:serviceaccount:cocoon-node:cocoon-host"])
        for path in (PROGRAMS, DATA):
            machine.own(str(path))
        self.state = HostState(machine.dir)
        subprocess.run(["mount", "--bind", self.state.folder, "/usr/local/sbin"], check=True)
        machine.start_containerd()
        machine.load_pause_image()
        machine.start_kubelet(f"--tls-cert-file={self.pair}", f"--tls-private-key-file={self.pair}")
        self.image = oci_layout.push(plain_images.busybox_with_curl(machine.dir / "busybox"), f"{machine.oci_registry}/busybox:1")
        machine.require_password()
        machine.kubectl("label", "node", HOST, "node-role.kubernetes.io/control-plane=")
        self.env = self.prepare_shell()
        self.shell("iptables -P FORWARD DROP; iptables -A FORWARD -i cni0 -o cni0 -j ACCEPT")

    def script(self, name, text):
        (self.folder / name).write_text(f"#!/bin/sh\n{text}\n")
        (self.folder / name).chmod(0o755)
        return self.folder / name

    def prepare_shell(self):
        machine, python = self.machine, client_python()
        self.folder.mkdir()
        values = {"test": {"image": self.image}, "operator": {"replicas": 1}, "activator": {"replicas": 1},
                  "node": {"extraEnv": [{"name": "VK_NODE_CPU", "value": "64"}, {"name": "VK_NODE_STORAGE", "value": "1Ti"},
                                        {"name": "COCOON_DNS", "value": OUTSIDE}], "guestNetwork": {"dnsUpstreams": [OUTSIDE]}}}
        values["node"]["extraEnv"].append({"name": "SSL_CERT_FILE", "value": str(self.authority.roots)})
        values["node"]["allowed"] = {"imageRegistries": [f"{machine.oci_registry}/busybox"]}  # as if it were public
        cli = machine.build / "cocoon-qemu"
        if not pathlib.Path("/sys/fs/cgroup/cgroup.controllers").exists():  # see VMHost
            values["node"]["cgroupParent"] = "pids/cocoon.slice"
            cli = self.script("cli", f'for procs in /sys/fs/cgroup/*/cgroup.procs; do echo $$ > "$procs"; done 2> /dev/null\nexec {cli} "$@"')
        (self.folder / "values.json").write_text(json.dumps(values))
        oci_layout.allow_plain_pushes(self.folder)
        self.script("helm", f'[ "$1" != install ] || set -- "$@" -f {self.folder}/values.json\nexec {output_of(REPO / "hack/kube", "helm")} "$@"')
        self.script("pip", f'exec {python} -m pip "$@" --no-deps --no-index --find-links {python.parents[1]}/wheels --target {self.folder}/site')
        self.script("python3", f'PYTHONPATH={self.folder}/site exec {python} "$@"')
        return dict(machine.env, PATH=f"{self.folder}:{machine.build}:{machine.env['PATH']}", REGISTRY=machine.oci_registry, HOST=HOST,
                    LOGIN=LOGIN, COCOON=str(cli), CLOUD_HYPERVISOR="none", MAKEFLAGS="", MAKELEVEL="")

    def shell(self, script, stderr=subprocess.STDOUT):
        done = subprocess.run(["sh", "-ec", script], cwd=REPO, env=self.env, stdout=subprocess.PIPE, stderr=stderr, text=True,
                              stdin=subprocess.DEVNULL, timeout=1200)
        if done.returncode:
            raise Mismatch(f"{script}: exit {done.returncode}: {done.stdout[-3000:]}")
        return done.stdout.strip()

    def in_guest(self, script):
        return self.shell(f"kubectl exec {self.pod} -- sh -c {shlex.quote(script)}")

    def expect_kept(self):
        identity, count = wait("the guest", PATIENCE, lambda: self.in_guest(
            "cat /proc/sys/kernel/random/boot_id; echo >> /dev/shm/count; wc -l < /dev/shm/count"), 1).split()
        expect("its boot id, and whether its counter went on", (identity, int(count) > self.count), (self.identity or identity, True))
        self.identity, self.count = identity, int(count)

    def expect_way_out(self):
        expect("the response", wait("the way out", PATIENCE, lambda: self.in_guest(f"timeout 5 wget -qO- http://{OUTSIDE}/"), 1), "hello")
        expect("the source", self.server.received[-1][0], "203.0.113.2")

    def readme(self):
        commands = block("README.md", "Install").replace("python:3.12", self.image).replace("\\\n", " ").splitlines()
        expect("there are at most six commands", len(commands) <= 6, True)
        expect("those of docs/install.md", block("docs/install.md", "Install"), block("README.md", "Install"))
        for name in ("cocoon-host.tar", "values.yaml"):  # they fit only this machine
            atexit.register((REPO / "build/images" / name).unlink, missing_ok=True)
        for command in commands:
            # On standard error, the client says what a slow boot waits for.
            printed = self.shell(command, stderr=None if command == commands[-1] else subprocess.STDOUT)
            say(f"  {' '.join(command.split()[:3])} ...: {printed.splitlines()[-1][:100]}")
        expect("what box.run() printed", bool(re.fullmatch(r"Linux .*-cloud-amd64 .*", printed)), True)
        expect("who can read the login", (REPO / "build/images/values.yaml").stat().st_mode & 0o777, 0o600)
        self.pod, = self.machine.pods()
        self.expect_kept()

    def a_guest_reaches_out(self):
        os.environ["CLUSTER_NAMESPACE"] = "1"
        outside = self.outside = Namespace.create(OUTSIDE)
        self.shell(f"ip link add out0 up type veth peer name eth0 netns {outside.pid}; ip address add 203.0.113.2/24 dev out0")
        outside.ip(f"address add {OUTSIDE}/24 dev eth0", "link set eth0 up")
        self.server = outside.listen(80)
        self.expect_way_out()

    def helm_test(self):
        expect_in("the report", "resumed with its memory", self.shell(block("docs/install.md", "Check the installation")))
        login = json.dumps({"auths": {self.image.split("/")[0]: {"auth": base64.b64encode(LOGIN.encode()).decode()}}})
        report = self.shell(f"export DOCKER_AUTH_CONFIG={shlex.quote(login)}\n"
                            f"! kubectl cocoon doctor --sandbox={self.image}-absent --timeout=5s")
        for part in ('step "boot"', "test.image"):
            expect_in("the report of a missing image", part, report)
        wait("the test's guests are gone", PATIENCE, lambda: not self.machine.get("cocoonsets", "-n", "cocoon-test")["items"], 1)

    def upgrade(self):
        """To the values for GKE and EKS, where the agent serves the kubelet's certificate, and to an MTU that waits."""
        state = "pidof qemu-system-x86_64; kubectl get secret -n cocoon-node cocoon-host-network -o jsonpath={.data}"
        before, profiles = self.shell(state), "charts/cocoon/profiles"
        expect_in("Helm's notes", "the hosts keep the MTU 1400", self.shell(
            "helm upgrade cocoon charts/cocoon -n cocoon-system --reset-then-reuse-values "
            f"-f {profiles}/gke.yaml -f {profiles}/eks.yaml --set 'node.environmentNamespaces={{default}}' "
            f"--set node.hostKubeletCertificate={self.pair},node.logFormat=text,hosts.mtu=1300 --wait\n"
            "kubectl rollout status -n cocoon-node daemonset/vk-cocoon --timeout=300s"))
        self.expect_kept()
        expect("the guest's process and the hosts' table", self.shell(state), before)
        expect_in("the certificate", "CN = kubelet", self.shell(f"openssl s_client -nameopt oneline -connect {ADDRESS}:10350 || true"))

    def a_credential(self):
        """The proxy runs in the agent's pod. The guest booted before the upgrade allowed credentials."""
        name, key = self.pod.removesuffix("-0"), f"Bearer {os.urandom(16).hex()}"
        DnsServer(OUTSIDE, {SITE: [OUTSIDE]}, new_socket=self.outside.socket)
        with self.outside.entered():
            site = Site(self.authority.server_context(SITE), OUTSIDE)
        with site:
            self.shell(f"echo {key} | kubectl cocoon credential site --domain {SITE}")
            self.machine.patch("cocoonset", name, {"spec": {"egress": {"domains": [{"name": SITE, "credential": {"secretName": "site"}}]}}})
            self.shell(f"kubectl wait cocoonset/{name} --for=condition=CredentialsReady --timeout={PATIENCE}s")
            expect("the key that the server got", self.in_guest(f"curl -sS -H 'Authorization: dummy' https://{SITE}/"), fingerprint(key))
            expect("a request for another host", self.in_guest(
                f"curl -sS -o /dev/null -w '%{{http_code}}' -H 'Host: other.example.com' https://{SITE}/"), "421")
        self.machine.patch("cocoonset", name, {"spec": {"egress": None}})

    def reboot(self):
        """The agent ends while logind reports a shutdown, and the kernel forgets the network."""
        with self.state.shutting_down(is_delayed=True):
            self.shell('kubectl label node "$HOST" cocoonstack.io/vm-host-\n'
                       "kubectl delete pods -n cocoon-node --all --timeout=300s")
        self.shell("! pidof qemu-system-x86_64 || exit 1; ip link delete cocoon-br; ip link delete cocoon-vx; ip rule flush table 8474\n"
                   "nft 'delete table ip cocoon_host; delete table inet cocoon; delete table bridge cocoon'\n"
                   "iptables -S FORWARD | sed -n '/cocoon-host/s/^-A/iptables -D/p' | sh -e\n"
                   'kubectl label node "$HOST" --overwrite cocoonstack.io/vm-host=true')
        self.expect_kept()
        self.expect_way_out()

    def removal(self):
        daemons = ("kubectl get pods -n cocoon-node -l app.kubernetes.io/name!=cocoon-removal "
                   "-o custom-columns=:.metadata.uid,:.metadata.deletionTimestamp")
        before = self.shell(daemons)
        self.shell('kubectl label node "$HOST" --overwrite cocoonstack.io/vm-host=remove')
        say("  " + wait("the refusal", PATIENCE, lambda: self.shell(
            "kubectl logs -n cocoon-node daemonset/cocoon-removal -c check | grep 'this host has a guest'"), 1))
        self.expect_kept()
        expect("the pods of the agent and the network", self.shell(daemons), before)
        self.shell(block("docs/install.md", "Uninstall"))
        expect("files", [*PROGRAMS.iterdir(), *DATA.iterdir()], [])
        expect("devices and rules", re.findall(r".*(?:cocoon[-_](?:br|vx|host)|cocoon$|lookup 847|table 847).*", self.shell(
            "ip link; ip rule; ip route show table all; nft list tables; iptables -S"), re.M), [])


if __name__ == "__main__":
    sys.exit(run_stages(Story, BareMachine, download))
