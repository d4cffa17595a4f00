#include "base/codec.h"

#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"

struct cc_sha256 {
    EVP_MD_CTX *context;
};

struct cc_sha256 *cc_sha256_new(void) {
    struct cc_sha256 *hash = CC_NEW(struct cc_sha256);
    hash->context = EVP_MD_CTX_new();
    cc_assert(hash->context != NULL);
    cc_assert(EVP_DigestInit_ex(hash->context, EVP_sha256(), NULL) == 1);
    return hash;
}

void cc_sha256_free(struct cc_sha256 *hash) {
    if (!hash)
        return;
    EVP_MD_CTX_free(hash->context);
    free(hash);
}

void cc_sha256_update(struct cc_sha256 *hash, const void *bytes, size_t count) {
    cc_assert(EVP_DigestUpdate(hash->context, bytes, count) == 1);
}

void cc_sha256_final(struct cc_sha256 *hash, uint8_t ret[CC_SHA256_BYTES]) {
    unsigned length = 0;
    cc_assert(EVP_DigestFinal_ex(hash->context, ret, &length) == 1);
    cc_assert(length == CC_SHA256_BYTES);
}

void cc_sha256_of(const void *bytes, size_t count, uint8_t ret[CC_SHA256_BYTES]) {
    unsigned length = 0;
    cc_assert(EVP_Digest(bytes, count, ret, &length, EVP_sha256(), NULL) == 1);
}

void cc_sha256_of_each(const void *bytes, size_t piece_bytes, size_t count, uint8_t *ret) {
    struct cc_sha256 *hash cc_cleanup(cc_sha256_free_p) = cc_sha256_new();
    for (size_t i = 0; i < count; i++) {
        /* Without a type, libcrypto does not look the algorithm up again. */
        cc_assert(EVP_DigestInit_ex(hash->context, NULL, NULL) == 1);
        cc_sha256_update(hash, (const char *)bytes + i * piece_bytes, piece_bytes);
        cc_sha256_final(hash, ret + i * CC_SHA256_BYTES);
    }
}

void cc_hex_encode(const uint8_t *bytes, size_t count, char *ret) {
    static const char alphabet[] = "0123456789abcdef";
    for (size_t i = 0; i < count; i++) {
        ret[2 * i] = alphabet[bytes[i] >> 4];
        ret[2 * i + 1] = alphabet[bytes[i] & 15];
    }
    ret[2 * count] = '\0';
}

void cc_sha256_hex_of(const void *bytes, size_t count, char ret[CC_SHA256_HEX_BYTES]) {
    uint8_t hash[CC_SHA256_BYTES];
    cc_sha256_of(bytes, count, hash);
    cc_hex_encode(hash, sizeof hash, ret);
}

void cc_digest_format(const uint8_t hash[CC_SHA256_BYTES], char ret[CC_DIGEST_BYTES]) {
    memcpy(ret, "sha256:", 7);
    cc_hex_encode(hash, CC_SHA256_BYTES, ret + 7);
}

void cc_digest_of(const void *bytes, size_t count, char ret[CC_DIGEST_BYTES]) {
    uint8_t hash[CC_SHA256_BYTES];
    cc_sha256_of(bytes, count, hash);
    cc_digest_format(hash, ret);
}

bool cc_digest_is_valid(const char *text) {
    return text && strncmp(text, "sha256:", 7) == 0 && strlen(text) == 71 && strspn(text + 7, "0123456789abcdef") == 64;
}

static const char BASE64_ALPHABET[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

char *cc_base64_encode(const void *bytes, size_t count) {
    const uint8_t *in = bytes;
    char *text = cc_xmalloc((count + 2) / 3 * 4 + 1);
    char *out = text;
    for (size_t i = 0; i < count; i += 3) {
        size_t left = count - i;
        uint32_t group = (uint32_t)in[i] << 16 | (left > 1 ? (uint32_t)in[i + 1] << 8 : 0) | (left > 2 ? in[i + 2] : 0);
        *out++ = BASE64_ALPHABET[group >> 18];
        *out++ = BASE64_ALPHABET[group >> 12 & 63];
        *out++ = left > 1 ? BASE64_ALPHABET[group >> 6 & 63] : '=';
        *out++ = left > 2 ? BASE64_ALPHABET[group & 63] : '=';
    }
    *out = '\0';
    return text;
}

#define NO_SYMBOL 0xff

/* The decoder uses a table, because branches on the symbols of random data are mispredicted. The table covers both the
 * standard and the URL-safe alphabet. */
static void fill_symbol_values(uint8_t values[256]) {
    memset(values, NO_SYMBOL, 256);
    for (uint8_t i = 0; i < 64; i++)
        values[(uint8_t)BASE64_ALPHABET[i]] = i;
    values['-'] = values['+'];
    values['_'] = values['/'];
}

/* Decodes groups of four symbols, and stops at the first group with any other byte. Returns the number decoded. */
static size_t decode_whole_groups(const uint8_t values[256], const uint8_t *text, size_t length, uint8_t *to) {
    size_t groups = 0;
    for (; groups < length / 4; groups++, text += 4) {
        uint32_t a = values[text[0]], b = values[text[1]], c = values[text[2]], d = values[text[3]];
        if ((a | b | c | d) == NO_SYMBOL)
            break;
        uint32_t group = a << 18 | b << 12 | c << 6 | d;
        *to++ = (uint8_t)(group >> 16);
        *to++ = (uint8_t)(group >> 8);
        *to++ = (uint8_t)group;
    }
    return groups;
}

bool cc_base64_decode(const char *text, uint8_t **ret, size_t *ret_count) {
    size_t length = strlen(text);
    uint8_t values[256], *bytes = cc_xmalloc(length / 4 * 3 + 4);
    fill_symbol_values(values);
    size_t groups = decode_whole_groups(values, (const uint8_t *)text, length, bytes);
    size_t count = 3 * groups, symbols = 0, padding = 0;
    uint32_t group = 0;
    for (text += 4 * groups; *text; text++) {
        if (strchr(" \t\r\n", *text))
            continue;
        if (*text == '=') {
            padding++;
            continue;
        }
        uint8_t value = values[(uint8_t)*text];
        if (value == NO_SYMBOL || padding)
            goto malformed;
        group = group << 6 | value;
        if (++symbols % 4 == 0) {
            bytes[count++] = (uint8_t)(group >> 16);
            bytes[count++] = (uint8_t)(group >> 8);
            bytes[count++] = (uint8_t)group;
            group = 0;
        }
    }
    size_t tail = symbols % 4;
    /* Padding, where it is written, must complete the last group. */
    if (tail == 1 || padding > 2 || (padding && (tail + padding) % 4 != 0))
        goto malformed;
    if (tail == 2)
        bytes[count++] = (uint8_t)(group >> 4);
    if (tail == 3) {
        bytes[count++] = (uint8_t)(group >> 10);
        bytes[count++] = (uint8_t)(group >> 2);
    }
    bytes[count] = 0;
    *ret = bytes;
    *ret_count = count;
    return true;
malformed:
    free(bytes);
    return false;
}
