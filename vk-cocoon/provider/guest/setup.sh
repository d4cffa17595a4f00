#!/bin/sh
# Prepares a Linux guest after a boot, a resume or a fork. vk-cocoon embeds this file and runs it as root IN THE GUEST.
# It may be killed and repeated at any point.
#
# The guest remembers under /run which machine it is, so every snapshot has that record. Another VM id than the recorded
# one means that the guest was cloned, and another VM name that the clone is a fork.
#
#   name=NAME vm=ID          of the VM
#   origin=boot|resume|fork  what the node believes; decides only for a guest without a record
#   time=SECONDS.FRACTION    the host's clock
#   nic=MAC,ADDRESS/PREFIX,GATEWAY  for each NIC in order; the last two are empty for DHCP
#   network                  write the network configuration
#   keeps-nics               the hypervisor did not replace the NICs, so they have their old MACs
#   confirm                  a pool's guest: whatever its origin, it gets a new identity until that has succeeded once
#   cloud-image, lock-root
#
# The variables seed and new_id are random hex digits, which are set ahead of this text to keep them out of `ps`.
# The exit status is 0, or 64 plus the bits of the parts that failed (enum vk_setup_part).
# shellcheck disable=SC2317 # for_each_nic and await call functions by name
CLOCK=1 ENTROPY=2 IDENTITY=4 NETWORK=8 PASSWORD=16
RECORD=/run/cocoon-guest
# On the disk, so that a guest which has rebooted keeps its identity in its next pod.
CONFIRMED=/etc/cocoon-identity
UNITS=/etc/systemd/network
AGENT_DROP_INS=/run/systemd/system/cocoon-agent.service.d
LINKS=/sys/class/net
RNDRESEEDCRNG=0x5207
# The cocoon CLI stops trying to replace the machine id 16 s after a clone.
PROTECT_SECONDS=30

has() {
    command -v "$1" >/dev/null
}

# Sets $line to the first line of a file, or to nothing. Starting a process for that would slow every resume down.
load() {
    line=
    [ ! -r "$1" ] || read -r line <"$1" || :
}

fail() {
    status=$((status | 64 | $1))
}

# Repeats a command until it succeeds, for about five seconds.
await() {
    tries=100
    until "$@"; do
        tries=$((tries - 1))
        [ "$tries" -gt 0 ] || return 1
        sleep 0.05
    done
}

# --- clock and random state --------------------------------------------------------------------------------------------

# Only forwards: the given time is already old, and the hypervisor may have set a better one. busybox takes no fraction.
set_clock() {
    [ "$(date +%s)" -ge "${time%.*}" ] && return
    date -u -s "@$time" || date -u -s "@${time%.*}"
    [ "$(date +%s)" -ge "${time%.*}" ]
}

# Without the ioctl the kernel would ignore the written bytes until its next periodic reseed.
reseed() {
    [ -n "${seed-}" ] && echo "$seed" >/dev/urandom || return
    perl -e "ioctl(STDIN, $RNDRESEEDCRNG, 0) or exit 1" </dev/urandom ||
        python3 -I -c "import fcntl; fcntl.ioctl(0, $RNDRESEEDCRNG)" </dev/urandom
}

# --- identity ----------------------------------------------------------------------------------------------------------

is_machine_id() {
    case $1 in *[!0-9a-f]*) return 1 ;; esac
    [ ${#1} = 32 ]
}

booted_with_this_name() {
    load /proc/cmdline
    case " $line " in *" cocoon.hostname=$name "*) return 0 ;; esac
    return 1
}

# Sets $change to none, resume or fork.
classify() {
    load $RECORD/vm
    last_vm=$line
    load $RECORD/name
    if [ -z "$line" ]; then
        change=$origin
        [ "$origin" != boot ] || change=none
        load /etc/hostname
        [ "$origin" != fork ] || [ "$line" != "$name" ] || change=resume
    elif [ "$line" != "$name" ]; then
        change=fork
    elif [ "$last_vm" != "$vm" ]; then
        change=resume
    else
        change=none
    fi
}

