/* The deletion of a tag, for callers that report what it left behind. */
#ifndef CC_OCI_DELETE_TAG_H
#define CC_OCI_DELETE_TAG_H

#include <stdbool.h>

#include "oci/registry.h"

struct cc_tag_deletion {
    /* The tag reads as absent, but its manifest was not deleted and no other tag is known to need it. */
    bool storage_kept;
    char message[CC_ERR_MESSAGE_BYTES]; /* then the tag, the cause and the remedy, for a Warning event; else "" */
    bool is_unsupported;                /* this registry deletes no manifests, or no tags */
    bool may_arrive_late; /* it has failed, and may yet remove whatever the tag names within CC_LATE_WRITE_MS */
};

/* As cc_registry_delete_tag. *ret is always set. Both functions log a warning when storage is kept. */
CC_YIELDS CC_MUST_USE int cc_registry_delete_tag_reporting(const struct cc_registry *registry, const char *repository,
                                                           const char *tag, struct cc_tag_deletion *ret,
                                                           struct cc_err *err);
/* The same, but UNAVAILABLE if the tag names another manifest than `digest`. NULL = any. */
CC_YIELDS CC_MUST_USE int cc_registry_delete_tag_at(const struct cc_registry *registry, const char *repository,
                                                    const char *tag, const char *digest, struct cc_tag_deletion *ret,
                                                    struct cc_err *err);

#endif
