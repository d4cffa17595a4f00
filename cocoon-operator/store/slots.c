#include "store/slots.h"

#include <utlist.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

struct op_slot_share {
    char *namespace;
    struct cc_semaphore own;
    size_t users;
    struct op_slot_share *prev, *next;
};

void op_slots_init(struct op_slots *slots, struct cc_work_queue *queue, size_t total, size_t per_namespace) {
    *slots = (struct op_slots){.per_namespace = per_namespace, .queue = queue, .deferred = json_object()};
    cc_semaphore_init(&slots->shared, total);
}

void op_slots_done(struct op_slots *slots) {
    json_decref(slots->deferred);
}

/* name: a namespace, or a key that begins with it. */
static struct op_slot_share *find_share(const struct op_slots *slots, const char *name) {
    struct op_slot_share *share = slots->shares;
    size_t length = strcspn(name, "/");

    while (share && !(strlen(share->namespace) == length && cc_text_starts_with(name, share->namespace)))
        share = share->next;
    return share;
}

static struct op_slot join_share(struct op_slots *slots, const char *name) {
    struct op_slot_share *share = find_share(slots, name);

    if (!share) {
        share = CC_NEW(struct op_slot_share);
        share->namespace = cc_xstrndup(name, strcspn(name, "/"));
        cc_semaphore_init(&share->own, slots->per_namespace);
        DL_APPEND(slots->shares, share);
    }
    share->users++;
    return (struct op_slot){.slots = slots, .share = share};
}

int op_slot_acquire(struct op_slots *slots, const char *namespace, struct op_slot *ret, struct cc_err *err) {
    *ret = join_share(slots, namespace);
    int rc = cc_semaphore_acquire(&ret->share->own, 1, err);
    ret->has_own = rc == 0;
    if (rc == 0)
        rc = cc_semaphore_acquire(&slots->shared, 1, err);
    ret->has_shared = rc == 0;
    return rc;
}

bool op_slot_acquire_or_defer(struct op_slots *slots, const char *key, struct op_slot *slot) {
    if (slot->has_shared)
        return true;
    *slot = join_share(slots, key);
    slot->has_own = cc_semaphore_try_acquire(&slot->share->own, 1);
    slot->has_shared = slot->has_own && cc_semaphore_try_acquire(&slots->shared, 1);
    if (!slot->has_shared) {
        op_slot_release(slot);
        cc_json_set_bool(slots->deferred, key, true);
        return false;
    }
    json_object_del(slots->deferred, key);
    cc_work_queue_move_to_background(slots->queue, key);
    return true;
}

/* A shared slot has become free. It is for the first key whose namespace does not have its share yet. */
static void requeue_deferred(struct op_slots *slots) {
    for (void *at = json_object_iter(slots->deferred); at; at = json_object_iter_next(slots->deferred, at)) {
        const char *key = json_object_iter_key(at);
        const struct op_slot_share *share = find_share(slots, key);

        if (!share || share->own.free > 0) {
            cc_work_queue_add(slots->queue, key, false);
            json_object_del(slots->deferred, key);
            return;
        }
    }
}

void op_slot_release(struct op_slot *slot) {
    struct op_slot_share *share = slot->share;

    if (!share)
        return;
    if (slot->has_shared)
        cc_semaphore_release(&slot->slots->shared, 1);
    if (slot->has_own)
        cc_semaphore_release(&share->own, 1);
    if (--share->users == 0) {
        DL_DELETE(slot->slots->shares, share);
        free(share->namespace);
        free(share);
    }
    if (slot->has_shared)
        requeue_deferred(slot->slots);
    *slot = (struct op_slot){0};
}
