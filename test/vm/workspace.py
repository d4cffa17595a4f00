"""exec, shell, cp, port-forward and logs of the plugin on a real VM, as a user with the role `edit`."""
import hashlib
import os
import pathlib
import pty
import re
import signal
import socket
import subprocess
import sys

os.environ.setdefault("PATIENCE", "300")  # for an emulated boot on a busy machine
sys.path.extend(str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("cluster", "integration"))
from client_cases import PATIENCE, Tenant, expect, expect_in, wait
from qemu_client import Cluster
from test_workspace import plugin

import plain_images
from cases import run_suite
from cluster import enter_namespace, http_get

ODD_VARIABLES = ["discovery.type=single", "PPID=given", "-a 'b\" $(exit 9)=%41'\nexit 9\\"]


def exit_codes_and_options(user):
    for code, words in ((1, ["false"]), (127, ["none"]), (126, ["/tmp"]), (127, ["-eA=1", "none"]), (126, ["-w/none", "true"]),
                        (126, ["-unobody-at-all", "true"]), (128 + signal.SIGKILL, ["sh", "-c", "kill -9 $$"])):
        plugin(user, "exec", "dev", *words, code=code)
    expect("a name that no shell takes", plugin(user, "exec", "-ea.b=1", "-w/tmp", "dev", "env").splitlines().count("a.b=1"), 1)
    script = 'echo "$(id -u):$(id -g) $PWD $A $B"; cat'
    expect("the options", plugin(user, "exec", "-i", "-u", "12:34", "-w", "/tmp", "-e", "B=$b `c`", "dev", "sh", "-c", script, stdin="42"),
           "12:34 /tmp own $b `c`\n42")


def any_name_reaches_commands(user):
    """Any shell resets PPID, so none has run before the command."""
    for flags in ([], ["-w/tmp"], ["-u12", "-w/tmp", "-eB=1"]):
        found = plugin(user, "exec", *flags, "dev", "env")
        expect(f"the variables that {flags} lacks", [item for item in ODD_VARIABLES if f"\n{item}\n" not in f"\n{found}"], [])
    expect("the file in a shell", plugin(user, "exec", "dev", "env", "-i", "/bin/sh", "-ec", '. /run/cocoon/env; echo "$A"'), "own\n")
    plugin(user, "exec", "dev", "sh", "-c", r"printf '#!/bin/sh\ncat /proc/$$/environ' >/bin/bash; chmod 755 /bin/bash")
    found = plugin(user, "shell", "-w/tmp", "dev").split("\0")
    expect("the variables that bash lacks", [item for item in [*ODD_VARIABLES, "PWD=/tmp"] if item not in found], [])
    plugin(user, "exec", "dev", "rm", "/bin/bash")


def on_terminal(user, words, dialogue):
    """Types each answer once its prompt has appeared, and returns the exit code."""
    ours, theirs = pty.openpty()
    environment = dict(user.cluster.env, KUBECONFIG=str(user.kubeconfig), PATH=f"{user.cluster.build}:{user.cluster.env['PATH']}")
    process = subprocess.Popen(["setsid", "-cw", "kubectl", "cocoon", *words], env=environment, stdin=theirs, stdout=theirs, stderr=theirs)
    user.case.stack.callback(process.kill)
    os.close(theirs)
    os.set_blocking(ours, False)
    with open(ours, "r+b", buffering=0) as terminal:
        for prompt, answer in dialogue:
            seen = bytearray()
            wait(f"{prompt} on the terminal", PATIENCE / 5,
                 lambda seen=seen, prompt=prompt: seen.extend(terminal.read(4096) or b"") or expect_in("it", prompt, seen.decode()) or True)
            terminal.write(answer.encode())
        return process.wait(PATIENCE)


