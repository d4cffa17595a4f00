#include "oci/image_grants.h"

#include <string.h>

#include "base/text.h"

#define NAMESPACE_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789-"
#define OWNED "namespaces"
#define SHARED "shared"

static bool parse_item(const char *item, struct cc_arena *arena, struct cc_image_grant *ret) {
    size_t length = strspn(item, NAMESPACE_CHARACTERS);
    struct cc_url url;

    if (length > 0 && item[length] == '=') {
        ret->namespace = cc_arena_strndup(arena, item, length);
        item += length + 1;
    }
    return cc_registry_base_parse(item, arena, &ret->base, NULL) == 0 &&
           cc_registry_host_parse(ret->base.host, arena, &url);
}

int cc_image_grants_parse(const char *text, struct cc_arena *arena, struct cc_image_grants *ret, struct cc_err *err) {
    char *items = cc_arena_strdup(arena, text), *rest = NULL;

    *ret = (struct cc_image_grants){.items = CC_ARENA_ARRAY(arena, struct cc_image_grant, strlen(text) / 2 + 1)};
    for (char *item = strtok_r(items, ", ", &rest); item; item = strtok_r(NULL, ", ", &rest))
        if (!parse_item(item, arena, &ret->items[ret->count++]))
            return cc_err_set(err, CC_INVALID,
                              CC_IMAGE_GRANTS_VARIABLE ": \"%s\" is not [NAMESPACE=][http://]HOST[:PORT][/PATH]", item);
    return 0;
}

static char separator_of(const struct cc_registry_base *own) {
    return cc_registry_host_equal(own->host, CC_DOCKER_HUB_INDEX) ? '_' : '/';
}

const char *cc_image_place(const struct cc_registry_base *own, const char *folder, const char *name,
                           struct cc_arena *arena) {
    char *place = cc_arena_strdup(arena, folder ? cc_arena_printf(arena, OWNED "/%s/%s", folder, name)
                                                : cc_arena_printf(arena, SHARED "/%s", name));
    char separator = separator_of(own);

    for (char *at = strchr(place, '/'); at; at = strchr(at + 1, '/'))
        *at = separator;
    return place;
}

/* What follows the folder; NULL if the repository is not in it. */
static const char *below(const char *repository, const char *folder, char separator) {
    size_t length = strlen(folder);

    return cc_text_starts_with(repository, folder) && repository[length] == separator ? repository + length + 1 : NULL;
}

bool cc_image_has_owner(const struct cc_registry_base *own, const char *repository) {
    const char *rest = below(repository, OWNED, separator_of(own));

    return rest && strchr(rest, separator_of(own));
}

bool cc_image_is_official(const struct cc_image_ref *ref) {
    return cc_is_docker_hub(ref->host) && below(ref->repository, "library", '/');
}

static bool applies(const struct cc_image_grant *item, const char *namespace) {
    return !item->namespace || !namespace || cc_text_equal(item->namespace, namespace);
}

const char *cc_image_folder_of(const struct cc_registry_base *own, const struct cc_image_ref *ref,
                               struct cc_arena *arena) {
    const char *relative = own ? cc_image_ref_below(ref, own) : NULL;

    if (!relative || !cc_image_has_owner(own, relative))
        return NULL;
    const char *folder = relative + strlen(OWNED "/");

    return cc_arena_strndup(arena, folder, (size_t)(strchr(folder, separator_of(own)) - folder));
}

bool cc_image_is_given(const struct cc_image_grants *grants, const struct cc_registry_base *own, const char *namespace,
                       const struct cc_image_ref *ref) {
    const char *relative = own ? cc_image_ref_below(ref, own) : NULL;
    bool has_owner = relative && cc_image_has_owner(own, relative);

    if (relative ? below(relative, SHARED, separator_of(own)) != NULL : cc_image_is_official(ref))
        return true;
    for (size_t i = 0; i < grants->count; i++) {
        const char *rest = cc_image_ref_below(ref, &grants->items[i].base);

        if (rest && applies(&grants->items[i], namespace) && (!has_owner || strlen(rest) < strlen(relative)))
            return true;
    }
    return false;
}

const char *cc_image_grant_for(const char *namespace, const struct cc_image_ref *ref, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%s=%s/%s", namespace, cc_is_docker_hub(ref->host) ? CC_DOCKER_HUB_SHORT : ref->host,
                           ref->repository);
}

bool cc_image_grants_open(const struct cc_image_grants *grants, const char *namespace, const struct cc_image_ref *ref,
                          const char *host, int port) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_url url;

    for (size_t i = 0; i < grants->count; i++) {
        const struct cc_registry_base *base = &grants->items[i].base;

        if (applies(&grants->items[i], namespace) && (!*base->path || cc_image_ref_below(ref, base)) &&
            cc_registry_host_parse(base->host, &arena, &url) && cc_text_equal(url.host, host) &&
            (url.port == port || (!url.has_port && port == 80)))
            return true;
    }
    return false;
}

bool cc_image_host_is_plain(const struct cc_image_grants *grants, const struct cc_registry_base *own,
                            const char *host) {
    for (size_t i = 0; i < grants->count; i++)
        if (grants->items[i].base.is_plain_http && cc_registry_host_equal(grants->items[i].base.host, host))
            return true;
    return own && own->is_plain_http && cc_registry_host_equal(own->host, host);
}
