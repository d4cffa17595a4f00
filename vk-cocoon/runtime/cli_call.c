/* vk-cocoon runs the runtime as root, with an exact argument vector, and without sudo, a shell or global flags. To
 * cancel a call, it sends SIGKILL to the direct child, and waits for it and its pipes. A restart of vk-cocoon does
 * not kill its children (`KillMode=process`), so a clone or a save may outlive it.
 *
 * vk-cocoon reads a child in one of three ways:
 * - With json, stdout and stderr are separate. An exit code other than 0 is an error that carries stderr, which is
 *   otherwise ignored.
 * - With combined, both go into one buffer, which is the text of a failure.
 * - With pipe, the caller has one end of a pipe, which is enlarged to 1 MiB if the kernel allows it. The caller
 *   closes the pipe first and then waits, and only the exit code decides the result.
 *
 * Every exit code other than 0 is a failure, except for `vm exec`. cocoon prints both `Error: <message>` and its log
 * on stderr, so output alone proves nothing.
 *
 * A word that would be taken for an option, or is empty, is refused before anything is started. Outputs are bounded.
 * In the text of a failure a NUL counts as a space. */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>

#include "base/text.h"
#include "obs/log.h"
#include "runtime/cli_internal.h"
#include "runtime/cli_phrases.h"

#define SLOW_SECONDS 60 /* the first word about a call that still runs; then after twice as long each time */
/* Less the room that the surrounding words take in an error message. */
#define MESSAGE_TEXT_BYTES (CC_ERR_MESSAGE_BYTES - 140)

void vk_cli_call_init(struct vk_cli_call *call, const char *verb, const char *subject) {
    *call = (struct vk_cli_call){.verb = verb, .subject = cc_text_or(subject, "")};
    call->arguments.arena = &call->arena;
}

void vk_cli_call_done(struct vk_cli_call *call) {
    cc_buf_done(&call->out);
    cc_buf_done(&call->error);
    cc_arena_done(&call->arena);
}

void vk_cli_set_variable(struct cc_process_options *options, const char *assignment, struct cc_arena *arena) {
    struct cc_strlist list = {0};

    for (const char *const *at = options->env ? options->env : (const char *const *)environ; *at; at++)
        if (strncmp(*at, assignment, strcspn(assignment, "=") + 1) != 0)
            cc_strlist_add(&list, arena, *at);
    cc_strlist_add(&list, arena, assignment);
    cc_strlist_add(&list, arena, NULL);
    options->env = list.items;
}

/* Every place in which the CLI looks for Docker's and Podman's logins. DOCKER_CONFIG also replaces ~/.docker, and
 * nobody can create that folder. */
static void hide_logins(struct cc_process_options *options, struct cc_arena *arena) {
    static const char *const variables[] = {"DOCKER_AUTH_CONFIG=", "DOCKER_CONFIG=/proc/none",
                                            "REGISTRY_AUTH_FILE=/proc/none", "XDG_RUNTIME_DIR=/proc/none",
                                            "XDG_CONFIG_HOME=/proc/none"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(variables); i++)
        vk_cli_set_variable(options, variables[i], arena);
}

static bool has_variable(const struct cc_process_options *options, const char *prefix) {
    for (const char *const *at = options->env ? options->env : (const char *const *)environ; *at; at++)
        if (cc_text_starts_with(*at, prefix) && (*at)[strlen(prefix)] != '\0')
            return true;
    return false;
}

/* The CLI has no switch against its fallback, so plain HTTP gets a proxy at a port on which nothing can listen.
 * NO_PROXY would bypass that. It usually lists such an internal registry, so HTTPS is direct where it was set. */
static void block_plain_http(struct cc_process_options *options, struct cc_arena *arena) {
    static const char *const direct[] = {"NO_PROXY=", "no_proxy=", "HTTPS_PROXY=", "https_proxy="};
    bool has_exceptions = has_variable(options, "NO_PROXY=") || has_variable(options, "no_proxy=");

    for (size_t i = 0; has_exceptions && i < CC_ARRAY_LENGTH(direct); i++)
        vk_cli_set_variable(options, direct[i], arena);
    vk_cli_set_variable(options, "HTTP_PROXY=http://127.0.0.1:0", arena);
    vk_cli_set_variable(options, "http_proxy=http://127.0.0.1:0", arena);
}

