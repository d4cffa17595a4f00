/* Users of CocoonSnapshots and checkpoints, and hosts that are lost for good. */
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "forks.h"
#include "inheritance.h"
#include "lost_hosts.h"
#include "local_copies.h"
#include "meta/deferred_check.h"
#include "pools.h"
#include "meta/keys.h"
#include "sim.h"
#include "support/fake_kube_internal.h"
#include "support/node/fake_host_internal.h"

#define SNAPSHOTS_PATH "/apis/cocoonset.cocoonstack.io/v1/namespaces/" SIM_NAMESPACE "/cocoonsnapshots"
#define TAINT "node.kubernetes.io/out-of-service"
#define ACTION_MEAN_MS 9000
#define QUIET_INTERVAL_S (720 * 3600)

static const char *name_of(const json_t *object) {
    return cc_json_text(cc_json_member(object, "metadata"), "name");
}

const json_t *sim_snapshot(const struct sim_world *world, const char *name) {
    return fake_kube_get(world->api, "cocoonsnapshots", SIM_NAMESPACE, name);
}

json_t *sim_snapshots(const struct sim_world *world) {
    const struct fake_resource *kind = fake_resource_find(world->api, "cocoonset.cocoonstack.io/v1", "cocoonsnapshots");
    json_t *all = json_array();

    for (size_t i = 0; i < world->api->object_count; i++)
        if (world->api->objects[i]->resource == kind && cc_text_equal(world->api->objects[i]->namespace, SIM_NAMESPACE))
            json_array_append(all, world->api->objects[i]->json);
    return all;
}

/* --- requests ----------------------------------------------------------------------------------------------------- */

bool sim_user_snapshot(struct sim_world *world, const char *name, const char *kind, const char *source, int ttl_s) {
    const struct sim_vm *vm = sim_ledger_of_pod(world, source);
    json_t *snapshot cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:{s:s, s:s}, s:{s:{s:s, s:s}}}", "apiVersion", "cocoonset.cocoonstack.io/v1", "kind",
                  "CocoonSnapshot", "metadata", "name", name, "namespace", SIM_NAMESPACE, "spec", "source", "kind",
                  kind, "name", source);

    if (cc_text_ends_with(name, SIM_FOR_FORK))
        cc_json_set_new(json_object_get(snapshot, "metadata"), "annotations",
                        json_pack("{s:s}", CC_KEY_FOR_FORK, "true"));
    if (cc_text_ends_with(name, SIM_LOCAL_FORK))
        cc_json_set_bool(json_object_get(snapshot, "spec"), "allowLocalCapture", true);
    if (ttl_s > 0)
        cc_json_set_int(json_object_get(snapshot, "spec"), "ttlSecondsAfterFinished", ttl_s);
    bool done = sim_user_send(world, "POST", SNAPSHOTS_PATH, NULL, snapshot);

    if (done)
        sim_named_expect(world, name, vm ? vm->set : source);
    return done;
}

void sim_user_lose_snapshot(struct sim_world *world, const char *name) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf(SNAPSHOTS_PATH "/%s", name);
    json_t *patch cc_cleanup(cc_json_decref_p) = sim_json("{'metadata':{'finalizers':null}}");

    if (sim_user_send(world, "PATCH", path, "application/merge-patch+json", patch))
        sim_user_send(world, "DELETE", path, NULL, NULL);
}

bool sim_user_snapshot_from_backup(struct sim_world *world, const json_t *backup) {
    json_t *snapshot cc_cleanup(cc_json_decref_p) = json_deep_copy(backup);

    json_object_del(snapshot, "status");
    json_object_del(json_object_get(snapshot, "metadata"), "uid");
    json_object_del(json_object_get(snapshot, "metadata"), "resourceVersion");
    return sim_user_send(world, "POST", SNAPSHOTS_PATH, NULL, snapshot);
}

static void give_up_checkpoints(struct sim_world *world, const char *set) {
    for (struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (cc_text_equal(vm->set, set))
            vm->lineage.checkpoint = 0;
}

bool sim_user_delete_snapshot(struct sim_world *world, const char *name) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf(SNAPSHOTS_PATH "/%s", name);
    const json_t *labels = cc_json_path(sim_snapshot(world, name), "metadata", "labels", NULL);
    char *set cc_cleanup(cc_free_p) = cc_xstrdup(cc_text_or(cc_json_text(labels, CC_KEY_SET_NAME), ""));
    bool is_checkpoint = strstr(name, "-checkpoint-");

    sim_named_check(world); /* it may have become ready in a call that has not returned yet */
    bool done = sim_user_send(world, "DELETE", path, NULL, NULL);

    if (done && is_checkpoint)
        give_up_checkpoints(world, set);
    return done;
}

