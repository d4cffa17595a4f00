#include "images/tenant.h"

#include "aio/fiber.h"
#include "api/namespace.h"
#include "meta/snapshot_owner.h"
#include "oci/image_owners.h"

/* So that a 403 is not mistaken for a refusal of the pod. */
static int retried(struct cc_err *err) {
    return err->code == CC_CANCELED ? CC_CANCELED : (err->code = CC_UNAVAILABLE);
}

CC_YIELDS static int read_uids(const struct cc_kube *kube, const char *name, struct cc_arena *arena, const char **ret,
                               struct cc_err *err) {
    struct cc_object_meta namespace;
    CC_DEADLINE_MS(VK_IMAGE_TENANT_READ_MS);

    if (cc_namespace_read(kube, name, arena, &namespace, err) != 0)
        return err->code;
    if (!*namespace.uid)
        return cc_err_set(err, CC_NOT_FOUND, "namespace %s no longer exists", name);
    *ret = cc_namespace_uids(&namespace, arena);
    return 0;
}

/* A record never changes, so the host's copy serves while the registry fails, or has lost the record. */
CC_YIELDS static int read_owner(const struct cc_registry *registry, struct vk_image_cache *cache, const char *namespace,
                                struct cc_arena *arena, const char **ret, struct cc_err *err) {
    int rc = cc_image_owner_read(registry, namespace, arena, ret, err);

    if (rc == 0 && **ret) {
        vk_image_cache_set(cache, VK_IMAGE_OWNERS, namespace, *ret);
        return 0;
    }
    const char *known = rc == CC_CANCELED ? NULL : vk_image_cache_get(cache, VK_IMAGE_OWNERS, namespace, arena);

    if (!known)
        return rc;
    *ret = known;
    return 0;
}

int vk_image_tenant_read(const struct vk_image_sources *sources, struct vk_image_cache *cache, const char *namespace,
                         struct cc_arena *arena, struct vk_image_tenant *ret, struct cc_err *err) {
    struct vk_image_tenant tenant = {.namespace = namespace};
    const char *owner = "", *uids = "";
    int rc = sources->kube ? read_owner(sources->own, cache, namespace, arena, &owner, err) : 0;

    if (rc == CC_DENIED || rc == CC_INVALID)
        tenant.doubt = *err;
    else if (rc != 0 || (*owner && read_uids(sources->kube, namespace, arena, &uids, err) != 0))
        return retried(err);
    tenant.folders = cc_image_folders(namespace, uids, owner, arena);
    *ret = tenant;
    return 0;
}
