/* The command line of `kubectl cocoon`. Pure. */
#ifndef KC_ARGS_ARGUMENTS_H
#define KC_ARGS_ARGUMENTS_H

#include "args/parsed.h"
#include "base/attributes.h"
#include "base/error.h"

const char *kc_check_name(enum kc_check check);

/* INVALID says what is wrong and what is accepted. */
CC_MUST_USE int kc_arguments_parse(int argc, char *const *argv, struct kc_arguments *ret, struct cc_err *err);

/* The command of a line that may be wrong in other ways; KC_HELP if it is not found. */
enum kc_command kc_arguments_command(int argc, char *const *argv);
/* The program of the Python package that implements the command, or NULL. It reads its own arguments. */
const char *kc_command_script(enum kc_command command);

#endif
