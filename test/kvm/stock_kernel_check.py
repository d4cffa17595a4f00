#!/usr/bin/env python3
"""Cocoon on a distribution's modular kernel, right after a boot (stock_host.py). The control plane, a node for pods and all
servers run outside the emulated host. Each case boots it again."""
import contextlib
import os
import pathlib
import re
import subprocess
import sys

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[2] / folder) for folder in ("test/cluster", "hack")]
import host_root  # noqa: E402
from cases import PATIENCE, cocoonset, expect, expect_in, run_suite  # noqa: E402
from cluster import REPO, Mismatch, enter_namespace, wait  # noqa: E402
from credential_lab import CA_SECRET, add_https_servers, egress, served  # noqa: E402
from https_probe import API, GIT, UNLISTED  # noqa: E402
from lab_machine import RESOLVER  # noqa: E402
from old_releases import folder_of  # noqa: E402
from shared_address import SharedAddress, listed  # noqa: E402
from stock_host import StockHost  # noqa: E402
from tunnel_lab import AGENTS, LabNode, TunnelCluster  # noqa: E402

FAULTY_RELEASE, OK, ECHO = "0.8.0", served(), 7000
CURL_TIMEOUT = 28  # its exit status
# Modules that the host works without until the probe, with the options that it must name for them.
OPTIONS = {"tun": "TUN", "nft_redir": "NFT_REDIR", "br_netfilter": "BRIDGE_NETFILTER", "nft_meta_bridge": "NFT_BRIDGE_META",
           "nft_fib_inet": "NFT_FIB_INET", "nft_limit": "NFT_LIMIT", "nf_conntrack_netlink": "NF_CT_NETLINK",
           "nft_reject_inet": "NFT_REJECT_INET", "nfnetlink_queue": "NETFILTER_NETLINK_QUEUE", "nft_queue": "NFT_QUEUE",
           "xt_NFQUEUE": "NFT_QUEUE", "tcp_diag": "INET_DIAG_DESTROY", "nft_masq": "NFT_MASQ", "nft_nat": "NFT_NAT", "vxlan": "VXLAN"}
ALL_USES = "guests firewall domains credentials masquerading tunnel"


class StockCluster(TunnelCluster):
    def start_servers(self):
        super().start_servers()
        add_https_servers(self)

    def start_daemons(self):
        super().start_daemons()
        self.pod_node = LabNode(self, 1, is_vm_host=False).start()
        self.host = StockHost(self, {"new": self.build} | ({"old": folder_of(FAULTY_RELEASE)} if wants_old_release() else {}))


def wants_old_release():
    return release_0_8_0_closes_both_ports.__name__ in sys.argv


@contextlib.contextmanager
def booted(case, **options):
    with case.cluster.host.fresh(**options) as host:
        expect("modules of the network after the boot",
               {name for name in host.loaded_modules() if re.match("nf|x_?t|br|tun|vxlan|veth|.*_diag", name)}, set())
        try:
            yield host
        except Mismatch as mismatch:
            raise Mismatch(f"{mismatch}\n{host.logs()}") from None


def prepare(case, host):
    """In the order of the chart's pods. Returns the servers."""
    lab = SharedAddress(case)
    case.kubectl("create", "role", "secrets", "--verb=get,patch", "--resource=secrets")
    case.kubectl("create", "rolebinding", "secrets", "--role=secrets", f"--serviceaccount={AGENTS}:vk-cocoon")
    host.start_network()
    host.install()
    host.start_agent(VK_GUEST_DNS_UPSTREAMS=f"{RESOLVER}:{lab.dns_port}", VK_EGRESS_CA_SECRET=f"{case.namespace}/{CA_SECRET}")
    return lab


def start(case, host, name, **spec):
    case.apply(cocoonset(name, nodePool=host.name, **spec))
    case.await_running(name)
    return case.pods(name)[f"{name}-0"]


def fetch(host, pod, url, flags="", seconds=PATIENCE):
    """An outcome as in https_probe.py, "closed" or "timeout"."""
    output = host.in_guest(pod, f"curl -s -m {seconds} --cacert /home/roots.crt -w ' %{{http_code}}' {flags} {url} || echo \" exit $?\"")
    if failure := re.search(r"exit (\d+)$", output):
        return {CURL_TIMEOUT: "timeout", 35: "closed", 52: "closed", 55: "closed", 56: "closed"}.get(int(failure[1]), output)
    body, _, status = output.rpartition(" ")
    return f"{status} {body}"


def fetch_neighbour(host, pod, lab, port):
    return fetch(host, pod, f"{'https' if port == 443 else 'http'}://{UNLISTED}/", f"--resolve {UNLISTED}:{port}:{lab.shared}")


def expect_names_checked(case, host, lab):
    guest = start(case, host, "demo", egress=listed(API))
    expect("the listed name on ports 80 and 443", [fetch(host, guest, f"{scheme}://{API}/") for scheme in ("http", "https")], [OK] * 2)
    expect("its neighbour", [fetch_neighbour(host, guest, lab, port) for port in (80, 443)], ["closed"] * 2)
    expect("what the server saw", lab.seen(), {API})
    expect("the Node", [host.condition(kind)[:2] for kind in ("VMHostReady", "GuestFirewallReady")],
           [("True", "HostReady"), ("True", "Enforce")])


