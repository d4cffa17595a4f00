#include "oci/aws_keys.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "http/url.h"

#define ECS_AGENT "169.254.170.2"
#define EKS_AGENT "169.254.170.23"
#define EKS_AGENT_V6 "fd00:ec2::23"
#define SESSION_NAME_DEFAULT "cocoon"

/* Trimmed, because a value from a Secret often ends with a newline; "" when unset. */
static const char *variable_of(const struct cc_aws_context *aws, const char *name, struct cc_arena *arena) {
    char *value cc_cleanup(cc_free_p) = cc_text_trim(cc_text_or(aws->getenv(aws->ctx, name), ""));
    return cc_arena_strdup(arena, value);
}

/* --- endpoints ---------------------------------------------------------------------------------------------------- */

static bool is_loopback(const char *host) {
    uint8_t v4[4];
    return strcmp(host, "localhost") == 0 || strcmp(host, "::1") == 0 ||
           (inet_pton(AF_INET, host, v4) == 1 && v4[0] == 127);
}

static bool is_agent(const char *host) {
    return strcmp(host, ECS_AGENT) == 0 || strcmp(host, EKS_AGENT) == 0 || strcmp(host, EKS_AGENT_V6) == 0;
}

int cc_aws_endpoint(const struct cc_aws_context *aws, const char *variable, const char *fallback,
                    struct cc_arena *arena, const char **ret, struct cc_err *err) {
    struct cc_url url;
    if (!*variable_of(aws, variable, arena))
        variable = "AWS_ENDPOINT_URL";
    const char *text = cc_text_or(variable_of(aws, variable, arena), fallback);
    if (cc_url_parse(text, arena, &url, NULL) != 0 || url.query ||
        (strcmp(url.scheme, "https") != 0 && !is_loopback(url.host)))
        return cc_err_set(err, CC_INVALID, "%s must be an https URL without a query; http is accepted for loopback",
                          variable);
    *ret = text;
    return 0;
}

