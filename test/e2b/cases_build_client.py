"""The Python client's build(). It is tested here because this Python has the Dockerfile parser."""
import asyncio
import contextlib
import difflib
import io
import json
import os
import pathlib
import random
import shutil
import subprocess
import sys
import tarfile
import tempfile
from unittest import mock

import cocoon_sandbox
import kubernetes
from cases_envd import raised
from cocoon_sandbox import BuildError
from cocoon_sandbox._build import job, kept, renewal
from cocoon_sandbox._build.builder import Builder
from cocoon_sandbox._build.context import Context
from cocoon_sandbox._build.dockerfile import Recipe
from cocoon_sandbox._build.plan import Image
from cocoon_sandbox._deadline import Deadline
from cocoon_sandbox._image_settings import image_settings

import old_releases
from case_runner import Skipped
from cases import PATIENCE, cocoonsnapshot, expect, expect_in
from claims import cocoonpool
from cluster import IMAGE, Mismatch, wait
from oci_layout import entry, tar_of, write_layout
from plain_guests import agent_of
from plain_images import busybox, busybox_entries
from tenants import User, account_with_rules

SNAPSHOT_WRITER = {"apiGroups": ["cocoonset.cocoonstack.io"], "resources": ["cocoonsnapshots"], "verbs": ["*"]}


def folder_with(case, files):
    """A value is a text, a text and a mode, or the target of a link as a PurePath."""
    folder = pathlib.Path(case.stack.enter_context(tempfile.TemporaryDirectory(prefix="cocoon-context-")))
    for name, value in files.items():
        (path := folder / name).parent.mkdir(parents=True, exist_ok=True)
        if isinstance(value, pathlib.PurePath):
            path.symlink_to(value)
        else:
            text, mode = value if isinstance(value, tuple) else (value, 0o644)
            path.write_text(text)
            path.chmod(mode)
    return folder


def live(case, path):
    """Without kept steps, which depend on how long each step has taken."""
    return sorted(item["metadata"]["name"] for item in case.api.get(path)["items"]
                  if "deletionTimestamp" not in item["metadata"] and kept.STEP not in item["metadata"].get("labels", {}))


def access_of(case):
    user = User(case.cluster, case.namespace, "builder")
    return {"api_client": kubernetes.config.new_client_from_config(str(user.kubeconfig)), "namespace": case.namespace}


def snapshot_by(case, account, name, source, **metadata):
    manifest = cocoonsnapshot(name, source)
    account.api.must("POST", case.snapshots, {**manifest, "metadata": {"name": name, **metadata}})
    wait("the snapshot", PATIENCE, lambda: case.api.get(f"{case.snapshots}/{name}").get("status", {}).get("readyToUse"))


