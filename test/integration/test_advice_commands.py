#!/usr/bin/env python3
"""The commands that messages recommend do what the messages say. test_advice.py names the case that runs each one."""
import pathlib
import shlex
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from advice import COMMAND, from_source
from cases import PATIENCE, SET, cocoonset, expect, expect_in, run_suite
from cluster import REPO, enter_namespace, wait
from tenants import TenantCluster, User
from test_deleted_sets import plugin
from test_named_snapshots import snapshots
from test_undo import follow, run

TIMED_OUT, NOT_RUN = 3, 125  # exit statuses of the plugin


def advice_after_a_timeout(case):
    """No operator runs, so each wait ends with the advice. The guest then runs on as if nothing had been asked."""
    def undo(*words, status=TIMED_OUT):
        message = plugin(user, *words, "--timeout=300ms", status=status)
        expect_in("the message", "is still", message)
        for command in COMMAND.findall(message)[:1]:
            run(user, shlex.split("".join(command)), "--wait=false")
        return case.cocoonset()["spec"]
    home, user = case.add_node(), User(case.cluster, case.namespace)
    guests, uids = case.start(cocoonset(snapshotPolicy="until-deleted")), case.uids()
    away, request = case.add_node(), SET + "reboot-request"
    plugin(user, "snapshot", "demo", "own")
    with case.cluster.operator_stopped():
        expect("suspend", undo("suspend", "demo").get("suspend", False), False)
        expect("the node", undo("migrate", "demo", away.name)["nodeName"], home.name)
        expect("the rollback", undo("restore", "demo", "own").get("restore"), None)
        undo("snapshot", "demo", "late")
        undo("fork", "own", "copy")
        expect("snapshots and the fork", (list(snapshots(case)), case.api.get(f"{case.sets}/copy")), (["own"], None))
        undo("hibernate", "demo-0")
        expect("the desire", case.kubectl("get", "cocoonhibernations", "-ojsonpath={..desire}"), "Wake")
        for words in (from_source("commands/reboot.c", "kubectl annotate", case.namespace, "demo"),
                      from_source("_reboot.py", "kubectl annotate", case.namespace, "cocoonsets/demo", request)):
            user.kubectl("annotate", "cocoonset", "demo", f"{request}={{}}")
            run(user, words)
            expect("the request for a reboot", case.cocoonset()["metadata"]["annotations"].get(request), None)
        case.edit(restore={"snapshotName": "own"})
        run(user, from_source("_restore.py", "kubectl patch", case.namespace, "cocoonsets/demo"))
        expect("the client's rollback", case.cocoonset()["spec"].get("restore"), None)
    plugin(user, "snapshot", "demo", "after")
    expect("the guest and its pod", (case.boot_ids(), case.uids()), (guests, uids))

    plugin(user, "hibernate", "demo-0")
    expect("commands for a held pod", len(follow(user, plugin(user, "exec", "demo", "true", status=NOT_RUN))), 1)
    case.await_running()
    case.kubectl("delete", "cocoonhibernations", "--all")
    follow(user, plugin(user, "hibernate", "demo", status=1))
    expect("the phase", case.cocoonset()["status"]["phase"], "Suspended")
    with case.cluster.operator_stopped():
        expect("suspend after a session's timeout", undo("shell", "demo", status=NOT_RUN).get("suspend"), True)
    follow(user, plugin(user, "logs", "demo", status=1))
    case.await_running()
    case.expect_kept(guests)


def advice_after_a_fault(case):
    node, user = case.add_node(), User(case.cluster, case.namespace)
    guest = case.start(cocoonset(snapshotPolicy="always"))["demo-0"]
    case.watch.ignore(case.vm_name())
    plugin(user, "snapshot", "demo", "own")
    case.suspend()
    node.cocoon(*from_source("actions.c", "cocoon snapshot rm", case.vm_name())[1:])
    expect("the host's copy", case.vm_name() in node.snapshots(), False)
    run(user, from_source("_objects.py", "kubectl delete", case.namespace, "cocoonsets/demo"))
    run(user, [word.replace("NEWSET", "saved") for word in from_source("commands/snapshots.c", "kubectl cocoon fork", "demo")])
    run(user, from_source("_cli/build.py", "kubectl cocoon create%s", f" -n {case.namespace}", "own"), "built")
    expect("the guests", case.boot_ids(), {"saved-0": guest, "built-0": guest})
    case.watch.ignore(case.vm_name("built-0"))
    run(user, from_source("new_sandbox.c", "kubectl cocoon delete", case.namespace, "built"))
    run(user, from_source("aio.py", "kubectl delete", case.namespace, "own"))
    expect("the pods that are left, and the snapshot", (list(case.pods()), "own" in snapshots(case)), (["saved-0"], False))


def advice_after_a_mistake_of_an_administrator(case):
    def run_as_administrator(*source):
        words = [{"HOST": name, "charts/cocoon/crds": REPO / "charts/cocoon/crds"}.get(word, word) for word in from_source(*source)]
        case.cluster.kubectl(*words[1:])
    name, taint = case.namespace, {"key": "node.kubernetes.io/out-of-service", "value": "nodeshutdown", "effect": "NoExecute"}
    case.api.must("POST", "/api/v1/nodes", {"metadata": {"name": name}, "spec": {"taints": [taint]}})
    run_as_administrator("lost_hosts.c", "kubectl taint", name)
    run_as_administrator("doctor/nodes.c", "kubectl label")
    run_as_administrator("upgrade/decide.c", "kubectl label")
    node = case.api.get(f"/api/v1/nodes/{name}")
    expect("whether the taint stays", taint in node["spec"].get("taints", []), False)
    expect("the labels", [node["metadata"]["labels"][f"cocoonstack.io/{key}"] for key in ("vm-host", "allow-emulation")], ["true"] * 2)
    run_as_administrator("lost_hosts.c", "kubectl delete", name)
    wait("the Node is gone", PATIENCE, lambda: not case.api.get(f"/api/v1/nodes/{name}"), 0.2)

    case.kubectl("create", "deployment", "cocoon-operator", "--image=none", "--replicas=0")
    run_as_administrator("doctor/operator.c", "kubectl scale", name)
    expect("the replicas", case.kubectl("get", "deployment", "cocoon-operator", "-ojsonpath={.spec.replicas}"), "2")
    case.kubectl("delete", "deployment", "cocoon-operator")

    crd = f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/cocoonhibernations.{SET[:-1]}"
    spec = case.api.get(crd)["spec"]
    case.api.merge(crd, {"spec": {"versions": [{**version, "additionalPrinterColumns": []} for version in spec["versions"]]}})
    run_as_administrator("doctor/crds.c", "kubectl apply")
    expect("the CRD", case.api.get(crd)["spec"], spec)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([advice_after_a_fault], [advice_after_a_timeout, advice_after_a_mistake_of_an_administrator],
                       cluster_class=TenantCluster))
