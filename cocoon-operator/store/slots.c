#include "store/slots.h"

#include <utlist.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/text.h"

struct op_slot_share {
    char *namespace;
    struct cc_semaphore own;
    size_t users;
    struct op_slot_share *prev, *next;
};

void op_slots_init(struct op_slots *slots, size_t total, size_t per_namespace) {
    *slots = (struct op_slots){.per_namespace = per_namespace};
    cc_semaphore_init(&slots->shared, total);
}

static struct op_slot_share *share_of(struct op_slots *slots, const char *namespace) {
    struct op_slot_share *share = slots->shares;

    while (share && !cc_text_equal(share->namespace, namespace))
        share = share->next;
    if (!share) {
        share = CC_NEW(struct op_slot_share);
        share->namespace = cc_xstrdup(namespace);
        cc_semaphore_init(&share->own, slots->per_namespace);
        DL_APPEND(slots->shares, share);
    }
    return share;
}

int op_slot_acquire(struct op_slots *slots, const char *namespace, struct op_slot *ret, struct cc_err *err) {
    *ret = (struct op_slot){.slots = slots, .share = share_of(slots, namespace)};
    ret->share->users++;
    int rc = cc_semaphore_acquire(&ret->share->own, 1, err);
    ret->has_own = rc == 0;
    if (rc == 0)
        rc = cc_semaphore_acquire(&slots->shared, 1, err);
    ret->has_shared = rc == 0;
    return rc;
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
    *slot = (struct op_slot){0};
}
