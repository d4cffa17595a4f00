"""No edit and no deleted pod destroys a guest: on real VMs, as a user with the role `edit` who runs what is printed."""
import json
import os
import pathlib
import re
import secrets
import shlex
import signal
import sys

os.environ.setdefault("PATIENCE", "300")  # for an emulated boot on a busy machine
sys.path.extend(str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("cluster", "integration"))
from client_cases import PATIENCE, Tenant, expect, expect_in, wait
from cocoon_sandbox import create
from test_named_snapshots import fill_quota

import plain_images
import qemu_client
from cases import cocoonset, run_suite
from claims import cocoonpool, fill_pool
from cluster import enter_namespace
from encryption import ENCRYPT, ClusterWithKeys
from old_releases import run_by
from plain_guests import agent_of


class Cluster(ClusterWithKeys, qemu_client.Cluster):
    pass


class Guest:
    """The main agent of a set. It has a file, and a process that has a secret only in its memory."""

    def __init__(self, case, user, name):
        self.case, self.user, self.name, self.pod = case, user, name, f"{name}-0"
        self.secret = secrets.token_hex(8)
        case.await_running(name)
        self.image = case.cocoonset(name)["spec"]["agent"]["image"]
        loop = f"while :; do echo {self.secret} > /tmp/beat; sleep 1; done"
        self.shell(self.pod, f"echo {self.secret} > /work; sync; setsid sh -c '{loop}' < /dev/null > /dev/null 2>&1 &")

    def shell(self, pod, script):
        status, output, errors = self.user.run("kubectl", "exec", pod, "--", "sh", "-c", script)
        expect(f"the exit status in {pod} ({errors})", status, 0)
        return output

    def uid(self):
        return self.case.uids().get(self.pod)

    def loss(self):
        return self.case.losses().get(self.pod, {}).get("message")

    def edit(self, **spec):
        self.user.kubectl("patch", "cocoonset", self.name, "--type=merge", "-p", json.dumps({"spec": spec}))

    def mistype_image(self):
        self.edit(agent={"image": self.image.replace("latest", "lattest2")})

    def expect_in_set(self, name):
        self.case.await_running(name)
        script = "rm -f /tmp/beat; for n in $(seq 60); do [ -s /tmp/beat ] || sleep 1; done; cat /work /tmp/beat"
        expect(f"the file and the process in {name}", self.shell(f"{name}-0", script).split(), [self.secret] * 2)

    def await_command(self, earlier_loss=None):
        def printed():
            return self.loss() != earlier_loss and re.search(r"to get it back, run `(.*)`", self.loss())
        return shlex.split(wait("a loss with a command", PATIENCE, printed, 0.5)[1])

    def bring_back(self, what, earlier_loss=None):
        """Runs the command of the next loss, and returns its words."""
        words, uid = self.await_command(earlier_loss), self.uid()
        status, _, errors = self.user.run(*words)
        expect(f"the exit status of {words} ({errors})", status, 0)
        if "patch" in words:
            wait("the next pod", PATIENCE, lambda: self.uid() not in (uid, None), 0.5)
        self.expect_in_set(words[-1] if "fork" in words else self.name)
        if "fork" in words:
            self.case.delete(name=words[-1])
        print(f"     {what}: brought back by {shlex.join(words)}", flush=True)
        return words


