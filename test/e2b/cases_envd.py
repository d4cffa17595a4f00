"""Commands, terminals, files and watching, with E2B's Python SDK."""
import asyncio
import base64
import contextlib
import gzip
import http.client
import io
import json
import os
import pathlib
import re
import subprocess
import time

import e2b
import harness
from cocoon_sandbox._deadline import in_background
from cocoon_sandbox.integrations.e2b.envd.rpc import MESSAGE_BYTES, PREFIX, STREAM_TYPE

from cases import PATIENCE, expect, expect_in
from cluster import Mismatch, wait

MIB = 1 << 20
AWAIT_GO = "until [ -e /tmp/go ]; do sleep 0.1; done"
OCTETS = {"Content-Type": "application/octet-stream"}


def raised(kind, words, call, *arguments, **options):
    try:
        call(*arguments, **options)
    except kind as error:
        expect_in("the error", words, str(error))
        return error
    raise Mismatch(f"no {kind.__name__} with {words!r}")


def create(tenant, replica=None):
    return e2b.Sandbox.create(timeout=3600, **tenant.options_for(replica or tenant.server))


def numbers(count):
    return subprocess.check_output(["seq", str(count)], text=True)


def memory_mib(replica, field="VmRSS"):
    status = pathlib.Path(f"/proc/{replica.process.pid}/status").read_text()
    return int(re.search(field + r":\s*(\d+)", status)[1]) / 1024


def enveloped(*messages):
    return b"".join(PREFIX.pack(0, len(data)) + data for data in (json.dumps(each).encode() for each in messages))


def stream(replica, sandbox, method, body):
    """The messages of a response, with a keepalive each second. It is read only as far as the caller iterates."""
    with contextlib.closing(replica.connect()) as connection:
        connection.request("POST", f"/process.Process/{method}", body, {
            **harness.guest_headers(sandbox), "Content-Type": STREAM_TYPE, "Keepalive-Ping-Interval": "1"})
        response = connection.getresponse()
        while prefix := response.read(PREFIX.size):
            message = json.loads(response.read(PREFIX.unpack(prefix)[1]))
            yield message.get("event", message)


def started(replica, sandbox, script, **fields):
    events = stream(replica, sandbox, "Start", enveloped({"process": {"cmd": "sh", "args": ["-c", script]}, **fields}))
    expect("the first event", list(next(events)), ["start"])
    return events


def output_of(events):
    return b"".join(base64.b64decode(event["data"]["stdout"]) for event in events if "data" in event)


def new_events(watcher):
    return [(event.type.value, event.name) for event in watcher.get_new_events()]


