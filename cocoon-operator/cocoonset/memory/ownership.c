#include "cocoonset/memory/ownership.h"

#include <string.h>

#include "base/json.h"
#include "api/cocoonclaim.h"
#include "base/text.h"
#include "cocoonset/pass/pod_writes.h"
#include "cocoonset/pass/set_writes.h"
#include "meta/keys.h"
#include "meta/pod_factory.h"
#include "meta/vm_name.h"

#define PREFIX_BYTES_MAX 321 /* "vk-<namespace>-<set>-" with the longest names that Kubernetes allows */

CC_NO_YIELD static const char *index_by_vm(const struct cc_object *pod, struct cc_arena *arena) {
    (void)arena;
    return cc_pod_annotation(cc_pod_of(pod), CC_KEY_VM_NAME);
}

/* VM names have dashes for the dots of a set's name; those of older operators keep them. */
static char *without_dots(char *text) {
    for (char *dot = text; (dot = strchr(dot, '.')) != NULL;)
        *dot = '-';
    return text;
}

/* By the beginning of its VMs' names. */
CC_NO_YIELD static const char *index_recording_set(const struct cc_object *set, struct cc_arena *arena) {
    if (!cc_strmap_has(&set->meta.annotations, CC_KEY_HIBERNATE_RECLAIM))
        return NULL;
    return without_dots(cc_arena_printf(arena, "vk-%s-%s", set->meta.namespace, set->meta.name));
}

void op_ownership_add_indexes(struct op_cocoonset *controller) {
    controller->pods_by_vm = cc_cache_add_index(controller->options.pods, index_by_vm);
    controller->recording_sets = cc_cache_add_index(controller->options.sets, index_recording_set);
}

/* Reads the record of each other set at most once, however many names are looked up. */
struct search {
    json_t *names;     /* by VM name: whether a set that was read records it */
    json_t *read_sets; /* by name */
    bool has_read_all;
};

static struct search search_for(const char *const *names, size_t count) {
    struct search search = {.names = json_object(), .read_sets = json_object()};
    for (size_t i = 0; i < count; i++)
        cc_json_set_bool(search.names, names[i], false);
    return search;
}

static void search_done(struct search *search) {
    json_decref(search->names);
    json_decref(search->read_sets);
}

static void read_record(struct op_pass *pass, struct search *search, const struct cc_object_meta *set) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_reclaim_record record = {0};
    if (!cc_text_equal(set->namespace, op_pass_namespace(pass)) || cc_text_equal(set->name, op_pass_set_name(pass)) ||
        cc_object_is_deleting(set) || cc_json_bool(search->read_sets, set->name))
        return;
    cc_json_set_bool(search->read_sets, set->name, true);
    cc_ignore(cc_reclaim_parse(cc_strmap_get(&set->annotations, CC_KEY_HIBERNATE_RECLAIM), &arena, &record),
              "its own passes tell");
    /* One that was copied from this set with its annotations has recorded VMs that it can never have. */
    for (size_t i = 0; i < record.vms.count; i++) {
        const char *vm_name = record.vms.items[i];
        if (json_object_get(search->names, vm_name) && cc_is_vm_name_of_set(set->namespace, set->name, vm_name))
            cc_json_set_bool(search->names, vm_name, true);
    }
}

/* A shortened name does not begin with that of its set, so the index cannot find it. */
static void read_all_records(struct op_pass *pass, struct search *search, const char *vm_name) {
    struct cc_object_list sets;
    cc_cache_list(pass->controller->options.sets, &sets);
    for (size_t i = 0; i < sets.count; i++)
        if (json_object_size(search->names) > 1 ||
            strstr(cc_strmap_text(&sets.items[i]->meta.annotations, CC_KEY_HIBERNATE_RECLAIM), vm_name))
            read_record(pass, search, &sets.items[i]->meta);
    cc_object_list_done(&sets);
    search->has_read_all = true;
}

static void read_records_by_prefix(struct op_pass *pass, struct search *search, const char *vm_name) {
    const struct op_cocoonset *controller = pass->controller;
    char *prefix = without_dots(cc_arena_strndup(&pass->arena, vm_name, strnlen(vm_name, PREFIX_BYTES_MAX)));
    for (char *dash; (dash = strrchr(prefix, '-')) != NULL;) {
        struct cc_object_list sets;
        *dash = '\0';
        cc_cache_by_index(controller->options.sets, controller->recording_sets, prefix, &sets);
        for (size_t i = 0; i < sets.count; i++)
            read_record(pass, search, &sets.items[i]->meta);
        cc_object_list_done(&sets);
    }
}

static bool search_finds(struct op_pass *pass, struct search *search, const char *vm_name) {
    if (!cc_vm_name_is_shortened(vm_name))
        read_records_by_prefix(pass, search, vm_name);
    else if (!search->has_read_all)
        read_all_records(pass, search, vm_name);
    return cc_json_bool(search->names, vm_name);
}

