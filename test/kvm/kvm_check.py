#!/usr/bin/env python3
"""`make kvm-check`: cocoon-qemu and its bundle on nested KVM, with cgroup v2. It needs no KVM on this machine.

Arguments choose among the parts: resources, snapshots, cpu-model, nic, hardware, two-vcpus, upgrade, tracking and oracle."""
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import tempfile

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[2] / folder) for folder in ("test/cluster", "test/vm", "hack")]
import cases_hardware  # noqa: E402
import draft_oracle  # noqa: E402
import guest_dumps  # noqa: E402
import host_root  # noqa: E402
import mapped_memory  # noqa: E402
import plain_images  # noqa: E402
import qemu_bundles  # noqa: E402
import runtime_oracle  # noqa: E402
from case_runner import Results, choose  # noqa: E402
from cases import expect, expect_in  # noqa: E402
from cluster import REPO, Mismatch, enter_namespace  # noqa: E402
from host import QemuHost  # noqa: E402
from host_disk_faults import age  # noqa: E402
from kvm_host import PROCESSOR, WITH_MODELS, KvmHost  # noqa: E402
from pages_image import pages_layout  # noqa: E402

BUILD = REPO / "build/release"
NEW, UNBUNDLED, OLD = "cocoon", "cocoon-qemu", "cocoon-qemu-0.4.0"
PREVIOUS = "cocoon-qemu-0.6.0"
LIMIT_BYTES = (10 << 30) * 17 // 16  # that 0.6.0 sets on the files of a guest with the default storage
SIZE = "--cpu 1 --memory 512M --nics 0"
FILL = ("head -c 200000 /dev/urandom | tee /dev/shm/data > /data; "
        "md5sum /dev/shm/data /data /proc/sys/kernel/random/boot_id > /dev/shm/sums; sync")
ALLOW_KVM = "chgrp 36 /dev/kvm; chmod 660 /dev/kvm"  # for 0.4.0
NEW_MACHINE = "COCOON_QEMU_MACHINE=pc-q35-10.0"
NETWORK = {"name": "guests", "plugins": [{"type": "bridge", "bridge": "guests", "ipam": {"subnet": "10.88.0.0/24"}}]}
SLICE = "/sys/fs/cgroup/cocoon.slice"
ORACLE = pathlib.Path("/home/oracle")
ORACLE_PARTS = {"oracle", "tracking"}
ORACLE_ROUNDS, ORACLE_SEED = int(os.environ.get("ORACLE_ROUNDS", "10")), int(os.environ.get("ORACLE_SEED", "1"))


def prepare_home(home, parts):
    """The programs, a network, and what the parts need."""
    here = QemuHost(home, 1, BUILD)
    shutil.copy(BUILD / UNBUNDLED, home)
    qemu_bundles.install(home, BUILD, qemu_bundles.debian())
    (home / "cni").mkdir()
    (home / "cni/guests.conflist").write_text(json.dumps(NETWORK))
    if ORACLE_PARTS & set(parts):
        here.import_image(runtime_oracle.IMAGE, pages_layout(pathlib.Path(tempfile.mkdtemp(dir=home.parent))))
        guest_dumps.install_tools(home / ORACLE.name, ORACLE.parent / UNBUNDLED)
        runtime_oracle.build_runtime_that_ignores_swap(home / "ignores-swap")
    if set(parts) - ORACLE_PARTS:
        prepare_release(home, here)
        release = pathlib.Path(subprocess.check_output([REPO / "hack/previous-release", "0.6.0"], text=True).strip())
        shutil.copy(release / UNBUNDLED, home / PREVIOUS)
    if "upgrade" in parts:
        prepare_aged_guest(home, here)


def prepare_release(home, here):
    """An image, and a guest that 0.4.0 has emulated and hibernated."""
    release = pathlib.Path(subprocess.check_output([REPO / "hack/previous-release", "0.4.0"], text=True).strip())
    here.sim = shutil.copy(release / UNBUNDLED, home / OLD)
    here.env["COCOON_QEMU_ACCELERATOR"] = "tcg"
    here.import_image("busybox", plain_images.busybox(home.parent / "layout"))
    here.cocoon("vm", "run", "--name", "emulated", *SIZE.split(), "busybox")
    try:
        here.ask("emulated", "sh", "-c", FILL)
        here.cocoon("vm", "hibernate", "--name", "emulated", "emulated")
    finally:
        here.cocoon("vm", "rm", "--force", "emulated")


