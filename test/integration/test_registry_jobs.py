#!/usr/bin/env python3
"""Each job that uses the registry, against each imitation of a hosted one, with simulated hosts on one control plane. The jobs
of an imitation run side by side, and begin with an empty registry. Words on the command line choose imitations, and
JOBS_TO_RUN the jobs. The last lines are a table of the results."""
import concurrent.futures
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import urllib.parse

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from bench import previous_release
from case_runner import Results, choose
from cases import CASES_AT_ONCE, PATIENCE, VM, cocoonset, cocoonsnapshot, expect, expect_in, run_case
from cluster import enter_namespace, wait
from imitated_registries import Front, SmallUploads
from oci_layout import entry
from tenants import TenantCluster
from test_copies import COPYING, await_next_copy
from test_images import Scene
from test_lost_hosts import add_host, powered_off, taint
from test_named_snapshots import await_restore, await_snapshot
from test_registries import REGISTRIES, TOMBSTONE, configure

LIMITS_DIVISOR = 4096  # so that 15 MiB exceed each imitation's limit for a layer
STORE_ADDRESS = "10.77.0.1"
SPLIT_LABEL = "platform.cocoonstack.io/split-images"


class HostedCluster(TenantCluster):
    @property
    def registry_setting(self):
        return f"http://{self.oci_registry}"

    def start_servers(self):
        super().start_servers()
        subprocess.run(["ip", "address", "add", STORE_ADDRESS, "dev", "lo"], check=True)
        self.front = Front(self, STORE_ADDRESS)
        configure(self, self.front)

    def imitate(self, kind):
        if self.operator:
            self.clear()
        registry = self.front.registry = kind(self.front)
        registry.layer_bytes_max = registry.layer_bytes_max and registry.layer_bytes_max // LIMITS_DIVISOR
        (self.dir / "docker/config.json").write_text(json.dumps(registry.docker_config()))
        self.front.requests.clear()
        self.start_daemons()


def live_tags(case, pod="demo-0"):
    """Without tombstones."""
    name = case.vm_name(pod)
    return [tag for tag in case.cluster.tags().get(name, []) if case.cluster.manifest(name, tag)[0]["artifactType"] != TOMBSTONE]


def first_copy(case):
    """The guest was never paused, so its repository does not exist."""
    case.add_node(**COPYING)
    case.start(cocoonset())
    for _ in range(2):
        await_next_copy(case)
    expect("tags and failures", (live_tags(case), case.warnings("CaptureFailed")), (["base"], []))


def failover(case):
    home = add_host(case, **COPYING)
    first = case.start(cocoonset())["demo-0"]
    await_next_copy(case)
    away = case.add_node(**COPYING)
    with powered_off(case, home):
        taint(case)
        case.await_running_on(away)
        case.watch.read(away, away.vms()[case.vm_name()])
        expect("the guest", case.watch.history(case.vm_name()).boot_id, first)


def failover_without_copy(case):
    """The guest boots again, and the set does not wait for ever."""
    home = add_host(case)
    case.start(cocoonset())
    away = case.add_node()
    with powered_off(case, home):
        taint(case)
        case.await_running_on(away)
        case.await_loss("demo-0", "PodReplaced")


def discard(case):
    case.add_node()
    guests = case.start(cocoonset(snapshotPolicy="until-deleted"))
    case.watch.ignore(case.vm_name())
    case.kubectl("delete", "pod", "demo-0", f"--timeout={PATIENCE}s")
    name = re.search(r"`kubectl cocoon restore -n \S+ demo (\S+)`", case.await_loss("demo-0", "PodReplaced")["message"])[1]
    case.await_running()
    case.edit(restore={"snapshotName": name})
    await_restore(case, name)
    case.await_running()
    expect("the boot id after the rollback", case.boot_ids(), guests)


def boot_with_mount(case, mib):
    """Returns the scene, the source of the mount, and the name of its disk."""
    scene = Scene(case, COCOON_SIM_PROFILE="cocoon-qemu")
    weights = scene.publish("weights", [entry("weights", os.urandom(mib << 20))])
    scene.boot("demo", scene.publish("app"), mounts=[{"image": weights, "mountPath": "/data"}])
    return scene, weights, scene.node.vms()[case.vm_name()]["config"]["mounts"][0]["prepared"]


def expect_disk(node, prepared):
    """The simulated host names a disk by the digest of what it was given."""
    expect("the disk's digest", [image["id"][-64:] for image in node.records("images") if image["name"] == prepared], [prepared[-64:]])


def mount(case, mib=0):
    scene, _, prepared = boot_with_mount(case, mib)
    other = case.add_node(COCOON_SIM_PROFILE="cocoon-qemu")
    scene.source.kill()
    scene.move("demo", other)
    expect_disk(other, prepared)


def large_mount(case):
    mount(case, 15)


def kept_step(case):
    """The requests of a build: a local capture outlasts its set, and is uploaded when a later build starts elsewhere."""
    case.add_node()
    first = case.start(cocoonset())["demo-0"]
    step = cocoonsnapshot("step", allowLocalCapture=True, ttlSecondsAfterFinished=3600)
    step["metadata"]["annotations"] = {"client.cocoonstack.io/for-fork": "true"}
    case.api.must("POST", case.snapshots, step)
    await_snapshot(case, "step", "Pending", "CapturedLocally")
    case.delete()
    other = case.add_node()
    expect("the later build's guest", case.start(cocoonset("later", fromSnapshot="step", nodeName=other.name)), {"later-0": first})
    await_snapshot(case, "step")


