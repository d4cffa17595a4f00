/* What the command lines of create, exec, shell, cp, port-forward, logs and delete must satisfy. Errors are INVALID.
 * Pure. */
#ifndef KC_ARGS_SANDBOX_COMMANDS_H
#define KC_ARGS_SANDBOX_COMMANDS_H

#include "args/parsed.h"

/* exec and shell. */
bool kc_command_runs_program(enum kc_command command);
/* Those, cp, port-forward and logs: kubectl does their work, on the sandbox's main pod. */
bool kc_command_is_session(enum kc_command command);

/* For cp and port-forward, before their names are checked: moves the words other than the sandbox's name to
 * arguments->session. */
CC_MUST_USE int kc_session_split_words(struct kc_arguments *arguments, struct cc_err *err);
/* The value is borrowed. The API server checks the path and the reference further. */
CC_MUST_USE int kc_create_add_mount(struct kc_create_arguments *create, const char *value, struct cc_err *err);
/* Of one value of --label. */
CC_MUST_USE int kc_check_label(const char *pair, struct cc_err *err);
/* After the names. It passes for other commands. */
CC_MUST_USE int kc_check_sandbox_command(const struct kc_arguments *arguments, struct cc_err *err);

#endif