# Sets $id. The CLI may just have replaced the id of a guest without a record; journald still uses the one of the boot.
find_machine_id() {
    load $RECORD/machine-id
    id=$line
    is_machine_id "$id" && return
    load /etc/machine-id
    id=$line
    [ -d /run/systemd/journal ] && [ ! -d "/run/log/journal/$id" ] && [ ! -d "/var/log/journal/$id" ] &&
        booted_with_this_name && [ -n "$(find /etc/machine-id -mmin -5)" ] || return 0
    # shellcheck disable=SC2012 # the names are hex digits
    journal=$(ls -t /run/log/journal/*/system.journal /var/log/journal/*/system.journal | head -n 1)
    journal=${journal%/*}
    ! is_machine_id "${journal##*/}" || id=${journal##*/}
}

write_machine_id() {
    # shellcheck disable=SC3013 # dash, busybox and bash all have -ef
    while [ /etc/machine-id -ef $RECORD/machine-id ] && umount -l /etc/machine-id; do :; done
    load /etc/machine-id
    [ "$line" = "$id" ] || echo "$id" >/etc/machine-id
}

protect_machine_id() {
    mount -o bind $RECORD/machine-id /etc/machine-id && mount -o remount,bind,ro /etc/machine-id
}

# A newer cocoon CLI gives every clone a random id, from a detached process that may come before or after this script.
# A read-only mount keeps it out for a while. If the file below cannot be written, the mount stays.
set_machine_id() {
    [ -e /etc/machine-id ] && is_machine_id "$id" || return 0
    echo "$vm" >$RECORD/protected && echo "$id" >$RECORD/machine-id || return
    if write_machine_id; then
        (
            sleep $PROTECT_SECONDS
            load $RECORD/protected
            [ "$line" != "$vm" ] || write_machine_id
        ) &
    fi
    protect_machine_id
    load /etc/machine-id
    [ "$line" = "$id" ]
}

become_another_machine() {
    id=${new_id-}
    [ -n "$id" ] || id=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
    set_machine_id || fail $IDENTITY
    if [ -f /var/lib/dbus/machine-id ] && [ ! -L /var/lib/dbus/machine-id ]; then
        echo "$id" >/var/lib/dbus/machine-id || fail $IDENTITY
    fi
    rm -f /var/lib/systemd/random-seed $RECORD/root-locked
    echo "$name" >$RECORD/new-instance
    echo "$name" >/proc/sys/kernel/hostname || fail $IDENTITY
    echo "$name" >/etc/hostname || fail $IDENTITY
    # journalctl reads the directory of the present id.
    [ ! -d /run/systemd/journal ] || systemctl --no-block try-restart systemd-journald
}

# A booted guest has a random state of its own, but may have the machine id of its image.
confirm_identity() {
    reseed || booted_with_this_name || fail $ENTROPY
    become_another_machine
    [ $((status & (ENTROPY | IDENTITY))) != 0 ] || echo "$name" >$CONFIRMED || fail $IDENTITY
}

set_identity() {
    task=$change
    load $CONFIRMED
    ! $confirms || [ "$line" = "$name" ] || task=confirm
    case $task in
    confirm) confirm_identity ;;
    fork)
        reseed || fail $ENTROPY
        become_another_machine
        ;;
    resume)
        # A rollback would repeat the random numbers that followed its snapshot.
        reseed
        set_machine_id || fail $IDENTITY
        ;;
    none)
        load /etc/machine-id
        [ "$line" = "$id" ] || echo "$line" >$RECORD/machine-id
        ;;
    esac
    echo "$name" >$RECORD/name || fail $IDENTITY
}

# --- network -----------------------------------------------------------------------------------------------------------

