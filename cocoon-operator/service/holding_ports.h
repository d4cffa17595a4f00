/* Keeps the ledger in its ConfigMap. A port is given out only after the ledger that records it has been stored. */
#ifndef OP_SERVICE_HOLDING_PORTS_H
#define OP_SERVICE_HOLDING_PORTS_H

#include "aio/sync.h"
#include "api/cocoonset.h"
#include "kube/watch_cache.h"
#include "service/ledger.h"

#define OP_LEDGER_NAME "cocoon-activator-ports"

/* The owner sets the first four members, which are borrowed, and zeroes the others. */
struct op_holding_ports {
    const struct cc_kube *kube;
    const char *namespace;
    const struct cc_cache *sets, *slices; /* synced */
    struct cc_mutex lock;
    struct op_ledger *ledger; /* as stored; NULL = it has to be read */
    char *version;            /* of the ConfigMap; NULL = there is none */
};

/* Fills ret with the holding port of each port of the set, 0 where there is none. No request when the set has them
 * all. LIMIT when the ports are used up, INVALID for a malformed ledger, or an error of kube/client.h; ret then has the
 * ports that the set had before. */
CC_YIELDS CC_MUST_USE int op_holding_ports_get(struct op_holding_ports *ports, const struct cc_cocoonset *set,
                                               int32_t ret[CC_SERVICE_PORTS_MAX], struct cc_err *err);
/* Makes the ledger agree with all cached sets. Errors as above, without LIMIT. */
CC_YIELDS CC_MUST_USE int op_holding_ports_sync(struct op_holding_ports *ports, struct cc_err *err);
void op_holding_ports_done(struct op_holding_ports *ports);

#endif
