"""The configuration of an exported image. The guest's file of variables mixes in those of Secrets, so it is never read:
every value comes from the image's record, from the set, or from a ConfigMap."""
import json
import logging
import re
from collections.abc import Callable

from ._api import Object
from ._errors import ApiError
from ._limits import ENVIRONMENT_BYTES_MAX
from ._specs import CLAIM_RECORD

RECORD_BYTES_MAX = 1 << 20  # CG_IMAGE_BYTES_MAX
_NAME = re.compile(r"[ -<>-~]+")  # a node skips other variables
_REFERENCE = re.compile(r"\$\$|\$\(([^)]*)\)")
_LISTS = {"entrypoint": "Entrypoint", "cmd": "Cmd", "shell": "Shell"}
_SETS = {"volume": "Volumes", "port": "ExposedPorts"}
_RANGE = re.compile(r"([0-9]{1,5})-([0-9]{1,5})/(tcp|udp|sctp)")
_STRINGS = {"workdir": "WorkingDir", "user": "User", "stopsignal": "StopSignal"}
log = logging.getLogger(__package__)


class _Variables:
    """Applies sources in the node's order. None is a value that must not leave the cluster, or is unknown."""

    def __init__(self, what: str, get: Callable[[str], Object], expands: bool) -> None:
        self._what, self._get, self._expands = what, get, expands
        self._maps: dict[str, dict[str, str]] = {}
        self.values: dict[str, str | None] = {}

    def _config_map(self, reference: Object) -> dict[str, str]:
        if (name := reference["name"]) not in self._maps:
            self._maps[name] = {}
            try:
                self._maps[name] = self._get(f"configmaps/{name}").get("data", {})
            except ApiError as error:
                if error.status not in (403, 404):
                    raise
                if error.status == 403 or not reference.get("optional"):
                    log.warning("%s: the variables of the ConfigMap %s are left out: %s", self._what, name, error)
        return self._maps[name]

    def _expanded(self, text: str) -> str | None:
        """A reference to an unknown name may be one to a key of a Secret."""
        parts = [self.values.get(found[1]) for found in _REFERENCE.finditer(text) if found[1] is not None]
        if None in parts or sum(len(part or "") for part in parts) > ENVIRONMENT_BYTES_MAX:
            return None
        return _REFERENCE.sub(lambda found: "$" if found[1] is None else self.values[found[1]] or "", text)

    def apply(self, holder: Object) -> None:
        """`holder` may have the lists envFrom and env."""
        for source in holder.get("envFrom") or []:
            if "configMapRef" in source:
                prefix = source.get("prefix", "")
                self.values |= {prefix + key: value for key, value in self._config_map(source["configMapRef"]).items()}
        for item in holder.get("env") or []:
            if not (origin := item.get("valueFrom")):
                text = item.get("value", "")
                self.values[item["name"]] = self._expanded(text) if self._expands else text
            elif not (key := origin.get("configMapKeyRef")):
                self.values[item["name"]] = None
            elif (value := self._config_map(key).get(key["key"])) is not None or not key.get("optional"):
                self.values[item["name"]] = value


def public_variables(what: str, cocoonset: Object, get: Callable[[str], Object]) -> dict[str, str]:
    """Those of the set and its claim that depend neither on a Secret nor on the pod. `get` reads an object."""
    agent = cocoonset["spec"]["agent"]
    variables = _Variables(what, get, bool(agent.get("expandEnv")))
    variables.apply(agent)
    variables.apply(json.loads(cocoonset["metadata"].get("annotations", {}).get(CLAIM_RECORD, "{}")))
    return {name: value for name, value in variables.values.items()
            if value is not None and "\0" not in value and _NAME.fullmatch(name)}


def _single_ports(ports: Object) -> Object:
    """Ranges are joined first, so that a record with many of them costs no more than one with all ports."""
    result, ends = {port: value for port, value in ports.items() if not _RANGE.fullmatch(port)}, dict[str, int]()
    for first, last, protocol in sorted((int(found[1]), int(found[2]), found[3]) for found in map(_RANGE.fullmatch, ports) if found):
        result |= {f"{port}/{protocol}": {} for port in range(max(first, ends.get(protocol, 0)), last + 1)}
        ends[protocol] = max(ends.get(protocol, 0), last + 1)
    return result


def image_settings(record: bytes, variables: dict[str, str]) -> Object:
    """`record` is the guest's record of its image, and `variables` override its ENV."""
    settings: Object = {}
    env = {}
    for item in record.decode(errors="replace").split("\0")[:-1]:
        key, _, value = item.partition("=")
        if key == "env" and value.find("=") > 0:
            env[value.partition("=")[0]] = value.partition("=")[2]
        elif key == "label":
            settings.setdefault("Labels", {})[value.partition("=")[0]] = value.partition("=")[2]
        elif key in _SETS:
            settings.setdefault(_SETS[key], {})[value] = {}
        elif key in _LISTS:
            settings.setdefault(_LISTS[key], []).append(value)
        elif key in _STRINGS:
            settings[_STRINGS[key]] = value
    if "ExposedPorts" in settings:
        settings["ExposedPorts"] = _single_ports(settings["ExposedPorts"])
    return {**settings, "Env": [f"{name}={value}" for name, value in (env | variables).items()]}
