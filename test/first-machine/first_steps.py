"""The stages of `make first-machine` on Debian 13. Each can run alone."""
import contextlib
import pathlib
import shlex
import tempfile

from rig import Mismatch

import oci_layout
from cases import expect
from plain_images import busybox_entries

ENV = 'eval "$(make -s env)"; '
SERVICES = "find /etc/systemd /etc/rc?.d -type l ! -name 'K*' | sort; pgrep -l 'etcd|docker-registry' || true"


def refused(session, script, *parts):
    output = session.output(f"{script} 2>&1 || echo ' refused'")
    if not output.endswith(" refused") or not all(part in output for part in parts):
        raise Mismatch(f"{script}: expected a failure with {parts}, got:\n{output}")


@contextlib.contextmanager
def installation(rig):
    with rig.session(is_online=True) as session:
        session.run("! command -v python3 || make down DELETE_DATA=1")  # deletes what an earlier run has left
        yield session
        session.run("make down DELETE_DATA=1")


def save_image(rig, version):
    """Writes /var/tmp/app.tar in the format of `docker save app:dev`."""
    archive = rig.root / "var/tmp/app.tar"
    archive.unlink(missing_ok=True)
    layers = [oci_layout.tar_of(busybox_entries()), oci_layout.tar_of([oci_layout.entry("version", version.encode())])]
    with tempfile.TemporaryDirectory() as folder:
        oci_layout.write_layout(pathlib.Path(folder), layers, {"Cmd": ["sh"]})
        oci_layout.copy(f"oci:{folder}:latest", f"docker-archive:{archive}:app:dev")


def in_new_guest(session, code):
    """The words that `code` prints."""
    return session.output(ENV + "python3 -c " + shlex.quote(f"""from cocoon_sandbox import create
with create("app:dev") as box:
    def show(): print(box.run(["cat", "/proc/sys/kernel/random/boot_id", "/version"], check=True).text)
    {code}""")).split()


def install_docker_stand_in(session, programs):
    session.output(f"""cd "$(mktemp -d)"; mkdir -p root/DEBIAN root/usr/bin
        for name in {programs}; do cp /bin/true root/usr/bin/$name; done
        printf '%s\\n' 'Package: containerd.io' 'Version: 1' 'Architecture: all' 'Maintainer: none' \\
            'Description: stand-in' 'Conflicts: containerd, runc' 'Provides: containerd, runc' > root/DEBIAN/control
        dpkg-deb --root-owner-group -b root docker.deb; sudo dpkg -i docker.deb""")


def refusals(rig):
    """a small disk and forbidden namespaces are refused before anything is installed or built"""
    with rig.session(is_online=False) as session:
        state = "dpkg-query -W; find . -type f -printf '%p %T@\\n' | grep -v /.git/"
        before = session.output(state)
        session.run("sudo mount -t tmpfs -o size=64m small /mnt")
        refused(session, "make up COCOON_DATA=/mnt/data", "/mnt has 64 MiB free")
        session.run("sudo mount --bind /bin/false /usr/bin/unshare")
        refused(session, "hack/preflight namespaces", "cannot create a network namespace")
        expect("packages and files", session.output(state), before)


def up(rig):
    """make up, and the quick start's command in a real VM"""
    with installation(rig) as session:
        session.run("make up")
        expect("the output", session.output(ENV + "kubectl cocoon claim python -- python3 -c 'print(6 * 7)'"), "42")
        session.run("make down")


