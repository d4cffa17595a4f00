/* Encrypted snapshots (docs/internals/snapshots.md): the keys of namespaces, and what a manifest shows without one.
 */
#ifndef CC_OCI_ENCRYPTION_H
#define CC_OCI_ENCRYPTION_H

#include "oci/cipher.h"
#include "oci/manifest.h"

#define CC_FORMAT_ENCRYPTED "v3-encrypted"
#define CC_ANNOTATION_KEY "cocoonstack.snapshot.key"
#define CC_ANNOTATION_IMAGE_HASH "cocoonstack.snapshot.baseimage-hash"
#define CC_IMAGE_HASH_PREFIX "hashed "
#define CC_SNAPSHOT_KEY_NAME_BYTES 81 /* a namespace, a dot, 16 digits and the NUL */

/* Its name ends with a hash of the secret, so a wrong key is recognised before anything is encrypted with it. */
struct cc_snapshot_key {
    char name[CC_SNAPSHOT_KEY_NAME_BYTES];
    struct cc_cipher_key secret;
};
struct cc_snapshot_key cc_snapshot_key_make(const char *namespace, struct cc_cipher_key secret);
/* False unless base64 (may be NULL) is the key of that name. */
CC_MUST_USE bool cc_snapshot_key_decode(const char *name, const char *base64, struct cc_snapshot_key *ret);
/* In the arena; "" for a malformed name. */
const char *cc_snapshot_key_namespace(const char *name, struct cc_arena *arena);
bool cc_snapshot_key_belongs_to(const char *name, const char *namespace);

struct cc_key_source {
    /* name is well-formed. PROTOCOL for a missing or wrong key. Never NOT_FOUND, which stands for an absent snapshot.
     */
    CC_YIELDS int (*get)(void *ctx, const char *name, struct cc_snapshot_key *ret, struct cc_err *err);
    void *ctx;
};

/* The name of its key, borrowed and not validated; NULL when it is not encrypted. */
const char *cc_manifest_key(const struct cc_manifest *manifest);
/* Format v3, encrypted or not. */
bool cc_annotations_are_v3(const struct cc_strmap *annotations);

/* The image that a manifest records, or its hash; "" = none. Borrowed. */
const char *cc_recorded_image(const struct cc_strmap *annotations);
const char *cc_image_hash(const char *image, struct cc_arena *arena);
/* recorded: an image or its hash. */
bool cc_image_matches(const char *recorded, const char *image);

#endif
