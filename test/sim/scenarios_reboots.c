/* Stories of guests that boot from their disks. Invariant (q) judges each boot, and the ledger their files. */
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/epoch.h"
#include "meta/keys.h"
#include "meta/reboot.h"
#include "oci/reference.h"
#include "reboots.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"
#include "support/node/fake_images.h"

#define LABELS_MS 30000
#define ACCEPT_MS 2000
#define WAIT_MS 600000
#define GIB (INT64_C(1) << 30)
#define SETS_PATH "/apis/cocoonset.cocoonstack.io/v1/namespaces/" SIM_NAMESPACE "/cocoonsets"
#define PODS_PATH "/api/v1/namespaces/" SIM_NAMESPACE "/pods"

static void expect(struct sim_world *world, bool holds, const char *what) {
    if (!holds && world->options->crash_call == 0)
        sim_violation(world, "f", "expected that %s", what);
}

static const json_t *status(const struct sim_world *world) {
    return cc_json_path(sim_set(world, "a"), "status", "reboot", NULL);
}

/* NULL = it has no VM. */
static const struct fake_vm *guest(struct sim_world *world) {
    return fake_vm_find(story_host_of(world, "a-0"), sim_ledger_of_pod(world, "a-0")->name);
}

static bool has_booted_with(struct sim_world *world, int64_t memory_bytes) {
    return guest(world) && guest(world)->has_booted_disk && guest(world)->booted_bytes == memory_bytes;
}

static bool has_its_memory(struct sim_world *world) {
    return guest(world) && !guest(world)->has_booted_disk;
}

static const char *wanted_memory(const struct sim_world *world) {
    return cc_json_text(cc_json_path(sim_set(world, "a"), "spec", "agent", "resources", "limits", NULL), "memory");
}

static void set_platforms(struct sim_world *world, const char *platform) {
    for (size_t i = 0; i < world->node_count; i++)
        world->hosts[i]->platform = platform;
}

CC_YIELDS static void begin(struct sim_world *world, bool releases) {
    set_platforms(world, SIM_BOOTS_DISKS);
    sim_sleep(world, LABELS_MS);
    fake_image_push(world->image_source, SIM_PLAIN_IMAGE, CC_TAG_LATEST, CC_MERGE_PLAIN, "files");
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a",
                        &(struct sim_set_spec){.image = SIM_PLAIN_IMAGE, .policy = "never", .releases = releases});
    story_settle(world);
}

CC_YIELDS static void expect_end(struct sim_world *world, const char *phase, const char *reason) {
    story_settle(world);
    if (world->options->crash_call == 0 && (!cc_text_equal(cc_json_text(status(world), "phase"), phase) ||
                                            !cc_text_equal(cc_json_text(status(world), "reason"), reason)))
        sim_violation(world, "f", "expected %s (%s), and the status says: %s", phase, reason,
                      cc_text_or(cc_json_text(status(world), "message"), "nothing"));
}

CC_YIELDS static void await_reason(struct sim_world *world, const char *reason) {
    for (int64_t left = WAIT_MS; left > 0 && !cc_text_equal(cc_json_text(status(world), "reason"), reason); left -= 50)
        sim_sleep(world, 50);
}

static void edit_memory(struct sim_world *world, const char *memory) {
    char *patch cc_cleanup(cc_free_p) =
        cc_xasprintf("{'spec':{'agent':{'resources':{'requests':{'memory':'%s'}}}}}", memory);

    sim_user_patch_set(world, "a", patch);
}

static bool is_edit_not_applied(const struct sim_world *world) {
    return cc_text_equal(sim_condition(sim_set(world, "a"), "Progressing", "reason"), "EditNotApplied");
}

CC_YIELDS static void suspend(struct sim_world *world, bool on) {
    story_suspend(world, on);
    story_settle(world);
}

/* The pod keeps the annotation that ordered its boot, and must still resume the snapshot of a later hibernate. */
void story_disk_boot(struct sim_world *world) {
    begin(world, false);
    sim_user_reboot(world, "a", "2Gi");
    expect_end(world, "Completed", "Rebooted");
    expect(world, has_booted_with(world, 2 * GIB) && cc_json_bool(status(world), "synced"), "it has synced and grown");
    expect(world, cc_text_equal(wanted_memory(world), "2Gi"), "the spec has the size");
    suspend(world, true);
    suspend(world, false);
    expect(world, has_its_memory(world), "the next resume keeps the memory");
    story_delete_set(world);
}

void story_disk_boot_paused(struct sim_world *world) {
    begin(world, true);
    suspend(world, true);
    sim_user_reboot(world, "a", "2Gi");
    expect_end(world, "Completed", "Rebooted");
    expect(world, has_booted_with(world, 2 * GIB) && cc_json_bool(status(world), "synced"), "a released guest syncs");
    sim_user_patch_set(world, "a", "{'spec':{'hibernatePolicy':'retain'}}");
    suspend(world, true);
    sim_user_reboot(world, "a", "1Gi");
    expect_end(world, "Completed", "Rebooted");
    expect(world, has_booted_with(world, GIB) && cc_json_bool(status(world), "synced"), "a retained guest syncs");
    story_delete_set(world);
}

