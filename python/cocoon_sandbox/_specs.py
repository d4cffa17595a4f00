"""The specs and annotations of the claims and sets that the client creates."""
import contextlib
import datetime
import getpass
import importlib.resources
import json
import math
import re
import socket
from collections.abc import Mapping, Sequence, Set

from . import _limits, _values
from ._api import GROUP, Object
from ._errors import validating_fields
from ._values import Duration, Moment, Variables

CREATED_BY, CREATED_BY_MAX = "client.cocoonstack.io/created-by", 128
SOURCE, SOURCE_MAX = "client.cocoonstack.io/source", len("snapshot/") + _limits.NAME_CHARS_MAX
FOR_FORK = "client.cocoonstack.io/for-fork"  # CC_KEY_FOR_FORK
CLAIM_RECORD = f"{GROUP}/claim-record"  # CC_KEY_CLAIM_RECORD
COPY_WARNING = "sandbox.cocoonstack.io/copy-warning"  # CC_KEY_COPY_WARNING
# The spec of a set that boots an image, before any option. The plugin embeds the same file.
_DEFAULTS = importlib.resources.files(__name__).joinpath("sandbox.json").read_bytes()
Names = str | Sequence[str] | None
_DOMAIN = re.compile(r"(?P<name>(\*\.)?([-a-z0-9]{1,63}\.){0,126}[a-z][-a-z0-9]{0,62})\.?(:(?P<port>[0-9]{1,5}))?")


def maker() -> str:
    try:
        user = getpass.getuser()
    except (KeyError, OSError, ImportError):  # the process's uid has no account, as in many containers
        user = "unknown"
    return "".join(filter(str.isprintable, f"{user[:CREATED_BY_MAX // 2]}@{socket.gethostname()}"))[:CREATED_BY_MAX]


@validating_fields()
def image(value: object) -> str:
    if not isinstance(value, str) or len(value.split()) != 1:
        raise ValueError(f'image must be the name of a container image such as "python:3.12", not {value!r}')
    return value.strip()


@validating_fields()
def labels(value: Variables | None) -> dict[str, str]:
    _limits.check_labels(found := _values.strings("pod_labels", value))
    return found


@validating_fields()
def variables(env: Variables | None, secrets: Names, config_maps: Names) -> Object:
    _limits.check_variables(values := _values.strings("env", env))
    sources = [*({"configMapRef": {"name": name}} for name in _values.object_names("configmap", config_maps)),
               *({"secretRef": {"name": name}} for name in _values.object_names("secret", secrets))]
    _limits.check("secrets, together with config_maps,", sources, _limits.SOURCES_MAX, "names")
    return without_empty({"env": [{"name": name, "value": value} for name, value in values.items()], "envFrom": sources})


def credentials(value: Mapping[str, str] | None, most: int = _limits.DOMAINS_MAX) -> dict[str, str]:
    """Names of Secrets by domain. Errors quote nothing, because a caller may pass the key itself by mistake."""
    form = ('credentials must map exact domain names to names of Secrets, as in {"api.example.com": "my-key"}; '
            "`kubectl cocoon credential` creates such a Secret")
    if value and not isinstance(value, Mapping):
        raise TypeError(form)
    _limits.check("credentials", value or {}, most, "domains")
    found = {}
    for domain, secret in (value or {}).items():
        with contextlib.suppress(TypeError, ValueError):
            if re.fullmatch(r"[-a-zA-Z0-9.]+", domain):
                found[domain.lower().removesuffix(".")] = _values.object_name("secret", secret, "secret")
    if len(found) != len(value or {}):
        raise ValueError(form)
    return found


def egress(domains: Names) -> Object:
    """The field of a spec for the argument `domains`; none for None."""
    if domains is None:
        return {}
    form = 'domains must be a list of names such as ["api.example.com", "*.example.com", "db.example.com:5432"]'
    if not isinstance(domains, (Sequence, Set)):
        raise TypeError(form)
    ports: dict[str, set[int | None]] = {}
    for given in [domains] if isinstance(domains, str) else domains:
        if not (found := isinstance(given, str) and _DOMAIN.fullmatch(given.strip().lower())):
            raise ValueError(f"{form}, without a scheme, path or address; not {given!r:.100}")
        ports.setdefault(found["name"], set()).add(
            _values.integer("a port in domains", found["port"], 1, 65535) if found["port"] else None)
    _limits.check("domains", ports, _limits.DOMAINS_MAX, "names", 'use a wildcard such as "*.example.com"')
    for name, numbers in ports.items():
        _limits.check("a name in domains", name, _limits.NAME_CHARS_MAX, "characters")
        _limits.check(f"{name} in domains", {port or 443 for port in numbers}, _limits.PORTS_MAX, "ports")
    return {"egress": {"domains": [
        {"name": name} if numbers == {None} else {"name": name, "ports": sorted({port or 443 for port in numbers})}
        for name, numbers in ports.items()]}}


