/* The bases that this node has written lately. The operator deletes a base with its owner, a set or a template, and
 * misses one whose write arrives after that. So each write is recorded in a journal until it can no longer arrive. The
 * base is then deleted if its owner has gone. Deleting a base never loses a guest. */
#ifndef VK_PROVIDER_HOST_BASE_WRITES_H
#define VK_PROVIDER_HOST_BASE_WRITES_H

#include "api/pod.h"
#include "provider/state/context.h"
#include "snapshots/incremental.h"

#define VK_BASE_WRITES_MAX 4096 /* further ones are not recorded */

/* Sets provider->base_writes from the journal. Malformed records are dropped. */
void vk_base_writes_load(struct vk_provider *provider);
/* Starts the tasks that store and check the records. */
void vk_base_writes_start(struct vk_provider *provider);

/* Before a push for that pod which may write the base. Returns a record for vk_base_write_end. */
json_t *vk_base_write_begin(struct vk_provider *provider, const struct cc_pod *pod, const struct vk_base *base);
/* Whatever its outcome. checks_now: also makes one short check at once, in a cancelled fiber too. */
CC_YIELDS void vk_base_write_end(struct vk_provider *provider, json_t *take_record, const struct vk_base *base,
                                 bool checks_now);
/* True while a write of a base of that pod's set may still arrive: after a timeout, and after a restart. */
bool vk_base_writes_may_arrive(const struct vk_provider *provider, const struct cc_pod *pod);

#endif
