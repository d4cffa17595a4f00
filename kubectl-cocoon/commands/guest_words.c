#include "commands/guest_words.h"

#include <stdlib.h>
#include <string.h>

#define GUEST_PROGRAM "/.cocoon/cocoon-guest"

/* Arguments: a directory or "", variables, --, the command. The shell gives 126 and 127 as Docker does. */
static const char PREPARE[] = "[ -z \"$1\" ] || CDPATH= cd -- \"$1\" || exit 126; shift; "
                              "while [ \"$1\" != -- ]; do export \"$1\"; shift; done; shift; exec \"$@\"";
/* Not a login shell, whose /etc/profile would replace the image's PATH. */
static const char SHELL[] = "if command -v bash > /dev/null; then exec bash; fi; exec sh";

static void add_script(struct cc_strlist *words, struct cc_arena *arena, const char *script) {
    const char *const head[] = {"sh", "-c", script, "sh"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(head); i++)
        cc_strlist_add(words, arena, head[i]);
}

/* The guest serves its own program as root, but without a terminal. On one, it has the rights of the image's user. */
static void add_user(struct cc_strlist *words, struct cc_arena *arena, const char *user, bool has_terminal) {
    if (has_terminal)
        add_script(words, arena, "exec \"$@\"");
    cc_strlist_add(words, arena, GUEST_PROGRAM);
    if (has_terminal)
        cc_strlist_add(words, arena, "hosted");
    cc_strlist_add(words, arena, "run");
    cc_strlist_add(words, arena, user);
}

static void add_variable(struct cc_strlist *words, struct cc_arena *arena, const char *given) {
    const char *own = getenv(given);

    if (strchr(given, '='))
        cc_strlist_add(words, arena, given);
    else if (own)
        cc_strlist_add(words, arena, cc_arena_printf(arena, "%s=%s", given, own));
}

struct cc_strlist kc_guest_words(const struct kc_arguments *arguments, struct cc_arena *arena) {
    const struct kc_session_arguments *session = &arguments->session;
    const struct kc_values *env = &arguments->claim.env;
    struct cc_strlist words = {0};

    if (session->user)
        add_user(&words, arena, session->user, arguments->claim.has_tty);
    if (session->workdir || env->count > 0) {
        add_script(&words, arena, PREPARE);
        cc_strlist_add(&words, arena, session->workdir ? session->workdir : "");
        for (int i = 0; i < env->count; i++)
            add_variable(&words, arena, env->items[i]);
        cc_strlist_add(&words, arena, "--");
    }
    if (arguments->command == KC_SHELL)
        add_script(&words, arena, SHELL);
    return words;
}
