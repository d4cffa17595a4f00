#include "oci/exposure.h"

#include <string.h>

#include "aio/fiber.h"
#include "base/text.h"
#include "oci/empty_artifact.h"

/* All daemons write the same bytes, so their pushes do not disturb each other. */
static const char manifest[] = "{" CC_EMPTY_ARTIFACT_FIELDS(CC_TYPE_PROBE) "}";

CC_YIELDS static int push(const struct cc_registry *registry, struct cc_err *err) {
    int rc = cc_empty_artifact_put_blob(registry, CC_EXPOSURE_REPOSITORY, err);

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
