#include "forks.h"

#include <stdio.h>

#include "base/json.h"
#include "base/text.h"
#include "inheritance.h"
#include "meta/local_capture.h"
#include "oci/reference.h"
#include "support/node/fake_host_internal.h"

static const char *text_at(const json_t *object, const char *part, const char *key) {
    return cc_text_or(cc_json_text(cc_json_member(object, part), key), "");
}

/* Of a snapshot or a set, by its UID. */
static json_t *notes_of(struct sim_world *world, const json_t *object) {
    const char *uid = text_at(object, "metadata", "uid");

    if (!json_object_get(world->forks, uid))
        cc_json_set_new(world->forks, uid, json_object());
    return json_object_get(world->forks, uid);
}

/* --- hosts -------------------------------------------------------------------------------------------------------- */

CC_NO_YIELD static json_t *load_journal(void *ctx) {
    return json_deep_copy(((struct sim_daemon *)ctx)->capture_journal);
}

static struct fake_snapshot *find_copy(const struct fake_host *host, const char *id) {
    struct fake_snapshot *copy = host->snapshots;

    while (copy && !cc_text_equal(copy->id, id))
        copy = copy->next;
    return copy;
}

/* A host's ids are its own. */
static json_t *notes_of_copy(struct sim_world *world, const char *node, const char *id) {
    json_t *key cc_cleanup(cc_json_decref_p) = json_pack("{s:{s:s++}}", "metadata", "uid", node, " ", id);

    return notes_of(world, key);
}

CC_NO_YIELD static int store_journal(void *ctx, const json_t *document, struct cc_err *err CC_UNUSED) {
    struct sim_daemon *daemon = ctx;

    if (daemon->is_dead)
        return 0;
    if (!daemon->world->forks)
        daemon->world->forks = json_object();
    json_decref(daemon->capture_journal);
    daemon->capture_journal = json_deep_copy(document);
    return 0;
}

struct vk_journal sim_capture_journal(struct sim_daemon *daemon) {
    return (struct vk_journal){load_journal, store_journal, daemon};
}

void sim_forks_lose_captures(struct sim_world *world, size_t node) {
    const char *name;
    json_t *record;

    json_object_foreach (world->nodes[node].capture_journal, name, record) {
        struct fake_snapshot *copy = find_copy(world->hosts[node], cc_json_text(record, "id"));

        if (!copy)
            continue;
        cc_json_set_int(notes_of_copy(world, world->nodes[node].name, copy->id), "lost", (int64_t)copy->memory);
        fake_snapshot_drop(world->hosts[node], copy);
    }
}

/* --- captures ----------------------------------------------------------------------------------------------------- */

/* 0 = it was removed. */
static int64_t memory_of_capture(struct sim_world *world, const json_t *local) {
    const char *node = cc_json_text(local, "nodeName"), *id = cc_json_text(local, "id");

    for (size_t i = 0; i < world->node_count; i++) {
        const struct fake_snapshot *copy =
            cc_text_equal(world->nodes[i].name, node) ? find_copy(world->hosts[i], id) : NULL;

        if (copy)
            return (int64_t)copy->memory;
    }
    return cc_json_int(notes_of_copy(world, node, id), "lost", 0);
}

static void observe_snapshot(struct sim_world *world, const json_t *snapshot) {
    const json_t *local = cc_json_path(snapshot, "status", "localCapture", NULL);

    if (!local || !cc_text_equal(text_at(snapshot, "status", "phase"), "Pending"))
        return;
    json_t *notes = notes_of(world, snapshot);
    int64_t memory = memory_of_capture(world, local), first = cc_json_int(notes, "memory", memory);

    if (memory == 0 || memory != first)
        sim_violation(world, "j", "the capture of snapshot %s has memory %lld before its upload, and had %lld",
                      text_at(snapshot, "metadata", "name"), (long long)memory, (long long)first);
    if (!json_object_get(notes, "memory"))
        sim_named_note_capture(world, snapshot, (uint64_t)memory);
    cc_json_set_int(notes, "memory", first);
}

