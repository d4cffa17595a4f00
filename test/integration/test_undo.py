#!/usr/bin/env python3
"""The undo of a running guest on a real API server: what is kept, and for whom."""
import pathlib
import re
import shlex
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from advice import COMMAND
from cases import IMAGE, PATIENCE, SET, TOOLBOX_IMAGE, Case, Suite, cocoonset, expect, expect_in, run_suites
from cluster import enter_namespace, wait
from host import write_conflists
from tenants import SYSTEM, TenantCluster, User, render
from test_deleted_sets import delete, plugin
from test_lost_hosts import add_host, powered_off
from test_named_snapshots import await_event, await_restore, await_snapshot, cocoonsnapshot, fill_quota, snapshots


def tags(case, pod="demo-0"):
    return case.cluster.tags().get(case.vm_name(pod), [])


def deleted_pod_comes_back(case):
    case.add_node()
    guests = case.start(cocoonset(snapshotPolicy="until-deleted"))
    case.watch.ignore(case.vm_name())
    case.kubectl("delete", "pod", "demo-0")
    message = case.await_loss("demo-0", "PodReplaced")["message"]
    name = re.search(rf"`kubectl cocoon restore -n {case.namespace} demo (\S+)`", message)[1]
    expect("its time to live", snapshots(case)[name]["spec"]["ttlSecondsAfterFinished"], 86400)
    case.await_running()
    expect("whether the new pod has the old guest", case.boot_ids() == guests, False)
    case.edit(restore={"snapshotName": name})
    await_restore(case, name)
    case.await_running()
    expect("the boot id after the rollback", case.boot_ids(), guests)
    case.delete()
    wait("the deletion leaves no tag", PATIENCE, lambda: not tags(case), 0.3)


PROGRAM = {"command": ["sh", "-c"], "args": ["exec sleep 999"], "workingDir": "/tmp", "readinessProbe": {"exec": {"command": ["true"]}}}
COMMAND_KEY = "vm.cocoonstack.io/command"


def program_of(spec):
    return {key: spec["agent"].get(key) for key in PROGRAM}


def edit_image_and_command(case, **spec):
    """Returns the first guest's boot id and program, and the words of the command that the loss's message has."""
    case.add_node()
    guest = case.start(cocoonset(snapshotPolicy="always", agent=PROGRAM, **spec))["demo-0"]
    program = program_of(case.cocoonset()["spec"])
    case.watch.ignore(case.vm_name())
    if spec:
        case.suspend()
    case.edit(suspend=False, agent={**dict.fromkeys(PROGRAM), "image": TOOLBOX_IMAGE, "command": ["sleep", "998"]})
    message = case.await_loss("demo-0", "ImageChanged" if spec else "PodReplaced")["message"]
    words = re.search(rf"`kubectl cocoon (fork) -n {case.namespace} (\S+) (\S+)`", message).groups()
    await_snapshot(case, words[1])
    case.await_running()
    return guest, program, words


def expect_fork(case, user, words, guest, program):
    plugin(user, *words)
    expect("the fork's program", program_of(case.cocoonset(words[2])["spec"]), program)
    expect("the fork's guest", case.boot_ids()[f"{words[2]}-0"], guest)


def fork_has_the_earlier_program(case):
    """The snapshot's command is that of the pod's last version, so the edit has not reached that pod."""
    guest, program, (_, name, fork) = edit_image_and_command(case)
    user = User(case.cluster, case.namespace)
    patch = {"metadata": {"annotations": {COMMAND_KEY: "{}"}}}
    expect("a user writes the command", user.api.call("PATCH", f"{case.snapshots}/{name}", patch, "application/merge-patch+json")[0], 403)
    expect_fork(case, user, ("fork", name, fork), guest, program)

    case.edit(denyIngress=True)
    plugin(user, "fork", name, "narrowed", "--wait=false")
    expect("the living set's rules", case.await_spec("narrowed").get("denyIngress"), True)
    delete(case)
    expect_fork(case, user, ("fork", name, "late"), guest, program)

    # As 0.7.0 leaves it, beside a later set of that name.
    case.apply(cocoonset())
    case.api.merge(f"{case.snapshots}/{name}/status", {"status": {"setSpec": None, "forkTemplate": None}})
    plugin(user, "fork", name, "closed", "--wait=false")
    spec = case.await_spec("closed")
    expect("a fork without a spec", (spec["egress"], spec["denyIngress"], program_of(spec)), ({"domains": []}, True, program))


