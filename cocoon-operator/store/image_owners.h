/* Records the first namespace of each name as the owner of that name's images (oci/image_owners.h). It does so for
 * every namespace, since images can be pushed without the operator's knowledge, and not every registry has a catalog.
 */
#ifndef OP_STORE_IMAGE_OWNERS_H
#define OP_STORE_IMAGE_OWNERS_H

#include <jansson.h>

#include "aio/sync.h"
#include "kube/watch_cache.h"
#include "oci/registry.h"

/* Zeroed storage may be passed to op_image_owners_done. */
struct op_image_owners {
    const struct cc_registry *registry; /* borrowed */
    json_t *pending;                    /* the first UID seen of each name that may lack a record */
    struct cc_event has_pending;
};

/* Adds a handler to the cache of Namespaces, so call it before that starts. */
void op_image_owners_init(struct op_image_owners *owners, const struct cc_registry *registry,
                          struct cc_cache *namespaces);
/* Runs until the calling fiber is cancelled, and retries what fails, also after the namespace has been deleted. Call it
 * as the leader. owners: a struct op_image_owners. */
CC_YIELDS int op_image_owners_run(void *owners, struct cc_err *err);
/* After the cache has been freed. */
void op_image_owners_done(struct op_image_owners *owners);

#endif
