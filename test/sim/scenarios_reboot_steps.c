/* A reboot does all that it can while the guest runs, stops the command in order, and can be cancelled until the guest
 * has booted. */
#include "base/json.h"
#include "base/text.h"
#include "files.h"
#include "lost_hosts.h"
#include "pools.h"
#include "meta/keys.h"
#include "meta/reboot.h"
#include "mounts.h"
#include "oci/reference.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"
#include "support/node/fake_images.h"

#define LABELS_MS 30000
#define SLOW_MS 20000
#define DOWNLOAD_MS 600000
#define ONE_MOUNT "[{'image':'" SIM_DATA "','mountPath':'/data'}]"
#define OTHER_MOUNT "[{'image':'" SIM_DATA ":2','mountPath':'/data'}]"

static void expect(struct sim_world *world, bool holds, const char *what) {
    if (!holds && world->options->crash_call == 0)
        sim_violation(world, "f", "expected that %s", what);
}

static bool shows(const struct sim_world *world, const char *reason) {
    return cc_text_equal(cc_json_text(cc_json_path(sim_set(world, "a"), "status", "reboot", NULL), "reason"), reason);
}

static const struct fake_vm *guest(struct sim_world *world) {
    return fake_vm_find(story_host_of(world, "a-0"), sim_ledger_of_pod(world, "a-0")->name);
}

static bool has_stopped_in(struct sim_world *world, uint64_t memory) {
    return sim_files_has_stopped(world, sim_ledger_of_pod(world, "a-0"), memory);
}

CC_YIELDS static void create(struct sim_world *world) {
    sim_mounts_begin(world);
    sim_sleep(world, LABELS_MS);
    fake_image_push(world->image_source, SIM_PLAIN_IMAGE, CC_TAG_LATEST, CC_MERGE_PLAIN, "files");
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = SIM_PLAIN_IMAGE, .policy = "never"});
}

CC_YIELDS static struct fake_host *begin(struct sim_world *world) {
    create(world);
    story_settle(world);
    return story_host_of(world, "a-0");
}

static void resize(struct sim_world *world, bool on) {
    sim_user_patch_set(world, "a",
                       on ? "{'spec':{'agent':{'resources':{'requests':{'memory':'2Gi'}}}}}"
                          : "{'spec':{'agent':{'resources':{'requests':{'memory':null}}}}}");
}

CC_YIELDS static void resize_until(struct sim_world *world, struct fake_host *host, const char *verb) {
    size_t calls = fake_host_calls(host, verb);

    fake_host_set_latency(host, verb, SLOW_MS);
    resize(world, true);
    story_await_call(world, host, verb, calls);
    fake_host_set_latency(host, verb, 0);
}

/* The rest of invariant (q) checks that the command runs again. */
CC_YIELDS static void expect_cancelled(struct sim_world *world) {
    story_settle(world);
    expect(world, shows(world, "Interrupted"), "the reboot is cancelled");
    expect(world, guest(world) && !guest(world)->has_booted_disk, "the guest has its memory");
    expect(world, json_array_size(cc_json_path(sim_set(world, "a"), "status", "stateLosses", NULL)) == 0,
           "no loss is reported");
}

CC_YIELDS static void stops_in_order(struct sim_world *world) {
    resize_until(world, begin(world), "vm hibernate");
    uint64_t undo = sim_reboots_undo(world, sim_ledger_of_pod(world, "a-0"));

    expect(world, guest(world) && has_stopped_in(world, guest(world)->memory), "the command has ended before the save");
    expect(world, undo > 0 && !has_stopped_in(world, undo), "the undo has the running command");
    story_settle(world);
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    expect(world, shows(world, "Rebooted") && json_array_size(snapshots) == 1, "the reboot leaves one snapshot");
    story_delete_set(world);
}

/* A guest that does not respond is not synced, so each reboot keeps both its undo and its save. */
CC_YIELDS static void rebooted_four_times(struct sim_world *world) {
    begin(world);
    for (int i = 0; i < 4; i++) {
        world->guests.agents_down_until_ms = INT64_MAX;
        sim_user_reboot(world, "a", NULL);
        for (int64_t ms = 0; ms < DOWNLOAD_MS && !shows(world, "Booting"); ms += 50)
            sim_sleep(world, 50);
        world->guests.agents_down_until_ms = 0;
        story_settle(world);
    }
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    expect(world, json_array_size(snapshots) == 6, "both snapshots of each of the last three reboots stay");
    story_delete_set(world);
}

CC_YIELDS static void revert_during(struct sim_world *world, const char *verb) {
    resize_until(world, begin(world), verb);
    sim_sleep(world, 1000);
    resize(world, false);
    expect_cancelled(world);
    story_delete_set(world);
}

CC_YIELDS static void reverted_in_undo(struct sim_world *world) {
    revert_during(world, "snapshot save");
}

CC_YIELDS static void reverted_in_save(struct sim_world *world) {
    revert_during(world, "vm hibernate");
}

/* The guest responds at once, so only the node's write shows it the deletion of its pod. */
CC_YIELDS static void reverted_in_boot(struct sim_world *world) {
    revert_during(world, "vm clone");
}

CC_YIELDS static void host_lost_after_stop(struct sim_world *world) {
    resize_until(world, begin(world), "vm hibernate");
    uint64_t undo = sim_reboots_undo(world, sim_ledger_of_pod(world, "a-0"));
    size_t host = story_index_of(world, "a-0");

    sim_host_lose(world, host);
    sim_user_taint_out_of_service(world, sim_host_name(host), true);
    sim_sleep(world, DOWNLOAD_MS);
    sim_user_taint_out_of_service(world, sim_host_name(host), false);
    sim_host_replace(world, host);
    story_settle(world);
    expect(world, undo > 0 && guest(world), "the guest has failed over");
    if (guest(world) && world->options->crash_call == 0) {
        uint64_t memory = guest(world)->has_booted_disk ? guest(world)->booted_memory : guest(world)->memory;

        expect(world, sim_memory_includes(world, memory, undo), "the failover has resumed the undo");
    }
    story_delete_set(world);
}

