#!/usr/bin/env python3
"""What a user holds (ROWS), crossed with what happens in a month (the cases). In each cell a held guest keeps its memory, its
requests end, and its status is true.

The rows of a column share a namespace. By default a column has two rows, in rotation; ROWS=all or ROWS="claim warm" chooses others.
Words on the command line choose columns."""
import functools
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, cocoonset, expect, run_suite
from claims import await_claim, await_pool, cocoonpool, fill_pool, take, warm_sets
from cluster import REPO, enter_namespace, wait
from encryption import KEYS, EncryptingCluster
from test_claims import add_secret, from_secrets, grant_secrets
from test_environment import MARK
from test_manual import example, user_shell
from test_named_snapshots import await_restore, steps, work
from test_named_snapshots import take as take_snapshot

AGENT = {"envFrom": from_secrets("token")}


# --- rows: each returns the name of the set that its user holds -------------------------------------------------------------
def start(case, name, **spec):
    case.apply(cocoonset(name, agent=AGENT, **spec))
    return name


def claim(case):
    fill_pool(case, cocoonpool(case, "cold", replicas=0, template={"agent": AGENT, "hibernatePolicy": "release"}))
    return take(case, "held", pool="cold")["setName"]


def fork(case):
    case.await_running(start(case, "source"))
    take_snapshot(case, "template", "source")
    case.delete(name="source")
    return start(case, "fork", fromSnapshot="template")


ROWS = {
    "running": lambda case: start(case, "running", replicas=1),
    "retained": lambda case: start(case, "retained"),
    "released": lambda case: start(case, "released", hibernatePolicy="release"),
    "warm": lambda case: fill_pool(case, cocoonpool(case, template={"agent": AGENT})),
    "claim": claim,
    "fork": fork,
}


class Holdings:
    def __init__(self, case, rows):
        self.case, self.rows, self.token = case, rows, MARK + "token"

    def create(self):
        case = self.case
        self.sets = [name for row in self.rows if (name := ROWS[row](case))]
        for name in self.sets:
            case.await_running(name)
            work(case, name)
        self.guests = self.held(case.mark_forks())
        self.suspended = {"retained", "released"} & set(self.sets)
        for name in self.suspended:
            case.suspend(name)

    def held(self, by_pod):
        return {pod: value for pod, value in by_pod.items() if pod.rpartition("-")[0] in self.sets}

    def request(self, **spec):
        for name in self.sets:
            self.case.api.merge(f"{self.case.sets}/{name}", {"spec": spec})
        if "suspend" in spec:
            self.suspended = set(self.sets if spec["suspend"] else ())

    def running_vms(self, name):
        return [vm for node in self.case.nodes for vm in node.records("vms")
                if vm["state"] == "running" and vm["config"]["name"].startswith(f"{self.case.watch.prefix}{name}-")]

    def settle(self, **spec):
        """Every set does what was asked last, and says so."""
        self.request(**spec)
        for name in self.sets:
            is_suspended = name in self.suspended
            self.case.await_phase("Suspended", name) if is_suspended else self.case.await_running(name)
            expect(f"{name} has a running VM", bool(self.running_vms(name)), not is_suspended)
            if SET + "claim-uid" in self.case.cocoonset(name)["metadata"].get("labels", {}):
                await_claim(self.case, "held", "Suspended" if is_suspended else None)

    def resume_or_explain(self, cause):
        """A set that has kept its pods resumes. The others name the cause."""
        released = [name for name in self.sets if self.case.cocoonset(name)["spec"].get("hibernatePolicy") == "release"]
        wait("the released pods are gone", PATIENCE, lambda: not any(map(self.case.pods, released)))
        self.request(suspend=False)
        for name in self.sets:
            self.case.await_condition(cause, name=name) if name in released else self.case.await_running(name)

    def check(self):
        case = self.case
        self.settle(suspend=False)
        pods = list(self.guests)
        if "warm" in self.rows:
            await_pool(case, "Full", 1)
            pods.append(take(case, "last")["podName"])
        expect("boot ids", self.held(case.boot_ids()), self.guests)
        expect("work", {pod: done for name in self.sets for pod, done in steps(case, name).items()}, dict.fromkeys(self.guests, 1))
        expect("losses", (case.losses(), case.warnings("GuestStateLost"), case.warnings("ResumeRepeated")), ({}, [], []))
        for pod in pods:
            node, vm = case.vm_of(case.pods()[pod])
            expect(f"variables of {pod}", node.cocoon("vm", "exec", vm["id"], "--", "cat", "/run/cocoon/env"), f"export KEY='{self.token}'\n")


# --- columns ----------------------------------------------------------------------------------------------------------------
def restart(node, **settings):
    expect("exit status of vk-cocoon", node.vk.stop(), 0)
    node.vk.env.update(settings)
    node.vk.start()


def drain(case, held):
    held.create()
    case.add_node()
    case.drain(case.nodes[0])
    held.settle()


