/* Stories of running guests that are removed from a set which stays. */
#include "base/json.h"
#include "base/text.h"
#include "meta/discarded.h"
#include "meta/keys.h"
#include "quotas.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"

#define HOLD_MS 120000
#define DAY_S 86400
#define PODS_PATH "/api/v1/namespaces/" SIM_NAMESPACE "/pods"

/* A guest, noted before its pod goes. */
struct guest {
    const char *pod;
    char uid[40], tag[32], snapshot[80];
    uint64_t memory;
};

static bool is_plain(const struct sim_world *world) {
    return world->options->crash_call == 0;
}

static void expect(struct sim_world *world, bool holds, const char *what) {
    if (!holds)
        sim_violation(world, "f", "expected that %s", what);
}

static const char *uid_of(const struct sim_world *world, const char *pod) {
    return cc_text_or(cc_json_text(cc_json_member(sim_pod(world, pod), "metadata"), "uid"), "");
}

static struct guest note(struct sim_world *world, const char *pod) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct guest guest = {.pod = pod, .memory = story_memory(world, pod)};

    snprintf(guest.uid, sizeof guest.uid, "%s", uid_of(world, pod));
    snprintf(guest.tag, sizeof guest.tag, "%s", cc_discarded_tag(guest.uid, &arena));
    snprintf(guest.snapshot, sizeof guest.snapshot, "%s-%s", pod, guest.tag);
    return guest;
}

static bool is_under(struct sim_world *world, const struct guest *guest, const char *tag) {
    uint64_t memory = tag ? sim_ledger_value_at(world, sim_ledger_of_pod(world, guest->pod)->name, tag) : 0;

    return memory != 0 && sim_memory_includes(world, memory, guest->memory);
}

CC_YIELDS static void expect_kept(struct sim_world *world, const struct guest *guest) {
    story_settle(world);
    const json_t *snapshot = sim_snapshot(world, guest->snapshot);

    expect(world, is_under(world, guest, cc_json_text(cc_json_member(snapshot, "status"), "tag")),
           "a CocoonSnapshot has the guest");
    expect(world, cc_json_int(cc_json_member(snapshot, "spec"), "ttlSecondsAfterFinished", 0) >= DAY_S,
           "it stays for a day");
}

static void expect_command(struct sim_world *world, const char *command) {
    const json_t *loss =
        sim_find_by(cc_json_path(sim_set(world, "a"), "status", "stateLosses", NULL), "podName", "a-0");

    expect(world, strstr(cc_text_or(cc_json_text(loss, "message"), ""), command) != NULL, command);
}

static void edit_image(struct sim_world *world) {
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'image':'r/y:2'}}}");
    sim_ledger_permit_set(world, "a", "its image was edited");
}

static void annotate(struct sim_world *world, const char *key, const char *value) {
    json_t *patch cc_cleanup(cc_json_decref_p) = json_pack("{s:{s:{s:s}}}", "metadata", "annotations", key, value);

    sim_user_send(world, "PATCH", PODS_PATH "/a-0", "application/merge-patch+json", patch);
}

static void story_edit(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "until-deleted"});
    struct guest guest = note(world, "a-0");

    edit_image(world);
    expect_kept(world, &guest);
    expect_command(world, "kubectl cocoon fork");
    expect(world, !is_under(world, &guest, "latest"), "it is not saved as :latest");
    guest = note(world, "a-0");
    size_t saves = fake_host_calls(story_host_of(world, "a-0"), "vm hibernate");
    const struct fake_host *host = story_host_of(world, "a-0");

    story_delete_set(world);
    expect(world, fake_host_calls(host, "vm hibernate") == saves, "the set's deletion saves nothing");
}

static void story_deleted_pod(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    const struct fake_host *host = story_host_of(world, "a-0");
    struct guest guest = note(world, "a-0");

    sim_user_delete_pod(world, "a-0");
    expect_kept(world, &guest);
    expect_command(world, "kubectl cocoon restore");
    expect(world, is_under(world, &guest, "latest"), "it is saved as :latest too");
    expect(world, !is_plain(world) || fake_host_calls(host, "snapshot export") == 1, "it is uploaded once");
    sim_user_restore(world, "a", guest.snapshot);
    story_settle(world);
    expect(world, sim_memory_includes(world, story_memory(world, "a-0"), guest.memory), "the rollback returns it");
    sim_user_delete_snapshot(world, guest.snapshot);
    story_settle(world);
    expect(world, !is_under(world, &guest, guest.tag), "the node's tag goes with the CocoonSnapshot");
    story_delete_set(world);
}

static void story_scale_down(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "until-deleted", .replicas = 1, .has_toolbox = true});
    struct guest agent = note(world, "a-1"), toolbox = note(world, "a-tb");

    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':0},'toolboxes':null}}");
    sim_forfeit_unwanted(world, "a", "it was scaled away");
    expect_kept(world, &agent);
    expect_kept(world, &toolbox);
    expect(world, json_array_size(cc_json_path(sim_set(world, "a"), "status", "guests", NULL)) == 1,
           "the status lists only the main agent");
    story_delete_set(world);
}

