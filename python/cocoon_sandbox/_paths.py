"""What a caller's path names, in the guest and on this machine. As in a shell, a leading ~ is a home directory.
Nothing else is expanded."""
import contextlib
import os
import pathlib
import posixpath
import re

from ._call import repeating
from ._deadline import Deadline
from ._errors import FileError, Unsupported
from ._execute import User, execute, run_tool
from ._guest import Guest
from ._streams import Collector, Source

Path = str | os.PathLike[str]
TILDE = re.compile(r"~([A-Za-z_][-\w.]*)?(?=/|\Z)")
VARIABLE = re.compile(r"\$([A-Z_]+|\{[A-Z_]+\})/")
ACCOUNTS_BYTES_MAX = 4 << 20


def _text(path: object) -> str:
    if not isinstance(path, (str, bytes, os.PathLike)):
        raise TypeError(f'a path must be a string such as "~/notes.txt" or a pathlib.Path, not {type(path).__name__}')
    text = os.fsdecode(path)
    if VARIABLE.match(text):
        raise ValueError(f'{text!r}: variables in paths are not expanded; write "~/name" for the home directory, '
                         f"or {'./' + text!r} if that is the name")
    return text


def _no_account(text: str) -> ValueError:
    return ValueError(f'{text!r}: there is no such user; write "~/name" for the home directory, '
                      f"or {'./' + text!r} if that is the name")


def names_directory(text: str) -> bool:
    """Whether its spelling shows that, so that a file goes into it."""
    return posixpath.basename(text) in ("", ".", "..")


def local_path(path: Path) -> str:
    """Ends with a slash if its spelling shows that it is a directory.

    A guest can name a file ~. That name, from list() or from a listing of a download, must not lead to the user's
    home directory, so a path that could be such a name is refused."""
    text = _text(path).replace(os.sep, "/")
    expanded = os.path.expanduser(text) if TILDE.match(text) else text
    first, slash, _ = text.partition("/")
    if expanded != text and (not slash or os.path.lexists(first)):
        home = expanded if slash else text + "/"
        raise ValueError(f"{text!r} is ambiguous; write {home!r} for the home directory, or {'./' + text!r} for the "
                         f"entry named {first} in the working directory")
    if TILDE.match(expanded) and slash:
        raise _no_account(text)
    return posixpath.join(expanded, "") if names_directory(text) else expanded


def guest_path(path: Path) -> str:
    """It may still begin with ~."""
    return _text(path.as_posix() if isinstance(path, pathlib.PurePath) else path)


async def expand(guest: Guest, text: str, user: User, deadline: Deadline) -> str:
    """Replaces ~ by $HOME of the user's commands, and ~name by that account's home. Only such a path costs a request.
    The result for a home directory itself ends with a slash."""
    if not (match := TILDE.match(text)):
        return text
    home = await repeating(lambda: _home(guest, match[1], user, deadline))
    if home is None and "/" in text:
        raise _no_account(text)
    return text if home is None else f"{home.rstrip('/')}/{text[match.end():].lstrip('/')}"


async def _home(guest: Guest, account: str | None, user: User, deadline: Deadline) -> str | None:
    async def output_of(*words: str) -> str:
        collector = Collector(deadline.what, ACCOUNTS_BYTES_MAX)
        await execute(guest, deadline, collector, list(words), Source(b""), ".", {}, user)
        return collector.kept()[0].decode(errors="surrogateescape")

    async def read(path: str) -> str:
        collector = Collector(deadline.what, ACCOUNTS_BYTES_MAX)
        try:
            with contextlib.suppress(FileNotFoundError, PermissionError):
                await run_tool(guest, deadline, collector, "read", path, user)
        except Unsupported:
            return await output_of("cat", path)
        return collector.kept()[0].decode(errors="surrogateescape")

    async def home_where(field: int, value: str) -> str | None:
        accounts = (line.split(":") for line in (await read("/etc/passwd")).split("\n"))
        return next((fields[5] or "/" for fields in accounts if len(fields) > 5 and fields[field] == value), None)

    if account:
        return await home_where(0, account)
    if (home := await output_of("/bin/sh", "-c", 'printf %s "$HOME"')).startswith("/"):
        return home
    # The image has no shell. As for commands, a user without an account has the home /.
    uid = re.search(r"^Uid:\s+(\d+)", await read("/proc/self/status"), re.MULTILINE)
    if not uid:
        raise FileError(f"{deadline.what}: the guest's home directory is unknown; give an absolute path")
    return await home_where(2, uid[1]) or "/"
