#include "view/tree.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <uthash.h>

#include "api/cocoonclaim.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/credentials.h"
#include "meta/keys.h"
#include "meta/last_copy.h"
#include "meta/pod_reason.h"
#include "meta/vm_name.h"
#include "meta/vm_spec.h"
#include "view/output.h"

#define NARROW_COLUMNS 7

const char *kc_age(struct cc_wall since, struct cc_wall now, struct cc_arena *arena) {
    int64_t s = (now.ns - since.ns) / CC_NS_PER_S;
    int64_t m = s / 60, h = s / 3600, d = s / 86400;

    if (!cc_wall_is_set(since))
        return "<unknown>";
    if (s < 0)
        return "0s";
    if (s < 120)
        return cc_arena_printf(arena, "%" PRId64 "s", s);
    if (m < 10)
        return s % 60 ? cc_arena_printf(arena, "%" PRId64 "m%" PRId64 "s", m, s % 60)
                      : cc_arena_printf(arena, "%" PRId64 "m", m);
    if (h < 3)
        return cc_arena_printf(arena, "%" PRId64 "m", m);
    if (h < 8)
        return m % 60 ? cc_arena_printf(arena, "%" PRId64 "h%" PRId64 "m", h, m % 60)
                      : cc_arena_printf(arena, "%" PRId64 "h", h);
    if (h < 48)
        return cc_arena_printf(arena, "%" PRId64 "h", h);
    if (d < 8)
        return h % 24 ? cc_arena_printf(arena, "%" PRId64 "d%" PRId64 "h", d, h % 24)
                      : cc_arena_printf(arena, "%" PRId64 "d", d);
    return cc_arena_printf(arena, "%" PRId64 "d", d);
}

/* --- what a pod waits for ----------------------------------------------------------------------------------------- */

static const char *annotation(const struct cc_object_meta *meta, const char *key) {
    return cc_text_or(cc_strmap_get(&meta->annotations, key), "");
}

static const struct cc_cocoonhibernation *hibernation_of(const struct kc_view *view, const struct cc_pod *pod) {
    for (size_t i = 0; i < view->hibernation_count; i++) {
        const struct cc_cocoonhibernation *found = cc_cocoonhibernation_of(view->hibernations[i]);
        if (cc_text_equal(found->pod_name, pod->base.meta.name) &&
            cc_text_equal(found->base.meta.namespace, pod->base.meta.namespace))
            return found;
    }
    return NULL;
}

static const char *pod_state(const struct cc_pod *pod) {
    struct cc_lifecycle lifecycle;

    cc_lifecycle_parse(&pod->base.meta.annotations, &lifecycle);
    if (cc_object_is_deleting(&pod->base.meta))
        return "terminating";
    if (!cc_text_is_empty(annotation(&pod->base.meta, CC_KEY_DEAD_LETTER)))
        return "parked";
    if (!cc_text_is_empty(lifecycle.state))
        return lifecycle.state;
    return cc_text_equal(pod->phase, "Pending") && cc_text_is_empty(pod->node_name) ? "unscheduled" : pod->phase;
}

/* What the pod's own conditions and containers say. */
static const char *not_ready_because(const struct cc_pod *pod, struct cc_arena *arena) {
    const struct cc_condition *ready = cc_condition_find(pod->conditions, pod->condition_count, "Ready");
    const struct cc_condition *containers = cc_condition_find(pod->conditions, pod->condition_count, "ContainersReady");

    /* A node writes both alike. When it falls silent, Kubernetes changes only Ready, and keeps the last message. */
    if (containers && cc_text_equal(containers->status, "True"))
        return "its node to respond";
    if (ready && !cc_text_is_empty(ready->message))
        return cc_arena_printf(arena, "readiness: %s", ready->message);
    for (size_t i = 0; i < pod->container_status_count; i++) {
        const struct cc_container_status *status = &pod->container_statuses[i];
        if (status->state != CC_STATE_WAITING)
            continue;
        return cc_text_is_empty(status->message) ? cc_text_or(status->reason, "its container")
                                                 : cc_arena_printf(arena, "%s: %s", status->reason, status->message);
    }
    return "its VM to be ready";
}

