/* The read-back of a v3 snapshot's blobs, and a record of the packs that were intact a short time ago. */
#ifndef CC_OCI_PACK_CHECK_H
#define CC_OCI_PACK_CHECK_H

#include "oci/snapshot.h"

#define CC_PACK_TRUST_MS (INT64_C(24) * 3600 * 1000)
#define CC_CHECKED_PACKS_MAX 262144 /* two for each of 2 TiB of packs, in up to 60 MiB; the oldest entry makes way */

/* Held in memory only: a pack without an entry is simply read again. All functions take NULL, which records nothing. */
struct cc_checked_packs;
struct cc_checked_packs *cc_checked_packs_new(int64_t trust_ms); /* the caller frees it */
void cc_checked_packs_free(struct cc_checked_packs *packs);
/* Records the result of a read-back that has just ended. */
void cc_checked_packs_put(struct cc_checked_packs *packs, const char *repository, const char *digest, bool is_intact);
/* For a manifest that was just pushed. The check of its base has recorded the packs that it reuses, so those without an
 * entry are the uploaded ones. */
void cc_checked_packs_add_uploaded(struct cc_checked_packs *packs, const char *repository,
                                   const struct cc_manifest *manifest);
/* For a pack of which a pull has verified every page, but not the digest. It is trusted in no particular repository, so
 * only a check that reads it back later may skip it. */
void cc_checked_packs_add_pulled(struct cc_checked_packs *packs, const char *digest);
/* True if the pack was uploaded or read within trust_ms, and has not been found damaged since. A registry may store a
 * blob once for each repository. NULL accepts any of them. */
bool cc_checked_packs_trust(const struct cc_checked_packs *packs, const char *repository, const char *digest);

/* Downloads each blob, several at once, and compares its digest. That needs no key. PROTOCOL names a blob that is
 * missing or damaged, and any other error means unknown. counts may be NULL. */
CC_YIELDS CC_MUST_USE int cc_manifest_read_blobs(const struct cc_registry *registry, const char *repository,
                                                 const struct cc_manifest *manifest, struct cc_checked_packs *packs,
                                                 struct cc_pull_counts *counts, struct cc_err *err);

#endif
