/* Users cannot list the registry, so a set's annotations name its `discarded-` tags that have no CocoonSnapshot
 * (CC_KEY_KEPT_TAG_PREFIX). op_keep and the sweep add them, and the collector removes them. */
#ifndef OP_RETENTION_TAG_REPORTS_H
#define OP_RETENTION_TAG_REPORTS_H

#include "retention/record.h"
#include "store/copies.h"

/* The UID of the set with which that `discarded-` tag may go, whether a node or the operator has written it. "" if it
 * names none, since it may then be an earlier set's. Borrowed from *stored. */
const char *op_discarded_owner(const struct op_stored *stored, const char *tag);
/* The merge patch that reports the tag, as a new reference. NULL if the set names it already, does not own it, is being
 * deleted, or has used half of the space for annotations, which its records need. */
json_t *op_tag_report(const struct cc_cocoonset *set, const char *vm_name, const char *tag,
                      const struct op_stored *stored);
/* A refusal is no error, and neither is a set that has gone. */
CC_YIELDS CC_MUST_USE int op_tag_report_remove(const struct cc_kube *kube, const struct op_retention_record *record,
                                               struct cc_err *err);

#endif