def commands(tenant, sandbox):
    run = sandbox.commands.run
    failed = raised(e2b.CommandExitException, "3", run, "cat; echo $A; pwd >&2; exit 3", envs={"A": "é $B"}, cwd="/tmp")
    expect("a result", (failed.exit_code, failed.stdout, failed.stderr), (3, "é $B\n", "/tmp\n"))
    raised(e2b.InvalidArgumentException, "/none", run, "true", cwd="/none")
    raised(e2b.InvalidArgumentException, "/etc/passwd", run, "true", user="stranger")
    raised(e2b.TimeoutException, "timeout", run, "sleep 999", timeout=1)
    wait("the guest has ended the late command", PATIENCE, lambda: not sandbox.commands.list())

    copier = run("cat", background=True, stdin=True, envs={"A": "a"}, cwd="/tmp", timeout=0)
    sleeper = run("sleep 999 #" + "x" * 9000, background=True, timeout=0)
    expect("the list", [(each.pid, each.args[2][:9], each.envs, each.cwd) for each in sandbox.commands.list()],
           [(copier.pid, "cat", {"A": "a"}, "/tmp"), (sleeper.pid, "sleep 999", {}, None)])
    for writing in [in_background(lambda letter=letter: copier.send_stdin(letter)) for letter in "abcdefgh"]:
        writing.result()
    copier.close_stdin()
    expect("input from several threads", "".join(sorted(copier.wait().stdout)), "abcdefgh")
    raised(e2b.InvalidArgumentException, "takes no input", sleeper.send_stdin, "x")
    expect("two kills", (sleeper.kill(), sleeper.kill()), (True, False))
    raised(e2b.CommandExitException, "137", sleeper.wait)
    raised(e2b.NotFoundException, "999999", sandbox.commands.connect, 999999)

    terminal, screen = sandbox.pty.create(e2b.PtySize(rows=24, cols=80), timeout=0), bytearray()
    sandbox.pty.resize(terminal.pid, e2b.PtySize(rows=31, cols=101))
    sandbox.pty.send_stdin(terminal.pid, b"stty size; exit\n")
    terminal.wait(on_pty=screen.extend)
    expect_in("the screen", b"31 101\r\n", screen)

    events = started(tenant.server, sandbox, "head -c 6", tag="tagged")
    expect("a quiet command", next(events), {"keepalive": {}})
    body = enveloped({"start": {"process": {"tag": "tagged"}}}, {"data": {"input": {"stdin": "b25l"}}},
                     {"keepalive": {}}, {"data": {"input": {"stdin": "dHdv"}}})
    expect("a stream of input", (list(stream(tenant.server, sandbox, "StreamInput", body)), output_of(events)),
           ([{}, {}], b"onetwo"))


def files(_, sandbox):
    files, data, home = sandbox.files, os.urandom(3 * MIB + 1), sandbox.commands.run("printf %s ~").stdout.rstrip("/")
    for content, options in ((data, {}), (io.BytesIO(data), {}), (data, {"gzip": True})):
        expect("an empty file", (files.write("f/data", "", **options).path, files.read("~/f/data")),
               (f"{home}/f/data", ""))
        files.write("f/data", content, **options)
        expect("the content", files.read("f/data", format="bytes") == data, True)
    names = ['f/a/"é" ;%41', "f/a-b"]
    files.write_files([{"path": name, "data": name} for name in names])
    expect("several files", list(map(files.read, names)), names)
    expect("a directory, twice", (files.make_dir("f/a/b/c"), files.make_dir("f/a/b/c")), (True, False))
    sandbox.commands.run("ln -s a link; ln -s none dangling", cwd="f")
    expect("the entries", [(each.name, each.type.value, each.symlink_target) for each in files.list("f", depth=2)],
           [("a", "dir", None), ('"é" ;%41', "file", None), ("b", "dir", None), ("a-b", "file", None),
            ("dangling", "file", "none"), ("data", "file", None), ("link", "dir", f"{home}/f/a")])
    moved = files.rename("f/data", "f/new/data")
    expect("a moved file", (moved.path, moved.size, moved.mode, moved.permissions, files.exists("f/data")),
           (f"{home}/f/new/data", len(data), 0o644, "-rw-r--r--", False))
    for call in (files.read, files.list, files.get_info, files.watch_dir, lambda path: files.rename(path, "x")):
        raised(e2b.FileNotFoundException, "/none", call, "/none")
    for call, path in ((files.read, "f"), (files.list, "f/a-b"), (files.make_dir, "f/a-b"),
                       (lambda path: files.write(path, "x"), "f")):
        raised(e2b.InvalidArgumentException, "directory", call, path)
    for _ in range(2):
        files.remove("f")
    expect("after the removal", files.exists("f"), False)


