"""The Inspect sandbox type `cocoon`, with one VM for each sample."""
import asyncio
import errno
import logging
import os
import pathlib
import weakref
from typing import Any, Literal, overload

import yaml
from inspect_ai.util import (ExecResult, OutputLimitExceededError, SandboxEnvironment, SandboxEnvironmentConfigType,
                             SandboxEnvironmentLimits, SandboxTimeoutError, SandboxUnavailableError, sandboxenv)
from pydantic import BaseModel, ConfigDict

from .. import OutputTooLarge, Paused, Timeout, aio
from ._output import with_memory_note

_WITHOUT_PROGRAM = {"agent": {"command": ["sleep", "infinity"]}}  # as Inspect's own Docker sandbox replaces CMD
log = logging.getLogger(__name__)


class CocoonConfig(BaseModel):
    """One of `pool`, `image` and `dockerfile`; the last two with optional `cpu` and `memory`. A Dockerfile's directory
    is its context. `timeout` limits the wait for a VM. A sample has no network unless it asks: with `domains` it
    reaches only those names, and with `network` all that its pool and namespace allow."""
    model_config = ConfigDict(frozen=True, extra="forbid")

    pool: str | None = None
    image: str | None = None
    cpu: int | float | str | None = None
    memory: int | str | None = None
    namespace: str | None = None
    timeout: float | str | None = 600
    dockerfile: str | None = None
    domains: tuple[str, ...] | None = None
    network: bool = False


# Samples start concurrently. With this lock one of them builds, and the others reuse that build.
_builds: weakref.WeakValueDictionary[CocoonConfig, asyncio.Lock] = weakref.WeakValueDictionary()
# Even a build that is reused boots a guest, so its result is remembered until a task starts or ends.
_snapshots: dict[tuple[CocoonConfig, pathlib.Path], str] = {}


def _read(path: pathlib.Path) -> CocoonConfig:
    if path.name == "Dockerfile" or path.suffix == ".Dockerfile" or path.stem == "Dockerfile":
        return CocoonConfig(dockerfile=str(path))
    config = CocoonConfig.model_validate(yaml.safe_load(path.read_bytes()))
    return config.model_copy(update={"dockerfile": config.dockerfile and str(path.parent / config.dockerfile)})


def _log_build(line: str) -> None:
    log.log(logging.WARNING if line.startswith("Warning: line ") else logging.INFO, line)


async def _build(config: CocoonConfig, dockerfile: pathlib.Path) -> str:
    async with _builds.setdefault(config, asyncio.Lock()):
        if (key := (config, dockerfile.absolute())) not in _snapshots:
            _snapshots[key] = await aio.build(dockerfile.parent, dockerfile=dockerfile.name, cpu=config.cpu, memory=config.memory,
                                              spec=_WITHOUT_PROGRAM, namespace=config.namespace, on_log=_log_build)
        return _snapshots[key]


async def _start(config: SandboxEnvironmentConfigType | None) -> aio.Sandbox:
    if isinstance(config, str):
        config = _read(pathlib.Path(config))
    if isinstance(config, CocoonConfig) and sum(map(bool, (config.pool, config.image, config.dockerfile))) == 1:
        if config.network and config.domains is not None:
            raise ValueError("the sandbox `cocoon` takes either `domains` or `network: true`; remove one of them")
        options: dict[str, Any] = {"domains": None if config.network else config.domains or (),
                                   "namespace": config.namespace, "timeout": config.timeout}
        if config.dockerfile:
            return await aio.create(snapshot=await _build(config, pathlib.Path(config.dockerfile)), **options)
        if config.image:
            return await aio.create(config.image, cpu=config.cpu, memory=config.memory, **options)
        if config.pool and not (config.cpu or config.memory):
            return await aio.claim(config.pool, **options)
    raise ValueError("the sandbox `cocoon` needs a Dockerfile, or a CocoonConfig or a cocoon.yaml with either `pool`, or "
                     "`image` or `dockerfile` and its size, such as `pool: python`")


@sandboxenv(name="cocoon")
class CocoonEnvironment(SandboxEnvironment):
    """`box` is the sample's sandbox, for calls such as fork(): sandbox().as_type(CocoonEnvironment).box."""

    def __init__(self, box: aio.Sandbox) -> None:
        super().__init__()
        self.box = box

    @classmethod
    def config_files(cls) -> list[str]:
        return ["cocoon.yaml", "Dockerfile"]

    @classmethod
    def config_deserialize(cls, config: dict[str, Any]) -> BaseModel:
        return CocoonConfig.model_validate(config)

    @classmethod
    async def task_init(cls, task_name: str, config: SandboxEnvironmentConfigType | None) -> None:
        _snapshots.clear()

    @classmethod
    async def task_cleanup(cls, task_name: str, config: SandboxEnvironmentConfigType | None, cleanup: bool) -> None:
        _snapshots.clear()

    @classmethod
    async def sample_init(cls, task_name: str, config: SandboxEnvironmentConfigType | None,
                          metadata: dict[str, str]) -> dict[str, SandboxEnvironment]:
        box = await _start(config)
        log.info("task %s has sandbox %s/%s", task_name, box.namespace, box.name)
        return {"default": cls(box)}

    @classmethod
    async def sample_cleanup(cls, task_name: str, config: SandboxEnvironmentConfigType | None,
                             environments: dict[str, SandboxEnvironment], interrupted: bool) -> None:
        for environment in environments.values():
            await environment.as_type(cls).box.delete()

    async def exec(self, cmd: list[str], input: str | bytes | None = None, cwd: str | None = None, env: dict[str, str] | None = None,
                   user: str | None = None, timeout: int | None = None, timeout_retry: bool = True,
                   concurrency: bool = True) -> ExecResult[str]:
        try:
            done = await self.box.run(cmd, stdin=input or b"", cwd=cwd, env=env, user=user, timeout=timeout,
                                      limit=SandboxEnvironmentLimits.MAX_EXEC_OUTPUT_SIZE)
        except Timeout as error:
            raise SandboxTimeoutError(str(error), (error.stdout + error.stderr).decode(errors="replace"), reason="unknown") from error
        except OutputTooLarge as error:
            raise OutputLimitExceededError(SandboxEnvironmentLimits.MAX_EXEC_OUTPUT_SIZE_STR,
                                           (error.stdout + error.stderr).decode(errors="replace")) from error
        except Paused as error:
            raise SandboxUnavailableError(str(error)) from error
        if done.errno == errno.EACCES:
            raise PermissionError(done.errno, os.strerror(done.errno), cmd[0])
        return ExecResult(done.exit_code == 0, done.exit_code, done.text, with_memory_note(done.stderr, done))

    async def write_file(self, file: str, contents: str | bytes, *, user: str | None = None) -> None:
        await self.box.write(file, contents, in_place=True, user=user)

    @overload
    async def read_file(self, file: str, text: Literal[True] = True, *, user: str | None = None) -> str: ...

    @overload
    async def read_file(self, file: str, text: Literal[False], *, user: str | None = None) -> bytes: ...

    async def read_file(self, file: str, text: bool = True, *, user: str | None = None) -> str | bytes:
        try:
            data = await self.box.read(file, user=user, limit=SandboxEnvironmentLimits.MAX_READ_FILE_SIZE)
        except OutputTooLarge as error:
            raise OutputLimitExceededError(SandboxEnvironmentLimits.MAX_READ_FILE_SIZE_STR, None) from error
        return data.decode() if text else data
