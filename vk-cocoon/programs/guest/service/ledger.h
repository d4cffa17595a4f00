/* Which commands the service knows, and whether one that it does not know is certain never to have run. */
#ifndef CG_SERVICE_LEDGER_H
#define CG_SERVICE_LEDGER_H

#include "service/job.h"

#define CG_RUNNING_MAX 1024
/* Beyond these, the oldest are forgotten, released results first. Results that a channel is reading do not count. */
#define CG_CLIENTS_MAX 1024
#define CG_RESULTS_MAX 256
#define CG_RESULT_BYTES_MAX ((size_t)64 << 20)

struct cg_client {
    char id[CG_ID_BYTES];
    uint64_t session; /* only its latest session may make requests */
    uint64_t first;   /* every command that arrived in this session or later is known, or the client has released it */
    uint64_t used;    /* by the ledger's count */
};
/* Starts zeroed but for the first two fields. */
struct cg_ledger {
    const struct cg_guest *guest;
    void (*start)(const struct cg_guest *guest, struct cg_job *job, const struct cg_request *request);
    char owner[CG_ID_BYTES];
    struct cg_job *jobs; /* owned; the newest first */
    struct cg_client clients[CG_CLIENTS_MAX];
    uint64_t uses;
};

/* Begins a session. Returns NULL if the client already has a later one. The record may be reused for another client at
 * the next call. Another owner than before means that this guest is a fork, which forgets all commands. */
struct cg_client *cg_ledger_greet(struct cg_ledger *ledger, const struct cg_request *hello);
/* Finds the command, or starts it. Returns NULL if it is unknown and may have run. Borrowed. */
struct cg_job *cg_ledger_open(struct cg_ledger *ledger, struct cg_client *client, const struct cg_request *request);
/* Enforces the limits, frees what is unused, and watches the rest. */
void cg_ledger_watch(struct cg_ledger *ledger, struct cg_waits *waits);

#endif