static const char *pod_waits_for(const struct kc_view *view, const struct cc_pod *pod, struct cc_arena *arena) {
    const struct cc_condition *scheduled = cc_condition_find(pod->conditions, pod->condition_count, "PodScheduled");
    const struct cc_cocoonhibernation *hibernation = hibernation_of(view, pod);
    struct cc_lifecycle lifecycle;

    cc_lifecycle_parse(&pod->base.meta.annotations, &lifecycle);
    if (cc_object_is_deleting(&pod->base.meta))
        return "its node agent to remove the VM";
    if (!cc_text_is_empty(annotation(&pod->base.meta, CC_KEY_DEAD_LETTER)))
        return "an edit of the set, or the pod's deletion; its rebuilds have failed";
    if (cc_text_is_empty(pod->node_name))
        return scheduled && !cc_text_is_empty(scheduled->message)
                   ? cc_arena_printf(arena, "a node: %s", scheduled->message)
                   : "the scheduler";
    if (cc_text_equal(lifecycle.state, CC_STATE_FAILED))
        return cc_text_or(lifecycle.message, "it failed; see its events");
    if (cc_text_equal(lifecycle.state, CC_STATE_CREATING) && cc_pod_reason(pod) == CC_POD_REASON_PROGRESSING)
        return lifecycle.message;
    if (cc_text_equal(annotation(&pod->base.meta, CC_KEY_HIBERNATE), "true") &&
        !cc_text_equal(lifecycle.state, CC_STATE_HIBERNATED))
        return "its snapshot to be saved and pushed";
    if (cc_text_equal(lifecycle.state, CC_STATE_HIBERNATED)) {
        if (!cc_text_equal(annotation(&pod->base.meta, CC_KEY_HIBERNATE), "true"))
            return "its memory to be restored";
        return hibernation ? cc_arena_printf(arena, "CocoonHibernation %s to be woken", hibernation->base.meta.name)
                           : "";
    }
    return cc_pod_is_ready(pod) ? "" : not_ready_because(pod, arena);
}

/* --- what a set waits for ----------------------------------------------------------------------------------------- */

static bool belongs_to(const struct cc_pod *pod, const struct cc_cocoonset *set) {
    return cc_text_equal(pod->base.meta.namespace, set->base.meta.namespace) &&
           cc_text_equal(cc_owner_set(&pod->base.meta), set->base.meta.name);
}

static int count_in_state(const struct kc_view *view, const struct cc_cocoonset *set, const char *state, int *ret_all) {
    int found = 0;

    *ret_all = 0;
    for (size_t i = 0; i < view->pod_count; i++) {
        const struct cc_pod *pod = cc_pod_of(view->pods[i]);
        if (!belongs_to(pod, set))
            continue;
        ++*ret_all;
        found += cc_text_equal(pod_state(pod), state);
    }
    return found;
}

const char *kc_set_explanation(const struct cc_cocoonset *set) {
    const struct cc_cocoonset_status *status = &set->status;
    static const char *const types[] = {"Stalled", "Progressing", "Reconciling"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(types); i++) {
        const struct cc_condition *condition = cc_condition_find(status->conditions, status->condition_count, types[i]);
        if (!condition || condition->observed_generation < set->base.meta.generation)
            continue;
        /* Progressing also carries refusals and errors while it is False. */
        bool applies = cc_text_equal(condition->status, "True") ||
                       (cc_text_equal(types[i], "Progressing") && !cc_text_equal(condition->reason, "Stable"));
        bool repeats_phase =
            cc_text_equal(condition->message, status->phase) || cc_text_equal(condition->reason, status->phase);
        if (applies && !repeats_phase && !cc_text_is_empty(condition->message))
            return condition->message;
    }
    return "";
}