def dockerfiles_are_refused_early(case):
    access, outside = access_of(case), folder_with(case, {"secret": "a"})
    folder = folder_with(case, {"a": "a", "hidden": "", ".dockerignore": "hidden", "out": outside, "link": outside / "secret"})
    for lines, words in (
            ("COPY --from=1 a a\nFROM b\nCOPY --from=0 a a", "line 2 of the Dockerfile: COPY: the stage 1 must be defined before"),
            ("COPY --from=$A a a", "takes no variable"), ("RUN --mount=type=secret,id=a,required true", "required mount"),
            ("RUN --mount=type=cache true", "needs a target"), ("RUN --mount=type=cache,dst=/a,size=1 true", "unknown type or option"),
            ("RUN --network=none true", "--network=none is not"), ("COPY --parents a /", "--parents is not"), ("MAKE it", "MAKE"),
            ("FROM b AS c\nONBUILD RUN true\nFROM c", "ONBUILD of c"), ("FROM b\n" * 100, "100 stages"),
            ("ADD https://example.com/a /", "URL"), ("COPY --chmod=rwx a /", "--chmod"), ("COPY b /", "b is not in"),
            ("COPY hidden /", ".dockerignore"), ("COPY ../a /", "outside"), ("COPY link /", "outside"),
            ("COPY out/secret /", "outside"), ("COPY out/* /", "outside"), (f"COPY {outside}/secret /", "is not in"),
            ("RUN --mount=src=link,dst=/a true", "outside"), ("ADD link /", "outside"), ("SHELL bash", "malformed"),
            ("ENV A='", "single-quote"), ("ENV A=xxxxxxxx\n" + "ENV A=$A$A\n" * 17 + "ENV B=$A\n" * 300, "line 16 of the "
                                          "Dockerfile: ENV: all ENV, USER and WORKDIR exceed 262144 bytes"),
            ('RUN ["\\ud800"]', "an invalid character"), ('CMD ["\\ud800"]', "line 2 of the Dockerfile: CMD"),
            ('CMD ["\\u0000"]', "NUL"), ("EXPOSE http", "not a port"), ("EXPOSE 2-1", "not a port"), ("EXPOSE 65536", "not a port"),
            (f"LABEL a={'a' * 262144}", "exceed 262144 bytes"), ("STOPSIGNAL", "malformed"),
            ("STOPSIGNAL BOGUS", "'BOGUS' is not a signal"), ("STOPSIGNAL 0", "not a signal"), ("STOPSIGNAL RTMIN+16", "not a signal")):
        (folder / "Dockerfile").write_text(f"FROM {IMAGE}\n{lines}\n")
        raised(BuildError, words, cocoon_sandbox.build, folder, **access)
    for text, words in (("", "Dockerfile"), ("FROM scratch", "shell"), ("RUN true", "only ARG"),
                        ("FROM --platform=linux/arm64 a", "must be linux/amd64, not 'linux/arm64'")):
        (folder / "Dockerfile").write_text(text)
        raised(BuildError, words, cocoon_sandbox.build, folder, **access)
    raised(BuildError, "no stage 'none'", cocoon_sandbox.build, folder, target="none", **access)
    raised(BuildError, "No such file", cocoon_sandbox.build, folder, dockerfile="none", **access)
    without_parser = "import sys; sys.modules['e2b_dockerfile_utils'] = None; import cocoon_sandbox; cocoon_sandbox.build()"
    expect_in("the error without the extra", "install cocoon-sandbox[build]",
              subprocess.run([sys.executable, "-c", without_parser], capture_output=True, text=True).stderr)
    expect("sets that have existed", case.set_history.frames, [])


def dockerfiles_are_fuzzed(case):
    folder, chance = folder_with(case, CONTEXT), random.Random(1)
    context, accepted = Context(folder, folder / "Dockerfile"), 0
    for _ in range(500):
        text = "FROM a\n" + chance.choice(list(DOCKERFILES.values()))
        start = chance.randrange(len(text))
        part = chance.choice(["", " ", "\n", "\\", "'", '"', "${", "$", "[", "<<A\n", "--", "=", "\0", "..", "*", "é"])
        with contextlib.suppress(BuildError):
            accepted += bool(Recipe(text[:start] + part + text[start + chance.randrange(4):], {}, context, {}).stages)
    expect("some are accepted, and some refused", 0 < accepted < 500, True)


def an_older_state_ends_a_build(case):
    """As when a guest that was forked from a kept step fails over to a copy from before that step."""
    for cause, is_refused in (("OlderSnapshot", True), ("VMStopped", False)):
        objects = mock.Mock(**{"read.return_value": {"status": {"stateLosses": [{"cause": cause}]}}})
        with mock.patch.multiple("cocoon_sandbox._build.builder", Guest=mock.Mock(), run_tool=mock.AsyncMock()):
            builder, deadline = Builder(objects), Deadline("build", PATIENCE)
            builder.mkdir, builder.start = mock.AsyncMock(), mock.AsyncMock()
            for call in (builder.launch(b"true", deadline), builder.pack("/", io.BytesIO(), 1, deadline)):
                if is_refused:
                    raised(BuildError, "an older state", asyncio.run, call)
                else:
                    asyncio.run(call)
        expect(f"a script starts after {cause}", builder.start.called, not is_refused)