def terminals(user):
    plugin(user, "suspend", "dev")
    expect("a shell that wakes it, and survives Ctrl-C", on_terminal(user, ["shell", "dev"], [
        ("# ", "tty; sh -c 'echo $((6 * 7))s; exec sleep 999'\n"), ("42s", "\x03"), ("# ", "exit 9\n")]), 9)
    expect("another user's terminal", on_terminal(user, ["shell", "-u12", "-w/tmp", "dev"], [
        ("$ ", 'echo "=$(id -u) $PWD $A $(tty | cut -c1-8)="\n'), ("=12 /tmp own /dev/pts=", "exit 3\n")]), 3)
    expect("Ctrl-C in a command", on_terminal(user, ["exec", "-it", "dev", "sh", "-c", "echo begun; exec sleep 999"], [("begun", "\x03")]),
           128 + signal.SIGINT)


def root_in_an_image_of_another_user(user):
    def image(folder):
        accounts = [plain_images.entry("etc/"), plain_images.entry("etc/passwd", b"root:x:0:0::/root:\nweb:x:1234:4321::/srv:\n")]
        return plain_images.write_layout(folder, [plain_images.tar_of(plain_images.busybox_entries() + accounts)], {"Cmd": ["sh"], "User": "web"})
    plugin(user, "create", "app", "--image", user.cluster.image_of(image), "--cpu=1", "--memory=512Mi")
    for flags, seen in ((["-uroot"], "=root /root /dev/pts="), ([], "=web /srv /dev/pts=")):
        expect(f"a terminal with {flags}", on_terminal(user, ["exec", "-it", *flags, "app", "sh", "-c",
                                                              'echo "=$(whoami) $HOME $(tty | cut -c1-8)="; exit 3'], [(seen, "")]), 3)
    plugin(user, "delete", "app")


def begin_exec(user):
    process = user.spawn("kubectl", "cocoon", "exec", "dev", "sh", "-c", "echo $$; while sleep 1; do echo; done")
    return process, process.stdout.readline().strip()


def signals(user):
    for number, code in ((signal.SIGINT, 130), (signal.SIGTERM, 143), (signal.SIGKILL, -signal.SIGKILL)):
        process, pid = begin_exec(user)
        process.send_signal(number)
        process.communicate(timeout=PATIENCE)
        expect(f"the exit code after {number.name}", process.returncode, code)
        wait("the command has ended", PATIENCE, lambda pid=pid: user.run("kubectl", "cocoon", "exec", "dev", "test", "-e", f"/proc/{pid}")[0] == 1)
    process, _ = begin_exec(user)
    plugin(user, "suspend", "dev")
    errors = process.communicate(timeout=PATIENCE)[1]
    expect(f"the exit code after a suspend, with {errors!r}", process.returncode, 125)


def copies(user, folder):
    (folder / "project/sub").mkdir(parents=True)
    (folder / "project/sub/a b").write_text("data")
    (folder / "back").mkdir()
    for target in ("/src", "/tmp"):
        plugin(user, "cp", folder / "project", f"dev:{target}")
    plugin(user, "cp", f"{folder}/project/.", "dev:/tmp")
    expect("the uploads", plugin(user, "exec", "dev", "cat", "/src/sub/a b", "/tmp/project/sub/a b", "/tmp/sub/a b"), "data" * 3)
    for source, target in (("/src", "back"), ("/src/sub/a b", "back"), ("/src/.", "back"), ("/src", "back/new")):
        plugin(user, "cp", f"dev:{source}", folder / target)
    expect("the downloads", {str(path.relative_to(folder / "back")): path.read_text() for path in (folder / "back").rglob("a b")},
           dict.fromkeys(["src/sub/a b", "a b", "sub/a b", "new/sub/a b"], "data"))
    plugin(user, "cp", "dev:/none", folder / "back", code=1)
    plugin(user, "cp", folder / "none", "dev:/tmp", code=1)


