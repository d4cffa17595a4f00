#!/usr/bin/env python3
"""vk-cocoon's setup.sh and trust.sh in real shells, with real mounts, interfaces and account files. Arguments choose cases.

Each case runs in namespaces of its own, below an empty root with a read-only /usr. In a user namespace the kernel refuses to
set the clock or to reseed, so `date -s` and perl are stand-ins, as are systemctl, udevadm and cloud-init. /proc/sys and
/dev/urandom are plain files."""
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from case_runner import Results, choose

SCRIPT = (Path(__file__).resolve().parents[2] / "vk-cocoon/provider/guest/setup.sh").read_text()
TRUST = (Path(__file__).resolve().parents[2] / "vk-cocoon/runtime/trust.sh").read_text()
CLOCK, ENTROPY, IDENTITY, NETWORK, PASSWORD = (64 + bit for bit in (1, 2, 4, 8, 16))
BOOT_ID, NEW_ID, CLI_ID, SEED = "a" * 32, "b" * 32, "c" * 32, "d" * 64
UNITS = "/etc/systemd/network"
STAND_INS = {
    "date": '[ "$2" = -s ] || exec cat /clock\n/bin/date -d "$3" +%s >/clock',
    "sleep": '[ "$1" = 30 ] || exec /bin/sleep 0.001\nuntil [ -e /later ]; do /bin/sleep 0.05; done',
    **dict.fromkeys(("perl", "python3", "systemctl", "udevadm", "cloud-init"), 'echo "${0##*/} $*" >>/calls'),
}


def expect(what, have, want):
    if have != want:
        sys.exit(f"{what}: have {have!r}, want {want!r}")


def run(command):
    subprocess.run(command.split(), check=True)


def read(path):
    return Path(path).read_text().strip()


def write(path, text):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(text + "\n")


def stand_in(name, body):
    write(f"/stand-ins/{name}", f"#!/bin/sh\n{body}")
    os.chmod(f"/stand-ins/{name}", 0o755)


def mac(number):
    return f"02:00:00:00:00:{number:02}"


def unit_path(number):
    return f"{UNITS}/10-{mac(number).replace(':', '')}.network"


def unit(number, rest="\nDNS=10.9.9.9"):
    return f"[Match]\nMACAddress={mac(number)}\n\n[Network]\nAddress=10.0.{number}.2/24\nGateway=10.0.{number}.1{rest}"


def links():
    return {name: read(f"/sys/class/net/{name}/address") for name in os.listdir("/sys/class/net") if name.startswith("e")}


def plug(**numbers):
    """Replaces all NICs, as a clone on Cloud Hypervisor does."""
    for name in links():
        run(f"ip link delete {name}")
    for name, number in numbers.items():
        run(f"ip link add {name} address {mac(number)} type veth peer name peer{number}")


def enter_guest(root):
    expect("process id and user map", (os.getpid(), read("/proc/self/uid_map").split()[2]), (1, "1"))
    subprocess.run(["mount", "-t", "tmpfs", "root", root], check=True)
    os.chdir(root)
    for name in ("usr", "bin", "sbin", "lib", "lib64"):
        if os.path.islink(f"/{name}"):
            os.symlink(os.readlink(f"/{name}"), name)
        elif os.path.isdir(f"/{name}"):
            os.mkdir(name)
            run(f"mount --bind -o ro /{name} {name}")
    for name in ("proc", "sys", "run"):
        os.mkdir(name)
    write("dev/null", "")
    write("cmdline", "console=hvc0 cocoon.hostname=main rw")
    for words in ("-t proc -o ro proc proc", "-t tmpfs sys proc/sys", "-t sysfs -o ro sys sys", "--bind /dev/null dev/null",
                  "--bind cmdline proc/cmdline"):
        run(f"mount {words}")
    os.chroot(".")
    os.environ["PATH"] = "/stand-ins:/usr/sbin:/usr/bin:/sbin:/bin"
    for name, body in STAND_INS.items():
        stand_in(name, body)
    files = {"/etc/machine-id": BOOT_ID, "/etc/hostname": "mine", "/proc/sys/kernel/hostname": "mine", "/clock": "1000",
             "/proc/sys/vm/drop_caches": "", "/dev/urandom": "", "/calls": "", "/etc/login.defs": "", unit_path(1): unit(1),
             "/etc/passwd": "root:x:0:0::/root:/bin/sh", "/etc/shadow": "root:$6$public:1:0:99999:7:::\nuser:$6$own:1::::::"}
    for path, text in files.items():
        write(path, text)
    plug(eth0=1)


