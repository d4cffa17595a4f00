"""Runs the stages of a Dockerfile, one guest at a time. Files pass between them through this machine."""
import contextlib
import dataclasses
import functools
import pathlib
import tarfile
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence

from .. import _specs
from .._api import Api, Object, condition
from .._deadline import Deadline
from .._errors import ApiError, BuildError, Timeout, printable
from .._objects import SET, Objects, credentials_ignored, random_name
from .._waiting import complete, offload
from .builder import LINES_AT_ONCE, Builder, pause
from .context import chunks_of
from .export import export
from .plan import Image, Omissions, Plan, Stage
from .steps import NOTHING, Step

_LONGEST_SECONDS = 24 * 3600
_GRACE_SECONDS = 60


@dataclasses.dataclass
class Stages:
    """`spec_for` returns the set's spec for an image. `folder` has the archives of the context, and those of the stages
    are added to it."""
    api: Api
    spec_for: Callable[[str], Object]
    plan_for: Callable[[Mapping[str, Image]], Plan]
    plan: Plan
    folder: pathlib.Path
    log: Callable[[str], Awaitable[None]]
    deadline: Deadline
    _images: dict[str, Image] = dataclasses.field(default_factory=dict)
    _snapshots: dict[str, Object] = dataclasses.field(default_factory=dict)  # by the key of their stage

    @property
    def _lifetime(self) -> int:
        return int(min(max(self.deadline.left(), 0), _LONGEST_SECONDS)) + _GRACE_SECONDS

    async def run(self, last_steps: Callable[[Stage], Sequence[Step]],
                  keep: Callable[[Builder, Objects], Awaitable[None]]) -> None:
        """`keep` gets the guest of the last stage. No guest and no snapshot of another stage outlasts this call."""
        for image in sorted(self.plan.images_to_read - {self.plan.stages[0].image}):
            async with self._guest(Stage(image, image)) as (builder, _):
                await self._read_image(image, builder)
        async with contextlib.AsyncExitStack() as snapshots:
            for number in range(len(self.plan.stages)):
                async with self._guest(self.plan.stages[number]) as (builder, objects):
                    await self._read_image(self.plan.stages[number].image, builder)
                    self._check_archives(stage := self.plan.stages[number])
                    if stage is self.plan.stages[-1]:
                        await self._follow(builder, [*stage.steps, *last_steps(stage)])
                        return await keep(builder, objects)
                    is_parent = any(other.parent is stage for other in self.plan.stages)
                    if is_parent or any(step.code != NOTHING for step in stage.steps):
                        await self._follow(builder, stage.steps)
                    await self._export(builder, stage)
                    if is_parent:
                        name = random_name("stage")
                        snapshots.push_async_callback(complete, functools.partial(objects.discard, f"cocoonsnapshots/{name}"))
                        self._snapshots[stage.key] = (await builder.capture(name, self.deadline, self._lifetime))["metadata"]

    @contextlib.asynccontextmanager
    async def _guest(self, stage: Stage) -> AsyncIterator[tuple[Builder, Objects]]:
        objects, deadline = Objects(self.api, SET, random_name("build")), self.deadline
        parent = self._snapshots[stage.parent.key] if stage.parent else {}
        spec = {**self.spec_for(stage.image), **_specs.lifecycle(SET, self._lifetime),
                **({"fromSnapshot": parent["name"]} if parent else {})}
        await self.log(f"Continuing an earlier stage as {objects.name}" if parent else f"Booting {stage.image} as {objects.name}")
        creating = objects.begin_create(spec, None)
        try:
            created = await offload(lambda: deadline.result(creating), deadline)
            if _specs.names_credentials(spec) and not _specs.names_credentials(created["spec"]):
                raise credentials_ignored(deadline)
            is_only_read = not stage.steps and stage is not self.plan.stages[-1]
            check = functools.partial(self._check_command, stage.image) if is_only_read else None
            await offload(lambda: objects.await_ready(created, deadline, bool(parent), check), deadline)
            if parent:  # a user who may write snapshots could have put another in its place
                now = await offload(lambda: self.api.get(f"cocoonsnapshots/{parent['name']}", deadline), deadline)
                if now["metadata"]["uid"] != parent["uid"]:
                    raise BuildError(f"{deadline.what}: CocoonSnapshot {parent['name']} was replaced; build again")
            with contextlib.closing(Builder(objects)) as builder:
                yield builder, objects
        finally:
            await complete(lambda: objects.undo_create(creating))

    def _check_command(self, image: str, found: Object) -> None:
        """A set would wait for ever for a pod whose command has failed, so this raises BuildError instead."""
        if condition(found, "Reconciling").get("reason") == "PodNotReady":
            with contextlib.suppress(ApiError):
                ready = condition(self.api.get(f"pods/{found['metadata']['name']}-0", self.deadline))
                if ready.get("reason") == "CommandFailed":
                    raise BuildError(f"{self.deadline.what}: a copy from {image} needs a node of 0.7.0 or later, unless "
                                     f"that image has `sleep`: {printable(ready.get('message', ''))}")

    async def _read_image(self, image: str, builder: Builder) -> None:
        """Only a guest knows the settings of its image."""
        if image not in self._images:
            self._images[image], known = await builder.image(), set(self.plan.warnings)
            self.plan = await offload(lambda: self.plan_for(self._images), self.deadline)
            for warning in self.plan.warnings:
                if warning not in known:
                    await self.log(f"Warning: {warning}")

    def _check_archives(self, stage: Stage) -> None:
        for name in (name for step in stage.steps for name in step.archives if not (self.folder / name).exists()):
            raise BuildError(f"{self.plan.archives[name].title}: its sources have changed, or depend on a variable of "
                             "the image; set that variable with ARG or ENV")

    async def _export(self, builder: Builder, stage: Stage) -> None:
        for name, archive in self.plan.archives.items():
            if archive.origin == stage.key:
                omissions = Omissions(archive)
                try:
                    await export(builder, archive.sources, self.folder / name, self.deadline, omissions.add)
                except (ValueError, OSError, tarfile.TarError) as error:
                    raise BuildError(f"{archive.title}: in the stage or image {stage.key}: {error}") from None
                for warning in omissions.warnings:
                    await self.log(f"Warning: {warning}")

    async def _follow(self, builder: Builder, steps: Sequence[Step]) -> None:
        deadline, position = self.deadline, 0
        await builder.begin(steps, lambda name: chunks_of(self.folder / name), deadline)
        while True:
            progress = await builder.progress(position)
            if progress.first > position:
                await self.log(f"({progress.first - position} lines were dropped, because the steps print too fast)")
            for line in progress.lines:
                await self.log(line)
            is_behind = progress.first > position or len(progress.lines) == LINES_AT_ONCE
            position = progress.first + len(progress.lines)
            if not is_behind:
                if progress.has_ended:
                    return (await builder.progress(None)).check(deadline.what, steps)
                await pause(0.5)
            if deadline.left() <= 0:
                title = steps[progress.step - 1].short_title if 0 < progress.step <= len(steps) else "its start"
                raise Timeout(f"{deadline.expired()}. It was at {title}")
