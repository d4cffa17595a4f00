"""The manifest of a sandbox that starts from a snapshot. It has all restrictions of the snapshot's source, and only
the argument `domains` can lift one. Pure."""
import dataclasses
import json

from . import _limits, _specs
from ._api import GROUP, Object
from ._errors import ConditionError, FieldValueError
from ._snapshots import BUILD_DIGEST, BUILD_STEP

CLAIM_RECORD = f"{GROUP}/claim-record"  # CC_KEY_CLAIM_RECORD


@dataclasses.dataclass(frozen=True)
class Additions:
    """The arguments of create(), as the functions of the same names in _specs return them."""
    variables: Object
    labels: dict[str, str]
    credentials: dict[str, str]
    egress: Object
    idle: Object


def _with_variables(holder: Object, added: Object) -> Object:
    """`holder` and `added` may have the lists env and envFrom."""
    names = {item["name"] for item in added.get("env", [])}
    env = [item for item in holder.get("env", []) if item["name"] not in names] + added.get("env", [])
    sources = [item for item in holder.get("envFrom", []) if item not in added.get("envFrom", [])] + added.get("envFrom", [])
    _limits.check("env, together with the snapshot's,", env, _limits.VARIABLES_MAX, "variables")
    _limits.check("secrets and config_maps, together with the snapshot's,", sources, _limits.SOURCES_MAX, "names")
    return {**holder, **_specs.without_empty({"env": env, "envFrom": sources})}


def _with_labels(spec: Object, claimed: dict[str, str], added: dict[str, str]) -> Object:
    """`claimed` has the labels of the source's claim, which override the spec's."""
    metadata = spec.get("podMetadata", {})
    present = {**metadata.get("labels", {}), **claimed}
    for key, value in added.items():
        if present.get(key, value) != value:
            raise FieldValueError(f"pod_labels: the sandbox keeps the snapshot's label {key}={present[key]}, because a "
                                  "NetworkPolicy may select it; use another key, or leave it out of the build or source", 422)
    return {**spec, "podMetadata": {**metadata, "labels": {**metadata.get("labels", {}), **added}}} if added else spec


def _with_credentials(spec: Object, added: dict[str, str]) -> Object:
    for name in added:
        if "egress" in spec and not _specs.allows_https(spec["egress"], name):
            raise FieldValueError(f"credentials: the sandbox's domain list does not allow {name} on port 443; pass "
                                  "`domains` with that name and all others that the sandbox needs", 422)
    return _specs.with_credentials(spec, added)


def manifest_of(snapshot: Object, added: Additions) -> tuple[Object, Object]:
    """Returns the spec and the annotations of the set."""
    status, name = snapshot.get("status", {}), snapshot["metadata"]["name"]
    if status.get("phase") != "Ready" or "forkTemplate" not in status:
        raise ConditionError(f"CocoonSnapshot {name} is not ready, or has no status.forkTemplate; wait for it, or take "
                             "a new one", "SourceNotReady")
    spec, annotations = status["forkTemplate"]["spec"], dict(status["forkTemplate"]["metadata"].get("annotations", {}))
    # The specs of kept steps, and of builds up to 0.8.0, name the build's own Secrets.
    if snapshot["metadata"].get("labels", {}).keys() & {BUILD_DIGEST, BUILD_STEP}:
        spec = _specs.without_secrets(spec)
    record = json.loads(annotations.get(CLAIM_RECORD, "{}"))
    # The variables of the source's claim override the spec's, so the new ones go there too.
    if record and added.variables:
        annotations[CLAIM_RECORD] = json.dumps(_with_variables(record, added.variables), separators=(",", ":"))
        _limits.check("env, together with that of the source's claim,", annotations[CLAIM_RECORD],
                      _limits.CLAIM_RECORD_BYTES_MAX, "bytes", "use a ConfigMap or Secret")
    spec = {**spec, "agent": _with_variables(spec["agent"], added.variables), **added.egress}
    if added.idle:
        spec["idle"] = {**spec.get("idle", {}), **added.idle["idle"]}
    annotations[_specs.SOURCE] = f"snapshot/{name}"
    return _with_credentials(_with_labels(spec, record.get("labels", {}), added.labels), added.credentials), annotations
