/* Which snapshot is the memory of a guest that has no VM. Pure. */
#ifndef OP_GUEST_SOURCE_H
#define OP_GUEST_SOURCE_H

#include "meta/epoch.h"

enum op_presence { OP_UNREAD, OP_ABSENT, OP_OWN, OP_FOREIGN };

struct op_source_facts {
    struct cc_memory_id recorded;
    bool is_restored;                       /* the record came with a backup */
    bool is_expected;                       /* the reclaim record lists the VM */
    enum op_presence tag, manifest, latest; /* :hibernate, the recorded digest, and :latest */
    struct cc_memory_id tagged;
    bool is_latest_recorded; /* :latest has the recorded digest, or was converted from it */
};

enum op_source {
    OP_SOURCE_READ_TAG, /* these three: add that fact, and ask again */
    OP_SOURCE_READ_MANIFEST,
    OP_SOURCE_READ_LATEST,
    OP_SOURCE_BLOCKED, /* the tag has another owner */
    OP_SOURCE_NONE,
    OP_SOURCE_TAG,
    OP_SOURCE_RECORDED,
    OP_SOURCE_LATEST,
    OP_SOURCE_OLDER_TAG, /* these three: state is lost, or may be */
    OP_SOURCE_OTHER_LATEST,
    OP_SOURCE_GONE,
};
enum op_source op_guest_source(const struct op_source_facts *facts);

#endif
