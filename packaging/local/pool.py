"""The pool `python`. It is created once; after that only IMAGE changes it, so the user's edits stay."""
import re
import time

from . import api, registry
from .commands import Failure, say, wait
from .data import Data

POOLS = f"{api.COCOON}/namespaces/default/cocoonpools"
NAME = "python"
DEFAULT = "default"  # as IMAGE


def allow_image(data: Data, image: str) -> None:
    """A node reads a registry on loopback only if its administrator allows that, which IMAGE does for one repository."""
    match = re.match(r"(localhost|127\.[\d.]+)(:\d+)?/[^:@]+", image)
    if match and match[0] not in data.state.local_registries and not image.startswith(data.address("registry") + "/"):
        data.state.local_registries.append(match[0])
        data.save()


def _get(data: Data) -> api.Object:
    return next(iter(api.items(data, f"{POOLS}?fieldSelector=metadata.name={NAME}")), {})


def current_image(data: Data) -> str:
    pool = _get(data)
    return str(pool["spec"]["template"]["spec"]["agent"]["image"]) if pool else ""


def _set_image(data: Data, image: str) -> None:
    """An edit of a pool leaves its claimed guests as they are."""
    if _get(data):
        api.call(data, "PATCH", f"{POOLS}/{NAME}", {"spec": {"template": {"spec": {"agent": {"image": image}}}}})
        return
    agent = {"mode": "run", "image": image, "resources": {"requests": {"cpu": "100m", "memory": "512Mi"}}}
    api.call(data, "POST", POOLS, {"apiVersion": api.COCOON.removeprefix("/apis/"), "kind": "CocoonPool", "metadata": {"name": NAME},
                                   "spec": {"replicas": 1, "template": {"spec": {"agent": agent}}}})


def _obstacle(data: Data, is_new_image: bool, is_overdue: bool) -> str:
    """Until it is overdue, a bad status may be from before this start."""
    pool = _get(data)
    ready = api.condition(pool)
    if not ready or ready.get("observedGeneration") != pool["metadata"]["generation"]:
        return "the operator has not seen it yet"
    if ready["status"] == "True" or pool["status"].get("readyReplicas"):
        return ""
    if ready["reason"] == "Blocked" and is_overdue:
        return ""
    if ready["reason"] == "TemplateFailed" and (is_overdue or is_new_image):
        raise Failure(f"start a guest of the pool {NAME}: {ready['message']}")
    return str(ready["message"])


def fill(data: Data, image: str) -> bool:
    """Waits for a guest to claim; false if the machine is full or the pool is scaled to 0.

    An image that does not start is replaced by the previous one."""
    previous = current_image(data)
    wanted = data.state.default_image
    if image != DEFAULT:
        wanted = registry.pinned(data, image) or previous or wanted
    if not wanted:
        raise Failure(f"the pool {NAME} was deleted; name its image with IMAGE, or use IMAGE={DEFAULT}")
    say(f"Filling the pool {NAME} with {wanted}")
    _set_image(data, wanted)
    due = time.monotonic() + 30
    try:
        wait("the pool", lambda: _obstacle(data, wanted != previous, time.monotonic() > due), 1800)
    except Failure:
        if not previous:
            api.call(data, "DELETE", f"{POOLS}/{NAME}")
        elif previous != wanted:
            _set_image(data, previous)
            say(f"The pool keeps {previous}")
        raise
    data.state.has_pool = True
    data.save()
    pool = _get(data)
    if api.condition(pool).get("reason") == "Blocked" and not pool["status"].get("readyReplicas"):
        say(f"warning: the pool has no guest to claim: {api.condition(pool)['message']}")
        return False
    return bool(pool["spec"]["replicas"])
