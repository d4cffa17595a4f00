/* What a fork inherits. The operator completes a set from it (guest/copy_spec.h). Pure. */
#ifndef CC_META_FORK_H
#define CC_META_FORK_H

#include <jansson.h>

#include "api/cocoonclaim.h"
#include "api/cocoonsnapshot.h"

/* A label of every pod of a set: cc_family_of. */
#define CC_KEY_FAMILY "cocoonset.cocoonstack.io/family"
/* An annotation of a set or claim: the keys of the labels that a client gave it, separated by commas. Other labels may
 * say that a tool such as Argo CD owns the object, and that tool would delete a fork that has them. */
#define CC_KEY_INHERITED_LABELS "sandbox.cocoonstack.io/labels"
#define CC_KEY_COPY_WARNING "sandbox.cocoonstack.io/copy-warning" /* of a set: what it could not inherit */
/* Labels of a CocoonSnapshot that is a finished build, or a kept step. */
#define CC_KEY_BUILD_DIGEST "build.cocoonstack.io/digest"
#define CC_KEY_BUILD_STEP "build.cocoonstack.io/step"

/* The name of the set, or for a fork the family of its source. Borrowed. */
const char *cc_family_of(const struct cc_cocoonset *set);

/* All borrowed. */
struct cc_fork_source {
    const struct cc_cocoonsnapshot_status *snapshot; /* with its members */
    const char *snapshot_name;
    const json_t *spec;                 /* of the snapshot's set */
    const struct cc_cocoonset *set;     /* NULL = it is gone */
    const struct cc_cocoonclaim *claim; /* that owns the set; NULL = none, or it is gone */
};
/* {metadata: {labels, annotations}, spec} of a CocoonSet. New reference. now: from when the time limit counts, if the
 * claim shows no deadline. */
json_t *cc_fork_template(const struct cc_fork_source *source, struct cc_wall now);
/* Makes the template of a fork of a live set into that of a copy of a snapshot, without a time limit or labels. */
void cc_fork_template_of_copy(json_t *template);
/* Adds the keys of `labels`, which may be NULL, to CC_KEY_INHERITED_LABELS of that object's metadata. */
void cc_fork_offer_labels(json_t *metadata, const json_t *labels);
/* Appends the lists env and envFrom of `added` to those of `holder`. A variable or source replaces one of the same
 * name. False if `added` has none. */
bool cc_variables_add(json_t *holder, const json_t *added);

#endif
