#include "api/cocoonset.h"

#include <stddef.h>
#include <stdio.h>

#include "api/cocoonset_internal.h"
#include "api/decode_internal.h"
#include "api/mounts.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/lean_meta.h"

const struct cc_kube_resource cc_cocoonset_resource = {.api_version = "cocoonset.cocoonstack.io/v1",
                                                       .kind = "CocoonSet",
                                                       .plural = "cocoonsets",
                                                       .namespaced = true,
                                                       .decode = cc_cocoonset_decode};

static const struct cc_api_field SET_FIELDS[] = {
    {"suspend", CC_API_BOOL, offsetof(struct cc_cocoonset, suspend)},
    {"snapshotPolicy", CC_API_TEXT, offsetof(struct cc_cocoonset, snapshot_policy)},
    {"hibernatePolicy", CC_API_TEXT, offsetof(struct cc_cocoonset, hibernate_policy)},
    {"disruptionPolicy", CC_API_TEXT, offsetof(struct cc_cocoonset, disruption_policy)},
    {"nodePool", CC_API_TEXT, offsetof(struct cc_cocoonset, node_pool)},
    {"snapshotCompatibilityClass", CC_API_TEXT, offsetof(struct cc_cocoonset, snapshot_class)},
    {"nodeName", CC_API_TEXT, offsetof(struct cc_cocoonset, node_name)},
    {"fromSnapshot", CC_API_TEXT, offsetof(struct cc_cocoonset, from_snapshot)},
    {"denyIngress", CC_API_BOOL, offsetof(struct cc_cocoonset, denies_ingress)},
    {"confirmEgress", CC_API_BOOL, offsetof(struct cc_cocoonset, confirms_egress)},
    {"egress", CC_API_JSON, offsetof(struct cc_cocoonset, egress)},
};
static const struct cc_api_field AGENT_FIELDS[] = {
    {"replicas", CC_API_INT32, offsetof(struct cc_agent_spec, replicas)},
    {"image", CC_API_TEXT, offsetof(struct cc_agent_spec, image)},
    {"mode", CC_API_TEXT, offsetof(struct cc_agent_spec, mode)},
    {"envFrom", CC_API_ENV_FROM, offsetof(struct cc_agent_spec, env_from)},
    {"env", CC_API_ENV, offsetof(struct cc_agent_spec, env)},
    {"expandEnv", CC_API_BOOL, offsetof(struct cc_agent_spec, expands_env)},
    {"command", CC_API_JSON, offsetof(struct cc_agent_spec, command)},
    {"args", CC_API_JSON, offsetof(struct cc_agent_spec, args)},
    {"workingDir", CC_API_JSON, offsetof(struct cc_agent_spec, working_dir)},
    {"readinessProbe", CC_API_JSON, offsetof(struct cc_agent_spec, readiness_probe)},
    {"mounts", CC_API_JSON, offsetof(struct cc_agent_spec, vm.mounts)},
    {"serviceAccountName", CC_API_TEXT, offsetof(struct cc_agent_spec, service_account)},
};
static const struct cc_api_field VM_FIELDS[] = {
    {"os", CC_API_TEXT, offsetof(struct cc_vm_options, os)},
    {"backend", CC_API_TEXT, offsetof(struct cc_vm_options, backend)},
    {"connType", CC_API_TEXT, offsetof(struct cc_vm_options, conn_type)},
    {"network", CC_API_TEXT, offsetof(struct cc_vm_options, network)},
    {"forcePull", CC_API_BOOL, offsetof(struct cc_vm_options, force_pull)},
    {"noDirectIO", CC_API_BOOL, offsetof(struct cc_vm_options, no_direct_io)},
    {"probePort", CC_API_INT32, offsetof(struct cc_vm_options, probe_port)},
    {"guestAgentTimeoutSeconds", CC_API_QUANTITY, offsetof(struct cc_vm_options, agent_timeout)},
    {"lockRootPassword", CC_API_JSON, offsetof(struct cc_vm_options, lock_root_password)},
    {"storage", CC_API_QUANTITY, offsetof(struct cc_vm_options, storage)},
    {"resources", CC_API_RESOURCES, offsetof(struct cc_vm_options, resources)},
    {"ports", CC_API_JSON, offsetof(struct cc_vm_options, ports)},
};
static const struct cc_api_field TOOLBOX_FIELDS[] = {
    {"name", CC_API_TEXT, offsetof(struct cc_toolbox_spec, name)},
    {"image", CC_API_TEXT, offsetof(struct cc_toolbox_spec, image)},
    {"mode", CC_API_TEXT, offsetof(struct cc_toolbox_spec, mode)},
    {"staticIP", CC_API_TEXT, offsetof(struct cc_toolbox_spec, static_ip)},
    {"staticVMID", CC_API_TEXT, offsetof(struct cc_toolbox_spec, static_vm_id)},
    {"vncPort", CC_API_INT32, offsetof(struct cc_toolbox_spec, vnc_port)},
};

