/* The end of each help text: the rules and limits of a command. hack/generate-docs makes the plugin's page and its man
 * page from the help. */
#ifndef KC_ARGS_DETAILS_H
#define KC_ARGS_DETAILS_H

#include "args/arguments.h"

/* Returns a static text, or NULL if the command has none. KC_HELP has what applies to all commands.
 * Empty lines separate paragraphs, and a paragraph that is indented by two spaces is an example. */
const char *kc_help_details(enum kc_command topic);

#endif
