"""`kubectl cocoon cp`, upload() and download(), on process guests. One table and one property test serve both clients in
both directions. Neither side may override permissions. SEED chooses the random trees."""
import ast
import concurrent.futures
import contextlib
import ctypes
import dataclasses
import io
import os
import pathlib
import random
import re
import signal
import stat
import subprocess
import sys
import tarfile
import tempfile
import time
import traceback

from client_cases import MIB, PATIENCE, REPO, expect, expect_in, prepare, processes, raised, start, wait, without_notices
from client_tools import Proxy, warnings_about
from cocoon_sandbox import Error, OutputTooLarge, attach
from cocoon_sandbox._protocol import HELLO, OPEN, PING, RANGES, frame

from cases import run_suite
from cluster import Mismatch, enter_namespace
from tenants import TenantCluster

SEED, TREES = int(os.environ.get("SEED") or 1), int(os.environ.get("TREES") or 3)
UNPRIVILEGED = ["setpriv", "--bounding-set=-dac_override,-dac_read_search,-fowner"]
# Prints {path: "MODE CONTENT", "MODE/" or "-> TARGET"}. A further name of a file has "= FIRST-NAME".
DESCRIBE = """if True:
    import hashlib, os, stat, sys
    found, first = {}, {}
    def visit(path):
        status = os.lstat(path)
        mode, name = stat.S_IMODE(status.st_mode), os.path.normpath(path)
        if stat.S_ISDIR(status.st_mode):
            found[name] = "%o/" % mode
            os.chmod(path, mode | 0o500)
            for child in sorted(os.listdir(path)):
                visit(path + "/" + child)
            os.chmod(path, mode)
        elif stat.S_ISLNK(status.st_mode):
            found[name] = "-> " + os.readlink(path)
        elif first.setdefault(status.st_ino, name) != name:
            found[name] = "= " + first[status.st_ino]
        elif stat.S_ISREG(status.st_mode):
            os.chmod(path, mode | 0o400)
            data = open(path, "rb").read()
            os.chmod(path, mode)
            found[name] = "%o %s" % (mode, data.decode("latin-1").strip() if len(data) < 50 else hashlib.sha256(data).hexdigest())
        else:
            found[name] = "special"
    visit(".")
    del found["."]
    print(ascii(found))"""
# Truncates a file as soon as it is read.
SHRINK = """if True:
    import ctypes, os, sys
    libc = ctypes.CDLL(None)
    libc.inotify_add_watch(events := libc.inotify_init(), sys.argv[1].encode(), 1)
    print("ready", flush=True)
    os.read(events, 4096)
    os.truncate(sys.argv[1], 5)"""

# GNU tar expects root to override the modes of directories.
EXTRACT = """if True:
    import io, sys, tarfile
    archive = tarfile.open(fileobj=io.BytesIO(sys.stdin.buffer.read()))
    archive.extraction_filter = lambda member, _: member
    archive.extractall(members=[member for member in archive if member.name[0] == sys.argv[1]])"""


class Side:
    """A new directory, here or in a guest."""

    def __init__(self, user, box=None):
        self.box = box
        self.path = f"/work/{os.urandom(6).hex()}" if box else tempfile.mkdtemp(dir=user.cluster.dir)

    def run(self, script, *words, stdin=b""):
        command = ["sh", "-ec", f'umask 022; mkdir -p "$0"; cd "$0"; {script}', self.path, *words]
        if self.box:
            return self.box.run(command, stdin=stdin, check=True).text
        return subprocess.run(command, input=stdin, check=True, stdout=subprocess.PIPE).stdout.decode()

    def describe(self, below="."):
        return ast.literal_eval(self.run('cd "$1"; python3 -IS -X utf8 -c "$2"', below, DESCRIBE))


