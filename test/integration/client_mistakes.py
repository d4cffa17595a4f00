"""What the Python client makes of the values that people type, and what it says when a call waits or fails.
client_features.py runs these cases."""
import contextlib
import datetime
import decimal
import enum
import functools
import getpass
import io
import os
import pathlib
import pickle
import select
import signal
import socket
import subprocess
import sys
import time
import types
from unittest import mock

from client_cases import MIB, PATIENCE, expect, expect_in, raised, start, wait
from client_tools import in_background, tree_of, warnings_about
from cocoon_sandbox import (ApiError, CommandError, ConditionError, Error, OutputTooLarge, SandboxGone, Timeout, _guest, _values,
                            attach, claim, create, sandboxes)
from cocoon_sandbox._archive import Extractor
from cocoon_sandbox._deadline import DefaultTimeout
from cocoon_sandbox._errors import Disturbed
from cocoon_sandbox._objects import Objects
from cocoon_sandbox._protocol import EXIT, OPEN, RANGES, Channel
from cocoon_sandbox._streams import Collector
from cocoon_sandbox._summary import summary_of

from cases import VM
from cluster import IMAGE

UTC, HOUR = datetime.timezone.utc, datetime.timedelta(hours=1)


def readings(_):
    for read, table in (
            (_values.memory, {"2GB": "2Gi", "2 gb": "2Gi", "2g": "2Gi", "512m": "512Mi", "1.5GiB": "1.5Gi", "2G": "2G",
                              "2Gi": "2Gi", 1 << 30: "1073741824", "2e9": "2000000000"}),
            (_values.cpus, {2: "2", 0.5: "0.5", "500m": "500m"}),
            (_values.duration, {1.5: 1.5, "90": 90, "1h30m": 5400, "5 minutes": 300, "500ms": 0.5, HOUR: 3600}),
            (lambda _, value: _values.byte_limit(value), {0: 0, 1e6: 10 ** 6, "10MB": 10 << 20, "1k": 1000}),
            (lambda _, value: _values.file_mode(value), {0o777: 0o777, "0755": 0o755, 0o100644: 0o644, 0o1777: 0o1777}),
            (lambda _, value: _values.signal_number(value), {"int": 2, "SIGKILL": 9, signal.SIGUSR1: 10, 34: 34}),
            (_values.moment, {"2030-01-31T18:00:00Z": datetime.datetime(2030, 1, 31, 18, tzinfo=UTC)})):
        expect("what the values mean", {value: read("it", value) for value in table}, table)
    expect("every permission", [_values.file_mode(mode) for mode in range(0o1000)], list(range(0o1000)))
    span = datetime.timedelta(seconds=time.time())
    expect("a timedelta is never a timestamp", _values.moment("it", span) - datetime.datetime.now(UTC) > span - HOUR, True)
    level = enum.Enum("Level", {"HIGH": "high"}, type=str)
    expect("a string that is an Enum's member", repr(_values.strings("env", {"A": level.HIGH})), "{'A': 'high'}")
    unreported = summary_of({"kind": "CocoonSet", "metadata": {"name": "old"}, "spec": {"agent": {"resources": {
        "limits": {"cpu": 4, "memory": "2Gi"}, "requests": {"cpu": 1, "memory": "1Gi"}}}}})
    expect("the size that a spec states", (unreported.cpus, unreported.memory), (4, "1Gi"))
    # The api_client is checked last, and keeps a value that is wrongly accepted from reaching any cluster.
    for call, options, example in (
            (create, {"memory": 512}, '"2Gi"'), (create, {"memory": "2 gigs"}, '"2Gi"'),
            (create, {"memory": -1}, "2Gi"),
            (create, {"cpu": "2 cores"}, '"500m"'), (create, {"spec": {"agent": {"storage": 20}}}, '"2Gi"'),
            (create, {"spec": "x"}, '"storage"'), (claim, {"env": ["A=b"]}, '{"NAME": "value"}'),
            (claim, {"env": {"A": [1]}}, "json.dumps"), (claim, {"secrets": {"A": "b"}}, "as env"),
            (claim, {"secrets": "API_KEY"}, '"my-secret"'), (claim, {"shutdown_time": "tomorrow"}, '"1h30m"'),
            (claim, {"shutdown_time": datetime.datetime(2030, 1, 1)}, "timezone.utc"),
            (claim, {"shutdown_time": time.time() + 60}, "fromtimestamp"), (claim, {}, "ApiClient")):
        raised((ValueError, TypeError), example, call, "python", api_client="none", **options)
    raised(ValueError, "create('python:3.12')", claim, "python:3.12", api_client="none")
    raised(ValueError, "python:3.12", create, "", api_client="none")


