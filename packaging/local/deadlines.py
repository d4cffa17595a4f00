"""The time between `make down` and `make up` does not count towards maxClaimDuration. The operator must be stopped."""
import calendar
import time

from . import api
from .commands import say
from .data import Data

TIME = "%Y-%m-%dT%H:%M:%SZ"


def pause(data: Data) -> None:
    for claim in api.items(data, f"{api.COCOON}/cocoonclaims"):
        if deadline := claim.get("status", {}).get("deadline"):
            data.state.claim_seconds.setdefault(claim["metadata"]["uid"], calendar.timegm(time.strptime(deadline, TIME)) - int(time.time()))
    data.save()


def resume(data: Data) -> None:
    if not data.state.claim_seconds:
        return
    for claim in api.items(data, f"{api.COCOON}/cocoonclaims"):
        metadata = claim["metadata"]
        if (seconds := data.state.claim_seconds.get(metadata["uid"])) is not None:
            api.call(data, "PATCH", f"{api.COCOON}/namespaces/{metadata['namespace']}/cocoonclaims/{metadata['name']}/status",
                     {"status": {"deadline": time.strftime(TIME, time.gmtime(time.time() + seconds))}})
    data.state.claim_seconds = {}
    data.save()


def warn_of_shutdown_times(data: Data) -> None:
    """A time that the user wrote is not moved, and a fork's deadline cannot be."""
    for kind, default_policy in (("cocoonclaim", "Delete"), ("cocoonset", "Suspend")):
        for found in api.items(data, f"{api.COCOON}/{kind}s"):
            lifecycle = found["spec"].get("lifecycle", {})
            if deadline := found["spec"].get("fork", {}).get("deadline"):
                say(f"warning: {kind} {api.name_of(found)} is a fork with a time limit: a make up after {deadline} "
                    "deletes its guest. To keep its state, run make up before then and take a snapshot")
            if "shutdownTime" in lifecycle and lifecycle.get("shutdownPolicy", default_policy) == "Delete":
                say(f"warning: {kind} {api.name_of(found)} has a shutdownTime: a make up after {lifecycle['shutdownTime']} deletes its guest")
