"""The client for asyncio. Cancelling a task has the effect of Ctrl-C.
A duration is seconds, a timedelta or a string such as "1h30m". A timeout or limit of None is no limit.

    async with await aio.claim("python") as box:
        print((await box.run(["uname", "-a"])).text)
"""
import builtins
import contextlib
import datetime
import functools
import math
import pathlib
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from concurrent.futures import Future
from typing import overload

from kubernetes.client import ApiClient

from . import _domains, _labels, _limits, _names, _objects, _reboot, _restore, _snapshots, _specs, _values
from ._api import Api, Object
from ._build.builder import agent_settings
from ._build.job import Choices, Job
from ._cells import Cells
from ._deadline import Deadline, in_background
from ._errors import Paused, validating_fields
from ._exports import Exports
from ._files import Files
from ._forward import forward
from ._guest import Guest, uses_sessions
from ._labels import Selector
from ._notices import Wait
from ._objects import CLAIM, SET, TIMEOUT, Objects, random_name
from ._paths import Path, local_path
from ._process import Process
from ._programs import Programs
from ._reboot import Reboot
from ._snapshots import Snapshot
from ._specs import Names
from ._summary import Summary
from ._values import Duration, Moment, Size, Variables
from ._waiting import complete, offload
from ._watch import Watch

__all__ = ["Process", "Sandbox", "Watch", "attach", "build", "claim", "create", "delete_snapshot", "sandboxes", "snapshots"]
_FORK_SNAPSHOT_SECONDS = 3600  # in case the client dies before it has deleted the snapshot
_FORKS_MAX = 1000
_TTL_MAX = (1 << 31) - 1


