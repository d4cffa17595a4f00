/* One small JSON document that a host keeps across restarts of vk-cocoon. */
#ifndef VK_SNAPSHOTS_JOURNAL_H
#define VK_SNAPSHOTS_JOURNAL_H

#include <jansson.h>

#include "base/attributes.h"
#include "base/error.h"

#define VK_JOURNAL_BYTES_MAX ((size_t)8 << 20)

struct vk_journal {
    /* A new reference; NULL when it is absent, unreadable or too large. */
    CC_NO_YIELD json_t *(*load)(void *ctx);
    /* Replaces it atomically. The document is copied before the call yields. */
    CC_YIELDS int (*store)(void *ctx, const json_t *document, struct cc_err *err);
    void *ctx;
};

/* In a file of mode 0600. path is borrowed. */
struct vk_journal vk_journal_file(char *path);

#endif