def prepare_aged_guest(home, here):
    """A snapshot by 0.6.0, whose overlay is 8 MiB short of that release's limit."""
    here.sim = home / PREVIOUS
    here.cocoon("vm", "clone", *runtime_oracle.MAPPED.split(), "--name", "aged", "emulated")
    try:
        here.cocoon("vm", "hibernate", "--name", "aged", "aged")
    finally:
        here.cocoon("vm", "rm", "--force", "aged")
    files = here.root / "snapshot/localfile" / json.loads(here.cocoon("snapshot", "inspect", "aged"))["id"]
    age(files / "cow.raw.delta", LIMIT_BYTES - (8 << 20))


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


def owned(host, vm):
    return mapped_memory.owned(host.run(f"grep -E '^([0-9a-f]+-|Anon)' /proc/{record(host, vm)['pid']}/smaps"))


def passes_the_check_of_the_host(host):
    expect_in("the check", "QEMU starts in its jail", host.run(f"{NEW} host check"))


def resumes_a_kvm_snapshot_of_0_6_0(host):
    host.run(f"{PREVIOUS} vm run --name source {SIZE} busybox")
    shell(host, "source", FILL)
    host.run(f"{PREVIOUS} vm hibernate --name flat source; {NEW} vm restore source flat")
    is_intact(host, "source")
    expect("hypervisor", record(host, "source")["hypervisor"], "qemu-kvm")


def copied_memory_has_huge_pages(host):
    pid = record(host, "source")["pid"]
    mapped, huge = (int(host.run(f"grep ^{field}: /proc/{pid}/smaps_rollup").split()[1]) for field in ("Pss_Shmem", "ShmemPmdMapped"))
    print(f"     {huge} of {mapped} KiB are in huge pages")
    expect("nearly all", huge > 0.95 * mapped > 16 << 10, True)
    host.run(f"{NEW} vm rm --force source")


def compare_idle_forks(host, snapshot):
    found = {}
    for program in (PREVIOUS, NEW):
        vm = f"{snapshot}-by-{program}"
        host.run(f"{program} vm clone {runtime_oracle.MAPPED} --name {vm} {snapshot}")
        shell(host, vm, "sleep 12")  # khugepaged scans every 10 s
        found[program] = owned(host, vm)
        is_intact(host, vm)
        host.run(f"{NEW} vm rm --force {vm}")
    print(f"     idle forks of {snapshot}: {found}")
    expect("it has grown by at most one huge page", found[NEW].mib <= found[PREVIOUS].mib + 2, True)


def an_idle_fork_does_not_grow(host):
    compare_idle_forks(host, "flat")


def a_fork_allocates_and_frees_huge_pages(host):
    host.run(f"{NEW} vm clone {runtime_oracle.MAPPED} --name busy flat")
    shell(host, "busy", mapped_memory.ALLOCATE)
    full = owned(host, "busy")
    shell(host, "busy", mapped_memory.THIN_OUT)
    sums = shell(host, "busy", "md5sum /dev/shm/large")
    host.run(f"{NEW} snapshot save --name thin busy")
    folder = f"$COCOON_ROOT_DIR/snapshot/localfile/{json.loads(host.run(f'{NEW} snapshot inspect thin'))['id']}"
    delta_mib = int(host.run(f"stat -c %s {folder}/memory-ranges.delta")) >> 20
    shell(host, "busy", "rm /dev/shm/large; sleep 20")
    freed = owned(host, "busy")
    print(f"     with 64 MiB of data: {full}; the delta with 4 MiB of it: {delta_mib} MiB; without it: {freed}")
    expect("huge pages, a small delta, and freed memory", (full.huge_mib > 32, delta_mib < 24, freed.mib < full.mib - 24), (True,) * 3)
    host.run(f"{NEW} vm rm --force busy")
    for mode in (runtime_oracle.MAPPED, ""):
        host.run(f"{NEW} vm clone {mode} --name busy thin")
        expect("the data", shell(host, "busy", "md5sum /dev/shm/large"), sums)
        host.run(f"{NEW} vm rm --force busy")


