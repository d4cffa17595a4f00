/* Stories of guests with mounts, whose tags move all the time. Invariant (v) judges each launch and each push. */
#include <string.h>

#include "backups.h"
#include "base/json.h"
#include "base/text.h"
#include "forks.h"
#include "meta/keys.h"
#include "mounts.h"
#include "oci/reference.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"
#include "support/node/fake_images.h"

#define LABELS_MS 30000
#define DOWNGRADE_MS 10000
#define POLL_MS 200
#define WAIT_MS 120000

static void expect(struct sim_world *world, bool holds, const char *what) {
    if (!holds && world->options->crash_call == 0)
        sim_violation(world, "f", "expected that %s", what);
}

static const struct fake_vm *guest(struct sim_world *world, const char *pod) {
    return fake_vm_find(story_host_of(world, pod), sim_ledger_of_pod(world, pod)->name);
}

static bool mounts(struct sim_world *world, const char *pod, const char *path) {
    const struct fake_vm *vm = guest(world, pod);

    return vm && strstr(vm->record->mounts, path) &&
           cc_text_equal(sim_annotation(sim_pod(world, pod), CC_KEY_MOUNTED), vm->record->mounts);
}

static void create(struct sim_world *world, const char *set, const char *more) {
    sim_ledger_add_set(world, set);
    sim_user_create_set(
        world, set,
        &(struct sim_set_spec){.image = SIM_PLAIN_IMAGE, .policy = "never", .releases = true, .more = more});
}

CC_YIELDS static void settle(struct sim_world *world) {
    story_settle(world);
    sim_mounts_publish(world);
}

CC_YIELDS static void begin(struct sim_world *world) {
    sim_mounts_begin(world);
    sim_sleep(world, LABELS_MS);
    fake_image_push(world->image_source, SIM_PLAIN_IMAGE, CC_TAG_LATEST, CC_MERGE_PLAIN, "files");
    create(world, "a", NULL);
    settle(world);
    expect(world, mounts(world, "a-0", "/data"), "the guest has its mount");
}

CC_YIELDS static void end(struct sim_world *world) {
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    expect(world, mounts(world, "a-0", "/"), "the guest still has a mount");
    for (size_t i = 0; i < json_array_size(snapshots); i++)
        sim_user_delete_snapshot(world, cc_json_text(cc_json_member(json_array_get(snapshots, i), "metadata"), "name"));
    story_delete_set(world);
}

CC_YIELDS static void suspend(struct sim_world *world, bool on) {
    story_suspend(world, on);
    settle(world);
}

CC_YIELDS static void move(struct sim_world *world) {
    story_pin_away_from(world, story_node_of(world, "a-0"));
    settle(world);
}

CC_YIELDS static void story_pause_and_move(struct sim_world *world) {
    begin(world);
    suspend(world, true);
    suspend(world, false);
    move(world);
    sim_host_shut_down(world, story_index_of(world, "a-0"));
    sim_sleep(world, WAIT_MS);
    settle(world);
    end(world);
}

CC_YIELDS static void story_forks(struct sim_world *world) {
    begin(world);
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    settle(world);
    create(world, "b", "'fromSnapshot':'s','nodeName':'node-1',");
    sim_user_snapshot(world, "s" SIM_LOCAL_FORK, "Pod", "a-0", 0);
    create(world, "c", "'fromSnapshot':'s" SIM_LOCAL_FORK "',");
    sim_sleep(world, WAIT_MS);
    sim_user_restore(world, "a", "s");
    sim_sleep(world, WAIT_MS);
    expect(world, mounts(world, "b-0", "/data") && mounts(world, "c-0", "/data"), "both forks have the mount");
    sim_user_delete_set(world, "b");
    sim_user_delete_set(world, "c");
    end(world);
}

CC_YIELDS static void story_backup(struct sim_world *world) {
    begin(world);
    suspend(world, true);
    json_t *backup cc_cleanup(cc_json_decref_p) = sim_backup_take(world, "a");

    if (!backup || !sim_backup_restore(world, backup, true))
        sim_violation(world, "f", "set a cannot be restored from its backup");
    settle(world);
    end(world);
}

CC_YIELDS static void story_host_lost(struct sim_world *world) {
    begin(world);
    sim_user_checkpoints(world, "a", 60, 2);
    story_await_checkpoint(world, story_memory(world, "a-0"));
    size_t node = story_index_of(world, "a-0");

    sim_host_lose(world, node);
    sim_user_taint_out_of_service(world, world->nodes[node].name, true);
    sim_sleep(world, WAIT_MS);
    expect(world, !sim_ledger_of_pod(world, "a-0")->lineage.is_fresh, "the guest resumes from its checkpoint");
    sim_host_replace(world, node);
    sim_user_taint_out_of_service(world, world->nodes[node].name, false);
    sim_user_checkpoints(world, "a", 0, 0);
    settle(world);
    end(world);
}

