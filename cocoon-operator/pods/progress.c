#include "pods/progress.h"

#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/pod_reason.h"

struct op_progress_entry {
    char *uid, *message;
    struct cc_mono at;
    UT_hash_handle hh;
};

static struct op_progress_entry *find(const struct op_progress *progress, const char *uid) {
    struct op_progress_entry *entry = NULL;
    HASH_FIND_STR(progress->entries, uid, entry);
    return entry;
}

static void drop(struct op_progress *progress, struct op_progress_entry *entry) {
    if (!entry)
        return;
    /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): its neighbours in the table are alive */
    HASH_DEL(progress->entries, entry);
    free(entry->uid);
    free(entry->message);
    free(entry);
}

static void note(struct op_progress *progress, const struct cc_pod *pod) {
    struct op_progress_entry *entry = find(progress, pod->base.meta.uid);
    struct cc_lifecycle lifecycle;
    if (!cc_pod_is_hibernating(pod)) {
        drop(progress, entry);
        return;
    }
    cc_lifecycle_parse(&pod->base.meta.annotations, &lifecycle);
    if (!cc_text_equal(lifecycle.state, CC_STATE_HIBERNATING) || cc_pod_reason(pod) != CC_POD_REASON_PROGRESSING ||
        (entry && cc_text_equal(entry->message, lifecycle.message)))
        return;
    if (!entry) {
        entry = CC_NEW(struct op_progress_entry);
        entry->uid = cc_xstrdup(pod->base.meta.uid);
        HASH_ADD_KEYPTR(hh, progress->entries, entry->uid, strlen(entry->uid), entry);
    }
    free(entry->message);
    entry->message = cc_xstrdup(lifecycle.message);
    entry->at = cc_now_mono();
}

CC_NO_YIELD static void on_pod(void *ctx, const struct cc_object *before, const struct cc_object *after, bool initial) {
    struct op_progress *progress = (struct op_progress *)ctx;
    (void)initial;
    if (before && (!after || !cc_text_equal(before->meta.uid, after->meta.uid)))
        drop(progress, find(progress, before->meta.uid));
    if (after)
        note(progress, cc_pod_of(after));
}

void op_progress_watch(struct op_progress *progress, struct cc_cache *pods) {
    cc_cache_add_handler(pods, on_pod, progress);
}

void op_progress_done(struct op_progress *progress) {
    struct op_progress_entry *entry;
    struct op_progress_entry *next;
    HASH_ITER (hh, progress->entries, entry, next) {
        drop(progress, entry);
    }
}

int64_t op_progress_left_ms(const struct op_progress *progress, const char *pod_uid, int64_t limit_ms) {
    const struct op_progress_entry *entry = find(progress, pod_uid);
    int64_t passed_ms = entry ? cc_mono_diff_ms(cc_now_mono(), entry->at) : limit_ms;
    return passed_ms < limit_ms ? limit_ms - passed_ms : 0;
}
