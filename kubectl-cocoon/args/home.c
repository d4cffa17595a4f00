#include "args/home.h"

#include "base/text.h"

static void expand(const char **path, const char *home, struct cc_arena *arena) {
    if (*path && !cc_text_is_empty(home) && cc_text_starts_with(*path, "~/"))
        *path = cc_arena_printf(arena, "%s%s", home, *path + 1);
}

void kc_arguments_expand_home(struct kc_arguments *arguments, const char *home, struct cc_arena *arena) {
    struct kc_connection *connection = &arguments->connection;

    expand(&connection->kubeconfig, home, arena);
    expand(&connection->certificate_authority, home, arena);
    expand(&connection->client_certificate, home, arena);
    expand(&connection->client_key, home, arena);
    if (arguments->command == KC_IMAGE_LOAD)
        expand(&arguments->names[0], home, arena);
}
