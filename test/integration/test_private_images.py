#!/usr/bin/env python3
"""A private image belongs to the namespaces that were given it: real registries, the real merge, and process guests."""
import functools
import json
import pathlib
import shutil
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, VM, Case, Suite, cocoonset, expect, expect_in, is_ready, run_suites
from cluster import enter_namespace, wait
from oci_layout import entry, tar_of, write_layout
from old_releases import folder_of
from private_registry import PrivateRegistry, Stranger
from tenants import TenantCluster
from test_deleted_namespaces import ADOPT, EARLIER, administrator, namesake
from test_image_commands import Administrator
from test_images import Scene
from test_named_snapshots import await_restore, snapshots, take

# As the real CLI, it has the host's logins for a pull.
CLI = """#!/bin/sh
[ "$1 $2" != "image pull" ] || grep -qs auths "$DOCKER_CONFIG/config.json" || {{ echo "Error: UNAUTHORIZED" >&2; exit 1; }}
[ "$1 $2" != "image pull" ] || echo "$3 ${{HTTP_PROXY:--}} ${{NO_PROXY:--}}" >> "$0.pulls"
exec {sim} "$@"
"""


def private_scene(case, address, **environment):
    """Returns a Scene whose hosts have the registry's login, the registry, and the digest of its image team/app:1."""
    subprocess.run(["ip", "address", "add", address, "dev", "lo"], check=True)  # unlike loopback, open to every namespace
    registry = PrivateRegistry(case.cluster, case.stack, address)
    digest = registry.push(write_layout(registry.dir / "layout", [tar_of([entry("secret", address.encode())])]), "team/app:1")
    items = f"{case.namespace}=http://{registry.host}/team"
    return Scene(case, DOCKER_CONFIG=str(registry.dir), VK_ALLOWED_IMAGE_REGISTRIES=items, **environment), registry, digest


def second_namespace(case):
    scene, registry, digest = private_scene(case, "10.78.0.1")
    stranger, image, own = Stranger(case), f"{registry.host}/team/app", case.cluster.oci_registry
    scene.publish("mine:1", base=f"{own}/namespaces/{case.namespace}")
    scene.publish("common:1", base=f"{own}/shared")
    for name, owned in (("demo", f"{image}:1"), ("pinned", f"{image}@{digest}"), ("mine", "mine:1")):
        scene.boot(name, owned)
    item, own_item = f"add {stranger.namespace}={image} to node.allowed.imageRegistries", f"={own}/namespaces/{case.namespace}/mine to"
    attempts = {"tag": (f"{image}:1", item), "digest": (f"{image}@{digest}", item), "short": (f"namespaces/{case.namespace}/mine:1", own_item),
                "full": (f"{own}/namespaces/{case.namespace}/mine:1", own_item)}
    for name, (wanted, _) in attempts.items():
        stranger.create(name, {"image": wanted})
    stranger.create("common", {"image": "common:1"})
    stranger.api.must("PATCH", f"{stranger.base}/cocoonsets/common", {"spec": {"toolboxes": [{"name": "box", "image": f"{image}:1"}]}},
                      "application/merge-patch+json")
    stranger.api.must("POST", f"{stranger.base}/cocoonpools", {"apiVersion": SET + "v1", "kind": "CocoonPool", "metadata": {"name": "pool"}, "spec": {
        "replicas": 1, "template": {"spec": {"nodePool": case.pool, "agent": {"mode": "run", "image": f"{image}:1"}}}}})
    for name, (_, part) in (attempts | {"common-box": ("", item), "pool": ("", item)}).items():
        stranger.await_refusal(name, part)
    stranger.api.must("DELETE", f"{stranger.base}/cocoonpools/pool")
    wait("the shared image", PATIENCE, lambda: is_ready(stranger.pods()["common-0"]))
    expect("the stranger's VMs", sum(stranger.namespace in name for name in scene.node.vms()), 1)