def an_idle_fork_of_scattered_pages_does_not_grow(host):
    compare_idle_forks(host, "thin")


def share_beside_busy_pods(host, vm):
    """The percentage of the host's one processor that the guests get while that one is busy."""
    pods = "/sys/fs/cgroup/kubepods.slice"
    shell(host, vm, "setsid sh -c 'while :; do :; done' > /dev/null 2>&1 & echo $! > /dev/shm/busy")
    usage = f"grep -h usage_usec {SLICE}/cpu.stat {pods}/cpu.stat"
    words = host.run(f"mkdir -p {pods}; echo 2500 > {pods}/cpu.weight; sh -c 'echo 0 > {pods}/cgroup.procs; while :; do :; done' & "
                     f"sleep 0.2; {usage}; sleep 2; {usage}; kill $!").split()
    shell(host, vm, "kill $(cat /dev/shm/busy)")
    guests, others = (int(words[index + 4]) - int(words[index]) for index in (1, 3))
    return round(100 * guests / (guests + others))


def guests_keep_their_share_beside_busy_pods(host):
    def weight_after(script):
        return int(host.run(f"({script}) > /dev/null; cat {SLICE}/cpu.weight"))

    def clone(name, weight, program=NEW):
        return f"{program} vm clone {runtime_oracle.MAPPED} --name {name} --cpu-weight {weight} flat"
    expect("with a guest of 0.6.0", weight_after(clone("old", 2000, PREVIOUS)), 100)
    before = share_beside_busy_pods(host, "old")
    expect("after concurrent starts", weight_after("".join(f"{clone(name, 250)} & " for name in "ab") + "wait"), 2500)
    after = share_beside_busy_pods(host, "old")
    print(f"     the guests get {before} % with 0.6.0, and then {after} %")
    expect("their shares", (before < 10, 45 <= after <= 55), (True, True))
    expect("the kernel's maximum", weight_after(clone("large", 9000)), 10000)
    expect("after a removal", weight_after(f"{NEW} vm rm --force large"), 2500)
    expect("after a crash and a hibernate", weight_after(f"kill -9 {record(host, 'old')['pid']}; sleep 1; {NEW} vm hibernate --name a a"), 250)
    host.run(f"for vm in old a b; do {NEW} vm rm --force $vm; done; test ! -e {SLICE}")


def says_why_it_does_not_use_kvm(host):
    expect_in("without the device", "KVM: /dev/kvm does not exist", host.run(f"mv /dev/kvm /dev/real; {NEW} version"))
    expect_in("with one that fails", "failed to initialize kvm", host.run(f"mknod -m666 /dev/kvm c 1 3; {NEW} version"))
    version = host.run(f"mv /dev/real /dev/kvm; chmod 600 /dev/kvm; {NEW} version")
    expect("with one that only root can open", version.splitlines()[-1], "Hypervisor: qemu-kvm")


def leaves_out_a_feature_that_qemu_refuses(host):
    overstated = f"COCOON_QEMU_TEST=overstated-cpu {NEW}"
    version = host.run(f"{overstated} version 2>&1")
    expect_in("the warning", "guests lack the CPU feature ia64", version)
    expect("the trait, and a refusal", ("cpuid.ia64" in version, "\nCPU:" in version), (False, False))
    host.run(f"{overstated} vm run --name modest {SIZE} busybox")
    expect("the guest runs", shell(host, "modest", "echo yes").strip(), "yes")
    host.run(f"{NEW} vm rm --force modest")
    expect_in("a model that the host lacks", "\nCPU: a test machine with the guests' CPU did not run",
              host.run(f"COCOON_QEMU_CPU_MODEL=Icelake-Server-v1 {NEW} version"))


