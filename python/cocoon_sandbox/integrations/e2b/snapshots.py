"""E2B's snapshots and templates, which are CocoonSnapshots and CocoonPools. Everything here blocks."""
import contextlib
import hashlib
import json
import re
from collections.abc import Iterator

from ... import _specs, _values
from ..._api import Api, Object
from ..._errors import ApiError, ConditionError
from ..._objects import random_name
from . import limits, records, specs
from .errors import Refusal, not_supported
from .records import Entry
from .tokens import Sealer

NAME, PUBLIC_MARK = "e2b.cocoonstack.io/name", "e2b.cocoonstack.io/public-mark"
DEFAULT_TAG = ":default"  # no pool has a tag, so the id of a snapshot never means a pool
UNKNOWN_DURATION_SECONDS = 86400  # CC_UNKNOWN_DURATION_S
_OBJECT_NAME = re.compile("[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")


def object_name(name: str) -> str:
    """E2B allows more characters than Kubernetes does."""
    name = name.removesuffix(DEFAULT_TAG)
    return name if _OBJECT_NAME.fullmatch(name) else "e2b-" + hashlib.sha256(name.encode()).hexdigest()[:32]


def describe(snapshot: Object) -> Object:
    metadata = snapshot["metadata"]
    given = metadata.get("annotations", {}).get(NAME, "")
    is_named = object_name(given) == metadata["name"]
    name = given if is_named else metadata["name"]
    tagged = name if ":" in name else name + DEFAULT_TAG
    return {"snapshotID": tagged, "names": [tagged] if is_named else []}


def _public_facts(api: Api, name: str, set_name: str) -> tuple[str, ...]:
    return "snapshot of a public sandbox", api.namespace, name, set_name


def had_public_source(api: Api, snapshot: Object, sealer: Sealer) -> bool:
    metadata = snapshot["metadata"]
    return sealer.is_marked(metadata.get("annotations", {}).get(PUBLIC_MARK, ""),
                            *_public_facts(api, metadata["name"], snapshot["spec"]["source"]["name"]))


def take(entry: Entry, given_name: str, sealer: Sealer) -> Object:
    objects, name = entry.objects(), object_name(given_name) if given_name else random_name("e2b")
    annotations = {NAME: given_name} if given_name else {}
    if entry.is_public(sealer):
        annotations[PUBLIC_MARK] = sealer.mark(*_public_facts(entry.api, name, entry.name))
    deadline = objects.deadline(f"take snapshot {name}", limits.START_SECONDS)
    try:
        return objects.snapshot(name, not given_name, None, deadline, annotations, {records.ID_LABEL: entry.id})
    except ConditionError:
        # A failed snapshot holds nothing, and an SDK could not list it.
        found = records.get(entry.api, f"cocoonsnapshots/{name}") or {}
        is_ours = found.get("spec", {}).get("source", {}).get("name") == entry.name
        if is_ours and found.get("status", {}).get("phase") != "Ready":
            objects.discard(f"cocoonsnapshots/{name}")
        raise
    except ApiError as error:
        if error.status == 409:
            raise not_supported("replacing a snapshot", f"delete {given_name} first", 409) from None
        raise


def request_for(snapshot: Object) -> Object:
    """The spec of a copy, which the operator completes. It repeats the two fields that the server narrows or reports."""
    inherited = snapshot["status"].get("forkTemplate", {}).get("spec", {})
    return {**_specs.copy_of(snapshot["metadata"]["name"]), **{name: inherited[name] for name in ("egress", "fork") if name in inherited}}


@contextlib.contextmanager
def fork_template(entry: Entry) -> Iterator[Object]:
    """Its snapshot lasts for the block, and expires if the server dies."""
    objects, name = entry.objects(), random_name("fork")
    try:
        yield request_for(objects.prepare_fork(name, 2 * limits.START_SECONDS, objects.deadline("fork", limits.START_SECONDS)))
    finally:
        objects.discard(f"cocoonsnapshots/{name}")


def find_pool(api: Api, name: str) -> Object | None:
    return records.get(api, f"cocoonpools/{name}") if _OBJECT_NAME.fullmatch(name) else None


def find_snapshot(api: Api, name: str) -> Object:
    if not (found := records.get(api, f"cocoonsnapshots/{object_name(name)}")):
        raise Refusal(404, f"template {name!r} was not found: namespace {api.namespace} has no CocoonPool, build or "
                           "CocoonSnapshot of that name")
    return found


def is_taken_by_sdk(api: Api, name: str) -> bool:
    found = records.get(api, f"cocoonsnapshots/{object_name(name)}") or {}
    return records.ID_LABEL in found.get("metadata", {}).get("labels", {})


def _names_secret(template: Object) -> bool:
    spec, record = template["spec"], template.get("metadata", {}).get("annotations", {}).get(_specs.CLAIM_RECORD, "{}")
    # Whoever may create sets can write a record, so its items may have any shape.
    fields: set[str] = set()
    for text in (record, json.dumps([spec.get("agent", {}).get(name) for name in ("env", "envFrom")])):
        json.loads(text, object_hook=fields.update)
    return bool(fields & {"secretRef", "secretKeyRef"}) or _specs.names_credentials(spec)


def template_of(snapshot: Object) -> Object:
    """Only status.forkTemplate has the restrictions of the snapshot's source."""
    status = snapshot.get("status", {})
    if status.get("phase") != "Ready" or "forkTemplate" not in status:
        raise Refusal(409, f"CocoonSnapshot {snapshot['metadata']['name']} is not ready, or has no "
                           "status.forkTemplate; wait for it, or take a new one")
    # A copy would get the present value of a Secret that only another user may read.
    if records.ID_LABEL not in snapshot["metadata"].get("labels", {}) and _names_secret(status["forkTemplate"]):
        raise Refusal(403, f"CocoonSnapshot {snapshot['metadata']['name']} names a Secret for a variable or credential, "
                           "and no SDK has taken it; name the snapshot and the Secret in the template of a CocoonPool")
    return request_for(snapshot)


def _duration_of(api: Api, fork: Object) -> int | None:
    """The maxClaimDuration of the source's pool. 0.5.0 recorded only its end, but a pool's sets are named after it."""
    if "durationSeconds" in fork or "deadline" not in fork:
        return fork.get("durationSeconds")
    name = fork["family"].rpartition("-")[0]
    pool = find_pool(api, name) or {}
    return _values.whole_seconds(pool.get("spec", {}).get("maxClaimDuration", UNKNOWN_DURATION_SECONDS))


def with_new_deadline(api: Api, spec: Object) -> Object:
    """For a copy of a named snapshot. It never ends before a deadline that the spec has."""
    fork = spec.get("fork", {})
    if not (seconds := _duration_of(api, fork)):
        return spec
    deadline = max(specs.time_after(min(seconds, _values.YEAR_SECONDS) + 1, "seconds"), fork.get("deadline", ""))
    return {**spec, "fork": {**fork, "deadline": deadline, "durationSeconds": seconds}}


def delete(api: Api, name: str) -> None:
    """Only those that this server has taken: others may be all that is left of a guest."""
    metadata = (records.get(api, f"cocoonsnapshots/{object_name(name)}") or find_pool(api, name)
                or find_snapshot(api, name))["metadata"]
    if records.ID_LABEL not in metadata.get("labels", {}):
        raise not_supported("deleting a pool, or a snapshot that no SDK has taken,", "use `kubectl delete`")
    api.call("DELETE", f"cocoonsnapshots/{metadata['name']}", {"preconditions": {"uid": metadata["uid"]}})