# Calls a function with $index, $mac, $address and $gateway of each NIC, and its recorded $old_mac and $old_link.
for_each_nic() {
    index=0 result=0
    for nic in $nics; do
        mac=${nic%%,*} gateway=${nic##*,} address=${nic#*,}
        address=${address%,*}
        load $RECORD/nic$index
        old_mac=${line% *} old_link=${line#* }
        "$1" || result=1
        index=$((index + 1))
    done
    return $result
}

# Sets $link to the interface with a MAC. Bridges, bonds and VLANs share the MAC of the NIC below them.
find_link() {
    for path in "$LINKS"/*; do
        set -- "$1" "$path"/lower_*
        link=${path##*/}
        load "$path/address"
        [ -z "$1" ] || [ "$line" != "$1" ] || [ -e "$2" ] || return 0
    done
    return 1
}

is_free() {
    [ ! -e "$LINKS/$1" ]
}

has_address() {
    [ -n "$(ip -4 -o address show dev "$1")" ]
}

change_link() {
    ip link set dev "$1" down && ip link set dev "$@"
}

set_mac() {
    if ! find_link "$mac"; then
        find_link "$old_mac" || link=eth$index
        change_link "$link" address "$mac" || return
    fi
    ip link set dev "$link" up
}

# The new NIC is plugged in while the old one is still there, so it gets another name.
restore_link_name() {
    await find_link "$mac" || return
    if has udevadm; then
        udevadm settle --timeout=5
        find_link "$mac" || return
    fi
    case $link in
    eth[0-9]* | cocoon[0-9]*) wanted=${old_link:-eth$index} ;;
    *) wanted=${old_link:-$link} ;;
    esac
    if [ "$link" != "$wanted" ]; then
        load "$LINKS/$wanted/address"
        case $nics in *" $line,"*) change_link "$wanted" name "cocoon$index" ;; esac
        if await is_free "$wanted"; then
            is_leased=false
            $writes_network || ! has_address "$link" || is_leased=true
            change_link "$link" name "$wanted" && link=$wanted
            # The node has seen the lease and will not wait for it again.
            ! $is_leased || { ip link set dev "$link" up && await has_address "$link"; }
        fi
    fi
    ip link set dev "$link" up && [ "$link" = "$wanted" ]
}

record_link() {
    ! find_link "$mac" || echo "$mac $link" >"$RECORD/nic$index"
}