def restricts(spec: Object) -> bool:
    """For the spec of a claim or set."""
    return spec.get("egress") is not None or bool(spec.get("denyIngress"))


def with_credentials(spec: Object, secrets: dict[str, str]) -> Object:
    """A set's spec with these credentials. Domains that it does not list are added."""
    if not secrets:
        return spec
    given = spec.get("egress") or {}
    listed = list(given.get("domains") or [])
    if not all(isinstance(entry, Mapping) and "name" in entry for entry in listed):
        raise TypeError('egress.domains of spec must be a list such as [{"name": "example.com"}]')
    listed += [{"name": name} for name in secrets if all(entry["name"] != name for entry in listed)]
    return {**spec, "egress": {**given, "domains": [
        {**entry, "credential": {"secretName": secrets[entry["name"]]}} if entry["name"] in secrets else entry
        for entry in listed]}}


def covers(pattern: str, name: str) -> bool:
    """Whether an entry of a domain list allows that name, which may be a wildcard too."""
    return pattern == name or (pattern.startswith("*.") and name.endswith(pattern[1:]))


def allows_https(listed: Object, name: str) -> bool:
    """Whether a spec.egress allows that name on port 443."""
    return any(covers(entry["name"], name) and 443 in entry.get("ports", [443]) for entry in listed.get("domains", []))


def secrets_of(listed: Object | None) -> dict[str, str]:
    """The Secrets that a spec.egress names, by domain."""
    return {entry["name"]: entry["credential"]["secretName"]
            for entry in (listed or {}).get("domains", []) if "credential" in entry}


def keeping_credentials(wanted: Object, present: Object | None) -> Object:
    """The spec.egress `wanted`, in which a name that stays allowed on port 443 has its credential from `present`."""
    kept = {name: secret for name, secret in secrets_of(present).items() if allows_https(wanted, name)}
    domains = [{**entry, "ports": sorted({443, *entry.get("ports", [])})} if entry["name"] in kept else entry
               for entry in wanted["domains"]]
    return dict(with_credentials({"egress": {"domains": domains}}, kept)["egress"])


def names_credentials(spec: Object) -> bool:
    """For the spec of a claim or set."""
    domains = (spec.get("egress") or {}).get("domains") or []
    return bool(spec.get("credentials")) or any(entry.get("credential") for entry in domains)


def _is_from_secret(item: Object) -> bool:
    """For an entry of env or envFrom."""
    return "secretRef" in item or "secretKeyRef" in (item.get("valueFrom") or {})


def has_secret_variables(spec: Object) -> bool:
    """For a set's spec. Credentials do not count, because the host keeps their keys to itself."""
    return any(_is_from_secret(item) for name in ("env", "envFrom") for item in spec["agent"].get(name) or ())


def without_secrets(spec: Object) -> Object:
    """What the sandboxes of a build get of its spec: the domain list without credentials, and no variable from a Secret."""
    lists = {name: [item for item in spec["agent"].get(name) or () if not _is_from_secret(item)] for name in ("env", "envFrom")}
    result = {**spec, "agent": {name: value for name, value in spec["agent"].items() if name not in lists} | without_empty(lists)}
    if domains := (spec.get("egress") or {}).get("domains"):
        result["egress"] = {**spec["egress"], "domains": [
            {name: value for name, value in entry.items() if name != "credential"} for entry in domains]}
    return result


def without_empty(fields: Object) -> Object:
    return {key: value for key, value in fields.items() if value}


def lifecycle(kind: str, shutdown_time: Moment | None) -> Object:
    """For a manifest or a merge patch."""
    if shutdown_time is None:
        return {}
    text = _values.moment("shutdown_time", shutdown_time).isoformat(timespec="seconds")
    return {"lifecycle": {"shutdownTime": text, "durationSeconds": _values.whole_seconds(shutdown_time),
                          **({"shutdownPolicy": "Delete"} if kind == "CocoonSet" else {})}}


def copy_of(snapshot: str, added: Object | None = None, secrets: Mapping[str, str] | None = None, accepts: bool = False) -> Object:
    """The spec of a set that the operator completes. `added` is from variables(), and `secrets` from credentials()."""
    return without_empty({"copyOf": without_empty({"snapshotName": snapshot, **(added or {}), "credentials": secrets}),
                          "acceptMissingPolicies": bool(accepts)})


def time_of(text: str | None) -> datetime.datetime | None:
    """To the second. None unless it is an RFC 3339 time."""
    if not text:
        return None
    try:
        return datetime.datetime.fromisoformat(text[:19] + ("+00:00" if text[-1] in "Zz" else text[-6:]))
    except ValueError:
        return None


def _in_force(found: Object, text: str | None) -> datetime.datetime | None:
    """As cc_time_limit_in_force()."""
    written, entries = time_of(text), found.get("status", {}).get("postponed", [])
    later = [time_of(entry["to"]) for entry in entries if written and time_of(entry["from"]) == written]
    return max(filter(None, [written, *later]), default=None)


