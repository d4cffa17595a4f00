/* The set's controller hibernates an idle guest only after status.service.holdingSince is set. So that field is cleared
 * before the slice gets the guest's address, and set only after the slice has lost it. */
#include "service/reconcile.h"

#include "base/json.h"
#include "base/text.h"
#include "service/objects.h"

#define NO_ACTIVATOR                                                                                                   \
    "a connection does not wake this set, because there is no activator: set activator.enabled in the chart"
#define NO_READY_ACTIVATOR "connections are refused, because no pod of the Deployment cocoon-activator is ready"

struct reconcile {
    struct op_service_context *context;
    struct cc_arena arena;
    const char *namespace, *name;
    const struct cc_cocoonset *set; /* NULL = gone; replaced by each write of its status */
    enum op_route route;
    const struct cc_pod *main;        /* a reference, or NULL */
    struct cc_object_list activators; /* the ready ones */
    int32_t holding_ports[CC_SERVICE_PORTS_MAX];
    const char *problem; /* the first refusal; NULL = none */
};

/* The Service or the slice. */
struct object {
    struct cc_cache *cache;
    struct cc_kube_ref ref;
    const struct cc_object *stored; /* NULL = none */
};

static void reconcile_done(struct reconcile *r) {
    cc_object_unref(r->set ? &r->set->base : NULL);
    cc_pod_unref(r->main);
    cc_object_list_done(&r->activators);
    cc_arena_done(&r->arena);
}

static void object_done(struct object *object) {
    cc_object_unref(object->stored);
}

/* Turns an error that only a person can correct into the set's message. */
static int note_refusal(struct reconcile *r, int rc, const struct cc_err *err) {
    if (rc != CC_DENIED && rc != CC_INVALID && rc != CC_LIMIT)
        return rc;
    if (!r->problem)
        r->problem = cc_arena_strdup(&r->arena, err->msg);
    return 0;
}

/* --- status ------------------------------------------------------------------------------------------------------- */

/* With the resource version: a suspend that began since the decision must not find holdingSince changed by it. */
CC_YIELDS static int patch_status(struct reconcile *r, json_t *take_service, struct cc_err *err) {
    struct cc_kube_ref ref = {&cc_cocoonset_resource, r->namespace, r->name, "status"};
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s},s:{s:o}}", "metadata", "resourceVersion", r->set->base.meta.resource_version, "status",
                  "service", take_service);
    json_t *answer cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *written = NULL;
    int rc = cc_kube_patch(r->context->options.kube, &ref, CC_PATCH_MERGE, patch, &answer, err);
    if (rc == 0)
        rc = cc_cocoonset_decode(answer, &written, err);
    if (rc != 0)
        return rc;
    cc_cache_observe(r->context->options.sets, written);
    cc_object_unref(&r->set->base);
    r->set = cc_cocoonset_of(written);
    return 0;
}

/* Also creates status.service, by which a restarted operator knows that the set may have objects to remove. */
CC_YIELDS static int write_status_before(struct reconcile *r, struct cc_err *err) {
    const struct cc_service *service = &r->set->service;
    json_t *ports cc_cleanup(cc_json_decref_p) = json_array();
    bool clears = r->route == OP_ROUTE_GUEST && cc_wall_is_set(service->holding_since);
    bool differs = clears || !service->has_status;

    for (size_t i = 0; i < service->port_count; i++) {
        differs |= r->holding_ports[i] != service->ports[i].holding_port;
        if (r->holding_ports[i] != 0)
            cc_json_append_new(ports, json_pack("{s:i,s:i}", "port", (int)service->ports[i].port, "holdingPort",
                                                (int)r->holding_ports[i]));
    }
    if (!differs && json_array_size(ports) == service->holding_port_count)
        return 0;
    json_t *fields = json_pack("{s:O?}", "ports", json_array_size(ports) > 0 ? ports : NULL);
    if (clears)
        cc_json_set_text(fields, "holdingSince", NULL);
    return patch_status(r, fields, err);
}

static bool begins_holding(const struct reconcile *r) {
    return r->route != OP_ROUTE_GUEST && !cc_wall_is_set(r->set->service.holding_since);
}

static const char *message_of(const struct reconcile *r) {
    if (r->problem)
        return r->problem;
    if (!r->context->activators)
        return r->set->idle.suspend_after_s > 0 ? NO_ACTIVATOR : NULL;
    return r->route == OP_ROUTE_HOLD && r->activators.count == 0 ? NO_READY_ACTIVATOR : NULL;
}

