"""The shell script that runs the steps of a build in the guest, and the one that reports on it.

A script that has all its steps needs no client once it has started. Otherwise it asks for them, a part at a time. It
arrives on standard input, and its parts and log are in memory, so none of them reaches the disk.
Steps may remove programs, so the log, the progress and the outcome need only the shell."""
import re
from collections.abc import Iterable

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
IMAGE_RECORD, RECORD_BYTES = "/.cocoon/image", 256 << 10  # a guest does not boot with a record of more than 1 MiB
READY_ATTEMPTS = 600  # with a second between two
# The log is a ring of files. Each begins with the number of lines before it.
LOG_FILES, FILE_LINES, LINE_BYTES = 50, 200, 1000

# Both scripts take two arguments: the build's directory on the disk, and its directory in memory. The process is
# checked before the outcome, because it writes the outcome before it ends. Once systemd runs, the process is not
# visible.
PROGRESS = """exec 2>/dev/null
state=absent code= step= newest=0
[ ! -d "$1" ] || state=new
if [ -e "$1/pid" ]; then
    read -r pid <"$1/pid"
    read -r words <"/proc/$pid/cmdline"
    case $words in *"$1"*) state=running ;; *) state=lost ;; esac
    if [ -z "$pid" ] || [ -e "$2/systemd" ]; then state=running; fi
fi
read -r code <"$1/code"
read -r step <"$1/step"
for file in "$2"/log.*; do
    if read -r first <"$file" && [ "$first" -gt $newest ]; then newest=$first; fi
done
echo "${code:-$state} ${step:-0} $newest"
"""

_LOG = r"""
say() { printf '%s %s\n' "$mark" "$*"; }
fail() { say "$*"; exit 1; }
step() { echo "$1" >"$state/step"; title=$3; say "$2"; }
warn() { say "Warning: $title: $*"; }
put() {
    [ $((count % @FILE_LINES@)) != 0 ] || { exec >"$memory/log.$((count / @FILE_LINES@ % @LOG_FILES@))"; echo $count; }
    printf '%.@LINE_BYTES@s\n' "$1"
    count=$((count + 1))
}
keep_log() {
    count=0 LC_ALL=C
    while IFS= read -r line; do
        case $line in *"$mark "*) ;; *) put "$line"; continue ;; esac
        [ -z "${line%%"$mark "*}" ] || put "${line%%"$mark "*}"
        line=${line#*"$mark "}
        case $line in "exit "*) echo "${line#exit }" >"$state/code"; kill $$; break ;; esac
        put "$line"
    done
    exec >/dev/null
    ! command -v cat || exec cat
    while read -r line; do :; done
}"""

# Process 1 adopts the processes that a step leaves running, and they are in the script's cgroup. A process that ends
# during a search leaves children that the search has missed, so two equal searches in a row must find none. The
# script's parent is no orphan, although process 1 adopts it once the session that started it has ended.
_PROCESSES = r"""
as() { "$guest" hosted run "$@"; }
value() { as '' /bin/sh -c "printf %s \"$1\""; }
find_orphans() {
    children= orphans=
    read -r children </proc/1/task/1/children || :
    read -r own </proc/$$/cgroup || :
    for child in $children; do
        case " $known " in *" $child "*) continue ;; esac
        if read -r group 2>/dev/null </proc/$child/cgroup && [ "$group" = "$own" ]; then orphans="$orphans $child"; fi
    done
}
end_processes() {
    before=none
    while find_orphans; [ -n "$orphans" ] || [ "$children" != "$before" ]; do
        before=$children
        [ -z "$orphans" ] || { before=none; kill -9 $orphans 2>/dev/null || :; }
    done
}
start() { /bin/sh -c '"$@" || { echo >"$0"; } 2>/dev/null' "$memory/start-failed" $enter "$guest" hosted run "$@" & }
await() {
    for _ in $(seq @READY_ATTEMPTS@); do
        code=0
        $enter "$guest" hosted run "$@" >"$memory/ready" 2>&1 || code=$?
        [ ! -e "$memory/start-failed" ] || fail "The start command has failed"
        [ $code != 0 ] || return 0
        sleep 1
    done
    tail -n 50 "$memory/ready"
    fail "The ready command has failed @READY_ATTEMPTS@ times"
}"""

