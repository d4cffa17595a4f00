/* Guests of a plain container image, which the first node prepares. */
#include "runtime/image_name.h"
#include "scenarios.h"
#include "support/node/fake_disks.h"
#include "support/node/fake_host_internal.h"
#include "support/node/fake_images.h"

CC_YIELDS static void boot(struct sim_world *world) {
    fake_image_push(world->image_source, SIM_PLAIN_IMAGE, CC_TAG_LATEST, CC_MERGE_PLAIN, "files");
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = SIM_PLAIN_IMAGE, .policy = "never"});
    story_settle(world);
}

static void wipe(struct cc_memory_registry *registry, const char *repository) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};

    cc_memory_registry_tags(registry, repository, &arena, &tags);
    for (size_t i = 0; i < tags.count; i++)
        cc_memory_registry_drop_tag(registry, repository, tags.items[i]);
    cc_memory_registry_collect(registry);
}

CC_YIELDS static void move_and_delete(struct sim_world *world) {
    uint64_t memory = story_memory(world, "a-0");

    story_pin_away_from(world, story_node_of(world, "a-0"));
    story_settle(world);
    story_expect_memory(world, "a-0", memory);
    story_delete_set(world);
}

void story_prepared_image(struct sim_world *world) {
    boot(world);
    wipe(world->image_source, SIM_PLAIN_IMAGE);
    cc_memory_registry_collect(world->store);
    move_and_delete(world);
}

void story_prepared_image_lost(struct sim_world *world) {
    boot(world);
    /* As with the cocoon CLI, no stored disk can stand in for the image. */
    for (size_t i = 0; i < world->node_count; i++)
        for (struct fake_vm *vm = world->hosts[i]->vms; vm; vm = vm->next)
            vm->disk = 0;
    wipe(world->store, VK_PREPARED_REPOSITORY);
    move_and_delete(world);
}

/* The hosts build different disks. The second one has to store its copy of the first one's again. */
void story_prepared_disk_lost(struct sim_world *world) {
    boot(world);
    size_t first = fake_host_has_vm(world->hosts[0], sim_ledger_of_pod(world, "a-0")->name) ? 0 : 1;

    story_pin_away_from(world, story_node_of(world, "a-0"));
    story_settle(world);
    wipe(world->store, VK_PREPARED_REPOSITORY);
    fake_disks_port(world->hosts[first], 'z');
    move_and_delete(world);
}

CC_YIELDS static int stall(void *ctx CC_UNUSED, enum cc_registry_op op, const char *repository CC_UNUSED,
                           const char *reference CC_UNUSED, struct cc_err *err) {
    return op == CC_REGISTRY_GET_BLOB ? cc_sleep_ms(2 * VK_IMAGE_WORK_MS, err) : 0;
}

void story_slow_image(struct sim_world *world) {
    fake_image_push(world->image_source, SIM_PLAIN_IMAGE, CC_TAG_LATEST, CC_MERGE_PLAIN, "files");
    cc_memory_registry_set_hook(world->image_source, stall, NULL);
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = SIM_PLAIN_IMAGE, .policy = "never"});
    sim_sleep(world, 20000);
    story_delete_set(world);
}