def watching(tenant, sandbox):
    def watches():
        return int(sandbox.commands.run("ls -l /proc/[0-9]*/fd | grep -c inotify; true", user="0").stdout)
    sandbox.files.make_dir("/tmp/w/sub")
    watcher = sandbox.files.watch_dir("/tmp/w", recursive=True)
    sandbox.files.write("/tmp/w/sub/a", "text")
    expect("the events, once", (new_events(watcher), new_events(watcher)),
           ([("create", "sub/a"), ("chmod", "sub/a"), ("write", "sub/a")], []))
    detailed = sandbox.files.watch_dir("/tmp/w/sub", include_entry=True, allow_network_mounts=True)
    sandbox.commands.run("cd /tmp/w/sub; mkdir gone; rmdir gone; echo >> a")
    expect("events with entries", [(event.name, event.entry and (event.entry.path, event.entry.size))
                                   for event in detailed.get_new_events()],
           [("gone", None), ("gone", None), ("a", ("/tmp/w/sub/a", 5))])
    detailed.stop()
    wait("that watch has ended in the guest", PATIENCE, lambda: watches() == 1)

    async def streamed():
        other, events = await e2b.AsyncSandbox.connect(sandbox.sandbox_id, **tenant.options), asyncio.Queue()
        handle = await other.files.watch_dir("/tmp/w", events.put_nowait, timeout=0)
        await other.files.remove("/tmp/w/sub")
        event = await asyncio.wait_for(events.get(), PATIENCE)
        expect("a streamed event, and the watches", (event.type.value, event.name, watches()), ("remove", "sub", 2))
        await handle.stop()
    asyncio.run(streamed())
    watcher.stop()
    wait("both watches have ended in the guest", PATIENCE, lambda: watches() == 0)


def everyday_guest_calls(case):
    tenant = harness.start(case)
    sandbox = create(tenant)
    for part in (commands, files, watching):
        part(tenant, sandbox)
    running = sandbox.commands.run("sleep 999", background=True, timeout=0)
    expect("before and after a kill", (sandbox.is_running(), sandbox.kill(), sandbox.is_running()), (True, True, False))
    raised(e2b.TimeoutException, "sandbox was killed", running.wait)


def login_shells(case):
    tenant = harness.start(case)
    sandbox = e2b.Sandbox.create(timeout=3600, envs={"PATH": "/opt/a b:/usr/bin:/bin:/opt/$z"}, **tenant.options)
    run = sandbox.commands.run
    sandbox.files.write("/etc/profile", "PATH=/profile:/usr/bin:/bin")
    expect("the sandbox's PATH", run("echo $PATH ${COCOON_LOGIN-}").stdout, "/opt/a b:/profile:/usr/bin:/bin:/opt/$z\n")
    for given, wanted in (("/opt/tool/bin:/two:/usr/bin", "/opt/tool/bin:/two:"), ("/bin:/profile", ""), ("/sbin", "")):
        expect("a command's PATH", run("echo $PATH", envs={"PATH": given}).stdout, f"{wanted}/profile:/usr/bin:/bin\n")
    terminal, screen = sandbox.pty.create(e2b.PtySize(rows=24, cols=80), timeout=0), bytearray()
    sandbox.pty.send_stdin(terminal.pid, b"echo $PATH; exit\n")
    terminal.wait(on_pty=screen.extend)
    expect_in("a terminal's PATH", b"/opt/a b:/profile:", screen)

    # The second command is left at once, before the guest has its time limit.
    script = "cat /tmp/fifo > /dev/null; echo served > /tmp/served-$$"
    run("mkfifo /tmp/fifo")
    followed, left = (run(f"({script}) & wait", background=True, timeout=3) for _ in range(2))
    left.disconnect()
    raised(e2b.TimeoutException, "timeout", followed.wait)
    wait("both shells have ended", PATIENCE, lambda: not sandbox.commands.list())
    run("echo > /tmp/fifo")
    wait("their children still serve", PATIENCE, lambda: all(
        sandbox.files.exists(f"/tmp/served-{shell.pid}") for shell in (followed, left)))


