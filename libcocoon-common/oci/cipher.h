/* AES-256-GCM and HKDF as encrypted snapshots use them (docs/internals/snapshots.md), on libcrypto. */
#ifndef CC_OCI_CIPHER_H
#define CC_OCI_CIPHER_H

#include "aio/io.h"

#define CC_CIPHER_KEY_BYTES ((size_t)32)
#define CC_CIPHER_TAG_BYTES ((size_t)16)
#define CC_CIPHER_CHUNK_BYTES ((size_t)65536)

struct cc_cipher_key {
    uint8_t bytes[CC_CIPHER_KEY_BYTES];
};
/* From the loop's random numbers, so not on the worker pool. */
struct cc_cipher_key cc_cipher_key_random(void);
struct cc_cipher_key cc_cipher_key_derive(struct cc_cipher_key key, struct cc_cipher_key salt);

/* Kind and number are the nonce: no two messages of one key may agree in both. */
enum cc_message_kind { CC_MESSAGE_CONFIG = 1, CC_MESSAGE_MAP, CC_MESSAGE_INDEX, CC_MESSAGE_FRAME };
struct cc_message {
    const struct cc_cipher_key *key;
    enum cc_message_kind kind;
    uint64_t number;
    const void *context; /* authenticated, not stored */
    size_t context_bytes;
};
/* Both work in place, on any thread, on less than 2 GiB. The first appends the tag, for which `bytes` must have space,
 * and returns the new size. The second takes it off *count; after PROTOCOL the bytes must not be used. */
size_t cc_cipher_encrypt(const struct cc_message *message, void *bytes, size_t count);
CC_MUST_USE int cc_cipher_decrypt(const struct cc_message *message, void *bytes, size_t *count, struct cc_err *err);

/* A page map as numbered messages of CC_CIPHER_CHUNK_BYTES. The caller authenticates the total size. */
struct cc_cipher_stream;
/* key is borrowed; with NULL the bytes pass unchanged. The caller frees the result with free(). */
struct cc_cipher_stream *cc_cipher_stream_new(const struct cc_cipher_key *key, bool encrypts, struct cc_writer sink);
/* Suits a cc_writer. PROTOCOL, and the errors of the sink. */
CC_YIELDS CC_MUST_USE int cc_cipher_stream_write(void *ctx, const void *bytes, size_t count, struct cc_err *err);
/* Call it after the last write. */
CC_YIELDS CC_MUST_USE int cc_cipher_stream_flush(struct cc_cipher_stream *stream, struct cc_err *err);

#endif
