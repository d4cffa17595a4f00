/* References: the configured base (OCI_REGISTRY) and image refs. */
#ifndef CC_OCI_REFERENCE_H
#define CC_OCI_REFERENCE_H

#include <stdbool.h>

#include "base/arena.h"
#include "base/attributes.h"
#include "base/error.h"

#define CC_TAG_HIBERNATE "hibernate"
#define CC_TAG_LATEST "latest"
#define CC_TAG_PREVIOUS "previous" /* gave way to `:latest`, although it may be the newer one */
/* Bases of incremental snapshots (oci/pages.h): of the VM's last hibernate, of the snapshot that its forks are cloned
 * from, and the prefix of the base of another tag. */
#define CC_TAG_BASE "base"
#define CC_TAG_FORK_BASE "base-for-forks"
#define CC_TAG_BASE_OF "base-of-"
/* The snapshot that the VM has resumed, if CC_TAG_BASE lacks it. Only the operator writes it, and no push uses it. */
#define CC_TAG_RESUMED_BASE "base-resumed"
/* Followed by the UID of a CocoonSnapshot. */
#define CC_TAG_SNAPSHOT_PREFIX "snapshot-"
#define CC_TAG_CHECKPOINT_PREFIX "checkpoint-"

struct cc_registry_base {
    const char *host;   /* host[:port] as written */
    const char *path;   /* without slashes at the ends, "" when none */
    bool is_plain_http; /* it was written with http:// */
};
/* Ignores surrounding blanks, a leading oci:// and trailing slashes. Rejects any other scheme but http://, a first
 * component that is no host, bad repository characters; the message names OCI_REGISTRY. Texts live in the arena. */
CC_MUST_USE int cc_registry_base_parse(const char *text, struct cc_arena *arena, struct cc_registry_base *ret,
                                       struct cc_err *err);
bool cc_repository_is_valid(const char *repository); /* characters and length of the whole path */
bool cc_tag_is_valid(const char *tag);

/* Splits at the FIRST colon; no colon, or a leading one: (ref, "latest"). */
void cc_ref_split(const char *ref, struct cc_arena *arena, const char **ret_repository, const char **ret_tag);
/* Strict form of a registry-relative ref. */
bool cc_ref_is_relative(const char *ref);
/* Local snapshot name of a clone source: `repo`, or `repo:tag` when the tag is neither empty nor latest; longer than 63
 * bytes: 50 bytes + "-" + 12 hex digits. */
const char *cc_local_snapshot_name(const char *repository, const char *tag, struct cc_arena *arena);

#endif
