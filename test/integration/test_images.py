#!/usr/bin/env python3
"""Container images as a tenant names them: real registries and the real merge, with process guests. Words on the command line choose cases."""
import json
import pathlib
import shutil
import sys
import tarfile
import tempfile
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, VM, Suite, cocoonset, expect, expect_in, run_suites
from cluster import Daemon, enter_namespace, free_ports, http_get, wait
from oci_layout import MEDIA, entry, push, tar_of, write_layout
from tenants import TenantCluster, User
from test_manual import example, user_shell
from test_named_snapshots import take

KERNEL = [entry("boot/"), entry("boot/vmlinuz-1", b"kernel"), entry("boot/initrd.img-1", b"initrd")]


class Scene:
    """A tenant, a source registry on loopback, and a node that may read the repositories below its path `open`."""

    def __init__(self, case, **environment):
        self.case, self.user = case, User(case.cluster, case.namespace, "tenant")
        self.dir = pathlib.Path(tempfile.mkdtemp(dir=case.cluster.dir))
        self.host = f"127.0.0.1:{free_ports(1)[0]}"
        (self.dir / "registry.yml").write_text(json.dumps({
            "version": "0.1", "storage": {"filesystem": {"rootdirectory": str(self.dir / "registry")}}, "http": {"addr": self.host}}))
        self.source = Daemon("source", [shutil.which("docker-registry"), "serve", self.dir / "registry.yml"], {}, self.dir / "log").start()
        case.stack.callback(self.source.kill)
        (self.dir / "boot.tar").write_bytes(tar_of([*KERNEL, entry(".cocoon/"), entry(".cocoon/cocoon-guest")]))
        self.settings = {"VK_BOOT_LAYER": str(self.dir / "boot.tar"), "VK_ALLOWED_IMAGE_REGISTRIES": f"{self.host}/open", **environment}
        cli = self.dir / "cocoon"
        cli.write_text(f'#!/bin/sh\n[ "$SOURCE_DATE_EPOCH" != 4294967295 ] || echo "$*" >> {self.dir}/keeps-times\n'
                       f'exec {case.cluster.build}/cocoon-sim "$@"\n')
        cli.chmod(0o755)
        self.node = case.add_node(VK_COCOON_BIN=str(cli), **self.settings)
        wait("the source registry", PATIENCE, lambda: http_get(f"http://{self.host}/v2/"))

    def publish(self, name, *layers, base=None, architecture="amd64"):
        """Each call makes another image."""
        folder = pathlib.Path(tempfile.mkdtemp(dir=self.dir))
        tars = map(tar_of, [[entry("unique", bytes(folder))], *layers])
        return push(write_layout(folder, tars, architecture=architecture), f"{base or self.host + '/open'}/{name}")

    def publish_index(self, repository, architecture):
        """With the tag `index`, for the tag `latest`."""
        url, kind = f"http://{self.host}/v2/open/{repository}/manifests/", MEDIA + "manifest.v1+json"
        with urllib.request.urlopen(urllib.request.Request(url + "latest", headers={"Accept": kind})) as found:
            child = {"mediaType": kind, "digest": found.headers["Docker-Content-Digest"], "size": len(found.read()),
                     "platform": {"os": "linux", "architecture": architecture}}
        index = {"schemaVersion": 2, "mediaType": MEDIA + "index.v1+json", "manifests": [child]}
        request = urllib.request.Request(url + "index", json.dumps(index).encode(), {"Content-Type": index["mediaType"]}, method="PUT")
        with urllib.request.urlopen(request) as stored:
            return f"{self.host}/open/{repository}@{stored.headers['Docker-Content-Digest']}"

    def create(self, name, image, node=None, **agent):
        self.user.api.must("POST", self.case.sets, cocoonset(
            name, agent={"image": image, **agent}, nodePool=self.case.pool, nodeName=(node or self.node).name))

    def boot(self, name, image, node=None, **agent):
        """Returns the image of its VM."""
        self.create(name, image, node, **agent)
        self.case.await_running(name)
        return (node or self.node).vms()[self.case.vm_name(f"{name}-0")]["config"]["image"]

    def move(self, name, node):
        guests = self.case.boot_ids()
        self.user.api.merge(f"{self.case.sets}/{name}", {"spec": {"nodeName": node.name}})
        self.case.await_running_on(node, name)
        self.case.expect_kept(guests)

    def await_message(self, name, part):
        def says_so():
            versions = self.case.pod_history.versions(f"{name}-0")
            expect_in(f"messages of {name}", part, str({pod["metadata"]["annotations"].get(VM + "lifecycle-state-message") for pod in versions}))
            return True
        wait(f"the cause for {name}", PATIENCE, says_so)


