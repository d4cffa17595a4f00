/* What exec and shell run in the guest, since an exec has no variables, directory or user of its own. Pure but for
 * reading this process's variables. */
#ifndef KC_COMMANDS_GUEST_WORDS_H
#define KC_COMMANDS_GUEST_WORDS_H

#include "args/arguments.h"
#include "base/strmap.h"

/* The words before those of the user's command, in the arena; for shell, all words. The user's values are only ever
 * arguments of constant scripts. */
struct cc_strlist kc_guest_words(const struct kc_arguments *arguments, struct cc_arena *arena);

#endif
