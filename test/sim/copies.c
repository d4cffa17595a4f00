#include "copies.h"

#include "api/cocoonpool.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/last_copy.h"
#include "oci/reference.h"
#include "provider/state/context.h"
#include "support/node/fake_host_internal.h"

#define INTERVAL_MIN_MS 20000
#define INTERVAL_MAX_MS 90000
#define NEVER_MS (INT64_C(3650) * 24 * 3600 * 1000)
#define POLL_MS 5000
#define COPIES_IN_A_DAY 2 /* so that a run has several read-backs */
/* Beyond the interval: for calls that still hang, for the delay after a failure, and for the other guests' turns. */
#define PATIENCE_MS 300000

void sim_copies_end(struct sim_world *world) {
    world->copy_interval_ms = NEVER_MS;
    for (size_t i = 0; i < world->node_count; i++) {
        struct vk_provider *provider = sim_node_provider(&world->nodes[i]);

        if (provider && provider->options.copy_interval_ms > 0)
            provider->options.copy_interval_ms = NEVER_MS;
    }
}

/* --- damage ------------------------------------------------------------------------------------------------------- */

/* world->damaged_copies has an entry for each damaged blob, with the guest, the time of the first copy that reused the
 * blob, and the first manifest that did so after the read-back was due. */
void sim_copies_note_damage(struct sim_world *world, const char *vm_name, const char *blob_digest) {
    if (!world->damaged_copies)
        world->damaged_copies = json_object();
    cc_json_set_new(world->damaged_copies, blob_digest, json_pack("{s:s}", "vm", vm_name));
}

/* The bytes decide, since a mount from another repository can replace a damaged blob with an intact one. */
static bool lists_damage(const struct sim_world *world, const char *vm_name, const char *manifest, const char *digest) {
    char found[CC_DIGEST_BYTES];
    size_t bytes = 0;
    const char *blob = cc_memory_registry_blob(world->store, vm_name, digest, &bytes);

    if (!blob || !cc_text_contains(manifest, digest))
        return false;
    cc_digest_of(blob, bytes, found);
    return !cc_text_equal(found, digest);
}

/* A node's trust in a pack dates from before the first copy that reused it damaged. One copy may have begun while that
 * trust lasted, however late it ends. */
static void check_reuse(struct sim_daemon *daemon, json_t *damage, const char *text) {
    struct sim_world *world = daemon->world;
    int64_t now_ms = sim_clock_ms(&world->clock), first_ms = cc_json_int(damage, "first", now_ms);
    const char *last = cc_json_text(damage, "last");

    cc_json_set_int(damage, "first", first_ms);
    if (now_ms - first_ms <= world->pack_trust_ms)
        return;
    if (!last)
        cc_json_set_text(damage, "last", text);
    else if (!cc_text_equal(last, text))
        sim_violation(world, "u", "%s reuses a damaged pack of %s after its read-back was due", daemon->name,
                      cc_json_text(damage, "vm"));
}

void sim_copies_before_put(struct sim_daemon *daemon, const char *repository, const char *reference, const char *text) {
    const char *digest;
    json_t *damage;

    if (daemon->kind != SIM_NODE || daemon->world->pack_trust_ms == 0 || !cc_text_equal(reference, CC_TAG_BASE))
        return;
    json_object_foreach (daemon->world->damaged_copies, digest, damage)
        if (cc_text_equal(cc_json_text(damage, "vm"), repository) &&
            lists_damage(daemon->world, repository, text, digest))
            check_reuse(daemon, damage, text);
}

static bool has_damaged_base(const struct sim_world *world, const struct sim_vm *vm) {
    const char *base = cc_memory_registry_tag(world->store, vm->name, CC_TAG_BASE), *digest;
    const char *text = base ? cc_memory_registry_manifest(world->store, vm->name, base, NULL) : NULL;
    json_t *damage;

    json_object_foreach (world->damaged_copies, digest, damage)
        if (lists_damage(world, vm->name, text, digest))
            return true;
    return false;
}

