"""What the Python client and kubectl get from cocoon-guest, on process guests. test_client.py runs this, with client_cases.py."""
import asyncio
import base64
import contextlib
import datetime
import errno
import io
import os
import pickle
import re
import shutil
import socket
import sys

import client_cases
import client_effects
import client_exports
import client_hostile
import client_mistakes
import client_reboots
import client_transfers
import client_watches
from client_cases import MIB, ODD, PATIENCE, Tenant, expect, expect_in, prepare, processes, raised, sh, start, wait
from client_cases import without_notices
from client_tools import Proxy, check_kubectl_terminal, make_tree, read_until, tree_of
from cocoon_sandbox import (ApiError, CommandError, CommandLost, ConditionError, Error, FileError, OutputTooLarge, Result, Timeout,
                            Unsupported, aio, attach, create, sandboxes)

from cases import run_suite
from cluster import IMAGE, enter_namespace
from tenants import TenantCluster, User


def long_arguments(_, box):
    words = ["語" * 30000] * 12
    expect("arguments of 1 MiB", box.run(["printf", "%s", *words]).text == "".join(words), True)
    for words, code, cause in ((["true", "x" * MIB], 126, errno.E2BIG), (["/dev/null"], 126, errno.EACCES), (["none"], 127, errno.ENOENT)):
        expect("a program that cannot start", ((result := box.run(words)).exit_code, result.errno), (code, cause))
    raised(ValueError, "use stdin", box.run, ["true", "x" * 8 * MIB])
    expect_in("an unknown user", b"stranger", box.run(["true"], user="stranger").stderr)


def servers_in_the_background(user, box):
    script = "(until [ -e /go ]; do sleep 0.1; done; head -c 9000000 /dev/zero && touch /logged) & echo started"
    expect("the shell's result", box.shell(script, timeout=PATIENCE), Result(0, b"started\n", b""))
    box.write("/go", "")
    wait("the server has logged", PATIENCE, lambda: box.stat("/logged"), 0.2)
    server = box.start(["python3", "-uc", """if True:
        import socket
        server = socket.create_server(("127.0.0.1", 8000))
        print("listening")
        while True:
            with server.accept()[0] as peer, peer.makefile("rb") as data:
                peer.sendall(data.read(1 << 20)[::-1])"""])
    read_until(server, b"listening")

    def exchange(port, data):
        with socket.create_connection(("127.0.0.1", port), PATIENCE) as connection, connection.makefile("rb") as response:
            connection.sendall(data)
            if len(data) < MIB:
                connection.shutdown(socket.SHUT_WR)
            expect("the response from the guest's loopback", response.read() == data[::-1], True)
    with box.forward(8000) as port:
        exchange(port, os.urandom(MIB))
    exchange(int(re.search(r":(\d+) ->", user.spawn("kubectl", "port-forward", box.pod_name, ":8000").stdout.readline())[1]), b"half")
    server.kill()


def background_processes(user, box):
    process = box.start(sh("read x; echo got $x $A; wc -c >&2; exit 5"), env={"A": "a"})
    expect("before its input", (process.poll(), process.read(wait=False).stdout), (None, b""))
    process.write("one\n")
    expect("its first output", read_until(process, b"\n"), b"got one a\n")
    raised(Timeout, "wait for", process.wait, timeout=0.1)
    found = attach(box.name, **user.access).process(process.id)
    found.write(bytes(5 * MIB))
    found.close_stdin()
    expect("the results for both readers", (found.wait(), process.wait()), (Result(5, b"got one a\n", b"5242880\n"), Result(5, b"", b"5242880\n")))
    raised(Error, "has ended", process.write, "late")
    expect("the list", [(item.pid, item.exit_code) for item in box.processes()][-1], (process.pid, 5))

    unread = box.start(["seq", "999999"])
    wait("a process that is not read ends", PATIENCE, lambda: unread.poll() == 0, 0.2)
    output = unread.read()
    expect("its newest output", (output.exit_code, output.truncated, len(output.stdout), output.stdout[-7:]), (0, True, 2 * MIB, b"999999\n"))
    sleeper = box.start(["sleep", "999"])
    sleeper.signal()
    expect("exit codes", (sleeper.wait().exit_code, box.start(["sleep", "999"], lifetime=0.1).wait().exit_code), (143, 137))
    expect("a missing program", raised(CommandError, "not found", box.start, ["none"]).exit_code, 127)
    raised(CommandLost, "does not know", box.process, "0" * 32)