def set_up(number, *words, name="main", origin="resume", status=0, script=SCRIPT, dhcp=False):
    """In the VM of that number, whose first NIC has the same number."""
    nic = f"nic={mac(number)}," + ("," if dhcp else f"10.0.{number}.2/24,10.0.{number}.1")
    done = subprocess.run(["sh", "-c", 'eval "$(cat)"; exit 1', "cocoon-setup", f"name={name}", f"vm=vm{number}",
                           f"origin={origin}", nic, *words], executable=os.environ["GUEST_SHELL"], check=False, timeout=60,
                          input=f"seed={SEED} new_id={NEW_ID}\n{script}", text=True, capture_output=True)
    expect(f"exit status in vm{number}", done.returncode, status)


def identity():
    return read("/etc/machine-id"), read("/etc/hostname"), read("/proc/sys/kernel/hostname")


def etc():
    paths = (folder / name for folder, _, names in Path("/etc").walk() for name in names)  # glob would import a module
    return {str(path): read(path) for path in paths if path.is_file()}


def cli_replaces_the_id():
    try:
        write("/etc/machine-id", CLI_ID)
    except OSError:
        return False
    return True


def let_the_protection_end():
    write("/later", "")
    # This is process 1, so the script's background processes are its children.
    try:
        while True:
            os.wait()
    except ChildProcessError:
        os.unlink("/later")


def root_hash():
    return read("/etc/shadow").split(":")[1]


def boot_changes_nothing():
    before = etc()
    set_up(1, "time=999.5", origin="boot")
    set_up(1)
    expect("files, calls and clock", (etc(), read("/calls"), read("/clock")), (before, "", "1000"))
    expect("the id is writable", cli_replaces_the_id(), True)


def resume_is_the_same_machine():
    set_up(1, origin="boot")
    own = "\nDNS=10.9.9.9\nAddress=192.0.2.1/32\n\n[Route]\nGateway=192.0.2.9\n# a\\b $(c)"
    write(f"{UNITS}/10-twelve-chars.network", f"[Match]\nMACAddress={mac(77)}")
    others = {path: text for path, text in etc().items() if path != unit_path(1)}
    write(unit_path(1), unit(1, own))
    cli_replaces_the_id()
    for number in (2, 3):
        plug(eth1=number)
        # The record decides, whatever the node believes.
        set_up(number, "network", "cloud-image", "time=5000.25", origin="fork")
        cli_replaces_the_id()
        expect("files", etc(), {**others, unit_path(number): unit(number, own)})
        expect("links", links(), {"eth0": mac(number)})
    expect("eth0 is up", int(read("/sys/class/net/eth0/flags"), 16) & 1, 1)
    expect("clock and page cache", (read("/clock"), read("/proc/sys/vm/drop_caches")), ("5000", ""))
    expect("cloud-init ran", "cloud-init" in read("/calls"), False)
    expect("restarts of networkd", read("/calls").count("restart systemd-networkd"), 2)
    let_the_protection_end()
    expect("identity", identity(), (BOOT_ID, "mine", "mine"))
    expect("the id is writable", cli_replaces_the_id(), True)


def fork_is_another_machine_once():
    set_up(1, origin="boot")
    write("/var/lib/dbus/machine-id", BOOT_ID)
    plug(eth1=2)
    set_up(2, "network")
    plug(eth1=3)
    set_up(3, "network", "cloud-image", name="fork")
    cli_replaces_the_id()
    expect("identity", (*identity(), read("/var/lib/dbus/machine-id")), (NEW_ID, "fork", "fork", NEW_ID))
    expect("seed and reseeds", (read("/dev/urandom"), read("/calls").count("0x5207")), (SEED, 2))
    write("/etc/hostname", "renamed")
    set_up(3, "network", "cloud-image", name="fork", origin="fork")
    let_the_protection_end()
    expect("identity after a repeat", identity(), (NEW_ID, "renamed", "fork"))
    expect("runs of cloud-init", read("/calls").count("cloud-init clean"), 1)


