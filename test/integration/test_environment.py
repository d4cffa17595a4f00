#!/usr/bin/env python3
"""env and envFrom on real servers: guests get their variables, sets that cannot get them run and say so, and a secret
shows up nowhere else. The node agents run with the rights of the chart. Words on the command line choose cases."""
import base64
import contextlib
import json
import os
import pathlib
import re
import secrets
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, VM, cocoonset, expect, expect_in, run_suite
from cluster import REPO, enter_namespace, wait
from real_guests import kubelet_access
from tenants import render

MARK = "marked" + secrets.token_hex(12)
SECRET = f"{MARK} it's \"$(false)\" `false`\n\\ ".encode() + b"\xff"
FROM_SECRET = [{"secretRef": {"name": "keys"}}]


def prepare(cluster):
    """The audit log has every object that anybody writes, except the Secrets themselves."""
    policy = cluster.dir / "audit-policy.json"
    policy.write_text(json.dumps({
        "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"],
        "rules": [{"level": "Metadata", "resources": [{"resources": ["secrets"]}]},
                  {"level": "None", "users": ["system:apiserver"]}, {"level": "Request"}]}))
    cluster.env.update(KUBE_APISERVER_FLAGS=f"{kubelet_access(cluster.dir)} --audit-policy-file={policy} "
                                            f"--audit-log-path={cluster.dir}/audit.log")
    os.environ.update(OPERATOR_LOG_LEVEL="debug", VK_LOG_LEVEL="debug")


def start_node(case, is_granted=True):
    """An agent whose service account is in the case's namespace, and has the chart's roles."""
    helm = subprocess.run([REPO / "hack/kube", "helm"], check=True, capture_output=True, text=True).stdout.strip()
    templates = ["node-rbac.yaml", *(["node-environment-rbac.yaml"] if is_granted else [])]
    roles = subprocess.run(
        [helm, "template", "c", REPO / "charts/cocoon", "-n", case.namespace, *(f"--show-only=templates/{t}" for t in templates),
         "--set", f"registry.url=none,node.namespace={case.namespace},node.environmentNamespaces={{{case.namespace}}}"],
        check=True, capture_output=True, text=True).stdout
    case.cluster.apply(roles.replace("name: vk-cocoon", f"name: {case.namespace}"))
    token = case.api.must("POST", f"{case.core}/serviceaccounts/{case.namespace}/token", {"spec": {}})["status"]["token"]
    kubeconfig = case.cluster.dir / f"{case.namespace}.kubeconfig"
    kubeconfig.write_text(re.sub(r'token: ".*?"', f'token: "{token}"', case.cluster.kubeconfig.read_text()))
    put_secret(case, "POST", SECRET)
    return case.add_node(KUBECONFIG=str(kubeconfig))


def put_secret(case, method, value):
    data = {"KEY": value, "not.a.name": value, "BINARY": value + b"\0"}
    case.api.must(method, f"{case.core}/secrets" + ("/keys" if method == "PUT" else ""),
                  {"metadata": {"name": "keys"}, "data": {key: base64.b64encode(v).decode() for key, v in data.items()}})


def execute(case, pod, *words, stdin=b""):
    """(exit code, output) of kubectl exec."""
    done = subprocess.run(["kubectl", "-n", case.namespace, "exec", *(["-i"] if stdin else []), pod, "--", *words],
                          env=case.cluster.env, input=stdin, capture_output=True, timeout=PATIENCE, check=False)
    return done.returncode, done.stdout


def file_commands(node):
    """How often the node has tried to write or remove a guest's file."""
    return len(re.findall("cocoon-env-(write|remove)", (node.root / "sim/call.log").read_text()))


def await_condition(case, status, reason, name="demo"):
    def find():
        conditions = case.set_history.latest[name]["status"]["conditions"]
        found = [c for c in conditions if c["type"] == "EnvironmentDelivered"]
        expect("the condition", [(c["status"], c["reason"]) for c in found], [(status, reason)])
        return found[0]["message"]
    return wait(f"EnvironmentDelivered of {name} is {status}", PATIENCE, find)


