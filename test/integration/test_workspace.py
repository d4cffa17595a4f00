#!/usr/bin/env python3
"""A sandbox's whole life with the plugin, on real servers and as a user with only the role `edit`.
It runs under test/cluster/with_client.py. Words on the command line choose cases."""
import datetime
import json
import os
import signal
import sys
import unittest.mock

from client_cases import PATIENCE, Tenant, expect, expect_in, prepare, start, wait
from cocoon_sandbox import _api, claim, create

from cases import SET, Suite, cocoonset, run_suites
from cluster import IMAGE, REPO, enter_namespace
from tenants import TenantCluster

BUILD_NAME = "name.build.cocoonstack.io/"
CLAIM_RECORD = SET + "claim-record"
VALUES = ({"env": {"A": "1 = 2", "EMPTY": ""}, "secrets": ["keys"], "config_maps": ["map"], "labels": {"run": "7", "a.example/b": ""},
           "shutdown_time": "1h30m"},
          ["-e", "A=1 = 2", "--env=EMPTY=", "--secret=keys", "--configmap=map", "--label=run=7", "--label=a.example/b=", "--ttl=1h30m"])
DOMAINS = ({"domains": ["B.example.com.", "*.example.org:80", "db.example.com:5432", "db.example.com"]},
           ["--domain=B.example.com.", "--domain=*.example.org:80", "--domain=db.example.com:5432", "--domain=db.example.com"])
CREDENTIALS = ({"credentials": {"z.example.com": "one", "b.example.com": "two"}},
               ["--credential=z.example.com=one", "--credential=B.example.com=two"])
COMMON_OPTIONS = [({}, []), VALUES, DOMAINS, CREDENTIALS, ({"domains": []}, ["--no-egress"]),
                  ({"pod_labels": {"tier": "a"}}, ["--pod-label=tier=a"]),
                  ({"domains": ["*.example.com"], **CREDENTIALS[0]}, ["--domain=*.example.com", *CREDENTIALS[1]])]
SET_OPTIONS = [({"idle": "90m"}, ["--idle=90m"]), ({"idle": "30d"}, ["--idle=30d"])]
SIZES = [({"cpu": 2, "memory": "4GB", "storage": "20Gi"}, ["--cpu=2", "--memory=4GB", "--storage=20Gi"]),
         ({"cpu": "500m"}, ["--cpu=500m"]), ({"memory": "512m"}, ["--memory=512m"])]


class CapturedError(Exception):
    """Has the arguments of the client's request."""


def plugin(user, *words, code=0, stdin=""):
    """Returns standard output, or standard error if a failure is expected."""
    status, out, errors = user.run("kubectl", "cocoon", *words, stdin=stdin)
    expect(f"the exit status of {words}, after {errors!r}", status, code)
    return errors if code else out


def listed(user, *words):
    return {row["name"]: row for row in json.loads(plugin(user, "list", "-ojson", *words))["sandboxes"]}


def completed(user, *words):
    return user.run(REPO / "packaging/completions/kubectl_complete-cocoon", *words)[1].split()[:-1]


def start_with_default_pool(case, **spec):
    """The plugin has no flag for a node pool, so these cases run alone."""
    case.pool = "default"
    return start(case, **spec)


def admitted_from_client(case, user, call, options):
    def capture(_api, kind, name, spec, _token, metadata):
        raise CapturedError({"apiVersion": SET + "v1", "kind": kind, "metadata": {"name": name, **metadata}, "spec": spec})
    with unittest.mock.patch.object(_api.Api, "create", capture):
        try:
            call(name="same", **options, **user.access)
        except CapturedError as captured:
            (manifest,) = captured.args
    return user.api.must("POST", f"/apis/{SET}v1/namespaces/{case.namespace}/{manifest['kind'].lower()}s?dryRun=All", manifest)


def comparable(found):
    """With the minutes from its creation to its end, since the clients run at different times."""
    metadata, lifecycle = found["metadata"], found["spec"].get("lifecycle", {})
    if "shutdownTime" in lifecycle:
        end, begin = map(datetime.datetime.fromisoformat, (lifecycle["shutdownTime"], metadata["creationTimestamp"]))
        lifecycle["shutdownTime"] = round((end - begin) / datetime.timedelta(minutes=1))
    annotations = {key: json.loads(value) if key == CLAIM_RECORD else value for key, value in metadata["annotations"].items()}
    return {"kind": found["kind"], "labels": metadata.get("labels", {}), "annotations": annotations, "spec": found["spec"]}