int vk_cli_options(struct vk_cocoon_cli *cli, struct vk_cli_call *call, struct cc_process_options *ret,
                   struct cc_err *err) {
    *ret = (struct cc_process_options){.argv = vk_arguments_vector(&call->arguments, cli->binary)};
    if (cli->host_options) {
        if (!cli->host && vk_host_namespaces_open(cli->host_options, &cli->host, err) != 0)
            return vk_cli_start_failed(cli, call->verb, CC_IO, err);
        ret->env = vk_host_namespaces_environment(cli->host);
        ret->before_exec = vk_host_namespaces_enter;
        ret->before_exec_ctx = cli->host;
    }
    if (call->is_anonymous)
        hide_logins(ret, &call->arena);
    if (call->is_tls_only)
        block_plain_http(ret, &call->arena);
    return 0;
}

static int enter_and_follow(void *ctx) {
    if (ctx && vk_host_namespaces_enter(ctx) != 0)
        return -1;
    return prctl(PR_SET_PDEATHSIG, SIGKILL);
}

void vk_cli_end_with_us(struct vk_cocoon_cli *cli, struct cc_process_options *options) {
    options->before_exec = enter_and_follow;
    options->before_exec_ctx = cli->host;
}

int vk_cli_start_failed(const struct vk_cocoon_cli *cli, const char *verb, int rc, struct cc_err *err) {
    cc_err_wrap(err, "cocoon %s: run %s", verb, cli->binary);
    if (rc == CC_TIMEOUT || rc == CC_CANCELED)
        return rc;
    if (err)
        err->code = CC_IO;
    return CC_IO;
}

void vk_cli_garbage(const struct vk_cocoon_cli *cli, const struct vk_cli_call *call, struct cc_err *err) {
    cc_err_wrap(err, "cocoon %s %s: output of %s", call->verb, call->subject, cli->binary);
}

const char *vk_cli_exit_text(const struct cc_exit *exit, struct cc_arena *arena) {
    if (exit->signal == 0)
        return cc_arena_printf(arena, "exit status %d", exit->status);
    const char *name = sigabbrev_np(exit->signal);
    return cc_arena_printf(arena, "signal: SIG%s", name ? name : "UNKNOWN");
}

/* A NUL would hide what follows it, which is where the error is. */
static void replace_nuls(char *text, size_t bytes) {
    for (size_t i = 0; i < bytes; i++)
        if (text[i] == '\0')
            text[i] = ' ';
}

const char *vk_cli_shown_text(const struct cc_buf *text, struct cc_arena *arena) {
    static const char blanks[] = " \t\r\n";
    char *copy = CC_ARENA_ARRAY(arena, char, text->len + 1);

    if (text->len > 0)
        memcpy(copy, text->data, text->len);
    replace_nuls(copy, text->len);
    const char *start = copy + strspn(copy, blanks);
    size_t bytes = strlen(start);

    while (bytes > 0 && strchr(blanks, start[bytes - 1]))
        bytes--;
    if (bytes <= MESSAGE_TEXT_BYTES)
        return cc_arena_strndup(arena, start, bytes);
    start += bytes - MESSAGE_TEXT_BYTES;
    bytes = MESSAGE_TEXT_BYTES;
    while (bytes > 0 && ((unsigned char)*start & 0xc0) == 0x80) { /* not in the middle of a character */
        start++;
        bytes--;
    }
    return cc_arena_printf(arena, "...%.*s", (int)bytes, start);
}

const char *vk_cli_call_text(const struct vk_cli_call *call) {
    const struct cc_buf *text = call->error.data ? &call->error : &call->out;

    return call->has_ended && text->data ? text->data : "";
}

bool vk_cli_fall_back_to_copy(const struct vk_cli_call *call, const char **mode) {
    const char *error = vk_output_error(vk_cli_call_text(call));

    if (!**mode || cc_text_equal(*mode, "copy") || !vk_output_says(error, VK_PHRASE_MODE_REFUSED))
        return false;
    cc_log_warn("the restore mode was refused, trying copy; set VK_RESTORE_MODE=copy or upgrade Cloud Hypervisor",
                CC_KV("mode", *mode), CC_KV("vm", call->subject));
    *mode = "copy";
    return true;
}

static const char *separator(const struct vk_cli_call *call) {
    return call->subject[0] ? " " : "";
}

/* A clone or a save may rightly take minutes; whoever waits for one that hangs must be able to see where. */
struct slow {
    struct cc_timer timer;
    const struct vk_cli_call *call;
    struct cc_loop *loop;
    int64_t seconds; /* so long it has been running when the timer fires */
};

