/* A gateway answers a write of :hibernate with a timeout, and delivers it after a later save. */
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "late_requests.h"
#include "meta/keys.h"
#include "oci/manifest.h"
#include "oci/reference.h"
#include "sim.h"

#define MEAN_TICKS_TO_ARRIVAL 10

static const char *uid_of(const json_t *set) {
    return cc_text_or(cc_json_text(cc_json_member(set, "metadata"), "uid"), "");
}

void sim_late_write_keep(struct sim_world *world, const char *vm_name, const char *manifest) {
    struct sim_vm *vm = sim_ledger_vm(world, vm_name);

    if (!vm || vm->late.manifest)
        return;
    snprintf(vm->late.before, sizeof vm->late.before, "%s",
             cc_text_or(cc_memory_registry_tag(world->store, vm_name, CC_TAG_HIBERNATE), ""));
    vm->late.manifest = cc_xstrdup(manifest);
    vm->late.held_ms = sim_clock_ms(&world->clock);
    snprintf(vm->late.set_uid, sizeof vm->late.set_uid, "%s", uid_of(sim_set(world, vm->set)));
}

bool sim_late_write_hold(struct sim_daemon *daemon, const char *vm_name, const char *manifest) {
    struct sim_world *world = daemon->world;
    struct sim_vm *vm = sim_ledger_vm(world, vm_name);

    if (!vm || vm->late.manifest || daemon->kind != SIM_NODE)
        return false;
    if (world->late_writes > 0)
        world->late_writes--;
    else if (!sim_fault_hits(world, SIM_REGISTRY_LATE, true))
        return false;
    sim_late_write_keep(world, vm_name, manifest);
    sim_trace(world, "registry", "the write of %s:hibernate is held back", vm_name);
    return true;
}

static bool has_blobs(const struct sim_world *world, const char *vm_name, const char *text) {
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    bool has_all = cc_manifest_parse(text, strlen(text), &manifest, NULL) == 0 &&
                   cc_memory_registry_blob(world->store, vm_name, manifest->config.digest, NULL);

    for (size_t i = 0; has_all && i < manifest->layer_count; i++)
        has_all = cc_memory_registry_blob(world->store, vm_name, manifest->layers[i].digest, NULL);
    return has_all;
}

void sim_late_write_deliver(struct sim_world *world, struct sim_vm *vm) {
    const json_t *set = sim_set(world, vm->set);
    const char *tagged = cc_memory_registry_tag(world->store, vm->name, CC_TAG_HIBERNATE);

    if (!vm->late.manifest || !vm->is_asleep || !tagged || !cc_text_equal(uid_of(set), vm->late.set_uid) ||
        !strstr(sim_annotation(set, CC_KEY_SNAPSHOTS), tagged))
        return;
    /* It has not been overtaken yet. */
    if (cc_text_equal(tagged, vm->late.before))
        return;
    /* Beyond the time for which a node waits, only a pin keeps a displaced manifest from a garbage collection. */
    if (sim_clock_ms(&world->clock) - vm->late.held_ms > SIM_LATE_MAX_MS && world->collects_garbage &&
        !sim_pin_digest(world, vm, tagged))
        return;
    char *manifest cc_cleanup(cc_free_p) = cc_take(vm->late.manifest);

    if (!has_blobs(world, vm->name, manifest)) {
        sim_trace(world, "registry", "the late write of %s:hibernate is refused: MANIFEST_BLOB_UNKNOWN", vm->name);
        return;
    }
    snprintf(vm->late.displaced, sizeof vm->late.displaced, "%s", tagged);
    cc_digest_of(manifest, strlen(manifest), vm->late.digest);
    cc_memory_registry_put_tag(world->store, vm->name, CC_TAG_HIBERNATE, manifest);
    sim_trace(world, "registry", "the late write of %s:hibernate arrives", vm->name);
}

void sim_late_writes_tick(struct sim_world *world) {
    for (struct sim_vm *vm = world->vms; vm && world->faults_on && !world->options->scenario; vm = vm->next)
        if (vm->late.manifest && sim_random_below(&world->faults_random, MEAN_TICKS_TO_ARRIVAL) == 0)
            sim_late_write_deliver(world, vm);
}
