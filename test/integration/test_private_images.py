#!/usr/bin/env python3
"""A private image belongs to the namespaces that were given it: real registries, the real merge, and process guests."""
import json
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, SET, VM, Suite, cocoonset, expect, is_ready, run_suites
from cluster import enter_namespace, wait
from oci_layout import entry, tar_of, write_layout
from private_registry import PrivateRegistry, Stranger
from tenants import TenantCluster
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


SUITE = Suite([second_namespace, mounts_of_a_second_namespace, the_cli_gets_no_login, guests_outlast_their_item], cluster_class=TenantCluster)

if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(SUITE))
