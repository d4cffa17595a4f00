"""What administrators do to hosts that have guests."""
import contextlib
import filecmp
import os
import pathlib
import shutil
import ssl
import tempfile
import time

from cases import expect_in
from rig.shell import Command, get, run, say, sh, until
from scenario import expect

from .calls import Calls, calling_spec
from .common import (PROGRAMS, QEMU, Guest, await_condition, await_event, await_rollout, created, guests_on, helm_upgrade, other_than,
                     push_images, vm_hosts, with_login)
from .guests import ALLOW_CREDENTIALS, egress

OUTDATED = "guest(s) still run on an older QEMU"
REFUSAL, GUARD_SECONDS = "no pod may name its node", 30
AUTOSCALERS = ("karpenter.sh/disrupted", "karpenter.sh/disruption", "ToBeDeletedByClusterAutoscaler")
LONG_COMMAND = """
import sys
from cocoon_sandbox import attach
script = "echo before; echo started >> /tmp/starts; until [ -e /tmp/moved ]; do sleep 1; done; echo after; exit 3"
result = attach(sys.argv[1]).shell(script, timeout=1800)
print(result.text, result.exit_code)
"""


def drain():
    """One call of the client begins before the drain, and gets its result from the other host."""
    guest = Guest.of_readme()
    source = guest.host()
    call = Command("python3", "-c", LONG_COMMAND, guest.name)
    until("the command runs", lambda: guest.sh("cat /tmp/starts"))
    run("kubectl", "drain", source.name, "--ignore-daemonsets", "--timeout=15m")
    expect("the host's VMs when the drain returns", source.vms(), [])
    guest.expect_kept()
    expect("the guest has moved, and the call still waits", (guest.host() != source, call.is_running()), (True, True))
    guest.sh("touch /tmp/moved")
    expect("the output and the exit code", call.result().split(), ["before", "after", "3"])
    expect("the command's starts", guest.sh("cat /tmp/starts; rm /tmp/starts /tmp/moved"), "started")
    run("kubectl", "uncordon", source.name)


