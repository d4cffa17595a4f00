"""The rig's first process. It provides all that is outside the cluster, on a network that has no link to the machine's.

It prints its pid outside the rig once it is ready. It exits when its standard input closes, and the kernel then ends all
other processes of the rig."""
import json
import os
import pathlib
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile

import oci_layout
from cluster import REPO, wait
from lab_dns import DnsServer, decode_name
from lab_https import Authority

from .shell import FOLDER, PATIENCE, run, sh

LAN = "192.168.77"
GATEWAY = f"{LAN}.1"  # also the hosts' DNS server, and etcd
CLUSTER_DNS, CLUSTER_NAMES = f"{LAN}.253", FOLDER / "cluster-names"
PUBLIC_DNS, PUBLIC_QUERIES = ("8.8.8.8", "1.1.1.1"), FOLDER / "public-queries"  # addresses of the rig's own loopback interface
ETCD = f"http://{GATEWAY}:2379"
PRIVATE_REGISTRY, PUBLIC_REGISTRY, SITE_ADDRESS = "203.0.113.1", "203.0.113.2", "203.0.113.3"
REGISTRY, SITE, E2B_DOMAIN = "registry.example", "api.example.com", "sandboxes.example"
ZONE = {REGISTRY: [PRIVATE_REGISTRY], SITE: [SITE_ADDRESS],
        **{name: [PUBLIC_REGISTRY] for name in ("docker.io", "index.docker.io", "registry-1.docker.io", "registry.k8s.io")}}
LOGIN, HTPASSWD = "cocoon:secret", "cocoon:$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW\n"
CERTIFICATE, KEY = FOLDER / "tls/server.crt", FOLDER / "tls/server.key"  # for all the names above
ROOTS = "/etc/ssl/certs/ca-certificates.crt"


class ClusterDns(DnsServer):
    """It also knows the names of add_cluster_name()."""

    def respond(self, message, limit):
        self.zone.update({path.name: [path.read_text()] for path in CLUSTER_NAMES.iterdir()})
        return super().respond(message, limit)


class PublicDns(DnsServer):
    """It records the names that it is asked for in PUBLIC_QUERIES."""

    def respond(self, message, limit):
        with PUBLIC_QUERIES.open("a") as log:
            print(decode_name(message, 12)[0], file=log)
        return super().respond(message, limit)


def add_cluster_name(name, address):
    draft = FOLDER / "cluster-name"
    draft.write_text(address)
    draft.rename(CLUSTER_NAMES / name)


def server_context():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(CERTIFICATE, KEY)
    return context


def publish(entries, config, *references):
    """Pushes an image of one layer to the stand-in for the public registries. entries: those of oci_layout."""
    with tempfile.TemporaryDirectory() as folder:
        layout = oci_layout.write_layout(pathlib.Path(folder), [oci_layout.tar_of(entries)], config)
        for reference in references:
            oci_layout.push(layout, reference)


def keep_writes_private(path):
    """The rig sees the machine's files there, and its changes stay in memory."""
    upper, work = (tempfile.mkdtemp(dir=FOLDER / "overlays") for _ in range(2))
    shutil.copymode(path, upper)
    run("mount", "-t", "overlay", "-o", f"lowerdir={path},upperdir={upper},workdir={work}", "overlay", path)


def mount_files():
    # The size is what each host offers to guests, whose disks are sparse.
    subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755,size=1T", "run", "/run"], check=True)
    for folder in (FOLDER / "overlays", os.environ["HOME"], os.environ["TMPDIR"], REPO / "build/images"):
        os.makedirs(folder, exist_ok=True)
    sh("mount -t proc proc /proc; umount --lazy /sys/fs/cgroup; mount -t cgroup2 cgroup2 /sys/fs/cgroup")
    for path in ("/etc", "/var/lib", "/var/tmp", os.environ["VIRTUAL_ENV"]):
        keep_writes_private(path)
    run("mount", "-t", "tmpfs", "images", REPO / "build/images")  # the images that are built here trust the rig's CA


def replace_file(name, text):
    """It may be a link to a file that is not private."""
    pathlib.Path(name).unlink(missing_ok=True)
    pathlib.Path(name).write_text(text)


def start_network():
    sh(f"""ip link set lo up
           ip link add lan up address 02:00:00:00:00:01 type bridge
           ip address add {GATEWAY}/24 dev lan
           ip address add {CLUSTER_DNS}/24 dev lan
           for address in {PRIVATE_REGISTRY} {PUBLIC_REGISTRY} {SITE_ADDRESS} {' '.join(PUBLIC_DNS)}; do ip address add $address dev lo; done
           echo 1 > /proc/sys/net/ipv4/ip_forward""")
    CLUSTER_NAMES.mkdir()
    PUBLIC_QUERIES.touch()
    DnsServer(GATEWAY, ZONE)
    ClusterDns(CLUSTER_DNS, ZONE)
    for address in PUBLIC_DNS:
        PublicDns(address, ZONE)
    authority = Authority(CERTIFICATE.parent)
    authority.server_context(*ZONE, f"*.{E2B_DOMAIN}")
    replace_file(ROOTS, authority.roots.read_text())
    replace_file("/etc/resolv.conf", f"nameserver {GATEWAY}\n")
    replace_file("/etc/hosts", "127.0.0.1 localhost\n")


def start_server(name, endpoint, *words):
    with open(FOLDER / f"{name}.log", "w") as log:
        subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env={"PATH": os.environ["PATH"]})
    wait(name, PATIENCE, lambda: socket.create_connection(endpoint)).close()


def start_registry(name, address, **settings):
    config = FOLDER / f"{name}.json"
    config.write_text(json.dumps({
        "version": "0.1", "log": {"level": "error"}, **settings,
        "storage": {"filesystem": {"rootdirectory": str(FOLDER / name)}, "delete": {"enabled": True}},
        "http": {"addr": f"{address}:443", "tls": {"certificate": str(CERTIFICATE), "key": str(KEY)}}}))
    start_server(name, (address, 443), "docker-registry", "serve", config)


def main():
    if os.getpid() != 1:
        sys.exit("rig.services must be the first process of new namespaces: use rig.lifetime")
    outer_pid = os.readlink("/proc/self")
    mount_files()
    start_network()
    (FOLDER / "htpasswd").write_text(HTPASSWD)
    start_registry("private-registry", PRIVATE_REGISTRY, auth={"htpasswd": {"realm": "rig", "path": str(FOLDER / "htpasswd")}})
    start_registry("public-registry", PUBLIC_REGISTRY)
    start_server("etcd", (GATEWAY, 2379), "etcd", f"--data-dir={FOLDER}/etcd", f"--listen-client-urls={ETCD}",
                 f"--advertise-client-urls={ETCD}")
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # the kernel then reaps the orphans that this process adopts
    print(outer_pid, flush=True)
    sys.stdin.read()


if __name__ == "__main__":
    main()
