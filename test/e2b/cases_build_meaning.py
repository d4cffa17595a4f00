"""What a Dockerfile means. The expected values follow Docker's reference and BuildKit's source."""
import errno
import gzip
import os
import secrets

import cocoon_sandbox
import e2b
import harness
import systemd_image
from cases_build_client import access_of, accounts, folder_with, live
from cases_builds import allow, build as build_template, builders, output, start, template
from cases_envd import raised
from cocoon_sandbox import BuildError
from cocoon_sandbox._build import renewal
from cocoon_sandbox._build.context import Context
from cocoon_sandbox._build.dockerfile import Recipe
from cocoon_sandbox._build.plan import Image

from cases import expect, expect_in
from cluster import IMAGE, TOOLBOX_IMAGE
from oci_layout import NET_RAW, entry, hard_link, push, symlink, tar_of, write_layout
from plain_images import busybox_entries


class Builds:
    def __init__(self, case, files=None):
        case.add_node()
        self.case, self.access, self.folder, self.log = case, access_of(case), folder_with(case, files or {}), []

    def build(self, text, **options):
        (self.folder / "Dockerfile").write_text(text)
        self.log.clear()
        return cocoon_sandbox.build(self.folder, **{"memory": "512Mi", "spec": {"nodePool": self.case.pool},
                                                    "on_log": self.log.append, **self.access, **options})

    def sandbox(self, text, **options):
        return cocoon_sandbox.create(snapshot=self.build(text, **options), **self.access)

    @property
    def warnings(self):
        """Without the one that each simulated guest causes."""
        return [line for line in self.log if line.startswith("Warning: ") and line != f"Warning: {renewal.OWN_KERNEL}"]


def expect_outputs(box, outputs, **options):
    expect("the outputs", {script: box.shell(script, **options).text for script in outputs}, outputs)


def stages_are_planned(case):
    folder = folder_with(case, {"a": "a"})
    (folder / "a.zst").write_bytes(b"\x28\xb5\x2f\xfd")

    def plan(text, **options):
        return Recipe(text, {}, Context(folder, folder / "Dockerfile"), {}, **options)

    def guests(text, **options):
        return [(stage.image, stage.parent and stage.parent.key, len(stage.steps)) for stage in plan(text, **options).stages]
    for platform in ("linux/x86_64", "amd64", "linux/amd64/v2", "Linux/AMD64", "$BUILDPLATFORM", "$TARGETOS"):
        expect(platform, guests(f"FROM --platform={platform} a"), [("a", None, 0)])
    text = "FROM a AS one\nRUN 1\nFROM scratch AS unused\nCOPY missing /\nFROM One AS two\nRUN 2\nFROM b\nCOPY --from=TWO a a\n"
    expect("an only child continues its parent's guest", guests(text), [("a", None, 2), ("b", None, 1)])
    expect("a target", guests(text, target="one"), [("a", None, 1)])
    expect("a shared parent, and an image", guests(text + "COPY --from=0 a a\nCOPY --from=c:1 a a"),
           [("a", None, 1), ("a", "0", 1), ("c:1", None, 0), ("b", None, 3)])
    for text, words in (("# syntax=example.com/other\nFROM a", "line 1: the directive `syntax` has no"),
                        ("FROM a\nCOPY --link a /", "line 2: --link"), ("FROM a\nRUN --mount=type=ssh true", "ssh is absent"),
                        ("FROM a\nRUN --mount=type=tmpfs,dst=/a,size=1m true", "size of a tmpfs")):
        expect_in("the warning", words, "".join(plan(text).warnings))
    expect("an archive that is to stay packed", plan("FROM a\nCOPY a.zst /\nADD --unpack=false a.zst /").warnings, [])
    triggering = Context(folder, folder / "Dockerfile"), {"a": Image(has_triggers=True)}
    raised(BuildError, "line 1 of the Dockerfile: FROM: the ONBUILD instructions of a", Recipe, "FROM a", {}, *triggering)
    expect("a copy from an image with ONBUILD", Recipe("FROM b\nCOPY --from=a /a /", {}, *triggering).warnings, [])
    expect("a mount with variables of its image", guests("FROM a\nRUN --mount=type=cache,dst=$CACHE,uid=$UID true"), [("a", None, 1)])
    variables = plan("FROM a AS one\nENV V=1\nARG V=2 W=2\nFROM one AS Last\nARG TARGETSTAGE\nENV SEEN=$V$W$TARGETSTAGE").stages[0].variables
    expect("in a later stage, ENV wins again", variables["SEEN"], "12last")
    raised(BuildError, "a target other than /", plan, "FROM a\nWORKDIR /app\nRUN --mount=target=.. true")
    expect("warnings of Docker's own syntax", plan("# syntax=docker/dockerfile:1\nFROM a").warnings, [])


