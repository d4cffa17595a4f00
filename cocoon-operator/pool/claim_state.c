#include "pool/claim_state.h"

#include "api/ready_condition.h"
#include "base/alloc.h"
#include "base/text.h"

static void free_notes(struct op_claim_notes *notes) {
    cc_object_unref(notes->claim);
    cc_object_unref(notes->candidate);
    free(notes->created);
    free(notes->taken_uid);
    free(notes->key);
    free(notes);
}

struct op_claim_notes *op_claim_notes_for(struct op_pool *controller, const char *key, const struct cc_object *claim) {
    struct op_claim_notes *notes = NULL;
    HASH_FIND_STR(controller->claim_notes, key, notes);
    if (notes && (!claim || !cc_text_equal(notes->claim->meta.uid, claim->meta.uid))) {
        op_claim_leave_line(controller, notes);
        HASH_DELETE(hh, controller->claim_notes, notes);
        free_notes(cc_take(notes));
    }
    if (!claim)
        return NULL;
    if (!notes) {
        notes = CC_NEW(struct op_claim_notes);
        notes->key = cc_xstrdup(key);
        notes->taken_at = cc_now_mono();
        HASH_ADD_KEYPTR(hh, controller->claim_notes, notes->key, strlen(notes->key), notes);
    }
    cc_object_unref(notes->claim);
    notes->claim = cc_object_ref(claim);
    return notes;
}

void op_claim_notes_free_all(struct op_pool *controller) {
    struct op_claim_notes *notes = controller->claim_notes;
    HASH_CLEAR(hh, controller->claim_notes);
    while (notes) {
        struct op_claim_notes *next = notes->hh.next;
        free_notes(notes);
        notes = next;
    }
}

void op_claim_release(struct op_pool *controller, struct op_claim_notes *notes) {
    if (!notes->candidate)
        return;
    op_stock_release(&controller->stock, notes->candidate);
    op_object_unref_p(&notes->candidate);
    op_pool_touch(controller, notes->claim->meta.namespace, cc_cocoonclaim_of(notes->claim)->pool_name);
}

void op_claim_leave_line(struct op_pool *controller, struct op_claim_notes *notes) {
    const struct cc_cocoonclaim *claim = cc_cocoonclaim_of(notes->claim);
    op_claim_release(controller, notes);
    if (!op_stock_set_waiting(&controller->stock, claim, false))
        return;
    op_pool_touch(controller, claim->base.meta.namespace, claim->pool_name);
    op_pool_offer(controller, claim->base.meta.namespace, claim->pool_name);
}

void op_claim_not_ready(struct op_claim_reconcile *reconcile, const char *reason, const char *message) {
    reconcile->status.pod_ip = "";
    cc_ready_condition_set(&reconcile->status.ready, false, reason, message, cc_now_wall(), &reconcile->arena);
}