def terminals(user, box):
    shell = box.terminal(30, 100)
    shell.write("stty size\n")
    read_until(shell, b"30 100\r\n")
    shell.resize(31, 99)
    shell.write("sh -c 'stty size; exec sleep 999'\n")
    read_until(shell, b"31 99\r\n")
    wait("its command", PATIENCE, lambda: processes(box, "sleep"))
    shell.write("\3")
    wait("Ctrl-C has ended it", PATIENCE, lambda: not processes(box, "sleep"))
    shell.write("exit $?\n")
    expect("the exit code", shell.wait(timeout=PATIENCE).exit_code, 130)
    check_kubectl_terminal(user, box.pod_name)


def file_errors_and_links(_, box):
    box.shell("mkdir /f; cd /f; echo old > file; ln -s file link; ln -s /f /to-f; touch closed; chmod 0 closed", check=True)
    for kind, call, path in ((FileNotFoundError, box.read, "/none"), (IsADirectoryError, box.read, "/f"), (PermissionError, box.read, "/f/closed"),
                             (NotADirectoryError, box.list, "/f/file"), (FileNotFoundError, box.stat, "/none"),
                             (FileNotFoundError, box.remove, "/none"), (IsADirectoryError, lambda path: box.write(path, "", in_place=True), "/f")):
        error = pickle.loads(pickle.dumps(raised(kind, path, call, path)))
        expect("the error", (isinstance(error, kind), isinstance(error, CommandError), error.filename), (True, True, path))
    box.write("/f/link", "new", in_place=True)
    expect("a write through the link", (box.read("/f/file"), box.stat("/f/link").size), (b"new", 3))
    expect("the entries", [(item.name, item.is_file, item.target) for item in box.list("/f")],
           [("closed", True, ""), ("file", True, ""), ("link", False, "file")])
    box.write("/f/link", "own")
    expect("a write over the link", (box.read("/f/file"), box.stat("/f/link", follow_symlinks=False).is_file), (b"new", True))

    class Shrinks(io.BytesIO):
        def read(self, count):
            return super().read(count) if self.tell() < 3 * MIB else b""
    raised(Error, "early", box.write, "/f/file", Shrinks(bytes(4 * MIB)))
    box.remove("/to-f/", recursive=True)
    expect("after a failed write and the removal of a link", (box.read("/f/file"), len(box.list("/f"))), (b"new", 3))
    expect("a full directory", raised(FileError, "/f", box.remove, "/f").errno, errno.ENOTEMPTY)
    raised(ValueError, "must end with", box.remove, "/f/..", recursive=True)
    box.mkdir("/f/a/b")
    box.remove("/f", recursive=True)
    raised(FileNotFoundError, "/f", box.stat, "/f")


def directories(user, box):
    source, copy = make_tree(user.cluster.dir / "source"), user.cluster.dir / "copy"
    (source / "empty/link").symlink_to("../" + "d" * 120)
    (source / "none").chmod(0o755)
    for _ in range(2):
        box.upload(source, f"/up/{ODD}")
        box.shell("ln -sfT /etc out; mkfifo pipe; chmod u+s none", cwd=f"/up/{ODD}")
        box.download(f"/up/{ODD}", copy)
        expect("the copy", tree_of(copy), tree_of(source))
    expect("the mode", (copy / "none").stat().st_mode & 0o7700, 0o700)
    box.upload(source / "large", "/one")
    box.download("/one", copy / "one")
    expect("one file", (copy / "one").read_bytes() == (source / "large").read_bytes(), True)
    raised(OutputTooLarge, "limit", box.download, "/up", copy, limit=MIB)
    raised(FileNotFoundError, "/none", box.download, "/none", copy)


