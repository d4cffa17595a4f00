#include "agent/base64.h"

static const char DIGITS[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

char *cg_base64_encode(const uint8_t *data, size_t bytes, char *to) {
    for (size_t at = 0; at < bytes; at += 3) {
        size_t left = bytes - at;
        int group = data[at] << 16 | (left > 1 ? data[at + 1] << 8 : 0) | (left > 2 ? data[at + 2] : 0);

        *to++ = DIGITS[group >> 18];
        *to++ = DIGITS[group >> 12 & 63];
        *to++ = left > 1 ? DIGITS[group >> 6 & 63] : '=';
        *to++ = left > 2 ? DIGITS[group & 63] : '=';
    }
    return to;
}

bool cg_base64_decode(const char *text, size_t length, uint8_t *to, size_t *ret_bytes) {
    uint8_t values[256] = {0}; /* plus one */
    unsigned group = 0, bits = 0;
    size_t bytes = 0;

    if (length % 4 != 0)
        return false;
    for (uint8_t i = 0; i < 64; i++)
        values[(uint8_t)DIGITS[i]] = (uint8_t)(i + 1);
    for (int padding = 0; padding < 2 && length > 0 && text[length - 1] == '='; padding++)
        length--;
    for (size_t at = 0; at < length; at++) {
        unsigned value = values[(uint8_t)text[at]];

        if (value == 0)
            return false;
        group = group << 6 | (value - 1);
        bits += 6;
        if (bits >= 8) {
            bits -= 8;
            to[bytes++] = (uint8_t)(group >> bits);
        }
    }
    *ret_bytes = bytes;
    return true;
}