def instructions_mean_the_same(case):
    builds = Builds(case, {"a": "a", "b": "b", "tool": ("t", 0o644)})
    (builds.folder / "files.bin").write_bytes(gzip.compress(tar_of([
        entry("./", mode=0o700), entry("open/new", b"new"), entry("../up", b"up", mode=0o640), hard_link("/same", "../up", mode=0o640),
        symlink("link", "open/new")])))
    (builds.folder / "zeros.tar").write_bytes(bytes(10240))
    with builds.sandbox(f"""FROM {IMAGE}
WORKDIR /skipped/../app
ENV V=1
ARG V=2
ARG W=argument
ENV SEEN=$V W=variable
ARG UNSET TARGETARCH
RUN echo $V $W $http_proxy $HTTP_PROXY $TARGETARCH ${{OLDPWD-none}} > variables; mkdir -p -m 1777 unpacked/open; ln -s real pointer
COPY settings.json* /nothing/
COPY <<EXPANDED <<-'KEPT' documents/
"$V" \\$V
EXPANDED
\t$V
\tKEPT
RUN <<END
#!/usr/bin/env python3
open("program", "w").write("python")
END
ADD files.bin zeros.tar unpacked/
ADD --unpack=false files.bin packed
COPY --chmod=u+x,go-r tool .
COPY --chmod=750 a made/a
COPY a pointer
COPY a b several
RUN << SPACED
echo ran > spaced
SPACED
COPY --chmod=755 <<END a=b
#!/bin/sh
echo "\\$1" > equals
END
RUN ["./a=b", "false"]
COPY [!a] bang/
RUN mkdir -p deep/down && ln -s deep/down short
WORKDIR short
COPY a ../beside
WORKDIR ..
""", args={"V": "3", "http_proxy": "proxy"}) as box:
        expect_outputs(box, {
            "cat variables; echo $V $SEEN $http_proxy": "3 variable proxy proxy amd64 none\n1 3\n",
            "ls -d /nothing /skipped /dev/pipes": "", "cat documents/*": '"3" $V\n$V\n', "cat program": "python",
            "cd unpacked; cat link up; stat -c '%n %a %h' same zeros.tar; stat -c %a . open": "newupsame 640 2\nzeros.tar 644 1\n755\n1777\n",
            "stat -c '%a %F' packed tool made": "644 regular file\n700 regular file\n755 directory\n",
            "cat spaced equals beside; ls bang": "ran\nfalse\naa\n",
            "readlink pointer; cat real several/*": "real\naab"})
    expect("warnings", builds.warnings, ["Warning: line 24: with several sources, Docker needs a destination that ends with /"])


