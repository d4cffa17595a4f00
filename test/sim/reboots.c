#include "reboots.h"

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "files.h"
#include "meta/keys.h"
#include "meta/reboot.h"
#include "mounts.h"
#include "pools.h"
#include "support/node/fake_host_internal.h"

#define ACTION_MEAN_MS 15000
#define MISTAKE_ONE_IN 10
#define ID_BYTES 64

/* The strings are ids of reboots, except for vm_id. */
struct sim_reboot {
    char booted_for[ID_BYTES], judged[ID_BYTES];
    char ran_in[ID_BYTES];       /* a VM of the guest ran while that reboot was active */
    char went_back_in[ID_BYTES]; /* a VM came up with less than the guest had while that reboot was active */
    char vm_id[32];              /* of the boot */
    uint64_t booted_memory;
    bool had_stopped, next_had_stopped; /* its command had ended before that boot, and before the one that has begun */
    uint64_t confirmed, next_confirmed; /* the guest's last write before that boot, and before the one that has begun */
};

static struct sim_reboot *reboot_of(struct sim_vm *vm) {
    if (!vm->reboot)
        vm->reboot = CC_NEW(struct sim_reboot);
    return vm->reboot;
}

static bool is_main(const struct sim_vm *vm) {
    return cc_text_equal(vm->pod + strlen(vm->set), "-0");
}

static const char *shown(const json_t *set, const char *field) {
    return cc_text_or(cc_json_text(cc_json_path(set, "status", "reboot", NULL), field), "");
}

/* --- invariant (q) ------------------------------------------------------------------------------------------------ */

/* Copies the id of the set's active reboot to ret, or "" if it has none. It reads the record, since the status may
 * lag. */
static const char *accepted(const json_t *set, char ret[ID_BYTES]) {
    json_t *record cc_cleanup(cc_json_decref_p) = json_loads(sim_annotation(set, CC_KEY_REBOOT), 0, NULL);
    bool is_active = cc_text_ends_with(cc_text_or(cc_json_text(record, "stage"), ""), "ing") &&
                     cc_text_equal(cc_json_text(record, "uid"), sim_text(set, "metadata", "uid"));

    snprintf(ret, ID_BYTES, "%s", is_active ? cc_json_text(record, "id") : "");
    return ret;
}

static bool is_kept(struct sim_world *world, const struct sim_vm *vm, uint64_t memory) {
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world), *snapshot;
    size_t i;

    json_array_foreach (snapshots, i, snapshot)
        if (sim_ledger_value_at(world, vm->name, sim_text(snapshot, "status", "tag")) == memory)
            return true;
    return false;
}

uint64_t sim_reboots_undo(struct sim_world *world, const struct sim_vm *vm) {
    json_t *record cc_cleanup(cc_json_decref_p) =
        json_loads(sim_annotation(sim_set(world, vm->set), CC_KEY_REBOOT), 0, NULL);
    const json_t *undo = sim_snapshot(world, cc_text_or(cc_json_text(record, "undo"), "-"));

    return cc_text_equal(sim_text(undo, "status", "phase"), "Ready")
               ? sim_ledger_value_at(world, vm->name, sim_text(undo, "status", "tag"))
               : 0;
}

/* An undo from before the stop is enough if the disk has all later writes. */
static bool can_be_undone(struct sim_world *world, const struct sim_vm *vm, uint64_t memory) {
    uint64_t undo = sim_reboots_undo(world, vm);

    return is_kept(world, vm, memory) || (undo > 0 && sim_memory_includes(world, memory, undo) &&
                                          sim_last_write_on_disk(world, memory) == sim_last_write(world, memory));
}