def plugin_and_client_create_the_same(case):
    user = start(case, claimLabels=["tier"])
    with user.claim(env={"A": "source"}, secrets=["keys"], pod_labels={"tier": "a"}) as box:
        box.snapshot("saved")
    case.kubectl("label", "cocoonsnapshot", "saved", BUILD_NAME + "env=1")
    sources = [(create, {"image": IMAGE}, f"--image={IMAGE}", SET_OPTIONS + SIZES), (claim, {"pool": "pool"}, "--pool=pool", []),
               (create, {"snapshot": "saved"}, "--snapshot=saved", SET_OPTIONS), (create, {"snapshot": "env"}, "--snapshot=env", [])]
    for call, source, flag, own in sources:
        for options, flags in COMMON_OPTIONS + own:
            ours = json.loads(plugin(user, "create", "same", flag, *flags, "--dry-run", "-ojson"))
            expect(f"the object for {flag} {flags}", comparable(ours), comparable(admitted_from_client(case, user, call, source | options)))
    expect("the sandboxes after dry runs", listed(user).get("same"), None)


def from_create_to_delete(case):
    user = start_with_default_pool(case)
    expect("create", plugin(user, "create", "dev", "--image", IMAGE, "-e", "A=own", "--label=run=1", "--cpu=100m"), f"cocoonset.{SET[:-1]}/dev is ready\n")
    plugin(user, "create", "warm", "--pool=pool", "--label=run=1", "--ttl=1h")
    for name in ("dev", "warm"):
        guest = plugin(user, "exec", name, "boot-id")
        plugin(user, "suspend", name)
        expect_in("logs", "kubectl cocoon wake", plugin(user, "logs", name, code=1))
        expect("the guest after exec has woken it", plugin(user, "exec", name, "--", "boot-id"), guest)
        plugin(user, "logs", name, "--tail=1")
    expect("a running sandbox's exec", user.run("kubectl", "cocoon", "exec", "-i", "-w/tmp", "-eB=$(x) 'y'", "dev", "sh", "-c",
                                                'echo "$A $B $PWD"; cat', stdin="42"), (0, "own $(x) 'y' /tmp\n42", ""))
    expect("a shell without a terminal", plugin(user, "shell", "warm", stdin="echo $((6 * 7))\n"), "42\n")
    for code, words in ((1, ["dev", "false"]), (42, ["dev", "sh", "-c", "exit 42"]), (126, ["-w", "/none", "dev", "true"]),
                        (127, ["-eA=1", "dev", "none"]), (125, ["none", "true"]), (125, ["dev"]), (125, ["-it", "dev", "true"]),
                        (125, ["dev", "--token=wrong", "true"])):
        plugin(user, "exec", *words, code=code)
    viewer = Tenant(case, "view")
    expect_in("an exec without the right", "role `edit`", plugin(viewer, "exec", "dev", "true", code=125))
    plugin(viewer, "exec", "dev", f"--kubeconfig={user.kubeconfig}", "true")

    plugin(user, "snapshot", "dev", "before")
    plugin(user, "fork", "warm", "copy", "--label=run=2")
    plugin(user, "create", "trial", "--snapshot", "snapshot/before")
    expect("the sources", {name: row.get("source") for name, row in listed(user).items()},
           {"dev": None, "warm": None, "copy": "warm", "trial": "snapshot/before"})
    expect("the last column", [line.split()[-1] for line in plugin(user, "list", "-lrun=2", "-owide").splitlines()], ["SOURCE", "warm"])
    expect("the sandboxes with a label", sorted(listed(user, "-lrun=1")), ["dev", "warm"])
    expect("pods with that label", case.kubectl("get", "pods", "-lrun", "-oname"), "")
    for words in (["exec", "-w", "/tmp", ""], ["delete", "dev", ""], ["restore", ""], ["logs", ""]):
        expect(f"the completion of {words}", completed(user, *words), ["copy", "dev", "trial", "warm"])
    expect("the completion of cp", completed(user, "cp", "d"), ["dev:"])

    pods = {f"{row['setName']}-0" for row in listed(user).values()}
    plugin(user, "delete", "--all", "--dry-run")
    expect("the states after a dry run", {row["state"] for row in listed(user).values()}, {"Running"})
    expect("delete", plugin(user, "delete", "-lrun=1").splitlines(),
           [f"cocoonset.{SET[:-1]}/dev deleted, with its memory and files; these snapshots stay: before",
            f"cocoonclaim.{SET[:-1]}/warm deleted, with its memory and files"])
    expect_in("a missing name", "sandbox dev does not exist", plugin(user, "rm", "dev", "copy", code=1))
    expect("what is left", list(listed(user)), ["trial"])
    plugin(user, "delete", "--all")
    plugin(user, "delete", "snapshot", "before")
    expect("pods, snapshots and warm sets", (pods & set(case.uids()), plugin(user, "snapshots"), case.kubectl("get", "cocoonsets", "-oname").count("\n")),
           (set(), "", 1))


