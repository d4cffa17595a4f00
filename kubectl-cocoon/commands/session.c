/* `kubectl cocoon exec`, `shell`, `port-forward` and `logs`: finds the sandbox's pod, and runs kubectl on it. */
#include "commands/commands.h"

#include <unistd.h>

#include "args/sandbox_commands.h"
#include "cluster/kubectl_exec.h"
#include "commands/guest_words.h"
#include "commands/main_pod.h"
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
    return run_on_pod(app, command == KC_LOGS ? "logs" : "port-forward", pod, err);
}
