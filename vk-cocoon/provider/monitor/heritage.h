/* What a local fork inherits from its source for a failover: the age of the work that exists only on this host, and the
 * source's newest state in the registry. Without it, a guest that is forked and deleted more often than it is copied
 * would never have a copy.
 *
 * It is read when the source is captured, because a later state of the source is not in the fork's past. It exists only
 * in memory. A fork whose agent has restarted since counts as due for a copy. */
#ifndef VK_PROVIDER_MONITOR_HERITAGE_H
#define VK_PROVIDER_MONITOR_HERITAGE_H

#include <jansson.h>

#include "base/time.h"

/* Times are of this host's clock. */
struct vk_heritage {
    struct cc_wall covered; /* the source's work since then is not in the registry; unset = unknown */
    bool had_state;         /* so the source may have earlier work, which the fork has only on this host */
    const char *repository; /* of the source's state; "" = it has none, or that could not be read */
    const char *manifest;   /* of that state */
    struct cc_wall saved;   /* the state has all that the source did until then */
};

/* A new reference. The forks of one capture share it. */
json_t *vk_heritage_encode(const struct vk_heritage *heritage);
/* Strings are borrowed from the value, which may be NULL. */
struct vk_heritage vk_heritage_of(const json_t *value);

#endif