static bool is_in_pod_of_another(const struct op_pass *pass, const char *vm_name) {
    struct cc_object_list pods;
    bool is_found = false;
    cc_cache_by_index(pass->controller->options.pods, pass->controller->pods_by_vm, vm_name, &pods);
    for (size_t i = 0; i < pods.count && !is_found; i++)
        is_found = cc_text_equal(pods.items[i]->meta.namespace, op_pass_namespace(pass)) &&
                   !op_pod_is_owned(pass->set, cc_pod_of(pods.items[i]));
    cc_object_list_done(&pods);
    return is_found;
}

void op_names_of_others(struct op_pass *pass, const struct cc_strlist *names, struct cc_strlist *ret) {
    struct search search cc_cleanup(search_done) = search_for(names->items, names->count);
    *ret = (struct cc_strlist){0};
    for (size_t i = 0; i < names->count; i++)
        if (is_in_pod_of_another(pass, names->items[i]) || search_finds(pass, &search, names->items[i]))
            cc_strlist_add(ret, &pass->arena, names->items[i]);
}

bool op_report_foreign_tag(struct op_pass *pass, const char *pod_name, const char *vm_name, const struct op_tag *tag) {
    struct search search cc_cleanup(search_done) = search_for(&vm_name, 1);
    const char *refusal = tag->refusal;
    if (tag->is_present && !tag->has_owner && !op_reclaim_has(&pass->record, vm_name) &&
        search_finds(pass, &search, vm_name))
        refusal = "belongs to another CocoonSet with a pod of the same name; rename this CocoonSet or its toolbox";
    if (!refusal)
        return false;
    const char *message =
        cc_arena_printf(&pass->arena, "pod %s is not created: snapshot %s:hibernate %s", pod_name, vm_name, refusal);
    op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_SNAPSHOT_CONFLICT, "%s", message);
    op_pass_wait_for(pass, OP_EVENT_SNAPSHOT_CONFLICT, "%s", message);
    return true;
}

static bool is_adoptable(struct op_pass *pass, const struct op_owned_pod *candidate) {
    const struct cc_object_meta *meta = &candidate->pod->base.meta;
    const struct cc_toolbox_spec *toolbox;
    if (meta->owner_count > 0 || cc_object_is_deleting(meta) || !op_is_in_spec(pass->set, candidate, &toolbox))
        return false;
    const char *name = toolbox ? cc_toolbox_pod_name(op_pass_set_name(pass), toolbox->name, &pass->arena)
                               : cc_agent_pod_name(op_pass_set_name(pass), candidate->slot, &pass->arena);
    return cc_text_equal(meta->name, name) &&
           cc_is_vm_name_of_set(meta->namespace, op_pass_set_name(pass),
                                cc_pod_annotation(candidate->pod, CC_KEY_VM_NAME)) &&
           op_drift_of(pass->set, candidate, NULL) != CC_DRIFT_VM;
}

/* A set that is being deleted with `--cascade=orphan` must not take its pods back, hence the live read. The record of
 * the earlier set is gone, and may have listed a tag of this VM. */
CC_YIELDS static int adopt(struct op_pass *pass, struct op_owned_pod *orphan, struct cc_err *err) {
    const struct cc_object_meta *meta = &orphan->pod->base.meta;
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s, s:s, s:o}}", "metadata", "uid", meta->uid, "resourceVersion", meta->resource_version,
                  "ownerReferences", cc_build_owner_references(pass->set));
    int rc = op_pass_confirm_set(pass, err);
    if (rc == 0)
        rc = op_pass_store_guest(pass, orphan, OP_VM_ON_SNAPSHOT, err);
    if (rc == 0)
        rc = op_pass_patch_pod(pass, orphan, patch, "the owner", err);
    if (rc != 0)
        return rc;
    op_pass_event(pass, CC_EVENT_NORMAL, OP_EVENT_POD_ADOPTED, "pod %s had no owner and was adopted with its guest",
                  orphan->pod->base.meta.name);
    return 0;
}

int op_adopt_orphans(struct op_pass *pass, bool *ret_adopted, struct cc_err *err) {
    struct cc_object_list listed;
    int rc = 0;
    *ret_adopted = false;
    cc_cache_by_index(pass->controller->options.pods, pass->controller->pods_by_set,
                      cc_object_key(&pass->set->base.meta, &pass->arena), &listed);
    for (size_t i = 0; i < listed.count && rc == 0; i++) {
        struct op_owned_pod orphan = op_classify_one(cc_pod_of(listed.items[i]));
        if (!is_adoptable(pass, &orphan))
            continue;
        cc_pod_ref(orphan.pod);
        rc = adopt(pass, &orphan, err);
        cc_pod_unref(orphan.pod);
        *ret_adopted = true;
    }
    cc_object_list_done(&listed);
    return rc == 0 ? 0 : cc_err_wrap(err, "adopt a pod");
}

bool op_has_stale_claim(struct op_pass *pass) {
    const struct cc_object_meta *set = &pass->set->base.meta;
    const struct cc_owner_reference *owner = cc_object_controller(set);
    /* The label keeps the first claim's UID, also after a restored claim has adopted the set. */
    return owner && cc_text_equal(owner->uid, cc_strmap_text(&set->labels, CC_KEY_CLAIM_UID)) &&
           cc_text_is_empty(pass->set->status.phase) && op_memory_is_restored(pass);
}
