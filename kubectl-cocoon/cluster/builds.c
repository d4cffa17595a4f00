#include "cluster/builds.h"

#include <string.h>

#include "api/cocoonsnapshot.h"
#include "base/alloc.h"
#include "base/text.h"
#include "cluster/cluster.h"

const char *kc_build_name_of_key(const char *key) {
    return cc_text_starts_with(key, KC_KEY_BUILD_NAME_PREFIX) ? key + strlen(KC_KEY_BUILD_NAME_PREFIX) : NULL;
}

const struct cc_object *kc_builds_current(const struct cc_object_list *snapshots, const char *name) {
    char *key cc_cleanup(cc_free_p) = cc_xasprintf(KC_KEY_BUILD_NAME_PREFIX "%s", name);
    const struct cc_object *current = NULL;
    int64_t highest = 0;

    for (size_t i = 0; i < snapshots->count; i++) {
        const struct cc_object_meta *meta = &snapshots->items[i]->meta;
        int64_t number = 0;

        if (cc_object_is_deleting(meta) || !cc_parse_int64(cc_strmap_text(&meta->labels, key), 0, INT64_MAX, &number))
            continue;
        if (!current || number > highest || (number == highest && strcmp(meta->name, current->meta.name) > 0)) {
            current = snapshots->items[i];
            highest = number;
        }
    }
    return current;
}

int kc_builds_list(struct kc_app *app, const char *name, struct cc_object_list *ret, struct cc_err *err) {
    char *key cc_cleanup(cc_free_p) = cc_xasprintf(KC_KEY_BUILD_NAME_PREFIX "%s", name);

    return cc_name_is_label_value(name) ? kc_list(app, &cc_cocoonsnapshot_resource, key, ret, err) : 0;
}