def stages_pass_their_files(case):
    builds = Builds(case)
    text = f"""FROM {IMAGE} AS base
ARG WORD=inherited
WORKDIR /out
RUN cat /proc/sys/kernel/random/uuid > id
FROM base AS left
RUN mkdir -p tree/{"long" * 40} && echo $WORD > tree/.word && ln -s .word tree/link && echo jar > a.jar && chmod 751 a.jar \\
    && ln tree/.word tree/.same && mkfifo tree/pipe
FROM {TOOLBOX_IMAGE} AS other
RUN echo other > /file
FROM base
COPY --from=left /out/id left-id
COPY --from=left out/tree tree
COPY --from=1 /out/*.jar /out/*.war app.jar
COPY --from=left /out/tree/link followed
COPY --from=other /file .
"""
    options = {"pod_labels": {"team": "a"}, "cpu": 1, "spec": {"nodePool": case.pool, "snapshotPolicy": "never"}}
    name = builds.build(text, **options)
    with cocoon_sandbox.create(snapshot=name, **builds.access) as box:
        expect_outputs(box, {"cmp id left-id && echo equal": "equal\n", "readlink tree/link; cat followed file": ".word\ninherited\nother\n",
                             "ls tree": f"link\n{'long' * 40}\n", "stat -c '%a %F' app.jar": "751 regular file\n",
                             "stat -c %h tree/.same": "2\n"})
    expect_in("the warning", "This affects '/out/tree/pipe', of 1", *builds.warnings)
    sets = [case.set_history.versions(each)[0]["spec"] for each in builders(case)]
    expect("the labels of each stage", [spec["podMetadata"]["labels"] for spec in sets], [{"team": "a"}] * 4)
    for spec in sets:
        del spec["agent"]["image"], spec["lifecycle"]
        spec.pop("fromSnapshot", None)
    expect("the rest of their specs", sets, [sets[0]] * 4)
    expect("an equal build", builds.build(text, **options), name)
    raised(BuildError, "line 16 of the Dockerfile: COPY: in the stage or image 1: /none was not found", builds.build,
           text + "COPY --from=left /none .")
    raised(BuildError, "with '/out/sparse', /out exceeds", builds.build,
           f"FROM {IMAGE}\nRUN mkdir /out; dd of=/out/sparse bs=1M seek=300000 count=0\nFROM {IMAGE}\nCOPY --from=0 /out /")
    raised(BuildError, "line 9: RUN false", builds.build, text.replace("echo other > /file", "false"))

    def interrupt(line):
        if "line 9: RUN" in line:
            raise KeyboardInterrupt
    raised(KeyboardInterrupt, "", builds.build, text, on_log=interrupt)
    expect("what is left", (live(case, case.sets), live(case, case.snapshots)), ([], [name]))


def _check_processes(builds, image):
    text = f"""FROM {image}
RUN (setsid env -i sh -c 'f() {{ if [ $1 = 0 ]; then sleep 1000 & echo $! >/pid; else f $(($1 - 1)) & fi; wait; }}; f 30' &); until [ -s /pid ]; do sleep 0.1; done; printf unfinished
RUN if kill -0 $(cat /pid); then echo running; else echo ended; fi
"""
    builds.build(text)
    expect("the log", ("unfinished" in builds.log, "ended" in builds.log, builds.warnings), (True, True, []))


def processes_end_with_their_step(case):
    _check_processes(Builds(case), IMAGE)


def processes_of_a_template_end_with_their_step(case):
    tenant = start(case)
    build_template(tenant, template().run_cmd("sleep 1000 >/dev/null 2>&1 & echo $! >pid")
                   .run_cmd("if kill -0 $(cat pid); then echo running; else echo ended; fi >seen")
                   .set_start_cmd("echo $$ >pid; exec sleep 1000", "sleep 1; kill -0 $(cat pid) && echo started >>seen"))
    expect("the process of RUN, and that of the start command", output(tenant, "app", "cat seen"), "ended\nstarted\n")


