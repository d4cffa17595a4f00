#!/usr/bin/env python3
"""What a user with the role edit sees of sandboxes, with kubectl and the plugin, and what an ordinary mistake is told.
Words on the command line choose cases."""
import getpass
import json
import pathlib
import socket
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import FAR_FUTURE, PATIENCE, VM, Suite, cocoonset, expect, expect_in, run_suites
from claims import await_claim, claims_of, cocoonclaim, cocoonpool, fill_pool
from cluster import enter_namespace, free_ports, wait
from real_guests import allow_kubelet_access
from tenants import TenantCluster, User, attempt, refusal

CREATED_BY = "client.cocoonstack.io/created-by"
ME = f"{getpass.getuser()}@{socket.gethostname()}"
SMALL = {"resources": {"limits": {"cpu": "1", "memory": "512Mi"}, "requests": {"cpu": "10m"}}}


class Terminal:
    def __init__(self, case):
        self.user = User(case.cluster, case.namespace)
        self.flags = [f"--kubeconfig={self.user.kubeconfig}", "-n", case.namespace]
        self.env = dict(case.cluster.env, PATH=f"{case.cluster.build}:{case.cluster.env['PATH']}")

    def run(self, program, *words, code=0):
        done = subprocess.run([program, *self.flags, *words], env=self.env, capture_output=True, text=True,
                              timeout=4 * PATIENCE, check=False)
        expect(f"the exit status of {words}, after {done.stderr!r}", done.returncode, code)
        return done.stdout if code == 0 else done.stderr

    def kubectl(self, *words, code=0):
        return self.run("kubectl", *words, code=code)

    def plugin(self, *words, code=0):
        return self.run("kubectl-cocoon", *words, code=code)

    def claim(self):
        return self.plugin("claim", "pool", "-o", "name").strip().split("/")[1]


def rows(table):
    """{name: {title: cell}} of a table without empty cells."""
    titles, *lines = (line.split() for line in table.splitlines())
    return {line[0]: dict(zip(titles, line, strict=False)) for line in lines}


def container_image_without_a_mode(case):
    case.add_node()
    names = {"short": "python:3.12", "full": "docker.io/library/python:3.12"}
    for name, image in names.items():
        manifest = cocoonset(name, agent={"image": image}, nodePool=case.pool)
        del manifest["spec"]["agent"]["mode"]
        case.apply(manifest)
    for name in names:
        wait(f"the status of {name} names the mode", PATIENCE,
             lambda name=name: expect_in("its conditions", "`mode: run`", str(case.cocoonset(name)["status"])) or True)


