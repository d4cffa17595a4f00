#include "files/place.h"

#include <libgen.h>

#include "base/alloc.h"
#include "base/text.h"

static const char *last_name(const char *path, struct cc_arena *arena) {
    const char *name = basename(cc_arena_strdup(arena, path));

    return cc_text_equal(name, "..") || cc_text_equal(name, "/") ? "." : name;
}

struct kc_place kc_place_at(const char *path, struct cc_arena *arena) {
    const char *name = last_name(path, arena);

    return (struct kc_place){cc_text_equal(name, ".") ? path : dirname(cc_arena_strdup(arena, path)), name};
}

struct kc_place kc_place_inside(const char *directory, const char *source, struct cc_arena *arena) {
    return (struct kc_place){directory, last_name(source, arena)};
}

char *kc_place_path(const struct kc_place *place) {
    if (cc_text_equal(place->name, "."))
        return cc_xstrdup(place->directory);
    return cc_xasprintf("%s%s%s", place->directory, cc_text_ends_with(place->directory, "/") ? "" : "/", place->name);
}
