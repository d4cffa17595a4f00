"""What the server stores about builds, and how it finds that again. Everything here blocks.

An unfinished build has a CocoonSet that never gets a guest, and expires. A finished one is a CocoonSnapshot. Both have
an annotation with a mark for that object's UID, so without the server's secret no object counts as either.

The set `e2b-build-ID` never has a pod, and holds a build's steps, its outcome, and the last 1,000 lines or 64 KiB of its
log. It lasts 3 hours from the start, or 10 minutes from a success. A user who may write CocoonSnapshots can delete a build,
or undo a change of its tags. A build has at most 64 tags, and is not reused if the new tags would not fit. Each reuse adds
an id, and the newest 64 work in `NAME:BUILD_ID`."""
import dataclasses
import hashlib
import re
import uuid
from collections.abc import Callable, Iterator
from typing import ClassVar, Generic, TypeVar

from pydantic import BaseModel

from ..._api import Api, Object
from ..._errors import ApiError
from . import limits, records
from .build_plan import Plan, Start
from .build_rules import Machine
from .errors import Refusal
from .tokens import Sealer

LABEL, CONTENT, MARK = "e2b.cocoonstack.io/template", "e2b.cocoonstack.io/build", "e2b.cocoonstack.io/build-mark"
DEFAULT_TAG = "default"
BUILD_ID = re.compile("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_ID_SUFFIX = re.compile(r"\.([0-9a-f]{32})$")
_ATTEMPTS = 20


class Reference(BaseModel):
    name: str
    uid: str


class Content(BaseModel):
    plural: ClassVar[str]
    name: str  # of the template
    machine: Machine
    digest: str = ""  # of the build's request, and of what the names in that have meant for its guest
    start: Start | None = None  # None in a template of 0.8.0 or earlier. A build has only an inherited one until its outcome


class Log(BaseModel):
    """`first` lines of the log precede `lines`."""
    first: int = 0
    lines: list[str] = []

    @property
    def end(self) -> int:
        return self.first + len(self.lines)


class Outcome(Log):
    snapshot: Reference | None = None
    error: str = ""
    step: str = ""


class Build(Content):
    """It waits for uploads, then has a `plan`, then an `outcome`. It `is_over` once that has taken effect."""
    plural = "cocoonsets"
    id: str
    tags: list[str]
    request: str = ""  # a digest of the steps, files, restrictions, credentials and key
    boots: bool = False  # the builder's image is no snapshot
    uploads: list[str] = []
    holder: Reference | None = None  # the claim whose guest has the uploads
    builder: Reference | None = None
    parent: Reference | None = None  # the snapshot from which the builder starts
    plan: Plan | None = None
    log: Log | None = None  # the log's last lines, kept from the guest's reboot or capture until there is an outcome
    lines_before_reboot: int = 0  # of the log; 0 until the guest may be rebooted
    records: int = 0  # of the guest's image after the steps, likewise
    outcome: Outcome | None = None
    is_over: bool = False

    @property
    def inherits_start(self) -> bool:
        return bool(self.parent and self.plan and not self.plan.has_start)

    @property
    def final_start(self) -> Start | None:
        """That of its template. It needs the plan."""
        if self.inherits_start or not self.plan or not self.records:
            return self.start
        return Start(command=self.plan.start_cmd, ready=self.plan.ready_cmd, records=self.records)


class Built(Content):
    plural = "cocoonsnapshots"
    ids: list[str] = []  # of the newest builds that have given this snapshot
    tags: dict[str, int] = {}  # of two snapshots with a tag, that with the higher number has it


C = TypeVar("C", bound=Content)


@dataclasses.dataclass(frozen=True)
class Stored(Generic[C]):
    found: Object
    content: C

    @property
    def reference(self) -> Reference:
        return reference_to(self.found)


def reference_to(found: Object) -> Reference:
    return Reference(name=found["metadata"]["name"], uid=found["metadata"]["uid"])


def template_id(name: str, build_id: str) -> str:
    """The request for an upload names only the template, so its id also names the build. Elsewhere it means `name`."""
    return f"{name}.{uuid.UUID(build_id).hex}"


def build_id_in(template: str) -> str:
    return str(uuid.UUID(found[1])) if (found := _ID_SUFFIX.search(template)) else ""


def split(template: str) -> tuple[str, str]:
    """The name and tag of NAME, NAME:TAG or an id. The tag may be a build's id."""
    name, _, tag = template.partition(":")
    return _ID_SUFFIX.sub("", name).lower(), tag or DEFAULT_TAG


def record_name(build_id: str) -> str:
    return f"e2b-build-{uuid.UUID(build_id).hex}"


def _label(name: str) -> str:
    return hashlib.sha224(name.encode(errors="replace")).hexdigest()


@dataclasses.dataclass(frozen=True)
class Store:
    api: Api
    sealer: Sealer
    allowance: limits.Allowance

    def opened(self, kind: type[C], found: Object | None) -> Stored[C] | None:
        """None unless the server has written its content to this very object."""
        metadata = (found or {}).get("metadata", {})
        text, mark = (metadata.get("annotations", {}).get(key, "") for key in (CONTENT, MARK))
        if not found or not self.sealer.is_marked(mark, "build", kind.plural, metadata["uid"], text):
            return None
        self.allowance.need("build", 2 * records.memory_of(found))
        return Stored(found, kind.model_validate_json(text))

    def write(self, found: Object, content: C, spec: Object | None = None) -> Stored[C]:
        """Only to that version of the object."""
        metadata, text = found["metadata"], content.model_dump_json(exclude_defaults=True, by_alias=True)
        annotations = {CONTENT: text, MARK: self.sealer.mark("build", content.plural, metadata["uid"], text)}
        return Stored(self.api.call("PATCH", f"{content.plural}/{metadata['name']}", {"spec": spec or {}, "metadata": {
            "resourceVersion": metadata["resourceVersion"], "labels": {LABEL: _label(content.name)},
            "annotations": annotations}}), content)

    def update(self, reference: Reference, first: C, decide: Callable[[C], Object | None],
               spec: Object | None = None) -> Stored[C]:
        """Writes the fields that `decide` returns for the present content. An object without content has `first`."""
        for _ in range(_ATTEMPTS):
            if not (found := self.get(first.plural, reference)):
                raise Refusal(404, f"the build was not found: {first.plural}/{reference.name} was deleted or has expired")
            current = self.opened(type(first), found) or Stored(found, first)
            if (fields := decide(current.content)) is None:
                return current
            try:
                return self.write(found, current.content.model_copy(update=fields), spec)
            except ApiError as error:
                if error.status not in (404, 409):
                    raise
        raise Refusal(503, f"{first.plural}/{reference.name} keeps changing; try again")

    def get(self, plural: str, reference: Reference) -> Object | None:
        found = records.get(self.api, f"{plural}/{reference.name}")
        return found if found and found["metadata"]["uid"] == reference.uid else None

    def delete(self, plural: str, reference: Reference | None) -> None:
        try:
            if reference:
                self.api.call("DELETE", f"{plural}/{reference.name}", {"preconditions": {"uid": reference.uid}})
        except ApiError as error:
            if error.status not in (404, 409):
                raise

    def every(self, kind: type[C], selector: str = LABEL) -> Iterator[Stored[C]]:
        """By default, those of all templates. Only one page of them is in memory."""
        return filter(None, (self.opened(kind, found) for found in records.selected(self.api, kind.plural, selector, self.allowance)))

    def all(self, kind: type[C], name: str) -> list[Stored[C]]:
        """Those of one template, oldest first."""
        kept, size = [], 0
        for stored in self.every(kind, f"{LABEL}={_label(name)}"):
            if stored.content.name == name:
                self.allowance.need(kind.plural, size := size + records.memory_of(stored.found))
                kept.append(stored)
        return sorted(kept, key=lambda stored: stored.found["metadata"]["creationTimestamp"])

    def build(self, build_id: str) -> Stored[Build] | None:
        if not BUILD_ID.fullmatch(build_id):
            return None
        return self.opened(Build, records.get(self.api, f"cocoonsets/{record_name(build_id)}"))

    def is_template(self, name: str) -> bool:
        """Also while its first build is unfinished."""
        return bool(self.all(Built, name) or any(not each.content.is_over for each in self.all(Build, name)))

    def tagged(self, template: str) -> Stored[Built] | None:
        name, tag = split(template)
        having = [each for each in self.all(Built, name) if tag in each.content.tags or tag in each.content.ids]
        return max(having, key=lambda each: each.content.tags.get(tag, 0), default=None)

    def assign(self, snapshot: Reference, first: Built, tags: list[str], build_id: str = "") -> None:
        """Moves the tags to that snapshot, which then stays. For one `build_id` that happens once."""
        others = [each for each in self.all(Built, first.name) if each.reference != snapshot]
        number = 1 + max((value for each in others for value in each.content.tags.values()), default=0)

        def decide(built: Built) -> Object | None:
            if build_id in built.ids:
                return None
            ids = [*built.ids, build_id][-limits.TAGS:] if build_id else built.ids
            if len(merged := {**built.tags, **dict.fromkeys(tags, number)}) > limits.TAGS and not build_id:
                raise Refusal(400, f"a build has at most {limits.TAGS} tags; remove some")
            return {"ids": ids, "tags": merged}
        held = self.update(snapshot, first, decide, {"ttlSecondsAfterFinished": None}).content.tags
        for each in others:
            self.remove(each, {tag for tag, value in each.content.tags.items() if value < held.get(tag, 0)})

    def remove(self, stored: Stored[Built], tags: set[str]) -> None:
        def decide(built: Built) -> Object:
            return {"tags": {tag: number for tag, number in built.tags.items() if tag not in tags}}
        if tags & stored.content.tags.keys():
            self.update(stored.reference, stored.content, decide)
