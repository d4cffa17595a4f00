#include "oci/cipher.h"

#include <limits.h>
#include <openssl/core_names.h>
#include <openssl/evp.h>
#include <openssl/kdf.h>
#include <string.h>

#include "aio/loop.h"
#include "base/alloc.h"
#include "base/assert.h"

#define NONCE_BYTES 12

struct cc_cipher_key cc_cipher_key_random(void) {
    struct cc_cipher_key key;
    for (size_t at = 0; at < sizeof key.bytes; at += sizeof(uint64_t)) {
        uint64_t word = cc_random();
        memcpy(key.bytes + at, &word, sizeof word);
    }
    return key;
}

struct cc_cipher_key cc_cipher_key_derive(struct cc_cipher_key key, struct cc_cipher_key salt) {
    char digest[] = "SHA256", info[] = "cocoon snapshot config";
    const OSSL_PARAM parameters[] = {
        OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, digest, 0),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_KEY, key.bytes, sizeof key.bytes),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_SALT, salt.bytes, sizeof salt.bytes),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_INFO, info, strlen(info)), OSSL_PARAM_construct_end()};
    struct cc_cipher_key derived;
    EVP_KDF *hkdf = EVP_KDF_fetch(NULL, "HKDF", NULL);
    EVP_KDF_CTX *state = EVP_KDF_CTX_new(hkdf);
    cc_assert(state && EVP_KDF_derive(state, derived.bytes, sizeof derived.bytes, parameters) == 1);
    EVP_KDF_CTX_free(state);
    EVP_KDF_free(hkdf);
    return derived;
}

/* The tag follows the `count` bytes. Returns whether it matches, or was written. */
static bool run_gcm(const struct cc_message *message, bool encrypts, uint8_t *bytes, size_t count) {
    uint8_t nonce[NONCE_BYTES] = {(uint8_t)message->kind}, *tag = bytes + count;
    EVP_CIPHER_CTX *state = EVP_CIPHER_CTX_new();
    int written = 0;
    for (size_t i = 0; i < sizeof message->number; i++)
        nonce[4 + i] = (uint8_t)(message->number >> (8 * i));
    cc_assert(state && count <= INT_MAX && message->context_bytes <= INT_MAX);
    cc_assert(EVP_CipherInit_ex(state, EVP_aes_256_gcm(), NULL, message->key->bytes, nonce, encrypts) == 1);
    if (message->context_bytes > 0)
        cc_assert(EVP_CipherUpdate(state, NULL, &written, message->context, (int)message->context_bytes) == 1);
    cc_assert(EVP_CipherUpdate(state, bytes, &written, bytes, (int)count) == 1);
    bool is_valid = (encrypts || EVP_CIPHER_CTX_ctrl(state, EVP_CTRL_GCM_SET_TAG, CC_CIPHER_TAG_BYTES, tag) == 1) &&
                    EVP_CipherFinal_ex(state, tag, &written) == 1 &&
                    (!encrypts || EVP_CIPHER_CTX_ctrl(state, EVP_CTRL_GCM_GET_TAG, CC_CIPHER_TAG_BYTES, tag) == 1);
    EVP_CIPHER_CTX_free(state);
    return is_valid;
}

size_t cc_cipher_encrypt(const struct cc_message *message, void *bytes, size_t count) {
    cc_assert(run_gcm(message, true, bytes, count));
    return count + CC_CIPHER_TAG_BYTES;
}

int cc_cipher_decrypt(const struct cc_message *message, void *bytes, size_t *count, struct cc_err *err) {
    if (*count < CC_CIPHER_TAG_BYTES || !run_gcm(message, false, bytes, *count - CC_CIPHER_TAG_BYTES))
        return cc_err_set(err, CC_PROTOCOL, "it was changed after it was encrypted; restore it from a backup");
    *count -= CC_CIPHER_TAG_BYTES;
    return 0;
}

struct cc_cipher_stream {
    struct cc_message message;
    bool encrypts;
    struct cc_writer sink;
    size_t count;
    uint8_t chunk[];
};

struct cc_cipher_stream *cc_cipher_stream_new(const struct cc_cipher_key *key, bool encrypts, struct cc_writer sink) {
    struct cc_cipher_stream *stream =
        cc_xmalloc(sizeof *stream + (key ? CC_CIPHER_CHUNK_BYTES + CC_CIPHER_TAG_BYTES : 0));
    *stream =
        (struct cc_cipher_stream){.message = {.key = key, .kind = CC_MESSAGE_MAP}, .encrypts = encrypts, .sink = sink};
    return stream;
}

int cc_cipher_stream_flush(struct cc_cipher_stream *stream, struct cc_err *err) {
    size_t count = stream->count;
    int rc = 0;
    if (count == 0)
        return 0;
    if (stream->encrypts)
        count = cc_cipher_encrypt(&stream->message, stream->chunk, count);
    else
        rc = cc_cipher_decrypt(&stream->message, stream->chunk, &count, err);
    stream->count = 0;
    stream->message.number++;
    return rc ? rc : stream->sink.write(stream->sink.ctx, stream->chunk, count, err);
}

int cc_cipher_stream_write(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct cc_cipher_stream *stream = ctx;
    size_t full = CC_CIPHER_CHUNK_BYTES + (stream->encrypts ? 0 : CC_CIPHER_TAG_BYTES);
    int rc = 0;
    if (!stream->message.key)
        return stream->sink.write(stream->sink.ctx, bytes, count, err);
    for (size_t at = 0; rc == 0 && at < count;) {
        size_t part = full - stream->count < count - at ? full - stream->count : count - at;
        memcpy(stream->chunk + stream->count, (const char *)bytes + at, part);
        stream->count += part;
        at += part;
        rc = stream->count == full ? cc_cipher_stream_flush(stream, err) : 0;
    }
    return rc;
}
