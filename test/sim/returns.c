#include "returns.h"

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/lost_vms.h"
#include "quotas.h"
#include "support/fake_kube_internal.h"
#include "support/node/fake_host_internal.h"

/* The VMs of the stray scenarios are from a release that kept no journal. */
CC_NO_YIELD static json_t *load_journal(void *ctx) {
    const struct sim_daemon *daemon = ctx;
    const struct sim_scenario *scenario = daemon->world->options->scenario;

    return scenario && cc_text_starts_with(scenario->name, "stray") ? NULL : json_deep_copy(daemon->owner_journal);
}

static int store_journal(void *ctx, const json_t *document, struct cc_err *err CC_UNUSED) {
    struct sim_daemon *daemon = ctx;

    if (!daemon->is_dead) {
        json_decref(daemon->owner_journal);
        daemon->owner_journal = json_deep_copy(document);
    }
    return 0;
}

struct vk_journal sim_owner_journal(struct sim_daemon *daemon) {
    return (struct vk_journal){load_journal, store_journal, daemon};
}

static struct cc_lost_vm recorded(const struct sim_daemon *node, const char *vm_id) {
    return cc_lost_vm_decode(cc_json_path(node->owner_journal, "lost", vm_id, NULL));
}

static const char *annotation_of(const struct sim_daemon *node, const char *key) {
    return sim_annotation(fake_kube_get(node->world->api, "nodes", "", node->name), key);
}

/* --- what happens ------------------------------------------------------------------------------------------------- */

void sim_cut_power(struct sim_daemon *node) {
    struct fake_host *host = node->world->hosts[node->index];

    sim_daemon_kill(node, "by a power cut");
    for (struct fake_vm *vm = host->vms; vm; vm = vm->next) {
        struct sim_vm *known = sim_ledger_vm(node->world, vm->record->name);

        if (!vk_vm_is_running(vm->record))
            continue;
        if (known)
            sim_ledger_permit_awake(node->world, known, "its host lost power");
        fake_vm_set_state(host, vm, "stopped", false);
    }
}

void sim_admin_request(struct sim_daemon *node, const char *key, const char *vm_id) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("/api/v1/nodes/%s", node->name);
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:{s:s++}}}", "metadata", "annotations", key, vm_id, ",", annotation_of(node, key));

    if (!cc_vm_id_is_listed(annotation_of(node, key), vm_id))
        sim_user_send(node->world, "PATCH", path, "application/merge-patch+json", patch);
}

static bool is_snapshot_refused(const struct sim_world *world, const char *vm_id) {
    for (size_t i = 0; i < world->api->object_count; i++) {
        const json_t *event = world->api->objects[i]->json;
        const char *message = cc_text_or(cc_json_text(event, "message"), "");

        if (cc_text_equal(cc_json_text(event, "reason"), "SnapshotNotKept") && strstr(message, vm_id))
            return true;
    }
    return false;
}

bool sim_reports_lost_vm(const struct sim_world *world, const char *vm_name) {
    for (size_t i = 0; i < world->node_count; i++) {
        json_t *listed cc_cleanup(cc_json_decref_p) =
            cc_lost_vms_parse(annotation_of(&world->nodes[i], CC_KEY_LOST_VMS));
        const char *id;
        json_t *record;

        json_object_foreach (listed, id, record)
            if (cc_text_equal(cc_lost_vm_decode(record).vm_name, vm_name))
                return true;
    }
    return false;
}

void sim_returns_administer(struct sim_world *world) {
    for (size_t i = 0; i < world->node_count && !world->options->scenario; i++) {
        json_t *listed cc_cleanup(cc_json_decref_p) =
            cc_lost_vms_parse(annotation_of(&world->nodes[i], CC_KEY_LOST_VMS));
        const char *id;
        json_t *record;

        json_object_foreach (listed, id, record) {
            struct cc_lost_vm vm = cc_lost_vm_decode(record);
            const char *message = cc_json_text(cc_json_member(sim_pod(world, vm.pod), "status"), "message");

            if (vm.state == CC_LOST_SAVING && !world->has_registry)
                sim_admin_request(&world->nodes[i], CC_KEY_DISCARD_VMS, id);
            else if (vm.state == CC_LOST_SAVED && !cc_text_equal(vm.namespace, SIM_NAMESPACE))
                sim_admin_request(&world->nodes[i], CC_KEY_DISCARD_VMS, id); /* a step of erasing a tenant */
            else if (vm.state == CC_LOST_ORPHANED && message && strstr(message, CC_KEY_SAVE_VMS))
                sim_admin_request(&world->nodes[i], CC_KEY_SAVE_VMS, id);
            else if (vm.state == CC_LOST_SAVED && world->quotas[SIM_QUOTA_SNAPSHOTS].is_set &&
                     is_snapshot_refused(world, id))
                sim_quota_remove(world, SIM_QUOTA_SNAPSHOTS);
        }
    }
}

