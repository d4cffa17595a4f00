#!/usr/bin/env python3
"""Plain container images as real guests of cocoon-qemu. Words on the command line choose cases."""
import pathlib
import secrets
import sys

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import plain_images
from cases import PATIENCE, cocoonset, cocoonsnapshot, expect, expect_in
from claims import cocoonpool, fill_pool, take
from cluster import wait
from oci_layout import NET_RAW
from plain_images import WITNESS
from plain_guests import Guest, agent_of, run_on_qemu


def expect_process(report, user="0:0", directory="/", words=(), **variables):
    """report: the output of `witness self`."""
    lines = report.splitlines()
    expect("user, directory and arguments", [line for line in lines if not line.startswith("env ")],
           [f"user {user}", f"directory {directory}", *(f"word {word}" for word in words)])
    for name, value in variables.items():
        expect("variable", [line for line in lines if line.startswith(f"env {name}=")], [f"env {name}={value}"])


def log_of(case, pod="demo-0"):
    return wait(f"the log of {pod}", PATIENCE, lambda: case.kubectl("logs", pod), 0.5)


def boot(case, build):
    """Returns (guest, layout)."""
    image, layout = case.cluster.publish(build)
    case.add_node()
    case.apply(cocoonset(agent=agent_of(image)))
    case.await_running()
    return Guest(case), layout


def fork_move_and_claim(case, main, **process):
    """The witness serves in `main`. process: what an exec must find, as arguments of expect_process."""
    def check(guest, **variables):
        guest.count()
        expect_process(guest.run(WITNESS, "self"), **process | variables)
    check(main)
    case.edit(agent={"replicas": 1})
    case.await_running()
    fork = Guest(case, "demo-1", main)
    check(fork)
    fork.count()  # ahead of the main agent, so that a second fork cannot pass for it

    second = case.add_node()
    case.drain(case.nodes[0])
    case.await_running_on(second)
    check(main)
    check(fork)
    expect("restarts", [pod["status"]["containerStatuses"][0]["restartCount"] for pod in case.pods().values()], [0, 0])

    case.apply(cocoonsnapshot("template"))
    case.kubectl("wait", "--for=condition=Ready", "cocoonsnapshot/template", f"--timeout={5 * PATIENCE}s")
    agent = agent_of(case.cocoonset()["spec"]["agent"]["image"])
    expect("losses", case.losses(), {})
    case.delete()
    fill_pool(case, cocoonpool(case, template={"fromSnapshot": "template", "agent": agent}))
    key = secrets.token_hex(12)
    case.kubectl("create", "secret", "generic", "key", f"--from-literal=KEY={key}")
    status = take(case, "claim", envFrom=[{"secretRef": {"name": "key"}}])
    expect("warm", status["warm"], True)
    check(Guest(case, status["podName"], main), KEY=key)


def debian_with_python(case):
    guest, layout = boot(case, plain_images.debian)
    guest.install_witness()
    guest.expect_files(layout)
    # These need /dev/pts, /dev/shm and /etc/hosts.
    program = "import multiprocessing, os, socket; os.openpty(); multiprocessing.Lock(); print(socket.gethostbyname('localhost'))"
    expect("Python's output", guest.run("python3", "-c", program), "127.0.0.1\n")
    guest.run(WITNESS, "daemon")
    fork_move_and_claim(case, guest, directory="/root", LANG="C.UTF-8")


def busybox_alone(case):
    guest, layout = boot(case, plain_images.busybox)
    guest.install_witness()
    guest.expect_files(layout)
    guest.run(WITNESS, "daemon")
    fork_move_and_claim(case, guest)


def one_static_binary(case):
    guest, layout = boot(case, plain_images.static_binary)
    guest.expect_files(layout)
    expect_process(log_of(case))
    fork_move_and_claim(case, guest)


def server_under_a_user(case):
    guest, layout = boot(case, plain_images.server)
    guest.expect_files(layout)
    process = {"user": "1234:4321", "directory": "/srv", "HOME": "/srv", "GREETING": "from the image", "KEY": "default"}
    expect_process(log_of(case), words=["two words", ""], **process)
    image = case.cocoonset()["spec"]["agent"]["image"]
    for name, fields, expected in [
            ("args", {"args": ["other"], "env": [{"name": "KEY", "value": "set"}]}, {"words": ["other"], "KEY": "set"}),
            ("command", {"command": [WITNESS, "serve", "own"], "workingDir": "/etc"}, {"words": ["own"], "directory": "/etc"})]:
        case.apply(cocoonset(name, agent=agent_of(image, **fields)))
        case.await_running(name)
        expect_process(log_of(case, f"{name}-0"), **process | expected)
        case.delete(name=name)
    fork_move_and_claim(case, guest, **process)


def sixty_layers_with_deletions(case):
    guest, layout = boot(case, plain_images.sixty_layers)
    files = guest.expect_files(layout)
    expect("deleted files", files.keys() & {"/secret/key", "/bin/vi", "/cache/55"}, set())
    expect("capabilities", files["/opt/ping"].xattrs, {"security.capability": NET_RAW})
    expect_in("the image cannot replace our program", "ELF", guest.run("head", "-c4", "/.cocoon/cocoon-guest"))
    guest.run(WITNESS, "daemon")
    fork_move_and_claim(case, guest)


if __name__ == "__main__":
    plain_images.debian()  # may download, which the namespace cannot
    run_on_qemu([one_static_binary, busybox_alone, server_under_a_user, sixty_layers_with_deletions, debian_with_python])