def fork_of_a_template_with_a_transient_id():
    write("/run/machine-id", BOOT_ID)
    run("mount --bind -o ro /run/machine-id /etc/machine-id")
    plug(eth1=2)
    set_up(2, name="fork", origin="fork", dhcp=True)
    let_the_protection_end()
    expect("identity and links", (identity(), links()), ((NEW_ID, "fork", "fork"), {"eth0": mac(2)}))


def resume_without_a_record():
    write("/run/systemd/journal/seqnum", "")
    write(f"/var/log/journal/{BOOT_ID}/system.journal", "")
    cli_replaces_the_id()
    plug(eth1=2)
    set_up(2, "network")
    expect("identity and links", (identity(), links()), ((BOOT_ID, "mine", "mine"), {"eth0": mac(2)}))
    expect("units", [read(path) for path in Path(UNITS).iterdir()], [unit(2)])
    for name, age in (("main", 3600), ("sub-agent", 0)):
        let_the_protection_end()
        shutil.rmtree("/run/cocoon-guest")
        cli_replaces_the_id()
        os.utime("/etc/machine-id", (time.time() - age,) * 2)
        set_up(2, name=name)
        expect(f"{name}, whose id is not that of the boot", identity(), (CLI_ID, "mine", "mine"))


def two_nics_keep_their_names():
    plug(eth0=1, eth1=11)
    set_up(1, f"nic={mac(11)},,", origin="boot")
    plug(eth2=2, eth0=12)
    set_up(2, f"nic={mac(12)},,", "network")
    expect("links", links(), {"eth0": mac(2), "eth1": mac(12)})
    expect("units", (read(unit_path(2)), read(unit_path(12))),
           (unit(2), f"[Match]\nMACAddress={mac(12)}\n\n[Network]\nDHCP=ipv4\n\n[DHCPv4]\nClientIdentifier=mac"))


def firecracker_gets_its_mac():
    os.unlink(unit_path(1))
    set_up(2, "network", "keeps-nics")
    expect("link and unit", (links(), read(unit_path(2))), ({"eth0": mac(2)}, unit(2, "")))


def root_is_locked_after_boot_and_fork():
    shadow = read("/etc/shadow")
    write("/run/cloud-init/enabled", "")
    set_up(1, "lock-root", origin="boot", status=PASSWORD)
    write("/etc/shadow", shadow)
    os.symlink("/calls", "/run/cloud-init/result.json")
    set_up(1, "lock-root", origin="boot")
    expect("root and user", (root_hash(), "user:$6$own:" in read("/etc/shadow")), ("*", True))
    write("/etc/shadow", shadow.replace("public", "chosen"))
    plug(eth1=2)
    set_up(2, "lock-root")
    expect("after a resume", root_hash(), "$6$chosen")
    plug(eth1=3)
    set_up(3, "lock-root", name="fork")
    expect("in a fork", root_hash(), "*")


def failures_are_reported_by_part():
    set_up(1, script="", status=1)
    set_up(1, script=SCRIPT.removesuffix('main "$@"\n'), status=1)
    for name, body in {"perl": "false", "python3": "false", "systemctl": "false", "date": "echo 1", "chpasswd": "true"}.items():
        stand_in(name, body)
    set_up(1, "time=5.0", origin="boot", status=CLOCK)
    set_up(1, "lock-root", status=PASSWORD)
    plug(eth1=2)
    set_up(2, "network", name="fork", status=ENTROPY | NETWORK)
    expect("identity", identity(), (NEW_ID, "fork", "fork"))
    plug(eth1=3, eth0=50)
    set_up(3, name="fork", status=IDENTITY)
    expect("another interface keeps its name", links(), {"eth0": mac(50), "eth1": mac(3)})


