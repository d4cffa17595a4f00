#!/usr/bin/env python3
"""cocoon-guest in one real VM and its clone, under cocoon-qemu in a network namespace of its own.

The checks run in order, and later ones use the guest as earlier ones left it."""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import re
import secrets
import socket
import subprocess
import sys
import tarfile
import tempfile
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from case_runner import Results, choose
from cluster import REPO, Mismatch, StateLost, enter_namespace, wait
from oci_layout import entry, hard_link, symlink, tar_of
from plain_images import busybox_entries
from scenario import expect

BUILD = REPO / "build" / (os.environ.get("VARIANT") or "release")
PROGRAM = "/.cocoon/cocoon-guest"
PATIENCE = 300
BRIDGE, GATEWAY = "guests0", "10.77.0.1"
RUNNING, STARTED, STARTING, NO_VARIABLES, NO_DIRECTORY, NO_PROGRAM, EXITED = 0, 80, 81, 82, 83, 84, 85
OVERLAY, EXT4 = "794c7630", "ef53"  # as statfs numbers them
CHECKS = []


def check(function):
    CHECKS.append(function)
    return function


def fork_bomb():
    """A program, since a shell exits when a fork fails. It does nothing outside a guest."""
    source = f'#include <unistd.h>\nint main(void) {{ if (!access("{PROGRAM}", F_OK)) for (;;) fork(); }}'
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(["gcc", "-static", "-x", "c", "-o", f"{folder}/bomb", "-"], input=source, text=True, check=True)
        return pathlib.Path(folder, "bomb").read_bytes()


INIT = b"""#!/bin/sh
[ $$ = 1 ] || exit 100
[ "$1" = deaf ] || trap 'echo clean >/tmp/stopped; exit 0' USR1
echo "$# $1 $X $PWD $(id -u) $(id -G) $(umask) $(ulimit -n) $container" >&5
sleep 9999 & wait
"""


def image():
    """Its USER may edit /etc/passwd, and so become root for the later checks."""
    records = ["env=A=image", "env=B=image", "env=C=image", "user=app", "workdir=/srv/new", "entrypoint=sh", "entrypoint=-c",
               "cmd=echo own program", "stopsignal=SIGUSR1",
               *(f"volume={path}" for path in ("/store/inner", "linked/", "/sys/fs/cgroup", "/", "/data/one",
                                               "/new/volume", "/home/app/.cache/pip", "/tmp/a/b", "/var/lib/docker"))]
    with tarfile.open(BUILD / "boot-layer.tar") as tar:
        boot = [(header, tar.extractfile(header).read() if header.isfile() else b"") for header in tar]
    return tar_of([entry("./"), *busybox_entries(), *boot, entry(".cocoon/image", "\0".join([*records, ""]).encode()),
                   entry("etc/"), entry("etc/passwd", b"root:x:0:0::/root:\napp:x:7:8::/home/app:\n", uid=7),
                   entry("etc/group", b"staff:x:50:app\n"), entry("etc/shadow", b"root:$1$a$b:1::::::\n", mode=0o640, gid=42),
                   symlink("etc/resolv.conf", "../run/absent/resolv.conf"), entry("run/"), entry("run/app/", uid=7),
                   entry("init", INIT, mode=0o755), entry("sbin/"), symlink("sbin/init", "/bin/busybox"),
                   entry("bin/bomb", fork_bomb(), mode=0o755),
                   entry("store/", uid=7, mode=0o2750), symlink("linked", "store"), entry("store/inner/"),
                   entry("store/inner/one", b"1\n", uid=7, gid=9, mode=0o4711), hard_link("store/two", "store/inner/one"),
                   symlink("store/link", "absent"), entry("store/pipe", type=tarfile.FIFOTYPE),
                   entry("home/"), entry("home/app/", uid=7),
                   entry("data/"), entry("data/one", b"1\n"), hard_link("data/two", "data/one")])


def cli(*words, stdin=b"", code=0):
    done = subprocess.run([BUILD / "cocoon-qemu", *words], input=stdin, capture_output=True, timeout=PATIENCE, check=False)
    if code is not None:
        expect(f"exit code of {words}, which printed {done.stdout[-500:] + done.stderr[-500:]}", done.returncode, code)
    return done