def deletion(case):
    """Of a set that has stored nothing, and of a paused one."""
    case.add_node()
    case.start(cocoonset(), cocoonset("paused"))
    case.suspend("paused")
    for name in ("demo", "paused"):
        case.delete(name=name)
        expect(f"what {name} has left", live_tags(case, f"{name}-0"), [])


def image_lookup(case):
    """A request for push scope creates a repository on Quay. The image is in the last of three places, and the snapshot is absent."""
    front, scene = case.cluster.front, Scene(case, VK_ALLOWED_IMAGE_REGISTRIES=case.cluster.oci_registry)
    scene.publish("sought-app", base=f"{front.upstream}/cocoon")
    scene.create("booted", "sought-app")
    scene.create("cloned", "sought-snapshot", mode="clone")
    wait("the image is read", PATIENCE, lambda: ("GET", "/v2/cocoon/sought-app/manifests/latest", 200) in front.requests)
    scene.await_message("cloned", "sought-snapshot")
    paths = [urllib.parse.unquote(path) for _, path, _ in list(front.requests)]
    expect("requests for push scope", {path for path in paths if re.search(r"sought-\w+:[a-z,]*push", path)}, set())


def doctor(case):
    """It names the growth where replaced copies are not freed."""
    case.add_node(**COPYING)
    case.start(cocoonset())
    for _ in range(2):
        await_next_copy(case)
    done = subprocess.run([case.cluster.build / "kubectl-cocoon", "doctor", "-ojson", "--skip=crds,operator,nodes,cli,kubelet",
                           f"--registry={case.cluster.registry_setting}"], env=case.cluster.env, capture_output=True, text=True, check=False)
    growth = [found["status"] for found in json.loads(done.stdout)["checks"] if re.search(r"grows by about .+ a day", found["message"])]
    expect(f"exit status and growth in {done.stdout}", (done.returncode, growth),
           (0, [] if case.cluster.front.registry.frees_storage else ["warning"]))


def split_image(case):
    """100 MiB behind a proxy that takes 32, beside a node of 0.8.0. A guest that is pinned there waits for its upgrade."""
    scene, weights, prepared = boot_with_mount(case, 100)
    stored, digest = case.cluster.manifest(*prepared.split(":"))
    expect("MiB of the layers", [layer["size"] >> 20 for layer in stored["layers"]], [16] * 6 + [4])
    guests = case.boot_ids()
    old = case.add_node(**scene.settings)
    expect("exit status of vk-cocoon", old.vk.stop(), 0)
    old.vk.argv[0] = str(previous_release("0.8.0") / "vk-cocoon")
    old.vk.start()
    wait("0.8.0 removes the label", PATIENCE, lambda: SPLIT_LABEL not in case.cluster.get("node", old.name)["metadata"]["labels"])

    scene.create("on-old", scene.publish("app"), old, mounts=[{"image": weights, "mountPath": "/data"}])
    scene.await_message("on-old", "413")
    case.delete(name="on-old")
    expect("the old node's VMs, and the image", (old.vms(), case.cluster.manifest(*prepared.split(":"))[1]), ({}, digest))

    scene.source.kill()
    case.edit(hibernatePolicy="release")
    case.suspend()
    case.kubectl("cordon", scene.node.name)
    case.edit(suspend=False, nodeName=None)
    case.await_condition("split-images")
    pod = case.pods()["demo-0"]
    expect("the pod's node", pod["spec"].get("nodeName"), None)
    expect_in("the pod's platform", "split-images", pod["metadata"]["annotations"][VM + "platform"])
    upgraded = case.add_node(COCOON_SIM_PROFILE="cocoon-qemu")
    case.await_running_on(upgraded)
    case.expect_kept(guests)
    expect_disk(upgraded, prepared)

    case.edit(nodeName=old.name)
    scene.await_message("demo", "the snapshot is kept")
    expect("exit status of vk-cocoon", old.vk.stop(), 0)
    old.vk.argv[0] = upgraded.vk.argv[0]
    old.vk.start()
    case.await_running_on(old)
    case.expect_kept(guests)


JOBS = [failover, failover_without_copy, large_mount, mount, kept_step, discard, first_copy, deletion, image_lookup, doctor]
PLAN = {name: (kind, JOBS) for name, kind in REGISTRIES.items()} | {"small-uploads": (SmallUploads, [split_image])}


def run_job(results, cluster, job, registry):
    def run(case):
        job(case)
    run.__name__ = f"{registry}-{job.__name__}"
    run_case(results, cluster, run)


def print_table(results, registries, jobs):
    print(f"{'':22}" + "".join(f"{name:15}" for name in registries))
    for job in jobs:
        cells = (f"{name}-{job}" for name in registries)
        print(f"{job:22}" + "".join(f"{'works' if cell in results.passed else 'fails' if cell in results.failed else '':15}" for cell in cells))


def main():
    chosen, results = choose(PLAN), Results()
    wanted = os.environ.get("JOBS_TO_RUN", "").split() or [job.__name__ for job in (*JOBS, split_image)]
    previous_release("0.8.0")  # its build may need the machine's network
    enter_namespace()
    cluster = HostedCluster(tempfile.mkdtemp(prefix="cocoon-registry-jobs-"))
    try:
        cluster.start_servers()
        for name in chosen:
            kind, jobs = PLAN[name]
            cluster.imitate(kind)
            with concurrent.futures.ThreadPoolExecutor(CASES_AT_ONCE) as pool:
                list(pool.map(lambda job, name=name: run_job(results, cluster, job, name), [job for job in jobs if job.__name__ in wanted]))
    finally:
        statuses = cluster.stop(remove=not results.failed)
    print_table(results, chosen, wanted)
    if results.failed:
        print(f"logs: {cluster.dir}")
    results.check_exits(statuses)
    return results.finish()


if __name__ == "__main__":
    sys.exit(main())
