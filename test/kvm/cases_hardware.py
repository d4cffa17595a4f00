"""The part `hardware` of kvm_check.py: what a guest takes from its host, beside release 0.6.0."""
import json
import re
import shlex

from cases import expect, expect_in
from kvm_host import PROCESSOR, KvmHost

NEW, PREVIOUS = "cocoon", "cocoon-qemu-0.6.0"
RUN = "COCOON_QEMU_MACHINE=pc-q35-10.0 COCOON_DNS=10.88.0.1 {} vm run --name {} --cpu 1 --memory 512M --network guests busybox"
GAINED, LOST = "mmxext", "cr8legacy"  # at the host's second boot; 0.6.0 compares neither


def ask(host: KvmHost, vm: str, script: str) -> str:
    return host.run(f"{NEW} vm exec {vm} -- sh -c {shlex.quote(script)}")


def boot(host: KvmHost, program: str, vm: str) -> None:
    host.run(RUN.format(program, vm))
    ask(host, vm, "cat /proc/sys/kernel/random/boot_id > /dev/shm/boot")


def uso_after_resume(host: KvmHost, vm: str) -> str:
    """Bits 54 to 56 of the NIC's features. The guest must have its memory and its network."""
    return ask(host, vm, "cmp /proc/sys/kernel/random/boot_id /dev/shm/boot && ping -c1 -W5 10.88.0.1 > /dev/null && "
                         "cut -c 55-57 /sys/class/net/eth0/device/features")


def flags(host: KvmHost, vm: str) -> set[str]:
    return set(ask(host, vm, "grep ^flags /proc/cpuinfo").split())


def option(host: KvmHost, vm: str, prefix: str) -> list[str]:
    """The parts of QEMU's argument that begins so."""
    pid = json.loads(host.run(f"{NEW} vm inspect {vm}"))["pid"]
    [word] = [word for word in host.run(f"cat /proc/{pid}/cmdline").split("\0") if word.startswith(prefix)]
    return word.split(",")


def offered(host: KvmHost, program: str) -> set[str]:
    return set(re.findall("^Platform: (.*)", host.run(f"{program} version"), re.MULTILINE)[0].split(","))


def needed(host: KvmHost, program: str, snapshot: str) -> set[str]:
    return set(json.loads(host.run(f"{program} disk inspect {snapshot}"))["platform"].split(","))


def description(host: KvmHost, snapshot: str) -> str:
    return f"$COCOON_ROOT_DIR/snapshot/localfile/{json.loads(host.run(f'{NEW} snapshot inspect {snapshot}'))['id']}/machine.json"


def a_new_guest_lacks_uso_and_performance_counters(host: KvmHost) -> None:
    boot(host, NEW, "pinned")
    host.run(f"{NEW} vm hibernate --name pinned pinned; {NEW} vm restore pinned pinned")
    expect("USO", uso_after_resume(host, "pinned"), "000")
    cpu = option(host, "pinned", "base,")
    expect("hidden features", flags(host, "pinned") & {"svm", "perfctr_core", "arch_perfmon", "pdcm", "arch_capabilities"}, set())
    expect("its clock", ask(host, "pinned", "cat /sys/devices/system/clocksource/*/current_clocksource"), "kvm-clock")
    expect("enforce, and counters", ("enforce" in cpu, [part for part in cpu if re.match("pmu|perf", part)]), (True, []))
    expect("what its own host lacks", needed(host, NEW, "pinned") - offered(host, NEW), set())


def it_has_every_other_feature_of_a_guest_of_0_6_0(host: KvmHost) -> None:
    boot(host, PREVIOUS, "earlier")
    expect("flags that differ", flags(host, "earlier") ^ flags(host, "pinned"), {"arch_capabilities"})
    host.run(f"{NEW} vm hibernate --name pinned-last pinned")


def a_guest_of_0_6_0_keeps_its_hardware(host: KvmHost) -> None:
    host.run(f"{PREVIOUS} vm hibernate --name earlier earlier; {NEW} vm restore earlier earlier")
    expect("USO and the CPU", (uso_after_resume(host, "earlier"), option(host, "earlier", "host")), ("111", ["host", "-vmx", "-svm"]))
    host.run(f"{NEW} vm hibernate --name later earlier")
    expect("the traits that it needs", needed(host, NEW, "later"), needed(host, PREVIOUS, "earlier"))
    host.run(f"{NEW} vm rm --force earlier")


def refuses_a_snapshot_without_a_feature_that_0_6_0_ignored(host: KvmHost) -> None:
    traits = offered(host, NEW)
    expect("what it lacks", needed(host, NEW, "pinned") - traits, {f"cpuid.{LOST}"})
    expect("the feature that it has gained", f"cpuid.{GAINED}" in traits, True)
    expect_in("the refusal", f"needs the CPU feature {LOST}", host.run(f"! {NEW} vm restore pinned pinned"))


def a_description_adds_no_option(host: KvmHost) -> None:
    file = description(host, "pinned")
    saved = json.loads(host.run(f"cat {file}"))
    del saved["cpuid"][LOST]  # as the reference describes

    def write(cpuid: object) -> None:
        host.run(f"echo {shlex.quote(json.dumps(saved | {'cpuid': cpuid}))} > {file}")
    for change in ({"pmu": True}, {"model-id": "a,pmu=on"}, {"min-level": 1 << 31}, {"avx2": "on"}):
        write(saved["cpuid"] | change)
        expect_in(f"with {change}", "feature pmu" if "pmu" in change else "is damaged", host.run(f"! {NEW} vm restore pinned pinned"))
    write(None)
    expect_in("without one", "lacks the description", host.run(f"! {NEW} vm restore pinned pinned"))
    write(saved["cpuid"])


def a_guest_gains_no_feature_of_its_next_host(host: KvmHost) -> None:
    host.run(f"{NEW} vm restore pinned pinned")
    expect("USO", uso_after_resume(host, "pinned"), "000")
    expect("its CPU has it", f"{GAINED}=on" in option(host, "pinned", "base,"), False)
    host.run(f"{NEW} vm hibernate --name pinned-moved pinned; {NEW} vm rm --force pinned")
    expect("the traits of its next snapshot", needed(host, NEW, "pinned-moved"), needed(host, NEW, "pinned"))


BOOTS = [
    ("hardware", f"{PROCESSOR},-{GAINED}", [
        a_new_guest_lacks_uso_and_performance_counters, it_has_every_other_feature_of_a_guest_of_0_6_0, a_guest_of_0_6_0_keeps_its_hardware]),
    ("hardware", f"{PROCESSOR},-{LOST}", [
        refuses_a_snapshot_without_a_feature_that_0_6_0_ignored, a_description_adds_no_option, a_guest_gains_no_feature_of_its_next_host]),
]
