#!/usr/bin/env python3
"""The node works with what each release of the cocoon CLI has and prints, on real servers with kubectl. Words on the
command line choose cases."""
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, Suite, cocoonset, expect_in, run_suites  # noqa: E402
from cluster import IMAGE, enter_namespace, wait  # noqa: E402
from guest_watch import ask  # noqa: E402
from real_guests import allow_kubelet_access  # noqa: E402
from scenario import expect  # noqa: E402

OLDER = {"COCOON_SIM_PROFILE": "older"}
CLOUD_IMAGE = "https://images.example/debian.qcow2"
LOSSY = {"VK_HIBERNATE_METHOD": "save"}
IDLE = {"suspendAfter": "10s", "networkThreshold": "1Ki"}
QUIET = 3  # seconds between two readings of a guest: below that threshold


def attempt(case, *argv):
    return subprocess.run(argv, env=case.cluster.env, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          timeout=3 * PATIENCE, check=False)


def features(case, node):
    conditions = case.api.must("GET", f"/api/v1/nodes/{node.name}")["status"]["conditions"]
    return next(condition for condition in conditions if condition["type"] == "CLIFeaturesAvailable")


def await_cpu_time(case, node):
    def seconds():
        text = case.kubectl("get", "--raw", f"/api/v1/nodes/{node.name}/proxy/metrics/resource")
        return sum(map(float, re.findall(r'^pod_cpu_usage_seconds_total{.*pod="demo-0".*} (\S+)', text, re.M)))
    wait("the pod has CPU time", PATIENCE, seconds, 1)


def await_pull_events(case, image):
    def has_event(reason, start):
        events = case.api.must("GET", f"{case.core}/events?fieldSelector=reason%3D{reason}")["items"]
        return any(event["message"].startswith(start) for event in events)
    wait("the events Pulling and Pulled", PATIENCE, lambda: has_event("Pulling", f'Pulling image "{image}"')
         and has_event("Pulled", f'Successfully pulled image "{image}" in '), 0.2)


def expect_console(case, pod):
    expect_in(f"attach to {pod}", "console: hello", case.kubectl("attach", "-i", pod, input="hello\nexit\n"))


def resumed_guest_is_measured(case, node, stops_at_snapshot):
    case.watch.interval = QUIET
    guests = case.start(cocoonset(idle=IDLE), stay_awake=True)
    if not stops_at_snapshot:
        case.watch.going_back.add(case.vm_name())
    case.suspend()
    case.edit(suspend=False)
    case.await_running()
    expect("clones", node.calls("vm.clone"), 1)
    await_cpu_time(case, node)
    expect_console(case, "demo-0")
    expect("input of exec", case.kubectl("exec", "-i", "demo-0", "--", "cat", input="text"), "text")
    case.keep_awake(None)
    expect("reason", case.await_phase("Suspended")["status"]["suspendReason"], "Idle")
    case.keep_awake()
    expect("boot id", case.kubectl("exec", "demo-0", "--", "boot-id").strip(), guests["demo-0"])
    expect("Warnings without a CPU limit", case.warnings("CPULimitNotEnforced"), [])


def older_cli_after_a_resume(case):
    resumed_guest_is_measured(case, case.add_node(**OLDER, **LOSSY), stops_at_snapshot=False)


def older_cli_loses_nothing_by_default(case):
    node = case.add_node(**OLDER)
    guests = case.start(cocoonset())
    case.edit(suspend=True)
    expect_in("the Warning", "set node.hibernateMethod=save", case.await_warning("HibernateSnapshotFailed"))
    expect("saves", node.calls("snapshot.save"), 0)
    case.edit(suspend=False)
    case.await_running()
    case.expect_kept(guests)


def newer_cli_after_a_resume(case):
    resumed_guest_is_measured(case, case.add_node(), stops_at_snapshot=True)


def older_cli_names_what_is_off(case):
    node = case.add_node(**OLDER)
    condition = features(case, node)
    expect("condition", (condition["status"], re.findall(r"`(vm [^`]*)`", condition["message"])),
           ("False", ["vm run --cpu-weight", "vm hibernate", "vm clone --restore-mode", "vm reconcile-stale-create"]))
    report = json.loads(attempt(case, case.cluster.build / "kubectl-cocoon", "doctor", "-ojson", "--skip=kubelet").stdout)
    expect("doctor", [(found["check"], found["status"]) for found in report["checks"]
                      if found["message"] == f"Node {node.name} has features turned off: {condition['message']}"], [("cli", "warning")])
    case.start(cocoonset(agent={"backend": "firecracker", "resources": {"limits": {"cpu": "500m"}}}))
    expect_in("the Warning", "install cocoon v0.6.2", case.await_warning("CPULimitNotEnforced"))
    expect_console(case, "demo-0")


