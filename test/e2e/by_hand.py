#!/usr/bin/env python3
"""A host that was prepared by hand runs the chart and daemons of 0.3.0, and is upgraded. Its guests and its set-up stay."""
import os
import pathlib
import subprocess
import sys

from e2e import CHART, PATIENCE, PREFIX, Walk, run_stages, say, start

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cluster import REPO, wait  # noqa: E402
from scenario import expect  # noqa: E402

RELEASE, COMMIT = "0.3.0", "d1577f12"


def previous_release():
    return pathlib.Path(subprocess.check_output([REPO / "hack/previous-release", RELEASE], text=True).strip())


class Story(Walk):
    stages = ("install_the_release", "upgrade", "prepare_by_mistake")

    def __init__(self, machine):
        machine.own("/var/lib/cocoon-host")
        super().__init__(start(machine))

    def load(self, build, tag, *programs):
        out = self.machine.dir / f"images-{tag}"
        subprocess.check_output([REPO / "hack/image", out, *programs], env=dict(
            os.environ, BUILD=build, IMAGE_PREFIX=PREFIX, IMAGE_TAG=tag, HOST_RUNTIME="cli", COCOON="/bin/true",
            CLOUD_HYPERVISOR="none"))
        self.machine.import_images(out)

    def set_up(self):
        """Without the table that belongs to the new agent's process."""
        host = self.machine.nodes[0]
        return subprocess.check_output(f"ip -br -4 address; ip -4 rule; ip -4 route show table all; bridge link | grep {host.bridge}; "
                                       "iptables -S FORWARD; iptables -S INPUT; nft list tables | grep -v cocoon_addresses | sort; "
                                       f"cat {host.binary} {self.machine.dir}/cni/*; find /var/lib/cocoon-host", shell=True, text=True)

    def install_the_release(self):
        old = self.machine.dir / "release"
        old.mkdir()
        subprocess.run(["tar", "-xC", old], input=subprocess.check_output(["git", "-C", REPO, "archive", COMMIT, "charts"]), check=True)
        for file in self.machine.build.iterdir():
            (old / file.name).symlink_to(previous_release() / file.name if file.name in ("cocoon-operator", "vk-cocoon") else file)
        self.load(old, "old")
        self.write_values()
        self.helm("install", "cocoon", old / "charts/cocoon", "-n", "cocoon-system", "--create-namespace", "-f", self.values,
                  "--set=operator.image.tag=old,node.image.tag=old", "--wait")
        self.scenario.create()
        self.await_firewall()

    def upgrade(self):
        def version():
            return self.machine.get("node", self.machine.nodes[0].name)["status"]["nodeInfo"]["kubeletVersion"]
        before, old = (self.pids(), self.set_up()), version()
        self.helm("upgrade", "cocoon", CHART, "-n", "cocoon-system", "-f", self.values, "--wait")
        self.rolled_out("daemonset/vk-cocoon", "cocoon-node")
        wait("the new agent", PATIENCE, lambda: version() != old)
        self.scenario.check_running()
        expect("the guests' processes and the host's set-up", (self.pids(), self.set_up()), before)
        self.scenario.suspend()
        self.scenario.wake()
        say(f"  {old} to {version()}: {len(before[0])} guests and {len(before[1].splitlines())} lines of set-up are unchanged")

    def prepare_by_mistake(self):
        before = self.pids()
        self.load(self.machine.build, "host", "cocoon-host")
        self.helm("upgrade", "cocoon", CHART, "-n", "cocoon-system", "-f", self.values, "--set=node.guestNetwork.cidrs={10.88.0.0/16}",
                  f"--set=hosts.prepare=true,hosts.image.repository={PREFIX}/cocoon-host,hosts.image.tag=host")
        for daemon, container, refusal in (("vk-cocoon", "install", "hosts.prepare=false"), ("cocoon-network", "network", "overlaps the route")):
            words = ("logs", "-n", "cocoon-node", f"daemonset/{daemon}", "-c", container)
            wait(f"the refusal of {container}", PATIENCE, lambda words=words, refusal=refusal: refusal in self.machine.kubectl(*words), 1)
        self.helm("rollback", "cocoon", "-n", "cocoon-system", "--wait")
        self.scenario.check_running()
        expect("the guests' processes", self.pids(), before)


def download():
    previous_release()
    subprocess.check_output([REPO / "hack/host-files", "--debian"])


if __name__ == "__main__":
    sys.exit(run_stages(Story, download=download))
