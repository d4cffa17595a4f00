/* The host's free memory. */
#ifndef VK_RUNTIME_HOST_MEMORY_H
#define VK_RUNTIME_HOST_MEMORY_H

#include <stdint.h>

/* MemAvailable in bytes; 0 if it cannot be read. Does not yield. */
int64_t vk_host_available_memory(void);

#endif
