#include "cluster/kubectl_exec.h"

#include <signal.h>
#include <sys/prctl.h>

#include "aio/io.h"
#include "aio/process.h"
#include "base/strmap.h"

#define TERM_GRACE_MS 2000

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

/* Or a plugin that is killed would leave its ports open, and its sandbox in use. */
static int end_with_parent(void *ctx CC_UNUSED) {
    return prctl(PR_SET_PDEATHSIG, SIGTERM);
}

struct input_pipe {
    int fd;
    bool is_broken;
};

CC_YIELDS static int write_pipe(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct input_pipe *pipe = ctx;
    int rc = cc_io_write_all(pipe->fd, bytes, count, err);

    pipe->is_broken = rc != 0 && !cc_fiber_is_canceled();
    return rc;
}

CC_YIELDS static int feed_and_wait(struct cc_process *process, const struct kc_input *input, struct cc_exit *ret,
                                   struct cc_err *err) {
    struct input_pipe pipe = {.fd = cc_process_in(process)};
    int fed = input->produce(input->ctx, &(struct cc_writer){write_pipe, &pipe}, err);

    if (fed != 0 && !pipe.is_broken)
        return fed;
    cc_process_close_in(process);
    int rc = cc_process_wait(process, ret, err);

    return rc == 0 && ret->status == 0 ? fed : rc;
}

/* input: NULL = `streams` applies to standard input too. */
CC_YIELDS static int run(struct kc_app *app, const char *verb, const struct cc_strlist *words, enum cc_stdio streams,
                         const struct kc_input *input, int *ret_exit_code, struct cc_err *err) {
    struct cc_process_options options = {.argv = build_argv(app, verb, words),
                                         .in = input ? CC_STDIO_PIPE : streams,
                                         .out = streams,
                                         .error = streams,
                                         .before_exec = end_with_parent};
    struct cc_process *process = NULL;
    struct cc_exit result = {0};
    int rc = cc_process_start(&options, &process, err);

    if (rc != 0)
        return rc;
    rc = input ? feed_and_wait(process, input, &result, err) : cc_process_wait(process, &result, err);
    if (rc == 0) {
        *ret_exit_code = result.signal ? KC_EXIT_SIGNAL_BASE + result.signal : result.status;
    } else {
        /* So that kubectl restores the terminal. */
        CC_SHIELD_MS(TERM_GRACE_MS);
        cc_process_kill(process, SIGTERM);
        cc_ignore(cc_process_wait(process, &result, NULL), "it is killed then");
    }
    cc_process_free(process);
    return rc;
}

int kc_kubectl_run(struct kc_app *app, const char *verb, const struct cc_strlist *words, int *ret_exit_code,
                   struct cc_err *err) {
    return run(app, verb, words, CC_STDIO_INHERIT, NULL, ret_exit_code, err);
}

int kc_kubectl_test_path(struct kc_app *app, const char *pod, const char *operator_word, const char *path,
                         int *ret_exit_code, struct cc_err *err) {
    const char *items[] = {cc_arena_printf(&app->arena, "pod/%s", pod), "--", "test", operator_word, path};

    return run(app, "exec", &(struct cc_strlist){.items = items, .count = CC_ARRAY_LENGTH(items)}, CC_STDIO_NULL, NULL,
               ret_exit_code, err);
}

int kc_kubectl_feed(struct kc_app *app, const char *pod, const char *const *command, const struct kc_input *input,
                    int *ret_exit_code, struct cc_err *err) {
    struct cc_strlist words = {0};

    cc_strlist_add(&words, &app->arena, cc_arena_printf(&app->arena, "pod/%s", pod));
    cc_strlist_add(&words, &app->arena, "--stdin=true");
    cc_strlist_add(&words, &app->arena, "--");
    for (; *command; command++)
        cc_strlist_add(&words, &app->arena, *command);
    return run(app, "exec", &words, CC_STDIO_INHERIT, input, ret_exit_code, err);
}
