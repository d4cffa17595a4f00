#include "oci/image_lookup.h"

#include <string.h>

#include "base/text.h"
#include "oci/image_reads.h"

static bool is_of_vm(const char *repository) {
    return cc_text_starts_with(repository, "vk-") && !strchr(repository, '/');
}

const char *cc_image_own_repository(const struct cc_image_ref *ref, const struct cc_registry_base *own) {
    const char *repository = ref->relative ? NULL : cc_image_ref_below(ref, own);

    return !cc_text_is_empty(repository) && !is_of_vm(repository) ? repository : NULL;
}

static void move_below(struct cc_image_ref *ref, const struct cc_registry_base *own, const char *repository,
                       struct cc_arena *arena) {
    ref->host = own->host;
    ref->repository = cc_arena_printf(arena, "%s%s%s", own->path, *own->path ? "/" : "", repository);
    ref->relative = NULL;
}

int cc_image_look_up(const struct cc_registry *registry, const struct cc_registry_base *own, const char *namespace,
                     struct cc_arena *arena, struct cc_image_ref *ref, struct cc_err *err) {
    if (!ref->relative || is_of_vm(ref->relative))
        return 0;
    if (cc_image_has_owner(own, ref->relative)) {
        move_below(ref, own, ref->relative, arena);
        return 0;
    }
    const char *places[] = {cc_image_place(own, namespace, ref->relative, arena),
                            cc_image_place(own, NULL, ref->relative, arena), ref->relative};
    const struct cc_registry images = cc_registry_for_images(registry);

    for (size_t i = 0; i < CC_ARRAY_LENGTH(places); i++) {
        bool is_present = false;
        int rc = images.ops->has_manifest(images.ctx, places[i], ref->reference, &is_present, NULL, NULL, err);

        /* Registries report an unknown repository in all three ways. */
        if (rc != 0 && rc != CC_NOT_FOUND && rc != CC_DENIED && rc != CC_INVALID)
            return rc;
        if (rc == 0 && is_present) {
            move_below(ref, own, places[i], arena);
            break;
        }
    }
    return 0;
}
