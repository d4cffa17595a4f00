/* The status of a CocoonSet. */
#include "api/cocoonset_internal.h"

#include "api/conditions.h"
#include "api/decode_internal.h"
#include "api/summary.h"
#include "base/json.h"
#include "base/text.h"

static const char *const COUNTERS[] = {"readyAgents", "desiredAgents", "readyToolboxes", "desiredToolboxes"};

/* ---- From JSON ---- */

static void decode_agents(const json_t *array, struct cc_arena *arena, struct cc_cocoonset_status *ret) {
    size_t count = json_array_size(array);

    if (count == 0)
        return;
    ret->agents = CC_ARENA_ARRAY(arena, struct cc_agent_status, count);
    for (size_t i = 0; i < count; i++) {
        const json_t *item = json_array_get(array, i);
        struct cc_agent_status *agent = &ret->agents[ret->agent_count++];

        agent->slot = cc_api_int32(item, "slot", 0);
        agent->role = cc_api_text(item, "role", arena);
        agent->pod_name = cc_api_text(item, "podName", arena);
        agent->vm_name = cc_api_text(item, "vmName", arena);
        agent->vm_id = cc_api_text(item, "vmID", arena);
        agent->ip = cc_api_text(item, "ip", arena);
        agent->phase = cc_api_text(item, "phase", arena);
        agent->forked_from = cc_api_text(item, "forkedFrom", arena);
        agent->inputs.images = cc_api_text(cc_json_member(item, "inputs"), "images", arena);
        agent->inputs.variables = cc_api_text(cc_json_member(item, "inputs"), "variables", arena);
        agent->last_copy = cc_api_time(item, "lastCopyTime");
    }
}

static void decode_toolboxes(const json_t *array, struct cc_arena *arena, struct cc_cocoonset_status *ret) {
    size_t count = json_array_size(array);

    if (count == 0)
        return;
    ret->toolboxes = CC_ARENA_ARRAY(arena, struct cc_toolbox_status, count);
    for (size_t i = 0; i < count; i++) {
        const json_t *item = json_array_get(array, i);
        struct cc_toolbox_status *toolbox = &ret->toolboxes[ret->toolbox_count++];

        toolbox->name = cc_api_text(item, "name", arena);
        toolbox->pod_name = cc_api_text(item, "podName", arena);
        toolbox->vm_name = cc_api_text(item, "vmName", arena);
        toolbox->vm_id = cc_api_text(item, "vmID", arena);
        toolbox->ip = cc_api_text(item, "ip", arena);
        toolbox->phase = cc_api_text(item, "phase", arena);
        toolbox->conn_type = cc_api_text(item, "connType", arena);
        toolbox->vnc_port = cc_api_int32(item, "vncPort", 0);
        toolbox->last_copy = cc_api_time(item, "lastCopyTime");
    }
}

static void decode_guests(const json_t *array, struct cc_arena *arena, struct cc_cocoonset_status *ret) {
    size_t count = json_array_size(array);

    if (count == 0)
        return;
    ret->guests = CC_ARENA_ARRAY(arena, struct cc_guest_status, count);
    for (size_t i = 0; i < count; i++) {
        const json_t *item = json_array_get(array, i);
        struct cc_guest_status *guest = &ret->guests[ret->guest_count++];

        guest->pod_name = cc_api_text(item, "podName", arena);
        guest->pod_uid = cc_api_text(item, "podUID", arena);
        guest->first_pod_uid = cc_api_text(item, "firstPodUID", arena);
        guest->vm_id = cc_api_text(item, "vmID", arena);
        guest->node_name = cc_api_text(item, "nodeName", arena);
        guest->node_uid = cc_api_text(item, "nodeUID", arena);
        guest->hibernated = json_is_true(cc_json_member(item, "hibernated"));
        guest->hibernated_reason = cc_api_text(item, "hibernatedReason", arena);
        guest->size = cc_api_text(item, "size", arena);
        guest->network = cc_api_text(item, "network", arena);
        guest->snapshot = cc_api_text(item, "snapshot", arena);
        guest->is_host_lost = json_is_true(cc_json_member(item, "hostLost"));
    }
}

