"""The snapshot of a freshly booted guest, from which a pool refills while it has the default template.

Its guest is in a set of its own. One of the pool could be claimed meanwhile, and hand its user's data to all others."""
import hashlib
import json
import pathlib
import re
import secrets
import time

from . import api, registry, runtime
from .commands import Failure, run, say, wait
from .data import Data

ANNOTATION = "cocoonset.cocoonstack.io/boot-snapshot"
SNAPSHOTS = f"{api.COCOON}/namespaces/default/cocoonsnapshots"
INPUTS_LABEL = "local.cocoon/boot-inputs"  # marks the snapshots and sets that this module owns


def _inputs(data: Data, spec: api.Object) -> str:
    """A digest of what a boot depends on. With KVM, a snapshot also needs the CPU features that the host offers."""
    state = data.state
    features = re.findall(r"^flags.*", pathlib.Path("/proc/cpuinfo").read_text(), re.M)[:1]
    if state.accelerator == "kvm":
        version = run(runtime.program(data), "version", env=runtime.environment(data))
        features += sorted(re.findall(r",(cpuid\.[^,\s]+)", version))
    inputs = [spec, registry.pinned(data, spec["agent"]["image"]), state.subnet, state.accelerator,
              [] if state.accelerator == "tcg" else features, hashlib.sha256(data.boot_layer.read_bytes()).hexdigest()]
    return hashlib.sha256(json.dumps(inputs, sort_keys=True).encode()).hexdigest()[:32]


def _owned(data: Data, pool: str, path: str) -> list[api.Object]:
    return [found for found in api.items(data, f"{path}?labelSelector={INPUTS_LABEL}")
            if "deletionTimestamp" not in found["metadata"] and found["metadata"]["name"].startswith(f"{pool}-boot-")]


def _delete_owned(data: Data, pool: str, path: str, kept: str = "") -> None:
    for found in _owned(data, pool, path):
        if found["metadata"]["name"] != kept:
            api.call(data, "DELETE", f"{path}/{found['metadata']['name']}")


def _create(data: Data, path: str, kind: str, metadata: api.Object, spec: api.Object) -> None:
    """Returns when the object is Ready."""
    def obstacle() -> str:
        found = json.loads(api.call(data, "GET", f"{path}/{metadata['name']}"))
        ready, progress = api.condition(found), api.condition(found, "Reconciling")
        cause = (api.condition(found, "Stalled") or progress or ready).get("message", "the operator has not seen it")
        is_blocked = progress.get("reason") in ("PodUnschedulable", "ReconcileFailed") and time.monotonic() > due
        if (is_blocked or progress.get("reason") == "PodFailed" or api.condition(found, "Stalled")
                or found.get("status", {}).get("phase") == "Failed"):
            raise Failure(f"{kind} {metadata['name']}: {cause}")
        return "" if ready.get("status") == "True" else str(cause)
    due = time.monotonic() + 30  # the Node may have only just become ready
    api.call(data, "POST", path,
             {"apiVersion": api.COCOON.removeprefix("/apis/"), "kind": kind, "metadata": metadata, "spec": spec})
    wait(f"{kind} {metadata['name']}", obstacle, 1800)  # an emulated guest needs minutes to load a kernel's libraries


def _take(data: Data, pool: str, warm_up: str, spec: api.Object, inputs: str) -> str:
    """Returns the snapshot's name."""
    name = f"{pool}-boot-{secrets.token_hex(3)}"
    metadata = {"name": name, "labels": {INPUTS_LABEL: inputs}}
    say("Booting a guest, from whose snapshot the pool refills")
    _create(data, api.SETS, "CocoonSet", metadata, spec)
    api.kubectl(data, "exec", f"{name}-0", "--", "sh", "-c", warm_up)
    _create(data, SNAPSHOTS, "CocoonSnapshot", metadata, {"source": {"kind": "CocoonSet", "name": name}})
    return name


def record(data: Data, pool: str, warm_up: str, spec: api.Object, is_needed: bool) -> str | None:
    """The value of ANNOTATION for that template; None without a current snapshot. Takes one only if it is needed."""
    inputs = _inputs(data, spec)
    name = next((found["metadata"]["name"] for found in _owned(data, pool, SNAPSHOTS)
                 if found["metadata"]["labels"][INPUTS_LABEL] == inputs
                 and api.condition(found).get("status") == "True"), "")
    _delete_owned(data, pool, api.SETS)  # of an interrupted make up
    if not name and is_needed:
        try:
            name = _take(data, pool, warm_up, spec, inputs)
        except Failure as failure:
            say(f"warning: the pool boots each guest, until a make up can take that snapshot: {failure}")
        _delete_owned(data, pool, api.SETS)
    return json.dumps({"name": name, "spec": spec}) if name else None


def remove_others(data: Data, pool: str, current: str | None) -> None:
    """`current` is the result of record(), and is on the pool by now."""
    _delete_owned(data, pool, SNAPSHOTS, json.loads(current)["name"] if current else "")
