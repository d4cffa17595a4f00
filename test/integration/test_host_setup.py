#!/usr/bin/env python3
"""What the chart does for a host before it runs guests, and after: programs, subnets, certificates, the condition, the removal."""
import base64
import contextlib
import hashlib
import http.server
import io
import ipaddress
import json
import pathlib
import shutil
import subprocess
import sys
import tarfile
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from api import Api  # noqa: E402
from cases import PATIENCE, cocoonset, expect_in, is_ready, run_suite  # noqa: E402
from cluster import REPO, enter_namespace, wait  # noqa: E402
from described_qemu import write_described_qemu  # noqa: E402
from host_images import QEMU, bundles, files_of, in_use, killed_at, stand_in_image  # noqa: E402
from scenario import expect  # noqa: E402
from tunnel_lab import AGENTS, TABLE, LabNode, TunnelCluster, download  # noqa: E402

REQUESTS = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
TAINT = "cocoonstack.io/vm-host-not-ready"
IN_USE = 3  # the exit status of a removal that a guest's state prevents


class SixteenSubnets(TunnelCluster):
    chart_values = (*TunnelCluster.chart_values, "node.guestNetwork.cidrs={10.92.0.0/18}",
                    "hosts.podCIDRs={10.243.0.0/16,10.244.0.0/16}")


def as_user(cluster, namespace, account, node=None):
    api = Api(cluster.dir / "kube")
    api.token = cluster.token_of(namespace, account, node)
    return api


def succeeds(done):
    expect(f"exit status ({done.stderr})", done.returncode, 0)
    return done.stderr + done.stdout


def refuses(done, part, status=1):
    expect(f"exit status ({done.stderr})", done.returncode, status)
    expect_in("the refusal", part, done.stderr)


def doctor(case, *flags):
    return subprocess.run([case.cluster.build / "kubectl-cocoon", "doctor", *flags], env=case.cluster.env, capture_output=True, text=True).stdout


