"""Every test suite with the check that runs it, and each promise with the cases that guard it. test/run and hack/check read
this table, and hack/checks/suite.py explains its columns. A test program without a row fails CI.

A row names the check that runs the whole suite, and its samples name the cases that earlier checks run. Each check has a
budget, so a new case may have to displace another; see hack/checks/budget.py.

A suite's subjects are the code that it is about, not all that it runs. Only the demo, the unit tests and the simulator
have both daemons whole, so that `test/run --changed` stays short."""
from typing import Any

from checks.step import ALL_SLOTS, BACKGROUND
from checks.suite import (BOOT_LAYER, CLIENTS, MAKE, PACKAGES, PROGRAMS, SANITIZERS, SERVERS, SIMULATOR, UNIT_TESTS, Check,
                          Sample, Suite, Timed)

STATIC, QUICK, CI, RELEASE, CAMPAIGN = Check.STATIC, Check.QUICK, Check.CI, Check.RELEASE, Check.CAMPAIGN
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
# .ci/run sets it to a number that changes with the code.
SEED = "${CODE_SEED:-1}"


def ci(seconds: int, cases: str) -> tuple[Sample]:
    return (Sample(CI, seconds, cases),)


def release(seconds: int, cases: str = "", variables: str = "") -> tuple[Sample]:
    return (Sample(RELEASE, seconds, cases, variables),)


def lint(name: str, seconds: int, subjects: str, check: Check = STATIC, **columns: Any) -> Suite:
    return Suite(f"lint-{name}", f"hack/lint {name}", check, Timed(seconds), subjects, ("hack/deps lint",), slots=2, **columns)


def integration(name: str, check: Check, seconds: int, subjects: str, words: str = '"$@"', **columns: Any) -> Suite:
    """test/integration/test_NAME.py, by default on real servers and simulated hosts."""
    return Suite(name, f"test/integration/test_{name.replace('-', '_')}.py {words}".strip(), check, seconds, subjects,
                 columns.pop("prepare", CLUSTER), columns.pop("needs", "namespaces"), **columns)


def vm(name: str, seconds: int, subjects: str, runner: str = "python3", file: str = "", check: Check = RELEASE,
       samples: tuple[Sample, ...] = ()) -> Suite:
    """test/vm/NAME.py, on real guests. One with a sample is a campaign."""
    return Suite(name, f'{runner} test/vm/{file or name.replace("-", "_")}.py "$@"', CAMPAIGN if samples else check, seconds, subjects,
                 VMS, "vms", slots=2, samples=samples)


def sim(name: str, check: Check, seconds: int, command: str, prepare: tuple[str, ...] = (PACKAGES, SIMULATOR), **columns: Any) -> Suite:
    return Suite(name, command, check, seconds, SIMULATED if check != CAMPAIGN else "test/sim/", prepare, slots=BACKGROUND, **columns)


def up(name: str, check: Check, seconds: int, subjects: str, words: str, slots: int = ALL_SLOTS, **columns: Any) -> Suite:
    return Suite(name, f"test/local/up_test.py {words}", check, seconds, subjects, ("hack/deps up-test",), "vms", slots=slots, **columns)