def fork_has_the_hibernated_program(case):
    guest, program, words = edit_image_and_command(case, hibernatePolicy="retain")
    await_event(case, "SnapshotKept", f"kubectl cocoon fork -n {case.namespace} {words[1]}")
    expect_fork(case, User(case.cluster, case.namespace), words, guest, program)


def fork_has_the_applied_size(case):
    """A rollback would wait for a host with the memory of the edit."""
    case.add_node()
    guest = case.start(cocoonset(snapshotPolicy="until-deleted"))["demo-0"]
    case.watch.ignore(case.vm_name())
    case.edit(agent={"resources": {"limits": {"memory": "1000Gi"}}})
    wait("the edit is declined", PATIENCE, lambda: "EditNotApplied" in str(case.cocoonset()["status"]), 0.2)
    case.kubectl("delete", "pod", "demo-0")
    await_event(case, "SnapshotKept", "kubectl cocoon fork")
    [name] = snapshots(case)
    await_snapshot(case, name)
    expect_fork(case, User(case.cluster, case.namespace), ("fork", name, "copy"), guest, dict.fromkeys(PROGRAM))


def fork_of_a_removed_toolbox(case):
    case.add_node()
    guest = case.start(cocoonset(snapshotPolicy="until-deleted", agent=PROGRAM, toolboxes=["box"]))["demo-box"]
    case.watch.ignore(case.vm_name("demo-box"))
    case.edit(toolboxes=None)
    await_event(case, "SnapshotKept", "kubectl cocoon fork")
    [name] = snapshots(case)
    await_snapshot(case, name)
    expect_fork(case, User(case.cluster, case.namespace), ("fork", name, "copy"), guest, dict.fromkeys(PROGRAM))


def operators_tag_goes_with_the_sandbox(case):
    case.add_node()
    fill_quota(case)
    case.start(cocoonset(snapshotPolicy="until-deleted"))
    case.watch.ignore(case.vm_name())
    case.suspend()
    case.edit(suspend=False, agent={"image": TOOLBOX_IMAGE})
    case.await_loss("demo-0", "ImageChanged")
    [tag] = [tag for tag in tags(case) if tag.startswith("discarded-")]
    case.await_running()
    user = User(case.cluster, case.namespace)
    for words in (["--dry-run"], []):
        expect_in("the result", f"these snapshots go with it: {case.vm_name()}:{tag}", plugin(user, "delete", "demo", *words))
    wait("the deletion leaves no tag", PATIENCE, lambda: not tags(case), 0.3)


def discarded_tag(case, pod="demo-0"):
    """Waits until the set names one of that pod."""
    def reported():
        annotations = case.cocoonset()["metadata"]["annotations"]
        return [tag for tag in tags(case, pod) if f"kept-tag.cocoonstack.io/{tag}" in annotations]
    [tag] = wait("the set names the tag", PATIENCE, reported, 0.2)
    return f"{case.vm_name(pod)}:{tag}"


def named_tag_of_a_former_slot_goes(case):
    """A user can forge such an annotation as `kubectl apply` would, and the plugin does not print it."""
    case.add_node()
    fill_quota(case)
    case.start(cocoonset(replicas=1, snapshotPolicy="until-deleted"))
    case.watch.ignore(case.vm_name("demo-1"))
    case.edit(agent={"replicas": 0})
    image, user = discarded_tag(case, "demo-1"), User(case.cluster, case.namespace)
    wait("the status has forgotten the slot", PATIENCE, lambda: case.vm_name("demo-1") not in str(case.cocoonset()["status"]) and len(case.cocoonset()["status"]["guests"]) == 1, 0.2)
    key, value = "kept-tag.cocoonstack.io/discarded-0123456789", case.cocoonset()["metadata"]["uid"] + "/\x1b[2K"
    for applied, status in ({}, 403), ({"kubectl.kubernetes.io/last-applied-configuration": f'{{"{key}":""}}'}, 200):
        patch = {"metadata": {"annotations": {key: value, **applied}}}
        expect("a user's write", user.api.call("PATCH", f"{case.sets}/demo", patch, "application/merge-patch+json")[0], status)
    predicted = plugin(user, "delete", "demo", "--dry-run")
    plugin(user, "delete", "demo")
    expect("the dry run, and the tag after the deletion", (predicted.partition("go with it: ")[2].strip(), image.split(":")[1] in tags(case, "demo-1")),
           (f"{image} (server dry run)", False))


