#include "hibernation/collect.h"

#include "base/json.h"
#include "kube/patch.h"
#include "meta/vm_spec.h"
#include "pods/pending_copies.h"
#include "pods/versioned.h"
#include "store/fence.h"

static bool is_marked(const struct cc_object *object) {
    return object && *cc_strmap_text(&object->meta.annotations, OP_KEY_PENDING_TAG_WRITE);
}

CC_YIELDS static int write_mark(struct op_hibernation_pass *pass, const char *value, struct cc_err *err) {
    const struct op_hibernation_options *options = &pass->controller->options;
    const struct cc_object_meta *meta = &pass->hibernation->base.meta;
    struct cc_kube_ref ref = {&cc_cocoonhibernation_resource, meta->namespace, meta->name, NULL};
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(meta->uid);
    struct cc_object *newer = NULL;

    cc_patch_annotation(patch, OP_KEY_PENDING_TAG_WRITE, value);
    if (op_patch_versioned(options->kube, options->hibernations, &ref, meta, patch, &newer, err) != 0)
        return cc_err_wrap(err, "write annotation " OP_KEY_PENDING_TAG_WRITE);
    cc_object_unref(&pass->hibernation->base);
    pass->hibernation = cc_cocoonhibernation_of(newer);
    return 0;
}

CC_YIELDS static int mark(void *ctx, struct cc_err *err) {
    struct op_hibernation_pass *pass = ctx;
    json_object_del(pass->controller->marked_since, pass->hibernation->base.meta.uid);
    return is_marked(&pass->hibernation->base) ? 0 : write_mark(pass, "true", err);
}

int op_hibernation_collect(struct op_hibernation_pass *pass, struct op_collection *of, bool *ret_waits,
                           struct cc_err *err) {
    const char *namespace = cc_arena_strdup(&pass->arena, op_hibernation_namespace(pass));
    struct cc_strlist pins, names = {0};
    struct op_fence fence;
    int rc = op_list_pins(of, &pass->arena, &pins, err);

    *ret_waits = false;
    cc_strlist_add(&names, &pass->arena, of->vm_name);
    if (rc == 0 && pins.count > 0)
        rc = op_has_pending_copy(pass->controller->options.kube, namespace, &names, ret_waits, err);
    if (rc != 0 || *ret_waits)
        return rc;
    op_fence_init(&fence, of->registry, (struct op_tenant){.namespace = namespace}, NULL);
    fence.source = of->vm_name;
    if (pass->controller->options.late_write_ms > 0)
        fence.guard = (struct op_write_guard){mark, .ctx = pass};
    of->registry = &fence.port;
    rc = op_collect_guest(of, err);
    of->registry = fence.registry;
    if (is_marked(&pass->hibernation->base) && !fence.guard.has_late_unordered)
        cc_ignore(write_mark(pass, NULL, &(struct cc_err){0}), "a mark that stays only delays the next hibernate");
    *ret_waits = is_marked(&pass->hibernation->base);
    return rc;
}

int op_hibernation_await_removal(struct op_hibernation_pass *pass, int64_t *ret_wait_ms, struct cc_err *err) {
    const char *uid = pass->hibernation->base.meta.uid;
    struct cc_mono since = {cc_json_int(pass->controller->marked_since, uid, cc_now_mono().ns)};
    int64_t left_ms = pass->controller->options.late_write_ms - cc_mono_diff_ms(cc_now_mono(), since);

    *ret_wait_ms = 0;
    if (!is_marked(&pass->hibernation->base)) {
        json_object_del(pass->controller->marked_since, uid);
        return 0;
    }
    if (left_ms <= 0)
        return write_mark(pass, NULL, err);
    cc_json_set_int(pass->controller->marked_since, uid, since.ns);
    *ret_wait_ms = left_ms;
    return 0;
}

bool op_hibernation_is_removal_pending(struct op_hibernation_pass *pass) {
    const struct op_hibernation_options *options = &pass->controller->options;
    const struct cc_object_meta *pod = &pass->pod->base.meta;
    const struct cc_object *set = cc_cache_get(options->sets, pod->namespace, cc_owner_set(pod));
    struct cc_object_list named cc_cleanup(cc_object_list_done) = {0};
    bool is_pending = is_marked(set);

    cc_object_unref(set);
    cc_cache_by_index(options->hibernations, options->hibernations_by_pod, cc_object_key(pod, &pass->arena), &named);
    for (size_t i = 0; i < named.count; i++)
        is_pending |= is_marked(named.items[i]);
    return is_pending;
}
