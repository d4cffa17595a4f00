"""The client's build(): from a directory with a Dockerfile to the name of a snapshot."""
import contextlib
import dataclasses
import functools
import inspect
import pathlib
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence

from .. import _specs
from .._api import Api, Object
from .._deadline import Deadline
from .._errors import BuildError, Error, Unsupported
from .._objects import random_name
from .._snapshots import BUILD_DIGEST as DIGEST
from .._waiting import complete, offload
from . import kept, names, steps
from .builder import BUILT, Builder, is_capture_of
from .prefixes import Prefix, build_key

_FORMAT = 4  # raise it when equal inputs give a different result
LogSink = Callable[[str], object]


def _to_stderr(line: str) -> None:
    """A guest's output must not control the terminal."""
    print("".join(c for c in line.rstrip("\r").rpartition("\r")[2] if c.isprintable() or c == "\t"), file=sys.stderr)


@dataclasses.dataclass(frozen=True)
class Choices:
    """The arguments of build() that do not count for its result."""
    names: Sequence[str]
    force: bool
    keep_failed: bool
    on_log: LogSink | None

    def __post_init__(self) -> None:
        for name in self.names:
            names.checked(name)

    async def log(self, line: str) -> None:
        if inspect.iscoroutine(pending := (self.on_log or _to_stderr)(line)):
            await pending


class Job:
    """Reads the Dockerfile, and raises BuildError for what it does not support. Nothing starts before run()."""

    def __init__(self, directory: pathlib.Path, dockerfile: pathlib.Path, arguments: Mapping[str, str], *,
                 target: str | None, has_systemd: bool, command: str | None, ready: str | None, has_pod_command: bool,
                 deadline: Deadline) -> None:
        try:
            from .planner import Planner
        except ModuleNotFoundError as error:
            raise Unsupported(f"build: {error}; install cocoon-sandbox[build]") from None
        self._planner, self._deadline = Planner(directory, dockerfile, arguments, target, deadline), deadline
        self._draft = self._planner.plan({})
        self._last_steps = lambda stage: [*([steps.systemd(is_required=True)] if has_systemd else []),
                                          *([steps.start(stage.shell, command, ready)] if command or ready else [])]
        self._has_command = has_systemd or bool(command) or has_pod_command
        if ready and not self._has_command and any(self._draft.stages[-1].settings.get(key) for key in ("entrypoint", "cmd")):
            self._draft.warnings.append("CMD and ENTRYPOINT do not run during the build; if `ready` waits for that program, "
                                        "start it with `command`")
        self._inputs = [_FORMAT, self._planner.text, dict(arguments), target, has_systemd, command, ready, has_pod_command]
        self.image = self._draft.stages[-1].image

    async def run(self, api: Api, spec_for: Callable[[str], Object], choices: Choices) -> str:
        """`spec_for` gives the set of a stage for its image, with the build's size, restrictions and credentials."""
        deadline = self._deadline
        for name in choices.names:
            await offload(functools.partial(names.check_is_free, api, name, deadline), deadline)
        with tempfile.TemporaryDirectory(prefix="cocoon-build-") as path:
            folder = pathlib.Path(path)
            digests, warnings = await offload(lambda: self._planner.pack(self._draft, folder), deadline, cleans_up=True)
            for warning in self._draft.warnings + warnings:
                await choices.log(f"Warning: {warning}")
            snapshot, is_reused = await self._build(api, spec_for, choices, folder, digests)
        for name in choices.names:
            await offload(functools.partial(names.assign, api, name, snapshot, deadline), deadline)
        await choices.log(f"{'Reusing' if is_reused else 'Built'} the snapshot {snapshot}")
        return snapshot

    async def _build(self, api: Api, spec_for: Callable[[str], Object], choices: Choices, folder: pathlib.Path,
                     digests: dict[str, str]) -> tuple[str, bool]:
        """Returns the snapshot, and whether an earlier build has taken it."""
        from .guests import Guests  # they need the extra, as the planner does
        from .handover import Handover
        from .stages import Stages
        deadline = self._deadline
        guests = Guests(api, spec_for, choices.log, deadline)
        earlier = kept.KeptSteps(api, choices.force, _specs.has_secret_variables(spec_for(self.image)), deadline)
        handover = Handover(spec_for(self.image), self._has_command, choices.log, deadline)
        try:
            stages = Stages(guests, earlier, spec_for, self._planner.plan, self._draft, folder, digests, choices.log, deadline)
            await stages.read_images()
            digest = build_key(stages.key, self._inputs)
            if not choices.force and (found := await offload(lambda: _find(api, digest, deadline), deadline)):
                return found, True
            builder, prefix = await stages.run(self._last_steps, handover)
            await complete(earlier.drop_temporary)
            await offload(lambda: handover.before_snapshot(builder.objects), deadline)
            await offload(earlier.make_room, deadline)
            return await _finish(builder, build_key(stages.key, self._inputs), prefix, deadline), False
        except BuildError as error:
            if choices.keep_failed and error.step:
                with contextlib.suppress(Error):
                    error.sandbox = await guests.leave()
                    error.args = (f"{error}. Its guest stays for an hour; to look at it, run: kubectl cocoon shell -n "
                                  f"{api.namespace} {error.sandbox}",)
            raise
        finally:
            try:
                await guests.delete()
            finally:
                await complete(earlier.drop_temporary)


def _proof(digest: str, name: str) -> str:
    return f"{digest}/{name}"


async def _finish(builder: Builder, digest: str, prefix: Prefix | None, deadline: Deadline) -> str:
    """Anybody who may write snapshots can set a label. So the set's spec names the finished build and its snapshot,
    and the operator copies that into the snapshot's status. With `prefix`, it also serves as a kept step."""
    objects, name = builder.objects, random_name("built")
    proofs = {BUILT: _proof(digest, name), kept.PROOF: kept.proof_of(name, prefix, builder.script) if prefix else None}
    try:
        await offload(lambda: kept.annotate(objects, proofs, deadline), deadline)
        taken = await builder.capture(name, deadline)
        patch = {"metadata": {"uid": taken["metadata"]["uid"], "labels": {DIGEST: digest, **(kept.labels_of(prefix) if prefix else {})}},
                 "spec": {"ttlSecondsAfterFinished": None}}
        await offload(lambda: objects.api.patch(f"cocoonsnapshots/{name}", patch, deadline), deadline)
    except BaseException:
        await complete(lambda: objects.discard(f"cocoonsnapshots/{name}"))
        raise
    return name


def _find(api: Api, digest: str, deadline: Deadline) -> str | None:
    """The newest build with that digest. A copy of a build has its annotation, but not the name of its family."""
    def is_build(found: Object) -> bool:
        spec = found.get("status", {}).get("forkTemplate", {}).get("spec", {})
        return (spec.get("podMetadata", {}).get("annotations", {}).get(BUILT) == _proof(digest, found["metadata"]["name"])
                and found["status"].get("phase") == "Ready" and is_capture_of(found, spec["fork"]["family"])
                and "deletionTimestamp" not in found["metadata"])
    builds = filter(is_build, api.get(f"cocoonsnapshots?labelSelector={DIGEST}%3D{digest}", deadline)["items"])
    newest = max(builds, key=lambda found: found["metadata"]["creationTimestamp"], default=None)
    return str(newest["metadata"]["name"]) if newest else None
