#include "cocoonset/act/placement.h"

#include <string.h>

#include "api/node.h"
#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/pass/pod_writes.h"
#include "cocoonset/pass/set_writes.h"
#include "meta/memory_pressure.h"
#include "meta/node_fit.h"
#include "meta/platform.h"
#include "meta/pod_factory.h"
#include "meta/pod_reason.h"
#include "obs/log.h"
#include "oci/snapshot.h"
#include "pods/live.h"

#define RECHECK_MS 15000 /* neither a Node's labels nor the registry start a reconcile */
#define AVOIDANCE_WEIGHT 100

/* --- the set's record --------------------------------------------------------------------------------------------- */

static json_t *load(const struct op_pass *pass) {
    const char *text = op_pass_set_annotation(pass, OP_KEY_PLATFORM_REFUSALS);
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;

    if (*text)
        cc_ignore(cc_json_parse(text, strlen(text), OP_REFUSALS_BYTES_MAX, &json, NULL), "nodes refuse again");
    return json_is_object(json) ? json_incref(json) : json_object();
}

CC_YIELDS static int store(struct op_pass *pass, const json_t *refusals, struct cc_err *err) {
    char *text cc_cleanup(cc_free_p) = json_object_size(refusals) > 0 ? cc_json_dump(refusals) : NULL;

    if (text && strlen(text) > OP_REFUSALS_BYTES_MAX)
        return cc_err_set(err, CC_LIMIT, "annotation " OP_KEY_PLATFORM_REFUSALS " is full");
    if (cc_text_equal(text ? text : "", op_pass_set_annotation(pass, OP_KEY_PLATFORM_REFUSALS)))
        return 0;
    return op_pass_annotate_set(pass, OP_KEY_PLATFORM_REFUSALS, text, err);
}

/* An image's tag may be pushed again, so its refusal holds for one pod only. */
static bool is_obsolete(struct op_pass *pass, const char *pod_name, struct cc_refusal refusal) {
    const struct op_owned_pod *owned = op_pods_find(&pass->pods, pod_name);

    if (!*refusal.platform || !op_is_managed_slot(pass->set, pod_name))
        return true;
    return owned && (op_pod_has_vm(owned->pod) ||
                     (!cc_digest_is_valid(refusal.source) &&
                      cc_text_equal(cc_pod_annotation(owned->pod, CC_KEY_PLATFORM), refusal.platform)));
}

CC_YIELDS static int forget_obsolete(struct op_pass *pass, struct cc_err *err) {
    json_t *refusals cc_cleanup(cc_json_decref_p) = load(pass), *value;
    json_t *kept cc_cleanup(cc_json_decref_p) = json_object();
    const char *pod_name;

    json_object_foreach (refusals, pod_name, value)
        if (!is_obsolete(pass, pod_name, cc_refusal_parse(json_string_value(value), &pass->arena)))
            json_object_set(kept, pod_name, value);
    return store(pass, kept, err);
}

/* Returns an object whose keys are the nodes that the pod has left for lack of memory within OP_FULL_NODE_MS, or NULL.
 * It is valid until the next yield. */
static json_t *full_nodes_of(const struct op_pass *pass, const char *pod_name) {
    const struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);
    json_t *nodes = notes ? json_object_get(notes->full_nodes, pod_name) : NULL, *left;
    const char *name;
    void *next;

    json_object_foreach_safe (nodes, next, name, left) {
        if (cc_mono_diff_ms(cc_now_mono(), (struct cc_mono){json_integer_value(left)}) >= OP_FULL_NODE_MS)
            json_object_del(nodes, name);
    }
    return nodes;
}

static void note_full_node(struct op_pass *pass, const struct cc_pod *pod) {
    struct op_set_notes *notes = op_notes_put(&pass->controller->notes, pass->set);
    const char *name = pod->base.meta.name;

    if (!notes)
        return;
    if (!notes->full_nodes)
        notes->full_nodes = json_object();
    if (!json_object_get(notes->full_nodes, name))
        cc_json_set_new(notes->full_nodes, name, json_object());
    cc_json_set_int(json_object_get(notes->full_nodes, name), pod->node_name, cc_now_mono().ns);
}