static void story_stopped_vm(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "until-deleted"});
    struct guest guest = note(world, "a-0");

    story_reboot_host(world);
    sim_user_delete_pod(world, "a-0");
    expect_kept(world, &guest);
    story_delete_set(world);
}

static void story_stopped_vm_of_deleted_set(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    struct guest guest = note(world, "a-0");
    struct fake_host *host = story_host_of(world, "a-0");

    /* Without an event, so that the node meets the deletion before it would start the VM again. */
    sim_ledger_permit_awake(world, sim_ledger_of_pod(world, "a-0"), "its vm stopped");
    fake_vm_set_state(host, host->vms, "stopped", false);
    story_delete_set(world);
    expect(world, is_under(world, &guest, "latest"), ":latest has the guest");
}

static void story_without_operator(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "until-deleted"});
    struct guest guest = note(world, "a-0");

    for (size_t i = 0; i < world->operator_count; i++) {
        world->operators[i].restart_ms = 2 * HOLD_MS;
        sim_daemon_kill(&world->operators[i], "by the story");
    }
    sim_user_delete_pod(world, "a-0");
    sim_sleep(world, HOLD_MS);
    expect(world, !is_plain(world) || (!sim_pod(world, "a-0") && is_under(world, &guest, guest.tag)),
           "the node saves the guest and lets its pod go");
    expect_kept(world, &guest);
    story_delete_set(world);
}

static bool is_reported(const struct sim_world *world, const struct guest *guest) {
    char key[80];

    snprintf(key, sizeof key, "kept-tag.cocoonstack.io/%s", guest->tag);
    return *sim_annotation(sim_set(world, "a"), key);
}

static void story_full_quota(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "until-deleted"});
    struct guest guest = note(world, "a-0");

    sim_quota_set(world, SIM_QUOTA_SNAPSHOTS, 0);
    edit_image(world);
    story_settle(world);
    expect(world, is_under(world, &guest, guest.tag), "a tag has the guest");
    expect_command(world, guest.tag);
    expect(world, is_reported(world, &guest), "the set names the tag");
    story_delete_set(world);
}

/* Invariants (w) and (x) judge the tags. The set's policy would keep them beyond its deletion. */
static void story_tags_expire(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    sim_quota_set(world, SIM_QUOTA_SNAPSHOTS, 0);
    struct guest guest = note(world, "a-0");

    sim_user_delete_pod(world, "a-0");
    sim_sleep(world, world->undo_s * 1000 / 4);
    expect(world, !is_plain(world) || is_under(world, &guest, guest.tag), "a tag has the running guest");
    story_settle(world);
    expect(world, !is_plain(world) || !is_reported(world, &guest), "the set no longer names the expired tag");
    story_suspend(world, true);
    story_settle(world);
    sim_user_patch_set(world, "a", "{'spec':{'suspend':false,'agent':{'image':'r/y:2'}}}");
    sim_ledger_permit_set(world, "a", "its image was edited");
    sim_sleep(world, world->undo_s * 1000 / 4);
    expect(world, !is_plain(world) || fake_kube_count(world->api, "configmaps") == 1,
           "the hibernated guest has a record");
    story_delete_set(world);
}

/* The operator asks for a refused CocoonSnapshot again until it has stored the loss. No new pod starts, because the
 * ledger cannot follow the clone of a tag. */
static void story_late_snapshot(struct sim_world *world) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    story_create(world, &(struct sim_set_spec){.policy = "until-deleted"});
    struct guest guest = note(world, "a-0");
    const char *vm = sim_ledger_of_pod(world, "a-0")->name;

    sim_quota_set(world, SIM_QUOTA_SNAPSHOTS, 0);
    world->quotas[SIM_QUOTA_PODS] = (struct sim_quota){true, 0};
    fake_kube_fail(world->api, &(struct fake_kube_fault){
                                   .method = "PATCH", .path = "cocoonsets/a/status", .count = -1, .status = 503});
    sim_user_delete_pod(world, "a-0");
    sim_sleep(world, world->undo_s * 1000 / 4);
    expect(world, !is_plain(world) || !sim_snapshot(world, guest.snapshot), "the CocoonSnapshot is refused");
    sim_quota_remove(world, SIM_QUOTA_SNAPSHOTS);
    fake_kube_heal(world->api);
    sim_ledger_permit_set(world, "a", "its image was edited");
    sim_user_patch_set(world, "a",
                       cc_arena_printf(&arena, "{'spec':{'agent':{'mode':'clone','image':'%s:%s'}}}", vm, guest.tag));
    sim_sleep(world, world->undo_s * 1000 / 4);
    expect(world, !is_plain(world) || sim_snapshot(world, guest.snapshot), "the CocoonSnapshot is created late");
    const char *digest = cc_arena_strdup(&arena, cc_text_or(cc_memory_registry_tag(world->store, vm, guest.tag), ""));

    world->quotas[SIM_QUOTA_SNAPSHOTS] = (struct sim_quota){true, 0}; /* so that no other takes its place */
    sim_sleep(world, world->undo_s * 1000 * INT64_C(3));
    expect(world, !is_plain(world) || !sim_snapshot(world, guest.snapshot), "the CocoonSnapshot expires");
    expect(world, !is_plain(world) || cc_text_equal(cc_memory_registry_tag(world->store, vm, guest.tag), digest),
           "the set's image stays");
    story_delete_set(world);
}

