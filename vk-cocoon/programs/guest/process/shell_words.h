/* The words that `kubectl cocoon exec -w` and `shell` put before a command. They are scripts, so that they work in any
 * guest. This program does their work itself, because a shell drops variables such as a.b, and resets others. */
#ifndef CG_PROCESS_SHELL_WORDS_H
#define CG_PROCESS_SHELL_WORDS_H

#include "system/text.h"

/* Borrows from the words. */
struct cg_shell_words {
    const char *directory; /* of `sh -c SCRIPT cocoon-enter DIRECTORY`, or NULL */
    bool appends_shell;    /* `sh -c SCRIPT cocoon-shell` came next: a shell's path is the command's last word */
    char *const *rest;     /* empty only with appends_shell */
};
/* `argv` is not empty, and ends with NULL. */
struct cg_shell_words cg_shell_words_parse(char *const *argv);
/* The path of bash, or else of sh, in the directories of `search_path`; "sh" if they have neither. The caller frees it.
 */
char *cg_shell_find(const char *search_path);

#endif