/* --- new pods ----------------------------------------------------------------------------------------------------- */

/* spec.nodeName overrides placement. */
static bool is_pinned(const struct op_pass *pass, const char *role) {
    return !cc_text_is_empty(pass->set->node_name) && cc_text_equal(role, cc_role_name(CC_ROLE_IS_MAIN));
}

void op_avoid_full_nodes(struct op_pass *pass, const struct op_tag *snapshot, json_t *pod) {
    json_t *nodes = full_nodes_of(pass, cc_json_text(json_object_get(pod, "metadata"), "name"));
    json_t *spec = json_object_get(pod, "spec"), *left;
    const char *name;

    /* A sub-agent without a snapshot is forked on its main's node. */
    if (json_object_size(nodes) == 0 || (!snapshot && cc_json_text(spec, "nodeName")) ||
        cc_json_path(spec, "affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution", NULL))
        return;
    json_t *fields = json_array();

    json_object_foreach (nodes, name, left)
        cc_json_append_new(fields,
                           json_pack("{s:s,s:s,s:[s]}", "key", "metadata.name", "operator", "NotIn", "values", name));
    cc_pod_place(pod, NULL, NULL);
    cc_json_set_new(spec, "affinity",
                    json_pack("{s:{s:[{s:i,s:{s:o}}]}}", "nodeAffinity",
                              "preferredDuringSchedulingIgnoredDuringExecution", "weight", AVOIDANCE_WEIGHT,
                              "preference", "matchFields", fields));
}

void op_place_by_platform(struct op_pass *pass, const struct op_tag *snapshot, json_t *pod) {
    json_t *refusals cc_cleanup(cc_json_decref_p) = load(pass), *metadata = json_object_get(pod, "metadata");
    struct cc_refusal refusal = cc_refusal_parse(cc_json_text(refusals, cc_json_text(metadata, "name")), &pass->arena);
    const char *image = cc_json_text(cc_json_member(metadata, "annotations"), CC_KEY_IMAGE);
    const char *learned = cc_text_equal(refusal.source, snapshot ? snapshot->id.digest : image) ? refusal.platform : "";
    const char *needed = cc_platform_union(snapshot ? snapshot->platform : NULL, learned, &pass->arena);
    const char *bound = cc_json_text(json_object_get(pod, "spec"), "nodeName");

    if (!op_pass_registry(pass) || is_pinned(pass, cc_json_text(cc_json_member(metadata, "labels"), CC_KEY_ROLE)))
        return;
    /* A sub-agent stays bound to its main's node, unless the two are known to need different hosts. */
    if (bound) {
        const char *of_main = cc_pod_annotation(pass->pods.main->pod, CC_KEY_PLATFORM);

        if (!snapshot || (!*learned && !*cc_platform_missing(needed, of_main, &pass->arena)))
            return;
        cc_pod_place(pod, NULL, cc_arena_strdup(&pass->arena, bound));
    }
    cc_platform_require(needed, pod);
}

/* --- refused pods ------------------------------------------------------------------------------------------------- */

static bool lacks_memory(const struct cc_pod *pod) {
    return cc_pod_reason(pod) == CC_POD_REASON_MEMORY_PRESSURE;
}

static bool is_refused(const struct op_pass *pass, const struct cc_pod *pod) {
    return op_guest_state_of(pod) == OP_GUEST_STARTING && cc_pod_is_lifecycle_failed(pod) && !op_pod_has_vm(pod) &&
           (cc_pod_reason(pod) == CC_POD_REASON_OTHER_PLATFORM || cc_pod_reason(pod) == CC_POD_REASON_NOT_LOADED ||
            lacks_memory(pod)) &&
           op_is_managed_slot(pass->set, pod->base.meta.name) &&
           !cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_DISCARD_SNAPSHOT) &&
           !is_pinned(pass, cc_strmap_text(&pod->base.meta.labels, CC_KEY_ROLE));
}

