"""A registry under Docker Hub's name, inside the harness's namespaces. The server gives a host each image's full name,
so a stand-in in the cluster's own registry would not be found."""
import pathlib
import shutil
import socket
import subprocess

import harness

from cases import PATIENCE
from cluster import Daemon, wait
from oci_layout import push

NAME, ADDRESS = "index.docker.io", "198.51.100.10"  # hosts refuse images from loopback
IMAGES = ("library/ubuntu:22.04", "library/ubuntu:24.04")


def start(folder):
    """Each of IMAGES is the image of the pool `base`. Returns the Daemon, which the caller kills."""
    folder.mkdir()
    (folder / "hosts").write_text(f"{pathlib.Path('/etc/hosts').read_text()}\n{ADDRESS} {NAME}\n")
    (folder / "config.yml").write_text(
        f"version: 0.1\nlog: {{level: warn}}\nstorage: {{filesystem: {{rootdirectory: {folder}/data}}}}\n"
        f"http: {{addr: '{ADDRESS}:443', tls: {{certificate: {folder}/hub.crt, key: {folder}/hub.key}}}}\n")
    harness.request_certificate(folder, "hub", "-CA", harness.certificate("ca.crt"), "-CAkey", harness.certificate("ca.key"),
                                "-addext", "basicConstraints=CA:FALSE", "-addext", f"subjectAltName=DNS:{NAME}")
    subprocess.run(["ip", "address", "add", f"{ADDRESS}/32", "dev", "lo"], check=True)
    subprocess.run(["mount", "--bind", folder / "hosts", "/etc/hosts"], check=True)
    registry = Daemon("hub", [shutil.which("docker-registry"), "serve", folder / "config.yml"], {}, folder / "hub.log")
    registry.start()
    wait("the stand-in for Docker Hub", PATIENCE, lambda: socket.create_connection((ADDRESS, 443))).close()
    for image in IMAGES:
        push(harness.base_layout(), f"{ADDRESS}:443/{image}")
    return registry