class Sandbox(Programs, Cells, Files, Exports):
    """A microVM. If it is from claim(), create() or fork(), the end of a `with` block deletes it. If it is from
    attach() or sandboxes(), that only closes the connection.
    Tasks and threads may share it. Once it is gone, its calls raise SandboxGone, also if a new sandbox has its name.

    `name` is that of its CocoonClaim, or else of its CocoonSet. `set_name` and `pod_name` are those of the set and
    its main pod. In paths, a leading ~ is the home directory."""

    def __init__(self, objects: Objects, has_sessions: bool, is_own: bool = False) -> None:
        self._objects, self._guest, self._is_own = objects, Guest(objects, has_sessions), is_own
        self.name, self.namespace, self.set_name, self.pod_name = objects.name, objects.api.namespace, objects.set_name, objects.pod_name

    def __repr__(self) -> str:
        return f"<Sandbox {self.namespace}/{self.name}>"

    @property
    def summary(self) -> Summary:
        """Its state, maker, size, last use and end, as this object last read them. refresh() reads them again."""
        return self._objects.summary

    async def __aenter__(self) -> "Sandbox":
        return self

    async def __aexit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        if not self._is_own:
            self._guest.disconnect()
        elif error is None:
            await self.delete()
        else:
            await complete(lambda: self._objects.discard(self._objects.path))
            self._guest.disconnect()

    def forward(self, port: int | str, *,
                local_port: int | str | None = 0) -> contextlib.AbstractAsyncContextManager[int]:
        """For a `with` block: a port on 127.0.0.1 that leads to `port` at the guest's address, or else on its
        loopback. A connection that fails is reset, and the cause is logged.

        Every user of your machine can connect to it, and it serves 64 connections at a time. A pause or a move
        breaks them. After a half-close, a connection is reset when the guest is silent for 60 s."""
        return _entered(forward(self._objects, port, local_port))

    async def refresh(self, *, timeout: Duration | None = TIMEOUT) -> Summary:
        """Reads `summary` again, and returns it. This does not count as a use of the sandbox."""
        deadline = self._objects.deadline("refresh", timeout)
        await offload(lambda: self._objects.read(deadline), deadline)
        return self.summary

    async def pause(self, *, wait: bool = True, timeout: Duration | None = TIMEOUT) -> None:
        """Returns when the guest's memory and disk are in the registry. A timeout does not undo the request.
        Calls that are under way wait for resume(); new ones raise Paused.

        With wait=False, it returns when the pause has begun. Until the upload ends, only the guest's host has its
        state, and resume() cancels the upload."""
        deadline = self._objects.deadline("pause", timeout)
        await offload(lambda: self._objects.pause(deadline, wait), deadline)
        self._guest.disconnect()

    async def resume(self, *, timeout: Duration | None = TIMEOUT) -> None:
        """Returns when the sandbox is Ready again. Also resumes a set that is suspended for idleness."""
        deadline = self._objects.deadline("resume", timeout)
        await offload(lambda: self._objects.resume(deadline), deadline)
        self._guest.hurry()

    async def reboot(self, *, memory: Size | None = None, cpu: float | str | None = None, storage: Size | None = None,
                     timeout: Duration | None = TIMEOUT) -> Reboot:
        """Boots the guest from its own disk, with any size that is given, and returns when it is Ready. Its files stay.
        Its memory is lost, so earlier commands and processes raise CommandLost. It also resumes a paused sandbox.
        Only the start command gets its stop signal first, and ten seconds to end.

        A guest that cannot sync its files boots as after a power cut: a warning is logged, and the result's `synced`
        is False. What cannot work, such as less storage, raises ConditionError and changes nothing. It needs the right
        to edit the set. A timeout does not undo a reboot that has begun."""
        sizes, deadline = _reboot.sizes(cpu, memory, storage), self._objects.deadline("reboot", timeout)
        rebooted = await offload(lambda: _reboot.reboot(self._objects, sizes, deadline), deadline, cleans_up=True)
        self._guest.hurry()
        return rebooted

    async def set_domains(self, names: Names, *, timeout: Duration | None = TIMEOUT) -> None:
        """Replaces the domain list, and returns when the host enforces it. Connections to other names are cut off.
        An empty list closes the network, and None removes the list. A paused guest gets the list before it runs.
        It needs the right to edit the set. A timeout does not undo the edit.
        See docs/reference/client.md#changing-the-domain-list."""
        deadline = self._objects.deadline("set the domains", timeout)
        await offload(lambda: _domains.replace(self._objects, names, deadline), deadline)

    async def snapshot(self, name: str | None = None, *, ttl: Duration | None = None,
                       labels: Variables | None = None, timeout: Duration | None = TIMEOUT) -> str:
        """Returns the name of a new CocoonSnapshot once it is ready. It outlives the sandbox, and expires after
        `ttl`. snapshots() selects by `labels`, which are not inherited from the sandbox. A name that another snapshot
        or a build has raises NameTaken."""
        marks = _labels.checked(labels)
        chosen = random_name(self.name) if name is None else _values.object_name("snapshot", name)
        with validating_fields():
            seconds = _values.duration("ttl", ttl, may_be_zero=True)
        whole = None if seconds == math.inf else min(math.ceil(seconds), _TTL_MAX)
        deadline = self._objects.deadline(f"take snapshot {chosen}", timeout)
        outcome = ("The snapshot is still being taken, and may include what the guest does from now on; to cancel it, "
                   f"run: kubectl delete -n {self.namespace} cocoonsnapshot {chosen}")
        if name is not None:
            await offload(lambda: _snapshots.check_hides_no_build(self._objects.api, chosen, deadline), deadline)
        await offload(lambda: self._objects.snapshot(chosen, name is None, whole, deadline, labels=marks, outcome=outcome),
                      deadline)
        return chosen

    async def snapshots(self, *, labels: Selector | None = None, timeout: Duration | None = TIMEOUT) -> builtins.list[Snapshot]:
        """Those of snapshots() that have this sandbox's `set_name`, which includes those of an earlier sandbox of the same
        name."""
        query, objects, deadline = _labels.query(labels), self._objects, self._objects.deadline("list the snapshots", timeout)
        found = await offload(lambda: _snapshots.find_all(objects.api, query, deadline), deadline)
        await self.refresh(timeout=timeout)
        return [each for each in found if each.set_name == self.set_name]

    async def restore(self, snapshot: str | Snapshot, *, timeout: Duration | None = TIMEOUT) -> str | None:
        """Rolls the guest's memory and disk back to a snapshot or a named build, and returns when it is Ready. It also
        resumes a paused sandbox. The result names a snapshot of the replaced state, which is kept for a day, or until
        the sandbox is deleted; it is None if the guest had no state. Calls that are under way raise CommandLost.

        The snapshot may be of another sandbox with the same image and no more memory. This sandbox keeps its own spec,
        and so its own restrictions. It needs the right to edit the set.

        A snapshot that does not fit raises ConditionError. After an error, timeout or interrupt, the request is
        cancelled unless the guest is already being replaced, and the message says which."""
        name = _snapshots.name_of(snapshot)
        deadline = self._objects.deadline(f"roll back to {name}", timeout)
        replaced = await offload(lambda: _restore.restore(self._objects, name, deadline), deadline, cleans_up=True)
        self._guest.hurry()
        return replaced

    @overload
    async def fork(self, count: None = None, *, name: str | None = None, labels: Variables | None = None,
                   accept_missing_policies: bool = False, timeout: Duration | None = TIMEOUT) -> "Sandbox": ...

    @overload
    async def fork(self, count: int, *, name: str | None = None, labels: Variables | None = None,
                   accept_missing_policies: bool = False, timeout: Duration | None = TIMEOUT) -> "builtins.list[Sandbox]": ...

    async def fork(self, count: int | None = None, *, name: str | None = None, labels: Variables | None = None,
                   accept_missing_policies: bool = False, timeout: Duration | None = TIMEOUT) -> "Sandbox | builtins.list[Sandbox]":
        """A new sandbox with a copy of this one's memory and disk, including its secrets, and with its variables,
        labels, pod labels, domain list and time limits. Running programs continue in both, but only this one reports on
        them. `name` and `labels` are as for claim(). If a NetworkPolicy selects this sandbox and would miss the fork,
        the call raises ConditionError, unless `accept_missing_policies` is set.

        With `count`, from 1 to 1000, it returns a list of that many forks of one snapshot, which start concurrently.
        They are named NAME-1, NAME-2 and so on. After an error or interrupt, all of them are deleted.

        A fork usually runs on its source's host; see docs/reference/snapshots.md#forks-from-a-local-capture."""
        source, number = self._objects, 1 if count is None else _values.integer("count", count, 1, _FORKS_MAX)
        marks, suffixes = _labels.checked(labels), [""] if count is None else [f"-{index + 1}" for index in range(number)]
        copies = [Objects(source.api, SET, random_name("fork") if name is None else _names.sandbox_name(name, suffix))
                  for suffix in suffixes]
        snapshot = copies[0].name if name is None else random_name("fork")
        deadline = source.deadline(f"fork into {copies[0].name if count is None else f'{number} sandboxes'}", timeout)
        deadline.outcome = "No fork is created"
        # The snapshot must outlast a long wait for a quota.
        ttl = _FORK_SNAPSHOT_SECONDS + math.ceil(min(deadline.left(), 24 * _FORK_SNAPSHOT_SECONDS))

        def discard_snapshot() -> None:
            source.discard(f"cocoonsnapshots/{snapshot}")

        def prepare() -> None:
            if source.kind == SET and source.read(deadline).get("status", {}).get("suspendReason") == "Expired":
                raise Paused(f"{deadline.what}: the sandbox has expired, and so would its fork; call extend()")
            for copy in copies if name else ():
                copy.await_free_name(deadline)
            # With the forks' labels, another process finds the snapshot if this one dies.
            source.prepare_fork(snapshot, ttl, deadline, marks)
        try:
            await offload(prepare, deadline)
            await _create(copies, _specs.copy_of(snapshot, accepts=accept_missing_policies), deadline, marks, bool(name),
                          {_specs.SOURCE: self.name}, discard_snapshot)
        except BaseException:
            await complete(discard_snapshot)
            raise
        forks = [Sandbox(copy, self._guest.has_sessions, is_own=True) for copy in copies]
        return forks[0] if count is None else forks

    async def extend(self, until: Moment, *, timeout: Duration | None = TIMEOUT) -> datetime.datetime:
        """Sets when the cluster deletes the sandbox: at a time, or after a duration from now. Returns the time in
        force, which is earlier if the pool's maxClaimDuration ends first.
        See docs/reference/sets.md#time-limits."""
        end = _values.moment("until", until)
        objects, deadline = self._objects, self._objects.deadline("extend", timeout)
        patch = {"spec": _specs.lifecycle(objects.kind, until)}
        with deadline.requesting("The sandbox has the new end; refresh() shows it, and extend() changes it again"):
            return _specs.end_of(await offload(lambda: objects.patch(patch, deadline), deadline)) or end

    async def delete(self) -> None:
        """Deletes the sandbox, if it still exists. The cluster then deletes the guest, also a paused one."""
        await complete(lambda: self._objects.delete(self._objects.path))
        self._guest.disconnect()


