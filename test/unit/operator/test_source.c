/* The table of sources in docs/internals/snapshot-record.md, row by row. */
#include "guest/source.h"
#include "op_harness.h"

#define TAG(pod, save, name, mark)                                                                                     \
    .is_present = true, .id = {.epoch = {pod, save}, .digest = {name}}, .copied_from = (mark), .image = IMG
#define RECORD .recorded = {.epoch = {7, 2}, .digest = "same"}
#define PINNED RECORD, .is_pinned = true
#define RESTORED RECORD, .is_restored = true, .is_expected = true
#define OFFER(of) .offer.kind = OP_OFFER_##of, .offer.mark = "mark"

static const struct op_tag absent = {.copied_from = ""}, same = {TAG(7, 2, "same", "")}, pin = {TAG(7, 2, "pin", "")},
                           older = {TAG(7, 1, "older", "")}, newer = {TAG(8, 1, "newer", "")},
                           no_epoch = {TAG(0, 0, "no epoch", "")}, copy = {TAG(0, 0, "copy", "mark")},
                           converted = {TAG(0, 0, "converted", ""), .made_from = "same"},
                           foreign = {TAG(7, 2, "same", ""), .refusal = "has another owner"};

/* Copies that have replaced the epoch 7.SAVE, and a state that the lost VM saved at 7.2. */
#define COPY(save, vm) .is_present = true, .id.outdated_at = {7, (save) + 1}, .copied_from = "other", .saved_from = (vm)
#define SAVED_BY_LOST_VM                                                                                               \
    .is_expected = true, OFFER(CHECKPOINT), .offer.supersedes = "none", .offer.saved_from = "lost",                    \
    .offer.position.epoch = {7, 2}
static const struct op_tag origin = {COPY(2, "earlier")}, rollback = {COPY(3, "earlier")}, failover = {COPY(2, "lost")};

