#include "oci/ecr_identity.h"

#include <stdlib.h>
#include <string.h>

#include "aio/sync.h"
#include "base/alloc.h"
#include "base/text.h"
#include "http/url.h"
#include "obs/log.h"
#include "oci/aws_keys.h"

#define LIFE_MS_MAX ((int64_t)12 * 60 * 60 * 1000)
#define LIFE_MS_DEFAULT                                                                                                \
    ((int64_t)10 * 60 * 1000) /* when the response states none, or one that our clock has passed                       \
                               */

struct cc_ecr_identity {
    struct cc_arena arena;
    struct cc_aws_context aws;
    struct cc_ecr_site site;
    struct cc_flights *flights;
    char *username, *password; /* NULL before the first login */
    struct cc_mono renew, expires;
};

static void drop_login(struct cc_ecr_identity *identity) {
    if (identity->password)
        explicit_bzero(identity->password, strlen(identity->password));
    free(cc_take(identity->password));
    free(cc_take(identity->username));
}

static void keep_login(struct cc_ecr_identity *identity, const struct cc_ecr_login *login) {
    int64_t life_ms = login->expires_s * 1000 - cc_now_wall().ns / CC_NS_PER_MS;
    if (life_ms <= 0)
        life_ms = LIFE_MS_DEFAULT;
    life_ms = life_ms < LIFE_MS_MAX ? life_ms : LIFE_MS_MAX;
    drop_login(identity);
    identity->username = cc_xstrdup(login->username);
    identity->password = cc_xstrdup(login->password);
    identity->expires = cc_mono_add_ms(cc_now_mono(), life_ms);
    identity->renew = cc_mono_add_ms(cc_now_mono(), life_ms / 2 < CC_ECR_RENEW_MS ? life_ms / 2 : CC_ECR_RENEW_MS);
}

/* The Host header as the HTTP client sends it: without the scheme's default port. */
static const char *host_header(const struct cc_url *url, struct cc_arena *arena) {
    const char *text = cc_url_host_port(url->host, url->port, arena);
    if (url->port != (strcmp(url->scheme, "https") == 0 ? 443 : 80))
        return text;
    return cc_arena_strndup(arena, text, (size_t)(strrchr(text, ':') - text));
}

static CC_YIELDS int get_authorization_token(const struct cc_ecr_identity *identity, const char *endpoint,
                                             const struct cc_aws_keys *keys, struct cc_arena *arena,
                                             const char **ret_body, struct cc_err *err) {
    struct cc_http_header headers[6];
    char date[CC_AWS_DATE_BYTES];
    struct cc_url url;
    size_t count = 0;
    int rc = cc_url_parse(endpoint, arena, &url, err);
    if (rc)
        return rc;
    headers[count++] = (struct cc_http_header){"content-type", "application/x-amz-json-1.1"};
    headers[count++] = (struct cc_http_header){"host", host_header(&url, arena)};
    headers[count++] = (struct cc_http_header){"x-amz-date", cc_aws_date(cc_now_wall(), date)};
    if (*keys->session_token)
        headers[count++] = (struct cc_http_header){"x-amz-security-token", keys->session_token};
    headers[count++] =
        (struct cc_http_header){"x-amz-target", "AmazonEC2ContainerRegistry_V20150921.GetAuthorizationToken"};
    const struct cc_aws_request to_sign = {.region = identity->site.region,
                                           .service = "ecr",
                                           .date = date,
                                           .path = url.path,
                                           .headers = headers,
                                           .header_count = count,
                                           .body = "{}"};
    headers[count++] = (struct cc_http_header){"Authorization", cc_aws_authorization(keys, &to_sign, arena)};
    const struct cc_http_request request = {.method = "POST",
                                            .url = endpoint,
                                            .headers = headers,
                                            .header_count = count,
                                            .body = to_sign.body,
                                            .body_bytes = strlen(to_sign.body)};
    rc = cc_aws_call(identity->aws.client, &request, arena, ret_body, err);
    if (rc)
        cc_err_wrap(err, "ecr:GetAuthorizationToken at %s", url.host);
    return rc;
}

