#include "local_copies.h"

#include <stdio.h>
#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "meta/deferred_check.h"
#include "oci/reference.h"
#include "provider/state/access.h"
#include "support/node/fake_host_internal.h"
#include "tenants.h"

/* --- pending checks ----------------------------------------------------------------------------------------------- */

static bool is_marked_for(const char *manifest, const char *snapshot_id) {
    char mark[CC_DIGEST_BYTES];

    cc_digest_of(snapshot_id, strlen(snapshot_id), mark);
    return manifest && strstr(manifest, mark);
}

static bool has_check(json_t *journal, const char *manifest) {
    const char *id;
    json_t *record;

    json_object_foreach (journal, id, record)
        if (is_marked_for(manifest, id))
            return true;
    return false;
}

uint64_t sim_stand_in(const struct sim_world *world, const char *repository, const char *digest) {
    const char *manifest = cc_memory_registry_manifest(world->store, repository, digest, NULL);

    for (size_t i = 0; world->defers_checks && i < world->node_count; i++)
        for (const struct fake_snapshot *copy = world->hosts[i]->snapshots; copy; copy = copy->next)
            if (json_object_get(world->nodes[i].check_journal, copy->id) && is_marked_for(manifest, copy->id))
                return copy->memory;
    return 0;
}

CC_NO_YIELD static json_t *load_journal(void *ctx) {
    return json_deep_copy(((struct sim_daemon *)ctx)->check_journal);
}

static bool is_owed(struct sim_world *world, const struct sim_vm *vm) {
    return vm && vm->value > 0 && !vm->may_lose && !vm->is_forfeit && sim_memory_on_hosts(world, vm->name) < vm->value;
}

CC_NO_YIELD static int store_journal(void *ctx, const json_t *document, struct cc_err *err CC_UNUSED) {
    struct sim_daemon *daemon = ctx;
    struct sim_world *world = daemon->world;

    if (daemon->is_dead)
        return 0;
    json_t *before cc_cleanup(cc_json_decref_p) = daemon->check_journal;
    const char *id;
    json_t *record;

    daemon->check_journal = json_deep_copy(document);
    json_object_foreach (before, id, record) {
        const struct sim_vm *vm = sim_ledger_vm(world, cc_json_text(record, "vm"));
        const char *digest = vm ? cc_memory_registry_tag(world->store, vm->name, CC_TAG_HIBERNATE) : NULL;

        if (digest && !json_object_get(document, id) && is_owed(world, vm) &&
            is_marked_for(cc_memory_registry_manifest(world->store, vm->name, digest, NULL), id) &&
            sim_ledger_tag_value(world, vm->name) == 0)
            sim_violation(world, "n", "%s ends the check of %s, whose tag is damaged", daemon->name, vm->name);
    }
    return 0;
}

struct vk_journal sim_check_journal(struct sim_daemon *daemon) {
    return daemon->world->defers_checks ? (struct vk_journal){load_journal, store_journal, daemon}
                                        : (struct vk_journal){0};
}

static bool is_announced(const struct sim_daemon *node) {
    return *sim_annotation(fake_kube_get(node->world->api, "nodes", "", node->name), CC_KEY_PENDING_CHECKS);
}

/* Returns has_happened. */
static bool count(struct sim_world *world, enum sim_action action, bool has_happened) {
    world->result->tally.actions[action][0]++;
    world->result->tally.actions[action][1] += has_happened;
    return has_happened;
}

void sim_local_copies_before_put(struct sim_daemon *daemon, const char *repository, const char *reference,
                                 const char *text) {
    if (daemon->kind != SIM_NODE || daemon->is_dead ||
        (!cc_text_equal(reference, CC_TAG_HIBERNATE) && !sim_is_snapshot_tag(reference)) ||
        !count(daemon->world, SIM_DEFER_CHECK, strstr(text, CC_ANNOTATION_DEFERRED_CHECK) != NULL))
        return;
    if (!has_check(daemon->check_journal, text))
        sim_violation(daemon->world, "n", "%s writes %s:%s before its check is in the journal", daemon->name,
                      repository, reference);
    /* Random users also delete Nodes, whose agents announce their checks again at the next poll. */
    if (daemon->world->options->scenario && !is_announced(daemon))
        sim_violation(daemon->world, "n", "%s writes %s:%s before its Node announces the check", daemon->name,
                      repository, reference);
}

/* --- the cache ---------------------------------------------------------------------------------------------------- */

static void note_cached(struct sim_world *world, const char *snapshot) {
    if (!world->cached_names)
        world->cached_names = json_object();
    cc_json_set_bool(world->cached_names, snapshot, true);
}

void sim_local_copies_note_save(struct sim_daemon *daemon, const char *snapshot) {
    if (vk_name_is_pulled(snapshot))
        note_cached(daemon->world, snapshot);
}

/* A clone of an image has a name of the same form, which begins like the digest of a manifest of another repository. */
bool sim_local_copies_note_clone(struct sim_daemon *daemon, const char *vm_name, const char *snapshot) {
    struct sim_world *world = daemon->world;
    const struct fake_host *host = world->hosts[daemon->index];
    bool is_cached = vk_name_is_pulled(snapshot) && sim_ledger_vm(world, vm_name) &&
                     fake_host_has_snapshot(host, snapshot) &&
                     sim_ledger_tag_value(world, vm_name) == fake_host_snapshot_memory(host, snapshot);

    if (is_cached)
        note_cached(world, snapshot);
    return count(world, SIM_CLONE_CACHED, is_cached);
}

/* A host may cache a snapshot while its tag exists. sim_named_rest checks that a tag goes with its object. */
static bool is_in_a_snapshot(struct sim_world *world, uint64_t memory) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist repositories = {0};

    sim_tenants_repositories(&arena, &repositories);
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next)
        cc_strlist_add(&repositories, &arena, vm->name);
    for (size_t i = 0; i < repositories.count; i++) {
        struct cc_strlist tags = {0};

        cc_memory_registry_tags(world->store, repositories.items[i], &arena, &tags);
        for (size_t k = 0; k < tags.count; k++)
            if (sim_is_snapshot_tag(tags.items[k]) &&
                sim_ledger_value_at(world, repositories.items[i], tags.items[k]) == memory)
                return true;
    }
    return false;
}

bool sim_local_copies_rest(struct sim_world *world, char *buffer, size_t bytes) {
    for (size_t i = 0; i < world->node_count; i++) {
        if (json_object_size(world->nodes[i].check_journal) > 0 || is_announced(&world->nodes[i]))
            return snprintf(buffer, bytes, "node-%zu has a pending check", i), false;
        for (const struct fake_snapshot *copy = world->hosts[i]->snapshots; copy; copy = copy->next)
            if (json_object_get(world->cached_names, copy->name) && !is_in_a_snapshot(world, copy->memory))
                return snprintf(buffer, bytes, "node-%zu caches %s, whose snapshot is gone", i, copy->name), false;
    }
    return true;
}
