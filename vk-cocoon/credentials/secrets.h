/* Polls the Secrets that guests name, since a node may not watch them. Each has its own fiber, and a namespace has only
 * a few requests in flight, so that one with many Secrets does not delay the others. */
#ifndef VK_CREDENTIALS_SECRETS_H
#define VK_CREDENTIALS_SECRETS_H

#include "aio/loop.h"
#include "credentials/plan.h"
#include "kube/client.h"

#define VK_SECRET_POLL_MS 60000
#define VK_SECRET_RETRY_MS 15000 /* at most, after a read that gave no credential; the backoff starts at a second */
#define VK_SECRET_READ_MS 10000
#define VK_SECRET_KEEP_MS 300000 /* after its last read, while the API server is unreachable */
#define VK_SECRET_READS_PER_NAMESPACE 8

struct vk_secrets;
struct vk_secret;
typedef CC_NO_YIELD void (*vk_secrets_change_fn)(void *ctx);

/* on_change: a state has changed, or a requested read has ended. kube is borrowed. */
struct vk_secrets *vk_secrets_new(struct cc_loop *loop, const struct cc_kube *kube, vk_secrets_change_fn on_change,
                                  void *ctx);
/* After every Secret is released. */
CC_YIELDS void vk_secrets_free(struct vk_secrets *secrets);

/* A reference. The Secret is polled until the last one is released. */
struct vk_secret *vk_secret_acquire(struct vk_secrets *secrets, const char *namespace, const char *name);
void vk_secret_release(struct vk_secret *secret);
/* Asks for a read that begins after this call. The result is for vk_secret_is_read, which also counts a failed one. */
uint64_t vk_secret_request(struct vk_secret *secret);
bool vk_secret_is_read(const struct vk_secret *secret, uint64_t request);
/* Borrowed until the next yield. */
const struct vk_secret_state *vk_secret_state(const struct vk_secret *secret);

#endif
