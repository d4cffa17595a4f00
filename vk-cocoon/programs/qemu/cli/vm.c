#include "cli/vm.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "cli/arguments.h"
#include "cli/backend.h"
#include "cli/vm_record.h"
#include "host/files.h"
#include "host/monitor.h"
#include "host/util.h"
#include "store/store.h"

#define CONSOLE_LOG_BYTES_MAX ((size_t)16 * 1024 * 1024)
#define STATUS_INTERVAL_MS 200

int vm_inspect(struct arguments *arguments) {
    expect_words(arguments, 1, "vm inspect VM");
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve("inspect: ", arguments->words[0]);
    json_t *output cc_cleanup(cc_json_decref_p) = vm_shown(vm, VIEW_INSPECT);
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
    print_json(output);
    return 0;
}

int vm_start(struct arguments *arguments) {
    expect_words(arguments, 1, "vm start VM");
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve_locked("", arguments->words[0]);
    if (vm_is_running(vm)) {
        /* A save that was killed leaves its guest paused. */
        if (!guest_resume(vm))
            die("start: vm %s cannot be resumed: %s", vm_name(vm), monitor_error());
        return 0;
    }
    guest_end(vm); /* the process of a launch that was killed */
    guest_boot(vm);
    return 0;
}

int vm_remove(struct arguments *arguments) {
    bool force = take_flag(arguments, "--force");
    expect_words(arguments, 1, "vm rm [--force] VM");
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve_locked("", arguments->words[0]);
    if (guest_is_alive(vm) && !force)
        die("vm %s is running (force required)", arguments->words[0]);
    guest_end(vm);
    vm_forget(vm);
    return 0;
}

int print_console_log(const json_t *vm, int64_t tail) {
    char path[PATH_BYTES];
    struct cc_buf log cc_cleanup(cc_buf_done);
    guest_dir(path, vm);
    strncat(path, "/" CONSOLE_LOG, sizeof path - strlen(path) - 1);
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
        guest_end(vm);
        vm_forget(vm);
        outcome = "collected";
    }
    json_t *output cc_cleanup(cc_json_decref_p) = json_object();
    cc_json_set_text(output, "id", id);
    cc_json_set_text(output, "outcome", outcome);
    print_json(output);
    return 0;
}

static void emit(const char *event, const json_t *vm) {
    json_t *line cc_cleanup(cc_json_decref_p) = json_object();
    cc_json_set_text(line, "event", event);
    cc_json_set_new(line, "vm", json_incref((json_t *)vm));
    char *text cc_cleanup(cc_free_p) = cc_json_dump(line);
    if (puts(text) < 0 || fflush(stdout))
        exit(0); /* the reader is gone */
}

static const json_t *find_id(const json_t *all, const char *id) {
    size_t index;
    json_t *vm;
    json_array_foreach (all, index, vm)
        if (cc_text_equal(cc_json_text(vm, "id"), id))
            return vm;
    return NULL;
}

/* A change of pid or MAC alone is no event. */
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
        if (poll(&(struct pollfd){.fd = STDOUT_FILENO}, 1, STATUS_INTERVAL_MS) > 0)
            exit(0); /* the reader is gone */
    }
}

json_t *take_exec_environment(struct arguments *arguments) {
    json_t *environment = json_object();
    for (const char *pair; (pair = take_option(arguments, "--env"));) {
        char *name cc_cleanup(cc_free_p) = cc_xstrndup(pair, strcspn(pair, "="));
        if (!*name || !strchr(pair, '='))
            die("--env \"%s\" must be KEY=VALUE", pair);
        if (json_object_set_new(environment, name, json_string(pair + strlen(name) + 1)))
            die("--env %s is not UTF-8", name);
    }
    if (arguments->count < 3 || strcmp(arguments->words[1], "--") != 0)
        die("usage: vm exec [-i] [-e K=V]... VM -- COMMAND...");
    return environment;
}
