#!/usr/bin/env python3
"""cocoon-qemu starts a probe in the place of QEMU and of each disk tool. The probe must reach none of the files, processes and
listeners that this test has made. No guest boots."""
import contextlib
import fcntl
import json
import os
import pathlib
import re
import shutil
import socket
import struct
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
import qemu_bundles  # noqa: E402
from case_runner import Results, Skipped, choose  # noqa: E402
from cases import PATIENCE, expect, expect_in  # noqa: E402
from cluster import REPO, Mismatch, enter_namespace, wait  # noqa: E402
from oci_layout import entry, tar_of  # noqa: E402

BUILD = REPO / "build" / (os.environ.get("VARIANT") or "release")
QEMU, NOBODY = "qemu-system-x86_64", 65534
IMAGE = tar_of([entry(name, b"x") for name in (".cocoon/cocoon-guest", "boot/vmlinuz-cocoon", "boot/initrd.img-cocoon")])
IMPORT = ["image", "import", "image"]
# With more vCPUs, the stand-in would first be asked for its version, and would never start as a guest.
RUN = ["vm", "run", "--cpu", "1", "--nics", "0", "--memory", "512M", "image", "--name"]
TARGETS = ["file", "file-above-root", "file-through-process", "writable-directory", "process-in-proc", "process-by-signal",
           "tcp", "socket", "abstract-socket", "vsock", "own-tap", "tap-mac", "tap-persistence", "sigcont", "later-sigcont", "threads"]
TAP_FD, TUNSETIFF, IFF_TAP = 11, 0x400454CA, 2
NETWORK = {"name": "own", "plugins": [{"type": "bridge", "bridge": "own", "ipam": {"subnet": "10.88.0.0/24"}}]}
OPTIONAL_TARGETS = ["keyring", "io_uring", "kernel-userfaultfd"]  # a kernel may lack them


def compile_program(path, text, *sources):
    subprocess.run(["gcc", "-D_GNU_SOURCE", "-static", "-pthread", "-o", path, *sources, "-x", "c", "-"], input=text, text=True, check=True)
    return path


def reached(output):
    if not (found := re.search(r"reached \[(.*) \]", output)):
        raise Mismatch(f"the probe did not run: {output}")
    return found[1].split()


def user_map():
    return pathlib.Path("/proc/self/uid_map").read_text().split()


def expect_confined(what, output, allowed=()):
    # The kernel does not limit the machine's root, which may be the only user of our namespace.
    expect(f"what {what} reaches", reached(output), [*allowed, *(["threads"] if user_map() == ["0", "0", "1"] else [])])


class Lab:
    """Any user of the machine can reach its targets."""

    def __init__(self, stack):
        self.dir = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="cocoon-jail-")))
        self.dir.chmod(0o755)
        self.cli = shutil.copy(BUILD / "cocoon-qemu", self.dir)
        self.env = {"PATH": os.environ["PATH"], "COCOON_ROOT_DIR": f"{self.dir}/root", "COCOON_QEMU_ACCELERATOR": "tcg"}
        (self.dir / "public").touch()
        port = stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        for prefix in ("", "\0"):
            stack.enter_context(socket.create_server(f"{prefix}{self.dir}/socket", family=socket.AF_UNIX))
        (self.dir / "socket").chmod(0o777)
        expect("import", self.call([self.cli, *IMPORT]), "")
        targets = (f"const char target_directory[] = {json.dumps(str(self.dir))};"
                   f"const int test_pid = {os.getpid()}, target_pid = {self.start_neighbour(stack)}, target_port = {port};")
        self.probe = compile_program(self.dir / "probe", targets, REPO / "test/witness/jail_probe.c")

    def call(self, words, **variables):
        return subprocess.run(words, env=self.env | variables, input=IMAGE, capture_output=True, check=False).stderr.decode()

    def path_with(self, name, program):
        (folder := self.dir / f"{program.name}-as-{name}").mkdir(exist_ok=True)
        shutil.copy(program, folder / name)
        return f"{folder}:{self.env['PATH']}"

    def start_neighbour(self, stack):
        """Another guest, whose QEMU only waits. Returns its pid."""
        idle = compile_program(self.dir / "idle", "#include <unistd.h>\nint main(void) { return sleep(600); }")
        stack.callback(self.call, [self.cli, "vm", "rm", "--force", "neighbour"])
        with subprocess.Popen([self.cli, *RUN, "neighbour"], env=self.env | {"PATH": self.path_with(QEMU, idle)}) as launch:
            def started():
                pids = [json.loads(path.read_text()).get("pid") for path in self.dir.glob("root/qemu/vms/*.json")]
                return any(pids) and pathlib.Path(f"/proc/{pids[0]}/comm").read_text().startswith("qemu") and pids[0]
            try:
                return wait("the other guest's process", PATIENCE, started)
            finally:
                launch.kill()


