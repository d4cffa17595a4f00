/* Limits the addresses that a client connects to, for URLs that an untrusted user has chosen. */
#ifndef CC_HTTP_ADDRESS_GUARD_H
#define CC_HTTP_ADDRESS_GUARD_H

#include "http/client.h"

#define CC_ADDRESS_REFUSED "AddressRefused" /* err->reason of a request that was not sent for its destination */
/* Marks err, which may be NULL, and returns rc. */
int cc_address_refused(struct cc_err *err, int rc);

struct cc_address_guard {
    /* Called before each connect, with the URL's host and port and the resolved IP address. A proxy resolves names
     * itself, so for a proxied request the address is the host. */
    CC_NO_YIELD bool (*allows)(void *ctx, const char *host, int port, const char *address);
    void *ctx; /* borrowed until the client is freed */
};
/* Call before the first request. cc_http_open then fails with DENIED when the guard has prevented the connection. */
void cc_http_client_guard(struct cc_http_client *client, struct cc_address_guard guard);

#endif