def expect_reported_before_ready(case, pod):
    for version in case.pod_history.versions(pod):
        annotations = version["metadata"]["annotations"]
        if annotations.get(VM + "lifecycle-state") == "ready" and VM + "id" in annotations:
            report = json.loads(annotations[VM + "environment"])
            expect(f"report of the ready {pod}", (report["reason"], report["vmID"]), ("Delivered", annotations[VM + "id"]))


def boot_fork_and_wake(case):
    start_node(case)
    case.api.must("POST", f"{case.core}/configmaps", {"metadata": {"name": "settings"}, "data": {"COLOR": "blue"}})
    guests = case.start(cocoonset(replicas=1, agent={
        "envFrom": [*FROM_SECRET, {"prefix": "APP_", "configMapRef": {"name": "settings"}}],
        "env": [{"name": "APP_COLOR", "value": "red"},
                {"name": "OLD_COLOR", "valueFrom": {"configMapKeyRef": {"name": "settings", "key": "COLOR"}}}]}))
    expect_in("the condition", "skipped BINARY (the value contains a NUL byte), not.a.name", await_condition(case, "True", "Delivered"))
    expect_in("the Warning", "not.a.name", case.await_warning("EnvironmentVariablesSkipped"))
    for pod in guests:
        expect(f"KEY in {pod}", execute(case, pod, "printenv", "KEY"), (0, SECRET + b"\n"))
    expect_in("the file", b"export APP_COLOR='red'\n", file := execute(case, "demo-0", "cat", "/run/cocoon/env")[1])
    expect_in("the file", b"export OLD_COLOR='blue'\n", file)
    expect("input of a session", execute(case, "demo-0", "cat", stdin=b"one\ntwo"), (0, b"one\ntwo"))
    expect("exit code of a session", execute(case, "demo-0", "exit", "42"), (42, b""))
    case.suspend()
    await_condition(case, "Unknown", "NotRunning")
    put_secret(case, "PUT", SECRET + b"rotated")
    case.edit(suspend=False)
    case.await_running()
    for pod in guests:
        expect(f"KEY in the resumed {pod}", execute(case, pod, "printenv", "KEY"), (0, SECRET + b"rotated\n"))
        expect_reported_before_ready(case, pod)
    case.expect_kept(guests)


def edit_removes_the_file(case):
    start_node(case)
    guests = case.start(cocoonset(agent={"env": [{"name": "TOKEN", "valueFrom": {"secretKeyRef": {"name": "keys", "key": "KEY"}}}]}))
    expect("TOKEN", execute(case, "demo-0", "printenv", "TOKEN"), (0, SECRET + b"\n"))
    case.edit(agent={"env": None})
    case.await_running(where=lambda pod: "env" not in pod["spec"]["containers"][0])
    expect("the file", execute(case, "demo-0", "cat", "/run/cocoon/env"), (1, b""))
    expect("conditions", [c for c in case.cocoonset()["status"]["conditions"] if c["type"] == "EnvironmentDelivered"], [])
    case.expect_kept(guests)


def no_right_and_windows(case):
    case.cluster.expected_refusals.append(f"vk-cocoon get {case.core}/secrets/keys")
    node = start_node(case, is_granted=False)
    case.apply(cocoonset(agent={"envFrom": FROM_SECRET}))
    case.start(cocoonset("windows", agent={"os": "windows", "image": "https://images.example/windows.qcow2", "envFrom": FROM_SECRET}))
    for name, reason, remedy in (("demo", "Forbidden", "node.environmentNamespaces"), ("windows", "UnsupportedGuest", "only Linux")):
        message = await_condition(case, "False", reason, name)
        expect_in("the condition", remedy, message)
        wait(f"the Warning of {name}", PATIENCE, lambda message=message: message in case.warnings("EnvironmentNotDelivered"))
    expect_in("the pod's Warning", "Secret no-right-and-windows/keys: forbidden", case.await_warning("EnvironmentDeliveryFailed"))
    expect("guest commands", file_commands(node), 0)
    wait("the pod says why it is not Ready", PATIENCE, lambda: ("Ready", "False", "VariablesPending") in [
        (each["type"], each["status"], each.get("reason")) for each in case.pods()["demo-0"]["status"]["conditions"]])


