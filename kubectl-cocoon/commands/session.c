/* `kubectl cocoon exec`, `shell`, `cp`, `port-forward` and `logs`: finds the sandbox's pod, and runs kubectl on it. */
#include "commands/commands.h"

#include <libgen.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "args/sandbox_commands.h"
#include "base/text.h"
#include "cluster/kubectl_exec.h"
#include "commands/guest_words.h"
#include "commands/main_pod.h"
#include "files/upload.h"
#include "meta/vm_name.h"

#define KUBECTL_FAILED 1

/* kubectl asks for a terminal only together with standard input, and only if that is one. */
static int choose_streams(struct kc_arguments *arguments, struct cc_err *err) {
    struct kc_claim_arguments *streams = &arguments->claim;
    bool is_shell = arguments->command == KC_SHELL, has_terminal = isatty(STDIN_FILENO);

    if (streams->has_tty && streams->has_stdin && !has_terminal)
        return cc_err_set(err, CC_INVALID, "standard input is not a terminal; leave out -t");
    streams->has_tty = has_terminal && (streams->has_tty || is_shell);
    streams->has_stdin |= streams->has_tty || is_shell;
    return 0;
}

CC_YIELDS static int run_program(struct kc_app *app, const char *pod, struct cc_err *err) {
    struct cc_strlist prefix = kc_guest_words(&app->arguments, &app->arena);
    int rc = kc_kubectl_exec(app, pod, &prefix, &app->exit_code, err);

    return rc == 0 && app->exit_code == KUBECTL_FAILED ? kc_main_pod_check_exec(app, pod, err) : rc;
}

/* As in Docker, a download goes into an existing directory. kubectl does not do that. */
static const char *download_target(const char *remote_path, const char *local_path, struct cc_arena *arena) {
    const char *name = basename(cc_arena_strdup(arena, remote_path));
    struct stat status;

    if (stat(local_path, &status) != 0 || !S_ISDIR(status.st_mode) || cc_text_equal(name, ".."))
        return local_path;
    return cc_arena_printf(arena, "%s/%s", local_path, name);
}

/* kubectl reports success for the download of a missing path. A guest without `test` passes. */
CC_YIELDS static int check_source(struct kc_app *app, const char *pod, const char *path, struct cc_err *err) {
    int exit_code = 0;
    int rc = kc_kubectl_test_path(app, pod, "-e", path, &exit_code, err);

    if (rc != 0 || exit_code != KUBECTL_FAILED)
        return rc;
    rc = kc_main_pod_check_exec(app, pod, err);
    return rc != 0 ? rc
                   : cc_err_set(err, CC_NOT_FOUND, "cannot copy %s: the guest has no such path, or did not respond",
                                app->arguments.session.remote);
}

CC_YIELDS static int copy(struct kc_app *app, const char *pod, struct cc_err *err) {
    const struct kc_session_arguments *session = &app->arguments.session;
    const char *path = strchr(session->remote, ':') + 1;

    if (session->is_upload)
        return kc_upload(app, pod, session->local_path, path, err);
    struct cc_strlist words = {0};
    int rc = check_source(app, pod, path, err);

    if (rc != 0)
        return rc;
    cc_strlist_add(&words, &app->arena, "--");
    cc_strlist_add(&words, &app->arena, cc_arena_printf(&app->arena, "%s:%s", pod, path));
    cc_strlist_add(&words, &app->arena, download_target(path, session->local_path, &app->arena));
    return kc_kubectl_run(app, "cp", &words, &app->exit_code, err);
}

/* For port-forward and logs. The parser has refused the flags of the other one. */
CC_YIELDS static int run_on_pod(struct kc_app *app, const char *verb, const char *pod, struct cc_err *err) {
    const struct kc_session_arguments *session = &app->arguments.session;
    const struct cc_pair flags[] = {{"address", session->address},
                                    {"follow", session->follows ? "true" : NULL},
                                    {"tail", session->tail},
                                    {"since", session->since},
                                    {"timestamps", session->has_timestamps ? "true" : NULL},
                                    {"previous", session->shows_previous ? "true" : NULL}};
    struct cc_strlist words = {0};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(flags); i++)
        if (flags[i].value)
            cc_strlist_add(&words, &app->arena, cc_arena_printf(&app->arena, "--%s=%s", flags[i].key, flags[i].value));
    cc_strlist_add(&words, &app->arena, cc_arena_printf(&app->arena, "pod/%s", pod));
    for (int i = 0; i < session->ports.count; i++)
        cc_strlist_add(&words, &app->arena, session->ports.items[i]);
    return kc_kubectl_run(app, verb, &words, &app->exit_code, err);
}

int kc_session(struct kc_app *app, struct cc_err *err) {
    enum kc_command command = app->arguments.command;
    const char *set = app->arguments.names[0], *pod = cc_agent_pod_name(set, 0, &app->arena);
    int rc = kc_command_runs_program(command) ? choose_streams(&app->arguments, err) : 0;

    if (rc == 0)
        rc = command == KC_LOGS ? kc_main_pod_check_awake(app, set, err) : kc_main_pod_await(app, set, err);
    if (rc != 0)
        return rc;
    if (kc_command_runs_program(command))
        return run_program(app, pod, err);
    if (command == KC_CP)
        return copy(app, pod, err);
    return run_on_pod(app, command == KC_LOGS ? "logs" : "port-forward", pod, err);
}
