#include "images/merger.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "aio/process.h"
#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "images/file.h"

struct paths {
    const char *program, *boot_layer;
    char boot_digest[CC_DIGEST_BYTES]; /* at the start */
    const struct vk_host_namespaces_options *host;
};

struct hash_job {
    const char *path;
    char *ret_digest;
};

static int hash_file(void *arg, struct cc_err *err) {
    const struct hash_job *job = arg;
    struct cc_sha256 *hash cc_cleanup(cc_sha256_free_p) = cc_sha256_new();
    char *chunk cc_cleanup(cc_free_p) = cc_xmalloc(VK_IMAGE_CHUNK_BYTES);
    int fd cc_cleanup(cc_fd_close_p) = open(job->path, O_RDONLY | O_CLOEXEC);
    uint8_t sum[CC_SHA256_BYTES];
    ssize_t count = -1;

    while (fd >= 0 && (count = read(fd, chunk, VK_IMAGE_CHUNK_BYTES)) > 0)
        cc_sha256_update(hash, chunk, (size_t)count);
    if (count < 0)
        return cc_err_errno(err, errno, "read %s", job->path);
    cc_sha256_final(hash, sum);
    cc_digest_format(sum, job->ret_digest);
    return 0;
}

/* The result is stored for all hosts under the digest that the boot layer had at the start. */
CC_YIELDS static int check_boot_layer(const struct paths *paths, struct cc_err *err) {
    char digest[CC_DIGEST_BYTES] = "";
    int rc = cc_work(hash_file, &(struct hash_job){paths->boot_layer, digest}, err);

    if (rc == 0 && !cc_text_equal(digest, paths->boot_digest))
        return cc_err_set(err, CC_IO, "boot layer %s has changed; restart vk-cocoon", paths->boot_layer);
    return rc;
}

struct child {
    int input;
    struct vk_host_namespaces *host; /* NULL = it stays in our cgroup */
};

/* With cgroup v2, one process beyond a container's memory limit gets all of the container's processes killed. */
static int set_up_child(void *ctx) {
    const struct child *child = ctx;

    return dup2(child->input, STDIN_FILENO) < 0 || (child->host && vk_host_cgroup_enter(child->host) != 0);
}

CC_YIELDS static int copy_output(struct cc_process *process, const struct cc_writer *sink, struct cc_err *err) {
    char *chunk cc_cleanup(cc_free_p) = cc_xmalloc(VK_IMAGE_CHUNK_BYTES);
    size_t count = 0;
    int rc;

    do {
        rc = cc_io_read(cc_process_out(process), chunk, VK_IMAGE_CHUNK_BYTES, &count, err);
        if (rc == 0 && count > 0)
            rc = sink->write(sink->ctx, chunk, count, err);
    } while (rc == 0 && count > 0);
    return rc;
}

/* The digest that the process reports is ignored: it has parsed hostile input, and could name another image. */
CC_YIELDS static int read_verdict(struct cc_process *process, enum cc_merge_exit *ret, struct cc_err *err) {
    char cause[CC_MERGE_REPORT_BYTES + 1] = "";
    struct cc_exit exit;
    size_t count = 0;
    int rc = cc_process_wait(process, &exit, err);

    if (rc == 0)
        rc = cc_io_read(cc_process_error(process), cause, CC_MERGE_REPORT_BYTES, &count, err);
    if (rc != 0)
        return rc;
    if (exit.status == CC_MERGE_PLAIN || exit.status == CC_MERGE_MERGED || exit.status == CC_MERGE_UNCHANGED) {
        *ret = (enum cc_merge_exit)exit.status;
        return 0;
    }
    cause[strcspn(cause, "\n")] = '\0';
    if (exit.status == CC_MERGE_REJECTED)
        return cc_err_set(err, CC_INVALID, "%s", cause);
    if (exit.signal == SIGKILL)
        return cc_err_set(err, CC_IO,
                          CC_MERGE_PROGRAM
                          " was killed, probably for lack of memory; use an image with fewer files, or another host");
    if (exit.signal != 0)
        return cc_err_set(err, CC_IO, CC_MERGE_PROGRAM " was killed by signal %d", exit.signal);
    return cc_err_set(err, CC_IO, CC_MERGE_PROGRAM " exited with %d: %s", exit.status, cause);
}

