#!/usr/bin/env python3
"""The stop command of the host's unit, with a stand-in for systemd, and what the Node says without that unit.
`test/run shutdown-systemd` has a real systemd."""
import contextlib
import json
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cases import PATIENCE, all_roles, cocoonset, expect, expect_in, run_suite  # noqa: E402
from cluster import REPO, enter_namespace, wait  # noqa: E402
from host_state import HostState  # noqa: E402


def add_host(case):
    """Its agent and its stop command find only the stand-ins for systemctl and busctl."""
    folder = case.cluster.dir / case.namespace
    folder.mkdir()
    state = HostState(folder)
    node = case.add_node(VK_HIBERNATE_ON_SHUTDOWN="true", PATH=f"{state.folder}:{case.cluster.env['PATH']}")
    node.state = state
    return node


def stop_unit(node, is_shutting_down=True):
    env = dict(node.vk.env, runtime=node.vk.env["VK_COCOON_BIN"], saves_without_agent="true")
    with node.state.shutting_down() if is_shutting_down else contextlib.nullcontext():
        return subprocess.run(["sh", REPO / "vk-cocoon/shutdown_unit.sh", "save"], env=env, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, check=True, timeout=5 * PATIENCE).stdout


def boot(case, node, guests):
    expect("guests that the shutdown would kill", node.guest_pids(), [])
    node.power_off()
    starts = node.vk.log.read_text().count('"running"')
    node.vk.start()
    wait("the agent runs", PATIENCE, lambda: node.vk.log.read_text().count('"running"') > starts)
    wait("the guests run", PATIENCE, lambda: len(node.guest_pids()) == len(guests))
    # The pods are still Ready from before the shutdown, and each may be not Ready for a moment during its setup.
    wait("each guest is Ready with its boot id", PATIENCE, lambda: case.boot_ids() == guests)
    case.await_running()
    expect("losses", (case.losses(), case.warnings("GuestStateLost") + case.warnings("GuestMemoryLost")), ({}, []))


def the_agent_saves_only_at_a_shutdown(case):
    node = add_host(case)
    guests = case.start(all_roles())
    pids = node.guest_pids()
    stop_unit(node, is_shutting_down=False)
    expect("agent and guests after a restart of the unit", (node.vk.alive(), node.guest_pids()), (True, pids))
    expect("what was left to the unit", stop_unit(node), "")
    boot(case, node, guests)


def the_unit_saves_without_an_agent(case):
    """At the second shutdown, each guest's name already has a snapshot."""
    node = add_host(case)
    guests = case.start(all_roles())
    for _ in range(2):
        node.vk.kill()
        expect("saves", stop_unit(node).count("without its agent"), 3)
        boot(case, node, guests)


def the_unit_waits_for_the_save_of_a_killed_agent(case):
    node = add_host(case)
    guests = case.start(cocoonset())
    node.faults("vm.hibernate * stall 3000\n")
    with node.state.shutting_down():
        node.vk.process.terminate()
        wait("the save has begun", PATIENCE, lambda: node.calls("vm.hibernate"), 0.01)
        node.vk.kill()
    stop_unit(node)
    expect("saves", node.calls("vm.hibernate"), 1)
    node.faults("")
    boot(case, node, guests)


def doctor_warns_without_the_unit(case):
    node = add_host(case)
    conditions = {c["type"]: (c["status"], c["reason"]) for c in case.cluster.get("node", node.name)["status"]["conditions"]}
    expect("the condition", conditions["VMShutdownProtected"], ("False", "NotAService"))
    report = subprocess.check_output([case.cluster.build / "kubectl-cocoon", "doctor", "-ojson",
                                      "--skip=crds,operator,cli,kubelet,registry,network,drain"], env=case.cluster.env)
    (finding,) = [found for found in json.loads(report)["checks"] if f"Node {node.name}:" in found["message"]]
    expect("its severity", finding["status"], "warning")
    expect_in("its message", "a reboot or poweroff of the host loses its guests' memory", finding["message"])


if __name__ == "__main__":
    enter_namespace()
    sys.exit(run_suite([the_agent_saves_only_at_a_shutdown, the_unit_saves_without_an_agent,
                        the_unit_waits_for_the_save_of_a_killed_agent], alone=[doctor_warns_without_the_unit]))
