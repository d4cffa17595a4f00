"""How each server is configured, and when it is ready."""
import os

from . import api, credentials, network, registry, resident, runtime, web
from .commands import NETWORK_VARIABLES, SYSTEM_PATH, Failure, wait
from .data import Data
from .processes import Process, Spec

# In the order in which they stop.
CONTROLLERS = ("cocoon-operator", "kube-scheduler", "kube-controller-manager")
NODE_AGENT = "vk-cocoon"
STORAGE = ("docker-registry", "kube-apiserver", "etcd")


def _start(data: Data, name: str, flags: list[str], env: dict[str, str] | None = None, inputs: str = "", stop_seconds: int = 10,
           sockets: tuple[str, ...] = ()) -> Process:
    process, program = Process(data, name), data.bin / name
    if name in credentials.USERS:
        flags = [*flags, f"--kubeconfig={credentials.kubeconfig_file(data, name)}"]
        inputs += data.address("api")
    process.start(Spec([str(program), *flags], {"PATH": SYSTEM_PATH, "HOME": str(data.private), **(env or {})},
                       f"{program.stat().st_mtime_ns} {inputs}", stop_seconds, sockets))
    return process


def _await_readyz(process: Process, address: str) -> None:
    process.wait_until_ready(lambda: web.error_of(lambda: web.request("GET", f"http://{address}/readyz")))


def _daemon_environment(data: Data) -> dict[str, str]:
    (data.private / "tmp").mkdir(exist_ok=True)
    return {"OCI_REGISTRY": registry.snapshots(data), "DOCKER_CONFIG": str(data.private), "TMPDIR": f"{data.private}/tmp",
            "LOG_FORMAT": "text"}