@contextlib.contextmanager
def without_overrides():
    """Capabilities belong to a thread, and the client works on files in the caller's."""
    libc, header, usual = ctypes.CDLL(None), (ctypes.c_uint32 * 2)(0x20080522, 0), (ctypes.c_uint32 * 6)()
    assert libc.capget(header, usual) == 0
    assert libc.capset(header, (ctypes.c_uint32 * 6)(usual[0] & ~0b1110, *usual[1:])) == 0
    try:
        yield
    finally:
        assert libc.capset(header, usual) == 0


def cp(user, *words):
    """Returns whether it has succeeded, and its messages."""
    code, out, errors = user.run(*UNPRIVILEGED, "kubectl-cocoon", "cp", *words)
    expect(f"the exit code and output, after {errors!r}", (code in (0, 1), out), (True, ""))
    return code == 0, errors


def by_plugin(user, box, is_upload, source, target, merges):
    source += "/." if merges else ""
    return cp(user, source, f"{box.name}:{target}") if is_upload else cp(user, f"{box.name}:{source}", target)


def by_client(_, box, is_upload, source, target, _merges):
    with warnings_about(f"/{box.name}: ") as warnings, without_overrides():
        try:
            (box.upload if is_upload else box.download)(source, target)
        except (Error, OSError) as error:
            return False, "".join([*warnings(), *traceback.format_exception_only(error)])
        return True, without_notices("".join(f"{line}\n" for line in warnings()))


@dataclasses.dataclass
class Row:
    """`source` makes s on one side, and `target` may make t on the other. The copy is that of s to t, and afterwards that
    side has `result`. `named` is in the messages, and without it there are none. `down` has what differs for a download.
    `needs` names what a guest must have: "tools", or their "present" version."""
    title: str
    source: str
    result: dict
    target: str = ""
    named: tuple = ()
    succeeds: bool = True
    path: str = "s"
    down: dict = dataclasses.field(default_factory=dict)
    needs: str = ""


def files(*names, mode=644):
    return {f"t/{name}": f"{mode} {name}" for name in names}