def boots_without_svm_and_with_huge_pages(host):
    host.run(f"{NEW} vm run --name main {SIZE} --cpu-weight 39 --cpu-quota-us 150000 --cpu-period-us 100000 busybox")
    flags = shell(host, "main", f"{FILL}; grep ^flags /proc/cpuinfo").split()
    expect("svm, and a feature of the host", ("svm" in flags, "bmi2" in flags), (False, True))
    expect("huge pages", huge_kib(host, "main") > 0, True)
    main = record(host, "main")
    blocks, block_bytes = map(int, host.run(f"stat -fc '%b %S' /proc/{main['pid']}/fd/3").split())
    expect("the size of the memory's file system", blocks * block_bytes, 2 * main["config"]["memory"])


def hibernates_resumes_and_clones(host):
    host.run(f"{NEW} vm hibernate --name first main; {NEW} vm restore main first")
    is_intact(host, "main")
    host.run(f"{NEW} snapshot save --name live main; {NEW} vm clone --name fork live")
    is_intact(host, "fork")
    expect("the clone's CPU", processor_of(host, "fork"), processor_of(host, "main"))
    host.run(f"{NEW} vm rm --force fork")


def forks_share_a_base(host):
    def maps_a_base(vm):
        return "/memory-ranges" in host.run(f"cat /proc/{record(host, vm)['pid']}/maps")
    host.run(f"{NEW} vm clone {runtime_oracle.MAPPED} --name sharer live")
    shell(host, "sharer", FILL)
    host.run(f"{NEW} snapshot save --share --name changed sharer; {NEW} vm clone {runtime_oracle.MAPPED} --name second changed")
    for vm in ("sharer", "second"):
        expect(f"{vm} maps a base", maps_a_base(vm), True)
        is_intact(host, vm)
        host.run(f"{NEW} vm rm --force {vm}")


def is_confined(host):
    process = f"/proc/{record(host, 'main')['pid']}"
    expect("its root", host.run(f"cd {process}/root; echo * dev/*"), "dev etc lib64 proc usr dev/kvm dev/null dev/urandom")
    host.run(f"test {process}/exe -ef /home/qemu/first/usr/bin/qemu-system-x86_64")
    expect("namespaces", len(set(host.run(f"for kind in net pid; do readlink {process}/ns/$kind; readlink /proc/1/ns/$kind; done").split())), 4)


def is_charged_for_its_resumed_memory(host):
    vm = record(host, "main")
    host.run(f"{NEW} vm pause main")
    used = int(host.run(f"stat -Lc %b /proc/{vm['pid']}/fd/3")) * 512
    charged = int(host.run(f"grep '^shmem ' {SLICE}/vm-{vm['id']}.scope/memory.stat").split()[1])
    host.run(f"{NEW} vm unpause main")
    expect(f"{charged} of {used} bytes are nearly all", charged > 0.95 * used > 16 << 20, True)


def resumes_on_the_qemu_of_the_distribution(host):
    host.run(f"{UNBUNDLED} vm clone --name local live")
    is_intact(host, "local")
    host.run(f"test /proc/{record(host, 'local')['pid']}/exe -ef /usr/bin/qemu-system-x86_64; {NEW} vm rm --force local")


def has_a_cgroup_only_while_it_runs(host):
    vm = record(host, "main")
    found = host.run(f"cd {SLICE}/vm-{vm['id']}.scope; cat cgroup.controllers cpu.weight cpu.max memory.max cgroup.procs")
    expect("its cgroup", found.splitlines()[:5], ["cpu memory", "39", "150000 100000", "max", str(vm["pid"])])
    host.run(f"{NEW} vm hibernate --name last main; test ! -e {SLICE}")


def resumes_a_kvm_snapshot_of_0_4_0(host):
    host.run(f"{ALLOW_KVM}; {OLD} vm run --name old {SIZE} busybox")
    flags = shell(host, "old", f"{FILL}; grep ^flags /proc/cpuinfo").split()
    expect("svm and huge pages with 0.4.0", ("svm" in flags, huge_kib(host, "old")), (True, 0))
    host.run(f"{OLD} vm hibernate --name old old; {NEW} vm restore old old")
    is_intact(host, "old")
    expect("it keeps its CPU", processor_of(host, "old"), "host")
    host.run(f"{NEW} vm rm --force old")