bool kc_set_stays_suspended(const struct cc_cocoonset *set) {
    return set->suspend || !cc_text_is_empty(set->activity.suspend_reason);
}

static const char *resumed_by(const struct cc_cocoonset *set) {
    if (cc_text_equal(set->activity.suspend_reason, CC_SUSPEND_EXPIRED))
        return "a later spec.lifecycle.shutdownTime";
    return cc_cocoonset_is_idle_suspended(set) ? "its next use" : "";
}

/* The operator may have decided otherwise for a time that 0.2.0 ignored. */
static bool is_deleted_at_expiry(const struct cc_cocoonset *set) {
    bool is_decided = set->expiry.form == CC_TIME_UNUSUAL && set->expiry_status.time.ns == set->expiry.time.ns;

    return set->expiry.deletes && (!is_decided || set->expiry_status.deletes);
}

static const char *times_of(const struct cc_cocoonset *set, struct cc_wall now, struct cc_arena *arena) {
    const struct cc_expiry_spec *expiry = &set->expiry;
    const char *idle = "", *end = "";

    if (cc_cocoonset_is_idle_suspended(set))
        idle = cc_arena_printf(arena, "idle for %s", kc_age(set->activity.last_activity, now, arena));
    if (cc_wall_is_set(expiry->time) && expiry->time.ns <= now.ns)
        end = cc_arena_printf(arena, "expired %s ago", kc_age(expiry->time, now, arena));
    else if (cc_wall_is_set(expiry->time))
        end = cc_arena_printf(arena, "%s in %s", is_deleted_at_expiry(set) ? "is deleted" : "expires",
                              kc_age(now, expiry->time, arena));
    return cc_arena_printf(arena, "%s%s%s", idle, *idle && *end ? ", " : "", end);
}

/* "" for a set that is no claim's. */
static const char *claim_of(const struct cc_cocoonset *set) {
    const struct cc_owner_reference *owner = cc_object_controller(&set->base.meta);

    return owner && cc_text_equal(owner->kind, cc_cocoonclaim_resource.kind) ? owner->name : "";
}

static const char *remarks_of(const struct cc_cocoonset *set, struct cc_wall now, struct cc_arena *arena) {
    const char *times = times_of(set, now, arena);

    return *claim_of(set) ? cc_arena_printf(arena, "%s%sclaim %s", times, *times ? ", " : "", claim_of(set)) : times;
}

static const char *missing_credentials(const struct cc_cocoonset_status *status, struct cc_arena *arena) {
    const struct cc_condition *ready =
        cc_condition_find(status->conditions, status->condition_count, CC_SET_CONDITION_CREDENTIALS);

    return ready && !cc_text_equal(ready->status, "True")
               ? cc_arena_printf(arena, "its credentials: %s", ready->message)
               : "";
}

static const char *set_waits_for(const struct kc_view *view, const struct cc_cocoonset *set, struct cc_arena *arena) {
    const struct cc_cocoonset_status *status = &set->status;
    const struct cc_condition *ready = cc_condition_find(status->conditions, status->condition_count, "Ready");
    int all;

    if (*kc_set_explanation(set))
        return kc_set_explanation(set);
    if (cc_object_is_deleting(&set->base.meta))
        return "its pods and snapshots to be cleaned up";
    if (status->observed_generation != set->base.meta.generation)
        return "the operator to observe this spec";
    if (cc_text_equal(status->phase, "Running"))
        return missing_credentials(status, arena);
    if (cc_text_equal(status->phase, "Suspended"))
        return resumed_by(set);
    if (cc_text_equal(status->phase, "Suspending")) {
        int hibernated = count_in_state(view, set, CC_STATE_HIBERNATED, &all);
        return cc_arena_printf(arena, "%d of %d VMs to hibernate", all - hibernated, all);
    }
    if (cc_text_equal(status->phase, "Migrating"))
        return cc_arena_printf(arena, "the main agent to reach %s", cc_text_or(set->node_name, "another node"));
    if (cc_text_equal(status->phase, "Waking"))
        return "the main agent to be restored";
    if (cc_text_equal(status->phase, "Failed"))
        return kc_set_stays_suspended(set) ? "a VM that failed to hibernate; this is retried"
                                           : "its main agent to be repaired";
    if (cc_text_equal(status->phase, "Scaling") && ready)
        return ready->message;
    return "the main agent to be ready";
}

