#include "store/image_owners.h"

#include "base/json.h"
#include "base/text.h"
#include "kube/backoff.h"
#include "obs/log.h"
#include "oci/image_owners.h"

CC_NO_YIELD static void on_namespace(void *ctx, const struct cc_object *old, const struct cc_object *namespace,
                                     bool initial CC_UNUSED) {
    struct op_image_owners *owners = ctx;

    if (!namespace || (old && cc_text_equal(old->meta.uid, namespace->meta.uid)) ||
        json_object_get(owners->pending, namespace->meta.name))
        return;
    cc_json_set_text(owners->pending, namespace->meta.name, namespace->meta.uid);
    cc_event_set(&owners->has_pending);
}

void op_image_owners_init(struct op_image_owners *owners, const struct cc_registry *registry,
                          struct cc_cache *namespaces) {
    *owners = (struct op_image_owners){.registry = registry, .pending = json_object()};
    cc_cache_add_handler(namespaces, on_namespace, owners);
}

void op_image_owners_done(struct op_image_owners *owners) {
    cc_json_decref_p(&owners->pending);
}

/* One list spares a new leader the requests for each namespace. After a failure it makes those. */
CC_YIELDS static void skip_recorded(struct op_image_owners *owners) {
    const struct cc_registry *registry = owners->registry;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};

    if (registry->ops->list_tags(registry->ctx, CC_IMAGE_OWNERS_REPOSITORY, &arena, &tags, &(struct cc_err){0}) != 0)
        return;
    for (size_t i = 0; i < tags.count; i++)
        json_object_del(owners->pending, tags.items[i]);
}

/* A name that fails goes to the end, so that it holds up no other. */
CC_YIELDS static int record_next(struct op_image_owners *owners, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *name = cc_arena_strdup(&arena, json_object_iter_key(json_object_iter(owners->pending)));
    const char *uid = cc_json_text_dup(owners->pending, name, &arena);
    int rc = cc_image_owner_record(owners->registry, name, uid, err);

    json_object_del(owners->pending, name);
    if (rc != 0)
        cc_json_set_text(owners->pending, name, uid);
    return rc;
}

int op_image_owners_run(void *arg, struct cc_err *err) {
    struct op_image_owners *owners = arg;
    struct cc_kube_backoff backoff = {0};

    skip_recorded(owners);
    while (cc_event_wait(&owners->has_pending, err) == 0) {
        struct cc_err why = {0};

        if (json_object_size(owners->pending) == 0) {
            cc_event_clear(&owners->has_pending);
        } else if (record_next(owners, &why) != 0) {
            if (!cc_fiber_is_canceled())
                cc_log_warn("recording the owner of a namespace's images failed, trying again",
                            CC_KV("error", why.msg));
            if (cc_sleep_ms(cc_kube_backoff_next(&backoff), err) != 0)
                break;
        }
    }
    return CC_CANCELED;
}
