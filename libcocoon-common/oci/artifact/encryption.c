#include "oci/encryption.h"

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"

#define ID_DIGITS 16

struct cc_snapshot_key cc_snapshot_key_make(const char *namespace, struct cc_cipher_key secret) {
    struct cc_snapshot_key key = {.secret = secret};
    char hash[CC_SHA256_HEX_BYTES];
    cc_sha256_hex_of(secret.bytes, sizeof secret.bytes, hash);
    snprintf(key.name, sizeof key.name, "%.63s.%.*s", namespace, ID_DIGITS, hash);
    return key;
}

bool cc_snapshot_key_decode(const char *name, const char *base64, struct cc_snapshot_key *ret) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    uint8_t *bytes cc_cleanup(cc_free_p) = NULL;
    struct cc_cipher_key secret;
    size_t count = 0;
    if (!base64 || !cc_base64_decode(base64, &bytes, &count) || count != sizeof secret.bytes)
        return false;
    memcpy(secret.bytes, bytes, count);
    *ret = cc_snapshot_key_make(cc_snapshot_key_namespace(name, &arena), secret);
    return cc_text_equal(ret->name, name);
}

const char *cc_snapshot_key_namespace(const char *name, struct cc_arena *arena) {
    const char *dot = strchr(name, '.');
    if (!dot || strspn(dot + 1, "0123456789abcdef") != ID_DIGITS || dot[1 + ID_DIGITS] ||
        strlen(name) >= CC_SNAPSHOT_KEY_NAME_BYTES || !cc_name_is_dns1123_subdomain(name))
        return "";
    return cc_arena_strndup(arena, name, (size_t)(dot - name));
}

bool cc_snapshot_key_belongs_to(const char *name, const char *namespace) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    return !cc_text_is_empty(namespace) && cc_text_equal(cc_snapshot_key_namespace(name, &arena), namespace);
}

const char *cc_manifest_key(const struct cc_manifest *manifest) {
    const struct cc_strmap *annotations = &manifest->annotations;
    return cc_text_equal(cc_strmap_get(annotations, CC_ANNOTATION_FORMAT), CC_FORMAT_ENCRYPTED)
               ? cc_strmap_text(annotations, CC_ANNOTATION_KEY)
               : cc_strmap_get(annotations, CC_ANNOTATION_KEY);
}

bool cc_annotations_are_v3(const struct cc_strmap *annotations) {
    const char *format = cc_strmap_text(annotations, CC_ANNOTATION_FORMAT);
    return cc_text_equal(format, CC_FORMAT_V3) || cc_text_equal(format, CC_FORMAT_ENCRYPTED);
}

const char *cc_recorded_image(const struct cc_strmap *annotations) {
    return cc_text_or(cc_strmap_get(annotations, CC_ANNOTATION_BASE_IMAGE),
                      cc_strmap_text(annotations, CC_ANNOTATION_IMAGE_HASH));
}

const char *cc_image_hash(const char *image, struct cc_arena *arena) {
    char digest[CC_DIGEST_BYTES];
    cc_digest_of(image, strlen(image), digest);
    return cc_arena_printf(arena, CC_IMAGE_HASH_PREFIX "%s", digest);
}

bool cc_image_matches(const char *recorded, const char *image) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    return cc_text_equal(recorded, image) || cc_text_equal(recorded, cc_image_hash(cc_text_or(image, ""), &arena));
}
