"""Builds that must give the same files, owners, modes and variables as Docker's BuildKit."""
import bz2
import difflib
import gzip
import json
import lzma
import os
import tarfile

import cases_build_client
import cocoon_sandbox
from cases_build_client import CONTEXT, SETTINGS, accounts, folder_with
from cases_build_meaning import Builds, without_programs
from docker_daemon import Docker

from case_runner import Skipped
from cases import expect, expect_in
from oci_layout import entry, hard_link, symlink, tar_of, write_layout
from plain_images import busybox_entries

ARGUMENTS = {"GIVEN": "given", "V": "3", "http_proxy": "proxy", "NO_PROXY": ""}
# Each follows `FROM $IMAGE`. TUNED is an image with settings, and the stage `bare` one without programs.
DOCKERFILES = {
    "precedence": """ENV V=1 W=1
ARG V=2
ARG BASE=argument W TARGETPLATFORM TARGETVARIANT BUILDARCH LATER=argument
ENV SEEN=$V-$BASE LATER=variable
RUN mkdir /app && env | grep -v -E '^(HOSTNAME|COCOON_RUN_ID)=' | sort > /app/seen""",
    "inheritance": """ENV V=1
ARG V=2
ARG ONLY=argument
SHELL ["/bin/env", "VIA=parent", "/bin/sh", "-c"]
USER web
WORKDIR /app/parent
RUN echo $V > first
FROM first AS side
RUN echo $V $ONLY $VIA $(id -u) > side
FROM first
ARG GLOBAL
COPY --from=side /app/parent/side .
RUN echo $V $ONLY $VIA $GLOBAL > last""",
    "an image's settings": """FROM --platform=linux/x86_64 $TUNED
WORKDIR below
ARG VERSION=argument
RUN echo $VIA $VERSION $PWD $(id -u) > /tmp/seen
COPY a.txt $VERSION/
COPY --from=bare $TOOL .
COPY --chown=web b.txt ../
USER root
RUN cp /tmp/seen .""",
    "processes": """RUN mkdir /app /tmp/one && echo one > /tmp/one/page && httpd -p 8000 -h /tmp/one && wget -Y off -q -O /app/one http://127.0.0.1:8000/page
RUN mkdir /tmp/two && echo two > /tmp/two/page && httpd -p 8000 -h /tmp/two && wget -Y off -q -O /app/two http://127.0.0.1:8000/page
RUN (while sleep 0.1; do [ ! -e /app/go ] || touch /app/late; done &)
RUN rm /bin/sed /bin/cut /bin/tail; touch /app/go; sleep 1""",
    "made directories": """RUN mkdir -p /app/real/deep && ln -s real/deep /app/link && mkdir -m 2775 /app/shared && chgrp staff /app/shared
WORKDIR /app/link
COPY a.txt ../beside
WORKDIR ../sibling
WORKDIR /app/shared/work
COPY a.txt /app/shared/made/
COPY --chmod=640 a.txt /app/mode/a
COPY --chmod=700 --chown=web src /app/tree
RUN mkdir -p /app/merged/lib && chmod 2770 /app/merged/lib
COPY src /app/merged
USER 4000
WORKDIR /app/number
USER web:staff
WORKDIR /app/named""",
    "patterns": """WORKDIR /app
COPY settings.json* /app/nothing/
COPY ru*.sh single
COPY [!a].txt bang/
COPY [^a].txt caret/
COPY docs/*/one found/
COPY linked linked/
COPY --chmod=4755 --chown=web run.sh setuid""",
    "stages": """WORKDIR /out
RUN mkdir -p tree/empty && echo a > tree/a && ln tree/a tree/same && ln -s a tree/link && echo jar > a.jar \\
    && chown -R web:staff tree && chmod 4711 tree/a && chmod 700 tree && chmod 1777 tree/empty
FROM $IMAGE AS unused
RUN false
FROM $IMAGE
WORKDIR /app
COPY --from=first /out/tree kept
COPY --from=FIRST --chown=4000 out/tree given
COPY --from=1 /out/*.jar /out/*.war app.jar
COPY --from=1 /out/*.war none/
COPY --from=first /out/tree/link followed
COPY --from=first --chmod=750 /out/t* mode/""",
    "images": """WORKDIR /app
COPY --from=bare /tool kept
COPY --from=bare --chown=3:4 /alias given
COPY --from=bare /to* /al* several/
COPY --from=@ACCOUNTS@ /etc/passwd /etc/group etc/""",
    "caches": """WORKDIR /app
RUN mkdir hidden && echo stays > hidden/file
RUN --mount=type=cache,target=/app/new/cache --mount=type=tmpfs,target=hidden echo cached > new/cache/file; ls hidden > seen
RUN --mount=type=cache,id=/app/new/cache,target=other cat other/file >> seen; stat -c '%u:%g %a' other >> seen
RUN --mount=type=cache,target=own,uid=9,gid=8,mode=0700,sharing=locked stat -c '%u:%g %a' own >> seen
RUN --mount=type=tmpfs,target=fresh --mount=type=tmpfs,target=hidden stat -c '%u:%g %a' fresh hidden >> seen
RUN --mount=type=secret,id=none [ -e /run/secrets/none ] || echo absent >> seen""",
    "binds": """RUN mkdir /app
WORKDIR /work
RUN --mount=target=. cat a.txt src/main.c > /app/seen; ls docs >> /app/seen; touch new || echo read-only >> /app/seen
RUN --mount=source=a.txt,target=/app/file,rw --mount=from=bare,source=/tool,target=/app/in/tool \\
    echo more >> /app/file; cat /app/file /app/in/tool >> /app/seen
RUN --mount=type=tmpfs,target=src --mount=target=/work,rw ls src >> /app/seen; touch new; stat -c '%n %u %a' b.txt >> /app/seen
RUN --mount=source=src,target=/app/kept/source touch /app/kept/beside; ls /work >> /app/seen""",
    "documents": """WORKDIR /app
ARG V
COPY <<EXPANDED <<-'KEPT' documents/
"$V" \\$V '$V' \\\\ ${NONE:-default} `id` $(id)
EXPANDED
\t$V
\tKEPT
COPY --chmod=755 --chown=web <<EOF script
EOF
RUN <<END
#!/bin/awk -f
BEGIN { print "awk" > "program" }
END
RUN <<SCRIPT
false
echo $V > plain
SCRIPT
RUN <<ONE cat > one && <<-"TWO" cat > two
$V
ONE
\t$V
\tTWO""",
    "archives": """RUN mkdir -p -m 1777 /app/gzip/open
WORKDIR /app
ADD files.gzip gzip/
ADD files.xz xz
ADD --chmod=600 files.bzip2 a.txt bzip2/
ADD files.lzma zeros.tar text.gz other/
COPY files.gzip copied"""}
FILES = ("find /app | sort | while read -r f; do stat -c '%N %F %u:%g %a' \"$f\"; "
         "[ ! -f \"$f\" ] || { stat -c %h \"$f\"; head -c 2000 \"$f\" | strings -n 1; }; done")


