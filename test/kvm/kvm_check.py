#!/usr/bin/env python3
"""`make kvm-check`: cocoon-qemu on nested KVM, with cgroup v2. It needs no KVM on this machine."""
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import time

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[2] / folder) for folder in ("test/cluster", "hack")]
import plain_images  # noqa: E402
from cases import expect, expect_in  # noqa: E402
from cluster import REPO, Mismatch, enter_namespace  # noqa: E402
from host import QemuHost  # noqa: E402
from kvm_host import PROCESSOR, KvmHost  # noqa: E402

BUILD = REPO / "build/release"
NEW, OLD = "cocoon-qemu", "cocoon-qemu-0.4.0"
SIZE = "--cpu 1 --memory 512M --nics 0"
FILL = ("head -c 200000 /dev/urandom | tee /dev/shm/data > /data; "
        "md5sum /dev/shm/data /data /proc/sys/kernel/random/boot_id > /dev/shm/sums; sync")
ALLOW_KVM = "chgrp 36 /dev/kvm; chmod 660 /dev/kvm"
SLICE = "/sys/fs/cgroup/cocoon.slice"


def prepare_home(home):
    """Both programs, an image, and a guest that 0.4.0 has emulated and hibernated."""
    release = pathlib.Path(subprocess.check_output([REPO / "hack/previous-release", "0.4.0"], text=True).strip())
    here = QemuHost(home, 1, BUILD)
    shutil.copy(BUILD / NEW, home / NEW)
    here.sim = shutil.copy(release / NEW, home / OLD)
    here.env["COCOON_QEMU_ACCELERATOR"] = "tcg"
    here.import_image("busybox", plain_images.busybox(home.parent / "layout"))
    here.cocoon("vm", "run", "--name", "emulated", *SIZE.split(), "busybox")
    try:
        here.ask("emulated", "sh", "-c", FILL)
        here.cocoon("vm", "hibernate", "--name", "emulated", "emulated")
    finally:
        here.cocoon("vm", "rm", "--force", "emulated")


def shell(host, vm, script):
    return host.run(f"{NEW} vm exec {vm} -- sh -c {shlex.quote(script)}")


def record(host, vm):
    return json.loads(host.run(f"{NEW} vm inspect {vm}"))


def is_intact(host, vm):
    expect("checksums", shell(host, vm, "echo 1 > /proc/sys/vm/drop_caches; md5sum -c /dev/shm/sums").count(": OK"), 3)


def processor_of(host, vm):
    words = host.run(f"cat /proc/{record(host, vm)['pid']}/cmdline").split("\0")
    return words[words.index("-cpu") + 1]


def huge_kib(host, vm):
    return int(re.search(r"ShmemPmdMapped: +(\d+)", host.run(f"cat /proc/{record(host, vm)['pid']}/smaps_rollup"))[1])


def says_why_it_does_not_use_kvm(host):
    expect_in("with mode 0600", "qemu-tcg\nKVM: only its owner can open /dev/kvm", host.run(f"{NEW} version"))
    expect_in("without the device", "KVM: /dev/kvm does not exist", host.run(f"mv /dev/kvm /dev/real; {NEW} version"))
    expect_in("with one that fails", "failed to initialize kvm", host.run(f"mknod -m666 /dev/kvm c 1 3; {NEW} version"))
    version = host.run(f"mv /dev/real /dev/kvm; {ALLOW_KVM}; {NEW} version")
    expect("after the remedy", version.splitlines()[-1], "Hypervisor: qemu-kvm")


def boots_without_svm_and_with_huge_pages(host):
    host.run(f"{NEW} vm run --name main {SIZE} --cpu-weight 39 --cpu-quota-us 150000 --cpu-period-us 100000 busybox")
    flags = shell(host, "main", f"{FILL}; grep ^flags /proc/cpuinfo").split()
    expect("svm, and a feature of the host", ("svm" in flags, "bmi2" in flags), (False, True))
    expect("huge pages", huge_kib(host, "main") > 0, True)


