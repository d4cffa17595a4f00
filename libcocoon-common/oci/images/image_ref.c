#include "oci/image_ref.h"

#include <ctype.h>
#include <string.h>

#include "base/codec.h"
#include "base/text.h"

#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789.-:[]"

static char *normal_host(const char *host, struct cc_arena *arena) {
    char *lower = cc_arena_strdup(arena, host);

    for (char *at = lower; *at; at++)
        *at = (char)tolower((unsigned char)*at);
    if (cc_is_docker_hub(lower))
        return cc_arena_strdup(arena, CC_DOCKER_HUB_INDEX);
    return lower;
}

bool cc_registry_host_parse(const char *host, struct cc_arena *arena, struct cc_url *ret) {
    host = normal_host(host, arena);
    return host[strspn(host, HOST_CHARACTERS)] == '\0' &&
           cc_url_parse(cc_arena_printf(arena, "https://%s/", host), arena, ret, NULL) == 0;
}

/* Ends text at the separator and returns what follows; NULL if there is none. */
static char *cut(char *text, char separator) {
    char *at = strchr(text, separator);

    if (at)
        *at++ = '\0';
    return at;
}

int cc_image_ref_parse(const char *name, struct cc_arena *arena, struct cc_image_ref *ret, struct cc_err *err) {
    if (strlen(name) > CC_IMAGE_NAME_BYTES_MAX)
        return cc_err_set(err, CC_INVALID, "the name is longer than %d bytes", CC_IMAGE_NAME_BYTES_MAX);
    char *text = cc_arena_strdup(arena, name), *digest = cut(text, '@');
    size_t first = strcspn(text, "/");
    bool has_host = text[first] == '/' && (strcspn(text, ".:") < first || cc_text_starts_with(text, "localhost/"));
    char *repository = has_host ? text + first + 1 : text, *tag = cut(repository, ':');
    struct cc_url url;

    *ret = (struct cc_image_ref){.host = has_host ? normal_host(cc_arena_strndup(arena, text, first), arena)
                                                  : CC_DOCKER_HUB_INDEX,
                                 .repository = repository,
                                 .reference = cc_text_or(digest, cc_text_or(tag, CC_TAG_LATEST)),
                                 .relative = has_host ? NULL : repository};
    if (cc_text_equal(ret->host, CC_DOCKER_HUB_INDEX) && !strchr(repository, '/'))
        ret->repository = cc_arena_printf(arena, "library/%s", repository);
    if (!cc_registry_host_parse(ret->host, arena, &url) || !cc_ref_is_relative(repository) ||
        !cc_repository_is_valid(ret->repository) || (tag && (!cc_tag_is_valid(tag) || *tag == '.' || *tag == '-')) ||
        (digest && !cc_digest_is_valid(digest)))
        return cc_err_set(
            err, CC_INVALID,
            "the name is not [HOST[:PORT]/]REPOSITORY[:TAG][@sha256:HEX], with the repository in lower case");
    return 0;
}

const char *cc_image_ref_format(const struct cc_image_ref *ref, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%s/%s%c%s", ref->host, ref->repository, strchr(ref->reference, ':') ? '@' : ':',
                           ref->reference);
}

bool cc_registry_host_equal(const char *a, const char *b) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_url x, y;

    return cc_registry_host_parse(a, &arena, &x) && cc_registry_host_parse(b, &arena, &y) &&
           cc_text_equal(x.host, y.host) && x.port == y.port;
}

const char *cc_image_ref_below(const struct cc_image_ref *ref, const struct cc_registry_base *base) {
    size_t length = strlen(base->path);

    if (!cc_registry_host_equal(ref->host, base->host) || strncmp(ref->repository, base->path, length) != 0)
        return NULL;
    const char *rest = ref->repository + length;

    if (!*base->path || !*rest)
        return rest;
    return *rest == '/' ? rest + 1 : NULL;
}
