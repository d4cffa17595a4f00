/* Each line is a digit, the cc_inventory_kind, and an object. The objects are added and removed in random order. Rules
 * that are compiled only when they are reported stale must equal those compiled without any cache. */
#include "base/alloc.h"
#include "base/text.h"
#include "fuzz/fuzz.h"
#include "policy/compile.h"
#include "support/policy_objects.h"

#define OBJECTS_MAX 48
#define STEPS_PER_OBJECT 40

struct item {
    enum cc_inventory_kind kind;
    const struct cc_object *object;
    struct cc_pod_rules rules;
    bool is_current;
};

struct scene {
    struct item items[OBJECTS_MAX];
    size_t count;
    struct cc_inventory inventory;
    struct cc_policy_compiler compiler;
};

static void on_stale(void *ctx, const char *name) {
    struct scene *scene = ctx;
    for (size_t i = 0; i < scene->count; i++)
        if (cc_text_equal(scene->items[i].object->meta.name, name))
            scene->items[i].is_current = false;
}

static void on_change(void *ctx, enum cc_inventory_kind kind, const struct cc_object *object) {
    cc_policy_compiler_invalidate(ctx, kind, object);
}

static void check_form(const struct cc_direction_rules *side) {
    fuzz_require(side->is_isolated || side->allowed.count == 0);
    for (size_t i = 0; i < side->allowed.count; i++) {
        const struct cc_rule *rule = &side->allowed.items[i];
        const struct cc_address_range *ranges = rule->peers->ranges;
        fuzz_require(rule->first_port <= rule->last_port && rule->peers->count > 0);
        for (size_t k = 0; k < rule->peers->count; k++)
            fuzz_require(ranges[k].first <= ranges[k].last &&
                         (k == 0 || ranges[k].first > (uint64_t)ranges[k - 1].last + 1));
    }
}

static void check_guest(struct scene *scene, struct item *item) {
    const struct cc_object_meta *meta = &item->object->meta;
    struct cc_policy_compiler fresh cc_cleanup(cc_policy_compiler_done) = {.inventory = &scene->inventory,
                                                                           .activator_namespace = "system",
                                                                           .isolates_namespaces =
                                                                               scene->compiler.isolates_namespaces,
                                                                           .allowed = scene->compiler.allowed};
    struct cc_pod_rules expected cc_cleanup(cc_pod_rules_done) = {0};

    /* A real local guest always has its labels. */
    if (cc_inventory_get(&scene->inventory, CC_INVENTORY_LOCAL, meta->namespace, meta->name) != item->object ||
        !cc_peer_of(item->object)->labels)
        return;
    if (!item->is_current) {
        cc_pod_rules_done(&item->rules);
        cc_policy_compile(&scene->compiler, cc_peer_of(item->object), &item->rules);
        item->is_current = true;
    }
    cc_policy_compile(&fresh, cc_peer_of(item->object), &expected);
    fuzz_require(cc_pod_rules_equal(&item->rules, &expected));
    check_form(&expected.directions[CC_INGRESS]);
    check_form(&expected.directions[CC_EGRESS]);
}

static void check_policy(const struct cc_network_policy *policy) {
    const struct cc_policy_direction *ingress = &policy->directions[CC_INGRESS],
                                     *egress = &policy->directions[CC_EGRESS];
    fuzz_require(ingress->isolates || egress->isolates);
    fuzz_require(!policy->problem || ingress->rule_count + egress->rule_count == 0);
}

static void read_items(struct scene *scene, struct fuzz_input input) {
    while (input.at < input.end && scene->count < OBJECTS_MAX) {
        char *line cc_cleanup(cc_free_p) = fuzz_line(&input);
        json_t *json cc_cleanup(cc_json_decref_p) = NULL;
        if (*line < '0' || *line >= '0' + CC_INVENTORY_KINDS ||
            cc_json_parse(line + 1, strlen(line + 1), SIZE_MAX, &json, NULL) != 0)
            continue;
        struct item *item = &scene->items[scene->count++];
        item->kind = (enum cc_inventory_kind)(*line - '0');
        item->object = policy_object(item->kind, json);
        if (item->kind == CC_INVENTORY_POLICY)
            check_policy(cc_network_policy_of(item->object));
    }
}

static void shuffle(struct scene *scene, struct fuzz_dice *dice, bool isolates_namespaces,
                    struct cc_allowances allowed) {
    scene->inventory = (struct cc_inventory){.on_change = on_change, .ctx = &scene->compiler};
    scene->compiler = (struct cc_policy_compiler){.inventory = &scene->inventory,
                                                  .activator_namespace = "system",
                                                  .isolates_namespaces = isolates_namespaces,
                                                  .allowed = allowed,
                                                  .on_stale = on_stale,
                                                  .ctx = scene};
    for (size_t step = 0; step < scene->count * STEPS_PER_OBJECT; step++) {
        const struct item *item = &scene->items[fuzz_roll(dice, scene->count) - 1];
        if (fuzz_roll(dice, 3) == 1)
            cc_inventory_remove(&scene->inventory, item->kind, item->object);
        else
            cc_inventory_put(&scene->inventory, item->kind, item->object);
        for (size_t i = 0; i < scene->count; i++)
            if (scene->items[i].kind == CC_INVENTORY_LOCAL && fuzz_roll(dice, 2) == 1)
                check_guest(scene, &scene->items[i]);
    }
    cc_policy_compiler_done(&scene->compiler);
    cc_inventory_done(&scene->inventory);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_dice dice = fuzz_dice_of(data, size);
    struct scene scene = {0};
    struct cc_allowance across = {.from = "a", .kind = CC_ALLOW_NAMESPACE, .namespace = "b"};

    read_items(&scene, fuzz_input_of(data, size));
    shuffle(&scene, &dice, false, (struct cc_allowances){0});
    shuffle(&scene, &dice, true, (struct cc_allowances){0});
    shuffle(&scene, &dice, true, (struct cc_allowances){&across, 1});
    for (size_t i = 0; i < scene.count; i++) {
        cc_pod_rules_done(&scene.items[i].rules);
        cc_object_unref(scene.items[i].object);
    }
    return 0;
}