class Guest:
    def __init__(self, name):
        self.name = name
        record = self.record()
        self.id, nic = record["id"], record["network_configs"][0]
        self.mac, self.ip = nic["mac"], nic["network"]["ip"]
        self.folder = pathlib.Path(os.environ["COCOON_RUN_DIR"], "qemu", self.id)
        self.await_agent()

    def record(self):
        return json.loads(cli("vm", "inspect", self.name).stdout)

    def await_agent(self):
        wait("the agent", PATIENCE, lambda: self.call("version").stdout == b"1\n", 1)

    def await_stop(self):
        wait("the VM's end", PATIENCE, lambda: self.record()["state"].startswith("stopped"), 1)

    def run(self, *words, flags=(), **options):
        try:
            return cli("vm", "exec", "-i", *flags, self.name, "--", *words, **options)
        except Mismatch as error:
            if self.record()["state"] != "running":
                raise StateLost(f"VM {self.name} has stopped") from error
            raise

    def sh(self, script, **options):
        return self.run("sh", "-ec", script, **options).stdout.decode().strip()

    def until(self, script):
        wait(script, PATIENCE, lambda: self.run("sh", "-ec", script), 0.5)

    def call(self, *words, **options):
        return self.run(PROGRAM, *words, **options)

    def setup(self, *words, code=0):
        """Returns the machine id that it offered."""
        new_id = secrets.token_hex(16)
        self.call("setup", f"name={self.name}", f"vm={self.id}", *words, code=code,
                  stdin=f"seed={secrets.token_hex(32)} new_id={new_id}\n".encode())
        return new_id

    def nic(self, ip=None, mac=None):
        return f"nic={mac or self.mac},{ip or self.ip}/24,{GATEWAY}"

    def await_address(self, ip):
        self.until(f"[ \"$(ip -4 -o address show eth0 | awk '{{print $4}}')\" = {ip}/24 ]; ping -c 1 {GATEWAY};"
                   f"ip route | grep 'default via {GATEWAY} dev eth0'; grep -w \"^{ip}.$(hostname)\" /etc/hosts")

    def write_variables(self, text):
        self.call("env-write", stdin=f"{len(text)}\n{text}".encode())

    def ensure(self, name, mode, *words, code=RUNNING, directory="", variables="optional"):
        return wait(f"command {name}", PATIENCE, lambda: self.call("ensure", name, variables, directory, mode, *words, code=code), 0.5)

    def log(self, number=0, offset=0):
        head, _, output = self.call("logs", str(number), str(offset)).stdout.partition(b"\n")
        return [int(word) for word in head.split()], output

    def await_log(self, end):
        wait(f"{end} in the log", PATIENCE, lambda: self.log()[1].endswith(end), 0.5)

    @contextlib.contextmanager
    def connect(self, name, *messages):
        """Sends JSON lines to one of the VM's sockets, and yields the responses."""
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(PATIENCE)
            connection.connect(str(self.folder / name))
            connection.sendall("".join(json.dumps(message) + "\n" for message in messages).encode())
            with connection.makefile() as lines:
                yield (json.loads(line) for line in lines if line.startswith("{"))

    def monitor(self, command):
        with self.connect("monitor.sock", {"execute": "qmp_capabilities"}, {"execute": command, "id": 1}) as responses:
            expect(command, next(response for response in responses if "id" in response), {"return": {}, "id": 1})


@check
def boots_like_a_container(guest):
    expect("the image's directories", guest.sh("stat -c '%u %Y' /etc /run /run/app").split("\n"),
           ["0 1700000000", "0 1700000000", "7 1700000000"])
    expect("our files", guest.sh("hostname; cat /etc/hostname /etc/resolv.conf"), f"first\nfirst\nnameserver {GATEWAY}")
    guest.sh("touch /dev/shm/a; exec 3<>/dev/ptmx; ls /dev/pts/0 /dev/fd/3; ip address show lo | grep 127.0.0.1")
    orphan = guest.sh("sleep 1 >/dev/null 2>&1 & echo $!")
    guest.until(f"[ ! -e /proc/{orphan} ]")


@check
def runs_as_the_user(guest):
    expect("identity", guest.sh("echo $(id -u) $(id -G) $HOME $PWD >/dev/stdout"), "7 8 50 /home/app /srv/new")
    expect("descriptors", guest.run("ls", "/proc/self/fd").stdout.split(), [b"0", b"1", b"2", b"3"])
    masks = guest.run("grep", "-E", "^(SigBlk|SigIgn|CapEff)", "/proc/self/status").stdout.split()[1::2]
    expect("signals and capabilities", masks, [b"0" * 16] * 3)


@check
def gives_the_user_the_volumes_that_it_could_create(guest):
    expect("owners", guest.sh("stat -c %u ~/.cache ~/.cache/pip /tmp/a /tmp/a/b /new /new/volume").split(),
           ["7", "7", "7", "7", "0", "0"])


@check
def carries_streams_and_exit_codes(guest):
    data = os.urandom(4 << 20)
    expect("the copy is equal", guest.run("cat", stdin=data).stdout == data, True)
    expect("stderr, with unread input", guest.run("sh", "-c", "echo a >&2; exit 3", stdin=data, code=3).stderr, b"a\n")
    guest.sh("kill -TERM -$$", code=143)
    expect("the message names it", b'"absent"' in guest.run("absent", code=127).stderr, True)
    guest.run("/data/one", code=126)
    guest.call("absent", code=2)
    guest.sh(f"kill {guest.sh('sleep 9999 & echo $!')}")
    with concurrent.futures.ThreadPoolExecutor(20) as pool:
        expect("parallel calls", list(pool.map(lambda n: int(guest.sh(f"echo {n}")), range(20))), list(range(20)))