@contextlib.asynccontextmanager
async def _entered(manager: contextlib.AbstractContextManager[int]) -> AsyncIterator[int]:
    """On a public method, this decorator would hide the signature from editors."""
    with manager as value:
        yield value


async def _connect(api_client: ApiClient | None, namespace: str | None) -> Api:
    if api_client and not hasattr(api_client, "rest_client"):
        raise TypeError("api_client must be a kubernetes.client.ApiClient, such as "
                        'kubernetes.config.new_client_from_config(context="name")')
    deadline = Deadline("load the kubeconfig", None)
    with deadline.waiting(Wait("Credentials", "its credential plugin has not finished, and may need you to log in")):
        return await offload(lambda: Api(api_client, namespace), deadline)


async def _create(wanted: Sequence[Objects], spec: Object, deadline: Deadline, labels: Object, are_names_chosen: bool,
                  annotations: Object | None = None, finish: Callable[[], None] | None = None) -> None:
    """Returns when all are Ready and `finish` has run, or else deletes all. Their guests start concurrently."""
    begun: dict[Objects, Future[Object]] = {}

    def await_all() -> None:
        for objects in wanted if are_names_chosen else ():
            objects.check_only_holder(deadline)
        for objects, creating in begun.items():
            objects.await_ready(creating.result(), deadline)

    def undo_all() -> None:
        for objects, creating in begun.items():
            objects.undo_create(creating)
    deadline.outcome = "The request is cancelled, and what it has created is deleted"
    try:
        for objects in wanted:
            begun[objects] = objects.begin_create(spec, annotations, labels)
            await offload(functools.partial(deadline.result, begun[objects]), deadline)
        await offload(await_all, deadline)
        if finish:
            await complete(finish)
    except BaseException:
        await complete(undo_all)
        raise