def commands_know_their_sandbox(case):
    tenant, show = harness.start(case), "echo $E2B_SANDBOX $E2B_SANDBOX_ID"
    source = create(tenant)
    source.commands.run(show)
    copy = e2b.Sandbox.create(source.create_snapshot().snapshot_id, timeout=3600, **tenant.options)
    for sandbox in (source, copy, *source.fork()):
        expect("a command", sandbox.commands.run(show).stdout, f"true {sandbox.sandbox_id}\n")
        terminal, screen = sandbox.pty.create(e2b.PtySize(rows=24, cols=80), timeout=0), bytearray()
        sandbox.pty.send_stdin(terminal.pid, f"{show}; exit\n".encode())
        terminal.wait(on_pty=screen.extend)
        expect_in("a terminal", f"true {sandbox.sandbox_id}\r\n".encode(), screen)
    expect("a command's own value", source.commands.run(show, envs={"E2B_SANDBOX_ID": "own"}).stdout, "true own\n")


def older_sdks_in_a_guest(case):
    tenant = harness.start(case)
    story = """if True:
        import e2b
        with e2b.Sandbox.create() as box:
            watcher = box.files.watch_dir("/tmp")
            box.files.write("/tmp/a", "one")
            command = box.commands.run("cat /tmp/a; head -c 3", background=True, stdin=True)
            box.commands.send_stdin(command.pid, "two")
            print(command.wait().stdout, box.files.rename("/tmp/a", "/tmp/b").size, box.files.read("/tmp/b"),
                  box.files.exists("/tmp/a"), box.files.make_dir("/tmp"), len(watcher.get_new_events()))"""
    for sdk in ("2.31", "2.45"):
        expect(sdk, subprocess.check_output([harness.python_of(sdk), "-c", story], env=tenant.environment(), text=True),
               "onetwo 3 one False False 5\n")