/* A request that has failed is shown for as long as the spec has it. */
static bool is_unfinished(const struct cc_restore_status *status, struct cc_restore_request wanted) {
    if (cc_text_equal(status->phase, CC_RESTORE_FAILED))
        return cc_text_equal(status->request.snapshot_name, wanted.snapshot_name) &&
               cc_text_equal(status->request.request_id, wanted.request_id);
    return cc_text_equal(status->phase, CC_RESTORE_PENDING) || cc_text_equal(status->phase, CC_RESTORE_HIBERNATING) ||
           cc_text_equal(status->phase, CC_RESTORE_REPLACING);
}

/* Puts an unfinished spec.fromSnapshot or spec.restore before whatever else the set waits for. */
static const char *with_restore(const struct cc_cocoonset *set, const char *other, struct cc_arena *arena) {
    bool is_start = is_unfinished(&set->origin_status, (struct cc_restore_request){set->from_snapshot, ""});
    const struct cc_restore_status *status = is_start ? &set->origin_status : &set->restore_status;

    if (cc_object_is_deleting(&set->base.meta) || (!is_start && !is_unfinished(status, set->restore)))
        return other;
    bool adds = *other && !cc_text_contains(status->message, other);
    return cc_arena_printf(arena, "%s from %s (%s): %s%s%s", is_start ? "start" : "restore",
                           status->request.snapshot_name, status->phase, status->message, adds ? "; " : "",
                           adds ? other : "");
}

/* --- lines -------------------------------------------------------------------------------------------------------- */

/* Pods by "namespace/name". */
struct found {
    const char *key;
    const struct cc_pod *pod;
    bool is_shown;
    UT_hash_handle hh;
};

struct builder {
    struct found *pods;
    const struct kc_view *view;
    struct cc_arena *arena;
    struct kc_lines *lines;
    size_t capacity;
};

static struct kc_line *add_line(struct builder *builder) {
    struct kc_lines *lines = builder->lines;

    if (lines->count == builder->capacity) {
        size_t capacity = builder->capacity ? builder->capacity * 2 : 16;
        struct kc_line *items = cc_arena_alloc(builder->arena, capacity * sizeof *items);
        if (lines->count > 0)
            memcpy(items, lines->items, lines->count * sizeof *items);
        lines->items = items;
        builder->capacity = capacity;
    }
    struct kc_line *line = &lines->items[lines->count++];
    *line = (struct kc_line){.name = "",
                             .role = "",
                             .state = "",
                             .ready = "",
                             .vm = "",
                             .vm_id = "",
                             .address = "",
                             .node = "",
                             .age = "",
                             .waits_for = "",
                             .times = ""};
    return line;
}

static void add_set(struct builder *builder, const struct cc_cocoonset *set) {
    const struct cc_cocoonset_status *status = &set->status;
    struct kc_line *line = add_line(builder);

    line->object = &set->base;
    line->name = builder->view->with_namespace
                     ? cc_arena_printf(builder->arena, "%s/%s", set->base.meta.namespace, set->base.meta.name)
                     : set->base.meta.name;
    line->role = "set";
    line->state = cc_text_or(status->phase, "Pending");
    line->ready = cc_arena_printf(builder->arena, "%d/%d", status->ready_agents + status->ready_toolboxes,
                                  status->desired_agents + status->desired_toolboxes);
    line->age = kc_age(set->base.meta.creation, builder->view->now, builder->arena);
    line->waits_for = with_restore(set, set_waits_for(builder->view, set, builder->arena), builder->arena);
    line->times = remarks_of(set, builder->view->now, builder->arena);
}

