/* Stories of a guest that resumes on another node than the one that pushed it. */
#include "scenarios.h"

/* Suspends the set, and returns the node that has pushed its main. */
CC_YIELDS static struct sim_daemon *hibernate(struct sim_world *world, uint64_t *ret_memory) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    struct sim_daemon *home = &world->nodes[story_index_of(world, "a-0")];

    *ret_memory = story_memory(world, "a-0");
    story_suspend(world, true);
    story_settle(world);
    return home;
}

/* imports: how often the other host must have pulled. */
CC_YIELDS static void resume_away(struct sim_world *world, const struct sim_daemon *home, uint64_t memory,
                                  size_t imports) {
    story_pin_away_from(world, home->name);
    story_suspend(world, false);
    story_settle(world);
    story_expect_memory(world, "a-0", memory);
    size_t found = fake_host_calls(story_host_of(world, "a-0"), "snapshot import");

    if (world->options->crash_call == 0 && found != imports)
        sim_violation(world, "i", "the snapshot was pulled %zu times, not %zu", found, imports);
}

void story_peer_sends(struct sim_world *world) {
    uint64_t memory;
    const struct sim_daemon *home = hibernate(world, &memory);

    resume_away(world, home, memory, 0);
    story_suspend(world, true);
    story_settle(world);
    story_expect_delta(world, "a-0");
    story_delete_set(world);
}

void story_peer_damaged(struct sim_world *world) {
    uint64_t memory;
    const struct sim_daemon *home = hibernate(world, &memory);

    world->peers_send_damage = true;
    resume_away(world, home, memory, 1);
    story_delete_set(world);
}
