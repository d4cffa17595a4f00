/* Stories of a registry that serves snapshots without a login. It is closed when each begins. A failed call can make a
 * probe unclear, which lets a guest through, so only a run without faults expects a refusal. */
#include "api/cocoonclaim.h"
#include "base/json.h"
#include "base/text.h"
#include "copies.h"
#include "forks.h"
#include "lost_hosts.h"
#include "meta/keys.h"
#include "meta/last_copy.h"
#include "oci/reference.h"
#include "pools.h"
#include "reboots.h"
#include "scenarios.h"
#include "store/gate.h"
#include "support/node/fake_host_internal.h"
#include "support/node/fake_images.h"

#define SOON_MS 8000
#define LIFTED_MS (OP_GATE_RETRY_MS + SOON_MS)
#define LABELS_MS 30000
#define SLOW_READ_MS 4000 /* a probe has two reads, and the create of a pod one */
#define AWAY_MS 300000
#define COPY_INTERVAL_MS INT64_C(120000)
#define IMAGE(name) "{'spec':{'agent':{'image':'" name "'}}}"

static void expect(struct sim_world *world, bool holds, const char *what) {
    if (!holds && world->options->crash_call == 0)
        sim_violation(world, "f", "expected that %s", what);
}

static bool says_open(const json_t *object, const char *condition) {
    return cc_text_equal(sim_condition(object, condition, "reason"), CC_REASON_REGISTRY_OPEN);
}

CC_YIELDS static void open_registry(struct sim_world *world) {
    world->registry_access = SIM_ACCESS_OPEN;
    sim_sleep(world, OP_GATE_CLOSED_REGISTRY_MS + SOON_MS);
}

CC_YIELDS static void close_registry(struct sim_world *world) {
    world->registry_access = SIM_ACCESS_CLOSED;
    sim_sleep(world, LIFTED_MS);
}

static void create(struct sim_world *world, const char *name, const char *more) {
    sim_ledger_add_set(world, name);
    sim_user_create_set(world, name, &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never", .more = more});
}

CC_YIELDS static void suspend(struct sim_world *world, bool on) {
    story_suspend(world, on);
    story_settle(world);
}

CC_YIELDS static void end(struct sim_world *world) {
    story_settle(world);
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    for (size_t i = 0; i < json_array_size(snapshots); i++)
        sim_user_delete_snapshot(world, cc_json_text(cc_json_member(json_array_get(snapshots, i), "metadata"), "name"));
    if (sim_set(world, "b"))
        sim_user_delete_set(world, "b");
    story_delete_set(world);
}

CC_YIELDS static void new_guest(struct sim_world *world) {
    struct sim_daemon *leader = &world->operators[0];

    open_registry(world);
    create(world, "a", NULL);
    sim_sleep(world, SOON_MS);
    expect(world, !sim_pod(world, "a-0") && says_open(sim_set(world, "a"), "Reconciling"), "a new set waits");
    leader->slow_registry_ms = SLOW_READ_MS;
    sim_daemon_kill(leader, "while the registry is open");
    sim_sleep(world, AWAY_MS);
    leader->slow_registry_ms = 0;
    expect(world, !sim_pod(world, "a-0"), "a restart lets no guest through");
    close_registry(world);
    expect(world, sim_pod(world, "a-0"), "the guest starts soon after the registry is closed");
    end(world);
}

CC_YIELDS static void unclear(struct sim_world *world) {
    world->registry_access = SIM_ACCESS_UNCLEAR;
    sim_daemon_kill(&world->operators[0], "before a probe that fails");
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_sleep(world, OP_GATE_RETRY_MS / 2); /* between two periodic probes */
    world->registry_access = SIM_ACCESS_OPEN;
    create(world, "b", NULL);
    sim_sleep(world, SOON_MS);
    expect(world, !sim_pod(world, "b-0"), "an unclear probe is repeated before a guest starts");
    close_registry(world);
    end(world);
}

/* story_settle fails unless every guest is back, and the ledger checks their memory. */
CC_YIELDS static void existing_guests(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 1, .has_toolbox = true, .policy = "never"});
    open_registry(world);
    suspend(world, true);
    suspend(world, false);
    sim_user_evict_pod(world, "a-1");
    story_settle(world);
    story_pin_away_from(world, story_node_of(world, "a-0"));
    story_settle(world);
    sim_user_delete_pod(world, "a-tb");
    story_settle(world);
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':2}}}");
    sim_sleep(world, SOON_MS);
    expect(world, !sim_pod(world, "a-2") && says_open(sim_set(world, "a"), "Reconciling"), "a new sub-agent waits");
    close_registry(world);
    end(world);
}

CC_YIELDS static void lost_host(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    open_registry(world);
    size_t host = story_index_of(world, "a-0");

    sim_host_lose(world, host);
    sim_user_taint_out_of_service(world, sim_host_name(host), true);
    sim_sleep(world, AWAY_MS);
    sim_user_taint_out_of_service(world, sim_host_name(host), false);
    sim_host_replace(world, host);
    end(world);
}

