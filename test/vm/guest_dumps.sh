#!/bin/sh
# The part of guest_dumps.py that runs on a VM host, which may have no Python. It is installed under four names:
#   cocoon WORDS    the runtime, whose saves also dump the guest. The file `settings` has further variables for it
#   dump FILE       run by dump_at_save.c; dumps VM $DUMP_VM into dumps/ID, where FILE is in the folder of snapshot ID
#   meanwhile FILE  run by it too, after each copy into a draft; VM $DUMP_VM runs the next line of the file `work`, if
#                   there is one. Each call adds a line to the file `copies`
#   compare ID      reads an archive from stdin with the previous release, compares it with dumps/ID, and removes all
#                   dumps. Prints the output of guest-pages for the memory and the disk, and then how the guest ran
set -eu
tools=${0%/*}

run_runtime() {
    # shellcheck source=/dev/null
    . "$tools/settings"
    case "${1-} ${2-}" in
    "snapshot save" | "vm hibernate")
        for DUMP_VM; do :; done
        export DUMP_VM DUMP_COMMAND="$tools/dump" DRAFT_COMMAND="$tools/meanwhile" LD_PRELOAD="$tools/hooks.so"
        ;;
    esac
    exec "$tools/runtime" "$@"
}

# The first value of a field in indented JSON.
field() {
    busybox sed -n "s/^ *\"$1\": \"\{0,1\}\([0-9A-Za-z][0-9A-Za-z]*\).*/\1/p" | head -n 1
}

# QEMU's own block layer reads the overlay.
flatten() {
    truncate -r "$1/cow.base" "$2"
    mkfifo "$2.events"
    # shellcheck disable=SC2094 # the commands wait for the events
    {
        echo '{"execute":"qmp_capabilities"}'
        echo '{"execute":"blockdev-mirror","arguments":{"job-id":"dump","device":"disk","target":"dump","sync":"full"}}'
        while read -r event; do
            case $event in
            *'"error"'*) echo "$event" >&2; break ;;
            *BLOCK_JOB_READY*) : > "$2.complete"; break ;;
            esac
        done
        echo '{"execute":"quit"}'
        cat > /dev/null
    } < "$2.events" | qemu-system-x86_64 -machine none -nodefaults -display none -qmp stdio \
        --blockdev "file,node-name=base-file,read-only=on,locking=off,filename=$1/cow.base" \
        --blockdev "raw,node-name=base,read-only=on,file=base-file" \
        --blockdev "qcow2,node-name=disk,read-only=on,backing=base,file.driver=file,file.locking=off,file.filename=$1/cow.qcow2" \
        --blockdev "file,node-name=dump,discard=unmap,detect-zeroes=unmap,cache.no-flush=on,filename=$2" 1<> "$2.events"
    test -e "$2.complete"
}

dump() {
    snapshot=${1%/*}
    folder=$tools/dumps/${snapshot##*/}
    [ ! -d "$folder" ] || return 0
    mkdir "$folder"
    id=$("$tools/runtime" vm inspect "$DUMP_VM" | busybox grep '^  "id"' | field id)
    record=$COCOON_ROOT_DIR/qemu/vms/$id.json vm=$COCOON_ROOT_DIR/run/qemu/$id
    pid=$(busybox grep '^  "pid"' "$record" | field pid)
    "$tools/guest-pages" dump "$pid" "$(field ram_address < "$record")" "$(field memory < "$record")" "$folder/memory-ranges"
    if [ -e "$vm/cow.qcow2" ]; then flatten "$vm" "$folder/cow.raw"; else cp --sparse=always "$vm/cow.raw" "$folder"; fi
    for form in memory.base cow.qcow2; do
        [ ! -e "$vm/$form" ] || echo "$form"
    done > "$folder/forms"
}

meanwhile() {
    echo >> "$tools/copies"
    script=$(busybox sed -n "$(wc -l < "$tools/copies")p" "$tools/work")
    [ -z "$script" ] || "$tools/runtime" vm exec "$DUMP_VM" -- sh -ec "$script"
}

compare() {
    rm -rf "$tools/pulled"
    COCOON_ROOT_DIR=$tools/pulled "$tools/previous" snapshot import > /dev/null 2> "$tools/log" || {
        cat "$tools/log" >&2
        exit 1
    }
    for file in memory-ranges cow.raw; do
        "$tools/guest-pages" compare "$tools/dumps/$1/$file" "$tools"/pulled/snapshot/localfile/*/"$file"
    done
    cat "$tools/dumps/$1/forms"
    rm -rf "$tools/pulled" "$tools"/dumps/*
}

case ${0##*/} in
cocoon) run_runtime "$@" ;;
dump) dump "$1" ;;
meanwhile) meanwhile ;;
compare) compare "$1" ;;
esac