def kubernetes_quantities(case):
    for read, texts in ((_values.memory, ("1288490188800m", "1048576000m", "+2097152000000u", "2097152000000000n")),
                        (_values.cpus, ("+2", "2e0", "5E-1", "500000u", "1500000000n", "0.002k"))):
        expect("quantities that are sent unchanged", tuple(read("it", text) for text in texts), texts)
    expect("just below 1 MiB, and a long exponent", [_values.memory("it", text) for text in ("1048575999m", "1e+009")],
           ["1048575999Mi", "1000000000"])
    expect("a limit", _values.byte_limit("1288490188800m"), 1288490189)
    expect("Decimals", (_values.cpus("it", decimal.Decimal("0.5")), _values.memory("it", decimal.Decimal(1 << 30))),
           ("0.5", "1073741824"))
    user, memory, storage = start(case, replicas=0), "1288490188800m", "10952166604800m"
    spec = {"nodePool": case.pool, "agent": {"storage": storage, "resources": {"requests": {"memory": memory}}}}
    with create(IMAGE, cpu="1000000u", memory=memory, spec=spec, **user.access) as box:
        agent = case.cocoonset(box.name)["spec"]["agent"]
        expect("the set", (agent["storage"], agent["resources"]),
               (storage, {"limits": {"cpu": "1000000u", "memory": memory}, "requests": {"memory": memory}}))


def refused_fields(user, box):
    """Callers of 0.4.0 catch ApiError, and those of 0.5.0 catch ValueError or TypeError."""
    boot = functools.partial(create, image=IMAGE, **user.access)
    shared = ((ValueError, {"env": {"A=b": "c"}}), (ValueError, {"env": {"": "c"}}), (TypeError, {"env": {"A": [1]}}),
              (ValueError, {"secrets": ["API_KEY"]}), (ValueError, {"config_maps": [""]}), (TypeError, {"secrets": [1]}),
              (ValueError, {"pod_labels": {"a=b": "c"}}), (TypeError, {"pod_labels": {"a": ["b"]}}))
    for call, kind, options in (
            *((call, *row) for call in (boot, user.claim) for row in shared),
            (boot, ValueError, {"memory": "lots"}), (boot, ValueError, {"memory": 512}), (boot, TypeError, {"cpu": [2]}),
            (boot, ValueError, {"cpu": "two"}), (boot, ValueError, {"image": ""}),
            (boot, ValueError, {"spec": {"agent": {"storage": "lots"}}}), (boot, TypeError, {"spec": {"agent": "x"}}),
            (boot, ValueError, {"spec": {"agent": {"resources": {"requests": {"memory": "lots"}}}}}),
            (boot, TypeError, {"spec": {"agent": {"resources": "large"}}}), (boot, ApiError, {"spec": {"egress": "x"}}),
            (box.snapshot, ValueError, {"ttl": -1}), (box.snapshot, TypeError, {"ttl": [1]})):
        error = pickle.loads(pickle.dumps(raised(ApiError, "", call, **options)))
        expect(f"the error for {options}", (isinstance(error, kind), error.status), (True, 422))
    # No release sent these to the server, so a loop that retries after an Error must not catch them.
    for options in ({"timeout": 0}, {"pool": "My Pool"}, {"shutdown_time": datetime.datetime(2030, 1, 1)}):
        expect(f"the error for {options}", type(raised(ValueError, "", user.claim, **options)), ValueError)


