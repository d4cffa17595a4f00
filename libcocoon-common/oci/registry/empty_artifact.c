#include "oci/empty_artifact.h"

#include <string.h>

#define BLOB_BYTES (sizeof CC_EMPTY_JSON - 1)

CC_NO_YIELD static int read_blob(void *ctx, void *bytes, size_t capacity, size_t *ret_count,
                                 struct cc_err *err CC_UNUSED) {
    size_t *offset = ctx, left = BLOB_BYTES - *offset;

    *ret_count = left < capacity ? left : capacity;
    memcpy(bytes, &CC_EMPTY_JSON[*offset], *ret_count);
    *offset += *ret_count;
    return 0;
}

static int rewind_blob(void *ctx) {
    *(size_t *)ctx = 0;
    return 0;
}

int cc_empty_artifact_put_blob(const struct cc_registry *registry, const char *repository, struct cc_err *err) {
    size_t offset = 0;
    const struct cc_reader body = {read_blob, &offset};

    return registry->ops->put_blob(registry->ctx, repository, CC_EMPTY_JSON_DIGEST, (int64_t)BLOB_BYTES, &body,
                                   rewind_blob, true, err);
}
