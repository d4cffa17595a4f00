#include "retention/uses.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"

#define REFERENCE_BYTES_MAX 1024 /* more than a host, a repository, a tag and a digest can have */

static void add_use(json_t *uses, const char *namespace, const char *name, size_t length) {
    if (!json_object_getn(uses, name, length))
        json_object_setn_new_nocheck(uses, name, length, json_object());
    json_object_set_nocheck(json_object_getn(uses, name, length), namespace, json_true());
}

/* Whatever its registry: in doubt the snapshot is needed. Adds the repository, that with the tag, and the digest. */
static void add_repository(json_t *uses, const char *namespace, const char *reference) {
    if (!reference || strlen(reference) > REFERENCE_BYTES_MAX)
        return;
    const char *slash = strrchr(reference, '/'), *start = slash ? slash + 1 : reference, *at = strchr(start, '@');
    add_use(uses, namespace, start, strcspn(start, ":@"));
    add_use(uses, namespace, start, strcspn(start, "@"));
    if (at)
        add_use(uses, namespace, at + 1, strlen(at + 1));
}

static void add_images(json_t *uses, const char *namespace, const json_t *items) {
    for (size_t i = 0; i < json_array_size(items); i++)
        add_repository(uses, namespace, cc_json_text(json_array_get(items, i), "image"));
}

static const char *metadata_text(const json_t *object, const char *key) {
    return cc_text_or(cc_json_text(cc_json_member(object, "metadata"), key), "");
}

static int add_object(void *ctx, const json_t *object, struct cc_err *err) {
    const json_t *annotations = cc_json_path(object, "metadata", "annotations", NULL);
    const char *namespace = metadata_text(object, "namespace");
    json_t *uses = ctx;

    if (cc_json_text(object, CC_OBJECT_UNREADABLE))
        return cc_err_set(err, CC_INVALID, "%s", cc_json_text(object, CC_OBJECT_UNREADABLE));
    add_repository(uses, namespace, cc_json_text(annotations, CC_KEY_VM_NAME));
    add_repository(uses, namespace, cc_json_text(annotations, CC_KEY_IMAGE));
    add_repository(uses, namespace, cc_json_text(cc_json_path(object, "spec", "agent", NULL), "image"));
    add_images(uses, namespace, cc_json_path(object, "spec", "toolboxes", NULL));
    add_images(uses, namespace, cc_json_path(object, "status", "members", NULL));
    return 0;
}

static int add_set(void *ctx, const json_t *set, struct cc_err *err) {
    char *key cc_cleanup(cc_free_p) =
        cc_xasprintf("%s/%s", metadata_text(set, "namespace"), metadata_text(set, "name"));

    add_use(ctx, metadata_text(set, "namespace"), key, strlen(key));
    return add_object(ctx, set, err);
}

int op_uses_add(json_t *uses, const struct cc_kube *kube, const struct cc_kube_resource *kind, struct cc_err *err) {
    struct cc_kube_selection all = {.resource = kind, .namespace = ""};
    return cc_kube_list(kube, &all, kind == &cc_cocoonset_resource ? add_set : add_object, NULL, uses, NULL, err);
}

static bool is_used(const json_t *uses, const char *name, const char *readers) {
    const char *namespace;
    json_t *unused;

    json_object_foreach (json_object_get(uses, name), namespace, unused)
        if (cc_has_item(readers, "*") || cc_has_item(readers, namespace))
            return true;
    return false;
}

bool op_uses_need(const json_t *uses, const struct op_retention_record *record, const char *readers) {
    char *image cc_cleanup(cc_free_p) = cc_xasprintf("%s:%s", record->vm_name, record->tag);
    return cc_wall_is_set(record->deleted)
               ? is_used(uses, record->set, readers) || is_used(uses, record->vm_name, readers)
               : is_used(uses, image, readers) || is_used(uses, record->digest, readers);
}

bool op_is_image_of_a_set(const struct cc_cache *sets, const char *vm_name, const char *tag,
                          const struct op_stored *stored) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_object_list all cc_cleanup(cc_object_list_done) = {0};
    json_t *uses cc_cleanup(cc_json_decref_p) = json_object();

    cc_cache_list(sets, &all);
    for (size_t i = 0; i < all.count; i++) {
        const struct cc_cocoonset *set = cc_cocoonset_of(all.items[i]);

        if (cc_object_is_deleting(&set->base.meta))
            continue;
        add_repository(uses, set->base.meta.namespace, set->agent.image);
        for (size_t k = 0; k < set->toolbox_count; k++)
            add_repository(uses, set->base.meta.namespace, set->toolboxes[k].image);
    }
    return op_uses_need(uses, &(struct op_retention_record){.vm_name = vm_name, .tag = tag, .digest = stored->digest},
                        op_readers_of(stored, &arena));
}
