/* The story of spec.agent.command. As with command.sh, a guest has its program if its memory descends from a start,
 * and a call with another id replaces it. */
#include "base/text.h"
#include "runtime/command_calls.h"
#include "scenarios.h"

#define ID_WORD 6
#define STARTS_MAX 16

static struct {
    uint64_t memory, id;
} starts[STARTS_MAX];
static size_t start_count;

/* start_count when there is none. */
static size_t find_start(const struct sim_world *world, uint64_t memory) {
    size_t i = 0;

    while (i < start_count && !sim_memory_includes(world, memory, starts[i].memory))
        i++;
    return i;
}

static int run_in_guest(void *ctx, const char *vm_name, const char *const *argv, size_t argc,
                        struct cc_buf *output CC_UNUSED) {
    struct sim_world *world = ctx;

    if (argc <= ID_WORD || !cc_text_equal(argv[ID_WORD - 1], "ensure"))
        return 0;
    uint64_t memory = story_memory(world, "a-0"), id = cc_text_hash(argv[ID_WORD], 0);
    size_t found = find_start(world, memory);

    if (found == start_count && found < STARTS_MAX) {
        starts[found].memory = memory;
        starts[start_count++].id = id;
        return VK_COMMAND_STARTED;
    }
    if (found == STARTS_MAX || starts[found].id != id)
        sim_violation(world, "a", "the command of vm %s is started twice in one boot", vm_name);
    return VK_COMMAND_RUNNING;
}

CC_YIELDS static void expect_running(struct sim_world *world) {
    story_settle(world);
    if (find_start(world, story_memory(world, "a-0")) == start_count)
        sim_violation(world, "c", "pod a-0 is Ready without its command");
}

void story_command(struct sim_world *world) {
    start_count = 0;
    for (size_t i = 0; i < world->node_count; i++)
        fake_host_on_exec(world->hosts[i], run_in_guest, world);
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'command':['serve']}}}");
    expect_running(world);
    story_pin_away_from(world, story_node_of(world, "a-0"));
    expect_running(world);
    sim_ledger_permit_set(world, "a", "its image was edited");
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'image':'r/y:2'}}}");
    expect_running(world);
    story_delete_set(world);
}
