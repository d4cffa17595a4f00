#include "images/reference.h"

#include <ctype.h>
#include <string.h>

#include "base/codec.h"
#include "base/text.h"
#include "http/url.h"

#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789.-:[]"

static char *normal_host(const char *host, struct cc_arena *arena) {
    char *lower = cc_arena_strdup(arena, host);

    for (char *at = lower; *at; at++)
        *at = (char)tolower((unsigned char)*at);
    if (cc_text_equal(lower, "docker.io") || cc_text_equal(lower, "registry-1.docker.io"))
        return cc_arena_strdup(arena, VK_DOCKER_HUB);
    return lower;
}

static bool parse_host(const char *host, struct cc_arena *arena, struct cc_url *ret) {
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

int vk_image_ref_parse(const char *name, struct cc_arena *arena, struct vk_image_ref *ret, struct cc_err *err) {
    if (strlen(name) > VK_IMAGE_NAME_BYTES_MAX)
        return cc_err_set(err, CC_INVALID, "the name is longer than %d bytes", VK_IMAGE_NAME_BYTES_MAX);
    char *text = cc_arena_strdup(arena, name), *digest = cut(text, '@');
    size_t first = strcspn(text, "/");
    bool has_host = text[first] == '/' && (strcspn(text, ".:") < first || cc_text_starts_with(text, "localhost/"));
    char *repository = has_host ? text + first + 1 : text, *tag = cut(repository, ':');
    struct cc_url url;

    *ret = (struct vk_image_ref){.host = has_host ? normal_host(cc_arena_strndup(arena, text, first), arena)
                                                  : VK_DOCKER_HUB,
                                 .repository = repository,
                                 .reference = cc_text_or(digest, cc_text_or(tag, CC_TAG_LATEST)),
                                 .relative = has_host ? NULL : repository};
    if (cc_text_equal(ret->host, VK_DOCKER_HUB) && !strchr(repository, '/'))
        ret->repository = cc_arena_printf(arena, "library/%s", repository);
    if (!parse_host(ret->host, arena, &url) || !cc_ref_is_relative(repository) ||
        !cc_repository_is_valid(ret->repository) || (tag && (!cc_tag_is_valid(tag) || *tag == '.' || *tag == '-')) ||
        (digest && !cc_digest_is_valid(digest)))
        return cc_err_set(
            err, CC_INVALID,
            "the name is not [HOST[:PORT]/]REPOSITORY[:TAG][@sha256:HEX], with the repository in lower case");
    return 0;
}

const char *vk_image_ref_format(const struct vk_image_ref *ref, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%s/%s%c%s", ref->host, ref->repository, strchr(ref->reference, ':') ? '@' : ':',
                           ref->reference);
}

bool vk_registry_host_equal(const char *a, const char *b) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_url x, y;

    return parse_host(normal_host(a, &arena), &arena, &x) && parse_host(normal_host(b, &arena), &arena, &y) &&
           cc_text_equal(x.host, y.host) && x.port == y.port;
}

const char *vk_image_ref_below(const struct vk_image_ref *ref, const struct cc_registry_base *base) {
    size_t length = strlen(base->path);

    if (!vk_registry_host_equal(ref->host, base->host) || strncmp(ref->repository, base->path, length) != 0)
        return NULL;
    const char *rest = ref->repository + length;

    if (!*base->path || !*rest)
        return rest;
    return *rest == '/' ? rest + 1 : NULL;
}

int vk_registry_list_parse(const char *text, struct cc_arena *arena, struct vk_registry_list *ret, struct cc_err *err) {
    char *items = cc_arena_strdup(arena, text), *rest = NULL;
    struct cc_url url;

    *ret = (struct vk_registry_list){.items = CC_ARENA_ARRAY(arena, struct cc_registry_base, strlen(text) / 2 + 1)};
    for (char *item = strtok_r(items, ", ", &rest); item; item = strtok_r(NULL, ", ", &rest)) {
        struct cc_registry_base *base = &ret->items[ret->count++];

        if (cc_registry_base_parse(item, arena, base, NULL) != 0 ||
            !parse_host(normal_host(base->host, arena), arena, &url))
            return cc_err_set(err, CC_INVALID, "VK_ALLOWED_IMAGE_REGISTRIES: \"%s\" is not host[:port][/path]", item);
    }
    return 0;
}

bool vk_registry_list_covers(const struct vk_registry_list *list, const struct vk_image_ref *ref) {
    for (size_t i = 0; i < list->count; i++)
        if (vk_image_ref_below(ref, &list->items[i]))
            return true;
    return false;
}

bool vk_registry_list_opens(const struct vk_registry_list *list, const struct vk_image_ref *ref, const char *host,
                            int port) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_url url;

    for (size_t i = 0; i < list->count; i++) {
        const struct cc_registry_base *item = &list->items[i];

        if ((!*item->path || vk_image_ref_below(ref, item)) &&
            parse_host(normal_host(item->host, &arena), &arena, &url) && cc_text_equal(url.host, host) &&
            (url.port == port || (!url.has_port && port == 80)))
            return true;
    }
    return false;
}