bool op_has_candidate_node(const struct op_pass *pass, const struct cc_pod *pod, const char *platform) {
    struct cc_object_list nodes cc_cleanup(cc_object_list_done) = {0};

    if (pass->controller->options.virtual_nodes)
        cc_cache_list(pass->controller->options.virtual_nodes, &nodes);
    for (size_t i = 0; i < nodes.count; i++)
        if (cc_node_may_serve(cc_node_of(nodes.items[i]), pod, platform))
            return true;
    return false;
}

/* Extends the platform so that the next pod avoids this node, and the nodes that failed to load the snapshot earlier. A
 * load may fail for a transient reason, so the pod stays and its node retries, unless another node can run it. */
CC_YIELDS static int exclude_node(struct op_pass *pass, const struct cc_pod *pod, const char **platform,
                                  struct cc_err *err) {
    struct cc_arena *arena = &pass->arena;
    bool is_not_loaded = cc_pod_reason(pod) == CC_POD_REASON_NOT_LOADED;
    const struct cc_object *node;
    int rc = op_read_live(pass->controller->options.kube,
                          &(struct cc_kube_ref){.resource = &cc_node_resource, .name = pod->node_name}, &node, err);

    if (**platform)
        *platform =
            cc_platform_union(*platform, cc_platform_exclusions(cc_pod_annotation(pod, CC_KEY_PLATFORM), arena), arena);
    if (**platform && node && is_not_loaded)
        *platform = cc_platform_union(*platform, cc_platform_other_kind(&node->meta.labels, arena), arena);
    if (node && !cc_platform_excludes(*platform, &node->meta.labels))
        rc = cc_err_set(err, CC_UNAVAILABLE, "the labels of Node %s do not show what it lacks", pod->node_name);
    if (rc == 0 && is_not_loaded && !op_has_candidate_node(pass, pod, *platform))
        rc = cc_err_set(err, CC_UNAVAILABLE, "no other kind of host is available");
    cc_object_unref(node);
    return rc;
}

/* The pod leads to the host's copy, which may be the only one, or newer than the registry's. */
CC_YIELDS static int check_registry_has(struct op_pass *pass, const struct cc_pod *pod, const char *digest,
                                        struct cc_err *err) {
    const char *vm_name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
    struct op_choice found;
    int rc = op_memory_look_up(pass, pod->base.meta.name, vm_name, (struct op_source_facts){0}, &found, err);

    if (rc != 0)
        return rc;
    if ((found.source != OP_SOURCE_TAG && found.source != OP_SOURCE_RECORDED) ||
        !cc_text_equal(found.stored->id.digest, digest))
        return cc_err_set(err, CC_UNAVAILABLE, "the registry lacks the snapshot that the node has");
    return cc_snapshot_check_blobs(op_pass_registry(pass), vm_name, found.stored->id.digest, err);
}

/* A node writes to the pod before each attempt, so the delete of an unchanged pod interrupts none. */
CC_YIELDS static int replace(struct op_pass *pass, const struct cc_pod *pod, struct cc_err *err) {
    struct cc_refusal refusal = cc_refusal_parse(cc_pod_annotation(pod, CC_KEY_PLATFORM_REFUSAL), &pass->arena);
    bool is_of_image =
        cc_text_equal(refusal.source, cc_pod_annotation(pod, CC_KEY_IMAGE)) && !cc_pod_may_hold_guest(pod);
    json_t *refusals cc_cleanup(cc_json_decref_p) = load(pass);
    int rc = exclude_node(pass, pod, &refusal.platform, err);

    if (rc == 0 && !is_of_image)
        rc = check_registry_has(pass, pod, refusal.source, err);
    if (rc == 0)
        rc = op_pass_confirm_set(pass, err);
    if (rc != 0)
        return rc;
    if (!is_of_image)
        op_pass_record(pass, cc_pod_annotation(pod, CC_KEY_VM_NAME), OP_VM_ON_POD_GONE);
    cc_json_set_text(refusals, pod->base.meta.name, cc_refusal_encode(refusal, &pass->arena));
    rc = store(pass, refusals, err);
    if (rc == 0)
        rc = op_pass_store(pass, err);
    if (rc == 0)
        rc = op_pass_delete_pod(pass, pod, true, err);
    if (rc == 0)
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_RESUMING_ELSEWHERE,
                      "pod %s is replaced, because node %s cannot resume its snapshot; it needs %s",
                      pod->base.meta.name, pod->node_name, cc_platform_describe(refusal.platform, &pass->arena));
    return rc;
}

