#include "images/access.h"

#include "base/text.h"
#include "images/tenant.h"
#include "meta/snapshot_owner.h"
#include "oci/image_lookup.h"

/* An image of the first namespace of this name comes before Docker Hub's. It is refused, which tells a user who has
 * pushed it to that folder what to do, and gives that user no stranger's image. */
CC_YIELDS static int look_up(const struct vk_image_sources *sources, const struct vk_image_tenant *tenant,
                             struct cc_arena *arena, struct cc_image_ref *ref, struct cc_err *err) {
    const struct cc_registry_base *own = &sources->own_base;
    const struct cc_image_ref written = *ref;

    for (size_t i = 0; i < tenant->folders.count; i++) {
        *ref = written;
        int rc = cc_image_look_up(sources->own, own, tenant->folders.items[i], arena, ref, err);

        if (rc != 0 || cc_image_folder_of(own, ref, arena))
            return rc;
    }
    if (!ref->relative || cc_strlist_has(&tenant->folders, tenant->namespace))
        return 0;
    return cc_image_look_up(sources->own, own, tenant->namespace, arena, ref, err);
}

/* Neither an outage nor the deletion of our own image may select a stranger's at Docker Hub. */
CC_YIELDS static int locate(const struct vk_image_sources *sources, struct vk_image_cache *cache,
                            const struct vk_image_tenant *tenant, const char *key, bool force, struct cc_arena *arena,
                            struct cc_image_ref *ref, struct cc_err *err) {
    int rc = look_up(sources, tenant, arena, ref, err);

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
    bool may_be_loaded = own && (ref.relative || cc_image_folder_of(own, &ref, arena));
    struct vk_image_tenant tenant = {0};

    if (may_be_loaded && vk_image_tenant_read(sources, cache, namespace, arena, &tenant, err) != 0)
        return err->code;
    const char *place = may_be_loaded && ref.relative
                            ? cc_arena_printf(arena, "%s %s %s", tenant.folders.items[0], ref.relative, ref.reference)
                            : NULL;

    if (place && locate(sources, cache, &tenant, place, force, arena, &ref, err) != 0)
        return err->code;
    const char *full_name = cc_image_ref_format(&ref, arena), *folder = cc_image_folder_of(own, &ref, arena);
    bool is_owner = folder && cc_strlist_has(&tenant.folders, folder);

    if (is_owner && tenant.doubt.code != 0)
        return cc_err_set(err, CC_UNAVAILABLE, "%s", tenant.doubt.msg);
    ret->is_given = is_owner || cc_image_is_given(&sources->grants, own, namespace, &ref);
    ret->is_official = cc_image_is_official(&ref);
    ret->is_own = own && cc_image_own_repository(&ref, own);
    ret->remedy = cc_arena_printf(
        arena, "an administrator can add %s to " CC_IMAGE_GRANTS_VALUE " (" CC_IMAGE_GRANTS_VARIABLE ")",
        cc_image_grant_for(namespace, &ref, arena));
    if (may_be_loaded && folder && !ret->is_given && cc_text_equal(folder, namespace))
        return cc_err_set(
            err, CC_DENIED,
            "it belongs to an earlier namespace of this name; an administrator can load it again, which stores it in "
            "the folder namespaces/%s, or name the earlier namespace's UID in the annotation " CC_KEY_ADOPT_NAMESPACES,
            tenant.folders.items[0]);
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
