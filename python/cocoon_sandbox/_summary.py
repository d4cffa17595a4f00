"""What the cluster says about a sandbox, as in the columns of `kubectl get`. Pure."""
import dataclasses
import datetime

from . import _labels
from ._api import Object, condition
from ._errors import printable
from ._specs import CREATED_BY, CREATED_BY_MAX, SOURCE, SOURCE_MAX, end_of, time_of


@dataclasses.dataclass(frozen=True)
class Summary:
    """A sandbox's state, maker, size, last use and end, as in the columns of `kubectl get cocoonclaims,cocoonsets`.
    What the cluster does not report is None.

    `name` is the one for attach(). `state` is `Running`, `Suspended`, or else the set's phase or the claim's reason.
    `created_by` is user@host as its maker has reported it. Any user of the namespace can forge that, so do not base
    access on it. `memory` is a quantity such as "2Gi". `last_use` is the last exec, attach or port-forward, and lags
    by up to a minute. `end` is when its time limit is reached. `labels` are those by which sandboxes() selects it.
    `source` is the name of the sandbox that it is a fork of, or `snapshot/NAME`; it can be forged like `created_by`."""
    name: str
    state: str
    created_by: str | None
    cpus: int | None
    memory: str | None
    created: datetime.datetime | None
    last_use: datetime.datetime | None
    end: datetime.datetime | None
    labels: dict[str, str] = dataclasses.field(default_factory=dict, hash=False)
    source: str | None = None


def _state(found: Object) -> str:
    if found["kind"] == "CocoonSet":
        return str(found.get("status", {}).get("phase") or "Pending")
    ready = condition(found)
    return "Running" if ready.get("status") == "True" else str(ready.get("reason") or "Pending")


def size_of(agent: Object) -> tuple[int | None, str | None]:
    """As the node sizes a VM: for CPUs the limit comes first, and for memory the request."""
    limits, requests = (agent.get("resources", {}).get(kind, {}) for kind in ("limits", "requests"))
    cpus, memory = str(limits.get("cpu") or requests.get("cpu")), requests.get("memory") or limits.get("memory")
    return int(cpus) if cpus.isdecimal() else None, str(memory) if memory else None


def summary_of(found: Object) -> Summary:
    """Of a claim or set. Until the operator has written status.summary, the spec stands in for it."""
    metadata, reported = found["metadata"], found.get("status", {}).get("summary", {})
    maker = reported.get("createdBy") or metadata.get("annotations", {}).get(CREATED_BY)
    source = metadata.get("annotations", {}).get(SOURCE)
    cpus, memory = size_of(found["spec"].get("agent", {}))
    # After an edit of the spec, the status has the earlier end until the operator has seen the edit.
    is_current = condition(found).get("observedGeneration") == metadata.get("generation")
    return Summary(metadata["name"], _state(found), printable(maker[:CREATED_BY_MAX]) if maker else None,
                   reported.get("cpus") or cpus, reported.get("memory") or memory,
                   time_of(metadata.get("creationTimestamp")), time_of(reported.get("lastUse")),
                   (time_of(reported.get("end")) if is_current else None) or end_of(found),
                   _labels.of(found), printable(source[:SOURCE_MAX]) if source else None)
