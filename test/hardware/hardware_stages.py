"""The stages, in their order. Each starts what it needs, so any of them can run alone."""
import os
import re
import shutil
import statistics
import time

import backup
import documented
from installation import ALLOWS_EMULATION, OUT, Mismatch, expect

PATIENCE = 1200
SNAPSHOT, LARGE = OUT / "snapshot", "large"
ON_KVM = {"qemu-kvm", "cocoon-cli"}  # the traits of runtimes that cannot emulate
OF_THE_CPU = ("cpu.", "cpuid.", "feature.", "model.", "vendor.")
DOWNLOADED = 'cocoon_vk_incremental_bytes_total{kind="downloaded"}'


def wait(what, probe):
    due = time.monotonic() + PATIENCE
    while not (result := probe()):
        if time.monotonic() > due:
            raise Mismatch(f"no result after {PATIENCE} s: {what}")
        time.sleep(2)
    return result


def require_kvm(has_kvm, cause):
    if not has_kvm and not ALLOWS_EMULATION:
        raise Mismatch(f"KVM was not used: {cause}. Enable virtualization, or set ALLOW_EMULATION=1")


def device(_):
    """/dev/kvm exists, unless emulation is allowed"""
    require_kvm(os.path.exists("/dev/kvm"), "/dev/kvm does not exist")


def note_start(here):
    """Without working KVM, `make up` emulates, and says why."""
    traits, here.is_up = here.node_traits(), True
    here.report.facts["runtime"] = traits["runtime"]
    here.report.facts["the Node's traits"] = ", ".join(name for name in traits if not name.startswith(("runtime", "pc-q35-", "model.")))
    require_kvm(traits["runtime"] in ON_KVM, f"the runtime is {traits['runtime']}")


def ensure_up(here):
    if not here.is_up:
        here.run("make up")
        note_start(here)


def readme(here):
    """the README's commands, and its two examples in the same shell"""
    commands, with_plugin, example = documented.blocks("README.md")[:3]
    output = here.run(f"{commands.script()}{with_plugin.script()}echo ===\n{example.script()}").rpartition("===\n")[2]
    note_start(here)
    expect("the example's output", output, example.output)


def ensure_large(here):
    ensure_up(here)
    if here.shell(f"kubectl get cocoonset {LARGE} --ignore-not-found -o name"):
        return
    # A request for four CPUs would not fit a machine that has four.
    agent = {"mode": "run", "image": here.state()["default_image"], "guestAgentTimeoutSeconds": PATIENCE,
             "resources": {"requests": {"cpu": "100m", "memory": "5Gi"}, "limits": {"cpu": "4", "memory": "5Gi"}}}
    here.create({"apiVersion": "cocoonset.cocoonstack.io/v1", "kind": "CocoonSet",
                 "metadata": {"name": LARGE, "labels": {"app.kubernetes.io/managed-by": "cocoon-sandbox"}},
                 "spec": {"snapshotPolicy": "never", "agent": agent}})
    here.shell(f"kubectl wait cocoonset/{LARGE} --for=condition=Ready --timeout={PATIENCE}s")
    cpus, mib, here.report.facts["the large guest's clock source"] = here.client("start_rewriting", LARGE)
    expect("the guest's processors and GiB", (cpus, round(mib / 1024)), (4, 5))
    here.client("await_rounds", LARGE)


def change(here, verb, name):
    here.shell(f"kubectl cocoon {verb} {name} --wait --timeout={PATIENCE}s")


def remove(here, name):
    here.shell(f"kubectl delete cocoonset {name} --cascade=foreground --timeout={PATIENCE}s")


def large(here):
    """a guest with four vCPUs and 5 GiB rewrites its memory on all of them, through a pause and a resume"""
    ensure_large(here)
    change(here, "suspend", LARGE)
    change(here, "wake", LARGE)
    here.client("await_rounds", LARGE)


def fork(here):
    """that guest is forked while it writes, with its writes tracked, and the fork checks every page"""
    ensure_large(here)
    name, before, during = here.client("fork_rewriting", LARGE)
    try:
        here.client("await_rounds", name)
    finally:
        remove(here, name)
    here.client("await_rounds", LARGE)
    here.report.facts["the large guest's rounds per second, before its fork; during it"] = f"{before:.2f}; {during:.2f}"
    was_tracked = here.has_tracked_writes()
    here.report.facts["write tracking"] = "used" if was_tracked else "not used, since it needs Linux 6.9"
    expect("writes were tracked", was_tracked, tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) >= (6, 9))


def restart(here):
    """that guest keeps its memory through make down and make up"""
    ensure_large(here)
    here.run("make down; make up")
    note_start(here)
    here.client("await_rounds", LARGE)