void story_disk_boot_edit(struct sim_world *world) {
    begin(world, false);
    edit_memory(world, "2Gi");
    expect_end(world, "Completed", "Rebooted");
    expect(world, has_booted_with(world, 2 * GIB), "the edit reboots the guest");
    world->guests.agents_down_until_ms = INT64_MAX;
    edit_memory(world, "1Gi");
    await_reason(world, "NotSynced");
    world->guests.agents_down_until_ms = 0;
    expect_end(world, "Failed", "NotSynced");
    expect(world, is_edit_not_applied(world), "a guest that cannot sync stays");
    suspend(world, true);
    edit_memory(world, "3Gi");
    suspend(world, false);
    expect(world, has_its_memory(world) && is_edit_not_applied(world), "a hibernated guest resumes with its old size");
    story_delete_set(world);
}

/* First the guest is hung, and then no host has the CPU of its snapshot. */
void story_disk_boot_rescue(struct sim_world *world) {
    begin(world, true);
    world->guests.agents_down_until_ms = INT64_MAX;
    sim_user_reboot(world, "a", NULL);
    await_reason(world, "Booting");
    world->guests.agents_down_until_ms = 0;
    expect_end(world, "Completed", "Rebooted");
    expect(world, !cc_json_bool(status(world), "synced"), "a hung guest boots as after a power cut");
    suspend(world, true);
    set_platforms(world, SIM_BOOTS_ON_OTHER_CPU);
    sim_sleep(world, LABELS_MS);
    sim_user_reboot(world, "a", "1Gi");
    for (int64_t left = WAIT_MS; left > 0 && !has_booted_with(world, GIB); left -= 1000)
        sim_sleep(world, 1000);
    expect(world, has_booted_with(world, GIB), "a snapshot that no host resumes is booted");
    set_platforms(world, SIM_BOOTS_DISKS);
    expect_end(world, "Completed", "Rebooted");
    expect(world, !cc_json_bool(status(world), "synced"), "it has not synced");
    story_delete_set(world);
}

void story_disk_boot_refused(struct sim_world *world) {
    begin(world, false);
    sim_user_reboot(world, "a", "500Gi");
    expect_end(world, "Refused", "NoHost");
    sim_user_reboot(world, "a", NULL);
    sim_user_patch_set(world, "a", "{'spec':{'snapshotPolicy':'always'}}");
    expect_end(world, "Refused", "Outdated");
    edit_memory(world, "500Gi");
    expect_end(world, "Refused", "NoHost");
    expect(world, is_edit_not_applied(world), "the status says that the edit is not applied");
    sim_user_patch_set(world, "a",
                       "{'spec':{'snapshotPolicy':'never','agent':{'resources':{'requests':{'memory':null}}}}}");
    set_platforms(world, SIM_QEMU);
    sim_sleep(world, LABELS_MS);
    sim_user_reboot(world, "a", NULL);
    expect_end(world, "Refused", "Unsupported");
    expect(world, fake_host_calls(world->hosts[0], "vm hibernate") == 0, "the guest was never touched");
    story_delete_set(world);
}

void story_disk_boot_fails(struct sim_world *world) {
    begin(world, false);
    world->hosts[0]->fails_boots = true;
    sim_user_reboot(world, "a", "2Gi");
    expect_end(world, "Failed", "NotBooted");
    expect(world, has_its_memory(world) && !wanted_memory(world), "the guest and its spec are as before");
    edit_memory(world, "2Gi");
    expect_end(world, "Failed", "NotBooted");
    expect(world, has_its_memory(world) && is_edit_not_applied(world), "the guest stays, and the edit is not applied");
    story_delete_set(world);
}

/* The pod that is to boot waits for a host when its set is suspended. */
void story_disk_boot_interrupted(struct sim_world *world) {
    begin(world, false);
    sim_user_reboot(world, "a", "2Gi");
    /* The node is cordoned only after the request is accepted, or the operator would refuse it. */
    for (int ms = 0; ms < ACCEPT_MS && !*sim_annotation(sim_set(world, "a"), CC_KEY_REBOOT); ms++)
        sim_sleep(world, 1);
    sim_user_cordon(world, "node-0", true);
    await_reason(world, "Booting");
    sim_sleep(world, LABELS_MS);
    story_suspend(world, true);
    sim_sleep(world, LABELS_MS);
    sim_user_cordon(world, "node-0", false);
    expect_end(world, "Failed", "Interrupted");
    suspend(world, false);
    expect(world, has_its_memory(world), "the resume keeps the memory");
    story_delete_set(world);
}

static void forge(struct sim_world *world, const char *path, json_t *take_patch) {
    json_t *patch cc_cleanup(cc_json_decref_p) = take_patch;

    fake_kube_request(world->api, "PATCH", path, "application/merge-patch+json", patch, NULL);
}

void story_disk_boot_unasked(struct sim_world *world) {
    begin(world, false);
    suspend(world, true);
    struct cc_memory_id saved = cc_memory_id_parse(sim_annotation(sim_pod(world, "a-0"), CC_KEY_SNAPSHOT));

    forge(world, PODS_PATH "/a-0",
          json_pack("{s:{s:{s:s}}}", "metadata", "annotations", CC_KEY_BOOT_FROM, saved.digest));
    suspend(world, false);
}

void story_disk_boot_forged(struct sim_world *world) {
    begin(world, false);
    forge(world, SETS_PATH "/a/status", sim_json("{'status':{'reboot':{'id':'r','phase':'Completed'}}}"));
    sim_sleep(world, LABELS_MS);
}
