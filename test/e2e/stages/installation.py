"""The blocks of the README and docs/install.md, as printed."""
import pathlib
import re

import documented
from cases import expect_in
from cluster import REPO, Mismatch, wait
from oci_layout import entry
from plain_images import busybox_entries
from rig import downloads, services
from rig.host import hosts
from rig.shell import COMMAND_SECONDS_MAX, Command, get, run, say, sh, until
from scenario import expect

from .common import DATA, IMAGE, PROGRAMS, QEMU, Guest, await_condition, await_one_vm, created, set_spec, vm_hosts, with_login

ALLOW_EMULATION, NOT_READY = "cocoonstack.io/allow-emulation=true", "cocoonstack.io/vm-host-not-ready"
# Of the libraries that our programs link, a host has only glibc, and libmnl for its iptables.
NOT_ON_HOSTS = r"qemu.*|mkfs\..*|ip|nft|lib(archive|crypto|curl|ev|glib|jansson|mbedtls|ssl|yaml|z|zstd)[-.].*"


def download():
    run("hack/host-files", "--debian")


def publish_guest_images():
    """Small stand-ins for the images that the README and the chart name. They have no trusted roots."""
    programs = ["/usr/bin/curl", "/bin/bash"]
    files = {*programs, *re.findall(r"(/\S+) \(0x", run("ldd", *programs))}
    services.publish([*busybox_entries(), *(entry(file[1:], pathlib.Path(file).read_bytes(), mode=0o755) for file in sorted(files)),
                      entry("etc/passwd", b"root:x:0:0::/root:/bin/sh\nuser:x:1000:1000::/home/user:/bin/bash\n"),
                      entry("root/"), entry("home/user/", uid=1000, gid=1000)], {"Cmd": ["sh"]}, IMAGE)
    services.publish(busybox_entries(), {"Cmd": ["sh"]}, "busybox:1.37")


def expect_no_emulation(host):
    """The host takes neither the README's guest, which may be older than its virtual Node, nor one that is created later."""
    def refusal():
        return next((condition for condition in get("node", host.virtual_node)["status"]["conditions"]
                     if (condition["type"], condition["status"], condition["reason"]) == ("VMHostReady", "False", "NoKVM")), None)
    expect_in("the host's refusal", ALLOW_EMULATION, until("the host reports NoKVM", refusal)["message"])
    until("only the refusal keeps guests away", lambda: [
        taint["key"] for taint in get("node", host.virtual_node)["spec"]["taints"]
        if not taint["key"].startswith("virtual-kubelet.io/")] == [NOT_READY])
    with created("CocoonSet", "later", set_spec()):
        await_condition("pod/later-0", "PodScheduled=False")
        expect("the nodes of both guests", [pod["spec"].get("nodeName") for pod in get("pods")["items"]], [None, None])
    expect("the host's VMs", host.vms(), [])


def install():
    """No host has KVM, so the block's last command waits until the administrator allows emulation."""
    *others, host = vm_hosts()
    block = documented.block("README.md", "helm install")
    expect("the block of docs/install.md", documented.block("docs/install.md", "helm install"), block)
    expect("there are at most six commands", len(block.replace("\\\n", " ").splitlines()) <= 6, True)
    expect("what a bare host must not have", [
        path for path in downloads.host_root().rglob("*") if re.fullmatch(NOT_ON_HOSTS, path.name)], [])
    publish_guest_images()

    readme = Command("env", f"HOST={host.name}", "sh", "-ec", block)
    wait("the chart reaches the hosts", COMMAND_SECONDS_MAX, lambda: not readme.is_running() or host.path(PROGRAMS).exists(), 1)
    wait("the block's last command", COMMAND_SECONDS_MAX, lambda: not readme.is_running() or get("pods")["items"], 3)
    if not readme.is_running():
        raise Mismatch(f"the block ended before emulation was allowed:\n{readme.result()}")
    expect_no_emulation(host)
    run("kubectl", "label", "node", host.name, ALLOW_EMULATION)
    printed = readme.result().splitlines()[-1]
    say(f"  {printed}")
    expect("box.run() printed the guest's kernel", bool(re.fullmatch(r"Linux .*-cloud-amd64 .*", printed)), True)
    expect("the host's VMs", len(host.vms()), 1)
    expect("who can read the login", (REPO / "build/images/values.yaml").stat().st_mode & 0o777, 0o600)
    expect_in("the plugin's status", Guest.of_readme().name, sh("kubectl cocoon status"))

    for other in others:
        run("kubectl", "label", "node", other.name, ALLOW_EMULATION, "cocoonstack.io/vm-host=true")
        await_condition(f"node/{other.virtual_node}", "VMHostReady")


def helm_test():
    expect_in("the report", "resumed with its memory", sh(documented.block("docs/install.md", "helm test")))
    report = with_login("! kubectl cocoon doctor --sandbox=busybox:absent --timeout=5s 2>&1")
    for part in ('step "boot"', "test.image"):
        expect_in("the report of a missing image", part, report)
    until("the test's sets are gone", lambda: not get("cocoonsets", "-n", "cocoon-test")["items"])
    await_one_vm()


def expect_removal_refused(guest):
    host = guest.host()
    pods = f"kubectl get pods -n cocoon-node --field-selector spec.nodeName={host.name} -l app.kubernetes.io/name"
    daemons = f"{pods}!=cocoon-removal -o custom-columns=:.metadata.uid,:.metadata.deletionTimestamp"
    before = sh(daemons)
    run("kubectl", "label", "node", host.name, "--overwrite", "cocoonstack.io/vm-host=remove")
    until("the refusal", lambda: "this host has a guest" in sh(f"{pods}=cocoon-removal -o jsonpath={{.items[*].status}}"))
    guest.expect_kept()
    expect("the pods of the agent and the network", sh(daemons), before)


def uninstall():
    expect_removal_refused(Guest.of_readme())
    sh(documented.block("docs/install.md", "helm uninstall"))
    for host in hosts():
        network = host.in_network("ip link; ip rule; ip route show table all; nft list tables") + host.run("iptables-save")
        expect(f"files on {host.name}", [*host.path(PROGRAMS).iterdir(), *host.path(DATA).iterdir()], [])
        expect(f"devices and rules on {host.name}",
               re.findall(r".*(?:cocoon[-_](?:br|vx|host)|^table \w+ cocoon|lookup 847|table 847).*", network, re.M), [])
        mount_points = host.run("cut", "-d", " ", "-f2", "/proc/mounts")
        expect(f"mounts on {host.name}", re.findall(".*(?:cocoon|netns/(?!cni-)).*", mount_points), [])
        expect(f"processes on {host.name}", [name for name in (QEMU, "cocoon", "vk-cocoon", "haproxy") if host.pids_of(name)], [])
    nodes = [node["metadata"] for node in get("nodes")["items"]]
    expect("the Nodes", [node["name"] for node in nodes], [host.name for host in hosts()])
    expect("our labels on them", [label for node in nodes for label in node["labels"] if "cocoon" in label], [])
