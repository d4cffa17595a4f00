"""A sandbox gets the files of its build, and nothing else that the build has seen. The guests are real."""
import pathlib
import re
import secrets
import shutil
import subprocess
import time

from cases import expect, expect_in
from client_cases import Tenant, raised
from credential_lab import Lab
from guest_image import BUNDLE
from guest_search import places
from https_probe import GIT
from oci_layout import entry, push, tar_of, write_layout
from plain_images import busybox_entries
from qemu_node import Host
from test_claims import grant_secrets
from test_credential_paths import REPOSITORY, SLOW, add_forge

import cocoon_sandbox

# The deleted files lie between kept ones, so no discard covers a whole cluster of the host.
DOCKERFILE = f"""ARG VALUE
RUN git clone -qb main {REPOSITORY}.git /app
RUN echo $VALUE $TOKEN | tee /dev/shm/value; for n in $(seq 20); do echo $VALUE $TOKEN >/app/gone$n; echo a >/app/$n; sync; done
RUN ln -s $VALUE /app/gone-$VALUE; sync; rm /app/gone*; sync; fallocate -l 64M /app/swap && sleep 5
"""


def git_layout(folder, roots):
    """Busybox with this machine's git."""
    helpers = pathlib.Path(subprocess.check_output(["git", "--exec-path"], text=True).strip())
    programs = {"bin/git": shutil.which("git"), f"{helpers}/git-remote-https"[1:]: helpers / "git-remote-https"}
    libraries = {path[1:]: path for program in programs.values()
                 for path in re.findall(r"/\S+", subprocess.check_output(["ldd", program], text=True))}
    files = [entry(name, pathlib.Path(path).read_bytes(), mode=0o755) for name, path in (programs | libraries).items()]
    return write_layout(folder, [tar_of(busybox_entries()), tar_of([*files, entry(BUNDLE, roots.read_bytes())])], {}, level=0)


def commit_file(repository, text):
    subprocess.run(["git", "init", "-qb", "main", repository], check=True)
    (repository / "file").write_text(text)
    for words in (["add", "file"], ["-c", "user.name=a", "-c", "user.email=a@example.com", "commit", "-qm", "first"]):
        subprocess.run(["git", "-C", repository, *words], check=True)


def search_a_build(case, is_resumed):
    lab, user, log, own = Lab(case), Tenant(case), [], case.cluster.dir / case.namespace
    site, _ = add_forge(lab, user, GIT, f"--git={REPOSITORY}.git")
    value, token, control, given = (secrets.token_hex(16) for _ in range(4))
    site.repository, folder = own / "private", own / "context"
    commit_file(site.repository, control)
    grant_secrets(case)
    case.api.must("POST", f"{case.core}/secrets", {"metadata": {"name": "token"}, "stringData": {"TOKEN": token}})
    lab.add_host(host_class=Host)
    image = push(git_layout(own / "layout", case.cluster.authority.roots), f"{case.cluster.oci_registry}/build:latest")
    folder.mkdir()

    def note(line):
        log.append(line)
        print(f"     {time.monotonic() - began:5.1f} s  {line[:70]}", flush=True)

    def build(last="", storage=None, **agent):
        log.clear()
        (folder / "Dockerfile").write_text(f"FROM {image}\n{DOCKERFILE}{last}")
        return cocoon_sandbox.build(folder, args={"VALUE": value}, credentials={GIT: GIT}, memory="512Mi", storage=storage,
                                    spec={"nodePool": case.pool, "agent": {"guestAgentTimeoutSeconds": SLOW, **agent}},
                                    on_log=note, timeout=SLOW, **user.access)

    def has_key(box):
        before = len(site.requests)
        box.shell(f"GIT_TERMINAL_PROMPT=0 git ls-remote {REPOSITORY}.git", timeout=SLOW)
        return {bool(request.credentials) for request in site.requests[before:]}

    def check(snapshot):
        with cocoon_sandbox.create(snapshot=snapshot, env={"GIVEN": given}, timeout=SLOW, **user.access) as box:
            found, keys = places(case, box, value=value, token=token, control=control, given=given), has_key(box)
            print(f"     found: {found}; a key in its request: {keys}", flush=True)
            expect("the places of the controls", ("disk" in found["control"], found["given"]), (True, ["memory"]))
            expect("the places of the argument and the Secret, and keys in a request", (found["value"], found["token"], keys), ([], [], {False}))
            expect("the files and variables", box.shell("cat /app/file; echo $TOKEN").text, f"{control}\n")
        template = case.api.get(f"{case.snapshots}/{snapshot}")["status"]["forkTemplate"]["spec"]
        expect("what any other client inherits", (template["egress"], template["agent"].get("envFrom")),
               ({"domains": [{"name": GIT, "ports": [443]}]}, None))

    began = time.monotonic()
    if not is_resumed:  # a build with a Secret keeps no step
        # mkfs leaves out the last MiB of this size, so the first boot extends the file system, which changes its layout.
        check(build(storage="16385Mi", envFrom=[{"secretRef": {"name": "token"}}]))
        expect_in("the log", f"{value} {token}", log)
        return
    raised(cocoon_sandbox.BuildError, "exit code 1", build, "RUN false")
    check(snapshot := build())
    expect_in("a step that was kept with the argument in its memory", "CACHED [1/3]", str(log))
    with cocoon_sandbox.create(snapshot=snapshot, credentials={GIT: GIT}, timeout=SLOW, **user.access) as box:
        expect("keys in the request of a sandbox that is given the credential", has_key(box), {True})


def builds_keep_their_secrets(case):
    search_a_build(case, is_resumed=False)


def kept_steps_leave_no_secret(case):
    search_a_build(case, is_resumed=True)


CASES = [builds_keep_their_secrets, kept_steps_leave_no_secret]