struct cc_loss_status *cc_losses_decode(const json_t *array, struct cc_arena *arena, size_t *ret_count) {
    size_t count = *ret_count = json_array_size(array);
    struct cc_loss_status *losses = count > 0 ? CC_ARENA_ARRAY(arena, struct cc_loss_status, count) : NULL;

    for (size_t i = 0; i < count; i++) {
        const json_t *item = json_array_get(array, i);
        struct cc_loss_status *loss = &losses[i];

        loss->pod_name = cc_api_text(item, "podName", arena);
        loss->vm_name = cc_api_text(item, "vmName", arena);
        loss->vm_id = cc_api_text(item, "vmID", arena);
        loss->cause = cc_api_text(item, "cause", arena);
        loss->message = cc_api_text(item, "message", arena);
        loss->time = cc_api_time(item, "time");
    }
    return losses;
}

void cc_cocoonset_status_decode(const json_t *json, struct cc_arena *arena, struct cc_cocoonset_status *ret) {
    ret->observed_generation = cc_json_int(json, "observedGeneration", 0);
    ret->phase = cc_api_text(json, "phase", arena);
    ret->ready_agents = cc_api_int32(json, "readyAgents", 0);
    ret->desired_agents = cc_api_int32(json, "desiredAgents", 0);
    ret->ready_toolboxes = cc_api_int32(json, "readyToolboxes", 0);
    ret->desired_toolboxes = cc_api_int32(json, "desiredToolboxes", 0);
    ret->replicas = cc_api_int32(json, "replicas", 0);
    ret->selector = cc_api_text(json, "selector", arena);
    ret->summary = cc_summary_decode(cc_json_member(json, "summary"), arena);
    ret->lacks_counters = false;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(COUNTERS); i++)
        ret->lacks_counters |= !cc_json_member(json, COUNTERS[i]);
    decode_agents(cc_json_member(json, "agents"), arena, ret);
    decode_guests(cc_json_member(json, "guests"), arena, ret);
    ret->losses = cc_losses_decode(cc_json_member(json, "stateLosses"), arena, &ret->loss_count);
    decode_toolboxes(cc_json_member(json, "toolboxes"), arena, ret);
    cc_conditions_decode(cc_json_member(json, "conditions"), arena, &ret->conditions, &ret->condition_count);
}

/* ---- To JSON ---- */

static void encode_last_copy(json_t *object, struct cc_wall time) {
    char text[CC_RFC3339_BYTES];

    if (cc_wall_is_set(time))
        cc_json_set_text(object, "lastCopyTime", cc_rfc3339_seconds(time, text));
}

static json_t *encode_inputs(const struct cc_agent_inputs *inputs) {
    json_t *object = json_object();

    cc_json_set_text(object, "images", inputs->images);
    cc_json_set_text_nonempty(object, "variables", inputs->variables);
    return object;
}

static json_t *encode_agent(const struct cc_agent_status *agent) {
    json_t *object = json_object();

    cc_json_set_int(object, "slot", agent->slot);
    cc_json_set_text(object, "role", cc_text_or(agent->role, ""));
    cc_json_set_text_nonempty(object, "podName", agent->pod_name);
    cc_json_set_text_nonempty(object, "vmName", agent->vm_name);
    cc_json_set_text_nonempty(object, "vmID", agent->vm_id);
    cc_json_set_text_nonempty(object, "ip", agent->ip);
    cc_json_set_text_nonempty(object, "phase", agent->phase);
    cc_json_set_text_nonempty(object, "forkedFrom", agent->forked_from);
    if (!cc_text_is_empty(agent->inputs.images))
        cc_json_set_new(object, "inputs", encode_inputs(&agent->inputs));
    encode_last_copy(object, agent->last_copy);
    return object;
}

