#include "provider/host/vm_owners.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/encryption_mode.h"
#include "meta/guest_size.h"
#include "meta/snapshot_owner.h"
#include "meta/vm_name.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "provider/host/name_owner.h"
#include "provider/state/names.h"

#define STORE_PAUSE_MS 1000 /* so that a burst of pods costs few writes */
#define REFRESH_MS 60000
#define VALUE_BYTES_MAX 1024

/* --- VMs that have outlived their pods ---------------------------------------------------------------------------- */

static bool is_set_aside(const struct cc_lost_vm *vm) {
    return vm->state == CC_LOST_SAVING || vm->state == CC_LOST_DISCARDING;
}

const char *vk_set_aside_id(const struct vk_provider *provider, const char *vm_name) {
    const char *id;
    json_t *record;

    json_object_foreach (provider->owners->lost, id, record) {
        struct cc_lost_vm vm = cc_lost_vm_decode(record);

        if (is_set_aside(&vm) && cc_text_equal(vm.vm_name, vm_name))
            return id;
    }
    return NULL;
}

const char *vk_set_aside_snapshot(const char *vm_name, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%s" CC_CAPTURE_SUFFIX, vm_name);
}

/* The collection of local snapshots spares every name in the index. */
static void protect_snapshot(struct vk_provider *provider, const char *vm_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *name = vk_set_aside_snapshot(vm_name, &arena);

    vk_named_find(provider, name, true)->occupied = vk_set_aside_id(provider, vm_name) != NULL;
    vk_named_prune(provider, name);
}

static void touch(struct vk_owners *owners) {
    owners->is_unstored = true;
    cc_event_set(&owners->store_is_due);
}

/* False if the object has that value already. */
static bool put(struct vk_owners *owners, json_t *object, const char *key, const struct cc_lost_vm *vm) {
    json_t *record cc_cleanup(cc_json_decref_p) = cc_lost_vm_encode(vm);

    if (json_equal(record, json_object_get(object, key)))
        return false;
    cc_json_set_new(object, key, cc_take(record));
    touch(owners);
    return true;
}

struct cc_lost_vm vk_lost_get(const struct vk_provider *provider, const char *vm_id) {
    return cc_lost_vm_decode(json_object_get(provider->owners->lost, vm_id));
}

void vk_lost_put(struct vk_provider *provider, const char *vm_id, const struct cc_lost_vm *vm) {
    if (!put(provider->owners, provider->owners->lost, vm_id, vm))
        return;
    protect_snapshot(provider, vk_lost_get(provider, vm_id).vm_name);
    cc_event_set(&provider->owners->review_is_due);
    cc_event_set(&provider->owners->removal_is_due);
}

void vk_lost_drop(struct vk_provider *provider, const char *vm_id) {
    char *name cc_cleanup(cc_free_p) = cc_xstrdup(vk_lost_get(provider, vm_id).vm_name);

    if (json_object_del(provider->owners->lost, vm_id) != 0)
        return;
    protect_snapshot(provider, name);
    touch(provider->owners);
    cc_event_set(&provider->owners->review_is_due);
}

/* --- owners ------------------------------------------------------------------------------------------------------- */

/* Users choose these values, and must not be able to fill the journal. */
static const char *bounded(const struct cc_pod *pod, const char *key) {
    return strlen(cc_pod_annotation(pod, key)) <= VALUE_BYTES_MAX ? cc_pod_annotation(pod, key) : "";
}

void vk_owners_note(const struct vk_entry *entry) {
    struct vk_provider *provider = entry->provider;
    const struct cc_pod *pod = entry->pod ? vk_entry_newest(entry, entry->pod) : NULL;

    if (!provider->options.owner_journal.store || !pod || !cc_pod_is_managed(entry->pod))
        return;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_object_meta *meta = &pod->base.meta;
    const struct cc_owner_reference *set = *cc_owner_set(meta) ? cc_object_controller(meta) : NULL;
    const struct cc_lost_vm vm = {.vm_name = vk_entry_annotation(entry, CC_KEY_VM_NAME),
                                  .cluster = bounded(pod, CC_KEY_CLUSTER),
                                  .namespace = meta->namespace,
                                  .namespace_uid = cc_first_item(bounded(pod, CC_KEY_NAMESPACE_UIDS), &arena),
                                  .token = cc_first_item(bounded(pod, CC_KEY_OWNER_TOKENS), &arena),
                                  .set = set ? set->name : NULL,
                                  .set_uid = set ? set->uid : NULL,
                                  .pod = meta->name,
                                  .pod_uid = meta->uid,
                                  .role = cc_strmap_text(&meta->labels, CC_KEY_ROLE),
                                  .image = bounded(pod, CC_KEY_IMAGE),
                                  .os = bounded(pod, CC_KEY_OS),
                                  .backend = bounded(pod, CC_KEY_BACKEND),
                                  .snapshot_class = cc_strmap_text(&pod->node_selector, CC_KEY_SNAPSHOT_CPU_CLASS),
                                  .network = bounded(pod, CC_KEY_NETWORK),
                                  .is_counted = cc_guest_size_of_pod(pod).is_counted,
                                  .is_disposable = cc_text_equal(bounded(pod, CC_KEY_SNAPSHOT_POLICY), CC_SAVE_NEVER),
                                  .needs_encryption = cc_strmap_has(&pod->node_selector, CC_KEY_SNAPSHOT_ENCRYPTION)};

    put(provider->owners, provider->owners->by_name, vm.vm_name, &vm);
    /* After a rollback, an earlier release may have given the pod a VM that was set aside. */
    if (entry->vm)
        vk_lost_drop(provider, entry->vm->id);
}

