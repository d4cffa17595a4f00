"""The bodies and queries of REST requests. An unknown option is refused, because it may be meant to restrict. Pure."""
import json
from typing import Annotated, Any, Literal, TypeVar

from pydantic import AwareDatetime, BaseModel, ConfigDict, Field, StrictBool, ValidationError, field_validator, model_validator
from pydantic.alias_generators import to_camel

from . import limits
from .errors import Refusal, not_supported

DEFAULT_SECONDS = 300
Seconds = Annotated[int, Field(ge=0, le=limits.LIFETIME_SECONDS)]
VariableName = Annotated[str, Field(pattern="^[A-Za-z_][A-Za-z0-9_]*$")]
HostMask = Annotated[str, Field(pattern=r"^[-A-Za-z0-9_.:${}\[\]]{0,300}$")]
USE_CREDENTIAL = "name a Secret in spec.egress.domains[].credential of the CocoonPool's template"
_SIZE = "use a CocoonPool whose template has that size"
_MEMORY = 'memory is always saved with the disk; to discard it, connect with on_resume="reboot"'
_POLICY = "use allowOut with domain names, or a NetworkPolicy"
# For each option that Cocoon lacks: the value that asks for nothing, and what to do instead.
_LACKING: dict[str, tuple[object, str]] = {
    "cpuCount": (None, _SIZE), "memoryMB": (None, _SIZE), "memory": (True, _MEMORY), "autoPauseMemory": (True, _MEMORY),
    "pausedRetentionSeconds": (None, "set maxClaimDuration in the CocoonPool"),
    "requireHealthyGuest": (False, "run a command before you pause"),
    "mcp": (None, "start the MCP server with a command, or use cocoon-sandbox-mcp"),
    "iam": ({}, USE_CREDENTIAL),
    "volumeMounts": ([], "put the files into the image or a snapshot"),
    "exposeLocalhostPorts": (True, "set allowPublicTraffic to false"),
    "httpsPorts": ([], "serve plain HTTP in the guest"),
    "dnsServers": ([], "the node resolves the names in allowOut"),
    "egressProxy": (None, _POLICY), "rules": ({}, USE_CREDENTIAL)}


class Options(BaseModel):
    model_config = ConfigDict(alias_generator=to_camel, extra="forbid")

    @model_validator(mode="before")
    @classmethod
    def _without_defaults(cls, given: Any) -> Any:
        if not isinstance(given, dict):
            return given
        lacking = {name: rule for name, rule in _LACKING.items() if name not in cls.model_fields}
        for name, (neutral, instead) in lacking.items():
            if given.get(name) not in (None, neutral):
                raise not_supported(f"this value of the option {name}", instead, 400)
        return {name: value for name, value in given.items() if value is not None and name not in lacking}


class Destinations(Options):
    allow_out: list[str] = Field(default=[], max_length=128)
    deny_out: list[str] = Field(default=[], max_length=128)


class Network(Destinations):
    allow_public_traffic: bool = True
    mask_request_host: HostMask = ""


class NetworkUpdate(Destinations):
    allow_internet_access: bool = Field(default=True, alias="allow_internet_access")

    @property
    def network(self) -> Destinations:
        return self


class AutoResume(Options):
    enabled: bool = False


class Connect(Options):
    timeout: Seconds = DEFAULT_SECONDS

    @field_validator("timeout")
    @classmethod
    def _is_positive(cls, timeout: int) -> int:
        if timeout == 0:
            raise ValueError("0 would end the sandbox at once; give its lifetime in seconds, or pause it to keep it")
        return timeout


class Resume(Connect):
    memory: StrictBool = True  # the SDKs send false for on_resume="reboot"


class Create(Connect):
    template: str = Field(alias="templateID", min_length=1, max_length=256)
    auto_pause: bool = False
    auto_resume: AutoResume = AutoResume()
    secure: bool = True  # guest calls need their token either way
    allow_internet_access: bool = Field(default=True, alias="allow_internet_access")
    network: Network = Network()
    metadata: dict[str, str] = {}
    env_vars: dict[VariableName, Annotated[str, Field(pattern=r"^[^\x00]*$")]] = Field(default={}, max_length=256)

    @field_validator("metadata")
    @classmethod
    def _fits(cls, metadata: dict[str, str]) -> dict[str, str]:
        if len(json.dumps(metadata, ensure_ascii=False).encode()) > limits.METADATA_BYTES:
            raise ValueError(f"it exceeds {limits.METADATA_BYTES} bytes")
        return metadata


class SetTimeout(Options):
    timeout: Seconds


class Fork(Connect):
    count: int = Field(default=1, ge=1, le=limits.FORKS)


class Snapshot(Options):
    name: str = Field(default="", pattern="^[-A-Za-z0-9_.:/]{0,128}$")


class Page(Options):
    limit: int = Field(default=limits.PAGE_ITEMS, ge=1, le=limits.PAGE_ITEMS)
    next_token: str = ""
    order: Literal["asc", "desc"] = "desc"


class SandboxQuery(Page):
    metadata: str = ""
    state: str = Field(default="", pattern="^((running|paused),?)*$")
    started_after: AwareDatetime | None = None
    template: str = ""


class SnapshotQuery(Page):
    sandbox_id: str = Field(default="", alias="sandboxID")
    name: str = ""


Kind = TypeVar("Kind", bound=Options)


def parse(kind: type[Kind], given: bytes | dict[str, str]) -> Kind:
    """Messages quote no values, which may be secret."""
    try:
        return kind.model_validate_json(given or b"{}") if isinstance(given, bytes) else kind.model_validate(given)
    except ValidationError as error:
        first = error.errors()[0]
        place = ".".join(map(str, first["loc"]))[:200]
        if first["type"] == "extra_forbidden":
            raise not_supported(f"the option {place}", "leave it out", 400) from None
        raise Refusal(400, f"{place or 'the body'} is not valid: {first['msg']}") from None
