"""The guests of a build. It has one at a time, so it needs the quota and the capacity for only one."""
import functools
import time
from collections.abc import Callable
from concurrent.futures import Future

from .. import _specs
from .._api import Api, Object, condition, describe
from .._deadline import Deadline
from .._errors import ApiError, ConditionError
from .._objects import SET, Objects, random_name
from .._waiting import complete, offload
from .builder import Builder, pause
from .parts import Log

FAILED_SECONDS = 3600  # for which the guest of a failed build is kept on request
_LONGEST_SECONDS = 24 * 3600
_GRACE_SECONDS = 60
_QUOTA_SECONDS = 180  # the deletion of a set may wait two minutes for a late write
_STARTING = ("Copying", "Cloning", "Uploading", "Restored", "SnapshotNotReady")  # reasons of the condition Restored


def _check_start(found: Object) -> None:
    """A set would wait for its snapshot, but a build can do without."""
    reason = condition(found, "Restored").get("reason", _STARTING[0])
    if reason not in _STARTING or condition(found, "Stalled") or condition(found, "Reconciling").get("reason") == "PodFailed":
        raise ConditionError(describe(found), reason)


class Guests:
    """`spec_for` returns the set's spec for an image. Starting a guest deletes the one before it."""

    def __init__(self, api: Api, spec_for: Callable[[str], Object], log: Log, deadline: Deadline) -> None:
        self._api, self._spec_for, self._log, self._deadline = api, spec_for, log, deadline
        self._present: tuple[Objects, Future[Object]] | None = None
        self._builder: Builder | None = None
        self._has_created = False

    async def boot(self, image: str) -> Builder:
        return await self._start(image, f"Booting {image}", {}, lambda: self._deadline)

    async def resume(self, image: str, snapshot: str, limit: Callable[[], Deadline]) -> Builder:
        """`limit` gives the deadline for the start, once the set exists."""
        return await self._start(image, f"Starting from {snapshot}", {"fromSnapshot": snapshot}, limit)

    async def _start(self, image: str, doing: str, origin: Object, limit: Callable[[], Deadline]) -> Builder:
        await self.delete()
        objects = Objects(self._api, SET, random_name("build"))
        lifetime = int(min(max(self._deadline.left(), 0), _LONGEST_SECONDS)) + _GRACE_SECONDS
        spec = {**self._spec_for(image), **_specs.lifecycle(SET, lifetime), **origin}
        await self._log(f"{doing} as {objects.name}")
        created, deadline = await self._create(objects, spec), limit()
        await offload(lambda: objects.await_ready(created, deadline, bool(origin), _check_start if origin else None), deadline)
        self._builder = Builder(objects)
        return self._builder

    async def _create(self, objects: Objects, spec: Object) -> Object:
        """A quota counts the set before this one until that is gone, and refuses with the status 403."""
        end = time.monotonic() + _QUOTA_SECONDS
        while True:
            self._present = objects, (creating := objects.begin_create(spec, None))
            try:
                created = await offload(functools.partial(self._deadline.result, creating), self._deadline)
            except ApiError as error:
                if error.status != 403 or not self._has_created or min(end - time.monotonic(), self._deadline.left()) < 1:
                    raise
                await pause(0.5)
            else:
                self._has_created = True
                return created

    async def leave(self) -> str:
        """Returns the name of the present guest, which the cluster then deletes after FAILED_SECONDS."""
        assert self._builder
        objects, patch = self._builder.objects, {"spec": _specs.lifecycle(SET, FAILED_SECONDS)}
        await complete(lambda: objects.patch(patch, objects.deadline("keep it", _GRACE_SECONDS)))
        self._present = None
        return objects.name

    async def delete(self) -> None:
        builder, present, self._builder, self._present = self._builder, self._present, None, None
        if builder:
            builder.close()
        if present:
            await complete(lambda: present[0].undo_create(present[1]))
