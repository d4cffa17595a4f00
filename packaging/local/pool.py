"""The pool `python`. It is created once; after that only IMAGE changes it, so the user's edits stay."""
import copy
import json
import re
import secrets
import time
import urllib.parse

from . import api, boot_snapshot, registry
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


def _manifest(name: str, image: str) -> api.Object:
    agent = {"mode": "run", "image": image, "resources": {"requests": {"cpu": "100m", "memory": "512Mi"}}}
    return {"apiVersion": api.COCOON.removeprefix("/apis/"), "kind": "CocoonPool", "metadata": {"name": name},
            "spec": {"replicas": 1, "template": {"spec": {"agent": agent}}}}


def _annotations(data: Data, image: str) -> dict[str, str | None]:
    """Takes a boot snapshot if the pool is going to boot guests from the default template with that image."""
    if not data.state.default_image:
        return {}
    draft = _manifest(f"{NAME}-{secrets.token_hex(4)}", data.state.default_image)
    default = json.loads(api.call(data, "POST", f"{POOLS}?dryRun=All", draft))["spec"]  # with the schema's defaults
    spec = (_get(data) or {"spec": copy.deepcopy(default)})["spec"]
    spec["template"]["spec"]["agent"]["image"] = image
    is_needed = spec["replicas"] > 0 and spec["template"] == default["template"]
    return {boot_snapshot.ANNOTATION: boot_snapshot.record(data, default["template"]["spec"], is_needed)}


def _set_image(data: Data, image: str, annotations: dict[str, str | None]) -> None:
    """An edit of a pool leaves its claimed guests as they are. None removes an annotation."""
    if _get(data):
        api.call(data, "PATCH", f"{POOLS}/{NAME}", {
            "metadata": {"annotations": annotations}, "spec": {"template": {"spec": {"agent": {"image": image}}}}})
        return
    pool = _manifest(NAME, image)
    pool["metadata"]["annotations"] = {key: value for key, value in annotations.items() if value}
    api.call(data, "POST", POOLS, pool)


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
    annotations = _annotations(data, wanted)
    _set_image(data, wanted, annotations)
    boot_snapshot.remove_others(data, annotations.get(boot_snapshot.ANNOTATION))
    due = time.monotonic() + 30
    try:
        wait("the pool", lambda: _obstacle(data, wanted != previous, time.monotonic() > due), 1800)
    except Failure:
        if not previous:
            api.call(data, "DELETE", f"{POOLS}/{NAME}")
        elif previous != wanted:
            _set_image(data, previous, {})
            say(f"The pool keeps {previous}")
        raise
    data.state.has_pool = True
    data.save()
    pool = _get(data)
    if api.condition(pool).get("reason") == "Blocked" and not pool["status"].get("readyReplicas"):
        say(f"warning: the pool has no guest to claim: {api.condition(pool)['message']}")
        return False
    return bool(pool["spec"]["replicas"])


def await_refill(data: Data) -> None:
    """After a claim, which the pool's status may not show yet. A pool that cannot refill is only worth a warning."""
    def obstacle() -> str:
        pool = _get(data)
        if not pool or not pool["spec"]["replicas"]:
            return ""
        ready = api.condition(pool)
        if ready["reason"] == "TemplateFailed" or (ready["reason"] == "Blocked" and time.monotonic() > due):
            raise Failure(ready["message"])
        sets = api.items(data, f"{api.SETS}?labelSelector={urllib.parse.quote(pool['status']['selector'])}")
        has_guest = any(api.condition(found).get("status") == "True" for found in sets)
        return "" if has_guest and pool["status"]["readyReplicas"] else "it is starting the next guest"
    due = time.monotonic() + 30
    try:
        wait("the pool", obstacle)
    except Failure as failure:
        say(f"warning: the pool has no guest to claim: {failure}")