def resumes_an_emulated_snapshot_of_0_4_0(host):
    host.run(f"{NEW} vm clone --name emulated emulated")
    is_intact(host, "emulated")
    expect("hypervisor", record(host, "emulated")["hypervisor"], "qemu-tcg")


def refuses_a_snapshot_without_its_cpu_feature(host):
    for verb in ("restore main last", "clone --name fork last"):
        expect_in(verb, "needs the CPU feature avx2", host.run(f"! {NEW} vm {verb}"))


def resumes_it_when_the_feature_is_back(host):
    host.run(f"{NEW} vm restore main last")
    is_intact(host, "main")


def lacking(host, snapshot):
    """The traits that would keep the scheduler from choosing this host."""
    offered = re.search("^Platform: (.*)", host.run(f"{NEW} version"), re.MULTILINE)[1]
    return set(json.loads(host.run(f"{NEW} disk inspect {snapshot}"))["platform"].split(",")) - set(offered.split(","))


def boots_with_a_named_model(host):
    """Later models need CMPXCHG16B, which this host hides."""
    for vm, model in (("named", "Opteron_G1-v1"), ("native", "host")):
        host.run(f"COCOON_QEMU_CPU_MODEL={model} {NEW} vm run --name {vm} {SIZE} busybox")
        flags = shell(host, vm, f"{FILL}; grep ^flags /proc/cpuinfo").split()
        expect(f"{vm} has sse2, bmi2 and svm", [flag in flags for flag in ("sse2", "bmi2", "svm")], [True, vm == "native", False])
        host.run(f"{NEW} vm hibernate --name {vm} {vm}")
        expect(f"what {vm} lacks on its own host", lacking(host, vm), set())
    expect_in("an earlier release", "the snapshot's cpu is", host.run(f"{ALLOW_KVM}; ! {OLD} vm clone --name back named"))


def refuses_a_model_that_it_lacks(host):
    expect("lacking", lacking(host, "named"), {"model.Opteron_G1-v1"})
    expect_in("the refusal", "the snapshot is kept", host.run(f"! {NEW} vm clone --name refused named"))


def resumes_only_the_named_model_on_another_cpu(host):
    expect("native lacks", lacking(host, "native"), {"cpu.AuthenticAMD-18-1", "cpuid.avx2"})
    expect_in("the refusal", "the snapshot's host_cpu is", host.run(f"! {NEW} vm clone --name refused native"))
    host.run(f"{NEW} vm clone --name moved named")
    is_intact(host, "moved")
    expect("its CPU", processor_of(host, "moved"), "Opteron_G1-v1,enforce,-vmx,-svm")
    expect("its topology", cases_hardware.option(host, "moved", "1,cores="), ["1", "cores=1"])
    expect("named lacks", lacking(host, "named"), set())
    host.run(f"{NEW} vm hibernate --name moved moved")
    expect("its next snapshot needs", json.loads(host.run(f"{NEW} disk inspect moved"))["platform"],
           "qemu-kvm,pc-q35-7.2,vendor.AuthenticAMD,model.Opteron_G1-v1")


def keeps_its_network_over_a_hibernate(host):
    ping = "ping -c1 -W5 10.88.0.1"
    host.run(f"{NEW_MACHINE} COCOON_DNS=10.88.0.1 {NEW} vm run --name online --cpu 1 --memory 512M --network guests busybox")
    shell(host, "online", f"{FILL}; {ping}")
    host.run(f"{NEW} vm hibernate --name online online; {NEW} vm restore online online")
    is_intact(host, "online")
    shell(host, "online", ping)
    host.run(f"busybox ping -c1 -W5 10.88.0.2; {NEW} vm rm --force online")


def keeps_two_vcpus_over_a_hibernate(host):
    # The vCPUs share one processor, so one that waits for the other spins until its time slice ends.
    host.run("busybox mount -t debugfs none /sys/kernel/debug; cd /sys/kernel/debug/sched; "
             "echo HRTICK > features; echo 100000 > base_slice_ns")
    on_each = "for mask in 1 2; do taskset $mask cut -d ' ' -f 39 /proc/self/stat; done"
    host.run(f"{NEW_MACHINE} {NEW} vm run --name pair --cpu 2 --memory 512M --nics 0 busybox")
    expect("vCPUs that run a command", shell(host, "pair", f"{FILL}; {on_each}").split(), ["0", "1"])
    host.run(f"{NEW} vm hibernate --name pair pair; {NEW} vm restore pair pair")
    is_intact(host, "pair")
    expect("after the resume", shell(host, "pair", on_each).split(), ["0", "1"])