@contextlib.contextmanager
def serving(files, otherwise=404):
    """Yields the URL of a server for {path: content}."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            path = self.path.partition("?")[0]
            self.send_response_only(200 if path in files else otherwise)
            self.end_headers()
            self.wfile.write(files.get(path, b""))
    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def k3s_tunnel(case):
    nodes = {"apiVersion": "v1", "kind": "NodeList", "metadata": {"resourceVersion": "1"}, "items": [{"metadata": {"name": "n"}, "status": {
        "addresses": [{"type": "InternalIP", "address": "192.0.2.1"}], "daemonEndpoints": {"kubeletEndpoint": {"Port": 10350}}}}]}
    for version, remedy in (("v1.34.1+k3s1", "egress-selector-mode: disabled"), ("v1.34.1", "firewalls")):
        with serving({"/version": json.dumps({"gitVersion": version}).encode(), "/api/v1/nodes": json.dumps(nodes).encode()}, 502) as url:
            expect_in(f"the remedy on {version}", remedy, doctor(case, f"--server={url}", "--skip=crds,operator,nodes,cli,registry"))


def downloads(case):
    archive, files = io.BytesIO(), {"/hypervisor": b"a hypervisor"}
    with tarfile.open(fileobj=archive, mode="w:gz") as tar:
        tar.add("/bin/true", "cocoon")
    files["/cli"] = archive.getvalue()
    with serving(files) as url:
        out = case.cluster.dir / "downloaded"
        cli, hypervisor = "cocoonstack/cocoon", "cloud-hypervisor/cloud-hypervisor"

        def release(repository, tag, name, path, **fields):
            asset = {"name": name, "browser_download_url": url + path, "digest": "sha256:" + hashlib.sha256(files[path]).hexdigest(), **fields}
            files[f"/repos/{repository}/releases/tags/{tag}"] = json.dumps({"assets": [{"name": "checksums.txt"}, asset]}).encode()

        def collect(**variables):
            env = dict(case.cluster.env, HOST_RUNTIME="cli", COCOON="", CLOUD_HYPERVISOR="", RELEASES_API=url, BUILD=case.cluster.build) | variables
            return subprocess.run([REPO / "hack/host-files", out], env=env, capture_output=True, text=True)
        release(cli, "v0.6.2", "cocoon_0.6.2_Linux_x86_64.tar.gz", "/cli")
        release(cli, "broken", "cocoon_0_Linux_x86_64.tar.gz", "/hypervisor")
        for tag, fields in {"v53.0": {}, "changed": {"digest": "sha256:00"}, "unlisted": {"digest": None},
                            "local": {"browser_download_url": "file:///bin/true"}}.items():
            release(hypervisor, tag, "cloud-hypervisor-static", "/hypervisor", **fields)
        for tag, cause in {"changed": "has the SHA-256", "unlisted": "set CLOUD_HYPERVISOR_SHA256", "local": "HTTPS", "absent": "404"}.items():
            refuses(collect(CLOUD_HYPERVISOR_VERSION=tag), cause)
        refuses(collect(COCOON_SHA256="0" * 64), "has the SHA-256")
        refuses(collect(COCOON_VERSION="broken"), "set COCOON to the path")
        refuses(collect(COCOON="/nowhere"), "read /nowhere")
        refuses(collect(HOST_RUNTIME="kvm"), "must be qemu or cli")
        expect("output after the failures", out.exists(), False)
        succeeds(collect())
    expect("the programs", [(out / name).read_bytes() for name in ("tools/bin/cocoon", "hypervisor/cloud-hypervisor")],
           [pathlib.Path("/bin/true").read_bytes(), b"a hypervisor"])


def programs(case):
    node, newer = LabNode(case.cluster, 11, is_vm_host=True).start(), case.cluster.dir / "newer"
    for state in ("run/cloudhypervisor/ID/cow.raw", "snapshot/localfile/ID/memory-ranges"):
        (node.root / state).parent.mkdir(parents=True)
        (node.root / state).touch()
        refuses(node.cocoon_host("install"), "hosts.prepare=false")
        (node.root / state).unlink()
    expect("what a host with other guests has got", [path.name for path in node.dir.iterdir()], ["cni"])
    succeeds(node.cocoon_host("install"))
    expect_in("mkfs.erofs", " 1.8", subprocess.check_output([node.dir / "tools/bin/mkfs.erofs", "--version"], text=True))
    subprocess.run([node.dir / "tools/bin/mkfs.ext4", "-q", node.root / "disk", "8M"], check=True, capture_output=True)

    def installed():
        return [(node.dir / name).read_bytes() for name in ("hypervisor/cloud-hypervisor", "tools/bin/cocoon")]
    first = installed()
    subprocess.run([REPO / "hack/host-files", newer], check=True,
                   env=dict(case.cluster.env, HOST_RUNTIME="cli", COCOON="/bin/false", CLOUD_HYPERVISOR="/bin/echo", BUILD=case.cluster.build))
    expect_in("the log", "do not run on this host", succeeds(node.cocoon_host("install", newer)))
    expect("the programs are unchanged, so that the agent can start", installed() == first, True)
    shutil.copy("/bin/echo", newer / "tools/bin/cocoon")
    for calls, number in (("sendfile", 9), ("renameat2", 1)):
        expect("the end of the upgrade", node.cocoon_host("install", newer, killed_at(calls, number)).returncode, -9)
        expect(f"the programs are unchanged after a kill at {calls}", installed() == first, True)
    expect_in("the log", "the installed one stays", succeeds(node.cocoon_host("install", newer)))
    expect("only the CLI is new", installed() == [first[0], pathlib.Path("/bin/echo").read_bytes()], True)


def unfit_networks(case):
    node = LabNode(case.cluster, 12, is_vm_host=True)
    node.machine.ip("link add by-hand type bridge", "address add 10.92.1.1/24 dev by-hand", "link set by-hand up")
    before = node.machine.run("ip", "-4", "route", "show", "table", "all")
    node.network.start()
    node.await_status("overlaps the route 10.92.1.0/24 dev by-hand")
    expect("routes", node.machine.run("ip", "-4", "route", "show", "table", "all"), before)
    node.machine.ip("link set eth0 mtu 1420", "link delete by-hand")
    node.await_status("set hosts.mtu to 1370")
    node.machine.ip("link set eth0 mtu 1460")
    node.await_status()
    expect_in("what this machine's nft reads, which may be older", "set peers", node.machine.run("nft", "list ruleset"))


def certificates(case):
    cluster, key = case.cluster, case.cluster.dir / "request.key"
    claims = {"endpoint": "10.70.0.8", "control": "10.70.0.9", "beyond": "203.0.113.9"}
    case.api.must("POST", "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices", {
        "metadata": {"name": "kubernetes"}, "addressType": "IPv4",
        "endpoints": [{"addresses": [claims[name]]} for name in ("control", "endpoint")]})
    for name, address in claims.items():
        cluster.register(name, address, is_vm_host=False)
    case.api.merge("/api/v1/nodes/control", {"metadata": {"labels": {"node-role.kubernetes.io/control-plane": ""}}})
    for name, address in (("a", "10.70.0.1"), ("b", "10.70.0.2"), ("twin", "10.70.0.2"), ("c", "10.70.0.3"), ("c-cocoon", "10.70.0.4")):
        cluster.register(name, address, is_vm_host=False)
    wait("the operator knows the nodes", PATIENCE, lambda: "c-cocoon" in cluster.table())
    agents = {node: as_user(cluster, AGENTS, "vk-cocoon", node) for node in ("a", "twin", "c", None, *claims)}

    def pem(node="a-cocoon", names="DNS:a-cocoon,IP:10.70.0.1,IP:127.0.0.1", group="system:nodes", more=()):
        return subprocess.check_output(["openssl", "req", "-config", "/dev/null", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                                        "-keyout", key, "-subj", f"/O={group}/CN=system:node:{node}", "-addext", f"subjectAltName={names}", *more],
                                       stderr=subprocess.DEVNULL)

    def ask(name, text, user=agents["a"], usage="server auth"):
        user.must("POST", REQUESTS, {"metadata": {"name": name}, "spec": {
            "signerName": "kubernetes.io/kubelet-serving", "request": base64.b64encode(text).decode(), "usages": ["digital signature", usage]}})
        return name
    wrong = [ask("other-address", pem(names="DNS:a-cocoon,IP:10.70.0.3")), ask("api-server", pem(names="DNS:a-cocoon,DNS:kubernetes")),
             ask("other-node", pem("b-cocoon", "DNS:b-cocoon")), ask("its-kubelet", pem("a", "DNS:a,IP:10.70.0.1")),
             ask("other-group", pem(group="system:masters")), ask("uri", pem(names="DNS:a-cocoon,URI:spiffe://a")),
             ask("authority", pem(more=["-addext", "basicConstraints=CA:TRUE"])), ask("two-requests", pem() + pem()),
             ask("client", pem(), usage="client auth"), ask("unbound-token", pem(), agents[None]),
             ask("claimed-address", pem("twin-cocoon", "DNS:twin-cocoon,IP:10.70.0.2"), agents["twin"]),
             ask("real-node", pem("c-cocoon", "DNS:c-cocoon,IP:10.70.0.3"), agents["c"])]
    for name, address in claims.items():
        ask(name, pem(f"{name}-cocoon", f"IP:{address}"), agents[name])
    wrong += ["endpoint", "beyond"]
    ask("other-user", pem(), case.api)
    ask("own", pem())

    def decisions(name):
        return [each["type"] for each in case.api.must("GET", f"{REQUESTS}/{name}")["status"].get("conditions", [])]
    wait("the agent's own request is approved", PATIENCE, lambda: decisions("own") == ["Approved"])
    expect("the decisions on those addresses", [decisions(name) for name in claims], [[], ["Approved"], []])
    wait("the log has the others", PATIENCE, lambda: all(f"Request {name} is left" in cluster.operator.log.read_text() for name in wrong))
    expect("requests with a decision", [name for name in [*wrong, "other-user"] if decisions(name)], [])
    for name in wrong:
        case.api.must("DELETE", f"{REQUESTS}/{name}")


def claimed_addresses(case):
    node, other = LabNode(case.cluster, 15, is_vm_host=True).start(), LabNode(case.cluster, 16, is_vm_host=False)
    case.cluster.register("stray", "203.0.113.16", is_vm_host=False)
    wait("the operator knows the node", PATIENCE, lambda: "stray" in case.cluster.table())
    claims = ("203.0.113.17", other.address, "224.0.0.9", "10.244.16.2")
    for number, address in enumerate(claims):
        other.report_pod(case.namespace, f"claim-{number}", address)

    def routed():
        lines = node.machine.run("ip", "route", "show", "table", "8474").splitlines()
        return [address for address in claims if address in (line.split()[0] for line in lines)]
    wait("the last pod has a route", PATIENCE, lambda: claims[-1] in routed())
    expect("routes, and the stray node", (routed(), case.cluster.table()["stray"]), ([claims[-1]], ("-", "-")))
    node.network.stop()
    node.network.argv.append("--pod-cidrs=")
    node.start()
    wait("without ranges, the first pod has a route", PATIENCE, lambda: claims[0] in routed())
    expect("routes without ranges", routed(), [claims[0], claims[-1]])


def rights(case):
    cluster, patch = case.cluster, "application/merge-patch+json"
    case.kubectl("create", "rolebinding", "admin", "--clusterrole=admin", f"--serviceaccount={case.namespace}:default")
    tenant, agent, host, operator = (as_user(cluster, *account) for account in (
        (case.namespace, "default"), (AGENTS, "vk-cocoon"), (AGENTS, "cocoon-host"), ("cocoon-system", "cocoon-operator")))
    secrets = TABLE.rsplit("/", 1)[0]
    expect("reads of the key", [user.call("GET", f"{secrets}?fieldSelector=metadata.name%3Dcocoon-host-network")[0]
                                for user in (tenant, agent, host)], [403, 403, 200])
    expect("reads of other Secrets", [user.call("GET", secrets)[0] for user in (host, operator)], [403, 403])
    expect("writes", {user.call("PATCH", path, {}, patch)[0] for user in (tenant, agent, host) for path in (TABLE, f"{REQUESTS}/own/approval")}, {403})
    expect("labels", {user.call("PATCH", "/api/v1/nodes/node-11", {}, patch)[0] for user in (tenant, host)}, {403})


def not_ready(case):
    node = LabNode(case.cluster, 13, is_vm_host=True).start().start_agent()
    case.nodes.append(node.agent)
    guests = case.start(cocoonset(nodePool=node.name))

    def is_tainted():
        return TAINT in [taint["key"] for taint in case.api.must("GET", f"/api/v1/nodes/{node.agent.name}")["spec"]["taints"]]
    conflist = node.dir / "cni/cocoon-guests.conflist"
    node.network.stop()
    conflist.write_text(conflist.read_text().replace(":1400", ":1300"))
    node.nft("delete table ip cocoon_host")
    node.network.start()
    pod, guest = node.add_pod(case.namespace, "client"), case.cluster.guest(case.namespace)
    wait("the rules are back, with the new pod", PATIENCE, lambda: pod.address in node.nft("list ruleset ip"), 0.5)
    wait("that pod reaches the guest", PATIENCE, lambda: pod.reaches(guest.address, 8080))
    expect("the bridge's MTU", node.machine.link("cocoon-br")["mtu"], 1300)
    case.api.must("DELETE", f"{case.core}/pods/client?gracePeriodSeconds=0")
    wait("the taint", PATIENCE + 20, is_tainted)
    expect_in("doctor", f"Node {node.agent.name} gets no new guests: this host keeps the MTU 1300",
              doctor(case, "--skip=crds,operator,kubelet,registry,network"))
    case.apply(cocoonset("late", nodePool=node.name))
    case.edit(toolboxes=[{"name": "desk", "mode": "static", "staticIP": "203.0.113.7", "staticVMID": "desk"}])
    wait("the static toolbox", PATIENCE, lambda: [pod for name, pod in case.pods("demo").items() if "desk" in name and is_ready(pod)])
    case.await_warning("FailedScheduling")
    expect("the new guest's node", case.placement()["late-0"], None)
    case.edit(toolboxes=[])
    node.network.stop()
    conflist.write_text(conflist.read_text().replace(":1300", ":1400"))
    node.start()
    wait("the taint is gone", PATIENCE + 20, lambda: not is_tainted())
    case.await_running("late")
    expect("the first guest", case.boot_ids()["demo-0"], guests["demo-0"])


def with_qemu(case, number, hypervisor, **fields):
    """A host of the runtime qemu, whose cocoon-qemu is the simulated CLI."""
    node = LabNode(case.cluster, number, is_vm_host=True).start()
    succeeds(node.cocoon_host("install", stand_in_image(node.dir.with_suffix(".images"), "1"), flags=["--runtime=qemu"]))
    sim, wrapper = case.cluster.build / "cocoon-sim", node.dir / "tools/bin/cocoon"
    write_described_qemu(wrapper, sim, hypervisor, **fields)
    case.nodes.append(node.start_agent(VK_COCOON_BIN=str(wrapper), VK_HOST_NODE_NAME=node.name).agent)
    return node


def await_findings(case, node, *wanted):
    """Each is a status and a part of the message. They must be all that doctor says about the node and its runtime."""
    def agree():
        report = json.loads(doctor(case, "-ojson", "--skip=crds,operator,kubelet,registry,network"))
        found = [each for each in report["checks"] if node.agent.name in each["message"]]
        expect(f"doctor's findings ({found})", [each["status"] for each in found], [status for status, _ in wanted])
        for each, (_, part) in zip(found, wanted, strict=True):
            expect_in("the finding", part, each["message"])
        return True
    wait("doctor's report", PATIENCE + 20, agree, 1)


def emulation(case):
    node, label = with_qemu(case, 21, "qemu-tcg", kvm_obstacle="no such device"), "cocoonstack.io/allow-emulation"
    refusal = ("failed", "gets no new guests: KVM is not available: no such device. To allow emulation, which is slow and no security "
                         f"boundary, run `kubectl label node {node.name} {label}=true`")
    await_findings(case, node, refusal)
    wait("the operator's taint", PATIENCE, lambda: "cocoonstack.io/vm-host-not-ready" in [
        taint["key"] for taint in case.api.must("GET", f"/api/v1/nodes/{node.agent.name}")["spec"]["taints"]])
    case.apply(cocoonset(nodePool=node.name, checkpoints={"interval": "1h"}))  # or doctor would warn of its missing copies
    case.await_warning("FailedScheduling")
    case.kubectl("create", "rolebinding", "admin", "--clusterrole=admin", f"--serviceaccount={case.namespace}:default")
    for account in ((case.namespace, "default"), (AGENTS, "vk-cocoon", node.name), (AGENTS, "vk-cocoon"), (AGENTS, "cocoon-host")):
        user = as_user(case.cluster, *account)
        expect(f"the label by {account}", [
            user.call("PATCH", f"/api/v1/nodes/{name}{part}", {"metadata": {"labels": {label: "true"}}}, "application/merge-patch+json")[0]
            for name in (node.name, node.agent.name) for part in ("", "/status")], [403] * 4)
    # As after a reboot without KVM, when the host's pods are still bound to it.
    case.api.must("POST", f"{case.core}/pods/demo-0/binding", {"metadata": {"name": "demo-0"}, "target": {"name": node.agent.name}})
    case.await_condition("KVM is not available")
    expect("boots", node.agent.calls("vm.run"), 0)
    case.cluster.kubectl("label", "node", node.name, f"{label}=true")
    await_findings(case, node, ("warning", "guests are emulated"))
    case.await_running()
    guests = case.boot_ids()
    case.cluster.kubectl("label", "node", node.name, f"{label}-")
    await_findings(case, node, refusal)
    case.expect_kept(guests)
    node.agent.vk.stop()
    node.agent.vk.env["VK_REQUIRE_KVM"] = "false"
    node.agent.vk.start()
    await_findings(case, node, ("warning", "guests are emulated"))


def old_bundles(case):
    node = with_qemu(case, 22, "qemu-kvm")
    newer = stand_in_image(node.dir.with_suffix(".images"), "2")
    shutil.copy(node.dir / "tools/bin/cocoon", newer / "qemu-tools/bin")

    def guest():
        return subprocess.Popen([node.dir / "qemu/current" / QEMU], stdin=subprocess.PIPE)
    with in_use(node.dir, "1"), guest(), guest():
        succeeds(node.cocoon_host("install", newer))
        with guest():
            await_findings(case, node, ("warning", "2 guest(s) still run on an older QEMU"))
    wait("cocoon-network removes the unused bundle", PATIENCE + 20, lambda: bundles(node.dir) == ["2", "current"], 1)
    await_findings(case, node)
    node.network.stop()
    node.agent.vk.stop()
    whole = {name: files_of(node.dir / name) for name in ("tools", "qemu")}
    for kills in range(100):  # noqa: B007
        done = node.cocoon_host("remove", under=killed_at("rmdir", 2))
        expect("partly removed programs", [name for name in whole if files_of(node.dir / name) not in ({}, whole[name])], [])
        if done.returncode != -9:
            break
    expect("the removal, after many kills", (done.returncode, kills > 5, list(node.dir.iterdir())), (0, True, []))
    node.agent.vk.env["VK_COCOON_BIN"] = str(case.cluster.build / "cocoon-sim")
    node.agent.vk.start()


def removal(case):
    node = LabNode(case.cluster, 14, is_vm_host=True)

    def state():
        tables = node.machine.run("nft", "list", "tables") + node.machine.run("iptables", "-S")
        return [tables, *(node.machine.run("ip", "-4", *words) for words in (["link"], ["rule"], ["route", "show", "table", "all"])),
                sorted(path.name for path in node.dir.iterdir())]

    def remove(**options):
        node.network.stop()
        node.agent.vk.stop()
        return node.cocoon_host("remove", **options)
    node.machine.run("iptables", "-A", "INPUT", "-i", "lo", "-j", "ACCEPT")
    node.machine.run("iptables", "-A", "INPUT", "-m", "conntrack", "--ctstate", "ESTABLISHED", "-j", "ACCEPT")
    node.machine.run("iptables", "-P", "INPUT", "DROP")
    before = state()
    succeeds(node.start().cocoon_host("install"))
    case.nodes.append(node.start_agent().agent)
    (node.root / "notes").touch()
    guests = case.start(cocoonset(nodePool=node.name, hibernatePolicy="release"))
    refuses(node.cocoon_host("check"), "this host has a guest", IN_USE)
    refuses(remove(), "this host has a guest", IN_USE)
    node.start().agent.vk.start()
    node.agent.cocoon("snapshot", "save", "--name", "by-hand", case.vm_name())
    case.suspend()
    refuses(remove(), "the only copy of snapshot by-hand", IN_USE)
    node.agent.cocoon("snapshot", "rm", "by-hand")
    for registry in ("none", case.cluster.oci_registry + "/elsewhere"):
        node.env["OCI_REGISTRY"] = registry
        refuses(remove(), f"the only copy of snapshot {case.vm_name()}", IN_USE)
    node.env["OCI_REGISTRY"] = case.cluster.oci_registry
    expect("the end of the first removal", remove(under=killed_at("rmdir", 2)).returncode, -9)
    with_unit = ["unshare", "--mount", "sh", "-ec", """mount -t tmpfs none /run
        echo 'echo "cannot $1" >&2; exit 1' > /run/cocoon-shutdown.sh; exec "$@\"""", "sh"]
    refuses(remove(under=with_unit), "remove the unit that saves guests: /bin/sh ended with status 1: cannot remove")
    for _ in range(2):
        succeeds(remove())
    expect("the node", state(), before)
    expect("its data, but for the simulated CLI's", sorted({path.name for path in node.root.iterdir()} - {"sim", "net"}), ["notes"])
    shutil.rmtree(node.root / "sim")
    succeeds(node.start().cocoon_host("install"))
    node.agent.vk.start()
    case.edit(suspend=False)
    case.await_running()
    case.expect_kept(guests)