# The supervisor runs /.cocoon/init when it next starts the pod's command. systemd must not hide or empty /tmp.
_SYSTEMD = r"""
start_systemd() {
    for program in /lib/systemd/systemd /usr/lib/systemd/systemd ''; do [ ! -x "$program" ] || break; done
    [ -z "$program" ] || [ ! -e /.cocoon/cocoon-guest ] || ln -sf $program /.cocoon/init
    [ "$(cat /proc/1/comm)" != systemd ] || { await_systemd "$1"; return 0; }
    [ -n "$program" ] || { [ "$1" = warn ] || fail "The image has no systemd; install it with RUN"; return 0; }
    [ -d /sys/fs/cgroup/commands/main ] || { $1 "An image with its own kernel keeps its own init"; return 0; }
    mkdir -p /etc/systemd/system /etc/tmpfiles.d
    [ -e /etc/systemd/system/tmp.mount ] || ln -s /dev/null /etc/systemd/system/tmp.mount
    [ -e /etc/tmpfiles.d/tmp.conf ] || echo 'd /tmp 1777 root root -' >/etc/tmpfiles.d/tmp.conf
    : >"$memory/systemd"
    echo 1 >/sys/fs/cgroup/commands/main/cgroup.kill || :
    for _ in $(seq 60); do
        ! read -r init 2>/dev/null </sys/fs/cgroup/commands/init/init.scope/cgroup.procs || break
        sleep 1
    done
    if [ -z "$init" ]; then
        rm -f /.cocoon/init "$memory/systemd"
        $1 "systemd has not started; it needs a node of 0.7.0 or later"
        return 0
    fi
    enter="nsenter -t $init -p -m -C" guest=/.cocoon/cocoon-guest
    await_systemd "$1"
}
await_systemd() {
    for _ in $(seq @READY_ATTEMPTS@); do
        case $($enter systemctl is-system-running 2>/dev/null) in
        running) return 0 ;;
        degraded) warn "these units have failed:"; $enter systemctl --failed --no-legend --plain; return 0 ;;
        esac
        sleep 1
    done
    $1 "systemd has not finished its start"
}"""

# A COPY first gathers its sources, each in a directory of its own below $files.
_FILES = r"""
record() {
    printf '%s=%s\000' "$1" "$2" >>@IMAGE_RECORD@
    size=$(wc -c <@IMAGE_RECORD@)
    [ $size -le @RECORD_BYTES@ ] || fail "All ENV, USER and WORKDIR exceed @RECORD_BYTES@ bytes"
}
resolve() { case $1 in /*) path=$1 ;; *) path=${directory%/}/$1 ;; esac; }
find_owner() {
    owner=
    [ "$1" = : ] || owner=$(as "$1" /bin/sh -c 'PATH=$0; user=$(id -u) && echo "$user:$(id -g)"' "$PATH")
}
make_directory() {
    [ ! -d "$1" ] || return 0
    make_directory "$(dirname "$1")"
    [ -d "$1" ] || { mkdir "$1"; [ -z "$owner" ] || chown "$owner" "$1"; }
}
set_workdir() {
    resolve "$1"
    [ -d "$path" ] || { find_owner "$2"; make_directory "$path"; }
    directory=$(cd "$path" && pwd)
    record workdir "$directory"
}
each() {
    for entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do
        if [ -e "$entry" ] || [ -L "$entry" ]; then "$2" "$entry" "$3"; fi
    done
}
place_in() { place "$1" "$2/${1##*/}"; }
place() {
    if [ -d "$1" ] && [ ! -L "$1" ] && [ -d "$2" ]; then
        [ -L "$2" ] || { chown "$(stat -c %u:%g "$1")" "$2"; chmod "0000$(stat -c %a "$1")" "$2"; }
        each "$1" place_in "$2"
    else
        if [ -e "$2" ] || [ -L "$2" ]; then rm -f "$2"; fi
        mv "$1" "$2"
    fi
}
extract() {
    mkdir -p "$2"
    tar -x -p -f "$work/$1" -C "$2"
    [ ! -e "$2/links" ] || (cd "$2"; . ./links)
}
gather_upload() {
    mkdir -p "$work/upload"
    tar -x -p -o -f "$work/$1" -C "$work/upload"
    source=$work/upload/$2 entries=0
    count_entry() { entries=$((entries + 1)) last=$1; }
    [ -z "$3" ] || each "$source" count_entry
    [ $entries != 1 ] || [ -d "$last" ] || source=$last
    mkdir -p "$files/0"
    case $source in */.) source=$work/upload ;; esac
    mv "$source" "$files/0/"
    rm -rf "$work/upload"
}
copy_source() {
    if [ -e "${1%/*}.unpack" ]; then
        make_directory "$path"
        tar -x -p -f "$1" -C "$path"
        (cd "$path"; . "${1%/*}.unpack")
    elif [ -d "$1" ] && [ ! -L "$1" ]; then
        make_directory "$path"
        each "$1" place_in "$path"
    else
        if [ -n "$is_one_of_several" ] && [ ! -d "$path" ]; then
            case $path in */ | */.) ;; *) warn "with several sources, Docker needs a destination that ends with /" ;; esac
            path=$path/
        fi
        case $path in */ | */.) make_directory "$path" ;; *) make_directory "$(dirname "$path")" ;; esac
        if [ -d "$path" ]; then place_in "$1" "$path"; else place "$1" "$(readlink -f "$path" || echo "$path")"; fi
    fi
}
copy() {
    mode=$2 is_one_of_several=
    resolve "$3"
    mkdir -p "$files"
    find_owner "$1"
    [ -z "$owner" ] || {
        find "$files" -type f \( -perm -4000 -o -perm -2000 \) -exec /bin/sh -c \
            'mode=$(stat -c %a "$1"); chown "$0" "$1"; chmod "$mode" "$1"' "$owner" {} \; -o -exec chown -h "$owner" {} +
    }
    [ -z "$mode" ] || (umask 0; find "$files" -mindepth 2 ! -type l -exec chmod -- "$mode" {} +)
    set -- "$files"/*/
    [ $# = 1 ] || is_one_of_several=1
    for holder; do each "${holder%/}" copy_source; done
    rm -rf "$files"
}
require_mounts() {
    "$guest" hosted run-mounted -- 0 /bin/sh -c : 2>/dev/null || fail "RUN --mount needs a node of 0.7.0 or later"
}
note_stubs() {
    resolve "$1"
    stub=$path
    while [ ! -e "$stub" ] && [ ! -L "$stub" ]; do stubs="$stubs$stub
"; stub=$(dirname "$stub"); done
}
remove_stubs() {
    printf %s "$stubs" | sort -r | while IFS= read -r stub; do
        if [ -d "$stub" ]; then rmdir "$stub" 2>/dev/null || :; else rm -f "$stub"; fi
    done
    rm -rf "$work/mounts"
    stubs=
}"""