void sim_reboots_check_boot(struct sim_daemon *node, const struct vk_clone_options *options) {
    struct sim_world *world = node->world;
    struct fake_host *host = world->hosts[node->index];
    struct sim_vm *vm = sim_ledger_vm(world, options->name);
    const struct fake_snapshot *source = cc_text_is_empty(options->from_dir)
                                             ? fake_snapshot_find(host, options->snapshot)
                                             : fake_directory_find(host, options->from_dir);
    char id[ID_BYTES];

    reboot_of(vm)->next_confirmed = sim_files_last_confirmed(world, vm);
    vm->reboot->next_had_stopped = source && sim_files_has_stopped(world, vm, source->memory);
    if (node->is_dead || !source || vm->is_forfeit || vm->is_stray[node->index])
        return;
    /* A VM that was lost right after its boot comes up from the same disk again. */
    if (!*accepted(sim_set(world, vm->set), id) && !(vm->may_lose && source->memory == vm->reboot->booted_memory))
        sim_violation(world, "q", "%s discards memory %llu of %s, and no reboot is under way", node->name,
                      (unsigned long long)source->memory, vm->name);
    /* Only scenarios are checked, because the users of random runs delete snapshots and use up their quota. */
    if (world->options->scenario && world->undo_s > 0 && !can_be_undone(world, vm, source->memory))
        sim_violation(world, "q", "%s boots the disk of %s before a CocoonSnapshot has its memory", node->name,
                      vm->name);
}

void sim_reboots_note_boot(struct sim_daemon *node, const char *vm_name) {
    struct sim_vm *vm = sim_ledger_vm(node->world, vm_name);
    const struct fake_vm *live = fake_vm_find(node->world->hosts[node->index], vm_name);
    char id[ID_BYTES];

    if (live && live->has_booted_disk)
        sim_losses_note(vm, SIM_DISK_BOOTED);
    if (!live || !live->has_booted_disk || !*accepted(sim_set(node->world, vm->set), id))
        return;
    /* A second boot of the same disk follows the loss of the first one's VM, which has its own report. */
    if (!cc_text_equal(id, vm->reboot->booted_for) || live->booted_memory != vm->reboot->booted_memory) {
        vm->reboot->confirmed = vm->reboot->next_confirmed;
        vm->reboot->had_stopped = vm->reboot->next_had_stopped;
    }
    snprintf(vm->reboot->booted_for, sizeof vm->reboot->booted_for, "%s", id);
    snprintf(vm->reboot->vm_id, sizeof vm->reboot->vm_id, "%s", live->record->id);
    vm->reboot->booted_memory = live->booted_memory;
}

void sim_reboots_note_birth(struct sim_world *world, struct sim_vm *vm, uint64_t memory) {
    char id[ID_BYTES];

    if (*accepted(sim_set(world, vm->set), id) && cc_text_equal(id, reboot_of(vm)->ran_in) &&
        !cc_text_equal(id, vm->reboot->booted_for) &&
        !sim_memory_includes(world, memory, sim_files_last_confirmed(world, vm)))
        snprintf(vm->reboot->went_back_in, sizeof vm->reboot->went_back_in, "%s", id);
}

/* Whether the write accepts the user's pending request with the memory that it asks for, or ends the accepted request
 * as failed. */
static bool answers_user(const json_t *set, const json_t *record, const json_t *spec) {
    json_t *request cc_cleanup(cc_json_decref_p) = json_loads(sim_annotation(set, CC_KEY_REBOOT_REQUEST), 0, NULL);
    const char *id = cc_text_or(cc_json_text(record, "id"), ""), *kind;
    char active[ID_BYTES];
    json_t *list;

    if (cc_text_equal(cc_json_text(record, "stage"), "Failed"))
        return *id == 'r' && cc_text_equal(id, accepted(set, active)) && !cc_json_member(spec, "suspend");
    json_object_foreach (cc_json_path(spec, "agent", "resources", NULL), kind, list)
        if (json_object_size(list) != 1 ||
            !json_equal(json_object_get(list, "memory"), json_object_get(request, "memory")))
            return false;
    return *id && cc_text_equal(id, cc_json_text(request, "id")) && !cc_json_path(spec, "agent", "storage", NULL);
}

