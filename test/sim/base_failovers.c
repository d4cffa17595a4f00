#include "base_failovers.h"

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "cocoonset/memory/recorded_base.h"
#include "cocoonset/memory/user_captures.h"
#include "meta/keys.h"
#include "meta/state_loss.h"
#include "oci/media_types.h"
#include "oci/reference.h"

static const char *uid_of(const json_t *pod) {
    return cc_text_or(cc_json_text(cc_json_member(pod, "metadata"), "uid"), "");
}

static const json_t *status_entry(const struct sim_world *world, const struct sim_vm *vm, const char *list) {
    return sim_find_by(cc_json_path(sim_set(world, vm->set), "status", list, NULL), "podName", vm->pod);
}

/* This does not use the product's reader. It relies on a base's manifest differing from its snapshot's only in the
 * type. */
static bool is_base_of_last_snapshot(const struct sim_world *world, const struct sim_vm *vm, const json_t *pod) {
    const char *tagged = cc_memory_registry_tag(world->store, vm->name, CC_TAG_BASE);
    const char *text = tagged ? cc_memory_registry_manifest(world->store, vm->name, tagged, NULL) : NULL;
    const char *type = text ? strstr(text, CC_TYPE_BASE_V3) : NULL;
    struct cc_memory_id saved = cc_memory_id_parse(sim_annotation(pod, CC_KEY_SNAPSHOT));
    struct cc_memory_id named = cc_memory_id_parse(sim_annotation(pod, CC_KEY_RESUME_FROM));
    char digest[CC_DIGEST_BYTES];

    if (!type)
        return false;
    char *snapshot cc_cleanup(cc_free_p) =
        cc_xasprintf("%.*s" CC_TYPE_SNAPSHOT_V3 "%s", (int)(type - text), text, type + strlen(CC_TYPE_BASE_V3));

    cc_digest_of(snapshot, strlen(snapshot), digest);
    return cc_text_equal(digest, cc_epoch_compare(saved.epoch, named.epoch) > 0 ? saved.digest : named.digest);
}

/* The newest memory of that VM in a ready CocoonSnapshot that a user took; 0 = none. */
static uint64_t newest_capture(struct sim_world *world, const struct sim_vm *vm, const char *pod_uid,
                               const char *vm_id) {
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world);
    uint64_t newest = 0;

    for (size_t i = 0; i < json_array_size(snapshots); i++) {
        const json_t *snapshot = json_array_get(snapshots, i), *status = cc_json_member(snapshot, "status");
        const json_t *member = sim_find_by(cc_json_member(status, "members"), "podUID", pod_uid);

        if (!cc_json_bool(status, "readyToUse") || sim_is_deleting(snapshot) ||
            cc_json_path(snapshot, "metadata", "labels", CC_KEY_SNAPSHOT_KIND, NULL) ||
            !cc_text_equal(cc_json_text(member, "vmID"), vm_id) ||
            !cc_text_is_empty(cc_json_text(member, "sourceDigest")))
            continue;
        uint64_t memory = sim_ledger_value_at(world, vm->name, cc_json_text(status, "tag"));

        newest = memory > newest ? memory : newest;
    }
    return newest;
}

uint64_t sim_base_owed(struct sim_world *world, const struct sim_vm *vm, const json_t *pod) {
    const json_t *guest = vm ? status_entry(world, vm, "guests") : NULL;
    const char *vm_id = sim_annotation(pod, CC_KEY_VM_ID);
    bool is_listed =
        vm && *vm_id && cc_text_equal(cc_json_text(guest, "vmID"), vm_id) && !cc_json_bool(guest, "hibernated");

    if (!is_listed || !world->has_registry || vm->may_lose_asleep || vm->is_forfeit || sim_is_deleting(pod) ||
        *sim_annotation(pod, CC_KEY_STATE_LOSS))
        return 0;
    uint64_t captured = newest_capture(world, vm, uid_of(pod), vm_id);
    uint64_t base = world->has_registry && is_base_of_last_snapshot(world, vm, pod)
                        ? sim_ledger_value_at(world, vm->name, CC_TAG_BASE)
                        : 0;

    return captured > base ? captured : base;
}