async def _create_one(objects: Objects, spec: Object, deadline: Deadline, labels: Object, is_name_chosen: bool,
                      annotations: Object | None = None) -> None:
    if is_name_chosen:
        await offload(lambda: objects.await_free_name(deadline), deadline)
    await _create([objects], spec, deadline, labels, is_name_chosen, annotations)


async def claim(pool: str, *, name: str | None = None, labels: Variables | None = None,
                env: Variables | None = None, secrets: Names = (), config_maps: Names = (),
                pod_labels: Variables | None = None, shutdown_time: Moment | None = None,
                timeout: Duration | None = TIMEOUT, namespace: str | None = None, api_client: ApiClient | None = None,
                sessions: bool | None = None, credentials: Mapping[str, str] | None = None,
                domains: Names = None) -> Sandbox:
    """Takes a guest from a CocoonPool, and returns when it is Ready. After an error or interrupt, the claim is deleted.

    `name` has up to 63 characters, and is random by default. If another sandbox has it, the call raises NameTaken; it
    waits for one that is being deleted. `labels` are for sandboxes() and `kubectl cocoon list -l`. Only `pod_labels`
    reach the pod, where a NetworkPolicy can select them.

    The keys of `config_maps`, `secrets` and `env` become its variables; the last wins. The cluster deletes the sandbox
    at `shutdown_time`, which is a time or a duration such as "2h". Without `api_client`, cluster and namespace come
    from the kubeconfig, or else from the pod. With sessions=False, each command is an exec of its own, which audit
    logs show.

    `credentials` maps domains that have a credential in the pool to the names of Secrets that replace it.
    With `domains`, such as ["api.example.com", "*.example.com:80"], the guest reaches only those names, which the pool must
    allow too. An empty list allows none."""
    if isinstance(pool, str) and ":" in pool:
        raise ValueError(f"{pool!r} is not a Kubernetes name, which a pool has; to boot an image, use create({pool!r})")
    pool, has_sessions = _values.object_name("pool", pool, "cocoonpool", "cpool"), uses_sessions(sessions)
    spec = _specs.without_empty({
        "poolRef": {"name": pool}, "podLabels": _specs.labels(pod_labels),
        "credentials": [{"domain": domain, "secretName": secret}
                        for domain, secret in _specs.credentials(credentials, _limits.CLAIM_CREDENTIALS_MAX).items()],
        **_specs.variables(env, secrets, config_maps), **_specs.lifecycle(CLAIM, shutdown_time)})
    spec = {**spec, **_specs.egress(domains)}
    chosen, marks = random_name(pool) if name is None else _names.sandbox_name(name), _labels.checked(labels)
    objects = Objects(await _connect(api_client, namespace), CLAIM, chosen)
    await _create_one(objects, spec, objects.deadline(f"claim from pool {pool}", timeout), marks, bool(name))
    return Sandbox(objects, has_sessions, is_own=True)


