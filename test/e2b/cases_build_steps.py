"""Kept steps, names and failed guests of the client's builds, and `kubectl cocoon build`.
BUILD_SEED and BUILD_EDITS change the seed and the length of the random edits."""
import contextlib
import os
import pathlib
import random
import secrets
import signal
import subprocess
import sys
import threading
import time
from unittest import mock

import cocoon_sandbox
from cases_build_client import FILES, SETTINGS, SNAPSHOT_WRITER, accounts, folder_with, live, snapshot_by
from cases_build_meaning import Builds
from cases_envd import raised
from cocoon_sandbox import BuildError
from cocoon_sandbox._build import kept, prefixes
from cocoon_sandbox._build.context import Context
from cocoon_sandbox._build.dockerfile import Recipe
from cocoon_sandbox._snapshots import BUILD_NAME

from case_runner import Skipped
from cases import PATIENCE, cocoonset, expect, expect_in
from cluster import IMAGE, TOOLBOX_IMAGE, wait
from oci_layout import entry, push, tar_of, write_layout
from plain_images import busybox_entries
from tenants import User, account_with_rules
from test_claims import grant_secrets

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "compat"))
import releases  # noqa: E402

RANDOM = "cat /proc/sys/kernel/random/uuid"
_thread, _by_cost = threading.local(), prefixes.Thrift.is_worth_keeping
# Other cases build at the same time, so the rule is replaced for one thread.
prefixes.Thrift.is_worth_keeping = lambda thrift, unsaved: getattr(_thread, "rule", _by_cost)(thrift, unsaved)


@contextlib.contextmanager
def keeping(rule=lambda: True):
    _thread.rule = lambda *_: rule()
    try:
        yield
    finally:
        del _thread.rule


def cached(builds):
    return sum(line.startswith("CACHED [") for line in builds.log)


def steps_of(case):
    """The one that was used last comes last."""
    found = case.api.get(f"{case.snapshots}?labelSelector={kept.STEP}")["items"]
    return sorted((each["metadata"] for each in found if "deletionTimestamp" not in each["metadata"]),
                  key=lambda metadata: int(metadata["labels"][kept.STEP]))


def output_of(builds, snapshot, script):
    with cocoon_sandbox.create(snapshot=snapshot, **builds.access) as box:
        return box.shell(script).text


def steps_are_invalidated_as_in_buildkit(case):
    folder = folder_with(case, {"a": "a", "b": "b"})

    def keys(text, **arguments):
        context = Context(folder, folder / "Dockerfile")
        recipe = Recipe(text, arguments, context, {})
        digests = {name: context.pack(each.sources, each.unpacks, folder.with_suffix(".tar"), print) for name, each in recipe.archives.items()}
        folder.with_suffix(".tar").unlink()
        return set(prefixes.keys_after("root", recipe.stages[-1].all_steps, digests.get)[1:])
    text = "FROM a\nRUN one\nCOPY a /\nARG V=1\nENV E=1\nRUN --mount=src=b,dst=/b two\n"
    first = keys(text)
    for what, other, count in (
            ("comments, labels and case", keys(text.replace("RUN one", "# note\nLABEL a=b\nrun one")), 4),
            ("an unused argument and a proxy", keys(text, W="2", https_proxy="p"), 4), ("an argument", keys(text, V="2"), 3),
            ("a declared proxy", keys(text.replace("V=1", "V=1 https_proxy"), https_proxy="p"), 3),
            ("a variable", keys(text.replace("E=1", "E=2")), 2), ("an owner", keys(text.replace("COPY", "COPY --chown=1")), 1),
            ("a shell", keys(text.replace("RUN one", 'SHELL ["sh", "-ec"]\nRUN one')), 0)):
        expect(f"equal steps after {what}", len(first & other), count)
    for what, change, count in (("a time", lambda: os.utime(folder / "a", (1, 1)), 4),
                                ("a mounted file", lambda: (folder / "b").write_text("c"), 3),
                                ("a mode", lambda: (folder / "a").chmod(0o600), 1)):
        change()
        expect(f"equal steps after {what}", len(first & keys(text)), count)


