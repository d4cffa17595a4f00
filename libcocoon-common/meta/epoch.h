/* The identity of a guest's saved memory, and the rule by which both daemons order two snapshots of one guest
 * (docs/internals/snapshot-record.md). Pure. */
#ifndef CC_META_EPOCH_H
#define CC_META_EPOCH_H

#include <stdbool.h>
#include <stdint.h>

#include "api/pod.h"
#include "base/codec.h"

#define CC_ANNOTATION_EPOCH "cocoonstack.snapshot.epoch"       /* of a manifest */
#define CC_ANNOTATION_REPLACES "cocoonstack.snapshot.replaces" /* of a copy: "<epoch> <its copied-from>" */
#define CC_EPOCH_MAX 999999999                                 /* of either number */

/* The operator numbers the pods of a guest, and a node the saves of a pod. Both count from 1; 0.0 is no epoch. */
struct cc_epoch {
    int32_t pod, save;
};
int cc_epoch_compare(struct cc_epoch left, struct cc_epoch right); /* as strcmp */
struct cc_epoch cc_epoch_max(struct cc_epoch left, struct cc_epoch right);

struct cc_memory_id {
    struct cc_epoch epoch;
    char digest[CC_DIGEST_BYTES]; /* of the manifest; "" = none */
    struct cc_epoch outdated_at;  /* of a copy: the first epoch after the one that it replaced; else 0.0 */
};
/* "7.2" or "7.2 sha256:<64 hex digits>". Anything else, NULL included, gives all zero. */
struct cc_memory_id cc_memory_id_parse(const char *text);
const char *cc_memory_id_encode(const struct cc_memory_id *id, struct cc_arena *arena);

/* A copy has none: 0.2.0 copies the annotation from a snapshot of any age and of any guest. */
struct cc_epoch cc_epoch_of_manifest(const struct cc_strmap *annotations);
/* Sets all of *id but the digest. */
void cc_memory_id_of_manifest(const struct cc_strmap *annotations, struct cc_memory_id *id);
/* For the copy that a rollback, fork or failover is about to write with that copied-from. replaced: the guest's highest
 * epoch, which may be 0.0. */
void cc_epoch_mark_copy(struct cc_epoch replaced, const char *copied_from, struct cc_strmap *annotations,
                        struct cc_arena *arena);
/* True when a tag names something older than the recorded snapshot. A tag with neither epoch never does, since a
 * release that does not update the record may have written it. */
bool cc_tag_is_outdated(const struct cc_memory_id *tag, const struct cc_memory_id *recorded);

/* The tag under which the operator keeps a copy of a recorded manifest. In the arena; NULL for "". */
const char *cc_pin_tag(const char *digest, struct cc_arena *arena);
bool cc_is_pin_tag(const char *tag);

int32_t cc_pod_number(const struct cc_pod *pod); /* 0 = the operator gave it none */
/* The node's last save in that pod, or what the operator has named since. */
struct cc_memory_id cc_pod_memory(const struct cc_pod *pod);
/* The highest that this version of the pod shows; its next save has a higher one. */
struct cc_epoch cc_pod_epoch(const struct cc_pod *pod);

#endif