def stranger_keeps_no_tag(case):
    case.add_node()
    fill_quota(case)
    case.start(cocoonset(snapshotPolicy="until-deleted"))
    case.watch.ignore(case.vm_name())
    user = User(case.cluster, case.namespace)
    user.kubectl("delete", "pod", "demo-0")
    image = discarded_tag(case)
    with Case(case.cluster, "stranger") as stranger:
        User(case.cluster, stranger.namespace).api.must("POST", stranger.sets, cocoonset(suspend=True, agent={"mode": "clone", "image": image}))
        wait("the operator has seen that set", PATIENCE, lambda: stranger.cocoonset().get("status"), 0.2)
        expect_in("the result", f"these snapshots go with it: {image}", plugin(user, "delete", "demo"))
        expect("the tag after the deletion", image.split(":")[1] in tags(case), False)


def run(user, words, *flags):
    plugin(user, *words[2:], *flags) if words[1] == "cocoon" else user.kubectl(*words[1:])


def follow(user, message):
    """Runs each command that the message recommends, and returns their words."""
    commands = [shlex.split("".join(groups)) for groups in COMMAND.findall(message)]
    for words in commands:
        run(user, words)
    return commands


def edit_image(case, image):
    """Returns the message of the loss, once the new guest runs."""
    earlier = case.losses().get("demo-0")
    case.edit(suspend=False, agent={"image": image})
    wait("the next loss", PATIENCE, lambda: case.losses().get("demo-0") != earlier, 0.2)
    case.await_running()
    return case.losses()["demo-0"]["message"]


def advice_keeps_the_undo(case):
    case.add_node()
    user = User(case.cluster, case.namespace)
    first = case.start(cocoonset(snapshotPolicy="until-deleted"))["demo-0"]
    case.watch.ignore(case.vm_name())
    edit_image(case, TOOLBOX_IMAGE)
    [name] = snapshots(case)
    await_snapshot(case, name)
    follow(user, plugin(user, "create", "demo", "--snapshot", name, status=1))
    follow(user, plugin(user, "fork", name, "demo", status=1))
    expect("the snapshots after the advice for a taken name", list(snapshots(case)), [name])
    plugin(user, "snapshot", "demo", "own")
    expect_in("a dry run", f"these snapshots go with it: {name} (server dry run)", plugin(user, "delete", "demo", "--dry-run"))
    plugin(user, "create", "other", "--snapshot", name)
    expect("the guest under another name", case.boot_ids()["other-0"], first)
    expect_in("the deletion", f"these snapshots go with it: {name}; these snapshots stay: own\n", plugin(user, "delete", "demo"))
    wait("only the user's snapshot is left", PATIENCE, lambda: list(snapshots(case)) == ["own"], 0.2)


def undone_edit_names_both_guests(case):
    case.add_node()
    first = case.start(cocoonset(snapshotPolicy="until-deleted"))["demo-0"]
    case.watch.ignore(case.vm_name())
    edit_image(case, TOOLBOX_IMAGE)
    second, [name] = case.boot_ids()["demo-0"], snapshots(case)
    await_snapshot(case, name)
    message = edit_image(case, IMAGE)
    commands = follow(User(case.cluster, case.namespace), message)
    expect(f"the commands of {message!r}", [words[2] for words in commands], ["restore", "fork"])
    expect("the guests", case.boot_ids(), {"demo-0": first, f"{commands[1][-1]}-0": second})


def delete_promises_only_its_own_save(case):
    case.add_node()
    user = User(case.cluster, case.namespace)
    guests = case.start(cocoonset(snapshotPolicy="always"))
    case.watch.ignore(case.vm_name())
    follow(user, plugin(user, "delete", "demo"))
    expect("the guest that came back", case.boot_ids(), guests)
    delete(case)
    case.apply(cocoonset(snapshotPolicy="always", agent={"resources": {"limits": {"memory": "1000Gi"}}}))
    wait("a pod that no node takes", PATIENCE, case.pods, 0.2)
    expect("the advice for a guest that never ran", follow(user, plugin(user, "delete", "demo")), [])


def delete_promises_no_earlier_guest(case):
    """:latest has the guest of the first pod, and that of the second is lost with its host."""
    node = add_host(case)
    user = User(case.cluster, case.namespace)
    case.start(cocoonset(snapshotPolicy="always"))
    case.watch.ignore(case.vm_name())
    edit_image(case, TOOLBOX_IMAGE)
    wait("the second guest is listed", PATIENCE, lambda: case.cocoonset()["status"]["guests"][0]["podUID"] == case.uids()["demo-0"], 0.2)
    case.kubectl("cordon", node.name)
    with powered_off(case, node):
        case.kubectl("delete", "pod", "demo-0", "--force", "--grace-period=0")
        message = plugin(user, "delete", "demo")
    expect("snapshots of the deletion", len(snapshots(case, "deleted")), 1)
    expect_in("the result", "no snapshot confirms that its guest was saved", message)