def names_tunnel_and_credentials_after_a_boot(case):
    with booted(case) as host:
        lab = prepare(case, host)
        expect_names_checked(case, host, lab)
        expect("modules for the queue", host.loaded_modules() & {"nft_queue", "xt_NFQUEUE"}, {"nft_queue"})

        guest, pod = start(case, host, "open"), case.cluster.pod_node.add_pod(case.namespace, "peer")
        expect("the neighbour without a list", [fetch_neighbour(host, guest, lab, port) for port in (80, 443)], [OK] * 2)
        with pod.listen(ECHO) as listener:
            wait("a pod of another node", PATIENCE, lambda: fetch(host, guest, f"http://{pod.address}:{ECHO}/", seconds=5) == "200 hello")
            expect("the source behind the tunnel", listener.received[-1][0], guest["status"]["podIP"])

        key = lab.add_secret()
        guest = start(case, host, "keyed", egress=egress({API: "key"}, GIT))
        lab.await_reason("Ready", "keyed")
        host.write("/home/egress-ca.crt", lab.ca()["tls.crt"])
        expect("a request with a credential, one without, and the neighbour",
               [fetch(host, guest, f"https://{API}/", "--cacert /home/egress-ca.crt"), fetch(host, guest, f"https://{GIT}/"),
                fetch_neighbour(host, guest, lab, 443)], [served(key), OK, "closed"])


def names_with_only_the_iptables_target(case):
    with booted(case, withheld=["nft_queue"]) as host:
        expect_names_checked(case, host, prepare(case, host))
        expect("modules for the queue", host.loaded_modules() & {"nft_queue", "xt_NFQUEUE"}, {"xt_NFQUEUE"})


def named_options(text):
    return set(re.findall(r"CONFIG_(\w+)", text))


def the_probe_names_withheld_modules(case):
    def probe():
        return host.run(f"/home/new/vk-cocoon --check-kernel {ALL_USES} || echo exit $?")

    with booted(case, withheld=OPTIONS) as host:
        expect("the options", named_options(probe()), set(OPTIONS.values()))
        expect_in("the probe's output", "modprobe -a tun nft_redir br_netfilter", probe())
        expect_in("the probe's output", "exit 1", probe())

        host.restore(*(OPTIONS.keys() - {"vxlan", "nft_fib_inet"}))
        try:
            refusal = f"it succeeded: {host.install()}"
        except Mismatch as failure:
            refusal = str(failure).splitlines()[-1]
        expect_in("the installation", "cannot run guests: Linux ", refusal)
        expect("its options", named_options(refusal), {"VXLAN", "NFT_FIB_INET"})
        host.run("test ! -e /home/host/tools")

        host.restore("vxlan")
        prepare(case, host)
        status, reason, message = host.condition("VMHostReady")
        print(f"     {reason}: {message}", flush=True)
        expect("the Node", (status, reason, named_options(message)), ("False", "MissingKernelFeature", {"NFT_FIB_INET"}))
        host.restore("nft_fib_inet")
        expect("the probe of the whole kernel", probe(), "")
        wait("the Node recovers without a restart", 2 * PATIENCE,
             lambda: [host.condition(kind)[0] for kind in ("VMHostReady", "GuestFirewallReady")] == ["True"] * 2, 1)


def release_0_8_0_closes_both_ports(case):
    """It shows that this suite sees a module that does not load."""
    with booted(case, programs="old") as host:
        lab = prepare(case, host)
        case.apply(cocoonset(nodePool=host.name, egress=listed(API)))
        guest = wait("the guest's address", PATIENCE, lambda: [pod for pod in case.pods().values() if pod["status"].get("podIP")])[0]
        wait("the name resolves", PATIENCE, lambda: lab.shared in host.in_guest(guest, f"busybox nslookup -type=a {API}"))
        outcomes = [fetch(host, guest, f"{scheme}://{API}/", seconds=10) for scheme in ("http", "https")]
        _, reason, message = host.condition("GuestFirewallReady")
        print(f"     ports 80 and 443: {outcomes}\n     {reason}: {message}", flush=True)
        expect("the listed name, the server and the Node", (outcomes, lab.seen(), reason), (["timeout"] * 2, set(), "NameCheckUnavailable"))


if __name__ == "__main__":
    if not os.environ.get("CLUSTER_NAMESPACE") and "--list" not in sys.argv:
        subprocess.run([REPO / "hack/host-files", "--debian"], env=dict(os.environ, HOST_RUNTIME="cli"), stdout=subprocess.DEVNULL, check=True)
        host_root.cached(StockHost.more_packages)
        host_root.kernel()
        if wants_old_release():
            folder_of(FAULTY_RELEASE)
    enter_namespace()
    sys.exit(run_suite([], [names_tunnel_and_credentials_after_a_boot, names_with_only_the_iptables_target,
                            the_probe_names_withheld_modules, release_0_8_0_closes_both_ports],
                       cluster_class=StockCluster, on_request=[release_0_8_0_closes_both_ports]))
