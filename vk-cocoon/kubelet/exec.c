#include "kubelet/exec.h"

#include <signal.h>
#include <string.h>

#include "aio/fiber.h"
#include "aio/io.h"
#include "aio/sync.h"
#include "base/alloc.h"
#include "base/arena.h"
#include "base/json.h"
#include "base/text.h"
#include "kubelet/guest_program.h"
#include "kubelet/no_vm.h"
#include "kubelet/respond.h"
#include "kubelet/session.h"
#include "kubelet/spdy_link.h"
#include "meta/env_report.h"
#include "meta/keys.h"
#include "obs/log.h"
#include "runtime/cocoon_cli.h"
#include "runtime/guest_calls.h"

#define SPACE_POLL_MS 1000

struct exec_job {
    const struct vk_kubelet_host *host;
    const struct vk_session_target *target;
    struct vk_session_wants wants;
    struct vk_session *session;
    struct cc_process *process;
    bool is_stopping; /* the agent */
    bool is_terminal; /* the process is `cocoon-guest terminal` */
    struct cc_arena arena;
    const char **argv;
    size_t argc;
};

/* --- the command ----------------------------------------------------------------------------------------------------
 */

/* Pairs of the raw query with that key, decodable or not. */
static size_t count_raw(const char *query, const char *key) {
    size_t count = 0, length = strlen(key);
    for (const char *at = query; *at; at += strspn(at, "&")) {
        size_t pair = strcspn(at, "&");
        count += pair >= length && strncmp(at, key, length) == 0 && (pair == length || at[length] == '=');
        at += pair;
    }
    return count;
}

/* False with the response filled. A word that cannot be decoded must not make another command of the rest. */
static bool read_command(struct exec_job *job, const struct cc_http_server_request *request,
                         struct cc_http_server_response *response) {
    size_t wanted = count_raw(cc_text_or(request->query, ""), "command");
    if (wanted == 0 || wanted > VK_EXEC_WORDS_MAX) {
        vk_respond_format(response, 400, "a command of 1 to %d words is needed", VK_EXEC_WORDS_MAX);
        return false;
    }
    job->argv = CC_ARENA_ARRAY(&job->arena, const char *, wanted + 1);
    for (; job->argc < wanted; job->argc++) {
        char *word cc_cleanup(cc_free_p) = cc_http_server_query_at(request, "command", job->argc);
        if (!word) {
            vk_respond_text(response, 400, "the command is not encoded as a query must be");
            return false;
        }
        job->argv[job->argc] = cc_arena_strdup(&job->arena, word);
    }
    return true;
}

static void audit(const struct exec_job *job, const struct cc_http_server_request *request) {
    json_t *words cc_cleanup(cc_json_decref_p) = json_array();
    for (size_t i = 0; i < job->argc; i++) {
        char *word cc_cleanup(cc_free_p) = cc_utf8_publishable(job->argv[i], VK_EXEC_AUDIT_BYTES);
        cc_json_append_new(words, json_string(word));
    }
    char *command cc_cleanup(cc_free_p) = cc_json_dump(words);
    command[cc_utf8_cut(command, strlen(command), VK_EXEC_AUDIT_BYTES)] = '\0';
    const struct vk_session_target *target = job->target;
    char *pod cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", target->namespace, target->pod);
    cc_log_info("exec session", CC_KV("user", target->user), CC_KV("pod", pod), CC_KV("container", target->container),
                CC_KV("command", command), CC_KV("peer", request->peer),
                CC_KV("transport", vk_session_transport(job->session)),
                CC_KV("protocol", vk_session_protocol(job->session)));
}

/* --- streams --------------------------------------------------------------------------------------------------------
 */

static int pump(struct exec_job *job, int fd, enum vk_channel channel, struct cc_err *err) {
    char *bytes cc_cleanup(cc_free_p) = cc_xmalloc(VK_LINK_READ_BYTES);
    for (;;) {
        size_t count = 0;
        int rc = cc_io_read(fd, bytes, VK_LINK_SEND_BYTES, &count, err);
        if (rc != 0 || count == 0)
            return rc;
        rc = vk_session_send(job->session, channel, bytes, count, err);
        if (rc != 0) {
            vk_session_tell_gone(job->session);
            return rc;
        }
    }
}

