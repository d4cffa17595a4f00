#include "provider/publish/endpoint.h"

#include <stdio.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/patch.h"
#include "meta/mounts.h"
#include "provider/host/address.h"
#include "provider/publish/patch.h"
#include "provider/state/guest_facts.h"
#include "provider/state/transition.h"

/* NULL when the pod has no id. The caller frees it. */
static char *describe(const struct cc_pod *pod, const char *ip) {
    if (!vk_pod_has_id(pod))
        return NULL;
    return cc_xasprintf("%s %s %s %s", cc_pod_annotation(pod, CC_KEY_VM_ID), ip,
                        cc_pod_annotation(pod, CC_KEY_POST_CLONE_STATE), cc_pod_annotation(pod, CC_KEY_VNC_PORT));
}

static void copy_annotation(json_t *patch, const struct cc_pod *pod, const char *key) {
    cc_patch_annotation(patch, key, cc_strmap_get(&pod->base.meta.annotations, key));
}

/* NULL = nothing is to be written. Otherwise the caller frees *ret_shown, which is as from describe. */
static json_t *patch_of(struct vk_entry *entry, const json_t *extras, char **ret_shown) {
    entry->published.defers_endpoint = false;
    if (!entry->pod || !cc_pod_is_managed(entry->pod))
        return NULL;
    const char *ip = vk_address_of(entry), *known = entry->published.endpoint;
    char *wanted cc_cleanup(cc_free_p) = describe(entry->pod, ip);

    if (wanted && (!entry->vm || !cc_text_equal(entry->vm->id, vk_entry_annotation(entry, CC_KEY_VM_ID))))
        return NULL; /* the id of a VM that has vanished stays until the worker has accounted for it */
    if (!extras && (wanted ? cc_text_equal(wanted, known) : !known))
        return NULL;
    json_t *patch = cc_patch_annotations(entry->pod->base.meta.uid);

    copy_annotation(patch, entry->pod, CC_KEY_VM_ID);
    /* An unknown address is written as the empty string, so that an old one does not stay. */
    cc_patch_annotation(patch, CC_KEY_IP, wanted ? ip : NULL);
    /* In one patch with the id, so that after a crash the mark is never that of another VM. */
    copy_annotation(patch, entry->pod, CC_KEY_POST_CLONE_STATE);
    vk_guest_facts_patch(entry, patch);
    if (wanted && vk_vm_is_macos(entry->vm))
        copy_annotation(patch, entry->pod, CC_KEY_VNC_PORT);
    /* It outlasts the id, since the mounts of a hibernated guest are those of its last VM. */
    if (wanted && (*entry->vm->mounts || *vk_entry_annotation(entry, CC_KEY_MOUNTED)))
        cc_patch_annotation(patch, CC_KEY_MOUNTED, *entry->vm->mounts ? entry->vm->mounts : NULL);
    if (extras)
        json_object_update(cc_json_path(patch, "metadata", "annotations", NULL), (json_t *)extras);
    *ret_shown = cc_take(wanted);
    return patch;
}

CC_YIELDS static int send_patch(struct vk_entry *entry, const char *subresource, const json_t *patch, const char *shown,
                                json_t **ret_pod, struct cc_err *err) {
    char *uid cc_cleanup(cc_free_p) = cc_xstrdup(entry->pod->base.meta.uid);
    int rc = vk_patch_pod(entry, subresource, patch, ret_pod, err);

    if (vk_entry_is(entry, uid)) {
        vk_text_replace(&entry->published.endpoint, rc == 0 ? shown : "");
        /* The next attempt at the status must carry the id too. */
        entry->published.defers_endpoint |= rc != 0 && subresource;
    }
    return rc;
}

/* extras: further annotations as a JSON object, or NULL. */
static int write_endpoint(struct vk_entry *entry, const void *extras, struct cc_err *err) {
    char *shown cc_cleanup(cc_free_p) = NULL;
    json_t *patch cc_cleanup(cc_json_decref_p) = patch_of(entry, extras, &shown);

    return patch ? send_patch(entry, NULL, patch, shown, NULL, err) : 0;
}