def without_agent(case, number, **options):
    """A prepared host whose pods have stopped, and a function that runs its CLI."""
    node = LabNode(case.cluster, number, is_vm_host=True, **options).start()
    node.root.mkdir(parents=True)
    succeeds(node.cocoon_host("install"))
    node.network.stop()

    def cocoon(*words):
        env = dict(node.env, PATH=case.cluster.env["PATH"], COCOON_SIM_BRIDGE="cocoon-br",
                   COCOON_SIM_SUBNET=node.subnet().rsplit(".", 1)[0])
        with node.machine.entered():
            succeeds(subprocess.run([node.dir / "tools/bin/cocoon", *words], env=env, capture_output=True, text=True,
                                    input=tarfile.TarInfo("image").tobuf().decode()))
    return node, cocoon


def create_files(directory, *names):
    for name in names:
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).touch()
    return [directory / name for name in names]


def shared_directory(case):
    node, cocoon = without_agent(case, 17, root_name="data")
    cocoon("image", "import", "os")
    cocoon("vm", "run", "--name", "vk-a", "os")
    cocoon("snapshot", "save", "--name", "fork-vk-a", "vk-a")
    cocoon("vm", "rm", "--force", "vk-a")
    foreign = create_files(node.root, "log/app.log", "run/app.pid", "snapshot/monday/db", "oci/a", "vk-cocoon/main.c")
    ours = create_files(node.root, "vk-staging/spool/a", "vk-cocoon-serving.pem")
    ours += node.root.glob("snapshot/localfile/*/*")
    checks = node.root / "vk-cocoon.checks"
    checks.write_text(json.dumps({"ID": {"snapshot": "vk-a"}}))
    wait("the refusal", PATIENCE, lambda: refuses(node.cocoon_host("remove"), "not yet read back 1 snapshot", IN_USE) or True, 1)
    checks.write_text("{}")
    ours.append(checks)
    wait("the removal", PATIENCE, lambda: succeeds(node.cocoon_host("remove")), 1)
    expect("the files that stay", ([path for path in foreign + ours if path.exists()], len(ours) > 2), (foreign, True))


