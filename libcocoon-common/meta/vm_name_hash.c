#include "meta/vm_name_hash.h"

#include <string.h>

#include "base/text.h"

#define PREFIX "vk-"
#define HASH_DIGITS 6
#define FIXED_DASHES 3 /* after the prefix, the namespace and the pod's name */
#define DOTS_TRIED 6   /* a VM name has dashes for its pod's dots; each one that is tried doubles the work */

static bool ends_like_hash(const char *vm_name) {
    const char *last = cc_text_starts_with(vm_name, PREFIX) ? strrchr(vm_name, '-') + 1 : "";

    return strlen(last) == HASH_DIGITS && strspn(last, "0123456789abcdef") == HASH_DIGITS;
}

static bool derives_from(const char *vm_name, const char *namespace, char *pod_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    char *dashes[DOTS_TRIED];
    unsigned count = 0;

    for (char *dash = strchr(pod_name, '-'); dash && count < DOTS_TRIED; dash = strchr(dash + 1, '-'))
        dashes[count++] = dash;
    for (unsigned dots = 0; dots < 1U << count; dots++) {
        for (unsigned i = 0; i < count; i++)
            *dashes[i] = dots & 1U << i ? '.' : '-';
        if (cc_text_equal(cc_vm_name(namespace, pod_name, &arena), vm_name))
            return true;
    }
    return false;
}

static const char *find_namespace(const char *vm_name, const char *except, struct cc_arena *arena) {
    if (!ends_like_hash(vm_name) || strlen(vm_name) > CC_VM_NAME_MAX)
        return NULL;
    const char *start = vm_name + strlen(PREFIX), *end = strrchr(vm_name, '-');

    for (const char *dash = strchr(start, '-'); dash && dash < end; dash = strchr(dash + 1, '-')) {
        const char *namespace = cc_arena_strndup(arena, start, (size_t)(dash - start));

        if (!cc_text_equal(namespace, except) &&
            derives_from(vm_name, namespace, cc_arena_strndup(arena, dash + 1, (size_t)(end - dash - 1))))
            return namespace;
    }
    return NULL;
}

const char *cc_vm_name_namespace(const char *vm_name, struct cc_arena *arena) {
    return find_namespace(vm_name, "", arena);
}

bool cc_vm_name_fits_other_namespace(const char *vm_name, const char *namespace) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    return find_namespace(vm_name, namespace, &arena) != NULL;
}

bool cc_vm_name_may_be_derived(const char *vm_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    size_t dashes = 0;

    if (!ends_like_hash(vm_name))
        return cc_vm_name_is_shortened(vm_name);
    for (const char *at = vm_name; *at; at++)
        dashes += *at == '-';
    return dashes > FIXED_DASHES + DOTS_TRIED || strlen(vm_name) > CC_VM_NAME_MAX ||
           cc_vm_name_namespace(vm_name, &arena);
}