def names_with_a_dollar(user, box):
    for name in ("$FILE", "${FILE}"):
        box.write(name, "plain")
        expect("the file", (box.read(name), box.read(f"/{name}")), (b"plain", b"plain"))
        box.remove(name)
        box.mkdir(name)
        expect("the directory", box.run(["pwd"], cwd=name).text, f"/{name}\n")
        raised(ValueError, "not expanded", box.write, f"{name}/note", "")
    box.write("/original", "text")
    script = (f"import cocoon_sandbox; box = cocoon_sandbox.attach('{box.name}');"
              "box.download('/original', '$LOCAL'); box.upload('$LOCAL', '.')")
    expect("the script", user.run("env", "-C", user.cluster.dir, sys.executable, "-c", script), (0, "", ""))
    expect("the copy of a local file", box.read("$LOCAL"), b"text")


def memory_in_the_protocol(_):
    """Guests before 0.5.0 send two bytes. test/vm/qemu_client.py fills a real guest's memory."""
    for details, wanted in ((b"\0\0", False), (b"\0\0\0", False), (b"\0\0\1", True)):
        channel = Channel()
        channel.receive(OPEN, 7, bytes(RANGES.size))
        channel.receive(EXIT, 137, details)
        error = raised(CommandError, "ran out of memory" if wanted else "SIGKILL", Collector("run").result, 137,
                       check=True, out_of_memory=channel.exit.out_of_memory)
        expect("the error's field", error.out_of_memory, wanted)


def home_directories(user, box):
    (home := user.cluster.dir / "home").mkdir()
    box.write("/etc/passwd", "root:x:0:0::/root:/bin/sh\n")
    script = f"""if True:
        import cocoon_sandbox
        for sessions in (False, True):
            box = cocoon_sandbox.attach("{box.name}", sessions=sessions)
            box.write("~/note", "text")
            print(box.read("~root/note"), box.run(["echo", "~"], cwd="~").text + box.run(["pwd"], cwd="~").text, end="")
        box.download("~/note", "~/got")
        box.download("~/note", "~/")
        box.download("~/note", "~/new/")
        box.upload("~/got", "~")
        box.upload("~/got", "/into/")
        box.upload("~/new", "~/tree/")"""
    expect("the script", user.run("env", "-C", home, f"HOME={home}", sys.executable, "-c", script),
           (0, "b'text' ~\n/root\n" * 2, ""))
    expect("the files here", sorted(tree_of(home)), ["got", "new", "new/note", "note"])
    expect("those in the guest", {box.read(path) for path in ("/root/got", "/into/got", "/root/tree/note")}, {b"text"})
    raised(FileNotFoundError, "./~", box.stat, "./~")
    box.mkdir("~/a/b")
    box.remove("~/a", recursive=True)
    for path in ("./~", "~backup", "~$lock.docx"):
        box.write(path, "plain")
        expect("a name that is no home", box.read(f"/{path}"), b"plain")
    raised(ValueError, "is a home directory", box.remove, "~/", recursive=True)
    raised(ValueError, "no such user", box.write, "~stranger/note", "")
    raised(ValueError, "no such user", box.download, "~/note", "~no-such-user/note")
    raised(ValueError, '"~/name"', box.write, "$HOME/note", "")
    raised(ValueError, "/root/notes.txt", box.write, "~", "")
    raised(IsADirectoryError, "'/into/'", box.upload, home / "got", "/into")
    raised(Error, "end it with /", box.download, "~/note", home / "new")
    raised(FileNotFoundError, "wildcards", box.download, "/into/*", home)
    raised(FileNotFoundError, "wildcards", box.upload, home / "*", "/into/")
    raised(FileNotFoundError, "", box.upload, "", "/into/")
    raised(OSError, "recursive=True", box.remove, "/into")


