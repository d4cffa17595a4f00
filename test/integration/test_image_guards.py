#!/usr/bin/env python3
"""Slow and hostile images, and hosts that build other disks. Words on the command line choose cases."""
import http.server
import json
import pathlib
import sys
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, Suite, cocoonset, expect, expect_in, run_suites
from cluster import enter_namespace, wait
from tenants import TenantCluster
from test_images import Scene
from test_named_snapshots import take

LAYER = "ab" * 32
# As the real CLI, it keeps a disk for each layer and names those in a snapshot. The disk is a copy of the file `tool`.
# The real one would wait for its image lock where this one fails.
CLI = """#!/bin/sh -e
here=${0%/*}
echo "$*" >> "$here/calls"
case "$*" in *--help*) exec SIM "$@" ;; image\\ * | *--pull*) [ ! -e "$here/locked" ] ;; esac
case "$1 $2" in
"image import") SIM "$@"; install -D "$here/tool" "$COCOON_ROOT_DIR/oci/blobs/LAYER.erofs" ;;
"vm run") SIM "$@"
    sed -i 's/"image_type":/"image_blob_ids": {"LAYER": {}}, &/' "$COCOON_ROOT_DIR"/sim/vms/*.json ;;
*) exec SIM "$@" ;;
esac
"""


def disk_of(tool, uuid):
    return f"{'':1072}{uuid:16}{tool}"


def add_host(scene, tool, **environment):
    """Returns the node and the folder of its CLI."""
    folder = scene.dir / tool
    folder.mkdir()
    (folder / "tool").write_text(disk_of(tool, "import"))
    sim = scene.case.cluster.build / "cocoon-sim"
    (folder / "cocoon").write_text(CLI.replace("SIM ", f"{sim} ").replace("LAYER", LAYER))
    (folder / "cocoon").chmod(0o755)
    return scene.case.add_node(VK_COCOON_BIN=str(folder / "cocoon"), **scene.settings | environment), folder


def serve(case, respond):
    """A server on loopback. Returns its host:port."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def handle(self):
            if self.rfile.peek(1)[:1].isalpha():  # and not the start of TLS
                super().handle()

        def do_GET(self):
            status, headers = respond(self)
            if status:
                self.send_response_only(status)
                for header in (headers | {"Content-Length": "0"}).items():
                    self.send_header(*header)
                self.end_headers()

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    case.stack.callback(server.shutdown)
    return f"127.0.0.1:{server.server_port}"


def other_disk_is_refused(case):
    scene = Scene(case)
    (first, _), (second, _) = add_host(scene, "old"), add_host(scene, "new")
    image = scene.publish("app")
    scene.boot("demo", image, first)
    guests = case.boot_ids()
    take(case, "kept", "demo")
    case.apply(cocoonset("fork", agent={"image": image}, fromSnapshot="kept", nodeName=second.name))
    case.edit(nodeName=second.name)
    for name in ("demo", "fork"):
        scene.await_message(name, "versions of cocoon and mkfs.erofs")
    expect("VMs, and the snapshot", (second.vms(), case.snapshot_digest() is not None), ({}, True))
    expect("the first host's image", list(json.loads((first.root / "vk-cocoon.images").read_text())["copies"].values()),
           ["kept"])
    case.delete(name="fork")
    (second.root / f"oci/blobs/{LAYER}.erofs").write_text(disk_of("old", "pull"))
    case.await_running_on(second)
    case.expect_kept(guests)


def resume_needs_no_image_lock(case):
    scene = Scene(case)
    node, folder = add_host(scene, "tool")
    scene.boot("demo", scene.publish("app"), node)
    guests = case.boot_ids()
    (folder / "locked").touch()
    case.suspend()
    case.edit(suspend=False)
    case.await_running()
    case.expect_kept(guests)


def refused_address_is_final(case):
    scene, requests = Scene(case), []
    closed = serve(case, lambda request: (requests.append(request.path), {}))
    redirect = serve(case, lambda request: (200 if request.path == "/v2/" else 307, {"Location": f"http://{closed}/"}))
    token = serve(case, lambda _: (401, {"WWW-Authenticate": f'Bearer realm="http://{closed}/token"'}))
    node, folder = add_host(scene, "tool", VK_ALLOWED_IMAGE_REGISTRIES=f"{redirect},{token}")
    images = {"direct": f"{closed}/app", "redirect": f"{redirect}/app", "token": f"{token}/app",
              "odd-name": f"{closed}/app:-1"}
    for name, image in images.items():
        scene.create(name, image, node)
    for name in images:
        scene.await_message(name, "ensure image")
    pulls = {line for line in (folder / "calls").read_text().splitlines() if "127.0.0.1" in line}
    expect("calls of the CLI, and requests", (pulls, requests), (set(), []))
    scene.await_message("direct", "VK_ALLOWED_IMAGE_REGISTRIES")


def slow_image_delays_only_its_pods(case):
    scene, stalled = Scene(case), set()

    def stall_blobs(request):
        if "/blobs/" not in request.path:
            return 200 if request.path == "/v2/" else 307, {"Location": f"http://{scene.host}{request.path}"}
        stalled.add(request)
        request.rfile.read()
        stalled.remove(request)
        return None, {}

    slow = serve(case, stall_blobs)
    node = case.add_node(**scene.settings | {"VK_ALLOWED_IMAGE_REGISTRIES": f"{slow},{scene.host}"})
    scene.boot("demo", scene.publish("app"), node)
    guests = case.boot_ids()
    case.suspend()
    images = [scene.publish(f"slow{number}").replace(scene.host, slow) for number in range(3)]
    names = [f"slow{number}" for number in range(18)]
    for number, name in enumerate(names):
        scene.create(name, images[number % 3], node)
    wait("16 pods wait", PATIENCE, lambda: case.kubectl("get", "events").count(f'Pulling image "{slow}') >= 16, 0.5)
    case.edit(suspend=False)
    case.await_running()
    expect_in("another image", "plain", scene.boot("other", scene.publish("other"), node))
    expect("downloads are in progress", bool(stalled), True)
    case.kubectl("delete", "cocoonsets", "other", *names, "--wait=false")
    wait("their pods are gone", PATIENCE, lambda: list(case.pods()) == ["demo-0"], 0.5)
    expect("pods that waited until their download failed", len(case.warnings("CreateBringUpFailed")), 0)
    case.expect_kept(guests)


SUITE = Suite([other_disk_is_refused, resume_needs_no_image_lock, refused_address_is_final,
               slow_image_delays_only_its_pods], cluster_class=TenantCluster)

if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suites(SUITE))