def paused_sandbox_says_how_to_wake_it(case):
    case.add_node()
    case.start(cocoonset())
    terminal = Terminal(case)
    terminal.plugin("pause", "demo", "--wait")
    remedy = f"kubectl cocoon wake -n {case.namespace} demo"
    for words in (("exec", "demo-0", "--", "true"), ("attach", "demo-0")):
        message = terminal.kubectl(*words, code=1)
        expect(f"{words}: {message}", ("is suspended" in message, remedy in message, "Internal" in message),
               (True, True, False))
    expect_in("logs", remedy, terminal.kubectl("logs", "demo-0"))
    (port,) = free_ports(1)
    with subprocess.Popen(["kubectl", *terminal.flags, "port-forward", "demo-0", f"{port}:80"], env=terminal.env,
                          text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as forward:
        try:
            forward.stdout.readline()
            with socket.create_connection(("127.0.0.1", port)):
                expect_in("port-forward", remedy, forward.communicate(timeout=PATIENCE)[1])
        finally:
            forward.kill()
    expect_in("a pod's name for a set", "give the name of its CocoonSet, demo",
              terminal.plugin("wake", "demo-0", code=1))
    owner = {"apiVersion": "example.com/v1", "kind": "CocoonSet", "name": "x\x1b[2J", "uid": "1"}
    terminal.user.api.must("POST", f"{case.core}/pods", {"metadata": {"name": "forged", "ownerReferences": [owner]},
                                                         "spec": {"containers": [{"name": "a", "image": "none"}]}})
    expect("a forged owner's name is printed", "[2J" in terminal.plugin("wake", "forged", code=1), False)
    expect_in("a time after --wait", "--timeout=30s", terminal.plugin("suspend", "demo", "--wait", "30s", code=1))
    expect_in("a set's name for a pod", "kubectl cocoon wake demo",
              terminal.plugin("hibernate", "--wake", "demo", code=1))


def claim_name_works_like_that_of_a_set(case):
    case.add_node()
    fill_pool(case, cocoonpool(case, template={"agent": SMALL}))
    terminal = Terminal(case)
    name = terminal.claim()
    case.stack.callback(case.api.call, "DELETE", f"{claims_of(case)}/{name}")
    set_name = await_claim(case, name)["setName"]
    guest = case.boot_ids()[f"{set_name}-0"]
    expect_in("status", f"claim {name}", terminal.plugin("status"))
    sets = json.loads(terminal.plugin("status", name, "-ojson"))["sets"]
    expect("its status", [(found["name"], found["claim"]) for found in sets], [(set_name, name)])
    expect_in("a type that kubectl does not know", "claim/NAME", terminal.plugin("status", "claim", name, code=1))
    terminal.plugin("snapshot", name, "saved", "--wait")
    terminal.plugin("suspend", f"cocoonclaim/{name}", "--wait")
    case.await_phase("Suspended", set_name)
    terminal.plugin("wake", name, "--wait")
    terminal.plugin("restore", name, "saved", "--dry-run")
    terminal.plugin("migrate", name, case.nodes[0].name, "--dry-run")
    expect_in("snapshots", "saved", terminal.plugin("snapshots", name))
    terminal.plugin("fork", name, "copy", "--count", "2")
    forks = [case.cocoonset(f"copy-{number}") for number in (1, 2)]
    expect("the forks' guests", [case.boot_ids()[f"copy-{number}-0"] for number in (1, 2)], [guest] * 2)
    expect("their snapshots and makers", (len({fork["spec"]["fromSnapshot"] for fork in forks}),
                                          {fork["metadata"]["annotations"][CREATED_BY] for fork in forks}), (1, {ME}))
    expect_in("a name that is taken", "already exists", terminal.plugin("fork", name, "copy-1", code=1))
    wait("their snapshots are gone", PATIENCE, lambda: terminal.kubectl("get", "csnap", "-oname").count("\n") == 1)


def one_table_of_sandboxes(case):
    case.add_node()
    fill_pool(case, cocoonpool(case, template={"agent": SMALL, "hibernatePolicy": "release"}, maxClaimDuration="100h"))
    hostile = cocoonset("own", lifecycle={"shutdownTime": FAR_FUTURE})
    hostile["metadata"].update(labels={"team": "a"}, annotations={CREATED_BY: "eve\x1b[2J\x9b\n" + "x" * 5000})
    case.start(hostile)
    terminal = Terminal(case)
    name = terminal.claim()
    case.stack.callback(case.api.call, "DELETE", f"{claims_of(case)}/{name}")
    case.apply(cocoonclaim("lost", pool="none"))
    await_claim(case, "lost", "PoolNotFound")
    status = await_claim(case, name)
    expect("the summary before any use", status["summary"],
           {"createdBy": ME, "cpus": 1, "memory": "512Mi", "end": status["deadline"]})
    expect_in("a user's own last use", "last-use", refusal(attempt(
        terminal.user, "PATCH", f"{case.core}/pods/{status['podName']}",
        {"metadata": {"annotations": {VM + "last-use": FAR_FUTURE}}})))

    terminal.kubectl("exec", status["podName"], "--", "true")
    terminal.plugin("suspend", name, "--wait")
    wait("its pod is released", PATIENCE, lambda: status["podName"] not in case.uids())
    last_use = wait("its last use", PATIENCE,
                    lambda: case.api.get(f"{claims_of(case)}/{name}")["status"]["summary"].get("lastUse"))
    printable = ("eve?[2J???" + "x" * 5000)[:128]
    table = rows(terminal.plugin("list"))
    expect("the table", {key: [row[title] for title in ("KIND", "STATE", "CREATED-BY", "CPUS", "MEMORY")]
                         + [row["LAST-USE"] != "-", row["ENDS-IN"] != "-"] for key, row in table.items()},
           {name: ["claim", "Suspended", ME, "1", "512Mi", True, True],
            "own": ["set", "Running", printable, "2", "1Gi", False, True],
            "lost": ["claim", "PoolNotFound", "-", "-", "-", False, False]})
    listed = {row["name"]: row for row in json.loads(terminal.plugin("list", "-ojson"))["sandboxes"]}
    expect("the times in JSON", (listed[name]["lastUse"], listed[name]["end"], listed["own"]["end"]),
           (last_use, status["deadline"], FAR_FUTURE))
    expect("a selector", terminal.plugin("list", "-l", "team=a", "-oname"), "cocoonset.cocoonset.cocoonstack.io/own\n")
    row = rows(terminal.kubectl("get", "cocoonclaim", name, "-owide"))[name]
    expect("kubectl's columns of the claim", [row[title] for title in ("CREATED-BY", "CPUS", "MEMORY", "END")],
           [ME, "1", "512Mi", status["deadline"]])
    for maker in (ME, printable):
        expect_in("kubectl's columns of the sets", f" {maker} ", terminal.kubectl("get", "cocoonsets", "-owide"))


SUITE = Suite([container_image_without_a_mode, paused_sandbox_says_how_to_wake_it,
               claim_name_works_like_that_of_a_set, one_table_of_sandboxes], cluster_class=TenantCluster,
              prepare=allow_kubelet_access)

if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(SUITE))