def mounts_of_a_second_namespace(case):
    """The host has prepared the private data for its owner, and the stranger knows the name of the result."""
    scene, registry, digest = private_scene(case, "10.78.0.3", COCOON_SIM_PROFILE="cocoon-qemu")
    stranger, image, own = Stranger(case), f"{registry.host}/team/app", case.cluster.oci_registry
    scene.publish("mine:1", base=f"{own}/namespaces/{case.namespace}")
    scene.publish("common:1", base=f"{own}/shared")
    scene.boot("demo", "common:1", mounts=[{"image": f"{image}:1", "mountPath": "/a"}, {"image": "mine:1", "mountPath": "/b"}])
    prepared = json.loads(case.pods()["demo-0"]["metadata"]["annotations"][VM + "mounted"])[0]["prepared"]
    item = f"add {stranger.namespace}={image} to node.allowed.imageRegistries"
    attempts = {"tag": (f"{image}:1", item), "digest": (f"{image}@{digest}", item), "result": (prepared, "reserved"),
                "stored": (f"{own}/{prepared}", "reserved"), "blob": (f"{own}/prepared-images@sha256:{prepared[-64:]}", "reserved"),
                "short": (f"namespaces/{case.namespace}/mine:1", f"={own}/namespaces/{case.namespace}/mine to")}
    for name, (wanted, _) in (attempts | {"common": ("common:1", "")}).items():
        stranger.create(name, {"image": "common:1", "mounts": [{"image": wanted, "mountPath": "/data"}]})
    for name, (_, part) in attempts.items():
        stranger.await_refusal(name, part)
    wait("the shared image", PATIENCE, lambda: is_ready(stranger.pods()["common-0"]))
    expect("the stranger's VMs", sum(stranger.namespace in name for name in scene.node.vms()), 1)
    forged = {"metadata": {"annotations": {VM + "mounted": "[]"}}}
    expect("a tenant may hide a mount", scene.user.api.call("PATCH", f"{case.core}/pods/demo-0", forged, "application/merge-patch+json")[0] < 300, False)


def lost_data_is_loaded_again(case):
    """The registry loses the loaded image and the prepared one, and the guest resumes on a host that has neither."""
    scene, admin = Scene(case, COCOON_SIM_PROFILE="cocoon-qemu"), Administrator(case)
    other, folder = case.add_node(**scene.settings), admin.dir / "data"
    folder.mkdir()
    (folder / "file").write_text(case.namespace)
    admin.image("load", "./data", "data:1", "-n", case.namespace)
    scene.boot("demo", scene.publish("app"), mounts=[{"image": "data:1", "mountPath": "/data"}])
    guests, mounted = case.boot_ids(), case.pods()["demo-0"]["metadata"]["annotations"][VM + "mounted"]
    case.edit(hibernatePolicy="release")
    case.suspend()
    stored, digits = case.cluster.dir / "registry/docker/registry/v2/repositories", json.loads(mounted)[0]["prepared"][-64:]
    for pattern in (f"namespaces/{case.namespace}/data", f"prepared-images/_layers/sha256/{digits}", f"tags/data-{digits}"):
        [lost] = stored.rglob(pattern)
        shutil.rmtree(lost)
    case.edit(suspend=False, nodeName=other.name)
    scene.await_message("demo", "or load the same files as data:1 again (preparing it again: Docker Hub is not asked")
    admin.image("load", "./data", "data:1", "-n", case.namespace)
    case.await_running_on(other)
    case.expect_kept(guests)
    expect("its mounts", case.pods()["demo-0"]["metadata"]["annotations"][VM + "mounted"], mounted)


