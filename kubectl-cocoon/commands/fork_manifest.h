/* The manifest of a set that starts from a snapshot, for `fork` and `create --snapshot`. */
#ifndef KC_COMMANDS_FORK_MANIFEST_H
#define KC_COMMANDS_FORK_MANIFEST_H

#include "commands/fork_source.h"

/* template: that of kc_fork_template; borrowed. The result has --label and --node, and is a new reference. */
json_t *kc_fork_manifest(const struct kc_app *app, const struct kc_fork_source *source, const json_t *template,
                         const char *name);

#endif
