"""A VM host without a cluster: a folder, a bridge and cocoon-sim or cocoon-qemu."""
import json
import os
import subprocess
import tempfile

from cluster import Mismatch, qemu_settings


def setup_script(nic):
    """What gives a clone the address of its static NIC."""
    return ("echo clone > /etc/hostname\n"
            f"printf '[Match]\\nMACAddress={nic['mac']}\\n\\n[Network]\\nAddress={nic['network']['ip']}/24\\n'"
            " > /etc/systemd/network/10-eth0.network\nsystemctl restart systemd-networkd")


def write_conflists(root):
    """The networks of a host that also runs a kubelet, whose own conflist comes first."""
    folder = root / "cni/net.d"
    folder.mkdir(parents=True)
    for number, name, ipam in ((10, "pod-network", {"type": "host-local"}), (30, "cocoon-dhcp", {})):
        (folder / f"{number}-{name}.conflist").write_text(
            json.dumps({"cniVersion": "1.0.0", "name": name, "plugins": [{"type": "bridge", "ipam": ipam}]}))


class Host:
    call_seconds = 120

    def __init__(self, directory, number, sim):
        self.root, self.sim, self.subnet = directory / f"host-{number}", sim, f"10.88.{number}"
        self.env = dict(os.environ, COCOON_ROOT_DIR=str(self.root), COCOON_SIM_BRIDGE=f"host{number}",
                        COCOON_SIM_SUBNET=self.subnet)

    def run(self, *words, **options):
        return subprocess.run([self.sim, *words], env=self.env, check=False, stderr=subprocess.PIPE, timeout=self.call_seconds,
                              **{"stdout": subprocess.PIPE, **options})

    def cocoon(self, *words):
        done = self.run(*words)
        if done.returncode:
            raise Mismatch(f"cocoon {' '.join(words)}: {done.stderr.decode().strip()}")
        return done.stdout.decode()

    def ask(self, vm, *words):
        return self.cocoon("vm", "exec", vm, "--", *words).strip()

    def counter(self, vm):
        return int(self.ask(vm, "counter"))

    def record(self, vm):
        return json.loads(self.cocoon("vm", "inspect", vm))

    def vms(self):
        return [vm["config"]["name"] for vm in json.loads(self.cocoon("vm", "list", "-o", "json"))]

    def refusal(self, *words):
        """The message of a call that must fail."""
        done = self.run(*words)
        if done.returncode != 1:
            raise Mismatch(f"cocoon {' '.join(words)}: exit {done.returncode}, want 1")
        return done.stderr.decode().strip().removeprefix("Error: ")

    def faults(self, text):
        """Replaces the fault file (test/cocoon-sim/faults.c)."""
        (self.root / "sim").mkdir(parents=True, exist_ok=True)
        (self.root / "sim/faults").write_text(text)


class QemuHost(Host):
    """Real VMs. build: the folder with cocoon-qemu, cocoon-image and boot-layer.tar."""
    call_seconds = 900

    def __init__(self, directory, number, build):
        super().__init__(directory, number, build / "cocoon-qemu")
        self.build = build
        self.env.update(qemu_settings(self.root, f"host{number}", self.subnet))

    def prepare(self, layout, is_data=False):
        """The tar that a node would import for this OCI layout, to boot it or to mount it."""
        def blob(descriptor):
            return (layout / "blobs" / descriptor["digest"].replace(":", "/")).read_bytes()
        manifest = json.loads(blob(json.loads((layout / "index.json").read_text())["manifests"][0]))
        with tempfile.TemporaryFile() as blobs:
            sizes = [str(blobs.write(blob(part))) for part in (manifest["config"], *manifest["layers"])]
            blobs.flush()
            verb = ["data"] if is_data else ["merge", self.build / "boot-layer.tar"]
            merged = subprocess.run([self.build / "cocoon-image", *verb, *sizes], stdin=blobs, capture_output=True, check=True).stdout
        return subprocess.check_output(["zstd", "-d"], input=merged)

    def import_image(self, name, layout):
        done = self.run("image", "import", name, input=self.prepare(layout))
        if done.returncode:
            raise Mismatch(done.stderr.decode())
