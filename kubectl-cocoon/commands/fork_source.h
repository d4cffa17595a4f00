/* What `fork` starts from: a CocoonSnapshot, or a set, of which it takes one. */
#ifndef KC_COMMANDS_FORK_SOURCE_H
#define KC_COMMANDS_FORK_SOURCE_H

#include "cluster/named_snapshot.h"

#define KC_FORK_SNAPSHOT_TTL_S 3600 /* beyond --timeout, for a snapshot that this program fails to delete */

struct kc_fork_source {
    struct kc_named_snapshot snapshot;
    const char *temporary; /* the name of a snapshot that may have been created for the forks; NULL = none */
    const char *shown;     /* the value of KC_KEY_SOURCE for its forks */
};
/* Opens the first name, which is tried as that of a snapshot, a sandbox and a build, in that order.
 * SET:latest is replaced by the name of its snapshot. That of a set or a claim is replaced by
 * that of the new snapshot, which sets can start from, and the command then waits even with --wait=false. *ret must be
 * zeroed, and closed also after an error. */
CC_YIELDS CC_MUST_USE int kc_fork_source_open(struct kc_app *app, struct kc_fork_source *ret, struct cc_err *err);
/* The same for a CocoonSnapshot or a build. */
CC_YIELDS CC_MUST_USE int kc_fork_source_open_snapshot(struct kc_app *app, const char *name, struct kc_fork_source *ret,
                                                       struct cc_err *err);
/* The same for a set's :latest: the CocoonSnapshot that its deletion has left, or else a temporary one. */
CC_YIELDS CC_MUST_USE int kc_fork_source_open_latest(struct kc_app *app, const char *set_name,
                                                     struct kc_fork_source *ret, struct cc_err *err);
/* The manifest of a set that starts from it. New reference. */
json_t *kc_fork_manifest(const struct kc_app *app, const struct kc_fork_source *source, const char *name);
/* Deletes a temporary snapshot, unless a fork may still need it. Also after an interrupt; a failure is only printed. */
CC_YIELDS void kc_fork_source_close(struct kc_app *app, struct kc_fork_source *source, bool is_needed);

#endif