def the_cli_gets_no_login(case):
    """The node has no boot layer, and the simulated CLI contacts no registry."""
    stranger, folder, image = Stranger(case), case.cluster.dir / "logins", "ghcr.io/cocoonstack/cocoon/private:1"
    folder.mkdir()
    (folder / "config.json").write_text('{"auths": {}}')
    cli = folder / "cocoon"
    cli.write_text(CLI.format(sim=case.cluster.build / "cocoon-sim"))
    cli.chmod(0o755)
    node = case.add_node(VK_COCOON_BIN=str(cli), DOCKER_CONFIG=str(folder), HTTP_PROXY="", NO_PROXY="*",
                         VK_ALLOWED_IMAGE_REGISTRIES=f"{case.namespace}=ghcr.io,10.78.1.1,http://10.78.1.2")
    case.start(cocoonset(agent={"image": image}))
    stranger.create("tag", {"image": image})
    stranger.await_refusal("tag", f"{stranger.namespace}=ghcr.io/cocoonstack/cocoon/private")
    expect("VMs", list(node.vms()), [case.vm_name()])
    for name, host in (("tls", "10.78.1.1"), ("plain", "10.78.1.2")):
        case.apply(cocoonset(name, agent={"image": f"{host}/cocoonstack/cocoon/app:1"}))
    wait("the pulls", PATIENCE, lambda: {"10.78.1.1/cocoonstack/cocoon/app:1 http://127.0.0.1:0 -", "10.78.1.2/cocoonstack/cocoon/app:1 - *"}
         <= set((folder / "cocoon.pulls").read_text().splitlines()))


def guests_outlast_their_item(case):
    scene, registry, _ = private_scene(case, "10.78.0.2")
    image = f"{registry.host}/team/app:1"
    scene.boot("demo", image)
    case.edit(snapshotPolicy="until-deleted")
    guests = case.boot_ids()
    other = case.add_node(**scene.settings | {"VK_ALLOWED_IMAGE_REGISTRIES": f"nobody=http://{registry.host}"})
    scene.move("demo", other)
    case.watch.ignore(case.vm_name())
    case.edit(agent={"image": f"{registry.host}/team/app:2"})
    scene.await_message("demo", "node.allowed.imageRegistries")
    [saved] = wait("the save of the edited guest", PATIENCE, lambda: list(snapshots(case)))
    case.edit(agent={"image": image}, restore={"snapshotName": saved})
    await_restore(case, saved)
    case.await_running()
    expect("the boot id after the rollback", case.boot_ids(), guests)
    take(case, "kept", "demo")
    case.apply(cocoonset("fork", agent={"image": image}, fromSnapshot="kept", nodeName=other.name))
    case.await_running("fork")


def await_owner(case):
    uid = case.api.get(case.core)["metadata"]["uid"]
    wait("the record of the owner", PATIENCE, lambda: uid in str(case.cluster.manifest("cocoon-image-owners", case.namespace)))


def expect_refused(later, attempts):
    """attempts: the agent of each set, and a part of its refusal."""
    later.apply(*(cocoonset(name, agent=agent) for name, (agent, _) in attempts.items()))

    def outcome(name, part):
        pod = later.pods().get(f"{name}-0", {"metadata": {}})
        if is_ready(pod):
            return "booted"
        expect_in(f"the message of {name}", part, pod["metadata"].get("annotations", {}).get(VM + "lifecycle-state-message", ""))
        return "refused"
    for name, (_, part) in attempts.items():
        expect(f"the outcome of {name}", wait(f"the outcome of {name}", PATIENCE, functools.partial(outcome, name, part)), "refused")
        later.delete(name=name)


def image_of(case, name, image):
    case.start(cocoonset(name, agent={"image": image}))
    return case.vm_of(case.pods()[f"{name}-0"])[1]["config"]["image"]