def uploads_keep_names_modes_and_links(user, folder):
    source = folder / "odd[1]"
    names = ["[id].tsx", "[slug]/page.tsx", "back\\slash", "a*", "ab", "a?", "long" * 50, "read-only/file"]
    for name in names:
        (source / name).parent.mkdir(parents=True, exist_ok=True)
        (source / name).write_text(f"{name}\n")
    (source / "large").write_bytes(large := os.urandom(3_000_001))
    (source / "empty").mkdir()
    (source / "link").symlink_to("none")
    os.mkfifo(source / "pipe")
    for name, mode in (("ab", 0o4750), ("[id].tsx", 0o644), ("empty", 0o710), ("read-only", 0o555), (".", 0o700)):
        (source / name).chmod(mode)
    before = plugin(user, "exec", "dev", "stat", "-c", "%a", "/tmp")
    for words, there in (((source, "dev:/odd"), "/odd"), ((f"{source}/", "dev:/odd"), "/odd/odd[1]"), ((f"{source}/.", "dev:/tmp"), "/tmp")):
        plugin(user, "cp", *words)
        expect("the files", plugin(user, "exec", "dev", "cat", *(f"{there}/{name}" for name in names)).splitlines(), names)
        found = plugin(user, "exec", "dev", "sh", "-c", 'cd "$0"; stat -c %a ab empty; readlink link; sha256sum < large', there)
        expect("the other entries", found.split(), ["750", "710", "none", hashlib.sha256(large).hexdigest(), "-"])
    expect("the mode of a destination", plugin(user, "exec", "dev", "stat", "-c", "%a", "/tmp"), before)
    plugin(user, "cp", source / "[id].tsx", "dev:/odd/renamed")
    expect("a single file", plugin(user, "exec", "dev", "cat", "/odd/renamed"), "[id].tsx\n")
    for local in ("empty", "read-only", "pipe"):
        plugin(user, "cp", source / local, "dev:/odd/renamed", code=1)
    expect("a file in the way", plugin(user, "exec", "dev", "sh", "-c", "stat -c %a /odd/renamed; cat /odd/renamed"), "644\n[id].tsx\n")
    plugin(user, "exec", "dev", "sh", "-c", "mkdir -m 711 /odd/merged /odd/merged/read-only /odd/real; ln -s ../real '/odd/merged/[slug]'")
    plugin(user, "cp", f"{source}/.", "dev:/odd/merged")
    expect("what existed", plugin(user, "exec", "dev", "sh", "-c", "stat -c %a /odd/merged/read-only; ls /odd/real").split(), ["711", "page.tsx"])
    plugin(user, "cp", source / "large", "dev:/none/", code=1)
    plugin(user, "cp", source / "large", "dev:/none/large", code=1)


def forwarded_port(user):
    plugin(user, "exec", "dev", "sh", "-c", "echo hello > /tmp/index.html; httpd -p 8000 -h /tmp")
    plugin(user, "suspend", "dev")
    process = user.spawn("kubectl", "cocoon", "port-forward", "dev", ":8000")
    port = int(re.search(r"127\.0\.0\.1:(\d+)", process.stdout.readline())[1])
    expect("the page", http_get(f"http://127.0.0.1:{port}/"), "hello\n")
    process.terminate()
    process.communicate(timeout=PATIENCE)
    with socket.socket() as probe:
        expect("the port is closed afterwards", probe.connect_ex(("127.0.0.1", port)) != 0, True)


def sessions_of_the_plugin(case):
    case.pool = "default"
    case.add_node()
    user = Tenant(case)
    plugin(user, "create", "dev", "--image", case.cluster.image_of(plain_images.busybox), "--cpu=1", "--memory=512Mi", "-eA=own",
           *(f"--env={item}" for item in ODD_VARIABLES))
    exit_codes_and_options(user)
    any_name_reaches_commands(user)
    terminals(user)
    signals(user)
    copies(user, case.cluster.dir / "copies")
    uploads_keep_names_modes_and_links(user, case.cluster.dir / "with-tar")
    plugin(user, "exec", "dev", "sh", "-c", "rm -rf $(which tar) /odd /tmp/*; ! which tar")
    uploads_keep_names_modes_and_links(user, case.cluster.dir / "without-tar")
    forwarded_port(user)
    plugin(user, "logs", "dev", "--tail=1")
    expect("losses", case.losses(), {})
    plugin(user, "delete", "dev")
    root_in_an_image_of_another_user(user)
    expect_in("an image that does not exist", "CocoonSet lost is deleted",
              plugin(user, "create", "lost", "--image", case.cluster.image_of(plain_images.busybox) + "-none", "--timeout=1m", code=1))


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([], [sessions_of_the_plugin], cluster_class=Cluster))
