#include "shutdown_unit.h"

#include <stdio.h>
#include <unistd.h>

#include "aio/process.h"
#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "meta/host_fitness.h"
#include "obs/log.h"

__asm__(".pushsection .rodata\n"
        ".globl vk_shutdown_script\n"
        "vk_shutdown_script:\n"
        ".incbin \"vk-cocoon/shutdown_unit.sh\"\n"
        ".byte 0\n"
        ".popsection");
extern const char vk_shutdown_script[];

#define EXIT_SHUTTING_DOWN 75 /* as in the script */
#define SCRIPT_BYTES_MAX ((size_t)1 << 20)
#define OUTPUT_BYTES_MAX 512
#define NAME_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"
#define LOSS "a reboot or poweroff of the host loses its guests' memory, "

static bool exists(const struct vk_shutdown_unit *unit, const char *path) {
    char *found cc_cleanup(cc_free_p) = cc_xasprintf("%s%s", unit->root, path);

    return access(found, F_OK) == 0;
}

/* --- the script --------------------------------------------------------------------------------------------------- */

static void put_value(struct cc_buf *script, const char *prefix, const char *value) {
    cc_buf_printf(script, "%s'", prefix);
    for (const char *quote; (quote = strchr(value, '\'')); value = quote + 1)
        cc_buf_printf(script, "%.*s'\\''", (int)(quote - value), value);
    cc_buf_printf(script, "%s'\n", value);
}

static void put_environment(struct cc_buf *script) {
    for (char **variable = environ; *variable; variable++) {
        int length = (int)strspn(*variable, NAME_CHARACTERS);

        if ((*variable)[length] != '=' ||
            !(cc_text_starts_with(*variable, "COCOON_") || cc_text_starts_with(*variable, "PATH=")))
            continue;
        cc_buf_printf(script, "export %.*s", length, *variable);
        put_value(script, "=", *variable + length + 1);
    }
}

/* Only root may read it, since the runtime's environment can hold a password. */
static int write_script(const struct vk_shutdown_unit *unit, struct cc_err *err) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s" CC_SHUTDOWN_SCRIPT, unit->root);
    struct cc_buf script cc_cleanup(cc_buf_done) = {0};

    cc_buf_init(&script, SCRIPT_BYTES_MAX);
    put_environment(&script);
    put_value(&script, "export COCOON_ROOT_DIR=", unit->options->root_directory);
    put_value(&script, "runtime=", unit->options->cocoon_binary);
    cc_buf_printf(&script, "agent=%d\nsaves_without_agent=%s\n%s", (int)getpid(),
                  unit->options->saves_only ? "false" : "true", vk_shutdown_script);
    int rc = cc_buf_check(&script, path, err);

    return rc != 0 ? rc : cc_file_replace(path, script.data, script.len, 0600, err);
}

CC_YIELDS static int run_script(const struct vk_shutdown_unit *unit, const char *verb, bool *ret_is_shutting_down,
                                struct cc_err *err) {
    struct cc_process_options options = {.argv = (const char *const[]){"/bin/sh", CC_SHUTDOWN_SCRIPT, verb, NULL}};
    struct vk_host_namespaces *host = NULL;
    struct cc_buf output cc_cleanup(cc_buf_done) = {0};
    struct cc_exit exit = {0};

    if (unit->namespaces && vk_host_namespaces_open(unit->namespaces, &host, err) != 0)
        return err->code;
    options.before_exec = host ? vk_host_namespaces_enter : NULL;
    options.before_exec_ctx = host;
    cc_buf_init(&output, OUTPUT_BYTES_MAX);
    CC_DEADLINE_MS(VK_SHUTDOWN_UNIT_CALL_MS);
    int rc = cc_process_run_with(&options, NULL, 0, &output, NULL, &exit, err);
    const char *cause = cc_text_or(output.data, "no message");

    vk_host_namespaces_close(host);
    *ret_is_shutting_down = rc == 0 && exit.status == EXIT_SHUTTING_DOWN;
    if (rc != 0 || exit.status == 0)
        return rc;
    return cc_err_set(err, CC_IO, "%.*s", (int)strcspn(cause, "\n"), cause);
}

/* --- the condition ------------------------------------------------------------------------------------------------ */

static void report(struct vk_shutdown_unit *unit, const char *status, const char *reason, const char *message) {
    if (cc_text_equal(status, "False") && unit->options->hibernates_on_shutdown &&
        !cc_text_equal(reason, unit->condition.reason))
        cc_log_warn("a shutdown of the host would not save its guests", CC_KV("error", message));
    snprintf(unit->message, sizeof unit->message, "%s", message);
    unit->condition = (struct vk_node_condition){status, reason, unit->message};
}

CC_YIELDS static int start(struct vk_shutdown_unit *unit, struct cc_err *err) {
    struct cc_err cause = {0};
    bool is_shutting_down = false;
    int rc = write_script(unit, &cause);

    if (rc == 0)
        rc = run_script(unit, "arrange", &is_shutting_down, &cause);
    if (is_shutting_down)
        return cc_err_set(err, CC_UNAVAILABLE, "the host is shutting down; its guests resume after it has booted");
    char *problem cc_cleanup(cc_free_p) =
        cc_xasprintf(LOSS "because the unit that saves them cannot be started: %s", cause.msg);

    if (rc == 0)
        report(unit, "True", "SystemdUnit", "a reboot or poweroff of the host waits until its guests are saved");
    else if (rc != CC_CANCELED)
        report(unit, "False", "UnitNotStarted", problem);
    return 0;
}

CC_YIELDS static void remove_unit(const struct vk_shutdown_unit *unit) {
    struct cc_err err = {0};

    if (exists(unit, CC_SHUTDOWN_SCRIPT) && run_script(unit, "remove", &(bool){false}, &err) != 0)
        cc_log_warn("the unit that saves the guests at a shutdown is not removed", CC_KV("error", err.msg));
}

/* An agent that someone has started by hand, as a test does, leaves the machine's systemd alone. */
int vk_shutdown_unit_arrange(struct vk_shutdown_unit *unit, struct cc_err *err) {
    bool is_installed = unit->namespaces || unit->is_service;

    if (!unit->options->hibernates_on_shutdown) {
        if (is_installed)
            remove_unit(unit);
        report(unit, "False", CC_SHUTDOWN_REASON_DISABLED, LOSS "because VK_HIBERNATE_ON_SHUTDOWN is off");
    } else if (unit->options->hibernates_on_any_stop && !unit->namespaces) {
        report(unit, "True", "SavedAtEveryStop", "the guests are saved whenever vk-cocoon is stopped");
    } else if (!is_installed) {
        report(unit, "False", "NotAService", LOSS "because neither the chart nor systemd has started vk-cocoon");
    } else if (!exists(unit, "/run/systemd/system")) {
        report(unit, "False", "NoSystemd", LOSS "because the host does not run systemd");
    } else {
        return start(unit, err);
    }
    return 0;
}

void vk_shutdown_unit_loop(void *unit) {
    while (cc_sleep_ms(VK_SHUTDOWN_UNIT_POLL_MS, NULL) == 0)
        cc_ignore(vk_shutdown_unit_arrange(unit, &(struct cc_err){0}), "the unit is about to stop this process");
}
