/* Resets the proxy's TCP connections in the kernel, including those that it has not accepted yet. */
#ifndef VK_CREDENTIALS_SOCKETS_H
#define VK_CREDENTIALS_SOCKETS_H

#include "base/attributes.h"
#include "base/error.h"
#include "policy/addresses.h"

/* False on a kernel without CONFIG_INET_DIAG_DESTROY. */
bool vk_sockets_can_reset(void);
/* Those from these addresses to VK_PROXY_PORT. After an error some may remain. */
CC_YIELDS CC_MUST_USE int vk_sockets_reset(const struct cc_addresses *clients, struct cc_err *err);
/* Those that credentials/budget.h chooses, which may be ones that the proxy has closed with unread data. */
CC_YIELDS CC_MUST_USE int vk_sockets_enforce_budget(size_t *ret_count, struct cc_err *err);

#endif
