"""What each part of hack/check runs. A new test/integration/test_*.py runs in CI without an entry here."""
import dataclasses
import os
import pathlib

from .step import ALL_SLOTS, BACKGROUND, Step

VECTORS, OBSERVED = pathlib.Path("build/vectors.log"), pathlib.Path("build/observed.log")
MAKE = f"make -s -j{len(os.sched_getaffinity(0))}"
VM_SLOTS = 3  # an emulated guest needs a processor to itself

QUICK_SUITES = "isolation hibernation claims egress tooling".split()
# Slow, and their subjects seldom change, so CI leaves them out.
SLOW_SUITES = """month bad_input guests kubelet_serving bad_sets kubelet_clients edits kubelet_stop encryption_faults registries faults lost_hosts
    hosts everyday kubelet_scrape image_commands client_faults claim_kills pre_copy guest_sizes python_env fleet_upgrade lost_vms""".split()
# Each of these steps starts one control plane for several suites.
GROUPS = {"suites-state": "maintenance record ownership named_snapshots".split(),  # the last one removes a CRD
          "suites-pools": "pools pool_upkeep sandbox_views writers".split(),
          "suites-node": "cli_releases command downloads idle incremental".split(),
          "suites-images": "images image_guards runtimes".split()}
# They start early, so that none runs alone at the end.
LONGEST_SUITES = "tunnel kubelet host_setup network sequences readme chart".split()
NEEDS = (dict.fromkeys("admission crd image_merge python_env runner tooling".split(), "")
         | dict.fromkeys("activator_policy egress fleet_upgrade host_setup network network_status plugin sandbox_terms tunnel".split(), "firewall"))

SERVERS = Step("servers", "hack/kube versions && hack/kube helm", needs="namespaces")
BUILD = Step("build", f"{MAKE} all build/release/sim")
BOOT_LAYER = Step("boot-layer", f"{MAKE} boot-layer", needs="namespaces", after=("build",))
CLIENTS = Step("clients", "hack/kubelet-tools && hack/python-client && hack/python-e2b", needs="namespaces")


@dataclasses.dataclass
class Part:
    preparation: list[Step]  # downloads and builds, which tests must not do side by side or without a network
    steps: list[Step]

    def choose(self, names: list[str]) -> list[Step]:
        """With the builds that they wait for, so that none tests an old program."""
        builds = {other for step in self.steps if step.name in names for other in step.after if other.startswith("build-")}
        return [step for step in self.steps if step.name in {*names, *builds}]


def suite(name: str) -> Step:
    # With broken requests, a case of test_faults takes up to minutes. `make faults` runs those.
    arguments = " --plain" if name == "faults" else ""
    after = ("e2e-prepared",) if name == "readme" else ()  # both follow the manual, which builds into build/images
    return Step(f"test_{name}", f"test/integration/test_{name}.py{arguments}", needs=NEEDS.get(name, "namespaces"), after=after)


def in_turn(steps: list[Step]) -> list[Step]:
    return [dataclasses.replace(step, after=step.after + tuple(other.name for other in steps[:index]))
            for index, step in enumerate(steps)]


def static() -> Part:
    commands = {f"lint-{name}": f"hack/lint {name}" for name in "format spelling python ruff shell mypy yields tidy clang".split()}
    commands |= {"interfaces": "test/compat/interfaces.py", "test_interfaces": "test/compat/test_interfaces.py",
                 "mutants-check": "test/mutants/run --check"}
    return Part([], [Step(name, command, slots=2) for name, command in commands.items()])


def quick() -> Part:
    return Part([SERVERS, dataclasses.replace(BUILD, command=f"{BUILD.command} unit-build"), BOOT_LAYER], [
        Step("tree", "hack/check-tree"),
        Step("docs", "hack/check-docs"),
        Step("observability-rules", "hack/check-observability --self-test"),
        Step("observability-source", "hack/check-observability"),
        Step("sim", "test/sim/check build/release/sim first-seeds", BACKGROUND),
        Step("demo", "python3 test/cluster/demo.py", needs="namespaces"),
        Step("unit", "hack/run-unit build/release", ALL_SLOTS - 1),
        Step("test_real_vm", "test/integration/test_real_vm.py", 2, needs="vms"),
        *map(suite, QUICK_SUITES)])


def long_steps(slow_suites: list[str]) -> list[Step]:
    listed = {"real_vm", *QUICK_SUITES, *SLOW_SUITES, *LONGEST_SUITES}.union(*GROUPS.values())
    found = {path.stem.removeprefix("test_") for path in pathlib.Path("test/integration").glob("test_*")}
    return [
        Step("build-asan", f"{MAKE} all unit-build build/asan/sim VARIANT=asan", BACKGROUND),
        Step("sim-seeds", "test/sim/check build/release/sim more-seeds", BACKGROUND),
        Step("sim-crash-points", "test/sim/check build/release/sim crash-points", BACKGROUND),
        Step("sim-asan", "test/sim/check build/asan/sim sanitizers", BACKGROUND, after=("build-asan",)),
        *(Step(name, f"test/integration/together.py {' '.join(suites)}", needs="namespaces") for name, suites in GROUPS.items()),
        *map(suite, LONGEST_SUITES + slow_suites + sorted(found - listed)),
        Step("sim-conformance", "test/sim/conformance build/release/sim"),
        Step("demo-asan", "VARIANT=asan DEMO_PATIENCE=120 python3 test/cluster/demo.py --no-host-loss", needs="namespaces",
             after=("build-asan",)),
        # The release build has tried every crash point of the unit tests; here each costs three times as much.
        Step("unit-asan", "CC_SWEEP_STEP=5 hack/run-unit build/asan", ALL_SLOTS - 1, after=("build-asan",))]


