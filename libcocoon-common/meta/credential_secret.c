#include "meta/credential_secret.h"

#include <ctype.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/credential_path.h"
#include "meta/credentials.h"
#include "meta/egress.h"

#define SEPARATORS ", \t\r\n"
#define BYTE_ORDER_MARK "\xef\xbb\xbf"

/* *ret: NULL if the Secret lacks the key. Editors add the mark and the line break to a file's text. */
static int read_key(const json_t *secret, const char *key, struct cc_arena *arena, char **ret, struct cc_err *err) {
    const char *encoded = json_string_value(json_object_get(json_object_get(secret, "data"), key));
    uint8_t *bytes cc_cleanup(cc_free_p) = NULL;
    size_t count = 0;

    *ret = NULL;
    if (!encoded)
        return 0;
    if (!cc_base64_decode(encoded, &bytes, &count) || memchr(bytes, 0, count))
        return cc_err_set(err, CC_INVALID, "its key %s is not text; store it as UTF-8", key);
    while (count > 0 && (bytes[count - 1] == '\n' || bytes[count - 1] == '\r'))
        count--;
    *ret = cc_arena_printf(arena, "%.*s", (int)count, (const char *)bytes);
    if (cc_text_starts_with(*ret, BYTE_ORDER_MARK))
        *ret += strlen(BYTE_ORDER_MARK);
    return 0;
}

static char *to_lower_case(char *text) {
    for (char *at = text; *at; at++)
        *at = (char)tolower((unsigned char)*at);
    return text;
}

struct cc_strlist cc_credential_paths_of(const struct cc_credential *credential, const char *name,
                                         struct cc_arena *arena) {
    struct cc_strlist paths = {0};

    for (size_t i = 0; i < credential->paths.count; i++) {
        const char *item = credential->paths.items[i];

        if (cc_text_starts_with(item, name) && item[strlen(name)] == '/')
            cc_strlist_add(&paths, arena, item + strlen(name));
    }
    return paths;
}

static int add_destination(const char *item, struct cc_arena *arena, struct cc_credential *credential,
                           struct cc_err *err) {
    size_t number = credential->domains.count + credential->paths.count + 1;
    const char *path = item + strcspn(item, "/");
    const char *name = to_lower_case(cc_arena_printf(arena, "%.*s", (int)(path - item), item));
    const char *problem = *path ? cc_credential_path_problem(path) : NULL;

    if (!cc_egress_name_is_valid(name))
        return cc_err_set(err, CC_INVALID,
                          "item %zu of its key domains is not a domain name; give exact names, such as "
                          "api.example.com, without a scheme, port or wildcard",
                          number);
    if (problem)
        return cc_err_set(err, CC_INVALID,
                          "the path in item %zu of its key domains %s; give one such as /token or /v1/*", number,
                          problem);
    if (*path ? cc_strlist_has(&credential->domains, name) : cc_credential_paths_of(credential, name, arena).count > 0)
        return cc_err_set(err, CC_INVALID,
                          "its key domains has the name of item %zu both with a path and alone, which would allow "
                          "every path; remove one",
                          number);
    cc_strlist_add(*path ? &credential->paths : &credential->domains, arena,
                   cc_arena_printf(arena, "%s%s", name, path));
    return 0;
}

static int read_domains(char *text, struct cc_arena *arena, struct cc_credential *ret, struct cc_err *err) {
    size_t paths_bytes = 0;
    char *rest = NULL;

    for (char *item = text ? strtok_r(text, SEPARATORS, &rest) : NULL; item; item = strtok_r(NULL, SEPARATORS, &rest)) {
        if (add_destination(item, arena, ret, err) != 0)
            return CC_INVALID;
        paths_bytes += strchr(item, '/') ? strlen(item) : 0;
        if (ret->domains.count > CC_EGRESS_DOMAINS_MAX)
            return cc_err_set(err, CC_INVALID, "its key domains may have at most %d names", CC_EGRESS_DOMAINS_MAX);
        if (ret->paths.count > CC_CREDENTIAL_PATHS_MAX || paths_bytes > CC_CREDENTIAL_PATHS_BYTES_MAX)
            return cc_err_set(err, CC_INVALID,
                              "its key domains may have at most %d items with a path, of %d bytes in all",
                              CC_CREDENTIAL_PATHS_MAX, CC_CREDENTIAL_PATHS_BYTES_MAX);
    }
    if (ret->domains.count + ret->paths.count == 0)
        return cc_err_set(err, CC_INVALID, "its key domains is missing or empty; list the names that may receive it");
    return 0;
}

static int read_header(char *text, const char **ret, struct cc_err *err) {
    *ret = cc_text_is_empty(text) ? "authorization" : to_lower_case(text);
    size_t length = strspn(*ret, "abcdefghijklmnopqrstuvwxyz0123456789-");

    if ((*ret)[length] != '\0' || length > CC_CREDENTIAL_HEADER_BYTES_MAX)
        return cc_err_set(err, CC_INVALID, "its key header must have at most %d letters, digits and hyphens",
                          CC_CREDENTIAL_HEADER_BYTES_MAX);
    return 0;
}

static const char *basic_authentication(const char *username, const char *password, struct cc_arena *arena) {
    const char *pair = cc_arena_printf(arena, "%s:%s", username, password);
    char *encoded cc_cleanup(cc_free_p) = cc_base64_encode(pair, strlen(pair));

    return cc_arena_printf(arena, "Basic %s", encoded);
}

static int check_value(const char *value, struct cc_err *err) {
    if (value[strspn(value, " ")] == '\0')
        return cc_err_set(err, CC_INVALID, "its key value is empty");
    if (strlen(value) > CC_CREDENTIAL_VALUE_BYTES_MAX)
        return cc_err_set(err, CC_INVALID, "its header would be longer than the limit of %d bytes",
                          CC_CREDENTIAL_VALUE_BYTES_MAX);
    for (const char *at = value; *at; at++) {
        if (*at < ' ' || *at > '~')
            return cc_err_set(err, CC_INVALID, "its key value must be one line of printable ASCII");
    }
    return 0;
}

int cc_credential_parse(const json_t *secret, struct cc_arena *arena, struct cc_credential *ret, struct cc_err *err) {
    char *domains, *header, *value, *username, *password;

    *ret = (struct cc_credential){0};
    if (!cc_text_equal(cc_json_text(secret, "type"), CC_SECRET_TYPE_CREDENTIAL))
        return cc_err_set(err, CC_INVALID,
                          "its type is not " CC_SECRET_TYPE_CREDENTIAL "; create it with `kubectl cocoon credential`");
    if (read_key(secret, "domains", arena, &domains, err) != 0 ||
        read_key(secret, "header", arena, &header, err) != 0 || read_key(secret, "value", arena, &value, err) != 0 ||
        read_key(secret, "username", arena, &username, err) != 0 ||
        read_key(secret, "password", arena, &password, err) != 0 || read_domains(domains, arena, ret, err) != 0 ||
        read_header(header, &ret->header, err) != 0)
        return CC_INVALID;
    if (value ? username || password : !username || !password)
        return cc_err_set(err, CC_INVALID, "it must have either the key value, or the keys username and password");
    if (username && strchr(username, ':'))
        return cc_err_set(err, CC_INVALID, "its key username must not contain a colon");
    ret->value = value ? value : basic_authentication(username, password, arena);
    return check_value(ret->value, err);
}
