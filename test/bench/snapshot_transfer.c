/* Pushes an export archive or pulls one, for the benchmarks of test/cluster, and prints one line of JSON on stderr:
 * wall and CPU seconds, peak memory, bytes. See show_usage(). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "aio/fiber.h"
#include "aio/io.h"
#include "aio/loop.h"
#include "aio/process.h"
#include "base/file.h"
#include "base/text.h"
#include "oci/encryption.h"
#include "oci/http_registry.h"
#include "oci/pages.h"
#include "oci/reference.h"

#define TAG "bench"

struct job {
    char **words;
    int (*transfer)(struct job *job, const struct cc_registry *registry, struct cc_err *err);
    int64_t bytes;
    double stopped_s; /* the part of push-pages during which a guest would be stopped */
    struct cc_process *exporter;
    struct cc_snapshot_key key;
    int rc;
};

static int read_stdin(void *ctx, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err) {
    (void)ctx;
    return cc_io_read(STDIN_FILENO, bytes, capacity, ret_count, err);
}

struct piece {
    const char *bytes;
    size_t count;
    off_t offset;
};

/* The CLI's importer leaves a hole for every block of zeros. */
static int write_sparsely(void *arg, struct cc_err *err) {
    static const char zeros[4096];
    const struct piece *piece = arg;
    size_t begin = 0;
    for (size_t at = 0, count = 0; begin < piece->count; at += count) {
        count = sizeof zeros - ((size_t)piece->offset + at) % sizeof zeros;
        count = count < piece->count - at ? count : piece->count - at;
        if (memcmp(piece->bytes + at, zeros, count) != 0)
            continue;
        if (at > begin && pwrite(STDOUT_FILENO, piece->bytes + begin, at - begin, piece->offset + (off_t)begin) !=
                              (ssize_t)(at - begin))
            return cc_err_set(err, CC_IO, "stdout");
        begin = at + count;
    }
    return 0;
}

/* A file, as an importer writes one: on the worker pool, since it blocks. */
static int write_stdout(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct job *job = ctx;
    struct piece piece = {bytes, count, job->bytes};
    job->bytes += (int64_t)count;
    return cc_work(write_sparsely, &piece, err);
}

static int sync_stdout(void *arg, struct cc_err *err) {
    const struct job *job = arg;
    if (ftruncate(STDOUT_FILENO, job->bytes) != 0 || fsync(STDOUT_FILENO) != 0)
        return cc_err_set(err, CC_IO, "fsync of stdout");
    return 0;
}

static int64_t number(const char *text) {
    int64_t value = 0;
    cc_ignore(cc_parse_int64(text, 0, 1 << 20, &value), "a bench is called by its script");
    return value;
}

static int push(struct job *job, const struct cc_registry *registry, struct cc_err *err) {
    const struct cc_reader archive = {read_stdin, NULL};
    const struct cc_snapshot_push_options options = {
        .repository = job->words[3],
        .tag = TAG,
        .spool_directory = job->words[4],
        .knobs = {.zstd_level = number(job->words[5]), .chunk_mib = number(job->words[6])},
    };
    struct cc_snapshot_push_result result = {0};
    int rc = cc_snapshot_push(registry, &options, &archive, NULL, NULL, &result, err);
    if (rc == 0)
        rc = cc_snapshot_read_back(registry, options.repository, TAG, result.digest, err);
    job->bytes = result.bytes;
    return rc;
}

static int read_exporter(void *ctx, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err) {
    return cc_io_read(cc_process_out(((struct job *)ctx)->exporter), bytes, capacity, ret_count, err);
}

static int open_exporter(void *ctx, struct cc_reader *ret, struct cc_err *err) {
    struct job *job = ctx;
    const char *const argv[] = {"cat", job->words[5], NULL};
    *ret = (struct cc_reader){read_exporter, job};
    return cc_process_start(&(struct cc_process_options){.argv = argv, .out = CC_STDIO_PIPE, .pipe_bytes = 1 << 20},
                            &job->exporter, err);
}

static int close_exporter(void *ctx, int rc, struct cc_err *err CC_UNUSED) {
    cc_process_free(((struct job *)ctx)->exporter);
    return rc;
}

static int get_key(void *job, const char *name CC_UNUSED, struct cc_snapshot_key *ret, struct cc_err *err CC_UNUSED) {
    *ret = ((const struct job *)job)->key;
    return 0;
}