static const char *copy_remark(const struct cc_pod *pod, struct cc_wall now, struct cc_arena *arena) {
    struct cc_wall time = cc_pod_last_copy(pod);
    const char *age = cc_wall_is_set(time) ? cc_arena_printf(arena, "copied %s ago", kc_age(time, now, arena)) : "";
    const char *cause = cc_pod_copy_overdue(pod);

    return *cause ? cc_arena_printf(arena, "%s; its copy is overdue: %s", *age ? age : "never copied", cause) : age;
}

static void add_pod(struct builder *builder, const struct cc_pod *pod) {
    struct kc_line *line = add_line(builder);
    const struct cc_object_meta *meta = &pod->base.meta;

    line->object = &pod->base;
    line->name = meta->name;
    line->vm = annotation(meta, CC_KEY_VM_NAME);
    line->role = cc_role_name(cc_role_of_pod(pod, line->vm));
    line->state = pod_state(pod);
    line->ready = cc_pod_is_ready(pod) ? "yes" : "no";
    line->vm_id = annotation(meta, CC_KEY_VM_ID);
    line->address = annotation(meta, CC_KEY_IP);
    line->node = pod->node_name;
    line->age = kc_age(meta->creation, builder->view->now, builder->arena);
    line->waits_for = pod_waits_for(builder->view, pod, builder->arena);
    line->times = copy_remark(pod, builder->view->now, builder->arena);
}

/* The pod of that name when it belongs to the set; it counts as shown then. */
static const struct cc_pod *take_pod(struct builder *builder, const struct cc_cocoonset *set, const char *name) {
    const char *key = cc_arena_printf(builder->arena, "%s/%s", set->base.meta.namespace, name);
    struct found *found = NULL;

    HASH_FIND_STR(builder->pods, key, found);
    if (!found || found->is_shown || !belongs_to(found->pod, set))
        return NULL;
    found->is_shown = true;
    return found->pod;
}

/* A set that was created suspended, such as the record of an E2B build, has no guest. */
static const char *released_waits_for(const struct cc_cocoonset_status *status, const char *pod_name) {
    for (size_t i = 0; i < status->guest_count; i++)
        if (status->guests[i].hibernated && cc_text_equal(status->guests[i].pod_name, pod_name))
            return "the set to be woken; its memory is in the registry";
    return "the set to be woken";
}

static const char *absent_waits_for(const struct cc_cocoonset *set, const char *role) {
    const struct cc_condition *waiting =
        cc_condition_find(set->status.conditions, set->status.condition_count, "Reconciling");

    if (waiting && cc_text_equal(waiting->status, "True") && cc_text_equal(waiting->reason, CC_REASON_REGISTRY_OPEN))
        return "the registry to require a login";
    return cc_text_equal(role, CC_ROLE_MAIN) ? "the operator to create it" : "the main agent to be ready";
}

/* A pod that the spec asks for. */
static void add_wanted(struct builder *builder, const struct cc_cocoonset *set, const char *name, const char *role) {
    const struct cc_pod *pod = take_pod(builder, set, name);
    bool is_suspended = cc_text_equal(set->status.phase, "Suspended");

    if (pod) {
        add_pod(builder, pod);
        return;
    }
    struct kc_line *line = add_line(builder);
    line->name = name;
    line->role = role;
    line->state = is_suspended ? "released" : "absent";
    line->ready = "no";
    line->waits_for = is_suspended ? released_waits_for(&set->status, name) : absent_waits_for(set, role);
}

static int compare_toolboxes(const void *a, const void *b) {
    return strcmp((*(const struct cc_toolbox_spec *const *)a)->name, (*(const struct cc_toolbox_spec *const *)b)->name);
}

