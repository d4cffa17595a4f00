"""Installations of the previous release, the changelog's upgrade from it, and upgrades that drop a value by mistake."""
import copy
import json
import pathlib
import re
import shlex
import shutil

import documented
from cases import expect_in
from cluster import Mismatch
from rig.shell import FOLDER, PATIENCE, get, run, say, sh, until
from scenario import expect

from . import installation
from .common import Guest, approve_request, await_condition, await_rollout, create_set, created, helm_upgrade, set_spec, vm_hosts

RELEASE = "0.8.0"
CHECKOUT = FOLDER / "release"
OWN_PROGRAMS, OWN_SUBNET, OWN_RANGE = "/opt/cocoon", "10.90.1.0/24", "10.90.0.0/16"
WIDER_RANGE = "10.88.0.0/13"  # it contains the default


def source():
    return pathlib.Path(run("hack/previous-release", RELEASE), "source")


def download():
    installation.download()
    run(source() / "hack/host-files", "--debian")


def in_release(script):
    """Runs it in an overlay of the release's built checkout."""
    if not CHECKOUT.exists():
        sh(f"""mkdir {CHECKOUT} {CHECKOUT}-upper {CHECKOUT}-work
               mount -t overlay -o lowerdir={source()},upperdir={CHECKOUT}-upper,workdir={CHECKOUT}-work overlay {CHECKOUT}""")
    return sh(f"cd {CHECKOUT}\n{script}")


def install_by_readme():
    host, = vm_hosts()
    installation.publish_guest_images()
    run("kubectl", "label", "node", host.name, installation.ALLOW_EMULATION)
    block = documented.block(source() / "README.md", "helm install")
    expect_in("the guest's kernel", "-cloud-amd64", in_release(f"HOST={host.name}\n{block}"))


def prepare_by_hand(host):
    """The programs and the network of docs/reference/cocoon-cli.md. The rig's hosts have no packages for QEMU, so it comes from the bundle."""
    files, folder = CHECKOUT / "build/host-files", host.path(OWN_PROGRAMS)
    in_release(f"make build/release/cocoon-launcher build/release/cocoon-qemu-static; HOST_RUNTIME=qemu hack/host-files {files}")
    shutil.copytree(files / "qemu-tools", folder / "tools", symlinks=True)
    shutil.copytree(files / "qemu", folder / "qemu/current", symlinks=True)
    (folder / "cni").mkdir()
    (folder / "cni/cocoon-bridge.conflist").write_text(json.dumps({"cniVersion": "1.0.0", "name": "cocoon-bridge", "plugins": [{
        "type": "bridge", "bridge": "cocoon0", "isGateway": True, "mtu": 1460,
        "ipam": {"type": "host-local", "subnet": OWN_SUBNET, "routes": [{"dst": "0.0.0.0/0"}]}}]}))
    for rule in (f"-t nat -A POSTROUTING -s {OWN_SUBNET} ! -d {OWN_RANGE} ! -o cocoon0 -j MASQUERADE",
                 "-A FORWARD -i cocoon0 -j ACCEPT", "-A FORWARD -o cocoon0 -j ACCEPT"):
        host.run("iptables", *rule.split())