static int decode_agent(const json_t *spec, struct cc_arena *arena, struct cc_agent_spec *agent, struct cc_err *err) {
    const json_t *object;
    int rc = cc_api_read_object(spec, "spec", "agent", &object, err);

    if (rc == 0)
        rc = cc_api_read_fields(object, "spec.agent", AGENT_FIELDS, CC_ARRAY_LENGTH(AGENT_FIELDS), arena, agent, err);
    if (rc == 0)
        rc = cc_api_read_fields(object, "spec.agent", VM_FIELDS, CC_ARRAY_LENGTH(VM_FIELDS), arena, &agent->vm, err);
    if (rc == 0)
        agent->vm.mounts = cc_mounts_canonical(agent->vm.mounts, arena);
    return rc;
}

static int decode_toolbox(const json_t *item, size_t index, struct cc_arena *arena, struct cc_toolbox_spec *toolbox,
                          struct cc_err *err) {
    char path[48];
    int rc;

    snprintf(path, sizeof path, "spec.toolboxes[%zu]", index);
    if (!json_is_object(item))
        return cc_err_set(err, CC_INVALID, "%s: must be an object", path);
    rc = cc_api_read_fields(item, path, TOOLBOX_FIELDS, CC_ARRAY_LENGTH(TOOLBOX_FIELDS), arena, toolbox, err);
    if (rc == 0)
        rc = cc_api_read_fields(item, path, VM_FIELDS, CC_ARRAY_LENGTH(VM_FIELDS), arena, &toolbox->vm, err);
    return rc;
}

static int decode_toolboxes(const json_t *spec, struct cc_arena *arena, struct cc_cocoonset *set, struct cc_err *err) {
    const json_t *array = cc_json_member(spec, "toolboxes");
    size_t count = json_array_size(array);

    if (array && !json_is_array(array))
        return cc_err_set(err, CC_INVALID, "spec.toolboxes: must be a list");
    /* A list that is cut short would read as toolboxes that left the spec, and those are deleted. */
    if (count > CC_TOOLBOXES_MAX)
        return cc_err_set(err, CC_INVALID, "spec.toolboxes: %zu items, at most %d are accepted", count,
                          CC_TOOLBOXES_MAX);
    if (count == 0)
        return 0;
    set->toolboxes = CC_ARENA_ARRAY(arena, struct cc_toolbox_spec, count);
    for (size_t i = 0; i < count; i++) {
        int rc = decode_toolbox(json_array_get(array, i), i, arena, &set->toolboxes[i], err);
        if (rc < 0)
            return rc;
        set->toolbox_count++;
    }
    return 0;
}

/* Gives every text of an absent spec its "". */
static int decode_spec(const json_t *spec, struct cc_arena *arena, struct cc_cocoonset *set, struct cc_err *err) {
    int rc = cc_api_read_fields(spec, "spec", SET_FIELDS, CC_ARRAY_LENGTH(SET_FIELDS), arena, set, err);

    if (rc == 0)
        rc = decode_agent(spec, arena, &set->agent, err);
    if (rc == 0)
        rc = decode_toolboxes(spec, arena, set, err);
    cc_json_strmap(cc_json_path(spec, "podMetadata", "labels", NULL), arena, &set->pod_labels);
    cc_json_strmap(cc_json_path(spec, "podMetadata", "annotations", NULL), arena, &set->pod_annotations);
    cc_cocoonset_snapshot_spec_decode(spec, arena, set);
    set->has_spec = rc == 0 && spec != NULL;
    return rc;
}