bool sim_user_restore(struct sim_world *world, const char *set, const char *snapshot) {
    char *patch cc_cleanup(cc_free_p) =
        snapshot ? cc_xasprintf("{'spec':{'restore':{'snapshotName':'%s','requestID':'%lld'}}}", snapshot,
                                (long long)sim_clock_ms(&world->clock))
                 : cc_xstrdup("{'spec':{'restore':null}}");

    return sim_user_patch_set(world, set, patch);
}

bool sim_user_checkpoints(struct sim_world *world, const char *set, int interval_s, int keep) {
    char *patch cc_cleanup(cc_free_p) = interval_s > 0
                                            ? cc_xasprintf("{'spec':{'checkpoints':{'interval':'%dm%ds','keep':%d}}}",
                                                           interval_s / 60, interval_s % 60, keep)
                                            : cc_xstrdup("{'spec':{'checkpoints':null}}");
    bool done = sim_user_patch_set(world, set, patch);

    if (done && interval_s == 0)
        give_up_checkpoints(world, set);
    return done;
}

void sim_user_give_up_forks(struct sim_world *world) {
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        const json_t *set = sim_set(world, vm->set);
        const char *phase = cc_json_text(cc_json_path(set, "status", "fromSnapshot", NULL), "phase");

        if (!world->options->scenario && sim_is_incomplete(set) && cc_text_equal(phase, "Pending"))
            sim_user_delete_set(world, vm->set);
        else if (!world->options->scenario && sim_is_for_users(world, vm) &&
                 cc_json_path(set, "spec", "fromSnapshot", NULL) &&
                 (cc_text_equal(phase, "Pending") || cc_text_equal(phase, "Failed")))
            sim_user_patch_set(world, vm->set, "{'spec':{'fromSnapshot':null}}");
    }
}

/* --- hosts -------------------------------------------------------------------------------------------------------- */

void sim_host_lose(struct sim_world *world, size_t node) {
    struct fake_host *host = world->hosts[node];

    sim_trace(world, "disaster", "host of node-%zu is lost", node);
    world->nodes[node].is_lost = true;
    world->nodes[node].losses++;
    json_object_clear(world->nodes[node].base_journal);
    json_object_clear(world->nodes[node].tag_journal);
    json_object_clear(world->nodes[node].check_journal);
    json_object_clear(world->nodes[node].owner_journal);
    sim_forks_lose_captures(world, node);
    json_object_clear(world->nodes[node].capture_journal);
    sim_daemon_kill(&world->nodes[node], "with its host");
    for (struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        if (vm->value == 0 ||
            (!sim_ledger_guest_on(world, node, vm) &&
             (sim_ledger_tag_value(world, vm->name) >= vm->value || sim_ledger_is_live(world, vm->name))))
            continue;
        bool is_protected = sim_named_is_protected(world, vm);

        sim_ledger_permit_awake(world, vm, "its host was lost");
        if (is_protected)
            sim_named_note_node_loss(vm, sim_pod(world, vm->pod));
    }
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        for (struct fake_snapshot *snapshot = host->snapshots, *next; snapshot; snapshot = next) {
            next = snapshot->next;
            if (strstr(snapshot->name, vm->name))
                fake_snapshot_drop(host, snapshot);
        }
        if (fake_host_has_vm(host, vm->name))
            fake_host_lose_vm(host, vm->name, false);
    }
}

void sim_user_taint_out_of_service(struct sim_world *world, const char *node, bool on) {
    json_t *copy cc_cleanup(cc_json_decref_p) = json_deep_copy(fake_kube_get(world->api, "nodes", "", node));
    json_t *taints cc_cleanup(cc_json_decref_p) = json_array();
    const json_t *present = cc_json_path(copy, "spec", "taints", NULL);

    if (!copy)
        return;
    for (size_t i = 0; i < json_array_size(present); i++)
        if (!cc_text_equal(cc_json_text(json_array_get(present, i), "key"), TAINT))
            json_array_append(taints, json_array_get(present, i));
    if (on)
        cc_json_append_new(taints, json_pack("{s:s, s:s}", "key", TAINT, "effect", "NoSchedule"));
    json_object_set(json_object_get(copy, "spec"), "taints", taints);
    sim_trace(world, "user", "%s is %s service", node, on ? "out of" : "in");
    fake_kube_put(world->api, copy);
}

