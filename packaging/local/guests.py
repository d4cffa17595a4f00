"""Saving all guests and resuming them.

The node agent does both, as for a reboot of its host: each VM stops at a local snapshot, and is restored in place. No
object in the API changes, so it covers every kind of pod, and what was suspended stays so."""
import json

from . import api, runtime, servers
from .commands import Failure, say, wait
from .data import Data
from .processes import Process

PREFIX = "vm.cocoonstack.io/"


def _pods(data: Data) -> list[api.Object]:
    return api.items(data, "/api/v1/pods?fieldSelector=spec.nodeName=local")


def _annotation(pod: api.Object, key: str) -> str:
    return str(pod["metadata"].get("annotations", {}).get(PREFIX + key, ""))


def _is_stopped_by_host(pod: api.Object) -> bool:
    return api.condition(pod).get("reason") in ("DiskFull", "DiskError", "VMFrozen", "MemoryPressure")


def save(data: Data) -> None:
    """Stops the node agent. After a failure, some guests may be saved."""
    earlier, running = runtime.snapshots(data), runtime.running(data)
    say(f"Hibernating the guests: {len(running)} running")
    agent = Process(data, servers.NODE_AGENT)
    agent.stop()
    saved = {name for name, _ in runtime.snapshots(data) - earlier}
    # A VM that has stopped may also have crashed.
    if unsaved := sorted({*runtime.running(data), *(name for name in runtime.vms(data) if name in running and name not in saved)}):
        pods = {_annotation(pod, "name"): f"pod {api.name_of(pod)}" for pod in _pods(data)}
        names = [pods.get(name, f"a VM without a pod (to discard it: sudo COCOON_ROOT_DIR={data.vms} COCOON_RUN_DIR={data.vms}/run "
                                f"{runtime.program(data)} vm rm --force {name})") for name in unsaved]
        raise Failure(f"could not save {', '.join(names)}; {agent.log_tail()}")


def await_resumed(data: Data) -> None:
    """A guest that has failed, or that its host has stopped, does not hold up the others."""
    def pending(has_failed: bool) -> list[api.Object]:
        vms = runtime.vms(data)
        return [pod for pod in _pods(data)
                if (vm := vms.get(_annotation(pod, "name"))) and not _annotation(pod, "hibernate")
                and not _is_stopped_by_host(pod)
                and "deletionTimestamp" not in pod["metadata"] and (_annotation(pod, "lifecycle-state") == "failed") == has_failed
                and (vm["state"] != "running" or _annotation(pod, "lifecycle-state") == "creating")]
    wait("the guests", lambda: "; ".join(f"pod {api.name_of(pod)} is starting" for pod in pending(False)))
    for pod in pending(True):
        say(f"warning: pod {api.name_of(pod)} has not resumed, and its state is kept: {_annotation(pod, 'lifecycle-state-message')}")
    for pod in filter(_is_stopped_by_host, _pods(data)):
        say(f"warning: pod {api.name_of(pod)}: {api.condition(pod).get('message')}")


def losses(data: Data) -> set[str]:
    """A line for each pod's latest loss of memory."""
    found = {api.name_of(pod): json.loads(text) for pod in _pods(data) if (text := _annotation(pod, "state-loss"))}
    return {f"pod {name} lost its memory ({loss['time']}): {loss['message']}" for name, loss in found.items()}
