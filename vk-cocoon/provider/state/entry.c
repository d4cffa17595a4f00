#include "provider/state/entry.h"

#include "base/alloc.h"
#include "base/assert.h"
#include "base/text.h"

void vk_text_replace(char **text, const char *value) {
    char *copy = value ? cc_xstrdup(value) : NULL;

    free(*text);
    *text = copy;
}

struct vk_entry *vk_entry_find(const struct vk_provider *provider, const char *namespace, const char *name) {
    char *key cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", namespace, name);
    struct vk_entry *entry = NULL;

    HASH_FIND_STR(provider->entries, key, entry);
    return entry;
}

struct vk_entry *vk_entry_of_vm(const struct vk_provider *provider, const char *id, const char *name) {
    for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
        if (entry->vm && ((!cc_text_is_empty(id) && cc_text_equal(entry->vm->id, id)) ||
                          (!cc_text_is_empty(name) && cc_text_equal(entry->vm->name, name))))
            return entry;
    }
    return NULL;
}

struct vk_entry *vk_entry_take(struct vk_provider *provider, const char *namespace, const char *name) {
    struct vk_entry *entry = vk_entry_find(provider, namespace, name);

    if (!entry) {
        entry = CC_NEW(struct vk_entry);
        entry->provider = provider;
        entry->key = cc_xasprintf("%s/%s", namespace, name);
        entry->namespace = cc_xstrdup(namespace);
        entry->name = cc_xstrdup(name);
        HASH_ADD_KEYPTR(hh, provider->entries, entry->key, strlen(entry->key), entry);
    }
    return vk_entry_pin(entry);
}

struct vk_entry *vk_entry_pin(struct vk_entry *entry) {
    entry->pins++;
    return entry;
}

static void entry_free(struct vk_entry *entry) {
    char *strings[] = {entry->key,
                       entry->namespace,
                       entry->name,
                       entry->intent.uid,
                       entry->intent.message,
                       entry->readiness.errors,
                       entry->lease_mac,
                       entry->lease_ip,
                       entry->pulled_source,
                       entry->pushed_manifest,
                       entry->pushed_copy,
                       entry->activity.vm_id,
                       entry->activity.published,
                       entry->published.progress,
                       entry->published.endpoint};

    cc_assert(entry->pins == 0);
    /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): the head is set while an entry is in the table */
    HASH_DEL(entry->provider->entries, entry);
    cc_pod_unref(entry->pod);
    cc_pod_unref(entry->observed);
    cc_pod_unref(entry->published.unwatched);
    cc_pod_unref(entry->inbox.update);
    if (entry->activity.traffic)
        entry->provider->options.traffic->unwatch(entry->activity.traffic);
    vk_vm_unref(entry->vm);
    json_decref(entry->capture.next_tries);
    json_decref(entry->capture.heritage);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(strings); i++)
        free(strings[i]);
    free(entry->command.message);
    free(entry->readiness_probe.message);
    free(entry);
}

void vk_entry_unpin(void *argument) {
    struct vk_entry *entry = argument;

    cc_assert(entry->pins > 0);
    if (--entry->pins == 0 && !entry->pod && !entry->intent.uid && entry->vnc_port == 0)
        entry_free(entry);
}

void vk_entries_free(struct vk_provider *provider) {
    struct vk_entry *entry, *next;

    HASH_ITER (hh, provider->entries, entry, next)
        entry_free(entry);
}

bool vk_entry_is(const struct vk_entry *entry, const char *uid) {
    return entry->pod && cc_text_equal(entry->pod->base.meta.uid, uid);
}

const char *vk_entry_annotation(const struct vk_entry *entry, const char *key) {
    return entry->pod ? cc_pod_annotation(entry->pod, key) : "";
}

const struct cc_pod *vk_entry_newest(const struct vk_entry *entry, const struct cc_pod *pod) {
    return entry->observed && vk_entry_is(entry, pod->base.meta.uid) ? entry->observed : pod;
}

bool vk_entry_wants_hibernate(const struct vk_entry *entry) {
    return entry->pod && (entry->is_evicted || cc_pod_is_hibernating(entry->pod));
}

enum vk_goal vk_entry_goal(const struct vk_entry *entry) {
    if (vk_entry_wants_hibernate(entry))
        return VK_GOAL_HIBERNATE;
    return entry->observed && !cc_object_is_deleting(&entry->observed->base.meta) ? VK_GOAL_RUN : VK_GOAL_TERMINATE;
}

bool vk_entry_is_hibernate_cancelled(const struct vk_entry *entry) {
    if (entry->is_evicted)
        return false;
    return entry->observed && !cc_object_is_deleting(&entry->observed->base.meta) &&
           !cc_pod_is_hibernating(entry->observed);
}

void vk_entry_observe(struct vk_entry *entry, const struct cc_pod *pod) {
    if (!vk_entry_is(entry, pod->base.meta.uid) || entry->observed == pod)
        return;
    cc_pod_unref(entry->observed);
    entry->observed = cc_pod_ref(pod);
    cc_patch_order_observe(&entry->published.order, pod->base.meta.resource_version);
}

void vk_entry_observe_unless_older(struct vk_entry *entry, const struct cc_pod *pod) {
    if (!entry->observed || !vk_entry_is(entry, entry->observed->base.meta.uid) ||
        !cc_resource_version_is_newer(entry->observed->base.meta.resource_version, pod->base.meta.resource_version))
        vk_entry_observe(entry, pod);
}
