"""A call returns when its effect is in force, says what an interrupt leaves, and acts on the sandbox that was meant.
client_features.py runs these cases."""
import asyncio
import contextlib
import json
import logging
import logging.handlers
import re
import signal
import sys

import yaml
from client_cases import PATIENCE, REPO, expect, expect_in, raised, sh, start, wait
from cocoon_sandbox import ApiError, ConditionError, SandboxGone, Timeout, attach, create, sandboxes

from cases import SET, History, cocoonset
from claims import claims_of, cocoonclaim


def plugin(user, *words, status=0):
    """Returns both streams."""
    found, out, errors = user.run("kubectl", "cocoon", *words)
    expect(f"the exit status of {words}: {errors}", found, status)
    return out + errors


def plugin_waits(case):
    user = start(case, replicas=0)
    other = case.add_node()
    case.start(cocoonset("dev", nodePool=case.pool))

    def work(pod="dev-0"):
        return user.kubectl("exec", pod, "--", "cat", "/work")
    case.watch.ignore(case.vm_name("dev-0"))  # it is rolled back on purpose
    user.kubectl("exec", "dev-0", "--", *sh("echo precious > /work"))
    expect_in("the result", "safe is ready to use", plugin(user, "snapshot", "dev", "safe"))
    user.kubectl("exec", "dev-0", "--", "rm", "/work")
    plugin(user, "restore", "dev", "safe")
    expect("after the rollback", work(), "precious\n")
    for down, up in ((["suspend", "dev"], ["resume", "dev"]), (["hibernate", "dev-0"], ["hibernate", "dev-0", "--wake"])):
        plugin(user, *down)
        expect("its state", case.pods()["dev-0"]["metadata"]["annotations"]["vm.cocoonstack.io/lifecycle-state"], "hibernated")
        plugin(user, *up)
        expect(f"after {up}", work(), "precious\n")
    target = next(node.name for node in (*case.nodes, other) if node.name != case.pods()["dev-0"]["spec"]["nodeName"])
    plugin(user, "migrate", "dev", target)
    expect("after the move", (case.pods()["dev-0"]["spec"]["nodeName"], work()), (target, "precious\n"))
    plugin(user, "fork", "safe", "copy")
    expect("in the fork", work("copy-0"), "precious\n")
    expect_in("without a wait", "later is being taken", plugin(user, "snapshot", "dev", "later", "--wait=false"))


def interrupted(user, is_sent, *words):
    """Returns the standard error of a program that gets Ctrl-C once its request is stored."""
    process = user.spawn(*words)
    wait(f"the request of {words}", PATIENCE, is_sent)
    process.send_signal(signal.SIGINT)
    return process.communicate(timeout=PATIENCE)[1]


def interrupted_plugin_says_what_continues(case):
    def has(field):
        return lambda: case.cocoonset("dev")["spec"].get(field)

    def follow(errors):
        """Runs the first command that the message names."""
        expect(f"the exit status of the advice in {errors!r}", user.run(*sh(re.search("kubectl [^`\n]*", errors)[0]))[0], 0)
    user = start(case, replicas=0)
    case.start(cocoonset("dev", nodePool=case.pool))
    plugin(user, "snapshot", "dev", "safe", "--wait")
    user.kubectl("exec", "dev-0", "--", *sh("echo later > /work"))
    with case.cluster.operator_stopped():
        errors = interrupted(user, has("restore"), "kubectl", "cocoon", "restore", "dev", "safe", "--wait")
        expect_in("the message", "dev is still being rolled back", errors)
        follow(errors)
        follow(plugin(user, "snapshot", "dev", "late", "--timeout=1s", status=3))
        follow(plugin(user, "fork", "safe", "copy", "--timeout=1s", status=3))
        expect_in("a fork of a set", "No fork was created", plugin(user, "fork", "dev", "copy", "--timeout=1s", status=3))
        expect_in("a claim", "is deleted", interrupted(user, user.claims, "kubectl", "cocoon", "claim", "pool"))
        errors = interrupted(user, has("suspend"), "kubectl", "cocoon", "suspend", "dev")
    follow(errors)
    expect("the guest", user.kubectl("exec", "dev-0", "--", "cat", "/work"), "later\n")
    expect("what is left", user.kubectl("get", "cocoonsets,cocoonsnapshots,cocoonclaims", "-o", "name").count("\n"), 2)


