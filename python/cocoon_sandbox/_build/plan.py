"""What a Dockerfile comes to. Pure data, which passes between the client and the planner's process."""
import dataclasses
from collections.abc import Callable, Mapping, Sequence

from .script import PATH
from .steps import Step

# What a Dockerfile sets without a step, as the values of these keys in the guest's record of its image.
SETTINGS = ("entrypoint", "cmd", "port", "label", "stopsignal", "shell")
Settings = Mapping[str, Sequence[str]]
Omit = Callable[[str, bool], None]  # Omissions.add


@dataclasses.dataclass(frozen=True)
class Image:
    """What an image sets. As in Docker, a Dockerfile can expand its variables and PATH, but not HOME."""
    variables: dict[str, str] = dataclasses.field(default_factory=lambda: {"PATH": PATH})
    settings: Settings = dataclasses.field(default_factory=dict)
    has_triggers: bool = False  # the image has ONBUILD instructions
    user: str = ""
    workdir: str = ""  # absolute, or empty if only the guest knows it


@dataclasses.dataclass(eq=False)
class Stage:
    """Steps that begin with `image`, or continue those of `parent`, which something else needs too.
    `key` is the same each time the Dockerfile is parsed. The other fields describe the stage after its last step.
    `arguments` override `variables` during the build."""
    key: str
    image: str
    parent: "Stage | None" = None
    steps: list[Step] = dataclasses.field(default_factory=list)
    settings: Settings = dataclasses.field(default_factory=dict)
    has_own_cmd: bool = False
    variables: dict[str, str] = dataclasses.field(default_factory=dict)
    arguments: dict[str, str] = dataclasses.field(default_factory=dict)
    recorded_bytes: int = 0
    has_triggers: bool = False
    user: str = ""
    workdir: str = ""  # as in Image

    @property
    def shell(self) -> Sequence[str]:
        return self.settings.get("shell") or ["/bin/sh", "-c"]

    @property
    def all_steps(self) -> list[Step]:
        """From the image on."""
        return [*(self.parent.all_steps if self.parent else ()), *self.steps]


@dataclasses.dataclass(frozen=True)
class Archive:
    """`sources` are names in the context, or patterns in the stage whose key is `origin`."""
    title: str
    origin: str | None
    sources: Sequence[str]
    unpacks: bool
    is_mounted: bool


@dataclasses.dataclass(frozen=True)
class Plan:
    """`stages` are those that the target needs, in an order in which they can run, with the target last. `archives` are
    those that their steps name."""
    stages: list[Stage]
    archives: dict[str, Archive]
    warnings: list[str]


class Omissions:
    """Counts the files that an archive lacks, or has without their extended attributes."""

    def __init__(self, archive: Archive) -> None:
        self._archive, self._first, self._last, self._count = archive, "", "", 0

    def add(self, name: str, has_capabilities: bool) -> None:
        """Raises ValueError if the result of the build would have a program without its capabilities."""
        if has_capabilities and not self._archive.is_mounted:
            raise ValueError(f"{name!r} would lose its extended attributes, such as file capabilities; remove them from "
                             "the source, and run setcap after this instruction")
        self._count += name != self._last
        self._first, self._last = self._first or name, name

    @property
    def warnings(self) -> list[str]:
        return [f"{self._archive.title}: sockets, pipes, devices and extended attributes are not copied. "
                f"This affects {self._first!r}, of {self._count} in all; create them with RUN"] if self._count else []