void vk_owners_forget(struct vk_provider *provider, const char *vm_name) {
    if (json_object_del(provider->owners->by_name, vm_name) == 0)
        touch(provider->owners);
}

/* A pod changes its set when a new one adopts it. An owner that records its namespace's UID is kept after its VM has
 * gone, because local snapshots may remain (host/tenants.h). */
static void refresh(struct vk_provider *provider) {
    const char *name;
    json_t *record;
    void *next;

    for (const struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next)
        if (entry->vm)
            vk_owners_note(entry);
    json_object_foreach_safe (provider->owners->by_name, next, name, record) {
        if (!*cc_lost_vm_decode(record).namespace_uid && !vk_named_find(provider, name, false) &&
            !vk_name_holder(provider, name))
            vk_owners_forget(provider, name);
    }
}

/* --- the journal -------------------------------------------------------------------------------------------------- */

static json_t *object_of(const json_t *stored, const char *key) {
    return json_is_object(cc_json_member(stored, key)) ? json_incref(cc_json_member(stored, key)) : json_object();
}

void vk_owners_load(struct vk_provider *provider) {
    const struct vk_journal *journal = &provider->options.owner_journal;
    json_t *stored cc_cleanup(cc_json_decref_p) = journal->load ? journal->load(journal->ctx) : NULL, *record;
    const char *id;

    provider->owners = CC_NEW(struct vk_owners);
    provider->owners->by_name = object_of(stored, "owners");
    provider->owners->lost = object_of(stored, "lost");
    json_object_foreach (provider->owners->lost, id, record)
        protect_snapshot(provider, cc_lost_vm_decode(record).vm_name);
}

void vk_owners_free(struct vk_provider *provider) {
    json_decref(provider->owners->by_name);
    json_decref(provider->owners->lost);
    free(provider->owners->awaited);
    free(provider->owners->save_requests);
    free(provider->owners);
}

int vk_owners_store(struct vk_provider *provider, struct cc_err *err) {
    const struct vk_journal *journal = &provider->options.owner_journal;
    struct vk_owners *owners = provider->owners;
    int rc = cc_mutex_lock(&owners->storing, err);

    if (rc != 0)
        return rc;
    if (owners->is_unstored) {
        json_t *document cc_cleanup(cc_json_decref_p) =
            json_pack("{s:O, s:O}", "owners", owners->by_name, "lost", owners->lost);

        owners->is_unstored = false;
        rc = journal->store(journal->ctx, document, err);
        owners->is_unstored |= rc != 0;
    }
    cc_mutex_unlock(&owners->storing);
    return rc;
}

CC_YIELDS static void store_or_warn(struct vk_provider *provider) {
    struct cc_err err = {0};

    if (vk_owners_store(provider, &err) != 0 && err.code != CC_CANCELED)
        cc_log_warn("owners of the VMs not recorded, it is retried", CC_KV("error", err.msg));
}

void vk_owners_record(const struct vk_entry *entry) {
    vk_owners_note(entry);
    store_or_warn(entry->provider);
}

void vk_owners_loop(void *argument) {
    struct vk_provider *provider = argument;

    while (!cc_fiber_is_canceled()) {
        refresh(provider);
        cc_event_clear(&provider->owners->store_is_due);
        store_or_warn(provider);
        CC_DEADLINE_MS(REFRESH_MS);

        if (cc_sleep_ms(STORE_PAUSE_MS, NULL) == 0)
            cc_ignore(cc_event_wait(&provider->owners->store_is_due, NULL), "a timeout brings the next refresh");
    }
}
