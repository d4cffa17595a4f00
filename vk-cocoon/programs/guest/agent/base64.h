/* Padded base64 of RFC 4648. The daemons' codec would bring libcrypto into the guest. */
#ifndef CG_AGENT_BASE64_H
#define CG_AGENT_BASE64_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CG_BASE64_LENGTH(bytes) (((bytes) + 2) / 3 * 4)

/* Writes CG_BASE64_LENGTH(bytes) characters and no NUL. Returns their end. */
char *cg_base64_encode(const uint8_t *data, size_t bytes, char *to);
/* `to` has space for length / 4 * 3 bytes. */
bool cg_base64_decode(const char *text, size_t length, uint8_t *to, size_t *ret_bytes);

#endif