/* --- recent copies ------------------------------------------------------------------------------------------------ */

/* Its VM, if the guest is ready and of a kind that gets copies. */
static const struct fake_vm *protected_vm(struct sim_world *world, const struct sim_vm *vm) {
    const json_t *pod = sim_pod(world, vm->pod);

    if (!pod || sim_is_deleting(pod) || *sim_annotation(pod, CC_KEY_HIBERNATE) ||
        !cc_text_equal(sim_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_READY) ||
        cc_text_equal(sim_annotation(pod, CC_KEY_DISRUPTION_POLICY), CC_DISRUPTION_DISCARD) ||
        *sim_annotation(pod, CC_KEY_CHECKPOINTED) || cc_json_path(pod, "metadata", "labels", CC_KEY_POOL_NAME, NULL))
        return NULL;
    for (size_t i = 0; i < world->node_count; i++) {
        const struct fake_vm *live = sim_ledger_guest_on(world, i, vm);

        if (live && world->hosts[i]->has_drafts && vk_vm_is_running(live->record) && world->nodes[i].is_running &&
            cc_text_equal(live->record->id, sim_annotation(pod, CC_KEY_VM_ID)))
            return live;
    }
    return NULL;
}

/* owed: by VM id, the memory that the VM had when the faults ended, and the time until a whole copy must have it.
 * Returns whether a copy still lacks that. */
static bool is_any_uncopied(struct sim_world *world, json_t *owed, int64_t waited_ms) {
    bool is_any = false;

    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        const struct fake_vm *live = protected_vm(world, vm);
        const json_t *debt = live ? cc_json_member(owed, live->record->id) : NULL;
        uint64_t memory = (uint64_t)cc_json_int(debt, "memory", 0);

        if (!live || memory == 0)
            continue;
        world->result->tally.actions[SIM_PERIODIC_COPY][0]++;
        if (sim_ledger_value_at(world, vm->name, CC_TAG_BASE) < memory) {
            is_any = true;
            if (waited_ms >= cc_json_int(debt, "limit", 0))
                sim_violation(world, "u", "%s has no recent copy %lld s after the last fault: %s", vm->name,
                              (long long)waited_ms / 1000,
                              sim_annotation(sim_pod(world, vm->pod), CC_KEY_COPY_OVERDUE));
            continue;
        }
        json_object_del(owed, live->record->id);
        world->result->tally.actions[SIM_PERIODIC_COPY][1]++;
    }
    return is_any;
}

CC_YIELDS static void check_copies(struct sim_world *world) {
    json_t *owed cc_cleanup(cc_json_decref_p) = json_object();
    int64_t limit_ms = 2 * world->copy_interval_ms + PATIENCE_MS;

    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        const struct fake_vm *live = protected_vm(world, vm);
        int64_t read_back_ms = has_damaged_base(world, vm) ? world->pack_trust_ms : 0;

        if (live)
            cc_json_set_new(owed, live->record->id,
                            json_pack("{s:I, s:I}", "memory", (json_int_t)live->memory, "limit",
                                      (json_int_t)(limit_ms + read_back_ms)));
    }
    for (int64_t ms = 0; !world->is_failed && is_any_uncopied(world, owed, ms); ms += POLL_MS)
        sim_sleep(world, POLL_MS);
}

void sim_copies_check(struct sim_world *world) {
    if (world->copy_interval_ms == 0)
        return;
    check_copies(world);
    sim_copies_end(world);
}

void sim_copies_build(struct sim_world *world) {
    struct sim_random draw;

    sim_random_init(&draw, world->options->seed, "copies");
    if (!world->options->scenario && world->hosts[0]->has_drafts && sim_random_below(&draw, 3) != 0)
        world->copy_interval_ms = sim_random_between(&draw, INTERVAL_MIN_MS, INTERVAL_MAX_MS);
    world->pack_trust_ms = COPIES_IN_A_DAY * world->copy_interval_ms;
}
