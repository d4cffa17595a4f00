#include "oci/aws_formats.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"

#define ACCOUNT_DIGITS 12
#define REGION_BYTES_MAX 63
#define ERROR_TEXT_BYTES_MAX 300
#define EXPIRES_S_MAX 1e11

static const char region_characters[] = "abcdefghijklmnopqrstuvwxyz0123456789-";

static const struct host_form {
    const char *infix, *suffix; /* around the region in the registry's host */
    const char *ecr, *domain;   /* around it in the host of the API */
} host_forms[] = {
    {".dkr.ecr.", ".amazonaws.com", "api.ecr", "amazonaws.com"},
    {".dkr.ecr.", ".amazonaws.com.cn", "api.ecr", "amazonaws.com.cn"},
    {".dkr.ecr-fips.", ".amazonaws.com", "ecr-fips", "amazonaws.com"},
    {".dkr-ecr.", ".on.aws", "ecr", "api.aws"},
    {".dkr-ecr-fips.", ".on.aws", "ecr-fips", "api.aws"},
};

static bool make_site(const struct host_form *form, const char *region, struct cc_arena *arena,
                      struct cc_ecr_site *ret) {
    size_t bytes = strspn(region, region_characters);
    if (bytes == 0 || bytes > REGION_BYTES_MAX || region[bytes] != '\0')
        return false;
    *ret = (struct cc_ecr_site){
        .region = cc_arena_strdup(arena, region),
        .ecr_url = cc_arena_printf(arena, "https://%s.%s.%s/", form->ecr, region, form->domain),
        .sts_url = cc_arena_printf(arena, "https://sts.%s.%s/", region, form->domain),
    };
    return true;
}

bool cc_ecr_site_of_host(const char *host, struct cc_arena *arena, struct cc_ecr_site *ret) {
    if (strspn(host, "0123456789") != ACCOUNT_DIGITS)
        return false;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(host_forms); i++) {
        const struct host_form *form = &host_forms[i];
        if (!cc_text_starts_with(host + ACCOUNT_DIGITS, form->infix))
            continue;
        const char *region = host + ACCOUNT_DIGITS + strlen(form->infix);
        size_t bytes = strspn(region, region_characters);
        if (strcmp(region + bytes, form->suffix) == 0)
            return make_site(form, cc_arena_strndup(arena, region, bytes), arena, ret);
    }
    return false;
}

bool cc_ecr_site_of_region(const char *region, struct cc_arena *arena, struct cc_ecr_site *ret) {
    return make_site(&host_forms[cc_text_starts_with(region, "cn-") ? 1 : 0], region, arena, ret);
}

bool cc_aws_is_word(const char *text) {
    for (const char *at = text; *at; at++)
        if ((unsigned char)*at <= ' ' || (unsigned char)*at > '~')
            return false;
    return *text != '\0';
}

int cc_ecr_parse_login(const char *body, struct cc_arena *arena, struct cc_ecr_login *ret, struct cc_err *err) {
    json_t *root cc_cleanup(cc_json_decref_p) = NULL;
    uint8_t *bytes = NULL;
    size_t count = 0;
    if (cc_json_parse(body, strlen(body), CC_AWS_RESPONSE_BYTES_MAX, &root, NULL) != 0)
        return cc_err_set(err, CC_PROTOCOL, "the response is not JSON");
    const json_t *data = json_array_get(cc_json_member(root, "authorizationData"), 0);
    if (!cc_base64_decode(cc_text_or(cc_json_text(data, "authorizationToken"), ""), &bytes, &count))
        return cc_err_set(err, CC_PROTOCOL, "authorizationToken is not base64");
    char *pair cc_cleanup(cc_free_p) = (char *)bytes;
    const char *colon = strchr(pair, ':');
    if (!colon || !colon[1])
        return cc_err_set(err, CC_PROTOCOL, "the response has no authorizationToken of the form user:password");
    double expires = json_number_value(cc_json_member(data, "expiresAt"));
    *ret = (struct cc_ecr_login){.username = cc_arena_strndup(arena, pair, (size_t)(colon - pair)),
                                 .password = cc_arena_strdup(arena, colon + 1),
                                 .expires_s = expires > 0 && expires < EXPIRES_S_MAX ? (int64_t)expires : 0};
    explicit_bzero(pair, count);
    return 0;
}

