/* `kubectl cocoon exec`, `shell` and `logs`: finds the sandbox's pod, and runs the command or kubectl on it. */
#include "commands/commands.h"

#include <unistd.h>

#include "args/sandbox_commands.h"
#include "cluster/kubectl_exec.h"
#include "cluster/local_exec.h"
#include "commands/guest_words.h"
#include "commands/main_pod.h"
#include "meta/vm_name.h"

/* A terminal is used only if standard input is one, and then that is passed on. */
static int choose_streams(struct kc_arguments *arguments, struct cc_err *err) {
    struct kc_claim_arguments *streams = &arguments->claim;
    bool is_shell = arguments->command == KC_SHELL, has_terminal = isatty(STDIN_FILENO);

    if (streams->has_tty && streams->has_stdin && !has_terminal)
        return cc_err_set(err, CC_INVALID, "standard input is not a terminal; leave out -t");
    streams->has_tty = has_terminal && (streams->has_tty || is_shell);
    streams->has_stdin |= streams->has_tty || is_shell;
    return 0;
}

CC_YIELDS static int run_program(struct kc_app *app, const char *set, const char *pod, struct cc_err *err) {
    int rc = choose_streams(&app->arguments, err);

    if (rc == 0)
        rc = kc_main_pod_await(app, set, err);
    if (rc != 0)
        return rc;
    struct cc_strlist prefix = kc_guest_words(&app->arguments, &app->arena);

    return kc_local_exec(app, pod, &prefix, err);
}

CC_YIELDS static int show_logs(struct kc_app *app, const char *set, const char *pod, struct cc_err *err) {
    const struct kc_session_arguments *session = &app->arguments.session;
    const struct cc_pair flags[] = {
        {"follow", session->follows ? "true" : NULL}, {"tail", session->tail}, {"since", session->since}};
    struct cc_strlist words = {0};
    int rc = kc_main_pod_check_awake(app, set, err);

    for (size_t i = 0; i < CC_ARRAY_LENGTH(flags); i++)
        if (flags[i].value)
            cc_strlist_add(&words, &app->arena, cc_arena_printf(&app->arena, "--%s=%s", flags[i].key, flags[i].value));
    cc_strlist_add(&words, &app->arena, cc_arena_printf(&app->arena, "pod/%s", pod));
    return rc != 0 ? rc : kc_kubectl_run(app, "logs", &words, &app->exit_code, err);
}

int kc_session(struct kc_app *app, struct cc_err *err) {
    const char *set = app->arguments.names[0], *pod = cc_agent_pod_name(set, 0, &app->arena);

    return app->arguments.command == KC_LOGS ? show_logs(app, set, pod, err) : run_program(app, set, pod, err);
}
