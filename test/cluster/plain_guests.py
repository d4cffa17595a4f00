"""A cluster for cases.py whose hosts run cocoon-qemu, and a second registry that serves plain images to them."""
import base64
import os
import re
import socket
import sys

from case_runner import Skipped, choose, skip_suite
from cases import PATIENCE, SharedCluster, expect, run_suite
from cluster import REPO, QemuNode, enter_namespace, free_ports, http_get, wait
from oci_layout import expect_same_files, push, unpacked_files
from plain_images import WITNESS, parse_files, witness
from real_guests import kubelet_access

# The paths in which a guest differs from its image (docs/reference/guests.md#the-images-files).
OUR_TREES = ("/.cocoon", "/dev", "/proc", "/sys")
OUR_PATHS = ("/", "/boot", "/boot/vmlinuz-cocoon", "/boot/initrd.img-cocoon", "/etc", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf",
             "/etc/machine-id", "/var/lib/dbus/machine-id", "/run", "/run/cocoon", "/run/cocoon/env",
             "/lib", "/lib/modules", "/usr/lib/modules", "/var", "/var/lib", "/var/lib/docker", "/var/lib/containerd",
             "/var/lib/containers", "/var/lib/buildkit", "/var/lib/rancher")
OUR_MODULES = re.compile(r"(/usr)?/lib/modules/.+")


class ImageCluster(SharedCluster):
    def __init__(self, directory):
        super().__init__(directory)
        self.env.update(KUBE_APISERVER_FLAGS=kubelet_access(self.dir))
        self.source_address = f"127.0.0.1:{free_ports(1)[0]}"
        self.source = self.new_registry("source", self.source_address)

    def new_node(self, number):
        node = QemuNode(self, number)
        node.vk.env.update(VK_ALLOWED_IMAGE_REGISTRIES=f"{self.source_address},{self.oci_registry}")
        return node

    def start_servers(self):
        self.source.start()
        super().start_servers()
        wait("the source registry", PATIENCE, lambda: http_get(f"http://{self.source_address}/v2/"))

    def stop(self, remove=True):
        self.source.kill()
        return super().stop(remove)

    def publish(self, build):
        """build: a function of plain_images.py. Returns (reference, layout)."""
        folder = self.dir / "layouts" / build.__name__
        layout = folder if folder.exists() else build(folder)
        return push(layout, f"{self.source_address}/{build.__name__}:latest"), layout


def agent_of(image, **fields):
    return {"image": image, "resources": {"limits": {"cpu": "1", "memory": "512Mi"}}, **fields}


class Guest:
    """The guest of a pod, as test/witness/witness.c shows it."""

    def __init__(self, case, pod="demo-0", parent=None):
        """parent: the guest of which this one is a copy."""
        self.case, self.pod, self.state = case, pod, parent and parent.state

    def run(self, *words, input=None):
        return self.case.kubectl("exec", *(["-i"] if input else []), self.pod, "--", *words, input=input)

    def install_witness(self):
        self.run("sh", "-c", f"base64 -d > {WITNESS} && chmod 755 {WITNESS}", input=base64.encodebytes(witness()).decode())

    def count(self):
        """Asks the server at the pod's address. It must continue exactly where it was, in the same boot."""
        address = self.case.pods()[self.pod]["status"]["podIP"]
        with wait(f"the server of {self.pod}", PATIENCE, lambda: socket.create_connection((address, 8080), PATIENCE)) as connection:
            boot_id, counter = connection.makefile().read().split()
        first_boot_id, before = self.state or (boot_id, 0)
        self.state = (boot_id, int(counter))
        expect(f"boot id and counter of {self.pod}", self.state, (first_boot_id, before + 1))

    def expect_files(self, layout):
        """Returns them."""
        def of_the_image(files):
            return {path: file for path, file in files.items()
                    if path not in OUR_PATHS and not OUR_MODULES.fullmatch(path) and "/" + path.split("/")[1] not in OUR_TREES}
        found, expected = of_the_image(parse_files(self.run(WITNESS, "files"))), of_the_image(unpacked_files(layout))
        expect_same_files(found, {WITNESS: found[WITNESS]} | expected)
        return found


def run_on_qemu(cases):
    """Runs them one by one, and exits."""
    choose(cases)  # --list needs neither root nor a build
    if os.geteuid():
        sys.exit(skip_suite("real VMs", Skipped("cocoon-qemu needs root")))
    if not (REPO / "build" / (os.environ.get("VARIANT") or "release") / "boot-layer.tar").exists():
        sys.exit("the boot layer is missing; run make boot-layer")
    enter_namespace()
    sys.exit(run_suite([], alone=cases, cluster_class=ImageCluster))
