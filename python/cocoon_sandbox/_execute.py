"""Runs one program or one file tool of cocoon-guest to its end. Paths are taken as they are."""
import errno
import posixpath
from collections.abc import Iterator, Mapping

from ._call import Call, Feeder
from ._command import Command
from ._deadline import Deadline
from ._errors import Unsupported, excerpt, file_error, local_errno
from ._guest import Guest
from ._protocol import Exit, Fields
from ._streams import Collector, Source
from ._waiting import from_thread, offload

User = str | int | None
ERRNO_MAX = 125
FROM_ROOT: Fields = [("cwd", "/")]  # for a tool with absolute paths, which would otherwise create a deleted WORKDIR again
NEWER_TOOLS = ("rename", "watch", "describe", "account", "notes")  # since 0.5.0


def operand(path: str) -> str:
    """Begins with / or ./, so that no program takes it for an option or for standard input."""
    return posixpath.join(".", path)


def user_field(user: User) -> tuple[str, User]:
    if user == "" or isinstance(user, (bool, bytes, tuple, list, float)):
        raise ValueError(f'user must be a name or number such as "app", 1000 or "1000:100", or None, not {user!r}')
    return "user", user


def _assignments(env: Mapping[str, str]) -> list[str]:
    return [f"{name}={value}" for name, value in env.items()]


def request(words: list[str], cwd: str, env: Mapping[str, str], user: User) -> Fields:
    return [*(("arg", word) for word in words), *(("env", item) for item in _assignments(env)),
            ("cwd", operand(cwd)), user_field(user)]


async def execute_alone(guest: Guest, deadline: Deadline, collector: Collector, words: list[str], source: Source,
                        cwd: str = ".", draft: str = "") -> Exit:
    """In an exec of its own. After an error, the guest's file `draft` is removed."""
    command = Command(guest.objects, deadline, from_thread(collector.take, deadline))
    return Exit(await offload(lambda: command.run(words, source, operand(cwd), draft), deadline, cleans_up=True))


async def execute(guest: Guest, deadline: Deadline, collector: Collector, words: list[str], source: Source, cwd: str,
                  env: Mapping[str, str], user: User) -> Exit:
    """In the session, if the guest has one."""
    call = Call(guest, deadline, request(words, cwd, env, user), feeder=Feeder(source.chunks()), collector=collector)
    try:
        return await call.run()
    except Unsupported:
        if call.was_sent or user is not None:
            raise
    # A shell after env would drop names such as a.b. Without nice, env would take a program named a=b for a variable.
    prefix = ["env", "--", *_assignments(env), *(["nice", "-n", "0"] if "=" in words[0] else [])] if env else []
    return await execute_alone(guest, deadline, collector, prefix + words, source, cwd)


async def run_tool(guest: Guest, deadline: Deadline, collector: Collector, tool: str, path: str, user: User,
                   *words: str | int | None, chunks: Iterator[bytes] | None = None) -> bytes:
    """Returns the output that `collector` has kept. Raises FileError with the tool's errno."""
    fields: Fields = [("tool", 1), ("arg", tool), ("arg", path), *(("arg", word) for word in words), user_field(user),
                      *(FROM_ROOT if path.startswith("/") and tool != "rename" else ())]
    ended = await Call(guest, deadline, fields, feeder=Feeder(chunks) if chunks else None, collector=collector).run()
    check_tool(deadline, collector, ended, tool, path)
    return collector.kept()[0]


def check_tool(deadline: Deadline, collector: Collector, ended: Exit, tool: str, path: str) -> None:
    if local_errno(ended.code) == errno.ENOSYS and tool in NEWER_TOOLS:
        raise Unsupported(f"{deadline.what}: this needs a guest that a node of 0.5.0 or later has booted; "
                          "use a new sandbox, from a new pool if it has one")
    if 0 < ended.code <= ERRNO_MAX:
        cause = excerpt(collector.kept()[1]).removeprefix("cocoon-guest: ").removeprefix(f"{tool} {path}: ")
        raise file_error(f"{deadline.what}: {cause}", local_errno(ended.code), path)
    collector.result(ended.code, check=True, out_of_memory=ended.out_of_memory)
