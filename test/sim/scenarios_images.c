/* Guests of a plain container image, which the first node prepares. */
#include "runtime/image_name.h"
#include "scenarios.h"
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
    wipe(world->store, VK_PREPARED_REPOSITORY);
    move_and_delete(world);
}
