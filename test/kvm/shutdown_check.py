#!/usr/bin/env python3
"""A reboot or poweroff of a host saves its guests, with no setting of the kubelet.

The host is emulated, and has a real systemd, the agent and one real guest. The control plane runs outside. The guest is
emulated too, because nested KVM can hang through a fault of the emulator. The steps build on each other."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[2] / folder) for folder in ("test/cluster", "hack")]
import host_root  # noqa: E402
import plain_images  # noqa: E402
from cases import cocoonset, expect, expect_in, is_ready, run_suite  # noqa: E402
from cluster import REPO, Mismatch, StateLost, enter_namespace, wait  # noqa: E402
from plain_guests import ImageCluster, agent_of  # noqa: E402
from systemd_host import LIKE_RUNC, STOPPED_AT_ONCE, SystemdHost, assignments  # noqa: E402

PATIENCE = 900
NODE, OLD, NEW = "emulated", "/home/old/vk-cocoon", "/home/new/vk-cocoon"
PROGRAMS = ("vk-cocoon", "cocoon-guest", "cocoon-image", "cocoon-qemu", "cocoon-host", "boot-layer.tar")
NETWORK = {"name": "guests", "plugins": [{"type": "bridge", "bridge": "guests", "ipam": {"subnet": "10.88.0.0/24"}}]}
RUNTIME = {"PATH": "/home/old:/usr/sbin:/usr/bin", "LD_LIBRARY_PATH": "/home/lib", "COCOON_ROOT_DIR": "/home/cocoon",
           "COCOON_CNI_CONF_DIR": "/home/cni", "COCOON_DNS": "10.88.0.1", "COCOON_QEMU_ACCELERATOR": "tcg"}
MEMORY = "cat /proc/sys/kernel/random/boot_id /dev/shm/memory 2>&1 || true"


def previous_release():
    return pathlib.Path(subprocess.check_output([REPO / "hack/previous-release", "0.8.0"], text=True).strip())


def container(agent, scope=LIKE_RUNC, **variables):
    folder = agent.rpartition("/")[0]
    return assignments({"AGENT": agent, "SCOPE": scope, "VK_COCOON_BIN": f"{folder}/cocoon-qemu", **variables})


def new_host(case):
    cluster, home = case.cluster, case.cluster.dir / "host/home"
    for name, build in (("old", previous_release()), ("new", cluster.build)):
        (home / name).mkdir(parents=True)
        for program in PROGRAMS:
            shutil.copy(build / program, home / name)
    shutil.copy(cluster.build / "unit/node/test_credentials_cgroup", home / "new/cocoon-proxy-test")
    (home / "cni").mkdir()
    (home / "cni/guests.conflist").write_text(json.dumps(NETWORK))
    kubeconfig = pathlib.Path(cluster.daemon_kubeconfig("vk-cocoon"))
    (home / "kubeconfig").write_text(cluster.kubectl(f"--kubeconfig={kubeconfig}", "config", "view", "--raw", "--flatten"))
    (home / "runtime.env").write_text(assignments(RUNTIME))
    (home / "container.env").write_text(container(OLD))
    (home / "agent.env").write_text(assignments({
        "KUBECONFIG": "/home/kubeconfig", "OCI_REGISTRY": cluster.oci_registry, "VK_NODE_NAME": NODE, "VK_NODE_IP": "10.0.2.15",
        "VK_NODE_POOL": case.pool, "VK_HOST_NAMESPACES": "1", "VK_ALLOWED_IMAGE_REGISTRIES": cluster.source_address,
        "VK_GUEST_NETWORK": "Off", "VK_GUEST_CIDRS": "10.88.0.0/16", "VK_DEFAULT_NETWORK": "guests", "VK_NODE_CPU": "4",
        "VK_NODE_STORAGE": "1Ti", "VK_REQUIRE_KVM": "false", "OCI_REGISTRY_OPEN": "true",
        "VK_BOOT_LAYER": "/home/old/boot-layer.tar", "VK_STAGING_DIR": "/home/cocoon/vk-staging",
        "VK_COCOON_SNAPSHOT_DIR": "/home/cocoon/snapshot/localfile"}))
    ports = [int(re.search(r":(\d+)", address)[1]) for address in (cluster.oci_registry, cluster.source_address)]
    return SystemdHost(home.parent, home, [int((cluster.dir / "kube/apiserver.port").read_text()), *ports])


class Story:
    def __init__(self, case, stack):
        self.case, self.host, self.power = case, new_host(case), stack
        self.power.enter_context(self.host.booted())
        self.host.run("! touch /etc/new && ! touch /usr/new")

    def guest(self, script):
        name = self.case.pods()["demo-0"]["metadata"]["annotations"]["vm.cocoonstack.io/name"]
        return self.host.run(f"cocoon-qemu vm exec {name} -- sh -c '{script}'")

    def guest_pids(self):
        return [vm["pid"] for vm in json.loads(self.host.run("cocoon-qemu vm list -o json")) if vm["state"] == "running"]

    def units(self):
        return self.host.run("systemctl list-units --all --plain --no-legend 'cocoon-shutdown-*' | cut -d ' ' -f 1").split()

    def condition(self):
        found = [c for c in self.case.cluster.get("node", NODE)["status"]["conditions"] if c["type"] == "VMShutdownProtected"]
        return found[0]["status"], found[0]["reason"]

    def log(self):
        return self.host.run("cat /home/log")

    def wait(self, what, probe):
        """It ends at once if the host has."""
        def is_so():
            if self.host.is_hung or self.host.qemu.poll() is not None:
                raise StateLost(f"{what}: the host hangs or has ended")
            return probe()
        wait(what, PATIENCE, is_so, 3)

    def await_agent(self):
        def has_started():
            pid = self.host.run("cat /home/cocoon/vk-cocoon.lock")
            return self.host.run(f"test -d /proc/{pid}; busybox wget -qO- http://127.0.0.1:9091/readyz")
        self.wait("the agent is ready", has_started)

    def await_guest(self):
        self.await_agent()
        self.wait("the guest runs", lambda: is_ready(self.case.pods().get("demo-0", {"metadata": {}})) and self.guest("echo up"))

    def stop_agent(self, signal):
        self.host.run(f"systemctl stop kubelet; kill -{signal} $(cat /home/cocoon/vk-cocoon.lock); flock /home/cocoon/vk-cocoon.lock true")

    def replace_agent(self, *arguments, **variables):
        """As an upgrade of the chart does."""
        before = self.guest_pids()
        self.stop_agent("TERM")
        self.host.run(f"cat > /home/container.env << 'END'\n{container(*arguments, **variables)}END\nsystemctl start kubelet")
        self.await_agent()
        expect("the guest's process", self.guest_pids(), before)

    def keeps_memory_over(self, verb, before_shutdown=lambda: None):
        self.guest("cat /proc/sys/kernel/random/uuid > /dev/shm/memory")
        before = self.guest(MEMORY)
        before_shutdown()
        self.host.shut_down(verb)
        self.power.close()
        self.power.enter_context(self.host.booted())
        self.await_guest()
        after = self.guest(MEMORY)
        print(f"     boot id and memory before the {verb}: {before.split()}\n     and after it: {after.splitlines()}", flush=True)
        return after == before


def the_last_release_starts_a_guest(story):
    story.case.apply(cocoonset(agent=agent_of(story.case.cluster.publish(plain_images.busybox)[0])))
    story.await_guest()


def upgrades_and_restarts_touch_no_guest(story):
    story.replace_agent(NEW)
    first, pids = story.units(), story.guest_pids()
    expect("units and condition", (len(first), story.condition()), (1, ("True", "SystemdUnit")))
    story.replace_agent(NEW)
    second = story.units()
    expect("the next agent has replaced the unit", (len(second), second == first), (1, False))
    story.host.run(f"systemctl daemon-reload; systemctl daemon-reexec; systemctl restart {second[0]}; systemctl stop {second[0]}")
    story.wait("the agent starts a stopped unit again", lambda: story.units() == second)
    expect("the guest's process", story.guest_pids(), pids)


def a_reboot_keeps_the_memory(story):
    expect("the memory is kept", story.keeps_memory_over("reboot"), True)
    expect_in("the log", "all guests are hibernated", story.log())


def a_poweroff_keeps_the_agent_in_its_scope(story):
    story.replace_agent(NEW, STOPPED_AT_ONCE)
    expect("the memory is kept", story.keeps_memory_over("poweroff"), True)
    expect_in("the log", "all guests are hibernated", story.log())


def a_reboot_without_an_agent_keeps_the_memory(story):
    expect("the memory is kept", story.keeps_memory_over("reboot", lambda: story.stop_agent("KILL")), True)
    expect_in("the log", "without its agent", story.log())


def the_credential_proxy_has_its_own_cgroup(story):
    """No other test has a kernel with cgroup v2 to itself."""
    expect_in("the test", "Checks: 1, Failures: 0, Errors: 0", story.host.run(
        "set -- /usr/share/ca-certificates/*/*; SSL_CERT_FILE=$1 CC_TEST_REAL_CGROUPS=1 /home/new/cocoon-proxy-test"))


def the_setting_removes_the_unit(story):
    story.replace_agent(NEW, VK_HIBERNATE_ON_SHUTDOWN="false")
    expect("units and condition", (story.units(), story.condition()), ([], ("False", "DisabledBySetting")))
    story.host.run("test ! -e /run/cocoon-shutdown.sh")


STEPS = [the_credential_proxy_has_its_own_cgroup, the_last_release_starts_a_guest,
         upgrades_and_restarts_touch_no_guest, a_reboot_keeps_the_memory,
         a_poweroff_keeps_the_agent_in_its_scope, a_reboot_without_an_agent_keeps_the_memory, the_setting_removes_the_unit]


def a_host_shuts_down(case):
    with contextlib.ExitStack() as stack:
        story = Story(case, stack)
        for step in STEPS:
            print(f"     {step.__name__}", flush=True)
            try:
                step(story)
            except Mismatch as problem:
                with contextlib.suppress(Mismatch, OSError):
                    print(story.log()[-6000:])
                raise Mismatch(f"{step.__name__}: {problem}") from None


if __name__ == "__main__":
    if "--list" not in sys.argv and "CLUSTER_NAMESPACE" not in os.environ:
        host_root.cached(SystemdHost.more_packages)  # both may download, which the namespace would prevent
        previous_release()
    enter_namespace()
    sys.exit(run_suite([], alone=[a_host_shuts_down], cluster_class=ImageCluster))