def settings_are_planned(case):
    folder, base = folder_with(case, {}), {"entrypoint": ["e"], "cmd": ["c"], "port": ["1/tcp"], "label": ["a=old", "b=kept"]}
    for lines, changed in (
            ("", {}), ('CMD ["a", "$B"]', {"cmd": ["a", "$B"]}), ("CMD a\nCMD b  $C", {"cmd": ["/bin/sh", "-c", "b  $C"]}),
            ("CMD []", {"cmd": []}), ('ENTRYPOINT ["x"]', {"entrypoint": ["x"], "cmd": []}), ('ENTRYPOINT [""]', {"entrypoint": [], "cmd": []}),
            ('CMD ["a"]\nENTRYPOINT ["x"]', {"entrypoint": ["x"], "cmd": ["a"]}),
            ('CMD ["a"]\nFROM first\nENTRYPOINT ["x"]', {"entrypoint": ["x"], "cmd": []}),
            ('CMD ["a"]\nFROM first\nCMD ["b"]\nFROM first', {"cmd": ["a"]}),
            ('SHELL ["bash", "-c"]\nENTRYPOINT x', {"shell": ["bash", "-c"], "entrypoint": ["bash", "-c", "x"], "cmd": []}),
            ('ARG P="2 3/UDP"\nEXPOSE 1 $P 127.0.0.1:9:4-5 $NONE', {"port": ["1/tcp", "2/tcp", "3/udp", "4-5/tcp"]}),
            ('ARG V=1\nLABEL a="$V=x y" c=', {"label": ["b=kept", "a=1=x y", "c="]}),
            ("ENV S=SIGQUIT\nSTOPSIGNAL $S", {"stopsignal": ["SIGQUIT"]}),
            *((f"STOPSIGNAL {name}", {"stopsignal": [name]}) for name in ("9", "winch", "SIGRTMIN+3"))):
        recipe = Recipe(f"FROM a AS first\n{lines}", {}, Context(folder, folder / "Dockerfile"), {"a": Image(settings=base)})
        expect(lines, recipe.stages[-1].settings, base | changed)
    of_the_image = "FROM a\nSTOPSIGNAL $S", {}, Context(folder, folder / "Dockerfile")
    expect("a signal that only the image knows", Recipe(*of_the_image, {}).stages[-1].settings.get("stopsignal", []), [])
    raised(BuildError, "'' is not a signal", Recipe, *of_the_image, {"a": Image()})
    expect("the ranges in an export", sorted(image_settings(b"port=1/tcp\0port=3-5/tcp\0port=2-4/tcp\0port=4-5/udp\0", {})["ExposedPorts"]),
           ["1/tcp", "2/tcp", "3/tcp", "4/tcp", "4/udp", "5/tcp", "5/udp"])


