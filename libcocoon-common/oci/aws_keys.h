/* AWS credentials and endpoints from the standard variables. Configuration files of the AWS CLI and
 * the instance metadata service are not used. */
#ifndef CC_OCI_AWS_KEYS_H
#define CC_OCI_AWS_KEYS_H

#include "aio/fiber.h"
#include "http/client.h"
#include "oci/aws_formats.h"

#define CC_AWS_REQUEST_MS 15000
#define CC_AWS_TOKEN_FILE_BYTES_MAX ((size_t)32 * 1024)

/* All borrowed. */
struct cc_aws_context {
    struct cc_http_client *client;
    struct cc_http_client *direct_client; /* without a proxy, for the container endpoint */
    const char *(*getenv)(void *ctx, const char *name);
    void *ctx;
};

/* From the first source that is configured: static keys, a web identity, the container endpoint. A source that fails
 * is not replaced by the next. Errors: DENIED (none is configured), INVALID (a variable), IO (a token file), and those
 * of cc_aws_call. Never NOT_FOUND. */
CC_YIELDS CC_MUST_USE int cc_aws_keys_find(const struct cc_aws_context *aws, const struct cc_ecr_site *site,
                                           struct cc_arena *arena, struct cc_aws_keys *ret, struct cc_err *err);

/* The URL in `variable`, else in AWS_ENDPOINT_URL, else `fallback`. INVALID: it has a query, or is plain HTTP to a host
 * other than loopback. */
CC_MUST_USE int cc_aws_endpoint(const struct cc_aws_context *aws, const char *variable, const char *fallback,
                                struct cc_arena *arena, const char **ret, struct cc_err *err);
/* The URL of the container endpoint; NULL when none is configured. INVALID: plain HTTP to a host other than loopback
 * and the ECS and EKS agents. */
CC_MUST_USE int cc_aws_container_url(const struct cc_aws_context *aws, struct cc_arena *arena, const char **ret,
                                     struct cc_err *err);

/* One request, bounded by CC_AWS_REQUEST_MS; redirects are not followed. *ret_body (in the arena) is that of a 200.
 * Errors: THROTTLED (429), UNAVAILABLE (5xx), DENIED (other statuses), LIMIT, and those of cc_http_open. */
CC_YIELDS CC_MUST_USE int cc_aws_call(struct cc_http_client *client, const struct cc_http_request *request,
                                      struct cc_arena *arena, const char **ret_body, struct cc_err *err);

#endif
