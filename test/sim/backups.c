#include "backups.h"

#include "base/json.h"
#include "base/text.h"
#include "oci/reference.h"

#define SETS_PATH "/apis/cocoonset.cocoonstack.io/v1/namespaces/" SIM_NAMESPACE "/cocoonsets"
#define ROUND_MEAN_MS 10000

static bool is_hibernated(const struct sim_world *world, const char *name) {
    const json_t *set = sim_set(world, name);

    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (cc_text_equal(vm->set, name) && !vm->is_asleep &&
            (sim_pod(world, vm->pod) || (vm->value > 0 && !vm->is_forfeit)))
            return false;
    return cc_json_bool(cc_json_member(set, "spec"), "suspend") && !sim_is_deleting(set) &&
           !sim_named_is_restoring(set) &&
           json_equal(cc_json_path(set, "status", "observedGeneration", NULL),
                      cc_json_path(set, "metadata", "generation", NULL)) &&
           cc_text_equal(cc_json_text(cc_json_member(set, "status"), "phase"), "Suspended");
}

json_t *sim_backup_take(struct sim_world *world, const char *set) {
    if (!is_hibernated(world, set))
        return NULL;
    json_t *object = json_deep_copy(sim_set(world, set)), *memory = json_object();

    json_object_del(object, "status");
    cc_json_set_new(object, "metadata",
                    json_pack("{s:s, s:s, s:O*, s:O*}", "name", set, "namespace", SIM_NAMESPACE, "annotations",
                              cc_json_path(object, "metadata", "annotations", NULL), "finalizers",
                              cc_json_path(object, "metadata", "finalizers", NULL)));
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (cc_text_equal(vm->set, set) && vm->is_asleep && !vm->may_lose)
            cc_json_set_int(memory, vm->pod, (int64_t)vm->value);
    sim_trace(world, "user", "backup of set %s", set);
    return json_pack("{s:o, s:o}", "object", object, "memory", memory);
}

static bool differs(const json_t *one, const json_t *other, const char *field) {
    return !json_equal(cc_json_path(one, "spec", "agent", field, NULL),
                       cc_json_path(other, "spec", "agent", field, NULL));
}

/* No set knows of the snapshots of a slot that the backup lacks, so they are its user's to delete. */
static void delete_tags(struct sim_world *world, const struct sim_vm *vm) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};

    cc_memory_registry_tags(world->store, vm->name, &arena, &tags);
    for (size_t i = 0; i < tags.count; i++)
        if (cc_text_starts_with(tags.items[i], CC_TAG_HIBERNATE) || cc_text_equal(tags.items[i], CC_TAG_BASE))
            cc_memory_registry_drop_tag(world->store, vm->name, tags.items[i]);
}

/* lost: the set that the backup replaces, NULL = none. The older spec costs what the same edit would. */
static void expect(struct sim_world *world, struct sim_vm *vm, const json_t *backup, const json_t *lost) {
    uint64_t saved = (uint64_t)cc_json_int(cc_json_member(backup, "memory"), vm->pod, 0);

    vm->lineage.checkpoint = 0; /* they go with their owner */
    if (lost && vm->is_forfeit && !sim_is_recorded(sim_set(world, vm->set), vm))
        delete_tags(world, vm);
    if (lost && differs(lost, sim_set(world, vm->set), "image"))
        sim_ledger_permit(world, vm, "the backup has another image");
    /* A :hibernate tag wins over the backup. */
    uint64_t tagged = sim_ledger_tag_value(world, vm->name);

    /* A backup has no status, so the operator cannot tell a guest that is lost from one that had not started. */
    if (tagged == 0)
        sim_losses_note(vm, SIM_LOSS_PERMITTED);
    vm->loss = (struct sim_loss){.is_listed = saved > 0, .newest = tagged > 0 ? tagged : saved};
}

bool sim_backup_restore(struct sim_world *world, const json_t *backup, bool resumes) {
    json_t *object cc_cleanup(cc_json_decref_p) = json_deep_copy(cc_json_member(backup, "object"));
    const char *name = cc_json_text(cc_json_member(object, "metadata"), "name");
    json_t *lost cc_cleanup(cc_json_decref_p) = json_incref((json_t *)sim_set(world, name));

    if (lost && is_hibernated(world, name)) {
        sim_trace(world, "disaster", "set %s is lost", name);
        fake_kube_drop(world->api, "cocoonsets", SIM_NAMESPACE, name);
    }
    cc_json_set_new(json_object_get(object, "spec"), "suspend", json_boolean(!resumes));
    if (cc_json_path(object, "spec", "lifecycle", NULL))
        json_object_set(cc_json_path(object, "metadata", "annotations", NULL), SIM_RESTORED_LIMIT,
                        cc_json_path(object, "spec", "lifecycle", "shutdownTime", NULL));
    if (!sim_user_send(world, "POST", SETS_PATH, NULL, object))
        return false;
    sim_forfeit_unwanted(world, name, "its slot is not in the backup");
    for (struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (cc_text_equal(vm->set, name))
            expect(world, vm, backup, lost);
    return true;
}

static void act(struct sim_world *world, struct sim_random *draw, json_t *backups, const char *name) {
    const json_t *backup = json_object_get(backups, name), *set = sim_set(world, name);
    uint64_t choice = sim_random_below(draw, 12);

    if (!backup || choice == 0) {
        json_t *taken = sim_backup_take(world, name);

        if (taken)
            cc_json_set_new(backups, name, taken);
    } else if (!set || choice < 3) {
        int64_t *tally = world->result->tally.actions[set ? SIM_RESTORE_LOST_SET : SIM_RESTORE_DELETED_SET];

        world->user_errs = !set && choice < 4;
        tally[0]++;
        tally[1] += sim_backup_restore(world, backup, sim_random_below(draw, 2) == 0);
    } else if (choice == 3) {
        sim_user_delete_set(world, name);
    }
}

void sim_backups_run(void *arg) {
    struct sim_world *world = arg;
    json_t *backups cc_cleanup(cc_json_decref_p) = json_object();
    struct sim_random draw;

    sim_random_init(&draw, world->options->seed, "backups");
    if (!world->has_registry || sim_random_below(&draw, 3) >= (world->options->is_dense ? 2 : 1))
        return;
    while (cc_sleep_ms(sim_random_between(&draw, 0, 2 * ROUND_MEAN_MS), NULL) == 0 && world->faults_on)
        for (const struct sim_vm *vm = world->vms; vm; vm = vm->next)
            if (cc_text_ends_with(vm->pod, "-0") && !vm->is_pooled)
                act(world, &draw, backups, vm->set);
}