# The script's parent process is cocoon-guest, unless it runs below an init system. Steps write to a pipe, because
# another user cannot open root's file as /dev/stdout. A daemon may keep that pipe open, so a special line marks the end
# of the output. Descriptors 3 and 4 are the script's own input and output, which no step gets. The client numbers its
# parts, so a guest that has gone back to an earlier state skips none.
_MAIN = r"""
parts() {
    performed=0 is_last=
    while [ -z "$is_last" ]; do
        echo >&4
        read -r number <&3
        [ "$number" = $performed ] || fail "The guest has lost a part of the build"
        performed=$((performed + 1))
        . "$memory/part" 3<&- 4>&-
    done
}
tidy() { { rm -rf "$work" "$caches"; sync; (echo 3 >/proc/sys/vm/drop_caches); } 2>/dev/null || :; }
steps() {
    for earlier in "${state%/*}"/*; do [ "$earlier" = "$state" ] || rm -rf "$earlier"; done
    find_orphans
    known="$orphans $PPID"
@STEPS@
}
main() {
    state=$1 memory=$2 work=$1/archives files=$1/archives/files mark="[${1##*/}]" guest=/proc/$PPID/exe directory=${3:-$PWD}
    caches=/.cocoon/build-caches known= stubs= enter= init=
    [ $PPID != 0 ] || guest=/.cocoon/cocoon-guest
    (set -C; echo $$ >"$state/pid") 2>/dev/null || exit 0
    PATH=@PATH@
    mkdir -p -m 700 "$memory"
    umask 022
    cd /
    unset HOME PWD OLDPWD SHLVL
    env=$(command -v env) || env=env
    {
        (set -e; steps)
        code=$?
        { rm -rf "$work"; sync; } 2>/dev/null
        say "exit $code"
    } 2>&1 | keep_log 3<&- 4>&-
    exit
}
main "$@" 3<&0 4>&1 </dev/null
"""


def around(code: str, hidden: Iterable[str] = ()) -> bytes:
    """Wraps the code in the script, which runs nothing until all of it has arrived. The script's own programs do not get
    the variables `hidden`. Each RUN gets them again from the record."""
    parts = {"PATH": PATH, "IMAGE_RECORD": IMAGE_RECORD, "RECORD_BYTES": RECORD_BYTES, "READY_ATTEMPTS": READY_ATTEMPTS,
             "LOG_FILES": LOG_FILES, "FILE_LINES": FILE_LINES, "LINE_BYTES": LINE_BYTES, "STEPS": code}
    text = re.sub("@([A-Z_]+)@", lambda found: str(parts[found[1]]), _LOG + _PROCESSES + _SYSTEMD + _FILES + _MAIN)
    names = " ".join(filter(re.compile(r"[A-Za-z_]\w*", re.ASCII).fullmatch, set(hidden) - {"PATH"}))
    return f"command unset -v {names} _ 2>/dev/null\n{text}".encode(errors="surrogateescape")
