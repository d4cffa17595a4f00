"""The steps of a build, and the shell script that runs them all in the guest. Pure.

The script needs no client once it has started, and keeps its log and outcome in the guest. ENV, USER and WORKDIR are
appended to the guest's record of its image, so they apply to later steps and to every command in every copy."""
import dataclasses
import re
import shlex
from collections.abc import Mapping, Sequence
from typing import NewType

from .._errors import printable

Word = NewType("Word", str)  # one word of the script, already quoted
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
IMAGE_RECORD, RECORD_BYTES = "/.cocoon/image", 256 << 10  # a guest does not boot with a record of more than 1 MiB
READY_ATTEMPTS = 600  # with a second between two
END_MARK = "The steps have ended in"  # in the log. It continues a line that the last step has left unfinished
_TITLE_MAX = 200

# Argument: the build's directory. Its parent process is cocoon-guest. Steps get a pipe, because a user cannot open
# root's file as /dev/stdout. A daemon may keep that pipe open, so the end is found in the log instead.
_SCRIPT = r"""state=$1 guest=/proc/$PPID/exe directory=$PWD
(set -C; echo $$ >"$state/pid") 2>/dev/null || exit 0
PATH=@PATH@
unset HOME
umask 022
cd /
fail() { printf '%s\n' "$*"; exit 1; }
step() { echo "$1" >"$state/step"; printf '%s\n' "$2"; }
as() { "$guest" hosted run "$@"; }
value() { as '' /bin/sh -c "printf %s \"$1\""; }
record() {
    printf '%s=%s\000' "$1" "$2" >>@IMAGE_RECORD@
    [ "$(wc -c <@IMAGE_RECORD@)" -le @RECORD_BYTES@ ] || fail "All ENV, USER and WORKDIR exceed @RECORD_BYTES@ bytes"
}
resolve() { case $1 in /*) path=$1 ;; *) path=${directory%/}/$1 ;; esac; }
find_owner() { owner=$(as "$1" /bin/sh -c 'PATH=$0; echo "$(id -u):$(id -g)"' "$PATH"); }
make_directory() {
    [ ! -d "$1" ] || return 0
    make_directory "$(dirname "$1")"
    [ -d "$1" ] || { mkdir "$1"; chown "$owner" "$1"; }
}
set_user() { record user "$1"; }
set_workdir() {
    resolve "$1"
    [ -d "$path" ] || { find_owner ''; make_directory "$path"; }
    directory=$(cd "$path" && pwd)
    record workdir "$directory"
}
merge() {
    for entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do
        if [ -e "$entry" ] || [ -L "$entry" ]; then place "$entry" "$2/${entry##*/}"; fi
    done
}
place() {
    if [ -d "$1" ] && [ ! -L "$1" ] && [ -d "$2" ]; then
        [ -L "$2" ] || { chown "$(stat -c %u:%g "$1")" "$2"; chmod "$(stat -c %a "$1")" "$2"; }
        merge "$1" "$2"
    else
        rm -f "$2"
        mv "$1" "$2"
    fi
}
copy() {
    files=$state/files mode=$3
    find_owner "$2"
    resolve "$4"
    mkdir "$files"
    tar -x -p -o -f "$state/archives/$1" -C "$files"
    [ "$owner" = 0:0 ] || chown -hR "$owner" "$files"
    [ -z "$mode" ] || find "$files" ! -type l -exec chmod "$mode" {} +
    shift 4
    [ $# = 1 ] || path=$path/
    for source; do
        if [ -d "$files/$source" ] && [ ! -L "$files/$source" ]; then
            make_directory "$path"
            merge "$files/$source" "$path"
        else
            case $path in */ | */.) make_directory "$path" ;; *) make_directory "$(dirname "$path")" ;; esac
            target=$path
            [ ! -d "$path" ] || target=$path/${source##*/}
            place "$files/$source" "$target"
        fi
    done
    rm -rf "$files"
}
start() { { as '' "$@" || echo $? >"$state/start-failed"; } </dev/null >>"$state/start.log" 2>&1 & }
await() {
    for _ in $(seq @READY_ATTEMPTS@); do
        code=0
        as '' "$@" >"$state/ready.log" 2>&1 || code=$?
        [ ! -e "$state/start-failed" ] || { tail -n 50 "$state/start.log"; fail "The start command has failed"; }
        [ $code != 0 ] || return 0
        sleep 1
    done
    tail -n 50 "$state/start.log" "$state/ready.log"
    fail "The ready command has failed @READY_ATTEMPTS@ times"
}
steps() {
    as 0 /bin/sh -c : || fail "This guest cannot run builds: it needs a node of 0.6.0 or later"
@STEPS@
}
{
    (set -e; steps) </dev/null
    code=$?
    rm -rf "$state/archives" "$state/script"
    sync
    (echo 3 >/proc/sys/vm/drop_caches) 2>/dev/null
    echo "@END_MARK@ ${state##*/}"
    until grep -q "@END_MARK@ ${state##*/}" "$state/log"; do sleep 1; done
    echo $code >"$state/draft" && mv "$state/draft" "$state/code"
} 2>&1 | cat >>"$state/log"
"""
_CONSTANTS = {"PATH": PATH, "IMAGE_RECORD": IMAGE_RECORD, "RECORD_BYTES": RECORD_BYTES, "READY_ATTEMPTS": READY_ATTEMPTS,
              "END_MARK": END_MARK}