def refused_guard():
    """An admission policy refuses pods with spec.nodeName, and so the guard pod. The refusal is reported until the
    policy is removed, and the guard pod then holds up a drain."""
    other = Guest.of_readme().host()
    host, policies = other_than(other), {"api": "admissionregistration.k8s.io/v1"}
    policy = {"matchConstraints": {"resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}]},
              "validations": [{"expression": "!has(object.spec.nodeName)", "message": REFUSAL}]}

    def guards():
        return get("pods", "-n", "cocoon-system", "-l", "cocoonstack.io/host-guard", f"--field-selector=spec.nodeName={host.name}")["items"]
    until("the host has no guard", lambda: not guards())
    with Calls() as calls, contextlib.ExitStack() as stack:
        with (created("ValidatingAdmissionPolicy", "no-node-name", policy, **policies),
              created("ValidatingAdmissionPolicyBinding", "no-node-name", {"policyName": "no-node-name", "validationActions": ["Deny"]}, **policies)):
            until("the policy is in force", lambda: REFUSAL in sh(
                """! kubectl run probe --image=none --dry-run=server --overrides='{"spec": {"nodeName": "none"}}' 2>&1"""))
            guest, = stack.enter_context(guests_on(host, {"guarded": calling_spec("guarded")}))
            expect_in("the Warning", REFUSAL, await_event(host.name, "HostGuardNotRunning"))
            await_condition(f"node/{host.name}", "VMHostUnprotected")
            unprotected = f"host {host.name} is not protected"
            expect_in("doctor's report", unprotected, with_login("! kubectl cocoon doctor 2>&1"))
            expect_in("the report of helm test", unprotected, sh(
                "if helm test cocoon -n cocoon-system --timeout 20m; then exit 1; fi; kubectl logs -n cocoon-system cocoon-doctor"))
            expect("the guards", guards(), [])
        removed = time.monotonic()
        until("the guard exists", guards)
        say(f"  the guard came {(seconds := time.monotonic() - removed):.1f} s after the policy was removed")
        expect(f"it came within {GUARD_SECONDS} s", seconds < GUARD_SECONDS, True)
        until("the condition is gone", lambda: "VMHostUnprotected" not in [each["type"] for each in get("node", host.name)["status"]["conditions"]])
        calls.await_next(guest.name, host)
        run("kubectl", "drain", host.name, "--ignore-daemonsets", "--timeout=15m")
        expect("the host's VMs when the drain returns", host.vms(), [])
        run("kubectl", "uncordon", host.name)
        guest.expect_kept()
        calls.expect_route(guest.name, host, other)


def autoscaler_taints():
    """An upgrade replaces the agent of a host that an autoscaler is draining, also with a user's own node.tolerations."""
    host = Guest.of_readme().host()

    def agent():
        pod, = get("pods", "-n", "cocoon-node", "-l", "app.kubernetes.io/name=vk-cocoon", f"--field-selector=spec.nodeName={host.name}")["items"]
        return pod["metadata"]["uid"]
    before = agent()
    run("kubectl", "taint", "node", host.name, *(f"{key}:NoSchedule" for key in AUTOSCALERS))
    helm_upgrade('--set-json=node.tolerations=[{"key": "mine", "operator": "Exists"}]')
    expect("the host has a new agent", agent() != before, True)
    Guest.of_readme().expect_kept()
    run("kubectl", "taint", "node", host.name, *(f"{key}-" for key in AUTOSCALERS))
    until("the virtual Node takes guests", lambda: not get("node", host.virtual_node)["spec"].get("unschedulable"))


def new_values():
    """Those for GKE and EKS, where the agent serves the kubelet's certificate, and an MTU that has to wait."""
    guest = Guest.of_readme()
    host = guest.host()

    def state():
        return host.vms(), get("secret", "-n", "cocoon-node", "cocoon-host-network")["data"]
    before = state()
    expect_in("Helm's notes", "the hosts keep the MTU 1400", helm_upgrade(
        "-f", "charts/cocoon/profiles/gke.yaml", "-f", "charts/cocoon/profiles/eks.yaml", ALLOW_CREDENTIALS,
        "--set=node.logFormat=text,hosts.mtu=1300"))
    guest.expect_kept()
    expect("the guest's process and the hosts' table", state(), before)
    expect("the agent's certificate", *(ssl.get_server_certificate((host.address, port)) for port in (10350, 10250)))


def reboot():
    guest = Guest.of_readme()
    host = guest.host()
    host.shut_down()
    host.power_on()
    guest.expect_kept()
    expect("the guest's host", guest.host(), host)
    egress()
    await_rollout()


def upgrade_to_new_bundle():
    """Returns its id. QEMU has one more byte at its end, and so is another file that behaves the same."""
    with tempfile.TemporaryDirectory() as folder:
        bundle = shutil.copytree(vm_hosts()[0].path(f"{PROGRAMS}/qemu/current"), pathlib.Path(folder, "bundle"), symlinks=True)
        with open(bundle / "usr/bin" / QEMU, "ab") as program:
            program.write(b"\0")
        (bundle / "id").write_text(f"{(identity := os.urandom(32).hex())}\n")
        run("make", "host-image", f"QEMU_BUNDLE={bundle}")
    push_images()
    helm_upgrade("-f", "build/images/values.yaml")
    return identity


def process_and_bundle(guest):
    """The pid of its QEMU, and the id of the installed bundle that has that program."""
    host = guest.host()
    pid, = host.vms()
    bundle, = (folder.name for folder in host.path(f"{PROGRAMS}/qemu").iterdir()
               if not folder.is_symlink() and filecmp.cmp(folder / "usr/bin" / QEMU, f"/proc/{pid}/exe"))
    return pid, bundle


def await_bundles(host, current, *in_use):
    def are_installed():
        folder = host.path(f"{PROGRAMS}/qemu")
        expect("the current bundle", (folder / "current").readlink().name, current)
        expect("the bundles", {path.name for path in folder.iterdir()}, {"current", current, *in_use})
        return True
    until(f"the bundles of {host.name}", are_installed)


def new_qemu():
    """A guest keeps its QEMU through three upgrades of the host image, and gets the last one when it resumes."""
    guest = Guest.of_readme()
    home, (pid, first) = guest.host(), process_and_bundle(guest)
    checksum = "sync; echo 3 > /proc/sys/vm/drop_caches; sha256sum /dev/shm/data /data"
    before = guest.sh(f"for file in /dev/shm/data /data; do dd if=/dev/urandom of=$file bs=1M count=16; done; {checksum}")
    for _ in range(3):
        newest = upgrade_to_new_bundle()
        for host in vm_hosts():
            await_bundles(host, newest, *([first] if host == home else []))
        guest.expect_kept()
        expect("the guest's process and bundle", process_and_bundle(guest), (pid, first))
        say(f"  the hosts have {newest[:12]}, and the guest still runs on {first[:12]}")
    until("doctor counts the guest", lambda: f"1 {OUTDATED}" in with_login("kubectl cocoon doctor"))
    guest.suspend()
    for host in vm_hosts():
        await_bundles(host, newest)
    guest.resume()
    expect("the checksums of memory and disk", guest.sh(checksum), before)
    expect("the resumed guest's bundle", process_and_bundle(guest)[1], newest)
    until("doctor counts no guest", lambda: OUTDATED not in with_login("kubectl cocoon doctor"))