static size_t count_annotation_bytes(const json_t *json) {
    json_t *annotations = cc_json_path(json, "metadata", "annotations", NULL), *value;
    const char *key;
    size_t bytes = 0;

    json_object_foreach (annotations, key, value)
        bytes += strlen(key) + json_string_length(value);
    return bytes;
}

static struct cc_reboot_status decode_reboot_status(const json_t *json, struct cc_arena *arena) {
    return (struct cc_reboot_status){.id = cc_api_text(json, "id", arena),
                                     .phase = cc_api_text(json, "phase", arena),
                                     .reason = cc_api_text(json, "reason", arena),
                                     .message = cc_api_text(json, "message", arena),
                                     .is_synced = cc_json_bool(json, "synced")};
}

/* A claim takes the pool's place as the owner. */
static bool is_warm(const struct cc_cocoonset *set) {
    const struct cc_owner_reference *owner = cc_object_controller(&set->base.meta);

    return owner && cc_text_equal(owner->kind, "CocoonPool");
}

static int decode_members(const json_t *json, struct cc_cocoonset *set, struct cc_err *err) {
    struct cc_arena *arena = &set->base.arena;
    const json_t *spec;
    int rc = cc_lean_meta_decode(json, NULL, arena, &set->base.meta, err);

    if (rc < 0)
        return rc;
    set->annotation_bytes = count_annotation_bytes(json);
    rc = cc_api_read_object(json, "", "spec", &spec, err);
    if (rc == 0)
        rc = decode_spec(spec, arena, set, err);
    /* The deletion path needs no spec, and a set that it cannot read would keep its finalizer for ever. */
    if (rc < 0 && cc_object_is_deleting(&set->base.meta)) {
        set->toolbox_count = 0;
        rc = decode_spec(NULL, arena, set, err);
    }
    if (rc < 0)
        return rc;
    /* A pool's default, which also holds for the warm sets that it made without the field. An edit would fail them. */
    if (is_warm(set) && !cc_json_member(spec, "denyIngress"))
        set->denies_ingress = true;
    cc_cocoonset_status_decode(cc_json_member(json, "status"), arena, &set->status);
    cc_restore_status_decode(cc_json_path(json, "status", "fromSnapshot", NULL), arena, &set->origin_status);
    cc_restore_status_decode(cc_json_path(json, "status", "restore", NULL), arena, &set->restore_status);
    set->reboot_status = decode_reboot_status(cc_json_path(json, "status", "reboot", NULL), arena);
    cc_cocoonset_sandbox_decode(set->has_spec ? spec : NULL, cc_json_member(json, "status"), arena, set);
    if (set->has_spec)
        cc_cocoonset_find_unreadable(spec, set);
    /* A copy counts as a set without a spec until the operator has completed it, but already uses its snapshot. */
    if (set->has_spec && cc_json_member(spec, "copyOf") && !cc_json_member(spec, "agent")) {
        set->from_snapshot = cc_api_text(cc_json_member(spec, "copyOf"), "snapshotName", arena);
        set->has_spec = false;
    }
    return 0;
}

bool cc_cocoonset_is_suspended(const struct cc_cocoonset *set) {
    return set->suspend || cc_cocoonset_is_restoring(set) || !cc_text_is_empty(set->activity.suspend_reason);
}

bool cc_cocoonset_is_idle_suspended(const struct cc_cocoonset *set) {
    return !set->suspend && !cc_cocoonset_is_restoring(set) &&
           cc_text_equal(set->activity.suspend_reason, CC_SUSPEND_IDLE);
}

int cc_cocoonset_decode(const json_t *json, struct cc_object **ret, struct cc_err *err) {
    struct cc_cocoonset *set = CC_NEW(struct cc_cocoonset);
    int rc;

    set->base.references = 1;
    rc = decode_members(json, set, err);
    if (rc < 0) {
        cc_object_unref(&set->base);
        return rc;
    }
    *ret = &set->base;
    return 0;
}
