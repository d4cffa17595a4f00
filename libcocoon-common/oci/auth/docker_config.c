#include "oci/docker_config.h"

#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/file.h"
#include "base/json.h"
#include "base/strmap.h"
#include "base/text.h"
#include "oci/credential_helper.h"
#include "oci/docker_hub.h"

#define DOCKER_HUB_KEY "https://index.docker.io/v1/"

struct lookup {
    const char *(*getenv)(void *ctx, const char *name);
    void *ctx;
    struct cc_arena *arena;
    struct cc_strlist keys; /* in the order of preference */
    bool with_helpers;
};

/* "https://host/v1/" and "host/path" are entries of "host". */
static bool entry_names_host(const char *entry, const char *host) {
    const char *scheme = strstr(entry, "://");
    if (scheme)
        entry = scheme + 3;
    return strlen(host) == strcspn(entry, "/") && strncmp(entry, host, strlen(host)) == 0;
}

static const json_t *find_entry(const json_t *auths, const char *key) {
    const json_t *exact = cc_json_member(auths, key);
    if (exact)
        return exact;
    const char *name;
    json_t *value;
    json_object_foreach ((json_t *)(uintptr_t)auths, name, value) {
        if (entry_names_host(name, key))
            return value;
    }
    return NULL;
}

static int take_basic(const struct lookup *lookup, const char *auth, struct cc_registry_credentials *credentials,
                      struct cc_err *err) {
    uint8_t *bytes = NULL;
    size_t count = 0;
    if (!cc_base64_decode(auth, &bytes, &count))
        return cc_err_set(err, CC_INVALID, "field \"auth\" is not base64");
    char *text cc_cleanup(cc_free_p) = (char *)bytes;
    const char *colon = strchr(text, ':');
    if (!colon)
        return cc_err_set(err, CC_INVALID, "field \"auth\" is not user:password");
    credentials->username = cc_arena_strndup(lookup->arena, text, (size_t)(colon - text));
    credentials->password = cc_arena_strdup(lookup->arena, colon + 1);
    explicit_bzero(text, count);
    return 0;
}

static bool is_found(const struct cc_registry_credentials *credentials) {
    return *credentials->username || *credentials->password || *credentials->registry_token ||
           *credentials->identity_token;
}

/* True in *ret_found when the entry holds credentials; `docker login` with a credential helper leaves empty ones. */
static int take_entry(const struct lookup *lookup, const json_t *entry, bool *ret_found,
                      struct cc_registry_credentials *ret, struct cc_err *err) {
    struct cc_registry_credentials credentials = {
        .username = cc_json_text_dup(entry, "username", lookup->arena),
        .password = cc_json_text_dup(entry, "password", lookup->arena),
        .registry_token = cc_json_text_dup(entry, "registrytoken", lookup->arena),
        .identity_token = cc_json_text_dup(entry, "identitytoken", lookup->arena),
    };
    const char *auth = cc_json_text(entry, "auth");
    int rc = cc_text_is_empty(auth) ? 0 : take_basic(lookup, auth, &credentials, err);
    if (rc)
        return rc;
    *ret_found = is_found(&credentials);
    if (*ret_found)
        *ret = credentials;
    return 0;
}

/* The helper that keeps the key's credentials; NULL = they are in auths. */
static const char *helper_of(const json_t *root, const char *key) {
    const char *own = cc_json_text(cc_json_member(root, "credHelpers"), key);
    const char *store = cc_text_is_empty(own) ? cc_json_text(root, "credsStore") : own;

    return cc_text_is_empty(store) ? NULL : store;
}

static CC_YIELDS int search_key(const struct lookup *lookup, const json_t *root, const char *key, bool *ret_found,
                                struct cc_registry_credentials *ret, struct cc_err *err) {
    const char *helper = lookup->with_helpers ? helper_of(root, key) : NULL;
    const json_t *auths = cc_json_member(root, "auths");
    struct cc_registry_credentials credentials;

    if (helper) {
        int rc = cc_credential_helper_get(helper, key, lookup->arena, &credentials, err);
        *ret_found = rc == 0 && is_found(&credentials);
        if (*ret_found)
            *ret = credentials;
        return rc;
    }
    const json_t *entry = auths ? find_entry(auths, key) : NULL;
    int rc = entry ? take_entry(lookup, entry, ret_found, ret, err) : 0;
    if (rc)
        cc_err_wrap(err, "auths[\"%s\"]", key);
    return rc;
}

static CC_YIELDS int search(const struct lookup *lookup, const char *bytes, size_t count, bool *ret_found,
                            struct cc_registry_credentials *ret, struct cc_err *err) {
    json_t *root cc_cleanup(cc_json_decref_p) = NULL;
    if (cc_json_parse(bytes, count, CC_DOCKER_CONFIG_BYTES_MAX, &root, err) != 0 || !json_is_object(root))
        return cc_err_set(err, CC_INVALID, "is no JSON object");
    for (size_t i = 0; i < lookup->keys.count && !*ret_found; i++) {
        int rc = search_key(lookup, root, lookup->keys.items[i], ret_found, ret, err);
        if (rc)
            return rc;
    }
    return 0;
}