async def create(image: str | None = None, *, name: str | None = None, labels: Variables | None = None,
                 cpu: float | str | None = None, memory: Size | None = None, storage: Size | None = None,
                 spec: Mapping[str, object] | None = None, env: Variables | None = None, secrets: Names = (),
                 config_maps: Names = (), pod_labels: Variables | None = None, shutdown_time: Moment | None = None,
                 timeout: Duration | None = TIMEOUT, namespace: str | None = None, api_client: ApiClient | None = None,
                 sessions: bool | None = None, credentials: Mapping[str, str] | None = None,
                 domains: Names = None, snapshot: str | Snapshot | None = None, idle: Duration | None = None,
                 mounts: Mapping[str, str] | None = None, accept_missing_policies: bool = False) -> Sandbox:
    """Boots a container image in a CocoonSet of its own, without a pool. `cpu` is a number such as 2, and `memory`
    and the disk's `storage` are sizes such as "4Gi" or "4GB". After `idle` without use, such as "10m", the guest is
    suspended until the next call. `spec` has further fields of the set's spec. The sandbox admits no connection over
    the network but at the ports of its `service`, unless that spec has a false `denyIngress`.
    The other options are those of claim().

    `mounts` maps directories of the guest to images whose files appear there read-only, as in {"/data": "weights:v1"}.

    `credentials` maps domains to the names of Secrets, whose key the host adds to HTTPS requests. The guest then
    reaches only these domains and those of `domains` or `spec`.

    With `snapshot` instead of `image`, it starts a copy of that snapshot or named build. The copy has its size,
    pod labels, variables and restrictions, so `cpu`, `memory`, `storage`, `mounts` and `spec` are refused. `env`, `secrets`,
    `config_maps`, `pod_labels` and `credentials` add to the snapshot's, and `domains` replaces its list and
    credentials. A build passes on no credential or Secret. `accept_missing_policies` is as for Sandbox.fork().
    See docs/reference/snapshots.md#what-a-fork-inherits.

    Root's password is locked. Set `shutdown_time`, or a client that is killed leaves the sandbox running. See
    docs/reference/guests.md#images."""
    has_sessions, ending = uses_sessions(sessions), _specs.lifecycle(SET, shutdown_time)
    chosen, marks = random_name("sandbox") if name is None else _names.sandbox_name(name), _labels.checked(labels)
    if snapshot is None:
        image = _specs.image(image)
        settings = {**_specs.variables(env, secrets, config_maps), **_specs.disk(storage), **_specs.mounts(mounts)}
        whole = _specs.booting(image, cpu, memory, settings, _specs.labels(pod_labels), spec, credentials, domains,
                               {**ending, **_specs.idle(idle)})
        objects = Objects(await _connect(api_client, namespace), SET, chosen)
        await _create_one(objects, whole, objects.deadline(f"boot {image}", timeout), marks, bool(name))
        return Sandbox(objects, has_sessions, is_own=True)
    if any((image, cpu, memory, storage, spec)):
        raise ValueError("a snapshot has its own image, size and spec; pass those to build() instead, or resize the "
                         "sandbox with reboot()")
    if mounts:
        raise ValueError("a snapshot has its own mounts, because its guest has booted with them; pass mounts to build() instead")
    added, keys = _specs.variables(env, secrets, config_maps), _specs.credentials(credentials)
    own = {**_specs.egress(domains), **_specs.idle(idle), **ending,
           **({"podMetadata": {"labels": _specs.labels(pod_labels)}} if pod_labels else {})}
    source = _snapshots.name_of(snapshot)
    objects = Objects(await _connect(api_client, namespace), SET, chosen)
    deadline = objects.deadline(f"start from cocoonsnapshots/{source}", timeout)
    source = (await offload(lambda: _snapshots.find(objects.api, source, deadline), deadline))["metadata"]["name"]
    await _create_one(objects, {**_specs.copy_of(source, added, keys, accept_missing_policies), **own}, deadline, marks, bool(name),
                      {_specs.SOURCE: f"snapshot/{source}"})
    return Sandbox(objects, has_sessions, is_own=True)


