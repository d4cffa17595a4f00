/* The config blob and the manifest of a snapshot while its archive is read, for the writers of all formats. */
#ifndef CC_OCI_SNAPSHOT_DRAFT_H
#define CC_OCI_SNAPSHOT_DRAFT_H

#include "oci/snapshot.h"
#include "oci/snapshot_config.h"
#include "oci/tar.h"

struct cc_snapshot_draft {
    const struct cc_registry *registry;
    const struct cc_snapshot_push_options *options;
    const struct cc_snapshot_key *key; /* set before cc_draft_seal, with config.layer_keys, to encrypt the config */
    struct cc_arena arena;             /* of all texts and lists below */
    struct cc_snapshot_config config;
    struct cc_manifest manifest;
    size_t layer_capacity, file_capacity;
    bool in_envelope, has_envelope;
    struct cc_buf envelope;
    struct cc_buf config_bytes, manifest_bytes; /* after cc_draft_seal */
};
/* registry and options are borrowed until cc_draft_done. */
void cc_draft_init(struct cc_snapshot_draft *draft, const struct cc_registry *registry,
                   const struct cc_snapshot_push_options *options);
void cc_draft_done(struct cc_snapshot_draft *draft);

/* *ret: the config's record of that file, without its size, valid until the next entry. NULL for the envelope and for
 * entries that are skipped. PROTOCOL for a bad or repeated name, LIMIT. */
CC_MUST_USE int cc_draft_begin_entry(struct cc_snapshot_draft *draft, const struct cc_tar_entry *entry,
                                     struct cc_snapshot_file **ret, struct cc_err *err);
/* Data of any entry; only that of the envelope is kept. LIMIT. */
CC_MUST_USE int cc_draft_take_data(struct cc_snapshot_draft *draft, const char *data, size_t count, struct cc_err *err);
/* Valid until the next layer. media_type is borrowed. */
struct cc_descriptor *cc_draft_add_layer(struct cc_snapshot_draft *draft, const char *media_type, const char *digest,
                                         int64_t size);

/* Encodes both documents. PROTOCOL when the envelope, or a file that it lists, was not in the archive. */
CC_MUST_USE int cc_draft_seal(struct cc_snapshot_draft *draft, const char *schema_version, const char *artifact_type,
                              struct cc_err *err);
CC_YIELDS CC_MUST_USE int cc_draft_send_config(struct cc_snapshot_draft *draft, bool force, struct cc_err *err);
/* Asks the fence, then writes the tag. */
CC_YIELDS CC_MUST_USE int cc_draft_put_manifest(struct cc_snapshot_draft *draft, struct cc_err *err);
/* The registry refused a manifest for a blob that it lacks. */
bool cc_err_is_blob_unknown(const struct cc_err *err);

#endif