static json_t *encode_toolbox(const struct cc_toolbox_status *toolbox) {
    json_t *object = json_object();

    cc_json_set_text(object, "name", cc_text_or(toolbox->name, ""));
    cc_json_set_text_nonempty(object, "podName", toolbox->pod_name);
    cc_json_set_text_nonempty(object, "vmName", toolbox->vm_name);
    cc_json_set_text_nonempty(object, "vmID", toolbox->vm_id);
    cc_json_set_text_nonempty(object, "ip", toolbox->ip);
    cc_json_set_text_nonempty(object, "phase", toolbox->phase);
    cc_json_set_text_nonempty(object, "connType", toolbox->conn_type);
    if (toolbox->vnc_port != 0)
        cc_json_set_int(object, "vncPort", toolbox->vnc_port);
    encode_last_copy(object, toolbox->last_copy);
    return object;
}

static json_t *encode_guests(const struct cc_cocoonset_status *status) {
    json_t *array = json_array();

    for (size_t i = 0; i < status->guest_count; i++) {
        const struct cc_guest_status *guest = &status->guests[i];
        json_t *object = json_object();

        cc_json_set_text(object, "podName", cc_text_or(guest->pod_name, ""));
        cc_json_set_text_nonempty(object, "podUID", guest->pod_uid);
        cc_json_set_text_nonempty(object, "firstPodUID", guest->first_pod_uid);
        cc_json_set_text_nonempty(object, "vmID", guest->vm_id);
        cc_json_set_text_nonempty(object, "nodeName", guest->node_name);
        cc_json_set_text_nonempty(object, "nodeUID", guest->node_uid);
        if (guest->hibernated)
            cc_json_set_bool(object, "hibernated", true);
        cc_json_set_text_nonempty(object, "hibernatedReason", guest->hibernated_reason);
        cc_json_set_text_nonempty(object, "size", guest->size);
        cc_json_set_text_nonempty(object, "network", guest->network);
        cc_json_set_text_nonempty(object, "snapshot", guest->snapshot);
        if (guest->is_host_lost)
            cc_json_set_bool(object, "hostLost", true);
        cc_json_append_new(array, object);
    }
    return array;
}

json_t *cc_losses_encode(const struct cc_loss_status *losses, size_t count) {
    json_t *array = json_array();

    for (size_t i = 0; i < count; i++) {
        const struct cc_loss_status *loss = &losses[i];
        json_t *object = json_object();
        char time[CC_RFC3339_BYTES];

        cc_json_set_text(object, "podName", cc_text_or(loss->pod_name, ""));
        cc_json_set_text_nonempty(object, "vmName", loss->vm_name);
        cc_json_set_text_nonempty(object, "vmID", loss->vm_id);
        cc_json_set_text(object, "time", cc_rfc3339_seconds(loss->time, time));
        cc_json_set_text_nonempty(object, "cause", loss->cause);
        cc_json_set_text_nonempty(object, "message", loss->message);
        cc_json_append_new(array, object);
    }
    return array;
}

/* An empty list is left out. */
static void set_list(json_t *object, const char *key, json_t *take_list) {
    if (json_array_size(take_list) > 0)
        cc_json_set_new(object, key, take_list);
    else
        json_decref(take_list);
}