static void say_slow(struct cc_timer *timer) {
    struct slow *slow = cc_container_of(timer, struct slow, timer);
    char seconds[32];

    snprintf(seconds, sizeof seconds, "%" PRId64, slow->seconds);
    cc_log_warn("cocoon call still running", CC_KV("verb", slow->call->verb), CC_KV("subject", slow->call->subject),
                CC_KV("seconds", seconds));
    cc_timer_start(slow->loop, timer, cc_mono_add_ms(timer->due, slow->seconds * 1000));
    slow->seconds *= 2;
}

static int run(struct vk_cocoon_cli *cli, struct vk_cli_call *call, bool combined, struct cc_err *err) {
    struct cc_process_options options;
    struct cc_exit exit = {0};
    int rc = vk_cli_options(cli, call, &options, err);

    if (rc != 0)
        return rc;
    cc_log_debug("cocoon call", CC_KV("arguments", vk_arguments_text(&call->arguments)));

    struct slow slow = {.timer.fire = say_slow, .call = call, .loop = cc_loop_current(), .seconds = SLOW_SECONDS};
    cc_timer_start(slow.loop, &slow.timer, cc_mono_add_ms(cc_now_mono(), slow.seconds * 1000));
    rc = call->claim ? vk_cli_run_detached(call->claim, &options, &call->out, &exit, err)
                     : cc_process_run_with(&options, NULL, 0, &call->out, combined ? NULL : &call->error, &exit, err);
    cc_timer_stop(slow.loop, &slow.timer);
    if (rc != 0)
        return vk_cli_start_failed(cli, call->verb, rc, err);
    call->has_ended = exit.signal == 0;
    if (call->has_ended && exit.status == 0)
        return 0;

    struct cc_buf *shown = combined ? &call->out : &call->error;
    replace_nuls(shown->data, shown->len);
    rc = cc_err_set(err, CC_IO, "cocoon %s%s%s: %s (%s: %s)", call->verb, separator(call), call->subject,
                    vk_cli_exit_text(&exit, &call->arena), combined ? "output" : "stderr",
                    vk_cli_shown_text(shown, &call->arena));
    if (err)
        err->status = exit.status;
    return rc;
}

int vk_cli_run_json(struct vk_cocoon_cli *cli, struct vk_cli_call *call, size_t out_limit, struct cc_err *err) {
    cc_buf_init(&call->out, out_limit);
    cc_buf_init(&call->error, VK_CLI_ERROR_BYTES_MAX);

    int rc = run(cli, call, false, err);
    if (rc == 0 && call->out.overflown)
        rc = cc_err_set(err, CC_LIMIT, "cocoon %s%s%s: output of %s is longer than %zu bytes", call->verb,
                        separator(call), call->subject, cli->binary, out_limit);
    return rc;
}

/* out_limit 0 = combined. */
static int ask_in_time(struct vk_cocoon_cli *cli, struct vk_cli_call *call, size_t out_limit, struct cc_err *err) {
    struct cc_mono end = cc_mono_add_ms(cc_now_mono(), cli->ask_ms);
    bool is_ours = cc_mono_is_before(end, cc_deadline());
    CC_DEADLINE_MS(cli->ask_ms);

    int rc = out_limit > 0 ? vk_cli_run_json(cli, call, out_limit, err) : vk_cli_run_combined(cli, call, err);
    /* To the caller its own deadline means something else than a cocoon that hangs. */
    if (rc == CC_TIMEOUT && is_ours)
        rc = cc_err_set(err, CC_IO, "cocoon %s%s%s: %s gave no response within %" PRId64 " ms", call->verb,
                        separator(call), call->subject, cli->binary, cli->ask_ms);
    return rc;
}

static int ask(struct vk_cocoon_cli *cli, struct vk_cli_call *call, size_t out_limit, struct cc_err *err) {
    int rc = cc_semaphore_acquire(&cli->questions, 1, err);

    if (rc != 0)
        return cc_err_wrap(err, "cocoon %s%s%s", call->verb, separator(call), call->subject), rc;
    rc = ask_in_time(cli, call, out_limit, err);
    cc_semaphore_release(&cli->questions, 1);
    return rc;
}

int vk_cli_ask_json(struct vk_cocoon_cli *cli, struct vk_cli_call *call, size_t out_limit, struct cc_err *err) {
    return ask(cli, call, out_limit, err);
}

int vk_cli_ask_combined(struct vk_cocoon_cli *cli, struct vk_cli_call *call, struct cc_err *err) {
    return ask(cli, call, 0, err);
}

int vk_cli_run_combined(struct vk_cocoon_cli *cli, struct vk_cli_call *call, struct cc_err *err) {
    cc_buf_init(&call->out, VK_CLI_ERROR_BYTES_MAX);
    return run(cli, call, true, err);
}
