/* Reads a key from standard input. */
#ifndef KC_COMMANDS_KEY_INPUT_H
#define KC_COMMANDS_KEY_INPUT_H

#include "cluster/context.h"

/* *ret: one line that is not blank, without outer white space, in the app's arena. A terminal gets the prompt on
 * app->progress, and does not echo. Errors quote no input: INVALID, LIMIT, IO and CANCELED. */
CC_YIELDS CC_MUST_USE int kc_read_key(struct kc_app *app, const char *prompt, const char **ret, struct cc_err *err);

#endif
