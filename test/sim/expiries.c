#include "expiries.h"

#include <stdio.h>
#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "pools.h"

#define DAY_S 86400
#define BRIEF_S 120
#define OVERDUE_MS 900000 /* of rest. It allows for a collection, and for a clock that was ahead */
#define REBOOTS_KEPT 3
#define SNAPSHOTS_PATH "/namespaces/" SIM_NAMESPACE "/cocoonsnapshots/"

int32_t sim_expiries_retention_s(const struct sim_options *options) {
    if (!options->scenario)
        return options->seed % 4 == 1 ? BRIEF_S : DAY_S;
    if (cc_text_starts_with(options->scenario->name, "no-undo-"))
        return 0;
    return cc_text_starts_with(options->scenario->name, "brief-undo-") ? BRIEF_S : DAY_S;
}

bool sim_expiries_are_brief(const struct sim_world *world) {
    return world->undo_s == BRIEF_S;
}

/* tags: by "<vm>:<tag>", {vm, tag, owner, since, isAsked, waits}. policies: by the UID of a set that is being deleted,
 * the strictest that it has had since. reboots: by the UID of a set, its highest number. latest: of the clock. A daemon
 * decides some time before its request arrives, so a permission is never taken back. */
static json_t *table(struct sim_world *world, const char *name) {
    if (!world->expiries)
        world->expiries = json_pack("{s:{}, s:{}, s:{}}", "tags", "policies", "reboots");
    return json_object_get(world->expiries, name);
}

/* The control plane's clock, which can jump. */
static int64_t now_s(const struct sim_world *world) {
    return (SIM_WALL_START_NS + world->clock.elapsed_ns + world->clock.wall_offset_ns) / CC_NS_PER_S;
}

static int64_t latest_s(struct sim_world *world) {
    if (cc_json_int(table(world, "clock"), "latest", 0) < now_s(world))
        cc_json_set_new(world->expiries, "clock", json_pack("{s:I}", "latest", (json_int_t)now_s(world)));
    return cc_json_int(table(world, "clock"), "latest", 0);
}

static int64_t reboot_number(const json_t *snapshot) {
    int64_t number = 0;

    return cc_parse_int64(sim_annotation(snapshot, CC_KEY_REBOOT_NUMBER), 1, INT32_MAX, &number) ? number : 0;
}

static bool is_deleted_unsaved(struct sim_world *world, const char *set_uid, bool is_main) {
    const char *policy = cc_json_text(table(world, "policies"), set_uid);

    return policy && (!is_main || !cc_text_equal(policy, "main-only"));
}

static const json_t *snapshot_of(struct sim_world *world, const json_t *entry) {
    char name[128];

    snprintf(name, sizeof name, "%s-%s", sim_ledger_vm(world, cc_json_text(entry, "vm"))->pod,
             cc_json_text(entry, "tag"));
    return sim_snapshot(world, name);
}

static bool has_guest(struct sim_world *world, const json_t *entry) {
    return sim_ledger_value_at(world, cc_json_text(entry, "vm"), cc_json_text(entry, "tag")) > 0;
}

void sim_expiries_observe(struct sim_world *world) {
    const char *key;
    json_t *entry;

    latest_s(world);
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        const json_t *set = sim_set(world, vm->set);
        const char *policy = sim_text(set, "spec", "snapshotPolicy"), *uid = sim_text(set, "metadata", "uid");

        if (sim_is_deleting(set) && *policy && !cc_text_equal(policy, "always") &&
            !is_deleted_unsaved(world, uid, true))
            cc_json_set_text(table(world, "policies"), uid, policy);
    }
    json_object_foreach (table(world, "tags"), key, entry) {
        if (now_s(world) < cc_json_int(entry, "since", 0))
            cc_json_set_int(entry, "since", now_s(world));
        if (sim_is_deleting(snapshot_of(world, entry)))
            cc_json_set_bool(entry, "isAsked", true);
    }
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    for (size_t i = 0; i < json_array_size(snapshots); i++) {
        const char *owner = sim_annotation(json_array_get(snapshots, i), CC_KEY_SET_UID);
        int64_t number = reboot_number(json_array_get(snapshots, i));

        if (number > cc_json_int(table(world, "reboots"), owner, 0))
            cc_json_set_int(table(world, "reboots"), owner, number);
    }
}

void sim_expiries_before_put(struct sim_world *world, const char *repository, const char *reference) {
    const struct sim_vm *vm = sim_ledger_vm(world, repository);
    char key[192];

    snprintf(key, sizeof key, "%s:%s", repository, reference);
    if (vm && cc_text_starts_with(reference, "discarded-") && !json_object_get(table(world, "tags"), key))
        cc_json_set_new(table(world, "tags"), key,
                        json_pack("{s:s, s:s, s:s, s:I}", "vm", repository, "tag", reference, "owner",
                                  sim_text(sim_set(world, vm->set), "metadata", "uid"), "since",
                                  (json_int_t)now_s(world)));
}

/* --- (w) ---------------------------------------------------------------------------------------------------------- */

