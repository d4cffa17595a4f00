"""What an administrator allows the builds of a namespace, and the set that this gives them. Only read() blocks."""
import dataclasses
import math
import re

from pydantic import BaseModel, ConfigDict, Field, ValidationError

from ... import _values
from ..._api import UNTIL_DELETED, Api, Object
from ..._build.builder import BUILT, agent_settings
from . import limits, records
from .errors import Refusal

POOL, ANNOTATION = "base", "e2b.cocoonstack.io/builds"  # a key may get pools, but neither list nor write them
DEFAULT_CPUS, DEFAULT_MEBIBYTES, MEBIBYTES_MIN = 2, 1024, 512
_COMPONENT = "[a-z0-9][-a-z0-9._]*"
_IMAGE = re.compile(rf"(?P<repository>{_COMPONENT}(:[0-9]{{1,5}}(?=/))?(/{_COMPONENT})*)"
                    r"(?P<version>(:\w[-\w.]{0,127})?(@sha256:[0-9a-f]{64})?)", re.ASCII)
# These fields of a pool's template belong to its own image or guests. All others are inherited, also future ones.
_NOT_INHERITED = ("fromSnapshot", "acceptMissingPolicies", "fork", "restore", "suspend", "lifecycle", "service", "toolboxes")
_NOT_OF_AGENT = ("replicas", "args", "workingDir", "readinessProbe", "probePort")


class Allowed(BaseModel):
    model_config = ConfigDict(extra="forbid", strict=True)

    images: list[str] = []
    cpus: int = Field(default=DEFAULT_CPUS, alias="maxCpuCount", ge=1)
    mebibytes: int = Field(default=DEFAULT_MEBIBYTES, alias="maxMemoryMB", ge=MEBIBYTES_MIN)


class Machine(BaseModel):
    image: str = ""
    was_own: bool = False  # the image was the pool's own, so it stays allowed when the pool gets a newer one
    cpus: int
    mebibytes: int


def qualified(image: str) -> str:
    """With its registry, as Docker reads it. What is checked is then what a host boots."""
    if len(image) > 512 or not _IMAGE.fullmatch(image) or ".." in image:
        raise Refusal(400, f"{image!r:.100} is not the name of a container image")
    host, slash, rest = image.partition("/")
    if not slash or not (host == "localhost" or "." in host or ":" in host):
        host, rest = "docker.io", image
    return f"{host}/library/{rest}" if host == "docker.io" and "/" not in rest else f"{host}/{rest}"


@dataclasses.dataclass(frozen=True)
class Rules:
    pool: Object
    allowed: Allowed

    @property
    def own_image(self) -> str:
        return str(self.pool["spec"]["template"]["spec"]["agent"]["image"])

    @property
    def claim_seconds(self) -> int | None:
        """The pool's maxClaimDuration."""
        return _values.whole_seconds(self.pool["spec"].get("maxClaimDuration", ""))

    @property
    def build_seconds(self) -> int:
        return int(min(limits.BUILD_SECONDS, self.claim_seconds or math.inf))

    def size(self, cpus: int | None, mebibytes: int | None) -> Machine:
        machine = Machine(cpus=cpus or min(DEFAULT_CPUS, self.allowed.cpus),
                          mebibytes=max(mebibytes or min(DEFAULT_MEBIBYTES, self.allowed.mebibytes), MEBIBYTES_MIN))
        if machine.cpus > self.allowed.cpus or machine.mebibytes > self.allowed.mebibytes:
            raise _beyond(f"at most {self.allowed.cpus} CPUs and {self.allowed.mebibytes} MiB")
        return machine

    def image(self, given: str) -> str:
        """An entry that ends with a slash allows all below it. Any other is a repository, or one version of it."""
        if given == self.own_image:
            return given
        parts = _IMAGE.fullmatch(name := qualified(given))
        if not parts or not any(name.startswith(entry) if entry.endswith("/") else entry in (name, parts["repository"])
                                for entry in self.allowed.images):
            raise _beyond(f"only its own image and {self.allowed.images}, and so not {name}")
        return name

    def spec(self, machine: Machine) -> Object:
        """For a build's guest and for its sandboxes. Raises if the pool does not allow that machine now."""
        template, size = self.pool["spec"]["template"]["spec"], self.size(machine.cpus, machine.mebibytes)
        settings, memory = agent_settings(has_cpu_limit=True), f"{size.mebibytes}Mi"
        agent = {**{name: value for name, value in template["agent"].items() if name not in _NOT_OF_AGENT}, **settings,
                 "resources": {"requests": {**settings["resources"]["requests"], "memory": memory},
                               "limits": {"cpu": str(size.cpus), "memory": memory}}}
        if machine.image != self.own_image:
            image = machine.image if machine.was_own else self.image(machine.image)
            agent.update(image=image, mode="run", lockRootPassword=True)
        metadata = template.get("podMetadata", {})
        return {**{name: value for name, value in template.items() if name not in _NOT_INHERITED},
                "agent": agent, "denyIngress": True,
                "snapshotPolicy": "never" if template.get("snapshotPolicy") == "never" else UNTIL_DELETED,
                "podMetadata": {**metadata, "annotations": {**metadata.get("annotations", {}), BUILT: "e2b"}}}


def _beyond(what: str) -> Refusal:
    return Refusal(403, f"the CocoonPool {POOL} allows builds {what}; an administrator can change its annotation "
                        f"{ANNOTATION}")


def read(api: Api) -> Rules:
    pool = records.get(api, f"cocoonpools/{POOL}")
    if not pool or ANNOTATION not in (annotations := pool["metadata"].get("annotations", {})):
        raise Refusal(403, f"namespace {api.namespace} does not allow builds; an administrator can give the CocoonPool "
                           f"{POOL} the annotation {ANNOTATION}, or name a container image in a pool of its own")
    try:
        return Rules(pool, Allowed.model_validate_json(annotations[ANNOTATION]))
    except ValidationError as error:
        first = error.errors()[0]
        raise Refusal(403, f"the annotation {ANNOTATION} of the CocoonPool {POOL} is not valid, so it allows no builds: "
                           f"{'.'.join(map(str, first['loc']))}: {first['msg']}") from None
