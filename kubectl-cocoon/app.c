#include "app.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "aio/fiber.h"
#include "aio/io.h"
#include "aio/loop.h"
#include "aio/signal.h"
#include "api/summary.h"
#include "args/home.h"
#include "args/sandbox_commands.h"
#include "args/usage.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "base/version.h"
#include "cluster/connection.h"
#include "cluster/requests.h"
#include "cluster/set_names.h"
#include "commands/commands.h"
#include "doctor/doctor.h"
#include "images/images.h"
#include "kube/http_transport.h"
#include "obs/log.h"
#include "view/output.h"

CC_YIELDS static int run_command(struct kc_app *app, struct cc_err *err) {
    switch (app->arguments.command) {
    case KC_STATUS:
        return kc_status(app, err);
    case KC_LIST:
        return kc_list_sandboxes(app, err);
    case KC_SUSPEND:
    case KC_WAKE:
        return kc_suspend(app, err);
    case KC_MIGRATE:
        return kc_migrate(app, err);
    case KC_HIBERNATE:
        return kc_hibernate(app, err);
    case KC_SNAPSHOT:
        return kc_take_snapshot(app, err);
    case KC_RESTORE:
        return kc_restore(app, err);
    case KC_REBOOT:
        return kc_reboot(app, err);
    case KC_FORK:
        return kc_fork(app, err);
    case KC_CLAIM:
        return kc_claim(app, err);
    case KC_CREDENTIAL:
        return kc_credential(app, err);
    case KC_SNAPSHOTS:
        return kc_snapshots(app, err);
    case KC_IMAGE_LOAD:
        return kc_image_load(app, err);
    case KC_IMAGE_UNUSED:
        return kc_image_unused(app, err);
    case KC_DOCTOR:
        return kc_doctor(app, err);
    case KC_CREATE:
        return kc_create(app, err);
    case KC_EXEC:
    case KC_SHELL:
    case KC_LOGS:
        return kc_session(app, err);
    case KC_CP:
        return kc_copy(app, err);
    case KC_PORT_FORWARD:
        return kc_port_forward(app, err);
    case KC_DELETE:
        return kc_delete(app, err);
    case KC_BUILD:
    case KC_DIFF:
    case KC_EXPORT:
    case KC_VERSION:
    case KC_HELP:
        break; /* need no cluster: kc_main */
    }
    return 0;
}

static void warn_of_unused_timeout(const struct kc_app *app) {
    const struct kc_arguments *arguments = &app->arguments;

    if (arguments->has_timeout && !arguments->wait && !arguments->dry_run && arguments->command != KC_DOCTOR)
        fputs("warning: --timeout has no effect, because this command has not waited\n", app->progress);
}

int kc_run(struct kc_app *app, struct cc_err *err) {
    struct kc_requests requests = {.inner = app->kube.transport, .arguments = &app->arguments, .log = app->progress};

    app->kube.transport = kc_requests_port(&requests);
    int rc = kc_resolve_set_names(app, err);

    if (rc == 0)
        rc = run_command(app, err);
    app->kube.transport = requests.inner;
    if (rc == 0)
        warn_of_unused_timeout(app);
    return rc;
}

/* --- program ------------------------------------------------------------------------------------------------------ */

struct program {
    struct kc_app app;
    struct cc_fiber *main_fiber;
    int signal; /* that has interrupted it */
};

CC_YIELDS static int connect_and_run(struct kc_app *app, struct cc_err *err) {
    struct cc_kube_config *config = NULL;
    struct cc_kube_http_transport *transport = NULL;
    char *user_agent cc_cleanup(cc_free_p) = cc_user_agent_new("kubectl-cocoon");
    int rc = kc_connection_load(&app->arguments.connection, &config, err);

    if (rc == 0)
        rc = cc_kube_http_transport_new(app->loop, config, user_agent, &transport, err);
    if (rc == 0) {
        app->kube.transport = cc_kube_http_transport_port(transport);
        app->namespace = app->arguments.all_namespaces ? "" : cc_text_or(app->arguments.namespace, config->namespace);
        rc = kc_run(app, err);
    }
    cc_kube_http_transport_free(transport);
    cc_kube_config_free(config);
    return rc;
}

CC_YIELDS static void await_signals(void *arg) {
    struct program *program = (struct program *)arg;

    if (cc_signal_wait_interactive(&program->signal, NULL) == 0)
        cc_fiber_cancel(program->main_fiber);
}

