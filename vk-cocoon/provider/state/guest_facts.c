#include "provider/state/guest_facts.h"

#include "base/text.h"
#include "kube/patch.h"
#include "meta/claim.h"
#include "meta/guest_size.h"
#include "meta/position.h"
#include "provider/state/transition.h"

#define AGENT_ABSENT "absent"
#define AGENT_AWAITED "awaited"
#define AGENT_UNKNOWN "unknown"
#define IDENTITY_INHERITED "inherited"

bool vk_guest_lacks_agent(const struct vk_entry *entry) {
    return entry && cc_text_equal(vk_entry_annotation(entry, CC_KEY_GUEST_AGENT), AGENT_ABSENT);
}

/* A fact that has ended gets another value, so a patch never has to remove a key. */
void vk_guest_set_lacks_agent(struct vk_entry *entry, bool lacks) {
    if (lacks != vk_guest_lacks_agent(entry))
        vk_entry_annotate(entry, CC_KEY_GUEST_AGENT, lacks ? AGENT_ABSENT : "present");
}

bool vk_guest_is_new(const struct vk_entry *entry) {
    return cc_text_equal(vk_entry_annotation(entry, CC_KEY_GUEST_AGENT), AGENT_AWAITED);
}

void vk_guest_set_new(struct vk_entry *entry) {
    vk_entry_annotate(entry, CC_KEY_GUEST_AGENT, AGENT_AWAITED);
}

void vk_guest_end_new(struct vk_entry *entry, bool has_responded) {
    if (vk_guest_is_new(entry))
        vk_entry_annotate(entry, CC_KEY_GUEST_AGENT, has_responded ? "present" : AGENT_UNKNOWN);
}

void vk_guest_set_restored(struct vk_entry *entry) {
    if (!*vk_entry_annotation(entry, CC_KEY_GUEST_AGENT))
        vk_entry_annotate(entry, CC_KEY_GUEST_AGENT, AGENT_UNKNOWN);
}

bool vk_guest_needs_identity(const struct vk_entry *entry) {
    const char *identity = vk_entry_annotation(entry, CC_KEY_IDENTITY);

    return *identity ? cc_text_equal(identity, IDENTITY_INHERITED)
                     : cc_text_equal(vk_entry_annotation(entry, CC_KEY_FROM_SNAPSHOT), "true");
}

void vk_guest_set_needs_identity(struct vk_entry *entry, bool needs) {
    if (needs != vk_guest_needs_identity(entry) || vk_guest_is_confirmed(entry))
        vk_entry_annotate(entry, CC_KEY_IDENTITY, needs ? IDENTITY_INHERITED : "own");
}

bool vk_guest_is_confirmed(const struct vk_entry *entry) {
    return cc_text_equal(vk_entry_annotation(entry, CC_KEY_IDENTITY), CC_IDENTITY_CONFIRMED);
}

void vk_guest_set_confirmed(struct vk_entry *entry, bool is_confirmed) {
    vk_entry_annotate(entry, CC_KEY_IDENTITY, is_confirmed ? CC_IDENTITY_CONFIRMED : CC_IDENTITY_UNCONFIRMED);
}

void vk_guest_facts_patch(const struct vk_entry *entry, json_t *patch) {
    static const char *const keys[] = {CC_KEY_GUEST_AGENT, CC_KEY_IDENTITY, CC_KEY_SNAPSHOT};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(keys); i++) {
        if (*vk_entry_annotation(entry, keys[i]))
            cc_patch_annotation(patch, keys[i], vk_entry_annotation(entry, keys[i]));
    }
    /* Once the pod shows the next VM or state, a restarted process could not find that loss again. */
    if (entry->published.pending_reports & VK_REPORT_LOSS)
        cc_patch_annotation(patch, CC_KEY_STATE_LOSS, vk_entry_annotation(entry, CC_KEY_STATE_LOSS));
}

void vk_guest_facts_export(const struct vk_entry *entry, struct cc_strmap *annotations, struct cc_arena *arena) {
    struct cc_guest_size size = cc_guest_size_parse(vk_entry_annotation(entry, CC_KEY_GUEST_SIZE));

    if (size.is_counted && entry->vm && entry->vm->memory_bytes > 0)
        size = cc_guest_size_make(entry->vm->memory_bytes, entry->vm->cpus);
    if (size.is_counted)
        cc_strmap_set(annotations, arena, CC_ANNOTATION_GUEST_SIZE, cc_guest_size_encode(size, arena));
    if (entry->vm)
        cc_strmap_set(annotations, arena, CC_ANNOTATION_SAVED_FROM, entry->vm->id);
    if (vk_guest_lacks_agent(entry))
        cc_strmap_set(annotations, arena, VK_ANNOTATION_NO_AGENT, "true");
    if (vk_guest_is_new(entry))
        cc_strmap_set(annotations, arena, VK_ANNOTATION_NEW_GUEST, "true");
}