def the_client_builds_and_reuses(case):
    case.add_node()
    text = f"""FROM {IMAGE}
ARG WORD=default
ENV GREETING="hello $WORD" PATH=/app/bin:$PATH
WORKDIR /app
COPY . .
RUN echo "it's $WORD" && mkdir bin && cp tool bin/greet
CMD ["false"]
"""
    folder = folder_with(case, {"Dockerfile": text, "tool": ('#!/bin/sh\necho "$GREETING from $PWD"', 0o755), "a.key": "",
                                "sub/b.key": "", "sub/kept.key": "", ".dockerignore": "**/*.key\n!sub/kept.key\nDockerfile"})
    access, log = access_of(case), []

    def build(**options):
        return cocoon_sandbox.build(folder, **{"args": {"WORD": "world"}, "spec": {"nodePool": case.pool},
                                               "on_log": log.append, **access, **options})
    first = build()
    for line in ("it's world", '[5/5] line 7: CMD ["false"]', f"Warning: {renewal.OWN_KERNEL}",
                 "Warning: an image with its own kernel does not run CMD and ENTRYPOINT; use `command`"):
        expect_in("the log", line, log)
    with cocoon_sandbox.create(snapshot=first, env={"MORE": "a"}, **access) as box:
        expect("the result", box.shell("greet; echo $MORE $WORD; find . -name '*.key'").text,
               "hello world from /app\na\n./sub/kept.key\n")
        # This user labels a snapshot of a changed copy as the build, and copies all that it can read.
        stranger, real = account_with_rules(case, "stranger", SNAPSHOT_WRITER), case.api.get(f"{case.snapshots}/{first}")
        labels = {job.DIGEST: real["metadata"]["labels"][job.DIGEST]}
        snapshot_by(case, stranger, "planted", box.set_name, labels=labels)
        (folder / "a.key").write_text("ignored")
        os.utime(folder / "tool", (1, 1))
        log.clear()
        expect("an equal build, and its log", (build(), [line.split()[0] for line in log]), (first, ["Booting", "Reusing"]))
        stranger.api.must("DELETE", f"{case.snapshots}/{first}")
        wait("its deletion", PATIENCE, lambda: case.api.call("GET", f"{case.snapshots}/{first}")[0] == 404)
        snapshot_by(case, stranger, first, box.set_name, labels=labels)
    second = build()
    expect("a planted snapshot is reused", second in (first, "planted"), False)

    (folder / "Dockerfile").write_text(text + "RUN printf 'the cause'; exit 3\nRUN echo never")  # without a newline
    error = raised(BuildError, "line 8: RUN printf 'the cause'; exit 3 failed with exit code 3", build)
    expect("its step and output", (error.step, str(error).endswith("exit code 3: the cause"), "never" in log), (6, True, False))

    async def cancel_at_its_output():
        task = asyncio.ensure_future(cocoon_sandbox.aio.build(
            folder, spec={"nodePool": case.pool}, on_log=lambda line: line == "waiting" and task.cancel(), **access))
        await asyncio.wait([task])
        expect("it was cancelled while its step ran", task.cancelled(), True)
    (folder / "Dockerfile").write_text(text + "RUN echo waiting; sleep 1000")
    asyncio.run(cancel_at_its_output())
    expect("what is left", (live(case, case.sets), live(case, case.snapshots)), ([], sorted([first, "planted", second])))

    (folder / "Dockerfile").write_text(text)
    expect("the previous build", build(), second)
    others = [build(force=True), build(pod_labels={"a": "b"})]
    (folder / "tool").chmod(0o700)
    expect("builds with another option or file", len({second, *others, build()}), 4)


def a_lost_guest_ends_its_build(case):
    case.add_node()
    access, capture = access_of(case), Builder.capture

    def build(script, on_log):
        folder = folder_with(case, {"Dockerfile": f"FROM {IMAGE}\nRUN {script}"})
        return cocoon_sandbox.build(folder, spec={"nodePool": case.pool}, on_log=on_log, timeout=2 * PATIENCE, **access)

    def lose_guest():
        pod = f"{live(case, case.sets)[0]}-0"
        case.watch.ignore(case.vm_name(pod))
        case.kubectl("delete", "pod", pod)
        wait("the new guest", PATIENCE, lambda: case.kubectl("exec", pod, "--", "true") == "")

    async def capture_another(builder, name, deadline):
        if builder._guest.objects.api.namespace == case.namespace:  # other cases build meanwhile
            lose_guest()
        return await capture(builder, name, deadline)
    raised(BuildError, "line 2: RUN echo waiting; sleep 1000 was interrupted", build, "echo waiting; sleep 1000",
           lambda line: line == "waiting" and lose_guest())
    with mock.patch.object(Builder, "capture", capture_another):
        raised(BuildError, "lost before its snapshot", build, "true", len)
    expect("the sets that are left", live(case, case.sets), [])
    wait("no snapshot is left", PATIENCE, lambda: not live(case, case.snapshots))  # the operator deletes those of lost guests


CONTEXT = {"a.txt": "a", "b.txt": ("b", 0o600), ".hidden.txt": "h", "with space.md": "s", "run.sh": ("#!/bin/sh\n", 0o755),
           "src/main.c": "c", "src/lib/util.c": ("u", 0o640), "src/lib/util.o": "o", "src/link": pathlib.PurePath("main.c"),
           "src/.env": "e", "docs/x/one": "1", "docs/y/two": "2", "alias": pathlib.PurePath("a.txt"),
           ".dockerignore": "**/*.o\ndocs\n!docs/x\nDockerfile\n"}