/* The text of the first element of that name, or "". The values that we read contain no markup. */
static const char *xml_text(const char *body, const char *name, struct cc_arena *arena) {
    const char *tag = cc_arena_printf(arena, "<%s>", name);
    const char *begin = strstr(body, tag);
    const char *end = begin ? strstr(begin, cc_arena_printf(arena, "</%s>", name)) : NULL;
    if (!end)
        return "";
    begin += strlen(tag);
    char *text cc_cleanup(cc_free_p) = cc_text_trim(cc_arena_strndup(arena, begin, (size_t)(end - begin)));
    return cc_arena_strdup(arena, text);
}

static int check_keys(const struct cc_aws_keys *keys, struct cc_aws_keys *ret, struct cc_err *err) {
    if (!cc_aws_is_word(keys->id) || !cc_aws_is_word(keys->secret) ||
        (*keys->session_token && !cc_aws_is_word(keys->session_token)))
        return cc_err_set(err, CC_PROTOCOL, "the response lacks a valid AccessKeyId, SecretAccessKey or session token");
    *ret = *keys;
    return 0;
}

int cc_aws_parse_sts_keys(const char *body, struct cc_arena *arena, struct cc_aws_keys *ret, struct cc_err *err) {
    const char *credentials = xml_text(body, "Credentials", arena);
    const struct cc_aws_keys keys = {.id = xml_text(credentials, "AccessKeyId", arena),
                                     .secret = xml_text(credentials, "SecretAccessKey", arena),
                                     .session_token = xml_text(credentials, "SessionToken", arena)};
    return check_keys(&keys, ret, err);
}

int cc_aws_parse_container_keys(const char *body, struct cc_arena *arena, struct cc_aws_keys *ret, struct cc_err *err) {
    json_t *root cc_cleanup(cc_json_decref_p) = NULL;
    if (cc_json_parse(body, strlen(body), CC_AWS_RESPONSE_BYTES_MAX, &root, NULL) != 0)
        return cc_err_set(err, CC_PROTOCOL, "the response is not JSON");
    const struct cc_aws_keys keys = {.id = cc_json_text_dup(root, "AccessKeyId", arena),
                                     .secret = cc_json_text_dup(root, "SecretAccessKey", arena),
                                     .session_token = cc_json_text_dup(root, "Token", arena)};
    return check_keys(&keys, ret, err);
}

const char *cc_aws_error_text(const char *body, struct cc_arena *arena) {
    json_t *root cc_cleanup(cc_json_decref_p) = NULL;
    const char *code, *message;
    if (cc_json_parse(body, strlen(body), CC_AWS_RESPONSE_BYTES_MAX, &root, NULL) == 0) {
        code = cc_text_or(cc_json_text(root, "__type"), cc_json_text_dup(root, "Code", arena));
        message = cc_text_or(cc_json_text(root, "message"), cc_json_text_dup(root, "Message", arena));
    } else {
        code = xml_text(body, "Code", arena);
        message = xml_text(body, "Message", arena);
    }
    /* Only the first line: after it, a signature error repeats the request with its session token. */
    const char *text =
        cc_arena_printf(arena, "%s%s%.*s", code, *code && *message ? ": " : "", (int)strcspn(message, "\n"), message);
    char *shown cc_cleanup(cc_free_p) = cc_utf8_publishable(text, ERROR_TEXT_BYTES_MAX);
    return cc_arena_strdup(arena, shown);
}
