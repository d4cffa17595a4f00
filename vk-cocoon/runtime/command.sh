#!/bin/sh
# Keeps the command of a pod running. vk-cocoon embeds this file, installs it and runs it as root IN THE GUEST. All state
# is in the script's directory, under /run: snapshots have it together with the processes, and a reboot removes both.
#
#   ensure ID VARIABLES DIRECTORY [WORD...]  makes WORD... the guest's command; without words, none runs
#       ID tells commands apart, and VARIABLES is `required` or `optional`. The exit status is an enum vk_command_exit.
#   logs NUMBER OFFSET  prints a line with the NUMBER and OFFSET that it really begins at, and then the output
#
# Calls may overlap, and may be killed at any point. A supervisor runs only if it could create supervisor.NUMBER with
# the next NUMBER after its predecessor has ended. Those files stay, so no NUMBER is won twice.
RUNNING=0 STARTED=80 STARTING=81 NO_VARIABLES=82 NO_DIRECTORY=83 NO_PROGRAM=84 EXITED=85 UNSUITABLE=86
HERE=${0%/*}
TRUSTED=/etc/cocoon/ca-bundle.crt # see trust_file.h
SEGMENT_BYTES=524288
STABLE_SECONDS=60 LONGEST_DELAY_SECONDS=60

# Sets $born to the start time of a live process, which tells it from a later one with its pid.
find_process() {
    read -r stat <"/proc/$1/stat" || return
    # shellcheck disable=SC2086 # its fields
    set -- ${stat##*) }
    born=${20}
    [ "$1" != Z ]
}

# Of the process that a file records. Sets $pid and $its_id.
is_alive() {
    read -r pid its_birth its_id <"$1" && find_process "$pid" && [ "$born" = "$its_birth" ]
}

record_self() {
    find_process $$ && echo "$$ $born $id" >"$1"
}

# Sets $number to that of the latest supervisor, or to 0.
find_supervisor() {
    number=0
    while [ -e "$HERE/supervisor.$((number + 1))" ]; do number=$((number + 1)); done
}

# Waits ten seconds at most.
await_end() {
    tries=100
    while [ $((tries -= 1)) -gt 0 ] && is_alive "$1"; do sleep 0.1; done
}

# --- the supervisor ----------------------------------------------------------------------------------------------------

# Keeps two files, each named by the offset of its first byte. dd writes at once, also a part of a line.
keep_log() {
    older=0 newer=0 size=0
    echo 0 0 >"$own/segments"
    while [ -d "$own" ]; do
        before=$size
        # When /run is full, output is dropped so that the program does not block.
        dd bs=4096 count=64 >>"$own/log.$newer" || continue
        size=$(wc -c <"$own/log.$newer")
        [ "$size" != "$before" ] || return
        [ "$size" -ge $SEGMENT_BYTES ] || continue
        [ $older = $newer ] || rm -f "$own/log.$older"
        older=$newer newer=$((newer + size)) size=0
        echo $older $newer >"$own/segments"
    done
}

stop_earlier_programs() {
    for earlier in "$HERE"/run.*; do
        if is_alive "$earlier/program"; then
            kill -TERM "-$pid"
            await_end "$earlier/program"
            kill -KILL "-$pid"
        fi
        rm -rf "$earlier"
    done
}

refuse() {
    echo "$1" >"$own/state"
    exit 1
}

# Becomes the program. It is recorded first, so either the next supervisor finds it or it sees that its own has ended.
launch() {
    own=$HERE/run.$1
    record_self "$own/program" && is_alive "$HERE/supervisor.$1" || exit
    [ -r "$HERE/../cocoon/env" ] || [ ! -e "$HERE/required" ] || refuse $NO_VARIABLES
    cd "$2" || refuse $NO_DIRECTORY
    shift 2
    [ ! -r $TRUSTED ] || export SSL_CERT_FILE="${SSL_CERT_FILE-$TRUSTED}" GIT_SSL_CAINFO="${GIT_SSL_CAINFO-$TRUSTED}" \
        REQUESTS_CA_BUNDLE="${REQUESTS_CA_BUNDLE-$TRUSTED}" NODE_EXTRA_CA_CERTS="${NODE_EXTRA_CA_CERTS-$TRUSTED}"
    # The pod's variables may have the names of this script's, so from here on only arguments are used.
    set -- "$own/state" $RUNNING $NO_PROGRAM "$@"
    # shellcheck disable=SC1091 # a file of the guest
    [ ! -r "$HERE/../cocoon/env" ] || . "$HERE/../cocoon/env"
    case $4 in
    */*) [ -f "$4" ] && [ -x "$4" ] ;;
    *) command -v "$4" >/dev/null ;;
    esac || { echo "$3" >"$1"; exit 1; }
    echo "$2" >"$1"
    shift 3
    exec "$@" 2>&1
}

