/* The waits between the attempts of one call that a registry throttles. */
#ifndef CC_OCI_THROTTLE_H
#define CC_OCI_THROTTLE_H

#include "base/time.h"
#include "oci/registry.h"

#define CC_THROTTLE_MS 300000 /* no wait ends later than this after the first one began */

struct cc_throttle {
    int64_t base_ms; /* the first delay of the backoff; the other fields start as zero */
    int count;
    struct cc_mono until;
};

/* Returns the next wait: the longer of asked_ms and an exponential backoff, plus jitter. Returns 0 if that wait would
 * end after CC_THROTTLE_MS, or leave too little of the fiber's deadline for another attempt. */
int64_t cc_throttle_next_ms(struct cc_throttle *throttle, int64_t asked_ms);
/* Sleeps for such a wait, or until cc_throttle_end_waits. CANCELED, TIMEOUT. */
CC_YIELDS CC_MUST_USE int cc_throttle_sleep(int64_t ms, struct cc_err *err);
/* A process calls this when its host shuts down. Each wait in progress ends within a second, and no new one begins. */
void cc_throttle_end_waits(void);

struct cc_manifest_write {
    const char *repository, *tag;
    const void *bytes; /* an OCI manifest */
    size_t count;
    CC_YIELDS int (*check)(void *ctx, struct cc_err *err); /* as in cc_push_fence; NULL = none */
    void *ctx;
};
/* Calls put_manifest, and repeats it while it is throttled. The guards against late writes require that a write is sent
 * within CC_REGISTRY_CALL_MS of its check, so write->check runs before each attempt. It also runs during a wait, and
 * its error ends the call. */
CC_YIELDS CC_MUST_USE int cc_throttle_put_manifest(const struct cc_registry *registry,
                                                   const struct cc_manifest_write *write, struct cc_err *err);

#endif