CC_YIELDS static int write_status_after(struct reconcile *r, bool has_left_guest, struct cc_err *err) {
    const char *message = message_of(r);
    bool is_new = !cc_text_equal(message, r->set->service.message), begins = has_left_guest && begins_holding(r);
    char now[CC_RFC3339_BYTES];

    if (!is_new && !begins)
        return 0;
    json_t *fields = json_object();
    cc_json_set_text(fields, "message", message);
    if (begins)
        cc_json_set_text(fields, "holdingSince", cc_rfc3339_micros(cc_now_wall(), now));
    int rc = patch_status(r, fields, err);
    if (rc == 0 && is_new && r->problem) {
        const struct cc_object_meta *meta = &r->set->base.meta;
        struct cc_event_object about = {&cc_cocoonset_resource, meta->namespace, meta->name, meta->uid,
                                        meta->resource_version};
        cc_event_record(r->context->options.events, &about, CC_EVENT_WARNING, OP_EVENT_SERVICE_FAILED, "%s", message);
    }
    return rc;
}

/* --- objects ------------------------------------------------------------------------------------------------------ */

static struct object cached(struct reconcile *r, struct cc_cache *cache, const struct cc_kube_resource *resource,
                            const char *name) {
    return (struct object){cache, {resource, r->namespace, name, NULL}, cc_cache_get(cache, r->namespace, name)};
}

static int take_answer(struct object *object, const json_t *answer, struct cc_err *err) {
    struct cc_object *decoded = NULL;
    int rc = answer ? object->ref.resource->decode(answer, &decoded, err) : 0;
    if (rc != 0)
        return rc;
    cc_object_unref(object->stored);
    object->stored = decoded;
    if (decoded)
        cc_cache_observe(object->cache, decoded);
    return 0;
}

CC_YIELDS static int read_live(struct reconcile *r, struct object *object, struct cc_err *err) {
    json_t *answer cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_kube_get(r->context->options.kube, &object->ref, &answer, err);
    return rc == 0 || rc == CC_NOT_FOUND ? take_answer(object, answer, err) : rc;
}

static bool is_ours(const struct reconcile *r, const struct object *object) {
    return object->stored && op_service_object_is_ours(object->stored, r->name);
}

/* A Service is patched, since it has fields that the API server and users set. */
CC_YIELDS static int write_object(struct reconcile *r, struct object *object, json_t *wanted, struct cc_err *err) {
    const struct cc_kube *kube = r->context->options.kube;
    json_t *answer cc_cleanup(cc_json_decref_p) = NULL;
    int rc;

    if (!object->stored) {
        rc = cc_kube_create(kube, &object->ref, wanted, &answer, err);
    } else {
        cc_json_set_text(cc_json_member(wanted, "metadata"), "resourceVersion", object->stored->meta.resource_version);
        rc = object->ref.resource == &op_slice_resource
                 ? cc_kube_update(kube, &object->ref, wanted, &answer, err)
                 : cc_kube_patch(kube, &object->ref, CC_PATCH_MERGE, wanted, &answer, err);
    }
    return rc == 0 ? take_answer(object, answer, err) : rc;
}

/* must_confirm: the cache is not proof enough that the object is as wanted. INVALID when it is somebody else's. */
CC_YIELDS static int ensure(struct reconcile *r, struct object *object, json_t *take_wanted, bool must_confirm,
                            struct cc_err *err) {
    json_t *wanted cc_cleanup(cc_json_decref_p) = take_wanted;
    int rc = 0;

    if (!object->stored || (must_confirm && op_service_object_matches(object->stored, wanted)))
        rc = read_live(r, object, err);
    if (rc != 0)
        return rc;
    if (object->stored && !is_ours(r, object))
        return cc_err_set(err, CC_INVALID,
                          "create %s %s/%s: one of that name exists and does not belong to this CocoonSet; delete it, "
                          "or remove spec.service",
                          object->ref.resource->kind, r->namespace, object->ref.name);
    return object->stored && op_service_object_matches(object->stored, wanted) ? 0
                                                                               : write_object(r, object, wanted, err);
}

/* must_confirm: the cache is not proof enough that there is none. */
CC_YIELDS static int remove_object(struct reconcile *r, struct object *object, bool must_confirm, struct cc_err *err) {
    int rc = !object->stored && must_confirm ? read_live(r, object, err) : 0;
    if (rc != 0 || !is_ours(r, object))
        return rc;
    struct cc_kube_delete_options options = {.uid = object->stored->meta.uid, .grace_s = -1};
    rc = cc_kube_delete(r->context->options.kube, &object->ref, &options, err);
    return rc == CC_NOT_FOUND ? 0 : rc;
}

