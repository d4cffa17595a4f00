/* An encrypted snapshot from a registry that returns edited bytes and checks no digest. A pull must refuse it or give
 * back the guest's files.
 *
 * Input: edits of four bytes: the response (manifest, config, index, map, pack; five more cut it), two of offset, and
 * bits to flip. The input also serves as a key and its name. */
#include <string.h>

#include "base/alloc.h"
#include "fuzz.h"
#include "support/fiber_test.h"
#include "support/memory_registry.h"
#include "support/paged_guest.h"

#define RESPONSES 5U
#define BYTES_MAX ((size_t)1 << 17)

static struct {
    const uint8_t *edits;
    size_t count;
    unsigned response;
    char *spool;
    struct cc_loop *loop;
    struct cc_memory_registry *store;
    struct paged_guest guest;
} trial;

static void edit(struct cc_buf *body) {
    for (size_t at = 0; at + 4 <= trial.count && body->len > 0; at += 4) {
        const uint8_t *item = trial.edits + at;
        size_t offset = ((size_t)item[1] << 8 | item[2]) % body->len;
        if (item[0] % (2 * RESPONSES) == trial.response)
            ((uint8_t *)body->data)[offset] ^= item[3];
        else if (item[0] % (2 * RESPONSES) == RESPONSES + trial.response)
            body->data[body->len = offset] = '\0';
    }
    trial.response++;
}

static CC_YIELDS int get_manifest(void *ctx, const char *repository, const char *reference,
                                  struct cc_manifest_bytes *ret, struct cc_err *err) {
    fuzz_require(cc_memory_registry_port(trial.store).ops->get_manifest(ctx, repository, reference, ret, err) == 0);
    edit(&ret->body);
    return 0;
}

static CC_YIELDS int get_blob(void *ctx CC_UNUSED, const char *repository, const char *digest, int64_t size CC_UNUSED,
                              const struct cc_writer *sink, struct cc_err *err) {
    struct cc_buf body cc_cleanup(cc_buf_done);
    size_t count = 0;
    const char *stored = cc_memory_registry_blob(trial.store, repository, digest, &count);
    cc_buf_init(&body, BYTES_MAX);
    if (!stored)
        return cc_err_set(err, CC_NOT_FOUND, "no such blob");
    fuzz_require(cc_buf_append(&body, stored, count) == 0);
    edit(&body);
    return sink->write(sink->ctx, body.data, body.len, err);
}

static void push_original(void) {
    trial.spool = cc_xstrdup(fuzz_file("", 0));
    *strrchr(trial.spool, '/') = '\0';
    trial.store = cc_memory_registry_new();
    paged_guest_init(&trial.guest, 1, 4);
    const struct cc_registry port = cc_memory_registry_port(trial.store);
    const struct cc_pages_push_options options = {
        .snapshot = {.repository = "vm", .tag = "t", .spool_directory = trial.spool}, .key = paged_key()};
    const struct cc_archive_source source = paged_guest_source(&trial.guest);
    struct cc_snapshot_push_result result;
    fuzz_require(cc_pages_push(&port, &options, &source, NULL, &result, NULL) == 0);
}

static void run(void *arg CC_UNUSED) {
    static const struct cc_registry_ops ops = {.get_manifest = get_manifest, .get_blob = get_blob};
    if (!trial.store)
        push_original();
    const struct cc_registry port = {&ops, trial.store, &paged_keys};
    const struct cc_snapshot_pull_options options = {
        .repository = "vm", .tag = "t", .spool_directory = trial.spool, .namespace = PAGED_NAMESPACE};
    struct cc_buf archive cc_cleanup(cc_buf_done);
    struct cc_err err = {0};
    cc_buf_init(&archive, BYTES_MAX);
    int rc = cc_snapshot_pull_with(&port, &options, &(struct cc_writer){paged_append, &archive}, &err);
    fuzz_require_error(rc, &err);
    fuzz_require(rc == 0 ? paged_guest_equals(&trial.guest, &archive) : rc != CC_NOT_FOUND && trial.count >= 4);
    cc_memory_registry_forget_calls(trial.store);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    char *text cc_cleanup(cc_free_p) = cc_xasprintf("%.*s", (int)size, size ? (const char *)data : "");
    struct cc_snapshot_key key;
    fuzz_require(!cc_snapshot_key_decode(text, text, &key));
    fuzz_require(!cc_snapshot_key_belongs_to(text, PAGED_NAMESPACE) || strlen(text) == strlen(paged_key()->name));
    trial.edits = data;
    trial.count = size;
    trial.response = 0;
    if (!trial.loop)
        trial.loop = cc_test_loop_virtual();
    fuzz_require(cc_fiber_spawn(trial.loop, "encrypted", run, NULL));
    cc_loop_run(trial.loop);
    fuzz_require(cc_loop_fiber_count(trial.loop) == 0);
    return 0;
}