# Each follows a line with FROM.
DOCKERFILES = {
    "arguments": """ARG GIVEN=default
ARG KEPT="two words"
ARG UNSET
ARG GLOBAL
ENV FROM_ARG=$GIVEN-${UNSET:-none}-$GLOBAL
RUN mkdir /app && echo "$GIVEN/$KEPT/${UNSET-unset}/$GLOBAL" > /app/seen
ARG BOTH=argument
ENV BOTH=variable
RUN echo $BOTH >> /app/seen""",
    "variables": r"""ENV A=1 B="two  words" C='$A' D=\$A
ENV A=2 E=$A
ENV OLD the old form
ENV PATH=/app/bin:$PATH INHERITED=${BASE}${BASE:+:more}$HOME EMPTY= QUOTE="it's \"quoted\" `id` ; #"
RUN mkdir /app && env | grep -E '^(A|B|C|D|E|OLD|QUOTE|INHERITED)=' | sort > /app/seen""",
    "users": """RUN mkdir -m 777 /app
USER web
RUN touch /app/web && echo $HOME $(id -u) $(id -g) > /app/home
USER 4000:5000
RUN touch /app/numbers
USER root
RUN echo $HOME > /app/root
USER web:staff
RUN touch /app/staff""",
    "directories": """ENV NAME=deep
WORKDIR /app
WORKDIR one/$NAME
RUN pwd > here
WORKDIR ../two
COPY a.txt .
COPY b.txt relative/
COPY a.txt ../renamed""",
    "shells": """RUN mkdir /app
SHELL ["/bin/env", "VIA=shell", "/bin/sh", "-ec"]
RUN echo $VIA > /app/one
SHELL ["/bin/sh", "-c"]
RUN false; echo "[$VIA]" > /app/two""",
    "both forms": r"""ENV WORD=expanded
RUN ["mkdir", "-p", "/app/$WORD", "/app/two words"]
RUN mkdir /app/$WORD \
# a comment
    && umask > /app/umask && ln -s umask /app/link && chmod 4755 /app/umask
RUN ["/bin/sh", "-c", "echo \"$WORD\" > /app/json"]""",
    "wildcards": """COPY *.txt /app/texts/
COPY src/lib/uti?.* /app/sources/
COPY [ab].txt run.sh /app/several/
COPY ["with space.md", "/app/another name"]
COPY s*c /app/contents/""",
    "owners": """COPY --chown=web:staff src /app/named/
COPY --chown=4000:5000 a.txt /app/numbers/a
COPY --chown=web b.txt /app/user
COPY --chown=4000 b.txt /app/number
COPY --chmod=751 a.txt /app/mode
USER web
COPY run.sh /app/by-root""",
    "trees": """COPY . /app
COPY alias /app/followed
RUN chmod 700 /app/src && echo old > /app/src/main.c && touch /app/src/stays
COPY src /app/src
COPY a.txt /app/docs
ADD b.txt /app/added""",
    "an application": """ARG USER_NAME=web
ENV APP=/app/service
LABEL a=b
WORKDIR $APP
COPY --chown=$USER_NAME:$USER_NAME src/ run.sh ./
RUN chown $USER_NAME . && cat main.c lib/util.c > joined
USER $USER_NAME
RUN ["cp", "joined", "own"]
EXPOSE 80
CMD ["./run.sh"]"""}
FILES = "find /app | sort | while read -r f; do stat -c '%N %F %u:%g %a' \"$f\"; [ ! -f \"$f\" ] || cat \"$f\"; echo; done"
SETTINGS = "id -u; id -g; pwd; env | grep -v -E '^(HOSTNAME|COCOON_RUN_ID|SHLVL|PWD|TERM|container|_)=' | sort"