def blob_file(directory, digits):
    return directory / "registry/docker/registry/v2/blobs/sha256" / digits[:2] / digits / "data"


def resumes_without_source(case):
    scene = Scene(case)
    second, without_boot_layer = case.add_node(**scene.settings), case.add_node()
    image = scene.publish("app")
    prepared = scene.boot("demo", image)
    expect_in("the VM's image", "prepared.invalid/plain:", prepared)
    expect("calls that keep file times", (scene.dir / "keeps-times").read_text(), f"image import {prepared}\n")
    expect("by the digest of an index", scene.boot("second", scene.publish_index("app", "amd64"), second), prepared)
    expect("hosts that prepared it", ["preparing image" in node.vk.log.read_text() for node in (scene.node, second)], [True, False])
    scene.publish("app")
    newer = scene.boot("forced", image, forcePull=True)
    expect("forcePull follows the tag", newer != prepared, True)
    scene.source.kill()
    scene.node.vk.kill()
    scene.node.vk.start()
    expect("a known name after a restart", scene.boot("known", image), newer)
    scene.move("demo", without_boot_layer)


def bad_images(case):
    scene = Scene(case)
    damaged = scene.publish("damaged")
    request = urllib.request.Request(f"http://{scene.host}/v2/open/damaged/manifests/latest", headers={"Accept": MEDIA + "manifest.v1+json"})
    layer = blob_file(scene.dir, json.loads(http_get(request))["layers"][0]["digest"][-64:])
    layer.write_bytes(layer.read_bytes()[::-1])
    scene.publish("team/app:1", base=f"{case.cluster.oci_registry}/namespaces/{case.namespace}")
    prepared = scene.boot("relative", "team/app:1")
    stored = f"prepared-images:plain-{prepared[-64:]}"
    causes = {
        "damaged": (damaged, "download layer 1"),
        "arm": (scene.publish("arm", architecture="arm64"), "arm64"),
        "arm-index": (scene.publish_index("arm", "arm64"), "linux/amd64"),
        "absent": (f"{scene.host}/open/absent", "not found in registry"),
        "unlisted": (scene.publish("closed/app", base=scene.host), "VK_ALLOWED_IMAGE_REGISTRIES"),
        "host-name": (prepared, "reserved"),
        "full-name": (f"{case.cluster.oci_registry}/{stored}", "reserved"),
        "clone": (stored, "reserved"),
    }
    for name, (image, _) in causes.items():
        scene.create(name, image, mode="clone" if name == "clone" else "run")
    for name, (_, cause) in causes.items():
        scene.await_message(name, cause)
        case.delete(name=name)
    expect("VMs", list(scene.node.vms()), [case.vm_name("relative-0")])
    case.await_running("relative")


def lost_image(case):
    scene = Scene(case)
    blob = blob_file(case.cluster.dir, scene.boot("demo", scene.publish("app"))[-64:])
    blob.unlink()
    scene.source.kill()
    case.edit(suspend=True)
    expect_in("the Warning", "no other host could resume", case.await_warning("HibernatePushFailed"))
    expect("snapshot and VMs", (case.snapshot_digest(), len(scene.node.vms())), (None, 1))
    scene.source.start()
    case.await_phase("Suspended")
    expect("the image is back", blob.exists(), True)


def backup(case):
    scene = Scene(case)
    image = scene.publish("app")
    digits = scene.boot("demo", image)[-64:]
    guests = case.boot_ids()
    take(case, "early", "demo")
    shell = user_shell(case, scene.dir / "backup")
    shell(example("backup.sh"))
    named = [json.loads(path.read_text())["annotations"].get("cocoonstack.snapshot.prepared-image")
             for path in scene.dir.glob("backup/vk-*/manifest.json")]
    expect("images of the snapshots", named, [f"prepared-images:plain-{digits}"] * 2)
    case.kubectl("delete", "cocoonsnapshots,cocoonsets", "--all")
    scene.source.kill()
    for path in [blob_file(case.cluster.dir, digits), *scene.node.root.glob("sim/images/*.json")]:
        path.unlink()
    shell(example("restore.sh"))
    case.await_running()
    case.expect_kept(guests)