def only_slow_steps_are_worth_keeping(_case):
    chance = random.Random(1)
    expect("a quick step, and a slow one", [_by_cost(prefixes.Thrift(each), each) for each in (1, 5)], [False, True])
    for cost in (0.2, 2, 20):
        thrift, unsaved, count = prefixes.Thrift(), 0, 0
        for _ in range(500):
            thrift.worked += (seconds := chance.expovariate(1 / 5))
            if _by_cost(thrift, unsaved := unsaved + seconds):
                expect("it saves more than it costs", unsaved > cost or not count, True)
                thrift.note_cost(cost)
                unsaved, count = 0, count + 1
        expect(f"steps are kept at a cost of {cost} s, within their share", 5 < count <= thrift.worked / 8 / cost, True)


def builds_start_from_kept_steps(case):
    builds = Builds(case, {"source": "one"})
    text = f"FROM {IMAGE}\nWORKDIR /app\nRUN sleep 5; {RANDOM} > id\nCOPY source .\nRUN cp source result\n"
    error = raised(BuildError, "kubectl cocoon shell", builds.build, text + "RUN touch left; false", keep_failed=True, name="env")
    with cocoon_sandbox.attach(error.sandbox, **builds.access) as box:
        made = box.shell("cat id; ls left").text
        expect("the failed guest has its files and an end", (made.endswith("\nleft\n"), bool(box.summary.end)), (True, True))
        box.delete()
    step = case.api.get(f"{case.snapshots}/{steps_of(case)[0]['name']}")
    expect("the kept step's lifetime", step["spec"]["ttlSecondsAfterFinished"], 7 * 24 * 3600)
    (builds.folder / "source").write_text("two")
    first = builds.build(text, name="env")
    expect("after the failure", (cached(builds), output_of(builds, first, "cat id result")), (2, made.replace("left\n", "two")))
    second = builds.build(text + "RUN echo more > result", name="env")
    expect("after a new last line", (cached(builds), output_of(builds, "env", "cat result")), (4, "more\n"))
    expect("a second name, and the first one again", (builds.build(text, name="other"), builds.build(text, name="env")), (first, first))
    expect("the names of each", [sorted(key.removeprefix(BUILD_NAME) for key in case.api.get(f"{case.snapshots}/{each}")["metadata"]["labels"]
                                        if key.startswith(BUILD_NAME)) for each in (first, second)], [["env", "other"], []])
    raised(BuildError, "is that of a CocoonSnapshot", builds.build, text, name=second)
    raised(ValueError, "without a registry or a tag", builds.build, text, name="app:dev")
    expect("sets that are left", live(case, case.sets), [])


def force_replaces_kept_steps(case):
    builds, text = Builds(case), f"FROM {IMAGE}\nRUN {RANDOM} > /id\nRUN echo one"
    with keeping():
        before = output_of(builds, builds.build(text), "cat /id")
    with keeping(lambda: False):
        forced = output_of(builds, builds.build(text, force=True), "cat /id")
        expect("the forced build", (cached(builds), forced == before, steps_of(case)), (0, False, []))
        expect("a later build", output_of(builds, builds.build(text + "\nRUN echo two"), "cat /id"), forced)
    builds.build(text + "\nRUN echo three", pod_labels={"network": "closed"})
    expect("steps that a build with other restrictions takes", cached(builds), 0)


def stages_are_kept_by_definition_and_content(case):
    builds = Builds(case, {"source": "one", "other": "one"})
    text = f"""FROM {TOOLBOX_IMAGE} AS made
COPY other /
RUN echo fixed > /list; {RANDOM} > /key
FROM {IMAGE}
COPY --from=made /list /
RUN {RANDOM} > /id
COPY source /
"""

    def after_edit_of(name, script):
        (builds.folder / name).write_text(secrets.token_hex())
        return output_of(builds, builds.build(text), script), any("line 3: RUN" in line for line in builds.log)

    def is_in_last_stage():
        return not [line for line in builds.log if " as build-" in line][-1].startswith(f"Booting {TOOLBOX_IMAGE}")
    with keeping(is_in_last_stage):
        made, _ = after_edit_of("source", "cat /id")
        expect("an edit for the last stage", after_edit_of("source", "cat /id"), (made, False))
        expect("an edit that leaves the copied file alone", after_edit_of("other", "cat /id"), (made, True))
        text = text.replace("/list /", "/key /") + "COPY --from=made /key /twin\n"
        for _ in range(2):
            expect("two copies from a stage that is not kept", after_edit_of("source", "cmp /key /twin && echo equal"), ("equal\n", True))