def tuned(folder):
    files = [entry("etc/passwd", b"root:x:0:0::/root:\nweb:x:1234:1234::/srv:\n"), entry("etc/group", b"root:x:0:\n"),
             entry("app/"), entry("app/image/")]
    return write_layout(folder, [tar_of([*busybox_entries(), *files])], {
        "Env": ["PATH=/bin", "VERSION=image", "TOOL=/tool"], "Shell": ["/bin/env", "VIA=image", "/bin/sh", "-c"],
        "WorkingDir": "/app/image", "User": "web"})


def add_special_files(folder):
    files = tar_of([entry("./", mode=0o700), entry("open/new", b"new", uid=5, gid=6, uname="root", mode=0o4755),
                    entry("/closed/", mode=0o750, uid=7), entry("implied/file", b"file", mode=0o640),
                    hard_link("same", "implied/file", mode=0o640), symlink("link", "open/new", uid=5, gid=6),
                    entry("pipe", type=tarfile.FIFOTYPE)])
    for name, data in (("files.gzip", gzip.compress(files)), ("files.xz", lzma.compress(files)), ("files.bzip2", bz2.compress(files)),
                       ("files.lzma", lzma.compress(files, lzma.FORMAT_ALONE)), ("zeros.tar", bytes(10240)),
                       ("text.gz", gzip.compress(b"text"))):
        (folder / name).write_bytes(data)
    os.link(folder / "linked/one", folder / "linked/two")


def builds_equal_dockers(case):
    """DOCKER_ROOT is the path of a root file system for docker_daemon.py. DOCKERFILES may choose Dockerfiles by name,
    separated by commas, also from those that are compared with buildah."""
    if not (root := os.environ.get("DOCKER_ROOT")):
        raise Skipped("the comparison with Docker's BuildKit: DOCKER_ROOT is not set", optional=True)
    builds, differences = Builds(case, {**CONTEXT, "linked/one": "1"}), []
    add_special_files(builds.folder)
    docker = case.stack.enter_context(Docker(root, builds.folder, folder_with(case, {}) / "log"))
    images = dict(map(case.cluster.publish, (accounts, tuned, without_programs)))
    for reference, layout in images.items():
        docker.load(reference, layout)
    image, with_settings, bare = images
    print("     Docker", docker("version", "-f", "{{.Server.Version}}").strip())
    for name in os.environ.get("DOCKERFILES", ",".join(DOCKERFILES)).split(","):
        text = (f"ARG GLOBAL=global IMAGE={image} TUNED={with_settings}\nFROM {bare} AS bare\nFROM $IMAGE AS first\n"
                + {**cases_build_client.DOCKERFILES, **DOCKERFILES}[name].replace("@ACCOUNTS@", image) + "\n")
        (builds.folder / "Dockerfile").write_text(text)
        docker("buildx", "build", "--network=none", "--tag=built", *(f"--build-arg={key}={value}" for key, value in ARGUMENTS.items()), "/mnt")
        run = ("run", "--rm", "--network=none", "--entrypoint=/bin/sh")
        theirs = docker(*run, "--user=0", "built", "-c", FILES) + docker(*run, "built", "-c", SETTINGS)
        expect_in("the listing", "/app/", theirs)
        try:
            with builds.sandbox(text, args=ARGUMENTS) as box:
                ours = box.run(["/bin/sh", "-c", FILES], user=0).text + box.run(["/bin/sh", "-c", SETTINGS]).text
        except cocoon_sandbox.BuildError as error:
            ours = str(error)
        lines = list(difflib.unified_diff(theirs.splitlines(), ours.splitlines(), "Docker", "ours", n=1, lineterm=""))
        print(f"     {name}: {len(theirs.splitlines())} lines, {'DIFFERENT' if lines else 'equal'}", *lines, sep="\n", flush=True)
        differences += [name] if lines else []
    return expect("Dockerfiles with differences", json.dumps(differences), "[]")


REAL = [builds_equal_dockers]