CC_YIELDS static void main_fiber(void *arg) {
    struct program *program = (struct program *)arg;
    struct cc_err err = {0};

    program->main_fiber = cc_fiber_current();
    struct cc_fiber *signals = cc_fiber_start(program->app.loop, "signals", await_signals, program);
    bool is_load = program->app.arguments.command == KC_IMAGE_LOAD;
    int rc = is_load ? run_command(&program->app, &err) : connect_and_run(&program->app, &err);
    cc_fiber_cancel(signals);
    cc_fiber_join(signals);
    if (rc == CC_CANCELED && kc_command_is_session(program->app.arguments.command)) {
        program->app.exit_code = KC_EXIT_SIGNAL_BASE + program->signal;
    } else if (rc != 0) {
        fprintf(stderr, "%s\n", rc == CC_CANCELED ? "interrupted" : kc_error_text(&err, &program->app.arena));
        if (program->app.hint && rc == CC_NOT_FOUND)
            fprintf(stderr, "%s\n", program->app.hint);
        program->app.exit_code = rc == CC_TIMEOUT && program->app.wait_timed_out ? KC_EXIT_TIMEOUT : KC_EXIT_FAILED;
        if (kc_command_runs_program(program->app.arguments.command))
            program->app.exit_code = KC_EXIT_NOT_RUN;
    }
    if (is_load && rc == CC_NOT_FOUND)
        program->app.exit_code = KC_EXIT_NO_IMAGE;
}

/* The library's log goes to standard error. */
static void warn(void *ctx, enum cc_log_level level, const char *message, const struct cc_log_field *fields,
                 size_t count) {
    (void)ctx;
    (void)level;
    fprintf(stderr, "warning: %s", message);
    for (size_t i = 0; i < count; i++)
        fprintf(stderr, "%s %s", i == 0 ? ":" : ",", cc_text_or(fields[i].value, ""));
    fputc('\n', stderr);
}

static void print_version(enum kc_output output) {
    json_t *document cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s, s:s, s:s}}", "clientVersion", "gitVersion", cc_version(), "gitCommit", cc_revision(),
                  "buildDate", cc_build_time());

    if (kc_output_is_document(output))
        kc_print_document(stdout, output, document);
    else
        printf("kubectl-cocoon %s (commit %s, built %s)\n", cc_version(), cc_revision(), cc_build_time());
}

static const char *user_at_host(struct cc_arena *arena) {
    const struct passwd *user = getpwuid(getuid());
    const char *name = user ? user->pw_name : cc_arena_printf(arena, "%u", (unsigned)getuid());
    char host[HOST_NAME_MAX + 1] = "";

    cc_ignore(gethostname(host, sizeof host - 1), "the name stays empty");
    return cc_created_by_printable(cc_arena_printf(arena, "%s@%s", name, host), arena);
}

/* The script gets all words but the command. Returns only after a failure. */
static int run_script(const struct kc_arguments *arguments, char **argv) {
    const char *script = kc_command_script(arguments->command), *command = argv[arguments->command_index];
    char *name cc_cleanup(cc_free_p) = cc_xstrdup(script);

    memmove(argv + 1, argv, (size_t)arguments->command_index * sizeof *argv);
    argv[1] = name;
    execvp(script, argv + 1);
    fprintf(
        stderr,
        "error: cannot run %s: %s\n"
        "`kubectl cocoon %s` is part of the Python package. In Cocoon's source, run `pip install './python[build]'`, "
        "and keep that environment's programs in the PATH.\n",
        script, strerror(errno), command);
    return KC_EXIT_FAILED;
}

static int run_program(int argc, char **argv) {
    struct program program = {.app = {.out = stdout, .progress = stderr, .is_terminal = isatty(STDERR_FILENO)}};
    struct cc_err err = {0};

    if (kc_arguments_parse(argc, argv, &program.app.arguments, &err) != 0) {
        fprintf(stderr, "error: %s\nSee 'kubectl cocoon help' for usage.\n", err.msg);
        return kc_command_runs_program(kc_arguments_command(argc, argv)) ? KC_EXIT_NOT_RUN : KC_EXIT_USAGE;
    }
    if (kc_command_script(program.app.arguments.command))
        return run_script(&program.app.arguments, argv);
    if (program.app.arguments.command == KC_HELP) {
        kc_usage_print(program.app.arguments.help_topic, stdout);
        return 0;
    }
    if (program.app.arguments.command == KC_VERSION) {
        print_version(program.app.arguments.output);
        return 0;
    }
    cc_log_set_sink(warn, NULL);
    cc_log_set_level(CC_LOG_WARN);
    cc_signal_setup();
    cc_arena_init(&program.app.arena);
    kc_arguments_expand_home(&program.app.arguments, getenv("HOME"), &program.app.arena);
    program.app.created_by = user_at_host(&program.app.arena);
    program.app.loop = cc_loop_new();
    cc_fiber_detach(cc_fiber_start(program.app.loop, "main", main_fiber, &program));
    cc_loop_run(program.app.loop);
    cc_loop_free(program.app.loop);
    cc_work_shutdown();
    cc_arena_done(&program.app.arena);
    return program.app.exit_code;
}

int kc_main(int argc, char **argv) {
    int exit_code = run_program(argc, argv);
    struct pollfd output = {.fd = STDOUT_FILENO};

    if (exit_code != 0 || (fflush(stdout) == 0 && !ferror(stdout)))
        return exit_code;
    /* A reader that has had enough, such as `grep -q`, does not undo the command's success. */
    if (poll(&output, 1, 0) > 0 && (output.revents & (POLLERR | POLLHUP)))
        return 0;
    fputs("error: standard output could not be written\n", stderr);
    return KC_EXIT_FAILED;
}
