/* The administrator's exceptions to the baseline, as in node.guestNetwork.allow. Pure. */
#ifndef CC_POLICY_ALLOWANCE_H
#define CC_POLICY_ALLOWANCE_H

#include "base/arena.h"
#include "base/attributes.h"
#include "base/error.h"
#include "policy/addresses.h"

#define CC_ALLOWANCES_MAX 64 /* in one list */

enum cc_allowance_kind {
    CC_ALLOW_RANGE,     /* opens no guest. It opens a VM host or a metadata address only if it is that one address */
    CC_ALLOW_NAMESPACE, /* its pods and guests */
    CC_ALLOW_HOSTS,     /* all VM hosts */
};

/* [NAMESPACE=]TARGET[:PORT], where TARGET is ADDRESS[/PREFIX], namespace/NAME or hosts. */
struct cc_allowance {
    const char *from; /* the namespace whose guests it is for; NULL = all */
    enum cc_allowance_kind kind;
    struct cc_address_range range;
    const char *namespace;
    uint16_t port; /* TCP and UDP; 0 = all traffic */
};

/* Zeroed storage is an empty list. */
struct cc_allowances {
    struct cc_allowance *items;
    size_t count;
};

/* list: entries with commas; "" and "none" are empty. The result lives in the arena. INVALID quotes the entry, says
 * what is accepted, and leaves *ret alone. */
CC_MUST_USE int cc_allowances_parse(const char *list, struct cc_arena *arena, struct cc_allowances *ret,
                                    struct cc_err *err);
/* Its strings are borrowed. */
void cc_allowances_add(struct cc_allowances *list, struct cc_arena *arena, struct cc_allowance allowance);

bool cc_allowance_is_for(const struct cc_allowance *allowance, const char *from);
/* Whether the guests of `from` may connect to that port of the pods and guests of `to`. Port 0 = to any. */
bool cc_allowances_open_namespace(const struct cc_allowances *list, const char *from, const char *to, uint16_t port);
/* Whether the rules of other namespaces may depend on the pods of this one. */
bool cc_allowances_name(const struct cc_allowances *list, const char *namespace);

#endif