int cc_aws_container_url(const struct cc_aws_context *aws, struct cc_arena *arena, const char **ret,
                         struct cc_err *err) {
    const char *path = variable_of(aws, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", arena);
    const char *text = variable_of(aws, "AWS_CONTAINER_CREDENTIALS_FULL_URI", arena);
    struct cc_url url;
    if (*path && *path != '/')
        return cc_err_set(err, CC_INVALID, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI must start with /");
    if (*path)
        text = cc_arena_printf(arena, "http://" ECS_AGENT "%s", path);
    if (*text && (cc_url_parse(text, arena, &url, NULL) != 0 ||
                  (strcmp(url.scheme, "https") != 0 && !is_loopback(url.host) && !is_agent(url.host))))
        return cc_err_set(err, CC_INVALID,
                          "AWS_CONTAINER_CREDENTIALS_%s_URI must give an https URL; http is accepted for loopback and "
                          "the ECS and EKS agents",
                          *path ? "RELATIVE" : "FULL");
    *ret = *text ? text : NULL;
    return 0;
}

int cc_aws_call(struct cc_http_client *client, const struct cc_http_request *request, struct cc_arena *arena,
                const char **ret_body, struct cc_err *err) {
    struct cc_http_response *response cc_cleanup(cc_http_response_close_p) = NULL;
    struct cc_buf body cc_cleanup(cc_buf_done);
    cc_buf_init(&body, CC_AWS_RESPONSE_BYTES_MAX);
    CC_DEADLINE_MS(CC_AWS_REQUEST_MS);
    int rc = cc_http_open(client, request, &response, err);
    if (rc == 0)
        rc = cc_http_read_all(response, &body, err);
    if (rc)
        return rc;
    int status = cc_http_status(response);
    if (status != 200) {
        const char *text = cc_aws_error_text(body.data, arena);
        enum cc_code code = status == 429 ? CC_THROTTLED : CC_DENIED;
        return cc_err_set(err, status >= 500 ? CC_UNAVAILABLE : code, "status %d%s%s", status, *text ? " " : "", text);
    }
    *ret_body = cc_arena_strdup(arena, body.data);
    explicit_bzero(body.data, body.len);
    return 0;
}

/* --- sources ------------------------------------------------------------------------------------------------------ */

/* Read at each use: the kubelet rotates these files. */
static int read_token_file(const char *path, struct cc_arena *arena, const char **ret, struct cc_err *err) {
    struct cc_buf text cc_cleanup(cc_buf_done);
    struct cc_err failure = {0};
    cc_buf_init(&text, CC_AWS_TOKEN_FILE_BYTES_MAX);
    /* NOT_FOUND would reach callers as an absent manifest. */
    if (cc_file_read(path, &text, &failure) != 0)
        return cc_err_set(err, CC_IO, "%s", failure.msg);
    char *token cc_cleanup(cc_free_p) = cc_text_trim(text.data);
    explicit_bzero(text.data, text.len);
    *ret = cc_arena_strdup(arena, token);
    return 0;
}

static int use_static_keys(const struct cc_aws_context *aws, struct cc_arena *arena, struct cc_aws_keys *ret,
                           struct cc_err *err) {
    *ret = (struct cc_aws_keys){.id = variable_of(aws, "AWS_ACCESS_KEY_ID", arena),
                                .secret = variable_of(aws, "AWS_SECRET_ACCESS_KEY", arena),
                                .session_token = variable_of(aws, "AWS_SESSION_TOKEN", arena)};
    if (!cc_aws_is_word(ret->id) || !cc_aws_is_word(ret->secret) ||
        (*ret->session_token && !cc_aws_is_word(ret->session_token)))
        return cc_err_set(err, CC_INVALID,
                          "AWS_ACCESS_KEY_ID needs AWS_SECRET_ACCESS_KEY; both, and AWS_SESSION_TOKEN, must be "
                          "printable ASCII without blanks");
    return 0;
}

static CC_YIELDS int use_web_identity(const struct cc_aws_context *aws, const struct cc_ecr_site *site,
                                      const char *path, struct cc_arena *arena, struct cc_aws_keys *ret,
                                      struct cc_err *err) {
    static const struct cc_http_header headers[] = {{"Content-Type", "application/x-www-form-urlencoded"}};
    struct cc_http_request request = {.method = "POST", .headers = headers, .header_count = 1};
    struct cc_buf form cc_cleanup(cc_buf_done);
    const char *role = variable_of(aws, "AWS_ROLE_ARN", arena), *token = "", *body = "";
    bool first = false;
    cc_buf_init(&form, 4 * CC_AWS_TOKEN_FILE_BYTES_MAX);
    if (!*role)
        return cc_err_set(err, CC_INVALID, "AWS_ROLE_ARN is not set");
    int rc = cc_aws_endpoint(aws, "AWS_ENDPOINT_URL_STS", site->sts_url, arena, &request.url, err);
    if (rc == 0)
        rc = read_token_file(path, arena, &token, err);
    if (rc)
        return rc;
    cc_ignore(cc_buf_puts(&form, "Action=AssumeRoleWithWebIdentity&Version=2011-06-15"), "checked below");
    cc_url_add_query(&form, &first, "RoleArn", role);
    cc_url_add_query(&form, &first, "RoleSessionName",
                     cc_text_or(variable_of(aws, "AWS_ROLE_SESSION_NAME", arena), SESSION_NAME_DEFAULT));
    cc_url_add_query(&form, &first, "WebIdentityToken", token);
    request.body = form.data;
    request.body_bytes = form.len;
    rc = cc_buf_check(&form, "STS request", err);
    if (rc == 0)
        rc = cc_aws_call(aws->client, &request, arena, &body, err);
    explicit_bzero(form.data, form.len);
    return rc ? rc : cc_aws_parse_sts_keys(body, arena, ret, err);
}

static CC_YIELDS int use_container(const struct cc_aws_context *aws, const char *url, struct cc_arena *arena,
                                   struct cc_aws_keys *ret, struct cc_err *err) {
    const char *path = variable_of(aws, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", arena), *body = "";
    struct cc_http_header header = {"Authorization", variable_of(aws, "AWS_CONTAINER_AUTHORIZATION_TOKEN", arena)};
    int rc = *path ? read_token_file(path, arena, &header.value, err) : 0;
    if (rc)
        return rc;
    if (strpbrk(header.value, "\r\n"))
        return cc_err_set(err, CC_INVALID, "the authorization token contains a line break");
    const struct cc_http_request request = {
        .method = "GET", .url = url, .headers = &header, .header_count = *header.value ? 1 : 0};
    rc = cc_aws_call(aws->direct_client, &request, arena, &body, err);
    return rc ? rc : cc_aws_parse_container_keys(body, arena, ret, err);
}

int cc_aws_keys_find(const struct cc_aws_context *aws, const struct cc_ecr_site *site, struct cc_arena *arena,
                     struct cc_aws_keys *ret, struct cc_err *err) {
    const char *token_file = variable_of(aws, "AWS_WEB_IDENTITY_TOKEN_FILE", arena), *url = NULL;
    if (*variable_of(aws, "AWS_ACCESS_KEY_ID", arena))
        return use_static_keys(aws, arena, ret, err);
    if (*token_file) {
        int rc = use_web_identity(aws, site, token_file, arena, ret, err);
        if (rc)
            cc_err_wrap(err, "assume the role with AWS_WEB_IDENTITY_TOKEN_FILE");
        return rc;
    }
    int rc = cc_aws_container_url(aws, arena, &url, err);
    if (rc)
        return rc;
    if (!url)
        return cc_err_set(err, CC_DENIED,
                          "no AWS credentials: give the service account an IAM role (IRSA or EKS Pod Identity), or set "
                          "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
    rc = use_container(aws, url, arena, ret, err);
    if (rc)
        cc_err_wrap(err, "get container credentials");
    return rc;
}
