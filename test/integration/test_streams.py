#!/usr/bin/env python3
"""The streams of exec, shell, claim, cp and port-forward, on real servers and as a user with only the role `edit`.
It runs under test/cluster/with_client.py. Words on the command line choose cases. SEED and ROUNDS vary the cuts."""
import collections
import contextlib
import fcntl
import functools
import os
import pathlib
import random
import re
import select
import signal
import socket
import struct
import subprocess
import sys
import termios
import time
from unittest import mock

from client_cases import MIB, ODD, PATIENCE, Tenant, expect, expect_in, prepare, raised, sh, start, wait
from client_tools import Proxy, in_background, read_until
from cocoon_sandbox import Error, _forward, attach

import rights
from cases import run_suite
from cluster import enter_namespace
from old_releases import OLDEST_SUPPORTED, folder_of
from tenants import TenantCluster

SEED, ROUNDS = int(os.environ.get("SEED", "1")), int(os.environ.get("ROUNDS", "2"))
EXEC = ("kubectl", "cocoon", "exec")
# It responds only after the client's half-close, and later than a client would wait without knowing of that.
REVERSER = """if True:
    import socket, time
    server = socket.create_server(("0.0.0.0", 8000))
    print("listening")
    while True:
        with server.accept()[0] as peer, peer.makefile("rb") as data:
            request = data.read(1 << 20)
            time.sleep(5 if request == b"slow" else 0)
            peer.sendall(request[::-1])"""


def in_shell(user, script, *words):
    """In the script, "$@" is the words."""
    return user.run("bash", "-o", "pipefail", "-c", script, "bash", *words)


def lost_output_is_a_failure(case):
    user = start(case)
    with user.claim() as box:
        for words, code in (([*EXEC, box.name, "seq", "3"], 125), (["kubectl", "cocoon", "shell", box.name], 125),
                            (["kubectl", "cocoon", "claim", "pool", "--", "seq", "3"], 1), (["kubectl", "cocoon", "list"], 1)):
            status, _, errors = in_shell(user, '"$@" <<< "seq 3" > /dev/full', *words)
            expect(f"{words} to a full disk: {errors}", (status, "output" in errors), (code, True))
        expect("a full standard error", in_shell(user, '"$@" 2> /dev/full', *EXEC, box.name, *sh("seq 3 >&2"))[0], 125)
        expect("a reader that leaves", in_shell(user, '"$@" | head -n 1', *EXEC, box.name, "yes"), (141, "y\n", ""))
        expect("input that cannot be read", in_shell(user, '"$@" < /', *EXEC, "-i", box.name, "cat")[0], 125)
        expect("the claims that are left", len(user.claims()), 1)


def input_and_output(case):
    user = start(case)
    with user.claim() as box:
        data = os.urandom(8 * MIB).hex()
        expect("both directions at once", user.run(*EXEC, "-i", box.name, "tr", "x", "y", stdin=data) == (0, data, ""), True)
        expect("input that is not read", in_shell(user, '"$@" < /dev/zero', *EXEC, "-i", box.name, *sh("head -c 3 | wc -c; exit 4")), (4, "3\n", ""))
        expect("a slow reader", in_shell(user, '"$@" | (sleep 4; wc -c)', *EXEC, "--request-timeout=3s", box.name, "head", "-c3M", "/dev/zero"),
               (0, f"{3 * MIB}\n", ""))
        expect("a long command line", user.run(*EXEC, box.name, "printf", "%s", data[:100_000]) == (0, data[:100_000], ""), True)
        status, _, errors = user.run(*EXEC, box.name, "true", "%" * 100_000)
        expect(f"one that is too long: {errors}", (status, "standard input" in errors), (125, True))
        blocked = user.spawn(*EXEC, box.name, "yes")
        wait("the pipe is full", PATIENCE, lambda: struct.unpack("i", fcntl.ioctl(blocked.stdout, termios.FIONREAD, bytes(4)))[0] > 30_000)
        blocked.terminate()
        expect("a signal while nothing reads the output", blocked.wait(PATIENCE), 143)
        proxy = Proxy(user, login=b"dXNlcjpwYXNz")
        user.kubectl("config", "set-cluster", user.kubectl("config", "get-clusters").split()[1], f"--proxy-url=http://user:pass@127.0.0.1:{proxy.port}")
        expect("through a proxy", user.run(*EXEC, "-i", box.name, "wc", "-c", stdin="four"), (0, "4\n", ""))


