/* The verbs that read, start, stop and remove a VM. */
#include "sim.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"

#define CONSOLE_LOG_BYTES_MAX ((size_t)16 * 1024 * 1024)

int vm_inspect(struct arguments *arguments) {
    expect_words(arguments, 1, "vm inspect VM");
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve("inspect: ", arguments->words[0]);
    json_t *output cc_cleanup(cc_json_decref_p) = vm_shown(vm, VIEW_INSPECT);
    fault_leave();
    print_json(output);
    return 0;
}

static json_t *list_shown(enum view view) {
    json_t *all cc_cleanup(cc_json_decref_p) = store_list("vms");
    json_t *output = json_array(), *vm;
    size_t index;
    json_array_foreach (all, index, vm)
        json_array_append_new(output, vm_shown(vm, view));
    return output;
}

int vm_list(struct arguments *arguments) {
    take_option(arguments, "--format");
    expect_words(arguments, 0, "vm list -o json");
    json_t *output cc_cleanup(cc_json_decref_p) = list_shown(VIEW_LIST);
    fault_leave();
    print_json(output);
    return 0;
}

int vm_start(struct arguments *arguments) {
    expect_words(arguments, 1, "vm start VM");
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve_locked("", arguments->words[0]);
    if (guest_is_alive(vm)) {
        if (!profile_is_older())
            guest_pause(vm, false); /* a save that was killed leaves its guest paused */
        return 0;
    }
    fault_middle();
    /* A cold boot, also of a hibernated VM: what was in memory is gone. */
    network_detach(vm);
    guest_make_files(vm, 1);
    vm_boot(vm);
    fault_leave();
    return 0;
}

int vm_stop(struct arguments *arguments) {
    take_flag(arguments, "--force");
    expect_words(arguments, 1, "vm stop [--force] VM");
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve_locked("", arguments->words[0]);
    guest_kill(vm);
    network_detach(vm);
    fault_middle();
    vm_mark_stopped(vm);
    fault_leave();
    return 0;
}

int vm_remove(struct arguments *arguments) {
    bool force = take_flag(arguments, "--force");
    expect_words(arguments, 1, "vm rm [--force] VM");
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve_locked("", arguments->words[0]);
    if (guest_is_alive(vm) && !force)
        die("vm %s is running (force required)", arguments->words[0]);
    guest_kill(vm);
    network_detach(vm);
    fault_middle();
    vm_forget(vm);
    fault_leave();
    return 0;
}

/* NICs are added and removed at the end; one that is added has a new MAC. Only the first is wired to the guest. */
int vm_net(struct arguments *arguments) {
    int64_t count = take_number(arguments, "--nics", 0, NICS_MAX, -1);
    expect_words(arguments, 1, "vm net --nics N VM");
    if (count < 0)
        die("required flag(s) \"nics\" not set");
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve_locked("", arguments->words[0]);
    if (cc_text_equal(cc_json_text(vm, "hypervisor"), "firecracker"))
        die("net: unsupported backend firecracker");
    if (!guest_is_alive(vm))
        die("net: vm %s is not running", arguments->words[0]);
    fault_middle();
    json_t *nics = json_object_get(vm, "network_configs");
    bool had_none = json_array_size(nics) == 0;
    nics_resize(nics, (size_t)count, cc_json_text(vm, "id"), cc_json_text(cc_json_member(vm, "config"), "network"));
    if (count == 0)
        network_detach(vm);
    else if (had_none)
        guest_plug_nic(vm);
    console_make_nets(vm);
    vm_save(vm, "running");
    fault_leave();
    return 0;
}

/* The last lines that a real guest wrote to its serial console. */
static int print_console_log(const json_t *vm, int64_t tail) {
    char path[PATH_BYTES];
    struct cc_buf log cc_cleanup(cc_buf_done);
    guest_dir(path, vm);
    strncat(path, "/console.log", sizeof path - strlen(path) - 1);
    cc_buf_init(&log, CONSOLE_LOG_BYTES_MAX);
    if (cc_file_read(path, &log, NULL))
        die("logs: %s: cannot be read, or longer than %zu bytes", path, CONSOLE_LOG_BYTES_MAX);
    size_t start = log.len;
    if (start > 0 && log.data[start - 1] == '\n')
        start--;
    for (int64_t lines = 0; start > 0 && (log.data[start - 1] != '\n' || ++lines < tail);)
        start--;
    for (size_t i = tail > 0 ? start : log.len; i < log.len; i++)
        if (log.data[i] != '\r')
            putchar(log.data[i]);
    return 0;
}