json_t *cc_cocoonset_status_encode(const struct cc_cocoonset_status *status) {
    json_t *object = json_object();
    json_t *agents = json_array(), *toolboxes = json_array(), *conditions = json_array();

    if (status->observed_generation != 0)
        cc_json_set_int(object, "observedGeneration", status->observed_generation);
    cc_json_set_text_nonempty(object, "phase", status->phase);
    cc_json_set_int(object, "readyAgents", status->ready_agents);
    cc_json_set_int(object, "desiredAgents", status->desired_agents);
    cc_json_set_int(object, "readyToolboxes", status->ready_toolboxes);
    cc_json_set_int(object, "desiredToolboxes", status->desired_toolboxes);
    /* The scale subresource needs both or neither. */
    if (!cc_text_is_empty(status->selector)) {
        cc_json_set_int(object, "replicas", status->replicas);
        cc_json_set_text(object, "selector", status->selector);
    }
    for (size_t i = 0; i < status->agent_count; i++)
        cc_json_append_new(agents, encode_agent(&status->agents[i]));
    for (size_t i = 0; i < status->toolbox_count; i++)
        cc_json_append_new(toolboxes, encode_toolbox(&status->toolboxes[i]));
    for (size_t i = 0; i < status->condition_count; i++)
        cc_json_append_new(conditions, cc_condition_encode(&status->conditions[i]));
    set_list(object, "agents", agents);
    set_list(object, "toolboxes", toolboxes);
    set_list(object, "conditions", conditions);
    set_list(object, "guests", encode_guests(status));
    set_list(object, "stateLosses", cc_losses_encode(status->losses, status->loss_count));
    if (!cc_summary_is_empty(&status->summary))
        cc_json_set_new(object, "summary", cc_summary_encode(&status->summary));
    return object;
}

/* ---- Differences ---- */

static bool agents_are_equal(const struct cc_cocoonset_status *a, const struct cc_cocoonset_status *b) {
    if (a->agent_count != b->agent_count)
        return false;
    for (size_t i = 0; i < a->agent_count; i++) {
        const struct cc_agent_status *x = &a->agents[i], *y = &b->agents[i];
        if (x->slot != y->slot || !cc_text_equal(x->role, y->role) || !cc_text_equal(x->pod_name, y->pod_name) ||
            !cc_text_equal(x->vm_name, y->vm_name) || !cc_text_equal(x->vm_id, y->vm_id) ||
            !cc_text_equal(x->ip, y->ip) || !cc_text_equal(x->phase, y->phase) ||
            !cc_text_equal(x->forked_from, y->forked_from) || x->last_copy.ns != y->last_copy.ns ||
            !cc_text_equal(x->inputs.images, y->inputs.images) ||
            !cc_text_equal(x->inputs.variables, y->inputs.variables))
            return false;
    }
    return true;
}

static bool toolboxes_are_equal(const struct cc_cocoonset_status *a, const struct cc_cocoonset_status *b) {
    if (a->toolbox_count != b->toolbox_count)
        return false;
    for (size_t i = 0; i < a->toolbox_count; i++) {
        const struct cc_toolbox_status *x = &a->toolboxes[i], *y = &b->toolboxes[i];
        if (x->vnc_port != y->vnc_port || !cc_text_equal(x->name, y->name) ||
            !cc_text_equal(x->pod_name, y->pod_name) || !cc_text_equal(x->vm_name, y->vm_name) ||
            !cc_text_equal(x->vm_id, y->vm_id) || !cc_text_equal(x->ip, y->ip) || !cc_text_equal(x->phase, y->phase) ||
            !cc_text_equal(x->conn_type, y->conn_type) || x->last_copy.ns != y->last_copy.ns)
            return false;
    }
    return true;
}

static bool conditions_are_equal(const struct cc_cocoonset_status *a, const struct cc_cocoonset_status *b) {
    if (a->condition_count != b->condition_count)
        return false;
    for (size_t i = 0; i < a->condition_count; i++) {
        const struct cc_condition *x = &a->conditions[i], *y = &b->conditions[i];
        if (x->observed_generation != y->observed_generation || !cc_text_equal(x->type, y->type) ||
            !cc_text_equal(x->status, y->status) || !cc_text_equal(x->reason, y->reason) ||
            !cc_text_equal(x->message, y->message))
            return false;
    }
    return true;
}

