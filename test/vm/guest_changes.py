"""What real guests keep and learn when they are forked, moved, rolled back or rebooted, and their transfers."""
import json
import pathlib
import runpy
import subprocess
import sys

sys.path.extend(str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("cluster", "integration"))
import client_transfers
from client_cases import PATIENCE, Tenant, expect, expect_in, raised, wait
from client_transfers import shell
from cocoon_sandbox import FileError, attach, create

from cases import run_suite
from cluster import REPO, enter_namespace
from qemu_client import Cluster

PROGRAM = pathlib.Path(__file__).with_name("guest_sockets.py")
OUTSIDE = ["outside", "outside mapped", "outside container"]
INSIDE = ["name", "name mapped", "name udp", "localhost", "localhost ipv6", "container gateway", "container name"]
ABORTED = "ConnectionAbortedError"


def sockets_image(_folder=None):
    """The first call needs the machine's own network."""
    default = runpy.run_path(str(REPO / "hack/default-image"))
    recipe = ["--include=python3-urllib3,python3-redis,redis-server,iproute2,nftables", *default["RECIPE"]]
    return pathlib.Path(default["cached"]("sockets-image", recipe, default["CONFIG"]))


def old_boot_layer():
    return pathlib.Path(subprocess.check_output([REPO / "hack/previous-release", "0.7.0"], text=True).strip(), "boot-layer.tar")


def boot(case, user):
    box = create(case.cluster.image_of(sockets_image), cpu=1, memory="512Mi", timeout=10 * PATIENCE,
                 spec={"nodePool": case.pool, "hibernatePolicy": "release"}, **user.access)
    box.upload(PROGRAM, "/")
    return case.stack.enter_context(box)


def address_of(box):
    return shell(box, "ip -4 -o address show eth0").split()[3].partition("/")[0]


def await_events(box, names):
    """Returns the newest event of each connection, once all of `names` have one, and starts a new list."""
    def events():
        found = dict(map(json.loads, box.read("/events").splitlines()))
        expect(f"connections without an event in {found}", sorted(set(names) - set(found)), [])
        return found
    found = wait("events", PATIENCE, events, 0.2)
    box.write("/events", "")
    return found


def use_connections(box, working):
    shell(box, "kill -USR1 $(cat /pid)")
    found = await_events(box, [*working, "clients"])
    clients = found.pop("clients")
    expect("what the connections carried", found, dict.fromkeys(working, "word"))
    return clients


def expect_recovery(box, after, aborted, before):
    """The threads that were blocked learn it without sending anything."""
    expect(f"the blocked readers after {after}", await_events(box, aborted), dict.fromkeys(aborted, ABORTED))
    clients = use_connections(box, INSIDE)
    expect("the database's connection is new", clients["database"] != before["database"], True)
    expect("both clients work soon", clients["seconds"] < PATIENCE / 2, True)
    print(f"     after {after}, a request and a query took {clients['seconds']:.3f} s together", flush=True)
    return clients


def name_at(box, address):
    script = f"import socket; s = socket.create_connection(('{address}', 7000), 60); s.send(b'name'); print(s.recv(99).decode())"
    return box.run(["python3", "-c", script], check=True).text.strip()


def connections_end_or_continue(case):
    pathlib.Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    first, user = case.add_node(), Tenant(case)
    server, box = boot(case, user), boot(case, user)
    server.start(["python3", f"/{PROGRAM.name}", "serve"])
    wait("the server", 3 * PATIENCE, lambda: server.shell("redis-cli ping").text == "PONG\n", 0.5)
    holder = box.start(["sh", "-c", f"echo $$ > /pid; exec python3 /{PROGRAM.name} hold {address_of(server)}"])
    everything = [*OUTSIDE, "outside udp", *INSIDE]
    wait("the client", 5 * PATIENCE, lambda: holder.poll() is not None or box.shell("test -e /events").exit_code == 0, 0.5)
    expect(f"the client's exit code, after {holder.read(wait=False).stderr}", holder.poll(), None)
    before, address = await_events(box, [*everything, "clients"])["clients"], address_of(box)

    with box.fork(timeout=5 * PATIENCE) as fork:
        expect_recovery(fork, "a fork", [*OUTSIDE, "outside udp"], before)
        expect("who has the source's address, for the fork", name_at(fork, address), shell(box, "hostname"))
        expect("the fork, for the source", name_at(box, address_of(fork)), shell(fork, "hostname"))
    clients = use_connections(box, everything)
    expect("the source's connections", (clients["database"], clients["http"]), (before["database"], before["http"]))

    snapshot = box.snapshot(timeout=5 * PATIENCE)
    second = case.add_node()
    case.kubectl("cordon", first.name)
    box.pause(timeout=5 * PATIENCE)
    box.resume(timeout=10 * PATIENCE)
    case.await_running_on(second, box.name)
    before = expect_recovery(box, "a move", [*OUTSIDE, "outside udp"], before)

    # The snapshot has all connections again, and the guest returns to its first host.
    case.kubectl("uncordon", first.name)
    case.kubectl("cordon", second.name)
    case.edit(box.name, restore={"snapshotName": snapshot})
    wait("the rollback", 10 * PATIENCE, lambda: case.cocoonset(box.name)["status"].get("restore", {}).get("phase") == "Completed", 0.5)
    found = await_events(box, OUTSIDE)
    expect("the blocked readers after a rollback", [found[name] for name in OUTSIDE], [ABORTED] * len(OUTSIDE))
    use_connections(box, INSIDE + ["outside udp"] * (address_of(box) == address))