def save(here):
    """that guest is written to a folder, for another machine"""
    ensure_large(here)
    change(here, "suspend", LARGE)
    backup.save(here, LARGE, SNAPSHOT)
    remove(here, LARGE)
    traits = backup.traits(backup.read(SNAPSHOT))
    require_kvm(ON_KVM & set(traits), f"the guest ran with {traits}")


def await_warm_pool(here):
    """Reads the sets, because the pool's own status may not show the last claim yet."""
    def is_warm():
        sets = here.get("cocoonsets")["items"]
        return [(found["metadata"].get("ownerReferences", [{}])[0].get("kind"), found.get("status", {}).get("phase"))
                for found in sets if found["metadata"]["name"] != LARGE] == [("CocoonPool", "Running")]
    wait("the pool's guest is the only one", is_warm)


def times(here):
    """the README's table"""
    ensure_up(here)
    measured, image, claims = here.report.times, here.state()["default_image"], []
    for _ in range(5):
        await_warm_pool(here)
        claims.append(here.client("time_claim"))
    measured |= {name: statistics.median(claim[name] for claim in claims) for name in claims[0]}
    await_warm_pool(here)
    measured |= here.client("time_forks", image)
    await_warm_pool(here)
    pauses, name = here.client("time_pauses", image)
    measured |= pauses
    # The host drops its local copy when the set is deleted, so the restored set must download the snapshot.
    try:
        backup.save(here, name, OUT / "held")
        remove(here, name)
        backup.restore(here, OUT / "held")
    finally:
        shutil.rmtree(OUT / "held", ignore_errors=True)
    before = here.agent_metrics().get(DOWNLOADED, 0)
    seconds, mib = here.client("time_download", name)
    expect("the resume has downloaded the guest's data", here.agent_metrics()[DOWNLOADED] - before >= mib << 20, True)
    measured |= {"download": seconds, "peak": here.agent_peak_mib()}


def outcome(here):
    """`Ready`, or the message of a set that waits for a host with a trait that this one lacks."""
    conditions = {found["type"]: found for found in here.get(f"cocoonset {LARGE}").get("status", {}).get("conditions", [])}
    waiting = conditions.get("Reconciling", {})
    if waiting.get("reason") == "PodUnschedulable" and missing_traits(here):
        return waiting["message"]
    pods = here.get("pods")["items"]
    return any(pod["metadata"]["name"] == f"{LARGE}-0" and {"type": "Ready", "status": "True"}.items() <= condition.items()
               for pod in pods for condition in pod["status"].get("conditions", [])) and "Ready"


def missing_traits(here):
    pods = [pod["metadata"] for pod in here.get("pods")["items"] if pod["metadata"]["name"] == f"{LARGE}-0"]
    needed = {trait for pod in pods for trait in re.findall(r"[^,]+", pod["annotations"].get("vm.cocoonstack.io/platform", ""))}
    return sorted(needed - set(here.node_traits()))


def resume(here):
    """a new installation resumes the guest in that folder with its memory intact, or names the CPU that it needs"""
    if not (SNAPSHOT / backup.INDEX).exists():
        raise Mismatch(f"{SNAPSHOT} has no guest: run the stage save, or copy that folder from another machine")
    delete(here)
    ensure_up(here)
    saved = backup.read(SNAPSHOT)
    here.report.facts["the snapshot's traits"] = ", ".join(backup.traits(saved))
    require_kvm(ON_KVM & set(backup.traits(saved)), "the snapshot's guest was emulated")
    backup.restore(here, SNAPSHOT)
    here.shell(f"kubectl cocoon wake {LARGE} --wait=false")
    if (message := wait("the guest resumes or is refused", lambda: outcome(here))) == "Ready":
        here.client("await_rounds", LARGE)
        here.report.facts["the snapshot"] = "resumed with its memory intact"
        return
    print(f"     {message}")
    missing = missing_traits(here)
    expect("missing traits that are not the CPU's", [trait for trait in missing if not trait.startswith(OF_THE_CPU)], [])
    expect("the refusal names the CPU", any(trait in message for trait in missing), True)
    tag, manifest = backup.snapshot_of(saved)
    expect("the snapshot that is kept", backup.digests(backup.Registry(here).manifest(tag)), backup.digests(manifest))
    here.report.facts["the snapshot"] = f"refused and kept, since this CPU lacks {', '.join(missing)}"


def delete(here):
    """make down DELETE_DATA=1"""
    if here.was_started:
        here.is_up = False
        here.run("make down DELETE_DATA=1")


ALL = [readme, large, fork, restart, save, times, resume]
