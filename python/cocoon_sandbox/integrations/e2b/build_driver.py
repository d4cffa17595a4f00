"""Takes a build from its start to its end, with the rights of a key.

The guest runs the steps by itself, and all else is in the build's record. So any replica can continue a build, and
several can drive it at once: the steps start once, and the first outcome that is written counts."""
import asyncio
import contextlib
import dataclasses
import itertools
import logging
import threading
import time
from collections.abc import AsyncIterator

from ... import _specs
from ..._api import Api, Object
from ..._build import renewal
from ..._build.builder import Builder, Progress
from ..._build.prefixes import build_key
from ..._build.steps import PAUSED, Step, literal, script
from ..._deadline import Deadline
from ..._errors import ApiError, BuildError, Disturbed, Error, SandboxGone
from ..._execute import check_tool
from ..._guest import Guest
from ..._objects import CLAIM, SET, Objects, random_name
from ..._relay import NarrowCall
from ..._streams import Collector
from . import build_plan, lifecycle, limits
from .build_store import Build, Built, Log, Outcome, Reference, Store, Stored, reference_to
from .envd.bodies import evened
from .errors import Refusal
from .tokens import Grant, Sealer

UPLOADS = "/var/tmp/cocoon-uploads"  # in the holder
POLL_SECONDS = 1
_POLLED_LINES, _KEPT_LINES = 100, 1000
_OLD_PARENT = ("a build from a template of 0.8.0 or earlier is not rebooted after its steps, so root in a sandbox can find "
               "their output and deleted files; build that template again")
log = logging.getLogger(__package__)


def holder_guest(store: Store, build: Build, deadline: Deadline) -> Guest:
    """Blocks until the guest that has the uploads is Ready."""
    if not build.holder or not (found := store.get("cocoonclaims", build.holder)):
        raise Refusal(404, "the build's uploads have expired or were deleted; start the build again")
    objects = Objects(store.api, CLAIM, build.holder.name)
    objects.await_ready(found, deadline)
    return Guest(objects, has_sessions=True)


async def _upload_from(holder: Guest, name: str, deadline: Deadline) -> AsyncIterator[bytes]:
    chunks: asyncio.Queue[bytes | Error] = asyncio.Queue(1)

    async def read() -> None:
        collector, path = Collector(deadline.what, on_stdout=chunks.put), f"{UPLOADS}/{name}"
        try:
            ended = await NarrowCall(holder, deadline, [("tool", 1), ("arg", "read"), ("arg", path), ("user", 0)],
                                     collector=collector).run()
            check_tool(deadline, collector, ended, "read", path)
            await chunks.put(b"")
        except Error as error:
            is_missing = isinstance(error, FileNotFoundError)
            await chunks.put(BuildError(f"the files {name} of a COPY were not uploaded") if is_missing else error)
    reading, size = asyncio.ensure_future(read()), 0
    try:
        while data := await chunks.get():
            if isinstance(data, Error):
                raise data
            if (size := size + len(data)) > limits.BUILD_UPLOAD_BYTES:
                raise BuildError(f"the files {name} exceed {limits.BUILD_UPLOAD_BYTES} bytes")
            yield data
    finally:
        reading.cancel()


def conclude(store: Store, stored: Stored[Build], outcome: Outcome) -> None:
    """Records `outcome` unless the build has one, lets the recorded one take effect, and deletes the guests."""
    build = store.update(stored.reference, stored.content, lambda now: None if now.outcome else {
        "outcome": outcome, "plan": None, "log": None, "start": now.final_start if outcome.snapshot else None}).content
    assert build.outcome
    if build.is_over:
        return
    fields: Object = {"is_over": True}
    if snapshot := build.outcome.snapshot:
        if store.get(Built.plural, snapshot):
            store.assign(snapshot, Built(name=build.name, machine=build.machine, digest=build.digest, start=build.start),
                         build.tags, build.id)
        else:
            fields["outcome"] = Outcome(error=f"CocoonSnapshot {snapshot.name} was deleted or has expired", step="finalize")
    delete_guests(store, build)
    expiry = _specs.lifecycle(SET, limits.READY_RECORD_SECONDS) if snapshot and "outcome" not in fields else None
    store.update(stored.reference, build, lambda _: fields, expiry)


def delete_guests(store: Store, build: Build) -> None:
    store.delete("cocoonsets", build.builder)
    store.delete("cocoonclaims", build.holder)


def _is_passing(error: Exception) -> bool:
    """A later request, or one with another key, may get further."""
    is_of_api = isinstance(error, ApiError) and not isinstance(error, SandboxGone)
    return isinstance(error, Disturbed) or getattr(error, "status", 0) in ((401, 429, 500, 502, 503, 504) if is_of_api else (429, 503))