TOP = {"t": "755/"}
ODD_NAMES = ["db-12:30.sql", "[id].tsx", "a*", "-C", "back\\slash", "two\nlines", "é \udcff", "._resource", "n" * 255]
MARK = "python3 -IS -c 'import os, sys; os.setxattr(sys.argv[1], \"user.note\", bytes(1))'"
ROWS = [
    Row("a file", "echo key > s; chmod 600 s", {"t": "600 key"}),
    Row("a file over a file", "echo new > s; chmod 755 s", {"t": "750 new"}, "echo old > t; chmod 640 t", needs="tools"),
    Row("a file over a link", "echo new > s", {"t": "-> real", "real": "644 new"}, "echo old > real; ln -s real t", needs="tools"),
    Row("hard links", "mkdir -p s/deps; echo program > s/app; ln s/app s/deps/app-1; ln s/app s/z",
        {**TOP, "t/app": "644 program", "t/deps": "755/", "t/deps/app-1": "= t/app", "t/z": "= t/app"}),
    Row("hard links over files", "mkdir s; echo new > s/a; ln s/a s/b", {**TOP, "t/a": "644 new", "t/b": "= t/a"},
        "mkdir t; echo old | tee t/a > t/b", needs="present or tar"),
    Row("a hard link over a private file", "mkdir s; echo new > s/a; ln s/a s/b", {**TOP, "t/a": "644 new", "t/b": "600 new"},
        "mkdir t; echo old | tee t/a > t/b; chmod 600 t/b", needs="present"),
    Row("private modes", "mkdir -m 700 s s/keys; cd s; echo keys/id > keys/id; echo run > run; chmod 600 keys/id; chmod 755 run",
        {"t": "700/", "t/keys": "700/", **files("keys/id", mode=600), **files("run", mode=755)}),
    Row("open modes", "mkdir s; cd s; mkdir drop tmp; echo drop/a > drop/a; chmod 666 drop/a; chmod 777 drop; chmod 1777 tmp",
        {**TOP, "t/drop": "777/", "t/tmp": "1777/", **files("drop/a", mode=666)}, needs="present or tar"),
    Row("a read-only directory", "mkdir s; echo a > s/a; chmod 444 s/a; chmod 555 s", {"t": "555/", **files("a", mode=444)}, needs="present"),
    Row("a read-only directory again", "mkdir s; echo a > s/a; chmod 555 s", {"t": "555/", **files("a")}, "mkdir -m 555 t", needs="present"),
    Row("set-id bits", "mkdir -p s/d; echo a > s/a; chmod 6755 s/a; chmod 2755 s/d", {**TOP, "t/d": "755/", **files("a", mode=755)}),
    Row("existing directories", "mkdir -p s/d s/empty; echo d/a > s/d/a; chmod 700 s s/d",
        {**TOP, "t/d": "751/", "t/empty": "711/", **files("d/a", "own")}, "mkdir t; mkdir -m 751 t/d; mkdir -m 711 t/empty; echo own > t/own"),
    Row("existing files", "mkdir s; echo key > s/key", {**TOP, **files("key", mode=600), "other": "600 old"},
        "mkdir t; echo old > t/key; chmod 600 t/key; ln t/key other", needs="tools"),
    Row("symbolic links", "mkdir -p s/d; cd s; ln -s ../absent d/dangling; ln -s d latest; ln -s . self",
        {**TOP, "t/d": "755/", "t/d/dangling": "-> ../absent", "t/latest": "-> d", "t/self": "-> ."}),
    Row("links with a detour", "mkdir s; cd s; ln -s d/../x a; mkdir d; echo x > x; ln -s d/../x z; ln -s ../d//./../a d/l",
        {**TOP, **files("x"), "t/d": "755/", "t/a": "-> d/../x", "t/z": "-> d/../x", "t/d/l": "-> ../d//./../a"}),
    Row("detours that can lead outside", "mkdir -p s/d; cd s; ln -s . self; ln -s self/../x a; ln -s absent/../x b; ln -s d/../../x c",
        {**TOP, "t/d": "755/", "t/self": "-> .", "t/a": "-> self/../x", "t/b": "-> absent/../x", "t/c": "-> d/../../x"},
        down={"result": {**TOP, "t/d": "755/", "t/self": "-> ."}, "named": ("t/a ", "t/b ", "t/c ")}),
    Row("a link in place of a detour", "mkdir s; ln -s . s/d", {**TOP, "t/d": "755/", "t/l": "-> d/../x"}, "mkdir -p t/d; ln -s d/../x t/l",
        ("/d",), False, needs="tools"),
    Row("outward links", "mkdir s; ln -s /etc s/absolute; ln -s .. s/above", {**TOP, "t/absolute": "-> /etc", "t/above": "-> .."},
        down={"result": TOP, "named": ("t/absolute", "t/above")}),
    Row("an outward link that is there already", "mkdir s; ln -s /etc s/out", {**TOP, "t/out": "-> /etc"}, "mkdir t; ln -s /etc t/out"),
    Row("a link through one of the target's", "mkdir s; ln -s out/passwd s/new", {**TOP, "t/out": "-> /etc", "t/new": "-> out/passwd"},
        "mkdir t; ln -s /etc t/out", down={"result": {**TOP, "t/out": "-> /etc"}, "named": ("t/new",)}),
    Row("links in the target", "mkdir -p s/run; echo app > s/app; echo run/r > s/run/r",
        {**TOP, **files("app"), "t/run": "-> ../out", "out": "755/", "out/f": "644 own", "out/r": "644 run/r"},
        "mkdir t out; echo own > out/f; ln -s ../out/f t/app; ln -s ../out t/run",
        down={"result": {**TOP, **files("app", "run/r"), "t/run": "755/", "out": "755/", "out/f": "644 own"}}),
    Row("a pipe", "mkdir s; mkfifo s/pipe; echo z > s/z", {**TOP, **files("z")}, named=("/pipe",)),
    Row("only pipes", f"mkdir s; mkfifo s/a s/{'n' * 200}", TOP, named=("/a ", "n" * 200)),
    Row("extended attributes", f"mkdir s; : > s/empty; echo a > s/a; {MARK} s/a; {MARK} s/empty", {**TOP, **files("a"), "t/empty": "644 "}),
    Row("a file with extended attributes", f"echo a > s; {MARK} s", {"t": "644 a"}),
    Row("odd names", 'mkdir s; for name; do printf x > "s/$name"; done', {**TOP, **{f"t/{name}": "644 x" for name in ODD_NAMES}}),
    Row("a path with detours", "mkdir -p s/e s/deps; echo a > s/deps/a", {**TOP, **files("a")}, path="s//e/../deps"),
    Row("a source behind a link", "mkdir run-3; echo a > run-3/a; ln -s run-3 s", {**TOP, **files("a")}, path="s/", down={"path": "s"}),
    Row("unreadable entries", "mkdir -p s/locked; cd s; for f in a closed locked/x z; do echo $f > $f; done; ln closed twin; chmod 0 closed locked",
        {**TOP, **files("a", "z"), "t/locked": "0/"}, named=("/closed", "/twin", "/locked"), succeeds=False, needs="present"),
    Row("an unreadable file", "mkdir s; echo > s/closed; chmod 0 s/closed", TOP, named=("/closed",), succeeds=False),
    Row("entries of another type", "mkdir -p s/directory; cd s; for f in a directory/x file z; do echo $f > $f; done; ln -s a link",
        {**TOP, **files("a", "z", "directory"), "t/file": "755/", "t/link": "755/"},
        "mkdir -p t/file t/link; echo directory > t/directory", ("/directory", "/file", "/link"), False, needs="present"),
    Row("a directory over a file", "mkdir s", {"t": "644 kept"}, "echo kept > t", ("/t",), False),
    Row("a missing source", ":", {}, named=("/s",), succeeds=False)]


