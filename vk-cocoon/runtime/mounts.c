#include "runtime/mounts.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "meta/mounts.h"
#include "meta/platform.h"
#include "oci/snapshot_config.h"
#include "runtime/image_name.h"

const char *vk_mounts_of_config(const json_t *config, struct cc_arena *arena) {
    const json_t *list = cc_json_member(config, "mounts");
    char *text cc_cleanup(cc_free_p) = json_is_array(list) ? cc_json_dump(list) : NULL;

    return text ? cc_arena_strdup(arena, text) : "";
}

const char *vk_mounts_of_config_text(const char *config, struct cc_arena *arena) {
    json_t *object cc_cleanup(cc_json_decref_p) = NULL;

    if (!config || cc_json_parse(config, strlen(config), CC_SNAPSHOT_ENGINE_BYTES_MAX, &object, NULL) != 0)
        return "";
    return vk_mounts_of_config(object, arena);
}

int vk_mounts_decode(const char *text, struct cc_arena *arena, struct cc_mounts *ret, struct cc_err *err) {
    struct cc_err why;

    if (cc_mounts_parse(text, arena, ret, &why) != 0)
        return cc_err_set(err, CC_PROTOCOL, "the snapshot's list of mounts is damaged: %s", why.msg);
    for (size_t i = 0; i < ret->count; i++) {
        struct vk_prepared image;

        if (!vk_prepared_parse(ret->items[i].prepared, &image) || !image.is_data)
            return cc_err_set(err, CC_PROTOCOL, "the snapshot's list of mounts is damaged: %s has no data image",
                              ret->items[i].mount_path);
    }
    return 0;
}

int vk_mounts_require(const struct vk_runtime *runtime, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_strlist traits =
        cc_platform_parse(runtime->ops->platform ? runtime->ops->platform(runtime->ctx) : NULL, &arena);

    if (cc_strlist_has(&traits, CC_TRAIT_MOUNTS))
        return 0;
    return cc_err_set(err, CC_UNSUPPORTED,
                      "the guest has mounts, and this host's runtime cannot attach them; use a host with the "
                      "cocoon-qemu of this release (Node label " CC_KEY_MOUNTS_IMAGES ")");
}