def failed_command_is_repeated(case):
    """The first delivery fails with the secret in the output of the CLI."""
    node = start_node(case)
    node.faults(f"vm.exec 2 fail {MARK}\n")  # the first call sets the guest up
    case.start(cocoonset(agent={"envFrom": FROM_SECRET}))
    node.faults("")
    await_condition(case, "True", "Delivered")
    expect("guest commands", file_commands(node), 2)


def references_and_fields(case):
    start_node(case)
    fields = {"NAME": "metadata.name", "IP": "status.podIP", "HOST": "status.hostIP", "NODE": "spec.nodeName",
              "SLOT": "metadata.labels['cocoonset.cocoonstack.io/slot']", "NONE": "metadata.annotations['absent']"}
    guests = case.start(cocoonset(replicas=1, agent={"expandEnv": False, "env": [
        {"name": "PASSWORD", "valueFrom": {"secretKeyRef": {"name": "keys", "key": "KEY"}}},
        {"name": "URL", "value": "db://app:$(PASSWORD)@db/app"},
        *({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}} for name, path in fields.items()),
        {"name": "ALL", "value": " ".join(f"$({name})" for name in fields)}]}))
    expect_in("the Warning", "URL refers to another variable", case.await_warning("EnvironmentNotExpanded"))
    expect("URL", execute(case, "demo-0", "printenv", "URL"), (0, b"db://app:$(PASSWORD)@db/app\n"))
    case.edit(agent={"expandEnv": True})
    case.await_running(where=lambda pod: VM + "expand-env" in pod["metadata"]["annotations"])
    await_condition(case, "True", "Delivered")
    case.expect_kept(guests)
    expect("URL", execute(case, "demo-0", "printenv", "URL"), (0, b"db://app:" + SECRET + b"@db/app\n"))
    for name, pod in case.pods().items():
        expect(f"fields of {name}", execute(case, name, "printenv", "ALL")[1].decode().split(),
               [name, pod["status"]["podIP"], pod["status"]["hostIP"], pod["spec"]["nodeName"], name[-1]])


def invalid_env_is_refused(case):
    ref = {"name": "keys", "key": "KEY"}
    for env, words in (([{"name": "A", "value": "1", "valueFrom": {"secretKeyRef": ref}}], "either value or valueFrom"),
                       ([{"name": "A", "valueFrom": {"secretKeyRef": ref, "configMapKeyRef": ref}}], "at most 1"),
                       ([{"name": "A", "valueFrom": {}}], "at least 1"),
                       ([{"name": "A", "valueFrom": {"secretKeyRef": {"name": "keys"}}}], "key: Required"),
                       ([{"name": "A", "valueFrom": {"fieldRef": {"fieldPath": "status.phase"}}}], "should match"),
                       *(([{"name": name}], "should match") for name in ("", "a=b", "a\n", "\u00e4")),
                       ([{"name": "A", "value": "x" * 32769}], "32768"),
                       ([{"name": "A"}] * 257, "at most 256")):
        status, body = case.api.call("POST", case.sets + "?dryRun=All", cocoonset(agent={"env": env}))[:2]
        expect(f"status for {words!r}", status, 422)
        expect_in("the refusal", words, str(body))