static int pump_out(void *job, struct cc_err *err) {
    return pump(job, cc_process_out(((struct exec_job *)job)->process), VK_STDOUT, err);
}

static int pump_error(void *job, struct cc_err *err) {
    return pump(job, cc_process_error(((struct exec_job *)job)->process), VK_STDERR, err);
}

static int read_input(struct exec_job *job, char *bytes, size_t *ret_count) {
    return job->is_terminal ? vk_session_read_terminal(job->session, bytes, VK_LINK_READ_BYTES, ret_count, NULL)
                            : vk_session_read(job->session, bytes, VK_LINK_READ_BYTES, ret_count, NULL);
}

static void pump_in(void *arg) {
    struct exec_job *job = arg;
    char *bytes cc_cleanup(cc_free_p) = cc_xmalloc(VK_LINK_READ_BYTES);
    size_t count = 0;
    bool is_taken = true;
    int rc;
    while ((rc = read_input(job, bytes, &count)) == 0 && count > 0) {
        /* A command that has closed its input may go on; the client's input then ends here. */
        is_taken = is_taken && cc_io_write_all(cc_process_in(job->process), bytes, count, NULL) == 0;
        if (!is_taken && !cc_fiber_is_canceled())
            cc_process_close_in(job->process);
    }
    if (rc == 0)
        cc_process_close_in(job->process);
}

/* Until the outputs have ended and the child was reaped. */
static int stream(struct exec_job *job, int *ret_exit_code, struct cc_err *err) {
    if (job->is_stopping)
        cc_process_kill(job->process, SIGKILL);
    struct cc_fiber *input = job->wants.channels[VK_STDIN] || job->is_terminal
                                 ? cc_fiber_start(cc_loop_current(), "exec stdin", pump_in, job)
                                 : NULL;
    struct cc_group outputs;
    struct cc_exit result = {0};
    cc_group_init(&outputs, 0);
    cc_ignore(cc_group_go(&outputs, "exec stdout", pump_out, job, NULL), "the error comes with cc_group_wait");
    cc_ignore(cc_group_go(&outputs, "exec stderr", pump_error, job, NULL), "the error comes with cc_group_wait");
    int rc = cc_group_wait(&outputs, err);
    if (rc == 0)
        rc = cc_process_wait(job->process, &result, err);
    /* Before its input ends: a command must not take a broken session for the end of what it was to read. */
    if (rc != 0)
        cc_process_kill(job->process, SIGKILL);
    cc_fiber_join_p(&input);
    if (rc == 0)
        *ret_exit_code = vk_exec_code_of(&result);
    return rc;
}

/* --- the session ----------------------------------------------------------------------------------------------------
 */

static bool has_environment(struct exec_job *job) {
    const struct cc_pod *pod = job->host->ops->pod(job->host->ctx, job->target->namespace, job->target->pod);
    struct cc_env_report report;

    cc_env_report_parse(pod ? cc_pod_annotation(pod, CC_KEY_ENVIRONMENT) : "", &job->arena, &report);
    cc_pod_unref(pod);
    if (*report.ca)
        return report.file != CC_ENV_FILE_INHERITED;
    /* A guest that did not take the CA may have no shell. */
    return *report.ca_problem ? report.file == CC_ENV_FILE_OWN : cc_text_equal(report.reason, CC_ENV_DELIVERED);
}

static enum vk_guest_state guest_state(const struct exec_job *job) {
    const struct vk_kubelet_host *host = job->host;
    return host->ops->guest_state ? host->ops->guest_state(host->ctx, job->target->namespace, job->target->pod)
                                  : VK_GUEST_RUNS;
}

static bool is_paused(const struct exec_job *job) {
    return guest_state(job) == VK_GUEST_LACKS_SPACE || guest_state(job) == VK_GUEST_HELD;
}