def coroutines(user, box):
    async def use(sessions):
        other, started = await aio.attach(box.name, sessions=sessions, **user.access), asyncio.Event()
        count = 40 if sessions else 2
        # Each waits for all the others, so they must run at once.
        script = f"mkdir -p /{count}/$N; until set -- /{count}/*; [ $# = {count} ]; do sleep 0.5; done; echo $N"
        results = await asyncio.gather(*(other.shell(script, env={"N": str(number)}, timeout=5 * PATIENCE) for number in range(count)))
        expect("results", [int(result.text) for result in results], list(range(count)))

        async def note(data):
            await other.write("/noted", data)
            started.set()
        task = asyncio.create_task(other.shell("echo x; sleep 999", on_stdout=note))
        await asyncio.wait_for(started.wait(), PATIENCE)
        task.cancel()
        await asyncio.wait([task])
        expect("a cancelled command", (task.cancelled(), processes(box, "sleep"), await other.read("/noted")), (True, 0, b"x\n"))
    for sessions in (True, False):
        asyncio.run(use(sessions))
    raised(Unsupported, "sessions=False", attach(box.name, sessions=False, **user.access).run, ["true"], user="nobody")


def rights(user, box):
    expect("a viewer", raised(ApiError, "pods/exec", attach(box.name, **Tenant(user.case, "view").access).read, "/go").status, 403)
    stranger = User(user.cluster, "default", "stranger")
    for words in (["exec", "-i", box.pod_name, "--", *sh(":"), "cocoon-guest-session"], ["port-forward", box.pod_name, ":8000"]):
        expect_in("another namespace's user", "Forbidden", user.run("kubectl", f"--kubeconfig={stranger.kubeconfig}", "-n", box.namespace, *words)[2])
    expect("the service's directory", box.stat("/run/cocoon-service").mode & 0o777, 0o700)
    expect("a command's descriptors", box.run(["ls", "/proc/self/fd"]).text.split(), ["0", "1", "2", "3"])


def token_file_and_proxy(user, box):
    """The server has a name that only the proxy knows. Each token is revoked before the next call."""
    proxy = Proxy(user, base64.b64encode(b"name:p@ss"))
    token, kubeconfig = user.cluster.dir / "token", user.cluster.dir / "rotating.kubeconfig"
    text = re.sub(r"token: .*", f"tokenFile: {token}", user.kubeconfig.read_text())
    kubeconfig.write_text(re.sub(r"( +)server: .*", r"\1server: https://api.invalid\n\1tls-server-name: 127.0.0.1", text))
    for number, python in enumerate((sys.executable, os.environ["OTHER_PYTHON"])):
        accounts = [User(user.cluster, user.namespace, f"rotating-{number}-{step}") for step in range(3)]
        token.write_text(accounts[0].api.token + "\n")
        client = user.spawn("env", f"KUBECONFIG={kubeconfig}", f"HTTPS_PROXY=http://name:p%40ss@127.0.0.1:{proxy.port}", python, "-uc",
                            f"import cocoon_sandbox as c; box = c.attach('{box.name}'); input('1\\n'); input(box.run(['echo', '2']).text);"
                            "print(len(c.sandboxes()))")
        for step in (1, 2):
            expect("its output", client.stdout.readline() or client.stderr.read(), f"{step}\n")
            user.case.api.must("DELETE", f"{user.case.core}/serviceaccounts/rotating-{number}-{step - 1}")
            wait("the token is refused", PATIENCE, lambda old=accounts[step - 1]: old.api.call("GET", user.case.sets)[0] == 401, 0.5)
            token.write_text(accounts[step].api.token + "\n")
            print(file=client.stdin, flush=True)
        out, errors = client.communicate(timeout=PATIENCE)
        expect("its end", (out, without_notices(errors)), ("1\n", ""))


def sessions(case):
    user = start(case, node={"COCOON_SIM_AGENT": "strict"})
    with user.claim() as box:
        for part in (long_arguments, servers_in_the_background, background_processes, terminals, file_errors_and_links, directories,
                     coroutines, rights, client_mistakes.home_directories, client_mistakes.tilde_from_a_guest,
                     client_mistakes.values, client_mistakes.refused_fields, client_mistakes.names_with_a_dollar,
                     *client_watches.PARTS, *client_transfers.PARTS):
            part(user, box)
        expect("a signal, for the agent and the client",
               (user.run("kubectl", "exec", box.pod_name, "--", *sh("kill $$"))[0], box.shell("kill $$").exit_code), (255, 143))
    expect("after the delete", raised(ApiError, "deleted", wait_for_error, box).status, 404)


