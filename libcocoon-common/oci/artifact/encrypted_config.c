#include "oci/encrypted_config.h"

#include <inttypes.h>
#include <string.h>

#include "base/alloc.h"
#include "oci/go_json.h"

static size_t layer_key_bytes(const struct cc_manifest *manifest) {
    return (manifest->layer_count / 2 + 1) * sizeof(struct cc_cipher_key);
}

/* The annotations are left out: the operator, which has no keys, changes them when it copies a manifest. */
static void hash_context(const char *key_name, const struct cc_manifest *manifest, uint8_t ret[CC_SHA256_BYTES]) {
    struct cc_sha256 *hash cc_cleanup(cc_sha256_free_p) = cc_sha256_new();
    cc_sha256_update(hash, key_name, strlen(key_name));
    for (size_t i = 0; i < manifest->layer_count; i++) {
        const struct cc_descriptor *layer = &manifest->layers[i];
        char *line = cc_xasprintf("\n%s %s %" PRId64, layer->media_type, layer->digest, layer->size);
        cc_sha256_update(hash, line, strlen(line));
        free(line);
    }
    cc_sha256_final(hash, ret);
}

int cc_config_encrypt(const struct cc_snapshot_key *key, const struct cc_manifest *manifest,
                      const struct cc_snapshot_config *config, struct cc_buf *blob, struct cc_err *err) {
    struct cc_cipher_key salt = cc_cipher_key_random(), derived = cc_cipher_key_derive(key->secret, salt);
    size_t key_bytes = layer_key_bytes(manifest), count = key_bytes + blob->len;
    uint8_t *bytes cc_cleanup(cc_free_p) = cc_xmalloc(sizeof salt + count + CC_CIPHER_TAG_BYTES);
    uint8_t *body = bytes + sizeof salt, context[CC_SHA256_BYTES];
    struct cc_go_json json;

    memcpy(bytes, &salt, sizeof salt);
    memcpy(body, config->layer_keys, key_bytes);
    memcpy(body + key_bytes, blob->data, blob->len);
    hash_context(key->name, manifest, context);
    count =
        cc_cipher_encrypt(&(struct cc_message){&derived, CC_MESSAGE_CONFIG, 0, context, sizeof context}, body, count);
    char *text cc_cleanup(cc_free_p) = cc_base64_encode(bytes, sizeof salt + count);

    cc_buf_clear(blob);
    cc_go_json_init(&json, blob, false);
    cc_go_json_open(&json, NULL, '{');
    cc_go_json_text(&json, "schemaVersion", CC_FORMAT_ENCRYPTED);
    cc_go_json_text(&json, "createdAt", config->created_at);
    cc_go_json_text(&json, "encrypted", text);
    cc_go_json_close(&json, '}');
    return cc_buf_check(blob, "encrypted snapshot config", err);
}

int cc_config_decrypt(const struct cc_snapshot_key *key, const struct cc_manifest *manifest, struct cc_arena *arena,
                      struct cc_snapshot_config *config, struct cc_err *err) {
    uint8_t *bytes cc_cleanup(cc_free_p) = NULL;
    size_t count = 0, key_bytes = layer_key_bytes(manifest);
    struct cc_cipher_key salt;

    if (!cc_base64_decode(config->encrypted, &bytes, &count) || count < sizeof salt + key_bytes + CC_CIPHER_TAG_BYTES)
        return cc_err_set(err, CC_PROTOCOL, "its field `encrypted` is missing or malformed");
    memcpy(&salt, bytes, sizeof salt);
    count -= sizeof salt;
    struct cc_cipher_key derived = cc_cipher_key_derive(key->secret, salt);
    uint8_t *body = bytes + sizeof salt, context[CC_SHA256_BYTES];

    hash_context(key->name, manifest, context);
    int rc = cc_cipher_decrypt(&(struct cc_message){&derived, CC_MESSAGE_CONFIG, 0, context, sizeof context}, body,
                               &count, err);
    if (rc == 0)
        rc = cc_snapshot_config_parse((const char *)body + key_bytes, count - key_bytes, arena, config, err);
    if (rc == 0)
        config->layer_keys = memcpy(cc_arena_alloc(arena, key_bytes), body, key_bytes);
    return rc;
}