def try_each_edit(guest):
    case, uid = guest.case, guest.uid()
    guest.edit(podMetadata={"labels": {"edited": "yes"}}, disruptionPolicy="hibernate", hibernatePolicy="retain",
               agent={"connType": "ssh", "forcePull": False, "guestAgentTimeoutSeconds": 600, "command": ["sleep", "100000"]})
    guest.expect_in_set(guest.name)
    expect("the pod after edits that are patched into it", guest.uid(), uid)

    guest.edit(agent={"env": [{"name": "EDITED", "value": "yes"}], "noDirectIO": True, "resources": {"requests": {"cpu": "500m"}}})
    case.await_running(guest.name, lambda pod: pod["metadata"]["uid"] != uid)
    guest.expect_in_set(guest.name)
    expect("the loss after edits that need a new pod", guest.loss(), None)

    guest.user.kubectl("delete", "pod", guest.pod, "--wait=false")
    expect_in("the command", "restore", guest.bring_back("a deleted pod"))

    right = {"image": guest.image, "mode": "run", "os": "linux", "backend": "cloud-hypervisor"}
    for wrong in ({"image": guest.image.replace("latest", "lattest2")}, {"mode": "clone", "image": "absent:latest"}, {"os": "windows", "command": None},
                  {"backend": "firecracker"}):
        earlier = guest.loss()
        guest.edit(agent=wrong)
        words = guest.bring_back(" and ".join(wrong), earlier)
        guest.edit(agent=right)
        if "fork" in words:  # it returns to its own set too, once the edit is undone
            status, _, errors = guest.user.run("kubectl", "cocoon", "restore", guest.name, words[-2])
            expect(f"the exit status of the rollback ({errors})", status, 0)
        guest.expect_in_set(guest.name)

    earlier, size = guest.loss(), {"cpu": "1", "memory": "640Mi"}
    guest.edit(agent={"resources": {"limits": size, "requests": size}})
    guest.bring_back("the size", earlier)

    earlier, uid = guest.loss(), guest.uid()
    size = {"memory": "1000Gi"}
    guest.edit(agent={"resources": {"limits": size, "requests": size}})
    case.await_condition("EditNotApplied", name=guest.name)
    guest.expect_in_set(guest.name)
    expect("the pod and the loss after a size that cannot be applied", (guest.uid(), guest.loss()), (uid, earlier))


def from_manifest(case, node_settings=None, **spec):
    case.add_node(**node_settings or {})
    manifest = cocoonset(agent=agent_of(case.cluster.image_of(plain_images.busybox)))
    del manifest["spec"]["snapshotPolicy"]
    manifest["spec"].update(spec)
    case.apply(manifest)
    return Guest(case, Tenant(case), "demo")


def edits_of_a_manifest(case):
    try_each_edit(from_manifest(case))


def edits_of_a_claim(case):
    case.add_node()
    pool = cocoonpool(case, template={"agent": agent_of(case.cluster.image_of(plain_images.busybox))}, replicas=0)
    del pool["spec"]["template"]["spec"]["snapshotPolicy"]
    fill_pool(case, pool)
    user = Tenant(case)
    with user.claim() as box:
        try_each_edit(Guest(case, user, box.pod_name.removesuffix("-0")))


def edits_of_a_created_sandbox(case):
    case.add_node()
    user = Tenant(case)
    with create(case.cluster.image_of(plain_images.busybox), cpu=1, memory="512Mi", spec={"nodePool": case.pool}, **user.access) as box:
        try_each_edit(Guest(case, user, box.name))


def encrypted_guest_is_kept(case):
    guest = from_manifest(case, ENCRYPT, snapshotPolicy="until-deleted")
    guest.mistype_image()
    guest.bring_back("image, with encryption")


def class_cannot_be_edited(case):
    guest = from_manifest(case, {"VK_SNAPSHOT_CPU_CLASS": "first"}, snapshotPolicy="until-deleted")
    uid = guest.uid()
    guest.edit(snapshotCompatibilityClass="first")
    patch = json.dumps({"spec": {"snapshotCompatibilityClass": "second"}})
    expect_in("the refusal", "immutable", guest.user.run("kubectl", "patch", "cocoonset", guest.name, "--type=merge", "-p", patch)[2])
    guest.expect_in_set(guest.name)
    expect("the pod", guest.uid(), uid)


def stopped_vm_keeps_its_files(case):
    guest = from_manifest(case, snapshotPolicy="until-deleted")
    node = case.nodes[0]
    node.vk.kill()
    os.kill(node.records("vms")[0]["pid"], signal.SIGKILL)
    guest.user.kubectl("delete", "pod", guest.pod, "--wait=false")
    node.vk.start()
    expect("the exit status of the command", guest.user.run(*guest.await_command())[0], 0)
    case.await_running(guest.name)
    expect("the file", guest.shell(guest.pod, "cat /work").strip(), guest.secret)


def guest_of_0_7_is_kept(case):
    node = case.add_node()
    with run_by(case, node, "0.7.0"):
        case.apply(cocoonset(agent=agent_of(case.cluster.image_of(plain_images.busybox))))
        guest = Guest(case, Tenant(case), "demo")
    guest.edit(snapshotPolicy="until-deleted")
    guest.mistype_image()
    guest.bring_back("image, for a guest that 0.7.0 started")


