/* A set of paths that remembers the order in which they were added. Its owner bounds it. */
#ifndef KC_FILES_NAME_SET_H
#define KC_FILES_NAME_SET_H

#include "base/strmap.h"

/* Zeroed storage is an empty set. */
struct kc_name_set {
    struct cc_strlist names;
    struct cc_arena arena;
    void *index;
};

bool kc_name_set_has(const struct kc_name_set *set, const char *name);
/* Copies the name, unless the set has it. */
void kc_name_set_add(struct kc_name_set *set, const char *name);
void kc_name_set_done(struct kc_name_set *set);

#endif