CC_YIELDS static void reboot(struct sim_world *world) {
    world->hosts[0]->platform = SIM_BOOTS_DISKS;
    fake_image_push(world->image_source, SIM_PLAIN_IMAGE, CC_TAG_LATEST, CC_MERGE_PLAIN, "files");
    sim_sleep(world, LABELS_MS);
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = SIM_PLAIN_IMAGE, .policy = "never"});
    story_settle(world);
    open_registry(world);
    sim_user_reboot(world, "a", NULL);
    story_settle(world);
    const struct fake_vm *vm = fake_vm_find(world->hosts[0], sim_ledger_of_pod(world, "a-0")->name);

    expect(world, vm && vm->has_booted_disk, "the guest has booted its disk");
    end(world);
}

static bool runs_image(const struct sim_world *world, const char *image) {
    return cc_text_equal(sim_annotation(sim_pod(world, "a-0"), CC_KEY_IMAGE), image);
}

static bool has_lost_nothing(const struct sim_world *world) {
    return json_array_size(cc_json_path(sim_set(world, "a"), "status", "stateLosses", NULL)) == 0;
}

CC_YIELDS static void edited_image(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    open_registry(world);
    if (world->options->crash_call != 0)
        sim_ledger_permit_set(world, "a", "its image is edited while a probe may be unclear");
    sim_user_patch_set(world, "a", IMAGE("r/y:2"));
    sim_sleep(world, AWAY_MS);
    expect(world, runs_image(world, STORY_IMAGE) && says_open(sim_set(world, "a"), "Progressing"), "the edit waits");
    suspend(world, true);
    story_suspend(world, false);
    sim_sleep(world, AWAY_MS);
    expect(world, !sim_pod(world, "a-0") && says_open(sim_set(world, "a"), "Reconciling"),
           "it waits after a pause too");
    sim_user_patch_set(world, "a", IMAGE(STORY_IMAGE));
    story_settle(world);
    expect(world, has_lost_nothing(world), "the guest resumes once the edit is reverted");
    sim_ledger_permit_set(world, "a", "its image was edited");
    sim_user_patch_set(world, "a", IMAGE("r/y:2"));
    sim_sleep(world, SOON_MS);
    close_registry(world);
    story_settle(world);
    expect(world, runs_image(world, "r/y:2"), "the edit is applied once the registry is closed");
    end(world);
}

CC_YIELDS static void snapshots(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    open_registry(world);
    sim_user_snapshot(world, "s", "Pod", "a-0", -1);
    story_settle(world);
    sim_user_restore(world, "a", "s");
    story_settle(world);
    create(world, "b", "'fromSnapshot':'s',");
    sim_sleep(world, SOON_MS);
    expect(world, !sim_pod(world, "b-0") && says_open(sim_set(world, "b"), "Reconciling"), "a fork waits");
    close_registry(world);
    expect(world, cc_text_equal(sim_fork_phase(world, "b"), "Completed"), "it starts once the registry is closed");
    end(world);
}

CC_YIELDS static void pool(struct sim_world *world) {
    sim_user_apply_pool(world, "'replicas':1");
    story_settle(world);
    open_registry(world);
    expect(world, says_open(sim_pool(world), "Ready"), "the pool names the cause");
    sim_user_claim(world, 0, SIM_BRINGS_NOTHING);
    sim_sleep(world, SOON_MS);
    expect(world, says_open(sim_claim(world, 0), "Ready"), "a claim gets no warm guest");
    close_registry(world);
    expect(world, cc_text_equal(sim_condition(sim_claim(world, 0), "Ready", "status"), "True"), "the claim is served");
    story_settle(world);
    sim_user_delete_pool(world);
    sim_user_delete_claim(world, 0);
    story_settle(world);
}

static bool has_copy(struct sim_world *world) {
    return sim_ledger_value_at(world, sim_ledger_of_pod(world, "a-0")->name, CC_TAG_BASE) != 0;
}

CC_YIELDS static void copies(struct sim_world *world) {
    world->copy_interval_ms = COPY_INTERVAL_MS;
    world->hosts[0]->has_drafts = true;
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    open_registry(world);
    sim_sleep(world, 2 * COPY_INTERVAL_MS);
    expect(world, !has_copy(world), "no periodic copy goes to an open registry");
    expect(world, cc_text_contains(sim_annotation(sim_pod(world, "a-0"), CC_KEY_COPY_OVERDUE), CC_EXPOSURE_CAUSE),
           "the pod names the cause");
    world->registry_access = SIM_ACCESS_UNCLEAR;
    sim_sleep(world, COPY_INTERVAL_MS);
    expect(world, has_copy(world), "an unclear probe stops no copy");
    sim_copies_end(world);
    end(world);
}

SIM_SCENARIOS = {
    {"open-registry-new", "a new set waits until the registry is closed, also over a restart", 1, new_guest},
    {"open-registry-unclear", "an unclear probe blocks nothing, and is repeated", 1, unclear},
    {"open-registry-existing", "existing guests pause, resume, move and are replaced", 2, existing_guests},
    {"open-registry-lost-host", "a guest without a state is failed over", 2, lost_host},
    {"open-registry-disk-boot", "a guest is rebooted", 1, reboot},
    {"open-registry-edited", "an edit of the image waits, and keeps the guest", 1, edited_image},
    {"open-registry-snapshots", "a rollback goes on, and a fork waits", 1, snapshots},
    {"pool-open-registry", "a claim waits, although its pool has a guest", 1, pool},
    {"v3-open-registry-copies", "periodic copies stop", 1, copies},
};