def later_namespace(case):
    """The host has prepared the first tenant's images and cached their names. `idle` was pushed, and never used."""
    scene, admin = Scene(case, COCOON_SIM_PROFILE="cocoon-qemu"), Administrator(case)
    folder, own = f"namespaces/{case.namespace}", case.cluster.oci_registry
    [loaded] = admin.image("load", admin.build("first.tar"), "app:1", "-n", case.namespace)
    scene.publish("idle:1", base=f"{own}/{folder}")
    scene.publish("base:1", base=f"{own}/shared")
    first = scene.boot("demo", "app:1", mounts=[{"image": "app:1", "mountPath": "/data"}])
    uid, digest = case.api.get(case.core)["metadata"]["uid"], loaded.split("@")[1]
    with namesake(case) as later:
        names = {"short": "app:1", "idle": "idle:1", "folder": f"{folder}/app:1", "full": f"{own}/{folder}/app:1", "digest": f"app@{digest}"}
        expect_refused(later, {name: ({"image": image}, EARLIER) for name, image in names.items()}
                       | {"mount": ({"image": "base:1", "mounts": [{"image": "app:1", "mountPath": "/data"}]}, EARLIER)})
        [loaded] = admin.image("load", admin.build("second.tar"), "app:1", "-n", case.namespace)
        its_folder = f"{folder}.{later.api.get(later.core)['metadata']['uid']}"
        expect("the place of its own image", loaded.split("@")[0], f"{its_folder}/app:1")
        second = image_of(later, "own", "app:1")
        expect("it has booted the first tenant's image", second == first, False)
        with case.cluster.operator_stopped():  # a new leader must keep the record
            pass
        with namesake(later) as third:
            expect_refused(third, {"first": ({"image": "app:1"}, EARLIER), "second": ({"image": f"{its_folder}/app:1"}, "was not given")})
            administrator(third, "hand-over-images.sh")
            expect("adopted UIDs", third.api.get(third.core)["metadata"]["annotations"][ADOPT], uid)
            expect("the image that was handed over", image_of(third, "heir", "app:1"), first)


def images_of_the_last_release(case):
    """That release stores an image and a guest. Each of its programs then works beside this tree's."""
    old, cluster = folder_of("0.8.0"), case.cluster

    def run_operator(folder):
        with cluster.operator_stopped():
            cluster.operator.argv[0] = str(folder / "cocoon-operator")

    def run_agent(node, folder):
        node.vk.stop()
        node.vk.argv[0] = str(folder / "vk-cocoon")
        node.vk.start()

    run_operator(old)
    try:
        with Case(cluster, "from-last-release") as tenant:
            scene, admin = Scene(tenant), Administrator(tenant)
            upgraded = tenant.add_node(**scene.settings)
            run_agent(scene.node, old)
            admin.image("load", admin.build("old.tar"), "app:1", "-n", tenant.namespace, folder=old)
            image = scene.boot("demo", "app:1")
            guests = tenant.boot_ids()
            tenant.suspend()
            expect("on a new node under the old operator", scene.boot("early", "app:1", upgraded), image)
            run_operator(cluster.build)
            await_owner(tenant)
            expect("on a new node", scene.boot("late", "app:1", upgraded), image)
            admin.image("load", admin.build("new.tar"), "new:1", "-n", tenant.namespace)
            scene.boot("of-new-plugin", "new:1")
            admin.image("load", admin.build("older.tar"), "older:1", "-n", tenant.namespace, folder=old)
            scene.boot("of-old-plugin", "older:1", upgraded)
            run_agent(scene.node, cluster.build)
            tenant.edit(suspend=False)
            tenant.await_running()
            expect("the stored guest", tenant.boot_ids()["demo-0"], guests["demo-0"])
            with namesake(tenant) as later:
                expect_refused(later, {"taker": ({"image": "app:1"}, EARLIER)})
    finally:
        run_operator(cluster.build)


SUITE = Suite([second_namespace, mounts_of_a_second_namespace, lost_data_is_loaded_again, the_cli_gets_no_login, guests_outlast_their_item],
              alone=[later_namespace, images_of_the_last_release], cluster_class=TenantCluster)

if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(SUITE))