@check
def runs_the_python_clients_scripts(guest):
    scripts = dict(re.findall(r'^(\w+) = """(.*?)"""', (REPO / "python/cocoon_sandbox/_command.py").read_text(), re.M | re.S))
    command = "cat; setsid sleep 9999 >/dev/null 2>&1 & echo $!; exit 4"
    pid, text, daemon = guest.run("sh", "-c", scripts["START"], "sh", "id", ".", "3", "sh", "-c", command,
                                  stdin=b"\n" + b"in\n", code=4).stdout.decode().split()
    expect("the input", text, "in")
    guest.until(f"grep sleep /proc/{daemon}/cmdline")
    guest.run("sh", "-c", scripts["STOP"], "sh", "id", pid, "")
    guest.until(f"[ ! -e /proc/{daemon} ]")


@check
def keeps_variables_in_memory(guest):
    guest.write_variables("export B='it'\\''s\n$pod'\nexport C='pod'\n")
    guest.call("env-write", stdin=b"99\nexport B='cut'\n", code=73)
    expect("precedence", guest.sh('echo "$A $B $C"', flags=["-e", "C=call"]), "image it's\n$pod call")
    expect("the file", guest.sh("stat -c '%u %a' /run/cocoon/env; stat -f -c %T /run/cocoon/env"), "7 600\ntmpfs")
    guest.call("env-remove")
    expect("after the removal", guest.sh("echo $B"), "image")


@check
def probes(guest):
    guest.call("probe", "200", "sh", "-c", "[ $A = image ] && exit $(id -u)", code=7)
    guest.call("probe", "200", "absent", code=127)
    guest.call("probe", "1", "sh", "-c", "sleep 9999 & sleep 9999", code=137)
    guest.until("! ps | grep 'sleep 999[9]'")


@check
def supervises_the_command(guest):
    expect("the log before any command", guest.log(), ([], b""))
    guest.ensure("a", "default", variables="required", code=NO_VARIABLES)
    guest.ensure("a", "default")
    guest.await_log(b"own program\n")
    guest.sh("sleep 2")  # longer than the delay of a restart
    guest.call("ensure", "a", "optional", "", "default")
    expect("one run", guest.log(), ([1, 0], b"own program\n"))
    guest.ensure("b", "own", "absent", code=NO_PROGRAM)
    guest.ensure("c", "own", "true", directory="/absent", code=NO_DIRECTORY)
    expect("its code", guest.ensure("d", "image", "pwd >&2", directory="/data", code=EXITED).stdout, b"exit-code=0\n")
    guest.await_log(b"/data\n/data\n")
    guest.ensure("e", "image", "trap 'touch /tmp/terminated' TERM; echo $$ >/tmp/pid; echo up; while :; do sleep 1; done")
    guest.await_log(b"up\n")
    guest.ensure("a", "default")
    guest.sh("kill -0 $(cat /tmp/pid); [ ! -e /tmp/terminated ]")
    guest.ensure("f", "none")
    guest.sh("[ -e /tmp/terminated ]; [ ! -e /proc/$(cat /tmp/pid) ]")


@check
def logs_what_is_written_to_process_1(guest):
    guest.ensure("log", "image", "echo one >/proc/1/fd/1; exec sleep 9999")
    guest.await_log(b"one\n")
    guest.sh("echo two >>/proc/1/fd/2; unshare -Urmpf mount -t proc proc /proc")
    guest.await_log(b"one\ntwo\n")


@check
def stops_the_command_with_the_images_signal(guest):
    guest.ensure("signal", "image", "trap 'echo USR1 >/tmp/signal; exit' USR1; echo $$ >/tmp/pid; echo up;"
                                    "while :; do sleep 1; done")
    guest.await_log(b"up\n")
    guest.sh("kill -STOP $(cat /tmp/pid)")
    guest.until("grep -i 'State:.T' /proc/$(cat /tmp/pid)/status")
    guest.sh("kill -CONT $(cat /tmp/pid)")
    guest.ensure("ordinary", "image", "echo $$ >/tmp/pid; echo next; exec sleep 9999")
    guest.await_log(b"next\n")
    expect("the signal", guest.sh("cat /tmp/signal"), "USR1")
    guest.until("grep 'TracerPid:.0' /proc/$(cat /tmp/pid)/status; ! grep -x cocoon-watch /proc/*/comm")


@check
def makes_an_init_process_1(guest):
    earlier = guest.sh("sleep 9999 >/dev/null 2>&1 & echo $!")
    guest.ensure("init", "image", "echo once; cd /data; umask 27; ulimit -n 999; exec env X=x /init 'a b' '' 5>&1")
    run = b"once\n2 a b x /data 7 8 50 0027 999 cocoon\n"
    guest.await_log(run)
    expect("the log", guest.log()[1], run)
    guest.call("probe", "200", "grep", "-q", "a b", "/proc/1/cmdline")
    guest.sh("echo hello >/proc/1/fd/1; kill -USR1 1", code=None)
    guest.await_log(run + b"hello\n" + run)
    guest.sh("rm /tmp/stopped")
    guest.ensure("deaf", "image", "exec /init deaf 5>&1")
    guest.await_log(b"cocoon\n")
    guest.ensure("no init", "none")
    expect("afterwards", guest.sh(f"kill {earlier}; cat /tmp/stopped /proc/1/comm"), "clean\ncocoon-guest")