static int report_state(const struct exec_job *job, const char *consequence, struct cc_err *err) {
    static const char *const texts[] = {[VK_GUEST_RUNS] = "runs",
                                        [VK_GUEST_STARTING] = "is starting",
                                        [VK_GUEST_LACKS_SPACE] = "is paused because its host's disk is nearly full",
                                        [VK_GUEST_HELD] =
                                            "is stopped by its host, for the reason in the pod's condition Ready",
                                        [VK_GUEST_HIBERNATED] = "was hibernated",
                                        [VK_GUEST_EVICTED] = "was hibernated for an eviction",
                                        [VK_GUEST_DELETED] = "was stopped because its pod was deleted",
                                        [VK_GUEST_DOWN] = "has gone down"};
    return cc_err_set(err, CC_UNAVAILABLE, "the guest of pod %s/%s %s; %s", job->target->namespace, job->target->pod,
                      texts[guest_state(job)], consequence);
}

/* On an older node these words do nothing and succeed, from which the client learns that there is no service. */
static bool is_client_session(const struct exec_job *job) {
    static const char *const words[] = {"sh", "-c", ":", "cocoon-guest-session"};
    bool matches = job->argc == CC_ARRAY_LENGTH(words) && job->wants.channels[VK_STDIN] && !job->wants.tty;
    for (size_t i = 0; matches && i < job->argc; i++)
        matches = cc_text_equal(job->argv[i], words[i]);
    return matches;
}

/* What a guest cannot know: whether it was restored since the client's last session. */
static int introduce(struct exec_job *job, const struct vk_vm *vm, struct cc_err *err) {
    const struct vk_kubelet_host *host = job->host;
    json_t *facts cc_cleanup(cc_json_decref_p) = json_object();
    cc_json_set_text(facts, "run", cc_arena_printf(&job->arena, "%.100s %.100s", vm->id, cc_text_or(vm->started, "")));
    cc_json_set_bool(facts, "hibernatesExactly",
                     host->ops->hibernates_exactly && host->ops->hibernates_exactly(host->ctx));
    char *text cc_cleanup(cc_free_p) = cc_json_dump(facts);
    const char *line = cc_arena_printf(&job->arena, "%s\n", text);
    return vk_session_send(job->session, VK_STDOUT, line, strlen(line), err);
}

/* A client continues its commands in a later session, and learns the cause when it reconnects. */
static void end_if_paused(void *arg) {
    struct exec_job *job = arg;
    while (cc_sleep_ms(SPACE_POLL_MS, NULL) == 0)
        if (is_paused(job))
            cc_process_kill(job->process, SIGKILL);
}

static int run_client_session(struct exec_job *job, const struct vk_vm *vm, int *ret_exit_code, struct cc_err *err) {
    CC_DEADLINE_MS(VK_EXEC_CLIENT_SESSION_MS);
    if (guest_state(job) != VK_GUEST_RUNS)
        return report_state(job, "try again when the pod is ready", err);
    int rc = vk_guest_program_start(job->host, job->target, vm, "session", (struct cc_words){0}, &job->process, err);
    if (rc == CC_UNSUPPORTED) {
        *ret_exit_code = 0;
        return 0;
    }
    if (rc == 0)
        rc = introduce(job, vm, err);
    if (rc != 0)
        return rc;
    struct cc_fiber *watch = cc_fiber_start(cc_loop_current(), "exec space", end_if_paused, job);
    rc = stream(job, ret_exit_code, err);
    cc_fiber_join_p(&watch);
    return rc;
}