# Sets $unit to the file that cocoon's initramfs writes for a MAC.
unit_of() {
    unit=$1
    while [ "$unit" != "${unit#*:}" ]; do unit=${unit%%:*}${unit#*:}; done
    unit=$UNITS/10-$unit.network
}

# Sets $old_unit to the configuration that the NIC had, or to nothing. Without a record that is the first generated file
# whose NIC is gone.
find_old_unit() {
    unit_of "$old_mac"
    old_unit=$unit
    [ ! -f "$old_unit" ] || return 0
    for old_unit in "$UNITS"/10-????????????.network; do
        [ -f "$old_unit" ] || continue
        its_mac=$(sed -n 's/^MACAddress=//p' "$old_unit")
        unit_of "$its_mac"
        [ "$unit" != "$old_unit" ] || find_link "$its_mac" || return 0
    done
    old_unit=
}

# Copies a unit with the new MAC, first address and first gateway. DNS servers and the user's additions stay.
update_unit() {
    new_address=$address new_gateway=$gateway
    while IFS= read -r line || [ -n "$line" ]; do
        case $line in
        MACAddress=*) line=MACAddress=$mac ;;
        Address=*) line=Address=${new_address:-${line#*=}} new_address= ;;
        Gateway=*) line=Gateway=${new_gateway:-${line#*=}} new_gateway= ;;
        esac
        printf '%s\n' "$line"
    done
    [ -z "$new_gateway" ] || printf '\n[Network]\nGateway=%s\n' "$new_gateway"
}

print_unit() {
    if [ -n "$address" ]; then setting=Address; else setting=DHCP; fi
    template=${old_unit:-$UNITS/15-cocoon-id$index.network}
    if grep -q "^$setting=" "$template"; then
        update_unit <"$template"
    elif [ -n "$address" ]; then
        printf '[Match]\nMACAddress=%s\n\n[Network]\nAddress=%s\n' "$mac" "$address"
        [ -z "$gateway" ] || echo "Gateway=$gateway"
    else
        printf '[Match]\nMACAddress=%s\n\n[Network]\nDHCP=ipv4\n\n[DHCPv4]\nClientIdentifier=mac\n' "$mac"
    fi
}

write_unit() {
    unit_of "$mac"
    new_unit=$unit old_unit=$unit
    [ -f "$new_unit" ] || find_old_unit
    print_unit >"$new_unit.new" && mv -f "$new_unit.new" "$new_unit" || return
    [ "${old_unit:-$new_unit}" = "$new_unit" ] || rm -f "$old_unit"
}

# cloud-init replaces the SSH host keys and sets the root password again, so it runs only once, and only in a fork.
start_new_instance() {
    echo 3 >/proc/sys/vm/drop_caches
    $is_cloud_image || return 0
    rm -f $RECORD/root-locked
    cloud-init clean --logs --seed --configs network && cloud-init init --local && cloud-init init
    cloud-init modules --mode=config
}

configure_network() {
    ! $keeps_nics || for_each_nic set_mac || return
    { [ -d $UNITS ] || mkdir -p $UNITS; } && for_each_nic write_unit || return
    [ ! -e $RECORD/new-instance ] || start_new_instance || return
    systemctl restart systemd-networkd
}

set_network() {
    [ "$change" = none ] || $keeps_nics || for_each_nic restore_link_name || fail $IDENTITY
    ! $writes_network || configure_network || return
    [ ! -e $RECORD/new-instance ] || rm -f $RECORD/new-instance
    for_each_nic record_link || fail $IDENTITY
}

# --- root password -----------------------------------------------------------------------------------------------------

# Once for each boot and fork, so that a password which the user has set since survives a resume. With `!` in place of
# `*`, an sshd without PAM would refuse keys too.
lock_root() {
    [ ! -e $RECORD/root-locked ] || return 0
    # Until its first run has ended, cloud-init may still set a password.
    is_final=true
    [ ! -e /run/cloud-init/enabled ] || [ -L /run/cloud-init/result.json ] || is_final=false
    echo 'root:*' | chpasswd -e
    accounts=/etc/passwd
    ! grep -q '^root:x:' $accounts || accounts=/etc/shadow
    grep -q '^root:[*!]' $accounts && $is_final || return
    echo "$vm" >$RECORD/root-locked || :
}

# --- the agent ---------------------------------------------------------------------------------------------------------

# All commands share the agent's unit, which systemd would stop after one of them is killed for lack of memory.
survive_oom_kills() {
    [ -d /run/systemd/system ] && [ ! -e $RECORD/oom-policy ] || return 0
    mkdir -p $AGENT_DROP_INS && printf '[Service]\nOOMPolicy=continue\n' >$AGENT_DROP_INS/10-cocoon-oom.conf || return 0
    # A reload takes long, and readiness does not depend on it.
    { systemctl daemon-reload && echo continue >$RECORD/oom-policy; } &
}

main() {
    name='' vm='' origin=resume time=0 nics='' status=0
    writes_network=false keeps_nics=false is_cloud_image=false locks_root=false confirms=false
    for word; do
        case $word in
        name=*) name=${word#*=} ;;
        vm=*) vm=${word#*=} ;;
        origin=*) origin=${word#*=} ;;
        time=*) time=${word#*=} ;;
        nic=*) nics="$nics ${word#*=}" ;;
        network) writes_network=true ;;
        keeps-nics) keeps_nics=true ;;
        cloud-image) is_cloud_image=true ;;
        confirm) confirms=true ;;
        lock-root) locks_root=true ;;
        esac
    done
    [ -n "$name" ] && [ -n "$vm" ] || exit 2
    # The agent waits for every process that holds its pipes, and the node reads nothing but the exit status.
    exec </dev/null >/dev/null 2>&1
    PATH=$PATH:/usr/sbin:/usr/bin:/sbin:/bin
    umask 022
    [ -d $RECORD ] || mkdir -p $RECORD
    classify
    load $RECORD/machine-id
    id=$line
    # It compares a file's age, so it comes before the clock.
    [ "$change" != resume ] || find_machine_id
    set_clock || fail $CLOCK
    set_identity
    if set_network; then echo "$vm" >$RECORD/vm; else fail $NETWORK; fi
    ! $locks_root || lock_root || fail $PASSWORD
    survive_oom_kills
    exit $status
}

main "$@"
