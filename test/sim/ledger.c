/* Invariants (a) and (b): what became of each VM's memory.
 *
 * The memory of a guest is one number. All numbers of a world come from one counter, and ancestry.c knows which
 * came from which, and what the disk held in each. A guest is safe as long as its number is where a resume can find it:
 * in a VM, behind the :hibernate tag or a pin, in a local snapshot. After every call of a daemon the ledger looks for
 * it there.
 *
 * Guests work whenever their VM runs, also during a push. They are idle only in the `old-cli-*` scenarios, since a
 * CLI without `vm hibernate` cannot keep the promise. Each number also has the last write that the guest has
 * confirmed, and the last one on its disk. Only a sync advances the disk. The sync of `cocoon-guest` also holds
 * further writes, for 30 s as in a real guest. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/json.h"
#include "base/text.h"
#include "base_failovers.h"
#include "files.h"
#include "forks.h"
#include "local_copies.h"
#include "meta/keys.h"
#include "meta/vm_name.h"
#include "oci/reference.h"
#include "plain_images.h"
#include "reboots.h"
#include "saves.h"
#include "sim.h"
#include "support/node/fake_host_internal.h"

#define SLOTS 4 /* main and sub-agents that users ever ask for */
#define MANIFEST_BYTES_MAX ((size_t)1024 * 1024)

/* --- names ---------------------------------------------------------------------------------------------------------
 */

static struct sim_vm *add_vm(struct sim_world *world, const char *set, const char *pod, bool is_sub_agent) {
    struct sim_vm *vm = CC_NEW(struct sim_vm);
    struct sim_vm **last = &world->vms;
    struct cc_arena arena = {0};

    snprintf(vm->name, sizeof vm->name, "%s", cc_vm_name(SIM_NAMESPACE, pod, &arena));
    snprintf(vm->set, sizeof vm->set, "%s", set);
    snprintf(vm->pod, sizeof vm->pod, "%s", pod);
    vm->is_sub_agent = is_sub_agent;
    cc_arena_done(&arena);
    while (*last)
        last = &(*last)->next;
    *last = vm;
    return vm;
}

void sim_ledger_add_pooled(struct sim_world *world, const char *set) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    cc_assert(strlen(set) < sizeof world->vms->set);
    add_vm(world, set, cc_agent_pod_name(set, 0, &arena), false)->is_pooled = true;
}

void sim_ledger_add_set(struct sim_world *world, const char *set) {
    struct cc_arena arena = {0};

    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (cc_text_equal(vm->set, set))
            return;
    for (int32_t slot = 0; slot < SLOTS; slot++)
        add_vm(world, set, cc_agent_pod_name(set, slot, &arena), slot > 0);
    add_vm(world, set, cc_toolbox_pod_name(set, "tb", &arena), false);
    cc_arena_done(&arena);
}