# In the foreground, because a shell makes background commands ignore SIGINT and SIGQUIT.
restart_for_ever() {
    delay=1
    while [ -d "$own" ]; do
        IFS=. read -r began _ </proc/uptime
        setsid sh "$0" launch "$number" "$@"
        code=$?
        read -r state _ <"$own/state"
        [ "$state" != $RUNNING ] || echo $EXITED $code >"$own/state"
        read -r pid _ <"$own/program" && kill -KILL "-$pid"
        true >"$own/program"
        IFS=. read -r now _ </proc/uptime
        [ $((now - began)) -lt $STABLE_SECONDS ] || delay=1
        sleep $delay
        [ "$state" != $RUNNING ] || delay=$((delay * 2 > LONGEST_DELAY_SECONDS ? LONGEST_DELAY_SECONDS : delay * 2))
    done
}

supervise() {
    number=$1 id=$2 own=$HERE/run.$1
    shift 2
    record_self "$HERE/draft.$$" && ln "$HERE/draft.$$" "$HERE/supervisor.$number"
    lost=$?
    rm -f "$HERE/draft.$$"
    [ $lost = 0 ] || exit
    stop_earlier_programs
    [ $# -gt 1 ] && mkdir "$own" && mkfifo "$own/output" || exit
    keep_log <"$own/output" &
    restart_for_ever "$@" >"$own/output"
}

# --- the node's calls --------------------------------------------------------------------------------------------------

# Sets $state and $code. $1: the number of words.
read_state() {
    state='' code=''
    if [ "$1" = 0 ]; then
        set -- "$HERE"/run.*
        [ -e "$1" ] || state=$RUNNING
    elif is_alive "$HERE/supervisor.$number" && [ "$its_id" = "$id" ]; then
        read -r state code <"$HERE/run.$number/state"
    fi
}

replace_supervisor() {
    for tool in dd ln mkfifo setsid sleep wc; do command -v $tool >/dev/null || exit $UNSUITABLE; done
    find_process $$ || exit $UNSUITABLE
    ! is_alive "$HERE/supervisor.$number" || kill -KILL "$pid"
    await_end "$HERE/supervisor.$number"
    number=$((number + 1))
    # The second setsid forks. The agent would wait for a process that holds its pipes.
    setsid setsid sh "$0" supervise $number "$id" "$@" </dev/null >/dev/null
    tries=100 state=''
    while [ -z "$state" ] && [ $((tries -= 1)) -gt 0 ]; do
        sleep 0.01
        read_state $(($# - 1))
    done
    # Long enough to see an exec fail.
    sleep 0.02
}

ensure() {
    id=$1 success=$RUNNING
    if [ "$2" = required ]; then
        [ -r "$HERE/../cocoon/env" ] || exit $NO_VARIABLES
        true >"$HERE/required"
    elif [ -e "$HERE/required" ]; then
        rm -f "$HERE/required"
    fi
    shift 2
    find_supervisor
    [ $# -gt 1 ] || [ $number -gt 0 ] || exit $RUNNING
    if ! is_alive "$HERE/supervisor.$number" || [ "$its_id" != "$id" ]; then
        replace_supervisor "$@"
        success=$STARTED
    fi
    read_state $(($# - 1))
    case $state in
    "$RUNNING") exit $success ;;
    "$EXITED") echo "exit-code=$code" ;;
    '' | "$NO_VARIABLES") exit $STARTING ;;
    esac
    exit "$state"
}

logs() {
    find_supervisor
    cd "$HERE/run.$number" && { read -r older newer <segments || read -r older newer <segments; } || exit 0
    from=$2
    [ "$1" = $number ] && [ "$from" -ge "$older" ] || from=$older
    echo "$number $from"
    if [ "$from" -lt "$newer" ]; then
        tail -c "+$((from - older + 1))" "log.$older" || exit 0
        from=$newer
    fi
    [ ! -e "log.$newer" ] || tail -c "+$((from - newer + 1))" "log.$newer"
}

exec 2>/dev/null
case $1 in ensure | logs | supervise | launch) "$@" ;; *) exit 2 ;; esac