def secret_is_nowhere_else(case):
    """Runs after the other cases. The call log of a host has the command line of every call of its CLI."""
    cluster = case.cluster
    places = {}
    for path in (pathlib.Path(top, name) for top, _, names in os.walk(cluster.dir) for name in names if name.endswith(".log")):
        with contextlib.suppress(FileNotFoundError):  # the VM of an earlier case is being removed
            places[str(path.relative_to(cluster.dir))] = path.read_bytes()
    places["objects"] = cluster.kubectl("get", "cocoonsets,cocoonclaims,pods,events,nodes,controllerrevisions", "-A", "-o", "json").encode()
    places["metrics"] = "".join(cluster.metrics(daemon) for daemon in [None, *cluster.nodes]).encode()
    places["manifests"] = json.dumps([cluster.manifest(name, tag) for name, tags in cluster.tags().items() for tag in tags]).encode()
    for node in cluster.nodes:
        places[f"records of {node.name}"] = json.dumps(node.records("vms") + node.records("snapshots")).encode()
        for pid in node.processes():
            with contextlib.suppress(OSError):  # it has ended
                places[f"process {pid}"] = b"".join(pathlib.Path(f"/proc/{pid}/{name}").read_bytes() for name in ("cmdline", "environ"))
    for what, ending, sign in (("the CLI's calls", "call.log", b"cocoon-env-write"), ("the agents' logs", "vk-cocoon.log", b"cocoon vm exec"),
                               ("the audit log", "audit.log", b"vm.cocoonstack.io/environment")):
        expect(f"{what} show a delivery", any(sign in text for name, text in places.items() if name.endswith(ending)), True)
    forms = (MARK.encode(), base64.b64encode(MARK.encode()), MARK.encode().hex().encode())
    expect("places with the secret", [name for name, text in places.items() if any(form in text for form in forms)], [])


def new_manifests_state_expand_env(case):
    def manifest(kind, *values, name="new", metadata=None, spec=None, **agent):
        env = [{"name": f"V{number}", "value": value} for number, value in enumerate(values)]
        own = {"agent": {"image": "image", "mode": "run", "env": env, **agent}, "snapshotPolicy": "never", **(spec or {})}
        return {"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": kind, "metadata": {"name": name, **(metadata or {})},
                "spec": own if kind == "CocoonSet" else {"replicas": 0, "template": {"spec": own}}}

    def path(kind):
        return case.sets.replace("cocoonsets", kind.lower() + "s")

    def refusal(kind, *values, **more):
        status, body = case.api.call("POST", path(kind) + "?dryRun=All", manifest(kind, *values, **more))
        return "" if status == 201 else body["message"]
    kinds, literal = {"CocoonSet": "spec.agent", "CocoonPool": "spec.template.spec.agent"}, ("a", "x$(V0)")
    for kind in kinds:
        case.api.must("POST", path(kind), manifest(kind, *literal, name="stored"))
    case.cluster.apply(render(["admission-environment"]))
    for kind, agent in kinds.items():
        wait("the policy is in force", PATIENCE, lambda kind=kind: refusal(kind, *literal))
        expect_in("the refusal", f"variable V1 refers to another one; set {agent}.expandEnv to true", refusal(kind, *literal))
        expect_in("an escape before a reference", "V1 refers", refusal(kind, "a", "$$$(V0)"))
        expect_in("the last of many", "V255 refers", refusal(kind, *["$(date)"] * 255, "$(V254)"))
        expect("no reference", refusal(kind, "$(V0) $(V1)", "$$(V0) $(date) $V0 $(V0"), "")
        for more in ({"expandEnv": True}, {"expandEnv": False}, {"spec": {"fromSnapshot": "base"}},
                     {"metadata": {"annotations": {"client.cocoonstack.io/created-by": "user@host"}}}):
            expect(f"a {kind} with {more}", refusal(kind, *literal, **more), "")
    case.api.merge(f"{case.sets}/stored", {"spec": {"agent": {"replicas": 1}}})
    backup = wait("the operator's records", PATIENCE, lambda: case.cocoonset("stored")["metadata"].get("annotations"))
    expect("a set from a backup", refusal("CocoonSet", *literal, metadata={"annotations": backup}), "")
    case.api.merge(path("CocoonPool") + "/stored", {"spec": {"replicas": 1}})
    wait("the stored pool gets a set", PATIENCE, lambda: len(case.api.get(case.sets)["items"]) == 2)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([boot_fork_and_wake, edit_removes_the_file, no_right_and_windows, failed_command_is_repeated,
                        references_and_fields, invalid_env_is_refused],
                       alone=[secret_is_nowhere_else, new_manifests_state_expand_env], prepare=prepare))
