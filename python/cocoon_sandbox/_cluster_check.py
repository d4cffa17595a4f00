"""The one check that the cluster is new enough. An old API server drops the fields that it does not know, and an old
operator ignores them, so the sandbox would silently lack a restriction. No object that a tenant can read has the
operator's version, so this relies on what every supported operator reports."""
from ._api import Object, condition
from ._errors import Unsupported
from ._specs import has_mounts, names_credentials, restricts

OLDEST = "0.8.0"  # CC_OLDEST_AGENT


def too_old(what: str) -> Unsupported:
    return Unsupported(f"{what}: the cluster ignores a part of this request; it needs the operator and CRDs of {OLDEST} or later")


def cannot_copy(what: str) -> Unsupported:
    return Unsupported(f"{what}: the cluster would not give the copy its source's restrictions; it needs an operator and CRDs after 0.8.0")


def check(what: str, sent: Object, found: Object) -> None:
    """Raises Unsupported. `found` is any version of the set or claim that was created with the spec `sent`."""
    stored, status = found["spec"], found.get("status", {})
    is_ignored = any(has(sent) and not has(stored) for has in (has_mounts, names_credentials, restricts))
    if condition(found).get("status") == "True":
        is_ignored |= "poolRef" in sent and restricts(sent) and "restricted" not in status
        is_ignored |= names_credentials(sent) and not (status.get("credentialsReplaced") or condition(found, "CredentialsReady"))
    # A set that lacks its agent has a status.fromSnapshot before its first phase.
    if "copyOf" in sent and "agent" not in stored and "phase" in status and "fromSnapshot" not in status:
        raise cannot_copy(what)
    if is_ignored:
        raise too_old(what)