def the_log_is_bounded(case):
    builds = Builds(case)
    text = f"FROM {IMAGE}\nRUN seq 450; head -c 5000 /dev/zero | tr '\\0' a\n"
    builds.build(text)
    expect("a short log", builds.log[2:-1], [*map(str, range(1, 451)), "a" * 1000, f"Warning: {renewal.OWN_KERNEL}"])
    error = raised(BuildError, "exit code 3", builds.build, f"FROM {IMAGE}\nRUN seq 200000; cat /dev/.cocoon-*/log.* | wc -l; exit 3")
    *_, last, kept = str(error).split(" | ")
    expect(f"the last line, and the limit of {kept}", (last, 9800 < int(kept) <= 10050), ("200000", True))
    numbers = [int(line) for line in builds.log[:-1] if line.isdecimal()]
    dropped = sum(int(line[1:].split()[0]) for line in builds.log if "were dropped" in line)
    expect("lines in order, and with the dropped ones", (numbers == sorted(set(numbers)), len(builds.log) - 1 + dropped - sum(
        "were dropped" in line for line in builds.log)), (True, 200002))


def one_match_is_a_file(case):
    tenant, folder = start(case), folder_with(case, {"app-1.jar": "jar", "a.txt": "a", "b.txt": "b", "src/one": "1"})
    build_template(tenant, template(folder).set_workdir("/app").copy("app-*.jar", "/app/app.jar").copy("*.txt", "texts")
                   .copy("app-*.jar", "lib/").copy(".", "all").copy("src", "tree"))
    expect("the files", output(tenant, "app", "cat app.jar texts/* lib/app-1.jar all/src/one tree/one"), "jarabjar11")


def with_shell(folder):
    return write_layout(folder, [tar_of(busybox_entries())], {
        "Env": ["PATH=/bin", "VERSION=image"], "Shell": ["/bin/env", "VIA=image", "/bin/sh", "-c"]})


def with_triggers(folder):
    return write_layout(folder, [tar_of(busybox_entries())], {"OnBuild": ["RUN false"]})


def without_programs(folder):
    return write_layout(folder, [tar_of([entry("tool", b"tool", mode=0o4755, uid=7, gid=8), symlink("alias", "tool")])],
                        {"Entrypoint": ["/tool"]})


def with_capability(folder):
    return write_layout(folder, [tar_of([entry("ping", b"ping", xattrs={"security.capability": NET_RAW}),
                                         entry("noted", b"noted", xattrs={"user.note": b"a"})])])


def images_and_mounts_take_effect(case):
    builds = Builds(case, {"a": "a", "src/b": "b"})
    (builds.folder / "a.tar").write_bytes(tar_of([entry("owned", uid=5, gid=6, uname="root", mode=0o4755)]))
    (image, _), (bare, _) = case.cluster.publish(with_shell), case.cluster.publish(without_programs)
    with builds.sandbox(f"""FROM {image}
ARG VERSION=argument
WORKDIR /app
RUN echo $VIA $VERSION > seen; mkdir hidden; echo stays > hidden/file
COPY --from={bare} /tool kept
COPY --from={bare} --chown=3:4 /alias given
COPY --from={bare} / root/
ADD a.tar archive/
ADD --chown=1:2 a.tar chosen/
RUN --mount=type=cache,target=/new/cache,uid=9,mode=0700 --mount=type=tmpfs,target=hidden echo cached > /new/cache/file; ls hidden >> seen
RUN --mount=type=cache,target=/new/cache,uid=9,mode=0700 cat /new/cache/file >> seen; stat -c '%u %a' /new/cache >> seen
RUN --mount=target=. --mount=type=tmpfs,target=./inner cat a src/b > /bound; touch inner/a; ! touch a
RUN --mount=source=a,target=/file,rw --mount=from={bare},source=/tool,target=/in/tool echo more >> /file; cat /file /in/tool >> /bound
""") as box:
        expect_outputs(box, {
            "cat seen hidden/file /bound; echo $VERSION": "image argument\ncached\n9 700\nstays\nabamore\ntoolimage\n",
            "stat -c '%u:%g %a' kept given archive/owned chosen/owned": "7:8 4755\n3:4 4755\n5:6 4755\n1:2 4755\n",
            "readlink root/alias; find root -type f": "tool\nroot/tool\n", "ls -d /new /file /in inner": ""})
    expect("warnings", builds.warnings, ["Warning: line 7: this also copies the empty directories that a guest adds, such as /var/lib/docker"])
    # The shell of some busybox has all its programs built in.
    raised(BuildError, "line 6: COPY --from", builds.build, f"""FROM {case.cluster.base_image}
USER root
RUN cd /usr/bin; rm grep sed wc cut sleep tail cat
RUN echo without them
RUN rm /usr/bin/tar
COPY --from={bare} /tool /""")
    expect("the log", ("without them" in builds.log, "tar: not found" in builds.log[-1]), (True, True))
    raised(BuildError, "need an image with /bin/sh", builds.build, f"FROM {bare}")