static void add_toolboxes(struct builder *builder, const struct cc_cocoonset *set) {
    const struct cc_toolbox_spec **sorted = cc_arena_alloc(builder->arena, (set->toolbox_count + 1) * sizeof *sorted);

    for (size_t i = 0; i < set->toolbox_count; i++)
        sorted[i] = &set->toolboxes[i];
    qsort(sorted, set->toolbox_count, sizeof *sorted, compare_toolboxes);
    for (size_t i = 0; i < set->toolbox_count; i++)
        add_wanted(builder, set, cc_toolbox_pod_name(set->base.meta.name, sorted[i]->name, builder->arena),
                   CC_ROLE_TOOLBOX);
}

static void add_set_with_pods(struct builder *builder, const struct cc_cocoonset *set) {
    size_t first = builder->lines->count;

    add_set(builder, set);
    for (int32_t slot = 0; set->has_spec && slot <= set->agent.replicas && slot <= CC_REPLICAS_MAX; slot++)
        add_wanted(builder, set, cc_agent_pod_name(set->base.meta.name, slot, builder->arena),
                   slot == 0 ? CC_ROLE_MAIN : CC_ROLE_SUB_AGENT);
    add_toolboxes(builder, set);
    /* What the spec no longer asks for. */
    for (struct found *found = builder->pods; found; found = found->hh.next) {
        if (found->is_shown || !belongs_to(found->pod, set))
            continue;
        found->is_shown = true;
        add_pod(builder, found->pod);
    }
    if (builder->lines->count > first + 1)
        builder->lines->items[builder->lines->count - 1].is_last = true;
}

static int compare_sets(const void *a, const void *b) {
    const struct cc_object_meta *one = &(*(const struct cc_object *const *)a)->meta;
    const struct cc_object_meta *other = &(*(const struct cc_object *const *)b)->meta;
    int order = strcmp(one->namespace, other->namespace);

    return order ? order : strcmp(one->name, other->name);
}

static void index_pods(struct builder *builder) {
    for (size_t i = 0; i < builder->view->pod_count; i++) {
        const struct cc_object *object = builder->view->pods[i];
        struct found *found = CC_ARENA_NEW(builder->arena, struct found);
        struct found *other = NULL;

        *found = (struct found){.key = cc_object_key(&object->meta, builder->arena), .pod = cc_pod_of(object)};
        HASH_FIND_STR(builder->pods, found->key, other);
        if (!other)
            HASH_ADD_KEYPTR(hh, builder->pods, found->key, strlen(found->key), found);
    }
}

void kc_tree_build(const struct kc_view *view, struct cc_arena *arena, struct kc_lines *ret) {
    struct builder builder = {.view = view, .arena = arena, .lines = ret};
    const struct cc_object **sets = cc_arena_alloc(arena, (view->set_count + 1) * sizeof *sets);

    *ret = (struct kc_lines){0};
    if (view->set_count > 0)
        memcpy(sets, view->sets, view->set_count * sizeof *sets);
    qsort(sets, view->set_count, sizeof *sets, compare_sets);
    index_pods(&builder);
    for (size_t i = 0; i < view->set_count; i++)
        add_set_with_pods(&builder, cc_cocoonset_of(sets[i]));
    HASH_CLEAR(hh, builder.pods);
}

/* --- text --------------------------------------------------------------------------------------------------------- */

static size_t width_of(const char *text) {
    size_t width = 0;

    for (; *text; text++)
        width += ((unsigned char)*text & 0xc0) != 0x80;
    return width;
}

static const char *prefix_of(const struct kc_line *line) {
    return cc_text_equal(line->role, "set") ? "" : line->is_last ? "└─ " : "├─ ";
}