class Driver:
    """run() has a thread and an event loop of its own."""

    def __init__(self, store: Store, stored: Stored[Build]) -> None:
        self._store, self._stored, self._build = store, stored, stored.content
        self.builder: Builder | None = None
        self._second: tuple[Builder, Log] | None = None  # for the script after the reboot, with the log before that
        self._log: Log | None = None
        self._progress, self._snapshot = Progress("new", 0, 0, []), random_name("built")

    def run(self) -> None:
        try:
            conclude(self._store, self._stored, self._build.outcome or self._outcome())
        finally:
            if self.builder:
                self.builder.close()
        # Another replica's snapshot may have won. After an exception that is unknown, and its TTL decides.
        now = self._store.build(self._build.id)
        if now and (outcome := now.content.outcome) and not (outcome.snapshot and outcome.snapshot.name == self._snapshot):
            Objects(self._store.api, SET, self._snapshot).discard(f"cocoonsnapshots/{self._snapshot}")

    async def read_log(self, first: int, count: int) -> Log:
        """What the guest has of the log after `first` lines. Any thread may call it."""
        builder, before = self._second or (self.builder, Log())
        if not builder or first < before.end:
            return Log(first=first)
        progress = await builder.progress(first - before.end, count, limits.LOG_SECONDS)
        return Log(first=before.end + progress.first, lines=progress.lines)

    def _outcome(self) -> Outcome:
        assert self._build.plan
        outcome = Outcome()
        try:
            outcome.snapshot = asyncio.run(self._drive(self._build.plan))
        except (Error, Refusal) as error:
            if _is_passing(error):
                raise
            gone = "the build's guest was deleted, or has reached the time limit for builds"
            outcome.error = gone if isinstance(error, SandboxGone) else str(error)
            has_finished = self._progress.state == "0"
            outcome.step = "finalize" if has_finished else build_plan.step_name(self._build.plan, self._progress.step)
        kept = self._log or self._end_of_log()
        outcome.first, outcome.lines = kept.first, kept.lines
        return outcome

    def _end_of_log(self) -> Log:
        before, progress = self._second[1] if self._second else Log(), self._progress
        lines = [*([] if progress.first else before.lines), *progress.lines][-_KEPT_LINES:]
        sizes = itertools.accumulate(len(ascii(line)) for line in reversed(lines))
        lines = lines[sum(size > limits.KEPT_LOG_BYTES for size in sizes):]
        return Log(first=before.end + progress.first + len(progress.lines) - len(lines), lines=lines)

    def _await_builder(self) -> Builder:
        build, store = self._build, self._store
        if not build.builder or not (found := store.get("cocoonsets", build.builder)):
            raise SandboxGone("the build's guest is gone")
        objects = Objects(store.api, SET, build.builder.name)
        lifecycle.await_restricted(objects, found, objects.deadline(f"boot {build.machine.image}", limits.START_SECONDS))
        if build.parent and not store.get(Built.plural, build.parent):
            raise BuildError("the template from which it starts was deleted meanwhile")
        return Builder(objects)

    async def _find_equal(self, builder: Builder, plan: build_plan.Plan, deadline: Deadline) -> Reference | None:
        """Records the build's digest, which stays empty if its inputs are unknown. A parent has its own images."""
        build, inputs = self._build, await builder.inputs(deadline)
        if not build.request or not inputs.images or not (build.boots or build.parent):
            return None
        digest = build_key(build.request, [None if build.parent else inputs.images, inputs.variables])
        self._store.update(self._stored.reference, build, lambda now: None if now.outcome else {"digest": digest})
        if plan.force or any(step.force for step in plan.steps):
            return None
        return next((each.reference for each in reversed(self._store.all(Built, build.name))
                     if each.content.digest == digest and len({*each.content.tags, *build.tags}) <= limits.TAGS), None)

    async def _drive(self, plan: build_plan.Plan) -> Reference:
        steps, what = build_plan.steps_of(plan, bool(self._build.parent)), f"build of {self._build.name}"
        cut = build_plan.steps_before_reboot(plan)
        self.builder = builder = self._await_builder()
        deadline = Deadline(what, limits.BUILD_SECONDS, is_announced=False)
        if (await builder.progress(0, 0)).state == "new":
            if equal := await self._find_equal(builder, plan, deadline):
                self._log = Log(lines=["Reusing an equal build"])
                return equal
            try:
                with contextlib.ExitStack() as stack:
                    if any(step.archives for step in steps):
                        holder = holder_guest(self._store, self._build, deadline)
                        stack.callback(holder.disconnect)
                    await builder.begin(steps, script(steps, end=cut), lambda name: evened(_upload_from(holder, name, deadline)), deadline)
            except (Error, Refusal):
                if (await builder.progress(0, 0)).state == "new":  # or another replica was faster, and deleted the holder
                    raise
        self._store.delete("cocoonclaims", self._build.holder)
        await self._follow(builder, deadline)
        if (self._progress.state, self._progress.step) == (PAUSED, cut + 1):
            builder = await self._reboot(builder, steps, cut, deadline)
            await self._follow(builder, deadline)
        self._progress.check(what, steps)
        # The capture removes the log, which another replica may not have read yet.
        self._log = self._store.update(self._stored.reference, self._build, lambda now: None if now.outcome or (
            now.log and now.log.end > now.lines_before_reboot) else {"log": self._end_of_log()}).content.log
        await self.builder.remove_log()
        taken = await builder.capture(self._snapshot, Deadline(f"{what}: take the snapshot", limits.START_SECONDS))
        if not self._build.builder or not self._store.get("cocoonsets", self._build.builder):
            raise SandboxGone("the snapshot may be of another set with that name")
        return reference_to(taken)

    async def _follow(self, builder: Builder, deadline: Deadline) -> None:
        """Until its script has ended."""
        while True:
            self._progress = await builder.progress(None, _POLLED_LINES)
            if self._progress.has_ended:
                self._progress = await builder.progress(None, _KEPT_LINES)
                break
            deadline.step()
            await asyncio.sleep(2 * POLL_SECONDS)
            # The session would outlast a revoked key.
            if not self._store.get(Build.plural, self._stored.reference):
                delete_guests(self._store, self._build)

    async def _reboot(self, builder: Builder, steps: list[Step], cut: int, deadline: Deadline) -> Builder:
        """Returns the builder of the other steps, which have started. Their script is below the first one's directory,
        which it therefore leaves for replicas that come late."""
        ended, records = self._end_of_log(), await builder.count_records()
        build = self._store.update(self._stored.reference, self._build, lambda now: None if now.log or now.outcome else {
            "log": ended, "lines_before_reboot": ended.end, "records": records}).content
        self._log = build.log
        second = builder.for_script(f"{builder.script}/rebooted/{builder.script}")
        if (await second.progress(0, 0)).state == "new":
            warning = "" if await renewal.is_plain(builder) else renewal.OWN_KERNEL
            if not warning and build.inherits_start and not build.start:
                warning = _OLD_PARENT
            if not warning and not await renewal.renew(builder, False, deadline):
                # The server is upgraded before the nodes, and builds must work meanwhile.
                warning = _OLD_PARENT if build.parent else renewal.OLD_GUEST
                self._store.update(self._stored.reference, self._build, lambda _: {"digest": ""})
            if (await builder.progress(0, 0)).state != PAUSED:
                raise BuildError(f"{deadline.what}: the guest was lost during its reboot; build again")
            steps = [*steps]
            if warning:  # an inherited start command is then still running
                steps[cut] = dataclasses.replace(steps[cut], code=f"say Warning: {literal(warning)}\n{steps[cut].code}")
            elif (start := build.start) and (start.command or start.ready):
                steps[-1] = start.step(await builder.image(start.records), await builder.image())
            await second.launch(script(steps, cut), deadline)
        is_complete = build.log and build.log.end > build.lines_before_reboot
        self._second = second, build.log if build.log and not is_complete else Log(first=build.lines_before_reboot)
        self._log, self._progress = build.log if is_complete else None, Progress("running", cut + 1, 0, [])
        return second