@check
def ends_an_init_although_a_command_has_no_reader(guest):
    guest.ensure("before the stall", "image", "exec /init stall 5>&1")
    guest.until("grep stall /proc/1/cmdline")
    guest.sh("exit 3", code=3)
    with guest.connect("agent.sock", {"type": "exec", "argv": ["yes"]}) as responses:
        guest.until('io=/proc/$(pidof yes)/io; before=$(cat $io); sleep 3; [ "$before" = "$(cat $io)" ]')
        guest.ensure("after the stall", "own", "sleep", "9999")
        expect("its end", next(one for one in responses if one["type"] == "exit")["exit_code"], 137)


@check
def bounds_the_log(guest):
    output = b"".join(b"%99d\n" % n for n in range(1, 20001))
    guest.ensure("g", "image", """awk 'BEGIN { while (n++ < 20000) printf "%99d\\n", n }'; exec sleep 9999""")
    guest.await_log(b" 20000\n")
    (number, offset), kept = guest.log()
    expect("the last MiB", (len(kept), kept == output[offset:]), (1 << 20, True))
    expect("from a cursor", guest.log(number, len(output) - 3), ([number, len(output) - 3], b"00\n"))


@check
def changes_the_images_files_as_root(guest):
    guest.sh("printf 'root:x:0:0::/root:\\napp:x:0:0::/root:\\n' >/etc/passwd")
    inode = guest.sh("stat -c %i /data")
    expect("a renamed directory and a hard link", guest.sh("mv /data /moved; echo 2 >/moved/one; stat -c %i /moved; cat /moved/two"), f"{inode}\n2")


@check
def follows_a_builds_records(guest):
    """Later checks need the record as it was. The image's USER is root by now."""
    report = 'echo $(id -u) $(id -g) $PWD $A $B $HOME'
    guest.sh(r"cp /.cocoon/image /tmp/image; printf 'env=A=built\0workdir=/tmp\0user=7:50\0' >>/.cocoon/image")
    try:
        expect("a command", guest.sh(report), "7 50 /tmp built image /")
        expect("the verb run", [guest.call("run", user, "sh", "-c", report).stdout for user in ("", "root")],
               [b"7 50 /tmp built image /\n", b"0 0 /tmp built image /root\n"])
        guest.sh("echo user=0 >>/.cocoon/image", code=1)
        guest.sh(f"{PROGRAM} hosted run root true", code=126)
        for words, code in ((["root"], 2), (["absent", "true"], 126), (["root", "absent"], 127)):
            guest.call("run", *words, code=code)
    finally:
        guest.call("run", "0", "cp", "/tmp/image", "/.cocoon/image")


def check_trust(guest, *call):
    first, second = (f"# BEGIN Cocoon egress CA\n{roots}\n# END Cocoon egress CA\n" for roots in ("first", "second"))
    link, debian, rhel = "/etc/cocoon/ca-bundle.crt", "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"
    variables = "echo $SSL_CERT_FILE $REQUESTS_CA_BUNDLE $GIT_SSL_CAINFO $NODE_EXTRA_CA_CERTS"
    clear = "rm -r /etc/cocoon /usr/local/share/ca-certificates"
    guest.run(*call, stdin=first[:-5].encode(), code=73)
    expect("variables without a CA", guest.sh(variables), "")
    guest.run(*call, stdin=first.encode())
    guest.write_variables("export GIT_SSL_CAINFO='own'\n")
    expect("an image without roots", guest.sh(f"cat {debian} /usr/local/share/ca-certificates/*; {variables}"),
           f"{first}{first}{link} {link} own {link}")
    guest.call("env-remove")
    guest.sh(f"{clear} /etc/ssl; mkdir -p /etc/pki/tls/certs /etc/pki/ca-trust/source/anchors;"
             f"printf public >/etc/pki/real; ln -s ../../real {rhel}")
    guest.run(*call, stdin=first.encode())
    guest.run(*call, stdin=second.encode())
    expect("a linked bundle after a rotation",
           guest.sh(f"cat /etc/pki/real /etc/pki/ca-trust/source/anchors/*; readlink {link}; stat -Lc %a /etc/cocoon {link}"),
           f"public\n{second}{second}{rhel}\n755\n644")
    guest.sh("mount -o bind /etc/pki /etc/pki; mount -o remount,bind,ro /etc/pki")
    guest.run(*call, stdin=second.encode())
    guest.run(*call, stdin=first.encode(), code=72)
    guest.sh(f"umount /etc/pki; {clear} /etc/pki")


