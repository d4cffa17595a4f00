#include "store/vm_names.h"

#include <string.h>

#include "api/conditions.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/records.h"
#include "meta/vm_name.h"
#include "meta/vm_name_hash.h"
#include "obs/log.h"
#include "oci/reference.h"

#define PREFIX "vk-"

enum claim { CLAIM_NONE, CLAIM_BY_USER, CLAIM_BY_NODE };

/* A slash would lead to a template, or below the registry path of another cluster. */
static bool is_valid(const char *vm_name) {
    return cc_repository_is_valid(vm_name) && !strchr(vm_name, '/');
}

/* Not for a name that may have a hash: the older name of a/b-c-0-1a2b3c may be the present one of a-b/c-0. */
static bool has_older_form(const char *namespace, const char *vm_name) {
    size_t prefix = strlen(PREFIX) + strlen(namespace) + 1;

    return strlen(vm_name) > prefix && cc_is_older_vm_name(namespace, vm_name + prefix, vm_name) &&
           !cc_vm_name_may_be_derived(vm_name);
}

/* Where the namespace may end in a name of an older form: at any dash up to the first dot, or at that dot. */
static const char *next_separator(const char *vm_name, const char *previous) {
    if (!previous)
        return strpbrk(vm_name + strlen(PREFIX), "-.");
    return *previous == '.' ? NULL : strpbrk(previous + 1, "-.");
}

static bool set_uses(const struct cc_cocoonset *set, const char *vm_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_strmap *annotations = &set->base.meta.annotations;
    struct cc_reclaim_record record = {0};
    struct cc_strlist names = {0};

    cc_ignore(cc_reclaim_parse(cc_strmap_get(annotations, CC_KEY_HIBERNATE_RECLAIM), &arena, &record),
              "the set's own reconciles report it");
    cc_delete_names_parse(cc_strmap_text(annotations, CC_KEY_DELETE_VM_NAMES), &arena, &names);
    bool is_used = cc_strlist_has(&record.vms, vm_name) || cc_strlist_has(&names, vm_name);
    for (size_t i = 0; i < set->status.agent_count; i++)
        is_used |= cc_text_equal(set->status.agents[i].vm_name, vm_name);
    for (size_t i = 0; i < set->status.toolbox_count; i++)
        is_used |= cc_text_equal(set->status.toolboxes[i].vm_name, vm_name);
    return is_used;
}

static bool is_reported_by_node(const struct cc_pod *pod, const char *vm_name) {
    const struct cc_condition *managed =
        pod ? cc_condition_find(pod->conditions, pod->condition_count, CC_CONDITION_MANAGED) : NULL;
    return managed && cc_text_equal(managed->message, vm_name);
}

static enum claim claim_of(const struct op_tenant *tenant, const char *namespace, const char *pod_name,
                           const char *vm_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_pod *pod = cc_pod_of(cc_cache_get(tenant->pods, namespace, pod_name));
    bool is_reported = is_reported_by_node(pod, vm_name);
    bool is_used = pod && cc_text_equal(cc_pod_annotation(pod, CC_KEY_VM_NAME), vm_name);

    cc_pod_unref(pod);
    for (const char *dash = strchr(pod_name, '-'); dash && !is_used; dash = strchr(dash + 1, '-')) {
        const struct cc_object *set =
            cc_cache_get(tenant->sets, namespace, cc_arena_strndup(&arena, pod_name, (size_t)(dash - pod_name)));
        is_used = set && set_uses(cc_cocoonset_of(set), vm_name);
        cc_object_unref(set);
    }
    return is_reported ? CLAIM_BY_NODE : is_used ? CLAIM_BY_USER : CLAIM_NONE;
}

/* The age of an object proves nothing, since its user can add the annotation at any time. */
static bool has_best_claim(const struct op_tenant *tenant, const char *vm_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *start = vm_name + strlen(PREFIX);
    const char *own_pod = start + strlen(tenant->namespace) + 1;

    for (const char *end = next_separator(vm_name, NULL); end; end = next_separator(vm_name, end)) {
        const char *namespace = cc_arena_strndup(&arena, start, (size_t)(end - start));
        enum claim other =
            cc_text_equal(namespace, tenant->namespace) ? CLAIM_NONE : claim_of(tenant, namespace, end + 1, vm_name);
        if (other != CLAIM_NONE && other >= claim_of(tenant, tenant->namespace, own_pod, vm_name)) {
            cc_log_warn("VM name refused: another namespace claims it too", CC_KV("vm", vm_name),
                        CC_KV("other", namespace));
            return false;
        }
    }
    return true;
}

static bool is_derived(const struct op_tenant *tenant, const char *pod_name, const char *vm_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    return cc_text_equal(cc_vm_name(tenant->namespace, pod_name, &arena), vm_name);
}

bool op_is_vm_of_pod(const struct op_tenant *tenant, const char *pod_name, const struct cc_pod *pod,
                     const char *vm_name) {
    if (!is_valid(vm_name))
        return false;
    if (cc_is_older_vm_name(tenant->namespace, pod_name, vm_name) && has_older_form(tenant->namespace, vm_name))
        return has_best_claim(tenant, vm_name);
    return is_derived(tenant, pod_name, vm_name) || is_reported_by_node(pod, vm_name);
}

bool op_is_vm_of_set(const struct op_tenant *tenant, const struct cc_cocoonset *set, const char *vm_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *name = set->base.meta.name;

    if (!is_valid(vm_name) || !cc_text_starts_with(vm_name, PREFIX))
        return false;
    if (cc_is_vm_name_of_set(tenant->namespace, name, vm_name)) {
        const char *pod_of_last_word = cc_toolbox_pod_name(name, strrchr(vm_name, '-') + 1, &arena);

        /* The set a/b-c-0 must not take the hash of a-b/c-0 for the name of a toolbox. */
        return has_older_form(tenant->namespace, vm_name)
                   ? has_best_claim(tenant, vm_name)
                   : !cc_is_older_vm_name(tenant->namespace, pod_of_last_word, vm_name);
    }
    /* A shortened name may lack a part of its toolbox's name, and an older one may end like a hash. */
    for (size_t i = 0; i < set->toolbox_count; i++)
        if (op_is_vm_of_pod(tenant, cc_toolbox_pod_name(name, set->toolboxes[i].name, &arena), NULL, vm_name))
            return true;
    for (size_t i = 0; i < set->status.guest_count; i++)
        if (op_is_vm_of_pod(tenant, set->status.guests[i].pod_name, NULL, vm_name))
            return true;
    return false;
}

bool op_vm_name_is_ambiguous(const char *namespace, const char *vm_name) {
    size_t readings = 0;

    if (!has_older_form(namespace, vm_name))
        return false;
    for (const char *end = next_separator(vm_name, NULL); end; end = next_separator(vm_name, end))
        readings += strchr(end + 1, '-') != NULL; /* as the name of every pod of a set */
    return readings > 1;
}

bool op_vm_name_is_custom(const char *vm_name) {
    return is_valid(vm_name) && !cc_text_starts_with(vm_name, PREFIX);
}

int op_refuse_vm_name(const char *namespace, const char *vm_name, struct cc_err *err) {
    return cc_err_set(
        err, CC_DENIED,
        "%.100s is not the name of this VM in namespace %s; only the operator may set the annotations " CC_KEY_VM_NAME
        " and " CC_KEY_HIBERNATE_RECLAIM,
        vm_name, namespace);
}
