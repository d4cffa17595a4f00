"""The pools `python`, `base` and `code-interpreter-v1`.
Each is created once, and changed only by IMAGE, E2B or a new default image, so the user's edits stay."""
import copy
import dataclasses
import json
import pathlib
import re
import secrets
import time
import urllib.parse

from . import api, boot_snapshot, registry
from .commands import Failure, say, wait
from .data import Data, read

POOLS = f"{api.COCOON}/namespaces/default/cocoonpools"
NAME = "python"
DEFAULT = "default"  # as IMAGE
BUILDS = "e2b.cocoonstack.io/builds"
PUBLIC_REGISTRIES = ["docker.io/", "ghcr.io/", "quay.io/", "public.ecr.aws/"]


@dataclasses.dataclass(frozen=True)
class Pool:
    name: str
    default_image: str  # empty if it was never built
    warm_up: str  # a script that reads that image's common programs into the page cache of the boot snapshot
    fields: api.Object = dataclasses.field(default_factory=dict)  # of its template, besides the agent
    agent: api.Object = dataclasses.field(default_factory=dict)  # overrides the usual fields of its agent
    annotations: dict[str, str] = dataclasses.field(default_factory=dict)  # for a new pool, and for that of an earlier release


def python(data: Data) -> Pool:
    return Pool(NAME, data.state.default_image, "python3 -c ''")


def base(data: Data) -> Pool:
    """The default template of E2B's SDKs, which run each command in a login shell."""
    builds = {"images": [*PUBLIC_REGISTRIES, f"{registry.images(data)}/"], "maxCpuCount": 8, "maxMemoryMB": 8192}
    return Pool("base", read(image_file(data, "base")), "bash -l -c 'python3 -c pass; git --version'",
                {"denyIngress": True}, annotations={BUILDS: json.dumps(builds)})


def interpreter(data: Data) -> Pool:
    """For run_code, as in packaging/interpreter/pool.yaml. The probe passes once the kernel has loaded its libraries."""
    name = "code-interpreter-v1"
    probe = {"exec": {"command": ["test", "-e", "/dev/shm/cocoon-cells-0/ready"]}, "timeoutSeconds": 60,
             "failureThreshold": 1000}
    return Pool(name, read(image_file(data, name)), "bash -l -c true; cat /opt/cocoon-cells/relay > /dev/null",
                {"denyIngress": True},
                {"resources": {"requests": {"cpu": "100m", "memory": "1Gi"}}, "readinessProbe": probe})


def of_e2b(data: Data) -> list[Pool]:
    return [base(data), interpreter(data)]


def image_file(data: Data, name: str) -> pathlib.Path:
    """It names the newest default image of one of those pools."""
    return data.e2b / f"image-{name}"


def wanted_image(data: Data, pool: Pool) -> str:
    """DEFAULT, unless the user has chosen an image for one of those pools."""
    ours = re.escape(f"{registry.images(data)}/{pool.name}:") + "(latest|[0-9a-f]{12})"
    return DEFAULT if re.fullmatch(ours, current_image(data, pool)) else ""


def allow_image(data: Data, image: str) -> None:
    """A node reads a registry on loopback only if its administrator allows that, which IMAGE does for one repository."""
    match = re.match(r"(localhost|127\.[\d.]+)(:\d+)?/[^:@]+", image)
    if match and match[0] not in data.state.local_registries and not image.startswith(data.address("registry") + "/"):
        data.state.local_registries.append(match[0])
        data.save()


def _get(data: Data, pool: Pool) -> api.Object:
    return next(iter(api.items(data, f"{POOLS}?fieldSelector=metadata.name={pool.name}")), {})


def current_image(data: Data, pool: Pool) -> str:
    found = _get(data, pool)
    return str(found["spec"]["template"]["spec"]["agent"]["image"]) if found else ""


def scale(data: Data, pool: Pool, replicas: int) -> None:
    """Does nothing if the pool does not exist."""
    if _get(data, pool):
        api.call(data, "PATCH", f"{POOLS}/{pool.name}", {"spec": {"replicas": replicas}})


def _manifest(pool: Pool, name: str, image: str) -> api.Object:
    agent = {"mode": "run", "image": image, "resources": {"requests": {"cpu": "100m", "memory": "512Mi"}},
             **pool.agent}
    return {"apiVersion": api.COCOON.removeprefix("/apis/"), "kind": "CocoonPool", "metadata": {"name": name},
            "spec": {"replicas": 1, "template": {"spec": {"agent": agent, **pool.fields}}}}


def _add_missing_fields(data: Data, pool: Pool) -> None:
    """To the pool of an earlier release."""
    if not (found := _get(data, pool)):
        return
    template, annotations = found["spec"]["template"]["spec"], found["metadata"].get("annotations", {})
    # Only earlier releases used that tag. Afterwards, an annotation is absent because the user has removed it.
    absent = {name: value for name, value in pool.annotations.items() if name not in annotations}
    if absent and template["agent"]["image"] == f"{registry.images(data)}/{pool.name}:latest":
        api.call(data, "PATCH", f"{POOLS}/{pool.name}", {"metadata": {"annotations": absent}})
    if missing := {name: value for name, value in pool.fields.items() if name not in template}:
        api.call(data, "PATCH", f"{POOLS}/{pool.name}", {"spec": {"template": {"spec": missing}}})


