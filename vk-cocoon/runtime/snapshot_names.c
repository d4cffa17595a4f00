#include "runtime/snapshot_names.h"

#include <string.h>

#include "base/text.h"
#include "meta/keys.h"
#include "meta/vm_name.h"

/* The marks are in upper case, which the name of a repository cannot have. */
static const struct form {
    const char *mark, *prefix, *suffix;
} FORMS[] = {
    {"VF-", CC_FORK_PREFIX "vk-", ""},
    {"VI-", "vk-", CC_IMPORT_SUFFIX},
    {"VC-", "vk-", CC_CAPTURE_SUFFIX},
};

const char *vk_snapshot_name_to_cli(const char *name, struct cc_arena *arena) {
    if (!name || strlen(name) <= CC_VM_NAME_MAX)
        return name;
    for (const struct form *form = FORMS; form < FORMS + CC_ARRAY_LENGTH(FORMS); form++) {
        const char *stem = name + strlen(form->prefix);

        if (cc_text_starts_with(name, form->prefix) && cc_text_ends_with(name, form->suffix))
            return cc_arena_printf(arena, "%s%.*s", form->mark, (int)(strlen(stem) - strlen(form->suffix)), stem);
    }
    return name;
}

const char *vk_snapshot_name_from_cli(const char *stored, struct cc_arena *arena) {
    for (const struct form *form = FORMS; stored && form < FORMS + CC_ARRAY_LENGTH(FORMS); form++) {
        if (!cc_text_starts_with(stored, form->mark))
            continue;
        const char *name = cc_arena_printf(arena, "%s%s%s", form->prefix, stored + strlen(form->mark), form->suffix);

        return strlen(name) > CC_VM_NAME_MAX ? name : stored;
    }
    return stored;
}