void sim_expiries_check_tag_delete(struct sim_daemon *daemon, const struct sim_vm *vm, const char *reference) {
    struct sim_world *world = daemon->world;
    const char *key;
    json_t *entry;

    json_object_foreach (table(world, "tags"), key, entry) {
        const char *tag = cc_json_text(entry, "tag");

        if (!vm || !cc_text_equal(cc_json_text(entry, "vm"), vm->name) || !has_guest(world, entry) ||
            (!cc_text_equal(reference, tag) &&
             !cc_text_equal(reference, cc_memory_registry_tag(world->store, vm->name, tag))))
            continue;
        sim_expiries_observe(world);
        int64_t age_s = latest_s(world) - cc_json_int(entry, "since", 0);

        if (age_s < world->undo_s && !cc_json_bool(entry, "isAsked") &&
            !is_deleted_unsaved(world, cc_json_text(entry, "owner"), cc_text_ends_with(vm->pod, "-0")))
            sim_violation(world, "w", "%s deletes the kept tag %s unasked, after %lld s", daemon->name, key,
                          (long long)age_s);
    }
}

static const char *kind_of(const json_t *snapshot) {
    return cc_json_text(cc_json_path(snapshot, "metadata", "labels", NULL), CC_KEY_SNAPSHOT_KIND);
}

/* INT64_MAX = none. */
static int64_t expiry_s(const json_t *snapshot) {
    int64_t ttl_s = cc_json_int(cc_json_member(snapshot, "spec"), "ttlSecondsAfterFinished", -1);
    struct cc_wall finished;

    return ttl_s >= 0 && cc_rfc3339_parse(sim_text(snapshot, "status", "completionTime"), &finished)
               ? (finished.ns / CC_NS_PER_S) + ttl_s
               : INT64_MAX;
}

void sim_expiries_check_delete(struct sim_daemon *daemon, const char *path, const json_t *options) {
    struct sim_world *world = daemon->world;
    const char *at = strstr(path, SNAPSHOTS_PATH), *version = sim_text(options, "preconditions", "resourceVersion");
    char name[128];

    snprintf(name, sizeof name, "%s", at ? at + strlen(SNAPSHOTS_PATH) : "");
    name[strcspn(name, "?")] = '\0';
    const json_t *snapshot = at ? sim_snapshot(world, name) : NULL;
    const char *kind = kind_of(snapshot), *owner = sim_annotation(snapshot, CC_KEY_SET_UID);
    /* The capture for a reboot's undo has no source, and so holds no guest before it is ready. */
    bool is_empty = !cc_text_equal(sim_text(snapshot, "status", "phase"), "Ready") &&
                    !strstr(sim_annotation(snapshot, "cocoonset.cocoonstack.io/members"), "sha256:");

    if (!kind || is_empty || cc_text_equal(kind, CC_KIND_CHECKPOINT) || sim_is_deleting(snapshot) ||
        (*version && !cc_text_equal(version, sim_text(snapshot, "metadata", "resourceVersion"))))
        return;
    sim_expiries_observe(world);
    int64_t number = reboot_number(snapshot);
    bool is_undo = (cc_text_equal(kind, CC_KIND_DISCARDED) || cc_text_equal(kind, CC_KIND_REPLACED)) &&
                   cc_json_path(snapshot, "spec", "ttlSecondsAfterFinished", NULL);
    bool is_asked = is_deleted_unsaved(world, owner, true) ||
                    (number > 0 && cc_json_int(table(world, "reboots"), owner, 0) >= number + REBOOTS_KEPT);

    if (expiry_s(snapshot) > latest_s(world) && !(is_undo && is_asked))
        sim_violation(world, "w", "%s deletes the %s snapshot %s unasked, before its expiry", daemon->name, kind, name);
}

/* --- (x) ---------------------------------------------------------------------------------------------------------- */

static bool is_an_image(const struct sim_world *world, const char *reference) {
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (cc_text_equal(cc_json_text(cc_json_path(sim_set(world, vm->set), "spec", "agent", NULL), "image"),
                          reference))
            return true;
    return false;
}

bool sim_expiries_rest(struct sim_world *world, char *buffer, size_t bytes) {
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world), *entry;
    int64_t now_ms = sim_clock_ms(&world->clock);
    const char *key;

    for (size_t i = 0; i < json_array_size(snapshots); i++) {
        const json_t *snapshot = json_array_get(snapshots, i);

        if (kind_of(snapshot) && expiry_s(snapshot) < now_s(world) - (OVERDUE_MS / 1000))
            sim_violation(world, "x", "the snapshot %s stays after its expiry", sim_text(snapshot, "metadata", "name"));
    }
    json_object_foreach (table(world, "tags"), key, entry) {
        if (!sim_expiries_are_brief(world) || !has_guest(world, entry) || snapshot_of(world, entry) ||
            is_an_image(world, key))
            continue;
        if (!json_object_get(entry, "waits"))
            cc_json_set_int(entry, "waits", now_ms);
        if (now_ms - cc_json_int(entry, "waits", 0) > OVERDUE_MS)
            sim_violation(world, "x", "the kept tag %s stays after its expiry", key);
        snprintf(buffer, bytes, "the kept tag %s has not expired", key);
        return false;
    }
    return true;
}
