"""Shared by the tests of the Python client: a proxy that can lose data, calls in the background, and kubectl on a terminal."""
import contextlib
import fcntl
import logging.handlers
import os
import random
import select
import signal
import socket
import socketserver
import struct
import subprocess
import termios
import threading
from urllib.parse import urlsplit

import kubernetes
from client_cases import PATIENCE, REPO, expect, expect_in, wait
from cocoon_sandbox._deadline import in_background


class Proxy(socketserver.ThreadingTCPServer):
    """Leads to the user's API server. With `login`, it first expects an HTTP CONNECT that has this header."""
    daemon_threads = True

    def __init__(self, user, login=b""):
        super().__init__(("127.0.0.1", 0), None)
        settings = kubernetes.client.Configuration()
        kubernetes.config.load_kube_config(str(user.kubeconfig), client_configuration=settings)
        self.upstream, self.port, self.login = urlsplit(settings.host).port, self.server_address[1], login
        self.cut_rate, self.cuts, self.open = 0.0, 0, set()
        self.muted, self.dropped = set(), 0  # what these sockets send is dropped
        settings.host = f"https://127.0.0.1:{self.port}"
        self.access = {"api_client": kubernetes.client.ApiClient(settings), "namespace": user.namespace}
        self.is_admitting = threading.Event()
        self.is_admitting.set()
        threading.Thread(target=self.serve_forever, daemon=True).start()
        user.case.stack.callback(self.shutdown)

    def lose(self, responses):
        """Open connections lose their responses, or else their requests. New ones wait for restore()."""
        self.is_admitting.clear()
        self.muted, self.dropped = {pair[responses] for pair in self.open.copy()}, 0

    def restore(self):
        for end in self.muted:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
        self.is_admitting.set()

    def finish_request(self, near, _address):
        self.is_admitting.wait()
        if self.login:
            with near.makefile("rb", 0) as lines:
                is_known = self.login in b"".join(iter(lambda: lines.readline().strip(), b""))
            near.sendall(b"HTTP/1.1 200 OK\r\n\r\n" if is_known else b"HTTP/1.1 407 Login\r\n\r\n")
            if not is_known:
                return
        with socket.create_connection(("127.0.0.1", self.upstream)) as far:
            self.open.add((near, far))
            back = in_background(lambda: self.copy(far, near))
            self.copy(near, far)
            back.result()
            self.open.discard((near, far))

    def copy(self, source, target):
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                if source in self.muted:
                    self.dropped += len(data)
                elif random.random() < self.cut_rate:
                    self.cuts += 1
                    target.sendall(data[:random.choice([0, len(data) // 2, len(data)])])
                    break
                else:
                    target.sendall(data)
        for end in (source, target):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)


def begin(box, script, **options):
    """Returns the future of its result once it runs."""
    started = threading.Event()
    running = in_background(lambda: box.run(["sh", "-c", f"echo >&2; {script}"], on_stderr=lambda _: started.set(), **options))
    wait("the command runs", 5 * PATIENCE, lambda: started.is_set() or (running.done() and running.result()))
    return running


@contextlib.contextmanager
def warnings_about(name):
    """Yields a function that returns the client's warnings that have this text."""
    log, handler = logging.getLogger("cocoon_sandbox"), logging.handlers.BufferingHandler(10000)
    log.addHandler(handler)
    try:
        yield lambda: [text for record in handler.buffer if name in (text := record.getMessage())]
    finally:
        log.removeHandler(handler)


def read_until(process, end):
    seen = b""
    while end not in seen:
        output = process.read(timeout=PATIENCE)
        seen += output.stdout
        if output.exit_code is not None:
            expect_in("its output", end, seen)
    return seen


def append_through_cuts(box, proxy, count=1000):
    """`box` connects through `proxy`."""
    proxy.cut_rate = 0.03
    for number in range(count):
        result = box.run(["sh", "-c", 'read n; echo $n >> /lines; echo $n; exit $((n % 100))'], stdin=f"{number}\n")
        expect("a result", (result.exit_code, result.text), (number % 100, f"{number}\n"))
    data = os.urandom(6 << 20)
    proxy.cut_rate = 0.01
    expect("a stream in both directions", box.run(["cat"], stdin=data).stdout == data, True)
    proxy.cut_rate = 0
    lines = box.read("/lines").split()
    expect("the lines, and that connections were cut", (list(map(int, lines)), proxy.cuts > 20), (list(range(count)), True))
    print(f"     {count} commands through {proxy.cuts} cuts left {len(lines)} lines", flush=True)


def check_kubectl_terminal(user, pod):
    ours, theirs = os.openpty()
    seen = bytearray()

    def resize(rows, columns):
        fcntl.ioctl(ours, termios.TIOCSWINSZ, struct.pack("4H", rows, columns, 0, 0))

    def shows(text):
        while select.select([ours], [], [], 0)[0]:
            seen.extend(os.read(ours, 4096))
        expect_in("the screen", text, seen)
        return True
    resize(31, 101)
    script = "trap 'stty size' WINCH; trap 'exit 9' INT; stty size; read x; echo $x-$TERM; while :; do sleep 0.2; done"
    with subprocess.Popen(["kubectl", f"--kubeconfig={user.kubeconfig}", "exec", "-it", pod, "--", "sh", "-c", script], env=user.cluster.env,
                          stdin=theirs, stdout=theirs, stderr=theirs) as kubectl:
        try:
            wait("the first size", PATIENCE, lambda: shows(b"31 101\r\n"))
            os.write(ours, b"typo\x7fed\r")
            wait("an edited line", PATIENCE, lambda: shows(b"typed-xterm\r\n"))
            resize(40, 120)
            kubectl.send_signal(signal.SIGWINCH)
            wait("the second size", PATIENCE, lambda: shows(b"40 120\r\n"))
            os.write(ours, b"\3")
            expect("the exit code after Ctrl-C", kubectl.wait(PATIENCE), 9)
        finally:
            kubectl.kill()
            os.close(ours)
            os.close(theirs)


def make_tree(top):
    deep = top / ("d" * 120) / ("é" * 100)
    deep.mkdir(parents=True)
    (top / "empty").mkdir()
    for path, size in ((deep / "a b\n", 512), (top / "none", 0), (top / "large", 3_000_001)):
        path.write_bytes(os.urandom(size))
    return top


def tree_of(top):
    return {str(path.relative_to(top)): os.readlink(path) if path.is_symlink() else path.is_dir() or hash(path.read_bytes())
            for path in top.rglob("*")}


def previous_client(directory, commit):
    """Unpacks the client of a commit, and returns the directory of its package."""
    directory.mkdir(exist_ok=True)
    subprocess.run(["tar", "-xC", directory], check=True, input=subprocess.check_output(["git", "archive", f"{commit}:python"], cwd=REPO))
    return directory / "cocoon_sandbox"