void sim_base_promise(struct sim_world *world, struct sim_vm *vm, uint64_t memory, const json_t *pod,
                      const char *deleted_node) {
    world->result->tally.actions[SIM_FAIL_OVER_TO_BASE][0] += memory == 0;
    if (memory == 0)
        return;
    vm->lineage.base.memory = memory;
    vm->lineage.base.is_of_base = is_base_of_last_snapshot(world, vm, pod);
    snprintf(vm->lineage.base.pod_uid, sizeof vm->lineage.base.pod_uid, "%s", uid_of(pod));
    snprintf(vm->lineage.base.vm_id, sizeof vm->lineage.base.vm_id, "%s", sim_annotation(pod, CC_KEY_VM_ID));
    snprintf(vm->lineage.base.deleted_node, sizeof vm->lineage.base.deleted_node, "%s", cc_text_or(deleted_node, ""));
}

void sim_base_note_birth(struct sim_world *world, struct sim_vm *vm, const char *vm_id, uint64_t memory,
                         bool is_adopted) {
    const struct sim_base_promise *promise = &vm->lineage.base;
    bool is_new = (memory == 0 || vm->lineage.is_forking) && !is_adopted;

    if (!vm->births)
        vm->births = json_object();
    if (!json_object_get(vm->births, vm_id))
        cc_json_set_new(vm->births, vm_id,
                        json_pack("{s:I, s:I}", "memory", (json_int_t)memory, "counter", (json_int_t)world->counter));
    if (memory == 0)
        cc_json_set_int(json_object_get(vm->births, vm_id), "booted", (int64_t)world->counter);
    if (promise->memory == 0 || is_adopted || cc_text_equal(promise->pod_uid, uid_of(sim_pod(world, vm->pod))) ||
        (*promise->deleted_node && fake_kube_get(world->api, "nodes", "", promise->deleted_node)))
        return;
    if ((is_new || memory < promise->memory) &&
        newest_capture(world, vm, promise->pod_uid, promise->vm_id) == promise->memory)
        sim_violation(world, "j",
                      "vm %s came up with memory %llu after a failover, and a CocoonSnapshot of it has %llu", vm->name,
                      (unsigned long long)memory, (unsigned long long)promise->memory);
    if (is_new && promise->is_of_base && sim_ledger_value_at(world, vm->name, CC_TAG_BASE) == promise->memory)
        sim_violation(world, "j", "vm %s came up as a new guest after a failover, and its base has memory %llu",
                      vm->name, (unsigned long long)promise->memory);
}

static bool is_copy_of_capture(const char *manifest) {
    return strstr(manifest, "/" OP_MARK_USER_CAPTURE "\"") != NULL;
}

bool sim_is_copy_of_base(const char *manifest) {
    return strstr(manifest, "/" OP_MARK_RECORDED_BASE "\"") || is_copy_of_capture(manifest);
}

void sim_base_check_copy(struct sim_daemon *daemon, const struct sim_vm *vm, const char *manifest) {
    struct sim_world *world = daemon->world;
    json_t *json cc_cleanup(cc_json_decref_p) = json_loads(manifest, 0, NULL);
    const char *mark = cc_text_or(cc_json_text(cc_json_member(json, "annotations"), CC_ANNOTATION_COPIED_FROM), "");
    char *vm_id cc_cleanup(cc_free_p) = cc_xasprintf("%.*s", (int)strcspn(mark, "/"), mark);
    const json_t *birth = cc_json_member(vm->births, vm_id), *loss = status_entry(world, vm, "stateLosses");
    uint64_t first = (uint64_t)cc_json_int(birth, "memory", 0);
    uint64_t memory = sim_ledger_value_at(world, vm->name, CC_TAG_HIBERNATE);
    bool is_own_work = memory > (uint64_t)cc_json_int(birth, "counter", 0) && sim_memory_includes(world, memory, first);

    world->result->tally.actions[SIM_FAIL_OVER_TO_BASE][0]++;
    world->result->tally.actions[SIM_FAIL_OVER_TO_BASE][1]++;
    if (!is_own_work && !sim_memory_includes(world, first, memory))
        sim_violation(world, "j", "%s fails %s over to a base with memory %llu, which its lost VM never had",
                      daemon->name, vm->name, (unsigned long long)memory);
    /* This matches the loss's message and not its vmID, because a report that is read late is stored with the id of the
     * pod's next VM. */
    if (cc_text_equal(cc_json_text(loss, "cause"), CC_LOSS_VM_STOPPED) &&
        cc_text_contains(cc_json_text(loss, "message"), vm_id) &&
        (!is_copy_of_capture(manifest) || memory <= (uint64_t)cc_json_int(birth, "booted", 0)))
        sim_violation(world, "j", "%s fails %s over to a base from before its cold boot", daemon->name, vm->name);
}
