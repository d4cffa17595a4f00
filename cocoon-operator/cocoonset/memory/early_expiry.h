/* Deletes the kept guests that meta/kept.h lets go before their expiry, because of what happens to their set. */
#ifndef OP_COCOONSET_MEMORY_EARLY_EXPIRY_H
#define OP_COCOONSET_MEMORY_EARLY_EXPIRY_H

#include "cocoonset/pass/pass.h"

/* The CocoonSnapshots, if the set is being deleted and its policy keeps nothing. */
CC_YIELDS CC_MUST_USE int op_expire_with_set(struct op_pass *pass, struct cc_err *err);
/* The `discarded-` tags of a VM whose :latest that policy does not keep. They stay where tags cannot be listed. */
CC_YIELDS CC_MUST_USE int op_expire_tags_with_set(struct op_pass *pass, const char *vm_name, struct cc_err *err);
/* Those of completed reboots, except for the newest CC_KEPT_REBOOTS_MAX. It must run before the next reboot begins,
 * which replaces the record of the last one. A failure is logged and retried, and delays no other step. */
CC_YIELDS void op_expire_earlier_reboots(struct op_pass *pass);

#endif