bool sim_reboots_ask_for(const json_t *set, const json_t *patch) {
    const char *version = sim_text(patch, "metadata", "resourceVersion");
    json_t *record cc_cleanup(cc_json_decref_p) = json_loads(sim_annotation(patch, CC_KEY_REBOOT), 0, NULL);
    json_t *rest cc_cleanup(cc_json_decref_p) = json_deep_copy(cc_json_member(patch, "spec"));
    json_t *agent = json_object_get(rest, "agent");

    json_object_del(agent, "resources");
    json_object_del(agent, "storage");
    if (json_is_false(json_object_get(rest, "suspend")))
        json_object_del(rest, "suspend");
    /* The API server rejects a write for another version. */
    return json_object_size(agent) == 0 && json_object_size(rest) == (agent != NULL) && *version &&
           (!cc_text_equal(version, sim_text(set, "metadata", "resourceVersion")) ||
            answers_user(set, record, cc_json_member(patch, "spec")));
}

static bool has_booted_vm(const struct sim_world *world, const struct sim_vm *vm) {
    return !vm->may_lose && cc_text_equal(sim_annotation(sim_pod(world, vm->pod), CC_KEY_VM_ID), vm->reboot->vm_id);
}

static void check_completed(struct sim_world *world, const struct sim_vm *vm, const json_t *set) {
    const json_t *loss = sim_find_by(cc_json_path(set, "status", "stateLosses", NULL), "podName", vm->pod);
    uint64_t on_disk = sim_last_write_on_disk(world, vm->reboot->booted_memory);
    bool is_synced = cc_json_bool(cc_json_path(set, "status", "reboot", NULL), "synced");
    const char *id = shown(set, "id");

    if (!cc_text_equal(id, vm->reboot->booted_for))
        sim_violation(world, "q", "set %s calls reboot %s completed, and no disk was booted", vm->set, id);
    if (!loss)
        sim_violation(world, "q", "set %s reports no loss for reboot %s", vm->set, id);
    /* Only a request permits a boot as after a power cut. An edit asks for a size. */
    if ((is_synced || *id != 'r') && on_disk != vm->reboot->confirmed)
        sim_violation(world, "q",
                      "set %s calls reboot %s %s, but its guest had confirmed write %llu, and the disk has %llu",
                      vm->set, id, is_synced ? "synced" : "completed", (unsigned long long)vm->reboot->confirmed,
                      (unsigned long long)on_disk);
    if (is_synced && !vm->reboot->had_stopped)
        sim_violation(world, "q", "set %s calls reboot %s synced, but its command was not stopped", vm->set, id);
    if (cc_text_equal(id, vm->reboot->went_back_in) && cc_text_equal(cc_json_text(loss, "cause"), "Rebooted"))
        sim_violation(world, "q", "set %s reports only reboot %s, during which its guest went back", vm->set, id);
}

static void check_status(struct sim_world *world, const struct sim_vm *vm, const json_t *set) {
    const char *id = shown(set, "id"), *phase = shown(set, "phase");
    bool has_booted = cc_text_equal(id, vm->reboot->booted_for), is_completed = cc_text_equal(phase, "Completed");

    if (is_completed)
        check_completed(world, vm, set);
    if (!is_completed && has_booted && has_booted_vm(world, vm) && !cc_text_equal(shown(set, "reason"), "NotReady"))
        sim_violation(world, "q", "set %s says %s of reboot %s, and its guest has lost its memory", vm->set, phase, id);
}

void sim_reboots_tick(struct sim_world *world) {
    sim_files_tick(world);
    for (struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        const json_t *set = is_main(vm) ? sim_set(world, vm->set) : NULL;
        const char *id = shown(set, "id");

        if (set && sim_ledger_is_live(world, vm->name))
            accepted(set, reboot_of(vm)->ran_in);
        if (!*id || cc_text_equal(shown(set, "phase"), "Rebooting") || cc_text_equal(id, reboot_of(vm)->judged))
            continue;
        check_status(world, vm, set);
        snprintf(vm->reboot->judged, sizeof vm->reboot->judged, "%s", id);
    }
}