def check_trust_settings(guest, *call):
    """Returns the files of sudo, PAM, login shells and systemd."""
    def install():
        guest.run(*call, stdin=b"# BEGIN Cocoon egress CA\nroot\n# END Cocoon egress CA\n")
        return guest.sh(f"cd /etc; stat -c %i {files}"), guest.sh(f"cd /etc; cat {files}")
    link, own = "/etc/cocoon/ca-bundle.crt", "#GIT_SSL_CAINFO=off\nSSL_CERT_FILE=own"
    files, clear = "own/env* sudoers.d/* profile.d/* systemd/*.d/*", "rm -rf environment sudoers.d profile.d systemd security"
    guest.sh(f"cd /etc; {clear}; mkdir own security systemd; mount -t tmpfs -o size=8k own own; ln -s own/env environment;"
             f"printf '{own}' >own/env; chown 7:8 own/env; chmod 640 own/env; echo >own/ballast;"
             "echo REQUESTS_CA_BUNDLE DEFAULT=own >security/pam_env.conf;"
             "echo DefaultEnvironment=GIT_SSL_CAINFO=own >systemd/system.conf")
    install()
    expect("the user's file on a full disk", guest.sh("cd /etc/own; rm ballast; ls; cat env"), f"env\n{own}")
    inodes, text = install()
    expect("the user's file", guest.sh("cat /etc/own/env"), f"{own}\n# Cocoon egress CA\nNODE_EXTRA_CA_CERTS={link}")
    expect("modes and owners", guest.sh(f"cd /etc; stat -c %a:%u:%g {files}").split(), ["640:7:8", "440:0:0", "644:0:0", "644:0:0"])
    expect("systemd's variables", re.findall(r"DefaultEnvironment=(\w+)", text), ["SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS"])
    expect("a login shell", guest.sh("unset GIT_SSL_CAINFO; SSL_CERT_FILE=own; . /etc/profile.d/*; echo $SSL_CERT_FILE $GIT_SSL_CAINFO"), f"own {link}")
    expect("the files after a repeat", install(), (inodes, text))
    guest.sh(f"cd /etc; umount own; {clear} own cocoon ssl /usr/local/share/ca-certificates")
    return text


@check
def installs_the_egress_ca_as_the_script_does(guest):
    program, script = (PROGRAM, "trust"), ("sh", "-c", (REPO / "vk-cocoon/runtime/trust.sh").read_text())
    check_trust(guest, *program)
    check_trust(guest, *script)
    expect("the script's settings", check_trust_settings(guest, *script), check_trust_settings(guest, *program))


@check
def mounts_volumes_with_the_images_files(guest):
    expect("mounts of the disk", sorted(guest.sh("awk '$3 == \"ext4\" { print $2 }' /proc/mounts").split()),
           [*(f"/etc/{name}" for name in ("hostname", "hosts", "machine-id", "resolv.conf")),
            "/home/app/.cache/pip", "/new/volume", "/store", "/tmp/a/b",
            *(f"/var/lib/{name}" for name in ("buildkit", "containerd", "containers", "docker", "rancher"))])
    expect("the files", guest.sh("cd /store; stat -c '%A %u %g %Y' . inner/one pipe; readlink link").split("\n"),
           ["drwxr-s--- 7 0 1700000000", "-rws--x--x 7 9 1700000000", "prw-r--r-- 0 0 1700000000", "absent"])
    expect("a hard link", guest.sh("echo stored >>/store/inner/one; rm /store/pipe; cat /store/two"), "1\nstored")
    guest.sh("cd /var/lib/docker; mkdir u w m; mount -t overlay -o lowerdir=/bin,upperdir=u,workdir=w o m; touch m/a; umount m")


@check
def loads_modules_on_demand(guest):
    guest.sh("[ ! -e /sys/module/bridge ]; rm /bin/modprobe; ip link add br0 type bridge; ip link add dummy0 type dummy;"
             "ip link delete dummy0; [ -e /sys/module/stp ]")
    expect("modes", guest.sh("stat -c %a /dev/net/tun /dev/fuse /dev/loop-control").split(), ["666", "666", "600"])
    guest.sh("/.cocoon/modprobe -va br-netfilter nbd nbds_max=3 ext4; [ -e /proc/sys/net/bridge ]")
    expect("a parameter", guest.sh("cat /sys/module/nbd/parameters/nbds_max"), "3")
    expect("the message names it", "module absent" in guest.sh("/.cocoon/modprobe absent 2>&1", code=1), True)
    guest.sh("/.cocoon/modprobe -r nbd", code=2)
    guest.sh("busybox modprobe veth; [ -e /sys/module/veth ]")


