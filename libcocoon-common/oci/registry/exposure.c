#include "oci/exposure.h"

#include <string.h>

#include "aio/fiber.h"
#include "base/text.h"
#include "oci/media_types.h"

#define BLOB_BYTES (sizeof CC_EMPTY_JSON - 1)
#define BLOB "{\"mediaType\":\"" CC_TYPE_OCI_EMPTY "\",\"digest\":\"" CC_EMPTY_JSON_DIGEST "\",\"size\":2}"

/* All daemons write the same bytes, so their pushes do not disturb each other. */
static const char manifest[] = "{\"schemaVersion\":2,\"mediaType\":\"" CC_TYPE_OCI_MANIFEST
                               "\",\"artifactType\":\"" CC_TYPE_PROBE "\",\"config\":" BLOB ",\"layers\":[" BLOB "]}";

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

CC_YIELDS static int push(const struct cc_registry *registry, struct cc_err *err) {
    size_t offset = 0;
    const struct cc_reader body = {read_blob, &offset};
    int rc = registry->ops->put_blob(registry->ctx, CC_EXPOSURE_REPOSITORY, CC_EMPTY_JSON_DIGEST, (int64_t)BLOB_BYTES,
                                     &body, rewind_blob, true, err);

    return rc != 0 ? rc
                   : registry->ops->put_manifest(registry->ctx, CC_EXPOSURE_REPOSITORY, CC_EXPOSURE_TAG,
                                                 CC_TYPE_OCI_MANIFEST, manifest, strlen(manifest), err);
}

/* Some registries deny the read of an unknown repository. */
CC_YIELDS static int ensure(const struct cc_registry *registry, const char *digest, struct cc_err *err) {
    char stored[CC_DIGEST_BYTES] = "";
    bool is_present = false;
    int rc = registry->ops->has_manifest(registry->ctx, CC_EXPOSURE_REPOSITORY, CC_EXPOSURE_TAG, &is_present, stored,
                                         NULL, err);

    if (rc != 0 && rc != CC_DENIED)
        return rc;
    return rc == 0 && is_present && cc_text_equal(cc_text_or(stored, digest), digest) ? 0 : push(registry, err);
}

int cc_exposure_probe(const struct cc_registry *registry, bool *ret_is_open, struct cc_err *err) {
    char digest[CC_DIGEST_BYTES];
    struct cc_err absence = {0};
    bool is_open = false;
    CC_DEADLINE_MS(CC_EXPOSURE_PROBE_MS);

    cc_digest_of(manifest, strlen(manifest), digest);
    absence.code = ensure(registry, digest, &absence);
    /* Also after a failure, since another daemon may have pushed it. A refusal then proves nothing. */
    int rc = registry->ops->is_public(registry->ctx, CC_EXPOSURE_REPOSITORY, CC_EXPOSURE_TAG, digest, &is_open, err);

    if (absence.code != 0 && !is_open) {
        *err = absence;
        rc = absence.code;
    }
    if (rc != 0)
        return cc_err_wrap(err, "probe repository " CC_EXPOSURE_REPOSITORY " for access without a login");
    *ret_is_open = is_open;
    return 0;
}