@dataclasses.dataclass(frozen=True)
class Step:
    """`title` is for the log and for errors. `archive` names the tar archive that `code` needs."""
    title: str
    code: str
    archive: str = ""

    @property
    def short_title(self) -> str:
        text = printable(" ".join(self.title.split()))
        return text if len(text) <= _TITLE_MAX else text[:_TITLE_MAX] + "..."


def literal(text: str) -> Word:
    return Word(shlex.quote(text))


def expanded(text: str) -> Word:
    """The guest replaces $NAME and ${NAME...} in it by the variables of that step. It substitutes no command."""
    if "$" not in text:
        return literal(text)
    escaped = text.replace("\\", "\\\\").replace('"', '\\"').replace("`", "\\`").replace("$(", "\\$(")
    return Word(f'"$(value {shlex.quote(escaped)})"')


def run(words: Sequence[str], as_user: str = "", variables: Mapping[str, str] | None = None) -> str:
    """Without `as_user`, that of USER. ENV overrides `variables`."""
    assignments = [f"{name}={value}" for name, value in (variables or {}).items()]
    return f'env -- {shlex.join(assignments)} "$guest" hosted run {shlex.join([as_user, *words])}'


def variable(name: str, value: Word) -> str:
    """As an assignment, because only that fails when its expansion does."""
    return f'text={shlex.quote(name + "=")}{value}\nrecord env "$text"'


def user(name: Word) -> str:
    return f"set_user {name}"


def workdir(path: Word) -> str:
    return f"set_workdir {path}"


def copy(archive: str, sources: Sequence[str], destination: Word, owner: Word, mode: str) -> str:
    """`sources` are paths in the archive. An empty `owner` is USER, and an empty `mode` keeps those of the archive."""
    return f"copy {shlex.quote(archive)} {owner} {shlex.quote(mode)} {destination} {shlex.join(sources)}"


def start(shell: Sequence[str], command: str | None, ready: str | None) -> str:
    """`command` keeps running, and so is part of the snapshot. `ready` is repeated until it succeeds."""
    begin = f"start {shlex.join([*shell, command])}\n" if command else ""
    return f"{begin}await {shlex.join([*shell, ready or ':'])}"


def script(steps: Sequence[Step]) -> bytes:
    lines = (f"step {number} {shlex.quote(f'[{number}/{len(steps)}] {step.short_title}')}\n{step.code}"
             for number, step in enumerate(steps, 1))
    parts = {**_CONSTANTS, "STEPS": "\n".join(lines)}
    return re.sub("@([A-Z_]+)@", lambda found: str(parts[found[1]]), _SCRIPT).encode(errors="surrogateescape")
