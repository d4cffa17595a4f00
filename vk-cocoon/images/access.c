#include "images/access.h"

#include "oci/image_lookup.h"

/* Neither an outage nor the deletion of our own image may select a stranger's at Docker Hub. */
CC_YIELDS static int locate(const struct vk_image_sources *sources, struct vk_image_cache *cache, const char *namespace,
                            const char *key, bool force, struct cc_arena *arena, struct cc_image_ref *ref,
                            struct cc_err *err) {
    int rc = cc_image_look_up(sources->own, &sources->own_base, namespace, arena, ref, err);

    if (rc == CC_CANCELED)
        return rc;
    if (!ref->relative)
        return 0;
    if (rc == 0 && force)
        vk_image_cache_remove(cache, VK_IMAGE_PLACES, key);
    const char *earlier = force ? NULL : vk_image_cache_get(cache, VK_IMAGE_PLACES, key, arena);

    if (earlier)
        return cc_image_ref_parse(earlier, arena, ref, err);
    return rc == 0 ? 0 : (err->code = CC_UNAVAILABLE);
}

int vk_image_admit(const struct vk_image_sources *sources, struct vk_image_cache *cache, const char *namespace,
                   const char *image, bool force, struct cc_arena *arena, struct vk_image_access *ret,
                   struct cc_err *err) {
    const struct cc_registry_base *own = sources->own ? &sources->own_base : NULL;
    struct cc_image_ref ref;
    int rc = cc_image_ref_parse(image, arena, &ref, err);

    *ret = (struct vk_image_access){.name = image, .namespace = namespace};
    if (rc != 0)
        return rc;
    const char *place =
        own && ref.relative ? cc_arena_printf(arena, "%s %s %s", namespace, ref.relative, ref.reference) : NULL;

    if (place && locate(sources, cache, namespace, place, force, arena, &ref, err) != 0)
        return err->code;
    const char *full_name = cc_image_ref_format(&ref, arena);

    ret->is_given = cc_image_is_given(&sources->grants, own, namespace, &ref);
    ret->is_official = cc_image_is_official(&ref);
    ret->is_own = own && cc_image_own_repository(&ref, own);
    ret->remedy = cc_arena_printf(
        arena, "an administrator can add %s to " CC_IMAGE_GRANTS_VALUE " (" CC_IMAGE_GRANTS_VARIABLE ")",
        cc_image_grant_for(namespace, &ref, arena));
    if (ret->is_own && !ret->is_given)
        return cc_err_set(err, CC_DENIED,
                          "namespace %s was not given this image of Cocoon's registry; %s, or run `kubectl cocoon "
                          "image load` for this namespace. A snapshot needs mode=clone",
                          namespace, ret->remedy);
    if (place && ret->is_own) {
        ret->name = full_name;
        vk_image_cache_set(cache, VK_IMAGE_PLACES, place, full_name);
    }
    ret->key = ret->is_given ? full_name : cc_arena_printf(arena, "public %s", full_name);
    return 0;
}
