"""Runs the stages of a Dockerfile that its target needs, each from its longest kept prefix. Files pass between them
through this machine."""
import dataclasses
import pathlib
import tarfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence

from .._api import Object
from .._deadline import Deadline
from .._errors import BuildError, Error
from .._objects import random_name
from .._waiting import offload
from . import renewal
from .builder import Builder
from .export import export
from .guests import Guests
from .handover import Handover
from .kept import BY_CONTENT, BY_DEFINITION, Kept, KeptSteps
from .parts import Log, Parts
from .plan import Image, Omissions, Plan, Stage
from .prefixes import Prefix, Thrift, keys_after, root_key
from .steps import Ending, Step, heading

_PATIENCE_SECONDS = 60  # the least for which a build waits for a kept step, to take it or to start from it


@dataclasses.dataclass(frozen=True)
class _Start:
    """A guest that has the first `count` steps of a stage."""
    builder: Builder
    count: int
    content: str
    seconds: float


@dataclasses.dataclass
class Stages:
    """`spec_for` returns the set's spec for an image. `folder` has the archives of the context, and `digests` what
    counts of each. Those of the stages are added to both."""
    guests: Guests
    kept: KeptSteps
    spec_for: Callable[[str], Object]
    plan_for: Callable[[Mapping[str, Image]], Plan]
    plan: Plan
    folder: pathlib.Path
    digests: dict[str, str]
    log: Log
    deadline: Deadline
    _thrift: Thrift = dataclasses.field(default_factory=Thrift)
    _roots: dict[str, str] = dataclasses.field(default_factory=dict)  # keys, by image
    _variables: dict[str, str] = dataclasses.field(default_factory=dict)  # likewise, their digest at the last boot
    _unused: dict[str, Builder] = dataclasses.field(default_factory=dict)  # the present guest by its image, if it is untouched

    async def run(self, last_steps: Callable[[Stage], Sequence[Step]], handover: Handover) -> tuple[Builder, Prefix | None]:
        """After read_images(). Returns the target's guest, and its state if a later build can continue from that."""
        target = self.plan.stages[-1]
        steps, last = target.all_steps, last_steps(target)
        # If one step needs another stage, all do, or the files of two different runs of that stage could meet.
        copies = max((count for count, step in enumerate(steps, 1) if any(self._origins([step]))), default=0)
        start = await self._resume(target, BY_DEFINITION, self._definitions(target), copies) if copies else None
        start = start or await self._start(target)
        is_prefix = not last and not any(step.has_cache_mount for step in steps)  # the end of a build empties its caches
        parts, prefix = await self._perform(target, start, last, Ending.FINAL if is_prefix else Ending.MORE)
        if not is_prefix:
            await parts.perform(range(0), Ending.FINAL)
        is_prefix = is_prefix and not self.kept.has_secrets and await start.builder.has_workdir()
        await handover.after_steps(start.builder, target)
        if last:
            await parts.perform(range(len(steps), len(steps) + len(last)), Ending.FINAL)
        return start.builder, prefix if is_prefix else None

    @property
    def key(self) -> str:
        """After read_images(), that of the target's last step. It changes if a later guest has other inputs."""
        return self._definitions(self.plan.stages[-1])[-1]

    async def read_images(self) -> None:
        """Only a guest knows the settings of its image, and what its tag means now. The last one may run the first stage."""
        images, known = {}, set(self.plan.warnings)
        for image in reversed(dict.fromkeys(stage.image for stage in self.plan.stages)):
            self._unused = {image: await self._boot(image)}
            if image == self.plan.stages[-1].image and await renewal.is_too_old(self._unused[image], self.deadline):
                raise BuildError(f"{self.deadline.what}: {renewal.OLD_GUEST}")
            images[image] = await self._unused[image].image()
        self.plan = await offload(lambda: self.plan_for(images), self.deadline)
        for warning in self.plan.warnings:
            if warning not in known:
                await self.log(f"Warning: {warning}")
        for name, archive in self.plan.archives.items():
            if not archive.origin and name not in self.digests:
                raise BuildError(f"{archive.title}: its sources have changed, or depend on a variable of the image; set "
                                 "that variable with ARG or ENV")

    async def _boot(self, image: str) -> Builder:
        """If a name has two meanings in one build, nothing that follows is for another build."""
        self._unused.clear()
        builder = await self.guests.boot(image)
        inputs = await builder.inputs(self.deadline)
        self._variables[image], key = inputs.variables, root_key(self.spec_for(image), inputs)
        if not key and image not in self._roots:
            await self.log(f"Warning: no build from {image} is reused, because its guest's inputs are unknown. That needs "
                           "the mode run, and an operator and a node that are newer than 0.8.0")
        if not key or self._roots.setdefault(image, key) != key:
            self._roots[image] = random_name("mixed")
        return builder

    def _origins(self, steps: Sequence[Step]) -> Iterator[str]:
        """The keys of the stages that they take files from."""
        return filter(None, (self.plan.archives[name].origin for step in steps for name in step.archives))

    def _definitions(self, wanted: Stage) -> list[str]:
        def digest_of(name: str) -> str:
            archive = self.plan.archives[name]
            return ascii([keys[archive.origin][-1], archive.sources]) if archive.origin else self.digests[name]
        keys: dict[str, list[str]] = {}
        for stage in self.plan.stages[:self.plan.stages.index(wanted) + 1]:
            before = keys[stage.parent.key] if stage.parent else [self._roots[stage.image]]
            keys[stage.key] = before[:-1] + keys_after(before[-1], stage.steps, digest_of)
        return keys[wanted.key]

    async def _start(self, stage: Stage) -> _Start:
        """Runs the stages that it takes files from, and then starts its own guest."""
        steps, origins = stage.all_steps, set(self._origins(stage.all_steps))
        for origin in (each for each in self.plan.stages if each.key in origins):
            wanted = [name for name, archive in self.plan.archives.items() if archive.origin == origin.key and name not in self.digests]
            if wanted:
                start = await self._start(origin)
                await self._perform(origin, start, [], Ending.INTERIM)
                await self._export(start.builder, origin, wanted)
        contents = keys_after(self._roots[stage.image], steps, self.digests.__getitem__)
        if resumed := await self._resume(stage, BY_CONTENT, contents, 1):
            return resumed
        builder = self._unused.pop(stage.image, None) or await self._boot(stage.image)
        return _Start(builder, 0, self._roots[stage.image], 0)

    async def _resume(self, stage: Stage, label: str, keys: Sequence[str], least: int) -> _Start | None:
        """From the longest prefix of at least `least` steps that works."""
        counts = {key: count for count, key in enumerate(keys) if count >= least and key != keys[0]}
        for kept in await offload(lambda: self.kept.find(label, counts), self.deadline):
            self._unused.clear()
            try:
                return await self._resume_from(stage, kept)
            except Error as error:
                self.deadline.step()
                await self.log(f"Warning: the build continues without {kept.name}: {error}")
        return None

    async def _resume_from(self, stage: Stage, kept: Kept) -> _Start:
        builder = await self.guests.resume(stage.image, kept.name, lambda: self._patience(f"start from {kept.name}", kept.prefix.seconds))
        builder.turn_to(kept.script)
        if not await offload(lambda: self.kept.confirm_use(kept), self.deadline) or not await builder.has_succeeded():
            raise BuildError("it is not the snapshot that its build took")
        if (await builder.inputs(self.deadline)).variables != self._variables[stage.image]:  # each start reads them again
            raise BuildError("a ConfigMap or Secret has changed during this build")
        return _Start(builder, kept.count, kept.prefix.content, kept.prefix.seconds)

    def _patience(self, what: str, saved: float) -> Deadline:
        """Waiting longer than the steps took would save nothing."""
        self.deadline.step()
        return Deadline(what, min(max(saved, _PATIENCE_SECONDS), max(self.deadline.left(), 1)))

    def _shared_counts(self, stage: Stage) -> set[int]:
        """The numbers of its steps after which another stage continues."""
        parents, counts = {other.parent for other in self.plan.stages}, set()
        each: Stage | None = stage
        while each:
            counts |= {len(each.all_steps)} if each in parents else set()
            each = each.parent
        return counts

    async def _perform(self, stage: Stage, start: _Start, last: Sequence[Step], ending: Ending) -> tuple[Parts, Prefix]:
        """Runs the rest of its steps, of which the last ends with `ending`. `last` only counts for their numbers."""
        own, definitions, shared = stage.all_steps, self._definitions(stage), self._shared_counts(stage)
        steps, done, kept = [*own, *last], start.count, Prefix(definitions[start.count], start.content, start.seconds)
        contents = keys_after(start.content, own[done:], self.digests.__getitem__)
        parts, prefix = Parts(start.builder, steps, self.folder, self.log, self.deadline), kept
        for index in range(done):
            await self.log(f"CACHED {heading(steps, index)}")
        if ending is Ending.INTERIM and contents[-1] == start.content:  # an image that is only read needs no shell
            return parts, prefix
        ends = {count for count in range(done + 1, len(own)) if own[count - 1].may_be_slow or count in shared}
        for count in sorted({*ends, len(own)}):
            begun, its_ending = time.monotonic(), ending if count == len(own) else Ending.MORE
            await parts.perform(range(done, count), its_ending)
            self._thrift.worked += (seconds := time.monotonic() - begun)
            done, prefix = count, Prefix(definitions[count], contents[count - start.count], round(prefix.seconds + seconds, 1))
            is_wanted = count in shared or self._thrift.is_worth_keeping(prefix.seconds - kept.seconds)
            if is_wanted and its_ending is not Ending.FINAL and prefix.content != kept.content:
                await self._keep(start.builder, parts if its_ending is Ending.MORE else None, prefix, count in shared)
                kept = prefix
        return parts, prefix

    async def _keep(self, builder: Builder, waiting: Parts | None, prefix: Prefix, is_shared: bool) -> None:
        """`waiting` has a script that must end first. A step that `is_shared` is kept at least for this build."""
        begun, name = time.monotonic(), random_name("step")
        lasts = await builder.has_workdir() and await offload(self.kept.may_last, self.deadline)
        if not lasts and not is_shared:
            return
        if waiting:
            await waiting.perform(range(0), Ending.INTERIM)
        await builder.remove_log()
        deadline = self._patience("keep the step", prefix.seconds)
        try:
            await offload(lambda: self.kept.add(builder.objects, name, prefix, builder.script, lasts, deadline), deadline, cleans_up=True)
            await self.log(f"Kept the steps so far as {name}")
        except Error as error:
            await self.log(f"Warning: the steps so far are not kept: {error}")
        self._thrift.note_cost(time.monotonic() - begun)

    async def _export(self, builder: Builder, stage: Stage, names: Sequence[str]) -> None:
        for name in names:
            omissions = Omissions(archive := self.plan.archives[name])
            try:
                self.digests[name] = await export(builder, archive.sources, self.folder / name, self.deadline, omissions.add)
            except (ValueError, OSError, tarfile.TarError) as error:
                raise BuildError(f"{archive.title}: in the stage or image {stage.key}: {error}") from None
            for warning in omissions.warnings:
                await self.log(f"Warning: {warning}")