def start_storage(data: Data) -> None:
    pki = credentials.path(data, "")
    # etcd wants host:port even for a socket, which it creates under that name in its working directory.
    sockets = ("localhost:1", "localhost:2")
    client, peer = (f"unix://{name}" for name in sockets)
    etcd = _start(data, "etcd", ["--data-dir=etcd", "--logger=zap", "--log-level=warn", "--enable-grpc-gateway=false",
                                 f"--listen-client-urls={client}", f"--advertise-client-urls={client}", f"--listen-peer-urls={peer}",
                                 f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=default={peer}"], sockets=sockets)
    registry.configure(data)
    store = Process(data, "docker-registry")
    store.start(Spec([*resident.command("local.collector"), str(data.root)],
                     {"PATH": SYSTEM_PATH, "OTEL_TRACES_EXPORTER": "none"}))
    etcd.wait_until_ready(lambda: "" if (data.private / sockets[0]).exists() else "it has no socket yet")
    server = _start(data, "kube-apiserver", [
        f"--etcd-servers=unix://{data.private}/{sockets[0]}", "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
        f"--secure-port={data.state.ports['api']}", "--permit-address-sharing", "--endpoint-reconciler-type=none",
        "--service-cluster-ip-range=10.96.0.0/16", f"--tls-cert-file={pki}/api.crt", f"--tls-private-key-file={pki}/api.key",
        "--anonymous-auth=false", "--authorization-mode=RBAC", f"--token-auth-file={pki}/tokens.csv", f"--client-ca-file={pki}/ca.crt",
        "--service-account-issuer=https://kubernetes.default.svc", f"--service-account-key-file={pki}/service-account.key",
        f"--service-account-signing-key-file={pki}/service-account.key", "--kubelet-preferred-address-types=InternalIP",
        f"--kubelet-certificate-authority={pki}/ca.crt", f"--kubelet-client-certificate={pki}/kubelet-client.crt",
        f"--kubelet-client-key={pki}/kubelet-client.key"], stop_seconds=3)
    store.wait_until_ready(lambda: web.error_of(lambda: registry.call(data, "GET", "/v2/")))
    server.wait_until_ready(lambda: web.error_of(lambda: api.call(data, "GET", "/readyz")))


def is_api_ready(data: Data) -> bool:
    return Process(data, "kube-apiserver").is_running() and not web.error_of(lambda: api.call(data, "GET", "/readyz"))


def start_node_agent(data: Data) -> None:
    """It restores each VM that its last SIGTERM has saved."""
    ports = data.state.ports
    env = {name: os.environ[name] for name in (*NETWORK_VARIABLES, "COCOON_QEMU_TEST") if name in os.environ}
    env |= runtime.environment(data) | _daemon_environment(data) | {
        "VK_NODE_NAME": "local", "VK_NODE_IP": network.gateway(data), "VK_NODE_PODS": "250",
        "VK_NODE_STORAGE": "4Ti",  # the guests' disks are sparse
        "VK_KUBELET_BIND_ADDRESS": "127.0.0.1", "VK_KUBELET_PORT": str(ports["kubelet"]),
        "VK_METRICS_ADDR": data.address("metrics"), "VK_PEER_ADDR": data.address("peer"),
        "VK_TLS_CERT": str(credentials.path(data, "kubelet.crt")), "VK_TLS_KEY": str(credentials.path(data, "kubelet.key")),
        "VK_CLIENT_CA": str(credentials.path(data, "ca.crt")),
        "VK_COCOON_BIN": runtime.program(data), "VK_COCOON_MACOS_BIN": str(data.bin / "cocoon-macos"),
        "VK_STAGING_DIR": f"{data.private}/staging", "VK_COCOON_SNAPSHOT_DIR": f"{data.vms}/snapshot/localfile",
        "VK_LEASES_PATH": f"{data.vms}/net/leases.json", "VK_COCOON_NET_CONTROL_SOCKET": "none",
        "VK_COPY_INTERVAL_SECONDS": "0",  # the registry is on the guests' own disk
        "VK_HIBERNATE_ON_SHUTDOWN": "always", "VK_REQUIRE_KVM": "false",
        "VK_ALLOWED_IMAGE_REGISTRIES": ",".join(registry.grants(data)),
        "VK_DEFAULT_NETWORK": network.NAME, "VK_GUEST_CIDRS": data.state.subnet, "VK_GUEST_DNS_PORT": str(ports["dns"]),
        "VK_EGRESS_CA_SECRET": "cocoon-node/cocoon-egress-ca"}
    inputs = f"{network.resolvers()} {data.boot_layer.stat().st_mtime_ns}"
    _start(data, NODE_AGENT, [], env, inputs, stop_seconds=3600)
    await_node_agent(data)


def await_node_agent(data: Data) -> None:
    _await_readyz(Process(data, NODE_AGENT), data.address("metrics"))


def check_node(data: Data) -> None:
    def obstacle() -> str:
        for node in api.items(data, "/api/v1/nodes?fieldSelector=metadata.name=local"):
            for kind in ("Ready", "GuestFirewallReady"):
                if (found := api.condition(node, kind)).get("status") != "True":
                    return f"{kind}: {found.get('message', 'not reported')}"
            return ""
        raise Failure("the Node `local` was deleted; run make down and make up")
    wait("the Node", obstacle, 90)


def disk_pressure(data: Data) -> str:
    """The Node's message; empty if it has enough space."""
    nodes = api.items(data, "/api/v1/nodes?fieldSelector=metadata.name=local")
    found = api.condition(nodes[0], "VMDiskPressure") if nodes else {}
    return str(found["message"]) if found.get("status") == "True" else ""


def start_controllers(data: Data) -> None:
    """Only while the node agent runs, or they would take its Node for lost."""
    common, pki = ["--secure-port=0", "--leader-elect=false"], credentials.path(data, "")
    _start(data, "kube-scheduler", common)
    _start(data, "kube-controller-manager", [
        *common, "--use-service-account-credentials", f"--service-account-private-key-file={pki}/service-account.key",
        f"--root-ca-file={pki}/ca.crt", f"--flex-volume-plugin-dir={data.private}/tmp", "--kube-api-qps=200", "--kube-api-burst=200"])
    operator = _start(data, "cocoon-operator", ["--lease-namespace=cocoon-system", "--metrics-bind-address=0",
                                                f"--health-probe-bind-address={data.address('operator')}"],
                      _daemon_environment(data), stop_seconds=35)
    _await_readyz(operator, data.address("operator"))
    Process(data, "kube-controller-manager").wait_until_ready(
        lambda: web.error_of(lambda: api.call(data, "GET", "/api/v1/namespaces/default/serviceaccounts/default")))


def stop(data: Data, *names: str) -> None:
    for name in names:
        Process(data, name).stop()