def e2e(name: str, check: Check, seconds: int, subjects: str, words: str = '"$@"', slots: int = ALL_SLOTS, **columns: Any) -> Suite:
    """test/e2e/NAME.py: the chart on real kubelets. Those would share their cgroups, so no two such suites may run at once."""
    return Suite(name, f"test/e2e/{name.removeprefix('e2e-').replace('-', '_')}.py {words}".strip(), check, seconds, subjects,
                 KUBELETS, "vms", slots=slots, extra_seconds=HOUR // 2, **columns)


def endurance(name: str, check: Check, seconds: int, seeds: str, words: str, **columns: Any) -> Suite:
    return Suite(name, f"printf '%s\\n' ${{ENDURANCE_SEEDS:-{seeds}}} | xargs -P 0 -n 1 test/endurance/run.py {words} --seed",
                 check, seconds, f"{QEMU} {SPACE} {TRANSFERS} test/endurance/", ("hack/deps up",), "vms", **columns)


def oracle(name: str, check: Check, seconds: int, variables: str, words: str, **columns: Any) -> Suite:
    return Suite(name, f"{variables} test/vm/snapshot_oracle.py {words}".strip(), check, seconds,
                 f"{QEMU} {TRANSFERS} test/vm/*.[ch] test/vm/*.sh", VMS, "vms", **columns)


def bench(name: str, seconds: int, words: str = "", folder: str = "bench", runner: str = "python3") -> Suite:
    return Suite(name, f"{runner} test/{folder}/{name.replace('-', '_')}.py {words}".strip(), Check.BENCH, seconds, "", VMS, "vms")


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
    lint("clang", 150, C_CODE, RELEASE),
    Suite("interfaces", 'test/compat/interfaces.py "$@"', STATIC, Timed(30), f"{DAEMONS} {PLUGIN} {CHART} python/ Makefile",
          ("hack/deps lint",), slots=2),
    Suite("interface-checker", 'test/compat/test_interfaces.py "$@"', STATIC, Timed(5), "test/compat/names.py", ("hack/deps lint",), slots=2),
    Suite("mutants-apply", 'test/mutants/run --check "$@"', STATIC, 2, DAEMONS),
    Suite("site", "hack/build-site", STATIC, Timed(10), "*.md hack/site/", ("hack/deps node",)),
    Suite("tree", "hack/check-tree", QUICK, 30, "*"),
    Suite("docs", "hack/check-docs", QUICK, Timed(3), f"*.md test/ hack/reference/ hack/generate-docs examples/ {DAEMONS} {CHART} {PLUGIN}args/ {CLIENT}", (PACKAGES,)),
    Suite("observability-rules", "hack/check-observability --self-test", QUICK, Timed(1), "hack/check-observability"),

    # --- the rest of make check
    sim("sim", QUICK, 20, "test/sim/check build/$VARIANT/sim first-seeds"),
    Suite("demo", "python3 test/cluster/demo.py", QUICK, Timed(55), f"{DAEMONS} {SIMULATED_HOST} examples/", CLUSTER, "namespaces"),
    Suite("unit", 'hack/run-unit build/$VARIANT "$*"', QUICK, Timed(90), f"{DAEMONS} {PLUGIN} test/unit/ test/support/ test/fuzz/ Makefile",
          (PACKAGES, PROGRAMS, UNIT_TESTS), slots=ALL_SLOTS - 1,
          listing="find test/unit -name 'test_*.c' | sed 's#^test/unit/##; s#[.]c$##' | sort"),
    Suite("real-vm", 'test/vm/real_vm.py "$@"', RELEASE, Timed(30), f"{QEMU} {GUEST} {MERGE} {VK}runtime/ hack/boot-layer hack/initramfs.py",
          VMS, "vms", slots=2, samples=(Sample(QUICK, 50, "resumes_from_the_registry_alone"),)),

    # --- tenants, the harness and the tools
    integration("isolation", CI, Timed(35), f"{ADMISSION} {LIB}meta/"),
    integration("claims", CI, Timed(25), f"{POOLS} {ADMISSION}"),
    integration("egress", CI, Timed(25), FIREWALL, needs="firewall"),
    integration("tooling", CI, Timed(5), f"hack/preflight hack/python hack/kube hack/deps {MAKE_UP}", prepare=(PACKAGES,), needs=""),
    integration("debian-root", CI, Timed(5), f"hack/in-root hack/root/ Makefile {MAKE_UP}", prepare=(PACKAGES,)),
    integration("advice", CI, Timed(1), f"{PLUGIN} {OP} {CLIENT} {LIB}upgrade/", prepare=(PACKAGES, PROGRAMS), needs=""),
    integration("table", CI, Timed(5), "test/ hack/checks/ hack/help Makefile", prepare=(), needs=""),

    # --- the short forms of installations and of the tests with real guests
    up("up-first", CI, Timed(45), f"{MAKE_UP} README.md", "first", slots=VM_SLOTS),
    e2e("e2e-prepared", RELEASE, Timed(230), f"{CHART} {HOST_SETUP} hack/image test/e2e/rig/"),
    Suite("e2e", "test/e2e/e2e.py", RELEASE, Timed(240), f"{CHART} hack/image", KUBELETS, "vms", slots=2),
    Suite("story", '"$(hack/python-e2b)/python" test/vm/story.py', CI, 200, f"{QEMU} {GUEST} {CLIENT} {PLUGIN}commands/",
          (*VMS, CLIENTS), "vms", slots=2),
    endurance("endurance-short", RELEASE, Timed(75), "1", "--short", slots=VM_SLOTS),
    oracle("oracle-short", CI, Timed(40), "ORACLE_ROUNDS=3", "snapshots_equal_dumps", slots=VM_SLOTS),
    Suite("kill-test", "python3 test/cluster/kill_test.py ${KILLS:-${CI_KILLS:-12}}", CI, Timed(35),
          f"{OP}cocoonset/ {VK}provider/recovery/", CLUSTER, "namespaces"),
    Suite("upgrade-last", f"CC_OBSERVED_LOG= FROM_RELEASE={LAST_RELEASE} python3 test/compat/upgrade_test.py", CI, Timed(110),
          f"{LIB}api/ {LIB}meta/ {CHART}crds/ {VK}provider/recovery/", CLUSTER, "firewall"),
    Suite("fuzz-changed", f'hack/fuzz-changed "${{TIDY_SINCE-HEAD}}" BASE={SEED} FUZZ_S=${{CI_FUZZ_S:-3}}', RELEASE, Timed(60),
          f"{DAEMONS} {PLUGIN} test/fuzz/", (PACKAGES,), slots=ALL_SLOTS, extra_seconds=HOUR),

    # --- more of the simulator, and the sanitizers
    sim("sim-seeds", CI, 150, "test/sim/check build/$VARIANT/sim more-seeds"),
    sim("sim-crash-points", RELEASE, Timed(110), "test/sim/check build/$VARIANT/sim crash-points",
        samples=(Sample(CI, 110, variables="CRASH_POINTS=10"),)),
    sim("sim-asan", RELEASE, Timed(25), "test/sim/check build/asan/sim sanitizers", prepare=(PACKAGES, SANITIZERS)),
    Suite("sim-conformance", "test/sim/conformance build/$VARIANT/sim", RELEASE, Timed(50), f"test/sim/conformance test/support/fake_kube {CHART}crds/",
          (PACKAGES, SIMULATOR, SERVERS)),
    Suite("demo-asan", "VARIANT=asan DEMO_PATIENCE=120 python3 test/cluster/demo.py --no-host-loss", RELEASE, Timed(80), DAEMONS,
          (PACKAGES, SERVERS, SANITIZERS), "namespaces"),
    # A build of everything with the sanitizers takes a third of CI's time. These layers parse what arrives from the network.
    Suite("unit-asan-core", f'{MAKE} unit VARIANT=asan ONLY="$(echo ./test/unit/{{aio,base,http}}/test_*.c | sed \'s#[.]/[a-z]*/unit/##g; s#[.]c##g\')"',
          CI, 150, f"{LIB}aio/ {LIB}base/ {LIB}http/", (PACKAGES,), slots=ALL_SLOTS - 1),
    # The release build has tried every crash point of the unit tests; here each costs three times as much.
    Suite("unit-asan", 'CC_SWEEP_STEP=5 hack/run-unit build/asan "$*"', RELEASE, Timed(220), f"{DAEMONS} {PLUGIN} test/unit/ test/support/",
          (PACKAGES, SANITIZERS), slots=ALL_SLOTS - 1),

    # --- real servers and simulated hosts
    integration("maintenance", RELEASE, Timed(90), f"{HOSTS} {OP}cocoonset/memory/", group="state",
                samples=ci(50, "drain disruption_budget")),
    integration("record", RELEASE, Timed(90), f"{OP}guest/ {OP}cocoonset/memory/", group="state", samples=ci(50, "host_is_down")),
    integration("undo", RELEASE, Timed(40), f"{VK}provider/ops/discard {OP}cocoonset/memory/discards {OP}cocoonset/memory/keep {PLUGIN}commands/delete",
                samples=ci(60, "deleted_pod_comes_back fork_has_the_earlier_program advice_keeps_the_undo")),
    integration("advice-commands", CI, Timed(40), f"{PLUGIN}commands/ test/cluster/advice.py"),
    integration("ownership", RELEASE, Timed(90), f"{LIB}meta/snapshot {OP}cocoonset/memory/ {OP}retention/", group="state",
                samples=ci(50, "clone_from_another_namespace")),
    integration("named-snapshots", RELEASE, Timed(90), f"{OP}snapshot/ {OP}cocoonset/requests/", group="state",
                samples=ci(70, "failover checkpoints_rotate rollback_v3 fork_v3 undo_image_edit undo_deleted_tag")),
    integration("copies", RELEASE, Timed(30), f"{VK}provider/ops/periodic_copy {VK}provider/monitor/periodic_copies {VK}provider/monitor/copy_schedule"
                f" {VK}provider/ops/inherit_base {OP}cocoonset/memory/failover_check {OP}cocoonset/memory/unlisted",
                samples=ci(70, "lost_host chain_of_forks")),
    Suite("open-registry", f'{WITH_CLIENT} test/integration/test_open_registry.py "$@"', RELEASE, Timed(45),
          f"{LIB}oci/client/ {LIB}oci/registry/exposure {OP}store/gate {OP}cocoonset/pass/new_guests", (*CLUSTER, CLIENTS), "namespaces",
          samples=ci(50, "no_login")),
    integration("pools", RELEASE, Timed(55), POOLS, group="pools"),
    integration("pool-upkeep", RELEASE, Timed(55), POOLS, group="pools", samples=ci(30, "claim_shows_a_loss")),
    integration("sandbox-views", RELEASE, Timed(55), f"{POOLS} {PLUGIN}view/", group="pools"),
    integration("writers", RELEASE, Timed(55), ADMISSION, group="pools", samples=ci(50, "foreign_source fields every_key")),
    integration("cli-releases", RELEASE, Timed(45), f"{VK}runtime/", group="node"),
    integration("command", RELEASE, Timed(45), f"{VK}provider/guest/ {VK}runtime/command", group="node"),
    integration("downloads", RELEASE, Timed(45), f"{TRANSFERS} {SPACE}", group="node"),
    integration("idle", RELEASE, Timed(45), f"{OP}*idle {VK}provider/monitor/", group="node",
                samples=ci(50, "exec_resumes_a_retained_set traffic_keeps_a_set_awake_without_writes")),
    integration("incremental", RELEASE, Timed(45), TRANSFERS, group="node",
                samples=ci(60, "damaged_snapshot_is_kept peer_stands_in_for_a_damaged_snapshot drain_waits_for_the_repair")),
    integration("images", RELEASE, Timed(100), f"{VK}images/ {MERGE}", group="images", prepare=VMS),
    integration("private-images", RELEASE, Timed(60), f"{VK}images/ *image_owners {PLUGIN}images/folder", group="images", prepare=VMS,
                samples=ci(50, "second_namespace")),
    integration("image-guards", RELEASE, 100, f"{VK}images/", prepare=VMS),
    integration("runtimes", RELEASE, Timed(100), f"{VK}runtime/ {VK}node/ {OP}pods/", group="images", prepare=VMS),
    integration("activator", RELEASE, Timed(50), f"{OP}activator/ {OP}service/"),
    integration("activator-policy", RELEASE, Timed(60), f"{OP}activator/ {FIREWALL}", needs="firewall"),
    integration("admission", CI, Timed(20), ADMISSION, '${1:+-k "$1"}', needs=""),
    integration("chart", RELEASE, Timed(170), CHART, "$1"),
    integration("cli-conformance", RELEASE, Timed(4), f"{SIMULATED_HOST} test/cluster/cli_v"),
    integration("client", RELEASE, Timed(230), f"python/ {GUEST}", prepare=(*VMS, CLIENTS)),
    integration("conventions", RELEASE, Timed(45), f"{CHART}crds/ {OP}plan/"),
    integration("crd", CI, Timed(15), f"{CHART}crds/ {LIB}api/", '${1:+-k "$1"}', needs=""),
    integration("deleted-sets", RELEASE, Timed(50), f"{OP}cocoonset/memory/ {OP}cocoonset/requests/ {OP}snapshot/ kubectl-cocoon/commands/"),
    integration("relocation", RELEASE, Timed(60), f"{OP}fleet/relocation {OP}fleet/successor {LIB}meta/components"),
    integration("deleted-namespaces", RELEASE, Timed(60), f"{LIB}meta/snapshot {OP}*tenancy {OP}store/ {VK}*tenants",
                samples=ci(70, "erased clone_of_latest")),
    integration("e2b", RELEASE, Timed(170), f"{E2B} {BUILDER}", prepare=(*VMS, CLIENTS),
                samples=ci(100, "life_of_a_sandbox other_namespace_is_refused interpreter_port")),
    integration("encryption", RELEASE, Timed(80), f"{LIB}oci/ {CHART}*encryption",
                samples=ci(60, "every_tag_is_encrypted rights_to_keys")),
    integration("environment", RELEASE, Timed(55), f"{VK}provider/guest/ {VK}*env"),
    integration("fair-shares", RELEASE, Timed(70), f"{OP}store/ {OP}retention/ {LIB}kube/"),
    Suite("forks", f'{WITH_CLIENT} test/integration/client_forks.py "$@"', RELEASE, 210, f"{CLIENT} {OP}snapshot/", (*VMS, CLIENTS), "namespaces",
          samples=ci(80, "by_the_client host_crashes_during_a_fork")),
    integration("golden", RELEASE, Timed(40), f"{CHART}crds/ {VK}node/ {VK}provider/publish/ test/integration/golden/", ""),
    integration("guest-setup", RELEASE, Timed(20), f"{VK}*.sh", prepare=(PACKAGES,)),
    integration("host-cli", RELEASE, Timed(5), SIMULATED_HOST, prepare=(PACKAGES, PROGRAMS)),
    integration("host-install", RELEASE, Timed(15), HOST_SETUP, prepare=(PACKAGES, PROGRAMS)),
    integration("host-setup", RELEASE, Timed(110), f"{HOST_SETUP} {HOSTS} {CHART}*hosts", prepare=("hack/deps image", *VMS), needs="firewall"),
    integration("image-merge", RELEASE, Timed(10), MERGE, prepare=(PACKAGES, PROGRAMS), needs=""),
    integration("kubeconfig", RELEASE, Timed(15), f"{LIB}kube/", ""),
    integration("kubelet", RELEASE, Timed(100), KUBELET, "$*", prepare=(*CLUSTER, CLIENTS),
                samples=ci(60, "test_access test_port test_status_patch")),
    integration("local-registry", RELEASE, Timed(5), MAKE_UP),
    integration("manual", RELEASE, Timed(140), f"docs/*.md examples/scripts/ {CHART}"),
    integration("names", RELEASE, Timed(25), FIREWALL, needs="firewall", samples=ci(50, "hellos requests")),
    integration("network", RELEASE, Timed(90), FIREWALL, needs="firewall", samples=ci(70, "policies forgery audit_and_fixed_rules")),
    integration("baseline", RELEASE, Timed(35), FIREWALL, needs="firewall", samples=ci(60, "egress ingress pools")),
    integration("network-status", RELEASE, Timed(50), FIREWALL, needs="firewall"),
    Suite("metrics-and-events", "test/integration/test_observability.py", RELEASE, Timed(30), f"{LIB}obs/ {OP}*events {VK}*metrics", CLUSTER,
          "namespaces"),
    Suite("planner", f'{WITH_CLIENT} test/integration/test_planner.py "$@"', RELEASE, Timed(30), BUILDER, (PACKAGES, CLIENTS)),
    Suite("client-kubeconfigs", f'{WITH_CLIENT} test/integration/test_client_kubeconfigs.py "$@"', RELEASE, Timed(15),
          f"{CLIENT}_access {CLIENT}_kubeconfig {CLIENT}_session", (PACKAGES, SERVERS, CLIENTS)),
    integration("plugin", RELEASE, Timed(75), f"{PLUGIN} test/integration/plugin_output.md", needs="firewall"),
    Suite("jail", 'test/integration/test_qemu_jail.py "$@"', CI, Timed(5), f"{QEMU}machine/ test/witness/", (PACKAGES, PROGRAMS), "namespaces"),
    integration("qemu-records", CI, Timed(2), f"{QEMU}store/", prepare=(PACKAGES, PROGRAMS), needs=""),
    # This suite and those with kubelets build into build/images, so they take turns.
    integration("readme", RELEASE, Timed(140), "README.md examples/demo.md docs/quick-start.md packaging/man/ hack/image Makefile", "$*",
                prepare=("hack/deps image", *VMS), after=("e2e-prepared", "e2e")),
    integration("runner", CI, Timed(20), "hack/check hack/checks/ test/run", prepare=(), needs=""),
    integration("sandbox-terms", RELEASE, Timed(260), f"{POOLS} {FIREWALL} {CLIENT}", prepare=(*VMS, CLIENTS), needs="firewall"),
    integration("sequences", RELEASE, Timed(110), f"{OP}cocoonset/ {OP}snapshot/"),
    integration("shutdown", RELEASE, Timed(15), f"{VK}shutdown_unit {VK}host_shutdown {VK}provider/ops/shutdown"),
    integration("memory-pressure", RELEASE, Timed(25), f"{OP}hosts/memory_evictions {OP}hosts/evict {OP}fleet/taint {VK}provider/monitor/memory"),
    integration("snapshots", RELEASE, Timed(80), f"{TRANSFERS} {OP}hibernation/ {VK}provider/ops/"),
    integration("upgrade-check", RELEASE, Timed(40), f"{LIB}upgrade/ {CHART}templates/crd-upgrade {OP}apply_crds {PLUGIN}doctor/upgrade"),
    integration("tunnel", RELEASE, 190, f"{HOST_SETUP}network/ {VK}firewall/", needs="firewall"),
    integration("bad-input", CAMPAIGN, 400, f"{VK}runtime/ {VK}pods/ {LIB}oci/client/", "${*:-${WORDS:-}}", slots=ALL_SLOTS,
                samples=release(100, variables='WORDS="vm_list _lie _skip lease_file_torn api_server registry_stopped bad_"')),
    integration("bad-sets", RELEASE, 120, f"{LIB}api/ {LIB}oci/client/", "$*"),
    integration("claim-kills", RELEASE, 120, POOLS),
    Suite("client-names", f'{WITH_CLIENT} test/integration/client_names.py "$@"', RELEASE, 120, CLIENT, (*VMS, CLIENTS), "namespaces"),
    Suite("workspace", f'{WITH_CLIENT} test/integration/test_workspace.py "$@"', RELEASE, 90,
          f"{PLUGIN} {CLIENT}_specs {CLIENT}sandbox.json packaging/completions/", (*CLUSTER, CLIENTS), "namespaces"),
    Suite("streams", f'{WITH_CLIENT} test/integration/test_streams.py "$@"', CAMPAIGN, 150,
          f"{PLUGIN}cluster/ {PLUGIN}commands/port_forward {LIB}kube/channels {LIB}http/client_upgrade {KUBELET} {CLIENT}_forward {CLIENT}_session",
          (*CLUSTER, CLIENTS), "namespaces",
          samples=ci(60, "lost_output_is_a_failure cuts_give_no_false_success")
          + release(30, "any_variable terminals crash_of_the_agent forward_outlives_failures on_a_released_node")),
    Suite("file-copies", f'{WITH_CLIENT} test/integration/test_file_copies.py "$@"', CAMPAIGN, 120,
          f"{PLUGIN}files/ {PLUGIN}commands/copy {GUEST}files/ {CLIENT}_archive {CLIENT}_packer {CLIENT}_files", (*CLUSTER, CLIENTS), "namespaces",
          samples=ci(50, "table limits_and_full_disks stalled_copies")
          + release(40, "guests_without_tools guests_of_the_last_release plugin_and_faults random_trees")),
    Suite("client-faults", f'{WITH_CLIENT} test/integration/client_faults.py "$@"', RELEASE, 240, CLIENT, (*VMS, CLIENTS), "namespaces"),
    integration("edits", RELEASE, 120, f"{OP}pods/ {OP}plan/ {VK}provider/ops/source_access",
                samples=ci(60, "host_crash pod_metadata network")),
    integration("encryption-faults", RELEASE, 180, f"{LIB}oci/", samples=ci(70, "missing_key wrong_key deletion_waits_for_the_key")),
    integration("everyday", RELEASE, 60, f"{LIB}meta/"),
    # With broken requests, a case takes up to minutes. The suite faults-broken runs those.
    integration("faults", RELEASE, 120, f"{OP}cocoonset/ {OP}hibernation/", "--plain $*",
                samples=ci(80, "retain release migrate hibernation")),
    integration("fleet-upgrade", RELEASE, 120, f"{HOST_SETUP} {CHART}values.yaml", prepare=("hack/deps image", *VMS), needs="firewall"),
    integration("guest-sizes", RELEASE, 120, f"{OP}pods/", samples=ci(50, "quota")),
    integration("guests", RELEASE, 120, f"{VK}provider/guest/ {VK}runtime/"),
    integration("hosts", RELEASE, 120, HOSTS,
                samples=ci(110, "test_a_restart_of_the_agent_touches_no_vm test_guests_resume_after_a_reboot "
                               "test_a_drain_waits_for_the_guests_and_their_budget test_a_virtual_node_outlasts_an_outage_of_its_agent")),
    integration("image-commands", RELEASE, 60, f"{PLUGIN}images/", prepare=VMS),
    *(integration(f"kubelet-{name}", RELEASE, 90, KUBELET, "$*", prepare=(*CLUSTER, CLIENTS)) for name in ("clients", "scrape", "serving", "stop")),
    integration("lost-hosts", RELEASE, 120, f"{HOSTS} {OP}cocoonset/memory/failover {OP}guest/saved_states",
                samples=ci(100, "tainted drained_then_lost other_hosts")),
    integration("lost-vms", RELEASE, 90, f"{OP}snapshot/lost {VK}provider/host/set_aside", samples=ci(80, "only_writers_of_sets_get_it")),
    integration("month", CAMPAIGN, 300, f"{OP}cocoonset/ {POOLS}", samples=release(60, "drain upgrade")),
    integration("pre-copy", RELEASE, 90, f"{VK}snapshots/ {VK}provider/ops/",
                samples=ci(60, "drain_uploads_first killed_node_completes_the_move failed_upload_falls_back")),
    integration("python-env", RELEASE, 30, "hack/python-env hack/python", prepare=(PACKAGES,), needs=""),
    integration("registries", RELEASE, 240, f"{LIB}oci/"),
    integration("registry-jobs", CAMPAIGN, 600, f"{LIB}oci/client/ {LIB}oci/registry/split_blob {VK}images/store {PLUGIN}doctor/growth",
                "${*:-${IMITATIONS:-}}", samples=release(100, variables='IMITATIONS="ecr small-uploads"')),
    integration("registry-limits", RELEASE, 240, TRANSFERS),

    # --- simulated hosts, at large sizes or with earlier releases
    integration("capacity", RELEASE, 120, f"{HOSTS} {VK}node/"),
    Suite("memory-limits", f'{WITH_CLIENT} test/integration/test_memory_limits.py "$@"', CAMPAIGN, 600,
          f"{TRANSFERS} {MERGE}", (*VMS, CLIENTS), "namespaces", samples=release(150, variables="SHRINK=8")),
    integration("idle-memory", CAMPAIGN, 300, f"{OP}*idle {OP}service/", "", samples=release(60, variables="IDLE_SETS=50")),
    integration("rolling-drain", CAMPAIGN, 300, HOSTS, samples=release(60, variables="GUESTS=3")),
    integration("soak", CAMPAIGN, 1860, f"{LIB}aio/ {LIB}http/", "", samples=release(120, variables="MINUTES=0.5")),
    Suite("faults-broken", "test/integration/test_faults.py --all $*", CAMPAIGN, 900, f"{LIB}kube/ {LIB}oci/client/", CLUSTER, "namespaces"),
    Suite("month-all", 'ROWS=all test/integration/test_month.py "$@"', CAMPAIGN, 900, "", CLUSTER, "namespaces"),
    Suite("claim-kills-large", 'CLAIMS=500 test/integration/test_claim_kills.py "$@"', CAMPAIGN, 600, "", CLUSTER, "namespaces"),
    Suite("record-many-layers", "test/integration/test_record.py many_layers", CAMPAIGN, 300, "", CLUSTER, "namespaces"),
    Suite("memory-pressure-orphans", "test/integration/test_memory_pressure.py a_tenant_cannot_keep_an_orphan", RELEASE, 50, "", CLUSTER,
          "namespaces"),
    Suite("kill-test-node", "NODE=1 python3 test/cluster/kill_test.py ${KILLS:-${CI_KILLS:-12}}", RELEASE, 180, f"{VK}provider/recovery/",
          CLUSTER, "namespaces"),
    *(Suite(f"released-client-{name}", f"CC_OBSERVED_LOG= test/compat/released_client.py {name} $*", check, seconds, CLIENT, VMS,
            "namespaces") for name, check, seconds in (("features", RELEASE, 180), ("forks", CAMPAIGN, 350), ("faults", CAMPAIGN, 240))),
    Suite("upgrade", "python3 test/compat/upgrade_test.py", RELEASE, 900, f"{LIB}api/ {CHART}crds/", CLUSTER, "firewall"),
    Suite("newest", "hack/check-newest", CAMPAIGN, 900, f"{CHART}crds/ {ADMISSION}", (PACKAGES,), "namespaces"),
    Suite("policy-conformance", 'test/network-policy/conformance.py "$@"', CAMPAIGN, 600, f"{LIB}policy/ test/network-policy/",
          (*CLUSTER, f"{MAKE} build/$VARIANT/policy-verdicts"), "firewall", ("CYCLONUS_CASES",)),
    Suite("e2b-all", 'test/e2b/run.py "$@"', CAMPAIGN, 600, f"{E2B} {BUILDER} test/e2b/programs/", E2B_PROGRAMS, "vms"),
    integration("site-browser", RELEASE, 60, "hack/build-site hack/site/", prepare=("hack/deps browser", "hack/build-site"), needs=""),
    Suite("cells", 'test/e2b/cells.py "$@"', RELEASE, 300, CELLS, VMS, "vms", samples=ci(100, "cells_of_the_client")),
    Suite("credentials-stalls", "STALLS=1 hack/run-unit build/$VARIANT node/test_credentials_proxy", CAMPAIGN, 120, f"{VK}credentials/",
          (PACKAGES, UNIT_TESTS), "vms"),

    # --- other tools, and more of the simulator
    Suite("toolchains", "hack/check-toolchains ${*:-minimums mbedtls}", RELEASE, 40, f"{LIB}http/tls_ {LIB}base/minimum", (PACKAGES,)),
    # The unit tests have all run under the sanitizers, so valgrind takes only a part of them.
    Suite("valgrind", f"make -s valgrind PARTS=${{CI_VALGRIND_PARTS:-16}} BASE={SEED}", CAMPAIGN, 600, "hack/*valgrind"),
    Suite("fuzz", f'make -s fuzz BASE={SEED} FUZZ_S=${{CI_FUZZ_S:-3}} ONLY="$*"', CAMPAIGN, 600, "hack/fuzz",
          listing="ls test/fuzz | sed -n 's/^fuzz_\\(.*\\)[.]c$/\\1/p'"),
    sim("sim-fresh-seeds", CAMPAIGN, 300, "build/$VARIANT/sim --runs ${SEEDS:-500}", samples=release(90, variables="SEEDS=90")),
    sim("sim-all-crash-points", CAMPAIGN, 1800, 'build/$VARIANT/sim --crash-points "${1:-all}"'),
    sim("sim-determinism", CAMPAIGN, 240, "test/sim/determinism build/$VARIANT/sim ${SEEDS:-200}", samples=release(30, variables="SEEDS=10")),
    Suite("mutants", 'test/mutants/run "$@"', CAMPAIGN, 4 * HOUR, "test/mutants/", (PACKAGES,), listing="test/mutants/run --list"),

    # --- real guests
    vm("qemu-runtime", 1200, QEMU,
       samples=release(240, "resumes_a_snapshot_of_0_4_0 resumes_guests_of_0_5_0_on_the_bundle pins_a_new_guest_but_none_of_0_6_0 "
                           "survives_a_hibernate_that_is_killed")),
    vm("qemu-sharing", 900, QEMU,
       samples=release(160, "saves_a_guest_of_0_5_0_without_a_rebase drafts_and_rebases_a_guest_of_0_6_0 shares_a_base_with_its_forks")),
    vm("qemu-storage", 900, QEMU, samples=release(40, "tells_a_full_disk_from_an_error")),
    vm("qemu-boot", 420, f"{QEMU}machine/create {QEMU}machine/disk {GUEST}init/",
       samples=release(80, "gives_a_guest_of_0_6_more_memory_but_no_more_storage replays_the_journal_of_a_full_disk")),
    Suite("full-size-disks", "FULL_SIZE=1 python3 test/vm/qemu_storage.py rewrites_a_large_file_at_full_size_on_the_{distribution,bundle}",
          CAMPAIGN, 3600, "", VMS, "vms"),
    vm("qemu-mounts", 300, f"{QEMU}machine/mounts {QEMU}machine/layer {GUEST}init/mount",
       samples=ci(30, "mounts_sixteen_that_root_cannot_change") + release(60, "a_guest_of_0_7_0_gets_no_mounts")),
    vm("mounts", 600, f"{LIB}api/mounts {LIB}meta/mounts", samples=release(100, "an_edit_reboots_with_the_files")),
    vm("qemu-guard", 80, f"{QEMU} {VK}provider/monitor/", check=CI),
    vm("qemu-compact", 300, QEMU, samples=release(60, "survives_a_compaction_that_is_killed")),
    vm("qemu-space", 900, f"{QEMU} {SPACE}", WITH_CLIENT, samples=release(120, "restore_leaves_the_reserve")),
    vm("qemu-node", 100, f"{QEMU} {VK}firewall/"),
    vm("qemu-returns", 160, f"{VK}provider/host/set_aside {OP}snapshot/lost"),
    vm("qemu-images", 600, f"{MERGE} {GUEST}", samples=release(80, "server_under_a_user")),
    vm("qemu-private-images", 100, f"{VK}images/ {VK}provider/ops/ready_agent"),
    vm("qemu-disks", 300, f"{QEMU} {MERGE}", samples=release(200, "guest_of_0_4_0_moves snapshot_of_0_5_0_resumes_on_the_bundle")),
    vm("qemu-placement", 420, f"{QEMU}machine/platform {QEMU}machine/traits {VK}node/ {OP}cocoonset/act/placement",
       samples=release(120, "snapshot_of_0_5_0_is_refused_once")),
    vm("qemu-guest-program", 600, GUEST, file="guest_program",
       samples=release(60, "boots_like_a_container carries_streams_and_exit_codes supervises_the_command")),
    vm("guest-changes", 300, f"{GUEST} {CLIENT}", WITH_CLIENT, samples=release(80, "old_guests_keep_working")),
    vm("exports", 400, f"{GUEST}files/ {CLIENT}_exports {CLIENT}_image {CLIENT}_changes {PLUGIN}images/", WITH_CLIENT,
       samples=release(80, "old_guests_get_a_remedy")),
    vm("qemu-client", 900, CLIENT, WITH_CLIENT, samples=release(160, "bulk_data_with_the_last_release")),
    vm("qemu-memory", 100, f"{VK}provider/monitor/ {VK}runtime/host_memory"),
    vm("qemu-forks", 300, f"{QEMU} {OP}snapshot/", WITH_CLIENT, samples=release(80, "no_blob_is_sent")),
    vm("discards", 1500, "vk-cocoon/provider/ops/discard cocoon-operator/cocoonset/memory/discards", WITH_CLIENT,
       samples=ci(90, "sub_agent_is_scaled_away") + release(100, "guest_of_0_7_is_kept")),
    vm("reboot", 1300, f"{CLIENT}_reboot {PLUGIN}commands/reboot {QEMU}machine/create", WITH_CLIENT,
       samples=release(100, "guest_of_0_6_gets_no_larger_disk")),
    vm("reboot-rows", 2500, f"{VK}provider/ops/reboot {VK}provider/ops/disk_boot {QEMU}machine/frozen_disk {GUEST}system/sync",
       f"SEED=${{SEED:-${{CODE_SEED:-}}}} {WITH_CLIENT}", samples=release(140, "guest_of_0_7_is_saved_again_if_it_has_thawed")),
    vm("fork-soak", 360, f"{QEMU} {OP}snapshot/", f"MINUTES=${{MINUTES:-5}} {WITH_CLIENT}",
       samples=release(90, variables="MINUTES=0.25")),
    vm("qemu-workspace", 80, f"{PLUGIN}commands/ {PLUGIN}cluster/guest {PLUGIN}cluster/local", WITH_CLIENT, "workspace", CI),
    vm("pool-commands", 300, f"{POOLS} {VK}runtime/command", samples=ci(80, "guests_of_one_template_differ")),
    vm("workloads", 1800, f"{GUEST} hack/boot-layer", '"$(hack/python-client)"', check=CAMPAIGN),
    oracle("oracle", CAMPAIGN, 3200, "", '"$@"',
           slots=VM_SLOTS, samples=release(240, "snapshots_equal_dumps drafts_equal_dumps", "ORACLE_ROUNDS=8")),
    endurance("endurance", CAMPAIGN, 720, "$((${CODE_SEED:-$RANDOM} % 1000000))", "--minutes ${MINUTES:-10}"),
    Suite("endurance-moves", 'SEED=${CODE_SEED:-} MINUTES=${MINUTES:-5} test/endurance/moves.py "$@"', CAMPAIGN, 420,
          f"{QEMU} {TRANSFERS} {VK}provider/*draft {OP}cocoonset/pass/drain_target test/endurance/", VMS, "vms",
          samples=release(200, variables="MINUTES=0")),
    Suite("kvm", 'test/kvm/kvm_check.py "$@"', CAMPAIGN, 3600, QEMU, (PACKAGES, PROGRAMS, BOOT_LAYER), "namespaces"),
    Suite("stock-kernel", 'test/kvm/stock_kernel_check.py "$@"', CAMPAIGN, 300, f"{VK}kernel/ {VK}firewall/batch {VK}firewall/nft", CLUSTER, "vms"),
    Suite("shutdown-systemd", 'test/kvm/shutdown_check.py "$@"', CAMPAIGN, 1200, f"{VK}shutdown_unit {VK}host_shutdown test/kvm/systemd",
          (*VMS, UNIT_TESTS), "vms"),
    Suite("baseline-upgrade", "test/integration/test_baseline.py a_warm_guest_of_the_last_release", RELEASE, 40, f"{OP}pool/", CLUSTER,
          "firewall"),
    Suite("egress-addresses", "test/integration/test_egress.py addresses_follow_their_guest addresses_of_forks addresses_without_their_names "
          "addresses_and_the_last_release", RELEASE, 60, f"{VK}firewall/*domains {VK}*open_addresses", CLUSTER, "firewall"),
    Suite("names-clients", "test/integration/test_names.py real_clients with_a_credential connections_of_the_last_release", RELEASE, 90,
          f"{VK}names/", ("hack/deps browser", *CLUSTER), "vms"),
    Suite("credentials", '"$(hack/python-client)" test/credentials/run.py "$@"', CAMPAIGN, 2400,
          f"{VK}credentials/ docs/recipes.md test/credentials/", ("hack/deps node", *VMS), "vms", slots=2,
          samples=ci(290, "requests_are_checked only_its_guest_gets_the_key snapshots_hold_no_key one_git_repository "
                          "forks_keep_the_replacement")
          + release(160, "guests_trust_the_ca snapshots_grant_nothing authors_cannot_read_the_key builds_keep_their_secrets")),
    Suite("frameworks", 'bin=$(hack/python-frameworks) && FRAMEWORKS_BIN=$bin ONLY="$*" test/frameworks/run.py '
          '&& "$(hack/python-linters)/mypy" --cache-dir build/mypy-frameworks --strict --untyped-calls-exclude kubernetes '
          '--python-executable "$bin/python" python/cocoon_sandbox python/examples', CAMPAIGN, 1200,
          f"{CLIENT}integrations/*.py python/examples/", (*VMS, "hack/default-image > /dev/null"), "vms",
          listing="ls test/frameworks | sed -n 's/^test_\\(.*\\)[.]py$/\\1/p'"),
    Suite("e2b-real", 'test/e2b/run.py --real "$@"', CAMPAIGN, 1800, f"{E2B} {BUILDER}", E2B_PROGRAMS, "vms",
          slots=2, samples=release(140, "a_template_has_users_and_a_server")),
    Suite("e2b-typescript", "test/e2b/run.py --real typescript", CI, 120, E2B, ("hack/deps node", *VMS, CLIENTS, "hack/node-e2b > /dev/null"),
          "vms", slots=2),
    Suite("e2b-upstream", 'test/e2b/upstream.py "$UPSTREAM_E2B" "${1:-python}"', CAMPAIGN, 5400, E2B, E2B_PROGRAMS, "vms", ("UPSTREAM_E2B",)),
    Suite("cells-real", 'test/e2b/cells.py --real "$@"', CAMPAIGN, 1200, CELLS, VMS, "vms"),
    Suite("real-host", 'ONLY="$*" test/real-host/real_host.py', CAMPAIGN, 3600, f"{VK}runtime/", ("hack/deps real-host", *VMS), "vms",
          ("COCOON", "CLOUD_HYPERVISOR"), listing="ONLY=--list test/real-host/real_host.py"),
    Suite("real-host-chart", "test/real-host/chart.py", CAMPAIGN, 3600, HOST_SETUP, ("hack/deps real-host", "hack/deps image", *VMS), "vms",
          ("COCOON", "CLOUD_HYPERVISOR")),

    # --- installations
    up("up", CAMPAIGN, 2400, f"{MAKE_UP} docs/*.md", '"$@"'),
    # They share the builds of the releases, so they take turns.
    *(up(f"up-from-0.{minor}", RELEASE, 300, MAKE_UP, f"from_0_{minor}", VM_SLOTS,
         after=tuple(f"up-from-0.{earlier}" for earlier in range(4, minor))) for minor in range(4, 9)),
    Suite("first-machine", 'test/first-machine/run.py "$@"', CAMPAIGN, 3600, "hack/deps hack/preflight hack/in-root hack/root/",
          ("hack/deps first-machine",), "vms"),
    e2e("e2e-by-hand", CAMPAIGN, 300, CHART, ""),
    e2e("e2e-plain", CAMPAIGN, 400, CHART),
    e2e("e2e-baseline", CAMPAIGN, 1200, FIREWALL),
    e2e("e2e-upgrade", CAMPAIGN, 700, f"{CHART} CHANGELOG.md"),
    e2e("e2e-upgrade-by-hand", CAMPAIGN, 900, f"{CHART} CHANGELOG.md"),
    e2e("e2e-fleet", CAMPAIGN, 2400, f"{CHART} {HOSTS} {HOST_SETUP} test/e2e/rig/"),
    e2e("e2e-fork-chain", CAMPAIGN, 1000, f"{VK}provider/ops/inherit_base {VK}provider/monitor/heritage"),
    e2e("e2e-rig-cleanup", CAMPAIGN, 180, "test/e2e/rig/"),
    e2e("e2e-published", CAMPAIGN, 400, "hack/release hack/publish hack/push-images charts/cocoon/README.md"),
    Suite("hardware", 'test/hardware/run.py "$@"', Check.ALONE, 900, "", needs="vms"),
    Suite("hardware-rehearsal", 'test/hardware/rehearsal.py "$@"', CAMPAIGN, 1200, "test/hardware/", ("hack/deps up-test",), "vms"),

    # --- benchmarks
    Suite("bench-calls", '"$(hack/python-e2b)/python" -B test/bench/bench_calls.py "$@"', Check.BENCH, 1620, "",
          ("hack/deps node", *VMS, f"{MAKE} build/release/tls-bench VARIANT=release"), "vms"),
    bench("bench", 180, folder="cluster"),
    bench("bench-scale", 600, folder="cluster"),
    bench("bench-stops", 1800, "$*", runner='"$(hack/python-client)" -B'),
    bench("bench-builds", 700, runner=WITH_CLIENT),
    bench("bench-e2b", 180, '"$@"'),
    bench("bench-network", 180),
    bench("bench-credentials", 180),
    bench("bench-drain", 300),
    bench("bench-failover", 240),
    bench("bench-exports", 240, runner=WITH_CLIENT),
]