def former_address_is_released(case):
    case.add_node()
    box = boot(case, Tenant(case))
    script = ("redis-server --protected-mode no --save '' & until redis-cli ping; do sleep 1; done;"
              f"redis-cli -h {address_of(box)} subscribe news; wait")
    box.start(["sh", "-c", script])
    wait("the subscriber", 3 * PATIENCE, lambda: box.shell("redis-cli publish news 0").text == "1\n", 0.5)
    routing = "ip rule; ip -4 -o address show lo"
    before, connection = shell(box, routing), shell(box, "redis-cli client list type pubsub").split()[:2]
    with box.fork(timeout=5 * PATIENCE) as child, child.fork(timeout=5 * PATIENCE) as grandchild:
        shell(grandchild, "redis-cli publish news 1")
        wait("the message is acknowledged", PATIENCE, lambda: shell(grandchild, "ss -Htn sport = 6379").split()[:3] == ["ESTAB", "0", "0"])
        expect("the connection", shell(grandchild, "redis-cli client list type pubsub").split()[:2], connection)
        shell(grandchild, "redis-cli shutdown")
        wait("its end", PATIENCE, lambda: not shell(grandchild, "ss -Htn state established"), 0.5)
        with grandchild.fork(timeout=5 * PATIENCE) as last:
            expect("rules and addresses without the connection", shell(last, routing), before)


def files_in_etc(_, box):
    for name in ("hosts", "resolv.conf"):
        box.write(f"/etc/{name}", box.read(f"/etc/{name}") + {"hosts": b"127.0.0.7 db.test\n"}.get(name, b"search test\n"))
    box.write("/etc/hostname", "own\n")
    box.write("/etc/machine-id", "7" * 32 + "\n")


def writes_without_a_session(user, box):
    client_transfers.mount_file(box, "/under", "/over")
    shell(box, "touch /theirs; chown 7:8 /theirs")
    plain = attach(box.name, sessions=False, **user.access)
    for path in ("/over", "/theirs"):
        plain.write(path, "new")
    expect("content and owner", shell(box, "cat /under /theirs; stat -c ' %u:%g' /theirs"), "newnew 7:8")


def edits_survive_a_reboot(_, box):
    shell(box, "echo '127.0.0.8 cache.test' >> /etc/hosts; echo 'options ndots:2' >> /etc/resolv.conf")
    files = "cd /etc; grep -v cocoon-guest hosts; cat resolv.conf hostname machine-id"
    before = shell(box, files)
    box.reboot(timeout=10 * PATIENCE)
    expect("the files", shell(box, files), before)
    expect_in("its own name", address_of(box), shell(box, "getent ahostsv4 $(hostname)"))


def transfers_and_edits(case):
    case.add_node()
    box = boot(case, user := Tenant(case))
    for part in (*client_transfers.REAL_PARTS, writes_without_a_session, files_in_etc, edits_survive_a_reboot):
        part(user, box)


def old_guests_keep_working(case):
    """Their cocoon-guest is that of 0.7.0."""
    case.add_node(VK_BOOT_LAYER=str(old_boot_layer()))
    box = boot(case, user := Tenant(case))
    client_transfers.uploaded_code_runs(user, box)
    client_transfers.downloads_have_the_present_time(user, box)
    raised(FileError, "in_place=True", box.write, "/etc/hosts", "")
    box.write("/etc/hosts", box.read("/etc/hosts") + b"127.0.0.7 db.test\n", in_place=True)
    with box.fork(timeout=5 * PATIENCE) as fork:
        expect("the fork", (fork.read(f"/{PROGRAM.name}") == PROGRAM.read_bytes(), shell(fork, "getent hosts db.test").split()[0]),
               (True, "127.0.0.7"))


if __name__ == "__main__":
    sockets_image()
    old_boot_layer()
    enter_namespace()
    sys.exit(run_suite([], [connections_end_or_continue, former_address_is_released, transfers_and_edits,
                            old_guests_keep_working], cluster_class=Cluster))