def large_output_is_complete(case):
    sandbox, wanted = create(harness.start(case)), numbers(6_700_000)
    output = sandbox.commands.run("seq 6700000", timeout=0).stdout
    expect("MiB of output, and that it is right", (len(output) // MIB, output == wanted), (50, True))


def output_outlasts_a_broken_session(case):
    """The command writes far more than the guest keeps while its node agent is away."""
    sandbox, agent = create(harness.start(case)), case.nodes[0].vk
    command = sandbox.commands.run("sleep 1; seq 2000000", background=True, timeout=0)
    agent.kill()
    time.sleep(3)
    agent.start()
    expect("the output", command.wait().stdout == numbers(2_000_000), True)


def another_replica_continues(case):
    tenant, replica = harness.start(case), harness.Replica(case.cluster, tls=False).start()
    sandbox = create(tenant, replica)
    other = e2b.Sandbox.connect(sandbox.sandbox_id, **tenant.options)
    watcher = sandbox.files.watch_dir("/tmp")
    command = sandbox.commands.run(f"echo one; {AWAIT_GO}; seq 1000000; exit 7", background=True, timeout=0)
    expect("the first line", next(iter(command))[0], "one\n")
    sandbox.files.make_dir("/tmp/first")
    expect("the first event", new_events(watcher), [("create", "first")])
    replica.kill()
    other.files.make_dir("/tmp/go")
    rest = raised(e2b.CommandExitException, "7", other.commands.connect(command.pid).wait)
    expect("the rest of the output", (rest.stdout == numbers(1_000_000), rest.stderr), (True, ""))
    replica.start()
    expect("the next event", new_events(watcher), [("create", "go")])

    command = sandbox.commands.run("read x; head -c 9000000 /dev/zero", background=True, stdin=True)
    command.disconnect()
    other.commands.send_stdin(command.pid, "\n")
    wait("a command without a reader has ended", PATIENCE, lambda: not other.commands.list())
    rest = other.commands.connect(command.pid).wait()
    expect("the kept output", len(rest.stdout), 2 * MIB)
    expect_in("the notice", "bytes of output were discarded", rest.stderr)


def slow_readers_hold_little(case):
    tenant, replica = harness.start(case), harness.Replica(case.cluster, tls=False).start()
    sandbox = create(tenant, replica)
    sandbox.commands.run("truncate -s 200M /tmp/large")
    before = memory_mib(replica)
    readers = [started(replica, sandbox, "head -c 64M /dev/zero; touch /tmp/done") for _ in range(4)]
    with contextlib.closing(replica.connect()) as connection:
        connection.request("GET", "/files?path=/tmp/large", headers=harness.guest_headers(sandbox))
        download = connection.getresponse()
        time.sleep(5)
        expect("a command has outrun its reader", sandbox.files.exists("/tmp/done"), False)
        expect("what arrives later", (len(output_of(readers[0])), len(download.read())), (64 * MIB, 200 * MIB))
    bomb = gzip.compress(bytes(200 * MIB))
    response = replica.request("POST", "/files?path=/dev/null",
                               {**harness.guest_headers(sandbox), **OCTETS, "Content-Encoding": "gzip"}, bomb)
    growth = memory_mib(replica, "VmHWM") - before
    print(f"     five slow readers and 200 MiB from {len(bomb)} bytes of gzip took {growth:.1f} MiB")
    expect("the upload, and that no stream was buffered", (response.status, growth < 64), (200, True))


def bad_guest_calls(case):
    tenant = harness.start(case)
    sandbox = create(tenant)
    sandbox.files.write("/tmp/kept", "kept")
    upload, service = "/files?path=/tmp/kept", "/filesystem.Filesystem/"
    part = b'--b\r\nContent-Disposition: form-data; name="file"\r\n\r\nnew'
    for path, headers, body, status in (
            (service + "Stat", {}, b"{", 400), (service + "Stat", {}, {"path": "a\0b"}, 400),
            (service + "Stat", {}, b" " * (MESSAGE_BYTES + 1), 413), (service + "Remove", {}, {}, 400),
            (service + "Stat", {"Connect-Timeout-Ms": "-1"}, {}, 400),
            (service + "Stat", {"Authorization": "Basic é"}, {}, 400),
            (service + "Stat", {"Content-Type": "application/proto"}, b"", 415),
            (service + "RemoveWatcher", {}, {"watcherId": "0" * 32 + "/\0"}, 400), ("/files/compose", {}, {}, 501),
            (service + "GetWatcherEvents", {}, {"watcherId": "0" * 32}, 404),
            ("/process.Process/SendSignal", {}, {"process": {}, "signal": 9}, 400),
            (upload, {**OCTETS, "Content-Length": str(17 << 30)}, b"", 413),
            (upload, {**OCTETS, "Content-Encoding": "gzip"}, gzip.compress(b"new")[:-1], 400),
            (upload, {**OCTETS, "Content-Encoding": "br"}, b"new", 400), ("/files", OCTETS, b"new", 400),
            (upload, {**OCTETS, "X-Metadata-A": "a"}, b"new", 400),
            (upload, {"Content-Type": "multipart/form-data; boundary=b"}, part, 400)):
        response = tenant.server.request("POST", path, {**harness.guest_headers(sandbox), **headers}, body)
        expect(f"{path} {headers}: {response.text}", response.status, status)
    command = {"process": {"cmd": "rm", "args": ["/tmp/kept"]}}
    for body in (b"", enveloped(command)[:-1], enveloped(command, command), PREFIX.pack(0, 1 << 31),
                 enveloped({"process": {"cmd": "a\0b"}}), enveloped({"process": {"cmd": "none"}})):
        expect(repr(body), [end["error"]["code"] for end in stream(tenant.server, sandbox, "Start", body)],
               ["invalid_argument"])
    expect("the file", sandbox.files.read("/tmp/kept"), "kept")
    raised(e2b.InvalidArgumentException, "directory", sandbox.files.write, "/tmp", bytes(20 * MIB))


def guest_calls_beyond_limits(case):
    sandbox = create(harness.start(case))
    watcher = sandbox.files.watch_dir("/tmp")
    sandbox.commands.run("for n in 1 2 3; do seq -f %0200.0f 20001 | xargs touch; done", cwd="/tmp", timeout=0)
    raised(e2b.InvalidArgumentException, "run a command instead", sandbox.files.list, "/tmp")
    raised(e2b.SandboxException, "some are lost", list, iter(watcher.get_new_events, []))
    sandbox.files.make_dir("/tmp/later")
    expect("after the overflow", new_events(watcher), [("create", "later")])

    # A download that fails after its start must not look complete.
    sandbox.commands.run("truncate -s 1G /large")
    with contextlib.closing(case.cluster.server.connect()) as connection:
        connection.request("GET", "/files?path=/large", headers=harness.guest_headers(sandbox))
        download = connection.getresponse()
        sandbox.commands.run("kill $(find /proc/[0-9]*/fd -lname /large | cut -d / -f 3)")
        raised(http.client.IncompleteRead, "", download.read)


def users_own_their_files(case):
    sandbox = create(harness.start(case))
    run = sandbox.commands.run
    expect("the default user", run("echo $(id -un) $USER $HOME $PWD").stdout, "user user /home/user /home/user\n")
    sandbox.files.write("/app/own", "text")
    expect("root's file", sandbox.files.write("secret", "root's", user="root").path, "/root/secret")
    expect("the owners", [(each.owner, each.group) for each in map(sandbox.files.get_info, (
        "/app", "/app/own", "/root/secret"))], [("user", "user"), ("user", "user"), ("root", "root")])
    raised(e2b.CommandExitException, "Permission denied", run, "cat /root/secret")
    sandbox.files.watch_dir("/root")
    tool = run("find /proc/[0-9]*/fd -lname '*inotify' | cut -d / -f 3", user="root").stdout.strip()
    for path in ("mem", "fd/1"):
        raised(e2b.CommandExitException, "Permission denied", run, f": > /proc/{tool}/{path}")
    expect_in("a command's capabilities", "CapPrm:\t0000000000000000", run("cat /proc/self/status").stdout)


def drain_during_a_command(case):
    tenant, chunks = harness.start(case, replicas=1), []
    sandbox = create(tenant)
    case.kubectl("scale", "cocoonpool/base", "--replicas=0")
    boot, watcher = sandbox.files.read("/proc/sys/kernel/random/boot_id"), sandbox.files.watch_dir("/tmp")
    script = "n=0; until [ -e /tmp/go ]; do seq $((n + 1)) $((n += 20000)); sleep 0.2; done; echo $n >&2; exit 42"
    running = in_background(lambda: sandbox.commands.run(script, timeout=0, on_stdout=chunks.append))
    wait("output", PATIENCE, lambda: chunks)
    quiet, heard = started(tenant.server, sandbox, AWAIT_GO), []
    listening = in_background(lambda: heard.extend(quiet))
    sandbox.files.make_dir("/tmp/before")
    case.drain(case.nodes[0])
    count = len(heard)
    wait("keepalives while the guest has no host", PATIENCE, lambda: heard[count:count + 3] == [{"keepalive": {}}] * 3)
    count = len(chunks)
    case.add_node()
    wait("output after the drain", 5 * PATIENCE, lambda: len(chunks) > count or running.done())
    sandbox.files.make_dir("/tmp/go")
    ended = raised(e2b.CommandExitException, "42", running.result)
    listening.result()
    expect("each line once, and both exit codes",
           (ended.stdout == numbers(int(ended.stderr)), ended.exit_code, heard[-2]["end"]["exitCode"]), (True, 42, 0))
    expect("the events, and the boot id", (new_events(watcher), sandbox.files.read("/proc/sys/kernel/random/boot_id")),
           ([("create", "before"), ("create", "go")], boot))
    print(f"     {int(ended.stderr)} lines, each once, and exit code {ended.exit_code}")


QUICK = [everyday_guest_calls, bad_guest_calls, login_shells]
CASES = [*QUICK, commands_know_their_sandbox, older_sdks_in_a_guest, large_output_is_complete, output_outlasts_a_broken_session,
         another_replica_continues, slow_readers_hold_little, guest_calls_beyond_limits]
REAL = [everyday_guest_calls, users_own_their_files, drain_during_a_command]