def _annotations(data: Data, pool: Pool, image: str) -> dict[str, str | None]:
    """Takes a boot snapshot if the pool is going to boot guests from the default template with that image."""
    if not pool.default_image:
        return {}
    draft = _manifest(pool, f"{pool.name}-{secrets.token_hex(4)}", pool.default_image)
    default = json.loads(api.call(data, "POST", f"{POOLS}?dryRun=All", draft))["spec"]  # with the schema's defaults
    spec = (_get(data, pool) or {"spec": copy.deepcopy(default)})["spec"]
    spec["template"]["spec"]["agent"]["image"] = image
    # The pool of an earlier release has another default, which does not change how its guests boot.
    default["template"]["spec"]["snapshotPolicy"] = spec["template"]["spec"]["snapshotPolicy"]
    is_needed = spec["replicas"] > 0 and spec["template"] == default["template"]
    record = boot_snapshot.record(data, pool.name, pool.warm_up, default["template"]["spec"], is_needed)
    return {boot_snapshot.ANNOTATION: record}


def _set_image(data: Data, pool: Pool, image: str, annotations: dict[str, str | None]) -> None:
    """An edit of a pool leaves its claimed guests as they are. None removes an annotation."""
    if _get(data, pool):
        api.call(data, "PATCH", f"{POOLS}/{pool.name}", {
            "metadata": {"annotations": annotations}, "spec": {"template": {"spec": {"agent": {"image": image}}}}})
        return
    found = _manifest(pool, pool.name, image)
    found["metadata"]["annotations"] = pool.annotations | {key: value for key, value in annotations.items() if value}
    api.call(data, "POST", POOLS, found)


def _obstacle(data: Data, pool: Pool, is_new_image: bool, is_overdue: bool) -> str:
    """Until it is overdue, a bad status may be from before this start."""
    found = _get(data, pool)
    ready = api.condition(found)
    if not ready or ready.get("observedGeneration") != found["metadata"]["generation"]:
        return "the operator has not seen it yet"
    if ready["status"] == "True" or found["status"].get("readyReplicas"):
        return ""
    if ready["reason"] == "Blocked" and is_overdue:
        return ""
    if ready["reason"] == "TemplateFailed" and (is_overdue or is_new_image):
        raise Failure(f"start a guest of the pool {pool.name}: {ready['message']}")
    return str(ready["message"])


def fill(data: Data, pool: Pool, image: str) -> bool:
    """Waits for a guest to claim; false if the machine is full or the pool is scaled to 0.

    An image that does not start is replaced by the previous one."""
    previous = current_image(data, pool)
    wanted = pool.default_image
    if image != DEFAULT:
        wanted = registry.pinned(data, image) or previous or wanted
    if not wanted:
        raise Failure(f"the pool {pool.name} was deleted; name its image with IMAGE, or use IMAGE={DEFAULT}")
    say(f"Filling the pool {pool.name} with {wanted}")
    _add_missing_fields(data, pool)
    annotations = _annotations(data, pool, wanted)
    _set_image(data, pool, wanted, annotations)
    boot_snapshot.remove_others(data, pool.name, annotations.get(boot_snapshot.ANNOTATION))
    due = time.monotonic() + 30
    try:
        wait("the pool", lambda: _obstacle(data, pool, wanted != previous, time.monotonic() > due), 1800)
    except Failure:
        if not previous:
            api.call(data, "DELETE", f"{POOLS}/{pool.name}")
        elif previous != wanted:
            _set_image(data, pool, previous, {})
            say(f"The pool keeps {previous}")
        raise
    found = _get(data, pool)
    if api.condition(found).get("reason") == "Blocked" and not found["status"].get("readyReplicas"):
        say(f"warning: the pool has no guest to claim: {api.condition(found)['message']}")
        return False
    return bool(found["spec"]["replicas"])


def await_refill(data: Data, pool: Pool) -> None:
    """After a claim, which the pool's status may not show yet. A pool that cannot refill is only worth a warning."""
    def obstacle() -> str:
        found = _get(data, pool)
        if not found or not found["spec"]["replicas"]:
            return ""
        ready = api.condition(found)
        if ready["reason"] == "TemplateFailed" or (ready["reason"] == "Blocked" and time.monotonic() > due):
            raise Failure(ready["message"])
        sets = api.items(data, f"{api.SETS}?labelSelector={urllib.parse.quote(found['status']['selector'])}")
        has_guest = any(api.condition(found).get("status") == "True" for found in sets)
        return "" if has_guest and found["status"]["readyReplicas"] else "it is starting the next guest"
    due = time.monotonic() + 30
    try:
        wait("the pool", obstacle)
    except Failure as failure:
        say(f"warning: the pool has no guest to claim: {failure}")