def hibernates_resumes_and_clones(host):
    host.run(f"{NEW} vm hibernate --name first main; {NEW} vm restore main first")
    is_intact(host, "main")
    host.run(f"{NEW} snapshot save --name live main; {NEW} vm clone --name fork live")
    is_intact(host, "fork")
    expect("the clone's CPU", processor_of(host, "fork"), "host,-vmx,-svm")
    host.run(f"{NEW} vm rm --force fork")


def has_a_cgroup_for_cpu_only_while_it_runs(host):
    vm = record(host, "main")
    found = host.run(f"cd {SLICE}/vm-{vm['id']}.scope; cat cgroup.controllers cpu.weight cpu.max cgroup.procs")
    expect("its cgroup", found.splitlines()[:4], ["cpu", "39", "150000 100000", str(vm["pid"])])
    host.run(f"{NEW} vm hibernate --name last main; test ! -e {SLICE}")


def resumes_a_kvm_snapshot_of_0_4_0(host):
    host.run(f"{OLD} vm run --name old {SIZE} busybox")
    flags = shell(host, "old", f"{FILL}; grep ^flags /proc/cpuinfo").split()
    expect("svm and huge pages with 0.4.0", ("svm" in flags, huge_kib(host, "old")), (True, 0))
    host.run(f"{OLD} vm hibernate --name old old; {NEW} vm restore old old")
    is_intact(host, "old")
    expect("it keeps its CPU", processor_of(host, "old"), "host")
    host.run(f"{NEW} vm rm --force old")


def is_resumed_by_0_4_0(host):
    host.run(f"{OLD} vm clone --name back last")
    is_intact(host, "back")
    host.run(f"{OLD} vm rm --force back")


def resumes_an_emulated_snapshot_of_0_4_0(host):
    host.run(f"{NEW} vm clone --name emulated emulated")
    is_intact(host, "emulated")
    expect("hypervisor", record(host, "emulated")["hypervisor"], "qemu-tcg")


def refuses_a_snapshot_without_its_cpu_feature(host):
    for verb in ("restore main last", "clone --name fork last"):
        expect_in(verb, "needs the CPU feature avx2", host.run(f"{ALLOW_KVM}; ! {NEW} vm {verb}"))


def resumes_it_when_the_feature_is_back(host):
    host.run(f"{ALLOW_KVM}; {NEW} vm restore main last")
    is_intact(host, "main")


BOOTS = [
    (PROCESSOR, [says_why_it_does_not_use_kvm, boots_without_svm_and_with_huge_pages, hibernates_resumes_and_clones,
                 has_a_cgroup_for_cpu_only_while_it_runs, resumes_a_kvm_snapshot_of_0_4_0, is_resumed_by_0_4_0,
                 resumes_an_emulated_snapshot_of_0_4_0]),
    (f"{PROCESSOR},-avx2", [refuses_a_snapshot_without_its_cpu_feature]),
    (PROCESSOR, [resumes_it_when_the_feature_is_back]),
]


def passes(step, host):
    begun = time.monotonic()
    try:
        step(host)
    except Mismatch as error:
        print(f"FAIL {step.__name__}: {error}", flush=True)
        return False
    print(f"ok   {step.__name__} ({time.monotonic() - begun:.0f} s)", flush=True)
    return True


def main():
    results = []
    os.environ["PATH"] += ":/usr/sbin"
    with tempfile.TemporaryDirectory(prefix="cocoon-kvm-") as name:
        directory = pathlib.Path(name)
        prepare_home(directory / "home")
        host = KvmHost(directory, directory / "home")
        for processor, steps in BOOTS:
            with host.booted(processor):
                results += [passes(step, host) for step in steps]
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return int(not all(results))


if __name__ == "__main__":
    enter_namespace()
    sys.exit(main())
