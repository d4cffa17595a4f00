/* Encrypted snapshots. Nodes encrypt in every story whose name begins with "v3-encrypted", and in some seeds. */
#ifndef SIM_ENCRYPTION_H
#define SIM_ENCRYPTION_H

#include "oci/encryption.h"
#include "sim.h"

#define SIM_KEY_NAMESPACE "cocoon-keys"

/* Decrypts a copy of the map, or of a pack of one frame, in place. False unless the API server has the key, so the
 * ledger takes a snapshot without its key for none. */
bool sim_decrypt_layer(const struct sim_world *world, const char *repository, const struct cc_manifest *manifest,
                       size_t layer, uint8_t *bytes, size_t *count);

CC_YIELDS void story_encrypted(struct sim_world *world);
CC_YIELDS void story_encrypted_key_lost(struct sim_world *world);
/* Whether a manifest names another image, by its name or its hash. */
bool sim_names_other_image(const json_t *manifest, const char *image);

#endif