/* *ret_is_current: no slice of ours has endpoints other than the decided ones. */
CC_YIELDS static int write_objects(struct reconcile *r, bool *ret_is_current, struct cc_err *err) {
    struct object service cc_cleanup(object_done) = cached(r, r->context->services, &op_service_resource, r->name);
    int rc = note_refusal(r, ensure(r, &service, op_service_build(r->set), false, err), err);
    if (rc != 0)
        return rc;
    struct object slice cc_cleanup(object_done) =
        cached(r, r->context->slices, &op_slice_resource, op_slice_name(r->name, &r->arena));
    if (is_ours(r, &service)) {
        struct op_endpoints endpoints = {r->route, r->main, &r->activators, r->holding_ports};
        rc = ensure(r, &slice, op_slice_build(r->set, &endpoints), begins_holding(r), err);
        *ret_is_current = rc == 0;
        if (rc == 0 || note_refusal(r, rc, err) != 0)
            return rc;
    }
    /* It would add endpoints to somebody else's Service, or keep an address that may become another guest's. */
    rc = remove_object(r, &slice, begins_holding(r), err);
    *ret_is_current = rc == 0 || !slice.stored;
    return note_refusal(r, rc, err);
}

/* --- the three cases ---------------------------------------------------------------------------------------------- */

static void decide(struct reconcile *r) {
    size_t ready = 0;

    r->main = op_cached_main(r->context->options.pods, r->set);
    r->route = op_route_of(r->set, r->main, cc_now_wall());
    if (r->context->activators)
        cc_cache_list(r->context->activators, &r->activators);
    for (size_t i = 0; i < r->activators.count; i++) {
        if (op_pod_is_endpoint(cc_pod_of(r->activators.items[i])))
            r->activators.items[ready++] = r->activators.items[i];
        else
            cc_object_unref(r->activators.items[i]);
    }
    r->activators.count = ready;
}

CC_YIELDS static int keep_service(struct reconcile *r, struct cc_err *err) {
    struct op_service_context *context = r->context;
    bool is_current = false;
    struct cc_err ports_error = {0};
    int ports_rc = 0;

    if (context->activators)
        ports_rc = note_refusal(r, op_holding_ports_get(&context->ports, r->set, r->holding_ports, &ports_error),
                                &ports_error);
    decide(r);
    int rc = write_status_before(r, err);
    if (rc == 0)
        rc = write_objects(r, &is_current, err);
    if (rc == 0)
        rc = write_status_after(r, is_current, err);
    /* Last, so that a ledger that cannot be written does not leave the endpoints behind. */
    if (rc == 0 && ports_rc != 0)
        *err = ports_error;
    return rc != 0 ? rc : ports_rc;
}

CC_YIELDS static int remove_slice(struct reconcile *r, bool must_confirm, struct cc_err *err) {
    struct object slice cc_cleanup(object_done) =
        cached(r, r->context->slices, &op_slice_resource, op_slice_name(r->name, &r->arena));
    return remove_object(r, &slice, must_confirm, err);
}

CC_YIELDS static int remove_service(struct reconcile *r, struct cc_err *err) {
    struct object service cc_cleanup(object_done) = cached(r, r->context->services, &op_service_resource, r->name);
    bool has_status = r->set->service.has_status;
    int rc = remove_slice(r, has_status, err);
    if (rc == 0)
        rc = remove_object(r, &service, has_status, err);
    return rc == 0 && has_status ? patch_status(r, json_null(), err) : rc;
}

int op_service_reconcile(struct op_service_context *context, const char *key, struct cc_reconcile_result *ret,
                         struct cc_err *err) {
    struct reconcile r cc_cleanup(reconcile_done) = {.context = context};
    int rc;

    cc_object_key_split(key, &r.arena, &r.namespace, &r.name);
    r.set = cc_cocoonset_of(cc_cache_get(context->options.sets, r.namespace, r.name));
    /* The garbage collector removes the Service, unless the deletion orphans it. A slice that nobody updates must go.
     */
    if (!r.set || cc_object_is_deleting(&r.set->base.meta))
        rc = remove_slice(&r, false, err);
    else
        rc = r.set->service.port_count > 0 ? keep_service(&r, err) : remove_service(&r, err);
    ret->requeue = rc == CC_CONFLICT || rc == CC_EXISTS || rc == CC_NOT_FOUND;
    ret->requeue_after_ms = rc == 0 && r.problem ? OP_SERVICE_RETRY_MS : 0;
    return ret->requeue ? 0 : rc;
}
