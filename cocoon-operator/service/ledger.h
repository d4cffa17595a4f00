/* Which port of the activator belongs to which port of which set. A freed port is quarantined, so that a node with
 * stale kube-proxy rules cannot send a connection to another set. No I/O; nothing here yields.
 *
 * If the ConfigMap of this ledger is deleted, freed ports may be reused at once. The limit of 10,000 ports counts
 * those freed in the last hour. */
#ifndef OP_SERVICE_LEDGER_H
#define OP_SERVICE_LEDGER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/attributes.h"
#include "base/error.h"
#include "base/time.h"
#include "policy/holding_ports.h"

#define OP_HOLDING_PORT_FIRST CC_HOLDING_PORT_FIRST
#define OP_HOLDING_PORT_COUNT (CC_HOLDING_PORT_LAST - CC_HOLDING_PORT_FIRST + 1)
#define OP_QUARANTINE_S 3600
#define OP_LEDGER_UID_BYTES 40

static inline bool op_is_holding_port(int32_t port) {
    return port >= OP_HOLDING_PORT_FIRST && port < OP_HOLDING_PORT_FIRST + OP_HOLDING_PORT_COUNT;
}

struct op_port_claim {
    const char *uid; /* of the set; a claim with a longer one than OP_LEDGER_UID_BYTES - 1 gets no port */
    int32_t port;    /* of its Service */
    int32_t known;   /* the holding port in the set's status; 0 = none */
};
struct op_port_demand {
    const struct op_port_claim *claims; /* of all sets */
    size_t claim_count;
    const int32_t *published; /* ports that EndpointSlices still have; they are not freed */
    size_t published_count;
};

struct op_ledger;
/* Lines of "<holding port> <uid> <port>" and "<holding port> freed <RFC 3339 time>"; "" is an empty ledger. INVALID
 * names the first malformed line. The caller frees *ret with op_ledger_free. */
CC_MUST_USE int op_ledger_parse(const char *text, struct op_ledger **ret, struct cc_err *err);
/* The caller frees the text. */
char *op_ledger_format(const struct op_ledger *ledger);
void op_ledger_free(struct op_ledger *ledger); /* NULL is fine */

/* The holding port of the claim; 0 = none. */
int32_t op_ledger_find(const struct op_ledger *ledger, const struct op_port_claim *claim);
/* Frees the ports that nobody claims, and gives each claim a port while there are any: its known one if that is
 * available, otherwise the next from a position that `random` selects. True when the ledger has to be stored. */
bool op_ledger_update(struct op_ledger *ledger, const struct op_port_demand *demand, struct cc_wall now,
                      uint64_t random);

#endif