static CC_YIELDS int log_in(struct cc_ecr_identity *identity, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_aws_keys keys;
    struct cc_ecr_login login;
    const char *endpoint = "", *body = "";
    int rc = cc_aws_endpoint(&identity->aws, "AWS_ENDPOINT_URL_ECR", identity->site.ecr_url, &arena, &endpoint, err);
    if (rc == 0)
        rc = cc_aws_keys_find(&identity->aws, &identity->site, &arena, &keys, err);
    if (rc == 0)
        rc = get_authorization_token(identity, endpoint, &keys, &arena, &body, err);
    if (rc == 0)
        rc = cc_ecr_parse_login(body, &arena, &login, err);
    if (rc == 0)
        keep_login(identity, &login);
    return rc;
}

static CC_YIELDS int renew(void *arg, struct cc_err *err) {
    struct cc_ecr_identity *identity = arg;
    struct cc_err failure = {0};
    int rc = log_in(identity, &failure);
    if (rc == 0)
        return 0;
    if (rc != CC_CANCELED && identity->password && cc_mono_is_before(cc_now_mono(), identity->expires)) {
        struct cc_mono retry = cc_mono_add_ms(cc_now_mono(), CC_ECR_RETRY_MS);
        identity->renew = cc_mono_is_before(retry, identity->expires) ? retry : identity->expires;
        cc_log_warn("ECR login not renewed; the previous one is still valid", CC_KV("error", failure.msg));
        return 0;
    }
    cc_err_wrap(&failure, "log in to ECR");
    if (err)
        *err = failure;
    return rc;
}

int cc_ecr_identity_login(struct cc_ecr_identity *identity, struct cc_arena *arena, struct cc_registry_credentials *ret,
                          struct cc_mono *ret_renew, struct cc_err *err) {
    if (!identity->password || !cc_mono_is_before(cc_now_mono(), identity->renew)) {
        int rc = cc_flights_do(identity->flights, "ECR login", 0, renew, identity, NULL, err);
        if (rc)
            return rc;
    }
    ret->username = cc_arena_strdup(arena, identity->username);
    ret->password = cc_arena_strdup(arena, identity->password);
    *ret_renew = identity->renew;
    return 0;
}

void cc_ecr_identity_refused(struct cc_ecr_identity *identity) {
    if (identity)
        identity->renew = identity->expires = (struct cc_mono){0};
}

struct cc_ecr_identity *cc_ecr_identity_new(struct cc_loop *loop, struct cc_http_client *client,
                                            const struct cc_ecr_site *site,
                                            const char *(*getenv_fn)(void *ctx, const char *name), void *ctx) {
    struct cc_ecr_identity *identity = CC_NEW(struct cc_ecr_identity);
    const struct cc_http_client_options direct = {
        .proxy_url = "", .connections_per_host = 1, .getenv = getenv_fn, .getenv_ctx = ctx};
    identity->aws = (struct cc_aws_context){client, cc_http_client_new(loop, &direct), getenv_fn, ctx};
    identity->site = (struct cc_ecr_site){.region = cc_arena_strdup(&identity->arena, site->region),
                                          .ecr_url = cc_arena_strdup(&identity->arena, site->ecr_url),
                                          .sts_url = cc_arena_strdup(&identity->arena, site->sts_url)};
    identity->flights = cc_flights_new(loop);
    return identity;
}

void cc_ecr_identity_free(struct cc_ecr_identity *identity) {
    if (!identity)
        return;
    cc_flights_free(identity->flights);
    cc_http_client_free(identity->aws.direct_client);
    drop_login(identity);
    cc_arena_done(&identity->arena);
    free(identity);
}