def copy_of_a_deleted_guest(case):
    """A host keeps its copy for a day after the guest has resumed elsewhere."""
    node, cocoon = without_agent(case, 23)
    case.apply(cocoonset(nodePool="nowhere"))
    wait("the pod", PATIENCE, case.pods)
    name = case.vm_name()
    cocoon("image", "import", "os")
    cocoon("vm", "run", "--name", name, "os")
    cocoon("snapshot", "save", "--name", name, name)
    cocoon("vm", "rm", "--force", name)

    def is_kept():
        refuses(node.cocoon_host("check"), f"the only copy of snapshot {name}", IN_USE)
        return True
    wait("the refusal", PATIENCE, is_kept, 1)
    case.kubectl("delete", "cocoonset", "demo")
    wait("the pod is gone", PATIENCE, lambda: not case.pods())
    with serving({}, 403) as url:
        for registry in ("none", url.removeprefix("http://")):
            node.env["OCI_REGISTRY"] = registry
            is_kept()
    node.env["OCI_REGISTRY"] = case.cluster.oci_registry
    succeeds(node.cocoon_host("remove"))


def copy_of_a_guest_suspended_elsewhere(case):
    node, cocoon = without_agent(case, 29)
    home = LabNode(case.cluster, 30, is_vm_host=True).start().start_agent()
    case.nodes.append(home.agent)
    case.start(cocoonset(nodePool=home.name))
    name, last_id = case.vm_name(), case.pods()["demo-0"]["metadata"]["annotations"]["vm.cocoonstack.io/id"]
    case.suspend()
    cocoon("image", "import", "os")

    def save_copy_of(vm_id):
        cocoon("vm", "run", "--name", name, "os")
        cocoon("snapshot", "save", "--name", name, "--description", f"vk-cocoon hibernate vm={vm_id} started=", name)
        cocoon("vm", "rm", "--force", name)
    save_copy_of(last_id)
    wait("the refusal", PATIENCE, lambda: refuses(node.cocoon_host("check"), f"the only copy of snapshot {name}", IN_USE) or True, 1)
    cocoon("snapshot", "rm", name)
    save_copy_of("EARLIER")
    wait("the removal", PATIENCE, lambda: succeeds(node.cocoon_host("remove")), 1)


