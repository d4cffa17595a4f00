#include "tag_clones.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "meta/vm_name.h"
#include "oci/reference.h"
#include "scenarios.h"

#define NAME_FORMAT "k%u"
#define STEP_MAX_MS 30000

static uint64_t memory_of(const struct sim_world *world, const char *set, struct cc_arena *arena) {
    return sim_memory_on_hosts(world, cc_vm_name(SIM_NAMESPACE, cc_agent_pod_name(set, 0, arena), arena));
}

uint64_t sim_clone_tag(struct sim_world *world, const struct sim_vm *source, const char *tag, int64_t step_ms) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *name = cc_arena_printf(&arena, NAME_FORMAT, world->tag_clones++);
    const char *node = story_node_of(world, source->pod);
    struct sim_set_spec spec = {
        .image = cc_arena_printf(&arena, "%s:%s", source->name, tag), .node = *node ? node : NULL, .policy = "never"};
    uint64_t tagged = sim_ledger_value_at(world, source->name, tag);

    sim_user_create_set(world, name, &spec);
    sim_sleep(world, step_ms);
    uint64_t memory = memory_of(world, name, &arena);

    if (memory > 0 && tagged > 0 && sim_is_snapshot_tag(tag) && memory != tagged &&
        memory != sim_ledger_value_at(world, source->name, tag))
        sim_violation(world, "j", "the clone of %s has memory %llu, and that tag %llu", spec.image,
                      (unsigned long long)memory, (unsigned long long)tagged);
    sim_user_patch_set(world, name, "{'spec':{'suspend':true}}");
    sim_sleep(world, step_ms);
    sim_user_delete_set(world, name);
    return memory;
}

/* Each tag of each guest is equally likely, also those that are no snapshots. */
CC_YIELDS static void clone_any(struct sim_world *world, struct sim_random *draw) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct sim_vm *source = NULL;
    const char *tag = NULL;
    uint64_t seen = 0;

    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        struct cc_strlist tags = {0};

        cc_memory_registry_tags(world->store, vm->name, &arena, &tags);
        for (size_t i = 0; i < tags.count; i++) {
            if (sim_random_below(draw, ++seen) != 0)
                continue;
            source = vm;
            tag = tags.items[i];
        }
    }
    if (!source)
        return;
    bool has_run = sim_clone_tag(world, source, tag, sim_random_between(draw, 0, STEP_MAX_MS)) > 0;

    world->result->tally.actions[SIM_CLONE_TAG][0]++;
    world->result->tally.actions[SIM_CLONE_TAG][1] += has_run;
}

void sim_tag_clones_run(void *arg) {
    struct sim_world *world = arg;
    struct sim_random draw;

    sim_random_init(&draw, world->options->seed, "tag clones");
    if (!world->has_registry || sim_random_below(&draw, 4) != 0)
        return;
    while (cc_sleep_ms(sim_random_between(&draw, 0, 2 * STEP_MAX_MS), NULL) == 0 && world->faults_on)
        clone_any(world, &draw);
}

static const char *base_without_tag(struct sim_world *world, const struct sim_vm *vm, struct cc_arena *arena) {
    struct cc_strlist tags = {0};

    cc_memory_registry_tags(world->store, vm->name, arena, &tags);
    for (size_t i = 0; i < tags.count; i++)
        if (cc_text_starts_with(tags.items[i], CC_TAG_BASE_OF) && sim_is_base_tag(world, vm->name, tags.items[i]) &&
            !cc_strlist_has(&tags, tags.items[i] + strlen(CC_TAG_BASE_OF)))
            return tags.items[i];
    return NULL;
}

bool sim_tag_clones_rest(struct sim_world *world, char *buffer, size_t bytes) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    for (unsigned i = 0; i < world->tag_clones; i++)
        if (sim_set(world, cc_arena_printf(&arena, NAME_FORMAT, i)))
            return snprintf(buffer, bytes, "set " NAME_FORMAT " is being deleted", i), false;
    for (const struct sim_vm *vm = world->vms; vm && world->tag_clones > 0; vm = vm->next) {
        const char *base = base_without_tag(world, vm, &arena);

        if (base)
            return snprintf(buffer, bytes, "tag %s:%s has outlived its snapshot", vm->name, base), false;
    }
    return true;
}
