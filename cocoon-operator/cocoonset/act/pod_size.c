#include "cocoonset/act/pod_size.h"

#include "base/json.h"
#include "base/text.h"
#include "guest/reclaim.h"
#include "meta/keys.h"
#include "store/sizes.h"

static const char *annotation_of(const json_t *pod, const char *key) {
    return cc_text_or(cc_json_text(cc_json_path(pod, "metadata", "annotations", NULL), key), "");
}

static bool boots_image(const json_t *pod) {
    return cc_text_equal_fold(annotation_of(pod, CC_KEY_MODE), "run") ||
           cc_text_equal_fold(annotation_of(pod, CC_KEY_OS), "macos");
}

/* Without a registry nothing tells whether that guest was counted, and only one node can resume it. */
static bool resumes_locally(struct op_pass *pass, const json_t *pod) {
    const struct cc_guest_status *guest =
        op_guests_find(&pass->guests, cc_json_text(cc_json_member(pod, "metadata"), "name"));

    return !op_pass_registry(pass) &&
           ((guest && guest->hibernated) || op_reclaim_has(&pass->record, annotation_of(pod, CC_KEY_VM_NAME)));
}

/* The size that the guest brings with it. */
CC_YIELDS static int find_size(struct op_pass *pass, const struct op_tag *snapshot, const json_t *pod,
                               struct cc_guest_size *ret, struct cc_err *err) {
    struct cc_snapshot_owner user = op_pass_owner(pass);

    if (snapshot) {
        *ret = snapshot->size;
    } else if (resumes_locally(pass, pod)) {
        *ret = (struct cc_guest_size){0};
    } else if (*annotation_of(pod, CC_KEY_FORK_FROM) && cc_guest_size_of_pod(pass->pods.main->pod).is_counted) {
        *ret = cc_guest_size_of_pod(pass->pods.main->pod);
    } else if (boots_image(pod) || !op_pass_registry(pass)) {
        *ret = cc_guest_size_make(0, 0);
    } else {
        /* Templates are outside the fence of op_pass_registry. */
        return op_template_size(pass->controller->options.registry, &user, annotation_of(pod, CC_KEY_IMAGE), ret, err);
    }
    return 0;
}

/* cc_stated_memory of the container after admission. */
static int64_t admitted_memory(const struct cc_resources *resources, const struct op_limit_ranges *ranges) {
    if (cc_resource_get(&resources->limits, "memory"))
        return cc_stated_memory(resources);
    if (ranges->default_limit > 0)
        return ranges->default_limit;
    return cc_resource_get(&resources->requests, "memory") ? cc_stated_memory(resources) : ranges->default_request;
}

static bool states_too_little(const json_t *pod, struct cc_guest_size size, int64_t stated_bytes) {
    return size.memory_bytes > 0 ? cc_memory_exceeds(size.memory_bytes, stated_bytes)
                                 : stated_bytes == 0 && boots_image(pod);
}

/* Fills in the defaults of *size that the pod then states. */
CC_YIELDS static int enlarge(struct op_pass *pass, const struct cc_resources *resources, struct cc_guest_size *size,
                             json_t *pod, struct cc_err *err) {
    struct op_cocoonset *controller = pass->controller;
    struct cc_guest_size defaults = cc_guest_size_default(annotation_of(pod, CC_KEY_OS));
    int rc = op_limit_ranges_read(controller->options.kube, op_pass_namespace(pass), &pass->limit_ranges, err);

    if (rc == 0)
        rc = op_pod_resources_detect(controller->options.kube, &controller->pod_resources, err);
    if (rc != 0 || !states_too_little(pod, *size, admitted_memory(resources, &pass->limit_ranges)))
        return rc;
    if (size->memory_bytes == 0)
        size->memory_bytes = defaults.memory_bytes;
    if (size->cpus == 0 && cc_resource_units(cc_resource_get(&resources->requests, "cpu")) == 0 &&
        cc_resource_units(cc_resource_get(&resources->limits, "cpu")) == 0)
        size->cpus = defaults.cpus;
    cc_pod_state_size(pod, resources, *size);
    /* A LimitRange's maximum for containers has to apply to the guest. */
    if (pass->limit_ranges.apply || controller->pod_resources == OP_POD_RESOURCES_DROPPED)
        cc_pod_move_size_to_container(pod);
    return 0;
}

/* A CPU limit of "0" passes every quota, and the node reads it as no limit. */
static void replace_zero_cpu_limit(struct op_pass *pass, struct cc_guest_size size, json_t *pod) {
    json_t *resources = cc_json_member(json_array_get(cc_json_path(pod, "spec", "containers", NULL), 0), "resources");
    const char *limit = cc_json_text(cc_json_member(resources, "limits"), "cpu");

    if (!limit || cc_resource_units(limit) > 0)
        return;
    int64_t cpus = size.cpus > 0 ? size.cpus : cc_guest_size_default(annotation_of(pod, CC_KEY_OS)).cpus;
    json_t *stated cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s}, s:{s:s}}", "limits", "cpu", cc_arena_printf(&pass->arena, "%lld", (long long)cpus),
                  "requests", "cpu", "0");

    json_object_update_recursive(resources, stated);
}

int op_pod_size_apply(struct op_pass *pass, const struct cc_resources *resources, const struct op_tag *snapshot,
                      json_t *pod, struct cc_err *err) {
    struct cc_guest_size size;
    int rc = find_size(pass, snapshot, pod, &size, err);

    if (rc != 0 || !size.is_counted)
        return rc;
    if (states_too_little(pod, size, cc_stated_memory(resources)))
        rc = enlarge(pass, resources, &size, pod, err);
    replace_zero_cpu_limit(pass, size, pod);
    cc_json_set_text(cc_json_path(pod, "metadata", "annotations", NULL), CC_KEY_GUEST_SIZE,
                     cc_guest_size_encode(size, &pass->arena));
    return rc;
}
