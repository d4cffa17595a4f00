#include "files/name_set.h"

#include <search.h>
#include <string.h>

#include "base/assert.h"

static int compare(const void *one, const void *other) {
    return strcmp(one, other);
}

bool kc_name_set_has(const struct kc_name_set *set, const char *name) {
    return tfind(name, &set->index, compare) != nullptr;
}

void kc_name_set_add(struct kc_name_set *set, const char *name) {
    if (kc_name_set_has(set, name))
        return;
    cc_strlist_add(&set->names, &set->arena, name);
    void *node = tsearch(set->names.items[set->names.count - 1], &set->index, compare);

    cc_assert(node);
}

static void leave_to_arena(void *name CC_UNUSED) {}

void kc_name_set_done(struct kc_name_set *set) {
    tdestroy(set->index, leave_to_arena);
    cc_arena_done(&set->arena);
    *set = (struct kc_name_set){0};
}
