/* `SET:latest` as the source of `fork` and `restore`. The operator reads the tag, so the user needs no registry login.
 */
#ifndef KC_COMMANDS_LATEST_H
#define KC_COMMANDS_LATEST_H

#include "cluster/named_snapshot.h"

/* The set of a name of the form SET:latest, in the arena; NULL for any other name. */
const char *kc_latest_set_of(const char *name, struct cc_arena *arena);
/* Creates a CocoonSnapshot of that set's :latest with the command's --ttl, and waits until it is ready. *ret_name is
 * set once it may exist, also after an error. */
CC_YIELDS CC_MUST_USE int kc_latest_copy(struct kc_app *app, const char *set_name, const char **ret_name,
                                         struct cc_err *err);
/* *ret: the name of the snapshot that the set's deletion made of the same tags as `copy`, in the arena; unchanged if
 * there is none. That one also has the set's toolboxes and its spec. */
CC_YIELDS CC_MUST_USE int kc_latest_find_original(struct kc_app *app, const struct cc_cocoonsnapshot *copy,
                                                  const char **ret, struct cc_err *err);

#endif
