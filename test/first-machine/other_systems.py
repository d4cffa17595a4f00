"""The stages of `make first-machine` on systems that use the Debian 13 root. Each can run alone."""
import contextlib
import os
import re
import stat

from first_steps import ENV, refused, save_image
from rig import CHECKOUT, UID, USER

import documented
from cases import expect

ROOT, DATA = "/var/lib/cocoon-root", "/var/lib/cocoon-local"
# What the commands may change outside the root, and what sudo and git keep for themselves.
MAY_CHANGE = re.compile(rf"({ROOT}|{DATA}|/root/\.cache|{CHECKOUT}/(build|\.git|.*/__pycache__)|/var/lib/sudo"
                        rf"|/home/{USER}/(\.(cache|config|local|kube|mamba|conda)|micromamba)|(/var)?/tmp/storage-run-{UID})(/|$)")
# A stand-in for docker, which works only outside the Debian 13 root, and only for the user.
DOCKER = f"""#!/bin/sh
[ ! -e /etc/cocoon-root ] && [ "$(id -u)" = {UID} ] && [ "$DOCKER_CONTEXT" = mine ] || exit
case "$*" in
    "image inspect -- app:dev") ;;
    "save -o "*" -- app:dev") cp /var/tmp/app.tar "$3" ;;
    *) exit 1
esac"""


def files(rig):
    found = set()
    for folder, folders, names in os.walk(rig.root):
        inside = folder.removeprefix(str(rig.root))
        folders[:] = [name for name in folders if not MAY_CHANGE.match(f"{inside}/{name}")]
        for name in (*folders, *names):
            status = os.lstat(f"{folder}/{name}")
            found.add((f"{inside}/{name}", status.st_mode, status.st_uid, 0 if stat.S_ISDIR(status.st_mode) else status.st_ctime_ns))
    return found


@contextlib.contextmanager
def machine_unchanged(rig):
    before = files(rig)
    with rig.session(is_online=True) as session:
        mounts = session.output("cat /proc/self/mountinfo")
        yield session
        expect("the machine's mounts", session.output("cat /proc/self/mountinfo"), mounts)
        expect("files that are not the user's", session.output(f"find ~ ! -uid {UID}"), "")
    expect("changed files", sorted({entry[0] for entry in before ^ files(rig)}), [])


def without_sudo(session, script):
    """With the variables of `make env`."""
    return type(session)([*session.enter, "--no-new-privs"], session.env).output(ENV + script)


def creation(rig):
    """the creation of the root survives a kill, and two at once; the user cannot reach its files"""
    with machine_unchanged(rig) as session:
        session.run("make down DELETE_DATA=1")
    with rig.session(is_online=True) as session:  # its end kills every process
        session.run(f"""hack/in-root true > /dev/null 2>&1 &
                        until sudo test -s {ROOT}/system.new/var/lib/dpkg/status; do kill -0 $!; sleep 0.2; done""")
    with machine_unchanged(rig) as session:
        output = session.output("for _ in 1 2; do hack/in-root sh -c 'echo ran as $(id -u) on $(cat /etc/debian_version)' 2>&1 & done; wait")
        expect("creations and runs", (output.count("Creating"), output.count(f"ran as {UID} on 13.")), (1, 2))
        expect("dpkg's complaints", session.output("hack/in-root dpkg --audit"), "")
        refused(session, f"ls {ROOT}", "Permission denied")
        refused(session, "hack/in-root touch /usr/bin/new", "Permission denied")
        # The descriptor names another namespace, as it may when the pid has been reused.
        refused(session, "hack/in-root sh -c 'outside true && exec 7< /proc/self/ns/mnt && outside true; exit'", "cannot leave")


def up(rig):
    """make up, the README's example, make down and make up; the client needs no sudo"""
    with machine_unchanged(rig) as session:
        session.run("make up")
        example = next(block for block in documented.blocks("README.md") if block.language == "python")
        expect("the README's example", without_sudo(session, example.script()), example.output.strip())
        box = without_sudo(session, "python3 python/examples/hold_memory.py").split()[-1]
        digest = without_sudo(session, f"python3 python/examples/hold_memory.py {box}")
        session.run("make down")
        expect("servers after make down", session.output("grep -ls 'kube-apiserve[r]' /proc/[0-9]*/comm || true"), "")
        session.run("make up")
        expect("the guest's memory", without_sudo(session, f"python3 python/examples/hold_memory.py {box}"), digest)
        expect("the plugin", without_sudo(session, "kubectl cocoon claim python -- python3 -c 'print(6 * 7)'"), "42")
        expect("a virtual environment", without_sudo(session, """python3 -m venv /run/lock/mine; /run/lock/mine/bin/python -c '
import pip, sqlite3, ssl, sys; print(sys.prefix)'"""), "/run/lock/mine")
        session.run(ENV + f"kubectl delete cocoonclaim {box}; make down")