def shutdown_time_of(found: Object) -> datetime.datetime | None:
    return _in_force(found, found["spec"].get("lifecycle", {}).get("shutdownTime"))


def end_of(found: Object) -> datetime.datetime | None:
    """When the cluster deletes a claim or set."""
    ends = [shutdown_time_of(found), time_of(found.get("status", {}).get("deadline")),
            _in_force(found, found["spec"].get("fork", {}).get("deadline"))]
    return min(filter(None, ends), default=None)


@validating_fields()
def resources(cpu: object, memory: object) -> Object:
    limits = without_empty({"cpu": cpu is not None and _values.cpus("cpu", cpu),
                            "memory": memory is not None and _values.memory("memory", memory)})
    return without_empty({"limits": limits})


@validating_fields()
def disk(storage: object) -> Object:
    """The field of an agent for the argument `storage`; none for None."""
    return {} if storage is None else {"storage": _values.memory("storage", storage)}


@validating_fields()
def mounts(images: Mapping[str, str] | None) -> Object:
    """The field of an agent for the argument `mounts`; none if that is empty. The API server checks the rest."""
    form = 'mounts must map absolute paths in the guest to container images, as in {"/data": "weights:v1"}'
    if images is not None and not isinstance(images, Mapping):
        raise TypeError(form)
    _limits.check("mounts", images or {}, _limits.MOUNTS_MAX, "paths")
    listed = []
    for path, reference in (images or {}).items():
        if not (text := _values.word("a path in mounts", path)).startswith("/"):
            raise ValueError(f"{form}; not {path!r:.100}")
        listed.append({"image": image(reference), "mountPath": text.rstrip("/") or "/"})
    return without_empty({"mounts": listed})


def has_mounts(spec: Object) -> bool:
    return bool(spec.get("agent", {}).get("mounts"))


@validating_fields()
def idle(after: Duration | None) -> Object:
    """The field of a set's spec for the argument `idle`; none for None."""
    if after is None:
        return {}
    if not _limits.IDLE_SECONDS_MIN <= (seconds := _values.duration("idle", after)) <= _limits.IDLE_SECONDS_MAX:
        raise ValueError(f'idle must be from 10 seconds to 30 days, such as "10m", not {after!r:.100}')
    minutes, seconds = divmod(math.ceil(seconds), 60)
    parts = zip((*divmod(minutes, 60), seconds), "hms", strict=True)
    return {"idle": {"suspendAfter": "".join(f"{count}{unit}" for count, unit in parts if count)}}


def _merged(base: Object, more: Mapping[str, object]) -> Object:
    return {**base, **{key: _merged(base.get(key, {}), value) if isinstance(value, Mapping) else value
                       for key, value in more.items()}}


def booting(name: str, cpu: object, memory: object, settings: Object, pod_labels: dict[str, str],
            more: Mapping[str, object] | None, secrets: Mapping[str, str] | None, domains: Names,
            ending: Object | None = None) -> Object:
    """The spec of a set that boots the image `name`. `settings` has further fields of its agent, and `ending` is from
    lifecycle() and idle(). The others are arguments of create()."""
    defaults = json.loads(_DEFAULTS)
    denies_ingress = defaults.pop("denyIngress")
    agent = {**defaults["agent"], **without_empty({"image": name, "resources": resources(cpu, memory)})}
    own = without_empty({**defaults, "agent": _merged(agent, settings),
                         "podMetadata": pod_labels and {"labels": pod_labels}, **(ending or {}), **egress(domains)})
    whole = with_credentials(with_fields(own, more), credentials(secrets))
    if not whole.get("service"):
        whole = {"denyIngress": denies_ingress, **whole}
    elif "denyIngress" not in whole:
        whole = {**whole, "service": {"exclusive": denies_ingress, **whole["service"]}}
    if domains is not None and "egress" in (more or {}):
        raise ValueError("domains and the egress of spec say the same; pass only one of them")
    return whole


@validating_fields()
def with_fields(own: Object, more: Mapping[str, object] | None) -> Object:
    """`more` is the argument `spec`. The sizes of its agent are read like the argument `memory`."""
    if more and (not isinstance(more, Mapping) or not isinstance(more.get("agent", {}), Mapping)):
        raise TypeError('spec must be a mapping such as {"agent": {"storage": "20Gi"}}')
    spec = _merged(own, more or {})
    agent = spec["agent"]
    stated = agent.get("resources") or {}
    if not isinstance(stated, Mapping):
        raise TypeError('agent.resources of spec must be a mapping such as {"limits": {"memory": "2Gi"}}')
    for fields, key in ((agent, "storage"), (stated.get("limits"), "memory"), (stated.get("requests"), "memory")):
        if isinstance(fields, dict) and fields.get(key):
            fields[key] = _values.memory(key, fields[key])
    return spec
