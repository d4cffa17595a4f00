/* The config blob of an encrypted snapshot. It holds the settings and the keys of the layers, and authenticates the
 * manifest's list of layers. */
#ifndef CC_OCI_ENCRYPTED_CONFIG_H
#define CC_OCI_ENCRYPTED_CONFIG_H

#include "oci/encryption.h"
#include "oci/snapshot_config.h"

/* Replaces `blob`, which is the encoding of `config`. config->layer_keys must be set. LIMIT. */
CC_MUST_USE int cc_config_encrypt(const struct cc_snapshot_key *key, const struct cc_manifest *manifest,
                                  const struct cc_snapshot_config *config, struct cc_buf *blob, struct cc_err *err);
/* Replaces *config, as it was parsed from the blob, with what that encrypts; all of it is in the arena. PROTOCOL,
 * LIMIT. */
CC_MUST_USE int cc_config_decrypt(const struct cc_snapshot_key *key, const struct cc_manifest *manifest,
                                  struct cc_arena *arena, struct cc_snapshot_config *config, struct cc_err *err);

#endif