def any_variable(case):
    user, names = start(case), ["discovery.type", "1st", "-a b", "UID", "OPTIND", "$(x)"]
    with user.claim() as box:
        flags, env = [f"--env={name}={ODD}" for name in names], dict.fromkeys(names, ODD)
        for more in ([], ["-w", "/tmp"]):
            expect("the variables", user.run(*EXEC, *flags, *more, box.name, "printenv", "--", *names), (0, f"{ODD}\n" * len(names), ""))
        expect("one of the caller's", user.run("env", "a.b=own", "kubectl-cocoon", "exec", "-e", "a.b", box.name, "printenv", "a.b")[1], "own\n")
        expect("one in a shell", user.run("kubectl", "cocoon", "shell", "-ea.b=1", box.name, stdin="printenv a.b")[1], "1\n")
        box.run(["ln", "-s", "/usr/bin/printenv", "/tmp/a=b"], check=True)
        expect("a program with = in its name", user.run(*EXEC, "-ea.b=1", box.name, "/tmp/a=b", "a.b")[:2], (0, "1\n"))
        for client in (box, attach(box.name, sessions=False, **user.access)):
            expect("the client's", client.run(["/tmp/a=b", "--", *names], env=env).text, f"{ODD}\n" * len(names))


@contextlib.contextmanager
def on_terminal(user, *words):
    """Yields the process, our end, and a function that waits for a text. The terminal must be restored at the end."""
    ours, theirs = os.openpty()
    settings, seen = termios.tcgetattr(theirs), bytearray()

    def shows(text):
        while select.select([ours], [], [], 0)[0]:
            seen.extend(os.read(ours, 4096))
        expect_in("the screen", text, seen)
        return True
    termios.tcsetwinsize(ours, (31, 101))
    argv = ["env", "--default-signal", "setsid", "-c", user.cluster.build / "kubectl-cocoon", f"--kubeconfig={user.kubeconfig}", *words]
    with subprocess.Popen(argv, env=user.cluster.env, cwd=user.cluster.dir, stdin=theirs, stdout=theirs, stderr=theirs) as process:
        try:
            yield process, ours, lambda text: wait(f"{text} on the terminal", PATIENCE, lambda: shows(text))
            expect("the terminal's settings afterwards", termios.tcgetattr(theirs), settings)
        finally:
            process.kill()
            os.close(ours)
            os.close(theirs)


def terminals(case):
    user = start(case)
    script = sh("trap 'stty size' WINCH; trap 'exit 9' INT; stty size; read x; echo $x-$TERM; while :; do sleep 0.2; done")
    with user.claim() as box:
        for words in (["exec", "-it", box.name], ["claim", "-it", "pool", "--"]):
            with on_terminal(user, *words, *script) as (process, ours, shows):
                shows(b"31 101\r\n")
                os.write(ours, b"typo\x7fed\r")
                shows(b"typed-xterm\r\n")
                termios.tcsetwinsize(ours, (40, 120))
                shows(b"40 120\r\n")
                os.write(ours, b"\3")
                expect("the exit code after Ctrl-C", process.wait(PATIENCE), 9)
        for number, code in ((signal.SIGTERM, 143), (signal.SIGHUP, 129), (signal.SIGQUIT, -signal.SIGQUIT), (signal.SIGUSR1, -signal.SIGUSR1), (None, 125)):
            with on_terminal(user, "exec", "-it", box.name, *script) as (process, ours, shows):
                shows(b"31 101\r\n")
                expect("whether it is raw", termios.tcgetattr(ours)[3] & (termios.ICANON | termios.ECHO | termios.ISIG), 0)
                if number:
                    process.send_signal(number)
                else:
                    case.nodes[0].vk.kill()
                expect(f"the exit code after {number}", process.wait(PATIENCE), code)
        case.nodes[0].vk.start()