def cordon(case, held):
    held.create()
    case.kubectl("cordon", case.nodes[0].name)
    held.settle(suspend=True)
    held.resume_or_explain("PodUnschedulable")
    held.settle(suspend=True)
    case.kubectl("uncordon", case.nodes[0].name)


def run_out(case, held, limit, cause):
    """First there is room for the held guests alone, and then for none."""
    held.create()
    held.settle(suspend=True)
    limit(len(held.guests))
    held.settle(suspend=False)
    limit(0)
    held.settle(suspend=True)
    held.resume_or_explain(cause)
    held.settle(suspend=True)
    limit(100)


def full_quota(case, held):
    run_out(case, held, case.limit_pods, "exceeded quota")


def full_hosts(case, held):
    def limit(pods):
        restart(case.nodes[0], VK_NODE_PODS=str(pods))
        wait("the capacity", PATIENCE, lambda: case.api.get(f"/api/v1/nodes/{case.nodes[0].name}")["status"]["allocatable"]["pods"] == str(pods))
    run_out(case, held, limit, "PodUnschedulable")


def rotated_secret(case, held):
    held.create()
    held.token = MARK + "new"
    case.api.merge(f"{case.core}/secrets/token", {"stringData": {"KEY": held.token}})
    held.settle(suspend=True)


def rotated_key(case, held):
    held.create()
    held.settle(suspend=True)
    case.api.call("DELETE", f"{KEYS}/configmaps/{case.namespace}")
    held.settle(suspend=False)
    case.add_node()
    case.drain(case.nodes[0])


def backup(case, held):
    held.create()
    shell = user_shell(case, case.cluster.dir / "backup")
    shell(example("backup.sh"))
    case.kubectl("delete", "cocoonpools,cocoonclaims,cocoonsets,cocoonsnapshots", "--all")
    shell(example("restore.sh"))


def taken_back(case, held):
    """A suspend or a resume, a move and a rollback, each before it can finish."""
    held.create()
    with case.nodes[0].vk.held():
        for name in held.sets:
            case.edit(name, suspend=name not in held.suspended)
            wait("the operator has seen it", PATIENCE, lambda name=name: (
                found := case.cocoonset(name))["status"]["observedGeneration"] == found["metadata"]["generation"])
            case.edit(name, suspend=name in held.suspended)
    held.settle()
    held.request(nodeName="nowhere")
    for name in set(held.sets) - held.suspended:
        case.await_condition("PodUnschedulable", name=name)
    held.settle(nodeName=None)
    for name in held.sets:
        take_snapshot(case, name, name)
    with case.nodes[0].vk.held():
        for name in set(held.sets) - held.suspended:
            case.edit(name, restore={"snapshotName": name})
            await_restore(case, name, "Hibernating", name=name)
            case.edit(name, restore=None)
            await_restore(case, name, "Skipped", name=name)
    held.settle()


def registry_outage(case, held):
    held.create()
    warm = warm_sets(case)
    case.cluster.registry.kill()
    try:
        held.suspended ^= set(held.sets)
        for name in held.sets:
            case.edit(name, suspend=name in held.suspended)
        for name in held.sets:
            case.await_condition(case.cluster.registry_url.rpartition(":")[2], name=name)
            expect(f"{name} runs", bool(held.running_vms(name)), name in held.suspended)
    finally:
        case.cluster.registry.start()
    held.settle()
    expect("unclaimed sets", warm_sets(case), warm)


def upgrade(case, held):
    def replace_daemons(folder):
        with case.cluster.operator_stopped():
            case.cluster.operator.argv[0] = f"{folder}/cocoon-operator"
        case.nodes[0].vk.argv[0] = f"{folder}/vk-cocoon"
        restart(case.nodes[0])
    replace_daemons(os.environ["PREVIOUS_RELEASE"])
    held.create()
    warm = warm_sets(case)
    replace_daemons(case.cluster.build)
    held.settle()
    held.settle(suspend=True)
    expect("unclaimed sets", warm_sets(case), warm)


def with_rows(number, column):
    chosen = os.environ.get("ROWS", "").replace("all", " ".join(ROWS)).split() or (list(ROWS) * 2)[number % len(ROWS):][:2]

    @functools.wraps(column)
    def run(case):
        grant_secrets(case)
        add_secret(case, "token")
        case.add_node()
        held = Holdings(case, chosen)
        column(case, held)
        held.check()
        print(f"     {column.__name__} x {' '.join(chosen)}\n", end="")
    return run


def main():
    shared = [drain, cordon, full_quota, full_hosts, backup, rotated_key, taken_back, rotated_secret]
    previous = subprocess.run([REPO / "hack/previous-release"], stdout=subprocess.PIPE, text=True, check=False)
    alone = [registry_outage, upgrade]
    if previous.returncode == 77:
        print(f"skipped: {alone.pop().__name__}: the last release is not in git history")
    else:
        previous.check_returncode()
    os.environ["PREVIOUS_RELEASE"] = previous.stdout.strip()
    cases = [with_rows(number, column) for number, column in enumerate(shared + alone)]
    return run_suite(cases[:len(shared)], cases[len(shared):], cluster_class=EncryptingCluster)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(main())