/* A terminal starts its command only at the first input frame, so after a failure the command can run without one. */
static int run_program(struct exec_job *job, const struct vk_vm *vm, int *ret_exit_code, struct cc_err *err) {
    struct vk_exec_options options = {.vm_id = vm->id, .argv = job->argv, .argc = job->argc};
    struct cc_words words = {.items = job->argv, .count = job->argc};
    if (is_paused(job))
        return report_state(job, "try again when the pod is ready", err);
    job->is_terminal = job->wants.tty && !cc_text_equal(job->argv[0], VK_GUEST_PROGRAM) &&
                       vk_guest_program_start(job->host, job->target, vm, "terminal", words, &job->process, NULL) == 0;
    if (job->is_terminal)
        return stream(job, ret_exit_code, err);
    if (job->is_stopping || cc_fiber_is_canceled())
        return cc_err_set(err, CC_CANCELED, "the session has ended");
    if (has_environment(job))
        vk_guest_calls_of(vm)->apply_variables(&job->arena, &options);
    int rc = job->host->ops->exec_start(job->host->ctx, &options, job->wants.channels[VK_STDIN], &job->process, err);
    return rc != 0 ? rc : stream(job, ret_exit_code, err);
}

static int run_command(struct exec_job *job, int *ret_exit_code, struct cc_err *err) {
    const struct vk_session_target *target = job->target;
    const struct vk_vm *vm = job->host->ops->vm(job->host->ctx, target->namespace, target->pod);
    if (!vm)
        return vk_no_vm_error(job->host, target->namespace, target->pod, err);
    if (vk_vm_is_macos(vm)) {
        vk_vm_unref(vm);
        return cc_err_set(err, CC_UNSUPPORTED,
                          "a macOS guest has no agent of cocoon: forward a port to its SSH server");
    }
    int rc = is_client_session(job) ? run_client_session(job, vm, ret_exit_code, err)
                                    : run_program(job, vm, ret_exit_code, err);
    vk_vm_unref(vm);
    cc_process_free(cc_take(job->process));
    /* The CLI has no other way to report a lost guest than an exit code of its own. */
    if (rc == 0 && *ret_exit_code != 0 && guest_state(job) > VK_GUEST_STARTING)
        return report_state(job, "the command's exit code is unknown", err);
    return rc;
}

static void finish(struct exec_job *job, int exit_code, const char *failure) {
    /* Nobody is left to be told when this fails. */
    if (!job->is_stopping) {
        cc_ignore(vk_session_finish(job->session, exit_code, failure, NULL), "the client has gone");
        return;
    }
    CC_SHIELD_MS(VK_SESSION_GOODBYE_MS);
    cc_ignore(vk_session_finish(job->session, exit_code, failure, NULL), "the client has gone");
}

static void work(void *arg) {
    struct exec_job *job = arg;
    struct cc_err err = {0};
    int exit_code = -1;
    if (vk_session_wait_ready(job->session, NULL) != 0 || vk_session_announce_status(job->session, NULL) != 0)
        return; /* the client never opened its streams: it is closed */
    int rc = run_command(job, &exit_code, &err);
    if (vk_session_is_gone(job->session) || (cc_fiber_is_canceled() && !job->is_stopping))
        return;
    if (rc == CC_CONFLICT && !job->is_stopping)
        return finish(job, VK_SESSION_REFUSED, err.msg);
    char *failure cc_cleanup(cc_free_p) = cc_xasprintf("error executing command in container: %s",
                                                       job->is_stopping ? "the node agent is stopping" : err.msg);
    finish(job, rc == 0 && !job->is_stopping ? exit_code : VK_SESSION_FAILED, failure);
}

static void stop(void *arg) {
    struct exec_job *job = arg;
    job->is_stopping = true;
    if (job->process)
        cc_process_kill(job->process, SIGKILL);
}

void vk_exec_serve(const struct vk_kubelet_host *host, const struct vk_session_target *target,
                   const struct cc_http_server_request *request, struct cc_http_server_response *response) {
    struct exec_job job = {.host = host, .target = target};
    if (vk_session_wants_of(request, response, &job.wants) && read_command(&job, request, response))
        job.session = vk_session_open(request, response, &job.wants);
    if (job.session) {
        audit(&job, request);
        vk_session_serve(job.session, work, stop, &job);
    }
    vk_session_free(job.session);
    cc_arena_done(&job.arena);
}