def starting_over_leaves_an_undo(case):
    """No host has the network of the edit, so the guest cannot resume."""
    write_conflists(case.add_node(VK_ALLOWED_NETWORKS="missing").root)
    user = User(case.cluster, case.namespace)
    first = case.start(cocoonset(snapshotPolicy="until-deleted"))["demo-0"]
    case.watch.ignore(case.vm_name())
    case.edit(agent={"network": "missing"})
    expect("the advice", [words[1] for words in follow(user, case.await_warning("RestoreFailed"))], ["annotate"])
    [name] = wait("the undo", PATIENCE, lambda: snapshots(case, "discarded"), 0.2)
    await_snapshot(case, name)
    case.edit(agent={"network": None})
    case.await_running()
    expect("whether the new VM has the old guest", case.boot_ids()["demo-0"] == first, False)
    plugin(user, "restore", "demo", name)
    expect("the guest that came back", case.boot_ids()["demo-0"], first)


def refuse_snapshots(case):
    """By default a policy responds with 422."""
    base, metadata = "/apis/admissionregistration.k8s.io/v1", {"name": case.namespace}
    case.api.must("POST", f"{base}/validatingadmissionpolicies", {"metadata": metadata, "spec": {
        "matchConstraints": {"resourceRules": [{"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE"], "resources": ["cocoonsnapshots"]}]},
        "validations": [{"expression": f"object.metadata.namespace != '{case.namespace}'"}]}})
    case.api.must("POST", f"{base}/validatingadmissionpolicybindings",
                  {"metadata": metadata, "spec": {"policyName": case.namespace, "validationActions": ["Deny"]}})
    wait("the policy is in force", PATIENCE, lambda: case.api.call("POST", f"{case.snapshots}?dryRun=All", cocoonsnapshot("probe"))[0] == 422, 0.3)


def refused_snapshots_leave_tags_that_expire(case):
    """The guest of the first tag is brought back, so its set needs that tag. The second is that of a running guest."""
    def discarded():
        return [tag for tag in tags(case) if tag.startswith("discarded-")]
    case.add_node()
    case.cluster.apply(render(["retention-rbac"]))
    refuse_snapshots(case)
    with case.cluster.operator_with(DISCARD_RETENTION="8s", RETENTION_NAMESPACE=SYSTEM):
        case.start(cocoonset(snapshotPolicy="until-deleted"))
        first, uid = case.boot_ids(), case.uids()
        case.watch.ignore(case.vm_name())
        case.suspend()
        message = edit_image(case, TOOLBOX_IMAGE)
        [needed] = discarded()
        follow(User(case.cluster, case.namespace), message)
        wait("the second tag", PATIENCE, lambda: len(discarded()) == 2, 0.2)
        case.await_running("demo", lambda pod: pod["metadata"]["annotations"][SET + "image"].endswith(needed))
        expect("the guest that came back, in a new pod", (case.boot_ids(), case.uids() != uid), (first, True))
        wait("only the tag that is needed stays", PATIENCE, lambda: discarded() == [needed], 0.3)
        case.delete()
        wait("the deletion leaves no tag", PATIENCE, lambda: not tags(case), 0.3)


def main_only_keeps_no_sub_agent(case):
    case.add_node()
    case.start(cocoonset(replicas=1, snapshotPolicy="main-only"))
    case.edit(agent={"replicas": 0})
    wait("the sub-agent is gone", PATIENCE, lambda: "demo-1" not in case.pods(), 0.3)
    expect("its tags", tags(case, "demo-1"), [])


def deleted_namespace_uploads_nothing(case):
    node = case.add_node()
    case.start(cocoonset(snapshotPolicy="until-deleted"))
    case.kubectl("delete", "namespace", case.namespace, "--wait=false")
    wait("the VM is removed", 2 * PATIENCE, lambda: not node.vms(), 0.3)
    expect("its tags", tags(case), [])


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(Suite([deleted_pod_comes_back, fork_has_the_earlier_program, fork_has_the_hibernated_program,
                               fork_has_the_applied_size, fork_of_a_removed_toolbox, operators_tag_goes_with_the_sandbox,
                               advice_keeps_the_undo, undone_edit_names_both_guests, delete_promises_only_its_own_save,
                               delete_promises_no_earlier_guest, starting_over_leaves_an_undo,
                               named_tag_of_a_former_slot_goes, stranger_keeps_no_tag,
                               main_only_keeps_no_sub_agent, deleted_namespace_uploads_nothing],
                              [refused_snapshots_leave_tags_that_expire], cluster_class=TenantCluster)))