def crash_agent(case, user, box, clients):
    script = sh("echo begun; sleep 40; exit 7")
    running = {(*words, *script): code for words, code in clients}
    processes = [user.spawn(*words) for words in running]
    for process in processes:
        expect("its first line", process.stdout.readline(), "begun\n")
    case.nodes[0].vk.kill()
    errors = [process.communicate(timeout=PATIENCE)[1] for process in processes]
    expect(f"the exit codes, with {errors}", [process.returncode for process in processes], list(running.values()))
    case.nodes[0].vk.start()
    box.run(["true"], check=True)


def crash_of_the_agent(case):
    user = start(case)
    with user.claim() as box:
        plain = ["kubectl", "exec", box.pod_name, "--"]
        crash_agent(case, user, box, [([*EXEC, box.name], 125), ([*EXEC, "-i", box.name], 125), (["kubectl", "cocoon", "claim", "pool", "--"], 1),
                                      (plain, 1), (["env", "KUBECTL_REMOTE_COMMAND_WEBSOCKETS=false", *plain], 1)])


def exchange(port, data):
    with socket.create_connection(("127.0.0.1", port), 5 * PATIENCE) as connection, connection.makefile("rb") as response:
        connection.sendall(data)
        if len(data) < MIB:
            with contextlib.suppress(OSError):  # the read reports a reset
                connection.shutdown(socket.SHUT_WR)
        return response.read()


def forward(user, box):
    process = user.spawn("kubectl", "cocoon", "port-forward", box.name, ":8000")
    return process, int(re.fullmatch(r"Forwarding from 127\.0\.0\.1:(\d+) -> 8000\n", process.stdout.readline())[1])


def forward_outlives_failures(case):
    user = start(case)
    with user.claim() as box:
        process, port = forward(user, box)
        raised(ConnectionError, "", exchange, port, b"")
        expect_in("the warning", "warning: a connection to port 8000 has failed", process.stderr.readline())
        read_until(box.start(["python3", "-uc", REVERSER]), b"listening")
        data = os.urandom(MIB)
        expect("several connections", [call.result() == data[::-1] for call in [in_background(lambda: exchange(port, data)) for _ in range(8)]], [True] * 8)
        expect("a late response to a half-close", exchange(port, b"slow"), b"wols")
        with box.forward(8000) as own:
            expect("the same with the client", exchange(own, b"slow"), b"wols")
            with mock.patch.object(_forward, "LINGER_SECONDS", 1):
                raised(ConnectionError, "", exchange, own, b"slow")
        for who, words, text in ((user, [f"{port}:8000"], "already in use"), (user, ["8000", "--address=host"], "--address"),
                                 (Tenant(case, "view"), ["8000"], "role `edit`")):
            status, _, errors = who.run("kubectl", "cocoon", "port-forward", box.name, *words)
            expect(f"{words}: {errors}", (status, text in errors), (1, True))
        box.pause()
        raised(ConnectionError, "", exchange, port, b"")
        expect_in("the warning", "kubectl cocoon wake", process.stderr.readline())
        box.resume()
        read_until(box.start(["python3", "-uc", REVERSER]), b"listening")
        expect("a connection after the resume", exchange(port, b"ab"), b"ba")
    case.await_deleted(box.set_name)
    raised(ConnectionError, "", exchange, port, b"")
    expect_in("its end", "does not exist", process.communicate(timeout=PATIENCE)[1])
    expect("its exit code", process.returncode, 1)


