"""From E2B's options to the spec of a claim or set. An option can narrow what a template allows, never widen it. Pure."""
import dataclasses
import datetime
import re

from ... import _specs
from ..._api import Object
from .errors import Refusal, not_supported
from .options import Create, NetworkUpdate

ALL_TRAFFIC = "0.0.0.0/0"
WEB_PORTS = (80, 443)  # those to which E2B applies a list of names
_DOMAIN = re.compile(r"(\*\.)?([-a-z0-9_]{1,63}\.){0,30}[a-z][-a-z0-9]{0,62}")


@dataclasses.dataclass(frozen=True)
class Manifest:
    """A claim on a pool, or a set that is a copy of another sandbox."""
    kind: str
    spec: Object
    snapshot_uid: str = ""  # if given, the snapshot must be that object until the guest runs
    widest: Object | None = None  # spec.egress of its template, which no update may exceed; None allows every name


@dataclasses.dataclass(frozen=True)
class Template:
    """The spec of a set that starts from a build."""
    spec: Object
    snapshot_uid: str


def time_after(seconds: float, precision: str = "milliseconds") -> str:
    moment = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=seconds)
    return moment.isoformat(timespec=precision).replace("+00:00", "Z")


def expiry(seconds: int, pauses: bool) -> Object:
    return {"lifecycle": {"shutdownTime": time_after(seconds), "durationSeconds": seconds,
                          "shutdownPolicy": "Suspend" if pauses else "Delete"}}


def allowed_names(options: Create | NetworkUpdate) -> list[str] | None:
    """None if the options do not restrict egress."""
    network = options.network
    if options.allow_internet_access and ALL_TRAFFIC not in network.deny_out:
        if network.allow_out or network.deny_out:
            raise not_supported(f"allowOut or denyOut without {ALL_TRAFFIC} in denyOut",
                                "deny all traffic and allow domain names, or use a NetworkPolicy", 400)
        return None
    if set(network.deny_out) - {ALL_TRAFFIC}:
        raise not_supported(f"an entry other than {ALL_TRAFFIC} in denyOut", "use a NetworkPolicy", 400)
    names = sorted({name.lower() for name in network.allow_out})
    for name in names:
        if not _DOMAIN.fullmatch(name):
            raise not_supported(f"{name!r:.100} in allowOut", "list domain names, or use a NetworkPolicy", 400)
    return names


def _narrowed(egress: Object | None, name: str) -> Object:
    ports = set(WEB_PORTS)
    if egress is not None:
        ports &= {port for domain in egress.get("domains", []) if _specs.covers(domain["name"].lower(), name)
                  for port in domain.get("ports", [443])}
    if not ports:
        raise Refusal(400, f"allowOut has {name}, which spec.egress of the pool or snapshot does not allow")
    return {"name": name, "ports": sorted(ports)}


def _narrowed_list(egress: Object | None, names: list[str]) -> list[Object]:
    """A name that stays allowed keeps its credential, also under a wildcard. No other name gets one."""
    domains = {name: _narrowed(egress, name) for name in names}
    for domain in (egress or {}).get("domains", []):
        name = domain["name"].lower()
        if "credential" in domain and any(_specs.covers(wanted, name) for wanted in names):
            domains[name] = {**_narrowed(egress, name), "credential": domain["credential"]}
    return list(domains.values())


def updated_egress(widest: Object | None, names: list[str] | None) -> Object | None:
    """The spec.egress of a sandbox that asks for these names, or with None for all that `widest` allows."""
    return widest if names is None else {"domains": _narrowed_list(widest, names)}


def set_from(template: Object, names: list[str] | None = None, variables: dict[str, str] | None = None) -> Manifest:
    """`template` is the spec of a build's sandbox, or from snapshots.request_for()."""
    spec, holder = {**template, "denyIngress": True}, "agent" if "agent" in template else "copyOf"
    if names is not None:
        spec["egress"] = _specs.without_empty({"domains": _narrowed_list(spec.get("egress"), names)})
    if variables:
        kept = [item for item in spec[holder].get("env", []) if item["name"] not in variables]
        spec[holder] = {**spec[holder], "env": kept + _specs.variables(variables, (), ())["env"]}
    return Manifest("CocoonSet", spec, widest=template.get("egress"))


def from_pool(pool: Object, names: list[str] | None, variables: dict[str, str]) -> Manifest:
    spec = {"poolRef": {"name": pool["metadata"]["name"]}, "denyIngress": True, **_specs.variables(variables, (), ())}
    allowed = pool["spec"]["template"]["spec"].get("egress")
    if names is not None:
        spec["egress"] = {"domains": [_narrowed(allowed, name) for name in names]}
    return Manifest("CocoonClaim", spec, widest=allowed)
