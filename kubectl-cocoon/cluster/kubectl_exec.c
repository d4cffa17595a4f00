#include "cluster/kubectl_exec.h"

#include <signal.h>

#include "aio/process.h"
#include "base/strmap.h"

#define TERM_GRACE_MS 2000
#define SIGNAL_EXIT_BASE 128

static void add_flags(struct kc_app *app, struct cc_strlist *words) {
    const struct kc_connection *connection = &app->arguments.connection;
    const struct cc_pair flags[] = {
        {"namespace", app->namespace},
        {"kubeconfig", connection->kubeconfig},
        {"context", connection->context},
        {"server", connection->server},
        {"certificate-authority", connection->certificate_authority},
        {"tls-server-name", connection->tls_server_name},
        {"insecure-skip-tls-verify", connection->insecure ? "true" : NULL},
        {"token", connection->token},
        {"client-certificate", connection->client_certificate},
        {"client-key", connection->client_key},
        {"as", connection->as_user},
        {"as-uid", connection->as_uid},
        {"stdin", app->arguments.claim.has_stdin ? "true" : NULL},
        {"tty", app->arguments.claim.has_tty ? "true" : NULL},
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(flags); i++)
        if (flags[i].value)
            cc_strlist_add(words, &app->arena, cc_arena_printf(&app->arena, "--%s=%s", flags[i].key, flags[i].value));
    for (int i = 0; i < connection->as_group_count; i++)
        cc_strlist_add(words, &app->arena, cc_arena_printf(&app->arena, "--as-group=%s", connection->as_groups[i]));
}

static const char *const *build_argv(struct kc_app *app, const char *pod) {
    const struct kc_claim_arguments *claim = &app->arguments.claim;
    struct cc_strlist words = {0};

    cc_strlist_add(&words, &app->arena, "kubectl");
    cc_strlist_add(&words, &app->arena, "exec");
    cc_strlist_add(&words, &app->arena, cc_arena_printf(&app->arena, "pod/%s", pod));
    add_flags(app, &words);
    cc_strlist_add(&words, &app->arena, "--");
    for (int i = 0; i < claim->command_count; i++)
        cc_strlist_add(&words, &app->arena, claim->command[i]);
    const char **argv = CC_ARENA_ARRAY(&app->arena, const char *, words.count + 1);
    for (size_t i = 0; i < words.count; i++)
        argv[i] = words.items[i];
    return argv;
}

int kc_kubectl_exec(struct kc_app *app, const char *pod, int *ret_exit_code, struct cc_err *err) {
    struct cc_process_options options = {
        .argv = build_argv(app, pod), .in = CC_STDIO_INHERIT, .out = CC_STDIO_INHERIT, .error = CC_STDIO_INHERIT};
    struct cc_process *process = NULL;
    struct cc_exit result = {0};
    int rc = cc_process_start(&options, &process, err);

    if (rc != 0)
        return rc;
    rc = cc_process_wait(process, &result, err);
    if (rc == 0) {
        *ret_exit_code = result.signal ? SIGNAL_EXIT_BASE + result.signal : result.status;
    } else {
        /* So that kubectl restores the terminal. */
        CC_SHIELD_MS(TERM_GRACE_MS);
        cc_process_kill(process, SIGTERM);
        cc_ignore(cc_process_wait(process, &result, NULL), "it is killed then");
    }
    cc_process_free(process);
    return rc;
}
