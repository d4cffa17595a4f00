#include "guest/source.h"

static enum op_source with_tag(const struct op_source_facts *facts) {
    if (!*facts->recorded.digest || !cc_tag_is_outdated(&facts->tagged, &facts->recorded))
        return OP_SOURCE_TAG;
    /* A later set of the same name has counted from 1 again, so its guest may be the newer one. */
    if (facts->is_restored)
        return OP_SOURCE_OLDER_TAG;
    if (facts->manifest == OP_UNREAD)
        return OP_SOURCE_READ_MANIFEST;
    return facts->manifest == OP_OWN ? OP_SOURCE_RECORDED : OP_SOURCE_OLDER_TAG;
}

/* The deletion of a set moves its snapshots to :latest. While the set exists, a user who deletes the tag discards the
 * guest. */
static enum op_source without_tag(const struct op_source_facts *facts) {
    if (!facts->is_restored)
        return OP_SOURCE_NONE;
    if (facts->latest == OP_UNREAD)
        return OP_SOURCE_READ_LATEST;
    if (facts->latest == OP_OWN && facts->is_latest_recorded)
        return OP_SOURCE_LATEST;
    /* A copy of a set under another name has its entries, and never had its guests. */
    if (!facts->is_expected)
        return OP_SOURCE_NONE;
    return facts->latest == OP_OWN ? OP_SOURCE_OTHER_LATEST : OP_SOURCE_GONE;
}

enum op_source op_guest_source(const struct op_source_facts *facts) {
    switch (facts->tag) {
    case OP_UNREAD:
        return OP_SOURCE_READ_TAG;
    case OP_ABSENT:
        return without_tag(facts);
    case OP_OWN:
        return with_tag(facts);
    case OP_FOREIGN:
        break;
    }
    return OP_SOURCE_BLOCKED;
}
