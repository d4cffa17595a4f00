#include "kubelet/attach.h"

#include <errno.h>

#include "aio/fiber.h"
#include "aio/io.h"
#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "kubelet/console.h"
#include "kubelet/no_vm.h"
#include "kubelet/session.h"
#include "kubelet/spdy_link.h"
#include "obs/log.h"

struct attach_job {
    const struct vk_kubelet_host *host;
    const struct vk_session_target *target;
    const char *root_directory;
    struct vk_session_wants wants;
    struct vk_session *session;
    struct cc_fiber *waiter; /* waits for the console: cancelling it cuts no frame to the client */
    int fd;                  /* the console */
    bool is_stopping;        /* the agent */
};

/* --- the console ----------------------------------------------------------------------------------------------------
 */

/* cocoon is asked each time: a PTY changes with every start of the VM, and its number is used again. */
static int open_console(struct attach_job *job, struct cc_err *err) {
    const struct vk_session_target *target = job->target;
    const struct vk_vm *vm = job->host->ops->vm(job->host->ctx, target->namespace, target->pod);
    if (!vm)
        return vk_no_vm_error(job->host, target->namespace, target->pod, err);
    char *usual cc_cleanup(cc_free_p) =
        cc_xasprintf("%s/run/cloudhypervisor/%s/console.sock", job->root_directory, vm->id);
    char *named cc_cleanup(cc_free_p) = NULL;
    struct cc_err cause = {0};
    int asked = job->host->ops->console(job->host->ctx, vm->id, &named, &cause);
    vk_vm_unref(vm);
    int rc = vk_attach_open_console(cc_text_or(named, usual), &job->fd, err);
    if (rc == CC_NOT_FOUND && asked != 0 && asked != CC_NOT_FOUND)
        return cc_err_set(err, CC_IO, "find the console: %s", cause.msg);
    return rc;
}

static void write_console(void *arg) {
    struct attach_job *job = arg;
    char *bytes cc_cleanup(cc_free_p) = cc_xmalloc(VK_LINK_READ_BYTES);
    size_t count = 0;
    bool is_taken = true;
    /* A console that takes nothing more may still say something. */
    while (vk_session_read(job->session, bytes, VK_LINK_READ_BYTES, &count, NULL) == 0 && count > 0)
        is_taken = is_taken && cc_io_write_all(job->fd, bytes, count, NULL) == 0;
}

static int read_console(struct attach_job *job, struct cc_err *err) {
    char *bytes cc_cleanup(cc_free_p) = cc_xmalloc(VK_LINK_READ_BYTES);
    while (!job->is_stopping) {
        size_t count = 0;
        job->waiter = cc_fiber_current();
        int rc = cc_io_read(job->fd, bytes, VK_LINK_READ_BYTES, &count, err);
        job->waiter = NULL;
        if (rc == CC_IO && err->status == EIO) /* a PTY whose hypervisor has ended */
            return 0;
        if (rc != 0 || count == 0)
            return rc;
        rc = vk_session_send(job->session, VK_STDOUT, bytes, count, err);
        if (rc != 0) {
            vk_session_tell_gone(job->session);
            return rc;
        }
    }
    return 0;
}

static int copy(struct attach_job *job, struct cc_err *err) {
    struct cc_fiber *input =
        job->wants.channels[VK_STDIN] ? cc_fiber_start(cc_loop_current(), "attach stdin", write_console, job) : NULL;
    int rc = read_console(job, err);
    cc_fiber_join_p(&input);
    return rc;
}

/* --- the session ----------------------------------------------------------------------------------------------------
 */

static void finish(struct attach_job *job, int exit_code, const char *failure) {
    /* Nobody is left to be told when this fails. */
    if (!job->is_stopping) {
        cc_ignore(vk_session_finish(job->session, exit_code, failure, NULL), "the client has gone");
        return;
    }
    CC_SHIELD_MS(VK_SESSION_GOODBYE_MS);
    cc_ignore(vk_session_finish(job->session, exit_code, failure, NULL), "the client has gone");
}

static void work(void *arg) {
    struct attach_job *job = arg;
    struct cc_err err = {0};
    if (vk_session_wait_ready(job->session, NULL) != 0)
        return; /* the client never opened its streams: it is closed */
    job->waiter = cc_fiber_current();
    int rc = open_console(job, &err);
    job->waiter = NULL;
    if (rc == 0)
        rc = copy(job, &err);
    if (vk_session_is_gone(job->session) || (cc_fiber_is_canceled() && !job->is_stopping))
        return;
    if (rc == CC_CONFLICT && !job->is_stopping)
        return finish(job, VK_SESSION_REFUSED, err.msg);
    char *failure cc_cleanup(cc_free_p) =
        cc_xasprintf("error attaching to container: %s", job->is_stopping ? "the node agent is stopping" : err.msg);
    finish(job, rc == 0 && !job->is_stopping ? 0 : VK_SESSION_FAILED, failure);
}

static void stop(void *arg) {
    struct attach_job *job = arg;
    job->is_stopping = true;
    cc_fiber_cancel(job->waiter);
}

static void audit(const struct attach_job *job, const struct cc_http_server_request *request) {
    const struct vk_session_target *target = job->target;
    char *pod cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", target->namespace, target->pod);
    cc_log_info("attach session", CC_KV("user", target->user), CC_KV("pod", pod), CC_KV("container", target->container),
                CC_KV("peer", request->peer), CC_KV("transport", vk_session_transport(job->session)),
                CC_KV("protocol", vk_session_protocol(job->session)));
}

void vk_attach_serve(const struct vk_kubelet_host *host, const char *root_directory,
                     const struct vk_session_target *target, const struct cc_http_server_request *request,
                     struct cc_http_server_response *response) {
    struct attach_job job = {.host = host, .target = target, .root_directory = root_directory, .fd = -1};
    if (vk_session_wants_of(request, response, &job.wants))
        job.session = vk_session_open(request, response, &job.wants);
    if (job.session) {
        audit(&job, request);
        vk_session_serve(job.session, work, stop, &job);
    }
    vk_session_free(job.session);
    cc_fd_close(job.fd);
}
