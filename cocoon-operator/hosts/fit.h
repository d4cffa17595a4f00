/* Whether another host like a given one would let a waiting guest start. Pure. */
#ifndef OP_HOSTS_FIT_H
#define OP_HOSTS_FIT_H

#include "meta/node_fit.h"

/* True if the pod's node selector, required node affinity and requests would fit the Node if it were empty, and the
 * Node's guests leave too little, or it has guests and is cordoned or unfit. An obstacle that is not known here gives
 * false, because the next host may have it too. */
bool op_fit_needs_another_host(const struct cc_fit *fit, const json_t *pod);

#endif
