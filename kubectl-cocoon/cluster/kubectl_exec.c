#include "cluster/kubectl_exec.h"

#include <signal.h>
#include <sys/prctl.h>

#include "aio/process.h"
#include "base/strmap.h"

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
        {"v", app->arguments.verbosity > 0 ? cc_arena_printf(&app->arena, "%d", app->arguments.verbosity) : NULL},
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(flags); i++)
        if (flags[i].value)
            cc_strlist_add(words, &app->arena, cc_arena_printf(&app->arena, "--%s=%s", flags[i].key, flags[i].value));
    for (int i = 0; i < connection->as_group_count; i++)
        cc_strlist_add(words, &app->arena, cc_arena_printf(&app->arena, "--as-group=%s", connection->as_groups[i]));
}

static const char *const *build_argv(struct kc_app *app, const char *verb, const struct cc_strlist *rest) {
    struct cc_strlist words = {0};

    cc_strlist_add(&words, &app->arena, "kubectl");
    cc_strlist_add(&words, &app->arena, verb);
    add_flags(app, &words);
    const char **argv = CC_ARENA_ARRAY(&app->arena, const char *, words.count + rest->count + 1);
    for (size_t i = 0; i < words.count + rest->count; i++)
        argv[i] = i < words.count ? words.items[i] : rest->items[i - words.count];
    return argv;
}

/* Or a plugin that is killed would leave kubectl following the log. */
static int end_with_parent(void *ctx CC_UNUSED) {
    return prctl(PR_SET_PDEATHSIG, SIGTERM);
}

int kc_kubectl_run(struct kc_app *app, const char *verb, const struct cc_strlist *words, int *ret_exit_code,
                   struct cc_err *err) {
    struct cc_process_options options = {.argv = build_argv(app, verb, words),
                                         .in = CC_STDIO_INHERIT,
                                         .out = CC_STDIO_INHERIT,
                                         .error = CC_STDIO_INHERIT,
                                         .before_exec = end_with_parent};
    struct cc_process *process = NULL;
    struct cc_exit result = {0};
    int rc = cc_process_start(&options, &process, err);

    if (rc == 0)
        rc = cc_process_wait(process, &result, err);
    if (rc == 0)
        *ret_exit_code = result.signal ? KC_EXIT_SIGNAL_BASE + result.signal : result.status;
    cc_process_free(process);
    return rc;
}