def write_past_the_limit(host, vm):
    """Returns the exit status."""
    return shell(host, vm, "for i in $(seq 60); do cat /dev/shm/data; done > /large && sync /large; echo $?").split()[-1]


def lifts_the_limit_of_0_6_0(host):
    """That needs CAP_SYS_RESOURCE, which this host has, and a container may lack."""
    host.run(f"{PREVIOUS} vm clone {runtime_oracle.MAPPED} --name early aged")
    expect("the check", json.loads(host.run(f"{NEW} vm check early")), {"stopped_by": "", "has_file_size_limit": False})
    expect("the write", write_past_the_limit(host, "early"), "0")
    expect("past the limit", int(host.run(f"stat -Lc %s /home/host-1/run/qemu/{record(host, 'early')['id']}/cow.qcow2")) > LIMIT_BYTES, True)
    is_intact(host, "early")
    host.run(f"{NEW} vm rm --force early")


def saves_a_guest_that_has_reached_the_limit_of_0_6_0(host):
    """After its errors, the guest's ext4 opens no file until it is mounted again."""
    def state(when):
        found = shell(host, "late", "touch /new; md5sum /dev/shm/data /proc/sys/kernel/random/boot_id /data; wc -c /large; "
                                    "echo $(dmesg | grep -c 'I/O error, dev') failed requests")
        print(f"     {when}: {found}".replace("\n", "; "), flush=True)
        return sorted(found.splitlines())
    host.run(f"{PREVIOUS} vm clone {runtime_oracle.MAPPED} --name late aged")
    older = shell(host, "late", "md5sum /data")
    expect("the write fails", write_past_the_limit(host, "late") != "0", True)
    shell(host, "late", "for i in $(seq 60); do touch /new || break; sync; sleep 1; done")  # the journal aborts at its next commit
    expect_in("0.6.0's hibernate", "query-migrate", host.run(f"! {PREVIOUS} vm hibernate --name late late"))
    before = state("with 0.6.0")
    host.run(f"{NEW} vm hibernate --name late late; {NEW} vm restore {runtime_oracle.MAPPED} late late")
    expect("its memory and files", state("after the resume"), before)
    host.run(f"{NEW} vm hibernate --name again late; {NEW} vm start late")
    expect("the older file", older in state("after a cold boot"), True)
    shell(host, "late", "cp /data /copy && sync /copy")
    host.run(f"{NEW} vm rm --force late")


def oracle_with_swap(host):
    def swap_out(vm):
        """The kernel reports an error if it reclaims less than was asked for."""
        swapped = host.run(f"cd {SLICE}/vm-{vm['id']}.scope; echo 1G 2> /dev/null > memory.reclaim || cat memory.swap.current")
        expect(f"{swapped} bytes in swap are over 1 MiB", int(swapped) > 1 << 20, True)
    return draft_oracle.DraftOracle(host.run, ORACLE, ORACLE_SEED, swap_out)


def boot_oracle(host):
    host.run("busybox fallocate -l 1G /home/swap; chmod 600 /home/swap; busybox mkswap /home/swap; busybox swapon /home/swap; "
             f"busybox mount -t tmpfs none {ORACLE}/dumps")
    oracle = oracle_with_swap(host)
    oracle.boot()
    expect("hypervisor", oracle.record(oracle.name)["hypervisor"], "qemu-kvm")
    return oracle


def drafts_with_tracking_equal_dumps(host):
    oracle = boot_oracle(host)
    oracle.play_drafts(ORACLE_ROUNDS, untracked_share=0)
    oracle.report(draft_oracle.REREAD, "swapped out")
    expect("drafts with tracking", oracle.done[draft_oracle.TRACKED], ORACLE_ROUNDS)
    oracle.cocoon(f"vm rm --force {oracle.name}")


