/* The CNCF registry (Debian docker-registry 2.8) on a loopback port, for tests against the real thing. Deletes by
 * digest only. Real loop; not for simulated ones. */
#ifndef CC_TEST_REAL_REGISTRY_H
#define CC_TEST_REAL_REGISTRY_H

#include <stdbool.h>

#include "base/attributes.h"

struct real_registry;
/* If it is not, this reports the running test as skipped. */
bool real_registry_is_installed(void);
/* Starts it on an empty store below a new directory and waits until it answers. Aborts when it cannot. */
CC_YIELDS struct real_registry *real_registry_start(bool deletes_enabled);
/* With deletes, and a blob descriptor cache that real_registry_collect does not flush, as with Redis. */
CC_YIELDS struct real_registry *real_registry_start_caching(void);
/* Ends the process (by its id) and removes the store. NULL is fine. */
CC_YIELDS void real_registry_stop(struct real_registry *registry);
/* `registry garbage-collect --delete-untagged`, beside the running server. */
CC_YIELDS void real_registry_collect(struct real_registry *registry);
/* The file in which it stores that blob. The caller frees the path. */
char *real_registry_blob_path(const struct real_registry *registry, const char *digest);
/* "127.0.0.1:<port>" */
const char *real_registry_host(const struct real_registry *registry);

#endif