def pool_guest_is_confirmed_once():
    """A boot needs no reseed, but its image has a machine id. A fork fails until it has been reseeded."""
    for program in ("perl", "python3"):
        stand_in(program, "false")
    set_up(1, "confirm")
    expect("identity after a boot", identity(), (NEW_ID, "main", "main"))
    plug(eth1=2)
    for _ in range(2):
        set_up(2, "confirm", name="fork", status=ENTROPY)
    stand_in("perl", STAND_INS["perl"])
    set_up(2, "confirm", name="fork")
    expect("identity and reseeds", (identity(), read("/calls").count("0x5207")), ((NEW_ID, "fork", "fork"), 1))
    let_the_protection_end()
    shutil.rmtree("/run/cocoon-guest")
    write("/etc/machine-id", BOOT_ID)
    plug(eth1=3)
    set_up(3, "confirm", name="fork")
    expect("identity after a reboot and a move", identity(), (BOOT_ID, "fork", "fork"))


def agent_survives_oom_kills():
    os.makedirs("/run/systemd/system")
    for origin in ("boot", "resume"):
        set_up(1, origin=origin)
        let_the_protection_end()
    expect("the drop-in", read("/run/systemd/system/cocoon-agent.service.d/10-cocoon-oom.conf"), "[Service]\nOOMPolicy=continue")
    expect("calls", read("/calls"), "systemctl daemon-reload")


def egress_ca_survives_a_rebuild_of_the_bundle():
    def install(name):
        roots = subprocess.check_output(f"openssl req -x509 -config /dev/null -newkey ed25519 -nodes -keyout /key -subj /CN={name}".split(),
                                        text=True, stderr=subprocess.DEVNULL)
        subprocess.run(["sh", "-c", TRUST], executable=os.environ["GUEST_SHELL"], check=True, timeout=60, text=True,
                       input=f"# BEGIN Cocoon egress CA\n{roots}# END Cocoon egress CA\n")
        write(f"/{name}.crt", roots)

    def trusted():
        return [name for name in ("public", "first", "second") if subprocess.run(
            f"openssl verify -trusted /etc/cocoon/ca-bundle.crt /{name}.crt".split(), check=False, capture_output=True).returncode == 0]

    install("public")
    expect("with a read-only /usr", trusted(), ["public"])
    run("mount -t tmpfs local /usr/local")
    install("first")
    expect("after a rotation", trusted(), ["first"])
    shutil.copy("/public.crt", "/usr/local/share/ca-certificates")
    write("/etc/ca-certificates.conf", "")
    os.environ["TMPDIR"] = "/run"
    run("update-ca-certificates")
    expect("after a rebuild", trusted(), ["public", "first"])
    install("second")
    expect("after another rotation", trusted(), ["public", "second"])


CASES = {case.__name__: case for case in (
    boot_changes_nothing, resume_is_the_same_machine, fork_is_another_machine_once, fork_of_a_template_with_a_transient_id,
    resume_without_a_record, two_nics_keep_their_names, firecracker_gets_its_mac, root_is_locked_after_boot_and_fork,
    failures_are_reported_by_part, pool_guest_is_confirmed_once, agent_survives_oom_kills,
    egress_ca_survives_a_rebuild_of_the_bundle)}


def run_in_guest(root, name, shell):
    subprocess.run(["unshare", "--map-root-user", "--mount", "--net", "--uts", "--ipc", "--pid", "--kill-child", sys.executable,
                    __file__, "--inside", root, name], env={**os.environ, "GUEST_SHELL": shell}, check=True, timeout=120)


def main():
    if sys.argv[1:2] == ["--inside"]:
        enter_guest(sys.argv[2])
        return CASES[sys.argv[3]]()
    results = Results()
    with tempfile.TemporaryDirectory(prefix="cocoon-guest-") as root:
        for name in choose(CASES):
            for shell in ("sh", "bash"):
                results.run(run_in_guest, root, name, shell, name=f"{name} in {shell}")
    return results.finish()


if __name__ == "__main__":
    sys.exit(main())