def losses_fail_the_build(case):
    builds = Builds(case)
    image, capable, triggering = (case.cluster.publish(each)[0] for each in (with_shell, with_capability, with_triggers))
    raised(BuildError, "FROM: the ONBUILD instructions of", builds.build, f"FROM {triggering}")
    raised(BuildError, "'/ping' would lose its extended attributes, such as file capabilities", builds.build,
           f"FROM {image}\nCOPY --from={capable} /noted /\nCOPY --from={capable} /ping /")
    expect_in("the warning", "extended attributes are not copied. This affects '/noted', of 1", builds.warnings[0])


def processes_end_in_real_guests(case):
    _check_processes(Builds(case), case.cluster.publish(accounts)[0])


def _has(path, text):
    """Reads only what is not a hole."""
    with open(path, "rb", buffering=0) as file:
        end = 0
        while True:
            try:
                begin = file.seek(end, os.SEEK_DATA)
            except OSError as error:
                if error.errno != errno.ENXIO:
                    raise
                return False
            end = file.seek(begin, os.SEEK_HOLE)
            if text.encode() in os.pread(file.fileno(), end - begin, begin):
                return True


def steps_stay_off_the_disk(case):
    tenant, access = harness.start(case, replicas=0), access_of(case)
    allow(case, images=[f"{case.cluster.source_address}/"])
    image, marker, control = case.cluster.publish(accounts)[0], secrets.token_hex(16), secrets.token_hex(16)
    script = f"echo {marker}; echo {control} > /tmp/control; sync"
    server = f"while sleep 1; do echo {marker}; done"

    def on_disks():
        disks = [path for path in case.nodes[0].root.rglob("*") if path.name.startswith("cow") and path.is_file()]
        return {name for name, text in (("marker", marker), ("control", control)) if any(_has(disk, text) for disk in disks)}

    def check(snapshot, log):
        expect_in("the log", marker, log)
        with cocoon_sandbox.create(snapshot=snapshot, **access) as box:
            search = ("cat >/dev/shm/wanted; sleep 2; sync; find / -path /proc -prune -o -path /sys -prune -o -type f ! -path '/bin/*' "
                      "! -path '*/modules/*' ! -name '*-cocoon' -exec grep -l -F -f /dev/shm/wanted {} +")
            found = box.run(["sh", "-c", search], stdin=f"{marker}\n{control}\n", user=0)
            print(f"     files with either text: {found.text.split()}; in the disk's blocks: {on_disks()}", flush=True)
            expect("files with the marker or the control", sorted(found.text.split()), ["/dev/shm/wanted", "/tmp/control"])
            expect("in the blocks of the sandbox's disk", on_disks(), {"control"})
        case.api.must("DELETE", f"{case.snapshots}/{snapshot}")

    log, during = [], []

    def on_log(line):
        log.append(line)
        if line == "written":
            during.append(on_disks())
    folder = folder_with(case, {"Dockerfile": f"FROM {image}\nRUN {script}; echo written; sleep 5\nUSER web\n"})
    check(cocoon_sandbox.build(folder, memory="512Mi", spec={"nodePool": case.pool}, on_log=on_log, command=server,
                               ready=f"echo {marker}", **access), log)
    expect("in the blocks during the build", during, [{"control"}])
    log, control = [], secrets.token_hex(16)
    steps = e2b.Template().from_image(image).run_cmd(f"echo {marker}; echo {control} > /tmp/control")
    build_template(tenant, steps.set_start_cmd(server, f"echo {marker}"), on_build_logs=lambda line: log.append(line.message))
    check(*live(case, case.snapshots), log)


