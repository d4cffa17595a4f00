/* Reads the server names in what a TLS client sends before encryption begins (RFC 8446, RFC 6066). It keeps no more
 * than the name, however the hello is cut into records and segments. Pure. */
#ifndef VK_NAMES_HELLO_H
#define VK_NAMES_HELLO_H

#include <stdint.h>

#include "names/reading.h"

#define VK_HELLO_BYTES_MAX 65536
#define VK_TLS_HEADER_BYTES 5

/* Zeroed storage is at the start of a connection. */
struct vk_hello {
    uint32_t count; /* of complete hellos, each with exactly one name */

    /* Private. */
    uint8_t header[VK_TLS_HEADER_BYTES], header_bytes, field;
    uint32_t record_left, message_left, field_bytes, field_read, value, name_bytes;
    bool is_name_extension, has_name;
    char name[VK_NAME_BYTES];
};

/* count > 0. After a problem, the reader must not be used again. */
struct vk_reading vk_hello_read(struct vk_hello *hello, const uint8_t *bytes, size_t count);
/* It has read a part of a record's header or of a hello. */
bool vk_hello_is_partial(const struct vk_hello *hello);

/* How many hellos the server reads in the clear, judging by its first bytes: 2 after a HelloRetryRequest, 1 after a
 * ServerHello, and 0 while they show neither. */
uint32_t vk_hellos_expected(const uint8_t *reply, size_t count);

#endif
