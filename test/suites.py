"""Every test suite, with the check that runs it. test/run and hack/check read this table, and hack/checks/suite.py explains
its columns. A test program without a row fails make check.

A suite's subjects are the code that it is about, not all that it runs. Only the demo, the unit tests and the simulator
have both daemons whole, so that `test/run --changed` stays short."""
from typing import Any

from checks.step import ALL_SLOTS, BACKGROUND
from checks.suite import (BOOT_LAYER, CLIENTS, MAKE, PACKAGES, PROGRAMS, SANITIZERS, SERVERS, SIMULATOR, UNIT_TESTS, Check,
                          Suite)

STATIC, QUICK, LONG, CI, SLOW, RELEASE = Check.STATIC, Check.QUICK, Check.LONG, Check.CI, Check.SLOW, Check.RELEASE
HOUR = 3600
VM_SLOTS = 3  # an emulated guest needs a processor to itself

# --- subjects
LIB, OP, VK, CHART, PLUGIN = "libcocoon-common/", "cocoon-operator/", "vk-cocoon/", "charts/cocoon/", "kubectl-cocoon/"
DAEMONS = f"{LIB} {OP} {VK}"
C_CODE = "*.[ch]"
QEMU, GUEST, MERGE, HOST_SETUP = (f"{VK}programs/{name}/" for name in ("qemu", "guest", "image", "host"))
TRANSFERS = f"{LIB}oci/ {VK}snapshots/"
SPACE = f"{VK}runtime/disk {VK}snapshots/disk {VK}provider/*space"
FIREWALL = f"{LIB}policy/ {VK}firewall/ {VK}dns/ {VK}names/ {VK}network/"
KUBELET, POOLS, HOSTS = f"{VK}kubelet/", f"{OP}pool/", f"{OP}hosts/ {OP}fleet/"
ADMISSION = f"{CHART}templates/admission {CHART}templates/*rbac {LIB}meta/writers.txt"
CLIENT, E2B = "python/cocoon_sandbox/", "python/cocoon_sandbox/integrations/e2b/"
BUILDER, CELLS = f"{CLIENT}_build/", f"packaging/interpreter/ {CLIENT}*cell"
MAKE_UP, SIMULATED_HOST = "packaging/local/", "test/cocoon-sim/"
SIMULATED = f"{DAEMONS} test/sim/ test/support/"

# --- preparations
CLUSTER = (PACKAGES, PROGRAMS, SERVERS)
VMS = (*CLUSTER, BOOT_LAYER)
KUBELETS = ("hack/deps e2e", *VMS, "hack/kube build kubelet kube-proxy > /dev/null")
E2B_PROGRAMS = ("hack/deps e2b", *VMS, "(hack/python-e2b agents && hack/node-e2b) > /dev/null")
LAST_RELEASE = "$(hack/previous-release --list | tail -n 1)"
WITH_CLIENT = "test/cluster/with_client.py"
# .ci/run sets ROTATION, which changes with the code.
SEED = "${ROTATION:-1}"


def lint(name: str, seconds: int, subjects: str, **columns: Any) -> Suite:
    return Suite(f"lint-{name}", f"hack/lint {name}", STATIC, seconds, subjects, ("hack/deps lint",), slots=2, **columns)


def integration(name: str, check: Check, seconds: int, subjects: str, words: str = '"$@"', **columns: Any) -> Suite:
    """test/integration/test_NAME.py, by default on real servers and simulated hosts."""
    return Suite(name, f"test/integration/test_{name.replace('-', '_')}.py {words}".strip(), check, seconds, subjects,
                 columns.pop("prepare", CLUSTER), columns.pop("needs", "namespaces"), **columns)


def vm(name: str, seconds: int, subjects: str, runner: str = "python3", file: str = "") -> Suite:
    """test/vm/NAME.py, on real guests."""
    return Suite(name, f'{runner} test/vm/{file or name.replace("-", "_")}.py "$@"', RELEASE, seconds, subjects, VMS, "vms")


def sim(name: str, check: Check, seconds: int, command: str, prepare: tuple[str, ...] = (PACKAGES, SIMULATOR)) -> Suite:
    return Suite(name, command, check, seconds, SIMULATED if check != RELEASE else "test/sim/", prepare, slots=BACKGROUND)


def up(name: str, check: Check, seconds: int, subjects: str, words: str, **columns: Any) -> Suite:
    return Suite(name, f"test/local/up_test.py {words}", check, seconds, subjects, ("hack/deps up-test",), "vms", **columns)


