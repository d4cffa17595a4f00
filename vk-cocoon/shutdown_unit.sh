# shellcheck shell=sh disable=SC2154
# Makes a host's systemd save the guests at a shutdown. vk-cocoon writes this file to the host's /run, after lines that
# export the runtime's environment and set `runtime`, `agent` and `saves_without_agent`.
#
#   arrange   starts the unit for the agent with the pid `agent`, and stops those of earlier agents
#   check     the unit's start command
#   save      its stop command, which does nothing unless the host is shutting down
#   remove    stops the unit, and deletes this file
set -u
UNITS=cocoon-shutdown
EXIT_SHUTTING_DOWN=75
SAVES_AT_ONCE=8
SIGNAL_SECONDS=10 SIGNALS_BEFORE_KILL=60

# Units stop in the reverse order, so all of these still run during the saves. The agent's output blocks without its
# container runtime, and the firewalls flush rules when they stop.
NEEDED="network.target network-online.target cocoon-net.service nftables.service netfilter-persistent.service ufw.service
firewalld.service containerd.service crio.service docker.service kubelet.service k3s.service k3s-agent.service
rke2-server.service rke2-agent.service k0sworker.service k0scontroller.service"

is_shutting_down() {
    [ "$(systemctl is-system-running)" = stopping ]
}

# Stops the units of this script, except the one that is named.
stop_units() {
    systemctl list-units --all --plain --no-legend "$UNITS-*.service" | while read -r other _; do
        [ "$other" = "$1" ] || systemctl stop "$other" || return
    done
}

# The unit is transient, so it needs no writable /etc or /usr, and no reload of systemd. Such a unit cannot be edited.
# Its name therefore follows from its properties, and the new one starts before the old one stops.
arrange() {
    ! is_shutting_down || return $EXIT_SHUTTING_DOWN
    # Otherwise systemd could stop the agent's scope at once, and kill it after 90 s.
    own=$(tr / '\n' < "/proc/$agent/cgroup" | grep -E '^[-A-Za-z0-9:_.@\\]+\.(scope|service)$')
    # systemd forces a reboot after 30 minutes.
    set -- --description="Save Cocoon's guests at a shutdown" --remain-after-exit --collect --quiet \
        -p Type=oneshot -p "ExecStop=/bin/sh $0 save" -p TimeoutStopSec=25min -p TasksMax=infinity \
        -p "After=$(printf '%s %s' "$NEEDED" "$own" | tr '\n' ' ')" \
        -p "RequiresMountsFor=$COCOON_ROOT_DIR $(command -v "$runtime")"
    unit=$UNITS-$(echo "$*" | cksum | cut -d ' ' -f 1).service
    check && { systemctl is-active --quiet "$unit" || systemd-run --unit="$unit" "$@" /bin/sh "$0" check; } &&
        stop_units "$unit"
}

check() {
    for program in cksum cut flock grep head sleep tr; do
        command -v $program > /dev/null || { echo "the host lacks the program $program" >&2; return 1; }
    done
}

# Prints the processes that hold a lock and have this file open. The pid in the agent's lock is missing on a full disk.
holders_of() {
    while read -r _ kind _ _ pid _; do
        [ "$kind" != '->' ] || continue
        for descriptor in "/proc/$pid/fd/"*; do
            # shellcheck disable=SC3013 # POSIX has had it since 2024, and every shell for much longer
            [ ! "$descriptor" -ef "$1" ] || echo "$pid"
        done
    done < /proc/locks
}

# An agent saves its guests at SIGTERM, and holds its lock until it exits. While this script has the lock, no other
# agent can start and resume them.
take_over_from_agent() {
    lock=$COCOON_ROOT_DIR/vk-cocoon.lock signals=0 signal=TERM
    exec 9< "$lock"
    until flock -n 9; do
        [ $((signals += 1)) -le $SIGNALS_BEFORE_KILL ] || signal=KILL
        for pid in $(holders_of "$lock"); do
            kill -s $signal "$pid"
        done
        flock -w $SIGNAL_SECONDS 9
    done
    # A save of that agent may still run. Its guest counts as running, although the snapshot may soon be its only state.
    while [ -n "$(holders_of "$COCOON_ROOT_DIR/vk-cocoon.saves")" ]; do
        sleep 1
    done
}

# Prints the values of a field from JSON. Quotes inside a string are escaped, so a string cannot pass for a field.
values_of() {
    tr -d ' \n' | grep -o "[{,]\"$1\":\"[-+:._A-Za-z0-9]*\"" | cut -d '"' -f 4
}

# The same steps as the agent's: the name's older snapshot goes only while the VM runs, and the description, as in
# vk_save_describe, tells the next agent that the VM stopped at this one. A Windows guest would first need its NIC
# removed.
save_guest() {
    record=$("$runtime" vm inspect "$1") || return
    [ "$(printf %s "$record" | values_of state | head -n 1)" = running ] || return 0
    if printf %s "$record" | grep -q '"windows": *true'; then
        return 1
    fi
    id=$(printf %s "$record" | values_of id | head -n 1)
    started=$(printf %s "$record" | values_of started_at | head -n 1)
    if "$runtime" snapshot inspect "$1" > /dev/null 2>&1; then
        "$runtime" snapshot rm "$1" || return
    fi
    "$runtime" vm hibernate --name "$1" --description "vk-cocoon hibernate vm=$id started=$started +env" "$id" &&
        echo "saved the guest $1 without its agent"
}

save() {
    is_shutting_down || return 0
    take_over_from_agent
    # An old CLI would fail only after the removal of a snapshot.
    "$saves_without_agent" && "$runtime" vm hibernate --help 2>&1 | grep -q -e --description || return 0
    count=0
    for name in $("$runtime" vm list -o json | values_of name | grep '^vk-'); do
        { save_guest "$name" || echo "the guest $name is not saved, and loses its memory" >&2; } &
        [ $((count += 1)) -lt $SAVES_AT_ONCE ] || { wait; count=0; }
    done
    wait
}

remove() {
    stop_units none && rm "$0"
}

case $1 in
arrange | check | save | remove) "$1" ;;
*) exit 2 ;;
esac