def check_row(user, box, copy, is_upload, row):
    row = row if is_upload else dataclasses.replace(row, **row.down)
    near, far = Side(user), Side(user, box)
    source, target = (near, far) if is_upload else (far, near)
    source.run(row.source, *ODD_NAMES)
    target.run(row.target or ":")
    succeeds, messages = copy(user, box, is_upload, f"{source.path}/{row.path}", f"{target.path}/t", row.target.startswith("mkdir"))
    expect(f"the result, after {messages!r}", (target.describe(), succeeds), (row.result, row.succeeds))
    expect(f"what {messages!r} does not name", [name for name in row.named if name.removeprefix("/t") not in messages], [])
    expect("whether there are messages", messages and bool(row.named), messages and True)


def check_table(user, box, copies, has):
    """Reports all rows that fail."""
    failures = []
    for row in (row for row in ROWS if not row.needs or set(row.needs.split()) & has):
        for copy in copies:
            for is_upload in (True, False):
                try:
                    check_row(user, box, copy, is_upload, row)
                except Mismatch as error:
                    failures.append(f"{row.title}, {'up' if is_upload else 'down'}, {copy.__name__}: {error}")
    if failures:
        raise Mismatch("\n".join([f"{len(failures)} rows have failed:", *failures]))


def table(case):
    with (user := start(case)).claim() as box:
        check_table(user, box, [by_plugin, by_client], {"tools", "present"})


def with_program(user, box, content):
    """Replaces the guest's copy of cocoon-guest, and ends its service."""
    [program] = attach(box.name, sessions=True, **user.access).list("/var/lib/cocoon-guest")
    box.write(f"/var/lib/cocoon-guest/{program.name}", content)
    box.shell("for p in /proc/[0-9]*; do [ $(cat $p/comm) != cocoon-service ] || kill -9 ${p#/proc/}; done")
    wait("the service has ended", PATIENCE, lambda: processes(box, "cocoon-service") == 0)


def guests_without_tools(case):
    with (user := start(case)).claim(sessions=False) as box:
        with_program(user, box, "#!/bin/sh\nprintf %s -\n")
        check_table(user, box, [by_plugin], {"tar"})
        destinations(user, box)