static void cells_of(const struct kc_line *line, const char *cells[KC_TABLE_COLUMNS]) {
    const char *texts[KC_TABLE_COLUMNS] = {line->name, line->role, line->state,   line->ready, line->node,
                                           line->vm,   line->age,  line->address, line->vm_id};

    for (int column = 0; column < KC_TABLE_COLUMNS; column++)
        cells[column] = cc_text_or(texts[column], "-");
}

static void widen(struct kc_table *table, const char *prefix, const char *const cells[KC_TABLE_COLUMNS]) {
    for (int column = 0; column < KC_TABLE_COLUMNS; column++) {
        size_t width = width_of(cells[column]) + (column == 0 ? width_of(prefix) : 0);
        table->widths[column] = width > table->widths[column] ? width : table->widths[column];
    }
}

static void print_row(const struct kc_table *table, const char *prefix, const char *const cells[KC_TABLE_COLUMNS],
                      const char *last, const char *times, FILE *out) {
    fputs(prefix, out);
    for (int column = 0; column < (table->wide ? KC_TABLE_COLUMNS : NARROW_COLUMNS); column++) {
        size_t used = width_of(cells[column]) + (column == 0 ? width_of(prefix) : 0);
        kc_print_inline(out, cells[column]);
        fprintf(out, "%*s", (int)(table->widths[column] - used) + 3, "");
    }
    kc_print_inline(out, last);
    if (!cc_text_is_empty(times)) {
        fputs(" (", out);
        kc_print_inline(out, times);
        fputc(')', out);
    }
    fputc('\n', out);
}

void kc_tree_print(const struct kc_lines *lines, struct kc_table *table, FILE *out) {
    static const char *const titles[KC_TABLE_COLUMNS] = {"NAME", "ROLE", "STATE", "READY", "NODE",
                                                         "VM",   "AGE",  "IP",    "VM ID"};
    const char *cells[KC_TABLE_COLUMNS];

    widen(table, "", titles);
    for (size_t i = 0; i < lines->count; i++) {
        cells_of(&lines->items[i], cells);
        widen(table, prefix_of(&lines->items[i]), cells);
    }
    if (!table->no_headers)
        print_row(table, "", titles, "WAITS FOR", "", out);
    for (size_t i = 0; i < lines->count; i++) {
        cells_of(&lines->items[i], cells);
        print_row(table, prefix_of(&lines->items[i]), cells, cc_text_or(lines->items[i].waits_for, "-"),
                  lines->items[i].times, out);
    }
}

/* --- JSON --------------------------------------------------------------------------------------------------------- */

static json_t *losses_json(const struct cc_cocoonset_status *status) {
    json_t *losses = json_array();

    for (size_t i = 0; i < status->loss_count; i++) {
        const struct cc_loss_status *loss = &status->losses[i];
        char time[CC_RFC3339_BYTES];
        json_t *json = json_object();

        cc_json_set_text(json, "podName", loss->pod_name);
        cc_json_set_text_nonempty(json, "vmName", loss->vm_name);
        cc_json_set_text_nonempty(json, "vmID", loss->vm_id);
        cc_json_set_text_nonempty(json, "time", cc_wall_is_set(loss->time) ? cc_rfc3339_seconds(loss->time, time) : "");
        cc_json_set_text(json, "cause", loss->cause);
        cc_json_set_text_nonempty(json, "message", loss->message);
        cc_json_append_new(losses, json);
    }
    return losses;
}

static void add_restore_json(json_t *set, const char *key, const struct cc_restore_status *status) {
    if (cc_text_is_empty(status->phase))
        return;
    json_t *json = json_object();

    cc_json_set_text(json, "snapshotName", status->request.snapshot_name);
    cc_json_set_text_nonempty(json, "requestID", status->request.request_id);
    cc_json_set_text(json, "phase", status->phase);
    cc_json_set_text_nonempty(json, "reason", status->reason);
    cc_json_set_text_nonempty(json, "message", status->message);
    cc_json_set_text_nonempty(json, "replacedSnapshotName", status->replaced);
    cc_json_set_new(set, key, json);
}