class Drivers:
    """Those of this replica. None of them has anything that its successor could not find again."""

    def __init__(self, memory: limits.Shares, sealer: Sealer) -> None:
        self._memory, self._sealer, self._lock = memory, sealer, threading.Lock()
        # Harbor waits for a free slot only if the refusal has E2B's words "maximum number of concurrent".
        self._count = limits.Shares("builds, the maximum number of concurrent ones", limits.BUILDS,
                                    limits.BUILDS_PER_NAMESPACE)
        self._running: dict[tuple[Grant, str], Driver] = {}

    def check_capacity(self, grant: Grant) -> None:
        """Raises a Refusal with 429 if ensure() would."""
        with self._count.hold(grant.namespace):
            pass

    def ensure(self, grant: Grant, api: Api, stored: Stored[Build]) -> Driver:
        """`api` has the rights of `grant`."""
        key = grant, stored.content.id
        with self._lock, contextlib.ExitStack() as held:
            if key not in self._running:
                held.enter_context(self._count.hold(grant.namespace))
                allowance = held.enter_context(contextlib.closing(limits.Allowance(self._memory, grant.namespace)))
                allowance.need("driver", limits.BUILD_BYTES)
                self._running[key] = Driver(Store(api, self._sealer, allowance), stored)
                threading.Thread(target=self._run, args=(key, held.pop_all()), daemon=True).start()
            return self._running[key]

    def _run(self, key: tuple[Grant, str], held: contextlib.ExitStack) -> None:
        try:
            self._running[key].run()
        except (Error, Refusal) as error:
            log.warning("build %s in namespace %s waits for its next request: %s", key[1], key[0].namespace, error)
            time.sleep(POLL_SECONDS)
        finally:
            with self._lock, held:
                del self._running[key]