def interrupted_client_says_what_continues(case):
    async def cancel(call, is_sent):
        task = asyncio.create_task(call)
        await asyncio.to_thread(wait, "the request", PATIENCE, is_sent)
        task.cancel()
        await asyncio.wait([task])
        return "\n".join(record.getMessage() for record in log.buffer if "interrupted" in record.getMessage())

    def spec():
        return case.cocoonset(box.set_name)["spec"]
    user, log = start(case, replicas=0), logging.handlers.BufferingHandler(1000)
    logging.getLogger("cocoon_sandbox").addHandler(log)
    with user.claim() as box, case.cluster.operator_stopped():
        expect_in("Ctrl-C", "still being paused; resume() undoes that", interrupted(
            user, lambda: spec().get("suspend"), sys.executable, "-c", f"import cocoon_sandbox as c; c.attach('{box.name}').pause()"))
        raised(Timeout, "still being resumed; pause() undoes that", box.resume, timeout=1)
        raised(Timeout, f"kubectl delete -n {case.namespace} cocoonsnapshot late", box.snapshot, "late", timeout=1)
        raised(Timeout, "No fork is created", box.fork, timeout=1)
        raised(Timeout, "what it has created is deleted", user.claim, timeout=1)
        expect_in("a cancelled reboot", "Nothing was changed", asyncio.run(cancel(
            box.aio.reboot(), lambda: "reboot-request" in json.dumps(case.cocoonset(box.set_name)["metadata"]["annotations"]))))
        expect_in("a cancelled edit", "call set_domains() with the old list",
                  asyncio.run(cancel(box.aio.set_domains(["example.com"]), lambda: spec().get("egress"))))


def sizes_in_the_plugin(case):
    user = start(case, replicas=0)
    with user.claim() as box, contextlib.closing(History(case.api, case.sets)) as history:
        # The simulated host cannot reboot, so the operator refuses the request.
        expect_in("the result", "was refused", plugin(user, "reboot", box.name, "--memory", "8GB", "--storage=20g", status=1))
        request, *_ = wait("the request", PATIENCE, lambda: [
            json.loads(text) for version in history.versions(box.set_name)
            if (text := version["metadata"]["annotations"].get(SET + "reboot-request"))])
        expect("its sizes", (request["memory"], request["storage"]), ("8Gi", "20Gi"))


def copies_take_their_own_values(case):
    def seen(pod):
        labels = case.pods()[pod]["metadata"]["labels"]
        return user.kubectl("exec", pod, "--", *sh("echo $A $C $D $E")), labels.get("tier"), labels.get("run")
    user = start(case, claimLabels=["tier"])
    claimed = user.claim(env={"D": "old", "E": "kept"}, pod_labels={"tier": "one"})
    alone = create(case.cocoonset(claimed.set_name)["spec"]["agent"]["image"], env={"D": "old", "E": "kept"},
                   pod_labels={"tier": "one"}, spec={"nodePool": case.pool}, **user.access)
    wanted = ("secret map new kept\n", "one", "exp1")
    for name, source in (("claimed", claimed), ("alone", alone)):
        options = {"snapshot": source.snapshot(name), **user.access}
        source.delete()
        with create(secrets="keys", config_maps="map", env={"D": "new"}, pod_labels={"run": "exp1"}, **options) as copy:
            expect(f"the client's copy of {name}", seen(copy.pod_name), wanted)
        plugin(user, "fork", name, f"of-{name}", "--secret=keys", "--configmap=map", "-e", "D=new", "--pod-label=run=exp1")
        expect(f"the plugin's copy of {name}", seen(f"of-{name}-0"), wanted)
        raised(ValueError, "keeps its source's label tier=one", create, pod_labels={"tier": "two"}, **options)
        expect_in("a changed label", "keeps its source's label tier=one", plugin(user, "fork", name, "no", "--pod-label=tier=two", status=1))
    raised(ValueError, "its own image, size and spec", create, spec={"denyIngress": False}, **options)
    expect_in("a missing Secret", "runs without its variables", plugin(user, "fork", "alone", "lacking", "--secret=absent", status=1))
    plugin(user, "suspend", "lacking")
    expect_in("its resume", "runs without its variables", plugin(user, "resume", "lacking", status=1))
    raised(ConditionError, "SourceNotFound", create, secrets="absent", timeout=PATIENCE, **options)


def same_sandboxes_as_the_plugin(case):
    user = start(case)
    box = user.claim()
    box.write("/whose", "claim")
    plugin(user, "fork", box.name, "dev")
    case.start(cocoonset("manifest", nodePool=case.pool))
    listed = sorted(row["name"] for row in json.loads(plugin(user, "list", "-o", "json"))["sandboxes"])
    expect("both lists", (sorted(each.name for each in sandboxes(**user.access)), len(listed)), (listed, 3))
    attach("cs/dev", **user.access).write("/whose", "set")
    case.api.must("POST", claims_of(case), cocoonclaim("dev"))
    attach("claim/dev", **user.access).write("/whose", "namesake")
    expect("a name that two kinds have", [attach(name, **user.access).read("/whose") for name in ("dev", "cocoonset/dev", "cclaim/dev")],
           [b"set", b"set", b"namesake"])
    raised(SandboxGone, "not found", attach, f"cocoonset/{box.name}", **user.access)
    spare = wait("a spare guest", PATIENCE, lambda: [
        found["metadata"]["name"] for found in case.api.must("GET", case.sets)["items"]
        if [owner["kind"] for owner in found["metadata"].get("ownerReferences", [])] == ["CocoonPool"]])
    raised(SandboxGone, "use claim('pool')", attach, spare[0], **user.access)