def accounts(folder):
    files = [entry("etc/"), entry("etc/passwd", b"root:x:0:0::/root:\nweb:x:1234:1234::/srv:\n"),
             entry("etc/group", b"root:x:0:\nweb:x:1234:\nstaff:x:50:\n")]
    return write_layout(folder, [tar_of(busybox_entries()), tar_of(files)], {"Env": ["PATH=/usr/bin:/bin", "BASE=image"]})


def builds_equal_buildahs(case):
    """BUILDAH may be the path of that program, and DOCKERFILES a list of names with commas."""
    if not (program := os.environ.get("BUILDAH") or shutil.which("buildah")):
        raise Skipped("the comparison with buildah: it is not on the PATH, and BUILDAH is not set", optional=True)
    case.add_node()
    (image, _), access, storage = case.cluster.publish(accounts), access_of(case), folder_with(case, {})
    folder, differences = folder_with(case, CONTEXT), []

    def buildah(*words):
        done = subprocess.run([program, f"--root={storage}/root", f"--runroot={storage}/run", "--storage-driver=vfs", *words],
                              env={**os.environ, "BUILDAH_ISOLATION": "chroot"}, capture_output=True, text=True, umask=0o022)
        if done.returncode:
            raise Mismatch(f"buildah {words[0]}: {done.stdout}{done.stderr}")
        return done.stdout
    for name in filter(None, os.environ.get("DOCKERFILES", ",".join(DOCKERFILES)).split(",")):
        (folder / "Dockerfile").write_text(f"ARG GLOBAL=global\nARG IMAGE={image}\nFROM $IMAGE\n{DOCKERFILES[name]}\n")
        buildah("bud", "--quiet", "--tls-verify=false", "--format=docker", "--build-arg=GIVEN=given", "--tag=built", folder)
        container = buildah("from", "--pull-never", "built").strip()
        theirs = (buildah("run", "--user=0", container, "--", "/bin/sh", "-c", FILES)
                  + buildah("run", container, "--", "/bin/sh", "-c", SETTINGS))
        snapshot = cocoon_sandbox.build(folder, args={"GIVEN": "given"}, memory="512Mi", spec={"nodePool": case.pool},
                                        on_log=len, **access)
        with cocoon_sandbox.create(snapshot=snapshot, **access) as box:
            ours = box.run(["/bin/sh", "-c", FILES], user=0).text + box.run(["/bin/sh", "-c", SETTINGS]).text
        expect_in("the listing", "/app", ours)
        print(f"     {name}: {len(ours.splitlines())} lines, {'equal' if ours == theirs else 'DIFFERENT'}", flush=True)
        if ours != theirs:
            differences.append({name: list(difflib.unified_diff(theirs.splitlines(), ours.splitlines(), "buildah", "ours", n=0))})
    return expect("differences", json.dumps(differences, indent=1), "[]")


def a_build_keeps_its_server(case):
    case.add_node()
    (image, _), access = case.cluster.publish(accounts), access_of(case)
    text = f"FROM {image}\nENV PORT=8000 a.b=1\nWORKDIR /srv\nCOPY page .\nUSER web\n"
    folder, fetch = folder_with(case, {"Dockerfile": text, "page": "served"}), "wget -q -O - http://127.0.0.1:$PORT/page"

    def build(**options):
        return cocoon_sandbox.build(folder, memory="512Mi", spec={"nodePool": case.pool}, on_log=len, **access, **options)
    raised(BuildError, "the cause | The start command has failed", build, command="echo the cause; exit 1", ready="false")
    with cocoon_sandbox.create(snapshot=build(command="httpd -f -p $PORT", ready=fetch), **access) as box:
        report = "echo $(id -un) $PWD $PORT"
        expect("its page and settings", box.shell(f"{fetch}; {report}").text, "servedweb /srv 8000\n")
        expect("a name that no shell takes", box.run(["env"]).text.splitlines().count("a.b=1"), 1)
        with box.fork() as fork:
            expect("those of a fork", fork.shell(f"{fetch}; {report}").text, "servedweb /srv 8000\n")
    (folder / "Dockerfile").write_text(text + f"ENV A={'a' * 100_000}\nENV B=$A\nUSER $A\n")
    raised(BuildError, "exceed 262144 bytes", build)