def kept_steps_hold_no_later_file_and_no_secret(case):
    marker = secrets.token_hex()
    builds = Builds(case, {"later": marker})
    text = f"FROM {IMAGE}\nRUN echo one > /one\nCOPY later /\nRUN echo {marker}"
    with keeping():
        builds.build(text)
        template = case.api.get(f"{case.snapshots}/{steps_of(case)[0]['name']}")["status"]["forkTemplate"]
        case.api.must("POST", case.sets, cocoonset("copy", **template["spec"]))
        with cocoon_sandbox.attach("copy", **builds.access) as box:
            search = "cat /one; cat > /wanted; grep -r -l -F -f /wanted /wanted /later /.cocoon/builds /dev/.cocoon-*"
            expect("files with the marker", box.shell(search, stdin=marker).text, "one\n/wanted\n")
        grant_secrets(case)
        case.kubectl("create", "secret", "generic", "token", "--from-literal=TOKEN=a")
        before, spec = steps_of(case), {"nodePool": case.pool, "agent": {"envFrom": [{"secretRef": {"name": "token"}}]}}
        shared = f"FROM {IMAGE} AS a\nRUN {RANDOM} > /id\nFROM a AS b\nRUN true\nFROM a\nCOPY --from=b /id /twin\n"
        expect("a shared stage ran once", output_of(builds, builds.build(shared, spec=spec), "cmp /id /twin && echo equal"), "equal\n")
        builds.build(shared + "RUN true", spec=spec)
        expect("what builds with a Secret leave", (steps_of(case), cached(builds)), (before, 1))


def a_lost_or_planted_step_only_slows_the_build(case):
    builds, stranger = Builds(case), account_with_rules(case, "stranger", SNAPSHOT_WRITER)
    text = f"FROM {IMAGE}\nRUN echo right > /file\nRUN true\n"

    def build(last, on_log=None):
        def log(line):
            builds.log.append(line)
            if on_log:
                on_log(line)
        raised(BuildError, "exit code 9", builds.build, f"{text}RUN {last}; exit 9", on_log=log)

    def delete(name):
        stranger.api.must("DELETE", f"{case.snapshots}/{name}")
        wait("its deletion", 4 * PATIENCE, lambda: case.api.call("GET", f"{case.snapshots}/{name}")[0] == 404)
    with keeping():
        build("true")
        second = steps_of(case)[1]
        build("cat /file", lambda line: line.startswith(f"Starting from {second['name']}") and delete(second["name"]))
        expect("after the loss of the longest prefix", (cached(builds), "right" in builds.log, len(builds.warnings)), (1, True, 1))

        def plant(line):
            """The set still names the snapshot of the last kept step, and its guest has gone on since."""
            if line == "changed":
                delete((step := steps_of(case)[-1])["name"])
                snapshot_by(case, stranger, step["name"], source := live(case, case.sets)[0], labels=step["labels"])
                snapshot_by(case, stranger, "planted", source, labels=step["labels"])
                case.kubectl("exec", f"{source}-0", "--", "touch", "/go")
        text += "RUN true again\n"
        build("echo wrong > /file; echo changed; until [ -e /go ]; do sleep 0.1; done", plant)
        build("cat /file")
    expect("with planted steps", (cached(builds), "right" in builds.log, len(builds.warnings)), (2, True, 1))
    expect_in("the warning", "it is not the snapshot that its build took", *builds.warnings)


def set_quota(case, path, number):
    """For the objects at that path. The quota controller may not know their CRD yet, and looks again after each edit."""
    resource, quotas = f"count/{path.rpartition('/')[2]}.cocoonset.cocoonstack.io", f"{case.core}/resourcequotas"
    case.api.call("POST", quotas, {"metadata": {"name": "limits"}})

    def is_in_force():
        status = case.api.get(f"{quotas}/limits").get("status", {})
        if [status.get(key, {}).get(resource) for key in ("hard", "used")] == [str(number), str(len(case.api.get(path)["items"]))]:
            return True
        case.api.merge(f"{quotas}/limits", {"spec": {"hard": {resource: str(number), "services": str(secrets.randbelow(999))}}})
        return False
    wait("the quota", 2 * PATIENCE, is_in_force, 1)


def steps_give_way_to_a_quota(case):
    builds = Builds(case)
    text = f"FROM {IMAGE}\nRUN echo 1\nRUN echo 2\nRUN echo 3\nRUN echo 4\n"
    set_quota(case, case.snapshots, 4)
    with keeping():
        builds.build(text)
        first, second = (each["name"] for each in steps_of(case))  # half of the quota
        set_quota(case, case.snapshots, 3)
        name = builds.build(text.replace("echo 3", "echo 5"))
    expect("with a full quota", (cached(builds), builds.warnings, name in live(case, case.snapshots)), (2, [], True))
    expect(f"the steps after {first} has made room", [each["name"] for each in steps_of(case)], [second])


