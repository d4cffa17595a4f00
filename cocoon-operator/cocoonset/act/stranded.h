/* Hibernated guests that are to resume on a node that is not Ready. A node restores nothing before it has changed the
 * pod's lifecycle state, so a pod that still says `hibernated` can be deleted by force without a second VM running. */
#ifndef OP_COCOONSET_ACT_STRANDED_H
#define OP_COCOONSET_ACT_STRANDED_H

#include "cocoonset/pass/pass.h"

#define OP_STRANDED_WAIT_MS 30000 /* from the request to resume, on the operator's monotonic clock */

/* Names the node in the status, and after the wait deletes such pods. */
CC_YIELDS CC_MUST_USE int op_step_stranded(struct op_pass *pass, struct cc_err *err);

#endif
