/* The operation is_public: a read by a client that has no login. */
#include "base/text.h"
#include "oci/http_registry_internal.h"
#include "oci/image_reads.h"

/* A HEAD is enough where it names the digest, and does not count against Docker Hub's limit on pulls. A page that asks
 * for a login may come with a 200 too, so only the digest counts. */
CC_YIELDS static int read_digest(struct cc_registry port, const char *repository, const char *tag, char *ret_digest,
                                 struct cc_err *err) {
    struct cc_manifest_bytes manifest cc_cleanup(cc_manifest_bytes_done) = {0};
    bool is_present = false;
    int rc = port.ops->has_manifest(port.ctx, repository, tag, &is_present, ret_digest, NULL, err);

    if (rc != 0 || !is_present || *ret_digest)
        return rc;
    rc = port.ops->get_manifest(port.ctx, repository, tag, &manifest, err);
    if (rc == 0)
        cc_digest_of(manifest.body.data, manifest.body.len, ret_digest);
    return rc;
}

/* The client is new each time, because a remembered token would outlast the closing of the registry. */
int cc_registry_is_public(void *ctx, const char *repository, const char *tag, const char *digest, bool *ret,
                          struct cc_err *err) {
    const struct cc_http_registry *own = ctx;
    const struct cc_http_registry_options options = {.base = {own->host, own->path, own->is_plain_http},
                                                     .user_agent = own->user_agent,
                                                     .getenv = own->getenv,
                                                     .getenv_ctx = own->getenv_ctx,
                                                     .retry_wait_ms = own->retry_wait_ms};
    struct cc_http_registry *stranger = NULL;
    char served[CC_DIGEST_BYTES] = "";
    int rc = cc_http_registry_new(own->loop, &options, &stranger, err);

    if (rc != 0)
        return rc;
    stranger->scheme = own->scheme;
    cc_registry_credential_sources_limit(stranger->credentials, CC_LOGINS_NONE);
    const struct cc_registry port = cc_http_registry_port(stranger);

    rc = read_digest(cc_registry_for_images(&port), repository, tag, served, err);
    cc_http_registry_free(stranger);
    if (rc != 0 && rc != CC_DENIED && rc != CC_NOT_FOUND)
        return rc;
    *ret = cc_text_equal(served, digest);
    return 0;
}
