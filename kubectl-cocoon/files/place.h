/* Where a copy goes, on either side. Pure. */
#ifndef KC_FILES_PLACE_H
#define KC_FILES_PLACE_H

#include "base/arena.h"

struct kc_place {
    const char *directory;
    const char *name; /* of one entry in it, or "." for the directory itself */
};

/* The results borrow from the arguments and the arena. */
struct kc_place kc_place_at(const char *path, struct cc_arena *arena);
/* In `directory`, under the source's last name. A source such as PATH/. has none, so only its contents go there. */
struct kc_place kc_place_inside(const char *directory, const char *source, struct cc_arena *arena);
/* The caller frees it. */
char *kc_place_path(const struct kc_place *place);

#endif