def guests_of_the_last_release(case):
    old = pathlib.Path(subprocess.check_output([REPO / "hack/previous-release"], text=True).strip(), "cocoon-guest")
    with (user := start(case)).claim(sessions=False) as plain:
        with_program(user, plain, old.read_bytes())
        box = attach(plain.name, sessions=True, **user.access)
        check_table(user, box, [by_plugin, by_client], {"tools"})


def destinations(user, box):
    """Where the plugin puts a copy."""
    near, far = Side(user), Side(user, box)
    for side in (near, far):
        side.run("mkdir -p s into; echo x > s/db-12:30.sql; ln -s s/db-12:30.sql link")
    remote = f"{box.name}:{far.path}"
    for source, target in ((near.path, remote), (remote, near.path)):
        for name, place in (("s", "into"), ("s/db-12:30.sql", "into/"), ("s/", "into/new:1/"), ("s/.", "into/s"), ("link", "into")):
            expect(f"the copy of {name} to {place}", cp(user, f"{source}/{name}", f"{target}/{place}"), (True, ""))
    copied = {"s": "755/", "new:1": "755/", **dict.fromkeys(["db-12:30.sql", "s/db-12:30.sql", "new:1/db-12:30.sql"], "644 x")}
    expect("the guest's copies", far.describe("into"), {**copied, "link": "-> s/db-12:30.sql"})
    expect("the local copies", near.describe("into"), {**copied, "link": "644 x"})
    for place in ("none/", "none/file"):
        expect_in("a missing directory", "create it first", cp(user, f"{near.path}/s/db-12:30.sql", f"{remote}/{place}")[1])
    expect_in("a device", "use `exec`", cp(user, f"{remote}/link", "/dev/null")[1])


def shrinking_files(user, box):
    for copy in (by_plugin, by_client):
        for is_upload in (True, False):
            near, far = Side(user), Side(user, box)
            source, target = (near, far) if is_upload else (far, near)
            source.run(f"mkdir s; cd s; echo a > a; truncate -s {128 * MIB} log; echo z > z")
            target.run("mkdir t; echo log > t/log")
            words = ["python3", "-c", SHRINK, f"{source.path}/s/log"]
            assert user.spawn(*words).stdout.readline() if is_upload else box.start(words).read(timeout=PATIENCE).stdout
            succeeds, messages = copy(user, box, is_upload, f"{source.path}/s", f"{target.path}/t", True)
            expect(f"the result of {copy.__name__}, after {messages!r}", (succeeds, "/log" in messages, target.describe()),
                   (False, True, {**TOP, **files("a", "log", "z")}))


