/* The one place that says what a fork inherits. The result is a manifest that a client creates with its user's own
 * rights, so a fork has nothing that this user could not have written into any other set. Pure. */
#ifndef CC_META_FORK_H
#define CC_META_FORK_H

#include <jansson.h>

#include "api/cocoonclaim.h"
#include "api/cocoonsnapshot.h"

/* A label of every pod of a set: cc_family_of. */
#define CC_KEY_FAMILY "cocoonset.cocoonstack.io/family"

/* The name of the set, or for a fork the family of its source. Borrowed. */
const char *cc_family_of(const struct cc_cocoonset *set);
/* The name of the claim that owns the set, if its pool has limited its time; else NULL. Borrowed. */
const char *cc_limited_claim_of(const struct cc_object_meta *set);

/* All borrowed. */
struct cc_fork_source {
    const struct cc_cocoonsnapshot_status *snapshot; /* with its members */
    const char *snapshot_name;
    const json_t *spec;               /* of the snapshot's set */
    const struct cc_object_meta *set; /* NULL = it is gone */
    const json_t *claim;              /* that of cc_limited_claim_of; NULL = none, or it is gone */
    struct cc_wall deadline;          /* the set's spec.fork.deadline as it is in force; not set = as in `spec` */
};
/* {metadata: {annotations}, spec} of a CocoonSet. New reference. now: from when the time limit counts, if the claim
 * shows no deadline. */
json_t *cc_fork_template(const struct cc_fork_source *source, struct cc_wall now);
/* Makes the template of a fork of a live set into that of a copy of a named snapshot, which has no time limit. */
void cc_fork_template_drop_deadline(json_t *template);

#endif