def backup_of_mounts(case):
    """After the backup, the data's tag moves, and the registry and the host lose the data."""
    scene = Scene(case, COCOON_SIM_PROFILE="cocoon-qemu")
    scene.boot("demo", scene.publish("app"), mounts=[{"image": scene.publish(name), "mountPath": f"/{name}"} for name in ("one", "two")])
    guests, mounts = case.boot_ids(), scene.node.vms()[case.vm_name()]["config"]["mounts"]
    shell = user_shell(case, scene.dir / "backup")
    shell(example("backup.sh"))
    case.kubectl("delete", "cocoonsnapshots,cocoonsets", "--all")
    scene.publish("one")
    for path in [*(blob_file(case.cluster.dir, mount["prepared"][-64:]) for mount in mounts), *scene.node.root.glob("sim/images/*.json")]:
        path.unlink()
    shell(example("restore.sh"))
    case.await_running()
    case.expect_kept(guests)
    expect("the mounts", scene.node.vms()[case.vm_name()]["config"]["mounts"], mounts)
    expect("the host's data images", {image["name"] for image in scene.node.records("images") if image["type"] == "data"},
           {mount["prepared"] for mount in mounts})


def merged_image_follows_its_tag(case):
    scene, other = Scene(case), case.add_node()
    image = scene.publish("os", [*KERNEL, entry("key")], [entry(".wh.key")])
    expect_in("the VM's image", "prepared-images:merged-", scene.boot("demo", image))
    expect("the import differs from that of 0.3.0", (scene.dir / "keeps-times").exists(), False)
    scene.publish("os", [*KERNEL, entry("key")], [entry(".wh.key")])
    newer = scene.boot("later", image)
    expect("images after the tag has moved", len({vm["config"]["image"] for vm in scene.node.vms().values()}), 2)
    scene.source.kill()
    expect("without the source", scene.boot("offline", image), newer)
    scene.move("demo", other)


# As cocoon 0.4.1, it crashes in an import. Its pull also tries the proxy as another user of the host would, without the password.
OLDER_CLI = """#!/bin/sh -e
export COCOON_SIM_PROFILE=older
case "$1 $2 $3" in "image import prepared"*) exit 2 ;; "image pull prepared"*) ;; *) exec SIM "$@" ;; esac
cd "${0%/*}"
cat "$SSL_CERT_FILE" > ca
case $3 in */*) url=https://${3%%/*}/v2/plain ;; *) url=https://index.docker.io/v2/library/prepared-images ;; esac
if curl -sf --cacert ca --proxy "http://${HTTPS_PROXY#*@}" "$url/manifests/${3#*:}"; then exit 3; fi
digest=$(curl -sSf --cacert ca --proxy "$HTTPS_PROXY" "$url/manifests/${3#*:}" | jq -r '.layers[0].digest')
curl -sSf --cacert ca --proxy "$HTTPS_PROXY" "$url/blobs/$digest" > layer
echo "${digest#*:} layer" | sha256sum -c
echo "$SOURCE_DATE_EPOCH" > epoch
exec SIM image import "$3" < layer
"""


def cli_that_cannot_import(case):
    scene = Scene(case)
    cli = scene.dir / "older"
    cli.write_text(OLDER_CLI.replace("SIM ", f"{case.cluster.build}/cocoon-sim "))
    cli.chmod(0o755)
    node, content = case.add_node(VK_COCOON_BIN=str(cli), **scene.settings), bytes(range(256)) * 12289
    for kind, kernel, epoch in (("plain", [], "4294967295"), ("merged", KERNEL, "")):
        image = scene.publish(kind, [*kernel, entry("key"), entry("large", content)], [entry(".wh.key")])
        expect_in("the VM's image", kind, scene.boot(kind, image, node))
        with tarfile.open(scene.dir / "layer", "r:") as layer:
            files = {member.name.removeprefix("./"): member for member in layer}
            expect("the large file, and the deleted one", (layer.extractfile(files["large"]).read() == content, "key" in files), (True, False))
        expect("SOURCE_DATE_EPOCH", (scene.dir / "epoch").read_text().strip(), epoch)


SUITE = Suite([resumes_without_source, bad_images, lost_image, backup, backup_of_mounts, merged_image_follows_its_tag,
               cli_that_cannot_import], cluster_class=TenantCluster)

if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(SUITE))