def tilde_from_a_guest(user, box):
    """The guest has a directory named ~, and a program passes on the names that it finds."""
    home, work = user.cluster.dir / "private", user.cluster.dir / "work"
    for directory in (home, work):
        directory.mkdir()
    (home / "key").write_text("own")
    box.write("/out/~/key", "the guest's")
    script = f"""if True:
        import cocoon_sandbox, glob, os
        box = cocoon_sandbox.attach("{box.name}")
        def attempt(call, *paths):
            try:
                call(*paths)
            except ValueError as error:
                print(str(error).partition(";")[0])
        for entry in box.list("/out"):
            attempt(box.download, "/out/" + entry.name, entry.name)
        box.download("/out", ".")
        for name in os.listdir() + glob.glob("*/*"):
            attempt(box.upload, name, "/taken/")
        box.upload("./~/key", "/taken/")"""
    expect("the script", user.run("env", "-C", work, f"HOME={home}", sys.executable, "-c", script),
           (0, "'~' is ambiguous\n" * 2 + "'~/key' is ambiguous\n", ""))
    expect("the user's file, and what the guest got", ((home / "key").read_text(), box.read("/taken/key")),
           ("own", b"the guest's"))


def values(user, box):
    result = box.run(["sh", "-c", 'echo $0 $N ${UNSET-none}', 5], env={"N": 1, "UNSET": None}, stdin=None,
                     timeout="5m", limit=None)
    expect("numbers and None", result.text, "5 1 none\n")
    box.write(b"/script", io.StringIO("text"), mode="755")
    box.write("/copy", "", mode=box.stat("/script").mode)
    expect("the mode", box.stat("/copy").mode & 0o777, 0o755)
    raised(OutputTooLarge, "1024 bytes; pass a larger limit", box.read, "/dev/zero", limit="1KB")
    process = box.start(["sleep", 999], terminal=True, lifetime=HOUR)
    box.process(process.pid).signal("KILL")
    expect("the signal", process.wait(timeout=HOUR).exit_code, 137)
    expect("a name from kubectl", attach(user.kubectl("get", "cclaim", "-oname").strip(), **user.access).name, box.name)
    raised(SandboxGone, f"of sandbox {box.name}", attach, box.set_name, **user.access)
    for example, call in (("0o755", lambda: box.write("/x", "", mode=755)), ("run()", lambda: box.shell(["ls"])),
                          ("upload()", lambda: box.write("/x", pathlib.Path("x"))), ("1 to 1000", lambda: box.fork(0)),
                          ("buffer.write", lambda: box.run(["true"], on_stdout=sys.stdout)),
                          ('"1h30m"', lambda: box.run(["true"], timeout=0)), ("65535", lambda: box.forward("http")),
                          ('"my-snapshot"', lambda: box.snapshot("My Snapshot")),
                          ('"TERM"', lambda: process.signal(""))):
        raised((ValueError, TypeError), example, call)


def screen_of(user, script):
    """Starts a client whose standard error is a terminal. Returns it, and a function for what it has written."""
    ours, theirs = os.openpty()
    user.case.stack.callback(os.close, ours)
    client = subprocess.Popen([sys.executable, "-c", script], stdin=subprocess.PIPE, stderr=theirs,
                              env=dict(user.cluster.env, KUBECONFIG=str(user.kubeconfig), TERM="xterm"))
    user.case.stack.callback(client.kill)
    os.close(theirs)
    seen = bytearray()

    def screen():
        with contextlib.suppress(OSError):  # the client has ended
            while select.select([ours], [], [], 0)[0]:
                seen.extend(os.read(ours, 4096))
        return seen.decode()
    return client, screen


