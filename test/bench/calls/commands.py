"""Short calls on a running guest."""
import concurrent.futures
import datetime
import functools
from typing import Any

from bench_scale import SET_PATH

from .host import Host

TIMES = 15
LIMIT = datetime.timedelta(hours=1)


def run_commands(host: Host, box: Any) -> None:
    time, greeting = host.time, ["echo", "hello"]
    time("client: attach, and a first command", lambda: host.client.attach(box.name).run(greeting).stdout, 5, gives=b"hello\n")
    time("client: run", lambda: box.run(greeting).stdout, TIMES, gives=b"hello\n")
    time("client: shell", lambda: box.shell("echo hello").stdout, TIMES, gives=b"hello\n")
    with concurrent.futures.ThreadPoolExecutor(10) as threads:
        time("client: run, 10 at once", lambda: {done.stdout for done in threads.map(box.run, [greeting] * 10)}, 3, gives={b"hello\n"})
    kubectl = functools.partial(host.program, "kubectl", "exec", box.pod_name, "--", *greeting)
    time("kubectl exec", kubectl, 5, gives=b"hello\n")
    if host.has_floors:
        time("plugin: exec", lambda: host.plugin("exec", box.name, *greeting), 5, gives=b"hello\n", floor="kubectl exec")
        time("plugin: shell", lambda: host.plugin("shell", box.name, input=b"exit\n"), 5, floor="kubectl exec")
        logs = time.floor("kubectl logs", lambda: host.program("kubectl", "logs", box.pod_name), 5)
        time("plugin: logs", lambda: host.plugin("logs", box.name), 5, floor=logs)


def keep_processes(host: Host, box: Any) -> None:
    time, started = host.time, []
    time("client: start", lambda: started.append(box.start(["cat"])), TIMES)
    time("client: processes", lambda: len(box.processes()), TIMES, gives=TIMES)
    time("client: process", lambda: box.process(started[0].id), TIMES)
    time("client: Process.poll", started[0].poll, TIMES, gives=None)
    time("client: Process.signal", lambda: started[0].signal("CONT"), TIMES)
    time("client: Process.write and read", lambda: (started[0].write(b"line\n"), started[0].read().stdout)[1], TIMES, gives=b"line\n")
    time("client: Process.close_stdin and wait", lambda: (started[-1].close_stdin(), started.pop().wait().exit_code)[1], TIMES, gives=0)
    time("client: terminal, to its prompt", lambda: (started.append(box.terminal()), started[-1].read()), 3)
    time("client: Process.resize", lambda: started[0].resize(30, 100), TIMES)
    time("client: Process.kill", lambda: started.pop().kill(), 3)


def handle_small_files(host: Host, box: Any) -> None:
    time = host.time
    for kib in (1, 10):
        data = bytes(range(256)) * 4 * kib
        time(f"client: write {kib} KiB", functools.partial(box.write, "/small", data), TIMES)
        time(f"client: read {kib} KiB", functools.partial(box.read, "/small"), TIMES, gives=data)
    time("client: stat", lambda: box.stat("/small").size, TIMES, gives=len(data))
    made, renamed, removed = (iter(range(TIMES)) for _ in range(3))
    time("client: mkdir", lambda: box.mkdir(f"/a{next(made)}"), TIMES)
    time("client: rename", lambda: box.rename(f"/a{(number := next(renamed))}", f"/b{number}"), TIMES)
    time("client: remove", lambda: box.remove(f"/b{next(removed)}", recursive=True), TIMES)
    for count in (100, 1000):
        host.shell(box, f"mkdir -p /listed && cd /listed && seq {count} | xargs touch")
        time(f"client: list {count:,} entries", lambda: len(box.list("/listed")), 5, gives=count)

    def see_a_write() -> None:
        with box.watch("/listed") as watch:
            box.mkdir(f"/listed/new-{next(made)}")
            watch.read()
    made = iter(range(5))
    time("client: watch, to its first event", see_a_write, 5)


def ask_the_cluster(host: Host, box: Any) -> None:
    time, api, path = host.time, host.cluster.api, f"{SET_PATH}/{box.name}"
    get = time.floor("a GET of the set", lambda: api.must("GET", path), TIMES)
    time("client: refresh", box.refresh, TIMES, floor=get)
    time("client: sandboxes", lambda: len(host.client.sandboxes()), TIMES, gives=1)
    ends = (datetime.datetime.now(datetime.UTC) + LIMIT * (2 + number) for number in range(TIMES))
    time("client: extend", lambda: box.extend(next(ends)), TIMES)
    for words in (["list"], ["status"], ["snapshots", box.name], ["version"]):
        time(f"plugin: {' '.join(word for word in words if word != box.name)}", functools.partial(host.plugin, *words), 5)
    time("plugin: image unused", lambda: host.plugin("image", "unused", f"--kubeconfig={host.cluster.kubeconfig}"), 5)
    # The other checks need the chart's workloads, which this cluster runs as plain processes.
    time("plugin: doctor", lambda: host.plugin("doctor", "--skip=operator,nodes,network,drain", f"--kubeconfig={host.cluster.kubeconfig}"), 5)
    names = (f"key-{host.round}-{number}" for number in range(5))
    time("plugin: credential", lambda: host.plugin("credential", next(names), "--domain=api.example.com", input=b"key"), 5)
    domains = ([f"{number}.example.com"] for number in range(5))
    time("client: set_domains", lambda: box.set_domains(next(domains)), 5)


def commands(host: Host) -> None:
    with host.create(shutdown_time=datetime.datetime.now(datetime.UTC) + LIMIT) as box:
        for part in host.parts(run_commands, keep_processes, handle_small_files, ask_the_cluster):
            part(host, box)