def sub_agent_is_scaled_away(case):
    guest = from_manifest(case, snapshotPolicy="until-deleted")
    guest.edit(agent={"replicas": 1})
    guest.expect_in_set("demo")
    guest.edit(agent={"replicas": 0})

    def printed():
        messages = [event["message"] for event in case.api.must("GET", f"{case.core}/events")["items"] if event["reason"] == "SnapshotKept"]
        return re.search(r"pod demo-1 .*run `(.*)`", "\n".join(messages))
    words = shlex.split(wait("an event with a command", PATIENCE, printed, 0.5)[1])
    expect(f"the exit status of {words}", guest.user.run(*words)[0], 0)
    guest.expect_in_set(words[-1])


def registry_is_down(case):
    guest = from_manifest(case, snapshotPolicy="until-deleted")
    uid = guest.uid()
    case.cluster.registry.kill()
    try:
        guest.mistype_image()
        expect_in("the Warning", "to give it up", case.await_warning("ProviderDeleteFailed"))
        expect("the pod, and the states of the VMs", (guest.uid(), [vm["state"] for vm in case.nodes[0].records("vms")]), (uid, ["running"]))
    finally:
        case.cluster.registry.start()
    guest.bring_back("image, after the registry was down")


def failing_save_is_given_up(case):
    guest = from_manifest(case, snapshotPolicy="until-deleted")
    case.cluster.registry.kill()
    try:
        guest.user.kubectl("delete", "pod", guest.pod, "--wait=false")
        words = shlex.split(re.search("`(.*?)`", case.await_warning("ProviderDeleteFailed"))[1])
        expect("whether a viewer may give it up", Tenant(case, "view").run(*words)[0] == 0, False)
        expect(f"the exit status of {words}", guest.user.run(*words)[0], 0)
        wait("the VM is removed", PATIENCE, lambda: not case.nodes[0].vms(), 0.5)
    finally:
        case.cluster.registry.start()
    case.await_loss(guest.pod, "PodReplaced")


def quota_is_full(case):
    guest = from_manifest(case, snapshotPolicy="until-deleted")
    fill_quota(case)
    guest.mistype_image()
    expect_in("the command", "patch", guest.bring_back("image, with a full quota"))


def reboot_with_a_full_quota(case):
    guest = from_manifest(case, snapshotPolicy="until-deleted")
    fill_quota(case)
    expect("the exit status of the reboot", guest.user.run("kubectl", "cocoon", "reboot", guest.name)[0], 0)
    expect_in("the command", "patch", guest.bring_back("a reboot, with a full quota"))


def edit_through_kills(case, find_daemon):
    """The daemon is killed as soon as each step shows."""
    guest = from_manifest(case, snapshotPolicy="until-deleted")
    daemon, node, uid, vm_name = find_daemon(), case.nodes[0], guest.uid(), case.vm_name()

    def versions():
        return [pod for pod in case.pod_history.versions(guest.pod) if pod["metadata"]["uid"] == uid]

    def has_tag():
        return any(tag.startswith("discarded-") for tag in case.cluster.tags().get(vm_name, []))

    guest.mistype_image()
    for step, shows in (
            ("the pod is deleted", lambda: "deletionTimestamp" in versions()[-1]["metadata"]),
            ("the guest is stopped", lambda: "running" not in [vm["state"] for vm in node.records("vms")]),
            ("it is in the registry", has_tag),
            ("its VM is removed", lambda: not node.records("vms")),
            ("its pod is gone", lambda: guest.uid() != uid),
            ("the CocoonSnapshot exists", lambda: case.api.must("GET", case.snapshots)["items"]),
            ("the loss is reported", guest.loss)):
        wait(step, PATIENCE, shows, 0.01)
        daemon.kill()
        daemon.start()
    guest.bring_back("image, through kills")


def operator_is_killed_at_each_step(case):
    edit_through_kills(case, lambda: case.cluster.operator)


def node_is_killed_at_each_step(case):
    edit_through_kills(case, lambda: case.nodes[0].vk)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([], [edits_of_a_manifest, edits_of_a_claim, edits_of_a_created_sandbox, encrypted_guest_is_kept,
                            class_cannot_be_edited, stopped_vm_keeps_its_files, guest_of_0_7_is_kept, sub_agent_is_scaled_away,
                            registry_is_down, failing_save_is_given_up, quota_is_full, reboot_with_a_full_quota,
                            operator_is_killed_at_each_step, node_is_killed_at_each_step],
                       cluster_class=Cluster))