# What the documents promise, and the cases that guard each promise in CI: SUITE:CASE, or SUITE if all of it runs there.
PROMISES = {
    "docs/guarantees.md": {
        "Each loss is reported with its cause": "edits:host_crash sim-seeds",
        "A claim reports its guest's loss": "pool-upkeep:claim_shows_a_loss",
        "A hibernating VM is removed only after its snapshot is in the registry": "faults:retain sim-crash-points kill-test",
        "A snapshot is deleted only after its VM runs": "faults:release sim-crash-points",
        "A fork has its source's state, or it fails": "named-snapshots:fork_v3 forks:host_crashes_during_a_fork story",
        "A daemon keeps what may still be needed": "record:host_is_down encryption-faults:deletion_waits_for_the_key sim-crash-points",
        "A guest survives a drain and an eviction":
            "maintenance:drain pre-copy:drain_uploads_first hosts:test_a_drain_waits_for_the_guests_and_their_budget story",
        "A guest survives a crash of either daemon":
            "kill-test pre-copy:killed_node_completes_the_move hosts:test_a_restart_of_the_agent_touches_no_vm",
        "A guest survives an outage of the registry or the API server": "sim-seeds sim-crash-points pre-copy:failed_upload_falls_back",
        "A hibernated guest survives the loss of its host": "real-vm:resumes_from_the_registry_alone",
        "Snapshots have the guest's memory and disk": "oracle-short",
        "A host keeps its copy until its snapshot has been read back":
            "incremental:drain_waits_for_the_repair incremental:peer_stands_in_for_a_damaged_snapshot",
        "After a host's crash, guests boot from their disks": "edits:host_crash",
        "`snapshotPolicy` keeps a deleted set's guests as `:latest`": "encryption-faults:deletion_waits_for_the_key",
        "No edit, reboot or deleted pod destroys a guest":
            "undo:deleted_pod_comes_back undo:fork_has_the_earlier_program named-snapshots:undo_image_edit story",
        "A scale-down saves its guests": "discards:sub_agent_is_scaled_away",
        "A wake that fails keeps its snapshot, and is retried": "encryption-faults:missing_key incremental:damaged_snapshot_is_kept edits:network",
        "Deleting the pod of such a wake does not discard its snapshot": "incremental:damaged_snapshot_is_kept",
        "A guest whose tag was deleted can be recovered": "named-snapshots:undo_deleted_tag",
        "Periodic copies and checkpoints limit what a lost host costs": "copies:lost_host copies:chain_of_forks named-snapshots:failover",
        "A timeout never starts a failover": "named-snapshots:failover hosts:test_a_virtual_node_outlasts_an_outage_of_its_agent",
        "After the taint, guests resume from their newest state": "lost-hosts:tainted lost-hosts:drained_then_lost",
        "A host that returns disconnects and saves its old VMs": "lost-hosts:drained_then_lost lost-vms:only_writers_of_sets_get_it",
    },
    "docs/security.md": {
        "A guest resolves and reaches only its listed names": "egress:listed_names_only egress:dns_is_no_way_out",
        "An edit of its domain list keeps the guest running": "egress:changes_and_restarts",
        "Denials appear in the pod's events": "egress:listed_names_only baseline:egress baseline:ingress",
        "Other sites at a listed name's address stay closed": "names:hellos names:requests",
        "NetworkPolicies apply to guests": "network:policies",
        "Its host reaches a guest under any policy, as probes and port-forward need": "network:policies",
        "Forks inherit the label `family`": "forks:by_the_client",
        "The baseline limits a guest without a policy": "baseline:egress baseline:ingress baseline:pools",
        "A guest cannot forge its address, or reach the agent or the metadata service": "network:forgery network:audit_and_fixed_rules",
        "A user cannot enter, clone or delete another namespace's guests":
            "isolation:static_toolbox isolation:edited_pod writers:foreign_source ownership:clone_from_another_namespace",
        "A user cannot boot another namespace's private images": "private-images:second_namespace",
        "The E2B server's keys belong to one namespace": "e2b:other_namespace_is_refused",
        "A host adds a key only for its guest and its names": "credentials:only_its_guest_gets_the_key credentials:requests_are_checked",
        "A guest's memory and snapshots never hold its key": "credentials:snapshots_hold_no_key",
        "A credential can be limited to one git repository": "credentials:one_git_repository",
        "A claim cannot add a credential that its pool lacks": "credentials:forks_keep_the_replacement",
        "Secrets reach only their guests, in the listed namespaces": "claims:secrets_follow_their_guests claims:missing_right_secret_and_key",
        "No new guest starts while the registry needs no login": "open-registry:no_login",
        "Snapshots can be encrypted": "encryption:every_tag_is_encrypted encryption:rights_to_keys",
        "Quotas on limits bound a tenant's guests": "guest-sizes:quota",
        "A tenant can be erased": "deleted-namespaces:erased",
    },
    "docs/reference/kubectl-cocoon.md": {
        "`exec` fails if its connection or output is lost": "streams:lost_output_is_a_failure streams:cuts_give_no_false_success",
        "`cp` fails if anything is missing": "file-copies:table streams:cuts_give_no_false_success",
    },
    "README.md": {
        "Ordinary container images boot as VMs": "real-vm:resumes_from_the_registry_alone up-first",
        "Guests can be rolled back": "named-snapshots:rollback_v3 story",
        "Idle guests are suspended": "idle:exec_resumes_a_retained_set idle:traffic_keeps_a_set_awake_without_writes",
        "Sandboxes can be built from a Dockerfile, share read-only data, and be exported":
            "story qemu-mounts:mounts_sixteen_that_root_cannot_change",
        "A server supports E2B's Python SDK": "e2b:life_of_a_sandbox story",
        "A server supports E2B's TypeScript SDK": "e2b-typescript",
        "Sandboxes run notebook cells": "cells:cells_of_the_client",
    },
}