@check
def runs_the_init_of_busybox(guest):
    guest.sh("printf '::sysinit:/bin/echo booted\\n::shutdown:/bin/touch /tmp/halted\\n' >/etc/inittab")
    guest.ensure("busybox", "own", "/sbin/init")
    guest.await_log(b"booted\n")
    orphan = guest.sh("grep -x init /proc/1/comm >&2; sleep 1 >/dev/null 2>&1 & echo $!")
    guest.until(f"[ ! -e /proc/{orphan} ]")
    guest.ensure("after busybox", "own", "sleep", "9999")
    guest.sh("[ -e /tmp/halted ]")


@check
def stays_small(guest):
    """The processes share the whole program, which is always in memory."""
    private = guest.sh("for name in $(grep -l ^cocoon- /proc/[0-9]*/comm); do grep Pss_Anon ${name%/*}/smaps_rollup || :; done").split()[1::3]
    kib = sum(map(int, private)) + (BUILD / "cocoon-guest").stat().st_size // 1024
    print(f"     {kib} KiB resident in {len(private)} processes")
    expect("at most 2 MiB, with a session", len(private) >= 5 and kib <= 2048, True)


@check
def refuses_to_run_elsewhere(guest):
    guest.sh(f"mkdir -p /box; mount -t tmpfs box /box; mkdir /box/modules; cp {PROGRAM} /box/init")
    for script in (f"{PROGRAM} setup name=wrong vm=1", PROGRAM, f"unshare -mpf {PROGRAM}", "unshare -mpf chroot /box /init"):
        expect(script, "refusing to run" in guest.sh(f"{script} 2>&1", code=2), True)
    expect("the name", guest.sh("umount /box; hostname"), "first")


@check
def survives_an_oom_kill(guest):
    guest.ensure("h", "image", "echo $$ >/tmp/pid; echo started; exec sleep 9999")
    guest.run("dd", "if=/dev/zero", "of=/dev/null", "bs=450M", "count=1", code=137)
    guest.sh("dmesg | grep 'Killed process.*(dd)'; kill -0 $(cat /tmp/pid)")
    expect("the command's starts", guest.log()[1], b"started\n")


@check
def kills_a_trim_before_any_program(guest):
    """The trim takes its memory in one system call, so a SIGSTOP during that stops it with all of it."""
    guest.sh("""dd if=/dev/zero of=/deleted bs=1M count=200; rm /deleted
        (while :; do for process in /proc/[0-9]*; do
            if read _ pages _ <$process/statm && [ $pages -gt 2500 ]; then kill -STOP ${process#/proc/}; exit; fi
        done; done) >/dev/null 2>&1 &""")
    with guest.connect("agent.sock", {"type": "exec", "argv": [PROGRAM, "trim"]}) as responses:
        pid = next(responses)["pid"]
        try:
            guest.until(f"grep 'State:.T' /proc/{pid}/status")
            guest.run("dd", "if=/dev/zero", "of=/dev/null", "bs=300M", "count=1")
        finally:
            guest.sh(f"kill -CONT {pid}", code=None)
        expect("the trim's end", next(responses), {"type": "exit", "exit_code": 137})


@check
def reports_a_sync_only_if_writes_wait(guest):
    guest.sh("mount -t tmpfs none /proc")  # the process that would freeze the disk can no longer escape an OOM kill
    try:
        guest.call("sync", code=1)
    finally:
        guest.sh("umount /proc")
    guest.call("sync")
    guest.call("sync")
    guest.sh("(echo late >/late; touch /dev/shm/written) >/dev/null 2>&1 & sleep 1; [ ! -e /dev/shm/written ]")
    guest.setup("origin=boot")
    guest.until("[ -e /dev/shm/written ]")


@check
def survives_a_fork_bomb(guest):
    cgroup = "/sys/fs/cgroup" + guest.sh("cut -d : -f 3 /proc/self/cgroup; bomb >/dev/null 2>&1 &")
    try:
        guest.until(f"grep 'max [1-9]' {cgroup}/pids.events")
        expect("a pipeline", guest.sh("seq 3 | sort -r | head -n 1"), "3")
        guest.setup("origin=boot")
        guest.call("probe", "200", "true")
        guest.sh(f"[ $(cat {cgroup}/pids.current) -gt 200 ]")
    finally:
        guest.sh(f"echo 1 >{cgroup}/cgroup.kill")
    expect("the command's starts", guest.log()[1], b"started\n")


@check
def restarts_its_services(guest):
    old = guest.sh("cat /tmp/pid; kill -KILL $(pidof cocoon-command)")
    guest.await_log(b"started\nstarted\n")
    guest.until(f"[ ! -e /proc/{old} ]")
    guest.sh("kill -KILL -1", code=None)
    guest.await_log(b"started\nstarted\nstarted\n")


