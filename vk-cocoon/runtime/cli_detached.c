/* Calls that pause or replace a guest's hypervisor. Killed halfway they leave the guest paused or gone, so they run to
 * their end whatever happens to the caller or to this process. Only a save that has not yet stopped its guest may end
 * early, when its caller has left. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "meta/qemu_description.h"
#include "obs/log.h"
#include "runtime/cli_internal.h"
#include "runtime/save_lock.h"

#define EXEC_MS 60000 /* from fork to exec; a child that is given up before its exec has done nothing */
#define POLL_MS 50

/* --- waiting for a call ------------------------------------------------------------------------------------------- */

static bool is_claimed(const struct vk_cocoon_cli *cli, const char *vm_id) {
    for (const struct vk_cli_claim *claim = cli->claims; claim; claim = claim->next)
        if (strcmp(claim->vm_id, vm_id) == 0)
            return true;
    return false;
}

int vk_cli_await_save(void *ctx, const char *vm_id, struct cc_err *err) {
    struct vk_cocoon_cli *cli = ctx;
    const struct vk_save_lock lock = vk_save_lock_of(cli->save_lock_path, vm_id);

    for (bool is_first = true;; is_first = false) {
        bool is_held = false;
        int rc = vk_save_lock_is_held(&lock, &is_held, err);

        if (rc == 0 && !is_held && !is_claimed(cli, vm_id))
            return 0;
        if (is_first && is_held)
            cc_log_info("waiting for a save, hibernate or restore that is still running", CC_KV("vm", vm_id));
        if (rc == 0)
            rc = cc_sleep_ms(POLL_MS, err);
        if (rc != 0)
            return cc_err_wrap(err, "wait for the save or restore of vm %s", vm_id), rc;
    }
}

int vk_cli_claim(struct vk_cocoon_cli *cli, const char *vm_id, struct vk_cli_claim *ret, struct cc_err *err) {
    int rc = vk_cli_await_save(cli, vm_id, err);

    if (rc != 0)
        return rc;
    *ret = (struct vk_cli_claim){.cli = cli, .vm_id = vm_id, .next = cli->claims};
    cli->claims = ret;
    return 0;
}

void vk_cli_claim_done(struct vk_cli_claim *claim) {
    if (!claim->cli)
        return;
    struct vk_cli_claim **link = &claim->cli->claims;
    while (*link != claim)
        link = &(*link)->next;
    *link = claim->next;
}

/* --- running a call ----------------------------------------------------------------------------------------------- */

struct child {
    struct vk_save_lock lock;
    int output;
    struct vk_host_namespaces *host; /* NULL = stay here */
};

/* A session of its own keeps away signals that are sent to our process group. The lock's path is one of our mount
 * namespace, so it is opened before the host's is entered. */
static int prepare_child(void *ctx) {
    const struct child *child = ctx;

    if (setsid() < 0 || vk_save_lock_take(&child->lock) != 0 || dup2(child->output, STDOUT_FILENO) < 0 ||
        dup2(child->output, STDERR_FILENO) < 0)
        return -1;
    return child->host ? vk_host_namespaces_enter(child->host) : 0;
}

/* A file in memory, because a write to a pipe whose reader has gone raises SIGPIPE. Writes beyond its size fail. */
static int open_output(int *ret, struct cc_err *err) {
    int fd cc_cleanup(cc_fd_close_p) = memfd_create("cocoon-output", MFD_CLOEXEC | MFD_ALLOW_SEALING);

    if (fd < 0 || ftruncate(fd, (off_t)VK_CLI_ERROR_BYTES_MAX) != 0 || fcntl(fd, F_ADD_SEALS, F_SEAL_GROW) != 0 ||
        (*ret = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1)) < 0)
        return cc_err_errno(err, errno, "create a file for the output");
    return 0;
}

/* The child has moved the offset that it shares with us. */
static void read_output(int fd, struct cc_buf *into) {
    off_t end = lseek(fd, 0, SEEK_CUR);
    size_t bytes = end > 0 && (size_t)end <= VK_CLI_ERROR_BYTES_MAX ? (size_t)end : 0;
    char *text cc_cleanup(cc_free_p) = cc_xmalloc(bytes + 1);
    ssize_t count = pread(fd, text, bytes, 0);

    if (count > 0)
        cc_ignore(cc_buf_append(into, text, (size_t)count), "the exit status decides");
}

/* A cancel that arrives during the start would kill a child that has already become cocoon. */
static int start_shielded(const struct cc_process_options *options, struct cc_process **ret, struct cc_err *err) {
    CC_SHIELD_MS(EXEC_MS);
    return cc_process_start(options, ret, err);
}

int vk_cli_run_detached(const struct vk_cli_claim *claim, const struct cc_process_options *options,
                        struct cc_buf *output, struct cc_exit *ret, struct cc_err *err) {
    struct child child = {.lock = vk_save_lock_of(claim->cli->save_lock_path, claim->vm_id), .host = claim->cli->host};
    struct cc_process *process = NULL;
    int fd cc_cleanup(cc_fd_close_p) = -1;
    int rc = cc_yield(err); /* a caller that has given up starts nothing */

    if (rc == 0)
        rc = open_output(&fd, err);
    if (rc != 0)
        return rc;
    child.output = fd;
    struct cc_process_options detached = {
        .argv = options->argv, .env = options->env, .before_exec = prepare_child, .before_exec_ctx = &child};
    rc = start_shielded(&detached, &process, err);
    if (rc == 0)
        rc = cc_process_wait(process, ret, err);
    if (rc == 0)
        read_output(fd, output);
    else if (process)
        cc_process_kill(process, CC_QEMU_CANCEL_SIGNAL);
    cc_process_detach(process);
    return rc;
}
