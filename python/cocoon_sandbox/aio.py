"""The client for asyncio. Timeouts are in seconds; None is no limit. Cancelling a task has the effect of Ctrl-C.

    async with await aio.claim("python") as box:
        print((await box.run(["uname", "-a"])).text)
"""
import builtins
import contextlib
import datetime
import functools
from collections.abc import AsyncIterator, Mapping, Sequence
from concurrent.futures import Future
from typing import overload

from kubernetes.client import ApiClient

from . import _objects, _specs
from ._api import Api, Object, checked_name
from ._deadline import Deadline, in_background
from ._files import Files
from ._forward import forward
from ._guest import Guest, uses_sessions
from ._objects import CLAIM, SET, TIMEOUT, Objects, random_name
from ._process import Process
from ._programs import Programs
from ._waiting import complete, offload, result

__all__ = ["Process", "Sandbox", "attach", "claim", "create", "sandboxes"]
_FORK_SNAPSHOT_SECONDS = 3600  # in case the client dies before it has deleted the snapshot
_FORKS_MAX = 1000


class Sandbox(Programs, Files):
    """From claim(), create(), attach() or fork(). The end of a `with` block deletes it. Tasks and threads may share it.

    `name` is that of its CocoonClaim, or else of its CocoonSet. `set_name` and `pod_name` are those of the set and its main pod."""

    def __init__(self, objects: Objects, has_sessions: bool) -> None:
        self._objects, self._guest = objects, Guest(objects, has_sessions)
        self.name, self.namespace, self.set_name, self.pod_name = objects.name, objects.api.namespace, objects.set_name, objects.pod_name

    def __repr__(self) -> str:
        return f"<Sandbox {self.namespace}/{self.name}>"

    async def __aenter__(self) -> "Sandbox":
        return self

    async def __aexit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        if error is None:
            await self.delete()
        else:
            await complete(lambda: self._objects.discard(self._objects.path))
            self._guest.disconnect()

    @contextlib.asynccontextmanager
    async def forward(self, port: int, *, local_port: int = 0) -> AsyncIterator[int]:
        """For a `with` block: a port on 127.0.0.1 that leads to `port` at the guest's address, or else on its loopback.
        A connection that fails is reset, and the cause is logged."""
        with forward(self._objects, port, local_port) as chosen:
            yield chosen

    async def pause(self, *, timeout: float | None = TIMEOUT) -> None:
        """Returns when the guest's memory and disk are in the registry. A timeout does not undo the request.
        Calls that are under way wait for resume(); new ones raise Paused."""
        deadline = self._objects.deadline("pause", timeout)
        await offload(lambda: self._objects.pause(deadline), deadline)
        self._guest.disconnect()

    async def resume(self, *, timeout: float | None = TIMEOUT) -> None:
        """Returns when the sandbox is Ready again. Also resumes a set that is suspended for idleness."""
        deadline = self._objects.deadline("resume", timeout)
        await offload(lambda: self._objects.resume(deadline), deadline)
        self._guest.hurry()

    async def snapshot(self, name: str | None = None, *, ttl: int | None = None, timeout: float | None = TIMEOUT) -> str:
        """Returns the name of a new CocoonSnapshot once it is ready. It outlives the sandbox, and expires after `ttl` seconds."""
        chosen = random_name(self.name) if name is None else checked_name(name)
        deadline = self._objects.deadline(f"take snapshot {chosen}", timeout)
        await offload(lambda: self._objects.snapshot(chosen, name is None, ttl, deadline), deadline)
        return chosen

    @overload
    async def fork(self, count: None = None, *, timeout: float | None = TIMEOUT) -> "Sandbox": ...

    @overload
    async def fork(self, count: int, *, timeout: float | None = TIMEOUT) -> "builtins.list[Sandbox]": ...

    async def fork(self, count: int | None = None, *,
                   timeout: float | None = TIMEOUT) -> "Sandbox | builtins.list[Sandbox]":
        """A new sandbox with a copy of this one's memory and disk, and with its variables, labels, domain list and
        time limits. Logs a warning if a NetworkPolicy selects this sandbox and not the fork.
        Running programs continue in both, but only this one reports on them.

        With `count`, a list of that many, from one snapshot. After an error or interrupt, all of them are deleted."""
        if count is not None and not 1 <= count <= _FORKS_MAX:
            raise ValueError(f"count must be from 1 to {_FORKS_MAX}, not {count}")
        source = self._objects
        copies = [Objects(source.api, SET, random_name("fork")) for _ in range(count or 1)]
        name = copies[0].name
        deadline = source.deadline(f"fork into {name if count is None else f'{count} sandboxes'}", timeout)
        try:
            spec, annotations = await offload(
                lambda: source.prepare_fork(name, _FORK_SNAPSHOT_SECONDS, deadline), deadline)
            await _create(copies, spec, deadline, annotations)
        finally:
            await complete(lambda: source.discard(f"cocoonsnapshots/{name}"))
        forks = [Sandbox(copy, self._guest.has_sessions) for copy in copies]
        return forks[0] if count is None else forks

    async def extend(self, until: datetime.datetime | datetime.timedelta | float, *, timeout: float | None = TIMEOUT) -> datetime.datetime:
        """Sets when the cluster deletes the sandbox: at a time, or so many seconds from now. Returns the time in force,
        which is earlier if the pool's maxClaimDuration ends first."""
        if not isinstance(until, datetime.datetime):
            span = until if isinstance(until, datetime.timedelta) else datetime.timedelta(seconds=until)
            if span <= datetime.timedelta():
                raise ValueError(f"the time to extend by must be positive, not {until}")
            until = datetime.datetime.now(datetime.timezone.utc) + span
        objects, deadline = self._objects, self._objects.deadline("extend", timeout)
        patch = {"spec": _specs.lifecycle(objects.kind, until)}
        return _specs.end_of(await offload(lambda: objects.api.patch(objects.path, patch, deadline), deadline)) or until

    async def delete(self) -> None:
        """Deletes the sandbox, if it still exists. The cluster then deletes the guest, also a paused one."""
        await complete(lambda: self._objects.delete(self._objects.path))
        self._guest.disconnect()


