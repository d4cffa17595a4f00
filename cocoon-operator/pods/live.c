#include "pods/live.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/state_loss.h"
#include "meta/vm_spec.h"

bool op_pod_is_awake(const struct cc_pod *pod) {
    struct cc_lifecycle lifecycle;
    cc_lifecycle_parse(&pod->base.meta.annotations, &lifecycle);
    /* A hibernation that is under way runs to its end, whatever the annotation says by now: the tag that it has pushed
     * is then the only copy. After a failure the VM may be stopped although the pod still shows it running. */
    return cc_pod_vm_is_live(pod) && !cc_pod_is_hibernating(pod) &&
           !cc_text_equal(lifecycle.state, CC_STATE_HIBERNATING) &&
           !cc_text_equal(lifecycle.state, CC_STATE_HIBERNATED) && !cc_text_equal(lifecycle.state, CC_STATE_FAILED);
}

int op_read_live(const struct cc_kube *kube, const struct cc_kube_ref *ref, const struct cc_object **ret,
                 struct cc_err *err) {
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *object = NULL;
    int rc = cc_kube_get(kube, ref, &json, err);
    if (rc == 0)
        rc = ref->resource->decode(json, &object, err);
    *ret = object;
    return rc == CC_NOT_FOUND ? 0 : rc;
}

int op_read_live_pod(const struct cc_kube *kube, const char *namespace, const char *name, const struct cc_pod **ret,
                     struct cc_err *err) {
    const struct cc_object *object;
    int rc = op_read_live(kube, &(struct cc_kube_ref){&cc_pod_resource, namespace, name, NULL}, &object, err);
    *ret = cc_pod_of(object);
    return rc;
}

struct listing {
    const struct cc_kube_resource *resource;
    struct cc_object_list *list;
};

CC_YIELDS static int add_item(void *ctx, const json_t *item, struct cc_err *err) {
    struct listing *to = ctx;
    struct cc_object *object = NULL;
    int rc = to->resource->decode(item, &object, err);
    if (rc != 0)
        return to->resource == &cc_pod_resource ? rc : 0;
    to->list->items = cc_xrealloc(to->list->items, (to->list->count + 1) * sizeof(const struct cc_object *));
    to->list->items[to->list->count++] = object;
    return 0;
}

static void start_again(void *ctx) {
    cc_object_list_done(((struct listing *)ctx)->list);
}

int op_list_live(const struct cc_kube *kube, const struct cc_kube_selection *selection, struct cc_object_list *ret,
                 struct cc_err *err) {
    *ret = (struct cc_object_list){0};
    return cc_kube_list(kube, selection, add_item, start_again, &(struct listing){selection->resource, ret}, NULL, err);
}

/* The node of a terminating pod may be about to write the tag. */
bool op_pod_still_runs(const struct cc_pod *pod, const struct cc_pod *now) {
    return now && cc_text_equal(now->base.meta.uid, pod->base.meta.uid) && op_pod_is_awake(now) &&
           !cc_object_is_deleting(&now->base.meta) && !cc_pod_has_id_of_lost_vm(now);
}

int op_confirm_awake(const struct cc_kube *kube, const struct cc_pod *pod, bool *ret, struct cc_err *err) {
    const struct cc_pod *live = NULL;
    int rc = op_read_live_pod(kube, pod->base.meta.namespace, pod->base.meta.name, &live, err);
    if (rc != 0)
        return rc;
    *ret = op_pod_still_runs(pod, live);
    cc_pod_unref(live);
    return 0;
}
