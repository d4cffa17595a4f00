/* This node's writes and deletes of a guest's tags that may still take effect. A registry has no conditional write, so
 * the node keeps the guest's VM and pod until they no longer can. They are recorded in a journal by VM name, and the
 * next process waits for all that it finds there. */
#ifndef VK_PROVIDER_HOST_TAG_WRITES_H
#define VK_PROVIDER_HOST_TAG_WRITES_H

#include "provider/state/context.h"

/* Sets provider->tag_writes from the journal. */
void vk_tag_writes_load(struct vk_provider *provider);

/* Right before the request; may be repeated. One operation at a time for each name. Stores the record and only then
 * asks the fence (NULL = none), since the disk may be slow. After the fence's error no write has begun. */
CC_YIELDS CC_MUST_USE int vk_tag_write_begin(struct vk_provider *provider, const char *vm_name,
                                             const struct cc_push_fence *fence, struct cc_err *err);
/* Does nothing unless a write has begun. */
void vk_tag_write_end(struct vk_provider *provider, const char *vm_name, bool may_arrive_late);
/* The same for a push with that result. */
void vk_tag_write_end_push(struct vk_provider *provider, const char *vm_name, int rc, const struct cc_err *err);

/* The same for the write of a repair, which runs beside the pod's operations. They see it as pending from its begin. */
CC_YIELDS void vk_tag_repair_begin(struct vk_provider *provider, const char *vm_name);
void vk_tag_repair_end(struct vk_provider *provider, const char *vm_name, bool may_arrive_late);

/* The records that host/latest_guard.c keeps in the same journal, by digest. Borrowed; NULL = none. */
json_t *vk_tag_writes_guards(const struct vk_provider *provider);
/* Stores one; NULL removes it. */
CC_YIELDS void vk_tag_writes_set_guard(struct vk_provider *provider, const char *digest, json_t *take_record);

/* For how long a request that has ended may still take effect; 0 = none can. */
int64_t vk_tag_writes_pending_ms(const struct vk_provider *provider, const char *vm_name);
/* UNAVAILABLE, as a busy pod, during that time. */
CC_MUST_USE int vk_tag_writes_check(const struct vk_provider *provider, const char *vm_name, struct cc_err *err);

#endif