def snapshots_of_mapped_guests_equal_dumps(host):
    oracle = boot_oracle(host)
    oracle.play(ORACLE_ROUNDS)
    oracle.report(*guest_dumps.FORMS.values(), "swapped out")
    oracle.cocoon(f"vm hibernate --name oracle {oracle.name}")


def ignoring_swapped_pages_is_caught(host):
    oracle = oracle_with_swap(host)
    oracle.cocoon(f"vm clone {runtime_oracle.MAPPED} --name mutant oracle")
    oracle.shell("mutant", "pages write /dev/shm/a 0 1 7")
    oracle.swap_out(oracle.record("mutant"))
    host.run(f"ln -sf /home/ignores-swap {ORACLE}/runtime")
    oracle.cocoon("snapshot save --name mutant mutant")
    try:
        oracle.compare("mutant")
    except guest_dumps.WrongPages as wrong:
        print(f"     the mutant is caught: {str(wrong).partition('wrong pages: ')[2].strip()}")
        return
    raise Mismatch("the mutant has survived")


# The part, the host's processor, and the steps.
BOOTS = [
    ("resources", PROCESSOR, [passes_the_check_of_the_host, resumes_a_kvm_snapshot_of_0_6_0, copied_memory_has_huge_pages]),
    ("resources", PROCESSOR, [guests_keep_their_share_beside_busy_pods]),
    ("resources", PROCESSOR, [a_fork_allocates_and_frees_huge_pages]),
    ("resources", PROCESSOR, [an_idle_fork_of_scattered_pages_does_not_grow]),
    ("resources", PROCESSOR, [an_idle_fork_does_not_grow]),
    ("snapshots", PROCESSOR, [
        says_why_it_does_not_use_kvm, boots_without_svm_and_with_huge_pages, hibernates_resumes_and_clones, forks_share_a_base,
        is_confined, is_charged_for_its_resumed_memory, resumes_on_the_qemu_of_the_distribution, has_a_cgroup_only_while_it_runs,
        resumes_a_kvm_snapshot_of_0_4_0, resumes_an_emulated_snapshot_of_0_4_0]),
    ("snapshots", f"{PROCESSOR},-avx2", [refuses_a_snapshot_without_its_cpu_feature]),
    ("snapshots", PROCESSOR, [resumes_it_when_the_feature_is_back]),
    ("cpu-model", f"{WITH_MODELS},model=1", [boots_with_a_named_model]),
    ("cpu-model", f"{WITH_MODELS},model=3,-avx2", [resumes_only_the_named_model_on_another_cpu]),
    ("refused-cpu", PROCESSOR, [leaves_out_a_feature_that_qemu_refuses]),
    ("cpu-model", PROCESSOR, [refuses_a_model_that_it_lacks]),
    ("nic", PROCESSOR, [keeps_its_network_over_a_hibernate]),
    *cases_hardware.BOOTS,
    ("two-vcpus", PROCESSOR, [keeps_two_vcpus_over_a_hibernate]),
    ("upgrade", PROCESSOR, [lifts_the_limit_of_0_6_0, saves_a_guest_that_has_reached_the_limit_of_0_6_0]),
    ("tracking", PROCESSOR, [drafts_with_tracking_equal_dumps]),
    ("oracle", PROCESSOR, [snapshots_of_mapped_guests_equal_dumps, ignoring_swapped_pages_is_caught]),
]


def main(parts):
    results = Results()
    os.environ["PATH"] += ":/usr/sbin"
    with tempfile.TemporaryDirectory(prefix="cocoon-kvm-") as name:
        directory = pathlib.Path(name)
        prepare_home(directory / "home", parts)
        host = KvmHost(directory, directory / "home")
        for part, processor, steps in BOOTS:
            if part in parts:
                with host.booted(processor):
                    for step in steps:
                        results.run(step, host)
    return results.finish()


if __name__ == "__main__":
    chosen = choose(dict.fromkeys(part for part, _, _ in BOOTS))
    host_root.cached()  # both download, which the namespace would prevent
    qemu_bundles.debian()
    enter_namespace()
    sys.exit(main(chosen))
