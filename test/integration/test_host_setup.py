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
from scenario import expect  # noqa: E402
from tunnel_lab import AGENTS, TABLE, LabNode, TunnelCluster, download  # noqa: E402

REQUESTS = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
TAINT = "cocoonstack.io/vm-host-not-ready"


class EightSubnets(TunnelCluster):
    chart_values = ("node.guestNetwork.cidrs={10.92.0.0/19}",)


def as_user(cluster, namespace, account, node=None):
    api = Api(cluster.dir / "kube")
    api.token = cluster.token_of(namespace, account, node)
    return api


def succeeds(done):
    expect(f"exit status ({done.stderr})", done.returncode, 0)
    return done.stderr + done.stdout


def refuses(done, part):
    expect(f"exit status ({done.stderr})", done.returncode, 1)
    expect_in("the refusal", part, done.stderr)


def doctor(case, *flags):
    return subprocess.run([case.cluster.build / "kubectl-cocoon", "doctor", *flags], env=case.cluster.env, capture_output=True, text=True).stdout


def killed_at(calls, number):
    return [shutil.which("strace"), "-o/dev/null", f"-etrace={calls}", f"-einject={calls}:signal=KILL:when={number}"]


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
            env = dict(case.cluster.env, COCOON="", CLOUD_HYPERVISOR="", RELEASES_API=url, BUILD=case.cluster.build) | variables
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
                   env=dict(case.cluster.env, COCOON="/bin/false", CLOUD_HYPERVISOR="/bin/echo", BUILD=case.cluster.build))
    refuses(node.cocoon_host("install", newer), "do not run on this host")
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
    for name, address in (("a", "10.70.0.1"), ("b", "10.70.0.2"), ("twin", "10.70.0.2"), ("c", "10.70.0.3"), ("c-cocoon", "10.70.0.4")):
        cluster.register(name, address, is_vm_host=False)
    wait("the operator knows the nodes", PATIENCE, lambda: "c-cocoon" in cluster.table())
    agents = {node: as_user(cluster, AGENTS, "vk-cocoon", node) for node in ("a", "twin", "c", None)}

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
    ask("other-user", pem(), case.api)
    ask("own", pem())

    def decisions(name):
        return [each["type"] for each in case.api.must("GET", f"{REQUESTS}/{name}")["status"].get("conditions", [])]
    wait("the agent's own request is approved", PATIENCE, lambda: decisions("own") == ["Approved"])
    wait("the log has the others", PATIENCE, lambda: all(f"Request {name} is left" in cluster.operator.log.read_text() for name in wrong))
    expect("requests with a decision", [name for name in [*wrong, "other-user"] if decisions(name)], [])
    for name in wrong:
        case.api.must("DELETE", f"{REQUESTS}/{name}")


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
    node.network.stop()
    node.network.argv.append("--mtu=1300")
    node.network.start()
    wait("the taint", PATIENCE + 20, is_tainted)
    expect_in("doctor", f"Node {node.agent.name} gets no new guests: cannot change from {node.subnet()} with the MTU 1400",
              doctor(case, "--skip=crds,operator,kubelet,registry,network"))
    case.apply(cocoonset("late", nodePool=node.name))
    case.edit(toolboxes=[{"name": "desk", "mode": "static", "staticIP": "203.0.113.7", "staticVMID": "desk"}])
    wait("the static toolbox", PATIENCE, lambda: [pod for name, pod in case.pods("demo").items() if "desk" in name and is_ready(pod)])
    case.await_warning("FailedScheduling")
    expect("the new guest's node", case.placement()["late-0"], None)
    case.edit(toolboxes=[])
    node.network.stop()
    node.network.argv.pop()
    node.start()
    wait("the taint is gone", PATIENCE + 20, lambda: not is_tainted())
    case.await_running("late")
    expect("the first guest", case.boot_ids()["demo-0"], guests["demo-0"])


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
    refuses(remove(), "this host has a guest")
    node.start().agent.vk.start()
    node.agent.cocoon("snapshot", "save", "--name", "by-hand", case.vm_name())
    case.suspend()
    refuses(remove(), "the only copy of snapshot by-hand")
    node.agent.cocoon("snapshot", "rm", "by-hand")
    for registry in ("none", case.cluster.oci_registry + "/elsewhere"):
        node.env["OCI_REGISTRY"] = registry
        refuses(remove(), f"the only copy of snapshot {case.vm_name()}")
    node.env["OCI_REGISTRY"] = case.cluster.oci_registry
    expect("the end of the first removal", remove(under=killed_at("rmdir", 2)).returncode, -9)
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


def subnets(case):
    cluster = case.cluster
    node = LabNode(cluster, 19, is_vm_host=True).start().start_agent()
    case.nodes.append(node.agent)
    case.start(cocoonset(nodePool=node.name))
    subnet = node.subnet()

    def given():
        return {name: entry[1] for name, entry in cluster.table().items() if entry[1] != "-"}
    for number in range(9 - len(given())):
        cluster.register(f"first-{number}", f"10.71.0.{number + 1}", is_vm_host=True)
    wait("the operator names the remedy", PATIENCE, lambda: "all 8 of 10.92.0.0/19 are in use" in cluster.operator.log.read_text())
    full = given()
    expect("subnets", set(full.values()), {str(each) for each in ipaddress.ip_network("10.92.0.0/19").subnets(new_prefix=22)})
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
    sys.exit(run_suite([k3s_tunnel, downloads, programs, unfit_networks, certificates, rights, not_ready, removal], [subnets], cluster_class=EightSubnets))
