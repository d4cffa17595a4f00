/* Whether a registry really has a blob that it reports. HEAD, a mount and the validation of a manifest may all be
 * served from a cache that has outlived a garbage collection; only a read reaches the storage. */
#ifndef CC_OCI_BLOB_PROBE_H
#define CC_OCI_BLOB_PROBE_H

#include "oci/http_registry_internal.h"

/* Reads the first byte, within CC_REGISTRY_CALL_MS; the empty blob passes unread. NOT_FOUND: the registry itself
 * returned 404. PROTOCOL: no byte came, or the object store returned 404; a transient fault may look the same. Other
 * errors: those of any request. */
CC_YIELDS CC_MUST_USE int cc_blob_probe(struct cc_registry_session *session, const char *digest, struct cc_err *err);

struct cc_blob_facts {
    int64_t bytes;      /* from Content-Range; -1 = not stated, or the read failed */
    bool is_redirected; /* the response was an object store's */
};
/* The same read, of a blob that the registry has not reported yet. *ret is also set after an error. */
CC_YIELDS CC_MUST_USE int cc_blob_measure(struct cc_registry_session *session, const char *digest,
                                          struct cc_blob_facts *ret, struct cc_err *err);

/* For a caller that can upload the blob instead: false in any doubt, and for the empty blob. */
CC_YIELDS bool cc_blob_is_readable(struct cc_registry_session *session, const char *digest);

#endif