void sim_host_replace(struct sim_world *world, size_t node) {
    sim_user_taint_out_of_service(world, world->nodes[node].name, false);
    world->nodes[node].is_lost = false;
    sim_host_register(world, node);
}

/* --- random users ------------------------------------------------------------------------------------------------- */

static uint64_t below(struct sim_world *world, uint64_t count) {
    return sim_random_below(&world->named_random, count);
}

CC_YIELDS static void wait_ms(struct sim_world *world, int64_t ms) {
    for (int64_t left = ms; left > 0 && world->faults_on; left -= 1000)
        sim_sleep(world, left < 1000 ? left : 1000);
}

static const struct sim_vm *any_vm(struct sim_world *world) {
    size_t count = 0;
    const struct sim_vm *vm = world->vms;

    for (const struct sim_vm *each = vm; each; each = each->next)
        count++;
    for (uint64_t left = below(world, count); left > 0 && vm; left--)
        vm = vm->next;
    return vm && sim_is_for_users(world, vm) ? vm : world->vms;
}

static bool fork_set(struct sim_world *world, const char *name, const json_t *snapshot) {
    const json_t *members = cc_json_path(snapshot, "status", "members", NULL);
    char *more cc_cleanup(cc_free_p) = cc_xasprintf("'fromSnapshot':'%s',", name_of(snapshot));
    struct sim_set_spec spec = {.image = cc_text_or(cc_json_text(json_array_get(members, 0), "image"), "r/y:1"),
                                .replicas = (int)below(world, 2),
                                .has_toolbox = below(world, 2) == 0,
                                .more = more};

    return sim_user_create_set(world, name, &spec);
}

static bool act(struct sim_world *world, enum sim_action *ret) {
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world);
    const json_t *snapshot = json_array_get(snapshots, below(world, json_array_size(snapshots) + 1));
    const struct sim_vm *vm = any_vm(world);
    const char *set = vm->set, *source = cc_json_text(cc_json_member(snapshot, "status"), "setName");
    uint64_t choice = below(world, 10);
    char name[32];

    if (!sim_set(world, set) && snapshot)
        return *ret = SIM_FORK, fork_set(world, set, snapshot);
    if (choice < 3 && snapshot)
        return *ret = SIM_ROLL_BACK, sim_user_restore(world, source && below(world, 4) ? source : set,
                                                      below(world, 8) ? name_of(snapshot) : NULL);
    if (choice < 4 && snapshot)
        return *ret = SIM_DELETE_SNAPSHOT, sim_user_delete_snapshot(world, name_of(snapshot));
    if (choice < 7)
        return *ret = SIM_EDIT_CHECKPOINTS,
               sim_user_checkpoints(world, set, below(world, 6) ? 20 + (int)below(world, 60) : 0,
                                    1 + (int)below(world, 2));
    bool is_of_pod = sim_pod(world, vm->pod) && below(world, 2) == 0;

    snprintf(name, sizeof name, "s%lld%s", (long long)sim_clock_ms(&world->clock), choice > 7 ? SIM_FOR_FORK : "");
    *ret = SIM_SNAPSHOT;
    return sim_user_snapshot(world, name, is_of_pod ? "Pod" : "CocoonSet", is_of_pod ? vm->pod : set,
                             below(world, 3) ? 0 : 1 + (int)below(world, 100));
}

void sim_named_run(void *arg) {
    struct sim_world *world = arg;

    if (!world->has_named)
        return;
    sim_sleep(world, 1000);
    struct cc_fiber *losses = cc_fiber_start(world->loop, "losses of hosts", sim_lost_hosts_run, world);
    struct cc_fiber *forks = cc_fiber_start(world->loop, "users of forks", sim_fork_users_run, world);

    while (world->faults_on) {
        enum sim_action action;

        world->user_errs = below(world, 10) == 0;
        bool done = act(world, &action);

        world->result->tally.actions[action][0]++;
        world->result->tally.actions[action][1] += done;
        wait_ms(world, (int64_t)below(world, below(world, 3) ? 2 * ACTION_MEAN_MS : 2000));
    }
    cc_fiber_join(losses);
    cc_fiber_join(forks);
}

/* Checkpoints stay on, but too seldom to disturb the rest. Not under a quota: a guest keeps its :hibernate tag until it
 * has a checkpoint. */
void sim_named_settle(struct sim_world *world) {
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (cc_text_ends_with(vm->pod, "-0") && cc_json_path(sim_set(world, vm->set), "spec", "checkpoints", NULL))
            sim_user_checkpoints(world, vm->set, world->quotas[SIM_QUOTA_SNAPSHOTS].is_set ? 0 : QUIET_INTERVAL_S, 1);
}