def older_cli_after_a_reboot(case):
    """Its `vm list` still says running."""
    node = case.add_node(**OLDER)
    case.start(cocoonset())
    case.watch.ignore(case.vm_name())
    node.power_off()
    node.vk.start()
    case.await_warning("GuestMemoryLost")
    wait("the guest runs", PATIENCE, node.guest_pids)
    case.await_running()


def copy_tag(case, source, tag, repository, new_tag):
    base, manifest = case.cluster.oci_registry.split("/", 1)[1], case.cluster.manifest(source, tag)[0]

    def send(method, path, body=b"", **options):
        url = f"{case.cluster.registry_url}/v2/{base}/{repository}/{path}"
        urllib.request.urlopen(urllib.request.Request(url, body, method=method, **options), timeout=PATIENCE).close()
    for blob in (manifest["config"], *manifest["layers"]):
        send("POST", f"blobs/uploads/?mount={blob['digest']}&from={base}/{source}")
    send("PUT", f"manifests/{new_tag}", json.dumps(manifest).encode(), headers={"Content-Type": manifest["mediaType"]})


def older_cli_clones_a_template(case):
    """It refuses `repository:tag` as the name of a snapshot."""
    node = case.add_node(**OLDER, **LOSSY)
    guests = case.start(cocoonset())
    case.suspend()
    copy_tag(case, case.vm_name(), "hibernate", "templates/base", "v1")
    node.faults("snapshot.import 1 hang 3000\n")
    copies = case.start(cocoonset("copy", agent={"mode": "clone", "image": "templates/base:v1"}))
    expect("boot id of the copy", copies["copy-0"], guests["demo-0"])
    await_pull_events(case, "templates/base:v1")


def cli_with_only_the_essentials(case):
    node = case.add_node(**OLDER, **LOSSY)
    expect("exit status of vk-cocoon", node.vk.stop(), 0)
    node.faults("".join([*(f"vm.{verb} * absent\n" for verb in ("exec", "logs", "net", "status")),
                         *(f"vm.{verb} * lacks --{flag}\n" for verb in ("run", "clone")
                           for flag in ("output", "pull", "from-dir", "no-direct-io", "password"))]))
    node.vk.start()
    wait("the Node names vm exec", PATIENCE, lambda: "`vm exec`" in features(case, node)["message"])
    case.apply(cocoonset(agent={"noDirectIO": True}))
    case.watch.going_back.add(case.vm_name())

    def boot_id():
        case.await_running()
        return ask(case.pods()["demo-0"]["status"]["podIP"], PATIENCE)[1]
    before = boot_id()
    case.suspend()
    case.edit(suspend=False)
    expect("boot id", boot_id(), before)
    for verb, *words in (["logs"], ["exec", "--", "true"]):
        expect_in(verb, f"cocoon lacks `vm {verb}`", attempt(case, "kubectl", "-n", case.namespace, verb, "demo-0", *words).stderr)
    case.watch.ignore(case.vm_name())
    os.kill(node.guest_pids()[0], signal.SIGKILL)
    case.await_warning("GuestMemoryLost")


def long_pull_is_reported(case):
    case.add_node().faults("image.pull 1 hang 3000\n")
    case.start(cocoonset())
    await_pull_events(case, IMAGE)


def passwords(node):
    return re.findall(r"--password (\S+)", (node.root / "sim/call.log").read_text())


def password_is_random_and_not_shown(case):
    node = case.add_node(VK_LOG_LEVEL="debug")
    node.faults("vm.run 1 fail\n")
    case.start(cocoonset(agent={"image": CLOUD_IMAGE}))
    expect("lengths of the distinct passwords", [len(password) for password in set(passwords(node))], [32, 32])
    shown = node.vk.log.read_text() + case.kubectl("get", "pods,cocoonsets,events", "-ojson")
    expect_in("the log", "--password [redacted]", shown)
    expect("passwords that are shown", [password for password in passwords(node) if password in shown], [])


SUITE = Suite([older_cli_after_a_resume, newer_cli_after_a_resume, older_cli_names_what_is_off,
               older_cli_loses_nothing_by_default,
               older_cli_after_a_reboot, older_cli_clones_a_template, cli_with_only_the_essentials,
               long_pull_is_reported, password_is_random_and_not_shown],
              prepare=allow_kubelet_access)

if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(SUITE))