async def _connect(api_client: ApiClient | None, namespace: str | None) -> Api:
    """Loading a kubeconfig may run a credential plugin."""
    return await offload(lambda: Api(api_client, namespace), Deadline("load the kubeconfig", None))


async def _create(wanted: Sequence[Objects], spec: Object, deadline: Deadline,
                  annotations: Object | None = None) -> None:
    """Returns when all are Ready, or else deletes all. Their guests start concurrently."""
    begun: dict[Objects, Future[Object]] = {}

    def await_all() -> None:
        for objects, creating in begun.items():
            objects.await_ready(creating.result(), deadline, has_state="fromSnapshot" in spec)

    def undo_all() -> None:
        for objects, creating in begun.items():
            objects.undo_create(creating)
    try:
        for objects in wanted:
            begun[objects] = objects.begin_create(spec, annotations)
            await offload(functools.partial(deadline.result, begun[objects]), deadline)
        await offload(await_all, deadline)
    except BaseException:
        await complete(undo_all)
        raise


async def claim(pool: str, *, env: Mapping[str, str] | None = None, secrets: Sequence[str] = (), config_maps: Sequence[str] = (),
                pod_labels: Mapping[str, str] | None = None, shutdown_time: datetime.datetime | None = None, timeout: float | None = TIMEOUT,
                namespace: str | None = None, api_client: ApiClient | None = None, sessions: bool | None = None) -> Sandbox:
    """Takes a guest from a CocoonPool, and returns when it is Ready. After an error or interrupt, the claim is deleted.

    The keys of `config_maps`, `secrets` and `env` become its variables; the last wins. The cluster deletes the sandbox at
    `shutdown_time`. Without `api_client`, cluster and namespace come from the kubeconfig, or else from the pod.
    With sessions=False, each command is an exec of its own, which audit logs show."""
    spec = _specs.without_empty({"poolRef": {"name": checked_name(pool)}, "podLabels": dict(pod_labels or {}),
                                 **_specs.variables(env, secrets, config_maps), **_specs.lifecycle(CLAIM, shutdown_time)})
    objects = Objects(await _connect(api_client, namespace), CLAIM, random_name(pool))
    has_sessions = uses_sessions(sessions)
    await _create([objects], spec, objects.deadline(f"claim from pool {pool}", timeout))
    return Sandbox(objects, has_sessions)


async def create(image: str, *, cpu: int | str | None = None, memory: str | None = None, spec: Mapping[str, object] | None = None,
                 env: Mapping[str, str] | None = None, secrets: Sequence[str] = (), config_maps: Sequence[str] = (),
                 pod_labels: Mapping[str, str] | None = None, shutdown_time: datetime.datetime | None = None, timeout: float | None = TIMEOUT,
                 namespace: str | None = None, api_client: ApiClient | None = None, sessions: bool | None = None) -> Sandbox:
    """Boots a container image in a CocoonSet of its own, without a pool. `cpu` and `memory` are quantities such as 2 and "4Gi".
    `spec` has further fields of the set's spec. The other options are those of claim()."""
    limits = {name: str(value) for name, value in (("cpu", cpu), ("memory", memory)) if value is not None}
    agent = _specs.without_empty({"mode": "run", "image": image, "lockRootPassword": True, "resources": limits and {"limits": limits},
                                  **_specs.variables(env, secrets, config_maps)})
    own = _specs.without_empty({"agent": agent, "snapshotPolicy": "never", "podMetadata": pod_labels and {"labels": dict(pod_labels)},
                                **_specs.lifecycle(SET, shutdown_time)})
    objects = Objects(await _connect(api_client, namespace), SET, random_name("sandbox"))
    has_sessions = uses_sessions(sessions)
    await _create([objects], _specs.merged(own, spec or {}), objects.deadline(f"boot {image}", timeout))
    return Sandbox(objects, has_sessions)


async def attach(name: str, *, timeout: float | None = TIMEOUT, namespace: str | None = None, api_client: ApiClient | None = None,
                 sessions: bool | None = None) -> Sandbox:
    """The sandbox whose `name` that is, which need not be Ready. An error deletes nothing."""
    api = await _connect(api_client, namespace)
    deadline = Deadline(f"sandbox {api.namespace}/{name}: attach", timeout)
    return Sandbox(await offload(lambda: _objects.find(api, name, deadline), deadline), uses_sessions(sessions))


async def sandboxes(*, timeout: float | None = TIMEOUT, namespace: str | None = None, api_client: ApiClient | None = None,
                    sessions: bool | None = None) -> list[Sandbox]:
    """All of the namespace, whoever made them: claims that have a guest, and the results of create() and fork()."""
    api = await _connect(api_client, namespace)
    found = await result(in_background(lambda: _objects.find_all(api)), Deadline(f"list the sandboxes of {api.namespace}", timeout))
    return [Sandbox(objects, uses_sessions(sessions)) for objects in found]
