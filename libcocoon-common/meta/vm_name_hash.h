/* What the hash in a VM name tells without the pod. An older name may only look as if it had one, as that of a toolbox
 * "facade" does. Pure. */
#ifndef CC_META_VM_NAME_HASH_H
#define CC_META_VM_NAME_HASH_H

#include "meta/vm_name.h"

/* The namespace whose hash the name has, in the arena. NULL when the name alone does not tell. */
const char *cc_vm_name_namespace(const char *vm_name, struct cc_arena *arena);
/* A pod of another namespace than that one can have the name too: six digits may be equal by chance. */
bool cc_vm_name_fits_other_namespace(const char *vm_name, const char *namespace);
/* False only when cc_vm_name gives that name to no pod of any namespace. */
bool cc_vm_name_may_be_derived(const char *vm_name);

#endif