def a_build_needs_the_quota_for_one_set(case):
    builds = Builds(case)
    for number in range(2):
        wait("the earlier set is gone", PATIENCE, lambda: not case.api.get(case.sets)["items"])
        set_quota(case, case.sets, 1)
        with keeping():
            builds.build(f"FROM {IMAGE}\nRUN echo one\nRUN echo {number}")
        expect("skipped steps, and warnings", (cached(builds), builds.warnings), (number, []))


def keeping_a_step_changes_no_later_one(case):
    builds = Builds(case, {"a": "a"})
    text = f"""FROM {IMAGE}
ENV TAR_OPTIONS=--exclude=a mode=1
RUN true
WORKDIR /deleted
RUN rmdir /deleted
COPY a /
WORKDIR /
RUN ls -d /a /deleted 2>/dev/null; echo $TAR_OPTIONS $mode
"""
    for is_kept in (False, True):
        with keeping(lambda is_kept=is_kept: is_kept):
            builds.build(text, force=True)
        expect("the output of the last step", [line for line in builds.log if line.startswith(("/", "--"))], ["/a", "--exclude=a 1"])


def a_namespace_keeps_its_last_used_steps(case):
    builds, text = Builds(case), f"FROM {IMAGE}\nRUN echo dependencies\n"
    with keeping(), mock.patch.object(kept, "STEPS_MAX", 2):
        for number in range(3):
            raised(BuildError, "exit code 1", builds.build, f"{text}RUN echo {number}\nRUN false")
            expect("steps that are used, and kept", (cached(builds), len(steps_of(case))), (min(number, 1), 2))


