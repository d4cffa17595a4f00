#include "guest/kept_spec.h"

#include "base/json.h"
#include "base/text.h"
#include "guest/guests.h"
#include "meta/vm_name.h"

static void put_quantity(json_t *object, const char *key, const char *quantity) {
    if (*quantity)
        cc_json_set_text(object, key, quantity);
    else
        json_object_del(object, key);
}

static json_t *object_in(json_t *parent, const char *key) {
    if (!json_is_object(json_object_get(parent, key)))
        cc_json_set_new(parent, key, json_object());
    return json_object_get(parent, key);
}

static void put_sizes(json_t *options, struct op_sizes present) {
    if (!json_is_object(options) || !present.storage)
        return;
    json_t *resources = object_in(options, "resources");

    put_quantity(options, "storage", present.storage);
    put_quantity(object_in(resources, "limits"), "cpu", present.cpu.limit);
    put_quantity(object_in(resources, "limits"), "memory", present.memory.limit);
    put_quantity(object_in(resources, "requests"), "cpu", present.cpu.request);
    put_quantity(object_in(resources, "requests"), "memory", present.memory.request);
    json_object_del(options, "mounts");
    if (!cc_text_is_empty(present.mounts))
        json_object_set_new(options, "mounts", json_loads(present.mounts, 0, NULL));
}

static void restore(json_t *options, const struct cc_vm_options *stated, const struct cc_guest_status *guest,
                    struct cc_arena *arena) {
    struct op_sizes present = op_sizes_parse(guest ? guest->size : NULL, arena);

    if (present.storage && op_sizes_differ(op_sizes_of_options(stated), present))
        put_sizes(options, present);
}

void op_spec_put_size(json_t *spec, const struct cc_cocoonset *set, const char *pod_name, const char *size) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *options = json_object_get(spec, "agent");

    for (size_t i = 0; i < set->toolbox_count; i++)
        if (cc_text_equal(cc_toolbox_pod_name(set->base.meta.name, set->toolboxes[i].name, &arena), pod_name))
            options = json_array_get(json_object_get(spec, "toolboxes"), i);
    put_sizes(options, op_sizes_parse(size, &arena));
}

void op_spec_drop_unapplied_sizes(json_t *spec, const struct cc_cocoonset *set) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct op_guests guests = {set->status.guests, set->status.guest_count, 0};
    const char *name = set->base.meta.name;

    if (guests.count == 0)
        return;
    restore(json_object_get(spec, "agent"), &set->agent.vm, op_guests_find(&guests, cc_agent_pod_name(name, 0, &arena)),
            &arena);
    for (size_t i = 0; i < set->toolbox_count; i++)
        restore(json_array_get(json_object_get(spec, "toolboxes"), i), &set->toolboxes[i].vm,
                op_guests_find(&guests, cc_toolbox_pod_name(name, set->toolboxes[i].name, &arena)), &arena);
}