def e2e(name: str, check: Check, seconds: int, subjects: str, words: str = '"$@"', **columns: Any) -> Suite:
    """test/e2e/NAME.py: the chart on real kubelets."""
    return Suite(name, f"test/e2e/{name.removeprefix('e2e-').replace('-', '_')}.py {words}".strip(), check, seconds, subjects,
                 KUBELETS, "vms", extra_seconds=HOUR // 2, **columns)


def endurance(name: str, check: Check, seconds: int, seeds: str, words: str, **columns: Any) -> Suite:
    return Suite(name, f"printf '%s\\n' ${{ENDURANCE_SEEDS:-{seeds}}} | xargs -P 0 -n 1 test/endurance/run.py {words} --seed",
                 check, seconds, f"{QEMU} {SPACE} {TRANSFERS} test/endurance/", ("hack/deps up",), "vms", **columns)


def oracle(name: str, check: Check, seconds: int, variables: str, words: str, **columns: Any) -> Suite:
    return Suite(name, f"{variables} test/vm/snapshot_oracle.py {words}".strip(), check, seconds,
                 f"{QEMU} {TRANSFERS} test/vm/*.[ch] test/vm/*.sh", VMS, "vms", **columns)


def bench(name: str, seconds: int, words: str = "", folder: str = "bench", runner: str = "python3", targets: str = "",
          vms: bool = True) -> Suite:
    builds = [f"{MAKE} build/release/{target} VARIANT=release" for target in targets.split()]
    return Suite(name, f"{runner} test/{folder}/{name.replace('-', '_')}.py {words}".strip(), Check.BENCH, seconds, "",
                 (*(VMS if vms else CLUSTER), *builds), "vms" if vms else "namespaces")


SUITES = [
    # --- the source and the documents
    lint("format", 5, C_CODE),
    lint("spelling", 2, "*"),
    lint("python", 5, "*.py hack/"),
    lint("ruff", 1, "*.py hack/"),
    lint("shell", 2, "*.sh hack/ .ci/"),
    lint("mypy", 35, "python/ packaging/ hack/ test/mutants/ test/run test/suites.py"),
    lint("yields", 90, DAEMONS),
    lint("tidy", 30, C_CODE, extra_seconds=HOUR),
    lint("clang", 150, C_CODE),
    Suite("interfaces", 'test/compat/interfaces.py "$@"', STATIC, 30, f"{DAEMONS} {PLUGIN} {CHART} python/ Makefile",
          ("hack/deps lint",), slots=2),
    Suite("interface-checker", 'test/compat/test_interfaces.py "$@"', STATIC, 5, "test/compat/names.py", ("hack/deps lint",), slots=2),
    Suite("mutants-apply", 'test/mutants/run --check "$@"', STATIC, 45, DAEMONS, (PACKAGES,), slots=2),
    Suite("site", "hack/build-site", STATIC, 10, "*.md hack/site/", ("hack/deps node",)),
    Suite("tree", "hack/check-tree", QUICK, 60, "*"),
    Suite("docs", "hack/check-docs", QUICK, 3, f"*.md test/ hack/reference/ hack/generate-docs hack/docs_words.py examples/ {CHART} {PLUGIN}args/ {CLIENT}", (PACKAGES,)),
    Suite("observability-rules", "hack/check-observability --self-test", QUICK, 1, "hack/check-observability"),
    Suite("observability-source", "hack/check-observability", QUICK, 1, f"{DAEMONS} docs/reference/observability.md"),

    # --- the rest of make check
    sim("sim", QUICK, 40, "test/sim/check build/$VARIANT/sim first-seeds"),
    Suite("demo", "python3 test/cluster/demo.py", QUICK, 55, f"{DAEMONS} {SIMULATED_HOST} examples/", CLUSTER, "namespaces"),
    Suite("unit", 'hack/run-unit build/$VARIANT "$*"', QUICK, 90, f"{DAEMONS} {PLUGIN} test/unit/ test/support/ test/fuzz/ Makefile",
          (PACKAGES, PROGRAMS, UNIT_TESTS), slots=ALL_SLOTS - 1,
          listing="find test/unit -name 'test_*.c' | sed 's#^test/unit/##; s#[.]c$##' | sort"),
    Suite("real-vm", 'test/vm/real_vm.py "$@"', QUICK, 30, f"{QEMU} {GUEST} {MERGE} {VK}runtime/ hack/boot-layer hack/initramfs.py",
          VMS, "vms", slots=2),
    integration("isolation", QUICK, 35, f"{ADMISSION} {LIB}meta/"),
    integration("hibernation", QUICK, 30, f"{OP}hibernation/ {VK}provider/ops/", ""),
    integration("claims", QUICK, 25, f"{POOLS} {ADMISSION}"),
    integration("egress", QUICK, 25, FIREWALL, needs="firewall"),
    integration("tooling", QUICK, 5, f"hack/preflight hack/python hack/kube hack/deps {MAKE_UP}", prepare=(PACKAGES,), needs=""),
    integration("debian-root", QUICK, 5, f"hack/in-root hack/root/ Makefile {MAKE_UP}", prepare=(PACKAGES,)),
    integration("table", QUICK, 5, "test/ hack/checks/ hack/help Makefile", prepare=(), needs=""),

    # --- installations and real guests in CI. Kubelets would share their cgroups, so they take turns
    up("up-first", CI, 45, f"{MAKE_UP} README.md", "first", slots=VM_SLOTS),
    e2e("e2e-prepared", CI, 230, f"{CHART} {HOST_SETUP} hack/image test/e2e/rig/", slots=VM_SLOTS, after=("up-first",)),
    Suite("e2e", "test/e2e/e2e.py", CI, 240, f"{CHART} hack/image", KUBELETS, "vms", slots=2, after=("up-first", "e2e-prepared")),
    endurance("endurance-short", CI, 75, "1", "--short", slots=VM_SLOTS),
    oracle("oracle-short", CI, 40, "ORACLE_ROUNDS=3", "snapshots_equal_dumps", slots=VM_SLOTS,
           after=("endurance-short",)),
    Suite("kill-test", "python3 test/cluster/kill_test.py ${KILLS:-${CI_KILLS:-12}}", CI, 35,
          f"{OP}cocoonset/ {VK}provider/recovery/", CLUSTER, "namespaces"),
    Suite("upgrade-last", f"CC_OBSERVED_LOG= FROM_RELEASE={LAST_RELEASE} python3 test/compat/upgrade_test.py", CI, 110,
          f"{LIB}api/ {LIB}meta/ {CHART}crds/ {VK}provider/recovery/", CLUSTER, "firewall"),
    Suite("fuzz-changed", f'hack/fuzz-changed "${{TIDY_SINCE-HEAD}}" BASE={SEED} FUZZ_S=${{CI_FUZZ_S:-3}}', CI, 60,
          f"{DAEMONS} {PLUGIN} test/fuzz/", (PACKAGES,), slots=ALL_SLOTS, extra_seconds=HOUR),

    # --- more of the simulator, and the sanitizers
    sim("sim-seeds", LONG, 50, "test/sim/check build/$VARIANT/sim more-seeds"),
    sim("sim-crash-points", LONG, 110, "test/sim/check build/$VARIANT/sim crash-points"),
    sim("sim-asan", LONG, 25, "test/sim/check build/asan/sim sanitizers", prepare=(PACKAGES, SANITIZERS)),
    Suite("sim-conformance", "test/sim/conformance build/$VARIANT/sim", LONG, 50, f"test/sim/conformance test/support/fake_kube {CHART}crds/",
          (PACKAGES, SIMULATOR, SERVERS)),
    Suite("demo-asan", "VARIANT=asan DEMO_PATIENCE=120 python3 test/cluster/demo.py --no-host-loss", LONG, 80, DAEMONS,
          (PACKAGES, SERVERS, SANITIZERS), "namespaces"),
    # The release build has tried every crash point of the unit tests; here each costs three times as much.
    Suite("unit-asan", 'CC_SWEEP_STEP=5 hack/run-unit build/asan "$*"', LONG, 220, f"{DAEMONS} {PLUGIN} test/unit/ test/support/",
          (PACKAGES, SANITIZERS), slots=ALL_SLOTS - 1),

    # --- real servers and simulated hosts
    integration("maintenance", LONG, 90, f"{HOSTS} {OP}cocoonset/memory/", group="state"),
    integration("record", LONG, 90, f"{OP}guest/ {OP}cocoonset/memory/", group="state"),
    integration("undo", LONG, 40, f"{VK}provider/ops/discard {OP}cocoonset/memory/discards"),
    integration("ownership", LONG, 90, f"{LIB}meta/snapshot {OP}cocoonset/memory/ {OP}retention/", group="state"),
    integration("named-snapshots", LONG, 90, f"{OP}snapshot/ {OP}cocoonset/requests/", group="state"),
    integration("copies", LONG, 30, f"{VK}provider/ops/periodic_copy {VK}provider/monitor/periodic_copies {VK}provider/monitor/copy_schedule"),
    Suite("open-registry", f'{WITH_CLIENT} test/integration/test_open_registry.py "$@"', LONG, 45,
          f"{LIB}oci/client/ {LIB}oci/registry/exposure {OP}store/gate {OP}cocoonset/pass/new_guests", (*CLUSTER, CLIENTS), "namespaces"),
    integration("pools", LONG, 55, POOLS, group="pools"),
    integration("pool-upkeep", LONG, 55, POOLS, group="pools"),
    integration("sandbox-views", LONG, 55, f"{POOLS} {PLUGIN}view/", group="pools"),
    integration("writers", LONG, 55, ADMISSION, group="pools"),
    integration("cli-releases", LONG, 45, f"{VK}runtime/", group="node"),
    integration("command", LONG, 45, f"{VK}provider/guest/ {VK}runtime/command", group="node"),
    integration("downloads", LONG, 45, f"{TRANSFERS} {SPACE}", group="node"),
    integration("idle", LONG, 45, f"{OP}*idle {VK}provider/monitor/", group="node"),
    integration("incremental", LONG, 45, TRANSFERS, group="node"),
    integration("images", LONG, 100, f"{VK}images/ {MERGE}", group="images", prepare=VMS),
    integration("private-images", LONG, 30, f"{VK}images/", group="images", prepare=VMS),
    integration("image-guards", SLOW, 100, f"{VK}images/", prepare=VMS),
    integration("runtimes", LONG, 100, f"{VK}runtime/ {VK}node/ {OP}pods/", group="images", prepare=VMS),
    integration("activator", LONG, 50, f"{OP}activator/ {OP}service/"),
    integration("activator-policy", LONG, 60, f"{OP}activator/ {FIREWALL}", needs="firewall"),
    integration("admission", LONG, 20, ADMISSION, '${1:+-k "$1"}', needs=""),
    integration("chart", LONG, 170, CHART, "$1"),
    integration("cli-conformance", LONG, 4, f"{SIMULATED_HOST} test/cluster/cli_v"),
    integration("client", LONG, 230, f"python/ {GUEST}", prepare=(*VMS, CLIENTS)),
    integration("conventions", LONG, 45, f"{CHART}crds/ {OP}plan/"),
    integration("crd", LONG, 15, f"{CHART}crds/ {LIB}api/", '${1:+-k "$1"}', needs=""),
    integration("deleted-sets", LONG, 50, f"{OP}cocoonset/memory/ {OP}cocoonset/requests/ {OP}snapshot/ kubectl-cocoon/commands/"),
    integration("deleted-namespaces", LONG, 60, f"{LIB}meta/snapshot {OP}*tenancy {OP}store/ {VK}*tenants"),
    integration("e2b", LONG, 170, f"{E2B} {BUILDER}", prepare=(*VMS, CLIENTS)),
    integration("encryption", LONG, 80, f"{LIB}oci/ {CHART}*encryption"),
    Suite("edited-network", "test/integration/test_edits.py network", LONG, 25, f"{VK}provider/ops/source_access", CLUSTER, "namespaces"),
    integration("environment", LONG, 55, f"{VK}provider/guest/ {VK}*env"),
    integration("fair-shares", LONG, 70, f"{OP}store/ {OP}retention/ {LIB}kube/"),
    Suite("forks", f'{WITH_CLIENT} test/integration/client_forks.py "$@"', SLOW, 210, f"{CLIENT} {OP}snapshot/", (*VMS, CLIENTS), "namespaces"),
    integration("golden", LONG, 40, f"{CHART}crds/ {VK}node/ {VK}provider/publish/ test/integration/golden/", ""),
    integration("guest-setup", LONG, 20, f"{VK}*.sh", prepare=(PACKAGES,)),
    integration("host-cli", LONG, 5, SIMULATED_HOST, prepare=(PACKAGES, PROGRAMS)),
    integration("host-install", LONG, 15, HOST_SETUP, prepare=(PACKAGES, PROGRAMS)),
    integration("host-setup", LONG, 110, f"{HOST_SETUP} {HOSTS} {CHART}*hosts", prepare=("hack/deps image", *VMS), needs="firewall"),
    integration("image-merge", LONG, 10, MERGE, prepare=(PACKAGES, PROGRAMS), needs=""),
    integration("kubeconfig", LONG, 15, f"{LIB}kube/", ""),
    integration("kubelet", LONG, 100, KUBELET, "$*", prepare=(*CLUSTER, CLIENTS)),
    integration("local-registry", LONG, 5, MAKE_UP),
    integration("manual", LONG, 140, f"docs/*.md {CHART}"),
    integration("names", LONG, 25, FIREWALL, needs="firewall"),
    integration("network", LONG, 90, FIREWALL, needs="firewall"),
    integration("baseline", LONG, 35, FIREWALL, needs="firewall"),
    integration("network-status", LONG, 50, FIREWALL, needs="firewall"),
    Suite("metrics-and-events", "test/integration/test_observability.py", LONG, 30, f"{LIB}obs/ {OP}*events {VK}*metrics", CLUSTER,
          "namespaces"),
    Suite("planner", f'{WITH_CLIENT} test/integration/test_planner.py "$@"', LONG, 30, BUILDER, (PACKAGES, CLIENTS)),
    Suite("client-kubeconfigs", f'{WITH_CLIENT} test/integration/test_client_kubeconfigs.py "$@"', LONG, 15,
          f"{CLIENT}_access {CLIENT}_kubeconfig {CLIENT}_session", (PACKAGES, SERVERS, CLIENTS)),
    integration("plugin", LONG, 75, f"{PLUGIN} test/integration/plugin_output.md", needs="firewall"),
    Suite("jail", 'test/integration/test_qemu_jail.py "$@"', LONG, 5, f"{QEMU}machine/ test/witness/", (PACKAGES, PROGRAMS), "namespaces"),
    integration("qemu-records", LONG, 2, f"{QEMU}store/", prepare=(PACKAGES, PROGRAMS), needs=""),
    # This suite and e2e-prepared both follow the manual, which builds into build/images, so they take turns.
    integration("readme", LONG, 140, "README.md docs/reference/demo.md docs/quick-start.md packaging/man/ hack/image Makefile", "$*",
                prepare=("hack/deps image", *VMS), after=("e2e-prepared",)),
    integration("runner", LONG, 20, "hack/check hack/checks/ test/run", prepare=(), needs=""),
    integration("sandbox-terms", LONG, 260, f"{POOLS} {FIREWALL} {CLIENT}", prepare=(*VMS, CLIENTS), needs="firewall"),
    integration("sequences", LONG, 110, f"{OP}cocoonset/ {OP}snapshot/"),
    integration("shutdown", LONG, 15, f"{VK}shutdown_unit {VK}host_shutdown {VK}provider/ops/shutdown"),
    integration("memory-pressure", LONG, 25, f"{OP}hosts/memory_evictions {OP}hosts/evict {OP}fleet/taint {VK}provider/monitor/memory"),
    integration("snapshots", LONG, 60, TRANSFERS, ""),
    integration("upgrade-check", LONG, 40, f"{LIB}upgrade/ {CHART}templates/crd-upgrade {OP}apply_crds {PLUGIN}doctor/upgrade"),
    integration("tunnel", SLOW, 190, f"{HOST_SETUP}network/ {VK}firewall/", needs="firewall"),

    # --- the same, but slow
    integration("bad-input", SLOW, 300, f"{VK}runtime/ {VK}pods/ {LIB}oci/client/", "$*"),
    integration("bad-sets", SLOW, 120, f"{LIB}api/ {LIB}oci/client/", "$*"),
    integration("claim-kills", SLOW, 120, POOLS),
    Suite("client-names", f'{WITH_CLIENT} test/integration/client_names.py "$@"', SLOW, 120, CLIENT, (*VMS, CLIENTS), "namespaces"),
    Suite("workspace", f'{WITH_CLIENT} test/integration/test_workspace.py "$@"', SLOW, 90,
          f"{PLUGIN} {CLIENT}_specs {CLIENT}_copies {CLIENT}sandbox.json packaging/completions/", (*CLUSTER, CLIENTS), "namespaces"),
    Suite("client-faults", f'{WITH_CLIENT} test/integration/client_faults.py "$@"', SLOW, 240, CLIENT, (*VMS, CLIENTS), "namespaces"),
    integration("edits", SLOW, 120, f"{OP}pods/ {OP}plan/"),
    integration("encryption-faults", SLOW, 180, f"{LIB}oci/"),
    integration("everyday", SLOW, 60, f"{LIB}meta/"),
    # With broken requests, a case takes up to minutes. The suite faults-broken runs those.
    integration("faults", SLOW, 120, f"{OP}cocoonset/ {OP}hibernation/", "--plain $*"),
    integration("fleet-upgrade", SLOW, 120, f"{HOST_SETUP} {CHART}values.yaml", prepare=("hack/deps image", *VMS), needs="firewall"),
    integration("guest-sizes", SLOW, 120, f"{OP}pods/"),
    integration("guests", SLOW, 120, f"{VK}provider/guest/ {VK}runtime/", "$*"),
    integration("hosts", SLOW, 120, HOSTS),
    integration("image-commands", SLOW, 60, f"{PLUGIN}images/", prepare=VMS),
    *(integration(f"kubelet-{name}", SLOW, 90, KUBELET, "$*", prepare=(*CLUSTER, CLIENTS)) for name in ("clients", "scrape", "serving", "stop")),
    integration("lost-hosts", SLOW, 120, f"{HOSTS} {OP}cocoonset/memory/failover {OP}guest/saved_states"),
    integration("lost-vms", SLOW, 90, f"{OP}snapshot/lost {VK}provider/host/set_aside"),
    integration("month", SLOW, 300, f"{OP}cocoonset/ {POOLS}"),
    integration("pre-copy", SLOW, 90, f"{VK}snapshots/ {VK}provider/ops/"),
    integration("python-env", SLOW, 30, "hack/python-env hack/python", prepare=(PACKAGES,), needs=""),
    integration("registries", SLOW, 240, f"{LIB}oci/"),
    integration("registry-limits", SLOW, 240, TRANSFERS),

    # --- only before a release: simulated hosts
    integration("capacity", RELEASE, 120, f"{HOSTS} {VK}node/"),
    integration("rolling-drain", RELEASE, 300, HOSTS),
    integration("soak", RELEASE, 1860, f"{LIB}aio/ {LIB}http/", ""),
    Suite("faults-broken", "test/integration/test_faults.py --all $*", RELEASE, 900, f"{LIB}kube/ {LIB}oci/client/", CLUSTER, "namespaces"),
    Suite("month-all", 'ROWS=all test/integration/test_month.py "$@"', RELEASE, 900, "", CLUSTER, "namespaces"),
    Suite("claim-kills-large", 'CLAIMS=500 test/integration/test_claim_kills.py "$@"', RELEASE, 600, "", CLUSTER, "namespaces"),
    Suite("record-many-layers", "test/integration/test_record.py many_layers", RELEASE, 300, "", CLUSTER, "namespaces"),
    Suite("memory-pressure-orphans", "test/integration/test_memory_pressure.py a_tenant_cannot_keep_an_orphan", RELEASE, 50, "", CLUSTER,
          "namespaces"),
    Suite("kill-test-node", "NODE=1 python3 test/cluster/kill_test.py ${KILLS:-${CI_KILLS:-12}}", RELEASE, 180, f"{VK}provider/recovery/",
          CLUSTER, "namespaces"),
    *(Suite(f"released-client-{name}", f"CC_OBSERVED_LOG= test/compat/released_client.py {name} $*", RELEASE, seconds, CLIENT, VMS,
            "namespaces") for name, seconds in (("features", 180), ("forks", 350), ("faults", 240))),
    Suite("upgrade", "python3 test/compat/upgrade_test.py", RELEASE, 900, f"{LIB}api/ {CHART}crds/", CLUSTER, "firewall"),
    Suite("demo-saboteurs", "hack/demo-saboteurs", RELEASE, 600, "test/cluster/demo test/cluster/guest_watch.py", CLUSTER, "namespaces"),
    Suite("newest", "hack/check-newest", RELEASE, 900, f"{CHART}crds/ {ADMISSION}", (PACKAGES,), "namespaces"),
    Suite("policy-conformance", 'test/network-policy/conformance.py "$@"', RELEASE, 600, f"{LIB}policy/ test/network-policy/",
          (*CLUSTER, f"{MAKE} build/$VARIANT/policy-verdicts"), "firewall", ("CYCLONUS_CASES",)),
    Suite("e2b-all", 'test/e2b/run.py "$@"', RELEASE, 600, f"{E2B} {BUILDER} test/e2b/programs/", E2B_PROGRAMS, "vms"),
    integration("site-browser", RELEASE, 60, "hack/build-site hack/site/", prepare=("hack/deps browser", "hack/build-site"), needs=""),
    Suite("cells", 'test/e2b/cells.py "$@"', RELEASE, 300, CELLS, VMS, "vms"),
    Suite("credentials-stalls", "STALLS=1 hack/run-unit build/$VARIANT node/test_credentials_proxy", RELEASE, 120, f"{VK}credentials/",
          (PACKAGES, UNIT_TESTS), "vms"),

    # --- only before a release: other tools, and more of the simulator
    Suite("toolchains", "hack/check-toolchains ${*:-minimums}", RELEASE, 5, f"{LIB}base/minimum", (PACKAGES,)),
    # The unit tests have all run under the sanitizers, so valgrind takes only a part of them.
    Suite("valgrind", f"make -s valgrind PARTS=${{CI_VALGRIND_PARTS:-16}} BASE={SEED}", RELEASE, 600, "hack/*valgrind"),
    Suite("fuzz", f'make -s fuzz BASE={SEED} FUZZ_S=${{CI_FUZZ_S:-3}} ONLY="$*"', RELEASE, 600, "hack/fuzz",
          listing="ls test/fuzz | sed -n 's/^fuzz_\\(.*\\)[.]c$/\\1/p'"),
    sim("sim-fresh-seeds", RELEASE, 300, "build/$VARIANT/sim --runs ${SEEDS:-500}"),
    sim("sim-all-crash-points", RELEASE, 1800, 'build/$VARIANT/sim --crash-points "${1:-all}"'),
    sim("sim-determinism", RELEASE, 240, "test/sim/determinism build/$VARIANT/sim ${SEEDS:-200}"),
    Suite("mutants-sample", "test/mutants/run --sample ${SAMPLE:-12} --seed ${BASE:-1}", RELEASE, 600, "test/mutants/", (PACKAGES,)),

    # --- only before a release: real guests
    Suite("qemu-simulated-cli", "python3 test/cluster/qemu_check.py", RELEASE, 180, SIMULATED_HOST, VMS, "namespaces"),
    vm("qemu-commands", 180, f"{VK}runtime/command"),
    vm("qemu-runtime", 1200, QEMU),
    vm("qemu-sharing", 900, QEMU),
    vm("qemu-storage", 900, QEMU),
    vm("qemu-boot", 420, f"{QEMU}machine/create {QEMU}machine/disk {GUEST}init/"),
    Suite("full-size-disks", "FULL_SIZE=1 python3 test/vm/qemu_storage.py rewrites_a_large_file_at_full_size_on_the_{distribution,bundle}",
          RELEASE, 3600, "", VMS, "vms"),
    vm("qemu-mounts", 300, f"{QEMU}machine/mounts {QEMU}machine/layer {GUEST}init/mount"),
    vm("mounts", 600, f"{LIB}api/mounts {LIB}meta/mounts"),
    vm("qemu-guard", 180, f"{QEMU} {VK}provider/monitor/"),
    vm("qemu-compact", 300, QEMU),
    vm("qemu-space", 900, f"{QEMU} {SPACE}", WITH_CLIENT),
    vm("qemu-node", 180, f"{QEMU} {VK}firewall/"),
    vm("qemu-returns", 300, f"{VK}provider/host/set_aside {OP}snapshot/lost"),
    vm("qemu-images", 600, f"{MERGE} {GUEST}"),
    vm("qemu-private-images", 200, f"{VK}images/ {VK}provider/ops/ready_agent"),
    vm("qemu-disks", 300, f"{QEMU} {MERGE}"),
    vm("qemu-placement", 420, f"{QEMU}machine/platform {QEMU}machine/traits {VK}node/ {OP}cocoonset/act/placement"),
    vm("qemu-guest-program", 600, GUEST, file="guest_program"),
    vm("guest-changes", 300, f"{GUEST} {CLIENT}", WITH_CLIENT),
    vm("exports", 400, f"{GUEST}files/ {CLIENT}_exports {CLIENT}_image {CLIENT}_changes {PLUGIN}images/", WITH_CLIENT),
    vm("qemu-client", 900, CLIENT, WITH_CLIENT),
    vm("qemu-memory", 200, f"{VK}provider/monitor/ {VK}runtime/host_memory"),
    vm("qemu-forks", 300, f"{QEMU} {OP}snapshot/", WITH_CLIENT),
    vm("discards", 1500, "vk-cocoon/provider/ops/discard cocoon-operator/cocoonset/memory/discards", WITH_CLIENT),
    vm("reboot", 1000, f"{CLIENT}_reboot {PLUGIN}commands/reboot {QEMU}machine/create", WITH_CLIENT),
    vm("reboot-rows", 2500, f"{VK}provider/ops/reboot {VK}provider/ops/disk_boot {QEMU}machine/frozen_disk {GUEST}system/sync",
       f"SEED=${{SEED:-${{ROTATION:-}}}} {WITH_CLIENT}"),
    vm("fork-soak", 360, f"{QEMU} {OP}snapshot/", f"MINUTES=${{MINUTES:-5}} {WITH_CLIENT}"),
    vm("qemu-workspace", 200, f"{PLUGIN}commands/ {PLUGIN}cluster/kubectl", WITH_CLIENT, "workspace"),
    vm("pool-commands", 180, POOLS),
    vm("workloads", 1800, f"{GUEST} hack/boot-layer", '"$(hack/python-client)"'),
    oracle("oracle", RELEASE, 3200, "", '"$@"'),
    endurance("endurance", RELEASE, 720, "$((${ROTATION:-$RANDOM} % 1000000))", "--minutes ${MINUTES:-10}"),
    Suite("endurance-moves", 'SEED=${ROTATION:-} MINUTES=${MINUTES:-5} test/endurance/moves.py "$@"', RELEASE, 420,
          f"{QEMU} {TRANSFERS} {VK}provider/*draft {OP}cocoonset/pass/drain_target test/endurance/", VMS, "vms"),
    Suite("kvm", 'test/kvm/kvm_check.py "$@"', RELEASE, 3600, QEMU, (PACKAGES, PROGRAMS, BOOT_LAYER), "namespaces"),
    Suite("shutdown-systemd", 'test/kvm/shutdown_check.py "$@"', RELEASE, 1200, f"{VK}shutdown_unit {VK}host_shutdown test/kvm/s",
          (*VMS, UNIT_TESTS), "vms"),
    Suite("baseline-upgrade", "test/integration/test_baseline.py a_warm_guest_of_the_last_release", RELEASE, 40, f"{OP}pool/", CLUSTER,
          "firewall"),
    Suite("names-clients", "test/integration/test_names.py real_clients with_a_credential connections_of_the_last_release", RELEASE, 90,
          f"{VK}names/", ("hack/deps browser", *CLUSTER), "vms"),
    Suite("credentials", '"$(hack/python-client)" test/credentials/run.py "$@"', RELEASE, 2400,
          f"{VK}credentials/ docs/recipes.md test/credentials/", ("hack/deps node", *VMS), "vms"),
    Suite("frameworks", 'bin=$(hack/python-frameworks) && FRAMEWORKS_BIN=$bin ONLY="$*" test/frameworks/run.py '
          '&& "$(hack/python-linters)/mypy" --cache-dir build/mypy-frameworks --strict --untyped-calls-exclude kubernetes '
          '--python-executable "$bin/python" python/cocoon_sandbox python/examples', RELEASE, 1200,
          f"{CLIENT}integrations/*.py python/examples/", (*VMS, "hack/default-image > /dev/null"), "vms",
          listing="ls test/frameworks | sed -n 's/^test_\\(.*\\)[.]py$/\\1/p'"),
    Suite("e2b-real", 'test/e2b/run.py --real "$@"', RELEASE, 1800, f"{E2B} {BUILDER}", E2B_PROGRAMS, "vms"),
    Suite("e2b-upstream", 'test/e2b/upstream.py "$UPSTREAM_E2B" "${1:-python}"', RELEASE, 5400, E2B, E2B_PROGRAMS, "vms", ("UPSTREAM_E2B",)),
    Suite("cells-real", 'test/e2b/cells.py --real "$@"', RELEASE, 1200, CELLS, VMS, "vms"),
    Suite("real-host", 'ONLY="$*" test/real-host/real_host.py', RELEASE, 3600, f"{VK}runtime/", ("hack/deps real-host", *VMS), "vms",
          ("COCOON", "CLOUD_HYPERVISOR"), listing="ONLY=--list test/real-host/real_host.py"),
    Suite("real-host-chart", "test/real-host/chart.py", RELEASE, 3600, HOST_SETUP, ("hack/deps real-host", "hack/deps image", *VMS), "vms",
          ("COCOON", "CLOUD_HYPERVISOR")),

    # --- only before a release: installations
    up("up", RELEASE, 2400, f"{MAKE_UP} docs/*.md", '"$@"'),
    *(up(f"up-from-0.{minor}", RELEASE, 300, MAKE_UP, f"from_0_{minor}") for minor in (4, 5, 6, 7, 8)),
    Suite("first-machine", 'test/first-machine/run.py "$@"', RELEASE, 3600, "hack/deps hack/preflight hack/in-root hack/root/",
          ("hack/deps first-machine",), "vms"),
    e2e("e2e-by-hand", RELEASE, 300, CHART, ""),
    e2e("e2e-plain", RELEASE, 400, CHART),
    e2e("e2e-baseline", RELEASE, 1200, FIREWALL),
    e2e("e2e-upgrade", RELEASE, 700, f"{CHART} CHANGELOG.md"),
    e2e("e2e-upgrade-by-hand", RELEASE, 900, f"{CHART} CHANGELOG.md"),
    e2e("e2e-fleet", RELEASE, 2400, f"{CHART} {HOSTS} {HOST_SETUP} test/e2e/rig/"),
    e2e("e2e-e2b-chart", RELEASE, 400, f"{CHART}templates/e2b"),
    e2e("e2e-rig-cleanup", RELEASE, 180, "test/e2e/rig/"),
    e2e("e2e-published", RELEASE, 400, "hack/release hack/publish hack/push-images docs/install.md"),
    Suite("hardware", 'test/hardware/run.py "$@"', Check.ALONE, 900, "", needs="vms"),
    Suite("hardware-rehearsal", 'test/hardware/rehearsal.py "$@"', RELEASE, 1200, "test/hardware/", ("hack/deps up-test",), "vms"),

    # --- benchmarks
    Suite("bench-calls", '"$(hack/python-e2b)/python" -B test/bench/bench_calls.py "$@"', Check.BENCH, 3300, "", E2B_PROGRAMS, "vms"),
    bench("bench", 180, folder="cluster"),
    bench("bench-burst", 120, folder="cluster"),
    bench("bench-scale", 600, folder="cluster"),
    bench("bench-cost", 900, vms=False),
    bench("bench-wake", 300),
    bench("bench-stops", 1800, "$*", runner='"$(hack/python-client)" -B'),
    bench("bench-builds", 700, runner=WITH_CLIENT),
    bench("bench-hibernates", 180),
    bench("bench-claims", 300, "$*", vms=False),
    bench("bench-client", 60, '"$@"', runner=WITH_CLIENT),
    bench("bench-e2b", 180, '"$@"'),
    bench("bench-cells", 120),
    bench("bench-network", 180),
    bench("bench-credentials", 180),
    bench("bench-names", 60),
    bench("bench-tunnel", 120),
    bench("bench-drain", 300),
    bench("bench-kubelet", 180, folder="cluster", targets="tls-bench", vms=False),
    bench("bench-incremental", 600, targets="snapshot-bench"),
    bench("bench-checkpoints", 600),
    bench("bench-copies", 900, "$*", runner='"$(hack/python-client)" -B'),
    bench("bench-move", 300),
    bench("bench-peers", 120, targets="peer-bench"),
    bench("bench-images", 180),
    bench("bench-exports", 240, runner=WITH_CLIENT),
    Suite("bench-up-claims", "test/local/up_test.py ten_claims", Check.BENCH, 600, "", ("hack/deps up-test",), "vms"),
]

# Programs under test/ that are no suites: suites start them, or a person does for another purpose.
TOOLS = """run integration/together.py integration/client_features.py bench/guest_images.py bench/guest_workload.py
    cluster/cli_conformance.py cluster/client_story.py cluster/fault_proxy.py e2b/plan_dockerfiles.py e2b/systemd_image.py
    e2b/upstream_plugin.py e2b/programs/cells_in_vms.py e2b/programs/web_page.py e2e/rig/boot e2e/rig/confine e2e/rig/init
    e2e/rig/protect-kernel e2e/rig/services.py hardware/client_calls.py hardware/rewrite_memory.py
    local/machine.py unit/node/credential_peers.py vm/guest_dumps.sh
    vm/guest_sockets.py vm/workload_image.py""".split()