def with_deletes_only_its_own(case):
    def fail():
        with attach(box.name, **user.access) as same:
            same.read("/nope")
    user = start(case, replicas=0)
    with user.claim() as box:
        raised(FileNotFoundError, "/nope", fail)
        for other in (attach(box.name, **user.access), *sandboxes(**user.access)):
            with other:
                other.write("/file", "kept")
            expect("after the block", other.read("/file"), b"kept")
    expect("after the block that claimed it", sandboxes(**user.access), [])


def characters_between_reads(case):
    with start(case, replicas=0).claim() as box:
        for last in ("wait", "read"):
            process = box.start(sh(r"printf 'caf\303'; read x; printf '\251\360\237'; read x; printf '\230'; read x; printf '\200\303'"))
            outputs = []
            for _ in range(3):
                outputs.append(process.read())
                raised(Timeout, "timed out", process.wait, timeout=0.2)
                process.write("\n")
            while outputs[-1].exit_code is None:
                outputs.append(getattr(process, last)())
            expect(f"the text, with {last}() at the end", "".join(each.text for each in outputs), "café\U0001f600\ufffd")
            expect("the first bytes", outputs[0].stdout, b"caf\303")


def limits_are_checked_first(case):
    user, many = start(case, replicas=0), [f"{number}.{'a' * 60}.{'b' * 60}.{'c' * 60}.example" for number in range(100_000)]
    image, options = "python:3.12", {"timeout": 5, **user.access}
    with user.claim() as box:
        expect("the status", raised(ApiError, "100000 names, and the limit is 128", box.set_domains, many, timeout=5).status, 422)
    for words, given in (
            ("limit is 128", {"domains": many}), ("100000 domains", {"credentials": dict.fromkeys(many, "key")}),
            ("limit is 16", {"domains": [f"example.com:{port}" for port in range(1, 18)]}),
            ("limit is 256", {"env": dict.fromkeys(many, "")}), ("limit is 32768", {"env": {"A": "x" * 20_000_000}}),
            ("limit is 131072", {"env": dict.fromkeys("ABCDE", "x" * 30_000)}), ("limit is 64", {"secrets": many}),
            ("limit is 64", {"pod_labels": dict.fromkeys(many, "")}), ("limit is 63", {"pod_labels": {"a": "x" * 20_000_000}})):
        raised(ApiError, words, user.claim, timeout=5, **given)
        raised(ValueError, words, create, image, **given, **options)
    raised(ValueError, "limit is 16", user.claim, credentials=dict.fromkeys(many[:17], "key"))
    raised(ValueError, "limit is 1572864", create, image, spec={"agent": {"args": ["x" * 20_000_000]}}, **options)


def limits_are_those_of_the_crds(_):
    from cocoon_sandbox import _limits
    crd = yaml.safe_load((REPO / "charts/cocoon/crds/cocoonclaims.yaml").read_text())
    spec = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]
    domains, variable = spec["egress"]["properties"]["domains"], spec["env"]["items"]["properties"]
    stated = {"DOMAINS_MAX": domains["maxItems"], "PORTS_MAX": domains["items"]["properties"]["ports"]["maxItems"],
              "CLAIM_CREDENTIALS_MAX": spec["credentials"]["maxItems"], "LABELS_MAX": spec["podLabels"]["maxProperties"],
              "LABEL_CHARS_MAX": spec["podLabels"]["additionalProperties"]["maxLength"], "VARIABLES_MAX": spec["env"]["maxItems"],
              "VALUE_CHARS_MAX": variable["value"]["maxLength"], "NAME_CHARS_MAX": variable["name"]["maxLength"],
              "SOURCES_MAX": spec["envFrom"]["maxItems"]}
    expect("the limits", {name: getattr(_limits, name) for name in stated}, stated)


CASES = [plugin_waits, sizes_in_the_plugin, copies_take_their_own_values, same_sandboxes_as_the_plugin, with_deletes_only_its_own,
         characters_between_reads, limits_are_checked_first, limits_are_those_of_the_crds]
# These stop the operator, or patch the client.
ALONE = [interrupted_plugin_says_what_continues, interrupted_client_says_what_continues]