async def build(context: Path = ".", *, dockerfile: Path = "Dockerfile", args: Variables | None = None,
                cpu: float | str | None = None, memory: Size | None = None, spec: Mapping[str, object] | None = None,
                storage: Size | None = None, mounts: Mapping[str, str] | None = None,
                pod_labels: Variables | None = None, credentials: Mapping[str, str] | None = None,
                domains: Names = None, command: str | None = None, ready: str | None = None, force: bool = False,
                on_log: Callable[[str], object] | None = None, timeout: Duration | None = 3600,
                namespace: str | None = None, api_client: ApiClient | None = None, target: str | None = None,
                systemd: bool = False, name: Names = None, keep_failed: bool = False) -> str:
    """Runs the steps of a Dockerfile in a guest, and returns the name of a snapshot for create(snapshot=...).
    Unless `force` is set, it reuses an equal build and the steps that earlier builds have kept. It boots each image
    first, to find out whether that, a mount, a ConfigMap or a Secret has changed. It needs the extra `build`, and
    raises BuildError.

    create(snapshot=...) also takes `name`, or each of a list, which moves here from an earlier build. With
    `keep_failed`, the guest of a failed step stays for an hour, and the error's `sandbox` names it.

    `dockerfile` is relative to the directory `context`, and `args` has values for ARG. `on_log` gets each line of the
    log, which otherwise goes to standard error. After the steps, the script `command` is started and keeps running, and
    the script `ready` is repeated until it succeeds. With `systemd`, the image's systemd becomes the init before them.
    `target` names the stage to build. The processes of a RUN end with it, as in Docker.
    `timeout` includes planning.

    Each sandbox starts the Dockerfile's ENTRYPOINT and CMD, unless the build has `command` or `systemd`. After the steps,
    the guest erases its free blocks and reboots, so a sandbox has only their files. The other options are those of
    create(), and apply to the build and to its sandboxes, except that those get neither `credentials` nor variables from
    Secrets. See docs/reference/builds.md."""
    directory, values = pathlib.Path(local_path(context)), _values.strings("args", args)
    choices = Choices([name] if isinstance(name, str) else list(name or ()), force, keep_failed, on_log)
    deadline = Deadline(f"build {directory}", timeout)

    def spec_for(image: str) -> Object:
        settings = {**agent_settings(cpu is not None), **_specs.disk(storage), **_specs.mounts(mounts)}
        return _specs.booting(image, cpu, memory, settings, _specs.labels(pod_labels), spec, credentials, domains)
    spec_for("image")  # bad options are refused before the cluster is contacted
    has_pod_command = bool(_specs.with_fields({"agent": {}}, spec)["agent"].get("command"))
    job = await offload(lambda: Job(directory, directory / local_path(dockerfile), values, target=target, command=command,
                                    ready=ready, has_systemd=systemd, has_pod_command=has_pod_command, deadline=deadline), deadline)
    return await job.run(await _connect(api_client, namespace), spec_for, choices)


