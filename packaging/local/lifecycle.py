"""The order of the steps of `make up` and `make down`. The caller is root, and holds the lock."""
import contextlib
import pathlib

from . import (access, build, chart, credentials, deadlines, e2b, firewall, guests, kernel, network, pool, ports,
               programs, registry, root, runtime, servers, space, systemd)
from .commands import Failure, run, say
from .data import Data
from .processes import Process


def _start_base(data: Data) -> None:
    """All that the node agent needs. The rules come before the forwarding that they limit."""
    firewall.check_unused(data)
    space.require(data, Process(data, "etcd").is_running())
    ports.choose(data)
    credentials.create(data, network.gateway(data))
    access.grant(data)
    kernel.load_bridge_filter()
    network.create_bridge(data)
    firewall.install(data, network.plan_forwarding(data))
    network.set_forwarding(data, True)
    servers.start_storage(data)


def _stop_base(data: Data) -> None:
    """No VM may run."""
    e2b.stop(data)
    servers.stop(data, *servers.CONTROLLERS, servers.NODE_AGENT, *servers.STORAGE)
    runtime.release_networks(data)
    network.set_forwarding(data, False)
    firewall.remove(data)
    network.delete_bridge(data)


def _resume(data: Data) -> None:
    known = guests.losses(data)
    if not Process(data, "cocoon-operator").is_running():
        deadlines.pause(data)
    servers.start_node_agent(data)
    servers.check_node(data)
    deadlines.resume(data)
    servers.start_controllers(data)
    deadlines.forget(data)
    guests.await_resumed(data)
    for loss in sorted(guests.losses(data) - known):
        say(f"warning: {loss}")


def start(data: Data, user: int, parts: build.Parts, image: str, wants_e2b: bool, requested_runtime: str,
          qemu_settings: dict[str, str]) -> None:
    if not data.exists:  # the guests of an existing installation must resume, so its Node only reports what is missing
        kernel.require(parts["vk-cocoon"])
    firewall.check_unused(data)
    if data.exists:
        space.adjust_reserve(data)
        program_bytes = sum(pathlib.Path(parts[name]).stat().st_size for name in (*build.OURS, "boot-layer") if name in parts)
        space.require(data, Process(data, "etcd").is_running(), program_bytes)
    root.register(data)
    data.create(user)
    programs.install(data, parts)
    network.choose_subnet(data)
    runtime.choose(data, requested_runtime, qemu_settings)
    pool.allow_image(data, image)
    say(f"Starting the control plane and the registry, with the data in {data.root}")
    _start_base(data)
    space.adjust_reserve(data)
    systemd.install(data)
    chart.apply(data)
    if "image" in parts:
        data.state.default_image = registry.push_image(data, pathlib.Path(parts["image"]), pool.NAME)
        data.save()
    say("Starting the node agent and the operator, and resuming any saved guests")
    _resume(data)
    e2b.apply(data, parts, wants_e2b)


def _run_example(data: Data) -> None:
    try:
        access.run_example(data)
    except Failure as failure:
        if pool.current_image(data, pool.python(data)) == data.state.default_image:
            raise
        say(f"warning: {failure}\nThe example needs python3 in the image.")
    pool.await_refill(data, pool.python(data))


def fill(data: Data, image: str) -> None:
    allowed = list(data.state.local_registries)
    pool.allow_image(data, image)
    if data.state.local_registries != allowed:
        _resume(data)
    if pressure := servers.disk_pressure(data):
        if image or not data.state.has_pool:
            raise Failure(f"fill the pool {pool.NAME}: {pressure}")
        return say(f"warning: the disk is nearly full: {pressure}")
    has_guest = pool.fill(data, pool.python(data), image)
    data.state.has_pool = True
    data.save()
    if has_guest:
        _run_example(data)
    for each in pool.of_e2b(data) if data.has_e2b else ():
        pool.fill(data, each, pool.wanted_image(data, each))


def _prepare_save(data: Data) -> bool:
    """Starts what a save needs. False if there is nothing to save."""
    # Only a node agent that has finished its start knows all VMs. Without a VM, down must also work when nothing can start.
    if not runtime.vms(data):
        servers.stop(data, *servers.CONTROLLERS, servers.NODE_AGENT)
    agent = Process(data, servers.NODE_AGENT)
    if agent.stopping.exists():
        agent.stop()
    if not runtime.running(data) and not agent.is_running():
        return False
    _start_base(data)
    if not agent.is_running():
        with contextlib.suppress(Failure, OSError):  # only the agent can save the guests
            deadlines.pause(data)
        servers.start_node_agent(data)
    servers.await_node_agent(data)
    return True


def _save(data: Data) -> None:
    servers.stop(data, *servers.CONTROLLERS)
    deadlines.pause(data)
    guests.save(data)


def _stop(data: Data) -> None:
    if data.state.chart and servers.is_api_ready(data):
        servers.stop(data, *servers.CONTROLLERS)
        deadlines.pause(data)  # also where no guest ran
        deadlines.warn_of_shutdown_times(data)
    say("Stopping the servers and restoring the network")
    _stop_base(data)
    registry.collect_garbage(data)
    run("sync", "--file-system", data.root)
    say(f"Cocoon is down. The guests are saved in {data.root}, and make up resumes them.")


def down(data: Data) -> None:
    space.adjust_reserve(data)
    if _prepare_save(data):
        try:
            _save(data)
        except (Failure, OSError) as failure:
            say(f"{failure}\nResuming the guests that were saved")
            space.adjust_reserve(data)
            _start_base(data)  # etcd may have ended on a full disk
            _resume(data)
            raise Failure("a guest could not be saved, so everything keeps running; correct the cause above or delete "
                          "that guest, and try again. A save needs space for the guest's memory and files, and "
                          f"{space.describe(data)}") from failure
    _stop(data)
    systemd.remove(data)


def shut_down(data: Data) -> None:
    """A shutdown cannot be refused. So the guests get the servers' reserve, and none is resumed after a failure."""
    space.adjust_reserve(data, 0)
    try:
        if _prepare_save(data):
            _save(data)
    finally:
        servers.stop(data, *servers.CONTROLLERS, servers.NODE_AGENT)  # the agent saves also without the API server
    _stop(data)


def delete(data: Data) -> None:
    space.adjust_reserve(data, 0)
    servers.stop(data, *servers.CONTROLLERS)
    Process(data, servers.NODE_AGENT).stop(is_graceful=False)
    runtime.remove_vms(data)
    _stop_base(data)
    systemd.remove(data)
    data.delete()
    say(f"Cocoon is down, and its data in {data.root} is deleted.")