def own_image(rig):
    """an archive runs, hibernates and resumes; after a change, new guests and the pool get the new image"""
    with installation(rig) as session:
        save_image(rig, "one")
        session.run("make up IMAGE=/var/tmp/app.tar")
        expect("the pool's image", session.output(ENV + "kubectl cocoon claim python -- cat /version"), "one")
        session.run(ENV + "kubectl cocoon image load /var/tmp/app.tar app:dev")
        seen = in_new_guest(session, "show(); box.pause(); box.resume(); show()")
        print("before and after the hibernation:", *seen, flush=True)
        expect("boot id and image", seen, [seen[0], "one"] * 2)

        save_image(rig, "two")
        session.run(ENV + "kubectl cocoon image load /var/tmp/app.tar app:dev")
        expect("the image of a new guest", in_new_guest(session, "show()")[1], "two")
        session.run("make up IMAGE=/var/tmp/app.tar")
        expect("the pool's image", session.output(ENV + "kubectl cocoon claim python -- cat /version"), "two")


def images(rig):
    """make images"""
    with rig.session(is_online=True) as session:
        session.run("rm -rf build/images; make images")
        for name in ("cocoon-operator", "vk-cocoon"):
            label = session.output(f"skopeo inspect oci-archive:build/images/{name}.tar"
                                   """ | jq -r '.Labels["org.opencontainers.image.licenses"]'""")
            expect(f"{name} names the GPL", " GPL-2.0" in label, name == "vk-cocoon")


def check(rig):
    """make check"""
    with rig.session(is_online=True) as session:
        session.run("make check")


def services(rig):
    """hack/deps gives apt the proxy, and neither it nor a later upgrade starts or enables a service"""
    servers, apt = "etcd-server docker-registry", "sudo DEBIAN_FRONTEND=noninteractive apt-get -qqy"
    with rig.session(is_online=True) as session:
        session.output(f"hack/deps; {apt} purge {servers}; {apt} install -d --no-install-recommends {servers}")
    with rig.session(is_online=False) as session:
        before = session.output(SERVICES)
        # Packages start their services only where an init system reports a runlevel.
        session.run("echo 'echo N 2' | sudo install /dev/stdin /usr/sbin/runlevel")
        session.run("sudo ln -sf runlevel /usr/sbin/init")
        try:
            output = session.output("http_proxy=http://127.0.0.1:3128 hack/deps 2>&1")
            expect("services", session.output(SERVICES), before)
            expect("apt-get update tried the proxy", "127.0.0.1:3128" in output, True)
            session.output(f"{apt} reinstall {servers}")
            expect("services after an upgrade", session.output(SERVICES), before)
        finally:
            session.run("sudo rm /usr/sbin/runlevel /usr/sbin/init")


def docker(rig):
    """hack/deps stops at a conflict, and uses Docker's containerd"""
    with rig.session(is_online=True) as session:
        install_docker_stand_in(session, programs="")
        refused(session, "hack/deps e2e", "REMOVED", "containerd.io")
        install_docker_stand_in(session, programs="containerd runc")
        session.run("hack/deps e2e")
        expect("Docker's package", session.output("dpkg-query -Wf '${db:Status-Status}' containerd.io"), "installed")
        session.output("sudo dpkg --purge containerd.io")


def tools(rig):
    """the clients of the integration suites"""
    with rig.session(is_online=True) as session:
        session.run('hack/deps; cd "$(hack/kubelet-tools)"; ./promtool --version')
        session.run('"$(hack/kubelet-tools)"/kubectl-1.20 version --client | grep v1.20')


def release(rig):
    """make release, with stand-ins for the CLI and the hypervisor"""
    with rig.session(is_online=True) as session:
        session.run("make release COCOON=/bin/true CLOUD_HYPERVISOR=/bin/true")
        version = session.output("sed -n 's/^version: //p' charts/cocoon/Chart.yaml")
        expect("verified files", set(session.output("cd build/dist; sha256sum -c SHA256SUMS | cut -d : -f 1").split()),
               {"cocoon-e2b.tar", "cocoon-host.tar", "cocoon-operator.tar", "vk-cocoon.tar", f"cocoon-{version}.tgz",
                f"cocoon_sandbox-{version}-py3-none-any.whl", f"kubectl-cocoon-{version}-linux-amd64.tar.gz"})


ALL = [refusals, up, own_image, check, images, services, docker, tools, release]