static bool waits_for_its_command(const struct sim_world *world, const struct sim_vm *vm) {
    const json_t *pod = sim_pod(world, vm->pod);

    return cc_text_equal(sim_annotation(pod, CC_KEY_LIFECYCLE_STATE), "ready") &&
           sim_files_has_stopped(world, vm, sim_memory_on_hosts(world, vm->name));
}

bool sim_reboots_rest(struct sim_world *world, char *buffer, size_t bytes) {
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        const json_t *set = sim_set(world, vm->set);
        char id[ID_BYTES];

        if (waits_for_its_command(world, vm)) {
            snprintf(buffer, bytes, "the command of %s was stopped, and has not been started again", vm->name);
            return false;
        }
        if (!*accepted(set, id) && !cc_text_equal(shown(set, "phase"), "Rebooting") &&
            !*sim_annotation(set, CC_KEY_REBOOT_REQUEST))
            continue;
        snprintf(buffer, bytes, "a reboot of set %s has not ended: %s", vm->set, shown(set, "message"));
        return false;
    }
    return true;
}

/* --- users -------------------------------------------------------------------------------------------------------- */

bool sim_user_reboot(struct sim_world *world, const char *name, const char *memory) {
    const json_t *metadata = cc_json_member(sim_set(world, name), "metadata");
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *request cc_cleanup(cc_json_decref_p) = json_pack(
        "{s:s, s:O, s:O, s:s*}", "id", cc_arena_printf(&arena, "r%lld", (long long)sim_clock_ms(&world->clock)), "uid",
        cc_json_member(metadata, "uid"), "generation", cc_json_member(metadata, "generation"), "memory", memory);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(request);
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:{s:s}}}", "metadata", "annotations", CC_KEY_REBOOT_REQUEST, text);

    return sim_user_send(
        world, "PATCH",
        cc_arena_printf(&arena, "/apis/cocoonset.cocoonstack.io/v1/namespaces/" SIM_NAMESPACE "/cocoonsets/%s", name),
        "application/merge-patch+json", patch);
}

/* Usually chooses a main agent without sub-agents, since the reboots of other sets are refused. */
static const struct sim_vm *any_main(struct sim_world *world, struct sim_random *draw) {
    const struct sim_vm *chosen = NULL;
    bool takes_any = sim_random_below(draw, 8) == 0;
    size_t seen = 0;

    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        const json_t *set = sim_set(world, vm->set);

        if (set && is_main(vm) && !vm->is_pooled && !sim_is_deleting(set) &&
            (takes_any || cc_json_int(cc_json_path(set, "spec", "agent", NULL), "replicas", 0) == 0) &&
            sim_random_below(draw, ++seen) == 0)
            chosen = vm;
    }
    return chosen;
}

void sim_reboots_run(struct sim_world *world, struct sim_random *draw) {
    /* A size may become the set's limit, and other users edit its request to as much as 1Gi. */
    static const char *const sizes[] = {NULL, NULL, "1Gi", "1536Mi", "2Gi"};

    for (size_t i = 0; i < world->node_count; i++)
        world->hosts[i]->platform = SIM_BOOTS_DISKS;
    struct cc_fiber *overlaps = cc_fiber_start(world->loop, "overlaps", sim_overlaps_run, world);
    struct cc_fiber *mounts = cc_fiber_start(world->loop, "authors of data", sim_mounts_run, world);

    while (cc_sleep_ms(sim_random_between(draw, 1, 2 * (int64_t)ACTION_MEAN_MS), NULL) == 0 && world->faults_on) {
        const struct sim_vm *vm = any_main(world, draw);

        if (!vm)
            continue;
        world->user_errs = sim_random_below(draw, MISTAKE_ONE_IN) == 0;
        world->result->tally.actions[SIM_REBOOT][0]++;
        world->result->tally.actions[SIM_REBOOT][1] +=
            sim_user_reboot(world, vm->set, sizes[sim_random_below(draw, CC_ARRAY_LENGTH(sizes))]);
    }
    cc_fiber_join(overlaps);
    cc_fiber_join(mounts);
}
