/* Edits that keep their guests, and reboots that meet an eviction or a failover. The ledger permits no loss of files in
 * these stories, except at a lost host. */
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
#define AWAY_MS 300000
#define SAVE_MS 20000
#define GIB (INT64_C(1) << 30)
#define MEMORY(quantity) "{'spec':{'agent':{'resources':{'requests':{'memory':'" quantity "'}}}}}"

static void expect(struct sim_world *world, bool holds, const char *what) {
    if (!holds && world->options->crash_call == 0)
        sim_violation(world, "f", "expected that %s", what);
}

CC_YIELDS static void begin(struct sim_world *world, struct sim_set_spec spec) {
    for (size_t i = 0; i < world->node_count; i++)
        world->hosts[i]->platform = SIM_BOOTS_DISKS;
    sim_sleep(world, LABELS_MS);
    spec.image = SIM_PLAIN_IMAGE;
    spec.policy = "never";
    fake_image_push(world->image_source, SIM_PLAIN_IMAGE, CC_TAG_LATEST, CC_MERGE_PLAIN, "files");
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &spec);
    story_settle(world);
}

CC_YIELDS static void edit(struct sim_world *world, const char *patch) {
    sim_user_patch_set(world, "a", patch);
    story_settle(world);
}

CC_YIELDS static void suspend(struct sim_world *world, bool on) {
    story_suspend(world, on);
    story_settle(world);
}

CC_YIELDS static void evict(struct sim_world *world, const char *pod) {
    sim_user_evict_pod(world, pod);
    story_settle(world);
}

CC_YIELDS static void lose_host(struct sim_world *world) {
    size_t host = story_index_of(world, "a-0");

    sim_host_lose(world, host);
    sim_user_taint_out_of_service(world, sim_host_name(host), true);
    sim_sleep(world, AWAY_MS);
    sim_user_taint_out_of_service(world, sim_host_name(host), false);
    sim_host_replace(world, host);
    story_settle(world);
}

static const char *reboot_field(const struct sim_world *world, const char *field) {
    return cc_json_text(cc_json_path(sim_set(world, "a"), "status", "reboot", NULL), field);
}

/* NULL = it has no VM. */
static const struct fake_vm *vm_of(struct sim_world *world, const char *pod) {
    return fake_vm_find(story_host_of(world, pod), sim_ledger_of_pod(world, pod)->name);
}

static bool has_booted_with(struct sim_world *world, int64_t memory_bytes) {
    const struct fake_vm *vm = vm_of(world, "a-0");

    return vm && vm->has_booted_disk && vm->booted_bytes == memory_bytes;
}

static bool is_not_applied(const struct sim_world *world) {
    return cc_text_equal(sim_condition(sim_set(world, "a"), "Progressing", "reason"), "EditNotApplied");
}

static bool runs_with_old_size(struct sim_world *world, const char *pod, const char *edited) {
    const struct fake_vm *vm = vm_of(world, pod);

    return vm && !vm->has_booted_disk && is_not_applied(world) &&
           !cc_text_contains(sim_annotation(sim_pod(world, pod), CC_KEY_BUILT_FROM), edited);
}

CC_YIELDS static void refused(struct sim_world *world) {
    begin(world, (struct sim_set_spec){.releases = true});
    edit(world, MEMORY("500Gi"));
    sim_user_reboot(world, "a", NULL);
    story_settle(world);
    expect(world, runs_with_old_size(world, "a-0", "500Gi"), "a refused reboot changes nothing");
    suspend(world, true);
    expect(world, is_not_applied(world), "the paused set reports the edit");
    suspend(world, false);
    expect(world, runs_with_old_size(world, "a-0", "500Gi"), "the guest resumes with its old size");
    evict(world, "a-0");
    expect(world, runs_with_old_size(world, "a-0", "500Gi"), "an eviction keeps the old size");
    lose_host(world);
    expect(world, runs_with_old_size(world, "a-0", "500Gi"), "a failover keeps the old size");
    edit(world, "{'spec':{'hibernatePolicy':'retain','agent':{'replicas':1}}}");
    expect(world, runs_with_old_size(world, "a-1", "500Gi"), "a new sub-agent has the size of its main agent");
    edit(world, "{'spec':{'agent':{'resources':null}}}");
    expect(world, !is_not_applied(world), "the report ends with the edit");
    story_delete_set(world);
}

