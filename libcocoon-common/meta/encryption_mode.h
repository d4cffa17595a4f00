/* SNAPSHOT_ENCRYPTION, and the objects that hold the keys (docs/internals/snapshots.md). Pure. */
#ifndef CC_META_ENCRYPTION_MODE_H
#define CC_META_ENCRYPTION_MODE_H

#include "base/error.h"
#include "kube/object.h"

/* A label of the Nodes whose mode is not Off, which pods select. */
#define CC_KEY_SNAPSHOT_ENCRYPTION "cocoonstack.io/snapshot-encryption"
/* An annotation of a Node whose mode is Encrypt: its agent's version, so that one left by a rollback is recognised. */
#define CC_KEY_ENCRYPTING_AGENT "cocoonstack.io/encrypting-agent"
/* A label of a key's Secret: the namespace whose snapshots it encrypts. */
#define CC_KEY_SNAPSHOT_KEY_OF "cocoonstack.io/snapshot-key-of"

enum cc_encryption_mode { CC_ENCRYPTION_OFF, CC_ENCRYPTION_DECRYPT_ONLY, CC_ENCRYPTION_ENCRYPT };
/* NULL and "" are Off. INVALID. */
CC_MUST_USE int cc_encryption_mode_parse(const char *text, enum cc_encryption_mode *ret, struct cc_err *err);

/* A key is data.key of a Secret. data.current of a ConfigMap names the key for its namespace's new snapshots. */
extern const struct cc_kube_resource cc_key_resource, cc_current_key_resource;

#endif