/* The path of `name` below the directory that a variable names; NULL when the variable is empty. */
static const char *below(const struct lookup *lookup, const char *variable, const char *name) {
    const char *directory = lookup->getenv(lookup->ctx, variable);
    return cc_text_is_empty(directory) ? NULL : cc_arena_printf(lookup->arena, "%s%s", directory, name);
}

static bool exists(const char *path) {
    return path && access(path, F_OK) == 0;
}

static CC_YIELDS int search_file(const struct lookup *lookup, const char *path, bool *ret_found,
                                 struct cc_registry_credentials *ret, struct cc_err *err) {
    struct cc_buf text cc_cleanup(cc_buf_done);
    cc_buf_init(&text, CC_DOCKER_CONFIG_BYTES_MAX);
    int rc = cc_file_read(path, &text, err);
    if (rc == CC_NOT_FOUND)
        return 0;
    if (rc == 0)
        rc = search(lookup, text.data, text.len, ret_found, ret, err);
    if (rc)
        cc_err_wrap(err, "registry credentials in %s", path);
    return rc;
}

/* A file in DOCKER_CONFIG is how a daemon is given its logins, so it gets no others. Without that file it may
 * use its cloud account, which a login that root once made by hand must not replace. */
static CC_YIELDS int search_files(const struct lookup *lookup, bool *ret_found, struct cc_registry_credentials *ret,
                                  struct cc_err *err) {
    const char *stated = below(lookup, "DOCKER_CONFIG", "/config.json");
    const char *paths[] = {
        stated ? NULL : below(lookup, "HOME", "/.docker/config.json"),
        below(lookup, "REGISTRY_AUTH_FILE", ""),
        cc_text_or(below(lookup, "XDG_RUNTIME_DIR", "/containers/auth.json"),
                   stated ? NULL : cc_arena_printf(lookup->arena, "/run/containers/%u/auth.json", getuid())),
        stated ? NULL
               : cc_text_or(below(lookup, "XDG_CONFIG_HOME", "/containers/auth.json"),
                            below(lookup, "HOME", "/.config/containers/auth.json")),
    };
    int rc = 0;

    if (exists(stated))
        return search_file(lookup, stated, ret_found, ret, err);
    for (size_t i = 0; rc == 0 && !*ret_found && i < CC_ARRAY_LENGTH(paths); i++)
        rc = exists(paths[i]) ? search_file(lookup, paths[i], ret_found, ret, err) : 0;
    return rc;
}

static struct lookup lookup_of(const char *(*getenv_fn)(void *ctx, const char *name), void *ctx, const char *host,
                               const char *repository, struct cc_arena *arena) {
    static const char *const hub_keys[] = {DOCKER_HUB_KEY, CC_DOCKER_HUB_SHORT, CC_DOCKER_HUB_INDEX,
                                           CC_DOCKER_HUB_REGISTRY};
    struct lookup lookup = {.getenv = getenv_fn, .ctx = ctx, .arena = arena};

    cc_strlist_add(&lookup.keys, arena, cc_arena_printf(arena, "%s/%s", host, repository));
    cc_strlist_add(&lookup.keys, arena, strcmp(host, CC_DOCKER_HUB_INDEX) == 0 ? DOCKER_HUB_KEY : host);
    for (size_t i = 0; cc_is_docker_hub(host) && i < CC_ARRAY_LENGTH(hub_keys); i++)
        cc_strlist_add_unique(&lookup.keys, arena, hub_keys[i]);
    return lookup;
}

int cc_docker_config_of_environment(const char *(*getenv_fn)(void *ctx, const char *name), void *ctx, const char *host,
                                    const char *repository, struct cc_arena *arena, bool *ret_found,
                                    struct cc_registry_credentials *ret, struct cc_err *err) {
    const struct lookup lookup = lookup_of(getenv_fn, ctx, host, repository, arena);
    const char *text = getenv_fn(ctx, "DOCKER_AUTH_CONFIG");
    *ret_found = false;
    if (cc_text_is_empty(text))
        return 0;
    int rc = search(&lookup, text, strlen(text), ret_found, ret, err);
    if (rc)
        cc_err_wrap(err, "registry credentials in DOCKER_AUTH_CONFIG");
    return rc;
}

int cc_docker_config_lookup(const char *(*getenv_fn)(void *ctx, const char *name), void *ctx, const char *host,
                            const char *repository, struct cc_arena *arena, struct cc_registry_credentials *ret,
                            struct cc_err *err) {
    struct lookup lookup = lookup_of(getenv_fn, ctx, host, repository, arena);
    struct cc_registry_credentials credentials = {"", "", "", ""};
    bool found = false;
    int rc = cc_docker_config_of_environment(getenv_fn, ctx, host, repository, arena, &found, &credentials, err);
    lookup.with_helpers = true;
    if (rc == 0 && !found)
        rc = search_files(&lookup, &found, &credentials, err);
    if (rc == 0)
        *ret = credentials;
    return rc;
}