CC_YIELDS static void undo_deleted(struct sim_world *world) {
    resize_until(world, begin(world), "vm hibernate");
    json_t *before cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    if (json_array_size(before) > 0)
        sim_user_delete_snapshot(world, sim_text(json_array_get(before, 0), "metadata", "name"));
    story_settle(world);
    json_t *after cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    expect(world, shows(world, "Rebooted") && json_array_size(after) == 1, "the save is kept in place of the undo");
    story_delete_set(world);
}

CC_YIELDS static void slow_mount(struct sim_world *world) {
    struct fake_host *host = begin(world);

    fake_host_set_latency(host, "image import", DOWNLOAD_MS);
    sim_user_edit_mounts(world, "a", OTHER_MOUNT);
    sim_sleep(world, DOWNLOAD_MS / 4);
    expect(world, shows(world, "Preparing") && fake_host_calls(host, "vm hibernate") == 0,
           "the guest runs during the download");
    expect(world, cc_text_equal(sim_text(sim_set(world, "a"), "status", "phase"), "Running"), "its set is Running");
    sim_user_edit_mounts(world, "a", ONE_MOUNT);
    expect_cancelled(world);
    expect(world, fake_host_calls(host, "vm hibernate") == 0, "the guest was never stopped");
    sim_user_edit_mounts(world, "a", OTHER_MOUNT);
    for (int64_t ms = 0; ms < 2 * DOWNLOAD_MS && fake_host_calls(host, "vm hibernate") == 0; ms += 1000)
        sim_sleep(world, 1000);
    sim_sleep(world, SLOW_MS);
    expect(world, shows(world, "Rebooted"), "the stopped guest waits for no download");
    fake_host_set_latency(host, "image import", 0);
    story_settle(world);
    story_delete_set(world);
}

CC_YIELDS static void wrong_mount(struct sim_world *world) {
    struct fake_host *host = begin(world);

    sim_user_edit_mounts(world, "a", "[{'image':'private/data','mountPath':'/data'}]");
    story_settle(world);
    expect(world, shows(world, "NotPrepared") && fake_host_calls(host, "vm hibernate") == 0,
           "the reboot fails before the guest is touched");
    story_delete_set(world);
}

CC_YIELDS static void edited_during_first_download(struct sim_world *world) {
    struct fake_host *host = world->hosts[0];

    fake_host_set_latency(host, "image import", DOWNLOAD_MS);
    create(world);
    sim_sleep(world, SLOW_MS);
    resize(world, true);
    sim_sleep(world, SLOW_MS);
    const json_t *containers = cc_json_path(sim_pod(world, "a-0"), "spec", "containers", NULL);
    const json_t *requests = cc_json_path(json_array_get(containers, 0), "resources", "requests", NULL);

    expect(world, cc_text_equal(cc_json_text(requests, "memory"), "2Gi"), "the pod is replaced during the download");
    fake_host_set_latency(host, "image import", 0);
    story_settle(world);
    expect(world, guest(world) && fake_host_calls(host, "vm hibernate") == 0, "the guest needs no reboot");
    story_delete_set(world);
}

static bool has_failed(const struct sim_world *world) {
    return cc_text_equal(sim_annotation(sim_pod(world, "a-0"), CC_KEY_LIFECYCLE_STATE), "failed");
}

/* The node has ended its wait, and the operator has not replaced the pod yet. */
CC_YIELDS static void reverted_during_first_download(struct sim_world *world) {
    struct fake_host *host = world->hosts[0];

    fake_host_set_latency(host, "image import", DOWNLOAD_MS);
    create(world);
    sim_sleep(world, SLOW_MS);
    resize(world, true);
    for (int ms = 0; ms < SLOW_MS && !has_failed(world); ms++)
        sim_sleep(world, 1);
    expect(world, has_failed(world), "the node has ended its wait");
    resize(world, false);
    fake_host_set_latency(host, "image import", 0);
    story_settle(world);
    expect(world, guest(world) && fake_host_calls(host, "vm hibernate") == 0, "the guest boots all the same");
    story_delete_set(world);
}

SIM_SCENARIOS = {
    {"disk-boot-reverted-first", "an edit is reverted while the first image is downloaded", 1,
     reverted_during_first_download},
    {"disk-boot-host-lost", "the host is lost between the stop and the save", 2, host_lost_after_stop},
    {"disk-boot-undo-deleted", "the undo is deleted before the boot", 1, undo_deleted},
    {"disk-boot-unneeded", "the size is edited while the first image is downloaded", 1, edited_during_first_download},
    {"disk-boot-stops", "a resize takes the undo, stops the command, and boots its last write", 1, stops_in_order},
    {"disk-boot-four-times", "a hung guest is rebooted four times", 1, rebooted_four_times},
    {"disk-boot-reverted-undo", "an edit is reverted while the undo is taken", 1, reverted_in_undo},
    {"disk-boot-reverted-save", "an edit is reverted after the command has stopped", 1, reverted_in_save},
    {"disk-boot-reverted-boot", "an edit is reverted while the disk boots", 1, reverted_in_boot},
    {"disk-boot-slow-mount", "a guest runs while the image of a new mount is prepared", 2, slow_mount},
    {"disk-boot-wrong-mount", "a guest keeps running if a new mount cannot be prepared", 1, wrong_mount},
};
