/* The size of a client's terminal, and the input frames of `cocoon-guest terminal`. Pure. */
#ifndef VK_KUBELET_TERMINAL_H
#define VK_KUBELET_TERMINAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define VK_TERMINAL_MESSAGE_BYTES 128 /* a longer size message is ignored */
#define VK_TERMINAL_HEADER_BYTES 6

/* Starts zeroed. */
struct vk_terminal {
    uint16_t rows, columns; /* 0 = unknown */
    bool is_resized;        /* since the last header */
    char message[VK_TERMINAL_MESSAGE_BYTES];
    size_t length;
};

/* Takes any part of the resize channel, a series of {"Width":N,"Height":N}. Malformed messages are ignored. */
void vk_terminal_feed(struct vk_terminal *terminal, const void *bytes, size_t count);
/* The header for `count` typed bytes. It has the size only if that is new, so that `stty` in the guest stays in force.
 */
void vk_terminal_header(struct vk_terminal *terminal, uint16_t count, uint8_t ret[VK_TERMINAL_HEADER_BYTES]);

#endif
