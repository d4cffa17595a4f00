"""E2B's SDKs for Python and TypeScript, through the build's server without TLS, on the image of its template `base`."""
import contextlib
import functools
import os
import pathlib
import secrets
import subprocess
from collections.abc import Callable, Iterator
from typing import Any

import harness
import interpreter
from cluster import REPO
from oci_layout import push

from .data import MIB
from .host import Host
from .lifecycle import delete_snapshots

TIMES = 15
# Evaluates each line of its input, and prints a line when that is done. Both SDKs can then be timed alike.
TYPESCRIPT = """
import { createInterface } from "node:readline";
import { Sandbox } from "e2b";
let sandbox, data, copy;
for await (const line of createInterface(process.stdin)) console.log(Boolean(await eval(`(async () => ${line})()`) ?? true));
"""
Evaluate = Callable[[str], bool]


@functools.cache
def node_modules() -> pathlib.Path:
    """The first call may download."""
    return pathlib.Path(subprocess.check_output([REPO / "hack/node-e2b"], text=True).strip())


@contextlib.contextmanager
def typescript(variables: dict[str, str]) -> Iterator[Evaluate]:
    with subprocess.Popen(["node", "--input-type=module", "-e", TYPESCRIPT], cwd=node_modules(), env=os.environ | variables,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as node:
        def evaluate(line: str) -> bool:
            assert node.stdin and node.stdout
            print(line, file=node.stdin, flush=True)
            return node.stdout.readline() == "true\n"
        evaluate("0")
        yield evaluate


@contextlib.contextmanager
def python(variables: dict[str, str]) -> Iterator[Evaluate]:
    os.environ.update(variables)
    names: dict[str, Any] = dict(vars(__import__("e2b")))
    yield lambda line: eval(line, names) is not False


def both(python_line: str, typescript_line: str) -> dict[str, str]:
    return {"Python": python_line, "TypeScript": typescript_line}


SHORT_CALLS = {
    "commands.run": both('sandbox.commands.run("echo hello").stdout == "hello\\n"',
                         '(await sandbox.commands.run("echo hello")).stdout == "hello\\n"'),
    "commands.list": both("sandbox.commands.list()", "sandbox.commands.list()"),
    "a command in the background, and kill": both('sandbox.commands.run("cat", background=True, stdin=True).kill()',
                                                  '(await sandbox.commands.run("cat", {background: true, stdin: true})).kill()'),
    "files.write of 1 KiB": both('sandbox.files.write("a", "x" * 1024)', 'sandbox.files.write("a", "x".repeat(1024))'),
    "files.read of 1 KiB": both('len(sandbox.files.read("a")) == 1024', '(await sandbox.files.read("a")).length == 1024'),
    "files.get_info": both('sandbox.files.get_info("a")', 'sandbox.files.getInfo("a")'),
    "files.list": both('sandbox.files.list(".")', 'sandbox.files.list(".")'),
    "files.make_dir, rename and remove": both(
        '(sandbox.files.make_dir("b"), sandbox.files.rename("b", "c"), sandbox.files.remove("c"))',
        '[await sandbox.files.makeDir("b"), await sandbox.files.rename("b", "c"), await sandbox.files.remove("c")]'),
    "files.watch_dir, to its first event": both(
        '(watcher := sandbox.files.watch_dir("."), sandbox.files.write("a", "x"), any(iter(watcher.get_new_events, None)), watcher.stop())',
        '{ const {promise, resolve} = Promise.withResolvers(), watcher = await sandbox.files.watchDir(".", resolve);'
        ' await sandbox.files.write("a", "x"); await promise; await watcher.stop() }'),
    "get_info": both("sandbox.get_info()", "sandbox.getInfo()"),
    "set_timeout": both("sandbox.set_timeout(3000)", "sandbox.setTimeout(3000_000)"),
    "Sandbox.list": both("len(Sandbox.list().next_items()) == 1", "(await Sandbox.list().nextItems()).length == 1"),
}
CREATE = both('(sandbox := Sandbox.create(timeout=3600)).commands.run("true")',
              '(sandbox = await Sandbox.create({timeoutMs: 3600_000})).commands.run("true")')
LONG_CALLS = {
    "pty.create, resize and send_stdin, to its exit": both(
        '(terminal := sandbox.pty.create(PtySize(24, 80)), sandbox.pty.resize(terminal.pid, PtySize(30, 100)),'
        ' sandbox.pty.send_stdin(terminal.pid, b"exit\\n"), terminal.wait())',
        '{ const terminal = await sandbox.pty.create({rows: 24, cols: 80, onData() {}});'
        ' await sandbox.pty.resize(terminal.pid, {rows: 30, cols: 100});'
        ' await sandbox.pty.sendInput(terminal.pid, Buffer.from("exit\\n")); await terminal.wait() }'),
    "pause": both("sandbox.pause()", "sandbox.pause()"),
    "connect, to the first output": both('sandbox.connect().commands.run("true")', '(await sandbox.connect()).commands.run("true")'),
    "create_snapshot": both("sandbox.create_snapshot()", "sandbox.createSnapshot()"),
}


def time_sdk(host: Host, sdk: str, evaluate: Evaluate, image: str) -> None:
    def time(name: str, lines: dict[str, str], repeat: int = 1, **options: Any) -> None:
        host.time(f"E2B, {sdk}: {name}", lambda: evaluate(lines[sdk]), repeat, gives=True, **options)

    with host.pool("base", image):
        time("create, to the first output", CREATE)
    host.await_vms(1)
    for name, lines in SHORT_CALLS.items():
        time(name, lines, TIMES)
    for name, lines in LONG_CALLS.items():
        time(name, lines)
    time("fork, to the first output", both('(copy := sandbox.fork()[0]).commands.run("true")',
                                           '(copy = (await sandbox.fork())[0]).commands.run("true")'))
    evaluate("copy.kill()")
    host.await_vms(1)
    box, = host.client.sandboxes()
    # These have floors. They follow the fork, which would otherwise have more to save than in the release.
    for mib in (10, 100) if host.has_floors else ():
        evaluate(both(f"(data := bytes(range(256)) * {mib * MIB // 256})", f"(data = new Uint8Array({mib * MIB}).fill(7).buffer)")[sdk])
        time(f"files.write of {mib} MiB", both('sandbox.files.write("/tmp/bulk", data)', 'sandbox.files.write("/tmp/bulk", data)'),
             floor=f"floor: the client's write of {mib} MiB on E2B's image", tls_mib=mib)
        time(f"files.read of {mib} MiB", both('len(sandbox.files.read("/tmp/bulk", format="bytes")) == len(data)',
                                              '(await sandbox.files.read("/tmp/bulk", {format: "bytes"})).length == data.byteLength'),
             floor=host.time.floor(f"the client's read of {mib} MiB on E2B's image", lambda: box.read("/tmp/bulk")), tls_mib=mib)
        box.remove("/tmp/bulk")
        host.time.floor(f"the client's write of {mib} MiB on E2B's image", functools.partial(box.write, "/tmp/bulk", bytes(mib * MIB)))
        box.remove("/tmp/bulk")
    time("update_network", both('sandbox.update_network({"deny_out": ["0.0.0.0/0"], "allow_out": ["example.com"]})',
                                'sandbox.updateNetwork({denyOut: ["0.0.0.0/0"], allowOut: ["example.com"]})'))
    time("kill", both("sandbox.kill()", "sandbox.kill()"))


@contextlib.contextmanager
def serving(host: Host, user: str) -> Iterator[dict[str, str]]:
    """Runs the server, and yields the SDKs' variables with a new key."""
    cluster, program = host.cluster, ["env", f"PYTHONPATH={host.cluster.source}/python", *harness.PROGRAM]
    cluster.replicas = []
    (cluster.dir / "e2b.secret").write_text(secrets.token_hex(32))
    server = harness.Replica(cluster, tls=False, kubeconfig=cluster.kubeconfig, program=program).start()
    key = host.program("env", f"KUBECONFIG={cluster.kubeconfig}", f"E2B_API_URL={server.url}", *program,
                       "create-key", f"{user}-{host.round}", "-n", "default").decode().strip()
    yield {"E2B_API_KEY": key, **server.variables}
    server.stop()


def e2b(host: Host) -> None:
    image = push(harness.base_layout(), f"{host.cluster.oci_registry}/base:latest")
    with serving(host, "key") as variables:
        for name, sdk in host.parts(("Python", python), ("TypeScript", typescript)):
            with sdk(variables) as evaluate:
                time_sdk(host, name, evaluate, image)
            host.await_vms(0)
    delete_snapshots(host)


def cells(host: Host) -> None:
    if not host.has_floors:  # each call has a floor
        return
    time, image = host.time, push(interpreter.layout(), f"{host.cluster.oci_registry}/code-interpreter:latest")
    with serving(host, "cells") as variables:
        os.environ.update(variables)
        with host.pool(interpreter.POOL.name, image, **interpreter.POOL.agent):
            sandbox = __import__("e2b_code_interpreter").Sandbox.create(timeout=3600)
        with sandbox:
            host.await_vms(1)
            box, = host.client.sandboxes()
            for name, run, run_code in (("client", box.shell, box.run_code), ("E2B, Python", sandbox.commands.run, sandbox.run_code)):
                command = time.floor(f"a command on the image for cells ({name})", functools.partial(run, "true"), TIMES)
                time(f"{name}: run_code", functools.partial(text_of, run_code, "6 * 7"), TIMES, gives="42", floor=command)


def text_of(run_code: Callable[[str], Any], code: str) -> Any:
    return run_code(code).text