static const struct {
    struct op_source_facts facts;
    enum op_source source;
    const struct op_tag *stored, *displaced;
} rows[] = {
    {{RECORD}, OP_SOURCE_READ_TAG, NULL, NULL},
    {{RECORD, .tag = &foreign, .is_discarded = true, OFFER(ROLLBACK)}, OP_SOURCE_BLOCKED, &foreign, NULL},
    {{.tag = &older}, OP_SOURCE_TAG, &older, NULL},
    {{PINNED, .tag = &same, .image = IMG}, OP_SOURCE_TAG, &same, NULL},
    {{PINNED, .tag = &newer}, OP_SOURCE_TAG, &newer, NULL},
    {{PINNED, .tag = &copy}, OP_SOURCE_TAG, &copy, NULL},
    /* A tag without an epoch. */
    {{RECORD, .tag = &no_epoch}, OP_SOURCE_TAG, &no_epoch, NULL},
    {{PINNED, .tag = &no_epoch}, OP_SOURCE_READ_PIN, &no_epoch, NULL},
    {{PINNED, .tag = &no_epoch, .pin = &pin}, OP_SOURCE_TAG, &no_epoch, &pin},
    {{PINNED, .tag = &no_epoch, .pin = &foreign}, OP_SOURCE_TAG, &no_epoch, NULL},
    /* A late write. */
    {{RECORD, .tag = &older}, OP_SOURCE_READ_PIN, &older, NULL},
    {{RECORD, .tag = &older, .pin = &pin}, OP_SOURCE_RECORDED, &pin, NULL},
    {{RECORD, .tag = &older, .pin = &foreign}, OP_SOURCE_READ_MANIFEST, &older, NULL},
    {{RECORD, .tag = &older, .pin = &absent, .manifest = &same}, OP_SOURCE_RECORDED, &same, NULL},
    {{RECORD, .tag = &older, .pin = &absent, .manifest = &foreign}, OP_SOURCE_OLDER_TAG, &older, NULL},
    {{RECORD, .tag = &older, .pin = &absent, .manifest = &absent}, OP_SOURCE_OLDER_TAG, &older, NULL},
    /* No tag. */
    {{.tag = &absent}, OP_SOURCE_NONE, &absent, NULL},
    {{RECORD, .tag = &absent}, OP_SOURCE_READ_PIN, &absent, NULL},
    {{RECORD, .tag = &absent, .pin = &pin}, OP_SOURCE_TAG_DELETED, &pin, NULL},
    {{RECORD, .tag = &absent, .pin = &foreign}, OP_SOURCE_NONE, &absent, NULL},
    {{RECORD, .tag = &absent, .pin = &absent, .latest = &same}, OP_SOURCE_NONE, &absent, NULL},
    /* A set from a backup. */
    {{RESTORED, .tag = &newer}, OP_SOURCE_TAG, &newer, NULL},
    {{RESTORED, .tag = &older, .pin = &absent, .manifest = &same}, OP_SOURCE_OLDER_TAG, &older, NULL},
    {{RESTORED, .tag = &older, .pin = &pin}, OP_SOURCE_RECORDED, &pin, NULL},
    {{RESTORED, .tag = &absent}, OP_SOURCE_READ_LATEST, &absent, NULL},
    {{RESTORED, .tag = &absent, .latest = &same}, OP_SOURCE_LATEST, &same, NULL},
    {{RESTORED, .tag = &absent, .latest = &converted}, OP_SOURCE_LATEST, &converted, NULL},
    {{RESTORED, .tag = &absent, .latest = &newer}, OP_SOURCE_OTHER_LATEST, &newer, NULL},
    {{RESTORED, .tag = &absent, .latest = &foreign}, OP_SOURCE_GONE, &absent, NULL},
    {{RECORD, .is_restored = true, .tag = &absent, .latest = &newer}, OP_SOURCE_NONE, &absent, NULL},
    /* Requests. */
    {{RECORD, .tag = &same, .is_discarded = true}, OP_SOURCE_DISCARDED, &same, NULL},
    {{RECORD, .tag = &older, .pin = &pin, .is_discarded = true}, OP_SOURCE_DISCARDED, &pin, NULL},
    {{RECORD, .tag = &same, .image = IMG2}, OP_SOURCE_OTHER_IMAGE, &same, NULL},
    {{RECORD, .tag = &same, OFFER(ROLLBACK)}, OP_SOURCE_OFFER, &same, NULL},
    {{RECORD, .tag = &copy, OFFER(ROLLBACK)}, OP_SOURCE_OFFER_COPIED, &copy, NULL},
    {{.tag = &absent, OFFER(FORK)}, OP_SOURCE_OFFER, &absent, NULL},
    {{.tag = &same, OFFER(FORK)}, OP_SOURCE_TAG, &same, NULL},
    /* A failover. */
    {{.tag = &absent, OFFER(CHECKPOINT)}, OP_SOURCE_OFFER, &absent, NULL},
    {{.tag = &absent, OFFER(CHECKPOINT), .is_discarded = true}, OP_SOURCE_DISCARDED, &absent, NULL},
    {{RECORD, .tag = &same, OFFER(CHECKPOINT)}, OP_SOURCE_TAG, &same, NULL},
    {{RECORD, .tag = &same, OFFER(CHECKPOINT), .offer.supersedes = "same"}, OP_SOURCE_OFFER, &same, NULL},
    {{RECORD, .tag = &absent, .pin = &pin, OFFER(CHECKPOINT)}, OP_SOURCE_OFFER, &pin, &pin},
    {{.tag = &origin, SAVED_BY_LOST_VM}, OP_SOURCE_OFFER, &origin, NULL},
    {{.tag = &rollback, SAVED_BY_LOST_VM}, OP_SOURCE_TAG, &rollback, NULL},
    {{.tag = &failover, SAVED_BY_LOST_VM}, OP_SOURCE_TAG, &failover, NULL},
    {{.recorded.epoch = {7, 2}, .tag = &older, OFFER(CHECKPOINT), .offer.is_of_lost_vm = true},
     OP_SOURCE_OFFER,
     &older,
     NULL},
    {{.recorded.epoch = {7, 2}, .tag = &newer, OFFER(CHECKPOINT), .offer.is_of_lost_vm = true},
     OP_SOURCE_TAG,
     &newer,
     NULL},
};

START_TEST(source__first_row_that_applies) {
    struct op_choice choice = op_guest_source(&rows[_i].facts);
    ck_assert_int_eq(choice.source, rows[_i].source);
    ck_assert_ptr_eq(choice.stored, rows[_i].stored);
    ck_assert_ptr_eq(choice.displaced, rows[_i].displaced);
}
END_TEST

OP_LOOP_MAIN("operator source", source__first_row_that_applies, rows)
