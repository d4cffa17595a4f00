/* The provider turns pods into VMs. There is one for each daemon. It hands each request to the pod's
 * worker; docs/internals/architecture.md describes the folders below. */
#ifndef VK_PROVIDER_PROVIDER_H
#define VK_PROVIDER_PROVIDER_H

#include <stddef.h>

#include "aio/loop.h"
#include "api/pod.h"
#include "kube/watch_cache.h"
#include "meta/last_copy.h"
#include "provider/state/busy.h"
#include "provider/state/options.h"

struct vk_provider;
struct vk_provider *vk_provider_new(struct cc_loop *loop, const struct vk_provider_options *options);
/* Cancels background work and waits for it; VMs keep running. NULL is fine. */
CC_YIELDS void vk_provider_free(struct vk_provider *provider);

/* Call once before pods are delivered, with a live list of every pod bound to this node. An error is fatal: the node
 * must not register. Unfinished work continues in the background. */
CC_YIELDS CC_MUST_USE int vk_provider_startup(struct vk_provider *provider, const struct cc_object_list *pods,
                                              struct cc_err *err);
/* Starts the stream of VM events and the periodic passes. */
void vk_provider_start(struct vk_provider *provider);

/* Each waits for the pod's worker; the pod is borrowed. UNAVAILABLE while a delete or a resumed operation holds the
 * pod. An update returns 0 when its hibernate or wake fails or is queued, since the worker retries that, and does not
 * wait for a busy worker unless it changes the hibernate request. A pod that was never tracked is deleted too.
 * DENIED: the pod names what its namespace may not use; the delete of such a pod succeeds and touches nothing. */
CC_YIELDS CC_MUST_USE int vk_provider_create(struct vk_provider *provider, const struct cc_pod *pod,
                                             struct cc_err *err);
CC_YIELDS CC_MUST_USE int vk_provider_update(struct vk_provider *provider, const struct cc_pod *pod,
                                             struct cc_err *err);
/* 0 = the VM is gone or known absent, its state kept as the policy says; only then may the API object go. An evicted
 * pod (cc_pod_is_hibernated_by_eviction) is hibernated in the background, and its delete is UNAVAILABLE until then. */
CC_YIELDS CC_MUST_USE int vk_provider_delete(struct vk_provider *provider, const struct cc_pod *pod,
                                             struct cc_err *err);
/* fn is called with "namespace/name" when such a delete is worth repeating. NULL ends that. */
void vk_provider_on_delete_due(struct vk_provider *provider, CC_NO_YIELD void (*fn)(void *ctx, const char *key),
                               void *ctx);
/* Likewise, and repeatedly, while a create or update waits for an image and should not hold up other pods. */
void vk_provider_on_long_wait(struct vk_provider *provider, CC_NO_YIELD void (*fn)(void *ctx, const char *key),
                              void *ctx);

/* The provider's copy of a tracked pod (caller cc_pod_unref), NULL when not tracked. */
const struct cc_pod *vk_provider_get(const struct vk_provider *provider, const char *namespace, const char *name);
/* A reference to the VM of a tracked pod (caller vk_vm_unref), NULL while it has none: hibernated, or not made yet. */
const struct vk_vm *vk_provider_vm(const struct vk_provider *provider, const char *namespace, const char *name);
/* References to all tracked pods; caller cc_object_list_done. */
void vk_provider_list(const struct vk_provider *provider, struct cc_object_list *ret);
/* The newest version of a pod that the watch shows. If it cancels a hibernate, the push is interrupted. */
void vk_provider_observe(struct vk_provider *provider, const struct cc_pod *pod);
/* The watch shows that the pod has left the API server. Its guest loses its network. Its tag can no longer be
 * written, so a push is interrupted. */
void vk_provider_observe_gone(struct vk_provider *provider, const struct cc_pod *pod);
/* The API server's status of this pod may differ from ours (another writer): compare and push when it does. */
void vk_provider_recheck_status(struct vk_provider *provider, const struct cc_pod *pod);

/* The pod's guest is in use until vk_provider_end_session(*ret), which the caller calls also after an error, and before
 * the provider is freed. Waits for a guest that is hibernated for idleness to resume: TIMEOUT or CANCELED. */
struct vk_entry;
CC_YIELDS CC_MUST_USE int vk_provider_begin_session(struct vk_provider *provider, const char *namespace,
                                                    const char *name, struct vk_entry **ret, struct cc_err *err);
void vk_provider_end_session(struct vk_entry *session); /* NULL is fine */

/* What a session can expect of a pod's guest. It changes before this node stops the VM. */
enum vk_guest_state {
    VK_GUEST_RUNS,
    VK_GUEST_STARTING, /* it may lack its clock, network or variables */
    VK_GUEST_LACKS_SPACE,
    VK_GUEST_HELD, /* stopped by an error of the host's disk or a lack of memory, or frozen */
    VK_GUEST_HIBERNATED,
    VK_GUEST_EVICTED,
    VK_GUEST_DELETED,
    VK_GUEST_DOWN
};
enum vk_guest_state vk_provider_guest_state(const struct vk_provider *provider, const char *namespace,
                                            const char *name);

/* Where a connection to the pod goes now; "" while its guest has no address. The caller frees *ret. NOT_FOUND: it has
 * no VM. DENIED or UNAVAILABLE: the address of a static toolbox is refused, or could not be checked. */
CC_YIELDS CC_MUST_USE int vk_provider_address(struct vk_provider *provider, const char *namespace, const char *name,
                                              char **ret, struct cc_err *err);
/* Bytes allocated by the disks of tracked VMs, for storage allocatable. */
CC_YIELDS int64_t vk_provider_disk_bytes(struct vk_provider *provider);
/* The daemon is about to stop: from now on no VM is started, removed or given up because it went down. When the whole
 * host shuts down they all do, and what is there at the next start is looked at then. */
void vk_provider_quiesce(struct vk_provider *provider);
/* The host is shutting down. Stops every running guest at a local snapshot, several at once, without the API server or
 * the registry; the next process restores each in place. Returns the number of running guests that are not saved when
 * all have been tried or the caller's deadline has passed. Afterwards the provider refuses requests and resumes no
 * guest: the daemon has to exit. */
CC_YIELDS size_t vk_provider_hibernate_for_shutdown(struct vk_provider *provider);
/* Operations that run now and are better finished than resumed (create, hibernate, wake, delete), for a graceful stop.
 * What only waits is taken up by the next process. */
size_t vk_provider_busy(const struct vk_provider *provider);
/* A VM without a pod may have files that the registry lacks. Does not yield. */
bool vk_provider_has_only_copy(struct vk_provider *provider);
/* Why a running guest would get no periodic copies while they are on. Does not yield. */
enum cc_uncopied vk_provider_uncopied(const struct vk_provider *provider);

#endif