def forward_wakes_an_idle_guest(case):
    """The threshold is above the traffic with which the test watches the guest."""
    user = start(case, template={"hibernatePolicy": "release", "idle": {"suspendAfter": "10s", "networkThreshold": "1Mi"}})
    with user.claim() as box:
        process, port = forward(user, box)
        case.await_phase("Suspended", box.set_name)
        raised(ConnectionError, "", exchange, port, b"")  # a simulated guest keeps no process
        process.terminate()
        expect_in("the guest's response", "refused", process.communicate(timeout=PATIENCE)[1])
        expect("the exit code", process.returncode, 143)


def logs_refuse_what_they_cannot_do(case):
    user = start(case, template={"agent": {"command": sh("seq 3; sleep 999")}})
    with user.claim() as box:
        wait("the log", PATIENCE, lambda: user.run("kubectl", "cocoon", "logs", box.name, "--tail=2") == (0, "2\n3\n", ""))
        for flag, code in (("--since=1s", 1), ("--timestamps", 2), ("--previous", 2)):
            for words, wanted in ((["cocoon", "logs", box.name], code), (["logs", box.pod_name], 1)):
                status, out, errors = user.run("kubectl", *words, flag)
                expect(f"{words} {flag}: {errors}", (status, out, flag.partition("=")[0] in errors), (wanted, "", True))


def on_a_released_node(case):
    user, agent = start(case), case.nodes[0].vk
    agent.stop()
    agent.argv = [str(folder_of(OLDEST_SUPPORTED) / "vk-cocoon")]
    agent.start()
    with user.claim() as box:
        for code in (0, 3):
            expect("input", user.run(*EXEC, "-i", box.name, *sh(f"wc -c; exit {code}"), stdin="x" * MIB), (code, f"{MIB}\n", ""))
        read_until(box.start(["python3", "-uc", REVERSER]), b"listening")
        data = os.urandom(MIB)
        expect("a forwarded connection", exchange(forward(user, box)[1], data) == data[::-1], True)
        crash_agent(case, user, box, [([*EXEC, box.name], 125), ([*EXEC, "-i", box.name], 125)])


def restart_api_server(cluster):
    pid_file = cluster.dir / "kube/kube-apiserver.pid"
    pid = int(pid_file.read_text())
    command = pathlib.Path(f"/proc/{pid}/cmdline").read_text().split("\0")[:-1]
    expect("refused requests", cluster.unexpected_refusals(), [])
    os.kill(pid, signal.SIGKILL)

    def is_closed():
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", cluster.api.port)) != 0
    wait("the API server has ended", PATIENCE, is_closed)
    with open(cluster.dir / "kube/kube-apiserver.log", "ab") as log:
        pid_file.write_text(f"{subprocess.Popen(command, stdout=log, stderr=log, stdin=subprocess.DEVNULL, start_new_session=True).pid}\n")
    wait("the API server", 5 * PATIENCE, lambda: cluster.api.call("GET", "/readyz")[0] == 200)
    # Until it is ready, it has not read the roles, and refuses every request.
    cluster.expected_refusals += [f"^{re.escape(request)}$" for request in rights.refusals(cluster.dir)]