@check
def sets_up_identity_clock_and_password(guest):
    booted = guest.sh("cat /etc/machine-id; date -s @1000000000 >/dev/null")
    now = int(time.time())
    guest.setup("origin=boot", f"time={now}.5", guest.nic(), "lock-root", "of-a-later-release")
    expect("the password", guest.sh("cat /etc/shadow; stat -c '%g %a' /etc/shadow; echo root:own: >/etc/shadow"), "root:*:1::::::\n42 640")
    guest.setup("origin=resume", "vm=another", "time=1", guest.nic(), "keeps-nics", "lock-root")
    with guest.connect("agent.sock", {"type": "reseed", "data": "YWJj", "regen_machine_id": True}) as responses:
        expect("reseed", next(responses), {"type": "exit", "exit_code": 0})
    expect("after a resume", guest.sh(f"[ $(date +%s) -ge {now} ]; cat /etc/machine-id /etc/shadow"), f"{booted}\nroot:own:")
    guest.await_address(guest.ip)
    confirmed = guest.setup("confirm")
    guest.setup("confirm")
    expect("confirmed once", guest.sh("cat /etc/machine-id"), confirmed)
    guest.call("setup", "name=unseeded", "vm=1", "origin=fork", "confirm", code=64 | 2)
    guest.setup(guest.nic(mac="02:00:00:00:00:99"), code=64 | 8)
    guest.call("setup", code=2)


@check
def ignores_an_overtaken_setup(guest):
    with guest.connect("agent.sock", {"type": "exec", "argv": [PROGRAM, "setup", "name=stale", "vm=stale"]}) as responses:
        pid = next(responses)["pid"]
        guest.until(f"! grep 'State:.R' /proc/{pid}/status")
        guest.setup()
    guest.until(f"[ ! -e /proc/{pid} ]")
    expect("the name", guest.sh("hostname"), "first")


@check
def forks_with_open_sessions(guest):
    source = guest.sh("echo '10.1.1.1 mine' >>/etc/hosts; cat /etc/machine-id")
    with guest.connect("agent.sock", {"type": "exec", "argv": ["yes"]}) as writer, \
            guest.connect("agent.sock", {"type": "exec", "argv": ["cat"]}) as reader:
        pids = [next(writer)["pid"], next(reader)["pid"]]
        cli("snapshot", "save", "--name", "saved", guest.name)
    cli("vm", "clone", "--name", "second", "saved")
    fork = Guest("second")
    new_id = fork.setup("origin=fork", fork.nic(), "network", "keeps-nics")
    expect("the fork", fork.sh("kill -0 $(cat /tmp/pid); hostname; cat /etc/machine-id; grep -E 'mine|first' /etc/hosts"), f"second\n{new_id}\n10.1.1.1 mine")
    expect("the boot id, which no command read before the fork", *(one.sh("cat /proc/sys/kernel/random/boot_id") for one in (fork, guest)))
    fork.await_address(fork.ip)
    for pid in pids:
        fork.until(f"[ ! -e /proc/{pid} ]")
    expect("the source", guest.sh("cat /etc/machine-id"), source)
    # At the next boot, one VOLUME is too large to copy, and another is new and surrounds an existing one.
    fork.sh("mkdir -p /data/one; truncate -s 1025M /data/one/large;"
            "ln -sfn var/lib /linked; echo kept >/var/lib/docker/file")
    fork.ensure("init", "image", "rm /tmp/stopped; exec /init 5>&1")
    fork.await_log(b"cocoon\n")
    fork.monitor("system_powerdown")
    fork.await_stop()
    cli("vm", "start", fork.name)
    fork.await_agent()
    expect("the end of its init", fork.sh("cat /tmp/stopped"), "clean")
    expect("its volumes", fork.sh("stat -f -c %t /data/one/large /var/lib; cat /var/lib/docker/file").split(),
           [OVERLAY, EXT4, "kept"])
    cli("vm", "rm", "--force", fork.name)


@contextlib.contextmanager
def blocked_reader(guest):
    """Yields the other end of a connection on which a program in the guest waits. It creates /tmp/ended at its end."""
    with socket.create_server((GATEWAY, 0)) as server:
        server.settimeout(PATIENCE)
        guest.sh(f"rm -f /tmp/ended; (nc {GATEWAY} {server.getsockname()[1]} -e cat || :; touch /tmp/ended) >/dev/null 2>&1 &")
        with server.accept()[0] as connection:
            connection.settimeout(PATIENCE)
            yield connection


@check
def ends_connections_only_in_a_new_vm(guest):
    guest.setup(guest.nic(), "keeps-nics")
    with blocked_reader(guest) as connection:
        guest.setup(guest.nic(), "keeps-nics")
        connection.sendall(b"x")
        expect("after a repeated setup", connection.recv(1), b"x")
        guest.setup("vm=same-address", guest.nic(), "keeps-nics")
        guest.until("[ -e /tmp/ended ]")


@contextlib.contextmanager
def dhcp_server(guest, ip, resolver):
    """Leases last an hour, and are to be renewed after 2 s."""
    with tempfile.TemporaryDirectory() as folder:
        settings = pathlib.Path(folder, "settings")
        settings.write_text(f"interface {BRIDGE}\nstart {ip}\nend {ip}\nstatic_lease {guest.mac} {ip}\npidfile {folder}/pid\n"
                            f"lease_file {folder}/leases\nopt subnet 255.255.255.0\nopt router {GATEWAY}\nopt dns {resolver}\n"
                            "opt mtu 1400\nopt lease 3600\nopt 0x3a 00000002\n")
        with subprocess.Popen(["busybox", "udhcpd", "-f", settings], stderr=subprocess.DEVNULL) as server:
            try:
                yield
            finally:
                server.kill()