def install_on_own_host():
    """The chart's own defaults, apart from what describes the host and the cluster, and the mode Audit."""
    host, = vm_hosts()
    installation.publish_guest_images()
    in_release('make images install-plugin; printf %s "$LOGIN" | hack/push-images --login-stdin "$REGISTRY"')
    prepare_by_hand(host)
    variables = {"COCOON_CNI_CONF_DIR": f"{OWN_PROGRAMS}/cni", "PATH": f"{OWN_PROGRAMS}/tools/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
    node = {"cocoonBinary": f"{OWN_PROGRAMS}/tools/bin/cocoon", "defaultNetwork": "cocoon-bridge", "guestNetwork": {"mode": "Audit", "cidrs": [OWN_RANGE]},
            "extraEnv": [{"name": name, "value": value} for name, value in variables.items()]}
    in_release("helm install cocoon charts/cocoon -n cocoon-system --create-namespace --wait -f build/images/values.yaml "
               f'--set registry.url="$REGISTRY/snapshots",clusterId=rig,hosts.prepare=false --set-json {shlex.quote(json.dumps({"node": node}))}')
    run("kubectl", "label", "node", host.name, installation.ALLOW_EMULATION, "cocoonstack.io/vm-host=true")
    approve_request(host)
    await_condition(f"node/{host.virtual_node}", "VMHostReady")
    create_set("sandbox-own")
    Guest.of_readme()


def agent_version():
    return get("node", vm_hosts()[0].virtual_node)["status"]["nodeInfo"]["kubeletVersion"]


def refusal_of(script):
    """What Helm and the hook's check say about an upgrade that must fail and change no workload."""
    def workloads():
        return {each["metadata"]["name"]: each["metadata"]["generation"] for each in get("deployments,daemonsets", "-A")["items"]}
    before = workloads()
    sh("kubectl delete jobs -n cocoon-system --all --cascade=foreground")
    text = sh(f"if ({script}) 2>&1; then exit 1; fi; kubectl logs -n cocoon-system -l job-name --tail=-1")
    expect("the workloads after the refusal", workloads(), before)
    return text


def follow_changelog(flags=""):
    """With a running and a paused guest."""
    block = documented.block("CHANGELOG.md", "helm upgrade").rstrip()
    running, old = Guest.of_readme(), agent_version()
    with created("CocoonSet", "paused", set_spec()):
        paused = Guest("paused")
        paused.suspend()
        until("the paused guest's VM has ended", lambda: len(running.host().vms()) == 1)
        process = running.host().vms()
        sh(f"{block} {flags} --timeout={4 * PATIENCE}s")
        await_rollout()
        until("the new agent", lambda: agent_version() != old)
        say(f"  {old} to {agent_version()}")
        running.expect_kept()
        expect("the running guest's process", running.host().vms(), process)
        paused.resume()
    running.suspend()
    running.resume()


def upgrade_prepared():
    follow_changelog()


def upgrade_own_host():
    """The host keeps the release's cocoon-qemu."""
    follow_changelog("--set node.guestNetwork.mode=Enforce")


def stored_values():
    """Those of the last upgrade that succeeded."""
    revision = json.loads(sh("helm history cocoon -n cocoon-system -o json"))
    deployed, = (each["revision"] for each in revision if each["status"] == "deployed")
    return json.loads(sh(f"helm get values cocoon -n cocoon-system -o json --revision={deployed}"))


def upgrade_with(values, *dropped):
    """The command of an upgrade whose values file lacks these values."""
    values = copy.deepcopy(values)
    for name in dropped:
        *parents, key = name.split(".")
        group = values
        for parent in parents:
            group = group[parent]
        del group[key]
    (file := FOLDER / "values.json").write_text(json.dumps(values))
    return f"helm upgrade cocoon charts/cocoon -n cocoon-system -f {file} --wait --timeout={4 * PATIENCE}s"


def expect_refused(guest, command, remedy):
    text = refusal_of(command)
    if not (line := re.search(f".*{re.escape(remedy)}.*", text)):
        raise Mismatch(f"the refusal of {command} lacks {remedy!r}:\n{text}")
    say(f"  {line[0]}")
    guest.expect_kept()


def dropped_from_prepared():
    guest, values = Guest.of_readme(), stored_values()
    for setting, remedy in (("hosts.prepare=false,node.guestNetwork.cidrs={10.92.0.0/14}", "hosts.prepare=true"),
                            ("hosts.runtime=cli", "hosts.runtime=qemu"),
                            ("node.guestNetwork.cidrs={10.100.0.0/14}", "10.92.0.0/22")):
        expect_refused(guest, f"{upgrade_with(values)} --set '{setting}'", remedy)
    helm_upgrade(f"--set=node.guestNetwork.cidrs={{{WIDER_RANGE}}}")
    expect_refused(guest, upgrade_with(stored_values(), "node.guestNetwork.cidrs"), f"node.guestNetwork.cidrs={{{WIDER_RANGE}}}")


def dropped_from_own_host():
    guest = Guest.of_readme()
    helm_upgrade("--set=encryption.mode=Encrypt")
    values = stored_values()
    for name, remedy in (("hosts.prepare", "hosts.prepare=false"), ("node.guestNetwork.cidrs", "node.guestNetwork.cidrs"),
                         ("encryption.mode", "encryption.mode=Encrypt"), ("clusterId", "clusterId=rig")):
        expect_refused(guest, upgrade_with(values, name), remedy)