/* Invariant (x) judges the tag. */
static void story_unlisted_guest(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "until-deleted"});
    sim_user_delete_pod(world, "a-0");
    for (int ms = 0; ms < HOLD_MS && (!sim_pod(world, "a-0") || sim_is_deleting(sim_pod(world, "a-0"))); ms += 10)
        sim_sleep(world, 10);
    world->operators[0].restart_ms = HOLD_MS;
    sim_daemon_kill(&world->operators[0], "before it lists the new guest");
    story_await_state(world, "a-0", CC_STATE_READY);
    struct guest guest = note(world, "a-0");

    sim_user_delete_pod(world, "a-0");
    sim_sleep(world, HOLD_MS / 4);
    expect(world, !is_plain(world) || is_under(world, &guest, guest.tag), "the node saves the guest");
    for (int s = 0; s < 600 && is_under(world, &guest, guest.tag) && !is_reported(world, &guest); s++)
        sim_sleep(world, 1000);
    expect(world, !is_plain(world) || is_reported(world, &guest), "the set names the tag");
    story_settle(world);
    story_delete_set(world);
}

static void story_save_fails(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "until-deleted"});
    struct guest guest = note(world, "a-0");

    world->nodes[0].is_unpushed = true;
    edit_image(world);
    sim_sleep(world, HOLD_MS);
    expect(world, cc_text_equal(uid_of(world, "a-0"), guest.uid), "the pod stays while its save fails");
    world->nodes[0].is_unpushed = false;
    expect_kept(world, &guest);

    world->nodes[0].is_unpushed = true;
    guest = note(world, "a-0");
    sim_user_delete_pod(world, "a-0");
    sim_sleep(world, HOLD_MS);
    annotate(world, CC_KEY_DISCARD_SNAPSHOT, "true");
    story_settle(world);
    expect(world, !cc_text_equal(uid_of(world, "a-0"), guest.uid), "the annotation gives the guest up");
    story_delete_set(world);
}

/* The operator's cache shows the pod as terminating long after its node has saved the guest and let it go. */
static void story_rollback_behind_the_cache(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "until-deleted"});
    sim_user_snapshot(world, "early", "CocoonSet", "a", 0);
    story_settle(world);
    world->nodes[0].is_unpushed = true;
    sim_user_restore(world, "a", "early");
    sim_sleep(world, HOLD_MS);
    sim_user_evict_pod(world, "a-0");
    sim_sleep(world, HOLD_MS);
    world->operators[0].held = "/pods";
    world->nodes[0].is_unpushed = false;
    sim_sleep(world, 3 * HOLD_MS);
    sim_daemon_kill(&world->operators[0], "by the story");
    world->operators[0].held = NULL;
    story_settle(world);
    expect(world, !is_plain(world) || !cc_json_path(sim_set(world, "a"), "status", "stateLosses", NULL),
           "no loss is reported");
    sim_user_delete_snapshot(world, "early");
    story_delete_set(world);
}

SIM_SCENARIOS = {
    {"keep-edited", "an edit of the image keeps the running guest for a day", 1, story_edit},
    {"keep-deleted-pod", "a deleted pod's guest is uploaded once, and a rollback returns it", 1, story_deleted_pod},
    {"keep-scaled-down", "a sub-agent and a toolbox that leave the spec are kept", 1, story_scale_down},
    {"keep-stopped", "the disk of a stopped VM is kept", 1, story_stopped_vm},
    {"keep-stopped-latest", "so it is as :latest, if its set is deleted", 1, story_stopped_vm_of_deleted_set},
    {"keep-without-operator", "a guest is kept while no operator runs", 1, story_without_operator},
    {"keep-full-quota", "a guest that gets no CocoonSnapshot stays under a tag", 1, story_full_quota},
    {"brief-undo-tags", "a tag that stands in for a CocoonSnapshot expires like one", 1, story_tags_expire},
    {"brief-undo-unlisted", "so does the tag of a guest that no status has listed", 1, story_unlisted_guest},
    {"brief-undo-late-snapshot", "a set's image outlasts the CocoonSnapshot of that tag", 1, story_late_snapshot},
    {"keep-save-fails", "a guest stays until it is saved or given up", 1, story_save_fails},
    {"rollback-behind-cache", "a rollback waits until it is known how an evicted pod has ended", 1,
     story_rollback_behind_the_cache},
};
