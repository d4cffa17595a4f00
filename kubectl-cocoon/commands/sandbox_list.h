/* The sandboxes of the namespace that -l selects: claims with their sets, and the sets that stand alone. */
#ifndef KC_COMMANDS_SANDBOX_LIST_H
#define KC_COMMANDS_SANDBOX_LIST_H

#include "cluster/context.h"
#include "kube/watch_cache.h"
#include "view/sandboxes.h"

struct kc_sandbox_list {
    struct kc_sandbox *items; /* by namespace and name, in the app's arena; they borrow from the lists */
    size_t count;
    struct cc_object_list claims, sets, claimed_sets;
};
/* *ret must be zeroed, and the caller kc_sandbox_list_done()s it, also after an error of a list. */
CC_YIELDS CC_MUST_USE int kc_sandbox_list_read(struct kc_app *app, struct kc_sandbox_list *ret, struct cc_err *err);
void kc_sandbox_list_done(struct kc_sandbox_list *list);

#endif
