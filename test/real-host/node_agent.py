"""vk-cocoon on the test's host, under the packaged systemd unit."""
import pathlib
import re
import subprocess

from cluster import REPO, http_get, wait
from vm_host import CLUSTER_ADDRESS, GUEST_GATEWAY, PATIENCE, Host
from host_disk import ADDRESS
from scenario import expect

NODE = "real-host"


class NodeAgent:
    def __init__(self, host: Host, registry: str):
        self.host, self.registry = host, registry
        self.pid = None
        self.peak_kib = 0

    def install_program(self, program: pathlib.Path) -> None:
        """With those of this machine's libraries that the host's release of Debian does not have."""
        path = f"/usr/local/bin/{program.name}"
        self.host.write(path, program.read_bytes(), "755")
        libraries = dict(re.findall(r"(\S+) => (/\S+)", subprocess.check_output(["ldd", program], text=True)))
        while missing := set(re.findall(r"(\S+) => not found", self.host.run(f"ldconfig; ldd {path}"))):
            for name in missing:
                self.host.write(f"/usr/local/lib/{name}", pathlib.Path(libraries.pop(name)).read_bytes(), "644")

    def install(self, build: pathlib.Path) -> None:
        self.install_program(build / "vk-cocoon")
        self.install_program(build / "cocoon-image")
        self.host.write("/usr/local/bin/cocoon-guest", (build / "cocoon-guest").read_bytes(), "755")
        self.host.write("/usr/local/share/cocoon/boot-layer.tar", (build / "boot-layer.tar").read_bytes(), "644")
        self.host.write("/etc/systemd/system/vk-cocoon.service", (REPO / "packaging/vk-cocoon.service").read_bytes(), "644")
        self.host.run("systemctl daemon-reload")

    def run(self) -> None:
        settings = {
            "OCI_REGISTRY": self.registry, "OCI_REGISTRY_OPEN": "true", "VK_ALLOWED_IMAGE_REGISTRIES": self.registry,
            "VK_NODE_NAME": NODE, "VK_NODE_IP": ADDRESS, "VK_DEFAULT_NETWORK": "cocoon-bridge",
            "VK_HIBERNATE_METHOD": "save",  # the CLI 0.4.1 lacks `vm hibernate`
            "COCOON_CNI_CONF_DIR": "/etc/cocoon/cni",
            "COCOON_DNS": GUEST_GATEWAY,  # the CLI's default is a public resolver
            "VK_GUEST_CIDRS": "10.90.0.0/16", "VK_GUEST_DNS_UPSTREAMS": CLUSTER_ADDRESS,
            "VK_NODE_CPU": "16", "VK_NODE_STORAGE": "1Ti",  # the guests share a processor, and their disks are sparse
        }
        self.host.write("/etc/cocoon/vk-cocoon.env", "".join(f"{k}={v}\n" for k, v in settings.items()).encode())
        self.restart()

    def restart(self, meanwhile: str = "") -> None:
        self.record_peak()
        self.host.run(f"systemctl stop vk-cocoon\n{meanwhile}\nsystemctl start vk-cocoon")
        self.wait_until_ready()

    def kill(self) -> None:
        """systemd starts it again."""
        self.record_peak()
        self.host.run(f"kill -9 {self.pid}")

    def wait_until_ready(self) -> None:
        wait("vk-cocoon's /readyz", PATIENCE, lambda: http_get(f"http://{ADDRESS}:9091/readyz"), 1)
        self.pid = self.main_pid()

    def main_pid(self) -> str:
        return self.host.run("systemctl show -P MainPID vk-cocoon")

    def record_peak(self) -> None:
        """Called before each process ends, so that the peak is that of the whole run."""
        if self.pid:
            expect("pid of vk-cocoon, which ends only when the test ends it", self.main_pid(), self.pid)
            self.peak_kib = max(self.peak_kib, int(self.host.run(f"grep VmHWM /proc/{self.pid}/status").split()[1]))
