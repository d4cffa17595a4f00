"""The specs of the claims and sets that the client creates. Pure."""
import datetime
from collections.abc import Mapping, Sequence

from ._api import Object


def variables(env: Mapping[str, str] | None, secrets: Sequence[str], config_maps: Sequence[str]) -> Object:
    if isinstance(secrets, str) or isinstance(config_maps, str):
        raise TypeError("secrets and config_maps must be lists of names")
    return without_empty({
        "env": [{"name": name, "value": value} for name, value in (env or {}).items()],
        "envFrom": [{"configMapRef": {"name": name}} for name in config_maps] + [{"secretRef": {"name": name}} for name in secrets]})


def without_empty(fields: Object) -> Object:
    return {key: value for key, value in fields.items() if value}


def lifecycle(kind: str, shutdown_time: datetime.datetime | None) -> Object:
    if shutdown_time is None:
        return {}
    if shutdown_time.utcoffset() is None:
        raise ValueError("shutdown_time must have a time zone")
    policy = {"shutdownPolicy": "Delete"} if kind == "CocoonSet" else {}
    return {"lifecycle": {"shutdownTime": shutdown_time.isoformat(timespec="seconds"), **policy}}


def end_of(found: Object) -> datetime.datetime | None:
    """When the cluster deletes a claim or set, to the second."""
    texts = [found["spec"].get("lifecycle", {}).get("shutdownTime"), found.get("status", {}).get("deadline"),
             found["spec"].get("fork", {}).get("deadline")]
    return min((datetime.datetime.fromisoformat(text[:19] + ("+00:00" if text[-1] in "Zz" else text[-6:])) for text in texts if text),
               default=None)


def merged(base: Object, more: Mapping[str, object]) -> Object:
    return {**base, **{key: merged(base.get(key, {}), value) if isinstance(value, Mapping) else value for key, value in more.items()}}