int vm_logs(struct arguments *arguments) {
    int64_t tail = take_number(arguments, "--tail", 0, INT32_MAX, 200);
    expect_words(arguments, 1, "vm logs [--tail N] VM");
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve("logs: ", arguments->words[0]);
    if (qemu_is(vm))
        return print_console_log(vm, tail);
    for (int64_t i = tail < 3 ? 3 - tail : 0; i < 3; i++)
        printf("cloud-hypervisor: %s: line %lld\n", vm_name(vm), (long long)i + 1);
    return 0;
}

int vm_reclaim(struct arguments *arguments) {
    take_option(arguments, "--output");
    expect_words(arguments, 1, "vm reconcile-stale-create VM -o json");
    json_t *seen cc_cleanup(cc_json_decref_p) = store_resolve("vms", arguments->words[0]);
    const char *outcome = "not-found", *id = seen ? cc_json_text(seen, "id") : arguments->words[0];
    bool is_locked = seen && vm_lock(id, false);
    json_t *vm cc_cleanup(cc_json_decref_p) = seen ? store_load("vms", id) : NULL;
    if (vm && !cc_text_equal(cc_json_text(vm, "state"), "creating"))
        outcome = "not-creating";
    else if (vm && !is_locked)
        outcome = "busy";
    else if (vm) {
        vm_forget(vm);
        outcome = "collected";
    }
    json_t *output cc_cleanup(cc_json_decref_p) = json_object();
    cc_json_set_text(output, "id", id);
    cc_json_set_text(output, "outcome", outcome);
    fault_leave();
    print_json(output);
    return 0;
}

static void emit(const char *event, const json_t *vm) {
    json_t *line cc_cleanup(cc_json_decref_p) = json_object();
    cc_json_set_text(line, "event", event);
    cc_json_set_new(line, "vm", json_incref((json_t *)vm));
    char *text cc_cleanup(cc_free_p) = cc_json_dump(line);
    if (puts(text) < 0 || fflush(stdout))
        exit(0); /* nobody listens any more */
}

static const json_t *find_id(const json_t *all, const char *id) {
    size_t index;
    json_t *vm;
    json_array_foreach (all, index, vm)
        if (cc_text_equal(cc_json_text(vm, "id"), id))
            return vm;
    return NULL;
}

/* A change of pid or MAC alone is no event (contract/06 chapter 4). */
static bool differs(const json_t *a, const json_t *b) {
    const json_t *first = json_object_get(a, "config"), *second = json_object_get(b, "config");
    return !cc_text_equal(cc_json_text(a, "state"), cc_json_text(b, "state")) ||
           cc_json_bool(a, "stale") != cc_json_bool(b, "stale") ||
           !cc_text_equal(cc_json_text(first, "name"), cc_json_text(second, "name")) ||
           !cc_text_equal(cc_json_text(first, "image"), cc_json_text(second, "image"));
}

int vm_status(struct arguments *arguments) {
    take_flag(arguments, "--event");
    take_option(arguments, "--format");
    expect_words(arguments, 0, "vm status --event --format json");
    json_t *before = json_array();
    for (;;) {
        json_t *after = list_shown(VIEW_INSPECT), *vm;
        size_t index;
        json_array_foreach (after, index, vm) {
            const json_t *previous = find_id(before, cc_json_text(vm, "id"));
            if (!previous)
                emit("ADDED", vm);
            else if (differs(previous, vm))
                emit("MODIFIED", vm);
        }
        json_array_foreach (before, index, vm)
            if (!find_id(after, cc_json_text(vm, "id")))
                emit("DELETED", vm);
        json_decref(before);
        before = after;
        if (getppid() == 1)
            exit(0); /* the daemon that started us is gone */
        usleep(200000);
    }
}
