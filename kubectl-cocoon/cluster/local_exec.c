/* Other processes share the standard streams, so these stay blocking, and are used only when they are ready. */
#include "cluster/local_exec.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "cluster/local_terminal.h"

#define INPUT_BYTES ((size_t)64 * 1024)

struct output {
    int fd;
    const char *name;
    size_t bytes_at_once; /* that a write takes without blocking once fd is ready */
    bool is_used, has_no_reader;
};

CC_YIELDS static int await_ready(int fd, enum cc_io_want want, struct cc_err *err) {
    struct pollfd probe = {.fd = fd, .events = want == CC_IO_READ ? POLLIN : POLLOUT};
    int rc = cc_yield_if_due(err);

    return rc != 0 || poll(&probe, 1, 0) > 0 ? rc : cc_io_wait(fd, want, err);
}

CC_YIELDS static int copy_input(void *ctx CC_UNUSED, const struct cc_writer *sink, struct cc_err *err) {
    char *bytes cc_cleanup(cc_free_p) = cc_xmalloc(INPUT_BYTES);
    int rc = 0;

    while (rc == 0 && (rc = await_ready(STDIN_FILENO, CC_IO_READ, err)) == 0) {
        ssize_t count = read(STDIN_FILENO, bytes, INPUT_BYTES);

        if (count == 0)
            break;
        if (count > 0)
            rc = sink->write(sink->ctx, bytes, (size_t)count, err);
        else if (errno != EAGAIN && errno != EINTR)
            rc = cc_err_set(err, CC_IO, "read standard input: %s", strerror(errno));
    }
    return rc;
}

static int fail_write(struct output *output, int cause, struct cc_err *err) {
    output->has_no_reader = cause == EPIPE;
    return cc_err_set(err, CC_IO, "write the command's %s: %s", output->name, strerror(cause));
}

CC_YIELDS static int write_output(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct output *output = ctx;

    output->is_used = true;
    for (size_t at = 0; at < count;) {
        int rc = await_ready(output->fd, CC_IO_WRITE, err);

        if (rc != 0)
            return rc;
        ssize_t written = write(output->fd, (const char *)bytes + at, MIN(count - at, output->bytes_at_once));

        if (written >= 0)
            at += (size_t)written;
        else if (errno != EAGAIN && errno != EINTR)
            return fail_write(output, errno, err);
    }
    return 0;
}

static struct output output_of(int fd, const char *name) {
    struct stat status;
    bool is_file = fstat(fd, &status) == 0 && (S_ISREG(status.st_mode) || S_ISBLK(status.st_mode));

    return (struct output){.fd = fd, .name = name, .bytes_at_once = is_file ? SIZE_MAX : PIPE_BUF};
}

/* NFS reports a full disk only when a descriptor is closed. */
static int flush_output(struct output *output, struct cc_err *err) {
    int copy = output->is_used ? dup(output->fd) : -1;

    return copy >= 0 && close(copy) != 0 ? fail_write(output, errno, err) : 0;
}

static const char *const *build_argv(struct kc_app *app, const struct cc_strlist *prefix) {
    const struct kc_claim_arguments *claim = &app->arguments.claim;
    size_t first = prefix ? prefix->count : 0, count = first + (size_t)claim->command_count;
    const char **argv = CC_ARENA_ARRAY(&app->arena, const char *, count + 1);

    for (size_t i = 0; i < count; i++)
        argv[i] = i < first ? prefix->items[i] : claim->command[i - first];
    return argv;
}

int kc_local_exec(struct kc_app *app, const char *pod, const struct cc_strlist *prefix, struct cc_err *err) {
    const struct kc_claim_arguments *claim = &app->arguments.claim;
    struct output output = output_of(STDOUT_FILENO, "output"), error = output_of(STDERR_FILENO, "standard error");
    struct kc_local_terminal terminal cc_cleanup(kc_local_terminal_restore) = {0};
    struct kc_guest_command command = {.pod = pod,
                                       .argv = build_argv(app, prefix),
                                       .input = {.produce = claim->has_stdin ? copy_input : nullptr},
                                       .output = {.write = write_output, .ctx = &output},
                                       .error = {.write = write_output, .ctx = &error}};

    if (claim->has_tty && claim->has_stdin && isatty(STDIN_FILENO))
        command.terminal = kc_local_terminal_sizes(&terminal);
    int rc = kc_guest_exec(app, &command, &app->exit_code, err);

    if (rc == 0)
        rc = flush_output(&output, err);
    if (rc == 0)
        rc = flush_output(&error, err);
    if (!output.has_no_reader && !error.has_no_reader)
        return rc;
    /* As any program before `| head`. */
    app->exit_code = KC_EXIT_SIGNAL_BASE + SIGPIPE;
    return 0;
}
