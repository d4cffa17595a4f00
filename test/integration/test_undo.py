"""The undo of a running guest on a real API server: what is kept, and for whom."""
import pathlib
import re
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, cocoonset, expect, run_suite
from cluster import enter_namespace, wait
from test_named_snapshots import await_restore, snapshots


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
    sys.exit(run_suite([deleted_pod_comes_back, main_only_keeps_no_sub_agent, deleted_namespace_uploads_nothing]))