/* --- forks -------------------------------------------------------------------------------------------------------- */

const char *sim_fork_phase(const struct sim_world *world, const char *set) {
    return text_at(cc_json_member(sim_set(world, set), "status"), "fromSnapshot", "phase");
}

static void observe_fork(struct sim_world *world, const struct sim_vm *vm) {
    const json_t *set = sim_set(world, vm->set);
    const char *phase = sim_fork_phase(world, vm->set);
    const json_t *snapshot =
        sim_snapshot(world, text_at(cc_json_member(set, "status"), "fromSnapshot", "snapshotName"));

    if (!*phase)
        return;
    json_t *notes = notes_of(world, set);

    if (cc_text_equal(phase, "Replacing") && cc_json_path(snapshot, "status", "localCapture", NULL) &&
        !json_object_get(notes, "memory"))
        cc_json_set_int(notes, "memory", cc_json_int(notes_of(world, snapshot), "memory", 0));
    if (!cc_text_equal(phase, "Completed") || !json_object_get(notes, "memory") || cc_json_bool(notes, "isCompleted"))
        return;
    bool has_state = cc_json_bool(notes, "wasBorn");

    for (const struct sim_vm *each = vm; each && cc_text_equal(each->set, vm->set); each = each->next)
        has_state |= cc_memory_registry_tag(world->store, each->name, CC_TAG_HIBERNATE) != NULL;
    cc_json_set_bool(notes, "isCompleted", true);
    if (!has_state && !sim_is_deleting(set))
        sim_violation(world, "j", "fork %s is Completed with neither a guest nor a snapshot", vm->set);
}

void sim_forks_observe(struct sim_world *world) {
    if (!world->forks)
        return;
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    sim_inheritance_observe(world);
    for (size_t i = 0; i < json_array_size(snapshots); i++)
        observe_snapshot(world, json_array_get(snapshots, i));
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (cc_text_ends_with(vm->pod, "-0"))
            observe_fork(world, vm);
}

void sim_forks_note_birth(struct sim_world *world, struct sim_vm *vm, uint64_t memory, bool is_adopted) {
    const json_t *set = sim_set(world, vm->set);
    const char *phase = sim_fork_phase(world, vm->set);

    if (!world->forks || !(cc_text_equal(phase, "Replacing") || cc_text_equal(phase, "Failed")) ||
        !cc_json_path(set, "spec", "fromSnapshot", NULL))
        return;
    json_t *notes = notes_of(world, set);
    uint64_t captured = (uint64_t)cc_json_int(notes, "memory", 0);
    bool is_own_work = cc_json_bool(notes, "wasBorn") && memory > 0 && memory == sim_ledger_tag_value(world, vm->name);

    if (captured > 0 && memory != captured && !is_own_work && !is_adopted)
        sim_violation(world, "j", "fork %s came up with memory %llu, and its capture has %llu", vm->name,
                      (unsigned long long)memory, (unsigned long long)captured);
    /* As when a snapshot is copied to its tag: the checkpoints so far are those of an earlier set of this name. */
    if (captured > 0 && memory == captured && !is_adopted && !cc_json_bool(notes, "wasBorn"))
        vm->lineage = (struct sim_lineage){.breaks = vm->lineage.breaks + 1};
    cc_json_set_bool(notes, "wasBorn", true);
    world->result->tally.actions[SIM_FORK_LOCALLY][1] += captured > 0;
}

bool sim_forks_rest(struct sim_world *world, char *buffer, size_t bytes) {
    for (size_t i = 0; i < world->node_count; i++)
        if (json_object_size(world->nodes[i].capture_journal) > 0 ||
            *sim_annotation(fake_kube_get(world->api, "nodes", "", world->nodes[i].name), CC_KEY_LOCAL_CAPTURES))
            return snprintf(buffer, bytes, "node-%zu has a local capture", i), false;
    return true;
}
