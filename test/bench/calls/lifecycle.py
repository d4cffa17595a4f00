"""The life of the default guest."""
import concurrent.futures
import functools
from typing import Any

from cases import expect

from .host import SIZE, Host

TIMES = 2
MARK = "/dev/shm/mark"


def has_mark(box: Any) -> bool:
    return bool(box.run(["cat", MARK]).stdout == b"kept")


def marked(box: Any) -> Any:
    box.run(["tee", MARK], stdin="kept", check=True)
    return box


def delete_snapshots(host: Host) -> None:
    host.cluster.kubectl("delete", "cocoonsnapshots", "--all")


def pause(host: Host, box: Any) -> None:
    for name in ("the first pause", *["pause without changes"] * TIMES):
        host.time(f"client: {name}", box.pause)
        host.time("client: resume, to the first output", lambda: (box.resume(), has_mark(box))[1], gives=True)


def fork(host: Host, box: Any) -> None:
    time, copies = host.time, []

    def fork_one() -> bool:
        copies.append(box.fork())
        return has_mark(copies[-1])

    def fork_ten() -> bool:
        copies.extend(box.fork(10))
        with concurrent.futures.ThreadPoolExecutor(10) as threads:
            return all(threads.map(has_mark, copies))
    for _ in range(TIMES):
        time("client: fork, to the first output", fork_one, gives=True)
        time("client: delete, until its VM is gone", lambda: (copies.pop().delete(), host.await_vms(1, 0.02)))
    time("client: fork(10), to the last output", fork_ten, gives=True)
    time("client: sandboxes, 11 of them", lambda: len(host.client.sandboxes()), 5, gives=11)
    time("plugin: list, 11 sandboxes", lambda: host.plugin("list"), 5)
    time("client: delete 10, until their VMs are gone", lambda: ([copy.delete() for copy in copies], host.await_vms(1, 0.02)))


def roll_back(host: Host, box: Any) -> None:
    time = host.time
    with_plugin = functools.partial(host.plugin, "restore", "--wait", box.name)
    for name, restore in (("client", box.restore), ("plugin", with_plugin)):
        snapshot = time("client: snapshot", box.snapshot)
        box.write(MARK, "lost")
        time(f"{name}: restore", functools.partial(restore, snapshot))
        expect("the guest is rolled back", has_mark(box), True)
    if host.has_floors:
        listed = time.floor("a list of CocoonSnapshots", lambda: host.cluster.api.must(
            "GET", "/apis/cocoonset.cocoonstack.io/v1/namespaces/default/cocoonsnapshots"), 5)
        time("client: snapshots", host.client.snapshots, 5, floor=listed)
        time("client: Sandbox.snapshots", box.snapshots, 5, floor=listed)
    time("client: create from a snapshot", lambda: host.create(spec={"fromSnapshot": snapshot})).delete()
    if host.has_floors:
        deleted = time.floor("kubectl delete of a snapshot", functools.partial(host.program, "kubectl", "delete", "cocoonsnapshot", box.snapshot()))
        time("client: delete_snapshot", lambda: host.client.delete_snapshot(snapshot), gives=True, floor=deleted)


def use_plugin(host: Host, box: Any) -> None:
    time, change = host.time, functools.partial(host.plugin, "--wait")
    for _ in range(TIMES):
        time("plugin: suspend", lambda: change("suspend", box.name))
        time("plugin: wake", lambda: change("wake", box.name))
    time("plugin: hibernate", lambda: change("hibernate", box.pod_name))
    time("plugin: hibernate --wake", lambda: change("hibernate", "--wake", box.pod_name))
    names = (f"named-{number}" for number in range(TIMES))
    time("plugin: snapshot", lambda: change("snapshot", box.name, next(names)), TIMES)
    time("plugin: fork", lambda: change("fork", box.name, "copy"))
    host.cluster.kubectl("delete", "cocoonset", "copy")
    time("plugin: reboot", lambda: change("reboot", box.name))
    if host.has_floors:
        time("plugin: create", lambda: host.plugin("create", "new", f"--image={host.default_image}", f"--memory={SIZE['memory']}"),
             floor="client: create, to the first output")
        time("plugin: delete, until its VM is gone", lambda: (host.plugin("delete", "new"), host.await_vms(1, 0.02)),
             floor="client: delete, until its VM is gone")


def reboot(host: Host, box: Any) -> None:
    host.time("client: reboot", box.reboot)


def lifecycle(host: Host) -> None:
    with host.time("client: create, to the first output", lambda: marked(host.create())) as box:
        for part in host.parts(pause, fork, roll_back, use_plugin, reboot):
            part(host, box)
    delete_snapshots(host)


def moves(host: Host) -> None:
    with marked(host.create()) as box, host.second_node() as other:
        for node in (other, host.node):
            host.time("plugin: migrate", functools.partial(host.plugin, "migrate", "--wait", box.name, node.name))
        expect("the guest has its memory", has_mark(box), True)


def claims(host: Host) -> None:
    with host.pool("pool", host.default_image):
        host.time("client: claim, to the first output", lambda: marked(host.client.claim("pool"))).delete()
        host.await_pool("pool")
        host.time("plugin: claim, with a command", lambda: host.plugin("claim", "pool", "--", "echo", "hello"), gives=b"hello\n")
    delete_snapshots(host)
