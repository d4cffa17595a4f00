"""The client's build(): from a directory with a Dockerfile to the name of a snapshot."""
import functools
import hashlib
import inspect
import json
import pathlib
import sys
import tempfile
from collections.abc import Callable, Mapping

from .._api import UNTIL_DELETED, Api, Object
from .._deadline import Deadline
from .._errors import Unsupported
from .._objects import Objects, random_name
from .._specs import as_build_input
from .._waiting import complete, offload
from . import steps
from .builder import BUILT, Builder, is_capture_of

DIGEST = "build.cocoonstack.io/digest"  # a label of the snapshot, by which an equal build finds it
_FORMAT = 3  # raise it when equal inputs give a different result
LogSink = Callable[[str], object]


def _to_stderr(line: str) -> None:
    """A guest's output must not control the terminal."""
    print("".join(c for c in line.rstrip("\r").rpartition("\r")[2] if c.isprintable() or c == "\t"), file=sys.stderr)


class Job:
    """Reads the Dockerfile, and raises BuildError for what it does not support. Nothing starts before run()."""

    def __init__(self, directory: pathlib.Path, dockerfile: pathlib.Path, arguments: Mapping[str, str], *,
                 target: str | None, has_systemd: bool, command: str | None, ready: str | None, deadline: Deadline) -> None:
        try:
            from .planner import Planner
            from .stages import Stages
        except ModuleNotFoundError as error:
            raise Unsupported(f"build: {error}; install cocoon-sandbox[build]") from None
        self._planner = Planner(directory, dockerfile, arguments, target, deadline)
        self._draft = self._planner.plan({})
        self._stages = functools.partial(Stages, plan_for=self._planner.plan, plan=self._draft)
        self._last_steps = lambda stage: [*([steps.systemd(is_required=True)] if has_systemd else []),
                                          *([steps.start(stage.shell, command, ready)] if command or ready else [])]
        self._inputs = [_FORMAT, self._planner.text, dict(arguments), target, has_systemd, command, ready]
        self.image = self._draft.stages[-1].image

    async def run(self, api: Api, spec_for: Callable[[str], Object], force: bool, on_log: LogSink | None,
                  deadline: Deadline) -> str:
        """`spec_for` gives the set of a stage for its image, with the build's size, restrictions and credentials."""
        async def log(line: str) -> None:
            if inspect.iscoroutine(pending := (on_log or _to_stderr)(line)):
                await pending
        with tempfile.TemporaryDirectory(prefix="cocoon-build-") as path:
            folder = pathlib.Path(path)
            contents, warnings = await offload(lambda: self._planner.pack(self._draft, folder), deadline, cleans_up=True)
            spec = spec_for(self.image)
            digest = hashlib.sha224(json.dumps([self._inputs, as_build_input(spec), contents], sort_keys=True).encode()).hexdigest()
            for warning in self._draft.warnings + warnings:
                await log(f"Warning: {warning}")
            if not force and (found := await offload(lambda: _find(api, digest, spec, deadline), deadline)):
                await log(f"Reusing the snapshot {found}")
                return found
            name = random_name("built")
            await self._stages(api, spec_for, folder=folder, log=log, deadline=deadline).run(
                self._last_steps, lambda builder, objects: _keep(builder, objects, name, digest, deadline))
        await log(f"Built the snapshot {name}")
        return name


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


def _find(api: Api, digest: str, wanted: Object, deadline: Deadline) -> str | None:
    """The newest build with that digest. A copy of a build has its annotation, but not the name of its family. A build
    that asks for the policy `never` gets no snapshot with the default policy, although their digests are equal."""
    def is_build(found: Object) -> bool:
        spec = found.get("status", {}).get("forkTemplate", {}).get("spec", {})
        return (spec.get("podMetadata", {}).get("annotations", {}).get(BUILT) == _proof(digest, found["metadata"]["name"])
                and (spec.get("snapshotPolicy") != UNTIL_DELETED or wanted["snapshotPolicy"] == UNTIL_DELETED)
                and is_capture_of(found, spec["fork"]["family"]) and "deletionTimestamp" not in found["metadata"])
    builds = filter(is_build, api.get(f"cocoonsnapshots?labelSelector={DIGEST}%3D{digest}", deadline)["items"])
    newest = max(builds, key=lambda found: found["metadata"]["creationTimestamp"], default=None)
    return str(newest["metadata"]["name"]) if newest else None