@check
def keeps_a_dhcp_lease(guest):
    with dhcp_server(guest, "10.77.0.100", "10.77.0.53"):
        guest.setup(f"nic={guest.mac},,")
        guest.await_address("10.77.0.100")
        expect("options", guest.sh("cat /etc/resolv.conf /sys/class/net/eth0/mtu"), "nameserver 10.77.0.53\n1400")
    guest.sh("echo 'search mine' >>/etc/resolv.conf")
    with dhcp_server(guest, "10.77.0.100", "10.77.0.54"):
        guest.until("grep 10.77.0.54 /etc/resolv.conf")
        expect("an edited file", guest.sh("cat /etc/resolv.conf"), "nameserver 10.77.0.54\nsearch mine")
    guest.setup("vm=moved", f"nic={guest.mac},,", "keeps-nics")
    # This connection begins after the setup, and before the new lease.
    with blocked_reader(guest), dhcp_server(guest, "10.77.0.101", GATEWAY):
        guest.await_address("10.77.0.101")
        guest.until("[ -e /tmp/ended ]")
        # A NIC that is plugged in needs no setup.
        guest.sh("cd /sys/bus/virtio/drivers/virtio_net; device=$(echo virtio*); echo $device >unbind; echo $device >bind")
        guest.await_address("10.77.0.101")


@check
def gives_a_replaced_nic_its_name(guest):
    guest.setup(guest.nic("10.77.0.102", "02:00:00:00:00:02"), "keeps-nics")
    # cocoon-qemu cannot plug a NIC in, so this one is made to look new.
    guest.sh(f"ip link set eth0 down; ip address flush eth0; ip link set eth0 address {guest.mac}; ip link set eth0 name eth1")
    guest.setup("vm=replaced", guest.nic(), "network")
    guest.await_address(guest.ip)


@check
def works_and_reboots_with_a_full_disk(guest):
    guest.sh(f"rm {PROGRAM}; echo lost >/file; fallocate -l 11G /full || sync; cat /dev/zero >>/full", code=1)
    guest.write_variables("export A='secret'\n")
    guest.ensure("i", "image", "trap 'sleep 1; echo ending; echo kept 1<>/file' TERM; echo $A; sleep 9999 & wait", variables="required")
    guest.await_log(b"secret\n")
    new_id = guest.setup("name=third", "vm=third", "origin=fork", guest.nic("10.77.0.103"), "keeps-nics")
    guest.run("reboot", code=None)
    # cocoon-qemu stops a VM that reboots. Its next boot has the command line of the first.
    guest.await_stop()
    cli("vm", "start", guest.name)
    guest.await_agent()
    expect("after the boot", guest.sh("rm /full; echo $A; hostname; cat /etc/machine-id /file /moved/two"), f"image\nthird\n{new_id}\nkept\n2")
    expect("a volume", guest.sh("[ ! -e /store/pipe ]; cat /store/two"), "1\nstored")
    guest.await_address("10.77.0.103")


@check
def serves_without_any_files(guest):
    guest.sh("rm -rf /dev/null /dev/urandom /etc /run /.cocoon /bin", code=1)
    guest.setup(guest.nic(), "lock-root")
    expect("the message names it", b'USER "app"' in guest.run("true", code=126).stderr, True)


def run_checks(chosen, results):
    cli("image", "import", "plain", stdin=image())
    cli("vm", "run", "--name", "first", "--cpu", "1", "--memory", "512M", "--storage", "10G", "plain")
    guest = Guest("first")
    for function in chosen:
        results.run(function, guest)
    if results.failed:
        print(cli("vm", "logs", "--tail", "30", "first").stdout.decode(errors="replace"))


def main():
    chosen, results = choose(CHECKS), Results()
    enter_namespace()
    with tempfile.TemporaryDirectory(prefix="guest-") as folder:
        plugin = {"type": "bridge", "bridge": BRIDGE, "ipam": {"type": "host-local", "subnet": "10.77.0.0/24"}}
        pathlib.Path(folder, "guests.conflist").write_text(json.dumps({"cniVersion": "1.0.0", "name": "guests", "plugins": [plugin]}))
        os.environ.update(COCOON_ROOT_DIR=f"{folder}/root", COCOON_RUN_DIR=f"{folder}/run", COCOON_CNI_CONF_DIR=folder, COCOON_DNS=GATEWAY)
        try:
            run_checks(chosen, results)
        finally:
            for name in ("first", "second"):
                cli("vm", "rm", "--force", name, code=None)
    return results.finish()


if __name__ == "__main__":
    sys.exit(main())
