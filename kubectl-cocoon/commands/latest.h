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
/* Whether the snapshot has the guests of a deleted set, so that a present set of that name says nothing about them. */
bool kc_snapshot_is_of_latest(const struct cc_cocoonsnapshot *snapshot);
/* For such a snapshot without a recorded spec: one that runs its agents, and allows them no network traffic, since
 * their restrictions are unknown. A new reference; NULL if the snapshot does not name its image. */
json_t *kc_latest_closed_spec(const struct cc_cocoonsnapshot *snapshot);

#endif
