/* The texts of `kubectl cocoon help [COMMAND]`. */
#ifndef KC_ARGS_USAGE_H
#define KC_ARGS_USAGE_H

#include <stdio.h>

#include "args/arguments.h"

/* KC_HELP prints every command and flag. */
void kc_usage_print(enum kc_command topic, FILE *out);

#endif