CC_YIELDS static void story_edit(struct sim_world *world) {
    begin(world);
    sim_user_reboot(world, "a", NULL);
    settle(world);
    expect(world, mounts(world, "a-0", "/data") && guest(world, "a-0")->has_booted_disk, "a reboot keeps the mount");
    sim_user_edit_mounts(world, "a",
                         "[{'image':'" SIM_DATA "','mountPath':'/old'},{'image':'" SIM_DATA ":2','mountPath':'/new'}]");
    sim_sleep(world, WAIT_MS);
    settle(world);
    expect(world, mounts(world, "a-0", "/old") && mounts(world, "a-0", "/new"), "the edit is applied");
    move(world);
    end(world);
}

CC_YIELDS static void story_edit_refused(struct sim_world *world) {
    begin(world);
    sim_user_edit_mounts(world, "a", "[{'image':'private/data','mountPath':'/new'}]");
    sim_sleep(world, WAIT_MS);
    expect(world, mounts(world, "a-0", "/data") && !guest(world, "a-0")->has_booted_disk,
           "the guest has resumed with its memory and its mount");
    sim_user_edit_mounts(world, "a", "[{'image':'" SIM_DATA "','mountPath':'/data'}]");
    settle(world);
    end(world);
}

CC_YIELDS static void story_lost(struct sim_world *world) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    begin(world);
    sim_mounts_lose_data(world, false, &arena);
    move(world);
    end(world);
}

/* Each retry clears the message for a moment. */
static bool names_the_mount(const struct sim_world *world) {
    return strstr(sim_annotation(sim_pod(world, "a-0"), CC_KEY_LIFECYCLE_MESSAGE),
                  "waits for the image of its mount /data");
}

/* Only the first host has the data, which is out of the registry when the guest is to resume on the second. */
CC_YIELDS static void story_missing(struct sim_world *world) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    begin(world);
    const char *home = cc_arena_strdup(&arena, story_node_of(world, "a-0"));

    suspend(world, true);
    const struct cc_strlist backup = sim_mounts_lose_data(world, false, &arena);

    story_pin_away_from(world, home);
    story_suspend(world, false);
    sim_sleep(world, WAIT_MS);
    for (int64_t ms = 0; ms < WAIT_MS && !names_the_mount(world); ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    expect(world, !guest(world, "a-0") && names_the_mount(world), "the resume waits, and names the mount");
    sim_mounts_restore_data(world, &backup);
    settle(world);
    end(world);
}

/* The registry and the host lose the data, whose source still has the same files. */
CC_YIELDS static void story_prepared_again(struct sim_world *world) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    begin(world);
    suspend(world, true);
    sim_mounts_lose_data(world, true, &arena);
    suspend(world, false);
    end(world);
}

/* A pod is bound to the second host while that host gets a runtime that would ignore its mounts. */
CC_YIELDS static void story_old_runtime(struct sim_world *world) {
    begin(world);
    size_t other = 1 - story_index_of(world, "a-0");

    world->nodes[other].restart_ms = DOWNGRADE_MS;
    sim_daemon_kill(&world->nodes[other], "to get an older runtime");
    world->hosts[other]->platform = SIM_BOOTS_DISKS;
    create(world, "b", other == 0 ? "'nodeName':'node-0'," : "'nodeName':'node-1',");
    sim_sleep(world, WAIT_MS);
    expect(world, fake_host_vm_count(world->hosts[other]) == 0, "that host starts no guest");
    world->hosts[other]->platform = SIM_MOUNTS_IMAGES;
    settle(world);
    sim_user_delete_set(world, "b");
    end(world);
}

void story_mounts_swapped(struct sim_world *world) {
    begin(world);
    suspend(world, true);
    for (struct fake_snapshot *snapshot = world->hosts[0]->snapshots; snapshot; snapshot = snapshot->next)
        snapshot->mounts[0] = '\0';
    suspend(world, false);
}

SIM_SCENARIOS = {
    {"mounts-move", "a guest keeps its data through a pause, a move and a restart of its host", 2,
     story_pause_and_move},
    {"mounts-fork", "forks and a rollback have the data of their snapshot", 2, story_forks},
    {"mounts-backup", "a guest from a backup has its data", 2, story_backup},
    {"mounts-failover", "a guest has its data after the loss of its host", 2, story_host_lost},
    {"mounts-reboot", "a reboot keeps the data, and an edit changes only that of a new reference", 2, story_edit},
    {"mounts-edit-refused", "a guest resumes if its namespace may not read a new mount", 2, story_edit_refused},
    {"mounts-lost", "a push stores a data image that the registry has lost", 2, story_lost},
    {"mounts-missing", "a resume waits for a missing data image, and loses nothing", 2, story_missing},
    {"mounts-prepared-again", "a resume prepares a lost data image again", 1, story_prepared_again},
    {"mounts-old-runtime", "a host that cannot attach mounts starts no guest that has some", 2, story_old_runtime},
};