def progress_on_a_terminal(case, user, box):
    """The pod of a set that no node takes stands in for one whose node prepares an image."""
    client, screen = screen_of(user, f"""if True:
        import cocoon_sandbox, io, sys
        class Stalls(io.BytesIO):
            def read(self, count):
                if self.tell() == 1 << 20:
                    sys.stdin.readline()
                return super().read(count)
        cocoon_sandbox.attach("{box.name}").write("/large", Stalls(bytes(2 << 20)))
        cocoon_sandbox.create("{IMAGE}", spec={{"nodePool": "none"}})""")
    wait("the transfer's progress", PATIENCE, lambda: "1.0 of 2.0 MiB" in screen())
    client.stdin.close()
    pod, = wait("its pod", PATIENCE, lambda: [name for name in case.pods() if name.startswith("sandbox-")], 0.2)
    case.api.merge(f"{case.core}/pods/{pod}", {"metadata": {"annotations": {
        VM + "lifecycle-reason": "Progressing 1",
        VM + "lifecycle-state-message": "in progress: 120 of 350 MiB\x1b"}}})
    wait("the image's progress", PATIENCE, lambda: r": 120 of 350 MiB\x1b" in screen())
    wait("a warning on a clean line", PATIENCE, lambda: " \rsandbox" in screen() and "PodUnschedulable" in screen())
    client.kill()
    case.delete(name=pod.removesuffix("-0"))


def default_timeouts_outlast_progress(case):
    """Time passes by moving a deadline's end. A pod that no node takes stands in for one that gets its image."""
    user, deadlines, usual = start(case), [], Objects.deadline

    def recording(objects, *arguments):
        made = usual(objects, *arguments)
        deadlines.extend([made] if objects.api.namespace == case.namespace else [])
        return made

    def slowly(extractor, data, feed=Extractor._feed):
        if case.namespace in extractor._what:
            deadlines[-1]._end -= 100 * len(data) / MIB
        feed(extractor, data)
    with mock.patch.object(Objects, "deadline", recording), mock.patch.object(Extractor, "_feed", slowly), user.claim() as box:
        box.shell("truncate -s 20M /large")
        box.download("/large", user.cluster.dir / "slow")
        raised(Timeout, "after 600 s", box.download, "/large", user.cluster.dir / "slow", timeout=600)
        slow = in_background(lambda: create(IMAGE, name="slow", timeout=DefaultTimeout(100), spec={"nodePool": "none"}, **user.access))
        wait("its pod", PATIENCE, lambda: "slow-0" in case.pods())
    boot, = (each for each in deadlines if "/slow: boot" in each.what)
    end = boot._end
    case.api.merge(f"{case.core}/pods/slow-0", {"metadata": {"annotations": {
        VM + "lifecycle-state": "creating", VM + "lifecycle-reason": "Progressing 1",
        VM + "lifecycle-state-message": "in progress: image data: merging its layers"}}})
    wait("the timeout starts again", PATIENCE, lambda: boot._end > end)
    case.delete(name="slow")
    raised(SandboxGone, "slow", slow.result, PATIENCE)


def waits_are_explained(case):
    user = start(case, replicas=0)
    with user.claim() as box, warnings_about(f"sandbox {case.namespace}/") as seen:
        progress_on_a_terminal(case, user, box)
        case.limit_pods(1)
        calls = {"claim from": in_background(user.claim), "fork into": in_background(box.fork),
                 "boot": in_background(lambda: create(IMAGE, spec={"nodePool": case.pool}, **user.access))}
        for what in calls:
            wait(f"a warning of {what}", PATIENCE,
                 lambda what=what: any(what in text and "exceeded quota" in text for text in seen()))
        case.limit_pods(4)
        for call in calls.values():
            call.result(3 * PATIENCE).delete()
        expect("warnings of the quota", sum("exceeded quota" in text for text in seen()), 3)


