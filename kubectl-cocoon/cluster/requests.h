/* A kube port in front of another one, which applies --request-timeout, --dry-run, --field-manager and -v, and
 * says so when a response is slow. */
#ifndef KC_CLUSTER_REQUESTS_H
#define KC_CLUSTER_REQUESTS_H

#include <stdio.h>

#include "args/arguments.h"
#include "kube/transport.h"

#define KC_VERBOSITY_REQUESTS 6 /* kubectl's level for one line a request */

/* All fields are borrowed. */
struct kc_requests {
    struct cc_kube_transport inner;
    const struct kc_arguments *arguments;
    FILE *log;
};
/* The port borrows `requests`. */
struct cc_kube_transport kc_requests_port(struct kc_requests *requests);

#endif