struct sim_vm *sim_ledger_vm(struct sim_world *world, const char *vm_name) {
    for (struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (cc_text_equal(vm->name, vm_name))
            return vm;
    return NULL;
}

struct sim_vm *sim_ledger_of_pod(struct sim_world *world, const char *pod_name) {
    for (struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (cc_text_equal(vm->pod, pod_name))
            return vm;
    return NULL;
}

void sim_ledger_free(struct sim_world *world) {
    while (world->vms) {
        struct sim_vm *vm = world->vms;
        world->vms = vm->next;
        free(vm->late.manifest);
        json_decref(vm->births);
        free(vm->reboot);
        free(vm->files);
        free(vm->losses);
        free(vm->saves);
        free(vm);
    }
    free(world->values);
    free(world->states);
}

/* --- permissions ---------------------------------------------------------------------------------------------------
 */

static void permit(struct sim_world *world, struct sim_vm *vm, const char *why) {
    if (!vm->may_lose)
        sim_trace(world, "ledger", "%s may lose memory: %s", vm->name, why);
    vm->may_lose = true;
    sim_losses_note(vm, SIM_LOSS_PERMITTED);
    vm->lineage.restored = vm->lineage.base.memory = 0;
    vm->lineage.lost_pod[0] = '\0';
    vm->lineage.breaks++;
    snprintf(vm->why, sizeof vm->why, "%s", why);
}

void sim_ledger_permit(struct sim_world *world, struct sim_vm *vm, const char *why) {
    vm->may_lose_asleep = true;
    permit(world, vm, why);
}

void sim_ledger_permit_awake(struct sim_world *world, struct sim_vm *vm, const char *why) {
    if (vm->is_asleep)
        return;
    sim_losses_note(vm, SIM_VM_ENDED_UNSAVED);
    permit(world, vm, why);
}

void sim_ledger_permit_set(struct sim_world *world, const char *set, const char *why) {
    for (struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (cc_text_equal(vm->set, set))
            sim_ledger_permit(world, vm, why);
}

/* --- copies --------------------------------------------------------------------------------------------------------
 */

static uint64_t number_after(const char *text, const char *prefix) {
    uint64_t value = 0;

    if (!text || strncmp(text, prefix, strlen(prefix)) != 0)
        return 0;
    for (text += strlen(prefix); *text >= '0' && *text <= '9'; text++)
        value = value * 10 + (uint64_t)(*text - '0');
    return value;
}

static bool has_blob(const struct sim_world *world, const char *repository, const json_t *descriptor) {
    return cc_memory_registry_blob(world->store, repository, cc_text_or(cc_json_text(descriptor, "digest"), ""), NULL);
}

static uint64_t read_manifest(struct sim_world *world, const char *repository, const char *digest) {
    json_t *manifest cc_cleanup(cc_json_decref_p) = NULL;
    size_t bytes = 0;
    const char *text = cc_memory_registry_manifest(world->store, repository, digest, &bytes);
    size_t index;
    json_t *layer;
    char page[64];

    if (sim_packs_read(world, repository, digest, page, sizeof page))
        return number_after(page, "memory=");
    if (!text || cc_json_parse(text, bytes, MANIFEST_BYTES_MAX, &manifest, NULL) != 0)
        return 0;
    if (!has_blob(world, repository, cc_json_member(manifest, "config")))
        return 0;
    json_array_foreach (cc_json_member(manifest, "layers"), index, layer)
        if (!has_blob(world, repository, layer))
            return 0;
    json_array_foreach (cc_json_member(manifest, "layers"), index, layer) {
        const char *title = cc_json_text(cc_json_member(layer, "annotations"), "org.opencontainers.image.title");
        if (!cc_text_equal(title, "memory-ranges") && !cc_text_equal(title, "mem")) /* firecracker's name */
            continue;
        return number_after(cc_memory_registry_blob(world->store, repository, cc_json_text(layer, "digest"), NULL),
                            "memory=");
    }
    return 0;
}

void sim_ledger_forget_tags(struct sim_world *world) {
    world->value_count = 0;
    for (struct sim_vm *vm = world->vms; vm; vm = vm->next)
        vm->tag_seen = 0;
}

/* A manifest never changes under its digest, but a blob that it lacks may be uploaded again. */
static uint64_t manifest_value(struct sim_world *world, const char *repository, const char *digest) {
    for (size_t i = world->value_count; i-- > 0;)
        if (strcmp(world->values[i].digest, digest) == 0)
            return world->values[i].value;
    uint64_t memory = read_manifest(world, repository, digest);

    if (memory == 0)
        return sim_stand_in(world, repository, digest);
    world->values = cc_xrealloc(world->values, (world->value_count + 1) * sizeof *world->values);
    struct sim_value *value = &world->values[world->value_count++];
    snprintf(value->digest, sizeof value->digest, "%s", digest);
    value->value = memory;
    return value->value;
}

/* Of that manifest or of its pin; NULL = both are gone. */
static const char *displaced_digest(const struct sim_world *world, const struct sim_vm *vm) {
    if (cc_memory_registry_manifest(world->store, vm->name, vm->late.displaced, NULL))
        return vm->late.displaced;
    return sim_pin_digest(world, vm, vm->late.displaced);
}

/* Asked for after every call, and seldom another than before. */
static uint64_t tag_value(struct sim_world *world, struct sim_vm *vm) {
    uint64_t changes = cc_memory_registry_tag_changes(world->store) + 1; /* 0 = never looked */

    if (vm->tag_seen != changes) {
        const char *digest = cc_memory_registry_tag(world->store, vm->name, CC_TAG_HIBERNATE);
        if (!digest)
            vm->late.digest[0] = '\0'; /* a later fork of the same snapshot writes that manifest on purpose */
        /* A late write takes no memory out of the registry: the guest must still resume from what it displaced. */
        if (digest && cc_text_equal(digest, vm->late.digest))
            digest = cc_text_or(displaced_digest(world, vm), digest);
        vm->tag_value = digest ? manifest_value(world, vm->name, digest) : 0;
        vm->tag_seen = digest && (vm->tag_value == 0 || sim_stand_in(world, vm->name, digest) > 0) ? 0 : changes;
    }
    return vm->tag_value;
}

uint64_t sim_ledger_tag_value(struct sim_world *world, const char *vm_name) {
    struct sim_vm *vm = sim_ledger_vm(world, vm_name);
    return vm ? tag_value(world, vm) : 0;
}

uint64_t sim_ledger_value_at(struct sim_world *world, const char *vm_name, const char *tag) {
    const char *digest = cc_memory_registry_tag(world->store, vm_name, tag);
    return digest ? manifest_value(world, vm_name, digest) : 0;
}

uint64_t sim_ledger_latest_value(struct sim_world *world, const char *vm_name) {
    return sim_ledger_value_at(world, vm_name, CC_TAG_LATEST);
}

static void newer(uint64_t *best, uint64_t value) {
    if (value > *best)
        *best = value;
}

static bool is_copy_of(const char *snapshot, const char *vm_name) {
    size_t length = strlen(vm_name);
    return strncmp(snapshot, vm_name, length) == 0 &&
           (snapshot[length] == '\0' || strcmp(snapshot + length, CC_IMPORT_SUFFIX) == 0);
}

uint64_t sim_ledger_local_value(struct sim_world *world, const char *vm_name) {
    uint64_t best = 0;

    for (size_t i = 0; i < world->node_count; i++)
        for (const struct fake_snapshot *snapshot = world->hosts[i]->snapshots; snapshot; snapshot = snapshot->next)
            if (is_copy_of(snapshot->name, vm_name))
                newer(&best, snapshot->memory);
    return best;
}

static struct fake_vm *vm_on(const struct sim_world *world, size_t host, const char *vm_name) {
    for (struct fake_vm *vm = world->hosts[host]->vms; vm; vm = vm->next)
        if (cc_text_equal(vm->record->name, vm_name))
            return vm;
    return NULL;
}

struct fake_vm *sim_ledger_guest_on(const struct sim_world *world, size_t host, const struct sim_vm *vm) {
    return vm->is_stray[host] ? NULL : vm_on(world, host, vm->name);
}

bool sim_ledger_is_live(const struct sim_world *world, const char *vm_name) {
    const struct sim_vm *known = sim_ledger_vm((struct sim_world *)world, vm_name);

    for (size_t i = 0; i < world->node_count && known; i++) {
        const struct fake_vm *vm = sim_ledger_guest_on(world, i, known);
        if (vm && vk_vm_is_running(vm->record))
            return true;
    }
    return false;
}

bool sim_ledger_has_vm_saved_at_shutdown(const struct sim_world *world, const struct sim_vm *vm, const json_t *pod) {
    for (size_t i = 0; i < world->node_count; i++) {
        const struct fake_vm *guest = sim_ledger_guest_on(world, i, vm);

        if (guest && guest->saved_memory > 0 && !vk_vm_is_running(guest->record))
            return !cc_text_equal(sim_annotation(pod, CC_KEY_HIBERNATE), "true") && !sim_is_evicted(pod);
    }
    return false;
}

bool sim_ledger_has_published_vm(const struct sim_world *world, const struct sim_vm *vm, const json_t *pod) {
    for (size_t i = 0; i < world->node_count; i++) {
        const struct fake_vm *guest = sim_ledger_guest_on(world, i, vm);

        if (guest && cc_text_equal(guest->record->id, sim_annotation(pod, CC_KEY_VM_ID)))
            return true;
    }
    return false;
}

void sim_ledger_disown(struct sim_world *world, struct sim_vm *vm, const char *node) {
    for (size_t i = 0; i < world->node_count; i++) {
        if (!cc_text_equal(world->nodes[i].name, node))
            continue;
        if (sim_ledger_guest_on(world, i, vm))
            sim_losses_note(vm, SIM_VM_ENDED_UNSAVED);
        vm->is_stray[i] = true;
        vm->forced_ms[i] = sim_clock_ms(&world->clock);
    }
}

void sim_ledger_note_tag_write(const struct sim_daemon *daemon, const char *vm_name, int64_t sent_ms) {
    struct sim_vm *vm = sim_ledger_vm(daemon->world, vm_name);

    if (!vm || daemon->kind != SIM_NODE || !vm->is_stray[daemon->index] || sent_ms > vm->forced_ms[daemon->index])
        return;
    vm->has_late_tag = true;
    sim_ledger_permit(daemon->world, vm, "its pod was forced away amid a write");
}

/* A new pod on that host has its VM, or its node has begun with it where nothing is left of the old one. */
static bool is_owned_again(const struct sim_world *world, const struct sim_vm *vm, size_t host) {
    const json_t *pod = sim_pod(world, vm->pod);
    const struct fake_vm *live = vm_on(world, host, vm->name);

    if (!cc_text_equal(cc_json_text(cc_json_member(pod, "spec"), "nodeName"), world->nodes[host].name))
        return false;
    return live ? cc_text_equal(sim_annotation(pod, CC_KEY_VM_ID), live->record->id)
                : !cc_text_is_empty(sim_annotation(pod, CC_KEY_LIFECYCLE_STATE));
}

/* A stray that is stopped at its snapshot is adopted like any other, but may be hibernated before its id is published.
 */
static bool is_saved_stray_adopted(const struct sim_world *world, const struct sim_vm *vm, size_t host) {
    const json_t *pod = sim_pod(world, vm->pod);
    const struct fake_vm *stray = vm_on(world, host, vm->name);

    return stray && stray->saved_memory > 0 &&
           cc_text_equal(cc_json_text(cc_json_member(pod, "spec"), "nodeName"), world->nodes[host].name) &&
           cc_text_equal(sim_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_HIBERNATING);
}

/* The pod is what the spec asks for now, so what happens to its VM from here on is no consequence of an earlier edit.
 */
static bool is_pod_current(const struct sim_world *world, const struct sim_vm *vm) {
    const json_t *set = sim_set(world, vm->set);
    const json_t *pod = sim_pod(world, vm->pod);

    /* A spec that the operator has not seen yet leaves it at work on the one before. */
    if (cc_json_int(cc_json_path(set, "status", NULL), "observedGeneration", 0) <
        cc_json_int(cc_json_path(set, "metadata", NULL), "generation", 0))
        return false;
    return set && pod && !cc_json_text(cc_json_member(pod, "metadata"), "deletionTimestamp") &&
           cc_text_equal(sim_annotation(pod, CC_KEY_IMAGE), sim_wanted_image(set, vm));
}

static bool is_pod_leaving(const struct sim_world *world, const struct sim_vm *vm) {
    const json_t *pod = sim_pod(world, vm->pod);
    return !pod || cc_json_text(cc_json_member(pod, "metadata"), "deletionTimestamp");
}

/* An eviction gives nothing up, unless the set says so. */
static bool is_given_up(const struct sim_world *world, const struct sim_vm *vm) {
    const char *policy = cc_json_text(cc_json_member(sim_set(world, vm->set), "spec"), "disruptionPolicy");

    return is_pod_leaving(world, vm) &&
           (!sim_is_evicted(sim_pod(world, vm->pod)) || cc_text_equal(policy, CC_DISRUPTION_DISCARD));
}

/* --- what is new ---------------------------------------------------------------------------------------------------
 */

/* A clone of its image begins a life, as a fresh boot does, and is nothing that a wake may come up with. */
static void note_clone(struct sim_world *world, struct sim_vm *vm, struct fake_vm *live, size_t host,
                       const char *image) {
    const char *wanted = sim_annotation(sim_pod(world, vm->pod), CC_KEY_IMAGE);

    live->memory = 0;
    if (!is_pod_leaving(world, vm) && !cc_text_equal(image, wanted))
        sim_violation(world, "a", "vm %s was cloned from %s on node-%zu, and its pod asks for %s", vm->name, image,
                      host, wanted);
}

/* A guest is what its pod asks for, also when it comes from a snapshot. A fork is what its main is. */
static void note_restore(struct sim_world *world, struct sim_vm *vm, const struct fake_vm *live, size_t host) {
    const char *wanted = sim_annotation(sim_pod(world, vm->pod), CC_KEY_IMAGE);
    const char *image = sim_source_of_image(world, live->record->image);

    if (world->has_registry && !vm->is_of_any_image && !is_pod_leaving(world, vm) && *image && !sim_is_base(wanted) &&
        !cc_text_equal(image, wanted))
        sim_violation(world, "a", "vm %s came up on node-%zu as a guest of %s, and its pod asks for %s", vm->name, host,
                      image, wanted);
}

/* is_adopted: a pod takes the VM of its name as it finds it (mission, CreatePod 2), of whatever image and life. */
static void note_birth(struct sim_world *world, struct sim_vm *vm, struct fake_vm *live, size_t host, bool is_adopted) {
    uint64_t owed = vm->value;
    bool may_lose = vm->may_lose || vm->is_forfeit;
    /* A stray that is stopped at its snapshot has no memory of its own, and is the guest of that snapshot. */
    bool is_saved = is_adopted && live->memory == 0 && live->saved_memory > 0;

    if (is_saved)
        live->memory = live->saved_memory;
    snprintf(vm->ids[host], sizeof vm->ids[host], "%s", live->record->id);
    snprintf(vm->last_ids[host], sizeof vm->last_ids[host], "%s", live->record->id);
    const char *image = sim_base_with(world, live->memory);
    vm->is_of_any_image = vm->is_of_any_image || is_adopted;
    if (image && is_adopted)
        live->memory = 0;
    else if (image)
        note_clone(world, vm, live, host, image);
    sim_forks_note_birth(world, vm, live->memory, is_adopted);
    sim_base_note_birth(world, vm, live->record->id, live->memory, is_adopted);
    sim_named_note_birth(world, vm, live->memory, is_adopted);
    sim_losses_note_birth(world, vm, live->memory);
    sim_saves_note_birth(world, vm, live->memory);
    sim_reboots_note_birth(world, vm, live->memory);
    if (live->memory == 0) {
        live->memory = sim_memory_after(world, 0); /* a fresh boot */
        vm->birth = live->memory;
        vm->is_of_any_image = is_adopted;
        if (owed > 0 && !may_lose)
            sim_violation(world, "a", "vm %s %s on node-%zu, but its memory %llu is owed", vm->name,
                          image ? "began anew from its image" : "booted fresh", host, (unsigned long long)owed);
    } else if (!may_lose && !sim_memory_includes(world, live->memory, owed)) {
        sim_violation(world, "a", "vm %s came up on node-%zu with memory %llu, but %llu is owed", vm->name, host,
                      (unsigned long long)live->memory, (unsigned long long)owed);
    } else if (!image) {
        note_restore(world, vm, live, host);
    }
    if (owed == 0 && vm->is_sub_agent && !is_adopted)
        vm->birth = live->memory;
    else if (live->memory < vm->birth || is_adopted)
        vm->birth = 0; /* an older life goes on; when it began is forgotten */
    vm->was_permitted = vm->was_permitted || (may_lose && vm->birth == live->memory);
    sim_trace(world, "ledger", "%s came up on node-%zu with memory %llu (owed %llu%s%s)", vm->name, host,
              (unsigned long long)live->memory, (unsigned long long)owed, may_lose ? ", may lose: " : "",
              may_lose ? vm->why : "");
    vm->value = live->memory;
    if (is_saved)
        live->memory = 0;
    /* The VM of a pod that is being deleted goes again at once. */
    bool is_outdated = is_pod_leaving(world, vm) || !is_pod_current(world, vm);
    vm->may_lose_asleep = vm->is_forfeit || (vm->may_lose_asleep && is_outdated);
    vm->may_lose = vm->may_lose_asleep || is_given_up(world, vm) || (is_adopted && !vk_vm_is_running(live->record));
    vm->is_asleep = vm->is_down_late = false;
}

/* More than one of a name on one host must never be. */
static size_t running_on(struct sim_world *world, size_t host, const char *vm_name) {
    size_t running = 0;

    for (const struct fake_vm *vm = world->hosts[host]->vms; vm; vm = vm->next)
        running += vk_vm_is_running(vm->record) && cc_text_equal(vm->record->name, vm_name);
    if (running > 1)
        sim_violation(world, "b", "%zu VMs %s live on node-%zu", running, vm_name, host);
    return running;
}

/* No VM of it is there. Whatever befell it while it was awake excuses nothing from the moment in which it sleeps. */
static void note_sleep(struct sim_world *world, struct sim_vm *vm) {
    if (vm->is_asleep || vm->value == 0 || (world->has_registry && tag_value(world, vm) < vm->value))
        return;
    const json_t *pod = sim_pod(world, vm->pod);

    if (!cc_text_equal(sim_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_HIBERNATED) ||
        !cc_text_equal(sim_annotation(pod, CC_KEY_HIBERNATE), "true") || sim_is_deleting(pod))
        return;
    /* After a permitted loss the guest is what it hibernates on, and no longer some older copy on a host. */
    if (vm->may_lose && world->has_registry)
        vm->value = tag_value(world, vm);
    vm->is_asleep = true;
    vm->may_lose = vm->may_lose_asleep;
    sim_trace(world, "ledger", "%s sleeps with memory %llu", vm->name, (unsigned long long)vm->value);
}

static bool is_stored(struct sim_world *world, struct sim_vm *vm) {
    if (sim_memory_includes(world, tag_value(world, vm), vm->value))
        return true;
    for (size_t i = 0; i < world->node_count; i++)
        for (const struct fake_snapshot *snapshot = world->hosts[i]->snapshots; snapshot; snapshot = snapshot->next)
            if (is_copy_of(snapshot->name, vm->name) && sim_memory_includes(world, snapshot->memory, vm->value))
                return true;
    return sim_pins_of(world, vm).has_guest;
}

static bool is_stored_for_resume(struct sim_world *world, struct sim_vm *vm) {
    uint64_t stored = world->has_registry ? tag_value(world, vm) : sim_ledger_local_value(world, vm->name);

    return sim_memory_includes(world, stored, vm->value);
}

/* best: the newest memory in a VM of it. */
static void note_loss(struct sim_world *world, struct sim_vm *vm, uint64_t best) {
    newer(&best, tag_value(world, vm));
    newer(&best, sim_ledger_local_value(world, vm->name));
    if (!vm->may_lose && !vm->is_forfeit)
        sim_violation(world, "a", "memory %llu of vm %s is lost: the newest copy is %llu",
                      (unsigned long long)vm->value, vm->name, (unsigned long long)best);
    vm->value = best;
}

/* A guest works from its first moment on. Saved with memory 0, it would pass for a damaged snapshot. */
static bool give_first_memory(struct sim_world *world, struct fake_vm *live) {
    if (!live || live->memory > 0 || !vk_vm_is_running(live->record))
        return false;
    live->memory = sim_memory_after(world, 0);
    return true;
}

static void observe_vm(struct sim_world *world, struct sim_vm *vm) {
    uint64_t best = 0;
    size_t present = 0, running = 0;

    for (size_t i = 0; i < world->node_count; i++) {
        bool was_stray = vm->is_stray[i];

        /* An operator's deletion is noted just before it takes effect, so the pod of that instant may be the old one.
         */
        vm->is_stray[i] =
            was_stray && (vm->forced_ms[i] == sim_clock_ms(&world->clock) || !is_owned_again(world, vm, i));
        struct fake_vm *live = sim_ledger_guest_on(world, i, vm);

        if (vm->is_stray[i]) {
            running_on(world, i, vm->name);
            give_first_memory(world, vm_on(world, i, vm->name));
            vm->is_of_any_image = vm->is_of_any_image || is_saved_stray_adopted(world, vm, i);
        }
        if (!live) {
            if (*vm->ids[i] && !is_stored_for_resume(world, vm))
                sim_losses_note(vm, SIM_VM_ENDED_UNSAVED);
            vm->ids[i][0] = '\0';
            continue;
        }
        present++;
        if (cc_text_equal(live->record->state, "creating"))
            continue;
        if (!cc_text_equal(vm->ids[i], live->record->id))
            note_birth(world, vm, live, i, was_stray);
        /* Whatever works in it from now on would pass for the newest state. */
        if (live->memory == 0 && vk_vm_is_running(live->record) && !vm->may_lose && !vm->is_forfeit)
            sim_violation(world, "a",
                          "vm %s was cold-booted after its hibernate or remove, and its memory %llu is owed", vm->name,
                          (unsigned long long)vm->value);
        vm->is_down_late = vm->is_down_late ||
                           (!vk_vm_is_running(live->record) && live->saved_memory == 0 && is_pod_leaving(world, vm));
        if (vk_vm_is_running(live->record))
            sim_files_note_running(vm, live);
        else if (live->saved_memory == 0)
            sim_losses_note(vm, SIM_VM_STOPPED);
        newer(&best, live->memory);
        running += running_on(world, i, vm->name);
    }
    if (running > 1)
        sim_violation(world, "b", "vm %s lives on %zu hosts", vm->name, running);
    if (!sim_memory_includes(world, best, vm->value) && !is_stored(world, vm))
        note_loss(world, vm, best);
    if (present == 0)
        note_sleep(world, vm);
}

void sim_ledger_observe(struct sim_world *world) {
    sim_forks_observe(world);
    for (struct sim_vm *vm = world->vms; vm && !world->is_failed; vm = vm->next)
        observe_vm(world, vm);
    sim_losses_observe(world);
    /* Last, so that a cold boot has been judged as a loss. */
    for (struct sim_vm *vm = world->vms; vm; vm = vm->next)
        for (size_t i = 0; i < world->node_count; i++)
            if (*vm->ids[i] && give_first_memory(world, sim_ledger_guest_on(world, i, vm)))
                vm->value = sim_ledger_guest_on(world, i, vm)->memory;
}

void sim_ledger_grow(struct sim_world *world) {
    for (struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        for (size_t i = 0; i < world->node_count; i++) {
            struct fake_vm *live = sim_ledger_guest_on(world, i, vm);

            if (!live || !vk_vm_is_running(live->record) || !cc_text_equal(vm->ids[i], live->record->id))
                continue;
            sim_files_work(world, vm, live);
        }
    }
}