CC_YIELDS static void paused(struct sim_world *world) {
    begin(world, (struct sim_set_spec){.releases = true});
    suspend(world, true);
    edit(world, MEMORY("2Gi"));
    suspend(world, false);
    expect(world, runs_with_old_size(world, "a-0", "2Gi"), "the resume keeps the memory, and the edit is reported");
    sim_user_reboot(world, "a", NULL);
    story_settle(world);
    expect(world, has_booted_with(world, 2 * GIB) && !is_not_applied(world), "a reboot applies the edit");
    story_delete_set(world);
}

CC_YIELDS static void with_sub_agent(struct sim_world *world) {
    begin(world, (struct sim_set_spec){.replicas = 1});
    edit(world, MEMORY("2Gi"));
    evict(world, "a-1");
    edit(world, "{'spec':{'agent':{'noDirectIO':true}}}");
    expect(world, runs_with_old_size(world, "a-0", "2Gi") && runs_with_old_size(world, "a-1", "2Gi"),
           "both guests keep their size");
    expect(world, cc_text_contains(sim_annotation(sim_pod(world, "a-1"), CC_KEY_BUILT_FROM), "noDirectIO"),
           "another edit still reaches them");
    edit(world, "{'spec':{'agent':{'replicas':0}}}");
    expect(world, runs_with_old_size(world, "a-0", "2Gi"), "scaling reboots no guest");
    story_delete_set(world);
}

CC_YIELDS static void reboot_during_eviction(struct sim_world *world) {
    begin(world, (struct sim_set_spec){0});
    struct fake_host *host = story_host_of(world, "a-0");
    size_t saves = fake_host_calls(host, "vm hibernate");

    fake_host_set_latency(host, "vm hibernate", SAVE_MS);
    sim_user_evict_pod(world, "a-0");
    story_await_call(world, host, "vm hibernate", saves);
    sim_sleep(world, 1000);
    fake_host_set_latency(host, "vm hibernate", 0);
    sim_user_reboot(world, "a", "2Gi");
    story_settle(world);
    expect(world, cc_text_equal(reboot_field(world, "phase"), "Completed") && has_booted_with(world, 2 * GIB),
           "the reboot waits for the eviction");
    story_delete_set(world);
}

CC_YIELDS static void reboot_undone(struct sim_world *world) {
    begin(world, (struct sim_set_spec){0});
    sim_user_reboot(world, "a", "2Gi");
    story_settle(world);
    lose_host(world);
    const json_t *loss = json_array_get(cc_json_path(sim_set(world, "a"), "status", "stateLosses", NULL), 0);

    expect(world, has_booted_with(world, 2 * GIB) && !is_not_applied(world),
           "the guest has the size of its spec again");
    expect(world,
           cc_text_equal(cc_json_text(loss, "cause"), "OlderSnapshot") &&
               cc_text_contains(cc_json_text(loss, "message"), "from before reboot"),
           "the failover's loss stays, and names the reboot");
    story_delete_set(world);
}

SIM_SCENARIOS = {
    {"edit-plain-refused", "a refused size meets a reboot, a pause, an eviction, a failover and scaling", 2, refused},
    {"edit-plain-paused", "the size of a released guest is edited", 1, paused},
    {"edit-plain-sub-agent", "the size of a set with a sub-agent is edited", 1, with_sub_agent},
    {"edit-reboot-evicted", "a reboot is requested while an eviction saves the guest", 1, reboot_during_eviction},
    {"edit-reboot-undone", "a failover resumes the state from before a reboot", 2, reboot_undone},
};