/* boot_layer is NULL for a data image. */
CC_YIELDS static int run(const struct paths *paths, const char *boot_layer, int fd,
                         const struct vk_image_manifest *manifest, const struct cc_writer *sink,
                         enum cc_merge_exit *ret, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char **argv = CC_ARENA_ARRAY(&arena, const char *, manifest->blob_count + 4);
    struct child child = {.input = fd};
    const struct cc_process_options options = {.argv = argv,
                                               .env = (const char *const[]){NULL}, /* ours has credentials */
                                               .out = CC_STDIO_PIPE,
                                               .error = CC_STDIO_PIPE,
                                               .pipe_bytes = VK_IMAGE_CHUNK_BYTES,
                                               .before_exec = set_up_child,
                                               .before_exec_ctx = &child};
    struct cc_process *process = NULL;
    size_t first_size = boot_layer ? 3 : 2;

    argv[0] = paths->program;
    argv[1] = boot_layer ? "merge" : "data";
    argv[2] = boot_layer;
    for (size_t i = 0; i < manifest->blob_count; i++)
        argv[first_size + i] = cc_arena_printf(&arena, "%" PRId64, manifest->blobs[i].bytes);
    int rc = paths->host ? vk_host_namespaces_open(paths->host, &child.host, err) : 0;

    if (rc == 0)
        rc = cc_process_start(&options, &process, err);
    vk_host_namespaces_close(child.host);
    if (rc == 0)
        rc = copy_output(process, sink, err);
    if (rc == 0)
        rc = read_verdict(process, ret, err);
    cc_process_free(process);
    return rc;
}

CC_YIELDS static int merge(void *ctx, int fd, const struct vk_image_manifest *manifest, const struct cc_writer *sink,
                           enum cc_merge_exit *ret, struct cc_err *err) {
    const struct paths *paths = ctx;
    int rc = check_boot_layer(paths, err);

    return rc != 0 ? rc : run(paths, paths->boot_layer, fd, manifest, sink, ret, err);
}

CC_YIELDS static int merge_data(void *paths, int fd, const struct vk_image_manifest *manifest,
                                const struct cc_writer *sink, enum cc_merge_exit *ret, struct cc_err *err) {
    return run(paths, NULL, fd, manifest, sink, ret, err);
}

int vk_merger_open(const char *boot_layer, const struct vk_host_namespaces_options *host, struct cc_arena *arena,
                   struct vk_merger *ret, struct cc_err *err) {
    char *self cc_cleanup(cc_free_p) = realpath("/proc/self/exe", NULL);

    if (!self)
        return cc_err_errno(err, errno, "resolve /proc/self/exe");
    const char *directory = dirname(self);
    struct paths *paths = CC_ARENA_NEW(arena, struct paths);

    paths->host = host;
    paths->program = cc_arena_printf(arena, "%s/" CC_MERGE_PROGRAM, directory);
    paths->boot_layer = *boot_layer ? cc_arena_strdup(arena, boot_layer)
                                    : cc_arena_printf(arena, "%s/../share/cocoon/boot-layer.tar", directory);
    if (access(paths->boot_layer, R_OK) != 0)
        return cc_err_errno(err, errno, "read %s", paths->boot_layer);
    if (access(paths->program, X_OK) != 0)
        return cc_err_errno(err, errno, "run %s", paths->program);
    int rc = cc_work(hash_file, &(struct hash_job){paths->boot_layer, paths->boot_digest}, err);

    if (rc != 0)
        return rc;
    *ret = (struct vk_merger){.merge = merge, .merge_data = merge_data, .ctx = paths};
    memcpy(ret->boot_digest, paths->boot_digest, CC_DIGEST_BYTES);
    return 0;
}