async def attach(name: str, *, timeout: Duration | None = TIMEOUT, namespace: str | None = None,
                 api_client: ApiClient | None = None, sessions: bool | None = None) -> Sandbox:
    """The sandbox whose `name` that is, as `kubectl cocoon list` shows it. It need not be Ready, but for a claim
    without a guest, the call waits for one. Neither an error nor the end of a `with` block deletes it.

    If a set and a claim have the same name, the set is meant, unless you write "claim/NAME"."""
    given, name = name, _values.object_name("sandbox", name, "cocoonclaim", "cclaim", "claim", "cocoonset", "cs")
    api = await _connect(api_client, namespace)
    deadline = Deadline(f"sandbox {api.namespace}/{name}: attach", timeout)
    return Sandbox(await offload(lambda: _objects.find(api, name, _objects.kind_in(given), deadline), deadline), uses_sessions(sessions))


async def sandboxes(*, labels: Selector | None = None, timeout: Duration | None = TIMEOUT, namespace: str | None = None,
                    api_client: ApiClient | None = None, sessions: bool | None = None) -> list[Sandbox]:
    """All of the namespace, whoever made them: claims that have a guest, and every CocoonSet that is not a claim's
    or a pool's, also one from a manifest. The `summary` of each has its state, maker, size, last use, end, labels and
    source. They are all read with two requests.

    `labels` is a mapping such as {"run": "17"}, or a selector such as "run=17,attempt!=3". With it, the list also has
    the matching claims without a guest, whose `pod_name` is empty. You can refresh(), extend() and delete() those."""
    query = _labels.query(labels)
    api = await _connect(api_client, namespace)
    deadline = Deadline(f"list the sandboxes of {api.namespace}", timeout)
    found = await offload(lambda: deadline.result(in_background(lambda: _objects.find_all(api, query))), deadline)
    return [Sandbox(objects, uses_sessions(sessions)) for objects in found]


async def snapshots(*, labels: Selector | None = None, timeout: Duration | None = TIMEOUT, namespace: str | None = None,
                    api_client: ApiClient | None = None) -> list[Snapshot]:
    """The namespace's snapshots, oldest first, with builds and those that the cluster has taken by itself. It leaves out
    the steps that builds keep, and snapshots that are being deleted. `labels` is as for sandboxes()."""
    query = _labels.query(labels)
    api = await _connect(api_client, namespace)
    deadline = Deadline(f"list the snapshots of {api.namespace}", timeout)
    return await offload(lambda: _snapshots.find_all(api, query, deadline), deadline)


async def delete_snapshot(snapshot: str | Snapshot, *, timeout: Duration | None = TIMEOUT, namespace: str | None = None,
                          api_client: ApiClient | None = None) -> bool:
    """Deletes a snapshot, or the build with that name, and returns whether it existed. A build that has another name
    only loses this one. The cluster then deletes the snapshot's tags in the registry. Sandboxes that were started from
    it, or rolled back to it, are not affected."""
    name = _snapshots.name_of(snapshot)
    api = await _connect(api_client, namespace)
    deadline = Deadline(f"delete snapshot {api.namespace}/{name}", timeout)
    return await offload(lambda: _snapshots.delete(api, name, deadline), deadline)
