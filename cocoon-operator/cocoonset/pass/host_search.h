/* Whether a host could take the next pod of a guest, by the estimate of meta/node_fit.h. */
#ifndef OP_COCOONSET_PASS_HOST_SEARCH_H
#define OP_COCOONSET_PASS_HOST_SEARCH_H

#include "cocoonset/pass/pass.h"
#include "pods/resource_rules.h"

/* Reads a pod of the set's namespace with its tolerations and affinity, which the cache lacks. *ret: a new reference.
 */
CC_YIELDS CC_MUST_USE int op_pass_read_whole_pod(struct op_pass *pass, const char *name, json_t **ret,
                                                 struct cc_err *err);
/* Why no host could take `next`, a pod for the main agent that has been built but not admitted, with these
 * demands. *ret_lack is a message in the pass's arena, or NULL if a host could. A host's other guests count, except
 * for unclaimed ones of the set's namespace, which give way. */
CC_YIELDS CC_MUST_USE int op_find_lack_of_host(struct op_pass *pass, const json_t *next,
                                               const struct op_demand demands[OP_DEMANDS], const char **ret_lack,
                                               struct cc_err *err);

#endif