def only_copy_of_an_image(case):
    node, cocoon = without_agent(case, 18)
    name = "prepared-images:merged-" + "a" * 64
    cocoon("image", "import", name)
    layer, = create_files(node.root, "oci/blobs/a.erofs")
    disk, journal = "prepared-images:disk-" + "b" * 64, node.root / "vk-cocoon.images"
    journal.write_text(json.dumps({"copies": {name: "removable"}, "disks": {name: disk}}))
    refuses(node.cocoon_host("check"), f"the only copy of image {disk}", IN_USE)
    journal.write_text(json.dumps({"copies": {name: "removable"}}))
    refuses(node.cocoon_host("remove"), f"the only copy of image {name}", IN_USE)
    with serving({}, 403) as url:
        node.env["OCI_REGISTRY"] = url.removeprefix("http://")
        expect_in("the log", "images are kept", succeeds(node.cocoon_host("remove")))
    expect("the image stays while the registry's content is unknown", layer.exists(), True)
    node.env["OCI_REGISTRY"] = case.cluster.oci_registry
    succeeds(node.start().cocoon_host("install"))
    node.network.stop()
    refuses(node.cocoon_host("check"), f"image rm {name}", IN_USE)
    cocoon("image", "rm", name)
    succeeds(node.cocoon_host("remove"))
    expect("it goes once it is discarded", layer.exists(), False)


