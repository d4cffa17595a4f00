/* Values that the schema of a CocoonSet lets through, and that cannot be read. */
#include "api/cocoonset_internal.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/quantity.h"
#include "base/text.h"

#define MESSAGES_MAX 4

static void note(struct cc_cocoonset *set, const char *parent, const char *field, const char *consequence) {
    if (set->unreadable.count == MESSAGES_MAX)
        return;
    char *message cc_cleanup(cc_free_p) =
        cc_xasprintf("%.64s of %.64s cannot be read, so %s", field, parent, consequence);

    cc_strlist_add(&set->unreadable, &set->base.arena, message);
}

static bool is_bad_quantity(const char *text) {
    struct cc_quantity quantity;

    return !cc_text_is_empty(text) && cc_quantity_parse(text, &quantity, NULL) != 0;
}

static void check_sizes(struct cc_cocoonset *set, const char *parent, const struct cc_vm_options *vm) {
    const char *consequence = "it is not applied and no new pod is created; write a quantity such as 2 or 20Gi";
    const struct cc_resource_list *lists[] = {&vm->resources.limits, &vm->resources.requests};

    if (is_bad_quantity(vm->storage))
        note(set, parent, "storage", consequence);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(lists); i++)
        for (size_t k = 0; k < lists[i]->count; k++)
            if (is_bad_quantity(lists[i]->items[k].quantity))
                note(set, parent, lists[i]->items[k].name, consequence);
}

void cc_cocoonset_find_unreadable(const json_t *spec, struct cc_cocoonset *set) {
    static const char *const thresholds[] = {"cpuThreshold", "networkThreshold"};
    const json_t *idle = cc_json_member(spec, "idle");

    if (set->expiry.form == CC_TIME_UNREADABLE)
        note(set, "spec.lifecycle", "shutdownTime",
             "the set is suspended at that date and time of day in UTC, and never deleted; write a time such as "
             "2030-01-31T18:00:00Z");
    if (idle && set->idle.suspend_after_s == 0)
        note(set, "spec.idle", "suspendAfter", "the set stays awake; write a duration from 10s to 720h");
    if (cc_json_member(spec, "checkpoints") && set->checkpoints.interval_s == 0)
        note(set, "spec.checkpoints", "interval", "no checkpoints are taken; write a duration from 10s to 720h");
    for (size_t i = 0; i < CC_ARRAY_LENGTH(thresholds); i++)
        if (is_bad_quantity(cc_json_text(idle, thresholds[i])))
            note(set, "spec.idle", thresholds[i], "any use counts; write a quantity such as 50m or 1Ki");
    check_sizes(set, "spec.agent", &set->agent.vm);
    for (size_t i = 0; i < set->toolbox_count; i++)
        check_sizes(set, set->toolboxes[i].name, &set->toolboxes[i].vm);
}
