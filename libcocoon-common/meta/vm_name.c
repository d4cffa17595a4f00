/* The slot of a VM name is the number after `vk-<ns>-<set>-`, if the agent of that slot has exactly this name.
 * Otherwise it is -1, as for toolboxes, other sets, leading zeros and the older forms.
 *
 * A pod's slot follows from its VM name and its first owner reference of the kind CocoonSet. Slot 0 is the main
 * agent, and a higher one is a sub-agent. A pod with a slot below 0, or without such an owner, is a toolbox. */
#include "meta/vm_name.h"

#include <string.h>

#include "base/codec.h"
#include "base/text.h"
#include "meta/keys.h"

#define HASH_BYTES 3
#define HASH_HEX_BYTES (2 * HASH_BYTES + 1)
#define KIND_SET "CocoonSet"
#define LONG_HASH_DIGITS 20
/* Base 32 without most vowels, so that no word in an older name passes for a hash. */
#define LONG_HASH_ALPHABET "0123456789bcdfghjklmnpqrstuvwxyz"

const char *cc_role_name(enum cc_role role) {
    switch (role) {
    case CC_ROLE_IS_MAIN:
        return CC_ROLE_MAIN;
    case CC_ROLE_IS_SUB_AGENT:
        return CC_ROLE_SUB_AGENT;
    case CC_ROLE_IS_TOOLBOX:
        return CC_ROLE_TOOLBOX;
    }
    return "";
}

static void dots_to_dashes(char *text) {
    for (; *text; text++) {
        if (*text == '.')
            *text = '-';
    }
}

static const char *full_name(const char *namespace, const char *pod_name, uint8_t hash[CC_SHA256_BYTES],
                             struct cc_arena *arena) {
    /* The hash is over the name with its dots: that is what tells `demo.v1` from `demo-v1`. */
    char *key = cc_arena_printf(arena, "%s/%s", namespace, pod_name);
    char hex[HASH_HEX_BYTES];

    cc_sha256_of(key, strlen(key), hash);
    cc_hex_encode(hash, HASH_BYTES, hex);
    dots_to_dashes(key + strlen(namespace) + 1);
    return cc_arena_printf(arena, "vk-%s-%s-%s", namespace, key + strlen(namespace) + 1, hex);
}

/* The end is kept: with the set's name, it gives the pod's name back. */
const char *cc_vm_name(const char *namespace, const char *pod_name, struct cc_arena *arena) {
    uint8_t hash[CC_SHA256_BYTES];
    const char *name = full_name(namespace, pod_name, hash, arena);
    char digits[LONG_HASH_DIGITS + 1] = "";

    if (strlen(name) <= CC_VM_NAME_MAX)
        return name;
    const char *end = name + strlen(name) - HASH_HEX_BYTES, *tail = end - CC_VM_NAME_TAIL;

    /* Some registries refuse two dashes in a row. */
    while (tail < end && *tail == '-')
        tail++;
    for (size_t i = 0; i < LONG_HASH_DIGITS; i++)
        digits[i] = LONG_HASH_ALPHABET[hash[i] % (sizeof LONG_HASH_ALPHABET - 1)];
    return cc_arena_printf(arena, "vk-%.*s-%s", (int)(end - tail), tail, digits);
}

bool cc_vm_name_is_shortened(const char *vm_name) {
    if (!cc_text_starts_with(vm_name, "vk-") || strlen(vm_name) > CC_VM_NAME_MAX)
        return false;
    const char *dash = strrchr(vm_name + strlen("vk-"), '-');

    return dash && strlen(dash + 1) == LONG_HASH_DIGITS && strspn(dash + 1, LONG_HASH_ALPHABET) == LONG_HASH_DIGITS;
}

/* The slot or toolbox of the set that has this shortened name; NULL when there is none. */
static const char *suffix_of_shortened(const char *namespace, const char *set, const char *vm_name,
                                       struct cc_arena *arena) {
    const char *stem = cc_arena_strndup(arena, vm_name, strlen(vm_name) - LONG_HASH_DIGITS - 1);

    for (size_t i = strlen(stem); i > 0; i--)
        if (stem[i - 1] == '-' &&
            cc_text_equal(cc_vm_name(namespace, cc_toolbox_pod_name(set, stem + i, arena), arena), vm_name))
            return stem + i;
    return NULL;
}

const char *cc_agent_pod_name(const char *set, int32_t slot, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%s-%d", set, slot);
}

const char *cc_toolbox_pod_name(const char *set, const char *toolbox, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%s-%s", set, toolbox);
}

const char *cc_agent_vm_name(const char *namespace, const char *set, int32_t slot, struct cc_arena *arena) {
    return cc_vm_name(namespace, cc_agent_pod_name(set, slot, arena), arena);
}

/* The number between the set's prefix and the next dash; -1 when there is none. */
static int32_t claimed_slot(const char *namespace, const char *set, const char *vm_name, struct cc_arena *arena) {
    char *prefix = cc_arena_printf(arena, "vk-%s-%s-", namespace, set);
    const char *rest;
    int32_t slot;

    if (cc_vm_name_is_shortened(vm_name)) {
        rest = suffix_of_shortened(namespace, set, vm_name, arena);
        return rest && cc_parse_int32(rest, 0, INT32_MAX, &slot) ? slot : -1;
    }
    dots_to_dashes(prefix + strlen("vk-") + strlen(namespace) + 1);
    if (!cc_text_starts_with(vm_name, prefix))
        return -1;
    rest = vm_name + strlen(prefix);
    if (!cc_parse_int32(cc_arena_strndup(arena, rest, strcspn(rest, "-")), 0, INT32_MAX, &slot))
        return -1;
    return slot;
}