static bool guests_are_equal(const struct cc_cocoonset_status *a, const struct cc_cocoonset_status *b) {
    if (a->guest_count != b->guest_count)
        return false;
    for (size_t i = 0; i < a->guest_count; i++) {
        const struct cc_guest_status *x = &a->guests[i], *y = &b->guests[i];
        if (x->hibernated != y->hibernated || !cc_text_equal(x->pod_name, y->pod_name) ||
            !cc_text_equal(x->hibernated_reason, y->hibernated_reason) || !cc_text_equal(x->size, y->size) ||
            !cc_text_equal(x->network, y->network) || !cc_text_equal(x->pod_uid, y->pod_uid) ||
            !cc_text_equal(x->vm_id, y->vm_id) || !cc_text_equal(x->node_name, y->node_name) ||
            !cc_text_equal(x->node_uid, y->node_uid) || !cc_text_equal(x->snapshot, y->snapshot) ||
            x->is_host_lost != y->is_host_lost)
            return false;
    }
    return true;
}

bool cc_loss_status_is_same_loss(const struct cc_loss_status *a, const struct cc_loss_status *b) {
    char time_a[CC_RFC3339_BYTES], time_b[CC_RFC3339_BYTES];

    return cc_text_equal(a->pod_name, b->pod_name) && cc_text_equal(a->cause, b->cause) &&
           cc_text_equal(cc_rfc3339_seconds(a->time, time_a), cc_rfc3339_seconds(b->time, time_b));
}

static bool losses_are_equal(const struct cc_cocoonset_status *a, const struct cc_cocoonset_status *b) {
    if (a->loss_count != b->loss_count)
        return false;
    for (size_t i = 0; i < a->loss_count; i++) {
        const struct cc_loss_status *x = &a->losses[i], *y = &b->losses[i];
        if (!cc_loss_status_is_same_loss(x, y) || !cc_text_equal(x->vm_name, y->vm_name) ||
            !cc_text_equal(x->vm_id, y->vm_id) || !cc_text_equal(x->message, y->message))
            return false;
    }
    return true;
}

static bool scalars_are_equal(const struct cc_cocoonset_status *a, const struct cc_cocoonset_status *b) {
    return a->observed_generation == b->observed_generation && cc_text_equal(a->phase, b->phase) &&
           a->ready_agents == b->ready_agents && a->desired_agents == b->desired_agents &&
           a->ready_toolboxes == b->ready_toolboxes && a->desired_toolboxes == b->desired_toolboxes &&
           a->replicas == b->replicas && cc_text_equal(a->selector, b->selector);
}

bool cc_cocoonset_status_equal(const struct cc_cocoonset_status *a, const struct cc_cocoonset_status *b) {
    return scalars_are_equal(a, b) && agents_are_equal(a, b) && toolboxes_are_equal(a, b) &&
           conditions_are_equal(a, b) && guests_are_equal(a, b) && losses_are_equal(a, b) &&
           cc_summary_equal(&a->summary, &b->summary);
}

json_t *cc_cocoonset_status_patch(const struct cc_cocoonset_status *from, const struct cc_cocoonset_status *to) {
    json_t *before, *after, *status, *patch, *value;
    const char *key;

    if (cc_cocoonset_status_equal(from, to))
        return NULL;
    before = cc_cocoonset_status_encode(from);
    after = cc_cocoonset_status_encode(to);
    for (size_t i = 0; from->lacks_counters && i < CC_ARRAY_LENGTH(COUNTERS); i++)
        json_object_del(before, COUNTERS[i]);
    status = json_object();
    json_object_foreach (after, key, value) {
        if (!json_equal(json_object_get(before, key), value))
            cc_json_set_new(status, key, json_incref(value));
    }
    json_object_foreach (before, key, value) {
        if (!json_object_get(after, key))
            cc_json_set_new(status, key, json_null());
    }
    if (json_is_object(json_object_get(status, "summary")) && !cc_summary_is_empty(&from->summary))
        cc_json_set_new(status, "summary", cc_summary_patch(&to->summary));
    /* Times alone are no difference. */
    if (conditions_are_equal(from, to))
        json_object_del(status, "conditions");
    json_decref(before);
    json_decref(after);
    patch = json_object();
    cc_json_set_new(patch, "status", status);
    return patch;
}