def new_times(user, box):
    near, far, seconds = Side(user), Side(user, box), {time.time() // 1 - 2}
    far.run("mkdir -p __pycache__; echo 1 > a.py; touch -d @5 a.py")
    for _ in range(3):
        cp(user, f"{box.name}:{far.path}/.", near.path)
        assert (now := os.stat(f"{near.path}/a.py").st_mtime // 1) > max(seconds), "Python would keep its bytecode"
        seconds.add(now)


def interrupted_copies(user, box):
    near, far = Side(user), Side(user, box)
    for side in (near, far):
        side.run("mkdir t; truncate -s 1T s; echo old > t/s")
    for words, has_begun in (((f"{box.name}:{far.path}/s", f"{near.path}/t"), lambda: len(os.listdir(f"{near.path}/t")) == 2),
                             ((f"{near.path}/s", f"{box.name}:{far.path}/t"), lambda: "/t/#" in far.run("ls -l /proc/*/fd || :"))):
        process = user.spawn("kubectl-cocoon", "cp", "--limit=2Ti", *words)
        wait("the copy has begun", PATIENCE, has_begun)
        process.send_signal(signal.SIGINT)
        expect("its exit code", process.wait(PATIENCE), 128 + signal.SIGINT)
        wait("the draft is gone", PATIENCE, lambda has_begun=has_begun: not has_begun())
    expect("what is left", (near.describe("t"), far.describe("t")), ({"s": "644 old"},) * 2)


def cut_connections(user, box):
    """A node also ends each session after ten minutes."""
    proxy, near, far = Proxy(user), Side(user), Side(user, box)
    server = f"--server=https://127.0.0.1:{proxy.port}"
    near.run(f"mkdir s; head -c {24 * MIB} /dev/urandom | split -b {5 * MIB + 1} - s/")
    proxy.cut_rate = 0.004
    for target, source, path in ((far, f"{near.path}/s", f"{box.name}:{far.path}/t"), (near, f"{box.name}:{far.path}/t", f"{near.path}/t")):
        def survives(target=target, source=source, path=path):
            target.run("rm -rf t")
            proxy.cuts = 0
            succeeds = cp(user, server, source, path)[0]
            assert not succeeds or target.describe("t") == near.describe("s")
            return succeeds and proxy.cuts > 0
        wait("a copy continues after a cut", 3 * PATIENCE, survives)


def limits_and_full_disks(case):
    with (user := start(case)).claim() as box:
        sizes_are_limited(user, box)
        with concurrent.futures.ThreadPoolExecutor(1) as thread:  # its mounts end with it
            thread.submit(full_disks, user, box).result()


def sizes_are_limited(user, box):
    near, far = Side(user), Side(user, box)
    far.run("truncate -s 4097M huge; truncate -s 1M exact; mkdir empty linked; truncate -s 300K linked/0; "
            "for n in 1 2 3 4; do ln linked/0 linked/$n; done; cd empty; touch $(seq 257)")
    # Files of different modes cannot become one, so each gets a copy.
    near.run("mkdir private; cd private; for n in 0 1 2 3 4; do echo old > $n; chmod 60$n $n; done")
    remote = f"{box.name}:{far.path}"
    for source, target, flags, limit in (("huge", "huge", [], 4 << 30), ("empty", "empty", ["--limit=1Mi"], MIB), ("linked/.", "private", ["--limit", "1MB"], MIB)):
        succeeds, messages = cp(user, *flags, f"{remote}/{source}", f"{near.path}/{target}")
        expect(f"the copy of {source}", (succeeds, messages.splitlines()[-1].endswith(f"limit of {limit} bytes; pass a larger --limit")), (False, True))
    expect("what was written", (sorted(os.listdir(near.path)), sum(text.endswith(" old") for text in near.describe("private").values())), (["empty", "private"], 2))
    raised(OutputTooLarge, "limit", box.download, f"{far.path}/linked", f"{near.path}/private", limit=MIB)
    box.download(f"{far.path}/exact", f"{near.path}/exact", limit=MIB)
    for source, target, limit in (("exact", "exact", "1Mi"), ("linked", "linked", "1Mi"), ("linked/.", "private", "2Mi")):
        expect(f"the copy of {source}", cp(user, f"--limit={limit}", "--timeout=5m", f"{remote}/{source}", f"{near.path}/{target}"), (True, ""))
    expect_in("a size without a unit", "such as 20Gi", user.run("kubectl-cocoon", "cp", "--limit=20", f"{remote}/exact", near.path)[2])


def full_disks(user, box):
    """The disk has 1 MiB. A mount point is written in place, after its draft, and there is space for only one of them."""
    near, far = Side(user), Side(user, box)
    far.run("head -c 2M /dev/urandom > large; head -c 600K /dev/urandom > medium; echo new > small")
    os.unshare(os.CLONE_NEWNS)
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1M", "tmpfs", near.path], check=True)
    near.run("head -c 50K /dev/urandom | tee file > behind; touch mounted; mount --bind behind mounted")
    before = near.describe()
    for copy in (by_plugin, by_client):
        for source, target in (("large", "file"), ("medium", "mounted")):
            succeeds, messages = copy(user, box, False, f"{far.path}/{source}", f"{near.path}/{target}", False)
            expect(f"the result of {copy.__name__} for {target}, after {messages!r}",
                   (succeeds, "No space left" in messages, f"/{target}" in messages, near.describe()), (False, True, True, before))
    for copy in (by_plugin, by_client):
        near.run("echo older content > behind")
        expect("a file that fits", (copy(user, box, False, f"{far.path}/small", f"{near.path}/mounted", False), near.run("cat behind")), ((True, ""), "new\n"))


def stalled_copies(case):
    """Root in the guest replaces cocoon-guest with a script, which keeps the session busy for half a minute."""
    archive = tarfile.TarInfo(".").tobuf(tarfile.GNU_FORMAT) + bytes(1024)
    with (user := start(case)).claim(sessions=False) as box:
        near = Side(user)
        box.write("/hello", frame(HELLO, 0, 1))
        with_program(user, box, "#!/bin/sh\nprintf +; cat /hello; grep -qz call=; cat /first\n"
                                "for n in $(seq 300); do head -c $(cat /step) || exit; sleep 0.1; done < /further")
        # The type 1 is standard output.
        opened, large = frame(OPEN, 1, 7, bytes(RANGES.size)), tarfile.TarInfo(".")
        large.size = 100 * MIB
        for title, first, further, words in (
                ("pings", b"", lambda _: frame(PING, 0, 0), (f"{box.name}:/s", f"{near.path}/t")),
                ("pings in an upload", b"", lambda _: frame(PING, 0, 0), (__file__, f"{box.name}:/t")),
                ("a trickle", large.tobuf(tarfile.GNU_FORMAT), lambda n: frame(1, 1, 512 + n, b"x"), (f"{box.name}:/s", f"{near.path}/t")),
                ("output after the end", archive, lambda n: frame(1, 1, len(archive) + n * 65536, bytes(65536)), (f"{box.name}:/s", f"{near.path}/end"))):
            box.write("/first", opened + frame(1, 1, 0, first))
            box.write("/further", b"".join(map(further, range(300))))
            box.write("/step", str(len(further(0))))
            succeeds, messages = cp(user, "--timeout=2s", *words)
            expect(f"the result for {title}, after {messages!r}", (succeeds, "less than 1 MiB in 2 s" in messages), (False, True))
        expect("the unfinished files", set(os.listdir(near.path)) - {"end"}, set())


def plugin_and_faults(case):
    with (user := start(case)).claim() as box:
        bystander = box.start(["sleep", "999"])
        for part in (destinations, new_times, shrinking_files, interrupted_copies, cut_connections):
            part(user, box)
        expect("another client's command", bystander.id in [process.id for process in box.processes()], True)


def make_random_trees(choice, top):
    """Makes s, and t with some of its paths and others."""
    directories, made = [pathlib.Path(".")], []
    for name in ("s", "t"):
        (top / name).mkdir()
    for _ in range(60):
        name = "".join(choice.choices([*"ab -*?[\\:'\"$\n\t\x01é語.~", "\udcff", "x" * 60], k=choice.randint(1, 4)))
        path = choice.choice(directories) / name
        new, old, kind = top / "s" / path, top / "t" / path, choice.choice("ddfffshlllo")
        if name in (".", "..") or os.path.lexists(new):
            continue
        exists = old.parent.is_dir() and choice.random() < 0.4
        regular = [other for other in made if stat.S_ISREG((top / "s" / other).lstat().st_mode) and not (top / "t" / other).exists()]
        if kind == "d":
            directories.append(path)
            for each in [new, old][:1 + exists]:
                each.mkdir()
        elif kind == "h" and regular:
            new.hardlink_to(top / "s" / choice.choice(regular))
        elif kind in "lo":
            inward = os.path.relpath(top / "s" / choice.choice([*made, "absent", "."]), new.parent)
            new.symlink_to(choice.choice(["/outside", "../" * len(path.parts) + "outside"]) if kind == "o" else inward)
        else:
            for each in [new, old][:1 + exists]:
                with each.open("wb") as file:
                    file.seek(choice.randrange(3 * MIB) if kind == "s" else 0)
                    file.write(choice.randbytes(choice.choice([0, 1, 511, 512, 513, 65536, 65537, 300_000])))
                    file.truncate(file.tell() + (MIB if kind == "s" else 0))
        if not exists and old.parent.is_dir() and choice.random() < 0.1:
            old.with_name(f"own{len(made)}").write_text("own")
        made.append(path)
    for path in reversed(made):
        for each, least in ((top / "s" / path, 0o500), (top / "t" / path, 0o700)):
            if each.exists() and not each.is_symlink():
                each.chmod(choice.randrange(0o10000) & ~stat.S_ISVTX | 0o400 if each.is_file() else choice.randrange(0o2000) | least)


def as_with_cp(trees, is_upload):
    """What `cp -a` makes of t, with the intended differences."""
    before = trees.describe("t")
    trees.run("rm -rf oracle; cp -a t oracle; cp -a --remove-destination s/. oracle")
    wanted = {}
    for path, text in trees.describe("oracle").items():
        if match := re.match("[0-7]+", text):
            mode = int(match[0], 8)
            if path in before:
                old = int(re.match("[0-7]+", before[path])[0], 8)
                mode = old | (old & 0o444) >> 2 if mode & ~old & 0o100 else old
            text = f"{mode & 0o1777:o}{text[match.end():]}"
        if is_upload or not (text.startswith("-> ") and text.endswith("/outside")):
            wanted[path] = text
    return wanted


def random_trees(case):
    with (user := start(case)).claim() as box:
        for seed in range(SEED, SEED + TREES):
            trees = Side(user)
            make_random_trees(random.Random(seed), pathlib.Path(trees.path))
            # A file that the copy does not touch, or that it replaces, has no set-id bits to keep.
            trees.run("find t -type f -exec chmod ug-s {} +")
            with tarfile.open(fileobj=(archive := io.BytesIO()), mode="w", format=tarfile.GNU_FORMAT) as packer:
                for name in ("s", "t"):
                    packer.add(f"{trees.path}/{name}", name)
            for is_upload in (True, False):
                wanted = as_with_cp(trees, is_upload)
                for copy in (by_plugin, by_client):
                    near, far = Side(user), Side(user, box)
                    source, target = (near, far) if is_upload else (far, near)
                    for side, name in ((source, "s"), (target, "t")):
                        side.run('python3 -IS -X utf8 -c "$1" "$2"', EXTRACT, name, stdin=archive.getvalue())
                    succeeds, messages = copy(user, box, is_upload, f"{source.path}/s", f"{target.path}/t", True)
                    found = target.describe("t")
                    expect(f"the differences for SEED={seed}, {copy.__name__}, is_upload={is_upload}, after {messages!r}",
                           (succeeds, sorted(found.items() ^ wanted.items())), (True, []))
        print(f"     {TREES} trees from seed {SEED} arrived as with cp -a, by both clients in both directions", flush=True)


def real_projects(case):
    """This repository, and the target/ of a small Rust program."""
    with (user := start(case)).claim() as box:
        trees = Side(user)
        trees.run('git clone -q --no-local --depth=20 "$1" repository; cargo new -q --vcs=none hello; cd hello; cargo build -q --offline', REPO)
        before = trees.describe()
        assert any(text.startswith("= ") for text in before.values()), "Cargo has made no hard link"
        for copy in (by_plugin, by_client):
            near, far = Side(user), Side(user, box)
            far.run(":")
            expect("the upload", copy(user, box, True, trees.path, f"{far.path}/t", False), (True, ""))
            expect("the download", copy(user, box, False, f"{far.path}/t", f"{near.path}/t", False), (True, ""))
            for side in (far, near):
                expect("the differences", sorted(side.describe("t").items() ^ before.items()), [])
                expect("git status, and the program", side.run("git -C t/repository status --short; t/hello/target/debug/hello"), "Hello, world!\n")
        print(f"     {len(before)} entries went in and out unchanged, by both clients", flush=True)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([table, guests_without_tools, guests_of_the_last_release, limits_and_full_disks, stalled_copies, plugin_and_faults,
                        random_trees, real_projects],
                       prepare=prepare, cluster_class=TenantCluster, on_request=[real_projects]))