# Every test file runs a case in CI or in the release check, except for these, by the reason.
ONLY_IN_CAMPAIGNS = {
    "It needs an outside program": """network-policy/conformance.py real-host/real_host.py real-host/chart.py e2b/upstream.py
        e2b/cases_build_docker.py e2b/cases_domains.py frameworks/run.py""",
    "Its guests run outside programs, such as Docker, Java and sshd, whose images take minutes to build": """vm/workloads.py
        credentials/test_credential_recipes.py credentials/test_manual_recipes.py credentials/test_ssh.py""",
    "It emulates a whole host": """kvm/kvm_check.py kvm/stock_kernel_check.py kvm/shutdown_check.py first-machine/run.py
        hardware/rehearsal.py e2e/by_hand.py e2e/plain.py e2e/baseline.py e2e/upgrade.py e2e/upgrade_by_hand.py e2e/fleet.py
        e2e/fork_chain.py e2e/rig_cleanup.py e2e/published.py""",
    "Its cases outwait timeouts of minutes": "credentials/test_credential_waits.py",
}

# Programs under test/ that are no suites: suites start them, or a person does for another purpose.
TOOLS = """run integration/together.py integration/client_features.py
    cluster/cli_conformance.py cluster/client_story.py cluster/fault_proxy.py e2b/plan_dockerfiles.py e2b/systemd_image.py
    e2b/upstream_plugin.py e2b/programs/cells_in_vms.py e2b/programs/web_page.py e2e/rig/boot e2e/rig/confine e2e/rig/init
    e2e/rig/protect-kernel e2e/rig/services.py hardware/client_calls.py hardware/rewrite_memory.py
    local/machine.py unit/node/credential_peers.py vm/guest_dumps.sh
    vm/guest_sockets.py vm/workload_image.py""".split()