def replaced_program(case):
    """An administrator copies another cocoon-guest over the one that the running node agent has read."""
    user, node = start(case), case.nodes[0]
    directory = node.dir / "bin"
    directory.mkdir()
    for name in ("vk-cocoon", "cocoon-guest"):
        shutil.copy(case.cluster.build / name, directory)
    node.vk.stop()
    node.vk.argv[0] = str(directory / "vk-cocoon")
    node.vk.start()
    with user.claim(sessions=False) as box:
        wait("the node serves commands", PATIENCE, lambda: user.run("kubectl", "exec", box.pod_name, "--", "true")[0] == 0, 0.2)
        (directory / "cocoon-guest").write_bytes(b"shorter")
        expect("a command without the program", attach(box.name, **user.access).run(["echo", "x"], timeout=PATIENCE).text, "x\n")
        expect_in("the node's log", "restart vk-cocoon", node.vk.log.read_text())


def wait_for_error(box):
    while True:
        box.run(["sleep", "1"], timeout=PATIENCE)


def credentials(case):
    user = start(case)
    with user.claim() as box:
        token_file_and_proxy(user, box)


def forks_and_images(case):
    user, hour = start(case, claimLabels=["tier"], maxClaimDuration="2h"), datetime.timedelta(hours=1)
    now = datetime.datetime.now(datetime.timezone.utc).replace(microsecond=0)
    with contextlib.ExitStack() as stack:
        box = stack.enter_context(user.claim(secrets=["keys"], env={"B": "own"}, pod_labels={"tier": "one"}))
        expect("deadlines", (box.extend(9 * hour) < now + 3 * hour, box.extend(now + hour)), (True, now + hour))
        box.write("/file", "before ")
        fork = stack.enter_context(box.fork())
        box.write("/file", "after ")
        expect("the fork", (fork.shell("cat /file; echo $A $B").text, case.pods()[fork.pod_name]["metadata"]["labels"]["tier"]),
               ("before secret own\n", "one"))
        expect("its end", case.cocoonset(fork.name)["spec"]["lifecycle"], {"shutdownTime": f"{now + hour:%FT%TZ}", "shutdownPolicy": "Delete"})
        wait("its snapshot is deleted", PATIENCE, lambda: not case.api.must("GET", case.snapshots)["items"])
        fork.pause()
        attach(fork.name, **user.access).resume()
        expect("after its own pause", fork.read("/file"), b"before ")
        options = {"spec": {"nodePool": case.pool}, **user.access}
        alone = stack.enter_context(create(IMAGE, cpu=1, memory="1Gi", secrets=["keys"], **options))
        expect("a sandbox of an image", alone.shell("echo $A").text, "secret\n")
        expect("its policy", case.cocoonset(alone.name)["spec"]["snapshotPolicy"], "until-deleted")
        expect("it denies ingress", case.cocoonset(alone.name)["spec"].get("denyIngress"), True)
        with create(IMAGE, **{**options, "spec": {**options["spec"], "service": {"ports": [{"port": 80}]}}}) as served:
            spec = case.cocoonset(served.name)["spec"]
            expect("one with a Service admits only its ports", (spec.get("denyIngress"), spec["service"].get("exclusive")), (None, True))
        raised(ConditionError, "SourceNotFound", create, IMAGE, secrets=["absent"], **options)
        raised(ConditionError, "GuestFailed", create, "https://refused.invalid/image", **options)
        expect("the list", {item.name for item in sandboxes(**user.access)}, {box.name, fork.name, alone.name})
        expect("a set that is no sandbox", raised(ApiError, "not found", attach, box.set_name, **user.access).status, 404)
        alone.extend(1)
        case.await_deleted(alone.name)
    expect("the list at the end", sandboxes(**user.access), [])


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([*client_cases.CASES, *client_hostile.CASES, *client_mistakes.CASES, *client_reboots.CASES,
                        *client_effects.CASES, *client_exports.CASES, sessions, replaced_program, credentials, forks_and_images],
                       [*client_reboots.ALONE, *client_effects.ALONE], prepare=prepare,
                       cluster_class=TenantCluster))