/* The steps of a node: the check of the base while the guest runs, then the push and the new base. */
static int push_pages(struct job *job, const struct cc_registry *registry, struct cc_err *err) {
    const char *repository = job->words[3];
    const struct cc_pages_push_options options = {
        .snapshot = {.repository = repository, .tag = TAG, .spool_directory = job->words[4]},
        .key = cc_text_starts_with(repository, "encrypted") ? &job->key : NULL};
    const struct cc_base_options check = {.repository = job->words[6],
                                          .target = repository,
                                          .spool_directory = job->words[4],
                                          .check = strcmp(job->words[7], "size") == 0 ? CC_BASE_CHECK_SIZE
                                                                                      : CC_BASE_CHECK_CONTENT};
    struct cc_base_tag tag cc_cleanup(cc_base_tag_done) = {0};
    struct cc_snapshot_push_result result = {0};
    struct cc_page_table *base = NULL;
    uint32_t left_out = 0;
    int rc = cc_base_tag_read(registry, check.repository, CC_TAG_BASE, &tag, err);
    if (rc == 0 && tag.kind == CC_BASE_TAG_BASE)
        rc = cc_base_open(registry, tag.manifest, &check, &base, &left_out, err);
    struct cc_mono stopped = cc_now_mono();
    if (rc == 0)
        rc = cc_pages_push(registry, &options, &(struct cc_archive_source){open_exporter, close_exporter, job}, base,
                           &result, err);
    if (rc == 0)
        rc = cc_snapshot_read_back(registry, repository, TAG, result.digest, err);
    if (rc == 0)
        rc = cc_base_tag_write(registry, repository, CC_TAG_BASE, result.digest, err);
    if (rc == 0 && strcmp(repository, check.repository) == 0)
        rc = cc_base_tag_release(registry, repository, &tag, err);
    job->stopped_s = (double)cc_mono_diff_ms(cc_now_mono(), stopped) / 1000;
    job->bytes = result.bytes;
    return rc;
}

static int pull(struct job *job, const struct cc_registry *registry, struct cc_err *err) {
    const struct cc_writer sink = {write_stdout, job};
    const struct cc_snapshot_pull_options options = {
        .repository = job->words[3], .tag = TAG, .spool_directory = job->words[4], .namespace = "bench"};
    int rc = cc_snapshot_pull_with(registry, &options, &sink, err);
    return rc ? rc : cc_work(sync_stdout, job, err);
}

static void run(void *arg) {
    struct job *job = arg;
    struct cc_http_registry *registry = NULL;
    struct cc_err err = {0};
    const struct cc_http_registry_options options = {.base = {job->words[2], "", false},
                                                     .user_agent = "snapshot-bench"};
    job->rc = cc_http_registry_new(cc_loop_current(), &options, &registry, &err);
    if (job->rc == 0) {
        struct cc_registry port = cc_http_registry_port(registry);
        port.keys = &(struct cc_key_source){get_key, job};
        job->key = cc_snapshot_key_make("bench", (struct cc_cipher_key){{0}});
        job->rc = job->transfer(job, &port, &err);
    }
    if (job->rc)
        fprintf(stderr, "%s\n", err.msg);
    cc_http_registry_free(registry);
}

/* Not ru_maxrss: that one remembers the program that forked this one. */
static double peak_mib(void) {
    struct cc_buf text cc_cleanup(cc_buf_done);
    long kib = 0;
    cc_buf_init(&text, 64 * 1024);
    if (cc_file_read("/proc/self/status", &text, NULL) == 0 && strstr(text.data, "VmHWM:"))
        kib = strtol(strstr(text.data, "VmHWM:") + strlen("VmHWM:"), NULL, 10);
    return (double)kib / 1024;
}

static double seconds(struct timeval time) {
    return (double)time.tv_sec + (double)time.tv_usec / 1e6;
}

static int show_usage(void) {
    fputs("usage: snapshot-bench push HOST REPOSITORY SPOOL ZSTD CHUNK_MIB < ARCHIVE\n"
          "       snapshot-bench push-pages HOST REPOSITORY SPOOL ARCHIVE BASE_REPOSITORY content|size\n"
          "       snapshot-bench pull HOST REPOSITORY SPOOL > ARCHIVE    (with fsync)\n"
          "push-pages encrypts if REPOSITORY begins with `encrypted`\n",
          stderr);
    return 2;
}

int main(int argc, char **argv) {
    struct job job = {.words = argv};
    struct timespec begin, end;
    struct rusage usage;
    if (argc == 7 && strcmp(argv[1], "push") == 0)
        job.transfer = push;
    else if (argc == 8 && strcmp(argv[1], "push-pages") == 0)
        job.transfer = push_pages;
    else if (argc == 5 && strcmp(argv[1], "pull") == 0)
        job.transfer = pull;
    else
        return show_usage();
    clock_gettime(CLOCK_MONOTONIC, &begin);
    struct cc_loop *loop = cc_loop_new();
    if (cc_fiber_spawn(loop, "bench", run, &job))
        cc_loop_run(loop);
    cc_loop_free(loop);
    cc_work_shutdown();
    clock_gettime(CLOCK_MONOTONIC, &end);
    getrusage(RUSAGE_SELF, &usage);
    fprintf(stderr, "{\"wall_s\": %.3f, \"cpu_s\": %.3f, \"peak_mib\": %.1f, \"bytes\": %lld, \"stopped_s\": %.3f}\n",
            (double)(end.tv_sec - begin.tv_sec) + (double)(end.tv_nsec - begin.tv_nsec) / 1e9,
            seconds(usage.ru_utime) + seconds(usage.ru_stime), peak_mib(), (long long)job.bytes, job.stopped_s);
    return job.rc ? EXIT_FAILURE : EXIT_SUCCESS;
}