def agent_during_a_removal(case):
    """The test writes the status of the removal's pod, as its kubelet would."""
    path, pods_path = "/api/v1/nodes/leaving", f"/api/v1/namespaces/{AGENTS}/pods"
    everything = ["cocoon-network", "cocoon-removal", "vk-cocoon"]

    def pods():
        """Also binds the host's new pods and ends its terminating ones, as scheduler and kubelet would."""
        found = {}
        for pod in case.api.must("GET", pods_path)["items"]:
            if "leaving" in str(pod["spec"]["affinity"]):
                found[pod["metadata"]["labels"]["app.kubernetes.io/name"]] = name = pod["metadata"]["name"]
                if "deletionTimestamp" in pod["metadata"]:
                    case.api.call("DELETE", f"{pods_path}/{name}?gracePeriodSeconds=0")
                elif "nodeName" not in pod["spec"]:
                    case.api.must("POST", f"{pods_path}/{name}/binding",
                                  {"metadata": {"name": name}, "target": {"name": "leaving"}})
        return found

    def await_pods(*names):
        wait("the host's pods", PATIENCE, lambda: expect("pods", sorted(pods()), list(names)) or True)

    def report(*statuses):
        case.api.merge(f"{pods_path}/{removal}/status", {"status": {"initContainerStatuses": [
            {"name": name, "state": {"terminated": {"exitCode": status}}}
            for name, status in zip(("check", "remove"), statuses, strict=False)]}})
    case.cluster.register("leaving", "10.72.0.1", is_vm_host=True)
    case.api.merge(path, {"metadata": {"labels": {"kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64"}}})
    await_pods("cocoon-network", "vk-cocoon")
    wait("its subnet", PATIENCE, lambda: "leaving" in case.cluster.table())
    # The operator writes the two in separate jobs, and a conflict on the new Node delays the label.
    wait("its label", PATIENCE, lambda: "cocoonstack.io/keep-agent" in case.api.get(path)["metadata"]["labels"])
    before = pods()
    case.api.merge(path, {"metadata": {"labels": {"cocoonstack.io/vm-host": "remove"}}})
    await_pods(*everything)
    removal = pods()["cocoon-removal"]
    report(IN_USE)
    expect("the pods after a refusal", pods(), {**before, "cocoon-removal": removal})
    for statuses, names in (((0,), ["cocoon-removal"]), ((0, IN_USE), everything), ((0, 1), ["cocoon-removal"])):
        report(*statuses)
        await_pods(*names)
    case.api.merge(path, {"metadata": {"labels": {"cocoonstack.io/vm-host": "true"}}})


