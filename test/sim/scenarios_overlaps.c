/* Reboots and edits of the size that meet a fault or another request. The invariants judge them, so these stories
 * expect little themselves. Their guests have plain images, and so freeze their file systems. */
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "lost_hosts.h"
#include "meta/keys.h"
#include "oci/reference.h"
#include "reboots.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"
#include "support/node/fake_images.h"

#define LABELS_MS 30000
#define AWAY_MS 300000 /* for a Node to become Unknown, and for a request of the operator that hangs */
#define SLOW_SAVE_MS 40000

CC_YIELDS static void begin(struct sim_world *world) {
    for (size_t i = 0; i < world->node_count; i++)
        world->hosts[i]->platform = SIM_BOOTS_DISKS;
    sim_sleep(world, LABELS_MS);
    fake_image_push(world->image_source, SIM_PLAIN_IMAGE, CC_TAG_LATEST, CC_MERGE_PLAIN, "files");
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = SIM_PLAIN_IMAGE, .policy = "never"});
    story_settle(world);
}

CC_YIELDS static void end(struct sim_world *world) {
    story_settle(world);
    story_delete_set(world);
}

/* Returns when the guest has synced and its save has begun, which then takes that long. */
CC_YIELDS static void reboot_slowly(struct sim_world *world, int64_t save_ms) {
    struct fake_host *host = story_host_of(world, "a-0");
    size_t saves = fake_host_calls(host, "vm hibernate");

    fake_host_set_latency(host, "vm hibernate", save_ms);
    sim_user_reboot(world, "a", NULL);
    story_await_call(world, host, "vm hibernate", saves);
    sim_sleep(world, 1000);
    fake_host_set_latency(host, "vm hibernate", 0);
}

CC_YIELDS static void failed_probe(struct sim_world *world) {
    begin(world);
    world->nodes[0].probe_fails_until_ms = sim_clock_ms(&world->clock) + AWAY_MS;
    sim_sleep(world, LABELS_MS);
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'resources':{'requests':{'memory':'2Gi'}}}}}");
    sim_sleep(world, AWAY_MS);
    end(world);
}

CC_YIELDS static void refused_then_scaled(struct sim_world *world) {
    begin(world);
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'resources':{'requests':{'memory':'500Gi'}}}}}");
    story_settle(world);
    sim_user_reboot(world, "a", NULL);
    story_settle(world);
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':1}}}");
    sim_sleep(world, AWAY_MS);
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':0}}}");
    end(world);
}

CC_YIELDS static void lost_host(struct sim_world *world) {
    begin(world);
    story_suspend(world, true);
    story_settle(world);
    story_suspend(world, false);
    story_settle(world);
    size_t host = story_index_of(world, "a-0");

    reboot_slowly(world, AWAY_MS);
    sim_host_lose(world, host);
    sim_user_taint_out_of_service(world, sim_host_name(host), true);
    sim_sleep(world, AWAY_MS);
    sim_user_taint_out_of_service(world, sim_host_name(host), false);
    sim_host_replace(world, host);
    end(world);
}

CC_YIELDS static void slow_save(struct sim_world *world) {
    begin(world);
    reboot_slowly(world, SLOW_SAVE_MS);
    end(world);
}

/* The pause completes and the pod is evicted while no operator runs, which is no loss. */
CC_YIELDS static void unwatched_rollback(struct sim_world *world) {
    begin(world);
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    story_settle(world);
    reboot_slowly(world, 5000);
    story_suspend(world, true);
    sim_sleep(world, 1000);
    sim_daemon_kill(&world->nodes[0], "amid a save");
    world->operators[0].restart_ms = 90000;
    sim_daemon_kill(&world->operators[0], "amid a pause");
    sim_user_restore(world, "a", "s");
    story_await_state(world, "a-0", CC_STATE_HIBERNATED);
    sim_user_drain(world, "node-0");
    sim_sleep(world, 3000);
    sim_user_cordon(world, "node-0", false);
    story_settle(world);
    story_suspend(world, false);
    end(world);
}

/* No time passes here between the operator's record of a resume and its request to the pod, so the story writes that
 * record for an operator that has died in between. */
CC_YIELDS static void evicted_before_its_resume(struct sim_world *world) {
    begin(world);
    story_suspend(world, true);
    story_settle(world);
    world->operators[0].restart_ms = 90000;
    sim_daemon_kill(&world->operators[0], "amid a resume");
    const char *record = sim_annotation(sim_set(world, "a"), CC_KEY_SNAPSHOTS), *stage = strstr(record, "pinned ");
    char *resuming cc_cleanup(cc_free_p) =
        stage ? cc_xasprintf("%.*s" CC_RECORD_RESUMING "%s", (int)(stage - record), record, stage + strlen("pinned "))
              : cc_xstrdup(record);
    json_t *patch cc_cleanup(cc_json_decref_p) = json_pack("{s:{s:{s:s}}, s:{s:b}}", "metadata", "annotations",
                                                           CC_KEY_SNAPSHOTS, resuming, "spec", "suspend", false);

    sim_user_send(world, "PATCH", "/apis/cocoonset.cocoonstack.io/v1/namespaces/" SIM_NAMESPACE "/cocoonsets/a",
                  "application/merge-patch+json", patch);
    sim_user_evict_pod(world, "a-0");
    sim_sleep(world, 120000);
    end(world);
}

SIM_SCENARIOS = {
    {"overlap-evicted-resume", "a hibernated pod is evicted after the record of its resume", 1,
     evicted_before_its_resume},
    {"overlap-failed-probe", "a size is edited while the runtime reports no platform", 1, failed_probe},
    {"overlap-refused-scaled", "a set is scaled after a refused edit and a refused reboot", 1, refused_then_scaled},
    {"overlap-lost-host", "a host is lost between the sync and the save of a reboot", 2, lost_host},
    {"overlap-slow-save", "the save of a reboot takes longer than the guest's freeze", 1, slow_save},
    {"overlap-rollback", "a pause, a rollback and a drain follow a reboot, and both daemons die", 1,
     unwatched_rollback},
};