def listed_and_gone(case):
    user, now = start(case, replicas=0, maxClaimDuration="2h"), datetime.datetime.now(UTC)
    claimed = claim("cpool/pool", secrets="keys", env={"N": 1}, **user.access)
    alone = create(IMAGE, cpu=1, memory="1GB", shutdown_time="1h", spec={"nodePool": case.pool}, **user.access)
    expect("the variables", claimed.shell("echo $A $N").text, "secret 1\n")
    listed = {box.name: box.summary for box in sandboxes(**user.access)}
    for box, hours in ((claimed, 2), (alone, 1)):
        summary = listed[box.name]
        expect("maker and end", (summary.created_by, round((summary.end - now) / HOUR)),
               (f"{getpass.getuser()}@{socket.gethostname()}", hours))
        wait("its state", PATIENCE, lambda box=box: box.refresh().state == "Running")
    wait("its size and last use", 2 * PATIENCE, lambda: claimed.refresh().last_use and claimed.summary.memory, 1)
    expect("the size", (listed[alone.name].cpus, listed[alone.name].memory), (1, "1Gi"))
    expect("the end after extend()", claimed.extend("30m"), claimed.summary.end)
    forged = {"kind": "CocoonClaim", "spec": {}, "metadata": {
        "name": "old", "annotations": {"client.cocoonstack.io/created-by": "\x1b[2J"}}}
    expect("without a status", (summary_of(forged).created_by, summary_of(forged).last_use), (r"\x1b[2J", None))

    for box in (claimed, alone):
        others = [attach(box.name, sessions=sessions, **user.access) for sessions in (True, False)]
        box.delete()
        for each in (box, *others):
            for call in (each.pause, each.resume, each.snapshot, each.fork, each.refresh, lambda e=each: e.extend(60)):
                raised(SandboxGone, "the sandbox was deleted", call)
            if each is not box:
                case.await_deleted(box.set_name)
            raised(SandboxGone, "the sandbox was deleted", each.read, "~/file")
            error = pickle.loads(pickle.dumps(raised(SandboxGone, "create a new one", each.run, ["true"])))
            expect("what earlier releases caught", (isinstance(error, ApiError), error.status), (True, 404))
            expect("and", (isinstance(error, ConditionError), error.reason), (True, "Deleted"))
        expect_in("the remedy", "sandboxes()", str(raised(SandboxGone, "not found", attach, box.name, **user.access)))


def reconnects_soon_after_a_move(_):
    """On a simulated clock, with a guest that is away for as long as in a move, and for much longer."""
    for away, late, attempts in ((3.2, 0.7, 20), (5.2, 1.1, 20), (600, 2.1, 320)):
        now, tried = [0.0], []

        def sleep(seconds, now=now):
            now[0] += max(seconds, 1e-6)

        def exec_session(*_, now=now, tried=tried, away=away):
            tried.append(now[0])
            if now[0] < away:
                raise Disturbed("the guest is away")
        guest = _guest.Guest(mock.Mock(diagnose=lambda error, _: error), True)
        # The method is copied with its own globals, since other cases use the module at the same time.
        names = vars(_guest) | {"time": mock.Mock(monotonic=lambda now=now: now[0], sleep=sleep), "exec_session": exec_session,
                                "Link": mock.Mock()}
        attempt = types.FunctionType(_guest.Guest._open.__code__, names)
        while not tried or tried[-1] < away:
            with contextlib.suppress(Disturbed):
                attempt(guest)
        expect(f"after {away} s, the client is soon back ({tried[-1]:.2f} s) and has asked seldom ({len(tried)} times)",
               (tried[-1] - away < late, len(tried) <= attempts), (True, True))


CASES = [reconnects_soon_after_a_move, readings, kubernetes_quantities, memory_in_the_protocol, waits_are_explained, listed_and_gone,
         default_timeouts_outlast_progress]
