"""The steps of a build, as calls of the functions in `script`. Pure.

ENV, USER and WORKDIR are appended to the guest's record of its image, so they apply to later steps and to every command
in every copy."""
import dataclasses
import enum
import shlex
from collections.abc import Iterable, Mapping, Sequence
from typing import NewType

from .._errors import printable
from .script import around

Word = NewType("Word", str)  # one word of the script, already quoted
KEPT_OWNER, USER_AS_OWNER = Word(":"), Word("''")
NOTHING = ":"
END_PROCESSES = "end_processes"  # follows each RUN. It spares those that ran before the first step
LINKS = "links"
PAUSED = "75"  # EX_TEMPFAIL
_TITLE_MAX = 200


@dataclasses.dataclass(frozen=True)
class Step:
    """`title` is for the log and for errors. `archives` names the tar archives that `code` needs.
    `meaning` is the code without what does not count for a kept step, or None if all of it counts."""
    title: str
    code: str
    archives: tuple[str, ...] = ()
    meaning: str | None = None
    may_be_slow: bool = False
    has_cache_mount: bool = False

    @property
    def short_title(self) -> str:
        text = printable(" ".join(self.title.split()))
        return text if len(text) <= _TITLE_MAX else text[:_TITLE_MAX] + "..."


class Ending(enum.StrEnum):
    """The code with which a part ends."""
    MORE = NOTHING
    INTERIM = "is_last=1"  # the script ends, and another may continue the build
    FINAL = "is_last=1; tidy"


@dataclasses.dataclass(frozen=True)
class Mount:
    """`preparation` is code that creates `source`. An empty `source` is a tmpfs."""
    target: str
    source: Word
    is_writable: bool
    preparation: str = NOTHING
    is_cache: bool = False


def literal(text: str) -> Word:
    return Word(shlex.quote(text))


def expanded(text: str) -> Word:
    """The guest replaces $NAME and ${NAME...} in it by the variables of that step. It substitutes no command."""
    if "$" not in text:
        return literal(text)
    escaped = text.replace("\\", "\\\\").replace('"', '\\"').replace("`", "\\`").replace("$(", "\\$(")
    return Word(f'"$(value {shlex.quote(escaped)})"')


def run(words: Sequence[str], as_user: str = "", variables: Mapping[str, str] | None = None,
        mounts: Sequence[Mount] = ()) -> str:
    """The command runs as `as_user`, or else as the user of USER. `variables` override ENV."""
    assignments = [f"{name}={value}" for name, value in (variables or {}).items()]
    if assignments and "=" in words[0]:  # env would take the program's name for another assignment
        words = ["/bin/sh", "-c", 'exec "$0" "$@"', *words]
    command = " ".join([literal(as_user), *(['"$env" --'] if assignments else []), shlex.join([*assignments, *words])])
    if not mounts:
        return f"as {command}"
    lines = [f"{mount.preparation}\nnote_stubs {literal(mount.target)}\n"
             f'set -- "$@" {mount.source} "$path" {"rw" if mount.is_writable else "ro"}' for mount in mounts]
    return "\n".join(["require_mounts", "set --", *lines, f'"$guest" hosted run-mounted "$@" -- {command}', "remove_stubs"])


def with_program(path: str, text: str, code: str) -> str:
    """`code` runs while the file at `path`, in a new directory, has that text."""
    directory, file = literal(path.rpartition("/")[0]), literal(path)
    return f"mkdir {directory}\nprintf %s {literal(text)} >{file}\nchmod 755 {file}\n{code}\nrm -r {directory}"


def bind_mount(target: str, is_writable: bool, archive: str, number: int) -> Mount:
    """The archive has one source."""
    directory = f'"$work"/mounts/{number}'
    return Mount(target, Word('"$source"'), is_writable,
                 f'extract {archive} {directory}\nchoose() {{ source=$1; }}\neach {directory}/0* choose')


def cache_mount(target: str, is_writable: bool, name: str, owner: str, mode: str) -> Mount:
    """The steps of a stage share the directory `name`."""
    directory = Word(f'"$caches"/{name}')
    return Mount(target, directory, is_writable, f"[ -d {directory} ] || {{ mkdir -p {directory}; "
                 f"chown {literal(owner)} {directory}; chmod {literal(mode)} {directory}; }}", is_cache=True)


def variable(name: str, value: Word) -> str:
    """As an assignment, because only that fails when its expansion does."""
    return f'text={shlex.quote(name + "=")}{value}\nrecord env "$text"'