static void add_times_json(json_t *json, const struct cc_cocoonset *set) {
    char time[CC_RFC3339_BYTES];

    cc_json_set_text_nonempty(json, "suspendReason", set->activity.suspend_reason);
    if (cc_wall_is_set(set->activity.last_activity))
        cc_json_set_text(json, "lastActivityTime", cc_rfc3339_seconds(set->activity.last_activity, time));
    if (cc_wall_is_set(set->expiry.time)) {
        cc_json_set_text(json, "shutdownTime", cc_rfc3339_seconds(set->expiry.time, time));
        cc_json_set_text(json, "shutdownPolicy", is_deleted_at_expiry(set) ? "Delete" : "Suspend");
    }
}

static json_t *set_json(const struct kc_line *line) {
    const struct cc_cocoonset *set = cc_cocoonset_of(line->object);
    json_t *json = json_object();

    cc_json_set_text(json, "namespace", set->base.meta.namespace);
    cc_json_set_text(json, "name", set->base.meta.name);
    cc_json_set_text(json, "phase", line->state);
    cc_json_set_bool(json, "suspend", set->suspend);
    cc_json_set_int(json, "generation", set->base.meta.generation);
    cc_json_set_int(json, "observedGeneration", set->status.observed_generation);
    cc_json_set_int(json, "readyAgents", set->status.ready_agents);
    cc_json_set_int(json, "desiredAgents", set->status.desired_agents);
    cc_json_set_int(json, "readyToolboxes", set->status.ready_toolboxes);
    cc_json_set_int(json, "desiredToolboxes", set->status.desired_toolboxes);
    cc_json_set_text_nonempty(json, "waitsFor", line->waits_for);
    cc_json_set_text_nonempty(json, "claim", claim_of(set));
    if (set->status.loss_count > 0)
        cc_json_set_new(json, "stateLosses", losses_json(&set->status));
    add_times_json(json, set);
    add_restore_json(json, "fromSnapshot", &set->origin_status);
    add_restore_json(json, "restore", &set->restore_status);
    cc_json_set_new(json, "pods", json_array());
    return json;
}

static void add_copy_json(json_t *json, const struct cc_pod *pod) {
    char text[CC_RFC3339_BYTES];
    struct cc_wall time = cc_pod_last_copy(pod);

    cc_json_set_text_nonempty(json, "lastCopyTime", cc_wall_is_set(time) ? cc_rfc3339_seconds(time, text) : "");
    cc_json_set_text_nonempty(json, "copyOverdue", cc_pod_copy_overdue(pod));
}

static json_t *pod_json(const struct kc_line *line) {
    json_t *json = json_object();

    cc_json_set_text(json, "name", line->name);
    cc_json_set_text(json, "role", line->role);
    cc_json_set_text(json, "state", line->state);
    cc_json_set_bool(json, "ready", cc_text_equal(line->ready, "yes"));
    cc_json_set_text_nonempty(json, "vm", line->vm);
    cc_json_set_text_nonempty(json, "vmID", line->vm_id);
    cc_json_set_text_nonempty(json, "ip", line->address);
    cc_json_set_text_nonempty(json, "node", line->node);
    cc_json_set_text_nonempty(json, "waitsFor", line->waits_for);
    if (line->object)
        add_copy_json(json, cc_pod_of(line->object));
    return json;
}

json_t *kc_tree_json(const struct kc_lines *lines) {
    json_t *sets = json_array();
    json_t *set = NULL;

    for (size_t i = 0; i < lines->count; i++) {
        const struct kc_line *line = &lines->items[i];
        if (cc_text_equal(line->role, "set")) {
            set = set_json(line);
            cc_json_append_new(sets, set);
        } else {
            cc_json_append_new(cc_json_member(set, "pods"), pod_json(line));
        }
    }
    json_t *root = json_object();
    cc_json_set_new(root, "sets", sets);
    return root;
}
