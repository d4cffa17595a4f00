/* One CocoonSet as the activator sees it, and the way from a held connection to its guest. */
#ifndef OP_ACTIVATOR_TARGET_H
#define OP_ACTIVATOR_TARGET_H

#include "aio/sync.h"
#include "api/cocoonset.h"
#include "kube/watch_cache.h"

/* Borrowed by every target. */
struct op_cluster_view {
    const struct cc_kube *kube;
    struct cc_cache *sets, *mains;
    CC_YIELDS int (*connect)(const char *address, int32_t port, int *ret, struct cc_err *err); /* op_socket_connect */
};

/* An open connection to the guest. */
struct op_link {
    int fd;
    int32_t port;              /* the guest's */
    const struct cc_pod *main; /* when the connection was made; a reference */
    struct cc_fiber *fiber;
    struct op_link *prev, *next;
};

struct op_target {
    const struct op_cluster_view *view;
    size_t references;
    const struct cc_cocoonset *set; /* the latest version; NULL = it is gone, or has no Service any more */
    size_t connections;             /* open ones; kept by the caller */
    struct op_link *links;
    struct cc_event changed;
    bool is_requesting_wake;
    struct cc_mono warnings_paid_until; /* kept by the caller */
    struct cc_mutex reading;
    uint64_t reads_begun, latest_read; /* live reads of the main pod are numbered from 1 */
    const struct cc_pod *live_main;    /* what the latest one returned; NULL = no pod, or read_error */
    struct cc_err read_error;
};

/* With one reference and no set. */
struct op_target *op_target_new(const struct op_cluster_view *view);
struct op_target *op_target_ref(struct op_target *target);
void op_target_unref(struct op_target *target);
/* Takes a reference of its own to set (may be NULL), and lets the held connections look again. Does not yield. */
void op_target_update(struct op_target *target, const struct cc_cocoonset *set);

/* The guest's port behind that port of the Service; 0 = none. */
int32_t op_target_port(const struct op_target *target, int32_t port);

/* Waits until the main agent is up, waking an idle set, and connects to what the Service's port leads to. ret->fd is
 * proven to be this set's guest by a read from the API server after the connect. Other failures are retried until the
 * scope ends: TIMEOUT, with the last cause, or CANCELED. DENIED when the set takes no connections.
 *
 * A VM that is hibernated or removed sends no FIN. So until op_target_unlink, the calling fiber is cancelled when that
 * VM, its pod or the Service is gone. */
CC_YIELDS CC_MUST_USE int op_target_connect(struct op_target *target, int32_t port, struct op_link *ret,
                                            struct cc_err *err);
/* After a successful connect. The caller closes link->fd. */
void op_target_unlink(struct op_target *target, struct op_link *link);

#endif