def own_image(rig):
    """IMAGE and the plugin take an image from the user's Docker"""
    save_image(rig, "one")
    with machine_unchanged(rig) as session:
        session.output(f"cat > /run/lock/docker << 'END'\n{DOCKER}\nEND\nchmod +x /run/lock/docker")
        session.env |= {"PATH": f"/run/lock:{session.env['PATH']}", "DOCKER_CONTEXT": "mine"}
        session.run("make up IMAGE=app:dev")
        expect("the pool's image", without_sudo(session, "kubectl cocoon claim python -- cat /version"), "one")
        expect("the loaded image", "/app:dev@sha256:" in without_sudo(session, "kubectl cocoon image load app:dev"), True)
        session.run("make up IMAGE=default; make down")


def reboot(rig):
    """under systemd, a guest keeps its memory through a logout and a reboot without the checkout"""
    with rig.session(is_online=True, has_systemd=True) as session:
        output = session.output(f"""sudo systemd-run --scope --unit=session-1 setpriv --reuid={UID} --regid={UID} --init-groups \\
                                    env HOME="$HOME" sh -c 'sleep infinity > /dev/null 2>&1 & make up'
                                    sudo systemctl stop session-1.scope""")
        expect("make up promises to save guests", "so does a reboot" in output, True)
        box = without_sudo(session, "python3 python/examples/hold_memory.py")
        digest = without_sudo(session, f"python3 python/examples/hold_memory.py {box}")
        session.run(f"sudo mount -t tmpfs empty {CHECKOUT}/hack; sudo mount -t tmpfs empty {CHECKOUT}/packaging")
    log = (rig.root / "var/tmp/units.log").read_text()
    expect(f"the stop command has finished, in:\n{log}", "Cocoon is down" in log, True)
    with rig.session(is_online=True, has_systemd=True) as session:
        session.run("make up")
        expect("the guest's memory", without_sudo(session, f"python3 python/examples/hold_memory.py {box}"), digest)
        session.run(ENV + f"kubectl delete cocoonclaim {box}; make down; test ! -e /run/systemd/system/cocoon-local.service")


def firewall(rig):
    """the machine's iptables accepts the bridge, as Docker's rules need, and its older nft can list our tables"""
    with machine_unchanged(rig) as session:
        session.run("sudo iptables -P FORWARD DROP; make up")
        expect("rules for the bridge", session.output("sudo iptables -S FORWARD").count(" cocoon-"), 2)
        rules = session.output("sudo nft list ruleset")
        expect("our tables", ("table inet cocoon {" in rules, "set held {" in rules), (True, True))
        session.run("make down")
        expect("the rules afterwards", session.output("sudo iptables -S FORWARD"), "-P FORWARD DROP")
        expect("tables afterwards", "cocoon" in session.output("sudo nft list tables"), False)


def check(rig):
    """make check"""
    with machine_unchanged(rig) as session:
        session.run("make check")


def images(rig):
    """test/run, make images, and a plugin that runs outside the root"""
    with machine_unchanged(rig) as session:
        session.run("test/run table")
        session.run("make images install-plugin PREFIX=/run/lock/prefix; test -s build/images/vk-cocoon.tar")
        session.run("/run/lock/prefix/bin/kubectl-cocoon --help > /dev/null")


def deletion(rig):
    """DELETE_DATA=1 removes the data and the root"""
    with machine_unchanged(rig) as session:
        session.run("make up; make down DELETE_DATA=1")
        expect("what is left", session.output("find /var/lib -maxdepth 1 -name 'cocoon*'"), "")


ALL = [creation, up, own_image, reboot, firewall, check, images, deletion]
ONLY_ON_DEBIAN_11 = [reboot, firewall]
