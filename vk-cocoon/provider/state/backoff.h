/* Exponential backoff. Pure. */
#ifndef VK_PROVIDER_STATE_BACKOFF_H
#define VK_PROVIDER_STATE_BACKOFF_H

#include <stdint.h>

#define VK_RETRY_FIRST_MS 15000 /* of a failed operation */
#define VK_RETRY_LONGEST_MS 300000
#define VK_POLL_FIRST_MS 1000 /* of a question that got no answer */
#define VK_POLL_LONGEST_MS 30000
#define VK_POLL_BUDGET_MS ((int64_t)30 * 60 * 1000) /* until that is reported */

/* The delay that follows last_ms; last_ms is 0 before the first one. */
int64_t vk_backoff_ms(int64_t last_ms, int64_t first_ms, int64_t longest_ms);

#endif
