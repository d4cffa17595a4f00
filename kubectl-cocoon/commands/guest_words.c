#include "commands/guest_words.h"

#include <stdlib.h>
#include <string.h>

#define GUEST_PROGRAM "/.cocoon/cocoon-guest"
/* A node gives no terminal to the program under its usual name. The guest's `terminal` knows this one, and starts the
 * command as the user. One of 0.8.0 runs it as any program, and so with the rights of the image's user. */
#define GUEST_PROGRAM_ON_TERMINAL "/.cocoon/./cocoon-guest"

/* cocoon-guest knows these scripts by the names that they get as $0, and does their work without a shell, which would
 * drop variables such as a.b. See process/shell_words.h in it. That of 0.8.0 runs them. */
/* Arguments: the directory, and the command. The shell gives 126 and 127 as Docker does. */
static const char ENTER[] = "CDPATH= cd -- \"$1\" || exit 126; shift; exec \"$@\"";
/* Arguments: the words before the shell's name. Not a login shell, whose /etc/profile would replace the image's PATH.
 */
static const char SHELL[] = "exec \"$@\" \"$(command -v bash || command -v sh)\"";

static void add_words(struct cc_strlist *words, struct cc_arena *arena, const char *const *added) {
    for (; *added; added++)
        cc_strlist_add(words, arena, *added);
}

static void add_variable(struct cc_strlist *words, struct cc_arena *arena, const char *given) {
    const char *own = getenv(given);

    if (strchr(given, '='))
        cc_strlist_add(words, arena, given);
    else if (own)
        cc_strlist_add(words, arena, cc_arena_printf(arena, "%s=%s", given, own));
}

/* No shell may follow, because it would drop names such as a.b, and reset others such as UID. */
static void add_variables(struct cc_strlist *words, struct cc_arena *arena, const struct kc_claim_arguments *claim) {
    add_words(words, arena, (const char *[]){"env", "--", nullptr});
    for (int i = 0; i < claim->env.count; i++)
        add_variable(words, arena, claim->env.items[i]);
    /* env would take such a program for one more variable. */
    if (claim->command_count > 0 && strchr(claim->command[0], '='))
        add_words(words, arena, (const char *[]){"nice", "-n", "0", nullptr});
}

struct cc_strlist kc_guest_words(const struct kc_arguments *arguments, struct cc_arena *arena) {
    const struct kc_session_arguments *session = &arguments->session;
    struct cc_strlist words = {0};

    if (session->user && arguments->claim.has_tty)
        add_words(&words, arena, (const char *[]){GUEST_PROGRAM_ON_TERMINAL, "hosted", "run", session->user, nullptr});
    else if (session->user)
        add_words(&words, arena, (const char *[]){GUEST_PROGRAM, "run", session->user, nullptr});
    if (session->workdir && *session->workdir)
        add_words(&words, arena, (const char *[]){"sh", "-c", ENTER, "cocoon-enter", session->workdir, nullptr});
    if (arguments->command == KC_SHELL)
        add_words(&words, arena, (const char *[]){"sh", "-c", SHELL, "cocoon-shell", nullptr});
    if (arguments->claim.env.count > 0)
        add_variables(&words, arena, &arguments->claim);
    return words;
}