class Calls:
    """Each call returns whether it has succeeded, and a function that says whether its result is right."""

    def __init__(self, user, box, proxy):
        self.user, self.box, self.server = user, box, f"--server=https://127.0.0.1:{proxy.port}"
        self.clients = [attach(box.name, sessions=sessions, **proxy.access) for sessions in (True, False)]
        self.folder = user.cluster.dir / "cuts"
        self.files = {f"{number}": os.urandom(100_000).hex() for number in range(20)}
        (self.folder / "tree").mkdir(parents=True)
        for name, text in self.files.items():
            (self.folder / "tree" / name).write_text(text)
        box.upload(self.folder / "tree", "/tree")
        self.text = "".join(self.files.values())

    def plugin(self, *words, stdin=""):
        return self.user.run("kubectl-cocoon", self.server, *words, stdin=stdin)

    def is_here(self, name):
        return lambda: {path.name: path.read_text() for path in (self.folder / name).iterdir()} == self.files

    def is_there(self, name):
        return lambda: self.box.run(["diff", "-r", "/tree", f"/{name}"]).exit_code == 0

    def plugin_output(self, _name):
        status, out, _ = self.plugin("exec", self.box.name, *sh("for n in $(seq 0 19); do cat /tree/$n; sleep 0.02; done"))
        return status == 0, lambda: out == self.text

    def plugin_input(self, name):
        status = self.plugin("exec", "-i", self.box.name, *sh(f"sleep 0.2; cat > /{name}"), stdin=self.text)[0]
        return status == 0, lambda: self.box.read(f"/{name}").decode() == self.text

    def plugin_upload(self, name):
        return self.plugin("cp", self.folder / "tree", f"{self.box.name}:/{name}")[0] == 0, self.is_there(name)

    def plugin_download(self, name):
        return self.plugin("cp", f"{self.box.name}:/tree", self.folder / name)[0] == 0, self.is_here(name)

    def client_command(self, _name, client=0):
        result = self.clients[client].run(sh("sleep 0.2; cat"), stdin=self.text)
        return result.exit_code == 0, lambda: result.text == self.text

    def client_command_without_session(self, name):
        return self.client_command(name, 1)

    def client_upload(self, name):
        self.clients[0].upload(self.folder / "tree", f"/{name}")
        return True, self.is_there(name)

    def client_download(self, name):
        self.clients[0].download("/tree", self.folder / name)
        return True, self.is_here(name)

    def all(self):
        return [getattr(self, name) for name in vars(Calls) if name.startswith(("plugin_", "client_"))]


def cuts_give_no_false_success(case):
    """Each round runs all calls, staggered at random, and cuts at a random moment of the time that they take."""
    user, dice, counts = start(case), random.Random(SEED), collections.Counter()
    proxy, agent = Proxy(user), case.nodes[0].vk
    proxy.handle_error = lambda *_: None  # it is refused while the API server is down

    def cut_agent():
        agent.kill()
        agent.start()

    def cut_connections():
        for pair in proxy.open.copy():
            with contextlib.suppress(OSError):
                pair[0].shutdown(socket.SHUT_RDWR)

    def cut_api_server():
        restart_api_server(case.cluster)

    def attempt(call, name, delay):
        time.sleep(delay)
        try:
            return call(name)
        except Error:
            return False, None

    def run_round(label, number, seconds, cut):
        began = time.monotonic()
        running = {call.__name__: in_background(functools.partial(attempt, call, f"{label}-{number}-{call.__name__}", dice.random() * seconds / 2))
                   for call in calls.all()}
        time.sleep(dice.random() * seconds)
        cut()
        results = {name: future.result() for name, future in running.items()}
        took = time.monotonic() - began
        box.run(["true"], check=True)
        expect(f"the calls with a false success, for seed {SEED} and {label} {number}",
               [name for name, (succeeded, is_right) in results.items() if succeeded and not is_right()], [])
        counts.update((label, "right" if succeeded else "failed") for succeeded, _ in results.values())
        return took
    with user.claim() as box:
        calls = Calls(user, box, proxy)
        seconds = run_round("no_cut", 0, 0, lambda: None)
        expect("failures without a cut", counts["no_cut", "failed"], 0)
        for cut in (cut_connections, cut_agent, cut_api_server):
            for number in range(ROUNDS):
                run_round(cut.__name__, number, seconds, cut)
    print(f"     seed {SEED}: no false success in", ", ".join(f"{count} {outcome} ({label})" for (label, outcome), count in sorted(counts.items())), flush=True)


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([lost_output_is_a_failure, input_and_output, any_variable, terminals, crash_of_the_agent, forward_outlives_failures,
                        forward_wakes_an_idle_guest, logs_refuse_what_they_cannot_do, on_a_released_node],
                       [cuts_give_no_false_success], prepare, TenantCluster))