UNIT = """[Service]
ExecStart=/bin/sh -c 'cat /proc/sys/kernel/random/uuid > /run/started; exec sleep 1000'
[Install]
WantedBy=multi-user.target
"""


BOOT_ID = "/proc/sys/kernel/random/boot_id"


def builds_end_with_systemd(case):
    tenant, access = harness.start(case, replicas=0), access_of(case)
    allow(case, images=[f"{case.cluster.source_address}/"])
    image, log = push(systemd_image.layout(), f"{case.cluster.source_address}/systemd:latest"), []
    folder = folder_with(case, {"app.service": UNIT, "Dockerfile": f"""FROM {image}
COPY app.service /etc/systemd/system/
RUN systemctl enable app && echo kept > /tmp/file
USER nobody
"""})

    def build(**options):
        return cocoon_sandbox.build(folder, memory="512Mi", spec={"nodePool": case.pool}, on_log=log.append, systemd=True,
                                    **access, **options)
    report = "cat /proc/1/comm /tmp/file; [ -s /run/started ] && echo started; whoami"
    snapshot = build(command="cat /proc/1/comm > /tmp/seen; exec sleep 1000", ready="[ -s /tmp/seen ]")
    with cocoon_sandbox.create(snapshot=snapshot, **access) as box, box.fork() as fork:
        expect(f"the sandbox after {log}", box.shell(f"{report}; cat /tmp/seen").text, "systemd\nkept\nstarted\nnobody\nsystemd\n")
        expect("the service of its fork", (fork.run(["systemctl", "is-active", "app"], user=0).text, fork.read("/run/started")),
               ("active\n", box.read("/run/started")))
    build_template(tenant, e2b.Template(file_context_path=folder).from_image(image).set_user("root")
                   .copy("app.service", "/etc/systemd/system/").run_cmd("systemctl enable app"))
    build_template(tenant, e2b.Template().from_template("app").run_cmd(f"echo kept > /tmp/file; cat {BOOT_ID} > /tmp/boot"), "child")
    expect("a template, and one from it", output(tenant, "child", report), "systemd\nkept\nstarted\nroot\n")
    expect("the child has rebooted after its steps", len(set(output(tenant, "child", f"cat /tmp/boot {BOOT_ID}").split())), 2)
    (folder / "Dockerfile").write_text(f"FROM {case.cluster.publish(accounts)[0]}")
    raised(BuildError, "The image has no systemd", build)


def a_build_has_the_policy_that_was_asked_for(case):
    builds, never = Builds(case), {"spec": {"nodePool": case.pool, "snapshotPolicy": "never"}}
    text = f"FROM {IMAGE}\n"
    with builds.sandbox(text) as box:
        expect("the policy of a new build's sandbox", case.cocoonset(box.name)["spec"]["snapshotPolicy"], "until-deleted")
    expect("`never` reuses the default's build", builds.build(text) == builds.build(text, **never), False)
    earlier = builds.build(text + "ENV A=1\n", **never)
    expect("the default reuses the build of `never`", builds.build(text + "ENV A=1\n") == earlier, False)


QUICK = [stages_are_planned]
CASES = [*QUICK, instructions_mean_the_same, stages_pass_their_files, processes_end_with_their_step, the_log_is_bounded,
         one_match_is_a_file, processes_of_a_template_end_with_their_step, a_build_has_the_policy_that_was_asked_for]
REAL = [images_and_mounts_take_effect, processes_end_in_real_guests, steps_stay_off_the_disk, builds_end_with_systemd,
        losses_fail_the_build]