int32_t cc_agent_slot(const char *namespace, const char *set, const char *vm_name) {
    struct cc_arena arena = {0};
    int32_t slot = claimed_slot(namespace, set, vm_name, &arena);

    /* Only a name that we would build ourselves counts: toolboxes, other sets and wrong hashes fall out. */
    if (slot >= 0 && !cc_text_equal(cc_agent_vm_name(namespace, set, slot, &arena), vm_name))
        slot = -1;
    cc_arena_done(&arena);
    return slot;
}

static bool is_full_name(const char *namespace, const char *pod_name, const char *vm_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    uint8_t hash[CC_SHA256_BYTES];

    return cc_text_equal(full_name(namespace, pod_name, hash, &arena), vm_name);
}

/* "vk-<ns>-<pod>", then "vk-<ns>.<pod>". Until 0.2.0, static toolboxes also had full names of any length. */
bool cc_is_older_vm_name(const char *namespace, const char *pod_name, const char *vm_name) {
    size_t length = strlen(namespace);

    if (!cc_text_starts_with(vm_name, "vk-") || strncmp(vm_name + strlen("vk-"), namespace, length) != 0)
        return false;
    if (cc_vm_name_is_shortened(vm_name))
        return false;
    if (strlen(vm_name) > CC_VM_NAME_MAX && is_full_name(namespace, pod_name, vm_name))
        return true;
    const char *rest = vm_name + strlen("vk-") + length;
    return (*rest == '-' || *rest == '.') && strcmp(rest + 1, pod_name) == 0;
}

/* "-" and six hexadecimal digits: the end of today's names. */
static bool ends_with_hash(const char *text) {
    size_t length = strlen(text);

    return length >= HASH_HEX_BYTES && text[length - HASH_HEX_BYTES] == '-' &&
           strspn(text + length - HASH_HEX_BYTES + 1, "0123456789abcdef") == HASH_HEX_BYTES - 1;
}

bool cc_is_vm_name_of_set(const char *namespace, const char *set, const char *vm_name) {
    size_t prefix = strlen("vk-") + strlen(namespace) + 1 + strlen(set) + 1;
    size_t length = strlen(vm_name);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    if (cc_vm_name_is_shortened(vm_name))
        return suffix_of_shortened(namespace, set, vm_name, &arena) != NULL;
    if (length <= prefix)
        return false;
    /* What follows the set's name in the pod's has no dots, so the pod's name can be told from the VM's. */
    const char *rest = vm_name + prefix;
    bool is_hashed = ends_with_hash(rest);
    const char *suffix = is_hashed ? cc_arena_strndup(&arena, rest, strlen(rest) - HASH_HEX_BYTES) : rest;
    const char *pod_name = cc_toolbox_pod_name(set, suffix, &arena);
    return is_hashed ? is_full_name(namespace, pod_name, vm_name) : cc_is_older_vm_name(namespace, pod_name, vm_name);
}

int32_t cc_agent_slot_of_any_form(const char *namespace, const char *set, const char *vm_name) {
    int32_t slot = cc_agent_slot(namespace, set, vm_name);
    const char *dash = strrchr(vm_name, '-');
    struct cc_arena arena = {0};

    if (slot >= 0 || !dash || !cc_parse_int32(dash + 1, 0, INT32_MAX, &slot))
        return slot;
    if (!cc_is_older_vm_name(namespace, cc_agent_pod_name(set, slot, &arena), vm_name))
        slot = -1;
    cc_arena_done(&arena);
    return slot;
}

enum cc_role cc_role_from_slot(int32_t slot) {
    if (slot < 0)
        return CC_ROLE_IS_TOOLBOX;
    return slot == 0 ? CC_ROLE_IS_MAIN : CC_ROLE_IS_SUB_AGENT;
}

const char *cc_owner_set(const struct cc_object_meta *meta) {
    for (size_t i = 0; i < meta->owner_count; i++) {
        if (cc_text_equal(meta->owners[i].kind, KIND_SET))
            return cc_text_or(meta->owners[i].name, "");
    }
    return "";
}

enum cc_role cc_role_of_pod(const struct cc_pod *pod, const char *vm_name) {
    const char *set = cc_owner_set(&pod->base.meta);

    if (!*set)
        return CC_ROLE_IS_TOOLBOX;
    return cc_role_from_slot(cc_agent_slot_of_any_form(pod->base.meta.namespace, set, vm_name));
}

const char *cc_connection_type(const char *os, bool has_vnc_port, const char *override) {
    if (!cc_text_is_empty(override))
        return override;
    if (has_vnc_port)
        return "vnc";
    if (cc_text_equal(os, "android"))
        return "adb";
    return cc_text_equal(os, "windows") ? "rdp" : "ssh";
}

const char *cc_pod_pool(const struct cc_pod *pod) {
    const char *pool = cc_strmap_text(&pod->node_selector, CC_KEY_POOL);

    if (!*pool)
        pool = cc_strmap_text(&pod->base.meta.labels, CC_KEY_POOL);
    if (!*pool)
        pool = cc_strmap_text(&pod->base.meta.annotations, CC_KEY_POOL);
    return *pool ? pool : CC_DEFAULT_POOL;
}

bool cc_pod_has_cocoon_toleration(const struct cc_pod *pod) {
    for (size_t i = 0; i < pod->toleration_count; i++) {
        if (cc_text_equal(pod->tolerations[i].key, CC_KEY_PROVIDER_TAINT))
            return true;
    }
    return false;
}