def the_command_builds(case):
    case.add_node(VK_NODE_POOL="default")
    user, folder = User(case.cluster, case.namespace, "builder"), folder_with(case, {"a": "a"})
    (folder / "Other").write_text(f'FROM {IMAGE}\nARG A B\nCOPY a /\nRUN echo "$A $B"; [ -z "$A" ] || exit $A; [ "$B" != wait ] || sleep 1000')

    def start(*words, **variables):
        return subprocess.Popen([sys.executable, "-c", "from cocoon_sandbox._cli.build import main; raise SystemExit(main())", folder, "-f", "Other",
                                 "-n", case.namespace, f"--kubeconfig={user.kubeconfig}", *words], cwd=folder, text=True,
                                env={**os.environ, **variables}, stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def run(*words, **variables):
        process = start(*words, **variables)
        return *process.communicate(), process.returncode
    printed, log, code = run("-t", "env", "-t", "other", "--build-arg", "B", B="inherited")
    expect(f"the result after {log}", (printed.split(), code, "\n inherited\n" in log), (live(case, f"{case.snapshots}?labelSelector={BUILD_NAME}env"), 0, True))
    for words, wanted, text in ((["--build-arg=A=7", "-q"], 1, "exit code 7: 7"), (["-t", "App:1"], 1, "not a name for a build"),
                                (["--context=none"], 1, "none"), (["--pod-label=a"], 2, "KEY=VALUE"), (["--timeout=1ms"], 3, "timed out")):
        printed, log, code = run(*words)
        expect(f"{words}: {log}", (printed, code, text in log, "Traceback" in log), ("", wanted, True, False))
    with start("--build-arg=B=wait") as process:
        next(line for line in process.stderr if line == " wait\n")
        process.terminate()
        process.communicate()
    expect("after SIGTERM", (process.returncode, live(case, case.sets)), (128 + signal.SIGTERM, []))


class Project:
    """A Dockerfile, arguments and a context, whose steps are all deterministic."""

    def __init__(self, folder, image, chance, is_real):
        self.folder, self.image, self.chance, self.arguments = folder, image, chance, {}
        self.forms = ["RUN echo {n} $A $V $W >> /app/log; pwd >> /app/log; id -u >> /app/log", "RUN cat /app/*/a /app/a > /app/seen{n} || true",
                      "COPY a /app/", "COPY --chown={n} tree /app/tree{n}", "COPY --chmod=7{n}4 * /app/all/", "ENV V={n}$V", "ENV W=$A",
                      "ARG A={n}", "WORKDIR /app/in{n}", "LABEL a={n}", "# {n}", "COPY <<END /app/text\n{n} $V\nEND",
                      "COPY --from=first /app/log /app/first{n}", 'SHELL ["/bin/env", "W=shell{n}", "/bin/sh", "-c"]']
        if is_real:  # a simulated guest can neither mount nor change its user
            self.forms += ["USER {n}", "RUN --mount=src=a,dst=/mounted cat /mounted >> /app/log",
                           "RUN --mount=type=cache,dst=/cache,mode=777 touch /cache/{n}.$(id -u); ls /cache >> /app/log"]
        self.stages = [[self.line(0) for _ in range(2)], [self.line(1) for _ in range(6)]]

    def line(self, stage):
        return self.chance.choice([form for form in self.forms if stage or "--from" not in form]).replace("{n}", str(self.chance.randrange(4)))

    def edit(self):
        chance, file = self.chance, self.folder / self.chance.choice(["a", "tree/a", "tree/b"])
        lines = self.stages[stage := int(chance.random() < 0.8)]
        place = max(chance.randrange(len(lines) + 1) for _ in range(2))
        match chance.randrange(7):
            case 0 | 1:
                lines.insert(place, self.line(stage))
            case 2:
                lines[place:place + 1] = [self.line(stage)] * chance.randrange(2)
            case 3:
                self.arguments = chance.choice([{}, {"A": "x"}, {"A": "y"}])
            case 4:
                file.write_text(chance.choice("xyz"))
            case 5:
                file.chmod(chance.choice([0o644, 0o755]))
            case _:
                (self.folder / ".dockerignore").write_text(chance.choice(["Dockerfile\n", "Dockerfile\ntree/b\n"]))

    @property
    def text(self):
        start = "RUN mkdir -p /app; chmod 777 /app; : >> /app/log; chmod 666 /app/log"
        return "\n".join([f"FROM {self.image} AS first", start, *self.stages[0], f"FROM {self.image}", start, *self.stages[1], ""])


def cached_builds_equal_fresh_ones(case):
    builds = Builds(case, {"a": "a", "tree/a": "b", "tree/b": "c", "tree/link": pathlib.PurePath("a"), ".dockerignore": "Dockerfile\n"})
    chance, hits, built = random.Random(int(os.environ.get("BUILD_SEED", "1"))), [], set()
    project = Project(builds.folder, case.cluster.publish(accounts)[0] if case.cluster.is_real else IMAGE, chance, case.cluster.is_real)

    def build(**options):
        return builds.build(project.text, args=project.arguments, **options)

    def result(snapshot):
        with cocoon_sandbox.create(snapshot=snapshot, **builds.access) as box:
            return box.run(["/bin/sh", "-c", FILES], user=0).text + box.run(["/bin/sh", "-c", SETTINGS]).text
    for number in range(int(os.environ.get("BUILD_EDITS", "8"))):
        with keeping(lambda: chance.random() < 0.6):
            while (snapshot := build()) in built:  # the edit has changed nothing that the Dockerfile reads
                project.edit()
        built.add(snapshot)
        hits.append(cached(builds))
        with keeping(lambda: False):
            fresh = build(pod_labels={"fresh": str(number)})
        expect("steps that the fresh build has skipped", cached(builds), 0)
        expect(f"the result of {project.text} with {project.arguments}", result(snapshot), result(fresh))
        project.edit()
    print(f"     steps that each build has skipped: {hits}", flush=True)
    expect("most builds have skipped steps", 2 * sum(map(bool, hits)) >= len(hits), True)


def sources_of_variables_are_inputs(case):
    builds, text = Builds(case), f"FROM {IMAGE}\nRUN echo $COLOR > /seen\n"
    grant_secrets(case)
    for plural, field in (("configmaps", "data"), ("secrets", "stringData")):
        case.api.must("POST", f"{case.core}/{plural}", {"metadata": {"name": "source"}, field: {"COLOR": "red"}})

    def build(kind, more="", **options):
        return builds.build(text + more, spec={"nodePool": case.pool, "agent": {"envFrom": [{kind: {"name": "source"}}]}}, **options)

    def edit(color):
        case.api.merge(f"{case.core}/configmaps/source", {"data": {"COLOR": color}})
    red = build("configMapRef")
    edit("blue")
    expect("after an edit", output_of(builds, build("configMapRef"), "cat /seen"), "blue\n")
    edit("green")
    expect("with a new last step", (output_of(builds, build("configMapRef", "RUN true"), "cat /seen"), cached(builds)), ("green\n", 0))
    edit("red")
    expect("with the first data", build("configMapRef"), red)
    during = build("configMapRef", "RUN echo $COLOR >> /seen", on_log=lambda line: line.startswith("Starting from") and edit("white"))
    expect("after an edit during the build", output_of(builds, during, "cat /seen"), "white\nwhite\n")
    edit("red")
    expect("the next build", output_of(builds, build("configMapRef", "RUN echo $COLOR >> /seen"), "cat /seen"), "red\nred\n")

    first = build("secretRef")
    expect("with the same Secret", build("secretRef"), first)
    case.api.merge(f"{case.core}/secrets/source", {"stringData": {"COLOR": "black"}})
    expect("after its edit", output_of(builds, build("secretRef"), "cat /seen"), "black\n")


def builds_of_0_8_open_and_are_not_reused(case):
    builds, text = Builds(case), f"FROM {IMAGE}\nRUN {RANDOM} > /id\n"
    (builds.folder / "Dockerfile").write_text(text)
    try:
        tree = releases.export("0.8.0", folder_with(case, {}) / "release", "python")
    except releases.NotInHistory as error:
        raise Skipped(f"the client of 0.8.0: {error}") from None
    program = (f"import cocoon_sandbox; print(cocoon_sandbox.build({str(builds.folder)!r}, memory='512Mi', name='old', "
               f"spec={{'nodePool': {case.pool!r}}}, namespace={case.namespace!r}, on_log=len))")
    variables = {**os.environ, "KUBECONFIG": str(User(case.cluster, case.namespace, "earlier").kubeconfig), "PYTHONPATH": str(tree / "python")}
    old = subprocess.check_output([sys.executable, "-c", program], text=True, env=variables).strip()
    new = builds.build(text)
    expect("it is reused, or its steps", (new == old, cached(builds)), (False, 0))
    expect("by its name", output_of(builds, "old", "cat /id"), output_of(builds, old, "cat /id"))


def push_version(case, name, version):
    layers = [tar_of(busybox_entries()), tar_of([entry("version", version.encode())])]
    return push(write_layout(folder_with(case, {}) / "layout", layers), f"{case.cluster.source_address}/{name}:latest")


def moved_tags_invalidate_a_build(case):
    builds = Builds(case)
    base, source, data = (push_version(case, name, "1") for name in ("first", "source", "data"))

    def build():
        begun = time.monotonic()
        name = builds.build(f"FROM {base}\nCOPY --from={source} /version /copied\nRUN echo seen $(cat /version /copied /data/version)",
                            mounts={"/data": data})
        print(f"     {builds.log[-1]} took {time.monotonic() - begun:.1f} s", flush=True)
        return name, [line for line in builds.log if line.startswith("seen ")]
    first, _ = build()
    expect("an equal build", build(), (first, []))
    for name, seen in (("first", "211"), ("source", "221"), ("data", "222")):
        push_version(case, name, "2")
        expect(f"after the tag of {name} has moved", build()[1], [f"seen {seen}"])


def a_moved_tag_invalidates_steps(case):
    builds, image = Builds(case), f"{case.cluster.source_address}/moving:latest"
    with keeping():
        for number, (version, wanted) in enumerate((("one", 0), ("one", 1), ("two", 0))):
            if not wanted:
                push_version(case, "moving", version)
            snapshot = builds.build(f"FROM {image}\nRUN cp /version /seen\nRUN echo {number}")
            expect("the result, and skipped steps", (output_of(builds, snapshot, "cat /seen"), cached(builds)), (version, wanted))


QUICK = [steps_are_invalidated_as_in_buildkit, only_slow_steps_are_worth_keeping, builds_start_from_kept_steps]
CASES = [*QUICK, force_replaces_kept_steps, stages_are_kept_by_definition_and_content, kept_steps_hold_no_later_file_and_no_secret,
         a_lost_or_planted_step_only_slows_the_build, steps_give_way_to_a_quota, a_build_needs_the_quota_for_one_set,
         keeping_a_step_changes_no_later_one, cached_builds_equal_fresh_ones, sources_of_variables_are_inputs,
         builds_of_0_8_open_and_are_not_reused]
ALONE = [a_namespace_keeps_its_last_used_steps, the_command_builds]
REAL = [cached_builds_equal_fresh_ones, a_moved_tag_invalidates_steps, moved_tags_invalidate_a_build]
