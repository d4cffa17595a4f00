#include "guest/source.h"

#include "base/text.h"
#include "guest/record.h"
#include "oci/encryption.h"

bool op_image_conflicts(const char *recorded_image, const char *pod_image) {
    return !cc_text_is_empty(recorded_image) && !cc_image_matches(recorded_image, pod_image);
}

static struct op_choice found(enum op_source source, const struct op_tag *stored) {
    return (struct op_choice){source, source, stored, NULL};
}

static bool is_own(const struct op_tag *tag) {
    return tag->is_present && !tag->refusal;
}

/* :latest may have it in another format. */
static bool is_recorded(const struct op_source_facts *facts, const struct op_tag *tag) {
    const char *digest = facts->recorded.digest;
    return *digest && (cc_text_equal(tag->id.digest, digest) || cc_text_equal(tag->made_from, digest));
}

static struct op_choice with_tag(const struct op_source_facts *facts) {
    const struct op_tag *tag = facts->tag;
    bool is_outdated = cc_tag_is_outdated(&tag->id, &facts->recorded);
    /* Either a late write of an older node, or a later hibernate under an older operator. */
    bool is_unordered = facts->is_pinned && tag->id.epoch.pod == 0 && !*tag->copied_from;

    if (!*facts->recorded.digest || is_recorded(facts, tag) || (!is_outdated && !is_unordered))
        return found(OP_SOURCE_TAG, tag);
    if (facts->is_restored && !is_outdated)
        return found(OP_SOURCE_TAG, tag);
    if (!facts->pin)
        return found(OP_SOURCE_READ_PIN, tag);
    if (!is_outdated)
        return (struct op_choice){OP_SOURCE_TAG, OP_SOURCE_TAG, tag, is_own(facts->pin) ? facts->pin : NULL};
    if (is_own(facts->pin))
        return found(OP_SOURCE_RECORDED, facts->pin);
    /* Pins go with their set. A later set of the same name has counted from 1 again, and may have the newer guest. */
    if (facts->is_restored)
        return found(OP_SOURCE_OLDER_TAG, tag);
    if (!facts->manifest)
        return found(OP_SOURCE_READ_MANIFEST, tag);
    return is_own(facts->manifest) ? found(OP_SOURCE_RECORDED, facts->manifest) : found(OP_SOURCE_OLDER_TAG, tag);
}

/* The deletion of a set moves its snapshots to :latest. */
static struct op_choice from_backup(const struct op_source_facts *facts) {
    if (!facts->latest)
        return found(OP_SOURCE_READ_LATEST, facts->tag);
    if (is_own(facts->latest) && is_recorded(facts, facts->latest))
        return found(OP_SOURCE_LATEST, facts->latest);
    /* A copy of a set under another name has its entries, and never had its guests. */
    if (!facts->is_expected)
        return found(OP_SOURCE_NONE, facts->tag);
    return is_own(facts->latest) ? found(OP_SOURCE_OTHER_LATEST, facts->latest) : found(OP_SOURCE_GONE, facts->tag);
}

static struct op_choice in_registry(const struct op_source_facts *facts) {
    if (!facts->tag || facts->tag->refusal)
        return found(facts->tag ? OP_SOURCE_BLOCKED : OP_SOURCE_READ_TAG, facts->tag);
    if (facts->tag->is_present)
        return with_tag(facts);
    if (facts->is_restored)
        return from_backup(facts);
    if (!facts->pin)
        return found(*facts->recorded.digest ? OP_SOURCE_READ_PIN : OP_SOURCE_NONE, facts->tag);
    if (is_own(facts->pin))
        return found(facts->may_be_removed_late ? OP_SOURCE_RECORDED : OP_SOURCE_TAG_DELETED, facts->pin);
    if (!facts->may_be_removed_late || !facts->manifest)
        return found(facts->may_be_removed_late ? OP_SOURCE_READ_MANIFEST : OP_SOURCE_NONE, facts->tag);
    return is_own(facts->manifest) ? found(OP_SOURCE_RECORDED, facts->manifest) : found(OP_SOURCE_NONE, facts->tag);
}

/* A copy has no position, and stays in :hibernate for a while after a VM has started from it. A later rollback has a
 * higher epoch, and a failover's copy of a later state is of the same VM. */
static bool is_copy_from_before(const struct op_tag *tag, const struct op_offer *offer) {
    return offer->saved_from && offer->position.epoch.pod > 0 && tag->id.outdated_at.save > 0 &&
           cc_epoch_compare(op_as_recorded(tag->id).epoch, offer->position.epoch) <= 0 &&
           !cc_text_equal(tag->saved_from, offer->saved_from);
}

/* The two may come from different hosts, so the times of their saves are not compared. */
static bool is_checkpoint_newer(const struct op_source_facts *facts, const struct op_tag *tag) {
    /* The tag was deleted when the VM of that checkpoint ran, and a late write has brought it back. */
    bool is_late_write = facts->offer.is_of_lost_vm && !facts->is_expected && !*facts->recorded.digest &&
                         cc_tag_is_outdated(&tag->id, &facts->recorded);
    return is_late_write || cc_text_equal(tag->id.digest, facts->offer.supersedes) ||
           is_copy_from_before(tag, &facts->offer) ||
           cc_position_compare(&tag->position, &facts->offer.position) == CC_ORDER_OLDER;
}

static bool takes_offer(const struct op_source_facts *facts, const struct op_tag *stored) {
    if (facts->offer.kind == OP_OFFER_CHECKPOINT)
        return !facts->is_discarded && (!facts->tag->is_present || is_checkpoint_newer(facts, stored));
    return facts->offer.kind == OP_OFFER_ROLLBACK || (facts->offer.kind == OP_OFFER_FORK && !facts->tag->is_present);
}

struct op_choice op_guest_source(const struct op_source_facts *facts) {
    struct op_choice choice = in_registry(facts);

    if (choice.found <= OP_SOURCE_BLOCKED)
        return choice;
    if (facts->offer.mark && facts->tag->is_present && cc_text_equal(choice.stored->copied_from, facts->offer.mark))
        choice.source = OP_SOURCE_OFFER_COPIED;
    else if (takes_offer(facts, choice.stored))
        choice.source = OP_SOURCE_OFFER;
    else if (facts->is_discarded)
        choice.source = OP_SOURCE_DISCARDED;
    else if (facts->image && op_image_conflicts(choice.stored->image, facts->image))
        choice.source = OP_SOURCE_OTHER_IMAGE;
    if (choice.source == OP_SOURCE_OFFER && facts->offer.kind == OP_OFFER_CHECKPOINT &&
        choice.found == OP_SOURCE_TAG_DELETED)
        choice.displaced = choice.stored;
    return choice;
}