def changed_mtu(case):
    cluster, node = case.cluster, LabNode(case.cluster, 20, is_vm_host=True)
    case.apply(cocoonset(nodePool="nowhere"))
    cluster.operator.stop()
    cluster.operator.argv.append("--guest-mtu=1300")
    cluster.operator.start()
    node.network.argv.append("--mtu=1300")
    expect("the MTU of a new host", node.start().machine.link("cocoon-br")["mtu"], 1400)
    wait("the operator says why", PATIENCE, lambda: "hosts keep the MTU 1400" in cluster.operator.log.read_text())
    case.api.merge(TABLE, {"data": {"mtu": None}})
    wait("the forced change", PATIENCE, lambda: ":1300" in (node.dir / "cni/cocoon-guests.conflist").read_text())
    cluster.operator.stop()
    cluster.operator.argv.pop()
    case.api.merge(TABLE, {"data": {"mtu": None}})
    cluster.operator.start()


def subnets(case):
    cluster = case.cluster
    node = LabNode(cluster, 19, is_vm_host=True).start().start_agent()
    case.nodes.append(node.agent)
    case.start(cocoonset(nodePool=node.name))
    subnet = node.subnet()

    def given():
        return {name: entry[1] for name, entry in cluster.table().items() if entry[1] != "-"}
    for number in range(17 - len(given())):
        cluster.register(f"first-{number}", f"10.71.0.{number + 1}", is_vm_host=True)
    wait("the operator names the remedy", PATIENCE, lambda: "all 16 of 10.92.0.0/18 are in use" in cluster.operator.log.read_text())
    full = given()
    expect("subnets", set(full.values()), {str(each) for each in ipaddress.ip_network("10.92.0.0/18").subnets(new_prefix=22)})
    case.api.must("DELETE", f"/api/v1/nodes/{node.name}")
    wait("a host with guests keeps its subnet without its Node", PATIENCE, lambda: cluster.table().get(node.name) == ("-", subnet))
    cluster.register(node.name, node.address, is_vm_host=True)
    case.api.must("DELETE", "/api/v1/nodes/first-0")
    wait("the last host gets the free subnet", PATIENCE, lambda: given().get(f"first-{number}") == full["first-0"])
    case.api.merge(TABLE, {"data": None})
    expect("its subnet after the table was lost", wait("a new table", PATIENCE, given)[node.name], subnet)
    node.await_status()


if __name__ == "__main__":
    download()
    enter_namespace()
    sys.exit(run_suite([k3s_tunnel, downloads, programs, unfit_networks, certificates, claimed_addresses, rights,
                        not_ready, removal, shared_directory, only_copy_of_an_image, agent_during_a_removal, emulation, old_bundles,
                        copy_of_a_deleted_guest, copy_of_a_guest_suspended_elsewhere],
                       [changed_mtu, subnets], cluster_class=SixteenSubnets))