def confines_the_programs_of_the_distribution(lab):
    for name, words in ((QEMU, [*RUN, "vm"]), ("mkfs.ext4", [*RUN, "vm"]), ("tar2sqfs", IMPORT), ("rdsquashfs", IMPORT)):
        expect_confined(name, lab.call([lab.cli, *words], PATH=lab.path_with(name, lab.probe)))


def confines_the_qemu_of_a_bundle(lab):
    bundle, home = lab.dir / "bundle", lab.dir / "home"
    for name in ("etc", "lib64", "usr/bin"):
        (bundle / name).mkdir(parents=True)
    (bundle / "id").touch()
    shutil.copy(lab.probe, bundle / "usr/bin" / QEMU)
    compile_program(bundle / "usr/bin/mkfs.ext4", "int main(void) { return 0; }")
    program = qemu_bundles.install(home, BUILD, bundle)
    expect_confined(QEMU, lab.call([program, *RUN, "vm"]))
    expect("import by a program that the chart has not installed", lab.call([shutil.copy(lab.cli, program.parent), *IMPORT]), "")
    shutil.rmtree(home / "qemu/first")
    expect_in("without the current bundle", "open QEMU's bundle", lab.call([program, *IMPORT]))


def confines_qemu_in_a_user_namespace(lab):
    words, root = [lab.cli], lab.dir / "user"
    root.mkdir()
    if user_map()[2] != "1":
        os.chown(root, NOBODY, NOBODY)
        words[:0] = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", "unshare", "-r"]
        if refusal := lab.call([*words[:-1], "true"]):
            raise Skipped(refusal.strip())
    expect("import", lab.call([*words, *IMPORT], COCOON_ROOT_DIR=root), "")
    expect_confined(QEMU, lab.call([*words, *RUN, "vm"], COCOON_ROOT_DIR=root, PATH=lab.path_with(QEMU, lab.probe)))


def has_taps():
    return os.access("/dev/net/tun", os.W_OK)


def leaves_qemu_only_what_it_needs_of_its_tap(lab):
    if not has_taps():
        raise Skipped("a tap needs /dev/net/tun")
    (lab.dir / "cni").mkdir()
    (lab.dir / "cni/own.conflist").write_text(json.dumps(NETWORK))
    output = lab.call([lab.cli, *RUN[:4], *RUN[6:], "vm"], PATH=lab.path_with(QEMU, lab.probe), COCOON_CNI_CONF_DIR=lab.dir / "cni")
    expect_confined(QEMU, output, ["own-tap"])


def says_why_it_cannot_confine(lab):
    expect_in("without the capability", "CAP_SYS_ADMIN", lab.call(["setpriv", "--bounding-set=-sys_admin", lab.cli, *RUN, "vm"]))
    (script := lab.dir / "script").write_text("#!/bin/sh\n")
    script.chmod(0o755)
    expect_in("a wrapper", "is a script", lab.call([lab.cli, *IMPORT], PATH=lab.path_with("tar2sqfs", script)))


def the_probe_reaches_every_target_without_a_jail(lab):
    with open("/dev/net/tun" if (has_tap := has_taps()) else os.devnull, "r+b", buffering=0) as tap:
        if has_tap:
            fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", b"probe", IFF_TAP))
        done = subprocess.run(["bash", "-c", f'exec "$0" {TAP_FD}<&0', lab.probe], stdin=tap, capture_output=True, text=True, check=False)
    expect("what it reaches", [each for each in reached(done.stderr) if each not in OPTIONAL_TARGETS],
           [each for each in TARGETS if has_tap or "tap" not in each])


def main():
    os.umask(0o022)
    chosen, results = choose([
        confines_the_programs_of_the_distribution, confines_the_qemu_of_a_bundle, confines_qemu_in_a_user_namespace,
        leaves_qemu_only_what_it_needs_of_its_tap, says_why_it_cannot_confine, the_probe_reaches_every_target_without_a_jail]), Results()
    with contextlib.ExitStack() as stack:
        lab = Lab(stack)
        for case in chosen:
            results.run(case, lab)
    return results.finish()


if __name__ == "__main__":
    enter_namespace()
    sys.exit(main())