/* Nodes do not publish their available memory, so any that has no pressure and has not refused the pod may serve. */
static bool may_fit_elsewhere(const struct op_pass *pass, const struct cc_pod *pod, const char *platform) {
    struct cc_object_list nodes cc_cleanup(cc_object_list_done) = {0};
    const json_t *full = full_nodes_of(pass, pod->base.meta.name);

    if (!pass->controller->options.virtual_nodes || pod->required_hostname_count > 0 ||
        json_object_get(full, pod->node_name) || json_object_size(full) >= OP_FULL_NODES_MAX)
        return false;
    cc_cache_list(pass->controller->options.virtual_nodes, &nodes);
    for (size_t i = 0; i < nodes.count; i++) {
        const struct cc_node *node = cc_node_of(nodes.items[i]);
        const char *name = node->base.meta.name;

        if (!cc_text_equal(name, pod->node_name) && !json_object_get(full, name) &&
            !cc_node_has_memory_pressure(node) && cc_node_may_serve(node, pod, platform))
            return true;
    }
    return false;
}

/* Replaces a pod that its node has refused for lack of memory. The refusal names the snapshot, or none for a new
 * guest. */
CC_YIELDS static int replace_for_memory(struct op_pass *pass, const struct cc_pod *pod, struct cc_err *err) {
    struct cc_refusal refusal = cc_refusal_parse(cc_pod_annotation(pod, CC_KEY_PLATFORM_REFUSAL), &pass->arena);
    bool is_new =
        !*refusal.platform && !cc_pod_may_hold_guest(pod) && !*cc_pod_annotation(pod, CC_KEY_EXPECTS_SNAPSHOT);

    if ((is_new && *cc_pod_annotation(pod, CC_KEY_FORK_FROM)) ||
        !may_fit_elsewhere(pass, pod, cc_pod_annotation(pod, CC_KEY_PLATFORM))) {
        op_pass_recheck_after(pass, RECHECK_MS);
        return 0;
    }
    int rc = is_new ? 0 : check_registry_has(pass, pod, refusal.source, err);

    if (rc == 0)
        rc = op_pass_confirm_set(pass, err);
    if (rc == 0 && !is_new)
        op_pass_record(pass, cc_pod_annotation(pod, CC_KEY_VM_NAME), OP_VM_ON_POD_GONE);
    if (rc == 0)
        rc = op_pass_store(pass, err);
    if (rc == 0)
        rc = op_pass_delete_pod(pass, pod, true, err);
    if (rc != 0)
        return rc;
    note_full_node(pass, pod);
    op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_RESUMING_ELSEWHERE,
                  "pod %s is replaced, because node %s lacks the memory for its guest, and another node may have it",
                  pod->base.meta.name, pod->node_name);
    return 0;
}

int op_step_refusals(struct op_pass *pass, struct cc_err *err) {
    int rc = forget_obsolete(pass, err);

    if (!op_pass_registry(pass) || !pass->set->has_spec || cc_cocoonset_is_suspended(pass->set))
        return rc;
    for (size_t i = 0; i < pass->pods.count && rc == 0; i++) {
        const struct cc_pod *pod = pass->pods.items[i].pod;

        if (is_refused(pass, pod))
            rc = lacks_memory(pod) ? replace_for_memory(pass, pod, err) : replace(pass, pod, err);
        if (rc == 0 || rc == CC_CONFLICT || rc == CC_CANCELED || pass->written.has_store_failed)
            continue;
        cc_log_warn("a pod stays on a node that cannot resume it", CC_KV("pod", pod->base.meta.name),
                    CC_KV("error", err->msg));
        op_pass_recheck_after(pass, RECHECK_MS);
        *err = (struct cc_err){0};
        rc = 0;
    }
    return rc == 0 ? 0 : cc_err_wrap(err, "resume on another kind of host");
}