def taken_names_and_failures(case):
    user = start(case)
    case.start(cocoonset("own", snapshotPolicy="always"))
    plugin(user, "create", "warm", "--pool=pool")
    plugin(user, "snapshot", "own", "saved")
    before = listed(user), case.boot_ids()["own-0"]
    for name in ("own", "warm"):
        for source in (f"--image={IMAGE}", "--pool=pool", "--snapshot=saved"):
            expect_in(f"{name} with {source}", f"{name} already exists", plugin(user, "create", name, source, code=1))
        expect_in("a fork", f"{name} already exists", plugin(user, "fork", "saved", name, code=1))
    expect("the sandboxes", ({name: row["state"] for name, row in listed(user).items()}, case.boot_ids()["own-0"]),
           (dict.fromkeys(before[0], "Running"), before[1]))

    expect_in("a missing pool", "CocoonClaim lost is deleted", plugin(user, "create", "lost", "--pool=none", code=1))
    expect_in("a missing snapshot", "none does not exist", plugin(user, "create", "lost", "--snapshot=none", code=1))
    huge = ["create", "huge", f"--image={IMAGE}", "--memory=900Gi"]
    expect_in("a timeout", "CocoonSet huge is deleted", plugin(user, *huge, "--timeout=1s", code=3))
    wait("it is gone", PATIENCE, lambda: "huge" not in listed(user))
    waiting = user.spawn("kubectl", "cocoon", *huge)
    waiting.stderr.readline()
    waiting.send_signal(signal.SIGINT)
    expect_in("an interrupt", "CocoonSet huge is deleted", waiting.communicate(timeout=PATIENCE)[1])

    expect_in("a set that is saved", f"`kubectl cocoon restore -n {case.namespace} own latest` brings it back", plugin(user, "delete", "own"))
    plugin(user, "restore", "own", "latest")
    expect("the guest that came back", case.boot_ids()["own-0"], before[1])
    expect_in("the name of a claimed set", "/warm deleted", plugin(user, "delete", before[0]["warm"]["setName"]))


def names_of_builds(case):
    case.add_node()
    case.start(cocoonset())
    user = Tenant(case)
    labels = {"built-a": [BUILD_NAME + "env=9", BUILD_NAME + "old=1"], "built-b": [BUILD_NAME + "env=10"], "step-a": ["build.cocoonstack.io/step=1"]}
    for name, pairs in labels.items():
        plugin(user, "snapshot", "demo", name)
        case.kubectl("label", "cocoonsnapshot", name, *pairs)
    expect("the table", [line.split()[:2] for line in plugin(user, "snapshots").splitlines()],
           [["SNAPSHOT", "BUILD"], ["built-a", "old"], ["built-b", "env"]])
    expect_in("a snapshot that would hide a build", "name of a build", plugin(user, "snapshot", "demo", "env", code=1))
    expect("the completion", completed(user, "create", "--snapshot", ""), ["built-a", "old", "built-b", "env"])
    expect("a fork's snapshot", json.loads(plugin(user, "fork", "env", "copy", "-ojson"))["spec"]["fromSnapshot"], "built-b")
    with case.watch.may_go_back(case.vm_name("copy-0")):
        expect_in("restore", "restored from built-a", plugin(user, "restore", "copy", "old"))
        case.watch.read(*case.vm_of(case.pods("copy")["copy-0"]))
    plugin(user, "delete", "copy")
    plugin(user, "delete", "snapshot/env")
    expect("the builds", [(row["name"], row["buildNames"]) for row in json.loads(plugin(user, "snapshots", "-ojson"))["cocoonSnapshots"]
                          if row["kind"] == "named"], [("built-a", ["old"])])
    expect_in("the deleted name", "does not exist", plugin(user, "create", "--snapshot=env", code=1))
    plugin(user, "delete", "snapshots", "--all")
    expect("snapshots and sandboxes", (case.kubectl("get", "csnap", "-oname"), list(listed(user))), ("", ["demo"]))


def scripts_of_the_package(case):
    user, program, folder = Tenant(case), case.cluster.build / "kubectl-cocoon", case.cluster.dir / "scripts"
    folder.mkdir()
    for command in ("build", "diff", "export"):
        status, _, errors = user.run("env", f"PATH={folder}", program, command, "x")
        expect(f"{command} without its script: {errors}", (status, "pip install" in errors), (1, True))
        script = folder / f"kubectl-cocoon-{command}"
        script.write_text('#!/bin/sh\nprintf "%s|" "$@"; exit 7')
        script.chmod(0o755)
        expect(f"{command} with it", user.run("env", f"PATH={folder}{os.pathsep}/bin", program, "-n", "a", command, "-t", "b c", "--help"),
               (7, "-n|a|-t|b c|--help|", ""))


SUITE = Suite([plugin_and_client_create_the_same, taken_names_and_failures, names_of_builds, scripts_of_the_package],
              alone=[from_create_to_delete], cluster_class=TenantCluster, prepare=prepare)

if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(SUITE))