def user(name: Word) -> str:
    return f"record user {name}"


def workdir(path: Word, owner: Word = USER_AS_OWNER) -> str:
    return f"set_workdir {path} {owner}"


def from_archive(archive: str) -> str:
    """For copy(). The archive has each source at path_in_archive(). A file NUMBER.unpack marks a source as a tar
    archive to unpack, and is a script that sets the owners of its entries. A file LINKS has lines of own_link()."""
    return f'extract {archive} "$files"'


def own_link(name: str, uid: int, gid: int) -> bytes:
    """Returns a script line that restores the owner of a symbolic link, since busybox's tar gives each link to root."""
    return f"chown -h {uid}:{gid} {literal(name)}\n".encode(errors="surrogateescape") if uid or gid else b""


def path_in_archive(number: int, name: str) -> str:
    base = name.rpartition("/")[2]
    return f"{number:06}/{'_' if base in ('', '.') else base}"


def from_upload(archive: str, path: str, has_matches: bool) -> str:
    """For copy(). With `has_matches`, `path` is a directory that has only the matches of a wildcard."""
    return f"gather_upload {literal(archive)} {literal(path)} {'matches' if has_matches else ''}"


def from_text(number: int, name: str, text: str) -> str:
    """For copy(), which takes it after the sources of an archive."""
    directory = f'"$files"/text{number:06}'
    return f"mkdir -p {directory}\nprintf %s {literal(text)} >{directory}/{literal(name.rpartition('/')[2])}"


def copy(sources: Sequence[str], destination: Word, owner: Word, mode: str) -> str:
    """An empty `owner` means USER, and an empty `mode` keeps the modes of the sources. A numeric mode is padded to five
    digits, or GNU's chmod would keep the set-id bits of a directory."""
    return "\n".join([*sources, f"copy {owner} {literal(mode.zfill(5) if mode.isdecimal() else mode)} {destination}"])


# A guest that reboots after this starts no init system, so that systemd() can start it as in a new guest.
UNLINK_INIT = "rm -f /.cocoon/init"


def systemd(is_required: bool) -> Step:
    return Step("systemd" if is_required else "systemd, if it is installed", f"start_systemd {'fail' if is_required else 'warn'}")


def start(shell: Sequence[str], command: str | None, ready: str | None, context: str = "''") -> Step:
    """`command` keeps running, and so is part of the snapshot. `ready` is repeated until it succeeds. Both have the
    present USER, WORKDIR and ENV, unless they get a `context` from other_context()."""
    begin = f"start {context} {shlex.join([*shell, command])}\n" if command else ""
    return Step("the start command", f"{begin}await {context} {shlex.join([*shell, ready or ':'])}")


def other_context(as_user: str, directory: str, variables: Mapping[str, str], present: Mapping[str, str]) -> str:
    """For start(). `present` has the variables of ENV, which `variables` replace."""
    unset = [word for name in present if name not in variables for word in ("-u", name)]
    assignments = [f"{name}={value}" for name, value in variables.items() if present.get(name) != value]
    return " ".join([literal(as_user), '"$env"', shlex.join([*unset, "--", *assignments, "/bin/sh", "-c", 'cd "$0" && exec "$@"', directory])])


def heading(steps: Sequence[Step], index: int) -> str:
    """The line of the log with which that step begins."""
    return f"[{index + 1}/{len(steps)}] {steps[index].short_title}"


def _code_of(steps: Sequence[Step], indices: range) -> str:
    return "".join(f"step {index + 1} {shlex.quote(heading(steps, index))} "
                   f"{shlex.quote(steps[index].short_title.partition(':')[0])}\n{steps[index].code}\n" for index in indices)


def script(steps: Sequence[Step], first: int = 0, end: int | None = None) -> bytes:
    """For steps[first:end]. With `end`, it stops at that step with the exit code PAUSED."""
    pause = "" if end is None else f'echo {end + 1} >"$state/step"; exit {PAUSED}\n'
    return around(f"{{\n{_code_of(steps, range(len(steps))[first:end])}tidy\n{pause}}} 3<&- 4>&-")


def script_for_parts(variables: Iterable[str]) -> bytes:
    """It prints a line when it waits for a part, and then reads the number of the parts before that one.
    `variables` are those of ENV so far, which must not affect a script that begins after a kept step."""
    return around("parts", variables)


def part(steps: Sequence[Step], indices: range, ending: Ending) -> bytes:
    return f"{_code_of(steps, indices)}{ending}\n".encode(errors="surrogateescape")