def with_settings(folder):
    return write_layout(folder, [tar_of(busybox_entries())], {"Cmd": ["false"], "ExposedPorts": {"53/udp": {}}, "Labels": {"base": "image"}})


def exported_config(box, path):
    box.export(path)
    with tarfile.open(path) as archive:
        return json.load(archive.extractfile(json.load(archive.extractfile("manifest.json"))[0]["Config"]))["config"]


def sandboxes_start_the_dockerfiles_program(case):
    case.add_node()
    (image, _), access, log = case.cluster.publish(with_settings), access_of(case), []
    serve = '#!/bin/sh\necho "started as $WHO" | tee -a starts\nexec "$@"\n'
    folder = folder_with(case, {"serve": (serve, 0o755), "Dockerfile": f"""FROM {image}
WORKDIR /srv
COPY serve .
EXPOSE 8000
LABEL own="a b"
STOPSIGNAL SIGQUIT
ENTRYPOINT ["./serve"]
CMD ["httpd", "-f", "-p", "8000"]
"""})
    settings = {"Entrypoint": ["./serve"], "Cmd": ["httpd", "-f", "-p", "8000"], "StopSignal": "SIGQUIT",
                "ExposedPorts": {"53/udp": {}, "8000/tcp": {}}, "Labels": {"base": "image", "own": "a b"}}

    def build(**options):
        return cocoon_sandbox.build(folder, memory="512Mi", spec={"nodePool": case.pool}, on_log=log.append, **access, **options)

    def page(box):
        return wait("the server", PATIENCE, lambda: box.shell("wget -q -O - http://127.0.0.1:8000/starts").text, 1)

    def expect_export(box):
        config = exported_config(box, case.cluster.dir / "export.tar")
        expect("the export's settings", {name: config.get(name) for name in settings}, settings)
    snapshot = build()
    with cocoon_sandbox.create(snapshot=snapshot, env={"WHO": "first"}, **access) as box:
        expect("losses that the operator has announced", case.warnings("GuestStateLost"), [])
        expect("it has started once, with the sandbox's variables", page(box), "started as first\n")
        expect("its log", case.kubectl("logs", box.pod_name), "started as first\n")
        expect_export(box)
        with box.fork() as fork:
            expect("in a fork, it keeps running", page(fork), "started as first\n")
    with cocoon_sandbox.create(snapshot=build(command="echo own >>starts; httpd -f -p 8000"), **access) as box:
        expect("with `command`", page(box), "own\n")
        expect_export(box)
    expect_in("that build continues the first", "CACHED [2/8]", str(log))
    case.apply(cocoonpool(case, "built", {"fromSnapshot": snapshot, "agent": agent_of(image, env=[{"name": "WHO", "value": "pool"}])}, replicas=0))
    with cocoon_sandbox.claim("built", **access) as box:
        expect("in a pool", page(box), "started as pool\n")


def an_old_node_is_refused_before_the_steps(case):
    node, access, log = case.add_node(), access_of(case), []
    folder = folder_with(case, {"Dockerfile": f"FROM {case.cluster.publish(busybox)[0]}\nRUN true\n"})
    with old_releases.run_by(case, node, "0.8.0"):
        raised(BuildError, "upgrade the nodes", cocoon_sandbox.build, folder, memory="512Mi", spec={"nodePool": case.pool},
               on_log=log.append, **access)
    expect("steps in the log", [line for line in log if line.startswith("[")], [])


QUICK = [dockerfiles_are_refused_early, dockerfiles_are_fuzzed, an_older_state_ends_a_build, settings_are_planned]
CASES = [*QUICK, the_client_builds_and_reuses, a_lost_guest_ends_its_build]
REAL = [builds_equal_buildahs, a_build_keeps_its_server, sandboxes_start_the_dockerfiles_program, an_old_node_is_refused_before_the_steps]
