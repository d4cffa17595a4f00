#!/usr/bin/env python3
"""A host that was prepared by hand runs the chart and daemons of 0.8.0 with the simulated CLI, and is upgraded. Its guests and its set-up stay."""
import os
import pathlib
import subprocess
import sys

from e2e import CHART, PATIENCE, PREFIX, Walk, run_stages, say, start

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import expect_in  # noqa: E402
from cluster import REPO, Mismatch, wait  # noqa: E402
from scenario import expect  # noqa: E402

RELEASE = "0.8.0"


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
        for file in self.machine.build.iterdir():
            (old / file.name).symlink_to(previous_release() / file.name if (previous_release() / file.name).exists() else file)
        self.load(old, "old")
        self.write_values()
        self.helm("install", "cocoon", previous_release() / "source/charts/cocoon", "-n", "cocoon-system", "--create-namespace", "-f", self.values,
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
        """The hook refuses the upgrade. Without hooks, the hosts refuse it."""
        before = self.pids()
        self.load(self.machine.build, "host", "cocoon-host")
        mistake = ("upgrade", "cocoon", CHART, "-n", "cocoon-system", "-f", self.values, "--set=node.guestNetwork.cidrs={10.88.0.0/16}",
                   f"--set=hosts.prepare=true,hosts.runtime=cli,hosts.image.repository={PREFIX}/cocoon-host,hosts.image.tag=host")
        try:
            self.helm(*mistake)
        except Mismatch:
            expect_in("the check's log", "hosts.prepare=false", self.machine.kubectl("logs", "-n", "cocoon-system", "job/cocoon-apply-crds"))
        else:
            raise Mismatch("the upgrade was not refused")
        self.helm(*mistake, "--no-hooks")
        for daemon, container, refusal in (("vk-cocoon", "install", "hosts.prepare=false"), ("cocoon-network", "network", "overlaps the route")):
            words = ("logs", "-n", "cocoon-node", f"daemonset/{daemon}", "-c", container)
            wait(f"the refusal of {container}", PATIENCE, lambda words=words, refusal=refusal: refusal in self.machine.kubectl(*words), 1)
        self.helm("rollback", "cocoon", "2", "-n", "cocoon-system", "--wait")  # the previous revision is the refused one
        self.scenario.check_running()
        expect("the guests' processes", self.pids(), before)


def download():
    previous_release()
    subprocess.check_output([REPO / "hack/host-files", "--debian"])


if __name__ == "__main__":
    sys.exit(run_stages(Story, download=download))
