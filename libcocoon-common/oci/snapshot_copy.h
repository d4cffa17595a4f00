/* Giving a snapshot that is in the registry another tag, in its own repository or in another. Any format. */
#ifndef CC_OCI_SNAPSHOT_COPY_H
#define CC_OCI_SNAPSHOT_COPY_H

#include "oci/snapshot.h"

/* *ret is the caller's, and stays NULL when the reference is absent or a tombstone. PROTOCOL or INVALID: it is
 * no snapshot. */
CC_YIELDS CC_MUST_USE int cc_snapshot_read_manifest(const struct cc_registry *registry, const char *repository,
                                                    const char *reference, struct cc_manifest **ret,
                                                    char ret_digest[CC_DIGEST_BYTES], struct cc_err *err);

struct cc_snapshot_config;
/* *ret lives in the manifest's arena. That of an encrypted snapshot says nothing about the guest. PROTOCOL: damaged. */
CC_YIELDS CC_MUST_USE int cc_snapshot_read_config(const struct cc_registry *registry, const char *repository,
                                                  struct cc_manifest *manifest, struct cc_snapshot_config *ret,
                                                  struct cc_err *err);

struct cc_snapshot_facts {
    const char *hypervisor; /* in the manifest's arena; "" = not recorded */
    struct cc_wall created; /* of the save, else of the push, by its node's clock; not set when not recorded */
    int64_t stored_bytes, uploaded_bytes;
};
/* Reads the config, and asks for every blob. PROTOCOL names one that is missing or of another size. */
CC_YIELDS CC_MUST_USE int cc_snapshot_examine(const struct cc_registry *registry, const char *repository,
                                              struct cc_manifest *manifest, struct cc_snapshot_facts *ret,
                                              struct cc_err *err);

/* Writes the manifest, whose annotations the caller may have changed, to repository:tag and reads it back. Blobs of
 * another repository are mounted, or else streamed through this process without a spool. PROTOCOL: a blob is missing or
 * damaged, and the tag is unchanged. */
CC_YIELDS CC_MUST_USE int cc_snapshot_copy(const struct cc_registry *registry, const char *from_repository,
                                           const struct cc_manifest *manifest, const char *repository, const char *tag,
                                           char ret_digest[CC_DIGEST_BYTES], struct cc_err *err);
/* The same with one request for each blob, for an absent tag in another repository. A damaged snapshot may get the tag,
 * so the caller runs cc_snapshot_check_blobs before it relies on the copy, also after a restart. Falls back to
 * cc_snapshot_copy if the registry refuses a mount or the manifest. */
CC_YIELDS CC_MUST_USE int cc_snapshot_copy_unchecked(const struct cc_registry *registry, const char *from_repository,
                                                     const struct cc_manifest *manifest, const char *repository,
                                                     const char *tag, char ret_digest[CC_DIGEST_BYTES],
                                                     struct cc_err *err);

#endif