int vk_endpoint_patch_status(struct vk_entry *entry, json_t *body, json_t **ret_pod, struct cc_err *err) {
    char *shown cc_cleanup(cc_free_p) = NULL;
    json_t *patch cc_cleanup(cc_json_decref_p) =
        entry->published.defers_endpoint ? patch_of(entry, NULL, &shown) : NULL;

    if (!patch)
        return vk_patch_pod(entry, "status", body, ret_pod, err);
    json_object_update(body, patch);
    return send_patch(entry, "status", body, shown, ret_pod, err);
}

static bool publish(struct vk_entry *entry, const json_t *extras) {
    return vk_publish(entry, "vm id and address", VK_WRITE_ATTEMPTS, write_endpoint, extras) == 0;
}

void vk_endpoint_sync(struct vk_entry *entry) {
    publish(entry, NULL);
}

static void annotate(struct vk_entry *entry) {
    char port[16];

    snprintf(port, sizeof port, "%d", entry->vnc_port);
    vk_entry_annotate(entry, CC_KEY_VM_ID, entry->vm->id);
    vk_entry_annotate(entry, CC_KEY_IP, vk_address_of(entry));
    vk_entry_annotate(entry, CC_KEY_POST_CLONE_STATE, vk_setup_mark(entry->state.setup));
    if (vk_vm_is_macos(entry->vm))
        vk_entry_annotate(entry, CC_KEY_VNC_PORT, entry->vnc_port != 0 ? port : NULL);
}

void vk_endpoint_show(struct vk_entry *entry) {
    if (!cc_pod_is_managed(entry->pod))
        return;
    annotate(entry);
    publish(entry, NULL);
}

void vk_endpoint_defer(struct vk_entry *entry) {
    annotate(entry);
    entry->published.defers_endpoint = true;
}

void vk_endpoint_end_deferral(struct vk_entry *entry) {
    if (entry->published.defers_endpoint)
        publish(entry, NULL);
}

static const char *const cleared_keys[] = {CC_KEY_VM_ID, CC_KEY_IP, CC_KEY_POST_CLONE_STATE};

void vk_endpoint_note_response(struct vk_entry *entry, const json_t *pod) {
    entry->published.showed_no_endpoint = pod != NULL;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(cleared_keys); i++)
        entry->published.showed_no_endpoint &= !cc_json_path(pod, "metadata", "annotations", cleared_keys[i], NULL);
}

bool vk_endpoint_is_clear(const struct vk_entry *entry) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(cleared_keys); i++) {
        if (*vk_entry_annotation(entry, cleared_keys[i]))
            return false;
    }
    return entry->published.showed_no_endpoint && !entry->published.endpoint;
}

bool vk_endpoint_clear(struct vk_entry *entry) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(cleared_keys); i++)
        vk_entry_annotate(entry, cleared_keys[i], NULL);
    /* Written in any case: the delivered pod may have been older than what the API server has. */
    vk_text_replace(&entry->published.endpoint, "");
    return publish(entry, NULL);
}

void vk_setup_publish(struct vk_entry *entry, enum vk_setup setup, const char *hint, const char *errors) {
    json_t *extras cc_cleanup(cc_json_decref_p) = json_object();

    vk_entry_set_setup(entry, setup);
    /* Without an id the mark is written later, together with the id. */
    if (!vk_pod_has_id(entry->pod) ||
        cc_text_equal(vk_entry_annotation(entry, CC_KEY_POST_CLONE_STATE), vk_setup_mark(setup)))
        return;
    if (hint || setup == VK_SETUP_DONE)
        cc_json_set_text(extras, CC_KEY_POST_CLONE_HINT, hint);
    if (errors || setup == VK_SETUP_DONE)
        cc_json_set_text(extras, CC_KEY_POST_CLONE_ERRORS, errors);
    vk_entry_annotate(entry, CC_KEY_POST_CLONE_STATE, vk_setup_mark(setup));
    publish(entry, extras);
}

bool vk_endpoint_mark_overwritten(struct vk_entry *entry) {
    char *shown cc_cleanup(cc_free_p) = describe(entry->observed, cc_pod_annotation(entry->observed, CC_KEY_IP));

    if (!cc_pod_is_managed(entry->pod) || cc_text_equal(shown, entry->published.endpoint))
        return false;
    vk_text_replace(&entry->published.endpoint, "");
    return true;
}

void vk_endpoint_inherit(struct vk_entry *entry) {
    free(entry->published.endpoint);
    entry->published.endpoint = describe(entry->pod, vk_entry_annotation(entry, CC_KEY_IP));
}
