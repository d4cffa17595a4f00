/* One client's session, as a function from received bytes to bytes to send. Each of its channels follows one job. */
#ifndef CG_SERVICE_CONNECTION_H
#define CG_SERVICE_CONNECTION_H

#include "service/ledger.h"

#define CG_CHANNELS_MAX 4096
/* Output waits while so much is unsent. */
#define CG_UNSENT_BYTES ((size_t)64 << 10)

/* Starts zeroed but for the ledger. */
struct cg_connection {
    struct cg_ledger *ledger;
    struct cg_buffer received, unsent;
    struct cg_client *client, greeted_as; /* NULL before HELLO */
    struct cg_channel *channels;
    size_t channel_count;
};

/* Serves the complete requests in `received`. Returns false if the session must end: it has broken the protocol, or a
 * later one has replaced it. */
bool cg_connection_serve(struct cg_connection *connection);
/* Adds to `unsent`, and tells the jobs which output is still needed. Call it before each cg_ledger_watch. */
void cg_connection_report(struct cg_connection *connection);
/* Its jobs keep running. */
void cg_connection_done(struct cg_connection *connection);

#endif
