"""The client's build(): from a directory with a Dockerfile to the name of a snapshot."""
import functools
import hashlib
import inspect
import json
import pathlib
import sys
import tempfile
from collections.abc import Awaitable, Callable, Mapping

from .. import _specs
from .._api import Api, Object
from .._deadline import Deadline
from .._errors import BuildError, Timeout, Unsupported
from .._objects import SET, Objects, credentials_ignored, random_name
from .._waiting import complete, offload
from . import steps
from .builder import BUILT, LINES_AT_ONCE, Builder, is_capture_of, pause
from .steps import Step

DIGEST = "build.cocoonstack.io/digest"  # a label of the snapshot, by which an equal build finds it
_FORMAT = 1  # changes when equal inputs give another result
_LONGEST_SECONDS = 24 * 3600
_GRACE_SECONDS = 60
LogSink = Callable[[str], object]


def _to_stderr(line: str) -> None:
    """A guest's output must not control the terminal."""
    print("".join(c for c in line.rstrip("\r").rpartition("\r")[2] if c.isprintable() or c == "\t"), file=sys.stderr)


class Job:
    """Reads the Dockerfile, and raises BuildError for what it does not support. Nothing starts before run()."""

    def __init__(self, directory: pathlib.Path, dockerfile: pathlib.Path, arguments: Mapping[str, str],
                 command: str | None, ready: str | None) -> None:
        try:
            from .context import Context, chunks_of
            from .dockerfile import Recipe
        except ModuleNotFoundError as error:
            raise Unsupported(f"build: {error}; install cocoon-sandbox[build], which needs Python 3.11") from None
        try:
            text, self._context = dockerfile.read_text("utf-8-sig"), Context(directory, dockerfile)
        except (OSError, ValueError) as error:
            raise BuildError(f"build {directory}: {error}") from None
        self._recipe_for = functools.partial(Recipe, text, arguments, self._context)
        self._chunks_of, self._command, self._ready = chunks_of, command, ready
        self._draft = self._recipe_for({"PATH": steps.PATH})
        self._inputs = [_FORMAT, text, dict(arguments), command, ready]
        self.image = self._draft.image

    def _digest(self, spec: Object, folder: pathlib.Path) -> str:
        """Also writes the archives into `folder`."""
        contents = [self._context.pack(sources, folder / name) for name, sources in self._draft.archives.items()]
        return hashlib.sha224(json.dumps([self._inputs, spec, contents], sort_keys=True).encode()).hexdigest()

    async def run(self, api: Api, spec: Object, force: bool, on_log: LogSink | None, deadline: Deadline) -> str:
        """`spec` is that of the build's set, with its size, restrictions and credentials."""
        async def log(line: str) -> None:
            if inspect.iscoroutine(pending := (on_log or _to_stderr)(line)):
                await pending
        with tempfile.TemporaryDirectory(prefix="cocoon-build-") as path:
            folder = pathlib.Path(path)
            digest = await complete(lambda: self._digest(spec, folder))
            if not force and (name := await offload(lambda: _find(api, digest, deadline), deadline)):
                await log(f"Reusing the snapshot {name}")
                return name
            objects, name = Objects(api, SET, random_name("build")), random_name("built")
            lifetime = min(max(deadline.left(), 0), _LONGEST_SECONDS) + _GRACE_SECONDS
            await log(f"Booting {self.image} as {objects.name}")
            creating = objects.begin_create({**spec, **_specs.lifecycle(SET, lifetime)}, None)
            try:
                created = await offload(lambda: deadline.result(creating), deadline)
                if _specs.names_credentials(spec) and not _specs.names_credentials(created["spec"]):
                    raise credentials_ignored(deadline)
                await offload(lambda: objects.await_ready(created, deadline), deadline)
                builder = Builder(objects)
                try:
                    await self._follow(builder, folder, log, deadline)
                    await _keep(builder, objects, name, digest, deadline)
                finally:
                    builder.close()
            finally:
                await complete(lambda: objects.undo_create(creating))
        await log(f"Built the snapshot {name}")
        return name

    async def _follow(self, builder: Builder, folder: pathlib.Path, log: Callable[[str], Awaitable[None]],
                      deadline: Deadline) -> None:
        recipe = self._recipe_for(await builder.variables())
        if recipe.archives != self._draft.archives:
            raise BuildError(f"{deadline.what}: the sources of a COPY have changed, or depend on a variable of the "
                             "image; set that variable with ARG or ENV")
        plan = recipe.steps
        if self._command or self._ready:
            plan = [*plan, Step("the start command", steps.start(recipe.shell, self._command, self._ready))]
        await builder.begin(plan, lambda name: self._chunks_of(folder / name), deadline)
        position = 0
        while True:
            progress = await builder.progress(position)
            position += len(progress.lines)
            for line in progress.lines:
                await log(line)
            if len(progress.lines) < LINES_AT_ONCE:
                if progress.has_ended:
                    return (await builder.progress(None)).check(deadline.what, plan)
                await pause(0.5)
            if deadline.left() <= 0:
                title = plan[progress.step - 1].short_title if 0 < progress.step <= len(plan) else "its start"
                raise Timeout(f"{deadline.expired()}. It was at {title}")


def _proof(digest: str, name: str) -> str:
    return f"{digest}/{name}"


async def _keep(builder: Builder, objects: Objects, name: str, digest: str, deadline: Deadline) -> None:
    """Anybody who may write snapshots can set a label. So the set's spec names the finished build and its snapshot,
    and the operator copies that into the snapshot's status."""
    def note_end() -> None:
        patch = {"spec": {"podMetadata": {"annotations": {BUILT: _proof(digest, name)}}}}
        objects.await_change(objects.patch(patch, deadline), deadline)
    try:
        await offload(note_end, deadline)
        taken = await builder.capture(name, deadline)
        patch = {"metadata": {"uid": taken["metadata"]["uid"], "labels": {DIGEST: digest}},
                 "spec": {"ttlSecondsAfterFinished": None}}
        await offload(lambda: objects.api.patch(f"cocoonsnapshots/{name}", patch, deadline), deadline)
    except BaseException:
        await complete(lambda: objects.discard(f"cocoonsnapshots/{name}"))
        raise


def _find(api: Api, digest: str, deadline: Deadline) -> str | None:
    """The newest build with that digest. A copy of a build has its annotation, but not the name of its family."""
    def is_build(found: Object) -> bool:
        spec = found.get("status", {}).get("forkTemplate", {}).get("spec", {})
        return (spec.get("podMetadata", {}).get("annotations", {}).get(BUILT) == _proof(digest, found["metadata"]["name"])
                and is_capture_of(found, spec["fork"]["family"]) and "deletionTimestamp" not in found["metadata"])
    builds = filter(is_build, api.get(f"cocoonsnapshots?labelSelector={DIGEST}%3D{digest}", deadline)["items"])
    newest = max(builds, key=lambda found: found["metadata"]["creationTimestamp"], default=None)
    return str(newest["metadata"]["name"]) if newest else None
