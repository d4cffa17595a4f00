#include "oci/blob_probe.h"

#include <string.h>

#include "base/text.h"
#include "obs/log.h"

#define FIRST_BYTE_RANGE "bytes 0-0/"

static bool is_empty_blob(const char *digest) {
    char empty[CC_DIGEST_BYTES];
    cc_digest_of("", 0, empty);
    return strcmp(digest, empty) == 0;
}

/* CNCF distribution sends the head of its response before it opens the file, so the status alone proves nothing. */
static CC_YIELDS int read_first_byte(const struct cc_registry_session *session, struct cc_http_response *response,
                                     bool is_redirected, struct cc_err *err) {
    int status = cc_http_status(response);
    size_t count = 0;
    char byte;
    if (status == 404 && is_redirected)
        return cc_err_set(err, CC_PROTOCOL, "its object store returned 404");
    if (status != 200 && status != 206)
        return cc_registry_status_error(session->registry, response, "get blob", true, NULL, err);
    int rc = cc_http_read(response, &byte, 1, &count, err);
    return rc || count == 1 ? rc : cc_err_set(err, CC_PROTOCOL, "the response is empty");
}

static int64_t size_in_range(const struct cc_http_response *response) {
    const char *range = cc_text_or(cc_http_header(response, "Content-Range"), "");
    int64_t bytes;
    bool is_stated = cc_http_status(response) == 206 && cc_text_starts_with(range, FIRST_BYTE_RANGE) &&
                     cc_parse_int64(range + strlen(FIRST_BYTE_RANGE), 1, INT64_MAX, &bytes);
    return is_stated ? bytes : -1;
}

int cc_blob_measure(struct cc_registry_session *session, const char *digest, struct cc_blob_facts *ret,
                    struct cc_err *err) {
    struct cc_http_response *response cc_cleanup(cc_http_response_close_p) = NULL;
    struct cc_registry_fetch fetch = {.method = "GET", .range = "bytes=0-0"};
    *ret = (struct cc_blob_facts){.bytes = -1};
    if (is_empty_blob(digest))
        return 0;
    CC_DEADLINE_MS(CC_REGISTRY_CALL_MS);
    int rc = cc_registry_url(session, "blobs", digest, &fetch.url, err);
    if (rc == 0)
        rc = cc_registry_send_retrying(session, &fetch, &response, err);
    if (rc == 0)
        rc = read_first_byte(session, response, fetch.redirected, err);
    if (rc == 0)
        ret->bytes = size_in_range(response);
    ret->is_redirected = fetch.redirected;
    return rc;
}

int cc_blob_probe(struct cc_registry_session *session, const char *digest, struct cc_err *err) {
    int rc = cc_blob_measure(session, digest, &(struct cc_blob_facts){0}, err);
    if (rc)
        cc_err_wrap(err, "the registry reports blob %s, but it cannot be read", digest);
    return rc;
}

bool cc_blob_is_readable(struct cc_registry_session *session, const char *digest) {
    struct cc_err failure = {0};
    int rc = cc_blob_probe(session, digest, &failure);
    /* ECR serves no blob before a manifest names it, so a failed probe there is expected and needs no warning. */
    if (rc && rc != CC_CANCELED && rc != CC_THROTTLED && !session->registry->is_ecr)
        cc_log_warn("uploading a blob again; flush the registry's cache after each garbage collection",
                    CC_KV("repository", session->repository), CC_KV("error", failure.msg));
    return rc == 0 && !is_empty_blob(digest);
}