/* --- the invariant ------------------------------------------------------------------------------------------------ */

void sim_returns_check_start(struct sim_daemon *daemon, const char *vm_id) {
    if (!daemon->is_dead && recorded(daemon, vm_id).state == CC_LOST_SAVING &&
        !json_object_get(daemon->disconnected, vm_id))
        sim_violation(daemon->world, "o", "%s lets vm %s, which is set aside, run with its network", daemon->name,
                      vm_id);
}

void sim_returns_check_remove(struct sim_daemon *daemon, const char *vm_id, uint64_t memory) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_lost_vm vm = recorded(daemon, vm_id);

    if (vm.state == CC_LOST_ORPHANED || cc_vm_id_is_listed(annotation_of(daemon, CC_KEY_DISCARD_VMS), vm_id))
        return;
    const char *tag = cc_lost_vm_tag(vm_id, &arena);
    uint64_t stored = sim_ledger_value_at(daemon->world, vm.vm_name, tag);

    /* The ledger gives the guests of other sets no memory. */
    if (sim_ledger_vm(daemon->world, vm.vm_name) ? stored == 0 || stored < memory
                                                 : !cc_memory_registry_tag(daemon->world->store, vm.vm_name, tag))
        sim_violation(daemon->world, "o", "%s removes vm %s, which is set aside, before the registry has it",
                      daemon->name, vm.vm_name);
}

/* By a CocoonSnapshot that is ready, or was until its user deleted it. */
static bool was_copied(struct sim_world *world, const char *vm_name, uint64_t memory) {
    const char *key;
    json_t *notes;

    sim_named_check(world);
    json_object_foreach (world->named, key, notes)
        if (cc_text_ends_with(key, vm_name) && cc_json_int(notes, "holds", 0) == (int64_t)memory)
            return true;
    return false;
}

void sim_returns_check_tag_delete(struct sim_daemon *daemon, const char *repository, const char *reference) {
    struct sim_world *world = daemon->world;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};

    cc_memory_registry_tags(world->store, repository, &arena, &tags);
    for (size_t i = 0; i < tags.count && sim_ledger_vm(world, repository); i++) {
        const char *tag = tags.items[i];

        if (!cc_text_starts_with(tag, CC_KIND_LOST "-") ||
            !(cc_text_equal(reference, tag) ||
              cc_text_equal(reference, cc_memory_registry_tag(world->store, repository, tag))))
            continue;
        uint64_t memory = sim_ledger_value_at(world, repository, tag);

        if (memory > 0 && !was_copied(world, repository, memory))
            sim_violation(world, "o", "%s deletes %s:%s, which no CocoonSnapshot has", daemon->name, repository, tag);
    }
}

/* Its tag stays for an administrator, because a CocoonSnapshot would give it to the next tenant. */
static bool has_lost_namespace(const struct sim_world *world, const struct cc_lost_vm *vm) {
    const json_t *namespace = fake_kube_get(world->api, "namespaces", "", vm->namespace);

    return vm->state == CC_LOST_SAVED && *vm->namespace_uid &&
           !cc_text_equal(vm->namespace_uid, cc_json_text(cc_json_member(namespace, "metadata"), "uid"));
}

bool sim_returns_rest(struct sim_world *world, char *buffer, size_t bytes) {
    for (size_t i = 0; i < world->node_count; i++) {
        const char *id;
        json_t *record;

        json_object_foreach (cc_json_member(world->nodes[i].owner_journal, "lost"), id, record) {
            struct cc_lost_vm vm = cc_lost_vm_decode(record);

            if (vm.state == CC_LOST_ORPHANED || has_lost_namespace(world, &vm))
                continue;
            snprintf(buffer, bytes, "vm %s on node-%zu is %s: %s", vm.vm_name, i, cc_json_text(record, "state"),
                     vm.error);
            return false;
        }
    }
    return true;
}