def with_evidence(steps: list[Step]) -> Part:
    """Adds the check that each documented event and metric was seen, by these steps or by those of make check."""
    command = f"hack/check-observability {OBSERVED} && echo $(cut -d ' ' -f 1 {VECTORS} | sort -u | wc -l) test vectors proved"
    if not pathlib.Path("build/check/quick/results.json").exists():
        command = "echo left out: it needs a run of make check first"
    last = Step("observability", command, needs="firewall", after=tuple(step.name for step in steps))
    return Part([SERVERS, BUILD, BOOT_LAYER, CLIENTS], [*steps, last])


def long() -> Part:
    return with_evidence(long_steps(SLOW_SUITES))


def installation_steps() -> list[Step]:
    return [
        # Kubelets would share their cgroups.
        *in_turn([Step("up-first", "make up-test ONLY=first", VM_SLOTS, needs="vms"),
                  Step("e2e-prepared", "make e2e ONLY=prepared", VM_SLOTS, needs="vms"),
                  Step("e2e", "make e2e ONLY=e2e", 2, needs="vms")]),
        *in_turn([Step("endurance-short", "make endurance SHORT=1 ENDURANCE_SEEDS=1", VM_SLOTS, needs="vms"),
                  Step("oracle-short", "make snapshot-oracle ORACLE_ROUNDS=3 ONLY=snapshots_equal_dumps "
                                       "ORACLE_READER=$(hack/previous-release --list | tail -n 1)", VM_SLOTS, needs="vms")]),
        Step("kill-test", "make kill-test KILLS=${CI_KILLS:-12}", needs="namespaces"),
        *(Step(f"released-client-{name}", f"CC_OBSERVED_LOG= test/compat/released_client.py {name}", needs="namespaces")
          for name in ("features", "forks"))]


def ci() -> Part:
    omitted = [f"test_{name}" for name in SLOW_SUITES] + list(RELEASE_COMMANDS)
    return with_evidence([
        Step("check-release", f"echo left out: {' '.join(omitted)}"),
        *installation_steps(),
        Step("upgrade-last", "CC_OBSERVED_LOG= make upgrade-test FROM_RELEASE=$(hack/previous-release --list | tail -n 1)", needs="firewall"),
        Step("e2b-python3.13", "test/integration/test_e2b.py --python3.13 everyday_guest_calls port_urls", needs="namespaces"),
        *long_steps([]),
        Step("fuzz", 'hack/fuzz-changed "${TIDY_SINCE:-none}" BASE=$ROTATION FUZZ_S=${CI_FUZZ_S:-3}', ALL_SLOTS)])


RELEASE_COMMANDS = {
    "e2e-by-hand": "make e2e ONLY=by_hand",
    "kill-test-node": "make kill-test NODE=1 KILLS=${CI_KILLS:-12}",
    "upgrade-all": "make upgrade-test",
    "released-client-faults": "test/compat/released_client.py faults",
    "check-newest": "make check-newest",
    "toolchains": "hack/check-toolchains minimums mbedtls",
    "qemu-check": "make qemu-check",
    "fork-soak": "MINUTES=5 test/cluster/qemu_forks.py soak",
    "pool-commands": "test/cluster/pool_commands.py",
    "capacity": "test/cluster/capacity.py",
    "frameworks-check": "make frameworks-check",
    "credentials-check": "make credentials-check",
    "credentials-stalls": "STALLS=1 make unit ONLY=node/test_credentials_proxy",
    "e2b-check": "make e2b-check",
    "cells-check": "make cells-check",
    "e2b-check-python3.13": "test/e2b/run.py --python3.13",
    "e2e-fleet": "make e2e ONLY=fleet",
    "e2e-rig-cleanup": "make e2e ONLY=rig_cleanup",
    "up-test": "make up-test",
    "endurance": "make endurance ENDURANCE_SEEDS=$((ROTATION % 1000000))",
    "mutants-sample": "make sim-mutants-sample",
    "valgrind": "make valgrind PARTS=${CI_VALGRIND_PARTS:-16} BASE=$ROTATION",  # all have run under the sanitizers
    "fuzz-all": "make fuzz BASE=$ROTATION FUZZ_S=${CI_FUZZ_S:-3}"}


def release() -> Part:
    part = with_evidence(installation_steps() + long_steps(SLOW_SUITES))
    part.steps += [Step(name, command, ALL_SLOTS, after=("observability",)) for name, command in RELEASE_COMMANDS.items()]
    return part


PARTS = {part.__name__: part for part in (static, quick, long, ci, release)}
