"""A time limit that was given as a duration stands still while the installation is down. The operator must be stopped.

What is left of each limit is stored first, so that an interrupted `make up` moves none twice."""
import datetime
import re
import time
from collections.abc import Iterator

from . import api
from .commands import say
from .data import Data

E2B_ID = "e2b.cocoonstack.io/id"  # the server of 0.5.0 did not record that its timeouts are durations
NODE_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
LATEST = 2 ** 33  # in 2242; the operator's times end soon after


def _seconds(text: str | None) -> int:
    """0 if the time is absent, malformed or out of range."""
    whole = re.sub(r"\.\d+", "", (text or "").upper())
    try:
        moment = datetime.datetime.strptime(whole, "%Y-%m-%dT%H:%M:%S%z")
        seconds = int(moment.timestamp()) if moment.tzinfo else 0  # %z also matches nothing
    except (ValueError, OverflowError):
        return 0
    return seconds if 0 < seconds < LATEST else 0


def _text(seconds: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))


def _objects(data: Data) -> Iterator[tuple[str, api.Object]]:
    for kind in ("cocoonclaim", "cocoonset"):
        for found in api.items(data, f"{api.COCOON}/{kind}s"):
            if "spec" in found:
                yield kind, found


def _movable_times(found: api.Object) -> set[int]:
    """Of the spec."""
    lifecycle = found["spec"].get("lifecycle", {})
    is_duration = lifecycle.get("durationSeconds") or E2B_ID in found["metadata"].get("labels", {})
    return {_seconds(found["spec"].get("fork", {}).get("deadline")),
            _seconds(lifecycle.get("shutdownTime")) if is_duration else 0} - {0}


def _ends(found: api.Object) -> dict[str, int]:
    """The times in force. The key is the UID for a claim's deadline, and UID/TIME for a time of the spec."""
    uid, status = found["metadata"]["uid"], found.get("status", {})
    ends = {uid: _seconds(status["deadline"])} if "deadline" in status else {}
    for written in _movable_times(found):
        later = [_seconds(entry["to"]) for entry in status.get("postponed", []) if _seconds(entry["from"]) == written]
        ends[f"{uid}/{_text(written)}"] = max([written, *later])
    return ends


def pause(data: Data) -> None:
    """The node agent's Lease dates the stop, also after a power loss. So call this before that agent starts again."""
    renewals = [_seconds(lease["spec"].get("renewTime")) for lease in api.items(data, NODE_LEASES)]
    stopped = max(renewals, default=0) or int(time.time())
    for _, found in _objects(data):
        for key, end in _ends(found).items():
            data.state.claim_seconds.setdefault(key, end - stopped)
    data.save()


def resume(data: Data) -> None:
    if not (left := data.state.claim_seconds):
        return
    for kind, found in _objects(data):
        metadata, ends = found["metadata"], _ends(found)
        moved = {key: max(end, int(time.time()) + left[key]) if left.get(key, 0) > 0 else end
                 for key, end in ends.items()}
        if moved == ends:
            continue
        status: api.Object = {"deadline": _text(moved.pop(metadata["uid"]))} if metadata["uid"] in moved else {}
        status["postponed"] = [{"from": key.partition("/")[2], "to": _text(end)} for key, end in moved.items()] or None
        api.call(data, "PATCH", f"{api.COCOON}/namespaces/{metadata['namespace']}/{kind}s/{metadata['name']}/status",
                 {"status": status})


def forget(data: Data) -> None:
    """Once the operator runs. Until then, another `make up` may have to move the limits again."""
    data.state.claim_seconds = {}
    data.save()


def warn_of_shutdown_times(data: Data) -> None:
    """A limit that was given as a time is not moved."""
    for kind, found in _objects(data):
        lifecycle = found["spec"].get("lifecycle", {})
        end, deletes = lifecycle.get("shutdownTime"), kind == "cocoonclaim" or lifecycle.get("shutdownPolicy") == "Delete"
        if end and deletes and _seconds(end) not in _movable_times(found):
            say(f"warning: {kind} {api.name_of(found)} has a shutdownTime: a make up after {end} deletes its guest")
