#include "oci/aws_signature.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/codec.h"
#include "http/url.h"

#define ALGORITHM "AWS4-HMAC-SHA256"
#define DAY_BYTES 8

const char *cc_aws_date(struct cc_wall time, char ret[CC_AWS_DATE_BYTES]) {
    char text[CC_RFC3339_BYTES];
    size_t length = 0;
    for (const char *at = cc_rfc3339_seconds(time, text); *at && length < CC_AWS_DATE_BYTES - 1; at++)
        if (*at != '-' && *at != ':')
            ret[length++] = *at;
    ret[length] = '\0';
    return ret;
}

/* ret may be the key. */
static void hmac(const void *key, size_t key_bytes, const char *text, uint8_t ret[CC_SHA256_BYTES]) {
    uint8_t result[CC_SHA256_BYTES];
    const uint8_t *done = HMAC(EVP_sha256(), key, (int)key_bytes, (const uint8_t *)text, strlen(text), result, NULL);
    cc_assert(done != NULL);
    memcpy(ret, result, sizeof result);
    explicit_bzero(result, sizeof result);
}

static void hash_request(const struct cc_aws_request *request, const char *signed_names, struct cc_arena *arena,
                         char ret[CC_SHA256_HEX_BYTES]) {
    struct cc_buf path cc_cleanup(cc_buf_done);
    char body_hash[CC_SHA256_HEX_BYTES];
    cc_buf_init(&path, 3 * strlen(request->path) + 1);
    cc_url_encode(&path, request->path, true);
    const char *text = cc_arena_printf(arena, "POST\n%s\n\n", path.data);
    for (size_t i = 0; i < request->header_count; i++)
        text = cc_arena_printf(arena, "%s%s:%s\n", text, request->headers[i].name, request->headers[i].value);
    cc_sha256_hex_of(request->body, strlen(request->body), body_hash);
    text = cc_arena_printf(arena, "%s\n%s\n%s", text, signed_names, body_hash);
    cc_sha256_hex_of(text, strlen(text), ret);
}

const char *cc_aws_authorization(const struct cc_aws_keys *keys, const struct cc_aws_request *request,
                                 struct cc_arena *arena) {
    char request_hash[CC_SHA256_HEX_BYTES], signature[CC_SHA256_HEX_BYTES];
    uint8_t key[CC_SHA256_BYTES];
    const char *names = "";
    for (size_t i = 0; i < request->header_count; i++)
        names = cc_arena_printf(arena, "%s%s%s", names, i > 0 ? ";" : "", request->headers[i].name);
    hash_request(request, names, arena, request_hash);

    const char *day = cc_arena_strndup(arena, request->date, DAY_BYTES);
    const char *scope = cc_arena_printf(arena, "%s/%s/%s/aws4_request", day, request->region, request->service);
    const char *steps[] = {request->region, request->service, "aws4_request",
                           cc_arena_printf(arena, ALGORITHM "\n%s\n%s\n%s", request->date, scope, request_hash)};
    char *secret = cc_xasprintf("AWS4%s", keys->secret);
    hmac(secret, strlen(secret), day, key);
    explicit_bzero(secret, strlen(secret));
    free(secret);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(steps); i++)
        hmac(key, sizeof key, steps[i], key);
    cc_hex_encode(key, sizeof key, signature);
    return cc_arena_printf(arena, ALGORITHM " Credential=%s/%s, SignedHeaders=%s, Signature=%s", keys->id, scope, names,
                           signature);
}
