/* Orders the steps of the TLS server's handshakes, for tls_stream.c.
 *
 * A step takes milliseconds, and seconds with a crafted chain, so a worker computes it. Only one runs at a time:
 * handshakes share keys and the state of PSA, which not every build of mbedTLS locks. An address from which a trusted
 * certificate has come, such as the API server's, waits for at most one step of all strangers together. Among those,
 * each address has one place in the queue. */
#ifndef CC_HTTP_TLS_TURNS_H
#define CC_HTTP_TLS_TURNS_H

#include <netinet/in.h>

#include "aio/io.h"

#define CC_TLS_TRUSTED_ADDRESSES_MAX 64 /* a further one replaces the oldest */

/* The client's address; IPv4 is mapped, and any other kind is all zeros. */
struct in6_addr cc_tls_turns_address(int fd);
/* Runs fn on a worker, in that address's turn. Errors: fn's, CANCELED and TIMEOUT. */
CC_YIELDS CC_MUST_USE int cc_tls_turns_work(struct in6_addr address, cc_work_fn fn, void *arg, struct cc_err *err);
/* Runs fn on this thread while no step runs. Ignores cancellation. */
CC_YIELDS void cc_tls_turns_between(CC_NO_YIELD void (*fn)(void *arg), void *arg);
/* A client at that address has shown a trusted certificate. */
void cc_tls_turns_trust(struct in6_addr address);

#endif
